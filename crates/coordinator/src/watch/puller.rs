//! A puller merges the changes of one scope from all its shards, for all requests of this worker
//! that read near the same position.
//!
//! Invariant: `merged` has every change between `from` and `up_to`, ordered by commit time, shard
//! and order of application. `up_to` is the lowest safe time that the shards have reported.
//!
//! A puller pulls only while a request reads it, and only from shards whose last page is merged. So
//! a slow client causes no buffering. In a shard that has no changes for it, a puller *sleeps*: it
//! relies on the worker's shared pull, and costs nothing until that wakes it.

use super::exchange::Exchange;
use super::shared_pulls::SharedPulls;
use super::{ReaderId, WatchContext};
use instruments::Planted;
use maps::SmallMap;
use proto::acl::WatchRights;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use proto::values::database::plain;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::{
    ItemSummary, Page, PullId, PullKind, RENEWAL_MS, Scope, StoredChange, UNUSED_MS, position,
};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use worker::time::Excused;

/// The size of the pages of all shards together. It can be twice this when idle shards wake.
const PULL_BYTES: usize = 2 * 1024 * 1024;
/// Merged changes that are kept for clients between two requests.
const KEPT_BYTES: usize = 1024 * 1024;
/// A puller that has waited this long for the shared pulls asks by itself, so that it can fail
/// alone.
const SHARED_PULL_TIMEOUT: Duration = Duration::from_secs(1);

/// A change in its final position.
#[derive(Debug)]
pub(super) struct MergedChange {
    pub(super) id: StreamId,
    pub(super) change: StoredChange,
    /// Built once for all readers.
    entry: Reply,
}

impl MergedChange {
    /// The entry as a user may see it.
    pub(super) fn entry_for(&self, rights: Option<&WatchRights>) -> Option<Reply> {
        let Some(rights) = rights else { return Some(self.entry.clone()) };
        let key = self.change.key.slice_ref(plain(&self.change.key));
        rights.shows_key(&key).then(|| {
            if rights.shows_value(&key) {
                return self.entry.clone();
            }
            let item = self.change.item.clone().map(|item| ItemSummary { value: None, ..item });
            StoredChange { item, ..self.change.clone() }.entry(self.id)
        })
    }
}

#[derive(Debug, Default)]
struct ShardProgress {
    /// The time up to which the shard has reported all changes.
    reached: Timestamp,
    /// Changes that wait for other shards, or for the rest of their commit time.
    pending: VecDeque<StoredChange>,
    activity: Activity,
    last_page_bytes: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Activity {
    /// The puller falls asleep with the next empty page.
    #[default]
    Quiet,
    /// It stays awake until the leader has held a pull in vain, because waking costs a round trip.
    Busy,
    /// The shared pull sees the changes of the scope only while its recording lasts.
    Asleep { renewed_ms: u64 },
}

impl ShardProgress {
    /// The time up to which the shared pull counts, if the puller sleeps.
    fn sleeps_until(&self) -> Option<Timestamp> {
        let Activity::Asleep { renewed_ms } = self.activity else { return None };
        Some(Timestamp::from_wall_ms(renewed_ms.saturating_add(UNUSED_MS - 1)))
    }

    fn follow(&mut self, group: GroupId, shared_pulls: &SharedPulls) {
        if let Some(until) = self.sleeps_until() {
            self.reached = self.reached.max(shared_pulls.reached(group).min(until));
        }
    }

    /// Returns whether the puller slept.
    fn wake(&mut self, group: GroupId, shared_pulls: &mut SharedPulls) -> bool {
        let has_slept = self.sleeps_until().is_some();
        if has_slept {
            self.follow(group, shared_pulls);
            self.activity = Activity::Quiet;
            shared_pulls.leave(group);
        }
        has_slept
    }

    /// The number of changes that the puller has after `reached`.
    fn skip(&self) -> usize {
        self.pending.len() - self.pending.partition_point(|change| change.at <= self.reached)
    }
}

#[derive(Debug)]
pub(super) struct Puller {
    pub(super) scope: Scope,
    pub(super) readers: BTreeSet<ReaderId>,
    /// Since when no request has read it.
    pub(super) unused_since: Option<Mono>,
    /// Its part of the worker's count of bytes.
    pub(super) counted_bytes: usize,
    exchange: Exchange,
    /// Since when it waits for shared pulls.
    waits_since: Option<Mono>,
    shards: SmallMap<GroupId, ShardProgress>,
    from: Timestamp,
    up_to: Timestamp,
    /// The time that a change or a reader waits for.
    wanted: Timestamp,
    merged: VecDeque<MergedChange>,
    merged_bytes: usize,
    pending_bytes: usize,
}

impl Puller {
    pub(super) fn new(scope: Scope, groups: Vec<GroupId>, from: Timestamp) -> Puller {
        Puller {
            scope,
            exchange: Exchange::default(),
            readers: BTreeSet::new(),
            unused_since: None,
            counted_bytes: 0,
            waits_since: None,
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

    /// Whether a reader that has all changes up to this time can use the puller. One that is ahead
    /// joins only a puller that is moving anyway.
    pub(super) fn serves(&self, time: Timestamp) -> bool {
        let is_moving =
            || self.exchange.len() > 0 || !self.readers.is_empty() || self.sleeps_in().count() > 0;
        self.from <= time && (time <= self.up_to || is_moving())
    }

    /// The shards in which it sleeps.
    pub(super) fn sleeps_in(&self) -> impl Iterator<Item = GroupId> {
        self.shards.iter().filter(|(_, shard)| shard.sleeps_until().is_some()).map(|(group, _)| *group)
    }

    /// Whether only a shared pull or a reader can give it something to do.
    pub(super) fn is_settled(&self) -> bool {
        !self.readers.is_empty() && self.exchange.len() == 0 && self.wanted <= self.up_to
    }

    /// A shard that has not replied in time.
    pub(super) fn silent_group(&self, now: Mono, excused: Excused) -> Option<GroupId> {
        self.exchange.silent_group(now, excused)
    }

    /// The merged changes after a position.
    pub(super) fn after(&self, position: StreamId) -> impl Iterator<Item = &MergedChange> {
        self.merged.range(self.merged.partition_point(|merged| merged.id <= position)..)
    }

    /// Requests that the safe times of all shards reach this time.
    pub(super) fn want(&mut self, time: Timestamp) {
        self.wanted = self.wanted.max(time);
    }

    /// The time up to which the puller has a shard's changes, if it waits for that shard's reply.
    pub(super) fn position_in(&self, group: GroupId) -> Option<Timestamp> {
        self.exchange.open_pull(group)?;
        self.shards.get(&group).map(|shard| shard.reached.max(self.from))
    }

    /// Adds a page, if it is the shard's next one.
    pub(super) fn receive(&mut self, group: GroupId, page: Page, shared_pulls: &mut SharedPulls) {
        let is_next = self.position_in(group) == Some(page.after);
        let Some(shard) = self.shards.get_mut(&group).filter(|it| is_next && it.skip() as u64 == page.skip)
        else {
            return;
        };
        let was_held = self.exchange.open_pull(group).is_some_and(PullKind::is_held);
        self.exchange.close(group);
        self.wanted = page.changes.last().map_or(self.wanted, |last| last.at.max(self.wanted));
        let page_bytes: usize = page.changes.iter().map(StoredChange::weight_bytes).sum();
        self.pending_bytes += page_bytes;
        shard.last_page_bytes = page_bytes.min(PULL_BYTES) as u32;
        shard.reached = shard.reached.max(page.up_to);
        shard.pending.extend(page.changes);
        if !shard.pending.is_empty() {
            shard.activity = Activity::Busy;
        } else if let Some(renewed_ms) = page.renewed_ms
            && (was_held || shard.activity == Activity::Quiet)
            && shared_pulls.admit(group, shard.reached)
        {
            shard.activity = Activity::Asleep { renewed_ms };
            shard.pending = VecDeque::new();
            self.exchange.shrink();
        }
    }

    /// Lets the puller pull from a shard again. Returns whether it slept there. If the shared pull
    /// has brought changes, they are all that the shard has up to their time.
    pub(super) fn wake(
        &mut self,
        group: GroupId,
        changes: &[StoredChange],
        up_to: Timestamp,
        shared_pulls: &mut SharedPulls,
    ) -> bool {
        let Some(shard) = self.shards.get_mut(&group) else { return false };
        let Some(until) = shard.sleeps_until() else { return false };
        shard.wake(group, shared_pulls);
        if !changes.is_empty() && up_to <= until {
            let after = shard.reached.max(self.from);
            let own = changes.iter().filter(|change| change.at > after && self.scope.contains(&change.key));
            shard.pending.extend(own.cloned());
            shard.reached = shard.reached.max(up_to);
            self.pending_bytes += shard.pending.iter().map(StoredChange::weight_bytes).sum::<usize>();
            if let Some(last) = shard.pending.back() {
                self.wanted = self.wanted.max(last.at);
                shard.activity = Activity::Busy;
            }
        }
        true
    }

    /// Wakes it in the shards whose recordings are due for renewal. Returns their number.
    pub(super) fn wake_for_renewal(&mut self, wall_ms: u64, shared_pulls: &mut SharedPulls) -> usize {
        let is_due = |activity| matches!(activity, Activity::Asleep { renewed_ms } if wall_ms > renewed_ms.saturating_add(RENEWAL_MS));
        let due = self.shards.iter_mut().filter(|(_, shard)| is_due(shard.activity));
        due.map(|(group, shard)| usize::from(shard.wake(*group, shared_pulls))).sum()
    }

    /// Merges the changes that all shards have passed. Returns whether readers can make progress.
    /// They must have read all earlier changes.
    pub(super) fn merge(&mut self, shared_pulls: &SharedPulls, planted: Planted) -> bool {
        for (group, shard) in &mut self.shards {
            shard.follow(*group, shared_pulls);
        }
        let times = self.shards.values().map(|shard| shard.reached);
        let up_to = if planted.is(Planted::WatchSkipsSlowShard) { times.max() } else { times.min() };
        let Some(up_to) = up_to.filter(|up_to| *up_to > self.up_to) else { return false };
        let was_awaited = self.wanted > self.up_to;
        self.up_to = up_to;
        self.waits_since = None;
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
        self.merged.shrink_to(4 * self.merged.len());
    }

    /// Sends the pulls that the readers need. `number` is that of the puller.
    pub(super) fn pull(&mut self, number: u64, shared_pulls: &mut SharedPulls, ctx: &mut WatchContext<'_>) {
        let equal_bytes = (PULL_BYTES / self.shards.len()) as u32;
        let last_bytes: u64 = self.shards.values().map(|shard| u64::from(shard.last_page_bytes)).sum();
        let waited_since = self.waits_since.take();
        if !self.readers.is_empty() {
            for (&group, shard) in &mut self.shards {
                let wanted = (self.wanted > shard.reached).then_some(self.wanted);
                let mut since = ctx.now;
                if let Some(until) = shard.sleeps_until() {
                    let Some(wanted) = wanted else { continue };
                    since = waited_since.unwrap_or(since);
                    if wanted <= until && ctx.now - since < SHARED_PULL_TIMEOUT {
                        self.waits_since = Some(since);
                        shared_pulls.want(group, wanted, number);
                        continue;
                    }
                    shard.wake(group, shared_pulls);
                }
                let after = shard.reached.max(self.from);
                let skip = shard.skip();
                // The pages of a busy shard double while the others leave room.
                let has_room = last_bytes <= PULL_BYTES as u64 / 2;
                let max_bytes = equal_bytes.max(if has_room {
                    2 * shard.last_page_bytes
                } else {
                    shard.last_page_bytes / 2
                });
                let kind = PullKind::Page { after, skip: skip as u64, wanted, max_bytes };
                if skip == shard.pending.len() {
                    self.exchange.open(group, kind, since, ctx.outbox.excused());
                }
            }
        }
        let id = PullId { incarnation: ctx.incarnation, number };
        self.exchange.send(id, &self.scope, ctx.now, ctx.routing, ctx.outbox);
    }
}

#[cfg(debug_assertions)]
impl Puller {
    pub(super) fn check_invariants(&self) {
        let mut merged_bytes = 0;
        let mut pending_bytes = 0;
        let mut previous = StreamId::ZERO;
        for merged in &self.merged {
            assert!(previous <= merged.id, "a puller's changes are out of order");
            assert!(merged.change.at <= self.up_to, "a puller has merged a change that others may precede");
            previous = merged.id;
            merged_bytes += merged.change.weight_bytes();
        }
        for (&group, shard) in &self.shards {
            assert!(self.up_to <= shard.reached, "a puller has passed one of its shards");
            let is_idle = shard.pending.is_empty() && self.exchange.open_pull(group).is_none();
            assert!(
                is_idle || shard.sleeps_until().is_none(),
                "a puller sleeps in a shard that it pulls from"
            );
            for change in &shard.pending {
                assert!(self.up_to < change.at, "a puller has passed a change without merging it");
                pending_bytes += change.weight_bytes();
            }
        }
        assert_eq!(self.merged_bytes, merged_bytes, "a puller has miscounted its merged bytes");
        assert_eq!(self.pending_bytes, pending_bytes, "a puller has miscounted its pending bytes");
    }
}
