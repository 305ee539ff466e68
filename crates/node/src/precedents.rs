//! Shares among a node's workers what the next request of any client follows: the commits of which
//! the node has heard, and its own weak writes.

use super::Core;
use proto::ids::GroupId;
use proto::ops::single_key;
use std::sync::Arc;
use worker::siblings::messages::{Precedents, WorkerMessage};

impl Core {
    /// Takes what this worker has learned since its last flush, if anything.
    pub(super) fn take_precedents(&mut self) -> Option<Arc<Precedents>> {
        let (heard, writes) =
            (self.coordinator.heard.take_unshared(), self.coordinator.precedence.take_unshared());
        (!heard.is_empty() || !writes.is_empty()).then(|| Arc::new(Precedents { heard, writes }))
    }

    pub(super) fn learn_precedents(&mut self, Precedents { heard, writes }: &Precedents) {
        for &(group, at) in heard {
            self.coordinator.heard.note(group, at);
        }
        writes.iter().for_each(|write| self.coordinator.add_own_write(*write));
    }

    /// Tells all workers how far this node's hints for a shard are resolved.
    pub(super) fn share_resolved_hints(&mut self, group: GroupId) {
        let dot = self.tentative.resolved_hint(group);
        if dot.number > 0 {
            self.coordinator.hints_resolved(group, dot);
            self.outbox.post_to_all(|| WorkerMessage::HintsResolved(group, dot));
        }
    }

    /// Gives the workers of a starting node what its journal has.
    pub(super) fn recover_precedents(cores: &mut [Core]) {
        let mut all = Precedents::default();
        for Core { tentative, coordinator, me, .. } in cores.iter() {
            all.heard.extend(tentative.journaled_times());
            for (group, write) in tentative.writes().filter(|(_, write)| write.dot.origin.node == *me) {
                all.writes.extend(
                    single_key(&write.write)
                        .map(|key| coordinator.precedence.describe(group, write.dot, key)),
                );
            }
        }
        cores.iter_mut().for_each(|core| core.learn_precedents(&all));
    }
}
