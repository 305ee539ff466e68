//! DUMP and RESTORE: values in Redis's serialization format.
//!
//! DUMP reads a whole value, and the frontend encodes it. RESTORE becomes a transaction of ordinary
//! commands, so an imported value is validated like any other. A stream has state that no command
//! sets, so `restored_stream` builds and validates it, and it is written whole.

use super::restored_stream::RestoredStream;
use crate::frontends::resp::RespFrontend;
use crate::frontends::resp::connection::Connection;
use crate::frontends::resp::connection::dispatch::{CommandMeta, Dispatch, upgrade_required};
use crate::frontends::resp::connection::pipeline::ReplyTransform;
use bytes::Bytes;
use node::core::Core;
use proto::command::Command;
use proto::commands::number::{parse_i64, parse_u64};
use proto::commands::{PayloadCommand, parse_in};
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::limits::{MAX_COPIED_BYTES, MAX_FIELD_EXPIRY_MS, MAX_VALUE_BYTES};
use proto::ops::{ItemPart, KeyWrite, Watch, Write};
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::stream_id::StreamId;
use proto::time::Now;
use rdb::output::{Listpack, Payload};
use rdb::{Counters, Damaged, Elements, Input, Kind, Text};
use storage::state::{Element, Entry, Stream, Value, decode_item};

/// Entries of a stream that are packed together.
const NODE_ENTRIES: usize = 100;
/// The maximum number of arguments in one of the commands that build a value.
const MAX_ARGUMENTS: usize = 8_192;

/// Converts the core's reply to that of DUMP.
pub(crate) fn dumped(reply: Reply) -> Reply {
    let mut items = match reply {
        Reply::Array(items) => items,
        // DUMP uses the read of cross-shard commands, and has its limit.
        Reply::Error(text) if text.starts_with("ERR these values are in several shards") => {
            return Reply::error(format!(
                "ERR the value takes more than {MAX_COPIED_BYTES} bytes of memory, the limit of DUMP; copy it with `quartet export`"
            ));
        }
        other => return other,
    };
    match items.pop() {
        Some(Reply::Array(mut parts)) => match parts.pop() {
            Some(Reply::Bulk(item)) => match decode_item(&item) {
                Ok(item) => Reply::bulk(payload(&item.value)),
                Err(error) => Reply::error(format!("ERR cannot decode the value: {error}")),
            },
            _ => Reply::Nil,
        },
        _ => Reply::Nil,
    }
}

const BUSY: &str = "BUSYKEY Target key name already exists.";

/// The reply to RESTORE with an invalid payload, given the reply to EXISTS.
pub(crate) fn invalid_payload_reply(rejection: Reply, found: &Reply) -> Reply {
    if *found == Reply::Int(0) { rejection } else { Reply::error(BUSY) }
}

/// The reply to RESTORE, given that of its transaction.
pub(crate) fn restored(reply: Reply) -> Reply {
    match reply {
        Reply::Nil | Reply::NilArray => Reply::error(BUSY),
        Reply::Array(replies) => replies.into_iter().find(Reply::is_error).unwrap_or(Reply::OK),
        reply => reply,
    }
}

fn payload(value: &Value) -> Vec<u8> {
    match value {
        Value::String(content) => return Payload::string(content.as_slice()).end(),
        Value::List(list) => {
            let mut payload = Payload::list(list.len());
            list.iter().for_each(|element| payload.text(element.as_slice()));
            payload
        }
        Value::Set(set) => {
            let mut payload = Payload::set(set.len());
            set.iter().for_each(|member| payload.text(member.name().as_slice()));
            payload
        }
        Value::Hash(hash) => {
            let first_ms = hash.first_expiry_ms();
            let mut payload = match first_ms {
                Some(first_ms) => Payload::expiring_hash(hash.len(), first_ms),
                None => Payload::hash(hash.len()),
            };
            for field in hash.iter() {
                if let Some(first_ms) = first_ms {
                    payload.number(
                        hash.expiry_ms(field.name().as_slice()).map_or(0, |at_ms| at_ms - first_ms + 1),
                    );
                }
                payload.text(field.name().as_slice());
                payload.text(field.value.as_slice());
            }
            payload
        }
        Value::SortedSet(sorted) => {
            let mut payload = Payload::sorted_set(sorted.len());
            for ranked in sorted.iter() {
                payload.text(ranked.name.as_slice());
                payload.score(ranked.score.get());
            }
            payload
        }
        Value::Stream(stream) => of_stream(stream),
    }
    .end()
}

fn id_bytes(id: StreamId) -> Vec<u8> {
    [id.ms.to_be_bytes(), id.number.to_be_bytes()].concat()
}

fn of_stream(stream: &Stream) -> Payload {
    let entries: Vec<&Entry> = stream.entries().iter().collect();
    let nodes = entries.chunks(NODE_ENTRIES);
    let mut payload = Payload::stream(nodes.len());
    for node in nodes {
        payload.text(&id_bytes(node[0].id));
        payload.text(&packed(node));
    }
    let id = |payload: &mut Payload, id: StreamId| {
        payload.number(id.ms);
        payload.number(id.number);
    };
    let counters = stream.counters();
    payload.number(entries.len() as u64);
    id(&mut payload, counters.last);
    id(&mut payload, entries.first().map_or(StreamId::default(), |entry| entry.id));
    id(&mut payload, counters.newest_deleted);
    payload.number(counters.added);
    payload.number(stream.groups().len() as u64);
    for group in stream.groups() {
        payload.text(group.name().as_slice());
        id(&mut payload, group.last);
        payload.number(group.read.unwrap_or(u64::MAX));
        payload.number(group.pending().len() as u64);
        for given in group.pending().iter() {
            payload.raw(&id_bytes(given.id));
            payload.raw(&given.at_ms.to_le_bytes());
            payload.number(given.times);
        }
        payload.number(group.consumers().len() as u64);
        for (name, consumer) in group.consumers() {
            payload.text(name.as_slice());
            payload.raw(&consumer.seen_ms.to_le_bytes());
            payload.number(consumer.pending_ids().len() as u64);
            consumer.pending_ids().iter().for_each(|id| payload.raw(&id_bytes(*id)));
        }
    }
    payload
}

/// A listpack of stream entries. Entries with the same field names as the first store only values.
fn packed(entries: &[&Entry]) -> Vec<u8> {
    let names = |entry: &Entry| entry.pieces().step_by(2).map(<[u8]>::to_vec).collect::<Vec<_>>();
    let (first, common) = (entries[0].id, names(entries[0]));
    let mut pack = Listpack::default();
    // The counts of entries, deleted entries and shared fields.
    [entries.len() as i64, 0, common.len() as i64].into_iter().for_each(|number| pack.number(number));
    common.iter().for_each(|name| pack.text(name));
    pack.number(0);
    for entry in entries {
        let is_like_first = names(entry) == common;
        pack.number(if is_like_first { 2 } else { 0 });
        pack.number(entry.id.ms.wrapping_sub(first.ms) as i64);
        pack.number(entry.id.number.wrapping_sub(first.number) as i64);
        let fields = entry.pieces().count() / 2;
        if is_like_first {
            entry.pieces().skip(1).step_by(2).for_each(|value| pack.text(value));
            pack.number(fields as i64 + 3);
        } else {
            pack.number(fields as i64);
            entry.pieces().for_each(|piece| pack.text(piece));
            pack.number(2 * fields as i64 + 4);
        }
    }
    pack.end()
}

/// Collects the commands that build a value while its payload is decoded.
struct ValueBuilder<'a> {
    kind: Kind,
    key: &'a Bytes,
    commands: Vec<Vec<Bytes>>,
    /// The fields that expire, with their times.
    expiries: Vec<(Bytes, u64)>,
    stream: RestoredStream,
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

impl ValueBuilder<'_> {
    fn command(&mut self, name: &'static str, words: impl IntoIterator<Item = Bytes>) {
        self.commands.push([word(name), self.key.clone()].into_iter().chain(words).collect());
    }

    fn more(&mut self, name: &'static str, words: impl IntoIterator<Item = Bytes>) {
        if self.commands.last().is_none_or(|command| command.len() >= MAX_ARGUMENTS) {
            self.command(name, []);
        }
        self.commands.last_mut().expect("a command was just added").extend(words);
    }
}

impl Elements for ValueBuilder<'_> {
    type Error = Damaged;

    fn has_pairs(&self) -> bool {
        matches!(self.kind, Kind::Hash | Kind::SortedSet)
    }

    fn add(&mut self, first: Text, second: Option<Text>) -> Result<(), Damaged> {
        let whole = |text| match text {
            Text::Whole(text) => Ok(text),
            Text::TooLong(_) => Err(Damaged(format!("an element has more than {MAX_VALUE_BYTES} bytes"))),
        };
        let (first, second) = (whole(first)?, second.map(whole).transpose()?);
        match self.kind {
            Kind::List => self.more("RPUSH", [first]),
            Kind::Set => self.more("SADD", [first]),
            Kind::Hash => self.more("HSET", [first, second.unwrap_or_default()]),
            _ => self.more("ZADD", [second.unwrap_or_default(), first]),
        }
        Ok(())
    }

    fn add_entry(&mut self, id: StreamId, pieces: Vec<Bytes>) -> Result<(), Damaged> {
        self.stream.add_entry(id, &pieces)
    }

    fn end_entries(&mut self, counters: Counters) {
        self.stream.counters = Some(counters);
    }

    fn add_group(&mut self, group: rdb::Group) -> Result<(), Damaged> {
        self.stream.add_group(group)
    }

    fn skip_producers(&mut self) -> Result<(), Damaged> {
        Err(Damaged(
            "the stream has records of XADD IDMP, which Quartet does not support; `quartet import` copies it without them"
                .to_owned(),
        ))
    }

    fn skip_packed(&mut self, _: u64) -> Result<(), Damaged> {
        Err(Damaged("a packed collection exceeds the size limit".to_owned()))
    }

    fn expiry(&mut self, field: Bytes, at_ms: u64) {
        self.expiries.push((field, at_ms));
    }
}

/// The commands that build the value of a payload.
fn commands(database: Database, key: &Bytes, payload: &[u8]) -> Result<Vec<Command>, Reply> {
    let (dialect, value) = rdb::open_payload(payload)
        .ok_or_else(|| Reply::error("ERR DUMP payload version or checksum are wrong"))?;
    let bad = |Damaged(why)| Reply::error(format!("ERR Bad data format: {why}"));
    let none = || Reply::error("ERR Bad data format");
    let (&byte, rest) = value.split_first().ok_or_else(none)?;
    let mut input = Input::new(rest);
    let kind = dialect.kind_of(byte).ok_or_else(none)?;
    let mut builder = ValueBuilder {
        kind,
        key,
        commands: Vec::new(),
        expiries: Vec::new(),
        stream: RestoredStream::default(),
    };
    match kind {
        Kind::Module | Kind::Array => {
            return Err(bad(Damaged("Quartet does not support arrays or module types".to_owned())));
        }
        Kind::String => match input.string(MAX_VALUE_BYTES).map_err(bad)? {
            Text::Whole(content) => builder.command("SET", [content]),
            Text::TooLong(_) => return Err(none()),
        },
        _ => rdb::read(&mut input, byte, &mut builder).map_err(bad)?,
    }
    if (builder.commands.is_empty() && kind != Kind::Stream) || input.byte().is_ok() {
        return Err(none());
    }
    if kind == Kind::Stream {
        // Parsing any command validates the key.
        parse_in(database, &[word("TYPE"), key.clone()])?;
        let key = database.stored(key);
        let item = builder.stream.encode(&key).map_err(bad)?;
        let slot = slot_of(&key);
        return Ok(vec![Command::Write { slot, write: Write::Key(KeyWrite::Restore { key, item }) }]);
    }
    for (field, at_ms) in std::mem::take(&mut builder.expiries) {
        let at_ms = Bytes::from(at_ms.min(MAX_FIELD_EXPIRY_MS).to_string());
        builder.command("HPEXPIREAT", [at_ms, word("FIELDS"), word("1"), field]);
    }
    builder.commands.iter().map(|argv| parse_in(database, argv)).collect()
}

fn replaces(argv: &[Bytes]) -> bool {
    argv[4..].iter().any(|word| word.eq_ignore_ascii_case(b"replace"))
}

fn is_about_payload(rejection: &Reply) -> bool {
    matches!(rejection, Reply::Error(text) if text.starts_with("ERR DUMP") || text.starts_with("ERR Bad"))
}

/// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]
fn restore(database: Database, argv: &[Bytes]) -> Result<Command, Reply> {
    let (key, ttl_ms, payload) = (&argv[1], parse_i64(&argv[2]), &argv[3]);
    let (mut replaces, mut is_absolute, mut words) = (false, false, argv[4..].iter());
    while let Some(option) = words.next() {
        // Access time and frequency are not stored.
        match option.to_ascii_lowercase().as_slice() {
            b"replace" => replaces = true,
            b"absttl" => is_absolute = true,
            b"idletime" | b"freq" if words.next().and_then(|number| parse_u64(number)).is_some() => {}
            _ => return Err(Reply::error("ERR syntax error")),
        }
    }
    let ttl_ms = ttl_ms.ok_or_else(|| Reply::error("ERR value is not an integer or out of range"))?;
    if ttl_ms < 0 {
        return Err(Reply::error("ERR Invalid TTL value, must be >= 0"));
    }
    let mut commands = commands(database, key, payload)?;
    if replaces {
        commands.insert(0, parse_in(database, &[word("DEL"), key.clone()])?);
    }
    if ttl_ms > 0 {
        let name = if is_absolute { "PEXPIREAT" } else { "PEXPIRE" };
        commands.push(parse_in(database, &[word(name), key.clone(), Bytes::from(ttl_ms.to_string())])?);
    }
    // The key must be absent now; its history does not matter.
    let absent = || Watch { key: database.stored(key), version: None, as_of: Timestamp(u64::MAX) };
    let watches = if replaces { Vec::new() } else { vec![absent()] };
    Ok(Command::Transaction { watches, commands })
}

impl RespFrontend {
    /// DUMP and RESTORE.
    pub(crate) fn payload_command(
        &mut self,
        connection: &mut Connection,
        command: PayloadCommand,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        if let Some(rejection) = upgrade_required(core) {
            return Dispatch::Reply(rejection);
        }
        let database = connection.session.database;
        let planned = if command == PayloadCommand::Dump {
            let keys = vec![database.stored(&argv[1])];
            Ok((Command::Items { keys, part: ItemPart::Whole }, ReplyTransform::Dumped))
        } else {
            match restore(database, argv) {
                Ok(command) => Ok((command, ReplyTransform::Restored)),
                // BUSYKEY takes precedence over an invalid payload.
                Err(rejection) if is_about_payload(&rejection) && !replaces(argv) => {
                    let keys = vec![database.stored(&argv[1])];
                    Ok((Command::Exists { keys }, ReplyTransform::ErrorUnlessExists(rejection)))
                }
                Err(rejection) => Err(rejection),
            }
        };
        self.submit_planned(connection, planned, meta, core, now)
    }
}
