//! Logs connections in, by password or by certificate.
//!
//! After repeated failures a login waits for its turn (`security::users`). Its connection runs no
//! command meanwhile.

use crate::connection::{Connection, ParsedCommand, Progress};
use crate::security::Security;
use crate::security::users::{Account, LOCKED, LoginError};
use crate::state::context::Context;
use crate::{RespFrontend, index_of};
use bytes::Bytes;
use node::Core;
use proto::acl::DEFAULT_USER;
use proto::reply::Reply;
use proto::time::Now;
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
        match by_certificate.or_else(|| security.users.table().anonymous(self.peer().certificate.names())) {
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
    context: &Context<'_>,
) -> Result<(), Reply> {
    let (security, remote) = (&context.shared.security, connection.peer().remote);
    let by_certificate = security.users.table().named_by(connection.peer().certificate.names());
    let account = match by_certificate
        .filter(|account| password.is_empty() && account.user.name().as_bytes() == user)
    {
        Some(account) => {
            security.logged_in(&account, "certificate", remote);
            account
        }
        None => match security.log_in(user, password, remote, || connection.describe(context.now.mono)) {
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
fn credentials(argv: &[Bytes]) -> Option<(&[u8], &[u8])> {
    match argv {
        [name, password] if name.eq_ignore_ascii_case(b"auth") => Some((DEFAULT_USER.as_bytes(), password)),
        _ => argv
            .windows(3)
            .find(|words| words[0].eq_ignore_ascii_case(b"auth"))
            .map(|words| (&words[1][..], &words[2][..])),
    }
}

impl RespFrontend {
    /// Puts AUTH or HELLO back if its login must wait. Otherwise returns it.
    pub(crate) fn delay_login(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        now: Now,
    ) -> Option<ParsedCommand> {
        let since =
            if let Some(Progress::Delayed(since)) = head.progress.as_deref() { *since } else { now.mono };
        let security = &self.shared.security;
        let delay = credentials(&head.argv).map(|(user, password)| {
            security.login_delay(user, password, connection.peer().remote, now.mono - since)
        });
        // A client that has disconnected gets its error at once, and frees its connection.
        let Some(delay) = delay.filter(|delay| !delay.is_zero() && !connection.is_disconnected()) else {
            return Some(head);
        };
        connection.put_back(ParsedCommand { progress: Some(Box::new(Progress::Delayed(since))), ..head });
        connection.park();
        self.delayed_logins.insert((now.mono + delay, (index_of(connection.id()), connection.id())));
        None
    }

    /// Lets the logins whose delay is over try again.
    pub(crate) fn resume_logins(&mut self, core: &mut Core, now: Now) {
        while self.delayed_logins.first().is_some_and(|(until, _)| *until <= now.mono)
            && let Some((_, ticket)) = self.delayed_logins.pop_first()
        {
            if let Some(mut connection) = self.take(ticket) {
                connection.unpark();
                self.settle(ticket.0, connection, Ok(()), core, now);
            }
        }
    }
}
