//! Accepts causal and eventual writes. The accepting replica becomes the write's origin: it numbers
//! the write, records its dependencies and appends it to the tentative journal. The reply is sent
//! once the record is durable.
//!
//! The record contains everything that the arbitration and session rules need later: the `time` of
//! acceptance, what the origin had seen and held of the shard, and the writer's session. For an
//! assignment, the session also joins the key's newest strong write, so the next replica cannot be
//! older than the value that the overlay hides. The session also joins the time at which the shard
//! listed the origin, so the next replica lists it too (`state_machine::origins`).
//!
//! An origin does not accept a write if the shard does not list the origin, if that would break its
//! promise (`gc_floor`), if there is no room, or if the command returns an error. Such a write
//! consumes no number.
//!
//! A retry of an applied request gets the stored reply. If it asks for more copies than a commit
//! guarantees, it is also accepted as a further attempt. That has no effect, but its copies are
//! counted.

use super::weak_requests::{MissingDependency, Weak, WeakRequest, not_taken};
use super::{Pending, PendingReply, Tentative, TentativeContext, answer};
use crate::event::Event;
use crate::impossible::impossible;
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::ShardMachine;
use crate::state_machine::apply::single_key;
use crate::state_machine::arbitration::{overlay, strong_time};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::limits::MAX_HELD_OF_KEY;
use proto::ops::{WeakSemantics, Write};
use proto::outcome::{Certificate, Outcome};
use proto::peer::RejectReason;
use proto::reply::Reply;
use proto::session::Session;
use proto::slots::slot_of;
use proto::tentative::{Dot, Operation};
use proto::wire::SharedOperation;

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

/// The reply to a write, sent once the write is durable.
struct Estimate {
    /// The writer's session, with everything that the write has seen.
    session: Option<Session>,
    reply: Reply,
    /// The version of the underlying committed value.
    version: Timestamp,
}

impl Tentative {
    /// Accepts a write, or returns the dependency that is missing. All checks run first, so a write
    /// that must wait or is rejected has no effect.
    pub(super) fn take(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
    ) -> Result<(), MissingDependency> {
        let looked_at = self.check(ctx, id, request).and_then(|(writes, stored)| {
            let estimate = match stored {
                Some(stored) => stored,
                None => self.estimate(ctx, id, request, &writes)?,
            };
            Ok((writes, estimate))
        });
        match looked_at {
            Ok((writes, estimate)) => self.append_writes(ctx, id, request, writes, estimate),
            Err(NotAccepted::Lacks(lack)) => return Err(lack),
            Err(NotAccepted::Rejected(outcome)) => reject(ctx, request, outcome),
            Err(NotAccepted::Over) => {}
        }
        Ok(())
    }

    /// Checks whether this origin may accept a write now. Returns the resulting tentative writes,
    /// one per key, and the stored reply if the request was applied before.
    fn check(
        &self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
    ) -> Result<(Vec<Write>, Option<Estimate>), NotAccepted> {
        let (Some(machine), Some(shard)) = (ctx.groups.shard(id), self.shards.get(&id)) else {
            return Err(NotAccepted::Over);
        };
        let Weak::Write { write, client, required_replicas } = &request.what else {
            return Err(NotAccepted::Over);
        };
        let is_listed = machine.listed_by(self.origin).is_some();
        if !is_listed && !ctx.config.planted.is(Planted::TakesUnlisted) {
            reached(Mark::WeakOriginNotListed);
            not_taken(ctx, id, request, RejectReason::NotLeader { leader: NodeId(0) });
            return Err(NotAccepted::Over);
        }
        let bound = machine.arbitration.floor().max(shard.holdings.promised);
        if machine.state.last() < bound {
            return Err(MissingDependency::Time(bound).into());
        }
        let stored = match client.as_ref().and_then(|client| machine.dedup.ids.repeated(client)) {
            Some(Outcome::Done { reply, certificate })
                if !reply.is_error() && *required_replicas > ctx.routing.committed_copies(id).max(1) =>
            {
                let mut session = request.session.clone();
                session
                    .iter_mut()
                    .for_each(|session| session.see(certificate.version.max(certificate.as_of)));
                Some(Estimate { session, reply, version: certificate.version })
            }
            Some(known) => return Err(NotAccepted::Rejected(known)),
            None => None,
        };
        // The errors below say that nothing was applied, which is not true of a repeated request.
        let has_room = |write| ctx.rejection_of(write).is_none() && shard.holdings.has_room();
        let held_of_key = || {
            shard.holdings.of_keys(single_key(write), machine.arbitration.marks(), Some(self.origin)).len()
        };
        if stored.is_some() && (!has_room(write) || held_of_key() >= MAX_HELD_OF_KEY) {
            return Err(Failure::unknown().into());
        }
        if let Some(rejection) = ctx.rejection_of(write) {
            return Err(rejection.failure().into());
        }
        if !shard.holdings.has_room() {
            return Err(shard_is_full().into());
        }
        let writes = write.clone().into_tentative(ctx.now.wall_ms).ok_or_else(needs_strong_level)?;
        if client.is_some() && writes.len() > 1 {
            return Err(request_id_needs_one_key().into());
        }
        let is_ours =
            |write| single_key(write).is_some_and(|key| ctx.routing.shard_of(slot_of(key)).group() == id);
        if !writes.iter().all(is_ours) {
            let why = format!("it forwarded a write to group {id} with keys of another shard");
            ctx.events.push(Event::PeerRejected { node: request.coordinator.node(), why });
            return Err(NotAccepted::Over);
        }
        let seen = request.session.as_ref().map(|session| session.hlc).unwrap_or_default();
        if !ctx.clock.merge_session(seen, ctx.now.wall_ms) {
            not_taken(ctx, id, request, RejectReason::Busy);
            return Err(NotAccepted::Over);
        }
        Ok((writes, stored))
    }

    /// Estimates the reply from the committed state and the unresolved writes.
    fn estimate(
        &self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        request: &mut WeakRequest,
        writes: &[Write],
    ) -> Result<Estimate, NotAccepted> {
        let Some(machine) = ctx.groups.shard(id) else { return Err(NotAccepted::Over) };
        let mut session = request.session.clone();
        let mut replies = Vec::with_capacity(writes.len());
        let mut version = Timestamp::ZERO;
        for write in writes {
            let (holdings, marks) = (&self.shards[&id].holdings, machine.arbitration.marks());
            let mut held = holdings.of_keys(single_key(write), marks, Some(self.origin));
            if held.len() >= MAX_HELD_OF_KEY {
                return Err(key_is_full().into());
            }
            // Only one attempt of a write takes effect, so the reply must not count earlier ones.
            if let Weak::Write { client: client @ Some(_), .. } = &request.what {
                held.retain(|operation| operation.client != *client);
            }
            let mut estimate = overlay::estimate(machine, &held, write);
            if let Some(session) = session.as_mut().filter(|_| write.reply_depends_on_state()) {
                // This origin's earlier writes count even if they are not durable yet, because the
                // reply is sent only after they are.
                let own = Dot { origin: self.origin, number: self.newest };
                let safe = Some(machine.safe_time_for_write(write));
                self.check_dependencies(id, machine, own, safe, &mut estimate.seen, &mut estimate.dots)?;
                session.see(estimate.seen);
                session.dots.join(&estimate.dots);
            }
            if estimate.reply.is_error() {
                request.session = session;
                let certificate = certificate(ctx, machine, estimate.version);
                return Err(NotAccepted::Rejected(Outcome::Done { reply: estimate.reply, certificate }));
            }
            if let Some(session) = &mut session {
                session.see(hidden_strong_time(machine, write));
            }
            version = version.max(estimate.version);
            replies.push(estimate.reply);
        }
        Ok(Estimate { session, reply: combine_replies(replies), version })
    }

    /// Numbers the writes and appends them to the journal. The reply waits until they are durable.
    fn append_writes(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        writes: Vec<Write>,
        estimate: Estimate,
    ) {
        let (Some(machine), Some(shard)) = (ctx.groups.shard(id), self.shards.get_mut(&id)) else {
            return impossible();
        };
        let Weak::Write { client, required_replicas, .. } = &request.what else { return impossible() };
        let (origin, marks) = (self.origin, machine.arbitration.marks());
        let Estimate { mut session, reply, version } = estimate;
        // Readers of this write, and later requests in its session, need a state that lists its
        // origin.
        let is_seen = !ctx.config.planted.is(Planted::ListingUnseen);
        let listed = machine.listed_by(origin).filter(|_| is_seen).unwrap_or_default();
        if let Some(session) = &mut session {
            session.see(listed);
        }
        let mut last = None;
        for write in writes {
            let seen = hidden_strong_time(machine, &write).max(listed);
            self.newest = self.layout.number_after(self.newest);
            let dot = Dot { origin, number: self.newest };
            let mut operation = SharedOperation::from(Operation {
                dot,
                predecessor: shard.holdings.newest_of(origin, marks),
                time: ctx.clock.next_operation(ctx.now.wall_ms),
                seen: machine.state.last(),
                held: shard.holdings.newest(origin, marks),
                dep_hlc: session.as_ref().map_or(seen, |session| session.hlc.max(seen)),
                dots: session.as_ref().map(|session| session.dots.clone()).unwrap_or_default(),
                client: client.clone(),
                write,
            });
            let at = self.journal.push_operation(ctx.log, id, &mut operation);
            shard.holdings.insert(operation, at, ctx.now.mono, false);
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
        let outcome = Outcome::Done { reply, certificate: certificate(ctx, machine, version) };
        let answer = answer(request.incarnation, request.id, outcome, session.unwrap_or_default(), last);
        let coordinator = request.coordinator;
        if ctx.config.planted.is(Planted::OutboxAnsweredBeforeSync) {
            return ctx.outbox.answer(coordinator, answer);
        }
        let (at, number, required_replicas) = (self.journal.newest(), self.newest, *required_replicas);
        self.pending_replies.push_back(PendingReply {
            at,
            group: id,
            number,
            required_replicas,
            deadline: request.deadline,
            coordinator,
            answer,
        });
    }
}

/// Replies to a write that was not accepted.
pub(super) fn reject(ctx: &mut TentativeContext<'_>, request: &WeakRequest, outcome: Outcome) {
    let mut session = request.session.clone().unwrap_or_default();
    if let (Some(_), Outcome::Done { certificate, .. }) = (&request.session, &outcome) {
        // The client has now observed the state, or the result of the first attempt with this
        // request ID.
        session.see(certificate.version.max(certificate.as_of));
    }
    ctx.outbox.answer(request.coordinator, answer(request.incarnation, request.id, outcome, session, None));
}

fn certificate(ctx: &TentativeContext<'_>, machine: &ShardMachine, version: Timestamp) -> Certificate {
    Certificate { version, as_of: machine.state.last(), served_by: ctx.outbox.me() }
}

/// The newest strong write that this write hides and could lose to. The writer's session joins it.
fn hidden_strong_time(machine: &ShardMachine, write: &Write) -> Timestamp {
    match (single_key(write), write.weak_semantics()) {
        (Some(key), Some(WeakSemantics::Assigns | WeakSemantics::AssignsElements(_))) => {
            strong_time(machine, key)
        }
        _ => Timestamp::ZERO,
    }
}

fn shard_is_full() -> Failure {
    let why = "this node has reached its limit of unresolved tentative writes for the shard; nothing was applied: retry when the other nodes are reachable (see `quartet status`)";
    Failure::new(ErrorKind::Retry, why)
}

/// If several writes shared a request ID, all but the first would count as duplicates.
pub(super) fn request_id_needs_one_key() -> Failure {
    let why = "a causal or eventual write with a request ID must have a single key; nothing was applied: write the keys separately";
    Failure::new(ErrorKind::Invalid, why)
}

pub(super) fn needs_strong_level() -> Failure {
    let why = "this command's result must be determined by the shard's Raft log; nothing was applied: use linearizable or sequential";
    Failure::new(ErrorKind::Level, why)
}

pub(super) fn key_is_full() -> Failure {
    let why = "this node has reached its limit of unresolved tentative writes for the key; nothing was applied: retry when the other nodes are reachable (see `quartet status`)";
    Failure::new(ErrorKind::Retry, why)
}

/// Combines the replies of a command that was split into several writes: OK, or their sum.
pub(super) fn combine_replies(mut replies: Vec<Reply>) -> Reply {
    if replies.len() == 1 {
        return replies.remove(0);
    }
    let sum: i64 = replies.iter().map(|reply| if let Reply::Int(number) = reply { *number } else { 0 }).sum();
    if replies.contains(&Reply::OK) { Reply::OK } else { Reply::Int(sum) }
}
