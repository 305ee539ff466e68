//! The last step of startup: applies the entries that did not fit into memory when the WAL was
//! opened (`Config::startup_entry_bytes`).
//!
//! They are read a second time, applied as the first flush would apply them, and dropped. So the
//! memory for startup does not depend on the length of the WAL. A follower that needs one of them
//! gets a snapshot. The newest entries stay in memory, and the first flush applies them.
//!
//! The tentative journal, the metadata group and groups in forced recovery are not replayed here,
//! because `recovery` needs all their entries at once.

use crate::Core;
use instruments::marks::{Mark, reached};
use proto::ids::GroupId;
use proto::peer::ConsensusEntry;
use shard::StateMachine;
use std::collections::BTreeMap;
use storage::disk::Disk;
use storage::log::{DeferredEntries, LogError};

/// The entries that the replicas have not got yet.
pub(super) struct PendingEntries {
    pub(super) deferred: DeferredEntries,
    /// For each replica with deferred entries, those that follow them.
    pub(super) newest: BTreeMap<GroupId, Vec<ConsensusEntry>>,
}

impl PendingEntries {
    /// Completes the logs of the replicas. `cores` are all workers of the node, in order.
    pub(super) fn replay(self, cores: &mut [Core], disk: &mut dyn Disk) -> Result<(), LogError> {
        let layout = cores[0].layout;
        self.deferred.read(disk, |id, entries| cores[layout.core_of(id).index()].replay(id, entries))?;
        for (id, newest) in self.newest {
            cores[layout.core_of(id).index()].finish_replay(id, newest);
        }
        Ok(())
    }
}

impl Core {
    fn replay(&mut self, id: GroupId, entries: Vec<ConsensusEntry>) {
        self.with_group(id, |group, ctx| group.replay(entries, ctx));
        if let Some(StateMachine::Shard(shard)) = self.groups.get_mut(&id).map(|group| &mut group.machine) {
            self.remains.absorb(shard.state.lazy_free());
        }
    }

    fn finish_replay(&mut self, id: GroupId, newest: Vec<ConsensusEntry>) {
        reached(Mark::DeferredEntriesReplayed);
        self.with_group(id, |group, _| group.finish_replay(newest));
        // A weak request can arrive before the first flush, and must not find resolved writes.
        if self.tentative.is_busy_with(id) {
            self.with_tentative(|tentative, ctx| tentative.tentative_applied(ctx, id));
        }
    }
}
