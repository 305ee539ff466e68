//! The next log batch: its content, its waiters, and the disk job that makes it durable.
//!
//! All groups and the tentative journal share one batch. `batching` decides when it may be sealed.
//! Once it is durable, `Core::disk_done` goes on.
//!
//! Invariant: at most one batch is in flight, for which the log provides. Records that are queued
//! meanwhile go into the next one.

use crate::by_group::GroupSet;
use crate::core::{Core, Purpose};
use crate::group::Group;
use proto::ids::GroupId;
use storage::disk::Lane;

impl Core {
    /// The waiters of the next batch: groups with entries for which a client or a peer waits, and
    /// tentative writes that this node has taken.
    pub(super) fn waiters(&self) -> usize {
        self.awaited.len() + self.tentative.unsealed_answers()
    }

    /// Seals all queued records as one batch, unless one is in flight or this one waits for
    /// company.
    pub(super) fn seal(&mut self) {
        if self.log.has_queued() {
            self.batching.queued(self.now.mono);
        }
        let waiters = self.waiters();
        if !self.batching.may_seal(self.now.mono, waiters) {
            return;
        }
        let before = self.log.statistics().bytes;
        let Some((number, ops)) = self.log.seal() else { return };
        let works: Vec<(GroupId, u64)> = std::mem::take(&mut self.unsealed)
            .filter_map(|id| self.groups.get(&id).and_then(Group::newest_in_log).map(|work| (id, work)))
            .collect();
        self.awaited = GroupSet::default();
        self.disk_health.sync_begins(self.now.mono);
        self.batching.sealed(self.now.mono, waiters);
        let (retire, journal) = (self.snapshots.take_retiring(), self.tentative.seal());
        let finish_rebuild = self.rebuilding.take_persisted();
        let bytes = self.log.statistics().bytes - before;
        self.job(Lane::Log, ops, Purpose::Batch { number, bytes, works, journal, finish_rebuild, retire });
    }
}
