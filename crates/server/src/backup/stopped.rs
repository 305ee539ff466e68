//! Restores from the data directories of stopped nodes, which `node::salvage` reads.

use super::new_cluster::{self, Options, Restored};
use super::{Manifest, ShardFile, versions};
use crate::disk::DataDirDisk;
use crate::disk::lock::lock_owner;
use crate::error::ServerError;
use crate::os::cgroup;
use metadata::map::ShardPlacement;
use node::salvage::{Salvage, StoppedNode};
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use resp::support::backups::settings;
use std::path::{Path, PathBuf};

pub use node::salvage::{Findings, SalvageError};

/// The entries of all WALs take at most this fraction of the memory. The rest is for one shard.
const MEMORY_PER_WAL_BYTE: u64 = 32;

/// Whether this is the data directory of a node.
pub fn is_data_dir(path: &Path) -> bool {
    path.join(storage::identity::IDENTITY_FILE).is_file()
}

/// The directories to restore from.
pub struct DataDirs(Vec<(PathBuf, DataDirDisk)>);

impl std::fmt::Debug for DataDirs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(path, _)| path)).finish()
    }
}

impl DataDirs {
    /// There must be at least one.
    pub fn new(paths: &[PathBuf]) -> DataDirs {
        DataDirs(paths.iter().map(|path| (path.clone(), DataDirDisk::read_only(path))).collect())
    }

    /// Reads their logs, and finds what they have up to a time. `each` is called before each shard.
    /// `skipped` gets the reason for each directory that cannot be read.
    ///
    /// # Errors
    /// The outer error: a directory is in use, or none can be read.
    pub fn inspect(
        &mut self,
        until: Option<Timestamp>,
        skipped: &mut Vec<String>,
        mut each: impl FnMut(u32),
    ) -> Result<Result<Inspected<'_>, SalvageError>, ServerError> {
        let mut nodes = Vec::new();
        let wal_bytes = cgroup::usable_memory_bytes() / MEMORY_PER_WAL_BYTE;
        let entry_bytes = usize::try_from(wal_bytes).unwrap_or(usize::MAX) / self.0.len().max(1);
        for (path, disk) in &mut self.0 {
            let place = path.display();
            if lock_owner(path).is_some() {
                return Err(ServerError::new(format!(
                    "the node of {place} is running; stop it, or use `quartet backup`"
                )));
            }
            match StoppedNode::open(disk, entry_bytes) {
                Ok(node) => nodes.push(node),
                Err(why) => skipped.push(format!("cannot read {place}: {why}")),
            }
        }
        if nodes.is_empty() {
            return Err(ServerError::new(format!(
                "{}; use the directories of other nodes",
                skipped.join("; ")
            )));
        }
        Ok(Salvage::inspect(nodes, until, Default::default(), &mut |shard| each(shard.0)).map(Inspected))
    }
}

/// Directories whose content is known.
#[derive(Debug)]
pub struct Inspected<'a>(Salvage<'a>);

impl Inspected<'_> {
    /// What can be restored, and what may be missing from that.
    pub fn findings(&self) -> &Findings {
        self.0.findings()
    }

    /// Fills the data directory of a new one-node cluster. `each` is called before each shard.
    ///
    /// # Errors
    /// The directory is not empty, or a disk has failed. Nothing is left in the directory then.
    pub fn restore(
        mut self,
        data: &Path,
        options: &Options,
        each: impl FnMut(u32),
    ) -> Result<Restored, ServerError> {
        let metadata = self.0.metadata();
        let settings = settings(metadata);
        let users = metadata.users.rules();
        let file = |place: &ShardPlacement| ShardFile {
            shard: place.shard.0,
            first_slot: place.first_slot.0,
            last_slot: place.last_slot.0,
            ..ShardFile::default()
        };
        let manifest = Manifest {
            format: versions::format(&settings, !users.is_empty()),
            cluster: self.0.cluster().to_string(),
            at: self.findings().at.0,
            time_ahead_until_ms: None,
            replicas: metadata.map.replication_factor,
            undecided: self.findings().unresolved.unwrap_or(0),
            settings,
            users,
            shards: metadata.map.shards.iter().map(file).collect(),
        };
        let load = &mut |file: &ShardFile| self.0.state_of(ShardId(file.shard)).map_err(ServerError::new);
        new_cluster::create(manifest, load, data, options, each)
    }
}
