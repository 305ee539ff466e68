//! Handles a node's removal from its cluster.
//!
//! The node creates the file `left`, so that a later start never serves stale data, even if no
//! member can be reached.

use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::driver::runtime::Runtime;
use crate::error::ServerError;
use crate::startup::bootstrap::{self, StartupAction, before_serving};
use proto::ids::NodeId;
use storage::disk::Disk;

const LEFT_FILE: &str = "left";

/// Ends a start in which a peer reported the removal. Leaving is a success; starting a node that
/// was removed earlier is not.
pub(crate) fn finish(
    config: &Config,
    disk: &mut DataDirDisk,
    error: ServerError,
    was_member: bool,
) -> Result<(), ServerError> {
    let recorded = bootstrap::replace(disk, LEFT_FILE, b"")
        .inspect_err(|error| tracing::warn!("cannot record that this node has left: {error}"));
    if was_member {
        tracing::info!("stopping: {error}");
        Ok(())
    } else if config.wait_if_left && recorded.is_ok() {
        Err(ServerError::until_next_start(error.to_string()))
    } else {
        Err(error)
    }
}

/// Returns `Ok` unless the node has left. With `--wait-if-left` such a node waits here until a
/// signal ends the process.
pub(crate) fn check(
    runtime: &mut Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    node: NodeId,
) -> Result<(), ServerError> {
    if disk.len_bytes(LEFT_FILE).map_err(|error| ServerError::new(error.to_string()))?.is_none() {
        return Ok(());
    }
    let why = format!(
        "node {node} was removed from the cluster; to let this machine join again, start it with an empty data directory"
    );
    if !config.wait_if_left {
        return Err(ServerError::new(why));
    }
    tracing::warn!("{why}. Waiting without serving (--wait-if-left)");
    before_serving(runtime, &why, false, |_, _, _| Ok(Vec::<StartupAction<()>>::new()))
}
