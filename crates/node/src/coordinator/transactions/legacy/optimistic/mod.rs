//! Optimistic execution of commands and scripts that need keys of several shards in one place.
//!
//! 1. The client's node reads the keys with their versions: the read set (`copies`).
//! 2. It executes the `command` on the read set, or the `program`: a script, or a transaction that
//!    contains one.
//! 3. It commits the changes in a cross-shard transaction that watches all keys of the read set. If
//!    nothing changed, it only validates the versions.
//!
//! If a key has changed in the meantime, execution restarts. The request therefore takes effect
//! atomically or not at all. Later requests of its connection wait until it completes. Programs on
//! this node that name the same key take `turns`, because only one of them could succeed.
//!
//! A script need not declare its keys. A script that appears to use one shard therefore also passes
//! through here and is first tried on that shard, unless it is known to stay there.

mod command;
mod copies;
mod program;
mod siblings;
mod turns;

pub(crate) use program::ProgramContext;
pub(crate) use siblings::ProgramLetter;

use crate::coordinator::connections::RequestPlan;
use crate::coordinator::plan::Gather;
use crate::coordinator::transactions::{homes, plan};
use crate::coordinator::waiting::RequestPart;
use crate::coordinator::{ClientReply, Coordinator};
use crate::marks::{Mark, reached};
use bytes::Bytes;
use command::CommandRun;
use metadata::routing::Routing;
use program::ProgramRun;
use proto::command::{Command, Request};
use proto::error::{ErrorKind, Failure};
use proto::ids::{ConnectionId, CoreId, RequestId};
use proto::level::Ladder;
use proto::limits::MAX_CROSS_SHARD_EXTENSION_MS;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::session::Session;
use proto::time::Mono;
use proto::versions::{UPGRADE_INCOMPLETE, Versions};
use siblings::About;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use turns::Turns;

const TOO_BUSY: &str = "other clients kept modifying these keys until the deadline; nothing was applied: retry, or give the keys the same {hash tag}";

/// What a request is at.
#[derive(Debug)]
enum Work {
    /// The leader of one shard tries it.
    AtHome,
    /// It waits for its turn.
    InLine(Box<ProgramRun>),
    Program(Box<ProgramRun>),
    Command(Box<CommandRun>),
}

/// What follows an answer of the shards.
#[derive(Debug)]
enum Next {
    Ask(Command),
    /// A key has changed. Execution restarts with this command.
    Again(Command),
    /// Other cores of this node have replicas of these keys.
    Borrow(Vec<Bytes>),
    Answer(Reply),
}

/// A request in progress.
#[derive(Debug)]
struct Crossing {
    request: RequestId,
    body: Request,
    /// The session in which it began, with what it has seen since.
    session: Session,
    work: Work,
    until: Mono,
    /// By how much `until` may still be extended.
    extension_left: Duration,
}

/// All such requests of this node's clients. A connection has one at a time.
#[derive(Debug, Default)]
pub(crate) struct Crossings {
    in_progress: BTreeMap<ConnectionId, Crossing>,
    /// Answers to the requests that they consist of.
    answered: Vec<ClientReply>,
    turns: Turns,
    letters: VecDeque<(CoreId, ProgramLetter)>,
}

impl Crossings {
    /// Whether there is one on this connection. Nothing behind it begins.
    pub(in crate::coordinator) fn have(&self, connection: ConnectionId) -> bool {
        self.in_progress.contains_key(&connection)
    }

    /// Moves the default deadlines by this much (`coordinator::busy`).
    pub(in crate::coordinator) fn extend_deadlines(&mut self, span: Duration) {
        for crossing in self.in_progress.values_mut() {
            let by = span.min(crossing.extension_left);
            crossing.extension_left -= by;
            crossing.until = crossing.until + by;
        }
    }

    /// Whether this request is in progress.
    pub(in crate::coordinator) fn are_at(&self, connection: ConnectionId, request: RequestId) -> bool {
        self.in_progress.get(&connection).is_some_and(|crossing| crossing.request == request)
    }
}

/// Whether the keys that a request names have to be brought together.
pub(in crate::coordinator) fn needs_copies(command: &Command, planned: &RequestPlan) -> bool {
    matches!(planned.gather, Gather::OnCopies)
        || matches!(command, Command::Across(across) if !across.reads_streams())
            && planned.operations.len() > 1
}

impl Coordinator {
    /// Begins such a request: everything before it is answered.
    pub(in crate::coordinator) fn begin_crossing(
        &mut self,
        part: RequestPart,
        is_tried_at_home: bool,
        now: Mono,
        routing: &Routing,
    ) {
        let RequestPart { connection, request, body, session, until } = part;
        let at_home = is_tried_at_home.then(|| body.command.clone());
        let extension_ms = if body.deadline_ms.is_none() { MAX_CROSS_SHARD_EXTENSION_MS } else { 0 };
        let extension_left = Duration::from_millis(extension_ms);
        let crossing = Crossing { request, body, session, work: Work::AtHome, until, extension_left };
        self.crossings.in_progress.insert(connection, crossing);
        match at_home {
            Some(command) => self.ask_for_crossing(connection, command, now, routing),
            None => self.begin_copying(connection, now, routing),
        }
    }

    fn begin_copying(&mut self, connection: ConnectionId, now: Mono, routing: &Routing) {
        if routing.protocol() < Versions::ACROSS {
            return self.fail_crossing(connection, Failure::new(ErrorKind::Retry, UPGRADE_INCOMPLETE));
        }
        let Some(crossing) = self.crossings.in_progress.get_mut(&connection) else { return };
        crossing.body.ladder = Ladder::default();
        // Each part has a copy of the request, with a command of its own.
        match std::mem::replace(&mut crossing.body.command, Command::SessionToken) {
            Command::Across(across) => {
                reached(Mark::CommandCrossesShards);
                let run = CommandRun::new(*across);
                let first = run.first();
                crossing.work = Work::Command(Box::new(run));
                self.ask_for_crossing(connection, first, now, routing);
            }
            other => match plan::program(&other, self.seed) {
                Ok(program) => {
                    reached(Mark::ScriptCrossesShards);
                    let run = ProgramRun::new(program, self.planted);
                    let keys = run.contended_keys();
                    crossing.work = Work::InLine(Box::new(run));
                    self.tell_core(CoreId::FIRST, connection, About::Enters(keys));
                }
                Err(failure) => self.fail_crossing(connection, failure),
            },
        }
    }

    /// Sends one of the requests that it consists of.
    fn ask_for_crossing(&mut self, connection: ConnectionId, command: Command, now: Mono, routing: &Routing) {
        let Some(crossing) = self.crossings.in_progress.get(&connection) else { return };
        let part = RequestPart {
            connection,
            request: crossing.request,
            body: Request { command, ..crossing.body.clone() },
            session: crossing.session.clone(),
            until: crossing.until,
        };
        self.start_part(part, now, routing);
    }

    /// Takes an answer if it is for a part of such a request. Returns it otherwise.
    pub(in crate::coordinator) fn crossing_answered(&mut self, answer: ClientReply) -> Option<ClientReply> {
        if !self.crossings.are_at(answer.connection, answer.request) {
            return Some(answer);
        }
        self.crossings.answered.push(answer);
        None
    }

    /// Goes on with the requests whose parts were answered, or whose turn has come. Returns whether
    /// there were any.
    pub(crate) fn go_on_crossing(&mut self, ctx: &mut ProgramContext<'_>) -> bool {
        let mut any = false;
        for answer in std::mem::take(&mut self.crossings.answered) {
            any = true;
            if let Some(answer) = self.crossing_goes_on(answer, ctx) {
                self.close_crossing(answer.connection);
                self.answered(answer);
            }
        }
        self.send_program_letters(ctx) || any
    }

    fn take_turn(&mut self, connection: ConnectionId, ctx: &mut ProgramContext<'_>) {
        let Some(crossing) = self.crossings.in_progress.get_mut(&connection) else { return };
        match std::mem::replace(&mut crossing.work, Work::AtHome) {
            Work::InLine(mut run) => {
                let first = run.begin(ctx);
                crossing.work = Work::Program(run);
                self.do_next(connection, first, ctx);
            }
            // The turn was that of an earlier program, whose deadline came first.
            other => crossing.work = other,
        }
    }

    fn do_next(&mut self, connection: ConnectionId, next: Next, ctx: &ProgramContext<'_>) {
        let Some(crossing) = self.crossings.in_progress.get(&connection) else { return };
        match next {
            _ if ctx.now.mono >= crossing.until => self.fail_crossing(connection, too_busy()),
            Next::Ask(command) => self.ask_for_crossing(connection, command, ctx.now.mono, ctx.routing),
            Next::Again(command) => {
                reached(Mark::CommandCrossesAgain);
                self.ask_for_crossing(connection, command, ctx.now.mono, ctx.routing);
            }
            Next::Borrow(keys) => self.borrow(connection, keys, ctx),
            Next::Answer(_) => unreachable!("only a reply from the shards ends a request"),
        }
    }

    /// Takes the next step. Returns the answer for the client if that was the last one.
    fn crossing_goes_on(
        &mut self,
        mut answer: ClientReply,
        ctx: &mut ProgramContext<'_>,
    ) -> Option<ClientReply> {
        let (connection, now) = (answer.connection, ctx.now.mono);
        let crossing = self.crossings.in_progress.get_mut(&connection)?;
        crossing.session.dots.join(&answer.achieved.dots);
        let Outcome::Done { reply, certificate } = &mut answer.outcome else { return Some(answer) };
        let next = match &mut crossing.work {
            Work::AtHome if homes::has_left(reply) => {
                self.begin_copying(connection, now, ctx.routing);
                return None;
            }
            Work::Program(run) if !reply.is_error() => run.answered(reply, ctx),
            Work::Command(run) if !reply.is_error() => run.answered(reply, certificate.as_of),
            _ => return Some(answer),
        };
        crossing.session.see(certificate.as_of);
        match next {
            Next::Answer(result) => {
                *reply = result;
                return Some(answer);
            }
            next => self.do_next(connection, next, ctx),
        }
        None
    }

    /// Ends the programs whose turn has not come by their deadline.
    pub(in crate::coordinator) fn look_at_crossings(&mut self, now: Mono) {
        let is_late = |crossing: &Crossing| matches!(crossing.work, Work::InLine(_)) && now >= crossing.until;
        let late = self.crossings.in_progress.iter().filter(|(_, crossing)| is_late(crossing));
        for connection in late.map(|(connection, _)| *connection).collect::<Vec<_>>() {
            self.fail_crossing(connection, too_busy());
        }
    }

    fn fail_crossing(&mut self, connection: ConnectionId, failure: Failure) {
        if let Some(request) = self.close_crossing(connection) {
            self.answered(ClientReply::at_once(connection, request, Outcome::Failed(failure)));
        }
    }

    /// The request of this connection is over, or its client is gone.
    pub(in crate::coordinator) fn close_crossing(&mut self, connection: ConnectionId) -> Option<RequestId> {
        let crossing = self.crossings.in_progress.remove(&connection)?;
        if matches!(crossing.work, Work::InLine(_) | Work::Program(_)) {
            self.tell_core(CoreId::FIRST, connection, About::Leaves);
        }
        Some(crossing.request)
    }
}

fn too_busy() -> Failure {
    Failure::new(ErrorKind::Retry, TOO_BUSY)
}
