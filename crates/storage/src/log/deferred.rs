//! Entries that stay on disk when a log is opened, and their second reading.
//!
//! Only the end of a log shows which of its entries count, because a later record can replace or
//! cover any of them. So the first pass validates everything, and keeps only the newest entries
//! (`replay`). The older ones are *deferred*. [`DeferredEntries::read`] reads them again, a few
//! frames at a time, and verifies the same checksums.
//!
//! Invariant: a group's deferred entries, followed by those in `RecoveredGroup::entries`, are
//! exactly its entries above the mark.

use super::frame::{self, FRAME_HEADER_BYTES, FrameHeader};
use super::record::{self, Item};
use super::{LogError, Record, damage};
use crate::disk::Disk;
use bytes::{Buf, Bytes};
use proto::ids::{GroupId, LogIndex};
use proto::peer::ConsensusEntry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Range, RangeInclusive};

/// The size of one read, unless a frame is larger.
const READ_BYTES: u64 = 1024 * 1024;

/// The valid batches of one segment.
#[derive(Clone, Debug)]
pub(super) struct Batches {
    pub(super) file: String,
    pub(super) salt: u32,
    pub(super) offsets: Range<u64>,
    /// The header checksum of the frame before them.
    pub(super) previous: u32,
}

/// A record that begins a group's log or replaces its end. Later records append to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    /// Its position among the records with entries, of all groups.
    pub(super) record: u64,
    pub(super) first: LogIndex,
}

/// The deferred entries of one group.
#[derive(Clone, Debug)]
pub(super) struct DeferredGroup {
    /// Never empty between two records.
    indexes: RangeInclusive<LogIndex>,
    /// Never empty, and ascending in both fields. A branch is valid up to the start of the next.
    branches: VecDeque<Branch>,
}

impl DeferredGroup {
    /// The entries of these branches that are above `mark` and up to `last`, if there are any.
    pub(super) fn new(branches: Vec<Branch>, mark: LogIndex, last: LogIndex) -> Option<DeferredGroup> {
        assert!(branches.is_sorted_by(|one, next| one.record < next.record && one.first < next.first));
        let indexes = branches.first()?.first.max(LogIndex(mark.0.checked_add(1)?))..=last;
        (!indexes.is_empty()).then(|| DeferredGroup { indexes, branches: branches.into() })
    }

    /// Reduces the entries of a record to the deferred ones, and removes those from this group.
    fn take(&mut self, record: u64, entries: &mut Vec<ConsensusEntry>) {
        while self.branches.get(1).is_some_and(|next| next.record <= record) {
            self.branches.pop_front();
        }
        let has_begun = self.branches[0].record <= record;
        let is_valid = |index| has_begun && self.branches.get(1).is_none_or(|next| index < next.first);
        entries.retain(|entry| is_valid(entry.index) && self.indexes.contains(&entry.index));
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            assert_eq!(first.index, *self.indexes.start(), "deferred entries must be contiguous");
            self.indexes = LogIndex(last.index.0 + 1)..=*self.indexes.end();
        }
    }
}

/// The entries that an opened log has left on disk. They must be read before the log's
/// maintenance runs, because that releases segments.
#[derive(Clone, Debug, Default)]
#[must_use = "the recovered groups lack these entries"]
pub struct DeferredEntries {
    segments: Vec<Batches>,
    groups: BTreeMap<GroupId, DeferredGroup>,
}

impl DeferredEntries {
    pub(super) fn new(segments: Vec<Batches>, groups: BTreeMap<GroupId, DeferredGroup>) -> DeferredEntries {
        DeferredEntries { segments, groups }
    }

    /// The indexes of a group's deferred entries, if it has any.
    pub fn indexes(&self, group: GroupId) -> Option<RangeInclusive<LogIndex>> {
        self.groups.get(&group).map(|deferred| deferred.indexes.clone())
    }

    /// Separates the entries of some groups, so that they can be read earlier.
    pub fn split_off(&mut self, is_wanted: impl Fn(GroupId) -> bool) -> DeferredEntries {
        let groups = self.groups.extract_if(.., |group, _| is_wanted(*group)).collect();
        DeferredEntries { segments: self.segments.clone(), groups }
    }

    /// Passes all entries to `visit`, record by record, and in the order of their indexes within
    /// each group. It reads only up to the last of them. Blocking.
    ///
    /// # Errors
    /// [`LogError`], if the disk fails or a batch has changed since the log was opened.
    pub fn read(
        mut self,
        disk: &mut dyn Disk,
        mut visit: impl FnMut(GroupId, Vec<ConsensusEntry>),
    ) -> Result<(), LogError> {
        let mut records = 0..;
        for batches in self.segments {
            let mut reader = Reader { batches, ahead: Bytes::new() };
            while !self.groups.is_empty() && !reader.batches.offsets.is_empty() {
                for item in reader.next(disk)? {
                    let Item::Record(Record::Entries { group, mut entries }) = item else { continue };
                    let record = records.next().expect("the range has no end");
                    let Some(deferred) = self.groups.get_mut(&group) else { continue };
                    deferred.take(record, &mut entries);
                    if deferred.indexes.is_empty() {
                        self.groups.remove(&group);
                    }
                    if !entries.is_empty() {
                        visit(group, entries);
                    }
                }
            }
        }
        assert!(self.groups.is_empty(), "the same batches must have the same entries");
        Ok(())
    }
}

/// Reads the batches of a segment in order.
struct Reader {
    /// Those that are left.
    batches: Batches,
    /// The bytes at their start, as far as they have been read.
    ahead: Bytes,
}

impl Reader {
    fn next(&mut self, disk: &mut dyn Disk) -> Result<Vec<Item>, LogError> {
        self.fill(disk, FRAME_HEADER_BYTES as u64)?;
        let header = self.header().ok_or_else(|| self.changed())?;
        self.fill(disk, header.frame_bytes())?;
        let payload = frame::payload_at(&self.ahead, self.batches.salt, 0, &header);
        let items = payload.and_then(record::decode).ok_or_else(|| self.changed())?;
        self.ahead.advance(self.ahead.len().min(header.frame_bytes() as usize));
        self.batches.offsets.start += header.frame_bytes();
        self.batches.previous = header.checksum;
        Ok(items)
    }

    fn header(&self) -> Option<FrameHeader> {
        let Batches { salt, previous, .. } = self.batches;
        frame::frame_header_at(&self.ahead, salt, 0).filter(|header| header.previous == previous)
    }

    fn fill(&mut self, disk: &mut dyn Disk, wanted_bytes: u64) -> Result<(), LogError> {
        if (self.ahead.len() as u64) < wanted_bytes {
            let Range { start, end } = self.batches.offsets;
            // The old buffer is freed before the new one is allocated.
            self.ahead = Bytes::new();
            self.ahead =
                disk.read(&self.batches.file, start, wanted_bytes.max(READ_BYTES).min(end - start))?;
        }
        Ok(())
    }

    fn changed(&self) -> LogError {
        let why = "the batch is invalid, although it was valid when the log was opened";
        damage(&self.batches.file, self.batches.offsets.start, why.to_owned())
    }
}
