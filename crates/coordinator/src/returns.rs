//! Queues returned requests again (`docs/internals/transactions.md`, *Returned requests*).
//!
//! A returned request is *held* until nothing of its connection is in flight, and until its cause
//! may have passed. All held requests then go back to the head of the queue, in their order, and
//! are planned again. One starts, and each success allows one more in flight.
//!
//! Invariants: no request of a connection starts while one is held. The reads behind a returned
//! write are held with it, because they would miss it.

use crate::connections::{Connection, OrderingClass, QueuedRequest};
use crate::in_flight::{LadderPosition, PartOperation, RequestInFlight};
use crate::write_channel::PartId;
use crate::{ClientReply, Coordinator};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::error::{ErrorKind, Failure};
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::limits::MAX_DEADLINE_MS;
use proto::log_entry::EntryAction;
use proto::outcome::Outcome;
use proto::peer::Message;
use proto::returned::ReturnReason;
use proto::sequencer::SEQUENCER_CHANNEL;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;
use worker::deadline::Deadline;
use worker::limits::{DEFAULT_DEADLINE_MS, MAX_WRITE_CHANNEL_WINDOW};
use worker::outbox::Outbox;
use worker::outcomes::failure_for;

/// The delay before a request for an unavailable shard is sent again.
const UNAVAILABLE_DELAY: Duration = Duration::from_millis(50);
/// The same for a locked key, unless the leader reports its release earlier.
const LOCKED_DELAY: Duration = Duration::from_millis(300);

/// What a request keeps from its earlier attempts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retry {
    pub(super) needs_sequencer: bool,
    /// Whether it is a script that a later request to another shard has passed.
    pub(super) is_overtaken: bool,
    /// If it may still step down: its position on the ladder, and the end of that step.
    pub(super) ladder: Option<(LadderPosition, Deadline)>,
}

/// The state of a connection from a return until its queue is empty.
#[derive(Debug)]
pub(crate) struct ReturnedRequests {
    /// Each with the number that it had in flight. There are no more than were in flight.
    held: Vec<(u64, QueuedRequest)>,
    /// The latest reason other than `Follows`, until a request succeeds.
    cause: ReturnReason,
    retry_at: Mono,
    /// The shard whose `Message::Unlocked` ends the wait.
    locked_shard: Option<GroupId>,
    /// How many operations may be in flight.
    window: usize,
}

impl Default for ReturnedRequests {
    fn default() -> Self {
        let (cause, retry_at) = Default::default();
        ReturnedRequests {
            held: Vec::new(),
            cause,
            retry_at,
            locked_shard: None,
            window: MAX_WRITE_CHANNEL_WINDOW,
        }
    }
}

impl ReturnedRequests {
    pub(super) fn held(&self) -> impl Iterator<Item = &QueuedRequest> {
        self.held.iter().map(|(_, queued)| queued)
    }

    pub(super) fn held_mut(&mut self) -> impl Iterator<Item = &mut QueuedRequest> {
        self.held.iter_mut().map(|(_, queued)| queued)
    }

    /// Whether another request may start beside this many operations.
    pub(super) fn admits(&self, in_flight: usize) -> bool {
        in_flight < self.window
    }

    pub(super) fn note_success(&mut self) {
        self.window += 1;
        if self.held.is_empty() {
            self.cause = ReturnReason::Follows;
        }
    }

    /// The error for a request that is not sent again, if it has less than an eighth of its time
    /// left. Its outcome would be unknown at its deadline.
    pub(super) fn failure_if_late(&self, left: Duration, timeout: Duration) -> Option<Failure> {
        (self.has_obstacle() && left <= timeout / 8).then(|| failure_for(self.cause))
    }

    fn has_obstacle(&self) -> bool {
        matches!(self.cause, ReturnReason::Locked | ReturnReason::Unavailable | ReturnReason::Busy)
    }

    fn note(&mut self, reason: ReturnReason, group: GroupId, now: Mono) {
        let delay = match reason {
            ReturnReason::Follows => return,
            ReturnReason::Locked => {
                self.locked_shard = Some(group);
                LOCKED_DELAY
            }
            ReturnReason::Unavailable => UNAVAILABLE_DELAY,
            ReturnReason::NeedsSequencer | ReturnReason::Busy => Duration::ZERO,
        };
        (self.cause, self.window, self.retry_at) = (reason, 1, self.retry_at.max(now + delay));
    }
}

/// The coordinator's state about the returns of all connections.
#[derive(Debug, Default)]
pub struct Returns {
    /// The connections with held requests.
    holding: BTreeSet<ConnectionId>,
    /// Those that may be able to go on.
    ready: Vec<ConnectionId>,
    /// The leaders that wait for `Message::Resent`: at most one for each shard.
    owed: Vec<(GroupId, NodeId)>,
    /// In the order of `ReturnReason::ALL`.
    counts: [u64; ReturnReason::ALL.len()],
}

impl Returns {
    /// How many requests were returned, in the order of `ReturnReason::ALL`.
    pub fn counts(&self) -> [u64; ReturnReason::ALL.len()] {
        self.counts
    }

    #[inline]
    pub(super) fn holds_requests_of(&self, id: ConnectionId) -> bool {
        !self.holding.is_empty() && self.holding.contains(&id)
    }

    pub(super) fn close(&mut self, id: ConnectionId) {
        self.holding.remove(&id);
    }
}

/// The error for an overtaken script that needs the sequencer.
fn out_of_order() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "this script accessed an undeclared key in another shard after later commands of its pipeline had started; nothing was applied: retry it",
    )
}

impl Coordinator {
    /// Handles a failure in a write channel if it is a return. Returns whether it was one.
    #[cold]
    pub(super) fn handle_return(&mut self, group: GroupId, number: u64, kind: ErrorKind, now: Mono) -> bool {
        let Some(channel) = self.channels.get_mut(&group) else { return false };
        let waiter = channel.retryable(number);
        let reason = match kind {
            ErrorKind::Returned(record) => record.reason,
            // Without a series, a later request may have been executed.
            ErrorKind::NoQuorum
                if group == SEQUENCER_CHANNEL && waiter.is_some_and(|it| self.is_alone(it)) =>
            {
                ReturnReason::Unavailable
            }
            _ => return false,
        };
        self.returns.counts[reason as usize] += 1;
        waiter.into_iter().for_each(|waiter| self.promote(waiter.flight));
        let returned = self.channels.get_mut(&group).and_then(|channel| channel.returned(number, now));
        match returned {
            Some((part, action)) if waiter.is_some() => self.take_back(part, action, reason, now),
            Some((part, _)) => self.part_done(part, Outcome::Failed(failure_for(reason))),
            None => {}
        }
        true
    }

    /// Whether no other request of its connection is at the sequencer.
    fn is_alone(&self, part: PartId) -> bool {
        let connection = self.in_flight.get(&part.flight).and_then(|it| self.connections.get(&it.connection));
        connection.is_some_and(|connection| connection.sequenced.len() <= 1)
    }

    /// Handles a request whose only part has left its channel without effect.
    fn take_back(&mut self, part: PartId, action: EntryAction, reason: ReturnReason, now: Mono) {
        let Some(flight) = self.in_flight.get_mut(&part.flight) else { return impossible() };
        let Some(connection) = self.connections.get_mut(&flight.connection) else {
            return self.part_done(part, Outcome::Failed(failure_for(reason)));
        };
        if flight.atomic_read.is_some() {
            return self.read_directly_again(part.flight);
        }
        // A step that ends while its write is at a leader lasts until the deadline.
        let has_step_ended = flight.until == flight.deadline || now >= flight.until.due(self.excused);
        if flight.ladder_position.has_next() && has_step_ended && now < flight.deadline.due(self.excused) {
            self.deadlines.remove(&(flight.timer, part.flight));
            return self.begin_next_step(part.flight, vec![action], now);
        }
        let (id, group) = (flight.connection, flight.parts[part.part].group);
        let mut retry = flight.retry.take().unwrap_or_default();
        retry.is_overtaken |= flight.scripts.is_some() && connection.scripts.is_overtaken(group, part.flight);
        retry.needs_sequencer |= reason == ReturnReason::NeedsSequencer;
        retry.ladder =
            flight.ladder_position.has_next().then(|| (flight.ladder_position.clone(), flight.until));
        if let Some(scripts) = flight.scripts.filter(|_| retry.needs_sequencer) {
            self.homes.observe(scripts, false);
        }
        if retry.needs_sequencer && retry.is_overtaken {
            return self.part_done(part, Outcome::Failed(out_of_order()));
        }
        let reads = match self.planted.is(Planted::ReadPassesReturnedWrite) {
            true => Vec::new(),
            false => connection.take_queued_reads(group),
        };
        let returned = connection.returned.get_or_insert_default();
        returned.note(reason, group, now);
        returned.retry_at =
            retry.ladder.iter().fold(returned.retry_at, |at, (_, until)| at.min(until.due(self.excused)));
        self.hold(part.flight, action, retry);
        for read in reads {
            reached(Mark::ReadTakenBack);
            self.promote(read.flight);
            self.hold(read.flight, EntryAction::Nothing, Box::default());
        }
        self.returns.holding.insert(id);
        self.returns.ready.push(id);
    }

    /// Moves a request in flight to the held ones. `action` is what its channel had.
    fn hold(&mut self, id: u64, action: EntryAction, retry: Box<Retry>) {
        let Some(flight) = self.in_flight.swap_remove(&id) else { return impossible() };
        let deadline = self.due(&flight, flight.deadline);
        let RequestInFlight { connection, request, body, mut parts, ordering, timer, .. } = *flight;
        self.deadlines.remove(&(timer, id));
        let (Some(connection), Some(part)) = (self.connections.get_mut(&connection), parts.pop()) else {
            return impossible();
        };
        debug_assert!(parts.is_empty(), "a request is queued again although some parts are done");
        match ordering {
            OrderingClass::Sequenced(kind) => connection.sequenced.end(kind),
            _ => drop(connection.end(part.group, part.ordering(ordering))),
        }
        let action = match part.what {
            PartOperation::Read { read, id, .. } => {
                self.reads.forget(id);
                EntryAction::from_read(&read)
            }
            _ => action,
        };
        let body = body.into_request(action);
        let timeout =
            Duration::from_millis(body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS).min(MAX_DEADLINE_MS));
        let arrived = Mono(deadline.0.saturating_sub(timeout.as_nanos() as u64));
        let queued =
            QueuedRequest { request, body, arrived, excused: self.excused, timeout, retry: Some(retry) };
        connection.returned.get_or_insert_default().held.push((id, queued));
    }

    /// Queues the held requests of a connection again if that is due. Returns whether it has.
    #[cold]
    pub(super) fn release_held(&mut self, id: ConnectionId, now: Mono, routing: &Routing) -> bool {
        let Some(connection) = self.connections.get_mut(&id).filter(|it| it.is_quiet()) else { return false };
        let Connection { returned: Some(returned), waiting, served, .. } = &mut **connection else {
            return impossible();
        };
        returned.held.sort_unstable_by_key(|(flight, _)| *flight);
        let Some(first) = returned.held().next() else { return impossible() };
        let left = first.deadline(*served).due(self.excused) - now;
        // It fails early, so that the requests behind it can still run.
        let makes_way = returned.held.len() + waiting.len() > 1 || returned.cause == ReturnReason::Busy;
        let gives_up = returned.has_obstacle() && left <= first.timeout / if makes_way { 4 } else { 8 };
        if now < returned.retry_at && !gives_up {
            return false;
        }
        returned.locked_shard = None;
        let (failure, mut held) =
            (failure_for(returned.cause), std::mem::take(&mut returned.held).into_iter());
        self.returns.holding.remove(&id);
        if let Some((_, first)) = gives_up.then(|| held.next()).flatten() {
            self.answered(ClientReply::at_once(id, first.request, Outcome::Failed(failure)));
        }
        for (_, queued) in held.rev() {
            if self.blocked.of(id, queued.request).is_some() {
                self.repeat_attempt(id, queued, now, routing);
            } else if let Some(connection) = self.connections.get_mut(&id) {
                connection.planned = None;
                connection.waiting.push_front(queued);
                self.queuing.insert(id, ());
                self.stop_waking(id);
            }
        }
        true
    }

    /// How many requests are held.
    pub fn held_requests(&self) -> usize {
        let connections = self.returns.holding.iter().filter_map(|id| self.connections.get(id));
        connections.map(|connection| connection.held().count()).sum()
    }

    /// Lets all connections with held requests check them. Called at least once per tick.
    pub(super) fn check_held(&mut self) {
        self.returns.ready.extend(&self.returns.holding);
    }

    /// Starts the requests that were returned, or waited for room in a write channel. Returns
    /// whether there is anything new.
    #[inline]
    pub fn resume_connections(&mut self, now: Mono, routing: &Routing) -> bool {
        let has_resumed = !self.returns.ready.is_empty();
        while let Some(id) = self.returns.ready.pop() {
            self.advance(id, now, routing);
        }
        has_resumed | (!self.stalled.is_empty() && self.resume_stalled(now, routing))
    }

    /// Handles a leader's notice that the locks for which it has returned writes are released.
    pub fn keys_unlocked(&mut self, leader: NodeId, group: GroupId) {
        for id in &self.returns.holding {
            let returned = self.connections.get_mut(id).and_then(|it| it.returned.as_mut());
            if let Some(returned) = returned.filter(|it| it.locked_shard == Some(group)) {
                (returned.retry_at, returned.window) = (Mono::default(), MAX_WRITE_CHANNEL_WINDOW);
                self.returns.ready.push(*id);
            }
        }
        self.returns.owed.retain(|(other, _)| *other != group);
        self.returns.owed.push((group, leader));
    }

    /// Confirms the notices whose writes have all been sent again.
    #[inline]
    pub(super) fn confirm_resent(&mut self, outbox: &mut Outbox) {
        let Returns { holding, owed, .. } = &mut self.returns;
        if owed.is_empty() {
            return;
        }
        let returned = holding.iter().filter_map(|id| self.connections.get(id)?.returned.as_ref());
        let awaiting: BTreeSet<GroupId> = returned.filter_map(|it| it.locked_shard).collect();
        for (group, leader) in owed.extract_if(.., |(group, _)| !awaiting.contains(group)) {
            outbox.send(leader, Message::Resent { group });
        }
    }

    /// Records whether the home shard is available. If not, the unsent requests that go to the
    /// sequencer by choice are planned again. Called once per tick.
    pub fn follow_sequencer(&mut self, is_available: bool, now: Mono) {
        self.is_sequencer_available = is_available;
        let Some(channel) = self.channels.get(&SEQUENCER_CHANNEL).filter(|_| !is_available) else { return };
        let flight_of = |part: &PartId| self.in_flight.get(&part.flight);
        let passengers =
            channel.never_sent().filter_map(|(_, part)| flight_of(&part).filter(|it| it.is_passenger));
        let connections: BTreeSet<ConnectionId> = passengers.map(|flight| flight.connection).collect();
        let is_affected = |(_, part): &(u64, PartId)| {
            flight_of(part).is_some_and(|it| connections.contains(&it.connection))
        };
        for (number, part) in channel.never_sent().filter(is_affected).collect::<Vec<_>>() {
            if let Some(action) = self.channels.get_mut(&SEQUENCER_CHANNEL).and_then(|it| it.withdraw(number))
            {
                self.take_back(part, action, ReturnReason::Follows, now);
            }
        }
    }
}

#[cfg(debug_assertions)]
impl Coordinator {
    pub(super) fn check_returns(&self) {
        let holds =
            |connection: &Connection| connection.returned.as_ref().is_some_and(|it| !it.held.is_empty());
        let holding = self.connections.iter().filter(|(_, connection)| holds(connection));
        let holding: BTreeSet<ConnectionId> = holding.map(|(id, _)| *id).collect();
        assert_eq!(self.returns.holding, holding, "nothing will queue a held request again");
    }
}
