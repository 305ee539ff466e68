//! Merges the tentative journals of several workers into the single journal in the WAL.
//!
//! Each worker numbers its own entries from 1 and sets its own mark. The first worker assigns each
//! entry its index in the WAL's journal. Startup distributes the entries to the workers again, by
//! shard.
//!
//! Invariant: the WAL's mark is before every entry that some worker has not released.

use crate::disk::shared_log::journal_entry::{JOURNAL, JournalEntry};
use crate::siblings::Layout;
use proto::ids::{CoreId, GroupId, LogIndex};
use proto::peer::ConsensusEntry;
use std::collections::VecDeque;
use storage::log::{Record, RecoveredGroup};

/// Maps each worker's journal indexes to those in the WAL.
pub struct Journals {
    /// The newest entry in the log.
    newest: LogIndex,
    cores: Vec<CoreJournal>,
}

/// Where the entries of one worker are.
#[derive(Clone, Default)]
struct CoreJournal {
    mark: LogIndex,
    /// For each entry above the mark its index in the log, and its bytes.
    entries: VecDeque<(LogIndex, u64)>,
    bytes: u64,
}

impl CoreJournal {
    fn add(&mut self, entry: &ConsensusEntry) {
        self.entries.push_back((entry.index, entry.data.len() as u64));
        self.bytes += entry.data.len() as u64;
    }
}

impl Journals {
    /// Splits the recovered journal, and returns the journal of each worker.
    pub fn split(found: RecoveredGroup, layout: Layout) -> (Option<Journals>, Vec<RecoveredGroup>) {
        if layout.is_alone() {
            return (None, vec![found]);
        }
        let newest = found.mark.unwrap_or_default().0;
        let mut journals = Journals { newest, cores: vec![CoreJournal::default(); layout.count()] };
        let mut per_core = vec![RecoveredGroup::default(); layout.count()];
        for entry in found.entries {
            // An invalid entry goes to the first worker, which then fails to start.
            let shard = postcard::from_bytes::<JournalEntry>(&entry.data).ok().and_then(|kept| kept.shard());
            let core = shard.map_or(CoreId::FIRST, |id| layout.core_of(id)).index();
            journals.newest = entry.index;
            journals.cores[core].add(&entry);
            let index = LogIndex(per_core[core].entries.len() as u64 + 1);
            per_core[core].entries.push(ConsensusEntry { index, ..entry });
        }
        (Some(journals), per_core)
    }

    /// Translates a worker's record to the indexes of the WAL.
    pub(super) fn merge(&mut self, core: CoreId, mut record: Record) -> Record {
        let journal = &mut self.cores[core.index()];
        match &mut record {
            Record::Entries { group: JOURNAL, entries } => {
                for entry in entries {
                    self.newest.0 += 1;
                    entry.index = self.newest;
                    journal.add(entry);
                }
            }
            Record::SnapshotMark { group: JOURNAL, index, .. } => {
                let released = journal.entries.drain(..(index.0 - journal.mark.0) as usize);
                journal.bytes -= released.map(|(_, bytes)| bytes).sum::<u64>();
                journal.mark = *index;
                let oldest = self.cores.iter().filter_map(|journal| journal.entries.front()).min();
                *index = oldest.map_or(self.newest, |(oldest, _)| LogIndex(oldest.0 - 1));
            }
            _ => {}
        }
        record
    }

    /// The mark of a core, and the bytes of its entries since.
    pub(super) fn grown(&self, core: CoreId) -> (LogIndex, u64) {
        (self.cores[core.index()].mark, self.cores[core.index()].bytes)
    }

    /// Translates the pin on the oldest WAL segment to this worker's indexes. `None` if only other
    /// workers' journals pin it.
    pub(super) fn pin(&self, core: CoreId, id: GroupId, last: LogIndex) -> Option<(GroupId, LogIndex)> {
        if id != JOURNAL {
            return Some((id, last));
        }
        let journal = &self.cores[core.index()];
        let count = journal.entries.partition_point(|(index, _)| *index <= last);
        (count > 0).then_some((id, LogIndex(journal.mark.0 + count as u64)))
    }
}

#[cfg(debug_assertions)]
impl Journals {
    /// `mark` is that of the journal in the WAL.
    pub(super) fn check_invariants(&self, mark: LogIndex) {
        for journal in &self.cores {
            let mut previous = mark;
            let mut bytes = 0;
            for (index, entry_bytes) in &journal.entries {
                assert!(previous < *index && *index <= self.newest, "the WAL has released a worker's entry");
                previous = *index;
                bytes += entry_bytes;
            }
            assert_eq!(journal.bytes, bytes, "a worker's journal is miscounted");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ids::Term;
    use proto::peer::EntryKind;

    fn entry(index: u64, group: u32) -> ConsensusEntry {
        let data = postcard::to_vec(&JournalEntry::Handed(GroupId(group), 7)).unwrap().into();
        ConsensusEntry {
            index: LogIndex(index),
            term: Term(0),
            kind: EntryKind::Normal,
            data,
            context: Bytes::new(),
        }
    }

    #[test]
    fn wal_keeps_entries_that_any_worker_needs() {
        let first = CoreId(0);
        let second = CoreId(1);
        let entries = vec![entry(11, 1), entry(12, 2), entry(13, 1)];
        let found =
            RecoveredGroup { mark: Some((LogIndex(10), Term(0))), entries, ..RecoveredGroup::default() };
        let (journals, per_core) = Journals::split(found, Layout { me: first, last: second, shards: 2 });
        assert_eq!(per_core[0].entries, [entry(1, 2)]);
        assert_eq!(per_core[1].entries, [entry(1, 1), entry(2, 1)]);

        let mut journals = journals.unwrap();
        let added = |index| Record::Entries { group: JOURNAL, entries: vec![entry(index, 2)] };
        let mark = |index| Record::SnapshotMark {
            group: JOURNAL,
            index: LogIndex(index),
            term: Term(0),
            reset: false,
        };
        assert_eq!(journals.merge(first, added(2)), added(14));
        assert_eq!(journals.merge(second, mark(1)), mark(11), "the older of 12 and 13 counts");
        assert_eq!(journals.merge(second, mark(2)), mark(11));
        assert_eq!(journals.pin(second, JOURNAL, LogIndex(13)), None);
        assert_eq!(journals.pin(first, JOURNAL, LogIndex(13)), Some((JOURNAL, LogIndex(1))));
        assert_eq!(journals.merge(first, mark(1)), mark(13));
        assert_eq!(journals.merge(first, mark(2)), mark(14));
        assert_eq!(journals.grown(first), (LogIndex(2), 0));
    }
}
