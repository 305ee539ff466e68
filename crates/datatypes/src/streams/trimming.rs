//! Which entries MAXLEN and MINID remove, and what that means for the consumer groups.

use super::{NODE_ENTRIES, at_most};
use proto::ops::{References, Trim, TrimStrategy};
use proto::values::stream_id::StreamId;
use std::ops::Range;
use storage::state::{EntryView, Group, Stream};

/// The bytes at which a node of Redis ends, however few entries it has.
const NODE_BYTES: usize = 4_096;
/// If more entries than this are cut off, their memory is freed later.
const FREED_AT_ONCE: usize = 1_024;
/// About so many entries are read in the time of looking one up.
const READ_PER_LOOKUP: usize = 32;

/// How many entries a trim cuts off if it is exact.
fn exact_excess(stream: &Stream, trim: Trim) -> usize {
    match trim.kept {
        TrimStrategy::Newest(kept) => {
            stream.len().saturating_sub(usize::try_from(kept).unwrap_or(usize::MAX))
        }
        TrimStrategy::From(id) => stream.place(id),
    }
}

/// Whether a trim has entries to cut off, or will after one more is added.
pub(super) fn is_at_threshold(stream: &Stream, trim: Trim) -> bool {
    exact_excess(stream, trim) > 0
        || matches!(trim.kept, TrimStrategy::Newest(kept) if kept == stream.len() as u64)
}

/// How many entries a trim cuts off. For an approximate one this reads up to a node of entries.
fn excess(stream: &Stream, trim: Trim) -> usize {
    let all = exact_excess(stream, trim);
    if !trim.roughly.is_on() {
        return all;
    }
    let gone = stream.counters().added.saturating_sub(stream.len() as u64);
    let in_first_node = (gone % NODE_ENTRIES as u64) as usize;
    let allowed = all.min(at_most(trim.limit));
    let whole_nodes = ((in_first_node + allowed) / NODE_ENTRIES * NODE_ENTRIES).saturating_sub(in_first_node);
    let surplus_bytes = || stream.range(whole_nodes..allowed).map(EntryView::content_bytes).sum::<usize>();
    if !trim.roughly.is_legacy() && surplus_bytes() >= NODE_BYTES { allowed } else { whole_nodes }
}

/// Whether a trim may remove too many entries to free them at once.
pub(super) fn is_large(stream: &Stream, trim: Trim) -> bool {
    exact_excess(stream, trim) > FREED_AT_ONCE
        && (trim.roughly.options().is_some() || excess(stream, trim) > FREED_AT_ONCE)
}

/// The entries that a trim removes.
pub(super) struct Cut {
    /// Their indexes, in order.
    runs: Vec<Range<usize>>,
    drops_references: bool,
}

impl Cut {
    /// As in Redis, `~` means only its limit for a trim with DELREF or ACKED.
    pub(super) fn of(stream: &Stream, trim: Trim) -> Cut {
        let references = trim.roughly.options().unwrap_or(References::Keep);
        let limit = if trim.roughly.is_on() { at_most(trim.limit) } else { usize::MAX };
        let first = |count: usize| (count > 0).then_some(0..count).into_iter().collect();
        let runs = match references {
            References::Keep => first(excess(stream, trim)),
            References::Delete => first(exact_excess(stream, trim).min(limit)),
            References::Respect => {
                let end =
                    if let TrimStrategy::From(id) = trim.kept { stream.place(id) } else { stream.len() };
                acknowledged(stream, end, exact_excess(stream, trim).min(limit))
            }
        };
        Cut { runs, drops_references: references == References::Delete }
    }

    /// The number of entries.
    pub(super) fn len(&self) -> usize {
        self.runs.iter().map(Range::len).sum()
    }

    /// Removes the entries from the stream for which they were chosen.
    pub(super) fn apply(self, stream: &mut Stream) {
        for run in self.runs.into_iter().rev() {
            if self.drops_references {
                drop_references(stream, run.end);
            }
            stream.trim_range(run);
        }
    }
}

/// The oldest `most` entries before the index `end` that every group has read and acknowledged.
fn acknowledged(stream: &Stream, end: usize, most: usize) -> Vec<Range<usize>> {
    let read = |group: &Group| group.last.next().map_or(stream.len(), |next| stream.place(next));
    let end = stream.groups().map(read).fold(end, usize::min);
    let mut lists: Vec<_> =
        stream.groups().map(|group| group.pending().iter().map(|it| it.id).peekable()).collect();
    let mut next_pending = |from: StreamId| {
        let heads = lists.iter_mut().filter_map(|ids| {
            while ids.next_if(|id| *id < from).is_some() {}
            ids.peek().copied()
        });
        heads.min()
    };
    let mut runs = Vec::<Range<usize>>::new();
    let mut left = most;
    let mut pending = next_pending(StreamId::ZERO);
    for (at, entry) in stream.range(0..end).enumerate() {
        if pending.is_some_and(|id| id < entry.id) {
            pending = next_pending(entry.id);
        }
        if pending == Some(entry.id) && left > 0 {
            continue;
        }
        // After the last pending entry, no other must be read.
        let count = left.min(if pending.is_none() { end - at } else { 1 });
        match runs.last_mut() {
            _ if count == 0 => {}
            Some(last) if last.end == at => last.end += count,
            _ => runs.push(at..at + count),
        }
        left -= count;
        if left == 0 || pending.is_none() {
            break;
        }
    }
    runs
}

/// Removes the oldest `count` entries from the pending lists. IDs without an entry stay there.
fn drop_references(stream: &mut Stream, count: usize) {
    let (Some(first), Some(last)) = (stream.first().map(|it| it.id), stream.at(count - 1).map(|it| it.id))
    else {
        return;
    };
    let in_cut = |group: &Group| {
        group.place(first)..last.next().map_or(group.pending().len(), |next| group.place(next))
    };
    let pending: usize = stream.groups().map(|group| in_cut(group).len()).sum();
    let listed: Option<Vec<StreamId>> =
        (count / READ_PER_LOOKUP < pending).then(|| stream.range(0..count).map(|entry| entry.id).collect());
    let has_entry = |id: &StreamId| match &listed {
        Some(ids) => ids.binary_search(id).is_ok(),
        None => stream.get(*id).is_some(),
    };
    let of_group = |group: &Group| {
        let ids = group.pending().range(in_cut(group)).map(|pending| pending.id);
        let ids: Vec<_> = ids.filter(has_entry).collect();
        (!ids.is_empty()).then(|| (group.name().clone(), ids))
    };
    for (name, ids) in stream.groups().filter_map(of_group).collect::<Vec<_>>() {
        stream.edit_group(name.as_slice(), |group| {
            for id in ids {
                group.remove_pending(id);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ops::Flag;
    use seeded::Random;
    use storage::state::{Blob, Entry};

    fn id(ms: u64, number: u64) -> StreamId {
        StreamId { ms, number }
    }

    #[test]
    fn a_trim_with_acked_removes_the_oldest_entries_that_no_group_needs() {
        for seed in 0..300 {
            let mut random = Random::new(seed);
            let mut stream = Stream::default();
            for ms in 1..=400 {
                stream.add(Entry::new(id(ms, 0), [].into_iter()));
            }
            let mut some = |below: usize| random.index(below) as u64;
            for name in 0..some(4) {
                let mut group = Group::new(Blob::from(&[name as u8][..]), id(200 + some(250), 0), None);
                let bound = 1 + some(400) as usize;
                for _ in 0..some(60) {
                    group.release(id(some(bound), 0), 1);
                }
                stream.add_group(group);
            }
            for _ in 0..50 {
                stream.remove(id(some(400), 0));
            }
            let length = some(400);
            let from = id(some(400), 0);
            let limit = some(3) * 70;
            for kept in [TrimStrategy::Newest(length), TrimStrategy::From(from)] {
                let mut expected: Vec<StreamId> = stream.iter().map(|entry| entry.id).collect();
                let before = expected.len() as u64;
                let mut removed = 0;
                expected.retain(|id| {
                    let is_needed =
                        stream.groups().any(|it| it.last < *id || it.pending_entry(*id).is_some());
                    let is_excess =
                        if kept == TrimStrategy::From(from) { *id < from } else { before - removed > length };
                    let goes = is_excess && !is_needed && (limit == 0 || removed < limit);
                    removed += u64::from(goes);
                    !goes
                });
                let mut trimmed = stream.clone();
                Cut::of(&stream, Trim { kept, roughly: Flag::Extended(true, References::Respect), limit })
                    .apply(&mut trimmed);
                assert!(trimmed.iter().map(|entry| entry.id).eq(expected), "seed {seed}, {kept:?}");
            }
        }
    }

    #[test]
    fn a_trim_with_delref_leaves_only_the_pending_ids_of_other_entries() {
        // With few pending entries they are looked up, and with many the stream is listed.
        for step in [100, 1] {
            let mut stream = Stream::default();
            for ms in 1..=400 {
                stream.add(Entry::new(id(ms, 0), [].into_iter()));
            }
            let mut group = Group::new(Blob::from(&b"group"[..]), id(400, 0), None);
            let given = (100..=400).step_by(step);
            for ms in given.clone() {
                group.release(id(ms, 0), 1);
            }
            stream.add_group(group);
            _ = stream.remove(id(200, 0));
            let roughly = Flag::Extended(false, References::Delete);
            Cut::of(&stream, Trim { kept: TrimStrategy::From(id(350, 0)), roughly, limit: 0 })
                .apply(&mut stream);
            let left = stream.groups().flat_map(|group| group.pending().iter().map(|it| it.id.ms));
            assert!(left.eq(given.filter(|ms| *ms == 200 || *ms >= 350)), "step {step}");
        }
    }

    #[test]
    fn an_approximate_trim_removes_whole_nodes() {
        let mut stream = Stream::default();
        for ms in 1..=555 {
            stream.add(Entry::new(id(ms, 0), [].into_iter()));
        }
        let trim = |kept, limit| Trim { kept: TrimStrategy::Newest(kept), roughly: Flag::LegacyOn, limit };
        assert_eq!((excess(&stream, trim(500, 0)), excess(&stream, trim(454, 0))), (0, 100));
        assert_eq!((excess(&stream, trim(0, 250)), excess(&stream, trim(0, 0))), (200, 500));
        let from = |ms| Trim { kept: TrimStrategy::From(id(ms, 0)), roughly: false.into(), limit: 0 };
        assert_eq!(excess(&stream, from(10)), 9);
        stream.trim(55);
        assert_eq!((excess(&stream, trim(456, 0)), excess(&stream, trim(455, 0))), (0, 45));
    }
}
