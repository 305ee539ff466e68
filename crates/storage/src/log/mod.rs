//! One durable log for all groups of a node. A batch costs one write and one sync, however many
//! groups it touches.
//!
//! A node has no other journal. The log consists of segments: files that are filled with zeros once
//! and then recycled, so that a sync changes no metadata. [`Log::push`] queues records, and
//! [`Log::seal`] makes a batch of them: disk operations that end in a sync. Exactly one batch is in
//! flight, so a crash can tear the last batch and no other. An invalid batch with another one
//! behind it is damage and never a torn tail. `docs/internals/formats/log.md` has the bytes.
//!
//! Invariants:
//!
//! * A record counts, for releasing segments and for checkpoints, only once its batch is complete.
//! * Only the oldest segment is released, and only if every group's durable mark covers all that
//!   the segment holds of it.
//! * The log says which replicas the node has. It never forgets the newest one that is gone, so
//!   nothing that comes late makes that replica again.
//! * A serving node never reads entries back. A follower that needs entries which are no longer in
//!   memory gets a snapshot.

mod frame;
mod ledger;
mod record;
mod recover;
mod segments;
mod writer;

pub use writer::Log;

/// Whether the bytes behind a frame's checksum can be read. For the fuzz targets alone.
#[doc(hidden)]
pub fn is_payload(payload: &[u8]) -> bool {
    record::decode(payload).is_some()
}

use crate::disk::{Disk, DiskError};
use proto::ids::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use proto::peer::ConsensusEntry;
use std::collections::BTreeMap;
use std::fmt;

/// Whether there is a log of this core, valid or not.
///
/// # Errors
/// [`DiskError`].
pub fn exists(disk: &mut dyn Disk, core: u16) -> Result<bool, DiskError> {
    Ok(disk.list()?.iter().any(|name| segments::segment_number(core, name).is_some()))
}

/// One record of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Contiguous entries of a group. If the first index exists already, they replace everything
    /// from there on.
    Entries {
        /// The group.
        group: GroupId,
        /// Not empty. The indexes rise by one.
        entries: Vec<ConsensusEntry>,
    },
    /// The hard state of a group. It replaces the one before.
    HardState {
        /// The group.
        group: GroupId,
        /// Its state.
        state: HardState,
    },
    /// A durable snapshot file covers the group's log up to `index`. In the tentative journal there
    /// is no such file, and the mark means that entries up to `index` are no longer needed.
    SnapshotMark {
        /// The group.
        group: GroupId,
        /// The snapshot's last entry.
        index: LogIndex,
        /// That entry's term.
        term: Term,
        /// Whether the snapshot came from the leader. Then every entry that the log holds of the
        /// group is void.
        reset: bool,
    },
    /// A replica of the group is here from now on. Its number is above those of all that are gone.
    Born {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The replica of the group that was here is gone. Everything that the log holds of the group
    /// is void but this.
    Gone {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
}

/// The state of consensus that a replica must keep besides entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The newest term that the replica has seen.
    pub term: Term,
    /// The replica that it voted for in that term; 0 for none.
    pub vote: ReplicaId,
    /// The newest commit index that the replica has.
    pub commit: LogIndex,
}

/// The owner of a log. Segments of another owner are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOwner {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The node's present start. The segments that it begins record it.
    pub incarnation: Incarnation,
    /// The core, from 0.
    pub core: u16,
}

/// The sizes of segments, in multiples of 4 KiB. Each segment is twice as large as the one before,
/// up to the largest size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSizes {
    /// Bytes of the first segment.
    pub first_bytes: u64,
    /// Bytes of the largest segment. (A single batch that is larger gets a segment of its own
    /// size.)
    pub largest_bytes: u64,
}

impl Default for SegmentSizes {
    fn default() -> Self {
        SegmentSizes { first_bytes: 4 << 20, largest_bytes: 64 << 20 }
    }
}

/// The number of a sealed batch. It rises by one with each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchNumber(pub u64);

/// Why a log cannot be opened, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogError {
    /// Bytes in the middle of the log are not those that were written. The node must not vote on
    /// what is left.
    Damage {
        /// The segment.
        file: String,
        /// The offset in the segment, in bytes.
        offset: u64,
        /// The check that failed.
        why: String,
    },
    /// The segment belongs to another cluster, node or core.
    Foreign {
        /// The segment.
        file: String,
        /// The owner of the segment.
        why: String,
    },
    /// A later Quartet wrote it.
    TooNew {
        /// The segment.
        file: String,
        /// The version of its format.
        version: u16,
    },
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Damage { file, offset, why } => write!(
                f,
                "the log is damaged: {file} at byte {offset}: {why}. Acknowledged writes may be missing on this disk, so the node does not start on it; \
                 check the disk, then run `quartet rebuild` on the data folder and start the node: it is filled from the others"
            ),
            LogError::Foreign { file, why } => {
                write!(f, "{file} does not belong here: {why}; point --data at the folder of this node")
            }
            LogError::TooNew { file, version } => {
                write!(
                    f,
                    "{file} has format version {version}, newer than this Quartet reads; start a newer Quartet on it"
                )
            }
            LogError::Disk(error) => write!(f, "the log cannot be read or written: {error}"),
        }
    }
}

impl std::error::Error for LogError {}

impl From<DiskError> for LogError {
    fn from(error: DiskError) -> Self {
        LogError::Disk(error)
    }
}

/// The content of the log when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Every group of which a record was ever pushed.
    pub groups: BTreeMap<GroupId, RecoveredGroup>,
    /// Where the last batch was cut, if a crash had torn it. It was never acknowledged.
    pub truncated_tail: Option<TruncatedTail>,
}

/// The content of the log for one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredGroup {
    /// The replica that is here.
    pub replica: Option<ReplicaId>,
    /// The newest replica that is gone. No replica with a number up to its is ever here again.
    pub gone: Option<ReplicaId>,
    /// The newest hard state.
    pub hard_state: Option<HardState>,
    /// The newest snapshot mark.
    pub mark: Option<(LogIndex, Term)>,
    /// The entries above the mark, contiguous.
    pub entries: Vec<ConsensusEntry>,
}

/// The place where a torn batch was cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TruncatedTail {
    /// The segment.
    pub file: String,
    /// The first byte of the torn batch.
    pub offset: u64,
}

/// Counters since the log was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogStatistics {
    /// Sealed batches.
    pub batches: u64,
    /// Written bytes, padding and headers included.
    pub bytes: u64,
    /// Requested syncs.
    pub syncs: u64,
    /// Segments that exist now.
    pub segments: u64,
}
