//! The clients' ends of their connections: encodes calls, and decodes the replies.
//!
//! Invariant: the calls of a connection are answered in order, each once, until it ends. Its owner
//! learns of the end, unless it has closed the connection itself.

use super::call::Call;
use super::outcomes::{Outcomes, ReplySource};
use super::replies::error_kind;
use super::tasks::TaskId;
use crate::runner::verdict::Failure;
use crate::world::frontend::Written;
use crate::world::{Event, World};
use bytes::BytesMut;
use checker::shiviz::{Host, Stamp};
use proto::commands::consistency::Consistency;
use proto::request::outcome::{Achieved, Certificate, Outcome};
use proto::resp::{Version, decode_reply, encode};
use proto::values::reply::Reply;
use resp::Port;
use std::collections::{BTreeMap, VecDeque};

/// A connection. No two of a world have the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SocketId(pub(crate) u64);

/// The client that gets the responses of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    /// This task.
    Task(TaskId),
    /// The client of the main workload with this number.
    Workload(usize),
    /// The watcher with this number.
    Watcher(usize),
    /// The session of `workload::pinned` at this node.
    Pinned(usize),
    /// The code that runs the world, such as a story or a drill. It calls
    /// [`Sockets::take_response`] and [`Sockets::is_open`] between events.
    Controller,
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
    pub is_from_core: bool,
}

/// A call that waits for its replies.
struct Waiting {
    missing_replies: usize,
    has_meta: bool,
    source: ReplySource,
}

struct Socket {
    owner: Owner,
    /// Its owner in the ShiViz log.
    host: Host,
    node: usize,
    defaults: Consistency,
    waiting: VecDeque<Waiting>,
    input: BytesMut,
    outcomes: Outcomes,
    /// Messages and invalidations that the owner has not taken.
    pushes: Vec<Reply>,
}

/// All open connections.
#[derive(Default)]
pub(crate) struct Sockets {
    open: BTreeMap<SocketId, Socket>,
    count: u64,
    /// The responses that the controller has not taken, oldest first.
    unread: VecDeque<Response>,
    /// The clients, numbered in the order of their first connections.
    hosts: BTreeMap<Owner, Host>,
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
            let found = self.outcomes.take(call.source, &reply)?;
            self.waiting.pop_front();
            if self.waiting.is_empty() {
                self.outcomes.clear();
            }
            let is_from_core = found.is_some();
            let (outcome, achieved) = found.unwrap_or_else(|| (outcome_of(&reply), Achieved::default()));
            return Ok(Some(Response { socket, reply, outcome, achieved, is_from_core }));
        }
        Ok(None)
    }
}

/// The outcome that stands for a reply of the frontend.
fn outcome_of(reply: &Reply) -> Outcome {
    match reply {
        Reply::Error(error) => {
            Outcome::Failed(proto::request::error::Failure::new(error_kind(error), error.clone()))
        }
        _ => Outcome::Done { reply: reply.clone(), certificate: Certificate::default() },
    }
}

/// A port whose connections are linearizable by default, and have this deadline. Unlike the main
/// port, it keeps them open when the node loses the majority.
pub(crate) fn level_port(deadline_ms: u64) -> Port {
    let ladder = Some(Default::default());
    let deadline_ms = Some(deadline_ms);
    Port { consistency: Consistency { ladder, deadline_ms, ..Consistency::default() }, ..Port::default() }
}

/// The standalone port, which orders a connection's writes across shards.
pub(crate) fn standalone_port() -> Port {
    Port { mode: resp::Mode::Standalone(6_379), ..Port::default() }
}

impl Sockets {
    /// Whether neither end has closed this connection, as far as its client knows.
    pub(crate) fn is_open(&self, socket: SocketId) -> bool {
        self.open.contains_key(&socket)
    }

    /// The open connections of an owner.
    pub(super) fn of(&self, owner: Owner) -> Vec<SocketId> {
        self.open.iter().filter(|(_, socket)| socket.owner == owner).map(|(id, _)| *id).collect()
    }

    /// Takes the controller's oldest response on one of these connections.
    pub(crate) fn take_response(&mut self, is_wanted: impl Fn(SocketId) -> bool) -> Option<Response> {
        let at = self.unread.iter().position(|response| is_wanted(response.socket))?;
        self.unread.remove(at)
    }

    /// The messages and invalidations that a connection has received since the last call.
    pub(crate) fn take_pushes(&mut self, socket: SocketId) -> Vec<Reply> {
        self.open.get_mut(&socket).map(|it| std::mem::take(&mut it.pushes)).unwrap_or_default()
    }
}

impl World {
    /// Whether a node accepts connections. If so, returns the number of its process.
    pub(crate) fn serving_process(&self, node: usize) -> Option<u64> {
        let machine = &self.machines[node];
        if machine.is_lost {
            return None;
        }
        let process = machine.process.as_ref()?;
        (process.core().is_some() && !process.stopping).then_some(process.number)
    }

    /// Opens a connection to a node's main port, unless the node does not listen.
    pub(crate) fn connect(&mut self, node: usize, owner: Owner) -> Option<SocketId> {
        self.connect_to(node, Port::default(), owner)
    }

    /// Opens a connection to any port of a node, unless the node does not listen.
    pub(crate) fn connect_to(&mut self, node: usize, port: Port, owner: Owner) -> Option<SocketId> {
        self.serving_process(node)?;
        self.sockets.count += 1;
        let id = SocketId(self.sockets.count);
        let now = self.machines[node].clocks.now(self.now());
        self.machines[node].cores()?.open(id, port, now.mono);
        let next_host = Host::Client(self.sockets.hosts.len());
        let client = if let Owner::Task(task) = owner { Owner::Task(task.first_of_client()) } else { owner };
        let host = *self.sockets.hosts.entry(client).or_insert(next_host);
        let (defaults, waiting, input, outcomes, pushes) = Default::default();
        self.sockets
            .open
            .insert(id, Socket { owner, host, node, defaults, waiting, input, outcomes, pushes });
        Some(id)
    }

    /// Sends a call on an open connection, without waiting for earlier ones.
    pub(crate) fn send_call(&mut self, id: SocketId, call: &Call) {
        let socket = self.sockets.open.get_mut(&id).expect("the connection is open");
        let node = socket.node;
        let lines = call.lines(&mut socket.defaults);
        let mut bytes = BytesMut::new();
        let owner = socket.owner;
        let host = socket.host;
        let source = ReplySource::of(call);
        socket.waiting.push_back(Waiting { missing_replies: lines.len(), has_meta: call.has_meta(), source });
        for argv in lines {
            encode(&Reply::Array(argv.into_iter().map(Reply::Bulk).collect()), Version::Resp2, &mut bytes);
        }
        let text = || format!("{owner:?}, connection {}: {call}", id.0);
        self.note(node, "asked", text);
        let stamp = self.trace.sent(host, || Some(format!("request to node {}: {call}", node + 1)));
        self.trace.received(Host::Node(node), stamp, text);
        self.write_to_node(node, id, Some(bytes));
    }

    /// Closes a connection. Its owner gets no more responses.
    pub(crate) fn close(&mut self, id: SocketId) {
        self.sockets.unread.retain(|response| response.socket != id);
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
    pub(crate) fn write_to_clients(&mut self, node: usize, written: Vec<Written>) {
        if written.is_empty() {
            return;
        }
        let ids = || written.iter().map(|it| it.socket.0).collect::<Vec<_>>();
        let stamp = self.trace.sent(Host::Node(node), || Some(format!("writes to connections {:?}", ids())));
        match self.timing.client_latency_ns() {
            0 => self.clients_receive(written, stamp),
            latency_ns => self.schedule.after(latency_ns, Event::ClientsReceive { written, stamp }),
        }
    }

    /// Ends the connections of a process that has ended, after the bytes that are on their way.
    pub(crate) fn reset_connections(&mut self, node: usize) {
        let ids = self.sockets.open.iter().filter(|(_, socket)| socket.node == node).map(|(id, _)| *id);
        self.write_to_clients(node, ids.map(Written::end_of).collect());
    }

    /// Passes bytes to clients. `stamp` is their send event in the ShiViz log.
    pub(crate) fn clients_receive(&mut self, written: Vec<Written>, stamp: Stamp) {
        for written in written {
            self.client_receives(written, stamp);
        }
    }

    fn client_receives(&mut self, written: Written, stamp: Stamp) {
        let Written { socket: id, bytes, outcomes, is_last } = written;
        let Some(socket) = self.sockets.open.get_mut(&id) else { return };
        let owner = socket.owner;
        let host = socket.host;
        let node = socket.node;
        socket.input.unsplit(bytes);
        socket.outcomes.extend(outcomes);
        while let Some(socket) = self.sockets.open.get_mut(&id) {
            match socket.next_response(id) {
                Ok(Some(response)) => {
                    self.trace.received(host, stamp, || format!("receives {:?}", response.outcome));
                    self.deliver_response(owner, node, response).unwrap_or_else(|failure| self.fail(failure));
                }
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
                Owner::Workload(client) => self.workload_is_disconnected(client),
                Owner::Watcher(client) => self.watcher_is_disconnected(client),
                Owner::Pinned(node) => self.pinned_session_is_disconnected(node),
                Owner::Controller => {}
            }
        }
    }

    fn deliver_response(&mut self, owner: Owner, node: usize, response: Response) -> Result<(), Failure> {
        let Response { socket, outcome, achieved, .. } = &response;
        self.note(node, "answers", || {
            format!("{owner:?}, connection {}: {:.600} {achieved:?}", socket.0, format!("{outcome:?}"))
        });
        self.coverage.outcome(outcome, achieved);
        match owner {
            Owner::Task(task) => self.task_receives(task, response),
            Owner::Workload(client) => self.workload_receives(client, node, response)?,
            Owner::Watcher(client) => self.watcher_receives(client, &response)?,
            Owner::Pinned(node) => self.pinned_session_receives(node, &response)?,
            Owner::Controller => self.sockets.unread.push_back(response),
        }
        Ok(())
    }
}
