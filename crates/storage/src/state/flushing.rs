//! Deletes all keys of a shard, those of one database in it, or those that a restore leaves out.
//!
//! Whole slots go to `lazy_free`. What remains to be done at once is to update the shard's indexes,
//! and to divide the slots that a numbered database shares with database 0. In both cases a flush
//! either removes the deleted items or starts over with the remaining ones, whichever is less work.
//!
//! Invariant: the result is the same either way. Overdue items are deleted like all others, and
//! each slot that loses an item gets the flush as its newest deletion.

use super::{FieldExpiries, ShardState, SlotState};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::values::database::Database;
use std::sync::Arc;

/// The indexes are rebuilt if this many items are deleted for each that remains.
const REINDEX_RATIO: usize = 2;
/// A slot is rebuilt if this many items are deleted for each that remains. The ratio is higher than
/// for the indexes, because its items are in memory twice for a while.
const REBUILD_RATIO: usize = 16;
/// The nanoseconds for passing over an item.
const WORK_PER_ITEM: u64 = 20;

impl ShardState {
    /// Deletes every key at this time.
    pub fn flush(&mut self, at: Timestamp) {
        for slot in self.slots() {
            if !self.slot(slot).is_empty() {
                let old = self.replace_flushed(slot, SlotState::default(), at);
                self.lazy_free.take_slot(old);
            }
        }
        self.rebuild_indexes();
    }

    /// Deletes every key of a database at this time.
    pub fn flush_database(&mut self, database: Database, at: Timestamp) {
        if self.is_sparse {
            return self.remove_each(self.first, database, self.counts.total(), at);
        }
        let all_deleted: usize = self.slots_of(database).map(|slot| self.items_in(slot, database)).sum();
        let reindexes = all_deleted > REINDEX_RATIO * (self.counts.total() - all_deleted);
        for slot in self.slots_of(database) {
            let deleted = self.items_in(slot, database);
            let remaining = self.slot(slot).len() - deleted;
            if deleted > 0 && remaining > 0 {
                self.charge((deleted + remaining) as u64 * WORK_PER_ITEM);
            }
            if deleted <= REBUILD_RATIO * remaining {
                self.remove_each(slot, database, deleted, at);
                continue;
            }
            let mut new = SlotState::default();
            let others = self.slot(slot).iter().filter(|(key, _)| Database::of(key) != database);
            for (key, mut item) in others.take(remaining) {
                new.replace(key, &mut item, |_, _| ());
            }
            let old = self.replace_flushed(slot, new, at);
            if !reindexes {
                for (key, item) in old.iter().filter(|(key, _)| Database::of(key) == database) {
                    self.remove_from_indexes(slot, key, item);
                }
            }
            self.lazy_free.take_slot(old);
        }
        if reindexes {
            self.rebuild_indexes();
        }
    }

    /// Deletes the keys for which `is_kept` is false, given their slots and stored names. It frees
    /// each at once, so it needs no further memory. Returns their number.
    pub fn retain(&mut self, is_kept: impl Fn(Slot, &[u8]) -> bool) -> usize {
        let before = self.counts.total();
        for slot in self.slots() {
            let mut index = 0;
            loop {
                self.lazy_free.free(usize::MAX);
                let keys = self.slot(slot).pages().iter_from(index).map(|(key, _)| key);
                let next = keys.enumerate().find(|(_, key)| !is_kept(slot, key));
                let Some((passed, key)) = next.map(|(passed, key)| (passed, key.to_vec())) else { break };
                index += passed;
                self.take_out(&key, self.last());
            }
        }
        before - self.counts.total()
    }

    /// The number of items that a database has in one of its slots, overdue ones included.
    fn items_in(&self, slot: Slot, database: Database) -> usize {
        let content = self.slot(slot);
        if database == Database::MAIN { content.len() - content.tagged_len() } else { content.tagged_len() }
    }

    /// Removes up to `count` items of a database from a slot, one at a time.
    fn remove_each(&mut self, slot: Slot, database: Database, count: usize, at: Timestamp) {
        let mut index = 0;
        for _ in 0..count {
            let keys = self.slot(slot).pages().iter_from(index).map(|(key, _)| key);
            let next = keys.enumerate().find(|(_, key)| Database::of(key) == database);
            let Some((passed, key)) = next.map(|(passed, key)| (passed, key.to_vec())) else { return };
            index += passed;
            self.take_out(&key, at);
        }
    }

    /// Replaces a slot by the items that a flush has left of it. Returns the old slot.
    fn replace_flushed(&mut self, slot: Slot, mut new: SlotState, at: Timestamp) -> Arc<SlotState> {
        new.note_deletion(self.slot(slot).newest_deletion().max(at));
        self.exchange_slot(self.index(slot), Arc::new(new))
    }

    fn rebuild_indexes(&mut self) {
        let (len, expiries) = self.expiry.take();
        self.lazy_free.take_expiries(len, expiries);
        self.field_expiries = FieldExpiries::default();
        self.shared_names.clear();
        for (slot, content) in self.freeze() {
            for (key, item) in content.iter() {
                self.index_expiries(slot, key, item);
                self.shared_names.hold_again(item.value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Collection, Hash, Item};
    use bytes::Bytes;
    use proto::values::slots::slot_of;

    fn numbered() -> Database {
        Database::selected(1).expect("it exists")
    }

    /// The prefixes of database 1, of database 0 in the same slot, and of database 0 in the next.
    fn prefixes() -> [Bytes; 3] {
        let shared = numbered().slot().expect("it has a slot");
        let tag = |slot: Slot| {
            let mut tags = (0..u32::MAX).map(|number| Bytes::from(format!("{{{number}}}")));
            tags.find(|tag| slot_of(tag) == slot).expect("every slot has a tag")
        };
        [numbered().stored(&Bytes::new()), tag(shared), tag(Slot(shared.0 + 1))]
    }

    /// Hashes with shared names. A third of them are overdue, and a third expire later.
    fn filled(prefixes: &[Bytes; 3], counts: [usize; 3]) -> ShardState {
        let mut state = ShardState::new(slot_of(&prefixes[0]), 2);
        for (prefix, count) in prefixes.iter().zip(counts) {
            for number in 0..count {
                let mut hash = Hash::default();
                hash.insert(b"name", &number.to_le_bytes());
                let item = Item::new(hash.into_value(), Timestamp(1), [Some(10), None, Some(90)][number % 3]);
                state.put(&[&prefix[..], &number.to_le_bytes()].concat(), item);
            }
        }
        state.advance(Timestamp::from_wall_ms(50));
        state
    }

    #[test]
    fn a_flush_equals_the_removal_of_each_item_whatever_the_sizes_of_the_databases() {
        let prefixes = prefixes();
        let sizes = [0, 4, 200];
        for case in 0..54 {
            let counts = [case % 3, case / 3 % 3, case / 9 % 3].map(|index| sizes[index]);
            let database = [Database::MAIN, numbered()][case / 27];
            let mut state = filled(&prefixes, counts);
            assert_eq!(state.len_in(database), state.iter_database(database).count());
            let mut expected = state.clone();
            let mut overlay = state.overlay();
            let at = state.last();
            for (_, content) in state.freeze() {
                for (key, _) in content.iter().filter(|(key, _)| Database::of(key) == database) {
                    expected.take_out(key, at);
                }
            }
            let summary = |state: &ShardState| (state.slot_digests(), state.len(), state.expiries());
            for flushed in [&mut state, &mut overlay] {
                flushed.flush_database(database, at);
                assert_eq!(summary(flushed), summary(&expected), "{database:?} of {counts:?}");
            }
            state.check_invariants();
        }
    }

    #[test]
    fn retaining_the_keys_of_other_databases_equals_a_flush() {
        let mut state = filled(&prefixes(), [200, 200, 4]);
        let mut flushed = state.clone();
        flushed.flush_database(numbered(), state.last());
        assert_eq!(state.retain(|_, key| Database::of(key) != numbered()), 200);
        assert_eq!((state.slot_digests(), state.expiries()), (flushed.slot_digests(), flushed.expiries()));
        assert!(state.lazy_free().is_empty());
        state.check_invariants();
    }

    #[test]
    fn a_large_database_beside_a_small_one_is_freed_later() {
        let mut state = filled(&prefixes(), [3_000, 5, 5]);
        let bytes = state.allocated_bytes();
        state.flush_database(numbered(), state.last());
        assert!(state.allocated_bytes() < bytes / 100 && state.lazy_free().bytes() > bytes / 2);
    }
}
