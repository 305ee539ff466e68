//! Rows and parsers of the commands on stream entries. Consumer groups are in `stream_groups`.

use super::arguments::{integer, is, of_keys, one_slot, read, syntax, write, wrong_number};
use super::unsupported::{not_supported, unknown_option};
use super::{Family, Levels, Row, SizeLimit};
use crate::limits::MAX_VALUE_BYTES;
use crate::ops::{
    ClaimIdle, Flag, NewId, Read, References, Step, StreamCursor, StreamRead, StreamWrite, Trim,
    TrimStrategy, Write,
};
use crate::peer::blocking::Blocking;
use crate::request::command::Command;
use crate::scaling::Limit;
use crate::values::reply::Reply;
use crate::values::slots::slot_of;
use crate::values::stream_id::StreamId;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("xackdel", -6, &["write", "fast"], Family::Data(xdelex))
        .docs("stream", "8.2.0", "Acknowledges stream entries and deletes them.")
        .syntax("key group [KEEPREF | DELREF | ACKED] IDS numids id...")
        .keys(1, 1, 1, &["RW update delete"])
        .levels(Levels::Strong),
    Row::new("xadd", -5, &["write", "denyoom", "fast"], Family::Data(xadd))
        .docs("stream", "5.0.0", "Appends an entry to a stream, and can trim it.")
        .syntax(
            "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [(MAXLEN | MINID) [= | ~] threshold [LIMIT count]] \
             id (field value)...",
        )
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xdel", -3, &["write", "fast"], Family::Data(xdel))
        .docs("stream", "5.0.0", "Deletes stream entries by ID.")
        .syntax("key id...")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("xdelex", -5, &["write", "fast"], Family::Data(xdelex))
        .docs("stream", "8.2.0", "Deletes stream entries, with a rule for consumer groups.")
        .syntax("key [KEEPREF | DELREF | ACKED] IDS numids id...")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("xinfo|stream", -3, &["readonly"], Family::Data(xinfo_stream))
        .docs("stream", "5.0.0", "Describes a stream.")
        .syntax("key [FULL [COUNT count]]")
        .keys(2, 2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xlen", 2, &["readonly", "fast"], Family::Data(xlen))
        .docs("stream", "5.0.0", "Counts the entries of a stream.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("xrange", -4, &["readonly"], Family::Data(xrange))
        .docs("stream", "5.0.0", "Returns the stream entries in an ID range.")
        .syntax("key start end [COUNT count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xread", -4, &["readonly", "blocking", "movablekeys"], Family::Data(xread))
        .docs("stream", "5.0.0", "Reads stream entries after given IDs, and can block.")
        .syntax("[COUNT count] [BLOCK milliseconds] STREAMS key... id...")
        .movable_keys(&["RO access"])
        .levels(Levels::All),
    Row::new("xrevrange", -4, &["readonly"], Family::Data(xrevrange))
        .docs("stream", "5.0.0", "Like XRANGE, newest first.")
        .syntax("key end start [COUNT count]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xsetid", -3, &["write", "denyoom", "fast"], Family::Data(xsetid))
        .docs("stream", "5.0.0", "Sets the last ID of a stream.")
        .syntax("key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xtrim", -4, &["write"], Family::Data(xtrim))
        .docs("stream", "5.0.0", "Drops the oldest entries of a stream.")
        .syntax("key (MAXLEN | MINID) [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::Strong),
];

/// The default LIMIT of approximate trimming. Redis trims up to 100 nodes of 100 entries each.
const DEFAULT_TRIM_LIMIT: u64 = 100 * 100;

fn invalid_id() -> Reply {
    Reply::error("ERR Invalid stream ID specified as stream command argument")
}

/// Parses an ID. `ms` alone means `ms-0`.
pub(super) fn id(argument: &[u8]) -> Result<StreamId, Reply> {
    StreamId::parse(argument, 0).ok_or_else(invalid_id)
}

/// `$`, `-`, `+` or an ID.
pub(super) fn place(argument: &[u8]) -> Result<StreamCursor, Reply> {
    Ok(match argument {
        b"$" => StreamCursor::End,
        b"-" => StreamCursor::After(StreamId::ZERO),
        b"+" => StreamCursor::After(StreamId::MAX),
        other => StreamCursor::After(id(other)?),
    })
}

/// The first ID of an interval: `-`, `+`, `id`, or `(id` for the one after it.
pub(super) fn first(argument: &[u8]) -> Result<StreamId, Reply> {
    match end_of_interval(argument, 0)? {
        (id, false) => Ok(id),
        (id, true) => id.next().ok_or_else(|| Reply::error("ERR invalid start ID for the interval")),
    }
}

/// The last ID of an interval, in the same forms.
pub(super) fn last(argument: &[u8]) -> Result<StreamId, Reply> {
    match end_of_interval(argument, u64::MAX)? {
        (id, false) => Ok(id),
        (id, true) => id.previous().ok_or_else(|| Reply::error("ERR invalid end ID for the interval")),
    }
}

fn end_of_interval(argument: &[u8], missing: u64) -> Result<(StreamId, bool), Reply> {
    match argument {
        b"-" => Ok((StreamId::ZERO, false)),
        b"+" => Ok((StreamId::MAX, false)),
        [b'(', id @ ..] => StreamId::parse(id, missing).map(|id| (id, true)).ok_or_else(invalid_id),
        id => StreamId::parse(id, missing).map(|id| (id, false)).ok_or_else(invalid_id),
    }
}

/// A count; negative ones are 0.
pub(super) fn count(argument: &[u8]) -> Result<u64, Reply> {
    Ok(u64::try_from(integer(argument)?).unwrap_or(0))
}

fn not_negative(argument: &[u8], name: &str) -> Result<u64, Reply> {
    u64::try_from(integer(argument)?)
        .map_err(|_| Reply::error(format!("ERR The {name} argument must be >= 0.")))
}

fn references_named(word: &[u8]) -> Option<References> {
    let rules =
        [("KEEPREF", References::Keep), ("DELREF", References::Delete), ("ACKED", References::Respect)];
    rules.into_iter().find_map(|(name, rule)| is(word, name).then_some(rule))
}

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Options {
    kept: Option<TrimStrategy>,
    roughly: bool,
    limit: Option<u64>,
    only_if_present: bool,
    references: Option<References>,
}

impl Options {
    /// Consumes one option from the start of `rest`. Returns `false` if there is none.
    fn take(&mut self, rest: &mut &[Bytes]) -> Result<bool, Reply> {
        let [word, after @ ..] = *rest else { return Ok(false) };
        if let (None, Some(rule)) = (self.references, references_named(word)) {
            self.references = Some(rule);
            *rest = after;
            return Ok(true);
        }
        let maxlen = is(word, "MAXLEN");
        let minid = is(word, "MINID");
        if (maxlen || minid) && !after.is_empty() {
            if self.kept.is_some() {
                return Err(Reply::error(
                    "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
                ));
            }
            let (roughly, after) = match after {
                [sign, after @ ..] if !after.is_empty() && matches!(&sign[..], b"~" | b"=") => {
                    (&sign[..] == b"~", after)
                }
                _ => (false, after),
            };
            self.roughly = roughly;
            self.kept = Some(if maxlen {
                TrimStrategy::Newest(not_negative(&after[0], "MAXLEN")?)
            } else {
                TrimStrategy::From(id(&after[0])?)
            });
            *rest = &after[1..];
        } else if is(word, "LIMIT") && !after.is_empty() {
            self.limit = Some(not_negative(&after[0], "LIMIT")?);
            *rest = &after[1..];
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn trim(&self) -> Result<Option<Trim>, Reply> {
        let Some(kept) = self.kept else {
            return if self.limit.unwrap_or(0) == 0 {
                Ok(None)
            } else {
                Err(Reply::error(
                    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
                ))
            };
        };
        if self.limit.is_some() && !self.roughly {
            return Err(Reply::error("ERR syntax error, LIMIT cannot be used without the special ~ option"));
        }
        let limit = if self.roughly { self.limit.unwrap_or(DEFAULT_TRIM_LIMIT) } else { 0 };
        // Approximate trimming removes whole hundreds, but programs rely on `MAXLEN ~ 0` emptying
        // the stream.
        let roughly = self.roughly && (kept != TrimStrategy::Newest(0) || self.limit.is_some());
        let references = self.references.filter(|rule| *rule != References::Keep);
        Ok(Some(Trim { roughly: Flag::with(roughly, references), kept, limit }))
    }
}

fn xadd(row: &Row, argv: &[Bytes]) -> ParseResult {
    let mut options = Options::default();
    let mut rest = &argv[2..];
    while options.take(&mut rest)? || rest.first().is_some_and(|word| is(word, "NOMKSTREAM")) {
        if rest.first().is_some_and(|word| is(word, "NOMKSTREAM")) {
            options.only_if_present = true;
            rest = &rest[1..];
        }
    }
    let [given, pairs @ ..] = rest else { return Err(wrong_number(row.name)) };
    let new = match &given[..] {
        b"*" => NewId::Next,
        word if is(word, "IDMP") || is(word, "IDMPAUTO") => {
            return Err(not_supported("XADD with IDMP or IDMPAUTO", "use a request ID (WITH … ID)"));
        }
        [ms @ .., b'-', b'*'] => NewId::NextIn(id(ms)?.ms),
        other => NewId::Given(id(other)?),
    };
    let trim = options.trim()?;
    if pairs.is_empty() || pairs.len() % 2 != 0 {
        return Err(wrong_number(row.name));
    }
    if new == NewId::Given(StreamId::ZERO) {
        return Err(Reply::error("ERR The ID specified in XADD must be greater than 0-0"));
    }
    if pairs.iter().map(|piece| piece.len() + 4).sum::<usize>() > Limit::StreamEntry.of(MAX_VALUE_BYTES) {
        return Err(SizeLimit::StreamEntry.error());
    }
    let fields = pairs.as_chunks::<2>().0.iter().map(|[name, value]| (name.clone(), value.clone())).collect();
    let key = argv[1].clone();
    let only_if_present = options.only_if_present;
    write(&argv[1], Write::Stream(StreamWrite::Add { key, id: new, fields, trim, only_if_present }))
}

fn xtrim(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut options = Options::default();
    let mut rest = &argv[2..];
    while options.take(&mut rest)? {}
    if !rest.is_empty() {
        return Err(syntax());
    }
    let trim = options
        .trim()?
        .ok_or_else(|| Reply::error("ERR syntax error, XTRIM must be called with a trimming strategy"))?;
    write(&argv[1], Write::Stream(StreamWrite::Trim { key: argv[1].clone(), trim }))
}

fn xdel(_: &Row, argv: &[Bytes]) -> ParseResult {
    let ids = argv[2..].iter().map(|argument| id(argument)).collect::<Result<_, _>>()?;
    write(&argv[1], Write::Stream(StreamWrite::Delete { key: argv[1].clone(), ids }))
}

/// XDELEX and XACKDEL.
fn xdelex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let group = (row.name == "xackdel").then(|| argv[2].clone());
    let mut references = None;
    let mut ids = None;
    let mut rest = &argv[2 + usize::from(group.is_some())..];
    while let Some(word) = rest.split_off_first() {
        if let (None, Some(rule)) = (references, references_named(word)) {
            references = Some(rule);
        } else if is(word, "IDS")
            && let Some(number) = rest.split_off_first()
        {
            let Ok(number @ 1..) = count(number) else {
                return Err(Reply::error("ERR Number of IDs must be a positive integer"));
            };
            let too_few = || Reply::error("ERR The `numids` parameter must match the number of arguments");
            ids = Some(rest.split_off(..number as usize).ok_or_else(too_few)?);
        } else {
            return Err(syntax());
        }
    }
    let ids = ids.ok_or_else(syntax)?.iter().map(|argument| id(argument)).collect::<Result<_, _>>()?;
    let key = argv[1].clone();
    let references = references.unwrap_or(References::Keep);
    write(&argv[1], Write::Stream(StreamWrite::DeleteEx { key, group, ids, references }))
}

fn xsetid(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let last = id(&argv[2])?;
    let mut added = None;
    let mut newest_deleted = None;
    for pair in argv[3..].chunks(2) {
        match pair {
            [word, number] if is(word, "ENTRIESADDED") => {
                let number = u64::try_from(integer(number)?);
                added = Some(number.map_err(|_| Reply::error("ERR entries_added must be positive"))?);
            }
            [word, deleted] if is(word, "MAXDELETEDID") => {
                let deleted = id(deleted)?;
                if deleted > last {
                    return Err(Reply::error(
                        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                    ));
                }
                newest_deleted = Some(deleted).filter(|deleted| *deleted != StreamId::ZERO);
            }
            _ => return Err(syntax()),
        }
    }
    let set = match added {
        Some(added) => StreamWrite::SetCounters { key, last, added, newest_deleted },
        None => StreamWrite::SetId { key, last, newest_deleted },
    };
    write(&argv[1], Write::Stream(set))
}

fn xlen(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Stream(StreamRead::Len { key: argv[1].clone() }))
}

fn range(argv: &[Bytes], from: &Bytes, to: &Bytes, is_reverse: bool) -> ParseResult {
    let key = argv[1].clone();
    let first = first(from)?;
    let last = last(to)?;
    let count = match &argv[4..] {
        [] => None,
        [word, number] if is(word, "COUNT") => Some(count(number)?),
        _ => return Err(syntax()),
    };
    read(&argv[1], Read::Stream(StreamRead::Range { key, first, last, count, is_reverse }))
}

fn xrange(_: &Row, argv: &[Bytes]) -> ParseResult {
    range(argv, &argv[2], &argv[3], false)
}

fn xrevrange(_: &Row, argv: &[Bytes]) -> ParseResult {
    range(argv, &argv[3], &argv[2], true)
}

/// The arguments of XREAD and XREADGROUP.
#[derive(Default)]
pub(super) struct ReadOptions {
    pub(super) count: u64,
    /// The group and the consumer.
    pub(super) group: Option<(Bytes, Bytes)>,
    pub(super) no_ack: bool,
    pub(super) claim: Option<ClaimIdle>,
    /// The BLOCK timeout. `Some(None)` means no timeout.
    pub(super) block: Option<Option<u64>>,
    pub(super) keys: Vec<Bytes>,
    pub(super) ids: Vec<Bytes>,
}

impl ReadOptions {
    pub(super) fn parse(argv: &[Bytes], has_group: bool) -> Result<ReadOptions, Reply> {
        let mut reading = ReadOptions::default();
        let mut rest = &argv[1..];
        let only_with_group = |option: &str| {
            Err(Reply::error(format!(
                "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            )))
        };
        while let [word, after @ ..] = rest {
            rest = match after {
                [ms, rest @ ..] if is(word, "BLOCK") => {
                    reading.block = Some(timeout(ms)?);
                    rest
                }
                [number, rest @ ..] if is(word, "COUNT") => {
                    reading.count = count(number)?;
                    rest
                }
                [_, ..] if is(word, "STREAMS") => {
                    if after.len() % 2 != 0 {
                        let (name, signs) =
                            if has_group { ("xreadgroup", " or '>'") } else { ("xread", ", '+', or '$'") };
                        return Err(Reply::error(format!(
                            "ERR Unbalanced '{name}' list of streams: for each stream key an ID{signs} must be specified."
                        )));
                    }
                    let (keys, ids) = after.split_at(after.len() / 2);
                    reading.keys = keys.to_vec();
                    reading.ids = ids.to_vec();
                    return if has_group && reading.group.is_none() {
                        Err(Reply::error("ERR Missing GROUP option for XREADGROUP"))
                    } else {
                        Ok(reading)
                    };
                }
                [_, _, ..] if is(word, "GROUP") && !has_group => return only_with_group("GROUP"),
                [group, consumer, rest @ ..] if is(word, "GROUP") => {
                    reading.group = Some((group.clone(), consumer.clone()));
                    rest
                }
                [_, ..] if is(word, "CLAIM") && !has_group => return only_with_group("CLAIM"),
                [ms, rest @ ..] if is(word, "CLAIM") => {
                    reading.claim = Some(claim_idle(ms)?);
                    rest
                }
                _ if is(word, "NOACK") && !has_group => return only_with_group("NOACK"),
                rest if is(word, "NOACK") => {
                    reading.no_ack = true;
                    rest
                }
                _ => return Err(unknown_option(if has_group { "xreadgroup" } else { "xread" }, word)),
            };
        }
        Err(syntax())
    }

    /// Builds the command. XREAD without BLOCK is an ordinary read of all its streams. XREADGROUP
    /// over several slots takes more than one round, so it runs as a blocking command, with a zero
    /// timeout unless BLOCK is given.
    pub(super) fn command(&self, step: impl Fn(&[Bytes], &[Bytes]) -> Result<Step, Reply>) -> ParseResult {
        if self.block.is_none() && (self.group.is_none() || one_slot(self.keys.iter()).is_some()) {
            return Ok(of_keys(self.keys.iter(), step(&self.keys, &self.ids)?));
        }
        let mut tries = Vec::new();
        let mut at = 0;
        for run in self.keys.chunk_by(|one, next| slot_of(one) == slot_of(next)) {
            tries.push((slot_of(&run[0]), step(run, &self.ids[at..at + run.len()])?));
            at += run.len();
        }
        Ok(Command::Blocking(Box::new(Blocking {
            tries,
            timeout_ms: self.block.unwrap_or(Some(0)),
            waited_ms: 0,
        })))
    }
}

fn claim_idle(argument: &[u8]) -> Result<ClaimIdle, Reply> {
    let ms = super::number::parse_i64(argument)
        .ok_or_else(|| Reply::error("ERR min-idle-time is not an integer or out of range"))?;
    let min_idle_ms =
        u64::try_from(ms).map_err(|_| Reply::error("ERR min-idle-time must be a positive integer"))?;
    Ok(ClaimIdle { min_idle_ms })
}

fn timeout(argument: &[u8]) -> Result<Option<u64>, Reply> {
    let ms = super::number::parse_i64(argument)
        .ok_or_else(|| Reply::error("ERR timeout is not an integer or out of range"))?;
    let ms = u64::try_from(ms).map_err(|_| Reply::error("ERR timeout is negative"))?;
    Ok((ms > 0).then_some(ms))
}

fn xread(_: &Row, argv: &[Bytes]) -> ParseResult {
    let reading = ReadOptions::parse(argv, false)?;
    reading.command(|keys, ids| {
        let after = |id: &Bytes| match &id[..] {
            b"$" => Ok(StreamCursor::End),
            b"+" => Ok(StreamCursor::Last),
            b">" => Err(Reply::error(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            )),
            given => self::id(given).map(StreamCursor::After),
        };
        let after = ids.iter().map(after).collect::<Result<_, _>>()?;
        Ok(Step::Read(Read::Stream(StreamRead::Read { keys: keys.to_vec(), after, count: reading.count })))
    })
}

fn xinfo_stream(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[2].clone();
    let info = match &argv[3..] {
        [] => StreamRead::Info { key },
        [full] if is(full, "FULL") => StreamRead::FullInfo { key, count: 10 },
        [full, word, number] if is(full, "FULL") && is(word, "COUNT") => {
            StreamRead::FullInfo { key, count: u64::try_from(integer(number)?).unwrap_or(10) }
        }
        _ => return Err(super::arguments::subcommand_syntax("XINFO", &argv[1])),
    };
    read(&argv[2], Read::Stream(info))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> ParseResult {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        super::super::parse(&argv)
    }

    fn error_of(line: &str) -> String {
        match parse(line) {
            Err(Reply::Error(text) | Reply::Abort(text)) => text,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn an_entry_has_an_id_fields_and_perhaps_a_trim() {
        let Ok(Command::Write { write: Write::Stream(StreamWrite::Add { id, fields, trim, .. }), .. }) =
            parse("XADD s NOMKSTREAM MAXLEN ~ 5 LIMIT 7 9-* a b c d")
        else {
            panic!("not an XADD")
        };
        assert_eq!((id, fields.len()), (NewId::NextIn(9), 2));
        assert_eq!(trim, Some(Trim { kept: TrimStrategy::Newest(5), roughly: true.into(), limit: 7 }));
        for (line, expected) in [
            ("XADD s * a", "wrong number of arguments for 'xadd'"),
            ("XADD s 0-0 a b", "greater than 0-0"),
            ("XADD s MAXLEN 5 LIMIT 1 * a b", "special ~ option"),
            ("XADD s LIMIT 1 * a b", "trimming strategy"),
            ("XADD s MAXLEN 1 MINID 2 * a b", "not compatible"),
            ("XADD s x a b", "Invalid stream ID"),
            ("XTRIM s LIMIT 0", "must be called with a trimming strategy"),
            ("XTRIM s MAXLEN -1", "must be >= 0"),
        ] {
            assert!(error_of(line).contains(expected), "{line}: {}", error_of(line));
        }
    }

    #[test]
    fn stream_reads_are_immediate_or_blocking() {
        std::assert_matches!(parse("XREAD COUNT 2 STREAMS {a}1 {a}2 0 $"), Ok(Command::Read { .. }));
        let Ok(Command::Blocking(blocking)) = parse("XREAD BLOCK 0 STREAMS {a}1 {a}2 b 0 0 5") else {
            panic!("not blocking")
        };
        assert_eq!((blocking.tries.len(), blocking.timeout_ms), (2, None));
        assert!(
            matches!(parse("XREAD STREAMS a b 0 5"), Ok(Command::Across(across)) if across.reads_streams())
        );
        let Ok(Command::Blocking(blocking)) = parse("XREADGROUP GROUP g c STREAMS a b > 5") else {
            panic!("two shards")
        };
        assert_eq!(blocking.timeout_ms, Some(0));
        assert!(error_of("XREAD STREAMS a b 0").contains("Unbalanced"));
        assert!(error_of("XREAD STREAMS a >").contains("only when calling XREADGROUP"));
        assert!(error_of("XREAD GROUP g c STREAMS a 0").contains("You called XREAD instead"));
        assert!(
            error_of("XREADGROUP STREAMS a >").contains("wrong number")
                || error_of("XREADGROUP COUNT 1 NOACK STREAMS a >").contains("Missing GROUP")
        );
        assert!(error_of("XREAD BLOCK -1 STREAMS a 0").contains("negative"));
    }
}
