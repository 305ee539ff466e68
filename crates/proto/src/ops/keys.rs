//! Operations on keys of any type, and on the keyspace.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::creation::Creation;
use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::strings::Condition;
use super::weight::all;
use crate::ids::Slot;
use crate::log::entry::ClientRequestId;
use crate::log::upload::UploadedWrite;
use crate::time::ClockLead;
use crate::values::database::Database;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// EXPIRE's NX, XX, GT and LT. NX excludes the others; XX can be combined with GT or LT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireCondition {
    /// Only where no expiry is set.
    pub nx: bool,
    /// Only where one is set.
    pub xx: bool,
    /// Only if the new expiry is later than the present one. No expiry counts as infinitely late.
    pub gt: bool,
    /// Only if the new expiry is earlier than the present one.
    pub lt: bool,
}

/// The unit of a time to live, and where it counts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TtlUnit {
    /// TTL: seconds from now, rounded.
    Seconds,
    /// PTTL: milliseconds from now.
    Milliseconds,
    /// EXPIRETIME: seconds since the Unix epoch.
    UnixSeconds,
    /// PEXPIRETIME: milliseconds since the Unix epoch.
    UnixMilliseconds,
    /// One of those while the cluster's time has a lead on the clocks. The shard converts the time,
    /// so a reply that is stored for a request ID stays right when the lead ends. From
    /// `Versions::EXACT_REPLIES` on.
    Converted {
        /// Whether it counts from the Unix epoch, and not from now.
        is_unix: bool,
        /// Whether it counts seconds, and not milliseconds.
        is_seconds: bool,
        /// The lead.
        lead: ClockLead,
    },
}

impl TtlUnit {
    /// Whether it counts from the Unix epoch, whether it counts seconds, and its lead.
    fn parts(self) -> (bool, bool, ClockLead) {
        match self {
            TtlUnit::Seconds => (false, true, ClockLead::default()),
            TtlUnit::Milliseconds => (false, false, ClockLead::default()),
            TtlUnit::UnixSeconds => (true, true, ClockLead::default()),
            TtlUnit::UnixMilliseconds => (true, false, ClockLead::default()),
            TtlUnit::Converted { is_unix, is_seconds, lead } => (is_unix, is_seconds, lead),
        }
    }

    /// This unit during this lead.
    pub fn during(self, lead: ClockLead) -> TtlUnit {
        let (is_unix, is_seconds, _) = self.parts();
        TtlUnit::Converted { is_unix, is_seconds, lead }
    }

    /// An expiry in this unit. `to_seconds` rounds milliseconds.
    pub fn express(self, at_ms: u64, now_ms: u64, to_seconds: impl FnOnce(u64) -> u64) -> u64 {
        let (is_unix, is_seconds, lead) = self.parts();
        let ms = if is_unix {
            lead.unix_ms(at_ms)
        } else {
            lead.real_span_ms(now_ms, at_ms.saturating_sub(now_ms))
        };
        if is_seconds { to_seconds(ms) } else { ms }
    }
}

/// SCAN's TYPE option. A name that is not a type matches nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeFilter(pub Bytes);

/// A write to keys of any type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeyWrite {
    /// DEL, UNLINK of keys of this shard. The reply is how many existed.
    Del { keys: Vec<Bytes> },
    /// HTTP DELETE. The reply is Int 1 (deleted), Int 0 (absent) or Nil (the condition was not
    /// met).
    Delete { key: Bytes, condition: Condition },
    /// EXPIRE, PEXPIRE: milliseconds after the commit timestamp. If they are negative, the key is
    /// deleted.
    ExpireAfter { key: Bytes, after_ms: i64, condition: ExpireCondition },
    /// EXPIREAT, PEXPIREAT: milliseconds since the Unix epoch. If that is past, the key is deleted.
    ExpireAt { key: Bytes, at_ms: i64, condition: ExpireCondition },
    /// PERSIST.
    Persist { key: Bytes },
    /// RENAME, RENAMENX (`only_if_absent`); both keys in one shard.
    Rename { from: Bytes, to: Bytes, only_if_absent: bool },
    /// COPY; both keys in one shard.
    Copy { from: Bytes, to: Bytes, replace: bool },
    /// FLUSHALL: every key of this shard, of all databases.
    Flush,
    /// `FlushDatabase` that leaves tombstones if the shard has other databases.
    LegacyFlushDatabase { database: Database },
    /// Replaces a key with a value and expiry in the encoding of [`KeyRead::Items`].
    Restore { key: Bytes, item: Bytes },
    /// MOVE. The keys are the stored names in both databases.
    Move { from: Bytes, to: Bytes },
    /// FLUSHDB: every key of this database in this shard.
    FlushDatabase { database: Database },
    /// A write of any type that refers to uploads. It is completed before it is applied.
    Uploaded(Box<UploadedWrite>),
    /// RESTORE of a large value in a transaction.
    Create(Box<Creation>),
}

impl KeyWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            KeyWrite::Delete { key, .. }
            | KeyWrite::ExpireAfter { key, .. }
            | KeyWrite::ExpireAt { key, .. }
            | KeyWrite::Persist { key, .. }
            | KeyWrite::Restore { key, .. } => WriteScope::Key(key),
            KeyWrite::Del { keys } => WriteScope::Each(keys),
            KeyWrite::Uploaded(uploaded) => uploaded.write.scope(),
            KeyWrite::Create(creation) => WriteScope::Key(&creation.key),
            KeyWrite::Rename { from, to, .. }
            | KeyWrite::Copy { from, to, .. }
            | KeyWrite::Move { from, to } => WriteScope::FromTo(from, to),
            KeyWrite::Flush | KeyWrite::LegacyFlushDatabase { .. } | KeyWrite::FlushDatabase { .. } => {
                WriteScope::Shard
            }
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            KeyWrite::Del { keys } => all(keys),
            KeyWrite::Delete { key, condition: only_if } => key.len() + only_if.payload_bytes(),
            KeyWrite::ExpireAfter { key, .. }
            | KeyWrite::ExpireAt { key, .. }
            | KeyWrite::Persist { key } => key.len(),
            KeyWrite::Rename { from, to, .. }
            | KeyWrite::Copy { from, to, .. }
            | KeyWrite::Move { from, to } => from.len() + to.len(),
            KeyWrite::Flush | KeyWrite::LegacyFlushDatabase { .. } | KeyWrite::FlushDatabase { .. } => 0,
            KeyWrite::Restore { key, item } => key.len() + item.len(),
            KeyWrite::Uploaded(uploaded) => uploaded.write.weight_bytes() + 40 * uploaded.values.len(),
            KeyWrite::Create(creation) => creation.payload_bytes(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            KeyWrite::Del { .. }
            | KeyWrite::Delete { .. }
            | KeyWrite::ExpireAfter { .. }
            | KeyWrite::ExpireAt { .. }
            | KeyWrite::Persist { .. }
            | KeyWrite::Rename { .. }
            | KeyWrite::Copy { .. }
            | KeyWrite::Flush
            | KeyWrite::LegacyFlushDatabase { .. }
            | KeyWrite::FlushDatabase { .. }
            | KeyWrite::Restore { .. }
            | KeyWrite::Create(_)
            | KeyWrite::Move { .. } => true,
            KeyWrite::Uploaded(uploaded) => !uploaded.write.returns_old_value(),
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            KeyWrite::Del { keys } => (keys.len() == 1).then_some(WeakSemantics::Assigns),
            KeyWrite::Delete { condition, .. } => {
                matches!(condition, Condition::Always).then_some(WeakSemantics::Assigns)
            }
            KeyWrite::ExpireAt { condition, .. } => {
                (!(condition.xx || condition.gt || condition.lt)).then_some(WeakSemantics::Assigns)
            }
            KeyWrite::Persist { .. } => Some(WeakSemantics::Assigns),
            KeyWrite::ExpireAfter { .. }
            | KeyWrite::Rename { .. }
            | KeyWrite::Copy { .. }
            | KeyWrite::Flush
            | KeyWrite::LegacyFlushDatabase { .. }
            | KeyWrite::FlushDatabase { .. }
            | KeyWrite::Restore { .. }
            | KeyWrite::Move { .. }
            | KeyWrite::Create(_)
            | KeyWrite::Uploaded(_) => None,
        }
    }
}

/// A read of keys of any type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeyRead {
    /// EXISTS, TOUCH of keys of this shard: how many exist. Repeated keys count each time.
    Exists { keys: Vec<Bytes> },
    /// TYPE.
    Type { key: Bytes },
    /// TTL, PTTL, EXPIRETIME, PEXPIRETIME.
    Ttl { key: Bytes, unit: TtlUnit },
    /// OBJECT REFCOUNT | IDLETIME | FREQ (the subcommand in lower case). With `encoding`, it is the
    /// legacy form of `Encoding`.
    Object { key: Bytes, subcommand: Bytes },
    /// MEMORY USAGE, in bytes.
    MemoryUsage { key: Bytes },
    /// DBSIZE: the number of keys in this shard. This variant and the next three cover only
    /// database 0.
    Count,
    /// KEYS: every key of this shard that matches the glob pattern.
    Keys { pattern: Bytes },
    /// SCAN from a cursor whose slot belongs to this shard. The reply is `[next cursor, [keys…],
    /// how many were examined]`. The next cursor may belong to the next shard, and is `0` after the
    /// last slot.
    Scan { cursor: u64, count: u32, pattern: Option<Bytes>, type_filter: Option<TypeFilter> },
    /// RANDOMKEY of this shard: `[number of keys, key or Nil]`. `seed` selects the key.
    RandomKey { seed: u64 },
    /// CLUSTER COUNTKEYSINSLOT.
    CountInSlot { slot: Slot },
    /// CLUSTER GETKEYSINSLOT.
    KeysInSlot { slot: Slot, count: u32 },
    /// CONFLICTS: the newest superseded writes of a key, oldest first.
    Conflicts { key: Bytes },
    /// WATCH: for each key `[version or Nil, time of the state that was read]`.
    Versions { keys: Vec<Bytes> },
    /// A keyspace read of a database other than 0 that lives in this shard. The reply is in its
    /// final form for the client.
    Database { database: Database, read: KeySpaceRead },
    /// The state of these keys, for a cross-shard command. For each key: `[version or Nil, newest
    /// deletion in its slot, time of the state, item or Nil]`.
    Items { keys: Vec<Bytes>, part: ItemPart },
    /// OBJECT ENCODING.
    Encoding { key: Bytes },
    /// No client sends this. Its version is that in the reply which is stored for a write of this
    /// key, or zero.
    RepliedVersion { key: Bytes, id: ClientRequestId },
}

impl KeyRead {
    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            KeyRead::Exists { keys } | KeyRead::Versions { keys } | KeyRead::Items { keys, .. } => {
                ReadScope::Keys(keys)
            }
            KeyRead::Type { key }
            | KeyRead::Ttl { key, .. }
            | KeyRead::Object { key, .. }
            | KeyRead::Encoding { key }
            | KeyRead::MemoryUsage { key }
            | KeyRead::RepliedVersion { key, .. }
            | KeyRead::Conflicts { key } => ReadScope::one(key),
            KeyRead::Count
            | KeyRead::Keys { .. }
            | KeyRead::Scan { .. }
            | KeyRead::RandomKey { .. }
            | KeyRead::CountInSlot { .. }
            | KeyRead::KeysInSlot { .. }
            | KeyRead::Database { .. } => ReadScope::KeySpace,
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            KeyRead::Exists { keys } | KeyRead::Versions { keys } | KeyRead::Items { keys, .. } => all(keys),
            KeyRead::Type { key }
            | KeyRead::Ttl { key, .. }
            | KeyRead::Object { key, .. }
            | KeyRead::Encoding { key }
            | KeyRead::MemoryUsage { key }
            | KeyRead::RepliedVersion { key, .. }
            | KeyRead::Conflicts { key } => key.len(),
            KeyRead::Keys { pattern } | KeyRead::Database { read: KeySpaceRead::Keys { pattern }, .. } => {
                pattern.len()
            }
            KeyRead::Scan { pattern, .. }
            | KeyRead::Database { read: KeySpaceRead::Scan { pattern, .. }, .. } => {
                pattern.as_ref().map_or(0, Bytes::len)
            }
            KeyRead::Count
            | KeyRead::RandomKey { .. }
            | KeyRead::CountInSlot { .. }
            | KeyRead::KeysInSlot { .. }
            | KeyRead::Database { .. } => 0,
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            KeyRead::Exists { .. }
            | KeyRead::Type { .. }
            | KeyRead::Ttl { .. }
            | KeyRead::RepliedVersion { .. } => true,
            KeyRead::Object { .. }
            | KeyRead::MemoryUsage { .. }
            | KeyRead::Count
            | KeyRead::Keys { .. }
            | KeyRead::Scan { .. }
            | KeyRead::RandomKey { .. }
            | KeyRead::CountInSlot { .. }
            | KeyRead::KeysInSlot { .. }
            | KeyRead::Conflicts { .. }
            | KeyRead::Versions { .. }
            | KeyRead::Database { .. }
            | KeyRead::Items { .. }
            | KeyRead::Encoding { .. } => false,
        }
    }
}

/// The part of a value that a command needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemPart {
    /// All of it.
    Whole,
    /// The first and the last element of a list.
    Ends,
    /// This member of a set.
    Member(Bytes),
    /// Nothing: only the version.
    Nothing,
    /// What a watch reports. The reply is that of DESCRIBE.
    Summary,
}

/// A read of a whole database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeySpaceRead {
    /// DBSIZE.
    Count,
    /// KEYS.
    Keys { pattern: Bytes },
    /// SCAN.
    Scan { cursor: u64, count: u32, pattern: Option<Bytes>, type_filter: Option<TypeFilter> },
    /// RANDOMKEY.
    RandomKey { seed: u64 },
}
