//! Recognises the retries among the unresolved writes.
//!
//! Each attempt of a request is a write of its own, but only an origin's first can take effect. So
//! a later one must not move lifetimes, stop a renewal (`renewals`), or count as the beginning or
//! end of a value. It need not resemble the first, because it was drafted for another state.
//!
//! An origin marks such a write as a repeat, which outlasts the first attempt. Earlier releases did
//! not, so the writes of all origins are tracked. That also shows whether a different write has
//! used a request ID.

use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Operation, Origin};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The writes of one shard that have request IDs, by the hash of their ID.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeSet<(u64, Dot)>);

fn hash_of(id: &ClientRequestId) -> u64 {
    xxh3_64_with_seed(&id.client, id.number)
}

fn entry_of(write: &Operation) -> Option<(u64, Dot)> {
    Some((hash_of(write.client.as_ref()?), write.dot))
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

    /// The earlier writes of its origin whose request ID has the same hash.
    pub(super) fn earlier(&self, write: &Operation) -> impl Iterator<Item = Dot> {
        let range =
            entry_of(write).map(|(hash, dot)| self.0.range((hash, Dot { number: 0, ..dot })..(hash, dot)));
        range.unwrap_or_default().map(|(_, dot)| *dot)
    }

    /// The writes of all origins whose request ID has the same hash.
    pub(super) fn with_hash_of(&self, id: &ClientRequestId) -> impl Iterator<Item = Dot> {
        let hash = hash_of(id);
        let from = self.0.range((hash, Dot { origin: Origin::default(), number: 0 })..);
        from.take_while(move |(other, _)| *other == hash).map(|(_, dot)| *dot)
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
