//! Applies an eviction. `eviction` has chosen its keys.
//!
//! For the consistency levels an eviction is like an expiry, not like a strong write.

use super::{ShardMachine, arbitration};
use instruments::marks::{Mark, reached};
use proto::eviction::Victims;
use proto::hlc::Timestamp;
use proto::key_events::KeyEvents;
use storage::state::{Expired, Item, prefetch};

impl ShardMachine {
    /// Removes the victims that are neither changed nor locked.
    pub(super) fn evict(&mut self, at: Timestamp, victims: &Victims) {
        let mut evicted = Vec::with_capacity(victims.keys.len());
        prefetch(victims.keys.iter().map(|(key, _)| (&self.state, &key[..])));
        for (key, version) in &victims.keys {
            let is_locked = self.two_phase.prepared().is_some()
                || self.batches.prepared().is_some_and(|prepared| prepared.locks.cover(Some([key])));
            let removed = if is_locked { None } else { self.state.remove_version(key, *version, at) };
            let Some(Item { past, .. }) = removed else {
                reached(Mark::VictimSpared);
                continue;
            };
            reached(Mark::KeyEvicted);
            self.record_removal(key, "evicted");
            self.notify(KeyEvents::EVICTED, "evicted", key);
            if let Some(touched) = &mut self.touched {
                touched.expired.push(key.clone());
            }
            evicted.push(Expired { key: key.to_vec(), version: *version, at, past, item: None });
        }
        self.tally.evicted_keys += evicted.len() as u64;
        arbitration::note_expired(&mut self.arbitration, evicted);
        if let Some(bytes) = victims.max_history_bytes.filter(|_| self.quota().is_none()) {
            self.arbitration.shrink_marks(bytes);
        }
    }
}
