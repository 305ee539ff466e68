//! Exactly once: an idempotent operation takes effect at only one log index, and no entry is
//! applied to a state that already includes it.
//!
//! The simulator reports every applied entry that changes a replica's state, which excludes entries
//! skipped by the dedup table. It also reports every restart, with the last entry in the restored
//! state. Two things are checked:
//!
//! 1. Each sequence number of a sender takes effect at only one log index, on all replicas.
//! 2. The indexes that a replica applies increase, starting from its restored state. This catches
//!    an entry that is applied again after a restart.
//!
//! Not here: operations without a sequence number, and lost effects (`durability`).

use std::collections::BTreeMap;

use crate::verdict::{InvariantViolation, Rule};

/// A replica applied one idempotent operation, and it took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Application {
    /// The consensus group.
    pub group: u64,
    /// The replica.
    pub replica: u64,
    /// The owner of the numbers: a client, or an origin with its incarnation.
    pub stream: u64,
    /// The operation's number in its stream.
    pub number: u64,
    /// The log index of the entry that carried it.
    pub log_index: u64,
}

/// Tracks where each idempotent operation took effect, and each replica's applied index.
#[derive(Clone, Debug, Default)]
pub struct ExactlyOnce {
    /// By group, stream and number: the first report.
    applied: BTreeMap<(u64, u64, u64), Application>,
    /// By group and replica: the last index in its state.
    reached: BTreeMap<(u64, u64), u64>,
}

impl ExactlyOnce {
    /// A replica starts from a state that has everything up to `log_index`, after a restart or from
    /// a snapshot.
    pub fn restored(&mut self, group: u64, replica: u64, log_index: u64) {
        self.reached.insert((group, replica), log_index);
    }

    /// Takes one application.
    ///
    /// # Errors
    /// The operation took effect at another index before, or the replica's state already had the
    /// entry.
    pub fn applied(&mut self, now: Application) -> Result<(), InvariantViolation> {
        let broken = |explanation| Err(InvariantViolation { rule: Rule::ExactlyOnce, explanation });
        let reached = self.reached.insert((now.group, now.replica), now.log_index).unwrap_or(0);
        if now.log_index <= reached {
            return broken(format!(
                "group {} replica {}: entry {} was applied to a state that already included all entries up to {reached}",
                now.group, now.replica, now.log_index
            ));
        }
        let first = *self.applied.entry((now.group, now.stream, now.number)).or_insert(now);
        if first.log_index == now.log_index {
            return Ok(());
        }
        broken(format!(
            "group {}: operation {} of stream {} took effect at index {} (replica {}) and at index {} (replica {})",
            now.group, now.number, now.stream, first.log_index, first.replica, now.log_index, now.replica
        ))
    }

    /// How many idempotent operations took effect. A run in which this stays 0 checked nothing.
    pub fn operations(&self) -> usize {
        self.applied.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn application(replica: u64, number: u64, log_index: u64) -> Application {
        Application { group: 1, replica, stream: 40, number, log_index }
    }

    #[test]
    fn every_replica_applies_each_operation_at_the_same_index() {
        let mut checker = ExactlyOnce::default();
        for replica in 1..=3 {
            for number in 1..=5 {
                checker.applied(application(replica, number, 10 + number)).unwrap();
            }
        }
        assert_eq!(checker.operations(), 5);
    }

    #[test]
    fn a_retry_that_takes_effect_again_is_found_even_on_another_replica() {
        for replica in [1, 2] {
            let mut checker = ExactlyOnce::default();
            checker.applied(application(1, 7, 10)).unwrap();
            let broken = checker.applied(application(replica, 7, 14)).unwrap_err();
            assert_eq!(broken.rule, Rule::ExactlyOnce);
            assert!(broken.to_string().contains("operation 7 of stream 40"), "{broken}");
        }
    }

    #[test]
    fn entries_applied_again_after_a_restart_need_a_state_without_them() {
        let mut checker = ExactlyOnce::default();
        checker.applied(application(1, 1, 10)).unwrap();
        checker.applied(application(1, 2, 11)).unwrap();
        checker.restored(1, 1, 10);
        checker.applied(application(1, 2, 11)).unwrap();
        checker.restored(1, 1, 11);
        let broken = checker.applied(application(1, 2, 11)).unwrap_err();
        assert!(broken.to_string().contains("included all entries up to 11"), "{broken}");
    }
}
