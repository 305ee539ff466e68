//! Replaces the oldest histories by a summary when they exceed their quota
//! (`origin_filters::summary`).
//!
//! A key whose history is compacted keeps a flag in its item, and its next history is *partial*.
//! Only a write of such a key, or of an absent one, reads the summary.

use super::Arbitration;
use super::key_histories::{KeyHistory, Name, Winner};
use super::legacy;
use super::parts::PartTimes;
use super::retries::Retries;
use crate::filter::{Author, Subject};
use crate::origin_filters::{Fact, LegacyTrace, OriginFilters, hash_of_element};
use instruments::impossible;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use storage::state::ShardState;

impl Arbitration {
    /// Compacts the oldest history. One with many strong marks goes in several steps.
    pub(crate) fn compact_oldest(&mut self, state: &mut ShardState, filters: &mut OriginFilters) {
        if self.drop_queued() {
            return;
        }
        let key = self.keys.oldest().expect("only histories use their quota");
        let history = self.keys.get(&key).expect("it was just listed");
        reached(Mark::HistoryCompacted);
        // A busy key is never the oldest, but its old marks must not displace newer histories.
        let has_older_tier = |(_, it): &(&Name, &KeyHistory)| {
            it.elements.oldest_tier().is_some_and(|newest| newest <= history.resolved_at)
        };
        let candidates = [Some((&key, history)), self.keys.newest_queued()];
        let with_tier = candidates.into_iter().flatten().find(has_older_tier).map(|(key, _)| key.clone());
        if let Some(key) = with_tier {
            return self.compact_tier(&key, filters);
        }
        let version = state.stored(&key).map_or_else(|| state.version_of(&key), |item| item.version);
        let is_unversioned = !self.has_legacy_order() && history.last_write() > version;
        if self.has_legacy_summary() {
            legacy::leave_traces(history, &key, is_unversioned, filters);
        } else {
            note_key(history, filters.subject(&key, None), is_unversioned, filters);
            note_elements(history, &key, filters);
            for (origin, first) in history.provenance.retries().into_iter().flat_map(Retries::resolved) {
                filters.note_retried(&key, origin, first);
            }
        }
        self.compacted = self.compacted.max(history.resolved_at);
        state.change_past(&key, |past| past.with_compacted(true));
        self.forget(&key);
    }

    /// Compacts the oldest tier of a key's strong marks.
    fn compact_tier(&mut self, key: &[u8], filters: &mut OriginFilters) {
        let has_facts = !self.has_legacy_summary();
        self.keys.change_in_place(key, |history| {
            let elements = &mut history.elements;
            let overwrites =
                elements.strong.as_ref().and_then(|it| it.oldest_tier()) == elements.oldest_tier();
            let Some(tier) = elements.take_oldest_tier() else { return impossible() };
            for &(hash, at) in tier.marks.iter() {
                if has_facts {
                    note_strong_mark(filters.subject(key, Some(hash)), at, overwrites, filters);
                } else {
                    filters.forget(key, LegacyTrace::StrongElement(hash), &|_| at);
                }
            }
            history.provenance.coverage.is_partial = true;
            history.provenance.forgotten = history.provenance.forgotten.max(tier.newest);
            self.compacted = self.compacted.max(tier.newest);
        });
    }
}

fn note_key(history: &KeyHistory, subject: Subject, is_unversioned: bool, filters: &mut OriginFilters) {
    let unattributed = history.unattributed();
    let strong = history.strong.max(unattributed);
    filters.note(subject, Fact::Value, Author::Strong, history.whole.max(unattributed));
    note_winner(subject, Fact::Value, history.whole_winner, filters);
    filters.note(subject, Fact::Timed, Author::Strong, history.provenance.timed);
    // The legacy rules do not record which parts a write had.
    let mut expiry = history.parts.map_or(history.last_write(), |parts| parts.expiry);
    let opaque = history.parts.map_or(history.last_write(), |parts| parts.opaque);
    if expiry == PartTimes::CLAIMS_ENDED {
        filters.retract(subject, Fact::Expiry);
        expiry = Timestamp::ZERO;
    }
    filters.note(subject, Fact::Expiry, Author::Strong, expiry.max(unattributed));
    note_winner(subject, Fact::Expiry, history.expiry_winner(), filters);
    filters.note(subject, Fact::Overwrite, Author::Strong, opaque);
    let deleted = history.parts.map_or(Timestamp::ZERO, |parts| parts.deleted);
    if deleted != PartTimes::DELETION_IN_SUMMARY {
        filters.retract(subject, Fact::Deletion);
        filters.note(subject, Fact::Deletion, Author::Strong, deleted);
    }
    for (author, at) in history.weak_authors().chain([(Author::Strong, strong)]) {
        filters.note(subject, Fact::Write, author, at);
        if is_unversioned {
            filters.note(subject, Fact::Unversioned, author, at);
        }
    }
    for (origin, at) in history.removers() {
        filters.note(subject, Fact::Removal, Author::Origin(origin), at);
    }
}

fn note_elements(history: &KeyHistory, key: &[u8], filters: &mut OriginFilters) {
    let elements = &history.elements;
    for (marks, overwrites) in [(&elements.strong, true), (&elements.changed, false)] {
        for &(hash, at) in marks.iter().flat_map(|marks| marks.iter()) {
            note_strong_mark(filters.subject(key, Some(hash)), at, overwrites, filters);
        }
    }
    for (name, mark) in elements.iter() {
        let subject = filters.subject(key, Some(hash_of_element(name, filters.seed())));
        let detail = mark.detail();
        filters.note(subject, Fact::Value, Author::Strong, mark.strong.max(detail.added));
        filters.note(subject, Fact::Overwrite, Author::Strong, detail.overwritten);
        note_winner(subject, Fact::Value, mark.winner, filters);
        note_winner(subject, Fact::Overwrite, detail.overwriter, filters);
        for (dot, at) in &mark.adds {
            filters.note_addition(subject, *dot, *at);
        }
    }
}

fn note_strong_mark(subject: Subject, at: Timestamp, overwrites: bool, filters: &mut OriginFilters) {
    filters.note(subject, Fact::Value, Author::Strong, at);
    if overwrites {
        filters.note(subject, Fact::Overwrite, Author::Strong, at);
    }
}

/// A winner competes by its stamp, however late it was resolved. The fact has the next timestamp,
/// so that the winner also keeps a tie.
fn note_winner(subject: Subject, fact: Fact, winner: Option<Winner>, filters: &mut OriginFilters) {
    if let Some(winner) = winner {
        let at = winner.at.min(Timestamp(winner.time.0.saturating_add(1)));
        filters.note(subject, fact, Author::Origin(winner.dot.origin), at);
    }
}
