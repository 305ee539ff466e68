//! Sends a piece of a snapshot that has a large value in fragments, so that it does not hold up its
//! link. Only the messages differ: the follower joins the piece before it decodes or stores it.

use crate::limits::MAX_JOINED_PIECE_BYTES;
use bytes::Bytes;
use proto::ids::Slot;
use proto::peer::SnapshotStep;
use proto::peer::chunks::ChunkBuffer;
use storage::snapshot::{AssembleError, SlotPiece};

/// A piece of which a part was sent.
#[derive(Debug)]
pub(super) struct Fragments {
    slot: Slot,
    /// Without that part.
    piece: SlotPiece,
    sent_bytes: usize,
    chunk_bytes: usize,
}

impl Fragments {
    pub(super) fn of(slot: Slot, piece: SlotPiece, chunk_bytes: usize) -> Fragments {
        Fragments { slot, piece, sent_bytes: 0, chunk_bytes }
    }

    pub(super) fn is_sent(&self) -> bool {
        self.piece.data.is_empty()
    }

    /// The next fragment, and its length.
    pub(super) fn next(&mut self, transfer: u64) -> (SnapshotStep, usize) {
        let SlotPiece { number, last, data: ref mut rest } = self.piece;
        let bytes = rest.len().min(self.chunk_bytes);
        let data = rest.split_to(bytes);
        let offset = self.sent_bytes as u32;
        self.sent_bytes += bytes;
        let rest_bytes = rest.len() as u32;
        (SnapshotStep::Fragment { transfer, slot: self.slot, number, last, offset, rest_bytes, data }, bytes)
    }
}

/// The fragments of a piece that have arrived.
#[derive(Debug, Default)]
pub(super) struct Joined {
    /// The slot and number of the piece.
    piece: (Slot, u32),
    buffer: ChunkBuffer,
}

impl Joined {
    /// Adds a fragment. Returns the piece's content after its last one.
    pub(super) fn add(
        &mut self,
        piece: (Slot, u32),
        offset: u32,
        rest_bytes: u32,
        data: &[u8],
    ) -> Result<Option<Bytes>, AssembleError> {
        if offset > 0 && piece != self.piece {
            return Err(AssembleError::OutOfOrder);
        }
        self.piece = piece;
        let total_bytes = offset as usize + data.len() + rest_bytes as usize;
        self.buffer
            .add(offset as usize, data, total_bytes, MAX_JOINED_PIECE_BYTES)
            .map_err(|_| AssembleError::OutOfOrder)
    }
}
