//! Rows and parsers of BSETNX and of the blocking pops: BLPOP, BLMOVE, BZPOPMIN and related
//! commands. XREAD is in `streams`.

use super::arguments::{one_slot, syntax};
use super::lists::{end, pop_count};
use super::number::is_float;
use super::sets::{counted_keys, numkeys_too_few};
use super::sorted_sets::score_end;
use super::strings::{Unit, expiry};
use super::{Family, Levels, Row};
use crate::ids::Slot;
use crate::ops::{Condition, End, ListWrite, ScoreEnd, SortedSetWrite, Step, StringWrite, Write};
use crate::peer::blocking::Blocking;
use crate::request::command::Command;
use crate::values::reply::Reply;
use crate::values::score::parse_hexadecimal;
use crate::values::slots::slot_of;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("blmove", 6, &["write", "denyoom", "blocking"], Family::Data(blmove))
        .docs("list", "6.2.0", "Like LMOVE, but blocks while the source is empty.")
        .syntax("source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout")
        .keys(1, 2, 1, &["RW access delete", "RW insert"])
        .levels(Levels::Strong),
    Row::new("blmpop", -5, &["write", "blocking", "movablekeys"], Family::Data(blmpop))
        .docs("list", "7.0.0", "Like LMPOP, but blocks while all lists are empty.")
        .syntax("timeout numkeys key... (LEFT | RIGHT) [COUNT count]")
        .movable_keys(&["RW access delete"])
        .levels(Levels::Strong),
    Row::new("blpop", -3, &["write", "blocking"], Family::Data(blpop))
        .docs("list", "2.0.0", "Pops the head of the first non-empty list, or blocks.")
        .syntax("key... timeout")
        .keys(1, -2, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("brpop", -3, &["write", "blocking"], Family::Data(brpop))
        .docs("list", "2.0.0", "Pops the tail of the first non-empty list, or blocks.")
        .syntax("key... timeout")
        .keys(1, -2, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("brpoplpush", 4, &["write", "denyoom", "blocking"], Family::Data(brpoplpush))
        .docs("list", "2.2.0", "Like RPOPLPUSH, but blocks while the source is empty.")
        .syntax("source destination timeout")
        .keys(1, 2, 1, &["RW access delete", "RW insert"])
        .levels(Levels::Strong),
    Row::new("bsetnx", -5, &["write", "denyoom", "blocking"], Family::Data(bsetnx))
        .docs("string", "quartet", "Like SET NX PX, but waits in a queue while the key exists.")
        .syntax("key value milliseconds timeout [WAITED milliseconds]")
        .keys(1, 1, 1, &["OW insert"])
        .levels(Levels::Strong),
    Row::new("bzmpop", -5, &["write", "blocking", "movablekeys"], Family::Data(bzmpop))
        .docs("sorted-set", "7.0.0", "Like ZMPOP, but blocks while all sorted sets are empty.")
        .syntax("timeout numkeys key... (MIN | MAX) [COUNT count]")
        .movable_keys(&["RW access delete"])
        .levels(Levels::Strong),
    Row::new("bzpopmax", -3, &["write", "blocking", "fast"], Family::Data(bzpopmax))
        .docs("sorted-set", "5.0.0", "Pops the highest-scored member, or blocks.")
        .syntax("key... timeout")
        .keys(1, -2, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("bzpopmin", -3, &["write", "blocking", "fast"], Family::Data(bzpopmin))
        .docs("sorted-set", "5.0.0", "Pops the lowest-scored member, or blocks.")
        .syntax("key... timeout")
        .keys(1, -2, 1, &["RW access delete"])
        .levels(Levels::Strong),
];

/// Parses a timeout in seconds, which can have a fraction. 0 means no timeout.
fn timeout(argument: &[u8]) -> Result<Option<u64>, Reply> {
    let bad = || Reply::error("ERR timeout is not a float or out of range");
    let decimal = || std::str::from_utf8(argument).ok()?.parse().ok();
    let seconds = if is_float(argument) { decimal() } else { parse_hexadecimal(argument) }.ok_or_else(bad)?;
    if seconds < 0.0 {
        return Err(Reply::error("ERR timeout is negative"));
    }
    let ms = (seconds * 1_000.0).ceil();
    if ms > 9e15 {
        return Err(Reply::error("ERR timeout is out of range"));
    }
    Ok((ms > 0.0).then_some(ms as u64))
}

fn blocking(pops: Vec<(Slot, Write)>, timeout_ms: Option<u64>) -> ParseResult {
    let tries = pops.into_iter().map(|(slot, pop)| (slot, Step::Write(pop))).collect();
    Ok(Command::Blocking(Box::new(Blocking { tries, timeout_ms, waited_ms: 0 })))
}

/// One pop for each run of keys in one slot.
fn by_slot(keys: &[Bytes], pop: impl Fn(Vec<Bytes>) -> Write) -> Vec<(Slot, Write)> {
    let runs = keys.chunk_by(|one, next| slot_of(one) == slot_of(next));
    runs.map(|keys| (slot_of(&keys[0]), pop(keys.to_vec()))).collect()
}

/// A non-blocking pop from the first of these keys that has an element.
pub(super) fn first_of(keys: Vec<Bytes>, pop: impl Fn(Vec<Bytes>) -> Write) -> ParseResult {
    match one_slot(keys.iter()) {
        Some(slot) => Ok(Command::Write { slot, write: pop(keys) }),
        None => blocking(by_slot(&keys, pop), Some(0)),
    }
}

fn first(argv: &[Bytes], pop: impl Fn(Vec<Bytes>) -> Write) -> ParseResult {
    let (last, keys) = argv[1..].split_last().ok_or_else(syntax)?;
    blocking(by_slot(keys, pop), timeout(last)?)
}

fn blpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    first(argv, |keys| Write::List(ListWrite::PopFirst { keys, end: End::Left }))
}

fn brpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    first(argv, |keys| Write::List(ListWrite::PopFirst { keys, end: End::Right }))
}

fn bsetnx(row: &Row, argv: &[Bytes]) -> ParseResult {
    let set = StringWrite::Set {
        key: argv[1].clone(),
        value: argv[2].clone(),
        expiry: expiry(row, Unit::Px, &argv[3])?,
        condition: Condition::Absent,
        get: false,
        integer_reply: false,
    };
    let waited_ms = match &argv[5..] {
        [] => 0,
        [name, ms] if name.eq_ignore_ascii_case(b"waited") => {
            super::number::parse_u64(ms).ok_or_else(syntax)?
        }
        _ => return Err(syntax()),
    };
    let tries = vec![(slot_of(&argv[1]), Step::Write(Write::String(set)))];
    Ok(Command::Blocking(Box::new(Blocking { tries, timeout_ms: timeout(&argv[4])?, waited_ms })))
}

fn bzpopmin(_: &Row, argv: &[Bytes]) -> ParseResult {
    first(argv, |keys| Write::SortedSet(SortedSetWrite::PopFirst { keys, end: ScoreEnd::Min }))
}

fn bzpopmax(_: &Row, argv: &[Bytes]) -> ParseResult {
    first(argv, |keys| Write::SortedSet(SortedSetWrite::PopFirst { keys, end: ScoreEnd::Max }))
}

fn move_element(argv: &[Bytes], from_end: End, to_end: End) -> ParseResult {
    let timeout_ms = timeout(argv.last().expect("it has arguments"))?;
    let from = argv[1].clone();
    let to = argv[2].clone();
    blocking(vec![(slot_of(&from), Write::List(ListWrite::Move { from, to, from_end, to_end }))], timeout_ms)
}

fn blmove(_: &Row, argv: &[Bytes]) -> ParseResult {
    move_element(argv, end(&argv[3])?, end(&argv[4])?)
}

fn brpoplpush(_: &Row, argv: &[Bytes]) -> ParseResult {
    move_element(argv, End::Right, End::Left)
}

fn blmpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let timeout_ms = timeout(&argv[1])?;
    let (keys, rest) = counted_keys(argv, 2, numkeys_too_few, syntax)?;
    let end = end(argv.get(rest).ok_or_else(syntax)?)?;
    let count = pop_count(&argv[rest + 1..])?;
    blocking(by_slot(&keys, |keys| Write::List(ListWrite::MultiPop { keys, end, count })), timeout_ms)
}

fn bzmpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let timeout_ms = timeout(&argv[1])?;
    let (keys, rest) = counted_keys(argv, 2, numkeys_too_few, syntax)?;
    let end = score_end(argv.get(rest).ok_or_else(syntax)?)?;
    let count = pop_count(&argv[rest + 1..])?;
    blocking(
        by_slot(&keys, |keys| Write::SortedSet(SortedSetWrite::MultiPop { keys, end, count })),
        timeout_ms,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> ParseResult {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        super::super::parse(&argv)
    }

    #[test]
    fn keys_of_one_slot_are_tried_together_and_the_timeout_is_in_seconds() {
        let Ok(Command::Blocking(blocking)) = parse("BLPOP {a}1 {a}2 b 1.5") else { panic!("not blocking") };
        assert_eq!((blocking.tries.len(), blocking.timeout_ms), (2, Some(1_500)));
        let Ok(Command::Blocking(blocking)) = parse("BLMOVE {a}1 {a}2 LEFT RIGHT 0") else {
            panic!("not blocking")
        };
        assert_eq!(blocking.timeout_ms, None);
        assert!(parse("BLMPOP 0.1 2 a b LEFT COUNT 3").is_ok() && parse("BZMPOP 0 1 a MIN").is_ok());
    }

    #[test]
    fn errors_match_redis() {
        assert_eq!(parse("BLPOP a x"), Err(Reply::error("ERR timeout is not a float or out of range")));
        assert_eq!(parse("BLPOP a -1"), Err(Reply::error("ERR timeout is negative")));
        assert_eq!(parse("BLMPOP 1 0 a LEFT"), parse("LMPOP 0 a LEFT"));
        assert_eq!(parse("BLMOVE a b UP LEFT 1"), Err(syntax()));
    }
}
