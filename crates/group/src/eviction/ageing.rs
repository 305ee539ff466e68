//! Decides when all shards of a node halve their LFU counts: after ten accesses per key.
//!
//! If each shard aged by its own accesses, a busy and an idle shard would have the same counts.
//! Each worker converts its accesses into *steps*, and the steps of all workers make the epoch.

use worker::memory::Workers;

const ACCESSES_PER_KEY: u64 = 10;
const STEPS_PER_EPOCH: u64 = 16;
/// A node with fewer keys ages as if it had this many.
const MIN_KEYS: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct Ageing {
    /// Those that do not yet make a step.
    accesses: u64,
    steps: u64,
}

impl Ageing {
    pub(super) fn add(&mut self, accesses: u64, workers: &Workers) {
        let per_step = ACCESSES_PER_KEY * workers.total(|usage| usage.keys).max(MIN_KEYS) / STEPS_PER_EPOCH;
        let accesses = self.accesses + accesses;
        // Counts are halved only at ticks, so a burst must not erase its own accesses.
        self.steps += (accesses / per_step).min(STEPS_PER_EPOCH);
        self.accesses = accesses % per_step;
    }

    pub(super) fn steps(&self) -> u64 {
        self.steps
    }
}

/// How often the counts were halved, modulo 256.
pub(super) fn epoch(workers: &Workers) -> u8 {
    (workers.total(|usage| usage.ageing_steps) / STEPS_PER_EPOCH) as u8
}
