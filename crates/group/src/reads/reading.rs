//! Serves reads: linearizable ones at the leader, sequential ones at any replica.
//!
//! `leader_reads` and `replica_reads` decide which reads are ready; this module executes them. A
//! read of a key that expires after the log's last entry, but before now, waits for an entry at the
//! current time, so that no clock decides the expiry. A read that its connection sent between two
//! writes is a log entry, and is served when that is applied.
//!
//! The crate `weak` serves causal and eventual reads, which also see tentative writes.

use crate::execution::slow_command;
use crate::reads::leader_reads::{LeaseTerms, PendingRead, Reads};
use crate::{Group, GroupContext};
use consensus::View;
use datatypes::effort::effort;
use datatypes::reply_estimate;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, LogIndex};
use proto::log::entry::{ChannelPosition, EntryAction};
use proto::ops::Read;
use proto::peer::{Awaited, Message, RejectReason, RejectedRequest};
use proto::request::outcome::{Certificate, Outcome, State};
use proto::time::{Mono, Now};
use shard::query::{ReadResult, needs_empty_entry, serve_within_limit};
use shard::{ShardMachine, StateMachine};
use worker::network::Outbox;
use worker::time::Clock;

/// A read that visits at most this many elements is always served immediately.
pub const SMALL_EFFORT: usize = 256;
/// A read that visits more elements than this may outlast a lease.
const SLOW_EFFORT: usize = 65_536;

/// Executes a coordinator's read on the state of the time `as_of`, with expiry as of `now_ms`.
#[inline]
fn serve(
    group: GroupId,
    shard: &ShardMachine,
    coordinator: CoordinatorId,
    read: &Read,
    as_of: Timestamp,
    now_ms: u64,
    ctx: &mut GroupContext<'_>,
) -> (ReadResult, Certificate) {
    let timer = ctx.facts.config.execution_clock.start();
    let answered = serve_within_limit(shard, now_ms.max(as_of.wall_ms()), read);
    let execution = timer.stop();
    ctx.events.extend(slow_command(group, coordinator, execution, None));
    let certificate = Certificate { version: answered.version, as_of, served_by: ctx.outbox.me(), execution };
    (answered, certificate)
}

/// Defers a read of many elements without executing it, if its reply would find no room. Returns
/// whether it has.
#[inline]
fn defer_unread(shard: &ShardMachine, pending: &PendingRead, outbox: &mut Outbox) -> bool {
    let PendingRead { coordinator, incarnation, id, read, .. } = pending;
    if outbox.has_room_for_reply(coordinator.node()) || effort(shard.state(), read) <= SMALL_EFFORT {
        return false;
    }
    let bytes = reply_estimate::of_read(shard.state(), read);
    let is_large = outbox.room().is_large(bytes);
    if is_large {
        outbox.defer(*coordinator, *incarnation, Awaited::Read(*id), bytes);
    }
    is_large
}

/// Serves a read that was sent on a coordinator's write channel, from the state at its entry.
pub(crate) fn serve_at_entry(
    group: GroupId,
    shard: &ShardMachine,
    position: ChannelPosition,
    read: &[u8],
    ctx: &mut GroupContext<'_>,
) -> Option<Message> {
    let at = shard.last();
    let read = EntryAction::decode_read(read)?;
    let (answered, certificate) = serve(group, shard, position.coordinator, &read, at, at.wall_ms(), ctx);
    Some(Message::WriteReply {
        group,
        incarnation: position.incarnation,
        number: position.number,
        outcome: Outcome::Done { reply: answered.reply, certificate },
        dots: answered.dots,
        lookups: answered.lookups,
    })
}

impl Group {
    /// Whether a lease proves that the local state includes everything committed at this moment.
    pub fn is_newest_at(&self, now: Mono) -> bool {
        let view = self.view();
        view.serves
            && !self.replica.frozen()
            && self.applied.0 >= view.committed
            && self.leader_state.reads.has_lease(now, view.term)
    }

    /// Whether this follower holds a read lease at this moment.
    #[inline]
    pub fn has_read_lease(&self, now: Mono) -> bool {
        self.replica_reads.lease.holds(self.view().term, now)
    }

    /// The end of this follower's newest read lease in the current term.
    pub fn read_lease_end(&self) -> Option<Mono> {
        self.replica_reads.lease.end(self.view().term)
    }

    /// Whether a read may outlast a lease.
    pub(crate) fn is_slow(&self, read: &Read) -> bool {
        self.machine.as_shard().is_some_and(|shard| effort(shard.state(), read) > SLOW_EFFORT)
    }

    /// The terms of this leader's lease. A clock that may stop cannot measure one, which is
    /// harmless only while no other replica can be elected.
    #[inline]
    pub(crate) fn lease_terms(&self, ctx: &GroupContext<'_>) -> LeaseTerms {
        let terms = ctx.reads.lease();
        let is_safe = !ctx.facts.clock_may_stop || self.replica.is_only_voter();
        LeaseTerms { enabled: terms.enabled && is_safe, ..terms }
    }

    /// Proves the waiting reads by the lease, or begins a round for them.
    pub(crate) fn begin_reads(&mut self, view: View, ctx: &mut GroupContext<'_>) {
        let terms = self.lease_terms(ctx);
        let reads = &mut self.leader_state.reads;
        if !terms.enabled {
            reads.end_lease();
        }
        let is_stale = ctx.facts.planted().is(Planted::LeaseByAnEarlierClock);
        let now = if is_stale { ctx.facts.stepped_at } else { ctx.facts.now.mono };
        reads.use_lease(now, view.term, view.committed, terms);
        if reads.wants_round() {
            let number = reads.begin_round(ctx.facts.now.mono);
            if ctx.facts.planted().is(Planted::ReadWithoutRound) {
                reads.proven(number, view.committed, view.term, terms);
            }
            self.replica.read_index(number);
        }
    }

    /// Serves the proven linearizable reads whose other conditions are met. Returns whether a read
    /// has begun to wait for an empty entry, which is then to be proposed.
    #[inline]
    pub(crate) fn answer_reads(&mut self, ctx: &mut GroupContext<'_>) -> bool {
        !self.leader_state.reads.is_empty() && ctx.facts.knows_time() && self.answer_proven_reads(ctx)
    }

    fn answer_proven_reads(&mut self, ctx: &mut GroupContext<'_>) -> bool {
        let waits = !ctx.facts.planted().is(Planted::ReadBeforeApplied);
        let applied = if waits { self.applied.0 } else { LogIndex(u64::MAX) };
        let StateMachine::Shard(shard) = &self.machine else { return false };
        let mut wants_entry = false;
        let ready = self.leader_state.reads.take_answerable(applied, |read| {
            let is_due = shard.dedup().mark(read.coordinator, read.incarnation) >= read.after_write
                && ctx.tentative.is_settled(self.id, &read.dots, shard);
            let is_locked =
                is_due && shard.is_locked(&read.read) && !ctx.facts.planted().is(Planted::PreparedKeyRead);
            read.met_lock |= is_locked;
            is_due && !is_locked
        });
        for mut proven in ready {
            let safe = shard.last();
            let wall_ms = ctx.clock.peek(ctx.facts.now.wall_ms).wall_ms();
            let is_first_attempt = proven.read.expiry_time_ms.is_none();
            let expiry_time_ms = *proven.read.expiry_time_ms.get_or_insert(wall_ms);
            if safe.wall_ms() < expiry_time_ms
                && needs_empty_entry(shard.state(), expiry_time_ms, &proven.read.read)
            {
                reached(Mark::ReadAwaitsExpiry);
                wants_entry |= is_first_attempt;
                self.leader_state.want_time(Timestamp::from_wall_ms(expiry_time_ms));
                self.leader_state.reads.put_back(proven);
                continue;
            }
            // That time was too far ahead to merge. The coordinator retries until it no longer is.
            let PendingRead { coordinator, incarnation, id, min_expiry_time_ms, .. } = proven.read;
            if expiry_time_ms < min_expiry_time_ms
                && needs_empty_entry(shard.state(), min_expiry_time_ms, &proven.read.read)
            {
                let what = RejectedRequest::Read(id);
                let why = RejectReason::Busy;
                ctx.outbox.answer(coordinator, Message::NotTaken { group: self.id, incarnation, what, why });
                continue;
            }
            if defer_unread(shard, &proven.read, ctx.outbox) {
                continue;
            }
            if !ctx.reads.may_answer(shard, &proven.read.read) {
                self.postponed = true;
                self.leader_state.reads.put_back(proven);
                continue;
            }
            let (answered, mut certificate) =
                serve(self.id, shard, coordinator, &proven.read.read, safe, expiry_time_ms, ctx);
            certificate.execution.met_lock = proven.read.met_lock;
            let outcome = Outcome::Done { reply: answered.reply, certificate };
            let message = Message::ReadReply {
                incarnation: proven.read.incarnation,
                id: proven.read.id,
                outcome,
                seen: answered.seen,
                dots: answered.dots,
                state: State::Committed,
                age_ms: 0,
                lookups: answered.lookups,
            };
            match proven.valid_until {
                Some(until) => self.leader_state.reads.hold(proven.read, message, until),
                None => ctx.outbox.answer(proven.read.coordinator, message),
            }
        }
        wants_entry
    }

    /// Sends the replies that were read under a lease, if a new clock reading shows that the lease
    /// still held.
    pub fn recheck_lease(&mut self, ctx: &mut GroupContext<'_>) {
        let is_rechecked = !ctx.facts.planted().is(Planted::LeaseByAnEarlierClock);
        let now = if is_rechecked { ctx.facts.now.mono } else { Mono(0) };
        for (coordinator, answer) in self.leader_state.reads.release_held(now) {
            ctx.outbox.answer(coordinator, answer);
        }
    }

    /// Serves the sequential reads for which this replica is new enough. For the others it asks the
    /// leader to advance the safe time.
    #[inline]
    pub(crate) fn answer_safe_reads(&mut self, ctx: &mut GroupContext<'_>) {
        if !self.replica_reads.safe.is_empty() && ctx.facts.knows_time() {
            self.answer_waiting_safe_reads(ctx);
        }
    }

    fn answer_waiting_safe_reads(&mut self, ctx: &mut GroupContext<'_>) {
        let StateMachine::Shard(shard) = &self.machine else { return };
        let now = ctx.facts.now.mono;
        let by_clock =
            ctx.facts.planted().is(Planted::SafeTimeByClock).then(|| ctx.clock.peek(ctx.facts.now.wall_ms));
        let safe_time = |read: &Read| by_clock.unwrap_or_else(|| shard.safe_time_for_read(read));
        let is_ready = |read: &PendingRead| {
            ctx.tentative.is_settled(self.id, &read.dots, shard) && !shard.shows_later_version(&read.read)
        };
        for mut waiting in self.replica_reads.safe.take_answerable(safe_time, is_ready) {
            let safe = safe_time(&waiting.read.read);
            let wall_ms = ctx.clock.peek(ctx.facts.now.wall_ms).wall_ms();
            if !waiting.awaits_expiry
                && safe.wall_ms() < wall_ms
                && needs_empty_entry(shard.state(), wall_ms, &waiting.read.read)
            {
                waiting.await_expiry(Timestamp::from_wall_ms(wall_ms));
                self.replica_reads.safe.put_back(waiting);
                continue;
            }
            if defer_unread(shard, &waiting.read, ctx.outbox) {
                continue;
            }
            if !ctx.reads.may_answer(shard, &waiting.read.read) {
                self.postponed = true;
                self.replica_reads.safe.put_back(waiting);
                continue;
            }
            let (answered, certificate) =
                serve(self.id, shard, waiting.read.coordinator, &waiting.read.read, safe, wall_ms, ctx);
            let message = Message::ReadReply {
                incarnation: waiting.read.incarnation,
                id: waiting.read.id,
                outcome: Outcome::Done { reply: answered.reply, certificate },
                seen: answered.seen,
                dots: answered.dots,
                state: State::Committed,
                age_ms: ctx.facts.now.wall_ms.saturating_sub(safe.wall_ms()),
                lookups: answered.lookups,
            };
            ctx.outbox.answer(waiting.read.coordinator, message);
        }
        let view = self.view();
        let timeout = || ctx.outbox.round_trips().reply_timeout(view.leader.node());
        let Some(at) = self.replica_reads.safe.time_to_ask_for(now, timeout) else { return };
        self.ask_for_time(at, ctx.facts.now.wall_ms, ctx.clock, ctx.outbox);
    }

    /// Asks the leader to advance the safe time for reads that wait in a frontend. It asks for the
    /// newest time that a session can carry, so that the entry serves other bursts too. Returns
    /// whether the group needs a pump.
    pub fn ask_for_time_of_burst(
        &mut self,
        needed: Timestamp,
        now: Now,
        clock: &mut Clock,
        outbox: &mut Outbox,
    ) -> bool {
        let at = needed.max(clock.newest_seen());
        let view = self.view();
        let timeout = || outbox.round_trips().reply_timeout(view.leader.node());
        let should_ask = self.replica_reads.safe.should_ask(needed, at, now.mono, timeout);
        if should_ask {
            self.ask_for_time(at, now.wall_ms, clock, outbox);
        }
        should_ask && view.serves
    }

    fn ask_for_time(&mut self, at: Timestamp, wall_ms: u64, clock: &mut Clock, outbox: &mut Outbox) {
        let view = self.view();
        if view.serves {
            self.leader_state.want_time(clock.grant(at, wall_ms));
        } else if view.leader.0 != 0 && !view.leads {
            outbox.send(view.leader.node(), Message::TimeWanted { group: self.id, at });
        }
    }

    /// Queues a linearizable read at the leader.
    pub fn add_leader_read(&mut self, read: PendingRead) {
        self.machine.track_watches(&read.read);
        let is_slow = self.is_slow(&read.read);
        self.leader_state.reads.add(PendingRead { is_slow, ..read });
    }

    /// Queues a sequential read until the safe time reaches `at`. The leader may be asked for an
    /// entry of the time `ask_for`. Returns false if too many reads wait.
    pub fn add_replica_read(&mut self, read: PendingRead, at: Timestamp, ask_for: Timestamp) -> bool {
        let safe = self.shard().map_or(Timestamp::ZERO, |shard| shard.safe_time_for_read(&read.read));
        self.replica_reads.safe.add(read, at, ask_for, safe)
    }

    /// The linearizable reads that wait.
    #[inline]
    pub fn leader_reads(&self) -> &Reads {
        &self.leader_state.reads
    }

    /// Whether reads wait for the writes that their sessions' dots cover.
    pub fn has_reads_with_dots(&self) -> bool {
        self.replica_reads.safe.has_dots() || self.leader_state.reads.has_dots()
    }
}

impl Group {
    /// Advances the safe time to `at` for a reader on any replica. A leader queues an empty entry
    /// and returns `true`. A follower ignores the request, and the reader's replica repeats it.
    pub fn want_time(&mut self, at: Timestamp, wall_ms: u64, clock: &mut Clock) -> bool {
        if !self.view().serves {
            return false;
        }
        // The reader may be waiting for an outcome.
        self.queue_outcome(Mono::default(), true);
        if at <= self.machine.last() {
            return self.leader_state.proposals_wait();
        }
        // If the time is too far ahead, the leader grants the present. Other readers may wait for
        // less.
        let granted = clock.grant(at, wall_ms);
        if granted < at {
            reached(Mark::TimeGrantedInPart);
        }
        self.leader_state.want_time(granted);
        true
    }
}
