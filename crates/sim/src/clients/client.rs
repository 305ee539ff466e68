//! The client library of a task. It applies the task's [`Style`] to whatever the task sends.
//!
//! It also makes the checks that every program would need. An error that no fault can cause is a
//! violation, and every other error goes to `checkers::availability`. A strong write that is
//! repeated with its request ID must get its first reply again.

use super::call::Call;
use super::replies::{elements, error_kind, padded, text};
use super::sockets::SocketId;
use super::style::Style;
use super::tasks::{Action, Handle};
use crate::checkers::availability::{FailedCall, Need};
use crate::faults::timeline::Timeline;
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use bytes::Bytes;
use proto::limits::MAX_ARGUMENT_BYTES;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::Origin;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::values::reply::Reply;
use proto::values::stored_errors::REQUEST_ID_UNCERTAIN;
use std::cell::Ref;
use std::rc::Rc;

/// How often a write with a request ID is repeated while its outcome is unknown.
const MAX_RETRIES: usize = 3;
/// The usual pause after an error.
const BACKOFF_NS: u64 = 100 * MILLISECOND;

/// Why a call has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// It was not applied.
    Rejected,
    /// It may have been applied, or may be applied later.
    Unknown,
}

/// The result of a call.
pub type CallResult = Result<Reply, CallError>;

/// What a call with `wants_meta` learns in addition to its reply.
#[derive(Default)]
pub struct Metadata {
    /// The version of its key.
    pub version: u64,
    /// The new token of its session.
    pub token: Option<String>,
    /// The origin of a weak write.
    pub origin: Option<Origin>,
}

/// A connection of the pool.
#[derive(Clone, Copy)]
struct Connection {
    socket: SocketId,
    /// The number of the connection on which its session began.
    session: u64,
    /// Whether its session has had a causal request, and so waits for its dependencies.
    is_causal: bool,
}

/// A task's access to the cluster.
pub struct Client {
    /// The source of the task's random choices.
    pub random: Random,
    number: usize,
    node: usize,
    nodes: usize,
    style: Style,
    pool: Vec<Option<Connection>>,
    /// The index in the pool of the connection that was used last.
    current: usize,
    /// A closed connection whose session the next one resumes, with its token.
    carried: Option<(Connection, String)>,
    /// Numbers names and request IDs.
    count: u64,
    errors: u64,
    pushes: Vec<Reply>,
    handle: Rc<Handle>,
}

impl Client {
    pub(super) fn new(
        number: usize,
        node: usize,
        nodes: usize,
        style: Style,
        random: Random,
        handle: Rc<Handle>,
    ) -> Client {
        let pool = vec![None; style.connections];
        Client {
            random,
            number,
            node,
            nodes,
            style,
            pool,
            current: 0,
            carried: None,
            count: 0,
            errors: 0,
            pushes: Vec::new(),
            handle,
        }
    }

    /// Its number among all clients.
    pub fn number(&self) -> usize {
        self.number
    }

    /// The node to which it connects.
    pub fn node(&self) -> usize {
        self.node
    }

    /// Identifies the session of its last call, unless that connection has ended.
    pub fn session(&self) -> Option<u64> {
        self.pool[self.current].map(|connection| connection.session)
    }

    /// How many of its pipelines have had an error, even if a retry succeeded.
    pub fn errors(&self) -> u64 {
        self.errors
    }

    /// Whether its program should begin no more work.
    pub fn must_stop(&self) -> bool {
        self.handle.must_stop.get()
    }

    /// The true time.
    pub fn now(&self) -> Instant {
        self.handle.now.get()
    }

    /// When the faults occurred.
    pub(crate) fn timeline(&self) -> Ref<'_, Timeline> {
        self.handle.timeline.borrow()
    }

    /// Draws one of its levels.
    pub fn level(&mut self) -> Level {
        *self.random.pick(self.style.levels)
    }

    /// A name that no client has had before.
    pub fn unique(&mut self) -> String {
        self.count += 1;
        format!("{}-{}", self.number, self.count)
    }

    /// A value of any size, which `replies::text` reads as this text.
    pub fn value(&mut self, text: &str) -> Bytes {
        padded(text, if self.random.chance(1, 8) { self.style.large_value_bytes } else { 0 })
    }

    /// The messages and invalidations that have arrived up to its last reply.
    pub fn take_pushes(&mut self) -> Vec<Reply> {
        std::mem::take(&mut self.pushes)
    }

    /// The errors that the attempts of its last calls got, in order.
    pub fn take_error_texts(&mut self) -> Vec<String> {
        self.handle.error_texts.take()
    }

    /// The metadata of its last successful call.
    pub fn take_metadata(&mut self) -> Metadata {
        self.handle.metadata.take()
    }

    /// Reports a violation of an invariant, unless it holds.
    pub fn check(&self, holds: bool, invariant: &'static str, explanation: impl FnOnce() -> String) {
        if !holds {
            let explanation = format!("client {} at node {}: {}", self.number, self.node + 1, explanation());
            self.handle.violations.borrow_mut().push(Failure::safety(invariant, explanation));
        }
    }

    /// Lets time pass.
    pub async fn sleep(&self, span_ns: u64) {
        self.handle.perform(Action::Sleep(span_ns)).await;
    }

    /// Pauses before the program's next step, and returns whether it should take one.
    pub async fn continues(&mut self) -> bool {
        let pause_ns = self.random.below(2 * self.style.think_ns + 1);
        self.sleep(pause_ns).await;
        !self.must_stop()
    }

    /// Waits until all clients have stopped and the cluster has converged.
    pub async fn settle(&self) {
        self.handle.perform(Action::Settle).await;
    }

    /// Sends one call.
    pub async fn call(&mut self, call: Call) -> CallResult {
        self.call_all(vec![call]).await.swap_remove(0)
    }

    /// Sends calls in order, on one connection unless that ends. A retry follows the whole
    /// pipeline.
    pub async fn call_all(&mut self, mut calls: Vec<Call>) -> Vec<CallResult> {
        if self.style.changes_nodes && self.random.chance(1, 50) {
            self.change_node().await;
        }
        self.handle.error_texts.take();
        self.current = self.random.index(self.pool.len());
        for call in calls.iter_mut().filter(|call| self.style.retries && can_have_id(call)) {
            self.count += 1;
            call.id = Some(ClientRequestId::new(format!("task{}", self.number), self.count));
        }
        let mut results = Vec::new();
        for pipeline in calls.chunks(if self.style.pipelines { usize::MAX } else { 1 }) {
            for (call, first) in pipeline.iter().zip(self.attempt(pipeline).await) {
                results.push(if self.style.retries && call.id.is_some() {
                    self.retry(call, first).await
                } else {
                    first
                });
            }
        }
        results
    }

    /// Sends a call that depends on the state of the last connection, such as `EXEC` after `WATCH`.
    pub async fn continue_with(&mut self, call: Call) -> CallResult {
        self.exchange(&[call]).await.map_or(Err(CallError::Rejected), |mut results| results.swap_remove(0))
    }

    /// Pipelines reads that must succeed, because the cluster has converged.
    pub async fn read_settled(&mut self, calls: impl IntoIterator<Item = Call>) -> Vec<Reply> {
        let mut replies = Vec::new();
        for pipeline in calls.into_iter().collect::<Vec<_>>().chunks(200) {
            for (call, result) in pipeline.iter().zip(self.attempt(pipeline).await) {
                self.check(result.is_ok(), "requests succeed without faults", || format!("{call} failed"));
                replies.push(result.unwrap_or(Reply::Nil));
            }
        }
        replies
    }

    /// Closes its connections. The next call begins a new session.
    pub async fn disconnect(&mut self) {
        self.carried = None;
        for connection in self.pool.iter_mut().filter_map(Option::take) {
            self.handle.perform(Action::Close(connection.socket)).await;
        }
    }

    /// Closes its connections, and opens the next one to this node. That can continue the session
    /// of the last call, unless its connection has ended.
    pub async fn move_to(&mut self, node: usize, carries_token: bool) {
        let mut carried = None;
        if let Some(connection) = self.pool[self.current]
            && carries_token
        {
            let token = self.continue_with(Call::new("SESSION TOKEN")).await;
            carried = token.ok().as_ref().and_then(text).map(|token| (connection, token));
        }
        self.disconnect().await;
        self.node = node;
        self.carried = carried;
    }

    async fn change_node(&mut self) {
        let node = self.random.index(self.nodes);
        self.move_to(node, self.style.carries_token).await;
    }

    async fn retry(&mut self, call: &Call, mut result: CallResult) -> CallResult {
        let calls = std::slice::from_ref(call);
        for _ in 0..MAX_RETRIES {
            if result == Err(CallError::Unknown) {
                result = self.attempt(calls).await.swap_remove(0).or(result);
            }
        }
        if let Ok(first) = &result
            && self.random.chance(1, 8)
            && let Ok(second) = self.attempt(calls).await.swap_remove(0)
        {
            self.check(
                *first == second || call.weakest().is_weak(),
                "every attempt of a request gets the same reply",
                || format!("{call} got {first:?} and then {second:?}"),
            );
        }
        result
    }

    /// Sends a pipeline once, on a new connection if necessary.
    async fn attempt(&mut self, calls: &[Call]) -> Vec<CallResult> {
        let sent = self.now();
        let mut results = self.exchange(calls).await;
        if results.is_none() {
            self.connect().await;
            results = self.exchange(calls).await;
        }
        let results = results.unwrap_or_else(|| vec![Err(CallError::Rejected); calls.len()]);
        if calls.iter().zip(&results).any(|(call, result)| !call.weakest().is_weak() && result.is_ok()) {
            self.handle.timeline.borrow_mut().note_strong_request(self.node, sent, self.now());
        }
        if results.iter().any(Result::is_err) {
            self.errors += 1;
            let pause_ns = self.random.span(BACKOFF_NS);
            self.sleep(pause_ns).await;
            if self.style.changes_nodes {
                self.change_node().await;
            }
        }
        results
    }

    async fn connect(&mut self) {
        let socket = self.handle.perform(Action::Connect(self.node)).await.socket;
        let (previous, token) = self.carried.take().unzip();
        self.pool[self.current] = socket.map(|socket| match previous {
            Some(previous) => Connection { socket, ..previous },
            None => Connection { socket, session: socket.0, is_causal: false },
        });
        let resume = token.map(|token| Call::new("SESSION RESUME").arg(token));
        let hello = self.style.has_resp3.then(|| Call::new("HELLO 3"));
        let select = (self.style.database > 0).then(|| Call::new(format!("SELECT {}", self.style.database)));
        let setup: Vec<Call> = hello.into_iter().chain(select).chain(resume).collect();
        if !setup.is_empty() && self.exchange(&setup).await.is_some_and(|it| it.iter().any(Result::is_err)) {
            self.disconnect().await;
        }
    }

    /// Sends a pipeline on the current connection. Returns `None` if that was not open.
    async fn exchange(&mut self, calls: &[Call]) -> Option<Vec<CallResult>> {
        let mut connection = self.pool[self.current]?;
        let sent = self.now();
        connection.is_causal |= calls.iter().any(|call| call.weakest() == Level::Causal);
        let completion = self.handle.perform(Action::Exchange(connection.socket, calls.to_vec())).await;
        self.pool[self.current] = completion.socket.and(Some(connection));
        self.pushes.extend(completion.pushes);
        let need = if calls.iter().all(|call| call.weakest() == Level::Eventual) {
            Need::OwnNode
        } else if connection.is_causal {
            Need::AllNodes
        } else {
            Need::Quorum
        };
        let mut replies = completion.replies.into_iter();
        let result = |call: &Call| match replies.next() {
            Some(reply) if call.found_absent(&reply, connection.session) => Err(CallError::Rejected),
            reply => self.result_of(call, reply, need, sent),
        };
        completion.was_sent.then(|| calls.iter().map(result).collect())
    }

    fn result_of(&self, call: &Call, reply: Option<Reply>, need: Need, sent: Instant) -> CallResult {
        let (kind, error) = match reply {
            None => (ErrorKind::Unknown, "no reply".to_owned()),
            Some(Reply::Error(error)) => (error_kind(&error), error),
            Some(reply) => {
                let is_whole = call.may_fail() || !elements(&reply).into_iter().any(Reply::is_error);
                self.check(is_whole, "replies are valid", || format!("{call} got {reply:?}"));
                return Ok(reply);
            }
        };
        self.handle.error_texts.borrow_mut().push(error.clone());
        match kind {
            _ if call.may_fail() => {}
            ErrorKind::Invalid | ErrorKind::Level => {
                let is_oversized =
                    call.commands().iter().flatten().any(|word| word.len() > MAX_ARGUMENT_BYTES);
                self.check(is_oversized, "replies are valid", || format!("{call} got {error}"));
            }
            ErrorKind::Expired => {}
            ErrorKind::Retry if error.ends_with(REQUEST_ID_UNCERTAIN) => {}
            // The later calls of a pipeline may have waited for the first one that failed.
            _ if !self.handle.failed_calls.borrow().is_empty() => {}
            _ => {
                let failed = FailedCall { node: self.node, need, sent, call: call.clone(), error };
                self.handle.failed_calls.borrow_mut().push(failed);
            }
        }
        Err(if matches!(kind, ErrorKind::Unknown | ErrorKind::Expired) {
            CallError::Unknown
        } else {
            CallError::Rejected
        })
    }
}

/// Whether a call is a write of one key that does not block.
fn can_have_id(call: &Call) -> bool {
    let mut keys = call.keys();
    keys.next().is_some_and(|first| keys.all(|key| key == first))
        && call.rows().any(|row| row.is_write() || row.name == "eval")
        && !call.rows().any(|row| row.flags.contains(&"blocking"))
}
