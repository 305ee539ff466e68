//! Chooses the replicas of a group that has too few or too many, or has some on nodes that are lost
//! or drained.

use super::pools::Share;
use super::{Planned, Planner, name};
use crate::change::Change;
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use proto::ids::{GroupId, NodeId, ReplicaId};

/// Why a group cannot get all the replicas that it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    /// Too few nodes are reachable.
    Nodes,
    /// The replica does not fit on any reachable node.
    Room,
}

/// The best configuration that a group can get now.
#[derive(Default)]
pub(super) struct Target {
    /// Its replicas, the voters first.
    pub(super) replicas: Vec<PlannedReplica>,
    pub(super) voters: usize,
    /// Why it lacks voters, or keeps some that should move.
    pub(super) shortage: Option<Shortage>,
    /// Whether some region has no room for its learner.
    pub(super) lacks_room_for_learner: bool,
}

impl Target {
    fn unchanged(now: &ReplicaSet, shortage: Option<Shortage>) -> Target {
        Target {
            replicas: now.iter().map(PlannedReplica::Kept).collect(),
            voters: now.voters.len(),
            shortage,
            lacks_room_for_learner: false,
        }
    }

    /// Whether some replica fits on no node that could take it.
    pub(super) fn lacks_room(&self) -> bool {
        self.shortage == Some(Shortage::Room) || self.lacks_room_for_learner
    }

    pub(super) fn voter_nodes(&self) -> Vec<NodeId> {
        self.replicas[..self.voters].iter().map(|planned| planned.node()).collect()
    }

    /// Whether the group has this configuration already.
    pub(super) fn is_reached(&self, now: &ReplicaSet) -> bool {
        let (voters, learners) = self.replicas.split_at(self.voters);
        let is_same = |target: &[PlannedReplica], current: &[ReplicaId]| {
            target.len() == current.len()
                && current.iter().all(|replica| target.contains(&PlannedReplica::Kept(*replica)))
        };
        is_same(voters, &now.voters) && is_same(learners, &now.learners)
    }
}

impl Planner<'_> {
    /// Gives a group the replicas that it lacks.
    pub(super) fn repair(&mut self, group: GroupId, placement: &Placement) -> Option<Planned> {
        if placement.next.is_some() {
            return None;
        }
        let now = &placement.now;
        let target = self.target(group, now);
        if target.is_reached(now) || self.would_wait(now, &target.voter_nodes()) {
            return None;
        }
        self.account(group, now, &target.replicas);
        let why = reason(group, now, &target);
        let mut voters = target.replicas;
        let learners = voters.split_off(target.voters);
        Some(Planned { change: Change::Move { group, from: now.clone(), voters, learners }, why })
    }

    /// The configuration that a group should change to.
    pub(super) fn target(&self, group: GroupId, now: &ReplicaSet) -> Target {
        if self.pools.voting_hosts() == 0 {
            return Target::unchanged(now, Some(Shortage::Nodes));
        }
        let mut wanted = self.wanted(group, now);
        let are_fit = now.iter().all(|replica| self.is_fit(replica.node()));
        if are_fit && self.pools.has_shares(now, &self.pools.shares(group, wanted)) {
            return Target::unchanged(now, None);
        }
        let reachable = self.voting_hosts().filter(|node| !self.situation.silent.contains(node)).count();
        if group == GroupId::METADATA && wanted.voters > 3 && reachable < wanted.voters {
            wanted.voters = 3; // five are preferred, but too few nodes are reachable
        }
        let target = self.fill(group, now, wanted);
        // A group that cannot grow must still be able to replace a voter.
        if target.shortage.is_some() && (3..wanted.voters).contains(&now.voters.len()) {
            let unchanged = Share { voters: now.voters.len(), learners: 0 };
            return Target { shortage: target.shortage, ..self.fill(group, now, unchanged) };
        }
        target
    }

    fn voting_hosts(&self) -> impl Iterator<Item = NodeId> {
        self.hosts.iter().copied().filter(|node| self.pools.votes(self.pools.of(*node)))
    }

    /// How many voters a group should have, and how many learners that wait to become voters.
    fn wanted(&self, group: GroupId, now: &ReplicaSet) -> Share {
        let hosts = self.pools.voting_hosts();
        let factor = match group.shard() {
            Some(_) => self.state.map.replication_factor as usize,
            None => self.metadata_voters(),
        };
        let (voters, learners) = match hosts {
            _ if hosts >= factor => (factor, 0),
            2 if now.voters.len() >= 2 => (2, 0),
            2 => (1, 1),
            _ => (hosts - (hosts + 1) % 2, 0),
        };
        Share { voters, learners }
    }

    /// Five voters where there are five nodes, unless only three can survive the loss of a region,
    /// or in a single region that of a zone.
    fn metadata_voters(&self) -> usize {
        let survives = |voters| {
            let by_zones = || self.state.can_survive_zone_loss(self.voting_hosts(), voters);
            self.pools.can_survive_loss(voters).unwrap_or_else(by_zones)
        };
        // The metadata group must tolerate as many failures as shards with five replicas.
        let prefers_three = self.state.map.replication_factor < 5 && survives(3) && !survives(5);
        if self.pools.voting_hosts() >= 5 && !prefers_three { 5 } else { 3 }
    }

    /// Chooses the replicas of every pool. A region that lacks a node for its learner delays
    /// nothing else.
    fn fill(&self, group: GroupId, now: &ReplicaSet, wanted: Share) -> Target {
        let mut target = Target::default();
        let mut learners = Vec::new();
        for (pool, share) in self.pools.shares(group, wanted).into_iter().enumerate() {
            let (mut replicas, shortage) = self.fill_pool(group, now, pool, share);
            if share.voters == 0 {
                target.lacks_room_for_learner |= shortage == Some(Shortage::Room);
            } else if replicas.len() < share.voters + share.learners {
                return Target::unchanged(now, shortage);
            } else {
                target.shortage = target.shortage.or(shortage);
            }
            learners.extend(replicas.drain(share.voters..));
            target.replicas.extend(replicas);
        }
        target.voters = target.replicas.len();
        target.replicas.extend(learners);
        target
    }

    /// Chooses the replicas of one pool, the voters first. There are too few if it lacks nodes.
    fn fill_pool(
        &self,
        group: GroupId,
        now: &ReplicaSet,
        pool: usize,
        share: Share,
    ) -> (Vec<PlannedReplica>, Option<Shortage>) {
        let wanted = share.voters + share.learners;
        // A silent learner cannot be promoted.
        let stays = |replica: &ReplicaId| {
            let is_usable =
                share.learners > 0 || now.voters.contains(replica) || self.is_reachable(replica.node());
            self.is_fit(replica.node()) && is_usable
        };
        let present = now.iter().filter(|replica| self.pools.of(replica.node()) == pool);
        let (fit, unfit): (Vec<ReplicaId>, Vec<ReplicaId>) = present.partition(stays);
        let mut replicas: Vec<PlannedReplica> = fit.into_iter().map(PlannedReplica::Kept).collect();
        let mut shortage = None;
        while replicas.len() < wanted && shortage.is_none() {
            match self.best_node(group, now, pool, &replicas) {
                Ok(node) => replicas.push(PlannedReplica::New(node)),
                Err(why) => shortage = Some(why),
            }
        }
        // If no node can take its place, a replica stays.
        let missing = wanted.saturating_sub(replicas.len());
        replicas.extend(unfit.into_iter().take(missing).map(PlannedReplica::Kept));
        while replicas.len() > wanted {
            let dispensable = |at: &usize| {
                let node = replicas[*at].node();
                let is_learner = now.learners.iter().any(|learner| learner.node() == node);
                let neighbours = self.state.neighbours(node, replicas.iter().map(|planned| planned.node()));
                (!self.is_reachable(node), is_learner, neighbours, self.loads.of(node), *at)
            };
            let at = (0..replicas.len()).max_by_key(dispensable).expect("there are too many replicas");
            replicas.remove(at);
        }
        (replicas, shortage)
    }

    /// The node for one more replica in a pool: a successor of one of the group's nodes, or else
    /// the least loaded node in the zone with the fewest replicas of the group.
    fn best_node(
        &self,
        group: GroupId,
        now: &ReplicaSet,
        pool: usize,
        replicas: &[PlannedReplica],
    ) -> Result<NodeId, Shortage> {
        let taken = || replicas.iter().map(|planned| planned.node());
        let free = || self.candidates(now, pool).filter(|node| taken().all(|other| other != *node));
        let is_successor =
            |node: NodeId| now.iter().any(|old| self.successors.get(&old.node()) == Some(&node));
        let rank = |node: &NodeId| {
            (
                !is_successor(*node),
                self.state.neighbours(*node, taken()),
                self.loads.with(*node, group),
                *node,
            )
        };
        let best = free().filter(|node| self.budget.fits(group, *node, now)).min_by_key(rank);
        best.ok_or_else(|| if free().next().is_some() { Shortage::Room } else { Shortage::Nodes })
    }
}

fn reason(group: GroupId, now: &ReplicaSet, target: &Target) -> String {
    let replicas = &target.replicas;
    let new: Vec<String> = replicas
        .iter()
        .filter_map(
            |planned| if let PlannedReplica::New(node) = planned { Some(node.to_string()) } else { None },
        )
        .collect();
    let gone: Vec<String> = now
        .iter()
        .filter(|replica| !replicas.contains(&PlannedReplica::Kept(*replica)))
        .map(|replica| replica.node().to_string())
        .collect();
    match (new.is_empty(), gone.is_empty()) {
        (false, true) => format!("{} gets a replica on node {}.", name(group), new.join(" and ")),
        (false, false) => {
            format!("{} moves from node {} to {}.", name(group), gone.join(" and "), new.join(" and "))
        }
        (true, false) => format!("{} drops its replica on node {}.", name(group), gone.join(" and ")),
        (true, true) if target.voters == now.voters.len() => {
            let voters: Vec<String> = target.voter_nodes().iter().map(NodeId::to_string).collect();
            format!("{} moves its votes to nodes {}.", name(group), voters.join(", "))
        }
        (true, true) => format!("{} changes to {} voters.", name(group), target.voters),
    }
}
