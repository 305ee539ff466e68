//! The *load* of each node: the size of its shards divided by its memory limit. Moves in progress
//! count as complete.
//!
//! * A shard counts with a minimum size, so a cluster with little data balances replica counts.
//! * A node without a limit counts as at least as large as any other, and as having room for all
//!   data. So nodes without limits balance their bytes.

use crate::capacity::{BALANCING_PERCENT, Capacities, Capacity};
use crate::state::MetadataState;
use proto::ids::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// The load of a node that is at its limit.
const FULL: u128 = 1 << 40;
/// The minimum sizes of all shards add up to this fraction of the lowest memory limit.
const MINIMUM_SHARE: u128 = 8;
/// The minimum size of a shard if no node has a limit.
const UNLIMITED_MINIMUM_BYTES: u128 = 16 << 20;

/// A node that may have replicas.
pub(super) struct Host {
    shards: BTreeSet<GroupId>,
    bytes: u128,
    limit_bytes: u128,
    capacity: Capacity,
    /// Whether its limit and the sizes of all its shards have been reported.
    pub(super) is_measured: bool,
}

impl Host {
    pub(super) fn is_cache(&self) -> bool {
        self.capacity.cache_limit_bytes.is_some()
    }

    pub(super) fn is_full_cache(&self) -> bool {
        self.is_cache() && self.capacity.memory_limit_bytes.is_none()
    }

    pub(super) fn load(&self) -> u128 {
        self.load_with(0)
    }

    /// Its load after it has received a shard of this size.
    pub(super) fn load_with(&self, bytes: u128) -> u128 {
        (self.bytes + bytes) * FULL / self.limit_bytes
    }

    /// Its load after it has given up a shard of this size.
    pub(super) fn load_without(&self, bytes: u128) -> u128 {
        (self.bytes - bytes) * FULL / self.limit_bytes
    }

    pub(super) fn shards(&self) -> &BTreeSet<GroupId> {
        &self.shards
    }

    /// Whether a shard of this size is at least half as large as its average one.
    pub(super) fn is_typical(&self, bytes: u128) -> bool {
        2 * bytes * self.shards.len() as u128 >= self.bytes
    }

    /// Whether it has more replicas for its limit than `other` would have with one more.
    pub(super) fn outnumbers(&self, other: &Host) -> bool {
        self.shards.len() as u128 * other.limit_bytes > (other.shards.len() as u128 + 1) * self.limit_bytes
    }
}

/// The load of each node, and the sizes of the shards that make it up.
pub(super) struct Loads {
    hosts: BTreeMap<NodeId, Host>,
    sizes: BTreeMap<GroupId, u128>,
}

impl Loads {
    pub(super) fn new(state: &MetadataState, hosts: &BTreeSet<NodeId>, capacities: &Capacities) -> Loads {
        let limit = |node: &NodeId| capacities.nodes.get(node)?.limit_bytes();
        let limits = || hosts.iter().filter_map(limit);
        let minimum = limits().min().map_or(UNLIMITED_MINIMUM_BYTES, |lowest| {
            1 + lowest / MINIMUM_SHARE / state.map.shards.len() as u128
        });
        let shards = || state.membership.groups.iter().filter(|(group, _)| group.shard().is_some());
        let size = |group| capacities.shard_bytes.get(group).map_or(minimum, |it| minimum.max((*it).into()));
        let sizes: BTreeMap<GroupId, u128> = shards().map(|(group, _)| (*group, size(group))).collect();
        let unlimited = limits().fold(sizes.values().sum::<u128>() * 100 / BALANCING_PERCENT, u128::max);
        let host = |node: &NodeId| Host {
            shards: BTreeSet::new(),
            bytes: 0,
            limit_bytes: limit(node).unwrap_or(unlimited).max(1),
            capacity: capacities.nodes.get(node).copied().unwrap_or_default(),
            is_measured: !capacities.needs_reports,
        };
        let mut loads = Loads { hosts: hosts.iter().map(|node| (*node, host(node))).collect(), sizes };
        for (group, placement) in shards() {
            let replicas = placement.next.as_ref().unwrap_or(&placement.now);
            for replica in replicas.iter() {
                loads.add(*group, replica.node());
            }
        }
        for (node, host) in &mut loads.hosts {
            host.is_measured |= capacities.nodes.contains_key(node)
                && host.shards.iter().all(|group| capacities.shard_bytes.contains_key(group));
        }
        loads
    }

    /// Counts a replica. Those of the metadata group do not count.
    pub(super) fn add(&mut self, group: GroupId, node: NodeId) {
        if let (Some(host), Some(bytes)) = (self.hosts.get_mut(&node), self.sizes.get(&group))
            && host.shards.insert(group)
        {
            host.bytes += bytes;
        }
    }

    pub(super) fn remove(&mut self, group: GroupId, node: NodeId) {
        if let Some(host) = self.hosts.get_mut(&node)
            && host.shards.remove(&group)
        {
            host.bytes -= self.sizes[&group];
        }
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = (NodeId, &Host)> {
        self.hosts.iter().map(|(node, host)| (*node, host))
    }

    /// The size with which a group counts.
    pub(super) fn size(&self, group: GroupId) -> u128 {
        self.sizes.get(&group).copied().unwrap_or_default()
    }

    /// The load of a node.
    pub(super) fn of(&self, node: NodeId) -> u128 {
        self.hosts.get(&node).map_or(0, Host::load)
    }

    /// The load of a node after it has received a replica of this group.
    pub(super) fn with(&self, node: NodeId, group: GroupId) -> u128 {
        self.hosts.get(&node).map_or(0, |host| host.load_with(self.size(group)))
    }

    /// How well a shard fills a gap between a node's other shards: the product of its distances to
    /// the nearest ones, around the ring of shards. Distant shards belong to different workers.
    pub(super) fn spacing(&self, host: &Host, group: GroupId) -> i64 {
        let ring = self.sizes.len() as i64;
        let others =
            || host.shards.range(group..).chain(host.shards.range(..group)).filter(|it| **it != group);
        let ahead = |other: &GroupId| (i64::from(other.0) - i64::from(group.0)).rem_euclid(ring);
        others().next().zip(others().next_back()).map_or(0, |(next, last)| ahead(next) * (ring - ahead(last)))
    }
}
