//! The reasons why a tentative write of protocol 15 or earlier loses, in whole or in part.
//!
//! * An effect never loses.
//! * An assignment loses to a strong write that it does not follow, to a newer tentative write, and
//!   to whatever may be either of them and was forgotten.
//! * A removal spares what was added by a write that it does not follow.

use crate::arbitration::contest::{Contest, has_observed};
use crate::arbitration::elements::is_there;
use crate::arbitration::key_histories::Winner;
use crate::origin_filters::Trace;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::tentative::SupersedeReason;
use proto::ops::{WeakSemantics, Write};

/// Why a write loses, and whether nothing of it remains.
#[derive(Clone, Copy, Debug)]
pub(super) struct Supersession {
    pub(super) why: SupersedeReason,
    pub(super) is_whole: bool,
}

impl Contest<'_> {
    /// A hint of protocol 14 or earlier is *blind*: it follows nothing, and no promise has waited
    /// for it. So it loses to anything that may have been forgotten.
    #[inline]
    pub(in crate::arbitration) fn is_legacy_hint(&self) -> bool {
        self.operation.dot.origin.is_hints() && self.operation.has_legacy_order()
    }

    /// The newer write that this one beats by following its retry. It must stay on record, so that
    /// whatever would have lost to it does not win now.
    pub(super) fn overtaken_attempt(&self) -> Option<Winner> {
        let winners = [self.known.winner, self.known.expiry_winner].into_iter().flatten();
        let newer = winners.filter(|winner| winner.supersedes(self.operation.stamp()).is_some());
        newer.filter(|winner| self.follows_retry_of(winner)).max_by_key(|winner| (winner.time, winner.dot))
    }

    /// Why a write of the whole key loses to a strong write.
    pub(super) fn strong_wins(&self) -> Option<SupersedeReason> {
        self.unrecorded().or_else(|| self.compacted(Trace::Part)).or_else(|| self.unseen(self.known.strong))
    }

    /// Why an assignment of the whole key loses.
    pub(super) fn key_loses(&self) -> Option<SupersedeReason> {
        self.strong_wins().or_else(|| self.newer(self.known.winner))
    }

    /// Why a write of an element loses. Unless it `yields_to_newer`, only a strong write can win.
    pub(super) fn element_loses(&self, name: &[u8], yields_to_newer: bool) -> Option<SupersedeReason> {
        let trace = if yields_to_newer { Trace::Element(name) } else { Trace::StrongElement(name) };
        self.recorded_rival(name, yields_to_newer).or_else(|| self.compacted(trace))
    }

    fn recorded_rival(&self, name: &[u8], yields_to_newer: bool) -> Option<SupersedeReason> {
        let Some(history) = self.history() else { return self.unseen(self.known.strong) };
        let newer = |winner| if yields_to_newer { self.newer(winner) } else { None };
        if self.is_legacy_hint() {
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
        let compacted = || self.compacted(Trace::Whole).or_else(|| self.compacted(Trace::Element(name)));
        let Some(element) = self.history().and_then(|history| history.elements.get(name)) else {
            // No record remains of the write that added the member.
            let horizon = self.arbitration.horizon();
            let forgotten = || {
                if self.is_legacy_hint() {
                    (horizon > Timestamp::ZERO).then_some(SupersedeReason::Floor(horizon))
                } else {
                    self.unrecorded().or_else(compacted)
                }
            };
            return self.unseen(self.history().map_or(self.known.strong, |it| it.whole)).or_else(forgotten);
        };
        let follows = self.follows();
        let retries = self.retries();
        let unobserved =
            element.adds.iter().find(|&&(dot, at)| !has_observed(self.operation, follows, retries, dot, at));
        let newer = unobserved.map(|&(dot, at)| SupersedeReason::Newer { dot, at });
        let of_hint = || {
            (self.is_legacy_hint() && self.known.forgotten > Timestamp::ZERO)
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
            WeakSemantics::RemovesRange
            | WeakSemantics::Starts
            | WeakSemantics::Adds
            | WeakSemantics::AddsElements(_)
            | WeakSemantics::AddsToElement(_) => None,
        }
    }
}

/// Whether a removal that spares a member for this reason counts as superseded. An unobserved
/// tentative add that survives is not a conflict.
pub(super) fn is_conflict(why: &SupersedeReason) -> bool {
    matches!(why, SupersedeReason::Strong(_) | SupersedeReason::Floor(_))
}
