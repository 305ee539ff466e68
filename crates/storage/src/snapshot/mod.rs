//! A group's state at one index as one immutable file, and the pieces in which it travels to
//! another node.
//!
//! A snapshot file is a row of blocks with checksums: the slots, then the tables, then a footer
//! with the place in the log and each slot's digest (`docs/internals/formats/snapshot.md`). It is written
//! under a temporary name, synced and renamed, so a file with the final name is whole.
//!
//! * [`SnapshotWriter`] returns the work in jobs, and the caller sets the pace.
//! * [`read`] checks every byte. [`check_blocks`] verifies the checksums without loading the data.
//! * [`SlotPieces`] and [`SlotAssembler`] carry single slots.
//! * [`Partial`] keeps the slots that have arrived of a transfer, so that a receiver that was
//!   killed asks for the rest only.
//!
//! Invariant: every slot that leaves this module has the digest that was promised for it. Not here:
//! the content of the tables (`node`).

mod block;
mod partial;
mod pieces;
mod reader;
mod writer;

pub use partial::Partial;
pub use pieces::{AssembleError, SlotAssembler, SlotPiece, SlotPieces};
pub use reader::{Snapshot, check_blocks, read};
pub use writer::SnapshotWriter;

use crate::disk::{Disk, DiskError, DiskOp};
use proto::ids::{GroupId, LogIndex};
use std::collections::BTreeMap;
use std::fmt;

/// Why a snapshot cannot be used, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotError {
    /// There is no such file.
    Missing {
        /// The file.
        file: String,
    },
    /// The bytes are not those that were written.
    Damage {
        /// The file.
        file: String,
        /// The offset in the file, in bytes.
        offset: u64,
        /// The check that failed.
        why: String,
    },
    /// A later Quartet wrote it.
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
            SnapshotError::Missing { file } => write!(
                f,
                "the snapshot {file} is missing although the log begins after it; run `quartet rebuild` on the data folder and start the node: it is filled from the others"
            ),
            SnapshotError::Damage { file, offset, why } => write!(
                f,
                "the snapshot is damaged: {file} at byte {offset}: {why}; check the disk, then run `quartet rebuild` on the data folder and start the node: it is filled from the others"
            ),
            SnapshotError::TooNew { file, version } => {
                write!(
                    f,
                    "{file} has format version {version}, newer than this Quartet reads; start a newer Quartet on it"
                )
            }
            SnapshotError::Disk(error) => write!(f, "a snapshot cannot be read or written: {error}"),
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

/// Removes every snapshot file that is not in `keep`, finished or not. The files of [`Partial`]
/// stay. Blocking; the node calls it when it starts.
///
/// # Errors
/// [`DiskError`].
pub fn remove_stale(disk: &mut dyn Disk, keep: &BTreeMap<GroupId, LogIndex>) -> Result<(), DiskError> {
    let kept: Vec<String> = keep.iter().map(|(group, index)| file_name(*group, *index)).collect();
    for file in disk.list()? {
        let ours = file.starts_with("snapshot-") && (file.ends_with(".qs") || file.ends_with(".tmp"));
        if ours && !kept.contains(&file) {
            disk.remove(&file)?;
        }
    }
    disk.sync_folder()
}

/// The operations that remove one snapshot file, once the log has the mark of a newer one.
pub fn remove_ops(group: GroupId, index: LogIndex) -> Vec<DiskOp> {
    vec![DiskOp::Remove { file: file_name(group, index) }, DiskOp::SyncFolder]
}
