//! Decides which nodes may link with this one, by the cluster's members, their newest starts, and
//! this node's own identity.
//!
//! It judges only peers that have proved the secret (`handshake`), and its sentences are for both
//! sides. It lets every founding message through: `directory::founding` judges those.

use super::Me;
use super::handshake::{Hello, Purpose, RefusalKind, Refused};
use super::proof::Role;
use super::sightings::Sightings;
use proto::ids::NodeId;

/// What the decision rests on.
pub(super) struct Admission<'a> {
    pub me: &'a Me,
    pub members: &'a Sightings,
    /// The hellos of the peers with which this node has a link.
    pub linked: Vec<Hello>,
}

/// The rejection of a connection that was meant for another node at this address.
pub(super) fn wrong_node(found: NodeId, wanted: NodeId) -> Refused {
    let sentence = format!("this is node {found}, not node {wanted}; the address has moved");
    Refused { kind: RefusalKind::Retry, sentence }
}

impl Admission<'_> {
    /// Whether this node refuses a connection with the sender of this hello; if so, the sentence
    /// for both sides.
    pub(super) fn refuses(&self, role: Role, target: Option<NodeId>, hello: &Hello) -> Option<Refused> {
        if hello.purpose == Purpose::Founding { None } else { self.refuses_member(role, target, hello) }
    }

    /// The same, whatever the purpose: whether the sender is the member that it says it is.
    pub(super) fn refuses_member(
        &self,
        role: Role,
        target: Option<NodeId>,
        hello: &Hello,
    ) -> Option<Refused> {
        let me = self.me;
        let refused = |kind, sentence| Some(Refused { kind, sentence });
        let retry = |sentence: String| refused(RefusalKind::Retry, sentence);
        let early = || {
            let sentence = "one of the two nodes is not part of the cluster yet".to_owned();
            refused(RefusalKind::Early, sentence)
        };
        let Some(cluster) = me.cluster else { return early() };
        match hello.cluster {
            Some(theirs) if theirs != cluster => {
                return retry(format!(
                    "one of the two nodes belongs to cluster {cluster}, the other to cluster {theirs}; point each at nodes of its own cluster, or give the newcomer an empty data folder"
                ));
            }
            Some(_) => {}
            None => return early(),
        }
        let asked = if role == Role::Accepter { hello.wanted } else { me.node };
        if asked != me.node && (hello.purpose != Purpose::Founding || asked.0 != 0) {
            return Some(wrong_node(me.node, asked));
        }
        if let Some(target) = target.filter(|target| *target != hello.node) {
            return Some(wrong_node(hello.node, target));
        }
        if hello.node == me.node {
            return retry(format!("both nodes are node {}; one of the two data folders is a copy", me.node));
        }
        let Some(newest) = self.members.get(hello.node) else {
            if self.members.may_be_new(hello.node) {
                return early(); // it has just joined, and this node's copy of the directory is older
            }
            return refused(
                RefusalKind::Removed,
                format!(
                    "node {} was removed from the cluster; to let this machine join again, start it with an empty data folder",
                    hello.node
                ),
            );
        };
        let twin = self.linked.iter().find(|other| other.node == hello.node && other.start != hello.start);
        if let Some(twin) = twin {
            let at =
                |hello: &Hello| hello.peer.as_ref().map_or("another address".into(), ToString::to_string);
            return refused(
                RefusalKind::Twice,
                format!(
                    "node {} runs at {} already, and the process at {} has a copy of its data folder; a copy must not run beside its original",
                    hello.node,
                    at(twin),
                    at(hello)
                ),
            );
        }
        if newest.incarnation > hello.incarnation {
            return refused(
                RefusalKind::OldIncarnation,
                format!(
                    "node {} was seen in a newer start ({}, this is {}): this data folder is an old copy; start the node from its newest folder",
                    hello.node, newest.incarnation, hello.incarnation
                ),
            );
        }
        None
    }
}
