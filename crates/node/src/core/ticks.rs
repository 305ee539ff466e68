//! What a core does as time passes. `timers` decides when.
//!
//! A *tick* advances Raft and the timeouts of all components. It also detects which side of a
//! partition this node is on, and ends the waits that only healing could.
//!
//! An *announcement* goes to every peer. It shows that the node is alive, and carries the groups
//! that it leads, its clock and its watermark. With each one the core updates everything that
//! depends on its peers' announcements: which peers are silent or slow, which nodes may lead, which
//! leaderships to transfer, and whether the cluster metadata has this incarnation of the node.

use crate::budgets::{recount_memory, share_usage};
use crate::core::Core;
use crate::disk::snapshot_files::{drive_snapshots, own_snapshot_piece};
use crate::log_retention::trim_logs;
use crate::members::local_metadata::propose_migration;
use crate::members::planner::register;
use crate::members::protocol_version::offered_version;
use crate::sleep::SWEEP_TICKS;
use crate::watches::{limit_backlogs, resize_histories};
use group::Group;
use group::eviction::Eviction;
use instruments::Planted;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::{Announce, ClockReading, Message};
use proto::sequencer::HOME;
use std::time::Duration;
use worker::disk::DiskHealth;
use worker::siblings::{Report, WorkerMessage};

/// A blocked client outlasts a partition of this length.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(1_500);
/// By this time, the majority has elected leaders and resolved what it holds of an absent node.
const STRANDED_AFTER: Duration = Duration::from_secs(2);

impl Core {
    pub(super) fn run_timers(&mut self) {
        let now = self.env.now.mono;
        if self.coordinator.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.coordinator.timers(&self.env.routing);
        }
        if self.participant.next_deadline().is_some_and(|due| due <= now) {
            self.participant.release_outcomes(&mut self.env);
        }
        if self.timers.begin_tick(&self.env) {
            self.tick();
        }
        if let Some(visits_groups) = self.timers.begin_announcement(&self.env) {
            self.announce(visits_groups);
            if visits_groups {
                self.timers.groups_reviewed(&self.env);
                resize_histories(&mut self.env, &mut self.watch_sources);
            }
        }
    }

    fn tick(&mut self) {
        let now = self.env.now.mono;
        if self.env.layout.is_first() {
            self.update_links();
        }
        self.env.outbox.follow_echoes();
        self.env.outbox.follow_absences(self.env.routing.members().keys().copied(), now);
        self.with_stable(|stable, ctx| stable.tick(ctx));
        self.follow_partitions();
        self.coordinator.follow_sequencer(self.env.outbox.is_available(HOME, &self.env.routing));
        self.pubsub.expire_broadcasts(&mut self.env, &mut self.coordinator);
        self.tracking.poll_changes(&mut self.env);
        self.watch_sources.retain(|id| self.env.groups.contains_key(id));
        self.coordinator.timers(&self.env.routing);
        self.transfers.tick(&mut self.env, &self.planner);
        if !self.env.rebuilding.is_empty()
            || self.sequencer.is_active()
            || !self.coordinator.is_idle()
            || !self.env.may_lead()
            || self.snapshots.group_being_written().is_some()
        {
            self.timers.rouse();
        }
        for id in self.timers.awake_groups(&mut self.env, &self.tentative, !self.shutdown.is_stopping()) {
            let group = self.env.groups.get_mut(&id).expect("only local groups are awake");
            group.replica().set_preferred(self.leaders.preferred(id) == Some(self.env.me));
            group.tick(now, &self.env.config, self.agenda.lease_terms(), &self.env.outbox, &self.env.clock);
            self.env.dirty.insert(id);
        }
        let visits_groups = !self.timers.sleep().rests() || self.timers.sleep().is_every(SWEEP_TICKS);
        if visits_groups {
            self.tick_shards();
        } else if self.eviction.is_on() {
            self.with_eviction(Eviction::report_accesses);
        }
        self.budgets.report_memory(&mut self.env);
        self.check_disk();
        if visits_groups {
            self.tick_replicas();
        }
        self.backups.tick(&mut self.env);
        if self.shutdown.is_stopping() {
            let has_work = self.coordinator.in_progress() > 0
                || !self.reads.has_none_at_siblings()
                || self.wal.is_syncing(&self.env);
            self.shutdown.stop_if_done(&mut self.env, &self.siblings, has_work);
        }
        if !self.env.layout.is_alone() {
            if self.env.layout.is_first() {
                self.siblings.update_view(&mut self.env, &self.leaders);
            }
            self.timers.doze(&self.env);
        }
    }

    /// The timers of transactions, and the counts of memory.
    fn tick_shards(&mut self) {
        let now = self.env.now.mono;
        share_usage(&mut self.env, &self.tentative, &self.eviction);
        limit_backlogs(&mut self.env);
        let has_some = |group: &Group| {
            group.shard().is_some_and(|shard| !shard.two_phase().is_empty()) && group.view().serves
        };
        let with_transactions: Vec<GroupId> =
            self.env.groups.iter().filter(|(_, group)| has_some(group)).map(|(id, _)| *id).collect();
        for id in with_transactions {
            self.with_group(id, |group, ctx| group.check_transactions(now, ctx));
        }
        let tick = self.env.config.tick;
        self.with_sequencer(|sequencer, ctx| sequencer.tick(tick, ctx));
        self.participant.tick(&mut self.env);
        propose_migration(&mut self.env);
        recount_memory(&mut self.env);
        if self.eviction.is_on() {
            self.with_eviction(Eviction::tick);
        }
        self.budgets.tick_quotas(&mut self.env, now);
    }

    /// The timers that keep replicas equal, and their files short.
    fn tick_replicas(&mut self) {
        self.with_rebuilding(|rebuilding, ctx| rebuilding.ask(ctx));
        self.quarantine_diverged();
        self.replicas.with_digests(&mut self.env, |digests, ctx| digests.compare(ctx));
        self.with_tentative(|tentative, ctx| tentative.tick(ctx));
        self.broadcast_commit();
        trim_logs(&mut self.env, &self.transfers);
        if drive_snapshots(&mut self.env, &self.tentative, &self.stable, &mut self.snapshots, &self.transfers)
        {
            if let Some(id) = self.snapshots.group_being_written() {
                self.with_tentative(|tentative, ctx| tentative.journal_values_for_snapshot(ctx, id));
            }
            own_snapshot_piece(&mut self.env, &self.stable, &mut self.snapshots, &self.transfers);
        }
    }

    /// Whether so many voters of the metadata group are absent that it can have no leader on this
    /// side. An election among reachable nodes does not count.
    #[inline]
    pub fn has_lost_majority(&self) -> bool {
        self.env.outbox.has_absences() && self.has_lost_majority_for(Duration::ZERO)
    }

    fn has_lost_majority_for(&self, span: Duration) -> bool {
        self.env.placement(GroupId::METADATA).is_some_and(|placement| {
            let present =
                placement.now.voters.iter().filter(|it| !self.env.outbox.is_absent_for(it.node(), span));
            present.count() < placement.now.quorum()
        })
    }

    /// Called once per tick.
    fn follow_partitions(&mut self) {
        self.coordinator.follow_reach(&self.env.routing, &self.env.outbox);
        let mut stranded: Vec<NodeId> = Vec::new();
        if self.env.outbox.has_absences() {
            self.coordinator.give_up_unreachable(&self.env.routing, &self.env.outbox);
            if self.has_lost_majority_for(BLOCKED_TIMEOUT) {
                self.coordinator.fail_blocked();
            } else if !self.has_lost_majority() {
                let members = self.env.routing.members().keys().copied();
                stranded.extend(members.filter(|node| self.env.outbox.is_absent_for(*node, STRANDED_AFTER)));
            }
        }
        self.coordinator.follow_stranded(stranded, &self.env.routing);
    }

    /// Checks peers and leaderships, then sends the announcement. Only the first worker sends it;
    /// the others report to that worker. Without `visits_groups`, their last reports stand.
    fn announce(&mut self, visits_groups: bool) {
        let now = self.env.now.mono;
        if self.env.layout.is_first() {
            let geography = self.env.routing.geography();
            let members = geography.active_voting_members();
            let counts = |node| geography.may_vote(node);
            let news = self.env.time.compare_clocks(now, members, counts, self.env.clock.newest());
            self.env.events.extend(news);
            self.revocations.check_contact(&self.env);
            self.env.outbox.round_trips_mut().retain(|node| self.env.metadata.members.contains_key(&node));
            let fresh = self.mesh.fresh();
            self.send_link_states(&fresh);
            let silent = self.env.peers.tick(now, self.env.config.silence, &mut self.env.events);
            self.env.outbox.fell_silent(silent, self.env.peers.overdue(now, self.env.config.silence));
            self.leaders.find_slow_nodes(&mut self.env, |node| self.busy.has(node, now));
            self.siblings.outdate_view();
        }
        self.revocations.require_revocation(&self.env, false);
        self.leaders.choose(&self.env, &self.shutdown);
        if visits_groups {
            self.review_groups();
        }
        if !self.env.layout.is_first() {
            return;
        }
        register(&mut self.env);
        if visits_groups {
            self.replicas.restart_for_forced_recovery(&mut self.env, &mut self.shutdown);
            self.planner.propose_changes(&mut self.env, &self.siblings);
        }
        self.send_announcement();
        if visits_groups {
            self.planner.report_usage(&mut self.env, &self.siblings);
        }
    }

    /// Moves this worker's leaderships and replicas, and reports on them.
    fn review_groups(&mut self) {
        let now = self.env.now.mono;
        let was_busy = self.busy.has_recent_own(self.env.outbox.round_trips().farthest(), now);
        let is_busy = |node| self.busy.has(node, now);
        self.leaders.hand_over(&mut self.env, &self.transfers, &self.shutdown, was_busy, is_busy);
        self.reconcile_replicas();
        if self.env.config.planted.is(Planted::CoverageOutsideTheStream) {
            self.with_tentative(|tentative, ctx| tentative.send_coverage(ctx));
        }
        let led = || self.env.groups.iter().filter(|(_, group)| group.view().leads);
        let led_shards = led().filter(|(id, _)| id.shard().is_some());
        let report = Report {
            is_routine: self.timers.is_review_routine(now),
            metadata: self.env.metadata.index(),
            leads: led().map(|(id, group)| (*id, group.view().term)).collect(),
            shard_weights: led_shards.clone().map(|(id, group)| (*id, group.machine().bytes())).collect(),
            shard_bytes: led_shards.map(|(id, group)| (*id, group.machine().allocated_bytes())).collect(),
            taking_over: self.readiness.missing_votes(),
            catching_up: self.readiness.groups_behind(),
            has_caught_up: self.readiness.is_caught_up(),
            is_ready: self.readiness.are_replicas_ready(&self.env),
            is_empty: self.env.groups.keys().next().is_none() && self.tentative.held() == 0,
            closed: self.with_tentative(|tentative, ctx| tentative.closed_origin_watermarks(ctx)),
        };
        if !self.env.layout.is_first() {
            return self.env.outbox.post(CoreId::FIRST, WorkerMessage::Report(report));
        }
        self.siblings.record_report(CoreId::FIRST, report);
    }

    fn send_announcement(&mut self) {
        let announce = Announce {
            incarnation: self.env.config.identity.incarnation,
            clock: self.env.clock.newest(),
            reading: ClockReading::default(),
            leads: self.siblings.reports().iter().flat_map(|report| &report.leads).copied().collect(),
            stopping: self.shutdown.is_stopping(),
            unfit: !self.env.may_lead(),
            metadata: self.env.metadata.index(),
            watermark: self.tentative.own_watermark(),
            newest_protocol: offered_version(&self.env),
        };
        let peers: Vec<NodeId> = self.env.outbox.reachable().collect();
        let watermarks = self.siblings.closed_everywhere(&self.env);
        if !watermarks.is_empty() {
            self.with_tentative(|tentative, ctx| {
                tentative.folded(ctx, ctx.outbox.me(), watermarks.clone());
            });
        }
        for node in peers {
            let reading = self.env.time.reading_for(node, self.env.now.mono);
            self.env.outbox.send(node, Message::Announce(Announce { reading, ..announce.clone() }));
            if !watermarks.is_empty() {
                self.env.outbox.send(node, Message::Watermark { watermarks: watermarks.clone() });
            }
        }
    }

    /// Checks disk health. Called once per tick.
    fn check_disk(&mut self) {
        let env = &mut self.env;
        if env.layout.is_first() && env.with_disk_health(DiskHealth::tick) {
            self.timers.announce_soon();
        }
        // As long as another node can lead, it can accept the writes that this one cannot.
        self.coordinator.follow_disks(env.disk_health.is_out() && env.peers.eligible().is_empty());
    }
}
