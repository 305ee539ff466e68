//! The clients' ends of their connections: encodes calls, and decodes the replies.
//!
//! The checkers of the history need the version and the dots of every reply. `WITH … META` would
//! return them, but would keep all requests off the paths of plain commands. So a [`Response`] also
//! has the core's outcome, which is recognised by the reply that it encodes to.
//!
//! Invariant: the calls of a connection are answered in order, each once, until it ends. Its owner
//! learns of the end, unless it has closed the connection itself.

use super::call::Call;
use super::replies::error_kind;
use crate::runner::verdict::Failure;
use crate::world::frontend::Written;
use crate::world::{Event, World};
use bytes::BytesMut;
use proto::commands::consistency::Consistency;
use proto::ids::RequestId;
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::resp::{Version, decode_reply, decode_reply_exact, encode, encode_to_bytes};
use std::collections::{BTreeMap, VecDeque};

/// A connection. No two of a world have the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(pub(crate) u64);

/// The client that gets the responses of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The task with this number.
    Task(usize),
}

/// The result of a call.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub socket: SocketId,
    /// The reply as the client has decoded it, without the metadata.
    pub reply: Reply,
    /// The core's outcome. If the frontend has replied by itself, it is derived from that reply.
    pub outcome: Outcome,
    pub achieved: Achieved,
}

/// A call that waits for its replies.
struct Waiting {
    missing_replies: usize,
    has_meta: bool,
}

struct Socket {
    owner: Owner,
    node: usize,
    defaults: Consistency,
    waiting: VecDeque<Waiting>,
    input: BytesMut,
    /// The core's outcomes whose replies have not arrived.
    outcomes: BTreeMap<RequestId, (Outcome, Achieved)>,
    /// Messages and invalidations that the owner has not taken.
    pushes: Vec<Reply>,
}

/// All open connections.
#[derive(Default)]
pub(crate) struct Sockets {
    open: BTreeMap<SocketId, Socket>,
    count: u64,
}

impl Socket {
    /// Takes the next whole reply. The decoder has no pushes, which are encoded like arrays.
    fn next_reply(&mut self) -> Result<Option<Reply>, String> {
        let Some(&kind) = self.input.first() else { return Ok(None) };
        self.input[0] = if kind == b'>' { b'*' } else { kind };
        match decode_reply(&mut self.input).map_err(|error| format!("{error:?}"))? {
            Some(Reply::Array(parts)) if kind == b'>' => Ok(Some(Reply::Push(parts))),
            Some(reply) => Ok(Some(reply)),
            None => {
                self.input[0] = kind;
                Ok(None)
            }
        }
    }

    /// Decodes the input up to the end of the next call.
    fn next_response(&mut self, socket: SocketId) -> Result<Option<Response>, String> {
        while let Some(reply) = self.next_reply()? {
            if let Reply::Push(parts) = &reply
                && !matches!(parts.first(), Some(Reply::Bulk(kind)) if kind.ends_with(b"subscribe"))
            {
                self.pushes.push(reply);
                continue;
            }
            let call = self.waiting.front_mut().ok_or_else(|| format!("no command asked for {reply:?}"))?;
            call.missing_replies -= 1;
            if call.missing_replies > 0 {
                continue;
            }
            let reply = match reply {
                Reply::Array(mut parts) if call.has_meta && parts.len() == 2 => parts.swap_remove(0),
                reply => reply,
            };
            self.waiting.pop_front();
            let (outcome, achieved) = self.take_outcome(&reply);
            return Ok(Some(Response { socket, reply, outcome, achieved }));
        }
        Ok(None)
    }

    /// Takes the first outcome that has this reply. Earlier ones belong to requests that the
    /// frontend has made for itself, or whose replies it has translated.
    fn take_outcome(&mut self, reply: &Reply) -> (Outcome, Achieved) {
        if let Some((&request, _)) = self.outcomes.iter().find(|(_, (outcome, _))| is_sent_as(outcome, reply))
        {
            self.outcomes = self.outcomes.split_off(&request);
            return self.outcomes.remove(&request).expect("it was just found");
        }
        if self.waiting.is_empty() {
            self.outcomes.clear();
        }
        let outcome = match reply {
            Reply::Error(error) => {
                Outcome::Failed(proto::error::Failure::new(error_kind(error), error.clone()))
            }
            _ => Outcome::Done { reply: reply.clone(), certificate: Certificate::default() },
        };
        (outcome, Achieved::default())
    }
}

fn is_sent_as(outcome: &Outcome, received: &Reply) -> bool {
    match outcome {
        Outcome::Failed(failure) => {
            [true, false].into_iter().any(|it| resp::support::error_reply(failure, it) == *received)
        }
        Outcome::Done { reply, .. } => {
            let decoded = |version| decode_reply_exact(&encode_to_bytes(reply, version)).ok();
            reply == received
                || [Version::Resp2, Version::Resp3].into_iter().filter_map(decoded).any(|it| it == *received)
        }
    }
}

impl Sockets {
    /// Whether neither end has closed this connection, as far as its client knows.
    pub(crate) fn is_open(&self, socket: SocketId) -> bool {
        self.open.contains_key(&socket)
    }

    /// The messages and invalidations that a connection has received since the last call.
    pub(crate) fn take_pushes(&mut self, socket: SocketId) -> Vec<Reply> {
        self.open.get_mut(&socket).map(|it| std::mem::take(&mut it.pushes)).unwrap_or_default()
    }
}

impl World {
    /// Opens a connection to a node, unless the node does not listen.
    pub(crate) fn connect(&mut self, node: usize, owner: Owner) -> Option<SocketId> {
        self.serving_process(node)?;
        self.sockets.count += 1;
        let (id, now) = (SocketId(self.sockets.count), self.machines[node].clocks.now(self.now()));
        self.machines[node].cores()?.open(id, now.mono);
        let (defaults, waiting, input, outcomes, pushes) = Default::default();
        self.sockets
            .open
            .insert(id, Socket { owner, node, defaults, waiting, input, outcomes, pushes });
        Some(id)
    }

    /// Sends a call on an open connection, without waiting for earlier ones.
    pub(crate) fn send_call(&mut self, id: SocketId, call: &Call) {
        let socket = self.sockets.open.get_mut(&id).expect("the connection is open");
        let (node, lines, mut bytes) = (socket.node, call.lines(&mut socket.defaults), BytesMut::new());
        socket.waiting.push_back(Waiting { missing_replies: lines.len(), has_meta: call.wants_meta });
        for argv in lines {
            encode(&Reply::Array(argv.into_iter().map(Reply::Bulk).collect()), Version::Resp2, &mut bytes);
        }
        self.note(node, "asked", || format!("connection {}: {call}", id.0));
        self.write_to_node(node, id, Some(bytes));
    }

    /// Closes a connection. Its owner gets no more responses.
    pub(crate) fn close(&mut self, id: SocketId) {
        if let Some(Socket { node, .. }) = self.sockets.open.remove(&id) {
            self.write_to_node(node, id, None);
        }
    }

    fn write_to_node(&mut self, node: usize, id: SocketId, bytes: Option<BytesMut>) {
        let now = self.machines[node].clocks.now(self.now());
        if let Some(cores) = self.machines[node].cores() {
            cores.receive(id, bytes, now.mono);
            self.wake(node);
        }
    }

    /// Sends what a node's frontends have written to their clients.
    pub(crate) fn write_to_clients(&mut self, written: Vec<Written>) {
        if !written.is_empty() {
            self.schedule.after(self.timing.client_latency_ns(), Event::ClientsReceive(written));
        }
    }

    /// Ends the connections of a process that has ended, after the bytes that are on their way.
    pub(crate) fn reset_connections(&mut self, node: usize) {
        let ids = self.sockets.open.iter().filter(|(_, socket)| socket.node == node).map(|(id, _)| *id);
        self.write_to_clients(ids.map(Written::end_of).collect());
    }

    /// Passes bytes to a client.
    pub(crate) fn client_receives(&mut self, written: Written) {
        let Written { socket: id, bytes, outcomes, is_last } = written;
        let Some(socket) = self.sockets.open.get_mut(&id) else { return };
        let (owner, node) = (socket.owner, socket.node);
        socket.input.unsplit(bytes);
        socket.outcomes.extend(outcomes);
        while let Some(socket) = self.sockets.open.get_mut(&id) {
            match socket.next_response(id) {
                Ok(Some(response)) => self.deliver_response(owner, node, response),
                Ok(None) => break,
                Err(why) => {
                    return self
                        .fail(Failure::safety("replies are valid", format!("connection {}: {why}", id.0)));
                }
            }
        }
        if is_last && self.sockets.open.remove(&id).is_some() {
            self.note(node, "closes", || format!("connection {}", id.0));
            match owner {
                Owner::Task(task) => self.task_is_disconnected(task, id),
            }
        }
    }

    fn deliver_response(&mut self, owner: Owner, node: usize, response: Response) {
        let Response { socket, reply, outcome, achieved } = &response;
        self.note(node, "answers", || {
            format!("connection {}: {:.400} {:?}", socket.0, format!("{reply:?}"), achieved.dot)
        });
        self.coverage.outcome(outcome, achieved);
        match owner {
            Owner::Task(task) => self.task_receives(task, response),
        }
    }
}
