//! Prefetches the items of several keys into the CPU cache before they are read or written.
//!
//! Reaching a value takes four pointer dereferences, and in a large state each is a cache miss. A
//! single lookup waits for them in sequence. This module performs each step for all keys before the
//! next step, so that the misses overlap (group prefetching, Chen et al. 2004).
//!
//! Prefetching has no side effects and accepts any key.

use super::ShardState;
use super::slot::{SlotState, position_at};
use proto::ids::Slot;
use proto::values::slots::slot_of;
use std::hint::black_box;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// About the number of cache misses that a CPU can have in flight.
const KEYS_AT_ONCE: usize = 32;
const CACHE_LINE_BYTES: usize = 64;

/// Where a key is in any state.
#[derive(Clone, Copy, Debug)]
pub struct KeyPlace {
    /// Its hash slot.
    pub slot: Slot,
    /// Its XXH3 hash, which gives its position in the slot.
    pub hash: u64,
}

impl KeyPlace {
    /// The place of a key.
    #[inline]
    pub fn of(key: &[u8]) -> KeyPlace {
        KeyPlace { slot: slot_of(key), hash: xxh3_64(key) }
    }
}

/// What is about to happen to the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// They are only read.
    Read,
    /// They may change.
    Write,
}

/// Prefetches each key in its shard.
pub fn prefetch<'a>(access: Access, keys: impl Iterator<Item = (&'a ShardState, KeyPlace)>) {
    let mut places = keys.filter_map(|(state, place)| {
        let index = usize::from(place.slot.0.wrapping_sub(state.first.0));
        Some((state.slots.get(index)?, position_at(place.hash)))
    });
    while let Some(first) = places.next() {
        let mut some = [first; KEYS_AT_ONCE];
        let mut len = 1;
        for place in places.by_ref().take(KEYS_AT_ONCE - 1) {
            some[len] = place;
            len += 1;
        }
        if len > 1 {
            touch(access, &some[..len]);
        }
        if len < KEYS_AT_ONCE {
            return;
        }
    }
}

/// Starts to load the cache line of a value.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
pub fn hint<T>(value: &T) {
    safe_arch::prefetch_t0(value);
}

/// Safe Rust has no such instruction here, but a load that nothing depends on has a similar effect.
#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
pub fn hint<T: Copy>(value: &T) {
    black_box(*value);
}

fn touch(access: Access, places: &[(&Arc<SlotState>, u64)]) {
    for (slot, _) in places {
        slot.hint();
    }
    for (slot, position) in places {
        slot.pages().hint_page(*position);
        // A write needs the count, to learn whether a snapshot shares the slot.
        if access == Access::Write {
            black_box(Arc::strong_count(slot));
        }
    }
    for (slot, position) in places {
        let record = slot.pages().bytes_near(*position);
        for byte in record.iter().step_by(CACHE_LINE_BYTES).chain(record.last()) {
            hint(byte);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;

    #[test]
    fn prefetch_accepts_present_absent_and_foreign_keys() {
        let keys: Vec<Vec<u8>> = (0..3_000).map(|number| format!("k{number}").into_bytes()).collect();
        let mut state = ShardState::new(Slot(4_096), 8_192);
        for key in keys.iter().filter(|key| (4_096..12_288).contains(&slot_of(key).0)).step_by(2) {
            state.put_string(key, &key.repeat(usize::from(key[1] - b'0') * 20), Timestamp(1), None);
        }
        for count in [0, 1, 2, KEYS_AT_ONCE, keys.len()] {
            let mut named = 0;
            prefetch(
                Access::Write,
                keys[..count].iter().map(|key| (&state, KeyPlace::of(key))).inspect(|_| named += 1),
            );
            assert_eq!(named, count);
        }
    }
}
