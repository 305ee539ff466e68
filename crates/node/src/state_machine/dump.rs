//! DUMP: encodes a value in Redis's serialization format, for the frontend and for scripts.

use bytes::Bytes;
use proto::command::Command;
use proto::commands::check_key;
use proto::database::Database;
use proto::limits::{MAX_COPIED_BYTES, MAX_STRING_REPLY_BYTES};
use proto::ops::{ItemPart, KeyRead, Read};
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::stream_id::StreamId;
use rdb::output::{Listpack, Payload};
use storage::state::{EntryView, Piece, Stream, Value, decode_item};

/// Entries of a stream that are packed together.
const NODE_ENTRIES: usize = 100;

/// The read of a whole value, or the error for an invalid key.
pub fn read(database: Database, key: &Bytes) -> Result<Command, Reply> {
    check_key(key, database)?;
    let keys = vec![database.stored(key)];
    Ok(Command::Read {
        slot: slot_of(&keys[0]),
        read: Read::Key(KeyRead::Items { keys, part: ItemPart::Whole }),
    })
}

fn too_large() -> Reply {
    Reply::error(format!(
        "ERR the value is larger than {MAX_COPIED_BYTES} bytes, the limit of DUMP; copy it with `quartet export`"
    ))
}

/// Converts the reply of [`read`] to that of DUMP.
pub fn dumped(reply: Reply) -> Reply {
    let mut items = match reply {
        Reply::Array(items) => items,
        // DUMP uses the read of cross-shard commands, and has its limit.
        Reply::Error(text) if text.starts_with("ERR these values are in several shards") => {
            return too_large();
        }
        other => return other,
    };
    match items.pop() {
        Some(Reply::Array(mut parts)) => match parts.pop() {
            Some(Reply::Bulk(item)) => match decode_item(&item) {
                Ok(item) => payload(&item.value).map_or_else(too_large, Reply::bulk),
                Err(error) => Reply::error(format!("ERR cannot decode the value: {error}")),
            },
            _ => Reply::Nil,
        },
        _ => Reply::Nil,
    }
}

/// `None` for a string that is too long.
fn payload(value: &Value) -> Option<Vec<u8>> {
    let payload = match value {
        // The payload must fit into a reply, with its type, length and checksum.
        Value::String(content) => Payload::string(&content.view().up_to(MAX_STRING_REPLY_BYTES - 32)?),
        Value::List(list) => {
            let mut payload = Payload::list(list.len());
            list.iter().for_each(|element| payload.text(element.as_slice()));
            payload
        }
        Value::Set(set) => {
            let mut payload = Payload::set(set.len());
            set.iter().for_each(|member| payload.text(member.as_slice()));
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
                        hash.expiry_ms(field.name.as_slice()).map_or(0, |at_ms| at_ms - first_ms + 1),
                    );
                }
                payload.text(field.name.as_slice());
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
    };
    Some(payload.end())
}

fn id_bytes(id: StreamId) -> Vec<u8> {
    [id.ms.to_be_bytes(), id.number.to_be_bytes()].concat()
}

fn of_stream(stream: &Stream) -> Payload {
    let entries: Vec<EntryView<'_>> = stream.iter().collect();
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
fn packed<'a>(entries: &[EntryView<'a>]) -> Vec<u8> {
    let names = |entry: &EntryView<'a>| entry.pieces().step_by(2).collect::<Vec<Piece<'a>>>();
    let (first, common) = (entries[0].id, names(&entries[0]));
    let mut pack = Listpack::default();
    // The counts of entries, deleted entries and shared fields.
    [entries.len() as i64, 0, common.len() as i64].into_iter().for_each(|number| pack.number(number));
    common.iter().for_each(|name| pack.text(name.as_slice()));
    pack.number(0);
    for entry in entries {
        let is_like_first = names(entry) == common;
        pack.number(if is_like_first { 2 } else { 0 });
        pack.number(entry.id.ms.wrapping_sub(first.ms) as i64);
        pack.number(entry.id.number.wrapping_sub(first.number) as i64);
        let fields = entry.pieces().count() / 2;
        if is_like_first {
            entry.pieces().skip(1).step_by(2).for_each(|value| pack.text(value.as_slice()));
            pack.number(fields as i64 + 3);
        } else {
            pack.number(fields as i64);
            entry.pieces().for_each(|piece| pack.text(piece.as_slice()));
            pack.number(2 * fields as i64 + 4);
        }
    }
    pack.end()
}
