//! Detects which side of a partition this node is on, and ends the waits that only healing could.

use super::Core;
use proto::ids::{GroupId, NodeId};
use std::time::Duration;

/// A blocked client outlasts a partition of this length.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(1_500);
/// By this time, the majority has elected leaders and resolved what it holds of an absent node.
const STRANDED_AFTER: Duration = Duration::from_secs(2);

impl Core {
    /// Whether so many voters of the metadata group are absent that it can have no leader on this
    /// side. An election among reachable nodes does not count.
    #[inline]
    pub fn has_lost_majority(&self) -> bool {
        self.outbox.has_absences() && self.has_lost_majority_for(Duration::ZERO)
    }

    fn has_lost_majority_for(&self, span: Duration) -> bool {
        self.metadata.membership.groups.get(&GroupId::METADATA).is_some_and(|placement| {
            let present =
                placement.now.voters.iter().filter(|it| !self.outbox.is_absent_for(it.node(), span));
            present.count() < placement.now.quorum()
        })
    }

    /// Called once per tick.
    pub(super) fn follow_partitions(&mut self) {
        self.coordinator.resume_held_ladders(self.now.mono);
        self.coordinator.follow_reach(self.now.mono, &self.routing, &self.outbox);
        let mut stranded: Vec<NodeId> = Vec::new();
        if self.outbox.has_absences() {
            self.coordinator.give_up_unreachable(self.now.mono, &self.routing, &self.outbox);
            if self.has_lost_majority_for(BLOCKED_TIMEOUT) {
                self.coordinator.fail_blocked();
            } else if !self.has_lost_majority() {
                let members = self.routing.members().keys().copied();
                stranded.extend(members.filter(|node| self.outbox.is_absent_for(*node, STRANDED_AFTER)));
            }
        }
        self.coordinator.stranded.follow(stranded);
    }
}
