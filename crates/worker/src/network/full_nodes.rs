//! Which nodes have no room for large replies (`docs/internals/client-memory.md`).
//!
//! The reply to a write cannot be dropped, and the leader cannot see the room of the client's node.
//! So a full node sends a *notice* to each worker from which such a reply arrives, and withdraws it
//! when it has room. Either message may be lost, so a notice lapses unless it is repeated.

use proto::ids::{CoordinatorId, NodeId};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

const NOTICE_TIME: Duration = Duration::from_secs(2);

/// The notices of one worker, each with the first tick since it was sent or received.
#[derive(Debug, Default)]
pub(crate) struct FullNodes {
    received: BTreeMap<NodeId, Option<Mono>>,
    sent: BTreeMap<CoordinatorId, Option<Mono>>,
}

impl FullNodes {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.received.contains_key(&node)
    }

    /// Records a notice, or its withdrawal.
    pub(crate) fn receive(&mut self, from: NodeId, is_full: bool) {
        if is_full {
            self.received.insert(from, None);
        } else {
            self.received.remove(&from);
        }
    }

    /// Records a notice to this worker, unless it has one. Returns whether it must be sent.
    pub(crate) fn notify(&mut self, to: CoordinatorId) -> bool {
        let is_new = !self.sent.contains_key(&to);
        self.sent.entry(to).or_default();
        is_new
    }

    /// Takes a worker whose notice must be withdrawn.
    pub(crate) fn withdraw(&mut self) -> Option<CoordinatorId> {
        self.sent.pop_first().map(|(to, _)| to)
    }

    /// Lets old notices lapse.
    pub(crate) fn tick(&mut self, now: Mono) {
        let holds = |since: &mut Option<Mono>| now - *since.get_or_insert(now) < NOTICE_TIME;
        self.received.retain(|_, since| holds(since));
        self.sent.retain(|_, since| holds(since));
    }
}
