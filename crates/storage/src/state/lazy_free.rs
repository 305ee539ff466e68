//! Lazy freeing: memory that the state no longer needs is released incrementally.
//!
//! Freeing ten million elements takes about a second on any thread. Large deleted or replaced
//! values, flushed slots, and slots that a snapshot held are therefore queued here. The owner frees
//! as much as it has time for ([`LazyFree::free`]).
//!
//! Writes pay for the queue too ([`LazyFree::keep_pace`]). Building a value takes longer than
//! freeing it, so a write frees at least as much as it builds. The data and the queue together thus
//! stay near the largest size that the data has had, however many writes are applied at once.
//!
//! Dropping a part that is still shared costs one step. Its last owner queues it again.
//!
//! The queue is not part of the state and affects no digest, snapshot or reply. Its approximate
//! size counts as used memory until it is freed.

use super::item_pages::Held;
use super::page_tree::Pages;
use super::sequence::Nodes;
use super::slot::SlotState;
use super::value::Value;
use super::value_ref::ValueRef;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

/// A value with fewer elements or chunks is freed at once.
const SMALL_ELEMENTS: usize = 1_024;
/// One element is freed for this many nanoseconds of other work.
const WORK_PER_STEP: u64 = 64;

/// Memory that can be freed in parts.
pub(super) trait IncrementalFree: Send {
    /// Frees parts until none is left or the steps are used up. Returns whether none is left.
    fn free(&mut self, steps: &mut usize) -> bool;
}

impl<T: Clone + Send + Sync + 'static> IncrementalFree for Nodes<T> {
    fn free(&mut self, steps: &mut usize) -> bool {
        Nodes::free(self, steps)
    }
}

enum Garbage {
    Items(Pages<Held>),
    Value(Value),
    Nodes(Box<dyn IncrementalFree>),
}

struct QueueEntry {
    garbage: Vec<Garbage>,
    bytes: u64,
    step_bytes: u64,
}

/// A queue of memory to free. See the module documentation.
#[derive(Default)]
pub struct LazyFree {
    queue: VecDeque<QueueEntry>,
    bytes: u64,
    /// Work for which this queue had nothing to free. The queue that absorbs it may have.
    unspent_work: u64,
}

/// A copy of a state has nothing to free yet.
impl Clone for LazyFree {
    fn clone(&self) -> LazyFree {
        LazyFree::default()
    }
}

impl fmt::Debug for LazyFree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes to free", self.bytes)
    }
}

impl LazyFree {
    /// Whether everything is freed.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The allocated size of the queued memory.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn push(&mut self, garbage: Garbage, bytes: u64, steps: usize) {
        self.bytes += bytes;
        self.queue.push_back(QueueEntry {
            garbage: vec![garbage],
            bytes,
            step_bytes: bytes / steps.max(1) as u64,
        });
    }

    /// Queues a reference to a value that is about to be deleted or replaced, if freeing it would
    /// be slow.
    #[inline]
    pub fn take_value<'a>(&mut self, value: impl Into<ValueRef<'a>>) {
        if let Some(value) = value.into().outside_page() {
            self.take_shared_value(value, u64::MAX);
        }
    }

    /// Like `take_value`, for a value that shares all but `own_bytes` of its memory with one that
    /// stays.
    #[inline]
    pub fn take_shared_value(&mut self, value: &Value, own_bytes: u64) {
        if value.parts() >= SMALL_ELEMENTS {
            self.push(Garbage::Value(value.clone()), value.allocated_bytes().min(own_bytes), value.parts());
        }
    }

    /// Queues a slot that is no longer needed.
    pub fn take_slot(&mut self, slot: Arc<SlotState>) {
        // A slot that is empty, or that something else still holds, takes no time to drop.
        if let Some(slot) = Arc::into_inner(slot).filter(|slot| !slot.is_empty()) {
            let bytes = slot.sizes().allocated;
            let items = slot.len();
            self.push(Garbage::Items(slot.into_pages()), bytes, items);
        }
    }

    pub(super) fn take_expiries(&mut self, len: usize, expiries: Pages<()>) {
        if len > 0 {
            self.push(Garbage::Nodes(Box::new(expiries)), 0, len);
        }
    }

    /// Moves the contents of another queue into this one.
    #[inline]
    pub fn absorb(&mut self, other: &mut LazyFree) {
        self.keep_pace(std::mem::take(&mut other.unspent_work));
        self.bytes += std::mem::take(&mut other.bytes);
        if !other.queue.is_empty() {
            self.queue.append(&mut other.queue);
        }
    }

    /// Frees elements in proportion to other work, which is given in estimated nanoseconds.
    #[inline]
    pub fn keep_pace(&mut self, mut work: u64) {
        if !self.queue.is_empty() {
            let steps = usize::try_from(work / WORK_PER_STEP).unwrap_or(usize::MAX);
            work = self.free(steps) as u64 * WORK_PER_STEP;
        }
        self.unspent_work = self.unspent_work.saturating_add(work);
    }

    /// Frees about `steps` elements. Returns the steps that were not needed.
    pub fn free(&mut self, mut steps: usize) -> usize {
        while steps > 0 {
            let Some(entry) = self.queue.front_mut() else { break };
            let before = steps;
            entry.free(&mut steps);
            let freed = if entry.garbage.is_empty() {
                entry.bytes
            } else {
                (entry.step_bytes * (before - steps) as u64).min(entry.bytes)
            };
            entry.bytes -= freed;
            self.bytes -= freed;
            if entry.garbage.is_empty() {
                self.queue.pop_front();
            }
        }
        steps
    }
}

impl QueueEntry {
    fn free(&mut self, steps: &mut usize) {
        while *steps > 0 {
            let Some(garbage) = self.garbage.pop() else { return };
            *steps -= 1;
            match garbage {
                Garbage::Items(mut pages) => {
                    let Some((items, held)) = pages.free_one() else { continue };
                    self.garbage.push(Garbage::Items(pages));
                    *steps = steps.saturating_sub(items);
                    self.garbage.extend(held.into_iter().map(|held| Garbage::Value(held.into_value())));
                }
                Garbage::Value(value) if value.parts() < SMALL_ELEMENTS => {
                    *steps = steps.saturating_sub(value.parts())
                }
                Garbage::Value(value) => {
                    self.garbage.extend(value.dismantle().into_iter().map(Garbage::Nodes))
                }
                Garbage::Nodes(mut nodes) => {
                    if !nodes.free(steps) {
                        self.garbage.push(Garbage::Nodes(nodes));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Collection, Ranked, SortedSet};
    use proto::values::score::Score;

    #[test]
    fn an_earlier_version_of_a_large_value_costs_only_what_has_changed_since() {
        let names: Vec<String> = (0..100_000).map(|number| format!("m{number}")).collect();
        let ranked =
            names.iter().map(|name| Ranked { name: name.as_bytes().into(), score: Score::default() });
        let mut set = SortedSet::of_distinct(ranked);
        let mut queue = LazyFree::default();
        queue.take_value(&set.clone().into_value());
        set.remove(b"m7");
        queue.free(1_000);
        assert!(queue.is_empty(), "{queue:?}");
    }
}
