//! One hash slot: its items, ordered by (48-bit hash of the key, key), and its digest.
//!
//! With this order, a position is stable across changes and replicas, so `SCAN` needs no server
//! state.

use super::allocation::Sizes;
use super::blob::Blob;
use super::item::Item;
use super::item_trie::{Entry, ItemTrie, ROOT_ITEMS};
use super::past::Past;
use super::value::Value;
use super::weight;
use proto::database::Database;
use proto::hlc::Timestamp;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The allocated size of an entry, with its share of spare capacity.
const ENTRY_BYTES: u64 = size_of::<Entry>() as u64 + 8;

/// The position of a key in its slot's order: 48 bits.
pub(super) fn position_of(key: &[u8]) -> u64 {
    xxh3_64(key) >> 16
}

/// The content of one slot.
#[derive(Clone, Debug, Default)]
pub struct SlotState {
    items: ItemTrie,
    sum: u128,
    newest_deletion: Timestamp,
    sizes: Sizes,
    /// The number of items in databases other than 0.
    tagged: usize,
    /// How many of those have an expiry.
    tagged_expiring: usize,
}

impl SlotState {
    /// The number of items.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether the slot has no item. It may still have a newest deletion.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of items in databases other than 0.
    pub fn tagged_len(&self) -> usize {
        self.tagged
    }

    /// How many of those have an expiry, overdue ones included.
    pub fn tagged_expiring_len(&self) -> usize {
        self.tagged_expiring
    }

    /// The weight of the items.
    pub fn bytes(&self) -> u64 {
        self.sizes.weight
    }

    pub(super) fn sizes(&self) -> Sizes {
        self.sizes
    }

    /// The timestamp of the newest deletion or expiry of one of the slot's keys; zero if there was
    /// none.
    pub fn newest_deletion(&self) -> Timestamp {
        self.newest_deletion
    }

    /// Records that a key of this slot was deleted, or expired, at this time.
    pub fn note_deletion(&mut self, at: Timestamp) {
        self.newest_deletion = self.newest_deletion.max(at);
    }

    /// A fingerprint of the whole content: the sum of the hashes of all items, and the newest
    /// deletion. Zero for a slot that never held anything.
    pub fn digest(&self) -> u128 {
        if self.newest_deletion == Timestamp::ZERO {
            return self.sum;
        }
        self.sum.wrapping_add(xxh3_128(&self.newest_deletion.0.to_le_bytes()))
    }

    /// The item of a key.
    pub fn get(&self, key: &[u8]) -> Option<&Item> {
        self.items.get(position_of(key), key)
    }

    /// Loads the entries at which a search for this position begins (`prefetch`).
    pub(super) fn touch_around(&self, position: u64) {
        for entry in self.items.around(position) {
            std::hint::black_box((entry.position, entry.item.version));
        }
    }

    /// The item at this position, if there is one. Otherwise it may return a nearby one
    /// (`prefetch`).
    pub(super) fn first_at(&self, position: u64) -> Option<&Item> {
        self.items.rest_of_leaf(position).0.first().map(|entry| &entry.item)
    }

    /// Stores an item, and returns the one that it replaces.
    pub fn put(&mut self, key: &[u8], item: Item) -> Option<Item> {
        self.sum = self.sum.wrapping_add(item.digest(key));
        self.sizes += sizes_of(key, &item);
        self.tagged_expiring += usize::from(is_tagged_expiring(key, &item));
        let old = self.items.insert(position_of(key), key, item);
        match &old {
            Some(old) => self.forget(key, old),
            None => self.tagged += usize::from(is_tagged(key)),
        }
        old
    }

    /// Changes an item in place; `None` if there is none. The cost of the bookkeeping does not
    /// depend on the item's size.
    pub(crate) fn edit<R>(&mut self, key: &[u8], change: impl FnOnce(&mut Item) -> R) -> Option<R> {
        self.edit_if(key, |_| true, change)
    }

    /// Changes how a value is stored, but not its content.
    pub(super) fn repack(&mut self, key: &[u8], change: impl FnOnce(&mut Value)) {
        let Some(item) = self.items.get_mut(position_of(key), key) else { return };
        self.sizes.allocated -= item.value.allocated_bytes();
        change(&mut item.value);
        self.sizes.allocated += item.value.allocated_bytes();
    }

    /// Overwrites a string without expiry in place. Returns `false` if the key holds no such
    /// string.
    pub(super) fn overwrite(&mut self, key: &[u8], content: &[u8], at: Timestamp, past: Past) -> bool {
        let is_plain = |item: &Item| matches!(item.value, Value::String(_)) && item.expires_at_ms().is_none();
        let assign = |item: &mut Item| {
            if let Value::String(old) = &mut item.value {
                old.assign(content);
            }
            (item.version, item.past) = (at, past);
        };
        self.edit_if(key, is_plain, assign).is_some()
    }

    fn edit_if<R>(
        &mut self,
        key: &[u8],
        fits: impl FnOnce(&Item) -> bool,
        change: impl FnOnce(&mut Item) -> R,
    ) -> Option<R> {
        let item = self.items.get_mut(position_of(key), key).filter(|item| fits(item))?;
        self.sum = self.sum.wrapping_sub(item.digest(key));
        self.sizes -= sizes_of(key, item);
        self.tagged_expiring -= usize::from(is_tagged_expiring(key, item));
        let result = change(item);
        self.sum = self.sum.wrapping_add(item.digest(key));
        self.sizes += sizes_of(key, item);
        self.tagged_expiring += usize::from(is_tagged_expiring(key, item));
        Some(result)
    }

    /// Removes an item. The caller records the time with [`SlotState::note_deletion`].
    pub fn remove(&mut self, key: &[u8]) -> Option<Item> {
        let old = self.items.remove(position_of(key), key)?;
        self.forget(key, &old);
        self.tagged -= usize::from(is_tagged(key));
        Some(old)
    }

    fn forget(&mut self, key: &[u8], old: &Item) {
        self.sum = self.sum.wrapping_sub(old.digest(key));
        self.sizes -= sizes_of(key, old);
        self.tagged_expiring -= usize::from(is_tagged_expiring(key, old));
    }

    /// Every key with its item, in the slot's order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Item)> {
        self.iter_from(0).map(|(_, key, item)| (key, item))
    }

    /// Positions, keys and items, from a position on.
    pub(crate) fn iter_from(&self, position: u64) -> impl Iterator<Item = (u64, &[u8], &Item)> {
        self.items.iter_from(position).map(|entry| (entry.position, entry.key.as_slice(), &entry.item))
    }

    /// All items, to be freed.
    pub(super) fn into_items(self) -> Box<dyn Iterator<Item = Item> + Send> {
        Box::new(self.items.into_entries().map(|entry| entry.item))
    }

    /// The key and the item with this index in the slot's order.
    pub(super) fn nth(&self, index: usize) -> Option<(&[u8], &Item)> {
        self.items.nth(index).map(|entry| (entry.key.as_slice(), &entry.item))
    }

    /// Selects a key: by index in a small slot, or near a position derived from `number` in a large
    /// one. `None` if the slot is empty. Transactions call this, so all replicas must agree.
    pub(super) fn pick(&self, number: u64) -> Option<&[u8]> {
        let entry = if self.len() <= ROOT_ITEMS {
            self.items.nth(number.checked_rem(self.len() as u64)? as usize)
        } else {
            self.items.iter_from(position_of(&number.to_le_bytes())).next().or_else(|| self.items.nth(0))
        };
        entry.map(|entry| entry.key.as_slice())
    }
}

fn is_tagged(key: &[u8]) -> bool {
    Database::of(key) != Database::MAIN
}

fn is_tagged_expiring(key: &[u8], item: &Item) -> bool {
    item.expires_at_ms().is_some() && is_tagged(key)
}

/// What a key and its item add to the sizes of their shard.
#[inline]
pub(super) fn sizes_of(key: &[u8], item: &Item) -> Sizes {
    Sizes {
        weight: weight::KEY + weight::KEY_IN_SHARD + weight::of_content(key.len()) + item.value.weight(),
        allocated: ENTRY_BYTES + Blob::allocated_bytes_for(key.len()) + item.value.allocated_bytes(),
    }
}

#[cfg(debug_assertions)]
impl SlotState {
    pub(super) fn check_invariants(&self) {
        let (mut len, mut sum, mut sizes, mut tagged, mut expiring) = (0, 0_u128, Sizes::default(), 0, 0);
        let mut previous = None;
        for (position, key, item) in self.iter_from(0) {
            assert!(position == position_of(key), "a key is stored at the wrong position");
            assert!(
                previous.replace((position, key)) < Some((position, key)),
                "a slot's keys are out of order"
            );
            len += 1;
            sum = sum.wrapping_add(item.digest(key));
            sizes += sizes_of(key, item);
            tagged += usize::from(is_tagged(key));
            expiring += usize::from(is_tagged_expiring(key, item));
        }
        assert!(
            (self.len(), self.tagged, self.tagged_expiring) == (len, tagged, expiring),
            "a slot has miscounted its keys"
        );
        assert_eq!(self.sizes, sizes, "a slot has miscounted its bytes");
        assert!(self.sum == sum, "a slot's digest is not that of its items");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn item(number: u64) -> Item {
        Item::string(&number.to_le_bytes(), Timestamp(number))
    }

    #[test]
    fn a_slot_keeps_order_and_digest_as_it_grows_large_and_shrinks_again() {
        let mut slot = SlotState::default();
        let mut model = BTreeMap::new();
        let keys: Vec<Vec<u8>> = (0..2000u32).map(|n| format!("key:{n}").into_bytes()).collect();
        for (number, key) in keys.iter().enumerate() {
            assert_eq!(slot.put(key, item(number as u64)), None);
            model.insert((position_of(key), key.clone()), item(number as u64));
        }
        assert!(matches!(slot.items, ItemTrie::Branch { .. }));
        let check = |slot: &SlotState, model: &BTreeMap<(u64, Vec<u8>), Item>| {
            assert_eq!(slot.len(), model.len());
            let listed: Vec<_> =
                slot.iter_from(0).map(|(at, key, item)| ((at, key.to_vec()), item.clone())).collect();
            assert_eq!(listed, model.clone().into_iter().collect::<Vec<_>>());
            let sum = model.iter().fold(0u128, |sum, ((_, key), item)| sum.wrapping_add(item.digest(key)));
            assert_eq!(slot.digest(), sum);
            assert_eq!(
                slot.bytes(),
                model.iter().map(|((_, key), item)| sizes_of(key, item).weight).sum::<u64>()
            );
        };
        check(&slot, &model);
        for key in keys.iter().skip(50) {
            assert_eq!(slot.remove(key), model.remove(&(position_of(key), key.clone())));
        }
        assert!(matches!(slot.items, ItemTrie::Leaf(_)));
        check(&slot, &model);
        assert_eq!(slot.remove(b"nosuch"), None);
        assert!(slot.put(&keys[0], item(9)).is_some() && slot.get(&keys[0]) == Some(&item(9)));
    }

    /// A replica that has loaded a snapshot has another history than the others.
    #[test]
    fn the_same_key_is_picked_whether_a_slot_has_grown_or_shrunk() {
        let with = |count: u64| {
            let mut slot = SlotState::default();
            (0..count).for_each(|number| drop(slot.put(&number.to_le_bytes(), item(number))));
            slot
        };
        let (grown, mut shrunk) = (with(300), with(600));
        (300..600_u64).for_each(|number| drop(shrunk.remove(&number.to_le_bytes())));
        assert!((0..100).all(|number| grown.pick(number) == shrunk.pick(number)));
    }

    #[test]
    fn a_deletion_changes_the_digest_of_an_empty_slot() {
        let mut slot = SlotState::default();
        assert_eq!(slot.digest(), 0);
        slot.note_deletion(Timestamp(5));
        slot.note_deletion(Timestamp(3));
        assert_eq!(slot.newest_deletion(), Timestamp(5));
        assert_ne!(slot.digest(), 0);
    }

    #[test]
    fn an_entry_is_nine_words() {
        assert_eq!(size_of::<Entry>(), 80);
    }
}
