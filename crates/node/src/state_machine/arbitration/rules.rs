//! The arbitration rules, which resolve a tentative write once its position in the log is known.
//!
//! Order is checked first: each origin's writes are resolved once, in order, and after all writes
//! of the shard that the origin held. The rest depends on the kind of write:
//!
//! * An effect is always applied.
//! * An assignment is superseded by a strong write that its origin had not seen, by a newer
//!   tentative write, or by the gc floor. The gc floor does not wait for hints, so a hint loses to
//!   anything that may have been forgotten.
//! * A write of several fields is resolved field by field.
//! * A removal removes only what its origin had observed.
//!
//! The overlay applies the same [`rule`]s to a copy, so a replica shows the result that the log
//! would produce.

use super::conflicts::Conflict;
use super::elements::{is_there, part};
use super::marks::{ElementMark, KeyHistory, Winner, newest};
use super::{Arbitration, Verdict};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::ShardMachine;
use crate::state_machine::apply;
use crate::state_machine::dedup::IdState;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log_entry::ClientRequestId;
use proto::ops::{KeyWrite, SortedSetWrite, WeakSemantics, Write};
use proto::outcome::{Certificate, Outcome};
use proto::reply::Reply;
use proto::tentative::{Dot, Dots, Operation, SupersedeReason};
use std::collections::BTreeSet;
use storage::state::ShardState;

/// Where a tentative write is resolved.
#[derive(Clone, Copy, Debug)]
pub(super) enum Context {
    /// In the log, at this commit timestamp.
    Log(Timestamp),
    /// On a copy, at the replica's safe time. The real commit timestamp will be later.
    Overlay(Timestamp),
}

impl Context {
    fn at(self) -> Timestamp {
        match self {
            Context::Log(at) | Context::Overlay(at) => at,
        }
    }

    /// The commit timestamp that later rules compare with what an origin had seen. No origin has
    /// seen an unresolved write as resolved, so in the overlay it is later than any other.
    fn resolved_at(self) -> Timestamp {
        match self {
            Context::Log(at) => at,
            Context::Overlay(_) => Timestamp(u64::MAX),
        }
    }
}

/// The result of the rules for a write.
pub(super) struct Resolution {
    pub(super) verdict: Verdict,
    pub(super) reply: Reply,
    pub(super) version: Timestamp,
    /// The part of the write that was not applied, and why.
    pub(super) lost: Option<(Write, SupersedeReason)>,
    /// Whether nothing is left of what the key held before.
    pub(super) replaces: bool,
}

impl Resolution {
    fn nothing() -> Resolution {
        let (verdict, reply, version) = (Verdict::Applied, Reply::Nil, Timestamp::ZERO);
        Resolution { verdict, reply, version, lost: None, replaces: false }
    }

    /// The result when the command returns an error for the key's current value.
    fn refused(self, write: &Write) -> Resolution {
        let why = SupersedeReason::Rejected;
        Resolution { verdict: Verdict::Superseded(why), lost: Some((write.clone(), why)), ..self }
    }

    fn superseded(lost: Write, why: SupersedeReason) -> Resolution {
        Resolution { verdict: Verdict::Superseded(why), lost: Some((lost, why)), ..Resolution::nothing() }
    }
}

/// Resolves a tentative write that was committed at this timestamp.
pub(crate) fn resolve(shard: &mut ShardMachine, at: Timestamp, operation: &Operation) -> Verdict {
    let (origin, number) = (operation.dot.origin, operation.dot.number);
    let arbitration = &mut shard.arbitration;
    let mark = arbitration.mark(origin);
    if number <= mark {
        return Verdict::Repeated;
    }
    let follows = operation.predecessor == mark;
    let follows = follows || arbitration.planted.is(Planted::PredecessorNotChecked);
    let lacks = |held: Dot| held.origin != origin && held.number > arbitration.mark(held.origin);
    if !follows || operation.held.iter().any(lacks) {
        return Verdict::TooEarly;
    }
    arbitration.resolved.add(operation.dot);
    let (client, resolution) = match was_applied(shard, operation.client.as_ref()) {
        Client::Before => {
            reached(Mark::NumberedBefore);
            return Verdict::Applied;
        }
        Client::ProbablyBefore => {
            (None, Resolution::superseded(operation.write.clone(), SupersedeReason::Floor(at)))
        }
        Client::Now(client) => {
            (client, rule(&mut shard.state, &mut shard.arbitration, Context::Log(at), operation))
        }
    };
    if let Some((lost, why)) = &resolution.lost
        && let Some(key) = apply::single_key(&operation.write)
    {
        shard.arbitration.superseded += 1;
        shard.arbitration.conflicts.note(Conflict::new(key, lost, operation, *why, at));
    }
    if let (Some(client), Verdict::Applied | Verdict::Superseded(SupersedeReason::Rejected)) =
        (client, resolution.verdict)
    {
        let certificate =
            Certificate { version: resolution.version, as_of: at, served_by: NodeId::default() };
        let outcome = Outcome::Done { reply: resolution.reply, certificate };
        shard.dedup.ids.remember(client, outcome, at);
        shard.independent_replies.record(at, false);
    }
    resolution.verdict
}

/// The state of a request ID in the dedup table.
pub(super) enum Client<'a> {
    /// The write took effect before.
    Before,
    /// The table cannot tell its ID from one that took effect. It is superseded, so that a false
    /// match leaves a conflict record.
    ProbablyBefore,
    /// The write takes effect now. The table stores its reply if it has a request ID and there is
    /// room.
    Now(Option<&'a ClientRequestId>),
}

/// Whether an idempotent write has already taken effect. The origin has already acknowledged the
/// write, so it cannot be rejected. If its ID is below the window or finds no room, it is applied
/// without storing its reply.
pub(super) fn was_applied<'a>(shard: &ShardMachine, client: Option<&'a ClientRequestId>) -> Client<'a> {
    match client.map(|client| shard.dedup.ids.state_of(client)) {
        None | Some(IdState::New) => Client::Now(client),
        Some(IdState::Replied(_) | IdState::Applied) => Client::Before,
        Some(IdState::ProbablyApplied) => Client::ProbablyBefore,
        Some(IdState::BelowWindow | IdState::NoRoom) => Client::Now(None),
    }
}

/// Whether this assignment of a whole key keeps the key's value.
fn keeps_value(write: &Write) -> bool {
    matches!(write, Write::Key(KeyWrite::ExpireAt { .. } | KeyWrite::Persist { .. }))
}

/// Applies a tentative write by the rules, without checking its order.
pub(super) fn rule(
    state: &mut ShardState,
    arbitration: &mut Arbitration,
    place: Context,
    operation: &Operation,
) -> Resolution {
    let (Some(meaning), Some(key)) = (operation.write.weak_semantics(), apply::single_key(&operation.write))
    else {
        return Resolution::nothing();
    };
    let (base, winner, deleted) = match arbitration.keys.get(key) {
        Some(mark) => (mark.strong, mark.winner, Timestamp::ZERO),
        None => match state.get(key) {
            Some(item) => (item.version.max(arbitration.flushed), None, Timestamp::ZERO),
            None => (arbitration.strong(state, key), None, state.version_of(key)),
        },
    };
    let decision = Resolver { state, arbitration, place, operation, key, base, winner, deleted };
    match meaning {
        WeakSemantics::Assigns => decision.assign(),
        WeakSemantics::Adds => decision.add(),
        WeakSemantics::AddsElements(members) => decision.add_elements(&members),
        WeakSemantics::RemovesElements(members) => decision.remove_elements(&members),
        WeakSemantics::AssignsElements(elements) => decision.assign_elements(&elements),
        WeakSemantics::AddsToElement(element) => decision.add_to_element(element),
    }
}

struct Resolver<'a> {
    state: &'a mut ShardState,
    arbitration: &'a mut Arbitration,
    place: Context,
    operation: &'a Operation,
    key: &'a Bytes,
    /// The key's newest strong write before this one.
    base: Timestamp,
    /// The newest tentative write in its history.
    winner: Option<Winner>,
    /// For an absent key without a history, its slot's newest deletion: it may have been of this
    /// key. Zero for all others.
    deleted: Timestamp,
}

impl Resolver<'_> {
    /// Records a coverage mark, but only in the log: the overlay is speculative.
    fn marked(&self, mark: Mark) {
        if matches!(self.place, Context::Log(_)) {
            reached(mark);
        }
    }

    fn mark(&self) -> Option<&KeyHistory> {
        self.arbitration.keys.get(self.key)
    }

    fn is_hint(&self) -> bool {
        self.operation.dot.origin.is_hints()
    }

    /// The reason to lose against a history that may have been forgotten.
    fn forgotten(&self) -> Option<SupersedeReason> {
        let gc_floor = self.arbitration.gc_floor;
        (gc_floor > Timestamp::ZERO).then_some(SupersedeReason::Floor(gc_floor))
    }

    /// Why an assignment is superseded if its origin's `seen` is below the gc floor.
    fn below_floor(&self) -> Option<SupersedeReason> {
        let gc_floor = self.arbitration.gc_floor;
        if self.is_hint() {
            // No gc floor waits for hints, and their holders have seen nothing. A present key
            // without a history counts as written strongly, and the histories that are kept are
            // compared below. So only a forgotten deletion could be undone.
            return (self.deleted > Timestamp::ZERO).then(|| {
                self.marked(Mark::HintBelowForgottenDeletion);
                SupersedeReason::Floor(gc_floor.max(self.deleted))
            });
        }
        let below = self.operation.seen < gc_floor;
        let below = below && !self.arbitration.planted.is(Planted::FloorNotEnforced);
        below.then_some(SupersedeReason::Floor(gc_floor))
    }

    /// Why a write is superseded if its origin had not seen the strong write at this time.
    fn unseen(&self, strong: Timestamp) -> Option<SupersedeReason> {
        let unseen = strong > self.operation.seen;
        let is_overlay = matches!(self.place, Context::Overlay(_));
        let unseen = unseen && !(is_overlay && self.arbitration.planted.is(Planted::OverlayByOtherRules));
        // A version at or below the gc floor may also be that of a tentative write whose history
        // was dropped.
        let is_unsure = self.is_hint() && strong <= self.arbitration.gc_floor;
        let why = if is_unsure {
            SupersedeReason::Floor(self.arbitration.gc_floor)
        } else {
            SupersedeReason::Strong(strong)
        };
        if unseen && is_unsure {
            self.marked(Mark::StrongTimeUnsure);
        }
        unseen.then_some(why)
    }

    fn newer(&self, winner: Option<Winner>) -> Option<SupersedeReason> {
        let winner = winner.filter(|winner| winner.beats(self.operation))?;
        Some(SupersedeReason::Newer { dot: winner.dot, at: winner.at })
    }

    fn apply(&mut self, write: &Write) -> Resolution {
        let applied = apply::apply(self.state, self.place.at(), write);
        Resolution { reply: applied.reply, version: applied.version, ..Resolution::nothing() }
    }

    /// Records in the key's history that the write had an effect. `note` adds what is particular to
    /// it.
    fn note(&mut self, note: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let mut dots = self.operation.dots.clone();
        // Nothing can depend on an unresolved hint: no replica shows it before, and then the
        // version has its time.
        if !self.is_hint() {
            dots.add(self.operation.dot);
        }
        if self.arbitration.planted.is(Planted::KeyForgetsDots) {
            dots = Dots::NONE;
        }
        let folded = self.arbitration.strip(&mut dots);
        self.arbitration.kept.join(&dots);
        // The history must hold all that hints lose to. A deletion at or below the gc floor may
        // have been forgotten, so it counts as a strong write from now on. Other assignments lose
        // nothing by that: whatever is above the gc floor has seen the deletion.
        let base = self.base.max(self.deleted.min(self.arbitration.gc_floor));
        let (at, operation) = (self.place.resolved_at(), self.operation);
        let change = |mark: &mut KeyHistory| {
            note(mark, at);
            newest(&mut mark.winner, operation, at);
            mark.resolved_at = mark.resolved_at.max(at);
            if mark.dots.is_empty() {
                mark.dots = dots
            } else {
                mark.dots.join(&dots)
            }
            mark.folded = mark.folded.max(folded);
        };
        self.arbitration.keys.update(self.key, || KeyHistory::new(base), change);
    }

    fn assign(mut self) -> Resolution {
        let write = &self.operation.write;
        let lost = self.below_floor().or_else(|| self.unseen(self.base)).or_else(|| self.newer(self.winner));
        if let Some(why) = lost {
            return Resolution::superseded(write.clone(), why);
        }
        let mut resolution = self.apply(write);
        let keeps_value = keeps_value(write);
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
        let operation = self.operation;
        let forgets_strong = self.arbitration.planted.is(Planted::StrongTimeForgotten);
        self.note(|mark, at| {
            if !keeps_value {
                // This write beat the newest write of each element. So the newest strong write of
                // any of them now counts for all.
                *mark = KeyHistory { resolved_at: mark.resolved_at, ..KeyHistory::new(mark.strong) };
                if forgets_strong {
                    *mark = KeyHistory::default();
                }
            }
            mark.whole_winner = Some(Winner::of(operation, at));
        });
        resolution
    }

    fn add(mut self) -> Resolution {
        let write = &self.operation.write;
        let resolution = self.apply(write);
        if resolution.reply.is_error() {
            return resolution.refused(write);
        }
        self.note(|_, _| ());
        resolution
    }

    /// Whether each of these elements is there.
    fn present(&self, names: &[&Bytes]) -> Vec<bool> {
        names.iter().map(|name| is_there(self.state, self.key, name)).collect()
    }

    /// Applies the write and records it in each element's mark. With `puts_in` it counts as an add
    /// of the element, and with `wins` as the newest assignment.
    fn write_elements(mut self, write: &Write, names: &[&Bytes], puts_in: bool, wins: bool) -> Resolution {
        let present = self.present(names);
        let resolution = self.apply(write);
        if resolution.reply.is_error() {
            return resolution.refused(&self.operation.write);
        }
        let (operation, gc_floor) = (self.operation, self.arbitration.gc_floor);
        // The write that added the element may have been forgotten. If only the hint were recorded,
        // a later removal by its holder would count as having observed everything.
        let unknown = if self.is_hint() { gc_floor } else { Timestamp::ZERO };
        self.note(|mark, at| {
            for (&name, present) in names.iter().zip(present) {
                let mut element = mark.elements.take(name).unwrap_or_default();
                // An element without a mark counts as added by a strong write.
                if present && element.adds.is_empty() {
                    element.strong = element.strong.max(mark.whole).max(unknown);
                }
                if puts_in {
                    element.added(operation.dot, at);
                }
                if wins {
                    newest(&mut element.winner, operation, at);
                }
                mark.elements.put(name, element);
                mark.elements.forget_some(name, gc_floor);
            }
        });
        resolution
    }

    fn add_elements(self, members: &[&Bytes]) -> Resolution {
        let write = &self.operation.write;
        self.write_elements(write, members, true, false)
    }

    fn add_to_element(self, element: &Bytes) -> Resolution {
        let write = &self.operation.write;
        self.write_elements(write, &[element], matches!(write, Write::SortedSet(_)), true)
    }

    /// Why an assignment to an element is superseded.
    fn element_loses(&self, name: &[u8]) -> Option<SupersedeReason> {
        let Some(mark) = self.mark() else { return self.unseen(self.base) };
        if self.is_hint() {
            // Marks of elements are forgotten one by one. The gc floor that makes up for that does
            // not hold for hints, so a hint must beat the newest write of any element.
            return self.unseen(mark.strong).or_else(|| self.newer(mark.winner));
        }
        let element = mark.elements.get(name);
        let strong = element.map_or(mark.whole, |element| element.strong.max(mark.whole));
        self.unseen(strong)
            .or_else(|| self.newer(mark.whole_winner))
            .or_else(|| self.newer(element.and_then(|element| element.winner)))
    }

    /// Resolves each element by itself, and applies the write to those that do not lose.
    fn assign_elements(self, names: &[&Bytes]) -> Resolution {
        let write = &self.operation.write;
        if let Some(why) = self.below_floor() {
            return Resolution::superseded(write.clone(), why);
        }
        let puts_in = matches!(write, Write::SortedSet(SortedSetWrite::Add { .. }));
        let mut why = None;
        let mut losers: BTreeSet<&[u8]> = BTreeSet::new();
        for &name in names {
            if let Some(reason) = self.element_loses(name) {
                why.get_or_insert(reason);
                losers.insert(name);
            }
        }
        let Some(why) = why else { return self.write_elements(write, names, puts_in, true) };
        let winners: Vec<&Bytes> = names.iter().copied().filter(|name| !losers.contains(&name[..])).collect();
        if winners.is_empty() {
            self.marked(Mark::ElementsLost);
            return Resolution::superseded(write.clone(), why);
        }
        self.marked(Mark::ElementsLostInPart);
        let kept = part(write, |name| !losers.contains(name));
        let lost = part(write, |name| losers.contains(name));
        let resolution = self.write_elements(&kept, &winners, puts_in, true);
        Resolution { lost: resolution.lost.or(Some((lost, why))), ..resolution }
    }

    /// Whether the origin had observed the write that added an element.
    fn observed(&self, dot: Dot, at: Timestamp) -> bool {
        let operation = self.operation;
        dot.origin == operation.dot.origin
            || dot.number <= operation.held.of(dot.origin)
            || at <= operation.seen
    }

    /// Why a removal keeps a member: the origin had not observed a write that added it.
    fn add_wins(&self, name: &[u8]) -> Option<SupersedeReason> {
        if !is_there(self.state, self.key, name) {
            return None;
        }
        if self.arbitration.planted.is(Planted::RemovalTakesUnseen) {
            return None;
        }
        let Some(element) = self.mark().and_then(|mark| mark.elements.get(name)) else {
            // At or below the gc floor, no record remains of the write that added the member.
            return self
                .unseen(self.mark().map_or(self.base, |mark| mark.whole))
                .or_else(|| if self.is_hint() { self.forgotten() } else { self.below_floor() });
        };
        let unobserved = element.adds.iter().find(|(dot, at)| !self.observed(*dot, *at));
        let newer = unobserved.map(|&(dot, at)| SupersedeReason::Newer { dot, at });
        self.unseen(element.strong).or(newer)
    }

    /// Drops from these elements' marks what the origin had observed, also for elements that stay.
    /// The next removal need not have seen it.
    fn forget_observed(&mut self, names: &[&Bytes], is_set: bool) {
        let Some(mut mark) = self.arbitration.keys.take(self.key) else { return };
        for &name in names {
            let Some(mut element) = mark.elements.take(name) else { continue };
            element.adds.retain(|(dot, at)| !self.observed(*dot, *at));
            // A late assignment of a score must still lose to the strong write. A set's member is
            // only ever added.
            if is_set && element.strong <= self.operation.seen {
                element.strong = Timestamp::ZERO;
            }
            if !is_set || element != ElementMark::default() {
                mark.elements.put(name, element);
            }
        }
        self.arbitration.keys.put(self.key, mark);
    }

    /// A removal is an effect. It removes what its origin had observed, and an unobserved add that
    /// survives is not a conflict.
    ///
    /// It counts as superseded only where a strong write or the gc floor stopped it. For keys
    /// without a history not every strong add is recorded, and below the gc floor none is.
    fn remove_elements(mut self, names: &[&Bytes]) -> Resolution {
        let write = &self.operation.write;
        let (mut stays, mut loses) = (BTreeSet::new(), BTreeSet::new());
        let mut why = None;
        for &name in names {
            let reason = self.add_wins(name);
            if reason.is_some() {
                self.marked(Mark::AddWins);
                stays.insert(&name[..]);
            }
            if let Some(reason @ (SupersedeReason::Strong(_) | SupersedeReason::Floor(_))) = reason {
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
        resolution.lost = why.map(|why| (part(write, |name| loses.contains(name)), why));
        if let Some(why) = why.filter(|_| names.iter().all(|name| loses.contains(&name[..]))) {
            return Resolution { verdict: Verdict::Superseded(why), ..resolution };
        }
        self.note(|_, _| ());
        resolution
    }
}
