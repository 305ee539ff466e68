//! Replaces a shard's state by its own snapshot, so that tests reach the stored forms.
//!
//! The slots pass through the pieces of which snapshot files and transfers consist, and the tables
//! through their encoding. Indexes are rebuilt as after a restart. No file is written.
//!
//! Invariant: the replicated state stays the same. A copy that differs is not installed.

use super::StateMachine;
use proto::ids::Slot;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::snapshot::{SlotAssembler, SlotPieces};
use storage::state::{LazyFree, SlotState};

impl StateMachine {
    /// Reloads a shard. The error names the part that a snapshot does not preserve.
    pub fn reload(&mut self) -> Result<(), String> {
        let Some(shard) = self.as_shard() else { return Ok(()) };
        let mut copy = StateMachine::shard(shard.first, shard.count);
        let frozen = self.freeze();
        let slots = frozen.slots.into_iter().map(|(slot, content)| Ok((slot, recoded(slot, content)?)));
        let slots = slots.collect::<Result<BTreeMap<_, _>, String>>()?;
        let is_same = copy.restore(slots.clone(), &frozen.tables)
            && copy.digest() == self.digest()
            && copy.freeze().tables == frozen.tables;
        if !is_same || !self.restore(slots, &frozen.tables) {
            return Err("its tables change when they are decoded".to_owned());
        }
        if let StateMachine::Shard(shard) = self {
            // Otherwise the old state would count against the memory limit for a while.
            *shard.state.lazy_free() = LazyFree::default();
        }
        Ok(())
    }
}

/// Encodes and decodes a slot, and checks its digest.
fn recoded(slot: Slot, content: Arc<SlotState>) -> Result<Arc<SlotState>, String> {
    let mut assembler = SlotAssembler::new(slot, content.digest(), u64::MAX);
    let decoded = SlotPieces::new(content)
        .try_fold(None, |_, piece| assembler.push(piece.number, piece.last, &piece.data))
        .map_err(|error| format!("slot {slot} changes when it is decoded ({error:?})"))?;
    Ok(Arc::new(decoded.expect("the last piece completes a slot")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::slots::slot_of;
    use storage::state::Item;

    #[test]
    fn a_reload_installs_an_equal_copy() {
        let mut machine = StateMachine::shard(slot_of(b"k"), 1);
        let StateMachine::Shard(shard) = &mut machine else { unreachable!() };
        shard.state.advance(Timestamp(5));
        shard.state.put(b"k", Item::string(b"value", Timestamp(5)));
        let (before, digest) = (machine.freeze(), machine.digest());
        assert_eq!(machine.reload(), Ok(()));
        let after = machine.freeze();
        assert_eq!((after.keys(), machine.digest()), (1, digest));
        assert!(!Arc::ptr_eq(&before.slots[0].1, &after.slots[0].1));
    }
}
