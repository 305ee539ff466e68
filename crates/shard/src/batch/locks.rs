//! The keys that a batch has locked in one shard.
//!
//! A shard holds the sub-batch of at most one batch, so there is no lock table: the locks are the
//! keys that the sub-batch and its earlier attempts name.

use crate::arbitration;
use bytes::Bytes;
use proto::log::batch::SubBatch;
use proto::ops::{Read, Write, keys_of_read, keys_of_step, keys_of_write};
use serde::{Deserialize, Serialize};

/// A set of locked keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyLocks {
    /// Sorted and distinct.
    keys: Vec<Bytes>,
    /// Whether all other keys of the shard are locked too.
    is_whole_shard: bool,
}

impl KeyLocks {
    /// Adds the keys of a sub-batch.
    pub fn add(&mut self, sub_batch: &SubBatch) {
        self.is_whole_shard |= sub_batch.locks_shard;
        // A sub-batch often names a key several times in a row, and the first clone of each
        // allocates.
        let mut lock = |key: &Bytes| {
            if self.keys.last() != Some(key) {
                self.keys.push(key.clone());
            }
        };
        for key in sub_batch.watches.iter().map(|watch| &watch.key).chain(&sub_batch.reads) {
            lock(key);
        }
        for key in sub_batch.effects.iter().flat_map(|effect| arbitration::keys_of(&effect.write)) {
            lock(key);
        }
        for key in sub_batch.steps.iter().filter_map(keys_of_step).flatten() {
            lock(key);
        }
        self.keys.sort_unstable();
        self.keys.dedup();
    }

    /// The keys that were named.
    pub fn named(&self) -> &[Bytes] {
        &self.keys
    }

    /// Whether every key of the shard is locked.
    pub fn is_whole_shard(&self) -> bool {
        self.is_whole_shard
    }

    /// Whether this key was named.
    pub(crate) fn names(&self, key: &[u8]) -> bool {
        self.keys.binary_search_by(|locked| locked[..].cmp(key)).is_ok()
    }

    /// Whether any of these keys is locked. `None` stands for all keys.
    pub fn cover<'a>(&self, keys: Option<impl IntoIterator<Item = &'a Bytes>>) -> bool {
        keys.is_none_or(|keys| keys.into_iter().any(|key| self.is_whole_shard || self.names(key)))
    }

    /// Whether a read may access a locked key.
    pub fn block_read(&self, read: &Read) -> bool {
        self.cover(keys_of_read(read))
    }

    /// Whether a write may access a locked key.
    pub fn block_write(&self, write: &Write) -> bool {
        self.cover(keys_of_write(write))
    }
}

#[cfg(debug_assertions)]
impl KeyLocks {
    pub(super) fn check_invariants(&self, sub_batch: &SubBatch) {
        let mut needed = self.clone();
        needed.add(sub_batch);
        assert!(
            needed.keys == self.keys,
            "a sub-batch uses a key that is not locked, or the locks are not sorted"
        );
        assert!(needed.is_whole_shard == self.is_whole_shard, "a sub-batch needs a lock of the whole shard");
    }
}
