//! Decides whether the weak writes on which a request depends let it start.
//!
//! A strong write starts only when every tentative write that its session depends on is resolved,
//! because the log must order it after them (`docs/internals/reads.md`, *Sessions*, rule 1). It
//! waits until watermarks cover the session's dots. If its ladder step ends first, it moves to the
//! next step. A request also waits if its session could get more dots than fit in a token.
//!
//! `precedence` limits these waits unless the session is causal, and adds this node's own writes.

use crate::connections::OrderingClass;
use crate::life_cycle::ending::Obstacle;
use crate::life_cycle::{Reason, Record, RecordId, Task};
use crate::precedence::remove_covered;
use crate::{Coordinator, invalid};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::limits::MAX_SESSION_DOTS;
use proto::log::tentative::Dots;
use proto::request::command::{Command, InSession, Request};
use proto::request::error::Failure;
use proto::request::level::Level;
use proto::request::session::{Session, TokenKey};

impl Coordinator {
    /// Determines the session of a queue's first request, at its current ladder step. Returns what
    /// keeps the request from starting in it.
    pub(super) fn check_weak_writes(&mut self, id: RecordId, routing: &Routing) -> Option<Obstacle> {
        if let Some(failure) = self.open_session(id) {
            return Some(Obstacle::Rejected(failure));
        }
        let parent = self.requests.peek(id).and_then(|record| self.requests.peek(record.parent?));
        let checks_names = parent.is_some_and(|parent| matches!(parent.task, Some(Task::Watch(_))));
        let record = self.requests.get_mut(id).or_else(impossible)?;
        let connection = self.connections.get_mut(&record.connection).or_else(impossible)?;
        let Record { body, schedule, plan, session, .. } = record;
        // Each sub-request of a blocking command waits by itself, before its first step.
        if record.parent.is_none() {
            schedule.begin(self.clock);
        }
        if checks_names || matches!(body.command, Command::Blocking(_)) {
            return None;
        }
        let now = self.clock.now;
        let until = schedule.step_due(self.clock);
        let level = schedule.level();
        let is_write = !plan.ordering.is_read();
        if reason_to_wait(session, is_write, level).is_some() {
            self.watermarks.fold_session(session);
        }
        let mut forgotten = Dots::NONE;
        let mut ends = until;
        if !(session.dots.is_empty() || session.is_causal || self.planted.is(Planted::StrongSessionWaits)) {
            if reason_to_wait(session, is_write, level).is_some() {
                ends = plan.wait.limit.ends(now, until);
            }
            let ended = (now >= ends).then_some(plan.wait.limit);
            forgotten = self.precedence.forget(&mut session.dots, &self.watermarks, ended);
        }
        if body.session == InSession::Connection {
            remove_covered(&mut connection.session.dots, &forgotten);
            connection.session.is_causal |= session.is_causal;
        }
        let mut wait = reason_to_wait(session, is_write, level).map(|reason| (reason, ends));
        if level == Level::Linearizable || level == Level::Sequential && is_write {
            let arrived = schedule.arrived();
            let horizon = &mut connection.horizon;
            self.precedence.look_up(&mut plan.wait, &plan.operations, arrived, horizon, now, routing);
            // If the session blocks the request anyway, passing this node's writes gains nothing.
            let never_passes = schedule.ends_weak() || wait.is_some() && session.is_causal;
            wait = wait.or(self.precedence.await_writes(&mut plan.wait, now, until, never_passes));
        }
        let Some((reason, ends)) = wait else {
            if let Some(unfolded) = plan.unfolded.take() {
                *session = unfolded;
            }
            // That happens to a write that was returned.
            return (is_write && now >= until && schedule.has_next_step()).then_some(Obstacle::StepEnded);
        };
        reached(Mark::SessionAwaitsDecision);
        if self.planted.is(Planted::WaitingStepNotExtended) {
            schedule.fix_step_end(self.clock);
        }
        let record = self.requests.peek(id)?;
        Some(if self.waits_in_vain(record) {
            Obstacle::Rejected(reason.failure(record))
        } else {
            Obstacle::Waits(reason, ends)
        })
    }

    /// Gives a request its session, in which times replace the dots that watermarks cover. Returns
    /// the error for an invalid token.
    fn open_session(&mut self, id: RecordId) -> Option<Failure> {
        let limit = self.fold_limit();
        let record = self.requests.get_mut(id).or_else(impossible)?;
        let connection = self.connections.get_mut(&record.connection).or_else(impossible)?;
        let shared = &mut connection.session;
        if record.plan.ordering == OrderingClass::Strong {
            if self.planted.is(Planted::OtherShardsDotsForgotten) {
                shared.dots = Dots::NONE;
            }
            if self.planted.is(Planted::FoldAfterProposal) && record.plan.unfolded.is_none() {
                record.plan.unfolded = session_of(&record.body, shared, &self.key).ok();
            }
        }
        // Blocking commands and reads of changes need the newest state.
        let limit_of_record = if record.parent.is_none() { limit } else { None };
        self.watermarks
            .fold_session_until(shared, if record.shares_session() { limit_of_record } else { limit });
        match session_of(&record.body, shared, &self.key) {
            Ok(session) => record.session = session,
            Err(failure) => return Some(failure),
        }
        if record.plan.ordering == OrderingClass::CAUSAL
            && let Some(numbered) = connection.numbered()
            && !self.planted.is(Planted::NumberedDotForgotten)
        {
            reached(Mark::CausalWriteFollowsNumber);
            record.session.join(numbered);
        }
        let limit = if matches!(record.body.command, Command::Changes(_)) { None } else { limit_of_record };
        self.watermarks.fold_session_until(&mut record.session, limit);
        None
    }
}

/// The session in which a request begins, given that of its connection.
pub(super) fn session_of(body: &Request, connection: &Session, key: &TokenKey) -> Result<Session, Failure> {
    let open = |token| key.open_all(token).map_err(|bad| invalid(bad.to_string()));
    let mut session = match (&body.session, &body.command) {
        (InSession::Token(token), _) => open(token)?,
        (InSession::Connection, Command::SessionResume { token }) => {
            let mut both = open(token)?;
            both.join(connection);
            both
        }
        (InSession::Connection, _) => connection.clone(),
    };
    session.is_causal |= body.ladder.has(Level::Causal);
    Ok(session)
}

/// Why a request at this level cannot start in this session, if it cannot.
fn reason_to_wait(session: &Session, is_write: bool, level: Level) -> Option<Reason> {
    let is_full = session.dots.len() >= MAX_SESSION_DOTS && level == Level::Causal;
    if session.is_too_wide() || (is_write && is_full) {
        return Some(Reason::FullSession);
    }
    (is_write && !level.is_weak() && !session.dots.is_empty()).then_some(Reason::Dependencies)
}
