//! Counts the work of the sequencer, and the waits for its locks.

use proto::returned::ReturnReason;
use std::time::Duration;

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
