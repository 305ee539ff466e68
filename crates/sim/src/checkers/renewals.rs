//! What a renewal of a shared key found is in the committed value afterwards, unless it had expired
//! before its origin renewed it.
//!
//! A conflict record takes its place only in the cases that the manual names. These values are all
//! small, so the failure of their origin is not among them.

use super::excuses::Excuse;
use super::lifetimes::Lifetimes;
use super::records::Records;
use super::resolved::Resolved;
use crate::runner::verdict::Failure;
use crate::workload::offline::elements::Element;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::tentative::Dot;

/// An acknowledged renewal of a key from which nothing is removed.
pub(crate) struct Renewal {
    pub(crate) key: Bytes,
    pub(crate) dot: Dot,
    pub(crate) found: Vec<Element>,
    /// No wall clock was later when its origin learned the verdict.
    pub(crate) resolved_by_ms: u64,
    /// Whether its origin had lost its replica by then.
    pub(crate) lost_replica: bool,
}

impl Renewal {
    /// Checks it after quiescence.
    pub(crate) fn check(&self, lifetimes: &Lifetimes, records: &Records) -> Result<(), Failure> {
        let Renewal { key, dot, found, resolved_by_ms, lost_replica } = self;
        if Excuse::MissedEntry.applies(lifetimes.is_incomplete) {
            return Ok(());
        }
        let Some(resolved) = lifetimes.resolved(*dot) else { return Ok(()) };
        // An origin can show a value that has expired by an expiry of which it did not know, or
        // whose renewals have expired before the log had them.
        let was_in_time = |it: &&Resolved| it.renewed_until_ms.is_none_or(|ms| ms > it.at.wall_ms());
        let is_renewed_before = |end_ms: u64| {
            let own = lifetimes.writes_of(key).filter(|it| it.sets_expiry && it.dot.origin == dot.origin);
            own.filter(was_in_time).any(|it| it.time_ms < end_ms && end_ms <= it.at.wall_ms())
        };
        let had_ended = |end_ms: u64| end_ms <= resolved.time_ms && !is_renewed_before(end_ms);
        let last = |element: &Element| lifetimes.last_present(key, *element);
        let (ended, lost): (Vec<Element>, Vec<Element>) = found
            .iter()
            .filter(|it| last(it).0 < resolved.at)
            .partition(|it| last(it).1.is_some_and(had_ended));
        Excuse::UnseenExpiry.applies(!ended.is_empty());
        let has_expired = resolved.renewed_until_ms.is_some_and(|until_ms| until_ms <= *resolved_by_ms);
        if Excuse::RenewalExpired.applies(!lost.is_empty() && has_expired) || lost.is_empty() {
            return Ok(());
        }
        let since = lost.iter().map(|it| last(it).0).min().unwrap_or_default();
        let invariant = if !lost.iter().all(|it| records.has_element(*it)) {
            let creation = lifetimes.writes_of(key).filter(|it| it.at <= resolved.at && it.creates()).last();
            let birth_ms = |it: &Resolved| it.found.map(|found| found.born_ms);
            if Excuse::PartlyRestored
                .applies(*lost_replica && creation.is_some_and(|it| birth_ms(it) == birth_ms(resolved)))
            {
                return Ok(());
            }
            let is_unseen_creation = |it: &Resolved| {
                it.creates()
                    && it.dot.origin == dot.origin
                    && it.at > resolved.seen
                    && Some(it.time_ms) == birth_ms(resolved)
            };
            if Excuse::UnseenCreation.applies(
                *lost_replica
                    && lifetimes.writes_of(key).any(is_unseen_creation)
                    && self.record_suffices(lifetimes, resolved, since),
            ) {
                return Ok(());
            }
            let is_of_other_side = |element: &Element| {
                let has_it =
                    |it: &&Resolved| it.contents.as_ref().is_some_and(|it| it.elements.contains(element));
                lifetimes
                    .writes_of(key)
                    .find(has_it)
                    .is_some_and(|it| it.dot.origin != dot.origin && it.at > resolved.seen)
            };
            if lost.iter().filter(|it| !records.has_element(**it)).all(is_of_other_side) {
                "what the other side has added to a renewed value is restored or recorded"
            } else {
                "a renewed value is restored or recorded"
            }
        } else if self.record_suffices(lifetimes, resolved, since) {
            return Ok(());
        } else {
            "a renewed value survives"
        };
        let writes = lifetimes.describe(key);
        Err(Failure::safety(invariant, format!("{dot} renewed {key:?} with the elements {lost:?}{writes}")))
    }

    /// Whether the manual allows the loss of elements that the log has not had `since` a time.
    fn record_suffices(&self, lifetimes: &Lifetimes, resolved: &Resolved, since: Timestamp) -> bool {
        let earlier = || lifetimes.writes_of(&self.key).take_while(|it| it.at <= resolved.at);
        let is_own = |it: &Resolved| it.dot.origin == self.dot.origin;
        let is_rival = |it: &Resolved| it.at > since && it.creates() && !(is_own(it) && it.found.is_some());
        // This write should have restored them.
        let first = earlier().find(|it| it.at > since && is_own(it)).unwrap_or(resolved);
        let unseen = || earlier().filter(|it| it.at > first.seen && !is_own(it));
        Excuse::KeyCreatedAgain.applies(earlier().any(is_rival))
            || Excuse::MissedRemoval.applies(unseen().any(|it| it.removes))
            || Excuse::CompactedRival.applies(
                unseen().any(|it| it.at <= resolved.compacted)
                    && earlier().any(|it| it.removes && !is_own(it)),
            )
            || Excuse::FalseMatch.applies(first.seen < first.undated)
    }
}
