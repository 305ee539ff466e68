//! Operations on sets, and on several sets at once. `datatypes::sets` executes
//! them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::all;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// How several sets are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetOperation {
    /// The members that are in all sets.
    Intersection,
    /// The members that are in any set.
    Union,
    /// The members of the first set that are in no other.
    Difference,
}

/// A write to sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SetWrite {
    /// SADD.
    Add { key: Bytes, members: Vec<Bytes> },
    /// SREM.
    Remove { key: Bytes, members: Vec<Bytes> },
    /// SPOP, with or without a count. `seed` selects the members.
    Pop { key: Bytes, count: Option<u64>, seed: u64 },
    /// SMOVE; both keys in one shard.
    Move { from: Bytes, to: Bytes, member: Bytes },
    /// SINTERSTORE, SUNIONSTORE, SDIFFSTORE; all keys in one shard.
    Store { to: Bytes, keys: Vec<Bytes>, operation: SetOperation },
}

impl SetWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            SetWrite::Add { key, .. } | SetWrite::Remove { key, .. } | SetWrite::Pop { key, .. } => {
                WriteScope::Key(key)
            }
            SetWrite::Move { from, to, .. } => WriteScope::FromTo(from, to),
            SetWrite::Store { to, keys, .. } => WriteScope::Into(to, keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            SetWrite::Add { key, members } | SetWrite::Remove { key, members } => key.len() + all(members),
            SetWrite::Pop { key, .. } => key.len(),
            SetWrite::Move { from, to, member } => from.len() + to.len() + member.len(),
            SetWrite::Store { to, keys, .. } => to.len() + all(keys),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SetWrite::Add { .. }
            | SetWrite::Remove { .. }
            | SetWrite::Move { .. }
            | SetWrite::Store { .. } => true,
            SetWrite::Pop { .. } => false,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            SetWrite::Add { members, .. } => Some(WeakSemantics::AddsElements(members.iter().collect())),
            SetWrite::Remove { members, .. } => {
                Some(WeakSemantics::RemovesElements(members.iter().collect()))
            }
            SetWrite::Pop { .. } | SetWrite::Move { .. } | SetWrite::Store { .. } => None,
        }
    }
}

/// A read of sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SetRead {
    /// `Members` in the order of storage.
    LegacyMembers { key: Bytes },
    /// SISMEMBER.
    IsMember { key: Bytes, member: Bytes },
    /// SMISMEMBER.
    AreMembers { key: Bytes, members: Vec<Bytes> },
    /// SCARD.
    Card { key: Bytes },
    /// SRANDMEMBER, with or without a count. With a negative one a member can be repeated. `seed`
    /// selects the members.
    RandomMember { key: Bytes, count: Option<i64>, seed: u64 },
    /// `Scan` that treats a small set like any other.
    LegacyScan { key: Bytes, scan: ElementScan },
    /// `Combine` in the order of storage.
    LegacyCombine { keys: Vec<Bytes>, operation: SetOperation },
    /// SINTERCARD; all keys in one shard. `limit` 0 means no limit.
    InterCard { keys: Vec<Bytes>, limit: u64 },
    /// SMEMBERS. A small set of integers is in ascending order.
    Members { key: Bytes },
    /// SINTER, SUNION, SDIFF; all keys in one shard. The result has the order of `Members`.
    Combine { keys: Vec<Bytes>, operation: SetOperation },
    /// SSCAN. It returns a small set whole, in the order of `Members`.
    Scan { key: Bytes, scan: ElementScan },
}

impl SetRead {
    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            SetRead::LegacyMembers { key }
            | SetRead::Members { key }
            | SetRead::IsMember { key, .. }
            | SetRead::AreMembers { key, .. }
            | SetRead::Card { key }
            | SetRead::RandomMember { key, .. }
            | SetRead::LegacyScan { key, .. }
            | SetRead::Scan { key, .. } => ReadScope::one(key),
            SetRead::LegacyCombine { keys, .. }
            | SetRead::Combine { keys, .. }
            | SetRead::InterCard { keys, .. } => ReadScope::Keys(keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            SetRead::LegacyMembers { key }
            | SetRead::Members { key }
            | SetRead::Card { key }
            | SetRead::RandomMember { key, .. } => key.len(),
            SetRead::IsMember { key, member } => key.len() + member.len(),
            SetRead::AreMembers { key, members } => key.len() + all(members),
            SetRead::LegacyScan { key, scan: step } | SetRead::Scan { key, scan: step } => {
                key.len() + step.payload_bytes()
            }
            SetRead::LegacyCombine { keys, .. }
            | SetRead::Combine { keys, .. }
            | SetRead::InterCard { keys, .. } => all(keys),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SetRead::IsMember { .. } | SetRead::AreMembers { .. } | SetRead::Card { .. } => true,
            SetRead::LegacyMembers { .. }
            | SetRead::Members { .. }
            | SetRead::RandomMember { .. }
            | SetRead::LegacyScan { .. }
            | SetRead::Scan { .. }
            | SetRead::LegacyCombine { .. }
            | SetRead::Combine { .. }
            | SetRead::InterCard { .. } => false,
        }
    }
}

/// One step of SSCAN, HSCAN or ZSCAN. The cursor is a position in the order of the collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElementScan {
    /// 0 to start.
    pub cursor: u64,
    /// About how many elements to examine.
    pub count: u32,
    /// A glob pattern.
    pub pattern: Option<Bytes>,
}

impl ElementScan {
    pub(super) fn payload_bytes(&self) -> usize {
        self.pattern.as_ref().map_or(0, Bytes::len)
    }
}
