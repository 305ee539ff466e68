//! A worker's notions of time: timestamps, the time on which a majority agrees, and deadlines.

pub(crate) mod clock;
pub(crate) mod cluster_time;
pub(crate) mod deadline;

pub use clock::Clock;
pub use cluster_time::{ClusterTime, Step};
pub use deadline::{Deadline, Excused, MAX_ALLOWANCE, Stopwatch};
