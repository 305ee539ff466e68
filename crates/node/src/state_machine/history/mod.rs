//! A shard's recent changes under the watched scopes. It is replicated state; `recording` fills it.
//!
//! Invariants: changes are ordered by commit time, and then as they were applied. For each recorded
//! scope, the history has every change after its `complete_after`. Changes up to the scope's safe
//! time are final, except that the oldest are dropped.

mod recording;

pub(crate) use recording::summary_of;

use proto::database::Database;
use proto::hlc::Timestamp;
use proto::limits::MAX_WATCH_SCOPES;
use proto::watch::{Scope, StoredChange};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A leader renews a watched scope after this long.
const RENEWAL_MS: u64 = 10 * 60_000;
/// A scope is recorded for this long after its last renewal. This is part of the log's semantics.
const LIFETIME_MS: u64 = RENEWAL_MS + 60 * 60_000;

/// The changes, and the scopes under which they are recorded.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ChangeHistory {
    header: Header,
    changes: VecDeque<StoredChange>,
}

/// Stands for the whole history in state digests, which are too frequent to encode all changes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Header {
    scopes: BTreeMap<Scope, Recording>,
    /// The earliest renewal among the scopes.
    oldest_renewal_ms: u64,
    max_bytes: u64,
    bytes: u64,
    /// A hash of the times and keys of all changes that were added.
    checksum: u64,
}

/// The state of one recorded scope.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Recording {
    /// When the recording began, or the time of the newest dropped change.
    pub(crate) complete_after: Timestamp,
    renewed_ms: u64,
}

impl Recording {
    /// Whether a leader should renew it.
    pub(crate) fn is_due(self, now_ms: u64) -> bool {
        now_ms >= self.renewed_ms.saturating_add(RENEWAL_MS)
    }
}

impl ChangeHistory {
    pub(super) fn header(&self) -> &Header {
        &self.header
    }

    /// The approximate size in memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.header.bytes
    }

    /// The size above which the oldest changes are dropped.
    pub(crate) fn max_bytes(&self) -> u64 {
        self.header.max_bytes
    }

    /// The recording that serves a scope: its own, or that of its database if there is no room.
    pub(crate) fn recording(&self, scope: &Scope) -> Option<Recording> {
        let scopes = &self.header.scopes;
        scopes.get(scope).or_else(|| scopes.get(&self.recorded_as(scope))).copied()
    }

    fn recorded_as(&self, scope: &Scope) -> Scope {
        let has_room = self.header.scopes.len() < MAX_WATCH_SCOPES || self.header.scopes.contains_key(scope);
        if has_room { scope.detached() } else { Scope::of_database(scope.database()) }
    }

    /// The changes after a time, under all scopes.
    pub(crate) fn after(&self, time: Timestamp) -> impl Iterator<Item = &StoredChange> {
        self.changes.range(self.changes.partition_point(|change| change.at <= time)..)
    }

    /// Whether the changes of this key are recorded.
    pub(super) fn records(&self, key: &[u8]) -> bool {
        self.header.scopes.keys().any(|scope| scope.contains(key))
    }

    /// Starts or renews the recording of a scope. A new one inherits the changes of a wider one.
    fn renew(&mut self, scope: &Scope, at: Timestamp, max_bytes: u64) {
        let scope = self.recorded_as(scope);
        let wider = self.header.scopes.iter().filter(|(other, _)| other.covers(&scope));
        let complete_after = wider.map(|(_, recording)| recording.complete_after).fold(at, Timestamp::min);
        self.header.scopes.insert(scope, Recording { complete_after, renewed_ms: at.wall_ms() });
        self.find_oldest_renewal();
        self.resize(max_bytes);
    }

    fn resize(&mut self, max_bytes: u64) {
        self.header.max_bytes = max_bytes;
        self.trim();
    }

    /// Ends the recordings that were not renewed. Returns whether none is left.
    fn expire(&mut self, at: Timestamp) -> bool {
        let is_live = |renewed_ms: u64| at.wall_ms() < renewed_ms.saturating_add(LIFETIME_MS);
        if !is_live(self.header.oldest_renewal_ms) {
            self.header.scopes.retain(|_, recording| is_live(recording.renewed_ms));
            self.find_oldest_renewal();
        }
        self.header.scopes.is_empty()
    }

    fn find_oldest_renewal(&mut self) {
        let renewals = self.header.scopes.values().map(|recording| recording.renewed_ms);
        self.header.oldest_renewal_ms = renewals.min().unwrap_or_default();
    }

    /// Appends a change, which must not be earlier than the last one.
    fn push(&mut self, change: StoredChange) {
        self.header.checksum = xxh3_64_with_seed(&change.key, self.header.checksum ^ change.at.0);
        self.header.bytes = self.header.bytes.saturating_add(change.weight_bytes() as u64);
        self.changes.push_back(change);
        self.trim();
    }

    /// Removes the changes after a time, so that the caller can add them again in another order.
    fn take_after(&mut self, time: Timestamp) -> Vec<StoredChange> {
        let first = self.changes.partition_point(|change| change.at <= time);
        let taken: Vec<StoredChange> = self.changes.drain(first..).collect();
        self.header.bytes = self
            .header
            .bytes
            .saturating_sub(taken.iter().map(|change| change.weight_bytes() as u64).sum::<u64>());
        taken
    }

    fn trim(&mut self) {
        while self.header.bytes > self.header.max_bytes
            && let Some(oldest) = self.changes.pop_front()
        {
            self.header.bytes = self.header.bytes.saturating_sub(oldest.weight_bytes() as u64);
            self.mark_incomplete(oldest.at, |scope| scope.contains(&oldest.key));
        }
    }

    /// Records a flush of one database or of all. It has no changes of its own, so every earlier
    /// position becomes too old.
    fn flush(&mut self, database: Option<Database>, at: Timestamp) {
        let is_flushed = |key: &[u8]| database.is_none_or(|database| Database::of(key) == database);
        self.mark_incomplete(at, |scope| is_flushed(scope.bytes()));
        self.changes.retain(|change| !is_flushed(&change.key));
        self.header.bytes = self.changes.iter().map(|change| change.weight_bytes() as u64).sum();
    }

    fn mark_incomplete(&mut self, at: Timestamp, is_affected: impl Fn(&Scope) -> bool) {
        for (_, recording) in self.header.scopes.iter_mut().filter(|(scope, _)| is_affected(scope)) {
            recording.complete_after = recording.complete_after.max(at);
        }
    }
}

#[cfg(debug_assertions)]
impl ChangeHistory {
    /// `last` is the time of the shard's last entry.
    pub(super) fn check_invariants(&self, last: Timestamp) {
        let (mut previous, mut bytes) = (Timestamp::ZERO, 0);
        for change in &self.changes {
            assert!(previous <= change.at && change.at <= last, "the history of changes is out of order");
            previous = change.at;
            bytes += change.weight_bytes() as u64;
        }
        assert_eq!(self.header.bytes, bytes, "the history of changes has miscounted its bytes");
        assert!(bytes <= self.header.max_bytes, "the history of changes exceeds its size");
        let oldest_ms = self.header.scopes.values().map(|recording| recording.renewed_ms).min();
        assert!(oldest_ms == Some(self.header.oldest_renewal_ms), "a recording would end at the wrong time");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM_FOR_TWO: u64 = 400;

    fn prefix(text: &str) -> Scope {
        Scope::Prefix(text.to_owned().into())
    }

    fn deletion(key: &'static str, at: u64) -> StoredChange {
        StoredChange {
            at: Timestamp(at),
            key: key.into(),
            event: "del".into(),
            version: Timestamp(at),
            item: None,
        }
    }

    fn complete_after(history: &ChangeHistory, text: &str) -> Option<u64> {
        history.recording(&prefix(text)).map(|recording| recording.complete_after.0)
    }

    #[test]
    fn a_dropped_change_affects_only_its_scopes() {
        let mut history = ChangeHistory::default();
        history.renew(&prefix("quiet"), Timestamp(1), ROOM_FOR_TWO);
        history.renew(&prefix("busy"), Timestamp(2), ROOM_FOR_TWO);
        (3..9).for_each(|at| history.push(deletion("busy1", at)));
        history.renew(&prefix("busy1"), Timestamp(9), ROOM_FOR_TWO);
        let times = ["quiet", "busy", "busy1", "other"].map(|text| complete_after(&history, text));
        assert_eq!(times, [Some(1), Some(6), Some(6), None]);
        assert_eq!(history.after(Timestamp::ZERO).count(), 2);
    }

    #[test]
    fn too_many_scopes_record_the_whole_database() {
        let mut history = ChangeHistory::default();
        for number in 0..2 * MAX_WATCH_SCOPES {
            assert_eq!(history.records(b"other"), number > MAX_WATCH_SCOPES);
            history.renew(&prefix(&format!("{number}/")), Timestamp(number as u64), ROOM_FOR_TWO);
        }
        assert_eq!(history.header.scopes.len(), MAX_WATCH_SCOPES + 1);
        assert_eq!(complete_after(&history, "300/"), Some(MAX_WATCH_SCOPES as u64));
    }

    #[test]
    fn a_recording_ends_unless_it_is_renewed() {
        let (mut history, at) = (ChangeHistory::default(), Timestamp::from_wall_ms);
        for (text, ms) in [("a", 0), ("b", 0), ("b", 5)] {
            history.renew(&prefix(text), at(ms), ROOM_FOR_TWO);
        }
        assert!(!history.expire(at(LIFETIME_MS)));
        assert_eq!((complete_after(&history, "a"), complete_after(&history, "b")), (None, Some(0)));
        assert!(history.expire(at(LIFETIME_MS + 5)));
    }
}
