//! The short path for the most common requests: a strong or eventual write or a linearizable read
//! within one shard, without options, that need not wait for its connection or its session.
//!
//! Such a request is sent at once, without a plan, a timer or an allocation, and the `table` keeps
//! its record in a compact form. This file handles only the usual reply. In any other case the
//! table expands the record, as if the request had taken the general path.
//!
//! Invariant: its connection and its channel treat it exactly like any other request.
//! `scenarios/tests/fast_paths.rs` compares the two paths.

use crate::connections::{OrderingClass, ReplyOrder};
use crate::life_cycle::attempt::{Leg, LegId, LegOperation};
use crate::life_cycle::schedule::Clock;
use crate::life_cycle::waits::{End, Waits};
use crate::life_cycle::{Record, RecordId, Wakeup};
use crate::pipelining::may_start_beside;
use crate::read_line::{ReadResult, Validity};
use crate::reads::ReadReply;
use crate::tentative::WeakWrite;
use crate::{ClientReply, Coordinator, Shortcut};
use instruments::Planted;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::log::entry::EntryAction;
use proto::log::tentative::{Dot, Dots};
use proto::ops::{keys_of_read, keys_of_write};
use proto::peer::ReadRequirement;
use proto::request::command::{Command, Request};
use proto::request::level::{Ladder, Level};
use proto::request::outcome::{self, Achieved, Outcome};
use proto::request::session::Session;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::iter::once;
use std::num::NonZeroU32;
use std::time::Duration;
use worker::levels::WeakAction;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::time::Deadline;

/// The class of an eventual write at the local replica.
const EVENTUAL: OrderingClass = OrderingClass::Weak(Some(Level::Eventual));

/// The compact form of a `Record` in the state `Sent`.
#[derive(Debug)]
pub(super) struct ShortRecord {
    connection: ConnectionId,
    request: RequestId,
    command: Command,
    is_ordered_by_slot: bool,
    sent: ShortAttempt,
}

/// How such a request was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShortAttempt {
    clock: Clock,
    deadline_ms: Option<NonZeroU32>,
    group: GroupId,
    level: Level,
    /// Its session at the start, which had no dots.
    session_time: Timestamp,
    is_causal: bool,
    seed: u64,
    /// Its number in its transport.
    number: u64,
    /// For a read, the write that it must see.
    after_write: u64,
}

impl ShortRecord {
    #[inline]
    pub(super) fn new(
        connection: ConnectionId,
        request: RequestId,
        body: Request,
        sent: ShortAttempt,
    ) -> Self {
        let Request { command, is_ordered_by_slot, .. } = body;
        ShortRecord { connection, request, command, is_ordered_by_slot, sent }
    }

    #[inline]
    fn returns_old_value(&self) -> bool {
        matches!(&self.command, Command::Write { write, .. } if write.returns_old_value())
    }

    pub(super) fn age(&self, now: Mono) -> Duration {
        now - self.sent.clock.now
    }

    /// The request, given its command.
    fn body_with(&self, command: Command) -> Request {
        Request {
            ladder: Ladder::of(self.sent.level),
            is_ordered_by_slot: self.is_ordered_by_slot,
            deadline_ms: self.sent.deadline_ms.map(|ms| ms.get().into()),
            ..Request::new(command)
        }
    }

    /// The full record, and the earliest time at which it can be due.
    #[cold]
    pub(super) fn expand(&self) -> (Box<Record>, Mono) {
        let ShortAttempt { clock, group, level, is_causal, seed, number, after_write, .. } = self.sent;
        let (what, ordering) = match &self.command {
            Command::Read { read, .. } => {
                let read = read.clone().seeded(seed);
                (LegOperation::Read { read, after_write, id: number }, OrderingClass::Read)
            }
            _ if level.is_weak() => (LegOperation::Tentative(number), EVENTUAL),
            _ => (LegOperation::Write(number), OrderingClass::Strong),
        };
        let body = self.body_with(self.command.clone());
        let mut record = Record::new(self.connection, self.request, body, clock);
        record.plan.ordering = ordering;
        record.plan.is_read = ordering == OrderingClass::Read;
        record.schedule.set_steps(&record.body.ladder, &self.command, record.plan.is_read);
        record.schedule.begin(clock);
        record.session = Session { is_causal, ..Session::at(self.sent.session_time) };
        record.attempt.legs = vec![Leg::new(group, what)];
        record.attempt.missing = 1;
        record.attempt.returns_old_value = self.returns_old_value();
        let due = record.schedule.due(clock);
        (record, due)
    }
}

impl Coordinator {
    /// Sends a request on the short path if it qualifies.
    pub(super) fn send_short(
        &mut self,
        id: RecordId,
        of: ConnectionId,
        body: &Request,
        routing: &Routing,
    ) -> Option<ShortAttempt> {
        let (Command::Write { slot, .. } | Command::Read { slot, .. }) = body.command else { return None };
        let level = Shortcut::ShortPath.level_for(body, routing)?;
        if self.conditions.awaits_protocol() || !self.fast_paths.has(FastPath::ShortPath) {
            return None;
        }
        let timeout_ms = body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS);
        let connection = self.connections.entry(of).or_default();
        if !(connection.is_plain() && connection.sequenced.is_idle()) {
            return None;
        }
        let group = routing.shard_of(slot).group();
        let is_read = matches!(body.command, Command::Read { .. });
        let read_level = is_read.then_some(level);
        let is_exempt = body.is_ordered_by_slot || level == Level::Eventual;
        if !may_start_beside(connection, once(group), read_level, is_exempt) {
            return None;
        }
        let leg = LegId { record: id, leg: 0 };
        let Coordinator { clock, seed, .. } = *self;
        let Session { hlc: session_time, is_causal, .. } = connection.session;
        let due = clock.now + Duration::from_millis(timeout_ms);
        let until = Deadline::of_request(body.deadline_ms.is_none(), due, clock.excused);
        let (number, after_write) = match &body.command {
            Command::Write { write, .. } if !level.is_weak() => {
                let is_large = write.has_value_above(self.channels.uploads.whole_bytes());
                let channel = self.channels.open(group);
                if !connection.allows(group, OrderingClass::Strong)
                    || self.precedence.may_delay(group, || keys_of_write(write))
                    || self.conditions.has_no_room()
                    || channel.pushes_back()
                    || is_large
                {
                    return None;
                }
                let action = EntryAction::Apply(write.clone().seeded(seed));
                let number = channel.add(leg, action, None, session_time, until).ok()?;
                let series = connection.begin_write(group, number);
                // Client-side caching recognizes a connection's own writes by their commit times.
                if !self.conditions.reports_commits() && self.fast_paths.has(FastPath::MergedSets) {
                    channel.merge_newest(slot, series);
                } else {
                    channel.join_series(series);
                }
                (number, 0)
            }
            Command::Write { write, .. }
                if level == Level::Eventual
                    && body.command.has(level)
                    && write.has_small_reply()
                    && routing.replicas(group).contains(&self.me.node())
                    && connection.allows(group, EVENTUAL) =>
            {
                let action = WeakAction::Command(write.clone().seeded(seed));
                let asked = WeakWrite {
                    leg,
                    connection: of,
                    group,
                    action,
                    session: None,
                    client: None,
                    acks: 1,
                    until,
                };
                let number = self.tentative.ask(asked);
                connection.begin(group, EVENTUAL);
                connection.record_weak_write(group, number);
                (number, 0)
            }
            Command::Read { read, .. }
                if level == Level::Linearizable
                    && !self.precedence.may_delay(group, || keys_of_read(read))
                    && connection.allows(group, OrderingClass::Read) =>
            {
                let after_write = connection.write_before(group);
                connection.begin_read(id, once(group), read_level, is_exempt);
                connection.begin(group, OrderingClass::Read);
                connection.enqueue_read(group, leg, self.known_times.of(group));
                let demand = ReadRequirement::Everything { after_write, dots: Dots::NONE };
                (self.reads.ask(leg, group, read.clone().seeded(seed), demand, until), after_write)
            }
            _ => return None,
        };
        self.next_seed();
        let deadline_ms = body.deadline_ms.and_then(|ms| NonZeroU32::new(ms as u32));
        Some(ShortAttempt {
            clock,
            deadline_ms,
            group,
            level,
            session_time,
            is_causal,
            seed,
            number,
            after_write,
        })
    }

    /// Completes a strong write if it is on the short path and its reply is a usual one. Otherwise
    /// returns the outcome.
    pub(crate) fn finish_short_write(
        &mut self,
        id: RecordId,
        outcome: Outcome,
        dots: &Dots,
    ) -> Option<Outcome> {
        let is_usual = dots.is_empty() && !self.conditions.reports_commits();
        let (Outcome::Done { reply, certificate }, true) = (&outcome, is_usual) else { return Some(outcome) };
        let Some(short) = self.requests.remove_short(id) else { return Some(outcome) };
        let group = short.sent.group;
        self.known_times.note(group, certificate.as_of);
        self.hear(group, certificate);
        if short.returns_old_value() && !reply.is_error() {
            self.stats.lookups.add(*reply != Reply::Nil);
        }
        if let Some(connection) = self.connections.get_mut(&short.connection) {
            connection.written.committed(group, certificate.as_of);
            connection.session.see(certificate.as_of);
            if let Some(read) = connection.end(group, OrderingClass::Strong) {
                self.wakeups.push_back(Wakeup::Read(read));
            }
        }
        self.replies.push(self.reply_to_short(&short, outcome, Achieved::default()));
        None
    }

    /// Completes an eventual write if it is on the short path and its reply is a usual one.
    /// Otherwise returns the outcome. The replica has accepted the write if it has a dot.
    pub(crate) fn finish_short_eventual(
        &mut self,
        id: RecordId,
        outcome: Outcome,
        dot: Option<Dot>,
    ) -> Option<Outcome> {
        let Some(own) = dot else { return Some(outcome) };
        let Some(short) = self.requests.remove_short(id) else { return Some(outcome) };
        if let Some(connection) = self.connections.get_mut(&short.connection) {
            connection.written.tentative(short.sent.group, own);
            connection.end(short.sent.group, EVENTUAL);
        }
        let achieved = Achieved { state: outcome::State::Tentative, dot, ..Achieved::default() };
        self.replies.push(self.reply_to_short(&short, outcome, achieved));
        None
    }

    /// Completes a read if it is on the short path and its reply is a usual one. Otherwise returns
    /// the reply.
    pub(crate) fn finish_short_read(&mut self, waiter: LegId, answered: ReadReply) -> Option<ReadReply> {
        let is_usual = answered.observed.dots.is_empty() && answered.state == outcome::State::Committed;
        let (Outcome::Done { certificate, .. }, true) = (&answered.outcome, is_usual) else {
            return Some(answered);
        };
        let Some(mut short) = self.requests.remove_short(waiter.record) else { return Some(answered) };
        let group = short.sent.group;
        let as_of = certificate.as_of;
        let mut has_line = false;
        if let Some(connection) = self.connections.get_mut(&short.connection) {
            if connection.order_of_reply(group, waiter, as_of) != ReplyOrder::Now {
                self.requests.insert_short(waiter.record, short);
                return Some(answered);
            }
            connection.session.see(answered.observed.hlc);
            if !self.planted.is(Planted::NewsIgnored) {
                connection.note_version(group, waiter.record, answered.observed.hlc);
            }
            connection.line.end(waiter.record);
            has_line = !connection.line.is_empty();
            let update = connection.dequeue_read(group, waiter, Some(as_of));
            connection.end(group, OrderingClass::Read);
            self.update_read_queue(update);
        }
        self.known_times.note(group, as_of);
        self.hear(group, certificate);
        let ReadReply { outcome, age_ms, lookups, .. } = answered;
        let reply = self.reply_to_short(&short, outcome, Achieved { age_ms, ..Achieved::default() });
        if has_line {
            let command = std::mem::replace(&mut short.command, Command::SessionToken);
            let result = ReadResult { reply, validity: Validity::ALWAYS, lookups };
            self.finish_in_line(waiter.record, short.body_with(command), result);
        } else {
            self.stats.lookups.join(lookups);
            self.replies.push(reply);
        }
        None
    }

    #[inline]
    fn reply_to_short(&self, short: &ShortRecord, outcome: Outcome, mut achieved: Achieved) -> ClientReply {
        reached(Mark::RequestCompletesOnShortPath);
        let ShortRecord { connection, request, .. } = *short;
        let level = short.sent.level;
        let is_read = matches!(short.command, Command::Read { .. });
        let end = End { outcome: &outcome, level, is_read, me: self.me.node(), clock: self.clock };
        achieved.level = level;
        achieved.waited_for = Waits::cause_if_sent_at(short.sent.clock, end);
        ClientReply { connection, request, outcome, achieved }
    }
}
