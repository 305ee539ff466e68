//! Decides where each group should be led, and hands over the leaderships that belong elsewhere.
//!
//! Leaders avoid slow nodes (`worker::network::slowness`). The first worker finds those by their
//! round trips, and exchanges reports with its peers. Nodes are compared only within their region,
//! so distance alone is not slowness.

use crate::env::Env;
use crate::shutdown::Shutdown;
use crate::transfers::Transfers;
use group::balancing::{LeaderRegions, Leadership};
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::time::Mono;
use worker::event::Event;
use worker::network::{Detector, Tally};

/// The preferred leaders, and the rankings from which they follow.
#[derive(Default)]
pub(crate) struct Leaders {
    leadership: Leadership,
    leader_regions: LeaderRegions,
    slow_peers: Detector,
    slow_nodes: Tally,
}

impl Leaders {
    /// Checks the peers, sends this node's report if it has one, and updates the marks.
    pub(crate) fn find_slow_nodes(&mut self, env: &mut Env, is_busy: impl Fn(NodeId) -> bool) {
        let now = env.now.mono;
        let metadata = &env.metadata;
        let mut regions: Vec<Vec<NodeId>> = env.routing.geography().by_region().into_values().collect();
        regions.iter_mut().for_each(|nodes| nodes.retain(|node| !metadata.is_replaced(*node)));
        let is_peer = |node: &NodeId| *node != env.me && env.routing.geography().share_region(env.me, *node);
        let peers = regions.iter().flatten().copied().filter(is_peer);
        // The minimum ignores pauses and short queues. A peer that runs a slow command is not
        // checked, because that work would move with its leaders.
        let usable = |node| env.outbox.round_trips().current_minimum(node, now).filter(|_| !is_busy(node));
        let round_trips: Vec<_> = peers.map(|node| (node, usable(node))).collect();
        self.slow_peers.observe(&round_trips, now);

        let slow: Vec<NodeId> = self.slow_peers.reported().collect();
        if !slow.is_empty() {
            env.send_to_peers(&Message::SlowPeers { nodes: slow.clone() });
            self.slow_nodes.record(env.me, slow, now);
        }
        self.slow_nodes.count(env.me, &regions, now, &mut env.events);
    }

    /// Updates the preferred leader of each group.
    pub(crate) fn choose(&mut self, env: &Env, shutdown: &Shutdown) {
        let now = env.now.mono;
        let mut eligible = env.peers.eligible();
        eligible.retain(|node| env.outbox.reaches(*node));
        if !shutdown.is_stopping() && env.may_lead() {
            eligible.insert(env.me);
        }
        let fast = eligible.difference(self.slow_nodes.marked()).copied().collect();
        let by_region =
            self.leader_regions.rank(env.me, &fast, env.routing.geography(), env.config.region_settle, now);
        let metadata_replicas = env.metadata.metadata_replicas();
        self.leadership.update(eligible, fast, by_region, &env.routing, &metadata_replicas, now);
    }

    /// Begins the leadership transfers that are due. If this node `was_busy` a moment ago, its
    /// followers may be running the same slow write without having been reported yet.
    pub(crate) fn hand_over(
        &mut self,
        env: &mut Env,
        transfers: &Transfers,
        shutdown: &Shutdown,
        was_busy: bool,
        is_busy: impl Fn(NodeId) -> bool,
    ) {
        let now = env.now.mono;
        let at_once = shutdown.is_stopping() || !env.may_lead();
        let may_wait = !at_once && !self.slow_nodes.marked().contains(&env.me);
        // A busy successor would campaign much later, and with an outdated log.
        if may_wait && was_busy {
            return;
        }
        // A new leader would begin the snapshot again.
        let stays = |group| may_wait && transfers.streams().is_fetched(group);
        let may_take = |group, node| env.outbox.reaches(node) && !is_busy(node) && !stays(group);
        let begun =
            self.leadership.hand_over(env.me, at_once, env.config.settle, now, &mut env.groups, may_take);
        for (group, to) in begun {
            env.dirty.insert(group);
            env.events.push(Event::TransferBegun { group, to });
        }
    }

    pub(crate) fn preferred(&self, id: GroupId) -> Option<NodeId> {
        self.leadership.preferred(id)
    }

    pub(crate) fn slow_peers_reported(&mut self, from: NodeId, nodes: Vec<NodeId>, now: Mono) {
        self.slow_nodes.record(from, nodes, now);
    }

    pub(crate) fn slow_nodes(&self) -> &Tally {
        &self.slow_nodes
    }

    /// Takes over the first worker's result.
    pub(crate) fn adopt_slow_nodes(&mut self, slow_nodes: Tally) {
        self.slow_nodes = slow_nodes;
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.slow_peers.check_invariants();
        self.slow_nodes.check_invariants();
    }
}
