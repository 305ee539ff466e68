//! Balances leaders across the live nodes through graceful leadership transfers.
//!
//! Every node computes the same plan from the set of nodes that it receives frames from. A leader
//! transfers its group to the preferred replica once that set has been stable for a while and the
//! replica has caught up. A node that is stopping, or whose disk is unhealthy, transfers all its
//! groups immediately.
//!
//! The plan leaves out the nodes that are marked as slow (`worker::health`). Such a node still
//! leads a group that has no other eligible replica, and still takes over from a leader that must
//! transfer at once and cannot do so to the preferred replica.
//!
//! With the setting `voter-regions`, a group goes to the first listed region that has such a node
//! among its voters (`leader_regions`).
//!
//! The views of two nodes may differ briefly. A transfer to the wrong node costs a short delay and
//! never affects safety.

use crate::Group;
use crate::balancing::transfer_backoff::TransferBackoff;
use instruments::Planted;
use maps::{GroupMap, SmallMap};
use metadata::map::ShardMap;
use metadata::planner;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::time::Mono;
use std::collections::BTreeSet;
use worker::facts::Facts;

/// A follower more entries behind than this does not get leadership.
const CAUGHT_UP_ENTRIES: u64 = 1_000;
/// The maximum number of transfers started per round, so that rebalancing does not disturb the
/// whole cluster at once.
const TRANSFERS_PER_ROUND: usize = 4;

/// The plan, and since when it has been stable.
#[derive(Debug, Default)]
pub struct Leadership {
    eligible: BTreeSet<NodeId>,
    /// The eligible nodes that are not slow.
    fast: BTreeSet<NodeId>,
    /// Those of them in each region that leaders prefer, the best first.
    by_region: Vec<BTreeSet<NodeId>>,
    /// The epoch of the shard map for which the plan was made.
    epoch: u64,
    /// The metadata replicas for which the plan was made. The epoch does not cover them.
    metadata_replicas: Vec<NodeId>,
    since: Mono,
    preferred: SmallMap<GroupId, NodeId>,
    /// The plan as if no node were slow or preferred.
    fallback: SmallMap<GroupId, NodeId>,
    /// The groups that this node has tried to transfer under this plan.
    backoffs: SmallMap<GroupId, TransferBackoff>,
}

impl Leadership {
    /// Updates the sets of live, of fast and of preferred nodes, and recomputes the plan if
    /// anything has changed.
    pub fn update(
        &mut self,
        eligible: BTreeSet<NodeId>,
        fast: BTreeSet<NodeId>,
        by_region: Vec<BTreeSet<NodeId>>,
        routing: &Routing,
        metadata_replicas: &[NodeId],
        now: Mono,
    ) {
        let map = routing.voting_map();
        let is_same = eligible == self.eligible
            && fast == self.fast
            && by_region == self.by_region
            && map.epoch == self.epoch
            && metadata_replicas == self.metadata_replicas;
        if is_same && !self.preferred.is_empty() {
            return;
        }
        self.since = now;
        self.backoffs.clear();
        self.epoch = map.epoch;
        self.metadata_replicas = metadata_replicas.to_vec();
        self.fallback = plan(map, metadata_replicas, &eligible).collect();
        self.preferred = self.fallback.clone();
        // Each better set of nodes takes the groups that it can lead.
        for nodes in Some(&fast).filter(|fast| **fast != eligible).into_iter().chain(by_region.iter().rev()) {
            for (group, leader) in plan(map, metadata_replicas, nodes) {
                self.preferred.insert(group, leader);
            }
        }
        self.eligible = eligible;
        self.fast = fast;
        self.by_region = by_region;
    }

    /// The preferred leader of a group.
    pub fn preferred(&self, group: GroupId) -> Option<NodeId> {
        self.preferred.get(&group).copied()
    }

    /// Begins the transfers that are due, and returns them.
    pub fn hand_over(
        &mut self,
        facts: &Facts,
        at_once: bool,
        groups: &mut GroupMap<Group>,
        may_move: impl Fn(GroupId, NodeId) -> bool,
    ) -> Vec<(GroupId, NodeId)> {
        let me = facts.me;
        let now = facts.now.mono;
        if !at_once && now - self.since < facts.config.settle {
            return Vec::new();
        }
        self.backoffs.retain(|id, backoff| {
            let (Some(group), Some(to)) = (groups.get(id), self.preferred.get(id)) else { return false };
            group.replica_ref().replica_on(*to) != Some(group.view().leader) || !backoff.has_succeeded(now)
        });
        let mut begun = Vec::new();
        for (id, group) in groups.iter_mut() {
            let view = group.view();
            // A new leader whose disk hangs never gets to serve.
            if !view.leads || !view.serves && !at_once {
                continue;
            }
            let fallback = if at_once { self.fallback.get(id).copied() } else { None };
            let mut targets =
                self.preferred(*id).into_iter().chain(fallback).filter(|to| *to != me && may_move(*id, *to));
            let Some((to, replica)) = targets.find_map(|to| Some((to, successor_on(group, to)?))) else {
                continue;
            };
            // The group accepts no writes until the follower has all entries, and bulk data is
            // slow. After a broken link, a follower counts as not sent any until the next entry.
            let has_all_entries = group.replica_ref().matched(replica) == Some(view.last);
            if !at_once && !has_all_entries && !group.replica_ref().was_sent_all_entries(to) {
                continue;
            }
            // The successor's election does not wait for the votes that protect read leases.
            if !group.leader_state.grants.drain(now) && !facts.planted().is(Planted::TransferIgnoresHolders) {
                continue;
            }
            if !at_once && !self.backoffs.entry(*id).or_insert(TransferBackoff::new(now)).admit(now) {
                continue;
            }
            group.leader_state.reads.give_up_lease(view.term);
            group.replica().transfer(replica);
            begun.push((*id, to));
            if !at_once && begun.len() >= TRANSFERS_PER_ROUND {
                break;
            }
        }
        begun
    }
}

/// The leader of each group that has a replica on one of these nodes.
fn plan(
    map: &ShardMap,
    metadata_replicas: &[NodeId],
    nodes: &BTreeSet<NodeId>,
) -> impl Iterator<Item = (GroupId, NodeId)> {
    let groups = map.shards.iter().map(|placement| placement.shard.group());
    let metadata = (GroupId::METADATA, planner::preferred_metadata_leader(metadata_replicas, nodes));
    let leaders = groups.zip(planner::preferred_leaders(map, nodes)).chain([metadata]);
    leaders.filter_map(|(group, leader)| Some((group, leader?)))
}

/// The replica on this node, if it can take over from the local leader.
fn successor_on(group: &Group, node: NodeId) -> Option<ReplicaId> {
    let leader = group.replica_ref();
    let replica = leader.replica_on(node)?;
    // A replica that is about to leave would transfer the leadership back.
    let stays = leader.configuration().voters.contains(&replica);
    (stays && leader.matched(replica)?.0 + CAUGHT_UP_ENTRIES >= group.view().last.0).then_some(replica)
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::address::Address;
    use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
    use metadata::state::MetadataState;
    use proto::ids::ClusterId;

    /// If two nodes used different plans, they would transfer the metadata group back and forth
    /// forever.
    #[test]
    fn plan_uses_the_current_metadata_replicas() {
        let initial_member = |number: u16| {
            let at = Address::new("127.0.0.1", number);
            BootstrapNode { id: u128::from(number), peer: at.clone(), resp: at.clone(), http: at }
        };
        let members = (1..=4).map(initial_member).collect();
        let cluster = ClusterId([0; 16]);
        let token_key = [0; 32];
        let set =
            BootstrapSet { cluster, token_key, members, replicas: 3, shards: 1, pattern: Pattern::Ring };
        let routing = Routing::new(&MetadataState::genesis(&set));
        let planned = |earlier: Option<&[NodeId]>, replicas: &[NodeId]| {
            let mut leadership = Leadership::default();
            let all = BTreeSet::from([1, 2, 3, 4].map(NodeId));
            for replicas in earlier.into_iter().chain([replicas]) {
                leadership.update(all.clone(), all.clone(), Vec::new(), &routing, replicas, Mono(1));
            }
            leadership.preferred(GroupId::METADATA)
        };
        let before = [1, 2, 3].map(NodeId);
        let after = [2, 3, 4].map(NodeId);
        assert_eq!(planned(Some(&before), &after), planned(None, &after));
        assert_ne!(planned(None, &before), planned(None, &after), "the two plans must differ for this test");
    }
}
