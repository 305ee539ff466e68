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
//! 6. `flush_core`, with a new clock reading. It first serves the bursts that step 4 has found.
//!    Then `deliver` for each output; the driver executes those that come back. Repeat this while
//!    `finish_delivery` returns true.
//! 7. First worker: `first.settle_users`. Take the `admin_requests` and `fault_commands`, whose
//!    replies go to `complete_admin`. If any frontend `needs_all_workers` and none runs a slow
//!    command, pause them all and call [`run_parked`]. Each then runs step 6, the first worker
//!    last.
//! 8. Send the messages in the `outbox`, then `flush`. First worker: `first.poll_ready`.
//!
//! Once its core has stopped, a node calls `drain` after each turn until every frontend `is_empty`.
//!
//! # Modules
//!
//! * `frontend`: [`RespFrontend`], which owns the components below and passes work between them.
//! * `setup`, `host`, `first_worker`: the rest of the interface for drivers.
//! * [`security`]: users, logins and audit records. [`support`]: helpers that the server shares.
//! * `admission`: admits clients, and schedules which connection may start a command.
//! * `bursts`: which reads are served straight from a connection's input.
//! * `access`: applies permissions to connections and commands.
//! * `connection`: one client's state, buffers, session and commands in flight.
//! * `budgets`: the memory for requests and replies.
//! * `calls`: records queued and scripted commands. `exchange`: runs those of an HTTP request.
//! * `foreign`: records the HTTP requests that bypass this frontend.
//! * `failover`: sends plain clients away from a node without the majority.
//! * `commands`: the commands that the frontend handles or translates itself.
//! * `state`: settings, counters and other state that a worker's connections share.
//! * `siblings`: cooperation with the frontends of the node's other workers.
//! * `node_wide`: statistics, and other commands that need those workers.
//!
//! Invariants:
//!
//! * A connection's replies are sent in the order of its commands.
//! * A connection with too many unread replies is not read, and is closed if that persists.
//! * A connection that sends more than its share is queued; its input waits in the socket.
//! * Above the node's request budget, only small requests and one large request at a time proceed.
//! * An argument above 8 MiB is read only once memory is reserved for it.
//! * Nothing here blocks.

mod access;
mod admission;
mod budgets;
mod bursts;
mod calls;
mod commands;
mod connection;
mod exchange;
mod failover;
mod first_worker;
mod foreign;
mod frontend;
mod host;
pub mod limits;
mod lock;
mod node_wide;
pub mod security;
mod setup;
mod siblings;
mod state;
pub mod support;

pub use admission::accept::{Admitted, MAX_LINGERING};
pub use admission::port::{Mode, Port};
pub use admission::rejected_client::RejectedClient;
pub use budgets::{Budgets, Counted, Eviction, ReplyBudget, RequestBudget, Reservation, next_step_bytes};
pub use commands::admin::{AdminRequest, FaultRequest};
pub use commands::cluster_wide::Gathered;
pub use commands::sentinel::{ClientPorts, Sentinel};
pub use connection::Peer;
pub use connection::timeouts::LINGER_TIMEOUT;
pub use connection::transport::{Readiness, Transport};
pub use exchange::{ExchangeRequest, ExchangeResult, Replies, Responder};
pub use first_worker::FirstWorker;
pub use foreign::ForeignCommand;
pub use frontend::{RespFrontend, run_parked};
pub use host::{Host, RdbContent, RdbFile, Resident};
pub use node_wide::figures::NodeFigures;
pub use node_wide::relayed::Relayer;
pub use scripts::CpuClock;
pub use setup::NodeSetup;
pub use siblings::{FrontendMessage, Outbox, Sibling};

use limits::MAX_CONNECTIONS;
use proto::commands::{Row, table};
use proto::ids::{ConnectionId, NodeId};

/// The low bits of a connection ID are its index in `connection::table`.
const INDEX_BITS: u32 = 20;
const _: () = assert!(MAX_CONNECTIONS + MAX_LINGERING + limits::MAX_HTTP_EXCHANGES < (1 << INDEX_BITS) - 1);

/// The connection ID for the n-th request of a frontend that keeps no connections in the core
/// (HTTP). It never equals the ID of a Redis connection.
pub fn foreign_connection(n: u64) -> ConnectionId {
    ConnectionId(n << INDEX_BITS | ((1 << INDEX_BITS) - 1))
}

/// The index of a connection in that table.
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

fn row_number(row: &'static Row) -> usize {
    let rows = table();
    let number = (std::ptr::from_ref(row).addr() - rows.as_ptr().addr()) / size_of::<Row>();
    debug_assert_eq!(rows[number].name, row.name);
    number
}
