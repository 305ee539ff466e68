//! The Redis frontend: reads RESP2 and RESP3 commands, passes them to the core and writes the
//! replies in order.
//!
//! The crate is deterministic. Time is an argument, a client is a [`Transport`], and the rest of
//! the operating system is a [`Host`]. Nodes in one process share no state.
//!
//! # Driving it
//!
//! [`NodeSetup::start`] builds a [`RespFrontend`] for each core. The first worker also has a
//! [`FirstWorker`], called `first` below. It runs step 6 once, and then `first.await_users`.
//!
//! A worker needs a turn when an input arrives, while `has_pending_work`, and at the
//! `next_deadline` of its frontend or its core. A turn has these steps:
//!
//! 1. `ready` for each transport with an event.
//! 2. `begin_turn`. Then the messages of other workers in their order: batches go to the core, the
//!    others to `receive_message`.
//! 3. First worker: step the core with the inputs of links and disks, then `first.follow_users`.
//! 4. Unless `first.is_settling`: `connect` new clients (or `admit` and `open_connection`), then
//!    `turn`. Until then, no other worker may get a client.
//! 5. Step 2 again, for what other workers sent before the requests of step 4 arrived. First
//!    worker: if a tick is due, step it, then `first.announce_master`. Then `serve_statistics`.
//! 6. `flush_core`, and `deliver` for each output; the driver executes those that come back.
//!    Repeat this while `finish_delivery` returns true.
//! 7. First worker: `first.settle_users`. Take the `admin_requests` and `fault_commands`, whose
//!    replies go to `complete_admin`. If any frontend `needs_all_workers` and none runs a slow
//!    command, pause them all and call [`run_parked`]. Each then runs step 6, the first worker
//!    last.
//! 8. Send what `take_messages` returns, then `flush`. First worker: `first.poll_ready`.
//!
//! Once its core has stopped, a node calls `drain` after each turn until every frontend `is_empty`.
//!
//! # Modules
//!
//! * `setup`, `host`, `steps`, `first_worker`: the interface for drivers.
//! * [`security`]: users, logins and audit records. [`support`]: helpers that the server shares.
//! * `admission`: admits clients, and schedules which connection may start a command.
//! * `access`: applies permissions to connections and commands.
//! * `connection`: one client's state, buffers, session and commands in flight.
//! * `execution`: dispatches one command. `submission`: passes its request to the core.
//! * `calls`: records completed commands. `exchange`: runs those of an HTTP request.
//! * `failover`: sends plain clients away from a node without the majority.
//! * `commands`: the commands that the frontend handles or translates itself.
//! * `state`: settings, counters and other state that a worker's connections share.
//! * `siblings`: cooperation with the frontends of the node's other workers.
//! * `node_wide`: statistics, and other commands that need those workers.
//! * This file: writes replies, and keeps the memory accounts that isolate slow or greedy clients.
//!
//! Invariants:
//!
//! * A connection's replies are sent in the order of its commands.
//! * A connection with too many unread replies is not read, and is closed if that persists.
//! * A connection that sends more than its share is queued; its input waits in the socket.
//! * Above the node's request budget, only small requests and one large request at a time proceed.
//! * Nothing here blocks.

mod access;
mod admission;
mod calls;
mod commands;
mod connection;
mod exchange;
mod execution;
mod failover;
mod first_worker;
mod host;
pub mod limits;
mod lock;
mod node_wide;
pub mod security;
mod setup;
mod siblings;
mod state;
mod steps;
mod submission;
pub mod support;

pub use admission::accept::{Admitted, MAX_LINGERING};
pub use admission::port::{Mode, Port};
pub use admission::rejected_client::RejectedClient;
pub use commands::admin::AdminRequest;
pub use commands::cluster_wide::Gathered;
pub use commands::faults::FaultRequest;
pub use commands::sentinel::{ClientPorts, Sentinel};
pub use connection::Peer;
pub use connection::timeouts::LINGER_TIMEOUT;
pub use connection::transport::{Readiness, Transport};
pub use exchange::{ExchangeRequest, ExchangeResult, Replies, Responder};
pub use first_worker::FirstWorker;
pub use host::{Host, RdbContent, RdbFile, Resident};
pub use node_wide::figures::NodeFigures;
pub use node_wide::relayed::Relayer;
pub use scripts::CpuClock;
pub use setup::NodeSetup;
pub use siblings::{FrontendMessage, Sibling};
pub use steps::run_parked;

use crate::limits::{
    MAX_CONNECTION_UNREAD_BYTES, MAX_CONNECTIONS, MAX_CROWDED_CONNECTION_UNREAD_BYTES, MAX_NODE_REPLY_BYTES,
    MAX_NODE_REQUEST_BYTES,
};
use admission::Admission;
use commands::cluster_settings::PendingSetting;
use commands::scripts::ScriptCache;
use commands::user_changes::PendingUserChange;
use connection::broadcast::Broadcasts;
use connection::buffers::Buffers;
use connection::corking::Corks;
use connection::timeouts::Timeout;
use connection::{Connection, ConnectionEnd, Queue, SMALL_BYTES, Share};
use node::Core;
use node_wide::Parked;
use node_wide::rounds::Rounds;
use observe::tally::Tally;
use proto::commands::{Row, table};
use proto::ids::{ConnectionId, CoreId, NodeId, RequestId};
use proto::outcome::{Achieved, Outcome};
use proto::reply::Reply;
use proto::script_calls::ScriptCalls;
use proto::time::{Mono, Now};
use security::Record;
use siblings::SiblingMessage;
use state::context::Shared;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use support::Throttle;
use worker::io::Input;
use worker::siblings::Layout;

/// The low bits of a connection ID are its index in `connections`; the high bits count all
/// connections ever accepted.
const INDEX_BITS: u32 = 20;
const _: () = assert!(MAX_CONNECTIONS + MAX_LINGERING + limits::MAX_HTTP_EXCHANGES < (1 << INDEX_BITS) - 1);
/// How long a stopping node still replies to new commands, with `STOPPING`.
const DRAIN_GRACE: Duration = Duration::from_millis(200);
const STOPPING: &str = "TRYAGAIN this node is stopping; nothing was applied; retry on another node";

/// The connection ID for the n-th request of a frontend that keeps no connections in the core
/// (HTTP). It never equals the ID of a Redis connection.
pub fn foreign_connection(n: u64) -> ConnectionId {
    ConnectionId(n << INDEX_BITS | ((1 << INDEX_BITS) - 1))
}

/// The index of a connection in `connections`.
fn index_of(connection: ConnectionId) -> usize {
    (connection.0 & ((1 << INDEX_BITS) - 1)) as usize
}

/// The ID that clients see for the connection with this number. It is unique in the cluster, and
/// below 2^53, so that JavaScript does not round it.
fn client_id(node: NodeId, number: u64) -> u64 {
    (number << 16 | node.0 & 0xffff) & ((1 << 53) - 1)
}

/// Whether [`foreign_connection`] made this id.
#[inline]
fn is_foreign(connection: ConnectionId) -> bool {
    connection.0 & ((1 << INDEX_BITS) - 1) == (1 << INDEX_BITS) - 1
}

/// A connection's index and ID. The ID is needed because indexes are reused.
type ConnectionRef = (usize, ConnectionId);

/// The Redis connections of one worker.
#[derive(Debug)]
pub struct RespFrontend {
    connections: Vec<Option<Box<Connection>>>,
    /// The transport of the connection with the same index.
    transports: Vec<Option<Box<dyn Transport>>>,
    free: Vec<usize>,
    accepted_count: u64,
    exchange_count: u64,
    /// Connections that had nothing in flight and may have input.
    idle_queue: VecDeque<ConnectionRef>,
    /// Other connections that may have input or a command to start.
    ready_queue: VecDeque<ConnectionRef>,
    /// Connections whose commands wait for admission.
    admission_queue: VecDeque<ConnectionRef>,
    admission: Admission,
    dirty: Vec<usize>,
    corks: Corks,
    broadcasts: Broadcasts,
    /// Set once the node stops taking commands. Until this time it rejects them with `STOPPING`.
    drains_until: Option<Mono>,
    open: Arc<AtomicUsize>,
    /// The one connection that may continue a large command while the budget is exhausted.
    privileged: Option<usize>,
    last_sweep: Mono,
    failover: failover::Failover,
    tally: Tally,
    /// The same for exchanges.
    http_tally: Tally,
    me: NodeId,
    layout: Layout,
    /// Outgoing messages for the frontends of other workers.
    outgoing: Vec<(CoreId, SiblingMessage)>,
    /// The commands that need all workers, and those that need their figures.
    parked: Vec<Parked>,
    rounds: Rounds<Parked>,
    /// Results that the driver has yet to take.
    requested_figures: Option<Arc<NodeFigures>>,
    relayed_replies: Vec<(Relayer, Reply)>,
    /// Connections whose next command waits for the end of CLIENT PAUSE.
    paused: Vec<ConnectionRef>,
    /// Other workers that have MONITOR clients.
    monitoring_cores: BTreeSet<CoreId>,
    shared: Shared,
    /// Clients that wait until all nodes have the new `notify-keyspace-events`.
    pending_settings: Vec<PendingSetting>,
    /// Clients that wait until all nodes have their change of users.
    user_changes: Vec<PendingUserChange>,
    /// The generation of the users that all connections have.
    users_generation: u64,
    /// Connections whose login waits after earlier failures, and until when.
    delayed_logins: BTreeSet<(Mono, ConnectionRef)>,
    /// The audit records of requests in flight.
    audited: BTreeMap<(ConnectionId, RequestId), Vec<Record>>,
    /// The indexes of connections whose messages are held behind a blocking command, and until
    /// when.
    held_messages: BTreeMap<usize, Mono>,
    /// The connections that were rolled back since the last flush.
    rolled_back: Vec<commands::rollback::RolledBack>,
    /// MONITOR clients.
    monitors: Vec<ConnectionId>,
    /// Their lines, until the end of the command or of the flush.
    monitor_lines: Vec<String>,
    /// The clients of SYNC.
    rdb_transfers: BTreeMap<ConnectionId, commands::rdb_transfer::RdbTransfer>,
    /// The stage of migration at the last flush.
    migration: proto::migration::Stage,
    /// Rate-limits log lines about rejected clients.
    throttle: Throttle,
    /// Fault commands that arrived since the last turn.
    fault_commands: Vec<FaultRequest>,
    /// Requests that involve other nodes, since the last turn.
    admin_requests: Vec<(ConnectionId, RequestId, AdminRequest)>,
}

impl RespFrontend {
    /// `open` counts the connections of all frontends.
    fn new(core: &Core, open: Arc<AtomicUsize>, shared: Shared) -> RespFrontend {
        RespFrontend {
            connections: Vec::new(),
            transports: Vec::new(),
            free: Vec::new(),
            accepted_count: 0,
            exchange_count: 0,
            idle_queue: VecDeque::new(),
            ready_queue: VecDeque::new(),
            admission_queue: VecDeque::new(),
            admission: Admission::new(table().len()),
            dirty: Vec::new(),
            corks: Corks::default(),
            broadcasts: Broadcasts::default(),
            drains_until: None,
            open,
            privileged: None,
            last_sweep: Mono::default(),
            failover: Default::default(),
            tally: Tally::default(),
            http_tally: Tally::default(),
            me: core.node(),
            layout: core.layout(),
            outgoing: Vec::new(),
            parked: Vec::new(),
            rounds: Rounds::new(core.layout()),
            requested_figures: None,
            relayed_replies: Vec::new(),
            paused: Vec::new(),
            monitoring_cores: BTreeSet::new(),
            shared,
            pending_settings: Vec::new(),
            user_changes: Vec::new(),
            users_generation: 0,
            delayed_logins: BTreeSet::new(),
            audited: BTreeMap::new(),
            held_messages: BTreeMap::new(),
            rolled_back: Vec::new(),
            monitors: Vec::new(),
            monitor_lines: Vec::new(),
            rdb_transfers: BTreeMap::new(),
            migration: core.migration(),
            throttle: Throttle::default(),
            fault_commands: Vec::new(),
            admin_requests: Vec::new(),
        }
    }

    /// Records a readiness event, unless the connection has ended.
    pub fn ready(&mut self, connection: ConnectionId, readiness: Readiness) {
        let at = index_of(connection);
        if matches!(self.connections.get(at), Some(Some(found)) if found.id() == connection) {
            self.ready_at(at, readiness);
        }
    }

    /// The same for the connection with this [index](RespFrontend::next_index).
    pub fn ready_at(&mut self, at: usize, readiness: Readiness) {
        if let Some(Some(connection)) = self.connections.get_mut(at) {
            if connection.note_readiness(readiness) {
                // Sent now, because a wake-up for the connection may arrive before its turn.
                self.shared.core_inputs.push(Input::StopWaiting { connection: connection.id() });
            }
            if readiness.is_readable && connection.enter(Queue::Turn) {
                // Clients that do not pipeline have priority.
                let list = if connection.is_idle() { &mut self.idle_queue } else { &mut self.ready_queue };
                list.push_back((at, connection.id()));
            }
            if readiness.is_writable && connection.has_output() && connection.enter(Queue::Flush) {
                self.dirty.push(at);
            }
        }
    }

    /// Whether there is work that no readiness event will trigger.
    pub fn has_pending_work(&self) -> bool {
        !self.ready_queue.is_empty()
            || !self.idle_queue.is_empty()
            || !self.admission_queue.is_empty() && self.admission.has_room()
            || !self.dirty.is_empty()
            || !self.outgoing.is_empty()
            || self.rounds.has_work()
            || !self.relayed_replies.is_empty()
            || !self.admin_requests.is_empty()
    }

    /// Stores the core's reply to a request. The next [`RespFrontend::flush`] writes it.
    pub(crate) fn complete(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        mut outcome: Outcome,
        achieved: Achieved,
        now: Mono,
    ) {
        let scripted =
            if let Outcome::Done { reply, .. } = &mut outcome { ScriptCalls::detach(reply) } else { None };
        if achieved.is_batched && matches!(outcome, Outcome::Done { .. }) {
            self.admission.record_batched();
        }
        if !self.audited.is_empty() {
            self.audit_completed(connection, request, &outcome);
        }
        let at = index_of(connection);
        let Some(Some(found)) = self.connections.get_mut(at) else { return };
        if found.id() != connection {
            return;
        }
        if let Outcome::Done { reply: Reply::Error(error), .. } = &outcome {
            access::log_script_error(&self.shared, found, error, now);
        }
        self.shared.trace.record_outcome(connection.0 >> INDEX_BITS, &outcome);
        if !self.shared.client_caches.is_empty() {
            self.shared.client_caches.completed(connection, request, &outcome, &achieved);
        }
        if scripted.is_some()
            && let Some(calls) = found.pipeline_mut().inner_calls(request)
        {
            calls.scripted = scripted;
        }
        let aborted = found.aborted_exec(request, &outcome);
        let outcome = found.arrived(request, outcome, &mut self.shared.scripts);
        found.complete(request, outcome, achieved, now);
        if found.enter(Queue::Flush) {
            self.dirty.push(at);
        }
        if let Some(exec) = aborted
            && let Some(mut found) = self.connections[at].take()
        {
            self.abort_exec(&mut found, request, *exec);
            self.connections[at] = Some(found);
        }
    }

    /// Writes every reply that is ready, with one call for each connection.
    pub fn flush(&mut self, core: &mut Core, now: Now) {
        if self.has_rollbacks() {
            self.finish_rollbacks(core, now);
        }
        self.follow_migration(core, now);
        self.flush_invalidations(core, now);
        self.release_messages(now.mono);
        self.uncork_due(now.mono);
        let mut dirty = std::mem::take(&mut self.dirty);
        for at in dirty.drain(..) {
            let Some(mut connection) = self.connections[at].take() else { continue };
            connection.leave(Queue::Flush);
            self.write(&mut connection, now);
            self.settle(at, connection, Ok(()), core, now);
        }
        if self.dirty.is_empty() {
            self.dirty = dirty; // keeps its capacity
        }
        self.send_to_monitors(core, now);
        self.count_broadcasts();
        if self.shared.buffers.replies.own_bytes > MAX_NODE_REPLY_BYTES {
            self.close_slowest_readers(core, &mut [], now);
        }
        self.shared.buffers.requests.synchronize();
        self.shared.buffers.replies.synchronize();
    }

    /// Stops taking commands. For a short grace period, new commands get an error that tells the
    /// client to retry on another node. After that, each connection closes once the replies to its
    /// commands in flight are written.
    pub fn drain(&mut self, core: &mut Core, now: Now) {
        self.shared.pause = Default::default();
        let until = *self.drains_until.get_or_insert(now.mono + DRAIN_GRACE);
        if now.mono < until {
            return;
        }
        for at in 0..self.connections.len() {
            if let Some(mut connection) = self.connections[at].take() {
                connection.close();
                self.settle(at, connection, Ok(()), core, now);
            }
        }
    }

    /// Whether every client has received its replies.
    pub fn is_empty(&self) -> bool {
        self.connections
            .iter()
            .flatten()
            .all(|connection| connection.lingering_since().is_some() && !connection.is_readable())
    }

    /// The users and the audit log of its node.
    pub fn security(&self) -> &Arc<security::Security> {
        &self.shared.security
    }

    /// The request and reply bytes that the node's clients hold.
    pub fn held_bytes(&self) -> usize {
        self.shared.buffers.requests.bytes() + self.shared.buffers.replies.bytes()
    }

    fn tally_of(&mut self, connection: &Connection) -> &mut Tally {
        if connection.is_exchange() { &mut self.http_tally } else { &mut self.tally }
    }

    /// The counts of HTTP requests that are not yet in the metrics.
    pub fn http_tally(&mut self) -> &mut Tally {
        &mut self.http_tally
    }

    fn write(&mut self, connection: &mut Connection, now: Now) {
        self.buffer_untracked_replies(connection, now);
        self.shared.counts.error_replies += connection.report_errors(&mut self.shared.command_stats.errors);
        let Some(transport) = &mut self.transports[index_of(connection.id())] else { return };
        if self.corks.holds(connection, now.mono)
            || self.shared.client_caches.awaits_redirect(connection.id())
        {
            return;
        }
        let n = connection.write(&mut **transport, now.mono);
        self.shared.counts.output_bytes += n as u64;
        self.tally.output_bytes += n as u64;
        if !self.rdb_transfers.is_empty() {
            self.continue_rdb_transfer(connection, now.mono);
        }
    }

    /// Puts a connection back after its turn and queues the next turn if needed, or closes it.
    fn settle(
        &mut self,
        at: usize,
        mut connection: Box<Connection>,
        result: Result<(), ConnectionEnd>,
        core: &mut Core,
        now: Now,
    ) {
        let is_over = result.is_err()
            || match &mut self.transports[at] {
                Some(transport) => connection.finish(&mut **transport, now.mono),
                None => connection.finish_exchange(),
            };
        if is_over {
            return self.remove(at, *connection, core, now);
        }
        self.account(connection.recount());
        connection.end_turn(self.unread_allowance(), now.mono);
        let is_large = connection.accounted().request_bytes > SMALL_BYTES;
        self.privileged.take_if(|privileged| *privileged == at && !is_large);
        if connection.must_stop_waiting() {
            core.step(now, Input::StopWaiting { connection: connection.id() });
        }
        let waits_for_budget =
            is_large && self.are_requests_full() && self.privileged.is_some_and(|other| other != at);
        let may_begin = connection.has_commands()
            && (!connection.is_in(Queue::Admission) || connection.pipeline().in_flight == 0);
        let may_read = match connection.lingering_since() {
            Some(_) => connection.is_readable(),
            None => self.should_read(&connection) && !waits_for_budget,
        };
        if (may_begin || may_read) && connection.enter(Queue::Turn) {
            self.ready_queue.push_back((at, connection.id()));
        }
        self.connections[at] = Some(connection);
    }

    /// Changes a connection's share of the accounts.
    fn account(&mut self, (now, before): (Share, Share)) {
        self.shared.buffers.requests.count(now.request_bytes, before.request_bytes);
        self.shared.buffers.replies.count(now.reply_bytes, before.reply_bytes);
        self.admission.count(now.in_flight, before.in_flight);
    }

    /// Whether the node's request budget is exhausted.
    fn are_requests_full(&self) -> bool {
        self.shared.buffers.requests.bytes() > MAX_NODE_REQUEST_BYTES
    }

    /// Releases everything that a connection has held.
    #[cold]
    fn remove(&mut self, at: usize, mut connection: Connection, core: &mut Core, now: Now) {
        self.account((Share::default(), connection.accounted()));
        self.privileged.take_if(|privileged| *privileged == at);
        self.free.push(at);
        if let Some(transport) = self.transports[at].take() {
            self.open.fetch_sub(1, Ordering::Relaxed);
            self.shared.metrics.connected_clients.dec();
            self.shared.metrics.security.plaintext_clients.dec_by(transport.is_plaintext().into());
        } else {
            self.shared.metrics.http_exchanges.dec();
        }
        self.shared.counts.error_replies += connection.report_errors(&mut self.shared.command_stats.errors);
        self.rdb_transfers.remove(&connection.id());
        self.audit_closed(connection.id());
        self.stop_tracking(connection.id());
        core.step(now, Input::ConnectionClosed { connection: connection.id() });
        connection.end_exchange();
    }

    fn disconnect(&mut self, at: usize, core: &mut Core, now: Now, why: &str) {
        if let Some(connection) = self.connections[at].take() {
            tracing::warn!("closed the connection of client {}: {why}", connection.peer().remote);
            self.settle(at, connection, Err(ConnectionEnd::Closed), core, now);
        }
    }

    /// Runs once a second, for timeouts and other work that no event triggers.
    fn sweep(&mut self, core: &mut Core, now: Now) {
        self.forget_monitors();
        self.announce_rdb_files(now.mono);
        self.shared.hot_keys.poll(&*self.shared.host, now.mono);
        // This finds the paused clients that have disconnected.
        self.retry_paused(core, now);
        let shared = &mut self.shared;
        let totals =
            [shared.counts.commands_processed, shared.counts.input_bytes, shared.counts.output_bytes];
        shared.rates.sample(now.mono, totals);
        if !self.layout.is_alone() {
            self.post_figures(core, now);
        }
        let (is_full, idle_timeout) = (self.are_requests_full(), self.shared.settings.seconds("timeout"));
        for at in 0..self.connections.len() {
            let Some(mut connection) = self.connections[at].take() else { continue };
            let timeout = connection.sweep(idle_timeout, is_full, now.mono);
            if let Some(Timeout::Slow(why)) = &timeout {
                tracing::warn!("closed the connection of client {}: {why}", connection.peer().remote);
            }
            self.settle(at, connection, timeout.map_or(Ok(()), |_| Err(ConnectionEnd::Closed)), core, now);
        }
    }

    /// How many reply bytes any one connection may leave unread now.
    fn unread_allowance(&self) -> usize {
        if self.shared.buffers.replies.bytes() < MAX_NODE_REPLY_BYTES / 2 {
            MAX_CONNECTION_UNREAD_BYTES
        } else {
            MAX_CROWDED_CONNECTION_UNREAD_BYTES
        }
    }
}

fn row_number(row: &'static Row) -> usize {
    let rows = table();
    let number = (std::ptr::from_ref(row).addr() - rows.as_ptr().addr()) / size_of::<Row>();
    debug_assert_eq!(rows[number].name, row.name);
    number
}
