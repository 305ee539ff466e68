//! The in-memory data of a shard: slots, keys, values, expiries and digests.
//!
//! Slots are copy-on-write: a snapshot clones their `Arc`s, and a write copies a slot only while a
//! snapshot holds it. Expiry depends only on log timestamps ([`ShardState::advance`]), never on a
//! clock, so every replica removes the same keys at the same entry.
//!
//! No single call is slow, however large a value is. Unused memory is freed incrementally
//! (`lazy_free`). If many keys expire at once, some of their items remain for a while, invisible to
//! readers (`expiries`).
//!
//! Data has two sizes: a replicated `weight`, and a local allocated size (`allocation`).
//!
//! Invariants:
//!
//! * `expiry` holds exactly the expiries of the items.
//! * `counts` and `sizes` are the sums over the slots.
//! * The state never keeps a caller's buffer alive (`blob`).
//! * An *overdue* item has expired but is not yet removed. No reply about a key reveals it, but
//!   the sizes, the digests and the size of a `scan` batch do. The same holds for a *drained* hash,
//!   whose fields have all expired (`field_expiries`).
//!
//! `datatypes` implements the commands, and `snapshot` the files.

mod allocation;
mod blob;
mod cell;
mod chunks;
mod compaction;
mod copies;
mod cursor;
mod databases;
mod document;
mod element_tree;
mod elements;
mod expiries;
mod expiry_pages;
mod field_expiries;
mod fingerprint;
mod flushing;
mod hash;
mod insertion_order;
#[cfg(debug_assertions)]
mod invariants;
mod item;
mod item_chunks;
mod item_counts;
mod item_decoding;
mod item_encoding;
mod item_pages;
#[cfg(test)]
mod item_tests;
mod item_times;
mod lazy_free;

mod list;
mod list_leaf;
mod listing;
mod live_fields;
mod loading;
mod logged_items;
mod main_keys;
#[cfg(test)]
mod models;
mod overdue;
mod packed;
#[cfg(test)]
mod packed_tests;
mod page;
mod page_nodes;
#[cfg(test)]
mod page_tests;
mod page_tree;
mod pairs;
mod past;
mod piece;
mod prefetch;
mod rope;
mod sampling;
mod sequence;
mod set;
#[cfg(test)]
mod shape_tests;
mod shared_names;
mod slot;
mod sorted_set;
mod sorted_tree;
mod stream;
mod stream_element;
mod stream_entry;
mod stream_group;
mod stream_leaf;
mod text;
mod text_editor;
#[cfg(test)]
mod text_tests;
mod value;
mod value_ref;
mod weight;

pub use blob::Blob;
pub use chunks::CHUNK_BYTES;
pub use compaction::{Place, Targets};
pub use cursor::Cursor;
pub use document::{Document, DocumentRef};
pub use elements::Pair;
pub use hash::Hash;
pub use item::{Item, ItemRef};
pub use item_chunks::{decode_chunk, encode_chunk};
pub use item_decoding::{ItemError, Record, decode_item, decode_record};
pub(crate) use item_encoding::{LeftOut, encode_record_sharing};
pub use item_encoding::{encode_item, encode_record};
pub use lazy_free::LazyFree;
pub use list::{List, ListEnd};
pub use live_fields::LiveFields;
pub use loading::ShardLoader;
pub use logged_items::{decode_logged_chunk, decode_logged_item, for_log};
pub use past::Past;
pub use piece::Piece;
pub use prefetch::{Access, KeyPlace, hint, prefetch};
pub use sequence::{Iter, Sequence};
pub use set::Set;
pub use slot::SlotState;
pub use sorted_set::{Ranked, SortedSet};
pub use stream::{Counters, Stream};
pub use stream_entry::{Entry, EntryView};
pub use stream_group::{Consumer, Group, Ownership, PendingEntry};
pub use text::{Text, TextRef};
pub use text_editor::TextEditor;
pub use value::{Collection, Value};
pub use value_ref::ValueRef;

use allocation::Sizes;
use bytes::Bytes;
use expiries::Expiries;
use expiry_pages::due_of;
use field_expiries::FieldExpiries;
use item_counts::ItemCounts;
use past::Births;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::peer::versions::Rules;
use proto::values::slots::slot_of;
use shared_names::{SharedNames, held_by};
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
    /// The past of its value.
    pub past: Past,
    /// Whether the key itself had an expiry.
    pub had_expiry: bool,
    /// The item, if it has expired as a whole.
    pub item: Option<Item>,
}

/// What an edit has done to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edited {
    /// Nothing.
    No,
    /// It has changed only what `WATCH` ignores: the groups or counters of a stream.
    Quietly,
    /// It has changed the value.
    Yes,
}

impl From<bool> for Edited {
    fn from(is_changed: bool) -> Edited {
        if is_changed { Edited::Yes } else { Edited::No }
    }
}

/// What a stored item takes over from the one that it replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kept {
    Nothing,
    Birth,
    BirthAndExpiry,
}

/// The data of one shard: a range of slots.
#[derive(Clone, Debug)]
pub struct ShardState {
    first: Slot,
    slots: Vec<Arc<SlotState>>,
    expiry: Expiries,
    field_expiries: FieldExpiries,
    last: Timestamp,
    /// Overdue items are included.
    counts: ItemCounts,
    sizes: Sizes,
    shared_names: SharedNames,
    lazy_free: LazyFree,
    /// See [`ShardState::charge`].
    work: u64,
    /// Whether the only element of `slots` holds the keys of all slots.
    is_sparse: bool,
    births: Births,
    rules: Rules,
    /// See [`ShardState::hold_expiry`].
    holds_expiry: bool,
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
            counts: ItemCounts::new(usize::from(count)),
            sizes: Sizes::default(),
            shared_names: SharedNames::default(),
            lazy_free: LazyFree::default(),
            work: 0,
            is_sparse: false,
            births: Births::default(),
            rules: Rules::CURRENT,
            holds_expiry: false,
        }
    }

    /// The rules by which writes change it.
    #[inline]
    pub fn rules(&self) -> Rules {
        self.rules
    }

    /// Follows other rules from now on: those of a log, or of the state of which it is a copy.
    pub fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
    }

    /// Like [`ShardState::set_rules`].
    #[must_use]
    pub fn with_rules(self, rules: Rules) -> ShardState {
        ShardState { rules, ..self }
    }

    /// Gives new values this past until it is reset, which saves a [`ShardState::change_past`]
    /// after a write. A value that is changed in the millisecond of this birth gets it too.
    #[inline]
    pub fn set_next_birth(&mut self, past: Option<Past>) {
        self.births.set_next(past);
    }

    #[inline]
    fn birth(&self, at: Timestamp) -> Past {
        if self.rules.has_legacy_versions() { Past::NONE } else { self.births.at(at) }
    }

    /// An empty state at this time, for copies of keys of any slots. It is cheap to create, and
    /// supports only operations that name their keys.
    pub fn sparse(at: Timestamp) -> ShardState {
        let mut state =
            ShardState { is_sparse: true, shared_names: SharedNames::off(), ..ShardState::new(Slot(0), 1) };
        state.advance(at);
        state
    }

    /// Stores a copy of an item as it is at this state's time, that is, without what has expired.
    pub fn load(&mut self, key: &[u8], mut item: Item) {
        if !self.is_overdue(item.view()) {
            item.past = self.birth(item.version);
            self.put_with_past(key, item);
            self.sweep_fields(self.copy_sweep_limit());
        }
    }

    /// Whether the keys of this slot belong here.
    pub fn covers(&self, slot: Slot) -> bool {
        self.is_sparse || usize::from(slot.0.wrapping_sub(self.first.0)) < self.slots.len()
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
        self.counts.total() - self.expiry.overdue_len()
    }

    /// The number of keys in a slot.
    pub fn len_of(&self, slot: Slot) -> usize {
        self.slot(slot).len() - self.expiry.overdue_len_of(slot.0)
    }

    /// Whether the shard has no key.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The weight of the data, which is the same on all replicas.
    pub fn bytes(&self) -> u64 {
        self.sizes.weight + self.expiry.bytes()
    }

    /// The memory that the data occupies on this node. Applying an entry must not depend on it.
    pub fn allocated_bytes(&self) -> u64 {
        self.sizes.allocated + self.expiry.allocated_bytes()
    }

    /// Memory that the state no longer needs and that is not yet freed.
    pub fn lazy_free(&mut self) -> &mut LazyFree {
        &mut self.lazy_free
    }

    /// Counts the work of an operation, in estimated nanoseconds, and frees deleted data for at
    /// most as long. No reply may depend on the count.
    #[inline]
    pub fn charge(&mut self, work: u64) {
        self.work = self.work.saturating_add(work);
        self.lazy_free.keep_pace(work);
    }

    /// The work that was charged since the last call.
    #[inline]
    pub fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    /// The content of a slot, overdue items included.
    ///
    /// # Panics
    /// If the slot does not belong to this shard.
    fn slot(&self, slot: Slot) -> &SlotState {
        &self.slots[self.index(slot)]
    }

    fn index(&self, slot: Slot) -> usize {
        let index = usize::from(slot.0.wrapping_sub(self.first.0));
        if index < self.slots.len() {
            return index;
        }
        assert!(self.is_sparse, "slot {slot} does not belong to this shard");
        0
    }

    /// The item of a key, as of the last applied entry.
    pub fn get(&self, key: &[u8]) -> Option<ItemRef<'_>> {
        self.stored(key).filter(|item| !self.is_hidden(*item))
    }

    /// Like [`ShardState::get`], but it also returns a drained hash.
    fn unexpired(&self, key: &[u8]) -> Option<ItemRef<'_>> {
        self.stored(key).filter(|item| !self.is_overdue(*item))
    }

    /// The item of a key, even if it is overdue.
    pub fn stored(&self, key: &[u8]) -> Option<ItemRef<'_>> {
        self.slot(slot_of(key)).get(key)
    }

    fn is_overdue(&self, item: ItemRef<'_>) -> bool {
        item.has_expired_by(self.expired_by_ms(self.last))
    }

    /// Whether a stored item is overdue or drained.
    #[inline]
    fn is_hidden(&self, item: ItemRef<'_>) -> bool {
        self.is_overdue(item)
            || item.value.outside_page().is_some() && item.is_drained_by(self.hides_fields_by_ms())
    }

    /// The weight of a key and its item; `None` if the key is absent. Transactions store this
    /// number, so it is the same in all releases.
    pub fn bytes_of(&self, key: &[u8]) -> Option<u64> {
        self.get(key).map(|item| slot::sizes_of(key, item).weight - weight::KEY_IN_SHARD)
    }

    /// The memory that a key and its item occupy on this node; `None` if the key is absent.
    /// Applying an entry must not depend on it.
    pub fn allocated_bytes_of(&self, key: &[u8]) -> Option<u64> {
        self.get(key).map(|item| slot::sizes_of(key, item).allocated)
    }

    /// The memory that deleting a key would return: its allocated size and that of its expiry,
    /// without the field names that it shares. Applying an entry must not depend on it.
    pub fn own_bytes_of(&self, key: &[u8]) -> Option<u64> {
        let item = self.get(key)?;
        let expiry_bytes = Expiries::allocated_bytes_for(item.expires_at_ms().is_some().into());
        Some(item_pages::own_bytes(key, item.value) + expiry_bytes)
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

    /// Stores a new value. Copies the key.
    pub fn put(&mut self, key: &[u8], mut item: Item) {
        item.past = self.birth(item.version);
        lengthen(&mut item.value, self.rules);
        self.put_with_past(key, item);
    }

    /// Stores the next version of a key's value, which keeps its time of birth.
    pub fn put_changed(&mut self, key: &[u8], mut item: Item) {
        item.past = self.birth(item.version);
        lengthen(&mut item.value, self.rules);
        self.shared_names.hold(key, &mut item.value);
        self.store(key, item.view(), Kept::Birth);
    }

    /// Changes the past of a key's item, even if it is overdue. Its version stays.
    pub fn change_past(&mut self, key: &[u8], change: impl FnOnce(Past) -> Past) {
        let Some(old) = self.stored(key).map(|item| item.past) else { return };
        let index = self.index(slot_of(key));
        let past = change(old);
        if past != old {
            Arc::make_mut(&mut self.slots[index]).edit(key, |item| item.past = past);
        }
    }

    /// Restores [`ItemRef::modified_at`] of a stream that was just replaced by an equivalent copy.
    pub fn set_modified_at(&mut self, key: &[u8], version: Timestamp) {
        let index = self.index(slot_of(key));
        Arc::make_mut(&mut self.slots[index]).edit(key, |item| item.set_modified_at(version));
    }

    /// Stores an item exactly as it is.
    pub fn put_with_past(&mut self, key: &[u8], mut item: Item) {
        self.shared_names.hold(key, &mut item.value);
        self.store(key, item.view(), Kept::Nothing);
    }

    /// Like [`ShardState::put`] of a string, without an allocation for a short one.
    pub fn put_string(&mut self, key: &[u8], value: &[u8], at: Timestamp, expires_at_ms: Option<u64>) {
        self.store_string(key, value, at, self.birth(at), expires_at_ms, Kept::Nothing);
    }

    /// Like `put_string`, but a large value is not copied.
    #[inline]
    pub fn put_shared_string(
        &mut self,
        key: &[u8],
        value: &Bytes,
        at: Timestamp,
        expires_at_ms: Option<u64>,
    ) {
        if value.len() <= proto::limits::MAX_VALUE_BYTES || self.rules.has_legacy_value_limit() {
            return self.put_string(key, value, at, expires_at_ms);
        }
        let large = Value::String(Text::adopt(value));
        self.store(
            key,
            ItemRef::new(ValueRef::from(&large), at, expires_at_ms, self.birth(at)),
            Kept::Nothing,
        );
    }

    /// Like `put_string`, for a permanent value that was born at another time.
    pub fn put_string_with_past(&mut self, key: &[u8], value: &[u8], at: Timestamp, past: Past) {
        self.store_string(key, value, at, past, None, Kept::Nothing);
    }

    /// Like [`ShardState::put_changed`] of a string, which also keeps the key's expiry.
    pub fn replace_string(&mut self, key: &[u8], value: &[u8], at: Timestamp) {
        self.store_string(key, value, at, self.birth(at), None, Kept::BirthAndExpiry);
    }

    fn store_string(
        &mut self,
        key: &[u8],
        value: &[u8],
        at: Timestamp,
        past: Past,
        expires_at_ms: Option<u64>,
        kept: Kept,
    ) {
        let is_long = !self.rules.has_legacy_values() && value.len() > CHUNK_BYTES;
        let long = is_long.then(|| {
            if self.rules.has_legacy_value_limit() { Text::long(value) } else { Text::large(value) }
        });
        let long = long.map(Value::String);
        let value = long.as_ref().map_or(ValueRef::string(value), ValueRef::from);
        self.store(key, ItemRef::new(value, at, expires_at_ms, past), kept);
    }

    fn store(&mut self, key: &[u8], mut item: ItemRef<'_>, kept: Kept) {
        self.settle(key);
        if self.may_hide_fields() && self.get(key).is_none() {
            self.take_out(key, self.last);
        }
        let slot = slot_of(key);
        let expired_by_ms = self.expired_by_ms(self.last);
        let index = self.index(slot);
        let keeps_birth = !self.rules.has_legacy_versions();
        let content = Arc::make_mut(&mut self.slots[index]);
        self.sizes -= content.sizes();
        let old = content.replace(key, &mut item, |old, new| {
            let kept = if old.has_expired_by(expired_by_ms) { Kept::Nothing } else { kept };
            if kept != Kept::Nothing && keeps_birth {
                new.past = self.births.after_write(old.past);
            }
            if kept == Kept::BirthAndExpiry {
                *new = ItemRef::new(new.value, new.version, old.expires_at_ms(), new.past);
            }
            self.shared_names.release(held_by(old.value));
            self.lazy_free.take_value(old.value);
            (old.expires_at_ms(), old.field_expiry_ms())
        });
        self.sizes += content.sizes();
        self.counts.add(index, usize::from(old.is_none()));
        let (old_expiry, old_field_expiry) = old.unwrap_or_default();
        self.field_expiries.moved(key, old_field_expiry, item.field_expiry_ms());
        if old_expiry != item.expires_at_ms() {
            self.forget_expiry(slot, key, old_expiry);
            if let Some(at) = item.expires_at_ms() {
                self.expiry.insert(due_of(at, slot, key));
            }
        }
    }

    /// Changes the value of a key in place; `None` if the key is absent. `change` also returns
    /// whether it changed anything. If so, the version becomes `at`. The expiry stays. A collection
    /// that is empty afterwards deletes its key.
    pub fn edit<R, E: Into<Edited>>(
        &mut self,
        key: &[u8],
        at: Timestamp,
        change: impl FnOnce(&mut Value) -> (R, E),
    ) -> Option<R> {
        let index = self.index(slot_of(key));
        let expired_by_ms = self.expired_by_ms(self.last);
        // A shared slot is copied only if it has the key.
        if Arc::strong_count(&self.slots[index]) > 1 || self.may_hide_fields() {
            self.get(key)?;
        }
        let content = Arc::make_mut(&mut self.slots[index]);
        let before = content.sizes();
        let (result, emptied) = content.edit_at(key, expired_by_ms, |item| {
            let before_ms = item.view().field_expiry_ms();
            let modified_at = item.view().modified_at();
            let held = held_by(item.view().value);
            let (result, edited) = change(&mut item.value);
            self.shared_names.edited(key, held, &mut item.value);
            let edited = edited.into();
            self.field_expiries.moved(key, before_ms, item.view().field_expiry_ms());
            if edited != Edited::No {
                item.version = at;
                item.past = self.births.after_write(item.past);
                lengthen(&mut item.value, self.rules);
            }
            if edited == Edited::Quietly {
                item.set_modified_at(modified_at);
            }
            (result, item.value.is_empty_collection())
        })?;
        self.sizes -= before;
        self.sizes += content.sizes();
        if emptied || self.may_hide_fields() && self.get(key).is_none() {
            self.take_out(key, at);
        }
        Some(result)
    }

    /// Call this before a change that removes much of a large value, so that the memory is freed
    /// incrementally instead of during the change.
    pub fn keep_until_freed(&mut self, key: &[u8]) {
        if let Some(item) = self.slots[self.index(slot_of(key))].get(key) {
            self.lazy_free.take_value(item.value);
        }
    }

    /// Deletes a key at this time. If the key is absent, nothing changes.
    pub fn remove(&mut self, key: &[u8], at: Timestamp) -> Option<Item> {
        self.get(key)?;
        self.take_out(key, at)
    }

    /// Like `remove`, if the item has this version.
    pub fn remove_version(&mut self, key: &[u8], version: Timestamp, at: Timestamp) -> Option<Item> {
        self.get(key).filter(|item| item.version == version)?;
        self.take_out(key, at)
    }

    /// Like `remove`, but also removes an overdue item.
    fn take_out(&mut self, key: &[u8], at: Timestamp) -> Option<Item> {
        let slot = slot_of(key);
        let index = self.index(slot);
        let content = Arc::make_mut(&mut self.slots[index]);
        self.sizes -= content.sizes();
        let old = content.remove(key);
        if old.is_some() {
            content.note_deletion(at);
            self.counts.subtract(index, 1);
        }
        self.sizes += content.sizes();
        let old = old?;
        self.remove_from_indexes(slot, key, old.view());
        self.lazy_free.take_value(old.view().value);
        Some(old)
    }

    fn forget_expiry(&mut self, slot: Slot, key: &[u8], expires_at_ms: Option<u64>) {
        if let Some(at) = expires_at_ms {
            self.expiry.remove(due_of(at, slot, key));
        }
    }

    /// If the key is absent, records a deletion at this time. Used by writes that found nothing to
    /// delete.
    pub fn note_absence(&mut self, key: &[u8], at: Timestamp) {
        if self.get(key).is_none() {
            self.note_deletion(key, at);
        }
    }

    /// Returns the current slots for a snapshot. This only clones a few hundred pointers.
    pub fn freeze(&self) -> Vec<(Slot, Arc<SlotState>)> {
        self.slots().zip(self.slots.iter().cloned()).collect()
    }

    /// Every stored key with its item, including those that have expired. It visits every slot.
    pub fn all_items(&self) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.slots.iter().filter(|content| !content.is_empty()).flat_map(|content| content.iter())
    }

    /// The slot that has more than half of the shard's memory, if there is one.
    pub fn dominant_slot(&self) -> Option<(Slot, &SlotState)> {
        let mut slots = self.slots().zip(self.slots.iter().map(|content| &**content));
        slots.find(|(_, content)| content.sizes().allocated > self.sizes.allocated / 2)
    }

    /// Each slot with its digest, in order.
    pub fn slot_digests(&self) -> Vec<(Slot, u128)> {
        self.slots().zip(self.slots.iter().map(|content| content.digest())).collect()
    }

    /// Like [`ShardState::slot_digests`], without slots that were never used, whose digest is zero.
    pub fn touched_slot_digests(&self) -> impl Iterator<Item = (Slot, u128)> + '_ {
        self.slots()
            .zip(&self.slots)
            .map(|(slot, content)| (slot, content.digest()))
            .filter(|(_, digest)| *digest != 0)
    }

    /// Replaces a slot, and returns the old one. The caller updates the indexes.
    fn exchange_slot(&mut self, index: usize, new: Arc<SlotState>) -> Arc<SlotState> {
        self.counts.add(index, new.len());
        self.sizes += new.sizes();
        let old = std::mem::replace(&mut self.slots[index], new);
        self.counts.subtract(index, old.len());
        self.sizes -= old.sizes();
        old
    }

    fn index_expiries(&mut self, slot: Slot, key: &[u8], item: ItemRef<'_>) {
        self.field_expiries.moved(key, None, item.field_expiry_ms());
        if let Some(at) = item.expires_at_ms() {
            self.expiry.insert(due_of(at, slot, key));
        }
    }

    #[inline]
    fn remove_from_indexes(&mut self, slot: Slot, key: &[u8], item: ItemRef<'_>) {
        self.shared_names.release(held_by(item.value));
        self.field_expiries.moved(key, item.field_expiry_ms(), None);
        self.forget_expiry(slot, key, item.expires_at_ms());
    }

    /// Converts the whole shard into a queue of memory to free.
    pub fn into_lazy_free(mut self) -> LazyFree {
        for content in self.slots {
            self.lazy_free.take_slot(content);
        }
        let (len, expiries) = self.expiry.take();
        self.lazy_free.take_expiries(len, expiries);
        self.lazy_free
    }
}

/// Makes a written string long, if the state has long strings.
#[inline]
fn lengthen(value: &mut Value, rules: Rules) {
    if !rules.has_legacy_values()
        && let Value::String(text) = value
    {
        text.lengthen();
    }
}

fn keys_at(slot: &SlotState, position: u64) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
    slot.iter_from(position).take_while(move |&(at, ..)| at == position).map(|(_, key, item)| (key, item))
}

#[cfg(test)]
mod tests;
