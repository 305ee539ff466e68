//! The slots of a snapshot that have arrived so far. They are kept in a file, not in memory, and a
//! transfer resumes from that file after an interruption or a restart.
//!
//! Its blocks are those of the snapshot for which it was begun, so `Completion` usually only has to
//! append to it. A slot that is received again is appended again, and the newer copy wins.
//!
//! A restart reads the file up to the first invalid block, and a slot is used only if its digest
//! matches the sender's. Nothing depends on the file being durable.

use super::block::{self, BlockHeader, BlockKind, FILE_HEADER_BYTES, FileKind, FileSalt};
use super::pieces::{SlotChecker, SlotPiece};
use super::reader::Blocks;
use super::stored_pieces::StoredPieces;
use super::writer::SYNC_EVERY_BYTES;
use crate::disk::{Disk, DiskError, DiskOp};
use crate::state::LazyFree;
use bytes::Bytes;
use proto::ids::{GroupId, LogIndex, Slot};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// A complete slot in the file.
#[derive(Debug)]
struct StoredSlot {
    digest: u128,
    extent: Range<u64>,
}

/// The file of a group's transfers. See the module documentation.
#[derive(Debug)]
pub struct Partial {
    group: GroupId,
    /// The index of the snapshot for which it was begun.
    index: LogIndex,
    file: String,
    slots: BTreeMap<Slot, StoredSlot>,
    /// Where the next block goes.
    offset: u64,
    /// The end of the last complete slot.
    whole_through: u64,
    /// The length of the file once everything is written.
    len_bytes: u64,
    /// What no job has taken yet, with its offsets.
    unwritten: VecDeque<(u64, Bytes)>,
    unwritten_bytes: u64,
    unsynced_bytes: usize,
}

impl Partial {
    /// Begins a file for the snapshot at `index`. Its first job replaces an earlier file.
    pub fn new(group: GroupId, index: LogIndex) -> Partial {
        Partial::named(file_name(group), group, index)
    }

    pub(super) fn named(file: String, group: GroupId, index: LogIndex) -> Partial {
        let mut partial = Partial::without_header(file, group, index);
        partial.queue(block::encode_file_header(FileKind::Partial, group, index));
        partial.whole_through = partial.offset;
        partial
    }

    fn without_header(file: String, group: GroupId, index: LogIndex) -> Partial {
        Partial {
            group,
            index,
            file,
            slots: BTreeMap::new(),
            offset: 0,
            whole_through: 0,
            len_bytes: 0,
            unwritten: VecDeque::new(),
            unwritten_bytes: 0,
            unsynced_bytes: 0,
        }
    }

    /// Queues a piece of the slot with this digest. The first piece of a slot overwrites an
    /// unfinished slot before it.
    pub fn append(&mut self, slot: Slot, digest: u128, piece: SlotPiece) {
        if piece.number == 0 {
            self.offset = self.whole_through;
        }
        let header = BlockHeader { kind: BlockKind::Slot, last: piece.last, slot, number: piece.number };
        self.queue(block::encode_block_header(&header, self.salt(), self.offset, &[&piece.data]));
        self.queue(piece.data);
        if piece.last {
            self.end_slot(slot, digest, self.offset);
        }
    }

    fn queue(&mut self, data: Bytes) {
        let offset = self.offset;
        self.offset += data.len() as u64;
        self.len_bytes = self.len_bytes.max(self.offset);
        self.unwritten_bytes += data.len() as u64;
        self.unwritten.push_back((offset, data));
    }

    fn end_slot(&mut self, slot: Slot, digest: u128, end: u64) {
        self.slots.insert(slot, StoredSlot { digest, extent: self.whole_through..end });
        self.whole_through = end;
    }

    /// The next job for `Lane::Bulk`, if anything is queued. It joins adjacent blocks, because most
    /// slots are small, and a copy costs less than a call.
    pub fn next_job(&mut self) -> Option<Vec<DiskOp>> {
        let offset = self.unwritten.front()?.0;
        let mut data = Vec::new();
        while let Some((at, part)) = self.unwritten.front_mut()
            && *at == offset + data.len() as u64
            && data.len() < SYNC_EVERY_BYTES
        {
            let taken = part.split_to(part.len().min(SYNC_EVERY_BYTES - data.len()));
            *at += taken.len() as u64;
            data.extend_from_slice(&taken);
            self.unwritten.pop_front_if(|(_, part)| part.is_empty());
        }
        self.unwritten_bytes -= data.len() as u64;
        self.unsynced_bytes += data.len();
        let mut ops = Vec::new();
        if offset == 0 {
            ops.push(DiskOp::Create { file: self.file.clone() });
        }
        ops.push(DiskOp::Write { file: self.file.clone(), offset, data: data.into() });
        if self.unsynced_bytes >= SYNC_EVERY_BYTES {
            self.unsynced_bytes = 0;
            ops.push(DiskOp::Sync { file: self.file.clone() });
        }
        Some(ops)
    }

    /// The bytes that wait for a job.
    pub fn unwritten_bytes(&self) -> u64 {
        self.unwritten_bytes
    }

    /// The size of the file up to its last complete slot.
    pub fn bytes(&self) -> u64 {
        self.whole_through
    }

    /// Whether it has no complete slot.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Where the file has this slot, if it has it with this digest.
    pub fn extent_of(&self, slot: Slot, digest: u128) -> Option<Range<u64>> {
        self.slots.get(&slot).filter(|stored| stored.digest == digest).map(|stored| stored.extent.clone())
    }

    /// Whether the file is the beginning of the snapshot at `index`, if its slots end at `end`.
    pub(super) fn is_prefix(&self, index: LogIndex, end: u64) -> bool {
        self.index == index && self.len_bytes == end
    }

    /// Reads the pieces of the complete slots back, including those of older copies.
    pub(super) fn pieces(&self) -> StoredPieces {
        StoredPieces::new(self.file.clone(), self.salt(), self.whole_through)
    }

    fn salt(&self) -> FileSalt {
        FileSalt::new(self.group, self.index)
    }

    /// The operations that remove a group's file.
    pub fn remove(group: GroupId) -> Vec<DiskOp> {
        vec![DiskOp::Remove { file: file_name(group) }, DiskOp::SyncDir]
    }

    /// Finds the slots received before a restart, and resumes the file. `None` if there is no valid
    /// file. Blocking.
    ///
    /// # Errors
    /// [`DiskError`].
    pub fn recover(disk: &mut dyn Disk, group: GroupId) -> Result<Option<Partial>, DiskError> {
        let file = file_name(group);
        let Some(len_bytes) = disk.len_bytes(&file)? else { return Ok(None) };
        let header = disk.read(&file, 0, FILE_HEADER_BYTES as u64)?;
        let is_valid =
            |index: &_| block::is_file_header(&header, FileKind::Partial, group, *index) == Ok(true);
        let Some(index) = block::index_in_file_header(&header).filter(is_valid) else { return Ok(None) };
        let offset = header.len() as u64;
        let empty = Partial::without_header(file.clone(), group, index);
        let mut partial = Partial { whole_through: offset, len_bytes, ..empty };
        let mut blocks = Blocks { file, salt: partial.salt(), offset, len_bytes };
        let mut unfinished: Option<SlotChecker> = None;
        while let Some((header, data)) = blocks.next(disk)? {
            let mut checker = unfinished.take().unwrap_or_else(|| SlotChecker::new(header.slot));
            if header.kind != BlockKind::Slot || header.slot != checker.slot() {
                break;
            }
            let piece = SlotPiece { number: header.number, last: header.last, data };
            match checker.push(&piece, &mut LazyFree::default()) {
                Err(_) => break,
                Ok(None) => unfinished = Some(checker),
                Ok(Some(digest)) => partial.end_slot(header.slot, digest, blocks.offset),
            }
        }
        partial.offset = partial.whole_through;
        Ok(Some(partial))
    }
}

pub(super) fn file_name(group: GroupId) -> String {
    format!("incoming-{group}.part")
}
