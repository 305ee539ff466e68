//! Optional moves, which exchange one replica of a complete group, and their use for zones.
//!
//! Each move here reduces the zone crowding of a group, and no move of `level` increases it.

use super::{Planned, Planner, name, voter_nodes};
use crate::change::Change;
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::cmp::{Ordering, Reverse};

/// A move of one replica between two nodes of a pool.
pub(super) struct Exchange {
    pub(super) group: GroupId,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) why: String,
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
                .min_by_key(|(from, to)| {
                    (self.loads.with(*to, *group), Reverse(self.loads.of(*from)), *to, *from)
                })?;
            let why = format!("{} moves from node {from} to {to}, which is in another zone.", name(*group));
            Some(Exchange { group: *group, from, to, why })
        })
    }

    /// Whether a voter shares its zone with fewer or more voters of its group after a move.
    pub(super) fn crowding(&self, now: &ReplicaSet, from: NodeId, to: NodeId) -> Ordering {
        let others = || now.voters.iter().map(|voter| voter.node()).filter(|node| *node != from);
        self.state.neighbours(to, others()).cmp(&self.state.neighbours(from, others()))
    }

    /// Whether the replica fits, and its move would not wait for a silent node.
    pub(super) fn can_move(&self, group: GroupId, now: &ReplicaSet, from: NodeId, to: NodeId) -> bool {
        let mut voters = voter_nodes(now);
        for node in voters.iter_mut().filter(|node| **node == from) {
            *node = to;
        }
        self.budget.fits_with_headroom(group, from, to) && !self.would_wait(now, &voters)
    }

    /// The groups without a change in progress, the metadata group first.
    fn resting_groups(&self) -> impl Iterator<Item = (&GroupId, &Placement)> {
        self.state.membership.groups.iter().filter(|(group, _)| !self.changing.contains(group))
    }

    /// Accounts for an exchange and returns its change.
    pub(super) fn begin(&mut self, exchange: Exchange) -> Planned {
        let Exchange { group, from, to, why } = exchange;
        let now = self.state.membership.groups[&group].now.clone();
        let planned = |replica: ReplicaId| {
            if replica.node() == from { PlannedReplica::New(to) } else { PlannedReplica::Kept(replica) }
        };
        let mut voters: Vec<PlannedReplica> = now.iter().map(planned).collect();
        self.account(group, &now, &voters);
        let learners = voters.split_off(now.voters.len());
        Planned { change: Change::Move { group, from: now, voters, learners }, why }
    }
}
