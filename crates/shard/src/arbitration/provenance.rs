//! The *provenance* in a key's history: whether earlier writes may be in the filters, and which
//! origins have written or removed something.
//! Compaction, the restoring of expired values and `WATCH` need it.
//!
//! Snapshots store it apart from the rest, whose encoding is that of the earlier releases.

use super::key_histories::{KeyHistory, Winner};
use super::retries::Retries;
use crate::filter::Author;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Provenance {
    pub(super) coverage: Coverage,
    /// No write in the filters that changed the key is later than this. It is zero if the key
    /// cannot have existed.
    pub(super) forgotten: Timestamp,
    /// When the key last got an expiry, other than by SET.
    pub(super) timed: Timestamp,
    weak: Option<Box<WeakWrites>>,
}

/// What a history's times stand for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredCoverage", into = "StoredCoverage")]
pub(super) struct Coverage {
    /// Whether earlier writes of the key may be in the filters.
    pub(super) is_partial: bool,
    /// Whether the writes after `modified_at` found the key absent and left it so.
    ends_unmodified: bool,
    modified_at: Timestamp,
}

/// Most histories take one byte here.
#[derive(Serialize, Deserialize)]
enum StoredCoverage {
    Complete,
    Partial,
    EndsUnmodified { is_partial: bool, modified_at: Timestamp },
}

impl From<Coverage> for StoredCoverage {
    fn from(Coverage { is_partial, ends_unmodified, modified_at }: Coverage) -> StoredCoverage {
        match (ends_unmodified, is_partial) {
            (true, _) => StoredCoverage::EndsUnmodified { is_partial, modified_at },
            (false, true) => StoredCoverage::Partial,
            (false, false) => StoredCoverage::Complete,
        }
    }
}

impl From<StoredCoverage> for Coverage {
    fn from(stored: StoredCoverage) -> Coverage {
        match stored {
            StoredCoverage::Complete => Coverage::default(),
            StoredCoverage::Partial => Coverage { is_partial: true, ..Coverage::default() },
            StoredCoverage::EndsUnmodified { is_partial, modified_at } => {
                Coverage { is_partial, ends_unmodified: true, modified_at }
            }
        }
    }
}

impl Provenance {
    /// About how much memory it owns.
    pub(super) fn heap_bytes(&self) -> usize {
        let retries = self.retries().map_or(0, Retries::bytes);
        self.weak.as_ref().map_or(0, |weak| 176 + 32 * weak.removed.len() + retries)
    }

    /// The retries of the key's writes, if it has had any.
    pub(super) fn retries(&self) -> Option<&Retries> {
        self.weak.as_ref()?.retries.as_deref()
    }

    /// Completes a history that was just deserialized.
    pub(super) fn restore_retries(&mut self, retries: Option<Retries>) {
        if let Some(weak) = &mut self.weak {
            weak.retries = retries.map(Box::new);
        }
    }
}

/// What a history knows about the tentative writes of its key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct WeakWrites {
    /// The origin of the latest one, and its commit timestamp.
    latest: Option<(Origin, Timestamp)>,
    /// The latest commit timestamp among those of the other origins.
    of_others: Timestamp,
    /// The writes up to this time were resolved before the shard had a quota. Each counts as a
    /// removal by an unknown origin.
    unattributed: Timestamp,
    /// The newest removal of each origin.
    removed: Dots,
    /// The newest write that set the expiry.
    pub(super) expiry_winner: Option<Winner>,
    /// The origin that last failed to supply a usable copy, and the birth of that value.
    supplied: Option<(Origin, u64)>,
    /// It is encoded separately.
    #[serde(skip)]
    pub(super) retries: Option<Box<Retries>>,
}

impl WeakWrites {
    /// Records a write that was resolved at this time.
    pub(super) fn note(&mut self, dot: Dot, at: Timestamp, removes: bool) {
        if let Some((_, before)) = self.latest.replace((dot.origin, at)).filter(|(of, _)| *of != dot.origin) {
            self.of_others = self.of_others.max(before);
        }
        if removes {
            self.removed.add(dot);
        }
    }
}

impl KeyHistory {
    /// Makes this the history of a key whose earlier writes may be in the filters.
    pub(super) fn with_unknown_past(mut self, is_partial: bool, forgotten: Timestamp) -> KeyHistory {
        self.provenance.coverage.is_partial = is_partial;
        self.provenance.forgotten = forgotten;
        self
    }

    /// The newest change that `WATCH` detects; zero if the history has none.
    pub(super) fn modified_at(&self) -> Timestamp {
        let Coverage { ends_unmodified, modified_at, .. } = self.provenance.coverage;
        if ends_unmodified { modified_at } else { self.resolved_at }
    }

    /// Moves the history to a change at this time. Only in a shard with a quota may a write that
    /// found the key absent and left it so count as no modification.
    pub(super) fn advance(&mut self, at: Timestamp, is_modified: bool) {
        let modified_at = if is_modified { Timestamp::ZERO } else { self.modified_at() };
        self.provenance.coverage =
            Coverage { ends_unmodified: !is_modified, modified_at, ..self.provenance.coverage };
        self.resolved_at = self.resolved_at.max(at);
    }

    /// Whether it has a record of tentative writes.
    pub(super) fn has_weak_writes(&self) -> bool {
        self.provenance.weak.is_some()
    }

    /// The record of the tentative writes, to be changed.
    pub(super) fn weak_writes(&mut self) -> &mut WeakWrites {
        let unattributed = self.unattributed();
        self.provenance
            .weak
            .get_or_insert_with(|| Box::new(WeakWrites { unattributed, ..WeakWrites::default() }))
    }

    /// The time up to which the key had tentative writes whose origins are not on record.
    pub(super) fn unattributed(&self) -> Timestamp {
        match &self.provenance.weak {
            Some(weak) => weak.unattributed,
            None => self.winner.map_or(Timestamp::ZERO, |_| self.resolved_at),
        }
    }

    /// The author and time of the latest tentative write, and the latest time of other origins.
    pub(super) fn weak_authors(&self) -> impl Iterator<Item = (Author, Timestamp)> {
        let latest = self.provenance.weak.as_ref().and_then(|weak| Some((weak.latest?, weak.of_others)));
        latest.into_iter().flat_map(|((origin, at), of_others)| {
            [(Author::Origin(origin), at), (Author::Unknown, of_others)]
        })
    }

    /// The origins that have removed something, each with a time by which it has.
    pub(super) fn removers(&self) -> impl Iterator<Item = (Origin, Timestamp)> {
        self.provenance.weak.iter().flat_map(|weak| {
            weak.removed.iter().map(|dot| match weak.latest {
                Some((origin, at)) if origin == dot.origin => (origin, at),
                _ => (dot.origin, weak.of_others),
            })
        })
    }

    /// The latest write of the key, whether or not it changed anything.
    pub(super) fn last_write(&self) -> Timestamp {
        let tentative = self.provenance.weak.as_ref().and_then(|weak| weak.latest);
        self.strong.max(self.unattributed()).max(tentative.map_or(Timestamp::ZERO, |(_, at)| at))
    }

    /// The latest write of the key that was strong, or of another origin than this.
    pub(super) fn written_by_others(&self, origin: Origin) -> Timestamp {
        self.strong.max(self.written_weakly_by_others(origin))
    }

    /// The latest write of the key that was weak, and of another origin than this.
    pub(super) fn written_weakly_by_others(&self, origin: Origin) -> Timestamp {
        let tentative = self.provenance.weak.as_ref().map_or(Timestamp::ZERO, |weak| match weak.latest {
            Some((of, at)) if of != origin => at,
            _ => weak.of_others,
        });
        self.unattributed().max(tentative)
    }

    /// The writes that a change of the expiry must beat.
    pub(super) fn expiry_winners(&self) -> [Option<Winner>; 2] {
        [self.whole_winner, self.expiry_winner()]
    }

    /// The newest tentative change of the expiry.
    pub(super) fn expiry_winner(&self) -> Option<Winner> {
        self.provenance.weak.as_ref()?.expiry_winner
    }

    /// Whether these dots omit a removal.
    pub(super) fn has_removal_outside(&self, dots: &Dots) -> bool {
        self.provenance
            .weak
            .as_ref()
            .is_some_and(|weak| weak.removed.iter().any(|dot| dot.number > dots.of(dot.origin)))
    }

    /// Records that this write's origin has no usable copy of the value that the write found.
    pub(super) fn note_supplied(&mut self, operation: &Operation) {
        self.weak_writes().supplied = value_of(operation);
    }

    /// Whether `note_supplied` was called for an earlier write of the same origin and value.
    pub(super) fn was_supplied(&self, operation: &Operation) -> bool {
        self.provenance.weak.as_ref().is_some_and(|weak| weak.supplied == value_of(operation))
    }
}

fn value_of(operation: &Operation) -> Option<(Origin, u64)> {
    operation.found().map(|found| (operation.dot.origin, found.born_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_that_leave_a_key_absent_are_no_modification_also_after_decoding() {
        let mut history = KeyHistory::strongly(Timestamp(3)).with_unknown_past(true, Timestamp(1));
        for (at, is_modified, modified_at) in [(4, false, 3), (5, false, 3), (5, true, 5), (6, false, 5)] {
            history.advance(Timestamp(at), is_modified);
            let bytes = postcard::to_vec(&history.provenance).expect("encoding to memory cannot fail");
            assert_eq!(postcard::from_bytes(&bytes), Ok(history.provenance.clone()));
            assert_eq!((history.resolved_at, history.modified_at()), (Timestamp(at), Timestamp(modified_at)));
        }
    }
}
