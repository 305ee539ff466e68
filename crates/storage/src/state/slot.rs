//! One hash slot: its items, ordered by (48-bit hash of the key, key), and its digest.
//!
//! With this order, a position is stable across changes and replicas, so `SCAN` needs no server
//! state.

use super::allocation::Sizes;
use super::compaction::{Effort, Place};
use super::item::{Item, ItemRef};
use super::item_pages::{self, Held, ItemPages};
use super::main_keys::MainKeys;
use super::page_tree::Pages;
use super::prefetch::hint;
use super::value::Value;
use super::{keys_at, weight};
use either::Either;
use proto::hlc::Timestamp;
use proto::values::database::Database;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The most keys of a slot among which [`SlotState::pick`] selects by index.
const MAX_PICKED_BY_INDEX: usize = 512;

/// The position of a key in its slot's order: 48 bits.
pub(super) fn position_of(key: &[u8]) -> u64 {
    position_at(xxh3_64(key))
}

/// The position of a key with this hash.
pub(super) fn position_at(hash: u64) -> u64 {
    hash >> 16
}

/// The sums over the items of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Totals {
    sum: u128,
    sizes: Sizes,
    /// The number of items in databases other than 0.
    tagged: u32,
    /// How many of those have an expiry.
    tagged_expiring: u32,
    /// Their part of the allocated size.
    tagged_bytes: u64,
}

impl Totals {
    #[inline]
    fn add(&mut self, key: &[u8], item: ItemRef<'_>) {
        self.sum = self.sum.wrapping_add(item.digest(key));
        let sizes = sizes_of(key, item);
        self.sizes += sizes;
        if Database::of(key) != Database::MAIN {
            self.tagged += 1;
            self.tagged_bytes += sizes.allocated;
            self.tagged_expiring += u32::from(item.expires_at_ms().is_some());
        }
    }

    #[inline]
    fn subtract(&mut self, key: &[u8], item: ItemRef<'_>) {
        self.sum = self.sum.wrapping_sub(item.digest(key));
        let sizes = sizes_of(key, item);
        self.sizes -= sizes;
        if Database::of(key) != Database::MAIN {
            self.tagged -= 1;
            self.tagged_bytes -= sizes.allocated;
            self.tagged_expiring -= u32::from(item.expires_at_ms().is_some());
        }
    }
}

/// The content of one slot.
#[derive(Clone, Debug, Default)]
pub struct SlotState {
    items: ItemPages,
    totals: Totals,
    newest_deletion: Timestamp,
    main_keys: Option<Box<MainKeys>>,
}

impl SlotState {
    /// Starts to load what a lookup and a write need (`prefetch`).
    #[inline(always)]
    pub(super) fn hint(&self) {
        self.items.hint_root();
        hint(&self.totals.tagged);
        hint(&self.totals.sum);
        hint(&self.newest_deletion);
    }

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
        self.totals.tagged as usize
    }

    /// How many of those have an expiry, overdue ones included.
    pub fn tagged_expiring_len(&self) -> usize {
        self.totals.tagged_expiring as usize
    }

    /// The allocated size of the items in databases other than 0, without their expiries.
    pub(super) fn tagged_bytes(&self) -> u64 {
        self.totals.tagged_bytes
    }

    /// The weight of the items.
    pub fn bytes(&self) -> u64 {
        self.totals.sizes.weight
    }

    pub(super) fn sizes(&self) -> Sizes {
        self.totals.sizes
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
            return self.totals.sum;
        }
        self.totals.sum.wrapping_add(xxh3_128(&self.newest_deletion.0.to_le_bytes()))
    }

    /// The item of a key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<ItemRef<'_>> {
        self.items.find(position_of(key), key).map(|(_, item)| item)
    }

    pub(super) fn pages(&self) -> &ItemPages {
        &self.items
    }

    /// Stores an item. Returns whether the key is new.
    pub fn put(&mut self, key: &[u8], item: Item) -> bool {
        self.replace(key, &mut item.view(), |_, _| ()).is_none()
    }

    /// Stores an item. `replaced` first gets the one that it replaces, and may adapt the new one.
    #[inline]
    pub(super) fn replace<'a, R>(
        &mut self,
        key: &[u8],
        item: &mut ItemRef<'a>,
        replaced: impl FnOnce(ItemRef<'_>, &mut ItemRef<'a>) -> R,
    ) -> Option<R> {
        let position = position_of(key);
        let old = self.items.find(position, key).map(|(handle, old)| {
            self.totals.subtract(key, old);
            (handle, replaced(old, item))
        });
        let (handle, result) = old.unzip();
        self.totals.add(key, *item);
        self.items.store(position, key, handle, *item);
        if result.is_none() && self.totals.tagged > 0 {
            self.index_new_key(position, key);
        }
        result
    }

    #[inline(never)]
    fn index_new_key(&mut self, position: u64, key: &[u8]) {
        let main = self.len() - self.tagged_len();
        let other = self.tagged_len();
        match &mut self.main_keys {
            Some(index) if index.is_full() => self.main_keys = None,
            Some(index) if Database::of(key) == Database::MAIN => index.insert(position),
            None if MainKeys::is_due(main, other) => self.main_keys = Some(Box::new(self.find_main_keys())),
            _ => {}
        }
    }

    fn find_main_keys(&self) -> MainKeys {
        let keys = self.iter().map(|(key, _)| key).filter(|key| Database::of(key) == Database::MAIN);
        MainKeys::of(keys.take(self.len() - self.tagged_len()).map(position_of))
    }

    /// Changes an item in place; `None` if there is none. The cost of the bookkeeping does not
    /// depend on the item's size.
    pub(crate) fn edit<R>(&mut self, key: &[u8], change: impl FnOnce(&mut Item) -> R) -> Option<R> {
        self.edit_at(key, 0, change)
    }

    /// Changes an item in place; `None` if there is none, or if it has expired by this time.
    pub(super) fn edit_at<R>(
        &mut self,
        key: &[u8],
        now_ms: u64,
        change: impl FnOnce(&mut Item) -> R,
    ) -> Option<R> {
        let position = position_of(key);
        let (handle, old) = self.items.find(position, key).filter(|(_, old)| !old.has_expired_by(now_ms))?;
        let mut item = old.to_item();
        self.items.let_go(handle);
        self.totals.subtract(key, item.view());
        let result = change(&mut item);
        self.totals.add(key, item.view());
        self.items.store(position, key, Some(handle), item.view());
        Some(result)
    }

    /// Changes how a value is stored, but neither its content nor its sizes.
    pub(super) fn repack(&mut self, key: &[u8], change: impl FnOnce(&mut Value)) {
        let position = position_of(key);
        let Some((handle, old)) = self.items.find(position, key) else { return };
        let mut item = old.to_item();
        change(&mut item.value);
        self.items.store(position, key, Some(handle), item.view());
    }

    /// Removes an item. The caller records the time with [`SlotState::note_deletion`].
    pub fn remove(&mut self, key: &[u8]) -> Option<Item> {
        let (handle, old) = self.items.find(position_of(key), key)?;
        let old = old.to_item();
        self.totals.subtract(key, old.view());
        self.items.remove(handle);
        match &mut self.main_keys {
            Some(_) if self.totals.tagged == 0 => self.main_keys = None,
            Some(index) if Database::of(key) == Database::MAIN => index.remove(position_of(key)),
            _ => {}
        }
        Some(old)
    }

    /// Every key with its item, in the slot's order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.items.iter()
    }

    /// Positions, keys and items, from a position on.
    pub(crate) fn iter_from(&self, position: u64) -> impl Iterator<Item = (u64, &[u8], ItemRef<'_>)> {
        self.items_from(position).map(|(key, item)| (position_of(key), key, item))
    }

    /// Keys and items, from a position on. Unlike `iter_from`, it does not compute their positions.
    pub(super) fn items_from(&self, position: u64) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.items.iter_from(if position == 0 { 0 } else { self.items.count_below(position) })
    }

    /// Keys and items, from a position on. It may leave out items that are not in this database.
    pub(super) fn candidates_from(
        &self,
        database: Option<Database>,
        position: u64,
    ) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        match self.main_keys.as_ref() {
            Some(index) if database == Some(Database::MAIN) => {
                Either::Left(index.iter_from(position).flat_map(|at| keys_at(self, at)))
            }
            _ => Either::Right(self.items_from(position)),
        }
    }

    /// See [`ItemPages::relocate`].
    pub(super) fn relocate(&mut self, place: Place, effort: &mut Effort) -> Option<Place> {
        self.items.relocate(place, effort)
    }

    /// All items, to be freed.
    pub(super) fn into_pages(self) -> Pages<Held> {
        self.items.into_pages()
    }

    /// The key and the item with this index in the slot's order.
    pub(super) fn nth(&self, index: usize) -> Option<(&[u8], ItemRef<'_>)> {
        self.items.iter_from(index).next()
    }

    /// Selects a key: by index in a small slot, or near a position derived from `number` in a large
    /// one. `None` if the slot is empty. Transactions call this, so all releases must agree.
    pub(super) fn pick(&self, number: u64) -> Option<&[u8]> {
        let index = if self.len() <= MAX_PICKED_BY_INDEX {
            number.checked_rem(self.len() as u64)? as usize
        } else {
            self.items.count_below(position_of(&number.to_le_bytes())) % self.len()
        };
        self.nth(index).map(|(key, _)| key)
    }
}

/// What a key and its item add to the sizes of their shard.
#[inline]
pub(super) fn sizes_of(key: &[u8], item: ItemRef<'_>) -> Sizes {
    Sizes {
        weight: weight::KEY + weight::KEY_IN_SHARD + weight::of_content(key.len()) + item.value.weight(),
        allocated: item_pages::allocated_bytes(key, item.value),
    }
}

#[cfg(debug_assertions)]
impl SlotState {
    pub(super) fn check_invariants(&self) {
        self.items.check_invariants();
        let places = self.iter_from(0).map(|(position, key, _)| (position, key));
        assert!(places.is_sorted_by(|one, next| one < next), "a slot's keys are out of order");
        let mut totals = Totals::default();
        for (key, item) in self.iter() {
            totals.add(key, item);
        }
        assert_eq!(self.totals, totals, "a slot's digest or counts are not those of its items");
        let is_exact = self.main_keys.as_deref().is_none_or(|index| *index == self.find_main_keys());
        assert!(is_exact, "a slot's index differs from its keys of database 0");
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
            assert!(slot.put(key, item(number as u64)));
            model.insert((position_of(key), key.clone()), item(number as u64));
        }
        let check = |slot: &SlotState, model: &BTreeMap<(u64, Vec<u8>), Item>| {
            assert_eq!(slot.len(), model.len());
            let listed: Vec<_> =
                slot.iter_from(0).map(|(at, key, item)| ((at, key.to_vec()), item.to_item())).collect();
            assert_eq!(listed, model.clone().into_iter().collect::<Vec<_>>());
            let sum = model.iter().fold(0u128, |sum, ((_, key), item)| sum.wrapping_add(item.digest(key)));
            assert_eq!(slot.digest(), sum);
            assert_eq!(
                slot.bytes(),
                model.iter().map(|((_, key), item)| sizes_of(key, item.view()).weight).sum::<u64>()
            );
        };
        check(&slot, &model);
        for key in keys.iter().skip(50) {
            assert_eq!(slot.remove(key), model.remove(&(position_of(key), key.clone())));
        }
        check(&slot, &model);
        assert_eq!(slot.remove(b"nosuch"), None);
        assert!(!slot.put(&keys[0], item(9)) && slot.get(&keys[0]) == Some(item(9).view()));
    }

    /// A replica that has loaded a snapshot has another history than the others.
    #[test]
    fn the_same_key_is_picked_whether_a_slot_has_grown_or_shrunk() {
        let with = |count: u64| {
            let mut slot = SlotState::default();
            for number in 0..count {
                assert!(slot.put(&number.to_le_bytes(), item(number)));
            }
            slot
        };
        let grown = with(300);
        let mut shrunk = with(600);
        for number in 300..600_u64 {
            shrunk.remove(&number.to_le_bytes());
        }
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
}
