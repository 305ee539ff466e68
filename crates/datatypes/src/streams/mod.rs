//! Commands on stream entries.
//!
//! Consumer groups are in `groups` and `claims`, trimming is in `trimming`, and XINFO and XPENDING
//! are in `info`.

mod claims;
pub(crate) mod cost;
pub(crate) mod draining;
pub(crate) mod footprint;
mod groups;
mod info;
mod legacy;
mod trimming;

use crate::collection::{borrow, bounded, count, either};
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{NewId, References, StreamCursor, StreamRead, StreamWrite, Trim};
use proto::values::database::plain;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use storage::state::{Edited, Entry, EntryView, Group, Piece, ShardState, Stream};
use trimming::Cut;

/// The number of entries in a Redis stream node. Approximate trimming removes whole nodes.
pub(crate) const NODE_ENTRIES: usize = 100;

const TRIM: Event = Event::stream("xtrim");
const DELETE: Event = Event::stream("xdel");

pub(crate) fn apply(state: &mut Writer<'_>, write: &StreamWrite) -> Reply {
    either(match write {
        StreamWrite::Add { key, id, fields, trim, only_if_present } => {
            add(state, key, *id, fields, *trim, *only_if_present)
        }
        StreamWrite::Delete { key, ids } => delete(state, key, ids),
        StreamWrite::DeleteEx { key, group, ids, references } => {
            delete_each(state, key, group.as_deref(), ids, *references)
        }
        StreamWrite::Trim { key, trim } => cut(state, key, *trim),
        StreamWrite::SetId { key, last, newest_deleted } => check_above_deleted(state, key, *last)
            .and_then(|()| set_id(state, key, *last, None, *newest_deleted)),
        StreamWrite::SetCounters { key, last, added, newest_deleted } => {
            check_above_deleted(state, key, *last)
                .and_then(|()| set_id(state, key, *last, Some(*added), *newest_deleted))
        }
        StreamWrite::LegacySetId { key, last, added, newest_deleted } => {
            set_id(state, key, *last, *added, *newest_deleted)
        }
        StreamWrite::CreateGroup { key, group, from, entries_read, make_stream } => {
            groups::create(state, key, group, *from, *entries_read, *make_stream)
        }
        StreamWrite::SetGroup { key, group, from, entries_read } => {
            groups::set_id(state, key, group, *from, *entries_read)
        }
        StreamWrite::DestroyGroup { key, group } => groups::destroy(state, key, group),
        StreamWrite::CreateConsumer { key, group, consumer } => {
            groups::create_consumer(state, key, group, consumer)
        }
        StreamWrite::DeleteConsumer { key, group, consumer } => {
            groups::delete_consumer(state, key, group, consumer)
        }
        StreamWrite::ReadGroup { keys, after, group, consumer, count, no_ack } => {
            let reader = groups::Reader { group, consumer, most: at_most(*count), no_ack: *no_ack };
            groups::read(state, keys, after, &reader)
        }
        StreamWrite::Acknowledge { key, group, ids } => groups::acknowledge(state, key, group, ids),
        StreamWrite::Claim { key, group, consumer, min_idle_ms, ids, options } => {
            claims::claim(state, key, group, consumer, *min_idle_ms, ids, options)
        }
        StreamWrite::AutoClaim { key, group, consumer, min_idle_ms, from, count, only_ids } => {
            let options = claims::AutoClaimOptions { from: *from, most: *count, only_ids: *only_ids };
            claims::auto_claim(state, key, group, consumer, *min_idle_ms, options)
        }
        StreamWrite::Release { key, group, ids, deliveries, force } => {
            claims::release(state, key, group, ids, *deliveries, *force)
        }
    })
}

pub(crate) fn read(state: &ShardState, now_ms: u64, read: &StreamRead) -> Reply {
    either(match read {
        StreamRead::Range { key, first, last, count, is_reverse } => {
            range(state, key, *first, *last, *count, *is_reverse)
        }
        StreamRead::Len { key } => borrow(state, key).map(|stream| count(stream.map_or(0, Stream::len))),
        StreamRead::Read { keys, after, count } => read_new(state, keys, after, *count),
        StreamRead::LastIds { keys } => {
            let last = |key: &Bytes| {
                borrow(state, key).map(|stream: Option<&Stream>| {
                    id_reply(stream.map_or(StreamId::ZERO, |stream| stream.counters().last))
                })
            };
            keys.iter().map(last).collect::<Result<_, _>>().map(Reply::Array)
        }
        StreamRead::Info { key } => info::of_stream(state, key),
        StreamRead::LegacyFullInfo { key, count } => info::full(state, key, *count, legacy::lag),
        StreamRead::FullInfo { key, count } => info::full(state, key, *count, groups::lag),
        StreamRead::LegacyGroups { key } => info::of_groups(state, key, legacy::lag),
        StreamRead::Groups { key } => info::of_groups(state, key, groups::lag),
        StreamRead::Consumers { key, group } => info::of_consumers(state, now_ms, key, group),
        StreamRead::PendingSummary { key, group } => {
            groups::of_both(state, key, group, "").and_then(|(_, group)| info::summary(group))
        }
        StreamRead::Pending { key, group, consumer, min_idle_ms, first, last, count } => {
            groups::of_both(state, key, group, "").and_then(|(_, group)| {
                info::pending(group, now_ms, consumer.as_deref(), *min_idle_ms, first, last, *count)
            })
        }
    })
}

pub(crate) fn id_reply(id: StreamId) -> Reply {
    Reply::bulk(id.to_string())
}

/// `[id, [name, value, …]]`
pub(crate) fn shown(entry: EntryView<'_>) -> Reply {
    let pieces = entry.pieces().map(Piece::to_bytes).map(Reply::Bulk).collect();
    Reply::Array(vec![id_reply(entry.id), Reply::Array(pieces)])
}

/// As many entries as fit in a reply, and at least one. The reader continues after the last one.
pub(crate) fn as_many_as_fit<'a>(
    entries: impl Iterator<Item = EntryView<'a>>,
    max_bytes: usize,
) -> Vec<EntryView<'a>> {
    let mut bytes = 0;
    let fits = |entry: &EntryView<'_>| {
        let is_first = bytes == 0;
        bytes += counted_bytes(entry);
        is_first || bytes <= max_bytes
    };
    entries.take_while(fits).collect()
}

/// An upper bound on the weight of an entry in a reply.
fn counted_bytes(entry: &EntryView<'_>) -> usize {
    entry.content_bytes() * 5 + 64
}

/// The result of an edit that can change only groups.
fn quietly_if(is_changed: bool) -> Edited {
    if is_changed { Edited::Quietly } else { Edited::No }
}

/// 0 means all.
pub(crate) fn at_most(count: u64) -> usize {
    if count == 0 { usize::MAX } else { usize::try_from(count).unwrap_or(usize::MAX) }
}

fn new_id(wanted: NewId, last: StreamId, now_ms: u64) -> Result<StreamId, Reply> {
    let smaller =
        || Reply::error("ERR The ID specified in XADD is equal or smaller than the target stream top item");
    let Some(next) = last.next() else {
        return Err(Reply::error(
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ));
    };
    match wanted {
        NewId::Next => Ok(next.max(StreamId { ms: now_ms, number: 0 })),
        NewId::NextAt(ms) => Ok(next.max(StreamId { ms, number: 0 })),
        NewId::NextIn(ms) if ms == last.ms => Some(next).filter(|next| next.ms == ms).ok_or_else(smaller),
        NewId::NextIn(ms) => Some(StreamId { ms, number: 0 }).filter(|id| *id > last).ok_or_else(smaller),
        NewId::Given(id) => Some(id).filter(|id| *id > last).ok_or_else(smaller),
    }
}

fn add(
    state: &mut Writer<'_>,
    key: &[u8],
    id: NewId,
    fields: &[(Bytes, Bytes)],
    trim: Option<Trim>,
    only_if_present: bool,
) -> Result<Reply, Reply> {
    let ts = state.ts();
    let stream = borrow(state, key)?;
    if stream.is_none() && only_if_present {
        return Ok(Reply::Nil);
    }
    let last = stream.map_or(StreamId::ZERO, |stream| stream.counters().last);
    let id = new_id(id, last, ts.wall_ms())?;
    if stream.zip(trim).is_some_and(|(stream, trim)| trimming::is_large(stream, trim)) {
        state.keep_until_freed(key);
    }
    let trimmed = state.edit(key, &[Event::stream("xadd")], |stream: &mut Stream| {
        stream.add(Entry::new(id, fields.iter().map(|(name, value)| (&name[..], &value[..]))));
        let Some(cut) = trim.map(|trim| Cut::of(stream, trim)) else { return (0, true) };
        let trimmed = cut.len();
        cut.apply(stream);
        (trimmed, true)
    });
    if trimmed > 0 {
        state.mention(key, TRIM);
    }
    Ok(id_reply(id))
}

fn cut(state: &mut Writer<'_>, key: &[u8], trim: Trim) -> Result<Reply, Reply> {
    let Some(stream) = borrow(state, key)? else { return Ok(Reply::Int(0)) };
    let cut = Cut::of(stream, trim);
    let trimmed = cut.len();
    if trimming::is_large(stream, trim) {
        state.keep_until_freed(key);
    }
    if trimmed > 0 {
        state.edit(key, &[TRIM], |stream: &mut Stream| (cut.apply(stream), true));
    }
    Ok(count(trimmed))
}

fn delete(state: &mut Writer<'_>, key: &[u8], ids: &[StreamId]) -> Result<Reply, Reply> {
    if borrow(state, key)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let deleted = state.edit(key, &[DELETE], |stream: &mut Stream| {
        let deleted = ids.iter().filter(|id| stream.remove(**id)).count();
        (deleted, deleted > 0)
    });
    Ok(count(deleted))
}

/// XDELEX, and XACKDEL, which affects only the IDs that are pending in its group.
fn delete_each(
    state: &mut Writer<'_>,
    key: &[u8],
    group: Option<&[u8]>,
    ids: &[StreamId],
    references: References,
) -> Result<Reply, Reply> {
    const NOT_FOUND: Reply = Reply::Int(-1);
    const DELETED: Reply = Reply::Int(1);
    const STILL_NEEDED: Reply = Reply::Int(2);
    borrow(state, key)?;
    let mut has_deleted = false;
    let reply = state.edit(key, &[], |stream: &mut Stream| {
        let mut is_changed = false;
        let one = |&id: &StreamId| {
            let acknowledge = |stream: &mut Stream, name: &[u8]| {
                stream.edit_group(name, |group| group.remove_pending(id)).flatten().is_some()
            };
            if group.is_some_and(|name| !acknowledge(stream, name)) {
                return NOT_FOUND;
            }
            is_changed |= group.is_some();
            let holds = |group: &&Group| group.pending_entry(id).is_some();
            match references {
                References::Respect if stream.groups().any(|group| group.last < id || holds(&group)) => {
                    return STILL_NEEDED;
                }
                References::Delete => {
                    let names: Vec<_> = stream.groups().filter(holds).map(Group::name).cloned().collect();
                    for name in &names {
                        is_changed |= acknowledge(stream, name.as_slice());
                    }
                }
                References::Keep | References::Respect => {}
            }
            let existed = stream.remove(id);
            has_deleted |= existed;
            if existed || group.is_some() { DELETED } else { NOT_FOUND }
        };
        let replies = ids.iter().map(one).collect();
        (Reply::Array(replies), if has_deleted { Edited::Yes } else { quietly_if(is_changed) })
    });
    if has_deleted {
        state.name_edit(key, DELETE);
    }
    Ok(reply)
}

/// Rejects a last ID after which the ID of a deleted entry could be assigned again.
fn check_above_deleted(state: &ShardState, key: &[u8], last: StreamId) -> Result<(), Reply> {
    if borrow(state, key)?.is_some_and(|stream| last < stream.counters().newest_deleted) {
        return Err(Reply::error(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    Ok(())
}

fn set_id(
    state: &mut Writer<'_>,
    key: &[u8],
    last: StreamId,
    added: Option<u64>,
    newest_deleted: Option<StreamId>,
) -> Result<Reply, Reply> {
    let stream = borrow(state, key)?.ok_or_else(|| Reply::error("ERR no such key"))?;
    if stream.last_id().is_some_and(|id| id > last) {
        return Err(Reply::error(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(Reply::error(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }
    let mut counters = stream.counters();
    counters.last = last;
    counters.added = added.unwrap_or(counters.added);
    counters.newest_deleted = newest_deleted.unwrap_or(counters.newest_deleted);
    state.edit(key, &[Event::stream("xsetid")], |stream: &mut Stream| {
        (stream.set_counters(counters), Edited::Quietly)
    });
    Ok(Reply::OK)
}

fn range(
    state: &ShardState,
    key: &[u8],
    first: StreamId,
    last: StreamId,
    count: Option<u64>,
    is_reverse: bool,
) -> Result<Reply, Reply> {
    let Some(stream) = borrow(state, key)? else { return Ok(Reply::Array(Vec::new())) };
    if count == Some(0) {
        return Ok(Reply::NilArray);
    }
    let end = last.next().map_or(stream.len(), |behind| stream.place(behind));
    let entries = stream.range(stream.place(first)..end);
    let most = at_most(count.unwrap_or(0));
    if is_reverse {
        bounded(entries.rev().take(most).map(shown)).map(Reply::Array)
    } else {
        bounded(entries.take(most).map(shown)).map(Reply::Array)
    }
}

fn read_new(state: &ShardState, keys: &[Bytes], after: &[StreamCursor], count: u64) -> Result<Reply, Reply> {
    let mut found = Vec::new();
    let mut left_bytes = MAX_COLLECTION_REPLY_BYTES;
    for (key, after) in keys.iter().zip(after) {
        let Some(stream) = borrow(state, key)? else { continue };
        let first = match after {
            StreamCursor::After(id) => id.next().map(|next| stream.place(next)),
            StreamCursor::Last => stream.len().checked_sub(1),
            StreamCursor::End => None,
        };
        let Some(first) = first else { continue };
        let entries = stream.range(first..usize::MAX).take(at_most(count));
        let entries = as_many_as_fit(entries, left_bytes);
        if !entries.is_empty() && left_bytes > 0 {
            let entries = Reply::Array(entries.into_iter().map(shown).collect());
            left_bytes = left_bytes.saturating_sub(entries.weight_bytes());
            found.push((Reply::Bulk(key.slice_ref(plain(key))), entries));
        }
    }
    Ok(if found.is_empty() { Reply::NilArray } else { Reply::ByKey(found) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(ms: u64, number: u64) -> StreamId {
        StreamId { ms, number }
    }

    #[test]
    fn ids_increase_regardless_of_the_clock() {
        assert_eq!(new_id(NewId::Next, id(5, 3), 9), Ok(id(9, 0)));
        assert_eq!(new_id(NewId::Next, id(9, 0), 9), Ok(id(9, 1)));
        assert_eq!(new_id(NewId::Next, id(12, u64::MAX), 9), Ok(id(13, 0)));
        assert_eq!(new_id(NewId::NextIn(0), StreamId::ZERO, 9), Ok(id(0, 1)));
        assert_eq!(new_id(NewId::NextIn(7), id(5, 3), 9), Ok(id(7, 0)));
        for wanted in [NewId::NextIn(4), NewId::Given(id(5, 3)), NewId::Given(id(5, 2))] {
            assert!(new_id(wanted, id(5, 3), 9).is_err(), "{wanted:?}");
        }
        assert!(new_id(NewId::NextIn(5), id(5, u64::MAX), 9).is_err());
        assert!(new_id(NewId::Next, StreamId::MAX, 9).is_err());
    }
}
