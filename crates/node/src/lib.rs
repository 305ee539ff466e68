//! The core of a node: inputs in, outputs out.
//!
//! [`Core`](core::Core) is one deterministic state machine. A driver hands it inputs with the time,
//! drains its outputs and carries them out. `server` has the real driver, `sim` the simulated one.
//! `io` is the contract between them. `core` takes inputs and messages to the other modules, and
//! lends each of them what it may touch.
//!
//! Invariants: there is no clock, thread, socket, file or random source here. The same inputs give
//! the same outputs, byte for byte. Only `consensus` names the Raft library.

mod by_group;
mod by_id;
pub mod clock;
pub mod cluster_time;
pub mod config;
pub mod consensus;
pub mod coordinator;
pub mod core;
pub mod event;
pub mod group;
pub mod io;
pub mod kinds;
pub mod marks;
mod mesh;
pub mod planted;
pub mod resources;
pub mod shared_log;
pub mod siblings;
pub mod state_machine;
pub(crate) mod subscriptions;
pub mod tentative;
