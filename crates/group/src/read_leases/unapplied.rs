//! The keys that a holder's unapplied entries name, and the time that they will reach.
//!
//! For each hash of a key, a table has the newest entry that names such a key. Nothing is removed:
//! a cell stops counting when its entry is applied. Entries are decoded when a read arrives, and
//! only if they are still unapplied then. A collision only sends a read to the leader.
//!
//! Invariant: the table describes the log of one term, in which no entry is replaced.

use crate::limits::NAMED_KEY_CELLS;
use consensus::Replica;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, Term};
use proto::log::compound_entry;
use proto::log::entry::LogEntry;
use proto::peer::{ConsensusEntry, EntryKind};
use shard::named_keys::{Named, name_keys};
use xxhash_rust::xxh3::xxh3_64;

/// The keys that the unapplied entries of a replica name, and the time that they will reach.
#[derive(Debug)]
pub(super) struct Unapplied {
    term: Term,
    /// The replica's applied index at the last scan.
    applied: LogIndex,
    /// The last entry that was scanned, and the commit timestamp that it will get.
    scanned: LogIndex,
    time: Timestamp,
    /// The newest entry that names any key, and the newest that names all.
    names_any: LogIndex,
    names_all: LogIndex,
    cells: [LogIndex; NAMED_KEY_CELLS],
}

impl Default for Unapplied {
    fn default() -> Unapplied {
        let (term, applied, scanned, time, names_any, names_all) = Default::default();
        Unapplied {
            term,
            applied,
            scanned,
            time,
            names_any,
            names_all,
            cells: [LogIndex(0); NAMED_KEY_CELLS],
        }
    }
}

impl Unapplied {
    /// Adds the replica's new entries. `applied_time` is the time of its applied state.
    #[inline]
    pub(super) fn scan(&mut self, replica: &Replica, applied_time: Timestamp, planted: Planted) {
        let view = replica.view();
        if self.term != view.term && !planted.is(Planted::ScanSurvivesTerm) {
            *self = Unapplied { term: view.term, ..Unapplied::default() };
        }
        debug_assert!(self.scanned <= view.last, "the table has entries that the log has lost");
        self.applied = view.applied;
        if self.scanned <= view.applied {
            self.scanned = view.applied;
            self.time = applied_time;
        }
        let last = if planted.is(Planted::HolderIgnoresUncommitted) { view.committed } else { view.last };
        if self.scanned < last {
            for entry in replica.entries(self.scanned.0 + 1..last.0 + 1) {
                self.add(entry, planted);
            }
        }
    }

    /// Whether an unapplied entry may change this key.
    #[inline]
    pub(super) fn names(&self, key: &[u8]) -> bool {
        self.names_any > self.applied && self.names_all.max(self.cells[cell_of(key)]) > self.applied
    }

    /// The commit timestamp that the last entry has, or will get.
    pub(super) fn time(&self) -> Timestamp {
        self.time
    }

    #[inline(never)]
    fn add(&mut self, raft_entry: &ConsensusEntry, planted: Planted) {
        let index = raft_entry.index;
        let data =
            if raft_entry.kind == EntryKind::Normal { raft_entry.data.clone() } else { bytes::Bytes::new() };
        for entry in compound_entry::entries(&data) {
            self.time = entry.as_ref().map_or(Timestamp::ZERO, LogEntry::proposed).max(self.time.next());
            let named = match &entry {
                Some(LogEntry::BatchPrepare { .. }) if planted.is(Planted::PrepareNamesNoKeys) => continue,
                Some(entry) => name_keys(entry, |key| {
                    self.cells[cell_of(key)] = index;
                    self.names_any = index;
                }),
                None => Named::All,
            };
            if named == Named::All {
                self.names_all = index;
                self.names_any = index;
            }
        }
        self.scanned = index;
    }
}

#[inline]
fn cell_of(key: &[u8]) -> usize {
    xxh3_64(key) as usize % NAMED_KEY_CELLS
}
