//! A node's on-disk formats, and the in-memory data of a shard.
//!
//! * `disk`: the interface to the files of a data directory. `server` has the real implementation,
//!   and `sim` has one that injects faults.
//! * `disk_conformance`: the test suite for these implementations.
//! * `log`: the write-ahead log (WAL) that all groups of a node share, with group commit.
//! * `state`: a shard's slots, keys and values, with their digests.
//! * `snapshot`: one immutable file per group, and the pieces in which it is transferred.
//! * `identity`: the file that identifies the cluster and node of a data directory.
//! * `metadata_copy`: the file that caches the cluster metadata.
//! * `data_dir`: the file that records the generation and rebuild state of a data directory.
//!
//! Invariants: this crate is deterministic, and all disk I/O goes through `disk::Disk`. `node`
//! implements the commands that change values.

pub mod data_dir;
pub mod disk;
pub mod disk_conformance;
pub mod identity;
pub mod log;
pub mod metadata_copy;
pub mod snapshot;
pub mod state;
