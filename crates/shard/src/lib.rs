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
//! `entries` dispatches each entry, and `frozen` takes and restores snapshots. [`query`] serves
//! reads, and [`arbitration`] also shows unresolved writes on top of them. [`split`], [`dump`] and
//! [`restore`] work on values outside any shard. [`replay`] finds the state as of a time.
//!
//! `dedup` recognizes repeated writes and request IDs. A shard also has state for cross-shard
//! batches (`batch`), large values (`uploads`), watches (`change_history`) and stable reads
//! (`earlier_versions`). Modules named `legacy` have the rules for entries of earlier protocols.
//!
//! Invariants:
//! * Only entries and snapshots change replicated state.
//! * Local state, such as the earlier versions of keys, never affects the result of an entry.
//! * The crate has no notion of leadership, waiting clients or clocks.

mod access_table;
pub mod arbitration;
mod batch;
mod bookkeeping;
mod change_history;
mod client_writes;
mod dedup;
pub mod dump;
mod earlier_versions;
mod entries;
mod expiring;
mod filter;
mod followed;
mod frozen;
mod key_events;
mod key_ownership;
mod legacy;
pub mod limits;
pub mod named_keys;
mod origin_filters;
mod origins;
pub mod query;
mod rebuilds;
pub mod replay;
pub mod restore;
mod safe_time;
mod sizes;
pub mod split;
mod table_sections;
mod tables;
mod transaction_limits;
pub mod uploads;

pub use access_table::{AccessTable, access_hash};
pub use batch::locks::KeyLocks;
pub use batch::{BatchProgress, BatchStatus};
pub use dedup::{ChannelOrder, DedupTable};
pub use earlier_versions::{Committed, PastState, VersionBudget};
pub use followed::{Followed, Interest};
pub use frozen::Frozen;
pub use legacy::two_phase::Fate;
pub use origin_filters::{OriginFilters, earliest_attempt, speaks_for};
pub use origins::Origins;
pub use rebuilds::{Rebuild, Rebuilds};
pub use sizes::room_for_upload;
pub use transaction_limits::may_be_rejected;

use arbitration::{Arbitration, Verdict};
use batch::Batches;
use bookkeeping::AppliedQuota;
use bytes::Bytes;
use change_history::ChangeHistory;
use dedup::IndependentReplies;
use instruments::Planted;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{NodeId, Slot};
use proto::legacy::two_phase::TransactionId;
use proto::limit_scale::LimitScale;
use proto::log::entry::ChannelPosition;
use proto::log::migration::Stage;
use proto::log::tentative::{Dot, Dots, Origin};
use proto::peer::changed_keys::Touched;
use proto::peer::eviction::Order;
use proto::peer::quota::Quota;
use proto::peer::subscribers::Publication;
use proto::peer::versions::Rules;
use proto::request::conflict_record::ConflictRecord;
use proto::request::key_events::KeyEvents;
use proto::request::outcome::Outcome;
use std::mem::take;
use storage::state::{LazyFree, Place, ShardState, Targets};
use uploads::Uploads;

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
        /// Whether it was applied, and was not a duplicate. A duplicate has that verdict too.
        took_effect: bool,
    },
    /// The shard's sub-batch has changed.
    Batch(BatchProgress),
    /// A transaction without a sequencer has its outcome here.
    LegacyOutcome {
        /// The transaction.
        id: TransactionId,
        /// The replies of its sub-batch, if this entry applied it.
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

/// What some entries have removed or rejected.
#[derive(Debug, Default)]
pub struct Tally {
    /// The number of keys that have expired.
    pub expired_keys: u64,
    /// The number of keys that were evicted.
    pub evicted_keys: u64,
    /// The number of replies that the quota for request IDs has displaced.
    pub dropped_replies: u64,
    /// What did not take effect.
    pub conflict_records: Vec<ConflictRecord>,
}

/// A shard's replicated state. Other crates can read it, but change it only through the log.
#[derive(Debug)]
pub struct ShardMachine {
    state: ShardState,
    dedup: DedupTable,
    arbitration: Arbitration,
    rebuilds: Rebuilds,
    origins: Origins,
    /// The memory for its bookkeeping, once its log has set one.
    quota: Option<AppliedQuota>,
    /// Its expiry is held while this is a migration.
    migration: Stage,
    filters: OriginFilters,
    batches: Batches,
    uploads: Uploads,
    /// The recent changes, if any key is watched.
    change_history: Option<Box<ChangeHistory>>,
    /// Which replies of the dedup table had no dots. Not replicated.
    independent_replies: IndependentReplies,
    /// No client has written after this time. Not replicated.
    written_at: Timestamp,
    /// The tally since the last [`StateMachine::take_tally`]. Not replicated.
    tally: Tally,
    /// What the custodian of its unresolved writes must learn. Not replicated.
    followed: Followed,
    /// The earlier versions of its keys, while stable reads are on. Not replicated.
    earlier_versions: Option<Box<earlier_versions::EarlierVersions>>,
    /// The nodes that received its replicas at bootstrap. Not replicated.
    initial_members: Vec<NodeId>,
    /// The use of keys, unless the policy is `noeviction`. Not replicated.
    accesses: Option<AccessTable>,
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
    state: MetadataState,
    /// The commit timestamp of the last entry.
    last: Timestamp,
    /// The replicas that were ever rebuilt.
    rebuilds: Rebuilds,
}

impl StateMachine {
    /// An empty shard of the slots `first` to `first + count - 1`, with today's rules and a
    /// fixed quota. A replica starts with [`StateMachine::before_log`] instead.
    pub fn shard(first: Slot, count: u16) -> StateMachine {
        let mut shard = ShardMachine::empty(first, count, Rules::Original);
        shard.set_quota(Quota::of_budget(limits::STANDALONE_BUDGET_BYTES), 0, Timestamp::ZERO);
        legacy::rules::adopt(&mut shard, Rules::CURRENT);
        StateMachine::Shard(Box::new(shard))
    }

    /// Sets the nodes that received the shard's replicas at bootstrap.
    pub fn with_initial_members(mut self, initial_members: Vec<NodeId>) -> StateMachine {
        if let StateMachine::Shard(shard) = &mut self {
            shard.origins = Origins::bootstrap(&initial_members);
            shard.initial_members = initial_members;
            shard.follow_origins();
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

    /// Takes what the entries since the last call have removed or rejected.
    #[inline]
    pub fn take_tally(&mut self) -> Tally {
        let Some(shard) = self.as_shard_mut() else { return Tally::default() };
        Tally { dropped_replies: shard.dedup.ids.take_dropped_replies(), ..take(&mut shard.tally) }
    }

    /// Enables or disables tracking of the keys that later entries change.
    pub fn note_touched(&mut self, notes: Option<Touched>) {
        if let StateMachine::Shard(shard) = self {
            shard.touched = notes;
        }
    }

    /// Takes the tracked keys.
    pub fn take_touched(&mut self) -> Touched {
        self.as_shard_mut().and_then(|shard| shard.touched.take()).unwrap_or_default()
    }

    /// Sets the enabled classes of keyspace notifications.
    pub fn set_key_events(&mut self, notifications: KeyEvents) {
        if let StateMachine::Shard(shard) = self {
            shard.notifications = notifications;
        }
    }

    /// Takes the Pub/Sub messages of transactions and the keyspace notifications since the last
    /// call, if there are any.
    #[inline]
    pub fn take_published(&mut self) -> Option<Vec<Publication>> {
        self.as_shard_mut()
            .filter(|shard| !shard.published.is_empty())
            .map(|shard| take(&mut shard.published))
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

    /// The state machine of the shard, if it is one.
    pub fn as_shard(&self) -> Option<&ShardMachine> {
        match self {
            StateMachine::Shard(shard) => Some(shard),
            StateMachine::Metadata(_) => None,
        }
    }

    /// The state machine of the shard, if it is one, to change its local state.
    #[inline]
    pub(crate) fn as_shard_mut(&mut self) -> Option<&mut ShardMachine> {
        if let StateMachine::Shard(shard) = self { Some(shard) } else { None }
    }

    /// The cluster metadata, if this is the metadata group.
    pub fn as_metadata(&self) -> Option<&MetadataState> {
        if let StateMachine::Metadata(metadata) = self { Some(&metadata.state) } else { None }
    }
}

impl ShardMachine {
    fn empty(first: Slot, count: u16, rules: Rules) -> ShardMachine {
        ShardMachine {
            state: ShardState::new(first, count).with_rules(rules),
            dedup: DedupTable::default(),
            arbitration: Arbitration::with_rules(rules),
            rebuilds: Rebuilds::default(),
            origins: Origins::default(),
            quota: None,
            migration: Stage::default(),
            filters: OriginFilters::default(),
            written_at: Timestamp::ZERO,
            tally: Tally::default(),
            followed: Followed::default(),
            earlier_versions: None,

            batches: Batches::default(),
            uploads: Uploads::default(),
            change_history: None,
            initial_members: Vec::new(),
            independent_replies: IndependentReplies::default(),
            accesses: None,
            touched: None,
            published: Vec::new(),
            notifications: KeyEvents::NONE,
        }
    }

    /// The rules by which it applies entries.
    #[inline]
    pub fn rules(&self) -> Rules {
        self.state.rules()
    }

    /// The conflict records that `StateMachine::take_tally` has not taken yet.
    pub fn conflict_records(&self) -> &[ConflictRecord] {
        &self.tally.conflict_records
    }

    /// Its keys.
    pub fn state(&self) -> &ShardState {
        &self.state
    }

    /// Its dedup table.
    pub fn dedup(&self) -> &DedupTable {
        &self.dedup
    }

    /// The part that resolves tentative writes.
    pub fn arbitration(&self) -> &Arbitration {
        &self.arbitration
    }

    /// The replicas that were ever rebuilt.
    pub fn rebuilds(&self) -> &Rebuilds {
        &self.rebuilds
    }

    /// The origins that may have accepted tentative writes of this shard.
    pub fn origins(&self) -> &Origins {
        &self.origins
    }

    /// The origins' promises, and the hashes of what it has forgotten since.
    pub fn filters(&self) -> &OriginFilters {
        &self.filters
    }

    /// The large values that wait for their writes.
    #[inline]
    pub fn uploads(&self) -> &Uploads {
        &self.uploads
    }

    /// Batches of cross-shard requests.
    pub fn batches(&self) -> &Batches {
        &self.batches
    }

    /// The commit timestamp of the last entry applied.
    #[inline]
    pub fn last(&self) -> Timestamp {
        self.state.last()
    }

    /// The newest tentative write of each origin that is resolved here.
    pub fn resolved(&self) -> &Dots {
        self.arbitration.resolved()
    }

    /// The recent changes, if any key is watched.
    pub fn change_history(&self) -> Option<&ChangeHistory> {
        self.change_history.as_deref()
    }

    /// No client has written after this time.
    pub fn written_at(&self) -> Timestamp {
        self.written_at
    }

    /// The number of spans of stored replies that are known to depend on no tentative write.
    pub fn independent_spans(&self) -> usize {
        self.independent_replies.len()
    }

    /// The use of keys, unless the policy is `noeviction`.
    pub fn accesses(&self) -> Option<&AccessTable> {
        self.accesses.as_ref()
    }

    /// Records uses of the keys with these hashes.
    pub fn record_accesses(&mut self, hashes: &[u32], now_ms: u64) {
        if let Some(table) = &mut self.accesses {
            for hash in hashes {
                table.record(*hash, now_ms, self.state.len());
            }
        }
    }

    /// Follows the eviction policy and the epoch. Returns the number of uses since the last call.
    pub fn age_accesses(&mut self, order: Option<Order>, epoch: u8) -> u64 {
        let (Some(table), Some(order)) = (&mut self.accesses, order) else {
            self.accesses = order.map(|order| AccessTable::new(order, epoch));
            return 0;
        };
        table.set_order(order);
        let accesses = table.age(epoch);
        // Keys also expire and are evicted in a shard that no client uses.
        table.fit(self.state.len());
        accesses
    }

    /// Takes the work that a replay of the entries since the last call would cost.
    #[inline]
    pub fn take_work(&mut self) -> u64 {
        self.state.take_work()
    }

    /// The removed values whose memory is still to be freed.
    #[inline]
    pub fn lazy_free(&mut self) -> &mut LazyFree {
        self.state.lazy_free()
    }

    /// Gives up all keys, to be freed incrementally.
    pub fn into_lazy_free(self) -> LazyFree {
        self.state.into_lazy_free()
    }

    /// The factor for this shard's limits. It is part of the log's semantics.
    pub fn limit_scale(&self) -> LimitScale {
        if self.state.rules() < Rules::ExactReplies {
            return LimitScale::default();
        }
        LimitScale::of_slots(self.state.slot_count())
    }

    /// Empties all slots, for a replica that is about to restore a snapshot. Returns their memory.
    pub fn release_data(&mut self) -> LazyFree {
        let empty = ShardState::new(self.state.first_slot(), self.state.slot_count());
        std::mem::replace(&mut self.state, empty).into_lazy_free()
    }

    /// Moves about `bytes` of data to new allocations. Returns where the pass continues.
    pub fn compact_memory(&mut self, place: Place, bytes: usize, targets: &mut Targets) -> Option<Place> {
        self.state.compact(place, bytes, targets)
    }

    /// The time by which this origin was listed. `None` if it is not listed and so accepts no
    /// writes of this shard.
    pub fn listed_by(&self, origin: Origin) -> Option<Timestamp> {
        self.origins.get(origin).map(|listing| listing.since.unwrap_or_else(|| self.state.last()))
    }
}

#[cfg(debug_assertions)]
impl ShardMachine {
    /// Checks the replicated state. This visits all of it.
    pub fn check_invariants(&self) {
        self.state.check_invariants();
        self.dedup.check_invariants();
        self.independent_replies.check_invariants();
        self.arbitration.check_invariants();
        self.check_bookkeeping();
        self.batches.check_invariants(&self.state);
        if let Some(history) = &self.change_history {
            history.check_invariants(self.state.last());
        }
        if let Some(versions) = &self.earlier_versions {
            versions.check_invariants();
        }
        assert!(self.safe_time() <= self.state.last(), "the safe time is ahead of the log");
        assert!(
            !self.batches.legacy.locks_shard() || self.batches.prepared().is_none(),
            "a shard holds two prepared parts"
        );
    }
}
