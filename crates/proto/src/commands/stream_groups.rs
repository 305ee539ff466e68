//! Rows and parsers of the consumer group commands.

use super::arguments::{integer, is, read, subcommand_syntax, syntax, write};
use super::streams::{ReadOptions, count, first, id, last, place};
use super::{Family, Levels, Row, ServerCommand, SizeLimit, number};
use crate::limits::MAX_KEY_BYTES;
use crate::ops::{ClaimOptions, Delivered, Deliveries, Flag, Read, Step, StreamRead, StreamWrite, Write};
use crate::request::command::Command;
use crate::scaling::Limit;
use crate::values::reply::Reply;
use crate::values::stream_id::StreamId;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("xack", -4, &["write", "fast"], Family::Data(xack))
        .docs("stream", "5.0.0", "Acknowledges pending entries of a consumer group.")
        .syntax("key group id...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xautoclaim", -6, &["write", "fast"], Family::Data(xautoclaim))
        .docs("stream", "6.2.0", "Reassigns idle pending entries to a consumer.")
        .syntax("key group consumer min-idle-time start [COUNT count] [JUSTID]")
        .keys(1, 1, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("xclaim", -6, &["write", "fast"], Family::Data(xclaim))
        .docs("stream", "5.0.0", "Reassigns the given pending entries to a consumer.")
        .syntax(
            "key group consumer min-idle-time id... [IDLE milliseconds] [TIME unix-time-milliseconds] \
             [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]",
        )
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xgroup", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "stream",
        "5.0.0",
        "Manages consumer groups.",
    ),
    Row::new("xgroup|create", -5, &["write", "denyoom"], Family::Data(create))
        .docs("stream", "5.0.0", "Adds a consumer group to a stream.")
        .syntax("key group id [MKSTREAM] [ENTRIESREAD entries-read]")
        .keys(2, 2, 1, &["RW insert"])
        .levels(Levels::Strong),
    Row::new("xgroup|createconsumer", 5, &["write", "denyoom"], Family::Data(create_consumer))
        .docs("stream", "6.2.0", "Adds a consumer to a consumer group.")
        .syntax("key group consumer")
        .keys(2, 2, 1, &["RW insert"])
        .levels(Levels::Strong),
    Row::new("xgroup|delconsumer", 5, &["write"], Family::Data(delete_consumer))
        .docs("stream", "5.0.0", "Removes a consumer and its pending entries.")
        .syntax("key group consumer")
        .keys(2, 2, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("xgroup|destroy", 4, &["write"], Family::Data(destroy))
        .docs("stream", "5.0.0", "Removes a consumer group from a stream.")
        .syntax("key group")
        .keys(2, 2, 1, &["RW delete"])
        .levels(Levels::Strong),
    Row::new("xgroup|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help)).docs(
        "stream",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Row::new("xgroup|setid", -5, &["write"], Family::Data(setid))
        .docs("stream", "5.0.0", "Moves a consumer group's read position.")
        .syntax("key group id [ENTRIESREAD entries-read]")
        .keys(2, 2, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xinfo", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "stream",
        "5.0.0",
        "Inspects streams and consumer groups.",
    ),
    Row::new("xinfo|consumers", 4, &["readonly"], Family::Data(xinfo_consumers))
        .docs("stream", "5.0.0", "Describes the consumers of a consumer group.")
        .syntax("key group")
        .keys(2, 2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xinfo|groups", 3, &["readonly"], Family::Data(xinfo_groups))
        .docs("stream", "5.0.0", "Describes the consumer groups of a stream.")
        .syntax("key")
        .keys(2, 2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xinfo|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help)).docs(
        "stream",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Row::new("xnack", -7, &["write", "fast"], Family::Data(xnack))
        .docs("stream", "8.8.0", "Releases pending entries, so that any consumer can claim them at once.")
        .syntax("key group (SILENT | FAIL | FATAL) IDS numids id... [RETRYCOUNT count] [FORCE]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::Strong),
    Row::new("xpending", -3, &["readonly"], Family::Data(xpending))
        .docs("stream", "5.0.0", "Lists a consumer group's unacknowledged entries.")
        .syntax("key group [[IDLE min-idle-time] start end count [consumer]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("xreadgroup", -7, &["write", "blocking", "movablekeys"], Family::Data(xreadgroup))
        .docs("stream", "5.0.0", "Reads stream entries for a consumer group, and can block.")
        .syntax(
            "GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] \
             STREAMS key... id...",
        )
        .movable_keys(&["RO access"])
        .levels(Levels::Strong),
];

/// The name of a group or a consumer.
fn name(argument: &Bytes) -> Result<Bytes, Reply> {
    if argument.len() <= Limit::ConsumerName.of(MAX_KEY_BYTES) {
        return Ok(argument.clone());
    }
    Err(SizeLimit::ConsumerName.error())
}

fn entries_read(argument: &[u8]) -> Result<Option<u64>, Reply> {
    match integer(argument)? {
        -1 => Ok(None),
        number => u64::try_from(number)
            .map(Some)
            .map_err(|_| Reply::error("ERR value for ENTRIESREAD must be positive or -1")),
    }
}

fn create(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut make_stream = false;
    let mut read = None;
    let mut rest = &argv[5..];
    while let [word, after @ ..] = rest {
        rest = match after {
            _ if is(word, "MKSTREAM") => {
                make_stream = true;
                after
            }
            [number, after @ ..] if is(word, "ENTRIESREAD") => {
                read = entries_read(number)?;
                after
            }
            _ => return Err(subcommand_syntax("XGROUP", &argv[1])),
        };
    }
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    let from = place(&argv[4])?;
    let create = StreamWrite::CreateGroup { key, group, from, entries_read: read, make_stream };
    write(&argv[2], Write::Stream(create))
}

fn setid(_: &Row, argv: &[Bytes]) -> ParseResult {
    let entries_read = match &argv[5..] {
        [] => None,
        [word, number] if is(word, "ENTRIESREAD") => entries_read(number)?,
        _ => return Err(subcommand_syntax("XGROUP", &argv[1])),
    };
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    let from = place(&argv[4])?;
    write(&argv[2], Write::Stream(StreamWrite::SetGroup { key, group, from, entries_read }))
}

fn destroy(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    write(&argv[2], Write::Stream(StreamWrite::DestroyGroup { key, group }))
}

fn create_consumer(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    let consumer = name(&argv[4])?;
    write(&argv[2], Write::Stream(StreamWrite::CreateConsumer { key, group, consumer }))
}

fn delete_consumer(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    let consumer = name(&argv[4])?;
    write(&argv[2], Write::Stream(StreamWrite::DeleteConsumer { key, group, consumer }))
}

fn xreadgroup(_: &Row, argv: &[Bytes]) -> ParseResult {
    let reading = ReadOptions::parse(argv, true)?;
    let (group, consumer) = reading.group.as_ref().ok_or_else(syntax)?;
    let group = name(group)?;
    let consumer = name(consumer)?;
    let has_history = reading.ids.iter().any(|id| &id[..] != b">");
    let reading = if has_history { ReadOptions { block: None, ..reading } } else { reading };
    reading.command(|keys, ids| {
        let after = |argument: &Bytes| match &argument[..] {
            b">" => Ok(None),
            [sign @ (b'$' | b'+')] => Err(Reply::error(format!(
                "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The {0} ID would just return an empty result set.",
                char::from(*sign)
            ))),
            given => id(given).map(Some),
        };
        Ok(Step::Write(Write::Stream(StreamWrite::ReadGroup {
            keys: keys.to_vec(),
            after: ids.iter().map(after).collect::<Result<_, _>>()?,
            group: group.clone(),
            consumer: consumer.clone(),
            count: reading.count,
            no_ack: Flag::with(reading.no_ack, reading.claim),
        })))
    })
}

fn xack(_: &Row, argv: &[Bytes]) -> ParseResult {
    let ids = argv[3..].iter().map(|argument| id(argument)).collect::<Result<_, _>>()?;
    let key = argv[1].clone();
    let group = name(&argv[2])?;
    write(&argv[1], Write::Stream(StreamWrite::Acknowledge { key, group, ids }))
}

fn xnack(_: &Row, argv: &[Bytes]) -> ParseResult {
    let error = |text: &str| Reply::error(format!("ERR {text}"));
    let mut deliveries = match &argv[3] {
        mode if is(mode, "SILENT") => Deliveries::Decrement,
        mode if is(mode, "FAIL") => Deliveries::Keep,
        mode if is(mode, "FATAL") => Deliveries::Set(i64::MAX.unsigned_abs()),
        _ => return Err(error("mode must be SILENT, FAIL, or FATAL")),
    };
    let mut ids = None;
    let mut force = false;
    let mut rest = &argv[4..];
    while let [word, after @ ..] = rest {
        rest = match after {
            _ if is(word, "FORCE") => {
                force = true;
                after
            }
            [times, after @ ..] if is(word, "RETRYCOUNT") => {
                let times = u64::try_from(integer(times)?);
                deliveries =
                    Deliveries::Set(times.map_err(|_| error("Invalid RETRYCOUNT value, must be >= 0"))?);
                after
            }
            [number, after @ ..] if is(word, "IDS") => {
                let Ok(number @ 1..) = count(number) else {
                    return Err(error("numids must be a positive integer"));
                };
                let split = after.split_at_checked(number as usize);
                let (given, after) = split.ok_or_else(|| error("number of IDs doesn't match numids"))?;
                ids = Some(given);
                after
            }
            _ => return Err(unrecognized("XNACK", word)),
        };
    }
    let ids = ids.ok_or_else(|| error("syntax error, expected IDS keyword"))?;
    let ids = ids.iter().map(|argument| id(argument)).collect::<Result<_, _>>()?;
    let key = argv[1].clone();
    let group = name(&argv[2])?;
    write(&argv[1], Write::Stream(StreamWrite::Release { key, group, ids, deliveries, force }))
}

fn unrecognized(command: &str, option: &[u8]) -> Reply {
    let option = String::from_utf8_lossy(&option[..option.len().min(128)]);
    Reply::error(format!("ERR Unrecognized {command} option '{option}'"))
}

fn idle(argument: &[u8], command: &str) -> Result<u64, Reply> {
    number::parse_i64(argument)
        .map(|ms| u64::try_from(ms).unwrap_or(0))
        .ok_or_else(|| Reply::error(format!("ERR Invalid min-idle-time argument for {command}")))
}

fn xclaim(_: &Row, argv: &[Bytes]) -> ParseResult {
    let min_idle_ms = idle(&argv[4], "XCLAIM")?;
    let ids: Vec<StreamId> = argv[5..].iter().map_while(|argument| id(argument).ok()).collect();
    let mut options = ClaimOptions {
        delivered: Delivered::Now,
        deliveries: None,
        force: false,
        only_ids: false.into(),
        last: StreamId::ZERO,
    };
    let mut rest = &argv[5 + ids.len()..];
    let number = |argument: &Bytes, option: &str| {
        number::parse_i64(argument)
            .ok_or_else(|| Reply::error(format!("ERR Invalid {option} option argument for XCLAIM")))
    };
    while let [word, after @ ..] = rest {
        rest = match after {
            _ if is(word, "FORCE") => {
                options.force = true;
                after
            }
            _ if is(word, "JUSTID") => {
                options.only_ids = true.into();
                after
            }
            [ms, after @ ..] if is(word, "IDLE") => {
                options.delivered = Delivered::MsAgo(number(ms, "IDLE")?);
                after
            }
            [ms, after @ ..] if is(word, "TIME") => {
                options.delivered = Delivered::AtMs(number(ms, "TIME")?);
                after
            }
            [times, after @ ..] if is(word, "RETRYCOUNT") => {
                options.deliveries = u64::try_from(number(times, "RETRYCOUNT")?).ok();
                after
            }
            [last, after @ ..] if is(word, "LASTID") => {
                options.last = id(last)?;
                after
            }
            _ => return Err(unrecognized("XCLAIM", word)),
        };
    }
    let key = argv[1].clone();
    let group = name(&argv[2])?;
    let consumer = name(&argv[3])?;
    let claim = StreamWrite::Claim { key, group, consumer, min_idle_ms, ids, options: Box::new(options) };
    write(&argv[1], Write::Stream(claim))
}

fn xautoclaim(_: &Row, argv: &[Bytes]) -> ParseResult {
    /// Redis accepts larger counts, and then runs out of memory.
    const MAX_COUNT: i64 = i64::MAX / 16;
    let min_idle_ms = idle(&argv[4], "XAUTOCLAIM")?;
    let from = first(&argv[5])?;
    let mut count = 100;
    let mut only_ids = false;
    let mut rest = &argv[6..];
    while let [word, after @ ..] = rest {
        rest = match after {
            [number, after @ ..] if is(word, "COUNT") => {
                count = number::parse_i64(number)
                    .filter(|count| (1..=MAX_COUNT).contains(count))
                    .ok_or_else(|| Reply::error("ERR COUNT must be > 0"))? as u64;
                after
            }
            _ if is(word, "JUSTID") => {
                only_ids = true;
                after
            }
            _ => return Err(syntax()),
        };
    }
    let key = argv[1].clone();
    let group = name(&argv[2])?;
    let consumer = name(&argv[3])?;
    let claim =
        StreamWrite::AutoClaim { key, group, consumer, min_idle_ms, from, count, only_ids: only_ids.into() };
    write(&argv[1], Write::Stream(claim))
}

fn xpending(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let group = name(&argv[2])?;
    let (min_idle_ms, rest) = match &argv[3..] {
        [] => return read(&argv[1], Read::Stream(StreamRead::PendingSummary { key, group })),
        [word, ms, rest @ ..] if is(word, "IDLE") => (count(ms)?, rest),
        rest => (0, rest),
    };
    let (range, consumer) = match rest {
        [range @ .., consumer] if range.len() == 3 => (range, Some(consumer.clone())),
        range if range.len() == 3 => (range, None),
        _ => return Err(syntax()),
    };
    let count = count(&range[2])?;
    let first = first(&range[0])?;
    let last = last(&range[1])?;
    let pending = StreamRead::Pending { key, group, consumer, min_idle_ms, first, last, count };
    read(&argv[1], Read::Stream(pending))
}

fn xinfo_groups(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[2], Read::Stream(StreamRead::Groups { key: argv[2].clone() }))
}

fn xinfo_consumers(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[2].clone();
    let group = name(&argv[3])?;
    read(&argv[2], Read::Stream(StreamRead::Consumers { key, group }))
}
