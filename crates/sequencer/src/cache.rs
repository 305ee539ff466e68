//! Copies that the sequencer keeps for later batches.
//!
//! The next batch starts before any replica has applied the last one, so the keys that scripts have
//! just written are current only here. Keys of shards without a local replica stay here too, and so
//! a queue that only scripts change is fetched once.
//!
//! The cache has two generations. A copy that no batch uses is dropped with the older one.

use crate::charges::Charges;
use crate::copies::{CopySource, KeyCopy};
use crate::limits::MAX_CACHED_COPY_BYTES;
use bytes::Bytes;
use maps::SmallMap;
use proto::ids::GroupId;
use proto::log::batch::Vote;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::state::Item;

/// The longest life of a generation. A copy shares memory with its replica only until the key is
/// written, so old copies should not stay.
const GENERATION: Duration = Duration::from_secs(5);

/// The copies from earlier batches.
#[derive(Debug, Default)]
pub(crate) struct CopyCache {
    young: BTreeMap<Bytes, KeyCopy>,
    young_bytes: u64,
    young_since: Mono,
    old: BTreeMap<Bytes, KeyCopy>,
    /// The keys of each shard whose source is `CopySource::LeftBy`.
    unresolved: SmallMap<GroupId, Vec<Bytes>>,
    /// For the keys that are too large to copy at once.
    pub(crate) charges: Charges,
    pub(crate) guesses: Guesses,
}

impl CopyCache {
    pub(crate) fn is_empty(&self) -> bool {
        self.young.is_empty() && self.old.is_empty() && self.charges.is_empty()
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&KeyCopy> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    pub(crate) fn put(&mut self, key: &Bytes, group: GroupId, copy: KeyCopy) {
        if matches!(copy.source, CopySource::LeftBy(_)) {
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

    pub(crate) fn remove(&mut self, key: &[u8]) {
        self.old.remove(key);
        if let Some(copy) = self.young.remove(key) {
            self.young_bytes -= weight(key, &copy);
        }
    }

    /// Records when the shard has applied the batch that left its copies.
    pub(crate) fn resolve(&mut self, group: GroupId, vote: &Vote) {
        self.charges.resolve(group, vote.previous);
        for key in self.unresolved.remove(&group).unwrap_or_default() {
            if let Some(copy) = self.young.get_mut(&key).or_else(|| self.old.get_mut(&key)) {
                copy.resolve(vote);
            }
        }
    }

    /// Drops the old generation if the young one is full or old enough. The copies of the last
    /// batch are all young, so they survive.
    pub(crate) fn age(&mut self, now: Mono) {
        if self.young_bytes > MAX_CACHED_COPY_BYTES / 2 || now - self.young_since >= GENERATION {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
            self.young_since = now;
        }
    }
}

fn weight(key: &[u8], copy: &KeyCopy) -> u64 {
    (128 + key.len() + copy.item.as_ref().map_or(0, Item::heap_bytes)) as u64
}

#[cfg(debug_assertions)]
impl CopyCache {
    pub(crate) fn check_invariants(&self) {
        let mut bytes = 0;
        for (key, copy) in &self.young {
            assert!(!self.old.contains_key(key), "a key has copies in both generations");
            bytes += weight(key, copy);
        }
        assert_eq!(self.young_bytes, bytes, "the cache of copies has miscounted its bytes");
    }
}

/// So many borrowed keys in a row must be absent. This bounds the share of wrong guesses.
const MIN_ABSENT_KEYS: u32 = 64;

/// Decides whether the sequencer assumes that an undeclared key of another worker is absent.
///
/// It always assumes so for the keys of other nodes. Borrowing a key within the node is cheap, but
/// voids a run. A wrong guess costs more: another round of votes. So guessing begins only after
/// many borrowed keys were absent, as those of new jobs are, and ends at the first error.
#[derive(Debug, Default)]
pub(crate) struct Guesses {
    absent_in_a_row: u32,
}

impl Guesses {
    /// Records whether an undeclared key of another worker has turned out to exist.
    pub(crate) fn record(&mut self, exists: bool) {
        self.absent_in_a_row = if exists { 0 } else { self.absent_in_a_row.saturating_add(1) };
    }

    /// Whether the next such key counts as absent until its vote.
    pub(crate) fn expect_absence(&self) -> bool {
        self.absent_in_a_row >= MIN_ABSENT_KEYS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_existing_key_ends_the_guessing_until_many_were_absent_again() {
        let mut guesses = Guesses::default();
        for _ in 0..2 {
            for _ in 0..MIN_ABSENT_KEYS {
                assert!(!guesses.expect_absence());
                guesses.record(false);
            }
            assert!(guesses.expect_absence());
            guesses.record(true);
        }
    }
}
