//! A follower's side of a read lease: its request, the end of its lease, and whether the lease
//! covers a read (`docs/internals/local-reads.md`, rules 1, 3, 6 and 7).
//!
//! Invariant: a lease ends here before its record ends at the leader, although their clocks drift.

use super::LEASE_SPAN;
use super::unapplied::Unapplied;
use crate::Group;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{LogIndex, NodeId, Term};
use proto::log::entry::{EntryAction, LogEntry};
use proto::ops::{KeyRead, Read, ReadScope, WriteScope, scope_of};
use proto::peer::{LeaseGrant, LeaseGrants, LeaseRequest};
use proto::time::Mono;
use shard::query::needs_empty_entry;
use std::time::Duration;
use worker::facts::Facts;

/// What a follower keeps for its lease.
#[derive(Debug, Default)]
pub(crate) struct HeldLease {
    lease: Option<Lease>,
    /// It exists from the first read under a lease until the follower stops asking.
    unapplied: Option<Box<Unapplied>>,
    /// The last entry that a request has named.
    receipt: LogIndex,
    /// The strong writes that this replica has applied. The count wraps.
    writes: u32,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    term: Term,
    until: Mono,
    /// When it was requested. The leader's clock showed at most `leader_ms` then.
    stamp: Mono,
    leader_ms: u64,
}

impl HeldLease {
    /// Whether a lease of this term holds at this moment.
    #[inline]
    pub(crate) fn holds(&self, term: Term, now: Mono) -> bool {
        self.end(term).is_some_and(|until| now < until)
    }

    /// The end of its newest lease of this term.
    #[inline]
    pub(crate) fn end(&self, term: Term) -> Option<Mono> {
        self.lease.filter(|lease| lease.term == term).map(|lease| lease.until)
    }

    /// Gives up the lease, and what was derived from the log.
    pub(crate) fn forget(&mut self) {
        *self = HeldLease { writes: self.writes, ..HeldLease::default() };
    }

    /// Counts the writes of an entry that a client has waited for.
    #[inline]
    pub(crate) fn count_writes(&mut self, entry: &LogEntry) {
        let count = match entry {
            // Pipelined SETs share an entry.
            LogEntry::Write { action: EntryAction::Apply(write), .. } => match write.scope() {
                WriteScope::Pairs(pairs) => pairs.len() as u32,
                _ => 1,
            },
            LogEntry::Write { .. } | LogEntry::BatchPrepare { .. } => 1,
            _ => 0,
        };
        self.writes = self.writes.wrapping_add(count);
    }
}

/// Why a follower cannot serve a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncovered {
    /// It has no lease at this moment.
    NoLease,
    /// An entry that it has not applied may change a key of the read.
    Write,
    /// A key may have expired at the leader.
    Expiry,
    /// Only a leader serves such reads, or the read must wait.
    Other,
}

/// A group in its role as the holder of a lease.
pub struct Holding<'a>(pub &'a mut Group);

impl Holding<'_> {
    /// The leader and the request for it, if this replica can hold a lease.
    pub fn request(&mut self, renews: bool, planted: Planted) -> Option<(NodeId, LeaseRequest)> {
        let Group { id, replica, received, replica_reads, .. } = &mut *self.0;
        let view = replica.view();
        let can_hold = !view.leads
            && view.leader.0 != 0
            && received.is_none()
            && replica.is_voter()
            && replica.has_logged_all()
            && (replica.last_term() == view.term || planted.is(Planted::ReceiptOfAnyTerm));
        can_hold.then(|| {
            replica_reads.lease.receipt = view.last;
            (
                view.leader.node(),
                LeaseRequest { group: *id, replica: replica.id(), term: view.term, last: view.last, renews },
            )
        })
    }

    /// Whether it has entries of which neither an acknowledgement nor a receipt has told the
    /// leader.
    pub fn owes_receipt(&self) -> bool {
        self.0.view().last > self.0.durable_last.max(self.0.replica_reads.lease.receipt)
    }

    /// The strong writes that it has applied. The count wraps.
    pub fn writes(&self) -> u32 {
        self.0.replica_reads.lease.writes
    }

    /// Takes one of the `grants` that a node has sent to this incarnation.
    pub fn accept(&mut self, from: NodeId, grants: &LeaseGrants, grant: LeaseGrant, facts: &Facts) {
        let view = self.0.view();
        let stamp = Mono(grants.stamp_ns);
        if grant.term != view.term || view.leads || view.leader.node() != from {
            return;
        }
        let planted = facts.planted();
        let span = Duration::from(grant.span).min(LEASE_SPAN);
        let margin = if planted.is(Planted::NoDriftMargin) { Duration::ZERO } else { drift(span, facts) };
        let start = if planted.is(Planted::LeaseCountsFromArrival) { facts.now.mono } else { stamp };
        let new = Lease { term: view.term, until: start + (span - margin), stamp, leader_ms: grants.time_ms };
        let held = &mut self.0.replica_reads.lease;
        if !held.holds(view.term, new.until) {
            held.lease = Some(new);
        }
    }

    /// Gives up its lease, and frees the memory for it.
    pub fn release(&mut self) {
        self.0.replica_reads.lease.forget();
    }

    /// Checks that the applied state has the newest values of a read's keys. The clock must have
    /// been read after the read had arrived. The caller checks locks, and expiry by its own clock.
    ///
    /// # Errors
    /// Why the read must go to the leader.
    #[inline]
    pub fn check(&mut self, read: &Read, facts: &Facts) -> Result<(), Uncovered> {
        let planted = facts.planted();
        let now = if planted.is(Planted::HolderByAnEarlierClock) { facts.stepped_at } else { facts.now.mono };
        let Group { replica, machine, received, replica_reads, .. } = &mut *self.0;
        let held = &mut replica_reads.lease;
        let is_usable =
            held.holds(replica.view().term, now) && received.is_none() && replica.has_all_entries();
        let (Some(lease), Some(shard), true) = (held.lease, machine.as_shard(), is_usable) else {
            return Err(Uncovered::NoLease);
        };
        let unapplied = held.unapplied.get_or_insert_default();
        unapplied.scan(replica, shard.last(), planted);
        let is_named = match scope_of(read) {
            _ if needs_leader(read) => return Err(Uncovered::Other),
            ReadScope::Keys(keys) => keys.iter().any(|key| unapplied.names(key)),
            ReadScope::Pair(first, second) => unapplied.names(first) || unapplied.names(second),
            ReadScope::KeySpace => return Err(Uncovered::Other),
        };
        if is_named {
            reached(Mark::HolderDeclinesNamedKey);
            return Err(Uncovered::Write);
        }
        if shard.state().next_expiry_ms().is_none() {
            return Ok(());
        }
        if needs_empty_entry(shard.state(), lease.expiry_time_ms(unapplied, now, facts), read) {
            reached(Mark::HolderDeclinesExpiry);
            return Err(Uncovered::Expiry);
        }
        Ok(())
    }
}

/// The time by which a holder would decline a key at this moment, apart from its own clock. `None`
/// if it would decline all. This is for checkers, so it changes nothing.
pub fn expiry_time_ms(group: &Group, now: Mono, facts: &Facts) -> Option<u64> {
    let is_usable = group.has_read_lease(now) && group.received.is_none() && group.replica.has_all_entries();
    if !is_usable {
        return None;
    }
    let lease = group.replica_reads.lease.lease?;
    let mut unapplied = Unapplied::default();
    unapplied.scan(&group.replica, group.machine.last(), Planted::Nothing);
    Some(lease.expiry_time_ms(&unapplied, now, facts))
}

impl Lease {
    /// The latest time by which a key may have expired elsewhere.
    fn expiry_time_ms(&self, unapplied: &Unapplied, now: Mono, facts: &Facts) -> u64 {
        let planted = facts.planted();
        let entries_ms =
            if planted.is(Planted::ExpiryIgnoresEntries) { 0 } else { unapplied.time().wall_ms() };
        let leader_ms =
            if planted.is(Planted::ExpiryIgnoresLeader) { 0 } else { self.leader_ms_at(now, facts) };
        entries_ms.max(leader_ms)
    }

    /// The most that the leader's clock can show by now. Both terms are rounded up.
    fn leader_ms_at(&self, now: Mono, facts: &Facts) -> u64 {
        let elapsed = now - self.stamp;
        self.leader_ms.saturating_add((elapsed + drift(elapsed, facts)).as_millis() as u64 + 2)
    }
}

/// How far two clocks may drift apart in this time.
fn drift(span: Duration, facts: &Facts) -> Duration {
    span * facts.config.drift_per_mille / 1_000
}

/// Whether a read shows more of a key than its value. The leader keeps track of watched keys and of
/// the use of keys, and any entry may change the conflict records or the stored replies.
fn needs_leader(read: &Read) -> bool {
    matches!(
        read,
        Read::Key(
            KeyRead::Versions { .. }
                | KeyRead::Items { .. }
                | KeyRead::Object { .. }
                | KeyRead::Conflicts { .. }
                | KeyRead::RepliedVersion { .. }
        )
    )
}
