//! Recognises the retries among the unresolved writes.
//!
//! Each attempt of a request is a write of its own, but only an origin's first can take effect. So
//! a later one must not move lifetimes, stop a renewal (`renewals`), or count as the beginning or
//! end of a value. It need not resemble the first, because it was drafted for another state.
//!
//! An origin marks such a write as a repeat, which outlasts the first attempt. Earlier releases did
//! not, so the writes of all origins are tracked.

use proto::ops::single_key;
use proto::tentative::{Dot, Operation};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The writes of one shard that have request IDs, by the hash of their ID and key.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeSet<(u64, Dot)>);

fn entry_of(write: &Operation) -> Option<(u64, Dot)> {
    let id = write.client.as_ref()?;
    Some((xxh3_64_with_seed(single_key(&write.write)?, xxh3_64_with_seed(&id.client, id.number)), write.dot))
}

impl Retries {
    pub(super) fn add(&mut self, write: &Operation) {
        if let Some(entry) = entry_of(write) {
            self.0.insert(entry);
        }
    }

    pub(super) fn remove(&mut self, write: &Operation) {
        if let Some(entry) = entry_of(write) {
            self.0.remove(&entry);
        }
    }

    /// The earlier writes of its origin whose request ID and key have the same hash.
    pub(super) fn earlier(&self, write: &Operation) -> impl Iterator<Item = Dot> {
        let range =
            entry_of(write).map(|(hash, dot)| self.0.range((hash, Dot { number: 0, ..dot })..(hash, dot)));
        range.unwrap_or_default().map(|(_, dot)| *dot)
    }

    /// About how much memory it occupies.
    pub(super) fn bytes(&self) -> usize {
        48 * self.0.len()
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self, is_held: impl Fn(Dot) -> bool) {
        assert!(self.0.iter().all(|(_, dot)| is_held(*dot)), "a resolved attempt would never be dropped");
    }
}
