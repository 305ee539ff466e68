//! `--restore-from`: an initial member restores its replicas between bootstrap and its first start.
//!
//! Invariant: a member of a restored cluster stores its identity only after all its replicas. Until
//! then it has neither voted nor served, so an interrupted restore starts again.

use super::bootstrap;
use crate::backup::RestoreSource;
use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::error::ServerError;
use metadata::bootstrap::BootstrapSet;
use proto::ids::NodeId;
use storage::data_dir::DATA_DIR_FILE;
use storage::disk::{Disk, DiskError};
use storage::identity::IDENTITY_FILE;
use storage::metadata_copy::METADATA_FILE;

/// Exists from before the first restored file until after the identity.
const MARKER_FILE: &str = "restoring-replicas";

/// Finds the backup of `--restore-from`. Only a node without an identity calls it.
pub type OpenBackup<'a> = &'a dyn Fn() -> Result<RestoreSource, ServerError>;

/// Opens the backup, and takes from it the numbers that the options leave open.
pub(super) fn open(config: &mut Config, open: OpenBackup<'_>) -> Result<RestoreSource, ServerError> {
    if config.expected_nodes().is_none() {
        return Err(ServerError::new(
            "--restore-from with --join needs --bootstrap-expect, because a restore creates a new cluster; omit it to join an existing one",
        ));
    }
    if config.holds_upgrade {
        return Err(ServerError::new(
            "--restore-from creates a cluster that the previous release cannot run; omit --hold-upgrade, or use `quartet restore`",
        ));
    }
    let source = open()?;
    config.replicas.get_or_insert(source.manifest().replicas);
    config.shards.get_or_insert(source.manifest().shards.len() as u32);
    Ok(source)
}

/// Writes the node's replicas, if its set is that of a restored cluster.
pub(super) fn write_replicas(
    disk: &mut DataDirDisk,
    set: &BootstrapSet,
    node: NodeId,
    source: Option<RestoreSource>,
) -> Result<(), ServerError> {
    match (set.pattern.restore_plan(), source) {
        (None, None) => Ok(()),
        (Some(plan), Some(source)) if plan.checksum() == source.checksum() => {
            bootstrap::replace(disk, MARKER_FILE, b"").map_err(failed)?;
            source.write(disk, set, node)
        }
        (Some(_), _) => Err(ServerError::new(
            "this node has not finished restoring its replicas; start it with --restore-from and the backup with which it began. To use another backup, empty the data directories of all initial members",
        )),
        (None, Some(_)) => Err(ServerError::new(
            "cannot use --restore-from: this data directory has already bootstrapped a cluster without a backup; empty the data directories of all initial members",
        )),
    }
}

/// Ends a restore. Its files are removed unless the node has stored its identity.
pub(super) fn settle(disk: &mut DataDirDisk) -> Result<(), ServerError> {
    let files = disk.list().map_err(failed)?;
    let has = |name: &str| files.iter().any(|file| file == name);
    if !has(MARKER_FILE) {
        return Ok(());
    }
    if !has(IDENTITY_FILE) {
        for file in files.iter().filter(|file| is_restored(file)) {
            disk.remove(file).map_err(failed)?;
        }
        disk.sync_dir().map_err(failed)?;
    }
    disk.remove(MARKER_FILE).and_then(|()| disk.sync_dir()).map_err(failed)
}

fn is_restored(file: &str) -> bool {
    file.starts_with("snapshot-")
        || file.starts_with("log-")
        || [DATA_DIR_FILE, METADATA_FILE].contains(&file)
}

fn failed(error: DiskError) -> ServerError {
    ServerError::new(format!("cannot start the node: {error}"))
}
