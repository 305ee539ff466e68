//! Takes snapshots of local groups, so that the WAL can be truncated and startup stays short.
//!
//! Snapshots are taken one at a time. Freezing the state costs a few hundred pointers. Jobs on the
//! bulk lane write it in pieces while clients are served. The node then records the snapshot in the
//! WAL, and removes the previous file once that record is durable.
//!
//! A snapshot is due when the log since the last one is larger than the state, so snapshots write
//! no more than the log did. It is also due when a group pins the oldest WAL segment, or
//! when its entries would take long to replay (`replay_work`).
//!
//! If most of the data is as in the group's last full snapshot, the file is a delta of that one.
//! The first snapshot after a start or a transfer is full.
//!
//! Deletions add little to the log, so neither rule frees their disk space on an idle node. A
//! periodic check does: it replaces snapshots that hold more than twice the group's current data.
//!
//! See `snapshot_pace` for rate limiting, and `snapshot_transfer` for transfers between nodes.

pub(crate) mod point_in_time;
pub(crate) mod replay_work;
pub(crate) mod snapshot_pace;

pub use point_in_time::{CapturedState, PointInTimeSnapshot, StoredFile};
pub use snapshot_pace::{LogPressure, is_bloated, reused_log_bytes, spare_bytes};

use crate::Group;
use crate::limits::MAX_LOG_BYTES_FOR_UPLOADS;
use crate::snapshots::replay_work::ReplayWork;
use crate::snapshots::snapshot_pace::PIECES_PER_TICK;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::limits::VALUE_CHUNK_BYTES;
use proto::peer::SnapshotPoint;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::disk::DiskOp;
use storage::log::Record;
use storage::snapshot::{self, Base, SnapshotWriter};
use storage::state::LazyFree;
use worker::disk::SharedLog;

/// Each file costs fsyncs, however small it is. So for this many ticks after a snapshot, the
/// minimum log size for the next is multiplied by the number of ticks left.
const REST_TICKS: u64 = 8;
/// The time between two checks for disk space that new snapshots would free.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(30);

struct InProgress {
    group: GroupId,
    point: SnapshotPoint,
    writer: SnapshotWriter,
    /// Its description, unless it is a delta.
    full: Option<Base>,
    data_bytes: u64,
    /// The work of the entries that it contains.
    applied_work: u64,
    /// The time of its last entry.
    last: Timestamp,
    /// Whether its next piece waits for a tick.
    is_paused: bool,
    paced_pieces: u64,
}

/// The files of a group's durable snapshot.
#[derive(Default)]
struct Stored {
    /// Its last entry.
    index: LogIndex,
    /// That of its base, if it is a delta.
    base: Option<LogIndex>,
    /// The full one among them, if this start has written it.
    full: Option<Base>,
    /// The size of the data in them.
    data_bytes: u64,
}

impl Stored {
    fn files(&self) -> impl Iterator<Item = LogIndex> {
        self.base.into_iter().chain([self.index])
    }
}

/// Groups that need a snapshot so that the WAL can be truncated.
#[derive(Clone, Copy, Debug, Default)]
pub struct UrgentSnapshots {
    /// The tentative journal has outgrown the data. Its oldest entry can be dropped once this group
    /// has a snapshot.
    pub outbox: Option<GroupId>,
    /// This group pins the oldest segment of a WAL that is above its limit.
    pub oldest_segment: Option<GroupId>,
}

/// This node's durable snapshots, and the one in progress.
#[derive(Default)]
pub struct Snapshots {
    in_progress: Option<InProgress>,
    rest_ticks: u64,
    replay_work: ReplayWork,
    stored: SmallMap<GroupId, Stored>,
    /// Groups whose next snapshot frees disk space, and when they were chosen.
    reclaiming: Vec<GroupId>,
    reclaimed_at: Mono,
    /// Files to remove once the WAL batch that records their successors is durable.
    retiring: Vec<(GroupId, LogIndex)>,
    /// Slots that were held for a snapshot, to be freed.
    remains: LazyFree,
}

impl Snapshots {
    /// Begins with the snapshots that were found at the start. `groups` have their states.
    pub fn new(
        marks: &BTreeMap<GroupId, LogIndex>,
        bases: &BTreeMap<GroupId, LogIndex>,
        groups: &GroupMap<Group>,
        now: Mono,
    ) -> Snapshots {
        let stored = marks.iter().map(|(id, index)| {
            let data_bytes = groups.get(id).map_or(0, |group| group.machine.bytes());
            // Up to half of a base may be outdated.
            let data_bytes = if bases.contains_key(id) { 2 * data_bytes } else { data_bytes };
            (*id, Stored { index: *index, base: bases.get(id).copied(), full: None, data_bytes })
        });
        Snapshots { stored: stored.collect(), reclaimed_at: now, ..Snapshots::default() }
    }

    /// Records that a group has just installed a snapshot.
    pub fn installed(&mut self, group: &Group) {
        self.replay_work.save(group.id, group.applied_work);
        if let Some(stored) = self.stored.get_mut(&group.id) {
            stored.data_bytes = group.machine.bytes();
        }
    }

    /// The estimated time that a restart would spend on slow entries of these groups.
    pub fn replay_work(&self, groups: &GroupMap<Group>) -> Duration {
        groups.values().map(|group| Duration::from_nanos(self.replay_work.of(group))).sum()
    }

    /// Chooses the groups whose next snapshot frees disk space, once in each interval. These are
    /// the groups that have shrunk, or all groups if the log is far larger than the data.
    pub fn plan_reclaiming(&mut self, groups: &GroupMap<Group>, is_log_bloated: bool, now: Mono) {
        if now - self.reclaimed_at < RECLAIM_INTERVAL || !self.reclaiming.is_empty() {
            return;
        }
        self.reclaimed_at = now;
        let frees_space = |(id, group): &(&GroupId, &Group)| {
            is_log_bloated
                || self.stored.get(id).is_some_and(|stored| stored.data_bytes > 2 * group.machine.bytes())
        };
        self.reclaiming = groups.iter().filter(frees_space).map(|(id, _)| *id).collect();
    }

    /// The last entry that a group's durable snapshot contains; 0 if it has none.
    pub fn durable(&self, group: GroupId) -> LogIndex {
        self.stored.get(&group).map_or(LogIndex(0), |stored| stored.index)
    }

    /// Whether a group's durable snapshot needs the file with this index.
    pub fn needs_file(&self, group: GroupId, index: LogIndex) -> bool {
        self.stored.get(&group).is_some_and(|stored| stored.files().any(|file| file == index))
    }

    /// The group whose snapshot is being written.
    pub fn group_being_written(&self) -> Option<GroupId> {
        self.in_progress.as_ref().map(|in_progress| in_progress.group)
    }

    /// Begins a snapshot if one is due. The caller then calls `next_piece`. A group whose received
    /// snapshot is being written (`occupied`) waits, because both would write one file.
    pub fn begin_if_due(
        &mut self,
        groups: &GroupMap<Group>,
        log: &SharedLog,
        min_log_bytes: u64,
        pressing: UrgentSnapshots,
        allows_deltas: bool,
        occupied: impl Fn(GroupId) -> bool,
    ) -> bool {
        if self.in_progress.is_some() {
            return false;
        }
        let min_log_bytes = min_log_bytes.saturating_mul(self.rest_ticks.max(1));
        self.rest_ticks = self.rest_ticks.saturating_sub(1);
        let grown = groups
            .iter()
            .filter(|(id, group)| log.bytes_since_snapshot(**id) > min_log_bytes.max(group.machine.bytes()))
            .max_by_key(|(id, _)| log.bytes_since_snapshot(**id))
            .map(|(id, _)| *id);
        let costly = self.replay_work.due(groups);
        // The tentative journal comes first. It waits for a group that may have little log itself,
        // so others would always be chosen before it.
        let urgent = [pressing.outbox, costly, grown, pressing.oldest_segment].into_iter().flatten();
        let due = urgent.chain(std::iter::from_fn(|| self.reclaiming.pop())).find_map(|id| {
            let group = groups.get(&id)?;
            let durable = self.stored.get(&id).map_or(LogIndex(0), |stored| stored.index);
            let may = !group.replica_ref().frozen() && !occupied(id) && group.applied() > durable;
            // A snapshot would have to encode large values on their way in one step.
            let may_await_uploads =
                log.bytes_since_snapshot(id) < group.machine.bytes() + MAX_LOG_BYTES_FOR_UPLOADS;
            let is_staging = group.shard().is_some_and(|shard| {
                shard.is_staging() || may_await_uploads && shard.uploads().bytes() >= VALUE_CHUNK_BYTES as u64
            });
            (may && !is_staging).then_some((id, group))
        });
        let Some((id, group)) = due else { return false };
        let point = group.point();
        let frozen = group.machine.freeze();
        let base = if allows_deltas {
            self.stored.get_mut(&id).and_then(|stored| stored.full.as_mut())
        } else {
            None
        };
        let (data_bytes, base) =
            base.and_then(|base| Some((base.admit_delta(&frozen.slots)?, &*base))).unzip();
        let full = base.is_none().then(|| Base::new(point.index, &frozen.slots));
        let writer = SnapshotWriter::after(base, id, point.clone(), frozen.slots, frozen.tables);
        let data_bytes = data_bytes.unwrap_or(0).max(group.machine.bytes());
        let last = group.machine.last();
        self.in_progress = Some(InProgress {
            group: id,
            point,
            writer,
            full,
            data_bytes,
            applied_work: group.applied_work,
            last,
            is_paused: false,
            paced_pieces: 0,
        });
        true
    }

    /// A piece is written. Returns whether the next one waits for a tick.
    pub fn pause(&mut self) -> bool {
        self.in_progress.as_mut().is_some_and(|in_progress| {
            in_progress.paced_pieces += 1;
            in_progress.is_paused =
                in_progress.paced_pieces.is_multiple_of(PIECES_PER_TICK) && !in_progress.writer.has_ended();
            in_progress.is_paused
        })
    }

    /// The file is complete. Pauses if it has a shard's entries after the node's cut, because a
    /// restart rebuilds the earlier versions from the log. Returns whether it does.
    pub fn await_cut(&mut self, cut: Timestamp) -> bool {
        self.in_progress.as_mut().is_some_and(|in_progress| {
            in_progress.is_paused = in_progress.group != GroupId::METADATA && in_progress.last > cut;
            in_progress.is_paused
        })
    }

    /// Ends a pause. Returns whether there was one; the caller then calls `next_piece`.
    pub fn resume(&mut self) -> bool {
        self.in_progress.as_mut().is_some_and(|in_progress| std::mem::take(&mut in_progress.is_paused))
    }

    /// The next piece to write. `None` when the file is complete; the caller then calls `finished`.
    pub fn next_piece(&mut self, groups: &GroupMap<Group>) -> Option<Vec<DiskOp>> {
        let writer = &mut self.in_progress.as_mut()?.writer;
        let ops = writer.next(self.replay_work.next_piece_bytes(groups));
        self.remains.absorb(writer.lazy_free());
        ops
    }

    /// Memory that is no longer needed here, to be freed.
    pub fn lazy_free(&mut self) -> &mut LazyFree {
        &mut self.remains
    }

    /// Gives up the snapshot, because there is no space for the file. Returns the operations that
    /// remove the incomplete file.
    pub fn abandon(&mut self) -> Vec<DiskOp> {
        let Some(mut in_progress) = self.in_progress.take() else { return Vec::new() };
        let ops = in_progress.writer.abandon();
        self.remains.absorb(in_progress.writer.lazy_free());
        ops
    }

    /// The file is durable. Records the snapshot in the log, and returns its group and index.
    pub fn finished(&mut self, log: &mut SharedLog) -> Option<(GroupId, LogIndex)> {
        let InProgress {
            group,
            point: SnapshotPoint { index, term, .. },
            full,
            data_bytes,
            applied_work,
            ..
        } = self.in_progress.take()?;
        self.rest_ticks = REST_TICKS;
        self.replay_work.save(group, applied_work);
        log.push(Record::SnapshotMark { group, index, term, reset: false });
        let stored = if full.is_some() {
            Stored { index, base: None, full, data_bytes }
        } else {
            reached(Mark::DeltaWritten);
            let full = self
                .stored
                .get_mut(&group)
                .and_then(|stored| stored.full.take())
                .expect("a delta has a base");
            Stored { index, base: Some(full.index()), full: Some(full), data_bytes }
        };
        self.replace(group, Some(stored));
        Some((group, index))
    }

    /// A group has received a snapshot, whose file the current WAL batch records.
    pub fn supersede(&mut self, group: GroupId, index: LogIndex) {
        self.replace(group, Some(Stored { index, ..Stored::default() }));
    }

    /// Retires the snapshot of a replica whose deletion is recorded in the current WAL batch.
    pub fn forget(&mut self, group: GroupId) {
        self.replay_work.save(group, 0);
        self.replace(group, None);
    }

    fn replace(&mut self, group: GroupId, stored: Option<Stored>) {
        assert!(
            self.group_being_written() != Some(group),
            "the snapshot of group {group} could lose its base"
        );
        let old = match stored {
            Some(stored) => self.stored.insert(group, stored),
            None => self.stored.remove(&group),
        };
        let Some(old) = old else { return };
        for index in old.files() {
            if !self.needs_file(group, index) {
                self.retiring.push((group, index));
                if old.base == Some(index) {
                    reached(Mark::DeltaMerged);
                }
            }
        }
    }

    /// The operations that remove old files, for when the WAL batch that is closed now is durable.
    pub fn take_retiring(&mut self) -> Vec<DiskOp> {
        let retiring = std::mem::take(&mut self.retiring);
        retiring.into_iter().flat_map(|(group, index)| snapshot::remove_ops(group, index)).collect()
    }
}
