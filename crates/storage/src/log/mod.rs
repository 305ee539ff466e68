//! The write-ahead log (WAL) that all groups of a node share. A batch costs one write and one
//! fsync, regardless of how many groups it covers.
//!
//! A node has no other journal. The log consists of segments: files that are zero-filled once and
//! then recycled, so that an fsync changes no file metadata. [`Log::push`] queues records, and
//! [`Log::seal`] turns them into a batch: disk operations that end with an fsync. At most one batch
//! is in flight, so a crash can tear only the last batch. An invalid batch that is followed by
//! another is therefore damage, never a torn tail. `docs/internals/formats/log.md` describes the
//! format.
//!
//! Invariants:
//!
//! * A record affects segment release and checkpoints only after its batch has completed.
//! * Only the oldest segment is released, and only if every group's durable mark covers all of its
//!   entries in that segment.
//! * The log is authoritative for which replicas the node has. It permanently records the most
//!   recently removed one, so that a delayed message cannot recreate that replica.
//! * A running node never reads entries back. A follower that needs entries which are no longer in
//!   memory gets a snapshot.

mod continuation;
mod deferred;
mod frame;
mod ledger;
mod record;
mod recover;
mod replay;
mod segments;
mod writer;

pub use deferred::DeferredEntries;
pub use writer::Log;

/// Whether a frame payload can be decoded. Only for fuzz targets.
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
        /// Not empty. The indexes increase by one.
        entries: Vec<ConsensusEntry>,
    },
    /// The hard state of a group. It replaces the previous one.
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
        /// Whether the snapshot came from the leader. If so, all earlier entries of the group are
        /// discarded.
        reset: bool,
    },
    /// A local replica of the group was created. Its number is higher than that of any removed
    /// replica.
    ReplicaCreated {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The local replica of the group was removed. All earlier records of the group are discarded.
    ReplicaRemoved {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
}

/// The Raft state that a replica must persist in addition to its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The newest term that the replica has seen.
    pub term: Term,
    /// The replica that it voted for in that term; 0 for none.
    pub vote: ReplicaId,
    /// The newest commit index that the replica has.
    pub commit: LogIndex,
}

/// The owner of a log. Segments of another owner are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOwner {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The node's current incarnation, which is recorded in new segments.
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

/// Which entries a log keeps in memory when it is opened. The others are [`DeferredEntries`].
#[derive(Clone, Copy, Debug)]
pub struct EntryBudget<'a> {
    /// The memory for the newest entries of all groups together.
    pub bytes: usize,
    /// Groups that keep all their entries, outside of the budget.
    pub exempt: &'a [GroupId],
}

/// The number of a sealed batch. It increases by one with each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchNumber(pub u64);

/// An error that prevents a log from being opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogError {
    /// The log is corrupt or incomplete. The node must not vote based on the remainder.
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
    /// A newer Quartet version wrote the segment.
    TooNew {
        /// The segment.
        file: String,
        /// The version of its format.
        version: u16,
    },
    /// The disk failed.
    Disk(DiskError),
}

fn damage(file: &str, offset: u64, why: String) -> LogError {
    LogError::Damage { file: file.to_owned(), offset, why }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Damage { file, offset, why } => write!(
                f,
                "the log is damaged: {file} at byte {offset}: {why}. The node cannot start because it may have lost acknowledged writes"
            ),
            LogError::Foreign { file, why } => {
                write!(f, "cannot use {file}: {why}; set --data to this node's data directory")
            }
            LogError::TooNew { file, version } => {
                write!(
                    f,
                    "{file} has format version {version}, which this build does not support; use a newer Quartet version"
                )
            }
            LogError::Disk(error) => write!(f, "cannot read or write the log: {error}"),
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
    /// Every group that ever had a record.
    pub groups: BTreeMap<GroupId, RecoveredGroup>,
    /// Where the log was truncated, if a crash tore the last batch. That batch was never
    /// acknowledged.
    pub truncated_tail: Option<TruncatedTail>,
}

/// The content of the log for one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredGroup {
    /// The current local replica.
    pub replica: Option<ReplicaId>,
    /// The most recently removed replica. No replica with this number or a lower one is ever
    /// created here again.
    pub gone: Option<ReplicaId>,
    /// The newest hard state.
    pub hard_state: Option<HardState>,
    /// The newest snapshot mark.
    pub mark: Option<(LogIndex, Term)>,
    /// The entries above the mark, contiguous, except for those that are in [`DeferredEntries`].
    pub entries: Vec<ConsensusEntry>,
}

/// The position at which a torn batch was truncated.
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
