//! Runs `async` functions in virtual time, so that a simulated client reads like an application.
//!
//! A task that must wait leaves its reason with its `Handle`, and the world resumes it with the
//! result. A task with a `Client` has no other access to the world, so it knows only what a real
//! client could, and when the faults occurred. One with a `RawClient` can inspect the world.
//!
//! Invariant: a task waits for one thing at a time.

use super::call::Call;
use super::client::{Client, Metadata};
use super::raw::RawClient;
use super::sockets::{Owner, Response, SocketId};
use super::style::Style;
use crate::checkers::availability::FailedCall;
use crate::faults::timeline::Timeline;
use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Event, World};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// A client closes its connection after this long without a reply. That is more than the longest
/// extension of a default deadline.
const REPLY_TIMEOUT_NS: u64 = 30 * SECOND;
/// How long the tasks may take for their final checks.
const VERIFY_TIMEOUT_NS: u64 = 300 * SECOND;

/// Identifies a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TaskId {
    /// The task of the [`Client`] with this number. All others have a [`RawClient`].
    Client(usize),
    /// The task that picks the scenarios of `workload::transacting`.
    Conductor,
    /// The client of `workload::transacting` with this number.
    Transactor(usize),
    /// One of the tasks of the client of `workload::offline` at this node.
    Offline { node: usize, number: u64 },
}

impl TaskId {
    /// The first task of the same client.
    pub(super) fn first_of_client(self) -> TaskId {
        match self {
            TaskId::Offline { node, .. } => TaskId::Offline { node, number: 0 },
            task => task,
        }
    }
}

/// Something that happens to a task with a [`RawClient`].
#[derive(Default)]
pub(crate) enum Signal {
    /// The schedule or another task wakes it.
    #[default]
    Woken,
    /// One of its calls has its result.
    Response(Box<Response>),
    /// Its connection has ended, and it has not closed that itself.
    Disconnected,
}

/// What a task asks of the world.
pub(super) enum Action {
    Sleep(u64),
    /// Opens a connection to this node.
    Connect(usize),
    Close(SocketId),
    /// Sends these calls at once, and waits for all replies.
    Exchange(SocketId, Vec<Call>),
    /// Waits until the faults have ended and the cluster has converged.
    Settle,
    /// Waits for the next [`Signal`].
    Listen,
    /// Calls this function with the world.
    Visit(Box<dyn FnOnce(&mut World)>),
}

/// The result of an [`Action`].
#[derive(Default)]
pub(super) struct Completion {
    /// The connection, if it is open.
    pub(super) socket: Option<SocketId>,
    /// Whether the calls were sent.
    pub(super) was_sent: bool,
    /// The replies that arrived before the connection ended.
    pub(super) replies: Vec<Reply>,
    pub(super) pushes: Vec<Reply>,
    pub(super) signal: Signal,
}

/// The state that a task shares with the world.
#[derive(Default)]
pub(super) struct Handle {
    action: Cell<Option<Action>>,
    completion: Cell<Option<Completion>>,
    pub(super) now: Cell<Instant>,
    pub(super) timeline: Rc<RefCell<Timeline>>,
    pub(super) must_stop: Cell<bool>,
    pub(super) error_texts: RefCell<Vec<String>>,
    pub(super) metadata: Cell<Metadata>,
    pub(super) violations: RefCell<Vec<Failure>>,
    pub(super) failed_calls: RefCell<Vec<FailedCall>>,
}

impl Handle {
    /// Suspends the task until the world has carried out an action.
    pub(super) async fn perform(&self, action: Action) -> Completion {
        self.action.set(Some(action));
        self.completion.set(None);
        poll_fn(|_| self.completion.take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

enum State {
    Sleeping,
    Exchanging { socket: SocketId, calls: usize, replies: Vec<Reply>, timeout_at: Instant },
    Settling,
    Listening,
}

struct Task {
    future: Pin<Box<dyn Future<Output = ()>>>,
    handle: Rc<Handle>,
    state: State,
    /// Whether the schedule has an event that checks its timeout.
    has_timer: bool,
}

/// What the tasks have sent and received.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// How often a task has sent calls and waited for their replies.
    pub round_trips: u64,
    /// Commands, also those within transactions.
    pub commands: u64,
    /// The size of their arguments.
    pub argument_bytes: u64,
    /// Calls with a reply that is no error.
    pub successes: u64,
}

/// All tasks of a world.
#[derive(Default)]
pub(crate) struct Tasks {
    /// Those that have not ended.
    all: BTreeMap<TaskId, Task>,
    /// How many have had a [`Client`].
    clients: usize,
    usage: Usage,
}

impl Tasks {
    pub(crate) fn usage(&self) -> Usage {
        self.usage
    }

    /// Asks the present tasks to begin no more work.
    pub(crate) fn stop(&mut self) {
        for task in self.all.values() {
            task.handle.must_stop.set(true);
        }
    }

    /// Ends the tasks that have a [`RawClient`], wherever they wait. Their connections stay open.
    pub(crate) fn cancel_raw(&mut self) {
        self.all.retain(|task, _| matches!(task, TaskId::Client(_)));
    }

    /// Whether every task with a [`Client`] has ended, or waits to make its final checks.
    pub(crate) fn are_idle(&self) -> Result<(), Failure> {
        for (id, task) in &self.all {
            let TaskId::Client(number) = id else { break };
            if !matches!(task.state, State::Settling) {
                let explanation = format!("task {number} still runs");
                return Err(Failure::liveness("clients receive their replies", explanation));
            }
        }
        Ok(())
    }

    fn add(&mut self, id: TaskId, handle: Rc<Handle>, future: impl Future<Output = ()> + 'static) {
        let task = Task { future: Box::pin(future), handle, state: State::Sleeping, has_timer: false };
        assert!(self.all.insert(id, task).is_none(), "{id:?} exists already");
    }

    fn get(&mut self, task: TaskId) -> &mut Task {
        self.all.get_mut(&task).expect("the task has not ended")
    }

    /// `None` if the task has ended.
    fn state(&self, task: TaskId) -> Option<&State> {
        self.all.get(&task).map(|task| &task.state)
    }
}

impl World {
    /// Starts a program with a client of this node.
    pub fn spawn<F>(&mut self, node: usize, style: Style, program: impl FnOnce(Client) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        let number = self.tasks.clients;
        self.tasks.clients += 1;
        let task = TaskId::Client(number);
        let handle = Rc::new(Handle { timeline: self.timeline.clone(), ..Handle::default() });
        let random = self.random.fork("task", number as u64);
        let client = Client::new(number, node, self.nodes(), style, random, handle.clone());
        self.tasks.add(task, handle, program(client));
        self.schedule.after(0, Event::TaskWakes { task });
    }

    /// Starts a program with a [`RawClient`], and runs it until it must wait.
    pub(crate) fn spawn_raw<F>(&mut self, task: TaskId, program: impl FnOnce(RawClient) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        let handle = Rc::new(Handle::default());
        self.tasks.add(task, handle.clone(), program(RawClient::new(task, handle)));
        self.task_wakes(task);
    }

    /// Lets the tasks make their final checks, in a cluster that has converged.
    pub fn verify_tasks(&mut self) {
        for task in (0..self.tasks.clients).map(TaskId::Client) {
            if matches!(self.tasks.state(task), Some(State::Settling)) && self.failure.is_none() {
                self.task_wakes(task);
            }
        }
        let end = self.now().after(VERIFY_TIMEOUT_NS);
        while self.failure.is_none()
            && let Err(failure) = self.tasks.are_idle()
        {
            if self.now() >= end {
                return self.fail(failure);
            }
            self.run_until(self.next_event_at().after(10 * MILLISECOND));
        }
    }

    pub(crate) fn task_wakes(&mut self, task: TaskId) {
        self.signal(task, Signal::Woken);
    }

    /// Resumes a task, unless it has ended.
    fn signal(&mut self, task: TaskId, signal: Signal) {
        if self.tasks.state(task).is_some() {
            self.resume(task, Completion { signal, ..Completion::default() });
        }
    }

    pub(super) fn task_receives(&mut self, task: TaskId, response: Response) {
        if !matches!(task, TaskId::Client(_)) {
            return self.signal(task, Signal::Response(Box::new(response)));
        }
        self.tasks.usage.successes += u64::from(!response.reply.is_error());
        if let Outcome::Done { certificate, .. } = &response.outcome {
            let origin = response.achieved.dot.map(|dot| dot.origin);
            let metadata =
                Metadata { version: certificate.version.0, token: response.achieved.token, origin };
            self.tasks.get(task).handle.metadata.set(metadata);
        }
        let State::Exchanging { socket, calls, replies, timeout_at } = &mut self.tasks.get(task).state else {
            unreachable!("a task waits for all its replies, or closes the connection");
        };
        assert_eq!(*socket, response.socket);
        *timeout_at = self.schedule.now().after(REPLY_TIMEOUT_NS);
        replies.push(response.reply);
        if replies.len() == *calls {
            self.end_exchange(task);
        }
    }

    pub(super) fn task_is_disconnected(&mut self, task: TaskId, closed: SocketId) {
        match self.tasks.state(task) {
            Some(State::Exchanging { socket, .. }) if *socket == closed => self.end_exchange(task),
            Some(State::Listening) => self.signal(task, Signal::Disconnected),
            _ => {}
        }
    }

    /// Closes the connections of a task, which takes that for their loss.
    pub(crate) fn disconnect_task(&mut self, task: TaskId) {
        for socket in self.sockets.of(Owner::Task(task)) {
            self.close(socket);
            self.task_is_disconnected(task, socket);
        }
    }

    /// Closes a task's connection if it has been silent for too long.
    pub(crate) fn check_task_timeout(&mut self, task: TaskId) {
        let Some(Task { state, has_timer, .. }) = self.tasks.all.get_mut(&task) else { return };
        match *state {
            State::Exchanging { timeout_at, .. } if timeout_at > self.schedule.now() => {
                self.schedule.at(timeout_at, Event::TaskTimesOut { task });
            }
            State::Exchanging { socket, .. } => {
                *has_timer = false;
                self.close(socket);
                self.end_exchange(task);
            }
            _ => *has_timer = false,
        }
    }

    fn end_exchange(&mut self, task: TaskId) {
        let state = std::mem::replace(&mut self.tasks.get(task).state, State::Sleeping);
        let State::Exchanging { socket, replies, .. } = state else { unreachable!("the caller has checked") };
        let pushes = self.sockets.take_pushes(socket);
        let socket = self.sockets.is_open(socket).then_some(socket);
        self.resume(task, Completion { socket, was_sent: true, replies, pushes, ..Completion::default() });
    }

    /// Runs a task until it must wait, or ends.
    fn resume(&mut self, task: TaskId, mut completion: Completion) {
        while let Some(action) = self.poll_task(task, completion) {
            completion = Completion::default();
            let state = match action {
                Action::Settle => State::Settling,
                Action::Listen => State::Listening,
                Action::Sleep(span_ns) => {
                    self.schedule.after(span_ns, Event::TaskWakes { task });
                    State::Sleeping
                }
                Action::Exchange(socket, calls) if self.sockets.is_open(socket) => {
                    self.begin_exchange(task, socket, &calls)
                }
                Action::Exchange(..) => continue,
                Action::Connect(node) => {
                    completion.socket = self.connect(node, Owner::Task(task));
                    continue;
                }
                Action::Close(socket) => {
                    self.close(socket);
                    continue;
                }
                Action::Visit(function) => {
                    function(self);
                    continue;
                }
            };
            self.tasks.get(task).state = state;
            return;
        }
        self.tasks.all.remove(&task);
    }

    /// Returns the task's next action, unless it has ended.
    fn poll_task(&mut self, task: TaskId, completion: Completion) -> Option<Action> {
        let Task { future, handle, .. } = self.tasks.get(task);
        handle.now.set(self.schedule.now());
        handle.completion.set(Some(completion));
        let has_ended = future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        let action = handle.action.take();
        let violations = handle.violations.take();
        let failed_calls = handle.failed_calls.take();
        assert_eq!(has_ended, action.is_none(), "a task awaits only its own client");
        for failure in violations {
            self.fail(failure);
        }
        for call in &failed_calls {
            self.check_failed_call(call);
        }
        action
    }

    fn begin_exchange(&mut self, task: TaskId, socket: SocketId, calls: &[Call]) -> State {
        assert!(!calls.is_empty(), "no reply would resume the task");
        let usage = &mut self.tasks.usage;
        usage.round_trips += 1;
        for argv in calls.iter().flat_map(Call::commands) {
            usage.commands += 1;
            usage.argument_bytes += argv.iter().map(|word| word.len() as u64).sum::<u64>();
        }
        for call in calls {
            self.send_call(socket, call);
        }
        let timeout_at = self.now().after(REPLY_TIMEOUT_NS);
        if !std::mem::replace(&mut self.tasks.get(task).has_timer, true) {
            self.schedule.at(timeout_at, Event::TaskTimesOut { task });
        }
        State::Exchanging { socket, calls: calls.len(), replies: Vec::new(), timeout_at }
    }
}
