//! The unresolved tentative writes of one shard that this node holds, from all origins.
//!
//! An origin's writes arrive in order and without gaps. Each message names the number up to which
//! the receiver must have everything, and the number up to which it is then complete (*covered*). A
//! replica can therefore prove that no write is missing, as sessions require. Coverage counts only
//! once everything before it is durable here.
//!
//! Invariants:
//! * An origin's writes are held without gaps from some number on.
//! * `acknowledged` never names a write that the other node does not hold.
//! * `prune` drops resolved writes. Until then, readers pass in the marks of the state that they
//!   read.

mod retries;

use super::renewals::Renewals;
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, NodeId};
use proto::log::entry::ClientRequestId;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::ops::{BitmapWrite, Write, single_key};
use proto::time::Mono;
use proto::wire::SharedOperation;
use retries::Retries;
use shard::Origins;
use shard::arbitration::overlay::{Fate, OverlayWrite};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use xxhash_rust::xxh3::xxh3_64;

/// The memory of a write beyond its weight: its details, its encoding, and its index entries here
/// and in the journal.
const OVERHEAD_BYTES: usize = 512;

/// One tentative write.
#[derive(Debug)]
pub(super) struct UnresolvedWrite {
    /// The write as its origin accepted it.
    pub(super) operation: SharedOperation,
    /// Its index in the journal.
    pub(super) at: LogIndex,
    /// When it arrived.
    pub(super) since: Mono,
    /// Whether it is durable here.
    pub(super) is_durable: bool,
    /// The memory that its value will need beyond the size of the write. Only its origin counts
    /// that.
    reserved_bytes: u32,
}

/// The writes of one origin.
#[derive(Debug, Default)]
struct OriginWrites {
    operations: BTreeMap<u64, UnresolvedWrite>,
    /// How many of them have each `seen`.
    seen: BTreeMap<Timestamp, usize>,
    /// Nothing up to this number is missing, but part of it may not be durable yet.
    reached: u64,
    /// Nothing up to this number is missing, and all of it is durable.
    covered: u64,
    /// The newest write that was ever here.
    last: u64,
    /// This node never held some write up to this number, because it was resolved when the next one
    /// came. After a restart the state may lack that resolution. Then nothing after the write
    /// counts as covered.
    bridged: u64,
    /// Since its start, this node has held every write after the first number, up to the second.
    unbroken: (u64, u64),
}

/// The unresolved writes of one shard.
#[derive(Debug, Default)]
pub(super) struct Unresolved {
    by_origin: SmallMap<Origin, OriginWrites>,
    /// By the hash of the key.
    by_key: BTreeSet<(u64, Dot)>,
    renewals: Renewals,
    retries: Retries,
    count: usize,
    /// How many of them found a value that expires, or renew one.
    expiring: usize,
    reserved_bytes: usize,
    bytes: usize,
    /// For each other replica the number up to which it holds this origin's writes durably.
    acknowledged: SmallMap<NodeId, u64>,
    /// This origin's newest promise: it accepts no write with a lower `seen`.
    pub(super) promised: Timestamp,
}

impl Unresolved {
    /// Whether no write is held.
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The number of writes.
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// The number of writes accepted up to this time.
    pub(super) fn taken_by(&self, at: Timestamp) -> usize {
        self.iter().filter(|write| write.time <= at).count()
    }

    /// About how many bytes the writes take in the journal.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// About how much memory they occupy.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
            + self.reserved_bytes
            + OVERHEAD_BYTES * self.count
            + self.renewals.bytes()
            + self.retries.bytes()
    }

    /// Adds a write.
    pub(super) fn insert(&mut self, operation: SharedOperation, at: LogIndex, now: Mono, is_durable: bool) {
        let dot = operation.dot;
        self.retries.add(&operation);
        self.count += 1;
        self.bytes += operation.weight_bytes();
        self.expiring += usize::from(is_expiring(&operation));
        self.by_key.extend(single_key(&operation.write).map(|key| (xxh3_64(key), dot)));
        let writes = self.by_origin.entry(dot.origin).or_default();
        let (from, to) = writes.unbroken;
        writes.unbroken =
            (if to == operation.predecessor { from } else { operation.predecessor }, dot.number);
        writes.reached = writes.reached.max(dot.number);
        writes.last = writes.last.max(dot.number);
        *writes.seen.entry(operation.seen).or_default() += 1;
        writes
            .operations
            .insert(dot.number, UnresolvedWrite { operation, at, since: now, is_durable, reserved_bytes: 0 });
    }

    /// Counts more memory for a write until it is resolved.
    pub(super) fn reserve(&mut self, dot: Dot, bytes: usize) {
        if bytes > 0
            && let Some(held) = self.get_mut(dot)
        {
            let more = u32::try_from(bytes).unwrap_or(u32::MAX).min(u32::MAX - held.reserved_bytes);
            held.reserved_bytes += more;
            self.reserved_bytes += more as usize;
        }
    }

    /// Restores a write from the journal at startup, for a state with these `resolved` dots.
    pub(super) fn recover(&mut self, operation: Operation, at: LogIndex, resolved: &Dots) {
        let dot = operation.dot;
        let writes = self.by_origin.entry(dot.origin).or_default();
        if operation.predecessor > writes.last.max(resolved.of(dot.origin)) {
            writes.bridged = operation.predecessor;
        }
        writes.last = writes.last.max(dot.number);
        self.cover(dot.origin, dot.number);
        if dot.number > resolved.of(dot.origin) && self.get(dot).is_none() {
            self.insert(operation.into(), at, Mono(0), true);
        }
    }

    /// Call this after the last `recover`. The journal does not have the writes in order.
    pub(super) fn finish_recovery(&mut self) {
        let mut renewals = Vec::new();
        let mut bitmaps = BTreeMap::new();
        let mut growths = Vec::new();
        for writes in self.by_origin.values_mut() {
            writes.unbroken = (0, 0);
            for (number, held) in &writes.operations {
                let (from, to) = writes.unbroken;
                let predecessor = held.operation.predecessor;
                writes.unbroken = (if to == predecessor { from } else { predecessor }, *number);
                for write in held.operation.writes() {
                    if let Write::Bitmap(BitmapWrite::Set { key, offset, .. }) = write {
                        let len: &mut u64 = bitmaps.entry(key.clone()).or_default();
                        let before = std::mem::replace(len, (offset / 8).max(*len));
                        growths.extend(
                            (*len > before).then_some((held.operation.dot, (*len - before) as usize)),
                        );
                    }
                }
                renewals.extend(held.operation.is_renewal().then(|| held.operation.stamp()));
            }
        }
        for (dot, bytes) in growths {
            self.reserve(dot, bytes);
        }
        renewals.sort_unstable();
        for (_, dot) in renewals {
            self.renew(dot, Planted::Nothing);
        }
    }

    /// If this durable write is a renewal, moves the lifetimes of the writes that it held.
    pub(super) fn renew(&mut self, dot: Dot, planted: Planted) {
        let is_retry =
            |all: &Self, write: &Operation| all.is_retry(write) && !planted.is(Planted::RetryMovesLifetime);
        let write = self.get(dot).map(|held| &held.operation);
        let Some(renewal) = write.filter(|it| it.is_renewal() && !is_retry(self, it)).cloned() else {
            return;
        };
        let (Some(key), mut renewals) = (single_key(&renewal.write), std::mem::take(&mut self.renewals))
        else {
            return;
        };
        for origin in self.origins() {
            let latest = |up_to| {
                let mut writes = self.of_origin(key, origin, 0, up_to).map(|held| &*held.operation);
                writes.rfind(|write| !is_retry(self, write))
            };
            if renewals.renew(key, &renewal, origin, latest) {
                reached(Mark::LifetimeMoved);
            }
        }
        self.renewals = renewals;
    }

    /// The lifetime that a write has now.
    pub(super) fn lifetime_of(&self, operation: &Operation) -> Lifetime {
        let moved = single_key(&operation.write).and_then(|key| self.renewals.moved(key, operation.dot));
        moved.unwrap_or_else(|| operation.lifetime())
    }

    /// A write with the lifetime that it has now, for another node or the log.
    pub(super) fn current(&self, operation: &SharedOperation) -> SharedOperation {
        let mut current = operation.clone();
        let lifetime = self.lifetime_of(operation);
        if lifetime != operation.lifetime() {
            current.edit().details.lifetime = lifetime;
        }
        current
    }

    /// Records that the recovered state has resolved everything up to this dot.
    pub(super) fn recover_resolved(&mut self, mark: Dot) {
        self.cover(mark.origin, mark.number);
        let writes = self.by_origin.entry(mark.origin).or_default();
        writes.last = writes.last.max(mark.number);
    }

    /// Whether a write of this origin is held.
    pub(super) fn holds(&self, origin: Origin) -> bool {
        self.by_origin.get(&origin).is_some_and(|writes| !writes.operations.is_empty())
    }

    /// The number up to which nothing of this origin is missing. Part of it may not be durable yet.
    pub(super) fn reached(&self, origin: Origin) -> u64 {
        self.by_origin.get(&origin).map_or(0, |writes| writes.reached)
    }

    /// Records that no write of this origin up to `number` is missing, once the held writes are
    /// durable.
    pub(super) fn reach(&mut self, origin: Origin, number: u64) {
        let writes = self.by_origin.entry(origin).or_default();
        writes.reached = writes.reached.max(number);
    }

    /// Records that no write of this origin up to `number` is missing, and all are durable.
    pub(super) fn cover(&mut self, origin: Origin, number: u64) {
        let writes = self.by_origin.entry(origin).or_default();
        writes.covered = writes.covered.max(number);
        writes.reached = writes.reached.max(number);
    }

    /// The number up to which nothing of this origin is missing, and all of it is durable.
    pub(super) fn covered(&self, origin: Origin) -> u64 {
        self.by_origin.get(&origin).map_or(0, |writes| writes.covered)
    }

    /// The `covered` number of each origin that has writes here, or had some.
    pub(super) fn all_covered(&self) -> Dots {
        self.origins().map(|origin| Dot { origin, number: self.covered(origin) }).collect()
    }

    /// The part of that which holds for a state with these `resolved` dots.
    pub(super) fn complete(&self, resolved: &Dots) -> Dots {
        let whole = self.by_origin.iter().filter(|(origin, writes)| resolved.of(**origin) >= writes.bridged);
        whole.map(|(origin, writes)| Dot { origin: *origin, number: writes.covered }).collect()
    }

    /// The number of each origin up to which nothing is missing. Unlike `all_covered`, it includes
    /// the writes that are not durable yet.
    pub(super) fn all_reached(&self) -> Dots {
        self.origins().map(|origin| Dot { origin, number: self.reached(origin) }).collect()
    }

    /// Marks the write with this dot as durable.
    pub(super) fn durable(&mut self, dot: Dot) {
        if let Some(held) = self.get_mut(dot) {
            held.is_durable = true;
        }
    }

    /// The write of this dot, if it is here.
    pub(super) fn get(&self, dot: Dot) -> Option<&UnresolvedWrite> {
        self.by_origin.get(&dot.origin)?.operations.get(&dot.number)
    }

    fn get_mut(&mut self, dot: Dot) -> Option<&mut UnresolvedWrite> {
        self.by_origin.get_mut(&dot.origin)?.operations.get_mut(&dot.number)
    }

    /// The origins that have writes here, or had some.
    pub(super) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.by_origin.keys().copied()
    }

    /// The first write of an origin after this number.
    pub(super) fn next(&self, origin: Origin, number: u64) -> Option<&UnresolvedWrite> {
        self.by_origin.get(&origin)?.operations.range(number + 1..).next().map(|(_, held)| held)
    }

    /// An origin's writes with these numbers.
    pub(super) fn numbered(
        &self,
        origin: Origin,
        numbers: impl RangeBounds<u64>,
    ) -> impl DoubleEndedIterator<Item = &Operation> {
        let writes = self.by_origin.get(&origin).map(|writes| writes.operations.range(numbers));
        writes.unwrap_or_default().map(|(_, held)| &*held.operation)
    }

    /// The later writes of a dot's origin, with the lifetimes that they have now.
    pub(super) fn following(&self, dot: Dot) -> impl Iterator<Item = SharedOperation> {
        let later = self.by_origin.get(&dot.origin).map(|writes| writes.operations.range(dot.number + 1..));
        later.unwrap_or_default().map(|(_, held)| self.current(&held.operation))
    }

    /// Records a write's new index in the journal.
    pub(super) fn moved(&mut self, dot: Dot, to: LogIndex) {
        if let Some(held) = self.get_mut(dot) {
            held.at = to;
        }
    }

    /// The writes that `resolved` covers.
    pub(super) fn resolved_by<'a>(&'a self, resolved: &'a Dots) -> impl Iterator<Item = &'a Operation> {
        let of_origin =
            |(origin, writes): (&Origin, &'a OriginWrites)| writes.operations.range(..=resolved.of(*origin));
        self.by_origin.iter().flat_map(of_origin).map(|(_, held)| &*held.operation)
    }

    /// The part of `up_to` for which this node has held every write after `from`.
    pub(super) fn unbroken(&self, from: &Dots, up_to: &Dots) -> Dots {
        let part = |Dot { origin, number }| {
            let (first, last) = self.by_origin.get(&origin)?.unbroken;
            (first <= from.of(origin)).then_some(Dot { origin, number: number.min(last) })
        };
        up_to.iter().filter_map(part).collect()
    }

    /// The newest durable or resolved write of each origin except `but`.
    pub(super) fn newest(&self, but: Origin, resolved: &Dots) -> Dots {
        let held = self.by_origin.iter().filter(|(origin, _)| **origin != but).map(|(origin, writes)| {
            let newest = writes.operations.iter().rev().find(|(_, held)| held.is_durable);
            let number = newest.map_or(0, |(number, _)| *number);
            Dot { origin: *origin, number }
        });
        let mut all: Dots = held.collect();
        all.join(resolved);
        all.retain(|dot| dot.origin != but);
        all
    }

    /// Whether everything of this shard that these dots cover is resolved, and applied by a state
    /// with these `resolved` dots that lists these `origins`. `own` is this node's origin with its
    /// newest durable number.
    pub(super) fn is_settled(&self, dots: &Dots, resolved: &Dots, origins: &Origins, own: Dot) -> bool {
        dots.iter().all(|dot| {
            let mut unresolved = self.numbered(dot.origin, ..=dot.number);
            self.has(dot, resolved, origins, own)
                && unresolved.all(|it| it.dot.number <= resolved.of(dot.origin))
        })
    }

    /// Whether no write of this shard that these dots cover is missing here.
    pub(super) fn has_all(&self, dots: &Dots, resolved: &Dots, origins: &Origins, own: Dot) -> bool {
        dots.iter().all(|dot| self.has(dot, resolved, origins, own))
    }

    fn has(&self, dot: Dot, resolved: &Dots, origins: &Origins, own: Dot) -> bool {
        let mark = resolved.of(dot.origin);
        let covered = match self.by_origin.get(&dot.origin) {
            _ if dot.origin == own.origin => own.number,
            Some(writes) if mark >= writes.bridged => writes.covered,
            _ => 0,
        };
        if dot.number <= covered.max(mark) {
            return true;
        }
        // The list of origins is valid only at this state's safe time, so it never becomes
        // coverage, which can be sent to other replicas.
        match origins.get(dot.origin) {
            Some(listing) => dot.number <= listing.base,
            None if dot.origin == own.origin || dot.origin.is_hints() => false,
            None => {
                reached(Mark::UnlistedLacksNothing);
                true
            }
        }
    }

    /// The durable writes of an origin after this number, in their order. They have no gap between
    /// them.
    pub(super) fn run(&self, origin: Origin, number: u64) -> impl Iterator<Item = &SharedOperation> {
        let later = self.by_origin.get(&origin).map(|writes| writes.operations.range(number + 1..));
        let mut before = None;
        later.unwrap_or_default().map_while(move |(number, held)| {
            // This node never held the write in between. The receiver must not skip that gap.
            let follows = before.replace(*number).is_none_or(|before| held.operation.predecessor == before);
            (held.is_durable && follows).then_some(&held.operation)
        })
    }

    /// The start of that run, up to about `bytes`.
    pub(super) fn after(&self, origin: Origin, number: u64, bytes: usize) -> Vec<SharedOperation> {
        let mut left = bytes;
        let fits = |operation: &&SharedOperation| {
            let has_room = left > 0;
            left = left.saturating_sub(operation.weight_bytes());
            has_room
        };
        self.run(origin, number).take_while(fits).map(|operation| self.current(operation)).collect()
    }

    /// The number of the newest write of an origin that is here, or was.
    pub(super) fn last_number(&self, origin: Origin) -> u64 {
        self.by_origin.get(&origin).map_or(0, |writes| writes.last)
    }

    /// The oldest held write of each origin, if it is durable.
    pub(super) fn oldest(&self) -> impl Iterator<Item = &UnresolvedWrite> {
        let firsts = self.by_origin.values().filter_map(|writes| writes.operations.values().next());
        firsts.filter(|held| held.is_durable)
    }

    /// The lowest `seen` of this origin's writes that are held here.
    pub(super) fn least_seen(&self, origin: Origin) -> Option<Timestamp> {
        self.by_origin.get(&origin)?.seen.keys().next().copied()
    }

    /// All writes, each origin's in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Operation> {
        self.by_origin.values().flat_map(|writes| writes.operations.values()).map(|held| &*held.operation)
    }

    /// The predecessor of the next write of this origin.
    pub(super) fn newest_of(&self, origin: Origin, resolved: &Dots) -> u64 {
        let held = self.by_origin.get(&origin).and_then(|writes| writes.operations.keys().next_back());
        resolved.of(origin).max(held.copied().unwrap_or(0))
    }

    /// Drops the resolved writes, and returns their dots.
    pub(super) fn prune(&mut self, resolved: &Dots) -> Vec<Dot> {
        let mut dropped = Vec::new();
        if self.count == 0 {
            return dropped;
        }
        for (origin, writes) in &mut self.by_origin {
            let mark = resolved.of(*origin);
            while let Some(first) = writes.operations.first_entry().filter(|first| *first.key() <= mark) {
                let (number, held) = first.remove_entry();
                let dot = Dot { origin: *origin, number };
                if let Entry::Occupied(mut count) = writes.seen.entry(held.operation.seen) {
                    *count.get_mut() -= 1;
                    if *count.get() == 0 {
                        count.remove();
                    }
                }
                self.count -= 1;
                self.bytes -= held.operation.weight_bytes();
                self.reserved_bytes -= held.reserved_bytes as usize;
                self.expiring -= usize::from(is_expiring(&held.operation));
                if let Some(key) = single_key(&held.operation.write) {
                    self.by_key.remove(&(xxh3_64(key), dot));
                    self.renewals.resolved(key, dot);
                }
                self.retries.remove(&held.operation);
                dropped.push(dot);
            }
        }
        dropped
    }

    /// Records that another replica holds this origin's writes durably up to `number`. Returns
    /// whether that number advanced.
    pub(super) fn acknowledge(&mut self, node: NodeId, number: u64) -> bool {
        let known = self.acknowledged.entry(node).or_default();
        let news = number > *known;
        *known = number.max(*known);
        news
    }

    /// The number up to which another replica holds this origin's writes durably.
    pub(super) fn acknowledged(&self, node: NodeId) -> u64 {
        self.acknowledged.get(&node).copied().unwrap_or(0)
    }

    /// The number of nodes, this one included, on which this origin's write is durable for certain.
    pub(super) fn replica_count(&self, number: u64) -> usize {
        1 + self.acknowledged.values().filter(|known| **known >= number).count()
    }

    /// An origin's writes of a key with numbers above `after` and up to `up_to`.
    pub(super) fn of_origin<'a>(
        &'a self,
        key: &Bytes,
        origin: Origin,
        after: u64,
        up_to: u64,
    ) -> impl DoubleEndedIterator<Item = &'a UnresolvedWrite> {
        let hash = xxh3_64(key);
        let place = |number| Dot { origin, number };
        let alike =
            (after < up_to).then(|| self.by_key.range((hash, place(after + 1))..=(hash, place(up_to))));
        let held = alike.unwrap_or_default().filter_map(|(_, dot)| self.get(*dot));
        held.filter(move |held| single_key(&held.operation.write) == Some(key))
    }

    /// Those of them that are not retries.
    pub(super) fn first_attempts<'a>(
        &'a self,
        key: &Bytes,
        origin: Origin,
        after: u64,
        up_to: u64,
    ) -> impl DoubleEndedIterator<Item = &'a UnresolvedWrite> {
        self.of_origin(key, origin, after, up_to).filter(|held| !self.is_retry(&held.operation))
    }

    /// Whether a write's origin knows of an earlier attempt, so that this one has no effect.
    pub(super) fn is_retry(&self, write: &Operation) -> bool {
        let Some(id) = &write.client else { return false };
        let is_attempt = |other: &Operation| {
            other.client.as_ref().is_some_and(|other| other == id && !id.differs_from(other.fingerprint))
                && single_key(&other.write) == single_key(&write.write)
        };
        write.details.is_repeat
            || self
                .retries
                .earlier(write)
                .filter_map(|dot| self.get(dot))
                .any(|held| is_attempt(&held.operation))
    }

    /// Whether a different write has this request ID, and no attempt of the same write does.
    pub(super) fn is_reused(&self, id: &ClientRequestId) -> bool {
        let held = self.retries.with_hash_of(id).filter_map(|dot| self.get(dot)?.operation.client.as_ref());
        let mut users = held.filter(|other| *other == id).peekable();
        users.peek().is_some() && users.all(|other| id.differs_from(other.fingerprint))
    }

    fn in_order<'a>(&'a self, writes: impl Iterator<Item = &'a UnresolvedWrite>) -> Vec<OverlayWrite<'a>> {
        let with_lifetime = |held: &'a UnresolvedWrite| OverlayWrite {
            operation: &held.operation,
            lifetime: self.lifetime_of(&held.operation),
            fate: Fate::NoEffectYet,
        };
        let mut writes: Vec<OverlayWrite<'a>> = writes.map(with_lifetime).collect();
        writes.sort_unstable_by_key(|held| held.operation.stamp());
        writes
    }

    /// The durable writes of a key that these dots do not cover, in the order of their stamps.
    /// Those of the origin `unsure` count even if they are not durable yet.
    pub(super) fn visible(&self, key: &Bytes, after: &Dots, unsure: Option<Origin>) -> Vec<OverlayWrite<'_>> {
        self.visible_up_to(key, after, unsure, |_| u64::MAX)
    }

    /// The `visible` writes of a key, up to a number for each origin.
    pub(super) fn visible_up_to(
        &self,
        key: &Bytes,
        after: &Dots,
        unsure: Option<Origin>,
        last_of: impl Fn(Origin) -> u64,
    ) -> Vec<OverlayWrite<'_>> {
        if self.count == 0 {
            return Vec::new();
        }
        self.in_order(self.origins().flat_map(|origin| {
            let writes = self.of_origin(key, origin, after.of(origin), last_of(origin));
            writes.take_while(move |held| held.is_durable || unsure == Some(origin))
        }))
    }

    /// The writes of a key that these dots cover, in the order of their stamps.
    pub(super) fn covered_by(&self, key: &Bytes, dots: &Dots) -> Vec<OverlayWrite<'_>> {
        self.in_order(dots.iter().flat_map(|dot| self.of_origin(key, dot.origin, 0, dot.number)))
    }

    /// Whether a key has more than this many writes. Keys with the same hash count together.
    pub(super) fn has_more_of_key(&self, key: &Bytes, count: usize) -> bool {
        let hash = xxh3_64(key);
        let mut from_here = self.by_key.range((hash, Dot { origin: Origin::default(), number: 0 })..);
        from_here.nth(count).is_some_and(|(of, _)| *of == hash)
    }

    /// The newest write of a key from each origin, unless these dots cover it.
    pub(super) fn newest_after<'a>(
        &'a self,
        key: &'a Bytes,
        after: &'a Dots,
    ) -> impl Iterator<Item = &'a Operation> {
        let newest = |origin| self.of_origin(key, origin, after.of(origin), u64::MAX).next_back();
        self.origins().filter_map(newest).map(|held| &*held.operation)
    }

    /// Whether a key has a write that these dots do not cover.
    pub(super) fn has_key_after(&self, key: &Bytes, after: &Dots) -> bool {
        self.count > 0 && self.newest_after(key, after).next().is_some()
    }

    /// Whether such a write continues a value that still lives at this time.
    pub(super) fn continues(&self, key: &Bytes, after: &Dots, now_ms: u64) -> bool {
        let lives = |operation: &Operation| !self.lifetime_of(operation).is_over_at(now_ms);
        let newest = |origin| self.first_attempts(key, origin, after.of(origin), u64::MAX).next_back();
        self.origins()
            .filter_map(newest)
            .any(|held| held.operation.found().is_some() && lives(&held.operation))
    }

    /// Whether any write found a value that expires, or renews one.
    pub(super) fn has_expiring(&self) -> bool {
        self.expiring > 0
    }

    /// The keys of those writes.
    pub(super) fn expiring_keys(&self) -> BTreeSet<&Bytes> {
        if !self.has_expiring() {
            return BTreeSet::new();
        }
        let all = self.by_origin.values().flat_map(|it| it.operations.values());
        all.filter(|held| is_expiring(&held.operation))
            .filter_map(|held| single_key(&held.operation.write))
            .collect()
    }
}

fn is_expiring(operation: &Operation) -> bool {
    operation.found().is_some_and(|found| found.expires_at_ms.is_some() || operation.is_renewal())
}

#[cfg(debug_assertions)]
impl Unresolved {
    pub(super) fn check_invariants(&self, group: proto::ids::GroupId, journal: &super::Journal) {
        let mut count = 0;
        let mut bytes = 0;
        for writes in self.by_origin.values() {
            assert!(writes.covered <= writes.reached, "writes count as durable before they have arrived");
            let mut previous = 0;
            let mut seen = BTreeMap::new();
            for (number, held) in &writes.operations {
                let Operation { dot, predecessor, .. } = *held.operation;
                assert!(
                    previous <= predecessor && predecessor < *number,
                    "an origin's writes are not a chain"
                );
                assert!(*number <= writes.last.min(writes.reached), "a held write counts as missing");
                assert!(journal.keeps(group, dot), "the journal could release an unresolved write");
                assert!(held.is_durable || held.at > journal.durable(), "a durable write stays invisible");
                if let Some(key) = single_key(&held.operation.write) {
                    assert!(self.by_key.contains(&(xxh3_64(key), dot)), "readers would miss a write");
                }
                previous = *number;
                *seen.entry(held.operation.seen).or_default() += 1;
                count += 1;
                bytes += held.operation.weight_bytes();
            }
            assert!(writes.seen == seen, "a promise would ignore a write, or wait for a resolved one");
        }
        self.retries.check_invariants(|dot| self.get(dot).is_some());
        self.renewals.check_invariants(|dot| self.get(dot).is_some());
        assert_eq!(self.count, count, "a shard has miscounted its unresolved writes");
        assert_eq!(self.by_key.len(), count, "the index of keys has a resolved write");
        assert_eq!(self.bytes, bytes, "a shard has miscounted the bytes of its unresolved writes");
    }
}

#[cfg(test)]
mod tests;
