//! Log agreement: all replicas of a group have the same committed entry at each index, and it never
//! changes.
//!
//! The simulator reports each entry that a replica learns is committed. The first report fixes the
//! entry at that index for all replicas, including the reporting one, so an entry that changes
//! across a restart is also detected.
//!
//! Not here: whether committed entries were applied (`exactly_once`) or kept (`durability`).

use std::collections::BTreeMap;

use crate::verdict::{InvariantViolation, Rule};

/// A replica has learned that this entry is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogObservation {
    /// The replica that reports it.
    pub replica: u64,
    /// Its consensus group.
    pub group: u64,
    /// The index in the group's log.
    pub index: u64,
    /// The term in which the entry was proposed.
    pub term: u64,
    /// A digest of the entry's bytes.
    pub digest: u64,
}

/// Tracks the first report for each index of each log.
#[derive(Clone, Debug, Default)]
pub struct LogAgreement {
    /// By group and index.
    committed: BTreeMap<(u64, u64), LogObservation>,
}

impl LogAgreement {
    /// Takes one observation.
    ///
    /// # Errors
    /// Another entry was reported for this place before.
    pub fn observe(&mut self, seen: LogObservation) -> Result<(), InvariantViolation> {
        let first = *self.committed.entry((seen.group, seen.index)).or_insert(seen);
        if (first.term, first.digest) == (seen.term, seen.digest) {
            return Ok(());
        }
        let entry = |of: &LogObservation| format!("term {} digest {:016x}", of.term, of.digest);
        Err(InvariantViolation {
            rule: Rule::LogAgreement,
            explanation: format!(
                "group {} index {}: replica {} committed {}, replica {} committed {}",
                seen.group,
                seen.index,
                first.replica,
                entry(&first),
                seen.replica,
                entry(&seen)
            ),
        })
    }

    /// How many indexes have an entry. A run in which this stays 0 checked nothing.
    pub fn places(&self) -> usize {
        self.committed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(replica: u64, index: u64, term: u64, digest: u64) -> LogObservation {
        LogObservation { replica, group: 9, index, term, digest }
    }

    #[test]
    fn replicas_that_commit_the_same_entries_agree() {
        let mut checker = LogAgreement::default();
        for replica in 1..=3 {
            for index in 1..=4 {
                checker.observe(seen(replica, index, 2, index * 7)).unwrap();
            }
        }
        assert_eq!(checker.places(), 4);
    }

    #[test]
    fn a_different_entry_at_the_same_index_is_found_on_any_replica() {
        for (replica, term, digest) in [(2, 3, 70), (2, 4, 71), (1, 3, 71)] {
            let mut checker = LogAgreement::default();
            checker.observe(seen(1, 5, 3, 70)).unwrap();
            let verdict = checker.observe(seen(replica, 5, term, digest));
            if (term, digest) == (3, 70) {
                assert_eq!(verdict, Ok(()));
            } else {
                let broken = verdict.unwrap_err();
                assert_eq!(broken.rule, Rule::LogAgreement);
                assert!(broken.to_string().contains("group 9 index 5"), "{broken}");
            }
        }
    }

    #[test]
    fn groups_have_logs_of_their_own() {
        let mut checker = LogAgreement::default();
        checker.observe(seen(1, 5, 3, 70)).unwrap();
        checker.observe(LogObservation { group: 8, ..seen(1, 5, 1, 2) }).unwrap();
    }
}
