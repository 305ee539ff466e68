//! The snapshots that a worker's replicas need, from the first offer until one is installed.
//!
//! A *claim* holds a replica's place in the node's queue (`turns`). If its turn does not come at
//! once, it declines the offer, and the leader frees the snapshot. When the turn comes, the claim
//! ends that transfer, and so the leader offers a fresh one.
//!
//! Invariants:
//! * Each group has at most one claim.
//! * A leader gets a message for its transfer within its timeout, however slow the disk is here.

use super::{Offer, TRANSFER_TIMEOUT};
use maps::SmallMap;
use proto::ids::{GroupId, NodeId};
use proto::peer::{Message, SnapshotStep};
use proto::time::Mono;
use std::time::Duration;
use worker::network::Outbox;
use worker::siblings::Priority;

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It waits for its turn.
    Queued,
    /// It has its turn, and waits for a new offer.
    Invited,
    /// Its snapshot is being fetched or installed.
    Running,
}

/// An offer that has not been accepted.
struct Held {
    offer: Offer,
    /// When it arrived, or when it was ended to get a new one.
    since: Mono,
    is_declined: bool,
}

struct Claim {
    ticket: u64,
    /// The priority that the first worker knows.
    priority: Option<Priority>,
    stage: Stage,
    held: Option<Held>,
    /// The leader and the number of the running transfer.
    accepted: Option<(NodeId, u64)>,
    next_keepalive: Mono,
}

/// The claims of one worker.
#[derive(Default)]
pub struct Claims {
    claims: SmallMap<GroupId, Claim>,
    last_ticket: u64,
}

impl Claims {
    /// The groups that need a snapshot.
    pub fn groups(&self) -> Vec<GroupId> {
        self.claims.keys().copied().collect()
    }

    /// How far a group's snapshot is, if it needs one.
    pub fn stage(&self, group: GroupId) -> Option<Stage> {
        self.claims.get(&group).map(|claim| claim.stage)
    }

    /// Whether this is the ticket of the group's current request for a turn.
    pub fn has_ticket(&self, group: GroupId, ticket: u64) -> bool {
        self.claims.get(&group).is_some_and(|claim| claim.ticket == ticket)
    }

    /// The newest offer, unless it was accepted.
    pub fn offer(&self, group: GroupId) -> Option<&Offer> {
        Some(&self.claims.get(&group)?.held.as_ref()?.offer)
    }

    /// Whether an offer is a duplicate.
    pub fn knows(&self, group: GroupId, offer: &Offer) -> bool {
        let accepted = self.claims.get(&group).and_then(|claim| claim.accepted);
        [accepted, self.offer(group).map(|it| (it.from, it.transfer))]
            .contains(&Some((offer.from, offer.transfer)))
    }

    /// Keeps an offer in place of an earlier one. Returns the stage of its claim, which may be new.
    pub fn hold(&mut self, group: GroupId, offer: Offer, now: Mono) -> Stage {
        self.last_ticket += 1;
        let claim = self.claims.entry(group).or_insert(Claim {
            ticket: self.last_ticket,
            priority: None,
            stage: Stage::Queued,
            held: None,
            accepted: None,
            next_keepalive: now + KEEPALIVE_INTERVAL,
        });
        claim.held = Some(Held { offer, since: now, is_declined: false });
        claim.stage
    }

    /// Returns the claim's ticket if the priority is new.
    pub fn set_priority(&mut self, group: GroupId, priority: Priority) -> Option<u64> {
        let claim = self.claims.get_mut(&group)?;
        (claim.priority.replace(priority) != Some(priority)).then_some(claim.ticket)
    }

    /// A claim has its turn. Returns its offer, or asks for a new one if it has declined that.
    pub fn begin(&mut self, group: GroupId, now: Mono, outbox: &mut Outbox) -> Option<Offer> {
        let claim = self.claims.get_mut(&group)?;
        if let Some(held) = claim.held.as_mut().filter(|held| held.is_declined) {
            held.offer.finish(group, false, outbox);
            claim.stage = Stage::Invited;
            held.since = now;
            return None;
        }
        let offer = claim.held.take()?.offer;
        claim.stage = Stage::Running;
        claim.accepted = Some((offer.from, offer.transfer));
        Some(offer)
    }

    /// Sends a claim's messages that are due. Returns `false` if it has waited too long.
    pub fn tick(&mut self, group: GroupId, now: Mono, decline_after: Duration, outbox: &mut Outbox) -> bool {
        let Some(claim) = self.claims.get_mut(&group) else { return false };
        let is_due = now >= claim.next_keepalive;
        if is_due {
            claim.next_keepalive = now + KEEPALIVE_INTERVAL;
            if let Some((leader, transfer)) = claim.accepted {
                // A leader keeps the highest count.
                outbox.send(
                    leader,
                    Message::Snapshot { group, step: SnapshotStep::Received { transfer, bytes: 0 } },
                );
            }
        }
        let Some(Held { offer, since, is_declined }) = &mut claim.held else { return true };
        if claim.stage == Stage::Invited {
            return now - *since <= TRANSFER_TIMEOUT;
        }
        if now - *since >= decline_after && (is_due || !*is_declined) {
            *is_declined = true;
            let step = SnapshotStep::Declined { transfer: offer.transfer };
            outbox.send(offer.from, Message::Snapshot { group, step });
        }
        true
    }

    /// Removes a claim, and ends the transfer whose offer it holds. Returns whether there was one.
    pub fn end(&mut self, group: GroupId, outbox: &mut Outbox) -> bool {
        if let Some(offer) = self.offer(group) {
            offer.finish(group, false, outbox);
        }
        self.claims.remove(&group).is_some()
    }
}
