//! Rows and parsers of the set commands, and the argument parsers that other collections share:
//! scans, counts and key lists.

use super::arguments::{integer, is, of_keys, read, syntax, write};
use super::number::{parse_i64, parse_u64};
use super::{Family, Levels, Row};
use crate::limits::{MAX_PATTERN_BYTES, MAX_SCAN_COUNT};
use crate::ops::{ElementScan, Read, SetOperation, SetRead, SetWrite, Step, Write};
use crate::request::command::Command;
use crate::scaling::Limit;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("sadd", -3, &["write", "denyoom", "fast"], Family::Data(sadd))
        .docs("set", "1.0.0", "Adds members to a set.")
        .syntax("key member...")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::All),
    Row::new("scard", 2, &["readonly", "fast"], Family::Data(scard))
        .docs("set", "1.0.0", "Counts the members of a set.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("sdiff", -2, &["readonly"], Family::Data(sdiff))
        .docs("set", "1.0.0", "Subtracts the other sets from the first.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("sdiffstore", -3, &["write", "denyoom"], Family::Data(sdiffstore))
        .docs("set", "1.0.0", "Stores the result of an SDIFF.")
        .syntax("destination key...")
        .keys(1, -1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("sinter", -2, &["readonly"], Family::Data(sinter))
        .docs("set", "1.0.0", "Computes the intersection of sets.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("sintercard", -3, &["readonly", "movablekeys"], Family::Data(sintercard))
        .docs("set", "7.0.0", "Counts the members common to several sets.")
        .syntax("numkeys key... [LIMIT limit]")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("sinterstore", -3, &["write", "denyoom"], Family::Data(sinterstore))
        .docs("set", "1.0.0", "Stores the result of an SINTER.")
        .syntax("destination key...")
        .keys(1, -1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("sismember", 3, &["readonly", "fast"], Family::Data(sismember))
        .docs("set", "1.0.0", "Checks whether a set contains a member.")
        .syntax("key member")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("smembers", 2, &["readonly"], Family::Data(smembers))
        .docs("set", "1.0.0", "Lists the members of a set.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("smismember", -3, &["readonly", "fast"], Family::Data(smismember))
        .docs("set", "6.2.0", "Checks which of the given members a set contains.")
        .syntax("key member...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("smove", 4, &["write", "fast"], Family::Data(smove))
        .docs("set", "1.0.0", "Transfers a member between two sets.")
        .syntax("source destination member")
        .keys(1, 2, 1, &["RW access delete", "RW insert"])
        .levels(Levels::Strong),
    Row::new("spop", -2, &["write", "fast"], Family::Data(spop))
        .docs("set", "1.0.0", "Pops random members from a set.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("srandmember", -2, &["readonly"], Family::Data(srandmember))
        .docs("set", "1.0.0", "Picks random members from a set.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("srem", -3, &["write", "fast"], Family::Data(srem))
        .docs("set", "1.0.0", "Removes members from a set.")
        .syntax("key member...")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("sscan", -3, &["readonly"], Family::Data(sscan))
        .docs("set", "2.8.0", "Pages through a set with a cursor.")
        .syntax("key cursor [MATCH pattern] [COUNT count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("sunion", -2, &["readonly"], Family::Data(sunion))
        .docs("set", "1.0.0", "Computes the union of sets.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("sunionstore", -3, &["write", "denyoom"], Family::Data(sunionstore))
        .docs("set", "1.0.0", "Stores the result of an SUNION.")
        .syntax("destination key...")
        .keys(1, -1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
];

/// A write that needs all these keys at once.
pub(super) fn write_to_keys<'a>(keys: impl Iterator<Item = &'a Bytes>, write: Write) -> ParseResult {
    Ok(of_keys(keys, Step::Write(write)))
}

/// A read that needs all these keys at once.
pub(super) fn read_of_keys<'a>(keys: impl Iterator<Item = &'a Bytes>, read: Read) -> ParseResult {
    Ok(of_keys(keys, Step::Read(read)))
}

/// Parses the count of a pop, which must not be negative.
pub(super) fn count_not_negative(argument: &[u8]) -> Result<u64, Reply> {
    parse_i64(argument)
        .and_then(|count| u64::try_from(count).ok())
        .ok_or_else(|| Reply::error("ERR value is out of range, must be positive"))
}

/// Parses the count of SRANDMEMBER, HRANDFIELD and ZRANDMEMBER. With `doubled`, the reply includes
/// each element's value or score.
pub(super) fn random_count(argument: &[u8], doubled: bool) -> Result<i64, Reply> {
    let count = integer(argument)?;
    if count == i64::MIN {
        return Err(Reply::error(format!(
            "ERR value is out of range, value must between {} and {}",
            -i64::MAX,
            i64::MAX
        )));
    }
    if doubled && count.unsigned_abs() > (i64::MAX / 2).unsigned_abs() {
        return Err(Reply::error("ERR value is out of range"));
    }
    Ok(count)
}

/// Parses `numkeys key [key …]` at position `at`. Returns the keys and the position after them.
/// `few` and `many` build the errors for a wrong count.
pub(super) fn counted_keys(
    argv: &[Bytes],
    at: usize,
    few: impl Fn() -> Reply,
    many: impl Fn() -> Reply,
) -> Result<(Vec<Bytes>, usize), Reply> {
    let count = parse_i64(&argv[at]).filter(|&count| count > 0).ok_or_else(few)?;
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let end = (at + 1).checked_add(count).filter(|&end| end <= argv.len()).ok_or_else(many)?;
    Ok((argv[at + 1..end].to_vec(), end))
}

pub(super) fn numkeys_too_few() -> Reply {
    Reply::error("ERR numkeys should be greater than 0")
}

/// The arguments of SSCAN, HSCAN and ZSCAN after the key.
pub(super) fn element_scan(argv: &[Bytes]) -> Result<ElementScan, Reply> {
    let cursor = parse_u64(&argv[2]).ok_or_else(|| Reply::error("ERR invalid cursor"))?;
    let mut count = 10;
    let mut pattern = None;
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        let argument = rest.next().ok_or_else(syntax)?;
        if is(word, "COUNT") {
            count = match integer(argument)? {
                ..1 => return Err(syntax()),
                count => u32::try_from(count).unwrap_or(u32::MAX).min(MAX_SCAN_COUNT),
            };
        } else if is(word, "MATCH") {
            if argument.len() > Limit::Pattern.of(MAX_PATTERN_BYTES) {
                return Err(super::SizeLimit::Pattern.error());
            }
            pattern = Some(argument.clone());
        } else {
            return Err(syntax());
        }
    }
    Ok(ElementScan { cursor, count, pattern })
}

/// Parses a scan of elements that also has an option without an argument. Also returns whether that
/// was given.
pub(super) fn element_scan_with(argv: &[Bytes], option: &str) -> Result<(ElementScan, bool), Reply> {
    let mut others = argv[..3].to_vec();
    let mut is_given = false;
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        if is(word, option) {
            is_given = true;
        } else {
            others.extend([word].into_iter().chain(rest.next()).cloned());
        }
    }
    Ok((element_scan(&others)?, is_given))
}

/// `[LIMIT n]` of SINTERCARD and ZINTERCARD.
pub(super) fn limit(rest: &[Bytes]) -> Result<u64, Reply> {
    match rest {
        [] => Ok(0),
        [word, limit] if is(word, "LIMIT") => parse_i64(limit)
            .and_then(|limit| u64::try_from(limit).ok())
            .ok_or_else(|| Reply::error("ERR LIMIT can't be negative")),
        _ => Err(syntax()),
    }
}

fn sadd(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    write(&argv[1], Write::Set(SetWrite::Add { key, members }))
}

fn srem(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    write(&argv[1], Write::Set(SetWrite::Remove { key, members }))
}

fn spop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let count = match &argv[2..] {
        [] => None,
        [count] => Some(count_not_negative(count)?),
        _ => return Err(syntax()),
    };
    write(&argv[1], Write::Set(SetWrite::Pop { key: argv[1].clone(), count, seed: 0 }))
}

fn smove(_: &Row, argv: &[Bytes]) -> ParseResult {
    let from = argv[1].clone();
    let to = argv[2].clone();
    let member = argv[3].clone();
    write_to_keys(argv[1..3].iter(), Write::Set(SetWrite::Move { from, to, member }))
}

fn smembers(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Set(SetRead::Members { key: argv[1].clone() }))
}

fn sismember(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let member = argv[2].clone();
    read(&argv[1], Read::Set(SetRead::IsMember { key, member }))
}

fn smismember(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    read(&argv[1], Read::Set(SetRead::AreMembers { key, members }))
}

fn scard(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Set(SetRead::Card { key: argv[1].clone() }))
}

fn srandmember(_: &Row, argv: &[Bytes]) -> ParseResult {
    let count = match &argv[2..] {
        [] => None,
        [count] => Some(random_count(count, false)?),
        _ => return Err(syntax()),
    };
    read(&argv[1], Read::Set(SetRead::RandomMember { key: argv[1].clone(), count, seed: 0 }))
}

fn sscan(_: &Row, argv: &[Bytes]) -> ParseResult {
    let scan = element_scan(argv)?;
    read(&argv[1], Read::Set(SetRead::Scan { key: argv[1].clone(), scan }))
}

fn combine(argv: &[Bytes], operation: SetOperation) -> ParseResult {
    let keys = argv[1..].to_vec();
    read_of_keys(argv[1..].iter(), Read::Set(SetRead::Combine { keys, operation }))
}

fn sinter(_: &Row, argv: &[Bytes]) -> ParseResult {
    combine(argv, SetOperation::Intersection)
}

fn sunion(_: &Row, argv: &[Bytes]) -> ParseResult {
    combine(argv, SetOperation::Union)
}

fn sdiff(_: &Row, argv: &[Bytes]) -> ParseResult {
    combine(argv, SetOperation::Difference)
}

fn sintercard(_: &Row, argv: &[Bytes]) -> ParseResult {
    let many = || Reply::error("ERR Number of keys can't be greater than number of args");
    let (keys, end) = counted_keys(argv, 1, numkeys_too_few, many)?;
    let limit = limit(&argv[end..])?;
    read_of_keys(argv[2..end].iter(), Read::Set(SetRead::InterCard { keys, limit }))
}

fn store(argv: &[Bytes], operation: SetOperation) -> ParseResult {
    let to = argv[1].clone();
    let keys = argv[2..].to_vec();
    write_to_keys(argv[1..].iter(), Write::Set(SetWrite::Store { to, keys, operation }))
}

fn sinterstore(_: &Row, argv: &[Bytes]) -> ParseResult {
    store(argv, SetOperation::Intersection)
}

fn sunionstore(_: &Row, argv: &[Bytes]) -> ParseResult {
    store(argv, SetOperation::Union)
}

fn sdiffstore(_: &Row, argv: &[Bytes]) -> ParseResult {
    store(argv, SetOperation::Difference)
}
