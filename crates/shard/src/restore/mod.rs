//! RESTORE: decodes a value in Redis's serialization format, for the frontend and for scripts.
//!
//! The value becomes ordinary commands, so it is validated like any other. A stream has state that
//! no command sets, so `stream` builds and validates it, and it is written whole.
//!
//! Only one node decodes a payload: the coordinator, or the leader that runs a script. The log has
//! the resulting commands, so replicas agree even if their releases read different payloads.

mod stream;

use bytes::Bytes;
use proto::commands::number::{parse_i64, parse_u64};
use proto::commands::{SizeLimit, check_key, parse_in};
use proto::limits::{
    MAX_COMMAND_BYTES, MAX_FIELD_EXPIRY_MS, MAX_FRAME_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES,
    MAX_VALUE_BYTES,
};
use proto::ops::{KeyWrite, Write};
use proto::request::command::Command;
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::values::stream_id::StreamId;
use rdb::document::{SharedStrings, Unreadable};
use rdb::{Bitmap, Counters, Damaged, Dialect, Elements, Input, Kind, Templates, Text};
use stream::RestoredStream;

/// The maximum number of arguments in one of the commands that build a value.
const MAX_ARGUMENTS: usize = 8_192;

/// The commands of a value are one log entry, which must fit in a peer frame.
pub const MAX_REPLICATED_BYTES: usize = MAX_FRAME_BYTES - 1024 * 1024;
/// In a cluster of one node, that entry only has to fit in a WAL batch.
pub const MAX_UNREPLICATED_BYTES: usize = 768 * 1024 * 1024;
/// An upper bound for the encoding of a command, without its key and elements.
const COMMAND_BYTES: usize = 24;

/// The error for an existing key. It takes precedence over an invalid payload.
pub const BUSY: &str = "BUSYKEY Target key name already exists.";

/// A RESTORE with valid options.
#[derive(Debug)]
pub struct Restore {
    /// The stored name of the key, if it must be absent.
    pub absent: Option<Bytes>,
    /// The commands that write the value, or the error for an invalid payload.
    pub commands: Result<Vec<Command>, Reply>,
}

/// The error for a payload that is damaged or exceeds a limit.
#[derive(Debug)]
pub(crate) struct Rejected(Reply);

impl From<Damaged> for Rejected {
    fn from(Damaged(why): Damaged) -> Rejected {
        Rejected(Reply::error(format!("ERR Bad data format: {why}")))
    }
}

fn within(holds: bool, limit: SizeLimit) -> Result<(), Rejected> {
    if holds { Ok(()) } else { Err(Rejected(limit.error())) }
}

/// An upper bound for the encoding of an element in a log entry.
fn logged_bytes(element: &Bytes) -> usize {
    element.len() + if element.len() < 128 { 1 } else { 4 }
}

/// Collects the commands that build a value while its payload is decoded.
struct ValueBuilder<'a> {
    kind: Kind,
    key: &'a Bytes,
    commands: Vec<Vec<Bytes>>,
    /// The fields that expire, with their times.
    expiries: Vec<(Bytes, u64)>,
    stream: RestoredStream,
    /// The size of the commands in the log. A compressed payload says little about it.
    bytes: usize,
    max_bytes: usize,
    /// The size of the large values of its fields.
    large_bytes: usize,
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

impl ValueBuilder<'_> {
    fn command(&mut self, name: &'static str, words: impl IntoIterator<Item = Bytes>) {
        self.bytes += COMMAND_BYTES + self.key.len();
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
    type Error = Rejected;

    fn has_pairs(&self) -> bool {
        matches!(self.kind, Kind::Hash | Kind::SortedSet)
    }

    fn add(&mut self, first: Text, second: Option<Text>) -> Result<(), Rejected> {
        let whole = |text, limit: SizeLimit| match text {
            Text::Whole(text) => Ok(text),
            Text::TooLong(_) => Err(Rejected(limit.error())),
        };
        let first = whole(first, SizeLimit::Element)?;
        let second = second.map(|text| whole(text, SizeLimit::FieldValue)).transpose()?;
        if let Some(large) = second.as_ref().filter(|value| value.len() > MAX_VALUE_BYTES) {
            // It is uploaded, and so takes no room in the entry.
            self.large_bytes += large.len();
            within(self.large_bytes <= MAX_LARGE_COMMAND_BYTES, SizeLimit::RestoredValue)?;
        }
        self.bytes += logged_bytes(&first);
        self.bytes += if self.kind == Kind::SortedSet {
            size_of::<f64>()
        } else {
            second.as_ref().filter(|value| value.len() <= MAX_VALUE_BYTES).map_or(0, logged_bytes)
        };
        match self.kind {
            Kind::List => self.more("RPUSH", [first]),
            Kind::Set | Kind::ExpiringSet => self.more("SADD", [first]),
            Kind::Hash => self.more("HSET", [first, second.unwrap_or_default()]),
            _ => self.more("ZADD", [second.unwrap_or_default(), first]),
        }
        within(self.bytes <= self.max_bytes, SizeLimit::RestoredValue)
    }

    fn add_entry(&mut self, id: StreamId, pieces: Vec<Bytes>) -> Result<(), Rejected> {
        self.stream.add_entry(id, &pieces)
    }

    fn end_entries(&mut self, counters: Counters) {
        self.stream.counters = Some(counters);
    }

    fn add_group(&mut self, group: rdb::Group) -> Result<(), Rejected> {
        self.stream.add_group(group)
    }

    fn skip_producers(&mut self) -> Result<(), Rejected> {
        Err(Damaged(
            "the stream has records of XADD IDMP, which Quartet does not support; `quartet import` copies it without them"
                .to_owned(),
        ).into())
    }

    fn skip_packed(&mut self, _: u64) -> Result<(), Rejected> {
        Err(Rejected(SizeLimit::RestoredValue.error()))
    }

    fn expiry(&mut self, field: Bytes, at_ms: u64) {
        self.expiries.push((field, at_ms));
    }
}

/// The text of a module value, which must be a JSON document.
fn document(input: &mut Input<&[u8]>) -> Result<Bytes, Rejected> {
    let id = input.number()?;
    if !rdb::document::is_document(id) {
        return Err(Damaged(format!("Quartet does not support type {}", rdb::foreign::describe(id))).into());
    }
    rdb::document::read(input, id, &mut SharedStrings::default())?.map_err(|why| match why {
        Unreadable::TooLarge => Rejected(SizeLimit::Document.error()),
        Unreadable::TooDeep => Rejected(SizeLimit::DocumentDepth.error()),
        Unreadable::Encoding(_) | Unreadable::Content(_) => Damaged(why.to_string()).into(),
    })
}

/// The commands that build the value of a payload.
fn commands(
    database: Database,
    key: &Bytes,
    payload: &[u8],
    max_bytes: usize,
) -> Result<Vec<Command>, Reply> {
    let (format, value) = rdb::open_payload(payload)
        .ok_or_else(|| Reply::error("ERR DUMP payload version or checksum are wrong"))?;
    let bad = |damaged: Damaged| Rejected::from(damaged).0;
    let none = || Reply::error("ERR Bad data format");
    let (&byte, rest) = value.split_first().ok_or_else(none)?;
    let mut input = Input::new(rest);
    let unsupported =
        |what: &str| Reply::Abort(format!("ERR Bad data format: Quartet does not support {what}"));
    let kind = match format.kind_of(byte) {
        Some(kind) => kind,
        None if (format.dialect, byte) == (Dialect::Redis, rdb::foreign::KEY_METADATA) => {
            return Err(unsupported("the metadata that a module has attached to the key"));
        }
        None if format.is_newer() => {
            return Err(unsupported(&format!("type {byte} of RDB version {}", format.version)));
        }
        None => return Err(none()),
    };
    // A long payload is meant for large values. Its other elements must fit in an ordinary command.
    let max_bytes =
        if payload.len() > MAX_VALUE_BYTES { max_bytes.min(MAX_COMMAND_BYTES) } else { max_bytes };
    let max_bytes = Limit::RestoredValue.of(max_bytes);
    let mut builder = ValueBuilder {
        kind,
        key,
        commands: Vec::new(),
        expiries: Vec::new(),
        stream: RestoredStream::default(),
        bytes: 0,
        max_bytes,
        large_bytes: 0,
    };
    match kind {
        Kind::Module => builder.command("JSON.SET", [word("$"), document(&mut input).map_err(|it| it.0)?]),
        Kind::Foreign(foreign) => return Err(unsupported(&format!("type {}", foreign.name()))),
        Kind::Bitmap => match Bitmap::read(&mut input, MAX_LARGE_VALUE_BYTES).map_err(bad)? {
            Ok(bitmap) => builder.command("SET", [bitmap.slice(0..bitmap.bytes()).into()]),
            Err(_) => return Err(SizeLimit::RestoredString.error()),
        },
        Kind::ExpiringSet => {
            if rdb::read_lasting_members(&mut input, byte, &mut builder).map_err(|it| it.0)? > 0 {
                return Err(unsupported("members of a set that expire"));
            }
        }
        Kind::String => match input.string(MAX_LARGE_VALUE_BYTES).map_err(bad)? {
            Text::Whole(content) => builder.command("SET", [content]),
            Text::TooLong(_) => return Err(SizeLimit::RestoredString.error()),
        },
        _ => rdb::read(&mut input, format.dialect, byte, &Templates::default(), &mut builder)
            .map_err(|Rejected(error)| error)?,
    }
    if (builder.commands.is_empty() && kind != Kind::Stream) || input.byte().is_ok() {
        return Err(none());
    }
    if kind == Kind::Stream {
        let key = database.stored(key);
        let item = builder.stream.encode().map_err(bad)?;
        let slot = slot_of(&key);
        return Ok(vec![Command::Write { slot, write: Write::Key(KeyWrite::Restore { key, item }) }]);
    }
    for (field, at_ms) in std::mem::take(&mut builder.expiries) {
        let at_ms = Bytes::from(at_ms.min(MAX_FIELD_EXPIRY_MS).to_string());
        builder.bytes += logged_bytes(&field);
        builder.command("HPEXPIREAT", [at_ms, word("FIELDS"), word("1"), field]);
    }
    if builder.bytes > max_bytes {
        return Err(SizeLimit::RestoredValue.error());
    }
    builder.commands.iter().map(|argv| parse_in(database, argv)).collect()
}

/// Parses `RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`.
/// `max_bytes` limits the size of the commands in the log.
pub fn parse(database: Database, argv: &[Bytes], max_bytes: usize) -> Result<Restore, Reply> {
    check_key(&argv[1], database)?;
    let key = &argv[1];
    let ttl_ms = parse_i64(&argv[2]);
    let payload = &argv[3];
    let mut replaces = false;
    let mut is_absolute = false;
    let mut words = argv[4..].iter();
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
    let absent = (!replaces).then(|| database.stored(key));
    let mut commands = match commands(database, key, payload, max_bytes) {
        Ok(commands) => commands,
        invalid => return Ok(Restore { absent, commands: invalid }),
    };
    if replaces {
        commands.insert(0, parse_in(database, &[word("DEL"), key.clone()])?);
    }
    if ttl_ms > 0 {
        let name = if is_absolute { "PEXPIREAT" } else { "PEXPIRE" };
        commands.push(parse_in(database, &[word(name), key.clone(), Bytes::from(ttl_ms.to_string())])?);
    }
    Ok(Restore { absent, commands: Ok(commands) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_in_cbor_is_restored_and_an_unknown_encoding_is_named() {
        let restore = |encoding: u8, stored: &[u8]| {
            let id = [&b"\x81\x45\xe2\x52\x38\xdf\x91\x2c"[..], &[encoding]].concat();
            let payload =
                [b"\x07", &id[..], b"\x05\x40", &[stored.len() as u8], stored, b"\0\x0c\0", &[0; 8]].concat();
            commands(Database::MAIN, &"k".into(), &payload, MAX_REPLICATED_BYTES)
        };
        assert_eq!(restore(4, b"\x82\x01\xf5"), Ok(restore(3, b"[1,true]").expect("it is text")));
        assert_eq!(restore(4, &[0x81; 200]), Err(SizeLimit::DocumentDepth.error()));
        let Err(Reply::Error(error) | Reply::Abort(error)) = restore(6, b"1") else {
            panic!("it is accepted")
        };
        assert!(error.contains("encoding 6") && error.contains("--from-redis"), "{error}");
    }

    #[test]
    fn the_content_of_a_payload_decides_and_not_its_version() {
        let restore = |value: &[u8], version: u8| {
            let payload = [value, &[version, 0], &[0; 8]].concat();
            commands(Database::MAIN, &"k".into(), &payload, MAX_REPLICATED_BYTES)
        };
        let same = |value: &[u8], version: u8, plain: &[u8]| {
            assert_eq!(restore(value, version), Ok(restore(plain, 9).expect("it is valid")), "{value:?}");
        };
        for version in [17, 18, 81, 82] {
            same(b"\0\x01v", version, b"\0\x01v");
        }
        // A hash with a template, a bitmap with bit 9, and a set in which no member expires.
        same(b"\x1f\x01\x01\x01f\x01v", 17, b"\x04\x01\x01f\x01v");
        let bitmap = b"\x21\x03\x1e\x01\0\0\0\0\0\0\0\0\0\0\0\x3a\x30\0\0\x01\0\0\0\0\0\0\0\x10\0\0\0\x09\0";
        same(bitmap, 17, b"\0\x03\0\x40\0");
        same(b"\x23\0\0\0\0\0\0\0\0\x01\0\x01m", 17, b"\x02\x01\x01m");
        for (value, version, cause) in [
            (&b"\x23\x01\0\0\0\0\0\0\0\x02\0\x01m\x01\x01n"[..], 17, "members of a set that expire"),
            (b"\x20\x01\x01v", 17, "undefined template"),
            (b"\x24\x01", 17, "type gcra"),
            (b"\x24\x01", 18, "type 36 of RDB version 18"),
            (b"\x17\0", 81, "type pathhash"),
            (b"\xf3\x01meta\0\0\x01v", 17, "the metadata"),
        ] {
            let Err(Reply::Error(error) | Reply::Abort(error)) = restore(value, version) else {
                panic!("{cause} is accepted")
            };
            assert!(error.starts_with("ERR Bad data format: ") && error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_string_beyond_the_limit_is_rejected_with_that_limit() {
        let restore = |len| {
            commands(
                Database::MAIN,
                &"k".into(),
                &rdb::output::Payload::string(&vec![7; len]).end(),
                MAX_REPLICATED_BYTES,
            )
        };
        assert!(restore(MAX_LARGE_VALUE_BYTES).is_ok());
        let Err(Reply::Error(error) | Reply::Abort(error)) = restore(MAX_LARGE_VALUE_BYTES + 1) else {
            panic!("it is accepted")
        };
        assert!(error.contains("longer than 67108864 bytes, the limit of RESTORE"), "{error}");
    }
}
