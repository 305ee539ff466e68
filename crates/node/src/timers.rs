//! Decides when a worker ticks and announces, and which of its groups take part. It finds the idle
//! groups for `crate::sleep`, and applies its decisions to their replicas.
//!
//! Invariant: ticks that a stall has delayed are dropped (`docs/internals/consensus.md`, rule 8).
//! Each group gets at most one for each flush.

use crate::sleep::{Changes, Offers, SWEEP_TICKS, Sleep};
use group::Replicas;
use instruments::marks::{Mark, reached};
use maps::GroupSet;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, LogIndex};
use proto::time::Mono;
use weak::Tentative;
use worker::config::Config;
use worker::facts::Facts;
use worker::network::Outbox;
use worker::time::Clock;

/// The schedule of a worker's periodic work.
pub(crate) struct Timers {
    next_tick: Mono,
    next_announce: Mono,
    announce_soon: bool,
    /// When an announcement must visit the groups although the worker rests.
    next_review: Mono,
    sleep: Sleep,
    /// The newest time and metadata as of the last tick.
    news_at_tick: (Timestamp, LogIndex),
}

impl Timers {
    pub(crate) fn new(config: &Config, now: Mono) -> Timers {
        Timers {
            next_tick: now,
            next_announce: now,
            announce_soon: true,
            next_review: now,
            sleep: Sleep::new(config.idle_ticks, config.pace.election_timeout_ticks as u64 / 2),
            news_at_tick: Default::default(),
        }
    }

    pub(crate) fn next_deadline(&self) -> Mono {
        self.next_tick.min(self.next_announce)
    }

    /// Whether a tick is due. If so, schedules the next.
    #[inline]
    pub(crate) fn begin_tick(&mut self, facts: &Facts) -> bool {
        let is_due = facts.now.mono >= self.next_tick;
        if is_due {
            self.next_tick = facts.now.mono + facts.config.tick;
        }
        is_due
    }

    /// If an announcement is due, schedules the next, and returns whether this one visits the
    /// groups.
    #[inline]
    pub(crate) fn begin_announcement(&mut self, facts: &Facts) -> Option<bool> {
        (facts.now.mono >= self.next_announce || self.announce_soon).then(|| {
            self.next_announce = facts.now.mono + facts.config.announce_interval;
            std::mem::take(&mut self.announce_soon)
                || !self.sleep.rests()
                || facts.now.mono >= self.next_review
        })
    }

    /// Sends the next announcement with the next flush.
    pub(crate) fn announce_soon(&mut self) {
        self.announce_soon = true;
    }

    /// Notes that an announcement has visited the groups.
    pub(crate) fn groups_reviewed(&mut self, facts: &Facts) {
        self.next_review = facts.now.mono + SWEEP_TICKS as u32 * facts.config.tick;
    }

    /// Whether a resting worker visits its groups only because that is due.
    pub(crate) fn is_review_routine(&self, now: Mono) -> bool {
        self.sleep.rests() && now >= self.next_review
    }

    /// Lets groups fall asleep or wake. Returns those that get this tick.
    pub(crate) fn awake_groups(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        clock: &Clock,
        outbox: &mut Outbox,
        tentative: &Tentative,
        may_sleep: bool,
    ) -> GroupSet {
        let local = replicas.groups.ids().clone();
        let newest = clock.newest_seen();
        // Every shard must keep up with a new time.
        let news = (newest, facts.metadata.index());
        if std::mem::replace(&mut self.news_at_tick, news) != news || !may_sleep {
            self.sleep.rouse();
            self.sleep.mark_active(&local);
        }
        self.sleep.mark_active(&replicas.dirty);
        let horizon = 2 * SWEEP_TICKS as u32 * facts.config.tick;
        for id in self.sleep.begin_tick(&local) {
            let group = &replicas.groups[&id];
            let is_idle =
                may_sleep && group.is_idle(facts.now, newest, horizon, outbox) && !tentative.is_busy_with(id);
            let partners = group.replica_ref().partners().map(|node| outbox.worker_at(node, id));
            self.sleep.check(id, group.view(), is_idle, partners);
        }
        let Changes { fallen_asleep, abandoned } = self.sleep.settle(&local);
        for id in fallen_asleep {
            reached(Mark::GroupFellAsleep);
            let Some(group) = replicas.groups.get_mut(&id) else { continue };
            group.replica().fall_asleep();
        }
        for (id, ticks) in abandoned {
            reached(Mark::SleeperAbandoned);
            let Some(group) = replicas.groups.get_mut(&id) else { continue };
            group.replica().count_silence(ticks as usize);
        }
        if self.sleep.is_every(facts.config.pace.heartbeat_ticks as u64) {
            self.sleep.send(outbox);
        }
        if self.sleep.is_every(SWEEP_TICKS) {
            replicas.dirty.extend(local.clone());
        }
        local.without(self.sleep.asleep())
    }

    /// Handles a peer's offers to sleep. For a replica that is awake, they count as a heartbeat or
    /// its response, because the peer may already sleep.
    pub(crate) fn offers_received(&mut self, replicas: &mut Replicas, from: CoordinatorId, offers: Offers) {
        for id in offers.leads.without(self.sleep.asleep()) {
            if let Some(group) =
                replicas.groups.get_mut(&id).filter(|it| it.view().leader.node() == from.node())
            {
                group.replica().restart_election_timeout();
            }
        }
        for id in offers.follows.without(self.sleep.asleep()) {
            if let Some(group) = replicas.groups.get_mut(&id).filter(|it| it.view().leads) {
                group.replica().count_as_active(from.node());
            }
        }
        self.sleep.receive(from, offers);
    }

    /// Lets the workers of a node take as few turns as possible while they rest.
    pub(crate) fn doze(&mut self, facts: &Facts) {
        let now = facts.now.mono;
        let rests = self.sleep.rests();
        if rests && !facts.layout.is_first() {
            self.next_tick =
                self.sleep.doze(facts.config.pace.heartbeat_ticks as u64, facts.config.tick, now);
        }
        if rests && now < self.next_announce {
            self.next_announce = self.next_announce.max(self.next_tick);
        }
    }

    pub(crate) fn sleep(&self) -> &Sleep {
        &self.sleep
    }

    /// Notes that these groups have had work.
    pub(crate) fn mark_active(&mut self, groups: &GroupSet) {
        self.sleep.mark_active(groups);
    }

    /// Notes a Raft message for a group.
    pub(crate) fn stepped(&mut self, id: GroupId) {
        self.sleep.stepped(id);
    }

    /// Ends the worker's rest.
    pub(crate) fn rouse(&mut self) {
        self.sleep.rouse();
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.sleep.check_invariants();
    }
}
