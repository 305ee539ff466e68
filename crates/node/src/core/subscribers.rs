//! Routes Pub/Sub requests to the subscribers of all nodes, and their replies to the requester.

use crate::core::Core;
use crate::siblings::messages::Letter;
use crate::subscriptions::Asker;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId};
use proto::peer::Message;
use proto::reply::Reply;
use proto::subscribers::{SubscribersStep, Subscription, ToSubscribers};
use proto::versions::Versions;

impl Core {
    /// Subscribes or unsubscribes a client of this worker.
    pub(super) fn subscribe(&mut self, connection: ConnectionId, subscription: Subscription, is_on: bool) {
        if !self.layout.is_first() {
            self.outbox.post(CoreId::FIRST, Letter::Subscribe(connection, subscription.clone(), is_on));
        }
        self.subscriptions.set((self.layout.me, connection), subscription, is_on);
    }

    /// Removes all subscriptions of a closed connection.
    pub(super) fn unsubscribe_all(&mut self, connection: ConnectionId) {
        for subscription in self.subscriptions.of((self.layout.me, connection)) {
            self.subscribe(connection, subscription, false);
        }
    }

    /// Replies to the client that started a broadcast.
    pub(super) fn tell_asker(&mut self, asker @ (core, connection, request): Asker, reply: Reply) {
        match core == self.layout.me {
            true => self.coordinator.told((connection, request), reply),
            false => self.outbox.post(core, Letter::Told(asker, reply)),
        }
    }

    /// Broadcasts a request to this node and all reachable nodes.
    pub(super) fn order_subscribers(&mut self, order: ToSubscribers, asker: Option<Asker>) {
        if !self.layout.is_first() {
            return self.outbox.post(CoreId::FIRST, Letter::Order(order, asker));
        }
        let now = self.now.mono;
        let is_reached = |node: &&NodeId| {
            **node != self.me
                && self.peers.speaks(**node).is_some_and(|version| version >= Versions::TOGETHER)
                && self.peers.get(**node, now).is_some_and(|(_, is_silent, _)| !is_silent)
        };
        let others = self.metadata.members.keys().filter(is_reached).copied().collect();
        let times = (self.config.identity.incarnation, now);
        let answer = self.subscriptions.order(order, asker, others, times, &mut self.outbox, &mut self.out);
        if let (Some(reply), Some(asker)) = (answer, asker) {
            self.tell_asker(asker, reply);
        }
    }

    /// Handles another node's broadcast request or reply.
    pub(super) fn subscribers_step(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        step: SubscribersStep,
    ) {
        match step {
            SubscribersStep::Request(order) => {
                let reply = self.subscriptions.ordered(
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
                if let Some((asker, reply)) = self.subscriptions.told(from, number, reply) {
                    self.tell_asker(asker, reply);
                }
            }
            SubscribersStep::Reply(_) => {}
        }
    }

    /// Completes the broadcasts that have timed out.
    pub(super) fn look_at_orders(&mut self) {
        while let Some((asker, reply)) = self.subscriptions.overdue(self.now.mono) {
            self.tell_asker(asker, reply);
        }
    }
}
