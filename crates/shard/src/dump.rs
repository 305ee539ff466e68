//! Encodes a value in Redis's serialization format, for `DUMP` and for RDB files.

use bytes::Bytes;
use datatypes::aborts::dump_too_large;
use proto::commands::check_key;
use proto::limits::MAX_LARGE_VALUE_BYTES;
use proto::ops::{ItemPart, KeyRead, Read};
use proto::request::command::Command;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::values::stream_id::StreamId;
use rdb::output::{Listpack, Output, Payload, ValueType};
use rdb::{BackLength, Dialect};
use storage::state::{Consumer, EntryView, Group, Piece, Stream, Value, decode_item};

/// Entries of a stream that are packed together.
const NODE_ENTRIES: usize = 100;
/// A node takes no further entry beyond this size, because readers limit the size of a listpack.
const NODE_BYTES: usize = 1024 * 1024;
/// The bytes of a long string that are copied at once.
const PIECE_BYTES: usize = 1024 * 1024;

/// The read of a whole value, or the error for an invalid key.
pub fn read(database: Database, key: &Bytes) -> Result<Command, Reply> {
    check_key(key, database)?;
    let keys = vec![database.stored(key)];
    Ok(Command::Read {
        slot: slot_of(&keys[0]),
        read: Read::Key(KeyRead::Items { keys, part: ItemPart::Whole }),
    })
}

/// Converts the reply of [`read`] to that of DUMP.
pub fn dumped(reply: Reply) -> Reply {
    let mut items = match reply {
        Reply::Array(items) => items,
        // DUMP uses the read of cross-shard commands, and has its limit.
        Reply::Error(text) | Reply::Abort(text)
            if text.starts_with("ERR these values are in several shards") =>
        {
            return dump_too_large();
        }
        other => return other,
    };
    match items.pop() {
        Some(Reply::Array(mut parts)) => match parts.pop() {
            Some(Reply::Bulk(item)) => match decode_item(&item) {
                Ok(item) => payload(&item.value).map_or_else(dump_too_large, Reply::bulk),
                Err(error) => Reply::error(format!("ERR cannot decode the value: {error}")),
            },
            _ => Reply::Nil,
        },
        _ => Reply::Nil,
    }
}

/// `None` for a string that is too long.
fn payload(value: &Value) -> Option<Vec<u8>> {
    // RESTORE would not accept it.
    if matches!(value, Value::String(content) if content.view().len() > MAX_LARGE_VALUE_BYTES) {
        return None;
    }
    let kind = type_of(value, Dialect::Redis);
    let mut payload = Payload::new(kind);
    // The client cannot name its server. Redis 7.0, whose version the payload has, and every
    // release of Quartet read this form.
    encode(value, kind, BackLength::Long, &mut payload);
    Some(payload.end())
}

/// The encoding of a value.
pub fn type_of(value: &Value, dialect: Dialect) -> ValueType {
    match (value, dialect) {
        (Value::String(_), _) => ValueType::String,
        (Value::List(_), _) => ValueType::List,
        (Value::Set(_), _) => ValueType::Set,
        (Value::SortedSet(_), _) => ValueType::SortedSet,
        (Value::Stream(_), _) => ValueType::Stream,
        (Value::Document(_), _) => ValueType::Module,
        (Value::Hash(hash), _) if hash.first_expiry_ms().is_none() => ValueType::Hash,
        (Value::Hash(_), Dialect::Redis) => ValueType::RedisExpiringHash,
        (Value::Hash(_), Dialect::Valkey) => ValueType::ValkeyExpiringHash,
    }
}

/// The length of an element whose encoding depends on the [`BackLength`], if the value has one.
pub fn ambiguous_length(value: &Value) -> Option<usize> {
    let Value::Stream(stream) = value else { return None };
    stream.iter().find_map(|entry| {
        entry.pieces().map(|piece| piece.as_slice().len()).find(|bytes| BackLength::is_ambiguous(*bytes))
    })
}

/// Writes a value in the encoding of [`type_of`], piece by piece.
pub fn encode(value: &Value, kind: ValueType, back_length: BackLength, out: &mut dyn Output) {
    match value {
        Value::String(content) => {
            let (content, len) = (content.view(), content.view().len());
            out.number(len as u64);
            for at in (0..len).step_by(PIECE_BYTES) {
                out.raw(&content.slice(at..len.min(at + PIECE_BYTES)));
            }
        }
        Value::List(list) => {
            out.number(list.len() as u64);
            for element in list.iter() {
                out.text(element.as_slice());
            }
        }
        Value::Set(set) => {
            out.number(set.len() as u64);
            for member in set.iter() {
                out.text(member.as_slice());
            }
        }
        Value::Hash(hash) => {
            let first_ms = if kind == ValueType::RedisExpiringHash { hash.first_expiry_ms() } else { None };
            if let Some(first_ms) = first_ms {
                out.raw(&first_ms.to_le_bytes());
            }
            out.number(hash.len() as u64);
            for field in hash.iter() {
                let expiry_ms = || hash.expiry_ms(field.name.as_slice());
                if let Some(first_ms) = first_ms {
                    out.number(expiry_ms().map_or(0, |at_ms| at_ms - first_ms + 1));
                }
                out.text(field.name.as_slice());
                out.text(field.value.as_slice());
                if kind == ValueType::ValkeyExpiringHash {
                    out.raw(&expiry_ms().unwrap_or(u64::MAX).to_le_bytes());
                }
            }
        }
        Value::SortedSet(sorted) => {
            out.number(sorted.len() as u64);
            for ranked in sorted.iter() {
                out.text(ranked.name.as_slice());
                out.raw(&ranked.score.get().to_le_bytes());
            }
        }
        Value::Stream(stream) => encode_stream(stream, back_length, out),
        Value::Document(document) => rdb::document::write(document.view().text(), out),
    }
}

fn id_bytes(id: StreamId) -> Vec<u8> {
    [id.ms.to_be_bytes(), id.number.to_be_bytes()].concat()
}

/// The number of entries in each node.
fn node_lengths(stream: &Stream) -> Vec<usize> {
    let mut lengths: Vec<usize> = Vec::new();
    let mut node_bytes = 0;
    for entry in stream.iter() {
        let bytes: usize = entry.pieces().map(|piece| piece.as_slice().len()).sum();
        node_bytes += bytes;
        match lengths.last_mut() {
            Some(length) if *length < NODE_ENTRIES && node_bytes <= NODE_BYTES => *length += 1,
            _ => {
                lengths.push(1);
                node_bytes = bytes;
            }
        }
    }
    lengths
}

fn encode_stream(stream: &Stream, back_length: BackLength, out: &mut dyn Output) {
    let lengths = node_lengths(stream);
    out.number(lengths.len() as u64);
    let mut entries = stream.iter();
    for length in lengths {
        let node: Vec<EntryView<'_>> = entries.by_ref().take(length).collect();
        out.text(&id_bytes(node[0].id));
        out.text(&packed(&node, back_length));
    }
    let id = |out: &mut dyn Output, id: StreamId| {
        out.number(id.ms);
        out.number(id.number);
    };
    let counters = stream.counters();
    out.number(stream.len() as u64);
    id(out, counters.last);
    id(out, stream.iter().next().map_or(StreamId::default(), |entry| entry.id));
    id(out, counters.newest_deleted);
    out.number(counters.added);
    out.number(stream.groups().len() as u64);
    for group in stream.groups() {
        out.text(group.name().as_slice());
        id(out, group.last);
        out.number(group.read.unwrap_or(u64::MAX));
        out.number(group.pending().len() as u64);
        for given in group.pending().iter() {
            out.raw(&id_bytes(given.id));
            out.raw(&given.delivered_ms().to_le_bytes());
            out.number(given.times);
        }
        encode_consumers(group, out);
    }
}

/// This format has no released entries, so they go to a consumer with an empty name (`rdb::Group`).
fn encode_consumers(group: &Group, out: &mut dyn Output) {
    let adds_unnamed = group.released() > 0 && group.consumer(b"").is_none();
    out.number(group.consumers().len() as u64 + u64::from(adds_unnamed));
    let mut encode = |name: &[u8], seen_ms: u64, own: Option<&Consumer>| {
        let released = if name.is_empty() { group.released() } else { 0 };
        out.text(name);
        out.raw(&seen_ms.to_le_bytes());
        out.number((own.map_or(0, |own| own.pending_ids().len()) + released) as u64);
        let held = own.into_iter().flat_map(|own| own.pending_ids().iter().copied());
        for id in held.chain(group.claim_queue().take(released).map(|it| it.id)) {
            out.raw(&id_bytes(id));
        }
    };
    if adds_unnamed {
        encode(b"", 0, None);
    }
    for (name, consumer) in group.consumers() {
        encode(name.as_slice(), consumer.seen_ms, Some(consumer));
    }
}

/// A listpack of stream entries. Entries with the same field names as the first store only values.
fn packed<'a>(entries: &[EntryView<'a>], back_length: BackLength) -> Vec<u8> {
    let names = |entry: &EntryView<'a>| entry.pieces().step_by(2).collect::<Vec<Piece<'a>>>();
    let first = entries[0].id;
    let common = names(&entries[0]);
    let mut pack = Listpack::new(back_length);
    // The counts of entries, deleted entries and shared fields.
    for number in [entries.len() as i64, 0, common.len() as i64] {
        pack.number(number);
    }
    for name in &common {
        pack.text(name.as_slice());
    }
    pack.number(0);
    for entry in entries {
        let is_like_first = names(entry) == common;
        pack.number(if is_like_first { 2 } else { 0 });
        pack.number(entry.id.ms.wrapping_sub(first.ms) as i64);
        pack.number(entry.id.number.wrapping_sub(first.number) as i64);
        let fields = entry.pieces().count() / 2;
        if is_like_first {
            for value in entry.pieces().skip(1).step_by(2) {
                pack.text(value.as_slice());
            }
            pack.number(fields as i64 + 3);
        } else {
            pack.number(fields as i64);
            for piece in entry.pieces() {
                pack.text(piece.as_slice());
            }
            pack.number(2 * fields as i64 + 4);
        }
    }
    pack.end()
}
