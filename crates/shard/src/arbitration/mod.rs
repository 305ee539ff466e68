//! Arbitration: how the log resolves tentative writes (`docs/internals/arbitration.md`,
//! *Arbitration*). Each origin's writes are resolved once and in order. A strong write wins;
//! otherwise the newest write does.
//!
//! [`Arbitration`] is replicated state, like the keys and the dedup table: only log entries change
//! it, it is identical on every replica, and it is included in snapshots. It keeps the history that
//! a shard needs to resolve late writes:
//! * for each origin, the number up to which its writes are resolved, so that each takes effect
//!   once;
//! * for keys that were deleted, or written tentatively or in part, a history (`key_histories`):
//!   the newest strong write, the newest tentative write, and the dots that readers of the key
//!   depend on. A key without a history counts as strongly written at its version;
//! * the commit times of recent batches (`commit_times`);
//! * the gc floor (`gc_floor`): histories below it can be dropped, and an assignment whose origin
//!   had seen less is superseded;
//! * the time up to which histories were *compacted*: replaced by a summary (`compaction`);
//! * the expired values that an origin may have renewed (`expired_values`);
//! * the most recently superseded writes (`conflicts`), for operators.
//!
//! `resolving` checks a write's order and request ID, and `retries` links the attempts of one
//! request. `parts` has the rules, and `legacy` those for the writes of earlier protocols. Both
//! build on `contest` (what a write follows), `copies` (expired values), `resolver` and `strong`.
//! `key_view` and `overlay` apply the same rules to unresolved writes on a copy, and `kept_value`
//! to a value that may have to be restored. `watched` remembers dropped histories for `WATCH`,
//! outside the replicated state.
//!
//! One approximation is conservative: a compacted removal counts as of its entry.
//!
//! `weak::tentative` holds the unresolved writes, and `weak::tentative::gc_floor` collects the
//! promises that raise the gc floor.

mod commit_times;
mod compaction;
mod conflicts;
mod contest;
mod copies;
mod element_marks;
mod elements;
mod expired_values;
mod gc_floor;
mod history_queue;
mod kept_value;
mod key_histories;
mod key_view;
mod legacy;
pub mod overlay;
mod pairs;
mod parts;
mod provenance;
mod resolver;
mod resolving;
mod retries;

mod slot_dependencies;
mod strong;
mod strong_marks;
mod watched;

pub use conflicts::Conflict;
pub use conflicts::format_writes;
pub use copies::{Forecast, Supply};
pub use elements::is_there;
pub(crate) use expired_values::ExpiredValues;
pub use kept_value::KeptValue;
pub use key_view::KeyView;
pub(crate) use parts::StoredParts;
pub use resolving::{REPLY_IS_VALUE, attached_copy, attempt_time, forecast, is_duplicate};
pub(crate) use resolving::{is_first_attempt, resolve};
pub use strong::keys_of;
pub(crate) use strong::{apply as apply_strong, note_expired, note_expired_fields};

use crate::Committed;
use crate::origin_filters::OriginFilters;
use bytes::Bytes;
use commit_times::CommitTimes;
pub use commit_times::commit_time_room;
use conflicts::Conflicts;
use instruments::Planted;
use key_histories::{KeyHistories, KeyHistory, StoredQueue};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limit_scale::LimitScale;
use proto::log::tentative::{Dot, Dots, Origin, SupersedeReason, Watermark};
use proto::peer::versions::Rules;
use proto::values::database::Database;
use proto::values::slots::slot_of;
pub(crate) use provenance::Provenance;
use serde::{Deserialize, Serialize};
use slot_dependencies::SlotDependencies;
use std::ops::Range;
use storage::state::{Expired, ItemRef, Past, ShardState};
use watched::Watched;

/// The outcome of a tentative write in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It took effect. Its reply may still be an error of the command itself.
    Applied,
    /// It was superseded, in whole or in part, and will never take effect.
    Superseded(SupersedeReason),
    /// Its value had expired, so it had no effect.
    Expired,
    /// It was resolved before. The entry changed nothing.
    Repeated,
    /// A write that comes before it is not resolved. The entry changed nothing, and a custodian
    /// proposes the write again.
    TooEarly,
    /// It needs a copy of an expired value. The entry changed nothing, and the leader proposes the
    /// write again with one.
    LacksCopy,
}

impl Verdict {
    /// Whether this entry has resolved the write.
    pub(crate) fn is_final(self) -> bool {
        !matches!(self, Verdict::Repeated | Verdict::TooEarly | Verdict::LacksCopy)
    }
}

/// The snapshot encoding of what the histories have lost or stand for.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredProvenance<History = Provenance> {
    compacted: Timestamp,
    flushed_databases: Vec<(Database, Timestamp)>,
    /// One for each history.
    histories: Vec<History>,
}

/// The snapshot encoding of the marks and commit times of strong writes.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredStrongWrites<'a> {
    since: Timestamp,
    queue: StoredQueue<'a>,
    commit_times: CommitTimes,
}

/// Everything that a shard keeps to resolve tentative writes.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Arbitration {
    /// For each origin the number of its newest write that is resolved in this shard.
    resolved: Dots,
    gc_floor: Timestamp,
    /// The commit timestamp of the last FLUSHALL: a strong write of every key.
    flushed: Timestamp,
    keys: KeyHistories,
    slots: SlotDependencies,
    /// The newest watermark of each origin, sorted by origin. Dots that it covers are ignored,
    /// wherever they are still stored.
    watermarks: Vec<Watermark>,
    /// A superset of the dots that the histories and slots keep.
    kept: Dots,
    /// The position at which the next gc floor entry continues removing dots from histories.
    fold_from: Option<(Timestamp, Bytes)>,
    conflicts: Conflicts,
    superseded: u64,
    /// No compacted history has a later change than this.
    #[serde(skip)]
    compacted: Timestamp,
    /// The last FLUSHDB of each database: a strong write of every key in it.
    #[serde(skip)]
    flushed_databases: Vec<(Database, Timestamp)>,
    #[serde(skip)]
    rules: Rules,
    /// The time from which it mixes levels.
    #[serde(skip)]
    mixed_since: Timestamp,
    /// The time from which it records strong writes by their parts.
    #[serde(skip)]
    parts_since: Timestamp,
    #[serde(skip)]
    commit_times: CommitTimes,
    /// In a copy of an earlier state: the table of that time, whose rows may have been dropped.
    #[serde(skip)]
    earlier_commit_times: CommitTimes,
    #[serde(skip)]
    pub(crate) expired_values: ExpiredValues,
    /// Local to this replica.
    #[serde(skip)]
    watched: Watched,
    /// A planted bug, to prove that a checker finds it.
    #[serde(skip)]
    pub(crate) planted: Planted,
}

impl Arbitration {
    /// Imports the conflict log of these slots from another cluster's shard. This cluster's origins
    /// have written nothing yet, so no history is needed.
    pub(crate) fn take_over(&mut self, other: &Arbitration, slots: &Range<Slot>, scale: LimitScale) {
        self.gc_floor = self.gc_floor.max(other.gc_floor);
        self.flushed = self.flushed.max(other.flushed);
        self.compacted = self.compacted.max(other.compacted);
        for conflict in other.conflicts.iter().filter(|conflict| slots.contains(&slot_of(&conflict.key))) {
            self.conflicts.note(conflict.clone(), scale);
            self.superseded = self.superseded.saturating_add(1);
        }
        if self.planted.is(Planted::RestoredDotsStay) {
            self.resolved = other.resolved.clone();
        }
    }

    /// The tables of a new shard that follows these rules.
    pub(crate) fn with_rules(rules: Rules) -> Arbitration {
        Arbitration { rules, ..Arbitration::default() }
    }

    /// The rules of its shard.
    pub(crate) fn rules(&self) -> Rules {
        self.rules
    }

    /// The planted bug.
    pub fn planted(&self) -> Planted {
        self.planted
    }

    /// What a snapshot needs to tell when each strong write was committed.
    pub(super) fn stored_strong_writes(&self) -> StoredStrongWrites<'_> {
        let queue = self.keys.stored_queue();
        let commit_times = self.commit_times.clone();
        StoredStrongWrites { since: self.mixed_since, queue, commit_times }
    }

    /// Adds that section after `restore`. Returns `false` if it does not fit.
    pub(super) fn restore_strong_writes(
        &mut self,
        rules: Rules,
        seed: u64,
        section: StoredStrongWrites<'_>,
    ) -> bool {
        self.rules = Rules::Original;
        self.adopt(rules, seed, section.since);
        if self.has_legacy_order() {
            return true;
        }
        self.commit_times = section.commit_times;
        self.keys.restore_queue(section.queue)
    }

    /// Records that the entry at `outcome` has applied a part of a batch with this commit time.
    pub(super) fn note_batch(&mut self, outcome: Timestamp, committed: Timestamp) {
        if !self.has_legacy_order() && !self.planted.is(Planted::BatchCountsAtOutcome) {
            self.commit_times.insert(outcome, committed);
        }
    }

    /// Keeps those records within their share of this quota.
    pub(super) fn fit_commit_times(&mut self, quota_bytes: u64, promises: impl Iterator<Item = Timestamp>) {
        self.commit_times.fit(quota_bytes, promises);
    }

    /// When the strong write that the entry at this time has applied was committed.
    fn commit_time(&self, applied: Timestamp) -> Timestamp {
        self.commit_times.get(applied).or_else(|| self.earlier_commit_times.get(applied)).unwrap_or(applied)
    }

    /// The number of an origin's newest write that is resolved in this shard; 0 if none is.
    pub(crate) fn resolved_number(&self, origin: Origin) -> u64 {
        self.resolved.of(origin)
    }

    /// Closes an origin: all its other writes count as resolved before.
    pub(crate) fn close(&mut self, origin: Origin) {
        self.resolved.add(Dot { origin, number: proto::log::tentative::LAST_NUMBER });
    }

    /// Whether an origin is closed.
    pub(crate) fn is_closed(&self, origin: Origin) -> bool {
        self.resolved_number(origin) >= proto::log::tentative::LAST_NUMBER
    }

    /// The number of the newest resolved write, for all origins.
    pub(crate) fn resolved(&self) -> &Dots {
        &self.resolved
    }

    /// The gc floor: an assignment whose origin had seen less is superseded.
    pub fn floor(&self) -> Timestamp {
        self.gc_floor
    }

    /// The time up to which histories may have been dropped or compacted.
    pub fn horizon(&self) -> Timestamp {
        self.gc_floor.max(self.compacted)
    }

    /// The oldest state that a new write may have seen. Compaction limits it only if a write
    /// follows nothing but what it has seen.
    pub(super) fn oldest_readable(&self) -> Timestamp {
        if self.has_legacy_order() { self.horizon() } else { self.gc_floor }
    }

    /// The time of the newest history that was compacted.
    pub fn compacted(&self) -> Timestamp {
        self.compacted
    }

    /// The last FLUSHDB of a key's database, as far as it is on record.
    fn flush_of_database(&self, key: &[u8]) -> Timestamp {
        let flush = self.flushed_databases.iter().find(|(database, _)| *database == Database::of(key));
        flush.map_or(Timestamp::ZERO, |(_, at)| *at)
    }

    fn record_flush_of(&mut self, database: Database, at: Timestamp) {
        self.flushed_databases.retain(|(other, _)| *other != database);
        self.flushed_databases.push((database, at));
    }

    /// What a snapshot needs beside the serialized fields.
    pub(super) fn stored_provenance(&self) -> StoredProvenance<&Provenance> {
        let flushed_databases = self.flushed_databases.clone();
        StoredProvenance { compacted: self.compacted, flushed_databases, histories: self.keys.provenances() }
    }

    /// Completes a state that was just deserialized. Returns `false` if the section does not fit.
    pub(super) fn restore(&mut self, section: StoredProvenance) -> bool {
        self.compacted = section.compacted;
        self.flushed_databases = section.flushed_databases;
        self.keys.restore(section.histories)
    }

    /// Whether a watermark could drop a dot.
    pub fn has_dots(&self) -> bool {
        !self.kept.is_empty()
    }

    /// Whether a gc floor or a watermark could drop something.
    pub fn wants_floor(&self) -> bool {
        !self.keys.is_empty() || self.slots.have_dots() || self.expired_values.bytes() > 0
    }

    /// Whether a gc floor or a watermark could drop something that slows the shard down. The
    /// records of strong writes of elements slow nothing down.
    pub fn wants_floor_soon(&self) -> bool {
        self.keys.has_indexed() || self.slots.have_dots()
    }

    /// Whether this gc floor would drop any history or expired value.
    pub fn would_forget(&self, gc_floor: Timestamp) -> bool {
        self.keys.oldest_plain().is_some_and(|(resolved_at, _)| resolved_at <= gc_floor)
            || self.keys.oldest_queued().is_some_and(|resolved_at| resolved_at <= gc_floor)
            || self.expired_values.oldest().is_some_and(|version| version <= gc_floor)
    }

    /// Holds those of these values that an origin may have renewed without their last change.
    pub(super) fn hold_expired(&mut self, expired: &[Expired], filters: &OriginFilters) {
        if !self.has_legacy_expired_values() {
            for expired in expired {
                self.expired_values.hold(expired, &self.resolved, filters);
            }
        }
    }

    /// Every dot that this shard still keeps, and perhaps some more.
    pub fn all_dots(&self) -> Dots {
        self.kept.clone()
    }

    /// The keys that have a history.
    pub(super) fn keys_with_history(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.names().map(|name| name.as_slice())
    }

    /// The number of keys with a history.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether no key has a history.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// How many tentative writes were ever superseded, in whole or in part.
    pub fn superseded(&self) -> u64 {
        self.superseded
    }

    /// The newest superseded writes, the oldest first.
    pub fn conflicts(&self) -> impl Iterator<Item = &Conflict> {
        self.conflicts.iter()
    }

    /// About how many bytes of memory it occupies.
    pub fn bytes(&self) -> u64 {
        self.history_bytes() + self.conflicts.bytes() as u64 + self.expired_values.bytes()
    }

    /// The part of that which counts toward the quota.
    pub(crate) fn history_bytes(&self) -> u64 {
        (self.keys.bytes() + self.commit_times.bytes()) as u64
    }

    /// Whether no key has dependencies. This is the common case, which must cost nothing.
    fn is_bare(&self) -> bool {
        !self.keys.has_indexed() && self.slots.is_empty()
    }

    /// Removes the dots that a watermark covers, and returns the latest time that replaces them.
    fn strip(&self, dots: &mut Dots) -> Timestamp {
        let mut at = Timestamp::ZERO;
        if !self.watermarks.is_empty() {
            dots.retain(|dot| match self.fold_of(dot) {
                Some(watermark) => {
                    at = at.max(watermark.at);
                    false
                }
                None => true,
            });
        }
        at
    }

    fn fold_of(&self, dot: &Dot) -> Option<&Watermark> {
        let at = self.watermarks.binary_search_by_key(&dot.origin, |watermark| watermark.origin).ok()?;
        Some(&self.watermarks[at]).filter(|watermark| watermark.number >= dot.number)
    }

    /// Joins the dependencies of a key's readers: unresolved dots, and the time that replaces
    /// resolved ones.
    pub(crate) fn join_dependencies(&self, key: &[u8], dots: &mut Dots, seen: &mut Timestamp) {
        if self.is_bare() {
            return;
        }
        let mut more = |kept: &Dots, folded: Timestamp| {
            let mut kept = kept.clone();
            *seen = self.strip(&mut kept).max(folded).max(*seen);
            dots.join(&kept);
        };
        if let Some(history) = self.keys.indexed(key) {
            more(&history.dots, history.folded);
        }
        if let Some((kept, folded)) = self.slots.of(key) {
            more(kept, folded);
        }
    }

    /// The dots of these keys, and the time by which others were resolved. `None` if there are
    /// none: nearly always.
    pub(crate) fn sources(&self, keys: &[Bytes]) -> Option<(Dots, Timestamp)> {
        let mut dots = Dots::NONE;
        let mut folded = Timestamp::ZERO;
        for history in keys.iter().filter_map(|key| self.keys.indexed(key)) {
            dots.join(&history.dots);
            folded = folded.max(history.folded);
        }
        (!dots.is_empty() || folded > Timestamp::ZERO).then_some((dots, folded))
    }

    /// Records that the entry at this time derived these keys from others, whose `sources` are
    /// `dots` and `folded`.
    pub(crate) fn made_from(
        &mut self,
        dots: &Dots,
        folded: Timestamp,
        keys: &[&Bytes],
        state: &ShardState,
        at: Timestamp,
    ) {
        for key in keys {
            let written = state.get(key).filter(|item| item.version == at);
            let new = |item: ItemRef<'_>| KeyHistory {
                parts: self.parts_of_version(key, at, item.past),
                ..KeyHistory::strongly(at)
            };
            let new = written.map(new);
            let history = self.keys.take(key).or(new);
            if let Some(mut history) = history {
                history.dots.join(dots);
                history.folded = history.folded.max(folded);
                self.keys.put(key, history);
            }
        }
    }

    /// Like `made_from`, for dots that may come from other shards.
    pub(crate) fn inherit(&mut self, dots: &Dots, keys: &[&Bytes], state: &ShardState, at: Timestamp) {
        self.kept.join(dots);
        self.made_from(dots, Timestamp::ZERO, keys, state, at);
    }

    /// Records that a key's whole value was replaced strongly at this time.
    pub(crate) fn note_replaced(&mut self, key: &[u8], at: Timestamp) {
        if let Some(KeyHistory { dots, folded, .. }) = self.keys.take(key) {
            self.keys.put(key, KeyHistory { dots, folded, ..KeyHistory::strongly(at) });
        }
    }

    /// Whether a key that is absent, and was absent at this time, may have been there in between.
    pub(crate) fn was_there_since(&self, state: &ShardState, key: &[u8], as_of: Timestamp) -> bool {
        match self.keys.get(key) {
            Some(history) if history.resolved_at <= as_of => false,
            Some(history) if history.modified_at() > Timestamp::ZERO => history.modified_at() > as_of,
            // An earlier history may have been dropped.
            _ => {
                self.horizon().max(self.flushed).max(self.flush_of_database(key)) > as_of
                    && state.newest_deletion(slot_of(key)) > as_of
            }
        }
    }

    /// The history that a key without one counts as having.
    fn implied_history(&self, state: &ShardState, key: &[u8]) -> KeyHistory {
        let stored = state.stored(key);
        let mut history = match stored {
            Some(item) => {
                self.history_of_version(key, item.version, item.past, item.expires_at_ms().is_some())
            }
            None if self.compacted > self.gc_floor => {
                KeyHistory::default().with_unknown_past(true, state.version_of(key).min(self.compacted))
            }
            None => KeyHistory::default(),
        };
        history.strong = history.strong.max(self.flushed);
        history.whole = history.strong;
        if !self.has_legacy_marks() && stored.is_none() {
            history.parts = Some(self.parts_of_absent(key));
        }
        history
    }

    /// The history that an item without one counts as having. Its version is that of a strong
    /// write, unless its history was compacted.
    fn history_of_version(&self, key: &[u8], version: Timestamp, past: Past, has_expiry: bool) -> KeyHistory {
        let mut history = if past.is_compacted() {
            KeyHistory::new(self.flushed).with_unknown_past(true, self.commit_time(version))
        } else {
            KeyHistory::new(version)
        };
        history.parts = self.parts_of_version(key, version, past);
        if has_expiry && history.parts.is_some_and(|parts| parts.expiry == version) {
            history.provenance.timed = version;
        }
        history
    }

    /// What it knows about a key now.
    pub(crate) fn save(&self, key: &[u8]) -> SavedHistory {
        let history = self.keys.get(key).map(|history| Box::new(history.clone()));
        let commit_times = self.commit_times.clone();
        SavedHistory { history, gc_floor: self.gc_floor, compacted: self.compacted, commit_times }
    }

    /// A copy of the part that concerns all keys.
    pub(crate) fn without_keys(&self) -> Arbitration {
        Arbitration {
            gc_floor: self.gc_floor,
            flushed: self.flushed,
            compacted: self.compacted,
            flushed_databases: self.flushed_databases.clone(),
            watermarks: self.watermarks.clone(),
            rules: self.rules,
            mixed_since: self.mixed_since,
            parts_since: self.parts_since,
            commit_times: self.commit_times.clone(),
            earlier_commit_times: self.earlier_commit_times.clone(),
            planted: self.planted,
            ..Arbitration::default()
        }
    }

    /// Adds to such a copy what `source` knows about a key, or knew when it was `saved`.
    pub(crate) fn copy_key(&mut self, source: &Arbitration, key: &[u8], saved: Option<&SavedHistory>) {
        if let Some(saved) = saved {
            if saved.gc_floor < self.gc_floor {
                self.gc_floor = saved.gc_floor;
                self.earlier_commit_times = saved.commit_times.clone();
            }
            self.compacted = self.compacted.min(saved.compacted);
        }
        if let Some(history) = saved.map_or_else(|| source.keys.get(key), |saved| saved.history.as_deref()) {
            self.keys.put(key, history.clone());
        }
        if let Some((dots, folded)) = source.slots.of(key) {
            self.slots.keep(key, dots, folded);
        }
    }

    /// A copy of the part that concerns this key, for speculative writes.
    pub(super) fn excerpt(&self, key: &[u8]) -> Arbitration {
        let mut excerpt = self.without_keys();
        excerpt.copy_key(self, key, None);
        excerpt
    }
}

/// The newest recorded strong write of a key. The session of an assignment joins it.
pub fn strong_time<'a>(shard: impl Into<Committed<'a>>, key: &[u8]) -> Timestamp {
    let shard = shard.into();
    // A compacted write may have been strong, unless the earlier versions show that it was not.
    let limit = |at: Timestamp| match shard.shard.earlier_versions() {
        Some(versions) if at > Timestamp::ZERO => at.min(versions.written_by(key)),
        _ => at,
    };
    let of = |history: &KeyHistory| history.strong.max(limit(history.provenance.forgotten));
    let implied = || of(&shard.arbitration.implied_history(shard.state, key));
    shard.arbitration.keys.get(key).map_or_else(implied, of).max(shard.arbitration.flush_of_database(key))
}

/// A key's history at some time, with the bounds of what the shard had forgotten by then.
#[derive(Debug)]
pub(crate) struct SavedHistory {
    history: Option<Box<KeyHistory>>,
    gc_floor: Timestamp,
    compacted: Timestamp,
    commit_times: CommitTimes,
}

impl SavedHistory {
    /// About how much memory it occupies. Most marks of elements are shared.
    pub(crate) fn bytes(&self) -> usize {
        self.history.as_ref().map_or(0, |history| {
            2 * size_of::<KeyHistory>()
                + history.elements.hashed().map(|it| it.unshared_bytes()).sum::<usize>()
        })
    }
}

#[cfg(debug_assertions)]
impl Arbitration {
    pub(super) fn weight(&self) -> usize {
        self.keys.weight()
    }

    pub(super) fn check_invariants(&self) {
        assert!(
            self.watermarks.is_sorted_by(|one, next| one.origin < next.origin),
            "watermarks are out of order"
        );
        // Replies that were stored without their dots depend on `kept`.
        let check_dots = |dots: &Dots| {
            for dot in dots.iter() {
                let is_kept = dot.number <= self.kept.of(dot.origin);
                assert!(
                    is_kept || self.fold_of(&dot).is_some(),
                    "a key depends on a dot that its shard omits"
                );
            }
        };
        self.keys.check_invariants(&check_dots);
        self.slots.check_invariants(&check_dots);
        self.conflicts.check_invariants();
    }
}
