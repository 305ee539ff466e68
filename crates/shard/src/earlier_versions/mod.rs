//! The earlier versions of a shard's keys, for reads at the node's cut (`weak::stable`).
//!
//! An *earlier version* is a key as it was before an entry changed, expired or evicted it, or
//! resolved a tentative write of it. A key's state at a time is its first saved version after that
//! time, or else its current state. `saving` adds them, and `past` reads them.
//!
//! This is not replicated state. A restart rebuilds it from the log.
//!
//! Invariants:
//! * Every change after the later of `base` and `dropped` has an earlier version.
//! * The times of one key's earlier versions do not decrease.
//! * No entry leaves a worker's earlier versions larger than its `budget`, unless they were before.

mod budget;
mod deletions;
mod past;
mod saving;

pub use budget::VersionBudget;
pub use past::{Committed, PastState};

use crate::arbitration::SavedHistory;
use crate::arbitration::overlay::{Fate, OverlayWrite};
use budget::Charge;
use bytes::Bytes;
use deletions::EarlierDeletions;
use maps::IdMap;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dots, Operation, Origin};
use proto::request::session::Session;
use proto::values::slots::slot_of;
use std::collections::{BTreeSet, VecDeque};
use storage::state::{Item, LazyFree};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A key before one entry.
#[derive(Debug)]
struct EarlierVersion {
    key: Bytes,
    /// The time of the change. For a sub-batch, this is the batch's commit time.
    at: Timestamp,
    /// The item, even if it was overdue.
    item: Option<Item>,
    history: SavedHistory,
    /// If a batch had locked the key: from when until when. The key does not expire meanwhile.
    lock: Option<(Timestamp, Timestamp)>,
    /// The tentative write that the entry resolved, and what became of it.
    write: Option<Box<(Operation, Fate)>>,
    /// Whether the change is an expiry.
    is_expiry: bool,
    /// The hash of the request ID that the entry consumed.
    id: Option<u64>,
    /// The elements or chunks that the entry's writes have named in the key.
    places: usize,
    /// About how much memory only this saved version keeps alive.
    bytes: u64,
}

impl EarlierVersion {
    /// Frees it, a large value incrementally.
    fn free(self, remains: &mut LazyFree) {
        if let Some(item) = &self.item {
            remains.take_shared_value(&item.value, self.bytes);
        }
    }

    /// The tentative write that the entry resolved, and the time of that.
    fn resolved(&self) -> Option<(OverlayWrite<'_>, Timestamp)> {
        let (operation, fate) = self.write.as_deref()?;
        Some((OverlayWrite { fate: *fate, ..OverlayWrite::of(operation) }, self.at))
    }
}

/// The earlier versions of one key.
#[derive(Debug, Default)]
pub struct KeyVersions {
    /// Their numbers, and the numbers of those that have a write.
    numbers: VecDeque<u64>,
    writes: VecDeque<u64>,
    /// The time of the newest change that no overlay can show: all but tentative writes.
    pub strong_at: Timestamp,
    /// The time of the newest change that no overlay can show, not counting expiries.
    written_at: Timestamp,
    /// The time of the newest change other than an applied write of this node's origin.
    pub foreign_at: Timestamp,
    /// Those own writes, and what they depend on.
    pub own_needs: Session,
}

/// The earlier versions of one shard.
#[derive(Debug)]
pub struct EarlierVersions {
    own: Origin,
    /// Keys the hashes of keys and request IDs, which clients choose.
    seed: u64,
    /// The oldest time at which the shard can be read.
    base: Timestamp,
    /// The dots on which the state at `base` depends, until they are stable.
    base_dots: Dots,
    /// The cut has reached this time.
    dropped: Timestamp,
    queue: VecDeque<EarlierVersion>,
    /// The number of the first saved version in `queue`.
    first: u64,
    by_key: IdMap<u64, KeyVersions>,
    /// When each request ID was consumed.
    ids: IdMap<u64, Timestamp>,
    deletions: EarlierDeletions<Slot>,
    batch_deletions: EarlierDeletions<u64>,
    /// The earlier versions that were taken of locked keys since the lock began.
    under_lock: Vec<u64>,
    /// While an outcome is applied: those of these keys on which the batch's writes had no effect.
    unchanged: BTreeSet<Bytes>,
    /// The writes of the earlier versions before this number have stable dots.
    checked: u64,
    bytes: u64,
    charge: Charge,
}

impl EarlierVersions {
    /// No earlier versions yet. `base` and `base_dots` describe the present state.
    fn new(own: Origin, seed: u64, base: Timestamp, base_dots: Dots, charge: Charge) -> EarlierVersions {
        EarlierVersions {
            own,
            seed,
            base,
            base_dots,
            dropped: Timestamp::ZERO,
            queue: VecDeque::new(),
            first: 0,
            by_key: IdMap::default(),
            ids: IdMap::default(),
            deletions: EarlierDeletions::new(),
            batch_deletions: EarlierDeletions::new(),
            under_lock: Vec::new(),
            unchanged: BTreeSet::new(),
            checked: 0,
            bytes: 0,
            charge,
        }
    }

    /// Starts again from the present state, after a change that earlier versions cannot undo.
    fn rebase(&mut self, base: Timestamp, base_dots: Dots, remains: &mut LazyFree) {
        let first = self.taken();
        let dropped = self.dropped;
        let new = EarlierVersions {
            first,
            checked: first,
            dropped,
            ..EarlierVersions::new(self.own, self.seed, base, base_dots, self.charge.renewed())
        };
        std::mem::replace(self, new).free(remains);
    }

    /// Frees all earlier versions, large values incrementally.
    fn free(self, remains: &mut LazyFree) {
        for earlier in self.queue {
            earlier.free(remains);
        }
    }

    /// The oldest time at which the shard can be read.
    pub(crate) fn base(&self) -> Timestamp {
        self.base
    }

    /// No strong write of this key was committed after this time.
    pub(crate) fn written_by(&self, key: &[u8]) -> Timestamp {
        let start = self.base.max(self.dropped);
        self.after(key, start).map_or(start, |of_key| of_key.written_at.max(start))
    }

    /// Whether a change at this time needs an earlier version.
    fn are_needed_at(&self, at: Timestamp) -> bool {
        at > self.dropped
    }

    /// About how much memory they occupy.
    fn bytes(&self) -> u64 {
        self.bytes + self.deletions.bytes() + self.batch_deletions.bytes()
    }

    /// How many earlier versions were ever taken.
    pub fn taken(&self) -> u64 {
        self.first + self.queue.len() as u64
    }

    fn get(&self, number: u64) -> &EarlierVersion {
        &self.queue[(number - self.first) as usize]
    }

    fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    fn hash_of_id(&self, id: &ClientRequestId) -> u64 {
        xxh3_64_with_seed(&id.client, self.seed ^ id.number)
    }

    /// The key of the newest saved version, if it is this one. The earlier versions of a busy key
    /// can share it.
    fn newest_key(&self, key: &[u8]) -> Option<Bytes> {
        self.queue.back().map(|earlier| &earlier.key).filter(|newest| *newest == key).cloned()
    }

    fn push(&mut self, earlier: EarlierVersion) {
        let number = self.taken();
        let hash = self.hash(&earlier.key);
        let of_key = self.by_key.entry(hash).or_default();
        of_key.numbers.push_back(number);
        match earlier.write.as_deref() {
            Some((write, Fate::Applied | Fate::ContinuedItsValue)) if write.dot.origin == self.own => {
                of_key.own_needs.see(write.dep_hlc);
                of_key.own_needs.dots.join(&write.dots);
                of_key.own_needs.dots.add(write.dot);
            }
            Some(_) => of_key.foreign_at = of_key.foreign_at.max(earlier.at),
            None => {
                if !earlier.is_expiry {
                    of_key.written_at = of_key.written_at.max(earlier.at);
                }
                of_key.strong_at = of_key.strong_at.max(earlier.at);
                of_key.foreign_at = of_key.foreign_at.max(earlier.at);
            }
        }
        of_key.writes.extend(earlier.write.as_ref().map(|_| number));
        self.ids.extend(earlier.id.map(|id| (id, earlier.at)));
        if earlier.lock.is_some_and(|(_, until)| until == Timestamp(u64::MAX)) {
            self.under_lock.push(number);
        }
        self.bytes += earlier.bytes;
        self.queue.push_back(earlier);
    }

    /// Whether a key has an earlier version from under the present lock.
    fn has_under_lock(&self, key: &[u8]) -> bool {
        let newest = self.by_key.get(&self.hash(key)).and_then(|of_key| of_key.numbers.back());
        newest.is_some_and(|number| self.under_lock.binary_search(number).is_ok())
    }

    /// Dates the earlier versions of the keys that have expired under a lock, which ends at
    /// `until`. An expiry counts no earlier than that, and a key that the batch has `entries`
    /// changes then.
    fn unlock(&mut self, until: Timestamp, written: impl Fn(&[u8]) -> bool) {
        for number in std::mem::take(&mut self.under_lock) {
            let Some(place) = number.checked_sub(self.first) else { continue };
            let earlier = &mut self.queue[place as usize];
            earlier.at = if written(&earlier.key) { until } else { earlier.at.max(until) };
            earlier.lock = earlier.lock.map(|(since, _)| (since, until));
            let at = earlier.at;
            let hash = xxh3_64_with_seed(&earlier.key, self.seed);
            if let Some(of_key) = self.by_key.get_mut(&hash) {
                of_key.strong_at = of_key.strong_at.max(at);
                of_key.foreign_at = of_key.foreign_at.max(at);
            }
        }
    }

    /// Records that a key which existed for a batch is absent after the outcome at this time.
    fn keep_batch_deletion(&mut self, key: &[u8], committed: Timestamp, at: Timestamp) {
        self.batch_deletions.keep(self.hash(key), committed, at);
    }

    /// The version that an absent key had at this time, if a later deletion has replaced it.
    fn deletion_at(&self, key: &[u8], time: Timestamp) -> Option<Timestamp> {
        let of_slot = self.deletions.newest_by(slot_of(key), time)?;
        Some(self.batch_deletions.newest_by(self.hash(key), time).map_or(of_slot, |at| at.max(of_slot)))
    }

    /// Drops the earlier versions that the cut has reached.
    fn drop_up_to(&mut self, cut: Timestamp, remains: &mut LazyFree) {
        self.dropped = self.dropped.max(cut);
        self.deletions.drop_up_to(cut);
        self.batch_deletions.drop_up_to(cut);
        while let Some(earlier) = self.queue.pop_front_if(|earlier| earlier.at <= cut) {
            let hash = self.hash(&earlier.key);
            let of_key = self.by_key.get_mut(&hash).expect("each saved version is indexed");
            of_key.numbers.pop_front();
            of_key.writes.pop_front_if(|number| *number == self.first);
            if of_key.numbers.is_empty() {
                self.by_key.swap_remove(&hash);
            }
            if let Some(id) = earlier.id.filter(|id| self.ids.get(id) == Some(&earlier.at)) {
                self.ids.swap_remove(&id);
            }
            self.first += 1;
            self.bytes -= earlier.bytes;
            earlier.free(remains);
        }
        self.charge.set(self.bytes());
        if self.queue.is_empty() {
            self.queue.shrink_to(KEPT_CAPACITY);
            self.by_key.shrink_to(KEPT_CAPACITY);
            self.ids.shrink_to(KEPT_CAPACITY);
        }
    }

    /// The latest time up to which the state depends only on dots for which `are_stable` holds.
    /// `None` if there is no such limit.
    fn stable_until(&mut self, are_stable: impl Fn(&Dots) -> bool) -> Option<Timestamp> {
        if !are_stable(&self.base_dots) {
            return Some(Timestamp::ZERO);
        }
        self.base_dots = Dots::NONE;
        self.checked = self.checked.max(self.first);
        while self.checked < self.taken() {
            let earlier = self.get(self.checked);
            if let Some((write, _)) = earlier.write.as_deref()
                && !(are_stable(&write.dots) && are_stable(&[write.dot].into_iter().collect()))
            {
                return Some(Timestamp(earlier.at.0 - 1));
            }
            self.checked += 1;
        }
        None
    }

    /// The earlier versions of a key, if it has changed after this time.
    pub fn after(&self, key: &[u8], time: Timestamp) -> Option<&KeyVersions> {
        if self.queue.is_empty() {
            return None;
        }
        self.by_key
            .get(&self.hash(key))
            .filter(|it| it.numbers.back().is_some_and(|last| self.get(*last).at > time))
    }

    fn later<'a>(
        &'a self,
        numbers: &'a VecDeque<u64>,
        time: Timestamp,
    ) -> impl Iterator<Item = &'a EarlierVersion> {
        let first = numbers.partition_point(|number| self.get(*number).at <= time);
        numbers.range(first..).map(|number| self.get(*number))
    }

    /// The earlier version that has a key's state at this time, unless the current state has it.
    fn at(&self, key: &[u8], time: Timestamp) -> Option<&EarlierVersion> {
        self.later(&self.after(key, time)?.numbers, time).find(|earlier| earlier.key == key)
    }

    /// That saved version for every key that has changed after this time.
    fn all_at(&self, time: Timestamp) -> impl Iterator<Item = &EarlierVersion> {
        self.by_key.values().filter_map(move |of_key| self.later(&of_key.numbers, time).next())
    }

    /// The tentative writes of a key that were resolved after this time, each with the time of its
    /// entry.
    pub fn writes_after<'a>(
        &'a self,
        key: &'a [u8],
        time: Timestamp,
    ) -> impl Iterator<Item = (OverlayWrite<'a>, Timestamp)> {
        let versions = self.after(key, time).into_iter().flat_map(move |it| self.later(&it.writes, time));
        versions.filter(move |it| it.key == key).filter_map(EarlierVersion::resolved)
    }

    /// The tentative writes of all keys that were resolved after this time, each with the time of
    /// its entry.
    pub fn all_writes_after(&self, time: Timestamp) -> impl Iterator<Item = (OverlayWrite<'_>, Timestamp)> {
        self.queue.iter().filter(move |it| it.at > time).filter_map(EarlierVersion::resolved)
    }

    /// Whether an entry after this time has consumed a request ID.
    pub(super) fn consumed_after(&self, id: &ClientRequestId, time: Timestamp) -> bool {
        self.ids.get(&self.hash_of_id(id)).is_some_and(|at| *at > time)
    }
}

/// The tables keep room for this many earlier versions while they are empty.
const KEPT_CAPACITY: usize = 64;

#[cfg(debug_assertions)]
impl EarlierVersions {
    pub(super) fn check_invariants(&self) {
        assert_eq!(
            self.bytes,
            self.queue.iter().map(|earlier| earlier.bytes).sum(),
            "earlier versions are miscounted"
        );
        assert_eq!(self.charge.bytes(), self.bytes(), "the budget ignores some earlier versions");
        let indexed: usize = self.by_key.values().map(|of_key| of_key.numbers.len()).sum();
        assert_eq!(
            indexed,
            self.queue.len(),
            "an earlier version cannot be found, or would never be dropped"
        );
        for of_key in self.by_key.values() {
            let times = of_key.numbers.iter().map(|number| self.get(*number).at);
            assert!(times.is_sorted(), "the earlier versions of a key are out of order");
            assert!(of_key.strong_at <= of_key.foreign_at, "a strong write could pass for an own one");
        }
        assert!(self.unchanged.is_empty(), "the next batch would lose an earlier version");
        assert!(self.ids.len() <= self.queue.len(), "a request ID would never be dropped");
    }
}
