//! The listening sockets for Redis clients: the node's main port, and one for each `--level-port`.
//!
//! Level ports serve clients that cannot choose a level, such as a cache library or a dashboard.
//! Their connections start as if `CONSISTENCY` had been sent; otherwise all ports behave the same.
//! The slot map lists only the main port.

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use proto::commands::consistency::Consistency;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

/// One listening socket.
#[derive(Debug)]
pub(crate) struct Door {
    /// The socket.
    pub listener: TcpListener,
    /// The settings that its connections start with.
    pub consistency: Consistency,
}

/// All listeners. They have consecutive tokens, in this order.
#[derive(Debug)]
pub(crate) struct Listeners {
    doors: Vec<Door>,
    may_accept: Vec<bool>,
}

impl Listeners {
    /// Takes ownership of the listeners and registers them.
    pub(crate) fn new(
        mut doors: Vec<Door>,
        first_token: usize,
        registry: &Registry,
    ) -> io::Result<Listeners> {
        for (at, door) in doors.iter_mut().enumerate() {
            registry.register(&mut door.listener, Token(first_token + at), Interest::READABLE)?;
        }
        let may_accept = vec![true; doors.len()];
        Ok(Listeners { doors, may_accept })
    }

    /// The number of listeners, including closed ones.
    pub(crate) fn count(&self) -> usize {
        self.may_accept.len()
    }

    /// Marks one listener as ready.
    pub(crate) fn ready(&mut self, at: usize) {
        self.may_accept[at] = true;
    }

    /// Marks all listeners as ready. The sweep calls this, because no event signals that an accept
    /// error has cleared.
    pub(crate) fn look_again(&mut self) {
        self.may_accept.fill(true);
    }

    /// Whether a client may wait to be accepted.
    pub(crate) fn want_a_turn(&self) -> bool {
        !self.doors.is_empty() && self.may_accept.contains(&true)
    }

    /// Accepts one client.
    pub(crate) fn accept(&mut self) -> Option<(TcpStream, SocketAddr, Consistency)> {
        for (door, may_accept) in self.doors.iter().zip(&mut self.may_accept) {
            while *may_accept {
                match door.listener.accept() {
                    Ok((stream, remote)) => return Some((stream, remote, door.consistency)),
                    // This client disconnected while in the backlog. Others may follow it.
                    Err(error)
                        if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                    Err(error) => {
                        // The next event or sweep retries, to avoid spinning when out of file
                        // descriptors.
                        *may_accept = false;
                        if error.kind() != ErrorKind::WouldBlock {
                            tracing::warn!("cannot accept a client connection: {error}");
                        }
                    }
                }
            }
        }
        None
    }

    /// Stops accepting clients.
    pub(crate) fn close(&mut self, registry: &Registry) {
        for mut door in self.doors.drain(..) {
            let _ = registry.deregister(&mut door.listener); // the socket closes when it is dropped
        }
    }
}
