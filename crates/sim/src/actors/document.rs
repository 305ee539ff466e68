//! A key whose requests are sent one after another, and recorded for `checkers::contract`.

use crate::checkers::contract::steps::{Action, Elements, Step, Value};
use crate::checkers::contract::violation;
use crate::clients::call::Call;
use crate::clients::client::{CallError, Client};
use crate::clients::replies::{elements, number};
use proto::values::reply::Reply;

const DAY_S: i64 = 86_400;

/// The type of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    String,
    Hash,
    Set,
    SortedSet,
    List,
}

/// A key and its requests so far.
pub(super) struct Document {
    key: String,
    kind: Type,
    steps: Vec<Step>,
}

impl Document {
    pub(super) fn new(key: String, kind: Type) -> Document {
        Document { key, kind, steps: Vec::new() }
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// The command for an action.
    pub(super) fn command(&self, action: &Action) -> Call {
        let key = &self.key;
        let seconds = |days: &u8| i64::from(*days) * DAY_S;
        Call::new(match (action, self.kind) {
            (Action::Set(value, None), _) => format!("SET {key} {value}"),
            (Action::Set(value, Some(days)), _) => format!("SET {key} {value} EX {}", seconds(days)),
            (Action::Delete, _) => format!("DEL {key}"),
            (Action::Increment, _) => format!("INCR {key}"),
            (Action::Push(value), _) => format!("RPUSH {key} {value}"),
            (Action::Assign(name, value), Type::Hash) => format!("HSET {key} {name} {value}"),
            (Action::Assign(name, score), _) => format!("ZADD {key} {score} {name}"),
            (Action::Unassign(name), _) => format!("HDEL {key} {name}"),
            (Action::Add(name), _) => format!("SADD {key} {name}"),
            (Action::Remove(name), Type::Set) => format!("SREM {key} {name}"),
            (Action::Remove(name), _) => format!("ZREM {key} {name}"),
            (Action::Expire(days), _) => format!("EXPIRE {key} {}", seconds(days)),
            (Action::ExpireIfPermanent(days), _) => format!("EXPIRE {key} {} NX", seconds(days)),
            (Action::Renew(days), _) => format!("GETEX {key} EX {}", seconds(days)),
            (Action::Read(_), Type::String) => format!("GET {key}"),
            (Action::Read(_), Type::Hash) => format!("HGETALL {key}"),
            (Action::Read(_), Type::Set) => format!("SMEMBERS {key}"),
            (Action::Read(_), Type::SortedSet) => format!("ZRANGE {key} 0 -1 WITHSCORES"),
            (Action::Read(_), Type::List) => format!("LRANGE {key} 0 -1"),
        })
    }

    /// Decodes the reply to a read. That of a sorted set must be in RESP2.
    fn decode(&self, reply: &Reply) -> Elements {
        let numbers: Vec<i64> = elements(reply).into_iter().map(number).collect();
        match self.kind {
            Type::String => (*reply != Reply::Nil).then(|| (0, number(reply))).into_iter().collect(),
            Type::Hash | Type::SortedSet => numbers.chunks(2).map(|pair| (pair[0] as u8, pair[1])).collect(),
            Type::Set => numbers.into_iter().map(|name| (name as u8, 0)).collect(),
            Type::List => (0..).zip(numbers).collect(),
        }
    }

    /// Sends a call whose first command performs this action. Returns that command's reply. After
    /// an error, the key must get no more requests.
    pub(super) async fn send(
        &mut self,
        client: &mut Client,
        mut action: Action,
        call: Call,
    ) -> Option<Reply> {
        let node = client.node();
        let sent = client.now();
        let errors = client.errors();
        client.take_metadata();
        let reply = match client.call(call.clone()).await {
            Ok(reply) if call.is_transaction() => Some(elements(&reply)[0].clone()),
            Ok(reply) => Some(reply),
            Err(CallError::Unknown) => None,
            Err(CallError::Rejected) => return None,
        };
        if let Action::Read(found) = &mut action {
            *found = self.decode(reply.as_ref()?);
        }
        // After an error, the last reply may not be that of the attempt which took effect.
        let is_certain = client.errors() == errors;
        let metadata = client.take_metadata();
        self.steps.push(Step {
            action,
            text: format!("{call} got {:.80}", format!("{reply:?}")),
            level: call.weakest(),
            node,
            session: if is_certain { client.session() } else { None },
            sent,
            ended: client.now(),
            is_acknowledged: reply.is_some(),
            found_nothing: matches!(reply, Some(Reply::Nil | Reply::Int(0))),
            is_script_without_keys: matches!(&call.commands()[0][..], [name, _, keys, ..] if name == "EVAL" && keys == "0"),
            origin: if is_certain { metadata.origin } else { None },
        });
        reply
    }
}

/// Waits until the cluster has converged, and checks the final values of these keys.
pub(super) async fn verify(client: &mut Client, documents: &[Document]) {
    client.settle().await;
    let reads =
        |it: &Document| [it.command(&Action::Read(Elements::new())), Call::new(format!("TTL {}", it.key))];
    let replies = client.read_settled(documents.iter().flat_map(reads)).await;
    for (document, replies) in documents.iter().zip(replies.chunks(2)) {
        let ttl_s = number(&replies[1]);
        let days = (ttl_s >= 0).then_some(((ttl_s + DAY_S / 2) / DAY_S) as u8);
        let end = Value { elements: document.decode(&replies[0]), days };
        if let Some(invariant) = violation(&document.steps, &end, &client.timeline()) {
            let steps: Vec<String> = document.steps.iter().map(Step::to_string).collect();
            client.check(false, invariant, || {
                format!("{} ends as {end:?} after\n    {}", document.key, steps.join("\n    "))
            });
        }
    }
}
