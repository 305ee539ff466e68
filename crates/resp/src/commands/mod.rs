//! The commands that the frontend handles itself, or translates before the core runs them.
//! `frontend` dispatches to these modules. Commands on keys are parsed in `proto::commands`.
//!
//! * Connections: `connection_commands`, `client_kill`, `pause`, `tracking`, `monitor`.
//! * The server: `server_commands`, `info`, `cluster`, `standalone`, `cluster_settings`, `debug`.
//! * Data: `transactions` with `deferred` and `rollback`, `with_multi`, `scripts`, `functions`,
//!   `pubsub`, `dump_restore`, `change_log`.
//! * How far a command reaches: `cluster_wide`, `node_scope`, `order`.
//! * Users: `acl`, `user_changes`.
//! * QUARTET subcommands: `admin`, `backup`, `members`, `recovery`.

pub(super) mod acl;
pub(super) mod admin;
mod archive_log;
pub(super) mod backup;
pub(super) mod change_log;
pub(super) mod client_kill;
pub(super) mod cluster;
pub(super) mod cluster_settings;
pub(super) mod cluster_wide;
pub(super) mod connection_commands;
pub(super) mod debug;
pub(super) mod deferred;
pub(super) mod dump_restore;
pub(super) mod functions;
pub(super) mod info;
pub(crate) mod members;
pub(crate) mod memory;
pub(super) mod migration;
pub(super) mod monitor;
pub(super) mod node_scope;
pub(super) mod order;
pub(super) mod own_replies;
pub(super) mod pause;
pub(super) mod pubsub;
mod queued_scripts;
pub(super) mod rdb_transfer;
pub(super) mod recovery;
mod replica;
pub(super) mod rollback;
pub(super) mod scripts;
pub(crate) mod sentinel;
pub(super) mod server_commands;
pub(super) mod standalone;
pub(super) mod tracking;
pub(super) mod transactions;
pub(super) mod user_changes;
pub(super) mod with_multi;
