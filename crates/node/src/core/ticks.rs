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
use crate::members::leaders::Urgency;
use crate::members::local_metadata::propose_migration;
use crate::members::planner::register;
use crate::members::protocol_version::offered_version;
use crate::sleep::SWEEP_TICKS;
use crate::transfers::Transfers;
use crate::watches::{limit_backlogs, resize_histories};
use group::Group;
use group::eviction::Eviction;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::{Announce, ClockReading, Message};
use std::collections::BTreeSet;
use std::time::Duration;
use worker::disk::DiskHealth;
use worker::facts::Facts;
use worker::siblings::{Report, WorkerMessage};

/// A blocked client outlasts a partition of this length.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(1_500);
/// By this time, the majority has elected leaders and resolved what it holds of an absent node.
const STRANDED_AFTER: Duration = Duration::from_secs(2);
/// An absent leader normally has a successor by this time.
const SUCCESSION_TIMEOUT: Duration = Duration::from_secs(1);

impl Core {
    pub(super) fn run_timers(&mut self) {
        let now = self.env.facts.now.mono;
        if self.coordinator.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.coordinator.timers(&self.env.facts.routing);
        }
        if self.participant.next_deadline().is_some_and(|due| due <= now) {
            self.participant.release_outcomes(&self.env.facts, &mut self.env.replicas);
        }
        let delay = now - self.timers.next_deadline();
        if self.timers.begin_tick(&self.env.facts) {
            self.env.health.timer_fired(delay, now);
            self.env.facts.disk_health.note_delay(delay, self.env.facts.config.tick);
            self.tick();
        }
        if let Some(visits_groups) = self.timers.begin_announcement(&self.env.facts) {
            self.announce(visits_groups);
            if visits_groups {
                self.timers.groups_reviewed(&self.env.facts);
                resize_histories(
                    &self.env.facts,
                    &mut self.env.replicas,
                    &self.env.memory,
                    &mut self.watch_sources,
                );
            }
        }
    }

    fn tick(&mut self) {
        let now = self.env.facts.now.mono;
        if self.env.facts.layout.is_first() {
            self.update_links();
        }
        self.env.outputs.outbox.follow_echoes();
        self.env.outputs.outbox.follow_absences(self.env.facts.routing.members().keys().copied(), now);
        self.with_stable(|stable, ctx| stable.tick(ctx));
        self.follow_partitions();
        self.coordinator.follow_shards(&self.env.facts.routing, &self.env.outputs.outbox);
        self.pubsub.expire_broadcasts(&self.env.facts, &mut self.env.outputs.outbox, &mut self.coordinator);
        self.tracking.poll_changes(&self.env.facts, &self.env.replicas, &mut self.env.outputs.outbox);
        self.watch_sources.retain(|id| self.env.replicas.groups.contains_key(id));
        self.tick_parcels();
        self.coordinator.timers(&self.env.facts.routing);
        self.with_transfers(Transfers::tick);
        let env = &mut self.env;
        if env.local_reads.tick(&env.facts, &mut env.replicas, &mut env.outputs, self.shutdown.is_stopping())
        {
            self.timers.announce_soon();
        }
        if !env.replicas.all_have_state()
            || self.sequencer.is_active()
            || !self.coordinator.is_idle()
            || !env.facts.may_lead()
            || self.snapshots.group_being_written().is_some()
        {
            self.timers.rouse();
        }
        for id in self.timers.awake_groups(
            &env.facts,
            &mut env.replicas,
            &env.clock,
            &mut env.outputs.outbox,
            &self.tentative,
            !self.shutdown.is_stopping(),
        ) {
            let group = env.replicas.groups.get_mut(&id).expect("only local groups are awake");
            group.replica().set_preferred(self.leaders.preferred(id) == Some(env.facts.me));
            group.tick(now, &env.facts.config, self.agenda.lease_terms(), &env.outputs.outbox, &env.clock);
            env.replicas.dirty.insert(id);
        }
        let visits_groups = !self.timers.sleep().rests() || self.timers.sleep().is_every(SWEEP_TICKS);
        if visits_groups {
            self.tick_shards();
        } else if self.eviction.is_on() {
            self.with_eviction(Eviction::report_accesses);
        }
        let env = &mut self.env;
        self.budgets.report_memory(&env.facts, &mut env.replicas, &mut env.memory, &mut env.outputs.outbox);
        self.check_disk();
        if visits_groups {
            self.tick_replicas();
        }
        let env = &mut self.env;
        self.backups.tick(
            &env.facts,
            &mut env.replicas,
            &env.clock,
            &mut env.archive,
            &mut env.remains,
            &mut env.outputs.outbox,
        );
        if self.shutdown.is_stopping() {
            let has_work = self.coordinator.in_progress() > 0
                || !self.reads.has_none_at_siblings()
                || self.wal.is_syncing(&env.log);
            self.shutdown.stop_if_done(&env.facts, &env.replicas, &mut env.outputs, &self.siblings, has_work);
        }
        if !env.facts.layout.is_alone() {
            if env.facts.layout.is_first() {
                self.siblings.update_view(&env.facts, &env.log, &mut env.outputs.outbox);
            }
            self.timers.doze(&env.facts);
        }
    }

    /// The timers of transactions, and the counts of memory.
    fn tick_shards(&mut self) {
        let env = &mut self.env;
        let now = env.facts.now.mono;
        share_usage(
            &env.facts,
            &env.replicas,
            &mut env.memory,
            &mut env.outputs.outbox,
            &self.tentative,
            &self.eviction,
        );
        limit_backlogs(&env.facts, &mut env.replicas, &env.memory);
        let has_some = |group: &Group| group.has_legacy_transactions() && group.view().serves;
        let with_transactions: Vec<GroupId> =
            env.replicas.groups.iter().filter(|(_, group)| has_some(group)).map(|(id, _)| *id).collect();
        for id in with_transactions {
            self.with_group(id, |group, ctx| group.check_legacy_transactions(now, ctx));
        }
        self.drop_abandoned_uploads();
        let tick = self.env.facts.config.tick;
        self.with_sequencer(|sequencer, ctx| sequencer.tick(tick, ctx));
        let env = &mut self.env;
        self.participant.tick(&env.facts, &mut env.replicas, &mut env.remains, &mut env.outputs.outbox);
        propose_migration(&env.facts, &mut env.replicas);
        recount_memory(&env.facts, &mut env.replicas, &mut env.memory, &mut env.outputs.events);
        if self.eviction.is_on() {
            self.with_eviction(Eviction::tick);
        }
        let env = &mut self.env;
        self.budgets.tick_quotas(&env.facts, &env.replicas, &env.memory, &mut env.outputs.outbox, now);
    }

    /// Only an entry drops an upload, so the leader of an idle shard proposes one.
    fn drop_abandoned_uploads(&mut self) {
        let Facts { me, now, .. } = self.env.facts;
        let due = |(id, group): (&GroupId, &Group)| {
            let at_ms = group.shard()?.uploads().next_expiry_ms()?;
            (at_ms <= now.wall_ms && group.view().serves).then(|| (*id, Timestamp::from_wall_ms(at_ms)))
        };
        let due: Vec<(GroupId, Timestamp)> = self.env.replicas.groups.iter().filter_map(due).collect();
        for (id, at) in due {
            self.time_wanted(me, id, at);
        }
    }

    /// The timers that keep replicas equal, and their files short.
    fn tick_replicas(&mut self) {
        self.with_rebuilding(|rebuilding, ctx| rebuilding.ask(ctx));
        self.quarantine_diverged();
        let env = &mut self.env;
        self.replica_changes
            .with_digests(&env.facts, &env.replicas, &mut env.outputs, |digests, ctx| digests.compare(ctx));
        self.with_tentative(|tentative, ctx| tentative.tick(ctx));
        self.broadcast_commit();
        let env = &mut self.env;
        trim_logs(&env.facts, &mut env.replicas, &env.memory, &env.outputs.outbox, &self.transfers);
        if self.with_snapshots(drive_snapshots) {
            if let Some(id) = self.snapshots.group_being_written() {
                self.with_tentative(|tentative, ctx| tentative.journal_values_for_snapshot(ctx, id));
            }
            self.with_snapshots(own_snapshot_piece);
        }
    }

    /// Whether so many voters of the metadata group are absent that it can have no leader on this
    /// side. An election among reachable nodes does not count.
    #[inline]
    pub fn has_lost_majority(&self) -> bool {
        self.env.outputs.outbox.has_absences() && self.has_lost_majority_for(Duration::ZERO)
    }

    /// The shards that may change without this node learning of it: it has lost the majority of the
    /// cluster or of their voters, or their leader is absent and it knows no successor.
    pub fn lost_shards(&self) -> BTreeSet<GroupId> {
        let outbox = &self.env.outputs.outbox;
        if !outbox.has_absences() {
            return BTreeSet::new();
        }
        let routing = &self.env.facts.routing;
        let has_lost_majority = self.has_lost_majority();
        let is_lost = |id: &GroupId| {
            let leader = routing.group_leader(*id);
            has_lost_majority
                || outbox.is_cut_off_from(routing, *id)
                || leader.is_some_and(|(_, leader)| outbox.is_absent_for(leader, SUCCESSION_TIMEOUT))
        };
        routing.map().shards.iter().map(|placement| placement.shard.group()).filter(is_lost).collect()
    }

    fn has_lost_majority_for(&self, span: Duration) -> bool {
        let outbox = &self.env.outputs.outbox;
        self.env.facts.placement(GroupId::METADATA).is_some_and(|placement| {
            let present = placement.now.voters.iter().filter(|it| !outbox.is_absent_for(it.node(), span));
            present.count() < placement.now.quorum()
        })
    }

    /// Called once per tick.
    fn follow_partitions(&mut self) {
        let routing = &self.env.facts.routing;
        let outbox = &self.env.outputs.outbox;
        self.coordinator.follow_reach(routing, outbox);
        let mut stranded: Vec<NodeId> = Vec::new();
        if outbox.has_absences() {
            self.coordinator.give_up_unreachable(routing, outbox);
            if self.has_lost_majority_for(BLOCKED_TIMEOUT) {
                self.coordinator.fail_blocked();
            } else if !self.has_lost_majority() {
                let members = routing.members().keys().copied();
                stranded.extend(members.filter(|node| outbox.is_absent_for(*node, STRANDED_AFTER)));
            }
        }
        self.coordinator.follow_stranded(stranded, routing);
    }

    /// Checks peers and leaderships, then sends the announcement. Only the first worker sends it;
    /// the others report to that worker. Without `visits_groups`, their last reports stand.
    fn announce(&mut self, visits_groups: bool) {
        let now = self.env.facts.now.mono;
        if self.env.facts.layout.is_first() {
            let env = &mut self.env;
            let geography = env.facts.routing.geography();
            let members = geography.active_voting_members();
            let counts = |node| geography.may_vote(node);
            let news = env.facts.time.compare_clocks(now, members, counts, env.clock.newest());
            env.outputs.events.extend(news);
            if env.facts.time.shares_lead() {
                env.clock.merge_witnessed(Timestamp::from_wall_ms(env.facts.now.wall_ms));
            }
            self.revocations.check_contact(&env.facts, &env.replicas, &env.outputs.outbox);
            env.outputs
                .outbox
                .round_trips_mut()
                .retain(|node| env.facts.metadata.members.contains_key(&node));
            let fresh = self.mesh.fresh();
            self.send_link_states(&fresh);
            let env = &mut self.env;
            let silence = env.facts.config.silence;
            let round_trips = env.outputs.outbox.round_trips();
            let receives_nothing = |node| {
                self.mesh.lacks_route_to(node)
                    && round_trips.of(node).is_none_or(|it| now - it.echoed > silence)
            };
            let silent = env.facts.peers.tick(now, silence, receives_nothing, &mut env.outputs.events);
            env.outputs.outbox.fell_silent(silent, env.facts.peers.overdue(now, silence));
            env.health
                .review(&mut env.facts, &mut self.mesh, &mut env.outputs, |node| self.busy.has(node, now));
            self.siblings.outdate_view();
        }
        self.revocations.require_revocation(&self.env.facts, &self.env.outputs.outbox, false);
        self.leaders.choose(&self.env.facts, &self.env.outputs.outbox, &self.shutdown);
        if visits_groups {
            self.review_groups();
        }
        let env = &mut self.env;
        if !env.facts.layout.is_first() {
            return;
        }
        register(&env.facts, &mut env.outputs.outbox);
        if visits_groups {
            self.replica_changes.restart_for_forced_recovery(
                &env.facts,
                &env.log,
                &mut env.outputs,
                &mut self.shutdown,
            );
            self.planner.propose_changes(
                &env.facts,
                &env.replicas,
                &env.memory,
                &mut env.outputs,
                &self.siblings,
            );
        }
        self.send_announcement();
        let env = &mut self.env;
        if visits_groups {
            self.planner.report_usage(&env.facts, &env.memory, &mut env.outputs.outbox, &self.siblings);
        }
    }

    /// Moves this worker's leaderships and replicas, and reports on them.
    fn review_groups(&mut self) {
        let env = &mut self.env;
        let now = env.facts.now.mono;
        let was_busy = self.busy.has_recent_own(env.outputs.outbox.round_trips().farthest(), now);
        let is_busy = |node| self.busy.has(node, now);
        let urgency = self.leaders.urgency(&env.facts, &env.outputs.outbox, &self.shutdown);
        // If this node was busy a moment ago, its followers may be running the same slow write
        // without having been reported yet. A busy successor would campaign much later, and with an
        // outdated log.
        if !was_busy || urgency != Urgency::MayWait {
            self.leaders.hand_over(
                &env.facts,
                &mut env.replicas,
                &mut env.outputs,
                &self.transfers,
                urgency,
                is_busy,
            );
        }
        self.reconcile_replicas();
        if self.env.facts.config.planted.is(Planted::CoverageOutsideTheStream) {
            self.with_tentative(|tentative, ctx| tentative.send_coverage(ctx));
        }
        let led = || self.env.replicas.groups.iter().filter(|(_, group)| group.view().leads);
        let led_shards = led().filter(|(id, _)| id.shard().is_some());
        let report = Report {
            is_routine: self.timers.is_review_routine(now),
            metadata: self.env.facts.metadata.index(),
            leads: led().map(|(id, group)| (*id, group.view().term)).collect(),
            shard_weights: led_shards.clone().map(|(id, group)| (*id, group.machine().bytes())).collect(),
            shard_bytes: led_shards.map(|(id, group)| (*id, group.machine().allocated_bytes())).collect(),
            taking_over: self.readiness.missing_votes(),
            catching_up: self.readiness.groups_behind(),
            has_caught_up: self.readiness.is_caught_up(),
            is_ready: self.readiness.are_replicas_ready(&self.env.replicas),
            is_empty: self.env.replicas.groups.keys().next().is_none() && self.tentative.held() == 0,
            closed: self.with_tentative(|tentative, ctx| tentative.closed_origin_watermarks(ctx)),
        };
        if !self.env.facts.layout.is_first() {
            return self.env.outputs.outbox.post(CoreId::FIRST, WorkerMessage::Report(report));
        }
        self.siblings.record_report(CoreId::FIRST, report);
    }

    fn send_announcement(&mut self) {
        let announce = Announce {
            incarnation: self.env.facts.config.identity.incarnation,
            clock: self.env.clock.newest(),
            reading: ClockReading::default(),
            leads: self.siblings.reports().iter().flat_map(|report| &report.leads).copied().collect(),
            stopping: self.shutdown.is_stopping(),
            unfit: !self.env.facts.may_lead(),
            metadata: self.env.facts.metadata.index(),
            watermark: self.tentative.own_watermark(),
            newest_protocol: offered_version(&self.env.facts),
        };
        let peers: Vec<NodeId> = self.env.outputs.outbox.reachable().collect();
        let watermarks = self.siblings.closed_everywhere(&self.env.facts);
        if !watermarks.is_empty() {
            self.with_tentative(|tentative, ctx| {
                tentative.folded(ctx, ctx.outbox.me(), watermarks.clone());
            });
        }
        for node in peers {
            let reading = self.env.facts.time.reading_for(node, self.env.facts.now.mono);
            self.env.outputs.outbox.send(node, Message::Announce(Announce { reading, ..announce.clone() }));
            if !watermarks.is_empty() {
                self.env.outputs.outbox.send(node, Message::Watermark { watermarks: watermarks.clone() });
            }
        }
    }

    /// Checks disk health. Called once per tick.
    fn check_disk(&mut self) {
        let env = &mut self.env;
        if env.facts.layout.is_first() && env.with_disk_health(DiskHealth::tick) {
            self.timers.announce_soon();
        }
        // As long as another node can lead, it can accept the writes that this one cannot.
        self.coordinator
            .follow_disks(env.facts.disk_health.is_out() && env.facts.peers.eligible().is_empty());
    }
}
