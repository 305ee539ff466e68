//! The core's disk work.
//!
//! * `batching`, `sealing`: when to write the next WAL batch, and what it contains.
//! * `jobs`: disk jobs in flight and their completion.
//! * `snapshot_files`: writing, installing and deleting snapshots.
//! * `recovery`, `replay`, `start_error`: startup from the data directory.
//! * `damage`: snapshots that startup cannot read.
//! * `point_in_time`, `restore`: snapshots for backups, and a new cluster from a backup.
//! * `reload`: tests the snapshot encoding on the live state.

pub(super) mod batching;
pub(super) mod damage;
pub(super) mod jobs;
pub(super) mod point_in_time;
pub mod recovery;
mod reload;
mod replay;
pub mod restore;
pub(super) mod sealing;
mod snapshot_files;
mod start_error;
