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
use super::tracking::Tracking;
use crate::connection::rejected::Rejections;
use crate::connection::subscriptions::ClientSubscriptions;
use crate::connection::{Connection, ReplyMode, Session};
use crate::security::users::Account;
use crate::state::client_cache::{ClientCaches, Mode};
use bytes::Bytes;
use proto::commands::consistency::Consistency;
use proto::commands::{ConnectionCommand, Family, Row, TrackingCommand};
use proto::ids::{ConnectionId, RequestId};
use proto::peer::subscribers::Subscription;
use proto::request::outcome::Outcome;
use proto::resp::Version;
use proto::values::database::Database;
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The plain values of a session.
#[derive(Debug, PartialEq, Eq)]
struct Settings {
    version: Version,
    is_no_touch: bool,
    is_ordered_by_slot: Option<bool>,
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
            is_ordered_by_slot,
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
            is_ordered_by_slot,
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
        session.is_ordered_by_slot = self.is_ordered_by_slot;
        session.name = self.name;
        session.library = self.library;
        session.library_version = self.library_version;
        session.replies = self.replies;
        session.consistency = self.consistency;
        session.rejections.database(self.rejections.rejects_database());
        session.database = self.database;
        session.is_feed = self.is_feed;
        session.sync = self.sync;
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
    /// The state that the queued commands with these rows can change. `None` if there are none.
    pub(crate) fn take<'a>(
        caches: &ClientCaches,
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
            tracking: tracks.then(|| caches.mode(connection.id()).cloned()),
        })
    }

    /// Whether the queued commands have left anything to undo.
    pub(crate) fn is_needed(&self, session: &Session) -> bool {
        self.settings != Settings::of(session)
            || self.account.as_ref().map(Arc::as_ptr) != session.account.as_ref().map(Arc::as_ptr)
            || self.subscriptions.is_some()
            || self.tracking.is_some()
    }
}

/// The checkpoint of a submitted EXEC.
#[derive(Debug)]
pub(crate) struct Uncommitted {
    pub(crate) checkpoint: Checkpoint,
    /// How many confirmations of subscriptions follow its reply in the pipeline.
    pub(crate) confirmations: usize,
}

/// The part of a rollback that needs the core, and waits for the next flush.
#[derive(Debug)]
pub(crate) struct RolledBack {
    pub(crate) connection: ConnectionId,
    /// The subscriptions that were ended or renewed.
    pub(crate) subscriptions: BTreeSet<Subscription>,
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

/// The connections that were rolled back since the last flush.
#[derive(Debug, Default)]
pub(crate) struct Rollbacks(Vec<RolledBack>);

impl Rollbacks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn take(&mut self) -> Vec<RolledBack> {
        std::mem::take(&mut self.0)
    }

    /// Rolls back an EXEC that the core has not committed, before its reply is written.
    pub(crate) fn abort(
        &mut self,
        connection: &mut Connection,
        request: RequestId,
        exec: Uncommitted,
        tracking: &mut Tracking<'_>,
    ) {
        self.restore(connection, exec.checkpoint, tracking);
        let version = connection.session().version;
        let subscriptions = connection.session().subscriptions.clone();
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
    pub(crate) fn restore(
        &mut self,
        connection: &mut Connection,
        checkpoint: Checkpoint,
        tracking: &mut Tracking<'_>,
    ) {
        let Checkpoint { settings, account, subscriptions, tracking: mode } = checkpoint;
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
        match mode {
            None => {}
            Some(None) => tracking.stop(connection.id()),
            Some(Some(mode)) => tracking.restore(connection.id(), mode),
        }
        self.0.push(RolledBack { connection: connection.id(), subscriptions: changed });
    }
}
