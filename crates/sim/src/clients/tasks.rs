//! Runs `async` functions in virtual time, so that a simulated client reads like an application.
//!
//! A task that must wait leaves its reason with its `Handle`, and the world resumes it with the
//! result. A task has no other access to the world, so it knows only what a real client could,
//! and when the faults occurred.
//!
//! Invariant: a task waits for one thing at a time.

use super::call::Call;
use super::client::{Client, Metadata};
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
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// A client closes its connection after this long without a reply. That is more than the longest
/// extension of a default deadline.
const REPLY_TIMEOUT_NS: u64 = 30 * SECOND;
/// How long the tasks may take for their final checks.
const VERIFY_TIMEOUT_NS: u64 = 300 * SECOND;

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
    Ended,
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
    all: Vec<Task>,
    usage: Usage,
}

impl Tasks {
    pub(crate) fn usage(&self) -> Usage {
        self.usage
    }

    /// Asks the present tasks to begin no more work.
    pub(crate) fn stop(&mut self) {
        for task in &self.all {
            task.handle.must_stop.set(true);
        }
    }

    /// Whether every task has ended, or waits to make its final checks.
    pub(crate) fn are_idle(&self) -> Result<(), Failure> {
        match self.all.iter().position(|task| !matches!(task.state, State::Settling | State::Ended)) {
            Some(task) => {
                Err(Failure::liveness("clients receive their replies", format!("task {task} still runs")))
            }
            None => Ok(()),
        }
    }
}

impl World {
    /// Starts a program with a client of this node.
    pub fn spawn<F>(&mut self, node: usize, style: Style, program: impl FnOnce(Client) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        let task = self.tasks.all.len();
        let handle = Rc::new(Handle { timeline: self.timeline.clone(), ..Handle::default() });
        let client = Client::new(
            task,
            node,
            self.nodes(),
            style,
            self.random.fork("task", task as u64),
            handle.clone(),
        );
        self.tasks.all.push(Task {
            future: Box::pin(program(client)),
            handle,
            state: State::Sleeping,
            has_timer: false,
        });
        self.schedule.after(0, Event::TaskWakes { task });
    }

    /// Lets the tasks make their final checks, in a cluster that has converged.
    pub fn verify_tasks(&mut self) {
        for task in 0..self.tasks.all.len() {
            if matches!(self.tasks.all[task].state, State::Settling) && self.failure.is_none() {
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

    pub(crate) fn task_wakes(&mut self, task: usize) {
        self.resume(task, Completion::default());
    }

    pub(super) fn task_receives(&mut self, task: usize, response: Response) {
        if let Outcome::Done { certificate, .. } = &response.outcome {
            let origin = response.achieved.dot.map(|dot| dot.origin);
            let metadata =
                Metadata { version: certificate.version.0, token: response.achieved.token, origin };
            self.tasks.all[task].handle.metadata.set(metadata);
        }
        let State::Exchanging { socket, calls, replies, timeout_at } = &mut self.tasks.all[task].state else {
            unreachable!("a task waits for all its replies, or closes the connection");
        };
        assert_eq!(*socket, response.socket);
        self.tasks.usage.successes += u64::from(!response.reply.is_error());
        *timeout_at = self.schedule.now().after(REPLY_TIMEOUT_NS);
        replies.push(response.reply);
        if replies.len() == *calls {
            self.end_exchange(task);
        }
    }

    pub(super) fn task_is_disconnected(&mut self, task: usize, closed: SocketId) {
        if matches!(self.tasks.all[task].state, State::Exchanging { socket, .. } if socket == closed) {
            self.end_exchange(task);
        }
    }

    /// Closes a task's connection if it has been silent for too long.
    pub(crate) fn check_task_timeout(&mut self, task: usize) {
        match self.tasks.all[task].state {
            State::Exchanging { timeout_at, .. } if timeout_at > self.now() => {
                self.schedule.at(timeout_at, Event::TaskTimesOut { task });
            }
            State::Exchanging { socket, .. } => {
                self.tasks.all[task].has_timer = false;
                self.close(socket);
                self.end_exchange(task);
            }
            _ => self.tasks.all[task].has_timer = false,
        }
    }

    fn end_exchange(&mut self, task: usize) {
        let state = std::mem::replace(&mut self.tasks.all[task].state, State::Sleeping);
        let State::Exchanging { socket, replies, .. } = state else { unreachable!("the caller has checked") };
        let pushes = self.sockets.take_pushes(socket);
        let socket = self.sockets.is_open(socket).then_some(socket);
        self.resume(task, Completion { socket, was_sent: true, replies, pushes });
    }

    /// Runs a task until it must wait.
    fn resume(&mut self, task: usize, mut completion: Completion) {
        self.tasks.all[task].state = loop {
            completion = match self.poll_task(task, completion) {
                None => break State::Ended,
                Some(Action::Settle) => break State::Settling,
                Some(Action::Sleep(span_ns)) => {
                    self.schedule.after(span_ns, Event::TaskWakes { task });
                    break State::Sleeping;
                }
                Some(Action::Exchange(socket, calls)) if self.sockets.is_open(socket) => {
                    break self.begin_exchange(task, socket, &calls);
                }
                Some(Action::Exchange(..)) => Completion::default(),
                Some(Action::Connect(node)) => {
                    Completion { socket: self.connect(node, Owner::Task(task)), ..Completion::default() }
                }
                Some(Action::Close(socket)) => {
                    self.close(socket);
                    Completion::default()
                }
            };
        };
    }

    /// Returns the task's next action, unless it has ended.
    fn poll_task(&mut self, task: usize, completion: Completion) -> Option<Action> {
        let Task { future, handle, .. } = &mut self.tasks.all[task];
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

    fn begin_exchange(&mut self, task: usize, socket: SocketId, calls: &[Call]) -> State {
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
        if !std::mem::replace(&mut self.tasks.all[task].has_timer, true) {
            self.schedule.at(timeout_at, Event::TaskTimesOut { task });
        }
        State::Exchanging { socket, calls: calls.len(), replies: Vec::new(), timeout_at }
    }
}
