//! A worker's disk work.
//!
//! * `batching`, `sealing`: when to write the next WAL batch, and what it contains.
//! * `jobs`: disk jobs in flight.
//! * `snapshot_files`: writing the snapshots of local replicas.
//! * `recovery`, `start_error`: reading the data directory. `damage`: snapshots that are
//!   unreadable.
//! * `point_in_time`, `restore`: snapshots for backups, and a new cluster from a backup.

pub(crate) mod batching;
pub(crate) mod damage;
pub(crate) mod jobs;
pub(crate) mod point_in_time;
pub(crate) mod recovery;
pub mod restore;
pub mod salvage;
pub(crate) mod sealing;
pub(crate) mod snapshot_files;
pub(crate) mod start_error;
