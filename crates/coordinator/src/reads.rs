//! Routes and retries the reads of this node's clients.
//!
//! A linearizable read goes to the leader. Any other read goes to the nearest replica (`nearest`).
//! That replica may be partitioned from the leader, so that its safe time does not advance. If it
//! does not reply, the coordinator tries the other replicas in turn. The first reply is used and
//! later ones are dropped. A read addressed to a specific replica (`wait_command`) always goes to
//! that replica.

use crate::life_cycle::attempt::LegId;
use crate::nearest::{Purpose, Rejections, next_replica};
use crate::precedence::remove_covered;
use maps::IdMap;
use metadata::routing::Routing;
use proto::ids::{GroupId, Incarnation, NodeId};
use proto::log::tentative::{Dots, Watermark};
use proto::ops::Read;
use proto::peer::{Message, ReadRequirement};
use proto::request::outcome::{self, Lookups, Outcome};
use proto::request::session::Session;
use proto::time::Mono;
use std::time::Duration;
use worker::network::{MIN_REQUEST_TIMEOUT, Outbox, ResendTimer};
use worker::time::Deadline;

/// The delay before resending a rejected read.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A replica's reply to a read.
#[derive(Debug)]
pub struct ReadReply {
    /// The result.
    pub outcome: Outcome,
    /// The commit timestamp and dots that cover everything in the reply.
    pub observed: Session,
    /// Whether the reply reflects only committed data.
    pub state: outcome::State,
    /// An upper bound on the age of the state that was read, in milliseconds.
    pub age_ms: u64,
    /// The keys that it looked up.
    pub lookups: Lookups,
}

#[derive(Debug)]
struct PendingRead {
    leg: LegId,
    group: GroupId,
    read: Read,
    demand: ReadRequirement,
    deadline: Deadline,
    /// The only replica that may serve the read, if there is one.
    only: Option<NodeId>,
    target: Option<NodeId>,
    timer: ResendTimer,
    rejections: Rejections,
}

/// The pending reads of this node's clients.
#[derive(Debug, Default)]
pub(crate) struct PendingReads {
    reads: IdMap<u64, PendingRead>,
    /// The numbers of the reads to send, in any order and possibly repeated.
    unsent: Vec<u64>,
    newest: u64,
    /// Whether the next `send` looks for reads to repeat.
    checks_all: bool,
}

/// A read to add to the pending ones, with the leg that waits for its reply.
pub(crate) struct NewRead {
    pub(crate) leg: LegId,
    pub(crate) group: GroupId,
    pub(crate) read: Read,
    pub(crate) demand: ReadRequirement,
    pub(crate) deadline: Deadline,
}

impl PendingReads {
    /// Queues a read for the next `send` and returns its number.
    pub(crate) fn ask(
        &mut self,
        leg: LegId,
        group: GroupId,
        read: Read,
        demand: ReadRequirement,
        deadline: Deadline,
    ) -> u64 {
        let id = self.reserve(1);
        self.adopt(id, None, NewRead { leg, group, read, demand, deadline });
        id
    }

    /// Reserves consecutive numbers for reads. Returns the first.
    pub(crate) fn reserve(&mut self, count: usize) -> u64 {
        let first = self.newest + 1;
        self.newest += count as u64;
        first
    }

    /// Adds a read with such a number. If a bundle has carried it, `sent` has its target and the
    /// end of its timeout.
    #[inline]
    pub(crate) fn adopt(&mut self, id: u64, sent: Option<(NodeId, Mono)>, new: NewRead) {
        let NewRead { leg, group, read, demand, deadline } = new;
        let (only, mut target, mut timer, rejections) = Default::default();
        match sent {
            Some((node, due)) => {
                target = Some(node);
                timer = ResendTimer::started(due, Duration::ZERO);
            }
            None => self.unsent.push(id),
        }
        self.reads
            .insert(id, PendingRead { leg, group, read, demand, deadline, only, target, timer, rejections });
    }

    /// Lets only `node` serve a read that was just queued.
    pub(crate) fn restrict(&mut self, id: u64, node: NodeId) {
        self.reads[&id].only = Some(node);
    }

    /// All legs that wait for a reply.
    pub(crate) fn waiters(&self) -> impl Iterator<Item = LegId> {
        self.reads.values().map(|read| read.leg)
    }

    /// The leg that waits for a pending read.
    pub(crate) fn leg_of(&self, id: u64) -> Option<LegId> {
        self.reads.get(&id).map(|read| read.leg)
    }

    pub(crate) fn group_of(&self, id: u64) -> Option<GroupId> {
        self.reads.get(&id).map(|read| read.group)
    }

    /// Keeps a read from being repeated for now, because its reply is on its way.
    pub(crate) fn postpone(&mut self, id: u64, deadline: Deadline, now: Mono) {
        if let Some(read) = self.reads.get_mut(&id) {
            read.deadline = deadline;
            read.timer.start(now, MIN_REQUEST_TIMEOUT);
        }
    }

    /// Sends a read again at once. Returns false if it has ended.
    pub(crate) fn repeat(&mut self, id: u64) -> bool {
        let Some(read) = self.reads.get_mut(&id) else { return false };
        read.target = None;
        read.timer = ResendTimer::default();
        self.unsent.push(id);
        true
    }

    /// Removes a completed or abandoned read. Returns its leg.
    pub(crate) fn forget(&mut self, id: u64) -> Option<LegId> {
        self.reads.swap_remove(&id).map(|read| read.leg)
    }

    /// Removes the dots that a new watermark covers from pending reads, and resends those reads.
    pub(crate) fn folded(&mut self, watermark: &Watermark) {
        for (id, read) in &mut self.reads {
            let (ReadRequirement::Everything { dots, .. }
            | ReadRequirement::EverythingAt { dots, .. }
            | ReadRequirement::UpTo { dots, .. }) = &mut read.demand
            else {
                continue;
            };
            let before = dots.len();
            dots.retain(|dot| dot.origin != watermark.origin || dot.number > watermark.number);
            if dots.len() < before {
                if let ReadRequirement::UpTo { at, .. } = &mut read.demand {
                    *at = watermark.at.max(*at);
                }
                read.target = None;
                read.timer = ResendTimer::default();
                self.unsent.push(*id);
            }
        }
    }

    /// Sends a read again without these dots, if it waits for any of them.
    pub(super) fn forget_dots(&mut self, id: u64, forgotten: &Dots) {
        let Some(read) = self.reads.get_mut(&id) else { return };
        let (ReadRequirement::Everything { dots, .. }
        | ReadRequirement::EverythingAt { dots, .. }
        | ReadRequirement::UpTo { dots, .. }
        | ReadRequirement::AtCut { session: Session { dots, .. }, .. }) = &mut read.demand
        else {
            return;
        };
        let before = dots.len();
        remove_covered(dots, forgotten);
        if dots.len() < before {
            read.target = None;
            read.timer = ResendTimer::default();
            self.unsent.push(id);
        }
    }

    /// Sends the unsent reads whose target is reachable.
    pub(crate) fn send(
        &mut self,
        incarnation: Incarnation,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        if self.checks_all {
            self.queue_resends(now, routing, outbox);
        }
        if self.unsent.is_empty() {
            return;
        }
        self.unsent.sort_unstable();
        self.unsent.dedup();
        self.unsent.retain(|&id| {
            let Some(read) = self.reads.get_mut(&id) else { return false };
            let target = match (read.only, &read.demand) {
                (Some(only), _) => Some(only),
                (None, demand) if demand.is_linearizable() => {
                    routing.group_leader(read.group).map(|(_, leader)| leader)
                }
                (None, _) => next_replica(routing.replicas(read.group), read.target, Purpose::Read, outbox),
            };
            let Some(target) = target.filter(|target| read.timer.is_due(now) && outbox.reaches(*target))
            else {
                return true;
            };
            let timeout = match read.demand {
                ReadRequirement::Nothing { max_staleness_ms: None } => {
                    outbox.round_trips().reply_timeout(target)
                }
                _ => outbox.round_trips().request_timeout(target),
            };
            let due = read.deadline.due(outbox.excused());
            // Only a leader has no alternative. Its silence is more likely overload than loss.
            if read.target.replace(target) == Some(target)
                && read.only.is_none()
                && read.demand.is_linearizable()
            {
                read.timer.back_off(now, timeout);
                // The leader drops the read then, even if its client waits for a slow command.
                read.timer.expire_by(due.max(now + MIN_REQUEST_TIMEOUT));
            } else {
                read.timer.start(now, timeout);
            }
            // The replica can drop the read after this time, because the coordinator resends it.
            let until = if read.only.is_some() { due.min(read.timer.due()) } else { due };
            let message = Message::ForwardRead {
                group: read.group,
                id,
                incarnation,
                demand: read.demand.clone(),
                deadline_ms: u64::try_from((until - now).as_millis()).unwrap_or(u64::MAX),
                read: read.read.clone(),
            };
            outbox.send(target, message);
            false
        });
    }

    /// Lets the next `send` repeat the reads that have timed out or whose leader has changed.
    pub(crate) fn mark_for_resend(&mut self) {
        self.checks_all = true;
    }

    #[cold]
    fn queue_resends(&mut self, now: Mono, routing: &Routing, outbox: &Outbox) {
        self.checks_all = false;
        for (id, read) in &mut self.reads {
            let leader = routing.group_leader(read.group).map(|(_, leader)| leader);
            let follows_leader = read.demand.is_linearizable();
            let leader_changed = follows_leader && leader.is_some() && leader != read.target;
            if read.target.is_some() && leader_changed && read.only.is_none() {
                read.timer = ResendTimer::default();
            }
            // The read itself may be what holds up the node's replies.
            let may_be_running = read.only.is_none() && read.timer != ResendTimer::default();
            let is_awaited = |node| may_be_running && outbox.is_held_up(node, MIN_REQUEST_TIMEOUT, now);
            if read.timer.is_due(now) && read.target.is_some_and(|node| !is_awaited(node)) {
                self.unsent.push(*id);
            }
        }
    }

    /// Resends the reads that this node was sent, at the next tick.
    pub(crate) fn link_broke(&mut self, node: NodeId) {
        for read in self.reads.values_mut().filter(|read| read.target == Some(node)) {
            read.timer = ResendTimer::default();
        }
    }

    /// Records that a replica cannot catch up with a read. Returns the waiting leg if no other
    /// replica is left to ask.
    pub(super) fn refused(
        &mut self,
        from: NodeId,
        id: u64,
        routing: &Routing,
        outbox: &Outbox,
    ) -> Option<LegId> {
        let read =
            self.reads.get_mut(&id).filter(|read| read.only.is_none() && !read.demand.is_linearizable())?;
        read.rejections.add(from, read.group, routing, outbox).then_some(read.leg)
    }

    /// Sends a read again at once, unless it has already gone elsewhere than to this node.
    pub(crate) fn redirect(&mut self, from: NodeId, id: u64) {
        if self.reads.get(&id).is_some_and(|read| read.target == Some(from)) {
            self.repeat(id);
        }
    }

    /// Handles a node's rejection of a read.
    pub(crate) fn rejected(&mut self, from: NodeId, id: u64, now: Mono) {
        if let Some(read) = self.reads.get_mut(&id).filter(|read| read.target == Some(from)) {
            if read.demand.is_linearizable() {
                read.target = None;
            }
            read.timer.start(now, RETRY_DELAY);
            self.unsent.push(id);
        }
    }
}

#[cfg(debug_assertions)]
impl PendingReads {
    /// Returns the number of reads that do not belong to a WAIT.
    pub(super) fn check_invariants(&self, requests: &crate::life_cycle::table::Requests) -> usize {
        let mut waiters = 0;
        for (id, read) in &self.reads {
            assert!(*id <= self.newest, "a read's number is reused");
            assert!(read.target.is_some() || self.unsent.contains(id), "a read will never be sent");
            match read.only {
                Some(_) => assert!(requests.peek(read.leg.record).is_some(), "a read has outlived its WAIT"),
                None => waiters += 1,
            }
        }
        waiters
    }
}
