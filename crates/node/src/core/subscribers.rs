//! Orders for the clients of all nodes: to whom the core sends them, and who gets the answers.

use crate::core::Core;
use crate::siblings::mail::Letter;
use crate::subscriptions::Asker;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId};
use proto::peer::Message;
use proto::reply::Reply;
use proto::subscribers::{SubscribersStep, Subscription, ToSubscribers};
use proto::versions::Versions;

impl Core {
    /// A client of this core subscribes, or does not any more.
    pub(super) fn subscribe(&mut self, connection: ConnectionId, subscription: Subscription, is_on: bool) {
        if !self.layout.is_first() {
            self.outbox.post(CoreId::FIRST, Letter::Subscribe(connection, subscription.clone(), is_on));
        }
        self.subscriptions.set((self.layout.me, connection), subscription, is_on);
    }

    /// The client has closed its connection.
    pub(super) fn unsubscribe_all(&mut self, connection: ConnectionId) {
        for subscription in self.subscriptions.of((self.layout.me, connection)) {
            self.subscribe(connection, subscription, false);
        }
    }

    /// Answers the client that gave an order.
    pub(super) fn tell_asker(&mut self, asker @ (core, connection, request): Asker, reply: Reply) {
        match core == self.layout.me {
            true => self.coordinator.told((connection, request), reply),
            false => self.outbox.post(core, Letter::Told(asker, reply)),
        }
    }

    /// Sends an order to the clients of this node, and of all others that it reaches.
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

    /// Another node has sent an order, or the answer to one.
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

    /// Answers the orders to which some node has not answered in time.
    pub(super) fn look_at_orders(&mut self) {
        while let Some((asker, reply)) = self.subscriptions.overdue(self.now.mono) {
            self.tell_asker(asker, reply);
        }
    }
}
