//! Brings the shards to the cluster's stage of migration, which holds or releases their expiry.

use super::Core;
use proto::migration::Stage;

impl Core {
    /// The cluster's stage of migration, as far as this worker knows.
    #[inline]
    pub fn migration(&self) -> Stage {
        self.migration
    }

    /// Proposes that stage in the shards that this worker leads, and that have not reached it.
    pub(crate) fn propose_migration(&mut self) {
        if self.migration == Stage::default() {
            return;
        }
        for (id, group) in self.groups.iter_mut() {
            if group.machine.as_shard().is_some_and(|shard| shard.migration() < self.migration)
                && group.view().serves
            {
                group.leader_state.propose_migration(self.migration);
                self.dirty.insert(*id);
            }
        }
    }
}
