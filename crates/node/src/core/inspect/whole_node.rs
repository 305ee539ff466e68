//! A combined view of all cores of a node, valid while none of them takes a step.
//!
//! Each method combines the results of the `Core` method with the same name (`report`).

use crate::consensus::View;
use crate::core::Core;
use crate::core::inspect::report::Probe;
use crate::group::point_in_time::PointInTimeSnapshot;
use crate::resources::status::{KeyLocation, Status};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, ShardId};
use proto::ops::Read;
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::time::Now;
use std::borrow::Borrow;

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
        self.0[self.first().layout.core_of(group).index()].borrow()
    }

    /// Whether the node is ready.
    pub fn is_ready(&self) -> bool {
        self.first().has_caught_up() && self.serves_every_shard()
    }

    /// The same, whether or not it has caught up.
    pub fn serves_every_shard(&self) -> bool {
        self.first().serves_every_shard() && self.cores().all(Core::are_replicas_ready)
    }

    /// How many unresolved tentative writes it holds.
    pub fn unresolved_writes(&self) -> u64 {
        self.cores().map(Core::unresolved_writes).sum()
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
        self.of(self.first().routing.shard_of(slot_of(key)).group()).locate_key(key)
    }

    /// The point-in-time snapshot of a shard at this time.
    pub fn point_in_time_of(&self, shard: ShardId, at: Timestamp) -> Option<&PointInTimeSnapshot> {
        self.first().routing.placement(shard)?;
        self.of(shard.group()).point_in_time_of(shard, at)
    }

    /// Everything that `quartet status` shows.
    pub fn status(&self, now: Now) -> Status {
        let mut all = self.first().status(now);
        all.taking_over = self.cores().map(|core| core.replica_changes.takeover.missing_votes()).sum();
        all.catching_up = self.cores().map(|core| core.replica_changes.catch_up.awaited()).sum();
        for core in self.cores().skip(1) {
            all.ready &= core.are_replicas_ready();
            all.rebuilding += core.rebuilding.len();
            all.data_bytes += core.allocated_bytes() + core.unresolved_bytes();
            all.weight_bytes += core.data_bytes();
            all.unresolved_bytes += core.unresolved_bytes();
            all.bookkeeping = all.bookkeeping.join(core.bookkeeping());
            all.keys += core.keys();
            all.requests_under_way += core.coordinator.in_progress();
            all.undecided += core.held_operations();
            all.hints += core.held_hints();
            all.transfers.extend(core.transfers.in_progress(now.mono));
            for (id, link) in
                all.nodes.iter_mut().filter_map(|node| Some((node.id, node.round_trip.as_mut()?)))
            {
                let (window_bytes, in_flight_bytes) = core.outbox.window_usage(id);
                link.window_bytes += window_bytes as u64;
                link.in_flight_bytes += in_flight_bytes as u64;
            }
            let shards = all.shards.iter_mut().zip(&core.routing.map().shards);
            for (shard, placement) in shards.filter(|(_, placement)| core.layout.has(placement.shard.group()))
            {
                *shard = core.shard_status(placement);
            }
        }
        for node in &mut all.nodes {
            node.leads = all.shards.iter().filter(|shard| shard.leader == Some(node.id)).count();
        }
        all
    }
}
