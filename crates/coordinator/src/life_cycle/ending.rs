//! What becomes of a request when an attempt ends or cannot begin: see [`Coordinator::decide`].
//!
//! A request steps down its ladder with all its legs, so a reply has a single level. A write steps
//! down only if no node can have any of its legs, because it must not take two paths.
//!
//! A step ends early if it is *out of reach*: each reachable replica has reported that it cannot
//! catch up, or there is none. That concerns connections that use the causal level. Others wait
//! for their deadline, since they have not asked to stay available.
//!
//! When a request completes, its session joins what it has observed: commit timestamps and the dots
//! of unresolved tentative writes (`docs/internals/reads.md`, *Sessions*, rules 2, 3 and 6). An
//! eventual request does not change the session.
//!
//! Invariant: a connection's session always fits in a token.

use crate::life_cycle::attempt::{Attempt, Leg, LegId, LegOperation, Observed};
use crate::life_cycle::readiness::session_of;
use crate::life_cycle::waits::End;
use crate::life_cycle::{Reason, Record, RecordId, State, Task, Wakeup};
use crate::plan::{self, Gather};
use crate::read_line::{ReadResult, Validity};
use crate::transactions::read_lists;
use crate::{ClientReply, Coordinator};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::log::entry::EntryAction;
use proto::log::tentative::Dot;
use proto::peer::sequencer::SEQUENCER_CHANNEL;
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome, WrittenKeys};
use proto::request::returned::ReturnReason;
use proto::request::session::Session;
use proto::time::Mono;
use proto::values::reply::Reply;
use worker::network::Outbox;
use worker::outcomes::no_quorum;

/// How an attempt has ended.
pub(crate) enum Ending {
    /// Every leg has an outcome.
    Done,
    /// It has had no effect, and will have none.
    NotApplied(Obstacle),
    /// Its time is over, and some node may have one of its writes.
    Unknown,
}

/// Why an attempt was not applied.
pub(crate) enum Obstacle {
    /// The request cannot start, and waiting would not help.
    Rejected(Failure),
    /// It cannot start yet, and must be examined again by this time.
    Waits(Reason, Mono),
    /// The time of its ladder step is over.
    StepEnded,
    /// No reachable replica can serve the leg with this index.
    OutOfReach(usize),
    /// Its only leg has left its write channel, with this action.
    Returned(ReturnReason, EntryAction),
}

impl Coordinator {
    /// Decides whether a request gets its reply, waits, or steps down its ladder.
    pub(crate) fn decide(&mut self, id: RecordId, ending: Ending) {
        use {Ending::*, Obstacle::*};
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let schedule = &mut record.schedule;
        let now = self.clock.now;
        let is_late = schedule.is_late(self.clock);
        let is_step_over = now >= schedule.step_due(self.clock);
        let may_step_down = !is_late && schedule.has_next_step();
        let may_wait = |reason| !(is_late || is_step_over && Reason::WEAK_WRITES.contains(&reason));
        match ending {
            Done => match self.session_after(id) {
                session if !session.is_too_wide() => self.finish(id, &session),
                _ if is_late => self.discard_result(id),
                _ => self.await_session_room(id),
            },
            NotApplied(Rejected(failure)) => self.fail(id, failure),
            NotApplied(Waits(reason, until)) if may_wait(reason) => self.requests.park(id, reason, until),
            NotApplied(Returned(_, action)) if may_step_down && schedule.next_step_at() <= Some(now) => {
                self.step_down(id, vec![action]);
            }
            NotApplied(Returned(reason, _)) => self.back_off(id, reason),
            NotApplied(Waits(..) | StepEnded | OutOfReach(_)) if may_step_down => {
                let writes = self.withdraw(id);
                self.step_down(id, writes);
            }
            NotApplied(Waits(reason, _)) => {
                let failure = reason.failure(record);
                self.fail(id, failure);
            }
            NotApplied(OutOfReach(leg)) => self.expire_legs(id, leg..leg + 1),
            // The node may still reply, or reject the write.
            Unknown if may_step_down => {
                reached(Mark::LadderIsHeld);
                schedule.stay_at_step();
                self.set_timer(id);
            }
            NotApplied(StepEnded) | Unknown => self.expire_legs(id, 0..usize::MAX),
        }
    }

    /// Checks for reads and writes to resend, and for requests whose time has come.
    pub fn timers(&mut self, routing: &Routing) {
        self.channels.check_all();
        let now = self.clock.now;
        self.unbundle_all(|read| read.is_overdue(now, routing));
        self.reads.mark_for_resend();
        let open = self.channels.waiters().chain(self.reads.waiters()).chain(self.tentative.waiters());
        self.requests.sweep(open.map(|leg| leg.record), self.clock.now);
        for id in self.requests.take_due(self.clock.now) {
            self.check_time(id, routing);
            // Reads behind it may have the same deadline and a buffered reply.
            self.handle_wakeups(routing);
        }
    }

    /// Does what is due for a request, unless it has ended. Otherwise sets its timer again.
    pub(crate) fn check_time(&mut self, id: RecordId, routing: &Routing) {
        let Some(record) = self.requests.get_mut(id) else { return };
        let connection = record.connection;
        if let [Leg { group, what: LegOperation::Write(_) | LegOperation::Placed(_), .. }] =
            record.attempt.legs[..]
            && let Some(channel) = self.channels.get(group)
        {
            record.schedule.follow(channel);
        }
        let is_due = self.clock.now >= record.schedule.step_due(self.clock);
        match record.state() {
            State::Queued => self.advance(connection, routing),
            State::Parked(reason) if reason.is_in_queue() => self.advance(connection, routing),
            _ if !is_due => {
                self.end_wait_for_dots(id);
                self.set_timer(id);
            }
            State::Sent => {
                if self.can_withdraw(id) {
                    self.decide(id, Ending::NotApplied(Obstacle::StepEnded));
                } else {
                    self.decide(id, Ending::Unknown);
                }
            }
            State::Parked(Reason::SessionRoom) => self.decide(id, Ending::Done),
            State::Parked(Reason::Replicas) => self.count_replicas(id),
            State::Parked(Reason::Element) => self.time_out_blocking(id),
            // The sub-request or the watch determines the reply.
            State::Parked(_) => {}
        }
    }

    /// Sets the timer of a request that has started, unless it has ended.
    pub(crate) fn set_timer(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return };
        let due = record
            .end_of_wait_for_dots(self.clock, self.planted)
            .unwrap_or(record.schedule.step_due(self.clock));
        self.requests.wake_by(id, due);
    }

    /// Ends every strong write that is in flight or queued, as at its deadline.
    #[cold]
    pub fn fail_strong_writes(&mut self, routing: &Routing) {
        let is_strong = |leg: &Leg| leg.outcome.is_none() && matches!(leg.what, LegOperation::Write(_));
        let mut ids: Vec<RecordId> = self.requests.ids().collect();
        ids.retain(|id| {
            let write = self.requests.get_mut(*id).filter(|record| {
                if record.state().is_in_flight() {
                    record.attempt.legs.iter().any(is_strong)
                } else {
                    record.task.is_none() && record.body.may_write_strongly()
                }
            });
            write.map(|record| record.schedule.expire(self.clock)).is_some()
        });
        ids.sort_unstable();
        for id in ids {
            self.check_time(id, routing);
        }
    }

    /// Steps a request down if only the write that was just rejected had kept it at its step.
    pub(crate) fn write_rejected(&mut self, id: RecordId) {
        if self.requests.peek(id).is_some_and(|record| record.schedule.is_overdue()) && self.can_withdraw(id)
        {
            self.decide(id, Ending::NotApplied(Obstacle::StepEnded));
        }
    }

    /// Gives up the legs whose replicas are all absent. Called once per tick.
    pub fn give_up_unreachable(&mut self, routing: &Routing, outbox: &Outbox) {
        let is_hopeless = |id: &LegId| {
            let Some(record) = self.requests.peek(id.record) else { return false };
            let Some(leg) = record.attempt.legs.get(id.leg) else { return false };
            let level = record.schedule.level();
            let may_end = match leg.what {
                LegOperation::Tentative(id) => level == Level::Causal && self.tentative.can_withdraw(id),
                _ => level < Level::Linearizable,
            };
            may_end
                && self.is_causal(record.connection)
                && routing.replicas(leg.group).iter().all(|node| outbox.is_absent(*node))
        };
        let mut hopeless: Vec<LegId> =
            self.reads.waiters().chain(self.tentative.waiters()).filter(is_hopeless).collect();
        // A request that steps down has new legs.
        hopeless.sort_unstable();
        hopeless.dedup_by_key(|leg| leg.record);
        for leg in hopeless {
            self.give_up(leg);
        }
    }

    /// Gives up a leg that is out of reach. The attempt goes on if a node may have another leg.
    pub(crate) fn give_up(&mut self, LegId { record, leg }: LegId) {
        if self.can_withdraw(record) {
            self.decide(record, Ending::NotApplied(Obstacle::OutOfReach(leg)));
        } else {
            self.expire_legs(record, leg..leg + 1);
        }
    }

    /// Moves a request to its next ladder step. No transport has any of its legs.
    fn step_down(&mut self, id: RecordId, writes: Vec<EntryAction>) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        reached(Mark::LadderStepsDown);
        self.stats.step_downs += 1;
        record.schedule.begin_next_step(self.clock);
        if record.state() != State::Sent {
            return self.requests.set_state(id, State::Queued);
        }
        record.attempt.missing = 0;
        record.attempt.observed = Observed::default();
        if let Some(read) = &mut record.attempt.atomic_read {
            read.restart();
        }
        self.send_legs(id, writes);
    }

    /// The session that a request leaves behind if it completes now.
    fn session_after(&self, id: RecordId) -> Session {
        let Some(record) = self.requests.peek(id) else { return impossible() };
        let connection =
            if record.shares_session() { self.connections.get(&record.connection) } else { None };
        let mut session = connection.map_or(&record.session, |it| &it.session).clone();
        if record.schedule.level() != Level::Eventual {
            session.join(&record.attempt.observed.session);
        }
        // A linearizable step may have replaced dots by a time that the connection has not seen.
        if record.schedule.level() == Level::Sequential {
            session.see(record.session.hlc);
        }
        self.watermarks.fold_session_until(&mut session, self.fold_limit_of(record));
        if session.is_too_wide() {
            self.watermarks.fold_session(&mut session);
        }
        session
    }

    fn await_session_room(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        reached(Mark::SessionTooWide);
        record.schedule.stay_at_step();
        record.attempt.awaits_dots = true;
        self.requests.set_state(id, State::Parked(Reason::SessionRoom));
        self.set_timer(id);
    }

    /// Fails a request whose observed dots still do not fit in its session.
    fn discard_result(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let failed = Outcome::Failed(Reason::SessionRoom.failure(record));
        for leg in &mut record.attempt.legs {
            leg.outcome = Some(failed.clone());
        }
        record.attempt.observed = Observed::default();
        self.finish(id, &self.session_after(id));
    }

    /// Builds the reply from the outcomes of all legs, and stores the resulting session.
    fn finish(&mut self, id: RecordId, session: &Session) {
        let Attempt { mut legs, later, mut observed, lists_reads, returns_old_value, .. } =
            self.take_attempt(id);
        let Some(mut record) = self.requests.remove(id) else { return impossible() };
        let is_batched = legs.first().is_some_and(|leg| leg.group == SEQUENCER_CHANNEL);
        let version_read = legs.pop_if(|leg| is_batched && leg.is_read()).and_then(|leg| leg.outcome);
        self.note_setbacks(&record, &legs);
        match (&record.plan.gather, legs.first().and_then(|leg| leg.outcome.as_ref())) {
            (Gather::Steps(steps), Some(Outcome::Done { reply, .. })) => {
                observed.lookups.join(steps.lookups(reply).unwrap_or_default());
            }
            _ => {
                for leg in legs.iter().chain(&later) {
                    observed.lookups.join(leg.lookups);
                }
            }
        }
        self.channels.end_uploads(id);
        if record.shares_session()
            && let Some(connection) = self.connections.get_mut(&record.connection)
        {
            connection.session.clone_from(session);
        }
        let level = record.schedule.level();
        let writes = !legs.iter().all(Leg::is_read);
        if self.conditions.reports_commits() && !is_batched {
            let logged = legs.iter().filter(|leg| matches!(leg.what, LegOperation::Write(_)));
            observed.commits.extend(logged.filter_map(|leg| Some((leg.group, leg.as_of()?))));
        }
        let oldest_state = legs.iter().filter_map(Leg::as_of).min().unwrap_or_default();
        let outcomes = legs.into_iter().map(|leg| leg.outcome.expect("all legs are done")).collect();
        let mut outcome = plan::gather(std::mem::take(&mut record.plan.gather), writes, outcomes);
        let script_reads = lists_reads.then(|| Box::new(read_lists::take(&record.body, &mut outcome)));
        match (&mut outcome, version_read) {
            (Outcome::Done { certificate, .. }, Some(Outcome::Done { certificate: read, .. })) => {
                certificate.version = read.version;
            }
            // The reply is incomplete without its version. A retry gets both from the shard.
            (Outcome::Done { .. }, Some(Outcome::Failed(_))) => outcome = Outcome::Failed(Failure::unknown()),
            _ => {}
        }
        let mut safe = Timestamp::ZERO;
        match &mut outcome {
            Outcome::Failed(failure) => {
                if is_batched
                    && failure.kind == ErrorKind::Unknown
                    && let Some(connection) = self.connections.get_mut(&record.connection)
                {
                    connection.sequenced.stop_joining();
                }
                // A read has no effect, even if it has travelled in a write channel.
                if record.plan.is_read && failure.kind == ErrorKind::Unknown {
                    *failure = no_quorum();
                }
                self.explain(failure, &record.session);
            }
            Outcome::Done { reply, certificate } => {
                // The position of a sequential read depends on what it observed, not on watermarks
                // that arrived in the meantime.
                if !writes && level == Level::Sequential {
                    safe = certificate.as_of;
                    certificate.as_of = record.session.hlc.max(observed.session.hlc);
                }
                if returns_old_value && !reply.is_error() {
                    observed.lookups.add(*reply != Reply::Nil);
                }
            }
        }
        let validity = self.validity_in_line(id, &record, &observed.session, safe, oldest_state);
        let lookups = observed.lookups;
        self.watermarks.fold_session(&mut observed.session);
        let Observed { session: Session { mut dots, .. }, state, dot, age_ms, commits, .. } = observed;
        if let Some(dot) = dot {
            // For its own origin, the write depends only on the session's earlier dot.
            dots.retain(|seen| seen.origin != dot.origin);
            dots.add(Dot { number: record.session.dots.of(dot.origin), ..dot });
        }
        let token = record.body.wants_token.then(|| self.key.seal(session));
        let batched_keys = Some(observed.batched_keys).filter(|keys| !keys.is_empty());
        let batched_keys = batched_keys.map(|keys| Box::new(WrittenKeys(keys)));
        let achieved = Achieved {
            level,
            state,
            dot,
            dots,
            age_ms,
            safe,
            token,
            commits: commits.into(),
            is_batched,
            batched_keys,
            script_reads,
            waited_for: Default::default(),
        };
        let reply = self.reply_to(&record, outcome, achieved);
        match validity {
            Some(validity) => self.finish_in_line(id, record.body, ReadResult { reply, validity, lookups }),
            None => {
                self.stats.lookups.join(lookups);
                self.deliver(&record, reply);
            }
        }
    }

    fn note_setbacks(&mut self, record: &Record, legs: &[Leg]) {
        let Some(connection) = self.connections.get_mut(&record.connection) else { return };
        for leg in legs {
            let failure =
                if let Some(Outcome::Failed(failure)) = &leg.outcome { Some(failure.kind) } else { None };
            connection.setbacks.note(leg.group, failure, self.clock);
        }
    }

    /// The validity of a read's result, if its connection has a line. `safe` is the time up to
    /// which a sequential one is valid, and `oldest_state` the earliest time of its replicas.
    fn validity_in_line(
        &mut self,
        id: RecordId,
        record: &Record,
        observed: &Session,
        safe: Timestamp,
        oldest_state: Timestamp,
    ) -> Option<Validity> {
        let line = &mut self.connections.get_mut(&record.connection).filter(|it| !it.line.is_empty())?.line;
        let level = record.schedule.level();
        if !record.shares_session() || level == Level::Eventual {
            return Some(Validity::ALWAYS);
        }
        let time = record.session.hlc.max(observed.hlc);
        let mut dots = observed.dots.clone();
        let has_gained_dots = self.watermarks.fold(&mut dots) > time
            || dots.iter().any(|dot| dot.number > record.session.dots.of(dot.origin));
        if has_gained_dots && !self.planted.is(Planted::GainedDotIgnored) {
            line.note_news(id);
        }
        Some(match level {
            Level::Sequential => Validity { from: time, until: safe.max(time) },
            // The reply does not tell how long a lock may have held its key back. And a replica
            // replaces dots by the time of their watermark, which it need not have reached.
            Level::Causal => Validity { from: time, until: record.session.hlc.max(time.min(oldest_state)) },
            Level::Linearizable | Level::Eventual => Validity::ALWAYS,
        })
    }

    /// Fails the first request of a queue.
    fn fail(&mut self, id: RecordId, mut failure: Failure) {
        if let Some(record) = self.requests.peek(id)
            && let Some(connection) = self.connections.get(&record.connection)
            && let Ok(session) = session_of(&record.body, &connection.session, &self.key)
        {
            self.explain(&mut failure, &session);
        }
        self.reply(id, Outcome::Failed(failure), Achieved::default());
    }

    /// Ends a request that is not in flight with this reply.
    pub(crate) fn reply(&mut self, id: RecordId, outcome: Outcome, achieved: Achieved) {
        let Some(record) = self.end(id) else { return impossible() };
        self.deliver(&record, self.reply_to(&record, outcome, achieved));
    }

    fn reply_to(&self, record: &Record, outcome: Outcome, mut achieved: Achieved) -> ClientReply {
        let level = record.schedule.level_if_any().unwrap_or(Level::Linearizable);
        let is_read = record.plan.is_read;
        let end = End { outcome: &outcome, level, is_read, me: self.me.node(), clock: self.clock };
        achieved.waited_for = record.waits.cause(record.state(), end);
        ClientReply { connection: record.connection, request: record.request, outcome, achieved }
    }

    fn deliver(&mut self, record: &Record, reply: ClientReply) {
        match record.parent.filter(|parent| self.requests.peek(*parent).is_some()) {
            Some(parent) => self.wakeups.push_back(Wakeup::Parent(parent, Box::new(reply))),
            None => self.replies.push(reply),
        }
    }

    /// Removes a request that is not in flight, and everything that refers to it.
    pub(crate) fn end(&mut self, id: RecordId) -> Option<Box<Record>> {
        let record = self.requests.remove(id)?;
        self.channels.end_uploads(id);
        if let Some(connection) = self.connections.get_mut(&record.connection) {
            connection.queue.pop_front_if(|first| *first == id);
            connection.blocked_by.take_if(|it| *it == id);
            connection.wait.take_if(|it| *it == id);
        }
        match &record.task {
            Some(Task::Blocking(task)) => self.registrations.cancel(id, task),
            Some(Task::Wait(task)) => task.cancel(&mut self.reads),
            Some(Task::Watch(_)) => self.watches.cancel(record.connection),
            None => {}
        }
        Some(record)
    }
}
