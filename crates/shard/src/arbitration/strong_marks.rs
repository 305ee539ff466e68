//! The times at which strong writes last named the elements of one key.
//!
//! Every strong `HSET` adds one, and few are ever read. So a mark has only a keyed hash of the
//! name, as in the origins' filters. The newest marks are in a short list. Older ones are in sorted
//! *runs*, which copies of the history share, and which are dropped or compacted one at a time.
//!
//! Invariants: each run is sorted by hash, and is older than the next. Of the marks with one hash,
//! the latest counts; it has the time zero if the mark was removed.

use crate::origin_filters::hash_of_element;
use proto::hlc::Timestamp;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::sync::Arc;

/// This many recent marks become a run.
const MAX_RECENT_MARKS: usize = 32;
/// Runs are merged up to an eighth of all marks, within these bounds. The upper one limits the work
/// of one write.
const MERGED_MARKS: (usize, usize) = (256, 8_192);
/// The memory of an empty list, and of each mark with its share of spare room.
const LIST_BYTES: usize = 80;
const MARK_BYTES: usize = 32;

/// The hash of a name, and a commit timestamp.
type HashedMark = (u64, Timestamp);

/// The marks of consecutive writes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Run {
    pub(super) newest: Timestamp,
    pub(super) marks: Arc<[HashedMark]>,
}

impl Run {
    /// Of several marks with one hash, it keeps the first.
    fn new(mut marks: Vec<HashedMark>) -> Run {
        marks.sort_by_key(|(hash, _)| *hash);
        marks.dedup_by_key(|(hash, _)| *hash);
        Run { newest: marks.iter().map(|(_, at)| *at).max().unwrap_or_default(), marks: marks.into() }
    }

    fn get(&self, hash: u64) -> Option<&HashedMark> {
        self.marks.binary_search_by_key(&hash, |(hash, _)| *hash).ok().map(|place| &self.marks[place])
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub(super) struct StrongMarks {
    seed: u64,
    /// Each hash at most once.
    recent: SmallVec<HashedMark, 2>,
    /// `None` instead of an empty list.
    runs: Option<Arc<Vec<Run>>>,
    /// The number of marks in `runs`.
    in_runs: usize,
}

/// The seed, the recent marks, and the runs.
type Stored = (u64, Vec<HashedMark>, Vec<Vec<HashedMark>>);

impl StrongMarks {
    /// `seed` must be that of the shard's filters.
    pub(super) fn new(seed: u64) -> StrongMarks {
        StrongMarks { seed, recent: SmallVec::new(), runs: None, in_runs: 0 }
    }

    fn runs(&self) -> &[Run] {
        self.runs.as_ref().map_or(&[], |runs| runs)
    }

    /// The newest strong write of an element, if it is on record.
    pub(super) fn get(&self, name: &[u8]) -> Option<Timestamp> {
        let hash = hash_of_element(name, self.seed);
        let recent = self.recent.iter().find(|(known, _)| *known == hash);
        let (_, at) = recent.or_else(|| self.runs().iter().rev().find_map(|run| run.get(hash)))?;
        (*at > Timestamp::ZERO).then_some(*at)
    }

    /// Like `get`, and removes the mark.
    pub(super) fn take(&mut self, name: &[u8]) -> Option<Timestamp> {
        let at = self.get(name)?;
        self.put(name, Timestamp::ZERO, Timestamp::ZERO);
        Some(at)
    }

    /// Marks an element. It may drop marks that the gc floor has passed.
    #[inline]
    pub(super) fn put(&mut self, name: &[u8], at: Timestamp, gc_floor: Timestamp) {
        let hash = hash_of_element(name, self.seed);
        match self.recent.iter_mut().find(|(known, _)| *known == hash) {
            Some(mark) => mark.1 = at,
            None => self.recent.push((hash, at)),
        }
        self.forget_runs(gc_floor);
        if self.recent.len() >= MAX_RECENT_MARKS {
            self.seal();
        }
    }

    /// Drops the runs that the gc floor has passed.
    #[inline]
    pub(super) fn forget_runs(&mut self, gc_floor: Timestamp) {
        while self.oldest_run().is_some_and(|newest| newest <= gc_floor) {
            self.take_oldest_run();
        }
    }

    fn seal(&mut self) {
        let most = (self.in_runs / 8).clamp(MERGED_MARKS.0, MERGED_MARKS.1);
        let runs = Arc::make_mut(self.runs.get_or_insert_default());
        let mut marks = std::mem::take(&mut self.recent).into_vec();
        while let Some(older) =
            runs.pop_if(|run| run.marks.len() < 2 * marks.len() && run.marks.len() + marks.len() <= most)
        {
            self.in_runs -= older.marks.len();
            marks.extend_from_slice(&older.marks);
        }
        let run = Run::new(marks);
        self.in_runs += run.marks.len();
        runs.push(run);
    }

    /// The latest time in the oldest run.
    pub(super) fn oldest_run(&self) -> Option<Timestamp> {
        self.runs().first().map(|run| run.newest)
    }

    pub(super) fn take_oldest_run(&mut self) -> Option<Run> {
        let run = Arc::make_mut(self.runs.as_mut()?).remove(0);
        self.runs.take_if(|runs| runs.is_empty());
        self.in_runs -= run.marks.len();
        Some(run)
    }

    /// All marks, including some that later ones have replaced.
    pub(super) fn iter(&self) -> impl Iterator<Item = &HashedMark> {
        self.runs().iter().flat_map(|run| run.marks.iter()).chain(&self.recent)
    }

    /// The memory that is counted for them. Replicas must agree on this.
    pub(super) fn bytes(&self) -> usize {
        self.unshared_bytes() + MARK_BYTES * self.in_runs
    }

    /// The part of that which a clone does not share.
    pub(super) fn unshared_bytes(&self) -> usize {
        LIST_BYTES + MARK_BYTES * self.recent.len()
    }
}

impl From<StrongMarks> for Stored {
    fn from(marks: StrongMarks) -> Stored {
        (marks.seed, marks.recent.to_vec(), marks.runs().iter().map(|run| run.marks.to_vec()).collect())
    }
}

impl From<Stored> for StrongMarks {
    fn from((seed, recent, runs): Stored) -> StrongMarks {
        let runs: Vec<Run> = runs.into_iter().map(Run::new).collect();
        let in_runs = runs.iter().map(|run| run.marks.len()).sum();
        StrongMarks { seed, recent: recent.into(), runs: (!runs.is_empty()).then(|| Arc::new(runs)), in_runs }
    }
}

#[cfg(debug_assertions)]
impl StrongMarks {
    pub(super) fn check_invariants(&self) {
        let in_runs: usize = self.runs().iter().map(|run| run.marks.len()).sum();
        assert_eq!(self.in_runs, in_runs, "the strong marks are miscounted");
        assert!(self.runs().iter().all(|run| run.marks.is_sorted()), "a strong mark cannot be found");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn every_mark_above_the_floor_is_found_and_few_others_are_kept() {
        for names in [5, 40, 700, 100_000] {
            let mut marks = StrongMarks::new(7);
            let mut expected = BTreeMap::new();
            let name = |number: u64| (hash_of_element(&number.to_le_bytes(), 1) % names).to_le_bytes();
            for at in 1..20_000_u64 {
                let floor = Timestamp(at.saturating_sub(3_000));
                marks.put(&name(at), Timestamp(at), floor);
                expected.insert(name(at), Timestamp(at));
                let earlier = name(at - at * 7_919 % at.min(4_000));
                let (found, wanted) = match at % 9 {
                    0 => (marks.take(&earlier), expected.remove(&earlier)),
                    _ => (marks.get(&earlier), expected.get(&earlier).copied()),
                };
                assert!(
                    found == wanted || found.is_none() && wanted <= Some(floor),
                    "{names} names, at {at}"
                );
                assert!(marks.in_runs < 4_000 && marks.runs().len() < 32);
            }
            let bytes = postcard::to_vec(&marks).expect("encoding to memory cannot fail");
            assert_eq!(postcard::from_bytes(&bytes), Ok(marks));
        }
    }
}
