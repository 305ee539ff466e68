//! The deterministic core of a node.
//!
//! [`Core`](core::Core) is a state machine. A driver passes it inputs with the current time, and
//! executes its outputs. `server` has the real driver and `sim` the simulated one. `io` is the
//! contract between them. `core` dispatches inputs and messages to the other modules, and passes
//! each the state that it may use.
//!
//! Invariants: this crate has no clock, thread, socket, file or random source. The same inputs give
//! the same outputs, byte for byte. Only `consensus` uses the Raft library, and no other module
//! imports from `core`.

mod by_group;
mod by_id;
pub mod clock;
pub mod cluster_time;
pub mod config;
pub mod consensus;
pub mod coordinator;
pub mod core;
pub mod event;
mod eviction;
pub mod fast_paths;
pub mod group;
mod impossible;
pub mod io;
pub mod kinds;
pub mod marks;
mod mesh;
pub mod planted;
mod quotas;
pub mod resources;
pub mod restore;
mod scope_map;
pub(crate) mod sequencer;
pub mod shared_log;
pub mod siblings;
mod sleep;
mod slowness;
pub mod small_map;
pub mod stable;
pub mod state_machine;
pub mod subscriber_counts;
pub(crate) mod subscriptions;
pub mod tentative;
mod watch;
