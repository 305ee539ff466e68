//! Commands on keys of any type: deletion, expiry, RENAME, COPY and introspection.

pub(crate) mod cost;
mod encoding;
pub(crate) mod expiry;
pub(crate) mod footprint;
mod legacy;
mod scan;

use crate::apply::apply_by_type;
use crate::collection::bounded;
use crate::limits::MAX_WATCH_VALUE_BYTES;
use crate::reply_limits::ReplyLimits;
use crate::report::{Event, Transfer};
use crate::strings::{content, holds, integer_in};
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_COPIED_BYTES;
use proto::ops::{Creation, ItemPart, KeyRead, KeyWrite, single_key};
use proto::peer::sequencer::Excerpt;
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::watch::ItemSummary;
use storage::state::{
    Collection, Item, ItemRef, List, ListEnd, Piece, Set, ShardState, Value, decode_logged_item, encode_item,
};

// Redis deletes the destination of these commands, and then creates it.
const RENAME: Transfer =
    Transfer { removed: Event::RENAME_FROM, stored: Event::generic("rename_to"), is_new: true };
const COPY: Transfer = Transfer { removed: Event::DEL, stored: Event::generic("copy_to"), is_new: true };
const MOVE: Transfer =
    Transfer { removed: Event::MOVE_FROM, stored: Event::generic("move_to"), is_new: true };

pub(crate) fn apply(state: &mut Writer<'_>, write: &KeyWrite) -> Reply {
    match write {
        KeyWrite::Del { keys } => {
            Reply::Int(keys.iter().filter(|key| state.remove(key, Event::DEL).is_some()).count() as i64)
        }
        KeyWrite::Delete { key, condition } => {
            if !holds(condition, state.get(key)) {
                return Reply::Nil;
            }
            Reply::Int(i64::from(state.remove(key, Event::DEL).is_some()))
        }
        KeyWrite::ExpireAfter { key, after_ms, condition } => {
            expiry::expire_after(state, key, *after_ms, *condition)
        }
        KeyWrite::ExpireAt { key, at_ms, condition } => expiry::expire_at(state, key, *at_ms, *condition),
        KeyWrite::Persist { key } => expiry::persist(state, key),
        KeyWrite::Rename { from, to, only_if_absent } => {
            if state.get(from).is_none() {
                return Reply::error("ERR no such key");
            }
            if *only_if_absent && state.get(to).is_some() {
                return Reply::Int(0);
            }
            if from != to {
                let item = state.remove(from, RENAME.removed).expect("the key exists");
                state.put_again(to, item, &RENAME);
            }
            if *only_if_absent { Reply::Int(1) } else { Reply::OK }
        }
        KeyWrite::Copy { from, to, replace } => {
            let Some(item) = state.get(from) else { return Reply::Int(0) };
            if from == to || !replace && state.get(to).is_some() {
                return Reply::Int(0);
            }
            let copy = item.to_item();
            state.put_again(to, copy, &COPY);
            Reply::Int(1)
        }
        // A shard completes such a write, or rejects it whole.
        KeyWrite::Uploaded(_) => {
            Reply::error(format!("TRYAGAIN {}", proto::values::stored_errors::UPLOAD_LOST))
        }
        KeyWrite::Create(creation) => create(state, creation),
        KeyWrite::Move { to, .. } if state.get(to).is_some() => Reply::Int(0),
        KeyWrite::Move { from, to } => {
            let Some(item) = state.remove(from, MOVE.removed) else { return Reply::Int(0) };
            state.put_again(to, item, &MOVE);
            Reply::Int(1)
        }
        KeyWrite::Restore { key, item } => match decode_logged_item(item) {
            Ok(item) => {
                state.put_again(key, item, &Transfer::of_result(Event::RESTORE));
                Reply::OK
            }
            Err(error) => Reply::error(format!("ERR this is no value: {error}")),
        },
        // `arbitration::strong` deletes the keys of one database alone.
        KeyWrite::Flush | KeyWrite::LegacyFlushDatabase { .. } | KeyWrite::FlushDatabase { .. } => {
            state.flush();
            Reply::OK
        }
    }
}

fn create(state: &mut Writer<'_>, creation: &Creation) -> Reply {
    let writes = creation.writes();
    if writes.iter().any(|write| single_key(write) != Some(&creation.key)) {
        return Reply::error("ERR this is no value: it names another key");
    }
    if !creation.replaces && state.get(&creation.key).is_some() {
        return Reply::Nil;
    }
    state.remove(&creation.key, Event::DEL);
    writes.iter().map(|write| apply_by_type(state, write).reply).find(Reply::is_error).unwrap_or(Reply::OK)
}

/// The events of a write that stores the value of another key.
pub(crate) fn transfer(write: &KeyWrite) -> Option<Transfer> {
    match write {
        KeyWrite::Rename { .. } => Some(RENAME),
        KeyWrite::Copy { .. } => Some(COPY),
        KeyWrite::Move { .. } => Some(MOVE),
        KeyWrite::Del { .. }
        | KeyWrite::Delete { .. }
        | KeyWrite::ExpireAfter { .. }
        | KeyWrite::ExpireAt { .. }
        | KeyWrite::Persist { .. }
        | KeyWrite::Flush
        | KeyWrite::LegacyFlushDatabase { .. }
        | KeyWrite::FlushDatabase { .. }
        | KeyWrite::Uploaded(_)
        | KeyWrite::Create(_)
        | KeyWrite::Restore { .. } => None,
    }
}

pub(crate) fn read(state: &ShardState, now_ms: u64, read: &KeyRead) -> Reply {
    match read {
        KeyRead::Exists { keys } => {
            Reply::Int(keys.iter().filter(|key| state.get(key).is_some()).count() as i64)
        }
        KeyRead::Type { key } => Reply::Simple(state.get(key).map_or("none", |item| item.value.type_name())),
        KeyRead::Ttl { key, unit } => expiry::time_to_live(state, now_ms, key, *unit),
        KeyRead::Object { key, subcommand } => {
            state.get(key).map_or(Reply::Nil, |item| object(item, subcommand))
        }
        KeyRead::Encoding { key } => {
            state.get(key).map_or(Reply::Nil, |item| Reply::bulk(encoding::name(item)))
        }
        KeyRead::MemoryUsage { key } => {
            state.bytes_of(key).map_or(Reply::Nil, |bytes| Reply::Int(bytes as i64))
        }
        KeyRead::Count => Reply::Int(state.count_in(Database::MAIN) as i64),
        KeyRead::Keys { pattern } => scan::keys(state, Database::MAIN, pattern),
        KeyRead::Scan { cursor, count, pattern, type_filter } => {
            let step = scan::Step { cursor: *cursor, count: *count, pattern, type_filter };
            scan::scan(state, None, &step)
        }
        KeyRead::RandomKey { seed } => scan::random_key(state, *seed),
        KeyRead::Versions { keys } => {
            let as_of = Reply::Int(state.last().0 as i64);
            let version = |key| state.get(key).map_or(Reply::Nil, |item| Reply::Int(item.version.0 as i64));
            Reply::Array(keys.iter().map(|key| Reply::Array(vec![version(key), as_of.clone()])).collect())
        }
        KeyRead::Items { keys, part: ItemPart::Summary } => describe(state, keys),
        KeyRead::Items { keys, part } => items(state, keys, part),
        KeyRead::Database { database, read } => scan::database(state, *database, read),
        KeyRead::CountInSlot { slot } => Reply::Int(state.len_of_main(*slot) as i64),
        KeyRead::KeysInSlot { slot, count } => scan::keys_in_slot(state, *slot, *count),
        // `query::answer` serves this one: the conflict log is not among the values.
        KeyRead::Conflicts { .. } => Reply::Array(Vec::new()),
        KeyRead::RepliedVersion { .. } => Reply::Nil,
    }
}

/// What a watch reports about an item.
pub fn summary_of(item: ItemRef<'_>) -> ItemSummary {
    let document = item.value.document().filter(|it| it.text().len() <= MAX_WATCH_VALUE_BYTES);
    let string = item.value.text().and_then(|text| text.to_bytes(MAX_WATCH_VALUE_BYTES));
    let value = string.or_else(|| document.map(|it| it.to_bytes()));
    ItemSummary { type_name: item.value.type_name().into(), expires_at_ms: item.expires_at_ms(), value }
}

fn describe(state: &ShardState, keys: &[Bytes]) -> Reply {
    let fields =
        |item: ItemRef<'_>| Reply::Map(ItemSummary::fields(Some(&summary_of(item)), item.version).collect());
    let items = keys.iter().map(|key| state.get(key).map_or(Reply::Nil, fields));
    bounded(items).map_or_else(|error| error, Reply::Array)
}

/// The error for a cross-shard command whose values are too large to transfer.
pub fn too_large(limit: Limit, limit_bytes: usize) -> Reply {
    limit.abort(format!(
        "ERR these values are in several shards and have more than {limit_bytes} bytes together; give the keys one {{hash tag}}"
    ))
}

/// The versions of some keys, and a part of their values.
fn items(state: &ShardState, keys: &[Bytes], part: &ItemPart) -> Reply {
    let as_of = Reply::Int(state.last().0 as i64);
    let max_bytes = if keys.len() == 1 { ReplyLimits::of(state).dump } else { MAX_COPIED_BYTES };
    let mut left = max_bytes;
    let mut all = Vec::with_capacity(keys.len());
    for key in keys {
        let item = state.get(key);
        // A collection needs less space in memory than in its bytes, but not by much.
        let content = match (item, part) {
            (None, _) | (_, ItemPart::Nothing) => Reply::Nil,
            (Some(item), part) => {
                let held =
                    if *part == ItemPart::Whole { state.bytes_of(key).unwrap_or(0) as usize } else { 0 };
                let Some(rest) = left.checked_sub(held) else {
                    return too_large(Limit::Dump, max_bytes);
                };
                left = rest;
                let mut item = part_of(item, part);
                if let Value::Hash(hash) = &mut item.value {
                    hash.remove_all_due(state.hides_fields_by_ms());
                }
                Reply::Bulk(encode_item(key, &item))
            }
        };
        let version = item.map_or(Reply::Nil, |item| Reply::Int(item.version.0 as i64));
        let deletion = Reply::Int(state.newest_deletion(slot_of(key)).0 as i64);
        all.push(Reply::Array(vec![version, deletion, as_of.clone(), content]));
    }
    Reply::Array(all)
}

fn part_of(item: ItemRef<'_>, part: &ItemPart) -> Item {
    match part {
        ItemPart::Whole => item.to_item(),
        ItemPart::Member(member) => excerpt_of(item, &Excerpt { ends: 1, members: vec![member.clone()] }),
        ItemPart::Ends | ItemPart::Nothing | ItemPart::Summary => {
            excerpt_of(item, &Excerpt { ends: 1, members: Vec::new() })
        }
    }
}

/// The item with as much of its value as LMOVE, SMOVE and MSETNX need. An empty string represents
/// every type but lists and sets, because these commands treat them all alike.
pub fn excerpt_of(item: ItemRef<'_>, Excerpt { ends, members }: &Excerpt) -> Item {
    let ends = (*ends as usize).max(1);
    let value = match &*item.value.open() {
        Value::List(list) if list.len() <= 2 * ends => return item.to_item(),
        Value::List(list) => {
            let mut both = List::default();
            let elements = list.range(0..ends).chain(list.range(list.len() - ends..list.len()));
            both.push_all(ListEnd::Back, elements);
            both.into_value()
        }
        Value::Set(set) => {
            let mut some = Set::default();
            // With one member more than are named, the set cannot become empty too early.
            let named = members.iter().filter(|member| set.contains(member)).map(Piece::from);
            for member in named.chain(set.iter().take(members.len() + 1)) {
                some.insert(member);
            }
            some.into_value()
        }
        Value::String(_) | Value::Hash(_) | Value::SortedSet(_) | Value::Stream(_) | Value::Document(_) => {
            Value::string(b"")
        }
    };
    Item::new(value, item.version, item.expires_at_ms())
}

/// OBJECT. Access times and frequencies are not in the state (`access_table`).
fn object(item: ItemRef<'_>, subcommand: &[u8]) -> Reply {
    /// Redis keeps one copy of each of these integers, and does not count its references.
    const SHARED_INTEGERS: std::ops::Range<i64> = 0..10_000;
    let is_shared = !item.is_edited()
        && integer_in(content(item)).is_some_and(|integer| SHARED_INTEGERS.contains(&integer));
    match subcommand {
        b"encoding" => Reply::bulk(legacy::encoding_name(item)),
        b"refcount" => Reply::Int(if is_shared { i32::MAX.into() } else { 1 }),
        b"idletime" => Reply::Int(0),
        _ => Reply::error(
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.",
        ),
    }
}
