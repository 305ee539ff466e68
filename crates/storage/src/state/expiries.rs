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

use std::collections::BTreeMap;

/// An expiry in milliseconds, a slot, and a position in the slot.
pub(super) type Due = (u64, u16, u64);

/// The memory of one expiry in the index.
const EXPIRY_BYTES: u64 = 40;

/// The expired items that a slot still has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Overdue {
    keys: usize,
    latest_ms: u64,
}

/// See the module documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Expiries {
    keys: BTreeMap<Due, u32>,
    overdue: BTreeMap<u16, Overdue>,
    overdue_len: usize,
    passed_ms: u64,
    /// The number of keys with a future expiry, and the sum of those expiries. This gives the mean
    /// TTL in constant time.
    ahead: (usize, u128),
}

impl Expiries {
    pub(super) fn bytes(&self) -> u64 {
        self.keys.len() as u64 * EXPIRY_BYTES
    }

    /// Adds a key.
    pub(super) fn insert(&mut self, due: Due) {
        *self.keys.entry(due).or_default() += 1;
        if due.0 <= self.passed_ms {
            self.note_overdue(due, 1);
        } else {
            self.ahead = (self.ahead.0 + 1, self.ahead.1 + u128::from(due.0));
        }
    }

    /// Returns a copy without `keys`, for an overlay. Its cost is independent of the number of
    /// expiring keys.
    pub(super) fn counts(&self) -> Expiries {
        Expiries { keys: BTreeMap::new(), overdue: self.overdue.clone(), ..*self }
    }

    /// Removes a key that was added, here or before [`Expiries::counts`].
    pub(super) fn remove(&mut self, due: Due) {
        if let Some(keys) = self.keys.get_mut(&due) {
            *keys -= 1;
            if *keys == 0 {
                self.keys.remove(&due);
            }
        }
        if due.0 > self.passed_ms {
            self.ahead = (self.ahead.0 - 1, self.ahead.1 - u128::from(due.0));
        } else if let Some(slot) = self.overdue.get_mut(&due.1) {
            self.overdue_len -= 1;
            slot.keys -= 1;
            if slot.keys == 0 {
                self.overdue.remove(&due.1);
            }
        }
    }

    fn note_overdue(&mut self, due: Due, keys: usize) {
        let slot = self.overdue.entry(due.1).or_default();
        slot.keys += keys;
        slot.latest_ms = slot.latest_ms.max(due.0);
        self.overdue_len += keys;
    }

    /// Advances the time to this millisecond.
    pub(super) fn pass(&mut self, to_ms: u64) {
        let from_ms = std::mem::replace(&mut self.passed_ms, to_ms);
        if self.next_ms_after(from_ms).is_none_or(|at| at > to_ms) {
            return;
        }
        let keys = std::mem::take(&mut self.keys);
        let newly_due = keys.range((from_ms + 1, 0, 0)..=(to_ms, u16::MAX, u64::MAX));
        for (due, count) in newly_due {
            self.note_overdue(*due, *count as usize);
            self.ahead.0 -= *count as usize;
            self.ahead.1 -= u128::from(due.0) * u128::from(*count);
        }
        self.keys = keys;
    }

    /// The first expiry after this millisecond.
    #[inline]
    fn next_ms_after(&self, ms: u64) -> Option<u64> {
        // Nearly always no item is overdue, and the first expiry of all is the next one.
        let first = self.keys.first_key_value().map(|((at, ..), _)| *at)?;
        if first > ms { Some(first) } else { self.search_after(ms) }
    }

    #[cold]
    fn search_after(&self, ms: u64) -> Option<u64> {
        self.keys.range((ms.checked_add(1)?, 0, 0)..).next().map(|((at, ..), _)| *at)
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
        self.keys.range(..=(ms, u16::MAX, u64::MAX)).take(limit).count()
    }

    /// The expiries up to this millisecond.
    pub(super) fn due_by(&self, ms: u64) -> impl Iterator<Item = Due> + '_ {
        self.keys.range(..=(ms, u16::MAX, u64::MAX)).map(|(due, _)| *due)
    }

    /// How many items are overdue.
    pub(super) fn overdue_len(&self) -> usize {
        self.overdue_len
    }

    /// How many items of this slot are overdue.
    pub(super) fn overdue_len_of(&self, slot: u16) -> usize {
        self.overdue.get(&slot).map_or(0, |slot| slot.keys)
    }

    /// The newest expiry among the overdue items of a slot.
    pub(super) fn latest_overdue_ms(&self, slot: u16) -> Option<u64> {
        if self.overdue_len == 0 { None } else { self.overdue.get(&slot).map(|slot| slot.latest_ms) }
    }

    /// The expiries that are not overdue yet and come by this millisecond, in their order.
    pub(super) fn coming_by(&self, ms: u64) -> impl Iterator<Item = Due> {
        let ahead = self.keys.range((self.passed_ms.saturating_add(1), 0, 0)..).map(|(due, _)| *due);
        ahead.take_while(move |due| due.0 <= ms)
    }

    /// The first expiry among all overdue items.
    pub(super) fn first_overdue(&self) -> Option<Due> {
        self.keys.first_key_value().map(|(due, _)| *due).filter(|due| due.0 <= self.passed_ms)
    }

    /// Empties the index, and returns the expiries so that they can be freed later.
    pub(super) fn take(&mut self) -> BTreeMap<Due, u32> {
        let passed_ms = self.passed_ms;
        std::mem::replace(self, Expiries { passed_ms, ..Expiries::default() }).keys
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
        assert!(self.keys == rebuilt.keys, "the expiry index differs from the items");
        assert!(self.ahead == rebuilt.ahead, "the future expiries are miscounted");
        assert_eq!(self.overdue_len, rebuilt.overdue_len, "the overdue items are miscounted");
        for (slot, overdue) in &rebuilt.overdue {
            assert_eq!(self.overdue_len_of(*slot), overdue.keys, "a slot's overdue items are miscounted");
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
        for due in [(10, 1, 5), (10, 1, 5), (20, 1, 6), (20, 2, 7), (90, 2, 8)] {
            expiries.insert(due);
        }
        assert_eq!(
            (expiries.count_by(20, 9), expiries.count_by(20, 2), expiries.next_ms()),
            (3, 2, Some(10))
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
        expiries.insert((40, 3, 1));
        assert_eq!(expiries.overdue_len(), 1, "it had expired before it was inserted");
        expiries.remove((90, 2, 8));
        assert_eq!((expiries.overdue_len(), expiries.next_ms(), expiries.ahead()), (1, None, (0, 0)));
    }
}
