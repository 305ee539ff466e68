//! One worker of a node, assembled from the crates below.
//!
//! [`Core`] is a state machine. A driver passes it inputs with the current time, and executes its
//! outputs (`worker::io`). `server` has the real driver and `sim` the simulated one.
//!
//! `core` owns the components and dispatches to them. Each other module has one job, and private
//! state if it needs any. **A function's signature shows what it may touch**: its own component,
//! and its parameters. The usual ones are what the worker knows (`&Facts`), its `Replicas`, and its
//! `outputs`.
//!
//! * Requests: `direct_reads`, `read_bundles`, `prefetch`, `key_ownership`, and `participant` for
//!   cross-shard batches. `local_reads` has the policy and the messages of read leases, and
//!   `client_times` converts the times in commands and replies.
//! * Notifications: `pubsub`, `tracking`, `watches`.
//! * Memory: `budgets`, `log_retention`, `compaction`.
//! * Storage: `disk`, and `transfers` of snapshots.
//! * The cluster and the node: `members`, `siblings`, `inspect`, and `mesh`, which routes frames
//!   around broken links.
//! * What the worker does next: `agenda`, `timers`, `shutdown`, and `sleep` for idle groups.
//!
//! Invariants: this crate has no clock, thread, socket, file or random source. The same inputs give
//! the same outputs, byte for byte. No component sees the core, whose fields are private to `core`.

mod agenda;
mod budgets;
mod client_times;
mod compaction;
mod core;
mod direct_reads;
mod disk;
mod inspect;
mod key_ownership;
mod lagging_bursts;
pub mod limits;
mod local_reads;
mod log_retention;
mod members;
mod mesh;
mod outputs;
mod participant;
mod prefetch;
mod pubsub;
mod read_bundles;
mod shutdown;
mod siblings;
mod sleep;
mod timers;
mod tracking;
mod transfers;
mod watches;

pub use crate::core::{Core, CoreFigures};
pub use compaction::CompactionCursor;
pub use disk::start_error::StartError;
pub use disk::{restore, salvage};
pub use inspect::info_stats::{InfoStats, WatchStats, WorkCounts};
pub use inspect::replica::ReplicaKey;
pub use inspect::whole_node::{Probe, WholeNode};
pub use lagging_bursts::Lag;
