//! Routes Pub/Sub requests to the subscribers of all nodes, and their replies to the requester.
//! Also exchanges the numbers of subscribers (`worker::notifications::subscriber_counts`).

use crate::outputs::Outputs;
use coordinator::Coordinator;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId};
use proto::peer::Message;
use proto::peer::SlowCause;
use proto::peer::subscribers::{CountReport, Publication, SubscribersStep, Subscription, ToSubscribers};
use proto::values::reply::Reply;
use worker::facts::Facts;
use worker::network::Outbox;
use worker::notifications::{CountExchange, NewBroadcast, Requester, SubscriberCounts, Subscriptions};
use worker::siblings::WorkerMessage;
use worker::siblings::shared_counts::SharedCounts;

/// The subscriptions of a worker's clients. The first worker also has those of its siblings.
#[derive(Default)]
pub(crate) struct PubSub {
    subscriptions: Subscriptions,
    subscriber_counts: SubscriberCounts,
    shared_counts: SharedCounts,
    count_exchange: CountExchange,
}

impl PubSub {
    /// Subscribes or unsubscribes a client of this worker.
    pub(crate) fn subscribe(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        connection: ConnectionId,
        subscription: Subscription,
        is_on: bool,
    ) {
        if !facts.layout.is_first() {
            outbox.post(CoreId::FIRST, WorkerMessage::Subscribe(connection, subscription.clone(), is_on));
        }
        self.set_subscription(facts, (facts.layout.me, connection), subscription, is_on);
    }

    /// Subscribes or unsubscribes a client of any worker.
    pub(crate) fn set_subscription(
        &mut self,
        facts: &Facts,
        client: (CoreId, ConnectionId),
        subscription: Subscription,
        is_on: bool,
    ) {
        self.subscriptions.set(client, subscription.clone(), is_on);
        if facts.layout.is_first() {
            let count = self.subscriptions.count(&subscription);
            self.count_exchange.changed(subscription.clone(), count);
            self.subscriber_counts
                .update(facts.me, CountReport { replaces_all: false, counts: vec![(subscription, count)] });
        }
    }

    /// See `Core::subscriber_counts`.
    pub(crate) fn subscriber_counts(&self) -> &SubscriberCounts {
        &self.subscriber_counts
    }

    /// At the first worker, sends the counts to the siblings that lack their changes.
    fn share_counts(&mut self, facts: &Facts, outbox: &mut Outbox) {
        for sibling in self.shared_counts.recipients(facts.layout, self.subscriber_counts.changes()) {
            outbox.post(sibling, WorkerMessage::SubscriberCounts(self.subscriber_counts.clone()));
        }
    }

    /// Stores the counts from the first worker.
    pub(crate) fn take_counts(&mut self, outbox: &mut Outbox, counts: SubscriberCounts) {
        if self.shared_counts.receive(counts.changes()) {
            outbox.post(CoreId::FIRST, WorkerMessage::CountsReceived(counts.changes()));
        }
        self.subscriber_counts = counts;
    }

    /// Handles a sibling's confirmation, which may make room for a newer version.
    pub(crate) fn counts_received(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        sibling: CoreId,
        version: u64,
    ) {
        self.shared_counts.confirm(sibling, version);
        self.share_counts(facts, outbox);
    }

    /// Sends this node's counts if they are due, and drops those that have timed out.
    pub(crate) fn report_subscribers(&mut self, facts: &Facts, outbox: &mut Outbox) {
        let now = facts.now.mono;
        let incarnation = facts.config.identity.incarnation;
        if !self.count_exchange.is_due(now) || !facts.layout.is_first() {
            return;
        }
        while let Some(node) = self.count_exchange.take_expired(now) {
            self.subscriber_counts.update(node, CountReport { replaces_all: true, counts: Vec::new() });
        }
        self.share_counts(facts, outbox);
        let others = facts.metadata.members.keys().copied().filter(|node| *node != facts.me);
        for (to, number, report) in
            self.count_exchange.reports(facts.me, &self.subscriber_counts, others, now)
        {
            let step = SubscribersStep::Counts(report);
            outbox.send(to, Message::Subscribers { incarnation, number, step });
        }
    }

    /// Removes all subscriptions of a closed connection.
    pub(crate) fn unsubscribe_all(&mut self, facts: &Facts, outbox: &mut Outbox, connection: ConnectionId) {
        for subscription in self.subscriptions.of((facts.layout.me, connection)) {
            self.subscribe(facts, outbox, connection, subscription, false);
        }
    }

    /// The reply that a node is assumed to give. A message waits for another region only if that
    /// link is congested, which slows its publisher down.
    fn assumed_reply(
        &self,
        facts: &Facts,
        outbox: &Outbox,
        node: NodeId,
        order: &ToSubscribers,
    ) -> Option<Reply> {
        let ToSubscribers::Publish(message) = order else { return None };
        let is_far = !facts.routing.geography().share_region(facts.me, node);
        let replies_late = outbox.standings().slowness(node).is_some_and(|cause| cause != SlowCause::Disk);
        ((is_far || replies_late) && !outbox.is_congested(node))
            .then(|| Reply::Int(self.subscriber_counts.receivers_at(node, message)))
    }

    /// Broadcasts a request to this node and all reachable nodes.
    pub(crate) fn broadcast(
        &mut self,
        facts: &Facts,
        outputs: &mut Outputs,
        coordinator: &mut Coordinator,
        order: ToSubscribers,
        requester: Option<Requester>,
    ) {
        if !facts.layout.is_first() {
            return outputs.outbox.post(CoreId::FIRST, WorkerMessage::Broadcast(order, requester));
        }
        let now = facts.now.mono;
        let others = facts.metadata.members.keys().filter(|node| **node != facts.me && facts.answers(**node));
        let others =
            others.map(|node| (*node, self.assumed_reply(facts, &outputs.outbox, *node, &order))).collect();
        let answer = self.subscriptions.broadcast(
            NewBroadcast { order, requester, others },
            facts.config.identity.incarnation,
            now,
            &mut outputs.outbox,
            &mut outputs.out,
        );
        if let (Some(reply), Some(requester)) = (answer, requester) {
            reply_to_requester(facts, &mut outputs.outbox, coordinator, requester, reply);
        }
    }

    /// Handles another node's broadcast request, reply or counts. Returns the result of a local
    /// broadcast that this completes.
    pub(crate) fn step(
        &mut self,
        facts: &Facts,
        outputs: &mut Outputs,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        step: SubscribersStep,
    ) -> Option<(Requester, Reply)> {
        match step {
            SubscribersStep::Request(order) => {
                let Outputs { outbox, out, .. } = outputs;
                let reply = self.subscriptions.execute_remote(from, incarnation, number, &order, outbox, out);
                if let Some(reply) = reply {
                    let step = SubscribersStep::Reply(reply);
                    outputs.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::Reply(reply) if incarnation == facts.config.identity.incarnation => {
                return self.subscriptions.reply_received(from, number, reply);
            }
            SubscribersStep::Reply(_) => {}
            SubscribersStep::Counts(report) => {
                let now = facts.now.mono;
                if let Some(report) = self.count_exchange.accept(from, incarnation, number, report, now) {
                    self.subscriber_counts.update(from, report);
                    self.share_counts(facts, &mut outputs.outbox);
                }
                if self.count_exchange.take_request(from, now) {
                    let step = SubscribersStep::CountsWanted;
                    outputs.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::CountsWanted => self.count_exchange.resend_to(from),
        }
        None
    }

    /// Completes the broadcasts that have timed out.
    pub(crate) fn expire_broadcasts(
        &mut self,
        facts: &Facts,
        outbox: &mut Outbox,
        coordinator: &mut Coordinator,
    ) {
        while let Some((requester, reply)) = self.subscriptions.overdue(facts.now.mono, outbox) {
            reply_to_requester(facts, outbox, coordinator, requester, reply);
        }
    }

    /// Delivers a message to this worker's subscribers.
    pub(crate) fn deliver(&self, outputs: &mut Outputs, publication: &Publication, is_local: bool) {
        self.subscriptions.deliver(publication, is_local, &mut outputs.outbox, &mut outputs.out);
    }

    pub(crate) fn channels_and_patterns(&self) -> (usize, usize) {
        self.subscriptions.counts()
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.subscriptions.check_invariants();
    }
}

/// Replies to the client that started a broadcast.
pub(crate) fn reply_to_requester(
    facts: &Facts,
    outbox: &mut Outbox,
    coordinator: &mut Coordinator,
    requester @ (core, connection, request): Requester,
    reply: Reply,
) {
    if core == facts.layout.me {
        coordinator.told(connection, request, reply);
    } else {
        outbox.post(core, WorkerMessage::BroadcastReply(requester, reply));
    }
}
