//! Rows and parsers of the list commands.

use super::arguments::{integer, is, read, syntax, write, wrong_number};
use super::blocking::first_of;
use super::number::parse_i64;
use super::sets::{count_not_negative, counted_keys, numkeys_too_few, write_to_keys};
use super::{Family, Levels, Row};
use crate::ops::{End, ListRead, ListWrite, Read, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("lindex", 3, &["readonly"], Family::Data(lindex))
        .docs("list", "1.0.0", "Returns the list element at an index.")
        .syntax("key index")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("linsert", 5, &["write", "denyoom"], Family::Data(linsert))
        .docs("list", "2.2.0", "Inserts a list element next to a pivot element.")
        .syntax("key (BEFORE | AFTER) pivot element")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::Strong),
    Row::new("llen", 2, &["readonly", "fast"], Family::Data(llen))
        .docs("list", "1.0.0", "Counts the elements of a list.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("lmove", 5, &["write", "denyoom"], Family::Data(lmove))
        .docs("list", "6.2.0", "Moves an element between the ends of two lists.")
        .syntax("source destination (LEFT | RIGHT) (LEFT | RIGHT)")
        .keys(1, 2, 1, &["RW access delete", "RW insert"])
        .levels(Levels::Strong),
    Row::new("lmpop", -4, &["write", "movablekeys"], Family::Data(lmpop))
        .docs("list", "7.0.0", "Pops elements from the first non-empty list.")
        .syntax("numkeys key... (LEFT | RIGHT) [COUNT count]")
        .movable_keys(&["RW access delete"])
        .levels(Levels::Strong),
    Row::new("lpop", -2, &["write", "fast"], Family::Data(lpop))
        .docs("list", "1.0.0", "Pops elements from the head of a list.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("lpos", -3, &["readonly"], Family::Data(lpos))
        .docs("list", "6.0.6", "Finds the indexes of a value in a list.")
        .syntax("key element [RANK rank] [COUNT num-matches] [MAXLEN len]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("lpush", -3, &["write", "denyoom", "fast"], Family::Data(lpush))
        .docs("list", "1.0.0", "Pushes elements onto the head of a list.")
        .syntax("key element...")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::All),
    Row::new("lpushx", -3, &["write", "denyoom", "fast"], Family::Data(lpushx))
        .docs("list", "2.2.0", "Like LPUSH, but only if the list exists.")
        .syntax("key element...")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::Strong),
    Row::new("lrange", 4, &["readonly"], Family::Data(lrange))
        .docs("list", "1.0.0", "Returns the list elements in an index range.")
        .syntax("key start stop")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("lrem", 4, &["write"], Family::Data(lrem))
        .docs("list", "1.0.0", "Removes occurrences of a value from a list.")
        .syntax("key count element")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("lset", 4, &["write", "denyoom"], Family::Data(lset))
        .docs("list", "1.0.0", "Replaces the list element at an index.")
        .syntax("key index element")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("ltrim", 4, &["write"], Family::Data(ltrim))
        .docs("list", "1.0.0", "Trims a list to an index range.")
        .syntax("key start stop")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::AllFor("the ranges `0 n` and `-n -1`")),
    Row::new("rpop", -2, &["write", "fast"], Family::Data(rpop))
        .docs("list", "1.0.0", "Pops elements from the tail of a list.")
        .syntax("key [count]")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("rpoplpush", 3, &["write", "denyoom"], Family::Data(rpoplpush))
        .docs("list", "1.2.0", "Moves the tail of one list to the head of another.")
        .syntax("source destination")
        .keys(1, 2, 1, &["RW access delete", "RW insert"])
        .levels(Levels::Strong),
    Row::new("rpush", -3, &["write", "denyoom", "fast"], Family::Data(rpush))
        .docs("list", "1.0.0", "Pushes elements onto the tail of a list.")
        .syntax("key element...")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::All),
    Row::new("rpushx", -3, &["write", "denyoom", "fast"], Family::Data(rpushx))
        .docs("list", "2.2.0", "Like RPUSH, but only if the list exists.")
        .syntax("key element...")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::Strong),
];

pub(super) fn end(word: &[u8]) -> Result<End, Reply> {
    if is(word, "LEFT") {
        Ok(End::Left)
    } else if is(word, "RIGHT") {
        Ok(End::Right)
    } else {
        Err(syntax())
    }
}

fn push(argv: &[Bytes], end: End, only_if_present: bool) -> ParseResult {
    let key = argv[1].clone();
    let values = argv[2..].to_vec();
    write(&argv[1], Write::List(ListWrite::Push { key, values, end, only_if_present }))
}

fn lpush(_: &Row, argv: &[Bytes]) -> ParseResult {
    push(argv, End::Left, false)
}

fn rpush(_: &Row, argv: &[Bytes]) -> ParseResult {
    push(argv, End::Right, false)
}

fn lpushx(_: &Row, argv: &[Bytes]) -> ParseResult {
    push(argv, End::Left, true)
}

fn rpushx(_: &Row, argv: &[Bytes]) -> ParseResult {
    push(argv, End::Right, true)
}

fn pop(row: &Row, argv: &[Bytes], end: End) -> ParseResult {
    let count = match &argv[2..] {
        [] => None,
        [count] => Some(count_not_negative(count)?),
        _ => return Err(wrong_number(row.name)),
    };
    write(&argv[1], Write::List(ListWrite::Pop { key: argv[1].clone(), end, count }))
}

fn lpop(row: &Row, argv: &[Bytes]) -> ParseResult {
    pop(row, argv, End::Left)
}

fn rpop(row: &Row, argv: &[Bytes]) -> ParseResult {
    pop(row, argv, End::Right)
}

/// `[COUNT n]` of LMPOP and ZMPOP.
pub(super) fn pop_count(rest: &[Bytes]) -> Result<u64, Reply> {
    match rest {
        [] => Ok(1),
        [word, count] if is(word, "COUNT") => parse_i64(count)
            .filter(|&count| count > 0)
            .map(i64::unsigned_abs)
            .ok_or_else(|| Reply::error("ERR count should be greater than 0")),
        _ => Err(syntax()),
    }
}

fn lmpop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let (keys, rest) = counted_keys(argv, 1, numkeys_too_few, syntax)?;
    let end = end(argv.get(rest).ok_or_else(syntax)?)?;
    let count = pop_count(&argv[rest + 1..])?;
    first_of(keys, |keys| Write::List(ListWrite::MultiPop { keys, end, count }))
}

fn lset(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let index = integer(&argv[2])?;
    let value = argv[3].clone();
    write(&argv[1], Write::List(ListWrite::Set { key, index, value }))
}

fn lrem(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let count = integer(&argv[2])?;
    let value = argv[3].clone();
    write(&argv[1], Write::List(ListWrite::Remove { key, count, value }))
}

fn ltrim(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let start = integer(&argv[2])?;
    let stop = integer(&argv[3])?;
    write(&argv[1], Write::List(ListWrite::Trim { key, start, stop }))
}

fn linsert(_: &Row, argv: &[Bytes]) -> ParseResult {
    let before = is(&argv[2], "BEFORE");
    if !before && !is(&argv[2], "AFTER") {
        return Err(syntax());
    }
    let key = argv[1].clone();
    let pivot = argv[3].clone();
    let value = argv[4].clone();
    write(&argv[1], Write::List(ListWrite::Insert { key, before, pivot, value }))
}

fn move_element(argv: &[Bytes], from_end: End, to_end: End) -> ParseResult {
    let from = argv[1].clone();
    let to = argv[2].clone();
    write_to_keys(argv[1..3].iter(), Write::List(ListWrite::Move { from, to, from_end, to_end }))
}

fn lmove(_: &Row, argv: &[Bytes]) -> ParseResult {
    move_element(argv, end(&argv[3])?, end(&argv[4])?)
}

fn rpoplpush(_: &Row, argv: &[Bytes]) -> ParseResult {
    move_element(argv, End::Right, End::Left)
}

fn lrange(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let start = integer(&argv[2])?;
    let stop = integer(&argv[3])?;
    read(&argv[1], Read::List(ListRead::Range { key, start, stop }))
}

fn llen(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::List(ListRead::Len { key: argv[1].clone() }))
}

fn lindex(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let index = integer(&argv[2])?;
    read(&argv[1], Read::List(ListRead::Index { key, index }))
}

fn lpos(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let value = argv[2].clone();
    let mut rank = 1;
    let mut count = None;
    let mut max_len = 0;
    let not_negative = |argument: &Bytes, name: &str| {
        let number = parse_i64(argument).and_then(|number| u64::try_from(number).ok());
        number.ok_or_else(|| Reply::error(format!("ERR {name} can't be negative")))
    };
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        let argument = rest.next().ok_or_else(syntax)?;
        if is(word, "RANK") {
            rank = match integer(argument)? {
                0 => {
                    return Err(Reply::error(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
                    ));
                }
                i64::MIN => {
                    return Err(Reply::error(format!(
                        "ERR value is out of range, value must between {} and {}",
                        -i64::MAX,
                        i64::MAX
                    )));
                }
                rank => rank,
            };
        } else if is(word, "COUNT") {
            count = Some(not_negative(argument, "COUNT")?);
        } else if is(word, "MAXLEN") {
            max_len = not_negative(argument, "MAXLEN")?;
        } else {
            return Err(syntax());
        }
    }
    read(&argv[1], Read::List(ListRead::Position { key, value, rank, count, max_len }))
}
