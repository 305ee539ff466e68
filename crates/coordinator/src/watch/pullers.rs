//! The pullers of a worker, and which of them have something to do.
//!
//! Invariant: a puller that is not settled is `dirty` or `unsettled`. So the work of a flush or a
//! check does not grow with the number of idle watches.

use super::puller::Puller;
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

/// A puller without readers is kept this long for its clients' next requests.
const LINGER: Duration = Duration::from_secs(2);
/// How often sleeping pullers are woken to renew their recordings. Those of one round share
/// entries.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Pullers {
    all: BTreeMap<u64, Puller>,
    /// The numbers of each scope's pullers, oldest first.
    by_scope: ScopeMap<Vec<u64>>,
    shared_pulls: SharedPulls,
    /// Pullers that may have something to merge or send.
    dirty: BTreeSet<u64>,
    /// Pullers that the next check visits.
    unsettled: BTreeSet<u64>,
    next_renewal: Mono,
    /// The shards of all pullers.
    pulls: usize,
    /// The size of all pullers at the last check.
    bytes: usize,
}

impl Pullers {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.shared_pulls.is_empty()
    }

    /// The pairs of a puller and one of its shards.
    pub(super) fn pulls(&self) -> usize {
        self.pulls
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, number: u64) -> Option<&Puller> {
        self.all.get(&number)
    }

    /// A puller whose readers are about to change.
    pub(super) fn touch(&mut self, number: u64) -> Option<&mut Puller> {
        self.dirty.insert(number);
        self.all.get_mut(&number)
    }

    /// The pullers of a scope, oldest first.
    pub(super) fn of_scope(&self, scope: &Scope) -> impl Iterator<Item = (u64, &Puller)> {
        self.by_scope.get(scope).into_iter().flatten().map(|number| (*number, &self.all[number]))
    }

    pub(super) fn insert(&mut self, number: u64, puller: Puller) {
        match self.by_scope.get_mut(&puller.scope) {
            Some(numbers) => numbers.push(number),
            None => drop(self.by_scope.insert(&puller.scope, vec![number])),
        }
        self.pulls += puller.shard_count();
        self.all.insert(number, puller);
        self.dirty.insert(number);
    }

    /// Removes a puller. Returns its readers.
    pub(super) fn close(&mut self, number: u64) -> Option<BTreeSet<ReaderId>> {
        let puller = self.all.remove(&number)?;
        let mut others = self.by_scope.remove(&puller.scope).unwrap_or_default();
        others.retain(|other| *other != number);
        if !others.is_empty() {
            self.by_scope.insert(&puller.scope, others);
        }
        for group in puller.sleeps_in() {
            self.shared_pulls.leave(group);
        }
        self.pulls -= puller.shard_count();
        self.bytes -= puller.counted_bytes;
        Some(puller.readers)
    }

    pub(super) fn receive_page(&mut self, group: GroupId, number: u64, page: Page) {
        if let Some(puller) = self.all.get_mut(&number) {
            puller.receive(group, page, &mut self.shared_pulls);
            self.dirty.insert(number);
        }
    }

    /// Handles the reply to a shared pull. Without keys, it wakes every puller.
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
                .is_some_and(|puller| puller.wake(group, changes, up_to, &mut self.shared_pulls))
            {
                self.dirty.insert(number);
            }
        }
        self.dirty.extend(self.shared_pulls.advance(group, up_to));
    }

    /// Merges what has arrived, and reports each puller whose readers can make progress.
    pub(super) fn merge(&mut self, planted: Planted, mut progressed: impl FnMut(u64, &Puller)) {
        for number in &self.dirty {
            if let Some(puller) = self.all.get_mut(number)
                && puller.merge(&self.shared_pulls, planted)
            {
                progressed(*number, puller);
            }
        }
    }

    /// Sends the pulls of the pullers and the shared pulls.
    pub(super) fn pull(&mut self, ctx: &mut WatchContext<'_>) {
        for number in take(&mut self.dirty) {
            if let Some(puller) = self.all.get_mut(&number) {
                puller.pull(number, &mut self.shared_pulls, ctx);
                self.unsettled.insert(number);
            }
        }
        self.shared_pulls.pull(ctx);
    }

    /// Drops unused pullers, and lets lost pulls be repeated. Returns the readers of the pullers
    /// that have ended, each with the shard that was silent.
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
            let Some(puller) = self.all.get_mut(&number) else { continue };
            if is_full {
                puller.trim(0);
            }
            self.bytes = self.bytes + puller.bytes() - puller.counted_bytes;
            puller.counted_bytes = puller.bytes();
            if let Some(group) = puller.silent_group(now, excused) {
                failed.extend(self.close(number).into_iter().flatten().map(|reader| (reader, group)));
            } else if puller.readers.is_empty() && now - *puller.unused_since.get_or_insert(now) >= linger {
                self.close(number);
            } else if !puller.is_settled() {
                self.dirty.insert(number);
            }
        }
        while let Some(group) = self.shared_pulls.check(now, excused) {
            let sleepers = self.all.iter().filter(|(_, puller)| puller.sleeps_in().any(|own| own == group));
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

    /// Wakes some of the pullers whose recordings are due, so that their pulls renew them.
    fn renew(&mut self, wall_ms: u64) {
        let mut pulls = 0;
        for (&number, puller) in &mut self.all {
            let woken = puller.wake_for_renewal(wall_ms, &mut self.shared_pulls);
            self.dirty.extend((woken > 0).then_some(number));
            pulls += woken;
            if pulls >= MAX_STARTING_WATCH_PULLS {
                break;
            }
        }
    }
}

#[cfg(debug_assertions)]
impl Pullers {
    /// Returns the number of readers.
    pub(super) fn check_invariants(&self) -> usize {
        let mut readers = 0;
        let mut pulls = 0;
        let mut bytes = 0;
        for (number, puller) in &self.all {
            let is_indexed = self.by_scope.get(&puller.scope).is_some_and(|numbers| numbers.contains(number));
            assert!(is_indexed, "the index lacks a puller");
            let is_listed = self.dirty.contains(number) || self.unsettled.contains(number);
            assert!(is_listed || puller.is_settled(), "nothing will advance a puller");
            puller.check_invariants();
            readers += puller.readers.len();
            pulls += puller.shard_count();
            bytes += puller.counted_bytes;
        }
        let indexed: usize = self.by_scope.iter().map(|(_, numbers)| numbers.len()).sum();
        assert_eq!(indexed, self.all.len(), "the index has a puller that has ended");
        assert_eq!((self.pulls, self.bytes), (pulls, bytes), "the pullers are miscounted for their limits");
        self.shared_pulls.check_invariants(self.all.values().flat_map(Puller::sleeps_in));
        readers
    }
}
