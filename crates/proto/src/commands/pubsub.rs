//! Rows of the Pub/Sub commands, and the parsers of PUBLISH and PUBSUB. The frontend tracks each
//! client's subscriptions.

use super::Row;
use crate::command::Command;
use crate::reply::Reply;
use crate::subscribers::{Publication, ToSubscribers};
use bytes::Bytes;

type Parsed = Result<Command, Reply>;

pub(super) fn publish(row: &Row, argv: &[Bytes]) -> Parsed {
    let (channel, message, is_sharded) = (argv[1].clone(), argv[2].clone(), row.name == "spublish");
    Ok(Command::ToSubscribers(ToSubscribers::Publish(Publication { channel, message, is_sharded })))
}

pub(super) fn pubsub(row: &Row, argv: &[Bytes]) -> Parsed {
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
