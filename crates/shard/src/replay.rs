//! The state of a shard as of a time, for backups and restores.
//!
//! That state is captured before the first entry after the time, which may be inside a compound
//! entry. The sub-batch that waits at that moment belongs to it if the batch was committed by
//! that time. Its keys are locked, so they are added when the sub-batch has its outcome.
//!
//! A running replica applies that rule to its own entries. [`Replay`] applies it to stored ones.

use crate::arbitration::keys_of;
use crate::{Applied, BatchProgress, Frozen, StateMachine};
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::BatchId;
use proto::log::compound_entry;
use proto::log::entry::LogEntry;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Whether the state as of `at` must be captured before this entry, which has the time `comes`.
pub fn ends_before(
    machine: &StateMachine,
    entry: Option<&LogEntry>,
    comes: Timestamp,
    at: Timestamp,
) -> bool {
    comes > at && !machine.awaits_legacy_outcome(entry, at)
}

/// The sub-batch that was waiting when a state was captured.
#[derive(Clone, Debug)]
pub struct PendingSubBatch {
    /// The keys that it writes; `None` if it has locked the whole shard.
    keys: Option<Vec<Bytes>>,
    /// The time of the captured state.
    last: Timestamp,
}

impl PendingSubBatch {
    /// The sub-batch that waits now, if there is one.
    pub fn of(machine: &StateMachine) -> Option<PendingSubBatch> {
        let prepared = machine.as_shard()?.batches().prepared()?;
        let keys = || prepared.sub_batch.writes().flat_map(keys_of).cloned().collect();
        Some(PendingSubBatch { keys: (!prepared.locks.is_whole_shard()).then(keys), last: machine.last() })
    }

    /// Completes the state as of `at`, after the machine has applied the sub-batch's outcome.
    /// Returns whether that is now the machine's whole state.
    pub fn complete(
        &self,
        captured: &mut Frozen,
        at: Timestamp,
        outcome: BatchProgress,
        machine: &StateMachine,
    ) -> bool {
        if !matches!(outcome, BatchProgress::Applied(_, committed) if committed <= at) {
            return false;
        }
        match (&self.keys, machine.as_shard()) {
            (Some(keys), Some(shard)) => captured.copy_keys(shard.state(), keys, self.last),
            // No other write has passed the lock.
            _ => *captured = machine.freeze_for_backup(),
        }
        self.keys.is_none()
    }
}

/// An entry that cannot be applied. The replay is useless afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadEntry {
    /// The latest time whose state does not need the entry.
    pub before: Timestamp,
    /// Whether applying it has panicked. Otherwise it does not decode.
    pub has_panicked: bool,
}

/// A batch whose sub-batch a replay has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedBatch {
    /// Its ID.
    pub id: BatchId,
    /// Its commit time.
    pub committed: Timestamp,
    /// The shards that have a sub-batch. Only the shard of the sequencer knows them.
    pub participants: Option<Vec<GroupId>>,
}

#[derive(Debug)]
enum Stage {
    Running,
    AwaitsOutcome(Frozen, PendingSubBatch),
    Captured(Frozen),
}

/// Applies stored Raft entries to a shard, as far as its state at one time needs them.
#[derive(Debug)]
pub struct Replay {
    machine: StateMachine,
    at: Timestamp,
    stage: Stage,
}

impl Replay {
    /// Begins with a whole state. `None` if that is already later than `at`.
    pub fn new(machine: StateMachine, at: Timestamp) -> Option<Replay> {
        (machine.last() <= at).then_some(Replay { machine, at, stage: Stage::Running })
    }

    /// The state after the last entry that was applied.
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// Whether no later entry can change the state as of its time.
    pub fn is_complete(&self) -> bool {
        matches!(self.stage, Stage::Captured(_)) || self.machine.safe_time() >= self.at
    }

    /// Applies the data of the next Raft entry, and passes on the batches that it completes.
    ///
    /// # Errors
    /// An entry that is needed cannot be applied.
    pub fn apply(&mut self, data: &Bytes, on_batch: &mut dyn FnMut(CommittedBatch)) -> Result<(), BadEntry> {
        for mut entry in compound_entry::entries(data) {
            // A replica ignores such bytes, but here they may be the entry of a newer release.
            if entry.is_none() && !data.is_empty() && !self.is_complete() {
                return Err(BadEntry { before: self.machine.safe_time(), has_panicked: false });
            }
            entry.take_if(|entry| !self.machine.owns_entry(entry));
            self.apply_entry(entry, on_batch)?;
        }
        if let StateMachine::Shard(shard) = &mut self.machine {
            shard.lazy_free().free(usize::MAX);
        }
        drop((self.machine.take_tally(), self.machine.take_published()));
        Ok(())
    }

    /// Applies the sub-batch that waits, if this batch is its own. That stands in for an outcome
    /// which the log lacks.
    ///
    /// # Errors
    /// The sub-batch cannot be applied.
    pub fn commit(&mut self, batch: &CommittedBatch) -> Result<(), BadEntry> {
        let id = batch.id;
        let proposed = batch.committed.next();
        let outcome =
            LogEntry::BatchOutcome { is_awaited: false, proposed, id, committed: Some(batch.committed) };
        if self.waiting_batch() == Some(id) { self.apply_entry(Some(outcome), &mut drop) } else { Ok(()) }
    }

    /// The batch whose sub-batch waits for its outcome.
    pub fn waiting_batch(&self) -> Option<BatchId> {
        Some(self.machine.as_shard()?.batches().prepared()?.sub_batch.id)
    }

    fn apply_entry(
        &mut self,
        mut entry: Option<LogEntry>,
        on_batch: &mut dyn FnMut(CommittedBatch),
    ) -> Result<(), BadEntry> {
        let comes = self.machine.time_of(entry.as_ref());
        if matches!(self.stage, Stage::Running) && ends_before(&self.machine, entry.as_ref(), comes, self.at)
        {
            let captured = self.machine.freeze_for_backup();
            let planted = self.machine.as_shard().map(|shard| shard.arbitration.planted).unwrap_or_default();
            self.stage = match PendingSubBatch::of(&self.machine) {
                Some(sub_batch) if !planted.is(Planted::ReplayDropsPart) => {
                    Stage::AwaitsOutcome(captured, sub_batch)
                }
                _ => Stage::Captured(captured),
            };
        }
        if self.is_complete() && !matches!(self.stage, Stage::Running) {
            return Ok(());
        }
        let participants = match &entry {
            Some(LogEntry::BatchCommit { commit, .. } | LogEntry::IdentifiedCommit { commit, .. }) => {
                Some(commit.participants.clone())
            }
            _ => None,
        };
        // The state before a sub-batch that waits cannot be completed without this entry.
        let before =
            if self.waiting_batch().is_some() { self.machine.safe_time() } else { Timestamp(comes.0 - 1) };
        let applied = catch_unwind(AssertUnwindSafe(|| self.machine.apply_decoded(entry.as_mut())));
        let Applied::Batch(outcome @ (BatchProgress::Applied(..) | BatchProgress::Dropped(_))) =
            applied.map_err(|_| BadEntry { before, has_panicked: true })?
        else {
            return Ok(());
        };
        if let BatchProgress::Applied(id, committed) = outcome {
            on_batch(CommittedBatch { id, committed, participants });
        }
        if let Stage::AwaitsOutcome(captured, sub_batch) = &mut self.stage {
            sub_batch.complete(captured, self.at, outcome, &self.machine);
            self.stage = Stage::Captured(std::mem::take(captured));
        }
        Ok(())
    }

    /// The state as of its time, or as far as the entries have gone. A sub-batch without an outcome
    /// is not in its keys.
    pub fn finish(mut self) -> StateMachine {
        if let Stage::Captured(captured) | Stage::AwaitsOutcome(captured, _) = self.stage {
            let is_restored = self.machine.restore(captured.slots.into_iter().collect(), &captured.tables);
            assert!(is_restored, "a shard cannot decode its own tables");
        }
        self.machine
    }
}
