//! A feed merges the changes of one scope from all its shards, for all requests of this worker that
//! read near the same position.
//!
//! Invariant: `merged` has every change between `from` and `up_to`, ordered by commit time, shard
//! and order of application. `up_to` is the lowest safe time that the shards have reported.
//!
//! A feed pulls only while a request reads it, and only from shards whose last page is merged. So a
//! slow client causes no buffering.

use super::ReaderId;
use super::exchange::Exchange;
use crate::impossible::impossible;
use crate::planted::Planted;
use crate::small_map::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::reply::Reply;
use proto::stream_id::StreamId;
use proto::time::Mono;
use proto::watch::{PullKind, Scope, StoredChange, position};
use std::collections::{BTreeSet, VecDeque};

/// The size of the pages of all shards together.
const PULL_BYTES: usize = 2 * 1024 * 1024;
/// Merged changes that are kept for clients between two requests.
const KEPT_BYTES: usize = 1024 * 1024;

/// A change in its final position.
#[derive(Debug)]
pub(super) struct MergedChange {
    pub(super) id: StreamId,
    pub(super) change: StoredChange,
    /// Built once for all readers.
    pub(super) entry: Reply,
}

#[derive(Debug, Default)]
struct ShardProgress {
    /// The time up to which the shard has reported all changes.
    reached: Timestamp,
    /// Changes that wait for other shards.
    pending: VecDeque<StoredChange>,
}

#[derive(Debug)]
pub(super) struct Feed {
    pub(super) scope: Scope,
    pub(super) exchange: Exchange,
    pub(super) readers: BTreeSet<ReaderId>,
    /// When it last had a reader.
    pub(super) used: Mono,
    shards: SmallMap<GroupId, ShardProgress>,
    from: Timestamp,
    up_to: Timestamp,
    /// The time that a change or a reader waits for.
    wanted: Timestamp,
    merged: VecDeque<MergedChange>,
    merged_bytes: usize,
    pending_bytes: usize,
}

impl Feed {
    pub(super) fn new(scope: Scope, groups: Vec<GroupId>, from: Timestamp, now: Mono) -> Feed {
        Feed {
            scope,
            exchange: Exchange::default(),
            readers: BTreeSet::new(),
            used: now,
            shards: groups.into_iter().map(|group| (group, ShardProgress::default())).collect(),
            from,
            up_to: Timestamp::ZERO,
            wanted: from,
            merged: VecDeque::new(),
            merged_bytes: 0,
            pending_bytes: 0,
        }
    }

    pub(super) fn up_to(&self) -> Timestamp {
        self.up_to
    }

    /// The approximate size in memory. A merged change also has its entry.
    pub(super) fn bytes(&self) -> usize {
        4 * self.merged_bytes + self.pending_bytes
    }

    pub(super) fn shard_count(&self) -> usize {
        self.shards.len()
    }

    /// Whether a reader that has all changes up to this time can use the feed. One that is ahead
    /// joins only a feed that is moving anyway.
    pub(super) fn serves(&self, time: Timestamp) -> bool {
        self.from <= time && (time <= self.up_to || self.exchange.len() > 0 || !self.readers.is_empty())
    }

    /// The merged changes after a position.
    pub(super) fn after(&self, position: StreamId) -> impl Iterator<Item = &MergedChange> {
        self.merged.range(self.merged.partition_point(|merged| merged.id <= position)..)
    }

    /// Requests that the safe times of all shards reach this time.
    pub(super) fn want(&mut self, time: Timestamp) {
        self.wanted = self.wanted.max(time);
    }

    /// The time up to which the feed has a shard's changes, if it follows that shard.
    pub(super) fn position_in(&self, group: GroupId) -> Option<Timestamp> {
        self.shards.get(&group).map(|shard| shard.reached.max(self.from))
    }

    /// Adds a shard's next page.
    pub(super) fn receive(&mut self, group: GroupId, up_to: Timestamp, changes: Vec<StoredChange>) {
        let Some(shard) = self.shards.get_mut(&group) else { return impossible() };
        self.exchange.close(group);
        self.wanted = changes.last().map_or(self.wanted, |last| last.at.max(self.wanted));
        self.pending_bytes += changes.iter().map(StoredChange::weight_bytes).sum::<usize>();
        shard.reached = shard.reached.max(up_to);
        shard.pending.extend(changes);
    }

    /// Merges the changes that all shards have passed. Returns whether readers can make progress.
    /// They must have read all earlier changes.
    pub(super) fn merge(&mut self, planted: Planted) -> bool {
        let times = self.shards.values().map(|shard| shard.reached);
        let up_to = if planted.is(Planted::WatchSkipsSlowShard) { times.max() } else { times.min() };
        let Some(up_to) = up_to.filter(|up_to| *up_to > self.up_to) else { return false };
        let was_awaited = self.wanted > self.up_to;
        self.up_to = up_to;
        let mut ready = Vec::new();
        for shard in self.shards.values_mut() {
            ready.extend(shard.pending.drain(..shard.pending.partition_point(|change| change.at <= up_to)));
        }
        if !ready.is_empty() {
            self.trim(KEPT_BYTES);
        }
        // The sort is stable, which orders the changes of one time.
        ready.sort_by_key(|change| change.at);
        for together in ready.chunk_by(|one, next| one.at == next.at) {
            for (change, later) in together.iter().zip((0..together.len()).rev()) {
                let id = position::id_of(change.at, later);
                self.pending_bytes -= change.weight_bytes();
                self.merged_bytes += change.weight_bytes();
                self.merged.push_back(MergedChange { id, change: change.clone(), entry: change.entry(id) });
            }
        }
        was_awaited
    }

    /// Drops the oldest merged changes. The current readers must have read them.
    pub(super) fn trim(&mut self, kept_bytes: usize) {
        while self.merged_bytes > kept_bytes
            && let Some(oldest) = self.merged.pop_front()
        {
            self.merged_bytes -= oldest.change.weight_bytes();
            self.from = self.from.max(oldest.change.at);
        }
    }

    /// Opens the pulls that the readers need.
    pub(super) fn pull(&mut self, now: Mono) {
        if self.readers.is_empty() {
            return;
        }
        let max_bytes = (PULL_BYTES / self.shards.len()) as u32;
        for (&group, shard) in self.shards.iter().filter(|(_, shard)| shard.pending.is_empty()) {
            let wanted = (self.wanted > shard.reached).then_some(self.wanted);
            let is_needed = match self.exchange.open_pull(group) {
                Some(PullKind::Changes { wanted: None, .. }) => wanted.is_some(),
                open => open.is_none(),
            };
            if is_needed {
                let after = shard.reached.max(self.from);
                self.exchange.open(group, PullKind::Changes { after, wanted, max_bytes }, now);
            }
        }
    }
}

#[cfg(debug_assertions)]
impl Feed {
    pub(super) fn check_invariants(&self) {
        let (mut merged_bytes, mut pending_bytes, mut previous) = (0, 0, StreamId::ZERO);
        for merged in &self.merged {
            assert!(previous <= merged.id, "a feed's changes are out of order");
            assert!(merged.change.at <= self.up_to, "a feed has merged a change that others may precede");
            previous = merged.id;
            merged_bytes += merged.change.weight_bytes();
        }
        for shard in self.shards.values() {
            assert!(self.up_to <= shard.reached, "a feed has passed one of its shards");
            for change in &shard.pending {
                assert!(self.up_to < change.at, "a feed has passed a change without merging it");
                pending_bytes += change.weight_bytes();
            }
        }
        assert_eq!(self.merged_bytes, merged_bytes, "a feed has miscounted its merged bytes");
        assert_eq!(self.pending_bytes, pending_bytes, "a feed has miscounted its pending bytes");
    }
}
