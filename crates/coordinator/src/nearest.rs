//! Chooses the replica for a request that any replica can serve.
//!
//! Replicas are tried from the nearest to the farthest, and then again from the start. Those at
//! about the same distance keep the order of the shard map, which differs between shards and so
//! spreads the load. This needs no regions, and safety does not depend on it.

use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use smallvec::SmallVec;
use std::time::Duration;
use worker::network::Outbox;

/// Round trips that exceed the shortest by less than this count as equal to it.
const SAME_DISTANCE: Duration = Duration::from_millis(1);

/// The next replica to try after `last`, the local one first. The first attempt avoids a node that
/// is back from an outage, because its replica may be far behind the session, and its link is busy.
/// Every attempt avoids one that is stopping, because a weak write without a reply cannot be sent
/// again.
pub(crate) fn next_replica(replicas: &[NodeId], last: Option<NodeId>, outbox: &Outbox) -> Option<NodeId> {
    let own = replicas.iter().position(|replica| *replica == outbox.me());
    if last.is_none() && own.is_some() {
        return Some(outbox.me());
    }
    let distance = |node: NodeId| outbox.round_trips().distance(node).unwrap_or(Duration::MAX);
    let usable = || (0..replicas.len()).filter(|at| outbox.may_hand_to(replicas[*at]));
    let nearest = usable().map(|at| distance(replicas[at])).min()?;
    let place = |at: usize| {
        let detour =
            if Some(at) == own { Duration::ZERO } else { distance(replicas[at]).saturating_sub(nearest) };
        (
            Some(detour).filter(|it| *it >= SAME_DISTANCE),
            (at + replicas.len() - own.unwrap_or(1)) % replicas.len(),
        )
    };
    let tried = last.and_then(|last| replicas.iter().position(|replica| *replica == last)).map(place);
    let next = usable().min_by_key(|at| {
        let is_back = last.is_none() && outbox.round_trips().may_be_catching_up(replicas[*at]);
        (outbox.is_stopping(replicas[*at]), is_back, Some(place(*at)) <= tried, place(*at))
    });
    next.map(|at| replicas[at])
}

/// The replicas that cannot catch up with a request.
#[derive(Debug, Default)]
pub(crate) struct Rejections(SmallVec<[NodeId; 2]>);

impl Rejections {
    /// Adds a replica. Returns whether no other is left to ask.
    pub(super) fn add(&mut self, node: NodeId, group: GroupId, routing: &Routing, outbox: &Outbox) -> bool {
        let replicas = routing.replicas(group);
        self.0.retain(|known| *known != node && replicas.contains(known));
        self.0.push(node);
        replicas.iter().all(|replica| self.0.contains(replica) || outbox.is_absent(*replica))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::time::Mono;

    #[test]
    fn the_local_replica_is_tried_first_and_then_the_reachable_ones() {
        let mut outbox = Outbox::new(NodeId(2));
        outbox.set_hops(&[(NodeId(3), NodeId(3))].into());
        let replicas = [NodeId(1), NodeId(2), NodeId(3)];
        assert_eq!(next_replica(&replicas, None, &outbox), Some(NodeId(2)));
        assert_eq!(next_replica(&replicas, Some(NodeId(2)), &outbox), Some(NodeId(3)));
        assert_eq!(next_replica(&replicas, Some(NodeId(3)), &outbox), Some(NodeId(2)), "1 is not linked");
        assert_eq!(next_replica(&[NodeId(1), NodeId(3)], None, &outbox), Some(NodeId(3)));
        outbox.set_silent(NodeId(3), true);
        assert_eq!(next_replica(&[NodeId(1), NodeId(3)], None, &outbox), None, "3 is unresponsive");
        outbox.set_silent(NodeId(3), false);
        assert_eq!(next_replica(&[], None, &outbox), None);
    }

    /// The outbox of node 9, with these round trips in microseconds to the nodes from 1 on.
    fn measured(round_trips: &[u64]) -> Outbox {
        let mut outbox = Outbox::new(NodeId(9));
        outbox.set_hops(&(1..=round_trips.len() as u64).map(|node| (NodeId(node), NodeId(node))).collect());
        measure(&mut outbox, round_trips, 0);
        outbox
    }

    fn measure(outbox: &mut Outbox, round_trips: &[u64], second: u64) {
        for tenth in 1..=20 {
            let now = Mono((10 * second + tenth) * 100_000_000);
            for (node, us) in (1..).zip(round_trips) {
                outbox.round_trips_mut().record(NodeId(node), Duration::from_micros(*us), now, now);
            }
        }
    }

    fn attempts(replicas: &[u64], outbox: &Outbox) -> Vec<u64> {
        let replicas: Vec<NodeId> = replicas.iter().copied().map(NodeId).collect();
        let next = |last: &NodeId| next_replica(&replicas, Some(*last), outbox);
        std::iter::successors(next_replica(&replicas, None, outbox), next).take(5).map(|it| it.0).collect()
    }

    #[test]
    fn replicas_are_tried_from_the_nearest_on() {
        let outbox = measured(&[300, 150_000, 70_000, 900]);
        assert_eq!(attempts(&[1, 2, 3], &outbox), [1, 3, 2, 1, 3]);
        assert_eq!(attempts(&[1, 9, 2, 3], &outbox), [9, 1, 3, 2, 9]);
        assert_eq!(attempts(&[1, 4, 2], &outbox), [4, 1, 2, 4, 1]);
        assert_eq!(attempts(&[4, 1, 2], &outbox), [1, 4, 2, 1, 4]);
    }

    #[test]
    fn a_longer_route_changes_the_order_but_load_does_not() {
        let mut outbox = measured(&[200, 200]);
        measure(&mut outbox, &[200, 4_000], 2);
        assert_eq!(attempts(&[1, 2], &outbox)[0], 2);
        measure(&mut outbox, &[200, 40_000], 4);
        assert_eq!(attempts(&[1, 2], &outbox)[0], 1);
    }
}
