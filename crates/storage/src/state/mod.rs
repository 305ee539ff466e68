//! A shard's data in memory: slots, keys, values, expiries, digests.
//!
//! Slots are behind `Arc`s. A snapshot takes the pointers, and a write copies a slot only if a
//! snapshot still holds it. The timestamps of the log alone decide about expiry
//! ([`ShardState::advance`]), and never a clock. So every replica removes the same keys at the same
//! entry.
//!
//! No single call takes long, however large a value is. Memory that is no longer needed is freed
//! later (`remains`). If very many keys expire together, some of their items stay for a while, but
//! no reader sees them (`expiries`).
//!
//! Invariants:
//!
//! * `expiry` holds exactly the expiries of the items.
//! * `len` and `bytes` are the sums over the slots.
//! * Nothing here keeps a caller's buffer in memory (`blob`).
//! * An overdue item is an expired one that is still here. No answer about a key shows whether it
//!   is, but `bytes`, the digests and the length of a step of `scan` do.
//!
//! Not here: what commands do to values (`node::state_machine::types`), and files (`snapshot`).

mod blob;
mod cursor;
mod databases;
mod elements;
mod expiries;
mod field_expiries;
mod hash;
mod item;
mod list;
mod prefetch;
mod remains;
mod sequence;
mod slot;
mod sorted_set;
mod stream;
mod stream_group;
mod value;

pub use blob::Blob;
pub use cursor::Cursor;
pub use elements::{Element, Elements, Field, Member, Scored};
pub use hash::Hash;
pub use item::{Item, ItemError, Record, decode_item, decode_record, encode_item, encode_record};
pub use list::{List, ListEnd, Run};
pub use prefetch::prefetch;
pub use remains::Remains;
pub use sequence::{Iter, Sequence, Summed};
pub use slot::SlotState;
pub use sorted_set::{Ranked, SortedSet};
pub use stream::{Counters, Entry, EntrySum, Stream};
pub use stream_group::{Consumer, Given, Group};
pub use value::{Collection, Value};

use expiries::Expiries;
use field_expiries::FieldExpiries;
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::slots::slot_of;
use std::sync::Arc;

/// A key that has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expired {
    /// The key.
    pub key: Vec<u8>,
    /// The version of its value.
    pub version: Timestamp,
    /// The time at which it counts as deleted: its expiry, or its version if that is later.
    pub at: Timestamp,
}

/// The data of one shard: a range of slots.
#[derive(Clone, Debug)]
pub struct ShardState {
    first: Slot,
    slots: Vec<Arc<SlotState>>,
    expiry: Expiries,
    field_expiries: FieldExpiries,
    last: Timestamp,
    /// The number of items, overdue ones included.
    len: usize,
    bytes: u64,
    remains: Remains,
}

impl ShardState {
    /// An empty shard of the slots `first` to `first + count - 1`.
    pub fn new(first: Slot, count: u16) -> ShardState {
        let empty = Arc::new(SlotState::default());
        ShardState {
            first,
            slots: vec![empty; usize::from(count)],
            expiry: Expiries::default(),
            field_expiries: FieldExpiries::default(),
            last: Timestamp::ZERO,
            len: 0,
            bytes: 0,
            remains: Remains::default(),
        }
    }

    /// Its first slot.
    pub fn first_slot(&self) -> Slot {
        self.first
    }

    /// The number of slots.
    pub fn slot_count(&self) -> u16 {
        self.slots.len() as u16
    }

    /// The slots.
    pub fn slots(&self) -> impl DoubleEndedIterator<Item = Slot> + use<> {
        (self.first.0..=self.first.0 + (self.slots.len() as u16 - 1)).map(Slot)
    }

    /// The timestamp of the last entry that was applied.
    pub fn last(&self) -> Timestamp {
        self.last
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.len - self.expiry.overdue_len()
    }

    /// The number of keys in a slot.
    pub fn len_of(&self, slot: Slot) -> usize {
        self.slot(slot).len() - self.expiry.overdue_len_of(slot.0)
    }

    /// Whether the shard has no key.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// About how many bytes of memory the data occupies, overhead included.
    pub fn bytes(&self) -> u64 {
        self.bytes + self.expiry.bytes()
    }

    /// Memory that the state no longer needs and that is not yet freed.
    pub fn remains(&mut self) -> &mut Remains {
        &mut self.remains
    }

    /// The content of a slot, overdue items included.
    ///
    /// # Panics
    /// If the slot is not of this shard.
    fn slot(&self, slot: Slot) -> &SlotState {
        &self.slots[self.index(slot)]
    }

    fn index(&self, slot: Slot) -> usize {
        let index = usize::from(slot.0.wrapping_sub(self.first.0));
        assert!(index < self.slots.len(), "slot {slot} is not of this shard");
        index
    }

    /// The item of a key, as of the last applied entry.
    pub fn get(&self, key: &[u8]) -> Option<&Item> {
        self.slot(slot_of(key)).get(key).filter(|item| !self.is_overdue(item))
    }

    fn is_overdue(&self, item: &Item) -> bool {
        item.expires_at_ms().is_some_and(|at| at <= self.last.wall_ms())
    }

    /// About how many bytes a key and its item occupy; `None` if the key is absent.
    pub fn bytes_of(&self, key: &[u8]) -> Option<u64> {
        self.get(key).map(|item| slot::weight(key, item))
    }

    /// The version of a key's value. For an absent key, its slot's newest deletion.
    pub fn version_of(&self, key: &[u8]) -> Timestamp {
        self.get(key).map_or_else(|| self.newest_deletion(slot_of(key)), |item| item.version)
    }

    /// The timestamp of the newest deletion or expiry in a slot.
    pub fn newest_deletion(&self, slot: Slot) -> Timestamp {
        let overdue = self.expiry.latest_overdue_ms(slot.0).map(Timestamp::from_wall_ms);
        self.slot(slot).newest_deletion().max(overdue.unwrap_or_default())
    }

    /// Stores an item, and returns the one that it replaces. Copies the key.
    pub fn put(&mut self, key: &[u8], item: Item) -> Option<Item> {
        self.settle(key);
        let slot = slot_of(key);
        let index = self.index(slot);
        let (expires_at_ms, field_expiry_ms) = (item.expires_at_ms(), item.field_expiry_ms());
        let content = Arc::make_mut(&mut self.slots[index]);
        self.bytes -= content.bytes();
        let old = content.put(key, item);
        self.bytes += content.bytes();
        self.len += usize::from(old.is_none());
        self.field_expiries.moved(key, old.as_ref().and_then(Item::field_expiry_ms), field_expiry_ms);
        let old_expiry = old.as_ref().and_then(Item::expires_at_ms);
        if old_expiry != expires_at_ms {
            self.forget_expiry(slot, key, old_expiry);
            if let Some(at) = expires_at_ms {
                self.expiry.insert((at, slot.0, slot::position_of(key)));
            }
        }
        if let Some(old) = &old {
            self.remains.take_value(&old.value);
        }
        old
    }

    /// Like [`ShardState::put`] of a string without expiry, and cheaper where it replaces one.
    pub fn put_string(&mut self, key: &[u8], value: &[u8], at: Timestamp) {
        let index = self.index(slot_of(key));
        let content = Arc::make_mut(&mut self.slots[index]);
        let before = content.bytes();
        if content.overwrite(key, value, at) {
            self.bytes = self.bytes - before + content.bytes();
        } else {
            self.put(key, Item::string(value, at));
        }
    }

    /// Changes the value of a key in place; `None` if the key is absent. `change` also returns
    /// whether it changed anything. If so, the version becomes `at`. The expiry stays. A collection
    /// that is empty afterwards deletes its key.
    pub fn edit<R>(
        &mut self,
        key: &[u8],
        at: Timestamp,
        change: impl FnOnce(&mut Value) -> (R, bool),
    ) -> Option<R> {
        let index = self.index(slot_of(key));
        self.get(key)?;
        let content = Arc::make_mut(&mut self.slots[index]);
        self.bytes -= content.bytes();
        let (result, emptied) = content.edit(key, |item| {
            let before_ms = item.field_expiry_ms();
            let (result, changed) = change(&mut item.value);
            self.field_expiries.moved(key, before_ms, item.field_expiry_ms());
            if changed {
                item.version = at;
            }
            (result, item.value.is_empty_collection())
        })?;
        self.bytes += content.bytes();
        if emptied {
            self.remove(key, at);
        }
        Some(result)
    }

    /// Call this before a change that takes much out of a large value. The memory is then freed
    /// later, and not by the change.
    pub fn keep_until_freed(&mut self, key: &[u8]) {
        if let Some(item) = self.slots[self.index(slot_of(key))].get(key) {
            self.remains.take_value(&item.value);
        }
    }

    /// Deletes a key at this time. If the key is absent, nothing changes.
    pub fn remove(&mut self, key: &[u8], at: Timestamp) -> Option<Item> {
        self.get(key)?;
        self.take_out(key, at)
    }

    /// The same, also for an overdue item.
    fn take_out(&mut self, key: &[u8], at: Timestamp) -> Option<Item> {
        let slot = slot_of(key);
        let index = self.index(slot);
        let content = Arc::make_mut(&mut self.slots[index]);
        self.bytes -= content.bytes();
        let old = content.remove(key);
        if old.is_some() {
            content.note_deletion(at);
            self.len -= 1;
        }
        self.bytes += content.bytes();
        let old = old?;
        self.field_expiries.moved(key, old.field_expiry_ms(), None);
        self.forget_expiry(slot, key, old.expires_at_ms());
        self.remains.take_value(&old.value);
        Some(old)
    }

    fn forget_expiry(&mut self, slot: Slot, key: &[u8], expires_at_ms: Option<u64>) {
        if let Some(at) = expires_at_ms {
            self.expiry.remove((at, slot.0, slot::position_of(key)));
        }
    }

    /// Moves the time on to an entry's timestamp. From now on every key whose expiry has come is
    /// absent. It counts as deleted at its expiry, or at its version if that is later. Its item
    /// goes with [`ShardState::sweep`], or when the key is written.
    ///
    /// # Panics
    /// If the time would go back.
    pub fn advance(&mut self, to: Timestamp) {
        assert!(to >= self.last, "entries are applied in the order of their timestamps");
        self.last = to;
        self.expiry.pass(to.wall_ms());
    }

    /// The number of overdue items.
    pub fn overdue_len(&self) -> usize {
        self.expiry.overdue_len()
    }

    /// The number of items with an expiry up to this millisecond, counted up to `most`.
    pub fn due_by(&self, ms: u64, most: usize) -> usize {
        self.expiry.count_by(ms, most)
    }

    /// Removes about so many overdue items, those that expired first before the others. Returns
    /// their keys.
    pub fn sweep(&mut self, most: usize) -> Vec<Expired> {
        let mut expired = Vec::new();
        while expired.len() < most
            && let Some((at, slot, position)) = self.expiry.first_overdue()
        {
            let keys = keys_at(self.slot(Slot(slot)), position)
                .filter(|(_, item)| item.expires_at_ms() == Some(at))
                .map(|(key, _)| key.to_vec());
            for key in keys.collect::<Vec<_>>() {
                expired.extend(self.settle(&key));
            }
        }
        expired
    }

    /// A key with an overdue item.
    pub fn overdue(&self, key: &[u8]) -> Option<Expired> {
        if self.expiry.overdue_len() == 0 {
            return None;
        }
        let item = self.slot(slot_of(key)).get(key).filter(|item| self.is_overdue(item))?;
        let at = item.expires_at_ms().map(Timestamp::from_wall_ms).unwrap_or_default();
        Some(Expired { key: key.to_vec(), version: item.version, at: at.max(item.version) })
    }

    /// Removes a key's item if it is overdue, before the key is written. The caller must first
    /// record what arbitration keeps about the key.
    pub fn settle(&mut self, key: &[u8]) -> Option<Expired> {
        let expired = self.overdue(key)?;
        self.take_out(key, expired.at);
        Some(expired)
    }

    /// The earliest expiry of a key or a field that is there, in milliseconds since the Unix epoch.
    pub fn next_expiry_ms(&self) -> Option<u64> {
        self.expiry.next_ms().into_iter().chain(self.next_field_expiry_ms()).min()
    }

    /// How many keys have an expiry, and the sum of these expiries in milliseconds since the Unix
    /// epoch.
    pub fn expiries(&self) -> (usize, u128) {
        self.expiry.ahead()
    }

    /// Records that a key is absent since this time, if it is absent. A write that found nothing to
    /// delete does so.
    pub fn note_absence(&mut self, key: &[u8], at: Timestamp) {
        if self.get(key).is_none() {
            let index = self.index(slot_of(key));
            Arc::make_mut(&mut self.slots[index]).note_deletion(at);
        }
    }

    /// Deletes every key at this time. A slot with overdue items alone counts as one that had keys:
    /// its newest deletion is this one. Every replica has the same overdue items, so all agree.
    pub fn flush(&mut self, at: Timestamp) {
        for content in self.slots.iter_mut().filter(|content| !content.is_empty()) {
            let mut empty = SlotState::default();
            empty.note_deletion(content.newest_deletion().max(at));
            self.remains.take_slot(std::mem::replace(content, Arc::new(empty)));
        }
        self.remains.take_expiries(self.expiry.take());
        self.field_expiries = FieldExpiries::default();
        self.len = 0;
        self.bytes = 0;
    }

    /// A shard of these keys alone, as they are now, with the newest deletions of their slots. The
    /// overlay of tentative writes uses it to try writes out.
    pub fn excerpt(&self, keys: &[&[u8]]) -> ShardState {
        let slots = || keys.iter().map(|key| slot_of(key).0);
        let (first, last) = (slots().min().unwrap_or(self.first.0), slots().max().unwrap_or(self.first.0));
        let mut excerpt = ShardState::new(Slot(first), last - first + 1);
        excerpt.last = self.last;
        for &key in keys {
            let index = excerpt.index(slot_of(key));
            Arc::make_mut(&mut excerpt.slots[index]).note_deletion(self.newest_deletion(slot_of(key)));
            if let Some(item) = self.get(key) {
                excerpt.put(key, item.clone());
            }
        }
        excerpt
    }

    /// The whole shard as it is now, to try writes out. It shares the slots with this one, overdue
    /// items included. It counts the expiries and has no index of them, so its time must not move
    /// on.
    pub fn overlay(&self) -> ShardState {
        let (slots, expiry) = (self.slots.clone(), self.expiry.counts());
        ShardState {
            slots,
            expiry,
            field_expiries: FieldExpiries::default(),
            remains: Remains::default(),
            ..*self
        }
    }

    /// The same, without the items and fields that expire up to this time.
    pub fn overlay_at(&self, at: Timestamp) -> ShardState {
        let mut copy = self.overlay();
        for (due_ms, slot, position) in self.expiry.due_by(at.wall_ms()) {
            let due = keys_at(self.slot(Slot(slot)), position)
                .filter(|(_, item)| item.expires_at_ms() == Some(due_ms));
            due.for_each(|(key, _)| drop(copy.take_out(key, at)));
        }
        let most = MAX_FIELDS_EXPIRED_AT_ONCE;
        copy.remove_fields(&self.field_expiries.due_by(at, most), at, most);
        copy
    }

    /// The slots as they are now, for a snapshot: a few hundred pointers.
    pub fn freeze(&self) -> Vec<(Slot, Arc<SlotState>)> {
        self.slots().zip(self.slots.iter().cloned()).collect()
    }

    /// Each slot with its digest, in order.
    pub fn slot_digests(&self) -> Vec<(Slot, u128)> {
        self.slots().zip(self.slots.iter().map(|content| content.digest())).collect()
    }

    /// The same without slots that never held anything. Their digest is zero.
    pub fn touched_slot_digests(&self) -> impl Iterator<Item = (Slot, u128)> + '_ {
        self.slots()
            .zip(&self.slots)
            .map(|(slot, content)| (slot, content.digest()))
            .filter(|(_, digest)| *digest != 0)
    }

    /// Replaces a slot's content by one from a snapshot. The next [`ShardState::advance`] finds the
    /// keys in it that have expired.
    pub fn replace_slot(&mut self, slot: Slot, content: Arc<SlotState>) {
        let index = self.index(slot);
        let old = std::mem::replace(&mut self.slots[index], content);
        for (position, key, item) in old.iter_from(0) {
            self.field_expiries.moved(key, item.field_expiry_ms(), None);
            if let Some(at) = item.expires_at_ms() {
                self.expiry.remove((at, slot.0, position));
            }
        }
        let new = &self.slots[index];
        for (position, key, item) in new.iter_from(0) {
            self.field_expiries.moved(key, None, item.field_expiry_ms());
            if let Some(at) = item.expires_at_ms() {
                self.expiry.insert((at, slot.0, position));
            }
        }
        self.len = self.len - old.len() + new.len();
        self.bytes = self.bytes - old.bytes() + new.bytes();
        self.remains.take_slot(old);
    }

    /// Releases everything at once, to be freed.
    pub fn into_remains(mut self) -> Remains {
        self.slots.into_iter().for_each(|content| self.remains.take_slot(content));
        self.remains.take_expiries(self.expiry.take());
        self.remains
    }

    /// Every key with its item, in the order of slots and positions.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Item)> {
        self.slots.iter().flat_map(|content| content.iter()).filter(|(_, item)| !self.is_overdue(item))
    }

    /// The same of one slot.
    pub fn iter_slot(&self, slot: Slot) -> impl Iterator<Item = (&[u8], &Item)> {
        self.slot(slot).iter().filter(|(_, item)| !self.is_overdue(item))
    }

    /// One step of SCAN, from a cursor whose slot is of this shard; one before it starts at the
    /// front. It looks at about `count` items, and stops once their names have `most_bytes`.
    /// Returns the items, and the cursor for the next step: perhaps to a slot of the next shard, or
    /// `None` after the last slot of all. Items in the same place stay together.
    ///
    /// It finds the keys of one database. Those of others do not count.
    pub fn scan(
        &self,
        database: Database,
        from: Cursor,
        count: usize,
        most_bytes: usize,
    ) -> (Vec<(&[u8], &Item)>, Option<Cursor>) {
        let (mut found, mut looked_at, mut bytes) = (Vec::new(), 0, 0);
        let slots = || self.slots_of(database);
        for slot in slots().filter(|&slot| slot >= from.slot()) {
            let start = if slot == from.slot() { from.position() } else { 0 };
            let mut items = self.slot(slot).iter_from(start).peekable();
            while let Some((position, key, item)) = items.next() {
                let is_its = Database::of(key) == database;
                looked_at += usize::from(is_its);
                bytes += key.len();
                if is_its && !self.is_overdue(item) {
                    found.push((key, item));
                }
                let parted = items.peek().is_some_and(|&(next, ..)| cursor::is_one_place(next, position));
                if (looked_at >= count || bytes >= most_bytes) && !parted {
                    return (found, Cursor::after(slot, position));
                }
            }
        }
        let end = slots().next_back().filter(|_| database == Database::MAIN);
        (found, end.and_then(Cursor::after_slot))
    }

    /// A key of a database, selected by `seed`; `None` if there is none.
    pub fn random_key(&self, database: Database, seed: u64) -> Option<&[u8]> {
        /// After so many draws that hit overdue items or another database, the first key will do.
        const TRIES: u64 = 64;
        let drawn = (0..TRIES).filter_map(|number| {
            let seed = seed.wrapping_add(number << 40 | number);
            match database.slot() {
                Some(_) => self.slots_of(database).next().and_then(|slot| self.slot(slot).pick(seed)),
                None => self.pick(seed),
            }
        });
        let mut left = drawn.filter(|key| Database::of(key) == database && self.get(key).is_some());
        left.next().or_else(|| self.iter_database(database).next().map(|(key, _)| key))
    }

    fn pick(&self, seed: u64) -> Option<&[u8]> {
        let mut number = seed.checked_rem(self.len as u64)?;
        for content in &self.slots {
            let len = content.len() as u64;
            if number < len {
                return content.pick(number.wrapping_add(seed / self.len as u64 * len));
            }
            number -= len;
        }
        None
    }
}

fn keys_at(slot: &SlotState, position: u64) -> impl Iterator<Item = (&[u8], &Item)> {
    slot.iter_from(position).take_while(move |&(at, ..)| at == position).map(|(_, key, item)| (key, item))
}

#[cfg(test)]
mod tests;
