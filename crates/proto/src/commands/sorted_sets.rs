//! Rows and parsers of the sorted set commands. The range commands are in `sorted_set_ranges`.

use super::arguments::{integer, is, read, syntax, write, wrong_number};
use super::blocking::first_of;
use super::lists::pop_count;
use super::sets::{
    count_not_negative, counted_keys, element_scan_with, limit, numkeys_too_few, random_count, read_of_keys,
    write_to_keys,
};
use super::{Family, Levels, Row};
use crate::ops::{
    AddOptions, Aggregate, Combination, Read, ScoreEnd, SetOperation, SortedSetRead, SortedSetWrite, Write,
};
use crate::request::command::Command;
use crate::values::reply::Reply;
use crate::values::score::Score;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("zadd", -4, &["write", "denyoom", "fast"], Family::Data(zadd))
        .docs("sorted-set", "1.2.0", "Adds members to a sorted set, or updates their scores.")
        .syntax("key [NX | XX] [GT | LT] [CH] [INCR] (score member)...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["NX", "XX"])),
    Row::new("zcard", 2, &["readonly", "fast"], Family::Data(zcard))
        .docs("sorted-set", "1.2.0", "Counts the members of a sorted set.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("zdiff", -3, &["readonly", "movablekeys"], Family::Data(zdiff))
        .docs("sorted-set", "6.2.0", "Subtracts the other sorted sets from the first.")
        .syntax("numkeys key... [WITHSCORES]")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("zdiffstore", -4, &["write", "denyoom", "movablekeys"], Family::Data(zdiffstore))
        .docs("sorted-set", "6.2.0", "Stores the result of a ZDIFF.")
        .syntax("destination numkeys key...")
        .keys(1, 1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("zincrby", 4, &["write", "denyoom", "fast"], Family::Data(zincrby))
        .docs("sorted-set", "1.2.0", "Adds an amount to a member's score.")
        .syntax("key increment member")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("zinter", -3, &["readonly", "movablekeys"], Family::Data(zinter))
        .docs("sorted-set", "6.2.0", "Computes the intersection of sorted sets.")
        .syntax("numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)] [WITHSCORES]")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("zintercard", -3, &["readonly", "movablekeys"], Family::Data(zintercard))
        .docs("sorted-set", "7.0.0", "Counts the members common to several sorted sets.")
        .syntax("numkeys key... [LIMIT limit]")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("zinterstore", -4, &["write", "denyoom", "movablekeys"], Family::Data(zinterstore))
        .docs("sorted-set", "2.0.0", "Stores the result of a ZINTER.")
        .syntax("destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)]")
        .keys(1, 1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("zmpop", -4, &["write", "movablekeys"], Family::Data(zmpop))
        .docs("sorted-set", "7.0.0", "Pops members from the first non-empty sorted set.")
        .syntax("numkeys key... (MIN | MAX) [COUNT count]")
        .movable_keys(&["RW access delete"])
        .levels(Levels::Strong),
    Row::new("zmscore", -3, &["readonly", "fast"], Family::Data(zmscore))
        .docs("sorted-set", "6.2.0", "Returns the scores of several members.")
        .syntax("key member...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zpopmax", -2, &["write", "fast"], Family::Data(zpopmax))
        .docs("sorted-set", "5.0.0", "Pops the highest-scored members.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("zpopmin", -2, &["write", "fast"], Family::Data(zpopmin))
        .docs("sorted-set", "5.0.0", "Pops the lowest-scored members.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("zrandmember", -2, &["readonly"], Family::Data(zrandmember))
        .docs("sorted-set", "6.2.0", "Picks random members from a sorted set.")
        .syntax("key [count [WITHSCORES]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrank", -3, &["readonly", "fast"], Family::Data(zrank))
        .docs("sorted-set", "2.0.0", "Returns a member's rank, lowest score first.")
        .syntax("key member [WITHSCORE]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrem", -3, &["write", "fast"], Family::Data(zrem))
        .docs("sorted-set", "1.2.0", "Removes members from a sorted set.")
        .syntax("key member...")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("zrevrank", -3, &["readonly", "fast"], Family::Data(zrevrank))
        .docs("sorted-set", "2.0.0", "Returns a member's rank, highest score first.")
        .syntax("key member [WITHSCORE]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zscan", -3, &["readonly"], Family::Data(zscan))
        .docs("sorted-set", "2.8.0", "Pages through a sorted set with a cursor.")
        .syntax("key cursor [MATCH pattern] [COUNT count] [NOSCORES]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zscore", 3, &["readonly", "fast"], Family::Data(zscore))
        .docs("sorted-set", "1.2.0", "Returns a member's score.")
        .syntax("key member")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zunion", -3, &["readonly", "movablekeys"], Family::Data(zunion))
        .docs("sorted-set", "6.2.0", "Computes the union of sorted sets.")
        .syntax("numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)] [WITHSCORES]")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("zunionstore", -4, &["write", "denyoom", "movablekeys"], Family::Data(zunionstore))
        .docs("sorted-set", "2.0.0", "Stores the result of a ZUNION.")
        .syntax("destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)]")
        .keys(1, 1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
];

fn score(argument: &[u8]) -> Result<Score, Reply> {
    Score::parse(argument).ok_or_else(|| Reply::error("ERR value is not a valid float"))
}

fn zadd(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut options = AddOptions::default();
    let mut rest = &argv[2..];
    while let [word, more @ ..] = rest {
        let flag = match () {
            () if is(word, "NX") => &mut options.nx,
            () if is(word, "XX") => &mut options.xx,
            () if is(word, "GT") => &mut options.gt,
            () if is(word, "LT") => &mut options.lt,
            () if is(word, "CH") => &mut options.ch,
            () if is(word, "INCR") => &mut options.incr,
            () => break,
        };
        *flag = true;
        rest = more;
    }
    let (pairs, odd) = rest.as_chunks::<2>();
    if !odd.is_empty() || pairs.is_empty() {
        return Err(syntax());
    }
    if options.nx && options.xx {
        return Err(Reply::error("ERR XX and NX options at the same time are not compatible"));
    }
    if [options.gt, options.lt, options.nx].into_iter().filter(|&given| given).count() > 1 {
        return Err(Reply::error("ERR GT, LT, and/or NX options at the same time are not compatible"));
    }
    if options.incr && pairs.len() > 1 {
        return Err(Reply::error("ERR INCR option supports a single increment-element pair"));
    }
    let members = pairs.iter().map(|[number, member]| Ok((score(number)?, member.clone())));
    let members = members.collect::<Result<_, Reply>>()?;
    write(&argv[1], Write::SortedSet(SortedSetWrite::Add { key: argv[1].clone(), options, members }))
}

fn zincrby(_: &Row, argv: &[Bytes]) -> ParseResult {
    let members = vec![(score(&argv[2])?, argv[3].clone())];
    let options = AddOptions { incr: true, ..AddOptions::default() };
    write(&argv[1], Write::SortedSet(SortedSetWrite::Add { key: argv[1].clone(), options, members }))
}

fn zrem(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    write(&argv[1], Write::SortedSet(SortedSetWrite::Remove { key, members }))
}

fn zscore(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let member = argv[2].clone();
    read(&argv[1], Read::SortedSet(SortedSetRead::Score { key, member }))
}

fn zmscore(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    read(&argv[1], Read::SortedSet(SortedSetRead::Scores { key, members }))
}

fn zcard(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::SortedSet(SortedSetRead::Card { key: argv[1].clone() }))
}

fn rank(row: &Row, argv: &[Bytes], reverse: bool) -> ParseResult {
    let with_score = match &argv[3..] {
        [] => false,
        [word] if is(word, "WITHSCORE") => true,
        [_] => return Err(syntax()),
        _ => return Err(wrong_number(row.name)),
    };
    let key = argv[1].clone();
    let member = argv[2].clone();
    read(&argv[1], Read::SortedSet(SortedSetRead::Rank { key, member, reverse, with_score }))
}

fn zrank(row: &Row, argv: &[Bytes]) -> ParseResult {
    rank(row, argv, false)
}

fn zrevrank(row: &Row, argv: &[Bytes]) -> ParseResult {
    rank(row, argv, true)
}

fn zscan(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let (scan, only_names) = element_scan_with(argv, "NOSCORES")?;
    let scan =
        if only_names { SortedSetRead::ScanNames { key, scan } } else { SortedSetRead::Scan { key, scan } };
    read(&argv[1], Read::SortedSet(scan))
}

fn zrandmember(_: &Row, argv: &[Bytes]) -> ParseResult {
    let (count, with_scores) = match &argv[2..] {
        [] => (None, false),
        [count] => (Some(random_count(count, false)?), false),
        [count, word] if is(word, "WITHSCORES") => (Some(random_count(count, true)?), true),
        [count, ..] => return random_count(count, false).and(Err(syntax())),
    };
    let key = argv[1].clone();
    read(&argv[1], Read::SortedSet(SortedSetRead::RandomMember { key, count, with_scores, seed: 0 }))
}

fn pop(argv: &[Bytes], end: ScoreEnd) -> ParseResult {
    let count = match &argv[2..] {
        [] => None,
        [count] => Some(count_not_negative(count)?),
        _ => return Err(syntax()),
    };
    write(&argv[1], Write::SortedSet(SortedSetWrite::Pop { key: argv[1].clone(), end, count }))
}

fn zpopmin(_: &Row, argv: &[Bytes]) -> ParseResult {
    pop(argv, ScoreEnd::Min)
}

fn zpopmax(_: &Row, argv: &[Bytes]) -> ParseResult {
    pop(argv, ScoreEnd::Max)
}

pub(super) fn score_end(word: &[u8]) -> Result<ScoreEnd, Reply> {
    match () {
        () if is(word, "MIN") => Ok(ScoreEnd::Min),
        () if is(word, "MAX") => Ok(ScoreEnd::Max),
        () => Err(syntax()),
    }
}

fn zmpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let (keys, rest) = counted_keys(argv, 1, numkeys_too_few, syntax)?;
    let end = score_end(argv.get(rest).ok_or_else(syntax)?)?;
    let count = pop_count(&argv[rest + 1..])?;
    first_of(keys, |keys| Write::SortedSet(SortedSetWrite::MultiPop { keys, end, count }))
}

/// Parses the input keys of ZUNION and related commands. `numkeys` is at position `at`.
fn inputs(row: &Row, argv: &[Bytes], at: usize) -> Result<(Vec<Bytes>, usize), Reply> {
    if integer(&argv[at])? < 1 {
        return Err(Reply::error(format!("ERR at least 1 input key is needed for '{}' command", row.name)));
    }
    counted_keys(argv, at, syntax, syntax)
}

/// Parses the keys and options of ZUNION and related commands. Also returns whether WITHSCORES is
/// set, which requires `scores_allowed`.
fn combination(
    row: &Row,
    argv: &[Bytes],
    at: usize,
    operation: SetOperation,
    scores_allowed: bool,
) -> Result<(Combination, bool), Reply> {
    let (keys, rest) = inputs(row, argv, at)?;
    let mut weights = Vec::new();
    let mut aggregate = Aggregate::Sum;
    let mut with_scores = false;
    let mut rest = &argv[rest..];
    let has_scores = operation != SetOperation::Difference;
    loop {
        rest = match rest {
            [] => break,
            [word, more @ ..] if has_scores && is(word, "WEIGHTS") && more.len() >= keys.len() => {
                let (these, more) = more.split_at(keys.len());
                let parsed = these.iter().map(|weight| Score::parse(weight)).collect::<Option<_>>();
                weights = parsed.ok_or_else(|| Reply::error("ERR weight value is not a float"))?;
                more
            }
            [word, how, more @ ..] if has_scores && is(word, "AGGREGATE") => {
                aggregate = match () {
                    () if is(how, "SUM") => Aggregate::Sum,
                    () if is(how, "MIN") => Aggregate::Min,
                    () if is(how, "MAX") => Aggregate::Max,
                    () if is(how, "COUNT") => Aggregate::Count,
                    () => return Err(syntax()),
                };
                more
            }
            [word, more @ ..] if scores_allowed && is(word, "WITHSCORES") => {
                with_scores = true;
                more
            }
            _ => return Err(syntax()),
        };
    }
    Ok((Combination { operation, keys, weights, aggregate }, with_scores))
}

fn combine(row: &Row, argv: &[Bytes], operation: SetOperation) -> ParseResult {
    let (combination, with_scores) = combination(row, argv, 1, operation, true)?;
    let keys = combination.keys.clone();
    read_of_keys(keys.iter(), Read::SortedSet(SortedSetRead::Combine { combination, with_scores }))
}

fn zunion(row: &Row, argv: &[Bytes]) -> ParseResult {
    combine(row, argv, SetOperation::Union)
}

fn zinter(row: &Row, argv: &[Bytes]) -> ParseResult {
    combine(row, argv, SetOperation::Intersection)
}

fn zdiff(row: &Row, argv: &[Bytes]) -> ParseResult {
    combine(row, argv, SetOperation::Difference)
}

fn zintercard(row: &Row, argv: &[Bytes]) -> ParseResult {
    let (keys, rest) = inputs(row, argv, 1)?;
    let limit = limit(&argv[rest..])?;
    read_of_keys(argv[2..rest].iter(), Read::SortedSet(SortedSetRead::InterCard { keys, limit }))
}

fn store(row: &Row, argv: &[Bytes], operation: SetOperation) -> ParseResult {
    let (combination, _) = combination(row, argv, 2, operation, false)?;
    let to = argv[1].clone();
    let keys = combination.keys.clone();
    let all = std::iter::once(&argv[1]).chain(&keys);
    let combination = Box::new(combination);
    write_to_keys(all, Write::SortedSet(SortedSetWrite::Store { to, combination }))
}

fn zunionstore(row: &Row, argv: &[Bytes]) -> ParseResult {
    store(row, argv, SetOperation::Union)
}

fn zinterstore(row: &Row, argv: &[Bytes]) -> ParseResult {
    store(row, argv, SetOperation::Intersection)
}

fn zdiffstore(row: &Row, argv: &[Bytes]) -> ParseResult {
    store(row, argv, SetOperation::Difference)
}
