//! Predicts the impact of an operator's command before it is proposed.
//!
//! The prediction applies the change to a clone of the metadata and runs the planner on the result.
//! It depends on one node's view, so it guards against mistakes but is not a safety rule. Those are
//! in `group::membership`.

use super::obstacles::{MAKE_ROOM, groups};
use super::repair::{Shortage, Target};
use super::{Planner, Situation, voter_nodes};
use crate::change::{Change, ChangeOutcome};
use crate::placement::ReplicaSet;
use crate::settings;
use crate::state::MetadataState;
use proto::ids::{GroupId, NodeId};

/// The impact of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Impact {
    /// How the command reduces fault tolerance, or why it will not finish at once.
    pub warnings: Vec<String>,
    /// Why the command must be rejected unless it is forced: it would lose a quorum or data, or
    /// cannot finish.
    pub danger: Option<String>,
}

/// The impact of a change. A no-op has none, so a command can be repeated.
pub fn assess(state: &MetadataState, situation: &Situation, change: &Change) -> Impact {
    let mut after = state.clone();
    if after.apply(change) != ChangeOutcome::Applied {
        return Impact::default();
    }
    // Moves in progress are planned again. Missing reports only delay moves briefly.
    for placement in after.membership.groups.values_mut() {
        placement.next = None;
    }
    let mut situation = situation.clone();
    situation.capacities.needs_reports = false;
    let forecast = || Forecast::new(&after, &situation);
    match change {
        Change::Drain { node, drains: true } => forecast().drain(*node),
        Change::Remove { node, force: true } => forecast().forced_removal(*node),
        Change::Remove { node, force: false } if situation.silent.contains(node) => Impact {
            warnings: Vec::new(),
            danger: Some(format!(
                "node {node} is unreachable and may hold causal or eventual writes that no other node has. Start it, or discard them with `quartet remove {node} --force`"
            )),
        },
        Change::Setting { name, .. } if name == settings::REPLICAS => forecast().new_replica_count(),
        Change::Setting { name, .. } if name == settings::VOTER_REGIONS => forecast().new_voter_regions(),
        _ => Impact::default(),
    }
}

/// The configurations that the groups have now, and will have once the plan has ended.
struct Forecast<'a> {
    planner: Planner<'a>,
    groups: Vec<(GroupId, &'a ReplicaSet, Target)>,
}

impl<'a> Forecast<'a> {
    fn new(state: &'a MetadataState, situation: &'a Situation) -> Forecast<'a> {
        let mut planner = Planner::new(state, situation);
        let mut groups = Vec::new();
        for (group, placement) in &state.membership.groups {
            let target = planner.target(*group, &placement.now);
            planner.account(*group, &placement.now, &target.replicas);
            groups.push((*group, &placement.now, target));
        }
        Forecast { planner, groups }
    }

    /// Describes the groups that satisfy a condition. `None` if there are none.
    fn which(&self, holds: impl Fn(&ReplicaSet, &Target) -> bool) -> Option<String> {
        let found = self.groups.iter().filter(|(_, now, target)| holds(now, target));
        let found: Vec<GroupId> = found.map(|(group, ..)| *group).collect();
        (!found.is_empty()).then(|| groups(&found))
    }

    fn drain(&self, node: NodeId) -> Impact {
        let danger = self.stuck(node).or_else(|| self.lost_quorum());
        let mut warnings = self.reduced_tolerance();
        let waits = |now: &ReplicaSet, target: &Target| {
            now.on(node).is_some() && self.planner.would_wait(now, &target.voter_nodes())
        };
        if let (None, Some(groups), Some(silent)) = (&danger, self.which(waits), self.planner.silent_hosts())
        {
            warnings.push(format!("the moves of {groups} wait for {silent} to return or be replaced"));
        }
        Impact { warnings, danger }
    }

    fn forced_removal(&self, node: NodeId) -> Impact {
        let planner = &self.planner;
        let removed = &planner.state.membership.removed;
        let lacks_quorum = |now: &ReplicaSet, _: &Target| {
            let voters = voter_nodes(now);
            let left =
                voters.iter().filter(|voter| planner.is_reachable(**voter) && !removed.contains(voter));
            voters.contains(&node) && 2 * left.count() <= voters.len()
        };
        let mut warnings = self.reduced_tolerance();
        let mut danger = None;
        let is_running = !planner.situation.silent.contains(&node);
        match self.which(lacks_quorum) {
            Some(groups) if is_running => {
                danger = Some(format!(
                    "node {node} is running, and {groups} would have no quorum without it. Check the node id; to take a running node out, use `quartet leave {node}` without --force"
                ));
            }
            Some(groups) => warnings.push(format!("no quorum is left for {groups}; see `quartet recover`")),
            None => warnings.extend(self.stuck(node)),
        }
        if is_running {
            warnings.push(format!(
                "node {node} seems to be running; causal and eventual writes that only it holds may be lost"
            ));
        }
        Impact { warnings, danger }
    }

    fn new_replica_count(&self) -> Impact {
        let wanted = self.planner.state.map.replication_factor as usize;
        let hosts = self.planner.pools.voting_hosts();
        let mut warnings = self.reduced_tolerance();
        if wanted.is_multiple_of(2) {
            warnings.push(format!("{wanted} replicas tolerate no more failures than {}", wanted - 1));
        }
        if hosts < wanted {
            let place = if self.planner.pools.are_several() { "voter regions have" } else { "cluster has" };
            warnings.push(format!("shards get {wanted} replicas only when the {place} {wanted} nodes"));
        }
        self.with_shortages(warnings)
    }

    fn new_voter_regions(&self) -> Impact {
        self.with_shortages(self.reduced_tolerance())
    }

    /// Adds the reasons for which groups will not reach a new setting.
    fn with_shortages(&self, mut warnings: Vec<String>) -> Impact {
        if let Some(groups) = self.which(|_, target| target.lacks_room()) {
            warnings.push(format!("no node has room for another replica of {groups}. {MAKE_ROOM}"));
        }
        let lacks_nodes = self.which(|_, target| target.shortage == Some(Shortage::Nodes));
        if let (Some(groups), Some(silent)) = (lacks_nodes, self.planner.silent_hosts()) {
            warnings.push(format!("the new replicas of {groups} wait for {silent} to return or be replaced"));
        }
        Impact { warnings, danger: self.lost_quorum() }
    }

    /// Why replicas cannot leave a node, if some cannot.
    fn stuck(&self, node: NodeId) -> Option<String> {
        let stays = |target: &Target| target.replicas.iter().any(|planned| planned.node() == node);
        if let Some(groups) = self.which(|_, target| stays(target) && target.lacks_room()) {
            return Some(format!(
                "the other nodes have no room for node {node}'s replicas of {groups}. {MAKE_ROOM}"
            ));
        }
        let groups = self.which(|_, target| stays(target))?;
        Some(format!("no node can take node {node}'s replicas of {groups}{}", self.silence()))
    }

    /// Which groups would be left without a quorum, if there are any.
    fn lost_quorum(&self) -> Option<String> {
        let groups = self.which(|now, target| {
            self.planner.has_quorum(&voter_nodes(now)) && !self.planner.has_quorum(&target.voter_nodes())
        })?;
        Some(format!("{groups} would have no quorum{}", self.silence()))
    }

    fn silence(&self) -> String {
        self.planner.silent_hosts().map_or_else(String::new, |silent| {
            format!(", because there is no reply from {silent}. Start it, add a node, or remove it first with `quartet remove NODE --force`")
        })
    }

    /// How the fault tolerance of the cluster falls. Some shards may still be growing, so the best
    /// shard of today is compared with the worst of the forecast.
    fn reduced_tolerance(&self) -> Vec<String> {
        let shards = || self.groups.iter().filter(|(group, ..)| group.shard().is_some());
        let replicas_now = shards().map(|(_, now, _)| now.iter().count()).max().unwrap_or_default();
        let replicas = shards().map(|(.., target)| target.replicas.len()).min().unwrap_or_default();
        let tolerated = |voters: usize| (voters - 1) / 2;
        let metadata = self.planner.state.membership.groups[&GroupId::METADATA].now.voters.len();
        let best_shard = shards().map(|(_, now, _)| now.voters.len()).max().unwrap_or(metadata);
        let failures_now = tolerated(best_shard.min(metadata));
        let failures =
            self.groups.iter().map(|(.., target)| tolerated(target.voters)).min().unwrap_or_default();
        let survives = |voters: Vec<NodeId>| {
            self.planner.state.can_survive_zone_loss(voters.iter().copied(), voters.len())
        };
        let loses_zones =
            self.which(|now, target| survives(voter_nodes(now)) && !survives(target.voter_nodes()));

        let mut warnings = Vec::new();
        if replicas < replicas_now || failures < failures_now {
            let effect = match (replicas, failures) {
                (1, _) => "the loss of one disk then loses data".to_owned(),
                (_, 0) => "the failure of one more node then makes shards unavailable".to_owned(),
                (_, 1) => "the cluster then tolerates the failure of one node".to_owned(),
                _ => format!("the cluster then tolerates the failure of {failures} nodes"),
            };
            warnings.push(if replicas < replicas_now {
                format!("the replicas of each shard fall from {replicas_now} to {replicas}; {effect}")
            } else {
                format!("fault tolerance falls; {effect}")
            });
        }
        let survives_regions = |voters: Vec<NodeId>| {
            let region_of = |node: &NodeId| self.planner.state.regions.of(*node);
            let in_region_of =
                |node| voters.iter().filter(|other| region_of(other) == region_of(node)).count();
            voters.iter().all(|node| 2 * in_region_of(node) < voters.len())
        };
        let loses_regions = self.which(|now, target| {
            survives_regions(voter_nodes(now)) && !survives_regions(target.voter_nodes())
        });
        if failures > 0 && loses_regions.is_some() {
            warnings.push("the cluster then no longer tolerates the failure of every region".to_owned());
        }
        if failures > 0 && loses_zones.is_some() {
            warnings.push("the cluster then no longer tolerates the failure of every zone".to_owned());
        }
        warnings
    }
}
