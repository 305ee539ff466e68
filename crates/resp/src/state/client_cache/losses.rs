//! The shards whose changes the change source cannot report, because this node is cut off from
//! them.
//!
//! Silence means "unchanged" to a client. So no key of such a shard may stay in a cache: a client
//! that has one is invalidated when the shard is lost, and again after each read until it returns.

use super::ChangeSource;
use proto::ids::GroupId;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The shards whose changes the change source cannot report, because this node is cut off from
/// them.
#[derive(Debug, Default)]
pub(super) struct Losses {
    shards: BTreeSet<GroupId>,
    next_check: Mono,
}

impl Losses {
    /// Asks the change source, if it is time for that. Returns whether a further shard is lost.
    pub(super) fn update(&mut self, source: &impl ChangeSource, now: Mono) -> bool {
        if now < self.next_check {
            return false;
        }
        self.next_check = now + CHECK_INTERVAL;
        let earlier = std::mem::replace(&mut self.shards, source.lost_shards());
        !self.shards.is_subset(&earlier)
    }

    /// Whether the shard of this stored key is lost.
    pub(super) fn include(&self, key: &[u8], source: &impl ChangeSource) -> bool {
        !self.shards.is_empty() && self.shards.contains(&source.shard_of(key))
    }
}
