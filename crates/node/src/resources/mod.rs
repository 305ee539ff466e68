//! State that the core owns and shares with its components: the outbox with its send windows, the
//! peer table, round trips and resend timers, the memory limit, disk health, duplicate detection
//! for forwarded writes, changed keys, and status types.
//!
//! Components import these types from here and never import from `core`.

mod absences;
pub mod batch_stats;
pub(crate) mod ceiling;
pub(crate) mod changed_keys;
pub mod disk_health;
mod displaced;
pub(crate) mod heard;
pub mod memory;
pub(crate) mod node_limits;
pub mod outbox;
pub mod peers;
pub(crate) mod resend_timer;
pub(crate) mod round_trips;
pub mod seen_forwards;
mod send_window;
pub mod status;
pub(crate) mod worker_usage;
