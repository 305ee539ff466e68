//! Decides for each queued proposal whether it enters the log now: it checks the locks of batches,
//! the memory and work limits and the room for its reply, and runs scripts.
//!
//! The queue stops at the first proposal that must wait, so the order of a write channel holds. A
//! write that would stop it for long is returned instead, with the rest of its series.
//!
//! Invariant: between a sub-batch and its outcome, no entry accesses a locked key.

use super::closed_series::{ClosedSeries, longest_wait};
use super::proposal::Proposal;
use super::work_limit::{self, Verdict};
use super::writers_turn::WritersTurn;
use crate::batch::{HeldLocks, ProposedLocks, vote_message};
use crate::execution::{ProposedScripts, slow_command};
use crate::scripts::{Ran, Sandbox, Source};
use bytes::Bytes;
use datatypes::growth::EntryGrowth;
use datatypes::reply_estimate;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::legacy;
use proto::log::batch::{BatchId, SubBatch, SubBatchRejection};
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction};
use proto::log::tentative::{Operation, Origin};
use proto::ops::{ScriptResult, Transaction, Write, keys_of_step};
use proto::peer::{Awaited, ForwardedWrite};
use proto::request::returned::{Return, ReturnReason, Series};
use proto::request::script::{Interpreter, Part, Program};
use proto::request::timing::ExecutionClock;
use proto::time::{ClockLead, Mono};
use shard::split::{counted_staged_bytes, counted_writes};
use shard::{KeyLocks, ShardMachine};
use std::collections::BTreeSet;
use std::time::Duration;
use storage::state::ShardState;
use worker::event::Event;
use worker::memory::{GroupGrowth, Memory, Room};
use worker::network::Outbox;
use worker::notifications::SubscriberCounts;
use worker::time::Deadline;

/// The decision about one proposal.
pub(crate) enum Admission {
    /// It enters the log.
    Propose,
    /// This action enters the log in place of the write's own.
    Replace(Box<EntryAction>),
    /// The write is rejected, because the memory limit is reached.
    OutOfMemory,
    /// It stays first in the queue.
    Wait,
    /// It waits beside the queue (`deferred`).
    Defer,
    /// It leaves the queue without an entry.
    Discard,
}

/// The state with which one batch of entries is built.
pub(crate) struct Admitter<'a> {
    pub(crate) group: GroupId,
    pub(crate) shard: &'a ShardMachine,
    pub(crate) now: Mono,
    /// The time of the next entry.
    pub(crate) at: Timestamp,
    pub(crate) lead: ClockLead,
    /// Whether all entries before this batch are applied.
    pub(crate) is_quiet: bool,
    pub(crate) protocol: u8,
    /// See `Routing::has_request_ids_by_slot`.
    pub(crate) has_request_ids_by_slot: bool,
    pub(crate) growing: &'a mut GroupGrowth,
    pub(crate) memory: &'a mut Memory,
    pub(crate) scripts: &'a mut Option<Box<dyn Interpreter>>,
    /// For PUBLISH and PUBSUB in scripts.
    pub(crate) subscribers: &'a SubscriberCounts,
    pub(crate) outbox: &'a mut Outbox,
    pub(crate) events: &'a mut Vec<Event>,
    pub(crate) clock: ExecutionClock,
    /// The executions of the scripts so far.
    pub(crate) executions: ProposedScripts,
    pub(crate) planted: Planted,
    /// The locks after the entries so far.
    pub(crate) locks: ProposedLocks,
    pub(crate) closed: &'a mut ClosedSeries,
    pub(crate) turn: &'a mut WritersTurn,
    /// The state after the entries so far, if a script has run.
    pub(crate) sandbox: Option<Box<Sandbox>>,
    /// The request IDs of the entries in the sandbox.
    pub(crate) sandbox_ids: BTreeSet<ClientRequestId>,
    /// The estimated work of the entries so far.
    pub(crate) work: u64,
    /// Whether a write waits for a locked key.
    pub(crate) awaits_lock: bool,
    /// The origins with a discarded tentative write.
    pub(crate) discarded: Vec<Origin>,
    /// The source of the last script whose reply has found no room, and the weight of that reply.
    pub(crate) deferred_script: Option<(Bytes, usize)>,
}

impl Admitter<'_> {
    /// Decides about the next proposal. The batch has `entries` entries so far.
    pub(crate) fn admit(&mut self, entries: usize, proposal: &mut Proposal) -> Admission {
        match proposal {
            // It begins the next batch. Replicas can pause only between Raft entries.
            _ if self.work > work_limit::HEAVY => Admission::Wait,
            Proposal::Write { forward, deadline, .. } => self.admit_write(entries, forward, *deadline),
            Proposal::Tentative(operation) => self.admit_tentative(operation),
            Proposal::SubBatch(sub_batch) => self.admit_sub_batch(entries, sub_batch),
            Proposal::BatchCommit(commit) if self.planted.is(Planted::HomePartAfterCommit) => {
                self.locks.decided = commit.id;
                Admission::Propose
            }
            Proposal::BatchCommit(commit) => self.release(commit.id),
            Proposal::BatchOutcome { id, .. } => self.release(*id),
            // It has no effect under a lock. A later tick proposes it again.
            Proposal::Migration(_) if self.is_old() => Admission::Discard,
            Proposal::Migration(_) if self.held().is_some() => Admission::Wait,
            _ => Admission::Propose,
        }
    }

    fn release(&mut self, id: BatchId) -> Admission {
        self.locks.decided = self.locks.decided.max(id);
        if self
            .locks
            .held
            .take_if(|held| held.id == id || self.planted.is(Planted::AnyOutcomeUnlocks))
            .is_some()
        {
            self.locks.blocked_script = None;
            let round_trips = self.outbox.round_trips();
            self.turn.begin(self.now, 3 * (round_trips.farthest() + round_trips.fsync()));
        }
        Admission::Propose
    }

    /// The locks that a proposal must respect.
    fn held(&self) -> Option<&HeldLocks> {
        if self.planted.is(Planted::WriteThroughLock) { None } else { self.locks.held.as_ref() }
    }

    fn is_stuck(&self) -> bool {
        self.held().is_some_and(|held| held.is_stuck(self.now, self.outbox.excused()))
            && !self.planted.is(Planted::StuckLockStopsQueue)
    }

    fn is_old(&self) -> bool {
        self.held().is_some_and(|held| held.is_old(self.now))
            && !self.planted.is(Planted::StuckLockStopsQueue)
    }

    /// Returns a write to its coordinator.
    #[cold]
    fn give_back(&mut self, forward: &ForwardedWrite, reason: ReturnReason) -> Admission {
        if !self.planted.is(Planted::SeriesStaysOpen) {
            self.closed.close(&forward.position, forward.series);
        }
        let action = EntryAction::Return(Return { reason, series: forward.series });
        if let Some(sandbox) = &mut self.sandbox {
            sandbox.follow(self.shard.state(), &action);
        }
        Admission::Replace(Box::new(action))
    }

    /// Whether a write with a reply of this weight must wait until that has room.
    #[inline]
    fn lacks_room(&self, forward: &ForwardedWrite, reply_bytes: usize) -> bool {
        self.outbox.must_defer_write(forward.position.coordinator, reply_bytes)
            && forward.series != Series::NONE
    }

    /// Returns a write to its coordinator, which sends it again in its turn.
    #[cold]
    fn defer(&mut self, forward: &ForwardedWrite, reply_bytes: usize) -> Admission {
        reached(Mark::WriteDeferred);
        self.deferred_script = source_of(&forward.action).map(|source| (source.clone(), reply_bytes));
        let ChannelPosition { coordinator, incarnation, number, .. } = forward.position;
        self.outbox.defer(coordinator, incarnation, Awaited::Write(self.group, number), reply_bytes);
        self.give_back(forward, ReturnReason::Busy)
    }

    /// About the weight of the reply to an action. A script is known only by an earlier run.
    #[inline]
    fn expected_reply_bytes(&self, action: &EntryAction) -> usize {
        let state = self.shard.state();
        match action {
            EntryAction::Apply(write) => reply_estimate::of_write(state, write),
            EntryAction::Atomic(transaction) => reply_estimate::of_steps(state, &transaction.steps),
            EntryAction::Read(read) => {
                EntryAction::decode_read(read).map_or(0, |read| reply_estimate::of_read(state, &read))
            }
            _ => match &self.deferred_script {
                Some((source, bytes)) if source_of(action) == Some(source) => *bytes,
                _ => 0,
            },
        }
    }

    /// The decision about a write that accesses a locked key.
    fn blocked(&mut self, forward: &ForwardedWrite) -> Admission {
        if forward.series != Series::NONE && self.is_old() {
            reached(Mark::LockedWriteReturned);
            self.turn.add(forward.position.coordinator);
            return self.give_back(forward, ReturnReason::Locked);
        }
        if self.is_stuck() {
            reached(Mark::StuckLockRejects);
            return Admission::Replace(Box::new(EntryAction::RejectLocked));
        }
        reached(Mark::WriteAwaitsLock);
        self.awaits_lock = true;
        Admission::Wait
    }

    /// Whether a script has waited so long that it makes way for others.
    fn has_waited_long(&self, forward: &ForwardedWrite, deadline: Deadline) -> bool {
        let timeout = Duration::from_millis(forward.deadline_ms.into());
        forward.series != Series::NONE
            && timeout.saturating_sub(deadline.due(self.outbox.excused()) - self.now)
                > longest_wait(&forward.position, forward.series, timeout)
    }

    fn admit_write(&mut self, entries: usize, forward: &mut ForwardedWrite, deadline: Deadline) -> Admission {
        if self.closed.contains(&forward.position, forward.series) {
            reached(Mark::FollowerReturned);
            return self.give_back(forward, ReturnReason::Follows);
        }
        let mut reply_bytes = self.expected_reply_bytes(&forward.action);
        if self.lacks_room(forward, reply_bytes) {
            return self.defer(forward, reply_bytes);
        }
        if matches!(forward.action, EntryAction::Run(_)) && self.has_waited_long(forward, deadline) {
            if let Some(bytes) = self.outbox.deferral_of_late_write(forward.position.coordinator) {
                return self.defer(forward, bytes);
            }
            reached(Mark::BusyRequestReturned);
            return self.give_back(forward, ReturnReason::Busy);
        }
        let copy = self.sandbox.take().filter(|sandbox| sandbox.is_after(entries));
        if self.held().is_some_and(|held| {
            accesses_locked_key(&forward.action, &held.keys)
                || self.locks.blocked_script == Some(forward.position)
        }) {
            return self.blocked(forward);
        }
        if forward.action.may_do_nothing() {
            // The outcome is proposed, or the watched keys would be locked. Until it is applied,
            // a watch of an absent key cannot be renewed past the flush.
            if self.shard.has_prepared_flush() {
                return Admission::Wait;
            }
            self.shard.renew_watches(&mut forward.action);
        }
        let is_first = entries == 0 && self.is_quiet;
        let fresh = || Sandbox::for_keys_of(self.shard.state(), self.at, self.protocol);
        let mut may_pass_limit = false;
        let (replacement, mut copy) = match &forward.action {
            EntryAction::Run(program) => {
                let Some(mut copy) = copy.or_else(|| is_first.then(fresh).map(Box::new)) else {
                    return Admission::Wait;
                };
                let stays_in_slot = forward.client.is_some() && self.has_request_ids_by_slot;
                copy.confine_to(if stays_in_slot { program.only_slot() } else { None });
                let Some(ran) = self.run(forward.position, program, &mut copy) else {
                    self.locks.blocked_script = Some(forward.position);
                    return self.blocked(forward);
                };
                // It runs again as the first of a batch.
                if ran.needs_stored_versions {
                    return Admission::Wait;
                }
                if ran.is_elsewhere
                    && forward.series != Series::NONE
                    && (forward.client.is_none()
                        || program.can_take_id_to_sequencer(self.group, self.protocol))
                {
                    reached(Mark::ScriptReturned);
                    return self.give_back(forward, ReturnReason::NeedsSequencer);
                }
                reply_bytes = ran.transaction.script.as_ref().map_or(0, |it| it.reply.weight_bytes());
                if self.lacks_room(forward, reply_bytes) {
                    return self.defer(forward, reply_bytes);
                }
                may_pass_limit = self.memory.is_limited() && ran.may_pass_memory_limit(program);
                (Some(ran.transaction), Some(copy))
            }
            action => match work_limit::check_action(self.shard.state(), action, is_first, fresh) {
                Verdict::Propose { work } => {
                    self.work += work;
                    (None, copy)
                }
                Verdict::Wait => return Admission::Wait,
                Verdict::Reject(reply) => {
                    let script = Some(ScriptResult { reply, looked_at: Vec::new() });
                    (Some(Transaction { script, ..Transaction::default() }), None)
                }
            },
        };
        let room = match (&replacement, &forward.action) {
            (Some(transaction), _) => self.room_for(transaction.writes()),
            (None, EntryAction::Apply(write)) => self.room_for([write]),
            (None, EntryAction::Atomic(transaction)) => self.room_for(transaction.writes()),
            (None, EntryAction::LegacyPrepare(part)) => self.room_for(part.transaction.writes()),
            (None, EntryAction::LegacyCommit(part)) => self.room_for(part.transaction.writes()),
            (None, EntryAction::Upload(step)) => {
                let bytes = shard::room_for_upload(self.shard, step, self.memory.margin_bytes());
                self.growing.room_with_staged(self.group, self.shard.state(), [], bytes, self.memory)
            }
            (None, _) => Room::Available,
        };
        match room {
            Room::Available => {}
            Room::Unknown => return Admission::Wait,
            Room::Exhausted if may_pass_limit => {}
            // The outcome of a batch is proposed, and may free memory. Its client may have the
            // reply.
            Room::Exhausted if self.locks.held.is_none() && self.shard.batches().prepared().is_some() => {
                return Admission::Wait;
            }
            Room::Exhausted => return Admission::OutOfMemory,
        }
        let ChannelPosition { coordinator, number, .. } = forward.position;
        self.outbox.promise_reply(coordinator, Some(self.group), number, reply_bytes);
        if let (None, Some(copy)) = (&replacement, &mut copy) {
            copy.follow(self.shard.state(), &forward.action);
        }
        // A duplicate changes nothing, and neither does a write whose watched key has changed. If
        // either is possible, or the sandbox lacks the write's values, no later script runs until
        // the write is applied.
        let keeps_sandbox = copy.is_some()
            && !(forward.action.may_do_nothing() || forward.action.refers_to_upload())
            && forward.client.as_ref().is_none_or(|id| self.claim(id));
        self.sandbox = if keeps_sandbox { copy } else { None };
        let mut replacement = replacement.map(|done| Box::new(EntryAction::Atomic(Box::new(done))));
        legacy::flushes::update_action(replacement.as_deref_mut().unwrap_or(&mut forward.action));
        replacement.map_or(Admission::Propose, Admission::Replace)
    }

    /// Records the ID of a write in the sandbox. Returns `false` if the write may be a duplicate. A
    /// sandbox begins on the applied state, so its entries are the only unapplied ones.
    fn claim(&mut self, id: &ClientRequestId) -> bool {
        self.shard.dedup().ids().stays_new(id, &self.sandbox_ids) && self.sandbox_ids.insert(id.clone())
    }

    /// Runs a program. `None` if it has accessed a locked key, so that its result is void.
    fn run(&mut self, position: ChannelPosition, program: &Program, sandbox: &mut Sandbox) -> Option<Ran> {
        let timer = self.clock.start();
        sandbox.set_lead(self.lead);
        let ran = sandbox.run(program, self.scripts, self.subscribers, Source::Shard(self.shard.state()));
        let execution = timer.stop();
        self.executions.add(position, execution);
        self.events.extend(slow_command(self.group, position.coordinator, execution, Some(program)));
        let looked_at = ran.transaction.script.iter().flat_map(|script| &script.looked_at);
        let keys = (!ran.uses_unnamed_keys).then_some(looked_at.chain(&ran.rejected_after));
        let is_blocked = self.held().is_some_and(|held| held.keys.cover(keys));
        (!is_blocked).then_some(ran)
    }

    fn room_for<'w>(&mut self, writes: impl IntoIterator<Item = &'w Write>) -> Room {
        self.growing.room_for(self.group, self.shard.state(), writes, self.memory)
    }

    /// A discarded write is proposed again by its custodians, and so are the later ones of its
    /// origin.
    fn admit_tentative(&mut self, operation: &Operation) -> Admission {
        let origin = operation.dot.origin;
        if self.discarded.contains(&origin) {
            return Admission::Discard;
        }
        let is_blocked = self.held().is_some_and(|held| held.keys.block_write(&operation.write));
        if !is_blocked {
            self.work += datatypes::work::of_write(self.shard.state(), &operation.write);
            Admission::Propose
        } else if self.is_stuck() {
            self.discarded.push(origin);
            Admission::Discard
        } else if self.is_old() {
            Admission::Defer
        } else {
            Admission::Wait
        }
    }

    fn admit_sub_batch(&mut self, entries: usize, sub_batch: &mut SubBatch) -> Admission {
        let mut keys = match &self.locks.held {
            Some(held) if held.id == sub_batch.id && held.attempt < sub_batch.attempt => {
                KeyLocks::clone(&held.keys)
            }
            Some(held) if held.id == sub_batch.id => return Admission::Discard,
            _ if sub_batch.id <= self.locks.decided && !self.planted.is(Planted::PreparesTooLate) => {
                return self.reject(sub_batch, SubBatchRejection::Outdated(self.locks.decided));
            }
            // The sequencer sends it again.
            Some(_) if self.is_stuck() => return Admission::Discard,
            Some(_) if self.is_old() => return Admission::Defer,
            Some(_) => return Admission::Wait,
            None if self.turn.is_running(self.now) => return Admission::Defer,
            None => KeyLocks::default(),
        };
        let fresh = || Sandbox::for_keys_of(self.shard.state(), self.at, self.protocol);
        let is_first = entries == 0 && self.is_quiet;
        match work_limit::check_steps(
            self.shard.state(),
            &sub_batch.steps,
            sub_batch.fraction,
            is_first,
            fresh,
        ) {
            Verdict::Propose { .. } => {}
            Verdict::Wait => return Admission::Wait,
            Verdict::Reject(reply) => return self.reject(sub_batch, SubBatchRejection::TooMuchWork(reply)),
        }
        if sub_batch.most_growth_bytes.is_some_and(|most| growth_bytes(self.shard.state(), sub_batch) > most)
        {
            return self.reject(sub_batch, SubBatchRejection::TooMuchGrowth);
        }
        let writes = counted_writes(sub_batch);
        let staged_bytes = counted_staged_bytes(sub_batch);
        match self.growing.room_with_staged(self.group, self.shard.state(), writes, staged_bytes, self.memory)
        {
            Room::Available => {}
            Room::Unknown => return Admission::Wait,
            Room::Exhausted if sub_batch.may_pass_memory_limit => {}
            Room::Exhausted => return self.reject(sub_batch, SubBatchRejection::OutOfMemory),
        }
        let writes_nothing = || sub_batch.effects.is_empty() && sub_batch.steps.is_empty();
        if !(self.planted.is(Planted::WatchedNotLocked) && writes_nothing()) {
            keys.add(sub_batch);
        }
        let mut held = HeldLocks::new(sub_batch.id, sub_batch.attempt, keys, self.now, self.outbox.excused());
        held.fraction = Some(sub_batch.fraction);
        match &self.locks.held {
            Some(earlier) => held.since = earlier.since,
            None => self.turn.reset(),
        }
        self.locks.held = Some(held);
        legacy::flushes::update_sub_batch(sub_batch);
        Admission::Propose
    }

    fn reject(&mut self, sub_batch: &SubBatch, why: SubBatchRejection) -> Admission {
        let (to, message) = vote_message(self.group, sub_batch, Err(why));
        self.outbox.send(to, message);
        Admission::Discard
    }
}

/// An upper bound on how much a sub-batch grows the data.
fn growth_bytes(state: &ShardState, sub_batch: &SubBatch) -> u64 {
    let mut growth = EntryGrowth::default();
    let mut writes = counted_writes(sub_batch).peekable();
    while let Some(write) = writes.next() {
        growth.add(state, write, writes.peek().is_none());
    }
    growth.bytes().saturating_add(counted_staged_bytes(sub_batch))
}

/// The source of the first script in an action.
fn source_of(action: &EntryAction) -> Option<&Bytes> {
    let EntryAction::Run(program) = action else { return None };
    program.parts.iter().find_map(|part| if let Part::Script(it) = part { Some(&it.source) } else { None })
}

/// Whether an action is known to access a locked key. A script's keys are known only after its run.
fn accesses_locked_key(action: &EntryAction, locks: &KeyLocks) -> bool {
    match action {
        EntryAction::Apply(write) => locks.block_write(write),
        EntryAction::Read(read) => EntryAction::decode_read(read).is_some_and(|read| locks.block_read(&read)),
        EntryAction::Atomic(transaction) => {
            locks.cover(Some(transaction.watches.iter().map(|watch| &watch.key)))
                || transaction.steps.iter().any(|step| locks.cover(keys_of_step(step)))
        }
        EntryAction::Run(program) => locks.cover(Some(program.watches.iter().map(|watch| &watch.key))),
        // A shard holds one part at a time, of either kind.
        EntryAction::LegacyPrepare(_) | EntryAction::LegacyCommit(_) => true,
        EntryAction::Nothing
        | EntryAction::RejectOutOfMemory
        | EntryAction::RejectDiskFull
        | EntryAction::RejectLocked
        | EntryAction::Return(_)
        | EntryAction::Upload(_)
        | EntryAction::Sequence { .. } => false,
    }
}
