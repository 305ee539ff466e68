//! The listening sockets for Redis clients: the node's main port, one for each `--level-port`, the
//! `--standalone-port` (`commands::standalone`) and the `--sentinel-port` (`commands::sentinel`).
//!
//! Level ports serve clients that cannot choose a level, such as a cache library or a dashboard.
//! Their connections start as if `CONSISTENCY` had been sent. The slot map lists only the main
//! port.

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use proto::commands::consistency::Consistency;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

/// How the connections of a port differ from those of the main port.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Port {
    /// The settings that its connections start with, and that RESET restores.
    pub consistency: Consistency,
    pub mode: Mode,
}

/// What the node presents itself as. The numbers are those of the ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Cluster,
    Standalone(u16),
    Sentinel(u16),
}

impl Port {
    /// The mode that INFO and HELLO report.
    pub(crate) fn mode_name(&self) -> &'static str {
        match self.mode {
            Mode::Cluster => "cluster",
            Mode::Standalone(_) => "standalone",
            Mode::Sentinel(_) => "sentinel",
        }
    }

    /// The number that it reports in place of the main port's.
    pub(crate) fn own_number(&self) -> Option<u16> {
        if let Mode::Standalone(number) | Mode::Sentinel(number) = self.mode { Some(number) } else { None }
    }

    pub(crate) fn is_standalone(&self) -> bool {
        matches!(self.mode, Mode::Standalone(_))
    }

    pub(crate) fn is_sentinel(&self) -> bool {
        matches!(self.mode, Mode::Sentinel(_))
    }
}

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

    /// Marks all listeners as ready. The sweep calls this, because no event signals that an accept
    /// error has cleared.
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
        for mut port in self.listeners.drain(..) {
            let _ = registry.deregister(&mut port.listener); // the socket closes when it is dropped
        }
    }
}
