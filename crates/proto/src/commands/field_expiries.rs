//! Rows and parsers of the hash field TTL commands: HEXPIRE, HTTL, HPERSIST and related commands.

use super::arguments::{integer, invalid_expire, is, read, write, wrong_number};
use super::number::parse_i64;
use super::strings::Unit;
use super::{Family, Levels, Row};
use crate::limits::MAX_FIELD_EXPIRY_MS;
use crate::ops::{ExpireCondition, HashRead, HashWrite, Presence, Read, SetExpiry, TtlUnit, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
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
    Row::new("hgetdel", -5, &["write", "fast"], Family::Data(hgetdel))
        .docs("hash", "8.0.0", "Deletes hash fields and returns their values.")
        .syntax("key FIELDS numfields field...")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("hgetex", -5, &["write", "fast"], Family::Data(hgetex))
        .docs("hash", "8.0.0", "Returns hash fields, and can set or clear their TTL.")
        .syntax(
            "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | \
             PXAT unix-time-milliseconds | PERSIST] FIELDS numfields field...",
        )
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::AllWithout(&["EX", "PX", "EXAT", "PXAT", "PERSIST"])),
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
    Row::new("hsetex", -6, &["write", "denyoom", "fast"], Family::Data(hsetex))
        .docs("hash", "8.0.0", "Sets hash fields, with an optional condition and TTL.")
        .syntax(
            "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | \
             PXAT unix-time-milliseconds | KEEPTTL] FIELDS numfields (field value)...",
        )
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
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

fn time_ms(row: &Row, argument: &[u8], unit_ms: u64) -> Result<u64, Reply> {
    let time = u64::try_from(integer(argument)?)
        .map_err(|_| Reply::error("ERR invalid expire time, must be >= 0"))?;
    let ms = time.saturating_mul(unit_ms);
    if ms > MAX_FIELD_EXPIRY_MS { Err(invalid_expire(row.name)) } else { Ok(ms) }
}

/// HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT.
fn expire(row: &Row, argv: &[Bytes]) -> ParseResult {
    let unit_ms = if row.name.starts_with("hp") { 1 } else { 1_000 };
    let ms = time_ms(row, &argv[2], unit_ms)?;
    let [nx, xx, gt, lt] = ["NX", "XX", "GT", "LT"].map(|word| is(&argv[3], word));
    let rest = &argv[3 + usize::from(nx || xx || gt || lt)..];
    let fields = fields(rest, "ERR Parameter `numFields` should be greater than 0")?;
    let is_relative = !row.name.ends_with("at");
    let condition = ExpireCondition { nx, xx, gt, lt };
    write(
        &argv[1],
        Write::Hash(HashWrite::Expire { key: argv[1].clone(), fields, ms, is_relative, condition }),
    )
}

fn persist(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let fields = fields(&argv[2..], NO_COUNT)?;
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
    let key = argv[1].clone();
    let fields = fields(&argv[2..], NO_COUNT)?;
    read(&argv[1], Read::Hash(HashRead::Ttl { key, fields, unit }))
}

/// The arguments of HSETEX and HGETEX, which may come in any order.
struct Options<'a> {
    /// The fields. For HSETEX, each is followed by its value.
    words: &'a [Bytes],
    expiry: Option<SetExpiry>,
    presence: Presence,
    key_presence: Presence,
}

fn options<'a>(row: &Row, mut rest: &'a [Bytes]) -> Result<Options<'a>, Reply> {
    let error = |text: &str| Reply::error(format!("ERR {text}"));
    let only_one = |names: &str| error(&format!("Only one of {names} arguments can be specified"));
    let sets = row.name == "hsetex";
    let (keyword, of_keyword, width) =
        if sets { ("KEEPTTL", SetExpiry::Keep, 2) } else { ("PERSIST", SetExpiry::Never, 1) };
    let mut words = None;
    let mut expiry = None;
    let mut presence = Presence::Any;
    let mut key_presence = Presence::Any;
    while let Some(word) = rest.split_off_first() {
        let unit = Unit::named(word);
        if is(word, "FIELDS") {
            if words.is_some() {
                return Err(error("FIELDS keyword specified multiple times"));
            }
            let count = parse_i64(rest.split_off_first().ok_or_else(|| wrong_number(row.name))?);
            let count = count.filter(|count| (1..=i32::MAX.into()).contains(count));
            let count = count.ok_or_else(|| error("invalid number of fields"))? as usize;
            words = Some(rest.split_off(..count * width).ok_or_else(|| error("wrong number of arguments"))?);
        } else if expiry.is_some() && (unit.is_some() || is(word, keyword)) {
            return Err(only_one(&format!("EX, PX, EXAT, PXAT or {keyword}")));
        } else if let Some(unit) = unit {
            let time = rest.split_off_first().ok_or_else(|| error("missing expire time"))?;
            let ms = time_ms(row, time, if unit.seconds() { 1_000 } else { 1 })?;
            expiry = Some(if unit.relative() { SetExpiry::AfterMs(ms) } else { SetExpiry::AtMs(ms) });
        } else if is(word, keyword) {
            expiry = Some(of_keyword);
        } else if sets && (is(word, "FNX") || is(word, "FXX")) {
            if presence != Presence::Any {
                return Err(only_one("FXX or FNX"));
            }
            presence = if is(word, "FNX") { Presence::Absent } else { Presence::Present };
        } else if sets && (is(word, "NX") || is(word, "XX")) {
            let given = if is(word, "NX") { Presence::Absent } else { Presence::Present };
            if ![Presence::Any, given].contains(&std::mem::replace(&mut key_presence, given)) {
                return Err(error("syntax error"));
            }
        } else {
            return Err(error(&format!("unknown argument: {}", String::from_utf8_lossy(word))));
        }
    }
    Ok(Options {
        words: words.ok_or_else(|| error("missing FIELDS argument"))?,
        expiry,
        presence,
        key_presence,
    })
}

fn hsetex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let Options { words, expiry, presence, key_presence } = options(row, &argv[2..])?;
    let fields = words.as_chunks::<2>().0.iter().map(|[name, value]| (name.clone(), value.clone())).collect();
    let key = argv[1].clone();
    let expiry = expiry.unwrap_or(SetExpiry::Never);
    let set = match key_presence {
        Presence::Any => HashWrite::SetEx { key, fields, expiry, presence },
        Presence::Absent | Presence::Present => {
            HashWrite::SetExIf { key, fields, expiry, presence, key_presence }
        }
    };
    write(&argv[1], Write::Hash(set))
}

fn hgetex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let Options { words, expiry, .. } = options(row, &argv[2..])?;
    let key = argv[1].clone();
    let fields = words.to_vec();
    match expiry {
        Some(expiry) => write(&argv[1], Write::Hash(HashWrite::GetEx { key, fields, expiry })),
        None => read(&argv[1], Read::Hash(HashRead::MGet { key, fields })),
    }
}

fn hgetdel(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let fields = fields(&argv[2..], NO_COUNT)?;
    write(&argv[1], Write::Hash(HashWrite::GetDel { key, fields }))
}
