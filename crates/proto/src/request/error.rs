//! Why a request failed without a reply from the state machine, classified by what the caller can
//! do.
//!
//! Each kind has its own remedy: correct the request, retry, ask for something else, or check
//! whether the write was applied. The file or peer at fault is reported in logs and events, not in
//! the kind. An unknown outcome is never reported as another kind.
//!
//! Errors of the command itself (wrong type, not an integer) are replies (`Reply::Error`).

use crate::request::returned::Return;
use crate::values::stored_errors;
use serde::{Deserialize, Serialize};

/// The kind of a failure, which determines the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The request is invalid or exceeds a limit. Nothing was applied: correct it.
    Invalid,
    /// The write was never sent to a leader by the deadline: no quorum could be reached, or the
    /// session's tentative writes were not resolved. Nothing was applied: try again later.
    NoQuorum,
    /// The node has too many requests in flight, or the shard is moving to another leader. Nothing
    /// was applied: try again.
    Retry,
    /// The memory limit is reached, and the write would grow the data. Nothing was applied: delete
    /// keys, or add memory.
    OutOfMemory,
    /// The request ID of an idempotent write is older than those that the shard retains. The write
    /// is not applied now, but may have been applied earlier.
    Expired,
    /// The deadline passed after the write was sent to a leader. It may have been applied, may
    /// still be applied, or may never be. Or its reply could not be delivered.
    Unknown,
    /// The node is stopping, or the connection is gone.
    Closed,
    /// By the deadline, no replica was as up to date as the session or the staleness bound
    /// requires: retry, or relax the requirement.
    Behind,
    /// The command does not support the requested level. Nothing was applied: use a stronger level.
    Level,
    /// The disk of the node that would store the write is nearly full, and it would grow the data.
    /// Nothing was applied: make space, or delete keys.
    DiskFull,
    /// Nothing was applied, and the coordinator queues the request again. No client gets this kind.
    Returned(Return),
}

/// A request that ended without a reply from the state machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The kind, which determines the remedy.
    pub kind: ErrorKind,
    /// The cause and the remedy in one sentence, without an error code.
    pub message: String,
}

impl Failure {
    /// A failure of this kind with this message.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Failure {
        Failure { kind, message: message.into() }
    }

    /// The message as a frontend returns it to a client.
    pub fn client_message(&self) -> &str {
        stored_errors::for_client(&self.message)
    }

    /// The write would grow the data, and the memory limit is reached.
    pub fn out_of_memory() -> Failure {
        Failure::new(ErrorKind::OutOfMemory, stored_errors::OUT_OF_MEMORY)
    }

    /// The write would grow the data, and the disk is nearly full.
    pub fn disk_full() -> Failure {
        Failure::new(ErrorKind::DiskFull, stored_errors::DISK_FULL)
    }

    /// The reply to a write exceeds this limit, and is dropped.
    pub fn undeliverable(limit_bytes: usize) -> Failure {
        Failure::reply_dropped(&format!("it is larger than {limit_bytes} bytes"))
    }

    /// The reply to a write is dropped for this reason. It would have shown what was applied.
    pub fn reply_dropped(why: &str) -> Failure {
        let advice =
            "the write may have been applied; read before you retry, or use a request ID (WITH … ID)";
        Failure::new(ErrorKind::Unknown, format!("the reply was dropped, because {why}; {advice}"))
    }

    /// The write may or may not have been applied.
    pub fn unknown() -> Failure {
        Failure::new(ErrorKind::Unknown, stored_errors::UNKNOWN)
    }
}
