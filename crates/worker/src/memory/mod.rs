//! The memory limit: a leader estimates the growth of every write before proposing it.
//!
//! It proposes a write that grows the data only if the node's data, plus everything that its
//! leaders have in flight, is below the limit. Otherwise it proposes a rejection
//! (`docs/internals/memory.md`, *The memory limit*). An upper bound on the growth comes from the
//! write's arguments or from the state (`growth`). If only these bounds exceed the limit, the write
//! waits until the writes in flight are applied and deleted data is freed, and is then estimated
//! again. So no write is rejected because of an estimate.
//!
//! A node's data exceeds the limit by at most the `margin`, plus the writes that leaders on other
//! nodes have in flight for shards that it follows. Each such leader may add the margin, or one
//! write if that is larger. Writes that add almost nothing are always accepted, and so are
//! tentative writes that another node has accepted.
//!
//! The write must also fit on the other voters of its shard (`node_limits`).
//!
//! While the node can evict keys (`eviction`), a write at the limit waits instead of being
//! rejected. It evicts none at its default limit (`source`).
//!
//! Unresolved tentative writes count as data. On a node without a limit, they have one of their
//! own. While they are being resolved, a weak write at the limit waits for that, and they cause
//! hardly any eviction. A returning node may exceed the limit by its backlog (`displaced`).
//!
//! A node's workers share the margin (`worker_usage`). Each may have one larger write in flight.
//!
//! Groups with a waiting write take turns, so that many small writes cannot starve a large one.

pub(crate) mod ceiling;
pub(crate) mod displaced;
pub(crate) mod node_limits;
pub(crate) mod source;
pub(crate) mod worker_usage;

pub use ceiling::{Ceiling, Fill};
pub use source::{DefaultLimit, Limit, LimitSource};
pub use worker_usage::{WorkerUsage, Workers, elastic_share};

use crate::limits::{MAX_HELD_BYTES, MAX_MEMORY_MARGIN_BYTES};
use crate::memory::displaced::{Displaced, Usage};
use crate::memory::node_limits::{NodeLimits, VoterRoom};
use bytes::Bytes;
use datatypes::growth::{EntryGrowth, Growth};
use maps::SmallMap;
use proto::ids::{CoreId, GroupId, LogIndex};
use proto::limits::MAX_REPLICAS;
use proto::ops::Write;
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;
use storage::state::{LazyFree, ShardState};

/// If there are more pairs of keys to compare than this, the write waits.
const MAX_COMPARED: usize = 65_536;

/// A flush frees this many elements of deleted data. That takes less than a millisecond.
const FREED_PER_FLUSH: usize = 8_192;

/// If no tentative write is resolved for this long, weak writes at the limit are rejected.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Eviction begins at this share of the limit.
const EVICTION_PERCENT: u64 = 95;

/// How far the data may pass a limit: by a sixteenth of it, and by at most
/// `MAX_MEMORY_MARGIN_BYTES`.
pub fn margin(limit_bytes: u64) -> u64 {
    (limit_bytes / 16).min(MAX_MEMORY_MARGIN_BYTES)
}

/// Whether there is space for a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// The write fits.
    Available,
    /// The write does not fit.
    Exhausted,
    /// Unknown until the writes in flight are applied, or keys are evicted.
    Unknown,
}

/// What the workers of a node need to know about each other for eviction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EvictionState {
    /// Whether the worker expects to free memory by eviction when that is needed.
    evicts: bool,
    /// Whether it may have evictable keys, even if their removal has stalled.
    has_victims: bool,
    /// How far the data must be below the limit for the worker's largest waiting write.
    wanted_bytes: u64,
}

/// What a worker counts toward the limit.
#[derive(Clone, Copy, Debug)]
pub struct WorkerMemory {
    bytes: u64,
    /// The part of unresolved tentative writes.
    held_bytes: u64,
}

/// The memory of all groups together.
#[derive(Debug, Default)]
pub struct Memory {
    nodes: NodeLimits,
    workers: Workers,
    limit_bytes: Option<u64>,
    limit_source: LimitSource,
    /// Bytes of the groups' data and of unresolved tentative writes.
    used_bytes: u64,
    /// The part of those writes.
    held_bytes: u64,
    displaced: Displaced,
    /// Since when there have been such writes without one being resolved, and whether that is long.
    unresolved_since: Option<Mono>,
    is_stalled: bool,
    /// The data size last reported by each of the node's other workers. Without a limit, they
    /// report only their unresolved writes.
    elsewhere: SmallMap<CoreId, WorkerMemory>,
    /// Their sums.
    elsewhere_bytes: u64,
    held_elsewhere_bytes: u64,
    /// The size that this worker last reported to them.
    reported_bytes: Option<WorkerMemory>,
    /// Bytes that the writes which leaders here have proposed may add.
    in_flight_bytes: u64,
    /// Bytes of deleted data that is not yet freed.
    remains_bytes: u64,
    /// Groups with a write that waits.
    turns: VecDeque<GroupId>,
    /// Whether something has changed for the groups that wait.
    is_new: bool,
    /// Whether the limit was reached at the end of the last count.
    was_full: bool,
    eviction: EvictionState,
    /// The one that this worker last reported to its siblings.
    reported_eviction: EvictionState,
    /// The one that each of them last reported.
    eviction_elsewhere: SmallMap<CoreId, EvictionState>,
}

impl Memory {
    /// The memory of a node that stores nothing yet.
    pub fn new(limit_bytes: Option<u64>) -> Memory {
        Memory { limit_bytes, ..Memory::default() }
    }

    /// Whether the data has reached the limit.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.limit_bytes.is_some_and(|limit| self.used_bytes + self.elsewhere_bytes >= limit)
    }

    /// Whether the limit of this node or of another can stop a write.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.limit_bytes.is_some() || self.nodes.is_active()
    }

    /// How far writes may pass this node's limit.
    pub fn margin_bytes(&self) -> u64 {
        self.limit_bytes.map_or(0, margin)
    }

    /// The data of a node with a limit, without unresolved writes.
    pub fn node_committed_bytes(&self) -> u64 {
        self.usage().committed_bytes + self.elsewhere_bytes - self.held_elsewhere_bytes
    }

    fn node_held_bytes(&self) -> u64 {
        self.held_bytes + self.held_elsewhere_bytes
    }

    /// Whether a voter of a shard has no room for a weak write, or the local learner has paused.
    #[inline]
    pub fn is_shard_full(&self, id: GroupId, growth_bytes: u64) -> bool {
        self.nodes.is_active()
            && (self.nodes.is_paused(id)
                || self.nodes.room(id, growth_bytes, 0, None) == VoterRoom::Exhausted)
    }

    /// Bytes of this worker's unresolved writes.
    pub fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    fn usage(&self) -> Usage {
        Usage {
            committed_bytes: self.used_bytes.saturating_sub(self.held_bytes),
            unresolved_bytes: self.held_bytes,
        }
    }

    /// The bytes of this worker that count toward the limit.
    fn counted_bytes(&self) -> u64 {
        self.used_bytes.saturating_sub(self.displaced.bytes(self.usage()))
    }

    /// Changes the count of some unresolved writes.
    pub fn count_held(&mut self, before: u64, after: u64) {
        self.displaced.note_resolved(before.saturating_sub(after));
        self.is_new |= after < before;
        self.held_bytes = (self.held_bytes + after).saturating_sub(before);
        self.used_bytes = (self.used_bytes + after).saturating_sub(before);
    }

    /// Starts a recount of the unresolved writes.
    pub fn forget_held(&mut self, now: Mono) {
        self.unresolved_since = (self.held_bytes > 0).then(|| self.unresolved_since.unwrap_or(now));
        self.is_stalled = self.unresolved_since.is_some_and(|since| now - since >= STALL_TIMEOUT);
        self.used_bytes = self.used_bytes.saturating_sub(std::mem::take(&mut self.held_bytes));
    }

    /// Records that tentative writes were resolved.
    pub fn note_resolved(&mut self) {
        self.unresolved_since = None;
        self.is_stalled = false;
    }

    /// Whether a client's weak write is rejected. A write that cannot grow the data still needs
    /// memory until it is resolved, so such writes may use only the margin.
    pub fn rejects_weak_write(&self, growth_bytes: Option<u64>) -> bool {
        let Some(limit) = self.limit_bytes else {
            return self.held_bytes + self.elsewhere_bytes >= MAX_HELD_BYTES;
        };
        let used = self.counted_bytes() + self.elsewhere_bytes;
        match growth_bytes {
            Some(bytes) if self.can_evict() && !self.is_stalled => bytes > limit / 2,
            Some(bytes) => used >= limit || used + bytes > limit + margin(limit),
            None => used >= limit + margin(limit) && self.held_bytes >= self.share_of_margin(limit),
        }
    }

    /// Whether weak writes that grow the data must wait until keys are evicted or writes are
    /// resolved.
    pub fn delays_weak_writes(&mut self, id: GroupId) -> bool {
        if self.nodes.is_active() && !self.is_stalled {
            let own_bytes = self.held_bytes - self.displaced.bytes(self.usage());
            // The siblings may be accepting their shares at this moment.
            let pending_bytes = self.workers.whole_of(own_bytes);
            if matches!(
                self.nodes.room(id, 0, pending_bytes, None),
                VoterRoom::AfterEviction | VoterRoom::Unknown
            ) {
                self.nodes.wait(id);
                return true;
            }
        }
        let (limit, own, committed) = match self.limit_bytes {
            Some(limit) => (limit, self.counted_bytes(), self.usage().committed_bytes),
            None => (MAX_HELD_BYTES, self.held_bytes, 0),
        };
        own + self.elsewhere_bytes >= limit
            && !self.is_stalled
            && (self.can_evict() || committed + self.elsewhere_bytes < limit)
    }

    /// Whether this node stores more of the backlog of other origins. They must leave room for
    /// its own clients, and their origins send them again.
    pub fn has_room_for_peers(&self) -> bool {
        match self.limit_bytes {
            Some(limit) => {
                self.used_bytes + self.elsewhere_bytes < limit - limit / 8
                    || self.held_bytes < self.share_of_margin(limit)
            }
            None => self.held_bytes + self.elsewhere_bytes < MAX_HELD_BYTES - MAX_HELD_BYTES / 8,
        }
    }

    /// How much of a backlog a leader stores even without that room, among this many shards of its
    /// worker. Otherwise two nodes can fill their room with the writes that the other must propose.
    pub fn leader_reserve_bytes(&self, shards: usize) -> usize {
        self.share_of_margin(self.limit_bytes.unwrap_or(MAX_HELD_BYTES)) as usize / shards.max(1)
    }

    /// Whether writes may be waiting for eviction.
    pub fn is_short(&self) -> bool {
        self.limit_bytes.is_some() && (self.is_full() || self.wanted_bytes() > 0)
    }

    fn eviction_states(&self) -> impl Iterator<Item = &EvictionState> {
        self.eviction_elsewhere.values().chain([&self.eviction])
    }

    fn wanted_bytes(&self) -> u64 {
        self.eviction_states().map(|state| state.wanted_bytes).max().unwrap_or(0)
    }

    /// The limit within which new replicas must fit. A cache is always nearly full, and makes room
    /// for them.
    pub fn capacity_bytes(&self) -> Option<u64> {
        let used = self.used_bytes + self.elsewhere_bytes;
        self.limit_bytes.filter(|limit| used < limit - limit / 10 || !self.can_evict())
    }

    /// What the node's data leaves of the limit.
    pub fn spare_bytes(&self) -> Option<u64> {
        self.limit_bytes.map(|limit| limit.saturating_sub(self.used_bytes + self.elsewhere_bytes))
    }

    /// The limit in force.
    pub fn limit_bytes(&self) -> Option<u64> {
        self.limit_bytes
    }

    /// The limit in force, with its source.
    pub fn limit(&self) -> Limit {
        Limit { bytes: self.limit_bytes, source: self.limit_source }
    }

    fn may_evict(&self) -> bool {
        self.limit_source != LimitSource::Default
    }

    /// Sets or removes the node's limit.
    pub fn set_limit(&mut self, limit: Limit) {
        self.limit_bytes = limit.bytes;
        self.limit_source = limit.source;
        self.reported_bytes = None;
        self.is_new = true;
    }

    /// Whether some worker expects to free memory by eviction.
    pub fn can_evict(&self) -> bool {
        self.eviction_states().any(|state| state.evicts)
    }

    /// Whether some worker may have evictable keys.
    pub fn has_victims(&self) -> bool {
        self.eviction_states().any(|state| state.has_victims)
    }

    /// Records whether this worker may, and whether their removal has stalled.
    pub fn set_victims(&mut self, has_victims: bool, is_stalled: bool) {
        self.eviction.has_victims = has_victims && self.may_evict();
        self.eviction.evicts = self.eviction.has_victims && !is_stalled;
    }

    /// Records another worker's part in eviction.
    pub fn set_eviction_elsewhere(&mut self, core: CoreId, state: EvictionState) {
        self.eviction_elsewhere.insert(core, state);
    }

    /// This worker's state, if it has changed since the last call.
    pub fn eviction_for_siblings(&mut self) -> Option<EvictionState> {
        (std::mem::replace(&mut self.reported_eviction, self.eviction) != self.eviction)
            .then_some(self.eviction)
    }

    /// How many bytes the node should evict next, beyond the `chosen_bytes` that are in flight.
    ///
    /// That is half a percent of the limit, because the nodes of the other replicas usually evict
    /// as much at the same time. Far above the limit it is a share of the excess. Among unequal
    /// nodes, this one may have to keep up with all writers alone.
    pub fn bytes_to_evict(&self, chosen_bytes: u64) -> u64 {
        let Some(limit) = self.limit_bytes else { return 0 };
        if !self.may_evict() {
            return 0;
        }
        let transient = self.node_held_bytes().saturating_sub(margin(limit) / 2);
        let used = (self.used_bytes + self.elsewhere_bytes).saturating_sub(chosen_bytes + transient);
        let needed = used + self.wanted_bytes();
        let target = limit - limit / 100 * (100 - EVICTION_PERCENT);
        if used < target && needed <= limit {
            return 0;
        }
        let alone = if self.nodes.is_active() { used.saturating_sub(target).min(limit / 32) } else { 0 };
        (limit / 200).max(alone).max(needed.saturating_sub(limit) / MAX_REPLICAS as u64) + 1
    }

    /// Records a sibling's data size.
    pub fn set_elsewhere(&mut self, core: CoreId, memory: WorkerMemory) {
        self.elsewhere.insert(core, memory);
        self.elsewhere_bytes = self.elsewhere.values().map(|it| it.bytes).sum();
        self.held_elsewhere_bytes = self.elsewhere.values().map(|it| it.held_bytes).sum();
        self.is_new = true;
    }

    /// The bytes of this worker's data, if its siblings need them: near the limit after any change,
    /// and otherwise after a large one.
    pub fn usage_for_siblings(&mut self) -> Option<WorkerMemory> {
        let (limit, bytes, committed) = match self.limit_bytes {
            Some(limit) => (limit, self.counted_bytes(), self.usage().committed_bytes),
            None => (MAX_HELD_BYTES, self.held_bytes, 0),
        };
        let held_bytes = bytes.saturating_sub(committed);
        let is_new = self.reported_bytes.is_none_or(|reported| {
            let change = reported.bytes.abs_diff(bytes).max(reported.held_bytes.abs_diff(held_bytes));
            let is_near = || {
                reported.bytes.max(bytes) + self.elsewhere_bytes + self.wanted_bytes() + 2 * margin(limit)
                    >= limit
            };
            change > 0 && (change > self.share_of_margin(limit) / 4 || is_near())
        });
        is_new.then(|| *self.reported_bytes.insert(WorkerMemory { bytes, held_bytes }))
    }

    fn share_of_margin(&self, limit_bytes: u64) -> u64 {
        self.workers.share_of(margin(limit_bytes))
    }

    /// Starts a recount. Waiting groups queue again.
    pub fn begin_count(&mut self) {
        self.used_bytes = self.held_bytes;
        self.in_flight_bytes = 0;
        self.eviction.wanted_bytes = 0;
        self.turns.clear();
    }

    /// Ends a recount. Returns whether writes are rejected, if that has changed.
    pub fn end_count(&mut self, is_connected: bool) -> Option<bool> {
        self.displaced.count(self.usage(), is_connected);
        let is_full = self.is_full() && !self.can_evict();
        (std::mem::replace(&mut self.was_full, is_full) != is_full).then_some(is_full)
    }

    /// Frees a part of the deleted data. Once all of it is free, returns the group whose turn it
    /// is.
    pub fn free_some(&mut self, remains: &mut LazyFree) -> Option<GroupId> {
        remains.free(FREED_PER_FLUSH);
        self.is_new |= remains.bytes() < self.remains_bytes;
        self.remains_bytes = remains.bytes();
        if remains.is_empty() { self.next_turn() } else { None }
    }

    /// Returns the group that should retry, if anything has changed.
    pub fn next_turn(&mut self) -> Option<GroupId> {
        if std::mem::take(&mut self.is_new) { self.turns.front().copied() } else { None }
    }

    /// Whether a group may propose a write that adds this much.
    fn room(&mut self, group: GroupId, growth_bytes: u64) -> Room {
        let at_voters = if self.nodes.is_active() {
            self.nodes.room(group, growth_bytes, self.in_flight_bytes, Some(&self.workers))
        } else {
            VoterRoom::Available
        };
        if at_voters <= VoterRoom::AfterEviction {
            // Shards on other nodes must not wait for their turn behind this one.
            self.leave(group);
            if at_voters == VoterRoom::Exhausted {
                return Room::Exhausted;
            }
            self.nodes.wait(group);
            return Room::Unknown;
        }
        let limit = self.limit_bytes.unwrap_or(u64::MAX / 2);
        let margin = margin(limit);
        // A returning node's backlog must not make the others reject writes.
        let uncounted = self.node_held_bytes().min(margin).max(self.displaced.bytes(self.usage()));
        let used_bytes = self.used_bytes + self.elsewhere_bytes - uncounted;
        if used_bytes >= limit || used_bytes.saturating_add(growth_bytes) > limit + margin {
            if !self.can_evict() || growth_bytes > limit / 2 {
                self.leave(group);
                return Room::Exhausted;
            }
            self.eviction.wanted_bytes = self.eviction.wanted_bytes.max(growth_bytes.saturating_sub(margin));
        }
        let busy_bytes = used_bytes + self.in_flight_bytes + self.remains_bytes;
        let fits = at_voters == VoterRoom::Available
            && busy_bytes < limit
            && busy_bytes.saturating_add(growth_bytes) <= limit + margin
            && (self.in_flight_bytes == 0
                || self.in_flight_bytes.saturating_add(growth_bytes) <= self.share_of_margin(limit));
        if fits && self.turns.front().is_none_or(|first| *first == group) {
            self.leave(group);
            self.in_flight_bytes += growth_bytes;
            self.eviction.wanted_bytes = 0;
            return Room::Available;
        }
        if !self.turns.contains(&group) {
            self.turns.push_back(group);
        }
        Room::Unknown
    }

    fn leave(&mut self, group: GroupId) {
        if let Some(at) = self.turns.iter().position(|waiting| *waiting == group) {
            self.turns.remove(at);
            self.is_new = true;
        }
    }

    /// The limits and reports of all nodes.
    #[inline]
    pub fn nodes(&self) -> &NodeLimits {
        &self.nodes
    }

    /// The limits and reports of all nodes, for recording reports.
    #[inline]
    pub fn nodes_mut(&mut self) -> &mut NodeLimits {
        &mut self.nodes
    }

    /// What the node's workers use of its budgets.
    #[inline]
    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    /// What the node's workers use of its budgets, for recording reports.
    #[inline]
    pub fn workers_mut(&mut self) -> &mut Workers {
        &mut self.workers
    }
}

/// A write that a leader has proposed and not yet applied.
#[derive(Debug)]
struct InFlightWrite {
    /// `None` until the Raft library has accepted the write.
    index: Option<LogIndex>,
    bytes: u64,
    from_arguments: bool,
    /// A key that this write will enlarge by more than its arguments.
    enlarged: Option<Bytes>,
}

/// The share of one group in the memory.
#[derive(Debug, Default)]
pub struct GroupGrowth {
    counted_bytes: u64,
    in_flight: VecDeque<InFlightWrite>,
    /// The part of the bytes in flight that consists of the writes' arguments.
    argument_bytes: u64,
}

impl GroupGrowth {
    /// The group's data has this size now.
    pub fn count(&mut self, bytes: u64, memory: &mut Memory) {
        memory.is_new |= bytes < self.counted_bytes;
        memory.used_bytes = (memory.used_bytes + bytes).saturating_sub(self.counted_bytes);
        self.counted_bytes = bytes;
    }

    /// Counts that size for the nodes of all replicas.
    pub fn count_as_leader(&self, group: GroupId, memory: &mut Memory) {
        memory.nodes.count(group, self.counted_bytes, &memory.workers);
    }

    /// Like `count`, during a recount of all groups.
    pub fn recount(&mut self, bytes: u64, memory: &mut Memory) {
        self.counted_bytes = bytes;
        memory.used_bytes += bytes;
        memory.in_flight_bytes += self.in_flight.iter().map(|write| write.bytes).sum::<u64>();
    }

    /// Whether the leader may propose these writes now, as one entry. If there is room, they count
    /// as in flight.
    pub fn room_for<'a>(
        &mut self,
        group: GroupId,
        state: &ShardState,
        writes: impl IntoIterator<Item = &'a Write>,
        memory: &mut Memory,
    ) -> Room {
        self.room_with_staged(group, state, writes, 0, memory)
    }

    /// Whether there is room for writes that also store `staged_bytes`, which later entries supply.
    pub fn room_with_staged<'a>(
        &mut self,
        group: GroupId,
        state: &ShardState,
        writes: impl IntoIterator<Item = &'a Write>,
        staged_bytes: u64,
        memory: &mut Memory,
    ) -> Room {
        if !memory.is_limited() {
            return Room::Available;
        }
        let mut entry = EntryGrowth::default();
        let mut bytes = staged_bytes;
        let mut from_arguments = true;
        let mut enlarged = Vec::new();
        let mut writes = writes.into_iter().peekable();
        while let Some(write) = writes.next() {
            match entry.add(state, write, writes.peek().is_none()) {
                Growth::Nothing | Growth::Arguments(_) => {}
                Growth::Moved { to } => enlarged.push(to.clone()),
                Growth::Made { from, to, .. } => {
                    if self.depends_on(from) {
                        return Room::Unknown;
                    }
                    // Its sources may get the staged values, and the arguments that are in flight.
                    if !from.is_empty() {
                        bytes = bytes.saturating_add(staged_bytes + self.argument_bytes);
                    }
                    from_arguments = false;
                    enlarged.push(to.clone());
                }
            }
        }
        bytes = bytes.saturating_add(entry.bytes());
        if bytes == 0 && enlarged.is_empty() {
            return Room::Available;
        }
        let room = if bytes == 0 { Room::Available } else { memory.room(group, bytes) };
        if room == Room::Available {
            let mut enlarged = enlarged.into_iter();
            from_arguments &= bytes > 0;
            self.argument_bytes += if from_arguments { bytes } else { 0 };
            let first = enlarged.next();
            self.in_flight.push_back(InFlightWrite { index: None, bytes, from_arguments, enlarged: first });
            let others = enlarged.map(|key| InFlightWrite {
                index: None,
                bytes: 0,
                from_arguments: false,
                enlarged: Some(key),
            });
            self.in_flight.extend(others);
        }
        room
    }

    /// Whether a write in flight may enlarge one of these keys. With too many to compare it may.
    fn depends_on(&self, keys: &[Bytes]) -> bool {
        keys.len().saturating_mul(self.in_flight.len()) > MAX_COMPARED
            || self.in_flight.iter().filter_map(|write| write.enlarged.as_ref()).any(|key| keys.contains(key))
    }

    /// The Raft library has accepted the new writes. The last of them has this index.
    pub fn proposed(&mut self, last: LogIndex) {
        let new = self.in_flight.iter_mut().rev().take_while(|write| write.index.is_none());
        for write in new {
            write.index = Some(last);
        }
    }

    /// Everything up to this index is applied. `None` means that nothing is in flight any more.
    pub fn applied(&mut self, index: Option<LogIndex>, memory: &mut Memory) {
        let is_over =
            |write: &InFlightWrite| index.is_none_or(|index| write.index.is_some_and(|at| at <= index));
        while self.in_flight.front().is_some_and(is_over) {
            let write = self.in_flight.pop_front().expect("just seen");
            self.forget(&write, memory);
        }
    }

    fn forget(&mut self, write: &InFlightWrite, memory: &mut Memory) {
        memory.is_new = true;
        memory.in_flight_bytes = memory.in_flight_bytes.saturating_sub(write.bytes);
        self.argument_bytes -= if write.from_arguments { write.bytes } else { 0 };
    }
}

#[cfg(debug_assertions)]
impl Memory {
    /// The counts include a removed group until the next recount, so they may exceed the sums.
    pub fn check_invariants(&self, groups: &mut dyn Iterator<Item = &GroupGrowth>) {
        self.nodes.check_invariants();
        let mut used_bytes = 0;
        let mut in_flight_bytes = 0;
        for group in groups {
            used_bytes += group.counted_bytes;
            in_flight_bytes += group.in_flight.iter().map(|write| write.bytes).sum::<u64>();
        }
        assert!(self.used_bytes >= used_bytes, "the memory limit ignores some data");
        assert!(self.in_flight_bytes >= in_flight_bytes, "the memory limit ignores some writes in flight");
        assert_eq!(
            self.elsewhere_bytes,
            self.elsewhere.values().map(|it| it.bytes).sum::<u64>(),
            "the siblings' data is miscounted"
        );
        for (at, group) in self.turns.iter().enumerate() {
            assert!(!self.turns.range(..at).any(|earlier| earlier == group), "group {group} has two turns");
        }
    }
}

#[cfg(debug_assertions)]
impl GroupGrowth {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self, applied: LogIndex) {
        let mut previous = applied;
        let mut argument_bytes = 0;
        for write in &self.in_flight {
            let index = write.index.expect("memory is reserved only for proposed writes");
            assert!(applied < index && previous <= index, "memory stays reserved for an applied write");
            previous = index;
            argument_bytes += if write.from_arguments { write.bytes } else { 0 };
        }
        assert_eq!(self.argument_bytes, argument_bytes, "the arguments in flight are miscounted");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ops::{KeyWrite, SetWrite};
    use storage::state::Item;

    const GROUP: GroupId = GroupId(1);
    const OTHER: GroupId = GroupId(2);
    const MIB: u64 = 1024 * 1024;

    fn key(name: &'static str) -> Bytes {
        Bytes::from_static(name.as_bytes())
    }

    fn copy(from: &'static str, to: &'static str) -> Write {
        Write::Key(KeyWrite::Copy { from: key(from), to: key(to), replace: true })
    }

    fn small(name: &'static str) -> Write {
        Write::Set(SetWrite::Add { key: key(name), members: vec![key("member")] })
    }

    fn state() -> ShardState {
        let mut state = ShardState::new(proto::ids::Slot(0), proto::limits::SLOT_COUNT);
        state.put(b"a", Item::string(&vec![7; MIB as usize], proto::hlc::Timestamp(1)));
        state
    }

    #[test]
    fn growth_in_flight_counts_before_it_is_applied() {
        let state = state();
        let mut memory = Memory::new(Some(64 * MIB));
        let mut growing = GroupGrowth::default();
        growing.count(state.allocated_bytes(), &mut memory);
        let names = ["b", "c", "d", "e", "f"];
        let rooms = names.map(|name| growing.room_for(GROUP, &state, [&copy("a", name)], &mut memory));
        // The margin is 4 MiB, and this much may be in flight at once.
        assert_eq!(rooms, [Room::Available, Room::Available, Room::Available, Room::Unknown, Room::Unknown]);
        growing.proposed(LogIndex(9));
        growing.applied(Some(LogIndex(8)), &mut memory);
        assert_eq!((memory.next_turn(), memory.next_turn()), (None, None));
        growing.applied(Some(LogIndex(9)), &mut memory);
        assert_eq!((memory.next_turn(), memory.next_turn()), (Some(GROUP), None));
        assert_eq!(growing.room_for(GROUP, &state, [&copy("a", "e")], &mut memory), Room::Available);
        growing.applied(None, &mut memory);
        assert_eq!((memory.in_flight_bytes, growing.argument_bytes), (0, 0));
    }

    #[test]
    fn a_sibling_evicts_for_a_large_write_of_a_worker_without_evictable_keys() {
        let mut writer = Memory::new(Some(100 * MIB));
        let mut cache = Memory::new(Some(100 * MIB));
        GroupGrowth::default().count(90 * MIB, &mut cache);
        cache.set_victims(true, false);
        writer.set_elsewhere(CoreId(1), WorkerMemory { bytes: 90 * MIB, held_bytes: 0 });
        writer.set_eviction_elsewhere(CoreId(1), cache.eviction_for_siblings().unwrap());
        assert_eq!((writer.room(GROUP, 30 * MIB), cache.bytes_to_evict(0)), (Room::Unknown, 0));
        cache.set_eviction_elsewhere(CoreId(0), writer.eviction_for_siblings().unwrap());
        assert!(cache.bytes_to_evict(0) > 0);
        writer.set_elsewhere(CoreId(1), WorkerMemory { bytes: 75 * MIB, held_bytes: 0 });
        assert_eq!(writer.room(GROUP, 30 * MIB), Room::Available);
    }

    #[test]
    fn copy_waits_until_its_source_is_applied() {
        let state = state();
        let mut memory = Memory::new(Some(64 * MIB));
        let mut growing = GroupGrowth::default();
        assert_eq!(growing.room_for(GROUP, &state, [&copy("a", "b")], &mut memory), Room::Available);
        assert_eq!(growing.room_for(GROUP, &state, [&copy("b", "c")], &mut memory), Room::Unknown);
        growing.proposed(LogIndex(2));
        growing.applied(Some(LogIndex(2)), &mut memory);
        assert_eq!(growing.room_for(GROUP, &state, [&copy("b", "c")], &mut memory), Room::Available);
    }

    #[test]
    fn growth_is_rejected_at_the_limit_and_earlier_for_large_writes() {
        let state = state();
        let mut memory = Memory::new(Some(64 * MIB));
        let mut growing = GroupGrowth::default();
        growing.count(63 * MIB, &mut memory);
        assert_eq!(growing.room_for(GROUP, &state, [&copy("a", "b")], &mut memory), Room::Available);
        growing.applied(None, &mut memory);
        growing.count(64 * MIB - 1, &mut memory);
        assert_eq!(growing.room_for(GROUP, &state, [&small("s")], &mut memory), Room::Available);
        growing.count(64 * MIB, &mut memory);
        assert_eq!(growing.room_for(GROUP, &state, [&small("s")], &mut memory), Room::Exhausted);
        let delete = Write::Key(KeyWrite::Del { keys: vec![key("a")] });
        assert_eq!(growing.room_for(GROUP, &state, [&delete], &mut memory), Room::Available);
        let mut tight = Memory::new(Some(MIB + MIB / 16));
        assert_eq!(
            GroupGrowth::default().room_for(GROUP, &state, [&copy("a", "b")], &mut tight),
            Room::Available
        );
        let mut tighter = Memory::new(Some(MIB / 2));
        assert_eq!(
            GroupGrowth::default().room_for(GROUP, &state, [&copy("a", "b")], &mut tighter),
            Room::Exhausted
        );
    }

    #[test]
    fn a_large_write_gets_its_turn_between_small_ones_of_other_groups() {
        let state = state();
        let mut memory = Memory::new(Some(8 * MIB));
        let mut large = GroupGrowth::default();
        let mut busy = GroupGrowth::default();
        assert_eq!(busy.room_for(OTHER, &state, [&small("s")], &mut memory), Room::Available);
        busy.proposed(LogIndex(1));
        assert_eq!(large.room_for(GROUP, &state, [&copy("a", "b")], &mut memory), Room::Unknown);
        assert_eq!(busy.room_for(OTHER, &state, [&small("t")], &mut memory), Room::Unknown, "it came later");
        busy.applied(Some(LogIndex(1)), &mut memory);
        assert_eq!(memory.next_turn(), Some(GROUP));
        assert_eq!(large.room_for(GROUP, &state, [&copy("a", "b")], &mut memory), Room::Available);
        assert_eq!(memory.next_turn(), Some(OTHER));
        large.applied(None, &mut memory);
        assert_eq!(busy.room_for(OTHER, &state, [&small("t")], &mut memory), Room::Available);
    }
}
