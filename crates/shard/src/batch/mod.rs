//! A shard's side of a batch's two-phase commit (`docs/internals/transactions.md`).
//!
//! `BatchPrepare` stores the shard's sub-batch and locks its keys (`locks`). The leader then runs
//! the sub-batch on copies and votes (`trial`). `BatchOutcome` applies or drops the sub-batch; in
//! the home shard, `BatchCommit` does. In between, the leader proposes no entry that accesses a
//! locked key (`group::leader::admission`).
//!
//! Locked keys still expire, so the sub-batch saves the item of a key that is about to. Large
//! values follow their sub-batch in chunks (`staged`).
//!
//! Invariants: a shard holds at most one sub-batch. It stores no sub-batch of a batch up to
//! `decided`, and the home shard commits no such batch.

pub(crate) mod locks;
pub(crate) mod request_ids;
mod saved_items;
mod staged;
pub(crate) mod trial;

use super::ShardMachine;
use super::dedup::ChannelOrder;
use crate::legacy::two_phase::TwoPhase;
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use locks::KeyLocks;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::limits::{MAX_BUSY_MS, VALUE_CHUNK_BYTES};
use proto::log::batch::{BatchCommit, BatchId, SubBatch};
use proto::peer::sequencer::HOME;
use proto::request::key_events::KeyEvents;
use proto::request::outcome::Outcome;
use serde::{Deserialize, Serialize};
use staged::StagedValues;
use std::collections::BTreeMap;
use storage::state::{Item, ItemRef, ShardState, Value};

/// A shard's replicated state about batches.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Batches {
    prepared: Option<Box<PreparedSubBatch>>,
    /// The greatest ID whose outcome is in the log.
    decided: BatchId,
    /// The last sub-batch that was applied here, and when.
    previous: Option<(BatchId, Timestamp)>,
    /// The millisecond of the last entry at which a key or a field expired. It is zero until the
    /// first entry about a batch, because earlier releases do not have this state.
    expired_ms: u64,
    /// In the home shard: each shard's last committed batch, with its commit time. A shard has the
    /// outcomes of the earlier ones, or it could not have prepared this one.
    commits: BTreeMap<GroupId, (BatchId, Timestamp)>,
    /// Transactions without a sequencer. A snapshot has them in a section of their own.
    #[serde(skip)]
    pub(crate) legacy: TwoPhase,
}

/// A sub-batch that waits for its outcome.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PreparedSubBatch {
    /// The newest attempt.
    pub sub_batch: SubBatch,
    /// The time of the first attempt's entry.
    pub locked_at: Timestamp,
    pub locks: KeyLocks,
    /// The items that have expired under the lock, entirely or in some fields, as they were before.
    #[serde(with = "saved_items")]
    pub saved: BTreeMap<Bytes, Item>,
    pub(crate) staged: StagedValues,
    /// The earliest expiry of a locked item that is not saved.
    next_expiry_ms: Option<u64>,
    /// A key may have expired this late before it was locked, so the batch's time must not be
    /// earlier.
    earliest_ms: u64,
    /// The notification classes that were enabled for the newest attempt. The outcome is applied
    /// after the replies, so a client may have changed them by then. Not replicated.
    #[serde(skip)]
    notifications: Option<KeyEvents>,
}

/// What the home shard knows about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchStatus {
    /// It was committed at this time.
    Committed(Timestamp),
    /// It will never commit, or the shard that asks has applied its outcome.
    Aborted,
    /// It may still commit.
    Open,
}

/// The result of an entry about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchProgress {
    /// The entry stored a sub-batch.
    Prepared,
    /// The entry applied this batch's sub-batch, which was committed at this time.
    Applied(BatchId, Timestamp),
    /// The entry dropped this batch's sub-batch.
    Dropped(BatchId),
}

impl Batches {
    /// Whether no entry about a batch was ever applied.
    pub(crate) fn is_unused(&self) -> bool {
        self.expired_ms == 0
    }

    /// The sub-batch that waits for its outcome.
    pub fn prepared(&self) -> Option<&PreparedSubBatch> {
        self.prepared.as_deref()
    }

    /// Adds the staged values of a snapshot to its sub-batch. Returns whether they are valid.
    pub(super) fn restore_staged(&mut self, encoded: &[Bytes]) -> bool {
        self.prepared.as_mut().is_none_or(|prepared| prepared.staged.restore(encoded))
    }

    /// The greatest ID whose outcome is in the log.
    pub fn decided(&self) -> BatchId {
        self.decided
    }

    /// The last batch whose sub-batch was applied here, and when.
    pub fn previous(&self) -> Option<(BatchId, Timestamp)> {
        self.previous
    }

    /// The last batch whose sub-batch was applied here.
    pub fn last_applied(&self) -> BatchId {
        self.previous.map(|(id, _)| id).unwrap_or_default()
    }

    /// In the home shard: the status of a batch, for a shard that holds its sub-batch.
    pub fn status(&self, id: BatchId, shard: GroupId) -> BatchStatus {
        match self.commits.get(&shard) {
            Some((committed, at)) if *committed == id => BatchStatus::Committed(*at),
            _ if id <= self.decided => BatchStatus::Aborted,
            _ => BatchStatus::Open,
        }
    }

    /// Records the expiries of an entry at this time, before they happen.
    pub(super) fn before_expiry(&mut self, state: &ShardState, at: Timestamp) {
        let is_due = |ms: Option<u64>| ms.is_some_and(|ms| ms <= at.wall_ms());
        if self.is_unused() || !is_due(state.next_expiry_ms()) {
            return;
        }
        self.expired_ms = at.wall_ms();
        let Some(prepared) = self.prepared.as_mut().filter(|sub_batch| is_due(sub_batch.next_expiry_ms))
        else {
            return;
        };
        for key in prepared.locks.named() {
            if let Some(item) = state.get(key).filter(|item| is_due(item.changes_at_ms())) {
                reached(Mark::LockedKeyExpired);
                prepared.saved.entry(key.clone()).or_insert_with(|| item.to_item());
            }
        }
        prepared.find_next_expiry(state);
    }

    fn begin_use(&mut self, at: Timestamp) {
        if self.is_unused() {
            self.expired_ms = at.wall_ms().max(1);
        }
    }
}

impl PreparedSubBatch {
    /// The item that a key had when it was locked.
    pub(crate) fn original<'a>(&'a self, state: &'a ShardState, key: &[u8]) -> Option<ItemRef<'a>> {
        self.saved.get(key).map(Item::view).or_else(|| state.get(key))
    }

    fn find_next_expiry(&mut self, state: &ShardState) {
        let unsaved = self.locks.named().iter().filter(|key| !self.saved.contains_key(*key));
        let expiries = unsaved.filter_map(|key| state.get(key)?.changes_at_ms());
        self.next_expiry_ms = state.next_expiry_ms().and_then(|_| expiries.min());
    }
}

impl ShardMachine {
    /// The item of a key as a batch sees it: expiries under the lock have not happened.
    pub fn original(&self, key: &[u8]) -> Option<ItemRef<'_>> {
        match self.batches.prepared() {
            Some(prepared) => prepared.original(&self.state, key),
            None => self.state.get(key),
        }
    }

    /// Whether large values are arriving in chunks, and their batch is not overdue. A snapshot
    /// would have to encode them in one step.
    pub fn is_staging(&self) -> bool {
        self.batches.prepared().is_some_and(|prepared| {
            prepared.staged.bytes() >= VALUE_CHUNK_BYTES as u64
                && self.state.last().wall_ms() < prepared.locked_at.wall_ms() + 2 * MAX_BUSY_MS
        })
    }

    /// Stores a sub-batch, or replaces or extends an earlier attempt.
    pub(super) fn prepare_batch(&mut self, at: Timestamp, sub_batch: SubBatch) -> Option<BatchProgress> {
        let is_allowed = match self.batches.prepared() {
            Some(known) => known.sub_batch.id == sub_batch.id && known.sub_batch.attempt < sub_batch.attempt,
            None => {
                sub_batch.id > self.batches.decided || self.arbitration.planted.is(Planted::PreparesTooLate)
            }
        };
        if !is_allowed || self.batches.legacy.locks_shard() {
            return None; // no leader proposes such a sub-batch
        }
        if let Some(chunk) = &sub_batch.chunk {
            reached(Mark::ChunkStaged);
            let prepared = self.batches.prepared.as_mut()?;
            prepared.staged.add(chunk, sub_batch.attempt == prepared.sub_batch.attempt + 1);
            prepared.sub_batch.attempt = sub_batch.attempt;
            return Some(BatchProgress::Prepared);
        }
        reached(Mark::BatchPrepared);
        self.batches.begin_use(at);
        let new = || Box::new(PreparedSubBatch { locked_at: at, ..PreparedSubBatch::default() });
        let mut prepared = self.batches.prepared.take().unwrap_or_else(new);
        let earlier = prepared.locks.clone();
        prepared.locks.add(&sub_batch);
        if self.batches.expired_ms > sub_batch.time.wall_ms() {
            let may_have_expired = |key: &Bytes| {
                let can_expire =
                    self.state.get(key).is_none_or(|item| matches!(*item.value.open(), Value::Hash(_)));
                can_expire
                    && (self.state.version_of(key) > sub_batch.time || self.state.has_hidden_fields(key))
            };
            if prepared.locks.named().iter().any(|key| !earlier.names(key) && may_have_expired(key)) {
                prepared.earliest_ms = self.batches.expired_ms;
            }
        }
        prepared.sub_batch = sub_batch;
        prepared.staged.discard(self.state.lazy_free());
        prepared.staged = StagedValues::for_sub_batch(&prepared.sub_batch);
        prepared.notifications = Some(self.notifications);
        prepared.find_next_expiry(&self.state);
        self.batches.prepared = Some(prepared);
        Some(BatchProgress::Prepared)
    }

    /// Commits a batch in the home shard, unless its abort came first.
    pub(super) fn commit_batch(&mut self, at: Timestamp, commit: BatchCommit) -> Option<BatchProgress> {
        let BatchCommit { id, participants, outcomes, messages, request_ids } = commit;
        if id <= self.batches.decided {
            reached(Mark::BatchCommitTooLate);
            return self.finish_batch(at, id, None);
        }
        reached(Mark::BatchCommitted);
        // Every sub-batch is then applied after the commit time, so a version shows whether a reply
        // of the batch may have missed it.
        let committed = Timestamp(at.0 - 1);
        let planted = self.arbitration.planted;
        if !planted.is(Planted::ForgottenEarly) {
            for shard in participants {
                self.batches.commits.insert(shard, (id, committed));
            }
        }
        self.batches.commits.insert(HOME, (id, committed));
        if !planted.is(Planted::CommittedIdNotStored) {
            request_ids::remember(&mut self.dedup.ids, at, committed, &request_ids, &outcomes);
        }
        if !planted.is(Planted::AnswersNotKept) {
            for (position, mut outcome) in outcomes {
                if let Outcome::Done { certificate, .. } = &mut outcome {
                    certificate.as_of = committed;
                }
                if self.dedup.place(&position) == ChannelOrder::Next {
                    self.dedup.applied(&position, outcome);
                }
            }
        }
        self.published.extend(messages);
        if planted.is(Planted::HomePartAfterCommit) {
            self.batches.begin_use(at);
            self.batches.decided = id;
            return None;
        }
        self.finish_batch(at, id, Some(committed))
    }

    /// Records a batch's outcome, and applies or drops its sub-batch.
    pub(super) fn finish_batch(
        &mut self,
        at: Timestamp,
        id: BatchId,
        committed: Option<Timestamp>,
    ) -> Option<BatchProgress> {
        self.batches.begin_use(at);
        self.batches.decided = self.batches.decided.max(id);
        self.keep_saved(id);
        let mut prepared = self.batches.prepared.take_if(|prepared| prepared.sub_batch.id == id)?;
        // A forced recovery can lose chunks of a committed sub-batch. The whole sub-batch is lost
        // then.
        let committed = match committed {
            Some(_) if prepared.staged.are_missing(&prepared.sub_batch) => None,
            _ => committed,
        };
        if let Some(committed) = committed {
            // The writes are applied without the history, which has them from the trial run.
            let mut history = self.change_history.take();
            if let Some(history) = &mut history {
                self.record_sub_batch(history, &prepared, committed);
            }
            let notifications = self.notifications;
            self.notifications = prepared.notifications.unwrap_or(notifications);
            self.apply_sub_batch(at, &prepared);
            self.change_history = history;
            self.notifications = notifications;
            self.batches.previous = Some((id, at));
            if prepared.sub_batch.writes().next().is_some() {
                self.arbitration.note_batch(at, committed);
                self.fit_commit_times();
            }
        } else {
            prepared.staged.discard(self.state.lazy_free());
        }
        self.date_expiries(at, &prepared);
        Some(committed.map_or(BatchProgress::Dropped(id), |committed| BatchProgress::Applied(id, committed)))
    }
}

#[cfg(debug_assertions)]
impl Batches {
    pub(super) fn check_invariants(&self, state: &ShardState) {
        assert!(self.last_applied() <= self.decided, "a sub-batch was applied without its outcome");
        for (id, _) in self.commits.values() {
            assert!(*id <= self.decided, "a committed batch could commit again");
        }
        let Some(prepared) = self.prepared() else { return };
        assert!(!self.is_unused(), "a snapshot would omit a prepared sub-batch");
        assert!(prepared.locked_at <= state.last(), "keys are locked ahead of the log");
        prepared.locks.check_invariants(&prepared.sub_batch);
        for key in prepared.saved.keys() {
            assert!(prepared.locks.names(key), "a sub-batch has saved a key that it has not locked");
        }
        for key in prepared.locks.named().iter().filter(|key| !prepared.saved.contains_key(*key)) {
            let Some(expiry_ms) = state.get(key).and_then(ItemRef::changes_at_ms) else { continue };
            let is_noticed = prepared.next_expiry_ms.is_some_and(|next_ms| next_ms <= expiry_ms);
            assert!(is_noticed || state.holds_expiry(), "a locked item could expire without being saved");
        }
    }
}
