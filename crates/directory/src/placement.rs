//! Which replicas each group has, which it is to have next, and the changes from one to the other.
//!
//! The leader of a group decides alone how its configuration changes, one safe step after the other
//! (`node::group::membership`). The directory only says what the configuration is to become, and
//! keeps what leaders have reported. So a copy of the directory may be old: the group goes by its
//! own log, and a leader does nothing for a wish that does not fit it.
//!
//! Invariants: no number of a replica is given out twice. A group has one seat on each node at
//! most.

use proto::ids::{LogIndex, NodeId, ReplicaId, ReplicaNumber};
use serde::{Deserialize, Serialize};

/// The replicas of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seats {
    /// Those that vote, in ascending order.
    pub voters: Vec<ReplicaId>,
    /// Those that follow without a vote, in ascending order.
    pub learners: Vec<ReplicaId>,
}

impl Seats {
    /// These replicas, sorted.
    pub fn new(mut voters: Vec<ReplicaId>, mut learners: Vec<ReplicaId>) -> Seats {
        voters.sort_unstable();
        learners.sort_unstable();
        Seats { voters, learners }
    }

    /// All replicas: those that vote first.
    pub fn iter(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// Whether this replica is among them.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.iter().any(|known| known == replica)
    }

    /// How many of these voters must answer before a group may change to them. One more than a
    /// majority, so that the group can then lose one; all, if there are no more than three.
    pub fn needed(&self) -> usize {
        Seats::needed_of(self.voters.len())
    }

    /// The same for any configuration with so many voters.
    pub(crate) fn needed_of(voters: usize) -> usize {
        (voters / 2 + 2).min(voters)
    }

    /// The replica on this node.
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        self.iter().find(|replica| replica.node() == node)
    }
}

/// The replicas of one group, as the directory knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The configuration that the group's leader reported last.
    pub now: Seats,
    /// Up to where that leader had applied the group's log. A later report counts.
    pub at: LogIndex,
    /// The configuration that the group is to get. `None` while nothing is to change.
    pub next: Option<Seats>,
}

impl Placement {
    /// The placement of a group that the founding has made.
    pub fn founded(voters: impl Iterator<Item = ReplicaId>) -> Placement {
        Placement { now: Seats::new(voters.collect(), Vec::new()), ..Placement::default() }
    }

    /// The one replica that the group was given because a majority of the others is lost
    /// (`recovery`), until that replica has reported itself. Any other replica with a number came
    /// by a report, and stands at its place in the log.
    pub fn refounded(&self) -> Option<ReplicaId> {
        let is_new = |replica: &&ReplicaId| replica.number() != ReplicaNumber::INITIAL;
        match &self.now.voters[..] {
            [replica] if self.at == LogIndex(0) => Some(replica).filter(is_new).copied(),
            _ => None,
        }
    }

    /// The replica that a node has, or is to get.
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        let next = self.next.as_ref().and_then(|next| next.on(node));
        next.or_else(|| self.now.on(node))
    }

    /// Whether the group has this replica, or is to get it.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.now.has(replica) || self.next.as_ref().is_some_and(|next| next.has(replica))
    }
}

/// A replica in a wish for a new configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Seat {
    /// One that the group has.
    Kept(ReplicaId),
    /// A new one on this node. The directory gives it a number.
    New(NodeId),
}

impl Seat {
    /// Its node.
    pub fn node(self) -> NodeId {
        match self {
            Seat::Kept(replica) => replica.node(),
            Seat::New(node) => node,
        }
    }
}
