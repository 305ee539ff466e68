//! Accepts causal and eventual writes. The accepting replica becomes the write's origin: it numbers
//! the write, records its dependencies and appends it to the tentative journal. The reply is sent
//! once the record is durable.
//!
//! The record contains everything that the arbitration and session rules need later: the `time` of
//! acceptance, what the origin had seen and held of the shard, and the writer's session. For an
//! assignment, the session also joins the key's newest strong write, so the next replica cannot be
//! older than the value that the overlay hides. The session also joins the time at which the shard
//! listed the origin, so the next replica lists it too (`shard::origins`).
//!
//! With stable reads, a causal write has seen only what its lens shows. It still follows all
//! commits of which its node has heard (`worker::levels::heard`), so it need not wait for them.
//!
//! An origin does not accept a write if the shard does not list the origin, if that would break its
//! promise (`gc_floor`), or if there is no room. Such a write consumes no number, nor does a
//! command that returns an error or has nothing to log.
//!
//! A retry of an applied request gets the stored reply. If it asks for more copies than a commit
//! guarantees, it is also accepted as a further attempt. That has no effect, but its copies are
//! counted. A retry of one of this origin's unresolved writes is marked as a repeat too. A write
//! is rejected if a different one has its request ID, in the log or among the unresolved writes.

use super::at_cut::Scene;
use super::drafts::{Draft, Estimate, combine_replies};
use super::overlays::Viewer;
use super::weak_requests::{MissingDependency, Turn, Weak, WeakRequest, not_taken};
use super::{DelayedReplies, Pending, PendingReply, Tentative, TentativeContext};
use crate::stable::Lens;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::limits::MAX_CLOCK_OFFSET_MS;

use proto::log::tentative::{Dot, Heard, NOTHING_LOGGED, Operation};
use proto::ops::{WeakSemantics, Write, single_key};
use proto::peer::{Awaited, RejectReason};
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::request::session::Session;
use proto::request::timing::Execution;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::values::stored_errors;
use proto::wire::SharedOperation;
use shard::Committed;
use shard::arbitration::strong_time;
use worker::levels::WeakAction;
use worker::outcomes::served_by;

/// Why the origin does not accept a write.
enum NotAccepted {
    /// The request must wait for a missing dependency.
    Lacks(MissingDependency),
    /// The client receives this outcome.
    Rejected(Outcome),
    /// The request has ended, and no further reply is needed.
    Over,
}

impl From<MissingDependency> for NotAccepted {
    fn from(lack: MissingDependency) -> NotAccepted {
        NotAccepted::Lacks(lack)
    }
}

impl From<Failure> for NotAccepted {
    fn from(failure: Failure) -> NotAccepted {
        NotAccepted::Rejected(Outcome::Failed(failure))
    }
}

/// What a write has seen of its key's committed state.
#[derive(Clone, Copy)]
struct Basis {
    /// It has seen all strong writes up to this time.
    seen: Timestamp,
    /// The newest strong write that it hides and could lose to. The writer's session joins it.
    hidden: Timestamp,
}

impl Basis {
    fn of(draft: &Draft, committed: Committed<'_>, lens: Option<&Lens>) -> Basis {
        let strong = || single_key(&draft.write).map_or(Timestamp::ZERO, |key| strong_time(committed, key));
        let hidden = if can_lose(draft) { strong() } else { Timestamp::ZERO };
        match lens {
            Some(lens) if committed.arbitration.planted().is(Planted::SeenAheadOfCut) => {
                Basis { seen: committed.shard.last(), hidden: lens.cap(hidden) }
            }
            // The part of a batch is applied after its commit time.
            Some(lens) => Basis { seen: lens.time().max(strong()), hidden: lens.cap(hidden) },
            None => Basis { seen: committed.time, hidden },
        }
    }
}

/// A write that the origin will accept. Its reply is sent once it is durable.
struct Accepted {
    /// What is logged, for each key that needs anything.
    drafts: Vec<(Draft, Basis)>,
    /// The writer's session, with everything that the write has seen.
    session: Option<Session>,
    reply: Reply,
    /// The version of the underlying committed value.
    version: Timestamp,
    /// Whether the reply reflects earlier unresolved writes.
    is_tentative: bool,
}

impl Tentative {
    /// Accepts a write, or returns the dependency that is missing. All checks run first, so a write
    /// that must wait or is rejected has no effect.
    pub(super) fn take(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        turn: Turn<'_>,
    ) -> Result<(), MissingDependency> {
        ctx.merge_heard(id);
        let timer = ctx.facts.config.execution_clock.start();
        let looked_at = self.check(ctx, id, request).and_then(|(parts, stored)| match stored {
            Some(stored) => Ok(stored),
            None => self.estimate(ctx, id, request, turn, parts).and_then(|it| find_room(ctx, request, it)),
        });
        match looked_at {
            Ok(accepted) => self.append_writes(ctx, id, request, turn.lens, accepted, timer.stop()),
            Err(NotAccepted::Lacks(lack)) => return Err(lack),
            Err(NotAccepted::Rejected(outcome)) => reject(ctx, request, outcome),
            Err(NotAccepted::Over) => {}
        }
        Ok(())
    }

    /// Checks whether this origin may accept a write now. Returns its parts,
    /// one per key, and the stored reply if the request was applied before.
    fn check(
        &self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
    ) -> Result<(Vec<WeakAction>, Option<Accepted>), NotAccepted> {
        let (Some(machine), Some(shard)) = (ctx.groups.shard(id), self.shards.get(&id)) else {
            return Err(NotAccepted::Over);
        };
        let Weak::Write { action, client, required_replicas } = &request.what else {
            return Err(NotAccepted::Over);
        };
        let is_listed = machine.listed_by(self.origin).is_some();
        if !is_listed && !ctx.facts.planted().is(Planted::TakesUnlisted) {
            reached(Mark::WeakOriginNotListed);
            not_taken(ctx, id, request, RejectReason::NotLeader { leader: NodeId(0) });
            return Err(NotAccepted::Over);
        }
        let bound = machine.arbitration().floor().max(shard.holdings.promised);
        if machine.last() < bound {
            return Err(MissingDependency::Time(bound).into());
        }
        let stored = match client.as_ref().and_then(|client| machine.dedup().ids().repeated(client)) {
            Some(Outcome::Done { reply, certificate })
                if !reply.is_error()
                    && *required_replicas > ctx.facts.routing.committed_copies(id).max(1) =>
            {
                let mut session = request.session.clone();
                if let Some(session) = &mut session {
                    session.see(certificate.version.max(certificate.as_of));
                }
                let with_basis = |draft| {
                    let basis = Basis::of(&draft, machine.into(), None);
                    (draft, basis)
                };
                let drafts = action.key().map(Draft::of_repeat).map(with_basis).into_iter().collect();
                Some(Accepted { drafts, session, reply, version: certificate.version, is_tentative: false })
            }
            Some(known) => {
                return Err(NotAccepted::Rejected(served_by(known, ctx.outbox.me(), Execution::default())));
            }
            None if client.as_ref().is_some_and(|id| shard.holdings.is_reused(id)) => {
                return Err(reused_id().into());
            }
            None => None,
        };
        if let Some(rejection) = ctx.rejection_of(id, action) {
            // The usual error says that nothing was applied, which is not true of a repeated
            // request.
            return Err(if stored.is_some() { Failure::unknown() } else { rejection.failure() }.into());
        }
        let parts = action.split(ctx.now_ms(machine), client.is_some())?;
        let is_ours = |part: &WeakAction| {
            part.key().is_some_and(|key| ctx.facts.routing.shard_of(slot_of(key)).group() == id)
        };
        if !parts.iter().all(is_ours) {
            let why = format!("it forwarded a write to group {id} with keys of another shard");
            ctx.reject(request.coordinator.node(), why);
            return Err(NotAccepted::Over);
        }
        let seen = request.session.as_ref().map(|session| session.hlc).unwrap_or_default();
        if !ctx.clock.merge_session(seen, ctx.facts.now.wall_ms) {
            not_taken(ctx, id, request, RejectReason::Busy);
            return Err(NotAccepted::Over);
        }
        Ok((parts, stored))
    }

    /// Estimates the reply from the committed state and the unresolved writes.
    fn estimate(
        &mut self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        turn: Turn<'_>,
        parts: Vec<WeakAction>,
    ) -> Result<Accepted, NotAccepted> {
        let (Some(machine), Weak::Write { client, .. }) = (ctx.groups.shard(id), &request.what) else {
            return Err(NotAccepted::Over);
        };
        let mut session = request.session.clone();
        let mut replies = Vec::with_capacity(parts.len());
        let mut drafts = Vec::new();
        let mut version = Timestamp::ZERO;
        let mut is_tentative = false;
        let mut awaited = Session::default();
        for part in parts {
            let (Some(key), Some(shard)) = (part.key().cloned(), self.shards.get_mut(&id)) else {
                return Err(NotAccepted::Over);
            };
            let reads = part.reply_depends_on_state();
            let mut views = shard.views(ctx, machine, self.origin, turn.withheld);
            let past = views.past_of(turn.lens, &[&key], reads.then_some(Viewer::Writer))?;
            let scene = Scene { lens: turn.lens, past: past.as_ref() };
            let mut estimate = views.estimate(scene, &key, part, client.as_ref())?;
            scene.join_own_writes(views.source, &key, &mut estimate.dots);
            let basis =
                estimate.draft.as_ref().map(|it| Basis::of(it, scene.committed(views.source), turn.lens));
            if turn.may_wait && past.is_some() && ctx.stable.waits_for_changes() {
                awaited.join(&estimate.hidden);
            }
            if reads && let Some(session) = &mut session {
                if estimate.lacks_copy {
                    return Err(MissingDependency::Operations.into());
                }
                // This origin's earlier writes count even if they are not durable yet, because the
                // reply is sent only after they are.
                let own = Dot { origin: self.origin, number: self.newest };
                let safe = Some(machine.safe_time_for_key(&key));
                self.check_dependencies(
                    (id, machine),
                    turn,
                    own,
                    safe,
                    &mut estimate.seen,
                    &mut estimate.dots,
                )?;
                session.see(estimate.seen);
                session.dots.join(&estimate.dots);
            }
            if estimate.reply.is_error() && awaited.is_empty() {
                let Estimate { reply, version, is_tentative, .. } = estimate;
                return Ok(Accepted { drafts: Vec::new(), session, reply, version, is_tentative });
            }
            is_tentative |= estimate.is_tentative;
            if let (Some(session), Some(basis)) = (&mut session, basis) {
                session.see(basis.hidden);
            }
            if let Some(draft) = estimate.draft.as_ref().filter(|draft| draft.extra_bytes > 0)
                && ctx.memory.rejects_weak_write(Some(draft.extra_bytes as u64))
            {
                return Err(Failure::out_of_memory().into());
            }
            version = version.max(estimate.version);
            replies.push(estimate.reply);
            drafts.extend(estimate.draft.zip(basis));
        }
        if !awaited.is_empty() {
            return Err(MissingDependency::Cut(awaited).into());
        }
        Ok(Accepted { drafts, session, reply: combine_replies(replies), version, is_tentative })
    }

    /// Numbers the writes and appends them to the journal. The reply waits until they are durable.
    fn append_writes(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        lens: Option<&Lens>,
        accepted: Accepted,
        execution: Execution,
    ) {
        let Accepted { drafts, mut session, reply, version, is_tentative } = accepted;
        if !drafts.is_empty() {
            ctx.log_applied(id);
        }
        let (Some(machine), Some(shard)) = (ctx.groups.shard(id), self.shards.get_mut(&id)) else {
            return impossible();
        };
        let Weak::Write { client, required_replicas, .. } = &request.what else { return impossible() };
        let origin = self.origin;
        let resolved = machine.resolved();
        // Readers of this write, and later requests in its session, need a state that lists its
        // origin.
        let is_seen = !ctx.facts.planted().is(Planted::ListingUnseen);
        let listed = if is_seen { machine.listed_by(origin).unwrap_or_default() } else { Timestamp::ZERO };
        let listed = lens.map_or(listed, |lens| listed.min(lens.time()));
        if let Some(session) = &mut session {
            session.see(listed);
        }
        let heard = Heard {
            time: ctx.heard.of(id).max(machine.last()),
            // A stamp that is far ahead would stay prompt throughout a partition.
            is_live: ctx.outbox.is_in_contact(id, &ctx.facts.routing)
                && ctx.clock.operation_lead_ms(ctx.facts.now.wall_ms) <= MAX_CLOCK_OFFSET_MS,
        };
        let mut last = None;
        for (draft, Basis { seen, hidden }) in drafts {
            let hidden = hidden.max(listed);

            self.newest = self.layout.number_after(self.newest);
            let dot = Dot { origin, number: self.newest };
            let mut operation = SharedOperation::from(Operation {
                dot,
                predecessor: shard.holdings.newest_of(origin, resolved),
                time: ctx.clock.next_operation(ctx.facts.now.wall_ms),
                seen,
                held: shard.holdings.newest(origin, resolved),
                dep_hlc: session.as_ref().map_or(hidden, |session| session.hlc.max(hidden)),
                dots: session.as_ref().map(|session| session.dots.clone()).unwrap_or_default(),
                client: client.clone(),
                details: draft.details,
                heard: if draft.removes_range { Heard::default() } else { heard },
                renewal: draft.renewal,
                rules: Operation::RULES,
                write: draft.write,
            });
            if shard.holdings.is_retry(&operation) {
                operation.edit().details.is_repeat = true;
            }
            let at = self.journal.push_operation(ctx.log, id, &mut operation);
            shard.holdings.insert(operation, at, ctx.facts.now.mono, false);
            shard.holdings.reserve(dot, draft.extra_bytes);
            self.own.took(dot.number);
            if !self.layout.is_alone() {
                self.shared.unreleased.push_back((at, dot.number));
            }
            self.pending.push_back((at, Pending::Operation(id, dot)));
            if let Some(session) = &mut session {
                session.dots.add(dot);
            }
            last = Some(dot);
        }
        shard.count(ctx.memory, ctx.facts.planted());
        let as_of = lens.map_or(machine.last(), Lens::time);
        let outcome = Outcome::Done {
            reply,
            certificate: Certificate { version, as_of, served_by: ctx.outbox.me(), execution },
        };
        let dot = last.or(is_tentative.then_some(Dot { origin, number: NOTHING_LOGGED }));
        let may_be_followed = last.is_some() && self.may_follow_undurable(ctx, request);
        let answer = request.answer(outcome, session.unwrap_or_default(), dot);
        let coordinator = request.coordinator;
        if ctx.facts.planted().is(Planted::OutboxAnsweredBeforeSync) {
            return ctx.outbox.answer(coordinator, answer);
        }
        // A command that logs nothing still waits for the writes that its reply shows.
        let required_replicas = if last.is_some() { *required_replicas } else { 1 };
        let at = self.journal.newest();
        let number = self.newest;
        self.pending_replies.push_back(PendingReply {
            at,
            group: id,
            number,
            required_replicas,
            needs_delay: DelayedReplies::is_needed(ctx, id, request),
            may_be_followed,
            is_new: true,
            deadline: request.deadline.due(ctx.outbox.excused()),
            coordinator,
            answer,
        });
        if at <= self.journal.durable() {
            self.send_ready_replies(ctx);
        }
    }
}

/// Promises room for the reply to a write, or defers the write.
#[inline]
fn find_room(
    ctx: &mut TentativeContext<'_>,
    request: &WeakRequest,
    accepted: Accepted,
) -> Result<Accepted, NotAccepted> {
    let WeakRequest { coordinator, incarnation, id, .. } = *request;
    let bytes = accepted.reply.weight_bytes();
    if ctx.outbox.must_defer_write(coordinator, bytes) {
        ctx.outbox.defer(coordinator, incarnation, Awaited::Tentative(id), bytes);
        return Err(NotAccepted::Over);
    }
    ctx.outbox.promise_reply(coordinator, None, id, bytes);
    Ok(accepted)
}

/// Replies to a write that was not accepted.
pub(super) fn reject(ctx: &mut TentativeContext<'_>, request: &WeakRequest, outcome: Outcome) {
    let mut session = request.session.clone().unwrap_or_default();
    if let (Some(_), Outcome::Done { certificate, .. }) = (&request.session, &outcome) {
        // The client has now observed the state, or the result of the first attempt with this
        // request ID.
        session.see(certificate.version.max(certificate.as_of));
    }
    ctx.outbox.answer(request.coordinator, request.answer(outcome, session, None));
}

/// A different write has used the request ID.
pub(super) fn reused_id() -> Failure {
    Failure::new(ErrorKind::Invalid, stored_errors::REQUEST_ID_REUSED)
}

/// Whether a write loses to a strong write of its key that it has not seen.
fn can_lose(draft: &Draft) -> bool {
    let hides = |write: &Write| {
        !write.is_effect()
            && !matches!(
                write.weak_semantics(),
                Some(WeakSemantics::RemovesElements(_) | WeakSemantics::RemovesRange)
            )
    };
    hides(&draft.write) || draft.details.later_writes.iter().any(hides)
}
