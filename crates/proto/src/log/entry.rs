//! The entries of a group's Raft log. Each holds one command, the leader's clock at proposal, and
//! the sequence number that makes it take effect once.
//!
//! An entry is a [`LogEntry`] in `postcard`, which is opaque to the consensus layer. Several writes
//! may share one Raft entry (`compound_entry`). The commit
//! timestamp is not in the entry. Each replica computes the same one when it applies it:
//! `max(proposed, last + 1)` (`docs/internals/writes.md`, *Time*, rule 2).

use crate::hlc::Timestamp;
use crate::ids::{CoordinatorId, Incarnation, NodeId, ReplicaId};
use crate::legacy::two_phase::{Commit, Prepare, TransactionId};
use crate::log::batch::{BatchCommit, BatchId, SubBatch};
use crate::log::compound_entry;
use crate::log::tentative::{Operation, Origin, Watermark};
use crate::log::upload::UploadStep;
use crate::ops::{Read, Transaction, Write};
use crate::peer::eviction::Victims;
use crate::peer::quota::Quota;
use crate::peer::sequencer::CrossShardRequest;
use crate::request::returned::Return;
use crate::request::script::Program;
use crate::watch::Scope;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::num::NonZeroU64;
use std::sync::Arc;

/// The position of a forwarded write in its write channel: the ordered sequence of all strong
/// writes from one coordinator to one shard.
///
/// The dedup table records the number up to which each channel is applied. The state machine
/// applies a write only if that number equals `previous`. If the write's own number is not above
/// it, the write is a duplicate and gets its stored reply. Anything else is a gap: the entry
/// changes nothing, and the coordinator resends. So a failover never applies a write twice and
/// never reorders writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelPosition {
    /// The node and core that hold the client's connection.
    pub coordinator: CoordinatorId,
    /// The incarnation of that node.
    pub incarnation: Incarnation,
    /// The write's number in this channel, from 1.
    pub number: u64,
    /// The preceding number. The coordinator skips numbers whose deadline passed before they were
    /// sent.
    pub previous: u64,
    /// The coordinator has every reply up to this number, so replicas may drop them.
    pub acknowledged: u64,
}

impl ChannelPosition {
    /// The position of the next write, if the coordinator sends both together and skips no number.
    #[inline]
    pub fn next(&self) -> ChannelPosition {
        ChannelPosition { number: self.number.wrapping_add(1), previous: self.number, ..*self }
    }
}

/// The request ID that a client gave to an idempotent write, so that it can retry safely (`WITH …
/// ID client:n`). IDs are compared by name and number alone.
#[derive(Clone, Debug)]
pub struct ClientRequestId {
    /// The client's name. It must be unique for as long as the client retries writes.
    pub client: Arc<[u8]>,
    /// The client's sequence number for the write, increasing from 1.
    pub number: u64,
    /// The write that it was sent with.
    pub fingerprint: Option<Fingerprint>,
}

impl ClientRequestId {
    /// An ID without a fingerprint.
    pub fn new(client: impl AsRef<[u8]>, number: u64) -> ClientRequestId {
        ClientRequestId { client: client.as_ref().into(), number, fingerprint: None }
    }

    /// Whether it is known to belong to another write than the one with this fingerprint.
    pub fn differs_from(&self, fingerprint: Option<Fingerprint>) -> bool {
        self.fingerprint.zip(fingerprint).is_some_and(|(own, other)| own != other)
    }
}

impl PartialEq for ClientRequestId {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number && self.client == other.client
    }
}

impl Eq for ClientRequestId {}

impl PartialOrd for ClientRequestId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ClientRequestId {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.client, self.number).cmp(&(&other.client, other.number))
    }
}

/// A hash of the write that a client has sent, which tells a retry from another write with the same
/// request ID. IDs have one from `Versions::EXACT_REPLIES` on. An ID without one matches every
/// write, so a retry that spans that upgrade is still recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(NonZeroU64);

impl Fingerprint {
    /// `None` for 0, which is the stored form of no fingerprint.
    pub fn from_bits(bits: u64) -> Option<Fingerprint> {
        NonZeroU64::new(bits).map(Fingerprint)
    }

    /// Its stored form.
    pub fn bits(self) -> u64 {
        self.0.get()
    }
}

/// The action of a write entry. Every action consumes the entry's number in the write channel. Only
/// the first entry with a given number counts, so the client's reply holds for every attempt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum EntryAction {
    /// No effect, and no client is waiting: the deadline passed while it was unknown whether a
    /// leader had the write.
    Nothing,
    /// Applies the write.
    Apply(Write),
    /// Rejects the write: it would grow the data, and the leader had reached its memory limit.
    RejectOutOfMemory,
    /// Rejects the write: it would grow the data, and the leader's disk was nearly full.
    RejectDiskFull,
    /// Serves a read from the state at this log position. The client pipelined the read between two
    /// writes (`docs/internals/reads.md`, *Reads between writes*). It is stored as bytes that only
    /// the replying node decodes, so reads can change between versions and old logs stay valid.
    Read(Bytes),
    /// Applies several operations atomically.
    Atomic(Box<Transaction>),
    /// Scripts that are forwarded to the leader, which runs them. The log records only their
    /// effects (`Atomic`).
    Run(Box<Program>),
    /// Only in legacy logs: prepares this shard's part of a cross-shard transaction. Nothing
    /// else is applied until the entry with its outcome.
    LegacyPrepare(Box<Prepare>),
    /// Only in legacy logs: commits a cross-shard transaction, and applies its part in this
    /// shard.
    LegacyCommit(Box<Commit>),
    /// Only in legacy logs: rejects the write, because one of its keys is locked by a batch whose
    /// outcome is overdue.
    RejectLocked,
    /// A request that is forwarded to the sequencer. The log records only its outcome
    /// ([`LogEntry::BatchCommit`]).
    Sequence {
        /// The request.
        request: Box<CrossShardRequest>,
        /// Whether the reply lists the keys that it wrote, for `CLIENT TRACKING`.
        lists_keys: bool,
    },
    /// Returns the request to its coordinator. It consumes no request ID.
    Return(Return),
    /// Continues or drops the upload of a large value.
    Upload(UploadStep),
}

impl EntryAction {
    /// Sets whether the sequencer's reply lists the written keys. Other actions have no such reply.
    pub fn ask_for_keys(&mut self, is_wanted: bool) {
        if let EntryAction::Sequence { lists_keys, .. } = self {
            *lists_keys = is_wanted;
        }
    }

    /// The action for a read that goes through the log.
    pub fn from_read(read: &Read) -> EntryAction {
        EntryAction::Read(Bytes::from(postcard::to_vec(read).expect("encoding to memory cannot fail")))
    }

    /// Decodes the read of a [`EntryAction::Read`]; `None` if this version cannot.
    pub fn decode_read(read: &[u8]) -> Option<Read> {
        postcard::from_bytes(read).ok()
    }

    /// Whether the action can turn out to have no effect when it is applied.
    pub fn may_do_nothing(&self) -> bool {
        match self {
            EntryAction::Atomic(transaction) => !transaction.watches.is_empty(),
            EntryAction::Run(program) => !program.watches.is_empty(),
            EntryAction::LegacyPrepare(_) | EntryAction::LegacyCommit(_) | EntryAction::Sequence { .. } => {
                true
            }
            _ => false,
        }
    }

    /// Whether one of its writes refers to an upload.
    #[inline]
    pub fn refers_to_upload(&self) -> bool {
        match self {
            EntryAction::Apply(write) => write.as_uploaded().is_some(),
            EntryAction::Atomic(transaction) => transaction.writes().any(|it| it.as_uploaded().is_some()),
            EntryAction::Run(program) => program.refers_to_upload(),
            _ => false,
        }
    }

    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            EntryAction::Apply(write) => write.weight_bytes(),
            EntryAction::Read(read) => 64 + read.len(),
            EntryAction::Atomic(transaction) => transaction.weight_bytes(),
            EntryAction::Run(program) => program.weight_bytes(),
            EntryAction::LegacyPrepare(part) => 64 + part.transaction.weight_bytes(),
            EntryAction::LegacyCommit(part) => {
                64 + 8 * part.participants.len() + part.transaction.weight_bytes()
            }
            EntryAction::Sequence { request, .. } => request.weight_bytes(),
            EntryAction::Upload(step) => 64 + step.added_bytes(),
            EntryAction::Nothing
            | EntryAction::RejectOutOfMemory
            | EntryAction::RejectDiskFull
            | EntryAction::RejectLocked
            | EntryAction::Return(_) => 64,
        }
    }
}

/// One command of a group's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LogEntry {
    /// An empty entry. It advances the shard's safe time, so that keys expire and waiting reads can
    /// proceed.
    Empty {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
    },
    /// A write to a shard.
    Write {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The write's position in its write channel.
        position: ChannelPosition,
        /// The request ID, if the client gave one.
        client: Option<ClientRequestId>,
        /// The action to apply.
        action: EntryAction,
    },
    /// An encoded change of the cluster metadata. It is idempotent, so it needs no sequence number.
    Metadata {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The encoded change.
        change: Bytes,
    },
    /// A tentative write, to be resolved. Any node that holds it may have sent it to the leader,
    /// and more than once. The state machine takes the writes of each origin in order, each once.
    Tentative {
        /// The leader's clock when it proposed: later than everything on which the write depends.
        proposed: Timestamp,
        /// The tentative write.
        operation: Box<Operation>,
    },
    /// Raises the GC floor: key histories up to `gc_floor` can be dropped. From now on, an
    /// assignment whose origin had an older safe time is superseded.
    GcFloor {
        /// The leader's clock when it proposed: later than all watermarks.
        proposed: Timestamp,
        /// The new GC floor.
        gc_floor: Timestamp,
        /// The newest watermarks that the leader has. The dots that they cover leave the keys'
        /// histories.
        watermarks: Vec<Watermark>,
    },
    /// The form of `Admitted` that earlier versions wrote. It has no information about the origin's
    /// writes.
    Rebuilt {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The replica.
        replica: ReplicaId,
        /// The random number that the replica chose when its rebuild began. The entry applies only
        /// to that rebuild.
        nonce: u64,
        /// The number of the replica's data directory, from 1. Each data directory is a separate
        /// origin.
        data_dir: u32,
    },
    /// Closes an origin whose data directory is lost. Its unresolved writes will never be resolved,
    /// and no session waits for them.
    Closed {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The origin.
        origin: Origin,
    },
    /// The clocks of a majority were stepped forward, so this much of the elapsed time has not
    /// really passed. The dedup table retains its replies for that much longer.
    Stepped {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// By how much, in milliseconds.
        by_ms: u64,
    },
    /// Starts a mass expiry. From this entry on, the expired keys are absent, and this entry and
    /// later ones remove their items in small batches. Without it, the first entry after an expiry
    /// removes all expired items.
    Expire {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// How many items this entry removes at most.
        most: u32,
    },
    /// Admits a replica that is new, or that has lost its durable state and is being rebuilt. It
    /// can install a snapshot that contains this entry. From here on the shard lists its origin.
    Admitted {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The replica.
        replica: ReplicaId,
        /// The random number that the replica chose when its rebuild began. The entry applies only
        /// to that rebuild.
        nonce: u64,
        /// The number of the replica's data directory, from 1. Each data directory is a separate
        /// origin.
        data_dir: u32,
        /// Nothing of this origin up to this number is unresolved in the shard.
        base: u64,
    },
    /// Removes an origin from the shard's list: its node has no replica of the shard and holds none
    /// of its unresolved writes.
    Left {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The origin.
        origin: Origin,
        /// When the shard listed it. If it was listed again later, it stays.
        since: Timestamp,
    },
    /// The outcome of a transaction of [`EntryAction::LegacyPrepare`]. If this shard has prepared
    /// it, its part is applied or dropped.
    LegacyDecided {
        /// The leader's clock when it proposed: not earlier than the commit.
        proposed: Timestamp,
        /// The transaction.
        id: TransactionId,
        /// When it was committed; `None` if it never will be.
        committed: Option<Timestamp>,
    },
    /// All participants of these transactions have the outcome, so the shard that has decided them
    /// forgets it.
    LegacyFinished {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The transactions.
        ids: Vec<TransactionId>,
    },
    /// Stores this shard's sub-batch, and locks its keys.
    BatchPrepare {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The sub-batch.
        sub_batch: Box<SubBatch>,
    },
    /// Commits a batch, and applies the home shard's own sub-batch. The commit time is just before
    /// the entry's.
    BatchCommit {
        /// The leader's clock when it proposed: later than all votes and all sessions of the batch.
        proposed: Timestamp,
        /// The commit.
        commit: Box<BatchCommit>,
    },
    /// The outcome of a batch. It applies or drops this shard's sub-batch, and releases its locks.
    /// In the home shard's log, an abort also prevents the commit.
    BatchOutcome {
        /// Whether a request waited for the locks. This field is first, for `is_background`.
        is_awaited: bool,
        /// The leader's clock when it proposed: later than the commit time.
        proposed: Timestamp,
        /// The batch.
        id: BatchId,
        /// Its commit time; `None` if it will never commit.
        committed: Option<Timestamp>,
    },
    /// Evicts keys.
    Evict {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The keys.
        victims: Victims,
    },
    /// Starts or renews the recording of changes for a watch.
    RecordChanges {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The keys; `None` if only the size changes.
        scope: Option<Scope>,
        /// The size of the shard's whole history from now on.
        max_bytes: u64,
    },
    /// Sets the memory for the shard's bookkeeping. A shard's first such entry
    /// brings in `Rules::Quotas`.
    Quota {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The quota from now on.
        quota: Quota,
        /// The key of the filters' hashes. Only that of the first entry counts.
        seed: u64,
    },
    /// Records the promises of some origins. It replaces `GcFloor` in a shard with a quota, whose
    /// GC floor is the lowest promise.
    Promises {
        /// The leader's clock when it proposed: later than all watermarks.
        proposed: Timestamp,
        /// No unresolved or future write of each origin has a lower `seen`.
        promises: Vec<(Origin, Timestamp)>,
        /// No unresolved or future hint has a request ID that was used up to this time.
        hints: Timestamp,
        /// The newest watermarks that the leader has.
        watermarks: Vec<Watermark>,
    },
    /// `RecordChanges` for several scopes, in a shard with a quota.
    RecordScopes {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The keys.
        scopes: Vec<Scope>,
        /// The size of the shard's whole history from now on.
        max_bytes: u64,
    },
    /// Holds or releases the expiry of keys and fields, unless the shard has reached this stage.
    Migration {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The cluster's stage.
        stage: crate::log::migration::Stage,
    },
    /// From this entry on, the shard follows the rules of this protocol version. It follows the
    /// shard's first quota.
    Rules {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The version, 15 or later.
        version: u8,
    },
    /// Names the members that may store hints for the shard. Each has a promise and a filter, like
    /// a listed origin.
    HintOrigins {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The members that have no listed origin.
        nodes: Vec<NodeId>,
    },
    /// Like `BatchCommit`, for a batch with request IDs. It aborts the batch instead if the home
    /// shard has seen one of them.
    IdentifiedCommit {
        /// As for `BatchCommit`.
        proposed: Timestamp,
        /// The commit.
        commit: Box<BatchCommit>,
        /// Its `request_ids`.
        request_ids: Vec<(u32, ClientRequestId)>,
    },
}

impl LogEntry {
    /// The entry that commits a batch.
    pub fn of_commit(proposed: Timestamp, mut commit: Box<BatchCommit>) -> LogEntry {
        let request_ids = std::mem::take(&mut commit.request_ids);
        if request_ids.is_empty() {
            LogEntry::BatchCommit { proposed, commit }
        } else {
            LogEntry::IdentifiedCommit { proposed, commit, request_ids }
        }
    }

    /// The leader's clock when it proposed the entry.
    pub fn proposed(&self) -> Timestamp {
        match self {
            LogEntry::Empty { proposed }
            | LogEntry::Write { proposed, .. }
            | LogEntry::Tentative { proposed, .. }
            | LogEntry::GcFloor { proposed, .. }
            | LogEntry::Metadata { proposed, .. }
            | LogEntry::Rebuilt { proposed, .. }
            | LogEntry::Closed { proposed, .. }
            | LogEntry::Stepped { proposed, .. }
            | LogEntry::Expire { proposed, .. }
            | LogEntry::Evict { proposed, .. }
            | LogEntry::RecordChanges { proposed, .. }
            | LogEntry::RecordScopes { proposed, .. }
            | LogEntry::Quota { proposed, .. }
            | LogEntry::Promises { proposed, .. }
            | LogEntry::Admitted { proposed, .. }
            | LogEntry::Left { proposed, .. }
            | LogEntry::Migration { proposed, .. }
            | LogEntry::Rules { proposed, .. }
            | LogEntry::HintOrigins { proposed, .. }
            | LogEntry::LegacyDecided { proposed, .. }
            | LogEntry::BatchPrepare { proposed, .. }
            | LogEntry::BatchCommit { proposed, .. }
            | LogEntry::IdentifiedCommit { proposed, .. }
            | LogEntry::BatchOutcome { proposed, .. }
            | LogEntry::LegacyFinished { proposed, .. } => *proposed,
        }
    }

    /// Whether these bytes encode an entry that no client waits for. The origin has already
    /// acknowledged a tentative write, and the sequencer a batch. GC floors and expiries are
    /// housekeeping.
    pub fn is_background(bytes: &[u8]) -> bool {
        matches!(bytes, [3 | 4 | 8 | 10 | 12 | 19, ..] | [15, 0, ..] | [compound_entry::TAG, 0, ..])
    }

    /// Whether these bytes encode the sub-batch or the commit of a batch, for which all cross-shard
    /// requests wait.
    pub fn is_urgent(bytes: &[u8]) -> bool {
        matches!(bytes, [13 | 14 | 24, ..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::log::tentative::Dot;
    use crate::ops::{StringRead, StringWrite};

    /// Logs outlive the program that wrote them. The first two actions are encoded like the
    /// `Option<Write>` that they replaced.
    #[test]
    fn the_encoding_of_actions_is_stable() {
        let write = Write::String(StringWrite::GetDel { key: Bytes::from_static(b"k") });
        let bytes = |action: &EntryAction| postcard::to_vec(action).expect("encoding to memory cannot fail");
        assert_eq!(bytes(&EntryAction::Nothing), bytes_of(&None));
        assert_eq!(bytes(&EntryAction::Apply(write.clone())), bytes_of(&Some(write)));
        assert_eq!(bytes(&EntryAction::RejectOutOfMemory), [2]);
        assert_eq!(bytes(&EntryAction::RejectDiskFull), [3]);
        let read = Read::String(StringRead::Get { key: Bytes::from_static(b"k") });
        assert_eq!(bytes(&EntryAction::from_read(&read)), [4, 4, 0, 0, 1, b'k']);
        assert_eq!(EntryAction::decode_read(&[0, 0, 1, b'k']), Some(read));
        assert_eq!(EntryAction::decode_read(&[255]), None);
    }

    #[test]
    fn only_tentative_writes_and_housekeeping_are_background_entries() {
        let proposed = Timestamp(7);
        let write = Write::String(StringWrite::GetDel { key: Bytes::from_static(b"k") });
        let dot = Dot { origin: Origin::first_of(NodeId(1)), number: 2 };
        let operation =
            Operation { seen: proposed, dep_hlc: proposed, ..Operation::new(dot, 1, proposed, write) };
        let position = ChannelPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number: 1,
            previous: 0,
            acknowledged: 0,
        };
        let is_background = |entry: &LogEntry| {
            LogEntry::is_background(&postcard::to_vec(entry).expect("encoding to memory cannot fail"))
        };
        assert!(is_background(&LogEntry::Tentative { proposed, operation: Box::new(operation) }));
        assert!(is_background(&LogEntry::GcFloor { proposed, gc_floor: proposed, watermarks: vec![] }));
        let promises = vec![];
        let watermarks = vec![];
        assert!(is_background(&LogEntry::Promises { proposed, promises, hints: proposed, watermarks }));
        assert!(is_background(&LogEntry::Expire { proposed, most: 9 }));
        assert!(is_background(&LogEntry::LegacyFinished { proposed, ids: vec![] }));
        let id = TransactionId::default();
        assert!(!is_background(&LogEntry::LegacyDecided { proposed, id, committed: None }));
        for is_awaited in [false, true] {
            let id = BatchId::default();
            let committed = None;
            assert_ne!(
                is_background(&LogEntry::BatchOutcome { is_awaited, proposed, id, committed }),
                is_awaited
            );
        }
        assert!(!is_background(&LogEntry::Empty { proposed }));
        assert!(!is_background(&LogEntry::Write {
            proposed,
            position,
            client: None,
            action: EntryAction::Nothing
        }));
        assert!(!is_background(&LogEntry::Metadata { proposed, change: Bytes::new() }));
        assert!(!LogEntry::is_background(&[]), "an entry of the Raft library");
    }

    #[test]
    fn only_the_sub_batches_and_commits_of_batches_are_urgent() {
        let proposed = Timestamp(7);
        let is_urgent = |entry: LogEntry| {
            LogEntry::is_urgent(&postcard::to_vec(&entry).expect("encoding to memory cannot fail"))
        };
        assert!(is_urgent(LogEntry::BatchPrepare { proposed, sub_batch: Default::default() }));
        assert!(is_urgent(LogEntry::BatchCommit { proposed, commit: Default::default() }));
        let commit = Default::default();
        assert!(is_urgent(LogEntry::IdentifiedCommit { proposed, commit, request_ids: vec![] }));
        let id = BatchId::default();
        assert!(!is_urgent(LogEntry::BatchOutcome { is_awaited: true, proposed, id, committed: None }));
        assert!(!is_urgent(LogEntry::LegacyFinished { proposed, ids: vec![] }));
    }

    fn bytes_of(write: &Option<Write>) -> Vec<u8> {
        postcard::to_vec(write).expect("encoding to memory cannot fail")
    }
}
