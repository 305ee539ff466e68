//! Compaction: moves a shard's data to new allocations, so that the allocator can return memory.
//!
//! After many deletions, the remaining values are spread thinly over the allocator's pages, and
//! each keeps its page resident. The allocator fills one page before it uses the next. A pass
//! copies every value, except those in pages that have received a copy ([`Targets`]). So it leaves
//! these pages full and the others empty.
//!
//! A pass runs in short steps, and changes no content, digest or version. It skips what a snapshot
//! or a reply shares, because a copy would free nothing. Writes between two steps may make it miss
//! or repeat a few values.

use super::ShardState;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Larger allocations have allocator pages of their own, so moving them frees nothing.
const MAX_MOVED_BYTES: usize = 512 * 1024;
/// Finding a record, and sometimes moving its page, takes about as long as copying this many bytes.
const RECORD_BYTES: usize = 512;

/// Where a pass over a shard continues. The default is its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    pub(super) slot: usize,
    pub(super) item: usize,
    /// Only a value knows what this counts.
    pub(super) element: usize,
}

/// The allocator pages that a pass has filled: at most one entry for each 64 KiB of the heap.
/// Moving their older values out would open as many gaps as the pass closes.
#[derive(Debug, Default)]
pub struct Targets {
    pages: BTreeSet<(usize, usize)>,
    #[cfg(test)]
    is_ignored: bool,
}

impl Targets {
    /// Lets every value move, for tests whose allocator has other pages.
    #[cfg(test)]
    pub(super) fn ignored() -> Targets {
        Targets { is_ignored: true, ..Targets::default() }
    }

    fn add(&mut self, page: (usize, usize)) {
        #[cfg(test)]
        if self.is_ignored {
            return;
        }
        self.pages.insert(page);
    }
}

/// The size and the number of the allocator page that has this content. As in mimalloc, larger
/// blocks have larger pages. Only small pages are aligned, so the others are approximated.
fn page_of<T: ?Sized>(content: &T) -> (usize, usize) {
    let page_bytes = match size_of_val(content).div_ceil(1024) {
        ..=10 => 64 * 1024,
        11..=80 => 256 * 1024,
        _ => 2 * 1024 * 1024,
    };
    (page_bytes, std::ptr::from_ref(content).addr() / page_bytes)
}

/// One step of a pass.
#[derive(Debug)]
pub(super) struct Effort {
    /// The bytes that it may still copy.
    bytes: usize,
    targets: Targets,
}

impl Effort {
    pub(super) fn remains(&self) -> bool {
        self.bytes > 0
    }

    pub(super) fn spend_on_record(&mut self) {
        self.bytes = self.bytes.saturating_sub(RECORD_BYTES);
    }

    /// Calls `copy`, which gives an owner a new allocation for its `content`, if that frees memory.
    pub(super) fn relocate<T, C: ?Sized>(
        &mut self,
        owner: &mut T,
        content: impl Fn(&T) -> &C,
        copy: impl FnOnce(&mut T),
    ) {
        let bytes = size_of_val(content(owner));
        if (1..=MAX_MOVED_BYTES).contains(&bytes) && !self.targets.pages.contains(&page_of(content(owner))) {
            copy(owner);
            self.targets.add(page_of(content(owner)));
            self.bytes = self.bytes.saturating_sub(bytes);
        }
    }

    /// The content of an `Arc` that is not shared. It is first relocated if the pass is at its
    /// first part.
    pub(super) fn relocated<'a, T: Default>(
        &mut self,
        shared: &'a mut Arc<T>,
        part: usize,
    ) -> Option<&'a mut T> {
        Arc::get_mut(shared)?;
        if part == 0 {
            self.relocate(
                shared,
                |shared| &**shared,
                |shared| {
                    *shared = Arc::new(std::mem::take(Arc::get_mut(shared).expect("it is not shared")));
                },
            );
        }
        Arc::get_mut(shared)
    }

    /// Relocates the elements of a vector, which keeps its capacity.
    pub(super) fn relocate_vec<T>(&mut self, all: &mut Vec<T>) {
        self.relocate(all, Vec::as_slice, |all| {
            let mut moved = Vec::with_capacity(all.capacity());
            moved.append(all);
            *all = moved;
        });
    }
}

impl ShardState {
    /// Runs a step of compaction that copies about `bytes`. Returns where the pass continues, or
    /// `None` at its end. All shards of a thread share the `targets` of a pass.
    pub fn compact(&mut self, place: Place, bytes: usize, targets: &mut Targets) -> Option<Place> {
        let mut effort = Effort { bytes, targets: std::mem::take(targets) };
        let rest = self.relocate(place, &mut effort);
        *targets = effort.targets;
        rest
    }

    fn relocate(&mut self, mut place: Place, effort: &mut Effort) -> Option<Place> {
        while effort.remains() {
            let Some(slot) = self.slots.get_mut(place.slot) else {
                return self.expiry.relocate(place.item, effort).map(|item| Place { item, ..place });
            };
            effort.spend_on_record();
            let rest = effort.relocated(slot, place.item).and_then(|content| content.relocate(place, effort));
            place = rest.unwrap_or(Place { slot: place.slot + 1, ..Place::default() });
        }
        Some(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_in_a_page_that_has_received_a_copy() {
        let heap = vec![0_u8; 4 * 64 * 1024];
        let heap = &heap[heap.as_ptr().addr().wrapping_neg() % (64 * 1024)..];
        let block = |page: usize, index: usize| &heap[page * 64 * 1024 + index * 100..][..100];
        let mut effort = Effort { bytes: 1_000, targets: Targets::default() };
        let mut values = [block(0, 0), block(1, 0), block(2, 0), block(0, 1)];
        let mut gaps = (1..).map(|index| block(1, index));
        for value in &mut values {
            effort.relocate(value, |value| *value, |value| *value = gaps.next().unwrap());
        }
        assert_eq!(values.map(<[u8]>::as_ptr), [1, 0, 2, 3].map(|index| block(1, index).as_ptr()));
        assert_eq!(effort.bytes, 700);
    }
}
