//! Backpressure from a full write channel: its next requests stay in their connections' queues,
//! and start in turn as replies make room.

use crate::Coordinator;
use crate::write_channel::WriteChannel;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::ids::{ConnectionId, GroupId};
use proto::time::Mono;
use std::collections::{BTreeSet, VecDeque};

/// The connections that wait for room, each once.
#[derive(Debug, Default)]
pub(super) struct Stalled {
    by_channel: SmallMap<GroupId, VecDeque<ConnectionId>>,
    all: BTreeSet<(ConnectionId, GroupId)>,
}

impl Stalled {
    pub(super) fn is_empty(&self) -> bool {
        self.by_channel.is_empty()
    }

    pub(super) fn add(&mut self, id: ConnectionId, group: GroupId) {
        if self.all.insert((id, group)) {
            self.by_channel.entry(group).or_default().push_back(id);
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn has(&self, id: ConnectionId) -> bool {
        self.all.range((id, GroupId(0))..).next().is_some_and(|(found, _)| *found == id)
    }

    fn pop(&mut self, group: GroupId) -> Option<ConnectionId> {
        let queue = self.by_channel.get_mut(&group)?;
        let id = queue.pop_front()?;
        if queue.is_empty() {
            self.by_channel.remove(&group);
        }
        self.all.remove(&(id, group));
        Some(id)
    }
}

impl Coordinator {
    /// Lets the connections go on whose channels have room. Returns whether there were any.
    pub(super) fn resume_stalled(&mut self, now: Mono, routing: &Routing) -> bool {
        let mut has_resumed = false;
        for group in self.stalled.by_channel.keys().copied().collect::<Vec<_>>() {
            while !self.channels.get(&group).is_some_and(WriteChannel::pushes_back)
                && let Some(id) = self.stalled.pop(group)
            {
                has_resumed = true;
                self.advance(id, now, routing);
            }
        }
        has_resumed
    }
}
