//! Pub/Sub: the subscription commands, and the delivery of messages to subscribers.
//!
//! The core tracks subscribers and routes messages. The frontend keeps each client's subscriptions
//! for the counts in replies, and to restrict RESP2 subscribers to a few commands, because their
//! replies could not be distinguished from messages.

use crate::admission::queues::Queues;
use crate::connection::Connection;
use crate::connection::subscriptions::Kind;
use crate::connection::table::Connections;
use crate::index_of;
use crate::limits::MAX_SUBSCRIPTIONS;
use bytes::Bytes;
use node::Core;
use proto::commands::{ConnectionCommand, Family, Row, SubscriptionCommand};
use proto::ids::ConnectionId;
use proto::peer::subscribers::Subscription;
use proto::resp::Version;
use proto::scaling::Limit;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;
use worker::io::Input;

/// How long a message is held behind a blocking command. If that command caused the message, its
/// reply is imminent and must be sent first.
const MESSAGE_HOLD_TIMEOUT: Duration = Duration::from_millis(100);

/// The subscribe and unsubscribe commands. Returns a reply for each channel.
pub(crate) fn subscribe(
    connection: &mut Connection,
    command: SubscriptionCommand,
    row: &Row,
    argv: &[Bytes],
    core: &mut Core,
    now: Now,
) -> Result<Vec<Reply>, Reply> {
    let (kind, is_on): (Kind, bool) = match command {
        SubscriptionCommand::Subscribe => (Subscription::Channel, true),
        SubscriptionCommand::Unsubscribe => (Subscription::Channel, false),
        SubscriptionCommand::PSubscribe => (Subscription::Pattern, true),
        SubscriptionCommand::PUnsubscribe => (Subscription::Pattern, false),
        SubscriptionCommand::SSubscribe => (Subscription::ShardChannel, true),
        SubscriptionCommand::SUnsubscribe => (Subscription::ShardChannel, false),
    };
    // A copy: a slice would keep the whole read buffer in memory.
    let mut named: Vec<Subscription> =
        argv[1..].iter().map(|name| kind(Bytes::copy_from_slice(name))).collect();
    if named.is_empty() {
        named.extend(connection.session().subscriptions.of_kind(kind).iter().cloned());
    }
    if is_on {
        check_room(connection, named.len())?;
    }
    let mut replies = Vec::new();
    for subscription in named {
        if connection.session_mut().subscriptions.set(&subscription, is_on) {
            let id = connection.id();
            let subscription = subscription.clone();
            core.step(now, Input::Subscribe { connection: id, subscription, is_on });
        }
        replies.push(confirmation(connection, row, Reply::Bulk(subscription.name().clone())));
    }
    if replies.is_empty() {
        replies.push(confirmation(connection, row, Reply::Nil));
    }
    Ok(replies)
}

/// The channels or patterns that a command subscribes to.
pub(crate) fn added_subscriptions(row: &Row, argv: &[Bytes]) -> usize {
    use SubscriptionCommand::{PSubscribe, SSubscribe, Subscribe};
    if matches!(row.family, Family::Subscription(Subscribe | PSubscribe | SSubscribe)) {
        argv.len() - 1
    } else {
        0
    }
}

/// Checks that a client may have this many more subscriptions.
pub(crate) fn check_room(connection: &Connection, added: usize) -> Result<(), Reply> {
    if connection.session().subscriptions.len() + added <= Limit::Subscriptions.of(MAX_SUBSCRIPTIONS) {
        return Ok(());
    }
    let text = format!("ERR a client can have at most {MAX_SUBSCRIPTIONS} subscriptions; use a pattern");
    Err(Limit::Subscriptions.abort(text))
}

/// The indexes of the connections whose messages wait behind a blocking command, and until when.
#[derive(Debug, Default)]
pub(crate) struct DelayedMessages(BTreeMap<usize, Mono>);

impl DelayedMessages {
    /// Records that a blocked connection has got a message.
    pub(crate) fn add(&mut self, id: ConnectionId, now: Mono) {
        self.0.entry(index_of(id)).or_insert(now + MESSAGE_HOLD_TIMEOUT);
    }

    /// Lets held messages overtake a blocking command, which may never complete.
    pub(crate) fn release(&mut self, connections: &mut Connections, queues: &mut Queues, now: Mono) {
        self.0.retain(|at, until| {
            let Some(connection) = connections.at_mut(*at) else { return false };
            let Some(request) = connection.awaited_request() else { return false };
            if !connection.is_blocked() {
                return false;
            }
            if now < *until {
                return true;
            }
            let Some(messages) = connection.pipeline_mut().take_behind(request) else { return true };
            for message in messages {
                connection.deliver_now(&message, connection.session().version);
            }
            queues.flush_later(connection);
            false
        });
    }
}

/// Ends all subscriptions of a client, without confirmations.
pub(crate) fn unsubscribe_all(connection: &mut Connection, core: &mut Core, now: Now) {
    for subscription in std::mem::take(&mut connection.session_mut().subscriptions).iter().cloned() {
        core.step(now, Input::Subscribe { connection: connection.id(), subscription, is_on: false });
    }
}

/// The subscription that a published message has matched.
pub(crate) fn subscription_of(message: &Reply) -> Option<Subscription> {
    let Reply::Push(words) = message else { return None };
    let [Reply::Bulk(kind), Reply::Bulk(name), ..] = &words[..] else { return None };
    Some(match &kind[..] {
        b"pmessage" => Subscription::Pattern(name.clone()),
        b"smessage" => Subscription::ShardChannel(name.clone()),
        _ => Subscription::Channel(name.clone()),
    })
}

/// `[kind, channel, subscriptions]`
fn confirmation(connection: &Connection, row: &Row, name: Reply) -> Reply {
    let counts_shards = matches!(
        row.family,
        Family::Subscription(SubscriptionCommand::SSubscribe | SubscriptionCommand::SUnsubscribe)
    );
    let own = &connection.session().subscriptions;
    let shard_channels = own.of_kind(Subscription::ShardChannel).len();
    let count = if counts_shards { shard_channels } else { own.len() - shard_channels };
    Reply::Push(vec![Reply::bulk(row.name), name, Reply::Int(count as i64)])
}

/// The error for a command that a RESP2 subscriber may not send.
pub(crate) fn restriction_error(connection: &Connection, row: &Row) -> Option<Reply> {
    let is_allowed = matches!(
        row.family,
        Family::Subscription(_)
            | Family::Connection(
                ConnectionCommand::Ping | ConnectionCommand::Quit | ConnectionCommand::Reset
            )
    );
    let is_bound =
        connection.session().version == Version::Resp2 && !connection.session().subscriptions.is_empty();
    (is_bound && !is_allowed).then(|| {
        Reply::error(format!(
            "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
            row.name.split('|').next().unwrap_or_default()
        ))
    })
}

/// PING of a subscriber in RESP2.
pub(crate) fn ping(connection: &Connection, argv: &[Bytes]) -> Option<Reply> {
    let is_bound =
        connection.session().version == Version::Resp2 && !connection.session().subscriptions.is_empty();
    let message = argv.get(1).map_or(Reply::bulk(""), |message| Reply::Bulk(Bytes::copy_from_slice(message)));
    is_bound.then(|| Reply::Array(vec![Reply::bulk("pong"), message]))
}
