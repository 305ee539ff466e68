//! Dispatches messages from the node's other workers.

use crate::core::Core;
use crate::pubsub::reply_to_requester;
use proto::ids::{CoreId, GroupId, NodeId, Term};
use proto::time::Now;
use worker::io::{Input, Output};
use worker::siblings::{NodeView, WorkerBatch, WorkerMessage};

impl Core {
    pub(super) fn receive_worker_batch(
        &mut self,
        now: Now,
        WorkerBatch { from, clock, precedents, worker_messages }: WorkerBatch,
    ) {
        self.env.clock.merge_sibling(&clock);
        if let Some(precedents) = precedents {
            self.coordinator.learn_precedents(&precedents);
        }

        for worker_message in worker_messages {
            let env = &mut self.env;
            match worker_message {
                WorkerMessage::Message(sender, message) if sender.node() == env.facts.me => {
                    self.message(sender, message)
                }
                WorkerMessage::Message(sender, message) => self.message_of_peer(sender, message),
                WorkerMessage::Reads(reads) => self.reads.queue_from_sibling(from, reads),
                WorkerMessage::ReadResults(found) => {
                    self.reads.found_at_sibling(&mut self.coordinator, from, found)
                }
                WorkerMessage::ReadDemand(counts) => env.local_reads.add_demand(&mut env.replicas, counts),
                WorkerMessage::Leases(leased) => env.local_reads.leased_at_sibling(&env.facts, from, &leased),
                WorkerMessage::LegsDeclined(ids) => self.coordinator.send_legs_to_leaders(&ids),
                WorkerMessage::KeySource(message) => {
                    self.participant.key_source_message(&mut self.sequencer, from, message)
                }
                WorkerMessage::Input(input)
                    if matches!(*input, Input::Change { .. })
                        && self.revocations.is_change_of_sibling_outdated(&self.siblings, from) => {}
                WorkerMessage::Input(input) => self.step(now, *input),
                WorkerMessage::Leader(group, term, node) if env.facts.layout.is_first() => {
                    self.learn_leader(group, term, node)
                }
                WorkerMessage::Leader(group, term, node) => {
                    env.facts.routing.learn_leader(group, term, node);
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
                WorkerMessage::Eviction(state) => env.memory.set_eviction_elsewhere(from, state),
                WorkerMessage::Memory(bytes) => env.memory.set_elsewhere(from, bytes),
                WorkerMessage::Usage(usage) => env.memory.workers_mut().set_sibling(from, usage),
                WorkerMessage::Ranks(ranks) => self.eviction.sibling_sampled(from, ranks, now.mono),
                WorkerMessage::SnapshotTurn(message) => {
                    self.with_transfers(|transfers, ctx| transfers.turn_message(ctx, message))
                }
                WorkerMessage::KeepPointInTime(at) => {
                    self.backups.keep(&env.facts, &mut env.replicas, &mut env.remains, at)
                }
                WorkerMessage::ReleasePointInTime(at) => {
                    self.backups.release(&mut env.replicas, &mut env.remains, at)
                }
                WorkerMessage::Archive(order) => self.backups.archive(
                    &env.facts,
                    &mut env.replicas,
                    &mut env.archive,
                    &mut env.remains,
                    &mut env.outputs.outbox,
                    *order,
                ),
                WorkerMessage::Follows(is_on) => self.tracking.follow_changes(
                    &env.facts,
                    &env.replicas,
                    &mut env.outputs.outbox,
                    from,
                    is_on,
                ),
                WorkerMessage::FollowedSince(times) => self.tracking.followed_at_sibling(times),
                WorkerMessage::ChangedUpTo(times) => self.tracking.reported(times),
                WorkerMessage::Changed(changes) => {
                    self.tracking.changed_at_sibling(&mut env.outputs.out, changes)
                }
                WorkerMessage::Output(Output::Stopped) => self.siblings.one_stopped(),
                WorkerMessage::Output(last @ (Output::Fatal { .. } | Output::Forgotten { .. })) => {
                    self.shutdown.abort(&mut env.outputs.out, last)
                }
                WorkerMessage::Output(output) => env.outputs.out.push(output),
                WorkerMessage::Records { records, waiters, is_urgent } => {
                    if is_urgent {
                        self.wal.hurry();
                    }
                    self.wal.take_records(
                        &env.facts,
                        &mut env.log,
                        &mut env.outputs.outbox,
                        from,
                        records,
                        waiters,
                    )
                }
                WorkerMessage::Report(report) => {
                    if self.siblings.record_report(from, report) {
                        self.timers.announce_soon();
                    }
                }
                WorkerMessage::Prefix(prefix) => {
                    self.with_tentative(|tentative, ctx| tentative.extend_prefix(ctx, prefix))
                }
                WorkerMessage::Origin(message) => {
                    self.with_tentative(|tentative, ctx| tentative.origin_message(ctx, from, message))
                }
                WorkerMessage::Subscribe(connection, subscription, is_on) => {
                    self.pubsub.set_subscription(&env.facts, (from, connection), subscription, is_on);
                }
                WorkerMessage::SubscriberCounts(counts) => {
                    self.pubsub.take_counts(&mut env.outputs.outbox, counts)
                }
                WorkerMessage::CountsReceived(version) => {
                    self.pubsub.counts_received(&env.facts, &mut env.outputs.outbox, from, version)
                }
                WorkerMessage::Broadcast(order, requester) => self.pubsub.broadcast(
                    &env.facts,
                    &mut env.outputs,
                    &mut self.coordinator,
                    order,
                    requester,
                ),
                WorkerMessage::Durable(worker_messages) => self.records_durable(worker_messages),
                WorkerMessage::View(view) => self.take_view(now, *view),
                WorkerMessage::Metadata(index, state, is_late) => {
                    self.install_metadata(index, *state, is_late)
                }
                WorkerMessage::Route(node, change) => self.route_changed(node, change),
                WorkerMessage::Publish { publication, is_local } => {
                    self.pubsub.deliver(&mut env.outputs, &publication, is_local)
                }
                WorkerMessage::BroadcastReply(requester, reply) => reply_to_requester(
                    &env.facts,
                    &mut env.outputs.outbox,
                    &mut self.coordinator,
                    requester,
                    reply,
                ),
            }
        }
    }

    /// Records the leader of a group. The update goes through the first worker, so that no sibling
    /// receives it before the cluster metadata that lists that node.
    #[inline]
    pub(super) fn learn_leader(&mut self, group: GroupId, term: Term, node: NodeId) {
        let env = &mut self.env;
        if env.facts.routing.learn_leader(group, term, node) {
            self.coordinator.leader_changed();
            if env.facts.layout.is_first() {
                env.outputs.outbox.post_to_all(|| WorkerMessage::Leader(group, term, node));
            } else {
                env.outputs.outbox.post(CoreId::FIRST, WorkerMessage::Leader(group, term, node));
            }
        }
    }

    fn take_view(&mut self, now: Now, view: NodeView) {
        let env = &mut self.env;
        let NodeView { is_urgent: _, time, peers, routes, disk_health, log } = view;
        env.facts.time = time;
        env.facts.peers = peers;
        env.facts.disk_health = disk_health;
        self.revocations.require_revocation(&env.facts, &env.outputs.outbox, false);
        env.outputs.outbox.set_routes(routes);
        env.log.set_stats(log);
        self.set_now(now);
    }
}
