//! After a slow batch, the writes that were returned for its locks precede the next batch.
//! Otherwise batches that follow each other closely would starve them.
//!
//! The leader tells their coordinators when it has applied the outcome. The next batch's first
//! sub-batch waits until all have confirmed that they have sent the writes again, or for a limited
//! time.

use proto::ids::CoordinatorId;
use proto::time::Mono;
use std::collections::{BTreeSet, btree_set};
use std::time::Duration;

/// The shortest limit of a turn.
const MIN_TURN: Duration = Duration::from_millis(250);

/// The state of one leader.
#[derive(Debug, Default)]
pub(crate) struct WritersTurn {
    /// The coordinators that have returned writes and have not confirmed.
    coordinators: BTreeSet<CoordinatorId>,
    /// The end of the turn; `None` while the locks are held.
    until: Option<Mono>,
}

impl WritersTurn {
    /// A batch has taken its locks.
    pub(crate) fn reset(&mut self) {
        *self = WritersTurn::default();
    }

    /// A write of this coordinator was returned.
    pub(crate) fn add(&mut self, coordinator: CoordinatorId) {
        self.coordinators.insert(coordinator);
    }

    /// The outcome is proposed. Its commit, the notice and the confirmation take this long.
    pub(crate) fn begin(&mut self, now: Mono, expected: Duration) {
        self.until = Some(now + expected.max(MIN_TURN));
    }

    /// The coordinators to notify.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = CoordinatorId> {
        let awaited =
            if self.until.is_some() { self.coordinators.iter() } else { btree_set::Iter::default() };
        awaited.copied()
    }

    pub(crate) fn confirm(&mut self, coordinator: CoordinatorId) {
        if self.until.is_some() {
            self.coordinators.remove(&coordinator);
        }
    }

    /// Whether the next batch must wait.
    pub(crate) fn is_running(&self, now: Mono) -> bool {
        !self.coordinators.is_empty() && self.until.is_some_and(|until| now < until)
    }
}
