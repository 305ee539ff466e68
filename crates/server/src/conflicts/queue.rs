//! The records between the event loop, which never waits, and the thread that writes them.
//!
//! The disk threads wait here before their jobs, so that a record is durable before its source is
//! removed (rule 8 in `worker::io`). They do not wait while the file cannot be written: truncating
//! the log is how a full disk recovers. The records then stay here until a retry succeeds.
//!
//! Invariant: the records, including those that are being written, exceed
//! `MAX_QUEUED_CONFLICT_BYTES` by at most one.

use super::segment::Series;
use super::status::count_dropped;
use crate::limits::MAX_QUEUED_CONFLICT_BYTES;
use crate::security::locked;
use observe::metrics::Metrics;
use proto::ids::{ClusterId, NodeId};
use proto::request::conflict_record::{ConflictRecord, Loss};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use worker::io::record_weight_bytes;

/// Records by series, oldest first.
pub(super) type Records = [VecDeque<ConflictRecord>; 2];

/// Shared by the event loop, the disk threads and the HTTP frontend.
#[derive(Debug)]
pub(crate) struct ConflictQueue {
    /// The data directory.
    pub dir: PathBuf,
    /// Whose records these are, once the writer runs.
    pub owner: OnceLock<(ClusterId, NodeId)>,
    pub metrics: Arc<Metrics>,
    state: Mutex<State>,
    changed: Condvar,
    /// The latest push with a `Loss::NotRestored`, until the WAL's thread has waited for it.
    value_push: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    records: Records,
    bytes: usize,
    /// The number of pushes, how many of them a thread waits for, and how many are durable.
    pushed: u64,
    awaited: u64,
    written: u64,
    is_failing: bool,
    is_closed: bool,
}

/// One round of the writer.
#[derive(Debug)]
pub(super) struct Round {
    /// The writer removes the records that it has handled.
    pub records: Records,
    pub is_last: bool,
    bytes: usize,
    pushed: u64,
}

fn weight_bytes(records: &Records) -> usize {
    records.iter().flatten().map(record_weight_bytes).sum()
}

impl ConflictQueue {
    pub(crate) fn new(dir: &Path, metrics: Arc<Metrics>) -> Arc<ConflictQueue> {
        let (owner, state, changed, value_push) = Default::default();
        Arc::new(ConflictQueue { dir: dir.to_owned(), owner, metrics, state, changed, value_push })
    }

    /// Queues records. If there is no room, routine records are dropped first.
    pub(crate) fn push(&self, records: Vec<ConflictRecord>) {
        let mut state = locked(&self.state);
        let mut dropped = [0; 2];
        state.pushed += 1;
        for record in records {
            let series = Series::of(&record);
            while series == Series::Lost
                && state.bytes >= MAX_QUEUED_CONFLICT_BYTES
                && let Some(routine) = state.records[Series::Routine as usize].pop_front()
            {
                state.bytes -= record_weight_bytes(&routine);
                dropped[Series::Routine as usize] += 1;
            }
            // The writer may be holding the routine records, so they get only half of the room.
            let limit_bytes = MAX_QUEUED_CONFLICT_BYTES / if series == Series::Lost { 1 } else { 2 };
            if state.bytes >= limit_bytes {
                dropped[series as usize] += 1;
                continue;
            }
            if matches!(record.loss, Loss::NotRestored(_)) {
                self.value_push.store(state.pushed, Ordering::Release);
            }
            state.bytes += record_weight_bytes(&record);
            state.records[series as usize].push_back(record);
        }
        if state.bytes >= MAX_QUEUED_CONFLICT_BYTES / 16 {
            state.awaited = state.pushed;
            self.changed.notify_all();
        }
        self.metrics.conflicts.queued_bytes.set(state.bytes as i64);
        for series in Series::ALL {
            count_dropped(&self.metrics, series, dropped[series as usize]);
        }
    }

    /// Waits until the records so far are durable, unless the file cannot be written or the time is
    /// up. Returns whether they are.
    pub(crate) fn flush(&self, timeout: Duration) -> bool {
        let state = locked(&self.state);
        let pushed = state.pushed;
        self.wait_for(state, pushed, timeout)
    }

    /// Waits until the values that the tentative journal may release are durable, unless the file
    /// cannot be written. Usually this takes no lock.
    pub(crate) fn flush_values(&self) {
        if let push @ 1.. = self.value_push.swap(0, Ordering::Acquire) {
            self.wait_for(locked(&self.state), push, Duration::MAX);
        }
    }

    fn wait_for(&self, mut state: MutexGuard<'_, State>, push: u64, timeout: Duration) -> bool {
        if state.written < push {
            state.awaited = state.awaited.max(push);
            self.changed.notify_all();
        }
        let is_pending = |state: &mut State| state.written < push && !state.is_failing;
        let waited = self.changed.wait_timeout_while(state, timeout, is_pending);
        waited.unwrap_or_else(PoisonError::into_inner).0.written >= push
    }

    /// Makes the writer exit after one more round.
    pub(crate) fn close(&self) {
        locked(&self.state).is_closed = true;
        self.changed.notify_all();
    }

    /// Takes all records after `delay`, or as soon as they are awaited.
    pub(super) fn begin_round(&self, delay: Duration) -> Round {
        let is_idle =
            |state: &mut State| !state.is_closed && (state.is_failing || state.awaited <= state.written);
        let waited = self.changed.wait_timeout_while(locked(&self.state), delay, is_idle);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        let records = std::mem::take(&mut state.records);
        Round { records, is_last: state.is_closed, bytes: state.bytes, pushed: state.pushed }
    }

    /// Puts back the records that remain after a failure.
    pub(super) fn end_round(&self, round: Round) {
        let left_bytes = weight_bytes(&round.records);
        let mut state = locked(&self.state);
        for (mut left, queued) in round.records.into_iter().zip(&mut state.records) {
            left.append(queued);
            *queued = left;
        }
        state.bytes -= round.bytes - left_bytes;
        state.is_failing = left_bytes > 0;
        if !state.is_failing {
            state.written = round.pushed;
        }
        self.metrics.conflicts.queued_bytes.set(state.bytes as i64);
        self.metrics.conflicts.failing.set(i64::from(state.is_failing));
        self.changed.notify_all();
    }

    /// Releases the waiting threads after the writer has panicked.
    pub(super) fn abandon(&self) {
        locked(&self.state).is_failing = true;
        self.metrics.conflicts.failing.set(1);
        self.changed.notify_all();
    }
}
