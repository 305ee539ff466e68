//! The feeds of a worker, and which of them have something to do.
//!
//! Invariant: a feed that is not settled is `dirty` or `unsettled`. So the work of a flush or a
//! check does not grow with the number of idle watches.

use super::feed::Feed;
use super::shared_pulls::SharedPulls;
use super::{CHECK_INTERVAL, ReaderId, WatchContext};
use crate::limits::{MAX_STARTING_WATCH_PULLS, MAX_WATCH_BUFFER_BYTES};
use bytes::Bytes;
use instruments::Planted;
use maps::ScopeMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use proto::watch::{Page, Scope, StoredChange};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

/// A feed without readers is kept this long for its clients' next requests.
const LINGER: Duration = Duration::from_secs(2);
/// How often sleeping feeds are woken to renew their recordings. Those of one round share entries.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Feeds {
    all: BTreeMap<u64, Feed>,
    /// The numbers of each scope's feeds, oldest first.
    by_scope: ScopeMap<Vec<u64>>,
    shared_pulls: SharedPulls,
    /// Feeds that may have something to merge or send.
    dirty: BTreeSet<u64>,
    /// Feeds that the next check visits.
    unsettled: BTreeSet<u64>,
    next_renewal: Mono,
    /// The shards of all feeds.
    pulls: usize,
    /// The size of all feeds at the last check.
    bytes: usize,
}

impl Feeds {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.shared_pulls.is_empty()
    }

    /// The pairs of a feed and one of its shards.
    pub(super) fn pulls(&self) -> usize {
        self.pulls
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, number: u64) -> Option<&Feed> {
        self.all.get(&number)
    }

    /// A feed whose readers are about to change.
    pub(super) fn touch(&mut self, number: u64) -> Option<&mut Feed> {
        self.dirty.insert(number);
        self.all.get_mut(&number)
    }

    /// The feeds of a scope, oldest first.
    pub(super) fn of_scope(&self, scope: &Scope) -> impl Iterator<Item = (u64, &Feed)> {
        self.by_scope.get(scope).into_iter().flatten().map(|number| (*number, &self.all[number]))
    }

    pub(super) fn insert(&mut self, number: u64, feed: Feed) {
        match self.by_scope.get_mut(&feed.scope) {
            Some(numbers) => numbers.push(number),
            None => drop(self.by_scope.insert(&feed.scope, vec![number])),
        }
        self.pulls += feed.shard_count();
        self.all.insert(number, feed);
        self.dirty.insert(number);
    }

    /// Removes a feed. Returns its readers.
    pub(super) fn close(&mut self, number: u64) -> Option<BTreeSet<ReaderId>> {
        let feed = self.all.remove(&number)?;
        let mut others = self.by_scope.remove(&feed.scope).unwrap_or_default();
        others.retain(|other| *other != number);
        if !others.is_empty() {
            self.by_scope.insert(&feed.scope, others);
        }
        for group in feed.sleeps_in() {
            self.shared_pulls.leave(group);
        }
        self.pulls -= feed.shard_count();
        self.bytes -= feed.counted_bytes;
        Some(feed.readers)
    }

    pub(super) fn receive_page(&mut self, group: GroupId, number: u64, page: Page) {
        if let Some(feed) = self.all.get_mut(&number) {
            feed.receive(group, page, &mut self.shared_pulls);
            self.dirty.insert(number);
        }
    }

    /// Handles the reply to a shared pull. Without keys, it wakes every feed.
    pub(super) fn receive_keys(
        &mut self,
        group: GroupId,
        after: Timestamp,
        up_to: Timestamp,
        keys: Option<&[Bytes]>,
        changes: &[StoredChange],
    ) {
        if !self.shared_pulls.awaits(group, after) {
            return;
        }
        let of_key = |key| self.by_scope.containing(key).flat_map(|(_, numbers)| numbers).copied();
        let numbers: BTreeSet<u64> = match keys {
            Some(keys) => keys.iter().flat_map(|key| of_key(&key[..])).collect(),
            None => self.all.keys().copied().collect(),
        };
        for number in numbers {
            if self
                .all
                .get_mut(&number)
                .is_some_and(|feed| feed.wake(group, changes, up_to, &mut self.shared_pulls))
            {
                self.dirty.insert(number);
            }
        }
        self.dirty.extend(self.shared_pulls.advance(group, up_to));
    }

    /// Merges what has arrived, and reports each feed whose readers can make progress.
    pub(super) fn merge(&mut self, planted: Planted, mut progressed: impl FnMut(u64, &Feed)) {
        for number in &self.dirty {
            if let Some(feed) = self.all.get_mut(number)
                && feed.merge(&self.shared_pulls, planted)
            {
                progressed(*number, feed);
            }
        }
    }

    /// Sends the pulls of the feeds and the shared pulls.
    pub(super) fn pull(&mut self, ctx: &mut WatchContext<'_>) {
        for number in take(&mut self.dirty) {
            if let Some(feed) = self.all.get_mut(&number) {
                feed.pull(number, &mut self.shared_pulls, ctx);
                self.unsettled.insert(number);
            }
        }
        self.shared_pulls.pull(ctx);
    }

    /// Drops unused feeds, and lets lost pulls be repeated. Returns the readers of the feeds that
    /// have ended, each with the shard that was silent.
    pub(super) fn check(&mut self, ctx: &WatchContext<'_>, is_crowded: bool) -> Vec<(ReaderId, GroupId)> {
        let now = ctx.now;
        let excused = ctx.outbox.excused();
        let is_full = self.bytes > MAX_WATCH_BUFFER_BYTES / 2;
        if is_full {
            self.unsettled
                .extend(self.all.iter().filter(|(_, it)| it.bytes() > 0).map(|(number, _)| *number));
        }
        let linger = if is_full || is_crowded { CHECK_INTERVAL } else { LINGER };
        let mut failed = Vec::new();
        for number in take(&mut self.unsettled) {
            let Some(feed) = self.all.get_mut(&number) else { continue };
            if is_full {
                feed.trim(0);
            }
            self.bytes = self.bytes + feed.bytes() - feed.counted_bytes;
            feed.counted_bytes = feed.bytes();
            if let Some(group) = feed.silent_group(now, excused) {
                failed.extend(self.close(number).into_iter().flatten().map(|reader| (reader, group)));
            } else if feed.readers.is_empty() && now - *feed.unused_since.get_or_insert(now) >= linger {
                self.close(number);
            } else if !feed.is_settled() {
                self.dirty.insert(number);
            }
        }
        while let Some(group) = self.shared_pulls.check(now, excused) {
            let sleepers = self.all.iter().filter(|(_, feed)| feed.sleeps_in().any(|own| own == group));
            for number in sleepers.map(|(number, _)| *number).collect::<Vec<u64>>() {
                failed.extend(self.close(number).into_iter().flatten().map(|reader| (reader, group)));
            }
            self.shared_pulls.advance(group, Timestamp::ZERO);
        }
        if now >= self.next_renewal {
            self.next_renewal = now + RENEWAL_INTERVAL;
            self.renew(ctx.wall_ms);
        }
        failed
    }

    /// Wakes some of the feeds whose recordings are due, so that their pulls renew them.
    fn renew(&mut self, wall_ms: u64) {
        let mut pulls = 0;
        for (&number, feed) in &mut self.all {
            let woken = feed.wake_for_renewal(wall_ms, &mut self.shared_pulls);
            self.dirty.extend((woken > 0).then_some(number));
            pulls += woken;
            if pulls >= MAX_STARTING_WATCH_PULLS {
                break;
            }
        }
    }
}

#[cfg(debug_assertions)]
impl Feeds {
    /// Returns the number of readers.
    pub(super) fn check_invariants(&self) -> usize {
        let mut readers = 0;
        let mut pulls = 0;
        let mut bytes = 0;
        for (number, feed) in &self.all {
            let is_indexed = self.by_scope.get(&feed.scope).is_some_and(|numbers| numbers.contains(number));
            assert!(is_indexed, "the index lacks a feed");
            let is_listed = self.dirty.contains(number) || self.unsettled.contains(number);
            assert!(is_listed || feed.is_settled(), "nothing will advance a feed");
            feed.check_invariants();
            readers += feed.readers.len();
            pulls += feed.shard_count();
            bytes += feed.counted_bytes;
        }
        let indexed: usize = self.by_scope.iter().map(|(_, numbers)| numbers.len()).sum();
        assert_eq!(indexed, self.all.len(), "the index has a feed that has ended");
        assert_eq!((self.pulls, self.bytes), (pulls, bytes), "the feeds are miscounted for their limits");
        self.shared_pulls.check_invariants(self.all.values().flat_map(Feed::sleeps_in));
        readers
    }
}
