//! Checks whether a replica fits a node's memory limit and free disk space.
//!
//! A node's memory need is the total size of the shards that the metadata assigns to it. A replica
//! therefore counts as soon as it is planned, before the node reports its data. `moves` chooses the
//! nodes.

use crate::placement::ReplicaSet;
use crate::state::MetadataState;
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// A move that only balances the cluster fills a node's memory up to this share of its limit.
pub(crate) const BALANCING_PERCENT: u128 = 75;

/// The limits that a node has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// Its memory limit, if it has one and is not a full cache, which makes room for any replica.
    pub memory_limit_bytes: Option<u64>,
    /// Its memory limit, if it is a cache: it has keys to evict.
    pub cache_limit_bytes: Option<u64>,
    /// Its free disk space above the reserve, if that is known.
    pub spare_disk_bytes: Option<u64>,
}

impl Capacity {
    /// Its memory limit, whether or not it evicts.
    pub(crate) fn limit_bytes(&self) -> Option<u128> {
        self.memory_limit_bytes.or(self.cache_limit_bytes).map(u128::from)
    }
}

/// The last reports of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capacities {
    /// The limits of each node.
    pub nodes: BTreeMap<NodeId, Capacity>,
    /// The memory of each shard, as its leader has reported it.
    pub shard_bytes: BTreeMap<GroupId, u64>,
    /// The weight of the shards for which that is greater. It bounds the size of their snapshots.
    pub shard_weights: BTreeMap<GroupId, u64>,
    /// Whether a node gets no replica before it has reported. Otherwise it counts as unlimited.
    pub needs_reports: bool,
}

/// The memory and disk space that the replicas of a plan take on each node.
pub(crate) struct Budget<'a> {
    capacities: &'a Capacities,
    /// Total size of the shards that each node has or will get.
    memory_bytes: BTreeMap<NodeId, u128>,
    /// Total disk space of the shards that each node will get.
    incoming_bytes: BTreeMap<NodeId, u128>,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(state: &MetadataState, capacities: &'a Capacities) -> Budget<'a> {
        let mut budget =
            Budget { capacities, memory_bytes: BTreeMap::new(), incoming_bytes: BTreeMap::new() };
        for (group, placement) in &state.membership.groups {
            let now: BTreeSet<NodeId> = placement.now.iter().map(ReplicaId::node).collect();
            let bytes = budget.size(*group);
            for node in &now {
                *budget.memory_bytes.entry(*node).or_default() += bytes;
            }
            let next = placement.next.iter().flat_map(ReplicaSet::iter).map(ReplicaId::node);
            for node in next.filter(|node| !now.contains(node)) {
                budget.add(*group, node);
            }
        }
        budget
    }

    /// Counts a new replica of a group on a node.
    pub(crate) fn add(&mut self, group: GroupId, node: NodeId) {
        *self.memory_bytes.entry(node).or_default() += self.size(group);
        *self.incoming_bytes.entry(node).or_default() += self.disk_size(group);
    }

    /// Whether the node's limits are known, as far as the plan needs them.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        !self.capacities.needs_reports || self.capacities.nodes.contains_key(&node)
    }

    /// Whether a replica that a group needs fits on a node. `now` is the group's configuration.
    ///
    /// A full node holds slightly more than its limit. It must be replaceable by one of the same
    /// size, so a node may also take as much as another replica's node with no higher limit holds.
    pub(crate) fn fits(&self, group: GroupId, node: NodeId, now: &ReplicaSet) -> bool {
        let needed = self.memory(node) + self.size(group);
        let is_no_worse = |limit: u128, other: NodeId| {
            self.limit(other).is_some_and(|theirs| theirs <= limit) && needed <= self.memory(other)
        };
        self.has_disk_for(group, node)
            && self.limit(node).is_none_or(|limit| {
                group.shard().is_none()
                    || needed < limit
                    || now.iter().any(|replica| is_no_worse(limit, replica.node()))
            })
    }

    /// Whether a replica may move only to balance the cluster. It must leave the target room to
    /// grow, or at least no fuller than the source is now.
    pub(crate) fn fits_with_headroom(&self, group: GroupId, from: NodeId, to: NodeId) -> bool {
        let needed = self.memory(to) + self.size(group);
        let is_no_fuller = |limit: u128| {
            self.capacities.nodes.get(&from).and_then(Capacity::limit_bytes).is_some_and(|theirs| {
                needed.saturating_mul(theirs) <= self.memory(from).saturating_mul(limit)
            })
        };
        self.has_disk_for(group, to)
            && self.limit(to).is_none_or(|limit| {
                group.shard().is_none()
                    || needed * 100 <= limit * BALANCING_PERCENT
                    || needed < limit && is_no_fuller(limit)
            })
    }

    fn has_disk_for(&self, group: GroupId, node: NodeId) -> bool {
        let incoming = self.incoming_bytes.get(&node).copied().unwrap_or_default();
        let spare = self.capacities.nodes.get(&node).and_then(|capacity| capacity.spare_disk_bytes);
        spare.is_none_or(|spare| incoming + self.disk_size(group) < u128::from(spare))
    }

    fn size(&self, group: GroupId) -> u128 {
        self.capacities.shard_bytes.get(&group).copied().unwrap_or_default().into()
    }

    fn disk_size(&self, group: GroupId) -> u128 {
        self.capacities.shard_weights.get(&group).map_or_else(|| self.size(group), |bytes| (*bytes).into())
    }

    fn memory(&self, node: NodeId) -> u128 {
        self.memory_bytes.get(&node).copied().unwrap_or_default()
    }

    fn limit(&self, node: NodeId) -> Option<u128> {
        self.capacities.nodes.get(&node)?.memory_limit_bytes.map(u128::from)
    }
}
