//! Rows and parsers of the sorted set range commands: ZRANGE, the five older commands that it
//! replaces, and those that count, remove or store a range.

use super::arguments::{integer, is, read, write};
use super::sets::write_to_keys;
use super::{Family, Levels, Row, unknown_option};
use crate::ops::{NameBound, Range, RangeQuery, Read, ScoreBound, SortedSetRead, SortedSetWrite, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use crate::values::score::Score;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("zcount", 4, &["readonly", "fast"], Family::Data(zcount))
        .docs("sorted-set", "2.0.0", "Counts the members in a score range.")
        .syntax("key min max")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zlexcount", 4, &["readonly", "fast"], Family::Data(zlexcount))
        .docs("sorted-set", "2.8.9", "Counts the members in a lexicographic range.")
        .syntax("key min max")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrange", -4, &["readonly"], Family::Data(zrange))
        .docs("sorted-set", "1.2.0", "Returns members by rank, score or lexicographic range.")
        .syntax("key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrangebylex", -4, &["readonly"], Family::Data(zrangebylex))
        .docs("sorted-set", "2.8.9", "Returns the members in a lexicographic range.")
        .syntax("key min max [LIMIT offset count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrangebyscore", -4, &["readonly"], Family::Data(zrangebyscore))
        .docs("sorted-set", "1.0.5", "Returns the members in a score range.")
        .syntax("key min max [WITHSCORES] [LIMIT offset count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrangestore", -5, &["write", "denyoom"], Family::Data(zrangestore))
        .docs("sorted-set", "6.2.0", "Stores the result of a ZRANGE.")
        .syntax("dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]")
        .keys(1, 2, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("zremrangebylex", 4, &["write"], Family::Data(zremrangebylex))
        .docs("sorted-set", "2.8.9", "Removes the members in a lexicographic range.")
        .syntax("key min max")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("zremrangebyrank", 4, &["write"], Family::Data(zremrangebyrank))
        .docs("sorted-set", "2.0.0", "Removes the members in a rank range.")
        .syntax("key start stop")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("zremrangebyscore", 4, &["write"], Family::Data(zremrangebyscore))
        .docs("sorted-set", "1.2.0", "Removes the members in a score range.")
        .syntax("key min max")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("zrevrange", -4, &["readonly"], Family::Data(zrevrange))
        .docs("sorted-set", "1.2.0", "Returns the members in a rank range, highest score first.")
        .syntax("key start stop [WITHSCORES]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrevrangebylex", -4, &["readonly"], Family::Data(zrevrangebylex))
        .docs("sorted-set", "2.8.9", "Like ZRANGEBYLEX, in descending order.")
        .syntax("key max min [LIMIT offset count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("zrevrangebyscore", -4, &["readonly"], Family::Data(zrevrangebyscore))
        .docs("sorted-set", "2.2.0", "Like ZRANGEBYSCORE, in descending order.")
        .syntax("key max min [WITHSCORES] [LIMIT offset count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

/// The ordering that a range refers to.
#[derive(Clone, Copy, PartialEq)]
enum By {
    Rank,
    Score,
    Name,
}

fn score_bound(argument: &[u8]) -> Result<ScoreBound, Reply> {
    let (exclusive, number) = match argument {
        [b'(', number @ ..] => (true, number),
        number => (false, number),
    };
    let score = Score::parse(number).ok_or_else(|| Reply::error("ERR min or max is not a float"))?;
    Ok(ScoreBound { score, exclusive })
}

fn name_bound(argument: &Bytes) -> Result<NameBound, Reply> {
    match &argument[..] {
        b"-" => Ok(NameBound::First),
        b"+" => Ok(NameBound::Last),
        [b'[', ..] => Ok(NameBound::Included(argument.slice(1..))),
        [b'(', ..] => Ok(NameBound::Excluded(argument.slice(1..))),
        _ => Err(Reply::error("ERR min or max not valid string range item")),
    }
}

fn range(by: By, min: &Bytes, max: &Bytes) -> Result<Range, Reply> {
    Ok(match by {
        By::Rank => Range::Rank { start: integer(min)?, stop: integer(max)? },
        By::Score => Range::Score { min: score_bound(min)?, max: score_bound(max)? },
        By::Name => Range::Name { min: name_bound(min)?, max: name_bound(max)? },
    })
}

/// The options that a command's name implies.
struct RangeOptions {
    by: Option<By>,
    reverse: Option<bool>,
    scores_allowed: bool,
}

/// Parses the two bounds at position `at`, and the options. Also returns whether WITHSCORES is set.
fn query(row: &Row, argv: &[Bytes], at: usize, implied: &RangeOptions) -> Result<(RangeQuery, bool), Reply> {
    let mut by = implied.by;
    let mut reverse = implied.reverse;
    let mut with_scores = false;
    let mut limit = None;
    let mut rest = &argv[at + 2..];
    loop {
        rest = match rest {
            [] => break,
            [word, more @ ..] if implied.scores_allowed && is(word, "WITHSCORES") => {
                with_scores = true;
                more
            }
            [word, offset, count, more @ ..] if is(word, "LIMIT") => {
                limit = Some((integer(offset)?, integer(count)?));
                more
            }
            [word, more @ ..] if reverse.is_none() && is(word, "REV") => {
                reverse = Some(true);
                more
            }
            [word, more @ ..] if by.is_none() && is(word, "BYLEX") => {
                by = Some(By::Name);
                more
            }
            [word, more @ ..] if by.is_none() && is(word, "BYSCORE") => {
                by = Some(By::Score);
                more
            }
            [word, ..] => return Err(unknown_option(row.name, word)),
        };
    }
    let by = by.unwrap_or(By::Rank);
    let reverse = reverse.unwrap_or(false);
    // A count of -1 means no limit, so it is allowed everywhere.
    let limit = limit.filter(|(_, count)| by != By::Rank || *count != -1);
    if limit.is_some() && by == By::Rank {
        return Err(Reply::error(
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
        ));
    }
    if with_scores && by == By::Name {
        return Err(Reply::error("ERR syntax error, WITHSCORES not supported in combination with BYLEX"));
    }
    let (min, max) = if reverse && by != By::Rank { (at + 1, at) } else { (at, at + 1) };
    let range = range(by, &argv[min], &argv[max])?;
    let (offset, count) = limit.unwrap_or((0, -1));
    Ok((RangeQuery { range, reverse, offset, count }, with_scores))
}

fn ranged(row: &Row, argv: &[Bytes], implied: &RangeOptions) -> ParseResult {
    let (query, with_scores) = query(row, argv, 2, implied)?;
    let key = argv[1].clone();
    read(&argv[1], Read::SortedSet(SortedSetRead::Range { key, query, with_scores }))
}

fn zrange(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: None, reverse: None, scores_allowed: true })
}

fn zrevrange(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: Some(By::Rank), reverse: Some(true), scores_allowed: true })
}

fn zrangebyscore(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: Some(By::Score), reverse: Some(false), scores_allowed: true })
}

fn zrevrangebyscore(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: Some(By::Score), reverse: Some(true), scores_allowed: true })
}

fn zrangebylex(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: Some(By::Name), reverse: Some(false), scores_allowed: true })
}

fn zrevrangebylex(row: &Row, argv: &[Bytes]) -> ParseResult {
    ranged(row, argv, &RangeOptions { by: Some(By::Name), reverse: Some(true), scores_allowed: true })
}

fn zrangestore(row: &Row, argv: &[Bytes]) -> ParseResult {
    let (query, _) = query(row, argv, 3, &RangeOptions { by: None, reverse: None, scores_allowed: false })?;
    let to = argv[1].clone();
    let from = argv[2].clone();
    let store = Write::SortedSet(SortedSetWrite::StoreRange { to, from, query: Box::new(query) });
    write_to_keys(argv[1..3].iter(), store)
}

fn counted(argv: &[Bytes], by: By) -> ParseResult {
    let range = range(by, &argv[2], &argv[3])?;
    read(&argv[1], Read::SortedSet(SortedSetRead::Count { key: argv[1].clone(), range }))
}

fn zcount(_: &Row, argv: &[Bytes]) -> ParseResult {
    counted(argv, By::Score)
}

fn zlexcount(_: &Row, argv: &[Bytes]) -> ParseResult {
    counted(argv, By::Name)
}

fn removed(argv: &[Bytes], by: By) -> ParseResult {
    let range = range(by, &argv[2], &argv[3])?;
    write(&argv[1], Write::SortedSet(SortedSetWrite::RemoveRange { key: argv[1].clone(), range }))
}

fn zremrangebyrank(_: &Row, argv: &[Bytes]) -> ParseResult {
    removed(argv, By::Rank)
}

fn zremrangebyscore(_: &Row, argv: &[Bytes]) -> ParseResult {
    removed(argv, By::Score)
}

fn zremrangebylex(_: &Row, argv: &[Bytes]) -> ParseResult {
    removed(argv, By::Name)
}
