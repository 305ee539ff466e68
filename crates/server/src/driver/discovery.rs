//! Handles join requests, and searches for peers at the `--join` addresses after a start.
//!
//! A join request carries the id of the new node's data directory. This node proposes its admission
//! to the metadata group, and replies with its node id once the local metadata contains it.
//!
//! A member with a new address connects to the addresses that it has stored, and its peers learn
//! the new one from the handshake (`links`). If all addresses have changed at once, `--join`
//! provides one of the new ones. So this node keeps connecting there while it cannot reach a
//! majority.

use crate::links::Links;
use metadata::Address;
use metadata::bootstrap::{BootstrapMessage, BootstrapNode, Stage};
use metadata::state::{Change, ChangeOutcome};
use node::Core;
use proto::ids::NodeId;
use proto::time::{Mono, Now};
use std::time::Duration;
use worker::io::Input;

/// Interval between connection attempts while no majority is reachable.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// This node's identity, zone and `--join` addresses.
pub(crate) struct Discovery {
    me: BootstrapNode,
    join: Vec<Address>,
    /// The value of `--zone`.
    zone: Option<String>,
    next_search: Mono,
}

impl Discovery {
    pub(crate) fn new(me: BootstrapNode, join: &[Address], zone: Option<String>) -> Discovery {
        let join = join.iter().filter(|address| **address != me.peer).cloned().collect();
        Discovery { me, join, zone, next_search: Mono(0) }
    }

    /// Replies to a join request, or first proposes the node's admission.
    pub(crate) fn handle_join(&self, newcomer: &BootstrapNode, core: &mut Core, links: &mut Links, now: Now) {
        let (index, metadata) = core.metadata_copy();
        let stage = match metadata.admitted(newcomer.id) {
            Some(node) => {
                Stage::Welcome { set: core.bootstrap_set().clone(), node, index, metadata: metadata.encode() }
            }
            None => {
                let change = Change::Admit { newcomer: newcomer.clone() };
                match metadata.clone().apply(&change) {
                    ChangeOutcome::Rejected(why) => Stage::Rejected { why: why.to_string() },
                    _ => return core.step(now, Input::Change { change }),
                }
            }
        };
        let message = BootstrapMessage::about_joining(self.me.clone(), newcomer.peer.clone(), stage);
        links.send_bootstrap(&newcomer.peer, &message, now.mono);
    }

    /// Notifies a bootstrapping node that this cluster exists.
    pub(crate) fn announce_cluster(&self, to: &Address, core: &Core, links: &mut Links, now: Mono) {
        let message = BootstrapMessage::cluster_exists(self.me.clone(), to.clone(), core.bootstrap_set());
        links.send_bootstrap(to, &message, now);
    }

    /// Proposes this node's zone if the metadata has a different one.
    pub(crate) fn propose_zone(&self, node: NodeId, core: &mut Core, now: Now) {
        let Some(zone) = &self.zone else { return };
        let known = core.metadata().membership.zones.get(&node).map_or("", String::as_str);
        if known != zone {
            core.step(now, Input::Change { change: Change::Zone { node, zone: zone.clone() } });
        }
    }

    /// Contacts the `--join` addresses if this node cannot reach a majority.
    pub(crate) fn search_peers(&mut self, core: &Core, links: &mut Links, now: Mono) {
        if self.join.is_empty() || now < self.next_search {
            return;
        }
        self.next_search = now + SEARCH_INTERVAL;
        if core.reaches_majority() {
            return;
        }
        for to in &self.join {
            let message = BootstrapMessage::about_joining(self.me.clone(), to.clone(), Stage::Discovering);
            links.send_bootstrap(to, &message, now);
        }
    }
}
