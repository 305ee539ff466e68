//! The core: the deterministic state machine of one worker. `worker::io` has its contract with the
//! driver.
//!
//! The core dispatches each input, sequences the flush, and passes results from one component to
//! the next. Only this module sees all components. Logic that needs just one of them belongs to it.
//!
//! * `peer_messages`, `worker_messages`: dispatch of messages. `requests`: forwarded reads and
//!   writes.
//! * `links`, `bulk`, `busy`: routes, the turns of bulk data, and nodes that run a slow command.
//! * `ticks`: periodic work and announcements. `members`: new metadata, and the replicas that it
//!   adds or removes.
//! * `disk`: completed disk jobs. `startup`: assembles the core.
//! * `env`: the parts that several components use. `contexts`: what the larger components borrow.
//! * `accessors`, `status`: what the driver and the simulator call between turns.
//!
//! A flush takes these steps, in order:
//!
//! 1. `recheck_lease`: each leader checks the replies that it read under its lease against the new
//!    clock reading. Then `serve_queued_requests` serves the reads that need not wait
//!    (`direct_reads`), and `grant_leases` replies to followers (`local_reads`).
//! 2. `run_timers`: request deadlines, ticks and announcements that are due.
//! 3. `settle`: rounds until there is no more progress. In each, the coordinator sends request
//!    parts, and the core handles loopback messages, pumps the dirty groups and collects replies.
//!    Bulk data comes last (`bulk`). Then the node's cut advances (`stable`).
//! 4. `broadcast_commit`: leaders send the commit index to their followers, if nothing in flight
//!    would carry it. Followers then ask for their read leases.
//! 5. `seal`: the core closes one WAL batch for all groups, if none is in flight and the group
//!    commit delay is over (`batching`). During the fsync, the core steps the next inputs.
//! 6. `Outbox::flush`: the outbox builds one frame for each peer, or several if it is large.
//! 7. `free_some`: the core frees part of the deleted data.
//! 8. `send_worker_batches`: one batch of messages for each sibling.

mod accessors;
mod bulk;
mod busy;
mod contexts;
mod disk;
mod env;
mod links;
mod members;
mod peer_messages;
mod requests;
mod startup;
mod status;
mod ticks;
mod worker_messages;

pub use status::CoreFigures;

use crate::agenda::Agenda;
use crate::budgets::{Budgets, name_full_nodes, report_sizes};
use crate::client_times::ClientTimes;
use crate::core::bulk::BulkTurns;
use crate::core::busy::BusyReports;
use crate::core::env::Env;
use crate::direct_reads::DirectReads;
use crate::disk::jobs::Purpose;
use crate::disk::point_in_time::Backups;
use crate::disk::sealing::WalBatches;
use crate::lagging_bursts::Lag;
use crate::members::leaders::Leaders;
use crate::members::planner::{Planner, request_change};
use crate::members::readiness::Readiness;
use crate::members::replica_changes::ReplicaChanges;
use crate::members::revocations::Revocations;
use crate::mesh::Mesh;
use crate::participant::Participant;
use crate::prefetch::{prefetch_accesses, prefetch_burst, prefetch_committed};
use crate::pubsub::PubSub;
use crate::shutdown::Shutdown;
use crate::siblings::Siblings;
use crate::timers::Timers;
use crate::tracking::Tracking;
use crate::transfers::Transfers;
use crate::watches::serve_pulls;
use coordinator::Coordinator;
use group::eviction::Eviction;
use group::snapshots::Snapshots;
use group::watch_source::Sources;
use group::{Group, PumpResults};
use instruments::Planted;
use proto::ids::{ConnectionId, CoreId, GroupId, RequestId};
use proto::peer::Message;
use proto::peer::subscribers::ToSubscribers;
use proto::request::command::Request;
use proto::request::level::Level;
use proto::request::script::Interpreter;
use proto::time::{Mono, Now};
use sequencer::Sequencer;
use shard::StateMachine;
use std::time::Duration;
use storage::disk::Lane;
use storage::state::KeyPlace;
use weak::{StableReads, Tentative};
use worker::io::{Input, Output};
use worker::memory::LimitSource;
use worker::siblings::{DirectReadResult, WorkerMessage};

/// The flush interval while deleted data remains to be freed.
const FREE_INTERVAL: Duration = Duration::from_millis(1);

/// The deterministic state machine of one worker.
pub struct Core {
    env: Env,

    // Requests.
    coordinator: Coordinator,
    reads: DirectReads,
    tentative: Tentative,
    stable: StableReads,
    sequencer: Sequencer,
    participant: Participant,
    scripts: Option<Box<dyn Interpreter>>,

    // Notifications.
    pubsub: PubSub,
    tracking: Tracking,
    watch_sources: Sources,

    // Memory and disk.
    eviction: Eviction,
    budgets: Budgets,
    wal: WalBatches,
    snapshots: Snapshots,
    transfers: Transfers,
    backups: Backups,

    // Other nodes and workers.
    mesh: Mesh,
    bulk: BulkTurns,
    busy: BusyReports,
    siblings: Siblings,

    // Membership.
    planner: Planner,
    replica_changes: ReplicaChanges,
    leaders: Leaders,
    readiness: Readiness,
    revocations: Revocations,

    // What the worker does next.
    agenda: Agenda,
    timers: Timers,
    shutdown: Shutdown,
}

impl Core {
    /// Handles one input. Runs to completion and never blocks.
    pub fn step(&mut self, now: Now, input: Input) {
        self.set_now(now);
        self.env.facts.stepped_at = now.mono;
        let env = &mut self.env;
        match input {
            Input::Tick => {}
            Input::Request { connection, request, body } => self.request(connection, request, body),
            Input::ConnectionClosed { connection } => {
                self.reads.forward_queued_requests(&env.facts, &mut self.coordinator);
                self.coordinator.close(connection);
                env.outputs.client_times.close(connection);
                self.pubsub.unsubscribe_all(&env.facts, &mut env.outputs.outbox, connection);
            }
            Input::Unblock { connection, with_error } => {
                self.reads.forward_queued_requests(&env.facts, &mut self.coordinator);
                self.coordinator.unblock(connection, with_error);
            }
            Input::StopWaiting { connection } => {
                self.reads.forward_queued_requests(&env.facts, &mut self.coordinator);
                self.coordinator.stop_waiting(connection);
            }
            Input::Subscribe { connection, subscription, is_on } => {
                self.pubsub.subscribe(&env.facts, &mut env.outputs.outbox, connection, subscription, is_on);
            }
            Input::PublishHere(publication) => self.pubsub.deliver(&mut env.outputs, &publication, true),
            Input::Frame { from, bytes } => self.frame(from, &bytes),
            Input::LinkUp { node } => self.link_up(node),
            Input::LinkDown { node } => self.link_down(node),
            Input::Busy(busy) => self.busy(busy),
            Input::DiskDone { job, result } => self.disk_done(job, result),
            Input::DiskSpace { free_bytes } => env.facts.disk_health.report(free_bytes),
            Input::CpuWait { span } => env.health.cpu_waited(span, now.mono),
            Input::ClockMayStop { may_stop } => {
                env.outputs.outbox.pass_to_siblings(|| Input::ClockMayStop { may_stop });
                env.facts.clock_may_stop = may_stop;
                // A leader gives up its lease when it is pumped.
                env.replicas.dirty.extend(env.replicas.groups.keys().copied());
            }
            Input::ReplyRoom { bytes } => self.report_reply_room(bytes),
            Input::WorkerBatch(batch) => self.receive_worker_batch(now, batch),
            Input::Change { .. } | Input::RecoverMetadata { .. } if !env.facts.layout.is_first() => {
                env.outputs.outbox.pass_on(CoreId::FIRST, input)
            }
            Input::Change { change } => request_change(&env.facts, &mut env.outputs.outbox, &change),
            Input::FollowChanges { is_on } => {
                env.outputs.outbox.post_to_all(|| WorkerMessage::Follows(is_on));
                self.coordinator.report_commits(is_on);
                self.tracking.follow_changes(
                    &env.facts,
                    &env.replicas,
                    &mut env.outputs.outbox,
                    env.facts.layout.me,
                    is_on,
                );
            }
            Input::AwaitChanges { group, up_to } => {
                self.tracking.await_changes(&env.facts, &mut env.outputs.outbox, group, up_to)
            }
            Input::Admin { to, message } => self.send_admin(to, message),
            Input::RecoverMetadata { lost } => self.recover_metadata(&lost),
            Input::KeepPointInTime { at } => {
                env.outputs.outbox.post_to_all(|| WorkerMessage::KeepPointInTime(at));
                self.backups.keep(&env.facts, &mut env.replicas, &mut env.remains, at);
            }
            Input::Archive(order) => {
                env.outputs.outbox.post_to_all(|| WorkerMessage::Archive(order.clone()));
                self.backups.archive(
                    &env.facts,
                    &mut env.replicas,
                    &mut env.archive,
                    &mut env.remains,
                    &mut env.outputs.outbox,
                    *order,
                );
            }
            Input::ReleasePointInTime { at } => {
                env.outputs.outbox.post_to_all(|| WorkerMessage::ReleasePointInTime(at));
                self.backups.release(&mut env.replicas, &mut env.remains, at);
            }
            Input::Stop => {
                env.outputs.outbox.pass_to_siblings(|| Input::Stop);
                self.shutdown.begin_stop(now.mono);
                self.timers.announce_soon();
            }
        }
    }

    /// Sets the interpreter with which this node runs scripts.
    pub fn run_scripts_with(&mut self, interpreter: Box<dyn Interpreter>) {
        self.scripts = Some(interpreter);
    }

    /// Lets the frontend serve bursts of reads with [`Core::read_in_burst`]. Returns false if it
    /// cannot.
    ///
    /// The driver must have read `now` after those requests had arrived, and after it had stepped
    /// the messages of other workers. The next flush follows with the same `now`. Until then, the
    /// core may be stepped only with what those clients have sent.
    pub fn open_reads(&mut self, now: Now) -> bool {
        self.set_now(now);
        if !self.shutdown.is_aborted() {
            self.revocations.enforce_users(
                &self.env.facts,
                &mut self.env.outputs.outbox,
                &mut self.coordinator,
            );
            self.with_reads(DirectReads::open);
        }
        self.reads.are_open()
    }

    /// Prefetches the keys of a burst whose reads are probably at this level.
    pub fn prefetch_burst(&self, level: Level, places: &[KeyPlace]) {
        let routing = &self.env.facts.routing;
        let groups = &self.env.replicas.groups;
        if self.eviction.is_on() {
            prefetch_accesses(routing, groups, places);
        }
        prefetch_burst(routing, groups, self.env.local_reads.leased(), level, places);
    }

    /// Requests the entries for which a burst of sequential reads of these keys should wait, if
    /// any.
    pub fn ask_for_time(&mut self, connection: ConnectionId, places: &[KeyPlace]) -> Option<Lag> {
        self.with_reads(|_, ctx| Lag::ask(ctx, connection, places))
    }

    /// Whether those entries are applied.
    pub fn has_overcome(&self, lag: &mut Lag) -> bool {
        lag.has_ended(&self.env.replicas.groups)
    }

    /// Serves a read from this worker's replica, if it need not wait. The caller times it.
    /// Otherwise the caller submits it like any request, with the ID `next`.
    #[inline]
    pub fn read_in_burst(
        &mut self,
        connection: ConnectionId,
        next: RequestId,
        body: &Request,
    ) -> Option<DirectReadResult> {
        self.note_level(connection, body);
        if ClientTimes::converts(&self.env.facts, &body.command) {
            return None;
        }
        let found = self.with_reads(|reads, ctx| reads.read_in_burst(ctx, connection, next, body))?;
        self.record_use(body);
        Some(found)
    }

    /// Processes everything that follows from the inputs since the last flush, and returns the
    /// outputs.
    pub fn flush(&mut self, now: Now) -> Vec<Output> {
        self.set_now(now);
        if !self.shutdown.is_aborted() {
            // This comes first, before anything else can end a lease that held at `now`.
            for id in self.agenda.begin_flush(&mut self.env.replicas) {
                self.with_group(id, |group, ctx| group.recheck_lease(ctx));
                if self.env.replicas.groups.get(&id).is_some_and(|group| !group.leader_reads().is_empty()) {
                    self.env.replicas.dirty.insert(id);
                }
            }
            self.credit_busy_time();
            self.revocations.enforce_users(
                &self.env.facts,
                &mut self.env.outputs.outbox,
                &mut self.coordinator,
            );
            self.pubsub.report_subscribers(&self.env.facts, &mut self.env.outputs.outbox);
            self.with_reads(DirectReads::serve_queued_requests);
            self.grant_leases();
            self.run_timers();
            self.settle();
            if self.eviction.is_on() && self.with_eviction(Eviction::advance) {
                self.settle();
            }
            if self.stable.has_work() {
                self.advance_cut();
            }
            if self.env.memory.nodes().is_active() || self.memory_limit_source() == LimitSource::Default {
                self.follow_node_limits();
            }
            if self.agenda.has_commit_unsent() && self.is_idle() {
                self.broadcast_commit();
            }
            self.env.local_reads.ask(&self.env.facts, &mut self.env.replicas, &mut self.env.outputs.outbox);
            self.tracking.report_changes(&self.env.facts, &mut self.env.outputs);
            if self.wal.seal(
                &self.env.facts,
                &mut self.env.replicas,
                &mut self.env.log,
                &mut self.env.outputs,
                &mut self.tentative,
                &mut self.snapshots,
            ) {
                if self.env.facts.layout.is_first() {
                    self.env.facts.disk_health.sync_begins(self.env.facts.now.mono);
                }
                self.timers.rouse();
            }
            self.env.outputs.outbox.flush(now, &mut self.env.outputs.out);
            self.free_some();
        }
        let env = &mut self.env;
        env.outputs.client_times.finish(&env.facts, &mut env.outputs.out);
        env.outputs.jobs.emit_conflict_records(&mut env.outputs.out);
        env.outputs.out.extend(env.outputs.events.drain(..).map(Output::Event));
        if !env.facts.layout.is_alone() {
            self.siblings.send_worker_batches(
                &env.facts,
                &env.clock,
                &mut env.memory,
                &mut env.outputs,
                &mut self.coordinator,
                &mut self.tentative,
            );
        }
        std::mem::take(&mut env.outputs.out)
    }

    /// The latest moment at which the core needs an `Input::Tick`.
    pub fn next_deadline(&self) -> Mono {
        let env = &self.env;
        if self.needs_lease_recheck()
            || self.agenda.has_postponed()
            || self.reads.has_forwarded()
            || self.has_room_for_waiting()
        {
            return env.facts.now.mono;
        }
        let next = self.timers.next_deadline();
        let next = if env.remains.is_empty() { next } else { next.min(env.facts.now.mono + FREE_INTERVAL) };
        let others = [
            self.coordinator.next_deadline(),
            self.sequencer.next_deadline(),
            self.participant.next_deadline(),
            self.eviction.next_deadline(),
            env.local_reads.next_deadline(env.facts.now.mono),
            self.wal.next_deadline(&env.facts, &env.log, &self.tentative),
        ];
        others.into_iter().flatten().fold(next, Mono::min)
    }

    /// Whether replies wait for a new clock reading. The driver then flushes again immediately.
    pub fn needs_lease_recheck(&self) -> bool {
        self.agenda.has_leased() && !self.shutdown.is_aborted()
    }

    fn set_now(&mut self, now: Now) {
        let env = &mut self.env;
        assert!(now.mono >= env.facts.now.mono, "the monotonic clock went back");
        let adjusted = env.facts.time.adjust(now, env.clock.newest());
        env.clock.set_wall_guessed(!env.facts.time.is_known_for_logs());
        env.facts.now = if env.facts.config.planted.is(Planted::TimeByOwnClock) { now } else { adjusted };
        self.coordinator.set_now(env.facts.now);
    }

    /// Repeats until no component makes progress.
    fn settle(&mut self) {
        loop {
            self.coordinator.send(
                self.env.clock.newest_stamp(),
                &self.env.facts.routing,
                &mut self.env.outputs.outbox,
            );
            let mut moved = false;
            while let Some(message) = self.env.outputs.outbox.next_loopback() {
                moved = true;
                self.message(self.env.outputs.outbox.coordinator(), message);
            }
            if self.sequencer.is_active() {
                moved |= self.with_sequencer(Sequencer::advance);
            }
            if !self.env.replicas.dirty.is_empty() {
                moved = true;
                self.pump_dirty();
            }
            self.begin_received_snapshots();
            self.tentative.report_numbered(|id, session| self.coordinator.causal_write_numbered(id, session));
            moved |= self.coordinator.resume(&self.env.facts.routing);
            for (connection, request, order) in self.coordinator.take_orders() {
                moved = true;
                let requester = Some((self.env.facts.layout.me, connection, request));
                self.pubsub.broadcast(
                    &self.env.facts,
                    &mut self.env.outputs,
                    &mut self.coordinator,
                    order,
                    requester,
                );
            }
            let answers = self.coordinator.take_replies(&self.env.facts.routing);
            self.env.outputs.out.reserve(answers.len());
            for answer in answers {
                moved = true;
                self.env.outputs.out.push(Output::Answer {
                    connection: answer.connection,
                    request: answer.request,
                    outcome: answer.outcome,
                    achieved: answer.achieved,
                });
            }
            if !moved && self.participant.has_early_messages() {
                moved = self.handle_early_messages();
            }
            if !moved && self.coordinator.has_watches() {
                moved =
                    self.coordinator.advance_watches(&self.env.facts.routing, &mut self.env.outputs.outbox)
                        || self.env.outputs.outbox.has_loopback();
            }
            if !moved && self.tentative.has_unannounced_progress() {
                self.with_tentative(Tentative::announce_progress);
            } else if !moved {
                // A leader proposes its own tentative writes once they are sent.
                self.send_bulk();
                if self.env.replicas.dirty.is_empty() && !self.env.outputs.outbox.has_loopback() {
                    break;
                }
            }
        }
        self.participant.answer_waiting(&self.env.facts, &self.env.replicas, &mut self.env.outputs.outbox);
        if self.env.facts.layout.is_first()
            && let Some(ops) = self.env.log.owned_mut().maintenance()
        {
            self.env.outputs.job(Lane::Bulk, ops, Purpose::LogMaintenance);
        }
    }

    /// Pumps each dirty group once, and serves the watches and weak requests that wait at it.
    fn pump_dirty(&mut self) {
        self.timers.mark_active(&self.env.replicas.dirty);
        let mut dirty = std::mem::take(&mut self.env.replicas.dirty);
        // The number of further groups whose keys are prefetched.
        let mut prefetched = 0;
        while let Some(id) = dirty.next() {
            if prefetched == 0 {
                prefetched =
                    prefetch_committed(&self.env.replicas.groups, [id].into_iter().chain(dirty.clone()));
            }
            prefetched -= 1;
            self.pump(id);
            if !self.watch_sources.is_empty() {
                serve_pulls(
                    &self.env.facts,
                    &mut self.env.replicas,
                    &mut self.env.clock,
                    &self.env.memory,
                    &mut self.env.outputs.outbox,
                    &mut self.watch_sources,
                    id,
                );
            }
            if self.tentative.is_busy_with(id) {
                self.with_tentative(|tentative, ctx| {
                    tentative.tentative_applied(ctx, id);
                    tentative.serve_weak(ctx, id);
                });
            }
        }
    }

    /// Advances the node's cut, and handles what that asks of the local leaders.
    fn advance_cut(&mut self) {
        if self.with_stable(StableReads::advance) {
            self.wal.hurry();
        }
        if self.env.outputs.outbox.has_loopback() || !self.env.replicas.dirty.is_empty() {
            self.settle();
        }
    }

    /// Whether nothing is in flight that would soon carry the commit index to the followers.
    fn is_idle(&self) -> bool {
        self.coordinator.is_idle()
            && !self.sequencer.is_active()
            && !self.wal.is_syncing(&self.env.log)
            && !self.env.log.has_queued()
            && !self.agenda.expects_outcome(&self.env.replicas)
    }

    /// Leaders send their followers the commit index if no append has carried it
    /// (`docs/internals/consensus.md`, rule 6). This happens at the end of an idle flush and at
    /// each tick.
    fn broadcast_commit(&mut self) {
        for id in self.agenda.take_commit_unsent() {
            let Some(group) = self.env.replicas.groups.get_mut(&id) else { continue };
            group.replica().broadcast_commit();
            self.pump(id);
        }
    }

    fn pump(&mut self, id: GroupId) {
        let Some(group) = self.env.replicas.groups.get(&id) else { return };
        // The replica's own view has already changed when the message was stepped.
        let led = group.has_noticed_leadership();
        let Some(logged) = self.with_group(id, Group::pump) else { return };
        self.env.work.pumps += 1;
        self.wal.note_logged(id, logged);
        if logged.has_records {
            self.env.local_reads.note_logged(id, self.env.facts.now.mono);
        }
        self.env.replicas.dirty.extend(self.env.memory.next_turn());
        let group = self.env.replicas.groups.get_mut(&id).expect("just pumped");
        if let StateMachine::Shard(shard) = group.machine_mut() {
            self.env.remains.absorb(shard.lazy_free());
        }
        let view = group.view();
        let results = group.take_results();
        group.replica().take_lagging(|node| self.bulk.add_lagging(node, id));
        self.agenda.note_pumped(id, group);
        if view.leader.0 != 0 {
            self.learn_leader(id, view.term, view.leader.node());
        }
        if led != view.leads {
            self.timers.announce_soon();
            if !view.leads {
                self.transfers.leadership_lost(id);
            }
        }
        if let Some(results) = results {
            self.hand_over_results(id, results);
        }
        if id == GroupId::METADATA {
            self.refresh_metadata();
        }
    }

    /// Passes on what a group has produced for other parts of the node.
    fn hand_over_results(&mut self, id: GroupId, results: PumpResults) {
        let env = &mut self.env;
        let PumpResults { snapshots_wanted, hashed, published, steps } = results;
        for (index, digest) in hashed {
            self.replica_changes.with_digests(&env.facts, &env.replicas, &mut env.outputs, |digests, ctx| {
                digests.hashed(ctx, id, index, digest)
            });
        }
        for (group, step) in steps {
            env.outputs.outbox.send_to_leader(&env.facts.routing, group, Message::TwoPhase { group, step });
        }
        for publication in published {
            self.pubsub.broadcast(
                &env.facts,
                &mut env.outputs,
                &mut self.coordinator,
                ToSubscribers::Publish(publication),
                None,
            );
        }
        for wanted in snapshots_wanted {
            self.transfers.offer_snapshot(&env.facts, &mut env.replicas, &mut env.outputs, id, wanted);
        }
    }

    /// Frees a part of the deleted data.
    fn free_some(&mut self) {
        let env = &mut self.env;
        env.remains.absorb(self.snapshots.lazy_free());
        env.remains.absorb(self.transfers.lazy_free());
        env.replicas.dirty.extend(env.memory.free_some(&mut env.remains));
    }

    /// Handles a client's request.
    fn request(&mut self, connection: ConnectionId, request: RequestId, mut body: Request) {
        self.env.outputs.client_times.accept(&self.env.facts, connection, request, &mut body.command);
        self.record_use(&body);
        self.note_level(connection, &body);
        if self.reads.are_open() {
            self.with_reads(|reads, ctx| reads.serve(ctx, connection, request, body));
        } else {
            self.reads.accept(&self.env.facts, &mut self.coordinator, connection, request, body);
        }
    }

    /// Records the use of a request's keys, for the order of eviction.
    #[inline]
    fn record_use(&mut self, body: &Request) {
        if self.eviction.is_on() && body.touches {
            self.with_eviction(|eviction, ctx| eviction.record_command(&body.command, ctx));
        }
    }

    /// Records that a connection uses the causal level, which changes how its reads are served.
    #[inline]
    fn note_level(&mut self, connection: ConnectionId, body: &Request) {
        if body.ladder.has(Level::Causal) {
            self.stable.note_request(self.env.facts.now.mono, &mut self.env.outputs.outbox);
            self.coordinator.note_causal(connection, &body.session);
        }
    }

    /// Ends a flush among unequal nodes, or with the default limit: reports the sizes that have
    /// changed much, and explains each `OOM`. The error from the log names no node and no limit.
    #[inline(never)]
    fn follow_node_limits(&mut self) {
        while self.env.memory.nodes().is_report_due() {
            report_sizes(
                &self.env.facts,
                &self.env.replicas,
                &mut self.env.memory,
                &mut self.env.outputs.outbox,
                false,
            );
            self.settle();
        }
        name_full_nodes(&self.env.memory, &mut self.env.outputs.out);
    }
}
