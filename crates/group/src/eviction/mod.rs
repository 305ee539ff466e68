//! Eviction: a node near its memory limit chooses *victims* among all its replicas, and asks their
//! leaders to log their removal (`docs/internals/memory.md`, *Eviction*).
//!
//! * `accesses` reports the keys that clients use to their replicas.
//! * `sampling` chooses the victims. `threshold` and `ageing` make that one choice for all workers.
//! * This file tracks them until the local replica has lost or changed them.
//!
//! Invariant: a worker has at most one set of victims for each shard, and repeats it until then. So
//! a replica that lags or is partitioned does not evict more and more.

mod accesses;
mod ageing;
mod sampling;
pub(crate) mod threshold;

use crate::Group;
use crate::limits::MAX_VICTIMS;
use ageing::Ageing;
use bytes::Bytes;
use maps::{GroupMap, SmallMap};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, LogIndex};
use proto::peer::Message;
use proto::peer::eviction::{EvictionSettings, Victims};
use proto::time::{Mono, Now};
use sampling::Sampler;
use shard::StateMachine;
use std::sync::Arc;
use std::time::Duration;
use storage::state::{Access, KeyPlace, prefetch};
use threshold::Threshold;
use worker::memory::{Limit, Memory};
use worker::network::{Outbox, ResendTimer};
use worker::siblings::{Ranks, WorkerMessage};

/// After this long, victims no longer hold back those of other shards.
const VICTIM_TIMEOUT: Duration = Duration::from_millis(100);
/// The time between two samples while the search for victims goes on.
const SEARCH_INTERVAL: Duration = Duration::from_millis(2);
/// Without progress for this long, writes at the limit are rejected. This outlasts a failover, but
/// not a request's default deadline.
const STALL_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long better keys are spared while a shard or a sibling with worse ones makes no progress.
const SPARING_TIMEOUT: Duration = Duration::from_millis(750);
/// The time between two samples of a worker whose keys are all above the threshold.
const SPARED_INTERVAL: Duration = Duration::from_millis(25);

/// The state that eviction may use.
pub struct EvictionContext<'a> {
    /// The monotonic clock and cluster time.
    pub now: Now,
    /// The worker's replicas.
    pub groups: &'a mut GroupMap<Group>,
    /// The replicas and leaders of all shards.
    pub routing: &'a Routing,
    /// The memory limit and its use.
    pub memory: &'a mut Memory,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
}

/// Victims that the local replica still has.
#[derive(Debug, Default)]
struct Chosen {
    victims: Victims,
    /// The memory that they needed when they were chosen.
    bytes: u64,
    since: Mono,
    resend: ResendTimer,
    /// The entry as of which the replica has the first of them.
    checked_at: LogIndex,
}

/// One worker's part in eviction.
pub struct Eviction {
    settings: EvictionSettings,
    sampler: Sampler,
    threshold: Threshold,
    ageing: Ageing,
    /// The last sample and its time, if it had evictable keys, but better ones than the siblings.
    spared: Option<(Mono, Arc<Ranks>)>,
    /// Whether a sibling has sampled since that was last checked.
    has_new_ranks: bool,
    /// Whether victims were removed since the last sample.
    has_progressed: bool,
    chosen: SmallMap<GroupId, Chosen>,
    /// Since when memory has been short without a victim being removed.
    stalled_since: Option<Mono>,
    /// When to sample again, if the last sample had no victim.
    next_sample: Option<Mono>,
    /// The hashes of the keys that this worker's clients have used since the last tick.
    accessed: Vec<(GroupId, u32)>,
}

impl Eviction {
    /// Eviction that is off. The seed determines its samples.
    pub fn new(seed: u64) -> Eviction {
        Eviction {
            settings: EvictionSettings::default(),
            sampler: Sampler::new(seed),
            threshold: Threshold::default(),
            ageing: Ageing::default(),
            spared: None,
            has_new_ranks: false,
            has_progressed: false,
            chosen: SmallMap::new(),
            stalled_since: None,
            next_sample: None,
            accessed: Vec::new(),
        }
    }

    /// Whether the policy is any other than `noeviction`.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.settings.policy.is_some()
    }

    /// Adopts the cluster's settings, and the limit that they give this node. Returns whether
    /// either has changed.
    pub fn configure(
        &mut self,
        settings: EvictionSettings,
        limit: Limit,
        ctx: &mut EvictionContext<'_>,
    ) -> bool {
        let is_new = settings != self.settings || limit != ctx.memory.limit();
        if is_new {
            ctx.memory.set_limit(limit);
            self.settings = settings;
            self.threshold = Threshold::default();
            self.spared = None;
            self.rest(ctx);
            self.tick(ctx);
        }
        is_new
    }

    /// This worker's part in the ageing of LFU counts.
    pub fn ageing_steps(&self) -> u64 {
        self.ageing.steps()
    }

    /// Records the summary of another worker's sample.
    pub fn sibling_sampled(&mut self, from: CoreId, ranks: Arc<Ranks>, now: Mono) {
        if ranks.has_progressed && self.spared.is_some() {
            self.stalled_since = None;
        }
        self.threshold.record(from, ranks, now);
        self.has_new_ranks = true;
    }

    /// Chooses no victims for a moment, because memory is about to be freed in another way.
    pub fn postpone(&mut self, now: Mono) {
        self.next_sample = self.is_on().then_some(now + STALL_TIMEOUT / 2);
    }

    /// Gives each replica the table that the policy needs, and reports accesses.
    pub fn tick(&mut self, ctx: &mut EvictionContext<'_>) {
        let order = self.settings.policy.map(|policy| policy.order);
        let epoch = ageing::epoch(ctx.memory.workers());
        let mut accesses = 0;
        for group in ctx.groups.values_mut() {
            let StateMachine::Shard(shard) = &mut group.machine else { continue };
            accesses += shard.age_accesses(order, epoch);
        }
        self.ageing.add(accesses, ctx.memory.workers());
        self.report_accesses(ctx);
    }

    /// When `advance` must run next, if before the next tick.
    pub fn next_deadline(&self) -> Option<Mono> {
        self.next_sample
    }

    /// Chooses and sends victims if memory is short. Returns whether it has sent any.
    pub fn advance(&mut self, ctx: &mut EvictionContext<'_>) -> bool {
        let now = ctx.now.mono;
        if ctx.memory.bytes_to_evict(0) == 0 {
            self.rest(ctx);
            return false;
        }
        self.forget_removed(ctx.groups, now);
        let is_stalled = now - *self.stalled_since.get_or_insert(now) >= STALL_TIMEOUT;
        let younger_than =
            |age: Duration| self.chosen.values().filter(move |chosen| now - chosen.since < age);
        let wanted_bytes =
            ctx.memory.bytes_to_evict(younger_than(STALL_TIMEOUT).map(|chosen| chosen.bytes).sum());
        let is_waiting = younger_than(VICTIM_TIMEOUT).next().is_some();
        self.next_sample.take_if(|due| *due <= now);
        if wanted_bytes > 0 && !is_waiting && self.next_sample.is_none() && !self.is_spared(ctx) {
            self.sample(wanted_bytes, is_stalled, ctx);
        }
        ctx.memory.set_victims(!self.chosen.is_empty() || !self.sampler.is_exhausted(), is_stalled);
        self.send(ctx)
    }

    /// Whether a recent sample shows that the siblings should evict. Ticks bring the next check.
    fn is_spared(&mut self, ctx: &mut EvictionContext<'_>) -> bool {
        let (Some((at, ranks)), now) = (&self.spared, ctx.now.mono) else { return false };
        if ctx.memory.is_short() {
            self.threshold.await_siblings(ctx.memory.workers(), now);
        } else {
            self.stalled_since = None;
        }
        now - *at < SPARED_INTERVAL
            && !(std::mem::take(&mut self.has_new_ranks)
                && ranks.reach(self.threshold.find(ranks, ctx.memory.workers(), now).0))
    }

    fn sample(&mut self, wanted_bytes: u64, is_stalled: bool, ctx: &mut EvictionContext<'_>) {
        let now = ctx.now.mono;
        let (found, mut ranks) =
            self.sampler.choose(&self.settings, wanted_bytes, &self.chosen, &self.threshold, ctx);
        ranks.has_progressed = std::mem::take(&mut self.has_progressed);
        let ranks = Arc::new(ranks);
        if ranks.bytes > 0 || ctx.memory.workers().own().keys > 0 {
            ctx.outbox.post_to_all(|| WorkerMessage::Ranks(Arc::clone(&ranks)));
        }
        self.spared = (found.is_empty() && self.chosen.is_empty() && ranks.bytes > 0).then_some((now, ranks));
        let is_urgent = ctx.memory.is_short() && !is_stalled && !self.sampler.is_exhausted();
        let pause = match (is_urgent, self.chosen.is_empty()) {
            (true, true) => SEARCH_INTERVAL,
            (true, false) => SPARED_INTERVAL,
            (false, _) => VICTIM_TIMEOUT,
        };
        self.next_sample = (found.is_empty() && self.spared.is_none()).then_some(now + pause);
        self.chosen.extend(found);
    }

    /// Ends a period in which memory was short.
    fn rest(&mut self, ctx: &mut EvictionContext<'_>) {
        self.chosen.clear();
        self.sampler.restart();
        self.stalled_since = None;
        self.next_sample = None;
        self.threshold.rest();
        ctx.memory.set_victims(self.is_on(), false);
    }

    /// One entry removes all victims of a shard, so the first stands for the others until a resend.
    fn forget_removed(&mut self, groups: &GroupMap<Group>, now: Mono) {
        self.chosen.retain(|id, Chosen { victims, checked_at, resend, .. }| {
            let Some(group) = groups.get(id) else { return false };
            let Some(shard) = group.shard() else { return false };
            let is_present = |(key, version): &(Bytes, Timestamp)| {
                shard.state().get(key).is_some_and(|item| item.version == *version)
            };
            let has_applied = std::mem::replace(checked_at, group.applied()) != group.applied();
            if resend.is_due(now) || has_applied && !victims.keys.first().is_some_and(is_present) {
                let before = victims.keys.len();
                victims.keys.retain(is_present);
                if victims.keys.len() < before {
                    self.stalled_since = None;
                    self.next_sample = None;
                    self.has_progressed = true;
                    self.sampler.restart();
                }
            }
            !victims.keys.is_empty()
        });
    }

    fn send(&mut self, ctx: &mut EvictionContext<'_>) -> bool {
        let now = ctx.now.mono;
        let mut has_sent = false;
        for (&group, chosen) in self.chosen.iter_mut().filter(|(_, chosen)| chosen.resend.is_due(now)) {
            if let Some((_, leader)) = ctx.routing.group_leader(group) {
                ctx.outbox.send(leader, Message::Evict { group, victims: chosen.victims.clone() });
                chosen.resend.start(now, ctx.outbox.round_trips().commit_timeout(leader).max(VICTIM_TIMEOUT));
                has_sent = true;
            }
        }
        has_sent
    }

    /// Proposes a node's victims at their leader. That node may have older settings than this one.
    pub fn propose(&self, group: &mut Group, mut victims: Victims) {
        if !group.view().serves {
            return;
        }
        let Some(shard) = group.shard() else { return };
        victims.keys.truncate(MAX_VICTIMS);
        prefetch(Access::Write, victims.keys.iter().map(|(key, _)| (shard.state(), KeyPlace::of(key))));
        victims.keys.retain(|(key, version)| {
            let item = shard.state().get(key).filter(|item| item.version == *version);
            item.is_some_and(|item| self.settings.allows(key, item.expires_at_ms().is_some()))
        });
        if !victims.keys.is_empty() {
            group.leader_state.propose_eviction(victims);
        }
    }
}

#[cfg(debug_assertions)]
impl Eviction {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        assert!(self.is_on() || self.chosen.is_empty(), "keys are evicted without a policy");
        assert!(self.is_on() || self.next_sample.is_none(), "a timer runs that no flush will reset");
        assert!(self.accessed.len() <= crate::limits::MAX_REPORTED_ACCESSES, "too many accesses are kept");
        for chosen in self.chosen.values() {
            assert!(
                (1..=MAX_VICTIMS).contains(&chosen.victims.keys.len()),
                "a shard has no victims or too many"
            );
        }
    }
}
