//! Applies a tentative write of protocol 15 or earlier, and records it in its key's history.
//!
//! `conflict_rules` says what loses. A write of several elements is resolved element by element.
//! `expiry_rules` adds the rules for a write that has a lifetime.

use super::conflict_rules::is_conflict;
use crate::arbitration::Verdict;
use crate::arbitration::contest::has_observed;
use crate::arbitration::copies::Supply;
use crate::arbitration::elements::{is_there, part};
use crate::arbitration::key_histories::{ElementMark, KeyHistory, Winner, newest};
use crate::arbitration::resolver::{Resolution, Resolver};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::SupersedeReason;
use proto::ops::{WeakSemantics, Write};
use proto::request::conflict_record::Loss;
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use storage::state::Past;

impl Resolution {
    /// The result when the command returns an error for the key's current value.
    fn refused(self, write: &Write) -> Resolution {
        let Resolution { reply, version, .. } = self;
        Resolution { reply, version, ..Resolution::superseded([write], SupersedeReason::Rejected) }
    }
}

impl<'a> Resolver<'a> {
    /// Resolves the write, which has no lifetime if it is of protocol 13.
    pub(in crate::arbitration) fn resolve_as_legacy(
        &mut self,
        lifetime: Lifetime,
        copy: &mut dyn FnMut() -> Supply,
    ) -> Resolution {
        if self.operation.has_legacy_lifetime() {
            self.resolve_part(&self.operation.write)
        } else if let Some(value) = self.plain_value(lifetime) {
            self.assign_string(value)
        } else {
            self.resolve_with(lifetime, copy)
        }
    }

    /// Resolves the write, or one write of a transaction.
    pub(super) fn resolve_part(&mut self, write: &Write) -> Resolution {
        match write.weak_semantics() {
            None | Some(WeakSemantics::RemovesRange | WeakSemantics::Starts) => Resolution::nothing(),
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

    /// Records in the key's history that the write had an effect. `note` adds what is particular to
    /// it.
    pub(super) fn note(&mut self, note: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let stamp = self.operation.stamp();
        self.note_without_winning(|history, at| {
            note(history, at);
            newest(&mut history.winner, stamp, at);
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
        if is_plain { self.operation.write.as_plain_set().map(|(_, value)| value) } else { None }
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
                let KeyHistory { resolved_at, provenance, .. } = std::mem::take(history);
                *history = KeyHistory { resolved_at, provenance, ..KeyHistory::new(strong) };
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
        // a later removal by its custodian would count as having observed everything.
        let unknown = if self.contest().is_legacy_hint() { gc_floor } else { Timestamp::ZERO };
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
            element.adds.retain(|&(dot, at)| {
                !has_observed(self.operation, follows, history.provenance.retries(), dot, at)
            });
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
        if let Some(why) = why
            && names.iter().all(|name| loses.contains(&name[..]))
        {
            return Resolution { verdict: Verdict::Superseded(why), ..resolution };
        }
        self.note(|_, _| ());
        resolution
    }
}
