//! Queued requests: each waits for earlier requests of its connection and for its session.
//!
//! A request that must wait for weak writes (`readiness`) does so here, with all later requests of
//! its connection.
//!
//! A blocking command consists of several sub-requests (`blocking`). Each waits for its session in
//! the same way, so it depends on what the previous one observed.
//!
//! All requests wait while the cluster is below the oldest protocol version of this build. That
//! ends as soon as the metadata group has a quorum.
//!
//! Invariant: the coordinator examines only the first queued request of a connection.

use crate::connections::{Connection, OrderingClass, QueuedRequest};
use crate::in_flight::{LadderPosition, unsupported_level};
use crate::pipelining::{self, SequencedKind};
use crate::plan::{self, Gather, Operation};
use crate::precedence::UnaskedWait;
use crate::readiness::{Gate, Readiness, session_of};
use crate::request_plan::RequestPlan;
use crate::script_order::ScriptOrder;
use crate::transactions::cross_shard;
use crate::transactions::homes::{Circumstances, ScriptHash};
use crate::write_channel::{WriteChannel, channel_full};
use crate::{ClientReply, Coordinator, invalid};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::command::{Command, InSession, Request};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, NodeId, RequestId};
use proto::level::Level;
use proto::outcome::Outcome;
use proto::session::Session;
use proto::tentative::{Dots, Watermark};
use proto::time::Mono;
use worker::deadline::Deadline;
use worker::outcomes::no_quorum;
use worker::watermarks::Watermarks;

/// A sub-request of a request that has started.
#[derive(Debug)]
pub(crate) struct RequestPart {
    pub(crate) connection: ConnectionId,
    pub(crate) request: RequestId,
    pub(crate) body: Request,
    /// The parent's session. Used unless the request runs in the connection's session.
    pub(crate) session: Session,
    pub(crate) until: Deadline,
    pub(crate) wait: UnaskedWait,
}

impl Coordinator {
    /// Starts a sub-request, or holds it while it must wait for weak writes.
    pub(super) fn start_part(&mut self, mut part: RequestPart, now: Mono, routing: &Routing) {
        let planned = plan_request(self.me.node(), self.seed, &part.body, routing);
        let mut planned = match planned {
            Ok(planned) => planned,
            Err(failure) => return self.reject_part(&part, failure),
        };
        planned.ladder_position.lasts_until(part.until);
        let due = part.until.due(self.excused);
        planned.until = planned.ladder_position.next(now, self.excused);
        let connection = self.connections.entry(part.connection).or_default();
        let of_connection = part.body.session == InSession::Connection;
        let session = if of_connection { &mut connection.session } else { &mut part.session };
        self.watermarks.fold_session(session);
        // A watch only checks its rights here.
        if !self.watching.has(part.connection) {
            let (watermarks, precedence, planted) = (&self.watermarks, &mut self.precedence, self.planted);
            std::mem::swap(&mut planned.wait, &mut part.wait);
            Gate { now, excused: self.excused, routing, watermarks, precedence, planted }.examine(
                &mut planned,
                session,
                (now, &mut None),
                due,
            );
            std::mem::swap(&mut planned.wait, &mut part.wait);
        }
        let session = session.clone();
        if let Some(failure) = planned.blocker.take() {
            match now >= due || self.waits_in_vain(&part.body, &session) {
                true => self.reject_part(&part, failure),
                false => self.parts_waiting.push(part),
            }
            return;
        }
        let RequestPart { connection, request, body, .. } = part;
        let waited = QueuedRequest {
            request,
            body,
            arrived: now,
            excused: self.excused,
            timeout: due - now,
            retry: None,
        };
        self.start(connection, waited, planned, session, now, routing);
    }

    fn reject_part(&mut self, part: &RequestPart, mut failure: Failure) {
        let of_connection = self.connections.get(&part.connection).map(|connection| &connection.session);
        let of_connection = of_connection.filter(|_| part.body.session == InSession::Connection);
        self.explain(&mut failure, of_connection.unwrap_or(&part.session));
        self.answered(ClientReply::at_once(part.connection, part.request, Outcome::Failed(failure)));
    }

    /// Retries the sub-requests that wait for their sessions.
    fn check_waiting_parts(&mut self, now: Mono, routing: &Routing) {
        for part in std::mem::take(&mut self.parts_waiting) {
            let (connection, request) = (part.connection, part.request);
            if self.blocked.of(connection, request).is_some() {
                self.start_part(part, now, routing);
            }
        }
    }

    /// Handles a new watermark and resumes the requests that waited for it.
    pub fn folded(&mut self, watermark: Watermark, now: Mono, routing: &Routing) {
        if !self.watermarks.learn(watermark) {
            return;
        }
        self.resolve_own_writes(&watermark);
        self.reads.folded(&watermark);
        self.stepped_down.folded(&watermark);
        self.recount_waits(routing);
        for flight in std::mem::take(&mut self.too_wide) {
            self.finish(flight);
        }
        self.resume_waiting(now, routing);
    }

    /// Examines the requests that wait for weak writes.
    pub(super) fn resume_waiting(&mut self, now: Mono, routing: &Routing) {
        self.check_waiting_parts(now, routing);
        let waiting: Vec<ConnectionId> = self.wakes.iter().map(|(_, id)| *id).collect();
        for id in waiting {
            self.advance(id, now, routing);
        }
    }

    /// Holds all requests, or starts those that were held.
    pub fn await_protocol(&mut self, is_awaited: bool, now: Mono, routing: &Routing) {
        if std::mem::replace(&mut self.awaits_protocol, is_awaited) && !is_awaited {
            for planned in self.connections.values_mut().filter_map(|connection| connection.planned.as_mut())
            {
                planned.blocker = None;
            }
            for id in self.connections.keys().copied().collect::<Vec<_>>() {
                self.advance(id, now, routing);
            }
        }
    }

    /// Whether no request of this connection may start now.
    pub(super) fn is_held(&self, id: ConnectionId) -> bool {
        self.awaits_protocol || self.is_blocked(id)
    }

    /// Whether a request in progress blocks all later requests of this connection.
    fn is_blocked(&self, id: ConnectionId) -> bool {
        self.blocked.has(id) || self.watching.has(id)
    }

    /// The session time of a connection, if a read of this group can start without waiting.
    pub fn time_if_free(&self, id: ConnectionId, group: GroupId) -> Option<Timestamp> {
        match self.connections.get(&id) {
            _ if self.is_held(id) => None,
            None => Some(Timestamp::ZERO),
            Some(known) => {
                (known.is_free_at(group) && known.session.dots.is_empty()).then_some(known.session.hlc)
            }
        }
    }

    /// Starts the queued requests of a connection that are ready.
    pub(crate) fn advance(&mut self, id: ConnectionId, now: Mono, routing: &Routing) {
        if self.returns.holds_requests_of(id) && !self.release_held(id, now, routing) {
            return;
        }
        let limit = self.fold_limit();
        loop {
            if self.is_blocked(id) {
                return;
            }
            let Some(connection) = self.connections.get_mut(&id) else { return };
            let (Some(QueuedRequest { body, timeout, retry, .. }), Some(deadline)) =
                (connection.waiting.front(), connection.first_deadline())
            else {
                connection.returned = None;
                if connection.is_forgettable() {
                    self.connections.swap_remove(&id);
                }
                return;
            };
            let due = deadline.due(self.excused);
            let is_late = now >= due;
            if let Some(failure) =
                connection.returned.as_ref().and_then(|it| it.failure_if_late(due - now, *timeout))
            {
                self.reject_first(id, failure);
                continue;
            }
            let planned = match connection.planned.take() {
                Some(planned) => Ok(planned),
                None => plan_request(self.me.node(), self.seed, body, routing).map(|mut planned| {
                    if cross_shard::request_in(&planned.operations).is_some() {
                        self.hot_keys.record(&body.command, now);
                    }
                    if let Some((position, until)) = retry.as_ref().and_then(|retry| retry.ladder.clone()) {
                        (planned.ladder_position, planned.until) = (position, Some(until));
                    }
                    planned
                }),
            };
            let mut planned = match planned {
                Ok(planned) if is_late => {
                    self.reject_first(id, planned.blocker.unwrap_or_else(no_quorum));
                    continue;
                }
                Ok(planned) if self.awaits_protocol => {
                    // `check_queued` returns to this request at its deadline.
                    connection.planned =
                        Some(RequestPlan { blocker: Some(protocol_not_enabled()), ..planned });
                    return;
                }
                Ok(planned) => planned,
                Err(failure) => {
                    self.reject_first(id, failure);
                    continue;
                }
            };
            if connection.is_window_full() {
                connection.planned = Some(planned);
                return;
            }
            planned.ladder_position.lasts_until(deadline);
            if planned.ordering == OrderingClass::Strong && connection.has_queued_reads() {
                self.place_reads(id, &planned.operations);
            }
            let Some(connection) = self.connections.get_mut(&id) else { return };
            if let Some(scripts) = planned.scripts {
                let queued = &connection.waiting[0];
                let is_contended = self.hot_keys.are_used_by(&queued.body.command, now);
                let is_sequencer_available = self.is_sequencer_available;
                self.homes.route(
                    queued,
                    &mut planned,
                    scripts,
                    Circumstances { is_sequencer_available, is_contended },
                );
            }
            let is_in_order =
                pipelining::may_start(connection, &mut planned, self.is_sequencer_available, self.planted);
            let command = &connection.waiting[0].body.command;
            let may_begin = match command {
                _ if !is_in_order => false,
                // The token must contain everything before it.
                Command::SessionToken
                | Command::Changes(_)
                | Command::Blocking(_)
                | Command::ToSubscribers(_) => connection.is_quiet(),
                Command::Wait { .. } => connection.is_quiet() && connection.wait.is_none(),
                _ if matches!(planned.ordering, OrderingClass::Sequenced(_)) => true,
                _ => connection.may_begin(&planned.operations, planned.ordering),
            };
            if !may_begin {
                // `check_queued` returns to this request at its deadline.
                connection.planned = Some(planned);
                return;
            }
            if let Some(group) = channel_of(&planned)
                && self.channels.get(&group).is_some_and(WriteChannel::pushes_back)
            {
                connection.planned = Some(RequestPlan { blocker: Some(channel_full()), ..planned });
                return self.stalled.add(id, group);
            }
            if planned.ordering == OrderingClass::Strong && self.planted.is(Planted::OtherShardsDotsForgotten)
            {
                connection.session.dots = Dots::NONE;
            }
            if planned.ordering == OrderingClass::Strong
                && planned.unfolded.is_none()
                && self.planted.is(Planted::FoldAfterProposal)
            {
                let body = &connection.waiting[0].body;
                planned.unfolded =
                    session_of(body, &connection.session, (&Watermarks::default(), None), &self.key).ok();
            }
            let (watermarks, precedence, planted) = (&self.watermarks, &mut self.precedence, self.planted);
            let mut gate = Gate { now, excused: self.excused, routing, watermarks, precedence, planted };
            match gate.first_of(connection, &mut planned, (limit, &self.key), &mut self.step_downs) {
                Readiness::Rejected(failure) => self.reject_first(id, failure),
                Readiness::Waits(until) => {
                    reached(Mark::SessionAwaitsDecision);
                    let (wake, blocker) = (connection.wake, planned.blocker.clone());
                    connection.planned = Some(planned);
                    if let Some(failure) = blocker.filter(|_| self.first_waits_in_vain(id)) {
                        self.reject_first(id, failure);
                        continue;
                    }
                    if wake != Some(until) {
                        self.stop_waking(id);
                        self.wakes.insert((until, id));
                        self.connections.entry(id).or_default().wake = Some(until);
                    }
                    return;
                }
                Readiness::Ready(session) => {
                    let session = planned.unfolded.take().unwrap_or(session);
                    let waited = connection.waiting.pop_front().expect("the queue is not empty");
                    self.stop_waking(id);
                    self.start(id, waited, planned, session, now, routing);
                }
            }
        }
    }

    /// Whether the first queued request of a connection should not wait for its session.
    fn first_waits_in_vain(&self, id: ConnectionId) -> bool {
        let Some(connection) = self.connections.get(&id).filter(|_| !self.stranded.is_empty()) else {
            return false;
        };
        connection.waiting.front().is_some_and(|QueuedRequest { body, .. }| {
            let session = session_of(body, &connection.session, (&self.watermarks, None), &self.key);
            session.is_ok_and(|session| self.waits_in_vain(body, &session))
        })
    }

    pub(super) fn stop_waking(&mut self, id: ConnectionId) {
        if let Some(wake) = self.connections.get_mut(&id).and_then(|connection| connection.wake.take()) {
            self.wakes.remove(&(wake, id));
        }
    }

    /// Fails the first queued request of a connection without starting it.
    fn reject_first(&mut self, id: ConnectionId, mut failure: Failure) {
        self.stop_waking(id);
        let Some(connection) = self.connections.get_mut(&id) else { return impossible() };
        connection.planned = None;
        let Some(QueuedRequest { request, body, .. }) = connection.waiting.pop_front() else { return };
        if !self.stranded.is_empty()
            && let Ok(session) = session_of(&body, &connection.session, (&self.watermarks, None), &self.key)
        {
            self.explain(&mut failure, &session);
        }
        self.answers.push(ClientReply::at_once(id, request, Outcome::Failed(failure)));
    }

    /// Checks the queued requests whose ladder step or deadline has expired.
    pub(crate) fn check_queued(&mut self, now: Mono, routing: &Routing) {
        self.check_waiting_parts(now, routing);
        let is_late = |connection: &Connection| {
            let deadline = connection.first_deadline().map(|deadline| deadline.due(self.excused));
            deadline.into_iter().chain(connection.wake).any(|due| now >= due)
        };
        self.queuing.retain(|id, ()| self.connections.get(id).is_some_and(|it| !it.waiting.is_empty()));
        let mut late: Vec<(usize, ConnectionId)> = self
            .queuing
            .keys()
            .filter_map(|id| self.connections.get_full(id))
            .filter(|(_, id, connection)| {
                is_late(connection) || connection.wake.is_some() && self.first_waits_in_vain(**id)
            })
            .map(|(position, id, _)| (position, *id))
            .collect();
        late.sort_unstable();
        for (_, id) in late {
            // It may now wait for something else, and a past wake-up would keep the node busy.
            self.stop_waking(id);
            self.advance(id, now, routing);
        }
    }
}

/// The write channel of a request that has no other path.
fn channel_of(planned: &RequestPlan) -> Option<GroupId> {
    match (planned.ordering, &planned.operations[..]) {
        (
            OrderingClass::Strong | OrderingClass::Sequenced(SequencedKind::Steps | SequencedKind::Program),
            [(group, _)],
        ) => Some(*group),
        _ => None,
    }
}

/// The error for a request that was held until its deadline.
fn protocol_not_enabled() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "this node has not reached a quorum since the cluster was created or upgraded; nothing was applied: start a majority of the nodes, then retry",
    )
}

/// Plans a request before it starts.
fn plan_request(me: NodeId, seed: u64, body: &Request, routing: &Routing) -> Result<RequestPlan, Failure> {
    let (mut gather, mut operations) = plan::plan(&body.command, body.client.as_ref(), routing, seed)?;
    if let Some(shards) = &body.shards {
        operations.retain(|(group, _)| group.shard().is_some_and(|shard| shards.contains(&(shard.0 as u16))));
        if operations.is_empty() && matches!(gather, Gather::Scan { .. }) {
            gather = Gather::Concatenate;
        }
    }
    let only_reads = operations.iter().all(|(_, operation)| matches!(operation, Operation::Read(_)));
    let needs_all_keys = matches!(&body.command, Command::Across(across) if !across.reads_streams());
    // `atomic_reads` handles the reads that can be split.
    let spans_shards = operations.len() > 1
        && (!only_reads || needs_all_keys)
        && !matches!(body.command, Command::Blocking(_));
    let is_read = only_reads && !spans_shards;
    let ladder_position = LadderPosition::new(&body.ladder, &body.command, is_read, Deadline::fixed(Mono(0)))
        .ok_or_else(|| unsupported_level(&body.command, &body.ladder))?;
    let strongest = ladder_position.steps()[0].level;
    let weakest = ladder_position.steps().last().map_or(strongest, |step| step.level);
    if !is_read && weakest.is_weak() {
        let replicas = |group: &GroupId| routing.replicas(*group).len();
        let fewest = operations.iter().map(|(group, _)| replicas(group)).min().unwrap_or(1);
        if usize::from(body.acks.unwrap_or(1)) > fewest {
            return Err(invalid(format!(
                "ACKS exceeds the shard's replica count ({fewest}); nothing was applied: use ACKS {fewest} or less"
            )));
        }
    }
    let ordering = match (is_read, strongest, weakest) {
        (true, _, Level::Linearizable) => OrderingClass::Read,
        (true, ..) => OrderingClass::OrderedRead,
        (false, _, weakest) if !weakest.is_weak() => OrderingClass::Strong,
        (false, strongest, _) if !strongest.is_weak() => OrderingClass::Either,
        (false, ..) => {
            let is_here = |group: &GroupId| routing.replicas(*group).contains(&me);
            let keeps_order = ladder_position.steps().len() == 1
                && body.session == InSession::Connection
                // A write whose reply depends on the state may have to wait for its session. The
                // replica would then accept later writes first.
                && operations.iter().all(|(group, operation)| {
                    let may_wait = !matches!(operation, Operation::Write(write) if !write.reply_depends_on_state());
                    is_here(group) && (strongest == Level::Eventual || !may_wait)
                });
            OrderingClass::Weak(keeps_order.then_some(strongest))
        }
    };
    let scripts =
        cross_shard::request_in(&operations).is_none().then(|| ScriptHash::of(body, routing)).flatten();
    let mut planned = RequestPlan {
        scripts,
        script_order: ScriptOrder::Concurrent,
        is_passenger: false,
        gather,
        operations,
        ordering,
        ladder_position,
        until: None,
        blocker: None,
        wait: UnaskedWait::default(),
        unfolded: None,
    };
    let is_for_sequencer = cross_shard::request_in(&planned.operations).is_some();
    if is_for_sequencer || spans_shards && !strongest.is_weak() {
        let plan =
            (std::mem::replace(&mut planned.gather, Gather::Single), std::mem::take(&mut planned.operations));
        planned.send_to_sequencer(if is_for_sequencer {
            plan
        } else {
            cross_shard::of_plan(&body.command, plan)?
        });
    }
    Ok(planned)
}
