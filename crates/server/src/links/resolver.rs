//! Turns host names into IP addresses, on a thread of its own: the operating system's resolver may
//! block for any time.
//!
//! Names are resolved again for each connection attempt, so a node may move and keep its name. IP
//! addresses never come here.

use metadata::Address;
use mio::Waker;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Names that may wait; more than there are links.
const MAX_WAITING: usize = 256;

/// A lookup result; the list is empty if nothing was found.
pub(super) type Resolved = (Address, Vec<SocketAddr>);

/// The channels to and from the resolver thread.
#[derive(Debug)]
pub(super) struct Resolver {
    asked: SyncSender<Address>,
    answers: Receiver<Resolved>,
}

impl Resolver {
    /// Starts the thread. It ends when this is dropped and the present name is resolved.
    pub(super) fn start(waker: Arc<Waker>) -> io::Result<Resolver> {
        let (asked, to_do) = sync_channel::<Address>(MAX_WAITING);
        let (done, answers) = sync_channel(MAX_WAITING);
        std::thread::Builder::new().name("quartet-names".into()).spawn(move || {
            while let Ok(address) = to_do.recv() {
                let found = (address.host.as_str(), address.port)
                    .to_socket_addrs()
                    .map(Iterator::collect)
                    .unwrap_or_default();
                if done.send((address, found)).is_err() || waker.wake().is_err() {
                    return;
                }
            }
        })?;
        Ok(Resolver { asked, answers })
    }

    /// Starts a lookup for an address that [`literal`] cannot convert.
    pub(super) fn ask(&self, address: &Address) {
        let _ = self.asked.try_send(address.clone()); // a dropped lookup times out and is retried
    }

    /// The next result, if there is one.
    pub(super) fn answer(&self) -> Option<Resolved> {
        self.answers.try_recv().ok()
    }
}

/// The socket address of a host that is an IP address.
pub(super) fn literal(address: &Address) -> Option<SocketAddr> {
    address.host.parse::<IpAddr>().ok().map(|ip| SocketAddr::new(ip, address.port))
}
