//! A user as this node has it: its rules, and what tells its logins from earlier ones.

use bytes::Bytes;
use proto::acl::{DEFAULT_USER, User, scope_request_id};
use proto::commands::resolve;
use proto::request::command::{Command, Request};
use proto::values::database::Database;
use std::sync::Arc;

/// A user of this node.
#[derive(Debug)]
pub struct Account {
    /// Its name and rules.
    pub user: User,
    /// Whether it needs no checks.
    pub is_unrestricted: bool,
    /// Distinguishes it from a deleted user of the same name.
    pub(super) created: u64,
    /// The generation of the table that last ended all its logins.
    pub(super) logins_since: u64,
}

impl Account {
    pub(super) fn new(user: User, created: u64, logins_since: u64) -> Arc<Account> {
        Arc::new(Account { is_unrestricted: user.rights.is_unrestricted(), user, created, logins_since })
    }

    /// Whether a login that this account accepts would fail for `later`.
    pub(super) fn loses_a_login_to(&self, later: &User) -> bool {
        let is_kept = |own: String| later.password_hashes().any(|hash| hash == own);
        let keeps_passwords = !self.user.is_open() && self.user.password_hashes().all(is_kept);
        self.user.is_enabled && !(later.is_enabled && (later.is_open() || keeps_passwords))
    }

    /// Makes a request this user's: its request ID, and its scripts.
    #[inline]
    pub fn sign(&self, request: &mut Request) {
        if let Some(id) = &mut request.client {
            scope_request_id(self.user.name(), id);
        }
        let commands = match &mut request.command {
            Command::Transaction { commands, .. } => &mut commands[..],
            script @ Command::Script(_) => std::slice::from_mut(script),
            _ => return,
        };
        // Without restrictions, the rights only name the user for the audit log.
        if self.is_unrestricted && self.user.name() == DEFAULT_USER {
            return;
        }
        for command in commands {
            // The node's own scripts maintain the stored scripts and functions.
            if let Command::Script(script) = command
                && script.database != Database::SCRIPTS
            {
                script.rights = Some(self.user.rights.clone());
            }
        }
    }

    /// The default password may come from a file. The node strips its line break, and clients that
    /// read the same file may send it.
    pub(super) fn accepts(&self, password: &[u8]) -> bool {
        self.user.accepts(password)
            || self.user.name() == DEFAULT_USER && self.user.accepts(trimmed(password))
    }
}

/// Whether a user may replace all users.
pub(crate) fn is_administrator(user: &User) -> bool {
    let argv = ["QUARTET", "USERS", ""].map(Bytes::from);
    let row = resolve(&argv).expect("it is in the table");
    user.rights.check(row, &argv, Database::MAIN).is_ok()
}

pub(super) fn trimmed(password: &[u8]) -> &[u8] {
    let last = password.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
    &password[..last.map_or(0, |last| last + 1)]
}
