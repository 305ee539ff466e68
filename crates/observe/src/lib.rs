//! Observability: metrics, event messages and the log format.
//!
//! This crate reads the events and status of `node`, which does not depend on it. Nothing here
//! affects a node's behaviour.

pub mod archive_reports;
mod batch_metrics;
pub mod client_addresses;
pub mod conflict_metrics;
pub mod event_text;
pub mod level_metrics;
mod local_read_metrics;
pub mod logging;
pub mod metrics;
pub mod node_metrics;
pub mod security_metrics;
pub mod tally;
mod wait_metrics;
