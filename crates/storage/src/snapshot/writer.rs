//! Writes a snapshot file, one job at a time.
//!
//! The writer holds immutable references to the slots, so the shard keeps applying writes
//! meanwhile. The caller appends the snapshot mark to the log only after the last job has
//! succeeded, so the log never refers to an unfinished file.

use super::block::{self, BlockHeader, BlockKind, FileKind, FileSalt};
use super::pieces::SlotPieces;
use super::{Base, file_name, temporary_name};
use crate::disk::DiskOp;
use crate::state::{LazyFree, SlotState};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::SnapshotPoint;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::vec;

/// Bytes between fsyncs. Small fsyncs avoid stalling the WAL.
pub(super) const SYNC_EVERY_BYTES: usize = 1024 * 1024;

/// The content of the last block.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Footer {
    pub(super) point: SnapshotPoint,
    /// Every slot with the digest of its content. A slot that never held anything has no block.
    /// In a delta, a slot without a block is in the base instead.
    pub(super) slots: Vec<(Slot, u128)>,
    pub(super) tables_bytes: u64,
}

/// Whether the slot never held anything.
fn is_blank(state: &SlotState) -> bool {
    state.is_empty() && state.newest_deletion() == Timestamp::ZERO
}

/// Writes one snapshot. See the module `snapshot`.
pub struct SnapshotWriter {
    group: GroupId,
    salt: FileSalt,
    footer: Footer,
    /// The base of a delta, until its block is written.
    base: Option<LogIndex>,
    /// The remaining slots that get blocks.
    slots: vec::IntoIter<(Slot, Arc<SlotState>)>,
    /// The slot that is being written.
    current: Option<(Slot, SlotPieces)>,
    /// The end of a block with a large value. It is written over many jobs.
    unwritten: VecDeque<Bytes>,
    tables: Bytes,
    tables_number: u32,
    offset: u64,
    unsynced_bytes: usize,
    ended: bool,
    /// Slots that are written, to be freed.
    lazy_free: LazyFree,
}

impl SnapshotWriter {
    /// Takes the slots in ascending order. This is cheap, because it holds references.
    ///
    /// # Panics
    /// If the slots are not in ascending order.
    pub fn new(
        group: GroupId,
        point: SnapshotPoint,
        slots: Vec<(Slot, Arc<SlotState>)>,
        tables: Bytes,
    ) -> Self {
        SnapshotWriter::after(None, group, point, slots, tables)
    }

    /// Like `new`, but writes a delta if there is a base. That must have the same slots.
    pub fn after(
        base: Option<&Base>,
        group: GroupId,
        point: SnapshotPoint,
        slots: Vec<(Slot, Arc<SlotState>)>,
        tables: Bytes,
    ) -> Self {
        assert!(slots.is_sorted_by(|a, b| a.0 < b.0), "the slots of group {group} are not in order");
        let digests = slots.iter().map(|(slot, state)| (*slot, state.digest())).collect();
        let written = slots.into_iter().enumerate().filter(|(position, (_, state))| {
            !base.map_or_else(|| is_blank(state), |base| base.has(*position, state))
        });
        let slots: Vec<_> = written.map(|(_, slot)| slot).collect();
        SnapshotWriter {
            group,
            base: base.map(Base::index),
            salt: FileSalt::new(group, point.index),
            footer: Footer { point, slots: digests, tables_bytes: tables.len() as u64 },
            slots: slots.into_iter(),
            current: None,
            unwritten: VecDeque::new(),
            tables,
            tables_number: 0,
            offset: 0,
            unsynced_bytes: 0,
            ended: false,
            lazy_free: LazyFree::default(),
        }
    }

    /// Continues a temporary file that has the header and the other slots up to `offset`. `digests`
    /// has all slots.
    pub(super) fn behind(mut self, offset: u64, digests: Vec<(Slot, u128)>) -> Self {
        self.offset = offset;
        self.footer.slots = digests;
        self
    }

    /// The log position of the snapshot.
    pub fn point(&self) -> &SnapshotPoint {
        &self.footer.point
    }

    /// Returns the next job for `Lane::Bulk`, or `None` when finished. A job collects pieces until
    /// it has at least half of `max_bytes`, because most slots are small and one job per slot would
    /// be slow. Once the last job has succeeded, the file is durable under its final name.
    #[allow(clippy::should_implement_trait)] // the argument sets the pace
    pub fn next(&mut self, max_bytes: usize) -> Option<Vec<DiskOp>> {
        if self.ended {
            return None;
        }
        let mut ops = Vec::new();
        let file = temporary_name(self.group, self.footer.point.index);
        if self.offset == 0 {
            let kind = if self.base.is_some() { FileKind::Delta } else { FileKind::Snapshot };
            let data = block::encode_file_header(kind, self.group, self.footer.point.index);
            ops.push(DiskOp::Create { file: file.clone() });
            self.offset = data.len() as u64;
            ops.push(DiskOp::Write { file: file.clone(), offset: 0, data });
        }
        // Most slots are small, and one system call per slot would cost more than a copy.
        let mut blocks = Vec::with_capacity(max_bytes.min(SNAPSHOT_CHUNK_BYTES));
        while !self.ended && (blocks.is_empty() || blocks.len() < max_bytes / 2) {
            if let Some(part) = self.unwritten.front_mut() {
                blocks.extend_from_slice(&part.split_to(part.len().min(SNAPSHOT_CHUNK_BYTES)));
                self.unwritten.pop_front_if(|part| part.is_empty());
                continue;
            }
            let (header, data) = self.next_block();
            let payload: Vec<&Bytes> = std::iter::once(&data).chain(&self.unwritten).collect();
            let offset = self.offset + blocks.len() as u64;
            blocks.extend_from_slice(&block::encode_block_header(&header, self.salt, offset, &payload));
            blocks.extend_from_slice(&data);
            self.ended = header.kind == BlockKind::Footer;
        }
        let offset = self.offset;
        self.offset += blocks.len() as u64;
        self.unsynced_bytes += blocks.len();
        ops.push(DiskOp::Write { file: file.clone(), offset, data: Bytes::from(blocks) });
        if self.ended {
            ops.push(DiskOp::Sync { file: file.clone() });
            ops.push(DiskOp::Rename { from: file, to: file_name(self.group, self.footer.point.index) });
        } else if self.unsynced_bytes >= SYNC_EVERY_BYTES {
            self.unsynced_bytes = 0;
            ops.push(DiskOp::Sync { file });
        }
        Some(ops)
    }

    /// Whether the last job has been returned.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Slots that are no longer needed here, to be freed.
    pub fn lazy_free(&mut self) -> &mut LazyFree {
        &mut self.lazy_free
    }

    /// Abandons an unfinished snapshot. Returns the operations that remove its file.
    pub fn abandon(&mut self) -> Vec<DiskOp> {
        self.ended = true;
        self.unwritten.clear();
        let current = self.current.take().map(|(_, pieces)| pieces.into_slot());
        let rest = std::mem::take(&mut self.slots).map(|(_, slot)| slot);
        for slot in current.into_iter().chain(rest) {
            self.lazy_free.take_slot(slot);
        }
        vec![DiskOp::Remove { file: temporary_name(self.group, self.footer.point.index) }]
    }

    fn next_block(&mut self) -> (BlockHeader, Bytes) {
        if let Some(base) = self.base.take() {
            let header = BlockHeader { kind: BlockKind::Base, last: true, slot: Slot(0), number: 0 };
            return (header, Bytes::copy_from_slice(&base.0.to_le_bytes()));
        }
        loop {
            if let Some((slot, pieces)) = &mut self.current
                && let Some((piece, rest)) = pieces.next_in_parts()
            {
                self.unwritten.extend(rest.into_iter().flatten());
                let header = BlockHeader {
                    kind: BlockKind::Slot,
                    last: piece.last,
                    slot: *slot,
                    number: piece.number,
                };
                return (header, piece.data);
            }
            if let Some((_, pieces)) = self.current.take() {
                self.lazy_free.take_slot(pieces.into_slot());
            }
            let Some((slot, state)) = self.slots.next() else { break };
            self.current = Some((slot, SlotPieces::new(state)));
        }
        let (kind, number, data) = if self.tables.is_empty() {
            let footer = postcard::to_vec(&self.footer).expect("a footer can be encoded");
            (BlockKind::Footer, 0, Bytes::from(footer))
        } else {
            let number = self.tables_number;
            self.tables_number += 1;
            (BlockKind::Tables, number, self.tables.split_to(self.tables.len().min(SNAPSHOT_CHUNK_BYTES)))
        };
        let last = kind == BlockKind::Footer || self.tables.is_empty();
        (BlockHeader { kind, last, slot: Slot(0), number }, data)
    }
}
