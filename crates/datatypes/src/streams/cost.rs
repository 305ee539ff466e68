//! The cost of the operations on streams.

use super::{at_most, claims, trimming};
use crate::collection::{borrow, bytes_of};
use crate::growth::Addition;
use crate::work::Task;
use bytes::Bytes;
use proto::ops::{References, StreamCursor, StreamRead, StreamWrite, Trim};
use proto::values::stream_id::StreamId;
use storage::state::{Group, ShardState, Stream};

/// A consumer rarely receives more entries at once.
const MAX_DELIVERED_ENTRIES: u64 = 1_000;
/// The bytes of entries that count as one more element.
const ELEMENT_BYTES: u64 = 256;
/// So many pending entries are skipped in the time of listing one.
const SKIPPED_AT_ONCE: usize = 4;

pub(crate) fn effort(state: &ShardState, read: &StreamRead) -> usize {
    let of_stream =
        |key: &Bytes, count: &dyn Fn(&Stream) -> usize| borrow(state, key).ok().flatten().map_or(0, count);
    let of_group = |key: &Bytes, name: &Bytes, count: &dyn Fn(&Group) -> usize| {
        of_stream(key, &|stream| stream.group(name).map_or(0, count))
    };
    // An entry can have many fields.
    let of_entries = |key: &Bytes, count: &dyn Fn(&Stream) -> usize| {
        of_stream(key, &|stream| {
            count(stream) * (1 + (bytes_of(state, key) / stream.len().max(1) as u64 / ELEMENT_BYTES) as usize)
        })
    };
    1 + match read {
        StreamRead::Range { key, first, last, count, .. } => of_entries(key, &|stream| {
            between(*first, *last, stream.len(), |id| stream.place(id)).min(at_most(count.unwrap_or(0)))
        }),
        StreamRead::Read { keys, after, count } => {
            let unread = |(key, after): (&Bytes, &StreamCursor)| match after {
                StreamCursor::After(id) => {
                    of_entries(key, &|stream| (stream.len() - stream.place(*id)).min(at_most(*count)))
                }
                StreamCursor::Last | StreamCursor::End => 1,
            };
            keys.iter().zip(after).map(unread).sum()
        }
        StreamRead::LegacyFullInfo { key, count } | StreamRead::FullInfo { key, count } => {
            let of_whole_group = |group: &Group| {
                let lists = 1 + group.consumers().len();
                lists + group.pending().len().min(lists.saturating_mul(at_most(*count)))
            };
            of_entries(key, &|stream| stream.len().min(at_most(*count)))
                + of_stream(key, &|stream| stream.groups().map(of_whole_group).sum())
        }
        StreamRead::Pending { key, group, min_idle_ms, first, last, count, .. } => {
            of_group(key, group, &|group| {
                let in_range = between(*first, *last, group.pending().len(), |id| group.place(id));
                let skipped = if *min_idle_ms > 0 { in_range / SKIPPED_AT_ONCE } else { 0 };
                in_range.min(*count as usize) + skipped
            })
        }
        StreamRead::PendingSummary { key, group } | StreamRead::Consumers { key, group } => {
            of_group(key, group, &|group| group.consumers().len())
        }
        StreamRead::LegacyGroups { key } | StreamRead::Groups { key } => {
            of_stream(key, &|stream| stream.groups().len())
        }
        StreamRead::Len { .. } | StreamRead::LastIds { .. } | StreamRead::Info { .. } => 0,
    }
}

/// How many of `len` IDs are from `first` to `last`, given the place of an ID among them.
fn between(first: StreamId, last: StreamId, len: usize, place: impl Fn(StreamId) -> usize) -> usize {
    last.next().map_or(len, &place).saturating_sub(place(first))
}

/// The work of a trim that keeps pending entries, as a number of listed elements.
pub(crate) fn skipped_entries(state: &ShardState, key: &[u8], trim: Trim) -> usize {
    let Ok(Some(stream)) = borrow(state, key) else { return 0 };
    let groups = stream.groups().len();
    if !trimming::is_at_threshold(stream, trim) {
        return groups;
    }
    let pending: usize = stream.groups().map(|group| group.pending().len()).sum();
    groups + pending.min(stream.len()) * (1 + groups / SKIPPED_AT_ONCE) / 2
}

pub(crate) fn read_task(read: &StreamRead) -> Task<'_> {
    match read {
        StreamRead::Range { .. }
        | StreamRead::Len { .. }
        | StreamRead::Read { .. }
        | StreamRead::LastIds { .. }
        | StreamRead::PendingSummary { .. }
        | StreamRead::Pending { .. }
        | StreamRead::Info { .. }
        | StreamRead::LegacyFullInfo { .. }
        | StreamRead::LegacyGroups { .. }
        | StreamRead::Consumers { .. }
        | StreamRead::FullInfo { .. }
        | StreamRead::Groups { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &StreamWrite) -> Task<'_> {
    match write {
        StreamWrite::DeleteEx { key, ids, references: References::Delete | References::Respect, .. } => {
            Task::ChecksGroups(key, ids.len())
        }
        StreamWrite::Add { key, trim: Some(trim), .. } | StreamWrite::Trim { key, trim }
            if trim.roughly.options() == Some(References::Respect) =>
        {
            Task::SkipsPending(key, *trim)
        }
        StreamWrite::Add { key, trim: Some(trim), .. } | StreamWrite::Trim { key, trim }
            if trim.roughly.options().is_some() =>
        {
            Task::ChecksGroups(key, 1)
        }
        StreamWrite::ReadGroup { keys, .. } => {
            keys.first().map_or(Task::Bounded, |key| Task::Delivers { key, sought: 0 })
        }
        StreamWrite::Claim { key, ids, .. } => Task::Delivers { key, sought: ids.len() as u64 },
        StreamWrite::AutoClaim { key, count, .. } => {
            Task::Delivers { key, sought: count.saturating_mul(claims::SCAN_FACTOR) }
        }
        StreamWrite::Add { .. }
        | StreamWrite::Delete { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::LegacySetId { .. }
        | StreamWrite::CreateGroup { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::CreateConsumer { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::SetCounters { .. }
        | StreamWrite::Release { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &StreamWrite) -> Addition<'_> {
    match write {
        StreamWrite::Add { .. } | StreamWrite::CreateGroup { .. } | StreamWrite::CreateConsumer { .. } => {
            Addition::Elements(1)
        }
        StreamWrite::ReadGroup { no_ack, .. } if no_ack.is_on() => Addition::Nothing,
        StreamWrite::ReadGroup { count, .. } => {
            Addition::Elements((*count).clamp(1, MAX_DELIVERED_ENTRIES) as usize)
        }
        StreamWrite::Claim { ids, .. } | StreamWrite::Release { ids, force: true, .. } => {
            Addition::Elements(ids.len())
        }
        StreamWrite::Delete { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::LegacySetId { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::AutoClaim { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::SetCounters { .. }
        | StreamWrite::Release { .. } => Addition::Nothing,
    }
}
