//! The large values of a part's effects, which arrive in chunks (`sequencer::upload`).
//!
//! Each chunk is decoded when its entry is applied, so the outcome takes constant time.
//!
//! Invariant: no effect uses a value before all chunks are present.

use super::saved_items;
use proto::batch::{BatchPart, Effect, StagedChunk};
use proto::ops::{KeyWrite, Write};
use serde::{Deserialize, Serialize};
use storage::state::{Item, LazyFree, ShardState, decode_chunk};

/// The values that have arrived for one part.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StagedValues {
    #[serde(with = "saved_items::without_keys")]
    items: Vec<Item>,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Progress {
    #[default]
    Incomplete,
    Complete,
    /// A chunk could not be decoded, so this part cannot commit.
    Invalid,
}

impl StagedValues {
    pub(super) fn add(&mut self, chunk: &StagedChunk) {
        if self.progress != Progress::Incomplete || decode_chunk(&mut self.items, &chunk.records).is_err() {
            self.progress = Progress::Invalid;
        } else if chunk.is_last {
            self.progress = Progress::Complete;
        }
    }

    fn get(&self, effect: &Effect) -> Option<&Item> {
        self.items.get(effect.staged?.index as usize).filter(|_| self.progress == Progress::Complete)
    }

    /// Whether an effect of this part refers to a value that is missing.
    pub(super) fn are_missing(&self, part: &BatchPart) -> bool {
        part.effects.iter().any(|effect| effect.staged.is_some() && self.get(effect).is_none())
    }

    /// Completes an effect whose write was just applied to `state`.
    pub(in crate::state_machine) fn replace_placeholder(&self, state: &mut ShardState, effect: &Effect) {
        if let (Some(item), Write::Key(KeyWrite::Restore { key, .. })) = (self.get(effect), &effect.write) {
            state.put(key, Item::new(item.value.clone(), state.last(), item.expires_at_ms()));
        }
    }

    /// The memory that the values use.
    pub(crate) fn bytes(&self) -> u64 {
        self.items.iter().map(|item| item.heap_bytes() as u64).sum()
    }

    /// Frees the values in the background.
    pub(super) fn discard(&mut self, lazy_free: &mut LazyFree) {
        std::mem::take(self).items.iter().for_each(|item| lazy_free.take_value(&item.value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{Bytes, BytesMut};
    use proto::hlc::Timestamp;
    use storage::state::{Blob, Collection, List, ListEnd, encode_chunk};

    #[test]
    fn a_value_survives_a_snapshot_between_any_two_chunks() {
        let mut list = List::default();
        (0..5).for_each(|byte| list.push(ListEnd::Back, Blob::from(&vec![byte; 70_000][..])));
        let item = Item::new(list.into_value(), Timestamp(7), Some(9));
        let (mut staged, mut next) = (StagedValues::default(), Some(0));
        while let Some(offset) = next {
            assert_eq!(staged.progress, Progress::Incomplete);
            let mut records = BytesMut::new();
            next = encode_chunk(&mut records, &item, offset, 0);
            staged.add(&StagedChunk { records: records.freeze(), is_last: next.is_none() });
            staged = postcard::from_bytes(&postcard::to_stdvec(&staged).expect("encodes")).expect("decodes");
        }
        assert!((staged.items, staged.progress) == (vec![item], Progress::Complete));
    }

    #[test]
    fn values_with_an_invalid_chunk_never_become_complete() {
        let mut staged = StagedValues::default();
        staged.add(&StagedChunk { records: Bytes::from_static(b"?"), is_last: false });
        staged.add(&StagedChunk { records: Bytes::new(), is_last: true });
        assert_eq!(staged.progress, Progress::Invalid);
    }
}
