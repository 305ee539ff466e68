//! Replaces the data of a replica by that of a large snapshot, without holding both in memory.
//!
//! Once the snapshot's file and its record in the WAL are durable, the replica frees its old data
//! and loads the file. Its group is meanwhile not among the core's groups, so the rest of the node
//! treats the group as remote. To the Raft library, the reload is a slow fsync: the replica stays
//! frozen, and learns only afterwards that its snapshot is durable.
//!
//! Invariant: a reload changes nothing on disk, so a crash during it is an ordinary restart.

use crate::Group;
use bytes::Bytes;
use maps::SmallMap;
use proto::ids::{GroupId, ReplicaId};
use shard::StateMachine;
use storage::disk::DiskOp;
use storage::snapshot::{SnapshotError, SnapshotLoader};
use storage::state::LazyFree;
use worker::memory::Memory;

#[derive(Debug)]
struct Reloading {
    group: Group,
    /// The number of the library's work that restores the snapshot.
    work: u64,
    /// The weight and the memory of the old data. They stand in for those of the new.
    data_bytes: u64,
    allocated_bytes: u64,
}

/// What follows a step of a reload.
pub enum Reloaded {
    /// Another disk job.
    Job(Vec<DiskOp>),
    /// The snapshot is loaded. The group awaits the report that this work is durable.
    Done(Box<Group>, u64),
    /// The file reads back damaged, so the replica has no state. This memory is left of it.
    Lost(ReplicaId, SnapshotError, LazyFree),
}

/// The replicas of one worker that are being reloaded.
#[derive(Debug, Default)]
pub struct ReloadingReplicas {
    replicas: SmallMap<GroupId, Reloading>,
}

impl ReloadingReplicas {
    /// Takes over a group that [needs a reload](Group::needs_reload) for this work.
    pub fn begin(&mut self, mut group: Group, work: u64) {
        let data_bytes = group.machine.bytes();
        let allocated_bytes = group.machine.allocated_bytes();
        // Stable reads begin them again, if they are still on when the group returns.
        group.machine.end_versions();
        let StateMachine::Shard(shard) = &mut group.machine else { unreachable!("only a shard has slots") };
        let replaced = shard.release_data();
        loader_of(&mut group).free_first(replaced);
        self.replicas.insert(group.id, Reloading { group, work, data_bytes, allocated_bytes });
    }

    /// Continues a reload, given what its last job has read.
    pub fn step(&mut self, id: GroupId, read: &[Bytes]) -> Option<Reloaded> {
        let next = loader_of(&mut self.replicas.get_mut(&id)?.group).next(read);
        if let Ok(Some(ops)) = next {
            return Some(Reloaded::Job(ops));
        }
        let Reloading { group, work, .. } = self.replicas.remove(&id)?;
        let Err(error) = next else { return Some(Reloaded::Done(Box::new(group), work)) };
        Some(Reloaded::Lost(group.replica.id(), error, group.received?.loader?.into_lazy_free()))
    }

    /// Whether the replica of this group is being reloaded.
    pub fn contains(&self, id: GroupId) -> bool {
        self.replicas.contains_key(&id)
    }

    /// Their groups, which have no data.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.replicas.values().map(|reloading| &reloading.group)
    }

    pub(crate) fn groups_mut(&mut self) -> impl Iterator<Item = &mut Group> {
        self.replicas.values_mut().map(|reloading| &mut reloading.group)
    }

    /// Whether no replica is being reloaded.
    pub fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// The weight that these replicas will about have again.
    pub fn data_bytes(&self) -> u64 {
        self.replicas.values().map(|reloading| reloading.data_bytes).sum()
    }

    /// Counts their memory as used, so that other shards do not grow into it. Called once per tick.
    pub fn recount(&mut self, memory: &mut Memory) {
        for reloading in self.replicas.values_mut() {
            reloading.group.growing.recount(reloading.allocated_bytes, memory);
        }
    }
}

fn loader_of(group: &mut Group) -> &mut SnapshotLoader {
    let loader = group.received.as_mut().and_then(|received| received.loader.as_mut());
    loader.expect("a reload has a snapshot")
}
