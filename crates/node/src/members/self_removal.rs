//! A drained node proposes its own removal once it holds no data.
//!
//! Only the node itself can tell whether it still has a replica, or the only copy of a tentative
//! write. So the removal request is sent to it instead of the metadata group. A lost request can be
//! repeated.
//!
//! Forced removal, and removal of an unreachable node, go to the metadata group directly.

use crate::Core;
use bytes::Bytes;
use metadata::state::Change;
use proto::peer::Message;
use proto::versions::Versions;

impl Core {
    /// Handles a metadata change requested on this node.
    pub(crate) fn request_change(&mut self, change: &Change) {
        match *change {
            Change::Remove { node, force: false } if self.answers(node) => {
                self.outbox.send(node, Message::ProposeMetadata { change: change.encode() });
            }
            // The effect of a setting depends on the version under which it is applied.
            Change::Setting { .. } | Change::Settings(_) | Change::Users(_) if self.awaits_protocol() => {
                self.propose_version(Versions::OURS.oldest);
                self.propose_to_metadata(change);
            }
            _ => self.propose_to_metadata(change),
        }
    }

    /// Handles a metadata change from a peer.
    pub(crate) fn change_arrived(&mut self, change: Bytes) {
        if change == self.own_removal().encode() {
            self.replica_changes.is_to_leave = true;
        } else {
            self.propose_metadata(change);
        }
    }

    pub(crate) fn leave_if_empty(&mut self) {
        self.replica_changes.is_to_leave &= self.metadata.membership.draining.contains(&self.me);
        if self.replica_changes.is_to_leave
            && self.reports().all(|report| report.is_some_and(|report| report.is_empty))
        {
            self.propose_to_metadata(&self.own_removal());
        }
    }

    fn own_removal(&self) -> Change {
        Change::Remove { node: self.me, force: false }
    }
}
