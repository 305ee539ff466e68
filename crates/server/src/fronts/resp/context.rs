//! The data that a command of the front may read: the node, the clock, the settings, the other
//! connections.

use super::backup::Backups;
use super::connection::Connection;
use super::copies::Copies;
use super::latency::Latency;
use super::rates::Rates;
use super::scripts::KnownScripts;
use super::settings::Settings;
use super::slow_log::SlowLog;
use super::{Buffers, Sibling};
use crate::faults::FaultView;
use crate::fronts::password::Password;
use crate::trace::Trace;
use bytes::Bytes;
use node::core::Core;
use node::core::inspect::info_stats::Figures;
use node::core::inspect::whole_node::WholeNode;
use node::io::Input;
use observe::metrics::Metrics;
use proto::level::Level;
use proto::reply::Reply;
use proto::time::{Mono, Now};
use std::net::SocketAddr;
use std::sync::Arc;

/// The counters of INFO, since the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub commands_processed: u64,
    pub connections_received: u64,
    pub connections_refused: u64,
    pub input_bytes: u64,
    pub output_bytes: u64,
    pub error_replies: u64,
    /// Answers from the state, by the level that they met.
    pub answers_by_level: [u64; Level::ALL.len()],
}

impl Counts {
    /// Each counter with the same one of `other`.
    pub(super) fn with(self, other: Counts, both: fn(u64, u64) -> u64) -> Counts {
        Counts {
            commands_processed: both(self.commands_processed, other.commands_processed),
            connections_received: both(self.connections_received, other.connections_received),
            connections_refused: both(self.connections_refused, other.connections_refused),
            input_bytes: both(self.input_bytes, other.input_bytes),
            output_bytes: both(self.output_bytes, other.output_bytes),
            error_replies: both(self.error_replies, other.error_replies),
            answers_by_level: std::array::from_fn(|at| {
                both(self.answers_by_level[at], other.answers_by_level[at])
            }),
        }
    }
}

/// Shared by all connections of one core.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The password of all clients, if there is one.
    pub password: Option<Password>,
    /// CONFIG.
    pub settings: Settings,
    /// How many clients may be connected at once, at all fronts.
    pub max_clients: usize,
    /// The counters.
    pub metrics: Arc<Metrics>,
    /// When the front began.
    pub started: Mono,
    /// Drawn at the start, as Redis's `run_id`.
    pub run_id: String,
    /// The address of the node's own port.
    pub listening: SocketAddr,
    /// What this front has counted.
    pub counts: Counts,
    /// The sums of all fronts, as they were at CONFIG RESETSTAT.
    pub counts_before: Counts,
    /// The bytes that clients hold.
    pub buffers: Buffers,
    /// How many commands, bytes from clients and bytes to them come in a second.
    pub rates: Rates,
    /// The core's counters as they were at CONFIG RESETSTAT.
    pub figures_before: Figures,
    /// This node's faults as its status shows them.
    pub faults: Arc<FaultView>,
    /// The scripts that this node knows by their names.
    pub scripts: KnownScripts,
    /// SLOWLOG.
    pub slow_log: SlowLog,
    /// LATENCY.
    pub latency: Latency,
    /// CLIENT TRACKING.
    pub copies: Copies,
    /// What this node does, while somebody traces it.
    pub trace: Trace,
    /// The backups in progress.
    pub backups: Backups,
    /// What clients have asked of the core since the last turn, beside data.
    pub orders: Vec<Input>,
}

impl Shared {
    /// CONFIG SET, for what this node sets by itself.
    pub(super) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let reply = self.settings.set(pairs);
        self.slow_log.follow(&self.settings);
        self.latency.follow(&self.settings);
        reply
    }

    /// Takes over what the node has once, before a command about all cores.
    pub(super) fn collect(&mut self, other: &mut Shared) {
        self.slow_log.collect(&mut other.slow_log);
        self.latency.collect(&mut other.latency);
        self.trace.collect(&mut other.trace);
        self.backups.collect(&mut other.backups);
    }

    /// Follows what such a command has set at another core.
    pub(super) fn follow(&mut self, other: &Shared) {
        self.settings.clone_from(&other.settings);
        self.slow_log.follow(&self.settings);
        self.latency.follow(&self.settings);
        self.trace.follow(&other.trace);
        (self.counts_before, self.figures_before) = (other.counts_before, other.figures_before);
    }
}

/// For one command.
pub(super) struct Context<'a> {
    /// Both clocks.
    pub now: Now,
    /// The core of this connection.
    pub core: &'a Core,
    /// Its connections but the one whose command this is: its entry is empty.
    pub connections: &'a [Option<Box<Connection>>],
    /// The other cores, if the command is about them too (`siblings`).
    pub siblings: &'a [Sibling<'a>],
    /// Shared by all connections.
    pub shared: &'a mut Shared,
}

impl<'a> Context<'a> {
    /// All cores.
    pub(super) fn node(&self) -> WholeNode<&'a Core> {
        let mut cores: Vec<&Core> = self.siblings.iter().map(|other| &*other.core).collect();
        cores.insert(self.core.layout().me.index(), self.core);
        WholeNode(cores)
    }

    /// The fronts of all cores.
    pub(super) fn fronts(&self) -> impl Iterator<Item = &Shared> {
        self.siblings.iter().map(|other| &other.front.shared).chain([&*self.shared])
    }

    /// The sums of their counters.
    pub(super) fn counts(&self) -> Counts {
        self.fronts().fold(Counts::default(), |sum, front| sum.with(front.counts, u64::saturating_add))
    }

    /// All other clients of the node.
    pub(super) fn others(&self) -> impl Iterator<Item = &Connection> {
        self.siblings
            .iter()
            .flat_map(|other| &other.front.connections)
            .chain(self.connections)
            .filter_map(Option::as_deref)
    }
}
