//! Pub/Sub: this node's subscribers, and requests that are broadcast to the subscribers of all
//! nodes (`proto::peer::subscribers`).
//!
//! A message is sent to every reachable node, which delivers it to its own clients. A node executes
//! one sender's requests in order, each once. So a subscriber receives a publisher's messages in
//! order, each at most once.
//!
//! A broadcast completes when all those nodes have replied, or after `REPLY_TIMEOUT` with the
//! replies received so far. It does not wait for a node whose reply is assumed.

use crate::io::Output;
use crate::network::outbox::Outbox;
use crate::siblings::messages::WorkerMessage;
use bytes::Bytes;
use maps::SmallMap;
use proto::ids::{ConnectionId, CoreId, Incarnation, NodeId, RequestId};
use proto::peer::Message;
use proto::peer::subscribers::{Publication, SubscribersStep, Subscription, ToSubscribers};
use proto::time::Mono;
use proto::values::glob;
use proto::values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A node that has not replied within this time, and the round trip to it, is left out.
const REPLY_TIMEOUT: Duration = Duration::from_millis(300);

/// A client and its worker. The first worker tracks the subscribers of all workers, the others only
/// their own.
type Client = (CoreId, ConnectionId);
/// The client request that started a broadcast.
pub type Requester = (CoreId, ConnectionId, RequestId);

/// A request to broadcast, with its recipients.
#[derive(Debug)]
pub struct NewBroadcast {
    /// What the nodes execute.
    pub order: ToSubscribers,
    /// The client request that waits for the reply, if there is one.
    pub requester: Option<Requester>,
    /// The other nodes, each with its assumed reply if it has one.
    pub others: Vec<(NodeId, Option<Reply>)>,
}

/// A broadcast that waits for replies.
#[derive(Debug)]
struct Broadcast {
    order: ToSubscribers,
    requester: Option<Requester>,
    missing: BTreeSet<NodeId>,
    replies: Vec<Reply>,
    until: Mono,
}

/// The subscribers of this node, and its broadcasts in flight.
#[derive(Debug, Default)]
pub struct Subscriptions {
    subscribers: BTreeMap<Subscription, BTreeSet<Client>>,
    by_connection: BTreeMap<Client, BTreeSet<Subscription>>,
    patterns: usize,
    broadcasts: BTreeMap<u64, Broadcast>,
    last: u64,
    /// The newest request of each node that was executed here.
    newest: SmallMap<NodeId, (Incarnation, u64)>,
}

impl Subscriptions {
    /// Subscribes or unsubscribes a client.
    pub fn set(&mut self, connection: Client, subscription: Subscription, is_on: bool) {
        let known = self.subscribers.len();
        let own = self.by_connection.entry(connection).or_default();
        let clients = self.subscribers.entry(subscription.clone()).or_default();
        if is_on {
            clients.insert(connection);
            own.insert(subscription.clone());
        } else {
            clients.remove(&connection);
            own.remove(&subscription);
        }
        if own.is_empty() {
            self.by_connection.remove(&connection);
        }
        if clients.is_empty() {
            self.subscribers.remove(&subscription);
        }
        if matches!(subscription, Subscription::Pattern(_)) {
            self.patterns = self.patterns + self.subscribers.len() - known;
        }
    }

    /// How many channels and how many patterns have subscribers here.
    pub fn counts(&self) -> (usize, usize) {
        (self.subscribers.len() - self.patterns, self.patterns)
    }

    /// How many clients have this subscription.
    pub fn count(&self, subscription: &Subscription) -> u32 {
        self.subscribers.get(subscription).map_or(0, BTreeSet::len) as u32
    }

    /// The subscriptions of a client.
    pub fn of(&self, client: Client) -> BTreeSet<Subscription> {
        self.by_connection.get(&client).cloned().unwrap_or_default()
    }

    /// Executes a request for the clients of this node. `is_local`: it comes from this node too.
    fn execute(
        &self,
        order: &ToSubscribers,
        is_local: bool,
        outbox: &mut Outbox,
        out: &mut Vec<Output>,
    ) -> Reply {
        match order {
            ToSubscribers::Publish(publication) => {
                Reply::Int(self.deliver(publication, is_local, outbox, out) as i64)
            }
            ToSubscribers::Channels { pattern, is_sharded } => {
                let channels = self.subscribers.keys().filter_map(|subscription| match subscription {
                    Subscription::Channel(channel) if !is_sharded => Some(channel),
                    Subscription::ShardChannel(channel) if *is_sharded => Some(channel),
                    _ => None,
                });
                let is_asked =
                    |channel: &&Bytes| pattern.as_ref().is_none_or(|pattern| matches(pattern, channel));
                Reply::Array(channels.filter(is_asked).cloned().map(Reply::Bulk).collect())
            }
            ToSubscribers::Count { channels, is_sharded } => {
                let count = |channel| Reply::Int(self.count(&of_channel(channel, *is_sharded)).into());
                Reply::Array(channels.iter().map(count).collect())
            }
            ToSubscribers::Patterns => {
                let patterns = Subscription::Pattern(Bytes::new())..Subscription::ShardChannel(Bytes::new());
                Reply::Array(
                    self.subscribers.range(patterns).map(|(it, _)| Reply::Bulk(it.name().clone())).collect(),
                )
            }
        }
    }

    /// Delivers a message to this worker's subscribers. A sibling with subscribers receives it once
    /// and looks them up again, because a client may just have unsubscribed. Returns the total
    /// number of receivers.
    pub fn deliver(
        &self,
        publication: &Publication,
        is_local: bool,
        outbox: &mut Outbox,
        out: &mut Vec<Output>,
    ) -> usize {
        let Publication { channel, message, is_sharded } = publication;
        let channel_word = Reply::Bulk(channel.clone());
        let message_word = Reply::Bulk(message.clone());
        let mut receivers = 0;
        let me = outbox.coordinator().core();
        let mut notified = BTreeSet::new();
        let mut push = |clients: &BTreeSet<Client>, words: Vec<Reply>| {
            receivers += clients.len();
            let mut to = Vec::new();
            for (core, connection) in clients {
                if *core == me {
                    to.push(*connection);
                } else if notified.insert(*core) {
                    outbox.post(*core, WorkerMessage::Publish { publication: publication.clone(), is_local });
                }
            }
            out.push(Output::Push { to, message: Reply::Push(words), is_local });
        };
        if let Some(clients) = self.subscribers.get(&of_channel(channel, *is_sharded)) {
            let kind = if *is_sharded { "smessage" } else { "message" };
            push(clients, vec![Reply::bulk(kind), channel_word.clone(), message_word.clone()]);
        }
        if *is_sharded || self.patterns == 0 {
            return receivers;
        }
        for (subscription, clients) in self.subscribers.range(Subscription::Pattern(Bytes::new())..) {
            let Subscription::Pattern(pattern) = subscription else { break };
            if matches(pattern, channel) {
                let words = [Reply::bulk("pmessage"), Reply::Bulk(pattern.clone())];
                push(clients, [&words[..], &[channel_word.clone(), message_word.clone()]].concat());
            }
        }
        receivers
    }

    /// Executes a request here and sends it to the other nodes. Returns the reply if there is no
    /// node to wait for.
    pub fn broadcast(
        &mut self,
        request: NewBroadcast,
        incarnation: Incarnation,
        now: Mono,
        outbox: &mut Outbox,
        out: &mut Vec<Output>,
    ) -> Option<Reply> {
        let NewBroadcast { order, requester, others } = request;
        let mut replies = vec![self.execute(&order, true, outbox, out)];
        let mut missing = BTreeSet::new();
        self.last += 1;
        for (node, assumed) in others {
            let step = SubscribersStep::Request(order.clone());
            outbox.send(node, Message::Subscribers { incarnation, number: self.last, step });
            missing.extend(assumed.is_none().then_some(node));
            replies.extend(assumed);
        }
        if missing.is_empty() {
            return Some(client_reply(&order, merge_replies(replies)));
        }
        let sent = Broadcast {
            order,
            requester,
            missing,
            replies,
            until: now + REPLY_TIMEOUT + outbox.round_trips().farthest(),
        };
        self.broadcasts.insert(self.last, sent);
        None
    }

    /// Executes another node's request and returns the reply. Returns `None` for a duplicate, or if
    /// a later request arrived first.
    pub fn execute_remote(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        number: u64,
        order: &ToSubscribers,
        outbox: &mut Outbox,
        out: &mut Vec<Output>,
    ) -> Option<Reply> {
        let newest = self.newest.entry(from).or_default();
        if (incarnation, number) <= *newest {
            return None;
        }
        *newest = (incarnation, number);
        Some(self.execute(order, false, outbox, out))
    }

    /// Records another node's reply. If it was the last one, returns the requester and the merged
    /// reply.
    pub fn reply_received(&mut self, from: NodeId, number: u64, reply: Reply) -> Option<(Requester, Reply)> {
        let sent = self.broadcasts.get_mut(&number)?;
        if sent.missing.remove(&from) {
            sent.replies.push(reply);
        }
        if sent.missing.is_empty() { self.end(number) } else { None }
    }

    /// Completes the next broadcast that has timed out. It waits for a busy node, so that its count
    /// is complete.
    pub fn overdue(&mut self, now: Mono, outbox: &Outbox) -> Option<(Requester, Reply)> {
        while let Some((number, sent)) = self.broadcasts.first_key_value()
            && now >= sent.until
            && !sent.missing.iter().any(|node| outbox.is_held_up(*node, REPLY_TIMEOUT, now))
        {
            let number = *number;
            if let Some(answer) = self.end(number) {
                return Some(answer);
            }
        }
        None
    }

    fn end(&mut self, number: u64) -> Option<(Requester, Reply)> {
        let sent = self.broadcasts.remove(&number)?;
        Some((sent.requester?, client_reply(&sent.order, merge_replies(sent.replies))))
    }
}

/// As in Redis, only the empty pattern matches the channel with the empty name.
pub(crate) fn matches(pattern: &[u8], channel: &[u8]) -> bool {
    if channel.is_empty() { pattern.is_empty() } else { glob::matches(pattern, channel) }
}

pub(crate) fn of_channel(channel: &Bytes, is_sharded: bool) -> Subscription {
    if is_sharded {
        Subscription::ShardChannel(channel.clone())
    } else {
        Subscription::Channel(channel.clone())
    }
}

/// Merges the replies of all nodes: numbers are summed by position, and names are deduplicated.
fn merge_replies(replies: Vec<Reply>) -> Reply {
    let mut replies = replies.into_iter();
    let first = replies.next().unwrap_or(Reply::Int(0));
    replies.fold(first, |all, more| match (all, more) {
        (Reply::Int(one), Reply::Int(other)) => Reply::Int(one.saturating_add(other)),
        (Reply::Array(one), Reply::Array(other))
            if one.iter().all(|item| matches!(item, Reply::Int(_)))
                && one.len() == other.len()
                && !one.is_empty() =>
        {
            Reply::Array(
                one.into_iter().zip(other).map(|(one, other)| merge_replies(vec![one, other])).collect(),
            )
        }
        (Reply::Array(one), Reply::Array(other)) => {
            let names = one.into_iter().chain(other).filter_map(|name| match name {
                Reply::Bulk(name) => Some(name),
                _ => None,
            });
            Reply::Array(names.collect::<BTreeSet<Bytes>>().into_iter().map(Reply::Bulk).collect())
        }
        (all, _) => all,
    })
}

/// The reply of PUBSUB NUMSUB. It is a flat array in RESP3 too, and may repeat a channel.
pub(crate) fn counts_reply(channels: &[Bytes], counts: impl IntoIterator<Item = Reply>) -> Reply {
    let pairs = channels.iter().zip(counts).map(|(channel, count)| [Reply::Bulk(channel.clone()), count]);
    Reply::Array(pairs.flatten().collect())
}

/// Converts the merged reply to the form that the client expects.
fn client_reply(order: &ToSubscribers, all: Reply) -> Reply {
    match (order, all) {
        (ToSubscribers::Count { channels, .. }, Reply::Array(counts)) => counts_reply(channels, counts),
        (ToSubscribers::Patterns, Reply::Array(patterns)) => Reply::Int(patterns.len() as i64),
        (_, all) => all,
    }
}

#[cfg(debug_assertions)]
impl Subscriptions {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        let mut pairs = 0;
        let mut patterns = 0;
        for (subscription, clients) in &self.subscribers {
            assert!(!clients.is_empty(), "a channel is listed without subscribers");
            for client in clients {
                let is_listed = self.by_connection.get(client).is_some_and(|own| own.contains(subscription));
                assert!(is_listed, "a subscription would outlive its connection");
            }
            pairs += clients.len();
            patterns += usize::from(matches!(subscription, Subscription::Pattern(_)));
        }
        let listed: usize = self.by_connection.values().map(BTreeSet::len).sum();
        assert_eq!(listed, pairs, "a subscriber would miss messages");
        assert_eq!(self.patterns, patterns, "the patterns are miscounted");
        for broadcast in self.broadcasts.values() {
            assert!(!broadcast.missing.is_empty(), "a complete broadcast has no reply");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn publish(subscriptions: &Subscriptions, channel: &'static str, is_sharded: bool) -> (i64, usize) {
        let mut out = Vec::new();
        let publication = Publication { channel: name(channel), message: name("m"), is_sharded };
        match subscriptions.execute(
            &ToSubscribers::Publish(publication),
            true,
            &mut Outbox::default(),
            &mut out,
        ) {
            Reply::Int(receivers) => (receivers, out.len()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn message_reaches_current_channel_and_pattern_subscribers() {
        let mut subscriptions = Subscriptions::default();
        let one = (CoreId::FIRST, ConnectionId(1));
        let two = (CoreId::FIRST, ConnectionId(2));
        subscriptions.set(one, Subscription::Channel(name("news")), true);
        subscriptions.set(two, Subscription::Channel(name("news")), true);
        subscriptions.set(two, Subscription::Pattern(name("n*")), true);
        subscriptions.set(two, Subscription::ShardChannel(name("news")), true);
        assert_eq!(publish(&subscriptions, "news", false), (3, 2));
        assert_eq!(publish(&subscriptions, "none", false), (1, 1));
        assert_eq!(publish(&subscriptions, "news", true), (1, 1));
        for subscription in subscriptions.of(two) {
            subscriptions.set(two, subscription, false);
        }
        assert_eq!(
            (publish(&subscriptions, "news", false), publish(&subscriptions, "none", false)),
            ((1, 1), (0, 0))
        );
        subscriptions.set(one, Subscription::Channel(name("news")), false);
        assert!(subscriptions.subscribers.is_empty() && subscriptions.by_connection.is_empty());
    }

    #[test]
    fn a_star_does_not_match_the_empty_channel() {
        let mut subscriptions = Subscriptions::default();
        let client = (CoreId::FIRST, ConnectionId(1));
        subscriptions.set(client, Subscription::Pattern(name("*")), true);
        assert_eq!(publish(&subscriptions, "", false), (0, 0));
        subscriptions.set(client, Subscription::Pattern(name("")), true);
        assert_eq!(publish(&subscriptions, "", false), (1, 1));
    }

    #[test]
    fn replies_of_several_nodes_are_merged() {
        let numbers =
            |numbers: &[i64]| Reply::Array(numbers.iter().map(|number| Reply::Int(*number)).collect());
        let names =
            |names: &[&'static str]| Reply::Array(names.iter().map(|name| Reply::bulk(*name)).collect());
        assert_eq!(merge_replies(vec![Reply::Int(2), Reply::Int(3)]), Reply::Int(5));
        assert_eq!(merge_replies(vec![numbers(&[1, 0]), numbers(&[2, 5])]), numbers(&[3, 5]));
        assert_eq!(merge_replies(vec![names(&["a", "b"]), names(&["b", "c"])]), names(&["a", "b", "c"]));
        assert_eq!(merge_replies(vec![names(&[]), names(&["c"])]), names(&["c"]));
    }

    #[test]
    fn duplicate_or_late_request_is_ignored() {
        let mut subscriptions = Subscriptions::default();
        let order = ToSubscribers::Patterns;
        let mut is_taken = |start, number| {
            subscriptions
                .execute_remote(
                    NodeId(2),
                    Incarnation(start),
                    number,
                    &order,
                    &mut Outbox::default(),
                    &mut Vec::new(),
                )
                .is_some()
        };
        assert!(is_taken(1, 4) && !is_taken(1, 4) && !is_taken(1, 3) && is_taken(1, 5));
        assert!(is_taken(2, 1) && !is_taken(1, 9), "an earlier incarnation is ignored");
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "would outlive its connection")]
    fn the_check_finds_a_subscription_without_its_connection() {
        let mut subscriptions = Subscriptions::default();
        subscriptions.set((CoreId::FIRST, ConnectionId(1)), Subscription::Channel(name("news")), true);
        subscriptions.by_connection.clear();
        subscriptions.check_invariants();
    }

    #[test]
    fn absurd_counts_of_peers_do_not_overflow() {
        assert_eq!(merge_replies(vec![Reply::Int(1), Reply::Int(i64::MAX)]), Reply::Int(i64::MAX));
    }
}
