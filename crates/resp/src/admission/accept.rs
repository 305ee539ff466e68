//! Admits clients up to the connection limit. Further clients get an error.

use crate::connection::Connection;
use crate::state::startup::Startup;
use crate::state::statistics::Statistics;
use crate::support::Throttle;
use core::net::SocketAddr;
use observe::metrics::Metrics;
use proto::ids::CoreId;
use proto::time::Mono;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use worker::siblings::Layout;

/// At most this many clients beyond the limit are accepted briefly, to send them the error.
pub const MAX_LINGERING: usize = 64;
/// The numbers of exchanges begin above those of clients.
const FIRST_EXCHANGE: u64 = 1 << 40;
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
    pub(crate) number: u64,
}

/// Counts and numbers the connections.
#[derive(Debug)]
pub(crate) struct Acceptor {
    layout: Layout,
    /// The connections of all workers.
    open: Arc<AtomicUsize>,
    accepted_count: u64,
    exchange_count: u64,
    /// Rate-limits log lines about rejected clients.
    throttle: Throttle,
}

/// The limit on clients, and the counters of those that exceed it.
pub(crate) struct Rejections<'a> {
    pub startup: &'a Startup,
    pub metrics: &'a Metrics,
    pub statistics: &'a mut Statistics,
}

impl Acceptor {
    pub(crate) fn new(layout: Layout, open: Arc<AtomicUsize>) -> Acceptor {
        Acceptor { layout, open, accepted_count: 0, exchange_count: 0, throttle: Throttle::default() }
    }

    /// The open connections of the node.
    pub(crate) fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Frees the place of an admitted client.
    pub(crate) fn release(&self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// The worker of the next client, round-robin.
    pub(crate) fn next_worker(&self) -> CoreId {
        let mut serving = self.layout.serving();
        serving.nth((self.accepted_count % serving.len() as u64) as usize).unwrap_or_default()
    }

    /// The number of a new exchange on this worker.
    pub(crate) fn number_exchange(&mut self) -> u64 {
        self.exchange_count += 1;
        (FIRST_EXCHANGE + self.exchange_count) * self.layout.count() as u64 + u64::from(self.layout.me.0)
    }

    pub(crate) fn admit(
        &mut self,
        worker: CoreId,
        remote: SocketAddr,
        rejections: Rejections<'_>,
        now: Mono,
    ) -> Admitted {
        let is_full = self.open.fetch_add(1, Ordering::Relaxed) >= rejections.startup.max_clients();
        if is_full {
            self.count_rejection(remote, rejections, now);
        }
        self.accepted_count += 1;
        let number = self.accepted_count * self.layout.count() as u64 + u64::from(worker.0);
        Admitted { worker, rejection: is_full.then_some(FULL), number }
    }

    /// The error for a new client if there is no room even to close it gracefully.
    pub(crate) fn reject_at_once(
        &mut self,
        remote: SocketAddr,
        negotiating: usize,
        rejections: Rejections<'_>,
        now: Mono,
    ) -> Option<&'static str> {
        if self.open() + negotiating < rejections.startup.max_sockets() {
            return None;
        }
        self.count_rejection(remote, rejections, now);
        Some(FULL)
    }

    fn count_rejection(&mut self, remote: SocketAddr, rejections: Rejections<'_>, now: Mono) {
        rejections.statistics.count_rejected_client();
        rejections.metrics.connections_refused.inc();
        if let Some(others) = self.throttle.admit(now) {
            let most = rejections.startup.max_clients();
            tracing::warn!(
                "rejected client {remote} (and {others} earlier ones): the limit of {most} connections is reached; see --max-clients"
            );
        }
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
