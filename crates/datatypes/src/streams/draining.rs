//! Finds out whether XREAD or XREADGROUP without COUNT would leave entries to a later call.
//!
//! On its own, such a call returns what fits, and its client calls again. The rest of a transaction
//! or script may instead rely on having read everything, and delete the stream.

use super::counted_bytes;
use crate::collection::borrow;
use proto::limits::{MAX_COLLECTION_REPLY_BYTES, MAX_POPPED_BYTES};
use proto::ops::{Read, Step, StreamCursor, StreamRead, StreamWrite, Write};
use proto::scaling::Limit;
use proto::values::stream_id::StreamId;
use storage::state::{EntryView, ShardState, Stream};

/// What a stream's name and a deleted entry count as.
const EMPTY_BYTES: usize = 64;

/// The entries that a step would return, as far as they have been counted.
struct Room {
    left_bytes: usize,
    entries: usize,
}

impl Room {
    fn new(bytes: usize) -> Room {
        Room { left_bytes: Limit::StreamRead.of(bytes), entries: 0 }
    }

    /// Counts entries of these sizes. Returns whether all fit. The first one always does.
    fn takes(&mut self, sizes: impl Iterator<Item = usize>) -> bool {
        for bytes in sizes {
            if bytes > self.left_bytes && self.entries > 0 {
                return false;
            }
            self.left_bytes = self.left_bytes.saturating_sub(bytes);
            self.entries += 1;
        }
        self.left_bytes = self.left_bytes.saturating_sub(EMPTY_BYTES);
        true
    }
}

fn sizes_after(stream: &Stream, id: StreamId) -> impl Iterator<Item = usize> {
    let first = id.next().map_or(stream.len(), |next| stream.place(next));
    stream.range(first..usize::MAX).map(|entry| counted_bytes(&entry))
}

fn size_of(entry: Option<EntryView<'_>>) -> usize {
    entry.map_or(EMPTY_BYTES, |entry| counted_bytes(&entry))
}

/// Whether the reply could lack entries. A missing stream or group counts as empty.
pub(crate) fn is_cut_short(state: &ShardState, step: &Step) -> bool {
    if let Step::Read(Read::Stream(StreamRead::Read { keys, after, .. })) = step {
        let mut room = Room::new(MAX_COLLECTION_REPLY_BYTES);
        return !keys.iter().zip(after).all(|(key, after)| {
            let Ok(Some(stream)) = borrow(state, key) else { return true };
            match after {
                StreamCursor::After(id) => room.takes(sizes_after(stream, *id)),
                StreamCursor::Last => room.takes(
                    stream.range(stream.len().saturating_sub(1)..usize::MAX).map(|it| counted_bytes(&it)),
                ),
                StreamCursor::End => true,
            }
        });
    }
    let Step::Write(Write::Stream(StreamWrite::ReadGroup { keys, after, group, consumer, no_ack, .. })) =
        step
    else {
        return false;
    };
    let claim = no_ack.options();
    // After a claim, new entries are delivered only while half of the room is left.
    let mut room = Room::new(if claim.is_some() { MAX_POPPED_BYTES / 2 } else { MAX_POPPED_BYTES });
    let now_ms = state.last().wall_ms();
    !keys.iter().zip(after).all(|(key, after)| {
        let Ok(Some(stream)) = borrow(state, key) else { return true };
        let Some(group) = stream.group(group) else { return true };
        if let Some(after) = after {
            let Some(held) = group.consumer(consumer).map(|it| it.pending_ids()) else { return true };
            let ids = held.range(held.partition_point(|id| id <= after)..usize::MAX);
            return room.takes(ids.map(|id| size_of(stream.get(*id))));
        }
        let idle = group.claim_queue().take_while(|given| {
            claim.is_some_and(|claim| given.claimable_in_ms(claim.min_idle_ms, now_ms) == 0)
        });
        room.takes(idle.map(|given| size_of(stream.get(given.id))).chain(sizes_after(stream, group.last)))
    })
}
