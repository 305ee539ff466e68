//! A shard's recent changes under the watched scopes. It is replicated state, except for its
//! `watch_backlog`; `recording` fills it.
//!
//! Each change is charged to the *account* of the narrowest scope of its key, and the scope with
//! the most bytes loses its oldest. Scopes may take half of the size. A snapshot stores the
//! accounts in a section of their own.
//!
//! Invariants: changes are ordered by commit time, by slot, and then as they were applied. For each
//! recorded scope, the history has every change after its `complete_after`, and with the backlog
//! every change after its `readable_after`. Changes up to the scope's safe time are final, except
//! that the oldest are dropped.

mod changes;
mod legacy;
mod recording;
mod scopes;
#[cfg(test)]
mod tests;
mod watch_backlog;

pub(crate) use changes::Account;
pub(crate) use scopes::Recording;

use changes::{Changes, Entry};
use proto::hlc::Timestamp;
use proto::peer::versions::Rules;
use proto::values::database::Database;
use proto::watch::{Scope, StoredChange};
use scopes::Scopes;
use serde::{Deserialize, Serialize, Serializer};
use watch_backlog::WatchBacklogLimits;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const END_OF_TIME: Timestamp = Timestamp(u64::MAX);

/// The changes, and the scopes under which they are recorded.
#[derive(Debug, Default)]
pub struct ChangeHistory {
    rules: Rules,
    scopes: Scopes,
    changes: Changes,
    max_bytes: u64,
    /// A hash of the times and keys of all changes that were added.
    checksum: u64,
    /// This replica has every recorded change after this time.
    lost_up_to: Timestamp,
    backlog: WatchBacklogLimits,
}

impl ChangeHistory {
    fn beginning_at(at: Timestamp, rules: Rules) -> ChangeHistory {
        ChangeHistory { rules, lost_up_to: at, ..ChangeHistory::default() }
    }

    /// The approximate size in memory, without the backlog.
    pub fn bytes(&self) -> u64 {
        self.changes.bytes() + if self.is_legacy() { 0 } else { self.scopes.bytes() }
    }

    /// The size above which changes are dropped.
    pub fn max_bytes(&self) -> u64 {
        self.max_bytes
    }

    fn max_scope_bytes(&self) -> u64 {
        if self.is_legacy() { 0 } else { self.max_bytes / 2 }
    }

    fn max_change_bytes(&self) -> u64 {
        self.max_bytes - self.scopes.bytes().min(self.max_scope_bytes())
    }

    /// The number of recorded scopes.
    pub fn scope_count(&self) -> usize {
        self.scopes.len()
    }

    /// The recording that serves a scope: its own, or that of its database if there is no room.
    pub fn recording(&self, scope: &Scope) -> Option<Recording> {
        self.scopes.recording(scope, self.max_scope_bytes())
    }

    /// The changes after a time, under all scopes and including the backlog.
    pub fn after(&self, time: Timestamp) -> impl Iterator<Item = &StoredChange> {
        self.changes.after(time)
    }

    /// Whether `after` lacks no change that was recorded, and no scope has been flushed since.
    pub fn has_all_after(&self, time: Timestamp) -> bool {
        self.lost_up_to <= time
    }

    /// Whether the changes of this key are recorded.
    #[inline]
    pub fn records(&self, key: &[u8]) -> bool {
        self.scopes.account_of(key).is_some()
    }

    /// Sets the size, and starts or renews the recording of some scopes.
    fn renew(&mut self, scopes: &[Scope], at: Timestamp, max_bytes: u64) {
        self.max_bytes = max_bytes;
        for scope in scopes {
            if !self.is_legacy() {
                self.checksum = xxh3_64_with_seed(scope.bytes(), self.checksum ^ at.0);
                if !self.scopes.has_room(scope, self.max_scope_bytes()) {
                    let retired = self.scopes.retire_unused(at);
                    self.close_accounts(retired);
                }
            }
            if self.scopes.has_room(scope, self.max_scope_bytes()) {
                self.scopes.renew(scope, at, self.is_legacy());
            } else {
                self.scopes.renew(&Scope::of_database(scope.database()), at, self.is_legacy());
            }
        }
        self.trim();
    }

    /// Ends the recordings that were not renewed. Returns whether none is left.
    fn expire(&mut self, at: Timestamp) -> bool {
        let ended = self.scopes.expire(at, self.is_legacy());
        self.close_accounts(ended);
        self.scopes.len() == 0
    }

    /// Charges the changes of these accounts to the scopes that still contain them.
    fn close_accounts(&mut self, accounts: Vec<Account>) {
        for account in accounts {
            self.changes.close(account, |key| self.scopes.account_of(key));
        }
    }

    /// Appends a change, which must not be earlier than the last one.
    fn push(&mut self, change: StoredChange) {
        self.checksum = xxh3_64_with_seed(&change.key, self.checksum ^ change.at.0);
        let account = if self.is_legacy() { None } else { self.scopes.account_of(&change.key) };
        self.changes.push(Entry { change, account: Some(account.unwrap_or_default()) });
        self.trim();
    }

    /// Orders the changes of a time that has all of them. Their IDs then do not depend on how the
    /// slots are divided among shards.
    pub(crate) fn complete(&mut self, time: Timestamp) {
        if !self.has_legacy_order() {
            self.changes.sort_by_slot(time);
        }
    }

    /// Removes the changes after a time, so that the caller can add them again in another order.
    fn take_after(&mut self, time: Timestamp) -> Vec<Entry> {
        self.changes.take(time.next(), END_OF_TIME, |_| true)
    }

    /// Appends a change that `take_after` has returned.
    fn push_again(&mut self, entry: Entry) {
        if entry.account.is_some() { self.push(entry.change) } else { self.changes.push(entry) }
    }

    fn trim(&mut self) {
        while self.changes.bytes() > self.max_change_bytes()
            && let Some(dropped) = self.changes.drop_one()
        {
            self.scopes.update_containing(&dropped.key, |recording| recording.drop_change(dropped.at));
        }
        self.trim_backlog(None);
    }

    /// Records a flush of one database or of all. It has no changes of its own, so every earlier
    /// position becomes too old.
    fn flush(&mut self, database: Option<Database>, at: Timestamp) {
        let is_flushed = |key: &[u8]| database.is_none_or(|database| Database::of(key) == database);
        self.scopes.update(|name, recording| {
            if is_flushed(name) {
                recording.drop_change(at);
                recording.lose_change(at);
                self.lost_up_to = self.lost_up_to.max(at);
            }
        });
        self.changes.take(Timestamp::ZERO, END_OF_TIME, |entry| is_flushed(&entry.change.key));
    }

    /// The account of each kept change.
    pub(crate) fn accounts(&self) -> Vec<Account> {
        self.changes.kept().map(|(account, _)| account).collect()
    }

    /// Stands for the whole history in state digests, which are too frequent to encode all of it.
    pub(crate) fn summary(&self) -> Vec<u8> {
        let counts = (self.max_bytes, self.changes.bytes(), self.checksum);
        let encoded = if self.is_legacy() {
            postcard::to_vec(&(&self.scopes, counts))
        } else {
            postcard::to_vec(&(self.scopes.bytes(), counts))
        };
        encoded.expect("encoding to memory cannot fail")
    }
}

/// A decoded history.
#[derive(Debug, Deserialize)]
pub(crate) struct StoredChangeHistory {
    scopes: Scopes,
    max_bytes: u64,
    /// It is counted again.
    _bytes: u64,
    checksum: u64,
    changes: Vec<StoredChange>,
}

impl Serialize for ChangeHistory {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let changes: Vec<&StoredChange> = self.changes.kept().map(|(_, change)| change).collect();
        (&self.scopes, self.max_bytes, self.changes.bytes(), self.checksum, changes).serialize(serializer)
    }
}

impl StoredChangeHistory {
    /// `rules` are those of its shard. Returns `None` if the accounts do not fit the changes.
    pub(crate) fn restore(self, rules: Rules, accounts: Vec<Account>) -> Option<ChangeHistory> {
        let StoredChangeHistory { mut scopes, max_bytes, checksum, changes: stored, .. } = self;
        let accounts = legacy::accounts(rules, accounts, stored.len());
        if accounts.len() != stored.len() {
            return None;
        }
        let mut changes = Changes::default();
        for (change, account) in stored.into_iter().zip(accounts) {
            changes.push(Entry { change, account: Some(account) });
        }
        scopes.restore();
        let lost_up_to = scopes.recordings().map(|it| it.complete_after).max().unwrap_or_default();
        Some(ChangeHistory {
            rules,
            scopes,
            changes,
            max_bytes,
            checksum,
            lost_up_to,
            backlog: Default::default(),
        })
    }
}

#[cfg(debug_assertions)]
impl ChangeHistory {
    /// `last` is the time of the shard's last entry.
    pub(super) fn check_invariants(&self, last: Timestamp) {
        self.scopes.check_invariants();
        self.changes.check_invariants(last);
        assert!(self.changes.bytes() <= self.max_change_bytes(), "the history of changes exceeds its size");
    }
}
