//! Decides whether a group's next snapshot is a *delta*: a file without the slots that are the same
//! as in its *base*, the last full snapshot.
//!
//! A delta replaces the previous one, so a group never needs more than two files. A full snapshot
//! merges them.
//!
//! Invariants: a base and its delta hold at most twice the group's data, and all deltas of one base
//! together write no more than a full snapshot would.

use crate::state::SlotState;
use proto::ids::{LogIndex, Slot};
use std::sync::Arc;

/// What a writer must know of a full snapshot. Sizes are weights.
#[derive(Debug)]
pub struct Base {
    index: LogIndex,
    digests: Vec<u128>,
    bytes: u64,
    /// What its deltas have written so far.
    delta_bytes: u64,
}

impl Base {
    /// Describes the full snapshot of these slots.
    pub fn new(index: LogIndex, slots: &[(Slot, Arc<SlotState>)]) -> Base {
        let digests = slots.iter().map(|(_, state)| state.digest()).collect();
        Base { index, digests, bytes: slots.iter().map(|(_, state)| state.bytes()).sum(), delta_bytes: 0 }
    }

    /// The log index of the snapshot.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Whether the group's slot at this position is unchanged.
    pub(super) fn has(&self, position: usize, state: &SlotState) -> bool {
        self.digests.get(position) == Some(&state.digest())
    }

    /// Counts a delta of these slots, and returns the size of the data in both files. `None` if a
    /// full snapshot is due.
    pub fn admit_delta(&mut self, slots: &[(Slot, Arc<SlotState>)]) -> Option<u64> {
        let mut kept_bytes = 0;
        let mut changed_bytes = 0;
        for (position, (_, state)) in slots.iter().enumerate() {
            *if self.has(position, state) { &mut kept_bytes } else { &mut changed_bytes } += state.bytes();
        }
        (2 * kept_bytes > self.bytes && self.delta_bytes <= kept_bytes).then(|| {
            self.delta_bytes += changed_bytes;
            self.bytes + changed_bytes
        })
    }
}
