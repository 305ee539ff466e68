//! Requests for the sequencer, and its messages (`docs/internals/transactions.md`).
//!
//! The sequencer runs at the leader of the home shard. It executes all requests whose keys are in
//! several shards, in batches (`batch`).

use crate::hlc::Timestamp;
use crate::ids::GroupId;
use crate::log::batch::{BatchId, LimitFraction, SubBatch, SubBatchRejection, Vote};
use crate::log::tentative::Dots;
use crate::ops::{Step, Watch};
use crate::peer::shipped::{Answer, Answers, Calls, CallsWanted};
use crate::request::outcome::{Outcome, WrittenKey};
use crate::request::script::Program;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The group of shard 0, whose log commits the batches.
pub const HOME: GroupId = GroupId(1);

/// Identifies a coordinator's write channel to the sequencer wherever a group identifies a channel.
/// The metadata group has no write channel, so its ID is free.
pub const SEQUENCER_CHANNEL: GroupId = GroupId::METADATA;

/// A request that the sequencer executes atomically.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum CrossShardRequest {
    /// Operations that each stay within a shard, and so need only an order. The reply is an array
    /// with the reply of each step.
    Steps {
        /// If one of these keys has changed, nothing happens, and the reply is nil.
        watches: Vec<Watch>,
        /// The operations in order, each with its shard. A Pub/Sub message names the home shard.
        steps: Vec<(GroupId, Step)>,
    },
    /// Scripts, or commands that pass data between shards. The sequencer runs them on copies of the
    /// keys.
    Program(Program),
}

/// The sequencer's reply to one request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SequencerReply {
    /// The request's number in its write channel.
    pub number: u64,
    /// How the request ended.
    pub outcome: Outcome,
    /// The tentative writes on which the client depends from now on.
    pub dots: Dots,
    /// The shards that the request wrote.
    pub written: Vec<GroupId>,
    /// The keys that it wrote, if its coordinator has asked for them.
    pub keys: Vec<WrittenKey>,
}

/// A message between the sequencer and a shard's leader. Any of them may be lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum BatchMessage {
    /// To a shard: log this sub-batch and vote.
    Prepare(Box<SubBatch>),
    /// To the sequencer: the reply to `Prepare`.
    Vote {
        /// The shard that votes.
        shard: GroupId,
        /// The batch.
        id: BatchId,
        /// The attempt of the sub-batch.
        attempt: u32,
        /// The vote, if the sub-batch is logged.
        vote: Result<Box<Vote>, SubBatchRejection>,
    },
    /// To a shard: the batch has ended.
    Outcome {
        /// The batch.
        id: BatchId,
        /// Its commit time; `None` if it will never commit.
        committed: Option<Timestamp>,
    },
    /// To the home shard: a shard has held its locks for a while.
    OutcomeWanted {
        /// The shard that asks.
        shard: GroupId,
        /// The batch.
        id: BatchId,
    },
    /// To a shard that has asked: the sequencer is still working on this batch.
    Running(BatchId),
    /// To a shard: the sequencer waits for its node's replica, which needs the commit index.
    CommitIndexWanted,
    /// To a shard: the sequencer needs these keys, and its node has no usable replica.
    ItemsWanted {
        /// The state must be at least this new.
        since: Timestamp,
        /// The keys, each with the part of its value that suffices.
        keys: Vec<(Bytes, Option<Excerpt>)>,
    },
    /// To the sequencer: the reply to `ItemsWanted`, for as many keys as fit.
    Items {
        /// The shard.
        shard: GroupId,
        /// The time of its state.
        as_of: Timestamp,
        /// The keys, each with the excerpt that was requested, and its item.
        items: Vec<(Bytes, Option<Excerpt>, FetchedItem)>,
    },
    /// To a shard: the sequencer needs all its keys.
    PageWanted {
        /// Whether that includes the databases other than 0.
        all_databases: bool,
        /// The state must be at least this new.
        since: Timestamp,
        /// The `SCAN` cursor at which the page begins.
        cursor: u64,
    },
    /// To the sequencer: the reply to `PageWanted`.
    Page {
        /// As in the request.
        all_databases: bool,
        /// The shard.
        shard: GroupId,
        /// The time of its state.
        as_of: Timestamp,
        /// The cursor at which the page begins.
        cursor: u64,
        /// The cursor of the next page; `None` after the shard's last one.
        next: Option<u64>,
        /// The keys with their items.
        items: Vec<(Bytes, FetchedItem)>,
    },
    /// To a shard: the sequencer needs a chunk of a `FetchedItem::Pinned`.
    ChunkWanted(ChunkId),
    /// To the sequencer: the reply to `ChunkWanted`.
    Chunk {
        /// The shard.
        shard: GroupId,
        /// As in the request.
        id: ChunkId,
        /// The encoded records; `None` if the leader does not have the item pinned.
        records: Option<Bytes>,
        /// The offset of the next chunk; `None` after the last one.
        next: Option<u64>,
    },
    /// To all nodes: the sequencer is transferring a large value, so requests take longer.
    Transferring,
    /// Like `Prepare`, for a sub-batch that is accepted at the memory limit too.
    PrepareAtLimit(Box<SubBatch>),
    /// To a shard: run these calls on clones of its values.
    CallsWanted(Box<CallsWanted>),
    /// To the sequencer: the reply to `CallsWanted`.
    Answers(Box<Answers>),
    /// Like `Prepare`, for a sub-batch that divides the limits with others. Since protocol 16.
    PrepareFraction {
        /// The sub-batch.
        sub_batch: Box<SubBatch>,
        /// Its fraction.
        fraction: LimitFraction,
        /// Whether it is accepted at the memory limit too.
        may_pass_memory_limit: bool,
    },
    /// Like `PrepareFraction`, for a batch of several requests in a cluster with a memory limit.
    PrepareDivisible {
        /// The sub-batch.
        sub_batch: Box<SubBatch>,
        /// Its fraction.
        fraction: LimitFraction,
        /// How much it may grow the data.
        most_growth_bytes: u64,
    },
}

/// The digest of an item's key, version and value. A `u128` would enlarge all messages by its
/// alignment.
pub type ItemDigest = [u8; 16];

/// Identifies a chunk of a pinned item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkId {
    /// The item.
    pub digest: ItemDigest,
    /// The index of the chunk's first element.
    pub offset: u64,
}

/// The part of a value that `LMOVE`, `SMOVE` and `MSETNX` need. Only sequencers of the previous
/// release ask for one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// This many elements at each end of a list.
    pub ends: u32,
    /// These members of a set.
    pub members: Vec<Bytes>,
}

/// The item of a key, as a shard sends it to the sequencer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FetchedItem {
    /// The key does not exist.
    Absent,
    /// The encoded item.
    Encoded(Bytes),
    /// The value exceeds `MAX_TRANSFERRED_BYTES`.
    TooLarge,
    /// The digest of a large item, which the leader keeps for the sequencer to fetch in chunks.
    Pinned(ItemDigest),
}

impl CrossShardRequest {
    /// Its watched keys.
    pub fn watches(&self) -> &[Watch] {
        match self {
            CrossShardRequest::Steps { watches, .. } => watches,
            CrossShardRequest::Program(program) => &program.watches,
        }
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            CrossShardRequest::Steps { watches, steps } => {
                64 + watches.iter().map(Watch::weight_bytes).sum::<usize>()
                    + steps.iter().map(|(_, step)| step.weight_bytes()).sum::<usize>()
            }
            CrossShardRequest::Program(program) => program.weight_bytes(),
        }
    }
}

impl BatchMessage {
    /// The message that carries a sub-batch, with those of its fields that are not logged.
    pub fn prepare(sub_batch: Box<SubBatch>) -> BatchMessage {
        let SubBatch { fraction, may_pass_memory_limit, .. } = *sub_batch;
        if let Some(most_growth_bytes) = sub_batch.most_growth_bytes {
            BatchMessage::PrepareDivisible { sub_batch, fraction, most_growth_bytes }
        } else if fraction != LimitFraction::WHOLE {
            BatchMessage::PrepareFraction { sub_batch, fraction, may_pass_memory_limit }
        } else if may_pass_memory_limit {
            BatchMessage::PrepareAtLimit(sub_batch)
        } else {
            BatchMessage::Prepare(sub_batch)
        }
    }

    /// The reverse of [`BatchMessage::prepare`]. Any other message is returned as the error.
    pub fn into_sub_batch(self) -> Result<Box<SubBatch>, BatchMessage> {
        let (mut sub_batch, fraction, may_pass_memory_limit) = match self {
            BatchMessage::Prepare(sub_batch) => (sub_batch, LimitFraction::WHOLE, false),
            BatchMessage::PrepareAtLimit(sub_batch) => (sub_batch, LimitFraction::WHOLE, true),
            BatchMessage::PrepareFraction { sub_batch, fraction, may_pass_memory_limit } => {
                (sub_batch, fraction, may_pass_memory_limit)
            }
            BatchMessage::PrepareDivisible { mut sub_batch, fraction, most_growth_bytes } => {
                sub_batch.most_growth_bytes = Some(most_growth_bytes);
                (sub_batch, fraction, false)
            }
            other => return Err(other),
        };
        sub_batch.fraction = fraction;
        sub_batch.may_pass_memory_limit = may_pass_memory_limit;
        Ok(sub_batch)
    }

    /// The sub-batch that this message carries.
    pub fn sub_batch(&self) -> Option<&SubBatch> {
        match self {
            BatchMessage::Prepare(sub_batch)
            | BatchMessage::PrepareAtLimit(sub_batch)
            | BatchMessage::PrepareFraction { sub_batch, .. }
            | BatchMessage::PrepareDivisible { sub_batch, .. } => Some(sub_batch),
            _ => None,
        }
    }

    /// The approximate size in bytes, without the fields that every message has.
    pub fn weight_bytes(&self) -> usize {
        let excerpt = |excerpt: &Option<Excerpt>| {
            excerpt.iter().flat_map(|excerpt| &excerpt.members).map(|member| 8 + member.len()).sum::<usize>()
        };
        match self {
            BatchMessage::Prepare(sub_batch)
            | BatchMessage::PrepareAtLimit(sub_batch)
            | BatchMessage::PrepareFraction { sub_batch, .. }
            | BatchMessage::PrepareDivisible { sub_batch, .. } => sub_batch.weight_bytes(),
            BatchMessage::Vote { vote, .. } => vote.as_ref().map_or(0, |vote| vote.weight_bytes()),
            BatchMessage::ItemsWanted { keys, .. } => {
                keys.iter().map(|(key, part)| 8 + key.len() + excerpt(part)).sum()
            }
            BatchMessage::Items { items, .. } => {
                items.iter().map(|(key, part, item)| key.len() + excerpt(part) + item.weight_bytes()).sum()
            }
            BatchMessage::Page { items, .. } => {
                items.iter().map(|(key, item)| key.len() + item.weight_bytes()).sum()
            }
            BatchMessage::Chunk { records, .. } => records.as_ref().map_or(0, Bytes::len),
            BatchMessage::CallsWanted(wanted) => wanted.targets.iter().map(Calls::weight_bytes).sum(),
            BatchMessage::Answers(reply) => reply.answers.iter().map(Answer::weight_bytes).sum(),
            BatchMessage::Outcome { .. }
            | BatchMessage::ChunkWanted(_)
            | BatchMessage::Transferring
            | BatchMessage::OutcomeWanted { .. }
            | BatchMessage::Running(_)
            | BatchMessage::CommitIndexWanted
            | BatchMessage::PageWanted { .. } => 0,
        }
    }
}

impl FetchedItem {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        8 + if let FetchedItem::Encoded(bytes) = self { bytes.len() } else { 0 }
    }
}
