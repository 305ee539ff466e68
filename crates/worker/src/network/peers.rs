//! The peers from which this node receives frames, directly or through relays, and their latest
//! announcements.
//!
//! Every node announces itself to every peer ten times a second. The core uses this to decide which
//! nodes may lead, and `quartet status` shows it. Safety never depends on it. `mesh` tracks the
//! links that the frames take.

use crate::event::Event;
use maps::SmallMap;
use proto::ids::{LogIndex, NodeId};
use proto::limits::MAX_NODES;
use proto::peer::Announce;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Clone, Debug)]
struct Peer {
    heard: Mono,
    silent: bool,
    /// Since when its frames have arrived without a silence.
    heard_since: Mono,
    /// Whether it counts as silent because nothing reaches it.
    is_deaf: bool,
    /// See `HealthReport::outdated`.
    outdated: Vec<NodeId>,
    announce: Announce,
}

/// The state of all peers.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    peers: SmallMap<NodeId, Peer>,
}

impl Peers {
    /// A frame of this peer has arrived. Returns whether the peer had been silent.
    pub fn frame_received(
        &mut self,
        node: NodeId,
        now: Mono,
        silence: Duration,
        events: &mut Vec<Event>,
    ) -> bool {
        match self.peers.get_mut(&node) {
            Some(neighbour) => {
                // No tick has noticed the silence if this node was paused. The peer has, and needs
                // time to accept its links again.
                if now - neighbour.heard > silence {
                    neighbour.heard_since = now;
                }
                neighbour.heard = now;
                if neighbour.is_deaf {
                    return false;
                }
                let was_silent = std::mem::replace(&mut neighbour.silent, false);
                if was_silent {
                    neighbour.heard_since = now;
                    events.push(Event::PeerHeard { node });
                }
                was_silent
            }
            None => {
                events.push(Event::PeerHeard { node });
                let announce = Announce::default();
                self.peers.insert(
                    node,
                    Peer {
                        heard: now,
                        silent: false,
                        heard_since: now,
                        is_deaf: false,
                        outdated: Vec::new(),
                        announce,
                    },
                );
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

    /// A peer has reported which of the members that it reaches lack its metadata. An overlong list
    /// is ignored.
    pub fn reported_outdated(&mut self, node: NodeId, outdated: Vec<NodeId>) {
        if outdated.len() <= MAX_NODES
            && let Some(peer) = self.peers.get_mut(&node)
        {
            peer.outdated = outdated;
        }
    }

    /// Whether a peer that is not silent has reported this member.
    pub fn is_outdated_elsewhere(&self, node: NodeId) -> bool {
        self.peers.values().any(|peer| !peer.silent && peer.outdated.contains(&node))
    }

    /// The index of the metadata that a peer has last announced, or 0.
    pub fn metadata_of(&self, node: NodeId) -> LogIndex {
        self.peers.get(&node).map(|peer| peer.announce.metadata).unwrap_or_default()
    }

    /// Excludes a span in which this node was too busy to read from the silence of its peers.
    pub fn excuse(&mut self, span: Duration, now: Mono) {
        for peer in self.peers.values_mut().filter(|peer| !peer.silent) {
            peer.heard = now.min(peer.heard + span);
        }
    }

    /// Returns the peers that have fallen silent. So has one whose frames arrive, but that
    /// `receives_nothing` from this node: it could not reply to any request.
    pub fn tick(
        &mut self,
        now: Mono,
        silence: Duration,
        receives_nothing: impl Fn(NodeId) -> bool,
        events: &mut Vec<Event>,
    ) -> Vec<NodeId> {
        let mut fallen_silent = Vec::new();
        for (node, neighbour) in &mut self.peers {
            let is_heard = now - neighbour.heard <= silence;
            let has_had_time =
                neighbour.is_deaf || !neighbour.silent && now - neighbour.heard_since > silence;
            neighbour.is_deaf = is_heard && has_had_time && receives_nothing(*node);
            if !neighbour.silent && (!is_heard || neighbour.is_deaf) {
                neighbour.silent = true;
                events.push(Event::PeerSilent { node: *node });
                fallen_silent.push(*node);
            }
        }
        fallen_silent
    }

    /// Whether a peer counts as silent although its frames arrive.
    pub fn is_deaf(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_deaf)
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

#[cfg(test)]
mod tests {
    use super::*;

    const SILENCE: Duration = Duration::from_secs(1);
    const PEER: NodeId = NodeId(2);

    /// Whether a peer that receives nothing counts as deaf after frames at these times.
    fn is_deaf_after(frames_ms: &[u64]) -> bool {
        let mut peers = Peers::default();
        let mut now = Mono(0);
        for ms in frames_ms {
            now = Mono(ms * 1_000_000);
            peers.frame_received(PEER, now, SILENCE, &mut Vec::new());
        }
        peers.tick(now, SILENCE, |_| true, &mut Vec::new());
        peers.is_deaf(PEER)
    }

    #[test]
    fn a_node_that_was_paused_gives_its_peers_time_to_receive_from_it_again() {
        assert!(is_deaf_after(&[0, 600, 1_200]));
        assert!(!is_deaf_after(&[0, 600, 1_200, 5_000]));
        assert!(is_deaf_after(&[0, 600, 1_200, 5_000, 5_600, 6_200]));
    }
}
