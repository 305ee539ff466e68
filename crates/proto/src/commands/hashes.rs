//! Rows and parsers of the hash commands.

use super::arguments::{integer, is, read, syntax, write, wrong_number};
use super::number::is_float;
use super::sets::{element_scan_with, random_count};
use super::{Family, Levels, Row};
use crate::ops::{HashRead, HashWrite, Read, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("hdel", -3, &["write", "fast"], Family::Data(hdel))
        .docs("hash", "2.0.0", "Deletes fields from a hash.")
        .syntax("key field...")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::All),
    Row::new("hexists", 3, &["readonly", "fast"], Family::Data(hexists))
        .docs("hash", "2.0.0", "Checks whether a hash has a field.")
        .syntax("key field")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("hget", 3, &["readonly", "fast"], Family::Data(hget))
        .docs("hash", "2.0.0", "Returns one field of a hash.")
        .syntax("key field")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hgetall", 2, &["readonly"], Family::Data(hgetall))
        .docs("hash", "2.0.0", "Returns a whole hash.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hincrby", 4, &["write", "denyoom", "fast"], Family::Data(hincrby))
        .docs("hash", "2.0.0", "Adds an integer to a hash field.")
        .syntax("key field increment")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("hincrbyfloat", 4, &["write", "denyoom", "fast"], Family::Data(hincrbyfloat))
        .docs("hash", "2.6.0", "Adds a floating-point number to a hash field.")
        .syntax("key field increment")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("hkeys", 2, &["readonly"], Family::Data(hkeys))
        .docs("hash", "2.0.0", "Lists the field names of a hash.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hlen", 2, &["readonly", "fast"], Family::Data(hlen))
        .docs("hash", "2.0.0", "Counts the fields of a hash.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("hmget", -3, &["readonly", "fast"], Family::Data(hmget))
        .docs("hash", "2.0.0", "Returns several fields of a hash.")
        .syntax("key field...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hmset", -4, &["write", "denyoom", "fast"], Family::Data(hmset))
        .docs("hash", "2.0.0", "Like HSET, but returns OK.")
        .syntax("key (field value)...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::All),
    Row::new("hrandfield", -2, &["readonly"], Family::Data(hrandfield))
        .docs("hash", "6.2.0", "Picks random fields from a hash.")
        .syntax("key [count [WITHVALUES]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hscan", -3, &["readonly"], Family::Data(hscan))
        .docs("hash", "2.8.0", "Pages through a hash with a cursor.")
        .syntax("key cursor [MATCH pattern] [COUNT count] [NOVALUES]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hset", -4, &["write", "denyoom", "fast"], Family::Data(hset))
        .docs("hash", "2.0.0", "Sets fields of a hash.")
        .syntax("key (field value)...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::All),
    Row::new("hsetnx", 4, &["write", "denyoom", "fast"], Family::Data(hsetnx))
        .docs("hash", "2.0.0", "Sets a hash field unless it exists.")
        .syntax("key field value")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::Strong),
    Row::new("hstrlen", 3, &["readonly", "fast"], Family::Data(hstrlen))
        .docs("hash", "3.2.0", "Returns the size of a hash field's value in bytes.")
        .syntax("key field")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("hvals", 2, &["readonly"], Family::Data(hvals))
        .docs("hash", "2.0.0", "Lists the values of a hash.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

fn set(row: &Row, argv: &[Bytes], ok_reply: bool) -> ParseResult {
    let (pairs, rest) = argv[2..].as_chunks::<2>();
    if !rest.is_empty() {
        return Err(wrong_number(row.name));
    }
    let fields = pairs.iter().map(|[field, value]| (field.clone(), value.clone())).collect();
    write(&argv[1], Write::Hash(HashWrite::Set { key: argv[1].clone(), fields, ok_reply }))
}

fn hset(row: &Row, argv: &[Bytes]) -> ParseResult {
    set(row, argv, false)
}

fn hmset(row: &Row, argv: &[Bytes]) -> ParseResult {
    set(row, argv, true)
}

fn hsetnx(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let field = argv[2].clone();
    let value = argv[3].clone();
    write(&argv[1], Write::Hash(HashWrite::SetNx { key, field, value }))
}

fn hdel(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let fields = argv[2..].to_vec();
    write(&argv[1], Write::Hash(HashWrite::Delete { key, fields }))
}

fn hincrby(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let field = argv[2].clone();
    let delta = integer(&argv[3])?;
    write(&argv[1], Write::Hash(HashWrite::IncrBy { key, field, delta }))
}

fn hincrbyfloat(_: &Row, argv: &[Bytes]) -> ParseResult {
    if !is_float(&argv[3]) {
        return Err(Reply::error("ERR value is not a valid float"));
    }
    if argv[3].iter().any(|byte| byte.eq_ignore_ascii_case(&b'n')) {
        return Err(Reply::error("ERR value is NaN or Infinity"));
    }
    let key = argv[1].clone();
    let field = argv[2].clone();
    let delta = argv[3].clone();
    write(&argv[1], Write::Hash(HashWrite::IncrByFloat { key, field, delta }))
}

fn hget(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let field = argv[2].clone();
    read(&argv[1], Read::Hash(HashRead::Get { key, field }))
}

fn hmget(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let fields = argv[2..].to_vec();
    read(&argv[1], Read::Hash(HashRead::MGet { key, fields }))
}

fn hgetall(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Hash(HashRead::GetAll { key: argv[1].clone() }))
}

fn hkeys(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Hash(HashRead::Keys { key: argv[1].clone() }))
}

fn hvals(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Hash(HashRead::Values { key: argv[1].clone() }))
}

fn hlen(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Hash(HashRead::Len { key: argv[1].clone() }))
}

fn hexists(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let field = argv[2].clone();
    read(&argv[1], Read::Hash(HashRead::Exists { key, field }))
}

fn hstrlen(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let field = argv[2].clone();
    read(&argv[1], Read::Hash(HashRead::StrLen { key, field }))
}

fn hscan(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let (scan, only_names) = element_scan_with(argv, "NOVALUES")?;
    read(&argv[1], Read::Hash(HashRead::Scan { key, scan, with_values: !only_names }))
}

fn hrandfield(_: &Row, argv: &[Bytes]) -> ParseResult {
    let (count, with_values) = match &argv[2..] {
        [] => (None, false),
        [count] => (Some(random_count(count, false)?), false),
        [count, word] if is(word, "WITHVALUES") => (Some(random_count(count, true)?), true),
        [count, ..] => return random_count(count, false).and(Err(syntax())),
    };
    let key = argv[1].clone();
    read(&argv[1], Read::Hash(HashRead::RandomField { key, count, with_values, seed: 0 }))
}
