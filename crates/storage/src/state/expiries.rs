//! The expiry index of a shard: when keys expire, and which expired keys still have an item.
//!
//! A key is absent for every reader from the first log entry whose timestamp reaches its expiry.
//! Its item may remain a little longer as an *overdue* item: when many keys expire at once, they
//! are removed in small batches ([`ShardState::sweep`](super::ShardState::sweep)). No reply may
//! depend on this. The index therefore counts the overdue items per slot and tracks their newest
//! expiry, because each counts as a deletion in its slot.
//!
//! Invariants: `keys` holds the expiry of every item that has one, once per item. `overdue` counts
//! those at or before `passed_ms`, and `ahead` counts the others. In the index of an overlay, only
//! the counts are complete ([`Expiries::counts`]).

use super::compaction::Effort;
use super::expiry_pages::{Due, ExpiryPages};
use super::page_tree::Pages;
use super::{allocation, weight};
use std::collections::BTreeMap;

/// The expired items that a slot still has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Overdue {
    keys: usize,
    /// How many of them are in a numbered database.
    tagged: usize,
    latest_ms: u64,
}

/// The expiry index of a shard: when its keys expire, and which expired keys still have an item.
#[derive(Clone, Debug, Default)]
pub(super) struct Expiries {
    keys: ExpiryPages,
    overdue: BTreeMap<u16, Overdue>,
    overdue_len: usize,
    passed_ms: u64,
    /// The number of keys with a future expiry, and the sum of those expiries. This gives the mean
    /// TTL in constant time.
    ahead: (usize, u128),
}

impl Expiries {
    /// What the expiries add to the weight of their shard.
    pub(super) fn bytes(&self) -> u64 {
        self.keys.len() as u64 * weight::EXPIRY
    }

    /// The memory of the expiries, here and in the records of their keys.
    pub(super) fn allocated_bytes(&self) -> u64 {
        Expiries::allocated_bytes_for(self.keys.len())
    }

    /// The memory of this many expiries, in the index and in the records of their keys.
    pub(super) fn allocated_bytes_for(count: usize) -> u64 {
        count as u64 * (ExpiryPages::allocated_bytes_each() + allocation::in_pages(size_of::<u64>()))
    }

    /// See [`ExpiryPages::relocate`].
    pub(super) fn relocate(&mut self, index: usize, effort: &mut Effort) -> Option<usize> {
        self.keys.relocate(index, effort)
    }

    /// Adds a key.
    pub(super) fn insert(&mut self, due: Due) {
        self.keys.insert(due);
        if due.0 <= self.passed_ms {
            self.note_overdue(due);
        } else {
            self.ahead = (self.ahead.0 + 1, self.ahead.1 + u128::from(due.0));
        }
    }

    /// Returns a copy without `keys`, for an overlay. Its cost is independent of the number of
    /// expiring keys.
    pub(super) fn counts(&self) -> Expiries {
        Expiries { keys: ExpiryPages::default(), overdue: self.overdue.clone(), ..*self }
    }

    /// Like [`Expiries::counts`], as if the time had not passed this millisecond.
    pub(super) fn counts_before(&self, ms: u64) -> Expiries {
        let mut counts = self.counts();
        let ms = ms.min(self.passed_ms);
        for due in self.keys.range(self.keys.count_by(ms)..self.keys.count_by(self.passed_ms)) {
            counts.remove(due);
            counts.ahead = (counts.ahead.0 + 1, counts.ahead.1 + u128::from(due.0));
        }
        for slot in counts.overdue.values_mut() {
            slot.latest_ms = slot.latest_ms.min(ms);
        }
        Expiries { passed_ms: ms, ..counts }
    }

    /// Like [`Expiries::counts`], as if the time had reached this millisecond.
    pub(super) fn counts_after(&self, ms: u64) -> Expiries {
        let mut counts = Expiries { passed_ms: ms.max(self.passed_ms), ..self.counts() };
        for due in self.coming_by(ms) {
            counts.note_overdue(due);
            counts.ahead = (counts.ahead.0 - 1, counts.ahead.1 - u128::from(due.0));
        }
        counts
    }

    /// Removes a key that was added, here or before [`Expiries::counts`].
    pub(super) fn remove(&mut self, due: Due) {
        self.keys.remove(due);
        if due.0 > self.passed_ms {
            self.ahead = (self.ahead.0 - 1, self.ahead.1 - u128::from(due.0));
        } else if let Some(slot) = self.overdue.get_mut(&due.1) {
            self.overdue_len -= 1;
            slot.keys -= 1;
            slot.tagged -= usize::from(due.3);
            if slot.keys == 0 {
                self.overdue.remove(&due.1);
            }
        }
    }

    fn note_overdue(&mut self, due: Due) {
        let slot = self.overdue.entry(due.1).or_default();
        slot.keys += 1;
        slot.tagged += usize::from(due.3);
        slot.latest_ms = slot.latest_ms.max(due.0);
        self.overdue_len += 1;
    }

    /// Advances the time to this millisecond.
    pub(super) fn pass(&mut self, to_ms: u64) {
        let from_ms = std::mem::replace(&mut self.passed_ms, to_ms);
        if self.next_ms_after(from_ms).is_none_or(|at| at > to_ms) {
            return;
        }
        let keys = std::mem::take(&mut self.keys);
        for due in keys.range(keys.count_by(from_ms)..keys.count_by(to_ms)) {
            self.note_overdue(due);
            self.ahead = (self.ahead.0 - 1, self.ahead.1 - u128::from(due.0));
        }
        self.keys = keys;
    }

    /// The first expiry after this millisecond.
    #[inline]
    fn next_ms_after(&self, ms: u64) -> Option<u64> {
        // Nearly always no item is overdue, and the first expiry of all is the next one.
        let first = self.keys.first()?.0;
        if first > ms { Some(first) } else { self.search_after(ms) }
    }

    #[cold]
    fn search_after(&self, ms: u64) -> Option<u64> {
        self.keys.range(self.keys.count_by(ms)..usize::MAX).next().map(|due| due.0)
    }

    /// The number of keys with a future expiry, and the sum of those expiries.
    pub(super) fn ahead(&self) -> (usize, u128) {
        self.ahead
    }

    /// The earliest future expiry.
    pub(super) fn next_ms(&self) -> Option<u64> {
        self.next_ms_after(self.passed_ms)
    }

    /// How many items have an expiry up to this millisecond, counted up to `limit`.
    pub(super) fn count_by(&self, ms: u64, limit: usize) -> usize {
        self.keys.count_by(ms).min(limit)
    }

    /// The expiries up to this millisecond.
    pub(super) fn due_by(&self, ms: u64) -> impl Iterator<Item = Due> + '_ {
        self.keys.range(0..usize::MAX).take_while(move |due| due.0 <= ms)
    }

    /// How many items are overdue.
    pub(super) fn overdue_len(&self) -> usize {
        self.overdue_len
    }

    /// How many items of this slot are overdue.
    pub(super) fn overdue_len_of(&self, slot: u16) -> usize {
        self.overdue.get(&slot).map_or(0, |slot| slot.keys)
    }

    /// How many of those are in a numbered database.
    pub(super) fn overdue_tagged_len_of(&self, slot: u16) -> usize {
        self.overdue.get(&slot).map_or(0, |slot| slot.tagged)
    }

    /// The newest expiry among the overdue items of a slot.
    pub(super) fn latest_overdue_ms(&self, slot: u16) -> Option<u64> {
        if self.overdue_len == 0 { None } else { self.overdue.get(&slot).map(|slot| slot.latest_ms) }
    }

    /// The expiries that are not overdue yet and come by this millisecond, in their order.
    pub(super) fn coming_by(&self, ms: u64) -> impl Iterator<Item = Due> {
        let ahead = self.keys.range(self.keys.count_by(self.passed_ms)..usize::MAX);
        ahead.take_while(move |due| due.0 <= ms)
    }

    /// The first expiry among all overdue items.
    pub(super) fn first_overdue(&self) -> Option<Due> {
        self.keys.first().filter(|due| due.0 <= self.passed_ms)
    }

    /// Empties the index, and returns the number of expiries and their pages, to be freed later.
    pub(super) fn take(&mut self) -> (usize, Pages<()>) {
        let passed_ms = self.passed_ms;
        let keys = std::mem::replace(self, Expiries { passed_ms, ..Expiries::default() }).keys;
        (keys.len(), keys.into_pages())
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }
}

#[cfg(debug_assertions)]
impl Expiries {
    /// `rebuilt` is a new index of the shard's items.
    pub(super) fn check_invariants(&self, rebuilt: &Expiries) {
        let all = 0..usize::MAX;
        assert!(
            self.keys.range(all.clone()).eq(rebuilt.keys.range(all)),
            "the expiry index differs from the items"
        );
        assert_eq!(self.keys.first(), self.keys.range(0..1).next(), "the first expiry is outdated");
        assert!(self.ahead == rebuilt.ahead, "the future expiries are miscounted");
        assert_eq!(self.overdue_len, rebuilt.overdue_len, "the overdue items are miscounted");
        for (slot, overdue) in &rebuilt.overdue {
            assert_eq!(self.overdue_len_of(*slot), overdue.keys, "a slot's overdue items are miscounted");
            assert_eq!(self.overdue_tagged_len_of(*slot), overdue.tagged, "a database is miscounted");
            assert!(self.latest_overdue_ms(*slot) >= Some(overdue.latest_ms), "a slot hides a deletion");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdue_items_are_counted_until_removed() {
        let mut expiries = Expiries::default();
        for (at_ms, slot, position) in [(10, 1, 5), (10, 1, 5), (20, 1, 6), (20, 2, 7), (90, 2, 8)] {
            expiries.insert((at_ms, slot, position, false));
        }
        assert_eq!(
            (expiries.count_by(20, 9), expiries.count_by(20, 2), expiries.next_ms()),
            (4, 2, Some(10))
        );
        expiries.pass(9);
        assert_eq!((expiries.overdue_len(), expiries.first_overdue()), (0, None));
        expiries.pass(50);
        assert_eq!((expiries.overdue_len(), expiries.next_ms(), expiries.ahead()), (4, Some(90), (1, 90)));
        assert_eq!((expiries.overdue_len_of(1), expiries.latest_overdue_ms(1)), (3, Some(20)));
        for left in [3, 2, 1, 0] {
            let first = expiries.first_overdue().expect("something is left");
            expiries.remove(first);
            assert_eq!(expiries.overdue_len(), left);
        }
        assert_eq!(
            (expiries.first_overdue(), expiries.latest_overdue_ms(1), expiries.len()),
            (None, None, 1)
        );
        expiries.insert((40, 3, 1, false));
        assert_eq!(expiries.overdue_len(), 1, "it had expired before it was inserted");
        expiries.remove((90, 2, 8, false));
        assert_eq!((expiries.overdue_len(), expiries.next_ms(), expiries.ahead()), (1, None, (0, 0)));
    }
}
