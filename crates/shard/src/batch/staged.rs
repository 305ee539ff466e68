//! The large values of a sub-batch's effects, which arrive in chunks (`sequencer::sub_batches`).
//!
//! Each chunk is decoded when its entry is applied, so the outcome takes constant time.
//!
//! Invariant: no effect uses a value before all chunks are present.

use crate::limits::MAX_TRANSFERRED_BYTES;
use bytes::Bytes;
use proto::log::batch::{Effect, StagedChunk, SubBatch};
use proto::ops::{KeyWrite, Write};
use serde::{Deserialize, Serialize};
use storage::state::{Item, LazyFree, ShardState, decode_item, decode_logged_chunk, encode_item};

/// The values that have arrived for one sub-batch.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StagedValues {
    /// Snapshots store them separately (`encode`). Digests and backups do not need them.
    #[serde(skip)]
    items: Vec<Item>,
    progress: Progress,
    /// The memory that they use when they are complete.
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Progress {
    #[default]
    Incomplete,
    Complete,
    /// A chunk was skipped or could not be decoded, so this sub-batch cannot commit.
    Invalid,
}

impl StagedValues {
    /// The state before the first chunk of this sub-batch.
    pub(super) fn for_sub_batch(sub_batch: &SubBatch) -> StagedValues {
        let values = sub_batch.effects.iter().filter_map(|effect| effect.staged);
        let bytes = values.map(|value| value.bytes.min(MAX_TRANSFERRED_BYTES as u64)).sum();
        StagedValues { bytes, ..StagedValues::default() }
    }

    /// Adds a chunk. `is_next`: its attempt directly follows the last one.
    pub(super) fn add(&mut self, chunk: &StagedChunk, is_next: bool) {
        let is_expected = is_next && self.progress == Progress::Incomplete;
        if !is_expected || decode_logged_chunk(&mut self.items, &chunk.records).is_err() {
            self.progress = Progress::Invalid;
        } else if chunk.is_last {
            self.progress = Progress::Complete;
        }
    }

    fn get(&self, effect: &Effect) -> Option<&Item> {
        if self.progress != Progress::Complete {
            return None;
        }
        self.items.get(effect.staged?.index as usize)
    }

    /// Whether this sub-batch refers to a value that is missing, by an effect or by an upload.
    pub(super) fn are_missing(&self, sub_batch: &SubBatch) -> bool {
        sub_batch.writes().any(|write| write.as_uploaded().is_some())
            || sub_batch.effects.iter().any(|effect| effect.staged.is_some() && self.get(effect).is_none())
    }

    /// Completes an effect whose write was just applied to `state`.
    pub(crate) fn replace_placeholder(&self, state: &mut ShardState, effect: &Effect) {
        if let (Some(item), Write::Key(KeyWrite::Restore { key, .. })) = (self.get(effect), &effect.write) {
            state.put(key, Item::new(item.value.clone(), state.last(), item.expires_at_ms()));
        }
    }

    /// The memory that is reserved for the values.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The values for a snapshot. This takes time in proportion to their size.
    pub(crate) fn encode(&self) -> Vec<Bytes> {
        self.items.iter().map(|item| encode_item(&[], item)).collect()
    }

    /// The reverse of `encode`. Returns whether the values are valid.
    pub(super) fn restore(&mut self, encoded: &[Bytes]) -> bool {
        self.items = encoded.iter().map_while(|item| decode_item(item).ok()).collect();
        self.items.len() == encoded.len()
    }

    /// Frees the values in the background.
    pub(super) fn discard(&mut self, lazy_free: &mut LazyFree) {
        for item in &std::mem::take(self).items {
            lazy_free.take_value(&item.value);
        }
    }
}
