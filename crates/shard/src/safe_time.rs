//! The safe time of a replica: the time up to which its state is final.
//!
//! That is the time of the last entry, except for the keys of a sub-batch that waits for its
//! outcome. The transaction may already be committed, at any time after the sub-batch's entry.

use crate::ShardMachine;
use crate::batch::locks::KeyLocks;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ops::{Read, Write, keys_of_read, keys_of_write};
use proto::watch::Scope;

impl ShardMachine {
    /// The safe time of all keys.
    pub fn safe_time(&self) -> Timestamp {
        self.safe_time_if(|_| true)
    }

    /// The safe time of the keys that a read accesses.
    pub fn safe_time_for_read(&self, read: &Read) -> Timestamp {
        self.safe_time_if(|locks| locks.block_read(read))
    }

    /// The safe time of the keys that a write accesses.
    pub fn safe_time_for_write(&self, write: &Write) -> Timestamp {
        self.safe_time_if(|locks| locks.cover(keys_of_write(write)))
    }

    /// The safe time of one key.
    pub fn safe_time_for_key(&self, key: &Bytes) -> Timestamp {
        self.safe_time_if(|locks| locks.cover(Some([key])))
    }

    /// The safe time of the keys of a watch.
    pub fn safe_time_for_watch(&self, scope: &Scope) -> Timestamp {
        self.safe_time_if(|locks| {
            locks.is_whole_shard() || locks.named().iter().any(|key| scope.contains(key))
        })
    }

    /// The safe time of the keys that no lock names.
    pub fn safe_time_for_unnamed(&self) -> Timestamp {
        self.safe_time_if(KeyLocks::is_whole_shard)
    }

    /// Whether a read accesses a key whose transaction may be committed and not yet applied here.
    pub fn is_locked(&self, read: &Read) -> bool {
        self.locked_since(|locks| locks.block_read(read)).is_some()
    }

    /// Whether a read accesses a locked key together with a version that may depend on the
    /// transaction. It must then wait for the outcome.
    pub fn shows_later_version(&self, read: &Read) -> bool {
        let Some(since) = self.locked_since(|locks| locks.block_read(read)) else { return false };
        let is_later = |key: &Bytes| self.state.version_of(key) >= since;
        keys_of_read(read).map_or(self.state.last() > since, |keys| keys.into_iter().any(is_later))
            && !self.arbitration.planted.is(Planted::LaterVersionBesideLock)
    }

    fn safe_time_if(&self, is_blocked: impl FnOnce(&KeyLocks) -> bool) -> Timestamp {
        match self.locked_since(is_blocked) {
            Some(since) if !self.arbitration.planted.is(Planted::SafeTimeShowsHalf) => {
                Timestamp(since.0.saturating_sub(1))
            }
            _ => self.state.last(),
        }
    }

    /// The time of the entry that took the locks, if they block the operation.
    fn locked_since(&self, is_blocked: impl FnOnce(&KeyLocks) -> bool) -> Option<Timestamp> {
        match self.batches.prepared() {
            Some(prepared) => is_blocked(&prepared.locks).then_some(prepared.locked_at),
            None if self.arbitration.planted.is(Planted::OldPartLocksNothing) => None,
            None => self.batches.legacy.locked_since(),
        }
    }
}
