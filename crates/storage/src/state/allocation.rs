//! The *allocated size* of keys and values: an estimate of the memory that they use on this node.
//!
//! It depends on the layout in memory, and so on the release and on the history of a value. The
//! memory limit, eviction and metrics use it. **Applying an entry must never read it**; `weight`
//! has the sizes on which replicas agree.

use std::ops::{AddAssign, SubAssign};

/// The reference counts of an `Arc`.
const ARC_BYTES: usize = 2 * size_of::<usize>();

/// The size of the block that the allocator returns for this many bytes. Like mimalloc, it has four
/// size classes for each power of two, until they are 64 KiB apart.
#[inline]
pub(super) fn block_bytes(bytes: usize) -> usize {
    let step = (bytes.next_power_of_two() / 8).clamp(16, 64 * 1024);
    (bytes + step - 1) & !(step - 1)
}

/// The allocated size of this many bytes of records, with their share of the free room in pages.
/// Unlike the size of the pages themselves, it shrinks with every removal.
#[inline]
pub(super) fn in_pages(bytes: usize) -> u64 {
    (bytes + bytes.div_ceil(8)) as u64
}

/// The allocated size of an `Arc<T>`.
pub(super) fn of_arc<T>() -> u64 {
    block_bytes(ARC_BYTES + size_of::<T>()) as u64
}

/// The allocated size of this many elements in a `Sequence`, with their share of spare capacity and
/// of inner nodes.
pub(super) fn of_sequence<T>(len: usize) -> u64 {
    (len * size_of::<T>() * 7 / 6) as u64
}

/// Both sizes of some items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sizes {
    pub(super) weight: u64,
    pub(super) allocated: u64,
}

impl AddAssign for Sizes {
    fn add_assign(&mut self, other: Sizes) {
        self.weight += other.weight;
        self.allocated += other.allocated;
    }
}

impl SubAssign for Sizes {
    fn sub_assign(&mut self, other: Sizes) {
        self.weight -= other.weight;
        self.allocated -= other.allocated;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_four_sizes_for_each_power_of_two() {
        let sizes = [0, 1, 16, 17, 113, 129, 256, 257, 3_585, 4_096, 4_097];
        assert_eq!(sizes.map(block_bytes), [0, 16, 16, 32, 128, 160, 256, 320, 4_096, 4_096, 5_120]);
    }
}
