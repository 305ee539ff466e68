//! The scopes that a shard records, and since when it has all their changes.

use super::changes::Account;
use crate::limits::MIN_WATCH_SCOPES;
use maps::{ScopeMap, ScopeRef};
use proto::hlc::Timestamp;
use proto::watch::{RENEWAL_MS, Scope, UNUSED_MS};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

// These constants are part of the log's semantics.

/// A scope is recorded for this long after its last renewal, if there is room.
pub(super) const LIFETIME_MS: u64 = RENEWAL_MS + 60 * 60_000;
/// Ending scopes visits all of them, so it happens at most this often.
pub(super) const SWEEP_MS: u64 = 60_000;
/// What a scope counts toward the history's size, besides its name.
const SCOPE_BYTES: u64 = 96;

/// The state of one recorded scope.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Recording {
    /// When the recording began, or the time of the newest dropped change.
    pub complete_after: Timestamp,
    pub renewed_ms: u64,
    /// Like `complete_after`, but with this replica's backlog.
    #[serde(skip)]
    pub readable_after: Timestamp,
}

impl Recording {
    /// Whether a leader should renew it.
    pub fn is_due(self, now_ms: u64) -> bool {
        now_ms >= self.renewed_ms.saturating_add(RENEWAL_MS)
    }

    /// Notes that no replica needs to have a change of this time.
    pub(super) fn drop_change(&mut self, at: Timestamp) {
        self.complete_after = self.complete_after.max(at);
    }

    /// Notes that this replica lacks a dropped change of this time.
    pub(super) fn lose_change(&mut self, at: Timestamp) {
        self.readable_after = self.readable_after.max(at);
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Scopes {
    all: ScopeMap<Recording>,
    /// No scope was last renewed before this time.
    oldest_renewal_ms: u64,
    #[serde(skip)]
    bytes: u64,
}

impl Scopes {
    /// Sets the fields that are not stored.
    pub(super) fn restore(&mut self) {
        self.update(|_, recording| recording.readable_after = recording.complete_after);
        self.bytes = self.all.iter().map(|(scope, _)| weight_bytes(scope.bytes())).sum();
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn recordings(&self) -> impl Iterator<Item = &Recording> {
        self.all.iter().map(|(_, recording)| recording)
    }

    /// The recording that serves a scope: its own, or that of its database if there is no room.
    /// `max_bytes` is the room for more than `MIN_WATCH_SCOPES` scopes.
    pub(super) fn recording(&self, scope: &Scope, max_bytes: u64) -> Option<Recording> {
        let of_database = || self.all.get(&Scope::of_database(scope.database()));
        self.all.get(scope).or_else(|| (!self.has_room(scope, max_bytes)).then(of_database)?).copied()
    }

    pub(super) fn has_room(&self, scope: &Scope, max_bytes: u64) -> bool {
        self.all.len() < MIN_WATCH_SCOPES
            || self.bytes + weight_bytes(scope.bytes()) <= max_bytes
            || self.all.get(scope).is_some()
    }

    /// The account of the narrowest scope that contains a key.
    #[inline]
    pub(super) fn account_of(&self, key: &[u8]) -> Option<Account> {
        self.all.containing(key).next().map(|(scope, _)| account_of(scope))
    }

    /// Starts or renews the recording of a scope. A new one inherits the changes of a wider one.
    pub(super) fn renew(&mut self, scope: &Scope, at: Timestamp, is_legacy: bool) {
        let mut new = Recording { complete_after: at, renewed_ms: at.wall_ms(), readable_after: at };
        for (other, wider) in self.all.containing(scope.bytes()) {
            if matches!(other, ScopeRef::Prefix(_)) || matches!(scope, Scope::Key(_)) {
                new.complete_after = new.complete_after.min(wider.complete_after);
                new.readable_after = new.readable_after.min(wider.readable_after);
            }
        }
        if self.all.insert(scope, new).is_none() {
            self.bytes += weight_bytes(scope.bytes());
        }
        if is_legacy || self.all.len() == 1 {
            self.find_oldest_renewal();
        }
    }

    /// Ends the recordings whose lifetime has passed. Returns their accounts.
    #[inline]
    pub(super) fn expire(&mut self, at: Timestamp, is_legacy: bool) -> Vec<Account> {
        self.end_older(LIFETIME_MS, at, if is_legacy { 0 } else { SWEEP_MS })
    }

    /// Ends the recordings that no watcher has renewed in time. Returns their accounts.
    pub(super) fn retire_unused(&mut self, at: Timestamp) -> Vec<Account> {
        self.end_older(UNUSED_MS, at, SWEEP_MS)
    }

    #[inline]
    fn end_older(&mut self, age_ms: u64, at: Timestamp, delay_ms: u64) -> Vec<Account> {
        let has_ended = |renewed_ms: u64| at.wall_ms() >= renewed_ms.saturating_add(age_ms);
        let mut ended = Vec::new();
        if has_ended(self.oldest_renewal_ms.saturating_add(delay_ms)) {
            self.all.retain(|scope, recording| {
                if has_ended(recording.renewed_ms) {
                    self.bytes -= weight_bytes(scope.bytes());
                    ended.push(account_of(scope));
                }
                !has_ended(recording.renewed_ms)
            });
            self.find_oldest_renewal();
        }
        ended
    }

    fn find_oldest_renewal(&mut self) {
        self.oldest_renewal_ms = self.recordings().map(|it| it.renewed_ms).min().unwrap_or_default();
    }

    /// Changes the recordings of the scopes that contain a key.
    pub(super) fn update_containing(&mut self, key: &[u8], update: impl FnMut(&mut Recording)) {
        self.all.update_containing(key, update);
    }

    /// Changes all recordings.
    pub(super) fn update(&mut self, mut update: impl FnMut(&[u8], &mut Recording)) {
        self.all.retain(|scope, recording| {
            update(scope.bytes(), recording);
            true
        });
    }
}

fn weight_bytes(name: &[u8]) -> u64 {
    SCOPE_BYTES + name.len() as u64
}

/// Scopes with the same hash share an account, which only makes the trimming less fair to them.
fn account_of(scope: ScopeRef<'_>) -> Account {
    Account(xxh3_64_with_seed(scope.bytes(), u64::from(matches!(scope, ScopeRef::Key(_)))))
}

#[cfg(debug_assertions)]
impl Scopes {
    pub(super) fn check_invariants(&self) {
        let mut bytes = 0;
        for (scope, recording) in self.all.iter() {
            assert!(self.oldest_renewal_ms <= recording.renewed_ms, "a recording would end too late");
            assert!(recording.readable_after <= recording.complete_after, "a replica lacks a kept change");
            bytes += weight_bytes(scope.bytes());
        }
        assert_eq!(self.bytes, bytes, "the recorded scopes have miscounted their bytes");
    }
}
