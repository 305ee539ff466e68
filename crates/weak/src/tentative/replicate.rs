//! Sends tentative writes to the other replicas, and receives theirs.
//!
//! A write is sent once it is durable here and the peer's window has room (`streams`). Its origin
//! sends it to each replica of the shard, with the number up to which nothing is missing. The
//! leader among them proposes it. A receiver that lacks earlier writes requests them. `retransmit`
//! handles lost messages, and origins that are silent.
//!
//! Every message here can be duplicated. Receivers compare numbers, the leader enforces predecessor
//! order, and the state machine resolves each number once.

use super::streams::StreamId;
use super::{Pending, PendingReply, Tentative, TentativeContext, Unresolved, hints};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::GroupSet;
use metadata::routing::Routing;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::log::tentative::{Dot, Dots, LAST_NUMBER, Operation, Origin};
use proto::ops::single_key;
use proto::peer::Message;
use proto::values::slots::slot_of;
use proto::wire::SharedOperation;
use std::collections::BTreeSet;

/// A peer's older writes are stored only while there is room. For a newer one, its origin has just
/// checked the memory limit, with all the writes that it held.
const BACKLOG_AGE_MS: u64 = 2_000;

/// Consecutive writes of one origin, as carried by a message.
pub(super) struct WriteBatch {
    /// The origin.
    pub(super) origin: Origin,
    /// The receiver must have everything up to this number.
    pub(super) after: u64,
    /// The writes.
    pub(super) operations: Vec<SharedOperation>,
    /// With these writes the receiver lacks nothing up to this number.
    pub(super) covered: u64,
}

impl Tentative {
    /// Runs the effects that waited for the journal to be durable up to `index`.
    pub(crate) fn journal_durable(&mut self, ctx: &mut TentativeContext<'_>, index: LogIndex) {
        self.journal.completed(index);
        let mut own = GroupSet::default();
        let mut heard: Vec<(GroupId, Origin)> = Vec::new();
        let mut hinted: BTreeSet<GroupId> = BTreeSet::new();
        while self.pending.front().is_some_and(|(at, _)| *at <= index) {
            let (_, pending) = self.pending.pop_front().expect("the queue is not empty");
            match pending {
                Pending::Operation(group, dot) => {
                    ctx.dirty.insert(group);
                    if dot.origin == self.origin {
                        self.durable = self.durable.max(dot.number);
                        self.own.durable(group, dot.number);
                        own.insert(group);
                    } else {
                        heard.push((group, dot.origin));
                    }
                    if let Some(shard) = self.shards.get_mut(&group) {
                        shard.holdings.durable(dot);
                        if !ctx.facts.planted().is(Planted::LifetimeNotMoved) {
                            shard.holdings.renew(dot, ctx.facts.planted());
                        }
                    }
                }
                Pending::Covered(group, dot) => {
                    heard.push((group, dot.origin));
                    ctx.dirty.insert(group);
                    if let Some(shard) = self.shards.get_mut(&group) {
                        shard.holdings.cover(dot.origin, dot.number);
                    }
                }
                Pending::Promise(group, gc_floor) => self.promise_durable(ctx, group, gc_floor),
                Pending::HintFloor(group, asker, gc_floor) => {
                    ctx.outbox.send(
                        asker,
                        Message::GcFloorPromise { group, origin: self.hints.origin(), gc_floor },
                    );
                }
                Pending::Hint(group, dot) => {
                    hinted.insert(group);
                    self.hints.durable(group, dot);
                }
            }
        }
        for group in hinted {
            self.send_hints(ctx, group);
        }
        heard.sort_unstable();
        heard.dedup();
        for (group, origin) in heard {
            let Some(shard) = self.shards.get(&group) else { continue };
            let number = shard.holdings.covered(origin);
            ctx.outbox.send(origin.node, Message::TentativeStored { group, origin, number });
        }

        for group in own.clone() {
            self.wake_streams(ctx, group);
        }
        self.send_streams(ctx);
        for group in own {
            self.propose_unresolved(ctx, group);
        }

        self.send_ready_replies(ctx);
    }

    /// Replies to the writes that are on enough replicas. A resolved write is on a quorum.
    pub(super) fn send_ready_replies(&mut self, ctx: &mut TentativeContext<'_>) {
        let resolved = self.watermarks.newest_of(self.origin);
        let Tentative { pending_replies, delayed_replies, shards, journal, origin, .. } = self;
        let is_local = |waiting: &mut PendingReply| waiting.required_replicas <= 1;
        while let Some(ready) =
            pending_replies.pop_front_if(|first| first.at <= journal.durable() && is_local(first))
        {
            delayed_replies.send(ctx, ready, resolved);
        }
        // They are in journal order.
        if pending_replies.front().is_none_or(|first| first.at > journal.durable()) {
            return;
        }
        pending_replies.retain_mut(|waiting| {
            // A shard that has moved away is forgotten only once its writes are resolved.
            let holdings = shards.get(&waiting.group).map(|shard| &shard.holdings);
            let dot = Dot { origin: *origin, number: waiting.number };
            let is_resolved = || holdings.is_none_or(|holdings| holdings.get(dot).is_none());
            let required = waiting.required_replicas;
            let is_ready = waiting.at <= journal.durable()
                && (required <= 1
                    || required <= ctx.facts.routing.committed_copies(waiting.group) && is_resolved()
                    || holdings.is_some_and(|holdings| holdings.replica_count(dot.number) >= required));
            if !is_ready && waiting.required_replicas > 1 {
                reached(Mark::ReplyAwaitsReplicas);
            }
            if is_ready {
                delayed_replies.send(ctx, waiting.clone(), resolved);
            }
            // No acknowledgement can follow for a forgotten shard, so the request times out.
            !is_ready && (holdings.is_some() || waiting.at > journal.durable())
        });
    }

    /// Whether writes or hints wait for room in a send window.
    pub fn has_unsent(&self) -> bool {
        self.streams.has_ready() || self.hints.wait_for_room
    }

    /// Sends as many of them as the windows allow.
    pub fn send_unsent(&mut self, ctx: &mut TentativeContext<'_>) {
        for group in self.send_streams(ctx) {
            self.propose_unresolved(ctx, group);
        }
        if self.hints.wait_for_room {
            self.resend_hints(ctx);
        }
    }

    /// Readies the streams of this origin's writes in a shard, for the replicas that lack some.
    pub(super) fn wake_streams(&mut self, ctx: &TentativeContext<'_>, id: GroupId) {
        let origin = self.origin;
        let Some(shard) = self.shards.get(&id).filter(|shard| shard.holdings.holds(origin)) else { return };
        let newest = shard.holdings.last_number(origin);
        for &peer in ctx.facts.routing.replicas(id) {
            if peer != ctx.outbox.me() && ctx.outbox.reaches(peer) {
                self.streams.wake(StreamId { peer, origin, group: id }, newest, ctx.facts.now.mono);
            }
        }
    }

    /// Sends the ready streams as far as the windows allow. Returns the shards of the writes sent.
    fn send_streams(&mut self, ctx: &mut TentativeContext<'_>) -> Vec<GroupId> {
        let own = self.own();
        let mut peer = NodeId(0);
        let mut groups = Vec::new();
        while let Some(next) = self.streams.ready_peer_after(peer) {
            let room = ctx.outbox.bulk_room(next);
            if room == 0 {
                peer = next;
                continue;
            }
            let holdings = |group| self.shards.get(&group).map(|shard| &shard.holdings);
            let prepare = |StreamId { origin, group, .. }, resumed, operation: &SharedOperation| {
                let shard = &self.shards[&group];
                let current = shard.holdings.current(operation);
                if origin == own.origin {
                    shard.with_spare_copy(ctx, group, resumed, current)
                } else {
                    current
                }
            };
            let batch = self.streams.take(next, room, ctx.facts.now.mono, holdings, prepare);
            if batch.iter().any(|(stream, writes)| self.is_backlog(ctx, *stream, writes[0].dot)) {
                self.send_prefix(ctx, next);
            }
            for (StreamId { origin, group, .. }, operations) in batch {
                let holdings = &self.shards[&group].holdings;
                // Without the shard's state, the last held write need not be this origin's last.
                let covered = if origin == own.origin && !self.own.awaited().contains(&group) {
                    own
                } else {
                    reached(Mark::PassedOnForAnother);
                    Dot { origin, number: holdings.covered(origin) }
                };
                ctx.outbox.send_bulk(next, replication(group, covered, operations, holdings, &Dots::NONE));
                groups.push(group);
            }
        }
        groups
    }

    /// Stores writes received from another node. If this node leads, also proposes them.
    pub(super) fn replicated(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        stretch: WriteBatch,
    ) {
        let WriteBatch { origin, after, operations, covered } = stretch;
        if !ctx.facts.takes_entries() {
            return; // the sender repeats it
        }
        let Some(mark) = ctx.groups.shard(id).map(|machine| machine.resolved().of(origin)) else { return };
        if origin == self.origin || origin.is_hints() {
            return;
        }
        let Some(shard) = self.shards.get(&id) else { return };
        let here = shard.holdings.reached(origin).max(mark);
        if !operations.iter().all(|operation| is_valid(operation, id, &ctx.facts.routing))
            || covered > LAST_NUMBER
        {
            return ctx.reject(from, invalid_write_message(id));
        }
        for operation in &operations {
            if !ctx.clock.merge_reported(operation.dep_hlc, ctx.facts.now.wall_ms) {
                return; // the sender repeats it
            }
            ctx.clock.merge_operation(operation.time, ctx.facts.now.wall_ms);
            if ctx.clock.accepts(operation.heard.time, ctx.facts.now.wall_ms) {
                ctx.heard.note(id, operation.heard.time);
            }
        }
        if after > here {
            reached(Mark::HeldAfterGap);
            return self.request_predecessors(ctx, from, id);
        }
        let is_complete = self.hold(ctx, from, id, origin, here, operations);
        self.propose_unresolved(ctx, id);
        let Some(shard) = self.shards.get_mut(&id) else { return impossible() };
        let reached = if is_complete { covered } else { shard.holdings.reached(origin) };
        shard.holdings.reach(origin, reached);
        let at = self.journal.newest();
        let number = shard.holdings.reached(origin);
        self.pending.push_back((at, Pending::Covered(id, Dot { origin, number })));
        if at <= self.journal.durable() {
            self.journal_durable(ctx, at);
        }
    }

    /// Requests the preceding writes from the sender. Rate-limited, because the response may still
    /// leave a gap until this replica has applied more entries.
    fn request_predecessors(&mut self, ctx: &mut TentativeContext<'_>, from: NodeId, id: GroupId) {
        let Some(shard) = self.shards.get_mut(&id) else { return impossible() };
        let timeout = ctx.outbox.round_trips().reply_timeout(from);
        let timer = shard.gap_reports.entry(from).or_default();
        timer.shorten_to(timeout);
        if timer.poll(ctx.facts.now.mono, timeout) {
            self.report_missing(ctx, from, id);
        }
    }

    /// Stores writes in order, after number `here` of this origin. Returns whether all were stored.
    fn hold(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        here: u64,
        operations: Vec<SharedOperation>,
    ) -> bool {
        let shards = self.shards.ids().len();
        let Some(shard) = self.shards.get_mut(&id) else { return impossible() };
        let mut before = here;
        for mut operation in operations {
            let dot = operation.dot;
            if operation.predecessor > before {
                reached(Mark::HeldDoesNotFollow);
                return false;
            }
            before = before.max(dot.number);
            if dot.origin != origin || dot.number <= here || shard.holdings.get(dot).is_some() {
                continue;
            }
            let is_backlog = operation.time.wall_ms() + BACKLOG_AGE_MS < ctx.facts.now.wall_ms;
            let has_reserve = || {
                ctx.groups.view(id).is_some_and(|view| view.leads)
                    && shard.holdings.memory_bytes() < ctx.memory.leader_reserve_bytes(shards)
            };
            let lacks_room = is_backlog && !ctx.memory.has_room_for_peers() && !has_reserve();
            if (lacks_room || ctx.memory.nodes().is_paused(id)) && shard.holdings.holds(origin) {
                // This is back-pressure: the sender repeats the write.
                shard.turned_away.insert(origin, from);
                return false;
            }
            if is_backlog {
                shard.note_backlog(origin, ctx.facts.now.mono);
            }
            let at = self.journal.push_operation(ctx.log, id, &mut operation);
            shard.holdings.insert(operation, at, ctx.facts.now.mono, false);
            shard.count(ctx.memory, ctx.facts.planted());
            self.pending.push_back((at, Pending::Operation(id, dot)));
        }
        true
    }

    /// Handles a replica's report of the numbers up to which it has the writes of a shard.
    pub(super) fn wanted(&mut self, ctx: &mut TentativeContext<'_>, from: NodeId, id: GroupId, has: &Dots) {
        let own = self.own();
        let now = ctx.facts.now.mono;
        let Some(shard) = self.shards.get(&id) else { return };
        let mut known = shard.holdings.all_covered();
        known.retain(|dot| dot.origin != own.origin);
        known.add(own);
        // No reader sees hints before they are resolved, so only the log needs them.
        for dot in known.iter().filter(|dot| !dot.origin.is_hints()) {
            let origin = dot.origin;
            let newest = shard.holdings.last_number(dot.origin);
            let stream = StreamId { peer: from, origin, group: id };
            if shard.holdings.holds(origin) && shard.forwards(origin, now, ctx.outbox) {
                self.streams.reported(stream, has.of(origin).min(newest), now, ctx.outbox);
                self.streams.wake(stream, newest, now);
            }
            // Without writes to send, the peer may still learn that it lacks none.
            if dot.number > has.of(origin)
                && origin.node != from
                && shard.holdings.run(origin, has.of(origin)).next().is_none()
                && let Some(machine) = ctx.groups.shard(id)
            {
                ctx.outbox.send(from, replication(id, dot, Vec::new(), &shard.holdings, machine.resolved()));
            }
        }
    }

    /// Handles a replica's acknowledgement that writes of this origin are durable there.
    pub(super) fn stored(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        number: u64,
    ) {
        if origin != self.origin {
            return;
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        if shard.holdings.acknowledge(from, number) {
            self.streams.acknowledged(StreamId { peer: from, origin, group: id }, number);
            self.send_ready_replies(ctx);
        }
    }

    /// Removes resolved writes from the overlay after a shard has applied entries.
    pub fn tentative_applied(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        self.follow_log(ctx, id);
        self.send_deferred_copies(ctx, id);
        let (Some(view), Some(machine)) = (ctx.groups.view(id), ctx.groups.shard(id)) else { return };
        let resolved = machine.resolved();
        if let Some(shard) = self.shards.get_mut(&id) {
            hints::report_resolved(id, &mut shard.hinters, resolved, ctx.outbox);
        }
        if self.prune(id, resolved, machine.last(), view.applied) {
            ctx.memory.note_resolved();
            self.send_ready_replies(ctx);
            if ctx.facts.planted().is(Planted::WatermarkCoversUnresolved) {
                self.own.forget_unresolved();
            }
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.count(ctx.memory, ctx.facts.planted());
        let holdings = &shard.holdings;
        let mut peers = Vec::new();
        shard.turned_away.retain(|origin, peer| {
            peers.extend((!holdings.holds(*origin)).then_some(*peer));
            holdings.holds(*origin)
        });
        for peer in peers {
            self.report_missing(ctx, peer, id);
        }
        if ctx.groups.led(id).is_some_and(|(_, leader_state)| leader_state.take_tentative_room()) {
            self.propose_unresolved(ctx, id);
        }
    }

    /// The planted bug: coverage is sent apart from the writes.
    pub fn send_coverage(&mut self, ctx: &mut TentativeContext<'_>) {
        let Dot { origin, number: covered } = self.own();
        let operations = Vec::new();
        let me = ctx.outbox.me();
        for id in self.shards.keys() {
            for &peer in ctx.facts.routing.replicas(*id).iter().filter(|peer| **peer != me) {
                let operations = operations.clone();
                let told = Message::ReplicateTentative { group: *id, origin, after: 0, operations, covered };
                ctx.outbox.send(peer, told);
            }
        }
    }
}

/// Whether this is a valid write for an origin of this shard.
pub(super) fn is_valid(operation: &Operation, id: GroupId, routing: &Routing) -> bool {
    let is_ours = |key: &Bytes| routing.shard_of(slot_of(key)).group() == id;
    let key = single_key(&operation.write);
    let dots = [&operation.held, &operation.dots];
    let is_free = !operation.dot.origin.is_hints() || hints::depends_on_nothing(operation);
    operation.dot.number <= LAST_NUMBER
        && is_free
        && operation.predecessor < operation.dot.number
        && dots.iter().all(|dots| dots.iter().all(|dot| dot.number <= LAST_NUMBER))
        && operation.writes().all(|write| write.weak_semantics().is_some() && single_key(write) == key)
        && key.is_some_and(is_ours)
}

pub(super) fn invalid_write_message(id: GroupId) -> String {
    format!("it sent an invalid tentative write for group {id}")
}

/// Builds the message that carries writes of one origin, with the number that the receiver must
/// have and the number up to which it is then covered. If there are no writes, the `resolved` dots
/// account for those that were resolved and never held here.
fn replication(
    group: GroupId,
    covered: Dot,
    operations: Vec<SharedOperation>,
    holdings: &Unresolved,
    resolved: &Dots,
) -> Message {
    let after = match operations.first() {
        Some(first) => first.predecessor,
        None => holdings.last_number(covered.origin).max(resolved.of(covered.origin)),
    };
    // If more writes follow, coverage ends at the last write in this message.
    let is_all = operations.last().is_none_or(|last| {
        holdings.next(covered.origin, last.dot.number).is_none_or(|next| !next.is_durable)
    });
    let covered_up_to = match operations.last() {
        Some(last) if !is_all => last.dot.number,
        _ => covered.number,
    };
    Message::ReplicateTentative { group, origin: covered.origin, after, operations, covered: covered_up_to }
}
