//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` turns a `MULTI` block or a script into one program for each shard that it touches.
//! * `two_phase` commits the programs of several shards atomically, with two-phase commit.
//! * `optimistic` runs a script or command that passes data between shards: it reads the keys,
//!   executes locally, and commits the writes in a transaction that validates the read set.

pub(crate) mod optimistic;
pub(super) mod plan;
pub(super) mod two_phase;
