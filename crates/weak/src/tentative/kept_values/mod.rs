//! The values that a shard's unresolved writes continue, but that its log may expire.
//!
//! A custodian keeps a value when its replica expires it, when a snapshot replaces it, and shortly
//! before its committed expiry if this origin has renewed it. The values that this origin has
//! renewed are also in the journal. From a kept or a committed value, the custodian makes the copy
//! that a write needs.
//!
//! After a restart, a value can be brought up to date only if no snapshot or promise has passed the
//! writes that it lacks. So it is journaled again before those, and not after each write.
//!
//! If the log does not restore a value that this origin has renewed, the origin records it as a
//! conflict, unless a strong write has deleted it. Without a replica, it asks the leader
//! (`reported`).
//!
//! Invariants: a key with a kept value has unresolved writes, and the value has every write of the
//! key that this node held and has dropped since.

mod reported;

use super::journal::Journal;
use super::unresolved::Unresolved;
use crate::limits::MAX_COPY_BYTES;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::lifetime::ValueCopy;
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::ops::single_key;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::time::Now;
use proto::wire::SharedOperation;
use shard::ShardMachine;
use shard::arbitration::overlay::OverlayWrite;
use shard::arbitration::{KeptValue, is_duplicate};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::{Item, ItemRef, encode_item};
use worker::disk::{JournalEntry, SharedLog};

/// A renewed value is journaled this long before its committed expiry. This covers the skew of
/// clocks.
const MARGIN_MS: u64 = 2_000;
/// A renewal is examined once it has been unresolved for this long. Most are resolved sooner.
const SLOW_RENEWAL: Duration = Duration::from_millis(100);
/// The writes that one tick examines, and the bytes that it journals beyond one value.
const WRITES_PER_TICK: usize = 65_536;
const BYTES_PER_TICK: usize = 16 * 1024 * 1024;

#[derive(Debug)]
struct Kept {
    value: KeptValue,
    /// If it began with a write instead of a committed value: that write's origin. Earlier writes
    /// of the other origins may be missing.
    only: Option<Origin>,
    /// Whether the log may have expired it.
    may_be_lost: bool,
    /// Whether its loss has been recorded.
    is_recorded: bool,
    /// It was compared with a summary that covers this origin's writes up to this number.
    checked_up_to: u64,
}

impl Kept {
    fn new(value: KeptValue, may_be_lost: bool) -> Kept {
        Kept { value, only: None, may_be_lost, is_recorded: false, checked_up_to: 0 }
    }

    /// The state before the last of these writes that began a value.
    fn before_any(writes: &[OverlayWrite<'_>]) -> Option<Kept> {
        writes.iter().rev().find_map(|OverlayWrite { operation, .. }| {
            Some(Kept { only: Some(operation.dot.origin), ..Kept::new(KeptValue::before(operation)?, true) })
        })
    }

    /// Adds the held writes of its key that `up_to` covers, except for duplicates. Returns the
    /// values that one of them found expired.
    fn add(
        &mut self,
        key: &Bytes,
        machine: Option<&ShardMachine>,
        holdings: &Unresolved,
        up_to: &Dots,
    ) -> Vec<Item> {
        let mut complete = holdings.unbroken(self.value.includes(), up_to);
        complete.retain(|dot| self.only.is_none_or(|only| only == dot.origin));
        let writes = holdings.covered_by(key, up_to);
        self.value.exclude(machine.into_iter().flat_map(|machine| future_duplicates(machine, &writes)));
        self.value.add(key, machine, &writes, &complete)
    }

    /// Its item with the writes that are still unresolved, unless they end the value. A record with
    /// an older item would undo them when it is run.
    fn newest_item(
        &self,
        key: &Bytes,
        machine: Option<&ShardMachine>,
        holdings: &Unresolved,
    ) -> Option<Item> {
        let mut newest = Kept { value: self.value.clone(), ..*self };
        newest.add(key, machine, holdings, &holdings.all_reached());
        if newest.born_ms() == self.born_ms() { &newest } else { self }.value.item().cloned()
    }

    fn born_ms(&self) -> Option<u64> {
        self.value.item().map(|item| item.past.born_ms())
    }
}

/// Those of these writes that this state has not resolved, and whose request IDs it has used.
fn future_duplicates(machine: &ShardMachine, writes: &[OverlayWrite<'_>]) -> impl Iterator<Item = Dot> {
    let is_future_duplicate = move |it: &&Operation| {
        it.dot.number > machine.resolved().of(it.dot.origin) && is_duplicate(machine, it)
    };
    writes.iter().map(|held| held.operation).filter(is_future_duplicate).map(|it| it.dot)
}

/// The parts of the node that keeping a value can access.
pub(super) struct Keeper<'a> {
    pub(super) group: GroupId,
    pub(super) own: Origin,
    pub(super) now: Now,
    pub(super) holdings: &'a Unresolved,
    pub(super) journal: &'a mut Journal,
    /// `None` while the disk is full.
    pub(super) log: Option<&'a mut SharedLog>,
    pub(super) records: &'a mut Vec<ConflictRecord>,
}

impl Keeper<'_> {
    /// Whether a write that a value lacks continues it. This origin's renewal counts even if its
    /// later writes found no value, because they expected the renewal to lose.
    fn needs(&self, key: &Bytes, value: &KeptValue) -> bool {
        let holdings = self.holdings;
        let now_ms = self.now.wall_ms;
        let is_live = |it: &Operation| !holdings.lifetime_of(it).is_over_at(now_ms);
        let mut own = holdings.first_attempts(key, self.own, value.includes().of(self.own), u64::MAX);
        holdings.continues(key, value.includes(), now_ms)
            || own.any(|held| held.operation.is_renewal() && is_live(&held.operation))
    }

    /// This origin's oldest renewal of a key, if the value that it renews still lives.
    fn renewal_of(&self, key: &Bytes, up_to: u64) -> Option<&SharedOperation> {
        self.renewal_at(key, up_to, |_| self.now.wall_ms)
    }

    /// This origin's oldest renewal of a key, if the value that it renews still lives, or lived
    /// when another origin's value took its place at `born_ms`. A single server would have
    /// continued it.
    fn lost_renewal_of(&self, key: &Bytes, born_ms: Option<u64>, up_to: u64) -> Option<&SharedOperation> {
        self.renewal_at(key, up_to, |renewal| {
            let is_later = |born_ms: &u64| renewal.found().is_some_and(|found| found.born_ms < *born_ms);
            born_ms.filter(is_later).map_or(self.now.wall_ms, |born_ms| born_ms.min(self.now.wall_ms))
        })
    }

    fn renewal_at(
        &self,
        key: &Bytes,
        up_to: u64,
        time_ms: impl Fn(&Operation) -> u64,
    ) -> Option<&SharedOperation> {
        let is_live = |it: &Operation| !self.holdings.lifetime_of(it).is_over_at(time_ms(it));
        let mut own = self.holdings.first_attempts(key, self.own, 0, up_to).map(|held| &held.operation);
        own.find(|operation| operation.is_renewal() && is_live(operation))
    }

    /// Whether this origin has renewed a value that had expired in the log before the key's present
    /// value was born, or that has left the key absent.
    fn has_late_renewal(&self, machine: &ShardMachine, key: &Bytes) -> bool {
        let born_ms = committed_birth_ms(machine, key);
        let expiry_ms = self.lost_renewal_of(key, born_ms, u64::MAX).and_then(|it| it.found()?.expires_at_ms);
        // A write that lacked its copy gives the new value its own time, not the log's.
        let lacked_copy = |born_ms: u64| {
            self.holdings.first_attempts(key, self.own, 0, u64::MAX).map(|held| &held.operation).any(|it| {
                it.time.wall_ms() == born_ms && it.found().is_some_and(|found| found.born_ms != born_ms)
            })
        };
        expiry_ms.is_some_and(|ms| {
            ms <= born_ms.filter(|born_ms| !lacked_copy(*born_ms)).unwrap_or(machine.last().wall_ms())
        })
    }

    /// Whether this origin's first renewal of a key after these marks can restore this value.
    fn can_restore(&self, key: &Bytes, kept: &Kept, resolved: &Dots) -> bool {
        let mut own = self.holdings.first_attempts(key, self.own, resolved.of(self.own), u64::MAX);
        let found = own.find(|held| held.operation.is_renewal()).and_then(|held| held.operation.found());
        found.is_some_and(|found| Some(found.born_ms) == kept.born_ms())
            && kept.value.bytes(key) <= MAX_COPY_BYTES
    }

    /// Records the loss of a value that a renewal has found.
    fn record(&mut self, at: Timestamp, key: &Bytes, item: &Item, renewal: &Operation) {
        reached(Mark::ValueNotRestored);
        self.records.push(ConflictRecord::new(key, renewal, at, Loss::NotRestored(encode_item(key, item))));
    }

    /// Records a value that another write found expired, if this origin had renewed it.
    fn record_ended(&mut self, machine: &ShardMachine, key: &Bytes, item: &Item) {
        let renewal = self.lost_renewal_of(key, committed_birth_ms(machine, key), u64::MAX);
        if let Some(renewal) = renewal.filter(|renewal| has_found(renewal, item)).cloned()
            && is_lost(machine, key, item, &renewal)
        {
            self.record(machine.last(), key, item, &renewal);
        }
    }
}

/// Whether a key's committed value lacks a part of a renewed item, and no client has deleted it.
fn is_lost(machine: &ShardMachine, key: &[u8], item: &Item, renewal: &Operation) -> bool {
    !machine.state().get(key).is_some_and(|committed| KeptValue::is_contained_in(item, &committed.to_item()))
        && !KeptValue::was_deleted(machine, key, item, renewal)
}

fn committed_birth_ms(machine: &ShardMachine, key: &[u8]) -> Option<u64> {
    machine.state().get(key).map(|item| item.past.born_ms())
}

/// Whether a renewal continues a value that another write found expired.
fn has_found(renewal: &Operation, ended: &Item) -> bool {
    renewal.found().is_some_and(|found| found.born_ms == ended.past.born_ms())
        || ended.expires_at_ms().is_some_and(|at_ms| renewal.time.wall_ms() < at_ms)
}

/// The kept values of one shard.
#[derive(Debug, Default)]
pub(super) struct KeptValues {
    by_key: BTreeMap<Bytes, Kept>,
    /// The keys that this origin has renewed, by their committed expiries.
    renewed: BTreeSet<(u64, Bytes)>,
    /// This origin's writes up to this number were examined for `renewed`.
    examined: u64,
    /// The last query for summaries began with this origin's write of this number.
    query_start: u64,
    /// The keys whose values are ahead of the journal, and could still be restored.
    changed: BTreeSet<Bytes>,
    bytes: usize,
}

impl KeptValues {
    /// Restores a value from the journal at startup.
    pub(super) fn recover(&mut self, key: Bytes, value: KeptValue) {
        self.remove(&key);
        self.insert(&key, Kept::new(value, true));
    }

    /// Drops the recovered values that no write needs. The journal can still have one that was
    /// released before this origin began a new value of its key.
    pub(super) fn finish_recovery(
        &mut self,
        group: GroupId,
        own: Origin,
        holdings: &Unresolved,
        journal: &mut Journal,
    ) {
        let unused = self.by_key.iter().filter(|(key, Kept { value, .. })| {
            let first = holdings.first_attempts(key, own, 0, u64::MAX).next();
            let new = first.and_then(|held| KeptValue::before(&held.operation));
            !holdings.has_more_of_key(key, 0) || new.is_some_and(|new| new.as_of() > value.as_of())
        });
        for key in unused.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.remove(&key);
            journal.release_value(group, &key);
        }
    }

    fn insert(&mut self, key: &[u8], kept: Kept) {
        self.bytes += kept.value.bytes(key);
        self.by_key.insert(Bytes::copy_from_slice(key), kept);
    }

    fn remove(&mut self, key: &[u8]) -> Option<Kept> {
        let kept = self.by_key.remove(key)?;
        self.bytes -= kept.value.bytes(key);
        Some(kept)
    }

    /// The journal's entry for a key's value. It covers this origin's writes up to the next one of
    /// that key, because a restart from a later snapshot could not tell that they were of others.
    pub(super) fn journal_entry(
        &self,
        group: GroupId,
        own: Origin,
        holdings: &Unresolved,
        key: &Bytes,
    ) -> Option<JournalEntry> {
        let Kept { value, only, .. } = self.by_key.get(key)?;
        let next = if only.is_none_or(|only| only == own) {
            holdings.of_origin(key, own, value.includes().of(own), u64::MAX).next()
        } else {
            None
        };
        let others: Dots =
            next.map(|it| Dot { origin: own, number: it.operation.predecessor }).into_iter().collect();
        let encoded = value.encode(key, &holdings.unbroken(value.includes(), &others));
        Some(JournalEntry::Value(group, key.clone(), encoded))
    }

    /// Keeps a committed value in place of an earlier one.
    fn keep(&mut self, keeper: &mut Keeper<'_>, machine: &ShardMachine, key: &Bytes, kept: Kept) {
        reached(Mark::ValueKept);
        if let Some(mut old) = self.remove(key).filter(|old| old.born_ms() != kept.born_ms()) {
            record_loss(keeper, machine, key, &mut old, u64::MAX);
        }
        self.insert(key, kept);
    }

    /// Journals a key's value if this origin has renewed it. Returns the bytes written.
    fn persist(&self, keeper: &mut Keeper<'_>, key: &Bytes) -> usize {
        let bytes = self.by_key.get(key).map_or(usize::MAX, |kept| kept.value.bytes(key));
        if bytes <= 2 * MAX_COPY_BYTES
            && keeper.renewal_of(key, u64::MAX).is_some()
            && let (Some(log), Some(entry)) =
                (&mut keeper.log, self.journal_entry(keeper.group, keeper.own, keeper.holdings, key))
        {
            keeper.journal.push(log, &entry);
            return bytes;
        }
        0
    }

    /// Whether `persist_changed` has anything to do.
    pub(super) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Journals the values that are ahead of the journal.
    pub(super) fn persist_changed(&mut self, keeper: &mut Keeper<'_>) {
        if keeper.log.is_some() {
            for key in &std::mem::take(&mut self.changed) {
                self.persist(keeper, key);
            }
        }
    }

    /// Whether a key's value is later than this time, which happens while the log is replayed.
    fn is_later(&self, key: &Bytes, time: Timestamp) -> bool {
        self.get(key).is_some_and(|value| value.as_of() > time)
    }

    /// Keeps the values that this origin has renewed and that the log is about to expire. Called
    /// once per tick.
    pub(super) fn tick(&mut self, keeper: &mut Keeper<'_>, machine: &ShardMachine) {
        let holdings = keeper.holdings;
        let now = keeper.now;
        if !holdings.has_expiring() {
            self.renewed.clear();
            return;
        }
        for _ in 0..WRITES_PER_TICK {
            let is_slow = |since| now.mono - since >= SLOW_RENEWAL;
            let Some(held) = holdings.next(keeper.own, self.examined).filter(|it| is_slow(it.since)) else {
                break;
            };
            self.examined = held.operation.dot.number;
            if let Some(key) = single_key(&held.operation.write)
                && held.operation.is_renewal()
            {
                self.await_expiry(machine, key);
            }
        }
        let mut bytes = 0;
        while bytes < BYTES_PER_TICK
            && self.renewed.first().is_some_and(|(at_ms, _)| *at_ms <= now.wall_ms + MARGIN_MS)
        {
            let (at_ms, key) = self.renewed.pop_first().expect("it was just seen");
            let Some(value) = KeptValue::of(machine, &key) else { continue };
            if self.by_key.contains_key(&key) {
                continue;
            }
            if value.item().and_then(Item::expires_at_ms) != Some(at_ms) {
                self.await_expiry(machine, &key);
            } else if keeper.renewal_of(&key, u64::MAX).is_some() {
                self.keep(keeper, machine, &key, Kept::new(value, false));
                bytes += self.persist(keeper, &key);
            }
        }
    }

    fn await_expiry(&mut self, machine: &ShardMachine, key: &Bytes) {
        if let Some(at_ms) = machine.state().get(key).and_then(ItemRef::expires_at_ms) {
            self.renewed.insert((at_ms, Bytes::copy_from_slice(key)));
        }
    }

    /// Keeps every value that a write continues, because the replica's state is about to be
    /// replaced.
    pub(super) fn keep_all(&mut self, keeper: &mut Keeper<'_>, machine: &ShardMachine) {
        let holdings = keeper.holdings;
        let now_ms = keeper.now.wall_ms;
        for key in holdings.expiring_keys() {
            let Some(value) = KeptValue::of(machine, key) else { continue };
            let is_known = self.by_key.get(key).is_some_and(|kept| kept.value.item() == value.item());
            let expires =
                value.item().and_then(Item::expires_at_ms).is_some_and(|at| at <= now_ms + MARGIN_MS);
            if keeper.needs(key, &value) {
                self.keep(keeper, machine, key, Kept::new(value, expires));
                if expires && !is_known {
                    self.persist(keeper, key);
                }
            }
        }
        for key in self.by_key.keys().cloned().collect::<Vec<_>>() {
            let writes = holdings.covered_by(&key, &holdings.all_reached());
            let Some(mut kept) = self.remove(&key) else { continue };
            let has_changed = kept.value.exclude(future_duplicates(machine, &writes)) && kept.may_be_lost;
            self.insert(&key, kept);
            if has_changed {
                self.persist(keeper, &key);
            }
        }
    }

    /// Handles applied entries: the values that they have expired, and the writes that a state with
    /// these `resolved_dots` has resolved, of which the sorted `duplicates` had no effect. Call it
    /// before those writes are dropped.
    pub(super) fn follow(
        &mut self,
        keeper: &mut Keeper<'_>,
        machine: Option<&ShardMachine>,
        expired: Vec<(Bytes, KeptValue)>,
        resolved_dots: &Dots,
        duplicates: &[Dot],
    ) {
        let holdings = keeper.holdings;
        if self.by_key.is_empty() && !holdings.has_expiring() {
            return;
        }
        let mut new = Vec::new();
        for (key, value) in expired {
            if self.is_later(&key, value.as_of()) {
                continue;
            }
            let is_known = self.by_key.get(&key).is_some_and(|kept| kept.value.item() == value.item());
            if let Some(machine) = machine
                && keeper.needs(&key, &value)
            {
                self.keep(keeper, machine, &key, Kept::new(value, true));
                new.extend((!is_known).then_some(key));
            }
        }
        let resolved: BTreeSet<&Bytes> =
            holdings.resolved_by(resolved_dots).filter_map(|it| single_key(&it.write)).collect();
        for key in resolved {
            let is_replay = machine.is_some_and(|machine| self.is_later(key, machine.last()));
            if is_replay && holdings.has_key_after(key, resolved_dots) {
                continue;
            }
            if !self.resolve(keeper, machine, key, resolved_dots, duplicates) {
                self.changed.remove(key);
                keeper.journal.release_value(keeper.group, key);
            }
        }
        for key in &new {
            self.persist(keeper, key);
        }
    }

    /// Adds a key's resolved writes to its value. Returns whether the value is still needed.
    fn resolve(
        &mut self,
        keeper: &mut Keeper<'_>,
        machine: Option<&ShardMachine>,
        key: &Bytes,
        resolved_dots: &Dots,
        duplicates: &[Dot],
    ) -> bool {
        let holdings = keeper.holdings;
        let committed = machine.and_then(|machine| machine.state().stored(key));
        // The resolved writes may have expired before a renewal reached the log. If a snapshot has
        // resolved them, this replica has never had their value. Only the elements of a collection
        // show whether a later value has their effects.
        let unapplied = || {
            let is_needed = committed.is_none() && holdings.continues(key, resolved_dots, keeper.now.wall_ms);
            let is_string = committed.is_some_and(|item| item.value.text().is_some());
            if is_string {
                return None;
            }
            let kept = Kept::before_any(&holdings.covered_by(key, resolved_dots))?;
            if is_needed || machine.is_some_and(|machine| keeper.has_late_renewal(machine, key)) {
                Some(kept)
            } else {
                None
            }
        };
        let Some(mut kept) = self.remove(key).or_else(unapplied) else { return false };
        let has_duplicate = !duplicates.is_empty() && {
            let resolved = holdings.covered_by(key, resolved_dots).into_iter().map(|held| held.operation.dot);
            kept.value.exclude(resolved.filter(|dot| duplicates.binary_search(dot).is_ok()))
        };
        for ended in kept.add(key, machine, holdings, resolved_dots) {
            if let Some(machine) = machine
                && !std::mem::take(&mut kept.is_recorded)
            {
                keeper.record_ended(machine, key, &ended);
            }
        }
        let is_back = committed.is_some_and(|item| Some(item.past.born_ms()) == kept.born_ms());
        let is_needed = !is_back && holdings.has_key_after(key, resolved_dots);
        let is_current = is_needed && machine.is_some_and(|machine| kept.value.update_time(machine, key));
        // A renewal that was committed as a partition began has expired since, but that is no loss
        // while a later one can restore the value.
        let may_return = is_current && keeper.can_restore(key, &kept, resolved_dots);
        kept.may_be_lost |= may_return;
        if let Some(machine) = machine
            && !may_return
            && (kept.may_be_lost || !is_back)
        {
            record_loss(
                keeper,
                machine,
                key,
                &mut kept,
                if is_back { u64::MAX } else { resolved_dots.of(keeper.own) },
            );
        }
        if is_current {
            self.changed.insert(Bytes::copy_from_slice(key));
        }
        match machine {
            _ if is_needed => self.insert(key, kept),
            Some(machine) if holdings.has_key_after(key, resolved_dots) => self.await_expiry(machine, key),
            _ => {}
        }
        // After a restart from a snapshot, the journaled value would get the duplicate.
        if has_duplicate {
            self.persist(keeper, key);
        }
        is_needed
    }

    /// The copy for a held write: the value that it found, with the writes that it held.
    pub(super) fn copy_for(
        &self,
        machine: Option<&ShardMachine>,
        holdings: &Unresolved,
        operation: &Operation,
    ) -> Option<ValueCopy<Item>> {
        self.value_for(machine, holdings, operation)?.into_copy(operation)
    }

    /// The copy for a held write as its origin sends it, dated as late as possible. While it
    /// travels, the earlier writes can be resolved, and the origin's next promise then passes what
    /// they had seen.
    pub(super) fn copy_to_send(
        &self,
        machine: Option<&ShardMachine>,
        holdings: &Unresolved,
        operation: &Operation,
    ) -> Option<ValueCopy<Item>> {
        let mut value = self.value_for(machine, holdings, operation)?;
        if let Some(machine) = machine {
            value.update_time(machine, single_key(&operation.write)?);
        }
        value.into_copy(operation)
    }

    fn value_for(
        &self,
        machine: Option<&ShardMachine>,
        holdings: &Unresolved,
        operation: &Operation,
    ) -> Option<KeptValue> {
        let key = single_key(&operation.write)?;
        let mut held = operation.held.clone();
        held.add(Dot { origin: operation.dot.origin, number: operation.predecessor });
        let born_ms = operation.found().map(|found| found.born_ms);
        let committed =
            machine.and_then(|machine| KeptValue::of(machine, key)).map(|it| Kept::new(it, false));
        let kept = self.by_key.get(key).map(|kept| Kept { value: kept.value.clone(), ..*kept });
        let mut base = match (committed, kept) {
            (Some(other), Some(kept)) if other.born_ms() != born_ms && kept.born_ms() == born_ms => kept,
            (committed, kept) => {
                committed.or(kept).or_else(|| Kept::before_any(&holdings.covered_by(key, &held)))?
            }
        };
        base.add(key, machine, holdings, &held);
        Some(base.value)
    }

    /// The kept value of a key.
    pub(super) fn get(&self, key: &Bytes) -> Option<&KeptValue> {
        self.by_key.get(key).map(|kept| &kept.value)
    }

    /// Whether a copy has everything that a write's origin saw.
    pub(super) fn is_complete(copy: &ValueCopy<Item>, operation: &Operation) -> bool {
        KeptValues::lacks_at_most(copy, operation, &Dots::NONE)
    }

    /// Whether a copy has everything that a write's origin saw, apart from these writes of other
    /// origins.
    pub(super) fn lacks_at_most(copy: &ValueCopy<Item>, operation: &Operation, others: &Dots) -> bool {
        let is_covered = |dot: Dot| dot.number <= copy.includes.of(dot.origin).max(others.of(dot.origin));
        copy.as_of >= operation.seen
            && copy.includes.of(operation.dot.origin) >= operation.predecessor
            && operation.held.iter().all(is_covered)
    }

    /// About how much memory they occupy.
    pub(super) fn bytes(&self) -> usize {
        self.bytes + 96 * (self.renewed.len() + self.changed.len())
    }
}

/// Records a value if this origin has renewed it, with a number of at most `up_to`, and the
/// committed value lacks a part of it.
fn record_loss(keeper: &mut Keeper<'_>, machine: &ShardMachine, key: &Bytes, kept: &mut Kept, up_to: u64) {
    if kept.is_recorded {
        return;
    }
    let Some(item) = kept.value.item() else { return };
    let Some(renewal) = keeper.lost_renewal_of(key, committed_birth_ms(machine, key), up_to).cloned() else {
        return;
    };
    kept.is_recorded = true;
    if is_lost(machine, key, item, &renewal)
        && let Some(newest) = kept.newest_item(key, Some(machine), keeper.holdings)
    {
        keeper.record(machine.last(), key, &newest, &renewal);
    }
}

#[cfg(debug_assertions)]
impl KeptValues {
    pub(super) fn check_invariants(&self, holdings: &Unresolved) {
        assert!(
            self.by_key.keys().all(|key| holdings.has_more_of_key(key, 0)),
            "a kept value would never be dropped"
        );
        assert!(self.changed.iter().all(|key| self.by_key.contains_key(key)), "a changed value is not kept");
        let bytes: usize = self.by_key.iter().map(|(key, kept)| kept.value.bytes(key)).sum();
        assert_eq!(self.bytes, bytes, "the kept values have miscounted their bytes");
    }
}
