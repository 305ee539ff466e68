//! The number of items in a shard, and in each run of its slots.
//!
//! The slot of the item with a given index is then found without visiting every slot before it.
//!
//! Invariant: the total is the sum over the runs.

/// The slots in a run. A shard of the usual size has about as many runs.
const RUN_SLOTS: usize = 32;

/// The number of items in a shard, and in each run of its slots. Slots are given by their index in
/// the shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ItemCounts {
    total: usize,
    runs: smallvec::SmallVec<usize, 1>,
}

impl ItemCounts {
    /// The counts of this many empty slots.
    pub(super) fn new(slots: usize) -> ItemCounts {
        ItemCounts { total: 0, runs: smallvec::from_elem(0, slots.div_ceil(RUN_SLOTS)) }
    }

    #[inline]
    pub(super) fn total(&self) -> usize {
        self.total
    }

    #[inline]
    pub(super) fn add(&mut self, slot: usize, items: usize) {
        self.total += items;
        self.runs[slot / RUN_SLOTS] += items;
    }

    #[inline]
    pub(super) fn subtract(&mut self, slot: usize, items: usize) {
        self.total -= items;
        self.runs[slot / RUN_SLOTS] -= items;
    }

    /// The first slot of the run that has the item with this index, and its index from there on.
    pub(super) fn locate(&self, mut index: usize) -> Option<(usize, usize)> {
        for (run, items) in self.runs.iter().enumerate() {
            match index.checked_sub(*items) {
                Some(rest) => index = rest,
                None => return Some((run * RUN_SLOTS, index)),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_found_in_its_run() {
        let mut counts = ItemCounts::new(100);
        for (slot, items) in [(0, 2), (31, 1), (70, 5), (99, 1)] {
            counts.add(slot, items);
        }
        counts.subtract(70, 3);
        let found: Vec<_> = (0..counts.total()).filter_map(|index| counts.locate(index)).collect();
        assert_eq!(found, [(0, 0), (0, 1), (0, 2), (64, 0), (64, 1), (96, 0)]);
        assert_eq!(counts.locate(6), None);
    }
}
