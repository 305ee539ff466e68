//! Handles a node's removal from its cluster.
//!
//! The node creates the file `left`, so that a later start never serves stale data, even if no
//! member can be reached.

use crate::driver::runtime::Body;
use crate::config::Config;
use crate::disk::FolderDisk;
use crate::startup::bootstrap::{self, EntryAction, before_serving};
use crate::error::Refusal;
use proto::ids::NodeId;
use storage::disk::Disk;

const LEFT_FILE: &str = "left";

/// Ends a start in which a peer reported the removal. Leaving is a success; starting a node that
/// was removed earlier is not.
pub(crate) fn finish(
    config: &Config,
    disk: &mut FolderDisk,
    refusal: Refusal,
    was_member: bool,
) -> Result<(), Refusal> {
    let recorded = bootstrap::replace(disk, LEFT_FILE, b"")
        .inspect_err(|error| tracing::warn!("cannot record that this node has left: {error}"));
    if was_member {
        tracing::info!("stopping: {refusal}");
        Ok(())
    } else if config.wait_if_left && recorded.is_ok() {
        Err(Refusal::until_next_start(refusal.to_string()))
    } else {
        Err(refusal)
    }
}

/// Returns `Ok` unless the node has left. With `--wait-if-left` such a node waits here until a
/// signal ends the process.
pub(crate) fn check(
    body: &mut Body,
    config: &Config,
    disk: &mut FolderDisk,
    node: NodeId,
) -> Result<(), Refusal> {
    if disk.len_bytes(LEFT_FILE).map_err(|error| Refusal::new(error.to_string()))?.is_none() {
        return Ok(());
    }
    let why = format!(
        "node {node} was removed from the cluster; to let this machine join again, start it with an empty data directory"
    );
    if !config.wait_if_left {
        return Err(Refusal::new(why));
    }
    tracing::warn!("{why}. Waiting without serving (--wait-if-left)");
    before_serving(body, &why, false, |_, _, _| Ok(Vec::<EntryAction<()>>::new()))
}
