//! The sequencer does not copy a large value of another node. It *ships* a program's commands to
//! the leader of that shard, which runs them on a clone and keeps nothing
//! (`docs/internals/transactions.md`, *Shipped calls*).

use crate::hlc::Timestamp;
use crate::ids::GroupId;
use crate::log::batch::BatchId;
use crate::ops::{Step, Write};
use crate::peer::sequencer::FetchedItem;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Call {
    /// The operation.
    pub step: Step,
    /// Its other keys that exist, each with its encoded item.
    pub operands: Vec<(Bytes, Bytes)>,
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallResult {
    /// The reply.
    pub reply: Reply,
    /// What a script's budget pays for it.
    pub units: u64,
    /// What counts toward the work limit of a transaction.
    pub work: u64,
    /// By how much it has grown the value.
    pub grown_bytes: i64,
    /// For a write of several keys: the writes of one key each that store its result. Each has
    /// whether it takes its keyspace notification from the command.
    pub effects: Vec<(Write, bool)>,
}

/// All calls of one run on one key, or on a shard that is locked as a whole.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Calls {
    /// The key; `None` for the shard, whose calls are the run's writes and its listings of keys.
    pub key: Option<Bytes>,
    /// In order. Without any, the answer has only the size or the copy.
    pub calls: Vec<Call>,
    /// How many of them an earlier answer has had.
    pub known: u32,
}

/// The sequencer's request to a shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallsWanted {
    /// The batch. The outcomes of earlier ones are applied first.
    pub batch: BatchId,
    /// Counts the batch's requests.
    pub number: u32,
    /// The state must be at least this new.
    pub since: Timestamp,
    /// The time at which the calls run.
    pub time: Timestamp,
    /// The calls.
    pub targets: Vec<Calls>,
}

/// The answer to one element of [`CallsWanted::targets`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// The key is absent or small.
    Copy(FetchedItem),
    /// The calls were run.
    Results {
        /// The version of the key; zero for a shard.
        version: Timestamp,
        /// The size of its value.
        bytes: u64,
        /// For the first calls.
        results: Vec<CallResult>,
        /// Whether the next call has a result that is too large to send.
        needs_copy: bool,
    },
}

/// A shard's reply to [`CallsWanted`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answers {
    /// The shard.
    pub shard: GroupId,
    /// As in the request.
    pub batch: BatchId,
    /// As in the request.
    pub number: u32,
    /// The time of its state.
    pub as_of: Timestamp,
    /// The last batch whose sub-batch it has applied, and when.
    pub previous: Option<(BatchId, Timestamp)>,
    /// The size of its data.
    pub shard_bytes: u64,
    /// For as many of the first targets as fit.
    pub answers: Vec<Answer>,
}

impl Call {
    /// A call without operands.
    pub fn of(step: Step) -> Call {
        Call { step, operands: Vec::new() }
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        self.step.weight_bytes()
            + self.operands.iter().map(|(key, item)| key.len() + item.len()).sum::<usize>()
    }
}

impl CallResult {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        16 + self.reply.weight_bytes()
            + self.effects.iter().map(|(write, _)| write.weight_bytes()).sum::<usize>()
    }
}

impl Calls {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        16 + self.key.as_ref().map_or(0, Bytes::len)
            + self.calls.iter().map(Call::weight_bytes).sum::<usize>()
    }
}

impl Answer {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Answer::Copy(item) => item.weight_bytes(),
            Answer::Results { results, .. } => {
                24 + results.iter().map(CallResult::weight_bytes).sum::<usize>()
            }
        }
    }
}
