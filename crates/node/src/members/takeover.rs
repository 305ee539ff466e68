//! Readiness of a node that replaces another: it is not ready until it votes in the groups that
//! depend on it. So a rollout that waits for readiness never stops the next node too early.
//!
//! A node waits for a vote in a group in two cases:
//!
//! * A silent member with this node's peer address still votes there (`metadata::moves` hands that
//!   vote over).
//! * The node joined the cluster, and since its start the group has had too few voters to tolerate
//!   a failure. This covers a predecessor that was removed first, and growth to three nodes.
//!
//! A vote counts when the directory lists it and the local replica has left the joint
//! configuration. In the joint configuration the group would still need the old majority.

use crate::Core;
use metadata::moves::is_paused;
use metadata::placement::Placement;
use proto::ids::{GroupId, NodeId};
use proto::time::Mono;

/// The smallest number of voters that tolerates a failure.
const TOLERANT_VOTERS: usize = 3;

/// The votes that the groups of one worker wait for.
#[derive(Debug, Default)]
pub(crate) struct Takeover {
    /// The time of the first count.
    started: Option<Mono>,
    /// The groups in which the last count found a vote missing.
    missing: Vec<GroupId>,
    /// Whether the last count found nothing to wait for, even if every silent member returned.
    is_complete: bool,
}

impl Takeover {
    pub(crate) fn missing_votes(&self) -> usize {
        self.missing.len()
    }

    pub(crate) fn lacks_vote(&self, group: GroupId) -> bool {
        self.missing.contains(&group)
    }
}

impl Core {
    /// The number of groups in which this node must vote before it is ready. Only the first worker
    /// knows the number for the whole node.
    pub fn taking_over(&self) -> usize {
        let siblings: usize = self.cores[1..].iter().map(|core| core.report.taking_over).sum();
        self.replica_changes.takeover.missing_votes() + siblings
    }

    /// The reachable member that has the same peer address as this silent one.
    pub fn replaced_by(&self, node: NodeId) -> Option<NodeId> {
        self.metadata.sharing_address(node).find(|other| !self.answers(node) && self.answers(*other))
    }

    /// Counts the groups of this worker in which the node must still get a vote.
    pub(crate) fn count_missing_votes(&mut self) {
        let takeover = &mut self.replica_changes.takeover;
        let is_in_progress = !takeover.is_complete;
        let started = *takeover.started.get_or_insert(self.now.mono);

        let metadata = &self.metadata;
        let predecessors: Vec<NodeId> =
            metadata.sharing_address(self.me).filter(|node| !self.answers(*node)).collect();
        let geography = self.routing.geography();
        let is_joining = is_in_progress
            && geography.may_vote(self.me)
            && metadata.membership.newcomers.contains_key(&self.me)
            && !is_paused(metadata);
        if predecessors.is_empty() && !is_joining || !metadata.takes_replicas(self.me) {
            self.replica_changes.takeover.missing.clear();
            self.replica_changes.takeover.is_complete = true;
            return;
        }

        // Right after startup, a peer may be up although nothing has arrived from it.
        let may_be_up = |node: NodeId| self.answers(node) || self.now.mono - started < self.config.silence;
        let hosts = || geography.voting_members().filter(|node| metadata.takes_replicas(*node));
        let running = hosts().filter(|node| may_be_up(*node)).count();
        let possible = hosts().filter(|node| may_be_up(*node) || !metadata.is_replaced(*node)).count();
        let is_missing = |id: &GroupId, placement: &Placement, hosts: usize| {
            let voters = || placement.now.voters.iter().map(|voter| voter.node());
            if voters().any(|node| node == self.me) {
                return is_in_progress && !self.votes_in(*id);
            }
            let wanted = match id.shard() {
                Some(_) => TOLERANT_VOTERS.min(metadata.map.replication_factor as usize),
                None => TOLERANT_VOTERS,
            };
            let staying = voters().filter(|node| !metadata.membership.removed.contains(node)).count();
            voters().any(|node| predecessors.contains(&node))
                || is_joining && staying < wanted && hosts >= wanted
        };
        let missing_with = |hosts: usize| -> Vec<GroupId> {
            let own = metadata.membership.groups.iter().filter(|(id, _)| self.layout.has(**id));
            own.filter(|(id, placement)| is_missing(id, placement, hosts)).map(|(id, _)| *id).collect()
        };
        // A peer that is silent for a moment must not end the wait for the votes that follow.
        let (missing, is_complete) = (missing_with(running), missing_with(possible).is_empty());
        self.replica_changes.takeover.missing = missing;
        self.replica_changes.takeover.is_complete = is_complete;
    }

    /// Whether the local replica is a voter of a configuration that is not joint.
    fn votes_in(&self, id: GroupId) -> bool {
        self.groups.get(&id).map(|group| group.replica_ref()).is_some_and(|replica| {
            let configuration = replica.configuration();
            configuration.voters.contains(&replica.id()) && configuration.voters_outgoing.is_empty()
        })
    }
}
