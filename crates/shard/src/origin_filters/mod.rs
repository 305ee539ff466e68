//! Each origin's promise, and the filters of what the shard has forgotten since.
//!
//! An origin promises that none of its unresolved or future writes has seen less than a certain
//! time. Whatever happened up to then cannot conflict with its writes. Later histories and request
//! IDs that no longer fit in the quota enter its filters. So an absent origin costs only hashes,
//! and its writes lose only on what others wrote, apart from false matches. A history first becomes
//! facts with exact times (`summary`). `legacy` has what protocol 16 does instead.
//!
//! The hints of a member without a listed origin have a promise too, for what they have heard. For
//! request IDs, all hints share one promise and one filter.
//!
//! Invariant: the summary and a listed origin's filters have everything that was forgotten and is
//! later than its promise.

mod attempts;
mod legacy;
mod summary;

pub(crate) use legacy::LegacyTrace;
pub(crate) use summary::{Fact, Summary};

use crate::filter::{Filter, Name};
use crate::limits::IDEMPOTENT_REPLY_RETENTION_MS;
use crate::origins::Origins;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Operation, Origin};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The kind of compacted write that a rule looks for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Trace<'a> {
    /// A write of the whole value.
    Whole,
    /// A write with a claim on the expiry.
    Expiry,
    /// A write of any part.
    Part,
    /// A write of elements that may have neither overwritten nor changed them.
    Opaque,
    /// A weak write that outdates the copies which lack it.
    Removal,
    /// A write of this element.
    Element(&'a [u8]),
    /// A strong write of this element.
    StrongElement(&'a [u8]),
    /// A write that has overwritten this element.
    Overwritten(&'a [u8]),
    /// A weak addition of this member.
    Addition(&'a [u8]),
    /// A write that has given the key an expiry.
    Timed,
    /// The write that has left the key absent.
    Deletion,
    /// A write after the key's version, which changed nothing.
    Unversioned,
}

/// What stands for the name of a field or member.
#[inline]
pub(super) fn hash_of_element(name: &[u8], seed: u64) -> u64 {
    xxh3_64_with_seed(name, seed)
}

impl<'a> Trace<'a> {
    fn element(self) -> Option<&'a [u8]> {
        match self {
            Trace::Element(name)
            | Trace::StrongElement(name)
            | Trace::Overwritten(name)
            | Trace::Addition(name) => Some(name),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Row {
    promise: Timestamp,
    /// The keys and elements that others wrote.
    written: Filter,
    /// The keys that got an expiry.
    timed: Filter,
    /// The request IDs that were used.
    ids: Filter,
}

impl Row {
    fn filters(&self) -> [&Filter; 3] {
        [&self.written, &self.timed, &self.ids]
    }

    fn filters_mut(&mut self) -> [&mut Filter; 3] {
        [&mut self.written, &mut self.timed, &mut self.ids]
    }

    fn advance(&mut self, promise: Timestamp) {
        if promise > self.promise {
            self.promise = promise;
            for filter in self.filters_mut() {
                filter.release(promise);
            }
        }
    }
}

/// The promise and the filters of each of some origins.
pub(super) type Rows = Vec<(Origin, Row)>;

/// The promises and filters of one shard. They are empty until it has a quota.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OriginFilters {
    seed: u64,
    /// In the order of the shard's list.
    origins: Rows,
    /// The request IDs that are kept for all hints.
    hints: Row,
    /// One for each member that may store hints. Snapshots store them separately.
    #[serde(skip)]
    hint_origins: Rows,
    /// Absent under legacy rules. Snapshots store it separately.
    #[serde(skip)]
    summary: Option<Summary>,
    /// Derived: the sum over all filters and the summary.
    #[serde(skip)]
    bytes: u64,
}

impl OriginFilters {
    pub(super) fn new(seed: u64) -> OriginFilters {
        OriginFilters { seed, ..OriginFilters::default() }
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    fn row(&self, origin: Origin) -> Option<&Row> {
        self.rows().find(|(known, _)| *known == origin).map(|(_, row)| row)
    }

    fn rows(&self) -> impl Iterator<Item = &(Origin, Row)> {
        self.origins.iter().chain(&self.hint_origins)
    }

    fn rows_mut(&mut self) -> impl Iterator<Item = &mut Row> {
        self.origins.iter_mut().chain(&mut self.hint_origins).map(|(_, row)| row).chain([&mut self.hints])
    }

    fn filters(&self) -> impl Iterator<Item = &Filter> {
        self.rows().map(|(_, row)| row).chain([&self.hints]).flat_map(Row::filters)
    }

    fn recount(&mut self) {
        self.bytes = self.counted_bytes();
    }

    fn counted_bytes(&self) -> u64 {
        self.filters().map(Filter::bytes).chain(self.summary.as_ref().map(Summary::bytes)).sum()
    }

    /// Follows the shard's list of origins. A new origin has seen everything up to `forgotten`.
    pub(super) fn follow(&mut self, listed: &Origins, forgotten: Timestamp) {
        let mut old = std::mem::take(&mut self.origins);
        for origin in listed.iter() {
            let kept = old.iter().position(|(known, _)| *known == origin).map(|at| old.swap_remove(at));
            self.origins.push(kept.unwrap_or_else(|| (origin, Row { promise: forgotten, ..Row::default() })));
        }
        self.release_facts();
    }

    /// Follows the list of the members that may store hints. A new one has seen everything up to
    /// `forgotten`.
    pub(super) fn follow_hint_origins(&mut self, nodes: &[NodeId], forgotten: Timestamp) {
        let mut old = std::mem::take(&mut self.hint_origins);
        for &node in nodes {
            let kept = old.iter().position(|(known, _)| known.node == node).map(|at| old.swap_remove(at));
            let new = || (Origin::hints_of(node), Row { promise: forgotten, ..Row::default() });
            self.hint_origins.push(kept.unwrap_or_else(new));
        }
        self.release_facts();
    }

    /// Those members, each with its recorded promise.
    pub fn hint_origins(&self) -> impl Iterator<Item = (NodeId, Timestamp)> {
        self.hint_origins.iter().map(|(origin, row)| (origin.node, row.promise))
    }

    /// Their part of a snapshot.
    pub(super) fn rows_of_hints(&self) -> &Rows {
        &self.hint_origins
    }

    /// Whether exactly these listed origins have filters.
    pub(super) fn are_for(&self, listed: &Origins) -> bool {
        self.origins.iter().map(|(origin, _)| *origin).eq(listed.iter())
    }

    /// Records the promises of the entry at this time, and drops what they have passed.
    pub(super) fn advance(&mut self, promises: &[(Origin, Timestamp)], hints: Timestamp, at: Timestamp) {
        for (origin, row) in self.origins.iter_mut().chain(&mut self.hint_origins) {
            for &(of, promise) in promises {
                if speaks_for(of, *origin) {
                    *origin = of;
                    row.advance(promise);
                }
            }
        }
        self.hints.advance(hints);
        self.note_silence(promises, at);
        self.release_facts();
    }

    /// The recorded promise of each listed origin, and of each member's hints.
    pub fn promises(&self) -> impl Iterator<Item = (Origin, Timestamp)> {
        self.rows().map(|(origin, row)| (*origin, row.promise))
    }

    /// Whether any request ID is kept for hints.
    pub fn waits_for_hints(&self) -> bool {
        !self.hints.ids.is_empty()
    }

    /// Whether this promise for hints would free memory.
    pub fn would_release_for_hints(&self, promise: Timestamp) -> bool {
        promise > self.hints.promise && self.hints.ids.would_release(promise)
    }

    /// Compensates for a forward clock step, which moves the promise for hints forward too.
    pub(super) fn keep_longer(&mut self, by_ms: u64) {
        self.hints.ids.shift(|time| Timestamp::from_wall_ms(time.wall_ms().saturating_add(by_ms)));
    }

    /// Records a request ID that leaves the dedup table `now`. It was used at or before `used_by`.
    pub(super) fn forget_id(&mut self, id: &ClientRequestId, used_by: Timestamp, now: Timestamp) {
        // A replica's promise for hints does not reach back, although it may lose the replica.
        let of_origins = self.origins.iter_mut().map(|(_, row)| (row, used_by));
        for (row, at) in of_origins.chain([(&mut self.hints, now)]).filter(|(row, at)| *at > row.promise) {
            let before = row.ids.bytes();
            row.ids.insert(self.seed, Name::new(&id.client, id.number), at);
            self.bytes = self.bytes + row.ids.bytes() - before;
        }
    }

    /// Whether a dropped history of this key may have had such a write after `seen`, which this
    /// origin did not make.
    pub(super) fn may_be_written(
        &self,
        origin: Origin,
        key: &[u8],
        trace: Trace<'_>,
        seen: Timestamp,
    ) -> bool {
        self.dated(origin, key, trace).any(|dated| dated.at > seen)
            || self.may_be_undated(origin, key, trace, seen)
    }

    /// Like `may_be_written`, but only among the writes whose times the shard no longer has.
    pub(super) fn may_be_undated(
        &self,
        origin: Origin,
        key: &[u8],
        trace: Trace<'_>,
        seen: Timestamp,
    ) -> bool {
        self.row(origin).is_none_or(|row| seen < row.promise) || self.matches(origin, key, trace, seen)
    }

    /// Whether a dropped history of this key may say that it got an expiry after `seen`.
    pub(super) fn may_be_timed(&self, origin: Origin, key: &[u8], seen: Timestamp) -> bool {
        self.dated(origin, key, Trace::Timed).any(|dated| dated.at > seen)
            || self.matches(origin, key, Trace::Timed, seen)
    }

    /// Whether this write's request ID, which is not in the dedup table, may have been used. `None`
    /// if no promise covers the write.
    pub(super) fn may_be_used(&self, operation: &Operation, id: &ClientRequestId) -> Option<bool> {
        let (row, after) = if operation.dot.origin.is_hints() {
            (&self.hints, earliest_attempt(operation.time))
        } else {
            (self.row(operation.dot.origin)?, operation.seen)
        };
        let matches = row.ids.matches(Name::new(&id.client, id.number), after);
        (matches || after >= row.promise).then_some(matches)
    }

    /// Whether this origin's filter of request IDs has lost bits of its hashes.
    pub(super) fn has_short_ids(&self, origin: Origin) -> bool {
        let row = if origin.is_hints() { Some(&self.hints) } else { self.row(origin) };
        row.is_some_and(|row| row.ids.is_shortened())
    }

    /// Whether this write's request ID matches a filter that has all 64 bits of its hashes.
    pub(super) fn is_used(&self, operation: &Operation, id: &ClientRequestId) -> bool {
        !self.has_short_ids(operation.dot.origin) && self.may_be_used(operation, id) == Some(true)
    }

    /// About how much memory the filters occupy.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Call this when the quota has grown, so that new hashes keep all their bits.
    pub(super) fn start_over(&mut self) {
        for filter in self.rows_mut().flat_map(Row::filters_mut) {
            filter.start_over();
        }
    }

    /// The part of that which is not for the request IDs of hints.
    pub(super) fn listed_bytes(&self) -> u64 {
        self.bytes - self.hints.ids.bytes()
    }

    /// The size of what `shrink` would shrink, or 0.
    pub(super) fn shrinkable_bytes(&self) -> u64 {
        self.filters().map(Filter::shrinkable_bytes).max().unwrap_or(0)
    }

    /// Takes one small step in shrinking the largest filter.
    pub(super) fn shrink(&mut self) {
        let filters = self.rows_mut().flat_map(Row::filters_mut);
        if let Some(largest) = filters.max_by_key(|filter| filter.shrinkable_bytes()) {
            largest.shrink();
        }
        self.recount();
    }

    /// The highest probability with which an origin's filters match a write by mistake. A write of
    /// one element has up to four traces.
    pub(super) fn false_match_rate_of_origins(&self) -> f64 {
        let of_row = |row: &Row| {
            let [written, timed, ids] = row.filters().map(Filter::false_match_rate);
            [written, written, written, written, timed, ids]
                .into_iter()
                .fold(0.0, |any, rate| any + (1.0 - any) * rate)
        };
        self.rows().map(|(_, row)| of_row(row)).fold(0.0, f64::max)
    }

    /// The probability with which the filter of the request IDs that are kept for hints matches by
    /// mistake.
    pub(super) fn false_match_rate_of_hints(&self) -> f64 {
        self.hints.ids.false_match_rate()
    }

    /// Adds the content to a state digest.
    pub(super) fn summarize(&self, out: &mut Vec<u64>) {
        out.extend(self.promises().map(|(_, promise)| promise.0).chain([self.hints.promise.0, self.seed]));
        for filter in self.filters() {
            filter.summarize(out);
        }
        if let Some(summary) = &self.summary {
            summary.summarize(out);
        }
    }

    /// Completes filters that were just deserialized. Returns `false` if they are invalid.
    pub(super) fn restore(&mut self, of_hints: Rows, summary: Option<Summary>) -> bool {
        self.summary = summary;
        self.hint_origins = of_hints;
        let is_valid = self.rows_mut().flat_map(Row::filters_mut).all(Filter::restore)
            && self.summary.as_mut().is_none_or(Summary::restore);
        if is_valid {
            self.recount();
        }
        is_valid
    }
}

/// Whether a promise of one origin counts for a recorded one. Hints end with their data directory,
/// so those of the next one take their place.
pub fn speaks_for(origin: Origin, recorded: Origin) -> bool {
    origin == recorded || recorded.is_hints() && origin.node == recorded.node && origin > recorded
}

/// A time before every attempt with the request ID of a hint that is accepted at `time`.
pub fn earliest_attempt(time: Timestamp) -> Timestamp {
    Timestamp::from_wall_ms(time.wall_ms().saturating_sub(IDEMPOTENT_REPLY_RETENTION_MS))
}

#[cfg(debug_assertions)]
impl OriginFilters {
    pub(super) fn check_invariants(&self, listed: &Origins) {
        assert!(self.are_for(listed), "an origin has no filters");
        assert_eq!(self.bytes, self.counted_bytes(), "the filters have miscounted their bytes");
    }
}
