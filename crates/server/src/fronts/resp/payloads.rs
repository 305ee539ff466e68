//! Values as Redis writes them: DUMP and RESTORE.
//!
//! DUMP reads a whole value, and the front translates it. RESTORE becomes a transaction of ordinary
//! commands, so a value from elsewhere is checked like any other.

use super::RespFront;
use super::connection::Connection;
use super::connection_commands::Said;
use super::execution::Asked;
use super::pipeline::Instead;
use bytes::Bytes;
use node::core::Core;
use proto::command::Command;
use proto::commands::number::{parse_i64, parse_u64};
use proto::commands::{Row, parse_in};
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::{ItemPart, Watch};
use proto::reply::Reply;
use proto::stream_id::StreamId;
use proto::time::Now;
use rdb::output::{Listpack, Payload};
use rdb::{Counters, Damaged, Elements, Input, Kind, Text, crc};
use storage::state::{Element, Entry, Stream, Value, decode_item};

/// Behind a value stand the version of its form and a checksum.
const FOOTER_BYTES: usize = 2 + 8;
/// Entries of a stream that are packed together.
const NODE_ENTRIES: usize = 100;
/// Words in one of the commands that make a value.
const MOST_WORDS: usize = 8_192;

/// The answer to DUMP, from what the core answers.
pub(super) fn dumped(reply: Reply) -> Reply {
    let Reply::Array(mut items) = reply else { return reply };
    match items.pop() {
        Some(Reply::Array(mut parts)) => match parts.pop() {
            Some(Reply::Bulk(item)) => match decode_item(&item) {
                Ok(item) => Reply::bulk(payload(&item.value)),
                Err(error) => Reply::error(format!("ERR this value cannot be read: {error}")),
            },
            _ => Reply::Nil,
        },
        _ => Reply::Nil,
    }
}

const BUSY: &str = "BUSYKEY Target key name already exists.";

/// The answer to RESTORE with a payload that is none, from the answer to EXISTS.
pub(super) fn refused(refusal: Reply, found: &Reply) -> Reply {
    if *found == Reply::Int(0) { refusal } else { Reply::error(BUSY) }
}

/// The answer to RESTORE, from that of its transaction.
pub(super) fn restored(reply: Reply) -> Reply {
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
        payload.number(group.given().len() as u64);
        for given in group.given().iter() {
            payload.raw(&id_bytes(given.id));
            payload.raw(&given.at_ms.to_le_bytes());
            payload.number(given.times);
        }
        payload.number(group.consumers().len() as u64);
        for (name, consumer) in group.consumers() {
            payload.text(name.as_slice());
            payload.raw(&consumer.seen_ms.to_le_bytes());
            payload.number(consumer.held().len() as u64);
            consumer.held().iter().for_each(|id| payload.raw(&id_bytes(*id)));
        }
    }
    payload
}

/// Some entries of a stream. Those with the names of the first one have only their values.
fn packed(entries: &[&Entry]) -> Vec<u8> {
    let names = |entry: &Entry| entry.pieces().step_by(2).map(<[u8]>::to_vec).collect::<Vec<_>>();
    let (first, common) = (entries[0].id, names(entries[0]));
    let mut pack = Listpack::default();
    // How many there are, and were deleted.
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

/// The commands that make a value, while it is being read.
struct Making<'a> {
    kind: Kind,
    key: &'a Bytes,
    commands: Vec<Vec<Bytes>>,
    /// The fields that expire, with their times.
    expiries: Vec<(Bytes, u64)>,
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

impl Making<'_> {
    fn command(&mut self, name: &'static str, words: impl IntoIterator<Item = Bytes>) {
        self.commands.push([word(name), self.key.clone()].into_iter().chain(words).collect());
    }

    fn more(&mut self, name: &'static str, words: impl IntoIterator<Item = Bytes>) {
        if self.commands.last().is_none_or(|command| command.len() >= MOST_WORDS) {
            self.command(name, []);
        }
        self.commands.last_mut().expect("there is one").extend(words);
    }
}

impl Elements for Making<'_> {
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

    fn add_entry(&mut self, id: Bytes, pieces: Vec<Bytes>) -> Result<(), Damaged> {
        self.command("XADD", [id].into_iter().chain(pieces));
        Ok(())
    }

    fn end_entries(&mut self, counters: Counters) {
        if self.commands.is_empty() {
            // There is no other way to an empty stream.
            for words in [vec!["CREATE", "", "0", "MKSTREAM"], vec!["DESTROY", ""]] {
                let mut words: Vec<Bytes> = words.into_iter().map(word).collect();
                words.insert(1, self.key.clone());
                self.commands.push([vec![word("XGROUP")], words].concat());
            }
        }
        let mut words = vec![counters.last];
        if let Some((added, newest_deleted)) = counters.more {
            words.extend([word("ENTRIESADDED"), added, word("MAXDELETEDID"), newest_deleted]);
        }
        self.command("XSETID", words);
    }

    fn add_group(&mut self, group: rdb::Group) {
        self.commands.extend(group.commands(self.key));
    }

    fn leave_packed(&mut self, _: u64) -> Result<(), Damaged> {
        Err(Damaged("too much is packed into one string".to_owned()))
    }

    fn expiry(&mut self, field: Bytes, at_ms: u64) {
        self.expiries.push((field, at_ms));
    }
}

/// The commands that make the value of a payload.
fn commands(key: &Bytes, payload: &[u8]) -> Result<Vec<Vec<Bytes>>, Reply> {
    let wrong = || Reply::error("ERR DUMP payload version or checksum are wrong");
    let (value, footer) =
        payload.split_at_checked(payload.len().wrapping_sub(FOOTER_BYTES)).ok_or_else(wrong)?;
    let (version, checksum) = footer.split_at(2);
    let is_known = u32::from(u16::from_le_bytes([version[0], version[1]])) <= rdb::NEWEST;
    if !is_known || crc(0, &payload[..payload.len() - 8]).to_le_bytes() != checksum {
        return Err(wrong());
    }
    let bad = |Damaged(why)| Reply::error(format!("ERR Bad data format: {why}"));
    let none = || Reply::error("ERR Bad data format");
    let (&byte, rest) = value.split_first().ok_or_else(none)?;
    let mut input = Input::new(rest);
    let kind = rdb::kind_of(byte).filter(|kind| *kind != Kind::Module).ok_or_else(none)?;
    let mut making = Making { kind, key, commands: Vec::new(), expiries: Vec::new() };
    if kind == Kind::String {
        match input.string(MAX_VALUE_BYTES).map_err(bad)? {
            Text::Whole(content) => making.command("SET", [content]),
            Text::TooLong(_) => return Err(none()),
        }
    } else {
        rdb::read(&mut input, byte, &mut making).map_err(bad)?;
    }
    if making.commands.is_empty() || input.byte().is_ok() {
        return Err(none());
    }
    for (field, at_ms) in std::mem::take(&mut making.expiries) {
        making.command("HPEXPIREAT", [Bytes::from(at_ms.to_string()), word("FIELDS"), word("1"), field]);
    }
    Ok(making.commands)
}

fn replaces(argv: &[Bytes]) -> bool {
    argv[4..].iter().any(|word| word.eq_ignore_ascii_case(b"replace"))
}

fn is_about_payload(refusal: &Reply) -> bool {
    matches!(refusal, Reply::Error(text) if text.starts_with("ERR DUMP") || text.starts_with("ERR Bad"))
}

/// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]
fn restore(database: Database, argv: &[Bytes]) -> Result<Command, Reply> {
    let (key, ttl_ms, payload) = (&argv[1], parse_i64(&argv[2]), &argv[3]);
    let (mut replaces, mut is_absolute, mut words) = (false, false, argv[4..].iter());
    while let Some(option) = words.next() {
        // How often and when a key was used is not kept here.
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
    let mut all = commands(key, payload)?;
    if replaces {
        all.insert(0, vec![word("DEL"), key.clone()]);
    }
    if ttl_ms > 0 {
        let name = if is_absolute { "PEXPIREAT" } else { "PEXPIRE" };
        all.push(vec![word(name), key.clone(), Bytes::from(ttl_ms.to_string())]);
    }
    let commands = all.iter().map(|argv| parse_in(database, argv)).collect::<Result<Vec<_>, _>>()?;
    // Whether the key was there earlier does not matter.
    let absent = || Watch { key: database.stored(key), version: None, as_of: Timestamp(u64::MAX) };
    let watches = if replaces { Vec::new() } else { vec![absent()] };
    Ok(Command::Transaction { watches, commands })
}

impl RespFront {
    /// DUMP and RESTORE.
    pub(super) fn payload_command(
        &mut self,
        connection: &mut Connection,
        row: &Row,
        argv: &[Bytes],
        asked: Asked,
        core: &mut Core,
        now: Now,
    ) -> Said {
        let database = connection.session.database;
        let planned = if row.name == "dump" {
            let keys = vec![database.stored(&argv[1])];
            Ok((Command::Items { keys, part: ItemPart::Whole }, Instead::Dumped))
        } else {
            match restore(database, argv) {
                Ok(command) => Ok((command, Instead::Restored)),
                // An error of a key that is there comes first.
                Err(refusal) if is_about_payload(&refusal) && !replaces(argv) => {
                    let keys = vec![database.stored(&argv[1])];
                    Ok((Command::Exists { keys }, Instead::UnlessThere(refusal)))
                }
                Err(refusal) => Err(refusal),
            }
        };
        self.ask_planned(connection, planned, asked, core, now)
    }
}
