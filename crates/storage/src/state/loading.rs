//! Adds the slots of a snapshot to a shard.
//!
//! Every item must be visited, to index its expiries and to share the names of its fields. That
//! takes seconds for millions of keys, so a running node does it in steps.

use super::shared_names::can_share;
use super::{Blob, LazyFree, ShardState, SlotState};
use proto::ids::Slot;
use std::collections::VecDeque;
use std::sync::Arc;

/// One step visits about this many items.
const ITEMS_PER_STEP: usize = 4_096;

impl ShardState {
    /// Replaces a slot's content by one from a snapshot. The next [`ShardState::advance`] finds the
    /// keys in it that have expired.
    pub fn replace_slot(&mut self, slot: Slot, mut content: Arc<SlotState>) {
        let index = self.index(slot);
        for (key, item) in Arc::clone(&self.slots[index]).iter() {
            self.remove_from_indexes(slot, key, item);
        }
        let mut next = Some(0);
        while let Some(from) = next {
            next = self.index_items(slot, &mut content, from);
        }
        let old = self.exchange_slot(index, content);
        self.lazy_free.take_slot(old);
    }

    /// Indexes a step's items from this position on. Returns the next position, if any is left.
    fn index_items(&mut self, slot: Slot, content: &mut Arc<SlotState>, from: u64) -> Option<u64> {
        let mut hashes = Vec::new();
        let mut last = from;
        let mut next = None;
        for (count, (position, key, item)) in content.iter_from(from).enumerate() {
            // Keys can share a position.
            if count >= ITEMS_PER_STEP && position != last {
                next = Some(position);
                break;
            }
            last = position;
            self.index_expiries(slot, key, item);
            hashes.extend(can_share(item.value).then(|| Blob::from(key)));
        }
        for key in hashes.iter().map(Blob::as_slice) {
            Arc::make_mut(content).repack(key, |value| self.shared_names.hold(key, value));
        }
        next
    }
}

/// Builds a shard from all of its slots.
#[derive(Debug)]
pub struct ShardLoader {
    state: ShardState,
    remaining: VecDeque<(Slot, Arc<SlotState>)>,
    /// The next position in the first remaining slot.
    position: u64,
}

impl ShardLoader {
    /// Begins an empty shard with `count` slots from `first` on.
    pub fn new(first: Slot, count: u16) -> ShardLoader {
        ShardLoader { state: ShardState::new(first, count), remaining: VecDeque::new(), position: 0 }
    }

    /// Queues the content of a slot that is still empty.
    pub fn add(&mut self, slot: Slot, content: Arc<SlotState>) {
        self.remaining.push_back((slot, content));
    }

    /// Does a limited amount of work. Returns whether any is left.
    pub fn step(&mut self) -> bool {
        let mut items = 0;
        while items < ITEMS_PER_STEP
            && let Some((slot, mut content)) = self.remaining.pop_front()
        {
            items += content.len();
            match self.state.index_items(slot, &mut content, std::mem::take(&mut self.position)) {
                Some(next) => {
                    self.position = next;
                    self.remaining.push_front((slot, content));
                }
                None => drop(self.state.exchange_slot(self.state.index(slot), content)),
            }
        }
        !self.remaining.is_empty()
    }

    /// Gives up. Returns the memory to free.
    pub fn into_lazy_free(self) -> LazyFree {
        let mut remains = self.state.into_lazy_free();
        for (_, content) in self.remaining {
            remains.take_slot(content);
        }
        remains
    }

    /// Does the remaining steps, and returns the shard.
    pub fn finish(mut self) -> ShardState {
        while self.step() {}
        self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Item;
    use proto::hlc::Timestamp;
    use proto::values::slots::slot_of;

    #[test]
    fn a_large_slot_is_indexed_in_steps() {
        let mut content = SlotState::default();
        let count = 3 * ITEMS_PER_STEP + 1;
        for number in 0..count {
            let item = Item::new(Item::string(b"v", Timestamp(1)).value, Timestamp(1), Some(5));
            content.put(format!("{{tag}}{number}").as_bytes(), item);
        }
        let mut loader = ShardLoader::new(slot_of(b"tag"), 1);
        loader.add(slot_of(b"tag"), Arc::new(content));
        assert_eq!(std::iter::repeat_with(|| loader.step()).take_while(|is_left| *is_left).count(), 3);
        let mut state = loader.finish();
        state.advance(Timestamp::from_wall_ms(6));
        assert_eq!(state.overdue_len(), count);
    }
}
