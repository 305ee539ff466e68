//! One hash slot: its items, ordered by (48-bit hash of the key, key), and its digest.
//!
//! With this order, a position is stable across changes and replicas, so `SCAN` needs no server
//! state.
//!
//! A slot with up to a few hundred items is a sorted vector, which uses the least memory and is
//! cheap to copy while a snapshot holds it. A larger slot (a popular hash tag, or very many keys)
//! is a persistent map, so a write copies only a few nodes.

use super::blob::Blob;
use super::item::Item;
use super::value::Value;
use imbl::OrdMap;
use proto::database::Database;
use proto::hlc::Timestamp;
use std::cmp::Ordering;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// With more items than this, a slot becomes a persistent map.
const LARGE_ITEMS: usize = 512;
/// With fewer, it becomes a vector again.
const SMALL_ITEMS: usize = 128;
/// The memory overhead per item: the entry itself and its share of spare capacity.
const ITEM_OVERHEAD_BYTES: usize = size_of::<Entry>() + 8;

/// The position of a key in its slot's order: 48 bits.
pub(super) fn position_of(key: &[u8]) -> u64 {
    xxh3_64(key) >> 16
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    position: u64,
    key: Blob,
}

#[derive(Clone, Debug)]
struct Entry {
    place: SortKey,
    item: Item,
}

#[derive(Clone, Debug)]
enum Items {
    Small(Vec<Entry>),
    Large(OrdMap<SortKey, Item>),
}

/// The content of one slot.
#[derive(Clone, Debug)]
pub struct SlotState {
    items: Items,
    sum: u128,
    newest_deletion: Timestamp,
    bytes: u64,
    /// The number of items in databases other than 0.
    tagged: usize,
    /// How many of those have an expiry.
    tagged_expiring: usize,
}

impl Default for SlotState {
    fn default() -> SlotState {
        SlotState {
            items: Items::Small(Vec::new()),
            sum: 0,
            newest_deletion: Timestamp::ZERO,
            bytes: 0,
            tagged: 0,
            tagged_expiring: 0,
        }
    }
}

/// The index of a key in a sorted vector, or the index at which it would be. Positions are hashes
/// and so spread evenly: the first guess is a few entries off. Walking from there touches one or
/// two cache lines, where a binary search would touch six. Keys that were made to collide cost a
/// walk of at most `LARGE_ITEMS`.
fn find(entries: &[Entry], position: u64, key: &[u8]) -> Result<usize, usize> {
    let compare = |at: usize| {
        let place = &entries[at].place;
        place.position.cmp(&position).then_with(|| place.key.as_slice().cmp(key))
    };
    let mut at = guess(entries, position);
    while at > 0 && compare(at - 1).is_ge() {
        at -= 1;
    }
    while at < entries.len() {
        match compare(at) {
            Ordering::Less => at += 1,
            Ordering::Equal => return Ok(at),
            Ordering::Greater => return Err(at),
        }
    }
    Err(at)
}

/// The index that a position would have if all were spread exactly evenly.
fn guess(entries: &[Entry], position: u64) -> usize {
    ((position * entries.len() as u64) >> 48) as usize
}

impl SlotState {
    /// The number of items.
    pub fn len(&self) -> usize {
        match &self.items {
            Items::Small(entries) => entries.len(),
            Items::Large(map) => map.len(),
        }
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

    /// The approximate memory use of the items, overhead included.
    pub fn bytes(&self) -> u64 {
        self.bytes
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
        let position = position_of(key);
        match &self.items {
            Items::Small(entries) => find(entries, position, key).ok().map(|at| &entries[at].item),
            Items::Large(map) => map.get(&SortKey { position, key: Blob::from(key) }),
        }
    }

    /// Loads the entries at which a search for this position begins (`prefetch`).
    pub(super) fn touch_around(&self, position: u64) {
        let Items::Small(entries) = &self.items else { return };
        for entry in entries[guess(entries, position).saturating_sub(1)..].iter().take(3) {
            std::hint::black_box((entry.place.position, entry.item.version));
        }
    }

    /// The first item from this position on; `None` in a large slot, whose search takes too long
    /// to be done twice (`prefetch`).
    pub(super) fn first_at(&self, position: u64) -> Option<&Item> {
        let Items::Small(entries) = &self.items else { return None };
        let (Ok(at) | Err(at)) = find(entries, position, &[]);
        entries.get(at).map(|entry| &entry.item)
    }

    /// Stores an item, and returns the one that it replaces.
    pub fn put(&mut self, key: &[u8], item: Item) -> Option<Item> {
        let position = position_of(key);
        self.sum = self.sum.wrapping_add(item.digest(key));
        self.bytes += weight(key, &item);
        self.tagged_expiring += usize::from(is_tagged_expiring(key, &item));
        let old = match &mut self.items {
            Items::Small(entries) => match find(entries, position, key) {
                Ok(at) => Some(std::mem::replace(&mut entries[at].item, item)),
                Err(at) => {
                    if entries.len() == entries.capacity() {
                        entries.reserve_exact(4.max(entries.len() / 8));
                    }
                    entries.insert(at, Entry { place: SortKey { position, key: Blob::from(key) }, item });
                    None
                }
            },
            Items::Large(map) => map.insert(SortKey { position, key: Blob::from(key) }, item),
        };
        match &old {
            Some(old) => self.forget(key, old),
            None => {
                self.tagged += usize::from(is_tagged(key));
                self.resize();
            }
        }
        old
    }

    /// Changes an item in place; `None` if there is none. The cost of the bookkeeping does not
    /// depend on the item's size.
    pub(crate) fn edit<R>(&mut self, key: &[u8], change: impl FnOnce(&mut Item) -> R) -> Option<R> {
        self.edit_if(key, |_| true, change)
    }

    /// Overwrites a string without expiry in place. Returns `false` if the key holds no such
    /// string.
    pub(super) fn overwrite(&mut self, key: &[u8], content: &[u8], at: Timestamp) -> bool {
        let is_plain = |item: &Item| matches!(item.value, Value::String(_)) && item.expires_at_ms().is_none();
        let assign = |item: &mut Item| {
            if let Value::String(old) = &mut item.value {
                old.assign(content);
            }
            item.version = at;
        };
        self.edit_if(key, is_plain, assign).is_some()
    }

    fn edit_if<R>(
        &mut self,
        key: &[u8],
        fits: impl FnOnce(&Item) -> bool,
        change: impl FnOnce(&mut Item) -> R,
    ) -> Option<R> {
        let position = position_of(key);
        let item = match &mut self.items {
            Items::Small(entries) => find(entries, position, key).ok().map(|at| &mut entries[at].item),
            Items::Large(map) => map.get_mut(&SortKey { position, key: Blob::from(key) }),
        }
        .filter(|item| fits(item))?;
        self.sum = self.sum.wrapping_sub(item.digest(key));
        self.bytes -= weight(key, item);
        self.tagged_expiring -= usize::from(is_tagged_expiring(key, item));
        let result = change(item);
        self.sum = self.sum.wrapping_add(item.digest(key));
        self.bytes += weight(key, item);
        self.tagged_expiring += usize::from(is_tagged_expiring(key, item));
        Some(result)
    }

    /// Removes an item. The caller records the time with [`SlotState::note_deletion`].
    pub fn remove(&mut self, key: &[u8]) -> Option<Item> {
        let position = position_of(key);
        let old = match &mut self.items {
            Items::Small(entries) => find(entries, position, key).ok().map(|at| entries.remove(at).item),
            Items::Large(map) => map.remove(&SortKey { position, key: Blob::from(key) }),
        }?;
        self.forget(key, &old);
        self.tagged -= usize::from(is_tagged(key));
        self.resize();
        Some(old)
    }

    fn forget(&mut self, key: &[u8], old: &Item) {
        self.sum = self.sum.wrapping_sub(old.digest(key));
        self.bytes -= weight(key, old);
        self.tagged_expiring -= usize::from(is_tagged_expiring(key, old));
    }

    /// Switches between the vector and the map according to the number of items.
    fn resize(&mut self) {
        match &mut self.items {
            Items::Small(entries) if entries.len() > LARGE_ITEMS => {
                let entries = std::mem::take(entries);
                self.items =
                    Items::Large(entries.into_iter().map(|entry| (entry.place, entry.item)).collect());
            }
            Items::Small(entries) => {
                if entries.len() < entries.capacity() / 2 {
                    entries.shrink_to(entries.len() + entries.len() / 8);
                }
            }
            Items::Large(map) if map.len() < SMALL_ITEMS => {
                let map = std::mem::take(map);
                self.items =
                    Items::Small(map.into_iter().map(|(place, item)| Entry { place, item }).collect());
            }
            Items::Large(_) => {}
        }
    }

    /// Every key with its item, in the slot's order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Item)> {
        self.iter_from(0).map(|(_, key, item)| (key, item))
    }

    /// Positions, keys and items, from a position on.
    pub(crate) fn iter_from(&self, position: u64) -> impl Iterator<Item = (u64, &[u8], &Item)> {
        let (small, large) = match &self.items {
            Items::Small(entries) => {
                let start = entries.partition_point(|entry| entry.place.position < position);
                (&entries[start..], None)
            }
            Items::Large(map) => {
                (&[][..], Some(map.range(SortKey { position, key: Blob::from(&b""[..]) }..)))
            }
        };
        let small = small.iter().map(|entry| (&entry.place, &entry.item));
        small
            .chain(large.into_iter().flatten())
            .map(|(place, item)| (place.position, place.key.as_slice(), item))
    }

    /// All items, to be freed.
    pub(super) fn into_items(self) -> Box<dyn Iterator<Item = Item> + Send> {
        match self.items {
            Items::Small(entries) => Box::new(entries.into_iter().map(|entry| entry.item)),
            Items::Large(map) => Box::new(map.into_iter().map(|(_, item)| item)),
        }
    }

    /// Selects a key: by index in a small slot, or near a position derived from `number` in a large
    /// one. `None` if the slot is empty.
    pub(super) fn pick(&self, number: u64) -> Option<&[u8]> {
        match &self.items {
            Items::Small(entries) => {
                let at = number.checked_rem(entries.len() as u64)? as usize;
                Some(entries[at].place.key.as_slice())
            }
            Items::Large(_) => {
                let position = position_of(&number.to_le_bytes());
                self.iter_from(position).chain(self.iter_from(0)).next().map(|(_, key, _)| key)
            }
        }
    }
}

fn is_tagged(key: &[u8]) -> bool {
    Database::of(key) != Database::MAIN
}

fn is_tagged_expiring(key: &[u8], item: &Item) -> bool {
    item.expires_at_ms().is_some() && is_tagged(key)
}

/// The memory of a key and its item.
pub(super) fn weight(key: &[u8], item: &Item) -> u64 {
    let key_bytes =
        if key.len() > super::blob::INLINE_BYTES { (key.len() + 16).next_multiple_of(16) } else { 0 };
    (ITEM_OVERHEAD_BYTES + key_bytes + item.heap_bytes()) as u64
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
        assert!(matches!(slot.items, Items::Large(_)));
        let check = |slot: &SlotState, model: &BTreeMap<(u64, Vec<u8>), Item>| {
            assert_eq!(slot.len(), model.len());
            let listed: Vec<_> =
                slot.iter_from(0).map(|(at, key, item)| ((at, key.to_vec()), item.clone())).collect();
            assert_eq!(listed, model.clone().into_iter().collect::<Vec<_>>());
            let sum = model.iter().fold(0u128, |sum, ((_, key), item)| sum.wrapping_add(item.digest(key)));
            assert_eq!(slot.digest(), sum);
            assert_eq!(slot.bytes(), model.iter().map(|((_, key), item)| weight(key, item)).sum::<u64>());
        };
        check(&slot, &model);
        for key in keys.iter().skip(50) {
            assert_eq!(slot.remove(key), model.remove(&(position_of(key), key.clone())));
        }
        assert!(matches!(slot.items, Items::Small(_)));
        check(&slot, &model);
        assert_eq!(slot.remove(b"nosuch"), None);
        assert!(slot.put(&keys[0], item(9)).is_some() && slot.get(&keys[0]) == Some(&item(9)));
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
        assert_eq!(size_of::<Entry>(), 72);
    }
}
