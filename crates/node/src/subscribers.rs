//! Routes Pub/Sub requests to the subscribers of all nodes, and their replies to the requester.
//! Also exchanges the numbers of subscribers (`worker::subscriber_counts`).

use crate::Core;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId};
use proto::peer::Message;
use proto::reply::Reply;
use proto::subscribers::{CountReport, SubscribersStep, Subscription, ToSubscribers};
use worker::siblings::messages::WorkerMessage;
use worker::subscriber_counts::SubscriberCounts;
use worker::subscriptions::Requester;

impl Core {
    /// Subscribes or unsubscribes a client of this worker.
    pub(super) fn subscribe(&mut self, connection: ConnectionId, subscription: Subscription, is_on: bool) {
        if !self.layout.is_first() {
            self.outbox
                .post(CoreId::FIRST, WorkerMessage::Subscribe(connection, subscription.clone(), is_on));
        }
        self.set_subscription((self.layout.me, connection), subscription, is_on);
    }

    /// Subscribes or unsubscribes a client of any worker.
    pub(super) fn set_subscription(
        &mut self,
        client: (CoreId, ConnectionId),
        subscription: Subscription,
        is_on: bool,
    ) {
        self.subscriptions.set(client, subscription.clone(), is_on);
        if self.layout.is_first() {
            let count = self.subscriptions.count(&subscription);
            self.count_exchange.changed(subscription.clone(), count);
            self.subscriber_counts
                .update(self.me, CountReport { replaces_all: false, counts: vec![(subscription, count)] });
        }
    }

    /// The numbers of subscribers on all nodes, as last reported.
    pub fn subscriber_counts(&self) -> &SubscriberCounts {
        &self.subscriber_counts
    }

    /// At the first worker, sends the counts to the siblings that lack their changes.
    fn share_counts(&mut self) {
        for sibling in self.shared_counts.recipients(self.layout, self.subscriber_counts.changes()) {
            self.outbox.post(sibling, WorkerMessage::SubscriberCounts(self.subscriber_counts.clone()));
        }
    }

    /// Stores the counts from the first worker.
    pub(super) fn take_counts(&mut self, counts: SubscriberCounts) {
        if self.shared_counts.receive(counts.changes()) {
            self.outbox.post(CoreId::FIRST, WorkerMessage::CountsReceived(counts.changes()));
        }
        self.subscriber_counts = counts;
    }

    /// Handles a sibling's confirmation, which may make room for a newer version.
    pub(super) fn counts_received(&mut self, sibling: CoreId, version: u64) {
        self.shared_counts.confirm(sibling, version);
        self.share_counts();
    }

    /// Sends this node's counts if they are due, and drops those that have timed out.
    pub(super) fn report_subscribers(&mut self) {
        let (now, incarnation) = (self.now.mono, self.config.identity.incarnation);
        if !self.count_exchange.is_due(now) || !self.layout.is_first() {
            return;
        }
        while let Some(node) = self.count_exchange.take_expired(now) {
            self.subscriber_counts.update(node, CountReport { replaces_all: true, counts: Vec::new() });
        }
        self.share_counts();
        let others = self.metadata.members.keys().copied().filter(|node| *node != self.me);
        for (to, number, report) in
            self.count_exchange.reports((self.me, &self.subscriber_counts), others, now)
        {
            self.outbox.send(
                to,
                Message::Subscribers { incarnation, number, step: SubscribersStep::Counts(report) },
            );
        }
    }

    /// Removes all subscriptions of a closed connection.
    pub(super) fn unsubscribe_all(&mut self, connection: ConnectionId) {
        for subscription in self.subscriptions.of((self.layout.me, connection)) {
            self.subscribe(connection, subscription, false);
        }
    }

    /// Replies to the client that started a broadcast.
    pub(super) fn reply_to_requester(
        &mut self,
        requester @ (core, connection, request): Requester,
        reply: Reply,
    ) {
        match core == self.layout.me {
            true => self.coordinator.told((connection, request), reply),
            false => self.outbox.post(core, WorkerMessage::BroadcastReply(requester, reply)),
        }
    }

    /// The reply that a node is assumed to give. A message waits for another region only if that
    /// link is congested, which slows its publisher down.
    fn assumed_reply(&self, node: NodeId, order: &ToSubscribers) -> Option<Reply> {
        let ToSubscribers::Publish(message) = order else { return None };
        (!self.routing.geography().share_region(self.me, node) && !self.outbox.is_congested(node))
            .then(|| Reply::Int(self.subscriber_counts.receivers_at(node, message)))
    }

    /// Broadcasts a request to this node and all reachable nodes.
    pub(super) fn broadcast_to_subscribers(&mut self, order: ToSubscribers, requester: Option<Requester>) {
        if !self.layout.is_first() {
            return self.outbox.post(CoreId::FIRST, WorkerMessage::Broadcast(order, requester));
        }
        let now = self.now.mono;
        let is_reached = |node: &&NodeId| {
            **node != self.me && self.peers.get(**node, now).is_some_and(|(_, is_silent, _)| !is_silent)
        };
        let others = self.metadata.members.keys().filter(is_reached);
        let others = others.map(|node| (*node, self.assumed_reply(*node, &order))).collect();
        let times = (self.config.identity.incarnation, now);
        let answer =
            self.subscriptions.broadcast(order, requester, others, times, &mut self.outbox, &mut self.out);
        if let (Some(reply), Some(requester)) = (answer, requester) {
            self.reply_to_requester(requester, reply);
        }
    }

    /// Handles another node's broadcast request, reply or counts.
    pub(super) fn subscribers_step(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        step: SubscribersStep,
    ) {
        match step {
            SubscribersStep::Request(order) => {
                let reply = self.subscriptions.execute_remote(
                    from,
                    incarnation,
                    number,
                    &order,
                    &mut self.outbox,
                    &mut self.out,
                );
                if let Some(reply) = reply {
                    let step = SubscribersStep::Reply(reply);
                    self.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::Reply(reply) if incarnation == self.config.identity.incarnation => {
                if let Some((requester, reply)) = self.subscriptions.reply_received(from, number, reply) {
                    self.reply_to_requester(requester, reply);
                }
            }
            SubscribersStep::Reply(_) => {}
            SubscribersStep::Counts(report) => {
                let now = self.now.mono;
                if let Some(report) = self.count_exchange.accept(from, (incarnation, number), report, now) {
                    self.subscriber_counts.update(from, report);
                    self.share_counts();
                }
                if self.count_exchange.take_request(from, now) {
                    let step = SubscribersStep::CountsWanted;
                    self.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::CountsWanted => self.count_exchange.resend_to(from),
        }
    }

    /// Completes the broadcasts that have timed out.
    pub(super) fn expire_broadcasts(&mut self) {
        while let Some((requester, reply)) = self.subscriptions.overdue(self.now.mono, &self.outbox) {
            self.reply_to_requester(requester, reply);
        }
    }
}
