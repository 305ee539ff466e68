//! Rows and parsers of the string commands.

use super::arguments::{integer, invalid_expire, is, of_keys, one_slot, read, syntax, write, wrong_number};
use super::number::{is_float, parse_i64};
use super::{Family, Levels, Row};
use crate::ops::{Condition, KeyWrite, Presence, Read, SetExpiry, Step, StringRead, StringWrite, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("append", 3, &["write", "denyoom", "fast"], Family::Data(append))
        .docs("string", "2.0.0", "Appends bytes to a string.")
        .syntax("key value")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::All),
    Row::new("decr", 2, &["write", "denyoom", "fast"], Family::Data(decr))
        .docs("string", "1.0.0", "Subtracts 1 from an integer value.")
        .syntax("key")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("decrby", 3, &["write", "denyoom", "fast"], Family::Data(decrby))
        .docs("string", "1.0.0", "Subtracts an amount from an integer value.")
        .syntax("key decrement")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("delex", -2, &["write", "fast"], Family::Data(delex))
        .docs("string", "8.4.0", "Deletes a key, optionally depending on its value.")
        .syntax("key [IFEQ comparison-value | IFNE comparison-value | IFDEQ digest | IFDNE digest]")
        .keys(1, 1, 1, &["RW delete variable_flags"])
        .levels(Levels::AllWithout(&["IFEQ", "IFNE", "IFDEQ", "IFDNE"])),
    Row::new("delifeq", 3, &["write", "fast"], Family::Data(delifeq))
        .docs("string", "Valkey 9.0.0", "Deletes a key if it holds the given string.")
        .syntax("key value")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("digest", 2, &["readonly", "fast"], Family::Data(digest))
        .docs("string", "8.4.0", "Returns the XXH3 hash of a string, for IFDEQ and IFDNE.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("get", 2, &["readonly", "fast"], Family::Data(get))
        .docs("string", "1.0.0", "Returns the value of a string key.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("getdel", 2, &["write", "fast"], Family::Data(getdel))
        .docs("string", "6.2.0", "Deletes a string key and returns its value.")
        .syntax("key")
        .keys(1, 1, 1, &["RW access delete"])
        .levels(Levels::Strong),
    Row::new("getex", -2, &["write", "fast"], Family::Data(getex))
        .docs("string", "6.2.0", "Returns a string, and can set or clear its TTL.")
        .syntax(
            "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | \
             PERSIST]",
        )
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("getrange", 4, &["readonly"], Family::Data(getrange))
        .docs("string", "2.4.0", "Returns a byte range of a string.")
        .syntax("key start end")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("getset", 3, &["write", "denyoom", "fast"], Family::Data(getset))
        .docs("string", "1.0.0", "Replaces a string and returns the old value.")
        .syntax("key value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("incr", 2, &["write", "denyoom", "fast"], Family::Data(incr))
        .docs("string", "1.0.0", "Adds 1 to an integer value.")
        .syntax("key")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("incrby", 3, &["write", "denyoom", "fast"], Family::Data(incrby))
        .docs("string", "1.0.0", "Adds an amount to an integer value.")
        .syntax("key increment")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("incrbyfloat", 3, &["write", "denyoom", "fast"], Family::Data(incrbyfloat))
        .docs("string", "2.6.0", "Adds a floating-point amount to a numeric value.")
        .syntax("key increment")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::All),
    Row::new("lcs", -3, &["readonly"], Family::Data(lcs))
        .docs("string", "7.0.0", "Computes the longest common subsequence of two strings.")
        .syntax("key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]")
        .keys(1, 2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("mget", -2, &["readonly", "fast"], Family::Data(mget))
        .docs("string", "1.0.0", "Returns the values of several string keys.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("mset", -3, &["write", "denyoom"], Family::Data(mset))
        .docs("string", "1.0.1", "Sets several string keys.")
        .syntax("(key value)...")
        .keys(1, -1, 2, &["OW update"])
        .levels(Levels::All),
    Row::new("msetex", -4, &["write", "denyoom", "movablekeys"], Family::Data(msetex))
        .docs("string", "8.4.0", "Sets several string keys, with an optional condition and TTL.")
        .syntax(
            "numkeys (key value)... [NX | XX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | \
             PXAT unix-time-milliseconds | KEEPTTL]",
        )
        .movable_keys(&["OW update"])
        .levels(Levels::Strong),
    Row::new("msetnx", -3, &["write", "denyoom"], Family::Data(msetnx))
        .docs("string", "1.0.1", "Sets several string keys if none of them exists.")
        .syntax("(key value)...")
        .keys(1, -1, 2, &["OW insert"])
        .levels(Levels::Strong),
    Row::new("psetex", 4, &["write", "denyoom"], Family::Data(psetex))
        .docs("string", "2.6.0", "Like SETEX, in milliseconds.")
        .syntax("key milliseconds value")
        .keys(1, 1, 1, &["OW update"])
        .levels(Levels::All),
    Row::new("set", -3, &["write", "denyoom"], Family::Data(set))
        .docs("string", "1.0.0", "Sets a string key, with an optional condition and TTL.")
        .syntax(
            "key value [NX | XX | IFEQ comparison-value | IFNE comparison-value | IFDEQ digest | IFDNE \
             digest] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT \
             unix-time-milliseconds | KEEPTTL]",
        )
        .keys(1, 1, 1, &["RW access update variable_flags"])
        .levels(Levels::AllWithout(&["NX", "XX", "IFEQ", "IFNE", "IFDEQ", "IFDNE", "GET", "KEEPTTL"])),
    Row::new("setex", 4, &["write", "denyoom"], Family::Data(setex))
        .docs("string", "2.0.0", "Sets a string key with a TTL in seconds.")
        .syntax("key seconds value")
        .keys(1, 1, 1, &["OW update"])
        .levels(Levels::All),
    Row::new("setnx", 3, &["write", "denyoom", "fast"], Family::Data(setnx))
        .docs("string", "1.0.0", "Sets a string key unless it exists.")
        .syntax("key value")
        .keys(1, 1, 1, &["OW insert"])
        .levels(Levels::Strong),
    Row::new("setrange", 4, &["write", "denyoom"], Family::Data(setrange))
        .docs("string", "2.2.0", "Overwrites a string from a byte offset.")
        .syntax("key offset value")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("strlen", 2, &["readonly", "fast"], Family::Data(strlen))
        .docs("string", "2.2.0", "Returns the size of a string in bytes.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("substr", 4, &["readonly"], Family::Data(getrange))
        .docs("string", "1.0.0", "Alias of GETRANGE.")
        .syntax("key start end")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

/// No commit timestamp is later than this. So adding a relative expiry to one cannot overflow an
/// `i64`, if the expiry is at most `i64::MAX - LAST_WALL_MS`.
pub(super) const LAST_WALL_MS: i64 = (1 << 48) - 1;

fn get(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::String(StringRead::Get { key: argv[1].clone() }))
}

/// The options of SET.
struct Options {
    expiry: SetExpiry,
    condition: Condition,
    get: bool,
}

/// Parses the argument of `EX`, `PX`, `EXAT` or `PXAT`, with the range checks of SET.
pub(super) fn expiry(row: &Row, unit: Unit, argument: &[u8]) -> Result<SetExpiry, Reply> {
    let number = integer(argument)?;
    let in_ms = if unit.seconds() { number.checked_mul(1000) } else { Some(number) };
    let limit = if unit.relative() { i64::MAX - LAST_WALL_MS } else { i64::MAX };
    match in_ms {
        Some(ms @ 1..) if ms <= limit => {
            let ms = ms.unsigned_abs();
            Ok(if unit.relative() { SetExpiry::AfterMs(ms) } else { SetExpiry::AtMs(ms) })
        }
        _ => Err(invalid_expire(row.name)),
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Unit {
    Ex,
    Px,
    ExAt,
    PxAt,
}

impl Unit {
    pub(super) fn named(word: &[u8]) -> Option<Unit> {
        [("EX", Unit::Ex), ("PX", Unit::Px), ("EXAT", Unit::ExAt), ("PXAT", Unit::PxAt)]
            .into_iter()
            .find_map(|(name, unit)| is(word, name).then_some(unit))
    }

    pub(super) fn seconds(self) -> bool {
        matches!(self, Unit::Ex | Unit::ExAt)
    }

    pub(super) fn relative(self) -> bool {
        matches!(self, Unit::Ex | Unit::Px)
    }
}

/// For an option that compares the value, the function that builds its condition.
fn comparison(word: &[u8]) -> Option<fn(Bytes) -> Condition> {
    Some(match () {
        () if is(word, "IFEQ") => Condition::Equals,
        () if is(word, "IFNE") => Condition::NotEquals,
        () if is(word, "IFDEQ") => |digest| Condition::Digest { digest, if_equal: true },
        () if is(word, "IFDNE") => |digest| Condition::Digest { digest, if_equal: false },
        () => return None,
    })
}

/// Parses SET's options. As in Redis, a unit can be repeated (the last value wins), but different
/// units cannot be mixed.
fn set_options(row: &Row, options: &[Bytes]) -> Result<Options, Reply> {
    let mut condition = Condition::Always;
    let mut keep = false;
    let mut get = false;
    let mut given: Option<(Unit, &Bytes)> = None;
    let mut rest = options.iter();
    while let Some(word) = rest.next() {
        if is(word, "NX") && matches!(condition, Condition::Always | Condition::Absent) {
            condition = Condition::Absent;
        } else if is(word, "XX") && matches!(condition, Condition::Always | Condition::Present) {
            condition = Condition::Present;
        } else if is(word, "GET") {
            get = true;
        } else if is(word, "KEEPTTL") && given.is_none() {
            keep = true;
        } else if condition == Condition::Always
            && let Some(compare) = comparison(word)
        {
            condition = compare(rest.next().ok_or_else(syntax)?.clone());
        } else if let Some(unit) = Unit::named(word)
            && !keep
            && given.is_none_or(|(other, _)| other == unit)
        {
            given = Some((unit, rest.next().ok_or_else(syntax)?));
        } else {
            return Err(syntax());
        }
    }
    let expiry = match given {
        Some((unit, argument)) => expiry(row, unit, argument)?,
        None if keep => SetExpiry::Keep,
        None => SetExpiry::Never,
    };
    Ok(Options { expiry, condition, get })
}

fn set(row: &Row, argv: &[Bytes]) -> ParseResult {
    let Options { expiry, condition, get } = if argv.len() == 3 {
        Options { expiry: SetExpiry::Never, condition: Condition::Always, get: false }
    } else {
        set_options(row, &argv[3..])?
    };
    let key = argv[1].clone();
    let value = argv[2].clone();
    write(
        &argv[1],
        Write::String(StringWrite::Set { key, value, expiry, condition, get, integer_reply: false }),
    )
}

fn setnx(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let value = argv[2].clone();
    let set = StringWrite::Set {
        key,
        value,
        expiry: SetExpiry::Never,
        condition: Condition::Absent,
        get: false,
        integer_reply: true,
    };
    write(&argv[1], Write::String(set))
}

fn setex(row: &Row, argv: &[Bytes]) -> ParseResult {
    set_for(row, argv, Unit::Ex)
}

fn psetex(row: &Row, argv: &[Bytes]) -> ParseResult {
    set_for(row, argv, Unit::Px)
}

fn set_for(row: &Row, argv: &[Bytes], unit: Unit) -> ParseResult {
    let set = StringWrite::Set {
        key: argv[1].clone(),
        value: argv[3].clone(),
        expiry: expiry(row, unit, &argv[2])?,
        condition: Condition::Always,
        get: false,
        integer_reply: false,
    };
    write(&argv[1], Write::String(set))
}

fn getset(_: &Row, argv: &[Bytes]) -> ParseResult {
    let set = StringWrite::Set {
        key: argv[1].clone(),
        value: argv[2].clone(),
        expiry: SetExpiry::Never,
        condition: Condition::Always,
        get: true,
        integer_reply: false,
    };
    write(&argv[1], Write::String(set))
}

fn getdel(_: &Row, argv: &[Bytes]) -> ParseResult {
    write(&argv[1], Write::String(StringWrite::GetDel { key: argv[1].clone() }))
}

fn delifeq(_: &Row, argv: &[Bytes]) -> ParseResult {
    write(&argv[1], Write::String(StringWrite::DelIfEq { key: argv[1].clone(), value: argv[2].clone() }))
}

fn delex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    match &argv[2..] {
        [] => write(&argv[1], Write::Key(KeyWrite::Del { keys: vec![key] })),
        [word, value] if let Some(compare) = comparison(word) => {
            write(&argv[1], Write::String(StringWrite::DelEx { key, condition: compare(value.clone()) }))
        }
        [_, _] => Err(Reply::error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")),
        _ => Err(wrong_number(row.name)),
    }
}

fn digest(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::String(StringRead::Digest { key: argv[1].clone() }))
}

fn getex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let mut persist = false;
    let mut given: Option<(Unit, &Bytes)> = None;
    let mut rest = argv[2..].iter();
    while let Some(word) = rest.next() {
        if is(word, "PERSIST") && given.is_none() {
            persist = true;
        } else if let Some(unit) = Unit::named(word)
            && !persist
            && given.is_none_or(|(other, _)| other == unit)
        {
            given = Some((unit, rest.next().ok_or_else(syntax)?));
        } else {
            return Err(syntax());
        }
    }
    let key = argv[1].clone();
    match given {
        Some((unit, argument)) => {
            let expiry = expiry(row, unit, argument)?;
            write(&argv[1], Write::String(StringWrite::GetEx { key, expiry }))
        }
        None if persist => {
            write(&argv[1], Write::String(StringWrite::GetEx { key, expiry: SetExpiry::Never }))
        }
        None => get(row, argv),
    }
}

fn append(_: &Row, argv: &[Bytes]) -> ParseResult {
    write(&argv[1], Write::String(StringWrite::Append { key: argv[1].clone(), value: argv[2].clone() }))
}

fn strlen(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::String(StringRead::StrLen { key: argv[1].clone() }))
}

fn increase(key: &Bytes, delta: i64) -> ParseResult {
    write(key, Write::String(StringWrite::IncrBy { key: key.clone(), delta }))
}

fn incr(_: &Row, argv: &[Bytes]) -> ParseResult {
    increase(&argv[1], 1)
}

fn decr(_: &Row, argv: &[Bytes]) -> ParseResult {
    increase(&argv[1], -1)
}

fn incrby(_: &Row, argv: &[Bytes]) -> ParseResult {
    increase(&argv[1], integer(&argv[2])?)
}

fn decrby(_: &Row, argv: &[Bytes]) -> ParseResult {
    match integer(&argv[2])?.checked_neg() {
        Some(delta) => increase(&argv[1], delta),
        None => Err(Reply::error("ERR decrement would overflow")),
    }
}

fn incrbyfloat(_: &Row, argv: &[Bytes]) -> ParseResult {
    if !is_float(&argv[2]) {
        return Err(Reply::error("ERR value is not a valid float"));
    }
    write(&argv[1], Write::String(StringWrite::IncrByFloat { key: argv[1].clone(), delta: argv[2].clone() }))
}

fn mget(_: &Row, argv: &[Bytes]) -> ParseResult {
    let keys = argv[1..].to_vec();
    Ok(match one_slot(keys.iter()) {
        Some(slot) => Command::Read { slot, read: Read::String(StringRead::MGet { keys }) },
        None => Command::MGet { keys },
    })
}

fn pairs(row: &Row, argv: &[Bytes]) -> Result<Vec<(Bytes, Bytes)>, Reply> {
    let (pairs, rest) = argv[1..].as_chunks::<2>();
    if !rest.is_empty() {
        return Err(wrong_number(row.name));
    }
    Ok(pairs.iter().map(|[key, value]| (key.clone(), value.clone())).collect())
}

fn mset(row: &Row, argv: &[Bytes]) -> ParseResult {
    let pairs = pairs(row, argv)?;
    Ok(match one_slot(pairs.iter().map(|(key, _)| key)) {
        Some(slot) => Command::Write { slot, write: Write::String(StringWrite::MSet { pairs }) },
        None => Command::MSet { pairs },
    })
}

fn msetnx(row: &Row, argv: &[Bytes]) -> ParseResult {
    let pairs = pairs(row, argv)?;
    let keys: Vec<Bytes> = pairs.iter().map(|(key, _)| key.clone()).collect();
    Ok(of_keys(keys.iter(), Step::Write(Write::String(StringWrite::MSetNx { pairs }))))
}

fn msetex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let count = parse_i64(&argv[1]).filter(|count| (1..=i32::MAX.into()).contains(count));
    let count = count.ok_or_else(|| Reply::error("ERR invalid numkeys value"))? as usize;
    let Some((words, options)) = argv[2..].split_at_checked(2 * count) else {
        return Err(Reply::error("ERR wrong number of key-value pairs"));
    };
    let Options { expiry, condition, get } = set_options(row, options)?;
    let presence = match (condition, get) {
        (Condition::Always, false) => Presence::Any,
        (Condition::Absent, false) => Presence::Absent,
        (Condition::Present, false) => Presence::Present,
        _ => return Err(syntax()),
    };
    let pairs = words.as_chunks::<2>().0.iter().map(|[key, value]| (key.clone(), value.clone())).collect();
    let set = StringWrite::MSetEx { pairs, expiry, presence };
    Ok(of_keys(words.iter().step_by(2), Step::Write(Write::String(set))))
}

fn getrange(_: &Row, argv: &[Bytes]) -> ParseResult {
    let start = integer(&argv[2])?;
    let end = integer(&argv[3])?;
    read(&argv[1], Read::String(StringRead::GetRange { key: argv[1].clone(), start, end }))
}

fn setrange(_: &Row, argv: &[Bytes]) -> ParseResult {
    let offset = u64::try_from(integer(&argv[2])?).map_err(|_| Reply::error("ERR offset is out of range"))?;
    write(
        &argv[1],
        Write::String(StringWrite::SetRange { key: argv[1].clone(), offset, value: argv[3].clone() }),
    )
}

fn lcs(_: &Row, argv: &[Bytes]) -> ParseResult {
    let first = argv[1].clone();
    let second = argv[2].clone();
    let mut len_only = false;
    let mut idx = false;
    let mut min_match_len = 0;
    let mut with_match_len = false;
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        if is(word, "IDX") {
            idx = true;
        } else if is(word, "LEN") {
            len_only = true;
        } else if is(word, "WITHMATCHLEN") {
            with_match_len = true;
        } else if is(word, "MINMATCHLEN") {
            let least = integer(rest.next().ok_or_else(syntax)?)?;
            min_match_len = u64::try_from(least).unwrap_or(0);
        } else {
            return Err(syntax());
        }
    }
    if idx && len_only {
        return Err(Reply::error("ERR If you want both the length and indexes, please just use IDX."));
    }
    let read = StringRead::Lcs { first, second, len_only, idx, min_match_len, with_match_len };
    Ok(of_keys(argv[1..3].iter(), Step::Read(Read::String(read))))
}
