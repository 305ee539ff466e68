//! The earlier values of the slots' newest deletions, for reads at the node's cut.
//!
//! An absent key has its slot's newest deletion as its version. A read of an earlier state must
//! report the version of that state, or a session would see versions move backward.
//!
//! Invariant: each value is kept until the cut has passed the entry that replaced it.

use proto::hlc::Timestamp;
use proto::ids::Slot;
use std::collections::{BTreeMap, VecDeque};

/// The memory of one value.
const VALUE_BYTES: u64 = 96;

/// The earlier deletions of one shard.
#[derive(Debug, Default)]
pub(super) struct EarlierDeletions {
    /// The time of the last entry that may have replaced each.
    replaced: BTreeMap<(Slot, Timestamp), Timestamp>,
    /// The same in the order of the entries.
    queue: VecDeque<(Timestamp, (Slot, Timestamp))>,
}

impl EarlierDeletions {
    /// Keeps a slot's deletion that the entry at this time may replace.
    pub(super) fn keep(&mut self, slot: Slot, deletion: Timestamp, at: Timestamp) {
        if self.replaced.insert((slot, deletion), at) != Some(at) {
            self.queue.push_back((at, (slot, deletion)));
        }
    }

    /// A slot's newest kept deletion up to this time.
    pub(super) fn newest_by(&self, slot: Slot, time: Timestamp) -> Option<Timestamp> {
        self.replaced.range((slot, Timestamp::ZERO)..=(slot, time)).next_back().map(|((_, at), _)| *at)
    }

    /// Drops those that were replaced by this time.
    pub(super) fn drop_up_to(&mut self, cut: Timestamp) {
        while let Some((at, place)) = self.queue.pop_front_if(|(at, _)| *at <= cut) {
            if self.replaced.get(&place) == Some(&at) {
                self.replaced.remove(&place);
            }
        }
        self.queue.shrink_to(2 * self.queue.len());
    }

    /// About how much memory they occupy.
    pub(super) fn bytes(&self) -> u64 {
        VALUE_BYTES * self.queue.len() as u64
    }
}
