//! Read leases, under which a follower serves linearizable reads
//! (`docs/internals/local-reads.md`).
//!
//! * `granting`: a leader's records of its holders.
//! * `holding`: a follower's lease, and whether it covers a read. `unapplied` has the keys that it
//!   must not serve.
//! * `penalties`: which nodes get no leases, because they have delayed writes.
//!
//! The core decides which leases to ask for, and exchanges the messages (`node::local_reads`).
//!
//! Invariant: while a lease holds, its holder has every committed entry, and there is no other
//! leader.

mod granting;
mod holding;
mod penalties;
mod unapplied;

pub use granting::Granting;
pub(crate) use granting::Grants;
pub(crate) use holding::HeldLease;
pub use holding::{Holding, Uncovered, expiry_time_ms};
pub use penalties::Penalties;

use std::time::Duration;

/// The longest lease. No commit waits for a holder for longer than this and a tick.
pub const LEASE_SPAN: Duration = Duration::from_millis(100);
