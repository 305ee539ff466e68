//! The client that the scenarios use. It keeps one connection, and sends when it has a *turn*.
//!
//! Every wake-up of its task is a turn: the conductor schedules them, and so does the client after
//! some replies. A client that still waits for replies skips its turn, unless its node has stopped
//! serving. It then gives up those requests, and takes the turn at another node.

use super::checks::{Stop, require_no_errors};
use super::{CLIENTS, Ledger, Pending, Transacting, WORKERS};
use crate::clients::call::Call;
use crate::clients::client::CallError;
use crate::clients::raw::RawClient;
use crate::clients::sockets::{SocketId, standalone_port};
use crate::clients::tasks::Signal;
use crate::runner::verdict::Failure;
use crate::workload::lua::script;
use crate::world::random::Random;
use proto::hlc::Timestamp;
use proto::limits::MAX_DEADLINE_MS;
use proto::request::error::ErrorKind;
use proto::request::outcome::{Certificate, Outcome};
use proto::values::reply::Reply;
use resp::Port;
use std::cell::RefMut;
use std::rc::Rc;

const VALID: &str = "replies are valid";

#[derive(Clone, Copy)]
struct Connection {
    node: usize,
    socket: SocketId,
}

/// A request that has succeeded.
struct Answered {
    request: Pending,
    replies: Vec<Reply>,
    certificate: Certificate,
}

/// One of the clients.
pub(super) struct Transactor {
    pub(super) raw: RawClient,
    pub(super) all: Rc<Transacting>,
    pub(super) number: usize,
    /// A number that no other turn of any client has.
    pub(super) unique: u64,
    /// The greatest value of the `counters` that its connection has seen.
    pub(super) seen: i64,
    connection: Option<Connection>,
    /// Whether it has got a turn, and has not taken that yet.
    has_turn: bool,
    last: Option<Answered>,
}

impl Transactor {
    pub(super) fn new(raw: RawClient, all: Rc<Transacting>, number: usize) -> Transactor {
        Transactor { raw, all, number, unique: 0, seen: 0, connection: None, has_turn: false, last: None }
    }

    /// The random stream of all clients.
    pub(super) fn random(&self) -> RefMut<'_, Random> {
        self.all.random.borrow_mut()
    }

    /// What all clients have sent and received.
    pub(super) fn ledger(&self) -> RefMut<'_, Ledger> {
        self.all.ledger.borrow_mut()
    }

    pub(super) fn is_worker(&self) -> bool {
        self.number >= CLIENTS - WORKERS
    }

    fn connection(&self) -> Connection {
        self.connection.expect("a turn begins with a connection")
    }

    pub(super) fn node(&self) -> usize {
        self.connection().node
    }

    /// Whether the connection with which its turn began is still open.
    pub(super) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// A number that no other connection has.
    pub(super) fn connection_number(&self) -> u64 {
        self.connection().socket.0
    }

    /// The version in its last successful reply.
    pub(super) fn version(&self) -> Timestamp {
        self.last.as_ref().expect("a request has succeeded").certificate.version
    }

    /// The time of its last successful reply.
    pub(super) fn as_of(&self) -> Timestamp {
        self.last.as_ref().expect("a request has succeeded").certificate.as_of
    }

    /// Draws one of the strong levels.
    pub(super) fn strong_level(&self) -> &'static str {
        if self.random().chance(1, 2) { "linearizable" } else { "sequential" }
    }

    /// These commands as a transaction or as a script.
    pub(super) fn atomically(&self, name: &str, lines: &[String]) -> Call {
        if self.random().chance(1, 2) { Call::multi(lines) } else { self.script(name, lines) }
    }

    /// A script that declares the keys of its first few commands.
    pub(super) fn script(&self, name: &str, lines: &[String]) -> Call {
        let declared = 1 + self.random().index(lines.len().min(3));
        script(name, declared, lines)
    }

    /// Waits for a turn in which it has a connection, or can open one.
    pub(super) async fn take_turn(&mut self) {
        loop {
            self.await_turn().await;
            self.has_turn = false;
            if self.connection.is_none() {
                self.connect().await;
            }
            if self.connection.is_some() {
                self.unique = self.all.next_unique();
                return;
            }
        }
    }

    /// Waits for the next turn, and takes it only if the scenario can continue on its connection.
    pub(super) async fn continues(&mut self) -> bool {
        self.await_turn().await;
        let continues = self.connection.is_some() && self.raw.has_faults().await;
        if continues {
            self.take_turn().await;
        }
        continues
    }

    /// Sends a request whose reply shows nothing, but must not have an error.
    pub(super) async fn execute(&mut self, call: Call) -> Result<(), Stop> {
        Ok(require_no_errors(&self.call(VALID, call).await?)?)
    }

    /// Sends a request and waits for its reply.
    pub(super) async fn call(
        &mut self,
        invariant: &'static str,
        call: Call,
    ) -> Result<Vec<Reply>, CallError> {
        self.send(invariant, call).await;
        self.receive().await
    }

    /// Sends a request whose reply will be checked for this invariant. The scenario must `receive`
    /// once for each request that it has sent.
    pub(super) async fn send(&mut self, invariant: &'static str, mut call: Call) {
        if self.all.contention.get().is_some() && !self.is_worker() {
            // The phase has its own limits for the waiting time.
            call = call.within_ms(MAX_DEADLINE_MS);
        }
        self.raw.send(self.connection().socket, call.clone()).await;
        let batches = self.raw.with_world(|world| world.checkers.batches()).await;
        let request = Pending { call, invariant, sent: self.raw.now(), batches };
        self.all.pending.borrow_mut()[self.number].push_back(request);
    }

    /// Waits for the reply to its oldest request. Returns the elements of that reply, or the reply
    /// itself if it is no array.
    pub(super) async fn receive(&mut self) -> Result<Vec<Reply>, CallError> {
        let outcome = self.await_outcome().await.ok_or(CallError::Unknown)?;
        let request = self.all.pending.borrow_mut()[self.number].pop_front();
        let request = request.expect("each call has one response");
        if let Outcome::Failed(failure) = &outcome
            && matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Level)
        {
            self.raw.fail(Failure::safety(VALID, format!("{} got {failure:?}", request.call))).await;
        }
        self.plan_turn(&request, &outcome).await;
        match outcome {
            Outcome::Done { reply, certificate } => {
                let replies = if let Reply::Array(replies) = reply { replies } else { vec![reply] };
                self.last = Some(Answered { request, replies: replies.clone(), certificate });
                Ok(replies)
            }
            Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown => Err(CallError::Unknown),
            Outcome::Failed(_) => Err(CallError::Rejected),
        }
    }

    /// Fails the run, because its last reply violates the invariant of its request.
    pub(super) async fn report(&self, why: &str) {
        let Answered { request, replies, .. } = self.last.as_ref().expect("a request has succeeded");
        let explanation = format!("{why}: {} got {replies:?}", request.call);
        self.raw.fail(Failure::safety(request.invariant, explanation)).await;
    }

    /// May schedule a turn after a reply. Under contention it also checks how long that took.
    async fn plan_turn(&self, request: &Pending, outcome: &Outcome) {
        if self.is_worker() {
            return;
        }
        let pause_ns = if let Some(contention) = self.all.contention.get() {
            let batches = self.raw.with_world(|world| world.checkers.batches()).await;
            let known_at = self.all.leaders_known_at.get();
            if let Err(failure) = contention.check(request, Some(outcome), self.raw.now(), batches, known_at)
            {
                self.raw.fail(failure).await;
            }
            contention.pause_ns(self.number, batches, &mut self.random())
        } else {
            let mut random = self.random();
            random.chance(3, 5).then(|| random.below(self.all.round_ns))
        };
        if let Some(pause_ns) = pause_ns {
            self.raw.wake_after(pause_ns, self.raw.task()).await;
        }
    }

    async fn await_turn(&mut self) {
        while !self.has_turn {
            assert!(self.next_signal().await.is_none(), "a scenario receives all its replies");
        }
    }

    /// `None` if the connection ends first.
    async fn await_outcome(&mut self) -> Option<Outcome> {
        while self.connection.is_some() {
            if let Some(outcome) = self.next_signal().await {
                return Some(outcome);
            }
        }
        None
    }

    /// Waits for the next signal. Returns the outcome, if that is a response.
    async fn next_signal(&mut self) -> Option<Outcome> {
        match self.raw.next_signal().await {
            Signal::Response(response) => return Some(response.outcome),
            Signal::Disconnected => self.forget_connection(),
            Signal::Woken => {
                self.review_connection().await;
                self.has_turn = self.is_idle();
            }
        }
        None
    }

    fn is_idle(&self) -> bool {
        self.all.pending.borrow()[self.number].is_empty()
    }

    /// Leaves a node that does not serve.
    async fn review_connection(&mut self) {
        // The first client also leaves one that does, so that new sessions begin.
        let moves = self.number == 0 && self.raw.has_faults().await && self.random().chance(1, 16);
        let Some(Connection { node, socket }) = self.connection else { return };
        if !self.raw.is_serving(node).await || moves && self.is_idle() {
            self.raw.close(socket).await;
            self.forget_connection();
        }
    }

    /// The outcomes of its requests in flight stay unknown.
    fn forget_connection(&mut self) {
        self.connection = None;
        self.seen = 0;
        self.all.pending.borrow_mut()[self.number].clear();
    }

    /// Connects to any node that serves.
    async fn connect(&mut self) {
        let nodes = self.all.nodes;
        let first = self.random().index(nodes);
        let port = if self.random().chance(1, 2) { standalone_port() } else { Port::default() };
        for node in (0..nodes).map(|offset| (first + offset) % nodes) {
            if let Some(socket) = self.raw.connect(node, port).await {
                self.connection = Some(Connection { node, socket });
                return;
            }
        }
    }
}
