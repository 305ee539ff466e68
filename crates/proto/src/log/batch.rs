//! A batch of cross-shard requests and its two-phase commit (`docs/internals/transactions.md`).
//!
//! The sequencer sends each participating shard its *sub-batch*. The shard logs the sub-batch,
//! which locks its keys, and votes. One entry of the home shard commits the batch. The other shards
//! then log the outcome, which applies their sub-batches and releases the locks.

use crate::hlc::Timestamp;
use crate::ids::{GroupId, NodeId};
use crate::log::entry::{ChannelPosition, ClientRequestId};
use crate::log::tentative::Dots;
use crate::ops::{Step, Watch, Write};
use crate::peer::subscribers::Publication;
use crate::request::outcome::Outcome;
use crate::request::timing::Execution;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Identifies a batch. IDs are totally ordered, so a shard needs only the greatest ID with an
/// outcome to recognise a delayed sub-batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BatchId {
    /// The sequencer's clock when it formed the batch, or later if it knows a greater ID.
    pub time: Timestamp,
    /// The sequencer's node.
    pub node: NodeId,
}

/// One shard's sub-batch. A later attempt replaces the sub-batch, and keeps its locks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SubBatch {
    /// The batch.
    pub id: BatchId,
    /// Counts the sub-batches of this batch that were sent to this shard, from 1.
    pub attempt: u32,
    /// The time at which the batch runs in all shards: expiries are evaluated at it and count from
    /// it.
    pub time: Timestamp,
    /// Whether all keys of the shard are locked, and not only those that the sub-batch names.
    pub locks_shard: bool,
    /// The keys that the batch's programs have used. The vote returns their versions.
    pub reads: Vec<Bytes>,
    /// The watched keys of all requests.
    pub watches: Vec<Watch>,
    /// The writes of the programs. They are applied first.
    pub effects: Vec<Effect>,
    /// The tentative writes on which the effects depend.
    pub sources: Dots,
    /// The commands of the other requests. The vote returns their replies.
    pub steps: Vec<Step>,
    /// If present, this attempt is the previous one with a further chunk of its staged values. It
    /// does not repeat the other fields.
    pub chunk: Option<StagedChunk>,
    /// Whether it is accepted at the memory limit too. Only its message carries this.
    #[serde(skip)]
    pub may_pass_memory_limit: bool,
    /// How much its steps may cost. Only `BatchMessage::PrepareFraction` carries this.
    #[serde(skip)]
    pub fraction: LimitFraction,
    /// How much it may grow the data, if its batch could be divided. Only
    /// `BatchMessage::PrepareDivisible` carries this.
    #[serde(skip)]
    pub most_growth_bytes: Option<u64>,
}

/// The fraction of a transaction's limits on work and replies that one sub-batch may use.
///
/// One node may hold all the shards of a batch, so the sub-batches divide these limits among them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitFraction {
    other_sub_batches: u16,
}

impl LimitFraction {
    /// The limits themselves.
    pub const WHOLE: LimitFraction = LimitFraction { other_sub_batches: 0 };

    /// The fraction of each of this many sub-batches.
    pub fn one_of(sub_batches: usize) -> LimitFraction {
        LimitFraction { other_sub_batches: u16::try_from(sub_batches.saturating_sub(1)).unwrap_or(u16::MAX) }
    }

    /// The number of sub-batches that divide the limits.
    pub fn sub_batches(self) -> usize {
        usize::from(self.other_sub_batches) + 1
    }

    /// Whether this fraction allows more than the other.
    pub fn exceeds(self, other: LimitFraction) -> bool {
        self.other_sub_batches < other.other_sub_batches
    }
}

/// A chunk of the values that a sub-batch's effects refer to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StagedChunk {
    /// Encoded records, which continue those of the previous chunk.
    pub records: Bytes,
    /// Whether it completes the last value.
    pub is_last: bool,
}

/// A value that is too large for its effect, and follows the sub-batch in chunks.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct StagedValue {
    /// Its position among the staged values of the sub-batch.
    pub index: u32,
    /// The memory that it uses.
    pub bytes: u64,
}

/// A write that a program has made, within one shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// The write.
    pub write: Write,
    /// The cross-shard command whose result the write stores. It names the keyspace notification,
    /// and determines whether the write is allowed at the memory limit.
    pub cause: Option<Box<Write>>,
    /// If present, the write stores a placeholder, which this value replaces at once.
    pub staged: Option<StagedValue>,
}

/// A shard's vote for its sub-batch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Vote {
    /// The time of the state that the vote reflects. It includes the sub-batch.
    pub as_of: Timestamp,
    /// For each key of `reads`, its version at the batch's time; `None` if it is absent.
    pub versions: Vec<Option<Timestamp>>,
    /// The indexes of the watches whose keys have changed.
    pub changed_watches: Vec<u32>,
    /// The indexes of the watches whose keys the sub-batch's own writes leave as they are.
    pub unwritten_watches: Vec<u32>,
    /// The reply of each step.
    pub replies: Vec<Reply>,
    /// The execution of each step, or of none. Only frames carry this (`wire::shared_headers`).
    #[serde(skip)]
    pub executions: Vec<Execution>,
    /// Whether errors replace some replies, because all together exceed the sub-batch's fraction.
    pub is_truncated: bool,
    /// Whether chunks of staged values are missing. The replies are then not final.
    pub needs_chunks: bool,
    /// Whether a key may have expired after the batch's time and before it was locked, or was
    /// written then and has its time to live read. The batch then needs a later time.
    pub is_late: bool,
    /// The last committed batch in which the shard took part, and when it applied its sub-batch.
    pub previous: Option<(BatchId, Timestamp)>,
    /// The tentative writes on which the locked keys depend.
    pub dots: Dots,
    /// The time by which their other dependencies were resolved.
    pub resolved_by: Timestamp,
}

/// Why a shard's leader did not log a sub-batch, or does not vote for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SubBatchRejection {
    /// The shard has the outcome of this batch, whose ID is not smaller.
    Outdated(BatchId),
    /// The sub-batch would grow the data, and the memory limit is reached.
    OutOfMemory,
    /// The sub-batch would grow the data, and the disk is nearly full.
    DiskFull,
    /// The steps exceed their fraction of the work limit. This is the error for the client.
    TooMuchWork(Reply),
    /// The shard has the part of a transaction without a sequencer, which may be waiting for
    /// the batch's locks in another shard.
    Busy,
    /// The sub-batch is logged, but one of its steps exceeds a limit. This is the error for the
    /// client. Only a shard that follows the rules of `Versions::EXACT_REPLIES` sends it.
    Aborted(Reply),
    /// The sub-batch may grow the data by more than its `most_growth_bytes`.
    TooMuchGrowth,
}

/// The entry of the home shard that commits a batch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BatchCommit {
    /// The batch.
    pub id: BatchId,
    /// The shards that have logged a sub-batch.
    pub participants: Vec<GroupId>,
    /// The outcome of each request, for the dedup table, in the order of the write channels.
    #[serde(with = "crate::log::logged_replies")]
    pub outcomes: Vec<(ChannelPosition, Outcome)>,
    /// The Pub/Sub messages of the requests.
    pub messages: Vec<Publication>,
    /// The request IDs that it uses, each with the index of its outcome. Only
    /// `LogEntry::IdentifiedCommit` stores them.
    #[serde(skip)]
    pub request_ids: Vec<(u32, ClientRequestId)>,
}

impl SubBatch {
    /// Its writes, in the order in which they are applied.
    pub fn writes(&self) -> impl Iterator<Item = &Write> {
        self.effects.iter().map(|effect| &effect.write).chain(self.steps.iter().filter_map(Step::as_write))
    }

    /// The writes that have request IDs, with their indexes among the steps.
    pub fn identified_writes(&self) -> impl Iterator<Item = (usize, &Write, &ClientRequestId)> {
        self.steps.windows(2).enumerate().filter_map(|(index, pair)| match pair {
            [Step::Write(write), Step::RequestId(id)] => Some((index, write, id)),
            _ => None,
        })
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        96 + self.reads.iter().map(|key| 8 + key.len()).sum::<usize>()
            + self.watches.iter().map(Watch::weight_bytes).sum::<usize>()
            + self.effects.iter().map(Effect::weight_bytes).sum::<usize>()
            + self.steps.iter().map(Step::weight_bytes).sum::<usize>()
            + self.chunk.as_ref().map_or(0, |chunk| chunk.records.len())
    }
}

impl Effect {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        self.write.weight_bytes() + self.cause.as_ref().map_or(0, |cause| cause.weight_bytes())
    }
}

impl Vote {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        10 * self.versions.len() + self.replies.iter().map(Reply::weight_bytes).sum::<usize>()
    }
}

impl BatchCommit {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        let message = |message: &Publication| 16 + message.channel.len() + message.message.len();
        64 + 4 * self.participants.len()
            + self.outcomes.iter().map(|(_, outcome)| 48 + outcome.weight_bytes()).sum::<usize>()
            + self.messages.iter().map(message).sum::<usize>()
            + self.request_ids.iter().map(|(_, id)| 32 + id.client.len()).sum::<usize>()
    }
}
