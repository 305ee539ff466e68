//! Drives the mesh: sends link states, reacts to route changes, and relays other nodes' frames.
//!
//! Link states are sent only to direct peers: all fresh ones with each announcement, and changes
//! immediately. Every other message has a destination and is sent to the first hop that the mesh
//! selects. When a node has no route, the core treats that as a broken link and restarts everything
//! that waits for the node.
//!
//! `mesh` computes the routes.

use crate::core::Core;
use bytes::Bytes;
use proto::ids::NodeId;
use proto::peer::frame::{Addresses, Frame};
use proto::peer::{LinkState, Message};
use worker::event::Event;
use worker::siblings::{RouteChange, WorkerMessage};

impl Core {
    /// The driver has a link to this peer.
    pub(super) fn link_up(&mut self, node: NodeId) {
        self.mesh.set_linked(node, true, self.env.facts.now.mono);
        self.update_links();
        let env = &mut self.env;
        self.budgets.repeat_memory_reports(
            &env.facts,
            &mut env.replicas,
            &mut env.memory,
            &mut env.outputs.outbox,
        );
        self.timers.announce_soon();
    }

    /// Handles a broken link. The frames on it are lost, even if another route exists.
    pub(super) fn link_down(&mut self, node: NodeId) {
        self.mesh.set_linked(node, false, self.env.facts.now.mono);
        self.route_changed(node, RouteChange::Broken);
        self.update_links();
    }

    /// Updates which peers are reachable, and the routes to them.
    pub(super) fn update_links(&mut self) {
        let env = &mut self.env;
        let (changes, peers_changed) = self.mesh.update(env.facts.now.mono);
        if !(changes.gained.is_empty() && changes.lost.is_empty() && changes.rerouted.is_empty()) {
            env.outputs.outbox.set_hops(self.mesh.hops());
            self.siblings.broadcast_view(&env.facts, &env.log, &mut env.outputs.outbox);
        }
        for node in changes.lost {
            self.route_changed(node, RouteChange::Lost);
        }
        for node in changes.gained {
            self.route_changed(node, RouteChange::Gained);
        }
        for (node, via) in changes.rerouted {
            // New frames would overtake those that wait for a retransmission. Readers of a later
            // weak write would then depend on one that has not arrived.
            if self.mesh.is_lossy(node) {
                self.route_changed(node, RouteChange::Broken);
            }
            self.env.outputs.events.push(Event::Rerouted { node, via });
        }
        if peers_changed {
            self.send_link_states(&[]);
        }
    }

    /// Handles a changed route to a node, on every worker.
    pub(super) fn route_changed(&mut self, node: NodeId, change: RouteChange) {
        if self.env.facts.layout.is_first() {
            self.env.outputs.outbox.post_to_all(|| WorkerMessage::Route(node, change));
        }
        match change {
            RouteChange::Broken => {
                self.coordinator.target_is_lost(node);
                self.lost_frames(node);
            }
            RouteChange::Lost => {
                self.coordinator.link_down(node);
                self.lost_frames(node);
            }
            RouteChange::Gained => {
                self.coordinator.link_up(node);
                self.with_tentative(|tentative, ctx| tentative.link_up(ctx, node));
                self.budgets.repeat_memory_reports(
                    &self.env.facts,
                    &mut self.env.replicas,
                    &mut self.env.memory,
                    &mut self.env.outputs.outbox,
                );
                self.timers.announce_soon();
            }
        }
    }

    /// Restarts everything that was being sent to a node, because frames for it may be lost.
    fn lost_frames(&mut self, node: NodeId) {
        let env = &mut self.env;
        env.outputs.outbox.link_broke(node, env.facts.now.mono);
        self.coordinator.link_broke(node);
        self.tentative.link_broke(node, env.facts.now.mono);
        for (id, group) in env.replicas.groups.iter_mut() {
            if let Some(replica) = group.replica_ref().replica_on(node) {
                group.replica().report_unreachable(replica);
            }
            env.replicas.dirty.insert(*id);
        }
        self.transfers.link_broke(&mut env.replicas, node);
    }

    /// Sends this node's link state to its direct peers, along with the states of those `nodes`
    /// that a peer does not receive from directly.
    pub(super) fn send_link_states(&mut self, nodes: &[NodeId]) {
        let own = self.mesh.own_link_state(self.env.facts.now.mono);
        for (peer, mut states) in self.mesh.pass_on(nodes) {
            states.push(own.clone());
            self.env.outputs.outbox.send_direct(peer, Message::Links { states });
        }
    }

    /// Handles link states from a direct peer.
    pub(super) fn link_states_received(&mut self, states: Vec<LinkState>) {
        let members = &self.env.facts.metadata.members;
        let news = self.mesh.learn(states, self.env.facts.now.mono, |node| members.contains_key(&node));
        if news.is_empty() {
            return;
        }
        for (peer, states) in self.mesh.pass_on(&news) {
            if !states.is_empty() {
                self.env.outputs.outbox.send_direct(peer, Message::Links { states });
            }
        }
        self.update_links();
    }

    /// Relays a frame between two other nodes. It is dropped if its hop limit is reached or there
    /// is no route; the source retries.
    pub(super) fn relay(&mut self, came_from: NodeId, addresses: Addresses, frame: &Bytes) {
        let env = &mut self.env;
        let is_member = |node| env.facts.metadata.members.contains_key(&node);
        let makes_sense = addresses.source != env.facts.me && is_member(addresses.source);
        if makes_sense
            && let Some(to) = self.mesh.relay(addresses.destination, came_from)
            && let Some(frame) = Frame::relayed(frame)
        {
            env.outputs.events.push(Event::Relayed { bytes: frame.len() as u64 });
            env.outputs.out.push(worker::io::Output::Relay { to, frame });
        }
    }
}
