//! Operations on streams and their consumer groups. `datatypes::streams` executes
//! them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::Flag;
use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::{ID_BYTES, OPERATION_BYTES, all, pairs};
use crate::values::stream_id::StreamId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The ID that XADD assigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewId {
    /// `*`: the commit time of the write, or the ID after the last one.
    Next,
    /// `ms-*`: the next number in this millisecond.
    NextIn(u64),
    /// An explicit ID.
    Given(StreamId),
    /// `*`, with this Unix time in place of the commit time, which is ahead of the clocks. From
    /// `Versions::EXACT_REPLIES` on.
    NextAt(u64),
}

/// The entries that trimming keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrimStrategy {
    /// MAXLEN: this many of the newest entries.
    Newest(u64),
    /// MINID: the entries from this ID on.
    From(StreamId),
}

/// MAXLEN and MINID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trim {
    pub kept: TrimStrategy,
    /// `~`: approximate trimming, which can keep more. A legacy trim does not bound the bytes of
    /// the surplus. The added option is DELREF or ACKED.
    pub roughly: Flag<References>,
    /// LIMIT: the maximum number of entries to remove. 0 means no limit.
    pub limit: u64,
}

/// A read position in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamCursor {
    /// After this ID.
    After(StreamId),
    /// `$`: after the last entry.
    End,
    /// `+` in XREAD: before the last entry.
    Last,
}

/// When a claimed entry counts as delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivered {
    Now,
    /// IDLE: this many milliseconds ago.
    MsAgo(i64),
    /// TIME, in milliseconds since the Unix epoch.
    AtMs(i64),
}

/// The options of XCLAIM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimOptions {
    pub delivered: Delivered,
    /// RETRYCOUNT.
    pub deliveries: Option<u64>,
    /// FORCE: also claims entries that are not pending.
    pub force: bool,
    /// JUSTID: the reply has only the IDs.
    pub only_ids: Flag,
    /// LASTID: advances the group's last delivered ID to this.
    pub last: StreamId,
}

/// CLAIM in XREADGROUP: it first delivers the pending entries that have been idle for this long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimIdle {
    pub min_idle_ms: u64,
}

/// What XNACK does to a delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deliveries {
    /// SILENT: the last delivery does not count.
    Decrement,
    /// FAIL.
    Keep,
    /// RETRYCOUNT, and FATAL with the highest count.
    Set(u64),
}

/// How a deletion treats the consumer groups that still need an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum References {
    /// KEEPREF: the ID stays pending.
    Keep,
    /// DELREF: the ID is no longer pending in any group.
    Delete,
    /// ACKED: the entry stays until every group has read and acknowledged it.
    Respect,
}

/// A write to streams.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StreamWrite {
    /// XADD, with NOMKSTREAM (`only_if_present`).
    Add { key: Bytes, id: NewId, fields: Vec<(Bytes, Bytes)>, trim: Option<Trim>, only_if_present: bool },
    /// XDEL.
    Delete { key: Bytes, ids: Vec<StreamId> },
    /// XTRIM.
    Trim { key: Bytes, trim: Trim },
    /// `SetId` or `SetCounters` that accepts an ID below that of a deleted entry.
    LegacySetId { key: Bytes, last: StreamId, added: Option<u64>, newest_deleted: Option<StreamId> },
    /// XGROUP CREATE, with MKSTREAM (`make_stream`).
    CreateGroup { key: Bytes, group: Bytes, from: StreamCursor, entries_read: Option<u64>, make_stream: bool },
    /// XGROUP SETID.
    SetGroup { key: Bytes, group: Bytes, from: StreamCursor, entries_read: Option<u64> },
    /// XGROUP DESTROY.
    DestroyGroup { key: Bytes, group: Bytes },
    /// XGROUP CREATECONSUMER.
    CreateConsumer { key: Bytes, group: Bytes, consumer: Bytes },
    /// XGROUP DELCONSUMER.
    DeleteConsumer { key: Bytes, group: Bytes, consumer: Bytes },
    /// XREADGROUP. For each key, either new entries (`>`, `None`) or the consumer's pending entries
    /// after an ID. All keys are in one shard. `count` 0: all.
    ReadGroup {
        keys: Vec<Bytes>,
        after: Vec<Option<StreamId>>,
        group: Bytes,
        consumer: Bytes,
        count: u64,
        no_ack: Flag<ClaimIdle>,
    },
    /// XACK.
    Acknowledge { key: Bytes, group: Bytes, ids: Vec<StreamId> },
    /// XCLAIM.
    Claim {
        key: Bytes,
        group: Bytes,
        consumer: Bytes,
        min_idle_ms: u64,
        ids: Vec<StreamId>,
        options: Box<ClaimOptions>,
    },
    /// XAUTOCLAIM.
    AutoClaim {
        key: Bytes,
        group: Bytes,
        consumer: Bytes,
        min_idle_ms: u64,
        from: StreamId,
        count: u64,
        only_ids: Flag,
    },
    /// XDELEX, or XACKDEL if it has a group.
    DeleteEx { key: Bytes, group: Option<Bytes>, ids: Vec<StreamId>, references: References },
    /// XSETID, with MAXDELETEDID.
    SetId { key: Bytes, last: StreamId, newest_deleted: Option<StreamId> },
    /// XSETID with ENTRIESADDED.
    SetCounters { key: Bytes, last: StreamId, added: u64, newest_deleted: Option<StreamId> },
    /// XNACK. With `force`, it also releases entries that are not pending.
    Release { key: Bytes, group: Bytes, ids: Vec<StreamId>, deliveries: Deliveries, force: bool },
}

impl StreamWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            StreamWrite::Add { key, .. }
            | StreamWrite::Delete { key, .. }
            | StreamWrite::Trim { key, .. }
            | StreamWrite::LegacySetId { key, .. }
            | StreamWrite::CreateGroup { key, .. }
            | StreamWrite::SetGroup { key, .. }
            | StreamWrite::DestroyGroup { key, .. }
            | StreamWrite::CreateConsumer { key, .. }
            | StreamWrite::DeleteConsumer { key, .. }
            | StreamWrite::Acknowledge { key, .. }
            | StreamWrite::Release { key, .. }
            | StreamWrite::Claim { key, .. }
            | StreamWrite::AutoClaim { key, .. }
            | StreamWrite::DeleteEx { key, .. }
            | StreamWrite::SetId { key, .. }
            | StreamWrite::SetCounters { key, .. } => WriteScope::Key(key),
            StreamWrite::ReadGroup { keys, .. } => match &keys[..] {
                [key] => WriteScope::Key(key),
                keys => WriteScope::AnyOf(keys),
            },
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let names = match self {
            StreamWrite::Add { fields, .. } => pairs(fields),
            StreamWrite::Delete { ids, .. } => ids.len() * ID_BYTES,
            StreamWrite::DeleteEx { group, ids, .. } => {
                group.as_ref().map_or(0, Bytes::len) + ids.len() * ID_BYTES
            }
            StreamWrite::Trim { .. }
            | StreamWrite::LegacySetId { .. }
            | StreamWrite::SetId { .. }
            | StreamWrite::SetCounters { .. } => 0,
            StreamWrite::CreateGroup { group, .. }
            | StreamWrite::SetGroup { group, .. }
            | StreamWrite::DestroyGroup { group, .. } => group.len(),
            StreamWrite::CreateConsumer { group, consumer, .. }
            | StreamWrite::DeleteConsumer { group, consumer, .. }
            | StreamWrite::AutoClaim { group, consumer, .. } => group.len() + consumer.len(),
            StreamWrite::ReadGroup { keys, after, group, consumer, .. } => {
                all(keys) + after.len() * ID_BYTES + group.len() + consumer.len()
            }
            StreamWrite::Acknowledge { group, ids, .. } | StreamWrite::Release { group, ids, .. } => {
                group.len() + ids.len() * ID_BYTES
            }
            StreamWrite::Claim { group, consumer, ids, .. } => {
                group.len() + consumer.len() + ids.len() * ID_BYTES
            }
        };
        OPERATION_BYTES + names + self.scope().single_key().map_or(0, Bytes::len)
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            StreamWrite::Add { .. }
            | StreamWrite::Delete { .. }
            | StreamWrite::Trim { .. }
            | StreamWrite::Acknowledge { .. }
            | StreamWrite::DeleteEx { .. } => true,
            StreamWrite::LegacySetId { .. }
            | StreamWrite::CreateGroup { .. }
            | StreamWrite::SetGroup { .. }
            | StreamWrite::DestroyGroup { .. }
            | StreamWrite::CreateConsumer { .. }
            | StreamWrite::DeleteConsumer { .. }
            | StreamWrite::ReadGroup { .. }
            | StreamWrite::Claim { .. }
            | StreamWrite::AutoClaim { .. }
            | StreamWrite::Release { .. }
            | StreamWrite::SetId { .. }
            | StreamWrite::SetCounters { .. } => false,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        // XADD replies with an ID, which cannot be revoked.
        match self {
            StreamWrite::Add { .. }
            | StreamWrite::Delete { .. }
            | StreamWrite::Trim { .. }
            | StreamWrite::LegacySetId { .. }
            | StreamWrite::CreateGroup { .. }
            | StreamWrite::SetGroup { .. }
            | StreamWrite::DestroyGroup { .. }
            | StreamWrite::CreateConsumer { .. }
            | StreamWrite::DeleteConsumer { .. }
            | StreamWrite::ReadGroup { .. }
            | StreamWrite::Acknowledge { .. }
            | StreamWrite::Claim { .. }
            | StreamWrite::AutoClaim { .. }
            | StreamWrite::DeleteEx { .. }
            | StreamWrite::SetId { .. }
            | StreamWrite::SetCounters { .. }
            | StreamWrite::Release { .. } => None,
        }
    }
}

/// A read of streams.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StreamRead {
    /// XRANGE, and XREVRANGE (`is_reverse`), both ends included. `count` None: all.
    Range { key: Bytes, first: StreamId, last: StreamId, count: Option<u64>, is_reverse: bool },
    /// XLEN.
    Len { key: Bytes },
    /// XREAD. All keys are in one shard. `count` 0: all.
    Read { keys: Vec<Bytes>, after: Vec<StreamCursor>, count: u64 },
    /// The last ID of each stream, which a blocking XREAD needs to resolve `$`.
    LastIds { keys: Vec<Bytes> },
    /// XPENDING of a whole group.
    PendingSummary { key: Bytes, group: Bytes },
    /// XPENDING with a range.
    Pending {
        key: Bytes,
        group: Bytes,
        consumer: Option<Bytes>,
        min_idle_ms: u64,
        first: StreamId,
        last: StreamId,
        count: u64,
    },
    /// XINFO STREAM.
    Info { key: Bytes },
    /// `FullInfo` whose lag also counts trimmed entries.
    LegacyFullInfo { key: Bytes, count: u64 },
    /// `Groups` whose lag also counts trimmed entries.
    LegacyGroups { key: Bytes },
    /// XINFO CONSUMERS.
    Consumers { key: Bytes, group: Bytes },
    /// XINFO STREAM FULL. `count` 0: all.
    FullInfo { key: Bytes, count: u64 },
    /// XINFO GROUPS.
    Groups { key: Bytes },
}

impl StreamRead {
    /// The keys that it reads.
    pub fn keys(&self) -> &[Bytes] {
        match self {
            StreamRead::Read { keys, .. } | StreamRead::LastIds { keys } => keys,
            StreamRead::Range { key, .. }
            | StreamRead::Len { key }
            | StreamRead::PendingSummary { key, .. }
            | StreamRead::Pending { key, .. }
            | StreamRead::Info { key }
            | StreamRead::LegacyFullInfo { key, .. }
            | StreamRead::LegacyGroups { key }
            | StreamRead::Groups { key }
            | StreamRead::FullInfo { key, .. }
            | StreamRead::Consumers { key, .. } => std::slice::from_ref(key),
        }
    }

    pub(super) fn scope(&self) -> ReadScope<'_> {
        ReadScope::Keys(self.keys())
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let names = match self {
            StreamRead::Read { after, .. } => after.len() * ID_BYTES,
            StreamRead::PendingSummary { group, .. } | StreamRead::Consumers { group, .. } => group.len(),
            StreamRead::Pending { group, consumer, .. } => {
                group.len() + consumer.as_ref().map_or(0, Bytes::len)
            }
            StreamRead::Range { .. }
            | StreamRead::Len { .. }
            | StreamRead::LastIds { .. }
            | StreamRead::Info { .. }
            | StreamRead::LegacyFullInfo { .. }
            | StreamRead::LegacyGroups { .. }
            | StreamRead::FullInfo { .. }
            | StreamRead::Groups { .. } => 0,
        };
        OPERATION_BYTES + names + all(self.keys())
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            StreamRead::Len { .. } => true,
            StreamRead::Range { .. }
            | StreamRead::Read { .. }
            | StreamRead::LastIds { .. }
            | StreamRead::PendingSummary { .. }
            | StreamRead::Pending { .. }
            | StreamRead::Info { .. }
            | StreamRead::LegacyFullInfo { .. }
            | StreamRead::LegacyGroups { .. }
            | StreamRead::Consumers { .. }
            | StreamRead::FullInfo { .. }
            | StreamRead::Groups { .. } => false,
        }
    }
}
