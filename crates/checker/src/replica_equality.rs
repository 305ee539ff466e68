//! Replica equality: replicas of a group that have applied the same entries have the same state.
//!
//! The simulator periodically reports a digest of a replica's whole replicated state (values, dedup
//! table, key histories) with its applied index. Only reports at equal indexes are compared.
//!
//! Not here: which entries were applied (`log_agreement`, `exactly_once`).

use std::collections::BTreeMap;

use crate::verdict::{InvariantViolation, Rule};

/// The state of a replica that has applied everything up to an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaObservation {
    /// The consensus group.
    pub group: u64,
    /// The replica.
    pub replica: u64,
    /// The last applied index.
    pub applied_index: u64,
    /// A digest of the state.
    pub digest: u64,
}

/// Tracks the first report for each index of each group.
#[derive(Clone, Debug, Default)]
pub struct ReplicaEquality {
    /// By group and applied index: the digest, and the replica that reported it.
    states: BTreeMap<(u64, u64), (u64, u64)>,
    comparisons: u64,
}

impl ReplicaEquality {
    /// Takes one observation.
    ///
    /// # Errors
    /// Another digest was reported for this group and index before.
    pub fn observe(&mut self, seen: ReplicaObservation) -> Result<(), InvariantViolation> {
        let Some((digest, replica)) = self.states.get(&(seen.group, seen.applied_index)) else {
            self.states.insert((seen.group, seen.applied_index), (seen.digest, seen.replica));
            return Ok(());
        };
        if *digest == seen.digest {
            self.comparisons += u64::from(*replica != seen.replica);
            return Ok(());
        }
        Err(InvariantViolation {
            rule: Rule::ReplicaEquality,
            explanation: format!(
                "group {} at applied index {}: replica {replica} has state {digest:016x}, replica {} has {:016x}",
                seen.group, seen.applied_index, seen.replica, seen.digest
            ),
        })
    }

    /// How often two replicas were compared and equal. A run in which this stays 0 checked nothing.
    pub fn comparisons(&self) -> u64 {
        self.comparisons
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(replica: u64, applied_index: u64, digest: u64) -> ReplicaObservation {
        ReplicaObservation { group: 1, replica, applied_index, digest }
    }

    #[test]
    fn states_at_different_indexes_are_not_compared() {
        let mut checker = ReplicaEquality::default();
        checker.observe(seen(1, 10, 5)).unwrap();
        checker.observe(seen(2, 11, 6)).unwrap();
        assert_eq!(checker.comparisons(), 0);
        checker.observe(seen(2, 10, 5)).unwrap();
        assert_eq!(checker.comparisons(), 1);
    }

    #[test]
    fn a_replica_that_differs_at_the_same_index_is_found() {
        let mut checker = ReplicaEquality::default();
        checker.observe(seen(1, 10, 5)).unwrap();
        let broken = checker.observe(seen(2, 10, 6)).unwrap_err();
        assert_eq!(broken.rule, Rule::ReplicaEquality);
        assert!(broken.to_string().contains("applied index 10"), "{broken}");
    }

    #[test]
    fn a_replica_that_comes_back_different_from_a_restart_is_found() {
        let mut checker = ReplicaEquality::default();
        checker.observe(seen(1, 10, 5)).unwrap();
        assert!(checker.observe(seen(1, 10, 6)).is_err());
    }
}
