//! Balances leaders across the live nodes through graceful leadership transfers.
//!
//! Every node computes the same plan from the set of nodes that it receives frames from. A leader
//! transfers its group to the preferred replica once that set has been stable for a while and the
//! replica has caught up. A node that is stopping, or whose disk is unhealthy, transfers all its
//! groups immediately.
//!
//! The views of two nodes may differ briefly. A transfer to the wrong node costs a short delay and
//! never affects safety.

use crate::by_group::GroupMap;
use crate::group::Group;
use crate::group::transfer_backoff::TransferBackoff;
use crate::small_map::SmallMap;
use metadata::planner;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

/// A follower more entries behind than this does not get leadership.
const CAUGHT_UP_ENTRIES: u64 = 1_000;
/// The maximum number of transfers started per round, so that rebalancing does not disturb the
/// whole cluster at once.
const TRANSFERS_PER_ROUND: usize = 4;

/// The plan, and since when it has been stable.
#[derive(Debug, Default)]
pub struct Leadership {
    eligible: BTreeSet<NodeId>,
    /// The epoch of the shard map for which the plan was made.
    epoch: u64,
    /// The metadata replicas for which the plan was made. The epoch does not cover them.
    metadata_replicas: Vec<NodeId>,
    since: Mono,
    preferred: SmallMap<GroupId, NodeId>,
    /// The groups that this node has tried to transfer under this plan.
    backoffs: SmallMap<GroupId, TransferBackoff>,
}

impl Leadership {
    /// Updates the set of live nodes, and recomputes the plan if anything has changed.
    pub fn update(
        &mut self,
        eligible: BTreeSet<NodeId>,
        routing: &Routing,
        metadata_replicas: &[NodeId],
        now: Mono,
    ) {
        let map = routing.voting_map();
        let is_same = eligible == self.eligible
            && map.epoch == self.epoch
            && metadata_replicas == self.metadata_replicas;
        if is_same && !self.preferred.is_empty() {
            return;
        }
        self.since = now;
        self.backoffs.clear();
        self.epoch = map.epoch;
        self.metadata_replicas = metadata_replicas.to_vec();
        self.preferred = planner::preferred_leaders(map, &eligible)
            .into_iter()
            .zip(&map.shards)
            .filter_map(|(leader, placement)| leader.map(|leader| (placement.shard.group(), leader)))
            .collect();
        if let Some(leader) = planner::preferred_metadata_leader(metadata_replicas, &eligible) {
            self.preferred.insert(GroupId::METADATA, leader);
        }
        self.eligible = eligible;
    }

    /// The preferred leader of a group.
    pub fn preferred(&self, group: GroupId) -> Option<NodeId> {
        self.preferred.get(&group).copied()
    }

    /// Begins the transfers that are due, and returns them.
    pub fn hand_over(
        &mut self,
        me: NodeId,
        at_once: bool,
        settle: Duration,
        now: Mono,
        groups: &mut GroupMap<Group>,
        reaches: impl Fn(NodeId) -> bool,
    ) -> Vec<(GroupId, NodeId)> {
        if !at_once && now - self.since < settle {
            return Vec::new();
        }
        self.backoffs.retain(|id, backoff| {
            let (Some(group), Some(to)) = (groups.get(id), self.preferred.get(id)) else { return false };
            group.replica_ref().replica_on(*to) != Some(group.view().leader) || !backoff.has_succeeded(now)
        });
        let mut begun = Vec::new();
        for (id, group) in groups.iter_mut() {
            let view = group.view();
            if !view.leads || !view.serves {
                continue;
            }
            let Some(to) = self.preferred(*id).filter(|to| *to != me && reaches(*to)) else { continue };
            let Some(replica) = group.replica_ref().replica_on(to) else { continue };
            // A replica that is about to leave would transfer the leadership back.
            if !group.replica_ref().configuration().voters.contains(&replica) {
                continue;
            }
            let matched = group.replica_ref().matched(replica);
            if matched.is_none_or(|matched| matched.0 + CAUGHT_UP_ENTRIES < view.last.0) {
                continue;
            }
            // The group accepts no writes until the follower has all entries, and bulk data is
            // slow.
            if !at_once && !group.replica_ref().was_sent_all_entries(to) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::address::Address;
    use metadata::bootstrap::{BootstrapNode, BootstrapSet};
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
        let (cluster, token_key) = (ClusterId([0; 16]), [0; 32]);
        let set = BootstrapSet { cluster, token_key, members, replicas: 3, shards: 1 };
        let routing = Routing::new(&MetadataState::genesis(&set));
        let planned = |earlier: Option<&[NodeId]>, replicas: &[NodeId]| {
            let (mut leadership, all) = (Leadership::default(), BTreeSet::from([1, 2, 3, 4].map(NodeId)));
            for replicas in earlier.into_iter().chain([replicas]) {
                leadership.update(all.clone(), &routing, replicas, Mono(1));
            }
            leadership.preferred(GroupId::METADATA)
        };
        let (before, after) = ([1, 2, 3].map(NodeId), [2, 3, 4].map(NodeId));
        assert_eq!(planned(Some(&before), &after), planned(None, &after));
        assert_ne!(planned(None, &before), planned(None, &after), "the two plans must differ for this test");
    }
}
