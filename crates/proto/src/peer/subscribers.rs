//! Pub/Sub: published messages, and queries about subscriptions.
//!
//! Messages are not logged. A message reaches the clients that are subscribed when it is sent, on
//! the nodes that the sender's node can reach at that time.

use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A message for the subscribers of a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The channel.
    pub channel: Bytes,
    /// The message.
    pub message: Bytes,
    /// Whether it is from SPUBLISH, for SSUBSCRIBE subscribers.
    pub is_sharded: bool,
}

/// A request to every node about the subscribers that are connected to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToSubscribers {
    /// Delivers a message. The reply is the number of clients that received it.
    Publish(Publication),
    /// PUBSUB CHANNELS: the channels with subscribers.
    Channels {
        /// Only those that match.
        pattern: Option<Bytes>,
        /// Whether to list shard channels.
        is_sharded: bool,
    },
    /// PUBSUB NUMSUB: how many clients have subscribed to each channel.
    Count {
        /// The channels.
        channels: Vec<Bytes>,
        /// Whether these are shard channels.
        is_sharded: bool,
    },
    /// PUBSUB NUMPAT: the patterns to which clients have subscribed.
    Patterns,
}

/// A Pub/Sub request between nodes, or a node's reply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SubscribersStep {
    /// The request.
    Request(ToSubscribers),
    /// The reply.
    Reply(Reply),
    /// The sender's numbers of subscribers. Reports are numbered separately from requests.
    Counts(CountReport),
    /// A report was lost, so the receiver must report all its counts again.
    CountsWanted,
}

/// How many clients of one node have some subscriptions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountReport {
    /// Whether the node's earlier reports are void.
    pub replaces_all: bool,
    /// The current counts. 0 removes a subscription.
    pub counts: Vec<(Subscription, u32)>,
}

/// The target of a subscription.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subscription {
    /// SUBSCRIBE.
    Channel(Bytes),
    /// PSUBSCRIBE.
    Pattern(Bytes),
    /// SSUBSCRIBE.
    ShardChannel(Bytes),
}

impl Subscription {
    /// The channel or pattern.
    pub fn name(&self) -> &Bytes {
        let (Subscription::Channel(name) | Subscription::Pattern(name) | Subscription::ShardChannel(name)) =
            self;
        name
    }

    /// The approximate size in a [`CountReport`].
    pub fn weight_bytes(&self) -> usize {
        8 + self.name().len()
    }
}
