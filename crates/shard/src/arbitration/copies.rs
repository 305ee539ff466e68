//! What both sets of rules know about a write whose value may have expired in the log
//! (`docs/internals/arbitration.md`, *Expiry of weak writes*):
//!
//! * A write expires with its value. It does not count in a later value of its key.
//! * A write that missed its value's expiry does not create a permanent key.
//! * If the value has expired in the log but not at the origin, the write starts from a copy. No
//!   copy undoes a strong write or a removal.
//! * What a renewal does not bring back of the value that expired in the log is recorded.

use super::contest::{Contest, Known};
use super::overlay::Fate;
use super::resolver::{Context, Resolution, Resolver};
use super::{Arbitration, KeptValue, Verdict};
use crate::filter::Author;
use crate::origin_filters::{OriginFilters, Trace};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::log::lifetime::{Lifetime, Supplied, ValueCopy};
use proto::log::tentative::{Dot, Operation, Stamp};
use proto::ops::{Write, single_key};
use proto::request::conflict_record::Loss;
use storage::state::{Item, ItemRef, Past, ShardState, decode_item, decode_logged_item, encode_item};

/// The answer when a write needs a copy of its value.
pub enum Supply {
    /// No custodian was asked yet.
    Missing,
    /// No custodian has it.
    Nothing,
    /// The copy.
    Value(ValueCopy<Item>),
}

/// What the log would do with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forecast {
    /// The write would change nothing.
    NoEffect,
    /// It needs a copy of an expired value.
    NeedsCopy,
    /// It can be resolved without a copy, and may take effect.
    Other,
}

/// What the log would do with this write at this time.
pub(super) fn forecast(
    state: &ShardState,
    arbitration: &Arbitration,
    filters: &OriginFilters,
    at: Timestamp,
    operation: &Operation,
    lifetime: Lifetime,
) -> Forecast {
    let Some(key) = single_key(&operation.write) else { return Forecast::NoEffect };
    let known = Known::of(state, arbitration, filters, key, operation);
    let contest = Contest {
        state,
        arbitration,
        filters,
        place: Context::Overlay { at, base: at, fate: Fate::NoEffectYet },
        operation,
        key,
        known,
    };
    if operation.is_legacy() {
        contest.forecast_as_legacy(lifetime)
    } else {
        contest.forecast_by_parts(lifetime)
    }
}

impl Contest<'_> {
    /// The key's item. A leader asks about a time that its state has not reached yet.
    pub(super) fn item(&self) -> Option<ItemRef<'_>> {
        self.state.get(self.key).filter(|item| item.expires_at_ms().is_none_or(|at| at > self.now_ms()))
    }

    /// The time up to which deadlines have passed. The legacy rules ignore a migration, which
    /// holds it.
    pub(super) fn now_ms(&self) -> u64 {
        let at = self.place.at();
        if self.operation.is_legacy() { at.wall_ms() } else { self.state.expired_by_ms(at) }
    }

    /// Whether the write's value has ended: before now, or before the key's present value began.
    pub(super) fn is_over(&self, item: Option<ItemRef<'_>>, lifetime: Lifetime) -> bool {
        match item {
            Some(_) if self.arbitration.planted.is(Planted::ClosedWindowCounts) => false,
            // A birth is later than its origin's clock if that held a write from a faster clock.
            Some(item) if self.operation.found().is_some_and(|it| it.born_ms == item.past.born_ms()) => false,
            Some(item) => lifetime.is_over_at(self.began_ms(item)),
            None => lifetime.is_over_at(self.now_ms()),
        }
    }

    /// Whether the write's origin had no usable copy of the same value for an earlier write.
    pub(super) fn was_supplied(&self) -> bool {
        self.history().is_some_and(|history| history.was_supplied(self.operation))
    }

    /// When the value began for clients. That of a batch is born at the outcome, after the reply.
    pub(super) fn began_ms(&self, item: ItemRef<'_>) -> u64 {
        let born_ms = item.past.born_ms();
        // The item of a compacted history has the time of its last change, which may be that write.
        // The legacy rules ignore that.
        let uses_version = item.past.is_compacted() && !self.operation.is_legacy();
        let written = match self.compacted_strong_after(Timestamp::ZERO) {
            Some(compacted) => compacted.max(self.known.strong),
            None if uses_version => item.version,
            None => self.known.strong,
        };
        if born_ms == written.wall_ms() { self.arbitration.commit_time(written).wall_ms() } else { born_ms }
    }

    /// The entry of the latest strong write in the summary, if it is known to be later than this.
    fn compacted_strong_after(&self, time: Timestamp) -> Option<Timestamp> {
        let mut writes = self.dated_after(Trace::Part, time);
        writes.find(|dated| dated.author == Author::Strong).map(|dated| dated.at)
    }

    /// A change of the expiry counts as of the write that set its lifetime. That time comes from a
    /// clock that no leader has checked yet, so it is capped.
    pub(super) fn expiry_stamp(&self, lifetime: Lifetime) -> Stamp {
        let capped = |(time, dot): Stamp| (time.min(self.place.resolved_at()), dot);
        lifetime.renewed_by.map(capped).into_iter().fold(self.operation.stamp(), Stamp::max)
    }

    /// Whether the write found a permanent value, which got an expiry that its origin had not seen.
    pub(super) fn has_missed_expiry(&self, lifetime: Lifetime) -> bool {
        let Operation { dot, seen, .. } = *self.operation;
        self.operation.found().is_some()
            && lifetime.until_ms.is_none()
            && !self.operation.may_need_copy(&lifetime)
            && !dot.origin.is_hints()
            && !self.arbitration.planted.is(Planted::MissedExpiryIgnored)
            && (self.history().is_some_and(|history| history.provenance.timed > seen)
                || self.place.has_writes_after(seen) && self.filters.may_be_timed(dot.origin, self.key, seen))
    }

    /// Whether the key has certainly had no strong or forgotten write after this time.
    pub(super) fn may_restore_after(&self, seen: Timestamp) -> bool {
        let arbitration = self.arbitration;
        let known = &self.known;
        let unattributed = self.history().map_or(Timestamp::ZERO, |history| history.unattributed());
        let latest = known.strong.max(arbitration.gc_floor).max(arbitration.flush_of_database(self.key));
        // Once the log has resolved a write, the filters no longer cover the time that it had seen.
        let is_proven = matches!(self.place, Context::Overlay { fate: Fate::ContinuedItsValue, .. });
        let is_outdated =
            || self.compacted_strong_after(seen).is_some() || self.is_in_summary(Trace::Removal, seen);
        arbitration.planted.is(Planted::CopyOverStrongWrite)
            || latest.max(unattributed) <= seen && (is_proven || !is_outdated())
    }

    /// Whether the key has certainly had a strong write after this time.
    pub(super) fn is_certainly_written_after(&self, time: Timestamp) -> bool {
        self.known.strong.max(self.arbitration.flush_of_database(self.key)) > time
            || self.compacted_strong_after(time).is_some()
    }

    /// The encoded value of the write's copy, if only what the shard has forgotten keeps it out.
    pub(super) fn doubted_copy(&self, lifetime: Lifetime) -> Option<Bytes> {
        let Some(Supplied::Value(copy)) = &self.operation.details.copy else { return None };
        if self.operation.is_legacy() || !self.may_lack_copy_by_mistake(lifetime, copy.as_of) {
            return None;
        }
        Some(encode_item(self.key, &decode_logged_item(&copy.item).ok()?))
    }

    pub(super) fn may_restore(&self, copy: &ValueCopy<Item>) -> bool {
        self.may_restore_after(copy.as_of.min(self.operation.seen))
            && !self.history().is_some_and(|history| history.has_removal_outside(&copy.includes))
            && !self.arbitration.planted.is(Planted::CopyNotRestored)
    }
}

impl Resolver<'_> {
    /// The result for a write whose value has expired. If it removed something, it still outdates
    /// the copies that lack it.
    pub(super) fn expire(&mut self) -> Resolution {
        self.place.reached(Mark::WriteExpired);
        let operation = self.operation;
        if self.removes {
            self.update_history(|history, at| history.weak_writes().note(operation.dot, at, true));
        }
        Resolution::without_effect(Verdict::Expired, Loss::Expired(operation.writes().cloned().collect()))
    }

    /// Takes the expired value that the write has renewed, if it has changes of others that the
    /// write has not brought back. Call it after the write.
    pub(super) fn take_unrestored_value(&mut self, lifetime: Lifetime) -> Option<Bytes> {
        let operation = self.operation;
        if self.arbitration.expired_values.bytes() == 0 || lifetime.is_over_at(self.contest().now_ms()) {
            return None;
        }
        // A hint renews whatever the key holds, and brings none of it back.
        if operation.dot.origin.is_hints()
            && operation.writes().any(Write::changes_only_expiry)
            && !operation.replaces_value()
        {
            let held = self.arbitration.expired_values.take_alive_at(self.key, operation.time)?;
            self.place.reached(Mark::ExpiredValueRecorded);
            return Some(held.item);
        }
        let id = (self.key.clone(), operation.found()?.born_ms);
        let held = self.arbitration.expired_values.get(&id)?;
        let contest = self.contest();
        let Operation { dot: Dot { origin, .. }, seen, .. } = *operation;
        let written =
            contest.history().map_or(self.known.strong, |history| history.written_by_others(origin));
        let is_in_copy = self.restored.as_ref().is_some_and(|includes| held.is_covered_by(includes, origin));
        let is_lacking = held.version > seen
            && !is_in_copy
            && (written > seen || contest.is_in_summary(Trace::Part, seen));
        let is_back = contest.item().is_some_and(|item| item.past.born_ms() == id.1);
        if !is_lacking && !is_back {
            return None;
        }
        let held = self.arbitration.expired_values.remove(&id)?;
        if !is_lacking {
            return None;
        }
        let item = decode_item(&held.item).ok()?;
        if KeptValue::was_deleted_in(self.state, self.arbitration, self.key, &item, operation) {
            return None;
        }
        self.place.reached(Mark::ExpiredValueRecorded);
        Some(held.item)
    }

    /// Stores a copy as the key's value. Its readers depend on what the copy depends on.
    pub(super) fn restore(&mut self, copy: ValueCopy<Item>, lifetime: Lifetime) {
        self.place.reached(Mark::ValueRestored);
        let ValueCopy { item, includes, mut dots, folded, .. } = copy;
        self.restored = Some(includes);
        let mut restored = Item::new(item.value, self.place.at(), lifetime.until_ms);
        restored.past = Past::born_at(item.past.born_ms());
        self.state.put_with_past(self.key, restored);
        self.report.note_restored(self.key);
        self.state.sweep_fields_of(self.key);
        let folded = self.arbitration.strip(&mut dots).max(folded);
        self.arbitration.kept.join(&dots);
        let dot = self.operation.dot;
        self.update_history(|history, at| {
            history.weak_writes().note(dot, at, false);
            history.dots.join(&dots);
            history.folded = history.folded.max(folded);
        });
    }
}
