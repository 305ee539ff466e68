//! Port ranges that no other test uses, not even in another process or of another user.
//!
//! A test reserves a range by binding a UDP socket to its first port, which the kernel releases
//! when the process ends. All ranges are below 32,768, where Linux's ephemeral ports begin.

use cli::dev::check_port;
use std::net::UdpSocket;

/// Ports of one range: `base + 0..10`, and the same 100, 200 and 378 above.
#[derive(Debug)]
pub(crate) struct Ports {
    pub(crate) base: u16,
    _lock: UdpSocket,
}

impl Ports {
    /// Takes a free range.
    pub(crate) fn take() -> Ports {
        let start = std::process::id() as u16 % 240;
        for step in 0..240 {
            let number = (start + step) % 240;
            let base = 20_000 + number / 10 * 500 + number % 10 * 10;
            let Ok(lock) = UdpSocket::bind(("127.0.0.1", base)) else { continue };
            let free = |offset| check_port(([127, 0, 0, 1], base + offset).into()).is_ok();
            if (0..10).all(|node| [0, 100, 200, 378].iter().all(|front| free(node + front))) {
                return Ports { base, _lock: lock };
            }
        }
        panic!("no free range of ports below 32,768");
    }
}
