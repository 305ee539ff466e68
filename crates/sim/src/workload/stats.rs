//! Counts of the clients' operations in one run.

use crate::drills::DrillCounts;

/// Counts of the clients' operations, for the summary of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct WorkloadStats {
    /// Operations that clients began.
    pub operations: u64,
    /// Operations that were executed.
    pub acknowledged: u64,
    /// Of these, the ones that completed at a weak level.
    pub weak: u64,
    /// Operations that certainly had no effect.
    pub failed: u64,
    /// Operations whose outcome their clients never learned.
    pub unknown: u64,
    /// Times that an idempotent write was sent again.
    pub repeats: u64,
    /// Requests that the core called invalid. The simulator sends none.
    pub invalid: u64,
    /// Requests that were rejected because the memory limit was reached or a disk was full.
    pub out_of_memory: u64,
    /// Batches of cross-shard requests that were committed before healing.
    pub batches: u64,
    /// Whether waiting times under contention were checked.
    pub has_contended: bool,
    /// The drills that have run.
    pub drills: DrillCounts,
}
