//! State that the core owns and shares with its components: the outbox with its send windows, the
//! peer table, round trips and resend timers, the memory limit, disk health, duplicate detection
//! for forwarded writes, changed keys, and status types.
//!
//! Components import these types from here and never import from `core`.

mod absences;
pub mod batch_stats;
pub mod ceiling;
pub mod changed_keys;
pub mod clock;
pub mod cluster_time;
pub mod combine;
pub mod config;
pub mod deadline;
pub mod disk_health;
mod displaced;
pub mod event;
pub mod heard;
pub mod io;
pub mod limits;
pub mod memory;
pub mod mesh;
mod node_limits;
pub mod outbox;
pub mod outcomes;
pub mod peers;
pub mod resend_timer;
pub mod round_trips;
pub mod seen_forwards;
mod send_window;
pub mod shared_log;
pub mod siblings;
pub mod sleep;
pub mod slowness;
pub mod stable_cut;
pub mod status;
pub mod subscriber_counts;
pub mod subscriptions;
pub mod watermarks;
pub mod weak_action;
pub mod worker_usage;
