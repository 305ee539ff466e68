//! Keeps a node that has missed a change of users from committing writes under the earlier rules.
//!
//! Each forwarded write has the revision of the users that its node enforces, and a leader with a
//! newer one does not take it. The node sends it again once it has the change.
//!
//! A change returns to its client when every reachable node has it. A write that such a node has
//! admitted under the earlier rules is therefore concurrent with the change, and may proceed. A
//! node that was cut off or paused may have admitted writes after that. It first fails all its
//! pending strong writes, as if their deadlines had passed.
//!
//! Invariant: a worker raises the revision of its writes only at the start of a flush, because its
//! frontends enforce a change only from that flush on.

use crate::core::Core;
use metadata::users::Users;
use proto::ids::{LogIndex, NodeId};
use proto::versions::Versions;

/// What a worker knows about changes of users.
#[derive(Debug, Default)]
pub(in crate::core) struct Revocations {
    /// Whether a change may have returned to its client without this node. First worker only.
    is_out_of_touch: bool,
    /// Whether the latest revocation arrived in that state.
    was_latest_missed: bool,
    /// Whether the next flush must fail the pending writes.
    has_unauthorized_writes: bool,
    /// The first copy of the metadata on this node that had the latest revocation.
    latest_at: LogIndex,
}

impl Core {
    /// Whether the latest change that may revoke something reached this node late.
    pub fn has_missed_revocation(&self) -> bool {
        self.replica_changes.revocations.was_latest_missed
    }

    /// The members that have not announced that change.
    pub(in crate::core) fn members_with_outdated_users(&self) -> Vec<NodeId> {
        let latest_at = self.replica_changes.revocations.latest_at;
        let is_outdated = |node: &NodeId| {
            let peer = self.peers.get(*node, self.now.mono);
            let announced = peer.map(|(_, _, announce)| announce.metadata).unwrap_or_default();
            !self.answers(*node) && announced < latest_at && !self.metadata.is_replaced(*node)
        };
        self.metadata.members.keys().copied().filter(is_outdated).collect()
    }

    /// Returns whether a change may have returned to its client without this node. That needs peers
    /// to regard it as silent, so it is possible once a majority has not echoed an announcement for
    /// that long. Call it before each announcement.
    pub(in crate::core) fn check_contact(&mut self) -> bool {
        let echoes = |node: &&NodeId| {
            let round_trip = self.outbox.round_trips().of(**node);
            **node == self.me || round_trip.is_some_and(|it| self.now.mono - it.echoed < self.config.silence)
        };
        let has_majority =
            2 * self.metadata.members.keys().filter(echoes).count() > self.metadata.active_members();
        let is_out_of_touch =
            !has_majority || self.replica_changes.revocations.is_out_of_touch && !self.is_metadata_current();
        self.replica_changes.revocations.is_out_of_touch = is_out_of_touch;
        is_out_of_touch
    }

    /// Records the users of the metadata that is about to be adopted.
    pub(in crate::core) fn users_arrived(&mut self, users: &Users, is_late: bool) {
        let known = &self.metadata.users;
        if users.revision != known.revision && known.may_be_revoked_by(users) {
            let revocations = &mut self.replica_changes.revocations;
            revocations.has_unauthorized_writes |= is_late;
            revocations.was_latest_missed = revocations.has_unauthorized_writes;
            revocations.latest_at = self.metadata_index;
        }
    }

    /// Subjects the pending writes to the current users.
    #[inline]
    pub(in crate::core) fn enforce_users(&mut self) {
        if std::mem::take(&mut self.replica_changes.revocations.has_unauthorized_writes) {
            self.coordinator.fail_strong_writes(self.now.mono, &self.routing);
        }
        self.outbox.set_users_revision(self.users_revision());
    }

    fn users_revision(&self) -> u32 {
        u32::try_from(self.metadata.users.revision).unwrap_or(u32::MAX)
    }

    /// Whether a forwarded write was authorized by users that have changed since.
    #[inline]
    pub(in crate::core) fn has_newer_users_than(&self, revision: u32) -> bool {
        revision < self.users_revision() && self.metadata.protocol() >= Versions::USERS_REVISION
    }
}
