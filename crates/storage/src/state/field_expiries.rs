//! Hash field expiry: an index of hashes by their next expiry, and the removal of expired fields.
//!
//! Unlike a key, a field exists until a log entry removes it. The removal changes the hash, so the
//! hash gets the entry's timestamp as its version.
//!
//! Invariant: the index contains each hash with an expiring field once, under its earliest expiry.
//! An overlay starts with an empty index.

use super::{Blob, Collection, Expired, Hash, ItemRef, ShardState};
use proto::hlc::Timestamp;
use std::collections::BTreeSet;

/// The keys of a shard's hashes, by the earliest expiry of a field.
#[derive(Clone, Debug, Default)]
pub(super) struct FieldExpiries(BTreeSet<(u64, Blob)>);

impl FieldExpiries {
    /// Updates the index after the earliest field expiry of a key may have changed.
    #[inline]
    pub(super) fn moved(&mut self, key: &[u8], from_ms: Option<u64>, to_ms: Option<u64>) {
        if from_ms == to_ms {
            return;
        }
        if let Some(from_ms) = from_ms {
            self.0.remove(&(from_ms, Blob::from(key)));
        }
        self.0.extend(to_ms.map(|to_ms| (to_ms, Blob::from(key))));
    }

    /// Returns up to `limit` keys with a field that expires by this time.
    pub(super) fn due_by(&self, ms: u64, limit: usize) -> Vec<Blob> {
        let due = self.0.iter().take_while(|(at_ms, _)| *at_ms <= ms);
        due.take(limit).map(|(_, key)| key.clone()).collect()
    }
}

impl ShardState {
    /// The earliest expiry of an existing field. It may be in the past.
    pub fn next_field_expiry_ms(&self) -> Option<u64> {
        self.field_expiries.0.first().filter(|_| !self.holds_expiry).map(|(at_ms, _)| *at_ms)
    }

    /// Removes up to `limit` expired fields. Returns the affected hashes, each with its previous
    /// version.
    pub fn sweep_fields(&mut self, limit: usize) -> Vec<Expired> {
        self.remove_fields(&self.keys_with_due_fields(limit), self.last, limit)
    }

    /// The keys that [`ShardState::sweep_fields`] would examine.
    pub fn keys_with_due_fields(&self, limit: usize) -> Vec<Blob> {
        self.field_expiries.due_by(self.expired_by_ms(self.last), limit)
    }

    /// Removes the expired fields of one key.
    pub fn sweep_fields_of(&mut self, key: &[u8]) {
        if self
            .get(key)
            .and_then(ItemRef::field_expiry_ms)
            .is_some_and(|at_ms| at_ms <= self.expired_by_ms(self.last))
        {
            self.remove_fields(&[Blob::from(key)], self.last, usize::MAX);
        }
    }

    pub(super) fn remove_fields(&mut self, keys: &[Blob], at: Timestamp, mut limit: usize) -> Vec<Expired> {
        let mut changed = Vec::new();
        for key in keys.iter().map(Blob::as_slice) {
            // A hash that has expired as a whole leaves the index with its item.
            let Some(item) = self.get(key).filter(|_| limit > 0) else { continue };
            let version = item.version;
            let past = item.past;
            let had_expiry = item.expires_at_ms().is_some();
            self.edit(key, at, |value| {
                let hash = Hash::of_mut(value).expect("the index has only hashes");
                limit -= (0..limit).take_while(|_| hash.remove_due(at.wall_ms())).count();
                ((), true)
            });
            changed.push(Expired { key: key.to_vec(), version, at, past, had_expiry, item: None });
        }
        changed
    }
}

#[cfg(debug_assertions)]
impl FieldExpiries {
    /// `rebuilt` is a new index of the shard's items.
    pub(super) fn check_invariants(&self, rebuilt: &FieldExpiries) {
        assert!(self.0 == rebuilt.0, "the index of field expiries differs from the hashes");
    }
}
