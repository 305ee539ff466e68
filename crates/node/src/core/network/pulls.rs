//! Passes the pulls of watches to this worker's leaders (`watch::source`), and keeps their
//! histories within the memory limit.

use crate::core::Core;
use crate::watch::source::SourceContext;
use proto::database::TAG_BYTES;
use proto::ids::{CoordinatorId, GroupId};
use proto::limits::MAX_WATCH_PREFIX_BYTES;
use proto::watch::{Pull, PullId};

/// The histories of all shards together take at most this fraction of the memory limit.
const MEMORY_DIVISOR: u64 = 8;

impl Core {
    /// Handles a pull. If this worker does not lead the shard, the sender retries.
    pub(super) fn pull_arrived(&mut self, id: GroupId, sender: (CoordinatorId, PullId), pull: &Pull) {
        if id.shard().is_none() || pull.scope.bytes().len() > MAX_WATCH_PREFIX_BYTES + TAG_BYTES {
            return self.reject(sender.0.node(), "an invalid request for changes".to_owned());
        }
        if let Some(group) = self.groups.get(&id).filter(|group| group.view().leads) {
            self.watch_sources.hold((id, group), sender, pull, self.now.mono);
            self.dirty.insert(id);
        }
    }

    fn history_bytes(&self) -> u64 {
        let shards = self.routing.map().shards.len() as u64;
        let share = self.memory.limit_bytes().map_or(u64::MAX, |limit| limit / MEMORY_DIVISOR / shards);
        share.min(self.config.watch_history_bytes)
    }

    /// Lets leaders adapt their histories to the memory limit, even without watchers.
    pub(in crate::core) fn resize_histories(&mut self) {
        let wanted = self.history_bytes();
        for (id, group) in self.groups.iter_mut() {
            if group.machine.history().is_some_and(|history| history.max_bytes() != wanted)
                && group.view().serves
            {
                group.leader_state.propose_history_size(wanted);
                self.dirty.insert(*id);
            }
        }
    }

    /// Whether a local history is about to shrink.
    pub(in crate::core) fn has_oversized_history(&self) -> bool {
        let wanted = self.history_bytes();
        self.groups
            .values()
            .filter_map(|group| group.machine.history())
            .any(|history| history.bytes() > wanted)
    }

    /// Serves the pulls of a group that was just pumped.
    pub(in crate::core) fn serve_pulls(&mut self, id: GroupId) {
        let history_bytes = self.history_bytes();
        let Some(group) = self.groups.get_mut(&id).filter(|_| self.time.is_known_for_logs()) else { return };
        let mut ctx =
            SourceContext { now: self.now, clock: &mut self.clock, outbox: &mut self.outbox, history_bytes };
        if self.watch_sources.serve(id, group, &mut ctx) {
            self.dirty.insert(id);
        }
    }
}
