//! The benchmark scenarios. Each has an `Options` struct, a `run` function and a `Results` struct.
//!
//! * `throughput`: throughput and latency of a mix of reads and writes.
//! * `failover`: how long writes pause after a fault, and whether any are lost.
//! * `levels`: the latency of each consistency level.
//! * `overload`: behavior when the offered load exceeds capacity, as seen by a `probe` client.
//!
//! A scenario runs in the calling thread; only the probe has its own. Errors are messages for the
//! user.

pub mod failover;
pub mod levels;
pub mod overload;
mod probe;
pub mod throughput;

use crate::connection::Connection;
use crate::histogram::Histogram;
use crate::session::{Outcome, Session};
use crate::{etcd, resp};
use mio::{Events, Poll, Token};
use proto::request::level::Level;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// A scenario fails if a request gets no reply for this long.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The TLS handshakes in progress. Servers limit the time of each, and this thread works on one at
/// a time, so the last of a large burst would time out.
const MAX_HANDSHAKES: usize = 8;

/// The servers under test. This is not `Debug`, because it can hold a password.
#[derive(Clone)]
pub struct Target {
    /// Connections are assigned to these addresses round-robin. Must not be empty.
    pub addresses: Vec<SocketAddr>,
    /// The protocol of all connections.
    pub protocol: Protocol,
    /// The TLS settings, if the servers use TLS.
    pub tls: Option<Tls>,
}

/// How to connect with TLS.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The trusted CAs, and the client certificate.
    pub client: tls::ClientTls,
    /// The `HOST:PORT` that each of the addresses was resolved from.
    pub names: Vec<String>,
}

/// A protocol and its settings.
#[derive(Clone)]
pub enum Protocol {
    /// RESP2, for Quartet, Redis and Valkey.
    Resp {
        /// The level suffix of each command. `None` sends plain commands.
        level: Option<Level>,
        /// The user and the password.
        login: resp::Login,
        /// The command that follows each write, if any.
        wait: Option<resp::Wait>,
    },
    /// etcd's gRPC API.
    Etcd {
        /// Whether reads are serializable instead of linearizable.
        serializable: bool,
    },
}

impl Target {
    /// Returns the address of the connection with this index.
    fn address(&self, index: usize) -> SocketAddr {
        self.addresses[index % self.addresses.len()]
    }

    /// Starts connecting to the address at `index`.
    fn connect(&self, poll: &Poll, token: Token, index: usize) -> Result<Connection, String> {
        let address = self.address(index);
        let session = match &self.protocol {
            Protocol::Resp { level, login, wait } => {
                Session::Resp(resp::Session::new(level.map(Level::name), login.clone()).waiting_for(*wait))
            }
            Protocol::Etcd { serializable } => {
                Session::Etcd(etcd::Session::new(address.to_string(), *serializable))
            }
        };
        let tls = self.tls.as_ref().map(|tls| (&tls.client, tls.names[index % tls.names.len()].as_str()));
        Connection::open(poll, token, address, session, tls)
            .map_err(|error| format!("cannot connect to {address}: {error}"))
    }

    /// Opens `count` connections, and completes their TLS handshakes. The token of each is its
    /// index. `poll` must have no other sockets, because their events would be lost.
    fn connect_all(&self, poll: &mut Poll, count: usize) -> Result<Vec<Connection>, String> {
        let mut connections = Vec::with_capacity(count);
        for first in (0..count).step_by(MAX_HANDSHAKES) {
            for index in first..count.min(first + MAX_HANDSHAKES) {
                connections.push(self.connect(poll, Token(index), index)?);
            }
            complete_handshakes(poll, &mut connections[first..])?;
        }
        for (index, connection) in connections.iter_mut().enumerate() {
            connection.rearm(poll, Token(index))?;
        }
        Ok(connections)
    }
}

/// The replies of a measurement.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// Latencies of successful reads.
    pub reads: Histogram,
    /// Latencies of successful writes.
    pub writes: Histogram,
    /// Reads of a missing key.
    pub absent: u64,
    /// Error replies.
    pub errors: u64,
    /// The message of the first error reply.
    pub first_error: Option<String>,
}

impl Stats {
    /// Returns the latencies of reads and writes together.
    pub fn all(&self) -> Histogram {
        let mut all = self.reads.clone();
        all.merge(&self.writes);
        all
    }

    /// Counts a reply. Returns whether the request succeeded.
    fn record(&mut self, outcome: Outcome, latency: Duration) -> bool {
        match outcome {
            Outcome::Rejected(message) => {
                self.errors += 1;
                self.first_error.get_or_insert(message);
                return false;
            }
            Outcome::Written => self.writes.record(latency),
            Outcome::Value(_) => self.reads.record(latency),
            Outcome::Absent => {
                self.absent += 1;
                self.reads.record(latency);
            }
        }
        true
    }
}

fn new_poll() -> Result<Poll, String> {
    Poll::new().map_err(|error| format!("cannot create an event loop: {error}"))
}

/// Waits up to `timeout` for socket events. A signal ends the wait early.
fn poll_events(poll: &mut Poll, events: &mut Events, timeout: Duration) -> Result<(), String> {
    match poll.poll(events, Some(timeout)) {
        Err(error) if error.kind() != ErrorKind::Interrupted => Err(format!("cannot poll sockets: {error}")),
        _ => Ok(()),
    }
}

/// Waits for the TLS handshakes of new connections, and sends their logins.
fn complete_handshakes(poll: &mut Poll, connections: &mut [Connection]) -> Result<(), String> {
    let start = Instant::now();
    let mut events = Events::with_capacity(MAX_HANDSHAKES);
    while let Some(waiting) = connections.iter().find(|connection| connection.is_handshaking()) {
        let Some(timeout) = REPLY_TIMEOUT.checked_sub(start.elapsed()) else {
            return Err(format!("{}: no TLS handshake for {} s", waiting.address(), REPLY_TIMEOUT.as_secs()));
        };
        poll_events(poll, &mut events, timeout)?;
        for connection in connections.iter_mut().filter(|connection| connection.is_handshaking()) {
            connection.receive(&mut Vec::new())?;
            connection.flush()?;
        }
    }
    Ok(())
}

/// Fails if a request on this connection has been in flight for `REPLY_TIMEOUT`.
fn check_timeout(connection: &Connection) -> Result<(), String> {
    if connection.oldest_sent_at().is_some_and(|sent_at| sent_at.elapsed() >= REPLY_TIMEOUT) {
        return Err(format!("{}: no reply for {} s", connection.address(), REPLY_TIMEOUT.as_secs()));
    }
    Ok(())
}
