//! Raft messages, entries and configurations, independent of the Raft library's types.

use crate::ids::{LogIndex, NodeId, ReplicaId, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The kinds of Raft messages. Some never travel between nodes, and `consensus` rejects those
/// (`docs/internals/consensus.md`, rule 7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs)] // Raft's own names
pub enum ConsensusKind {
    Append,
    AppendResponse,
    RequestVote,
    RequestVoteResponse,
    RequestPreVote,
    RequestPreVoteResponse,
    Heartbeat,
    HeartbeatResponse,
    ReadIndex,
    ReadIndexResponse,
    TimeoutNow,
    TransferLeader,
}

/// A Raft message, in our own type. Snapshots are not among them: they travel as
/// [`SnapshotStep`](super::SnapshotStep)s.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)] // Raft's own names (Ongaro 2014, fig. 3.1; etcd's message fields)
pub struct ConsensusMessage {
    pub kind: ConsensusKind,
    pub term: Term,
    pub log_term: Term,
    pub index: LogIndex,
    pub commit: LogIndex,
    pub commit_term: Term,
    pub reject: bool,
    pub reject_hint: LogIndex,
    pub request_snapshot: LogIndex,
    pub priority: i64,
    pub context: Bytes,
    pub entries: Vec<ConsensusEntry>,
}

impl ConsensusMessage {
    /// A message without entries, whose other fields are zero.
    #[inline]
    pub fn new(kind: ConsensusKind, term: Term, index: LogIndex, commit: LogIndex) -> ConsensusMessage {
        ConsensusMessage {
            kind,
            term,
            log_term: Term(0),
            index,
            commit,
            commit_term: Term(0),
            reject: false,
            reject_hint: LogIndex(0),
            request_snapshot: LogIndex(0),
            priority: 0,
            context: Bytes::new(),
            entries: Vec::new(),
        }
    }
}

/// One entry of a group's Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsensusEntry {
    /// Its index.
    pub index: LogIndex,
    /// The term of the leader that appended it.
    pub term: Term,
    /// The type of its bytes.
    pub kind: EntryKind,
    /// A `LogEntry`, a configuration change, or nothing (an entry of the library's own).
    pub data: Bytes,
    /// The library's context of a configuration change.
    pub context: Bytes,
}

/// The type of an entry's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    /// A `LogEntry`, or empty.
    Normal,
    /// A simple configuration change.
    ConfigurationChange,
    /// A joint configuration change.
    ConfigurationChangeV2,
}

/// The Raft configuration of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Voting replicas.
    pub voters: Vec<ReplicaId>,
    /// Voting replicas of the outgoing half of a joint configuration.
    pub voters_outgoing: Vec<ReplicaId>,
    /// Non-voting replicas.
    pub learners: Vec<ReplicaId>,
    /// Outgoing voters that become learners.
    pub learners_next: Vec<ReplicaId>,
    /// Whether the group leaves the joint configuration by itself. Always false here
    /// (`docs/internals/consensus.md`, rule 10).
    pub auto_leave: bool,
}

impl Configuration {
    /// All replicas.
    fn all(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let all = [&self.voters, &self.voters_outgoing, &self.learners, &self.learners_next];
        all.into_iter().flatten().copied()
    }

    /// Whether it names this replica.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.all().any(|known| known == replica)
    }

    /// The replica on this node. Of several, the newest.
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.all().filter(|replica| replica.node() == node).max()
    }
}
