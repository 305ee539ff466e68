//! What is fixed when a node starts. It is the same for all workers.

use crate::NodeSetup;
use proto::time::Mono;
use std::time::Duration;

/// The identity of this run of the node, and the options that CONFIG cannot change.
#[derive(Clone, Debug)]
pub(crate) struct Startup {
    at: Mono,
    run_id: String,
    port: u16,
    max_clients: usize,
    max_lingering: usize,
    allows_debug: bool,
}

impl Startup {
    pub(crate) fn new(setup: &NodeSetup, now: Mono) -> Startup {
        Startup {
            at: now,
            run_id: setup.host.random::<20>().iter().map(|byte| format!("{byte:02x}")).collect(),
            port: setup.listening.port(),
            max_clients: setup.max_clients,
            max_lingering: setup.max_lingering,
            allows_debug: setup.allows_debug,
        }
    }

    pub(crate) fn uptime(&self, now: Mono) -> Duration {
        now - self.at
    }

    /// Random for each start, like Redis's `run_id`.
    pub(crate) fn run_id(&self) -> &str {
        &self.run_id
    }

    /// The number of the node's main port.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The maximum number of clients, across all frontends.
    pub(crate) fn max_clients(&self) -> usize {
        self.max_clients
    }

    /// The most sockets that clients have, including those that only get an error.
    pub(crate) fn max_sockets(&self) -> usize {
        self.max_clients + self.max_lingering
    }

    /// Whether DEBUG may stall the node.
    pub(crate) fn allows_debug(&self) -> bool {
        self.allows_debug
    }
}
