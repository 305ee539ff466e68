//! The errors of startup (`recovery`), and their messages.

use std::fmt::{self, Display};
use storage::data_dir::DataDirError;
use storage::disk::DiskError;
use storage::log::LogError;
use storage::snapshot::SnapshotError;

/// Why a core cannot start. Each message includes the remedy.
#[derive(Debug)]
pub enum StartError {
    /// The log cannot be used.
    Log(LogError),
    /// A snapshot cannot be used.
    Snapshot(SnapshotError),
    /// The disk cannot be read or written.
    Disk(DiskError),
    /// The file with the data directory's number and phase cannot be used.
    DataDir(DataDirError),
    /// The data directory once had a log, and it is gone.
    LogMissing,
    /// `quartet rebuild` has not finished emptying the data directory.
    RebuildInterrupted,
    /// The WAL and the snapshots are inconsistent.
    Inconsistent(String),
    /// The cluster uses a newer peer protocol than this build supports.
    Outdated(String),
    /// This damage affects the only replica of a group, so no peer can repair it.
    OnlyReplica(Box<StartError>),
}

impl StartError {
    /// Whether stored data is corrupt or missing. A file of a newer format is neither.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(
            self,
            StartError::Log(LogError::Damage { .. })
                | StartError::Snapshot(SnapshotError::Damage { .. } | SnapshotError::Missing { .. })
                | StartError::LogMissing
                | StartError::Inconsistent(_)
        )
    }

    /// Writes the message without the remedy for damage.
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Log(error) => error.fmt(f),
            StartError::Snapshot(error) => error.fmt(f),
            StartError::Disk(error) => write!(f, "cannot read the data directory: {error}"),
            StartError::DataDir(error) => error.fmt(f),
            StartError::LogMissing => f.write_str(
                "the write-ahead log is missing from the data directory. The node cannot start without the votes and entries that it has acknowledged",
            ),
            StartError::RebuildInterrupted => f.write_str(
                "`quartet rebuild` did not finish on this data directory; run it again",
            ),
            StartError::OnlyReplica(damage) => damage.describe(f),
            StartError::Outdated(why) => f.write_str(why),
            StartError::Inconsistent(why) => write!(
                f,
                "the data directory is inconsistent: {why}. Do not repair it by hand"
            ),
        }
    }
}

impl Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe(f)?;
        f.write_str(match self {
            StartError::OnlyReplica(_) => {
                "; this node has data that no other node replicates, so keep its data directory. Check the disk, and put back an intact copy of the affected files, or run `quartet restore` with a backup and a new data directory"
            }
            error if error.is_damage() => {
                "; check the disk, run `quartet rebuild` on the data directory, and start the node to rebuild it from its peers"
            }
            _ => "",
        })
    }
}

impl std::error::Error for StartError {}

impl From<LogError> for StartError {
    fn from(error: LogError) -> StartError {
        StartError::Log(error)
    }
}

impl From<SnapshotError> for StartError {
    fn from(error: SnapshotError) -> StartError {
        StartError::Snapshot(error)
    }
}

impl From<DataDirError> for StartError {
    fn from(error: DataDirError) -> StartError {
        StartError::DataDir(error)
    }
}

impl From<DiskError> for StartError {
    fn from(error: DiskError) -> StartError {
        StartError::Disk(error)
    }
}
