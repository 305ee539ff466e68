//! The times at which strong writes last named the elements of one key.
//!
//! Every strong `HSET` adds one, and few are ever read. So a mark has only a keyed hash of the
//! name, as in the origins' filters. The newest marks are in a short list. Older ones are in sorted
//! *tiers*, which copies of the history share, and which are dropped or compacted one at a time.
//!
//! Invariants: each tier is sorted by hash, and is older than the next. Of the marks with one hash,
//! the latest counts; it has the time zero if the mark was removed.

use crate::origin_filters::hash_of_element;
use proto::hlc::Timestamp;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::sync::Arc;

/// This many recent marks become a tier.
const MAX_RECENT_MARKS: usize = 32;
/// Tiers are merged up to an eighth of all marks, within these bounds. The upper one limits the
/// work of one write.
const MERGED_MARKS: (usize, usize) = (256, 8_192);
/// The memory of an empty list, and of each mark with its share of spare room.
const LIST_BYTES: usize = 80;
const MARK_BYTES: usize = 32;

/// The hash of a name, and a commit timestamp.
type HashedMark = (u64, Timestamp);

/// The marks of consecutive writes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Tier {
    pub(super) newest: Timestamp,
    pub(super) marks: Arc<[HashedMark]>,
}

impl Tier {
    /// Of several marks with one hash, it keeps the first.
    fn new(mut marks: Vec<HashedMark>) -> Tier {
        marks.sort_by_key(|(hash, _)| *hash);
        marks.dedup_by_key(|(hash, _)| *hash);
        Tier { newest: marks.iter().map(|(_, at)| *at).max().unwrap_or_default(), marks: marks.into() }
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
    tiers: Option<Arc<Vec<Tier>>>,
    /// The number of marks in `tiers`.
    in_tiers: usize,
}

/// The seed, the recent marks, and the tiers.
type Stored = (u64, Vec<HashedMark>, Vec<Vec<HashedMark>>);

impl StrongMarks {
    /// `seed` must be that of the shard's filters.
    pub(super) fn new(seed: u64) -> StrongMarks {
        StrongMarks { seed, recent: SmallVec::new(), tiers: None, in_tiers: 0 }
    }

    fn tiers(&self) -> &[Tier] {
        self.tiers.as_ref().map_or(&[], |tiers| tiers)
    }

    /// The newest strong write of an element, if it is on record.
    pub(super) fn get(&self, name: &[u8]) -> Option<Timestamp> {
        let hash = hash_of_element(name, self.seed);
        let recent = self.recent.iter().find(|(known, _)| *known == hash);
        let (_, at) = recent.or_else(|| self.tiers().iter().rev().find_map(|tier| tier.get(hash)))?;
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
        self.forget_tiers(gc_floor);
        if self.recent.len() >= MAX_RECENT_MARKS {
            self.seal();
        }
    }

    /// Drops the tiers that the gc floor has passed.
    #[inline]
    pub(super) fn forget_tiers(&mut self, gc_floor: Timestamp) {
        while self.oldest_tier().is_some_and(|newest| newest <= gc_floor) {
            self.take_oldest_tier();
        }
    }

    fn seal(&mut self) {
        let most = (self.in_tiers / 8).clamp(MERGED_MARKS.0, MERGED_MARKS.1);
        let tiers = Arc::make_mut(self.tiers.get_or_insert_default());
        let mut marks = std::mem::take(&mut self.recent).into_vec();
        while let Some(older) =
            tiers.pop_if(|tier| tier.marks.len() < 2 * marks.len() && tier.marks.len() + marks.len() <= most)
        {
            self.in_tiers -= older.marks.len();
            marks.extend_from_slice(&older.marks);
        }
        let tier = Tier::new(marks);
        self.in_tiers += tier.marks.len();
        tiers.push(tier);
    }

    /// The latest time in the oldest tier.
    pub(super) fn oldest_tier(&self) -> Option<Timestamp> {
        self.tiers().first().map(|tier| tier.newest)
    }

    pub(super) fn take_oldest_tier(&mut self) -> Option<Tier> {
        let tier = Arc::make_mut(self.tiers.as_mut()?).remove(0);
        self.tiers.take_if(|tiers| tiers.is_empty());
        self.in_tiers -= tier.marks.len();
        Some(tier)
    }

    /// All marks, including some that later ones have replaced.
    pub(super) fn iter(&self) -> impl Iterator<Item = &HashedMark> {
        self.tiers().iter().flat_map(|tier| tier.marks.iter()).chain(&self.recent)
    }

    /// The memory that is counted for them. Replicas must agree on this.
    pub(super) fn bytes(&self) -> usize {
        self.unshared_bytes() + MARK_BYTES * self.in_tiers
    }

    /// The part of that which a clone does not share.
    pub(super) fn unshared_bytes(&self) -> usize {
        LIST_BYTES + MARK_BYTES * self.recent.len()
    }
}

impl From<StrongMarks> for Stored {
    fn from(marks: StrongMarks) -> Stored {
        (marks.seed, marks.recent.to_vec(), marks.tiers().iter().map(|tier| tier.marks.to_vec()).collect())
    }
}

impl From<Stored> for StrongMarks {
    fn from((seed, recent, tiers): Stored) -> StrongMarks {
        let tiers: Vec<Tier> = tiers.into_iter().map(Tier::new).collect();
        let in_tiers = tiers.iter().map(|tier| tier.marks.len()).sum();
        StrongMarks {
            seed,
            recent: recent.into(),
            tiers: (!tiers.is_empty()).then(|| Arc::new(tiers)),
            in_tiers,
        }
    }
}

#[cfg(debug_assertions)]
impl StrongMarks {
    pub(super) fn check_invariants(&self) {
        let in_tiers: usize = self.tiers().iter().map(|tier| tier.marks.len()).sum();
        assert_eq!(self.in_tiers, in_tiers, "the strong marks are miscounted");
        assert!(self.tiers().iter().all(|tier| tier.marks.is_sorted()), "a strong mark cannot be found");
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
                assert!(marks.in_tiers < 4_000 && marks.tiers().len() < 32);
            }
            let bytes = postcard::to_vec(&marks).expect("encoding to memory cannot fail");
            assert_eq!(postcard::from_bytes(&bytes), Ok(marks));
        }
    }
}
