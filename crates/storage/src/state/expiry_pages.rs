//! The expiries of a shard's items, in order, as records in pages (`page_tree`).
//!
//! A record is the big-endian bytes of a [`Due`], so records compare as their expiries do.

use super::allocation;
use super::compaction::Effort;
use super::page::{INDEX_BYTES, NewRecord, Record};
use super::page_nodes::Order;
use super::page_tree::{PageTree, Pages};
use super::slot::position_of;
use proto::ids::Slot;
use proto::values::database::Database;
use std::ops::Range;

/// An expiry in milliseconds, a slot, a position in the slot, and whether the key is in a numbered
/// database.
pub(super) type Due = (u64, u16, u64, bool);

const RECORD_BYTES: usize = 16;

/// The entry for a key of this slot that expires at this time.
#[inline]
pub(super) fn due_of(at_ms: u64, slot: Slot, key: &[u8]) -> Due {
    (at_ms, slot.0, position_of(key), Database::of(key) != Database::MAIN)
}

/// A slot has 14 bits, and a position 48.
fn encode((at_ms, slot, position, is_tagged): Due) -> [u8; RECORD_BYTES] {
    let place = u64::from(slot) << 49 | position << 1 | u64::from(is_tagged);
    (u128::from(at_ms) << 64 | u128::from(place)).to_be_bytes()
}

#[inline]
fn decode(record: Record<'_, ()>) -> Due {
    let all = u128::from_be_bytes(record.bytes.try_into().expect("all records have one size"));
    let place = all as u64;
    ((all >> 64) as u64, (place >> 49) as u16, (place >> 1) & ((1 << 48) - 1), place & 1 == 1)
}

#[derive(Clone, Debug)]
struct ByTime;

impl Order for ByTime {
    type Held = ();

    #[inline]
    fn rank(record: Record<'_, ()>) -> u64 {
        decode(record).0
    }
}

/// Expiries in order. Keys with the same position may give it the same one twice.
#[derive(Clone, Debug, Default)]
pub(super) struct ExpiryPages {
    tree: PageTree<ByTime>,
    /// Every log entry asks for it, and the tree would miss the CPU cache at each level.
    first: Option<Due>,
}

impl ExpiryPages {
    pub(super) fn len(&self) -> usize {
        self.tree.len()
    }

    pub(super) fn allocated_bytes_each() -> u64 {
        allocation::in_pages(INDEX_BYTES + RECORD_BYTES)
    }

    pub(super) fn insert(&mut self, due: Due) {
        let (spot, _) = self.tree.place(due.0, |record| decode(record).cmp(&due));
        self.tree.insert(spot, NewRecord { tag: 0, parts: &[&encode(due)], held: None });
        self.first = Some(self.first.map_or(due, |first| first.min(due)));
    }

    /// Removes an expiry once, if it is there.
    pub(super) fn remove(&mut self, due: Due) {
        if let (spot, Some(_)) = self.tree.place(due.0, |record| decode(record).cmp(&due)) {
            self.tree.remove(spot);
            if self.first == Some(due) {
                self.first = self.tree.first().map(decode);
            }
        }
    }

    #[inline]
    pub(super) fn first(&self) -> Option<Due> {
        self.first
    }

    /// The number of expiries up to this millisecond.
    pub(super) fn count_by(&self, ms: u64) -> usize {
        ms.checked_add(1).map_or(self.len(), |next| self.tree.count_below(next))
    }

    /// The expiries with these indexes.
    pub(super) fn range(&self, range: Range<usize>) -> impl Iterator<Item = Due> {
        self.tree.range(range).map(decode)
    }

    /// Moves pages to new allocations, from an index on (`compaction`).
    pub(super) fn relocate(&mut self, mut index: usize, effort: &mut Effort) -> Option<usize> {
        while effort.remains() {
            effort.spend_on_record();
            self.tree.relocate(index, true, effort);
            index = self.tree.next_to_relocate(index)?;
        }
        Some(index)
    }

    /// The pages, to be freed.
    pub(super) fn into_pages(self) -> Pages<()> {
        self.tree.into_pages()
    }
}
