//! A drained node that is to be removed proposes that itself, when it holds nothing any more.
//!
//! Only the node knows whether it still has a replica, or a tentative write that nobody else has.
//! So the order goes to it and not to the directory. If the order is lost, it can be given again.
//!
//! Not here: the removal by force, and that of a node which does not answer.

use crate::core::Core;
use bytes::Bytes;
use metadata::state::Change;
use proto::peer::Message;
use proto::versions::Versions;

impl Core {
    /// Somebody at this node wants a change of the directory.
    pub(in crate::core) fn order(&mut self, change: &Change) {
        match *change {
            Change::Remove { node, force: false }
                if self.answers(node) && self.routing.protocol() >= Versions::LEAVES_ITSELF =>
            {
                self.outbox.send(node, Message::ProposeMetadata { change: change.encode() });
            }
            _ => self.propose_to_metadata(change),
        }
    }

    /// A node has sent a change of the directory.
    pub(in crate::core) fn change_arrived(&mut self, change: Bytes) {
        if change == self.own_removal().encode() {
            self.comings.is_to_leave = true;
        } else {
            self.propose_metadata(change);
        }
    }

    pub(in crate::core) fn leave_if_empty(&mut self) {
        self.comings.is_to_leave &= self.metadata.membership.draining.contains(&self.me);
        if self.comings.is_to_leave
            && self.reports().all(|report| report.is_some_and(|report| report.is_empty))
        {
            self.propose_to_metadata(&self.own_removal());
        }
    }

    fn own_removal(&self) -> Change {
        Change::Remove { node: self.me, force: false }
    }
}
