//! Passes the pulls of watches to this worker's leaders (`watch::source`), and keeps their
//! histories within the memory limit.

use crate::Core;
use group::watch_source::SourceContext;
use proto::database::TAG_BYTES;
use proto::ids::{CoordinatorId, GroupId};
use proto::limits::MAX_WATCH_PREFIX_BYTES;
use proto::watch::{Pull, PullId};
use worker::worker_usage::elastic_share;

/// The histories of all shards together take at most this fraction of the memory limit, and so do
/// their backlogs.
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

    /// The size of each history. The shards that have one share the memory of those that do not.
    fn history_bytes(&self) -> u64 {
        let shards = self.routing.map().shards.len() as u64;
        let local = self.groups.values().filter(|group| group.machine.as_shard().is_some()).count() as u64;
        let watched = self.groups.values().filter_map(|group| group.machine.history()).count() as u64;
        let local = local + self.memory.workers.elsewhere(|usage| usage.shards);
        let watched = watched + self.memory.workers.elsewhere(|usage| usage.histories);
        let share = |limit: u64| limit / MEMORY_DIVISOR / shards * local.max(1) / watched.max(1);
        let wanted = self.metadata.watch_history_bytes().unwrap_or(self.config.watch_history_bytes);
        self.memory.limit_bytes().map_or(wanted, |limit| share(limit).min(wanted))
    }

    /// Lets leaders adapt their histories to the setting and the memory limit, even without
    /// watchers.
    pub(crate) fn resize_histories(&mut self) {
        let wanted = self.history_bytes();
        self.watch_sources.history_bytes = Some(wanted);
        for (id, group) in self.groups.iter_mut() {
            if group.machine.history().is_some_and(|history| history.max_bytes() != wanted)
                && group.view().serves
            {
                group.leader_state.propose_history_size(wanted);
                self.dirty.insert(*id);
            }
        }
    }

    /// Keeps the backlogs within the budgets of the node and of this worker.
    pub(crate) fn limit_backlogs(&mut self) {
        let workers = &self.memory.workers;
        let budget = self.memory.limit_bytes().map_or(u64::MAX, |limit| limit / MEMORY_DIVISOR);
        let (bytes, count) = (workers.total(|it| it.backlog_bytes), workers.total(|it| it.backlogs));
        let here = workers.own();
        for history in self.groups.iter_mut().filter_map(|(_, group)| group.machine.history_mut()) {
            let own = history.backlog_bytes();
            let of_worker =
                elastic_share(self.config.watch_backlog_bytes, own, here.backlog_bytes, here.backlogs);
            history.limit_backlog(of_worker.min(elastic_share(budget, own, bytes, count)), self.now.mono);
        }
    }

    /// Whether a local history is about to shrink.
    pub(crate) fn has_oversized_history(&self) -> bool {
        let wanted = self.history_bytes();
        self.groups
            .values()
            .filter_map(|group| group.machine.history())
            .any(|history| history.bytes() > wanted)
    }

    /// Serves the pulls of a group that was just pumped.
    pub(crate) fn serve_pulls(&mut self, id: GroupId) {
        let history_bytes = self.watch_sources.history_bytes.unwrap_or_else(|| self.history_bytes());
        let page_bytes = self.config.watch_page_bytes;
        let Some(group) = self.groups.get_mut(&id).filter(|_| self.time.is_known_for_logs()) else { return };
        let mut ctx = SourceContext {
            now: self.now,
            clock: &mut self.clock,
            outbox: &mut self.outbox,
            history_bytes,
            page_bytes,
        };
        if self.watch_sources.serve(id, group, &mut ctx) {
            self.dirty.insert(id);
        }
    }
}
