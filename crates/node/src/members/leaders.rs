//! Decides where each group should be led, and hands over the leaderships that belong elsewhere.
//!
//! Leaders avoid slow nodes (`worker::network::slowness`). The first worker finds those by their
//! round trips, and exchanges reports with its peers. Nodes are compared only within their region,
//! so distance alone is not slowness.

use crate::outputs::Outputs;
use crate::shutdown::Shutdown;
use crate::transfers::Transfers;
use group::Replicas;
use group::balancing::{LeaderRegions, Leadership};
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::time::Mono;
use worker::event::Event;
use worker::facts::Facts;
use worker::network::{Detector, Outbox, Tally};

/// The preferred leaders, and the rankings from which they follow.
#[derive(Default)]
pub(crate) struct Leaders {
    leadership: Leadership,
    leader_regions: LeaderRegions,
    slow_peers: Detector,
    slow_nodes: Tally,
}

/// How soon a node must transfer leaderships.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// It is stopping, or unfit to lead.
    AtOnce,
    /// It is slow.
    Soon,
    /// A transfer would only improve the placement of leaders.
    MayWait,
}

impl Leaders {
    /// Checks the peers, sends this node's report if it has one, and updates the marks.
    pub(crate) fn find_slow_nodes(
        &mut self,
        facts: &Facts,
        outputs: &mut Outputs,
        is_busy: impl Fn(NodeId) -> bool,
    ) {
        let now = facts.now.mono;
        let metadata = &facts.metadata;
        let mut regions: Vec<Vec<NodeId>> = facts.routing.geography().by_region().into_values().collect();
        regions.iter_mut().for_each(|nodes| nodes.retain(|node| !metadata.is_replaced(*node)));
        let is_peer =
            |node: &NodeId| *node != facts.me && facts.routing.geography().share_region(facts.me, *node);
        let peers = regions.iter().flatten().copied().filter(is_peer);
        // The minimum ignores pauses and short queues. A peer that runs a slow command is not
        // checked, because that work would move with its leaders.
        let usable =
            |node| outputs.outbox.round_trips().current_minimum(node, now).filter(|_| !is_busy(node));
        let round_trips: Vec<_> = peers.map(|node| (node, usable(node))).collect();
        self.slow_peers.observe(&round_trips, now);

        let slow: Vec<NodeId> = self.slow_peers.reported().collect();
        if !slow.is_empty() {
            outputs.outbox.send_to_peers(&Message::SlowPeers { nodes: slow.clone() });
            self.slow_nodes.record(facts.me, slow, now);
        }
        self.slow_nodes.count(facts.me, &regions, now, &mut outputs.events);
    }

    /// Updates the preferred leader of each group.
    pub(crate) fn choose(&mut self, facts: &Facts, outbox: &Outbox, shutdown: &Shutdown) {
        let now = facts.now.mono;
        let mut eligible = facts.peers.eligible();
        eligible.retain(|node| outbox.reaches(*node));
        if !shutdown.is_stopping() && facts.may_lead() {
            eligible.insert(facts.me);
        }
        let fast = eligible.difference(self.slow_nodes.marked()).copied().collect();
        let by_region = self.leader_regions.rank(
            facts.me,
            &fast,
            facts.routing.geography(),
            facts.config.region_settle,
            now,
        );
        let metadata_replicas = facts.metadata.metadata_replicas();
        self.leadership.update(eligible, fast, by_region, &facts.routing, &metadata_replicas, now);
    }

    /// How soon this node must give up the leaderships that it should not have.
    pub(crate) fn urgency(&self, facts: &Facts, shutdown: &Shutdown) -> Urgency {
        if shutdown.is_stopping() || !facts.may_lead() {
            Urgency::AtOnce
        } else if self.slow_nodes.marked().contains(&facts.me) {
            Urgency::Soon
        } else {
            Urgency::MayWait
        }
    }

    /// Begins the leadership transfers that are due.
    pub(crate) fn hand_over(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outputs: &mut Outputs,
        transfers: &Transfers,
        urgency: Urgency,
        is_busy: impl Fn(NodeId) -> bool,
    ) {
        let now = facts.now.mono;
        let at_once = urgency == Urgency::AtOnce;
        let may_wait = urgency == Urgency::MayWait;
        // A new leader would begin the snapshot again.
        let stays = |group| may_wait && transfers.streams().is_fetched(group);
        let may_take = |group, node| outputs.outbox.reaches(node) && !is_busy(node) && !stays(group);
        let begun = self.leadership.hand_over(
            facts.me,
            at_once,
            facts.config.settle,
            now,
            &mut replicas.groups,
            may_take,
        );
        for (group, to) in begun {
            replicas.dirty.insert(group);
            outputs.events.push(Event::TransferBegun { group, to });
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
