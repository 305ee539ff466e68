//! Damage that startup finds, and what the other replicas can repair.
//!
//! A damaged or missing snapshot costs one replica. The node starts without it, and rebuilds it
//! like a diverged one (`group::rebuild`). Nothing records that: after a crash, startup finds the
//! same damage, or the file that an operator has put back.
//!
//! Invariants:
//! * The replica's files and WAL records stay as they are until the node has received a whole
//!   snapshot, or the group no longer has this replica. The files are then renamed, not removed.
//! * Damage to the only replica of a group prevents the start.

use crate::disk::recovery::newest_copy;
use crate::disk::start_error::StartError;
use maps::SmallMap;
use metadata::state::MetadataState;
use proto::ids::{GroupId, LogIndex};
use storage::disk::{Disk, DiskError};
use storage::{metadata_copy, snapshot};
use worker::config::Config;

/// One worker's damaged snapshots that are not set aside yet.
#[derive(Debug, Default)]
pub(crate) struct DamagedSnapshots {
    files: SmallMap<GroupId, Vec<String>>,
}

impl DamagedSnapshots {
    /// Adds all snapshot files of a group, because a damaged delta may no longer name its base.
    pub(crate) fn add(&mut self, id: GroupId, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let mut files = disk.list()?;
        files.retain(|file| snapshot::group_of(file) == Some(id));
        self.files.insert(id, files);
        Ok(())
    }

    /// Adds the full snapshot that a running node has found damaged.
    pub(crate) fn add_file(&mut self, id: GroupId, index: LogIndex) {
        self.files.insert(id, vec![snapshot::file_name(id, index)]);
    }

    /// Forgets the files of a group, and returns them.
    pub(crate) fn take(&mut self, id: GroupId) -> Vec<String> {
        self.files.remove(&id).unwrap_or_default()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.files.keys().copied()
    }

    /// The damaged groups, without the metadata group.
    pub(crate) fn shards(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.groups().filter(|id| *id != GroupId::METADATA)
    }
}

/// The groups that, by the stored cluster metadata, no other node replicates.
pub(crate) fn unreplicated_groups(config: &Config, disk: &mut dyn Disk) -> Result<Vec<GroupId>, DiskError> {
    let metadata = match newest_copy(disk)? {
        Some((_, copy)) => copy,
        // The cluster may have grown since its bootstrap.
        None if metadata_copy::is_damaged(disk)? => return Ok(Vec::new()),
        None => MetadataState::genesis(&config.bootstrap_set),
    };
    let groups = metadata.membership.groups.iter();
    Ok(groups
        .filter(|(_, placement)| placement.is_only_on(config.identity.node))
        .map(|(id, _)| *id)
        .collect())
}

/// Keeps an error from advising a rebuild that would discard the only replica of a group.
pub(crate) fn with_remedy(error: StartError, config: &Config, disk: &mut dyn Disk) -> StartError {
    if error.is_damage() && unreplicated_groups(config, disk).is_ok_and(|groups| !groups.is_empty()) {
        return StartError::OnlyReplica(Box::new(error));
    }
    error
}
