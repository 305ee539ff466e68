//! Operations on sorted sets: members with scores, selected by rank, score or name.
//! `datatypes::sorted_sets` executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::sets::{ElementScan, SetOperation};
use crate::score::Score;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// ZADD's options. NX excludes XX, GT and LT; GT excludes LT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddOptions {
    /// Only members that are not in the set.
    pub nx: bool,
    /// Only members that are in the set.
    pub xx: bool,
    /// Only if the new score is greater. New members are still added.
    pub gt: bool,
    /// Only if the new score is less. New members are still added.
    pub lt: bool,
    /// The reply is how many members changed, and not how many are new.
    pub ch: bool,
    /// The number is added to the score, and the reply is the new score (ZINCRBY). There is one
    /// member.
    pub incr: bool,
}

/// A bound of a range of scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScoreBound {
    pub score: Score,
    /// `(`: members with this score are outside.
    pub exclusive: bool,
}

/// A bound of a range of names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NameBound {
    /// `-`: before every name.
    First,
    /// `+`: after every name.
    Last,
    /// `[name`.
    Included(Bytes),
    /// `(name`.
    Excluded(Bytes),
}

/// A range of members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Range {
    /// By rank, both ends included. Negative ranks count from the end.
    Rank { start: i64, stop: i64 },
    /// By score.
    Score { min: ScoreBound, max: ScoreBound },
    /// By name, where all scores are equal.
    Name { min: NameBound, max: NameBound },
}

/// Which members, in which direction, and how many of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeQuery {
    pub range: Range,
    /// From the highest to the lowest. Ranks then count from the highest too.
    pub reverse: bool,
    /// The number of members to skip. If negative, the reply is empty.
    pub offset: i64,
    /// The maximum number of members. Negative means no limit.
    pub count: i64,
}

/// One of the two ends of a sorted set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScoreEnd {
    /// The lowest score.
    Min,
    /// The highest one.
    Max,
}

/// How a member's scores in several sets are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Aggregate {
    Sum,
    Min,
    Max,
}

/// How ZUNION, ZINTER, ZDIFF and their STORE forms combine several sets, sorted or not. All keys
/// are in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Combination {
    pub operation: SetOperation,
    pub keys: Vec<Bytes>,
    /// One for each key, or none: then each is 1.
    pub weights: Vec<Score>,
    pub aggregate: Aggregate,
}

/// A write to sorted sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SortedSetWrite {
    /// ZADD, ZINCRBY.
    Add { key: Bytes, options: AddOptions, members: Vec<(Score, Bytes)> },
    /// ZREM.
    Remove { key: Bytes, members: Vec<Bytes> },
    /// ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX.
    RemoveRange { key: Bytes, range: Range },
    /// ZPOPMIN, ZPOPMAX, with or without a count.
    Pop { key: Bytes, end: ScoreEnd, count: Option<u64> },
    /// ZMPOP: from the first of the keys that has a member. All keys are in one shard.
    MultiPop { keys: Vec<Bytes>, end: ScoreEnd, count: u64 },
    /// ZRANGESTORE; both keys in one shard.
    StoreRange { to: Bytes, from: Bytes, query: Box<RangeQuery> },
    /// ZUNIONSTORE, ZINTERSTORE, ZDIFFSTORE.
    Store { to: Bytes, combination: Box<Combination> },
    /// BZPOPMIN, BZPOPMAX: `[key, member, score]` from the first of the keys that has one. All keys
    /// are in one shard.
    PopFirst { keys: Vec<Bytes>, end: ScoreEnd },
}

/// A read of sorted sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SortedSetRead {
    /// ZSCORE.
    Score { key: Bytes, member: Bytes },
    /// ZMSCORE.
    Scores { key: Bytes, members: Vec<Bytes> },
    /// ZCARD.
    Card { key: Bytes },
    /// ZCOUNT, ZLEXCOUNT.
    Count { key: Bytes, range: Range },
    /// ZRANGE, and the older commands that it replaces.
    Range { key: Bytes, query: RangeQuery, with_scores: bool },
    /// ZRANK, ZREVRANK.
    Rank { key: Bytes, member: Bytes, reverse: bool, with_score: bool },
    /// ZSCAN.
    Scan { key: Bytes, scan: ElementScan },
    /// ZRANDMEMBER, with or without a count. With a negative one a member can be repeated. `seed`
    /// selects the members.
    RandomMember { key: Bytes, count: Option<i64>, with_scores: bool, seed: u64 },
    /// ZUNION, ZINTER, ZDIFF.
    Combine { combination: Combination, with_scores: bool },
    /// ZINTERCARD; all keys in one shard. `limit` 0 means no limit.
    InterCard { keys: Vec<Bytes>, limit: u64 },
    /// `Scan` with scores in their shortest form.
    RevisedScan { key: Bytes, scan: ElementScan },
}
