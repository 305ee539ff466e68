//! Operations on lists. `datatypes::lists` executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::all;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One of the two ends of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// LEFT: the head.
    Left,
    /// RIGHT: the tail.
    Right,
}

/// A write to lists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ListWrite {
    /// LPUSH, RPUSH, LPUSHX, RPUSHX (`only_if_present`): one value after the other.
    Push { key: Bytes, values: Vec<Bytes>, end: End, only_if_present: bool },
    /// LPOP, RPOP, with or without a count.
    Pop { key: Bytes, end: End, count: Option<u64> },
    /// LMPOP: from the first of the keys that has an element. All keys are in one shard.
    MultiPop { keys: Vec<Bytes>, end: End, count: u64 },
    /// LSET. A negative index counts from the end.
    Set { key: Bytes, index: i64, value: Bytes },
    /// LREM: `count` matches from the head; from the tail if negative; all if 0.
    Remove { key: Bytes, count: i64, value: Bytes },
    /// LTRIM: the range that stays, both ends included.
    Trim { key: Bytes, start: i64, stop: i64 },
    /// LINSERT.
    Insert { key: Bytes, before: bool, pivot: Bytes, value: Bytes },
    /// LMOVE, RPOPLPUSH; both keys in one shard.
    Move { from: Bytes, to: Bytes, from_end: End, to_end: End },
    /// BLPOP, BRPOP: `[key, element]` from the first of the keys that has one. All keys are in one
    /// slot.
    PopFirst { keys: Vec<Bytes>, end: End },
}

impl ListWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            ListWrite::Push { key, .. }
            | ListWrite::Pop { key, .. }
            | ListWrite::Set { key, .. }
            | ListWrite::Remove { key, .. }
            | ListWrite::Trim { key, .. }
            | ListWrite::Insert { key, .. } => WriteScope::Key(key),
            ListWrite::MultiPop { keys, .. } | ListWrite::PopFirst { keys, .. } => WriteScope::AnyOf(keys),
            ListWrite::Move { from, to, .. } => WriteScope::FromTo(from, to),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            ListWrite::Push { key, values, .. } => key.len() + all(values),
            ListWrite::Pop { key, .. } | ListWrite::Trim { key, .. } => key.len(),
            ListWrite::MultiPop { keys, .. } | ListWrite::PopFirst { keys, .. } => all(keys),
            ListWrite::Set { key, value, .. } | ListWrite::Remove { key, value, .. } => {
                key.len() + value.len()
            }
            ListWrite::Insert { key, pivot, value, .. } => key.len() + pivot.len() + value.len(),
            ListWrite::Move { from, to, .. } => from.len() + to.len(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            ListWrite::Push { .. }
            | ListWrite::Set { .. }
            | ListWrite::Remove { .. }
            | ListWrite::Trim { .. }
            | ListWrite::Insert { .. } => true,
            ListWrite::Pop { .. }
            | ListWrite::MultiPop { .. }
            | ListWrite::Move { .. }
            | ListWrite::PopFirst { .. } => false,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            ListWrite::Push { only_if_present, .. } => (!only_if_present).then_some(WeakSemantics::Adds),
            // With any other range, two consumers would each remove elements that neither has read.
            ListWrite::Trim { start: 0, stop: 0.., .. } | ListWrite::Trim { start: ..0, stop: -1, .. } => {
                Some(WeakSemantics::Caps)
            }
            ListWrite::Pop { .. }
            | ListWrite::MultiPop { .. }
            | ListWrite::Set { .. }
            | ListWrite::Remove { .. }
            | ListWrite::Trim { .. }
            | ListWrite::Insert { .. }
            | ListWrite::Move { .. }
            | ListWrite::PopFirst { .. } => None,
        }
    }
}

/// A read of lists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ListRead {
    /// LRANGE: both ends included. Negative indexes count from the end.
    Range { key: Bytes, start: i64, stop: i64 },
    /// LLEN.
    Len { key: Bytes },
    /// LINDEX.
    Index { key: Bytes, index: i64 },
    /// LPOS: from the `rank`-th match on (from the end if negative), `count` of them (0: all),
    /// among the first `max_len` elements (0: all).
    Position { key: Bytes, value: Bytes, rank: i64, count: Option<u64>, max_len: u64 },
}

impl ListRead {
    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            ListRead::Range { key, .. }
            | ListRead::Len { key }
            | ListRead::Index { key, .. }
            | ListRead::Position { key, .. } => ReadScope::one(key),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            ListRead::Range { key, .. } | ListRead::Len { key } | ListRead::Index { key, .. } => key.len(),
            ListRead::Position { key, value, .. } => key.len() + value.len(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            ListRead::Len { .. } => true,
            ListRead::Range { .. } | ListRead::Index { .. } | ListRead::Position { .. } => false,
        }
    }
}
