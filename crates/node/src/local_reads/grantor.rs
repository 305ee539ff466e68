//! Replies to the requests for the read leases of a worker's leaders, and ends those leases.
//!
//! Invariant: a request is handled at the start of a flush, whose clock reading is later than its
//! arrival.

use group::Replicas;
use group::read_leases::{Granting, Penalties};
use maps::GroupSet;
use proto::ids::{CoordinatorId, GroupId};
use proto::peer::{LeaseGrants, LeaseRequests, Message};
use worker::facts::Facts;
use worker::health::Standing;
use worker::network::Outbox;
use worker::time::Clock;

/// Grants the read leases of a worker's leaders, and ends them.
#[derive(Default)]
pub(super) struct Grantor {
    /// The requests that have arrived since the last flush.
    queued: Vec<(CoordinatorId, LeaseRequests)>,
    /// The groups that may have holders.
    granting: GroupSet,
    penalties: Penalties,
}

impl Grantor {
    pub(super) fn queue(&mut self, from: CoordinatorId, requests: LeaseRequests) {
        self.queued.push((from, requests));
    }

    #[inline]
    pub(super) fn has_requests(&self) -> bool {
        !self.queued.is_empty()
    }

    pub(super) fn reply(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        clock: &Clock,
        outbox: &mut Outbox,
        is_stopping: bool,
    ) {
        let time_ms = clock.peek(facts.now.wall_ms).wall_ms();
        // A node that is about to transfer its leaderships would have to wait for the leases.
        let is_open =
            facts.metadata.has_read_leases() && facts.knows_time() && facts.may_lead() && !is_stopping;
        for (from, LeaseRequests { incarnation, stamp_ns, requests }) in self.queued.drain(..) {
            let node = from.node();
            let is_prompt = self.penalties.admits(node, facts.now.mono)
                && outbox.standings().of(node) == Standing::Healthy;
            let may_grant = is_open && (is_prompt || facts.config.forces_read_leases);
            let mut grants = Vec::new();
            for request in requests {
                let is_valid = request.replica.node() == node && request.group != GroupId::METADATA;
                if !is_valid {
                    continue;
                }
                let Some(group) = replicas.groups.get_mut(&request.group) else { continue };
                grants.extend(Granting(group).handle(
                    incarnation,
                    request,
                    may_grant,
                    facts,
                    &mut self.penalties,
                ));
                replicas.dirty.insert(request.group);
            }
            if !grants.is_empty() {
                self.granting.extend(grants.iter().map(|grant| grant.group));
                outbox.answer(
                    from,
                    Message::LeasesGranted(LeaseGrants { incarnation, stamp_ns, time_ms, grants }),
                );
            }
        }
    }

    /// Ends the leases that are over. Returns whether a transfer or a change of voters has waited
    /// for that.
    pub(super) fn end_expired(&mut self, facts: &Facts, replicas: &mut Replicas, outbox: &Outbox) -> bool {
        let mut has_drained = false;
        for id in std::mem::take(&mut self.granting) {
            let Some(mut group) = replicas.groups.get_mut(&id).map(Granting) else { continue };
            group.end_expired(facts, outbox, &mut self.penalties);
            replicas.dirty.insert(id);
            if group.has_holders() {
                self.granting.insert(id);
            } else {
                has_drained |= group.is_draining(facts.now.mono);
            }
        }
        self.penalties.retain(|node| facts.metadata.members.contains_key(&node));
        has_drained
    }

    pub(super) fn penalties(&self) -> &Penalties {
        &self.penalties
    }

    #[inline]
    pub(super) fn penalties_mut(&mut self) -> &mut Penalties {
        &mut self.penalties
    }
}
