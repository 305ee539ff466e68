//! Which earlier writes of its key a tentative write follows, and whether another may have been
//! forgotten. Both sets of rules ask these questions. Nothing here changes the shard.
//!
//! A write that follows a retry also follows the first attempt, whatever the time of that is.

use super::Arbitration;
use super::key_histories::{KeyHistory, Winner};
use super::overlay::Fate;
use super::parts::PartTimes;
use super::resolver::Context;
use super::retries::Retries;
use crate::filter::{Author, Dated};
use crate::origin_filters::{OriginFilters, Trace};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Operation, Stamp, SupersedeReason};
use storage::state::ShardState;

/// What the shard knew about a key before the write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    /// The key's newest strong write.
    pub(super) strong: Timestamp,
    /// The newest tentative write in its history.
    pub(super) winner: Option<Winner>,
    /// The newest one that changed the expiry.
    pub(super) expiry_winner: Option<Winner>,
    /// The commit of a first attempt whose retry the write follows, or zero.
    retried: Timestamp,
    /// When the key last got an expiry.
    pub(super) timed: Timestamp,
    /// For an absent key without a history, its slot's newest deletion: it may have been of this
    /// key. Zero for all others.
    pub(super) deleted: Timestamp,
    /// Whether earlier writes may be in the filters.
    pub(super) is_partial: bool,
    /// No write of the key that was compacted is later than this.
    pub(super) forgotten: Timestamp,
    /// The times that only the rule of parts needs.
    pub(super) parts: PartTimes,
    /// Whether a weak write has ended the claims on the expiry that the summary has.
    pub(super) have_claims_ended: bool,
    /// The newest tentative write of another origin than this write's.
    pub(super) by_others: Timestamp,
    /// Whether the filters must be read for this write.
    pub(super) reads_filters: bool,
}

impl Known {
    pub(super) fn of(
        state: &ShardState,
        arbitration: &Arbitration,
        filters: &OriginFilters,
        key: &[u8],
        operation: &Operation,
    ) -> Known {
        let origin = operation.dot.origin;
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
        let is_partial = history.provenance.coverage.is_partial;
        let forgotten = history.provenance.forgotten;
        let mut parts = history.parts.unwrap_or_else(|| arbitration.estimated_parts(history, state, key));
        if parts.deleted == PartTimes::DELETION_IN_SUMMARY {
            let deletions = filters.dated(origin, key, Trace::Deletion).map(|dated| dated.at);
            parts.deleted = deletions.fold(arbitration.flush_of(key), Timestamp::max);
        }
        let have_claims_ended = parts.expiry == PartTimes::CLAIMS_ENDED && !arbitration.has_legacy_summary();
        if have_claims_ended {
            parts.expiry = Timestamp::ZERO;
        }
        // A moved write can have claimed the expiry for a later renewal of this origin.
        let is_rival = |winner: &Winner| winner.dot.origin != origin || arbitration.has_legacy_lifetimes();
        // A range of ranks has no time that it has heard of.
        let follows_only_seen = operation.has_legacy_order() || operation.heard.time < operation.seen;
        let mut retried = None;
        if !arbitration.has_legacy_retries() && !follows_only_seen {
            retried = history.provenance.retries().and_then(|retries| retries.latest_before(operation));
            if is_partial {
                retried = retried.max(filters.retried_time(key, origin).filter(|at| *at <= operation.time));
            }
        }
        Known {
            retried: retried.unwrap_or_default(),
            have_claims_ended,
            strong: history.strong,
            winner: history.winner,
            expiry_winner: history.expiry_winner().filter(is_rival),
            timed: history.provenance.timed,
            deleted,
            is_partial,
            forgotten,
            parts,
            by_others: history.written_weakly_by_others(origin),
            reads_filters: is_partial,
        }
    }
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

    fn heard(&self) -> Timestamp {
        self.operation.seen.max(self.operation.heard.time).max(self.known.retried)
    }

    /// The write follows all commits up to this time: those that its node had seen or heard of,
    /// and if it is prompt, all up to the end of the millisecond in which it was accepted.
    pub(super) fn follows(&self) -> Timestamp {
        let operation = self.operation;
        let planted = self.arbitration.planted;
        let heard = self.heard();
        let at = if planted.is(Planted::LateWriteIsPrompt) { operation.time } else { self.place.log_time() };
        if operation.is_prompt_at(at) && !planted.is(Planted::PromptWriteLoses) {
            heard.max(Timestamp(Timestamp::from_wall_ms(operation.time.wall_ms() + 1).0 - 1))
        } else {
            heard
        }
    }

    /// Why an assignment loses to a write of the whole key that the shard no longer has a history
    /// of.
    pub(super) fn unrecorded(&self) -> Option<SupersedeReason> {
        let gc_floor = self.arbitration.gc_floor;
        let known = &self.known;
        let of_database = || self.unseen(self.arbitration.flush_of_database(self.key));
        if self.is_legacy_hint() {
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
        self.forgotten_whole().or_else(of_database)
    }

    /// Why a write other than a legacy hint loses to a write of the whole key that the shard no
    /// longer has a history of. The flushes of databases do not count.
    fn forgotten_whole(&self) -> Option<SupersedeReason> {
        self.below_floor().or_else(|| self.compacted_rival(Trace::Whole, self.operation.time))
    }

    /// Why a write loses if histories that it does not follow may have been dropped.
    pub(super) fn below_floor(&self) -> Option<SupersedeReason> {
        let gc_floor = self.arbitration.gc_floor;
        let is_below = self.follows() < gc_floor && !self.arbitration.planted.is(Planted::FloorNotEnforced);
        is_below.then_some(SupersedeReason::Floor(gc_floor))
    }

    /// Whether the key can have had a compacted write after this time.
    fn may_be_compacted_after(&self, time: Timestamp) -> bool {
        self.known.reads_filters
            && time < self.arbitration.compacted
            && self.place.has_writes_after(time)
            && !self.arbitration.planted.is(Planted::FilterNotRead)
    }

    /// The compacted writes of others that have this trace and their exact time, if that is later.
    pub(super) fn dated_after(&self, trace: Trace<'_>, time: Timestamp) -> impl Iterator<Item = Dated> {
        let origin = self.operation.dot.origin;
        let all = self.may_be_compacted_after(time).then(|| self.filters.dated(origin, self.key, trace));
        all.into_iter().flatten().filter(move |dated| dated.at > time)
    }

    /// The commit time of the latest strong write among those, or zero.
    pub(super) fn dated_strong_after(&self, trace: Trace<'_>, time: Timestamp) -> Timestamp {
        let strong = self.dated_after(trace, time).filter(|dated| dated.author == Author::Strong);
        strong.map(|dated| self.arbitration.commit_time(dated.at)).max().unwrap_or_default()
    }

    /// Whether such a write that has lost its time may be later than this.
    pub(super) fn is_undated_after(&self, trace: Trace<'_>, time: Timestamp) -> bool {
        self.may_be_compacted_after(time)
            && self.filters.may_be_undated(self.operation.dot.origin, self.key, trace, time)
    }

    /// Whether a compacted history of the key may have had such a write of others after this time.
    pub(super) fn is_in_summary(&self, trace: Trace<'_>, time: Timestamp) -> bool {
        self.dated_after(trace, time).next().is_some() || self.is_undated_after(trace, time)
    }

    /// The write follows the commits up to this time, and is newer than the weak ones among them.
    /// The rest of its millisecond may have had a newer weak write, which must still win.
    fn supersedes_up_to(&self) -> Timestamp {
        self.follows().min(self.heard().max(self.operation.time))
    }

    /// Why a write loses to a compacted write with this trace that it does not follow.
    pub(super) fn compacted(&self, trace: Trace<'_>) -> Option<SupersedeReason> {
        self.compacted_rival(trace, self.supersedes_up_to())
    }

    /// Why a write loses to a compacted write with this trace, if a weak write counts only when its
    /// time is after `weak_after`. Legacy hints have no filters, and a write that has taken effect
    /// can match only what came after it.
    pub(super) fn compacted_rival(&self, trace: Trace<'_>, weak_after: Timestamp) -> Option<SupersedeReason> {
        if self.is_legacy_hint() || self.has_taken_effect() {
            return None;
        }
        let has_rival =
            self.has_dated_rival(trace, weak_after) || self.may_miss(trace, self.supersedes_up_to());
        has_rival.then(|| self.lost_to_summary())
    }

    /// Whether there is such a write among those that still have their times.
    pub(super) fn has_dated_rival(&self, trace: Trace<'_>, weak_after: Timestamp) -> bool {
        self.dated_after(trace, self.supersedes_up_to()).any(|dated| match dated.author {
            Author::Strong => self.arbitration.commit_time(dated.at) > self.follows(),
            Author::Origin(_) | Author::Unknown => dated.at > weak_after,
        })
    }

    /// Whether an overlay replays the write although the log has applied it.
    pub(super) fn has_taken_effect(&self) -> bool {
        matches!(self.place, Context::Overlay { fate, .. } if fate != Fate::NoEffectYet)
    }

    pub(super) fn lost_to_summary(&self) -> SupersedeReason {
        self.place.reached(Mark::FilterSupersedes);
        SupersedeReason::Floor(self.arbitration.horizon())
    }

    /// Whether a filter may have a write with this trace after a time. It has only one time for
    /// many keys, but the key's version still dates all writes, unless one changed nothing.
    pub(super) fn may_miss(&self, trace: Trace<'_>, after: Timestamp) -> bool {
        let is_dated_by_version = || {
            !self.arbitration.has_legacy_order()
                && self.known.forgotten.max(self.arbitration.mixed_since) <= after
                && !self.is_in_summary(Trace::Unversioned, after)
        };
        self.is_undated_after(trace, after) && !is_dated_by_version()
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
        if self.is_legacy_hint() && strong <= self.arbitration.gc_floor {
            self.place.reached(Mark::StrongTimeUnsure);
            return Some(SupersedeReason::Floor(self.arbitration.gc_floor));
        }
        Some(SupersedeReason::Strong(strong))
    }

    pub(super) fn newer(&self, winner: Option<Winner>) -> Option<SupersedeReason> {
        self.newer_than(winner?, self.operation.stamp())
    }

    /// Why the write loses to this tentative write, if it counts as made with this stamp.
    pub(super) fn newer_than(&self, winner: Winner, stamp: Stamp) -> Option<SupersedeReason> {
        let why = winner.supersedes(stamp)?;
        if self.follows_retry_of(&winner) { None } else { Some(why) }
    }

    pub(super) fn follows_retry_of(&self, winner: &Winner) -> bool {
        self.retries().is_some_and(|retries| retries.is_followed_by(self.operation, winner.dot, winner.at))
    }

    pub(super) fn retries(&self) -> Option<&Retries> {
        self.history()?.provenance.retries()
    }
}

/// Whether a write that `follows` the commits up to a time also follows the write with this dot,
/// which was resolved `at` a time. `retries` are those of its key.
pub(super) fn has_observed(
    operation: &Operation,
    follows: Timestamp,
    retries: Option<&Retries>,
    dot: Dot,
    at: Timestamp,
) -> bool {
    dot.origin == operation.dot.origin
        || dot.number <= operation.held.of(dot.origin)
        || at <= follows
        || retries.is_some_and(|retries| retries.is_followed_by(operation, dot, at))
}
