//! Compaction: moves a shard's data to new allocations, so that the allocator can return memory.
//!
//! After many deletions, the remaining values are spread thinly over the allocator's pages, and
//! each keeps its page resident. The allocator fills one page before it uses the next, so a pass
//! that copies every value leaves few pages full and the others empty.
//!
//! A pass runs in short steps, and changes no content, digest or version. It skips what a snapshot
//! or a reply shares, because a copy would free nothing. Writes between two steps may make it miss
//! or repeat a few values.

use super::ShardState;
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

/// The bytes that a step may still copy.
#[derive(Debug)]
pub(super) struct Effort(usize);

impl Effort {
    pub(super) fn remains(&self) -> bool {
        self.0 > 0
    }

    pub(super) fn spend(&mut self, bytes: usize) {
        self.0 = self.0.saturating_sub(bytes);
    }

    pub(super) fn spend_on_record(&mut self) {
        self.spend(RECORD_BYTES);
    }

    /// Whether an allocation of this size should move. If so, that is paid for.
    pub(super) fn moves(&mut self, bytes: usize) -> bool {
        let moves = bytes <= MAX_MOVED_BYTES;
        self.spend(if moves { bytes } else { 0 });
        moves
    }
}

/// The content of an `Arc` that is not shared. It is first moved to a new allocation if the pass is
/// at its first part.
pub(super) fn relocated<T: Default>(shared: &mut Arc<T>, part: usize) -> Option<&mut T> {
    if part == 0 {
        *shared = Arc::new(std::mem::take(Arc::get_mut(shared)?));
    }
    Arc::get_mut(shared)
}

/// Moves the elements of a vector to a new allocation of the same capacity.
pub(super) fn relocate_vec<T>(all: &mut Vec<T>) {
    let mut moved = Vec::with_capacity(all.capacity());
    moved.append(all);
    *all = moved;
}

impl ShardState {
    /// Runs a step of compaction that copies about `bytes`. Returns where the pass continues, or
    /// `None` at its end.
    pub fn compact(&mut self, mut place: Place, bytes: usize) -> Option<Place> {
        let mut effort = Effort(bytes);
        while effort.remains() {
            let Some(slot) = self.slots.get_mut(place.slot) else {
                return self.expiry.relocate(place.item, &mut effort).map(|item| Place { item, ..place });
            };
            effort.spend_on_record();
            let rest = relocated(slot, place.item).and_then(|content| content.relocate(place, &mut effort));
            place = rest.unwrap_or(Place { slot: place.slot + 1, ..Place::default() });
        }
        Some(place)
    }
}
