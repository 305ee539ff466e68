//! Fields of hashes that expire: which hash is next, and their removal.
//!
//! Unlike a key, a field is there until an entry of the log removes it. That changes its hash, so
//! the hash gets the entry's timestamp as its version.
//!
//! Invariant: the index has each hash with an expiring field once, by its earliest expiry. An
//! overlay begins with an empty index.

use super::{Blob, Collection, Expired, Hash, ShardState};
use proto::hlc::Timestamp;
use std::collections::BTreeSet;

/// The keys of a shard's hashes, by the earliest expiry of a field.
#[derive(Clone, Debug, Default)]
pub(super) struct FieldExpiries(BTreeSet<(u64, Blob)>);

impl FieldExpiries {
    /// The earliest expiry of a key's fields may have changed.
    pub(super) fn moved(&mut self, key: &[u8], from_ms: Option<u64>, to_ms: Option<u64>) {
        if from_ms == to_ms {
            return;
        }
        if let Some(from_ms) = from_ms {
            self.0.remove(&(from_ms, Blob::from(key)));
        }
        self.0.extend(to_ms.map(|to_ms| (to_ms, Blob::from(key))));
    }

    /// The first so many keys with a field that expires by this time.
    pub(super) fn due_by(&self, at: Timestamp, most: usize) -> Vec<Blob> {
        let due = self.0.iter().take_while(|(at_ms, _)| *at_ms <= at.wall_ms());
        due.take(most).map(|(_, key)| key.clone()).collect()
    }
}

impl ShardState {
    /// The earliest expiry of a field that is still there. It may have come.
    pub fn next_field_expiry_ms(&self) -> Option<u64> {
        self.field_expiries.0.first().map(|(at_ms, _)| *at_ms)
    }

    /// Removes at most so many fields whose expiry has come. Returns the hashes that lost some,
    /// each with the version that it had before.
    pub fn sweep_fields(&mut self, most: usize) -> Vec<Expired> {
        self.remove_fields(&self.field_expiries.due_by(self.last, most), self.last, most)
    }

    pub(super) fn remove_fields(&mut self, keys: &[Blob], at: Timestamp, mut most: usize) -> Vec<Expired> {
        let mut changed = Vec::new();
        for key in keys.iter().map(Blob::as_slice) {
            // A hash that has expired as a whole leaves the index with its item.
            let Some(version) = self.get(key).map(|item| item.version).filter(|_| most > 0) else { continue };
            self.edit(key, at, |value| {
                let hash = Hash::of_mut(value).expect("the index has only hashes");
                most -= std::iter::from_fn(|| hash.remove_due(at.wall_ms())).take(most).count();
                ((), true)
            });
            changed.push(Expired { key: key.to_vec(), version, at });
        }
        changed
    }
}
