//! Records the changes that entries make: one for each write and key, and one for each expiry or
//! eviction. Their names are those of keyspace notifications, and are part of the log's semantics.
//!
//! The changes of a batch carry its commit time, which is earlier than the entry that applies the
//! sub-batch. No watcher has passed that time, because the locks hold back the safe time.

use super::ChangeHistory;
use super::changes::Entry;
use crate::ShardMachine;
use crate::batch::PreparedSubBatch;
use crate::batch::trial::Trial;
use crate::legacy::changes::Before;
use bytes::Bytes;
use datatypes::Report;
use datatypes::keys::summary_of;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::entry::LogEntry;
use proto::ops::{Step, Write, keys_of_write, single_key};
use proto::watch::{Scope, StoredChange};
use std::collections::BTreeSet;
use storage::state::ShardState;

/// The change that has left a key as it is in `state`.
fn change_of(state: &ShardState, key: &[u8], event: &'static str) -> StoredChange {
    let at = state.last();
    let item = state.get(key);
    let version = item.map_or(at, |item| item.version);
    StoredChange {
        at,
        key: Bytes::copy_from_slice(key),
        event: event.into(),
        version,
        item: item.map(summary_of),
    }
}

impl ChangeHistory {
    /// Whether a write names a recorded key.
    pub(crate) fn records_write(&self, write: &Write) -> bool {
        single_key(write)
            .map_or_else(|| write.scope().keys().iter().any(|key| self.records(key)), |key| self.records(key))
    }

    /// Records a write that has led to `state`. `times` replaces the commit time and the version.
    /// Returns the changed keys.
    pub(crate) fn record_write<'a>(
        &mut self,
        state: &ShardState,
        before: &'a [Before],
        report: &'a Report,
        write: &Write,
        times: Option<(Timestamp, Timestamp)>,
    ) -> Vec<&'a Bytes> {
        let at = times.map_or(state.last(), |(at, _)| at);
        if write.is_flush() {
            self.flush(write.flushed_database(), at);
        }
        let events = if self.is_legacy() {
            super::legacy::events(before, state, write)
        } else {
            report.summary(state)
        };
        let mut changed = Vec::new();
        for (key, event) in events {
            if self.records(key) {
                let change = change_of(state, key, event);
                let version = times.map_or(change.version, |(_, version)| version);
                self.push(StoredChange { at, version, ..change });
                changed.push(key);
            }
        }
        changed
    }

    /// The expiry of a locked key may move to `now`. If it was dropped already, only some replicas
    /// still have it, so the others must not serve a watcher that is between its two times.
    fn move_dropped_expiries(&mut self, prepared: &PreparedSubBatch, now: Timestamp) {
        if self.is_legacy() {
            return;
        }
        for (key, item) in &prepared.saved {
            if item.view().changes_at_ms().is_some_and(|ms| ms <= now.wall_ms()) {
                self.scopes.update_containing(key, |recording| {
                    if recording.complete_after > prepared.locked_at {
                        recording.drop_change(now);
                    }
                    if recording.readable_after > prepared.locked_at {
                        recording.lose_change(now);
                    }
                });
            }
        }
    }
}

impl ShardMachine {
    /// Applies an entry's effect on the recorded scopes.
    pub(crate) fn update_recordings(&mut self, at: Timestamp, entry: Option<&LogEntry>) {
        match entry {
            Some(LogEntry::RecordChanges { scope, max_bytes, .. }) => {
                self.record_scopes(scope.as_slice(), at, *max_bytes);
            }
            Some(LogEntry::RecordScopes { scopes, max_bytes, .. }) => {
                self.record_scopes(scopes, at, *max_bytes)
            }
            // Forced recovery: a watcher may have received changes that are now lost.
            Some(LogEntry::Admitted { replica, nonce, .. }) if *nonce == replica.0 => {
                self.change_history = None
            }
            _ => {}
        }
        self.change_history.take_if(|history| history.expire(at));
    }

    fn record_scopes(&mut self, scopes: &[Scope], at: Timestamp, max_bytes: u64) {
        let rules = self.rules();
        let history =
            self.change_history.get_or_insert_with(|| Box::new(ChangeHistory::beginning_at(at, rules)));
        history.renew(scopes, at, max_bytes);
    }

    /// Records an expiry or an eviction.
    pub(crate) fn record_removal(&mut self, key: &[u8], event: &'static str) {
        if let Some(history) = self.change_history.as_mut().filter(|history| history.records(key)) {
            history.push(change_of(&self.state, key, event));
        }
    }

    /// Moves the changes of a transaction without a sequencer to its commit time. Its part has
    /// locked all keys, so the only other changes since then are expiries, which it has seen.
    pub(crate) fn backdate_changes(&mut self, committed: Timestamp) {
        let Some(history) = &mut self.change_history else { return };
        for mut entry in history.take_after(committed) {
            entry.change.at = committed;
            history.push_again(entry);
        }
    }

    /// Records a committed sub-batch, before it is applied. The changes come from a trial run, like
    /// the replies that the clients have.
    ///
    /// A key that has expired under the lock is reported as the batch saw it. If it was absent for
    /// the batch, the expiry precedes the batch. Otherwise it follows, unless the batch has changed
    /// the key: the new item then expires by itself.
    pub(crate) fn record_sub_batch(
        &self,
        history: &mut ChangeHistory,
        prepared: &PreparedSubBatch,
        committed: Timestamp,
    ) {
        let now = self.state.last();
        let committed = if self.arbitration.planted.is(Planted::ChangeAtEntryTime) { now } else { committed };
        let mut later = Vec::new();
        let mut unseen_expiries = Vec::<Entry>::new();
        let taken = history.take_after(prepared.locked_at);
        history.move_dropped_expiries(prepared, now);
        for mut entry in taken {
            let change = &mut entry.change;
            if is_unseen_expiry(prepared, change)
                && !self.arbitration.planted.is(Planted::ExpiryPrecedesBatch)
            {
                change.at = now;
                change.version = now;
                unseen_expiries.push(entry);
            } else if change.at <= committed || prepared.locks.names(&change.key) {
                change.at = change.at.min(committed);
                history.push_again(entry);
            } else {
                later.push(entry);
            }
        }
        let changed = self.record_trial(history, prepared, committed);
        unseen_expiries.retain(|expiry| !changed.contains(&expiry.change.key));
        history.complete(committed);
        for entry in later.into_iter().chain(unseen_expiries) {
            history.push_again(entry);
        }
    }

    /// Returns the keys that the sub-batch has changed.
    fn record_trial(
        &self,
        history: &mut ChangeHistory,
        prepared: &PreparedSubBatch,
        committed: Timestamp,
    ) -> BTreeSet<Bytes> {
        let sub_batch = &prepared.sub_batch;
        let mut changed = BTreeSet::new();
        let is_watched = |write: &Write| {
            keys_of_write(write).is_none_or(|keys| keys.iter().any(|key| history.records(key)))
        };
        if !sub_batch.writes().any(is_watched) {
            return changed;
        }
        let mut trial = Trial::new(self, prepared);
        history.prepare_legacy_trial(&mut trial.scratch, prepared);
        let effects = sub_batch.effects.iter().map(|effect| (&effect.write, Some(effect)));
        for (write, effect) in
            effects.chain(sub_batch.steps.iter().filter_map(Step::as_write).map(|write| (write, None)))
        {
            let before = history.before(&trial.scratch, write);
            let mut report = Report::new(true);
            match effect {
                Some(effect) => trial.effect_reporting(effect, &mut report),
                None => drop(trial.write_reporting(write, &mut report)),
            }
            let cause = effect.and_then(|effect| effect.cause.as_deref());
            if let Some(command) = cause {
                report.attribute_to(command);
            }
            let times = Some((committed, self.state.last()));
            let keys = history.record_write(&trial.scratch, &before, &report, cause.unwrap_or(write), times);
            changed.extend(keys.into_iter().cloned());
        }
        changed
    }
}

/// Whether a change is the expiry of a locked item that was still unexpired at the batch's time.
fn is_unseen_expiry(prepared: &PreparedSubBatch, change: &StoredChange) -> bool {
    prepared.saved.get(&change.key).is_some_and(|item| {
        change.at > item.version
            && item.view().changes_at_ms().is_some_and(|ms| ms > prepared.sub_batch.time.wall_ms())
    })
}
