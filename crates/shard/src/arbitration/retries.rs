//! The retries of a key's writes that other origins have accepted.
//!
//! A client that gets no reply sends its write to another node, and continues there. The attempt
//! that it gave up can still reach the log first, and can even have the later time. The client's
//! next writes know only the retry, which has no effect. This table lets them follow the first
//! attempt too, so that they do not lose to a write that came before them in their session.
//!
//! The first attempt can be strong. A write that was made after its commit
//! follows all commits up to it, as if its node had heard the reply.
//!
//! The table belongs to the key's history, and counts toward the shard's quota with it. When
//! that is compacted, `origin_filters::attempts` keeps the links for the retries' own origins.

use super::key_histories::KeyHistory;
use super::{Arbitration, pairs};
use imbl::OrdMap;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use serde::{Deserialize, Serialize};
use storage::state::ShardState;

/// The memory of the map's first node, and of each first attempt with its retries.
const FIRST_NODE_BYTES: usize = 1_024;
const ATTEMPT_BYTES: usize = 224;

/// The attempt that has used a request ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum FirstAttempt {
    /// The log has resolved it at this time.
    Resolved(Timestamp),
    /// An overlay has applied the write with this dot.
    InOverlay(Dot),
}

/// For each first attempt, the earliest retry of each origin.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Retries(#[serde(with = "pairs")] OrdMap<FirstAttempt, Dots>);

impl Retries {
    /// Records a retry, and drops the attempts that every later write follows anyway.
    pub(super) fn note(&mut self, first: FirstAttempt, retry: Dot, gc_floor: Timestamp) {
        while self.0.get_min().is_some_and(|(oldest, _)| *oldest <= FirstAttempt::Resolved(gc_floor)) {
            self.0 = self.0.without_min().1;
        }
        let retries = self.0.entry(first).or_default();
        if retries.of(retry.origin) == 0 {
            retries.add(retry);
        }
    }

    /// Whether a write follows a retry of the write with this dot, which was resolved `at` a time.
    pub(super) fn is_followed_by(&self, operation: &Operation, dot: Dot, at: Timestamp) -> bool {
        let attempts = [FirstAttempt::Resolved(at), FirstAttempt::InOverlay(dot)];
        let mut retries = attempts.iter().filter_map(|first| self.0.get(first)).flat_map(Dots::iter);
        !operation.has_legacy_order() && retries.any(|retry| operation.comes_after(retry))
    }

    /// The commit time of the latest first attempt whose retry a write follows, among those that
    /// were committed between `seen` and the write's own time.
    pub(super) fn latest_before(&self, operation: &Operation) -> Option<Timestamp> {
        for (first, retries) in self.0.range(..=FirstAttempt::Resolved(operation.time)).rev() {
            let FirstAttempt::Resolved(at) = *first else { continue };
            if at <= operation.seen {
                break;
            }
            if retries.iter().any(|retry| operation.comes_after(retry)) {
                return Some(at);
            }
        }
        None
    }

    /// Each origin that has retried an attempt in the log, with that attempt's commit time.
    pub(super) fn resolved(&self) -> impl Iterator<Item = (Origin, Timestamp)> {
        let resolved = self.0.iter().filter_map(|(first, retries)| match *first {
            FirstAttempt::Resolved(at) => Some((at, retries)),
            FirstAttempt::InOverlay(_) => None,
        });
        resolved.flat_map(|(at, retries)| retries.iter().map(move |retry| (retry.origin, at)))
    }

    /// The memory that is allocated for it. Replicas must agree on this.
    pub(super) fn bytes(&self) -> usize {
        FIRST_NODE_BYTES + ATTEMPT_BYTES * self.0.len()
    }
}

impl Arbitration {
    /// Records that the writes which follow this retry also follow its first attempt.
    pub(super) fn note_retry(&mut self, state: &ShardState, key: &[u8], first: FirstAttempt, retry: Dot) {
        let gc_floor = self.gc_floor;
        let note = |history: &mut KeyHistory| {
            history.weak_writes().retries.get_or_insert_default().note(first, retry, gc_floor);
        };
        if !self.has_legacy_order() && self.keys.get(key).is_some_and(KeyHistory::has_weak_writes) {
            self.keys.change_in_place(key, note);
        } else if let FirstAttempt::Resolved(at) = first
            && at > gc_floor
            && !self.has_legacy_retries()
        {
            let implied = self.implied_history_with_parts(state, key);
            self.keys.update(
                key,
                || implied,
                |history| {
                    note(history);
                    if history.resolved_at < at {
                        history.advance(at, false);
                    }
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    #[test]
    fn attempts_below_the_gc_floor_are_dropped() {
        let mut retries = Retries::default();
        for number in 1..=1_000 {
            let retry = Dot { origin: Origin::first_of(NodeId(1)), number };
            let gc_floor = Timestamp(number.saturating_sub(10));
            retries.note(FirstAttempt::Resolved(Timestamp(number)), retry, gc_floor);
        }
        assert_eq!(retries.bytes(), FIRST_NODE_BYTES + 10 * ATTEMPT_BYTES);
    }
}
