//! The forwards of weak writes that this node has received before.
//!
//! A frame may arrive twice, and the second copy late. The log protects a strong write from that. A
//! weak write becomes a tentative write as soon as a replica takes it, so the replica must
//! recognize the copy. Whether it took or refused the first, it drops the second without an answer.
//!
//! A coordinator gives each forward a number of its own, also when it tries again after a refusal.
//! So a refusal is final for its number.
//!
//! Not here: copies from before a restart of this node. No link outlives that.

use proto::ids::{CoordinatorId, Incarnation};
use std::collections::{BTreeMap, BTreeSet};

/// How many numbers are remembered one by one for each coordinator.
const MAX_REMEMBERED: usize = 16_384;

/// The forwards from one start of a coordinator.
#[derive(Debug, Default)]
struct Met {
    incarnation: Incarnation,
    /// All numbers up to this one count as received.
    gc_floor: u64,
    /// The numbers above it that were received.
    numbers: BTreeSet<u64>,
}

/// The forwards of all coordinators.
#[derive(Debug, Default)]
pub struct Once {
    coordinators: BTreeMap<CoordinatorId, Met>,
}

impl Once {
    /// Whether this forward arrives for the first time. Afterwards it counts as received.
    pub fn is_first(&mut self, coordinator: CoordinatorId, incarnation: Incarnation, id: u64) -> bool {
        let met = self.coordinators.entry(coordinator).or_default();
        if incarnation < met.incarnation {
            return false;
        }
        if incarnation > met.incarnation {
            *met = Met { incarnation, ..Met::default() };
        }
        if id <= met.gc_floor || !met.numbers.insert(id) {
            return false;
        }
        while met.numbers.len() > MAX_REMEMBERED {
            // A forward that arrives so late is dropped, and its coordinator answers the client
            // *unknown*.
            met.gc_floor = met.numbers.pop_first().unwrap_or(met.gc_floor);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_copy_is_known_again_and_a_new_start_counts_anew() {
        let mut once = Once::default();
        let mut first = |start, id| once.is_first(CoordinatorId(1), Incarnation(start), id);
        assert!(first(1, 7) && first(1, 3) && !first(1, 7) && !first(1, 3));
        assert!(first(2, 3) && !first(1, 9), "of the earlier start nothing is taken any more");
        for id in 10..10 + MAX_REMEMBERED as u64 {
            assert!(first(2, id));
        }
        assert!(!first(2, 3) && !first(2, 2), "forgotten counts as met");
    }
}
