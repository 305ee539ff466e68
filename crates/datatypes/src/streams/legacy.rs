//! The counters of consumer groups before protocol 13, which were those of Redis 7.0.

use super::groups::counted_up_to;
use proto::values::stream_id::StreamId;
use storage::state::{Group, Stream};

/// Whether XDEL removed an entry at or after this ID. If so, the stream's counters cannot count the
/// entries.
fn has_gap_from(stream: &Stream, id: StreamId) -> bool {
    let deleted = stream.counters().newest_deleted;
    let first = stream.first().map(|entry| entry.id);
    deleted != StreamId::ZERO && first.is_some_and(|first| first <= deleted) && id <= deleted
}

/// The number of entries not yet delivered to a group, if known. It includes trimmed ones.
pub(super) fn lag(stream: &Stream, group: &Group) -> Option<u64> {
    let added = stream.counters().added;
    let read = match group.read {
        _ if added == 0 => Some(0),
        Some(read) if !has_gap_from(stream, group.last) => Some(read),
        _ => counted_up_to(stream, group.last),
    };
    read.map(|read| added.saturating_sub(read))
}

/// The number of entries that a group has read once it gets this one, if it had read `before`.
pub(super) fn entries_read(stream: &Stream, before: Option<u64>, id: StreamId) -> Option<u64> {
    match before {
        Some(read) if !has_gap_from(stream, id) => Some(read + 1),
        _ => counted_up_to(stream, id),
    }
}
