//! Consumer group commands: managing groups, and delivering and acknowledging entries.
//!
//! As in Redis, `WATCH` ignores these changes, so they are quiet edits.
//!
//! A read records its consumer even if it finds nothing, except in its legacy form.

use super::info::number;
use super::{as_many_as_fit, id_reply, legacy, quietly_if, shown};
use crate::collection::{borrow, count};
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_POPPED_BYTES;
use proto::ops::{ClaimIdle, Flag, StreamCursor};
use proto::values::database::plain;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use storage::state::{Blob, Edited, Group, ShardState, Stream};

fn needs_stream() -> Reply {
    Reply::error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
    )
}

fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(plain(name)).into_owned()
}

/// A stream and its group, for XGROUP and XINFO.
pub(super) fn of_group<'a>(
    state: &'a ShardState,
    key: &[u8],
    group: &[u8],
) -> Result<(&'a Stream, &'a Group), Reply> {
    let stream = borrow(state, key)?.ok_or_else(needs_stream)?;
    let known = stream.group(group).ok_or_else(|| {
        let group = text(group);
        let key = text(key);
        Reply::error(format!("NOGROUP No such consumer group '{group}' for key name '{key}'"))
    })?;
    Ok((stream, known))
}

/// A stream and its group, for commands that have one error if either is missing.
pub(super) fn of_both<'a>(
    state: &'a ShardState,
    key: &[u8],
    group: &[u8],
    suffix: &str,
) -> Result<(&'a Stream, &'a Group), Reply> {
    let stream = borrow(state, key)?;
    let both = stream.and_then(|stream| stream.group(group).map(|group| (stream, group)));
    both.ok_or_else(|| {
        let group = text(group);
        let key = text(key);
        Reply::error(format!("NOGROUP No such key '{key}' or consumer group '{group}'{suffix}"))
    })
}

pub(super) fn edit_group<R>(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    events: &[Event],
    change: impl FnOnce(&mut Group) -> R,
) -> R {
    state.edit(key, events, |stream: &mut Stream| {
        (stream.edit_group(group, change).expect("the caller checked that the group exists"), Edited::Quietly)
    })
}

/// Changes a group for a consumer, which that may create.
pub(super) fn edit_as_consumer(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    consumer: &[u8],
    change: impl FnOnce(&mut Group),
) {
    let is_created = edit_group(state, key, group, &[], |group| {
        let existed = group.consumer(consumer).is_some();
        change(group);
        !existed && group.consumer(consumer).is_some()
    });
    if is_created {
        state.name_edit(key, Event::stream("xgroup-createconsumer"));
    }
}

fn start(stream: &Stream, from: StreamCursor) -> StreamId {
    match from {
        StreamCursor::After(id) => id,
        StreamCursor::End | StreamCursor::Last => stream.counters().last,
    }
}

pub(super) fn create(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    from: StreamCursor,
    entries_read: Option<u64>,
    make_stream: bool,
) -> Result<Reply, Reply> {
    let stream = borrow(state, key)?;
    if stream.is_none() && !make_stream {
        return Err(needs_stream());
    }
    if stream.is_some_and(|stream| stream.group(group).is_some()) {
        return Err(Reply::error("BUSYGROUP Consumer Group name already exists"));
    }
    state.edit(key, &[Event::stream("xgroup-create")], |stream: &mut Stream| {
        let last = start(stream, from);
        (stream.add_group(Group::new(Blob::from(group), last, entries_read)), Edited::Quietly)
    });
    Ok(Reply::OK)
}

pub(super) fn set_id(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    from: StreamCursor,
    read: Option<u64>,
) -> Result<Reply, Reply> {
    let last = start(of_group(state, key, group)?.0, from);
    edit_group(state, key, group, &[Event::stream("xgroup-setid")], |group| {
        group.last = last;
        group.read = read;
    });
    Ok(Reply::OK)
}

pub(super) fn destroy(state: &mut Writer<'_>, key: &[u8], group: &[u8]) -> Result<Reply, Reply> {
    borrow(state, key)?.ok_or_else(needs_stream)?;
    let there = state.edit(key, &[Event::stream("xgroup-destroy")], |stream: &mut Stream| {
        let there = stream.remove_group(group);
        (there, quietly_if(there))
    });
    Ok(Reply::Int(there.into()))
}

pub(super) fn create_consumer(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    consumer: &[u8],
) -> Result<Reply, Reply> {
    let ts = state.ts();
    let is_there = of_group(state, key, group)?.1.consumer(consumer).is_some();
    if !is_there {
        edit_as_consumer(state, key, group, consumer, |group| {
            group.touch_consumer(consumer, ts.wall_ms(), false);
        });
    }
    Ok(Reply::Int((!is_there).into()))
}

pub(super) fn delete_consumer(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    consumer: &[u8],
) -> Result<Reply, Reply> {
    let (_, known) = of_group(state, key, group)?;
    if known.consumer(consumer).is_none() {
        return Ok(Reply::Int(0));
    }
    Ok(count(
        edit_group(state, key, group, &[Event::stream("xgroup-delconsumer")], |group| {
            group.remove_consumer(consumer)
        })
        .unwrap_or(0),
    ))
}

pub(super) fn acknowledge(
    state: &mut Writer<'_>,
    key: &[u8],
    group: &[u8],
    ids: &[StreamId],
) -> Result<Reply, Reply> {
    if borrow(state, key)?.and_then(|stream| stream.group(group)).is_none() {
        return Ok(Reply::Int(0));
    }
    let done = state.edit(key, &[], |stream: &mut Stream| {
        let take_back =
            |group: &mut Group| ids.iter().filter(|id| group.remove_pending(**id).is_some()).count();
        let done = stream.edit_group(group, take_back).unwrap_or(0);
        (done, quietly_if(done > 0))
    });
    Ok(count(done))
}

/// The number of entries up to this ID, as far as the counters show it.
pub(super) fn counted_up_to(stream: &Stream, id: StreamId) -> Option<u64> {
    let counters = stream.counters();
    let len = stream.len() as u64;
    if counters.added == 0 {
        return Some(0);
    }
    let first = match stream.first() {
        Some(entry) if id < counters.last => entry.id,
        _ => return (id <= counters.last).then_some(counters.added),
    };
    let before = counters.added.saturating_sub(len);
    let is_whole = counters.newest_deleted == StreamId::ZERO || counters.newest_deleted < first;
    match id.cmp(&first) {
        std::cmp::Ordering::Less if is_whole => Some(before),
        std::cmp::Ordering::Equal if is_whole => Some(before + 1),
        std::cmp::Ordering::Less | std::cmp::Ordering::Equal | std::cmp::Ordering::Greater => None,
    }
}

/// The number of entries up to this ID, which is unknown before a deleted entry.
fn entries_up_to(stream: &Stream, id: StreamId) -> Option<u64> {
    let precedes_gap = !stream.is_empty() && id != StreamId::ZERO && id < stream.counters().newest_deleted;
    if precedes_gap { None } else { counted_up_to(stream, id) }
}

/// Whether no entry at or after this ID was deleted.
fn is_intact_from(stream: &Stream, id: StreamId) -> bool {
    let deleted = stream.counters().newest_deleted;
    deleted == StreamId::ZERO || deleted < id
}

/// The number of entries not yet delivered to a group, if known. Those that were trimmed before the
/// group read them do not count.
pub(super) fn lag(stream: &Stream, group: &Group) -> Option<u64> {
    let Some(first) = stream.first().map(|entry| entry.id) else { return Some(0) };
    if group.last < first && is_intact_from(stream, first) {
        return Some(stream.len() as u64);
    }
    let counted = if is_intact_from(stream, group.last) { group.read } else { None };
    let read = counted.or_else(|| entries_up_to(stream, group.last))?;
    Some(stream.counters().added.saturating_sub(read))
}

/// The consumer and options of an XREADGROUP.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) group: &'a Bytes,
    pub(super) consumer: &'a Bytes,
    pub(super) most: usize,
    pub(super) no_ack: Flag<ClaimIdle>,
}

pub(super) fn read(
    state: &mut Writer<'_>,
    keys: &[Bytes],
    after: &[Option<StreamId>],
    reader: &Reader<'_>,
) -> Result<Reply, Reply> {
    for key in keys {
        of_both(state, key, reader.group, " in XREADGROUP with GROUP option")?;
    }
    let mut found = Vec::new();
    let mut left_bytes = MAX_POPPED_BYTES;
    for (key, after) in keys.iter().zip(after) {
        let entries = match (after, reader.no_ack.options()) {
            (Some(after), _) => read_held(state, key, *after, reader, left_bytes)?,
            (None, Some(claim)) => read_idle_and_new(state, key, reader, claim, left_bytes)?,
            (None, None) => read_new(state, key, reader, left_bytes)?,
        };
        if let Some(entries) = entries {
            let entries = Reply::Array(entries);
            left_bytes = left_bytes.saturating_sub(entries.weight_bytes());
            found.push((Reply::Bulk(key.slice_ref(plain(key))), entries));
        }
    }
    Ok(if found.is_empty() { Reply::NilArray } else { Reply::ByKey(found) })
}

/// Claims idle entries, and then delivers new ones. Each entry of the reply ends with its idle time
/// and its number of earlier deliveries.
fn read_idle_and_new(
    state: &mut Writer<'_>,
    key: &[u8],
    reader: &Reader<'_>,
    ClaimIdle { min_idle_ms }: ClaimIdle,
    left_bytes: usize,
) -> Result<Option<Vec<Reply>>, Reply> {
    let now_ms = state.ts().wall_ms();
    let with_history = |mut entry: Reply, idle_ms: u64, times: u64| {
        if let Reply::Array(parts) = &mut entry {
            parts.extend([number(idle_ms), number(times)]);
        }
        entry
    };
    let (stream, group) = of_both(state, key, reader.group, "")?;
    let idle = group.claim_queue().take_while(|given| given.claimable_in_ms(min_idle_ms, now_ms) == 0);
    let mut entries = Vec::new();
    let mut taken = Vec::new();
    let mut bytes = 0;
    for (given, entry) in idle.filter_map(|given| Some((given, stream.get(given.id)?))).take(reader.most) {
        let reply = with_history(shown(entry), now_ms.saturating_sub(given.delivered_ms()), given.times);
        bytes += reply.weight_bytes();
        if bytes > left_bytes && (left_bytes == 0 || !entries.is_empty()) {
            break;
        }
        entries.push(reply);
        taken.push((given.id, given.times + 1));
    }
    if !taken.is_empty() {
        edit_as_consumer(state, key, reader.group, reader.consumer, |group| {
            group.touch_consumer(reader.consumer, now_ms, true);
            for (id, times) in &taken {
                group.deliver(*id, reader.consumer, now_ms, *times);
            }
        });
    }
    // A read delivers at least one entry, so after a claim it starts only while most room is left.
    if taken.is_empty() || bytes < left_bytes / 2 {
        let rest = Reader { most: reader.most - taken.len(), ..*reader };
        let new = read_new(state, key, &rest, left_bytes.saturating_sub(bytes))?;
        entries.extend(new.into_iter().flatten().map(|entry| with_history(entry, 0, 0)));
    }
    Ok((!entries.is_empty()).then_some(entries))
}

/// Delivers entries that are new to the group.
fn read_new(
    state: &mut Writer<'_>,
    key: &[u8],
    reader: &Reader<'_>,
    left_bytes: usize,
) -> Result<Option<Vec<Reply>>, Reply> {
    let ts = state.ts();
    let (stream, group) = of_both(state, key, reader.group, "")?;
    let first = group.last.next().map_or(stream.len(), |next| stream.place(next));
    let entries = as_many_as_fit(stream.range(first..usize::MAX).take(reader.most), left_bytes);
    let is_legacy = reader.no_ack.is_legacy();
    if entries.is_empty() || left_bytes == 0 {
        if !is_legacy {
            edit_as_consumer(state, key, reader.group, reader.consumer, |group| {
                group.touch_consumer(reader.consumer, ts.wall_ms(), false);
            });
        }
        return Ok(None);
    }
    let mut read = group.read;
    let mut last = group.last;
    let oldest = stream.first().map(|entry| entry.id);
    for entry in &entries {
        read = match read {
            _ if is_legacy => legacy::entries_read(stream, read, entry.id),
            Some(read) if Some(last) >= oldest && is_intact_from(stream, last) => Some(read + 1),
            Some(_) | None => entries_up_to(stream, entry.id),
        };
        last = entry.id;
    }
    let ids: Vec<StreamId> = entries.iter().map(|entry| entry.id).collect();
    let shown: Vec<Reply> = entries.into_iter().map(shown).collect();
    edit_as_consumer(state, key, reader.group, reader.consumer, |group| {
        group.touch_consumer(reader.consumer, ts.wall_ms(), is_legacy || !reader.no_ack.is_on());
        if !reader.no_ack.is_on() {
            for id in &ids {
                group.deliver(*id, reader.consumer, ts.wall_ms(), 1);
            }
        }
        group.last = last;
        group.read = read;
    });
    Ok(Some(shown))
}

/// Redelivers a consumer's pending entries.
fn read_held(
    state: &mut Writer<'_>,
    key: &[u8],
    after: StreamId,
    reader: &Reader<'_>,
    left_bytes: usize,
) -> Result<Option<Vec<Reply>>, Reply> {
    let ts = state.ts();
    let (stream, group) = of_both(state, key, reader.group, "")?;
    let held = group.consumer(reader.consumer).map(|consumer| consumer.pending_ids());
    let first = held.map_or(0, |held| held.partition_point(|id| *id <= after));
    let ids = held.into_iter().flat_map(|held| held.range(first..usize::MAX)).take(reader.most);
    let mut shown_entries = Vec::new();
    let mut again = Vec::new();
    let mut bytes = 0;
    for id in ids {
        let entry = stream.get(*id);
        let reply = entry.map_or_else(|| Reply::Array(vec![id_reply(*id), Reply::NilArray]), shown);
        bytes += reply.weight_bytes();
        if bytes > left_bytes && !shown_entries.is_empty() {
            break;
        }
        shown_entries.push(reply);
        again.extend(entry.and(group.pending_entry(*id)).map(|given| (*id, given.times + 1)));
    }
    edit_as_consumer(state, key, reader.group, reader.consumer, |group| {
        group.touch_consumer(reader.consumer, ts.wall_ms(), false);
        for (id, times) in again {
            group.deliver(id, reader.consumer, ts.wall_ms(), times);
        }
    });
    Ok(Some(shown_entries))
}
