//! Copies that the sequencer keeps for later batches.
//!
//! The next batch starts before any replica has applied the last one, so the keys that scripts have
//! just written are current only here. Keys of shards without a local replica stay here too, and so
//! a queue that only scripts change is fetched once.
//!
//! The cache has two generations. A copy that no batch uses is dropped with the older one.

use super::charges::Charges;
use super::copies::{KeyCopy, Source};
use super::guesses::Guesses;
use crate::limits::MAX_CACHED_COPY_BYTES;
use bytes::Bytes;
use maps::SmallMap;
use proto::batch::Vote;
use proto::ids::GroupId;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::state::Item;

/// The longest life of a generation. A copy shares memory with its replica only until the key is
/// written, so old copies should not stay.
const GENERATION: Duration = Duration::from_secs(5);

/// The copies from earlier batches.
#[derive(Debug, Default)]
pub(super) struct CopyCache {
    young: BTreeMap<Bytes, KeyCopy>,
    young_bytes: u64,
    young_since: Mono,
    old: BTreeMap<Bytes, KeyCopy>,
    /// The keys of each shard whose source is `Source::LeftBy`.
    unresolved: SmallMap<GroupId, Vec<Bytes>>,
    /// For the keys that are too large to copy at once.
    pub(super) charges: Charges,
    pub(super) guesses: Guesses,
}

impl CopyCache {
    pub(super) fn is_empty(&self) -> bool {
        self.young.is_empty() && self.old.is_empty() && self.charges.is_empty()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyCopy> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    pub(super) fn put(&mut self, key: &Bytes, group: GroupId, copy: KeyCopy) {
        if matches!(copy.source, Source::LeftBy(_)) {
            self.unresolved.entry(group).or_default().push(key.clone());
        }
        self.young_bytes += weight(key, &copy);
        match self.young.get_mut(key) {
            Some(known) => self.young_bytes -= weight(key, &std::mem::replace(known, copy)),
            None => {
                self.old.remove(key);
                // The key may be a slice of a client's buffer.
                self.young.insert(Bytes::copy_from_slice(key), copy);
            }
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.old.remove(key);
        if let Some(copy) = self.young.remove(key) {
            self.young_bytes -= weight(key, &copy);
        }
    }

    /// Records when the shard has applied the batch that left its copies.
    pub(super) fn resolve(&mut self, group: GroupId, vote: &Vote) {
        self.charges.resolve(group, vote.previous);
        for key in self.unresolved.remove(&group).unwrap_or_default() {
            if let Some(copy) = self.young.get_mut(&key).or_else(|| self.old.get_mut(&key)) {
                copy.resolve(vote);
            }
        }
    }

    /// Drops the old generation if the young one is full or old enough. The copies of the last
    /// batch are all young, so they survive.
    pub(super) fn age(&mut self, now: Mono) {
        if self.young_bytes > MAX_CACHED_COPY_BYTES / 2 || now - self.young_since >= GENERATION {
            self.old = std::mem::take(&mut self.young);
            (self.young_bytes, self.young_since) = (0, now);
        }
    }
}

fn weight(key: &[u8], copy: &KeyCopy) -> u64 {
    (128 + key.len() + copy.item.as_ref().map_or(0, Item::heap_bytes)) as u64
}

#[cfg(debug_assertions)]
impl CopyCache {
    pub(super) fn check_invariants(&self) {
        let mut bytes = 0;
        for (key, copy) in &self.young {
            assert!(!self.old.contains_key(key), "a key has copies in both generations");
            bytes += weight(key, copy);
        }
        assert_eq!(self.young_bytes, bytes, "the cache of copies has miscounted its bytes");
    }
}
