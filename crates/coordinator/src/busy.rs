//! Handles reports about busy nodes and broken links.

use crate::Coordinator;
use crate::in_flight::{Part, PartOperation, RequestInFlight};
use proto::ids::NodeId;
use proto::time::Mono;
use worker::deadline::{Deadline, Excused};

impl Coordinator {
    /// Records that this node runs a slow command, which may be a script that it was sent.
    pub fn target_is_busy(&mut self, node: NodeId, now: Mono) {
        self.channels.values_mut().for_each(|channel| channel.target_is_busy(node, now));
    }

    /// Resends the requests that were in flight to a node, because their frames may be lost.
    pub fn link_broke(&mut self, node: NodeId) {
        self.channels.values_mut().for_each(|channel| channel.link_broke(node));
        self.reads.link_broke(node);
        self.leader_changed();
    }

    /// Records that the link to this node broke, for example because its process exited.
    pub fn target_is_lost(&mut self, node: NodeId) {
        self.channels.values_mut().for_each(|channel| channel.target_is_lost(node));
    }

    /// Follows the worker's count of excused time.
    pub fn follow_excused(&mut self, excused: Excused) {
        self.channels.values_mut().for_each(|channel| channel.note_progress(self.excused));
        self.excused = excused;
    }

    /// When a deadline of a request in flight is due.
    pub(crate) fn due(&self, flight: &RequestInFlight, deadline: Deadline) -> Mono {
        let channel = match &flight.parts[..] {
            [Part { group, what: PartOperation::Write(_) | PartOperation::Placed(_), .. }] => {
                self.channels.get(group)
            }
            _ => None,
        };
        channel.map_or(deadline, |channel| channel.deadline_of(deadline)).due(self.excused)
    }
}
