//! The current and target replicas of each group.
//!
//! A group's leader alone changes its configuration, in safe steps (`group::membership`). The
//! metadata only holds the target and the configuration that the leader last reported. So stale
//! metadata is harmless: the group follows its own log, and a leader ignores a target that does not
//! match it.
//!
//! Invariants: replica numbers are never reused. A group has at most one replica on each node.

use proto::ids::{LogIndex, NodeId, ReplicaId, ReplicaNumber};
use serde::{Deserialize, Serialize};

/// The replicas of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSet {
    /// The voters, in ascending order.
    pub voters: Vec<ReplicaId>,
    /// The learners, in ascending order.
    pub learners: Vec<ReplicaId>,
}

impl ReplicaSet {
    /// These replicas, sorted.
    pub fn new(mut voters: Vec<ReplicaId>, mut learners: Vec<ReplicaId>) -> ReplicaSet {
        voters.sort_unstable();
        learners.sort_unstable();
        ReplicaSet { voters, learners }
    }

    /// All replicas, voters first.
    pub fn iter(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// Whether this replica is among them.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.iter().any(|known| known == replica)
    }

    /// How many of its voters are a majority.
    pub fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// How many of these voters must be reachable before a group may change to them: one more than
    /// a majority, so that the group can then lose one, or all if there are at most three.
    pub fn needed(&self) -> usize {
        ReplicaSet::needed_of(self.voters.len())
    }

    /// How many voters must be reachable before a group may change to a configuration with this
    /// many.
    pub(crate) fn needed_of(voters: usize) -> usize {
        (voters / 2 + 2).min(voters)
    }

    /// The replica on this node.
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        self.iter().find(|replica| replica.node() == node)
    }
}

/// The replicas of one group, as recorded in the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The configuration that the group's leader reported last.
    pub now: ReplicaSet,
    /// That leader's applied index. Only reports with a higher index are accepted.
    pub at: LogIndex,
    /// The target configuration. `None` if no change is pending.
    pub next: Option<ReplicaSet>,
}

impl Placement {
    /// The initial placement of a group.
    pub fn initial(voters: impl Iterator<Item = ReplicaId>) -> Placement {
        Placement { now: ReplicaSet::new(voters.collect(), Vec::new()), ..Placement::default() }
    }

    /// The single replica that a forced recovery assigned (`recovery`), until it has reported its
    /// configuration. Every other replica with a non-initial number comes from a report, which has
    /// a log index above 0.
    pub fn force_recovered(&self) -> Option<ReplicaId> {
        let is_new = |replica: &&ReplicaId| replica.number() != ReplicaNumber::INITIAL;
        match &self.now.voters[..] {
            [replica] if self.at == LogIndex(0) => Some(replica).filter(is_new).copied(),
            _ => None,
        }
    }

    /// The replica that a node has or will get.
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        let next = self.next.as_ref().and_then(|next| next.on(node));
        next.or_else(|| self.now.on(node))
    }

    /// Whether this node has the group's only replica.
    pub fn is_only_on(&self, node: NodeId) -> bool {
        self.now.iter().map(ReplicaId::node).eq([node])
    }

    /// Whether the group has or will get this replica.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.now.has(replica) || self.next.as_ref().is_some_and(|next| next.has(replica))
    }
}

/// A replica in a proposed configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PlannedReplica {
    /// An existing replica.
    Kept(ReplicaId),
    /// A new replica on this node. The metadata group assigns its number.
    New(NodeId),
}

impl PlannedReplica {
    /// Its node.
    pub fn node(self) -> NodeId {
        match self {
            PlannedReplica::Kept(replica) => replica.node(),
            PlannedReplica::New(node) => node,
        }
    }
}
