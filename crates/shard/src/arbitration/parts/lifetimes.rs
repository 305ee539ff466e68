//! Rules 5 and 6: the value from which a weak write starts, and the expiry that it leaves.
//!
//! A write lives as long as the value that it found (`copies`), and an expiry does not end what
//! came after it.

use super::run::Run;
use crate::arbitration::contest::Contest;
use crate::arbitration::copies::Forecast;
use crate::origin_filters::Trace;
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::{Stamp, SupersedeReason};
use proto::ops::Write;
use storage::state::ItemRef;

/// The value from which a write starts, or why it does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// The key as it is. If it is absent, the write inherits nothing.
    AsItIs,
    /// The key is absent, and a value that the write creates ends with its lifetime.
    Inheriting,
    /// As for `Inheriting`, the key is absent, but its value has expired in the log and can be
    /// restored from a copy.
    Restoring,
    /// It only sets an expiry, found no key, and the value was created later.
    Stray,
    /// Its value has expired.
    Over,
    /// It would create a permanent key in place of a value whose expiry it has missed.
    MissedExpiry,
}

/// The key before the write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Before {
    pub(super) start: Start,
    /// Whether it existed in the log. A restored value did not.
    pub(super) existed: bool,
    /// The expiry of the value from which the write has started.
    pub(super) deadline: Option<u64>,
    /// The birth of that value, if there was one.
    pub(super) born_ms: Option<u64>,
    /// When the value in the log began for clients.
    pub(super) began_ms: u64,
    pub(super) is_open: bool,
}

/// The expiry that a write leaves.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ending {
    pub(super) deadline: Option<u64>,
    /// The deadline that the write has assigned in vain, and why.
    pub(super) lost: Option<(Option<u64>, SupersedeReason)>,
}

impl Contest<'_> {
    pub(super) fn start(&self, lifetime: Lifetime) -> Start {
        let operation = self.operation;
        if operation.replaces_value() {
            return Start::AsItIs;
        }
        let item = self.item();
        match item {
            None if self.is_afresh() => Start::AsItIs,
            Some(item) if self.is_stray(item) => Start::Stray,
            _ if self.is_over(item, lifetime) => Start::Over,
            Some(_) => Start::AsItIs,
            None if operation.writes().any(Write::may_create_key) && self.has_missed_expiry(lifetime) => {
                self.place.reached(Mark::ExpiryMissed);
                Start::MissedExpiry
            }
            None if operation.may_need_copy(&lifetime) && self.may_restore_after(operation.seen) => {
                Start::Restoring
            }
            None => Start::Inheriting,
        }
    }

    pub(in crate::arbitration) fn forecast_by_parts(&self, lifetime: Lifetime) -> Forecast {
        match self.start(lifetime) {
            Start::Stray | Start::Over | Start::MissedExpiry => Forecast::NoEffect,
            Start::Restoring if !self.was_supplied() => Forecast::NeedsCopy,
            Start::AsItIs | Start::Inheriting | Start::Restoring => Forecast::Other,
        }
    }

    /// Whether the value that the write found was deleted by a write that it follows, as it does
    /// all others. Its origin only lagged, and one server would have had no key.
    fn is_afresh(&self) -> bool {
        self.operation.found().is_some()
            && self.known.parts.deleted > self.operation.seen
            && self.follows_all()
            && (self.has_unseen_writes() || self.arbitration.has_legacy_lifetimes())
            && !self.arbitration.planted.is(Planted::DeletedLifetimeInherited)
    }

    /// Whether others have written the key after the state that the write saw. If not, its origin
    /// has not lagged, and has made any deletion itself. A match in a filter does not count: a
    /// false one would drop a lifetime without a record, and `may_inherit_by_mistake` records the
    /// opposite error.
    fn has_unseen_writes(&self) -> bool {
        let seen = self.operation.seen;
        let strong = self.known.strong.max(self.arbitration.flush_of(self.key));
        strong.max(self.known.by_others) > seen || self.dated_after(Trace::Part, seen).next().is_some()
    }

    /// A hint has seen no state, so for a hint only a value that is younger than itself counts.
    fn is_stray(&self, item: ItemRef<'_>) -> bool {
        let operation = self.operation;
        let follows = if operation.dot.origin.is_hints() { operation.time } else { self.follows() };
        operation.found().is_none()
            && operation.writes().all(Write::changes_only_expiry)
            && self.began_ms(item) > follows.wall_ms()
    }

    /// Why a stray write is recorded: a batch that it follows may have created the value, and the
    /// write that did was compacted.
    pub(super) fn doubt_about_birth(&self) -> Option<SupersedeReason> {
        let born_ms = self.item()?.past.born_ms();
        let committed = self.arbitration.commit_times.earliest_applied_in(born_ms)?;
        let may_be_creator =
            self.known.is_partial && self.known.forgotten.min(self.filters.undated()) >= committed;
        (may_be_creator && committed <= self.follows())
            .then(|| SupersedeReason::Floor(self.arbitration.horizon()))
    }

    /// The expiry after a run. Call it before the write changes the key's history.
    pub(super) fn ending(&self, run: &Run<'_>, before: Before, lifetime: Lifetime) -> Ending {
        let ending = self.ending_by_rules(run, before, lifetime);
        let is_moved = run.assigns_expiry() && lifetime.renewed_by.is_some();
        let is_inherited =
            run.exists && !is_moved && ending.lost.is_none() && ending.deadline != run.deadline;
        if is_inherited && self.may_inherit_by_mistake(before) {
            return Ending { lost: Some((run.deadline, self.lost_to_summary())), ..ending };
        }
        ending
    }

    /// The stamp with which the write holds the expiry that it leaves, if it does. A moved
    /// write holds it for its renewal, so that no older one ends the value before that
    /// arrives.
    pub(super) fn claim(
        &self,
        run: &Run<'_>,
        before: Before,
        ending: Ending,
        lifetime: Lifetime,
    ) -> Option<Stamp> {
        let has_assigned = run.assigns_expiry() && ending.lost.is_none();
        if lifetime.renewed_by.is_none() || self.arbitration.has_legacy_lifetimes() {
            return has_assigned.then(|| self.operation.stamp());
        }
        let has_inherited = run.exists && before.start != Start::AsItIs;
        (has_assigned || has_inherited).then(|| self.expiry_stamp(lifetime))
    }

    /// Whether the write may follow all writes of its key, and so inherit no expiry, although the
    /// summary can no longer show that.
    fn may_inherit_by_mistake(&self, before: Before) -> bool {
        let seen = self.operation.seen;
        let may_be_afresh =
            before.born_ms.is_none() && self.operation.found().is_some() && seen < self.follows();
        !self.arbitration.has_legacy_summary()
            && (before.existed || may_be_afresh)
            && seen < self.filters.undated()
            && self.is_in_summary(Trace::Part, seen)
    }

    /// Whether a write would start from its copy, if it were not for what the shard has forgotten.
    pub(in crate::arbitration) fn may_lack_copy_by_mistake(
        &self,
        lifetime: Lifetime,
        as_of: Timestamp,
    ) -> bool {
        let as_of = as_of.min(self.operation.seen);
        matches!(self.start(lifetime), Start::Restoring | Start::Inheriting)
            && self.operation.may_need_copy(&lifetime)
            && !self.is_certainly_written_after(as_of)
            && !self.may_restore_after(as_of)
    }

    fn ending_by_rules(&self, run: &Run<'_>, before: Before, lifetime: Lifetime) -> Ending {
        let inherits = before.start != Start::AsItIs;
        if !run.exists {
            // Only elements that were put back can remain, and they keep their expiry.
            return Ending {
                deadline: if inherits { lifetime.until_ms } else { before.deadline },
                lost: None,
            };
        }
        if !run.assigns_expiry() {
            // Others may have removed the elements that kept the key at its origin.
            let was_emptied_unforeseen = before.existed
                && run.deadline != before.deadline
                && lifetime.until_ms.is_some()
                && !self.follows_all();
            let deadline = match (inherits, was_emptied_unforeseen) {
                (true, _) => lifetime.until_ms,
                (false, true) => before.deadline,
                (false, false) => run.deadline,
            };
            return Ending { deadline, lost: None };
        }
        let own = if inherits || lifetime.renewed_by.is_some() { lifetime.until_ms } else { run.deadline };
        let rival =
            || self.rival_of_expiry(lifetime, before.is_open).or_else(|| self.later_value(own?, run, before));
        match before.existed.then(rival).flatten() {
            Some(why) => Ending { deadline: before.deadline, lost: Some((own, why)) },
            None => Ending { deadline: own, lost: None },
        }
    }

    /// The millisecond from which the log could not have had a value with this deadline, if it has
    /// passed.
    fn end_ms(&self, deadline: u64) -> Option<u64> {
        (deadline <= self.now_ms()).then(|| deadline.max(self.operation.time.wall_ms() + 1))
    }

    /// Why a deadline that has passed loses: the value was created or strongly written after it.
    fn later_value(&self, deadline: u64, run: &Run<'_>, before: Before) -> Option<SupersedeReason> {
        let end_ms = self.end_ms(deadline)?;
        if self.arbitration.planted.is(Planted::LateExpiryApplies) {
            return None;
        }
        let strong = self.known.strong;
        let began_ms = before.began_ms;
        let why = match self.known.winner {
            _ if self.arbitration.commit_time(strong).wall_ms() >= end_ms => SupersedeReason::Strong(strong),
            _ if self.is_compacted_strongly_from(end_ms, before.is_open) => self.lost_to_summary(),
            _ if began_ms < end_ms || run.replaces_key() => return None,
            Some(winner) => SupersedeReason::Newer { dot: winner.dot, at: winner.at },
            None => SupersedeReason::Floor(Timestamp::from_wall_ms(began_ms)),
        };
        self.place.reached(Mark::LateExpiryLoses);
        Some(why)
    }

    /// Whether a compacted write from this millisecond on may have been strong. An item that
    /// `is_open` has had no strong change since its birth.
    fn is_compacted_strongly_from(&self, ms: u64, is_open: bool) -> bool {
        let earlier = last_before(ms);
        !self.arbitration.has_legacy_summary()
            && !self.has_taken_effect()
            && (self.dated_strong_after(Trace::Part, earlier) > earlier
                || !is_open && self.may_miss(Trace::Part, earlier))
    }

    /// Whether this deadline, which has passed, removes what others have written after it.
    pub(super) fn ends_later_writes(&self, deadline: u64) -> bool {
        let Some(end_ms) = self.end_ms(deadline) else { return false };
        let origin = self.operation.dot.origin;
        let written = self.history().map_or(self.known.strong, |history| history.written_by_others(origin));
        let was_compacted = if self.arbitration.has_legacy_summary() {
            self.known.forgotten.wall_ms() >= end_ms
        } else {
            self.is_in_summary(Trace::Part, last_before(end_ms))
        };
        written.wall_ms() >= end_ms || was_compacted
    }
}

/// The last timestamp before a millisecond.
fn last_before(ms: u64) -> Timestamp {
    Timestamp(Timestamp::from_wall_ms(ms).0.saturating_sub(1))
}
