//! Whether the cluster is the target of a migration (`docs/internals/migration.md`).

use serde::{Deserialize, Serialize};

/// The cluster setting with the current [`Stage`].
pub const SETTING: &str = "migration";

/// The error for a write of another client.
pub const READ_ONLY: &str =
    "READONLY the cluster is the target of a migration; writes begin after `quartet migrate finish`";

/// Counts the beginnings and ends of migrations: it is odd during one. It only grows, so a delayed
/// proposal, or a leader with old metadata, cannot undo a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Stage(pub u64);

impl Stage {
    /// Whether a migration is in progress.
    #[inline]
    pub fn is_migrating(self) -> bool {
        self.0 % 2 == 1
    }

    /// The stage after this one. That of a new migration derives from the time, so that it is also
    /// new in a cluster that was restored with the records of an earlier one.
    #[must_use]
    pub fn next(self, now_ms: u64) -> Stage {
        let least = if self.is_migrating() { 0 } else { now_ms | 1 };
        Stage(self.0.saturating_add(1).max(least))
    }

    /// Whether `next` may follow this stage.
    pub fn precedes(self, next: Stage) -> bool {
        next.0 < u64::MAX && next == self.next(next.0)
    }

    /// The stage in which the latest migration was in progress. It names that migration, and is
    /// about the Unix time of its beginning in milliseconds.
    #[must_use]
    pub fn latest_migration(self) -> Stage {
        Stage(self.0.saturating_sub(1) | 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_migration_ends_before_another_begins_and_never_returns() {
        let none = Stage::default();
        let first = Stage::default().next(500);
        let rival = Stage::default().next(600);
        let ended = first.next(900);
        assert!(first.is_migrating() && !ended.is_migrating() && ended.latest_migration() == first);
        assert!(none.precedes(first) && first.precedes(ended) && ended.precedes(ended.next(0)));
        assert!(!first.precedes(rival) && !ended.precedes(first) && !none.precedes(ended));
    }
}
