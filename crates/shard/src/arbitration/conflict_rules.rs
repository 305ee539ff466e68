//! The reasons why a tentative write, or a part of it, loses. Nothing here changes the shard.
//!
//! * An effect never loses.
//! * An assignment loses to a strong write that it does not follow, to a newer tentative write, and
//!   to whatever may be either of them and was forgotten.
//! * A removal spares what was added by a write that it does not follow.
//! * A write that follows a retry also follows the first attempt, whatever the time of that is.
//!
//! A hint of protocol 14 or earlier is *blind*: it follows nothing, and no promise has waited for
//! it. So it loses to anything that may have been forgotten.

use super::Arbitration;
use super::elements::is_there;
use super::key_histories::{KeyHistory, Winner};
use super::retries::Retries;
use super::rules::Context;
use crate::origin_filters::{OriginFilters, Trace};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::ops::{WeakSemantics, Write};
use proto::tentative::{Dot, Operation, Stamp, SupersedeReason};
use storage::state::ShardState;

/// What the shard knew about a key before the write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    /// The key's newest strong write.
    pub(super) strong: Timestamp,
    /// The newest tentative write in its history.
    winner: Option<Winner>,
    /// The newest one that changed the expiry.
    pub(super) expiry_winner: Option<Winner>,
    /// For an absent key without a history, its slot's newest deletion: it may have been of this
    /// key. Zero for all others.
    pub(super) deleted: Timestamp,
    /// Whether earlier writes may be in the filters.
    pub(super) is_partial: bool,
    /// No write of the key that was compacted is later than this.
    pub(super) forgotten: Timestamp,
    /// Whether the filters must be read for this write.
    pub(super) reads_filters: bool,
}

impl Known {
    pub(super) fn of(state: &ShardState, arbitration: &Arbitration, key: &[u8]) -> Known {
        let (implied, mut deleted);
        deleted = Timestamp::ZERO;
        let history = match arbitration.keys.get(key) {
            Some(history) => history,
            None => {
                implied = arbitration.implied_history(state, key);
                if state.get(key).is_none() {
                    deleted = state.version_of(key);
                }
                &implied
            }
        };
        let is_partial = history.later.coverage.is_partial;
        let forgotten = history.later.forgotten;
        Known {
            strong: history.strong,
            winner: history.winner,
            expiry_winner: history.expiry_winner(),
            deleted,
            is_partial,
            forgotten,
            reads_filters: is_partial,
        }
    }
}

/// Why a write loses, and whether nothing of it remains.
#[derive(Clone, Copy, Debug)]
pub(super) struct Supersession {
    pub(super) why: SupersedeReason,
    pub(super) is_whole: bool,
}

/// One write, and the state against which it is checked.
pub(super) struct Contest<'a> {
    pub(super) state: &'a ShardState,
    pub(super) arbitration: &'a Arbitration,
    pub(super) filters: &'a OriginFilters,
    pub(super) place: Context,
    pub(super) operation: &'a Operation,
    pub(super) key: &'a Bytes,
    pub(super) known: Known,
}

impl Contest<'_> {
    pub(super) fn history(&self) -> Option<&KeyHistory> {
        self.arbitration.keys.get(self.key)
    }

    pub(super) fn is_blind_hint(&self) -> bool {
        self.operation.dot.origin.is_hints() && self.operation.heard().is_none()
    }

    fn heard(&self) -> Timestamp {
        self.operation.seen.max(self.operation.heard().unwrap_or_default().time)
    }

    /// The write follows all commits up to this time: those that its node had seen or heard of,
    /// and if it is prompt, all up to the end of the millisecond in which it was accepted.
    pub(super) fn follows(&self) -> Timestamp {
        let operation = self.operation;
        let planted = self.arbitration.planted;
        let heard = self.heard();
        let at = if planted.is(Planted::LateWriteIsPrompt) { operation.time } else { self.place.log_time() };
        match operation.is_prompt_at(at) && !planted.is(Planted::PromptWriteLoses) {
            true => heard.max(Timestamp(Timestamp::from_wall_ms(operation.time.wall_ms() + 1).0 - 1)),
            false => heard,
        }
    }

    /// Why an assignment loses to a write of the whole key that the shard no longer has a history
    /// of.
    pub(super) fn unrecorded(&self) -> Option<SupersedeReason> {
        let gc_floor = self.arbitration.gc_floor;
        let known = &self.known;
        let of_database = || self.unseen(self.arbitration.flush_of_database(self.key));
        if self.is_blind_hint() {
            // A present key without a history counts as written strongly, and the histories that
            // are kept are compared elsewhere. So only a forgotten deletion or a compacted write
            // could be undone.
            let forgotten = known.deleted.max(known.forgotten);
            if forgotten == Timestamp::ZERO {
                return of_database();
            }
            self.place.reached(Mark::HintBelowForgottenDeletion);
            return Some(SupersedeReason::Floor(gc_floor.max(forgotten)));
        }
        let is_below = self.follows() < gc_floor && !self.arbitration.planted.is(Planted::FloorNotEnforced);
        is_below
            .then_some(SupersedeReason::Floor(gc_floor))
            .or_else(|| self.compacted(&[Trace::Whole]))
            .or_else(of_database)
    }

    /// Whether a compacted history of the key may have had such a write of others after `seen`.
    pub(super) fn is_in_filter(&self, traces: &[Trace<'_>], seen: Timestamp) -> bool {
        self.known.reads_filters
            && seen < self.arbitration.compacted
            && self.place.has_writes_after(seen)
            && !self.arbitration.planted.is(Planted::FilterNotRead)
            && self.filters.may_be_written(self.operation.dot.origin, self.key, traces, seen)
    }

    /// Why a write loses to such a compacted write. Blind hints have no filters, and a write that
    /// has taken effect can match only what came after it.
    fn compacted(&self, traces: &[Trace<'_>]) -> Option<SupersedeReason> {
        if self.is_blind_hint() || matches!(self.place, Context::Overlay { took_effect: true, .. }) {
            return None;
        }
        // The rest of its millisecond may have had a newer weak write, which must still win.
        let follows = self.follows().min(self.heard().max(self.operation.time));
        (self.is_in_filter(traces, follows) && !self.follows_compacted(follows)).then(|| {
            self.place.reached(Mark::FilterSupersedes);
            SupersedeReason::Floor(self.arbitration.horizon())
        })
    }

    /// Whether the write follows all compacted writes of its key. A filter has only one time for
    /// many keys, but the key's version has dated them, unless one changed nothing.
    fn follows_compacted(&self, follows: Timestamp) -> bool {
        self.arbitration.mixes_levels()
            && self.known.forgotten.max(self.arbitration.mixed_since) <= follows
            && !self.is_in_filter(&[Trace::Undated], follows)
    }

    /// Why a write loses if it does not follow the strong write at this time.
    pub(super) fn unseen(&self, strong: Timestamp) -> Option<SupersedeReason> {
        let is_overlay = matches!(self.place, Context::Overlay { .. });
        let follows = self.follows();
        if strong <= follows
            || self.arbitration.commit_time(strong) <= follows
            || is_overlay && self.arbitration.planted.is(Planted::OverlayByOtherRules)
        {
            return None;
        }
        // A version at or below the gc floor may also be that of a tentative write whose history
        // was dropped.
        if self.is_blind_hint() && strong <= self.arbitration.gc_floor {
            self.place.reached(Mark::StrongTimeUnsure);
            return Some(SupersedeReason::Floor(self.arbitration.gc_floor));
        }
        Some(SupersedeReason::Strong(strong))
    }

    fn newer(&self, winner: Option<Winner>) -> Option<SupersedeReason> {
        self.newer_than(winner?, self.operation.stamp())
    }

    /// Why the write loses to this tentative write, if it counts as made with this stamp.
    pub(super) fn newer_than(&self, winner: Winner, stamp: Stamp) -> Option<SupersedeReason> {
        winner.supersedes(stamp).filter(|_| !self.follows_retry_of(&winner))
    }

    /// The newer write that this one beats by following its retry. It must stay on record, so that
    /// whatever would have lost to it does not win now.
    pub(super) fn overtaken_attempt(&self) -> Option<Winner> {
        let winners = [self.known.winner, self.known.expiry_winner].into_iter().flatten();
        let newer = winners.filter(|winner| winner.supersedes(self.operation.stamp()).is_some());
        newer.filter(|winner| self.follows_retry_of(winner)).max_by_key(|winner| (winner.time, winner.dot))
    }

    fn follows_retry_of(&self, winner: &Winner) -> bool {
        self.retries().is_some_and(|retries| retries.is_followed_by(self.operation, winner.dot, winner.at))
    }

    fn retries(&self) -> Option<&Retries> {
        self.history()?.later.retries()
    }

    /// Why a write of the whole key loses to a strong write.
    pub(super) fn strong_wins(&self) -> Option<SupersedeReason> {
        self.unrecorded()
            .or_else(|| self.compacted(&[Trace::Part]))
            .or_else(|| self.unseen(self.known.strong))
    }

    /// Why an assignment of the whole key loses.
    pub(super) fn key_loses(&self) -> Option<SupersedeReason> {
        self.strong_wins().or_else(|| self.newer(self.known.winner))
    }

    /// Why a write of an element loses. Unless it `yields_to_newer`, only a strong write can win.
    pub(super) fn element_loses(&self, name: &[u8], yields_to_newer: bool) -> Option<SupersedeReason> {
        let traces = [Trace::StrongElement(name), Trace::WeakElement(name)];
        self.recorded_rival(name, yields_to_newer)
            .or_else(|| self.compacted(&traces[..1 + usize::from(yields_to_newer)]))
    }

    fn recorded_rival(&self, name: &[u8], yields_to_newer: bool) -> Option<SupersedeReason> {
        let Some(history) = self.history() else { return self.unseen(self.known.strong) };
        let newer = |winner| self.newer(winner).filter(|_| yields_to_newer);
        if self.is_blind_hint() {
            // Marks of elements are forgotten one by one. The gc floor that makes up for that does
            // not hold for hints, so a hint must beat the newest write of any element.
            return self.unseen(history.strong).or_else(|| newer(history.winner));
        }
        let element = history.elements.get(name);
        let strong = element.as_ref().map_or(history.whole, |element| element.strong.max(history.whole));
        self.unseen(strong)
            .or_else(|| newer(history.whole_winner))
            .or_else(|| newer(element.and_then(|element| element.winner)))
    }

    /// Why a removal keeps a member: the origin had not observed a write that added it.
    pub(super) fn add_wins(&self, name: &[u8]) -> Option<SupersedeReason> {
        if !is_there(self.state, self.key, name) || self.arbitration.planted.is(Planted::RemovalTakesUnseen) {
            return None;
        }
        let compacted =
            || self.compacted(&[Trace::Whole, Trace::StrongElement(name), Trace::WeakElement(name)]);
        let Some(element) = self.history().and_then(|history| history.elements.get(name)) else {
            // No record remains of the write that added the member.
            let horizon = self.arbitration.horizon();
            let forgotten = || match self.is_blind_hint() {
                true => (horizon > Timestamp::ZERO).then_some(SupersedeReason::Floor(horizon)),
                false => self.unrecorded().or_else(compacted),
            };
            return self.unseen(self.history().map_or(self.known.strong, |it| it.whole)).or_else(forgotten);
        };
        let follows = self.follows();
        let retries = self.retries();
        let unobserved =
            element.adds.iter().find(|add| !has_observed(self.operation, follows, retries, **add));
        let newer = unobserved.map(|&(dot, at)| SupersedeReason::Newer { dot, at });
        let of_hint = || {
            (self.is_blind_hint() && self.known.forgotten > Timestamp::ZERO)
                .then(|| self.unrecorded())
                .flatten()
        };
        self.unseen(element.strong).or(newer).or_else(compacted).or_else(of_hint)
    }

    /// Whether a write would lose now, in whole or in part.
    pub(super) fn supersession_of(&self, write: &Write) -> Option<Supersession> {
        let whole = |why| Supersession { why, is_whole: true };
        let of_elements = |names: &[&Bytes], loses: &dyn Fn(&[u8]) -> Option<SupersedeReason>| {
            let why = names.iter().find_map(|name| loses(name))?;
            Some(Supersession { why, is_whole: names.iter().all(|name| loses(name).is_some()) })
        };
        let assigned = |names: &[&Bytes], yields_to_newer| {
            let of_each = || of_elements(names, &|name| self.element_loses(name, yields_to_newer));
            self.unrecorded().map(whole).or_else(of_each)
        };
        match write.weak_semantics()? {
            WeakSemantics::Assigns => self.key_loses().map(whole),
            WeakSemantics::Caps => self.strong_wins().map(whole),
            WeakSemantics::AssignsElements(names) => assigned(&names, true),
            WeakSemantics::ImprovesElements(names) => assigned(&names, false),
            WeakSemantics::RemovesElements(names) => {
                of_elements(&names, &|name| self.add_wins(name).filter(is_conflict))
            }
            WeakSemantics::Adds | WeakSemantics::AddsElements(_) | WeakSemantics::AddsToElement(_) => None,
        }
    }
}

/// Whether a removal that spares a member for this reason counts as superseded. An unobserved
/// tentative add that survives is not a conflict.
pub(super) fn is_conflict(why: &SupersedeReason) -> bool {
    matches!(why, SupersedeReason::Strong(_) | SupersedeReason::Floor(_))
}

/// Whether a write that `follows` the commits up to a time also follows the write with this dot,
/// which was resolved `at` a time. `retries` are those of its key.
pub(super) fn has_observed(
    operation: &Operation,
    follows: Timestamp,
    retries: Option<&Retries>,
    (dot, at): (Dot, Timestamp),
) -> bool {
    dot.origin == operation.dot.origin
        || dot.number <= operation.held.of(dot.origin)
        || at <= follows
        || retries.is_some_and(|retries| retries.is_followed_by(operation, dot, at))
}
