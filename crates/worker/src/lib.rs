//! What all components of one worker share: its contract with the driver ([`io`]), what it knows
//! ([`facts`]), the [`health`] of all nodes, its clocks (`time`), its outbox (`network`), its part
//! of the WAL (`disk`) and of the `memory` limit, and the messages to its [`siblings`].
//!
//! The core owns one of each, and lends a component those that it may use for one call.
//!
//! Invariant: nothing here has a client's request or a replica. Components that do not depend on
//! each other exchange only the types of this crate and of `proto`.

pub mod combine;
pub mod config;
pub mod disk;
pub mod event;
pub mod facts;
pub mod health;
pub mod io;
pub mod levels;
pub mod limits;
pub mod memory;
pub mod network;
pub mod notifications;
pub mod outcomes;
pub mod siblings;
pub mod status;
pub mod time;
