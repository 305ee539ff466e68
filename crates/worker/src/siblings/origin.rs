//! The messages with which a node's workers number their tentative writes as one origin.

use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::log::tentative::PendingWatermark;

/// A message about the origin's numbers between two workers.
#[derive(Debug)]
pub enum OriginMessage {
    /// To the first worker: the sender was idle, and has a write to accept.
    NumbersWanted,
    /// To the first worker: the progress of the sender's own writes.
    Report(OriginReport),
    /// From the first worker: the receiver is active, and may use the numbers after this one.
    NumbersGranted(u64),
    /// From the first worker: a write with this number is fsynced on some worker.
    Numbered(u64),
    /// From the first worker: the fsynced writes up to this number may become visible.
    Release(u64),
}

/// One worker's report on its writes.
#[derive(Debug, Default)]
pub struct OriginReport {
    /// `None` if the worker is idle.
    pub progress: Option<Progress>,
    /// The resolved writes were resolved by this time.
    pub at: Timestamp,
    /// Whether that time may be too early, because a state is lost (`lost_state`).
    pub awaits_time: bool,
    /// The shards that have the other released ones, each with its newest number.
    pub unresolved: Vec<(GroupId, u64)>,
}

/// How far the writes of an active worker are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All writes up to this number are fsynced, and the worker uses no more numbers up to it.
    pub synced: u64,
    /// All up to this number are released.
    pub durable: u64,
    /// All up to this number are resolved.
    pub resolved: u64,
}

/// The pending watermark of a batch, on its way through the workers.
#[derive(Debug)]
pub struct Prefix {
    /// The node to which the batch was sent.
    pub peer: NodeId,
    /// The worker that has sent the batch.
    pub sender: CoreId,
    /// The watermark, with the writes of the workers that it has passed.
    pub pending: PendingWatermark,
}
