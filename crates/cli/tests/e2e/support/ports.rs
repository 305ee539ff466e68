//! Port ranges that no other test uses, not even in another process or of another user.
//!
//! A test reserves a range by binding an abstract Unix socket with its name, which the kernel
//! releases when the process ends. All ranges are below 32,768, where Linux's ephemeral ports
//! begin.

use cli::dev::check_port;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// Ports of one range: `base + 0..10`, and the same 100, 200 and 378 above.
#[derive(Debug)]
pub(crate) struct Ports {
    pub(crate) base: u16,
    _lock: UnixListener,
}

impl Ports {
    /// Takes a free range.
    pub(crate) fn take() -> Ports {
        let start = std::process::id() as u16 % 240;
        for step in 0..240 {
            let number = (start + step) % 240;
            let base = 20_000 + number / 10 * 500 + number % 10 * 10;
            let name = SocketAddr::from_abstract_name(format!("quartet-test-ports-{base}")).expect("a name");
            let Ok(lock) = UnixListener::bind_addr(&name) else { continue };
            let free = |offset| check_port(([127, 0, 0, 1], base + offset).into()).is_ok();
            if (0..10).all(|node| [0, 100, 200, 378].iter().all(|front| free(node + front))) {
                return Ports { base, _lock: lock };
            }
        }
        panic!("no free range of ports below 32,768");
    }
}
