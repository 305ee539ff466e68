//! A leader's side of read leases: whom it grants one, and for how long it then waits for that
//! follower (`docs/internals/local-reads.md`, rules 2 to 5).
//!
//! Invariant: a record ends only with time, with the leadership, or when a later incarnation of its
//! holder gets a grant.

use super::{LEASE_SPAN, Penalties};
use crate::Group;
use consensus::Replica;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{Incarnation, LogIndex, NodeId, ReplicaId};
use proto::peer::{LeaseGrant, LeaseRequest};
use proto::time::Mono;
use smallvec::SmallVec;
use std::time::Duration;
use worker::facts::Facts;
use worker::network::Outbox;

/// Grants resume this long after the last attempt at a transfer or at a change of voters.
const PAUSE: Duration = Duration::from_millis(300);

/// The leases that a leader has granted, at most one for each follower.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    records: SmallVec<Record, 2>,
    paused_until: Mono,
}

#[derive(Debug)]
struct Record {
    holder: ReplicaId,
    incarnation: Incarnation,
    /// The highest receipt of that incarnation.
    receipt: LogIndex,
    until: Mono,
    /// An acknowledgement that waits for this holder, and since when.
    delayed: Option<(LogIndex, Mono)>,
}

impl Grants {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Whether commits wait for the follower on this node.
    #[inline]
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.records.iter().any(|record| record.holder.node() == node)
    }

    /// Stops granting for a while. Returns whether all leases have ended, so that the leadership or
    /// the voters may change.
    pub(crate) fn drain(&mut self, now: Mono) -> bool {
        self.paused_until = now + PAUSE;
        if !self.is_empty() {
            reached(Mark::ChangeAwaitsHolders);
        }
        self.is_empty()
    }

    /// Measures how long acknowledgements wait for each holder. Called when one or a receipt has
    /// arrived.
    pub(crate) fn measure_delays(&mut self, replica: &Replica, penalties: &mut Penalties, now: Mono) {
        let awaited = replica.holds_back_acknowledgements().then(|| replica.highest_acknowledgement());
        for record in self.records.iter_mut().filter(|record| awaited.is_some() || record.delayed.is_some()) {
            let has = record.receipt.max(replica.acknowledged_by(record.holder));
            if let Some((_, since)) = record.delayed.take_if(|(index, _)| *index <= has) {
                penalties.delayed(record.holder.node(), since, now);
            }
            if record.delayed.is_none() {
                record.delayed = awaited.filter(|index| *index > has).map(|index| (index, now));
            }
        }
    }
}

/// A group in its role as the grantor of leases.
pub struct Granting<'a>(pub &'a mut Group);

impl Granting<'_> {
    /// Takes the receipt in a request, and grants a lease if that is safe and `may_grant` holds.
    /// The clock must have been read after the request had arrived.
    pub fn handle(
        &mut self,
        incarnation: Incarnation,
        request: LeaseRequest,
        may_grant: bool,
        facts: &Facts,
        penalties: &mut Penalties,
    ) -> Option<LeaseGrant> {
        let view = self.0.view();
        let is_valid = self.0.still_leads()
            && request.term == view.term
            && request.last <= view.last
            && request.replica != self.0.replica.id();
        let receipt = is_valid.then(|| self.take_receipt(incarnation, request, facts, penalties))??;
        let planted = facts.planted();
        let now = if planted.is(Planted::GrantByAnEarlierClock) { facts.stepped_at } else { facts.now.mono };
        let Group { replica, leader_state, .. } = &mut *self.0;
        let is_open = may_grant && request.renews && now >= leader_state.grants.paused_until;
        if !is_open || !view.serves || !replica.is_settled_with(request.replica) {
            return None;
        }
        let own_lease_end = leader_state.reads.lease_for_holders(now, view.term, LEASE_SPAN)?;
        let needed = if planted.is(Planted::GrantByCommitIndex) {
            view.committed
        } else if planted.is(Planted::GrantByPassedAcknowledgements) {
            replica.highest_passed()
        } else {
            replica.highest_acknowledgement()
        };
        if receipt.max(replica.acknowledged_by(request.replica)) < needed {
            return None;
        }
        let span = if planted.is(Planted::GrantOutlastsLeaderLease) {
            LEASE_SPAN
        } else {
            LEASE_SPAN.min(own_lease_end - now)
        };
        self.record(
            Record { holder: request.replica, incarnation, receipt, until: now + span, delayed: None },
            facts,
            penalties,
        );
        Some(LeaseGrant { group: request.group, term: view.term, span: span.into() })
    }

    /// Returns the highest receipt of this incarnation, unless a later one is on record.
    fn take_receipt(
        &mut self,
        incarnation: Incarnation,
        request: LeaseRequest,
        facts: &Facts,
        penalties: &mut Penalties,
    ) -> Option<LogIndex> {
        let Group { replica, leader_state, .. } = &mut *self.0;
        let grants = &mut leader_state.grants;
        let Some(record) = grants.records.iter_mut().find(|record| record.holder == request.replica) else {
            return Some(request.last);
        };
        if record.incarnation != incarnation && !facts.planted().is(Planted::ReceiptSurvivesRestart) {
            return (record.incarnation < incarnation).then_some(request.last);
        }
        record.receipt = record.receipt.max(request.last);
        let receipt = record.receipt;
        if !facts.planted().is(Planted::CommitIgnoresHolders) {
            replica.set_holder(request.replica, receipt);
        }
        grants.measure_delays(replica, penalties, facts.now.mono);
        Some(receipt)
    }

    fn record(&mut self, mut new: Record, facts: &Facts, penalties: &mut Penalties) {
        let Group { replica, leader_state, .. } = &mut *self.0;
        let planted = facts.planted();
        if !planted.is(Planted::CommitIgnoresHolders) {
            replica.set_holder(new.holder, new.receipt);
        }
        if !planted.is(Planted::FormerLeaderVotes) {
            // The first tick may follow at once.
            replica
                .withhold_vote(LEASE_SPAN.as_micros().div_ceil(facts.config.tick.as_micros()) as usize + 1);
        }
        let records = &mut leader_state.grants.records;
        match records.iter_mut().find(|record| record.holder == new.holder) {
            Some(record) => {
                new.until = new.until.max(record.until);
                new.delayed = record.delayed;
                *record = new;
            }
            None => records.push(new),
        }
        leader_state.grants.measure_delays(replica, penalties, facts.now.mono);
        #[cfg(debug_assertions)]
        leader_state.grants.check_invariants();
    }

    /// Ends the records whose time is over. Called once per tick.
    pub fn end_expired(&mut self, facts: &Facts, outbox: &Outbox, penalties: &mut Penalties) {
        let now = facts.now.mono;
        let Group { replica, leader_state, .. } = &mut *self.0;
        let is_cut_off = |record: &Record| {
            facts.planted().is(Planted::LeaseEndsWithLink) && !outbox.reaches(record.holder.node())
        };
        leader_state.grants.records.retain(|record| {
            if now < record.until && !is_cut_off(record) {
                return true;
            }
            if let Some((_, since)) = record.delayed {
                reached(Mark::CommitOutwaitsLease);
                penalties.outwaited(record.holder.node(), since, now);
            }
            replica.remove_holder(record.holder);
            false
        });
    }

    /// Whether any record is left.
    pub fn has_holders(&self) -> bool {
        !self.0.leader_state.grants.is_empty()
    }

    /// Whether a transfer or a change of voters has recently been attempted.
    pub fn is_draining(&self, now: Mono) -> bool {
        now < self.0.leader_state.grants.paused_until
    }
}

#[cfg(debug_assertions)]
impl Grants {
    pub(crate) fn check_invariants(&self) {
        for record in &self.records {
            let is_bounded = record.delayed.is_none_or(|(_, since)| record.until <= since + LEASE_SPAN);
            assert!(is_bounded, "an acknowledgement may wait for a holder for longer than one lease");
        }
    }
}
