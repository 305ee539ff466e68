//! Logs connections in, by password or by certificate.
//!
//! After repeated failures a login waits for its turn (`security::users`). Its connection runs no
//! command meanwhile.

use crate::connection::Connection;
use crate::security::Security;
use crate::security::users::{Account, DENIED, LOCKED, LoginError};
use bytes::Bytes;
use proto::acl::DEFAULT_USER;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::sync::Arc;

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
const TOO_EARLY: &str = "TRYAGAIN too many failed logins; the password was not checked";

impl Connection {
    /// Makes this the connection's user, and applies its consistency level.
    pub(crate) fn log_in(&mut self, account: Arc<Account>) {
        let before = self.session().account.clone();
        let before = before.as_ref();
        if account.user.level.is_some() || before.is_some_and(|before| before.user.level.is_some()) {
            self.session_mut().consistency.ladder =
                account.user.level.or(self.peer().port.consistency.ladder);
        }
        if before.is_some_and(|before| before.user.name() != account.user.name()) {
            self.session_mut().rejections.database(false);
        }
        self.session_mut().account = Some(account);
        self.follow_login();
    }

    /// Logs in without a command, as a new connection and after RESET. `by_certificate` is the user
    /// that its certificate names.
    pub(crate) fn begin_session(&mut self, by_certificate: Option<Arc<Account>>, security: &Security) {
        // The next command checks that this is still the user's current account.
        self.session_mut().users_generation = 0;
        match by_certificate.or_else(|| security.anonymous(self.peer())) {
            Some(account) => self.log_in(account),
            None => self.follow_login(),
        }
    }
}

/// Checks a user's password. The user that the client's certificate names needs none.
pub(crate) fn authenticate(
    connection: &mut Connection,
    user: &[u8],
    password: &[u8],
    security: &Security,
    now: Mono,
) -> Result<(), Reply> {
    let remote = connection.peer().remote;
    let by_certificate = security.users.table().named_by(connection.peer().certificate.names());
    let by_certificate = by_certificate.filter(|account| account.user.name().as_bytes() == user);
    let may_be_open = by_certificate.is_some() || security.admits_open_login(remote.ip());
    let account = match by_certificate {
        Some(account) if password.is_empty() => {
            security.logged_in(&account, "certificate", remote);
            account
        }
        _ => match security.log_in(user, password, remote, || connection.describe(now)) {
            Ok(account) if account.user.is_open() && !may_be_open => {
                security.denied_anonymous(remote, "auth");
                return Err(Reply::error(DENIED));
            }
            Ok(account) => {
                security.logged_in(&account, "password", remote);
                account
            }
            Err(LoginError::Rejected) => return Err(Reply::error(WRONG_PASSWORD)),
            Err(LoginError::Locked) => return Err(Reply::error(LOCKED)),
            Err(LoginError::TooEarly) => return Err(Reply::error(TOO_EARLY)),
        },
    };
    connection.log_in(account);
    // Its subscriptions must be checked for the new user.
    connection.session_mut().users_generation = 0;
    Ok(())
}

/// The user and the password in AUTH or HELLO.
pub(crate) fn credentials(argv: &[Bytes]) -> Option<(&[u8], &[u8])> {
    match argv {
        [name, password] if name.eq_ignore_ascii_case(b"auth") => Some((DEFAULT_USER.as_bytes(), password)),
        _ => argv
            .windows(3)
            .find(|words| words[0].eq_ignore_ascii_case(b"auth"))
            .map(|words| (&words[1][..], &words[2][..])),
    }
}
