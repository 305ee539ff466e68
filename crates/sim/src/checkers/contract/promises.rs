//! What the contract promises about two requests of one key, given the times of the faults.

use super::steps::{Action, Scope, Step};
use crate::checkers::excuses::Excuse;
use crate::faults::timeline::{Timeline, WAIT_NS};
use crate::world::id_of;
use crate::world::schedule::{MILLISECOND, SECOND};
use proto::request::level::Level;

/// A weak write that takes longer to reach the log follows only what its node knew.
const PROMPT_NS: u64 = SECOND;
/// An isolated node has noticed its isolation after this long.
const NOTICE_NS: u64 = SECOND;
/// The resolution of the times that remain after compaction.
const COMPACTED_NS: u64 = SECOND;

/// The contract for one run, less some of its exceptions.
#[derive(Clone, Copy)]
pub(super) struct Promises<'a> {
    pub timeline: &'a Timeline,
    /// The exceptions that may be used.
    pub excuses: &'a [Excuse],
}

impl Promises<'_> {
    pub(super) fn allows(self, excuse: Excuse) -> bool {
        self.excuses.contains(&excuse)
    }

    /// Whether a request must take effect after an earlier one.
    pub(super) fn follows(self, later: &Step, earlier: &Step) -> bool {
        let has_session = |step: &Step| step.level != Level::Eventual && step.session.is_some();
        !earlier.is_weak() && !later.is_weak()
            || has_session(earlier) && has_session(later) && earlier.session == later.session
            || earlier.node == later.node && self.node_keeps_order(later, earlier)
            || self.has_spread(later, earlier)
            || !earlier.is_weak() && self.is_prompt(later, earlier)
    }

    fn node_keeps_order(self, later: &Step, earlier: &Step) -> bool {
        if self.timeline.is_healthy(earlier.sent, later.ended) {
            return true;
        }
        let is_stored_here = earlier.origin.is_some_and(|origin| origin.node == id_of(earlier.node));
        let has_one_origin = earlier.origin.is_some() && earlier.origin == later.origin;
        // Once a wait has failed, the node's requests pass the writes behind the awaited one.
        let may_have_waited = !later.is_weak()
            && (earlier.sent.after(WAIT_NS) <= later.ended
                || self.timeline.has_waited_in_vain(later.node, later.ended));
        let has_limit = !is_stored_here || later.is_script_without_keys;
        let is_excused = has_limit && self.allows(Excuse::WaitEnded) && may_have_waited
            || !is_stored_here && self.may_forget(later, earlier)
            || !is_stored_here && earlier.is_weak() && self.allows(Excuse::LastOriginLost);
        has_one_origin || !is_excused
    }

    fn may_forget(self, later: &Step, earlier: &Step) -> bool {
        self.allows(Excuse::RestartForgets)
            && self.timeline.has_restarted(later.node, earlier.sent, later.ended)
    }

    /// Whether the earlier request was in the log, and every node had learned of that.
    fn has_spread(self, later: &Step, earlier: &Step) -> bool {
        let span_ns = self.timeline.spread_ns() + self.timeline.skew_ns();
        self.timeline.was_healthy_for(span_ns, earlier.ended, later.sent)
            && !(later.is_weak() && self.may_forget(later, earlier))
    }

    /// Whether a weak write was sent to a healthy cluster after a strong one had been committed.
    fn is_prompt(self, later: &Step, earlier: &Step) -> bool {
        let timeline = self.timeline;
        let margin_ns = if self.allows(Excuse::LateWrite) { timeline.spread_ns() } else { 0 };
        let skew_ns = if self.allows(Excuse::ClockSkew) { timeline.skew_ns() } else { 0 };
        timeline.is_healthy(later.sent, later.ended.after(margin_ns))
            && earlier.ended.after(skew_ns) <= later.sent
    }

    /// Whether a write is newer than another by every clock.
    pub(super) fn is_newer(self, step: &Step, other: &Step) -> bool {
        other.is_acknowledged && other.ended.after(self.timeline.skew_ns() + 2 * MILLISECOND) < step.sent
    }

    /// Whether a partition kept a weak write from the log until after a strong write, which its
    /// node cannot have known.
    pub(super) fn is_cut_off_from(self, weak: &Step, strong: &Step) -> bool {
        let from = weak.sent.min(strong.sent);
        let to = weak.ended.max(strong.ended);
        let has_effect = match strong.action.scope() {
            Scope::Nothing => false,
            Scope::Expiry => !strong.found_nothing,
            Scope::Key | Scope::Element(_) => true,
        };
        let is_conditional = matches!(weak.action, Action::Renew(_) | Action::ExpireIfPermanent(_));
        weak.is_weak()
            && !(is_conditional && weak.found_nothing)
            && !strong.is_weak()
            && has_effect
            && weak.is_acknowledged
            && strong.is_acknowledged
            && self.timeline.isolation(weak.node, from, to).is_some_and(|cut| {
                cut.start.after(NOTICE_NS) < weak.sent
                    || weak.ended.after(PROMPT_NS + self.timeline.skew_ns()) < cut.end
            })
    }

    /// Whether a weak write may lose to a write of others whose exact time a shard has given up.
    pub(super) fn may_match_falsely(self, weak: &Step, other: &Step) -> bool {
        let timeline = self.timeline;
        let spread_ns = self.timeline.spread_ns();
        let overlaps = match (weak.action.scope(), other.action.scope()) {
            (Scope::Element(_), _) => weak.competes_with(other),
            (_, theirs) => theirs != Scope::Nothing && !weak.action.is_effect(),
        };
        timeline.has_undated_writes()
            && self.allows(Excuse::FalseMatch)
            && overlaps
            && (other.origin.is_none() || other.origin != weak.origin)
            && !timeline.was_healthy_for(COMPACTED_NS + spread_ns, other.ended, weak.sent)
    }
}
