//! Enforces the permissions of users on Redis connections. `proto::acl` makes the decisions.
//!
//! * This file: checks commands, and what a connection may keep when its permissions change.
//! * `login`: AUTH, and its delay after failures. `audit`: the outcomes of audited commands.
//!
//! Invariant: a connection takes the newest users before each command, and an idle one before the
//! next message is delivered to it.

pub(super) mod audit;
pub(super) mod login;

use crate::Host;
use crate::connection::Connection;
use crate::connection::pipeline::{HiddenKeys, ReplyTransform};
use crate::lock::locked;
use crate::security::Security;
use crate::security::users::log::Context;
use crate::security::users::{Account, DENIED, LOCKED};
use crate::state::client_cache::ClientCaches;
use bytes::Bytes;
use proto::acl::{Denial, Rights};
use proto::commands::{ConnectionCommand, Family, Row, TransactionCommand, inner_command, resolve};
use proto::time::Now;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::watch::{WatchRequest, WatchTarget};
use std::sync::Arc;

impl Connection {
    /// The permissions of its user, unless everything is allowed.
    #[inline]
    pub(crate) fn restrictions(&self) -> Option<&Arc<Rights>> {
        self.session()
            .account
            .as_ref()
            .filter(|account| !account.is_unrestricted)
            .map(|account| &account.user.rights)
    }

    /// The name of its user; empty if it has not logged in.
    pub(crate) fn user(&self) -> &str {
        self.session().account.as_ref().map_or("", |account| account.user.name())
    }

    /// Limits a watch to the keys that its user may read.
    pub(super) fn restrict_watch(&self, watch: &mut WatchRequest, row: &Row, argv: &[Bytes]) {
        let Some(rights) = self.restrictions() else { return };
        watch.rights = rights.for_watch(row, argv, self.session().database);
        if let (None, Ok(streams)) = (&watch.rights, &watch.streams) {
            watch.streams =
                Err(Denial::Key(String::from_utf8_lossy(&streams[0].name).into_owned()).reply(rights.user()));
        }
        if rights.check(row, argv, self.session().database).is_err() {
            watch.stored = None;
        }
    }

    /// Hides the keys that its user may not read from the reply to this command, after `first`.
    #[inline]
    pub(super) fn hiding_keys(&self, row: &'static Row, first: ReplyTransform) -> ReplyTransform {
        let rights = match self.restrictions() {
            Some(rights) if row.lists_keys() => rights,
            _ => return first,
        };
        let listings = vec![(None, row, self.session().database)];
        ReplyTransform::HideKeys(Box::new(HiddenKeys { rights: rights.clone(), listings, first }))
    }
}

/// The error of an EXEC that was denied, itself or in one of its commands.
pub(super) fn exec_aborted(denied: Reply) -> Reply {
    match denied {
        Reply::Error(why) => Reply::error(format!("EXECABORT Transaction discarded because of: {why}")),
        other => other,
    }
}

/// The error for a command that the connection may not run.
#[inline]
pub(crate) fn authorize(
    security: &Security,
    connection: &mut Connection,
    row: &Row,
    argv: &[Bytes],
    now: Now,
) -> Option<Reply> {
    match &connection.session().account {
        Some(account) if account.is_unrestricted => None,
        Some(_) => authorize_restricted(security, connection, row, argv, now),
        None if row.flags.contains(&"no_auth") => None,
        None if security.users.is_locked() => Some(Reply::error(LOCKED)),
        None => {
            security.denied_anonymous(connection.peer().remote, row.name);
            let is_denied = security.denies_anonymous(connection.peer());
            Some(Reply::error(if is_denied { DENIED } else { "NOAUTH Authentication required." }))
        }
    }
}

fn authorize_restricted(
    security: &Security,
    connection: &mut Connection,
    row: &Row,
    argv: &[Bytes],
    now: Now,
) -> Option<Reply> {
    let transaction = &connection.session().transaction;
    let is_in_multi = transaction.is_open();
    let (database, context) = if is_in_multi {
        (transaction.database(), Context::Transaction)
    } else {
        (connection.session().database, Context::TopLevel)
    };
    let error = check(security, connection, row, argv, database, context, now).err()?;
    match row.family {
        Family::Transaction(TransactionCommand::Exec) if is_in_multi => {
            connection.session_mut().transaction = Default::default();
            return Some(exec_aborted(error));
        }
        Family::Connection(ConnectionCommand::Select)
            if !is_in_multi && argv[1] != database.number().to_string() =>
        {
            // The following commands were meant for another database.
            connection.session_mut().rejections.database(true)
        }
        _ => {}
    }
    Some(error)
}

/// Checks a command, and records a denial.
pub(crate) fn check(
    security: &Security,
    connection: &Connection,
    row: &Row,
    argv: &[Bytes],
    database: Database,
    context: Context,
    now: Now,
) -> Result<(), Reply> {
    let Some(rights) = connection.restrictions() else { return Ok(()) };
    let checked = rights.check(row, argv, database);
    // A transaction reads stored keys only.
    if checked.is_err()
        && matches!(context, Context::TopLevel)
        && rights.for_watch(row, argv, database).is_some()
    {
        return Ok(());
    }
    checked.map_err(|denial| {
        let client = connection.describe(now.mono);
        let inner =
            matches!(row.family, Family::Wrapper).then(|| resolve(inner_command(argv)?).ok()).flatten();
        security.denied(
            rights.user(),
            connection.peer().remote,
            inner.unwrap_or(row).name,
            &denial,
            context,
            client,
        );
        denial.reply(rights.user())
    })
}

/// Whether a connection may still receive what it has asked for, if it had this account.
pub(crate) fn may_keep_messages(caches: &ClientCaches, connection: &Connection, account: &Account) -> bool {
    let rights = &account.user.rights;
    let monitor = [Bytes::from_static(b"MONITOR")];
    let may_monitor =
        || resolve(&monitor).is_ok_and(|row| rights.check(row, &monitor, Database::MAIN).is_ok());
    let tracking = caches.mode(connection.id());
    let prefixes = tracking.and_then(|mode| mode.prefixes.as_ref());
    // Its cache may hold keys that it may no longer read. A client empties it on disconnection.
    let is_unchanged =
        connection.session().account.as_ref().is_some_and(|before| before.user.rights == *rights);
    let may_cache = is_unchanged || tracking.is_none() || prefixes.is_some();
    account.is_unrestricted
        || connection
            .session()
            .subscriptions
            .iter()
            .all(|subscription| rights.allows_subscription(subscription))
            && prefixes.into_iter().flatten().all(|prefix| rights.allows_tracking(prefix))
            && may_cache
            && (!connection.session().is_monitor || may_monitor())
}

/// A blocked watch filters changes by the rights that it began with, so it ends when they change.
pub(crate) fn check_blocked_watch(argv: &[Bytes], has_other_rights: bool) -> Result<(), Reply> {
    if has_other_rights && argv.iter().any(|word| WatchTarget::of_stream(word).is_some()) {
        return Err(Reply::error("TRYAGAIN this user's permissions have changed; resume from the same ID"));
    }
    Ok(())
}

/// Adds the denial that ended a script to `ACL LOG`. The script may have run on another node.
pub(super) fn log_script_error(
    security: &Security,
    host: &dyn Host,
    connection: &Connection,
    error: &str,
    now: proto::time::Mono,
) {
    if let Some((rights, denial)) = connection.restrictions().zip(Denial::in_script_error(error)) {
        let client = connection.describe(now);
        locked(&security.users.log).add(
            host.wall_ms(),
            denial.reason_and_object(),
            Context::Script,
            rights.user(),
            client,
        );
    }
}
