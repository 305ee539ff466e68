//! Checks the invariants of all components, for the simulator and tests.
//!
//! They hold between any two calls of the core, as long as its peers and its disk are correct. A
//! production driver never checks them, and a build without debug assertions has no checks.
//!
//! A core with a planted bug is not checked: those bugs must reach the simulator's own checkers.

use crate::Core;
use instruments::Planted;

/// The state of requests and messages changes with every flush, and is small.
const CONTROL_CHECK_INTERVAL: u64 = 16;
/// Checks of stored data take time in proportion to it, but an error in it stays.
const DATA_CHECK_INTERVAL: u64 = 2_048;

impl Core {
    /// Checks all invariants.
    ///
    /// # Panics
    /// If one is violated.
    pub fn check_invariants(&self) {
        self.sample_invariants(0);
    }

    /// Checks the invariants that are due after this many flushes.
    ///
    /// # Panics
    /// If one is violated.
    pub fn sample_invariants(&self, flushes: u64) {
        if self.fatal || self.config.planted != Planted::Nothing {
            return;
        }
        if flushes.is_multiple_of(CONTROL_CHECK_INTERVAL) {
            #[cfg(debug_assertions)]
            self.check_control_state();
        }
        if flushes.is_multiple_of(DATA_CHECK_INTERVAL) {
            #[cfg(debug_assertions)]
            self.check_data();
        }
    }
}

#[cfg(debug_assertions)]
impl Core {
    fn check_control_state(&self) {
        self.coordinator.check_invariants();
        self.sibling_reads.check_invariants();
        self.sequencer.check_invariants();
        self.lender.check_invariants();
        self.tentative.check_invariants();
        self.stable.check_invariants(&self.groups);
        self.watch_sources.check_invariants();
        self.eviction.check_invariants();
        self.subscriptions.check_invariants();
        self.changed.check_invariants();
        self.outbox.check_invariants();
        self.transfers.check_invariants(&self.snapshot_claims);
        self.snapshot_turns.check_invariants();
        self.sleep.check_invariants();
        self.mesh.check_invariants();
        self.slow_peers.check_invariants();
        self.slow_nodes.check_invariants();
        self.check_wal_batches();
        for id in self.damaged.groups() {
            assert!(self.rebuilding.contains(id), "the damaged files of group {id} were not set aside");
        }
        self.memory.check_invariants(&mut self.groups.values().map(|group| group.growth()));
        for (id, group) in self.groups.iter() {
            assert!(group.id() == *id && self.layout.has(*id), "group {id} is in the wrong place");
            assert!(!self.rebuilding.contains(*id), "group {id} runs while it is being rebuilt");
            assert!(
                !group.leader_state.reads.needs_lease_recheck() || self.leased.clone().any(|of| of == *id),
                "no flush will release the replies that group {id} has read under its lease"
            );
            group.check_invariants();
        }
    }

    fn check_data(&self) {
        self.log.check_invariants();
        self.tentative.check_held_writes();
        for group in self.groups.values() {
            group.replica_ref().check_log();
            if let Some(shard) = group.machine.as_shard() {
                shard.check_invariants();
            }
        }
    }
}
