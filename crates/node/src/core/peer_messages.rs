//! Dispatches peer messages to the core's components.
//!
//! The core rejects a corrupt frame with an event, and relays a frame addressed to another node
//! (`links`). It trusts a message only where that can do no harm: `consensus::admit` validates Raft
//! messages, the order of the write channel protects forwarded writes, and digests protect
//! snapshots.

use crate::budgets::memory_reported;
use crate::core::Core;
use crate::key_ownership::owns_keys;
use crate::members::local_metadata::{metadata_wanted, needs_copy};
use crate::members::readiness::FIRST_READ_ID;
use crate::members::replica_changes::removal_requested;
use crate::pubsub::reply_to_requester;
use crate::sleep::Offers;
use crate::watches::pull_arrived;
use bytes::Bytes;
use coordinator::{ReadReply, Rejection};
use group::reads::PendingRead;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::GroupSet;
use proto::ids::{CoordinatorId, GroupId, NodeId, ReplicaId};
use proto::log::tentative::Dots;
use proto::peer::abridged;
use proto::peer::admin::AdminMessage;
use proto::peer::frame::{Addresses, Frame};
use proto::peer::{Announce, ConsensusKind, ConsensusMessage, Message};
use proto::request::outcome::Outcome;
use proto::request::session::Session;
use proto::time::Mono;
use shard::Rebuild;
use std::time::Duration;
use worker::io::{Input, Output};
use worker::siblings::WorkerMessage;

impl Core {
    /// Handles a frame from the link to `from`, which created or relayed it.
    pub(super) fn frame(&mut self, from: NodeId, bytes: &Bytes) {
        match Frame::addresses(bytes) {
            Ok(addresses) if addresses.destination != self.env.facts.me => {
                self.mesh.frame_received(from, self.env.facts.now.mono);
                return self.relay(from, addresses, bytes);
            }
            Ok(Addresses { cores, .. })
                if cores.destination != self.env.facts.layout.me
                    && cores.destination <= self.env.facts.layout.last =>
            {
                self.mesh.frame_received(from, self.env.facts.now.mono);
                return self
                    .env
                    .outputs
                    .outbox
                    .pass_on(cores.destination, Input::Frame { from, bytes: bytes.clone() });
            }
            Ok(_) => {}
            Err(why) => return self.env.outputs.reject(from, why.to_string()),
        }
        let (frame, mut payload) = match Frame::open(bytes) {
            Ok(opened) => opened,
            Err(why) => return self.env.outputs.reject(from, why.to_string()),
        };
        self.env.work.frames += 1;
        let source = frame.source;
        if source != from
            && (source == self.env.facts.me || !self.env.facts.metadata.members.contains_key(&source))
        {
            let why = format!("a relayed frame from node {source}, which is not a member");
            return self.env.outputs.reject(from, why);
        }
        if self.env.facts.layout.is_first() {
            self.mesh.frame_received(from, self.env.facts.now.mono);
            self.env.outputs.outbox.set_last_core(source, frame.cores.last);
            self.env.peer_responds(source);
        }
        let sender = CoordinatorId::of(source, frame.cores.source);
        // Sessions that read a deaf node's weak writes would come to depend on it.
        let is_deaf = self.env.outputs.outbox.has_absences() && self.env.facts.peers.is_deaf(source);
        loop {
            // Most messages are those of Raft. They are handled where they are, without a move.
            let mut next = payload.next_message();
            let Some(message) = &mut next else { break };
            self.mesh.count_message();
            if is_deaf && !matches!(message, Message::Announce(_) | Message::Links { .. }) {
                continue;
            }
            instruments::marks::heard(message);
            if let Message::Consensus { group, from: replica, to, message } = message
                && self.env.facts.layout.has(*group)
            {
                self.consensus_message(source, *group, *replica, *to, message);
                continue;
            }
            let Some(message) = next else { break };
            match message {
                // Link states are accepted only from direct peers.
                Message::Links { states } if source == from && self.env.facts.layout.is_first() => {
                    self.link_states_received(states)
                }
                Message::Links { .. } => {}
                message if self.env.facts.layout.is_alone() => self.message_of_peer(sender, message),
                message => {
                    match self
                        .env
                        .facts
                        .layout
                        .recipient(&message)
                        .filter(|core| *core != self.env.facts.layout.me)
                    {
                        Some(core) => {
                            self.env.outputs.outbox.post(core, WorkerMessage::Message(sender, message))
                        }
                        None => self.message_of_peer(sender, message),
                    }
                }
            }
        }
        if let Err(why) = payload.finish() {
            self.env.outputs.reject(from, why.to_string());
        }
    }

    #[inline]
    pub(super) fn message_of_peer(&mut self, sender: CoordinatorId, message: Message) {
        if owns_keys(&self.env.facts, &self.env.replicas, &message) {
            self.message(sender, message);
        } else {
            self.env.outputs.reject(sender.node(), "a request for keys of another shard".to_owned());
        }
    }

    /// Dispatches one message from a peer or from this node itself.
    pub(super) fn message(&mut self, sender: CoordinatorId, message: Message) {
        let env = &mut self.env;
        let from = sender.node();
        let now = env.facts.now.mono;
        if env.outputs.outbox.room().reported_bytes() == 0
            && let Message::WriteReply { .. }
            | Message::TentativeReply { .. }
            | Message::SequencerReplies { .. } = message
        {
            env.outputs.outbox.report_full(sender);
        }
        match message {
            Message::Announce(announce) => self.announced(from, announce),
            Message::Ping { sent_ns } => env.outputs.outbox.answer(sender, Message::Pong { sent_ns }),
            Message::Pong { sent_ns } => env.outputs.outbox.ponged(from, Mono(sent_ns), now),
            Message::Idle { leads, follows } => {
                let leads = GroupSet::from_bits(&leads);
                let follows = GroupSet::from_bits(&follows);
                self.timers.offers_received(&mut env.replicas, sender, Offers { leads, follows });
            }
            Message::Usage(usage) => self.planner.usage_reported(&env.facts, from, usage),
            Message::Memory(report) => memory_reported(
                &env.facts,
                &mut env.replicas,
                &mut env.memory,
                &mut env.outputs.outbox,
                from,
                &report,
            ),
            Message::ShardWeights { weights } => self.planner.weights_reported(weights),
            Message::Retired(retired) => match retired {},
            Message::Health(report) => env.health.reported(&mut env.facts, from, report),
            Message::Links { .. } => {} // only from other nodes, and handled with their frame
            Message::Consensus { group, from: replica, to, mut message } => {
                self.consensus_message(from, group, replica, to, &mut message);
            }
            Message::ForwardWrite { group, forward } => self.forwarded_write(group, forward),
            Message::WriteReply { group, incarnation, number, outcome, dots, lookups } => {
                if !self.can_serve_locally(from, group, number, &outcome) {
                    let seen = (&dots, lookups);
                    self.coordinator.handle_write_reply(group, incarnation, number, outcome, seen);
                }
            }
            Message::NotTaken { group, incarnation, what, why } => {
                let rejection = Rejection { from, why, now, outbox: &env.outputs.outbox };
                self.coordinator.not_taken(group, incarnation, what, &rejection, &env.facts.routing);
            }
            Message::ForwardRead { group, id, incarnation, demand, deadline_ms, read } => {
                let read = PendingRead::new(sender, incarnation, id, self.until(deadline_ms), read);
                self.read_arrived(group, read, demand);
            }
            Message::LeasesWanted(requests) => env.local_reads.queue_requests(sender, requests),
            Message::LeasesGranted(grants) => {
                env.local_reads.accept(&env.facts, &mut env.replicas, from, &grants)
            }
            Message::Parcel(id, step) => self.parcel_step(sender, id, step),
            Message::ReadBundle(bundle) => self.reads.queue_bundle(sender, bundle),
            Message::BundleReply(reply) => {
                if from == env.facts.me || self.admit_bundle(from, &reply) {
                    self.coordinator.handle_bundle_reply(from, reply);
                }
            }
            reply @ Message::ReadReply { id: FIRST_READ_ID.., .. } => {
                self.readiness.target_received(&env.facts, &env.replicas, &reply)
            }
            Message::RepliesFull(is_full) => env.outputs.outbox.note_full(from, is_full),
            Message::Deferred { incarnation, request, bytes } => {
                self.coordinator.deferred(from, incarnation, request, bytes as usize)
            }
            Message::ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups } => {
                if from != env.facts.me && !self.admit_reply(from, incarnation, id, outcome.weight_bytes()) {
                    return;
                }
                let env = &self.env;
                let joins = !env.facts.config.planted.is(Planted::ReadDoesNotJoinDots);
                let observed = Session::new(seen, if joins { dots } else { Dots::NONE });
                let answered = ReadReply { outcome, observed, state, age_ms, lookups };
                self.coordinator.handle_read_reply(incarnation, id, answered);
            }
            message @ (Message::ForwardTentative { .. } | Message::ForwardTentativeSteps { .. }) => {
                self.forwarded_tentative(sender, message);
            }
            Message::CausalUse { age_ms } => {
                self.stable.note_use_elsewhere(now, Duration::from_millis(age_ms))
            }
            Message::Region(message) => {
                self.with_stable(|stable, ctx| stable.handle_region_message(ctx, from, *message))
            }
            Message::QuotaReport { budget_bytes, shards } => {
                self.budgets.quotas_reported(&env.facts, from, budget_bytes, &shards)
            }
            Message::ChangeQuota { group: id, since, quota } => {
                if let Some(group) = env.replicas.groups.get_mut(&id).filter(|group| group.view().serves)
                    && group.shard().and_then(|shard| shard.quota()).is_some_and(|it| it.since == since)
                {
                    group.leader().propose_quota(since, quota, 0);
                    env.replicas.dirty.insert(id);
                }
            }
            Message::TentativeReply { incarnation, id, outcome, session, dot } => {
                if let Some((group, dot)) = self.coordinator.note_step_down(incarnation, id, dot) {
                    env.outputs.outbox.post_to_all(|| WorkerMessage::SteppedDown(group, dot));
                }
                self.coordinator.handle_tentative_reply(from, incarnation, id, outcome, &session, dot);
            }
            Message::CopiesWanted { .. }
            | Message::Copies { .. }
            | Message::HintPromiseWanted { .. }
            | Message::HintPromise { .. }
            | Message::ReplicateTentative { .. }
            | Message::TentativeWanted { .. }
            | Message::TentativeStored { .. }
            | Message::ProposeTentative { .. }
            | Message::HandOffHints { .. }
            | Message::Heard { .. }
            | Message::OriginLeaving { .. }
            | Message::OriginState { .. }
            | Message::SummariesWanted { .. }
            | Message::Summaries { .. }
            | Message::LeftoversWanted { .. }
            | Message::NoLeftovers { .. }
            | Message::Watermark { .. }
            | Message::PendingWatermark(_)
            | Message::ResolvedWanted { .. }
            | Message::Resolved { .. }
            | Message::GcFloorWanted { .. }
            | Message::GcFloorPromise { .. } => {
                self.with_tentative(|tentative, ctx| tentative.receive(ctx, sender, message))
            }
            Message::HintsTaken { group, origin, number } => {
                self.with_tentative(|tentative, ctx| tentative.hints_taken(ctx, from, group, origin, number));
                self.share_resolved_hints(group);
            }
            Message::StateDigests { digests } => {
                if env.facts.layout.is_first() {
                    env.outputs.outbox.post_to_all(|| {
                        WorkerMessage::Message(sender, Message::StateDigests { digests: digests.clone() })
                    });
                }
                self.replica_changes.with_digests(
                    &env.facts,
                    &env.replicas,
                    &mut env.outputs,
                    |known, ctx| known.receive(ctx, from, digests),
                );
            }
            Message::RebuildWanted { group, replica, nonce, data_dir, base } => {
                if replica.node() != from {
                    return env
                        .outputs
                        .reject(from, "a request to rebuild another node's replica".to_owned());
                }
                self.rebuild_wanted(group, replica, Rebuild { nonce, data_dir }, base);
            }
            Message::MayGo { group, replica } => {
                removal_requested(&mut env.replicas, &mut env.outputs.outbox, from, group, replica)
            }
            Message::Go { group, replica, at } => self.removal_permitted(group, replica, at),
            Message::ChangedKeys { group, step } => {
                self.tracking.step(&env.facts, &env.replicas, &mut env.outputs.outbox, from, group, step)
            }
            Message::Evict { group: id, victims } => {
                if let Some(group) = env.replicas.groups.get_mut(&id) {
                    self.eviction.propose(group, victims);
                    env.replicas.dirty.insert(id);
                }
            }
            Message::Accessed { group, hashes } => {
                self.with_group(group, |group, ctx| group.record_accesses(&hashes, ctx.facts.now.wall_ms));
            }
            Message::Pull { group, id, pull } => pull_arrived(
                &env.facts,
                &mut env.replicas,
                &mut env.outputs,
                &mut self.watch_sources,
                group,
                (sender, id),
                &pull,
            ),
            Message::Pulled { group, id, pulled } => self.coordinator.pulled(group, id, pulled),
            Message::TimeWanted { group, at } => self.time_wanted(from, group, at),
            Message::Snapshot { group, step } => {
                self.with_transfers(|transfers, ctx| transfers.step(ctx, from, group, step))
            }
            Message::ProposeMetadata { .. }
                if self.revocations.is_change_outdated(&env.facts, &env.outputs.outbox, from) => {}
            Message::ProposeMetadata { change } => {
                self.planner.change_arrived(&env.facts, &mut env.replicas, change)
            }
            Message::Admin(message) => self.admin_arrived(from, message),
            Message::MetadataWanted { have } => {
                metadata_wanted(&env.facts, &mut env.outputs.outbox, from, have)
            }
            Message::MetadataCopy { index, state } => self.metadata_copied(from, index, &state),
            Message::Waiting { group, step } => self.waiting_step(sender, group, step),
            Message::TwoPhase { group, step } => self.two_phase_step(from, group, step),
            Message::Batch { group, message } => self.batch_message(from, group, message),
            Message::Unlocked { group } => self.coordinator.keys_unlocked(from, group),
            Message::Resent { group: id } => {
                if let Some(group) = env.replicas.groups.get_mut(&id) {
                    group.writes_resent(sender);
                }
                env.replicas.dirty.insert(id);
            }
            Message::SequencerReplies { incarnation, replies } => {
                self.coordinator.handle_sequencer_replies(incarnation, replies);
            }
            Message::Subscribers { incarnation, number, step } => {
                let result = self.pubsub.step(&env.facts, &mut env.outputs, from, incarnation, number, step);
                if let Some((requester, reply)) = result {
                    reply_to_requester(
                        &env.facts,
                        &mut env.outputs.outbox,
                        &mut self.coordinator,
                        requester,
                        reply,
                    );
                }
            }
        }
    }

    /// Replies to the followers that have asked for read leases since the last flush.
    #[inline]
    pub(super) fn grant_leases(&mut self) {
        let env = &mut self.env;
        let is_stopping = self.shutdown.is_stopping();
        env.local_reads.grant(
            &env.facts,
            &mut env.replicas,
            &env.clock,
            &mut env.outputs.outbox,
            is_stopping,
        );
    }

    fn consensus_message(
        &mut self,
        from: NodeId,
        id: GroupId,
        replica: ReplicaId,
        to: ReplicaId,
        message: &mut ConsensusMessage,
    ) {
        let env = &mut self.env;
        let is_here = match env.replicas.groups.get(&id) {
            Some(group) => to == group.replica_ref().id(),
            None => to.node() == env.facts.me,
        };
        if replica.node() == from && to.node() == env.facts.me && !is_here {
            return; // for a replica that was deleted or does not exist yet
        }
        if replica.node() != from || !is_here {
            return env.outputs.reject(from, "a Raft message with the wrong sender or recipient".to_owned());
        }
        if message.kind == ConsensusKind::Append && !message.context.is_empty() {
            match abridged::restore(message, |omission| self.coordinator.omitted_write(id, omission)) {
                Some(()) => reached(Mark::AppendRestored),
                None => return reached(Mark::AppendNotRestored),
            }
        }
        self.timers.stepped(id);
        let is_response = message.kind == ConsensusKind::AppendResponse;
        let stepped = self.with_group(id, |group, ctx| {
            let before = group.view();
            let has_forgotten = group.step(replica, message, ctx);
            // A response that commits nothing leaves nothing to do.
            (has_forgotten, is_response && group.view() == before && !group.replica_ref().has_work())
        });
        let Some((has_forgotten, is_done)) = stepped else { return };
        if !is_done {
            self.env.replicas.dirty.insert(id);
        }
        if has_forgotten {
            self.replica_changes.has_forgotten(&mut self.env.outputs.out, &mut self.shutdown, id);
        }
    }

    /// Whether to ignore another node's failure to serve a read in the log. The local replica will
    /// still reach that entry and serve the read, even if the others have passed it.
    fn can_serve_locally(&self, from: NodeId, id: GroupId, number: u64, outcome: &Outcome) -> bool {
        let env = &self.env;
        from != env.facts.me
            && env.outputs.outbox.standings().own().is_current()
            && matches!(outcome, Outcome::Failed(_))
            && outcome.as_return().is_none()
            && (env.replicas.groups.contains_key(&id)
                || !env.facts.layout.has(id) && env.facts.routing.replicas(id).contains(&env.facts.me))
            && self.coordinator.reads_at(id, number)
    }

    fn announced(&mut self, from: NodeId, announce: Announce) {
        self.revocations.require_revocation(&self.env.facts, &self.env.outputs.outbox, false);
        if let Some((echoed, round_trip)) =
            self.env.facts.time.record_reading(from, &announce, self.env.facts.now.mono)
        {
            let outbox = &mut self.env.outputs.outbox;
            let excused = outbox.excused();
            outbox.round_trips_mut().record(from, round_trip, echoed, self.env.facts.now.mono, excused);
        }
        self.check_link_to(from, &announce);
        self.env.clock.merge_reported(announce.clock, self.env.facts.now.wall_ms);
        self.env.clock.merge_witnessed(self.env.facts.time.witnessed());
        for (group, term) in &announce.leads {
            self.learn_leader(*group, *term, from);
        }
        if needs_copy(&self.env.facts, &self.env.replicas, from, &announce) {
            self.env
                .outputs
                .outbox
                .send(from, Message::MetadataWanted { have: self.env.facts.metadata.index() });
        }
        if let Some(watermark) = announce.watermark {
            self.with_tentative(|tentative, ctx| tentative.folded(ctx, from, vec![watermark]));
        }
        self.env.outputs.outbox.set_stopping(from, announce.stopping);
        self.env.facts.peers.announced(from, announce);
        // At rest, the view that follows this node's own announcement is soon enough.
        if !self.timers.sleep().rests() {
            self.siblings.outdate_view();
        }
    }

    /// Sends a message to another member's driver. It travels in an ordinary frame, so it is
    /// authenticated like all peer traffic, and is relayed around a broken link.
    pub(super) fn send_admin(&mut self, to: NodeId, message: AdminMessage) {
        if self.env.facts.metadata.members.contains_key(&to) {
            self.env.outputs.outbox.send(to, Message::Admin(message));
        }
    }

    fn admin_arrived(&mut self, from: NodeId, message: AdminMessage) {
        if self.env.facts.metadata.members.contains_key(&from) {
            self.env.outputs.out.push(Output::Admin { from, message });
        }
    }

    /// Tells all workers how far this node's hints for a shard are resolved.
    fn share_resolved_hints(&mut self, group: GroupId) {
        let dot = self.tentative.resolved_hint(group);
        if dot.number > 0 {
            self.coordinator.hints_resolved(group, dot);
            self.env.outputs.outbox.post_to_all(|| WorkerMessage::HintsResolved(group, dot));
        }
    }
}
