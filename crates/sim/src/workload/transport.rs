//! Connects the clients of the main workload to the client layer, and schedules their moves.
//!
//! A client without a reply long after its deadline closes the connection and reconnects to any
//! node.

use super::Next;
use crate::clients::sockets::{Owner, Response, SocketId};
use crate::runner::verdict::Failure;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Event, World};
use proto::ids::RequestId;

/// How much longer than its deadline a client waits, in nanoseconds.
const GRACE_NS: u64 = 2 * SECOND;

impl World {
    /// Plans a client's next move, unless one is planned already: a client has one plan at a time.
    pub(crate) fn schedule_client(&mut self, client: usize) {
        if self.client_plans[client] {
            return;
        }
        match self.workload.next(client) {
            Next::After(span_ns) => self.schedule.after(span_ns, Event::Asks { client }),
            Next::Connect(node) => {
                let delay = self.random.span(20 * MILLISECOND);
                self.schedule.after(delay, Event::Connects { client, node });
            }
            Next::Waits => return,
        }
        self.client_plans[client] = true;
    }

    pub(crate) fn client_connects(&mut self, client: usize, node: usize) {
        self.client_plans[client] = false;
        if self.workload.connection(client).is_some() {
            self.schedule_client(client);
            return;
        }
        match self.connect(node, Owner::Workload(client)) {
            Some(id) => {
                self.workload.connected(client, node, id);
                self.schedule_client(client);
            }
            None => {
                let delay = self.random.span(100 * MILLISECOND);
                let other = self.random.index(self.nodes());
                let node = self.workload.home(client).unwrap_or(other);
                self.schedule.after(delay, Event::Connects { client, node });
                self.client_plans[client] = true;
            }
        }
    }

    pub(crate) fn client_asks(&mut self, client: usize) {
        self.client_plans[client] = false;
        let now = self.now();
        self.workload.ids_outlive_replies = self.has_all_quotas();
        self.workload.has_leases = self.params.lease;
        let asked = self.workload.ask(client, now);
        // A pipelining client sends its next request before the reply is there.
        self.schedule_client(client);
        let Some(connection) = self.workload.connection(client) else { return };
        let Some((request, call)) = asked else { return };
        let call = self.atomic.wrap(connection.id, request, call, self.params.shards);
        self.send_call(connection.id, &call);
        let timeout_ns = self.params.workload.deadline_ms * MILLISECOND + GRACE_NS;
        self.schedule.after(timeout_ns, Event::GivesUp { client, connection: connection.id, request });
    }

    /// Records the reply to a client's oldest request.
    pub(crate) fn workload_receives(
        &mut self,
        client: usize,
        node: usize,
        response: Response,
    ) -> Result<(), Failure> {
        let Response { socket, outcome, achieved, .. } = response;
        let request =
            *self.workload.clients[client].in_flight.keys().next().expect("each call has one response");
        let is_tentative = achieved.dot.is_some();
        let outcome = self
            .atomic
            .unwrap(socket, request, outcome)
            .map_err(|why| Failure::safety("an element is delivered once", why))?;
        self.workload
            .answered(client, request, outcome, achieved, self.schedule.now())
            .map_err(|why| Failure::safety("replies are valid", why))?;
        if self.workload.hops(client) {
            self.hang_up(client);
        }
        self.schedule_client(client);
        if is_tentative {
            self.origin_dies(node);
        }
        Ok(())
    }

    pub(crate) fn workload_is_disconnected(&mut self, client: usize) {
        self.workload.disconnected(client);
        self.schedule_client(client);
    }

    pub(crate) fn client_gives_up(&mut self, client: usize, connection: SocketId, request: RequestId) {
        if self.workload.awaits(client, connection, request) {
            self.hang_up(client);
            self.schedule_client(client);
        }
    }

    /// Closes a client's connection, if it has one.
    pub(crate) fn hang_up(&mut self, client: usize) {
        if let Some(connection) = self.workload.connection(client) {
            self.close(connection.id);
            self.workload.disconnected(client);
        }
    }
}
