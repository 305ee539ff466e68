//! The newest known incarnation and peer address of each member.
//!
//! The metadata has an address for each member. A member that restarts elsewhere sends its new
//! address in the handshake, and this node then connects there, because the metadata group may need
//! that very link to commit the new address.
//!
//! `admission` decides whether to link.

use super::handshake::Hello;
use metadata::{Address, Member};
use proto::ids::{Incarnation, NodeId};
use std::collections::BTreeMap;

/// The newest information about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberEntry {
    /// Its newest incarnation.
    pub incarnation: Incarnation,
    /// Its peer address in that incarnation.
    pub peer: Address,
}

/// All members, this node included.
#[derive(Debug, Default)]
pub(super) struct MemberTable {
    members: BTreeMap<NodeId, MemberEntry>,
    newest: NodeId,
}

impl MemberTable {
    /// Adopts the members in the metadata. Information from a handshake is kept unless the metadata
    /// has a newer incarnation.
    pub(super) fn set_members<'a>(&mut self, members: impl Iterator<Item = &'a Member>) {
        let before = std::mem::take(&mut self.members);
        for Member { node, incarnation, peer, .. } in members {
            let listed = MemberEntry { incarnation: *incarnation, peer: peer.clone() };
            let newest = match before.get(node) {
                Some(seen) if seen.incarnation >= *incarnation => seen.clone(),
                _ => listed,
            };
            self.members.insert(*node, newest);
        }
    }

    /// Records an authenticated member. Returns its address if that has changed.
    pub(super) fn heard(&mut self, hello: &Hello) -> Option<Address> {
        let seen = self.members.get_mut(&hello.node).filter(|seen| hello.incarnation >= seen.incarnation)?;
        seen.incarnation = hello.incarnation;
        let peer = hello.peer.as_ref().filter(|peer| **peer != seen.peer)?;
        seen.peer = peer.clone();
        Some(peer.clone())
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&MemberEntry> {
        self.members.get(&node)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &MemberEntry)> {
        self.members.iter().map(|(node, seen)| (*node, seen))
    }

    /// Sets the highest node id assigned so far, even if that node has since been removed.
    pub(super) fn set_newest(&mut self, node: NodeId) {
        self.newest = node;
    }

    /// Whether a node may have joined too recently to be in this node's metadata.
    pub(super) fn may_be_new(&self, node: NodeId) -> bool {
        node > self.members.last_key_value().map_or(self.newest, |(last, _)| self.newest.max(*last))
    }
}
