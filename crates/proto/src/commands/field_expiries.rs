//! Rows and parsers of the hash field TTL commands: HEXPIRE, HTTL, HPERSIST and related commands.

use super::Row;
use super::arguments::{integer, invalid_expire, is, read, write};
use super::number::parse_i64;
use crate::command::Command;
use crate::limits::MAX_FIELD_EXPIRY_MS;
use crate::ops::{ExpireCondition, HashRead, HashWrite, Read, TtlUnit, Write};
use crate::reply::Reply;
use bytes::Bytes;

type Parsed = Result<Command, Reply>;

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
pub(super) fn expire(row: &Row, argv: &[Bytes]) -> Parsed {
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

pub(super) fn persist(_: &Row, argv: &[Bytes]) -> Parsed {
    let (key, fields) = (argv[1].clone(), fields(&argv[2..], NO_COUNT)?);
    write(&argv[1], Write::Hash(HashWrite::Persist { key, fields }))
}

/// HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME.
pub(super) fn time_to_live(row: &Row, argv: &[Bytes]) -> Parsed {
    let unit = match row.name {
        "httl" => TtlUnit::Seconds,
        "hpttl" => TtlUnit::Milliseconds,
        "hexpiretime" => TtlUnit::UnixSeconds,
        _ => TtlUnit::UnixMilliseconds,
    };
    let (key, fields) = (argv[1].clone(), fields(&argv[2..], NO_COUNT)?);
    read(&argv[1], Read::Hash(HashRead::Ttl { key, fields, unit }))
}
