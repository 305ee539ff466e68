//! The proposals that a leader queues, and their encoding as log entries.
//!
//! A write past its deadline is proposed as `EntryAction::Nothing`. That consumes its sequence
//! number, so later writes need not wait.

use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::ReplicaId;
use proto::log::batch::{BatchCommit, BatchId, SubBatch};
use proto::log::compound_entry::CompoundBuilder;
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::{Origin, Watermark};
use proto::peer::ForwardedWrite;
use proto::peer::eviction::Victims;
use proto::peer::quota::Quota;
use proto::watch::Scope;
use proto::wire::{SharedOperation, Wire, put_tentative};
use shard::Rebuild;
use std::mem::take;
use worker::outcomes::GrowthRejection;
use worker::time::Deadline;

/// A queued proposal.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub(crate) enum Proposal {
    /// A write of a coordinator.
    Write {
        /// The write as it was forwarded.
        forward: ForwardedWrite,
        /// After this moment the write is proposed as `EntryAction::Nothing`.
        deadline: Deadline,
        /// If set, a rejection for this reason is proposed instead of the write.
        refused: Option<GrowthRejection>,
    },
    /// Removes up to this many expired items, when very many keys expire together.
    Expire(u32),
    /// Evicts keys.
    Evict(Victims),
    /// Starts or renews the recording of a scope, with the size of the history.
    RecordChanges(Option<Scope>, u64),
    /// Starts or renews the recording of several scopes, with the size of the history.
    RecordScopes(Vec<Scope>, u64),
    /// Sets the memory for bookkeeping, with the key for the filters' hashes.
    Quota(Quota, u64),
    /// Switches the shard to the rules of this protocol version.
    Rules(u8),
    /// Names the members that may store hints.
    HintOrigins(Vec<proto::ids::NodeId>),
    /// Records promises.
    Promises {
        /// Those of some origins.
        promises: Vec<(Origin, Timestamp)>,
        /// That of all hints.
        hints: Timestamp,
        /// The newest watermark of each origin.
        watermarks: Vec<Watermark>,
    },
    /// An empty entry, which advances the safe time.
    Empty {
        /// The safe time that is needed.
        at: Timestamp,
    },
    /// A tentative write, to be resolved.
    Tentative(SharedOperation),
    /// A change of the cluster metadata.
    Metadata(Bytes),
    /// Admits a rebuilt replica. Its origin has no unresolved writes in this shard up to the given
    /// number.
    Admitted(ReplicaId, Rebuild, u64),
    /// Closes an origin whose data directory is gone.
    Closed(Origin),
    /// An origin leaves the list that it joined at this time.
    Left(Origin, Timestamp),
    /// The shard enters this stage of migration.
    Migration(proto::log::migration::Stage),
    /// The time was set forward by this many milliseconds.
    Stepped(u64),
    /// This shard's sub-batch.
    SubBatch(Box<SubBatch>),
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
    /// Whether it may be part of a compound entry. The others change what may be read or proposed,
    /// which a leader tracks by log index.
    pub(crate) fn may_share_entry(&self) -> bool {
        matches!(self, Proposal::Write { .. } | Proposal::Tentative(_)) && !self.is_legacy_prepare()
    }
}

/// The approximate size of its entry in bytes.
pub(crate) fn weight(proposal: &Proposal) -> usize {
    match proposal {
        Proposal::Write { forward, .. } => forward.action.weight_bytes(),
        Proposal::Empty { .. } | Proposal::Stepped(_) | Proposal::Expire(_) => 16,
        Proposal::Quota(..) | Proposal::Rules(_) => 48,
        Proposal::HintOrigins(nodes) => 16 + 8 * nodes.len(),
        Proposal::Promises { promises, watermarks, .. } => 32 * (1 + promises.len() + watermarks.len()),
        Proposal::Tentative(operation) => operation.weight_bytes(),
        Proposal::Evict(victims) => victims.weight_bytes(),
        Proposal::RecordScopes(scopes, _) => 32 + scopes.iter().map(|it| 4 + it.bytes().len()).sum::<usize>(),
        Proposal::RecordChanges(scope, _) => 32 + scope.as_ref().map_or(0, |scope| scope.bytes().len()),
        Proposal::Metadata(change) => change.len(),
        Proposal::Admitted(..)
        | Proposal::Closed(_)
        | Proposal::Left(..)
        | Proposal::Migration(_)
        | Proposal::BatchOutcome { .. } => 48,
        Proposal::SubBatch(sub_batch) => sub_batch.weight_bytes(),
        Proposal::BatchCommit(commit) => commit.weight_bytes(),
    }
}

/// Adds the log entry of a proposal, which is used up, to a compound entry of about
/// `compound_bytes`. A write that `is_void` only uses its number.
pub(crate) fn push_entry(
    proposal: &mut Proposal,
    proposed: Timestamp,
    is_void: bool,
    compound: &mut CompoundBuilder,
    compound_bytes: usize,
) {
    let entry = match proposal {
        Proposal::Write { forward, refused, .. } => {
            let action = match (refused, &forward.action) {
                (Some(GrowthRejection::ForMemory), _) => &EntryAction::RejectOutOfMemory,
                (Some(GrowthRejection::ForDisk), _) => &EntryAction::RejectDiskFull,
                (
                    None,
                    action @ (EntryAction::Apply(_)
                    | EntryAction::Read(_)
                    | EntryAction::Atomic(_)
                    | EntryAction::Upload(_)
                    | EntryAction::LegacyPrepare(_)
                    | EntryAction::LegacyCommit(_)),
                ) if !is_void => action,
                (None, action @ (EntryAction::RejectLocked | EntryAction::Return(_))) => action,
                (None, _) => {
                    reached(Mark::WritePastDeadline);
                    &EntryAction::Nothing
                }
            };
            return compound.push_write(compound_bytes, proposed, &forward.position, &forward.client, action);
        }
        Proposal::Tentative(operation) => {
            return compound.push(compound_bytes, |out| put_tentative(proposed, operation, out));
        }
        Proposal::Empty { .. } => LogEntry::Empty { proposed },
        Proposal::Evict(victims) => LogEntry::Evict { proposed, victims: take(victims) },
        Proposal::RecordChanges(scope, max_bytes) => {
            LogEntry::RecordChanges { proposed, scope: scope.take(), max_bytes: *max_bytes }
        }
        Proposal::RecordScopes(scopes, max_bytes) => {
            LogEntry::RecordScopes { proposed, scopes: take(scopes), max_bytes: *max_bytes }
        }
        &mut Proposal::Quota(quota, seed) => LogEntry::Quota { proposed, quota, seed },
        Proposal::Promises { promises, hints, watermarks } => LogEntry::Promises {
            proposed,
            promises: take(promises),
            hints: *hints,
            watermarks: take(watermarks),
        },
        &mut Proposal::Expire(most) => LogEntry::Expire { proposed, most },
        Proposal::Metadata(change) => LogEntry::Metadata { proposed, change: take(change) },
        &mut Proposal::Admitted(replica, Rebuild { nonce, data_dir }, base) => {
            LogEntry::Admitted { proposed, replica, nonce, data_dir, base }
        }
        &mut Proposal::Closed(origin) => LogEntry::Closed { proposed, origin },
        &mut Proposal::Rules(version) => LogEntry::Rules { proposed, version },
        Proposal::HintOrigins(nodes) => LogEntry::HintOrigins { proposed, nodes: take(nodes) },
        &mut Proposal::Migration(stage) => LogEntry::Migration { proposed, stage },
        &mut Proposal::Left(origin, since) => LogEntry::Left { proposed, origin, since },
        &mut Proposal::Stepped(by_ms) => LogEntry::Stepped { proposed, by_ms },
        Proposal::SubBatch(sub_batch) => LogEntry::BatchPrepare { proposed, sub_batch: take(sub_batch) },
        Proposal::BatchCommit(commit) => LogEntry::of_commit(proposed, take(commit)),
        &mut Proposal::BatchOutcome { id, committed, is_awaited } => {
            LogEntry::BatchOutcome { is_awaited, proposed, id, committed }
        }
    };
    compound.push(compound_bytes, |out| entry.put(out));
}
