//! Link-state routing: tracks which nodes receive frames from which, and routes frames around
//! broken links.
//!
//! Consensus tolerates failed nodes, but not all partial partitions. Three patterns of broken links
//! stop it (Omni-Paxos, Ng et al. 2023, section 2), as in Cloudflare's outage of 2020. So the mesh
//! repairs connectivity below consensus.
//!
//! Ten times a second every node sends its *link state*: the nodes from which it receives frames.
//! Each node forwards to a peer the link states of nodes that the peer does not receive from
//! directly, and forwards changes immediately. So all nodes of a connected cluster have the same
//! directed graph, whichever links are broken. Frames for a node that does not receive from this
//! one are sent to the first relay on a shortest path. Each connected component therefore appears
//! fully connected to the layers above. A link that keeps losing packets is used only if there is
//! no other path (`members::health`).
//!
//! Invariants:
//!
//! * A link state is valid only while it is fresh, measured against its node's usual interval
//!   (`failure_detector`). The newest one replaces the others.
//! * There is at most one link state for each member, so `MAX_NODES` bounds the table.
//! * A relayed frame has a hop limit and is never sent back to the previous hop.
//! * Safety does not depend on the mesh: a wrong view loses frames, or sends them in a loop of
//!   bounded length.
//!
//! The core handles the frames (`node/core/peer_messages.rs`), and `worker::network::outbox` queues
//! them.

mod failure_detector;
mod routes;

use failure_detector::{FailureDetector, LinkHealth};
use maps::SmallMap;
use proto::ids::{Incarnation, NodeId};
use proto::limits::MAX_NODES;
use proto::peer::LinkState;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

/// A node's newest link state.
#[derive(Debug)]
struct PeerLinkState {
    state: LinkState,
    detector: FailureDetector,
}

/// The mesh as one node sees it.
#[derive(Debug)]
pub(crate) struct Mesh {
    me: NodeId,
    incarnation: Incarnation,
    interval: Duration,
    silence: Duration,
    number: u64,
    /// Peers to which the driver has a link.
    linked: BTreeSet<NodeId>,
    /// Links from peers on which a frame has arrived.
    link_health: SmallMap<NodeId, LinkHealth>,
    /// The peers from which this node was receiving frames at the last update.
    hears: BTreeSet<NodeId>,
    states: SmallMap<NodeId, PeerLinkState>,
    fresh: BTreeSet<NodeId>,
    /// The first hop to each node that can be reached.
    hops: SmallMap<NodeId, NodeId>,
    /// The linked peers that are tried directly, although their link states show no route.
    unrouted: BTreeSet<NodeId>,
    /// The links that are used only if there is no other route.
    lossy: BTreeSet<(NodeId, NodeId)>,
    stale: bool,
    /// Messages from other nodes since the node started.
    received: u64,
}

/// The route changes found by an update.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// Nodes that can be reached from now on.
    pub gained: Vec<NodeId>,
    /// Nodes that cannot be reached any more.
    pub lost: Vec<NodeId>,
    /// Nodes with a new first hop.
    pub rerouted: Vec<(NodeId, NodeId)>,
}

impl Mesh {
    /// An empty mesh. Nodes send link states every `interval`, and none is valid for longer than
    /// `silence`.
    pub(crate) fn new(me: NodeId, incarnation: Incarnation, interval: Duration, silence: Duration) -> Mesh {
        Mesh {
            me,
            incarnation,
            interval,
            silence,
            number: 0,
            linked: BTreeSet::new(),
            link_health: SmallMap::new(),
            hears: BTreeSet::new(),
            states: SmallMap::new(),
            fresh: BTreeSet::new(),
            hops: SmallMap::new(),
            unrouted: BTreeSet::new(),
            lossy: BTreeSet::new(),
            stale: false,
            received: 0,
        }
    }

    /// The driver's link to this peer came up or broke.
    pub(crate) fn set_linked(&mut self, node: NodeId, linked: bool, now: Mono) {
        let changed = if linked { self.linked.insert(node) } else { self.linked.remove(&node) };
        if !linked && let Some(health) = self.link_health.get_mut(&node) {
            health.fall(now);
        }
        self.stale |= changed;
    }

    /// Records a frame on the link from this peer, which created or relayed it.
    pub(crate) fn frame_received(&mut self, peer: NodeId, now: Mono) {
        match self.link_health.get_mut(&peer) {
            Some(health) => health.frame(now),
            None => drop(self.link_health.insert(peer, LinkHealth::new(now))),
        }
    }

    /// Excludes a span in which this node was too busy to read from the silence of its links.
    pub(crate) fn excuse(&mut self, span: Duration, now: Mono) {
        for health in self.link_health.values_mut() {
            health.last = now.min(health.last + span);
        }
    }

    /// Records link states from a peer. Returns the nodes whose link states have changed, which
    /// this node forwards immediately. `is_member` selects the nodes that may have a link state.
    pub(crate) fn learn(
        &mut self,
        states: Vec<LinkState>,
        now: Mono,
        is_member: impl Fn(NodeId) -> bool,
    ) -> Vec<NodeId> {
        let mut changed_nodes = Vec::new();
        for state in states.into_iter().take(MAX_NODES) {
            let node = state.node;
            if node == self.me || !is_member(node) || state.hears.len() > MAX_NODES {
                continue;
            }
            let Some(known) = self.states.get_mut(&node) else {
                // The new member may have replaced one.
                self.states.retain(|other, _| is_member(*other) || self.fresh.contains(other));
                self.states.insert(
                    node,
                    PeerLinkState { state, detector: FailureDetector::new(now, self.interval) },
                );
                changed_nodes.push(node);
                continue;
            };
            let age = |state: &LinkState| (state.incarnation, state.number);
            if age(&state) <= age(&known.state) {
                continue;
            }
            let hears =
                |state: &LinkState| state.hears.iter().map(|(peer, _)| *peer).collect::<BTreeSet<_>>();
            if hears(&state) != hears(&known.state) || !self.fresh.contains(&node) {
                changed_nodes.push(node);
            }
            known.state = state;
            known.detector.beat(now, self.silence);
        }
        self.stale |= !changed_nodes.is_empty();
        changed_nodes
    }

    /// Updates freshness and recomputes the routes if anything has changed. The second result is
    /// whether the set of peers that this node receives from has changed. If so, it sends its link
    /// state immediately.
    pub(crate) fn update(&mut self, now: Mono) -> (Changes, bool) {
        for (peer, health) in &mut self.link_health {
            let timeout = match self.states.get(peer) {
                Some(known) => known.detector.timeout(self.interval, self.silence),
                None => self.silence,
            };
            health.update(now, timeout);
        }
        let hears: BTreeSet<NodeId> = self
            .link_health
            .iter()
            .filter(|(_, health)| health.is_usable(now))
            .map(|(peer, _)| *peer)
            .collect();
        let fresh: BTreeSet<NodeId> = self
            .states
            .iter()
            .filter(|(_, known)| {
                now - known.detector.last() <= known.detector.timeout(self.interval, self.silence)
            })
            .map(|(node, _)| *node)
            .collect();
        let peers_changed = hears != self.hears;
        self.stale |= peers_changed || fresh != self.fresh;
        self.hears = hears;
        self.fresh = fresh;
        let changes = if std::mem::take(&mut self.stale) { self.route() } else { Changes::default() };
        (changes, peers_changed)
    }

    fn route(&mut self) -> Changes {
        // For each node, the nodes that receive from it, according to their fresh link states. A
        // peer without a fresh link state is tried directly, if no route to it is known.
        let mut heard_by: SmallMap<NodeId, BTreeSet<NodeId>> = SmallMap::new();
        for node in self.fresh.iter().filter(|node| !self.is_gone(**node)) {
            for (peer, _) in &self.states[node].state.hears {
                if *peer != self.me || self.linked.contains(node) {
                    heard_by.entry(*peer).or_default().insert(*node);
                }
            }
        }
        let all = |node| heard_by.get(&node).cloned().unwrap_or_default();
        let mut hops = routes::first_hops(self.me, all);
        if !self.lossy.is_empty() {
            let sound =
                |from| all(from).into_iter().filter(|to| !self.lossy.contains(&(from, *to))).collect();
            hops.extend(routes::first_hops(self.me, sound));
        }
        self.unrouted = self.linked.iter().copied().filter(|peer| !hops.contains_key(peer)).collect();
        for peer in &self.linked {
            hops.entry(*peer).or_insert(*peer);
        }
        let before = std::mem::replace(&mut self.hops, hops);
        let mut changes = Changes::default();
        for (node, hop) in &self.hops {
            match before.get(node) {
                None => changes.gained.push(*node),
                Some(old) if old != hop => changes.rerouted.push((*node, *hop)),
                Some(_) => {}
            }
        }
        changes.lost = before.keys().copied().filter(|node| !self.hops.contains_key(node)).collect();
        changes
    }

    /// Whether the link to this node is broken and no node receives from it, as when its process
    /// has exited. Its last link state is still fresh then, and would suggest routes through other
    /// nodes.
    fn is_gone(&self, node: NodeId) -> bool {
        let hears_it = |other: &NodeId| self.states[other].state.hears.iter().any(|(peer, _)| *peer == node);
        !self.linked.contains(&node) && !self.hears.contains(&node) && !self.fresh.iter().any(hears_it)
    }

    /// Sets the links that lose packets. The next update routes around them.
    pub(crate) fn set_lossy_links(&mut self, links: BTreeSet<(NodeId, NodeId)>) {
        self.stale |= links != self.lossy;
        self.lossy = links;
    }

    /// Whether the link to this peer is one of them.
    pub(crate) fn is_lossy(&self, peer: NodeId) -> bool {
        self.lossy.contains(&(self.me, peer))
    }

    /// The longest recent gap between two frames on the link from this peer, or the present one.
    pub(crate) fn longest_gap(&self, peer: NodeId, now: Mono) -> Duration {
        self.link_health
            .get(&peer)
            .map_or(Duration::ZERO, |health| health.recent_gap(now).max(now - health.last))
    }

    /// Whether a node's fresh link state shows that no frame of this node can get there.
    pub(crate) fn lacks_route_to(&self, node: NodeId) -> bool {
        self.fresh.contains(&node) && (self.unrouted.contains(&node) || !self.hops.contains_key(&node))
    }

    /// Peers to which the driver has a link.
    pub(crate) fn linked(&self) -> &BTreeSet<NodeId> {
        &self.linked
    }

    /// The first hop to each node that can be reached.
    pub(crate) fn hops(&self) -> &SmallMap<NodeId, NodeId> {
        &self.hops
    }

    /// The first hop for another node's frame. It never goes back to the peer from which it came.
    pub(crate) fn relay(&self, destination: NodeId, came_from: NodeId) -> Option<NodeId> {
        self.hops.get(&destination).copied().filter(|hop| *hop != came_from)
    }

    /// This node's link state, with a new number.
    pub(crate) fn own_link_state(&mut self, now: Mono) -> LinkState {
        self.number += 1;
        LinkState {
            node: self.me,
            incarnation: self.incarnation,
            number: self.number,
            hears: self.receives_from(now),
        }
    }

    /// For each linked peer, the link states of these nodes, except those from which the peer
    /// receives itself.
    pub(crate) fn pass_on<'a>(
        &'a self,
        nodes: &'a [NodeId],
    ) -> impl Iterator<Item = (NodeId, Vec<LinkState>)> + 'a {
        self.linked.iter().map(move |peer| {
            let hears_itself = |node: NodeId| {
                self.states
                    .get(peer)
                    .is_some_and(|known| known.state.hears.iter().any(|(heard, _)| *heard == node))
            };
            let states = nodes
                .iter()
                .filter(|node| *node != peer && !hears_itself(**node))
                .filter_map(|node| self.states.get(node).map(|known| known.state.clone()))
                .collect();
            (*peer, states)
        })
    }

    /// The nodes with a fresh link state.
    pub(crate) fn fresh(&self) -> Vec<NodeId> {
        self.fresh.iter().copied().collect()
    }

    /// The peers from which this node receives directly, and how long ago it last did, in
    /// milliseconds.
    pub(crate) fn receives_from(&self, now: Mono) -> Vec<(NodeId, u64)> {
        let ago = |peer: &NodeId| {
            let since = self.link_health.get(peer).map_or(Duration::ZERO, |health| now - health.last);
            u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
        };
        self.hears.iter().map(|peer| (*peer, ago(peer))).collect()
    }

    /// Like `receives_from`, for another node, according to its newest link state. Empty if there
    /// is none.
    pub(crate) fn heard_by(&self, node: NodeId) -> Vec<(NodeId, u64)> {
        self.states.get(&node).map(|known| known.state.hears.clone()).unwrap_or_default()
    }

    /// Counts a message from a peer.
    #[inline]
    pub(crate) fn count_message(&mut self) {
        self.received += 1;
    }

    /// How many were counted.
    pub(crate) fn messages_received(&self) -> u64 {
        self.received
    }
}

#[cfg(debug_assertions)]
impl Mesh {
    pub(crate) fn check_invariants(&self) {
        assert!(!self.states.contains_key(&self.me), "a peer has supplied this node's link state");
        for node in &self.fresh {
            assert!(self.states.contains_key(node), "node {node} is fresh without a link state");
        }
        for peer in &self.hears {
            assert!(self.link_health.contains_key(peer), "node {peer} counts as received without a frame");
        }
        if self.stale {
            return;
        }
        for (node, hop) in &self.hops {
            assert!(*node != self.me && self.linked.contains(hop), "the route to node {node} has no link");
        }
        for peer in &self.linked {
            assert!(self.hops.contains_key(peer), "node {peer} has a link but no route");
        }
    }
}

#[cfg(test)]
mod tests;
