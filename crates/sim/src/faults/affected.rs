//! Which nodes a fault affects at present. Clients use this to tell what they are promised.
//!
//! Not here: what a fault leaves behind, such as an election or a replica that must catch up, and
//! the loss of frames that a world has all the time.

use crate::world::World;
use proto::limits::MAX_CLOCK_OFFSET_MS;

impl World {
    /// The nodes that a fault affects now, numbered from 0.
    pub fn affected_nodes(&self) -> Vec<usize> {
        (0..self.nodes()).filter(|node| self.is_affected(*node)).collect()
    }

    /// Whether a node is down, stopping or frozen, or has a fault of its disk, clock or links. The
    /// isolation of a minority, or its slow links, do not affect the other nodes.
    pub fn is_affected(&self, node: usize) -> bool {
        self.has_local_fault(node) || self.has_network_fault(node)
    }

    fn has_local_fault(&self, node: usize) -> bool {
        let machine = &self.machines[node];
        self.serving_process(node).is_none()
            || machine.paused_until.max(machine.stalled_until) > self.now()
            || machine.disk_slowness > 1
            || machine.disk.capacity_bytes.is_some()
            || machine.is_damaged
            || self.plan.is_some()
                && self.params.actors.sickness.is_some_and(|it| it.node == node && it.since <= self.now())
            || machine.clocks.wall_offset_ms().unsigned_abs() > MAX_CLOCK_OFFSET_MS / 2
    }

    fn has_network_fault(&self, node: usize) -> bool {
        let network = &self.network;
        let is_cut_off = || {
            let largest = network.largest_part();
            2 * largest.len() <= self.nodes() || largest.iter().any(|peer| !network.is_whole(node, *peer))
        };
        network.storm_loss_ppm > 0
            || network.storm_slowness > 1
            || self.outages.rate_of(node).is_some()
            || self.link_faults.affects(node, self.now())
            || (0..self.nodes()).any(|peer| !network.is_whole(node, peer)) && is_cut_off()
    }
}
