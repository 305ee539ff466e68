//! What a worker reports besides `proto::status`: the location of a key, and counts of batches.

use proto::ids::{LogIndex, NodeId};
use proto::request::returned::ReturnReason;
use serde::Serialize;
use std::time::Duration;

/// The data that `where KEY` shows.
#[derive(Clone, Debug, Serialize)]
pub struct KeyLocation {
    /// The key's hash slot.
    pub slot: u16,
    /// Its shard.
    pub shard: u32,
    /// The nodes that replicate the shard.
    pub replicas: Vec<NodeId>,
    /// Its leader, if one is known.
    pub leader: Option<NodeId>,
    /// The key in the local replica. `None` if this node has none.
    pub local: Option<LocalKey>,
}

/// A key in the local replica.
#[derive(Clone, Debug, Serialize)]
pub struct LocalKey {
    /// The last applied entry of the replica.
    pub applied: LogIndex,
    /// Whether the key is there.
    pub present: bool,
    /// Its version. For an absent key, that of its slot's newest deletion.
    pub version: u64,
    /// The version as text, because many JSON parsers lose precision on such large numbers.
    pub version_text: String,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_at_ms: Option<u64>,
    /// Bytes of its value, if it is a string.
    pub value_bytes: Option<usize>,
}

/// The counts of one worker, or of a node, since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchStats {
    /// Committed batches.
    pub batches: u64,
    /// Their time from the start to the commit.
    pub batch_time: Duration,
    /// Their requests.
    pub requests: u64,
    /// The time for which those have waited before their batch.
    pub queue_time: Duration,
    /// How often the programs of a batch were run.
    pub runs: u64,
    /// Aborted batches.
    pub aborts: u64,
    /// The values that other nodes have sent to the sequencer.
    pub copied_bytes: u64,
    /// The calls that it has shipped to them, and their answers.
    pub shipped_bytes: u64,
    /// The time for which a locked key has stopped the queue of a leader here.
    pub lock_wait: Duration,
    /// The requests of this node's clients that were returned, in the order of `ReturnReason::ALL`.
    pub returns: [u64; ReturnReason::ALL.len()],
    /// The requests that now wait for a batch.
    pub queued: u64,
    /// The shards that the sequencer now leaves out.
    pub unavailable_shards: u64,
    /// The large keys for which it now counts the cost of shipping.
    pub charged_keys: u64,
    /// The returned requests that now wait to be sent again.
    pub held: u64,
}

impl BatchStats {
    /// The sum of both.
    pub fn with(self, other: BatchStats) -> BatchStats {
        BatchStats {
            batches: self.batches + other.batches,
            batch_time: self.batch_time + other.batch_time,
            requests: self.requests + other.requests,
            queue_time: self.queue_time + other.queue_time,
            runs: self.runs + other.runs,
            aborts: self.aborts + other.aborts,
            copied_bytes: self.copied_bytes + other.copied_bytes,
            shipped_bytes: self.shipped_bytes + other.shipped_bytes,
            lock_wait: self.lock_wait + other.lock_wait,
            returns: std::array::from_fn(|at| self.returns[at] + other.returns[at]),
            queued: self.queued + other.queued,
            unavailable_shards: self.unavailable_shards + other.unavailable_shards,
            charged_keys: self.charged_keys + other.charged_keys,
            held: self.held + other.held,
        }
    }
}
