//! Hash field expiry: an index of hashes by their next expiry, and the removal of expired fields.
//!
//! A log entry removes a limited number of fields. The removal changes the hash, so the hash gets
//! the entry's timestamp as its version. Until then, a field that is *due* is hidden
//! (`live_fields`). A hash that has no other field is *drained*, and its key is absent.
//!
//! Invariant: the index contains each hash with an expiring field once, under its earliest expiry.
//! That of an overlay starts with only the hashes that have a due field.

use super::{Blob, Collection, Expired, Hash, ItemRef, ShardState};
use proto::hlc::Timestamp;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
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

    /// The part of the index with the fields that expire by this time.
    pub(super) fn up_to(&self, ms: u64) -> FieldExpiries {
        FieldExpiries(self.0.iter().take_while(|(at_ms, _)| *at_ms <= ms).cloned().collect())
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
        if self.holds_expiry {
            return None;
        }
        self.field_expiries.0.first().map(|(at_ms, _)| *at_ms)
    }

    /// The fields with an expiry up to this millisecond are hidden.
    #[inline]
    pub fn hides_fields_by_ms(&self) -> u64 {
        if self.rules.has_legacy_field_expiry() { 0 } else { self.expired_by_ms(self.last) }
    }

    /// Whether a key's stored hash has hidden fields.
    #[inline]
    pub fn has_hidden_fields(&self, key: &[u8]) -> bool {
        self.may_hide_fields()
            && self
                .stored(key)
                .and_then(ItemRef::field_expiry_ms)
                .is_some_and(|at_ms| at_ms <= self.hides_fields_by_ms())
    }

    /// Whether any key may have hidden fields. Nearly always none has, and this test is cheap.
    #[inline]
    pub fn may_hide_fields(&self) -> bool {
        self.field_expiries.0.first().is_some_and(|(at_ms, _)| *at_ms <= self.hides_fields_by_ms())
    }

    /// How many hashes are drained, among the keys that `counts` selects. This visits every hash
    /// with a hidden field.
    pub(super) fn drained_len(&self, counts: impl Fn(&[u8]) -> bool) -> usize {
        let by_ms = self.hides_fields_by_ms();
        let due = self.field_expiries.0.iter().take_while(|(at_ms, _)| *at_ms <= by_ms);
        let is_drained = |key: &[u8]| self.unexpired(key).is_some_and(|item| item.is_drained_by(by_ms));
        due.map(|(_, key)| key.as_slice()).filter(|key| counts(key) && is_drained(key)).count()
    }

    /// How many fields a copy removes at once. Where the others are hidden, it need not remove all.
    pub(super) fn copy_sweep_limit(&self) -> usize {
        if self.rules.has_legacy_field_expiry() { usize::MAX } else { MAX_FIELDS_EXPIRED_AT_ONCE }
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

    /// Removes or hides the expired fields of one key, in a copy.
    pub fn sweep_fields_of(&mut self, key: &[u8]) {
        self.sweep_some_fields_of(key, self.copy_sweep_limit());
    }

    /// Like [`ShardState::sweep_fields`], for one key.
    pub fn sweep_some_fields_of(&mut self, key: &[u8], limit: usize) -> Option<Expired> {
        let first_ms = self.stored(key)?.field_expiry_ms()?;
        if first_ms > self.expired_by_ms(self.last) {
            return None;
        }
        self.remove_fields(&[Blob::from(key)], self.last, limit).pop()
    }

    pub(super) fn remove_fields(&mut self, keys: &[Blob], at: Timestamp, mut limit: usize) -> Vec<Expired> {
        let mut changed = Vec::new();
        for key in keys.iter().map(Blob::as_slice) {
            if limit == 0 {
                break;
            }
            // A hash that has expired as a whole leaves the index with its item.
            let Some(item) = self.unexpired(key) else { continue };
            let version = item.version;
            let past = item.past;
            let had_expiry = item.expires_at_ms().is_some();
            if item.is_drained_by(self.hides_fields_by_ms()) {
                self.take_out(key, at);
                limit -= 1;
            } else {
                self.edit(key, at, |value| {
                    let hash = Hash::of_mut(value).expect("the index has only hashes");
                    limit -= (0..limit).take_while(|_| hash.remove_due(at.wall_ms())).count();
                    ((), true)
                });
            }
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
