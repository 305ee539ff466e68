//! Sends the requests and receipts of a worker's followers, and takes their leases.
//!
//! A follower that wants a lease asks at each tick. While it may be on record, it also sends a
//! receipt for entries that wait for their fsync, so that a slow disk here delays no commit.
//!
//! Invariant: requests are sent after the pumps of a flush, so they name only entries that are
//! queued for the WAL.

use super::demand::Demand;
use group::read_leases::{Holding, LEASE_SPAN};
use group::{Group, Replicas};
use instruments::Planted;
use maps::{GroupMap, GroupSet, SmallMap};
use proto::ids::{CoordinatorId, GroupId, NodeId};
use proto::peer::{LeaseGrants, LeaseRequest, LeaseRequests, Message};
use proto::time::Mono;
use std::time::Duration;
use worker::facts::Facts;
use worker::health::Standing;
use worker::network::Outbox;

/// A follower with a longer round trip to its leader would slow down writes too much.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(5);
/// How long entries wait for their fsync before a receipt is sent.
const RECEIPT_DELAY: Duration = Duration::from_millis(2);

/// The shards that this worker follows, and that this node's clients read.
#[derive(Default)]
pub(super) struct Asking {
    shards: GroupMap<Followed>,
    are_requests_due: bool,
    receipts_due: Option<Mono>,
}

struct Followed {
    demand: Demand,
    new_reads: u64,
    wants_lease: bool,
    /// By then the leader has ended its record, unless a further grant arrives.
    on_record_until: Mono,
}

impl Asking {
    pub(super) fn add_reads(&mut self, replicas: &mut Replicas, id: GroupId, count: u32) {
        let Some(group) = replicas.groups.get_mut(&id) else { return };
        let new = || Followed {
            demand: Demand::new(Holding(group).writes()),
            new_reads: 0,
            wants_lease: false,
            on_record_until: Mono::default(),
        };
        self.shards.get_or_insert_with(id, new).new_reads += u64::from(count);
    }

    /// Decides for which shards to ask. Returns those whose lease holds.
    pub(super) fn review(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outbox: &Outbox,
        is_stopping: bool,
    ) -> GroupSet {
        let now = facts.now.mono;
        let may_hold = facts.config.lease && !facts.clock_may_stop && facts.metadata.has_read_leases();
        let may_ask = may_hold && !is_stopping && facts.takes_entries();
        let mut leased = GroupSet::default();
        for id in self.shards.ids().clone() {
            let (Some(shard), Some(group)) = (self.shards.get_mut(&id), replicas.groups.get_mut(&id)) else {
                self.shards.remove(&id);
                continue;
            };
            shard.demand.update(std::mem::take(&mut shard.new_reads), Holding(group).writes(), now);
            shard.wants_lease = may_ask && is_worth_a_lease(facts, outbox, group, &shard.demand);
            self.are_requests_due |= shard.wants_lease;
            if group.has_read_lease(now) {
                leased.insert(id);
            } else if !shard.demand.has_reads() && now >= shard.on_record_until {
                Holding(group).release();
                self.shards.remove(&id);
            }
        }
        leased
    }

    #[inline]
    pub(super) fn note_logged(&mut self, id: GroupId, now: Mono) {
        if self.receipts_due.is_none() && self.shards.get(&id).is_some_and(|it| now < it.on_record_until) {
            self.receipts_due = Some(now + RECEIPT_DELAY);
        }
    }

    pub(super) fn receipts_due(&self) -> Option<Mono> {
        self.receipts_due
    }

    #[inline]
    pub(super) fn is_due(&self, now: Mono) -> bool {
        self.are_requests_due || self.receipts_due.is_some_and(|due| due <= now)
    }

    /// Sends one message to each leading worker that is owed a request or a receipt.
    pub(super) fn send(&mut self, facts: &Facts, replicas: &mut Replicas, outbox: &mut Outbox) {
        let now = facts.now.mono;
        let are_requests_due = std::mem::take(&mut self.are_requests_due);
        self.receipts_due = None;
        let mut by_leader: SmallMap<CoordinatorId, Vec<LeaseRequest>> = SmallMap::default();
        for (id, shard) in self.shards.iter() {
            let Some(mut holding) = replicas.groups.get_mut(id).map(Holding) else { continue };
            let renews = are_requests_due && shard.wants_lease;
            let is_owed = renews || now < shard.on_record_until && holding.owes_receipt();
            if is_owed && let Some((leader, request)) = holding.request(renews, facts.planted()) {
                by_leader.entry(outbox.worker_at(leader, *id)).or_default().push(request);
            }
        }
        let incarnation = facts.config.identity.incarnation;
        for (leader, requests) in by_leader {
            outbox.answer(
                leader,
                Message::LeasesWanted(LeaseRequests { incarnation, stamp_ns: now.0, requests }),
            );
        }
    }

    /// Takes the leases that a leader has granted. Returns their shards.
    pub(super) fn accept(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        from: NodeId,
        grants: &LeaseGrants,
    ) -> GroupSet {
        let now = facts.now.mono;
        let is_own = grants.incarnation == facts.config.identity.incarnation && grants.stamp_ns <= now.0;
        let mut leased = GroupSet::default();
        if !is_own && !facts.planted().is(Planted::GrantSurvivesRestart) {
            return leased;
        }
        for grant in &grants.grants {
            let (Some(shard), Some(group)) =
                (self.shards.get_mut(&grant.group), replicas.groups.get_mut(&grant.group))
            else {
                continue;
            };
            shard.on_record_until = now + 2 * LEASE_SPAN;
            Holding(group).accept(from, grants, *grant, facts);
            leased.insert(grant.group);
        }
        leased
    }
}

/// The policy of a follower. Safety does not depend on it.
fn is_worth_a_lease(facts: &Facts, outbox: &Outbox, group: &Group, demand: &Demand) -> bool {
    if facts.config.forces_read_leases {
        return demand.has_reads();
    }
    let distance = outbox.round_trips().distance(group.view().leader.node());
    demand.justifies_lease()
        && distance.is_some_and(|distance| distance < MAX_ROUND_TRIP)
        && outbox.standings().own() == Standing::Healthy
}
