//! Durability: no acknowledged write is lost.
//!
//! A key's versions only increase. The checker keeps the newest acknowledged version of each key
//! and compares it with the cluster's version after the network has healed. An older version means
//! that the write was lost. A newer one is fine, because other writes may have followed. The
//! version of an absent key is that of its slot's newest deletion.
//!
//! Not here: the values themselves (`linearizable` checks reads).

use std::collections::BTreeMap;

use crate::verdict::{InvariantViolation, Rule};

/// A key at a version. Keys are numbers here: the caller's own, or a digest of the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyVersion {
    /// The key.
    pub key: u64,
    /// The commit timestamp.
    pub version: u64,
}

/// Tracks the newest acknowledged version of each key.
#[derive(Clone, Debug, Default)]
pub struct Durability {
    newest: BTreeMap<u64, u64>,
}

impl Durability {
    /// Records that a write was acknowledged with this version.
    pub fn acknowledged(&mut self, write: KeyVersion) {
        let newest = self.newest.entry(write.key).or_insert(write.version);
        *newest = write.version.max(*newest);
    }

    /// Checks the version of a key on a replica that must be fully caught up.
    ///
    /// # Errors
    /// A newer version was acknowledged.
    pub fn holds(&self, replica: u64, held: KeyVersion) -> Result<(), InvariantViolation> {
        match self.newest.get(&held.key) {
            Some(newest) if held.version < *newest => Err(InvariantViolation {
                rule: Rule::Durability,
                explanation: format!(
                    "key {}: version {newest} was acknowledged, but replica {replica} holds only version {}",
                    held.key, held.version
                ),
            }),
            _ => Ok(()),
        }
    }

    /// The keys with an acknowledged write, in order. The caller must check each of them.
    pub fn keys(&self) -> impl Iterator<Item = u64> {
        self.newest.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_must_hold_the_acknowledged_version_or_a_newer_one() {
        let mut checker = Durability::default();
        for version in [5, 9, 7] {
            checker.acknowledged(KeyVersion { key: 1, version });
        }
        assert_eq!(checker.keys().collect::<Vec<_>>(), [1]);
        checker.holds(2, KeyVersion { key: 1, version: 9 }).unwrap();
        checker.holds(2, KeyVersion { key: 1, version: 12 }).unwrap();
        checker.holds(2, KeyVersion { key: 3, version: 0 }).unwrap();
        let broken = checker.holds(2, KeyVersion { key: 1, version: 7 }).unwrap_err();
        assert_eq!(broken.rule, Rule::Durability);
        assert!(broken.to_string().contains("version 9 was acknowledged"), "{broken}");
    }
}
