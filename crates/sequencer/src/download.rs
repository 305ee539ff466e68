//! Fetches the large items of a leader's reply, one chunk at a time. `lending` is the other side.
//!
//! The reply is held until all its items have arrived, and is then handled like any other.

use proto::sequencer::{BatchMessage, ChunkId, FetchedItem};
use storage::state::{Item, decode_chunk};

/// A reply with the items that it has pinned, as far as they have arrived.
#[derive(Debug)]
pub(super) struct Download {
    pub(super) reply: BatchMessage,
    /// In the order of the reply.
    pub(super) items: Vec<Item>,
    /// The next chunk of each incomplete item, the first item last.
    missing: Vec<ChunkId>,
}

impl Download {
    pub(super) fn of(reply: BatchMessage) -> Download {
        let first_chunk = |item: &FetchedItem| match item {
            FetchedItem::Pinned(digest) => Some(ChunkId { digest: *digest, offset: 0 }),
            _ => None,
        };
        let missing = match &reply {
            BatchMessage::Items { items, .. } => {
                items.iter().rev().filter_map(|(.., item)| first_chunk(item)).collect()
            }
            BatchMessage::Page { items, .. } => {
                items.iter().rev().filter_map(|(_, item)| first_chunk(item)).collect()
            }
            _ => Vec::new(),
        };
        Download { reply, items: Vec::new(), missing }
    }

    /// The chunk to request; `None` if all have arrived.
    pub(super) fn next_chunk(&self) -> Option<ChunkId> {
        self.missing.last().copied()
    }

    /// Adds that chunk. `None` if it is invalid.
    pub(super) fn with_chunk(mut self, records: &[u8], next: Option<u64>) -> Option<Download> {
        let id = self.missing.pop()?;
        decode_chunk(&mut self.items, records).ok()?;
        self.missing.extend(next.map(|offset| ChunkId { offset, ..id }));
        Some(self)
    }
}
