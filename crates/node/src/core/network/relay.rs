//! The core's work for the mesh: it sends link states, follows ways that change, and relays frames
//! of other nodes.
//!
//! Link states go to direct peers only: all fresh ones with each announcement, news at once. Every
//! other message has a destination and leaves by the first hop that the mesh names. If no way leads
//! to a node any more, the core treats that like a broken link. Whatever waits for the node starts
//! over.
//!
//! Not here: which way is the best (`mesh`).

use crate::core::Core;
use crate::event::Event;
use crate::siblings::mail::{Letter, WayChange};
use bytes::Bytes;
use proto::frame::{Addresses, Frame};
use proto::ids::NodeId;
use proto::peer::{LinkState, Message};

impl Core {
    /// The driver has a link to this peer.
    pub(in crate::core) fn link_up(&mut self, node: NodeId) {
        self.mesh.set_linked(node, true, self.now.mono);
        self.look_at_links();
        self.announce_soon = true;
    }

    /// The driver's link to this peer broke. The frames on it are lost, even if another way leads
    /// there.
    pub(in crate::core) fn link_down(&mut self, node: NodeId) {
        self.mesh.set_linked(node, false, self.now.mono);
        self.way_changed(node, WayChange::Broken);
        self.look_at_links();
    }

    /// Updates from which peers frames arrive, and by which ways nodes can be reached.
    pub(in crate::core) fn look_at_links(&mut self) {
        let (changes, hears_others) = self.mesh.look(self.now.mono);
        if !(changes.gained.is_empty() && changes.lost.is_empty() && changes.rerouted.is_empty()) {
            self.outbox.set_hops(self.mesh.hops());
            self.show_view();
        }
        changes.lost.into_iter().for_each(|node| self.way_changed(node, WayChange::Lost));
        changes.gained.into_iter().for_each(|node| self.way_changed(node, WayChange::Gained));
        for (node, via) in changes.rerouted {
            self.events.push(Event::Rerouted { node, via });
        }
        if hears_others {
            self.tell_links(&[]);
        }
    }

    /// The way to a node has changed. Every core acts on that.
    pub(in crate::core) fn way_changed(&mut self, node: NodeId, change: WayChange) {
        if self.layout.is_first() {
            self.outbox.post_to_all(|| Letter::Way(node, change));
        }
        match change {
            WayChange::Broken => {
                self.coordinator.target_is_lost(node);
                self.lost_frames(node);
            }
            WayChange::Lost => {
                self.coordinator.tentative.link_down(node, self.now.mono);
                self.lost_frames(node);
            }
            WayChange::Gained => {
                self.coordinator.tentative.link_up(node);
                self.with_tentative(|tentative, ctx| tentative.link_up(ctx, node));
                self.announce_soon = true;
            }
        }
    }

    /// Frames for this node may be lost. Raft and the transfers of snapshots start over.
    fn lost_frames(&mut self, node: NodeId) {
        for (id, group) in self.groups.iter_mut() {
            if let Some(replica) = group.replica_ref().replica_on(node) {
                group.replica().report_unreachable(replica);
            }
            self.dirty.insert(*id);
        }
        for (group, to) in self.transfers.link_broke(node) {
            self.report_transfer(group, to, false);
        }
    }

    /// Sends direct peers this node's link state, and those of `nodes` that they do not receive
    /// themselves.
    pub(in crate::core) fn tell_links(&mut self, nodes: &[NodeId]) {
        let own = self.mesh.tell(self.now.mono);
        for (peer, mut states) in self.mesh.pass_on(nodes) {
            states.push(own.clone());
            self.outbox.send_direct(peer, Message::Links { states });
        }
    }

    /// A direct peer has sent link states.
    pub(in crate::core) fn links_told(&mut self, states: Vec<LinkState>) {
        let members = &self.metadata.members;
        let news = self.mesh.learn(states, self.now.mono, |node| members.contains_key(&node));
        if news.is_empty() {
            return;
        }
        for (peer, states) in self.mesh.pass_on(&news) {
            if !states.is_empty() {
                self.outbox.send_direct(peer, Message::Links { states });
            }
        }
        self.look_at_links();
    }

    /// Relays a frame of one node to another. The core drops it if no hop is left or no way is
    /// known; its source sends again.
    pub(in crate::core) fn relay(&mut self, came_from: NodeId, addresses: Addresses, frame: &Bytes) {
        let is_member = |node| self.metadata.members.contains_key(&node);
        let makes_sense = addresses.source != self.me && is_member(addresses.source);
        let hop = self.mesh.relay(addresses.destination, came_from).filter(|_| makes_sense);
        if let Some((to, frame)) = hop.and_then(|hop| Some((hop, Frame::relayed(frame)?))) {
            self.events.push(Event::Relayed { bytes: frame.len() as u64 });
            self.out.push(crate::io::Output::Relay { to, frame });
        }
    }
}
