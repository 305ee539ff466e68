//! What becomes of the directory when a majority of a group's replicas is lost for good.
//!
//! A person says so (`quartet recover --force`). The group then gets one new replica, on a node
//! that is left. That node starts again and makes the replica from what it has of the group
//! (`node::core::members::forced_recovery`). Whatever only the lost ones had is gone. Afterwards the group grows
//! by ordinary moves.
//!
//! If the directory itself has lost its majority, no change of it can be agreed on. Then one node
//! changes its own copy, and the new directory begins with that. Numbers that the lost majority may
//! have given out last are skipped.

use crate::change::{ChangeOutcome, Refusal};
use crate::placement::{Placement, Seats};
use crate::state::DirectoryState;
use proto::ids::{GroupId, NodeId, ReplicaId, ReplicaNumber};

/// So many ids of nodes are skipped: the lost majority may have admitted nodes that nobody here
/// knows.
const SKIPPED_NODES: u64 = 1_000;
/// So many numbers of replicas are skipped, for the same reason.
const SKIPPED_REPLICAS: u64 = 1_000_000;

impl DirectoryState {
    /// Gives a shard that has lost its majority to one new replica on this node.
    pub(crate) fn recover(&mut self, group: GroupId, from: &Seats, node: NodeId) -> ChangeOutcome {
        let Some(placement) = self.membership.groups.get(&group) else {
            return ChangeOutcome::Refused(Refusal::UnknownGroup(group));
        };
        if !self.members.contains_key(&node) || self.membership.removed.contains(&node) {
            return ChangeOutcome::Refused(Refusal::UnknownNode(node));
        }
        if placement.now != *from || group == GroupId::DIRECTORY {
            return ChangeOutcome::Refused(Refusal::Overtaken(group));
        }
        self.refound(group, node);
        ChangeOutcome::Applied
    }

    /// Gives the directory itself to one new replica on this node, and removes the nodes that are
    /// lost.
    pub fn recover_directory(&mut self, node: NodeId, lost: &[NodeId]) {
        self.next_node_id = NodeId(self.next_node_id.0 + SKIPPED_NODES);
        let next = &mut self.membership.next_replica;
        *next = ReplicaNumber(next.0 + SKIPPED_REPLICAS);
        let known = lost.iter().filter(|node| self.members.contains_key(node));
        self.membership.removed.extend(known);
        self.refound(GroupId::DIRECTORY, node);
    }

    fn refound(&mut self, group: GroupId, node: NodeId) {
        let number = self.membership.next_replica;
        self.membership.next_replica = ReplicaNumber(number.0 + 1);
        let replica = ReplicaId::of(number, node);
        self.membership.groups.insert(group, Placement::founded(std::iter::once(replica)));
        self.place_shard(group, &[node]);
        self.forget_removed();
    }

    /// Takes over the state with which a new directory begins.
    pub(crate) fn restore(&mut self, state: &[u8]) -> ChangeOutcome {
        match DirectoryState::decode(state) {
            Ok(state) if state == *self => ChangeOutcome::Unchanged,
            Ok(state) => {
                *self = state;
                ChangeOutcome::Applied
            }
            Err(_) => ChangeOutcome::Refused(Refusal::Unreadable),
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
        let mut directory = state();
        let group = GroupId(1);
        let from = directory.membership.groups[&group].now.clone();
        let recover = Change::Recover { group, from, node: NodeId(2) };
        assert_eq!(directory.apply(&recover), ChangeOutcome::Applied);
        let new = ReplicaId::of(ReplicaNumber(1), NodeId(2));
        assert_eq!(directory.membership.groups[&group].refounded(), Some(new));
        assert_eq!(directory.map.shards[0].replicas, [NodeId(2)]);
        assert_eq!(directory.apply(&recover), ChangeOutcome::Refused(Refusal::Overtaken(group)));
        assert_eq!(directory.membership.groups[&GroupId(2)].refounded(), None, "another group");
    }

    #[test]
    fn a_new_directory_gives_out_no_number_that_the_lost_one_may_have_given_out() {
        let mut directory = state();
        let before = directory.clone();
        directory.recover_directory(NodeId(1), &[NodeId(2), NodeId(3), NodeId(77)]);
        assert_eq!(directory.membership.removed, [NodeId(2), NodeId(3)].into());
        assert!(directory.next_node_id.0 > before.next_node_id.0 + 100);
        let new = directory.membership.groups[&GroupId::DIRECTORY].refounded().expect("a new replica");
        assert_eq!(new.node(), NodeId(1));
        assert!(new.number().0 > before.membership.next_replica.0 + 100_000);
        let mut other = before;
        let restore = Change::Restore { state: directory.encode() };
        assert_eq!(other.apply(&restore), ChangeOutcome::Applied);
        assert_eq!(other, directory);
        assert_eq!(
            other.apply(&Change::Restore { state: b"?".as_slice().into() }),
            ChangeOutcome::Refused(Refusal::Unreadable)
        );
    }
}
