//! Rule 2: the rivals of a weak write, part by part.
//!
//! A *rival* is earlier in the log, and is either a strong write that this one does not follow, or
//! a weak write with a later stamp. Whatever may have been one and was forgotten counts too. Each
//! function returns why the write would lose, if it would.

use crate::arbitration::contest::{Contest, has_observed};
use crate::arbitration::key_histories::ElementMark;
use crate::filter::{Author, Dated};
use crate::origin_filters::Trace;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::{Dot, SupersedeReason};
use std::borrow::Cow;

impl Contest<'_> {
    /// The newest strong write of the whole value.
    pub(super) fn whole(&self) -> Timestamp {
        self.history().map_or(self.known.strong, |history| history.whole)
    }

    fn mark(&self, name: &[u8]) -> Option<Cow<'_, ElementMark>> {
        self.history()?.elements.get(name)
    }

    /// A rival that has written the whole value.
    pub(super) fn rival_of_whole(&self) -> Option<SupersedeReason> {
        self.unrecorded()
            .or_else(|| self.unseen(self.whole()))
            .or_else(|| self.newer(self.history()?.whole_winner))
    }

    /// A rival that has written this element by itself.
    pub(super) fn rival_of_element(&self, name: &[u8]) -> Option<SupersedeReason> {
        self.mark(name)
            .and_then(|mark| self.unseen(mark.strong).or_else(|| self.newer(mark.winner)))
            .or_else(|| self.compacted_rival(Trace::Element(name), self.operation.time))
    }

    /// Whether a rival has overwritten this element. A match in a filter does not show that.
    pub(super) fn is_overwritten(&self, name: &[u8]) -> bool {
        let is_on_record = self.mark(name).is_some_and(|mark| {
            let detail = mark.detail();
            self.unseen(detail.overwritten).or_else(|| self.newer(detail.overwriter)).is_some()
        });
        is_on_record || self.has_dated_rival(Trace::Overwritten(name), self.operation.time)
    }

    /// A rival that has a claim on the expiry. A write whose deadline was replaced by a renewal
    /// competes with the stamp of that. If the item `is_open`, no forgotten write has a claim.
    pub(super) fn rival_of_expiry(&self, lifetime: Lifetime, is_open: bool) -> Option<SupersedeReason> {
        let stamp = self.expiry_stamp(lifetime);
        let newer = || self.newer_than(self.known.expiry_winner?, stamp);
        let rival = self.unseen(self.known.parts.expiry).or_else(newer);
        if is_open || self.known.have_claims_ended {
            return rival;
        }
        rival.or_else(|| self.below_floor()).or_else(|| self.compacted_rival(Trace::Expiry, stamp.0))
    }

    /// An addition of a present member that neither this write nor an earlier one follows (rule 4).
    pub(super) fn unfollowed_addition(&self, name: &[u8]) -> Option<SupersedeReason> {
        if self.arbitration.planted.is(Planted::RemovalTakesUnseen) {
            return None;
        }
        let named = self.history().and_then(|history| history.elements.named(name));
        let recorded = match named {
            Some(mark) => {
                let follows = self.follows();
                let weak = mark
                    .adds
                    .iter()
                    .find(|&&(dot, at)| !has_observed(self.operation, follows, self.retries(), dot, at));
                self.unseen(mark.detail().added).or(weak.map(|&(dot, at)| SupersedeReason::Newer { dot, at }))
            }
            None => self.unseen(self.strong_addition(name)).or_else(|| self.unrecorded()),
        };
        // No weak write of the whole value adds a member.
        recorded
            .or_else(|| self.compacted_rival(Trace::Whole, Timestamp(u64::MAX)))
            .or_else(|| self.compacted_rival(Trace::Element(name), Timestamp(u64::MAX)))
            .or_else(|| self.compacted_addition(name))
    }

    /// A weak addition of this member in the summary that the write does not follow.
    fn compacted_addition(&self, name: &[u8]) -> Option<SupersedeReason> {
        let trace = Trace::Addition(name);
        let is_unfollowed = |dated: Dated| match dated.author {
            Author::Origin(origin) if dated.number > 0 => {
                let dot = Dot { origin, number: dated.number };
                !has_observed(self.operation, self.follows(), self.retries(), dot, dated.at)
            }
            _ => true,
        };
        // This finds only the additions that have lost their times.
        self.compacted_rival(trace, Timestamp(u64::MAX)).or_else(|| {
            let may_lose = !self.is_legacy_hint() && !self.has_taken_effect();
            (may_lose && self.dated_after(trace, self.follows()).any(is_unfollowed))
                .then(|| self.lost_to_summary())
        })
    }

    /// The strong write that has added a present member, or zero.
    pub(super) fn strong_addition(&self, name: &[u8]) -> Timestamp {
        match self.history().and_then(|history| history.elements.named(name)) {
            Some(mark) => mark.detail().added,
            None => self.mark(name).map_or(Timestamp::ZERO, |mark| mark.strong).max(self.whole()),
        }
    }

    /// Whether the write follows all earlier writes of its key.
    pub(super) fn follows_all(&self) -> bool {
        self.known.by_others <= self.follows()
            && self.unseen(self.known.strong).is_none()
            && self.unrecorded().is_none()
            && self.compacted_rival(Trace::Part, self.follows()).is_none()
    }

    /// Whether any part of the key may have a rival.
    pub(super) fn may_have_rivals(&self) -> bool {
        let mut winners = [self.known.winner, self.known.expiry_winner].into_iter().flatten();
        !self.follows_all()
            || winners.any(|winner| winner.supersedes(self.operation.stamp()).is_some())
            || self.compacted(Trace::Part).is_some()
    }

    /// Whether a write of the whole value or of a range must be compared with each element.
    pub(super) fn compares_elements(&self) -> bool {
        self.may_have_rivals() || self.known.is_partial && self.arbitration.has_legacy_summary()
    }
}
