//! The cluster's users: each is a name and its ACL rules, with passwords only as hashes.
//!
//! A change names the revision that it was computed from, and applies only to that revision. So a
//! delayed or repeated change cannot bring back a deleted user or an old password. `proposal` turns
//! a client's command into such changes.
//!
//! Invariant: applying a change does not parse its rules, so all releases reach the same state.

mod proposal;

pub use proposal::{Difference, Edit, Progress, Proposal};

use crate::change::{ChangeOutcome, Rejection};
use crate::limits::{MAX_RECENT_USER_CHANGES, MAX_USERS_BYTES};
use proto::limits::MAX_USERS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// The stored users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Users {
    /// The number of changes so far.
    pub revision: u64,
    /// `default` is here only once a command has changed it.
    pub by_name: BTreeMap<String, StoredUser>,
    /// The IDs of the latest changes, oldest first.
    recent: VecDeque<u64>,
}

/// One stored user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredUser {
    /// The revision that created it. It distinguishes the user from a deleted one of that name.
    pub created: u64,
    /// Its rules.
    pub rules: Rules,
}

/// The rules of `proto::acl::User::rules`. They are never printed, because they contain hashes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rules(pub Vec<String>);

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Rules(…)")
    }
}

/// An atomic change of some users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserChange {
    /// The revision to which it applies.
    pub revision: u64,
    /// Random, so that the proposer recognizes its change.
    pub id: u64,
    /// The new rules of each user, or `None` to delete it.
    pub users: BTreeMap<String, Option<Rules>>,
}

impl Users {
    pub(crate) fn apply(&mut self, change: &UserChange) -> ChangeOutcome {
        if change.revision != self.revision {
            return if self.change_after(change.revision) == Some(change.id) {
                ChangeOutcome::Unchanged
            } else {
                ChangeOutcome::Rejected(Rejection::UsersChanged)
            };
        }
        let mut next = self.clone();
        next.revision += 1;
        for (name, rules) in &change.users {
            let created = next.by_name.remove(name).map_or(next.revision, |user| user.created);
            next.by_name.extend(rules.clone().map(|rules| (name.clone(), StoredUser { created, rules })));
        }
        next.recent.push_back(change.id);
        if next.recent.len() > MAX_RECENT_USER_CHANGES {
            next.recent.pop_front();
        }
        if !next.is_within_limits() {
            return ChangeOutcome::Rejected(Rejection::TooManyUsers);
        }
        *self = next;
        ChangeOutcome::Applied
    }

    /// The ID of the change that was applied to this revision, if it is recent.
    fn change_after(&self, revision: u64) -> Option<u64> {
        let age = usize::try_from(self.revision.checked_sub(revision)?).ok()?;
        self.recent.get(self.recent.len().checked_sub(age)?).copied()
    }

    pub(crate) fn is_within_limits(&self) -> bool {
        let bytes = |(name, user): (&String, &StoredUser)| {
            name.len() + user.rules.0.iter().map(|rule| rule.len() + 1).sum::<usize>()
        };
        self.by_name.len() <= MAX_USERS && self.by_name.iter().map(bytes).sum::<usize>() <= MAX_USERS_BYTES
    }

    /// Whether `later` has changed or deleted one of these users. Only such a change can take a
    /// permission away.
    pub fn may_be_revoked_by(&self, later: &Users) -> bool {
        let mut names = self.by_name.keys().map(String::as_str).chain([proto::acl::DEFAULT_USER]);
        names.any(|name| self.by_name.get(name) != later.by_name.get(name))
    }

    /// The rules of each user, for a backup.
    pub fn rules(&self) -> BTreeMap<String, Rules> {
        self.by_name.iter().map(|(name, user)| (name.clone(), user.rules.clone())).collect()
    }

    /// Whether the connections of some user start with a ladder that has this level.
    pub fn start_with(&self, level: proto::request::level::Level) -> bool {
        let rules = self.by_name.values().flat_map(|user| &user.rules.0);
        let ladders = rules.filter_map(|rule| rule.strip_prefix("level="));
        ladders
            .filter_map(|text| proto::request::level::Ladder::parse(text.as_bytes()).ok())
            .any(|it| it.has(level))
    }
}
