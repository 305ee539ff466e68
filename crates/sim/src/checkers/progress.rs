//! Within one process a replica only goes forward: its term, its commit index and its applied index
//! never go back. It applies only committed entries, and it has every entry that it counts as
//! committed.

use crate::runner::verdict::Failure;
use crate::world::id_of;
use node::consensus::View;
use proto::ids::{GroupId, LogIndex};
use std::collections::BTreeMap;

/// How far each replica was at the last look.
#[derive(Default)]
pub(super) struct Progress {
    seen: BTreeMap<(usize, GroupId), (View, LogIndex)>,
}

impl Progress {
    /// A new process begins, and whatever was not durable may be gone.
    pub(super) fn restarted(&mut self, node: usize) {
        self.seen.retain(|(of, _), _| *of != node);
    }

    /// Takes one look. Returns whether the replica has applied something since the last one.
    pub(super) fn look(
        &mut self,
        node: usize,
        group: GroupId,
        view: View,
        applied: LogIndex,
    ) -> Result<bool, Failure> {
        let wrong = |what: String| {
            let place = format!("node {}, group {group}: {what}", id_of(node));
            Err(Failure::safety("replicas apply only what is decided and never go back", place))
        };
        if applied > view.decided || view.decided > view.last {
            return wrong(format!("applied {applied}, decided {}, last {}", view.decided, view.last));
        }
        let Some((before, applied_before)) = self.seen.insert((node, group), (view, applied)) else {
            return Ok(true);
        };
        if view.term < before.term || view.decided < before.decided || applied < applied_before {
            return wrong(format!(
                "from {before:?}, applied {applied_before}, back to {view:?}, applied {applied}"
            ));
        }
        Ok(applied > applied_before)
    }
}
