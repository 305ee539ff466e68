//! Checks that a replica's term, commit index and applied index never decrease within one process,
//! that it applies only committed entries, and that it has every entry that it counts as committed.

use crate::runner::verdict::Failure;
use crate::world::id_of;
use consensus::View;
use proto::ids::{GroupId, LogIndex};
use std::collections::BTreeMap;

/// Each replica's progress at the last check.
#[derive(Default)]
pub(super) struct Progress {
    seen: BTreeMap<(usize, GroupId), (View, LogIndex)>,
}

impl Progress {
    /// Resets a node's progress, because a new process may have lost state that was not durable.
    pub(super) fn restarted(&mut self, node: usize) {
        self.seen.retain(|(of, _), _| *of != node);
    }

    /// Resets the progress of a group whose replica on this node is a new one.
    pub(super) fn replaced(&mut self, node: usize, group: GroupId) {
        self.seen.remove(&(node, group));
    }

    /// Checks a replica. Returns whether it has applied anything since the last check.
    pub(super) fn look(
        &mut self,
        node: usize,
        group: GroupId,
        view: View,
        applied: LogIndex,
    ) -> Result<bool, Failure> {
        let wrong = |what: String| {
            let place = format!("node {}, group {group}: {what}", id_of(node));
            Err(Failure::safety("replicas apply only committed entries and never go back", place))
        };
        if applied > view.committed || view.committed > view.last {
            return wrong(format!("applied {applied}, committed {}, last {}", view.committed, view.last));
        }
        let Some((before, applied_before)) = self.seen.insert((node, group), (view, applied)) else {
            return Ok(true);
        };
        if view.term < before.term || view.committed < before.committed || applied < applied_before {
            return wrong(format!(
                "from {before:?}, applied {applied_before}, back to {view:?}, applied {applied}"
            ));
        }
        Ok(applied > applied_before)
    }
}
