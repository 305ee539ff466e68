//! Snapshots: a group's state at one log index as an immutable file, and the pieces in which it is
//! sent to another node.
//!
//! A snapshot file is a sequence of checksummed blocks: the slots, the tables, and a footer with
//! the log position and each slot's digest (`docs/internals/formats/snapshot.md`). It is written
//! under a temporary name, fsynced and renamed, so a file with the final name is complete.
//!
//! * [`SnapshotWriter`] returns the work as jobs, and the caller sets the pace.
//! * [`Base`] lets it leave out the slots that have not changed since the last full snapshot.
//! * [`read`] verifies every byte. [`visit_slots`] does so with one piece in memory at a time.
//! * [`SlotPieces`] and [`SlotAssembler`] split and reassemble single slots.
//! * A receiver checks each slot with [`SlotChecker`], and appends it to a [`Partial`].
//!   [`Completion`] turns that into a snapshot file, and [`SnapshotLoader`] turns the file into a
//!   shard.
//!
//! Invariant: every slot that this module returns matches its expected digest. The tables are
//! opaque here; `node` defines them.

mod base;
mod block;
mod completion;
mod loader;
mod partial;
mod pieces;
mod reader;
mod stored_pieces;
mod writer;

pub use base::Base;
pub use completion::{Completion, Received};
pub use loader::SnapshotLoader;
pub use partial::Partial;
pub use pieces::{AssembleError, SlotAssembler, SlotChecker, SlotPiece, SlotPieces};
pub use reader::{Snapshot, read, visit_slots};
pub use writer::SnapshotWriter;

use crate::disk::{Disk, DiskError, DiskOp};
use proto::ids::{GroupId, LogIndex};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An error that makes a snapshot unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotError {
    /// There is no such file.
    Missing {
        /// The file.
        file: String,
    },
    /// The file is corrupt.
    Damage {
        /// The file.
        file: String,
        /// The offset in the file, in bytes.
        offset: u64,
        /// The check that failed.
        why: String,
    },
    /// The file is as it was written, but its content is invalid.
    Invalid {
        /// The file.
        file: String,
        /// The offset in the file, in bytes.
        offset: u64,
        /// The check that failed.
        why: String,
    },
    /// A newer Quartet version wrote the file.
    TooNew {
        /// The file.
        file: String,
        /// The version of its format.
        version: u16,
    },
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotError::Missing { file } => {
                write!(f, "the snapshot {file} is missing, but the log depends on it")
            }
            SnapshotError::Damage { file, offset, why } => {
                write!(f, "the snapshot is damaged: {file} at byte {offset}: {why}")
            }
            SnapshotError::Invalid { file, offset, why } => write!(
                f,
                "cannot decode the snapshot {file} at byte {offset}: {why}. Its checksums are valid, so the disk is not the cause; keep a copy of the data directory, use the newest Quartet version, and report this if it persists"
            ),
            SnapshotError::TooNew { file, version } => {
                write!(
                    f,
                    "{file} has format version {version}, which this build does not support; use a newer Quartet version"
                )
            }
            SnapshotError::Disk(error) => write!(f, "cannot read or write a snapshot: {error}"),
        }
    }
}

impl std::error::Error for SnapshotError {}

impl From<DiskError> for SnapshotError {
    fn from(error: DiskError) -> Self {
        SnapshotError::Disk(error)
    }
}

/// The name of a snapshot's file.
pub fn file_name(group: GroupId, index: LogIndex) -> String {
    format!("snapshot-{group}-{index}.qs")
}

/// Its name while it is being written.
fn temporary_name(group: GroupId, index: LogIndex) -> String {
    format!("snapshot-{group}-{index}.tmp")
}

/// The group of a finished snapshot's file. `None` for any other file.
pub fn group_of(file: &str) -> Option<GroupId> {
    let (group, _) = file.strip_prefix("snapshot-")?.strip_suffix(".qs")?.split_once('-')?;
    group.parse().ok().map(GroupId)
}

/// The operation that gives a file of a damaged snapshot a name under which no node removes it.
pub fn set_aside_op(file: String) -> DiskOp {
    DiskOp::Rename { to: format!("damaged-{file}"), from: file }
}

/// Removes every snapshot file, finished or not, except those in `keep` and their bases, which it
/// returns. The files of [`Partial`] stay, and so do the finished files of the `damaged` groups.
/// Blocking; the node calls it when it starts.
///
/// # Errors
/// [`SnapshotError`]. If a file in `keep` cannot be opened, nothing is removed.
pub fn remove_stale(
    disk: &mut dyn Disk,
    keep: &BTreeMap<GroupId, LogIndex>,
    damaged: &[GroupId],
) -> Result<BTreeMap<GroupId, LogIndex>, SnapshotError> {
    let mut bases = BTreeMap::new();
    for (group, index) in keep {
        bases.extend(reader::open(disk, *group, *index)?.1.map(|base| (*group, base)));
    }
    let kept: BTreeSet<String> =
        keep.iter().chain(&bases).map(|(group, index)| file_name(*group, *index)).collect();
    for file in disk.list()? {
        let ours = file.starts_with("snapshot-") && (file.ends_with(".qs") || file.ends_with(".tmp"));
        if ours && !kept.contains(&file) && group_of(&file).is_none_or(|group| !damaged.contains(&group)) {
            disk.remove(&file)?;
        }
    }
    disk.sync_dir()?;
    Ok(bases)
}

/// The operations that remove one snapshot file, once the log has the mark of a newer one.
pub fn remove_ops(group: GroupId, index: LogIndex) -> Vec<DiskOp> {
    vec![DiskOp::Remove { file: file_name(group, index) }, DiskOp::SyncDir]
}
