//! What a core does as time passes: deadlines, ticks, and the end of a graceful stop.

use super::Core;
use group::Group;
use group::eviction::Eviction;
use group::quotas::{QuotaContext, budget_bytes};
use proto::ids::GroupId;
use proto::sequencer::HOME;
use std::time::Duration;
use worker::event::Event;
use worker::io::Output;
use worker::sleep::SWEEP_TICKS;

/// The maximum time that a stopping node waits for leadership transfers and client requests to
/// finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stopping node keeps running after its last leadership is gone, so that its messages
/// still reach its peers. A round trip is added, for the requests that they sent before they knew.
const STOP_LINGER: Duration = Duration::from_millis(100);

impl Core {
    pub(super) fn timers(&mut self) {
        let now = self.now.mono;
        if self.coordinator.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.coordinator.timers(now, &self.routing);
        }
        if self.delayed_outcomes.due.is_some_and(|due| due <= now) {
            self.release_outcomes();
        }
        if now >= self.next_tick {
            // Ticks that a stall has delayed are dropped (`docs/internals/consensus.md`, rule 8).
            // Each group gets at most one for each flush.
            self.next_tick = now + self.config.tick;
            self.tick();
        }
        if now >= self.next_announce || self.announce_soon {
            self.next_announce = now + self.config.announce_interval;
            let visits_groups =
                std::mem::take(&mut self.announce_soon) || !self.sleep.rests() || now >= self.next_review;
            self.announce(visits_groups);
            if visits_groups {
                self.next_review = now + SWEEP_TICKS as u32 * self.config.tick;
                self.resize_histories();
            }
        }
    }

    fn tick(&mut self) {
        let now = self.now.mono;
        if self.layout.is_first() {
            self.update_links();
        }
        self.outbox.follow_echoes();
        self.outbox.follow_absences(self.routing.members().keys().copied(), now);
        self.with_stable(|stable, ctx| stable.tick(ctx));
        self.follow_partitions();
        self.coordinator.follow_sequencer(self.outbox.is_available(HOME, &self.routing), now);
        self.expire_broadcasts();
        self.poll_changes();
        self.watch_sources.retain(|id| self.groups.contains_key(id));
        self.coordinator.timers(now, &self.routing);
        self.tick_transfers();
        for id in self.awake_groups() {
            let group = self.groups.get_mut(&id).expect("only local groups are awake");
            group.replica().set_preferred(self.leadership.preferred(id) == Some(self.me));
            group.tick(now, &self.config, self.lease, &self.outbox);
            group.safe_reads.drop_overdue(now);
            // Sessions never read the cluster metadata.
            if group.view().serves && id != GroupId::METADATA {
                let newest = self.clock.newest_seen();
                group.leader_state.keep_up(group.machine.last(), newest, now, self.config.safe_time_interval);
            }
            self.dirty.insert(id);
        }
        let visits_groups = !self.sleep.rests() || self.sleep.is_every(SWEEP_TICKS);
        if visits_groups {
            self.tick_shards();
        } else if self.eviction.is_on() {
            self.with_eviction(Eviction::report_accesses);
        }
        self.report_memory();
        self.check_disk();
        if visits_groups {
            self.tick_replicas();
        }
        self.advance_point_in_time();
        self.stop_if_done();
        if !self.layout.is_alone() {
            self.tick_with_siblings();
        }
    }

    /// Keeps the workers of a node informed, with as few turns as possible while they rest.
    fn tick_with_siblings(&mut self) {
        let (now, rests) = (self.now.mono, self.sleep.rests());
        if self.layout.is_first() {
            self.update_view();
        } else if rests {
            self.next_tick = self.sleep.doze(self.config.pace.heartbeat_ticks as u64, self.config.tick, now);
        }
        if rests && now < self.next_announce {
            self.next_announce = self.next_announce.max(self.next_tick);
        }
    }

    /// The timers of transactions, and the counts of memory.
    fn tick_shards(&mut self) {
        let now = self.now.mono;
        self.share_usage();
        self.limit_backlogs();
        let has_some = |group: &Group| {
            group.machine.as_shard().is_some_and(|shard| !shard.two_phase.is_empty()) && group.view().serves
        };
        let with_transactions: Vec<GroupId> =
            self.groups.iter().filter(|(_, group)| has_some(group)).map(|(id, _)| *id).collect();
        for id in with_transactions {
            self.with_group(id, |group, ctx| group.check_transactions(now, ctx));
        }
        self.tick_batches();
        self.propose_migration();
        self.memory.begin_count();
        self.groups.values_mut().for_each(|group| group.recount(&mut self.memory));
        let is_connected = self.groups.values().any(|group| group.view().leader.0 != 0);
        let change = self.memory.end_count(is_connected).filter(|_| self.layout.is_first());
        self.events.extend(change.map(|reached| Event::MemoryLimit { reached }));
        if self.eviction.is_on() {
            self.with_eviction(Eviction::tick);
        }
        let budget_bytes = budget_bytes(&self.config, self.memory.limit_bytes());
        let (groups, routing, outbox) = (&self.groups, &self.routing, &mut self.outbox);
        self.quotas.tick(&mut QuotaContext { now, budget_bytes, groups, routing, outbox });
    }

    /// The timers that keep replicas equal, and their files short.
    fn tick_replicas(&mut self) {
        self.with_rebuilding(|rebuilding, ctx| rebuilding.ask(ctx));
        self.quarantine_diverged();
        self.with_digests(|digests, ctx| digests.compare(ctx));
        self.with_tentative(|tentative, ctx| tentative.tick(ctx));
        self.broadcast_commit();
        self.trim_logs();
        self.drive_snapshots();
    }

    /// A stopping node is done when it leads no group, has replied to its clients and has no WAL
    /// write in flight, or after `STOP_TIMEOUT`.
    pub(super) fn stop_if_done(&mut self) {
        let Some(since) = self.stopping.filter(|_| !self.stopped) else { return };
        let now = self.now.mono;
        let others_live = !self.peers.eligible().is_empty();
        let leads = others_live && self.groups.values().any(|group| group.view().leads);

        let busy = leads
            || self.coordinator.in_progress() > 0
            || !self.sibling_reads.is_empty()
            || self.is_syncing();
        if busy {
            self.leaderless_since = None;
        } else {
            self.leaderless_since.get_or_insert(now);
        }
        let linger = STOP_LINGER + self.outbox.round_trips().farthest();
        let lingered = self.leaderless_since.is_some_and(|quiet| now - quiet >= linger);
        let is_last = !self.layout.is_first() || self.cores[1..].iter().all(|core| core.has_stopped);
        if lingered && is_last || now - since > STOP_TIMEOUT {
            self.stopped = true;
            self.out.push(Output::Stopped);
        }
    }
}
