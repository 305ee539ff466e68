//! The state that a client's commands set for its later ones.

use super::rejected::Rejections;
use super::subscriptions::ClientSubscriptions;
use crate::commands::rdb_transfer::SyncOptions;
use crate::commands::transactions::Transaction;
use crate::security::users::Account;
use bytes::Bytes;
use proto::commands::consistency::Consistency;
use proto::resp::Version;
use proto::values::database::Database;
use std::sync::Arc;

/// The mode set by CLIENT REPLY.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    /// Reply to every command.
    #[default]
    On,
    /// Reply to no command.
    Off,
    /// Skip the reply to the next command.
    SkipNext,
}

/// A client's settings, from its own commands or from its port.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// The protocol version.
    pub version: Version,
    /// Its user; `None` until it has logged in, if it must.
    pub account: Option<Arc<Account>>,
    /// The generation of the users that `account` is from; 0 if it must be checked.
    pub users_generation: u64,
    /// CLIENT NO-TOUCH.
    pub is_no_touch: bool,
    /// CLIENT ORDER, if it has sent that.
    pub is_ordered_by_slot: Option<bool>,
    /// CLIENT SETNAME.
    pub name: Bytes,
    /// CLIENT SETINFO LIB-NAME.
    pub library: Bytes,
    /// CLIENT SETINFO LIB-VER.
    pub library_version: Bytes,
    /// CLIENT REPLY.
    pub replies: ReplyMode,
    /// CONSISTENCY, or the settings of its port.
    pub consistency: Consistency,
    /// Rejected commands that still affect later ones.
    pub rejections: Rejections,
    /// SELECT.
    pub database: Database,
    /// MULTI and WATCH.
    pub transaction: Transaction,
    /// Pub/Sub subscriptions.
    pub subscriptions: ClientSubscriptions,
    /// MONITOR.
    pub is_monitor: bool,
    /// QUARTET MIGRATION ATTACH.
    pub is_feed: bool,
    /// REPLCONF.
    pub sync: SyncOptions,
}
