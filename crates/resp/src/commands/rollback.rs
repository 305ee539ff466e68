//! Undoes the changes that a transaction has made to its connection, if it does not commit.
//!
//! Queued commands such as SELECT, CONSISTENCY, CLIENT TRACKING and SUBSCRIBE run before the
//! commit, because the transaction's own reads and writes depend on them. EXEC takes a
//! [`Checkpoint`] first. If they have changed anything, the connection starts no further command
//! until the outcome is known.
//!
//! Invariant: after an EXEC that returns nil or an error, none of these changes remains.

use super::pubsub::subscription_of;
use super::rdb_transfer::SyncOptions;
use crate::connection::rejected::Rejections;
use crate::connection::subscriptions::ClientSubscriptions;
use crate::connection::{Connection, ReplyMode, Session};
use crate::security::users::Account;
use crate::state::client_cache::Mode;
use crate::{RespFrontend, index_of};
use bytes::Bytes;
use node::Core;
use proto::commands::consistency::Consistency;
use proto::commands::{ConnectionCommand, Family, Row, TrackingCommand};
use proto::database::Database;
use proto::ids::{ConnectionId, RequestId};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::resp::Version;
use proto::subscribers::Subscription;
use proto::time::Now;
use std::collections::BTreeSet;
use std::sync::Arc;
use worker::io::Input;

/// The plain values of a session.
#[derive(Debug, PartialEq, Eq)]
struct Settings {
    version: Version,
    is_no_touch: bool,
    name: Bytes,
    library: Bytes,
    library_version: Bytes,
    replies: ReplyMode,
    consistency: Consistency,
    rejections: Rejections,
    database: Database,
    is_feed: bool,
    sync: SyncOptions,
}

impl Settings {
    fn of(session: &Session) -> Settings {
        // Without `..`, so that a new field does not compile until it is handled here. The commands
        // for the last three cannot run in a transaction.
        let Session {
            version,
            is_no_touch,
            ref name,
            ref library,
            ref library_version,
            replies,
            consistency,
            rejections,
            database,
            is_feed,
            sync,
            account: _,
            users_generation: _,
            subscriptions: _,
            transaction: _,
            is_monitor: _,
        } = *session;
        Settings {
            version,
            is_no_touch,
            name: name.clone(),
            library: library.clone(),
            library_version: library_version.clone(),
            replies,
            consistency,
            rejections,
            database,
            is_feed,
            sync,
        }
    }

    fn restore(self, session: &mut Session) {
        session.version = self.version;
        session.is_no_touch = self.is_no_touch;
        session.name = self.name;
        session.library = self.library;
        session.library_version = self.library_version;
        session.replies = self.replies;
        session.consistency = self.consistency;
        session.rejections.database(self.rejections.rejects_database());
        session.database = self.database;
        (session.is_feed, session.sync) = (self.is_feed, self.sync);
    }
}

/// The state of a connection before the queued commands of a transaction.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    settings: Settings,
    account: Option<Arc<Account>>,
    /// `None` if no subscription command is queued.
    subscriptions: Option<ClientSubscriptions>,
    /// `None` if no CLIENT TRACKING is queued, `Some(None)` if tracking was off.
    tracking: Option<Option<Mode>>,
}

impl Checkpoint {
    /// Whether the queued commands have left anything to undo.
    pub(super) fn is_needed(&self, session: &Session) -> bool {
        self.settings != Settings::of(session)
            || self.account.as_ref().map(Arc::as_ptr) != session.account.as_ref().map(Arc::as_ptr)
            || self.subscriptions.is_some()
            || self.tracking.is_some()
    }
}

/// The checkpoint of a submitted EXEC.
#[derive(Debug)]
pub(crate) struct Uncommitted {
    pub(super) checkpoint: Checkpoint,
    /// How many confirmations of subscriptions follow its reply in the pipeline.
    pub(super) confirmations: usize,
}

/// The part of a rollback that needs the core, and waits for the next flush.
#[derive(Debug)]
pub(crate) struct RolledBack {
    connection: ConnectionId,
    /// The subscriptions that were ended or renewed.
    subscriptions: BTreeSet<Subscription>,
}

impl Connection {
    /// If this is the outcome of an EXEC with a checkpoint, releases the checkpoint. Returns it
    /// unless the transaction has committed.
    #[inline]
    pub(crate) fn aborted_exec(&mut self, request: RequestId, outcome: &Outcome) -> Option<Box<Uncommitted>> {
        self.awaited_request().filter(|awaited| *awaited == request)?;
        let exec = self.session_mut().transaction.uncommitted.take()?;
        (!matches!(outcome, Outcome::Done { reply: Reply::Array(_), .. })).then_some(exec)
    }
}

impl RespFrontend {
    /// The state that the queued commands with these rows can change. `None` if there are none.
    pub(super) fn checkpoint<'a>(
        &self,
        connection: &Connection,
        mut rows: impl Iterator<Item = &'a Row> + Clone,
    ) -> Option<Checkpoint> {
        rows.clone().next()?;
        let subscribes = rows.clone().any(|row| matches!(row.family, Family::Subscription(_)));
        let tracks = rows.any(|row| {
            matches!(row.family, Family::Connection(ConnectionCommand::Tracking(TrackingCommand::Tracking)))
        });
        Some(Checkpoint {
            settings: Settings::of(connection.session()),
            account: connection.session().account.clone(),
            subscriptions: subscribes.then(|| connection.session().subscriptions.clone()),
            tracking: tracks.then(|| self.shared.client_caches.mode(connection.id()).cloned()),
        })
    }

    /// Rolls back an EXEC that the core has not committed, before its reply is written.
    pub(crate) fn abort_exec(&mut self, connection: &mut Connection, request: RequestId, exec: Uncommitted) {
        self.roll_back(connection, exec.checkpoint);
        let (version, subscriptions) =
            (connection.session().version, connection.session().subscriptions.clone());
        let expects_pushes = version == Version::Resp3 || !subscriptions.is_empty();
        let mut position = 0;
        connection.pipeline_mut().revise_from(request, version, |message| {
            position += 1;
            let is_subscribed = || subscription_of(message).is_none_or(|to| subscriptions.contains(&to));
            position > exec.confirmations
                && (!matches!(message, Reply::Push(_)) || expects_pushes && is_subscribed())
        });
    }

    /// Returns a connection to a checkpoint.
    pub(super) fn roll_back(&mut self, connection: &mut Connection, checkpoint: Checkpoint) {
        let Checkpoint { settings, account, subscriptions, tracking } = checkpoint;
        let session = connection.session_mut();
        settings.restore(session);
        // Its user was deleted meanwhile, and the connection is closing.
        if session.account.is_none() {
            return;
        }
        session.account = account;
        // The restored user's rules may have changed.
        session.users_generation = 0;
        let mut changed = BTreeSet::new();
        if let Some(before) = subscriptions {
            let after = &session.subscriptions;
            changed.extend(before.without(after).chain(after.without(&before)).cloned());
            session.subscriptions = before;
        }
        match tracking {
            None => {}
            Some(None) => self.stop_tracking(connection.id()),
            Some(Some(mode)) => {
                self.start_tracking(connection.id(), mode);
                // Changes may have been missed under the other options.
                self.shared.client_caches.invalidate_all(connection.id());
            }
        }
        self.rolled_back.push(RolledBack { connection: connection.id(), subscriptions: changed });
    }

    /// Whether [`RespFrontend::finish_rollbacks`] has work.
    #[inline]
    pub(crate) fn has_rollbacks(&self) -> bool {
        !self.rolled_back.is_empty()
    }

    /// Gives the core the restored subscriptions, and checks them against the restored user. Later
    /// commands may have run, so it reads the connection's current state.
    pub(crate) fn finish_rollbacks(&mut self, core: &mut Core, now: Now) {
        for RolledBack { connection: id, subscriptions } in std::mem::take(&mut self.rolled_back) {
            let Some(mut connection) = self.take((index_of(id), id)) else { continue };
            for subscription in subscriptions {
                let is_on = connection.session().subscriptions.contains(&subscription);
                core.step(now, Input::Subscribe { connection: id, subscription, is_on });
            }
            self.reauthorize(&mut connection, core, now);
            self.settle(index_of(id), connection, Ok(()), core, now);
        }
    }
}
