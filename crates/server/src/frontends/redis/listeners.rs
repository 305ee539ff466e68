//! The listening sockets for Redis clients: the node's main port, one for each `--level-port`, the
//! `--standalone-port` and the `--sentinel-port`.
//!
//! Level ports serve clients that cannot choose a level, such as a cache library or a dashboard.
//! Their connections start as if `CONSISTENCY` had been sent. The slot map lists only the main
//! port.

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use resp::Port;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

/// One listening socket.
#[derive(Debug)]
pub(crate) struct Listener {
    /// The socket.
    pub listener: TcpListener,
    pub port: Port,
}

/// All listeners. They have consecutive tokens, in this order.
#[derive(Debug)]
pub(crate) struct Listeners {
    listeners: Vec<Listener>,
    may_accept: Vec<bool>,
}

impl Listeners {
    /// Takes ownership of the listeners and registers them.
    pub(crate) fn new(
        mut listeners: Vec<Listener>,
        first_token: usize,
        registry: &Registry,
    ) -> io::Result<Listeners> {
        for (at, port) in listeners.iter_mut().enumerate() {
            registry.register(&mut port.listener, Token(first_token + at), Interest::READABLE)?;
        }
        let may_accept = vec![true; listeners.len()];
        Ok(Listeners { listeners, may_accept })
    }

    /// The number of listeners, including closed ones.
    pub(crate) fn count(&self) -> usize {
        self.may_accept.len()
    }

    /// Marks one listener as ready.
    pub(crate) fn ready(&mut self, at: usize) {
        self.may_accept[at] = true;
    }

    /// Marks all listeners as ready. This runs every second, because no event signals that an
    /// accept error has cleared.
    pub(crate) fn retry_all(&mut self) {
        self.may_accept.fill(true);
    }

    /// Whether a client may wait to be accepted.
    pub(crate) fn has_pending_work(&self) -> bool {
        !self.listeners.is_empty() && self.may_accept.contains(&true)
    }

    /// Accepts one client.
    pub(crate) fn accept(&mut self) -> Option<(TcpStream, SocketAddr, Port)> {
        for (Listener { listener, port }, may_accept) in self.listeners.iter().zip(&mut self.may_accept) {
            while *may_accept {
                match listener.accept() {
                    Ok((stream, remote)) => return Some((stream, remote, *port)),
                    // This client disconnected while in the backlog. Others may follow it.
                    Err(error)
                        if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                    Err(error) => {
                        // The next event or `retry_all` retries, to avoid spinning when out of file
                        // descriptors.
                        *may_accept = false;
                        if error.kind() != ErrorKind::WouldBlock {
                            crate::os::descriptors::note_shortage(&error);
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
        for mut port in self.listeners.drain(..) {
            let _ = registry.deregister(&mut port.listener); // the socket closes when it is dropped
        }
    }
}
