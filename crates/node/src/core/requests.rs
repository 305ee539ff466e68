//! Passes what coordinators and the sequencer forward to the component that serves it: strong
//! writes, reads of all levels, weak writes, and sub-batches.
//!
//! A write that was already applied gets its reply from the dedup table.

use crate::core::Core;
use crate::direct_reads::{forwarded_read, read_not_taken};
use datatypes::grows;
use group::leader::{Acceptance, registration_round};
use group::reads::PendingRead;
use group::vote_message;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, NodeId};
use proto::legacy::two_phase::TwoPhaseStep;
use proto::limits::MAX_DEADLINE_MS;
use proto::log::batch::{BatchId, SubBatch, SubBatchRejection};
use proto::log::entry::{ChannelPosition, EntryAction};
use proto::ops::Read;
use proto::peer::blocking::WaitingStep;
use proto::peer::sequencer::{BatchMessage, HOME, SEQUENCER_CHANNEL};
use proto::peer::{ForwardedWrite, Message, ReadRequirement, RejectReason, RejectedRequest};
use proto::request::error::Failure;
use proto::request::outcome::{Lookups, Outcome};
use proto::request::session::Session;
use proto::time::Mono;
use shard::split::counted_writes;
use shard::{ChannelOrder, ShardMachine};
use std::time::Duration;
use weak::{Weak, WeakRequest};
use worker::disk::growth_rejection;
use worker::levels::WeakAction;
use worker::outcomes::served_by;
use worker::time::Deadline;

impl Core {
    /// Handles a write that a coordinator has forwarded to the group's leader.
    pub(super) fn forwarded_write(&mut self, id: GroupId, forward: ForwardedWrite) {
        self.env.work.forwarded_writes += 1;
        let ChannelPosition { coordinator, incarnation, number, .. } = forward.position;
        let group = channel_of(id, &forward.position);
        if let Err(why) = self.take_write(id, forward) {
            let what = RejectedRequest::Write(number);
            self.env.outputs.outbox.answer(coordinator, Message::NotTaken { group, incarnation, what, why });
        }
    }

    /// Queues a write for proposal, if this node is the serving leader.
    fn take_write(&mut self, id: GroupId, forward: ForwardedWrite) -> Result<(), RejectReason> {
        let env = &mut self.env;
        let position = forward.position;
        let is_outdated = self.revocations.is_write_outdated(
            &env.facts,
            &env.outputs.outbox,
            position.coordinator.node(),
            forward.users_revision,
        );
        let group = env.replicas.groups.get_mut(&id).ok_or(RejectReason::NotLeader { leader: NodeId(0) })?;
        let view = group.view();
        if !view.leads {
            reached(Mark::WriteAtFollower);
            return Err(RejectReason::NotLeader { leader: view.leader.node() });
        }
        // A rejection needs WAL space too, because only a logged rejection is final.
        if !view.serves || env.facts.disk_health.is_out() {
            reached(Mark::WriteAtNewLeader);
            return Err(RejectReason::Busy);
        }
        let is_merged = !env.facts.config.planted.is(Planted::SessionNotMerged);
        let session = if is_merged { forward.session } else { Timestamp::ZERO };
        if !env.clock.merge_session(session, env.facts.now.wall_ms) {
            reached(Mark::SessionAheadOfClock);
            return Err(RejectReason::Busy);
        }
        let Some(shard) = group.shard() else { return Ok(()) };
        if shard.dedup().is_stale(position.coordinator, position.incarnation) {
            reached(Mark::WriteOfEarlierStart);
            return Ok(());
        }
        let mark = shard.dedup().mark(position.coordinator, position.incarnation);
        if position.number <= mark {
            if let Some(answer) = answer_from_table(channel_of(id, &position), shard, &position, env.facts.me)
            {
                env.outputs.outbox.answer(position.coordinator, answer);
            }
            return Ok(());
        }
        // The leader is about to propose the rules that the cluster's protocol has.
        let lacks_rules = matches!(forward.action, EntryAction::Upload(_))
            && shard.state().rules().has_legacy_value_limit();
        if is_outdated || lacks_rules {
            return Err(RejectReason::Busy);
        }
        if channel_of(id, &position) == SEQUENCER_CHANNEL {
            return as_result(self.with_sequencer(|sequencer, ctx| sequencer.accept(forward, mark, ctx)));
        }
        // A rejection goes through the log and consumes the sequence number. An earlier attempt may
        // still be in flight, and only one of the two may take effect. A known request ID still
        // gets its reply from the dedup table. The memory limit is checked when the leader proposes
        // the write (`memory`).
        let grows = match &forward.action {
            EntryAction::Apply(write) => grows(write),
            EntryAction::Atomic(transaction) => transaction.writes().any(grows),
            EntryAction::Run(program) => program.may_write(),
            EntryAction::Upload(step) => step.added_bytes() > 0,
            EntryAction::LegacyPrepare(part) => part.transaction.writes().any(grows),
            EntryAction::LegacyCommit(part) => part.transaction.writes().any(grows),
            EntryAction::Nothing
            | EntryAction::Read(_)
            | EntryAction::RejectOutOfMemory
            | EntryAction::RejectDiskFull
            | EntryAction::RejectLocked
            | EntryAction::Return(_)
            | EntryAction::Sequence { .. } => false,
        };
        let refused = if grows { growth_rejection(false, &env.facts.disk_health) } else { None };
        if refused.is_some() {
            reached(Mark::WriteRefusedForMemory);
        }
        env.replicas.dirty.insert(id);
        as_result(group.leader().accept(
            forward,
            refused,
            mark,
            env.facts.now.mono,
            env.outputs.outbox.excused(),
        ))
    }

    /// Handles a message for the sequencer or for a shard's leader. A node that is not the leader
    /// drops it, and the sender repeats it.
    pub(super) fn batch_message(&mut self, from: NodeId, id: GroupId, message: BatchMessage) {
        match message {
            BatchMessage::Vote { .. }
            | BatchMessage::Items { .. }
            | BatchMessage::Page { .. }
            | BatchMessage::Answers(_)
            | BatchMessage::Chunk { .. } => {
                return self.sequencer.receive(message, &mut self.env.batch_stats);
            }
            BatchMessage::Transferring => return self.sequencer_is_busy(),
            _ => {}
        }
        let Some(group) = self.env.replicas.groups.get(&id).filter(|group| group.view().leads) else {
            return;
        };
        if !group.view().serves {
            return self.participant.keep_early(id, from, message);
        }
        let message = match message.into_sub_batch() {
            Ok(sub_batch) => return self.sub_batch_received(id, sub_batch),
            Err(other) => other,
        };
        match message {
            BatchMessage::Outcome { id: batch, committed } => self.outcome_received(id, batch, committed),
            BatchMessage::OutcomeWanted { shard, id: batch } if id == HOME => {
                self.outcome_wanted(from, shard, batch)
            }
            message => self.participant.serve(
                &self.env.facts,
                &mut self.env.replicas,
                &mut self.env.outputs.outbox,
                from,
                id,
                message,
            ),
        }
    }

    /// Handles the messages for leaders that have begun to serve. Returns whether there were any.
    #[cold]
    pub(super) fn handle_early_messages(&mut self) -> bool {
        let due = self.participant.take_early(&self.env.replicas.groups);
        let has_any = !due.is_empty();
        for (from, id, message) in due {
            self.batch_message(from, id, message);
        }
        has_any
    }

    fn sub_batch_received(&mut self, id: GroupId, sub_batch: Box<SubBatch>) {
        // The outcome would bring this shard's log to the sequencer's time.
        if self.env.facts.disk_health.is_out()
            || !self.env.clock.accepts(sub_batch.id.time, self.env.facts.now.wall_ms)
        {
            return;
        }
        let needs_room = || sub_batch.chunk.is_some() || counted_writes(&sub_batch).any(grows);
        if growth_rejection(false, &self.env.facts.disk_health).is_some() && needs_room() {
            let (to, message) = vote_message(id, &sub_batch, Err(SubBatchRejection::DiskFull));
            return self.env.outputs.outbox.send(to, message);
        }
        self.with_group(id, |group, ctx| group.sub_batch_received(sub_batch, ctx));
        self.env.replicas.dirty.insert(id);
        // The delayed outcomes of other shards share the sub-batch's frames and fsyncs.
        self.participant.end_outcome_delays(&self.env.facts, &mut self.env.replicas);
    }

    fn outcome_received(&mut self, id: GroupId, batch: BatchId, committed: Option<Timestamp>) {
        self.with_group(id, |group, ctx| group.outcome_received(batch, committed, ctx));
        self.participant.schedule_outcome(&self.env.facts, &mut self.env.replicas, id);
    }

    fn outcome_wanted(&mut self, from: NodeId, shard: GroupId, batch: BatchId) {
        let env = &mut self.env;
        match self.sequencer.is_running(batch) {
            Some(true) => env
                .outputs
                .outbox
                .send(from, Message::Batch { group: shard, message: BatchMessage::Running(batch) }),
            // The commit is in flight.
            Some(false) => {}
            None => {
                self.with_group(HOME, |home, ctx| home.outcome_wanted(from, shard, batch, ctx));
                self.env.replicas.dirty.insert(HOME);
            }
        }
    }

    /// Handles a message about a blocked client, at the leader or at the client's node.
    pub(super) fn waiting_step(&mut self, from: CoordinatorId, id: GroupId, step: WaitingStep) {
        if let Some(term) = registration_round::requested_in(&step) {
            self.learn_leader(id, term, from.node());
        }
        if matches!(step, WaitingStep::Noted { .. } | WaitingStep::Ready { .. }) {
            return self.coordinator.waiting_step(from.node(), id, &step, &self.env.facts.routing);
        }
        // The client's node retries once it has learned the leader.
        let Some(group) = self.env.replicas.groups.get_mut(&id).filter(|group| group.still_leads()) else {
            return;
        };
        if let Some(step) = group.step_waiting(from, step) {
            self.env.outputs.outbox.answer(from, Message::Waiting { group: id, step });
        }
        self.env.replicas.dirty.insert(id);
    }

    /// A step of a cross-shard transaction that an earlier release began.
    pub(super) fn two_phase_step(&mut self, from: NodeId, id: GroupId, step: TwoPhaseStep) {
        // The sender retries if it needs a reply.
        let Some(group) = self.env.replicas.groups.get_mut(&id).filter(|group| group.view().serves) else {
            return;
        };
        if let Some((to, answer)) = group.two_phase_step(from, step) {
            self.env.outputs.outbox.send(to, answer);
        }
        self.env.replicas.dirty.insert(id);
    }

    /// The deadline of a request with this timeout.
    pub(super) fn until(&self, deadline_ms: u64) -> Mono {
        self.env.facts.now.mono + Duration::from_millis(deadline_ms.min(MAX_DEADLINE_MS))
    }

    /// Routes a read to the component that can meet its `demand`.
    pub(super) fn read_arrived(&mut self, id: GroupId, read: PendingRead, demand: ReadRequirement) {
        let env = &mut self.env;
        match demand {
            // The fast path has just rejected this worker's own reads, or will not run again in
            // this flush.
            ReadRequirement::Everything { after_write, dots }
                if read.coordinator == env.outputs.outbox.coordinator() =>
            {
                forwarded_read(
                    &mut env.replicas.groups,
                    &mut env.replicas.dirty,
                    &mut env.outputs.outbox,
                    id,
                    PendingRead { after_write, dots, ..read },
                );
            }
            ReadRequirement::Everything { after_write, dots } => {
                self.reads.queue_forwarded(id, PendingRead { after_write, dots, ..read });
            }
            ReadRequirement::EverythingAt { after_write, dots, at } => {
                env.clock.merge_session(at, env.facts.now.wall_ms);
                let min_expiry_time_ms = at.wall_ms();
                forwarded_read(
                    &mut env.replicas.groups,
                    &mut env.replicas.dirty,
                    &mut env.outputs.outbox,
                    id,
                    PendingRead { after_write, dots, min_expiry_time_ms, ..read },
                );
            }
            ReadRequirement::Session { session, max_staleness_ms } => {
                self.weak_read(id, read, Weak::Read, Some(session), max_staleness_ms);
            }
            ReadRequirement::AtCut { session, max_staleness_ms } => {
                self.weak_read(id, read, Weak::SequentialRead, Some(session), max_staleness_ms);
            }
            ReadRequirement::Nothing { max_staleness_ms } => {
                self.weak_read(id, read, Weak::Read, None, max_staleness_ms)
            }
            ReadRequirement::UpTo { at, dots, max_staleness_ms } => {
                self.safe_read(id, PendingRead { dots, ..read }, at, max_staleness_ms);
            }
        }
    }

    /// The time that a state must have reached to meet a staleness bound.
    fn oldest(&self, max_staleness_ms: Option<u64>) -> Option<Timestamp> {
        max_staleness_ms.map(|ms| Timestamp::from_wall_ms(self.env.facts.now.wall_ms.saturating_sub(ms)))
    }

    /// A read that is served beside the tentative writes. `kind` wraps it.
    fn weak_read(
        &mut self,
        id: GroupId,
        read: PendingRead,
        kind: fn(Read) -> Weak,
        session: Option<Session>,
        max_staleness_ms: Option<u64>,
    ) {
        let request = WeakRequest {
            coordinator: read.coordinator,
            incarnation: read.incarnation,
            id: read.id,
            deadline: Deadline::fixed(read.deadline),
            session,
            bound: self.oldest(max_staleness_ms).unwrap_or_default(),
            what: kind(read.read),
        };
        self.with_tentative(|tentative, ctx| tentative.weak_request(ctx, id, request));
    }

    /// Handles a causal or eventual write. A duplicate message has no effect.
    pub(super) fn forwarded_tentative(&mut self, from: CoordinatorId, message: Message) {
        let (Message::ForwardTentative { group, id, incarnation, deadline_ms, allowance_ms, acks, .. }
        | Message::ForwardTentativeSteps {
            group, id, incarnation, deadline_ms, allowance_ms, acks, ..
        }) = message
        else {
            return impossible();
        };
        let (session, client, action) = match message {
            Message::ForwardTentative { session, client, write, .. } => {
                (session, client, WeakAction::Command(write))
            }
            Message::ForwardTentativeSteps { session, client, steps, .. } => {
                (session, client, WeakAction::Transaction(steps))
            }
            _ => return impossible(),
        };
        if self.tentative.is_first_forward(from, incarnation, id) {
            let what = Weak::Write { action, client, required_replicas: usize::from(acks) };
            let allowance = Duration::from_millis(allowance_ms.into());
            let deadline =
                Deadline::excusing(allowance, self.until(deadline_ms), self.env.outputs.outbox.excused());
            let bound = Timestamp::ZERO;
            let request = WeakRequest { coordinator: from, incarnation, id, deadline, session, bound, what };
            self.with_tentative(|tentative, ctx| tentative.weak_request(ctx, group, request));
        }
    }

    /// Handles a sequential read. Any replica may serve it once its safe time has reached `at` and
    /// the staleness bound.
    fn safe_read(&mut self, id: GroupId, read: PendingRead, at: Timestamp, max_staleness_ms: Option<u64>) {
        let PendingRead { coordinator, incarnation, id: read_id, .. } = read;
        // The bound counts from this moment. A replica that lacks the time asks the leader for the
        // present, so that the next reader need not ask again.
        let bound = self.oldest(max_staleness_ms);
        let waits = !self.env.facts.config.planted.is(Planted::SessionNotAwaited);
        let at = if waits { at } else { Timestamp::ZERO };
        let ask_for = bound.map_or(at, |_| Timestamp::from_wall_ms(self.env.facts.now.wall_ms));
        let at = at.max(bound.unwrap_or_default());
        let Some(group) = self.env.replicas.groups.get_mut(&id) else {
            let why = RejectReason::NotLeader { leader: NodeId(0) };
            return read_not_taken(&mut self.env.outputs.outbox, id, coordinator, incarnation, read_id, why);
        };
        if group.add_replica_read(read, at, ask_for) {
            self.env.replicas.dirty.insert(id);
        } else {
            read_not_taken(
                &mut self.env.outputs.outbox,
                id,
                coordinator,
                incarnation,
                read_id,
                RejectReason::Busy,
            );
        }
    }

    /// Readers of another replica need the group's safe time to reach `at`.
    pub(super) fn time_wanted(&mut self, from: NodeId, id: GroupId, at: Timestamp) {
        self.bulk.prefer(from, id);
        let is_wanted = self.with_group(id, |group, ctx| {
            ctx.facts.knows_time() && group.want_time(at, ctx.facts.now.wall_ms, ctx.clock)
        });
        if is_wanted == Some(true) {
            self.env.replicas.dirty.insert(id);
        }
    }
}

/// The rejection that the coordinator gets, if any.
fn as_result(acceptance: Acceptance) -> Result<(), RejectReason> {
    match acceptance {
        Acceptance::Accepted => {}
        Acceptance::Stale => reached(Mark::WriteOfEarlierStart),
        Acceptance::Gap { after } => {
            reached(Mark::WriteAfterGap);
            return Err(RejectReason::Gap { after });
        }
        Acceptance::Busy => return Err(RejectReason::Busy),
    }
    Ok(())
}

/// The group by which a coordinator knows the write channel of this position.
fn channel_of(id: GroupId, position: &ChannelPosition) -> GroupId {
    if id == HOME && position.coordinator.is_to_sequencer() { SEQUENCER_CHANNEL } else { id }
}

/// The reply to a write that was already applied. Any replica can give it, because the dedup table
/// is committed state.
fn answer_from_table(
    group: GroupId,
    shard: &ShardMachine,
    position: &ChannelPosition,
    me: NodeId,
) -> Option<Message> {
    let ChannelOrder::Repeat(kept) = shard.dedup().place(position) else { return None };
    reached(Mark::WriteAnsweredFromTable);
    let outcome = kept.unwrap_or_else(|| Outcome::Failed(Failure::unknown()));
    let dots = if group == SEQUENCER_CHANNEL {
        shard.arbitration().all_dots()
    } else {
        shard.dots_of_stored(&outcome)
    };
    Some(Message::WriteReply {
        group,
        incarnation: position.incarnation,
        number: position.number,
        outcome: served_by(outcome, me, Default::default()),
        dots,
        lookups: Lookups::default(),
    })
}
