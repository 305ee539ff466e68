//! Turns the [`Partial`] of a finished transfer into a snapshot file, one job at a time.
//!
//! The file of an uninterrupted transfer already has the right blocks, and is renamed. After an
//! interruption it has the checksums of an earlier snapshot, and outdated slots, so the current
//! ones are copied to a new file. The slots that the replica already had, the tables and the footer
//! follow them.

use super::block::{self, FILE_HEADER_BYTES, FileKind, FileSalt};
use super::stored_pieces::{StoredPiece, StoredPieces};
use super::{Partial, SnapshotError, SnapshotLoader, SnapshotWriter, file_name, partial, temporary_name};
use crate::disk::DiskOp;
use crate::state::SlotState;
use bytes::Bytes;
use proto::ids::{GroupId, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::SnapshotPoint;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a received snapshot consists of, apart from the slots in its partial file.
pub struct Received {
    /// Its position in the log.
    pub point: SnapshotPoint,
    /// Every slot with its digest.
    pub digests: BTreeMap<Slot, u128>,
    /// The slots that the replica already had.
    pub own: BTreeMap<Slot, Arc<SlotState>>,
    /// Everything that is not in slots.
    pub tables: Bytes,
}

/// A copy of the current slots of a partial file.
struct Copying {
    source: StoredPieces,
    /// The digest of each of them, and where its newest copy begins.
    wanted: BTreeMap<Slot, (u128, u64)>,
    target: Partial,
}

impl Copying {
    fn next(&mut self, read: &[Bytes]) -> Result<Option<Vec<DiskOp>>, SnapshotError> {
        for StoredPiece { offset, slot, piece } in self.source.decode(read)? {
            if let Some(&(digest, start)) = self.wanted.get(&slot)
                && offset >= start
            {
                self.target.append(slot, digest, piece);
            }
        }
        Ok(self.target.next_job().or_else(|| self.source.next_read().map(|read| vec![read])))
    }
}

/// Writes one received snapshot. See the module documentation.
pub struct Completion {
    group: GroupId,
    received: Received,
    copying: Option<Copying>,
    /// What precedes the first job of the writer.
    first_ops: Vec<DiskOp>,
    /// The end of the fetched slots in the new file.
    fetched_through: u64,
    writer: SnapshotWriter,
}

impl Completion {
    /// Takes over a partial file whose jobs are all done.
    ///
    /// # Panics
    /// If a slot is neither in that file nor among the replica's own.
    pub fn new(group: GroupId, partial: &Partial, received: Received) -> Completion {
        let index = received.point.index;
        let mut wanted = BTreeMap::new();
        let mut fetched_through = FILE_HEADER_BYTES as u64;
        for (slot, digest) in received.fetched() {
            let extent = partial.extent_of(slot, digest).expect("every slot has arrived");
            fetched_through += extent.end - extent.start;
            wanted.insert(slot, (digest, extent.start));
        }
        let file = temporary_name(group, index);
        let (copying, mut first_ops) = if partial.is_prefix(index, fetched_through) {
            (None, vec![DiskOp::Rename { from: partial::file_name(group), to: file.clone() }])
        } else {
            let target = Partial::named(file.clone(), group, index);
            (Some(Copying { source: partial.pieces(), wanted, target }), Partial::remove(group))
        };
        let data = block::encode_file_header(FileKind::Snapshot, group, index);
        first_ops.push(DiskOp::Write { file, offset: 0, data });
        let own = received.own.clone().into_iter().collect();
        let writer = SnapshotWriter::new(group, received.point.clone(), own, received.tables.clone())
            .behind(fetched_through, received.digests.clone().into_iter().collect());
        Completion { group, received, copying, first_ops, fetched_through, writer }
    }

    /// Takes what the last job has read, and returns the next job for `Lane::Bulk`. After `None`,
    /// the file is durable under its final name.
    ///
    /// # Errors
    /// The partial file is damaged.
    pub fn next(&mut self, read: &[Bytes]) -> Result<Option<Vec<DiskOp>>, SnapshotError> {
        if let Some(copying) = &mut self.copying {
            if let Some(ops) = copying.next(read)? {
                return Ok(Some(ops));
            }
            self.copying = None;
        }
        let ops = self.writer.next(SNAPSHOT_CHUNK_BYTES);
        Ok(ops.map(|ops| self.first_ops.drain(..).chain(ops).collect()))
    }

    /// Gives up. Returns the operations that remove both files.
    pub fn abandon(&mut self) -> Vec<DiskOp> {
        [self.writer.abandon(), Partial::remove(self.group)].concat()
    }

    /// The loader for the finished file. `None` for a snapshot without slots.
    pub fn loader(&self) -> Option<SnapshotLoader> {
        let Received { point, digests, own, .. } = &self.received;
        let salt = FileSalt::new(self.group, point.index);
        let source = StoredPieces::new(file_name(self.group, point.index), salt, self.fetched_through);
        let first = *digests.keys().next()?;
        Some(SnapshotLoader::new(first, own.clone(), self.received.fetched().collect(), source))
    }
}

impl Received {
    fn fetched(&self) -> impl Iterator<Item = (Slot, u128)> {
        let fetched = self.digests.iter().filter(|(slot, _)| !self.own.contains_key(slot));
        fetched.map(|(slot, digest)| (*slot, *digest))
    }
}
