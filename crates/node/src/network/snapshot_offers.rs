//! Decides which offered snapshots the node fetches, and when.
//!
//! The worker of a group checks each offer, and keeps it as a claim (`snapshot_transfer::claims`).
//! The first worker gives the claims of all workers their turns (`snapshot_transfer::turns`).
//!
//! Invariant: a claim ends at the latest one tick after its transfer, and then releases its turn.

use crate::Core;
use crate::limits::DATA_PER_CATCH_UP_BUDGET;
use group::snapshot_transfer::{Offer, Stage};
use instruments::marks::{Mark, reached};
use proto::ids::{CoreId, GroupId};
use shard::StateMachine;
use worker::siblings::messages::{Priority, TurnMessage, WorkerMessage};

/// The first peer protocol version with `SnapshotStep::Declined`.
const DECLINES_FROM_PROTOCOL: u8 = 15;

impl Core {
    /// Handles a leader's snapshot offer.
    pub(crate) fn snapshot_offered(&mut self, id: GroupId, offer: Offer) {
        let placement = id.shard().and_then(|shard| self.routing.placement(shard));
        let slots = placement.map_or(0..0, |shard| shard.first_slot.0..shard.last_slot.0 + 1);
        if !offer.slots.iter().map(|(slot, _)| slot.0).eq(slots) {
            return self.reject_snapshot(offer.from, id, offer.transfer, "the wrong slots");
        }
        let has_replica = self.groups.contains_key(&id) || self.rebuilding.contains(id);
        if !has_replica || self.snapshot_claims.knows(id, &offer) {
            return;
        }
        if self.state_to_replace(id, &offer).is_none() {
            return self.refuse_offer(id, &offer);
        }
        // A snapshot that has arrived is installed first. The log may then be enough.
        if self.snapshot_claims.stage(id) == Some(Stage::Running) && !self.is_installing(id) {
            self.transfers.abandon_incoming(id);
            self.end_claim(id);
        }
        if self.snapshot_claims.hold(id, offer, self.now.mono) == Stage::Invited {
            self.begin_fetching(id);
        }
        self.request_turn(id);
    }

    /// The state of the local replica, if it needs this snapshot.
    fn state_to_replace(&self, id: GroupId, offer: &Offer) -> Option<&StateMachine> {
        let Some(group) = self.groups.get(&id) else { return self.rebuilding.accepting(id, offer) };
        (offer.term >= group.view().term && offer.point.index > group.view().applied)
            .then_some(&group.machine)
    }

    fn refuse_offer(&mut self, id: GroupId, offer: &Offer) {
        let group = self.groups.get(&id).inspect(|_| reached(Mark::OfferOutdated));
        offer.finish(id, group.is_some_and(|group| offer.point.index <= group.applied()), &mut self.outbox);
    }

    /// Whether a whole snapshot of this group has arrived, and waits only for the disk.
    fn is_installing(&self, id: GroupId) -> bool {
        self.transfers.has_arrived(id)
            || self.rebuilding.has_received(id)
            || self.groups.get(&id).is_some_and(|group| group.received.is_some())
    }

    /// Accepts the offer of a claim that has its turn, or asks for a new one.
    fn begin_fetching(&mut self, id: GroupId) {
        let now = self.now.mono;
        let Some(offer) = self.snapshot_claims.begin(id, now, &mut self.outbox) else {
            return self.rebuilding.ask_soon(id);
        };
        let Some(machine) = self.state_to_replace(id, &offer) else {
            self.refuse_offer(id, &offer);
            return self.end_claim(id);
        };
        let own = machine.as_shard().map(|shard| shard.state.freeze()).unwrap_or_default();
        self.transfers.accept(id, offer, own, now, &mut self.outbox);
        self.dirty.insert(id);
    }

    /// Tells the first worker about a claim that is new, or whose priority has changed.
    fn request_turn(&mut self, id: GroupId) {
        // A full learner declines offers until its shards fit again.
        if self.memory.nodes.declines_data(id) {
            return;
        }
        let priority = self.snapshot_priority(id);
        if let Some(ticket) = self.snapshot_claims.set_priority(id, priority) {
            let bytes = self.groups.get(&id).map_or(0, |group| group.machine.allocated_bytes());
            self.send_turn_message(
                CoreId::FIRST,
                TurnMessage::Request { group: id, ticket, bytes, priority },
            );
        }
    }

    fn snapshot_priority(&self, id: GroupId) -> Priority {
        let voters = self.routing.voters(id);
        let others = voters.iter().filter(|node| **node != self.me && self.outbox.may_hand_to(**node));
        if id == GroupId::METADATA {
            Priority::Metadata
        } else if voters.contains(&self.me) && 2 * others.count() <= voters.len() {
            Priority::Quorum
        } else if self.transfers.can_resume(id) {
            Priority::Resumed
        } else {
            Priority::Usual
        }
    }

    /// Ends the claim of a group, if it has one.
    pub(crate) fn end_claim(&mut self, id: GroupId) {
        if self.snapshot_claims.end(id, &mut self.outbox) {
            self.send_turn_message(CoreId::FIRST, TurnMessage::Release { group: id });
        }
    }

    fn send_turn_message(&mut self, to: CoreId, message: TurnMessage) {
        match to == self.layout.me {
            true => self.turn_message(message),
            false => self.outbox.post(to, WorkerMessage::SnapshotTurn(message)),
        }
    }

    /// Handles a message of this worker or a sibling.
    pub(super) fn turn_message(&mut self, message: TurnMessage) {
        match message {
            TurnMessage::Request { group, ticket, bytes, priority } => {
                self.snapshot_turns.request(group, ticket, bytes, priority);
                self.grant_turns();
            }
            TurnMessage::Release { group } => {
                self.snapshot_turns.release(group);
                self.grant_turns();
            }
            TurnMessage::Grant { group, ticket } if self.snapshot_claims.has_ticket(group, ticket) => {
                self.begin_fetching(group);
            }
            TurnMessage::Grant { .. } => {}
        }
    }

    fn grant_turns(&mut self) {
        // Weights can be several times the memory, which is what a second copy costs.
        let reported = &self.replica_changes.capacities.shard_bytes;
        let local = reported.iter().filter(|(id, _)| self.routing.replicas(**id).contains(&self.me));
        let data_bytes = local.fold(0, |sum: u64, (_, bytes)| sum.saturating_add(*bytes));
        let budget_bytes = (data_bytes / DATA_PER_CATCH_UP_BUDGET).max(self.config.catch_up.snapshot_bytes);
        for (group, ticket) in self.snapshot_turns.grant(budget_bytes, |id| reported.get(&id).copied()) {
            self.send_turn_message(self.layout.core_of(group), TurnMessage::Grant { group, ticket });
        }
    }

    /// Ends the transfers and claims that make no progress, and keeps the others alive. Called once
    /// per tick.
    pub(crate) fn tick_transfers(&mut self) {
        let now = self.now.mono;
        for (group, to) in self.transfers.expire_outgoing(now, self.outbox.excused()) {
            self.report_transfer(group, to, false);
        }
        self.transfers.expire_incoming(now, self.disk_health.is_out(), &mut self.outbox);
        let ops = self.transfers.expire_attempts(now, &self.snapshot_claims);
        self.housekeeping(ops);
        let may_decline = self.routing.protocol() >= DECLINES_FROM_PROTOCOL;
        let decline_after = may_decline.then_some(self.config.decline_snapshot_after);
        for id in self.snapshot_claims.groups() {
            if self.memory.nodes.is_paused(id) && self.transfers.receives(id) && !self.is_installing(id) {
                self.transfers.abandon_incoming(id);
            }
            if self.is_claim_needed(id) && self.snapshot_claims.tick(id, now, decline_after, &mut self.outbox)
            {
                self.request_turn(id);
            } else {
                self.end_claim(id);
            }
        }
    }

    fn is_claim_needed(&self, id: GroupId) -> bool {
        if self.snapshot_claims.stage(id) == Some(Stage::Running) {
            return self.transfers.receives(id) || self.is_installing(id);
        }
        // After an election, the claim keeps its place for the new leader's offer.
        self.snapshot_claims.offer(id).is_some_and(|offer| {
            let lacks_it = self.groups.get(&id).is_some_and(|group| group.applied() < offer.point.index);
            (lacks_it || self.rebuilding.contains(id)) && self.outbox.may_hand_to(offer.from)
        })
    }
}
