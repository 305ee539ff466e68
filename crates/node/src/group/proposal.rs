//! The proposals that a leader queues, and their encoding as log entries.
//!
//! A write past its deadline is proposed as `EntryAction::Nothing`. That consumes its sequence
//! number, so later writes need not wait.

use crate::marks::{Mark, reached};
use crate::state_machine::rebuilds::Rebuild;
use bytes::Bytes;
use proto::batch::{BatchCommit, BatchId, BatchPart};
use proto::encoding::appended;
use proto::error::Failure;
use proto::hlc::Timestamp;
use proto::ids::ReplicaId;
use proto::log_entry::{EntryAction, LogEntry};
use proto::peer::ForwardedWrite;
use proto::tentative::{Operation, Origin, Watermark};
use proto::time::Mono;

/// Why a write that grows the data is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrowthRejection {
    /// The memory limit is reached.
    ForMemory,
    /// The disk is nearly full.
    ForDisk,
}

impl GrowthRejection {
    /// The failure that the client receives.
    pub fn failure(self) -> Failure {
        match self {
            GrowthRejection::ForMemory => Failure::out_of_memory(),
            GrowthRejection::ForDisk => Failure::disk_full(),
        }
    }
}

/// A queued proposal.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub enum Proposal {
    /// A write of a coordinator.
    Write {
        /// The write as it was forwarded.
        forward: ForwardedWrite,
        /// After this moment the write is proposed as `EntryAction::Nothing`.
        deadline: Mono,
        /// If set, a rejection for this reason is proposed instead of the write.
        refused: Option<GrowthRejection>,
    },
    /// Removes up to this many expired items, when very many keys expire together.
    Expire(u32),
    /// An empty entry, which advances the safe time.
    Empty {
        /// The safe time that is needed.
        at: Timestamp,
    },
    /// A tentative write, to be resolved.
    Tentative(Box<Operation>),
    /// A new gc floor.
    GcFloor {
        /// The gc floor.
        gc_floor: Timestamp,
        /// The newest watermark of each origin.
        watermarks: Vec<Watermark>,
    },
    /// A change of the cluster metadata.
    Metadata(Bytes),
    /// Admits a rebuilt replica. Its origin has no unresolved writes in this shard up to the given
    /// number.
    Admitted(ReplicaId, Rebuild, u64),
    /// Closes an origin whose data directory is gone.
    Closed(Origin),
    /// An origin leaves the list that it joined at this time.
    Left(Origin, Timestamp),
    /// The time was set forward by this many milliseconds.
    Stepped(u64),
    /// This shard's part of a batch.
    BatchPart(Box<BatchPart>),
    /// The commit of a batch, in the home shard.
    BatchCommit(Box<BatchCommit>),
    /// The outcome of a batch.
    BatchOutcome {
        /// The batch.
        id: BatchId,
        /// Its commit time; `None` if it will never commit.
        committed: Option<Timestamp>,
        /// Whether a request waits for it.
        is_awaited: bool,
    },
}

impl Proposal {
    /// Whether nothing may follow it before it is applied.
    pub fn prepares(&self) -> bool {
        matches!(self, Proposal::Write { forward, .. } if matches!(forward.action, EntryAction::Prepare(_)))
    }
}

/// The approximate size of its entry in bytes.
pub(super) fn weight(proposal: &Proposal) -> usize {
    match proposal {
        Proposal::Write { forward, .. } => forward.action.weight_bytes(),
        Proposal::Empty { .. } | Proposal::Stepped(_) | Proposal::Expire(_) => 16,
        Proposal::Tentative(operation) => operation.weight_bytes(),
        Proposal::GcFloor { watermarks, .. } => 32 + 32 * watermarks.len(),
        Proposal::Metadata(change) => change.len(),
        Proposal::Admitted(..) | Proposal::Closed(_) | Proposal::Left(..) | Proposal::BatchOutcome { .. } => {
            48
        }
        Proposal::BatchPart(part) => part.weight_bytes(),
        Proposal::BatchCommit(commit) => commit.weight_bytes(),
    }
}

/// Encodes a proposal. Also returns the proposal, in case the library does not accept the entry.
pub(super) fn into_entry(proposal: Proposal, now: Mono, proposed: Timestamp) -> (Bytes, Proposal) {
    // The weight includes the entry's head, so the buffer never grows.
    let room_bytes = weight(&proposal);
    let encode = |entry: &LogEntry| Bytes::from(appended(Vec::with_capacity(room_bytes), entry));
    match proposal {
        Proposal::Empty { at } => (encode(&LogEntry::Empty { proposed }), Proposal::Empty { at }),
        Proposal::Expire(most) => (encode(&LogEntry::Expire { proposed, most }), Proposal::Expire(most)),
        Proposal::Metadata(change) => {
            (encode(&LogEntry::Metadata { proposed, change: change.clone() }), Proposal::Metadata(change))
        }
        Proposal::Admitted(replica, rebuild, base) => {
            let Rebuild { nonce, data_dir } = rebuild;
            let entry = LogEntry::Admitted { proposed, replica, nonce, data_dir, base };
            (encode(&entry), Proposal::Admitted(replica, rebuild, base))
        }
        Proposal::Closed(origin) => {
            (encode(&LogEntry::Closed { proposed, origin }), Proposal::Closed(origin))
        }
        Proposal::Left(origin, since) => {
            (encode(&LogEntry::Left { proposed, origin, since }), Proposal::Left(origin, since))
        }
        Proposal::Stepped(by_ms) => {
            (encode(&LogEntry::Stepped { proposed, by_ms }), Proposal::Stepped(by_ms))
        }
        Proposal::Tentative(operation) => {
            let entry = LogEntry::Tentative { proposed, operation: *operation };
            let bytes = encode(&entry);
            let LogEntry::Tentative { operation, .. } = entry else { unreachable!("made above") };
            (bytes, Proposal::Tentative(Box::new(operation)))
        }
        Proposal::BatchPart(part) => {
            let entry = LogEntry::BatchPrepare { proposed, part };
            let bytes = encode(&entry);
            let LogEntry::BatchPrepare { part, .. } = entry else { unreachable!("made above") };
            (bytes, Proposal::BatchPart(part))
        }
        Proposal::BatchCommit(commit) => {
            let entry = LogEntry::BatchCommit { proposed, commit };
            let bytes = encode(&entry);
            let LogEntry::BatchCommit { commit, .. } = entry else { unreachable!("made above") };
            (bytes, Proposal::BatchCommit(commit))
        }
        Proposal::BatchOutcome { id, committed, is_awaited } => {
            (encode(&LogEntry::BatchOutcome { is_awaited, proposed, id, committed }), proposal)
        }
        Proposal::GcFloor { gc_floor, watermarks } => {
            let entry = LogEntry::GcFloor { proposed, gc_floor, watermarks: watermarks.clone() };
            (encode(&entry), Proposal::GcFloor { gc_floor, watermarks })
        }
        Proposal::Write { forward, deadline, refused } => {
            let ForwardedWrite { position, deadline_ms, session, client, action } = forward;
            let action = match (refused, action) {
                (Some(GrowthRejection::ForMemory), _) => EntryAction::RejectOutOfMemory,
                (Some(GrowthRejection::ForDisk), _) => EntryAction::RejectDiskFull,
                (
                    None,
                    action @ (EntryAction::Apply(_) | EntryAction::Read(_) | EntryAction::Together(_)),
                ) if now < deadline => action,
                (None, action @ (EntryAction::Prepare(_) | EntryAction::Commit(_))) if now < deadline => {
                    action
                }
                (None, EntryAction::RejectLocked) => EntryAction::RejectLocked,
                (None, _) => {
                    reached(Mark::WritePastDeadline);
                    EntryAction::Nothing
                }
            };
            let entry = LogEntry::Write { proposed, position, client, action };
            let bytes = encode(&entry);
            let LogEntry::Write { client, action, .. } = entry else { unreachable!("made above") };
            // A rejection or an expired deadline is final, so the original write is not needed
            // again.
            let forward = ForwardedWrite { position, deadline_ms, session, client, action };
            (bytes, Proposal::Write { forward, deadline, refused })
        }
    }
}
