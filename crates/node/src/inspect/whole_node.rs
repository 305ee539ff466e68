//! A combined view of all cores of a node, valid while none of them takes a step.
//!
//! Each method combines the results of the `Core` method with the same name.

use crate::core::{Core, CoreFigures};
use crate::inspect::info_stats::InfoStats;
use crate::inspect::replica::ReplicaKey;
use bytes::Bytes;
use consensus::View;
use group::snapshots::PointInTimeSnapshot;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, ShardId};
use proto::ops::Read;
use proto::status::Status;
use proto::time::Now;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::borrow::Borrow;
use worker::status::KeyLocation;

/// All workers of a node in their order, or references to them.
pub struct WholeNode<C>(pub Vec<C>);

impl<C: Borrow<Core>> WholeNode<C> {
    /// The first worker's core, which has the newest cluster metadata and peer state.
    pub fn first(&self) -> &Core {
        self.0[0].borrow()
    }

    /// All workers.
    pub fn cores(&self) -> impl Iterator<Item = &Core> {
        self.0.iter().map(Borrow::borrow)
    }

    /// The core that has this group.
    pub fn of(&self, group: GroupId) -> &Core {
        self.0[self.first().layout().core_of(group).index()].borrow()
    }

    /// Whether the node is ready.
    pub fn is_ready(&self) -> bool {
        self.first().has_caught_up() && self.serves_every_shard()
    }

    /// Whether the node can serve every shard, even if it has not caught up.
    pub fn serves_every_shard(&self) -> bool {
        self.first().serves_every_shard() && self.cores().all(Core::are_replicas_ready)
    }

    /// How many unresolved tentative writes it holds.
    pub fn unresolved_writes(&self) -> u64 {
        self.cores().map(|core| core.held_operations() as u64).sum()
    }

    /// The groups whose replicas are being rebuilt.
    pub fn rebuilding(&self) -> impl Iterator<Item = GroupId> {
        self.cores().flat_map(Core::rebuilding)
    }

    /// The consensus state of its groups.
    pub fn views(&self) -> impl Iterator<Item = (GroupId, View, LogIndex)> {
        self.cores().flat_map(Core::views)
    }

    /// The consensus state and state digest of each group.
    pub fn probes(&self) -> Vec<Probe> {
        self.cores().flat_map(Core::probes).collect()
    }

    /// A hash of a group's state.
    pub fn digest(&self, group: GroupId) -> Option<u128> {
        self.of(group).digest(group)
    }

    /// Reads one key from the committed state.
    pub fn look(&self, read: &Read) -> Option<Reply> {
        self.cores().find_map(|core| core.look(read))
    }

    /// The location of a key.
    pub fn locate_key(&self, key: &[u8]) -> KeyLocation {
        self.of(self.first().routing().shard_of(slot_of(key)).group()).locate_key(key)
    }

    /// A key in the local replica, by its stored name.
    pub fn replica_key<'a>(&'a self, key: &'a Bytes) -> Option<ReplicaKey<'a>> {
        self.cores().find_map(|core| core.replica_key(key))
    }

    /// The point-in-time snapshot of a shard at this time.
    pub fn point_in_time_of(&self, shard: ShardId, at: Timestamp) -> Option<&PointInTimeSnapshot> {
        self.first().routing().placement(shard)?;
        self.of(shard.group()).point_in_time_of(shard, at)
    }

    /// Everything that `quartet status` shows.
    pub fn status(&self, now: Now) -> Status {
        let figures: Vec<CoreFigures> = self.cores().map(|core| core.figures(now)).collect();
        CoreFigures::combine(&figures).0
    }

    /// The current statistics.
    pub fn info_stats(&self, now: Now) -> InfoStats {
        self.cores().map(|core| core.info_stats(now)).reduce(InfoStats::with).unwrap_or_default()
    }
}

/// The state of one group, for the invariants of the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The group.
    pub group: GroupId,
    /// Its consensus state.
    pub view: View,
    /// The last entry that `digest` includes.
    pub applied: LogIndex,
    /// A hash of the whole replicated state.
    pub digest: u128,
}
