//! Writes arriving slots to partial files, from which a transfer resumes after a restart.
//!
//! The files only save time, so they never slow a transfer down. While the disk is behind, slots
//! are left out. So is a large slot: it would be written twice, and any write makes it useless.
//!
//! Invariant: one job is in flight, and at most `MAX_PARTIAL_SNAPSHOT_BACKLOG_BYTES` wait for it.
//! WAL segments and complete snapshots use the same disk thread.

use crate::limits::MAX_PARTIAL_SNAPSHOT_BACKLOG_BYTES;
use maps::SmallMap;
use proto::ids::{GroupId, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use std::collections::VecDeque;
use storage::disk::DiskOp;
use storage::snapshot::{Partial, SlotPiece};

const MAX_PIECES_PER_SLOT: u32 = (MAX_PARTIAL_SNAPSHOT_BACKLOG_BYTES / SNAPSHOT_CHUNK_BYTES) as u32;

/// The partial files of one worker.
#[derive(Default)]
pub struct PartialFiles {
    files: SmallMap<GroupId, Partial>,
    queue: VecDeque<(GroupId, Slot, SlotPiece)>,
    queued_bytes: usize,
    /// The number of the piece that continues each group's current slot.
    next_numbers: SmallMap<GroupId, u32>,
    /// The group of the job in flight.
    writing: Option<GroupId>,
}

impl PartialFiles {
    /// Continues a file that was found at the start.
    pub(super) fn resume(&mut self, group: GroupId, file: Partial) {
        self.files.insert(group, file);
    }

    /// Queues a piece, unless its slot is left out.
    pub(super) fn append(&mut self, group: GroupId, slot: Slot, piece: SlotPiece) {
        let continues = self.next_numbers.remove(&group) == Some(piece.number);
        let fits = self.queued_bytes + piece.data.len() <= MAX_PARTIAL_SNAPSHOT_BACKLOG_BYTES;
        if (continues || piece.number == 0) && fits && piece.number < MAX_PIECES_PER_SLOT {
            self.next_numbers.insert(group, piece.number + 1);
            self.queued_bytes += piece.data.len();
            self.queue.push_back((group, slot, piece));
        }
    }

    /// The job for the queued pieces of one group, unless one is in flight.
    pub fn next_job(&mut self) -> Option<Vec<DiskOp>> {
        if self.writing.is_some() {
            return None;
        }
        let group = self.queue.front()?.0;
        let pieces = self.take_queued(group);
        let mut ops = Vec::new();
        let file = self.files.entry(group).or_insert_with(|| {
            let (file, begin) = Partial::begin(group);
            ops.extend(begin);
            file
        });
        ops.extend(pieces.into_iter().flat_map(|(_, slot, piece)| file.append(slot, piece)));
        self.writing = Some(group);
        Some(join_writes(&ops))
    }

    pub fn job_done(&mut self) {
        self.writing = None;
    }

    /// The job has run out of space. Returns the operations that remove its file.
    pub fn job_failed(&mut self) -> Vec<DiskOp> {
        self.writing.take().map(|group| self.remove(group)).unwrap_or_default()
    }

    /// Returns the operations that remove a group's file.
    pub(super) fn remove(&mut self, group: GroupId) -> Vec<DiskOp> {
        self.take_queued(group);
        self.next_numbers.remove(&group);
        self.files.remove(&group).map(|_| Partial::remove(group)).unwrap_or_default()
    }

    fn take_queued(&mut self, group: GroupId) -> VecDeque<(GroupId, Slot, SlotPiece)> {
        let (taken, others) = std::mem::take(&mut self.queue).into_iter().partition(|(of, ..)| *of == group);
        self.queue = others;
        self.queued_bytes = self.queue.iter().map(|(.., piece)| piece.data.len()).sum();
        taken
    }
}

/// Joins adjacent writes of one file. Most slots are small, and a copy costs less than a call.
fn join_writes(ops: &[DiskOp]) -> Vec<DiskOp> {
    fn written(op: &DiskOp) -> Option<(u64, &[u8])> {
        if let DiskOp::Write { offset, data, .. } = op { Some((*offset, data)) } else { None }
    }
    let are_adjacent = |first: &DiskOp, second: &DiskOp| {
        written(first)
            .zip(written(second))
            .is_some_and(|((at, data), (next, _))| at + data.len() as u64 == next)
    };
    let join = |run: &[DiskOp]| {
        let mut op = run[0].clone();
        if let DiskOp::Write { data, .. } = &mut op {
            *data = run.iter().filter_map(written).map(|(_, data)| data).collect::<Vec<_>>().concat().into();
        }
        op
    };
    ops.chunk_by(are_adjacent).map(join).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(files: &mut PartialFiles, number: u32) {
        let data = vec![0; SNAPSHOT_CHUNK_BYTES].into();
        files.append(GroupId(1), Slot(0), SlotPiece { number, last: number == 0, data });
    }

    /// The number of pieces in each write of the next job.
    fn next_writes(files: &mut PartialFiles) -> Vec<usize> {
        let data = |op| if let DiskOp::Write { data, .. } = op { Some(data) } else { None };
        files
            .next_job()
            .into_iter()
            .flatten()
            .filter_map(data)
            .map(|it| it.len() / SNAPSHOT_CHUNK_BYTES)
            .collect()
    }

    #[test]
    fn a_slow_disk_gets_a_limited_backlog_in_one_write() {
        let files = &mut PartialFiles::default();
        for _ in 0..100 {
            append(files, 0);
        }
        assert_eq!(next_writes(files), [32]);
        append(files, 1);
        append(files, 0);
        assert!(next_writes(files).is_empty(), "a job is in flight");
        files.job_done();
        assert_eq!(next_writes(files), [1], "a slot that was left out is not continued");
    }

    #[test]
    fn a_large_slot_is_not_written_twice() {
        let files = &mut PartialFiles::default();
        let written = (0..100).flat_map(|number| {
            files.job_done();
            append(files, number);
            next_writes(files)
        });
        assert_eq!(written.sum::<usize>(), 32);
    }
}
