//! The clients of a story: their connections, sessions and requests.
//!
//! `1` is a connection to node 1, and `1.b` a second one; each connection has its own session.
//! `ann@2` is a named client that carries its session token from node to node. `all` sends to every
//! running node. A line with the tag `later` does not wait; its reply is printed when it arrives.
//!
//! Invariant: a request gets one reply, in the order of its connection. If the connection ends
//! first, the client does not learn the outcome.

use super::Cluster;
use super::{output, syntax};
use crate::clients::call::{Argv, Call};
use crate::clients::sockets::{Owner, Response, SocketId};
use crate::world::schedule::{MILLISECOND, SECOND};
use bytes::Bytes;
use proto::commands::{parse_request, resolve};
use proto::hlc::Timestamp;
use proto::limits::MAX_BUSY_MS;
use proto::request::outcome::Outcome;
use resp::Port;
use std::collections::{BTreeMap, VecDeque};

/// How much longer than its deadline a client waits before the story prints that there was no
/// reply, in nanoseconds.
const GRACE_NS: u64 = 5 * SECOND;

/// A request in flight.
#[derive(Debug)]
struct PendingRequest {
    line: String,
    session: Option<String>,
    is_ladder: bool,
    /// Whether the story has continued without its reply.
    later: bool,
    shows: ReplyDetails,
}

/// An open connection.
#[derive(Debug)]
struct Connection {
    who: String,
    waiting: VecDeque<PendingRequest>,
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
    port: Port,
    connections: BTreeMap<SocketId, Connection>,
    tokens: BTreeMap<String, String>,
    /// The reply for which the story waits, once it has arrived.
    awaited: Option<String>,
    /// Versions in the order in which the story met them.
    versions: Vec<Timestamp>,
}

impl Clients {
    /// Clients that connect to this port.
    pub(super) fn new(port: Port) -> Clients {
        Clients { port, ..Clients::default() }
    }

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
        let request = parse_request(&argv).ok().map(|parsed| parsed.request);
        let (session, node) = match who.split_once('@') {
            Some((name, node)) => (Some(name.to_owned()), node),
            None => (None, who.split('.').next().unwrap_or_default()),
        };
        let node = syntax::node(node, self.world.nodes())?;
        let call = Call::of(match &session {
            Some(name) => in_session(argv, self.clients.tokens.get(name))?,
            None => argv,
        });
        let Some(socket) = self.socket_of(who, node) else {
            return Ok(format!("{text} → no connection\n"));
        };
        let later = tags.contains(&"later");
        let pending = PendingRequest {
            line: text.clone(),
            session,
            is_ladder: request.as_ref().is_some_and(|request| request.ladder.steps().len() > 1),
            later,
            shows: ReplyDetails { who: tags.contains(&"who"), version: tags.contains(&"version") },
        };
        let open = || Connection { who: who.to_owned(), waiting: VecDeque::new() };
        self.clients.connections.entry(socket).or_insert_with(open).waiting.push_back(pending);
        self.world.send_call(socket, &call);
        if later {
            return Ok(String::new());
        }
        let deadline_ms = request.and_then(|it| it.deadline_ms).or(self.clients.port.consistency.deadline_ms);
        Ok(format!("{text} → {}\n", self.await_reply(deadline_ms.unwrap_or(MAX_BUSY_MS))?))
    }

    /// A client's connection, or a new one if it has none.
    fn socket_of(&mut self, who: &str, node: usize) -> Option<SocketId> {
        let known = self.clients.connections.iter().find(|(_, it)| it.who == who).map(|(socket, _)| *socket);
        known.or_else(|| self.world.connect_to(node, self.clients.port, Owner::Controller))
    }

    fn await_reply(&mut self, deadline_ms: u64) -> Result<String, String> {
        let until = self.world.now().after(deadline_ms * MILLISECOND + GRACE_NS);
        while self.clients.awaited.is_none() && self.next_event(until)? {}
        for pending in self.clients.connections.values_mut().flat_map(|it| &mut it.waiting) {
            pending.later = true;
        }
        Ok(self.clients.awaited.take().unwrap_or_else(|| "no reply".to_owned()))
    }

    /// Takes the replies and messages that have arrived, and ends the connections that were closed.
    pub(super) fn read_replies(&mut self) {
        let mut connections = std::mem::take(&mut self.clients.connections);
        while let Some(response) = self.world.sockets.take_response(|it| connections.contains_key(&it)) {
            let Connection { who, waiting } =
                connections.get_mut(&response.socket).expect("it was just found");
            let pending = waiting.pop_front().expect("each call has one response");
            let text = self.read_reply(&pending, &response);
            self.deliver_reply(who, &pending, text);
        }
        connections.retain(|socket, Connection { who, waiting }| {
            for message in self.world.sockets.take_pushes(*socket) {
                self.happened(&format!("{who} receives {}", output::reply(&message)));
            }
            let is_open = self.world.sockets.is_open(*socket);
            if !is_open {
                for pending in waiting {
                    self.deliver_reply(who, pending, "the connection is lost".to_owned());
                }
            }
            is_open
        });
        self.clients.connections = connections;
    }

    /// Keeps the session token of a reply, and returns its text.
    fn read_reply(&mut self, pending: &PendingRequest, response: &Response) -> String {
        let Response { reply, outcome, achieved, is_from_core, .. } = response;
        if !is_from_core {
            return if reply.is_error() { output::rejection(reply) } else { output::reply(reply) };
        }
        if let (Some(name), Some(token)) = (&pending.session, &achieved.token) {
            self.clients.tokens.insert(name.clone(), token.clone());
        }
        let version = match outcome {
            Outcome::Done { certificate, .. } if pending.shows.version => {
                Some(self.clients.version(certificate.version))
            }
            _ => None,
        };
        output::answer(
            outcome,
            achieved,
            pending.is_ladder.then_some(achieved.level),
            version,
            pending.shows.who,
        )
    }

    fn deliver_reply(&mut self, who: &str, pending: &PendingRequest, text: String) {
        if pending.later {
            self.happened(&format!("{who} receives {} → {text}", pending.line));
        } else {
            self.clients.awaited = Some(text);
        }
    }
}

/// A command as a `WITH` that continues the session of this token, and returns the next token.
fn in_session(mut argv: Argv, token: Option<&String>) -> Result<Argv, String> {
    let Ok(row) = resolve(&argv) else { return Ok(argv) };
    if row.name != "with" {
        let key = row.key_positions(&argv).first().map(|at| argv[*at].clone());
        let key =
            key.ok_or("a named client sends only commands with a key; use a connection such as '1:'")?;
        let level = match argv[0].iter().position(|byte| *byte == b'@') {
            Some(at) => argv[0].split_off(at).slice(1..),
            None => "linearizable".into(),
        };
        argv.splice(..0, ["WITH".into(), key, level, "DO".into()]);
    }
    let after = token.into_iter().flat_map(|token| [Bytes::from("AFTER"), token.clone().into()]);
    argv.splice(3..3, after.chain(["META".into()]));
    Ok(argv)
}
