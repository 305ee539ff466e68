//! Everything that a node stores on disk, and the data of a shard in memory.
//!
//! * `disk`: the only way to the files of a data folder. `server` has the real implementation,
//!   `sim` a hostile one.
//! * `disk_conformance`: the test suite for these implementations.
//! * `log`: one log for all groups of a core, with group commit.
//! * `state`: a shard's slots, keys and values, with their digests.
//! * `snapshot`: one immutable file for each group, and the pieces in which it travels.
//! * `identity`: the small file with the cluster and node of a folder.
//! * `metadata_copy`: the small file with the newest copy of the directory.
//! * `folder`: the small file that counts the folders of a node, and records whether this one was
//!   emptied on purpose.
//!
//! Invariants: everything here is deterministic. Every byte that reaches a disk goes through
//! `disk::Disk`. Not here: what commands do to values (`node`).

pub mod disk;
pub mod disk_conformance;
pub mod folder;
pub mod identity;
pub mod log;
pub mod metadata_copy;
pub mod snapshot;
pub mod state;
