//! Finds the nodes that are persistently much slower than their peers, so that leaders avoid them.
//!
//! A node cannot tell from its own round trips whether it is slow or all links are. So its peers
//! decide, in two steps:
//!
//! * `detector`: each node compares its round trips, and reports the peers that are slow for it.
//! * `tally`: each node counts the reports of all members, and marks a node that a majority
//!   reports.
//!
//! No node has a special role, so it does not matter what the slow node leads. Nothing is stored,
//! and nothing is sent while no peer is slow. `node/members/leaders.rs` connects the steps, and
//! `group::balancing::leadership` moves the leaders. Safety never depends on this module.

mod detector;
mod tally;

pub use detector::Detector;
pub use tally::Tally;

/// The size of the largest minority of this many members.
fn minority(members: usize) -> usize {
    members.saturating_sub(1) / 2
}
