//! The WAL of a running node. The core pushes records, receives disk operations, and reports their
//! completion.
//!
//! Records are encoded when they are pushed, so the queued batch is a single buffer. Sealing adds
//! the header to that buffer and returns the operations. The ledger changes only in
//! [`Log::completed`].
//!
//! A batch that does not fit starts the next segment. The operations are then: obtain a file (the
//! spare or a new one), write the header and checkpoint, **fsync**, write the previous segment's
//! `continuation` record, **fsync**, write the batch, and fsync again. A batch after a checkpoint
//! therefore proves that the checkpoint was durable, which lets recovery distinguish a torn tail
//! from damage.

use super::frame::{self, BLOCK_BYTES, FRAME_HEADER_BYTES, FrameKind};
use super::ledger::{Effect, Ledger, SegmentState};
use super::recover::{self, Tail};
use super::{
    BatchNumber, DeferredEntries, EntryBudget, LogError, LogOwner, LogStatistics, Record, Recovered,
    SegmentSizes, continuation, record, segments,
};
use crate::disk::{Disk, DiskOp};
use bytes::Bytes;
use proto::ids::{GroupId, LogIndex, ReplicaId, Term};
use proto::peer::ConsensusEntry;
use std::collections::BTreeMap;

/// [`Log::pinned_by`] returns a group only if there are more segments than this.
const PIN_AFTER_SEGMENTS: usize = 4;
/// The most room with which the buffer of a batch begins.
const MAX_EXPECTED_BYTES: usize = 4 * 1024 * 1024;

/// The log of one node. See the module `log`.
pub struct Log {
    owner: LogOwner,
    sizes: SegmentSizes,
    /// The durable state of the log.
    ledger: Ledger,
    /// The mark, last index and replicas of each group, including records that are not durable yet.
    heads: BTreeMap<GroupId, GroupHead>,
    /// The next batch: room for its header, then its records.
    queued: Vec<u8>,
    /// The room with which that buffer begins.
    expected_bytes: usize,
    queued_effects: Vec<Effect>,
    flight: Option<InFlightBatch>,
    sealed: BatchNumber,
    tail: Tail,
    /// The bytes of the spare file, if there is one.
    spare_bytes: Option<u64>,
    /// Whether the newest batch is empty. If so, it proves that the previous batch was durable.
    is_capped: bool,
    /// Whether the disk has space for another zero-filled file.
    may_prepare: bool,
    /// How many released segments of the largest size are reserved as later spares. Reusing one
    /// saves writing its zeros.
    reserved: u64,
    reuse_limit_bytes: u64,
    maintenance: Option<Maintenance>,
    statistics: LogStatistics,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct GroupHead {
    mark: LogIndex,
    last: LogIndex,
    /// The current local replica.
    replica: Option<ReplicaId>,
    /// The most recently removed replica.
    gone: Option<ReplicaId>,
}

impl GroupHead {
    /// Whether the group has no entries and no mark. Its entries may then start at any index.
    fn is_empty(&self) -> bool {
        self.mark.0 == 0 && self.last.0 == 0
    }
}

/// A sealed batch whose job has not ended.
struct InFlightBatch {
    number: BatchNumber,
    effects: Vec<Effect>,
    /// The segment that the batch begins, if any.
    begins: Option<SegmentState>,
}

/// The maintenance job in progress.
enum Maintenance {
    Prepare { len_bytes: u64 },
    Recycle(SegmentState),
    Reserve(SegmentState),
    Remove(SegmentState),
    RemoveReserved,
}

impl Log {
    /// Opens the log, or creates an empty one, and truncates a torn tail. Blocking.
    ///
    /// # Errors
    /// [`LogError`].
    pub fn open(disk: &mut dyn Disk, owner: &LogOwner) -> Result<(Log, Recovered), LogError> {
        Log::open_sized(disk, owner, SegmentSizes::default())
    }

    /// [`Log::open`] with segments of other sizes.
    ///
    /// # Errors
    /// [`LogError`].
    ///
    /// # Panics
    /// Unless the sizes are multiples of 4 KiB, at least 8 KiB, and in ascending order.
    pub fn open_sized(
        disk: &mut dyn Disk,
        owner: &LogOwner,
        sizes: SegmentSizes,
    ) -> Result<(Log, Recovered), LogError> {
        let unlimited = EntryBudget { bytes: usize::MAX, exempt: &[] };
        Log::open_within(disk, owner, sizes, unlimited).map(|(log, recovered, _)| (log, recovered))
    }

    /// [`Log::open_sized`] with bounded memory: the entries within `budget`, and one segment.
    ///
    /// # Errors
    /// [`LogError`].
    ///
    /// # Panics
    /// As [`Log::open_sized`] does.
    pub fn open_within(
        disk: &mut dyn Disk,
        owner: &LogOwner,
        sizes: SegmentSizes,
        budget: EntryBudget<'_>,
    ) -> Result<(Log, Recovered, DeferredEntries), LogError> {
        let multiples =
            sizes.first_bytes.is_multiple_of(BLOCK_BYTES) && sizes.largest_bytes.is_multiple_of(BLOCK_BYTES);
        assert!(
            multiples && sizes.first_bytes >= 2 * BLOCK_BYTES && sizes.largest_bytes >= sizes.first_bytes,
            "{sizes:?}"
        );
        let opened = recover::open(disk, owner, &sizes, budget)?;
        let heads = opened.ledger.groups.iter().map(|(group, entry)| {
            let mark = entry.mark_index();
            let last = entry.last;
            (*group, GroupHead { mark, last, replica: entry.replica, gone: entry.gone })
        });
        let log = Log {
            owner: *owner,
            sizes,
            heads: heads.collect(),
            ledger: opened.ledger,
            queued: Vec::new(),
            expected_bytes: 0,
            queued_effects: Vec::new(),
            flight: None,
            sealed: BatchNumber(0),
            tail: opened.tail,
            spare_bytes: opened.spare_bytes,
            is_capped: false,
            may_prepare: true,
            reserved: 0,
            reuse_limit_bytes: 0,
            maintenance: None,
            statistics: LogStatistics::default(),
        };
        Ok((log, opened.recovered, opened.deferred))
    }

    /// Queues a record for the next batch.
    ///
    /// # Panics
    /// * If entries leave a gap after the group's last index, or start at or below its mark.
    /// * If a mark moves backward, or exceeds the last index without a reset.
    /// * If a replica is created while one exists, or its number is not above that of a removed
    ///   one.
    /// * If a removed replica is not the current one.
    pub fn push(&mut self, record: Record) {
        match record {
            Record::Entries { group, entries } => self.push_entries(group, entries.iter()),
            Record::HardState { group, state } => {
                self.heads.entry(group).or_default();
                record::encode_hard_state(self.queue(), group, &state);
                self.queued_effects.push(Effect::HardState { group, state });
            }
            Record::SnapshotMark { group, index, term, reset } => self.push_mark(group, index, term, reset),
            Record::ReplicaCreated { group, replica } => {
                let head = self.heads.entry(group).or_default();
                let is_new = head.gone.is_none_or(|gone| gone.number() < replica.number());
                assert!(
                    head.replica.is_none() && is_new,
                    "group {group}: cannot create replica {replica} after {head:?}"
                );
                head.replica = Some(replica);
                record::encode_replica_created(self.queue(), group, replica);
                self.queued_effects.push(Effect::ReplicaCreated { group, replica });
            }
            Record::ReplicaRemoved { group, replica } => {
                let head = self.heads.entry(group).or_default();
                assert_eq!(
                    head.replica,
                    Some(replica),
                    "group {group}: cannot remove a replica that does not exist"
                );
                *head = GroupHead { gone: Some(replica), ..GroupHead::default() };
                record::encode_replica_removed(self.queue(), group, replica);
                self.queued_effects.push(Effect::ReplicaRemoved { group, replica });
            }
        }
    }

    /// The most recently removed replica of a group, durable or not.
    pub fn gone(&self, group: GroupId) -> Option<ReplicaId> {
        self.heads.get(&group)?.gone
    }

    /// The current local replica of a group, durable or not.
    pub fn replica(&self, group: GroupId) -> Option<ReplicaId> {
        self.heads.get(&group)?.replica
    }

    /// Like [`Log::push`] of [`Record::Entries`], but it borrows the entries.
    ///
    /// # Panics
    /// As [`Log::push`].
    pub fn push_entries<'a>(
        &mut self,
        group: GroupId,
        entries: impl ExactSizeIterator<Item = &'a ConsensusEntry> + Clone,
    ) {
        let first = entries.clone().next().expect("entries to push").index;
        let last = LogIndex(first.0 + entries.len() as u64 - 1);
        let contiguous = (first.0..).zip(entries.clone()).all(|(index, entry)| entry.index.0 == index);
        assert!(contiguous, "group {group}: entries {first} to {last} are not contiguous");
        assert!(
            entries.clone().is_sorted_by_key(|entry| entry.term),
            "group {group}: terms decrease in entries {first} to {last}"
        );
        let head = self.heads.entry(group).or_default();
        assert!(
            head.mark < first && (first.0 <= head.last.0 + 1 || head.is_empty()),
            "group {group}: entries from {first} do not follow {head:?}"
        );
        head.last = last;
        let queue = self.queue();
        let before = queue.len();
        record::encode_entries(queue, group, first, entries);
        let bytes = (queue.len() - before) as u64;
        match self.queued_effects.last_mut() {
            // The journal pushes its entries one by one.
            Some(Effect::Entries { group: of, last: end, bytes: sum, .. })
                if *of == group && end.0 + 1 == first.0 =>
            {
                *end = last;
                *sum += bytes;
            }
            _ => self.queued_effects.push(Effect::Entries { group, first, last, bytes }),
        }
    }

    fn push_mark(&mut self, group: GroupId, index: LogIndex, term: Term, reset: bool) {
        let head = self.heads.entry(group).or_default();
        let fits = index >= head.mark && (reset || index <= head.last);
        assert!(fits, "group {group}: a mark at {index} (reset: {reset}) does not fit {head:?}");
        head.mark = index;
        head.last = if reset { index } else { head.last };
        record::encode_mark(self.queue(), group, index, term, reset);
        self.queued_effects.push(Effect::Mark { group, index, term, reset });
    }

    /// The queue. It has room for the batch's header before the first record.
    fn queue(&mut self) -> &mut Vec<u8> {
        if self.queued.is_empty() {
            self.queued.reserve_exact(self.expected_bytes);
            self.queued.resize(FRAME_HEADER_BYTES, 0);
        }
        &mut self.queued
    }

    /// Whether records are queued.
    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Whether damage to the newest batch could be mistaken for a torn write, and no other batch is
    /// about to follow it. The core then calls [`Log::cap`].
    pub fn wants_cap(&self) -> bool {
        let has_room = self.tail.offset + BLOCK_BYTES <= self.tail.len_bytes;
        !self.is_capped && !self.in_flight() && !self.has_queued() && has_room
    }

    /// Queues an empty batch. Once its write has started, recovery treats an invalid batch before
    /// it as damage, never as a torn tail.
    pub fn cap(&mut self) {
        self.queue();
    }

    /// Whether the queued records do not fit into the current segment.
    pub fn needs_segment(&self) -> bool {
        self.tail.offset + frame::padded(self.queued.len() as u64) > self.tail.len_bytes
    }

    /// Whether a batch is sealed and not yet completed.
    pub fn in_flight(&self) -> bool {
        self.flight.is_some()
    }

    /// Turns all queued records into one batch. Returns the operations for one job on `Lane::Log`,
    /// the last of which is an fsync. `None` while a batch is in flight, or if nothing is queued.
    pub fn seal(&mut self) -> Option<(BatchNumber, Vec<DiskOp>)> {
        if self.in_flight() || !self.has_queued() {
            return None;
        }
        let room = frame::padded(self.queued.len() as u64) as usize;
        // Large and small batches alternate, so the expected size falls slowly.
        self.expected_bytes = room.max(self.expected_bytes * 7 / 8).min(MAX_EXPECTED_BYTES);
        let needs_segment = self.needs_segment();
        let mut batch = std::mem::take(&mut self.queued);
        let mut ops = Vec::new();
        let begins = needs_segment.then(|| self.begin_segment(room as u64, &mut ops));
        let salt = frame::salt(&self.owner, self.tail.number);
        self.tail.checksum = frame::finish_frame(
            &mut batch,
            salt,
            FrameKind::Records,
            self.tail.next_sequence,
            self.tail.checksum,
        );
        let file = segments::segment_name(self.owner.core, self.tail.number);
        ops.push(DiskOp::Write { file: file.clone(), offset: self.tail.offset, data: Bytes::from(batch) });
        ops.push(DiskOp::Sync { file });
        self.is_capped = self.queued_effects.is_empty();
        self.tail.next_sequence += 1;
        self.tail.offset += room as u64;
        self.sealed = BatchNumber(self.sealed.0 + 1);
        self.statistics.batches += 1;
        self.statistics.bytes += room as u64;
        self.statistics.syncs += 1;
        let as_many = Vec::with_capacity(self.queued_effects.len());
        let effects = std::mem::replace(&mut self.queued_effects, as_many);
        self.flight = Some(InFlightBatch { number: self.sealed, effects, begins });
        Some((self.sealed, ops))
    }

    /// Begins a new segment with room for a frame of `frame_bytes`, and moves the tail there.
    fn begin_segment(&mut self, frame_bytes: u64, ops: &mut Vec<DiskOp>) -> SegmentState {
        let core = self.owner.core;
        let number = self.tail.number + 1;
        let checkpoint = segments::checkpoint_frame(&self.ledger);
        let needed_bytes = BLOCK_BYTES + frame::padded(checkpoint.len() as u64) + frame_bytes;
        let file = segments::segment_name(core, number);
        let len_bytes = match self.spare_bytes.take_if(|spare| *spare >= needed_bytes) {
            Some(spare) => {
                ops.push(DiskOp::Rename { from: segments::spare_name(core), to: file.clone() });
                spare
            }
            None => {
                // Every write waits for these zeros. If the other lane is behind, the disk is busy,
                // and a small segment bridges the time until the spare is ready.
                let is_behind = self.maintenance.is_some();
                let usual_bytes = if is_behind { self.sizes.first_bytes } else { self.sizes.of(number) };
                let len_bytes = needed_bytes.max(usual_bytes);
                ops.push(DiskOp::CreateZeroed { file: file.clone(), len_bytes });
                ops.push(DiskOp::Sync { file: file.clone() });
                ops.push(DiskOp::SyncDir);
                self.statistics.bytes += len_bytes;
                self.statistics.syncs += 2;
                len_bytes
            }
        };
        let preamble = segments::preamble(
            &self.owner,
            number,
            len_bytes,
            self.tail.next_sequence,
            self.tail.checksum,
            checkpoint,
        );
        let preamble_bytes = preamble.bytes.len() as u64;
        ops.push(DiskOp::Write { file: file.clone(), offset: 0, data: Bytes::from(preamble.bytes) });
        ops.push(DiskOp::Sync { file });
        ops.extend(continuation::write_ops(&self.owner, self.tail.number, self.tail.next_sequence));
        self.statistics.bytes += preamble_bytes;
        self.statistics.syncs += 2;
        self.tail = Tail {
            number,
            len_bytes,
            offset: preamble_bytes,
            next_sequence: self.tail.next_sequence + 1,
            checksum: preamble.checksum,
        };
        SegmentState::new(number, len_bytes)
    }

    /// The job of a batch has succeeded: the batch is durable.
    ///
    /// # Panics
    /// If it is not the batch in flight.
    pub fn completed(&mut self, batch: BatchNumber) {
        let flight = self.flight.take().expect("a batch in flight");
        assert_eq!(flight.number, batch, "batches complete in order");
        self.ledger.segments.extend(flight.begins);
        for effect in flight.effects {
            self.ledger.apply(effect);
        }
    }

    /// Returns the next maintenance job for `Lane::Bulk`: preallocate the next segment, or recycle
    /// or remove a released one. `None` while a job is in progress, or if there is nothing to do.
    /// The core calls this after `completed` and `maintenance_done`.
    pub fn maintenance(&mut self) -> Option<Vec<DiskOp>> {
        if self.maintenance.is_some() {
            return None;
        }
        let core = self.owner.core;
        let next_bytes = self.sizes.of(self.tail.number + 1);
        // A batch in flight may still be about to rename the spare. Until then the other lane must
        // not make a new one under that name.
        let lacks_spare =
            self.spare_bytes.is_none() && self.flight.as_ref().is_none_or(|flight| flight.begins.is_none());
        if self.ledger.oldest_is_free() {
            let oldest = self.ledger.segments.pop_front().expect("a free segment");
            let file = segments::segment_name(core, oldest.number);
            // One removal in each job, durable before the next one: a segment must never be missing
            // in the middle.
            let (maintenance, ops) = if lacks_spare && oldest.recyclable && oldest.len_bytes == next_bytes {
                let ops = vec![DiskOp::Rename { from: file, to: segments::spare_name(core) }];
                (Maintenance::Recycle(oldest), ops)
            } else if oldest.recyclable
                && oldest.len_bytes == self.sizes.largest_bytes
                && self.may_reserve(self.reserved + 1)
            {
                let ops =
                    vec![DiskOp::Rename { from: file, to: segments::reserved_name(core, self.reserved) }];
                (Maintenance::Reserve(oldest), ops)
            } else {
                (Maintenance::Remove(oldest), vec![DiskOp::Remove { file }, DiskOp::SyncDir])
            };
            self.maintenance = Some(maintenance);
            return Some(ops);
        }
        if self.reserved > 0 && (lacks_spare || !self.may_reserve(self.reserved)) {
            self.reserved -= 1;
            let file = segments::reserved_name(core, self.reserved);
            if !lacks_spare {
                self.maintenance = Some(Maintenance::RemoveReserved);
                return Some(vec![DiskOp::Remove { file }]);
            }
            self.maintenance = Some(Maintenance::Prepare { len_bytes: self.sizes.largest_bytes });
            return Some(vec![DiskOp::Rename { from: file, to: segments::spare_name(core) }]);
        }
        if lacks_spare && self.may_prepare && self.tail.offset >= self.tail.len_bytes / 2 {
            let file = segments::preparing_name(core);
            self.maintenance = Some(Maintenance::Prepare { len_bytes: next_bytes });
            self.statistics.bytes += next_bytes;
            return Some(vec![
                DiskOp::CreateZeroed { file: file.clone(), len_bytes: next_bytes },
                DiskOp::Sync { file: file.clone() },
                DiskOp::Rename { from: file, to: segments::spare_name(core) },
            ]);
        }
        None
    }

    fn may_reserve(&self, segments: u64) -> bool {
        self.disk_bytes() + segments * self.sizes.largest_bytes <= self.reuse_limit_bytes
    }

    /// Lets released segments wait for reuse, while they and the log stay within this size.
    pub fn set_reuse_limit(&mut self, bytes: u64) {
        self.reuse_limit_bytes = bytes;
    }

    /// Reports the end of the maintenance job. A failure due to a full disk is harmless: the next
    /// call to [`Log::maintenance`] retries. The caller must handle a failed fsync.
    ///
    /// # Panics
    /// If no maintenance is in progress.
    pub fn maintenance_done(&mut self, succeeded: bool) {
        match (self.maintenance.take().expect("maintenance in progress"), succeeded) {
            (Maintenance::Prepare { len_bytes }, true) => self.spare_bytes = Some(len_bytes),
            (Maintenance::Recycle(segment), true) => self.spare_bytes = Some(segment.len_bytes),
            (Maintenance::Reserve(_), true) => self.reserved += 1,
            (Maintenance::Prepare { .. }, false)
            | (Maintenance::Remove(_), true)
            | (Maintenance::RemoveReserved, _) => {}
            (
                Maintenance::Recycle(segment) | Maintenance::Reserve(segment) | Maintenance::Remove(segment),
                false,
            ) => {
                self.ledger.segments.push_front(SegmentState { recyclable: false, ..segment });
            }
        }
    }

    /// Sets whether the disk has room for another segment.
    pub fn set_may_prepare(&mut self, may: bool) {
        self.may_prepare = may;
    }

    /// Whether the current segment is at least half full and the next one is not ready.
    pub fn lacks_spare(&self) -> bool {
        self.spare_bytes.is_none() && self.tail.offset >= self.tail.len_bytes / 2
    }

    /// The operations that remove what was to become the spare, when there was no space.
    pub fn remove_unprepared(&self) -> Vec<DiskOp> {
        let core = self.owner.core;
        [segments::preparing_name(core), segments::reserved_name(core, self.reserved)]
            .map(|file| DiskOp::Remove { file })
            .into()
    }

    /// Bytes of the group's entries above its newest mark, to within 64 KiB. A snapshot is due once
    /// they exceed the size of the group's state. The result is 0 until that mark is durable, so
    /// that a second snapshot does not start immediately.
    pub fn bytes_since_snapshot(&self, group: GroupId) -> u64 {
        self.ledger.groups.get(&group).map_or(0, |entry| entry.bytes_since(self.mark(group)))
    }

    /// The group's newest mark, durable or not.
    pub fn mark(&self, group: GroupId) -> LogIndex {
        self.heads.get(&group).map_or(LogIndex(0), |head| head.mark)
    }

    /// If there are more than four segments, returns a group that prevents the release of the
    /// oldest one and should be snapshotted next. A mark counts even if it is not durable yet.
    pub fn pinned_by(&self) -> Option<GroupId> {
        self.pin().map(|(group, _)| group)
    }

    /// Like [`Log::pinned_by`], with the group's last index in the oldest segment. Later entries do
    /// not pin the segment.
    pub fn pin(&self) -> Option<(GroupId, LogIndex)> {
        if self.ledger.segments.len() <= PIN_AFTER_SEGMENTS {
            return None;
        }
        self.ledger.oldest_is_pinned_by(|group| self.mark(group))
    }

    /// Bytes of the log on disk, without the reserved segments.
    pub fn disk_bytes(&self) -> u64 {
        let begun = self.flight.as_ref().and_then(|flight| flight.begins.as_ref());
        let leaving = match &self.maintenance {
            Some(Maintenance::Recycle(segment) | Maintenance::Remove(segment)) => segment.len_bytes,
            Some(Maintenance::Prepare { len_bytes }) => *len_bytes,
            Some(Maintenance::Reserve(_) | Maintenance::RemoveReserved) | None => 0,
        };
        let alive: u64 = self.ledger.segments.iter().chain(begun).map(|segment| segment.len_bytes).sum();
        alive + self.spare_bytes.unwrap_or(0) + leaving
    }

    /// Counters since the log was opened.
    pub fn statistics(&self) -> LogStatistics {
        LogStatistics { segments: self.ledger.segments.len() as u64, ..self.statistics }
    }
}
