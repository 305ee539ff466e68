//! The injected delay of each link.
//!
//! A link is a pair of nodes. Its delay applies to each direction, so a round trip takes twice as
//! long. A new delay replaces the old one. Bounded by `MAX_FAULT_DELAYS` and `MAX_FAULT_DELAY_MS`.
//! `links::delay_queue` holds the frames.

use super::Direction;
use crate::limits::{MAX_FAULT_DELAY_MS, MAX_FAULT_DELAYS};
use proto::ids::NodeId;
use proto::status::LinkDelay;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use utoipa::ToSchema;

/// A delayed link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub(crate) struct Delay {
    /// Its two ends.
    #[schema(value_type = [u64; 2])]
    pub nodes: [NodeId; 2],
    /// The delay in each direction, in milliseconds.
    pub ms: u64,
}

impl From<Delay> for LinkDelay {
    fn from(Delay { nodes, ms }: Delay) -> LinkDelay {
        LinkDelay { nodes: nodes.map(|node| node.0), ms }
    }
}

/// All delayed links, as one node has them on record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Delays(BTreeMap<[NodeId; 2], u64>);

fn link(a: NodeId, b: NodeId) -> [NodeId; 2] {
    [a.min(b), a.max(b)]
}

impl Delays {
    /// How long a frame between these two is held.
    pub(super) fn between(&self, a: NodeId, b: NodeId) -> Option<Duration> {
        self.0.get(&link(a, b)).map(|&ms| Duration::from_millis(ms))
    }

    /// Adds these delays, clamped to the maximum. Links beyond the limit are ignored: no cluster
    /// has that many pairs.
    pub(super) fn delay(&mut self, delays: &[Delay]) {
        for &Delay { nodes: [a, b], ms } in delays {
            let is_known = self.0.contains_key(&link(a, b));
            if a != b && (is_known || self.0.len() < MAX_FAULT_DELAYS) {
                self.0.insert(link(a, b), ms.clamp(1, MAX_FAULT_DELAY_MS));
            }
        }
    }

    /// Removes the delays of the links with these directions.
    pub(super) fn heal(&mut self, directions: &[Direction]) {
        for direction in directions {
            self.0.remove(&link(direction.from, direction.to));
        }
    }

    /// Removes all delays.
    pub(super) fn heal_all(&mut self) {
        self.0.clear();
    }

    /// All of them, in order.
    pub(super) fn list(&self) -> Vec<Delay> {
        self.0.iter().map(|(&nodes, &ms)| Delay { nodes, ms }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_has_one_delay_whichever_end_is_named_first() {
        let one = NodeId(1);
        let two = NodeId(2);
        let three = NodeId(3);
        let mut delays = Delays::default();
        delays.delay(&[Delay { nodes: [two, one], ms: 10 }, Delay { nodes: [one, three], ms: 7 }]);
        delays.delay(&[Delay { nodes: [one, two], ms: 20 }, Delay { nodes: [one, one], ms: 20 }]);
        assert_eq!(delays.between(one, two), Some(Duration::from_millis(20)));
        assert_eq!(delays.between(two, one), Some(Duration::from_millis(20)));
        assert_eq!((delays.between(two, three), delays.between(one, one)), (None, None));
        delays.heal(&Direction::both(two, one));
        assert_eq!(delays.list(), [Delay { nodes: [one, three], ms: 7 }]);
        delays.heal_all();
        assert_eq!(delays.list(), []);
    }

    #[test]
    fn delays_and_their_number_are_bounded() {
        let mut delays = Delays::default();
        let made_up: Vec<_> = (0..2 * MAX_FAULT_DELAYS as u64)
            .map(|n| Delay { nodes: [NodeId(0), NodeId(n + 1)], ms: u64::MAX })
            .collect();
        delays.delay(&made_up);
        assert_eq!(delays.list().len(), MAX_FAULT_DELAYS);
        assert_eq!(delays.between(NodeId(0), NodeId(1)), Some(Duration::from_millis(MAX_FAULT_DELAY_MS)));
    }
}
