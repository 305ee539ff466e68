//! How much of their limits the watches of a node use.

use crate::core::Core;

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
    /// Adds a worker.
    pub(super) fn with(mut self, core: &Core) -> WatchStats {
        for history in core.groups.values().filter_map(|group| group.machine.history()) {
            self.history_bytes += history.bytes();
            self.backlog_bytes += history.backlog_bytes();
            self.scopes += history.scope_count() as u64;
        }
        let usage = core.coordinator.watching.usage();
        self.pulls += usage.pulls as u64;
        self.buffer_bytes += usage.buffer_bytes as u64;
        self.waiting += usage.waiting as u64;
        self
    }
}
