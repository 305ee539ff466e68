//! Plans replica moves, so that groups are complete and spread evenly over live nodes.
//!
//! The plan is a pure function of the metadata and the nodes' reports. The metadata group's leader
//! computes it periodically and proposes the resulting changes. The leader of each group performs
//! the move (`group::membership`).
//!
//! 1. A group gets the configured number of voters, on nodes that accept replicas (`repair`). A
//!    lost node's replica is replaced, never just removed.
//! 2. A silent member is lost immediately if another member is reachable at its peer address. That
//!    *successor* gets its replicas.
//! 3. A group grows from one voter to three: with two nodes it has one voter and one learner. A
//!    group that shrinks to two nodes keeps two voters, so that every write stays on two disks.
//! 4. Votes are spread over the voter regions, and every other region has a learner of each shard
//!    (`pools`). All other moves stay within a region.
//! 5. The voters of each group, the metadata group included, are spread over zones (`balance`).
//! 6. Then replicas move from the fullest nodes to the emptiest (`level`).
//!
//! A replica is placed only where it fits (`capacity`). A move that would wait for a silent node is
//! not started, and one that is already waiting does not count towards `MAX_MOVES`.

mod balance;
pub mod impact;
mod level;
mod loads;
mod obstacles;
mod pools;
mod repair;

pub use obstacles::obstacles;

use crate::capacity::{Budget, Capacities};
use crate::change::Change;
use crate::limits::MAX_MOVES;
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use crate::state::MetadataState;
use loads::Loads;
use pools::Pools;
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the nodes, as the planning node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Situation {
    /// Unreachable nodes. They get no new replicas.
    pub silent: BTreeSet<NodeId>,
    /// Nodes that have been unreachable for so long that their replicas are replaced.
    pub lost: BTreeSet<NodeId>,
    /// The limits of nodes and the sizes of shards.
    pub capacities: Capacities,
}

/// A change that the plan proposes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The change.
    pub change: Change,
    /// The reason, as a sentence for the operator.
    pub why: String,
}

/// The setting and value that pause the plan.
const SETTING: &str = "moves";
const PAUSED: &str = "paused";

/// Whether an operator has paused the plan.
pub fn is_paused(state: &MetadataState) -> bool {
    state.settings.get(SETTING).is_some_and(|value| value == PAUSED)
}

/// The change that pauses or resumes the plan.
pub fn pause(pauses: bool) -> Change {
    let value = if pauses { PAUSED } else { "" };
    Change::Setting { name: SETTING.to_owned(), value: value.to_owned() }
}

/// The changes to propose now. Empty while `MAX_MOVES` are in progress or the plan is paused.
pub fn plan(state: &MetadataState, situation: &Situation) -> Vec<Planned> {
    if is_paused(state) {
        return Vec::new();
    }
    let mut planner = Planner::new(state, situation);
    let mut planned = planner.cancel_move();
    let cancelled = planned.len();
    for (group, placement) in &state.membership.groups {
        if planner.room == 0 {
            break;
        }
        planned.extend(planner.repair(*group, placement));
    }
    let may_balance = planned.len() == cancelled && !planner.is_replacement_imminent();
    while planner.room > 0 && may_balance {
        let Some(exchange) = planner.spread().or_else(|| planner.level()) else { break };
        planned.push(planner.begin(exchange));
    }
    planned
}

struct Planner<'a> {
    state: &'a MetadataState,
    situation: &'a Situation,
    /// For each silent member, the member that is reachable at its peer address.
    successors: BTreeMap<NodeId, NodeId>,
    /// Nodes that may have replicas. Lost ones without a successor are included: they may return.
    hosts: BTreeSet<NodeId>,
    pools: Pools,
    loads: Loads,
    budget: Budget<'a>,
    /// Groups with a change in progress.
    changing: BTreeSet<GroupId>,
    /// How many more changes may begin.
    room: usize,
}

impl<'a> Planner<'a> {
    fn new(state: &'a MetadataState, situation: &'a Situation) -> Planner<'a> {
        let silent = &situation.silent;
        let successor = |node: &NodeId| {
            state.sharing_address(*node).find(|other| !silent.contains(other)).map(|other| (*node, other))
        };
        let successors: BTreeMap<NodeId, NodeId> = silent.iter().filter_map(successor).collect();
        let is_host = |node: &NodeId| {
            let is_replaced = silent.contains(node) && state.is_replaced(*node);
            state.takes_replicas(*node) && !successors.contains_key(node) && !is_replaced
        };
        let hosts: BTreeSet<NodeId> = state.members.keys().copied().filter(is_host).collect();
        let loads = Loads::new(state, &hosts, &situation.capacities);
        let budget = Budget::new(state, &situation.capacities);
        let pools = Pools::new(&state.geography(), &hosts);
        let changing = BTreeSet::new();
        let mut planner =
            Planner { state, situation, successors, hosts, pools, loads, budget, changing, room: MAX_MOVES };
        for (group, placement) in &state.membership.groups {
            let Some(next) = &placement.next else { continue };
            planner.changing.insert(*group);
            if !planner.would_wait(&placement.now, &voter_nodes(next)) {
                planner.room = planner.room.saturating_sub(1);
            }
        }
        planner
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.state.members.contains_key(&node) && !self.situation.silent.contains(&node)
    }

    /// Whether a majority of these voters is reachable.
    fn has_quorum(&self, voters: &[NodeId]) -> bool {
        2 * voters.iter().filter(|node| self.is_reachable(**node)).count() > voters.len()
    }

    /// Whether the change of a group from `now` to these voters would wait for a silent node.
    fn would_wait(&self, now: &ReplicaSet, voters: &[NodeId]) -> bool {
        let before = voter_nodes(now);
        let is_same = voters.len() == before.len() && voters.iter().all(|node| before.contains(node));
        let reachable = voters.iter().filter(|node| self.is_reachable(**node)).count();
        !self.has_quorum(&before)
            || !is_same && reachable < ReplicaSet::needed_of(voters.len())
            || voters.iter().any(|node| !before.contains(node) && !self.is_reachable(*node))
    }

    /// Whether a replica on this node need not be replaced.
    fn is_fit(&self, node: NodeId) -> bool {
        self.hosts.contains(&node) && !self.situation.lost.contains(&node)
    }

    /// The nodes of a pool that could take a new replica of a group, if it fits there.
    fn candidates(&self, now: &ReplicaSet, pool: usize) -> impl Iterator<Item = NodeId> {
        let hosts = self.hosts.iter().copied().filter(move |node| self.pools.of(*node) == pool);
        hosts.filter(move |node| {
            now.on(*node).is_none() && self.is_reachable(*node) && self.budget.knows(*node)
        })
    }

    /// Whether two members with the same address appear reachable. One of them has just stopped,
    /// and balancing would only delay its replacement.
    fn is_replacement_imminent(&self) -> bool {
        let mut reachable = self.state.members.keys().filter(|node| self.is_reachable(**node));
        reachable.any(|node| self.state.sharing_address(*node).any(|other| self.is_reachable(other)))
    }

    /// Cancels moves that cannot finish, or that wait for a silent node although another node could
    /// take the replica.
    fn cancel_move(&self) -> Vec<Planned> {
        let mut planned = Vec::new();
        for (group, placement) in &self.state.membership.groups {
            let Some(next) = &placement.next else { continue };
            let is_hopeless =
                |replica: &ReplicaId| !placement.now.has(*replica) && !self.is_fit(replica.node());
            let hopeless = next.iter().find(is_hopeless);
            let why = if let Some(replica) = hopeless.or_else(|| self.avoidable_wait(*group, placement, next))
            {
                format!("{} cancels its move to node {}.", name(*group), replica.node())
            } else if let Some(lost) = self.lost_voter(next) {
                format!("{} cancels its move because node {lost} is lost.", name(*group))
            } else {
                continue;
            };
            planned.push(Planned { change: Change::CancelMove { group: *group, next: next.clone() }, why });
        }
        planned
    }

    /// A future voter on a silent node, if another node could take its place, or its region is no
    /// longer to get that vote.
    fn avoidable_wait(&self, group: GroupId, placement: &Placement, next: &ReplicaSet) -> Option<ReplicaId> {
        let now = &placement.now;
        let silent = next
            .voters
            .iter()
            .find(|voter| !now.voters.contains(voter) && !self.is_reachable(voter.node()))?;
        let mut others =
            self.candidates(now, self.pools.of(silent.node())).filter(|node| next.on(*node).is_none());
        let is_outdated =
            || self.pools.are_several() && !self.target(group, now).voter_nodes().contains(&silent.node());
        (others.any(|node| self.budget.fits(group, node, now)) || is_outdated()).then_some(*silent)
    }

    /// A lost voter of this configuration, if too many are lost to change to it.
    fn lost_voter(&self, replicas: &ReplicaSet) -> Option<NodeId> {
        let is_lost = |node: &NodeId| {
            self.situation.lost.contains(node)
                || self.successors.contains_key(node)
                || self.state.membership.removed.contains(node)
        };
        let lost: Vec<NodeId> = replicas.voters.iter().map(|voter| voter.node()).filter(is_lost).collect();
        if replicas.voters.len() - lost.len() < replicas.needed() { lost.first().copied() } else { None }
    }

    /// Counts the change of a group from `now` to `replicas` in the loads and the budget.
    fn account(&mut self, group: GroupId, now: &ReplicaSet, replicas: &[PlannedReplica]) {
        self.changing.insert(group);
        self.room = self.room.saturating_sub(1);
        for planned in replicas {
            if let PlannedReplica::New(node) = planned {
                self.loads.add(group, *node);
                self.budget.add(group, *node);
            }
        }
        for gone in now.iter().filter(|replica| !replicas.contains(&PlannedReplica::Kept(*replica))) {
            self.loads.remove(group, gone.node());
        }
    }
}

fn voter_nodes(replicas: &ReplicaSet) -> Vec<NodeId> {
    replicas.voters.iter().map(|voter| voter.node()).collect()
}

fn name(group: GroupId) -> String {
    group.shard().map_or_else(|| "The metadata group".to_owned(), |shard| format!("Shard {shard}"))
}
