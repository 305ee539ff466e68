//! Transports administrative messages between the drivers of two members.
//!
//! They travel in ordinary frames. So they are authenticated like all peer traffic, and they reach
//! every node that the cluster reaches, also around a broken link. The core does not read them.

use crate::Core;
use proto::admin::AdminMessage;
use proto::ids::NodeId;
use proto::peer::Message;
use worker::io::Output;

impl Core {
    pub(crate) fn send_admin(&mut self, to: NodeId, message: AdminMessage) {
        if self.metadata.members.contains_key(&to) {
            self.outbox.send(to, Message::Admin(message));
        }
    }

    pub(crate) fn admin_arrived(&mut self, from: NodeId, message: AdminMessage) {
        if self.metadata.members.contains_key(&from) {
            self.out.push(Output::Admin { from, message });
        }
    }
}
