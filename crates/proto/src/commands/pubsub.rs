//! Rows of the Pub/Sub commands, and the parsers of PUBLISH and PUBSUB. The frontend tracks each
//! client's subscriptions.

use super::{Family, Row, ServerCommand, SubscriptionCommand};
use crate::peer::subscribers::{Publication, ToSubscribers};
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new(
        "psubscribe",
        -2,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::PSubscribe),
    )
    .docs("pubsub", "2.0.0", "Subscribes to channels that match glob patterns.")
    .syntax("pattern..."),
    Row::new("publish", 3, &["pubsub", "loading", "stale", "fast"], Family::Data(publish))
        .docs("pubsub", "2.0.0", "Sends a message to a channel's subscribers on all nodes.")
        .syntax("channel message"),
    Row::new("pubsub", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "pubsub",
        "2.8.0",
        "Inspects Pub/Sub subscriptions.",
    ),
    Row::new("pubsub|channels", -2, &["pubsub", "loading", "stale"], Family::Data(pubsub))
        .docs("pubsub", "2.8.0", "Lists the channels that have subscribers.")
        .syntax("[pattern]"),
    Row::new("pubsub|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help)).docs(
        "pubsub",
        "6.2.0",
        "Lists the subcommands.",
    ),
    Row::new("pubsub|numpat", 2, &["pubsub", "loading", "stale"], Family::Data(pubsub)).docs(
        "pubsub",
        "2.8.0",
        "Counts the patterns that have subscribers.",
    ),
    Row::new("pubsub|numsub", -2, &["pubsub", "loading", "stale"], Family::Data(pubsub))
        .docs("pubsub", "2.8.0", "Counts the subscribers of each given channel.")
        .syntax("[channel...]"),
    Row::new("pubsub|shardchannels", -2, &["pubsub", "loading", "stale"], Family::Data(pubsub))
        .docs("pubsub", "7.0.0", "Lists the shard channels that have subscribers.")
        .syntax("[pattern]"),
    Row::new("pubsub|shardnumsub", -2, &["pubsub", "loading", "stale"], Family::Data(pubsub))
        .docs("pubsub", "7.0.0", "Counts the subscribers of each given shard channel.")
        .syntax("[shardchannel...]"),
    Row::new(
        "punsubscribe",
        -1,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::PUnsubscribe),
    )
    .docs("pubsub", "2.0.0", "Unsubscribes from patterns.")
    .syntax("[pattern...]"),
    Row::new("spublish", 3, &["pubsub", "loading", "stale", "fast"], Family::Data(publish))
        .docs("pubsub", "7.0.0", "Sends a message to a shard channel's subscribers on all nodes.")
        .syntax("shardchannel message")
        .keys(1, 1, 1, &["not_key"]),
    Row::new(
        "ssubscribe",
        -2,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::SSubscribe),
    )
    .docs("pubsub", "7.0.0", "Subscribes to shard channels.")
    .syntax("shardchannel...")
    .keys(1, -1, 1, &["not_key"]),
    Row::new(
        "subscribe",
        -2,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::Subscribe),
    )
    .docs("pubsub", "2.0.0", "Subscribes to channels.")
    .syntax("channel..."),
    Row::new(
        "sunsubscribe",
        -1,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::SUnsubscribe),
    )
    .docs("pubsub", "7.0.0", "Unsubscribes from shard channels.")
    .syntax("[shardchannel...]")
    .keys(1, -1, 1, &["not_key"]),
    Row::new(
        "unsubscribe",
        -1,
        &["pubsub", "noscript", "loading", "stale"],
        Family::Subscription(SubscriptionCommand::Unsubscribe),
    )
    .docs("pubsub", "2.0.0", "Unsubscribes from channels.")
    .syntax("[channel...]"),
];

fn publish(row: &Row, argv: &[Bytes]) -> ParseResult {
    let channel = argv[1].clone();
    let message = argv[2].clone();
    let is_sharded = row.name == "spublish";
    Ok(Command::ToSubscribers(ToSubscribers::Publish(Publication { channel, message, is_sharded })))
}

fn pubsub(row: &Row, argv: &[Bytes]) -> ParseResult {
    let is_sharded = row.name.contains("|shard");
    Ok(Command::ToSubscribers(match row.name {
        "pubsub|numpat" => ToSubscribers::Patterns,
        "pubsub|numsub" | "pubsub|shardnumsub" => {
            ToSubscribers::Count { channels: argv[2..].to_vec(), is_sharded }
        }
        _ => match &argv[2..] {
            [] => ToSubscribers::Channels { pattern: None, is_sharded },
            [pattern] => ToSubscribers::Channels { pattern: Some(pattern.clone()), is_sharded },
            _ => return Err(super::arguments::wrong_number(row.name)),
        },
    }))
}
