//! Keeps a node from starting if it would reject its clients on other machines, because they need
//! no password (`resp::security::users::open`). A rolling restart then stops at its first node.
//!
//! The check runs as soon as the node knows the cluster's users, and before it records its start:
//!
//! * A member has them in its copy of the metadata.
//! * A new cluster has none. A node with `--join` learns that its cluster is new only when it is
//!   about to confirm the initial members.
//! * A joining node gets them when the cluster admits it.
//! * With `--restore-from`, they are in the backup.
//! * A restored node has them only in its log, so the driver checks once it has applied that.

use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::error::ServerError;
use metadata::MetadataState;
use proto::acl::DEFAULT_USER;
use proto::ids::NodeId;
use proto::values::printable::escape;
use resp::security::{NodeUsers, Security, UserTable, UsersPhase};
use std::sync::Arc;
use storage::metadata_copy;

/// From this peer protocol version on, all members reject open users on other machines.
const REJECTING_PROTOCOL: u8 = 17;
const OR_ALLOW: &str = "listen on 127.0.0.1; or, if every machine that reaches this node may have full access, set --allow-open or QUARTET_ALLOW_OPEN=true (and --allowed-host or QUARTET_ALLOWED_HOST for the host names that HTTP clients use)";

/// The error for a node that listens beyond loopback while `default` needs no password.
pub fn open_node_error() -> ServerError {
    ServerError::new(format!(
        "cannot start: this node listens beyond loopback, but the user `default` has no password; set one with --requirepass-file or QUARTET_REQUIREPASS; {OR_ALLOW}"
    ))
}

/// Checks a node that is about to bootstrap a cluster.
pub(crate) fn check_new_cluster(config: &Config, security: &Security) -> Result<(), ServerError> {
    check_default(security, &users_of(config).into_table(&Arc::default()))
}

/// Checks a member by its copy of the metadata. Without a valid one it knows no users yet.
pub(crate) fn check_restart(
    config: &Config,
    security: &Security,
    disk: &mut DataDirDisk,
) -> Result<(), ServerError> {
    let copy = metadata_copy::load(disk).ok().flatten();
    match copy.and_then(|(_, bytes)| MetadataState::decode(&bytes).ok()) {
        Some(metadata) => check_member(config, security, &metadata),
        None => Ok(()),
    }
}

/// Checks a node whose cluster has this metadata.
pub(crate) fn check_member(
    config: &Config,
    security: &Security,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    let table = users_of(config).into_table(&metadata.users);
    check_default(security, &table)?;
    // Later, such a user has no clients on other machines, and must not prevent a restart.
    if security.refuses_open_logins()
        && metadata.protocol() < REJECTING_PROTOCOL
        && let Some(name) = table.open_users().iter().find(|name| *name != DEFAULT_USER)
    {
        return Err(ServerError::new(format!(
            "cannot start: this node listens beyond loopback, but the user `{}` has no password (nopass); start the previous release, and give the user a password or disable it; {OR_ALLOW}",
            escape(name)
        )));
    }
    Ok(())
}

/// Checks a node that the cluster has just admitted.
pub(crate) fn check_admitted(
    config: &Config,
    security: &Security,
    node: NodeId,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    check_member(config, security, metadata).map_err(|error| {
        ServerError::new(format!(
            "{error}. The cluster has admitted it as node {node}, so start it again with the same data directory, or run `quartet leave --force {node}`"
        ))
    })
}

/// Checks the users that a starting node has loaded from its own log, if it has.
pub(crate) fn check_loaded(security: &Security) -> Result<(), ServerError> {
    if security.users.phase() != UsersPhase::Loaded {
        return Ok(());
    }
    check_default(security, &security.users.table())
}

fn users_of(config: &Config) -> NodeUsers {
    NodeUsers::new(config.password.as_deref(), config.admin_password.as_deref(), config.client_auth)
}

fn check_default(security: &Security, table: &UserTable) -> Result<(), ServerError> {
    if security.refuses_open_logins() && table.is_open() {
        return Err(open_node_error());
    }
    Ok(())
}
