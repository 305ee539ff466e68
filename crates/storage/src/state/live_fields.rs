//! A hash without the fields that have expired and are not removed yet (`field_expiries`).

use super::{Hash, Pair, Piece};

/// The fields of a hash that clients see.
#[derive(Clone, Copy, Debug)]
pub struct LiveFields<'a> {
    hash: &'a Hash,
    /// The expiries up to this millisecond have passed. `None` if no field has one of them.
    expired_by_ms: Option<u64>,
}

impl<'a> LiveFields<'a> {
    /// The fields that have not expired by this millisecond.
    #[inline]
    pub fn of(hash: &'a Hash, expired_by_ms: u64) -> LiveFields<'a> {
        let hides_some = hash.first_expiry_ms().is_some_and(|first_ms| first_ms <= expired_by_ms);
        LiveFields { hash, expired_by_ms: hides_some.then_some(expired_by_ms) }
    }

    /// Whether the hash still has a field of this name that has expired.
    #[inline]
    pub fn hides(self, name: &[u8]) -> bool {
        self.expired_by_ms.is_some_and(|by_ms| self.hash.expiry_ms(name).is_some_and(|at_ms| at_ms <= by_ms))
    }

    /// The hash as it is stored.
    pub fn stored(self) -> &'a Hash {
        self.hash
    }

    /// The number of fields.
    pub fn count(self) -> usize {
        self.hash.len() - self.expired_by_ms.map_or(0, |by_ms| self.hash.due_len(by_ms))
    }

    /// The value of a field.
    #[inline]
    pub fn get(self, name: &[u8]) -> Option<Piece<'a>> {
        if self.hides(name) { None } else { self.hash.get(name) }
    }

    /// When a field expires. The outer `None` means that there is no such field.
    pub fn expiry_ms(self, name: &[u8]) -> Option<Option<u64>> {
        (self.hash.contains(name) && !self.hides(name)).then(|| self.hash.expiry_ms(name))
    }

    /// All fields, in the order of [`Hash::iter`].
    pub fn iter(self) -> impl Iterator<Item = Pair<'a>> {
        self.hash.iter().filter(move |field| !self.hides(field.name.as_slice()))
    }

    /// Like [`Hash::scan`]. The hidden fields count as examined.
    pub fn scan(self, position: u64, count: usize, max_bytes: usize) -> (Vec<Pair<'a>>, Option<u64>) {
        let (mut fields, next) = self.hash.scan(position, count, max_bytes);
        fields.retain(|field| !self.hides(field.name.as_slice()));
        (fields, next)
    }

    /// Returns a function from each index below [`LiveFields::count`] to a field. This visits all
    /// fields if some are hidden.
    pub fn by_index(self) -> impl Fn(usize) -> Option<Pair<'a>> {
        let listed: Option<Vec<Pair<'a>>> = self.expired_by_ms.map(|_| self.iter().collect());
        move |index| match &listed {
            Some(fields) => fields.get(index).copied(),
            None => self.hash.at(index),
        }
    }
}
