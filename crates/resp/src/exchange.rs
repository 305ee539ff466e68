//! Runs the commands of one HTTP request as a connection to the standalone port.
//!
//! Such a connection has no transport. It begins logged in, with all its input, and its replies are
//! handed over together when it ends.
//!
//! Invariants: every exchange gets one result. No command of a transaction runs outside of it.

use crate::connection::{Awaited, Connection, Peer};
use crate::security::ClientCertificate;
use crate::security::users::Account;
use crate::{Counted, Mode, Port, ReplyBudget};
use bytes::BytesMut;
use core::net::SocketAddr;
use node::Core;
use proto::commands::consistency::Consistency;
use proto::ids::{ConnectionId, RequestId};
use proto::log::entry::ClientRequestId;
use proto::request::command::{Command, InSession, Request};
use proto::request::error::Failure;
use proto::request::level::Ladder;
use proto::request::outcome::{Achieved, Certificate, Outcome, State};
use proto::time::Now;
use proto::values::database::Database;
use std::sync::Arc;
use worker::io::Input;

/// The request that resumes the session. No pipeline has this number.
const RESUME: RequestId = RequestId(0);

/// The commands of a request, and the state that they begin with.
#[derive(Debug)]
pub struct ExchangeRequest {
    /// In RESP.
    pub commands: BytesMut,
    /// The client's address.
    pub remote: SocketAddr,
    /// Its certificate.
    pub certificate: ClientCertificate,
    /// Its user.
    pub account: Arc<Account>,
    /// The selected database.
    pub database: Database,
    /// The options of `CONSISTENCY`.
    pub consistency: Consistency,
    /// For the commands that support it, if no level is chosen.
    pub default_ladder: Ladder,
    /// The session that the commands belong to.
    pub session: InSession,
    /// Whether the session gives up stranded writes, because its client cannot be told to.
    pub gives_up_stranded_writes: bool,
    /// The ID of its only request.
    pub request_id: Option<ClientRequestId>,
}

/// What has become of them. An error means that none has run.
pub type ExchangeResult = Result<Replies, Failure>;

/// The replies of an exchange.
#[derive(Debug)]
pub struct Replies {
    /// In RESP2. Some are missing if the connection has ended early.
    pub encoded: BytesMut,
    /// Counts them in the node's budget for replies.
    pub counted: Counted,
    /// Whether a command without a reply may have run.
    pub is_interrupted: bool,
    /// The weakest level and state that they achieved, and the last one's token.
    pub served: Option<(Certificate, Achieved)>,
}

/// Receives the result of an exchange.
pub trait Responder: std::fmt::Debug + Send {
    /// Whether the client has gone.
    fn is_closed(&self) -> bool;
    /// Hands the result over.
    fn send(self: Box<Self>, result: ExchangeResult);
}

/// The part of a connection that only an HTTP request has.
#[derive(Debug)]
pub(crate) struct Exchange {
    default_ladder: Ladder,
    request_id: Option<ClientRequestId>,
    served: Result<Option<(Certificate, Achieved)>, Failure>,
    responder: Box<dyn Responder>,
}

impl Exchange {
    /// Gives a request the options. Nothing blocks, because a proxy can hide that the client has
    /// gone.
    pub(super) fn fill(&mut self, request: &mut Request) {
        let is_supported = self.default_ladder.steps().iter().any(|step| request.command.has(step.level));
        if !request.level_chosen && is_supported {
            request.ladder = self.default_ladder;
        }
        request.client = request.client.take().or(self.request_id.take());
        request.ignores_version = !request.wants_token;
        request.wants_token |= request.session == InSession::Connection;
        never_block(&mut request.command);
    }

    /// Notes the outcome of a request. Returns whether further commands may run.
    pub(super) fn observe(&mut self, request: RequestId, outcome: &Outcome, achieved: &Achieved) -> bool {
        match (outcome, &mut self.served) {
            (Outcome::Failed(failure), served) if request == RESUME => *served = Err(failure.clone()),
            (Outcome::Done { certificate, .. }, Ok(served)) if achieved.token.is_some() => {
                let mut all = achieved.clone();
                if let Some((_, earlier)) = served {
                    all.level = all.level.min(earlier.level);
                    all.age_ms = all.age_ms.max(earlier.age_ms);
                    all.state = if earlier.state == State::Tentative { earlier.state } else { all.state };
                    all.dots.join(&earlier.dots);
                }
                *served = Some((*certificate, all));
            }
            _ => {}
        }
        self.served.is_ok()
    }

    /// Whether the HTTP client has gone.
    pub(super) fn is_abandoned(&self) -> bool {
        self.responder.is_closed()
    }

    pub(super) fn end(self, encoded: BytesMut, counted: Counted, is_interrupted: bool) {
        self.responder.send(self.served.map(|served| Replies { encoded, counted, is_interrupted, served }));
    }
}

fn never_block(command: &mut Command) {
    match command {
        Command::Blocking(blocking) => blocking.timeout_ms = Some(0),
        Command::Wait { timeout_ms, .. } => *timeout_ms = 0,
        Command::Changes(watch) => {
            watch.timeout_ms = Some(0);
            if let Some((_, command)) = &mut watch.stored {
                never_block(command);
            }
        }
        _ => {}
    }
}

impl ExchangeRequest {
    /// Opens its connection. If it has a session token, its commands wait until that is resumed.
    pub(crate) fn open(
        self,
        id: ConnectionId,
        port: u16,
        responder: Box<dyn Responder>,
        budget: ReplyBudget,
        core: &mut Core,
        now: Now,
    ) -> Box<Connection> {
        let ExchangeRequest { remote, certificate, consistency, default_ladder, request_id, .. } = self;
        let port = Port { consistency, mode: Mode::Standalone(port) };
        let peer = Peer { id: 0, remote, local: None, port, certificate };
        let mut connection = Box::new(Connection::new(id, peer, budget, now.mono));
        let session = connection.session_mut();
        session.account = Some(self.account);
        session.database = self.database;
        connection.usage_mut().name();
        let exchange = Exchange { default_ladder, request_id, served: Ok(None), responder };
        connection.begin_exchange(exchange, self.commands, now.mono);
        if let InSession::Token(token) = self.session {
            let smaller =
                self.gives_up_stranded_writes.then(|| core.without_stranded_writes(&token)).flatten();
            let body = Request::new(Command::SessionResume { token: smaller.map_or(token, Into::into) });
            core.step(now, Input::Request { connection: id, request: RESUME, body });
            connection.await_reply(RESUME, Awaited::Attempt);
        }
        connection
    }
}
