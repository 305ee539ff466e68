//! The figures that each worker posts on its node's *board*, and their sums.
//!
//! A worker posts when it is asked, and once a second, so the figures that stand in for it during a
//! slow command are recent. All workers read the same board, so no client sees a counter fall.

use crate::connection::Connection;
use crate::connection::table::Connections;
use crate::lock::{Mutex, locked};
use crate::state::activity::ActivityHistory;
use crate::state::command_stats::CommandStats;
use crate::state::context::Shared;
use crate::state::latency::Latency;
use crate::state::statistics::Counts;
use crate::{Host, Resident};
use node::{Core, CoreFigures, InfoStats};
use proto::ids::{CoreId, NodeId};
use proto::status::{Status, WorstDelays};
use proto::time::{Mono, Now};
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, OnceLock};

/// The figures of one frontend, or their sums.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientFigures {
    pub connected: usize,
    pub subscribers: usize,
    /// The most request bytes, and the most reply bytes, that one client holds.
    pub largest_buffers: [usize; 2],
    /// Clients that wait for the end of CLIENT PAUSE.
    pub paused: usize,
    pub counts: Counts,
    /// Commands, input bytes and output bytes per second.
    pub rates: [f64; 3],
    /// Tracking clients, and their keys, cache entries and prefixes.
    pub tracking: [usize; 4],
}

impl ClientFigures {
    fn with(self, other: ClientFigures) -> ClientFigures {
        ClientFigures {
            connected: self.connected + other.connected,
            subscribers: self.subscribers + other.subscribers,
            largest_buffers: std::array::from_fn(|at| {
                self.largest_buffers[at].max(other.largest_buffers[at])
            }),
            paused: self.paused + other.paused,
            counts: self.counts.with(other.counts, u64::saturating_add),
            rates: std::array::from_fn(|at| self.rates[at] + other.rates[at]),
            tracking: std::array::from_fn(|at| self.tracking[at] + other.tracking[at]),
        }
    }
}

/// The figures of one worker at one moment.
#[derive(Debug)]
pub(crate) struct WorkerFigures {
    worker: CoreId,
    core: CoreFigures,
    sentinel_master: Option<NodeId>,
    pub(crate) clients: ClientFigures,
}

impl WorkerFigures {
    pub(crate) fn take(core: &Core, connections: &Connections, shared: &Shared, now: Now) -> WorkerFigures {
        let connections = connections.iter();
        WorkerFigures {
            worker: core.layout().me,
            core: core.figures(now),
            sentinel_master: core.sentinel_master(),
            clients: ClientFigures {
                connected: connections.clone().count(),
                subscribers: connections.clone().filter(|it| !it.session().subscriptions.is_empty()).count(),
                largest_buffers: [Connection::request_bytes, Connection::reply_bytes]
                    .map(|bytes| connections.clone().map(bytes).max().unwrap_or(0)),
                paused: shared.pause.count(connections, now.mono),
                counts: shared.statistics.counts(),
                rates: shared.statistics.rates(),
                tracking: shared.client_caches.counts(),
            },
        }
    }
}

/// The figures of a whole node.
#[derive(Debug)]
pub struct NodeFigures {
    /// Everything that `quartet status` shows.
    pub status: Status,
    /// The further statistics of the cores.
    pub stats: InfoStats,
    /// The worst recent entries of the slow logs.
    pub delays: WorstDelays,
    pub(crate) sentinel_master: Option<NodeId>,
    pub(crate) clients: ClientFigures,
    /// The host reads files for these, so the requests of a round share them too.
    memory: OnceLock<(Resident, u64)>,
    cpu_s: OnceLock<(f64, f64)>,
}

impl NodeFigures {
    /// The memory of the process, and that of the machine.
    pub(crate) fn memory(&self, host: &dyn Host) -> (Resident, u64) {
        *self.memory.get_or_init(|| (host.resident(), host.total_memory_bytes()))
    }

    /// The user and system time of the process.
    pub(crate) fn cpu_s(&self, host: &dyn Host) -> (f64, f64) {
        *self.cpu_s.get_or_init(|| host.cpu_s())
    }
}

/// A client as CLIENT LIST selects and shows it.
#[derive(Clone, Debug)]
pub(crate) struct ListedClient {
    pub id: u64,
    pub is_subscriber: bool,
    pub line: String,
}

impl ListedClient {
    pub(crate) fn all<'a>(
        connections: impl Iterator<Item = &'a Connection>,
        now: Mono,
    ) -> impl Iterator<Item = ListedClient> {
        connections.filter(|client| client.is_listed()).map(move |client| ListedClient {
            id: client.peer().id,
            is_subscriber: !client.session().subscriptions.is_empty(),
            line: client.describe(now),
        })
    }
}

/// The records that workers hand over to the node.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    pub command_stats: CommandStats,
    pub latency: Latency,
    pub activity: ActivityHistory,
}

/// What the workers of a node have posted last. Each posts before the node serves clients.
#[derive(Debug, Default)]
pub(crate) struct Board {
    figures: Mutex<BTreeMap<CoreId, Arc<WorkerFigures>>>,
    clients: Mutex<BTreeMap<CoreId, Arc<[ListedClient]>>>,
    totals: Mutex<Totals>,
}

impl Board {
    pub(crate) fn post(&self, figures: WorkerFigures) {
        locked(&self.figures).insert(figures.worker, Arc::new(figures));
    }

    pub(crate) fn post_clients(&self, worker: CoreId, clients: Arc<[ListedClient]>) {
        locked(&self.clients).insert(worker, clients);
    }

    pub(crate) fn clients_of(&self, worker: CoreId) -> Arc<[ListedClient]> {
        locked(&self.clients).get(&worker).cloned().unwrap_or_default()
    }

    pub(crate) fn totals(&self) -> MutexGuard<'_, Totals> {
        locked(&self.totals)
    }

    pub(crate) fn combine(&self, delays: WorstDelays) -> NodeFigures {
        let workers: Vec<_> = locked(&self.figures).values().cloned().collect();
        let (status, stats) = CoreFigures::combine(workers.iter().map(|worker| &worker.core));
        NodeFigures {
            status,
            stats,
            delays,
            sentinel_master: workers[0].sentinel_master,
            clients: workers.iter().fold(ClientFigures::default(), |sum, worker| sum.with(worker.clients)),
            memory: OnceLock::new(),
            cpu_s: OnceLock::new(),
        }
    }
}
