//! Decides how many entries a group keeps in memory for its followers.
//!
//! Beyond its limit, a group keeps only what its followers still need. That includes the entries
//! after a snapshot that is on its way: a busy shard would otherwise outrun each of its snapshots.

use crate::by_group::GroupMap;
use crate::core::Core;
use crate::group::Group;
use proto::ids::GroupId;
use proto::limits::MAX_SHARED_TAIL_BYTES;
use proto::time::Mono;
use std::time::Duration;

/// Followers can hold back this many times a group's limit.
const HELD_BACK_FACTOR: usize = 8;
const RECOUNT_INTERVAL: Duration = Duration::from_millis(10);

/// The size of all entries that one worker has in memory, as recently counted.
#[derive(Debug, Default)]
pub(super) struct RetainedBytes {
    bytes: usize,
    recount_at: Mono,
}

impl RetainedBytes {
    fn get(&mut self, groups: &GroupMap<Group>, now: Mono) -> usize {
        if now >= self.recount_at {
            self.bytes = groups.values().map(|group| group.replica_ref().tail_bytes()).sum();
            self.recount_at = now + RECOUNT_INTERVAL;
        }
        self.bytes
    }
}

impl Core {
    /// Keeps the in-memory entries of a group within their limit.
    pub(super) fn compact(&mut self, id: GroupId) {
        let Some(group) = self.groups.get(&id) else { return };
        let (replica, limit) = (group.replica_ref(), self.config.tail_bytes);
        let bytes = replica.tail_bytes();
        let share = MAX_SHARED_TAIL_BYTES / self.routing.map().shards.len().max(1);
        let is_worth_keeping = || {
            group.machine.as_shard().is_none_or(|shard| bytes as u64 <= shard.state.allocated_bytes() / 16)
        };
        if bytes <= limit && (bytes <= share || is_worth_keeping()) || replica.frozen() {
            return;
        }
        let mut to = group.view().applied;
        if bytes <= HELD_BACK_FACTOR * limit {
            let room = (MAX_SHARED_TAIL_BYTES / self.layout.count()).max(2 * limit);
            let has_room = self.retained.get(&self.groups, self.now.mono) <= room;
            let needed = replica.needed_from(|node| has_room && self.outbox.may_hand_to(node));
            to = needed.map_or(to, |needed| needed.min(to));
        }
        if let Some(group) = self.groups.get_mut(&id) {
            group.replica().compact(to);
        }
    }
}
