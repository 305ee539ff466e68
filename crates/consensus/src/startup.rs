//! Passes a log that is too long for memory through a replica, before the replica's first input.
//!
//! The replica is created without entries. It gets the older ones in pieces, and drops them once
//! they are applied. `Replica::finish_replay` then starts it again from the applied state, as from
//! a snapshot.
//!
//! Invariant: until then the replica gets no message or tick, and no work is taken from it. It
//! lacks entries that it has acknowledged, so it must not vote.

use super::{InitialState, Replica};
use proto::ids::{LogIndex, Term};
use proto::peer::{ConsensusEntry, SnapshotPoint};
use std::ops::Range;

impl Replica {
    /// Appends the next entries from the WAL. Returns the indexes to apply: those that the durable
    /// hard state has committed.
    pub fn replay(&mut self, entries: Vec<ConsensusEntry>) -> Range<u64> {
        let log = &mut self.raft.as_mut().expect("a new replica has the library's state").raft.raft_log;
        for entry in entries {
            assert_eq!(entry.index.0, log.store.last() + 1, "replayed entries must be contiguous");
            log.store.push(entry);
        }
        let last = log.store.last();
        log.unstable.offset = last + 1;
        log.persisted = last;
        let first = log.committed + 1;
        if self.poisoned.is_none() {
            log.committed = log.committed.max(self.initial.hard_state.commit.0.min(last));
        }
        let committed = first..log.committed + 1;
        self.refresh_view();
        committed
    }

    /// Starts the replica with its unapplied entries and the `rest` of its log. The state machine
    /// has applied everything up to `index`.
    pub fn finish_replay(&mut self, index: LogIndex, term: Term, rest: Vec<ConsensusEntry>) {
        let unapplied = self.entries(index.0 + 1..self.last_view.last.0 + 1).cloned();
        let entries = unapplied.chain(rest).collect();
        let point = SnapshotPoint { index, term, configuration: self.configuration() };
        *self = Replica::new(InitialState { point, entries, ..self.initial.clone() });
    }
}
