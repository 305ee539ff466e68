//! The clients of a story: their connections, sessions and requests.
//!
//! `1` is a connection to node 1, and `1.b` a second one; each connection has its own session.
//! `ann@2` is a named client that carries its session token from node to node. `all` sends to every
//! running node. A line with the tag `later` does not wait; its reply is printed when it arrives.
//!
//! Invariant: a request gets one reply. If its node's process ends first, the connection is lost
//! and the client does not learn the outcome.

use super::Cluster;
use super::{output, syntax};
use crate::world::schedule::{MILLISECOND, SECOND};
use bytes::Bytes;
use node::io::Input;
use proto::command::{InSession, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, RequestId};
use proto::level::Ladder;
use proto::outcome::{Achieved, Outcome};
use std::collections::BTreeMap;

/// The deadline of a request that names none, in milliseconds.
const DEADLINE_MS: u64 = 1_000;
/// How much longer than its deadline a client waits before the story prints that there was no
/// reply, in nanoseconds.
const GRACE_NS: u64 = 5 * SECOND;

/// A request in flight.
#[derive(Debug)]
struct PendingRequest {
    node: usize,
    who: String,
    line: String,
    session: Option<String>,
    is_ladder: bool,
    later: bool,
    shows: ReplyDetails,
}

/// The metadata that is printed with a reply.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyDetails {
    /// The node that served the request.
    pub(super) who: bool,
    /// The version.
    pub(super) version: bool,
}

/// All clients of a story.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// By name: the process at the other end, the connection, and the number of its next request.
    connections: BTreeMap<String, (u64, ConnectionId, u64)>,
    next_connection: u64,
    tokens: BTreeMap<String, String>,
    waiting: BTreeMap<(ConnectionId, RequestId), PendingRequest>,
    answered: BTreeMap<(ConnectionId, RequestId), String>,
    /// Versions in the order in which the story met them.
    versions: Vec<Timestamp>,
}

impl Clients {
    /// The text for a version: its number, in the order in which the story met versions; 0 is no
    /// version at all. The text also names a version that was met earlier and is newer.
    fn version(&mut self, version: Timestamp) -> String {
        if version == Timestamp::ZERO {
            return "version 0".to_owned();
        }
        let number = match self.versions.iter().position(|known| *known == version) {
            Some(at) => at + 1,
            None => {
                self.versions.push(version);
                self.versions.len()
            }
        };
        match self.versions[..number].iter().position(|known| *known > version) {
            None => format!("version {number}"),
            Some(at) => format!("version {number}, older than version {}", at + 1),
        }
    }

    /// Adds to a client's session everything that another client's session has seen.
    pub(super) fn join(&mut self, name: &str, other: &str) -> Result<(), String> {
        let token = self.tokens.get(other).ok_or_else(|| format!("{other} has no session yet"))?;
        let joined = match self.tokens.get(name) {
            Some(own) => format!("{own}.{token}"),
            None => token.clone(),
        };
        self.tokens.insert(name.to_owned(), joined);
        Ok(())
    }

    /// Begins a new session for a client.
    pub(super) fn forget(&mut self, name: &str) {
        self.tokens.remove(name);
    }
}

impl Cluster {
    /// Sends a client's request, and waits for the reply unless the line has the tag `later`.
    pub(super) fn ask(&mut self, who: &str, line: &[String], tags: &[&str]) -> Result<String, String> {
        if who == "all" {
            let mut printed = String::new();
            for node in 0..self.world.nodes() {
                if self.world.machines[node].process.is_some() {
                    let answer = self.ask(&format!("{}.all", node + 1), line, tags)?;
                    printed += &format!("{}: {}", node + 1, answer);
                }
            }
            return Ok(printed);
        }
        let argv: Vec<Bytes> = line.iter().map(|word| Bytes::from(word.clone())).collect();
        let text = line.join(" ");
        let body = match proto::commands::parse_request(&argv) {
            Ok(parsed) => parsed.request,
            Err(reply) => return Ok(format!("{text} → {}\n", output::parse_error(&reply))),
        };
        let (session, node) = match who.split_once('@') {
            Some((name, node)) => (Some(name.to_owned()), node),
            None => (None, who.split('.').next().unwrap_or_default()),
        };
        let node = syntax::node(node, self.world.nodes())?;
        let Some(life) = self.world.machines[node].process.as_ref().map(|process| process.number) else {
            return Ok(format!("{text} → no connection\n"));
        };
        let timeout_ns = body.deadline_ms.unwrap_or(DEADLINE_MS) * MILLISECOND + GRACE_NS;
        let later = tags.contains(&"later");
        let pending = PendingRequest {
            node,
            who: who.to_owned(),
            line: text.clone(),
            session,
            is_ladder: is_ladder(&body.ladder),
            later,
            shows: ReplyDetails { who: tags.contains(&"who"), version: tags.contains(&"version") },
        };
        let key = self.sends(pending, life, body);
        if later {
            return Ok(String::new());
        }
        let until = self.world.now().after(timeout_ns);
        while self.clients.waiting.contains_key(&key) && self.next_event(until)? {}
        self.clients.waiting.remove(&key);
        let answer = self.clients.answered.remove(&key).unwrap_or_else(|| "no reply".to_owned());
        Ok(format!("{text} → {answer}\n"))
    }

    fn sends(&mut self, pending: PendingRequest, life: u64, body: Request) -> (ConnectionId, RequestId) {
        let clients = &mut self.clients;
        let known = clients.connections.get(&pending.who).filter(|(of, _, _)| *of == life);
        let (id, number) = match known {
            Some((_, id, number)) => (*id, *number),
            None => {
                clients.next_connection += 1;
                (ConnectionId(clients.next_connection), 1)
            }
        };
        clients.connections.insert(pending.who.clone(), (life, id, number + 1));
        let token = pending.session.as_ref().and_then(|name| clients.tokens.get(name));
        let session = token.map(|token| InSession::Token(Bytes::from(token.clone())));
        let body = Request {
            session: session.unwrap_or(body.session),
            wants_token: pending.session.is_some(),
            deadline_ms: body.deadline_ms.or(Some(DEADLINE_MS)),
            ..body
        };
        let (node, key) = (pending.node, (id, RequestId(number)));
        clients.waiting.insert(key, pending);
        self.world.enqueue(node, Input::Request { connection: id, request: RequestId(number), body });
        key
    }

    /// Delivers a reply to its client.
    pub(super) fn reply_arrives(
        &mut self,
        id: ConnectionId,
        request: RequestId,
        answer: (Outcome, Achieved),
    ) {
        if self.writers.receives(id, &answer.0) {
            return;
        }
        let Some(pending) = self.clients.waiting.remove(&(id, request)) else { return };
        let (outcome, achieved) = answer;
        if let (Some(name), Some(token)) = (&pending.session, &achieved.token) {
            self.clients.tokens.insert(name.clone(), token.clone());
        }
        let version = match &outcome {
            Outcome::Done { certificate, .. } if pending.shows.version => {
                Some(self.clients.version(certificate.version))
            }
            _ => None,
        };
        let level = pending.is_ladder.then_some(achieved.level);
        let text = output::answer(&outcome, &achieved, level, version, pending.shows.who);
        self.deliver_reply(pending, (id, request), text);
    }

    fn deliver_reply(&mut self, pending: PendingRequest, key: (ConnectionId, RequestId), text: String) {
        if pending.later {
            self.happened(&format!("{} receives {} → {text}", pending.who, pending.line));
        } else {
            self.clients.answered.insert(key, text);
        }
    }

    /// Ends the connections of a process that is gone.
    pub(super) fn connections_end(&mut self, node: usize) {
        self.writers.disconnect(node);
        let of_node = self.clients.waiting.extract_if(.., |_, pending| pending.node == node);
        for (key, pending) in of_node.collect::<Vec<_>>() {
            self.deliver_reply(pending, key, "the connection is lost".to_owned());
        }
    }
}

fn is_ladder(ladder: &Ladder) -> bool {
    ladder.steps().len() > 1
}
