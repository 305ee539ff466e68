//! The state machine of one group: a pure function of its log.
//!
//! A shard's state machine holds its keys ([`ShardState`]), its dedup table ([`DedupTable`]), the
//! state that resolves tentative writes ([`Arbitration`]) and the origins that may accept them
//! ([`Origins`]). The metadata group's holds [`MetadataState`]. `apply` cannot fail: a command
//! error is a reply, identical on every replica. An entry's commit timestamp is `max(proposed, last
//! + 1)`, so log order is timestamp order.
//!
//! Error texts that `apply` produces are replicated state: the dedup table stores replies, and
//! replicas compare digests that cover it. Changing such a text needs a new protocol version, or
//! replicas diverge during a rolling upgrade.
//!
//! The state machine has no notion of leadership, waiting clients or clocks.

pub(crate) mod access_table;
pub mod apply;
pub mod arbitration;
pub mod batch;
pub mod bookkeeping;
mod client_writes;
pub mod dedup;
pub mod dump;
mod earlier_deletions;
mod evicting;
mod expiring;
mod filter;
pub(crate) mod followed;
mod frozen;
pub(crate) mod growth;
pub(crate) mod history;
pub(crate) mod images;
mod imaging;
#[cfg(debug_assertions)]
mod invariants;
mod key_events;
mod key_ownership;
pub(crate) mod origin_filters;
pub mod origins;
mod past;
pub mod query;
pub mod rebuilds;
mod reload;
mod safe_time;
pub(crate) mod split;
mod together;
pub mod two_phase;
pub mod types;
mod written;

pub use frozen::Frozen;
pub use past::Committed;
pub(crate) use past::PastState;

use crate::planted::Planted;
use crate::state_machine::access_table::AccessTable;
use crate::state_machine::arbitration::{Arbitration, Verdict};
use crate::state_machine::batch::{BatchProgress, Batches};
use crate::state_machine::dedup::DedupTable;
use crate::state_machine::history::ChangeHistory;
use crate::state_machine::origins::Origins;
use crate::state_machine::rebuilds::{Rebuild, Rebuilds};
use crate::state_machine::two_phase::TwoPhase;
use bookkeeping::AppliedQuota;
use bytes::Bytes;
use dedup::IndependentReplies;
use followed::Followed;
use metadata::state::{Change, MetadataState};
use origin_filters::OriginFilters;
use proto::conflict_record::ConflictRecord;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, NodeId, ReplicaId, Slot};
use proto::key_events::KeyEvents;
use proto::log_entry::{ChannelPosition, EntryAction, LogEntry};
use proto::outcome::Outcome;
use proto::subscribers::Publication;
use proto::tentative::{Dot, Dots, Operation, Origin};
use proto::two_phase::TransactionId;
use proto::wire::Reader;
use std::mem::take;
use storage::state::ShardState;
use written::{empties, written_by};

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Applied {
    /// No result that a node waits for.
    Quietly,
    /// The outcome of a write from a coordinator's write channel.
    Write {
        /// The write's position in its channel.
        position: ChannelPosition,
        /// The write's outcome.
        outcome: Outcome,
        /// The dots that the writer now depends on, if the write read existing data.
        dots: Dots,
        /// Whether this entry applied the write. False for a duplicate.
        fresh: bool,
    },
    /// A read from a coordinator's write channel, to be served from the current state.
    Read {
        /// The read's position in its channel.
        position: ChannelPosition,
        /// The encoded read.
        read: Bytes,
    },
    /// A write arrived before its predecessor in the write channel. The entry changed nothing.
    Gap {
        /// The write's position in its channel.
        position: ChannelPosition,
        /// The number up to which the channel is applied.
        mark: u64,
    },
    /// The entry contained a tentative write.
    Tentative {
        /// The write's dot.
        dot: Dot,
        /// The entry's commit timestamp.
        at: Timestamp,
        /// The outcome of the write.
        verdict: Verdict,
    },
    /// The shard's part of a batch has changed.
    Batch(BatchProgress),
    /// A transaction without a sequencer has its outcome here.
    Finished {
        /// The transaction.
        id: TransactionId,
        /// The replies of its part, if this entry applied it.
        outcome: Option<Outcome>,
        /// The dots on which the client depends from now on.
        dots: Dots,
    },
    /// The cluster metadata may have changed.
    Metadata,
}

/// The state of a group.
#[derive(Debug)]
pub enum StateMachine {
    /// A shard.
    Shard(Box<ShardMachine>),
    /// The metadata group.
    Metadata(Box<MetadataMachine>),
}

/// The keys that entries have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Touched {
    /// Keys that were written.
    pub(crate) keys: Vec<Bytes>,
    /// Keys that expired or were evicted.
    pub(crate) expired: Vec<Bytes>,
    /// Whether any other key may have changed too.
    pub(crate) is_everything: bool,
}

/// A shard's replicated state.
#[derive(Debug)]
pub struct ShardMachine {
    first: Slot,
    count: u16,
    /// Its keys.
    pub state: ShardState,
    /// Its dedup table.
    pub dedup: DedupTable,
    /// The part that resolves tentative writes.
    pub arbitration: Arbitration,
    /// The replicas that were ever rebuilt.
    pub rebuilds: Rebuilds,
    /// The origins that may have accepted tentative writes of this shard.
    pub origins: Origins,
    /// The memory for its bookkeeping, once its log has set one.
    quota: Option<AppliedQuota>,
    /// The origins' promises, and the hashes of what it has forgotten since.
    pub(crate) filters: OriginFilters,
    /// Cross-shard transactions without a sequencer.
    pub two_phase: TwoPhase,
    /// Batches of cross-shard requests.
    pub batches: Batches,
    /// The recent changes, if any key is watched.
    pub(crate) history: Option<Box<ChangeHistory>>,
    /// Which replies of the dedup table had no dots. Not replicated.
    pub(crate) independent_replies: IndependentReplies,
    /// No client has written after this time. Not replicated.
    pub(crate) written_at: Timestamp,
    /// What did not take effect since the last [`StateMachine::take_conflict_records`]. Not
    /// replicated.
    conflict_records: Vec<ConflictRecord>,
    /// What the holder of its unresolved writes must learn. Not replicated.
    followed: Followed,
    /// The earlier versions of its keys, while stable reads are on. Not replicated.
    images: Option<Box<images::Images>>,
    /// The nodes that received its replicas at bootstrap. Not replicated.
    initial_members: Vec<NodeId>,
    /// Keys that have expired since the last [`StateMachine::take_expired`]. Not replicated.
    expired_keys: u64,
    /// The same for evicted keys.
    evicted_keys: u64,
    /// The use of keys, unless the policy is `noeviction`. Not replicated.
    pub(crate) accesses: Option<AccessTable>,
    /// The keys that entries have changed, if tracking is enabled. Not replicated.
    touched: Option<Touched>,
    /// Pub/Sub messages of applied transactions, and keyspace notifications. Not replicated.
    published: Vec<Publication>,
    /// The enabled classes of keyspace notifications. Not replicated.
    notifications: KeyEvents,
}

/// The metadata group's replicated state.
#[derive(Clone, Debug)]
pub struct MetadataMachine {
    /// Members, shard map, settings.
    pub state: MetadataState,
    /// The commit timestamp of the last entry.
    pub last: Timestamp,
    /// The replicas that were ever rebuilt.
    pub rebuilds: Rebuilds,
}

impl StateMachine {
    /// An empty shard of the slots `first` to `first + count - 1`.
    pub fn shard(first: Slot, count: u16) -> StateMachine {
        let state = ShardState::new(first, count);
        StateMachine::Shard(Box::new(ShardMachine {
            first,
            count,
            state,
            dedup: DedupTable::default(),
            arbitration: Arbitration::default(),
            rebuilds: Rebuilds::default(),
            origins: Origins::default(),
            quota: None,
            filters: OriginFilters::default(),
            written_at: Timestamp::ZERO,
            conflict_records: Vec::new(),
            followed: Followed::default(),
            images: None,
            two_phase: TwoPhase::default(),
            batches: Batches::default(),
            history: None,
            initial_members: Vec::new(),
            independent_replies: IndependentReplies::default(),
            expired_keys: 0,
            evicted_keys: 0,
            accesses: None,
            touched: None,
            published: Vec::new(),
            notifications: KeyEvents::NONE,
        }))
    }

    /// Sets the nodes that received the shard's replicas at bootstrap.
    pub fn with_initial_members(mut self, initial_members: Vec<NodeId>) -> StateMachine {
        if let StateMachine::Shard(shard) = &mut self {
            shard.origins = Origins::bootstrap(&initial_members);
            shard.initial_members = initial_members;
        }
        self
    }

    /// The state machine of the metadata group after bootstrap.
    pub fn metadata(state: MetadataState) -> StateMachine {
        StateMachine::Metadata(Box::new(MetadataMachine {
            state,
            last: Timestamp::ZERO,
            rebuilds: Rebuilds::default(),
        }))
    }

    /// The commit timestamp of the last entry applied.
    pub fn last(&self) -> Timestamp {
        match self {
            StateMachine::Shard(shard) => shard.state.last(),
            StateMachine::Metadata(metadata) => metadata.last,
        }
    }

    /// The time up to which the state of all keys is final.
    pub fn safe_time(&self) -> Timestamp {
        self.as_shard().map_or(self.last(), ShardMachine::safe_time)
    }

    /// The commit timestamp that an entry would get if it came next.
    pub(crate) fn time_of(&self, entry: Option<&LogEntry>) -> Timestamp {
        entry.map_or(Timestamp::ZERO, LogEntry::proposed).max(self.last().next())
    }

    /// Whether a part has been prepared, and this entry leaves open whether it belongs to the state
    /// as of `at`, or carries it out as a part of that state.
    pub(crate) fn awaits_outcome(&self, entry: Option<&LogEntry>, at: Timestamp) -> bool {
        let Some(part) = self.as_shard().and_then(|shard| shard.two_phase.prepared()) else { return false };
        match entry {
            Some(&LogEntry::Decided { id, committed, .. }) if id == part.id => {
                committed.is_some_and(|committed| committed <= at)
            }
            _ => true,
        }
    }

    /// Applies one committed entry. Bytes that do not decode, including the Raft library's own
    /// empty entries, only advance the time.
    pub fn apply(&mut self, data: &[u8]) -> Applied {
        self.apply_decoded(Reader::copying(data).take().as_mut())
    }

    /// Like `apply`. It takes the content out of a batch's entry. The state keeps no reference to
    /// the memory of a plain SET.
    #[inline]
    pub(crate) fn apply_decoded(&mut self, mut entry: Option<&mut LogEntry>) -> Applied {
        let at = self.time_of(entry.as_deref());
        match entry.as_deref() {
            Some(&LogEntry::Rebuilt { replica, nonce, data_dir, .. }) => {
                self.take_in(replica, Rebuild { nonce, data_dir }, None);
            }
            Some(&LogEntry::Admitted { replica, nonce, data_dir, base, .. }) => {
                self.take_in(replica, Rebuild { nonce, data_dir }, Some((at, base)));
            }
            _ => {}
        }
        match self {
            StateMachine::Shard(shard) => {
                let before = match entry.as_deref() {
                    Some(entry) if shard.images.is_some() => shard.images_before(entry, at),
                    _ => None,
                };
                shard.expire(at, entry.as_deref());
                if shard.history.is_some() || matches!(entry, Some(LogEntry::RecordChanges { .. })) {
                    shard.update_recordings(at, entry.as_deref());
                }
                if let (Some(touched), Some(entry)) = (&mut shard.touched, entry.as_deref())
                    && (!shard.arbitration.planted.is(Planted::WokenByPushesOnly)
                        || matches!(entry, LogEntry::Write { action: EntryAction::Apply(_), .. }))
                {
                    let keys = written_by(entry, &shard.two_phase, &shard.batches);
                    touched.keys.extend(keys.into_iter().map(|key| Bytes::copy_from_slice(key)));
                    touched.is_everything |= empties(entry, &shard.two_phase, &shard.batches);
                }
                if let Some(&LogEntry::Stepped { by_ms, .. }) = entry.as_deref() {
                    shard.dedup.ids.keep_longer(by_ms);
                    shard.filters.keep_longer(by_ms);
                }
                if let Some(entry) = entry.as_deref().filter(|_| shard.followed.wants_writes()) {
                    shard.follow_entry(entry);
                }
                if matches!(
                    entry,
                    Some(
                        LogEntry::Write { .. }
                            | LogEntry::Tentative { .. }
                            | LogEntry::BatchCommit { .. }
                            | LogEntry::BatchOutcome { .. }
                    )
                ) {
                    shard.written_at = at;
                }
                shard.dedup.ids.age(at);
                shard.two_phase.age(at);
                let applied = match entry.as_deref_mut() {
                    Some(LogEntry::Write { position, client, action, .. }) => {
                        shard.write(at, *position, client.as_ref(), action)
                    }
                    Some(LogEntry::Tentative { operation, .. }) => shard.resolve(at, operation),
                    Some(LogEntry::Promises { promises, hints, watermarks, .. }) => {
                        shard.record_promises(promises, *hints, watermarks);
                        Applied::Quietly
                    }
                    Some(LogEntry::GcFloor { gc_floor, watermarks, .. }) => {
                        shard.arbitration.raise_floor(*gc_floor, watermarks);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Closed { origin, .. }) => {
                        shard.arbitration.close(origin);
                        shard.origins.close(origin);
                        shard.follow_origins();
                        if shard.arbitration.planted.is(Planted::DedupRowDropped) {
                            shard.dedup.forget_coordinator(CoordinatorId(origin.node.0));
                        }
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Decided { id, committed, .. }) => shard.decided(at, id, committed),
                    Some(LogEntry::Finished { ids, .. }) => {
                        shard.two_phase.forget(ids);
                        Applied::Quietly
                    }
                    Some(LogEntry::BatchPrepare { part, .. }) => {
                        shard.prepare_batch(at, take(part)).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(LogEntry::BatchCommit { commit, .. }) => {
                        shard.commit_batch(at, take(commit)).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(&mut LogEntry::BatchOutcome { id, committed, .. }) => {
                        shard.finish_batch(at, id, committed).map_or(Applied::Quietly, Applied::Batch)
                    }
                    Some(LogEntry::Evict { victims, .. }) => {
                        shard.evict(at, victims);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Quota { quota, seed, .. }) => {
                        shard.set_quota(quota, seed, at);
                        Applied::Quietly
                    }
                    Some(&mut LogEntry::Left { origin, since, .. }) => {
                        shard.origins.leave(origin, since);
                        shard.follow_origins();
                        Applied::Quietly
                    }
                    Some(
                        LogEntry::Empty { .. }
                        | LogEntry::Metadata { .. }
                        | LogEntry::Rebuilt { .. }
                        | LogEntry::Admitted { .. }
                        | LogEntry::Stepped { .. }
                        | LogEntry::RecordChanges { .. }
                        | LogEntry::Expire { .. },
                    )
                    | None => Applied::Quietly,
                };
                if let Some(entry) = entry.as_deref().filter(|_| shard.followed.wants_writes()) {
                    shard.follow_result(entry, &applied);
                }
                if let (Some(before), Some(entry)) = (before, entry.as_deref()) {
                    shard.keep_images(before, entry, &applied);
                }
                shard.enforce_quota();
                if shard.arbitration.planted.is(Planted::TombstonesDropped) {
                    shard.arbitration.drop_deletions(&shard.state);
                }
                applied
            }
            StateMachine::Metadata(metadata) => {
                metadata.last = at;
                match entry {
                    Some(LogEntry::Metadata { change, .. }) => metadata.change(change),
                    _ => Applied::Quietly,
                }
            }
        }
    }

    /// Admits a replica. `listing` has the entry's time and the origin's base, unless an earlier
    /// version wrote the entry.
    fn take_in(&mut self, replica: ReplicaId, rebuild: Rebuild, listing: Option<(Timestamp, u64)>) {
        let is_news = self.rebuilds_mut().take_in(replica, rebuild);
        let StateMachine::Shard(shard) = self else { return };
        match listing {
            _ if !is_news => {}
            Some((at, base)) => {
                shard.origins.list(Origin::of_data_dir(replica.node(), rebuild.data_dir), at, base);
            }
            None => shard.origins.list_data_dirs(replica.node(), rebuild.data_dir, &shard.arbitration),
        }
        shard.follow_origins();
    }

    /// The number of keys that have expired since the last call.
    pub(crate) fn take_expired(&mut self) -> u64 {
        match self {
            StateMachine::Shard(shard) => take(&mut shard.expired_keys),
            StateMachine::Metadata(_) => 0,
        }
    }

    /// The number of replies that the quota for request IDs has displaced since the last call.
    pub(crate) fn take_dropped_replies(&mut self) -> u64 {
        match self {
            StateMachine::Shard(shard) => shard.dedup.ids.take_dropped_replies(),
            StateMachine::Metadata(_) => 0,
        }
    }

    /// Takes the records of what has not taken effect since the last call.
    pub fn take_conflict_records(&mut self) -> Vec<ConflictRecord> {
        match self {
            StateMachine::Shard(shard) => take(&mut shard.conflict_records),
            StateMachine::Metadata(_) => Vec::new(),
        }
    }

    /// Enables or disables tracking of the keys that later entries change.
    pub(crate) fn note_touched(&mut self, notes: Option<Touched>) {
        if let StateMachine::Shard(shard) = self {
            shard.touched = notes;
        }
    }

    /// Takes the tracked keys.
    pub(crate) fn take_touched(&mut self) -> Touched {
        match self {
            StateMachine::Shard(shard) => shard.touched.take().unwrap_or_default(),
            StateMachine::Metadata(_) => Touched::default(),
        }
    }

    /// Sets the enabled classes of keyspace notifications.
    pub(crate) fn set_key_events(&mut self, notifications: KeyEvents) {
        if let StateMachine::Shard(shard) = self {
            shard.notifications = notifications;
        }
    }

    /// Takes the Pub/Sub messages of transactions and the keyspace notifications since the last
    /// call, if there are any.
    #[inline]
    pub(crate) fn take_published(&mut self) -> Option<Vec<Publication>> {
        match self {
            StateMachine::Shard(shard) if !shard.published.is_empty() => Some(take(&mut shard.published)),
            _ => None,
        }
    }

    /// Enables a planted bug of the state machine.
    pub fn with_planted(mut self, planted: Planted) -> StateMachine {
        if let StateMachine::Shard(shard) = &mut self {
            shard.arbitration.planted = planted;
        }
        self
    }

    /// The planted bug: keys that are due by a replica's own clock are removed.
    pub fn expire_by(&mut self, wall_ms: u64) {
        let StateMachine::Shard(shard) = self else { return };
        let is_due = |at: Option<u64>| at.is_some_and(|at| at <= wall_ms);
        let due = shard.state.iter().filter(|(_, item)| is_due(item.expires_at_ms()));
        let due: Vec<(Vec<u8>, Timestamp)> = due.map(|(key, item)| (key.to_vec(), item.version)).collect();
        for (key, version) in due {
            shard.state.remove(&key, version);
        }
    }

    /// The replicas of this group that were ever rebuilt.
    pub fn rebuilds(&self) -> &Rebuilds {
        match self {
            StateMachine::Shard(shard) => &shard.rebuilds,
            StateMachine::Metadata(metadata) => &metadata.rebuilds,
        }
    }

    fn rebuilds_mut(&mut self) -> &mut Rebuilds {
        match self {
            StateMachine::Shard(shard) => &mut shard.rebuilds,
            StateMachine::Metadata(metadata) => &mut metadata.rebuilds,
        }
    }

    /// About how many bytes the state occupies in memory.
    pub fn bytes(&self) -> u64 {
        match self {
            StateMachine::Shard(shard) => {
                shard.state.bytes()
                    + shard.arbitration.bytes()
                    + shard.filters.bytes()
                    + shard.quota.map_or(0, |_| shard.dedup.ids.bytes())
                    + shard.batches.prepared().map_or(0, |prepared| prepared.staged.bytes())
                    + shard.history.as_deref().map_or(0, ChangeHistory::bytes)
            }
            StateMachine::Metadata(_) => 0,
        }
    }

    /// The state machine of the shard, if it is one.
    pub fn as_shard(&self) -> Option<&ShardMachine> {
        match self {
            StateMachine::Shard(shard) => Some(shard),
            StateMachine::Metadata(_) => None,
        }
    }

    /// The state machine of the metadata group, if it is one.
    pub fn as_metadata(&self) -> Option<&MetadataMachine> {
        match self {
            StateMachine::Shard(_) => None,
            StateMachine::Metadata(metadata) => Some(metadata),
        }
    }
}

impl ShardMachine {
    /// Resolves a tentative write, and emits its keyspace notifications.
    fn resolve(&mut self, at: Timestamp, operation: &Operation) -> Applied {
        self.keep_departed_ids();
        let before = self.before(&operation.write);
        let later: Vec<_> = operation.writes().skip(1).map(|write| (self.before(write), write)).collect();
        let endangered = self.value_that_may_expire_late(at, operation);
        let verdict = arbitration::resolve(self, at, operation);
        self.followed.expired.extend(endangered.filter(|(key, _)| self.state.get(key).is_none()));
        self.notify_written(before, &operation.write, None);
        later.into_iter().for_each(|(before, write)| self.notify_events(before, write, None, false));
        Applied::Tentative { dot: operation.dot, at, verdict }
    }

    /// The time by which this origin was listed. `None` if it is not listed and so accepts no
    /// writes of this shard.
    pub(crate) fn listed_by(&self, origin: Origin) -> Option<Timestamp> {
        self.origins.get(origin).map(|listing| listing.since.unwrap_or_else(|| self.state.last()))
    }
}

impl MetadataMachine {
    fn change(&mut self, change: &[u8]) -> Applied {
        if let Ok(change) = Change::decode(change) {
            self.state.apply(&change);
        }
        Applied::Metadata
    }
}
