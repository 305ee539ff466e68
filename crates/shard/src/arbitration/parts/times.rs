//! What the rule of parts adds to a key's history and to the marks of its elements.
//!
//! Snapshots and journals store it after the fields of earlier releases, whose encoding is fixed.
//! A history that the legacy rules have changed last has none of it, and gets an estimate under
//! which a write loses no less than it did under those rules.

use crate::arbitration::Arbitration;
use crate::arbitration::key_histories::{ElementMark, KeyHistory, Winner, newest};
use crate::arbitration::strong_marks::StrongMarks;
use bytes::Bytes;
use proto::hlc::Timestamp;
use serde::{Deserialize, Serialize};
use storage::state::{Past, ShardState, Value};

/// The times of a key that only the rule of parts needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::arbitration) struct PartTimes {
    /// The newest strong write that has a claim on the expiry.
    pub(in crate::arbitration) expiry: Timestamp,
    /// The write that has deleted or emptied the key. Zero if the key exists or has expired.
    pub(in crate::arbitration) deleted: Timestamp,
    /// The newest write of elements that may have neither overwritten nor changed them.
    pub(in crate::arbitration) opaque: Timestamp,
}

impl PartTimes {
    /// The memory that is counted for them.
    pub(in crate::arbitration) const BYTES: usize = 32;
    /// As the value of `deleted`, this says that only the summary can tell. No write is that early.
    pub(in crate::arbitration) const DELETION_IN_SUMMARY: Timestamp = Timestamp(1);
    /// As the value of `expiry`, this says that no strong write has a claim, and that the claims in
    /// the summary have ended too.
    pub(in crate::arbitration) const CLAIMS_ENDED: Timestamp = Timestamp(1);
}

/// The times of an element that only the rule of parts needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::arbitration) struct MarkDetail {
    /// The newest strong write that has overwritten it.
    pub(in crate::arbitration) overwritten: Timestamp,
    /// The newest tentative write that has overwritten it since then.
    pub(in crate::arbitration) overwriter: Option<Winner>,
    /// The strong addition that still protects the member.
    pub(in crate::arbitration) added: Timestamp,
}

impl MarkDetail {
    /// The latest commit timestamp in it.
    pub(in crate::arbitration) fn newest(self) -> Timestamp {
        self.overwriter.map_or(self.added, |winner| winner.at.max(self.added))
    }
}

impl ElementMark {
    /// The mark of an element that only strong writes have overwritten or changed.
    pub(in crate::arbitration) fn of_strong_writes(
        overwritten: Option<Timestamp>,
        changed: Option<Timestamp>,
    ) -> Option<ElementMark> {
        let mark = ElementMark::strongly(overwritten.unwrap_or_default());
        match changed.filter(|at| *at > mark.strong) {
            Some(at) => Some(mark.changed_strongly(at)),
            None => overwritten.map(|_| mark),
        }
    }

    /// The mark after a strong write that builds on what the element had.
    pub(in crate::arbitration) fn changed_strongly(self, at: Timestamp) -> ElementMark {
        ElementMark::strongly(at).with_detail(MarkDetail { added: at, ..self.detail() })
    }

    pub(in crate::arbitration) fn detail(&self) -> MarkDetail {
        self.detail.as_deref().copied().unwrap_or_else(|| self.implied_detail())
    }

    fn implied_detail(&self) -> MarkDetail {
        MarkDetail { overwritten: self.strong, overwriter: self.winner, added: self.strong }
    }

    pub(super) fn with_detail(self, detail: MarkDetail) -> ElementMark {
        ElementMark { detail: (detail != self.implied_detail()).then(|| Box::new(detail)), ..self }
    }
}

/// Whether an item's version has written its expiry, if its key has no history. Every write of the
/// expiry alone starts a history, so only a version that began the value can have.
#[inline]
pub(super) fn has_written_expiry(version: Timestamp, past: Past) -> bool {
    past.born_ms() == version.wall_ms() && !past.is_open()
}

impl Arbitration {
    /// The last flush that has included a key.
    pub(in crate::arbitration) fn flush_of(&self, key: &[u8]) -> Timestamp {
        self.flushed.max(self.flush_of_database(key))
    }

    /// Whether the summary may have facts that a write does not follow.
    pub(super) fn may_have_facts(&self) -> bool {
        !self.has_legacy_summary() && self.compacted > self.gc_floor
    }

    /// The times of an absent key without a history.
    pub(in crate::arbitration) fn parts_of_absent(&self, key: &[u8]) -> PartTimes {
        let flushed = self.flush_of(key);
        let deleted = if self.may_have_facts() { PartTimes::DELETION_IN_SUMMARY } else { flushed };
        PartTimes { expiry: flushed, deleted, opaque: Timestamp::ZERO }
    }

    /// The times of an item without a history, unless the legacy rules have written it.
    #[inline]
    pub(in crate::arbitration) fn parts_of_version(
        &self,
        key: &[u8],
        version: Timestamp,
        past: Past,
    ) -> Option<PartTimes> {
        (!self.has_legacy_marks() && version > self.parts_since).then(|| {
            let expiry = if past.is_compacted() && past.is_open() {
                Timestamp::ZERO
            } else if !past.is_compacted() && has_written_expiry(version, past) {
                version
            } else {
                self.flush_of(key)
            };
            PartTimes { expiry, ..PartTimes::default() }
        })
    }

    /// The history that a key without one counts as having, ready to be stored.
    pub(in crate::arbitration) fn implied_history_with_parts(
        &self,
        state: &ShardState,
        key: &[u8],
    ) -> KeyHistory {
        let mut history = self.implied_history(state, key);
        history.parts = history.parts.or_else(|| Some(self.estimated_parts(&history, state, key)));
        history
    }

    /// The estimate for a history without times: each strong write counts for the expiry too.
    pub(in crate::arbitration) fn estimated_parts(
        &self,
        history: &KeyHistory,
        state: &ShardState,
        key: &[u8],
    ) -> PartTimes {
        let is_open = state.get(key).is_some_and(|item| item.past.is_open());
        let expiry = if is_open { Timestamp::ZERO } else { history.strong.max(self.flush_of(key)) };
        PartTimes { expiry, deleted: Timestamp::ZERO, opaque: history.last_write() }
    }

    /// Completes a key's history if the legacy rules have changed it last. Call this before a
    /// write.
    #[inline]
    pub(in crate::arbitration) fn adopt_parts(&mut self, state: &ShardState, key: &[u8]) {
        let Some(history) = self.keys.get(key).filter(|history| history.parts.is_none()) else { return };
        let parts = self.estimated_parts(history, state, key);
        let has_one_part = state
            .get(key)
            .is_some_and(|item| matches!(*item.value.open(), Value::String(_) | Value::List(_)));
        self.keys.change_in_place(key, |history| {
            history.parts = Some(parts);
            // Those rules have one winner for SET and DEL, and none for increments and pushes.
            if let Some(Winner { time, dot, at }) = history.whole_winner {
                newest(&mut history.weak_writes().expiry_winner, (time, dot), at);
            }
            if has_one_part {
                history.whole_winner = history.winner;
            }
        });
    }

    /// What a snapshot needs to know which parts were written.
    pub(crate) fn stored_parts(&self) -> (Timestamp, Vec<StoredParts>) {
        (self.parts_since, self.keys.iter().map(|(_, history)| StoredParts::of(history)).collect())
    }

    /// The reverse of `stored_parts`, after all other parts. Returns `false` if they do not fit.
    pub(crate) fn restore_parts(&mut self, since: Timestamp, stored: Vec<StoredParts>) -> bool {
        if self.has_legacy_marks() {
            return true;
        }
        self.parts_since = since;
        let keys: Vec<_> = self.keys.names().cloned().collect();
        let mut is_valid = keys.len() == stored.len();
        for (key, parts) in keys.iter().zip(stored) {
            self.keys.change_in_place(key, |history| is_valid &= parts.add_to(history));
        }
        is_valid
    }
}

/// The encoding of what the rule of parts has added to one history.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredParts {
    times: Option<PartTimes>,
    changed: Option<Box<StrongMarks>>,
    details: Vec<(Bytes, MarkDetail)>,
}

impl StoredParts {
    pub(in crate::arbitration) fn of(history: &KeyHistory) -> StoredParts {
        let details =
            history.elements.iter().filter_map(|(name, mark)| Some((name.clone(), **mark.detail.as_ref()?)));
        StoredParts {
            times: history.parts,
            changed: history.elements.changed.clone(),
            details: details.collect(),
        }
    }

    pub(in crate::arbitration) fn is_empty(&self) -> bool {
        self.times.is_none() && self.changed.is_none() && self.details.is_empty()
    }

    /// Returns `false` if the history lacks a mark.
    pub(in crate::arbitration) fn add_to(self, history: &mut KeyHistory) -> bool {
        let has_marks = self.details.into_iter().all(|(name, detail)| {
            let mark = history
                .elements
                .take(&name)
                .map(|mark| ElementMark { detail: Some(Box::new(detail)), ..mark });
            mark.map(|mark| history.elements.put(&name, mark)).is_some()
        });
        history.parts = self.times;
        history.elements.changed = self.changed;
        has_marks
    }
}
