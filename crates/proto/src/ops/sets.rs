//! Operations on sets, and on several sets at once. `datatypes::sets` executes
//! them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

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

/// A read of sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SetRead {
    /// SMEMBERS.
    Members { key: Bytes },
    /// SISMEMBER.
    IsMember { key: Bytes, member: Bytes },
    /// SMISMEMBER.
    AreMembers { key: Bytes, members: Vec<Bytes> },
    /// SCARD.
    Card { key: Bytes },
    /// SRANDMEMBER, with or without a count. With a negative one a member can be repeated. `seed`
    /// selects the members.
    RandomMember { key: Bytes, count: Option<i64>, seed: u64 },
    /// SSCAN.
    Scan { key: Bytes, scan: ElementScan },
    /// SINTER, SUNION, SDIFF; all keys in one shard.
    Combine { keys: Vec<Bytes>, operation: SetOperation },
    /// SINTERCARD; all keys in one shard. `limit` 0 means no limit.
    InterCard { keys: Vec<Bytes>, limit: u64 },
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
