//! Splits the large values of a part into chunks. `shard::batch::staged` is the other side.
//!
//! The upload begins once the votes have confirmed the run, so a stale copy is never sent. Each
//! chunk is a further attempt of the part, and follows the vote for the one before.

use bytes::BytesMut;
use proto::batch::{StagedChunk, StagedValue};
use storage::state::{Item, encode_chunk, for_log};

/// The large values of one part, and how much of them was sent.
#[derive(Debug, Default)]
pub(super) struct Upload {
    items: Vec<Item>,
    /// The item with which the next chunk begins, and the offset in it.
    index: usize,
    offset: usize,
    /// The newest chunk, for retransmissions; `None` before the first.
    pub(super) chunk: Option<StagedChunk>,
}

impl Upload {
    /// Adds a value, and returns the reference for its effect.
    pub(super) fn add(&mut self, item: &Item) -> StagedValue {
        self.items.push(item.clone());
        StagedValue { index: self.items.len() as u32 - 1, bytes: item.heap_bytes() as u64 }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.chunk.is_some()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.index == self.items.len()
    }

    /// Encodes the next chunk, and returns its size. `None` if this protocol version cannot log it.
    pub(super) fn advance(&mut self, chunk_bytes: usize, protocol: u8) -> Option<usize> {
        let mut records = BytesMut::new();
        while !self.is_finished() && records.len() < chunk_bytes.max(1) {
            (self.index, self.offset) =
                match encode_chunk(&mut records, &self.items[self.index], self.offset, chunk_bytes) {
                    Some(offset) => (self.index, offset),
                    None => (self.index + 1, 0),
                };
        }
        let records = for_log(records.freeze(), protocol)?;
        Some(self.chunk.insert(StagedChunk { records, is_last: self.is_finished() }).records.len())
    }
}
