//! The outcomes of requests that several components return.

use proto::ids::NodeId;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::request::returned::ReturnReason;
use proto::request::timing::Execution;
use proto::values::reply::Reply;

/// A reply for which no shard is needed.
pub fn plain(reply: Reply) -> Outcome {
    Outcome::Done { reply, certificate: no_certificate() }
}

/// The certificate of a reply that is not about a single key.
pub(crate) fn no_certificate() -> Certificate {
    Certificate::default()
}

/// The error when a read timed out or no node received a write.
pub fn no_quorum() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "no quorum of the shard's replicas was reachable before the deadline; nothing was applied: retry, or check the nodes with `quartet status`",
    )
}

/// The error when no replica caught up in time.
pub fn behind() -> Failure {
    Failure::new(
        ErrorKind::Behind,
        "no reachable replica has caught up with the session or the staleness bound; nothing was applied: retry, or use a weaker consistency level",
    )
}

/// The error for a request that was returned for this reason until its time ran out.
pub fn failure_for(reason: ReturnReason) -> Failure {
    match reason {
        ReturnReason::Locked => Failure::new(
            ErrorKind::NoQuorum,
            "a key is locked by a cross-shard transaction that has not ended in time; nothing was applied: retry, or check shard 0 and the nodes with `quartet status`",
        ),
        ReturnReason::Busy => Failure::new(
            ErrorKind::Retry,
            "overloaded: scripts or cross-shard requests arrive faster than the cluster can execute them; nothing was applied: retry with backoff, or reduce the request rate",
        ),
        ReturnReason::Follows | ReturnReason::NeedsSequencer | ReturnReason::Unavailable => no_quorum(),
    }
}

/// The error for a request that has waited until its deadline for room for its reply.
pub fn no_room_for_reply() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "the memory for replies was full until the deadline; nothing was applied: retry with a longer deadline or none, or read less at a time",
    )
}

/// Why a write that grows the data is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrowthRejection {
    /// The memory limit is reached.
    ForMemory,
    /// The disk is nearly full.
    ForDisk,
}

impl GrowthRejection {
    /// The failure that the client receives.
    pub fn failure(self) -> Failure {
        match self {
            GrowthRejection::ForMemory => Failure::out_of_memory(),
            GrowthRejection::ForDisk => Failure::disk_full(),
        }
    }
}

/// Fills in the serving node and its execution. Replicated outcomes omit both, so that replicas
/// stay identical.
pub fn served_by(outcome: Outcome, me: NodeId, execution: Execution) -> Outcome {
    match outcome {
        Outcome::Done { reply, certificate } => {
            Outcome::Done { reply, certificate: Certificate { served_by: me, execution, ..certificate } }
        }
        failed @ Outcome::Failed(_) => failed,
    }
}
