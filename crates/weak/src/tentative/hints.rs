//! Hints: eventual writes that this node stores for a shard that it does not replicate, while no
//! replica is reachable.
//!
//! A hint is an ordinary tentative write with a separate origin (`Origin::hints_of_data_dir`). It
//! has no dependencies and has seen no state, but follows the commits of which its node has heard
//! (`hint_floors`). It is never prompt. Nothing depends on it: it is in no overlay, no session or
//! key has its dot, and no watermark waits for it.
//!
//! The node appends a hint to its journal before replying. It then sends the hint to the leader, or
//! to another replica that forwards it. If no replica reports it as resolved in time, the node
//! sends only its oldest hint again, and the others once that is resolved. Duplicates are harmless,
//! because the shard resolves each number once, in order.
//!
//! Invariants:
//! * A number is used once, even across restarts: `JournalEntry::Handed` outlives its hints.
//! * A hint leaves the journal only after a replica has reported it as resolved.
//!
//! `coordinator::tentative` determines when a write becomes a hint. A write that a replica may have
//! never becomes one.

use super::accept::{reject, reused_id};
use super::at_cut::{Scene, Views};
use super::drafts::{Draft, combine_replies};
use super::journal::Journal;
use super::kept_values::KeptValues;
use super::overlays::{Overlays, Source};
use super::replicate::{invalid_write_message, is_valid};
use super::unresolved::Unresolved;
use super::weak_requests::{Weak, WeakRequest};
use super::{Pending, PendingReply, Tentative, TentativeContext};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId, Term};
use proto::log::entry::ClientRequestId;

use proto::log::tentative::{Dot, Dots, Heard, LAST_NUMBER, Operation, Origin};
use proto::peer::Message;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::request::session::Session;
use proto::time::Mono;
use proto::values::slots::slot_of;
use proto::wire::SharedOperation;
use shard::StateMachine;
use worker::disk::JournalEntry;
use worker::levels::{WeakAction, needs_strong_level};
use worker::memory::Memory;
use worker::network::{Outbox, ResendTimer};

/// The hints of one shard.
#[derive(Debug, Default)]
struct ShardHints {
    holdings: Unresolved,
    overlays: Overlays,
    /// All hints up to this number are resolved.
    resolved_up_to: u64,
    handover: Option<Handover>,
}

/// The sending of a shard's hints to one replica, under one leader.
#[derive(Debug)]
struct Handover {
    target: NodeId,
    leader: Option<(Term, NodeId)>,
    /// The newest number that was sent, and when.
    sent: u64,
    sent_at: Mono,
    /// By this time the oldest unresolved hint was sent.
    oldest_sent_at: Mono,
    timer: ResendTimer,
    /// Whether the others wait for that hint to be resolved.
    is_probing: bool,
}

/// All hints of this node.
#[derive(Debug)]
pub(super) struct Hints {
    origin: Origin,
    /// The newest number that was used.
    pub(super) newest: u64,
    shards: SmallMap<GroupId, ShardHints>,
    /// Whether hints wait for room in a send window.
    pub(super) wait_for_room: bool,
    /// Their memory, as last added to the node's.
    counted_bytes: u64,
}

impl Hints {
    /// Creates an empty set of hints for this origin.
    pub(super) fn new(origin: Origin) -> Hints {
        Hints { origin, newest: 0, shards: SmallMap::new(), wait_for_room: false, counted_bytes: 0 }
    }

    /// Restores a hint from the journal at startup.
    pub(super) fn recover(&mut self, group: GroupId, operation: Operation, at: LogIndex) {
        self.newest = self.newest.max(operation.dot.number);
        let hinted = self.shards.entry(group).or_default();
        if operation.dot.number > hinted.resolved_up_to && hinted.holdings.get(operation.dot).is_none() {
            hinted.holdings.insert(operation.into(), at, Mono(0), true);
        }
    }

    /// Call this after the last `recover`.
    pub(super) fn finish_recovery(&mut self) {
        for hinted in self.shards.values_mut() {
            hinted.holdings.finish_recovery();
        }
    }

    pub(super) fn origin(&self) -> Origin {
        self.origin
    }

    /// The hints of each shard.
    pub(super) fn holdings(&self) -> impl Iterator<Item = (GroupId, &Unresolved)> {
        self.shards.iter().map(|(id, hinted)| (*id, &hinted.holdings))
    }

    /// The oldest hint of a shard. No later one has heard less.
    pub(super) fn oldest(&self, group: GroupId) -> Option<&Operation> {
        Some(&self.shards.get(&group)?.holdings.next(self.origin, 0)?.operation)
    }

    /// Updates the node's count of memory after a change here.
    fn count(&mut self, memory: &mut Memory) {
        let bytes =
            self.shards.values().map(|it| it.holdings.memory_bytes() as u64 + it.overlays.bytes()).sum();
        memory.count_held(std::mem::replace(&mut self.counted_bytes, bytes), bytes);
    }

    /// Adds all the memory here to the node's count, during a recount.
    pub(super) fn recount(&mut self, memory: &mut Memory) {
        self.counted_bytes = 0;
        self.count(memory);
    }

    /// Records that a shard's hints are resolved up to `number`. Returns whether that number
    /// advanced.
    pub(super) fn mark_resolved(&mut self, group: GroupId, number: u64, journal: &mut Journal) -> bool {
        self.newest = self.newest.max(number);
        let hinted = self.shards.entry(group).or_default();
        if number <= hinted.resolved_up_to {
            return false;
        }
        hinted.resolved_up_to = number;
        hinted.overlays.clear();
        let resolved: Dots = [Dot { origin: self.origin, number }].into_iter().collect();
        for dot in hinted.holdings.prune(&resolved) {
            journal.handed(group, dot);
        }
        true
    }

    /// The number up to which the hints of a shard are resolved.
    pub(super) fn resolved_up_to(&self, group: GroupId) -> u64 {
        self.shards.get(&group).map_or(0, |hinted| hinted.resolved_up_to)
    }

    /// A hint, if it is here and durable.
    pub(super) fn get(&self, group: GroupId, dot: Dot) -> Option<Operation> {
        let held = self.shards.get(&group)?.holdings.get(dot)?;
        held.is_durable.then(|| Operation::clone(&held.operation))
    }

    /// Marks a hint as durable.
    pub(super) fn durable(&mut self, group: GroupId, dot: Dot) {
        if let Some(hinted) = self.shards.get_mut(&group) {
            hinted.holdings.durable(dot);
            hinted.holdings.renew(dot, Planted::Nothing);
        }
    }

    /// The number of hints.
    pub(super) fn len(&self) -> usize {
        self.shards.values().map(|hinted| hinted.holdings.len()).sum()
    }

    /// The number of hints accepted up to this time.
    pub(super) fn taken_by(&self, at: Timestamp) -> usize {
        self.shards.values().map(|hinted| hinted.holdings.taken_by(at)).sum()
    }

    /// About how many bytes the hints take in the journal.
    pub(super) fn bytes(&self) -> usize {
        self.shards.values().map(|hinted| hinted.holdings.bytes()).sum()
    }

    /// Handles the loss of the frames to a node.
    pub(super) fn link_broke(&mut self, node: NodeId) {
        for hinted in self.shards.values_mut() {
            hinted.handover.take_if(|handover| handover.target == node);
        }
    }
}

impl Tentative {
    /// Stores a local client's write as a hint. This node has no replica of the shard and can reach
    /// none.
    pub(super) fn keep_hint(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId, request: &WeakRequest) {
        let Weak::Write { action, client, .. } = &request.what else { return impossible() };
        reached(Mark::WriteBecomesHint);
        match self.estimate_hint(ctx, id, action, client.as_ref()) {
            Ok((outcome, drafts)) => self.append_hints(ctx, id, request, drafts, outcome),
            Err(outcome) => reject(ctx, request, outcome),
        }
    }

    /// Estimates the reply from this node's own hints, its only data for these keys. `Err` if the
    /// write is rejected.
    fn estimate_hint(
        &mut self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        action: &WeakAction,
        client: Option<&ClientRequestId>,
    ) -> Result<(Outcome, Vec<Draft>), Outcome> {
        if let Some(rejection) = ctx.rejection_of(id, action) {
            return Err(Outcome::Failed(rejection.failure()));
        }
        let now_ms = ctx.clock.peek(ctx.facts.now.wall_ms).wall_ms();
        let parts = action.split(now_ms, client.is_some()).map_err(Outcome::Failed)?;
        let certificate = Certificate { served_by: ctx.outbox.me(), ..Certificate::default() };
        let ShardHints { holdings, overlays, .. } = self.hints.shards.entry(id).or_default();
        if client.is_some_and(|id| holdings.is_reused(id)) {
            return Err(Outcome::Failed(reused_id()));
        }
        let mut replies = Vec::with_capacity(parts.len());
        let mut drafts = Vec::new();
        let kept = KeptValues::default();
        for part in parts {
            let Some(key) = part.key().cloned() else { return Err(Outcome::Failed(needs_strong_level())) };
            let nothing = StateMachine::shard(slot_of(&key), 1);
            let machine = nothing.as_shard().expect("it was created as a shard");
            let source = Source {
                machine,
                holdings,
                withheld: None,
                kept: &kept,
                own: self.hints.origin,
                now: ctx.facts.now.mono,
                now_ms,
            };
            let mut views = Views { source, newest: overlays, stable: &mut Default::default() };
            let estimate =
                views.estimate(Scene::default(), &key, part, client).map_err(|_| Outcome::Failed(busy()))?;
            if estimate.reply.is_error() {
                return Err(Outcome::Done { reply: estimate.reply, certificate });
            }
            replies.push(estimate.reply);
            drafts.extend(estimate.draft);
        }
        Ok((Outcome::Done { reply: combine_replies(replies), certificate }, drafts))
    }

    /// Numbers the writes and appends them to the journal. The reply waits until they are durable.
    fn append_hints(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        drafts: Vec<Draft>,
        outcome: Outcome,
    ) {
        let Weak::Write { client, .. } = &request.what else { return impossible() };
        let Hints { origin, newest, shards, .. } = &mut self.hints;
        let hinted = shards.entry(id).or_default();
        let time = if ctx.facts.planted().is(Planted::HintHearsNothing) {
            Timestamp::ZERO
        } else {
            ctx.heard.of(id)
        };
        ctx.merge_heard(id);
        let heard = Heard { time, is_live: false };
        let mut last = None;
        let mut at = self.journal.newest();
        for draft in drafts {
            *newest = self.layout.number_after(*newest);
            let dot = Dot { origin: *origin, number: *newest };
            let operation = Operation {
                client: client.clone(),
                details: draft.details,
                heard,
                renewal: draft.renewal,
                ..Operation::new(
                    dot,
                    hinted.holdings.newest_of(*origin, &Dots::NONE).max(hinted.resolved_up_to),
                    ctx.clock.next_operation(ctx.facts.now.wall_ms),
                    draft.write,
                )
            };
            at = self.journal.push(ctx.log, &JournalEntry::Hint(id, operation.clone()));
            hinted.holdings.insert(operation.into(), at, ctx.facts.now.mono, false);
            hinted.holdings.reserve(dot, draft.extra_bytes);
            self.pending.push_back((at, Pending::Hint(id, dot)));
            last = Some(dot);
        }
        let answer = request.answer(outcome, Session::default(), last);
        let number = *newest;
        let coordinator = request.coordinator;
        self.pending_replies.push_back(PendingReply {
            at,
            group: id,
            number,
            required_replicas: 1,
            needs_delay: false,
            may_be_followed: false,
            is_new: true,
            deadline: request.deadline.due(ctx.outbox.excused()),
            coordinator,
            answer,
        });
        self.hints.count(ctx.memory);
        if at <= self.journal.durable() {
            self.send_ready_replies(ctx);
        }
    }

    /// Sends a replica the hints of a shard that are new or overdue, as far as its window allows.
    pub(super) fn send_hints(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Hints { origin, shards, wait_for_room, .. } = &mut self.hints;
        let Some(ShardHints { holdings, resolved_up_to, handover, .. }) = shards.get_mut(&id) else { return };
        let now = ctx.facts.now.mono;
        let leader = ctx.facts.routing.group_leader(id);
        let targets =
            leader.map(|(_, node)| node).into_iter().chain(ctx.facts.routing.replicas(id).iter().copied());
        // The shard may have moved here, and have no other replica.
        let here = ctx.groups.view(id).filter(|view| view.serves).map(|_| ctx.outbox.me());
        let is_reachable = |node: &NodeId| *node != ctx.outbox.me() && ctx.outbox.reaches(*node);
        let best =
            || targets.filter(is_reachable).min_by_key(|node| !ctx.outbox.standings().of(*node).is_current());
        let Some(target) = here.or_else(best) else { return };
        handover.take_if(|handover| (handover.target, handover.leader) != (target, leader));
        let handover = handover.get_or_insert(Handover {
            target,
            leader,
            sent: 0,
            sent_at: now,
            oldest_sent_at: now,
            timer: ResendTimer::default(),
            is_probing: false,
        });
        let timeout = ctx.outbox.round_trips().request_timeout(target);
        if handover.sent <= *resolved_up_to {
            handover.sent = *resolved_up_to;
            handover.oldest_sent_at = now;
            handover.timer.start(now, timeout);
        } else if handover.timer.is_due(now) && ctx.outbox.has_delivered(target, handover.oldest_sent_at) {
            let operations = holdings.after(*origin, *resolved_up_to, 1);
            handover.sent = operations.last().map_or(*resolved_up_to, |oldest| oldest.dot.number);
            handover.oldest_sent_at = now;
            handover.is_probing = true;
            handover.timer.back_off(now, timeout);
            ctx.outbox.send_bulk(target, Message::HandOffHints { group: id, operations });
        }
        while !handover.is_probing && holdings.run(*origin, handover.sent).next().is_some() {
            let operations = holdings.after(*origin, handover.sent, ctx.outbox.bulk_room(target));
            let Some(last) = operations.last() else {
                *wait_for_room = true;
                break;
            };
            handover.sent = last.dot.number;
            handover.sent_at = now;
            ctx.outbox.send_bulk(target, Message::HandOffHints { group: id, operations });
        }
    }

    /// Calls `send_hints` for each shard that has hints.
    pub(super) fn resend_hints(&mut self, ctx: &mut TentativeContext<'_>) {
        self.hints.wait_for_room = false;
        let held = self.hints.shards.iter().filter(|(_, hinted)| !hinted.holdings.is_empty());
        for id in held.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.send_hints(ctx, id);
        }
    }

    /// Handles hints that another node sent to this replica.
    pub(super) fn handle_hints(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        mut operations: Vec<SharedOperation>,
    ) {
        let (Some(view), Some(machine)) = (ctx.groups.view(id), ctx.groups.shard(id)) else { return };
        let Some(origin) = operations.first().map(|operation| operation.dot.origin) else { return };
        let is_hint = |operation: &SharedOperation| {
            operation.dot.origin == origin
                && origin.node == from
                && origin.is_hints()
                && is_valid(operation, id, &ctx.facts.routing)
        };
        if !operations.iter().all(is_hint) {
            return ctx.reject(from, invalid_write_message(id));
        }
        let mark = machine.resolved().of(origin);
        if let Some(shard) = self.shards.get_mut(&id) {
            shard.hinters.insert(origin, mark);
        }
        if mark > 0 {
            ctx.outbox.send(from, Message::HintsTaken { group: id, origin, number: mark });
        }
        operations.retain(|operation| operation.dot.number > mark);
        if operations.is_empty() {
            return;
        }
        if view.serves {
            return self.submitted(ctx, from, id, operations);
        }
        let leader = ctx.facts.routing.group_leader(id).map(|(_, leader)| leader);
        if let Some(leader) = leader.filter(|leader| *leader != ctx.outbox.me()) {
            reached(Mark::HintPassedOn);
            ctx.outbox.send(leader, Message::ProposeTentative { group: id, operations });
        }
    }

    /// The newest of this node's hints for a shard that is known to be resolved.
    pub fn resolved_hint(&self, id: GroupId) -> Dot {
        Dot { origin: self.hints.origin, number: self.hints.resolved_up_to(id) }
    }

    /// Handles a replica's report that this node's hints for its shard are resolved up to `number`.
    pub fn hints_taken(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        number: u64,
    ) {
        if origin != self.hints.origin {
            return; // they are hints of an earlier data directory
        }
        if number > self.hints.newest || !ctx.facts.routing.replicas(id).contains(&from) {
            let why = format!("it acknowledged hints for group {id} that this node never sent to it");
            return ctx.reject(from, why);
        }
        if self.hints.mark_resolved(id, number, &mut self.journal) {
            self.journal.push(ctx.log, &JournalEntry::Handed(id, number));
            ctx.memory.note_resolved();
            self.hints.count(ctx.memory);
            if let Some(handover) = self.hints.shards.get_mut(&id).and_then(|hinted| hinted.handover.as_mut())
            {
                handover.oldest_sent_at = handover.sent_at;
                handover.is_probing = false;
                handover
                    .timer
                    .start(ctx.facts.now.mono, ctx.outbox.round_trips().request_timeout(handover.target));
            }
            self.send_hints(ctx, id);
        }
    }
}

/// Reports to the nodes that sent hints here how many of them are resolved now.
pub(super) fn report_resolved(
    group: GroupId,
    hinters: &mut SmallMap<Origin, u64>,
    resolved: &Dots,
    outbox: &mut Outbox,
) {
    for (origin, told) in hinters {
        let number = resolved.of(*origin);
        if number > *told {
            *told = number;
            outbox.send(origin.node, Message::HintsTaken { group, origin: *origin, number });
        }
    }
}

/// Whether a node could accept this write without any state of the shard.
pub(super) fn depends_on_nothing(operation: &Operation) -> bool {
    operation.seen == Timestamp::ZERO
        && operation.dep_hlc == Timestamp::ZERO
        && !operation.heard.is_live
        && operation.held.is_empty()
        && operation.dots.is_empty()
        && operation.predecessor <= LAST_NUMBER
}

fn busy() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "no replica of the shard is reachable, and this node is busy replaying its hints (writes held for unreachable shards); nothing was applied: retry in a moment",
    )
}

#[cfg(debug_assertions)]
impl Hints {
    pub(super) fn check_invariants(&self, journal: &Journal) {
        for (id, hinted) in &self.shards {
            hinted.holdings.check_invariants(*id, journal);
            let used = hinted.holdings.last_number(self.origin).max(hinted.resolved_up_to);
            assert!(used <= self.newest, "the number of a hint could be used again");
            let oldest = hinted.holdings.next(self.origin, 0);
            assert!(
                oldest.is_none_or(|it| it.operation.dot.number > hinted.resolved_up_to),
                "a resolved hint is held"
            );
        }
    }
}
