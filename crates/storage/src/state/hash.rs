//! A hash: fields with values and optional expiries. `pairs` stores the fields.
//!
//! The expiries are a separate sorted set whose scores are milliseconds. A hash without expiries
//! pays nothing for them, and its size and digest are those of its fields alone.
//!
//! A hash may also keep the order in which its fields were inserted (`insertion_order`). That is
//! part of its content. It has one from its creation or never, and loses it when it exceeds
//! `MAX_ORDERED_FIELDS`.
//!
//! Invariant: every expiry belongs to an existing field. `field_expiries` removes expired fields.

use super::blob::Blob;
use super::compaction::Effort;
use super::elements::{Field, Pair};
use super::lazy_free::IncrementalFree;
use super::packed::Packed;
use super::pairs::Pairs;
use super::piece::Piece;
use super::sorted_set::SortedSet;
use super::{allocation, weight};
use bytes::Bytes;
use proto::limits::MAX_FIELD_EXPIRY_MS;
use proto::limits::MAX_VALUE_BYTES;
use proto::values::score::Score;
use std::sync::Arc;

/// The memory of a hash's place in its shard's index of field expiries.
const INDEX_BYTES: u64 = 80;

/// The content of a hash. A clone shares the fields until one of the two changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hash(Form);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    Lasting(Pairs<Field>),
    Expiring(Arc<Expiring>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Expiring {
    fields: Pairs<Field>,
    /// Never empty.
    expiries: SortedSet,
}

impl Default for Hash {
    fn default() -> Hash {
        Hash(Form::Lasting(Pairs::default()))
    }
}

impl Hash {
    /// An empty hash that keeps the insertion order of its fields.
    pub(super) fn ordered() -> Hash {
        Hash::of_packed(Packed::ordered())
    }

    pub(super) fn of_packed(fields: Packed<Field>) -> Hash {
        Hash(Form::Lasting(Pairs::Packed(fields)))
    }

    #[inline]
    pub(super) fn has_expiries(&self) -> bool {
        self.expiries().is_some()
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.fields().insertion_order().is_some()
    }

    pub(super) fn fields(&self) -> &Pairs<Field> {
        match &self.0 {
            Form::Lasting(fields) => fields,
            Form::Expiring(expiring) => &expiring.fields,
        }
    }

    /// The caller must not remove a field that has an expiry.
    pub(super) fn fields_mut(&mut self) -> &mut Pairs<Field> {
        match &mut self.0 {
            Form::Lasting(fields) => fields,
            Form::Expiring(expiring) => &mut Arc::make_mut(expiring).fields,
        }
    }

    fn expiries(&self) -> Option<&SortedSet> {
        if let Form::Expiring(expiring) = &self.0 { Some(&expiring.expiries) } else { None }
    }

    /// The number of fields.
    pub fn len(&self) -> usize {
        self.fields().len()
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it has a field with this name.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.fields().contains(name)
    }

    /// The value of a field.
    pub fn get(&self, name: &[u8]) -> Option<Piece<'_>> {
        self.fields().value(name)
    }

    /// The field with this index in the order of scans.
    pub fn at(&self, index: usize) -> Option<Pair<'_>> {
        self.fields().iter_from(index).next()
    }

    /// All fields, in their insertion order if it is kept, and otherwise in the order of scans.
    pub fn iter(&self) -> impl Iterator<Item = Pair<'_>> {
        self.fields().listed_from(0)
    }

    /// Returns about `count` fields from `position` on, and the position of the rest, if any. Stops
    /// early once the fields weigh `max_bytes`.
    pub fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<Pair<'_>>, Option<u64>) {
        self.fields().scan(position, count, max_bytes)
    }

    /// Sets a field without an expiry. Returns whether it is new.
    pub fn insert(&mut self, name: &[u8], value: &[u8]) -> bool {
        self.persist(name);
        self.update(name, value)
    }

    /// Like `insert`, but a large value is not copied.
    #[inline]
    pub fn insert_shared(&mut self, name: &[u8], value: &Bytes) -> bool {
        if value.len() <= MAX_VALUE_BYTES {
            return self.insert(name, value);
        }
        self.persist(name);
        self.fields_mut().insert(Pair { name: name.into(), value: (&Blob::adopt(value.clone())).into() })
    }

    /// Sets a field and keeps its expiry, if any. Returns whether it is new.
    pub fn update(&mut self, name: &[u8], value: &[u8]) -> bool {
        self.fields_mut().insert(Pair { name: name.into(), value: value.into() })
    }

    /// Removes a field. Returns whether it was there.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        self.persist(name);
        self.fields_mut().remove(name)
    }

    /// When a field expires, in milliseconds since the Unix epoch.
    pub fn expiry_ms(&self, name: &[u8]) -> Option<u64> {
        self.expiries()?.score(name).map(|score| score.get() as u64)
    }

    /// The earliest expiry of a field.
    pub fn first_expiry_ms(&self) -> Option<u64> {
        self.expiries()?.at(0).map(|first| first.score.get() as u64)
    }

    /// How many fields have expired by this millisecond.
    pub(super) fn due_len(&self, by_ms: u64) -> usize {
        let first_later = Score::new(by_ms as f64 + 0.5).expect("it is a number");
        self.expiries().map_or(0, |all| all.count_below(first_later))
    }

    /// Whether it has fields, and all of them have expired by this millisecond.
    pub(super) fn is_drained_by(&self, ms: u64) -> bool {
        let Some(expiries) = self.expiries().filter(|all| all.len() == self.len()) else { return false };
        expiries.at(expiries.len() - 1).is_some_and(|last| last.score.get() as u64 <= ms)
    }

    /// Removes all fields that have expired by this millisecond.
    pub fn remove_all_due(&mut self, by_ms: u64) {
        while self.remove_due(by_ms) {}
    }

    /// Sets the expiry of a field, if the field exists.
    pub fn expire(&mut self, name: &[u8], at_ms: u64) {
        if !self.contains(name) {
            return;
        }
        if let Form::Lasting(fields) = &mut self.0 {
            let fields = std::mem::take(fields);
            self.0 = Form::Expiring(Arc::new(Expiring { fields, expiries: SortedSet::default() }));
        }
        let Form::Expiring(expiring) = &mut self.0 else { unreachable!("it was just given expiries") };
        let score = Score::new(at_ms.clamp(1, MAX_FIELD_EXPIRY_MS) as f64).expect("it is a number");
        Arc::make_mut(expiring).expiries.insert(name, score);
    }

    /// Removes the expiry of a field. Returns whether it had one.
    pub fn persist(&mut self, name: &[u8]) -> bool {
        let Form::Expiring(expiring) = &mut self.0 else { return false };
        let Expiring { fields, expiries } = Arc::make_mut(expiring);
        let had_one = expiries.remove(name).is_some();
        if expiries.is_empty() {
            self.0 = Form::Lasting(std::mem::take(fields));
        }
        had_one
    }

    /// Removes the field that expires first, if it has expired by this millisecond. Returns whether
    /// it has.
    pub(super) fn remove_due(&mut self, by_ms: u64) -> bool {
        let due = self.expiries().and_then(|all| all.at(0)).filter(|first| first.score.get() as u64 <= by_ms);
        due.map(|first| first.name.to_blob()).is_some_and(|name| self.remove(name.as_slice()))
    }

    /// Appends a decoded field with its expiry. Returns `false` if it cannot follow the others.
    pub(super) fn push(&mut self, decoded: (Pair<'_>, Option<u64>)) -> bool {
        let (field, expiry_ms) = decoded;
        let is_in_order = self.fields_mut().push(field);
        if let Some(at_ms) = expiry_ms {
            self.expire(field.name.as_slice(), at_ms);
        }
        is_in_order
    }

    /// The sum of the hashes of its fields and expiries.
    pub(super) fn sum(&self) -> u128 {
        self.fields().sum().wrapping_add(self.expiries().map_or(0, SortedSet::sum))
    }

    /// The weight of the fields and expiries.
    pub(super) fn weight(&self) -> u64 {
        self.fields().weight() + self.expiries().map_or(0, |all| weight::FIELD_EXPIRIES + all.weight())
    }

    /// The memory that the fields and expiries occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        let of_expiries =
            |all: &SortedSet| allocation::of_arc::<Expiring>() + INDEX_BYTES + all.allocated_bytes();
        self.fields().allocated_bytes() + self.expiries().map_or(0, of_expiries)
    }

    /// See `Packed::unpacking_bytes`.
    pub(super) fn unpacking_bytes(&self, fields: usize, bytes: usize) -> u64 {
        self.fields().packed().map_or(0, |packed| packed.unpacking_bytes(fields, bytes))
            + self.expiries().map_or(0, |all| all.unpacking_bytes(fields, bytes))
    }

    /// See `Value::relocate`. The expiries follow the fields.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        let Expiring { fields, expiries } = match &mut self.0 {
            Form::Lasting(fields) => return fields.relocate(from, effort),
            Form::Expiring(expiring) => Arc::get_mut(expiring)?,
        };
        let len = fields.len();
        match from.checked_sub(len) {
            None => fields.relocate(from, effort).or(Some(len)),
            Some(from) => expiries.relocate(from, effort).map(|next| len + next),
        }
    }

    /// Returns the tree nodes for lazy freeing, unless something else still holds them.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        match self.0 {
            Form::Lasting(fields) => fields.into_nodes(),
            Form::Expiring(expiring) => Arc::into_inner(expiring)
                .into_iter()
                .flat_map(|Expiring { fields, expiries }| {
                    expiries.into_nodes().into_iter().chain(fields.into_nodes())
                })
                .collect(),
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        self.fields().check_invariants();
        if let Some(expiries) = self.expiries() {
            expiries.check_invariants();
            assert!(!expiries.is_empty(), "a hash has an empty set of expiries");
        }
    }
}
