//! The production driver of a node: it feeds the deterministic core and executes its outputs.
//!
//! * `startup` assembles a node, bootstraps or joins a cluster, and runs the preflight checks.
//! * `driver` is the first worker's `mio` event loop. It reads Redis connections and peer `links`,
//!   steps and flushes the core, and writes. `workers` has the other worker threads.
//! * `disk` has the data directory and its two threads. `os` wraps clocks, signals and polling.
//! * `frontends` has the HTTP API, and the listeners and sockets of Redis clients.
//! * `backup` fetches, verifies and restores backups and archives, and converts backups to RDB.
//! * `conflicts` writes and reads the conflict file, and has a thread of its own.
//! * `admin` relays administrative commands between members, `doctor` has the health checks, and
//!   `faults` injects faults for testing.
//! * `security` has TLS and the audit log. `process_status` adds the figures of the process to the
//!   status, and `setup` its precautions. `host` provides these, and the operating system, to the
//!   crate `resp`.
//!
//! Further threads serve HTTP, perform TLS handshakes, reload certificates, write the audit log,
//! resolve host names and watch for slow turns.
//!
//! Invariants:
//!
//! * The event loop never blocks on a disk, a name lookup or a peer.
//! * All external input is bounded (`proto::limits`).
//! * The core gets its time from `os::clock` and its random seed from `os::random`.
//!
//! The driver makes no decisions about data: the core decides which reply may be sent, and when.

mod admin;
pub mod backup;
pub mod config;
mod conflicts;
mod disk;
pub mod doctor;
mod driver;
mod error;
mod faults;
mod frontends;
#[doc(hidden)]
pub mod fuzz_entry;
mod host;
mod incidents;
pub mod limits;
mod links;
mod os;
mod process_status;
mod security;
mod setup;
mod startup;
mod workers;

pub use disk::lock::{LockOwner, lock_owner};
pub use disk::{DataDirDisk, private, rebuild};
pub use error::ServerError;
pub use os::cgroup::automatic_memory_limit_bytes;
pub use startup::open_node::open_node_error;
pub use startup::restore::OpenBackup;
pub use startup::run;
pub use startup::stored_settings::{Layout, stored_layout};
