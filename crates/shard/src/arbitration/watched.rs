//! Absent keys that clients watch, so that deletions of other keys do not abort their transactions.
//!
//! A watch of an absent key fails if the key may have existed since the watch began. Its history
//! shows that, but the gc floor drops histories within a fraction of a second. After that, applying
//! an entry must count every deletion in the key's slot.
//!
//! So the leader that serves a `WATCH` records what its replica drops about that key. If the key
//! has never existed, the leader *renews* the watch when it builds the transaction's log entry: it
//! moves the watch's time up to the present.
//!
//! This table is not replicated state, and no result of applying an entry depends on it. If it
//! lacks a key, as after a failover, the watch keeps its time and may fail needlessly.

use super::Arbitration;
use crate::limits::{MAX_WATCHED_ABSENT_BYTES, WATCHED_ABSENT_RETENTION_MS};
use crate::{ShardMachine, StateMachine};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::limit_scale::LimitScale;
use proto::log::entry::EntryAction;
use proto::ops::{KeyRead, Read, Watch, Write};
use std::collections::BTreeMap;
use storage::state::ShardState;

/// The approximate size of a row without its key.
const ROW_BYTES: usize = 96;

/// For each key, a time after which it has lost no history. Keys move to `older` together, and are
/// dropped from there together.
#[derive(Debug, Default)]
pub(super) struct Watched {
    newer: BTreeMap<Bytes, Timestamp>,
    older: BTreeMap<Bytes, Timestamp>,
    newer_bytes: usize,
    newer_began: Timestamp,
}

/// Replicas with different tables have the same replicated state.
impl PartialEq for Watched {
    fn eq(&self, _: &Watched) -> bool {
        true
    }
}

impl Watched {
    fn complete_after(&self, key: &[u8]) -> Option<Timestamp> {
        self.newer.get(key).or_else(|| self.older.get(key)).copied()
    }

    fn add(&mut self, key: &[u8], now: Timestamp, scale: LimitScale) {
        if self.newer.contains_key(key) {
            return;
        }
        let complete_after = self.older.remove(key).unwrap_or(now);
        let bytes = ROW_BYTES + key.len();
        if self.newer_bytes + bytes > scale.times(MAX_WATCHED_ABSENT_BYTES) / 2
            || now.wall_ms() > self.newer_began.wall_ms() + WATCHED_ABSENT_RETENTION_MS
        {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
            self.newer_began = now;
        }
        self.newer_bytes += bytes;
        self.newer.insert(Bytes::copy_from_slice(key), complete_after);
    }

    /// Records that the shard no longer knows that this key changed at this time.
    pub(super) fn note_dropped(&mut self, key: &[u8], changed: Timestamp) {
        if let Some(complete_after) = self.newer.get_mut(key).or_else(|| self.older.get_mut(key)) {
            *complete_after = changed.max(*complete_after);
        }
    }
}

impl Arbitration {
    /// Records what a flush at this time is about to drop.
    pub(super) fn note_flush(&mut self, state: &ShardState, at: Timestamp) {
        for (key, complete_after) in self.watched.newer.iter_mut().chain(&mut self.watched.older) {
            if state.get(key).is_some() || state.overdue(key).is_some() {
                *complete_after = at;
            } else if let Some(history) = self.keys.get(key) {
                *complete_after = history.modified_at().max(*complete_after);
            }
        }
    }

    /// Moves a watch up to the present if its key has certainly been absent throughout.
    pub(crate) fn renew(&self, state: &ShardState, watch: &mut Watch) {
        let key = &watch.key;
        let as_of = watch.as_of;
        if watch.version.is_none()
            && self.watched.complete_after(key).is_some_and(|after| after <= as_of)
            && self.keys.get(key).is_none_or(|history| history.modified_at() <= as_of)
            && state.get(key).is_none()
            && state.overdue(key).is_none()
        {
            watch.as_of = as_of.max(state.last());
        }
    }
}

impl StateMachine {
    /// Begins to track the absent keys of a `WATCH` that has arrived at the leader.
    pub fn track_watches(&mut self, read: &Read) {
        if let (StateMachine::Shard(shard), Read::Key(KeyRead::Versions { keys })) = (self, read) {
            let scale = shard.limit_scale();
            for key in keys.iter().filter(|key| shard.state.get(key).is_none()) {
                shard.arbitration.watched.add(key, shard.state.last(), scale);
            }
        }
    }
}

impl ShardMachine {
    /// Whether the sub-batch that awaits its outcome has a flush, which drops the histories of all
    /// keys.
    pub fn has_prepared_flush(&self) -> bool {
        self.batches
            .prepared()
            .is_some_and(|held| held.locks.is_whole_shard() && held.sub_batch.writes().any(Write::is_flush))
    }

    /// Renews the watches of a write that the leader is about to propose.
    pub fn renew_watches(&self, action: &mut EntryAction) {
        let watches = match action {
            EntryAction::Atomic(transaction) => &mut transaction.watches,
            EntryAction::Run(program) => &mut program.watches,
            EntryAction::LegacyPrepare(part) => &mut part.transaction.watches,
            EntryAction::LegacyCommit(part) => &mut part.transaction.watches,
            _ => return,
        };
        for watch in watches {
            self.arbitration.renew(&self.state, watch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_drops_the_keys_that_were_not_watched_again() {
        let mut watched = Watched::default();
        let now = Timestamp(7);
        watched.add(b"once", now, LimitScale::default());
        watched.add(b"often", now, LimitScale::default());
        for number in 0..=MAX_WATCHED_ABSENT_BYTES / 4_096 {
            watched.add(&number.to_le_bytes().repeat(512), now, LimitScale::default());
            watched.add(b"often", Timestamp(9), LimitScale::default());
        }
        assert_eq!((watched.complete_after(b"once"), watched.complete_after(b"often")), (None, Some(now)));
        let keys = watched.newer.keys().chain(watched.older.keys());
        assert!(keys.map(|key| ROW_BYTES + key.len()).sum::<usize>() <= MAX_WATCHED_ABSENT_BYTES);
    }
}
