//! A history in snapshots and state digests.
//!
//! The encoding is that of protocol 13. A shard with a quota stores the changes' accounts apart
//! from it, at the end of its tables.

use super::changes::{Account, Changes, Entry};
use super::scopes::Scopes;
use super::{ChangeHistory, Rules};
use proto::watch::StoredChange;
use serde::{Deserialize, Serialize, Serializer};

/// A decoded history.
#[derive(Debug, Deserialize)]
pub(crate) struct StoredHistory {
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

impl ChangeHistory {
    /// The account of each kept change.
    pub(crate) fn accounts(&self) -> Vec<Account> {
        self.changes.kept().map(|(account, _)| account).collect()
    }

    /// Stands for the whole history in state digests, which are too frequent to encode all of it.
    pub(crate) fn summary(&self) -> Vec<u8> {
        let counts = (self.max_bytes, self.changes.bytes(), self.checksum);
        let encoded = match self.rules {
            Rules::OneQueue => postcard::to_stdvec(&(&self.scopes, counts)),
            Rules::Accounts => postcard::to_stdvec(&(self.scopes.bytes(), counts)),
        };
        encoded.expect("encoding to memory cannot fail")
    }
}

impl StoredHistory {
    /// `accounts` is `None` in a shard without a quota. Returns `None` if they do not fit the
    /// changes.
    pub(crate) fn restore(self, accounts: Option<Vec<Account>>) -> Option<ChangeHistory> {
        let StoredHistory { mut scopes, max_bytes, checksum, changes: stored, .. } = self;
        let rules = if accounts.is_some() { Rules::Accounts } else { Rules::OneQueue };
        let accounts = accounts.unwrap_or_else(|| vec![Account::default(); stored.len()]);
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
