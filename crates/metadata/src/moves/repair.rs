//! Chooses the replicas of a group that has too few or too many, or has some on nodes that are lost
//! or drained.

use super::{Planned, Planner, name};
use crate::change::Change;
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::versions::Versions;

/// Why a group cannot get all the replicas that it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    /// Too few nodes are reachable.
    Nodes,
    /// The replica does not fit on any reachable node.
    Room,
}

/// The best configuration that a group can get now.
pub(super) struct Target {
    /// Its replicas, the voters first.
    pub(super) replicas: Vec<PlannedReplica>,
    pub(super) voters: usize,
    pub(super) shortage: Option<Shortage>,
}

impl Target {
    fn unchanged(now: &ReplicaSet, shortage: Option<Shortage>) -> Target {
        Target {
            replicas: now.iter().map(PlannedReplica::Kept).collect(),
            voters: now.voters.len(),
            shortage,
        }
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
        if self.hosts.is_empty() {
            return Target::unchanged(now, Some(Shortage::Nodes));
        }
        let (mut voters, learners) = self.wanted(group, now);
        let are_fit = now.iter().all(|replica| self.is_fit(replica.node()));
        if now.voters.len() == voters && now.learners.len() == learners && are_fit {
            return Target::unchanged(now, None);
        }
        let reachable = self.hosts.difference(&self.situation.silent).count();
        if group == GroupId::METADATA && voters > 3 && reachable < voters {
            voters = 3; // five are preferred, but too few nodes are reachable
        }
        let target = self.fill(group, now, voters, learners);
        // A group that cannot grow must still be able to replace a voter.
        if target.shortage.is_some() && (3..voters).contains(&now.voters.len()) {
            return Target { shortage: target.shortage, ..self.fill(group, now, now.voters.len(), 0) };
        }
        target
    }

    /// How many voters and learners a group should have.
    fn wanted(&self, group: GroupId, now: &ReplicaSet) -> (usize, usize) {
        let hosts = self.hosts.len();
        let factor = match group.shard() {
            Some(_) => self.state.map.replication_factor as usize,
            None => self.metadata_voters(),
        };
        let keeps_two = now.voters.len() == 2
            || now.voters.len() > 2 && self.state.protocol() >= Versions::KEEPS_TWO_VOTERS;
        match hosts {
            _ if hosts >= factor => (factor, 0),
            2 if keeps_two => (2, 0),
            2 => (1, 1),
            _ => (hosts - (hosts + 1) % 2, 0),
        }
    }

    /// Five voters where there are five nodes, unless only three can survive the loss of a zone.
    fn metadata_voters(&self) -> usize {
        let survives = |voters| self.state.can_survive_zone_loss(self.hosts.iter().copied(), voters);
        // The metadata group must tolerate as many failures as shards with five replicas.
        let prefers_three = self.state.map.replication_factor < 5 && survives(3) && !survives(5);
        if self.hosts.len() >= 5 && !prefers_three { 5 } else { 3 }
    }

    /// Chooses the given numbers of voters and learners.
    fn fill(&self, group: GroupId, now: &ReplicaSet, voters: usize, learners: usize) -> Target {
        let wanted = voters + learners;
        // A silent learner cannot be promoted.
        let stays = |replica: &ReplicaId| {
            let is_usable = learners > 0 || now.voters.contains(replica) || self.is_reachable(replica.node());
            self.is_fit(replica.node()) && is_usable
        };
        let (fit, unfit): (Vec<ReplicaId>, Vec<ReplicaId>) = now.iter().partition(stays);
        let mut replicas: Vec<PlannedReplica> = fit.into_iter().map(PlannedReplica::Kept).collect();
        let mut shortage = None;
        while replicas.len() < wanted && shortage.is_none() {
            match self.best_node(group, now, &replicas) {
                Ok(node) => replicas.push(PlannedReplica::New(node)),
                Err(why) => shortage = Some(why),
            }
        }
        // If no node can take its place, a replica stays.
        let missing = wanted.saturating_sub(replicas.len());
        replicas.extend(unfit.into_iter().take(missing).map(PlannedReplica::Kept));
        if replicas.len() < wanted {
            return Target::unchanged(now, shortage);
        }
        while replicas.len() > wanted {
            let dispensable = |at: &usize| {
                let node = replicas[*at].node();
                let is_learner = now.learners.iter().any(|learner| learner.node() == node);
                let neighbours = self.state.neighbours(node, replicas.iter().map(|planned| planned.node()));
                (!self.is_reachable(node), is_learner, neighbours, self.load(node), *at)
            };
            let at = (0..replicas.len()).max_by_key(dispensable).expect("there are too many replicas");
            replicas.remove(at);
        }
        Target { replicas, voters, shortage }
    }

    /// The node for one more replica: a successor of one of the group's nodes, or else the least
    /// loaded node in the zone with the fewest replicas of the group.
    fn best_node(
        &self,
        group: GroupId,
        now: &ReplicaSet,
        replicas: &[PlannedReplica],
    ) -> Result<NodeId, Shortage> {
        let taken = || replicas.iter().map(|planned| planned.node());
        let free = || self.candidates(now).filter(|node| taken().all(|other| other != *node));
        let is_successor =
            |node: NodeId| now.iter().any(|old| self.successors.get(&old.node()) == Some(&node));
        let rank = |node: &NodeId| {
            (!is_successor(*node), self.state.neighbours(*node, taken()), self.load(*node), *node)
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
        (true, true) => format!("{} changes to {} voters.", name(group), target.voters),
    }
}
