//! Memory that the state no longer needs, freed a little at a time.
//!
//! Freeing ten million elements takes about a second on any thread. So a large value that was
//! deleted or replaced, a flushed slot, and a slot that a snapshot held come here first. The owner
//! frees as much of them as it has time for ([`Remains::free`]).
//!
//! If something else still holds a part, freeing it here costs one step. The last holder brings it
//! here again.
//!
//! Nothing here is part of the state: no digest, snapshot or answer shows it. Its bytes count,
//! roughly, until they are free.

use super::expiries::Due;
use super::item::Item;
use super::sequence::{Nodes, Summed};
use super::slot::SlotState;
use super::value::Value;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

/// A collection with fewer elements is freed at once.
const SMALL_ELEMENTS: usize = 1_024;

/// Memory that can be freed in parts.
pub(super) trait Piecemeal: Send {
    /// Frees parts until none is left or the steps are used up. Returns whether none is left.
    fn free(&mut self, steps: &mut usize) -> bool;
}

impl<T: Summed + Send + Sync + 'static> Piecemeal for Nodes<T>
where
    T::Sum: Send + Sync,
{
    fn free(&mut self, steps: &mut usize) -> bool {
        Nodes::free(self, steps)
    }
}

enum Part {
    Slot(Box<SlotState>),
    Items(Box<dyn Iterator<Item = Item> + Send>),
    Value(Value),
    Nodes(Box<dyn Piecemeal>),
    Expiries(BTreeMap<Due, u32>),
}

struct Whole {
    parts: Vec<Part>,
    bytes: u64,
    step_bytes: u64,
}

/// See the module's description.
#[derive(Default)]
pub struct Remains {
    wholes: VecDeque<Whole>,
    bytes: u64,
}

/// A copy of a state has nothing to free yet.
impl Clone for Remains {
    fn clone(&self) -> Remains {
        Remains::default()
    }
}

impl fmt::Debug for Remains {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes to free", self.bytes)
    }
}

impl Remains {
    /// Whether everything is freed.
    pub fn is_empty(&self) -> bool {
        self.wholes.is_empty()
    }

    /// About how many bytes are not yet freed.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn push(&mut self, part: Part, bytes: u64, steps: usize) {
        self.bytes += bytes;
        self.wholes.push_back(Whole { parts: vec![part], bytes, step_bytes: bytes / steps.max(1) as u64 });
    }

    /// Takes a reference to a value that is about to be deleted or replaced, if freeing it would
    /// take long.
    pub(super) fn take_value(&mut self, value: &Value) {
        if value.elements() >= SMALL_ELEMENTS {
            self.push(Part::Value(value.clone()), value.heap_bytes() as u64, value.elements());
        }
    }

    /// Takes a slot that is no longer needed.
    pub fn take_slot(&mut self, slot: Arc<SlotState>) {
        // A slot that is empty, or that something else still holds, takes no time to drop.
        if let Some(slot) = Arc::into_inner(slot).filter(|slot| !slot.is_empty()) {
            let (bytes, items) = (slot.bytes(), slot.len());
            self.push(Part::Slot(Box::new(slot)), bytes, items);
        }
    }

    pub(super) fn take_expiries(&mut self, expiries: BTreeMap<Due, u32>) {
        if !expiries.is_empty() {
            let steps = expiries.len();
            self.push(Part::Expiries(expiries), 0, steps);
        }
    }

    /// Takes over what another one has not freed yet.
    pub fn absorb(&mut self, other: &mut Remains) {
        self.bytes += std::mem::take(&mut other.bytes);
        if !other.wholes.is_empty() {
            self.wholes.append(&mut other.wholes);
        }
    }

    /// Frees about so many elements.
    pub fn free(&mut self, mut steps: usize) {
        while steps > 0 {
            let Some(whole) = self.wholes.front_mut() else { return };
            let before = steps;
            whole.free(&mut steps);
            let freed = if whole.parts.is_empty() {
                whole.bytes
            } else {
                (whole.step_bytes * (before - steps) as u64).min(whole.bytes)
            };
            whole.bytes -= freed;
            self.bytes -= freed;
            if whole.parts.is_empty() {
                self.wholes.pop_front();
            }
        }
    }
}

impl Whole {
    fn free(&mut self, steps: &mut usize) {
        while *steps > 0 {
            let Some(part) = self.parts.pop() else { return };
            *steps -= 1;
            match part {
                Part::Slot(slot) => self.parts.push(Part::Items(slot.into_items())),
                Part::Items(mut items) => {
                    let Some(item) = items.next() else { continue };
                    self.parts.push(Part::Items(items));
                    if item.value.elements() >= SMALL_ELEMENTS {
                        self.parts.push(Part::Value(item.value));
                    } else {
                        *steps = steps.saturating_sub(item.value.elements());
                    }
                }
                Part::Value(value) => self.parts.extend(value.dismantle().into_iter().map(Part::Nodes)),
                Part::Nodes(mut nodes) => {
                    if !nodes.free(steps) {
                        self.parts.push(Part::Nodes(nodes));
                    }
                }
                Part::Expiries(mut expiries) => {
                    while *steps > 0 && expiries.pop_first().is_some() {
                        *steps -= 1;
                    }
                    if !expiries.is_empty() {
                        self.parts.push(Part::Expiries(expiries));
                    }
                }
            }
        }
    }
}
