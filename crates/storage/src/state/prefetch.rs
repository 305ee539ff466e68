//! Prefetches the items of several keys into the CPU cache before they are read or written.
//!
//! Reaching a value takes four pointer dereferences, and in a large state each is a cache miss. A
//! single lookup waits for them in sequence. This module performs each step for all keys before the
//! next step, so that the misses overlap (group prefetching, Chen et al. 2004).
//!
//! Prefetching has no side effects and accepts any key.

use super::ShardState;
use super::slot::{SlotState, position_of};
use proto::slots::slot_of;
use std::hint::black_box;
use std::sync::Arc;

/// About the number of cache misses that a CPU can have in flight.
const KEYS_AT_ONCE: usize = 32;
const CACHE_LINE_BYTES: usize = 64;

/// Prefetches each key in its shard.
pub fn prefetch<'a>(keys: impl Iterator<Item = (&'a ShardState, &'a [u8])>) {
    let mut places = keys.filter_map(|(state, key)| {
        let index = usize::from(slot_of(key).0.wrapping_sub(state.first.0));
        Some((state.slots.get(index)?, position_of(key)))
    });
    while let Some(first) = places.next() {
        let mut some = [first; KEYS_AT_ONCE];
        let mut len = 1;
        for place in places.by_ref().take(KEYS_AT_ONCE - 1) {
            some[len] = place;
            len += 1;
        }
        if len > 1 {
            touch(&some[..len]);
        }
        if len < KEYS_AT_ONCE {
            return;
        }
    }
}

/// Safe Rust has no prefetch instruction, but a load that nothing depends on has the same effect.
fn touch(places: &[(&Arc<SlotState>, u64)]) {
    for (slot, _) in places {
        black_box((Arc::strong_count(slot), slot.len(), slot.bytes()));
    }
    for (slot, position) in places {
        slot.pages().touch_page(*position);
    }
    for (slot, position) in places {
        let record = slot.pages().bytes_near(*position);
        for byte in record.iter().step_by(CACHE_LINE_BYTES).chain(record.last()) {
            black_box(*byte);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::Slot;

    #[test]
    fn prefetch_accepts_present_absent_and_foreign_keys() {
        let keys: Vec<Vec<u8>> = (0..3_000).map(|number| format!("k{number}").into_bytes()).collect();
        let mut state = ShardState::new(Slot(4_096), 8_192);
        for key in keys.iter().filter(|key| (4_096..12_288).contains(&slot_of(key).0)).step_by(2) {
            state.put_string(key, &key.repeat(usize::from(key[1] - b'0') * 20), Timestamp(1), None);
        }
        for count in [0, 1, 2, KEYS_AT_ONCE, keys.len()] {
            let mut named = 0;
            prefetch(keys[..count].iter().map(|key| (&state, &key[..])).inspect(|_| named += 1));
            assert_eq!(named, count);
        }
    }
}
