//! Reads the pieces of slots back from a file, in jobs, for a node that is running.

use super::block::{self, BLOCK_HEADER_BYTES, BlockKind, FILE_HEADER_BYTES, FileSalt};
use super::{SlotPiece, SnapshotError};
use crate::disk::DiskOp;
use bytes::{Buf, Bytes, BytesMut};
use proto::ids::Slot;
use proto::limits::SNAPSHOT_CHUNK_BYTES;

/// A piece, and where its block begins.
pub(super) struct StoredPiece {
    pub(super) offset: u64,
    pub(super) slot: Slot,
    pub(super) piece: SlotPiece,
}

/// The blocks between a file's header and `end`, all of which are pieces of slots.
#[derive(Debug)]
pub(super) struct StoredPieces {
    file: String,
    salt: FileSalt,
    /// The offset of the first byte in `buffer`.
    offset: u64,
    buffer: BytesMut,
    /// The end of what the jobs so far have asked for.
    requested: u64,
    end: u64,
}

impl StoredPieces {
    pub(super) fn new(file: String, salt: FileSalt, end: u64) -> StoredPieces {
        let offset = FILE_HEADER_BYTES as u64;
        StoredPieces { file, salt, offset, buffer: BytesMut::new(), requested: offset, end }
    }

    /// The next read, if any is left. Its result goes to `decode`.
    pub(super) fn next_read(&mut self) -> Option<DiskOp> {
        let offset = self.requested;
        let len_bytes = (self.end - offset).min(SNAPSHOT_CHUNK_BYTES as u64);
        self.requested += len_bytes;
        (len_bytes > 0).then(|| DiskOp::Read { file: self.file.clone(), offset, len_bytes })
    }

    /// Takes what the last job has read, if anything. Returns the pieces that this completes.
    pub(super) fn decode(&mut self, read: &[Bytes]) -> Result<Vec<StoredPiece>, SnapshotError> {
        for data in read {
            self.buffer.extend_from_slice(data);
        }
        if self.offset + self.buffer.len() as u64 != self.requested {
            return Err(self.damage("it is truncated"));
        }
        let mut pieces = Vec::new();
        while self.buffer.len() >= BLOCK_HEADER_BYTES {
            let found = block::decode_block_header(&self.buffer, self.salt, self.offset)
                .filter(|found| found.header.kind == BlockKind::Slot)
                .ok_or_else(|| self.damage("a block has an invalid header"))?;
            let block_bytes = BLOCK_HEADER_BYTES + found.payload_bytes as usize;
            if self.buffer.len() < block_bytes {
                break;
            }
            self.buffer.advance(BLOCK_HEADER_BYTES);
            let data = self.buffer.split_to(found.payload_bytes as usize).freeze();
            if !found.is_payload(&data) {
                return Err(self.damage("a block has an invalid checksum"));
            }
            let piece = SlotPiece { number: found.header.number, last: found.header.last, data };
            pieces.push(StoredPiece { offset: self.offset, slot: found.header.slot, piece });
            self.offset += block_bytes as u64;
        }
        if self.requested == self.end && !self.buffer.is_empty() {
            return Err(self.damage("a block is truncated"));
        }
        Ok(pieces)
    }

    /// An error at the place that has been reached.
    pub(super) fn damage(&self, why: &str) -> SnapshotError {
        SnapshotError::Damage { file: self.file.clone(), offset: self.offset, why: why.to_owned() }
    }
}
