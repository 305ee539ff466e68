//! Queues returned requests again (`docs/internals/transactions.md`, *Returned requests*).
//!
//! A returned request goes back to its place in its connection's queue, and the connection *backs
//! off*: until nothing of it is in flight, and until the cause may have passed. Its requests are
//! then planned again. One starts, and each success allows one more in flight.
//!
//! A write that was returned because its reply has no room also waits for its turn in `deferrals`.
//! So does such a read or weak write, which stays in its transport.
//!
//! Invariant: the reads behind a returned write go back with it, because they would miss it.

use crate::Coordinator;
use crate::deferrals::Deferred;
use crate::life_cycle::attempt::{LegId, LegOperation};
use crate::life_cycle::ending::{Ending, Obstacle};
use crate::life_cycle::schedule::Clock;
use crate::life_cycle::{Reason, Record, RecordId, State, Wakeup};
use crate::precedence::PROBE;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId};
use proto::log::entry::EntryAction;
use proto::peer::sequencer::SEQUENCER_CHANNEL;
use proto::peer::{Awaited, Message};
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Achieved, Outcome};
use proto::request::returned::ReturnReason;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use std::time::Duration;
use worker::limits::MAX_WRITE_CHANNEL_WINDOW;
use worker::network::{MIN_REQUEST_TIMEOUT, Outbox};
use worker::outcomes::{failure_for, no_room_for_reply, plain};

/// The delay before a request for an unavailable shard is sent again.
const UNAVAILABLE_DELAY: Duration = Duration::from_millis(50);
/// The delay before a request for a locked key is sent again, unless the leader reports the key's
/// release earlier.
const LOCKED_DELAY: Duration = Duration::from_millis(300);

/// What a request keeps from its earlier attempts.
#[derive(Debug, Default)]
pub(crate) struct Retry {
    was_returned: bool,
    /// Whether the sequencer has returned it as busy.
    pub(crate) was_refused: bool,
    pub(crate) needs_sequencer: bool,
}

/// The state of a connection from a return until its queue is empty.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// The number of returned requests. While there are any, the first is parked as `Returned`.
    returned: usize,
    /// The latest reason other than `Follows`, until a request succeeds.
    cause: ReturnReason,
    retry_at: Mono,
    /// The shard whose `Message::Unlocked` ends the wait.
    locked_shard: Option<GroupId>,
    /// How many operations may be in flight.
    window: usize,
}

impl Backoff {
    /// Whether another request may start beside this many operations.
    pub(crate) fn admits(&self, in_flight: usize) -> bool {
        in_flight < self.window
    }

    pub(crate) fn note_success(&mut self) {
        self.window += 1;
        if self.returned == 0 {
            self.cause = ReturnReason::Follows;
        }
    }

    /// The error for a request that is not sent again, if it has less than an eighth of its time
    /// left. Its outcome would be unknown at its deadline.
    pub(super) fn failure_if_late(&self, record: &Record, clock: Clock) -> Option<Failure> {
        (self.has_obstacle() && clock.now >= record.schedule.last_share(8, clock))
            .then(|| failure_for(self.cause))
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
        self.cause = reason;
        self.window = 1;
        self.retry_at = self.retry_at.max(now + delay);
    }
}

impl Coordinator {
    /// Handles a failure in a write channel if it is a return. Returns whether it was one.
    #[cold]
    pub(crate) fn handle_return(&mut self, group: GroupId, number: u64, kind: ErrorKind) -> bool {
        let Some(channel) = self.channels.get_mut(group) else { return false };
        let record = channel.retryable(number).and_then(|waiter| self.requests.get_mut(waiter.record));
        let connection = record.as_ref().and_then(|record| self.connections.get(&record.connection));
        let is_alone = connection.is_some_and(|connection| connection.sequenced.len() <= 1);
        let reason = match kind {
            ErrorKind::Returned(returned) => returned.reason,
            // Without a series, a later request may have been executed.
            ErrorKind::NoQuorum if group == SEQUENCER_CHANNEL && is_alone => ReturnReason::Unavailable,
            _ => return false,
        };
        self.stats.returns[reason as usize] += 1;
        match (channel.returned(number, self.clock.now), record) {
            (Some((leg, action)), Some(record)) => {
                record.schedule.follow(channel);
                self.take_back(leg, action, reason);
            }
            (Some((leg, _)), None) => self.leg_done(leg, Outcome::Failed(failure_for(reason))),
            (None, _) => {}
        }
        true
    }

    /// Handles a request whose only leg has left its channel without effect.
    fn take_back(&mut self, leg: LegId, action: EntryAction, reason: ReturnReason) {
        let Some(record) = self.requests.get_mut(leg.record) else { return impossible() };
        if !self.connections.contains_key(&record.connection) {
            self.leg_done(leg, Outcome::Failed(failure_for(reason)));
        } else if record.attempt.atomic_read.is_some() {
            self.read_directly_again(leg.record);
        } else {
            self.decide(leg.record, Ending::NotApplied(Obstacle::Returned(reason, action)));
        }
    }

    /// Queues a returned request again.
    pub(super) fn back_off(&mut self, id: RecordId, reason: ReturnReason) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Some(connection) = self.connections.get_mut(&record.connection) else { return impossible() };
        record.waits.note_return(reason);
        let group = record.attempt.legs[0].group;
        let retry = &mut record.retry;
        retry.was_returned = true;
        retry.was_refused |= group == SEQUENCER_CHANNEL && reason == ReturnReason::Busy;
        retry.needs_sequencer |= reason == ReturnReason::NeedsSequencer;
        if retry.needs_sequencer
            && let Some(scripts) = record.plan.scripts
        {
            self.script_paths.note_leaving(scripts);
        }
        let reads = if self.planted.is(Planted::ReadPassesReturnedWrite) {
            Vec::new()
        } else {
            connection.take_queued_reads(group)
        };
        let unlimited = || Box::new(Backoff { window: MAX_WRITE_CHANNEL_WINDOW, ..Backoff::default() });
        let backoff = connection.backoff.get_or_insert_with(unlimited);
        backoff.note(reason, group, self.clock.now);
        backoff.retry_at = record.schedule.next_step_at().into_iter().fold(backoff.retry_at, Mono::min);
        backoff.returned += 1 + reads.len();
        self.wakeups.push_back(Wakeup::Queue(record.connection));
        self.queue_again(id);
        for read in reads {
            reached(Mark::ReadTakenBack);
            self.withdraw(read.record);
            self.queue_again(read.record);
        }
    }

    /// Puts a request in flight back at its place in the queue, and parks the first of that queue.
    fn queue_again(&mut self, id: RecordId) {
        let attempt = self.take_attempt(id);
        debug_assert_eq!(attempt.legs.len(), 1, "a request is queued again although some legs are done");
        let Some(record) = self.requests.peek(id) else { return impossible() };
        let queue = &mut self.connections.entry(record.connection).or_default().queue;
        let at = if record.parent.is_some() { 0 } else { queue.partition_point(|other| *other < id) };
        for changed in queue.front().copied().into_iter().chain([id]) {
            if let Some(record) = self.requests.get_mut(changed) {
                record.schedule.rewind(record.retry.was_returned);
            }
            self.requests.set_state(changed, State::Queued);
        }
        queue.insert(at, id);
        self.requests.set_state(queue[0], State::Parked(Reason::Returned));
    }

    /// Ends the backoff for which this request is parked, if that is due.
    #[cold]
    pub(super) fn end_backoff(&mut self, id: RecordId) {
        let Some(record) = self.requests.peek(id) else { return impossible() };
        let Some(connection) = self.connections.get_mut(&record.connection).filter(|it| it.is_quiet()) else {
            return;
        };
        let Some(backoff) = &mut connection.backoff else { return impossible() };
        // It fails early, so that the requests behind it can still run.
        let makes_way = connection.queue.len() > 1 || backoff.cause == ReturnReason::Busy;
        let gives_up_at = record.schedule.last_share(if makes_way { 4 } else { 8 }, self.clock);
        let lacks_room = self.deferrals.is_waiting(Deferred { record: id, read: None });
        let retry_at =
            if lacks_room { record.schedule.next_step_at().unwrap_or(gives_up_at) } else { backoff.retry_at };
        let ends = if backoff.has_obstacle() { gives_up_at.min(retry_at) } else { retry_at };
        if self.clock.now < ends {
            return self.requests.wake_by(id, ends);
        }
        backoff.returned = 0;
        backoff.locked_shard = None;
        if backoff.has_obstacle() && self.clock.now >= gives_up_at {
            let failure = if lacks_room { no_room_for_reply() } else { failure_for(backoff.cause) };
            self.decide(id, Ending::NotApplied(Obstacle::Rejected(failure)));
        } else if record.parent.is_some_and(|parent| self.has_stopped_waiting(parent)) {
            // It could take an element that was pushed after its client had gone.
            self.reply(id, plain(Reply::NilArray), Achieved::default());
        } else {
            self.requests.set_state(id, State::Queued);
        }
    }

    /// Handles a node's notice that it has no room for a reply of this size.
    pub fn deferred(&mut self, from: NodeId, incarnation: Incarnation, request: Awaited, bytes: usize) {
        if incarnation != self.incarnation {
            return;
        }
        if let Awaited::Read(id) = request {
            self.unbundle(id);
        }
        let Some(deferred) = self.as_deferred(request) else { return };
        let Some(record) = self.requests.get_mut(deferred.record) else { return };
        record.schedule.allow_for_transfer(self.clock);
        if let Some(id) = deferred.read {
            reached(Mark::ReadDeferred);
            self.reads.postpone(id, record.schedule.step_deadline(), self.clock.now);
        }
        if let Awaited::Tentative(id) = request {
            let Some((leg, group, again)) = self.tentative.deferred(from, id) else { return };
            self.record_retry(leg, group, id, again);
        }
        self.deferrals.add(from, deferred, bytes, self.clock.now);
    }

    /// A request as `deferrals` knows it, if a client waits for its reply.
    pub(crate) fn as_deferred(&self, request: Awaited) -> Option<Deferred> {
        let leg = self.waiter_of(request).filter(|leg| *leg != PROBE)?;
        let read = if let Awaited::Read(id) = request { Some(id) } else { None };
        Some(Deferred { record: leg.record, read })
    }

    /// Whether the large reply to a read may arrive while the worker's clients have this room.
    pub fn has_room_for_read(&self, id: u64, free_bytes: usize) -> bool {
        self.deferrals.room_left(free_bytes) > 0
            || self.as_deferred(Awaited::Read(id)).is_some_and(|it| self.deferrals.is_released(it))
    }

    /// Whether any request is deferred.
    #[inline]
    pub fn has_deferred(&self) -> bool {
        !self.deferrals.is_empty()
    }

    /// Whether the next `send` would repeat a deferred request, with this room.
    #[inline]
    pub fn can_release_deferred(&self, free_bytes: usize) -> bool {
        self.has_deferred() && self.deferrals.can_release(free_bytes, self.clock.now)
    }

    /// The connections of the deferred requests that wait, and of these others.
    pub fn connections_without_room(&self, others: impl Iterator<Item = Awaited>) -> BTreeSet<ConnectionId> {
        let all = self.deferrals.waiting().chain(others.filter_map(|it| self.as_deferred(it)));
        all.filter_map(|it| Some(self.requests.peek(it.record)?.connection)).collect()
    }

    /// Repeats the deferred requests whose turn has come.
    #[cold]
    pub(crate) fn release_deferred(&mut self, free_bytes: usize) {
        while let Some(deferred) = self.deferrals.release(free_bytes, self.clock.now) {
            if !self.repeat(deferred) {
                self.deferrals.remove(deferred);
            }
        }
    }

    /// Lets a deferred request be sent again. Returns false if it has ended.
    fn repeat(&mut self, Deferred { record, read }: Deferred) -> bool {
        if let Some(id) = read {
            return self.reads.repeat(id);
        }
        let Some(record) = self.requests.peek(record) else { return false };
        for leg in &record.attempt.legs {
            if let LegOperation::Tentative(id) = leg.what {
                self.tentative.resume(id, record.schedule.step_deadline());
            }
        }
        self.wakeups.push_back(Wakeup::Queue(record.connection));
        true
    }

    /// Gives the waiting requests time, and forgets those that have ended. Called once per tick.
    pub fn tick_deferred(&mut self, outbox: &Outbox) {
        self.deferrals.end_holds(|record| self.requests.peek(record).is_none());
        if self.deferrals.is_empty() {
            return;
        }
        let now = self.clock.now;
        let has_ended = |it: &Deferred| match it.read {
            Some(id) => self.reads.leg_of(id).is_none(),
            None => self.requests.peek(it.record).is_none(),
        };
        for ended in self.deferrals.all().filter(has_ended).collect::<Vec<_>>() {
            self.deferrals.remove(ended);
        }
        let is_held_up = |node| outbox.is_held_up(node, MIN_REQUEST_TIMEOUT, now);
        for stranded in self.deferrals.take_stranded(is_held_up, now) {
            self.repeat(stranded);
        }
        let mut connections = BTreeSet::new();
        for Deferred { record, read } in self.deferrals.waiting() {
            let Some(record) = self.requests.get_mut(record) else { continue };
            record.schedule.allow_for_transfer(self.clock);
            connections.insert(record.connection);
            if let Some(id) = read {
                self.reads.postpone(id, record.schedule.step_deadline(), now);
            }
        }
        self.allow_for_transfers(&connections);
    }

    fn backoffs(&self) -> impl Iterator<Item = &Backoff> {
        let parked = self.requests.parked(Reason::Returned..=Reason::Returned);
        parked.filter_map(|(_, record)| self.connections.get(&record.connection)?.backoff.as_deref())
    }

    /// How many returned requests wait for the end of a backoff.
    pub fn returned_requests(&self) -> usize {
        self.backoffs().map(|backoff| backoff.returned).sum()
    }

    /// Handles a leader's notice that the locks for which it has returned writes are released.
    pub fn keys_unlocked(&mut self, leader: NodeId, group: GroupId) {
        for (_, record) in self.requests.parked(Reason::Returned..=Reason::Returned) {
            let backoff = self.connections.get_mut(&record.connection).and_then(|it| it.backoff.as_mut());
            if let Some(backoff) = backoff.filter(|it| it.locked_shard == Some(group)) {
                backoff.retry_at = Mono::default();
                backoff.window = MAX_WRITE_CHANNEL_WINDOW;
                self.wakeups.push_back(Wakeup::Queue(record.connection));
            }
        }
        self.channels.unlocked.retain(|(other, _)| *other != group);
        self.channels.unlocked.push((group, leader));
    }

    /// Confirms the notices whose writes have all been sent again.
    #[inline]
    pub(crate) fn confirm_resent(&mut self, outbox: &mut Outbox) {
        if self.channels.unlocked.is_empty() {
            return;
        }
        let awaiting: BTreeSet<GroupId> = self.backoffs().filter_map(|it| it.locked_shard).collect();
        for (group, leader) in self.channels.unlocked.extract_if(.., |(group, _)| !awaiting.contains(group)) {
            outbox.send(leader, Message::Resent { group });
        }
    }

    /// Takes back what a connection has not yet sent to the sequencer, if any of it is optionally
    /// sequenced.
    pub(crate) fn avoid_sequencer(&mut self) {
        let Some(channel) = self.channels.get(SEQUENCER_CHANNEL) else { return };
        let unsent = || channel.never_sent().filter_map(|leg| Some((leg, self.requests.peek(leg.record)?)));
        let optional = unsent().filter(|(_, record)| record.plan.is_optionally_sequenced);
        let connections: BTreeSet<ConnectionId> = optional.map(|(_, record)| record.connection).collect();
        let affected = unsent().filter(|(_, record)| connections.contains(&record.connection));
        for leg in affected.map(|(leg, _)| leg).collect::<Vec<_>>() {
            if let Some(action) = self.withdraw(leg.record).pop() {
                self.take_back(leg, action, ReturnReason::Follows);
            }
        }
    }
}
