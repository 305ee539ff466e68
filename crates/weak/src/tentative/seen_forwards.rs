//! Detects duplicates of forwarded weak writes.
//!
//! A frame may arrive twice, and the duplicate may be late. The log protects strong writes from
//! that. A weak write becomes a tentative write as soon as a replica accepts it, so the replica
//! must recognize the duplicate. It drops the duplicate without a reply, whether it accepted or
//! rejected the original.
//!
//! A coordinator gives each forward a new ID, even when it retries after a rejection. So a
//! rejection is final for its ID.
//!
//! Duplicates from before a restart of this node cannot arrive, because no link survives a restart.

use maps::SmallMap;
use proto::ids::{CoordinatorId, Incarnation};
use std::collections::BTreeSet;

/// The number of IDs remembered individually for each coordinator.
const MAX_REMEMBERED: usize = 16_384;

/// The forwards from one incarnation of a coordinator.
#[derive(Debug, Default)]
struct Received {
    incarnation: Incarnation,
    /// All numbers up to this one count as received.
    gc_floor: u64,
    /// The numbers above it that were received.
    numbers: BTreeSet<u64>,
}

/// The forwards of all coordinators.
#[derive(Debug, Default)]
pub(crate) struct SeenForwards {
    coordinators: SmallMap<CoordinatorId, Received>,
}

impl SeenForwards {
    /// Whether this forward arrives for the first time. Afterwards it counts as received.
    pub(crate) fn is_first(&mut self, coordinator: CoordinatorId, incarnation: Incarnation, id: u64) -> bool {
        let received = self.coordinators.entry(coordinator).or_default();
        if incarnation < received.incarnation {
            return false;
        }
        if incarnation > received.incarnation {
            *received = Received { incarnation, ..Received::default() };
        }
        if id <= received.gc_floor || !received.numbers.insert(id) {
            return false;
        }
        while received.numbers.len() > MAX_REMEMBERED {
            // A forward that arrives this late is dropped, and its coordinator reports an *unknown*
            // outcome.
            received.gc_floor = received.numbers.pop_first().unwrap_or(received.gc_floor);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_are_detected_per_incarnation() {
        let mut seen = SeenForwards::default();
        let mut first = |start, id| seen.is_first(CoordinatorId(1), Incarnation(start), id);
        assert!(first(1, 7) && first(1, 3) && !first(1, 7) && !first(1, 3));
        assert!(first(2, 3) && !first(1, 9), "an earlier incarnation is ignored");
        for id in 10..10 + MAX_REMEMBERED as u64 {
            assert!(first(2, id));
        }
        assert!(!first(2, 3) && !first(2, 2), "forgotten IDs count as received");
    }
}
