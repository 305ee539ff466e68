//! Copies the state that only the first worker maintains to the others, when it has changed.
//!
//! Most changes are measurements, which come with announcements and disk jobs. Those wake no
//! worker: it reads them at the start of its next turn, before it can use them.

use crate::Core;
use proto::ids::NodeId;
use proto::time::Now;
use worker::siblings::Layout;
use worker::siblings::messages::{NodeView, WorkerMessage};

/// The parts of a view for which requests may be waiting.
#[derive(Debug, Default, PartialEq, Eq)]
struct Conditions {
    /// The peers that take requests, and whether each is stopping.
    peers: Vec<(NodeId, bool)>,
    knows_time: [bool; 2],
    lacks_space: [bool; 2],
    may_lead: bool,
}

/// What the first worker remembers of the last view.
#[derive(Debug, Default)]
pub(crate) struct SentView {
    conditions: Conditions,
    is_outdated: bool,
}

impl SentView {
    /// Notes a new measurement.
    pub(crate) fn outdate(&mut self) {
        self.is_outdated = true;
    }
}

impl Core {
    /// Sends the view if it has changed. Called once per tick.
    pub(crate) fn update_view(&mut self) {
        let peers = self.outbox.reachable().filter(|node| self.outbox.may_hand_to(*node));
        let conditions = Conditions {
            peers: peers.map(|node| (node, self.outbox.is_stopping(node))).collect(),
            knows_time: [self.time.is_known(), self.time.is_known_for_logs()],
            lacks_space: [self.disk_health.is_low(), self.disk_health.is_out()],
            may_lead: self.may_lead(),
        };
        if self.sent_view.conditions != conditions {
            self.sent_view.conditions = conditions;
            self.broadcast_view();
        } else if self.sent_view.is_outdated {
            self.send_view(false);
        }
    }

    /// Sends the view, and wakes the workers so that they act on it.
    pub(crate) fn broadcast_view(&mut self) {
        self.send_view(true);
    }

    fn send_view(&mut self, is_urgent: bool) {
        self.sent_view.is_outdated = false;
        for core in self.layout.siblings() {
            let view = NodeView {
                is_urgent,
                time: self.time.clone(),
                peers: self.peers.clone(),
                slow_nodes: self.slow_nodes.clone(),
                routes: self.outbox.routes().clone(),
                disk_health: self.disk_health.clone(),
                log: self.log.stats_for(Layout { me: core, ..self.layout }),
            };
            self.outbox.post(core, WorkerMessage::View(Box::new(view)));
        }
    }

    pub(super) fn take_view(&mut self, now: Now, view: NodeView) {
        let NodeView { is_urgent: _, time, peers, slow_nodes, routes, disk_health, log } = view;
        (self.time, self.peers, self.slow_nodes, self.disk_health) = (time, peers, slow_nodes, disk_health);
        self.require_revocation(false);
        self.outbox.set_routes(routes);
        self.log.set_stats(log);
        self.set_now(now);
    }
}
