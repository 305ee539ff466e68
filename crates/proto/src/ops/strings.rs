//! Operations on strings, among them counters and compare-and-set.
//! `datatypes::strings` executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::{all, pairs};
use crate::hlc::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The expiry of a key after its value was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetExpiry {
    /// The key lives until it is deleted.
    Never,
    /// The present expiry stays (KEEPTTL).
    Keep,
    /// Milliseconds after the entry's commit timestamp (EX, PX).
    AfterMs(u64),
    /// Milliseconds since the Unix epoch (EXAT, PXAT).
    AtMs(u64),
}

/// When a write takes effect. Otherwise it is rejected and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// Always.
    Always,
    /// If the key is absent (NX, `If-None-Match: *`).
    Absent,
    /// If the key is present (XX, `If-Match: *`).
    Present,
    /// If the value is exactly this (IFEQ).
    Equals(Bytes),
    /// If the value is anything but this (IFNE). An absent key equals nothing.
    NotEquals(Bytes),
    /// If the key is present at one of these versions (`If-Match`).
    AnyVersion(Vec<Timestamp>),
    /// If the key is absent, or present at none of these versions (`If-None-Match`).
    NoVersion(Vec<Timestamp>),
    /// For conditions that the others cannot express. If the key is absent, `if_absent` decides. If
    /// it is present, the condition is met if `among` equals whether its version is one of these.
    /// HTTP needs it for both headers together, and for DELETE, which may find the key absent.
    Version { if_absent: bool, among: bool, versions: Vec<Timestamp> },
    /// If the value has this digest (IFDEQ, `if_equal`), or if it has another or is absent (IFDNE).
    Digest { digest: Bytes, if_equal: bool },
}

impl Condition {
    #[inline]
    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            Condition::Always | Condition::Absent | Condition::Present => 0,
            Condition::Equals(value)
            | Condition::NotEquals(value)
            | Condition::Digest { digest: value, .. } => value.len(),
            Condition::AnyVersion(versions)
            | Condition::NoVersion(versions)
            | Condition::Version { versions, .. } => versions.len() * 8,
        }
    }
}

/// What a write requires of each of its keys or fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    Any,
    /// NX, FNX.
    Absent,
    /// XX, FXX.
    Present,
}

impl Presence {
    /// Whether a key or field meets the requirement.
    pub fn allows(self, exists: bool) -> bool {
        self == Presence::Any || exists == (self == Presence::Present)
    }
}

/// A write to strings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StringWrite {
    /// SET, SETNX, SETEX, PSETEX, GETSET. With `get` the reply is the old value, with
    /// `integer_reply` it is 1 or 0 (SETNX).
    Set { key: Bytes, value: Bytes, expiry: SetExpiry, condition: Condition, get: bool, integer_reply: bool },
    /// HTTP PUT. The reply is Int 1 (created), Int 0 (replaced) or Nil (the condition was not met).
    Put { key: Bytes, value: Bytes, expiry: SetExpiry, condition: Condition },
    /// GETEX with an option that changes the expiry.
    GetEx { key: Bytes, expiry: SetExpiry },
    /// GETDEL.
    GetDel { key: Bytes },
    /// APPEND.
    Append { key: Bytes, value: Bytes },
    /// SETRANGE, with the offset in bytes.
    SetRange { key: Bytes, offset: u64, value: Bytes },
    /// INCR, DECR, INCRBY, DECRBY.
    IncrBy { key: Bytes, delta: i64 },
    /// INCRBYFLOAT. `delta` is as the client wrote it; the parser has checked that it is a number.
    IncrByFloat { key: Bytes, delta: Bytes },
    /// MSET of keys of this shard; atomic.
    MSet { pairs: Vec<(Bytes, Bytes)> },
    /// MSETNX; all keys in one shard.
    MSetNx { pairs: Vec<(Bytes, Bytes)> },
    /// DELIFEQ. The reply is 1 if the value was this one and the key is deleted, else 0.
    DelIfEq { key: Bytes, value: Bytes },
    /// MSETEX; all keys in one shard. The reply is 1 if all keys were set, and 0 if none was.
    MSetEx { pairs: Vec<(Bytes, Bytes)>, expiry: SetExpiry, presence: Presence },
    /// DELEX with a condition on the value.
    DelEx { key: Bytes, condition: Condition },
}

impl StringWrite {
    /// The key and the digest, if it compares a digest.
    pub fn compared_digest(&self) -> Option<(&Bytes, &Bytes)> {
        let (StringWrite::Set { key, condition, .. } | StringWrite::DelEx { key, condition }) = self else {
            return None;
        };
        if let Condition::Digest { digest, .. } = condition { Some((key, digest)) } else { None }
    }

    #[inline]
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            StringWrite::Set { key, .. }
            | StringWrite::Put { key, .. }
            | StringWrite::GetEx { key, .. }
            | StringWrite::GetDel { key, .. }
            | StringWrite::Append { key, .. }
            | StringWrite::SetRange { key, .. }
            | StringWrite::IncrBy { key, .. }
            | StringWrite::IncrByFloat { key, .. }
            | StringWrite::DelIfEq { key, .. }
            | StringWrite::DelEx { key, .. } => WriteScope::Key(key),
            StringWrite::MSet { pairs }
            | StringWrite::MSetNx { pairs }
            | StringWrite::MSetEx { pairs, .. } => WriteScope::Pairs(pairs),
        }
    }

    #[inline]
    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            StringWrite::Set { key, value, condition: only_if, .. }
            | StringWrite::Put { key, value, condition: only_if, .. } => {
                key.len() + value.len() + only_if.payload_bytes()
            }
            StringWrite::Append { key, value }
            | StringWrite::DelIfEq { key, value }
            | StringWrite::SetRange { key, value, .. }
            | StringWrite::IncrByFloat { key, delta: value } => key.len() + value.len(),
            StringWrite::GetEx { key, .. }
            | StringWrite::GetDel { key }
            | StringWrite::IncrBy { key, .. } => key.len(),
            StringWrite::DelEx { key, condition: wanted } => key.len() + wanted.payload_bytes(),
            StringWrite::MSet { pairs: many }
            | StringWrite::MSetNx { pairs: many }
            | StringWrite::MSetEx { pairs: many, .. } => pairs(many),
        }
    }

    #[inline]
    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            StringWrite::Set { get, .. } => !get,
            StringWrite::Put { .. }
            | StringWrite::Append { .. }
            | StringWrite::SetRange { .. }
            | StringWrite::IncrBy { .. }
            | StringWrite::IncrByFloat { .. }
            | StringWrite::MSet { .. }
            | StringWrite::MSetNx { .. }
            | StringWrite::DelIfEq { .. }
            | StringWrite::MSetEx { .. }
            | StringWrite::DelEx { .. } => true,
            StringWrite::GetEx { .. } | StringWrite::GetDel { .. } => false,
        }
    }

    #[inline]
    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            StringWrite::Set { condition: Condition::Always, get: false, expiry, .. }
            | StringWrite::Put { condition: Condition::Always, expiry, .. }
                if *expiry != SetExpiry::Keep =>
            {
                Some(WeakSemantics::Assigns)
            }
            StringWrite::GetEx { expiry: SetExpiry::Never | SetExpiry::AtMs(_), .. } => {
                Some(WeakSemantics::Assigns)
            }
            StringWrite::Append { .. } | StringWrite::IncrBy { .. } | StringWrite::IncrByFloat { .. } => {
                Some(WeakSemantics::Adds)
            }
            StringWrite::Set { .. }
            | StringWrite::Put { .. }
            | StringWrite::GetEx { .. }
            | StringWrite::GetDel { .. }
            | StringWrite::SetRange { .. }
            | StringWrite::MSet { .. }
            | StringWrite::MSetNx { .. }
            | StringWrite::DelIfEq { .. }
            | StringWrite::MSetEx { .. }
            | StringWrite::DelEx { .. } => None,
        }
    }
}

/// A read of strings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StringRead {
    /// GET.
    Get { key: Bytes },
    /// STRLEN.
    StrLen { key: Bytes },
    /// GETRANGE, SUBSTR: offsets from the start, or from the end if negative, both ends included.
    GetRange { key: Bytes, start: i64, end: i64 },
    /// MGET of keys of this shard: one element for each key, Nil where the key is absent or of
    /// another type.
    MGet { keys: Vec<Bytes> },
    /// LCS of two keys of one shard.
    Lcs { first: Bytes, second: Bytes, len_only: bool, idx: bool, min_match_len: u64, with_match_len: bool },
    /// DIGEST.
    Digest { key: Bytes },
}

impl StringRead {
    #[inline]
    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            StringRead::Get { key }
            | StringRead::StrLen { key }
            | StringRead::Digest { key }
            | StringRead::GetRange { key, .. } => ReadScope::one(key),
            StringRead::MGet { keys } => ReadScope::Keys(keys),
            StringRead::Lcs { first, second, .. } => ReadScope::Pair(first, second),
        }
    }

    #[inline]
    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            StringRead::Get { key }
            | StringRead::StrLen { key }
            | StringRead::Digest { key }
            | StringRead::GetRange { key, .. } => key.len(),
            StringRead::MGet { keys } => all(keys),
            StringRead::Lcs { first, second, .. } => first.len() + second.len(),
        }
    }

    #[inline]
    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            StringRead::StrLen { .. } => true,
            StringRead::Get { .. }
            | StringRead::GetRange { .. }
            | StringRead::MGet { .. }
            | StringRead::Lcs { .. }
            | StringRead::Digest { .. } => false,
        }
    }
}
