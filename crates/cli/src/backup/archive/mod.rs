//! Archives: bases and the entries after them, from which any time can be restored
//! (`docs/internals/formats/archive.md`).
//!
//! * `follow` runs the `archiver` as a process. The archiver gets clocks and threads from a `host`,
//!   and entries from a `cluster`: in production the `log_reader`, with its `calls` and `base`.
//! * The archiver keeps its `open_chains`. The `uploader` stores their objects from the `spool`,
//!   and the `inspector` checks that they are still there. `retention` and `leftovers` remove
//!   chains. `setbacks` decides when to warn, to retry and to give up.
//! * The `catalog` finds the chains of a cluster by their `names`, and a `chain` is replayed.
//!   `clock_notes` and `lead_notes` record when the cluster's time was ahead.

mod archiver;
mod base;
mod calls;
mod catalog;
mod chain;
mod clock_notes;
mod cluster;
mod follow;
mod host;
mod inspector;
mod lead_notes;
mod leftovers;
mod log_reader;
mod names;
mod open_chains;
mod retention;
mod setbacks;
mod spool;
#[cfg(test)]
mod tests;
mod uploader;

pub(super) use catalog::Catalog;
pub(super) use chain::Chain;
pub(super) use clock_notes::{ClockNote, is_in_future};
pub(super) use follow::follow;
