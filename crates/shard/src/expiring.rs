//! Expires the keys and fields that are due at an entry's timestamp, before the entry is applied.
//!
//! The commands that set an expiry are in `datatypes::keys` and `datatypes::hashes`.
//!
//! Evictions are applied here too: for the consistency levels, they are like expiries, not like
//! strong writes. `group::eviction` has chosen their keys.

use crate::ShardMachine;
use crate::arbitration::{self, KeptValue};
use crate::entries::written_by;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::log::entry::LogEntry;
use proto::log::migration::Stage;
use proto::peer::eviction::Victims;
use proto::request::key_events::KeyEvents;
use storage::state::{Access, Expired, KeyPlace, prefetch};

/// The number of items that every entry removes while overdue items remain. No entry sets an expiry
/// on more than one key, so overdue items do not accumulate. This number is part of the log's
/// semantics: with another value, the same log would produce other states.
const REMOVED_PER_ENTRY: usize = 2;

impl ShardMachine {
    /// The stage of migration that its log has reached.
    pub fn migration(&self) -> Stage {
        self.migration
    }

    /// Advances the time to an entry's timestamp. From then on every expired key is absent.
    #[inline]
    pub(super) fn expire(&mut self, at: Timestamp, entry: Option<&LogEntry>) {
        match entry {
            // A sub-batch must be applied under the rule of its trial run, so the leader tries
            // again.
            Some(&LogEntry::Migration { stage, .. })
                if stage > self.migration
                    && !self.arbitration.has_legacy_bookkeeping()
                    && self.batches.prepared().is_none() =>
            {
                self.migration = stage;
                self.state.hold_expiry(false);
                self.expire_due(at, entry);
                self.state.hold_expiry(stage.is_migrating());
            }
            _ => self.expire_due(at, entry),
        }
    }

    fn expire_due(&mut self, at: Timestamp, entry: Option<&LogEntry>) {
        let before_ms = self.state.last().wall_ms();
        self.batches.before_expiry(&self.state, at);
        if self.earlier_versions.is_some() {
            self.keep_deletions(at);
        }
        self.expire_keys(at, entry);
        if let Some(due_ms) = self.state.next_field_expiry_ms().filter(|due_ms| *due_ms <= at.wall_ms()) {
            // The backlog of earlier entries is removed by dedicated entries, between those of
            // clients.
            let is_left = due_ms <= before_ms && !matches!(entry, Some(LogEntry::Expire { .. }));
            self.expire_fields(if is_left { REMOVED_PER_ENTRY } else { MAX_FIELDS_EXPIRED_AT_ONCE });
        }
    }

    fn expire_fields(&mut self, most: usize) {
        if self.saves_versions() {
            for key in self.state.keys_with_due_fields(most) {
                // A hash without fields is deleted.
                self.keep_deletion_of(key.as_slice());
                self.keep_expiring(
                    key.as_slice(),
                    self.state.stored(key.as_slice()).map(|item| item.to_item()),
                );
            }
        }
        for hash in self.state.sweep_fields(most) {
            arbitration::note_expired_fields(&mut self.arbitration, &hash);
            self.notify_expired_fields(&hash.key);
            if let Some(touched) = &mut self.touched {
                touched.expired.push(Bytes::from(hash.key));
            }
        }
    }

    /// Arbitration records a key when its item is removed. That is now, unless very many keys
    /// expire together, and in any case before the entry writes the key.
    fn expire_keys(&mut self, at: Timestamp, entry: Option<&LogEntry>) {
        let are_left = self.state.overdue_len() > 0;
        let before = self.state.last();
        self.state.advance(at);
        if self.state.overdue_len() == 0 {
            return;
        }
        if are_left {
            reached(Mark::ExpirySpread);
        }
        let written = entry.map(|entry| written_by(entry, &self.batches)).unwrap_or_default();
        let mut expired: Vec<Expired> =
            written.into_iter().filter_map(|key| self.state.settle(key)).collect();
        expired.extend(self.state.sweep(match entry {
            Some(LogEntry::Expire { most, .. }) if are_left => REMOVED_PER_ENTRY.max(*most as usize),
            Some(LogEntry::Expire { most, .. }) => *most as usize,
            Some(LogEntry::Migration { stage, .. }) if stage.is_migrating() => usize::MAX,
            // After a forward clock step or a hold, very many keys can expire together.
            Some(LogEntry::Stepped { .. } | LogEntry::Migration { .. }) => REMOVED_PER_ENTRY,
            _ if are_left => REMOVED_PER_ENTRY,
            _ => usize::MAX,
        }));
        self.tally.expired_keys += expired.len() as u64;
        for expired in &expired {
            self.notify_expired(&expired.key);
        }
        if let Some(touched) = &mut self.touched {
            touched.expired.extend(expired.iter().map(|expired| Bytes::copy_from_slice(&expired.key)));
        }
        if self.followed.wants_expiries() {
            let kept = |expired: &Expired| {
                Some((
                    Bytes::copy_from_slice(&expired.key),
                    KeptValue::expired(&self.arbitration, expired, before)?,
                ))
            };
            self.followed.expired.extend(expired.iter().filter_map(kept));
        }
        self.arbitration.hold_expired(&expired, &self.filters);
        if self.saves_versions() {
            for expired in &expired {
                self.keep_expiring(&expired.key, expired.item.clone());
            }
        }
        arbitration::note_expired(&mut self.arbitration, expired);
    }

    /// Removes the victims that are neither changed nor locked.
    pub(super) fn evict(&mut self, at: Timestamp, victims: &Victims) {
        let mut evicted = Vec::with_capacity(victims.keys.len());
        prefetch(Access::Write, victims.keys.iter().map(|(key, _)| (&self.state, KeyPlace::of(key))));
        for (key, version) in &victims.keys {
            let is_locked = self.batches.legacy.locks_shard()
                || self.batches.prepared().is_some_and(|prepared| prepared.locks.cover(Some([key])));
            let removed = if is_locked { None } else { self.state.remove_version(key, *version, at) };
            let Some(item) = removed else {
                reached(Mark::VictimSpared);
                continue;
            };
            reached(Mark::KeyEvicted);
            self.record_removal(key, "evicted");
            self.notify(KeyEvents::EVICTED, "evicted", key);
            if let Some(touched) = &mut self.touched {
                touched.expired.push(key.clone());
            }
            let past = item.past;
            let had_expiry = item.expires_at_ms().is_some();
            evicted.push(Expired { key: key.to_vec(), version: *version, at, past, had_expiry, item: None });
        }
        self.tally.evicted_keys += evicted.len() as u64;
        arbitration::note_expired(&mut self.arbitration, evicted);
        if let Some(bytes) = victims.max_history_bytes
            && self.arbitration.has_legacy_bookkeeping()
        {
            self.arbitration.shrink_histories(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateMachine;
    use proto::peer::quota::first_quota;
    use proto::values::slots::slot_of;

    #[test]
    fn a_hold_survives_a_snapshot_and_an_old_entry_but_not_a_restore() {
        let new = || StateMachine::shard(slot_of(b"k"), 1);
        let proposed = Timestamp::from_wall_ms(1_000);
        let has_key = |machine: &StateMachine| machine.as_shard().unwrap().state.get(b"k").is_some();
        let enter = |machine: &mut StateMachine, stage| {
            machine.apply_decoded(Some(&mut LogEntry::Migration { proposed, stage: Stage(stage) }))
        };
        let mut held = new();
        let mut replica = new();
        let mut restored = new();
        held.apply_decoded(Some(&mut LogEntry::Quota { proposed, quota: first_quota(1 << 30, 1), seed: 0 }));
        enter(&mut held, 5);
        let StateMachine::Shard(shard) = &mut held else { unreachable!() };
        shard.state.put_string(b"k", b"v", proposed, Some(7));
        let frozen = held.freeze();
        assert!(replica.restore(frozen.slots.into_iter().collect(), &frozen.tables));
        assert_eq!(replica.digest(), held.digest());
        enter(&mut replica, 4);
        restored.take_over(&replica);
        assert!(has_key(&replica) && !has_key(&restored));
        enter(&mut replica, 6);
        assert!(!has_key(&replica));
    }
}
