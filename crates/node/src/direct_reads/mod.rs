//! The fast path for reads that a local replica can serve immediately
//! (`docs/internals/reads.md`, *The fast path*).
//!
//! Reads are served just before a flush, with its clock reading. That reading is later than their
//! arrival, and nothing is applied before they are served. So if a lease holds at that reading, the
//! replies are correct at that moment, however long the process is paused afterwards.
//!
//! Until then, the reads of a *burst* wait in the frontend, which takes their results directly.
//! Other requests are queued here in order, and their results are outputs of the flush. Both kinds
//! pass through `as_direct_read`, which has the conditions on a request and its connection, and
//! `at_replica`, which has those on the replica.
//!
//! Linearizable reads that other workers and nodes have forwarded take the same path, and so do the
//! legs of `read_bundles`. Only a leader serves the forwarded ones. The first attempt of this
//! node's own clients may also be served by a follower with a read lease (`local_reads`).
//!
//! Invariant: a read takes the fast path only if the slow path would not make it wait. Anything
//! doubtful takes the slow path: dots, tentative writes to its keys, an expiry, a locked key, a
//! change after the node's cut, much work, or a large reply without room.
//!
//! `tests/fast_paths.rs` compares the two paths. They differ in two harmless ways. A direct read
//! draws no seed, so later commands make other random choices. And without a ticket it does not
//! update the coordinator's `KnownTimes`, for which any earlier time is also correct: a later read
//! of several shards may need one more round.
//!
//! # Shards on another worker
//!
//! The sibling serves the read in its next flush or declines it, in which case the read takes the
//! slow path. Such a read has a *ticket*, by which the coordinator keeps the connection's order. So
//! does a read that is served here while earlier ones are in flight.

mod at_replica;

pub(crate) use at_replica::ReadContext;

use crate::prefetch::prefetch_queued;
use crate::read_bundles::ReadBundles;
use coordinator::{Coordinator, DirectStart, ReadTicket, Shortcut};
use group::Group;
use group::reads::PendingRead;
use instruments::Planted;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, GroupSet};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, CoreId, GroupId, Incarnation, NodeId, RequestId};
use proto::log::tentative::Dots;
use proto::ops::Read;
use proto::peer::{Message, ReadBundle, RejectReason, RejectedRequest};
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use proto::request::outcome::{Outcome, State};
use std::collections::VecDeque;
use worker::facts::Facts;
use worker::io::Output;
use worker::network::Outbox;
use worker::siblings::{DirectRead, DirectReadResult, WorkerMessage};

/// The reads for one sibling, which replies in order.
#[derive(Debug, Default)]
struct SiblingQueue {
    unsent: Vec<(DirectRead, Read)>,
    unanswered: VecDeque<(ReadTicket, Request)>,
}

/// The requests that wait for the next clock reading, or for a sibling.
#[derive(Default)]
pub(crate) struct DirectReads {
    /// Whether the clock was read for the next flush, so that new requests need not be queued.
    are_open: bool,
    /// Requests since the last flush, from the first read on.
    arrived: Vec<(ConnectionId, RequestId, Request)>,
    /// The linearizable reads that other coordinators have sent since the last flush.
    forwarded_reads: Vec<(GroupId, PendingRead)>,
    bundles: ReadBundles,
    /// The reads at siblings, indexed by worker.
    queue: Vec<SiblingQueue>,
    /// Reads from siblings, which wait for the next clock reading.
    from_siblings: Vec<(CoreId, Vec<(DirectRead, Read)>)>,
    /// The results of reads in bursts, if `Config::record_applied` is set.
    recorded: Vec<Output>,
}

impl DirectReads {
    /// Queues a client's request, or passes it to the coordinator if no read can precede it.
    #[inline]
    pub(crate) fn accept(
        &mut self,
        facts: &Facts,
        coordinator: &mut Coordinator,
        connection: ConnectionId,
        request: RequestId,
        body: Request,
    ) {
        // A sibling's message that this request must follow can still arrive before the flush.
        if facts.layout.is_alone() && self.arrived.is_empty() && !matches!(body.command, Command::Read { .. })
        {
            coordinator.request(connection, request, body, &facts.routing);
        } else {
            self.arrived.push((connection, request, body));
        }
    }

    /// Queues another coordinator's linearizable read.
    pub(crate) fn queue_forwarded(&mut self, id: GroupId, read: PendingRead) {
        self.forwarded_reads.push((id, read));
    }

    pub(crate) fn queue_bundle(&mut self, from: CoordinatorId, bundle: ReadBundle) {
        self.bundles.queue(from, bundle);
    }

    pub(crate) fn queue_from_sibling(&mut self, from: CoreId, reads: Vec<(DirectRead, Read)>) {
        self.from_siblings.push((from, reads));
    }

    pub(crate) fn has_forwarded(&self) -> bool {
        !self.forwarded_reads.is_empty() || !self.bundles.is_empty()
    }

    /// Whether no read is at a sibling.
    pub(crate) fn has_none_at_siblings(&self) -> bool {
        self.queue.iter().all(|queue| queue.unanswered.is_empty())
    }

    /// Passes the queued requests to the coordinator, before another input about a connection is
    /// handled.
    pub(crate) fn forward_queued_requests(&mut self, facts: &Facts, coordinator: &mut Coordinator) {
        for (connection, request, body) in std::mem::take(&mut self.arrived) {
            coordinator.request(connection, request, body, &facts.routing);
        }
    }

    #[inline]
    pub(crate) fn are_open(&self) -> bool {
        self.are_open
    }

    /// Serves what is queued, and from now until the flush each request as it comes.
    pub(crate) fn open(&mut self, ctx: &mut ReadContext<'_>) {
        self.are_open = true;
        prefetch_queued(
            &ctx.facts.routing,
            ctx.groups,
            ctx.leases.leased(),
            &self.arrived,
            &self.forwarded_reads,
        );
        self.serve_forwarded_reads(ctx);
        let mut arrived = std::mem::take(&mut self.arrived);
        ctx.outputs.out.reserve(arrived.len());
        for (connection, request, body) in arrived.drain(..) {
            self.serve(ctx, connection, request, body);
        }
        self.arrived = arrived;
    }

    /// At the start of a flush, serves what is still queued, and exchanges reads with others.
    pub(crate) fn serve_queued_requests(&mut self, ctx: &mut ReadContext<'_>) {
        self.open(ctx);
        self.are_open = false;
        self.exchange_reads(ctx);
        self.bundles.exchange(ctx);
    }

    /// Serves a request if it qualifies for the fast path, or passes it to the coordinator.
    #[inline]
    pub(crate) fn serve(
        &mut self,
        ctx: &mut ReadContext<'_>,
        connection: ConnectionId,
        request: RequestId,
        body: Request,
    ) {
        let Some((direct, read, needs_ticket)) = as_direct_read(ctx, connection, &body) else {
            ctx.note_indirect(&body);
            return ctx.coordinator.request(connection, request, body, &ctx.facts.routing);
        };
        let DirectRead { group, level, .. } = direct;
        if !ctx.facts.layout.has(group) {
            let ticket = ctx.coordinator.begin_direct_read(connection, request, group, level, true);
            self.queue.resize_with(ctx.facts.layout.count(), SiblingQueue::default);
            let queue = &mut self.queue[ctx.facts.layout.core_of(group).index()];
            queue.unsent.push((direct, read.clone()));
            return queue.unanswered.push_back((ticket, body));
        }
        match ctx.read_timed(direct, read).filter(|it| ctx.take_room(it)) {
            Some(found) if needs_ticket => {
                let ticket = ctx.coordinator.begin_direct_read(connection, request, group, level, false);
                ctx.coordinator.end_direct_read(ticket, body, Some(found));
            }
            Some(found) => ctx.answer_directly(connection, request, body.wants_token, found),
            None => ctx.coordinator.request(connection, request, body, &ctx.facts.routing),
        }
    }

    /// Serves a read of a burst, if it qualifies and needs no ticket.
    #[inline]
    pub(crate) fn read_in_burst(
        &mut self,
        ctx: &mut ReadContext<'_>,
        connection: ConnectionId,
        next: RequestId,
        body: &Request,
    ) -> Option<DirectReadResult> {
        assert!(self.are_open, "a burst needs the clock reading of the next flush");
        let (direct, read, false) = as_direct_read(ctx, connection, body)? else { return None };
        let found = ctx.read_directly(direct, read).ok()?;
        if !ctx.take_room(&found) {
            return None;
        }
        reached(Mark::ReadAnsweredInBurst);
        let time = if found.session > direct.session { found.session } else { Timestamp::ZERO };
        ctx.coordinator.record_direct_read(connection, time, found.lookups, false);
        if ctx.facts.config.record_applied {
            self.recorded.push(answer(connection, next, found.clone(), None));
        }
        Some(found)
    }

    pub(crate) fn take_recorded(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.recorded)
    }

    /// Serves the forwarded reads that qualify, and passes the rest to their groups.
    fn serve_forwarded_reads(&mut self, ctx: &mut ReadContext<'_>) {
        let mut forwarded = std::mem::take(&mut self.forwarded_reads);
        for (group, read) in forwarded.drain(..) {
            let Some(found) = ctx.read_for_peer(group, &read) else {
                forwarded_read(ctx.groups, ctx.dirty, &mut ctx.outputs.outbox, group, read);
                continue;
            };
            reached(Mark::ForwardedReadAnsweredDirectly);
            ctx.outputs.outbox.answer(read.coordinator, read_reply(read.incarnation, read.id, found));
        }
        self.forwarded_reads = forwarded;
    }

    /// Sends this worker's new reads, and serves those from its siblings.
    fn exchange_reads(&mut self, ctx: &mut ReadContext<'_>) {
        for (queue, core) in self.queue.iter_mut().zip(0..).filter(|(queue, _)| !queue.unsent.is_empty()) {
            ctx.outputs.outbox.post(CoreId(core), WorkerMessage::Reads(std::mem::take(&mut queue.unsent)));
        }
        for (core, reads) in std::mem::take(&mut self.from_siblings) {
            let found = reads
                .iter()
                .map(|(direct, read)| ctx.read_timed(*direct, read).filter(|it| ctx.take_room(it)))
                .collect();
            ctx.outputs.outbox.post(core, WorkerMessage::ReadResults(found));
        }
    }

    /// Handles a sibling's results for the oldest reads sent to it.
    pub(crate) fn found_at_sibling(
        &mut self,
        coordinator: &mut Coordinator,
        core: CoreId,
        all: Vec<Option<DirectReadResult>>,
    ) {
        for found in all {
            let (ticket, body) =
                self.queue[core.index()].unanswered.pop_front().expect("each result has a pending read");
            if found.is_none() {
                reached(Mark::SiblingReadSentBack);
            }
            coordinator.end_direct_read(ticket, body, found);
        }
    }
}

/// Returns the read and whether it needs a ticket, unless the request or its connection requires
/// the slow path.
#[inline]
fn as_direct_read<'a>(
    ReadContext { facts, groups, coordinator, outputs, leases, .. }: &ReadContext<'_>,
    connection: ConnectionId,
    body: &'a Request,
) -> Option<(DirectRead, &'a Read, bool)> {
    let Command::Read { slot, read } = &body.command else { return None };
    let group = facts.routing.shard_of(*slot).group();
    let level = Shortcut::DirectRead.level_for(body, &facts.routing)?;
    let is_own = facts.layout.has(group);
    let is_here = match (level, is_own) {
        (Level::Linearizable, _) if leases.leased().contains(group) => true,
        (Level::Linearizable, true) => groups.get(&group)?.view().serves,
        (Level::Linearizable, false) => facts.routing.group_leader(group)?.1 == facts.me,
        _ if !outputs.outbox.standings().own().is_current() => false,
        _ => is_own || facts.routing.replicas(group).contains(&facts.me),
    };
    let is_plain = is_here
        && facts.config.fast_paths.has(FastPath::DirectReads)
        && !coordinator.may_delay(group, read, &body.ladder)
        && !read.is_keyspace_read()
        && !read.needs_seed();
    if !is_plain {
        return None;
    }
    let DirectStart { session, needs_ticket } =
        if facts.config.planted.is(Planted::DirectReadPassesWrite) && is_own {
            DirectStart { session: coordinator.session_time(connection), needs_ticket: false }
        } else {
            coordinator.direct_start(connection, group, level, body.is_ordered_by_slot, !is_own)?
        };
    // With a ticket, the coordinator needs to know the version that a linearizable read shows.
    let session = if needs_ticket && level == Level::Linearizable { Timestamp::ZERO } else { session };
    let uses_cut = coordinator.uses_cut(connection, level);
    Some((DirectRead { group, level, session, uses_cut, may_use_lease: true }, read, needs_ticket))
}

impl ReadContext<'_> {
    /// Takes room for a result. Without any, or while others wait for it, the read takes the slow
    /// path, where it can wait.
    #[inline]
    fn take_room(&mut self, found: &DirectReadResult) -> bool {
        let bytes = found.reply.weight_bytes();
        let room = self.outputs.outbox.room_mut();
        if !room.is_large(bytes) {
            return true;
        }
        let has_room = room.free_bytes() > 0 && !self.coordinator.has_deferred();
        if has_room {
            room.take(bytes);
        }
        has_room
    }

    fn answer_directly(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        wants_token: bool,
        found: DirectReadResult,
    ) {
        let token =
            self.coordinator.record_direct_read(connection, found.session, found.lookups, wants_token);
        self.outputs.out.push(answer(connection, request, found, token));
    }
}

#[inline]
fn answer(
    connection: ConnectionId,
    request: RequestId,
    found: DirectReadResult,
    token: Option<String>,
) -> Output {
    let (outcome, achieved) = found.into_answer(token);
    Output::Answer { connection, request, outcome, achieved }
}

/// The message with the result of `read_linearizably`.
pub(crate) fn read_reply(incarnation: Incarnation, id: u64, found: DirectReadResult) -> Message {
    let DirectReadResult { reply, certificate, session: seen, age_ms, lookups, .. } = found;
    let outcome = Outcome::Done { reply, certificate };
    let dots = Dots::NONE;
    let state = State::Committed;
    Message::ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups }
}

/// A linearizable read, for the leader of a group.
pub(crate) fn forwarded_read(
    groups: &mut GroupMap<Group>,
    dirty: &mut GroupSet,
    outbox: &mut Outbox,
    id: GroupId,
    read: PendingRead,
) {
    let view = groups.get(&id).map(Group::view);
    if let Some(group) = groups.get_mut(&id).filter(|group| group.view().serves) {
        group.add_leader_read(read);
        dirty.insert(id);
        return;
    }
    reached(Mark::ReadAtFollower);
    let why = match view {
        Some(view) if view.leads => RejectReason::Busy,
        Some(view) => RejectReason::NotLeader { leader: view.leader.node() },
        None => RejectReason::NotLeader { leader: NodeId(0) },
    };
    read_not_taken(outbox, id, read.coordinator, read.incarnation, read.id, why);
}

pub(crate) fn read_not_taken(
    outbox: &mut Outbox,
    id: GroupId,
    coordinator: CoordinatorId,
    incarnation: Incarnation,
    read: u64,
    why: RejectReason,
) {
    let what = RejectedRequest::Read(read);
    outbox.answer(coordinator, Message::NotTaken { group: id, incarnation, what, why });
}

#[cfg(debug_assertions)]
impl DirectReads {
    pub(crate) fn check_invariants(&self) {
        for queue in &self.queue {
            assert!(queue.unsent.len() <= queue.unanswered.len(), "an unsent read has no request");
        }
    }
}
