//! A partially received snapshot, kept in a file so that a transfer can resume after the receiver
//! crashes. Each piece is written on arrival, but only complete slots are recovered.
//!
//! The file is only an optimization. It is read up to the first invalid block, and a slot is used
//! only if its digest matches the sender's. Correctness therefore needs no fsync, but periodic
//! fsyncs limit the work lost to a power failure. A slot that is received again is appended again,
//! and the newer copy wins.

use super::block::{self, BlockHeader, BlockKind, FILE_HEADER_BYTES, FileKind, FileSalt};
use super::pieces::{SlotBuilder, SlotPiece};
use super::reader::Blocks;
use crate::disk::{Disk, DiskError, DiskOp};
use crate::state::SlotState;
use proto::ids::{GroupId, LogIndex, Slot};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes between syncs.
const SYNC_EVERY_BYTES: u64 = 8 * 1024 * 1024;

/// The file of one transfer. See the module documentation.
#[derive(Debug)]
pub struct Partial {
    group: GroupId,
    offset: u64,
    /// The end of the last complete slot.
    whole_through: u64,
    synced: u64,
}

impl Partial {
    /// Begins a new file. The caller runs the operations before any other.
    pub fn begin(group: GroupId) -> (Partial, Vec<DiskOp>) {
        let file = file_name(group);
        let data = block::encode_file_header(FileKind::Partial, group, LogIndex(0));
        let offset = data.len() as u64;
        let ops = vec![DiskOp::Create { file: file.clone() }, DiskOp::Write { file, offset: 0, data }];
        (Partial { group, offset, whole_through: offset, synced: 0 }, ops)
    }

    /// The operations that append a piece of a slot. The first piece of a slot overwrites an
    /// unfinished slot before it.
    pub fn append(&mut self, slot: Slot, piece: SlotPiece) -> Vec<DiskOp> {
        let file = file_name(self.group);
        let salt = FileSalt::new(self.group, LogIndex(0));
        if piece.number == 0 {
            self.offset = self.whole_through;
            self.synced = self.synced.min(self.offset);
        }
        let header = BlockHeader { kind: BlockKind::Slot, last: piece.last, slot, number: piece.number };
        let header = block::encode_block_header(&header, salt, self.offset, &[&piece.data]);
        let mut ops = Vec::new();
        for data in [header, piece.data] {
            let offset = self.offset;
            self.offset += data.len() as u64;
            ops.push(DiskOp::Write { file: file.clone(), offset, data });
        }
        if piece.last {
            self.whole_through = self.offset;
        }
        if self.offset - self.synced >= SYNC_EVERY_BYTES {
            self.synced = self.offset;
            ops.push(DiskOp::Sync { file });
        }
        ops
    }

    /// The size of the file. If repeated slots have made it much larger than the shard, the caller
    /// should start a new one.
    pub fn bytes(&self) -> u64 {
        self.offset
    }

    /// The operations that remove the file, once the snapshot is installed or abandoned.
    pub fn remove(group: GroupId) -> Vec<DiskOp> {
        vec![DiskOp::Remove { file: file_name(group) }, DiskOp::SyncDir]
    }

    /// Recovers the slots received before a restart, up to the first invalid block, and resumes the
    /// file. `None` if there is no file. Blocking.
    ///
    /// # Errors
    /// [`DiskError`].
    #[allow(clippy::type_complexity)] // this type is used only here
    pub fn recover(
        disk: &mut dyn Disk,
        group: GroupId,
    ) -> Result<Option<(Partial, BTreeMap<Slot, Arc<SlotState>>)>, DiskError> {
        let file = file_name(group);
        let Some(len_bytes) = disk.len_bytes(&file)? else { return Ok(None) };
        let header = disk.read(&file, 0, FILE_HEADER_BYTES as u64)?;
        if block::is_file_header(&header, FileKind::Partial, group, LogIndex(0)) != Ok(true) {
            return Ok(None);
        }
        let salt = FileSalt::new(group, LogIndex(0));
        let mut blocks = Blocks { file, salt, offset: header.len() as u64, len_bytes };
        let mut whole_through = blocks.offset;
        let mut slots = BTreeMap::new();
        let mut builder: Option<(Slot, SlotBuilder)> = None;
        while let Some((header, payload)) = blocks.next(disk)? {
            let (slot, mut current) =
                builder.take().unwrap_or_else(|| (header.slot, SlotBuilder::new(header.slot)));
            if header.kind != BlockKind::Slot || header.slot != slot {
                break;
            }
            match current.push(header.number, header.last, &payload) {
                Err(_) => break,
                Ok(None) => builder = Some((slot, current)),
                Ok(Some(state)) => {
                    slots.insert(slot, Arc::new(state));
                    whole_through = blocks.offset;
                }
            }
        }
        Ok(Some((Partial { group, offset: whole_through, whole_through, synced: whole_through }, slots)))
    }
}

fn file_name(group: GroupId) -> String {
    format!("incoming-{group}.part")
}
