//! Collects the outcome of each part of a request, updates the session and builds the client's
//! reply.
//!
//! When an operation completes, its session joins what the operation observed: commit timestamps
//! and the dots of unresolved tentative writes (`docs/internals/protocol.md`, *Sessions*, rules 2,
//! 3 and 6). An eventual operation does not change the session. If a reply would give the session
//! more dots than fit in a token, the coordinator holds it until watermarks cover some of them.
//!
//! Replies to the linearizable reads of one connection and shard are accepted in request order.
//! They can arrive out of order when a read is lost and resent, or waits longer at the leader.
//!
//! Invariant: a connection's session always fits in a token.

use crate::connections::{OrderingClass, ReadQueueUpdate, ReplyOrder};
use crate::in_flight::{Body, Observed, PartOperation};
use crate::precedence::PROBE;
use crate::reads::ReadReply;
use crate::tentative::{WeakWrite, overtaken};
use crate::transactions::read_lists;
use crate::write_channel::{PartId, Rejection};
use crate::{ClientReply, Coordinator, placed_reads, plan};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId};
use proto::level::Level;
use proto::outcome::{Achieved, Certificate, Lookups, Outcome, State};
use proto::peer::{RejectReason, RejectedRequest};
use proto::reply::Reply;
use proto::returned::ReturnReason;
use proto::sequencer::SEQUENCER_CHANNEL;
use proto::session::Session;
use proto::tentative::{Dot, Dots, NOTHING_LOGGED};
use proto::time::Mono;
use worker::outcomes::{behind, no_quorum};

impl Coordinator {
    /// Handles a leader's reply to a strong write, or to a read placed between two writes. `dots`
    /// are the possibly unresolved dots of the state that it observed.
    pub fn handle_write_reply(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        number: u64,
        mut outcome: Outcome,
        observed: (&Dots, Lookups),
        now: Mono,
    ) {
        let Some(channel) = self.channels.get(&group).filter(|_| incarnation == self.incarnation) else {
            return;
        };
        let merged = channel.merged_into(number);
        if !merged.is_empty() {
            match &mut outcome {
                Outcome::Done { certificate, .. } => certificate.version = certificate.as_of,
                // The cause concerns only some of the keys, so each write tries by itself at once.
                Outcome::Failed(Failure { kind: ErrorKind::Returned(record), .. }) => {
                    record.reason = ReturnReason::Follows;
                }
                Outcome::Failed(_) => {}
            }
            merged.for_each(|earlier| self.write_replied(group, earlier, outcome.clone(), observed, now));
        }
        self.write_replied(group, number, outcome, observed, now);
    }

    fn write_replied(
        &mut self,
        group: GroupId,
        number: u64,
        mut outcome: Outcome,
        (dots, lookups): (&Dots, Lookups),
        now: Mono,
    ) {
        if let Outcome::Failed(failure) = &outcome
            && self.handle_return(group, number, failure.kind, now)
        {
            return;
        }
        let Some(channel) = self.channels.get_mut(&group) else { return };
        if matches!(outcome, Outcome::Failed(_)) && channel.is_withdrawn(number) {
            outcome = Outcome::Failed(super::write_channel::script_withdrawn());
        }
        let Some(waiter) = channel.answered(number, now) else { return };
        let Some(mut outcome) = self.finish_short_write(waiter.flight, outcome, dots) else { return };
        if let Some(flight) = self.in_flight.get_mut(&waiter.flight) {
            flight.observed.session.dots.join(dots);
            flight.observed.lookups.join(lookups);
            let is_read = flight.parts[waiter.part].is_read();
            match &outcome {
                Outcome::Done { certificate, .. } if group == SEQUENCER_CHANNEL => {
                    flight.observed.session.see(certificate.as_of);
                    self.note_written(waiter.flight, certificate.as_of);
                }
                Outcome::Done { certificate, .. } => {
                    flight.observed.session.see(certificate.as_of);
                    self.known_times.note(group, certificate.as_of);
                    if let Some(connection) = self.connections.get_mut(&flight.connection)
                        && !is_read
                    {
                        connection.written.committed(group, certificate.as_of);
                    }
                }
                Outcome::Failed(_) if is_read => outcome = Outcome::Failed(placed_reads::lost()),
                Outcome::Failed(_) => {}
            }
        }
        self.part_done(waiter, outcome);
    }

    /// Handles a reply to a read, from a leader or another replica.
    pub fn handle_read_reply(&mut self, incarnation: Incarnation, id: u64, answered: ReadReply) {
        if incarnation != self.incarnation {
            return;
        }
        let Some(part) = self.reads.part_of(id) else { return };
        if part == PROBE {
            return self.end_probe(id, Some(&answered.outcome));
        }
        let answered = self.finish_short_read(part, answered);
        self.reads.forget(id);
        let Some(answered) = answered else { return };
        if self.waits.contains(part.flight) {
            return self.handle_wait_reply(part, &answered.outcome);
        }
        self.read_arrived(part, answered);
    }

    /// Records a read that the core served directly, and that has advanced its session to `time`.
    /// Returns the token if the client requested one. It also covers the requests that have
    /// completed while the read was at another worker.
    pub fn record_direct_read(
        &mut self,
        id: ConnectionId,
        time: Timestamp,
        lookups: Lookups,
        wants_token: bool,
    ) -> Option<String> {
        self.lookups.join(lookups);
        if time > Timestamp::ZERO {
            self.connections.entry(id).or_default().session.see(time);
        }
        wants_token.then(|| {
            let mut session =
                self.connections.get(&id).map(|known| known.session.clone()).unwrap_or_default();
            self.watermarks.fold_session_until(&mut session, self.fold_limit());
            self.key.seal(&session)
        })
    }

    /// The time of a connection's session.
    pub fn session_time(&self, id: ConnectionId) -> Timestamp {
        self.connections.get(&id).map_or(Timestamp::ZERO, |known| known.session.hlc)
    }

    /// Accepts the reply to a read if it is in order. Otherwise buffers it or resends the read.
    fn read_arrived(&mut self, id: PartId, answered: ReadReply) {
        match self.reply_order(id, &answered.outcome) {
            ReplyOrder::Now => {}
            ReplyOrder::Early => {
                reached(Mark::ReadAnsweredEarly);
                if let Some(flight) = self.in_flight.get_mut(&id.flight) {
                    flight.parts[id.part].early = Some(Box::new(answered));
                }
                return;
            }
            ReplyOrder::Old => {
                reached(Mark::ReadOlderThanTheOneBefore);
                return self.resend_read(id);
            }
        }
        let Some(flight) = self.in_flight.get_mut(&id.flight) else { return impossible() };
        if flight.parts[id.part].outcome.is_some() {
            return;
        }
        if let Some(as_of) = as_of(&answered.outcome) {
            self.known_times.note(flight.parts[id.part].group, as_of);
        }
        if let Some(read) = &mut flight.atomic_read {
            read.shown(id.part, answered.observed.hlc);
        }
        let observed = &mut flight.observed;
        observed.lookups.join(answered.lookups);
        observed.session.join(&answered.observed);
        observed.age_ms = observed.age_ms.max(answered.age_ms);
        if answered.state == State::Tentative {
            observed.state = State::Tentative;
        }
        self.part_done(id, answered.outcome);
    }

    /// Checks whether a reply is in order. Only linearizable reads are ordered. A failure exposes
    /// no state, so it is always accepted.
    fn reply_order(&mut self, id: PartId, outcome: &Outcome) -> ReplyOrder {
        if self.planted.is(Planted::ReadsOutOfOrder) {
            return ReplyOrder::Now;
        }
        let (Some(flight), Some(as_of)) = (self.in_flight.get(&id.flight), as_of(outcome)) else {
            return ReplyOrder::Now;
        };
        let connection =
            self.connections.get_mut(&flight.connection).filter(|_| flight.ordering == OrderingClass::Read);
        let group = flight.parts[id.part].group;
        connection.map_or(ReplyOrder::Now, |connection| connection.reply_order(group, id, as_of))
    }

    /// Removes a completed or abandoned read from its queue. This can release the buffered reply of
    /// the next read, and make other buffered replies stale.
    pub(crate) fn advance_read_queue(
        &mut self,
        connection: ConnectionId,
        group: GroupId,
        id: PartId,
        as_of: Option<Timestamp>,
    ) {
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        let update = connection.dequeue_read(group, id, as_of);
        self.update_read_queue(update);
    }

    pub(super) fn update_read_queue(&mut self, ReadQueueUpdate { next, again }: ReadQueueUpdate) {
        self.ready_reads.extend(next);
        for old in again {
            reached(Mark::ReadOlderThanTheOneBefore);
            if let Some(flight) = self.in_flight.get_mut(&old.flight) {
                flight.parts[old.part].early = None;
            }
            self.resend_read(old);
        }
    }

    /// Accepts the buffered replies that are now in order. Returns whether there were any.
    pub fn accept_ready_reads(&mut self) -> bool {
        let any = !self.ready_reads.is_empty();
        while let Some(id) = self.ready_reads.pop() {
            let flight = self.in_flight.get_mut(&id.flight);
            if let Some(answered) = flight.and_then(|flight| flight.parts[id.part].early.take()) {
                self.read_arrived(id, *answered);
            }
        }
        any
    }

    /// Records an accepted weak write if its ladder began at a strong level. Returns it in that
    /// case, for the other workers.
    pub fn note_step_down(
        &mut self,
        incarnation: Incarnation,
        id: u64,
        dot: Option<Dot>,
    ) -> Option<(GroupId, Dot)> {
        let dot = dot.filter(|dot| dot.number != NOTHING_LOGGED && !dot.origin.is_hints())?;
        let part = self.tentative.waiter_of(id).filter(|_| incarnation == self.incarnation)?;
        let flight = self.in_flight.get(&part.flight).filter(|it| it.ordering == OrderingClass::Either)?;
        let group = flight.parts[part.part].group;
        self.note_stepped_down(group, dot);
        Some((group, dot))
    }

    /// Records such a write of any worker, unless it is known to be resolved.
    pub fn note_stepped_down(&mut self, group: GroupId, dot: Dot) {
        if !self.watermarks.cover(&[dot].into_iter().collect()) {
            self.stepped_down.note(group, dot);
        }
    }

    /// Handles a replica's reply to a weak write. `session` is the writer's session after the
    /// write, and is empty for an eventual write. BEHIND means that the replica did not accept the
    /// write.
    pub fn handle_tentative_reply(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        id: u64,
        outcome: Outcome,
        session: &Session,
        dot: Option<Dot>,
    ) {
        if incarnation != self.incarnation {
            return;
        }
        if matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Behind) {
            // The request may have another ladder step.
            if let Some((part, group, again)) = self.tentative.found_behind(from, id) {
                self.record_retry(part, group, id, again);
            }
            return;
        }
        let Some(asked @ WeakWrite { part, .. }) = self.tentative.answered(id) else { return };
        let (is_tentative, dot) = (dot.is_some(), dot.filter(|dot| dot.number != NOTHING_LOGGED));
        if let Some(dot) = dot {
            self.weak_write_accepted(&asked, dot);
        }
        let Some(outcome) = self.finish_short_eventual(part.flight, outcome, dot) else { return };
        if let Some(flight) = self.in_flight.get_mut(&part.flight) {
            let observed = &mut flight.observed;
            observed.session.join(session);
            if is_tentative {
                observed.state = State::Tentative;
            }
            if let Some(own) = dot {
                observed.dot = dot;
                if let Some(connection) = self.connections.get_mut(&flight.connection) {
                    connection.written.tentative(flight.parts[part.part].group, own);
                }
            }
        }
        self.part_done(part, outcome);
    }

    /// Handles a node's rejection of a forwarded write or read.
    pub fn not_taken(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        what: RejectedRequest,
        rejection: &Rejection<'_>,
        routing: &Routing,
    ) {
        let Rejection { from, now, why, outbox } = *rejection;
        if incarnation != self.incarnation {
            return;
        }
        let hopeless = match (why, what) {
            (RejectReason::Behind, RejectedRequest::Read(id)) => {
                self.reads.refused(from, id, routing, outbox).filter(|part| self.may_give_up(*part))
            }
            (RejectReason::Behind, RejectedRequest::Tentative(id)) => {
                self.tentative.refused(from, id, routing, outbox)
            }
            _ => None,
        };
        if let Some(part) = hopeless {
            self.promote(part.flight);
            return self.give_up(part, now);
        }
        match what {
            RejectedRequest::Read(id) => self.reads.rejected(from, id, now),
            RejectedRequest::Tentative(id) => {
                if let Some((part, group, again)) = self.tentative.rejected(from, id, now) {
                    self.record_retry(part, group, id, again);
                }
            }
            RejectedRequest::Write(number) => {
                if let Some(channel) = self.channels.get_mut(&group) {
                    channel.rejected(number, rejection);
                    self.unsent.insert(group);
                }
            }
        }
    }

    /// Records the new number of a rejected weak write. Fails the write if other writes of its
    /// connection were already sent, because a retry would reorder them.
    fn record_retry(&mut self, part: PartId, group: GroupId, number: u64, again: u64) {
        self.promote(part.flight);
        let Some(flight) = self.in_flight.get_mut(&part.flight) else { return impossible() };
        flight.parts[part.part].what = PartOperation::Tentative(again);
        let connection = self.connections.get_mut(&flight.connection);
        if connection.is_some_and(|connection| connection.is_overtaken(group, number, again)) {
            self.tentative.answered(again);
            self.part_done(part, Outcome::Failed(overtaken()));
        }
    }

    /// Lets this node's later weak writes follow the state behind a reply. They follow that of the
    /// local replica anyway.
    #[inline]
    pub(super) fn hear(&mut self, group: GroupId, certificate: &Certificate) {
        if certificate.served_by != self.me.node() && !self.planted.is(Planted::RepliesNotHeard) {
            self.heard.share(group, certificate.as_of);
        }
    }

    pub(crate) fn part_done(&mut self, id: PartId, outcome: Outcome) {
        if let (Some(flight), Outcome::Done { certificate, .. }) = (self.in_flight.get(&id.flight), &outcome)
            && flight.parts[id.part].group != SEQUENCER_CHANNEL
        {
            self.hear(flight.parts[id.part].group, certificate);
        }
        let Some(flight) = self.in_flight.get_mut(&id.flight) else { return impossible() };
        let part = &mut flight.parts[id.part];
        if part.outcome.is_some() {
            return;
        }
        let (group, as_of) = (part.group, as_of(&outcome));
        (part.outcome, part.early) = (Some(outcome), None);
        flight.missing -= 1;
        let (is_last, connection) = (flight.missing == 0, flight.connection);
        let may_continue = flight.atomic_read.is_some() || !flight.later.is_empty();
        if flight.ordering == OrderingClass::Read && flight.atomic_read.is_none() {
            self.advance_read_queue(connection, group, id, as_of);
        }
        let continues =
            |this: &mut Coordinator| this.continue_scan(id.flight) || this.repeat_atomic_read(id.flight);
        if is_last && !(may_continue && continues(self)) {
            self.finish(id.flight);
        }
    }

    /// Completes a request whose parts all have an outcome, or holds it until the observed dots fit
    /// in its session.
    pub(crate) fn finish(&mut self, id: u64) {
        let limit = self.fold_limit_of(id);
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        self.deadlines.remove(&(flight.timer, id));
        let level = flight.ladder_position.level();
        let connection = self.connections.get_mut(&flight.connection);
        let mut connection_session =
            connection.filter(|_| !flight.has_own_session).map(|connection| &mut connection.session);
        let before = connection_session.as_deref().unwrap_or(&flight.session);
        let mut session = flight.session_after(before);
        self.watermarks.fold_session_until(&mut session, limit);
        if session.is_too_wide() {
            self.watermarks.fold_session(&mut session);
        }
        if session.is_too_wide() {
            self.deadlines.insert((flight.wait_until(flight.deadline, self.excused), id));
            reached(Mark::SessionTooWide);
            self.too_wide.insert(id);
            return self.limit_wait_of(id, self.now.mono);
        }
        // The position of a sequential read depends on what it observed, not on watermarks that
        // arrived in the meantime.
        let place = flight.session_after(&flight.session).hlc;
        // A linearizable step may have replaced dots by a time that the connection has not seen.
        if level == Level::Sequential {
            session.see(place);
        }
        if let Some(kept) = &mut connection_session {
            (**kept).clone_from(&session);
        }
        let Some(mut flight) = self.in_flight.swap_remove(&id) else { return impossible() };
        let mut outcomes = Vec::with_capacity(flight.parts.len());
        let mut connection = self.connections.get_mut(&flight.connection);
        let (mut writes, mut commits) = (false, std::mem::take(&mut flight.observed.commits));
        let is_batched = flight.parts.first().is_some_and(|part| part.group == SEQUENCER_CHANNEL);
        for part in flight.parts {
            writes |= !part.is_read();
            if self.reports_commits && !is_batched && matches!(part.what, PartOperation::Write(_)) {
                commits.extend(part.outcome.as_ref().and_then(as_of).map(|at| (part.group, at)));
            }
            if let Some(connection) = connection.as_deref_mut() {
                self.ready_reads.extend(connection.end(part.group, part.ordering(flight.ordering)));
            }
            outcomes.push(part.outcome.expect("all parts are done"));
        }
        if let Some(connection) = connection {
            self.ready_reads
                .extend(flight.later.iter().filter_map(|part| connection.end(part.group, flight.ordering)));
            if let OrderingClass::Sequenced(kind) = flight.ordering {
                connection.sequenced.end(kind);
            }
        }
        let mut outcome = plan::gather(flight.gather, writes, outcomes);
        if let Outcome::Failed(failure) = &mut outcome {
            self.explain(failure, &flight.session);
        }
        let script_reads = match &flight.body {
            Body::Whole(body) if flight.lists_reads => Some(Box::new(read_lists::take(body, &mut outcome))),
            _ => None,
        };
        if let (Some(scripts), Outcome::Done { .. }) = (flight.scripts, &outcome) {
            self.homes.observe(scripts, true);
        }
        if let (Outcome::Done { certificate, .. }, false, Level::Sequential) = (&mut outcome, writes, level) {
            certificate.as_of = place;
        }
        let Observed { session: mut observed, state, dot, age_ms, mut lookups, batched_keys, .. } =
            flight.observed;
        if let (true, Outcome::Done { reply, .. }) = (flight.returns_old_value, &outcome)
            && !reply.is_error()
        {
            lookups.add(*reply != Reply::Nil);
        }
        self.lookups.join(lookups);
        self.watermarks.fold_session(&mut observed);
        if let Some(dot) = dot {
            // For its own origin, the write depends only on the session's earlier dot.
            observed.dots.retain(|seen| seen.origin != dot.origin);
            observed.dots.add(Dot { number: flight.session.dots.of(dot.origin), ..dot });
        }
        let token = flight.wants_token.then(|| self.key.seal(&session));
        let dots = observed.dots;
        self.answered(ClientReply {
            connection: flight.connection,
            request: flight.request,
            outcome,
            achieved: Achieved {
                level,
                state,
                dot,
                dots,
                age_ms,
                token,
                commits,
                is_batched,
                batched_keys: batched_keys.into(),
                script_reads,
            },
        });
    }

    /// Fails a request whose observed dots still do not fit in its session at the deadline. A read
    /// can be retried. A write was applied or accepted, but success must not be reported without
    /// the matching session, so its outcome is unknown.
    pub(crate) fn fail_oversized_session(&mut self, id: u64) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        self.too_wide.remove(&id);
        flight.observed = Observed::default();
        let level = flight.ladder_position.level();
        for part in &mut flight.parts {
            let failure = match part.what {
                PartOperation::Read { .. } if level < Level::Linearizable => behind(),
                PartOperation::Read { .. } | PartOperation::Placed(_) => no_quorum(),
                PartOperation::Write(_) | PartOperation::Tentative(_) => Failure::unknown(),
            };
            part.outcome = Some(Outcome::Failed(failure));
        }
        self.finish(id);
    }

    /// Returns the completed replies and starts the requests that were queued behind them.
    pub fn take_replies(&mut self, now: Mono, routing: &Routing) -> std::vec::Drain<'_, ClientReply> {
        // A request that starts here can complete immediately and extend the list.
        let mut next = 0;
        while let Some(answer) = self.answers.get(next) {
            next += 1;
            if let (Outcome::Done { .. }, Some(connection)) =
                (&answer.outcome, self.connections.get_mut(&answer.connection))
            {
                connection.served = (now, self.excused);
                connection.returned.iter_mut().for_each(|returned| returned.note_success());
            }
            self.advance(answer.connection, now, routing);
        }
        self.answers.drain(..)
    }
}

/// The timestamp of the state that a reply reflects. `None` for a failure.
fn as_of(outcome: &Outcome) -> Option<Timestamp> {
    match outcome {
        Outcome::Done { certificate, .. } => Some(certificate.as_of),
        Outcome::Failed(_) => None,
    }
}
