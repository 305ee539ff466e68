//! Rows and parsers of the hash field TTL commands: HEXPIRE, HTTL, HPERSIST and related commands.

use super::arguments::{integer, invalid_expire, is, read, write};
use super::number::parse_i64;
use super::{Family, Levels, Row};
use crate::command::Command;
use crate::limits::MAX_FIELD_EXPIRY_MS;
use crate::ops::{ExpireCondition, HashRead, HashWrite, Read, TtlUnit, Write};
use crate::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("hexpire", -6, &["write", "denyoom", "fast"], Family::Data(expire))
        .docs("hash", "7.4.0", "Sets the TTL of hash fields in seconds.")
        .syntax("key seconds [NX | XX | GT | LT] FIELDS numfields field...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("hexpireat", -6, &["write", "denyoom", "fast"], Family::Data(expire))
        .docs("hash", "7.4.0", "Sets the expiry of hash fields as Unix time in seconds.")
        .syntax("key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("hexpiretime", -5, &["readonly", "fast"], Family::Data(time_to_live))
        .docs("hash", "7.4.0", "Returns the expiry of hash fields as Unix time in seconds.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hpersist", -5, &["write", "fast"], Family::Data(persist))
        .docs("hash", "7.4.0", "Clears the TTL of hash fields.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("hpexpire", -6, &["write", "denyoom", "fast"], Family::Data(expire))
        .docs("hash", "7.4.0", "Like HEXPIRE, in milliseconds.")
        .syntax("key milliseconds [NX | XX | GT | LT] FIELDS numfields field...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("hpexpireat", -6, &["write", "denyoom", "fast"], Family::Data(expire))
        .docs("hash", "7.4.0", "Like HEXPIREAT, in milliseconds.")
        .syntax("key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("hpexpiretime", -5, &["readonly", "fast"], Family::Data(time_to_live))
        .docs("hash", "7.4.0", "Like HEXPIRETIME, in milliseconds.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("hpttl", -5, &["readonly", "fast"], Family::Data(time_to_live))
        .docs("hash", "7.4.0", "Like HTTL, in milliseconds.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("httl", -5, &["readonly", "fast"], Family::Data(time_to_live))
        .docs("hash", "7.4.0", "Returns the TTL of hash fields in seconds.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

const NO_COUNT: &str = "ERR Number of fields must be a positive integer";

/// Parses `FIELDS numfields field…`. Redis has two error texts for an invalid count.
fn fields(words: &[Bytes], no_count: &'static str) -> Result<Vec<Bytes>, Reply> {
    match words {
        [word, count, fields @ ..] if is(word, "FIELDS") => match parse_i64(count) {
            Some(count @ 1..) if count.unsigned_abs() == fields.len() as u64 => Ok(fields.to_vec()),
            Some(1..) => {
                Err(Reply::error("ERR The `numfields` parameter must match the number of arguments"))
            }
            _ => Err(Reply::error(no_count)),
        },
        _ => Err(Reply::error("ERR Mandatory argument FIELDS is missing or not at the right position")),
    }
}

/// HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT.
fn expire(row: &Row, argv: &[Bytes]) -> ParseResult {
    let unit_ms = if row.name.starts_with("hp") { 1 } else { 1_000 };
    let time = u64::try_from(integer(&argv[2])?)
        .map_err(|_| Reply::error("ERR invalid expire time, must be >= 0"))?;
    let ms = time.saturating_mul(unit_ms);
    if ms > MAX_FIELD_EXPIRY_MS {
        return Err(invalid_expire(row.name));
    }
    let [nx, xx, gt, lt] = ["NX", "XX", "GT", "LT"].map(|word| is(&argv[3], word));
    let rest = &argv[3 + usize::from(nx || xx || gt || lt)..];
    let fields = fields(rest, "ERR Parameter `numFields` should be greater than 0")?;
    let (is_relative, condition) = (!row.name.ends_with("at"), ExpireCondition { nx, xx, gt, lt });
    write(
        &argv[1],
        Write::Hash(HashWrite::Expire { key: argv[1].clone(), fields, ms, is_relative, condition }),
    )
}

fn persist(_: &Row, argv: &[Bytes]) -> ParseResult {
    let (key, fields) = (argv[1].clone(), fields(&argv[2..], NO_COUNT)?);
    write(&argv[1], Write::Hash(HashWrite::Persist { key, fields }))
}

/// HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME.
fn time_to_live(row: &Row, argv: &[Bytes]) -> ParseResult {
    let unit = match row.name {
        "httl" => TtlUnit::Seconds,
        "hpttl" => TtlUnit::Milliseconds,
        "hexpiretime" => TtlUnit::UnixSeconds,
        _ => TtlUnit::UnixMilliseconds,
    };
    let (key, fields) = (argv[1].clone(), fields(&argv[2..], NO_COUNT)?);
    read(&argv[1], Read::Hash(HashRead::Ttl { key, fields, unit }))
}
