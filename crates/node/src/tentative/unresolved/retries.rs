//! Recognises the retries among the unresolved writes that begin or move a lifetime.
//!
//! Each attempt of a request is a write of its own, but only an origin's first can take effect. So
//! a later one must neither move lifetimes nor stop a renewal (`renewals`).

use proto::ops::single_key;
use proto::tentative::{Dot, Operation};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Such writes of one shard, by the hash of their request ID and key.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeSet<(u64, Dot)>);

fn entry_of(write: &Operation) -> Option<(u64, Dot)> {
    let id = write.client.as_ref().filter(|_| write.replaces_value() || write.is_renewal())?;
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

    /// Whether the write's origin has an earlier unresolved attempt of it.
    pub(super) fn is_retry(&self, write: &Operation) -> bool {
        entry_of(write).is_some_and(|(hash, dot)| {
            self.0.range((hash, Dot { number: 0, ..dot })..(hash, dot)).next().is_some()
        })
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
