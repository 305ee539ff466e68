//! The core: the deterministic state machine of one worker. `io` has its contract with the driver.
//!
//! The core dispatches each input and sequences the flush. Its components do the work: the
//! `coordinator` (clients), the `group`s (consensus and state), the `sequencer` (cross-shard
//! requests), `tentative` writes, `eviction` and the `mesh`. For each call the core passes a
//! component the state that it may use (`contexts`). No component sees the core, whose fields are
//! private to this module.
//!
//! * `disk`: WAL batches, snapshot files, startup, backup and restore.
//! * `members`: cluster metadata, adding and removing replicas, forced recovery.
//! * `network`: messages from peers and other workers, announcements, relaying.
//! * `inspect`: status and statistics. `invariants`: checks for the simulator and tests.
//! * `direct_reads`, `sibling_reads`, `prefetch`: the fast path for reads, and CPU cache
//!   prefetching.
//! * `compaction`: returning freed memory. `log_retention`: the entries kept for followers.
//! * `subscribers`, `changed_keys`: Pub/Sub and client-side cache invalidation.
//!
//! A flush takes these steps, in order:
//!
//! 1. `recheck_lease`: each leader checks the replies that it read under its lease against the new
//!    clock reading. Then `serve_queued_requests` serves the reads that need not wait
//!    (`direct_reads`).
//! 2. `timers`: request deadlines, ticks and announcements that are due.
//! 3. `settle`: rounds until there is no more progress. In each, the coordinator sends request
//!    parts, and the core handles loopback messages, pumps the dirty groups and collects replies.
//!    Bulk data comes last (`network::bulk`). Then the node's cut advances (`stable`).
//! 4. `broadcast_commit`: leaders send the commit index to their followers, if nothing in flight
//!    would carry it.
//! 5. `seal`: the core closes one WAL batch for all groups, if none is in flight and the group
//!    commit delay is over (`batching`). During the fsync, the core steps the next inputs.
//! 6. `Outbox::flush`: the outbox builds one frame for each peer, or several if it is large.
//! 7. `free_some`: the core frees part of the deleted data.
//! 8. `send_worker_batches`: one batch of messages for each sibling.

mod changed_keys;
pub mod compaction;
mod contexts;
mod direct_reads;
pub mod disk;
pub mod inspect;
mod invariants;
pub mod limits;
mod log_retention;
mod members;
mod migration;
mod network;
mod partitions;
mod precedents;
mod prefetch;
mod sibling_reads;
mod sleeping;
mod subscribers;
mod timers;

use crate::disk::batching::Batching;
use crate::disk::jobs::Purpose;
use crate::disk::point_in_time::PointInTimeLeases;
use crate::disk::sealing::Handovers;
use crate::members::membership::ReplicaChanges;
use crate::network::batch_messages::DelayedOutcomes;
use crate::network::bulk::BulkTurns;
use crate::network::busy::BusyReports;
use crate::network::early_messages::EarlyMessages;
use crate::network::worker_messages::{CoreState, HeldFrames};
use crate::sibling_reads::SiblingReads;
use coordinator::Coordinator;
use group::eviction::Eviction;
use group::leader_reads::{LeaseTerms, PendingRead};
use group::leader_regions::LeaderRegions;
use group::leadership::Leadership;
use group::quotas::Quotas;
use group::rebuild::RebuildingReplicas;
use group::snapshot_transfer::{Claims, SnapshotTransfers, Turns};
use group::snapshots::Snapshots;
use group::state_digests::Digests;
use group::watch_source::Sources;
use group::{Group, Logged};
use instruments::Planted;
use maps::{GroupMap, GroupSet};
use metadata::routing::Routing;
use metadata::state::MetadataState;
use proto::command::Request;
use proto::conflict_record::ConflictRecord;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoreId, GroupId, LogIndex, NodeId, RequestId};
use proto::key_events::KeyEvents;
use proto::peer::Message;
use proto::script::Interpreter;
use proto::subscribers::ToSubscribers;
use proto::time::{Mono, Now};
use sequencer::Sequencer;
use sequencer::answering::Answering;
use sequencer::lending::Lender;
use shard::StateMachine;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::data_dir::DataDirState;
use storage::disk::{JobId, Lane};
use storage::state::LazyFree;
use weak::stable::StableReads;
use weak::tentative::Tentative;
use worker::batch_stats::BatchStats;
use worker::changed_keys::ChangedKeys;
use worker::clock::Clock;
use worker::cluster_time::ClusterTime;
use worker::config::Config;
use worker::disk_health::DiskHealth;
use worker::event::Event;
use worker::io::{Input, Output};
use worker::memory::Memory;
use worker::mesh::Mesh;
use worker::outbox::Outbox;
use worker::peers::Peers;
use worker::shared_log::SharedLog;
use worker::siblings::Layout;
use worker::siblings::messages::WorkerMessage;
use worker::siblings::shared_counts::SharedCounts;
use worker::sleep::Sleep;
use worker::slowness::{Detector, Tally};
use worker::subscriber_counts::{CountExchange, SubscriberCounts};
use worker::subscriptions::Subscriptions;

/// The number of elements that one flush may visit for large reads. The last read may exceed it.
const EFFORT_PER_FLUSH: usize = 16_384;
/// The flush interval while deleted data remains to be freed.
const FREE_INTERVAL: Duration = Duration::from_millis(1);

/// The deterministic state machine of one worker.
pub struct Core {
    config: Config,
    me: NodeId,
    layout: Layout,
    /// All workers of the node.
    cores: Vec<CoreState>,
    handovers: Handovers,
    held_frames: HeldFrames,
    /// Keys that expired while replicas that have since been removed were leaders.
    earlier_expired_keys: u64,
    /// The same for superseded writes.
    earlier_superseded_writes: u64,
    /// The monotonic clock and cluster time (`cluster_time`), which may differ from the local wall
    /// clock.
    now: Now,
    time: ClusterTime,
    /// The monotonic clock at the last input. Only a planted bug uses it.
    stepped_at: Mono,
    clock: Clock,
    log: SharedLog,
    lease: LeaseTerms,
    groups: GroupMap<Group>,
    /// The number and setup phase of this node's data directory.
    data_dir: DataDirState,
    /// The replicas that have lost their state. Their groups are not among `groups`.
    rebuilding: RebuildingReplicas,
    damaged: disk::damage::DamagedSnapshots,
    rebuilding_peers: members::rebuilding_voters::RebuildingPeers,
    digests: Digests,
    replica_changes: ReplicaChanges,
    point_in_time_leases: PointInTimeLeases,
    /// How often a leader has referred to entries that a local replica acknowledged but does not
    /// have.
    proofs_of_loss: u32,
    dirty: GroupSet,
    /// Groups that have served reads under their lease since the last clock reading.
    leased: GroupSet,
    unsealed: GroupSet,
    /// Those of `unsealed` with entries that a client or a leader waits for.
    awaited: GroupSet,
    /// Groups whose leader here has not sent its followers the newest commit index.
    commit_unsent: GroupSet,
    /// Groups with large reads that are left for the next flush.
    postponed: GroupSet,
    /// How many more elements this flush may visit for large reads.
    effort: usize,
    batching: Batching,
    busy: BusyReports,
    bulk: BulkTurns,
    outbox: Outbox,
    /// Requests since the last flush, from the first read on.
    arrived: Vec<(ConnectionId, RequestId, Request)>,
    /// The linearizable reads that other coordinators have sent since the last flush.
    forwarded_reads: Vec<(GroupId, PendingRead)>,
    sibling_reads: SiblingReads,
    coordinator: Coordinator,
    sequencer: Sequencer,
    batch_stats: BatchStats,
    lender: Lender,
    answering: Answering,
    delayed_outcomes: DelayedOutcomes,
    early_messages: EarlyMessages,
    tentative: Tentative,
    stable: StableReads,
    scripts: Option<Box<dyn Interpreter>>,
    subscriptions: Subscriptions,
    subscriber_counts: SubscriberCounts,
    shared_counts: SharedCounts,
    count_exchange: CountExchange,
    changed: ChangedKeys,
    watch_sources: Sources,
    mesh: Mesh,
    peers: Peers,
    sleep: Sleep,
    /// The newest time and metadata as of the last tick.
    news_at_tick: (Timestamp, LogIndex),
    /// When an announcement must visit the groups although the worker rests.
    next_review: Mono,
    sent_view: network::node_view::SentView,
    slow_peers: Detector,
    slow_nodes: Tally,
    leadership: Leadership,
    leader_regions: LeaderRegions,
    routing: Routing,
    /// This node's copy of the cluster metadata, and the log index to which it corresponds.
    metadata: MetadataState,
    /// The cluster's keyspace notification setting.
    key_events: KeyEvents,
    migration: proto::migration::Stage,
    metadata_index: LogIndex,
    snapshots: Snapshots,
    transfers: SnapshotTransfers,
    snapshot_claims: Claims,
    /// Only the first worker uses it.
    snapshot_turns: Turns,
    jobs: BTreeMap<JobId, Purpose>,
    last_job: u64,
    next_tick: Mono,
    next_announce: Mono,
    announce_soon: bool,
    memory: Memory,
    memory_reports: network::memory_reports::MemoryReports,
    eviction: Eviction,
    quotas: Quotas,
    /// Records for the conflict file that are not yet in an output.
    conflict_records: Vec<ConflictRecord>,
    /// Deleted data of groups, snapshots and transfers that is not freed yet.
    remains: LazyFree,
    disk_health: DiskHealth,
    stopping: Option<Mono>,
    leaderless_since: Option<Mono>,
    stopped: bool,
    fatal: bool,
    events: Vec<Event>,
    out: Vec<Output>,
}

impl Core {
    /// Handles one input. Runs to completion and never blocks.
    pub fn step(&mut self, now: Now, input: Input) {
        self.set_now(now);
        self.stepped_at = now.mono;
        match input {
            Input::Tick => {}
            Input::Request { connection, request, body } => self.request(connection, request, body),
            Input::ConnectionClosed { connection } => {
                self.forward_queued_requests();
                self.release_behind(connection);
                self.coordinator.close(connection);
                self.unsubscribe_all(connection);
            }
            Input::Unblock { connection, with_error } => {
                self.forward_queued_requests();
                self.coordinator.unblock(connection, with_error, now.mono);
            }
            Input::StopWaiting { connection } => {
                self.forward_queued_requests();
                let is_held_back = self.sibling_reads.stop_waiting(connection);
                self.coordinator.stop_waiting(connection, is_held_back, now.mono);
            }
            Input::Subscribe { connection, subscription, is_on } => {
                self.subscribe(connection, subscription, is_on);
            }
            Input::PublishHere(publication) => {
                self.subscriptions.deliver(&publication, true, &mut self.outbox, &mut self.out);
            }
            Input::Frame { from, bytes } => self.frame(from, &bytes),
            Input::LinkUp { node } => self.link_up(node),
            Input::LinkDown { node } => self.link_down(node),
            Input::Busy(busy) => self.busy(busy),
            Input::DiskDone { job, result } => self.disk_done(job, result),
            Input::DiskSpace { free_bytes } => self.disk_health.report(free_bytes),
            Input::WorkerBatch(batch) => self.receive_worker_batch(now, batch),
            Input::Change { .. } | Input::RecoverMetadata { .. } if !self.layout.is_first() => {
                self.pass_on(CoreId::FIRST, input)
            }
            Input::Change { change } => self.request_change(&change),
            Input::FollowChanges { is_on } => {
                self.outbox.post_to_all(|| WorkerMessage::Follows(is_on));
                self.follow_changes(self.layout.me, is_on);
            }
            Input::AwaitChanges { group, up_to } => self.await_changes(group, up_to),
            Input::Admin { to, message } => self.send_admin(to, message),
            Input::RecoverMetadata { lost } => self.recover_metadata(&lost),
            Input::KeepPointInTime { at } => {
                self.outbox.post_to_all(|| WorkerMessage::KeepPointInTime(at));
                self.keep_point_in_time(at);
            }
            Input::ReleasePointInTime { at } => {
                self.outbox.post_to_all(|| WorkerMessage::ReleasePointInTime(at));
                self.release_point_in_time(at);
            }
            Input::Stop => {
                if self.layout.is_first() {
                    self.outbox.post_to_all(|| WorkerMessage::Input(Box::new(Input::Stop)));
                }
                self.stopping.get_or_insert(now.mono);
                self.announce_soon = true;
            }
        }
    }

    /// Sets the interpreter with which this node runs scripts.
    pub fn run_scripts_with(&mut self, interpreter: Box<dyn Interpreter>) {
        self.scripts = Some(interpreter);
    }

    /// Processes everything that follows from the inputs since the last flush, and returns the
    /// outputs.
    pub fn flush(&mut self, now: Now) -> Vec<Output> {
        self.set_now(now);
        if !self.fatal {
            // This comes first, before anything else can end a lease that held at `now`.
            let leased = std::mem::take(&mut self.leased);
            // A flush that only rechecks leases gets no new budget for large reads, so that other
            // inputs run first.
            if leased.is_empty() {
                self.effort = EFFORT_PER_FLUSH;
                for id in &mut self.postponed {
                    self.groups.get_mut(&id).into_iter().for_each(|group| group.replica().resume_applying());
                    self.dirty.insert(id);
                }
            }
            for id in leased {
                self.with_group(id, |group, ctx| group.recheck_lease(ctx));
                if self.groups.get(&id).is_some_and(|group| !group.leader_state.reads.is_empty()) {
                    self.dirty.insert(id);
                }
            }
            self.credit_busy_time();
            self.enforce_users();
            self.report_subscribers();
            self.serve_queued_requests();
            self.timers();
            self.settle();
            if self.eviction.is_on() && self.with_eviction(Eviction::advance) {
                self.settle();
            }
            if self.stable.has_work() {
                self.advance_cut();
            }
            if self.memory.nodes.is_active() {
                self.follow_node_limits();
            }
            if !self.commit_unsent.is_empty() && self.is_idle() {
                self.broadcast_commit();
            }
            self.report_changes();
            self.seal();
            self.outbox.flush(now, &mut self.out);
            self.free_some();
        }
        self.emit_conflict_records();
        self.out.extend(self.events.drain(..).map(Output::Event));
        if !self.layout.is_alone() {
            self.send_worker_batches();
        }
        std::mem::take(&mut self.out)
    }

    /// The latest moment at which the core needs an `Input::Tick`.
    pub fn next_deadline(&self) -> Mono {
        if self.needs_lease_recheck() || !self.postponed.is_empty() || !self.forwarded_reads.is_empty() {
            return self.now.mono;
        }
        let next = self.next_tick.min(self.next_announce);
        let next = if self.remains.is_empty() { next } else { next.min(self.now.mono + FREE_INTERVAL) };
        let others = [
            self.coordinator.next_deadline(),
            self.sequencer.next_deadline(),
            self.delayed_outcomes.due,
            self.eviction.next_deadline(),
        ];
        let next = others.into_iter().flatten().fold(next, Mono::min);
        if self.log.has_queued() && !self.is_syncing() && !self.awaits_segment() {
            next.min(self.batching.deadline(self.waiters()))
        } else {
            next
        }
    }

    /// Whether replies wait for a new clock reading. The driver then flushes again immediately.
    pub fn needs_lease_recheck(&self) -> bool {
        !self.leased.is_empty() && !self.fatal
    }

    fn set_now(&mut self, now: Now) {
        assert!(now.mono >= self.now.mono, "the monotonic clock went back");
        let adjusted = self.time.adjust(now, self.clock.newest());
        self.clock.set_wall_guessed(!self.time.is_known_for_logs());
        self.now = if self.config.planted.is(Planted::TimeByOwnClock) { now } else { adjusted };
        self.coordinator.now = self.now;
    }

    /// Repeats until no component makes progress.
    fn settle(&mut self) {
        loop {
            self.coordinator.newest_stamp = self.clock.newest_stamp();
            self.coordinator.send(self.now.mono, &self.routing, &mut self.outbox);
            let mut moved = false;
            while let Some(message) = self.outbox.next_loopback() {
                moved = true;
                self.message(self.coordinator.me, message);
            }
            if self.sequencer.is_active() {
                moved |= self.with_sequencer(Sequencer::advance);
            }
            self.prefetch_committed();
            self.sleep.stir(&self.dirty);
            for id in std::mem::take(&mut self.dirty) {
                moved = true;
                self.pump(id);
                if !self.watch_sources.is_empty() {
                    self.serve_pulls(id);
                }
                if self.tentative.is_busy_with(id) {
                    self.with_tentative(|tentative, ctx| {
                        tentative.tentative_applied(ctx, id);
                        tentative.serve_weak(ctx, id);
                    });
                }
            }
            self.begin_received_snapshots();
            moved |= self.coordinator.accept_ready_reads();
            moved |= self.coordinator.resume_connections(self.now.mono, &self.routing);
            moved |= self.coordinator.resume_blocked(self.now.mono, &self.routing);
            moved |= self.coordinator.follow_precedence(self.now.mono, &self.routing);
            for (connection, request, order) in self.coordinator.take_orders() {
                moved = true;
                self.broadcast_to_subscribers(order, Some((self.layout.me, connection, request)));
            }
            let answers = self.coordinator.take_replies(self.now.mono, &self.routing);
            self.out.reserve(answers.len());
            for answer in answers {
                moved = true;
                self.out.push(Output::Answer {
                    connection: answer.connection,
                    request: answer.request,
                    outcome: answer.outcome,
                    achieved: answer.achieved,
                });
            }
            if !moved && !self.early_messages.is_empty() {
                moved = self.handle_early_messages();
            }
            if !moved && self.coordinator.watching.is_active {
                moved = self.coordinator.advance_watches(self.now.mono, &self.routing, &mut self.outbox)
                    || self.outbox.has_loopback();
            }
            if !moved && self.tentative.has_unannounced_progress() {
                self.with_tentative(Tentative::announce_progress);
            } else if !moved {
                // A leader proposes its own tentative writes once they are sent.
                self.send_bulk();
                if self.dirty.is_empty() && !self.outbox.has_loopback() {
                    break;
                }
            }
        }
        self.lender.lend(&self.groups, &mut self.outbox);
        self.answering.answer(&self.groups, &self.config, &mut self.outbox);
        if self.layout.is_first()
            && let Some(ops) = self.log.owned_mut().maintenance()
        {
            self.job(Lane::Bulk, ops, Purpose::LogMaintenance);
        }
    }

    /// Advances the node's cut, and handles what that asks of the local leaders.
    fn advance_cut(&mut self) {
        if self.with_stable(StableReads::advance) {
            self.batching.hurry();
        }
        if self.outbox.has_loopback() || !self.dirty.is_empty() {
            self.settle();
        }
    }

    /// Whether nothing is in flight that would soon carry the commit index to the followers.
    fn is_idle(&self) -> bool {
        self.coordinator.is_idle()
            && !self.sequencer.is_active()
            && !self.is_syncing()
            && !self.log.has_queued()
            && !self.commit_unsent.clone().filter_map(|id| self.groups.get(&id)).any(Group::expects_outcome)
    }

    /// Leaders send their followers the commit index if no append has carried it
    /// (`docs/internals/consensus.md`, rule 6). This happens at the end of an idle flush and at
    /// each tick.
    fn broadcast_commit(&mut self) {
        for id in std::mem::take(&mut self.commit_unsent) {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            group.replica().broadcast_commit();
            self.pump(id);
        }
    }

    fn pump(&mut self, id: GroupId) {
        let Some(group) = self.groups.get(&id) else { return };
        // The replica's own view has already changed when the message was stepped.
        let led = group.has_noticed_leadership();
        let logged = self
            .with_group(id, |group, ctx| (group.pump(ctx), group.leader_state.reads.needs_lease_recheck()));
        let Some((logged, reads_by_lease)) = logged else { return };
        if reads_by_lease {
            self.leased.insert(id);
        }
        if logged != Logged::Nothing {
            self.unsealed.insert(id);
        }
        if logged == Logged::Urgent {
            self.batching.hurry();
        }
        if logged >= Logged::Awaited {
            self.awaited.insert(id);
        }
        self.dirty.extend(self.memory.next_turn());
        let group = self.groups.get_mut(&id).expect("just pumped");
        if let StateMachine::Shard(shard) = &mut group.machine {
            self.remains.absorb(shard.state.lazy_free());
        }
        let view = group.view();
        if std::mem::take(&mut group.postponed) {
            self.postponed.insert(id);
        }
        let has_results = !(group.published.is_empty()
            && group.steps.is_empty()
            && group.snapshots_wanted.is_empty()
            && group.hashed.is_empty());
        group.replica().take_lagging(|node| self.bulk.add_lagging(node, id));
        if group.replica_ref().commit_unsent() {
            self.commit_unsent.insert(id);
        }
        if view.leader.0 != 0 {
            self.learn_leader(id, view.term, view.leader.node());
        }
        if led != view.leads {
            self.announce_soon = true;
            if !view.leads {
                self.transfers.leadership_lost(id);
            }
        }
        if has_results {
            self.hand_over_results(id);
        }
        if id == GroupId::METADATA {
            self.refresh_metadata();
        }
    }

    /// Passes on what a group has produced for other parts of the node.
    fn hand_over_results(&mut self, id: GroupId) {
        let group = self.groups.get_mut(&id).expect("just pumped");
        let published = std::mem::take(&mut group.published);
        let steps = std::mem::take(&mut group.steps);
        let wanted = std::mem::take(&mut group.snapshots_wanted);
        let hashed = std::mem::take(&mut group.hashed);
        for (index, digest) in hashed {
            self.with_digests(|digests, ctx| digests.hashed(ctx, id, index, digest));
        }
        for (group, step) in steps {
            if let Some((_, leader)) = self.routing.group_leader(group) {
                self.outbox.send(leader, Message::TwoPhase { group, step });
            }
        }
        for publication in published {
            self.broadcast_to_subscribers(ToSubscribers::Publish(publication), None);
        }
        wanted.into_iter().for_each(|wanted| self.offer_snapshot(id, wanted));
    }

    /// Frees a part of the deleted data.
    fn free_some(&mut self) {
        self.remains.absorb(self.snapshots.lazy_free());
        self.remains.absorb(self.transfers.lazy_free());
        self.dirty.extend(self.memory.free_some(&mut self.remains));
    }
}
