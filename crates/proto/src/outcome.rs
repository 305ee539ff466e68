//! How a request ended, and the certificate of its answer.

use crate::error::Failure;
use crate::hlc::Timestamp;
use crate::ids::{GroupId, NodeId};
use crate::level::Level;
use crate::reply::Reply;
use crate::tentative::{Dot, Dots};
use serde::{Deserialize, Serialize};

/// The moment and the value that a reply stands for (`docs/internals/protocol.md`, *Certificates*).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The commit timestamp of the value that was read or written. For an absent key, its slot's
    /// newest deletion; for a command of several keys, zero.
    pub version: Timestamp,
    /// For a linearizable read, the commit timestamp of the last entry that the leader had applied.
    /// For a sequential read, its place in the one order of the cluster, which is its session's
    /// time after it. For a strong write, its own commit timestamp. Below sequential, the replica's
    /// safe time.
    pub as_of: Timestamp,
    /// The node whose state answered.
    pub served_by: NodeId,
}

/// Whether an answer rests on the log alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It shows committed state and nothing else.
    #[default]
    Committed,
    /// It rests on a tentative write that is not resolved yet.
    Tentative,
}

impl State {
    /// The name on every front.
    pub fn name(self) -> &'static str {
        match self {
            State::Committed => "committed",
            State::Tentative => "tentative",
        }
    }
}

/// Keys that a command looked up, as Redis's statistics count them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lookups {
    /// Keys that were there.
    pub hits: u64,
    /// Keys that were not.
    pub misses: u64,
}

impl Lookups {
    /// Counts one more key, which was there or not.
    pub fn add(&mut self, is_there: bool) {
        self.hits += u64::from(is_there);
        self.misses += u64::from(!is_there);
    }

    /// Adds these counts.
    pub fn join(&mut self, other: Lookups) {
        self.hits += other.hits;
        self.misses += other.misses;
    }
}

/// The result of a request beyond its reply, for its session and its client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Achieved {
    /// The rung of the ladder that was met.
    pub level: Level,
    /// Whether everything that it wrote or shows is committed.
    pub state: State,
    /// The dot of a tentative write. For a command over several keys, the last one.
    pub dot: Option<Dot>,
    /// The tentative writes on which the answer depends, without those that the coordinator's
    /// watermarks cover.
    pub dots: Dots,
    /// How old the state that answered was at most, in milliseconds, as far as the nodes' clocks
    /// can be trusted. 0 for a write, and for a linearizable read.
    pub age_ms: u64,
    /// The token of the session after the request, if the client asked for it.
    pub token: Option<String>,
    /// The shards that committed a part of a strong write, each with its commit timestamp. Empty
    /// unless some client of the coordinator uses `CLIENT TRACKING`.
    pub commits: Vec<(GroupId, Timestamp)>,
}

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// The answer comes from an applied entry, a proven read, or a replica's state. The reply may
    /// be an error of the command's own.
    Done {
        /// The command's reply.
        reply: Reply,
        /// The moment and the value that it stands for.
        certificate: Certificate,
    },
    /// The request got no reply from the state.
    Failed(Failure),
}
