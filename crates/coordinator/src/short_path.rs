//! The short path for the most common requests: a strong or eventual write or a linearizable read
//! within one shard, without options, that need not wait for its connection or its session.
//!
//! Such a request needs no plan, no ladder and no deadline of its own. It is sent at once, and a
//! small record waits for its reply. If anything unusual happens to it, or it is still in flight
//! after a moment, it is *promoted* to a full `RequestInFlight`, as if it had always been one.
//!
//! Invariant: its connection and its channel treat it exactly like any other request.
//! `tests/fast_paths.rs` compares the two paths.

use crate::connections::{Connection, OrderingClass, ReplyOrder};
use crate::in_flight::{Body, LadderPosition, Observed, Part, PartOperation, RequestInFlight};
use crate::plan::Gather;
use crate::reads::ReadReply;
use crate::tentative::WeakWrite;
use crate::write_channel::{PartId, WriteChannel};
use crate::{ClientReply, Coordinator};
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use metadata::routing::Routing;
use proto::command::{Command, InSession, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId, Slot};
use proto::level::{LadderStep, Level};
use proto::limits::MAX_DEADLINE_MS;
use proto::log_entry::EntryAction;
use proto::ops::{Read, Write, keys_of_read, keys_of_write};
use proto::outcome::{Achieved, Outcome, State};
use proto::peer::ReadRequirement;
use proto::reply::Reply;
use proto::session::Session;
use proto::tentative::{Dot, Dots};
use proto::time::Mono;
use std::time::Duration;
use worker::deadline::Deadline;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::weak_action::WeakAction;

/// A request with a shorter deadline could miss it before it is promoted. The frontend leaves a
/// command that it has queued at least this much of the default deadline.
const MIN_DEADLINE_MS: u64 = DEFAULT_DEADLINE_MS / 2;
/// The class of an eventual write at the local replica.
const EVENTUAL: OrderingClass = OrderingClass::Weak(Some(Level::Eventual));

/// A request on the short path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShortRequest {
    connection: ConnectionId,
    request: RequestId,
    group: GroupId,
    slot: Slot,
    level: Level,
    orders_writes: bool,
    /// The time of its session at the start. The session had no dots.
    session: Timestamp,
    begun: Mono,
    deadline: Deadline,
    what: ShortOperation,
}

#[derive(Clone, Copy, Debug)]
enum ShortOperation {
    /// A write, by its number in the write channel.
    Write { number: u64, returns_old_value: bool },
    /// An eventual write at the local replica, by its number among the pending weak writes.
    Eventual { id: u64 },
    /// A read, by its number among the pending reads.
    Read { id: u64, after_write: u64 },
}

impl Coordinator {
    /// Starts a request on the short path if it qualifies. Returns whether it has.
    pub(super) fn start_short(
        &mut self,
        (connection, request): (ConnectionId, RequestId),
        body: &Request,
        now: Mono,
        routing: &Routing,
    ) -> bool {
        let (Command::Write { slot, .. } | Command::Read { slot, .. }) = body.command else { return false };
        let &[LadderStep { level, patience_ms: None }] = body.ladder.steps() else { return false };
        let deadline_ms = body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS);
        let is_plain = body.session == InSession::Connection
            && (MIN_DEADLINE_MS..=MAX_DEADLINE_MS).contains(&deadline_ms)
            && body.client.is_none()
            && !body.wants_token
            && body.command.protocol() <= routing.protocol();
        if !is_plain || self.is_held(connection) {
            return false;
        }
        let group = routing.shard_of(slot).group();
        let deadline = Deadline::of_request(
            body.deadline_ms.is_none(),
            now + Duration::from_millis(deadline_ms),
            self.excused,
        );
        let started = match &body.command {
            Command::Write { write, .. }
                if !level.is_weak() && !self.precedence.may_delay(group, || keys_of_write(write)) =>
            {
                self.send_write(connection, (group, slot), write, body.orders_writes, deadline)
            }
            Command::Write { write, .. }
                if level == Level::Eventual
                    && body.acks.is_none()
                    && body.command.has(level)
                    && !write.returns_old_value()
                    && routing.replicas(group).contains(&self.me.node()) =>
            {
                self.send_eventual(connection, group, write, deadline)
            }
            Command::Read { read, .. }
                if level == Level::Linearizable
                    && !self.precedence.may_delay(group, || keys_of_read(read)) =>
            {
                self.send_read(connection, group, read, deadline)
            }
            _ => None,
        };
        let Some((what, session)) = started else { return false };
        let (begun, orders_writes) = (now, body.orders_writes);
        let short = ShortRequest {
            connection,
            request,
            group,
            slot,
            level,
            orders_writes,
            session,
            begun,
            deadline,
            what,
        };
        self.short.insert(self.next_flight, short);
        self.next_flight += 1;
        self.next_seed();
        true
    }

    fn send_write(
        &mut self,
        id: ConnectionId,
        (group, slot): (GroupId, Slot),
        write: &Write,
        orders_writes: bool,
        deadline: Deadline,
    ) -> Option<(ShortOperation, Timestamp)> {
        let connection = self.connections.entry(id).or_default();
        let is_announcement = write.announces();
        let follows_others =
            (orders_writes || is_announcement) && connection.is_writing_beside(group, orders_writes);
        if self.has_no_room || follows_others || !is_free(connection, group, OrderingClass::Strong) {
            return None;
        }
        let (waiter, session) = (PartId { flight: self.next_flight, part: 0 }, connection.session.hlc);
        let channel = self.channels.get_or_insert_with(group, || WriteChannel::new(group));
        if channel.pushes_back() {
            return None;
        }
        let action = EntryAction::Apply(write.clone().seeded(self.seed));
        let number = channel.add(waiter, action, None, session, deadline).ok()?;
        self.unsent.insert(group);
        let series = connection.begin_write(group, number, !is_announcement);
        // Client-side caching recognizes a connection's own writes by their commit times.
        if !self.reports_commits && self.fast_paths.has(FastPath::MergedSets) {
            channel.merge_newest(slot, series);
        } else {
            channel.join_series(series);
        }
        Some((ShortOperation::Write { number, returns_old_value: write.returns_old_value() }, session))
    }

    fn send_eventual(
        &mut self,
        connection: ConnectionId,
        group: GroupId,
        write: &Write,
        until: Deadline,
    ) -> Option<(ShortOperation, Timestamp)> {
        let known = self.connections.entry(connection).or_default();
        if !is_free(known, group, EVENTUAL) {
            return None;
        }
        let (part, write) = (PartId { flight: self.next_flight, part: 0 }, write.clone().seeded(self.seed));
        let (is_record, action) = (!write.announces(), WeakAction::Command(write));
        let id = self.tentative.ask(WeakWrite {
            part,
            connection,
            group,
            action,
            session: None,
            client: None,
            acks: 1,
            until,
        });
        known.begin(group, EVENTUAL);
        known.record_weak_write(group, id);
        if is_record {
            known.note_record(group);
        }
        Some((ShortOperation::Eventual { id }, known.session.hlc))
    }

    fn send_read(
        &mut self,
        id: ConnectionId,
        group: GroupId,
        read: &Read,
        deadline: Deadline,
    ) -> Option<(ShortOperation, Timestamp)> {
        let connection = self.connections.entry(id).or_default();
        if !is_free(connection, group, OrderingClass::Read) {
            return None;
        }
        let (waiter, after_write) =
            (PartId { flight: self.next_flight, part: 0 }, connection.write_before(group));
        connection.begin(group, OrderingClass::Read);
        connection.enqueue_read(group, waiter);
        let demand = ReadRequirement::Everything { after_write, dots: Dots::NONE };
        let id = self.reads.ask(waiter, group, read.clone().seeded(self.seed), demand, deadline);
        Some((ShortOperation::Read { id, after_write }, connection.session.hlc))
    }

    /// Completes a write on the short path with its reply. Otherwise promotes the request if it is
    /// on that path, and returns the outcome.
    pub(super) fn finish_short_write(
        &mut self,
        flight: u64,
        outcome: Outcome,
        dots: &Dots,
    ) -> Option<Outcome> {
        let Some(short) = self.short.swap_remove(&flight) else { return Some(outcome) };
        let (Outcome::Done { reply, certificate }, true) =
            (&outcome, dots.is_empty() && !self.reports_commits)
        else {
            self.insert_promoted(flight, short);
            return Some(outcome);
        };
        self.known_times.note(short.group, certificate.as_of);
        self.hear(short.group, certificate);
        if matches!(short.what, ShortOperation::Write { returns_old_value: true, .. }) && !reply.is_error() {
            self.lookups.add(*reply != Reply::Nil);
        }
        if let Some(connection) = self.connections.get_mut(&short.connection) {
            connection.written.committed(short.group, certificate.as_of);
            connection.session.see(certificate.as_of);
            if let Some(read) = connection.end(short.group, OrderingClass::Strong) {
                self.ready_reads.push(read);
            }
        }
        self.reply_to_short(&short, outcome, Achieved::default());
        None
    }

    /// Like `finish_short_write`, for an eventual write that the replica has accepted with this
    /// dot.
    pub(super) fn finish_short_eventual(
        &mut self,
        flight: u64,
        outcome: Outcome,
        dot: Option<Dot>,
    ) -> Option<Outcome> {
        let Some(short) = self.short.swap_remove(&flight) else { return Some(outcome) };
        let (Some(own), Some(connection)) = (dot, self.connections.get_mut(&short.connection)) else {
            self.insert_promoted(flight, short);
            return Some(outcome);
        };
        connection.written.tentative(short.group, own);
        connection.end(short.group, EVENTUAL);
        self.reply_to_short(
            &short,
            outcome,
            Achieved { state: State::Tentative, dot, ..Achieved::default() },
        );
        None
    }

    /// Like `finish_short_write`, for the read with this number, which is still pending.
    pub(super) fn finish_short_read(&mut self, waiter: PartId, answered: ReadReply) -> Option<ReadReply> {
        let Some(short) = self.short.swap_remove(&waiter.flight) else { return Some(answered) };
        let is_plain = answered.observed.dots.is_empty() && answered.state == State::Committed;
        let connection = self.connections.get_mut(&short.connection);
        let (Outcome::Done { certificate, .. }, Some(connection), true) =
            (&answered.outcome, connection, is_plain)
        else {
            self.insert_promoted(waiter.flight, short);
            return Some(answered);
        };
        let as_of = certificate.as_of;
        if connection.order_of_reply(short.group, waiter, as_of) != ReplyOrder::Now {
            self.insert_promoted(waiter.flight, short);
            return Some(answered);
        }
        connection.session.see(answered.observed.hlc);
        let update = connection.dequeue_read(short.group, waiter, Some(as_of));
        connection.end(short.group, OrderingClass::Read);
        self.update_read_queue(update);
        self.known_times.note(short.group, as_of);
        self.hear(short.group, certificate);
        self.lookups.join(answered.lookups);
        self.reply_to_short(
            &short,
            answered.outcome,
            Achieved { age_ms: answered.age_ms, ..Achieved::default() },
        );
        None
    }

    fn reply_to_short(&mut self, short: &ShortRequest, outcome: Outcome, mut achieved: Achieved) {
        reached(Mark::RequestCompletesOnShortPath);
        achieved.level = short.level;
        self.answers.push(ClientReply {
            connection: short.connection,
            request: short.request,
            outcome,
            achieved,
        });
    }

    /// Promotes this request, if it is on the short path.
    pub(super) fn promote(&mut self, flight: u64) {
        if let Some(short) = self.short.swap_remove(&flight) {
            self.insert_promoted(flight, short);
        }
    }

    /// Promotes the requests that have begun by this time.
    pub(super) fn promote_begun_by(&mut self, time: Mono) {
        let old = self.short.iter().filter(|(_, short)| short.begun <= time);
        old.map(|(flight, _)| *flight)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|flight| self.promote(flight));
    }

    fn insert_promoted(&mut self, flight: u64, short: ShortRequest) {
        reached(Mark::RequestLeavesShortPath);
        let (what, ordering) = match short.what {
            ShortOperation::Write { number, .. } => (PartOperation::Write(number), OrderingClass::Strong),
            ShortOperation::Eventual { id } => (PartOperation::Tentative(id), EVENTUAL),
            ShortOperation::Read { id, after_write } => {
                let read = self.reads.read_of(id).expect("a read on the short path is pending").clone();
                (PartOperation::Read { read, after_write, id }, OrderingClass::Read)
            }
        };
        let ShortRequest { slot, level, orders_writes, .. } = short;
        let timer = short.deadline.due(self.excused);
        let deadline_ms = short.deadline.is_fixed().then(|| (timer - short.begun).as_millis() as u64);
        let is_causal = self.connections.get(&short.connection).is_some_and(|it| it.session.is_causal);
        let promoted = RequestInFlight {
            connection: short.connection,
            request: short.request,
            body: Body::Short { slot, level, orders_writes, deadline_ms },
            retry: None,
            is_passenger: false,
            lists_reads: false,
            gather: Gather::Single,
            parts: vec![Part { group: short.group, what, outcome: None, early: None }],
            later: Vec::new(),
            missing: 1,
            deadline: short.deadline,
            until: short.deadline,
            timer,
            ladder_position: LadderPosition::at_only_step(short.level, short.deadline),
            ordering,
            session: Session { is_causal, ..Session::at(short.session) },
            has_own_session: false,
            wait_limit: Default::default(),
            max_staleness_ms: None,
            acks: 1,
            client: None,
            scripts: None,
            atomic_read: None,
            wants_token: false,
            returns_old_value: matches!(short.what, ShortOperation::Write { returns_old_value: true, .. }),
            observed: Observed::default(),
        };
        self.deadlines.insert((timer, flight));
        self.in_flight.insert(flight, Box::new(promoted));
    }
}

/// Whether a request of this class may begin on this connection right now.
fn is_free(connection: &Connection, group: GroupId, ordering: OrderingClass) -> bool {
    connection.is_plain()
        && connection.sequenced.is_idle()
        && connection.session.dots.is_empty()
        && connection.allows(group, ordering)
}

#[cfg(debug_assertions)]
impl ShortRequest {
    /// Its connection, group and class, and where it waits for its reply.
    pub(super) fn only_part(&self) -> (ConnectionId, GroupId, OrderingClass, super::invariants::Awaited) {
        use super::invariants::Awaited;
        let (ordering, awaited) = match self.what {
            ShortOperation::Write { number, .. } => {
                (OrderingClass::Strong, Awaited::Write(self.group, number))
            }
            ShortOperation::Eventual { id } => (EVENTUAL, Awaited::WeakWrite(id)),
            ShortOperation::Read { id, .. } => (OrderingClass::Read, Awaited::Read(id)),
        };
        (self.connection, self.group, ordering, awaited)
    }
}
