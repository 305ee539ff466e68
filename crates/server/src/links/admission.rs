//! Decides which nodes may link with this one, based on the cluster's members, their newest
//! incarnations, and this node's own identity.
//!
//! It only sees peers that have proved the secret (`handshake`). Both sides log its rejections. It
//! accepts every bootstrap connection, because `metadata::bootstrap` validates those messages.

use super::LocalIdentity;
use super::handshake::{Hello, Purpose, Rejection, RejectionKind};
use super::members::MemberTable;
use super::proof::Role;
use proto::ids::NodeId;

/// The inputs of the decision.
pub(super) struct Admission<'a> {
    pub me: &'a LocalIdentity,
    pub members: &'a MemberTable,
    /// The hellos of the peers with which this node has a link.
    pub linked: Vec<Hello>,
}

/// The rejection of a connection that was meant for another node at this address. `inbound`
/// compares this text with the one that peers send, so it must not change.
pub(super) fn wrong_node(found: NodeId, wanted: NodeId) -> Rejection {
    let message = format!("this is node {found}, not node {wanted}; the address has moved");
    Rejection { kind: RejectionKind::Retry, message }
}

impl Admission<'_> {
    /// The rejection for the sender of this hello, or `None` to accept it.
    pub(super) fn rejects(&self, role: Role, target: Option<NodeId>, hello: &Hello) -> Option<Rejection> {
        if hello.purpose == Purpose::Bootstrap { None } else { self.rejects_member(role, target, hello) }
    }

    /// Checks that the sender is the member that it claims to be, whatever the connection's
    /// purpose.
    pub(super) fn rejects_member(
        &self,
        role: Role,
        target: Option<NodeId>,
        hello: &Hello,
    ) -> Option<Rejection> {
        let me = self.me;
        let rejection = |kind, message| Some(Rejection { kind, message });
        let retry = |message: String| rejection(RejectionKind::Retry, message);
        let early = || {
            let message = "one of the two nodes is not part of the cluster yet".to_owned();
            rejection(RejectionKind::Early, message)
        };
        let Some(cluster) = me.cluster else { return early() };
        match hello.cluster {
            Some(theirs) if theirs != cluster => {
                return retry(format!(
                    "cluster id mismatch: one node belongs to cluster {cluster}, the other to cluster {theirs}; correct the --join addresses, or start the joining node with an empty data directory"
                ));
            }
            Some(_) => {}
            None => return early(),
        }
        let asked = if role == Role::Accepter { hello.wanted } else { me.node };
        if asked != me.node && (hello.purpose != Purpose::Bootstrap || asked.0 != 0) {
            return Some(wrong_node(me.node, asked));
        }
        if let Some(target) = target.filter(|target| *target != hello.node) {
            return Some(wrong_node(hello.node, target));
        }
        if hello.node == me.node {
            return retry(format!(
                "both nodes are node {}, so one of the two data directories is a copy; stop that node",
                me.node
            ));
        }
        let Some(newest) = self.members.get(hello.node) else {
            if self.members.may_be_new(hello.node) {
                return early(); // it has just joined, and this node's metadata is stale
            }
            return rejection(
                RejectionKind::Removed,
                format!(
                    "node {} was removed from the cluster; to let this machine join again, start it with an empty data directory",
                    hello.node
                ),
            );
        };
        let twin = self.linked.iter().find(|other| other.node == hello.node && other.start != hello.start);
        if let Some(twin) = twin {
            let at =
                |hello: &Hello| hello.peer.as_ref().map_or("another address".into(), ToString::to_string);
            return rejection(
                RejectionKind::Duplicate,
                format!(
                    "node {} is already running at {}, and the process at {} has a copy of its data directory; a copy must not run beside its original, so stop that process",
                    hello.node,
                    at(twin),
                    at(hello)
                ),
            );
        }
        if newest.incarnation > hello.incarnation {
            return rejection(
                RejectionKind::OldIncarnation,
                format!(
                    "node {} has already run with a newer incarnation ({}, this is {}), so this data directory is an old copy; start the node from its current data directory",
                    hello.node, newest.incarnation, hello.incarnation
                ),
            );
        }
        None
    }
}
