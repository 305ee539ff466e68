//! The routing table: from a slot to its shard, and to the node that probably leads it.
//!
//! A leader hint may be wrong. The receiving node then rejects the request, and the coordinator
//! resends it when it has a better hint. So a wrong hint only costs time. Hints come from the
//! leaders' own announcements and from this node's replicas.
//!
//! Invariant: a hint for a group is only ever replaced by one of a newer term.

use crate::geography::Geography;
use crate::map::{ShardMap, ShardPlacement};
use crate::placement::{Placement, ReplicaSet};
use crate::state::{Member, MetadataState};
use proto::ids::{GroupId, NodeId, ShardId, Slot, Term};
use proto::peer::versions::Versions;
use std::collections::BTreeMap;

/// The routing table of one node.
#[derive(Clone, Debug)]
pub struct Routing {
    map: ShardMap,
    /// The shard map with voters only.
    voting: ShardMap,
    members: BTreeMap<NodeId, Member>,
    geography: Geography,
    next_node_id: NodeId,
    metadata_replicas: Vec<NodeId>,
    /// For each shard, [`Routing::committed_copies`].
    committed_copies: Vec<usize>,
    protocol: u8,
    initial_protocol: u8,
    orders_pipelines_by_slot: bool,
    leaders: Vec<Option<(Term, NodeId)>>,
}

/// A run of slots with one primary, as `CLUSTER SLOTS` lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotRange {
    /// The first slot of the run.
    pub first_slot: Slot,
    /// The last slot of the run.
    pub last_slot: Slot,
    /// The node that probably leads them.
    pub leader: Member,
}

impl Routing {
    /// A table for this metadata, without leader hints.
    pub fn new(state: &MetadataState) -> Routing {
        Routing {
            map: state.map.clone(),
            voting: state.voting_map(),
            members: state.members.clone(),
            geography: state.geography(),
            next_node_id: state.next_node_id,
            metadata_replicas: state.metadata_replicas(),
            committed_copies: committed_copies(state),
            protocol: state.protocol(),
            initial_protocol: state.initial_protocol(),
            orders_pipelines_by_slot: orders_pipelines_by_slot(state),
            leaders: Vec::new(),
        }
    }

    /// Adopts newer metadata. A hint stays if its node is still a member.
    pub fn update(&mut self, state: &MetadataState) {
        self.map = state.map.clone();
        self.voting = state.voting_map();
        self.next_node_id = state.next_node_id;
        self.members = state.members.clone();
        self.geography = state.geography();
        self.metadata_replicas = state.metadata_replicas();
        self.committed_copies = committed_copies(state);
        self.protocol = state.protocol();
        self.initial_protocol = state.initial_protocol();
        self.orders_pipelines_by_slot = orders_pipelines_by_slot(state);
        for leader in &mut self.leaders {
            leader.take_if(|(_, node)| !state.members.contains_key(node));
        }
    }

    /// The peer protocol version to use: the cluster's, and at least the oldest of this build.
    pub fn protocol(&self) -> u8 {
        self.protocol.max(Versions::OURS.oldest)
    }

    /// Whether the cluster's version is older than this build supports. An earlier release may then
    /// still start on the data, so a node stores nothing new on its own initiative.
    pub fn awaits_protocol(&self) -> bool {
        self.protocol < Versions::OURS.oldest
    }

    /// Whether the declared keys alone determine the table of a request ID. In an older cluster,
    /// the keys of one shard share that shard's table, and a retry must keep finding it.
    pub fn has_request_ids_by_slot(&self) -> bool {
        self.initial_protocol >= Versions::HOME_REQUEST_IDS
    }

    /// Whether cluster clients see one primary by default.
    pub fn shows_one_primary(&self) -> bool {
        self.initial_protocol >= Versions::ONE_PRIMARY
    }

    /// Whether the setting `cluster-pipeline-order` is `slot`. Every request asks for it.
    pub fn orders_pipelines_by_slot(&self) -> bool {
        self.orders_pipelines_by_slot
    }

    /// The shard map in use.
    pub fn map(&self) -> &ShardMap {
        &self.map
    }

    /// The shard map with only the nodes that can lead.
    pub fn voting_map(&self) -> &ShardMap {
        &self.voting
    }

    /// Whether this node was a member and has been removed.
    pub fn is_former(&self, node: NodeId) -> bool {
        node.0 > 0 && node < self.next_node_id && !self.members.contains_key(&node)
    }

    /// All nodes, by id.
    pub fn members(&self) -> &BTreeMap<NodeId, Member> {
        &self.members
    }

    /// The regions of the nodes, and which of them vote.
    pub fn geography(&self) -> &Geography {
        &self.geography
    }

    /// The shard that holds a slot.
    pub fn shard_of(&self, slot: Slot) -> ShardId {
        self.map.shard_of(slot)
    }

    /// The slots and nodes of a shard; `None` if there is no such shard.
    pub fn placement(&self, shard: ShardId) -> Option<&ShardPlacement> {
        self.map.placement(shard)
    }

    /// The nodes that replicate a group; empty if there is no such group.
    pub fn replicas(&self, group: GroupId) -> &[NodeId] {
        match group.shard() {
            None => &self.metadata_replicas,
            Some(shard) => self.map.placement(shard).map_or(&[], |placement| &placement.replicas),
        }
    }

    /// The nodes with a replica of this group, without the learners of a shard.
    pub fn voters(&self, group: GroupId) -> &[NodeId] {
        match group.shard() {
            None => &self.metadata_replicas,
            Some(shard) => self.voting.placement(shard).map_or(&[], |placement| &placement.replicas),
        }
    }

    /// The number of nodes on which a committed entry of a shard is certainly durable: a quorum of
    /// its voters. Learners do not count. While the voters change, either configuration may have
    /// committed the entry, so the smaller quorum counts.
    pub fn committed_copies(&self, group: GroupId) -> usize {
        group.shard().and_then(|shard| self.committed_copies.get(shard.0 as usize)).copied().unwrap_or(1)
    }

    /// The lowest [`Routing::committed_copies`] of all shards.
    pub fn fewest_committed_copies(&self) -> usize {
        self.committed_copies.iter().copied().min().unwrap_or(1)
    }

    /// The last leader on record of a shard; `None` if there has been none.
    pub fn leader_hint(&self, shard: ShardId) -> Option<NodeId> {
        self.group_leader(shard.group()).map(|(_, node)| node)
    }

    /// The last leader on record of a group, with its term.
    pub fn group_leader(&self, group: GroupId) -> Option<(Term, NodeId)> {
        *self.leaders.get(group.0 as usize)?
    }

    /// Records a group's leader if the term is newer than the recorded one and the node is a
    /// member. The node need not be a listed replica, because the map may predate the group's last
    /// change. Returns whether the hint was updated.
    #[inline]
    pub fn learn_leader(&mut self, group: GroupId, term: Term, node: NodeId) -> bool {
        let is_changed = self.group_leader(group).is_none_or(|(known, _)| known < term)
            && self.members.contains_key(&node)
            && !self.replicas(group).is_empty();
        if is_changed {
            let at = group.0 as usize;
            self.leaders.resize(self.leaders.len().max(at + 1), None);
            self.leaders[at] = Some((term, node));
        }
        is_changed
    }

    /// All slots, in runs with one primary each. During an election a shard's last leader stays
    /// listed. If it has had none, its first replica is listed, because every node accepts every
    /// key and clients require full slot coverage.
    pub fn cluster_slots(&self) -> Vec<SlotRange> {
        let mut ranges: Vec<SlotRange> = Vec::new();
        for placement in &self.map.shards {
            // A replica's node may have left the cluster.
            let nodes =
                self.leader_hint(placement.shard).into_iter().chain(placement.replicas.iter().copied());
            let member =
                nodes.chain(self.members.keys().copied()).find(|node| self.members.contains_key(node));
            let Some(node) = member else { break };
            match ranges.last_mut() {
                Some(range) if range.leader.node == node => range.last_slot = placement.last_slot,
                _ => ranges.push(SlotRange {
                    first_slot: placement.first_slot,
                    last_slot: placement.last_slot,
                    leader: self.members[&node].clone(),
                }),
            }
        }
        ranges
    }
}

fn orders_pipelines_by_slot(state: &MetadataState) -> bool {
    state.settings.get(crate::state::PIPELINE_ORDER_SETTING).is_some_and(|value| value == "slot")
}

fn committed_copies(state: &MetadataState) -> Vec<usize> {
    let smaller_quorum =
        |placement: &Placement| placement.next.iter().chain([&placement.now]).map(ReplicaSet::quorum).min();
    let placements = state.map.shards.iter().map(|shard| state.membership.groups.get(&shard.shard.group()));
    placements.map(|placement| placement.and_then(smaller_quorum).unwrap_or(1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;
    use crate::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
    use proto::ids::{ClusterId, Incarnation, ReplicaId};
    use proto::limits::SLOT_COUNT;

    fn state(shards: u32) -> MetadataState {
        let bootstrap_node = |port: u16| BootstrapNode {
            id: u128::from(port),
            peer: Address::new("h", port),
            resp: Address::new("h", port + 1_000),
            http: Address::new("h", port + 2_000),
        };
        MetadataState::genesis(&BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![bootstrap_node(1), bootstrap_node(2), bootstrap_node(3), bootstrap_node(4)],
            replicas: 3,
            shards,
            pattern: Pattern::Ring,
        })
    }

    #[test]
    fn only_newer_terms_update_a_leader_hint() {
        let mut routing = Routing::new(&state(4));
        let group = ShardId(0).group();
        assert_eq!(routing.leader_hint(ShardId(0)), None);
        assert!(routing.learn_leader(group, Term(3), NodeId(2)));
        assert!(!routing.learn_leader(group, Term(3), NodeId(3)));
        assert!(!routing.learn_leader(group, Term(2), NodeId(1)));
        assert_eq!(routing.group_leader(group), Some((Term(3), NodeId(2))));
        assert!(!routing.learn_leader(group, Term(9), NodeId(5)), "node 5 is not a member");
        assert!(!routing.learn_leader(GroupId(77), Term(9), NodeId(1)));
        assert!(routing.learn_leader(GroupId::METADATA, Term(1), NodeId(4)));
        assert!(routing.learn_leader(group, Term(4), NodeId(1)));
        assert_eq!(routing.leader_hint(ShardId(0)), Some(NodeId(1)));
        let why = "the group may have changed its replicas since this map";
        assert!(routing.learn_leader(group, Term(5), NodeId(4)), "{why}");
    }

    #[test]
    fn a_commit_proves_only_the_smaller_quorum_of_voters() {
        let set = |voters: u64, learners: u64| {
            let replicas = |nodes: std::ops::Range<u64>| nodes.map(|node| ReplicaId(node + 1)).collect();
            ReplicaSet::new(replicas(0..voters), replicas(voters..voters + learners))
        };
        let mut state = state(2);
        let group = ShardId(1).group();
        let mut routing = Routing::new(&state);
        for (now, next, copies) in [
            (set(3, 0), None, 2),
            (set(1, 1), None, 1),
            (set(3, 1), Some(set(3, 0)), 2),
            (set(1, 1), Some(set(3, 0)), 1),
            (set(5, 0), Some(set(3, 0)), 2),
            (set(5, 0), None, 3),
        ] {
            state.membership.groups.insert(group, Placement { now, next, ..Placement::default() });
            routing.update(&state);
            assert_eq!(routing.committed_copies(group), copies);
            assert_eq!(routing.fewest_committed_copies(), copies.min(2));
        }
    }

    #[test]
    fn slots_are_listed_in_runs_of_one_primary_and_all_of_them() {
        let mut routing = Routing::new(&state(4));
        for shard in [0, 1, 2, 3] {
            // Node 3 replicates shards 0, 1 and 2; node 4 shard 3.
            let leader = if shard < 3 { NodeId(3) } else { NodeId(4) };
            assert!(routing.learn_leader(ShardId(shard).group(), Term(1), leader));
        }
        let ranges = routing.cluster_slots();
        assert_eq!(ranges.len(), 2);
        assert_eq!(
            (ranges[0].first_slot, ranges[0].last_slot, ranges[0].leader.node),
            (Slot(0), Slot(12_287), NodeId(3))
        );
        assert_eq!(
            (ranges[1].first_slot, ranges[1].last_slot, ranges[1].leader.node),
            (Slot(12_288), Slot(16_383), NodeId(4))
        );
        let unheard = Routing::new(&state(1_000)).cluster_slots();
        assert_eq!(
            unheard.iter().map(|r| u32::from(r.last_slot.0 - r.first_slot.0) + 1).sum::<u32>(),
            u32::from(SLOT_COUNT)
        );
    }

    #[test]
    fn newer_metadata_updates_addresses_and_keeps_hints() {
        let mut state = state(4);
        let mut routing = Routing::new(&state);
        routing.learn_leader(ShardId(0).group(), Term(2), NodeId(1));
        let member = state.members.get_mut(&NodeId(1)).unwrap();
        member.incarnation = Incarnation(1);
        member.resp = Address::new("moved", 1);
        routing.update(&state);
        assert_eq!(routing.leader_hint(ShardId(0)), Some(NodeId(1)));
        assert_eq!(routing.cluster_slots()[0].leader.resp, Address::new("moved", 1));
        state.map.shards[0].replicas = vec![NodeId(2), NodeId(3)];
        state.members.remove(&NodeId(1));
        routing.update(&state);
        assert_eq!(routing.leader_hint(ShardId(0)), None, "a node that has left leads nothing");
        assert_eq!(routing.cluster_slots()[0].leader.node, NodeId(2));
    }
}
