//! An attempt: the legs of a request at one ladder step, and the transports that carry them.
//!
//! Strong writes go through a `write_channel`, weak ones through `tentative`, and reads through
//! `reads`. Each leg gets one outcome, from `replies` or when it expires.
//!
//! Invariant: a leg without an outcome is in exactly one transport, or has a buffered reply.

use crate::atomic_reads::{AtomicRead, linearizable};
use crate::connections::OrderingClass;
use crate::deferrals::Deferred;
use crate::deferrals::MIN_HELD_BYTES;
use crate::life_cycle::ending::Ending;
use crate::life_cycle::{Record, RecordId, State, Wakeup};
use crate::plan::{Gather, Operation};
use crate::precedence::WaitLimit;
use crate::reads::ReadReply;
use crate::tentative::WeakWrite;
use crate::transactions::read_lists;
use crate::{Coordinator, scanning};
use instruments::impossible;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::log::tentative::{Dot, Dots};
use proto::ops::{Read, Step};
use proto::peer::ReadRequirement;
use proto::peer::sequencer::{CrossShardRequest, SEQUENCER_CHANNEL};
use proto::request::error::Failure;
use proto::request::level::Level;
use proto::request::outcome::{self, Lookups, Outcome, WrittenKey};
use proto::request::returned::Series;
use proto::request::session::Session;
use std::ops::Range;
use worker::disk::no_room;
use worker::levels::WeakAction;
use worker::outcomes::{behind, no_quorum, no_room_for_reply};

/// Identifies one leg of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LegId {
    pub(crate) record: RecordId,
    /// The index of the leg.
    pub(crate) leg: usize,
}

/// A leg of a request, at one group.
#[derive(Debug)]
pub(crate) struct Leg {
    pub(crate) group: GroupId,
    pub(crate) what: LegOperation,
    pub(crate) outcome: Option<Outcome>,
    /// A reply that arrived before those of earlier reads.
    pub(crate) early: Option<Box<ReadReply>>,
    /// The keys that its read has looked up. A read that is repeated counts once.
    pub(crate) lookups: Lookups,
}

/// The operation of a leg.
#[derive(Debug)]
pub(crate) enum LegOperation {
    /// A write through the log, by its sequence number in the group's write channel. 0 if the
    /// channel was full.
    Write(u64),
    /// A weak write, by the number of its newest forward.
    Tentative(u64),
    /// A read placed between its connection's writes, by its sequence number in the write channel.
    Placed(u64),
    /// A read, the write of its connection that it must see, and the number under which it was last
    /// sent.
    Read { read: Read, after_write: u64, id: u64 },
}

impl Leg {
    pub(crate) fn new(group: GroupId, what: LegOperation) -> Leg {
        Leg { group, what, outcome: None, early: None, lookups: Lookups::default() }
    }

    /// The ordering class of this leg, given that of its request. A placed read counts as a write.
    pub(crate) fn ordering(&self, of_request: OrderingClass) -> OrderingClass {
        if matches!(self.what, LegOperation::Placed(_)) { OrderingClass::Strong } else { of_request }
    }

    /// Whether it changes nothing.
    pub(crate) fn is_read(&self) -> bool {
        matches!(self.what, LegOperation::Read { .. } | LegOperation::Placed(_))
    }

    /// The timestamp of the state that its reply reflects, if it has succeeded.
    pub(crate) fn as_of(&self) -> Option<Timestamp> {
        self.outcome.as_ref().and_then(as_of)
    }
}

/// The progress of a request in flight.
#[derive(Debug, Default)]
pub(crate) struct Attempt {
    pub(crate) legs: Vec<Leg>,
    /// Legs of a SCAN that are not sent yet, or of a read that has gone to the sequencer instead.
    pub(crate) later: Vec<Leg>,
    /// The number of legs without an outcome.
    pub(crate) missing: usize,
    pub(crate) observed: Observed,
    /// Present if it is a read of several shards.
    pub(crate) atomic_read: Option<Box<AtomicRead>>,
    /// Whether it waits for the dots of a session that has made no causal request, and how long.
    pub(crate) awaits_dots: bool,
    pub(crate) wait_limit: WaitLimit,
    /// Whether its reply ends with the keys that it has read.
    pub(super) lists_reads: bool,
    /// Whether it is a write that returns an old value. That counts as a lookup.
    pub(super) returns_old_value: bool,
}

/// What the legs of a request have observed at the current ladder step.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// The commit timestamp and dots that the session joins.
    pub(crate) session: Session,
    pub(crate) state: outcome::State,
    pub(crate) dot: Option<Dot>,
    pub(crate) age_ms: u64,
    pub(crate) lookups: Lookups,
    /// The shards that a request has written through the sequencer, for `Achieved::commits`.
    pub(crate) commits: Vec<(GroupId, Timestamp)>,
    /// For `Achieved::batched_keys`.
    pub(crate) batched_keys: Vec<WrittenKey>,
}

impl Coordinator {
    /// Turns the operations of a request into legs, counts them at its connection, and sends them.
    pub(super) fn begin_attempt(&mut self, id: RecordId) {
        self.requests.set_state(id, State::Sent);
        let Some(Record { connection, body, plan, session, attempt, .. }) = self.requests.get_mut(id) else {
            return impossible();
        };
        let connection = self.connections.entry(*connection).or_default();
        attempt.lists_reads = read_lists::ask(body, &mut plan.operations);
        if plan.ordering.is_read() {
            connection.begin_read(id, plan.groups(), plan.read_level, plan.is_exempt);
        }
        let mut writes = Vec::new();
        attempt.legs.reserve_exact(plan.operations.len());
        for (group, operation) in std::mem::take(&mut plan.operations) {
            let mut what = LegOperation::Write(0);
            match operation {
                Operation::Write(write) => {
                    attempt.returns_old_value |= write.returns_old_value();
                    writes.push(EntryAction::Apply(write));
                }
                Operation::Atomic(action) => writes.push(action),
                Operation::Read(read) => {
                    what = LegOperation::Read { read, after_write: connection.write_before(group), id: 0 }
                }
            }
            connection.begin(group, plan.ordering);
            if plan.ordering == OrderingClass::Read {
                connection.enqueue_read(
                    group,
                    LegId { record: id, leg: attempt.legs.len() },
                    self.known_times.of(group),
                );
            }
            attempt.legs.push(Leg::new(group, what));
        }
        if attempt.legs.is_empty() {
            return self.decide(id, Ending::Done);
        }
        if matches!(plan.gather, Gather::Scan { .. }) {
            attempt.later = attempt.legs.split_off(1);
        }
        attempt.atomic_read = AtomicRead::of(&body.command, &attempt.legs, &self.known_times);
        attempt.awaits_dots = writes.is_empty() && !session.dots.is_empty();
        self.send_legs(id, writes);
    }

    /// Sends all legs at the request's current ladder step. A read has no `writes`.
    pub(super) fn send_legs(&mut self, id: RecordId, writes: Vec<EntryAction>) {
        self.set_timer(id);
        if writes.is_empty() { self.send_reads(id, 0..usize::MAX) } else { self.send_writes(id, writes) }
    }

    /// Sends one write for each leg.
    pub(crate) fn send_writes(&mut self, id: RecordId, mut writes: Vec<EntryAction>) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let level = record.schedule.level();
        if let Some(EntryAction::Sequence { request, .. }) =
            writes.pop_if(|write| matches!(write, EntryAction::Sequence { .. }) && level.is_weak())
        {
            writes = split_for_weak_step(record, *request);
        }
        // No later request can overtake an atomic read, so it is a series of its own.
        let mut connection = if record.attempt.atomic_read.is_none() {
            self.connections.get_mut(&record.connection)
        } else {
            None
        };
        let mut failed = Vec::new();
        record.attempt.missing = writes.len();
        for (at, (leg, action)) in record.attempt.legs.iter_mut().zip(writes).enumerate() {
            let waiter = LegId { record: id, leg: at };
            let group = leg.group;
            let client = record.body.client.clone();
            match if level.is_weak() { WeakAction::try_from(action) } else { Err(action) } {
                Ok(action) => {
                    let number = self.tentative.ask(WeakWrite {
                        leg: waiter,
                        connection: record.connection,
                        group,
                        action,
                        session: (level == Level::Causal).then(|| record.session.clone()),
                        client,
                        acks: record.body.acks.unwrap_or(1),
                        until: record.schedule.step_deadline(),
                    });
                    leg.what = LegOperation::Tentative(number);
                    if let Some(connection) = &mut connection {
                        connection.record_weak_write(group, number);
                    }
                }
                Err(_) if self.conditions.has_no_room() => failed.push((waiter, no_room())),
                Err(mut action) => {
                    action.ask_for_keys(self.conditions.reports_commits());
                    let channel = self.channels.open(group);
                    match channel.add(waiter, action, client, record.session.hlc, record.schedule.deadline())
                    {
                        Ok(number) => {
                            leg.what = LegOperation::Write(number);
                            match &mut connection {
                                Some(connection) => channel.join_series(connection.wrote(group, number)),
                                None => channel.join_series(&mut Series::default()),
                            }
                        }
                        Err(failure) => failed.push((waiter, failure)),
                    }
                }
            }
        }
        for (waiter, failure) in failed {
            self.leg_done(waiter, Outcome::Failed(failure));
        }
    }

    /// Sends these legs of a read, and counts them as missing.
    pub(crate) fn send_reads(&mut self, id: RecordId, legs: Range<usize>) {
        let Some(record) = self.requests.peek(id) else { return impossible() };
        let level = record.schedule.level();
        let limit = self.fold_limit_of(record);
        let uses_cut = self.uses_cut(record.connection, level);
        let Some(Record { body, schedule, session, attempt, .. }) = self.requests.get_mut(id) else { return };
        self.watermarks.fold_session_until(session, limit);
        let max_staleness_ms = body.max_staleness_ms;
        for (at, leg) in attempt.legs.iter_mut().enumerate().take(legs.end).skip(legs.start) {
            let LegOperation::Read { read, after_write, id: number } = &mut leg.what else { continue };
            leg.outcome = None;
            attempt.missing += 1;
            let awaited = || {
                let mut dots = session.dots.clone();
                if schedule.ends_weak() {
                    self.stepped_down.add_to(leg.group, &mut dots);
                }
                dots
            };
            let demand = match level {
                Level::Linearizable => linearizable(attempt.atomic_read.as_deref(), *after_write, &awaited()),
                Level::Sequential if uses_cut => {
                    ReadRequirement::AtCut { session: Session::new(session.hlc, awaited()), max_staleness_ms }
                }
                Level::Sequential => {
                    ReadRequirement::UpTo { at: session.hlc, dots: awaited(), max_staleness_ms }
                }
                Level::Causal => ReadRequirement::Session { session: session.clone(), max_staleness_ms },
                Level::Eventual => ReadRequirement::Nothing { max_staleness_ms },
            };
            let waiter = LegId { record: id, leg: at };
            *number = self.reads.ask(waiter, leg.group, read.clone(), demand, schedule.step_deadline());
        }
    }

    /// Adds the leg that gets the version of a write's key, once a batch has committed the write.
    /// Its shard serves it after the outcome, which gives the key that version.
    pub(crate) fn send_version_read(&mut self, id: RecordId) {
        let Some(Record { plan, schedule, attempt, .. }) = self.requests.get_mut(id) else { return };
        let Some((group, read)) = plan.version_read.take().map(|it| *it) else { return };
        let waiter = LegId { record: id, leg: attempt.legs.len() };
        let demand = linearizable(None, 0, &Dots::NONE);
        let number = self.reads.ask(waiter, group, read.clone(), demand, schedule.step_deadline());
        attempt.legs.push(Leg::new(group, LegOperation::Read { read, after_write: 0, id: number }));
        attempt.missing += 1;
    }

    /// Sends an open leg of a linearizable read again, because its reply is or may be too old.
    pub(crate) fn resend_read(&mut self, waiter: LegId) {
        let Some(record) = self.requests.get_mut(waiter.record) else { return impossible() };
        let leg = record.attempt.legs.get_mut(waiter.leg).filter(|leg| leg.outcome.is_none());
        let Some(Leg { group, what: LegOperation::Read { read, after_write, id }, early, .. }) = leg else {
            return;
        };
        self.watermarks.fold_session(&mut record.session);
        self.reads.forget(*id);
        *early = None;
        let demand = linearizable(record.attempt.atomic_read.as_deref(), *after_write, &record.session.dots);
        *id = self.reads.ask(waiter, *group, read.clone(), demand, record.schedule.step_deadline());
    }

    /// Whether no node may have any write of a request.
    pub(super) fn can_withdraw(&mut self, id: RecordId) -> bool {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        record.attempt.legs.iter().all(|leg| match leg.what {
            LegOperation::Read { .. } => true,
            // Later writes may already be applied.
            LegOperation::Placed(_) => false,
            _ if leg.outcome.is_some() => false,
            LegOperation::Write(number) => {
                self.channels.get(leg.group).is_some_and(|it| it.can_withdraw(number))
            }
            LegOperation::Tentative(id) => self.tentative.can_withdraw(id),
        })
    }

    /// Takes the legs of such a request out of their transports. Returns its writes.
    pub(super) fn withdraw(&mut self, id: RecordId) -> Vec<EntryAction> {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let withdraw = |leg: &Leg| match leg.what {
            LegOperation::Read { id, .. } => self.reads.forget(id).and(None),
            LegOperation::Write(number) => self.channels.get_mut(leg.group)?.withdraw(number),
            LegOperation::Tentative(id) => self.tentative.withdraw(id),
            LegOperation::Placed(_) => None,
        };
        record.attempt.legs.iter().filter_map(withdraw).collect()
    }

    /// Fails those of these legs that have no outcome. Their transports know whether a node may
    /// have them.
    pub(super) fn expire_legs(&mut self, id: RecordId, legs: Range<usize>) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let legs = record.attempt.legs.iter().enumerate().take(legs.end).skip(legs.start);
        let mut failed = Vec::new();
        for (at, leg) in legs.filter(|(_, leg)| leg.outcome.is_none()) {
            let failure = match leg.what {
                LegOperation::Read { id: read, .. } => {
                    self.reads.forget(read);
                    if self.deferrals.is_waiting(Deferred { record: id, read: Some(read) }) {
                        no_room_for_reply()
                    } else {
                        read_timed_out(record.schedule.level())
                    }
                }
                LegOperation::Write(number) | LegOperation::Placed(number) => {
                    let channel = self.channels.get_mut(leg.group);
                    channel.and_then(|it| it.expire(number)).unwrap_or_else(Failure::unknown)
                }
                LegOperation::Tentative(write) => {
                    let lacks_room = self.tentative.can_withdraw(write)
                        && self.deferrals.is_waiting(Deferred { record: id, read: None });
                    let failure = self.tentative.expire(write);
                    if lacks_room { no_room_for_reply() } else { failure }
                }
            };
            failed.push((LegId { record: id, leg: at }, failure));
        }
        for (waiter, failure) in failed {
            self.leg_done(waiter, Outcome::Failed(failure));
        }
    }

    /// Records the outcome of a leg that has left its transport.
    pub(crate) fn leg_done(&mut self, id: LegId, outcome: Outcome) {
        let Some(Record { connection, plan, attempt, .. }) = self.requests.get_mut(id.record) else {
            return impossible();
        };
        let leg = &mut attempt.legs[id.leg];
        if leg.outcome.is_some() {
            return;
        }
        let certificate =
            if let Outcome::Done { certificate, .. } = outcome { Some(certificate) } else { None };
        attempt.missing -= 1;
        if attempt.missing == 0 {
            self.deferrals.end_hold(id.record);
        } else if let bytes @ MIN_HELD_BYTES.. = outcome.weight_bytes() {
            self.deferrals.hold(id.record, bytes);
        }
        leg.outcome = Some(outcome);
        leg.early = None;
        let connection = *connection;
        let group = leg.group;
        let is_last = attempt.missing == 0;
        let may_continue = attempt.atomic_read.is_some() || !attempt.later.is_empty();
        if plan.ordering == OrderingClass::Read && attempt.atomic_read.is_none() {
            self.advance_read_queue(connection, group, id, certificate.map(|it| it.as_of));
        }
        if let Some(certificate) = certificate
            && group != SEQUENCER_CHANNEL
        {
            self.hear(group, &certificate);
        }
        if is_last && !(may_continue && (self.continue_scan(id.record) || self.repeat_atomic_read(id.record)))
        {
            self.decide(id.record, Ending::Done);
        }
    }

    /// Sends further legs of a scan, or lets the reads behind it pass the shards that it does not
    /// need. Returns whether it goes on.
    fn continue_scan(&mut self, id: RecordId) -> bool {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let asked = record.attempt.legs.len();
        if scanning::add_legs(record) {
            self.send_reads(id, asked..usize::MAX);
            return true;
        }
        if matches!(record.plan.gather, Gather::Scan { .. }) && record.plan.ordering == OrderingClass::Read {
            let connection = record.connection;
            let unasked: Vec<_> = record.attempt.later.iter().map(|leg| leg.group).collect();
            for (at, group) in unasked.into_iter().enumerate() {
                self.advance_read_queue(connection, group, LegId { record: id, leg: asked + at }, None);
            }
        }
        false
    }

    /// Takes the attempt of a request, which its connection then no longer counts.
    pub(super) fn take_attempt(&mut self, id: RecordId) -> Attempt {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let attempt = std::mem::take(&mut record.attempt);
        match (self.connections.get_mut(&record.connection), record.plan.ordering) {
            (Some(connection), OrderingClass::Sequenced(kind)) => connection.sequenced.end(kind),
            (Some(connection), ordering) => {
                if ordering.is_read() {
                    connection.line.end(id);
                }
                for leg in attempt.legs.iter().chain(&attempt.later) {
                    self.wakeups.extend(connection.end(leg.group, leg.ordering(ordering)).map(Wakeup::Read));
                }
            }
            (None, _) => {}
        }
        attempt
    }
}

/// Splits a command that was meant for the sequencer by shard again. Returns the writes of its new
/// legs.
fn split_for_weak_step(record: &mut Record, request: CrossShardRequest) -> Vec<EntryAction> {
    let CrossShardRequest::Steps { steps, .. } = request else { return impossible() };
    if let Gather::Steps(replies) = &mut record.plan.gather {
        record.plan.gather = replies.take_only();
    }
    let leg = |(group, step)| match step {
        Step::Write(write) => Some((Leg::new(group, LegOperation::Write(0)), EntryAction::Apply(write))),
        Step::Read(_) | Step::Publish(_) | Step::RequestId(_) => None,
    };
    let writes;
    (record.attempt.legs, writes) = steps.into_iter().filter_map(leg).unzip();
    writes
}

/// The error for a read that has no reply in time.
pub(super) fn read_timed_out(level: Level) -> Failure {
    if level < Level::Linearizable { behind() } else { no_quorum() }
}

/// The timestamp of the state that a reply reflects. `None` for a failure.
pub(crate) fn as_of(outcome: &Outcome) -> Option<Timestamp> {
    match outcome {
        Outcome::Done { certificate, .. } => Some(certificate.as_of),
        Outcome::Failed(_) => None,
    }
}
