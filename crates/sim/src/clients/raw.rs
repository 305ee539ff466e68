//! The access of a task that needs more than `client` offers.
//!
//! It manages its own connections, gets each response as it arrives and with the core's outcome,
//! and can inspect the world. Such tasks can also start and wake each other.
//!
//! Invariant: only [`RawClient::next_signal`] and the methods that call it let an event happen. All
//! others complete within the present event, so the task's random draws and those of other tasks
//! keep a fixed order.

use super::call::Call;
use super::sockets::{Owner, SocketId};
use super::tasks::{Action, Handle, Signal, TaskId};
use crate::runner::verdict::Failure;
use crate::world::schedule::Instant;
use crate::world::{Event, World};
use resp::Port;
use std::cell::Cell;
use std::rc::Rc;

/// A task's access to the world. It has no pool, retries, timeout or checks.
pub(crate) struct RawClient {
    task: TaskId,
    handle: Rc<Handle>,
}

impl RawClient {
    pub(super) fn new(task: TaskId, handle: Rc<Handle>) -> RawClient {
        RawClient { task, handle }
    }

    pub(crate) fn task(&self) -> TaskId {
        self.task
    }

    /// The true time.
    pub(crate) fn now(&self) -> Instant {
        self.handle.now.get()
    }

    /// Calls a function with the world. The function must not run any event.
    pub(crate) async fn with_world<T: 'static>(&self, function: impl FnOnce(&mut World) -> T + 'static) -> T {
        let result = Rc::new(Cell::new(None));
        let slot = result.clone();
        self.handle.perform(Action::Visit(Box::new(move |world| slot.set(Some(function(world)))))).await;
        result.take().expect("the world has called the function")
    }

    /// Whether the safety phase still lasts.
    pub(crate) async fn has_faults(&self) -> bool {
        self.with_world(|world| world.plan.is_some()).await
    }

    /// Whether a node accepts connections.
    pub(crate) async fn is_serving(&self, node: usize) -> bool {
        self.with_world(move |world| world.serving_process(node).is_some()).await
    }

    /// The reading of a node's wall clock.
    pub(crate) async fn wall_ms(&self, node: usize) -> u64 {
        self.with_world(move |world| world.machines[node].clocks.now(world.now()).wall_ms).await
    }

    /// Opens a connection, unless the node does not listen.
    pub(crate) async fn connect(&self, node: usize, port: Port) -> Option<SocketId> {
        let owner = Owner::Task(self.task);
        self.with_world(move |world| world.connect_to(node, port, owner)).await
    }

    /// Sends a call on an open connection. Its response is a later signal.
    pub(crate) async fn send(&self, socket: SocketId, call: Call) {
        self.with_world(move |world| world.send_call(socket, &call)).await;
    }

    /// Closes a connection, which then causes no more signals.
    pub(crate) async fn close(&self, socket: SocketId) {
        self.with_world(move |world| world.close(socket)).await;
    }

    /// Fails the run.
    pub(crate) async fn fail(&self, failure: Failure) {
        self.with_world(move |world| world.fail(failure)).await;
    }

    /// Runs another task until it must wait again.
    pub(crate) async fn wake(&self, task: TaskId) {
        self.with_world(move |world| world.task_wakes(task)).await;
    }

    /// Schedules a wake-up for any task, whatever that waits for by then.
    pub(crate) async fn wake_after(&self, span_ns: u64, task: TaskId) {
        self.with_world(move |world| world.schedule.after(span_ns, Event::TaskWakes { task })).await;
    }

    /// Waits for the next thing that happens to the task.
    pub(crate) async fn next_signal(&self) -> Signal {
        self.handle.perform(Action::Listen).await.signal
    }

    /// Waits for a wake-up. The task must have no connection.
    pub(crate) async fn park(&self) {
        assert!(matches!(self.next_signal().await, Signal::Woken), "{:?} has a connection", self.task);
    }

    /// Lets time pass. The task must have no connection, and no other task may wake it.
    pub(crate) async fn sleep(&self, span_ns: u64) {
        self.wake_after(span_ns, self.task).await;
        self.park().await;
    }
}
