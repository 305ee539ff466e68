//! Admits clients up to the connection limit, and opens their connections. Further clients get an
//! error.

use crate::connection::transport::Transport;
use crate::connection::{Connection, Peer, Queue};
use crate::{INDEX_BITS, RespFrontend, client_id};
use core::net::SocketAddr;
use proto::ids::{ConnectionId, CoreId};
use proto::reply::Reply;
use proto::time::Mono;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// This many clients beyond the limit are accepted briefly, to send them the error.
pub const MAX_LINGERING: usize = 64;
const FULL: &str = "ERR max number of clients reached";

/// A client that already counts as an open connection. Its worker must open or abandon it.
#[derive(Debug)]
#[must_use]
pub struct Admitted {
    /// The worker that serves it.
    pub worker: CoreId,
    /// The error that it gets before its connection is closed.
    pub rejection: Option<&'static str>,
    /// Unique since the node started. Also encodes the worker.
    number: u64,
}

impl RespFrontend {
    /// Opens a connection on this worker. A driver that chooses workers in this way must not also
    /// use [`RespFrontend::admit`], which could assign the same ID.
    pub fn connect(&mut self, peer: Peer, transport: Box<dyn Transport>, now: Mono) -> ConnectionId {
        let admitted = self.admit_to(self.layout.me, peer.remote, now);
        self.open_connection(admitted, peer, transport, now)
    }

    /// The error for a new client if there is no room even to close it gracefully. The driver holds
    /// `negotiating` connections that it has not passed on yet.
    pub fn reject_at_once(
        &mut self,
        remote: SocketAddr,
        negotiating: usize,
        now: Mono,
    ) -> Option<&'static str> {
        if self.open.load(Ordering::Relaxed) + negotiating < self.shared.max_clients + MAX_LINGERING {
            return None;
        }
        self.count_rejection(remote, now);
        Some(FULL)
    }

    fn count_rejection(&mut self, remote: SocketAddr, now: Mono) {
        self.shared.counts.connections_refused += 1;
        self.shared.metrics.connections_refused.inc();
        if let Some(others) = self.throttle.admit(now) {
            let most = self.shared.max_clients;
            tracing::warn!(
                "rejected client {remote} (and {others} earlier ones): the limit of {most} connections is reached; see --max-clients"
            );
        }
    }

    /// Assigns a client to a worker, round-robin. Only the first worker does this.
    pub fn admit(&mut self, remote: SocketAddr, now: Mono) -> Admitted {
        let mut serving = self.layout.serving();
        let worker = serving.nth((self.accepted_count % serving.len() as u64) as usize).unwrap_or_default();
        self.admit_to(worker, remote, now)
    }

    fn admit_to(&mut self, worker: CoreId, remote: SocketAddr, now: Mono) -> Admitted {
        let is_full = self.open.fetch_add(1, Ordering::Relaxed) >= self.shared.max_clients;
        if is_full {
            self.count_rejection(remote, now);
        }
        self.accepted_count += 1;
        let number = self.accepted_count * self.layout.count() as u64 + u64::from(worker.0);
        Admitted { worker, rejection: is_full.then_some(FULL), number }
    }

    /// Forgets a client whose connection cannot be opened.
    pub fn abandon(&mut self, _client: Admitted) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// The setting `tcp-keepalive`.
    pub fn keepalive(&self) -> Duration {
        self.shared.settings.seconds("tcp-keepalive")
    }

    /// The index that the next connection gets, for [`RespFrontend::ready_at`].
    pub fn next_index(&self) -> usize {
        self.free.last().copied().unwrap_or(self.connections.len())
    }

    /// An index without a connection.
    pub(crate) fn free_index(&mut self) -> usize {
        self.free.pop().unwrap_or_else(|| {
            self.connections.push(None);
            self.transports.push(None);
            self.connections.len() - 1
        })
    }

    /// Serves a client that was assigned to this worker, or only sends it its rejection.
    pub fn open_connection(
        &mut self,
        client: Admitted,
        peer: Peer,
        transport: Box<dyn Transport>,
        now: Mono,
    ) -> ConnectionId {
        let Admitted { worker, rejection, number } = client;
        debug_assert_eq!(worker, self.layout.me);
        let at = self.free_index();
        let id = ConnectionId(number << INDEX_BITS | at as u64);
        self.shared.metrics.connected_clients.inc();
        self.shared.metrics.security.plaintext_clients.inc_by(transport.is_plaintext().into());
        self.transports[at] = Some(transport);
        let mut connection = Connection::new(id, Peer { id: client_id(self.me, number), ..peer }, now);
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
        id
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
