//! Applies a tentative write by the arbitration rules, and records it in its key's history.
//!
//! `conflict_rules` says what loses. A write of several elements is resolved element by element.
//! `expiry_rules` adds the rules for a write that has a lifetime.
//!
//! The overlay applies the same [`rule`]s to a copy, so a replica shows the result that the log
//! would produce.

use super::conflict_rules::{Contest, Known, has_observed, is_conflict};
use super::elements::{is_there, part};
use super::expiry_rules::Supply;
use super::key_histories::{ElementMark, KeyHistory, Winner, newest};
use super::{Arbitration, Verdict};
use crate::origin_filters::OriginFilters;
use bytes::Bytes;
use datatypes::Report;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::conflict_record::Loss;
use proto::hlc::Timestamp;
use proto::lifetime::Lifetime;
use proto::ops::{WeakSemantics, Write, single_key};
use proto::reply::Reply;
use proto::tentative::{Dots, Operation, SupersedeReason};
use std::collections::BTreeSet;
use storage::state::{Past, ShardState};

/// Where a tentative write is resolved.
#[derive(Clone, Copy, Debug)]
pub(super) enum Context {
    /// In the log, at this commit timestamp.
    Log(Timestamp),
    /// On a copy of the state of time `base`, `at` a time. The real commit timestamp will be later.
    /// `took_effect` is set if the log has applied the write since.
    Overlay { at: Timestamp, base: Timestamp, took_effect: bool },
}

impl Context {
    pub(super) fn at(self) -> Timestamp {
        match self {
            Context::Log(at) | Context::Overlay { at, .. } => at,
        }
    }

    /// The time that the log is known to have reached. An overlay does not use the clock for this,
    /// because the log may have resolved the write long ago.
    pub(super) fn log_time(self) -> Timestamp {
        match self {
            Context::Log(at) | Context::Overlay { base: at, .. } => at,
        }
    }

    /// Whether the state can have writes after this time. The filters have no earlier versions, so
    /// they may match writes that the state of an overlay does not have yet.
    pub(super) fn has_writes_after(self, time: Timestamp) -> bool {
        !matches!(self, Context::Overlay { base, .. } if base <= time)
    }

    /// The commit timestamp that later rules compare with what an origin had seen. No origin has
    /// seen an unresolved write as resolved, so in the overlay it is later than any other.
    pub(super) fn resolved_at(self) -> Timestamp {
        match self {
            Context::Log(at) => at,
            Context::Overlay { .. } => Timestamp(u64::MAX),
        }
    }

    /// Records a coverage mark, but only in the log: the overlay is speculative.
    pub(super) fn reached(self, mark: Mark) {
        if matches!(self, Context::Log(_)) {
            reached(mark);
        }
    }
}

/// The result of the rules for a write.
pub(super) struct Resolution {
    pub(super) verdict: Verdict,
    pub(super) reply: Reply,
    pub(super) version: Timestamp,
    /// What did not take effect, and why.
    pub(super) losses: Vec<Loss>,
    /// Whether nothing is left of what the key held before.
    pub(super) replaces: bool,
}

impl Resolution {
    pub(super) fn nothing() -> Resolution {
        let verdict = Verdict::Applied;
        let reply = Reply::Nil;
        let version = Timestamp::ZERO;
        Resolution { verdict, reply, version, losses: Vec::new(), replaces: false }
    }

    pub(super) fn without_effect(verdict: Verdict, loss: Loss) -> Resolution {
        Resolution { verdict, losses: vec![loss], ..Resolution::nothing() }
    }

    pub(super) fn superseded<'a>(
        lost: impl IntoIterator<Item = &'a Write>,
        why: SupersedeReason,
    ) -> Resolution {
        let loss = Loss::Superseded(lost.into_iter().cloned().collect(), why);
        Resolution::without_effect(Verdict::Superseded(why), loss)
    }

    /// The result when the command returns an error for the key's current value.
    fn refused(self, write: &Write) -> Resolution {
        let Resolution { reply, version, .. } = self;
        Resolution { reply, version, ..Resolution::superseded([write], SupersedeReason::Rejected) }
    }
}

/// Applies a tentative write by the rules, without checking its order. `copy` is called if the
/// write needs a value that has expired.
pub(super) fn rule(
    (state, arbitration, filters): (&mut ShardState, &mut Arbitration, &OriginFilters),
    place: Context,
    operation: &Operation,
    lifetime: Option<Lifetime>,
    copy: &mut dyn FnMut() -> Supply,
    report: &mut Report,
) -> Resolution {
    let Some(key) = single_key(&operation.write) else { return Resolution::nothing() };
    let known = Known::of(state, arbitration, key);
    let removes = match &operation.details {
        Some(details) => details.removes,
        None => !operation.write.is_effect(),
    };
    let mut resolver = Resolver {
        state,
        arbitration,
        filters,
        place,
        operation,
        key,
        known,
        removes,
        is_stored: false,
        report,
    };
    match lifetime {
        Some(lifetime) if let Some(value) = resolver.plain_value(lifetime) => resolver.assign_string(value),
        Some(lifetime) => resolver.resolve_with(lifetime, copy),
        None => resolver.resolve_part(&operation.write),
    }
}

/// One write, and the state that it changes.
pub(super) struct Resolver<'a> {
    pub(super) state: &'a mut ShardState,
    pub(super) arbitration: &'a mut Arbitration,
    filters: &'a OriginFilters,
    pub(super) place: Context,
    pub(super) operation: &'a Operation,
    pub(super) key: &'a Bytes,
    pub(super) known: Known,
    /// Whether the write removes or replaces something, so that a copy without it is outdated.
    pub(super) removes: bool,
    /// Whether the key is known to be present.
    is_stored: bool,
    pub(super) report: &'a mut Report,
}

impl<'a> Resolver<'a> {
    pub(super) fn contest(&self) -> Contest<'_> {
        let Resolver { filters, place, operation, key, known, .. } = *self;
        Contest { state: self.state, arbitration: self.arbitration, filters, place, operation, key, known }
    }

    /// Resolves the write, or one write of a transaction.
    pub(super) fn resolve_part(&mut self, write: &Write) -> Resolution {
        match write.weak_semantics() {
            None => Resolution::nothing(),
            Some(WeakSemantics::Assigns) => self.assign(write),
            Some(WeakSemantics::Adds) => self.add(write),
            Some(WeakSemantics::Caps) => match self.contest().strong_wins() {
                Some(why) => Resolution::superseded([write], why),
                None => self.add(write),
            },
            Some(WeakSemantics::AddsElements(members)) => self.write_elements(write, &members, false),
            Some(WeakSemantics::AddsToElement(element)) => self.write_elements(write, &[element], true),
            Some(WeakSemantics::AssignsElements(elements)) => self.assign_elements(write, &elements, true),
            Some(WeakSemantics::ImprovesElements(members)) => self.assign_elements(write, &members, false),
            Some(WeakSemantics::RemovesElements(members)) => self.remove_elements(write, &members),
        }
    }

    pub(super) fn apply(&mut self, write: &Write) -> Resolution {
        let applied = datatypes::apply_reporting(self.state, self.place.at(), write, self.report);
        Resolution { reply: applied.reply, version: applied.version, ..Resolution::nothing() }
    }

    /// Changes the key's history, which begins with what was known if there is none.
    pub(super) fn update_history(&mut self, change: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let Known { strong, deleted, is_partial, forgotten, .. } = self.known;
        let at = self.place.resolved_at();
        // The history must hold all that hints lose to. A deletion at or below the gc floor may
        // have been forgotten, so it counts as a strong write from now on. Other assignments lose
        // nothing by that: whatever is above the gc floor has seen the deletion.
        let strong = strong.max(deleted.min(self.arbitration.gc_floor));
        let is_modified = self.report.has_changes()
            || !(matches!(self.place, Context::Log(_)) && self.state.records_births())
            || self.is_stored
            || self.state.get(self.key).is_some();
        let new = || KeyHistory::new(strong).with_unknown_past(is_partial, forgotten);
        self.arbitration.keys.update(self.key, new, |history| {
            change(history, at);
            history.advance(at, is_modified);
        });
    }

    /// Records in the key's history that the write had an effect. `note` adds what is particular to
    /// it.
    pub(super) fn note(&mut self, note: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let stamp = self.operation.stamp();
        self.note_without_winning(|history, at| {
            note(history, at);
            newest(&mut history.winner, stamp, at);
        });
    }

    /// The same for a write that supersedes no older SET or DEL.
    pub(super) fn note_without_winning(&mut self, note: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let operation = self.operation;
        let removes = self.removes;
        let mut dots = operation.dots.clone();
        // Once a write is resolved, the key's version stands for it. Its own dot would make readers
        // wait for unrelated writes of its origin. Entries of protocol 13 record it nevertheless,
        // except for hints, which no replica shows before.
        let is_resolved = matches!(self.place, Context::Log(_)) && operation.details.is_some();
        if !is_resolved && !operation.dot.origin.is_hints() {
            dots.add(operation.dot);
        }
        if self.arbitration.planted.is(Planted::KeyForgetsDots) {
            dots = Dots::NONE;
        }
        let folded = self.arbitration.strip(&mut dots);
        self.arbitration.kept.join(&dots);
        let has_quota = self.state.records_births();
        self.update_history(|history, at| {
            if has_quota {
                history.weak_writes().note(operation.dot, at, removes);
            }
            note(history, at);
            if history.dots.is_empty() {
                history.dots = dots
            } else {
                history.dots.join(&dots)
            }
            history.folded = history.folded.max(folded);
        });
    }

    /// Resolves SET and DEL, and the EXPIRE and PERSIST of protocol 13, which assign the whole key.
    fn assign(&mut self, write: &Write) -> Resolution {
        if let Some(why) = self.contest().key_loses() {
            return Resolution::superseded([write], why);
        }
        let mut resolution = self.apply(write);
        let keeps_value = write.changes_only_expiry();
        // An EXPIRE or PERSIST that changed nothing states nothing about the key. A DEL states that
        // the key is absent, whether or not it was there.
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        if keeps_value && resolution.reply == Reply::Int(0) {
            return resolution;
        }
        if !keeps_value && write.as_plain_set().is_none() && self.state.get(self.key).is_none() {
            // This still counts as a write of the key: it makes the key absent from now on.
            self.state.note_absence(self.key, self.place.at());
            resolution.version = self.state.version_of(self.key);
        }
        resolution.replaces = !keeps_value;
        self.note_assignment(keeps_value);
        resolution
    }

    /// The value of a SET that has no options, no observer and no relation to an earlier value.
    fn plain_value(&self, lifetime: Lifetime) -> Option<&'a Bytes> {
        let is_plain = lifetime == Lifetime::default()
            && self.known.expiry_winner.is_none()
            && self.operation.found().is_none()
            && self.operation.writes().nth(1).is_none()
            && !self.report.lists_events();
        self.operation.write.as_plain_set().filter(|_| is_plain).map(|(_, value)| value)
    }

    /// Does what `resolve_with` does for such a SET, with one access to the key.
    fn assign_string(&mut self, value: &[u8]) -> Resolution {
        if let Some(why) = self.contest().key_loses() {
            return Resolution::superseded([&self.operation.write], why);
        }
        let version = self.place.at();
        self.state.advance(version);
        self.state.put_string_with_past(
            self.key,
            value,
            version,
            Past::born_at(self.operation.time.wall_ms()),
        );
        self.is_stored = true;
        self.note_assignment(false);
        Resolution { reply: Reply::OK, version, replaces: true, ..Resolution::nothing() }
    }

    fn note_assignment(&mut self, keeps_value: bool) {
        let stamp = self.operation.stamp();
        let overtaken = self.contest().overtaken_attempt();
        let forgets_strong = self.arbitration.planted.is(Planted::StrongTimeForgotten);
        self.note(|history, at| {
            if !keeps_value {
                // This write beat the newest write of each element. So the newest strong write of
                // any of them now counts for all.
                let strong = if forgets_strong { Timestamp::ZERO } else { history.strong };
                let KeyHistory { resolved_at, later, .. } = std::mem::take(history);
                *history = KeyHistory { resolved_at, later, ..KeyHistory::new(strong) };
            }
            history.whole_winner = overtaken.or(Some(Winner::of(stamp, at)));
            history.winner = overtaken.or(history.winner);
        });
    }

    fn add(&mut self, write: &Write) -> Resolution {
        let resolution = self.apply(write);
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        self.note(|_, _| ());
        resolution
    }

    /// Applies the write and records it in each element's mark. With `wins` it counts as the newest
    /// assignment of the element.
    fn write_elements(&mut self, write: &Write, names: &[&Bytes], wins: bool) -> Resolution {
        let present: Vec<bool> = names.iter().map(|name| is_there(self.state, self.key, name)).collect();
        let resolution = self.apply(write);
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        self.removes |= !write.is_effect() && present.contains(&true);
        let operation = self.operation;
        let gc_floor = self.arbitration.gc_floor;
        let puts_in = matches!(write, Write::Set(_) | Write::SortedSet(_));
        // The write that added the element may have been forgotten. If only the hint were recorded,
        // a later removal by its holder would count as having observed everything.
        let unknown = if self.contest().is_blind_hint() { gc_floor } else { Timestamp::ZERO };
        self.note(|history, at| {
            for (&name, present) in names.iter().zip(present) {
                let mut element = history.elements.take(name).unwrap_or_default();
                // An element without a mark counts as added by a strong write.
                if present && element.adds.is_empty() {
                    element.strong = element.strong.max(history.whole).max(unknown);
                }
                if puts_in {
                    element.added(operation.dot, at);
                }
                if wins {
                    newest(&mut element.winner, operation.stamp(), at);
                }
                history.elements.put(name, element);
                history.elements.forget_some(name, gc_floor);
            }
        });
        resolution
    }

    /// Resolves each element by itself, and applies the write to those that do not lose.
    fn assign_elements(&mut self, write: &Write, names: &[&Bytes], yields_to_newer: bool) -> Resolution {
        let contest = self.contest();
        if let Some(why) = contest.unrecorded() {
            return Resolution::superseded([write], why);
        }
        let mut why = None;
        let mut losers: BTreeSet<&[u8]> = BTreeSet::new();
        for &name in names {
            if let Some(reason) = contest.element_loses(name, yields_to_newer) {
                why.get_or_insert(reason);
                losers.insert(name);
            }
        }
        let Some(why) = why else { return self.write_elements(write, names, true) };
        let winners: Vec<&Bytes> = names.iter().copied().filter(|name| !losers.contains(&name[..])).collect();
        if winners.is_empty() {
            self.place.reached(Mark::ElementsLost);
            return Resolution::superseded([write], why);
        }
        self.place.reached(Mark::ElementsLostInPart);
        let resolution = self.write_elements(&part(write, |name| !losers.contains(name)), &winners, true);
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        let lost = part(write, |name| losers.contains(name));
        Resolution { losses: vec![Loss::Superseded(vec![lost], why)], ..resolution }
    }

    /// Drops from these elements' marks what the origin had observed, also for elements that stay.
    /// The next removal need not have seen it.
    fn forget_observed(&mut self, names: &[&Bytes], is_set: bool) {
        let follows = self.contest().follows();
        let Some(mut history) = self.arbitration.keys.take(self.key) else { return };
        for &name in names {
            let Some(mut element) = history.elements.take(name) else { continue };
            element.adds.retain(|add| !has_observed(self.operation, follows, history.later.retries(), *add));
            // A late assignment of a score must still lose to the strong write. A set's member is
            // only ever added.
            if is_set && self.arbitration.commit_time(element.strong) <= follows {
                element.strong = Timestamp::ZERO;
            }
            if !is_set || element != ElementMark::default() {
                history.elements.put(name, element);
            }
        }
        self.arbitration.keys.put(self.key, history);
    }

    /// A removal is an effect. It removes what its origin had observed.
    ///
    /// It counts as superseded only where a strong write or a forgotten one stopped it. For keys
    /// without a history not every strong add is recorded, and below the gc floor none is.
    fn remove_elements(&mut self, write: &Write, names: &[&Bytes]) -> Resolution {
        let mut stays = BTreeSet::new();
        let mut loses = BTreeSet::new();
        let mut why = None;
        let contest = self.contest();
        for &name in names {
            let Some(reason) = contest.add_wins(name) else { continue };
            self.place.reached(Mark::AddWins);
            stays.insert(&name[..]);
            if is_conflict(&reason) {
                loses.insert(&name[..]);
                why.get_or_insert(reason);
            }
        }
        let mut resolution = if stays.is_empty() {
            self.apply(write)
        } else {
            self.apply(&part(write, |name| !stays.contains(name)))
        };
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        self.forget_observed(names, matches!(write, Write::Set(_)));
        resolution
            .losses
            .extend(why.map(|why| Loss::Superseded(vec![part(write, |name| loses.contains(name))], why)));
        if let Some(why) = why.filter(|_| names.iter().all(|name| loses.contains(&name[..]))) {
            return Resolution { verdict: Verdict::Superseded(why), ..resolution };
        }
        self.note(|_, _| ());
        resolution
    }
}
