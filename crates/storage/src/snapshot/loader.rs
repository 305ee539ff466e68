//! Builds a shard from the file of a received snapshot, one job at a time.
//!
//! Each step is short, so that the worker keeps serving. Where there is nothing to read, the job is
//! empty, and only lets other work run.

use super::stored_pieces::{StoredPiece, StoredPieces};
use super::{SlotAssembler, SnapshotError};
use crate::disk::DiskOp;
use crate::state::{LazyFree, ShardLoader, ShardState, SlotState};
use bytes::Bytes;
use proto::ids::Slot;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// One step frees about this many elements of the old state.
const FREED_PER_STEP: usize = 16_384;

/// See the module documentation.
pub struct SnapshotLoader {
    /// Freed before anything is loaded.
    replaced: LazyFree,
    source: StoredPieces,
    /// The slots that the file has yet to supply, with their digests.
    awaited: BTreeMap<Slot, u128>,
    assembler: Option<SlotAssembler>,
    shard: ShardLoader,
    is_done: bool,
}

impl fmt::Debug for SnapshotLoader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} slots to load", self.awaited.len())
    }
}

impl SnapshotLoader {
    /// The `own` and `awaited` slots together must be consecutive from `first` on.
    pub(super) fn new(
        first: Slot,
        own: BTreeMap<Slot, Arc<SlotState>>,
        awaited: BTreeMap<Slot, u128>,
        source: StoredPieces,
    ) -> SnapshotLoader {
        let mut shard = ShardLoader::new(first, (own.len() + awaited.len()) as u16);
        for (slot, content) in own {
            shard.add(slot, content);
        }
        SnapshotLoader {
            replaced: LazyFree::default(),
            source,
            awaited,
            assembler: None,
            shard,
            is_done: false,
        }
    }

    /// Makes the first steps free this memory, so that the new slots can reuse it.
    pub fn free_first(&mut self, replaced: LazyFree) {
        self.replaced = replaced;
    }

    /// Takes what the last job has read, and returns the next job for `Lane::Bulk`. After `None`,
    /// the shard is complete.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn next(&mut self, read: &[Bytes]) -> Result<Option<Vec<DiskOp>>, SnapshotError> {
        if self.replaced.free(FREED_PER_STEP) == 0 {
            return Ok(Some(Vec::new()));
        }
        for stored in self.source.decode(read)? {
            self.add(stored).map_err(|why| self.source.damage(&why))?;
        }
        if self.shard.step() {
            return Ok(Some(Vec::new()));
        }
        if let Some(read) = self.source.next_read() {
            return Ok(Some(vec![read]));
        }
        if let Some(slot) = self.awaited.keys().next() {
            return Err(self.source.damage(&format!("it lacks slot {slot}")));
        }
        self.is_done = true;
        Ok(None)
    }

    fn add(&mut self, StoredPiece { slot, piece, .. }: StoredPiece) -> Result<(), String> {
        let digest = *self.awaited.get(&slot).ok_or_else(|| format!("slot {slot} does not belong there"))?;
        let assembler = self.assembler.get_or_insert_with(|| SlotAssembler::new(slot, digest));
        let content = assembler.push(&piece).map_err(|error| format!("slot {slot} has {error}"))?;
        if let Some(content) = content {
            self.assembler = None;
            self.awaited.remove(&slot);
            self.shard.add(slot, Arc::new(content));
        }
        Ok(())
    }

    /// Whether the shard is complete.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Returns the shard.
    ///
    /// # Panics
    /// If it is not complete.
    pub fn finish(self) -> ShardState {
        assert!(self.is_done, "a snapshot is installed before it is loaded");
        self.shard.finish()
    }

    /// Gives up. Returns the memory to free.
    pub fn into_lazy_free(mut self) -> LazyFree {
        self.replaced.absorb(&mut self.shard.into_lazy_free());
        if let Some(assembler) = self.assembler {
            self.replaced.take_slot(assembler.into_slot());
        }
        self.replaced
    }
}
