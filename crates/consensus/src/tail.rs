//! The in-memory part of a group's log. The library reads it through `Storage`, which cannot fail
//! (`docs/internals/consensus.md`, rule 12).
//!
//! It holds the entries above a compaction point, in our own type. The library can read them
//! immediately; they become durable with the next WAL batch, which is written elsewhere. When the
//! library requests a snapshot, it gets only the metadata of the applied state.
//! `group::snapshot_transfer` sends the content.
//!
//! A follower's new entries are slices of the frames that carried them. An entry that stays for
//! long is copied, so that it does not keep a whole frame in memory.

use super::{InitialState, translate};
use bytes::Bytes;
use proto::ids::{LogIndex, Term};
use proto::peer::{Configuration, ConsensusEntry, SnapshotPoint};
use raft::eraftpb::{Entry, HardState as RaftHardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};
use std::collections::VecDeque;
use std::ops::Range;
use storage::log::HardState;

/// The log of one replica in memory.
#[derive(Clone)]
pub(super) struct Tail {
    hard_state: RaftHardState,
    /// The last entry that was dropped, and its term.
    compacted: (u64, u64),
    entries: VecDeque<ConsensusEntry>,
    bytes: usize,
    /// The entries that are copied next, if they are still here then.
    aging: Range<u64>,
    /// The ticks since the last copy.
    age_ticks: u32,
    /// The point up to which the state machine has applied.
    applied: SnapshotPoint,
    /// Whether the library's appends have entries, so that a test can compare them with ours.
    #[cfg(test)]
    pub(super) fills_appends: bool,
}

/// The memory that an entry takes beside its payload.
const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The capacity that is retained after a burst, in entries.
const KEPT_ROOM_ENTRIES: usize = 128;
/// An entry may share the memory of its frame for between one and two times this many ticks.
const SHARED_TICKS: u32 = 8;

fn weight(entry: &ConsensusEntry) -> usize {
    entry.data.len() + entry.context.len() + ENTRY_OVERHEAD_BYTES
}

impl Tail {
    /// Moves the entries out of `initial`, which the replica keeps for its lifetime.
    pub(super) fn new(initial: &mut InitialState) -> Tail {
        let mut tail = Tail {
            hard_state: RaftHardState::default(),
            compacted: (initial.point.index.0, initial.point.term.0),
            entries: VecDeque::new(),
            bytes: 0,
            aging: 0..0,
            age_ticks: 0,
            applied: initial.point.clone(),
            #[cfg(test)]
            fills_appends: false,
        };
        for entry in std::mem::take(&mut initial.entries) {
            tail.push(entry);
        }
        tail.aging = tail.last() + 1..tail.last() + 1;
        tail.set_durable_hard_state(initial.hard_state);
        tail
    }

    fn set_durable_hard_state(&mut self, stored: HardState) {
        let applied = self.applied.index.0;
        let last = self.last();
        assert!(applied <= last, "the log ends at {last}, below the applied state at {applied}");
        self.hard_state.term = stored.term.0.max(self.applied.term.0);
        self.hard_state.vote = stored.vote.0;
        self.hard_state.commit = stored.commit.0.max(applied).min(last);
    }

    pub(super) fn last(&self) -> u64 {
        self.compacted.0 + self.entries.len() as u64
    }

    /// The term of an entry, if it is here or was the last to be dropped.
    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        match index.checked_sub(self.compacted.0)? {
            0 => Some(self.compacted.1),
            nth => self.entries.get(nth as usize - 1).map(|entry| entry.term.0),
        }
    }

    /// The entry with this index, which must be here.
    pub(super) fn entry(&self, index: u64) -> &ConsensusEntry {
        &self.entries[(index - self.compacted.0 - 1) as usize]
    }

    /// The entries with these indexes, which must be here.
    pub(super) fn range(
        &self,
        indexes: Range<u64>,
    ) -> impl ExactSizeIterator<Item = &ConsensusEntry> + Clone {
        let at = |index: u64| (index - self.compacted.0 - 1) as usize;
        self.entries.range(at(indexes.start)..at(indexes.end))
    }

    /// The index after the first of these entries that fit into `max_bytes`, and their size. One
    /// always fits. They must be here.
    pub(super) fn fitting(&self, indexes: Range<u64>, max_bytes: usize) -> (u64, usize) {
        let mut end = indexes.start;
        let mut bytes = 0;
        for entry in self.range(indexes) {
            if bytes > 0 && bytes + weight(entry) > max_bytes {
                break;
            }
            end += 1;
            bytes += weight(entry);
        }
        (end, bytes)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn point(&self) -> &SnapshotPoint {
        &self.applied
    }

    /// The payloads of the entries that are not applied, up to this index.
    pub(super) fn unapplied(&self, last: LogIndex) -> impl Iterator<Item = &[u8]> {
        let at = |index: u64| (index.saturating_sub(self.compacted.0) as usize).min(self.entries.len());
        let first = self.applied.index.0;
        self.entries.range(at(first)..at(last.0.max(first))).map(|entry| &entry.data[..])
    }

    pub(super) fn set_applied(&mut self, index: LogIndex, term: Term) {
        assert!(index >= self.applied.index, "applied went back from {} to {index}", self.applied.index);
        self.applied.index = index;
        self.applied.term = term;
    }

    pub(super) fn set_configuration(&mut self, configuration: Configuration) {
        self.applied.configuration = configuration;
    }

    /// Appends an entry. It replaces those from its index on.
    pub(super) fn push(&mut self, entry: ConsensusEntry) {
        let index = entry.index.0;
        assert!(
            index > self.compacted.0 && index <= self.last() + 1,
            "entry {index} does not follow a log of {} to {}",
            self.compacted.0,
            self.last()
        );
        if self.last() >= index {
            instruments::marks::reached(instruments::marks::Mark::TailReplaced);
            let replaced = self.entries.drain((index - self.compacted.0 - 1) as usize..);
            self.bytes -= replaced.map(|entry| weight(&entry)).sum::<usize>();
            self.aging = self.aging.start.min(index)..self.aging.end.min(index);
        }
        self.bytes += weight(&entry);
        self.entries.push_back(entry);
    }

    /// Drops all entries, because a received snapshot replaces them.
    pub(super) fn restore(&mut self, point: SnapshotPoint) {
        self.entries.clear();
        self.bytes = 0;
        self.compacted = (point.index.0, point.term.0);
        self.applied = point;
    }

    /// The last entry that has been here for at least `SHARED_TICKS`.
    pub(super) fn last_old(&self) -> LogIndex {
        LogIndex(self.aging.start.saturating_sub(1))
    }

    /// Drops the oldest entries, up to `index` or until at most `kept_bytes` are left.
    pub(super) fn compact(&mut self, index: LogIndex, kept_bytes: usize) {
        while self.compacted.0 < index.0 && self.bytes > kept_bytes {
            let Some(entry) = self.entries.pop_front() else { break };
            self.bytes -= weight(&entry);
            self.compacted = (entry.index.0, entry.term.0);
        }
        let room = self.entries.len().max(KEPT_ROOM_ENTRIES);
        if self.entries.capacity() > 4 * room {
            self.entries.shrink_to(room);
        }
    }

    /// Gives old entries their own memory. Called once per tick.
    pub(super) fn detach_old_entries(&mut self) {
        self.age_ticks += 1;
        if self.age_ticks < SHARED_TICKS {
            return;
        }
        let end = self.last() + 1;
        for index in self.aging.start.max(self.compacted.0 + 1)..self.aging.end.min(end) {
            let data = &mut self.entries[(index - self.compacted.0 - 1) as usize].data;
            *data = Bytes::copy_from_slice(data);
        }
        self.aging = self.aging.end.min(end)..end;
        self.age_ticks = 0;
    }

    /// Drops the entries that are not durable, before a replica is restarted.
    pub(super) fn keep_durable(&mut self, hard_state: HardState, durable_last: LogIndex) {
        while self.last() > durable_last.0.max(self.applied.index.0) {
            let Some(dropped) = self.entries.pop_back() else { break };
            self.bytes -= weight(&dropped);
        }
        self.set_durable_hard_state(hard_state);
    }
}

impl Storage for Tail {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState {
            hard_state: self.hard_state.clone(),
            conf_state: translate::configuration_out(&self.applied.configuration),
        })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.compacted.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        assert!(
            high <= self.last() + 1,
            "entries up to {high} were requested, but the log ends at {}",
            self.last()
        );
        let is_for_append = context.can_async();
        #[cfg(test)]
        let is_for_append = is_for_append && !self.fills_appends;
        if is_for_append {
            // The library's appends are empty, because `replication` sends entries.
            return Ok(Vec::new());
        }
        let max_bytes = max_size.into().unwrap_or(u64::MAX);
        let skip = usize::try_from(low - self.compacted.0 - 1).expect("within memory");
        let take = usize::try_from(high.saturating_sub(low)).expect("within memory");
        let mut found = Vec::with_capacity(take.min(1024));
        let mut bytes = 0_u64;
        for entry in self.entries.iter().skip(skip).take(take) {
            bytes += weight(entry) as u64;
            if !found.is_empty() && bytes > max_bytes {
                break;
            }
            found.push(translate::entry_out(entry.clone()));
        }
        Ok(found)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let missing =
            if index < self.compacted.0 { StorageError::Compacted } else { StorageError::Unavailable };
        self.term_at(index).ok_or(Error::Store(missing))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.compacted.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        if self.applied.index.0 < request_index {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = super::empty_snapshot();
        snapshot.clone_from(&translate::snapshot_out(&self.applied));
        Ok(snapshot)
    }
}

#[cfg(debug_assertions)]
impl Tail {
    pub(super) fn check_invariants(&self) {
        let (mut index, mut term) = self.compacted;
        let mut bytes = 0;
        for entry in &self.entries {
            assert!(
                entry.index.0 == index + 1 && entry.term.0 >= term,
                "entry {index} has the wrong successor"
            );
            index = entry.index.0;
            term = entry.term.0;
            bytes += weight(entry);
        }
        assert_eq!(self.bytes, bytes, "a log has miscounted its bytes");
        assert!(
            self.term_at(self.applied.index.0) == Some(self.applied.term.0),
            "the log does not continue the applied state"
        );
    }
}
