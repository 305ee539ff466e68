//! Accepts clients up to the connection limit and enables TCP keepalive. Further clients get an
//! error.
//!
//! The limit is the node's maximum, or lower if the process may not open that many file descriptors
//! ([`crate::os::descriptors`]).

use super::negotiation::NewClient;
use crate::frontends::resp::connection::transport::Transport;
use crate::frontends::resp::connection::{Connection, Peer, Queue};
use crate::frontends::resp::{INDEX_BITS, RespFrontend, SiblingMessage, client_id};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use proto::ids::ConnectionId;
use proto::reply::Reply;
use proto::time::Mono;
use std::io::Write;
use std::sync::atomic::Ordering;
use std::time::Duration;

const ACCEPTS_PER_TURN: usize = 128;
/// This many clients beyond the limit are accepted briefly, to send them the error.
pub(crate) const MAX_LINGERING: usize = crate::os::descriptors::MAX_REJECTING;
const FULL: &str = "ERR max number of clients reached";

/// An accepted client. It already counts as an open connection.
#[derive(Debug)]
pub(crate) struct AcceptedClient {
    client: NewClient,
    /// Unique since the node started. Also encodes the worker that serves the client.
    number: u64,
}

impl RespFrontend {
    pub(crate) fn accept(&mut self, registry: &Registry, now: Mono) {
        for _ in 0..ACCEPTS_PER_TURN {
            let Some((mut stream, remote, port)) = self.listeners.accept() else { break };
            let open = self.open.load(Ordering::Relaxed) + self.negotiator.in_progress();
            if open >= self.shared.max_clients + MAX_LINGERING {
                self.count_rejection(remote, now);
                let _ = stream.write(format!("-{FULL}\r\n").as_bytes());
            } else if let Some(client) = self.negotiator.begin(stream, remote, port) {
                self.admit(client, registry, now);
            }
        }
        while let Some(client) = self.negotiator.finished() {
            self.admit(client, registry, now);
        }
    }

    fn count_rejection(&mut self, remote: std::net::SocketAddr, now: Mono) {
        self.shared.counts.connections_refused += 1;
        self.shared.metrics.connections_refused.inc();
        if let Some(others) = self.throttle.admit(now) {
            let most = self.shared.max_clients;
            tracing::warn!(
                "rejected client {remote} (and {others} earlier ones): the limit of {most} connections is reached"
            );
        }
    }

    fn admit(&mut self, mut client: NewClient, registry: &Registry, now: Mono) {
        if self.open.load(Ordering::Relaxed) >= self.shared.max_clients {
            self.count_rejection(client.remote, now);
            client.rejection = Some(FULL);
        }
        self.open.fetch_add(1, Ordering::Relaxed);
        let mut serving = self.layout.serving();
        let to = serving.nth((self.accepted_count % serving.len() as u64) as usize).unwrap_or_default();
        self.accepted_count += 1;
        let number = self.accepted_count * self.layout.count() as u64 + u64::from(to.0);
        let accepted = AcceptedClient { client, number };
        match to == self.layout.me {
            true => self.add_connection(accepted, registry, now),
            false => self.outgoing.push((to, SiblingMessage::AcceptedClient(accepted))),
        }
    }

    /// Registers an accepted client as a connection of this frontend.
    pub(crate) fn add_connection(&mut self, accepted: AcceptedClient, registry: &Registry, now: Mono) {
        let AcceptedClient { mut client, number } = accepted;
        let at = self.free_index();
        let interest = Interest::READABLE | Interest::WRITABLE;
        #[cfg(target_os = "linux")]
        let interest = interest | Interest::PRIORITY; // for urgent data: see `readiness`
        if registry
            .register(client.socket.tcp_mut(), Token(self.first_connection_token + at), interest)
            .is_err()
        {
            self.free.push(at);
            self.open.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        tune(client.socket.tcp(), self.shared.settings.seconds("tcp-keepalive"));
        let (peer, transport) = (client.peer(), Box::new(client.socket));
        self.open_connection((at, number), peer, transport, client.rejection, now);
    }

    /// An index without a connection.
    pub(crate) fn free_index(&mut self) -> usize {
        self.free.pop().unwrap_or_else(|| {
            self.connections.push(None);
            self.transports.push(None);
            self.connections.len() - 1
        })
    }

    /// Serves a client with this index and number, or only sends it the `rejection`.
    pub(crate) fn open_connection(
        &mut self,
        (at, number): (usize, u64),
        peer: Peer,
        transport: Box<dyn Transport>,
        rejection: Option<&'static str>,
        now: Mono,
    ) {
        self.shared.metrics.connected_clients.inc();
        self.shared.metrics.security.plaintext_clients.inc_by(transport.is_plaintext().into());
        self.transports[at] = Some(transport);
        let mut connection = Connection::new(
            ConnectionId(number << INDEX_BITS | at as u64),
            Peer { id: client_id(self.me, number), ..peer },
            now,
        );
        if let Some(rejection) = rejection {
            connection.reply(Reply::error(rejection), now);
            connection.close();
            self.dirty.extend(connection.enter(Queue::Flush).then_some(at));
        } else {
            let security = &self.shared.security;
            let by_certificate = security
                .log_in_by_certificate(connection.peer().certificate.names(), connection.peer().remote);
            connection.begin_session(by_certificate, security);
            self.shared.counts.connections_received += 1;
            self.shared.metrics.connections_accepted.inc();
            self.ready_queue.extend(connection.enter(Queue::Turn).then_some((at, connection.id())));
        }
        self.connections[at] = Some(Box::new(connection));
    }

    /// Closes a client that sends HTTP. It uses the wrong port, or is a browser that a web page
    /// controls, so nothing that follows may run as a command.
    pub(crate) fn reject_http(&mut self, connection: &mut Connection, now: Mono) {
        connection.close();
        if let Some(others) = self.throttle.admit(now) {
            tracing::warn!(
                "closed the connection of client {} (and {others} earlier ones): it sent HTTP to the Redis port, possibly as a cross-protocol attack from a web page; nothing was applied; send HTTP requests to the HTTP port",
                connection.peer().remote
            );
        }
    }
}

/// Sets `TCP_NODELAY` for small replies, and keepalive to detect dead clients. Options that the
/// system lacks are skipped.
fn tune(stream: &TcpStream, keepalive: Duration) {
    let _ = stream.set_nodelay(true);
    if keepalive.is_zero() {
        return;
    }
    // As in Redis: after the configured idle time, three probes within the same time again.
    let interval = (keepalive / 3).max(Duration::from_secs(1));
    let command = socket2::TcpKeepalive::new().with_time(keepalive).with_interval(interval).with_retries(3);
    let _ = socket2::SockRef::from(stream).set_tcp_keepalive(&command);
}
