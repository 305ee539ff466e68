//! A shard leader's role in batches (`docs/internals/transactions.md`).
//!
//! The leader queues the sequencer's sub-batches and outcomes, and votes when it has applied a
//! sub-batch. `admission` holds back the proposals that access locked keys, or returns them if the
//! batch is slow (`writers_turn`). If an outcome is overdue, the leader asks the home shard for it.
//!
//! An outcome that no request waits for is held for a moment, so that it shares an append and an
//! fsync with the sub-batch of the next batch.

use super::{Group, GroupContext};
use crate::leader::closed_series::ClosedSeries;
use crate::leader::proposal::Proposal;
use crate::leader::writers_turn::WritersTurn;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, NodeId};
use proto::limits::SLOT_COUNT;
use proto::log::batch::{BatchCommit, BatchId, LimitFraction, SubBatch, SubBatchRejection, Vote};
use proto::log::entry::ChannelPosition;
use proto::peer::Message;
use proto::peer::sequencer::{BatchMessage, HOME};
use proto::time::Mono;
use shard::{BatchProgress, BatchStatus, KeyLocks};
use std::sync::Arc;
use std::time::Duration;
use worker::network::ResendTimer;
use worker::time::{Excused, Stopwatch};

/// The longest time for which a leader holds an outcome that no request waits for.
const OUTCOME_DELAY: Duration = Duration::from_millis(4);
/// After this long without an outcome, the leader asks for it.
const OUTCOME_TIMEOUT: Duration = Duration::from_millis(100);
/// Locks of this age no longer stop the queue.
const OLD_LOCK: Duration = Duration::from_millis(50);
/// After this long without any message from the sequencer, the proposals that wait for its locks
/// are dropped, and writes without a series are rejected.
const STUCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The locks as they will be when everything that the leader has proposed is applied.
#[derive(Clone, Debug, Default)]
pub(super) struct ProposedLocks {
    pub(super) held: Option<HeldLocks>,
    /// The greatest batch ID with an outcome.
    pub(super) decided: BatchId,
    /// A queued script that has accessed a locked key. It need not run again before the outcome.
    pub(super) blocked_script: Option<ChannelPosition>,
}

/// The locks of one batch.
#[derive(Clone, Debug)]
pub(super) struct HeldLocks {
    pub(super) id: BatchId,
    pub(super) attempt: u32,
    pub(super) keys: Arc<KeyLocks>,
    /// The fraction of that attempt. The log lacks it, so a new leader learns it from the
    /// sequencer.
    pub(super) fraction: Option<LimitFraction>,
    /// When the first attempt was proposed.
    pub(super) since: Mono,
    /// The time since the sequencer was last known to work on the batch.
    silence: Stopwatch,
    /// When the leader asks for the outcome.
    query: ResendTimer,
}

impl HeldLocks {
    pub(super) fn new(id: BatchId, attempt: u32, keys: KeyLocks, now: Mono, excused: Excused) -> HeldLocks {
        HeldLocks {
            id,
            attempt,
            keys: Arc::new(keys),
            fraction: None,
            since: now,
            silence: Stopwatch::start(now, excused),
            query: ResendTimer::started(now, OUTCOME_TIMEOUT),
        }
    }

    /// Whether the writes that wait for these locks must make way for others.
    pub(super) fn is_old(&self, now: Mono) -> bool {
        now - self.since >= OLD_LOCK
    }

    /// Whether the outcome is overdue.
    pub(super) fn is_stuck(&self, now: Mono, excused: Excused) -> bool {
        self.silence.elapsed(now, excused) > STUCK_TIMEOUT
    }
}

/// A leader's volatile state about batches.
#[derive(Debug, Default)]
pub(super) struct BatchLeader {
    /// Whether `locks` was initialised from the applied state.
    is_ready: bool,
    pub(super) locks: ProposedLocks,
    pub(super) closed: ClosedSeries,
    pub(super) turn: WritersTurn,
    /// When the last attempt to propose ended at a locked key.
    pub(super) stopped_at: Option<Mono>,
    /// An outcome that is not queued yet, and the latest time at which it will be.
    delayed: Option<(BatchId, Option<Timestamp>, Mono)>,
    /// In the home shard: the greatest ID whose abort was queued because a shard asked.
    aborted: BatchId,
}

impl Group {
    /// Takes over the locks and returns of the applied state, once in each leadership. A serving
    /// leader has applied all entries of its predecessors.
    pub(super) fn inherit_locks(&mut self, ctx: &GroupContext<'_>) {
        if self.batch_leader.is_ready {
            return;
        }
        let Some(shard) = self.machine.as_shard() else { return };
        let held = shard.batches().prepared().map(|prepared| {
            let forgets = ctx.facts.planted().is(Planted::NewLeaderForgetsLocks);
            let keys = if forgets { KeyLocks::default() } else { prepared.locks.clone() };
            HeldLocks {
                query: ResendTimer::default(),
                ..HeldLocks::new(
                    prepared.sub_batch.id,
                    prepared.sub_batch.attempt,
                    keys,
                    ctx.facts.now.mono,
                    ctx.outbox.excused(),
                )
            }
        });
        let locks = ProposedLocks { held, decided: shard.batches().decided(), blocked_script: None };
        let closed = if ctx.facts.planted().is(Planted::NewLeaderForgetsReturns) {
            ClosedSeries::default()
        } else {
            ClosedSeries::of(shard.dedup())
        };
        self.batch_leader = BatchLeader { is_ready: true, locks, closed, ..BatchLeader::default() };
    }

    /// Queues a sub-batch, or repeats the vote for one that is already applied.
    pub fn sub_batch_received(&mut self, sub_batch: Box<SubBatch>, ctx: &mut GroupContext<'_>) {
        self.inherit_locks(ctx);
        let is_busy = self.has_legacy_part();
        match self.batch_leader.locks.held.as_mut().filter(|held| held.id == sub_batch.id) {
            Some(held) if held.attempt >= sub_batch.attempt => {
                if held.attempt == sub_batch.attempt {
                    held.fraction = Some(sub_batch.fraction);
                }
                let applied = self.machine.as_shard().and_then(|shard| shard.batches().prepared());
                if applied.is_some_and(|known| {
                    (known.sub_batch.id, known.sub_batch.attempt) == (sub_batch.id, sub_batch.attempt)
                }) {
                    self.send_vote(ctx);
                }
            }
            // The writes in the queue may be waiting for this very batch.
            Some(_) => self
                .leader_state
                .queue_sub_batch(sub_batch, !ctx.facts.planted().is(Planted::RepeatWaitsInQueue)),
            // Waiting could deadlock.
            None if is_busy => {
                let (to, message) = vote_message(self.id, &sub_batch, Err(SubBatchRejection::Busy));
                ctx.outbox.send(to, message);
            }
            None => self
                .leader_state
                .queue_sub_batch(sub_batch, ctx.facts.planted().is(Planted::PrepareJumpsQueue)),
        }
    }

    /// Accepts an outcome, if the leader holds the locks of its batch.
    pub fn outcome_received(
        &mut self,
        id: BatchId,
        committed: Option<Timestamp>,
        ctx: &mut GroupContext<'_>,
    ) {
        self.inherit_locks(ctx);
        self.leader_state.drop_sub_batch(id);
        let is_any = ctx.facts.planted().is(Planted::AnyOutcomeUnlocks);
        if self.batch_leader.locks.held.as_ref().is_none_or(|held| held.id != id && !is_any) {
            return;
        }
        if let Some(committed) = committed
            && !ctx.facts.planted().is(Planted::TimestampPerShard)
        {
            ctx.clock.merge_committed(committed);
        }
        let due = if ctx.facts.metadata.key_events().is_enabled() {
            ctx.facts.now.mono
        } else {
            ctx.facts.now.mono + OUTCOME_DELAY
        };
        self.batch_leader.delayed.take_if(|(earlier, ..)| *earlier != id);
        self.batch_leader.delayed.get_or_insert((id, committed, due));
    }

    /// Whether the leader holds the locks of a batch, whose outcome it will soon append.
    pub fn expects_outcome(&self) -> bool {
        self.batch_leader.locks.held.is_some()
    }

    /// When the delayed outcome must be proposed, if there is one.
    pub fn outcome_due(&self) -> Option<Mono> {
        self.batch_leader.delayed.map(|(.., due)| due)
    }

    /// Makes the delayed outcome due.
    pub fn end_outcome_delay(&mut self, now: Mono) {
        if let Some((.., due)) = &mut self.batch_leader.delayed {
            *due = now;
        }
    }

    /// Whether a request may be waiting for the locks.
    pub fn has_waiters(&self) -> bool {
        self.leader_state.proposals_wait()
            || self.leader_state.has_deferred()
            || !self.leader_state.reads.is_empty()
            || !self.replica_reads.safe.is_empty()
            || !self.waiting_pops.is_empty()
    }

    /// Queues the delayed outcome ahead of all other proposals, if it is awaited or due.
    pub(super) fn queue_outcome(&mut self, now: Mono, is_awaited: bool) {
        let delayed = self.batch_leader.delayed.take_if(|(.., due)| is_awaited || now >= *due);
        if let Some((id, committed, _)) = delayed {
            self.leader_state.push_front(Proposal::BatchOutcome { id, committed, is_awaited });
        }
    }

    /// Queues the deferred proposals again if nothing holds them any more, or so that they are
    /// dropped.
    pub(super) fn resume_deferred(&mut self, now: Mono, excused: Excused) {
        if self.batch_leader.locks.held.as_ref().is_none_or(|held| held.is_stuck(now, excused)) {
            self.leader_state.resume_writes();
            if !self.batch_leader.turn.is_running(now) {
                self.leader_state.resume_sub_batch();
            }
        }
    }

    /// Records that a coordinator has sent its returned writes again.
    pub fn writes_resent(&mut self, coordinator: CoordinatorId) {
        self.batch_leader.turn.confirm(coordinator);
        // The next sub-batch may have arrived before them, and not have been deferred yet.
        if self.batch_leader.locks.held.is_none() {
            self.leader_state.postpone_sub_batch();
        }
    }

    /// Queues the commit of a batch ahead of all other proposals. This is the home shard.
    pub fn commit_batch(&mut self, commit: BatchCommit) {
        self.leader_state.push_front(Proposal::BatchCommit(Box::new(commit)));
    }

    /// Handles a shard's query about a batch that the sequencer is not running. This is the home
    /// shard. An open batch is aborted in the log first, and the next query gets that outcome.
    pub fn outcome_wanted(&mut self, from: NodeId, shard: GroupId, id: BatchId, ctx: &mut GroupContext<'_>) {
        self.inherit_locks(ctx);
        let Some(home) = self.machine.as_shard() else { return };
        let committed = match home.batches().status(id, shard) {
            BatchStatus::Committed(at) => Some(at),
            BatchStatus::Aborted => None,
            BatchStatus::Open if ctx.facts.planted().is(Planted::AbortNotLogged) => None,
            BatchStatus::Open if id <= self.batch_leader.locks.decided.max(self.batch_leader.aborted) => {
                return;
            }
            BatchStatus::Open => {
                self.batch_leader.aborted = id;
                return self.leader_state.push_front(Proposal::BatchOutcome {
                    id,
                    committed: None,
                    is_awaited: true,
                });
            }
        };
        ctx.outbox
            .send(from, Message::Batch { group: shard, message: BatchMessage::Outcome { id, committed } });
    }

    /// Records that the sequencer is still working on a batch.
    pub fn batch_is_running(&mut self, id: BatchId, now: Mono, excused: Excused) {
        if let Some(held) = self.batch_leader.locks.held.as_mut().filter(|held| held.id == id) {
            held.silence = Stopwatch::start(now, excused);
        }
    }

    /// The query for an overdue outcome. Called once per tick.
    pub fn overdue_outcome(&mut self, now: Mono, timeout: Duration) -> Option<BatchMessage> {
        let held = self.batch_leader.locks.held.as_mut().filter(|held| held.query.is_due(now))?;
        held.query.start(now, timeout);
        reached(Mark::BatchOutcomeWanted);
        Some(BatchMessage::OutcomeWanted { shard: self.id, id: held.id })
    }

    /// Acts on an applied entry about a batch.
    pub(super) fn batch_progressed(&mut self, progress: BatchProgress, ctx: &mut GroupContext<'_>) {
        if progress != BatchProgress::Prepared {
            for coordinator in self.batch_leader.turn.awaited() {
                ctx.outbox.answer(coordinator, Message::Unlocked { group: self.id });
            }
        }
        match progress {
            BatchProgress::Prepared if self.led.is_some() => self.send_vote(ctx),
            BatchProgress::Prepared => {}
            // The next entry may lock the same keys again.
            BatchProgress::Applied(..) | BatchProgress::Dropped(_)
                if !ctx.facts.planted().is(Planted::ReadStarves) =>
            {
                self.answer_reads(ctx);
                self.answer_safe_reads(ctx);
            }
            BatchProgress::Applied(..) | BatchProgress::Dropped(_) => {}
        }
    }

    /// A leader that does not know the sub-batch's fraction assumes the smallest. If that is not
    /// enough, it votes when the sequencer sends the sub-batch again.
    fn send_vote(&self, ctx: &mut GroupContext<'_>) {
        let Some(shard) = self.machine.as_shard() else { return };
        let Some(sub_batch) = shard.batches().prepared().map(|prepared| &prepared.sub_batch) else { return };
        let held = self.batch_leader.locks.held.as_ref();
        let fraction = held
            .filter(|held| (held.id, held.attempt) == (sub_batch.id, sub_batch.attempt))
            .and_then(|held| held.fraction);
        let smallest = LimitFraction::one_of(SLOT_COUNT.into());
        let vote = shard.vote(fraction.unwrap_or(smallest), ctx.facts.config.execution_clock);
        if let Some(vote) =
            vote.filter(|vote| fraction.is_some() || !vote.as_ref().is_ok_and(|it| it.is_truncated))
        {
            let (to, message) = vote_message(self.id, sub_batch, vote.map(Box::new));
            ctx.outbox.send_vote(to, message);
        }
    }
}

/// A shard's reply to a sub-batch, and the node that gets it.
pub fn vote_message(
    shard: GroupId,
    sub_batch: &SubBatch,
    vote: Result<Box<Vote>, SubBatchRejection>,
) -> (NodeId, Message) {
    let message = BatchMessage::Vote { shard, id: sub_batch.id, attempt: sub_batch.attempt, vote };
    (sub_batch.id.node, Message::Batch { group: HOME, message })
}

#[cfg(debug_assertions)]
impl Group {
    /// Once a leader has applied all its entries, its locks are those of the state.
    pub(super) fn check_locks(&self) {
        let view = self.view();
        let leader = &self.batch_leader;
        let is_quiet =
            leader.is_ready && self.led == Some(view.term) && view.leads && view.last == self.applied.0;
        if !is_quiet {
            return;
        }
        let Some(shard) = self.machine.as_shard() else { return };
        let proposed = leader.locks.held.as_ref().map(|held| (held.id, held.attempt, held.keys.named()));
        let applied =
            shard.batches().prepared().map(|it| (it.sub_batch.id, it.sub_batch.attempt, it.locks.named()));
        assert!(proposed == applied, "the leader of group {} has other locks than its state", self.id);
    }
}
