//! The replicas of one worker, and which of them have work.
//!
//! Invariant: a replica is in only one of `groups`, `rebuilding` and `reloading`.

use crate::Group;
use crate::rebuild::RebuildingReplicas;
use crate::reload::ReloadingReplicas;
use maps::{GroupMap, GroupSet};
use proto::ids::GroupId;
use shard::ShardMachine;
use worker::memory::Memory;

/// The replicas of one worker. A function that only reads them takes `&Replicas`.
pub struct Replicas {
    /// The running replicas.
    pub groups: GroupMap<Group>,
    /// The replicas that have lost their state.
    pub rebuilding: RebuildingReplicas,
    /// The replicas that load a snapshot in place of their state.
    pub reloading: ReloadingReplicas,
    /// The groups that have work, and that this flush will pump.
    pub dirty: GroupSet,
}

impl Replicas {
    /// The replicas that a start has recovered. The first flush pumps all that run.
    pub fn new(groups: GroupMap<Group>, rebuilding: RebuildingReplicas) -> Replicas {
        let dirty = groups.keys().copied().collect();
        Replicas { groups, rebuilding, reloading: ReloadingReplicas::default(), dirty }
    }

    /// Whether this worker has a replica of the group that has no state at present.
    pub fn awaits_state(&self, id: GroupId) -> bool {
        self.rebuilding.contains(id) || self.reloading.contains(id)
    }

    /// Whether all replicas of this worker have their state.
    pub fn all_have_state(&self) -> bool {
        self.rebuilding.is_empty() && self.reloading.is_empty()
    }

    /// The groups that run or are being reloaded. Both can keep states for backups.
    pub fn all_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values().chain(self.reloading.groups())
    }

    /// The same groups, for changing those states.
    pub fn all_groups_mut(&mut self) -> impl Iterator<Item = &mut Group> {
        self.groups.values_mut().chain(self.reloading.groups_mut())
    }

    /// The state of this worker's replica of a shard.
    pub fn shard_machine(&self, group: GroupId) -> Option<&ShardMachine> {
        self.groups.get(&group)?.shard()
    }

    /// Whether the local replica of the metadata group serves as its leader.
    pub fn leads_metadata(&self) -> bool {
        self.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().serves)
    }

    /// Whether a local replica keeps the cluster metadata up to date.
    pub fn follows_metadata(&self) -> bool {
        let replica = self.groups.get(&GroupId::METADATA).map(|group| group.replica_ref());
        replica.is_some_and(|replica| replica.view().leader.0 != 0 && replica.is_named())
    }

    /// The weight of the data of all local replicas, which stands in for the size of their
    /// snapshots.
    pub fn data_bytes(&self) -> u64 {
        self.groups.values().map(|group| group.machine().bytes()).sum::<u64>() + self.reloading.data_bytes()
    }

    /// The weight of the replicas of all workers.
    pub fn node_data_bytes(&self, memory: &Memory) -> u64 {
        self.data_bytes() + memory.workers().elsewhere(|usage| usage.data_bytes)
    }

    /// Bytes of the log entries that the local replicas keep in memory.
    pub fn tail_bytes(&self) -> usize {
        self.groups.values().map(|group| group.replica_ref().tail_bytes()).sum()
    }
}
