//! The newest commit timestamp of each shard of which this node has heard.
//!
//! A leader's reply can arrive before the local replica has applied the entry, and a node may have
//! no replica at all. The node's next weak write still follows that commit, without waiting for it.
//! Every worker has a copy of these times, and tells its siblings before its clients get a reply.
//!
//! Invariant: no time decreases, and no session joins one.

use maps::{GroupMap, GroupSet};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::limits::MAX_SHARDS;

/// The times of one worker. A local replica's own time may be later.
#[derive(Debug, Default)]
pub struct HeardTimes {
    times: GroupMap<Timestamp>,
    /// The shards whose time the siblings lack.
    unshared: GroupSet,
}

impl HeardTimes {
    /// The newest commit timestamp of a shard that the node has heard of.
    pub fn of(&self, group: GroupId) -> Timestamp {
        self.times.get(&group).copied().unwrap_or_default()
    }

    /// Records a time for this worker. Returns whether it is new.
    #[inline]
    pub fn note(&mut self, group: GroupId, at: Timestamp) -> bool {
        if group.0 > MAX_SHARDS {
            return false;
        }
        let known = self.times.get_or_insert_with(group, Timestamp::default);
        let is_new = *known < at;
        *known = at.max(*known);
        is_new
    }

    /// Records a time for all workers.
    #[inline]
    pub fn share(&mut self, group: GroupId, at: Timestamp) {
        if self.note(group, at) {
            self.unshared.insert(group);
        }
    }

    /// Takes the times that the siblings lack.
    pub fn take_unshared(&mut self) -> Vec<(GroupId, Timestamp)> {
        std::mem::take(&mut self.unshared).map(|group| (group, self.of(group))).collect()
    }
}
