//! The outcome of a request, and the certificate of its reply.

use crate::hlc::Timestamp;
use crate::ids::{GroupId, NodeId};
use crate::log::tentative::{Dot, Dots};
use crate::request::error::{ErrorKind, Failure};
use crate::request::level::Level;
use crate::request::returned::Return;
use crate::request::timing::{Execution, WaitCause};
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The value version and the point in time that a reply reflects (`docs/internals/writes.md`,
/// *Certificates*).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The commit timestamp of the value that was read or written. For an absent key, its slot's
    /// newest deletion; for a command of several keys, zero.
    pub version: Timestamp,
    /// For a linearizable read, the commit timestamp of the last entry that the serving replica had
    /// applied. For a sequential read, its place in the one order of the cluster, which is its
    /// session's time after it. For a strong write, its own commit timestamp. Below sequential, the
    /// replica's safe time.
    pub as_of: Timestamp,
    /// The node whose state served the request.
    pub served_by: NodeId,
    /// How that node executed it. Only frames carry this (`wire::shared_headers`).
    #[serde(skip)]
    pub execution: Execution,
}

/// Whether a reply depends only on committed state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It reflects only committed state.
    #[default]
    Committed,
    /// It depends on an unresolved tentative write.
    Tentative,
}

impl State {
    /// The name in every frontend.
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
    /// Keys that existed.
    pub hits: u64,
    /// Keys that did not exist.
    pub misses: u64,
}

impl Lookups {
    /// Counts one lookup as a hit or a miss.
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

/// Metadata about a completed request, for its session and its client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Achieved {
    /// The level of the ladder that was achieved.
    pub level: Level,
    /// Whether everything that it wrote or shows is committed.
    pub state: State,
    /// The dot of a tentative write. For a command over several keys, the last one.
    pub dot: Option<Dot>,
    /// The tentative writes on which the reply depends, without those that the coordinator's
    /// watermarks cover.
    pub dots: Dots,
    /// The maximum age of the state that served the request, in milliseconds, within the accuracy
    /// of the nodes' clocks. 0 for writes and linearizable reads.
    pub age_ms: u64,
    /// For a sequential read of one slot, the safe time of the state that served it. The reply
    /// holds from its `as_of`, which may be much earlier, up to this time.
    pub safe: Timestamp,
    /// The token of the session after the request, if the client asked for it.
    pub token: Option<String>,
    /// The shards that committed a part of a strong write, each with its commit timestamp. Empty
    /// unless some client of the coordinator uses `CLIENT TRACKING`.
    pub commits: Box<[(GroupId, Timestamp)]>,
    /// Whether the request was part of a batch. The shards then apply it after the time in
    /// `commits`, together with the requests of other clients.
    pub is_batched: bool,
    /// The keys that it wrote in that batch, if `commits` is not empty. Some may be missing.
    pub batched_keys: Option<Box<WrittenKeys>>,
    /// For a request with scripts and `Request::lists_reads`; `None` if the list is not available.
    pub script_reads: Option<Box<ScriptReads>>,
    /// What it has mostly waited for.
    pub waited_for: WaitCause,
}

/// The stored names of the keys that a request with scripts has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScriptReads(pub Vec<Bytes>);

/// The keys that a request has written in a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrittenKeys(pub Vec<WrittenKey>);

/// A key that a request has written in a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenKey {
    /// Its stored name.
    pub key: Bytes,
    /// How many requests of the batch have written it.
    pub writers: u32,
}

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// The reply is from an applied entry, a confirmed read, or a replica's state. It can be an
    /// error of the command itself.
    Done {
        /// The command's reply.
        reply: Reply,
        /// The version and the time that the reply reflects.
        certificate: Certificate,
    },
    /// The request failed without a reply from the state machine.
    Failed(Failure),
}

impl Outcome {
    /// The outcome of a returned request.
    pub fn returned(record: Return) -> Outcome {
        Outcome::Failed(Failure::new(ErrorKind::Returned(record), ""))
    }

    /// The record, if the request was returned.
    #[inline]
    pub fn as_return(&self) -> Option<Return> {
        match self {
            Outcome::Failed(Failure { kind: ErrorKind::Returned(record), .. }) => Some(*record),
            _ => None,
        }
    }

    /// How it was executed, as far as that is known.
    #[inline]
    pub fn execution(&self) -> Execution {
        match self {
            Outcome::Done { certificate, .. } => certificate.execution,
            Outcome::Failed(_) => Execution::default(),
        }
    }

    /// The approximate size in bytes of the reply or of the error message.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Outcome::Done { reply, .. } => reply.weight_bytes(),
            Outcome::Failed(failure) => failure.message.len(),
        }
    }
}
