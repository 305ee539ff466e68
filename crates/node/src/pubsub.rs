//! Routes Pub/Sub requests to the subscribers of all nodes, and their replies to the requester.
//! Also exchanges the numbers of subscribers (`worker::notifications::subscriber_counts`).

use crate::env::Env;
use coordinator::Coordinator;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId};
use proto::peer::Message;
use proto::reply::Reply;
use proto::subscribers::{CountReport, Publication, SubscribersStep, Subscription, ToSubscribers};
use worker::notifications::{CountExchange, Requester, SubscriberCounts, Subscriptions};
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
        env: &mut Env,
        connection: ConnectionId,
        subscription: Subscription,
        is_on: bool,
    ) {
        if !env.layout.is_first() {
            env.outbox.post(CoreId::FIRST, WorkerMessage::Subscribe(connection, subscription.clone(), is_on));
        }
        self.set_subscription(env, (env.layout.me, connection), subscription, is_on);
    }

    /// Subscribes or unsubscribes a client of any worker.
    pub(crate) fn set_subscription(
        &mut self,
        env: &Env,
        client: (CoreId, ConnectionId),
        subscription: Subscription,
        is_on: bool,
    ) {
        self.subscriptions.set(client, subscription.clone(), is_on);
        if env.layout.is_first() {
            let count = self.subscriptions.count(&subscription);
            self.count_exchange.changed(subscription.clone(), count);
            self.subscriber_counts
                .update(env.me, CountReport { replaces_all: false, counts: vec![(subscription, count)] });
        }
    }

    /// See `Core::subscriber_counts`.
    pub(crate) fn subscriber_counts(&self) -> &SubscriberCounts {
        &self.subscriber_counts
    }

    /// At the first worker, sends the counts to the siblings that lack their changes.
    fn share_counts(&mut self, env: &mut Env) {
        for sibling in self.shared_counts.recipients(env.layout, self.subscriber_counts.changes()) {
            env.outbox.post(sibling, WorkerMessage::SubscriberCounts(self.subscriber_counts.clone()));
        }
    }

    /// Stores the counts from the first worker.
    pub(crate) fn take_counts(&mut self, env: &mut Env, counts: SubscriberCounts) {
        if self.shared_counts.receive(counts.changes()) {
            env.outbox.post(CoreId::FIRST, WorkerMessage::CountsReceived(counts.changes()));
        }
        self.subscriber_counts = counts;
    }

    /// Handles a sibling's confirmation, which may make room for a newer version.
    pub(crate) fn counts_received(&mut self, env: &mut Env, sibling: CoreId, version: u64) {
        self.shared_counts.confirm(sibling, version);
        self.share_counts(env);
    }

    /// Sends this node's counts if they are due, and drops those that have timed out.
    pub(crate) fn report_subscribers(&mut self, env: &mut Env) {
        let now = env.now.mono;
        let incarnation = env.config.identity.incarnation;
        if !self.count_exchange.is_due(now) || !env.layout.is_first() {
            return;
        }
        while let Some(node) = self.count_exchange.take_expired(now) {
            self.subscriber_counts.update(node, CountReport { replaces_all: true, counts: Vec::new() });
        }
        self.share_counts(env);
        let others = env.metadata.members.keys().copied().filter(|node| *node != env.me);
        for (to, number, report) in
            self.count_exchange.reports((env.me, &self.subscriber_counts), others, now)
        {
            let step = SubscribersStep::Counts(report);
            env.outbox.send(to, Message::Subscribers { incarnation, number, step });
        }
    }

    /// Removes all subscriptions of a closed connection.
    pub(crate) fn unsubscribe_all(&mut self, env: &mut Env, connection: ConnectionId) {
        for subscription in self.subscriptions.of((env.layout.me, connection)) {
            self.subscribe(env, connection, subscription, false);
        }
    }

    /// The reply that a node is assumed to give. A message waits for another region only if that
    /// link is congested, which slows its publisher down.
    fn assumed_reply(&self, env: &Env, node: NodeId, order: &ToSubscribers) -> Option<Reply> {
        let ToSubscribers::Publish(message) = order else { return None };
        (!env.routing.geography().share_region(env.me, node) && !env.outbox.is_congested(node))
            .then(|| Reply::Int(self.subscriber_counts.receivers_at(node, message)))
    }

    /// Broadcasts a request to this node and all reachable nodes.
    pub(crate) fn broadcast(
        &mut self,
        env: &mut Env,
        coordinator: &mut Coordinator,
        order: ToSubscribers,
        requester: Option<Requester>,
    ) {
        if !env.layout.is_first() {
            return env.outbox.post(CoreId::FIRST, WorkerMessage::Broadcast(order, requester));
        }
        let now = env.now.mono;
        let others = env.metadata.members.keys().filter(|node| **node != env.me && env.answers(**node));
        let others = others.map(|node| (*node, self.assumed_reply(env, *node, &order))).collect();
        let times = (env.config.identity.incarnation, now);
        let answer =
            self.subscriptions.broadcast(order, requester, others, times, &mut env.outbox, &mut env.out);
        if let (Some(reply), Some(requester)) = (answer, requester) {
            reply_to_requester(env, coordinator, requester, reply);
        }
    }

    /// Handles another node's broadcast request, reply or counts.
    pub(crate) fn step(
        &mut self,
        env: &mut Env,
        coordinator: &mut Coordinator,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        step: SubscribersStep,
    ) {
        match step {
            SubscribersStep::Request(order) => {
                let Env { outbox, out, .. } = env;
                let reply = self.subscriptions.execute_remote(from, incarnation, number, &order, outbox, out);
                if let Some(reply) = reply {
                    let step = SubscribersStep::Reply(reply);
                    env.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::Reply(reply) if incarnation == env.config.identity.incarnation => {
                if let Some((requester, reply)) = self.subscriptions.reply_received(from, number, reply) {
                    reply_to_requester(env, coordinator, requester, reply);
                }
            }
            SubscribersStep::Reply(_) => {}
            SubscribersStep::Counts(report) => {
                let now = env.now.mono;
                if let Some(report) = self.count_exchange.accept(from, (incarnation, number), report, now) {
                    self.subscriber_counts.update(from, report);
                    self.share_counts(env);
                }
                if self.count_exchange.take_request(from, now) {
                    let step = SubscribersStep::CountsWanted;
                    env.outbox.send(from, Message::Subscribers { incarnation, number, step });
                }
            }
            SubscribersStep::CountsWanted => self.count_exchange.resend_to(from),
        }
    }

    /// Completes the broadcasts that have timed out.
    pub(crate) fn expire_broadcasts(&mut self, env: &mut Env, coordinator: &mut Coordinator) {
        while let Some((requester, reply)) = self.subscriptions.overdue(env.now.mono, &env.outbox) {
            reply_to_requester(env, coordinator, requester, reply);
        }
    }

    /// Delivers a message to this worker's subscribers.
    pub(crate) fn deliver(&self, env: &mut Env, publication: &Publication, is_local: bool) {
        self.subscriptions.deliver(publication, is_local, &mut env.outbox, &mut env.out);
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
    env: &mut Env,
    coordinator: &mut Coordinator,
    requester @ (core, connection, request): Requester,
    reply: Reply,
) {
    match core == env.layout.me {
        true => coordinator.told((connection, request), reply),
        false => env.outbox.post(core, WorkerMessage::BroadcastReply(requester, reply)),
    }
}
