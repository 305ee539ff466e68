//! Sends the requests of these clients, and matches their replies. Each pipeline has a connection
//! of its own.

use super::{OfflineClients, Purpose};
use crate::runner::verdict::Failure;
use crate::workload::transacting::{request, transaction};
use crate::world::{Answer, World};
use node::io::Input;
use proto::command::{Command, InSession, Request};
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::level::{Ladder, Level};
use proto::log_entry::ClientRequestId;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::tentative::Dot;

/// Their connections have numbers from here on.
const FIRST_CONNECTION: u64 = 1 << 42;
const DEADLINE_MS: u64 = 500;

/// A request, as command lines with their options. Several lines are a transaction.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) lines: Vec<String>,
    pub(super) level: Level,
    pub(super) id: Option<ClientRequestId>,
    /// The session that it continues.
    pub(super) token: Option<String>,
}

impl Call {
    pub(super) fn new(lines: Vec<String>, level: Level) -> Call {
        Call { lines, level, id: None, token: None }
    }

    pub(super) fn command(&self) -> Command {
        if let [line] = &self.lines[..] { request(line) } else { transaction(&self.lines) }.command
    }

    pub(super) fn is_read(&self) -> bool {
        self.lines.len() == 1 && matches!(self.command(), Command::Read { .. })
    }

    fn into_request(self) -> Request {
        let plain = Request::new(self.command());
        Request {
            ladder: Ladder::of(self.level),
            deadline_ms: Some(DEADLINE_MS),
            client: self.id,
            session: self.token.map_or(InSession::Connection, |token| InSession::Token(token.into())),
            wants_token: self.level == Level::Causal,
            ..plain
        }
    }
}

/// A successful reply with its metadata.
pub(super) struct Served {
    pub(super) reply: Reply,
    pub(super) by: NodeId,
    pub(super) as_of_ms: u64,
    pub(super) dot: Option<Dot>,
    pub(super) token: Option<String>,
}

/// How a request has ended.
pub(super) enum Ended {
    Served(Served),
    /// It had no effect.
    Rejected,
    /// It may have an effect, now or later.
    Unknown,
}

impl Ended {
    /// `None` for a reply that no valid request can get.
    fn of(Answer { outcome, achieved, .. }: &Answer) -> Option<Ended> {
        match outcome {
            Outcome::Done { reply, .. } if reply.is_error() => None,
            Outcome::Done { reply, certificate } => Some(Ended::Served(Served {
                reply: reply.clone(),
                by: certificate.served_by,
                as_of_ms: certificate.as_of.wall_ms(),
                dot: achieved.dot,
                token: achieved.token.clone(),
            })),
            Outcome::Failed(failure) => match failure.kind {
                ErrorKind::Invalid | ErrorKind::Level => None,
                ErrorKind::Unknown | ErrorKind::Closed => Some(Ended::Unknown),
                _ => Some(Ended::Rejected),
            },
        }
    }
}

/// A pipeline in flight.
pub(super) struct Pending {
    pub(super) node: usize,
    process: u64,
    /// In the order in which they were sent.
    pub(super) requests: Vec<(Purpose, Option<Ended>)>,
    /// The lowest reading of its node's wall clock since it was sent.
    pub(super) earliest_ms: u64,
}

impl World {
    /// Sends a pipeline to a node that serves.
    pub(super) fn send_offline(
        &mut self,
        all: &mut OfflineClients,
        node: usize,
        calls: Vec<(Call, Purpose)>,
    ) {
        let connection = ConnectionId(FIRST_CONNECTION + all.source.next_number());
        let process = self.serving_process(node).expect("the caller has checked");
        let mut requests = Vec::new();
        for (call, purpose) in calls {
            requests.push((purpose, None));
            let request = RequestId(requests.len() as u64);
            self.note(node, "asked", || format!("connection {}, request {request}: {call:?}", connection.0));
            self.enqueue(node, Input::Request { connection, request, body: call.into_request() });
        }
        all.pending.insert(connection, Pending { node, process, requests, earliest_ms: u64::MAX });
    }

    /// Ends the pipelines that were sent to an earlier process of this node.
    pub(super) fn end_lost_pipelines(&self, all: &mut OfflineClients, node: usize) {
        let running = self.machines[node].process.as_ref().map(|process| process.number);
        let is_lost = |_: &ConnectionId, it: &mut Pending| it.node == node && Some(it.process) != running;
        for (_, pending) in all.pending.extract_if(.., is_lost).collect::<Vec<_>>() {
            all.ended(pending, self);
        }
    }

    /// Takes a reply, if one of these clients waits for it.
    pub(crate) fn offline_client_receives(&mut self, node: usize, answer: &Answer) -> Result<(), Failure> {
        let connection = answer.connection;
        let Some(pending) = self.offline.as_mut().and_then(|all| all.pending.get_mut(&connection)) else {
            return Ok(());
        };
        let invalid = || {
            Failure::safety(
                "replies are valid",
                format!("connection {} got {:?}", connection.0, answer.outcome),
            )
        };
        pending.requests[answer.request.0 as usize - 1].1 = Some(Ended::of(answer).ok_or_else(invalid)?);
        let is_complete = pending.requests.iter().all(|(_, ended)| ended.is_some());
        self.note(node, "achieved", || format!("connection {}: {:?}", connection.0, answer.achieved));
        if is_complete && let Some(mut all) = self.offline.take() {
            let pending = all.pending.remove(&connection).expect("it was just seen");
            all.ended(pending, self);
            self.offline = Some(all);
            self.enqueue(node, Input::ConnectionClosed { connection });
        }
        Ok(())
    }
}
