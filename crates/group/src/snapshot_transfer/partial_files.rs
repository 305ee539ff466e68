//! The partial files of one worker, to which arriving slots are written.
//!
//! Invariant: one job is in flight, because WAL segments and complete snapshots use the same disk
//! thread. What waits for it is bounded by the sender's `MAX_UNWRITTEN_SNAPSHOT_BYTES`, or by the
//! size of the snapshot if the sender speaks protocol 16.

use maps::SmallMap;
use proto::ids::{GroupId, LogIndex, Slot};
use std::collections::{BTreeMap, BTreeSet};
use storage::disk::DiskOp;
use storage::snapshot::{Partial, SlotPiece};

/// A file is begun again if it is this many times as large as its slots that are still current.
const MAX_BYTES_PER_USEFUL_BYTE: u64 = 4;

/// See the module documentation.
#[derive(Default)]
pub(super) struct PartialFiles {
    files: SmallMap<GroupId, Partial>,
    /// The group of the job in flight.
    writing: Option<GroupId>,
}

impl PartialFiles {
    /// Continues a file that was found at the start.
    pub(super) fn resume(&mut self, group: GroupId, file: Partial) {
        self.files.insert(group, file);
    }

    /// Prepares for the snapshot at `index`, of which the replica lacks the `needed` slots. Returns
    /// those that earlier transfers have not left in the file.
    pub(super) fn begin(
        &mut self,
        group: GroupId,
        index: LogIndex,
        needed: &BTreeMap<Slot, u128>,
    ) -> BTreeSet<Slot> {
        if let Some(file) = self.files.get(&group) {
            let mut lacking = BTreeSet::new();
            let mut useful_bytes = 0;
            for (&slot, &digest) in needed {
                if let Some(extent) = file.extent_of(slot, digest) {
                    useful_bytes += extent.end - extent.start;
                } else {
                    lacking.insert(slot);
                }
            }
            if file.bytes() <= useful_bytes * MAX_BYTES_PER_USEFUL_BYTE {
                return lacking;
            }
        }
        self.files.insert(group, Partial::new(group, index));
        needed.keys().copied().collect()
    }

    /// Queues a piece of the slot with this digest.
    pub(super) fn append(&mut self, group: GroupId, slot: Slot, digest: u128, piece: SlotPiece) {
        self.files.get_mut(&group).expect("a transfer has a file").append(slot, digest, piece);
    }

    /// Whether a group's file has a complete slot.
    pub(super) fn has_slots(&self, group: GroupId) -> bool {
        self.files.get(&group).is_some_and(|file| !file.is_empty())
    }

    /// The bytes of a group that wait for a job.
    pub(super) fn unwritten_bytes(&self, group: GroupId) -> u64 {
        self.files.get(&group).map_or(0, Partial::unwritten_bytes)
    }

    /// The next job and its group, unless one is in flight. The shortest queue goes first, so a
    /// large snapshot does not hold up that of the metadata.
    pub(super) fn next_job(&mut self) -> Option<(GroupId, Vec<DiskOp>)> {
        if self.writing.is_some() {
            return None;
        }
        let waiting = self.files.iter_mut().filter(|(_, file)| file.unwritten_bytes() > 0);
        let (group, file) = waiting.min_by_key(|(_, file)| file.unwritten_bytes())?;
        let ops = file.next_job()?;
        self.writing = Some(*group);
        Some((*group, ops))
    }

    /// The job in flight has ended. Returns its group.
    pub(super) fn end_job(&mut self) -> Option<GroupId> {
        self.writing.take()
    }

    /// Hands a group's file over, if all of it is written.
    pub(super) fn take_written(&mut self, group: GroupId) -> Option<Partial> {
        if self.writing == Some(group) || self.unwritten_bytes(group) > 0 {
            return None;
        }
        self.files.remove(&group)
    }

    /// Returns the operations that remove a group's file.
    pub(super) fn remove(&mut self, group: GroupId) -> Vec<DiskOp> {
        self.files.remove(&group).map(|_| Partial::remove(group)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_file_is_complete_before_a_large_one() {
        let mut files = PartialFiles::default();
        for group in [GroupId::METADATA, GroupId(1)] {
            files.begin(group, LogIndex(5), &BTreeMap::new());
        }
        files.append(
            GroupId(1),
            Slot(0),
            1,
            SlotPiece { number: 0, last: true, data: vec![0; 1 << 22].into() },
        );
        files.next_job();
        files.end_job();
        assert!(files.take_written(GroupId::METADATA).is_some());
        assert!(files.take_written(GroupId(1)).is_none());
    }
}
