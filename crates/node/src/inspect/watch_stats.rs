//! How much of their limits the watches of a node use.

use crate::Core;

/// Sums over the workers of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchStats {
    /// The histories of all local replicas.
    pub history_bytes: u64,
    /// The dropped changes that they keep for a few seconds.
    pub backlog_bytes: u64,
    /// The keys and prefixes that they record.
    pub scopes: u64,
    /// The pairs of a watched key or prefix and a shard that the node follows.
    pub pulls: u64,
    /// The changes that it buffers for its watchers.
    pub buffer_bytes: u64,
    /// The watches that wait for their turn to start.
    pub waiting: u64,
}

impl WatchStats {
    /// The part of one worker.
    pub(super) fn of(core: &Core) -> WatchStats {
        let histories = || core.groups.values().filter_map(|group| group.machine.history());
        let usage = core.coordinator.watching.usage();
        WatchStats {
            history_bytes: histories().map(|history| history.bytes()).sum(),
            backlog_bytes: histories().map(|history| history.backlog_bytes()).sum(),
            scopes: histories().map(|history| history.scope_count() as u64).sum(),
            pulls: usage.pulls as u64,
            buffer_bytes: usage.buffer_bytes as u64,
            waiting: usage.waiting as u64,
        }
    }

    /// The sum of both.
    pub(super) fn with(self, other: WatchStats) -> WatchStats {
        WatchStats {
            history_bytes: self.history_bytes + other.history_bytes,
            backlog_bytes: self.backlog_bytes + other.backlog_bytes,
            scopes: self.scopes + other.scopes,
            pulls: self.pulls + other.pulls,
            buffer_bytes: self.buffer_bytes + other.buffer_bytes,
            waiting: self.waiting + other.waiting,
        }
    }
}
