//! The entries of a group's Raft log, and what they carry.
//!
//! These types are stored, so their encoding never changes (`docs/internals/formats/log.md`).

pub mod batch;
pub mod compound_entry;
pub mod entry;
pub mod lifetime;
pub(crate) mod logged_replies;
pub mod migration;
pub mod tentative;
pub mod upload;
