//! The lists of field names that the packed hashes of a shard share.
//!
//! Hashes that store records have the same names, which are often half of their bytes. A list is
//! shared once two different keys have had it within a short time, so names that never recur cost
//! nothing. It is dropped with its last reference.
//!
//! Sharing saves memory, but changes neither size of a hash: any removal may end it. It depends on
//! the order of the writes, and on nothing else.
//!
//! Invariant: each stored hash with shared names counts as a reference to the list that has their
//! fingerprint.

use super::packed::Names;
use super::pairs::Pairs;
use super::value::Value;
use super::value_ref::{Form, Inline, ValueRef};
use std::collections::BTreeMap;
use std::fmt;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Clone)]
struct SharedList {
    names: Names,
    references: usize,
}

/// The names that a key has had.
#[derive(Clone, Copy)]
struct Sighting {
    fingerprint: u64,
    key_hash: u64,
}

/// The shared lists of one shard.
#[derive(Clone, Default)]
pub(super) struct SharedNames {
    /// By fingerprint.
    lists: BTreeMap<u64, SharedList>,
    /// The latest names that were not shared, by the last byte of their fingerprint.
    sightings: BTreeMap<u8, Sighting>,
    /// A temporary copy of a shard leaves its hashes as they are.
    is_off: bool,
}

impl fmt::Debug for SharedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} shared lists of names", self.lists.len())
    }
}

/// The fingerprint of the shared names of a value, if it has any.
#[inline]
pub(super) fn held_by(value: ValueRef<'_>) -> Option<u64> {
    value.shared_names().map(|names| names.header.header)
}

/// Whether [`SharedNames::hold`] has anything to do for a value.
#[inline]
pub(super) fn can_share(value: ValueRef<'_>) -> bool {
    match value.0 {
        Form::Inline { form, .. } => matches!(form, Inline::Hash | Inline::OrderedHash),
        Form::Whole(Value::Hash(hash)) => hash.fields().packed().is_some_and(|packed| packed.len() > 0),
        Form::Whole(_) => false,
    }
}

impl SharedNames {
    /// For a temporary copy of a shard.
    pub(super) fn off() -> SharedNames {
        SharedNames { is_off: true, ..SharedNames::default() }
    }

    /// Forgets all lists, for a flush.
    pub(super) fn clear(&mut self) {
        *self = SharedNames { is_off: self.is_off, ..SharedNames::default() };
    }

    /// Counts a stored value as a reference again, after [`SharedNames::clear`].
    pub(super) fn hold_again(&mut self, value: ValueRef<'_>) {
        if let Some(names) = value.shared_names()
            && !self.is_off
        {
            let new = || SharedList { names: Names::clone(names), references: 0 };
            self.lists.entry(names.header.header).or_insert_with(new).references += 1;
        }
    }

    /// Call this for a value that is about to be stored. It may make the value share its names.
    #[inline]
    pub(super) fn hold(&mut self, key: &[u8], value: &mut Value) {
        if !self.is_off && can_share(ValueRef::from(&*value)) {
            self.share(key, value);
        }
    }

    fn share(&mut self, key: &[u8], value: &mut Value) {
        let held = held_by(ValueRef::from(&*value));
        let Value::Hash(hash) = value else { return };
        let Pairs::Packed(packed) = hash.fields_mut() else { return };
        let fingerprint = held.unwrap_or_else(|| xxh3_64(packed.names()));
        if let Some(list) = self.lists.get_mut(&fingerprint) {
            let is_same = list.names.slice == *packed.names();
            list.references += usize::from(is_same);
            let shared = is_same.then_some(&list.names);
            if shared.map(Names::as_ptr) != packed.shared_names().map(Names::as_ptr) {
                packed.share_names(shared.cloned());
            }
            return;
        }
        if held.is_none() && self.recurs(fingerprint, key) {
            packed.share_names(Some(Names::from_header_and_slice(fingerprint, packed.names())));
        }
        // A hash from another shard brings its list along.
        if let Some(names) = packed.shared_names() {
            self.lists.insert(fingerprint, SharedList { names: names.clone(), references: 1 });
        }
    }

    /// Records that a key has these names. Returns whether another key had them recently.
    fn recurs(&mut self, fingerprint: u64, key: &[u8]) -> bool {
        let key_hash = xxh3_64(key);
        let earlier = self.sightings.insert(fingerprint as u8, Sighting { fingerprint, key_hash });
        earlier.is_some_and(|earlier| earlier.fingerprint == fingerprint && earlier.key_hash != key_hash)
    }

    /// Call this for a value that is no longer stored, with the result of [`held_by`].
    #[inline]
    pub(super) fn release(&mut self, held: Option<u64>) {
        let Some(fingerprint) = held else { return };
        if self.is_off {
            return;
        }
        debug_assert!(self.lists.contains_key(&fingerprint), "a stored hash is not counted");
        let Some(list) = self.lists.get_mut(&fingerprint) else { return };
        list.references -= 1;
        if list.references == 0 {
            self.lists.remove(&fingerprint);
        }
    }

    /// Call this after a stored value has changed, with the earlier result of [`held_by`].
    #[inline]
    pub(super) fn edited(&mut self, key: &[u8], held: Option<u64>, value: &mut Value) {
        if held.is_none() || held != held_by(ValueRef::from(&*value)) {
            self.hold(key, value);
            self.release(held);
        }
    }

    /// `held` has the result of [`held_by`] for every stored value.
    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self, held: impl Iterator<Item = u64>) {
        let mut references = BTreeMap::new();
        if !self.is_off {
            for fingerprint in held {
                *references.entry(fingerprint).or_insert(0) += 1;
            }
        }
        let counted = self.lists.iter().map(|(fingerprint, list)| (*fingerprint, list.references));
        assert!(counted.eq(references), "a shard has miscounted the references to shared names");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Collection, Hash, Item, ShardState, SlotState, decode_item, encode_item};
    use proto::hlc::Timestamp;
    use proto::values::slots::slot_of;
    use std::sync::Arc;

    const AT: Timestamp = Timestamp(1);

    fn shard() -> ShardState {
        ShardState::new(slot_of(b"k"), 1)
    }

    fn key(number: usize) -> Vec<u8> {
        format!("{{k}}{number}").into_bytes()
    }

    fn set(state: &mut ShardState, number: usize, name: &str, value: &str) {
        let set = |hash: &mut Hash| (hash.insert(name.as_bytes(), value.as_bytes()), true);
        if state.edit(&key(number), AT, |value| set(Hash::of_mut(value).expect("a hash"))).is_none() {
            let mut hash = Hash::default();
            set(&mut hash);
            state.put(&key(number), Item::new(hash.into_value(), AT, None));
        }
        state.check_invariants();
    }

    fn records(count: usize) -> ShardState {
        let mut state = shard();
        for number in 0..count {
            for name in ["name", "city", "age"] {
                set(&mut state, number, name, &number.to_string());
            }
        }
        state
    }

    fn references(state: &ShardState) -> Vec<usize> {
        state.check_invariants();
        state.shared_names.lists.values().map(|list| list.references).collect()
    }

    #[test]
    fn names_are_shared_from_the_second_key_until_the_last_reference_is_gone() {
        let mut state = records(10);
        assert_eq!(references(&state), [9]);
        set(&mut state, 0, "age", "changed");
        set(&mut state, 1, "age", "changed");
        assert_eq!(references(&state), [10]);
        set(&mut state, 2, "another", "field");
        state.put_string(&key(3), b"a string", AT, None);
        assert_eq!(references(&state), [8]);
        let hash = state.get(&key(4)).expect("a key").value.collection::<Hash>().expect("a hash");
        assert_eq!(hash.get(b"city"), Some(b"4"[..].into()));
        for number in 0..10 {
            state.remove(&key(number), AT);
        }
        assert_eq!((references(&state), state.allocated_bytes()), (vec![], 0));
        let mut state = records(10);
        state.flush(AT);
        assert_eq!((references(&state), state.allocated_bytes()), (vec![], 0));
    }

    #[test]
    fn a_removal_that_ends_the_sharing_does_not_raise_the_allocated_size() {
        let mut state = records(10);
        let before = state.allocated_bytes();
        let remove = |value: &mut Value| (Hash::of_mut(value).expect("a hash").remove(b"name"), true);
        state.edit(&key(5), AT, remove);
        assert!(references(&state).contains(&8), "the hash has left its list");
        assert!(state.allocated_bytes() <= before);
    }

    #[test]
    fn names_that_only_one_key_has_are_not_shared() {
        let mut state = shard();
        for step in 0..20 {
            set(&mut state, step % 5, &format!("field {}", step % 5), &step.to_string());
        }
        assert_eq!(references(&state), [0; 0]);
    }

    #[test]
    fn hashes_from_snapshots_and_other_shards_share_the_names_of_their_new_shard() {
        let source = records(10);
        let mut slot = SlotState::default();
        for (key, item) in source.freeze()[0].1.iter() {
            slot.put(key, decode_item(&encode_item(key, item)).expect("an item"));
        }
        let mut state = records(3);
        state.replace_slot(slot_of(b"k"), Arc::new(slot));
        assert_eq!(state.slot_digests(), source.slot_digests());
        std::assert_matches!(references(&state)[..], [9 | 10]);
        let mut empty = shard();
        let item = source.get(&key(5)).expect("a key");
        empty.put(&key(5), item.to_item());
        assert_eq!(references(&empty), [1]);
    }

    #[test]
    fn names_with_the_fingerprint_of_others_stay_with_their_hash() {
        let mut state = records(3);
        let fingerprint = *state.shared_names.lists.keys().next().expect("a list");
        let mut hash = Hash::default();
        hash.insert(b"other", b"value");
        let Pairs::Packed(packed) = hash.fields_mut() else { panic!("a small hash is packed") };
        packed.share_names(Some(Names::from_header_and_slice(fingerprint, packed.names())));
        state.put(&key(7), Item::new(hash.clone().into_value(), AT, None));
        assert_eq!(references(&state), [2]);
        assert_eq!(state.get(&key(7)).map(|item| item.value.to_value()), Some(hash.into_value()));
    }
}
