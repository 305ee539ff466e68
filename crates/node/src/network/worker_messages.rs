//! Dispatches messages from the node's other workers, and sends this worker's messages to them.

use crate::Core;
use proto::ids::{CoreId, GroupId, NodeId, Term};
use proto::time::{Mono, Now};
use worker::io::{Input, Output};
use worker::siblings::Layout;
use worker::siblings::messages::{Report, WorkerBatch, WorkerMessage};

/// Frames that the first worker holds back, and since when.
pub(crate) type HeldFrames = Option<(Mono, Vec<Output>)>;

/// The first worker's record of one worker.
#[derive(Debug, Default)]
pub(crate) struct CoreState {
    pub(crate) report: Report,
    pub(crate) has_stopped: bool,
}

impl Core {
    /// The workers of this node, and which one this is.
    pub fn layout(&self) -> Layout {
        self.layout
    }

    pub(crate) fn receive_worker_batch(
        &mut self,
        now: Now,
        WorkerBatch { from, clock, precedents, worker_messages }: WorkerBatch,
    ) {
        self.clock.merge_sibling(&clock);
        if let Some(precedents) = precedents {
            self.learn_precedents(&precedents);
        }

        for worker_message in worker_messages {
            match worker_message {
                WorkerMessage::Message(sender, message) if sender.node() == self.me => {
                    self.message(sender, message)
                }
                WorkerMessage::Message(sender, message) => self.message_of_peer(sender, message),
                WorkerMessage::Reads(reads) => self.sibling_reads.arrived.push((from, reads)),
                WorkerMessage::ReadResults(found) => self.found_at_sibling(from, found),
                WorkerMessage::Lending(message) => self.lending_message(from, message),
                WorkerMessage::Input(input)
                    if matches!(*input, Input::Change { .. }) && self.is_change_of_sibling_outdated(from) => {
                }
                WorkerMessage::Input(input) => self.step(now, *input),
                WorkerMessage::Leader(group, term, node) if self.layout.is_first() => {
                    self.learn_leader(group, term, node)
                }
                WorkerMessage::Leader(group, term, node) => {
                    self.routing.learn_leader(group, term, node);
                    self.coordinator.leader_changed();
                }
                WorkerMessage::Watermark(watermark) => {
                    self.with_tentative(|tentative, ctx| tentative.learn_watermark(ctx, watermark));
                }
                WorkerMessage::SteppedDown(group, dot) => self.coordinator.note_stepped_down(group, dot),
                WorkerMessage::HintsResolved(group, dot) => self.coordinator.hints_resolved(group, dot),
                WorkerMessage::Stable(message) => {
                    self.with_stable(|stable, ctx| stable.receive(ctx, from, message))
                }
                WorkerMessage::Eviction(state) => self.memory.set_eviction_elsewhere(from, state),
                WorkerMessage::Memory(bytes) => self.memory.set_elsewhere(from, bytes),
                WorkerMessage::Usage(usage) => self.memory.workers.set_sibling(from, usage),
                WorkerMessage::Ranks(ranks) => self.eviction.sibling_sampled(from, ranks, now.mono),
                WorkerMessage::SnapshotTurn(message) => self.turn_message(message),
                WorkerMessage::KeepPointInTime(at) => self.keep_point_in_time(at),
                WorkerMessage::ReleasePointInTime(at) => self.release_point_in_time(at),
                WorkerMessage::Follows(is_on) => self.follow_changes(from, is_on),
                WorkerMessage::FollowedSince(times) => self.followed_at_sibling(times),
                WorkerMessage::ChangedUpTo(times) => self.changed.reported(times),
                WorkerMessage::Changed(changes) => self.changed_at_sibling(changes),
                WorkerMessage::Output(Output::Stopped) => self.cores[from.index()].has_stopped = true,
                WorkerMessage::Output(output) => {
                    self.fatal |= matches!(output, Output::Fatal { .. } | Output::Forgotten { .. });
                    self.out.push(output);
                }
                WorkerMessage::Records { records, awaited, answers, is_urgent } => {
                    if is_urgent {
                        self.batching.hurry();
                    }
                    self.take_records(from, records, awaited, answers)
                }
                WorkerMessage::Report(report) => {
                    let known = &mut self.cores[from.index()].report;
                    self.announce_soon |= known.leads != report.leads;
                    *known = report;
                }
                WorkerMessage::Prefix(prefix) => {
                    self.with_tentative(|tentative, ctx| tentative.extend_prefix(ctx, prefix))
                }
                WorkerMessage::Origin(message) => {
                    self.with_tentative(|tentative, ctx| tentative.origin_message(ctx, from, message))
                }
                WorkerMessage::Subscribe(connection, subscription, is_on) => {
                    self.set_subscription((from, connection), subscription, is_on);
                }
                WorkerMessage::SubscriberCounts(counts) => self.take_counts(counts),
                WorkerMessage::CountsReceived(version) => self.counts_received(from, version),
                WorkerMessage::Broadcast(order, requester) => self.broadcast_to_subscribers(order, requester),
                WorkerMessage::Durable(worker_messages) => self.records_durable(worker_messages),
                WorkerMessage::View(view) => self.take_view(now, *view),
                WorkerMessage::Metadata(index, state, is_late) => {
                    self.install_metadata(index, *state, is_late)
                }
                WorkerMessage::Route(node, change) => self.route_changed(node, change),
                WorkerMessage::Publish { publication, is_local } => {
                    self.subscriptions.deliver(&publication, is_local, &mut self.outbox, &mut self.out);
                }
                WorkerMessage::BroadcastReply(requester, reply) => self.reply_to_requester(requester, reply),
            }
        }
    }

    /// Forwards an input to the worker that it is for.
    pub(crate) fn pass_on(&mut self, to: CoreId, input: Input) {
        self.outbox.post(to, WorkerMessage::Input(Box::new(input)));
    }

    /// Records the leader of a group. The update goes through the first worker, so that no sibling
    /// receives it before the cluster metadata that lists that node.
    #[inline]
    pub(crate) fn learn_leader(&mut self, group: GroupId, term: Term, node: NodeId) {
        if self.routing.learn_leader(group, term, node) {
            self.coordinator.leader_changed();
            match self.layout.is_first() {
                true => self.outbox.post_to_all(|| WorkerMessage::Leader(group, term, node)),
                false => self.outbox.post(CoreId::FIRST, WorkerMessage::Leader(group, term, node)),
            }
        }
    }

    /// Delays frames during a release (`tentative::shared_origin`), but only briefly, because they
    /// include heartbeats.
    fn hold_frames(&mut self) {
        if self.tentative.is_releasing() {
            let (since, held) = self.held_frames.get_or_insert((self.now.mono, Vec::new()));
            match self.now.mono - *since < self.config.tick {
                true => held.extend(self.out.extract_if(.., |output| matches!(output, Output::Send { .. }))),
                false => drop(self.out.splice(..0, held.drain(..))),
            }
        } else if let Some((_, held)) = self.held_frames.take() {
            self.out.splice(..0, held);
        }
    }

    /// Emits this flush's worker messages. They precede all replies, so they are delivered before a
    /// client's next request.
    pub(crate) fn send_worker_batches(&mut self) {
        if let Some(state) = self.memory.eviction_for_siblings() {
            self.outbox.post_to_all(|| WorkerMessage::Eviction(state));
        }
        if let Some(bytes) = self.memory.usage_for_siblings() {
            self.outbox.post_to_all(|| WorkerMessage::Memory(bytes));
        }
        if self.layout.is_first() {
            self.hold_frames();
        } else {
            let is_for_clients = |output: &Output| {
                matches!(output, Output::Answer { .. } | Output::Push { .. } | Output::Changed { .. })
            };
            for output in self.out.extract_if(.., |output| !is_for_clients(output)) {
                self.outbox.post(CoreId::FIRST, WorkerMessage::Output(output));
            }
        }
        self.tentative.tell_siblings(&mut self.outbox);
        let (from, clock, precedents) = (self.layout.me, self.clock, self.take_precedents());
        let batch = self.layout.siblings().filter_map(|to| {
            let worker_messages =
                self.outbox.take_worker_messages(to).or_else(|| precedents.as_ref().map(|_| Vec::new()))?;
            Some(Output::WorkerBatch {
                to,
                batch: WorkerBatch { from, clock, precedents: precedents.clone(), worker_messages },
            })
        });
        self.out.splice(..0, batch);
    }
}
