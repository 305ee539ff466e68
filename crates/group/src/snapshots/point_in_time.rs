//! A point-in-time snapshot of a group, kept for a backup.
//!
//! Every replica applies the same entries. So each captures the same state when it reaches the
//! first entry after the requested time, and any of them can serve it. Freezing the state costs a
//! few hundred pointers; data that changes afterwards uses memory twice until the snapshot is
//! released, or moved to a file.
//!
//! `shard::replay` has the rule for what belongs in it.
//!
//! The server's backup commands read it, and `node/disk/point_in_time.rs` controls its lifetime.

use crate::{Group, GroupContext};
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::log::entry::LogEntry;
use proto::peer::SnapshotPoint;
use shard::arbitration::Verdict;
use shard::replay::{PendingSubBatch, ends_before};
use shard::{Applied, BatchProgress, Frozen};
use std::fmt::Debug;
use std::sync::Arc;
use storage::state::LazyFree;

/// The progress of a point-in-time snapshot.
#[derive(Clone, Debug)]
pub enum PointInTimeSnapshot {
    /// The group waits for the first entry after the time.
    Wanted(Timestamp),
    /// The group was already past the time, or a received snapshot moved it past.
    Missed(Timestamp),
    /// The state is captured, except for a sub-batch that waits for its outcome.
    AwaitsOutcome(Box<CapturedState>, PendingSubBatch),
    /// The state as of the time.
    Kept(Box<CapturedState>),
}

/// The state of a group as of one time.
#[derive(Clone, Debug)]
pub struct CapturedState {
    /// The time.
    pub at: Timestamp,
    /// The last entry in it, and the configuration of the group.
    pub point: SnapshotPoint,
    /// The state. It is empty once it is `stored`.
    pub content: Frozen,
    /// The state, after the driver has moved it to a file.
    pub stored: Option<StoredState>,
    /// The number of tentative writes that were accepted by that time and resolved later.
    pub resolved_later: u64,
}

/// The snapshot file of a captured state, which only the driver reads.
pub trait StoredFile: Debug + Send + Sync {
    /// Up to `max_bytes` from an offset on; none at the end.
    ///
    /// # Errors
    /// Why the file cannot be read.
    fn read(&self, offset: u64, max_bytes: usize) -> Result<Bytes, String>;
}

/// A captured state that no longer takes memory.
#[derive(Clone, Debug)]
pub struct StoredState {
    /// Its file, which lasts as long as this.
    pub file: Arc<dyn StoredFile>,
    keys: u64,
    digest: u128,
}

impl CapturedState {
    /// The number of keys.
    pub fn keys(&self) -> u64 {
        self.stored.as_ref().map_or_else(|| self.content.keys(), |stored| stored.keys)
    }

    /// The digest of the state.
    pub fn digest(&self) -> u128 {
        self.stored.as_ref().map_or_else(|| self.content.digest(), |stored| stored.digest)
    }

    /// Replaces the state by its file, and returns it to be freed.
    pub(crate) fn store(&mut self, file: Arc<dyn StoredFile>) -> Frozen {
        self.stored = Some(StoredState { file, keys: self.keys(), digest: self.digest() });
        std::mem::take(&mut self.content)
    }
}

impl PointInTimeSnapshot {
    /// The requested time.
    pub fn at(&self) -> Timestamp {
        match self {
            PointInTimeSnapshot::Wanted(at) | PointInTimeSnapshot::Missed(at) => *at,
            PointInTimeSnapshot::AwaitsOutcome(kept, _) | PointInTimeSnapshot::Kept(kept) => kept.at,
        }
    }
}

impl Group {
    /// Requests the state at this time. The request is missed if the group is already past it.
    pub fn request_point_in_time(&mut self, at: Timestamp) {
        if self.point_in_time_snapshots.iter().all(|snapshot| snapshot.at() != at) {
            self.point_in_time_snapshots.push(if self.machine.last() > at {
                PointInTimeSnapshot::Missed(at)
            } else {
                PointInTimeSnapshot::Wanted(at)
            });
        }
    }

    /// Captures the state for each request whose time is before the next entry.
    pub(crate) fn capture_point_in_time(
        &mut self,
        next: LogIndex,
        entry: Option<&LogEntry>,
        ctx: &GroupContext<'_>,
    ) {
        for position in 0..self.point_in_time_snapshots.len() {
            let PointInTimeSnapshot::Wanted(at) = self.point_in_time_snapshots[position] else { continue };
            let comes = if ctx.facts.planted().is(Planted::CaptureByOwnClock) {
                Timestamp::from_wall_ms(ctx.facts.now.wall_ms)
            } else {
                self.machine.time_of(entry)
            };
            if ends_before(&self.machine, entry, comes, at) {
                let index = LogIndex(next.0 - 1);
                let point = SnapshotPoint { index, ..self.point() };
                let content = self.machine.freeze_for_backup();
                let kept = Box::new(CapturedState { at, point, content, stored: None, resolved_later: 0 });
                self.point_in_time_snapshots[position] = match PendingSubBatch::of(&self.machine) {
                    Some(sub_batch) => PointInTimeSnapshot::AwaitsOutcome(kept, sub_batch),
                    None => PointInTimeSnapshot::Kept(kept),
                };
            }
        }
    }

    /// Keeps the whole current state under the name `at`, as the base of an archive. Unlike the
    /// state as of a time, the next Raft entry can be applied to it.
    pub fn keep_base(&mut self, at: Timestamp, planted: Planted) {
        if self.point_in_time_snapshots.iter().all(|snapshot| snapshot.at() != at) {
            let content = if planted.is(Planted::BaseWithoutStaged) {
                self.machine.freeze_for_backup()
            } else {
                self.machine.freeze()
            };
            let kept = CapturedState { at, point: self.point(), content, stored: None, resolved_later: 0 };
            self.point_in_time_snapshots.push(PointInTimeSnapshot::Kept(Box::new(kept)));
        }
    }

    /// Completes the snapshots that wait for the outcome of the sub-batch, if this was it.
    pub(crate) fn complete_point_in_time(&mut self, progress: BatchProgress) {
        if progress == BatchProgress::Prepared {
            return;
        }
        for position in 0..self.point_in_time_snapshots.len() {
            let PointInTimeSnapshot::AwaitsOutcome(kept, sub_batch) = &self.point_in_time_snapshots[position]
            else {
                continue;
            };
            let mut kept = kept.clone();
            if sub_batch.complete(&mut kept.content, kept.at, progress, &self.machine) {
                kept.point = self.point();
            }
            self.point_in_time_snapshots[position] = PointInTimeSnapshot::Kept(kept);
        }
    }

    /// Counts an entry that resolved a tentative write, in each captured snapshot that is later
    /// than the write.
    pub(crate) fn count_missing_write(&mut self, entry: Option<&LogEntry>, applied: &Applied) {
        for snapshot in &mut self.point_in_time_snapshots {
            if let PointInTimeSnapshot::Kept(kept) | PointInTimeSnapshot::AwaitsOutcome(kept, _) = snapshot
                && let Applied::Tentative { verdict: Verdict::Applied | Verdict::Superseded(_), .. } = applied
                && let Some(LogEntry::Tentative { operation, .. }) = entry
                && operation.time <= kept.at
            {
                kept.resolved_later += 1;
            }
        }
    }

    /// Marks pending requests as missed, because a received snapshot has replaced the state.
    pub(crate) fn miss_point_in_time(&mut self) {
        for snapshot in &mut self.point_in_time_snapshots {
            if !matches!(snapshot, PointInTimeSnapshot::Kept(_)) {
                *snapshot = PointInTimeSnapshot::Missed(snapshot.at());
            }
        }
    }

    /// The snapshots that backups have requested.
    pub fn points_in_time(&self) -> &[PointInTimeSnapshot] {
        &self.point_in_time_snapshots
    }

    /// Replaces the snapshot of this time by its file.
    pub fn store_point_in_time(&mut self, at: Timestamp, file: Arc<dyn StoredFile>, remains: &mut LazyFree) {
        let snapshot = self.point_in_time_snapshots.iter_mut().find(|snapshot| snapshot.at() == at);
        if let Some(PointInTimeSnapshot::Kept(kept)) = snapshot {
            for (_, slot) in kept.store(file).slots {
                remains.take_slot(slot);
            }
        }
    }

    /// Drops the snapshot of this time.
    pub fn release_point_in_time(&mut self, at: Timestamp, remains: &mut LazyFree) {
        for snapshot in self.point_in_time_snapshots.extract_if(.., |snapshot| snapshot.at() == at) {
            if let PointInTimeSnapshot::Kept(kept) = snapshot {
                for (_, slot) in kept.content.slots {
                    remains.take_slot(slot);
                }
            }
        }
    }
}
