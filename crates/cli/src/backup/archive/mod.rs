//! Archives: bases and the entries after them, from which any time can be restored
//! (`docs/internals/formats/archive.md`).
//!
//! * `archiver` runs `backup --follow`. It gets entries from the `log_reader`, and has the
//!   `uploader` write them, while `base` copies the shards of each new chain.
//! * The `catalog` knows the chains in a `store`, and restores, verifies and removes them.
//!   `listing` describes them.

mod archiver;
mod base;
mod calls;
mod catalog;
mod listing;
mod log_reader;
mod names;
mod store;
mod uploader;

pub(super) use archiver::follow;
pub(super) use catalog::Catalog;
pub(super) use listing::{list, verify};
