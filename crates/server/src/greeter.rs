//! Greets nodes that want to join, and knocks at the addresses of `--join` after a start.
//!
//! A newcomer shows the id of its data folder. This node has the directory admit it, and answers
//! with its id once its own copy of the directory shows that.
//!
//! A member whose address has changed finds the others at the addresses that it remembers, and they
//! learn the new one from its handshake. If all addresses have changed at once, `--join` names one
//! of the new ones. So this node connects there as long as it does not hear a majority.
//!
//! Not here: how links learn addresses (`links`).

use crate::links::Links;
use directory::Address;
use directory::founding::{Founder, FoundingMessage, Stage};
use directory::state::{Change, ChangeOutcome};
use node::core::Core;
use node::io::Input;
use proto::ids::NodeId;
use proto::time::{Mono, Now};
use std::time::Duration;

/// How often a node knocks that does not hear a majority.
const KNOCK: Duration = Duration::from_secs(1);

/// What this node says of itself, and where it knocks.
pub(crate) struct Greeter {
    me: Founder,
    join: Vec<Address>,
    /// The zone that the operator has named.
    zone: Option<String>,
    next_knock: Mono,
}

impl Greeter {
    pub(crate) fn new(me: Founder, join: &[Address], zone: Option<String>) -> Greeter {
        let join = join.iter().filter(|address| **address != me.peer).cloned().collect();
        Greeter { me, join, zone, next_knock: Mono(0) }
    }

    /// Answers a newcomer, or lets the directory admit it first.
    pub(crate) fn greet(&self, newcomer: &Founder, core: &mut Core, links: &mut Links, now: Now) {
        let (index, directory) = core.directory_copy();
        let stage = match directory.admitted(newcomer.id) {
            Some(node) => {
                Stage::Welcome { set: core.founding().clone(), node, index, directory: directory.encode() }
            }
            None => {
                let change = Change::Admit { newcomer: newcomer.clone() };
                match directory.clone().apply(&change) {
                    ChangeOutcome::Refused(why) => Stage::TurnedAway { why: why.to_string() },
                    _ => return core.step(now, Input::Change { change }),
                }
            }
        };
        let message = FoundingMessage::about_joining(self.me.clone(), newcomer.peer.clone(), stage);
        links.send_founding(&newcomer.peer, &message, now.mono);
    }

    /// Tells a node that is trying to bootstrap a cluster that this one exists.
    pub(crate) fn announce_cluster(&self, to: &Address, core: &Core, links: &mut Links, now: Mono) {
        let message = FoundingMessage::cluster_exists(self.me.clone(), to.clone(), core.founding());
        links.send_founding(to, &message, now);
    }

    /// Tells the directory the zone of this node, if that is news there.
    pub(crate) fn tell_zone(&self, node: NodeId, core: &mut Core, now: Now) {
        let Some(zone) = &self.zone else { return };
        let known = core.directory().membership.zones.get(&node).map_or("", String::as_str);
        if known != zone {
            core.step(now, Input::Change { change: Change::Zone { node, zone: zone.clone() } });
        }
    }

    /// Knocks where the operator has said, if this node is alone.
    pub(crate) fn knock(&mut self, core: &Core, links: &mut Links, now: Mono) {
        if self.join.is_empty() || now < self.next_knock {
            return;
        }
        self.next_knock = now + KNOCK;
        if core.hears_majority() {
            return;
        }
        for to in &self.join {
            let message = FoundingMessage::about_joining(self.me.clone(), to.clone(), Stage::Looking);
            links.send_founding(to, &message, now);
        }
    }
}
