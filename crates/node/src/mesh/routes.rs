//! Shortest paths through the graph of link states.
//!
//! This is a breadth-first search over directed edges: a frame passes from `a` to `b` if `b`
//! receives from `a`. Among equally short paths it picks the one whose first relay has the lowest
//! ID, so routing is deterministic. Each relay runs its own search on the same link states. While
//! these still differ, a frame may take a detour, which its hop limit bounds.

use maps::SmallMap;
use proto::ids::NodeId;
use std::collections::{BTreeSet, VecDeque};

/// For each node that can be reached from `me`, the first hop towards it. `heard_by(n)` returns the
/// nodes that receive from `n`.
pub(super) fn first_hops(
    me: NodeId,
    heard_by: impl Fn(NodeId) -> BTreeSet<NodeId>,
) -> SmallMap<NodeId, NodeId> {
    let mut hops = SmallMap::new();
    let mut queue = VecDeque::from([(me, None)]);
    while let Some((node, first)) = queue.pop_front() {
        for next in heard_by(node) {
            if next != me && !hops.contains_key(&next) {
                let first = first.unwrap_or(next);
                hops.insert(next, first);
                queue.push_back((next, Some(first)));
            }
        }
    }
    hops
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hops(me: u64, edges: &[(u64, u64)]) -> Vec<(u64, u64)> {
        let heard_by = |node: NodeId| {
            edges.iter().filter(|(from, _)| *from == node.0).map(|(_, to)| NodeId(*to)).collect()
        };
        first_hops(NodeId(me), heard_by).into_iter().map(|(to, first)| (to.0, first.0)).collect()
    }

    #[test]
    fn shortest_path_wins_and_ties_go_to_the_lowest_relay() {
        assert_eq!(hops(1, &[(1, 2), (2, 3), (3, 4), (1, 4), (4, 3)]), [(2, 2), (3, 2), (4, 4)]);
        assert_eq!(hops(1, &[(1, 2), (2, 3), (3, 4), (4, 5)]), [(2, 2), (3, 2), (4, 2), (5, 2)]);
    }

    #[test]
    fn broken_direction_is_not_a_route() {
        assert_eq!(hops(1, &[(2, 1), (1, 3), (3, 2)]), [(2, 3), (3, 3)]);
        assert_eq!(hops(1, &[(2, 1)]), []);
    }
}
