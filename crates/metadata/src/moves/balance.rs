//! Optional moves, which spread voters over zones and balance replicas over nodes.
//!
//! Each move either reduces the zone crowding of a group, or keeps it and evens out two nodes. So
//! balancing terminates.

use super::{Planned, Planner, name, voter_nodes};
use crate::change::Change;
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

/// A move of one replica between two nodes of a pool.
pub(super) struct Exchange {
    group: GroupId,
    from: NodeId,
    to: NodeId,
    why: String,
}

impl Planner<'_> {
    /// Moves a voter to a zone that has fewer voters of its group.
    pub(super) fn spread(&self) -> Option<Exchange> {
        self.resting_groups().find_map(|(group, Placement { now, .. })| {
            let voters = || now.voters.iter().map(|voter| voter.node());
            let crowded = voters().filter(|from| self.state.neighbours(*from, voters()) > 0);
            let (from, to) = crowded
                .flat_map(|from| self.candidates(now, self.pools.of(from)).map(move |to| (from, to)))
                .filter(|(from, to)| self.crowding(now, *from, *to).is_lt())
                .filter(|(from, to)| self.can_move(*group, now, *from, *to))
                .min_by_key(|(from, to)| (self.load(*to), Reverse(self.load(*from)), *to, *from))?;
            let why = format!("{} moves from node {from} to {to}, which is in another zone.", name(*group));
            Some(Exchange { group: *group, from, to, why })
        })
    }

    /// Moves one replica from a node with many to one with few. Zones or capacity may rule out the
    /// lightest node, so every node is tried.
    pub(super) fn level(&self) -> Option<Exchange> {
        let mut light: Vec<NodeId> = self.hosts.iter().copied().collect();
        let mut heavy = light.clone();
        light.retain(|node| self.is_reachable(*node) && self.budget.knows(*node));
        light.sort_by_key(|node| (self.load(*node), *node));
        heavy.sort_by_key(|node| (Reverse(self.load(*node)), *node));
        let mut movable: BTreeMap<NodeId, Vec<(GroupId, &ReplicaSet)>> = BTreeMap::new();
        for (group, placement) in self.resting_groups().rev().filter(|(group, _)| group.shard().is_some()) {
            // Within one pool, a group with a learner is waiting to grow.
            let now = &placement.now;
            for replica in now.iter().filter(|_| now.learners.is_empty() || self.pools.are_several()) {
                movable.entry(replica.node()).or_default().push((*group, now));
            }
        }
        let pairs = light.iter().flat_map(|to| heavy.iter().map(move |from| (*from, *to)));
        let pairs = pairs.filter(|(from, to)| self.pools.of(*from) == self.pools.of(*to));
        pairs.filter(|(from, to)| self.load(*from) >= self.load(*to) + 2).find_map(|(from, to)| {
            let &(group, _) = movable.get(&from)?.iter().find(|(group, now)| {
                let is_learner = now.learners.iter().any(|learner| learner.node() == from);
                now.on(to).is_none()
                    && (is_learner || self.crowding(now, from, to).is_le())
                    && self.can_move(*group, now, from, to)
            })?;
            let why = format!(
                "{} moves from node {from}, which has {} replicas, to node {to}, which has {}.",
                name(group),
                self.load(from),
                self.load(to)
            );
            Some(Exchange { group, from, to, why })
        })
    }

    /// Whether a voter shares its zone with fewer or more voters of its group after a move.
    fn crowding(&self, now: &ReplicaSet, from: NodeId, to: NodeId) -> Ordering {
        let others = || now.voters.iter().map(|voter| voter.node()).filter(|node| *node != from);
        self.state.neighbours(to, others()).cmp(&self.state.neighbours(from, others()))
    }

    /// Whether the replica fits, and its move would not wait for a silent node.
    fn can_move(&self, group: GroupId, now: &ReplicaSet, from: NodeId, to: NodeId) -> bool {
        let mut voters = voter_nodes(now);
        voters.iter_mut().filter(|node| **node == from).for_each(|node| *node = to);
        self.budget.fits_with_headroom(group, from, to) && !self.would_wait(now, &voters)
    }

    /// The groups without a change in progress, the metadata group first.
    fn resting_groups(&self) -> impl DoubleEndedIterator<Item = (&GroupId, &Placement)> {
        self.state.membership.groups.iter().filter(|(group, _)| !self.changing.contains(group))
    }

    /// Accounts for an exchange and returns its change.
    pub(super) fn begin(&mut self, exchange: Exchange) -> Planned {
        let Exchange { group, from, to, why } = exchange;
        let now = self.state.membership.groups[&group].now.clone();
        let planned = |replica: ReplicaId| match replica.node() == from {
            true => PlannedReplica::New(to),
            false => PlannedReplica::Kept(replica),
        };
        let mut voters: Vec<PlannedReplica> = now.iter().map(planned).collect();
        self.account(group, &now, &voters);
        let learners = voters.split_off(now.voters.len());
        Planned { change: Change::Move { group, from: now, voters, learners }, why }
    }
}
