//! Chooses the replica for a request that any replica can serve.
//!
//! Replicas are tried from the nearest to the farthest, and then again from the start. Those at
//! about the same distance keep the order of the shard map, which differs between shards and so
//! spreads the load. An impaired node comes last, and one that is not current is used only if no
//! other is left. This needs no regions, and safety does not depend on it.

use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use smallvec::SmallVec;
use std::time::Duration;
use worker::health::Standing;
use worker::network::Outbox;

/// Round trips that exceed the shortest by less than this count as equal to it.
const SAME_DISTANCE: Duration = Duration::from_millis(1);

/// What a replica is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Read,
    WeakWrite,
}

/// The standing of a replica for this node's clients. They wait for their own node in any case, so
/// its slowness is no reason to use another, unless that would store a write better.
fn standing_for(purpose: Purpose, node: NodeId, outbox: &Outbox) -> Standing {
    let standings = outbox.standings();
    let is_usable = purpose == Purpose::Read || !standings.should_forward_writes();
    if node != outbox.me() {
        standings.of(node)
    } else if standings.own().is_current() && is_usable {
        Standing::Healthy
    } else {
        standings.own().max(Standing::Impaired)
    }
}

/// The next replica to try after `last`, the local one first. The first attempt avoids a node that
/// is back from an outage, because its replica may be far behind the session, and its link is busy.
/// Every attempt avoids one that is stopping, because a weak write without a reply cannot be sent
/// again.
pub(crate) fn next_replica(
    replicas: &[NodeId],
    last: Option<NodeId>,
    purpose: Purpose,
    outbox: &Outbox,
) -> Option<NodeId> {
    let own = replicas.iter().position(|replica| *replica == outbox.me());
    let standing = |node| standing_for(purpose, node, outbox);
    if last.is_none() && own.is_some() && standing(outbox.me()) == Standing::Healthy {
        return Some(outbox.me());
    }
    let distance = |node: NodeId| outbox.round_trips().distance(node).unwrap_or(Duration::MAX);
    let usable = || (0..replicas.len()).filter(|at| outbox.may_hand_to(replicas[*at]));
    let nearest = usable().map(|at| distance(replicas[at])).min()?;
    let place = |at: usize| {
        let detour =
            if Some(at) == own { Duration::ZERO } else { distance(replicas[at]).saturating_sub(nearest) };
        (
            standing(replicas[at]),
            Some(detour).filter(|it| *it >= SAME_DISTANCE),
            (at + replicas.len() - own.unwrap_or(1)) % replicas.len(),
        )
    };
    let tried = last.and_then(|last| replicas.iter().position(|replica| *replica == last)).map(place);
    let next = usable().min_by_key(|at| {
        let is_back = last.is_none() && outbox.round_trips().may_be_catching_up(replicas[*at]);
        let is_behind = !standing(replicas[*at]).is_current();
        (is_behind, outbox.is_stopping(replicas[*at]), is_back, Some(place(*at)) <= tried, place(*at))
    });
    next.map(|at| replicas[at])
}

/// The replicas that cannot catch up with a request.
#[derive(Debug, Default)]
pub(crate) struct Rejections(SmallVec<NodeId, 2>);

impl Rejections {
    /// Adds a replica. Returns whether no other is left to ask.
    pub(super) fn add(&mut self, node: NodeId, group: GroupId, routing: &Routing, outbox: &Outbox) -> bool {
        let replicas = routing.replicas(group);
        self.0.retain(|known| *known != node && replicas.contains(known));
        self.0.push(node);
        let is_left_out = |node| outbox.is_absent(node) || !outbox.standings().of(node).is_current();
        replicas.iter().all(|replica| self.0.contains(replica) || is_left_out(*replica))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::peer::LogProgress;
    use proto::time::Mono;
    use worker::health::{Condition, Standings};

    #[test]
    fn the_local_replica_is_tried_first_and_then_the_reachable_ones() {
        let mut outbox = Outbox::new(NodeId(2));
        outbox.set_hops(&[(NodeId(3), NodeId(3))].into());
        let replicas = [NodeId(1), NodeId(2), NodeId(3)];
        assert_eq!(next_replica(&replicas, None, Purpose::Read, &outbox), Some(NodeId(2)));
        assert_eq!(next_replica(&replicas, Some(NodeId(2)), Purpose::Read, &outbox), Some(NodeId(3)));
        assert_eq!(
            next_replica(&replicas, Some(NodeId(3)), Purpose::Read, &outbox),
            Some(NodeId(2)),
            "1 is not linked"
        );
        assert_eq!(next_replica(&[NodeId(1), NodeId(3)], None, Purpose::Read, &outbox), Some(NodeId(3)));
        outbox.set_silent(NodeId(3), true);
        assert_eq!(
            next_replica(&[NodeId(1), NodeId(3)], None, Purpose::Read, &outbox),
            None,
            "3 is unresponsive"
        );
        outbox.set_silent(NodeId(3), false);
        assert_eq!(next_replica(&[], None, Purpose::Read, &outbox), None);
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
                outbox.round_trips_mut().record(
                    NodeId(node),
                    Duration::from_micros(*us),
                    now,
                    now,
                    Default::default(),
                );
            }
        }
    }

    #[test]
    fn sick_replicas_come_last_or_not_at_all() {
        let mut outbox = Outbox::new(NodeId(1));
        outbox.set_hops(&[2, 3, 4].map(|node| (NodeId(node), NodeId(node))).into());
        let mut choices = |sick: u64, log, lacks_space| {
            let conditions = [(NodeId(sick), Condition { log: Some(log), is_unfit: true, slowness: None })];
            outbox.set_standings(Standings::new(NodeId(1), &conditions.into(), true, lacks_space));
            let for_write = next_replica(&[NodeId(1), NodeId(2)], None, Purpose::WeakWrite, &outbox);
            (attempts(&[1, 2], &outbox), attempts(&[2, 3, 4], &outbox), for_write.map(|node| node.0))
        };
        assert_eq!(choices(3, LogProgress::Steady, false).1, [4, 2, 3, 4, 2]);
        assert_eq!(choices(3, LogProgress::Stopped, false).1, [4, 2, 4, 2, 4]);
        assert_eq!(choices(1, LogProgress::Stopped, false).0, [2; 5]);
        let (reads, _, write) = choices(1, LogProgress::Steady, true);
        assert_eq!((reads[0], write), (1, Some(2)), "a node that lacks space still reads");
    }

    fn attempts(replicas: &[u64], outbox: &Outbox) -> Vec<u64> {
        let replicas: Vec<NodeId> = replicas.iter().copied().map(NodeId).collect();
        let next = |last: &NodeId| next_replica(&replicas, Some(*last), Purpose::Read, outbox);
        std::iter::successors(next_replica(&replicas, None, Purpose::Read, outbox), next)
            .take(5)
            .map(|it| it.0)
            .collect()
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
