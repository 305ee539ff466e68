//! The Raft groups of one worker. A [`Group`] owns a replica, its state machine, and the reads and
//! writes that wait for them.
//!
//! The core pumps a group in each flush in which it is dirty. The pump proposes the queued writes
//! ([`leader`]), starts a read round ([`reads`]), and executes the Raft library's work (`persist`).
//! It then applies committed entries and replies to their coordinators (`apply`). [`scripts`] runs
//! scripts, and `batch` takes part in cross-shard requests.
//!
//! `replicas` has all groups of the worker, and their shared resources. The other modules each own
//! one task:
//!
//! * [`snapshots`] decides when to take a snapshot, and `snapshot_transfer` sends one to a
//!   follower. [`reload`] loads a large one in place of the old data. `archive_buffer` keeps
//!   applied entries for an archiver.
//! * `membership` changes a group's replicas, and `balancing` transfers its leadership. `rebuild`
//!   restores a replica from its peers, and `state_digests` finds one that has diverged.
//! * `read_leases` has the rules under which followers serve linearizable reads.
//! * [`eviction`] samples the keys to evict, and `quotas` divides the memory for bookkeeping.
//! * `unix_time` converts times while the cluster's time is ahead of the clocks.
//! * `legacy` finishes the cross-shard transactions of earlier releases.
//!
//! Invariant: replicated state changes only by a committed entry or by a snapshot.

mod applied_entry;
mod apply;
pub mod archive_buffer;
pub mod balancing;
mod batch;
mod catch_up;
mod context;
pub mod eviction;
mod execution;
pub mod leader;
mod legacy;
pub mod limits;
mod membership;
mod persist;
pub mod quotas;
pub mod read_leases;
pub mod reads;
pub mod rebuild;
pub mod reload;
mod replicas;
pub mod scripts;
pub mod snapshot_transfer;
pub mod snapshots;
pub mod state_digests;
pub mod unix_time;
pub mod watch_source;

pub use applied_entry::{AppliedEntry, Decision, EntryId, KeyAfterEntry};
pub use batch::vote_message;
pub use context::{GroupContext, LeaderCounts};
pub use membership::Report;
pub use replicas::Replicas;

use crate::batch::BatchLeader;
use crate::leader::leader_state::LeaderState;
use crate::leader::waiting_pops::WaitingPops;
use crate::persist::Unpersisted;
use crate::reads::ReplicaReads;
use crate::reads::leader_reads::{LeaseTerms, RENEWAL_FROM_ROUND_TRIP};
use crate::snapshot_transfer::{CompleteSnapshot, WantedSnapshot};
use consensus::{Inadmissible, Replica, View, Work};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, LogIndex, NodeId, ReplicaId, Term};
use proto::legacy::two_phase::TwoPhaseStep;
use proto::log::tentative::{Dot, Dots};
use proto::peer::blocking::WaitingStep;
use proto::peer::subscribers::Publication;
use proto::peer::{ConsensusKind, ConsensusMessage, Message, RejectReason, SnapshotPoint};
use proto::time::{Mono, Now};
use shard::{Interest, ShardMachine, StateMachine};
use std::collections::VecDeque;
use std::time::Duration;
use storage::log::HardState;
use worker::config::Config;
use worker::disk::needs_space;
use worker::event::Event;
use worker::memory::{GroupGrowth, Memory};
use worker::network::Outbox;
use worker::time::Clock;

/// What a group needs to know about the worker's tentative writes.
pub trait UnresolvedWrites {
    /// Whether everything of this shard that these dots cover is resolved, and applied by the state
    /// of this `machine`.
    fn is_settled(&self, group: GroupId, dots: &Dots, machine: &ShardMachine) -> bool;

    /// The first write of this origin in a shard that waits for room in the window of `peer`.
    fn first_unsent(&self, peer: NodeId, group: GroupId) -> Option<Dot>;

    /// What this node must learn about the next entries of a shard.
    fn interest_in(&self, id: GroupId) -> Interest;

    /// Nothing of this origin up to this number is unresolved in a shard whose replica here is
    /// being rebuilt.
    fn base(&self, group: GroupId, planted: Planted) -> u64;
}

/// What a group has produced for other parts of the node.
#[derive(Debug, Default)]
pub struct PumpResults {
    /// Followers that need a snapshot, with the state for it. The core offers it to them.
    pub snapshots_wanted: Vec<WantedSnapshot>,
    /// State digests at the indexes at which every replica computes one.
    pub hashed: Vec<(LogIndex, u128)>,
    /// Pub/Sub messages of applied transactions, if this replica is the leader.
    pub published: Vec<Publication>,
    /// Cross-shard transaction messages for the leaders of other groups.
    pub steps: Vec<(GroupId, TwoPhaseStep)>,
}

/// One group on this node.
#[derive(Debug)]
pub struct Group {
    id: GroupId,
    /// The state machine.
    machine: StateMachine,
    /// The volatile state of a leader.
    leader_state: LeaderState,
    /// The state for the reads that need no leader.
    replica_reads: ReplicaReads,
    /// A received snapshot that was offered to the library.
    received: Option<CompleteSnapshot>,
    /// A received snapshot whose log entry is durable. The core installs its content.
    restored: Option<SnapshotPoint>,
    /// Entries applied since the simulator last took them; `None` outside of it.
    recorded: Option<Vec<AppliedEntry>>,
    /// The point-in-time snapshots that backups have requested.
    point_in_time_snapshots: Vec<snapshots::PointInTimeSnapshot>,
    /// The blocked clients, if this replica is the leader.
    waiting_pops: WaitingPops,
    results: PumpResults,
    batch_leader: BatchLeader,
    growing: GroupGrowth,
    /// Whether large reads or slow entries wait for the next flush.
    postponed: bool,
    replica: Replica,
    unpersisted: VecDeque<Unpersisted>,
    durable_hard_state: HardState,
    /// The commit index that `log_applied` has last logged.
    logged_applied: LogIndex,
    durable_last: LogIndex,
    /// The last entry that the state machine has applied, and its term.
    applied: (LogIndex, Term),
    /// The estimated work of all entries that it has applied (`datatypes::replay_cost`).
    applied_work: u64,
    committed_at_start: LogIndex,
    led: Option<Term>,
}

/// What a pump has queued for the WAL.
#[derive(Clone, Copy, Debug, Default)]
pub struct Logged {
    /// Whether it has queued anything.
    pub has_records: bool,
    /// The writes, votes and other records for which a client or a peer waits.
    pub waiters: usize,
    /// Whether an entry already stands for many requests, and so does not wait for more.
    pub is_urgent: bool,
}

impl Group {
    /// Creates a group from its durable state.
    pub fn new(
        id: GroupId,
        replica: Replica,
        machine: StateMachine,
        durable_hard_state: HardState,
        durable_last: LogIndex,
        applied: (LogIndex, Term),
    ) -> Group {
        Group {
            id,
            machine,
            leader_state: LeaderState::default(),
            replica_reads: ReplicaReads::default(),
            received: None,
            restored: None,
            recorded: None,
            point_in_time_snapshots: Vec::new(),
            waiting_pops: WaitingPops::default(),
            batch_leader: BatchLeader::default(),
            growing: GroupGrowth::default(),
            postponed: false,
            results: PumpResults::default(),
            replica,
            unpersisted: VecDeque::new(),
            durable_hard_state,
            logged_applied: LogIndex(0),
            durable_last,
            applied,
            applied_work: 0,
            committed_at_start: durable_hard_state.commit,
            led: None,
        }
    }

    /// The group's ID.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// The state of the replica, as the library reports it.
    pub fn view(&self) -> View {
        self.replica.view()
    }

    /// The replica.
    pub fn replica(&mut self) -> &mut Replica {
        &mut self.replica
    }

    /// The replica, read-only.
    pub fn replica_ref(&self) -> &Replica {
        &self.replica
    }

    /// The state machine.
    #[inline]
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// The state machine, for changing what is not replicated.
    #[inline]
    pub fn machine_mut(&mut self) -> &mut StateMachine {
        &mut self.machine
    }

    /// Stops the replica.
    pub fn into_machine(self) -> StateMachine {
        self.machine
    }

    /// The state machine of a shard; `None` for the cluster metadata.
    #[inline]
    pub fn shard(&self) -> Option<&ShardMachine> {
        self.machine.as_shard()
    }

    /// Where proposals are queued. The caller has checked that the replica leads.
    #[inline]
    pub fn leader(&mut self) -> &mut LeaderState {
        &mut self.leader_state
    }

    /// The shard and its queue of proposals, if the replica leads and serves it.
    pub fn led_shard(&mut self) -> Option<(&ShardMachine, &mut LeaderState)> {
        if !self.view().serves {
            return None;
        }
        Some((self.machine.as_shard()?, &mut self.leader_state))
    }

    /// The last entry that the state machine has applied.
    pub fn applied(&self) -> LogIndex {
        self.applied.0
    }

    /// The index and the time of the last applied entry, for an archiver.
    pub fn log_position(&self) -> proto::status::archive::LogPosition {
        proto::status::archive::LogPosition { index: self.applied.0, last: self.machine.last() }
    }

    /// The log position of a snapshot taken now.
    pub fn point(&self) -> SnapshotPoint {
        SnapshotPoint {
            index: self.applied.0,
            term: self.applied.1,
            configuration: self.replica.configuration(),
        }
    }

    /// Steps a peer's Raft message. Returns true if it proves that this replica has lost entries
    /// that it had acknowledged.
    pub fn step(
        &mut self,
        from: ReplicaId,
        message: &mut ConsensusMessage,
        ctx: &mut GroupContext<'_>,
    ) -> bool {
        if ctx.facts.planted().is(Planted::VoteCountedTwice) {
            self.count_vote_twice(from, message);
        }
        if ctx.facts.planted().is(Planted::UnknownPeersIgnored) && !self.replica.configuration().has(from) {
            return false;
        }
        if !ctx.facts.takes_entries() && message.kind == ConsensusKind::Append && needs_space(message) {
            return false; // the leader sends it again when there is space
        }
        // Even a reply to an empty append would make the leader send the entries again.
        if ctx.memory.nodes().declines_data(self.id) && message.kind == ConsensusKind::Append {
            return false;
        }
        let stepped = self.replica.step_in_place(from, message);
        if !self.leader_state.grants.is_empty() {
            self.leader_state.grants.measure_delays(&self.replica, ctx.penalties, ctx.facts.now.mono);
        }
        let Err(why) = stepped else { return false };
        let sentence = format!("a Raft message for group {}: {why}", self.id);
        ctx.events.push(Event::PeerRejected { node: from.node(), why: sentence });
        why == Inadmissible::Forgotten
    }

    /// The planted bug: one vote counts for another replica too.
    fn count_vote_twice(&mut self, from: ReplicaId, message: &ConsensusMessage) {
        let me = self.replica.id();
        let voters = self.replica.configuration().voters;
        let other = voters.into_iter().find(|voter| *voter != from && *voter != me);
        if let Some(other) = other
            && message.kind == ConsensusKind::RequestVoteResponse
        {
            let _ = self.replica.step(other, message.clone());
        }
    }

    /// Advances the timers of the replica and of its reads by one tick.
    pub fn tick(&mut self, now: Mono, config: &Config, lease: LeaseTerms, outbox: &Outbox, clock: &Clock) {
        let replica = &mut self.replica;
        replica.adapt_timeout(config.tick, outbox);
        replica.tick();
        let span = |ticks: usize| config.tick * u32::try_from(ticks).unwrap_or(u32::MAX);
        let round_trip = outbox.round_trips().farthest();
        let stretch = span(replica.timeout_ticks() - config.pace.election_timeout_ticks);
        let reads = &mut self.leader_state.reads;
        reads.retry(now, config.read_round_timeout.max(2 * round_trip) + stretch);
        if lease.enabled && round_trip >= RENEWAL_FROM_ROUND_TRIP && replica.view().serves {
            // The round must be confirmed before the lease ends, with a margin.
            let heartbeat = span(config.pace.heartbeat_ticks);
            reads.keep_lease(now, lease.span.saturating_sub(round_trip + 2 * heartbeat).max(heartbeat));
        }
        self.replica_reads.safe.drop_overdue(now);
        // Sessions never read the cluster metadata.
        if self.view().serves && self.id != GroupId::METADATA {
            self.leader_state.keep_up(
                self.machine.last(),
                clock.newest_seen(),
                now,
                config.safe_time_interval,
            );
        }
    }

    /// Does everything that can be done now. Returns what was queued for the WAL.
    pub fn pump(&mut self, ctx: &mut GroupContext<'_>) -> Logged {
        let mut logged = Logged::default();
        loop {
            self.notice_leadership(ctx);
            self.answer_safe_reads(ctx);
            let view = self.view();
            if view.serves && !self.replica.frozen() {
                if ctx.facts.takes_entries() && ctx.facts.knows_time() {
                    self.propose(ctx);
                }
                self.begin_reads(view, ctx);
            }
            let mut worked = false;
            while self.replica.has_work() {
                let mut work = Work::default();
                let may_stream = |node, is_in_quorum| {
                    catch_up::may_stream(self.id, &self.leader_state, node, is_in_quorum, ctx)
                };
                worked = self.replica.take_work(may_stream, &mut work);
                if worked {
                    self.count_waiters(&work, &mut logged);
                    self.execute_work(&mut work, ctx);
                }
            }
            worked |= self.answer_reads(ctx);
            if !worked {
                break;
            }
        }
        if !self.waiting_pops.is_empty()
            && let StateMachine::Shard(shard) = &self.machine
        {
            let now = ctx.facts.now.mono;
            let now_ms = ctx.clock.peek(ctx.facts.now.wall_ms).wall_ms();
            self.waiting_pops.wake(self.id, self.view().serves, shard.state(), now, now_ms, ctx.outbox);
        }
        self.notice_poison(ctx);
        logged
    }

    /// Takes what the pumps have produced, if anything.
    #[inline]
    pub fn take_results(&mut self) -> Option<PumpResults> {
        let PumpResults { snapshots_wanted, hashed, published, steps } = &self.results;
        let count = snapshots_wanted.len() + hashed.len() + published.len() + steps.len();
        (count > 0).then(|| std::mem::take(&mut self.results))
    }

    /// Whether the last pump has left large reads or slow entries for the next flush.
    #[inline]
    pub fn take_postponed(&mut self) -> bool {
        std::mem::take(&mut self.postponed)
    }

    /// Handles a message about a blocked client, and returns the reply.
    pub fn step_waiting(&mut self, from: CoordinatorId, step: WaitingStep) -> Option<WaitingStep> {
        self.waiting_pops.step(from, step)
    }

    /// Whether the replica was the leader when it was last pumped.
    pub fn has_noticed_leadership(&self) -> bool {
        self.led.is_some()
    }

    /// Whether the replica leads, even if it does not serve yet, and the next pump keeps its
    /// volatile state.
    pub fn still_leads(&self) -> bool {
        let view = self.view();
        view.leads && self.led == Some(view.term)
    }

    fn notice_leadership(&mut self, ctx: &mut GroupContext<'_>) {
        let view = self.view();
        let leads = view.leads.then_some(view.term);
        if self.led == leads {
            return;
        }
        if let Some(term) = self.led {
            ctx.events.push(Event::LeaderLost { group: self.id, term });
            self.send_back(view.leader.node(), ctx);
        }
        if let Some(term) = leads {
            ctx.events.push(Event::LeaderElected { group: self.id, term });
        }
        self.leader_state.begin_leadership();
        self.batch_leader = BatchLeader::default();
        self.waiting_pops.reset(leads, ctx.facts.now.mono, ctx.facts.config.announce_interval);
        self.growing.applied(None, ctx.memory);
        self.led = leads;
    }

    /// Returns all waiting requests to their coordinators, which retry at the new leader.
    fn send_back(&mut self, leader: NodeId, ctx: &mut GroupContext<'_>) {
        let why = RejectReason::NotLeader { leader };
        for (coordinator, incarnation, what) in self.leader_state.give_up() {
            ctx.outbox.answer(coordinator, Message::NotTaken { group: self.id, incarnation, what, why });
        }
    }

    /// Recounts the group's memory. Called once per tick.
    pub fn recount(&mut self, memory: &mut Memory) {
        self.growing.recount(self.machine.allocated_bytes(), memory);
        self.count_for_followers(memory);
    }

    #[inline]
    fn count_for_followers(&self, memory: &mut Memory) {
        if memory.nodes().is_active() && self.view().leads && self.applied.1 == self.view().term {
            self.growing.count_as_leader(self.id, memory);
        }
    }

    /// A panic in the library affects only this replica, not the node
    /// (`docs/internals/consensus.md`, rule 13). The replica is restarted once everything queued
    /// for the WAL is durable.
    fn notice_poison(&mut self, ctx: &mut GroupContext<'_>) {
        let Some(why) = self.replica.poisoned() else { return };
        if self.leader_state.note_poison() {
            ctx.events.push(Event::GroupPoisoned { group: self.id, why: why.to_owned() });
            self.send_back(NodeId(0), ctx);
        }
        if self.unpersisted.is_empty() {
            let (index, term) = self.applied;
            self.replica.rebuild(self.durable_hard_state, self.durable_last, index, term);
            self.replica_reads.lease.forget();
            self.leader_state.begin_leadership();
            self.batch_leader = BatchLeader::default();
        }
    }
}

#[cfg(debug_assertions)]
impl Group {
    /// Its share in the memory.
    pub fn growth(&self) -> &GroupGrowth {
        &self.growing
    }

    /// Checks everything except the entries and the state machine.
    pub fn check_invariants(&self) {
        let id = self.id;
        let replica = &self.replica;
        if replica.poisoned().is_some() {
            return;
        }
        replica.check_invariants();
        self.check_durability();
        self.leader_state.check_invariants();
        self.leader_state.grants.check_invariants();
        self.replica_reads.safe.check_invariants();
        self.waiting_pops.check_invariants();
        self.check_locks();
        self.growing.check_invariants(self.applied.0);
        assert!(
            replica.frozen() || self.applied.0 == self.view().applied,
            "the library and the state machine of group {id} have applied different entries"
        );
        if self.led.is_none() {
            assert!(!self.leader_state.proposals_wait(), "a follower of group {id} has queued proposals");
            assert!(self.leader_state.reads.is_empty(), "a follower of group {id} holds linearizable reads");
            assert!(self.waiting_pops.is_empty(), "a follower of group {id} holds blocked clients");
        }
    }
}

impl Group {
    /// Whether nothing waits in it, and no timer of it is due within the `horizon`. `newest` is the
    /// time that its leader must keep up with.
    pub fn is_idle(&self, now: Now, newest: Timestamp, horizon: Duration, outbox: &Outbox) -> bool {
        // A key whose expiry is long past stays only if no client waits for its removal.
        let is_near = |at_ms: u64| Duration::from_millis(at_ms.abs_diff(now.wall_ms)) <= horizon;
        let reads = &self.leader_state.reads;
        self.replica.is_idle()
            && self.unpersisted.is_empty()
            && !self.leader_state.proposals_wait()
            && !self.leader_state.has_deferred()
            && !self.has_removal_pending()
            && reads.is_empty()
            && !(reads.is_lease_in_use(now.mono)
                && outbox.round_trips().farthest() >= RENEWAL_FROM_ROUND_TRIP)
            && self.replica_reads.safe.is_empty()
            && self.leader_state.grants.is_empty()
            && !self.has_read_lease(now.mono)
            && self.waiting_pops.is_empty()
            && self.point_in_time_snapshots.is_empty()
            && !self.has_legacy_transactions()
            && self.machine.as_shard().is_none_or(|shard| {
                (newest <= shard.last() || !self.view().leads)
                    && shard.change_history().is_none()
                    && shard.batches().prepared().is_none()
                    && shard.uploads().is_empty()
                    && !shard.state().next_expiry_ms().is_some_and(is_near)
                    && !shard.state().next_field_expiry_ms().is_some_and(is_near)
            })
    }
}
