//! Forced recovery: the metadata changes after a group has permanently lost its quorum.
//!
//! An operator starts it with `quartet recover --force`. The group gets one new replica on a
//! surviving node. That node restarts and builds the replica from its local data of the group. Data
//! that only the lost nodes had is gone. Afterwards the group grows through ordinary moves.
//!
//! If the metadata group itself has lost its quorum, it cannot commit changes. One node then
//! changes its cached metadata, and the new metadata group starts from that. It skips the ids and
//! numbers that the lost majority may have assigned.

use crate::change::{ChangeOutcome, Rejection};
use crate::placement::{Placement, ReplicaSet};
use crate::state::MetadataState;
use proto::ids::{GroupId, NodeId, ReplicaId, ReplicaNumber};

/// Node ids to skip, because the lost majority may have admitted nodes that this node has not seen.
const SKIPPED_NODES: u64 = 1_000;
/// Replica numbers to skip, for the same reason.
const SKIPPED_REPLICAS: u64 = 1_000_000;

impl MetadataState {
    /// Assigns a shard that has lost its quorum to one new replica on this node.
    pub(crate) fn recover(&mut self, group: GroupId, from: &ReplicaSet, node: NodeId) -> ChangeOutcome {
        let Some(placement) = self.membership.groups.get(&group) else {
            return ChangeOutcome::Rejected(Rejection::UnknownGroup(group));
        };
        if !self.members.contains_key(&node) || self.membership.removed.contains(&node) {
            return ChangeOutcome::Rejected(Rejection::UnknownNode(node));
        }
        if placement.now != *from || group == GroupId::METADATA {
            return ChangeOutcome::Rejected(Rejection::ConfigurationChanged(group));
        }
        self.force_recover(group, node);
        ChangeOutcome::Applied
    }

    /// Assigns the metadata group to one new replica on this node, and removes the lost nodes.
    pub fn recover_metadata(&mut self, node: NodeId, lost: &[NodeId]) {
        self.next_node_id = NodeId(self.next_node_id.0 + SKIPPED_NODES);
        let next = &mut self.membership.next_replica;
        *next = ReplicaNumber(next.0 + SKIPPED_REPLICAS);
        let known = lost.iter().filter(|node| self.members.contains_key(node));
        self.membership.removed.extend(known);
        self.force_recover(GroupId::METADATA, node);
    }

    fn force_recover(&mut self, group: GroupId, node: NodeId) {
        let number = self.membership.next_replica;
        self.membership.next_replica = ReplicaNumber(number.0 + 1);
        let replica = ReplicaId::of(number, node);
        self.membership.groups.insert(group, Placement::initial(std::iter::once(replica)));
        self.place_shard(group, &[node]);
        self.forget_removed();
    }

    /// Adopts the initial state of a recovered metadata group.
    pub(crate) fn restore(&mut self, state: &[u8]) -> ChangeOutcome {
        match MetadataState::decode(state) {
            Ok(state) if state == *self => ChangeOutcome::Unchanged,
            Ok(state) => {
                *self = state;
                ChangeOutcome::Applied
            }
            Err(_) => ChangeOutcome::Rejected(Rejection::Unreadable),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change::Change;
    use crate::state::tests::state;

    #[test]
    fn a_shard_without_a_majority_gets_one_new_replica_once() {
        let mut metadata = state();
        let group = GroupId(1);
        let from = metadata.membership.groups[&group].now.clone();
        let recover = Change::Recover { group, from, node: NodeId(2) };
        assert_eq!(metadata.apply(&recover), ChangeOutcome::Applied);
        let new = ReplicaId::of(ReplicaNumber(1), NodeId(2));
        assert_eq!(metadata.membership.groups[&group].force_recovered(), Some(new));
        assert_eq!(metadata.map.shards[0].replicas, [NodeId(2)]);
        assert_eq!(metadata.apply(&recover), ChangeOutcome::Rejected(Rejection::ConfigurationChanged(group)));
        assert_eq!(metadata.membership.groups[&GroupId(2)].force_recovered(), None, "another group");
    }

    #[test]
    fn recovered_metadata_skips_numbers_that_the_lost_majority_may_have_assigned() {
        let mut metadata = state();
        let before = metadata.clone();
        metadata.recover_metadata(NodeId(1), &[NodeId(2), NodeId(3), NodeId(77)]);
        assert_eq!(metadata.membership.removed, [NodeId(2), NodeId(3)].into());
        assert!(metadata.next_node_id.0 > before.next_node_id.0 + 100);
        let new = metadata.membership.groups[&GroupId::METADATA].force_recovered().expect("a new replica");
        assert_eq!(new.node(), NodeId(1));
        assert!(new.number().0 > before.membership.next_replica.0 + 100_000);
        let mut other = before;
        let restore = Change::Restore { state: metadata.encode() };
        assert_eq!(other.apply(&restore), ChangeOutcome::Applied);
        assert_eq!(other, metadata);
        assert_eq!(
            other.apply(&Change::Restore { state: b"?".as_slice().into() }),
            ChangeOutcome::Rejected(Rejection::Unreadable)
        );
    }
}
