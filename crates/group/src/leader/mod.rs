//! A write's way into the log at a leader, and the leader's blocked clients.
//!
//! `leader_state` queues it, `admission` decides when it may go, and `propose` appends it.

pub(crate) mod admission;
pub(crate) mod channel_order;
pub(crate) mod closed_series;
pub(crate) mod deferred;
pub(crate) mod leader_state;
pub(crate) mod proposal;
pub(crate) mod propose;
pub mod registration_round;
mod supply;
pub(crate) mod tentative_window;
pub(crate) mod waiting_pops;
pub(crate) mod work_limit;
pub(crate) mod writers_turn;

pub use channel_order::{Acceptance, AcceptedWrites};
pub use closed_series::{ClosedSeries, longest_wait};
pub use leader_state::LeaderState;
