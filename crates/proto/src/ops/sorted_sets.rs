//! Operations on sorted sets: members with scores, selected by rank, score or name.
//! `datatypes::sorted_sets` executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::sets::{ElementScan, SetOperation};
use super::weight::all;
use crate::values::score::Score;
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

impl Range {
    /// Whether its bounds are names.
    pub fn is_by_name(&self) -> bool {
        matches!(self, Range::Name { .. })
    }

    /// The name and the arguments of the command that removes these members.
    pub fn removal(&self) -> (&'static str, [Bytes; 2]) {
        let score = |bound: &ScoreBound| {
            let prefix = if bound.exclusive { "(" } else { "" };
            Bytes::from(format!("{prefix}{}", crate::values::score::shortest_text(bound.score.get())))
        };
        let name = |bound: &NameBound| match bound {
            NameBound::First => Bytes::from_static(b"-"),
            NameBound::Last => Bytes::from_static(b"+"),
            NameBound::Included(name) => [b"[", &name[..]].concat().into(),
            NameBound::Excluded(name) => [b"(", &name[..]].concat().into(),
        };
        match self {
            Range::Rank { start, stop } => {
                ("ZREMRANGEBYRANK", [start, stop].map(|rank| rank.to_string().into()))
            }
            Range::Score { min, max } => ("ZREMRANGEBYSCORE", [min, max].map(score)),
            Range::Name { min, max } => ("ZREMRANGEBYLEX", [min, max].map(name)),
        }
    }

    /// A name that bounds a range may be as long as any member.
    fn payload_bytes(&self) -> usize {
        let bound = |bound: &NameBound| match bound {
            NameBound::First | NameBound::Last => 0,
            NameBound::Included(name) | NameBound::Excluded(name) => name.len(),
        };
        match self {
            Range::Rank { .. } | Range::Score { .. } => 0,
            Range::Name { min, max } => bound(min) + bound(max),
        }
    }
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
    /// The sum of the weights of the sets that have the member.
    Count,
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

impl SortedSetWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            SortedSetWrite::Add { key, .. }
            | SortedSetWrite::Remove { key, .. }
            | SortedSetWrite::RemoveRange { key, .. }
            | SortedSetWrite::Pop { key, .. } => WriteScope::Key(key),
            SortedSetWrite::MultiPop { keys, .. } | SortedSetWrite::PopFirst { keys, .. } => {
                WriteScope::AnyOf(keys)
            }
            SortedSetWrite::StoreRange { to, from, .. } => WriteScope::FromTo(from, to),
            SortedSetWrite::Store { to, combination } => WriteScope::Into(to, &combination.keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            SortedSetWrite::Add { key, members, .. } => {
                key.len() + members.iter().map(|(_, member)| member.len() + 24).sum::<usize>()
            }
            SortedSetWrite::Remove { key, members } => key.len() + all(members),
            SortedSetWrite::RemoveRange { key, range: of } => key.len() + of.payload_bytes(),
            SortedSetWrite::Pop { key, .. } => key.len(),
            SortedSetWrite::MultiPop { keys, .. } | SortedSetWrite::PopFirst { keys, .. } => all(keys),
            SortedSetWrite::StoreRange { to, from, query } => {
                to.len() + from.len() + query.range.payload_bytes()
            }
            SortedSetWrite::Store { to, combination } => {
                to.len() + all(&combination.keys) + combination.weights.len() * 8
            }
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SortedSetWrite::Add { .. }
            | SortedSetWrite::Remove { .. }
            | SortedSetWrite::RemoveRange { .. }
            | SortedSetWrite::StoreRange { .. }
            | SortedSetWrite::Store { .. } => true,
            SortedSetWrite::Pop { .. }
            | SortedSetWrite::MultiPop { .. }
            | SortedSetWrite::PopFirst { .. } => false,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            SortedSetWrite::Add {
                options: AddOptions { nx: false, xx: false, gt, lt, incr, .. },
                members,
                ..
            } => {
                let mut elements = members.iter().map(|(_, member)| member);
                match (*gt || *lt, incr) {
                    (false, false) => Some(WeakSemantics::AssignsElements(elements.collect())),
                    (false, true) => elements.next().map(WeakSemantics::AddsToElement),
                    (true, false) => Some(WeakSemantics::ImprovesElements(elements.collect())),
                    (true, true) => None,
                }
            }
            SortedSetWrite::Remove { members, .. } => {
                Some(WeakSemantics::RemovesElements(members.iter().collect()))
            }
            // With any other ranks, two consumers would each remove members that neither has read.
            SortedSetWrite::RemoveRange {
                range:
                    Range::Score { .. }
                    | Range::Name { .. }
                    | Range::Rank { start: 0, stop: ..0 }
                    | Range::Rank { start: 0.., stop: -1 },
                ..
            } => Some(WeakSemantics::RemovesRange),
            SortedSetWrite::Add { .. }
            | SortedSetWrite::RemoveRange { .. }
            | SortedSetWrite::Pop { .. }
            | SortedSetWrite::MultiPop { .. }
            | SortedSetWrite::StoreRange { .. }
            | SortedSetWrite::Store { .. }
            | SortedSetWrite::PopFirst { .. } => None,
        }
    }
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
    /// `LegacyScan` with scores in the text of Redis 7.0.
    LegacyLongScan { key: Bytes, scan: ElementScan },
    /// ZRANDMEMBER, with or without a count. With a negative one a member can be repeated. `seed`
    /// selects the members.
    RandomMember { key: Bytes, count: Option<i64>, with_scores: bool, seed: u64 },
    /// ZUNION, ZINTER, ZDIFF.
    Combine { combination: Combination, with_scores: bool },
    /// ZINTERCARD; all keys in one shard. `limit` 0 means no limit.
    InterCard { keys: Vec<Bytes>, limit: u64 },
    /// `Scan` that treats a small sorted set like any other.
    LegacyScan { key: Bytes, scan: ElementScan },
    /// ZSCAN. It returns a small sorted set whole, in the order of scores.
    Scan { key: Bytes, scan: ElementScan },
    /// ZSCAN with NOSCORES.
    ScanNames { key: Bytes, scan: ElementScan },
}

impl SortedSetRead {
    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            SortedSetRead::Score { key, .. }
            | SortedSetRead::Scores { key, .. }
            | SortedSetRead::Card { key }
            | SortedSetRead::Count { key, .. }
            | SortedSetRead::Range { key, .. }
            | SortedSetRead::Rank { key, .. }
            | SortedSetRead::LegacyLongScan { key, .. }
            | SortedSetRead::LegacyScan { key, .. }
            | SortedSetRead::Scan { key, .. }
            | SortedSetRead::ScanNames { key, .. }
            | SortedSetRead::RandomMember { key, .. } => ReadScope::one(key),
            SortedSetRead::Combine { combination, .. } => ReadScope::Keys(&combination.keys),
            SortedSetRead::InterCard { keys, .. } => ReadScope::Keys(keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            SortedSetRead::Score { key, member } | SortedSetRead::Rank { key, member, .. } => {
                key.len() + member.len()
            }
            SortedSetRead::Scores { key, members } => key.len() + all(members),
            SortedSetRead::Card { key } | SortedSetRead::RandomMember { key, .. } => key.len(),
            SortedSetRead::Count { key, range: of } => key.len() + of.payload_bytes(),
            SortedSetRead::Range { key, query, .. } => key.len() + query.range.payload_bytes(),
            SortedSetRead::LegacyLongScan { key, scan: step }
            | SortedSetRead::LegacyScan { key, scan: step }
            | SortedSetRead::Scan { key, scan: step }
            | SortedSetRead::ScanNames { key, scan: step } => key.len() + step.payload_bytes(),
            SortedSetRead::Combine { combination, .. } => {
                all(&combination.keys) + combination.weights.len() * 8
            }
            SortedSetRead::InterCard { keys, .. } => all(keys),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SortedSetRead::Score { .. }
            | SortedSetRead::Scores { .. }
            | SortedSetRead::Card { .. }
            | SortedSetRead::Count { .. }
            | SortedSetRead::Rank { .. } => true,
            SortedSetRead::Range { .. }
            | SortedSetRead::LegacyLongScan { .. }
            | SortedSetRead::RandomMember { .. }
            | SortedSetRead::Combine { .. }
            | SortedSetRead::InterCard { .. }
            | SortedSetRead::LegacyScan { .. }
            | SortedSetRead::Scan { .. }
            | SortedSetRead::ScanNames { .. } => false,
        }
    }
}
