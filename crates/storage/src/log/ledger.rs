//! WAL bookkeeping: the durable state of each group, and which groups still need each segment.
//!
//! Recovery and normal operation both use [`Ledger::apply`], and only for batches that are durable.
//! The ledger holds no entries, only the highest index of each group in each segment.
//!
//! Invariant: `highest` of a segment is never below the highest index that a replay needs from it.
//! Truncation lowers it, because the replacing entries are in a later segment.

use super::record::GroupCheckpoint;
use super::{HardState, LogIndex};
use proto::ids::{GroupId, ReplicaId, Term};
use std::collections::{BTreeMap, VecDeque};

/// The interval between a group's samples, in bytes of entries.
const SAMPLE_BYTES: u64 = 64 * 1024;

/// The change that one record makes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    Entries { group: GroupId, first: LogIndex, last: LogIndex, bytes: u64 },
    HardState { group: GroupId, state: HardState },
    Mark { group: GroupId, index: LogIndex, term: Term, reset: bool },
    ReplicaCreated { group: GroupId, replica: ReplicaId },
    ReplicaRemoved { group: GroupId, replica: ReplicaId },
}

#[derive(Debug, Default)]
pub(super) struct GroupState {
    pub(super) hard_state: Option<HardState>,
    pub(super) mark: Option<(LogIndex, Term)>,
    /// The last index that is in the log or covered by the mark.
    pub(super) last: LogIndex,
    /// The current local replica.
    pub(super) replica: Option<ReplicaId>,
    /// The most recently removed replica.
    pub(super) gone: Option<ReplicaId>,
    /// Bytes of all entries that were ever written.
    written: u64,
    /// The part of `written` that the mark covers.
    covered: u64,
    /// The value of `written` after the entry at each sampled index.
    samples: VecDeque<(LogIndex, u64)>,
}

impl GroupState {
    pub(super) fn mark_index(&self) -> LogIndex {
        self.mark.map_or(LogIndex(0), |(index, _)| index)
    }

    /// Bytes of the entries above the group's newest `mark`, to within 64 KiB. Until that mark is
    /// durable, none count.
    pub(super) fn bytes_since(&self, mark: LogIndex) -> u64 {
        if mark == self.mark_index() { self.written - self.covered } else { 0 }
    }
}

#[derive(Debug)]
pub(super) struct SegmentState {
    pub(super) number: u64,
    pub(super) len_bytes: u64,
    /// Whether the segment may become the spare. False after a rename with an unknown outcome.
    pub(super) recyclable: bool,
    /// For each group, the highest index that a replay needs from this segment.
    pub(super) highest: BTreeMap<GroupId, LogIndex>,
}

impl SegmentState {
    pub(super) fn new(number: u64, len_bytes: u64) -> Self {
        SegmentState { number, len_bytes, recyclable: true, highest: BTreeMap::new() }
    }
}

/// The groups, and the segments from the oldest to the one that is being written.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) groups: BTreeMap<GroupId, GroupState>,
    pub(super) segments: VecDeque<SegmentState>,
}

impl Ledger {
    /// Applies one record of a durable batch in the newest segment.
    pub(super) fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::HardState { group, state } => {
                self.groups.entry(group).or_default().hard_state = Some(state)
            }
            Effect::Entries { group, first, last, bytes } => self.entries(group, first, last, bytes),
            Effect::Mark { group, index, term, reset } => self.mark(group, index, term, reset),
            Effect::ReplicaCreated { group, replica } => {
                self.groups.entry(group).or_default().replica = Some(replica);
            }
            Effect::ReplicaRemoved { group, replica } => {
                self.groups.insert(group, GroupState { gone: Some(replica), ..GroupState::default() });
                for segment in &mut self.segments {
                    segment.highest.remove(&group);
                }
            }
        }
    }

    fn entries(&mut self, group: GroupId, first: LogIndex, last: LogIndex, bytes: u64) {
        let state = self.groups.entry(group).or_default();
        if first <= state.last {
            let keep = LogIndex(first.0 - 1);
            while state.samples.back().is_some_and(|(index, _)| *index > keep) {
                state.samples.pop_back();
            }
            for segment in &mut self.segments {
                if let Some(highest) = segment.highest.get_mut(&group) {
                    *highest = keep.min(*highest);
                }
            }
            self.drop_covered(group);
        }
        let state = self.groups.get_mut(&group).expect("inserted above");
        state.last = last;
        state.written += bytes;
        if state.written - state.samples.back().map_or(state.covered, |(_, written)| *written) >= SAMPLE_BYTES
        {
            state.samples.push_back((last, state.written));
        }
        self.segments.back_mut().expect("a segment to write to").highest.insert(group, last);
    }

    fn mark(&mut self, group: GroupId, index: LogIndex, term: Term, reset: bool) {
        let state = self.groups.entry(group).or_default();
        state.mark = Some((index, term));
        if reset || index >= state.last {
            state.last = index;
            state.covered = state.written;
            state.samples.clear();
            for segment in &mut self.segments {
                segment.highest.remove(&group);
            }
            return;
        }
        while let Some((_, written)) = state.samples.front().filter(|(at, _)| *at <= index) {
            state.covered = *written;
            state.samples.pop_front();
        }
        self.drop_covered(group);
    }

    /// Removes a group from the segments in which its mark covers everything.
    fn drop_covered(&mut self, group: GroupId) {
        let covered = self.groups[&group].mark_index();
        for segment in &mut self.segments {
            if segment.highest.get(&group).is_some_and(|highest| *highest <= covered) {
                segment.highest.remove(&group);
            }
        }
    }

    /// Applies one group of the oldest segment's checkpoint.
    pub(super) fn begin_with(&mut self, checkpoint: &GroupCheckpoint) {
        let state = self.groups.entry(checkpoint.group).or_default();
        state.hard_state = checkpoint.hard_state;
        state.mark = checkpoint.mark;
        state.last = checkpoint.last;
        state.replica = checkpoint.replica;
        state.gone = checkpoint.gone;
    }

    /// The checkpoint of a new segment.
    pub(super) fn checkpoints(&self) -> impl Iterator<Item = GroupCheckpoint> {
        self.groups.iter().map(|(group, state)| GroupCheckpoint {
            group: *group,
            hard_state: state.hard_state,
            mark: state.mark,
            last: state.last,
            replica: state.replica,
            gone: state.gone,
        })
    }

    /// Whether the oldest segment is no longer needed. The newest one always is.
    pub(super) fn oldest_is_free(&self) -> bool {
        self.segments.len() > 1 && self.segments[0].highest.is_empty()
    }

    /// Returns the group whose `mark` is furthest behind its entries in the oldest segment, and the
    /// index of the last of those entries.
    pub(super) fn oldest_is_pinned_by(
        &self,
        mark: impl Fn(GroupId) -> LogIndex,
    ) -> Option<(GroupId, LogIndex)> {
        let behind = |(group, highest): &(GroupId, LogIndex)| highest.0.saturating_sub(mark(*group).0);
        let held = self.segments.front()?.highest.iter().map(|(group, highest)| (*group, *highest));
        held.rev().filter(|held| behind(held) > 0).max_by_key(behind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_mark_unpins_the_segment_and_resets_the_byte_count() {
        let mut ledger = Ledger::default();
        ledger.segments.push_back(SegmentState::new(1, 4_096));
        let group = GroupId(1);
        let other = GroupId(2);
        let first = LogIndex(1);
        ledger.apply(Effect::Entries { group, first, last: LogIndex(9), bytes: 900 });
        ledger.apply(Effect::Entries { group: other, first, last: LogIndex(3), bytes: 300 });
        let pin = |ledger: &Ledger, mark: u64| {
            ledger.oldest_is_pinned_by(|of| if of == group { LogIndex(mark) } else { LogIndex(0) })
        };
        assert_eq!(pin(&ledger, 0), Some((group, LogIndex(9))));
        assert_eq!(pin(&ledger, 9), Some((other, LogIndex(3))));
        assert_eq!(ledger.groups[&group].bytes_since(LogIndex(0)), 900);
        assert_eq!(ledger.groups[&group].bytes_since(LogIndex(9)), 0);
        ledger.apply(Effect::Mark { group, index: LogIndex(9), term: Term(1), reset: false });
        ledger.apply(Effect::Entries { group, first: LogIndex(10), last: LogIndex(10), bytes: 100 });
        assert_eq!(ledger.groups[&group].bytes_since(LogIndex(9)), 100);
    }
}
