//! Dispatches peer messages to the core's components.
//!
//! The core rejects a corrupt frame with an event, and relays a frame addressed to another node
//! (`relay`). It trusts a message only where that can do no harm: `consensus::admit` validates Raft
//! messages, the order of the write channel protects forwarded writes, and digests protect
//! snapshots.

use crate::Core;
use crate::members::catch_up::FIRST_READ_ID;
use bytes::Bytes;
use coordinator::reads::ReadReply;
use coordinator::write_channel::Rejection;
use group::leader_reads::PendingRead;
use group::{Group, registration_round};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::GroupSet;
use proto::abridged;
use proto::blocking::WaitingStep;
use proto::frame::{Addresses, Frame};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId, ReplicaId};
use proto::limits::MAX_DEADLINE_MS;
use proto::ops::Read;
use proto::outcome::Outcome;
use proto::peer::{
    Announce, ConsensusKind, ConsensusMessage, Message, ReadRequirement, RejectReason, RejectedRequest,
};
use proto::session::Session;
use proto::tentative::Dots;
use proto::time::Mono;
use proto::two_phase::TwoPhaseStep;
use shard::rebuilds::Rebuild;
use std::time::Duration;
use weak::tentative::{Tentative, Weak, WeakRequest, WriteBatch};
use worker::deadline::Deadline;
use worker::event::Event;
use worker::io::{Input, Output};
use worker::siblings::messages::WorkerMessage;
use worker::sleep::Offers;
use worker::weak_action::WeakAction;

/// After this many leader messages that prove lost state, the node empties its data directory.
const PROOFS_OF_LOSS: u32 = 3;

impl Core {
    /// Handles a frame from the link to `from`, which created or relayed it.
    pub(crate) fn frame(&mut self, from: NodeId, bytes: &Bytes) {
        match Frame::addresses(bytes) {
            Ok(addresses) if addresses.destination != self.me => {
                self.mesh.frame_received(from, self.now.mono);
                return self.relay(from, addresses, bytes);
            }
            Ok(Addresses { cores, .. })
                if cores.destination != self.layout.me && cores.destination <= self.layout.last =>
            {
                self.mesh.frame_received(from, self.now.mono);
                return self.pass_on(cores.destination, Input::Frame { from, bytes: bytes.clone() });
            }
            Ok(_) => {}
            Err(why) => return self.reject(from, why.to_string()),
        }
        let (frame, mut payload) = match Frame::open(bytes) {
            Ok(opened) => opened,
            Err(why) => return self.reject(from, why.to_string()),
        };
        let source = frame.source;
        if source != from && (source == self.me || !self.metadata.members.contains_key(&source)) {
            return self.reject(from, format!("a relayed frame from node {source}, which is not a member"));
        }
        if self.layout.is_first() {
            self.mesh.frame_received(from, self.now.mono);
            self.outbox.set_last_core(source, frame.cores.last);
            if self.peers.frame_received(source, self.now.mono, &mut self.events) {
                self.outbox.set_silent(source, false);
            }
        }
        let sender = CoordinatorId::of(source, frame.cores.source);
        loop {
            // Most messages are those of Raft. They are handled where they are, without a move.
            let mut next = payload.next_message();
            let Some(message) = &mut next else { break };
            self.mesh.received += 1;
            instruments::marks::heard(message);
            if let Message::Consensus { group, from: replica, to, message } = message
                && self.layout.has(*group)
            {
                self.consensus_message(source, *group, (*replica, *to), message);
                continue;
            }
            let Some(message) = next else { break };
            match message {
                // Link states are accepted only from direct peers.
                Message::Links { states } if source == from && self.layout.is_first() => {
                    self.link_states_received(states)
                }
                Message::Links { .. } => {}
                message if self.layout.is_alone() => self.message_of_peer(sender, message),
                message => match self.layout.recipient(&message).filter(|core| *core != self.layout.me) {
                    Some(core) => self.outbox.post(core, WorkerMessage::Message(sender, message)),
                    None => self.message_of_peer(sender, message),
                },
            }
        }
        if let Err(why) = payload.finish() {
            self.reject(from, why.to_string());
        }
    }

    #[inline]
    pub(crate) fn message_of_peer(&mut self, sender: CoordinatorId, message: Message) {
        match self.owns_keys(&message) {
            true => self.message(sender, message),
            false => self.reject(sender.node(), "a request for keys of another shard".to_owned()),
        }
    }

    pub(crate) fn reject(&mut self, node: NodeId, why: String) {
        self.events.push(Event::PeerRejected { node, why });
    }

    /// Dispatches one message from a peer or from this node itself.
    pub(crate) fn message(&mut self, sender: CoordinatorId, message: Message) {
        let (from, now) = (sender.node(), self.now.mono);
        match message {
            Message::Announce(announce) => self.announced(from, announce),
            Message::Ping { sent_ns } => self.outbox.answer(sender, Message::Pong { sent_ns }),
            Message::Pong { sent_ns } => self.outbox.ponged(from, Mono(sent_ns), now),
            Message::Idle { leads, follows } => {
                let (leads, follows) = (GroupSet::from_bits(&leads), GroupSet::from_bits(&follows));
                self.offers_received(sender, Offers { leads, follows });
            }
            Message::Usage(usage) => self.usage_reported(from, usage),
            Message::Memory(report) => self.memory_reported(from, &report),
            Message::ShardWeights { weights } => self.weights_reported(weights),
            Message::SlowPeers { nodes } => self.slow_nodes.record(from, nodes, now),
            Message::Links { .. } => {} // only from other nodes, and handled with their frame
            Message::Consensus { group, from: replica, to, mut message } => {
                self.consensus_message(from, group, (replica, to), &mut message);
            }
            Message::ForwardWrite { group, forward } => self.forwarded_write(group, forward),
            Message::WriteReply { group, incarnation, number, outcome, dots, lookups } => {
                if !self.can_serve_locally(from, group, number, &outcome) {
                    let seen = (&dots, lookups);
                    self.coordinator.handle_write_reply(group, incarnation, number, outcome, seen, now);
                }
            }
            Message::NotTaken { group, incarnation, what, why } => {
                let rejection = Rejection { from, why, now, outbox: &self.outbox };
                self.coordinator.not_taken(group, incarnation, what, &rejection, &self.routing);
            }
            Message::ForwardRead { group, id, incarnation, demand, deadline_ms, read } => {
                let read = PendingRead::new(sender, incarnation, id, self.until(deadline_ms), read);
                self.read_arrived(group, read, demand);
            }
            reply @ Message::ReadReply { id: FIRST_READ_ID.., .. } => self.target_received(&reply),
            Message::ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups } => {
                let joins = !self.config.planted.is(Planted::ReadDoesNotJoinDots);
                let observed = Session::new(seen, if joins { dots } else { Dots::NONE });
                let answered = ReadReply { outcome, observed, state, age_ms, lookups };
                self.coordinator.handle_read_reply(incarnation, id, answered);
            }
            message @ (Message::ForwardTentative { .. } | Message::ForwardTentativeSteps { .. }) => {
                self.forwarded_tentative(sender, message);
            }
            Message::CopiesWanted { group, dots, as_of } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.copies_wanted(ctx, from, group, (dots, as_of))
                });
            }
            Message::Copies { group, copies } => {
                self.with_tentative(|tentative, ctx| tentative.copies_received(ctx, from, group, copies));
            }
            Message::HintPromiseWanted { group } => {
                self.with_tentative(|tentative, ctx| tentative.hint_promise_wanted(ctx, from, group));
            }
            Message::HintPromise { group, promise } => {
                self.with_tentative(|tentative, ctx| tentative.hint_promised(ctx, from, group, promise));
            }
            Message::CausalUse { age_ms } => {
                self.stable.note_use_elsewhere(now, Duration::from_millis(age_ms))
            }
            Message::Region(message) => self.with_stable(|stable, ctx| stable.mate_said(ctx, from, *message)),
            Message::QuotaReport { budget_bytes, shards } => {
                self.quotas.reported(now, from, budget_bytes, &shards, &self.routing);
            }
            Message::ChangeQuota { group: id, since, quota } => {
                if let Some(group) = self.groups.get_mut(&id).filter(|group| group.view().serves)
                    && group
                        .machine
                        .as_shard()
                        .and_then(|shard| shard.quota())
                        .is_some_and(|it| it.since == since)
                {
                    group.leader_state.propose_quota(since, quota, 0);
                    self.dirty.insert(id);
                }
            }
            Message::TentativeReply { incarnation, id, outcome, session, dot } => {
                if let Some((group, dot)) = self.coordinator.note_step_down(incarnation, id, dot) {
                    self.outbox.post_to_all(|| WorkerMessage::SteppedDown(group, dot));
                }
                self.coordinator.handle_tentative_reply(from, incarnation, id, outcome, &session, dot);
            }
            Message::ReplicateTentative { group, origin, after, operations, covered } => {
                let stretch = WriteBatch { origin, after, operations, covered };
                self.with_tentative(|tentative, ctx| tentative.replicated(ctx, from, group, stretch));
            }
            Message::TentativeWanted { group, covered } => {
                self.with_tentative(|tentative, ctx| tentative.wanted(ctx, from, group, &covered));
            }
            Message::TentativeStored { group, origin, number } => {
                self.with_tentative(|tentative, ctx| tentative.stored(ctx, from, group, origin, number));
            }
            Message::ProposeTentative { group, operations } => {
                self.with_tentative(|tentative, ctx| tentative.submitted(ctx, from, group, operations));
            }
            Message::HandOffHints { group, operations } => {
                self.with_tentative(|tentative, ctx| tentative.handle_hints(ctx, from, group, operations));
            }
            Message::HintsTaken { group, origin, number } => {
                self.with_tentative(|tentative, ctx| tentative.hints_taken(ctx, from, group, origin, number));
                self.share_resolved_hints(group);
            }
            Message::Heard { group, at, clock, wants_promise } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.hear(ctx, from, group, (at, clock), wants_promise)
                });
            }
            Message::StateDigests { digests } => {
                if self.layout.is_first() {
                    self.outbox.post_to_all(|| {
                        WorkerMessage::Message(sender, Message::StateDigests { digests: digests.clone() })
                    });
                }
                self.with_digests(|known, ctx| known.receive(ctx, from, digests));
            }
            Message::RebuildWanted { group, replica, nonce, data_dir, base } => {
                if replica.node() != from {
                    return self.reject(from, "a request to rebuild another node's replica".to_owned());
                }
                self.rebuild_wanted(group, replica, Rebuild { nonce, data_dir }, base);
            }
            Message::MayGo { group, replica } => self.removal_requested(from, group, replica),
            Message::Go { group, replica, at } => self.removal_permitted(group, replica, at),
            Message::OriginLeaving { group, origin, since } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.origin_leaving(ctx, from, group, origin, since)
                });
            }
            Message::OriginState { group, origin, resolved, at, since } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.left_behind(ctx, group, (origin, since), &resolved, at);
                });
            }
            Message::SummariesWanted { group, keys } => {
                self.with_tentative(|_, ctx| Tentative::summaries_wanted(ctx, from, group, keys));
            }
            Message::Summaries { group, report } => {
                self.with_tentative(|tentative, ctx| tentative.values_reported(ctx, group, &report));
            }
            Message::LeftoversWanted { group, origin } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.handle_leftovers_query(ctx, from, group, origin)
                });
            }
            Message::NoLeftovers { group, origin } => self.tentative.no_leftovers(from, group, origin),
            Message::Watermark { watermarks } => {
                self.with_tentative(|tentative, ctx| tentative.folded(ctx, from, watermarks));
            }
            Message::PendingWatermark(pending) => {
                self.with_tentative(|tentative, ctx| tentative.pending_watermark(ctx, from, pending));
            }
            Message::ResolvedWanted { group, origin } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.handle_resolved_query(ctx, sender, group, origin)
                });
            }
            Message::Resolved { group, origin, number, at } => {
                self.tentative.resolved_elsewhere(group, origin, number, at);
            }
            Message::ChangedKeys { group, step } => self.changed_keys_step(from, group, step),
            Message::GcFloorWanted { group } => {
                self.with_tentative(|tentative, ctx| tentative.handle_promise_request(ctx, from, group));
            }
            Message::GcFloorPromise { group, origin, gc_floor } => {
                self.with_tentative(|tentative, ctx| {
                    tentative.handle_promise(ctx, from, group, origin, gc_floor);
                });
            }
            Message::Evict { group: id, victims } => {
                if let Some(group) = self.groups.get_mut(&id) {
                    self.eviction.propose(group, victims);
                    self.dirty.insert(id);
                }
            }
            Message::Accessed { group, hashes } => {
                self.with_group(group, |group, ctx| group.record_accesses(&hashes, ctx.now.wall_ms));
            }
            Message::Pull { group, id, pull } => self.pull_arrived(group, (sender, id), &pull),
            Message::Pulled { group, id, pulled } => self.coordinator.pulled(group, id, pulled),
            Message::TimeWanted { group, at } => self.time_wanted(from, group, at),
            Message::Snapshot { group, step } => self.snapshot_step(from, group, step),
            Message::ProposeMetadata { .. } if self.is_change_outdated(from) => {}
            Message::ProposeMetadata { change } => self.change_arrived(change),
            Message::Admin(message) => self.admin_arrived(from, message),
            Message::MetadataWanted { have } => self.metadata_wanted(from, have),
            Message::MetadataCopy { index, state } => self.metadata_copied(from, index, &state),
            Message::Waiting { group, step } => self.waiting_step(sender, group, step),
            Message::TwoPhase { group, step } => self.two_phase_step(from, group, step),
            Message::Batch { group, message } => self.batch_message(from, group, message),
            Message::Unlocked { group } => self.coordinator.keys_unlocked(from, group),
            Message::Resent { group: id } => {
                self.groups.get_mut(&id).into_iter().for_each(|group| group.writes_resent(sender));
                self.dirty.insert(id);
            }
            Message::SequencerReplies { incarnation, replies } => {
                self.coordinator.handle_sequencer_replies(incarnation, replies, now);
            }
            Message::Subscribers { incarnation, number, step } => {
                self.subscribers_step(from, incarnation, number, step);
            }
        }
    }

    /// Handles a message about a blocked client, at the leader or at the client's node.
    fn waiting_step(&mut self, from: CoordinatorId, id: GroupId, step: WaitingStep) {
        if let Some(term) = registration_round::requested_in(&step) {
            self.learn_leader(id, term, from.node());
        }
        if matches!(step, WaitingStep::Noted { .. } | WaitingStep::Ready { .. }) {
            return self.coordinator.waiting_step(from.node(), id, &step, self.now.mono, &self.routing);
        }
        // The client's node retries once it has learned the leader.
        let Some(group) = self.groups.get_mut(&id).filter(|group| group.still_leads()) else { return };
        if let Some(step) = group.waiting_pops.step(from, step) {
            self.outbox.answer(from, Message::Waiting { group: id, step });
        }
        self.dirty.insert(id);
    }

    /// A step of a cross-shard transaction that an earlier release began.
    fn two_phase_step(&mut self, from: NodeId, id: GroupId, step: TwoPhaseStep) {
        // The sender retries if it needs a reply.
        let Some(group) = self.groups.get_mut(&id).filter(|group| group.view().serves) else { return };
        if let Some((to, answer)) = group.two_phase_step(from, step) {
            self.outbox.send(to, answer);
        }
        self.dirty.insert(id);
    }

    /// The deadline of a request with this timeout.
    fn until(&self, deadline_ms: u64) -> Mono {
        self.now.mono + Duration::from_millis(deadline_ms.min(MAX_DEADLINE_MS))
    }

    fn consensus_message(
        &mut self,
        from: NodeId,
        id: GroupId,
        (replica, to): (ReplicaId, ReplicaId),
        message: &mut ConsensusMessage,
    ) {
        let is_here = match self.groups.get(&id) {
            Some(group) => to == group.replica_ref().id(),
            None => to.node() == self.me,
        };
        if replica.node() == from && to.node() == self.me && !is_here {
            return; // for a replica that was deleted or does not exist yet
        }
        if replica.node() != from || !is_here {
            return self.reject(from, "a Raft message with the wrong sender or recipient".to_owned());
        }
        if message.kind == ConsensusKind::Append && !message.context.is_empty() {
            match abridged::restore(message, |omission| self.coordinator.omitted_write(id, omission)) {
                Some(()) => reached(Mark::AppendRestored),
                None => return reached(Mark::AppendNotRestored),
            }
        }
        self.sleep.stepped(id);
        let is_response = message.kind == ConsensusKind::AppendResponse;
        let stepped = self.with_group(id, |group, ctx| {
            let before = group.view();
            let has_forgotten = group.step(replica, message, ctx);
            // A response that commits nothing leaves nothing to do.
            (has_forgotten, is_response && group.view() == before && !group.replica_ref().has_work())
        });
        let Some((has_forgotten, is_done)) = stepped else { return };
        if !is_done {
            self.dirty.insert(id);
        }
        if has_forgotten {
            self.has_forgotten(id);
        }
    }

    /// Handles proof that the data directory was rolled back: the machine was restored from a
    /// snapshot, or the disk lost fsynced writes. The node cannot tell what it has acknowledged
    /// since.
    fn has_forgotten(&mut self, id: GroupId) {
        self.proofs_of_loss += 1;
        if self.proofs_of_loss == PROOFS_OF_LOSS {
            self.fatal = true;
            self.out.push(Output::Forgotten {
                message: format!(
                    "the data directory lacks entries that this node has acknowledged in group {id}: it was restored from a snapshot, or its disk has lost writes"
                ),
            });
        }
    }

    /// Whether to ignore another node's failure to serve a read in the log. The local replica will
    /// still reach that entry and serve the read, even if the others have passed it.
    fn can_serve_locally(&self, from: NodeId, id: GroupId, number: u64, outcome: &Outcome) -> bool {
        from != self.me
            && matches!(outcome, Outcome::Failed(_))
            && outcome.as_return().is_none()
            && (self.groups.contains_key(&id)
                || !self.layout.has(id) && self.routing.replicas(id).contains(&self.me))
            && self.coordinator.reads_at(id, number)
    }

    fn announced(&mut self, from: NodeId, announce: Announce) {
        self.require_revocation(false);
        if let Some((echoed, round_trip)) = self.time.record_reading(from, &announce, self.now.mono) {
            self.outbox.round_trips_mut().record(from, round_trip, echoed, self.now.mono);
        }
        self.check_link_to(from, &announce);
        self.clock.merge_reported(announce.clock, self.now.wall_ms);
        self.clock.merge_witnessed(self.time.witnessed());
        for (group, term) in &announce.leads {
            self.learn_leader(*group, *term, from);
        }
        if announce.metadata > self.metadata_index && !self.follows_metadata() {
            self.outbox.send(from, Message::MetadataWanted { have: self.metadata_index });
        }
        if let Some(watermark) = announce.watermark {
            self.with_tentative(|tentative, ctx| tentative.folded(ctx, from, vec![watermark]));
        }
        self.outbox.set_stopping(from, announce.stopping);
        self.peers.announced(from, announce);
        // At rest, the view that follows this node's own announcement is soon enough.
        if !self.sleep.rests() {
            self.sent_view.outdate();
        }
    }

    /// Routes a read to the component that can meet its `demand`.
    fn read_arrived(&mut self, id: GroupId, read: PendingRead, demand: ReadRequirement) {
        match demand {
            // The fast path has just rejected this worker's own reads, or will not run again in
            // this flush.
            ReadRequirement::Everything { after_write, dots } if read.coordinator == self.coordinator.me => {
                self.forwarded_read(id, PendingRead { after_write, dots, ..read });
            }
            ReadRequirement::Everything { after_write, dots } => {
                self.forwarded_reads.push((id, PendingRead { after_write, dots, ..read }));
            }
            ReadRequirement::EverythingAt { after_write, dots, at } => {
                self.clock.merge_session(at, self.now.wall_ms);
                let min_expiry_time_ms = at.wall_ms();
                self.forwarded_read(id, PendingRead { after_write, dots, min_expiry_time_ms, ..read });
            }
            ReadRequirement::Session { session, max_staleness_ms } => {
                self.weak_read(id, (read, Weak::Read), Some(session), max_staleness_ms);
            }
            ReadRequirement::AtCut { session, max_staleness_ms } => {
                self.weak_read(id, (read, Weak::SequentialRead), Some(session), max_staleness_ms);
            }
            ReadRequirement::Nothing { max_staleness_ms } => {
                self.weak_read(id, (read, Weak::Read), None, max_staleness_ms)
            }
            ReadRequirement::UpTo { at, dots, max_staleness_ms } => {
                self.safe_read(id, PendingRead { dots, ..read }, at, max_staleness_ms);
            }
        }
    }

    /// A linearizable read, for the leader of a group.
    pub(crate) fn forwarded_read(&mut self, id: GroupId, read: PendingRead) {
        let view = self.groups.get(&id).map(Group::view);
        if let Some(group) = self.groups.get_mut(&id).filter(|group| group.view().serves) {
            group.machine.track_watches(&read.read);
            let is_slow = group.is_slow(&read.read);
            group.leader_state.reads.add(PendingRead { is_slow, ..read });
            self.dirty.insert(id);
            return;
        }
        reached(Mark::ReadAtFollower);
        let why = match view {
            Some(view) if view.leads => RejectReason::Busy,
            Some(view) => RejectReason::NotLeader { leader: view.leader.node() },
            None => RejectReason::NotLeader { leader: NodeId(0) },
        };
        self.read_not_taken(id, (read.coordinator, read.incarnation, read.id), why);
    }

    fn read_not_taken(
        &mut self,
        id: GroupId,
        (coordinator, incarnation, read): (CoordinatorId, Incarnation, u64),
        why: RejectReason,
    ) {
        let what = RejectedRequest::Read(read);
        self.outbox.answer(coordinator, Message::NotTaken { group: id, incarnation, what, why });
    }

    /// The time that a state must have reached to meet a staleness bound.
    fn oldest(&self, max_staleness_ms: Option<u64>) -> Option<Timestamp> {
        max_staleness_ms.map(|ms| Timestamp::from_wall_ms(self.now.wall_ms.saturating_sub(ms)))
    }

    /// A read that is served beside the tentative writes. `kind` wraps it.
    fn weak_read(
        &mut self,
        id: GroupId,
        (read, kind): (PendingRead, fn(Read) -> Weak),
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
    fn forwarded_tentative(&mut self, from: CoordinatorId, message: Message) {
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
        if self.tentative.once.is_first(from, incarnation, id) {
            let what = Weak::Write { action, client, required_replicas: usize::from(acks) };
            let allowance = Duration::from_millis(allowance_ms.into());
            let deadline = Deadline::excusing(allowance, self.until(deadline_ms), self.outbox.excused());
            let bound = Timestamp::ZERO;
            let request = WeakRequest { coordinator: from, incarnation, id, deadline, session, bound, what };
            self.with_tentative(|tentative, ctx| tentative.weak_request(ctx, group, request));
        }
    }

    /// Handles a sequential read. Any replica may serve it once its safe time has reached `at` and
    /// the staleness bound.
    fn safe_read(&mut self, id: GroupId, read: PendingRead, at: Timestamp, max_staleness_ms: Option<u64>) {
        let requester = (read.coordinator, read.incarnation, read.id);
        // The bound counts from this moment. A replica that lacks the time asks the leader for the
        // present, so that the next reader need not ask again.
        let bound = self.oldest(max_staleness_ms);
        let waits = !self.config.planted.is(Planted::SessionNotAwaited);
        let at = if waits { at } else { Timestamp::ZERO };
        let ask_for = bound.map_or(at, |_| Timestamp::from_wall_ms(self.now.wall_ms));
        let at = at.max(bound.unwrap_or_default());
        let Some(group) = self.groups.get_mut(&id) else {
            return self.read_not_taken(id, requester, RejectReason::NotLeader { leader: NodeId(0) });
        };
        let safe =
            group.machine.as_shard().map_or(Timestamp::ZERO, |shard| shard.safe_time_for_read(&read.read));
        if group.safe_reads.add(read, at, ask_for, safe) {
            self.dirty.insert(id);
        } else {
            self.read_not_taken(id, requester, RejectReason::Busy);
        }
    }

    /// Readers of another replica need the group's safe time to reach `at`.
    fn time_wanted(&mut self, from: NodeId, id: GroupId, at: Timestamp) {
        self.bulk.prefer(from, id);
        let is_wanted = self
            .with_group(id, |group, ctx| ctx.knows_time && group.want_time(at, ctx.now.wall_ms, ctx.clock));
        if is_wanted == Some(true) {
            self.dirty.insert(id);
        }
    }
}
