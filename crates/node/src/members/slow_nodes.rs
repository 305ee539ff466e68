//! Passes this node's round trips to `slowness`, and exchanges reports of slow peers.
//!
//! Nodes are compared only within their region, so distance alone is not slowness.
//!
//! Only the first worker does this, with each announcement.

use crate::Core;
use proto::ids::NodeId;
use proto::peer::Message;
use std::time::Duration;

impl Core {
    /// Checks the peers, sends this node's report if it has one, and updates the marks.
    pub(crate) fn find_slow_nodes(&mut self) {
        let (now, metadata) = (self.now.mono, &self.metadata);
        let mut regions: Vec<Vec<NodeId>> = self.routing.geography().by_region().into_values().collect();
        regions.iter_mut().for_each(|nodes| nodes.retain(|node| !metadata.is_replaced(*node)));
        let is_peer =
            |node: &NodeId| *node != self.me && self.routing.geography().share_region(self.me, *node);
        let peers = regions.iter().flatten().copied().filter(is_peer);
        let round_trips: Vec<_> = peers.map(|node| (node, self.usable_round_trip(node))).collect();
        self.slow_peers.observe(&round_trips, now);

        let slow: Vec<NodeId> = self.slow_peers.reported().collect();
        if !slow.is_empty() {
            for node in self.outbox.reachable().collect::<Vec<_>>() {
                self.outbox.send(node, Message::SlowPeers { nodes: slow.clone() });
            }
            self.slow_nodes.record(self.me, slow, now);
        }
        self.slow_nodes.count(self.me, &regions, now, &mut self.events);
    }

    /// The minimum ignores pauses and short queues. A peer that runs a slow command is not checked,
    /// because that work would move with its leaders.
    fn usable_round_trip(&self, node: NodeId) -> Option<Duration> {
        let now = self.now.mono;
        self.outbox.round_trips().current_minimum(node, now).filter(|_| !self.busy.has(node, now))
    }
}
