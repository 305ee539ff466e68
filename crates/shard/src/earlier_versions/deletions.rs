//! The earlier versions of absent keys, for reads at the node's cut.
//!
//! An absent key has its slot's newest deletion as its version. A read of an earlier state must
//! report the version of that state, or a session would see versions move backward.
//!
//! A batch changes that deletion only at its outcome, but such a read misses the batch's keys from
//! the commit on. In between, those keys alone have the commit time as their version.
//!
//! Invariant: each value is kept until the cut has passed the entry that replaced it.

use proto::hlc::Timestamp;
use std::collections::{BTreeMap, VecDeque};

/// The memory of one value.
const VALUE_BYTES: u64 = 96;

/// The earlier deletions of one shard. A place `P` is a slot or the hash of a key.
#[derive(Debug)]
pub(super) struct EarlierDeletions<P> {
    /// The time of the last entry that may have replaced each.
    replaced: BTreeMap<(P, Timestamp), Timestamp>,
    /// The contents of `replaced`, in the order of the entries.
    queue: VecDeque<(Timestamp, (P, Timestamp))>,
}

impl<P: Copy + Ord> EarlierDeletions<P> {
    pub(super) fn new() -> Self {
        EarlierDeletions { replaced: BTreeMap::new(), queue: VecDeque::new() }
    }

    /// Keeps a deletion that the entry at this time may replace.
    pub(super) fn keep(&mut self, place: P, deletion: Timestamp, at: Timestamp) {
        if self.replaced.insert((place, deletion), at) != Some(at) {
            self.queue.push_back((at, (place, deletion)));
        }
    }

    /// The newest kept deletion of a place up to this time.
    pub(super) fn newest_by(&self, place: P, time: Timestamp) -> Option<Timestamp> {
        self.replaced.range((place, Timestamp::ZERO)..=(place, time)).next_back().map(|((_, at), _)| *at)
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
