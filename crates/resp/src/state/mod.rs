//! The state that the connections of one worker share.
//!
//! * `context`: `Shared`, which holds all of it, and the `Context` that command handlers receive.
//! * `startup`: what is fixed when the node starts. `statistics`: counters and records of commands.
//! * `settings`: the parameters of CONFIG.
//! * `activity`: the request counts of the dashboard's charts.
//! * `slow_log`, `peaks`, `latency`, `rates`: the records behind SLOWLOG, LATENCY and the rates in
//!   INFO.
//! * `client_cache`: the tracking table for client-side caching.
//! * `trace`: the recorder for QUARTET TRACE. `tallies`: counts for the metrics.

pub(super) mod activity;
pub(super) mod client_cache;
pub(crate) mod command_stats;
pub(super) mod context;
pub(super) mod hot_keys;
pub(super) mod latency;
pub(super) mod peaks;
pub(super) mod rates;
pub(super) mod script_diagnostics;
mod setting_values;
pub(super) mod settings;
pub(super) mod slow_log;
pub(super) mod startup;
pub(super) mod statistics;
pub(super) mod tallies;
pub(super) mod trace;
