//! Decides whether the weak writes on which a request depends let it start.
//!
//! A strong write starts only when every tentative write that its session depends on is resolved,
//! because the log must order it after them (`docs/internals/protocol.md`, *Sessions*, rule 1). It
//! waits until watermarks cover the session's dots. If its ladder step ends first, it moves to the
//! next step. A request also waits if its session could get more dots than fit in a token.
//!
//! `precedence` limits these waits unless the session is causal, and adds this node's own writes.

use crate::connections::{Connection, OrderingClass, QueuedRequest};
use crate::invalid;
use crate::precedence::{Horizon, Precedence, remove_covered};
use crate::request_plan::RequestPlan;
use instruments::Planted;
use metadata::routing::Routing;
use proto::command::{Command, InSession, Request};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::level::Level;
use proto::limits::MAX_SESSION_DOTS;
use proto::session::{Session, TokenKey};
use proto::tentative::Dots;
use proto::time::Mono;
use worker::deadline::{Deadline, Excused};
use worker::outcomes::{behind, no_quorum};
use worker::watermarks::Watermarks;

/// Whether a request may start.
pub(super) enum Readiness {
    /// The request begins in this session.
    Ready(Session),
    /// The request waits, and must be examined again by this time.
    Waits(Mono),
    /// The request ends with this failure.
    Rejected(Failure),
}

/// What the decision depends on, apart from the request.
pub(super) struct Gate<'a> {
    pub(super) now: Mono,
    pub(super) excused: Excused,
    pub(super) routing: &'a Routing,
    pub(super) watermarks: &'a Watermarks,
    pub(super) precedence: &'a mut Precedence,
    pub(super) planted: Planted,
}

impl Gate<'_> {
    /// Replaces the dots that watermarks cover in the session of the first queued request, by times
    /// up to `limit`. Returns whether the request may start at its current ladder step, or at the
    /// next one if that has expired.
    pub(super) fn first_of(
        &mut self,
        connection: &mut Connection,
        planned: &mut RequestPlan,
        (limit, key): (Option<Timestamp>, &TokenKey),
        step_downs: &mut u64,
    ) -> Readiness {
        self.watermarks.fold_session_until(&mut connection.session, limit);
        let Some(QueuedRequest { body, arrived, .. }) = connection.waiting.front() else {
            return Readiness::Ready(Session::default());
        };
        let limit = limit.filter(|_| !matches!(body.command, Command::Changes(_)));
        let mut session = match session_of(body, &connection.session, (self.watermarks, limit), key) {
            Ok(session) => session,
            Err(failure) => return Readiness::Rejected(failure),
        };
        loop {
            let Some(until) = planned.until.or_else(|| planned.ladder_position.next(self.now, self.excused))
            else {
                return Readiness::Rejected(planned.blocker.take().unwrap_or_else(no_quorum));
            };
            planned.until = Some(until);
            let until = until.due(self.excused);
            // Each attempt of a blocking command waits by itself, until its own deadline.
            if matches!(body.command, Command::Blocking(_)) {
                return Readiness::Ready(session);
            }
            let (wake, forgotten) =
                self.examine(planned, &mut session, (*arrived, &mut connection.horizon), until);
            if body.session == InSession::Connection {
                remove_covered(&mut connection.session.dots, &forgotten);
                connection.session.is_causal |= session.is_causal;
            }
            match wake {
                None => return Readiness::Ready(session),
                Some(wake) if self.now < until => {
                    if self.planted.is(Planted::WaitingStepNotExtended) {
                        planned.until = Some(Deadline::fixed(until));
                    }
                    return Readiness::Waits(wake);
                }
                Some(_) => (planned.until, planned.wait.limit) = Default::default(),
            }
            *step_downs += u64::from(planned.ladder_position.has_next());
        }
    }

    /// Examines a request at its ladder step, which ends at `until`, and sets its blocker. Returns
    /// when to examine it again if it must wait, and the dots that its session has forgotten.
    pub(super) fn examine(
        &mut self,
        planned: &mut RequestPlan,
        session: &mut Session,
        arrival: (Mono, &mut Option<Box<Horizon>>),
        until: Mono,
    ) -> (Option<Mono>, Dots) {
        let (now, level, ordering) = (self.now, planned.ladder_position.level(), planned.ordering);
        if blocker(session, ordering, level).is_some() {
            self.watermarks.fold_session(session);
        }
        let (mut forgotten, mut ends) = (Dots::NONE, until);
        if !(session.dots.is_empty() || session.is_causal || self.planted.is(Planted::StrongSessionWaits)) {
            if blocker(session, ordering, level).is_some() {
                ends = planned.wait.limit.ends(now, until);
            }
            let ended = (now >= ends).then_some(planned.wait.limit);
            forgotten = self.precedence.forget(&mut session.dots, self.watermarks, ended);
        }
        planned.blocker = blocker(session, ordering, level);
        let mut wake = planned.blocker.is_some().then_some(ends);
        if level == Level::Linearizable || level == Level::Sequential && is_write(ordering) {
            self.precedence.look_up(&mut planned.wait, &planned.operations, arrival, now, self.routing);
            // If the session blocks the request anyway, passing this node's writes gains nothing.
            let never_passes = planned.ladder_position.ends_weak() || wake.is_some() && session.is_causal;
            if let Some(ends) = self.precedence.await_writes(&mut planned.wait, now, until, never_passes) {
                wake = wake.or(Some(ends));
                planned.blocker.get_or_insert_with(no_quorum);
            }
        }
        (wake, forgotten)
    }
}

fn is_write(ordering: OrderingClass) -> bool {
    !matches!(ordering, OrderingClass::Read | OrderingClass::OrderedRead)
}

/// The session in which a request begins.
pub(super) fn session_of(
    body: &Request,
    connection: &Session,
    (watermarks, limit): (&Watermarks, Option<Timestamp>),
    key: &TokenKey,
) -> Result<Session, Failure> {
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
    watermarks.fold_session_until(&mut session, limit);
    Ok(session)
}

/// Why a request of this class and level cannot start in this session, if it cannot.
fn blocker(session: &Session, ordering: OrderingClass, level: Level) -> Option<Failure> {
    if session.dots.is_empty() {
        return None;
    }
    let is_write = is_write(ordering);
    let is_full = session.dots.len() >= MAX_SESSION_DOTS && level == Level::Causal;
    if session.is_too_wide() || (is_write && is_full) {
        return Some(behind());
    }
    (is_write && !level.is_weak()).then(unresolved_dependencies)
}

/// The error for a strong write whose session still has dots at the deadline.
fn unresolved_dependencies() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "this session depends on tentative writes that were not resolved before the deadline, its own or those that it has read; nothing was applied: retry when their nodes are reachable and have caught up, or write in a new session",
    )
}
