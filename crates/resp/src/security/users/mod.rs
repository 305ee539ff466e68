//! The users of this node, and their logins.
//!
//! The table has the cluster's stored users and those from the node's options: `default` until the
//! cluster stores it, and `admin`. The password of the options also replaces a stored `nopass` of
//! `default`, so a node with that option is never open.
//!
//! The first worker replaces the table when the metadata changes, before the node announces that it
//! has the change. Every command compares the table's generation with its connection's, so no
//! thread runs one under older rules.
//!
//! * `account`: one user. `logins`: checks and records logins and denials.
//! * `backoff`: delays repeated failed logins. `log`: `ACL LOG`.
//! * `open`: keeps other machines from being a user without a password.

mod account;
pub(super) mod backoff;
pub(crate) mod log;
mod logins;
mod open;

pub use account::Account;
pub use logins::LoginError;
pub use open::DENIED;

use super::{ClientAuth, Security};
use crate::lock::{Mutex, locked};
use crate::support::Throttle;
pub(crate) use account::is_administrator;
use account::trimmed;
use log::AclLog;
use metadata::users::Users;
use proto::acl::{DEFAULT_USER, User};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

/// The user of `--admin-password-file`.
pub(crate) const ADMIN_USER: &str = "admin";

/// All users at one time.
#[derive(Debug)]
pub struct UserTable {
    /// Rises with every change.
    pub generation: u64,
    accounts: BTreeMap<String, Arc<Account>>,
    stored: Arc<Users>,
    /// The accounts that are disabled on this node only.
    blocked: BTreeSet<String>,
    client_auth: ClientAuth,
}

impl UserTable {
    /// The user with this name.
    pub fn get(&self, name: &[u8]) -> Option<&Arc<Account>> {
        self.accounts.get(std::str::from_utf8(name).ok()?)
    }

    /// In the order of their names.
    pub(crate) fn accounts(&self) -> impl Iterator<Item = &Arc<Account>> {
        self.accounts.values()
    }

    /// The current rules of a logged-in user; `None` if it was deleted, or its logins were ended.
    pub fn successor(&self, account: &Account) -> Option<Arc<Account>> {
        let now = self.accounts.get(account.user.name())?;
        ((now.created, now.logins_since) == (account.created, account.logins_since)).then(|| now.clone())
    }

    /// The user of a client that has not logged in, if there is one. `certificate` has the names in
    /// its certificate. That of a disabled user must not gain the rights of `default`.
    pub fn anonymous(&self, certificate: &[String]) -> Option<Arc<Account>> {
        let is_disabled = |name| self.accounts.get(name).is_some_and(|found| !found.user.is_enabled);
        let is_allowed = self.client_auth == ClientAuth::Optional && !certificate.iter().any(is_disabled);
        self.accounts.get(DEFAULT_USER).filter(|default| is_allowed && default.user.is_open()).cloned()
    }

    /// Whether clients need not log in.
    pub fn is_open(&self) -> bool {
        self.anonymous(&[]).is_some()
    }

    /// Whether a password logs a user in. With required certificates, `nopass` accepts none.
    fn accepts(&self, account: &Account, password: &[u8]) -> bool {
        account.accepts(password) && (self.client_auth == ClientAuth::Optional || !account.user.is_open())
    }

    /// Whether a certificate can log its connection in.
    pub(crate) fn accepts_certificates(&self) -> bool {
        self.client_auth != ClientAuth::CertificateAndPassword
    }

    /// Whether a user has any way to log in. `has_client_ca`: the node verifies certificates.
    pub(crate) fn admits(&self, user: &User, has_client_ca: bool) -> bool {
        has_client_ca && self.accepts_certificates()
            || user.is_open() && self.client_auth == ClientAuth::Optional
            || user.password_hashes().next().is_some()
    }

    /// The number of enabled users that accept any password.
    pub fn count_open(&self) -> usize {
        self.accounts().filter(|account| account.user.is_open()).count()
    }

    /// Whether every enabled user may change the users.
    pub fn has_only_administrators(&self) -> bool {
        self.accounts().all(|account| !account.user.is_enabled || is_administrator(&account.user))
    }

    /// Whether the cluster stores any user.
    pub fn stores_any(&self) -> bool {
        !self.stored.by_name.is_empty()
    }

    /// The first enabled user among the names in a client certificate. The `admin` of the options
    /// always needs its password, because no command can revoke it.
    pub fn named_by(&self, certificate: &[String]) -> Option<Arc<Account>> {
        if !self.accepts_certificates() {
            return None;
        }
        certificate
            .iter()
            .filter_map(|name| self.accounts.get(name))
            .find(|found| found.user.is_enabled && (found.created > 0 || found.user.name() == DEFAULT_USER))
            .cloned()
    }
}

/// The current table, with the state of logins.
#[derive(Debug)]
pub struct NodeUsers {
    /// The default user according to the options.
    pub(crate) default: User,
    admin: Option<User>,
    generation: AtomicU64,
    table: Mutex<Arc<UserTable>>,
    /// The users of `QUARTET BLOCK`: existing ones, so at most `MAX_USERS`. The lock also
    /// serializes changes of the table.
    blocked: Mutex<BTreeSet<String>>,
    /// The generation of the latest table with a revocation that arrived late.
    late_generation: AtomicU64,
    phase: AtomicU8,
    throttle: Mutex<Throttle>,
    pub(crate) log: Mutex<AclLog>,
}

/// How far a starting node is in learning the cluster's users. Until then the table has only the
/// users of the options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsersPhase {
    /// The node has no cluster yet, or is reading its data directory.
    Starting,
    /// It is asking the other nodes for changes. Clients wait.
    Awaited,
    /// It is asking the other nodes for changes, and its own copy is damaged. Only `admin` may log
    /// in.
    Locked,
    /// It has the cluster's users.
    Loaded,
}

/// The error for clients of a node whose users are locked.
pub const LOCKED: &str = "LOADING this node is waiting for the cluster's users from the other nodes";

impl NodeUsers {
    /// The users of a node's options: `default`, and `admin` if it has a password.
    pub fn new(password: Option<&[u8]>, admin_password: Option<&[u8]>, client_auth: ClientAuth) -> NodeUsers {
        let empty = UserTable {
            generation: 0,
            accounts: BTreeMap::new(),
            stored: Arc::default(),
            blocked: BTreeSet::new(),
            client_auth,
        };
        let users = NodeUsers {
            default: User::unrestricted(DEFAULT_USER, password.map(trimmed)),
            admin: admin_password.map(|password| User::unrestricted(ADMIN_USER, Some(password))),
            generation: AtomicU64::new(0),
            table: Mutex::new(Arc::new(empty)),
            blocked: Mutex::default(),
            late_generation: AtomicU64::new(0),
            phase: AtomicU8::new(UsersPhase::Starting as u8),
            throttle: Mutex::default(),
            log: Mutex::default(),
        };
        users.replace(Some(&Arc::default()), false);
        users
    }

    /// The generation of the current table.
    #[inline]
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// The current table.
    pub fn table(&self) -> Arc<UserTable> {
        locked(&self.table).clone()
    }

    /// How far the node is in learning the cluster's users.
    #[inline]
    pub fn phase(&self) -> UsersPhase {
        let all = [UsersPhase::Starting, UsersPhase::Awaited, UsersPhase::Locked, UsersPhase::Loaded];
        all[usize::from(self.phase.load(Ordering::Acquire))]
    }

    /// Whether the phase is [`UsersPhase::Locked`].
    pub fn is_locked(&self) -> bool {
        self.phase() == UsersPhase::Locked
    }

    /// Begins [`UsersPhase::Awaited`], unless the users are locked.
    pub(crate) fn await_metadata(&self) {
        if !self.is_locked() {
            self.phase.store(UsersPhase::Awaited as u8, Ordering::Release);
        }
    }

    /// Begins [`UsersPhase::Locked`]. The node would otherwise fall back to its options, which may
    /// have no password.
    pub fn lock(&self) {
        tracing::warn!(
            "the file `directory` is damaged; clients are rejected until another node has supplied the cluster metadata"
        );
        self.phase.store(UsersPhase::Locked as u8, Ordering::Release);
        self.replace(None, false);
    }

    /// Whether clients can log in as `default`, but not with the password of the options.
    pub fn ignores_password_file(&self) -> bool {
        let table = self.table();
        let Some(current) = table.accounts.get(DEFAULT_USER).filter(|it| it.user.is_enabled) else {
            return false;
        };
        self.default.password_hashes().any(|own| current.user.password_hashes().all(|hash| hash != own))
    }

    /// Whether this is a user from the node's options that no command can change.
    pub(crate) fn is_fixed(&self, name: &str) -> bool {
        self.admin.is_some() && name == ADMIN_USER
    }

    /// Whether a request that was authorized in this generation may have been made after its user
    /// was revoked.
    pub fn has_missed_revocation_since(&self, generation: u64) -> bool {
        generation < self.late_generation.load(Ordering::Acquire)
    }

    /// Disables a user on this node, or undoes that. Returns whether anything has changed.
    pub(crate) fn set_blocked(&self, name: &str, is_blocked: bool) -> bool {
        let mut blocked = locked(&self.blocked);
        let has_changed = if is_blocked { blocked.insert(name.to_owned()) } else { blocked.remove(name) };
        if has_changed {
            self.rebuild(Some(&self.table().stored), &blocked, false);
        }
        has_changed
    }

    /// Makes every connection check its login again.
    pub fn recheck_connections(&self) {
        let blocked = locked(&self.blocked);
        self.rebuild((!self.is_locked()).then_some(&self.table().stored), &blocked, false);
    }

    /// A user as the cluster has it, whether or not this node blocks it.
    pub(crate) fn unblocked(&self, table: &UserTable, account: &Account) -> User {
        let name = account.user.name();
        if table.blocked.contains(name) { self.user(name, &table.stored) } else { account.user.clone() }
    }

    /// The user that results from the stored rules and the options. Only `default` may be missing
    /// from `stored`.
    fn user(&self, name: &str, stored: &Users) -> User {
        let Some(found) = stored.by_name.get(name) else { return self.default.clone() };
        let user = User::stored(name, &found.rules.0);
        if name == DEFAULT_USER { user.with_fallback_passwords(&self.default) } else { user }
    }

    /// The users of `QUARTET BLOCK`.
    pub fn blocked(&self) -> Vec<String> {
        locked(&self.blocked).iter().cloned().collect()
    }

    /// Adopts the cluster's users. A block ends when its user changes there.
    fn replace(&self, known: Option<&Arc<Users>>, is_late: bool) {
        let mut blocked = locked(&self.blocked);
        let before = self.table();
        blocked
            .retain(|name| known.is_some_and(|now| now.by_name.get(name) == before.stored.by_name.get(name)));
        self.rebuild(known, &blocked, is_late);
    }

    /// Builds the next table, which has only `admin` if the users are unknown. Unchanged users keep
    /// their accounts. After a late change, clients may have logged in with revoked credentials, so
    /// the logins of such users end.
    fn rebuild(&self, known: Option<&Arc<Users>>, blocked: &BTreeSet<String>, is_late: bool) {
        let before = self.table();
        let stored = known.cloned().unwrap_or_default();
        let generation = before.generation + 1;
        let account_of = |name: &str| {
            let old = before.accounts.get(name);
            let rules = stored.by_name.get(name);
            let is_blocked = blocked.contains(name);
            let is_unchanged =
                before.stored.by_name.get(name) == rules && before.blocked.contains(name) == is_blocked;
            if is_unchanged && let Some(old) = old {
                return old.clone();
            }
            let mut user = self.user(name, &stored);
            user.is_enabled &= !is_blocked;
            let is_logged_out = |old: &Account| is_blocked || is_late && old.loses_a_login_to(&user);
            let logins_since =
                old.filter(|old| !is_logged_out(old)).map_or(generation, |old| old.logins_since);
            // Storing the default user does not make it another user.
            let created = if name == DEFAULT_USER { 0 } else { rules.map_or(0, |it| it.created) };
            Account::new(user, created, logins_since)
        };
        let mut accounts = BTreeMap::new();
        if known.is_some() {
            for name in stored.by_name.keys().map(String::as_str).chain([DEFAULT_USER]) {
                accounts.insert(name.to_owned(), account_of(name));
            }
        }
        accounts.extend(self.admin.clone().map(|admin| (ADMIN_USER.to_owned(), Account::new(admin, 0, 0))));
        let blocked = blocked.clone();
        let client_auth = before.client_auth;
        *locked(&self.table) = Arc::new(UserTable { generation, accounts, stored, blocked, client_auth });
        if is_late {
            self.late_generation.store(generation, Ordering::Release);
        }
        self.generation.store(generation, Ordering::Release);
    }
}

impl Security {
    /// Adopts the cluster's users for the first time, and lets clients in.
    pub(crate) fn load_users(&self, stored: &Arc<Users>) {
        self.users.replace(Some(stored), false);
        self.users.phase.store(UsersPhase::Loaded as u8, Ordering::Release);
        self.warn_if_open();
        if self.users.ignores_password_file() {
            tracing::info!(
                "ignoring --requirepass-file: the cluster stores other passwords for the user `default`; change them with ACL SETUSER"
            );
        }
    }

    /// Adopts later changes. `is_late`: the node was out of touch when the latest revocation
    /// arrived.
    pub(crate) fn follow_users(&self, stored: &Arc<Users>, is_late: bool) {
        let before = self.users.table();
        if self.users.phase() == UsersPhase::Loaded && before.stored != *stored {
            self.users.replace(Some(stored), is_late && before.stored.may_be_revoked_by(stored));
            if !before.is_open() {
                self.warn_if_open();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_line_breaks_of_the_default_password_are_ignored() {
        let table = NodeUsers::new(Some(b"open sesame"), Some(b"root"), ClientAuth::Optional).table();
        let accepts = |name: &str, password: &[u8]| table.get(name.as_bytes()).expect(name).accepts(password);
        assert!(accepts("default", b"open sesame") && accepts("default", b"open sesame\r\n"));
        for wrong in [&b"open sesame "[..], b"\nopen sesame", b"\n", b"", b"root"] {
            assert!(!accepts("default", wrong));
        }
        assert!(accepts("admin", b"root") && !table.is_open());
    }
}
