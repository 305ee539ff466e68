//! Drops key histories when an entry raises the gc floor.
//!
//! A history can be dropped once no assignment that had not seen it can take effect. The gc floor
//! guarantees this, because the rules supersede such an assignment. A dot is removed from a history
//! once a watermark covers it, which means that it is resolved on every shard. The latest of those
//! times is kept, first in the history and then in the key's slot.
//!
//! Histories that exceed the quota are compacted instead (`compaction`).
//!
//! To bound its cost, one entry processes a limited number of histories. The next entry continues
//! from there.

use super::Arbitration;

use instruments::impossible;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::tentative::Watermark;
use storage::state::ShardState;

/// The maximum number of histories that one gc floor entry drops, or removes dots from.
pub(super) const HISTORIES_PER_ENTRY: usize = 4_096;

impl Arbitration {
    /// Applies an entry that raises the gc floor.
    pub(crate) fn raise_floor(&mut self, gc_floor: Timestamp, watermarks: &[Watermark]) {
        self.gc_floor = self.gc_floor.max(gc_floor);
        for watermark in watermarks {
            match self.watermarks.binary_search_by_key(&watermark.origin, |known| known.origin) {
                Ok(at) if self.watermarks[at].number < watermark.number => {
                    let earlier = self.watermarks[at].at;
                    self.watermarks[at] = Watermark { at: watermark.at.max(earlier), ..*watermark };
                }
                Ok(_) => {}
                Err(at) => self.watermarks.insert(at, *watermark),
            }
        }
        let mut kept = std::mem::take(&mut self.kept);
        self.strip(&mut kept);
        self.kept = kept;
        self.fold_slots();
        self.fold_histories();
        self.drop_histories(self.gc_floor);
        self.commit_times.drop_up_to(self.gc_floor);
        for _ in 0..HISTORIES_PER_ENTRY {
            if !self.drop_queued() {
                break;
            }
        }
    }

    /// Drops the oldest queued history if the gc floor has passed it. Returns whether it has.
    pub(super) fn drop_queued(&mut self) -> bool {
        let Some((key, history)) = self.keys.pop_queued(self.gc_floor) else { return false };
        self.watched.note_dropped(&key, history.modified_at());
        true
    }

    fn fold_slots(&mut self) {
        for (slot, mut dots) in self.slots.take_dots() {
            let folded = self.strip(&mut dots);
            self.slots.join(slot, &dots, folded);
        }
    }

    fn fold_histories(&mut self) {
        let looked_at = self.keys.dotted(self.fold_from.take(), HISTORIES_PER_ENTRY);
        if looked_at.len() == HISTORIES_PER_ENTRY {
            self.fold_from = looked_at.last().map(|(at, key)| (*at, key.as_slice().to_vec().into()));
        }
        // In this case `drop_histories` reaches every history, so those that it would drop need not
        // be reinserted.
        let are_few = self.keys.len() <= HISTORIES_PER_ENTRY;
        for (_, key) in looked_at {
            let dots = &self.keys.get(&key).expect("it was just listed").dots;
            if dots.iter().all(|dot| self.fold_of(&dot).is_none()) {
                continue;
            }
            let mut history = self.keys.take(&key).expect("it was just listed");
            history.folded = self.strip(&mut history.dots).max(history.folded);
            if are_few && history.dots.is_empty() && history.resolved_at <= self.gc_floor {
                reached(Mark::KeyHistoryDropped);
                self.slots.keep(&key, &history.dots, history.folded);
                self.watched.note_dropped(&key, history.modified_at());
            } else {
                self.keys.put(&key, history);
            }
        }
    }

    /// Drops histories without dots whose last change is not later than this.
    fn drop_histories(&mut self, resolved_by: Timestamp) {
        for _ in 0..HISTORIES_PER_ENTRY {
            match self.keys.oldest_plain() {
                Some((at, key)) if at <= resolved_by => {
                    reached(Mark::KeyHistoryDropped);
                    self.forget(&key);
                }
                _ => break,
            }
        }
    }

    /// Drops one history. Its slot keeps what readers of the key depend on.
    pub(super) fn forget(&mut self, key: &[u8]) {
        let Some(history) = self.keys.take(key) else { return impossible() };
        self.slots.keep(key, &history.dots, history.folded);
        self.watched.note_dropped(key, history.modified_at());
    }

    /// The planted bug: the history of a deleted key is dropped at once.
    pub(crate) fn drop_deletions(&mut self, state: &ShardState) {
        let gone: Vec<_> = self.keys.names().filter(|key| state.get(key).is_none()).cloned().collect();
        for key in &gone {
            self.forget(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arbitration::key_histories::KeyHistory;
    use proto::ids::NodeId;
    use proto::log::tentative::{Dot, Dots, Origin};

    fn dot(node: u64, number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(node)), number }
    }

    fn mark(at: u64, dots: &[Dot]) -> KeyHistory {
        KeyHistory { dots: dots.iter().copied().collect(), ..KeyHistory::strongly(Timestamp(at)) }
    }

    #[test]
    fn a_mark_is_dropped_when_the_floor_has_passed_it_and_its_dots_are_resolved() {
        let mut arbitration = Arbitration::default();
        arbitration.keys.put(b"plain", mark(5, &[]));
        arbitration.keys.put(b"late", mark(9, &[]));
        arbitration.keys.put(b"dotted", mark(5, &[dot(1, 7), dot(2, 3)]));
        arbitration.raise_floor(Timestamp(5), &[]);
        assert!(arbitration.keys.get(b"plain").is_none());
        assert!(arbitration.keys.get(b"late").is_some() && arbitration.keys.get(b"dotted").is_some());
        let watermark = |node, number, at| Watermark {
            origin: Origin::first_of(NodeId(node)),
            number,
            at: Timestamp(at),
        };
        arbitration.raise_floor(Timestamp(5), &[watermark(1, 7, 30), watermark(2, 2, 99)]);
        let mut dots = Dots::NONE;
        let mut seen = Timestamp::ZERO;
        arbitration.join_dependencies(b"dotted", &mut dots, &mut seen);
        assert_eq!((dots.iter().collect::<Vec<_>>(), seen), (vec![dot(2, 3)], Timestamp(30)));
        arbitration.raise_floor(Timestamp(4), &[watermark(2, 4, 40)]);
        assert!(arbitration.keys.get(b"dotted").is_none());
        assert_eq!(arbitration.floor(), Timestamp(5));
        let mut dots = Dots::NONE;
        let mut seen = Timestamp::ZERO;
        arbitration.join_dependencies(b"dotted", &mut dots, &mut seen);
        assert_eq!((dots, seen), (Dots::NONE, Timestamp(99)), "its slot remembers");
        arbitration.raise_floor(Timestamp(9), &[]);
        assert!(!arbitration.wants_floor());
    }

    #[test]
    fn a_dot_that_never_folds_does_not_keep_others_from_folding() {
        let mut arbitration = Arbitration::default();
        for number in 0..HISTORIES_PER_ENTRY as u64 {
            arbitration.keys.put(format!("stuck {number}").as_bytes(), mark(number, &[dot(1, 1)]));
        }
        arbitration.keys.put(b"behind", mark(1_000_000, &[dot(2, 1)]));
        let watermark = Watermark { origin: Origin::first_of(NodeId(2)), number: 1, at: Timestamp(7) };
        arbitration.raise_floor(Timestamp(2_000_000), &[watermark]);
        arbitration.raise_floor(Timestamp(2_000_000), &[]);
        assert!(arbitration.keys.get(b"behind").is_none());
        assert_eq!(arbitration.len(), HISTORIES_PER_ENTRY);
    }

    /// Replicas of every version must keep the same histories.
    #[test]
    fn one_entry_drops_no_more_than_its_share() {
        let mut arbitration = Arbitration::default();
        for number in 0..HISTORIES_PER_ENTRY as u64 {
            arbitration.keys.put(&number.to_le_bytes(), mark(number, &[]));
        }
        arbitration.keys.put(b"newest", mark(1_000_000, &[dot(2, 1)]));
        let watermark = Watermark { origin: dot(2, 1).origin, number: 1, at: Timestamp(7) };
        arbitration.raise_floor(Timestamp(2_000_000), &[watermark]);
        assert_eq!(arbitration.keys.oldest().as_deref(), Some(&b"newest"[..]));
    }

    #[test]
    fn too_many_marks_raise_the_floor_and_the_slot_keeps_the_dots() {
        let mut arbitration = Arbitration::default();
        arbitration.keys.put(b"a", mark(5, &[dot(1, 1)]));
        arbitration.keys.put(b"b", mark(6, &[]));
        arbitration.keys.put(b"c", mark(7, &[]));
        arbitration.bound_histories_to(1);
        assert_eq!((arbitration.len(), arbitration.floor()), (1, Timestamp(7)));
        arbitration.bound_histories_to(0);
        let mut dots = Dots::NONE;
        let mut seen = Timestamp::ZERO;
        arbitration.join_dependencies(b"a", &mut dots, &mut seen);
        assert_eq!(dots.of(dot(1, 1).origin), 1);
        assert!(arbitration.wants_floor());
    }
}
