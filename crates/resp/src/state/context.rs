//! The state of a frontend that commands use, and the context in which a command runs.
//!
//! Only the frontend and the dispatcher in `commands::server_commands` may change all of
//! [`Shared`]. A handler gets the [`Context`], which it cannot change, and each part that it
//! changes as a parameter of its own. Reports such as INFO borrow the whole immutably.

use super::client_cache::ClientCaches;
use super::hot_keys::HotKeys;
use super::settings::Settings;
use super::slow_log::SlowLog;
use super::startup::Startup;
use super::statistics::Statistics;
use super::trace::Trace;
use crate::admission::accept::Rejections;
use crate::admission::queues::Queues;
use crate::budgets::{Account, Buffers};
use crate::commands::backup::Backups;
use crate::commands::pause::Pause;
use crate::commands::scripts::ScriptCache;
use crate::commands::tracking::Tracking;
use crate::connection::Connection;
use crate::connection::table::Connections;
use crate::lock::locked;
use crate::node_wide::figures::{Board, NodeFigures, WorkerFigures};
use crate::security::Security;
use crate::security::users::log::MAX_LEN_SETTING;
use crate::{Host, NodeSetup, Port, Sentinel, Sibling};
use bytes::Bytes;
use node::{Core, WholeNode};
use observe::metrics::Metrics;
use proto::ids::CoreId;
use proto::time::Now;
use proto::values::reply::Reply;
use std::sync::Arc;
use worker::io::Input;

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
    /// The counters.
    pub metrics: Arc<Metrics>,
    /// What was fixed when the node started.
    pub startup: Startup,
    /// INFO, SLOWLOG and LATENCY.
    pub statistics: Statistics,
    /// The bytes that clients hold.
    pub buffers: Buffers,
    /// The script cache.
    pub scripts: ScriptCache,
    /// CLIENT PAUSE.
    pub pause: Pause,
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
    /// Those of requests and of replies.
    pub accounts: [Account; 2],
    pub board: Arc<Board>,
    pub startup: Startup,
}

impl Shared {
    /// Combines the figures that the workers have posted last.
    pub(crate) fn node_figures(&self) -> NodeFigures {
        self.statistics.combine(self.host.wall_ms())
    }

    pub(crate) fn new(setup: &NodeSetup, common: Common) -> Shared {
        Shared {
            security: setup.security.clone(),
            sentinel: setup.sentinel.clone(),
            host: setup.host.clone(),
            metrics: setup.metrics.clone(),
            settings: common.settings,
            startup: common.startup,
            statistics: Statistics::new(common.slow_log, common.board),
            buffers: Buffers::new(common.accounts, setup.budgets.clone()),
            hot_keys: Default::default(),
            scripts: ScriptCache::new(setup.host.cpu_clock()),
            pause: Default::default(),
            client_caches: Default::default(),
            trace: Default::default(),
            backups: Default::default(),
            core_inputs: Default::default(),
        }
    }

    /// CONFIG SET, for settings that are local to this node.
    pub(crate) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let reply = self.settings.set(pairs);
        self.statistics.configure(&self.settings);
        locked(&self.security.users.log).set_max_len(self.settings.number(MAX_LEN_SETTING));
        reply
    }

    /// Counts the disconnection of a client that did not read its replies or messages.
    pub(crate) fn count_slow_reader(&mut self) {
        self.statistics.count_slow_reader();
        self.metrics.slow_reader_disconnections.inc();
    }

    /// The parts that the admission of a client uses.
    pub(crate) fn rejections(&mut self) -> Rejections<'_> {
        Rejections { startup: &self.startup, metrics: &self.metrics, statistics: &mut self.statistics }
    }

    /// The parts that CLIENT TRACKING changes.
    pub(crate) fn tracking<'a>(&'a mut self, queues: &'a mut Queues) -> Tracking<'a> {
        Tracking::new(&mut self.client_caches, &mut self.core_inputs, queues)
    }

    /// Takes over another worker's part of the node-wide state, before a command on all workers.
    pub(crate) fn collect(&mut self, other: &mut Shared) {
        self.trace.collect(&mut other.trace);
        self.backups.collect(&mut other.backups);
    }

    /// Copies the settings that such a command changed on another worker.
    pub(crate) fn follow(&mut self, other: &Shared) {
        self.settings.clone_from(&other.settings);
        self.statistics.configure(&self.settings);
        self.trace.follow(&other.trace);
        self.pause = other.pause;
        self.statistics.follow(&other.statistics);
    }
}

/// When and where a command runs.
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
    pub(crate) fn figures(&self, shared: &Shared) -> Arc<NodeFigures> {
        shared.statistics.round().cloned().unwrap_or_else(|| {
            let board = shared.statistics.board();
            for Sibling { core, frontend } in self.siblings {
                board.post(WorkerFigures::take(core, frontend.connections(), frontend.shared(), self.now));
            }
            let mut own = WorkerFigures::take(self.core, self.connections, shared, self.now);
            own.clients.connected += 1; // the caller
            board.post(own);
            Arc::new(shared.node_figures())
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
