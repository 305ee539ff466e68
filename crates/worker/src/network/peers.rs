//! The peers from which this node receives frames, directly or through relays, and their latest
//! announcements.
//!
//! Every node announces itself to every peer ten times a second. The core uses this to decide which
//! nodes may lead, and `quartet status` shows it. Safety never depends on it. `mesh` tracks the
//! links that the frames take.

use crate::event::Event;
use maps::SmallMap;
use proto::ids::{LogIndex, NodeId};
use proto::peer::Announce;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Clone, Debug)]
struct Peer {
    heard: Mono,
    silent: bool,
    announce: Announce,
}

/// The state of all peers.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    peers: SmallMap<NodeId, Peer>,
}

impl Peers {
    /// A frame of this peer has arrived. Returns whether the peer had been silent.
    pub fn frame_received(&mut self, node: NodeId, now: Mono, events: &mut Vec<Event>) -> bool {
        match self.peers.get_mut(&node) {
            Some(neighbour) => {
                neighbour.heard = now;
                let was_silent = std::mem::replace(&mut neighbour.silent, false);
                if was_silent {
                    events.push(Event::PeerHeard { node });
                }
                was_silent
            }
            None => {
                events.push(Event::PeerHeard { node });
                self.peers.insert(node, Peer { heard: now, silent: false, announce: Announce::default() });
                false
            }
        }
    }

    /// A peer has announced itself.
    pub fn announced(&mut self, node: NodeId, announce: Announce) {
        if let Some(neighbour) = self.peers.get_mut(&node) {
            neighbour.announce = announce;
        }
    }

    /// Excludes a span in which this node was too busy to read from the silence of its peers.
    pub fn excuse(&mut self, span: Duration, now: Mono) {
        for peer in self.peers.values_mut().filter(|peer| !peer.silent) {
            peer.heard = now.min(peer.heard + span);
        }
    }

    /// Returns the peers that have fallen silent.
    pub fn tick(&mut self, now: Mono, silence: Duration, events: &mut Vec<Event>) -> Vec<NodeId> {
        let mut fallen_silent = Vec::new();
        for (node, neighbour) in &mut self.peers {
            if !neighbour.silent && now - neighbour.heard > silence {
                neighbour.silent = true;
                events.push(Event::PeerSilent { node: *node });
                fallen_silent.push(*node);
            }
        }
        fallen_silent
    }

    /// The peers that do not count as silent yet, although most of that time has passed. The rest
    /// of it covers the interval of this check, and its way to the other workers.
    pub fn overdue(&self, now: Mono, silence: Duration) -> BTreeSet<NodeId> {
        let is_overdue = |peer: &Peer| !peer.silent && now - peer.heard > silence * 3 / 4;
        self.peers.iter().filter(|(_, peer)| is_overdue(peer)).map(|(node, _)| *node).collect()
    }

    /// The peers that are not silent, are not stopping, and announce that they are fit to lead.
    pub fn eligible(&self) -> BTreeSet<NodeId> {
        self.peers
            .iter()
            .filter(|(_, neighbour)| {
                !neighbour.silent && !neighbour.announce.stopping && !neighbour.announce.unfit
            })
            .map(|(node, _)| *node)
            .collect()
    }

    /// The newest protocol version that a node offers. `None` until it has announced one.
    pub fn speaks(&self, node: NodeId) -> Option<u8> {
        self.peers
            .get(&node)
            .map(|neighbour| neighbour.announce.newest_protocol)
            .filter(|version| *version > 0)
    }

    /// The newest copy of the cluster metadata that any peer has announced.
    pub fn newest_metadata(&self) -> LogIndex {
        self.peers.values().map(|neighbour| neighbour.announce.metadata).max().unwrap_or_default()
    }

    /// The state of a peer: for how many milliseconds no frame of it has arrived, whether it counts
    /// as silent, and its last announcement.
    pub fn get(&self, node: NodeId, now: Mono) -> Option<(u64, bool, &Announce)> {
        self.peers
            .get(&node)
            .map(|neighbour| (millis(now - neighbour.heard), neighbour.silent, &neighbour.announce))
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
