//! Keeps a node that has missed a revocation from committing anything under the earlier users.
//!
//! A change of users returns to its client when every node has it, unless that is silent for all
//! others. What such a node has admitted under the earlier users is concurrent with the change, and
//! may proceed. Only a node that was *out of touch* may have admitted a request after that.
//!
//! * Other nodes require the latest revocation of it. They do not take its forwarded writes, which
//!   carry the revision of its users, or its changes of the metadata, until it has that revocation.
//! * When it gets the revocation, it fails its pending strong writes, as at their deadlines.
//!
//! Invariant: a worker raises the revision of its writes only at the start of a flush. Its
//! frontends enforce the change by then.

use crate::members::local_metadata::is_metadata_current;
use crate::siblings::Siblings;
use coordinator::Coordinator;
use group::Replicas;
use maps::SmallMap;
use metadata::users::Users;
use proto::ids::{CoreId, LogIndex, NodeId};
use worker::facts::Facts;
use worker::network::Outbox;

/// A change of users that may have taken a permission away.
#[derive(Clone, Copy, Debug, Default)]
struct Revocation {
    revision: u32,
    /// The first copy of the metadata on this node that had it.
    at: LogIndex,
}

/// What a worker knows about revocations.
#[derive(Debug, Default)]
pub(crate) struct Revocations {
    /// The latest one since this node started.
    latest: Option<Revocation>,
    /// For each member, so at most `MAX_NODES`, the latest one that it may have missed.
    required: SmallMap<NodeId, Revocation>,
    /// Whether this node may lack a change that has returned to its client. First worker only.
    is_out_of_touch: bool,
    /// Whether the latest revocation arrived in that state.
    was_latest_missed: bool,
    /// Whether the next flush must fail the pending writes.
    has_unauthorized_writes: bool,
}

impl Revocations {
    /// See `Core::has_missed_revocation`.
    pub(crate) fn has_missed_revocation(&self) -> bool {
        self.was_latest_missed
    }

    /// The members that are out of touch and have not announced the latest revocation.
    pub(crate) fn members_with_outdated_users(&self, facts: &Facts, outbox: &Outbox) -> Vec<NodeId> {
        let Some(latest) = self.latest else { return Vec::new() };
        let is_outdated = |node: &NodeId| {
            !is_in_touch_with(facts, outbox, *node)
                && facts.peers.metadata_of(*node) < latest.at
                && !facts.metadata.is_replaced(*node)
        };
        facts.metadata.members.keys().copied().filter(is_outdated).collect()
    }

    /// Returns whether this node is out of touch: from the loss of the majority until it knows that
    /// its metadata is current. Call it before each announcement.
    pub(crate) fn check_contact(&mut self, facts: &Facts, replicas: &Replicas, outbox: &Outbox) -> bool {
        let is_out_of_touch =
            !facts.routing.geography().is_majority(|node| is_in_touch_with(facts, outbox, node))
                || self.is_out_of_touch && !is_metadata_current(facts, replicas);
        self.is_out_of_touch = is_out_of_touch;
        is_out_of_touch
    }

    /// Requires the latest revocation of the members that are out of touch, or of all. Call it
    /// before new echoes are recorded, because they hide that a member was out of touch.
    pub(crate) fn require_revocation(&mut self, facts: &Facts, outbox: &Outbox, of_all: bool) {
        if facts.metadata.users.revision == 0 && self.latest.is_none() {
            return;
        }
        // Any change from before the start may have been a revocation.
        let current = Revocation { revision: revision_of(&facts.metadata.users), at: facts.metadata.index() };
        let latest = self.latest.unwrap_or(current);
        for node in facts.metadata.members.keys().copied() {
            if of_all || !is_in_touch_with(facts, outbox, node) {
                self.required.insert(node, latest);
            }
        }
        self.required.retain(|node, _| facts.metadata.members.contains_key(node));
    }

    /// Records the users of the metadata that is about to be adopted. `is_late`: this node is out
    /// of touch, so it cannot tell which others have been.
    pub(crate) fn users_arrived(&mut self, facts: &Facts, outbox: &Outbox, users: &Users, is_late: bool) {
        let known = &facts.metadata.users;
        if users.revision != known.revision && known.may_be_revoked_by(users) {
            self.has_unauthorized_writes |= is_late;
            self.was_latest_missed = self.has_unauthorized_writes;
            self.latest = Some(Revocation { revision: revision_of(users), at: facts.metadata.index() });
            self.require_revocation(facts, outbox, is_late);
        }
    }

    /// Subjects the pending writes to the current users.
    #[inline]
    pub(crate) fn enforce_users(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        coordinator: &mut Coordinator,
    ) {
        if std::mem::take(&mut self.has_unauthorized_writes) {
            coordinator.fail_strong_writes(&facts.routing);
        }
        outbox.set_users_revision(revision_of(&facts.metadata.users));
    }

    fn required_of(&self, facts: &Facts, outbox: &Outbox, node: NodeId) -> Option<Revocation> {
        let Revocations { latest, required, .. } = self;
        if latest.is_some() && !is_in_touch_with(facts, outbox, node) {
            *latest
        } else {
            required.get(&node).copied()
        }
    }

    /// Whether a node's write with this revision of the users predates a revocation that the node
    /// may have missed.
    #[inline]
    pub(crate) fn is_write_outdated(
        &self,
        facts: &Facts,
        outbox: &Outbox,
        node: NodeId,
        revision: u32,
    ) -> bool {
        revision < revision_of(&facts.metadata.users)
            && self.required_of(facts, outbox, node).is_some_and(|it| revision < it.revision)
    }

    /// Whether a sibling may have authorized a change of the metadata under users that a late
    /// revocation has since replaced. Its changes and its reports arrive in order.
    pub(crate) fn is_change_of_sibling_outdated(&self, siblings: &Siblings, sibling: CoreId) -> bool {
        let Revocations { latest, was_latest_missed, .. } = *self;
        let reported = siblings.reports().get(usize::from(sibling.0)).map(|report| report.metadata);
        was_latest_missed && latest.zip(reported).is_some_and(|(it, reported)| reported < it.at)
    }

    /// Whether a node may have authorized a change of the metadata before a revocation that it may
    /// have missed. Its changes and its announcements arrive in order.
    pub(crate) fn is_change_outdated(&self, facts: &Facts, outbox: &Outbox, node: NodeId) -> bool {
        node != facts.me
            && self.required_of(facts, outbox, node).is_some_and(|it| facts.peers.metadata_of(node) < it.at)
    }
}

/// Whether a node has echoed a recent announcement. That ends before either side counts the
/// other as silent.
fn is_in_touch_with(facts: &Facts, outbox: &Outbox, node: NodeId) -> bool {
    let round_trip = outbox.round_trips().of(node);
    node == facts.me || round_trip.is_some_and(|it| facts.now.mono - it.echoed < facts.config.silence)
}

fn revision_of(users: &Users) -> u32 {
    u32::try_from(users.revision).unwrap_or(u32::MAX)
}
