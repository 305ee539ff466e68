//! Decides which nodes half work, so that no client depends on them (`docs/internals/health.md`).
//!
//! A node cannot tell from its own measurements whether it is slow or all nodes are. So its peers
//! decide:
//!
//! * `waits`: each node measures its own disk and CPU. `usual`: it compares them with their past.
//! * `comparison`: each node compares all members, and finds those that are slow at this moment.
//! * `detector`: it reports the peers for which that persists (`suspicion`).
//! * `tally`: each node counts the reports of all members, and marks a node that a majority
//!   reports.
//! * `standing`: the marks and the nodes' own reports determine how far each node is relied on.
//!
//! No node has a special role, so it does not matter what the sick node leads. Nothing is stored.
//! `node/members/health.rs` connects the steps. Safety never depends on this module.

mod comparison;
mod detector;
mod standing;
mod suspicion;
mod tally;
mod usual;
mod waits;

pub use comparison::{Measurements, is_disk_slowness_shared, slow_causes};
pub use detector::Detector;
pub use standing::{Condition, Standing, Standings};
pub use tally::Tally;
pub use usual::OwnPast;
pub use waits::Waits;

/// The size of the largest minority of this many members.
fn minority(members: usize) -> usize {
    members.saturating_sub(1) / 2
}
