//! Checks logins, and records them and denied commands in `ACL LOG`, the audit log and the metrics.

use super::Account;
use super::backoff::Attempt;
use super::log::Context;
use crate::limits::MAX_LOGIN_WAIT_MS;
use crate::lock::locked;
use crate::security::Security;
use crate::security::audit::{Event, Record};
use core::net::SocketAddr;
use proto::acl::Denial;
use proto::values::printable::escape;
use std::sync::Arc;
use std::time::Duration;

/// Why a login failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginError {
    /// The user is unknown or disabled, or the password is wrong.
    Rejected,
    /// The password was not checked, because of earlier failures.
    TooEarly,
    /// The node does not know the users; see [`super::UsersPhase::Locked`].
    Locked,
}

impl Security {
    /// How much longer a login must wait that has already waited for `waited`.
    pub fn login_delay(
        &self,
        name: &[u8],
        password: &[u8],
        remote: SocketAddr,
        waited: Duration,
    ) -> Duration {
        let known = self.users.table().get(name).cloned();
        let attempt =
            Attempt { address: remote.ip(), user: known.as_ref().map(|found| found.user.name()), password };
        let delay = locked(&self.backoff).delay(&attempt, waited, self.host.mono());
        delay.min(Duration::from_millis(MAX_LOGIN_WAIT_MS).saturating_sub(waited))
    }

    /// Checks a password, and records a failure. `describe` returns the client's line for `ACL
    /// LOG`.
    pub fn log_in(
        &self,
        name: &[u8],
        password: &[u8],
        remote: SocketAddr,
        describe: impl FnOnce() -> String,
    ) -> Result<Arc<Account>, LoginError> {
        let found = self.users.table().get(name).cloned();
        let now = self.host.mono();
        if found.is_none() && self.users.is_locked() {
            return Err(LoginError::Locked);
        }
        let known = found.as_ref().map(|found| found.user.name());
        let mut backoff = locked(&self.backoff);
        let attempt = Attempt { address: remote.ip(), user: known, password };
        if !backoff.delay(&attempt, Duration::MAX, now).is_zero() {
            return Err(LoginError::TooEarly);
        }
        let account = found.clone().filter(|found| self.users.table().accepts(found, password));
        backoff.record(&attempt, account.is_some(), now);
        drop(backoff);
        account.ok_or_else(|| {
            // A name that is no user may be a misplaced password.
            self.login_failed(known.unwrap_or("(unknown)").as_bytes(), "password", remote, describe());
            LoginError::Rejected
        })
    }

    /// Logs a new connection in by the names in its certificate, and records the result.
    pub fn log_in_by_certificate(&self, names: &[String], remote: SocketAddr) -> Option<Arc<Account>> {
        let first = names.first()?;
        if !self.users.table().accepts_certificates() {
            return None;
        }
        let account = self.users.table().named_by(names);
        match &account {
            Some(account) => self.logged_in(account, "certificate", remote),
            None => self.login_failed(first.as_bytes(), "certificate", remote, format!("addr={remote}")),
        }
        account
    }

    /// Records a login. `method` is `password` or `certificate`.
    pub fn logged_in(&self, account: &Account, method: &str, remote: SocketAddr) {
        self.audit.write(|| {
            Record::new(Event::Login, account.user.name(), Some(remote), "auth").with_detail(method)
        });
    }

    fn login_failed(&self, name: &[u8], method: &str, remote: SocketAddr, client: String) {
        let name = String::from_utf8_lossy(&name[..name.len().min(proto::limits::MAX_USER_NAME_BYTES)]);
        self.metrics.security.login_failures.inc();
        self.audit.write(|| {
            Record::new(Event::Login, &name, Some(remote), "auth").with_detail(method).ended("failed")
        });
        locked(&self.users.log).add(
            self.host.wall_ms(),
            ("auth", "AUTH".to_owned()),
            Context::TopLevel,
            &name,
            client,
        );
        if let Some(others) = locked(&self.users.throttle).admit(self.host.mono()) {
            let name = escape(&name);
            tracing::warn!(
                "client {remote} failed to log in as '{name}' by {method} (and {others} earlier failures)"
            );
        }
    }

    /// Records that a client's command was denied. `client` is its line for `ACL LOG`.
    pub fn denied(
        &self,
        user: &str,
        remote: SocketAddr,
        command: &'static str,
        denial: &Denial,
        context: Context,
        client: String,
    ) {
        locked(&self.users.log).add(self.host.wall_ms(), denial.reason_and_object(), context, user, client);
        self.count_denial(user, Some(remote), command, denial);
    }

    /// Records a denial in the metrics and the audit log.
    pub(in crate::security) fn count_denial(
        &self,
        user: &str,
        remote: Option<SocketAddr>,
        command: &'static str,
        denial: &Denial,
    ) {
        self.metrics.security.denied.inc();
        self.audit.write(|| {
            let (reason, object) = denial.reason_and_object();
            Record::new(Event::Denial, user, remote, command)
                .with_detail(&format!("{reason} {object}"))
                .ended("denied")
        });
    }

    /// Records that a client which has not logged in sent a command.
    pub fn denied_anonymous(&self, remote: SocketAddr, command: &'static str) {
        self.audit.write(|| {
            Record::new(Event::Denial, "", Some(remote), command).with_detail("not logged in").ended("denied")
        });
    }
}
