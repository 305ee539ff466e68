//! Everything that people see of a node: metrics, one line of text for each event, and the format
//! of log lines.
//!
//! It reads the events and status of `node`, which does not depend on it. Nothing here decides
//! anything.

pub mod event_text;
pub mod logging;
pub mod metrics;
pub mod tally;
