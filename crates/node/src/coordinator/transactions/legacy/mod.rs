//! Cross-shard requests without a sequencer: the client's node drives one two-phase commit for
//! each.
//!
//! A cluster uses this only during an upgrade, until all its nodes support `Versions::BATCHES`. The
//! module can be deleted once that is the oldest supported version. The state machine must still
//! apply its log entries then.
//!
//! * `plan` splits a transaction into one part for each shard.
//! * `two_phase` commits the parts.
//! * `optimistic` runs a script or command that passes data between shards: it reads the keys,
//!   executes locally, and commits the writes in a transaction that validates the read set.

pub(crate) mod optimistic;
pub(super) mod plan;
pub(in crate::coordinator) mod two_phase;
