//! The state available to command handlers: the node, the clock, the settings and the other
//! connections.

use super::client_cache::ClientCaches;
use super::command_stats::CommandStats;
use super::hot_keys::HotKeys;
use super::latency::Latency;
use super::rates::Rates;
use super::settings::Settings;
use super::slow_log::SlowLog;
use super::trace::Trace;
use crate::commands::backup::Backups;
use crate::commands::pause::Pause;
use crate::commands::scripts::ScriptCache;
use crate::connection::Connection;
use crate::connection::buffers::Buffers;
use crate::connection::table::Connections;
use crate::lock::locked;
use crate::node_wide::figures::{Board, NodeFigures, Totals, WorkerFigures};
use crate::security::Security;
use crate::security::users::log::MAX_LEN_SETTING;
use crate::{Host, NodeSetup, Port, Sentinel, Sibling};
use bytes::Bytes;
use core::net::SocketAddr;
use node::{Core, InfoStats, WholeNode};
use observe::metrics::Metrics;
use proto::ids::CoreId;
use proto::level::Level;
use proto::reply::Reply;
use proto::time::{Mono, Now};
use std::sync::{Arc, MutexGuard};
use worker::io::Input;

/// The counters of INFO, since the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub commands_processed: u64,
    pub connections_received: u64,
    pub connections_refused: u64,
    pub input_bytes: u64,
    pub output_bytes: u64,
    pub error_replies: u64,
    /// Replies served from the state, by the level achieved.
    pub answers_by_level: [u64; Level::ALL.len()],
}

impl Counts {
    /// Combines each counter with its counterpart in `other`.
    pub(crate) fn with(self, other: Counts, both: fn(u64, u64) -> u64) -> Counts {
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

/// Shared by all connections of one worker.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The users and the audit log.
    pub security: Arc<Security>,
    /// SENTINEL.
    pub sentinel: Arc<Sentinel>,
    /// The operating system and the driver.
    pub host: Arc<dyn Host>,
    /// CONFIG.
    pub settings: Settings,
    /// The maximum number of clients, across all frontends.
    pub max_clients: usize,
    /// The counters.
    pub metrics: Arc<Metrics>,
    /// When the frontend started.
    pub started: Mono,
    /// Random for each start, like Redis's `run_id`.
    pub run_id: String,
    /// The address of the node's own port.
    pub listening: SocketAddr,
    /// This frontend's counters.
    pub counts: Counts,
    /// The totals of all frontends at the last CONFIG RESETSTAT.
    pub counts_before: Counts,
    /// The bytes that clients hold.
    pub buffers: Buffers,
    /// Commands, input bytes and output bytes per second.
    pub rates: Rates,
    /// The core's counters as they were at CONFIG RESETSTAT.
    pub figures_before: InfoStats,
    /// Whether DEBUG may stall the node.
    pub allows_debug: bool,
    /// The script cache.
    pub scripts: ScriptCache,
    /// CLIENT PAUSE.
    pub pause: Pause,
    /// SLOWLOG.
    pub slow_log: SlowLog,
    /// The figures of all workers.
    pub board: Arc<Board>,
    /// Their sums, while a command runs that has waited for them.
    pub figures: Option<Arc<NodeFigures>>,
    /// The spikes for LATENCY that are not yet in the node's totals.
    pub latency: Latency,
    /// The same for the statistics by command and by error.
    pub command_stats: CommandStats,
    /// HOTKEYS.
    pub hot_keys: HotKeys,
    /// CLIENT TRACKING.
    pub client_caches: ClientCaches,
    /// The recorder for QUARTET TRACE.
    pub trace: Trace,
    /// The backups in progress.
    pub backups: Backups,
    /// Core inputs, other than data requests, that clients caused since the last turn.
    pub core_inputs: Vec<Input>,
}

/// The fields of [`Shared`] that are created once for all workers.
#[derive(Clone, Debug)]
pub(crate) struct Common {
    pub settings: Settings,
    pub slow_log: SlowLog,
    pub buffers: Buffers,
    pub board: Arc<Board>,
    pub started: Mono,
    pub run_id: String,
}

impl Shared {
    /// Combines the figures that the workers have posted last.
    pub(crate) fn node_figures(&self) -> NodeFigures {
        self.board.combine(self.slow_log.worst(self.host.wall_ms()))
    }

    pub(crate) fn new(setup: &NodeSetup, common: Common) -> Shared {
        Shared {
            security: setup.security.clone(),
            sentinel: setup.sentinel.clone(),
            host: setup.host.clone(),
            metrics: setup.metrics.clone(),
            settings: common.settings,
            slow_log: common.slow_log,
            buffers: common.buffers,
            board: common.board,
            figures: None,
            max_clients: setup.max_clients,
            started: common.started,
            run_id: common.run_id,
            listening: setup.listening,
            counts: Default::default(),
            counts_before: Default::default(),
            rates: Default::default(),
            hot_keys: Default::default(),
            figures_before: Default::default(),
            allows_debug: setup.allows_debug,
            scripts: ScriptCache::new(setup.host.cpu_clock()),
            pause: Default::default(),
            latency: Default::default(),
            command_stats: Default::default(),
            client_caches: Default::default(),
            trace: Default::default(),
            backups: Default::default(),
            core_inputs: Default::default(),
        }
    }

    /// CONFIG SET, for settings that are local to this node.
    pub(crate) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let reply = self.settings.set(pairs);
        self.slow_log.follow(&self.settings);
        self.latency.follow(&self.settings);
        locked(&self.security.users.log).set_max_len(self.settings.number(MAX_LEN_SETTING));
        reply
    }

    /// The node's records, including all of this worker.
    pub(crate) fn totals(&mut self) -> MutexGuard<'_, Totals> {
        let mut totals = self.board.totals();
        totals.latency.collect(&mut self.latency);
        totals.command_stats.collect(&mut self.command_stats);
        totals
    }

    /// Takes over another worker's part of the node-wide state, before a command on all workers.
    pub(crate) fn collect(&mut self, other: &mut Shared) {
        self.trace.collect(&mut other.trace);
        self.backups.collect(&mut other.backups);
    }

    /// Copies the settings that such a command changed on another worker.
    pub(crate) fn follow(&mut self, other: &Shared) {
        self.settings.clone_from(&other.settings);
        self.slow_log.follow(&self.settings);
        self.latency.follow(&self.settings);
        self.trace.follow(&other.trace);
        self.pause = other.pause;
        self.counts_before = other.counts_before;
        self.figures_before = other.figures_before;
    }
}

/// The context of one command.
pub(crate) struct Context<'a> {
    /// Both clocks.
    pub now: Now,
    /// The port of this connection.
    pub port: Port,
    /// The core of this connection.
    pub core: &'a Core,
    /// The worker's connections. The calling one is taken.
    pub connections: &'a Connections,
    /// The other workers, if they are borrowed (`node_wide`).
    pub siblings: &'a [Sibling<'a>],
    /// Shared by all connections.
    pub shared: &'a mut Shared,
}

impl<'a> Context<'a> {
    /// All cores, for a command that needs all workers.
    pub(crate) fn node(&self) -> WholeNode<&'a Core> {
        let mut cores: Vec<&Core> = self.siblings.iter().map(|other| &*other.core).collect();
        cores.insert(self.core.layout().me.index(), self.core);
        WholeNode(cores)
    }

    /// The core of this worker or of a borrowed one.
    pub(crate) fn core_of(&self, worker: CoreId) -> &'a Core {
        if worker == self.core.layout().me { self.core } else { self.node().0[worker.index()] }
    }

    /// The figures of the command's round. Without one, the workers at hand post theirs now.
    pub(crate) fn figures(&self) -> Arc<NodeFigures> {
        self.shared.figures.clone().unwrap_or_else(|| {
            let board = &self.shared.board;
            for Sibling { core, frontend } in self.siblings {
                board.post(WorkerFigures::take(core, frontend.connections(), frontend.shared(), self.now));
            }
            let mut own = WorkerFigures::take(self.core, self.connections, self.shared, self.now);
            own.clients.connected += 1; // the caller
            board.post(own);
            Arc::new(self.shared.node_figures())
        })
    }

    /// The other clients of this worker and of the borrowed ones.
    pub(crate) fn others(&self) -> impl Iterator<Item = &Connection> {
        self.siblings
            .iter()
            .flat_map(|other| other.frontend.connections().iter())
            .chain(self.connections.iter())
    }
}
