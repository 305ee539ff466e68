//! A hash: fields with values and optional expiries.
//!
//! The expiries are a separate sorted set whose scores are milliseconds. A hash without expiries
//! pays only one pointer, and its size and digest are those of its fields alone.
//!
//! Invariant: every expiry belongs to an existing field. `field_expiries` removes expired fields.

use super::elements::{Element, Elements, Field};
use super::lazy_free::IncrementalFree;
use super::sorted_set::SortedSet;
use super::weight;
use proto::limits::MAX_FIELD_EXPIRY_MS;
use proto::score::Score;
use std::ops::Deref;

/// The sorted set of the expiries itself, and the place of the hash in its shard's index.
const EXPIRIES_BYTES: u64 = 256;

/// The content of a hash. It dereferences to its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hash {
    fields: Elements<Field>,
    /// `None` instead of an empty set.
    expiries: Option<Box<SortedSet>>,
}

impl Deref for Hash {
    type Target = Elements<Field>;

    fn deref(&self) -> &Elements<Field> {
        &self.fields
    }
}

impl Hash {
    /// Sets a field without an expiry, and returns the one that it replaces.
    pub fn insert(&mut self, field: Field) -> Option<Field> {
        self.persist(field.name().as_slice());
        self.fields.insert(field)
    }

    /// Sets a field and keeps its expiry, if any.
    pub fn update(&mut self, field: Field) {
        self.fields.insert(field);
    }

    /// Removes the field with this name.
    pub fn remove(&mut self, name: &[u8]) -> Option<Field> {
        self.persist(name);
        self.fields.remove(name)
    }

    /// When a field expires, in milliseconds since the Unix epoch.
    pub fn expiry_ms(&self, name: &[u8]) -> Option<u64> {
        self.expiries.as_ref()?.score(name).map(|score| score.get() as u64)
    }

    /// The earliest expiry of a field.
    pub fn first_expiry_ms(&self) -> Option<u64> {
        self.expiries.as_ref()?.order().get(0).map(|first| first.score.get() as u64)
    }

    /// Sets the expiry of a field, if the field exists.
    pub fn expire(&mut self, name: &[u8], at_ms: u64) {
        if self.fields.contains(name) {
            let score = Score::new(at_ms.clamp(1, MAX_FIELD_EXPIRY_MS) as f64).expect("it is a number");
            self.expiries.get_or_insert_default().insert(name, score);
        }
    }

    /// Removes the expiry of a field. Returns whether it had one.
    pub fn persist(&mut self, name: &[u8]) -> bool {
        let had_one = self.expiries.as_mut().is_some_and(|expiries| expiries.remove(name).is_some());
        self.expiries.take_if(|expiries| expiries.is_empty());
        had_one
    }

    /// Removes the field that expires first, if it has expired by this millisecond.
    pub(super) fn remove_due(&mut self, by_ms: u64) -> Option<Field> {
        self.first_expiry_ms().filter(|at_ms| *at_ms <= by_ms)?;
        let name = self.expiries.as_ref()?.order().get(0)?.name.clone();
        self.remove(name.as_slice())
    }

    /// Appends a field with its expiry. Returns `false` if it does not sort after all others.
    pub(super) fn push(&mut self, (field, expiry_ms): (Field, Option<u64>)) -> bool {
        let expiry = expiry_ms.map(|at_ms| (field.name().clone(), at_ms));
        let is_in_order = self.fields.push(field);
        if let Some((name, at_ms)) = expiry {
            self.expire(name.as_slice(), at_ms);
        }
        is_in_order
    }

    /// The sum of the hashes of its fields and expiries.
    pub(super) fn sum(&self) -> u128 {
        self.fields.sum().wrapping_add(self.expiries.as_ref().map_or(0, |all| all.members().sum()))
    }

    /// The weight of the fields and expiries.
    pub(super) fn bytes(&self) -> u64 {
        self.fields.bytes() + self.expiries.as_ref().map_or(0, |all| weight::FIELD_EXPIRIES + all.bytes())
    }

    /// The memory that the fields and expiries occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        let expiries = self.expiries.as_ref().map_or(0, |all| EXPIRIES_BYTES + all.allocated_bytes());
        self.fields.allocated_bytes() + expiries
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let expiries = self.expiries.into_iter().flat_map(|all| all.into_nodes());
        expiries.chain([Box::new(self.fields.into_nodes()) as _]).collect()
    }
}
