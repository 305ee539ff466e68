//! Linearizable reads at followers, under read leases (`docs/internals/local-reads.md`).
//!
//! `group::read_leases` has the rules on which safety depends. This module applies the policy, and
//! exchanges the messages for all groups of a worker:
//!
//! * `demand`: which shards are read enough to be worth a lease.
//! * `asking`: the requests and receipts of this worker's followers, and the leases that they get.
//! * `grantor`: the replies of its leaders.
//!
//! `direct_reads` and `read_bundles` serve the reads, and report each one here.

mod asking;
mod demand;
mod grantor;

use crate::outputs::Outputs;
use asking::Asking;
use grantor::Grantor;
use group::Replicas;
use group::read_leases::{Penalties, Uncovered};
use maps::{GroupMap, GroupSet};
use proto::ids::{CoordinatorId, CoreId, GroupId, NodeId};
use proto::peer::{GroupBits, LeaseGrants, LeaseRequests};
use proto::status::{ForwardedReads, LocalReadsStatus};
use proto::time::Mono;
use proto::values::reply::Reply;
use worker::facts::Facts;
use worker::network::Outbox;
use worker::siblings::WorkerMessage;
use worker::time::Clock;

/// Fetching a large value costs more than a round trip. So a read counts once more for each so many
/// bytes of its reply, up to a limit.
const BYTES_PER_READ: usize = 256 * 1024;
const MAX_READS_PER_REPLY: usize = 10;

fn extra_reads(reply_bytes: usize) -> u32 {
    (reply_bytes / BYTES_PER_READ).min(MAX_READS_PER_REPLY) as u32
}

/// Whether leases are on, and this node follows the shard.
#[inline]
fn could_hold_lease(facts: &Facts, id: GroupId) -> bool {
    facts.metadata.has_read_leases()
        && facts.routing.group_leader(id).is_some_and(|(_, leader)| leader != facts.me)
        && facts.routing.replicas(id).contains(&facts.me)
}

/// The read leases of one worker.
#[derive(Default)]
pub(crate) struct LocalReads {
    asking: Asking,
    grantor: Grantor,
    /// The reads of each followed shard since the last tick, whichever worker has its replica.
    new_reads: GroupMap<u32>,
    /// The shards for which this node probably holds a lease. Each read checks it.
    leased: GroupSet,
    /// Those of this worker, as its siblings know them.
    announced: GroupSet,
    served: u64,
    forwarded: ForwardedReads,
}

impl LocalReads {
    /// The shards whose reads should be tried at this node's replica.
    #[inline]
    pub(crate) fn leased(&self) -> &GroupSet {
        &self.leased
    }

    /// Counts a read that was served under a lease.
    #[inline]
    pub(crate) fn note_served(&mut self, id: GroupId, reply: &Reply) {
        self.served += 1;
        self.note_reads(id, 1 + if let Reply::Bulk(value) = reply { extra_reads(value.len()) } else { 0 });
    }

    /// Counts a large reply from another node.
    pub(crate) fn note_large_reply(&mut self, facts: &Facts, id: GroupId, bytes: usize) {
        if could_hold_lease(facts, id) {
            self.note_reads(id, extra_reads(bytes));
        }
    }

    /// Counts the first attempt of a linearizable read that was not served at once, if this node
    /// follows its shard.
    #[inline]
    pub(crate) fn note_declined(&mut self, facts: &Facts, id: GroupId, why: Uncovered) {
        if !could_hold_lease(facts, id) {
            return;
        }
        *match why {
            Uncovered::NoLease => &mut self.forwarded.no_lease,
            Uncovered::Write => &mut self.forwarded.write,
            Uncovered::Expiry => &mut self.forwarded.expiry,
            Uncovered::Other => &mut self.forwarded.other,
        } += 1;
        self.note_reads(id, 1);
    }

    #[inline]
    fn note_reads(&mut self, id: GroupId, reads: u32) {
        let count = self.new_reads.get_or_insert_with(id, || 0);
        *count = count.saturating_add(reads);
    }

    /// Notes that a group has queued entries for the WAL.
    #[inline]
    pub(crate) fn note_logged(&mut self, id: GroupId, now: Mono) {
        self.asking.note_logged(id, now);
    }

    /// Handles `WorkerMessage::ReadDemand`.
    pub(crate) fn add_demand(&mut self, replicas: &mut Replicas, counts: Vec<(GroupId, u32)>) {
        for (id, count) in counts {
            self.asking.add_reads(replicas, id, count);
        }
    }

    /// Handles `WorkerMessage::Leases`.
    pub(crate) fn leased_at_sibling(&mut self, facts: &Facts, sibling: CoreId, leased: &GroupBits) {
        let others = self.leased.clone().filter(|id| facts.layout.core_of(*id) != sibling);
        self.leased = others.chain(GroupSet::from_bits(leased)).collect();
    }

    /// Queues a worker's requests until the next clock reading.
    pub(crate) fn queue_requests(&mut self, from: CoordinatorId, requests: LeaseRequests) {
        self.grantor.queue(from, requests);
    }

    /// Takes the leases that a leader has granted.
    pub(crate) fn accept(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        from: NodeId,
        grants: &LeaseGrants,
    ) {
        self.leased.extend(self.asking.accept(facts, replicas, from, grants));
    }

    /// At the start of a flush, replies to the queued requests.
    #[inline]
    pub(crate) fn grant(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        clock: &Clock,
        outbox: &mut Outbox,
        is_stopping: bool,
    ) {
        if self.grantor.has_requests() {
            self.grantor.reply(facts, replicas, clock, outbox, is_stopping);
        }
    }

    /// Ends the leases that are over, and decides which to ask for. Returns whether a transfer or a
    /// change of voters has waited for that.
    pub(crate) fn tick(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outputs: &mut Outputs,
        is_stopping: bool,
    ) -> bool {
        let outbox = &mut outputs.outbox;
        let new_reads = std::mem::take(&mut self.new_reads);
        for (id, count) in new_reads.iter().filter(|(id, _)| facts.layout.has(**id)) {
            self.asking.add_reads(replicas, *id, *count);
        }
        for sibling in facts.layout.siblings() {
            let there = new_reads.iter().filter(|(id, _)| facts.layout.core_of(**id) == sibling);
            let counts: Vec<_> = there.map(|(id, count)| (*id, *count)).collect();
            if !counts.is_empty() {
                outbox.post(sibling, WorkerMessage::ReadDemand(counts));
            }
        }
        let own = self.asking.review(facts, replicas, outbox, is_stopping);
        if !self.announced.clone().eq(own.clone()) {
            outbox.post_to_all(|| WorkerMessage::Leases(own.to_bits()));
            self.announced = own.clone();
        }
        self.leased = self.leased.clone().filter(|id| !facts.layout.has(*id)).chain(own).collect();
        self.grantor.end_expired(facts, replicas, outbox)
    }

    /// At the end of a flush, sends the requests and receipts that are due.
    #[inline]
    pub(crate) fn ask(&mut self, facts: &Facts, replicas: &mut Replicas, outbox: &mut Outbox) {
        if self.asking.is_due(facts.now.mono) {
            self.asking.send(facts, replicas, outbox);
        }
    }

    /// When the next flush is needed, other than for a tick.
    pub(crate) fn next_deadline(&self, now: Mono) -> Option<Mono> {
        if self.grantor.has_requests() { Some(now) } else { self.asking.receipts_due() }
    }

    /// Where the local leaders record how their holders delay them.
    #[inline]
    pub(crate) fn penalties(&mut self) -> &mut Penalties {
        self.grantor.penalties_mut()
    }

    /// This worker's figures.
    pub(crate) fn status(&self, replicas: &Replicas, now: Mono) -> LocalReadsStatus {
        LocalReadsStatus {
            leases: replicas.groups.values().filter(|group| group.has_read_lease(now)).count() as u64,
            served: self.served,
            forwarded: self.forwarded,
            holders: self.grantor.penalties().status(now),
        }
    }
}
