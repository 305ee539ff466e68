//! Sends to recipients that are named by their role: a group's leader, all peers, or siblings.

use super::Outbox;
use crate::io::Input;
use crate::siblings::WorkerMessage;
use metadata::routing::Routing;
use metadata::state::Change;
use proto::ids::{CoreId, GroupId};
use proto::peer::Message;

impl Outbox {
    /// Sends a message to the leader of a group, if one is known.
    pub fn send_to_leader(&mut self, routing: &Routing, group: GroupId, message: Message) {
        if let Some((_, leader)) = routing.group_leader(group) {
            self.send(leader, message);
        }
    }

    /// Sends a message to every reachable peer.
    pub fn send_to_peers(&mut self, message: &Message) {
        for node in self.reachable().collect::<Vec<_>>() {
            self.send(node, message.clone());
        }
    }

    /// Sends a change to the node that leads the metadata group.
    pub fn propose_to_metadata(&mut self, routing: &Routing, change: &Change) {
        self.send_to_leader(routing, GroupId::METADATA, Message::ProposeMetadata { change: change.encode() });
    }

    /// At the first worker, repeats an input to the others.
    pub fn pass_to_siblings(&mut self, input: impl Fn() -> Input) {
        if self.layout.is_first() {
            self.post_to_all(|| WorkerMessage::Input(Box::new(input())));
        }
    }

    /// Forwards an input to the worker that it is for.
    pub fn pass_on(&mut self, to: CoreId, input: Input) {
        self.post(to, WorkerMessage::Input(Box::new(input)));
    }
}
