//! Editors change keys of every type, each with a few requests at any levels. They await each
//! reply, so `checkers::contract` can tell which final values are allowed.
//!
//! The requests of a key go through one node or through any, in one session or each on a new
//! connection. In a partition, editors prefer the isolated node for weak writes.

use super::document::{Document, Type, verify};
use super::{Deployment, Launcher};
use crate::checkers::contract::steps::{Action, Elements};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::style::Style;
use crate::world::random::Random;
use proto::request::level::Level;

const EDITORS: usize = 20;
const LEVELS: [Level; 4] = [Level::Linearizable, Level::Linearizable, Level::Causal, Level::Eventual];
const TYPES: [Type; 8] = [
    Type::String,
    Type::String,
    Type::String,
    Type::Hash,
    Type::Hash,
    Type::Set,
    Type::SortedSet,
    Type::List,
];
const SCRIPT: &str = "return redis.call(unpack(ARGV))";

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for _ in 0..EDITORS {
        launcher.spawn(Style { levels: &LEVELS, ..launcher.common }, |client| work(client, deployment));
    }
}

async fn work(mut client: Client, deployment: Deployment) {
    let mut documents = Vec::new();
    let mut shelved = Vec::new();
    while client.continues().await {
        // These keys would not be checked. A few still give a new cluster writes to resolve.
        let has_rules = client.timeline().has_rules(client.now());
        if !has_rules && client.random.chance(7, 8) {
            continue;
        }
        let is_resumed = !shelved.is_empty() && isolated_node(&client, deployment).is_some();
        if is_resumed && client.random.chance(2, 3) {
            let (mut document, kind) = shelved.remove(0);
            let last = *client.random.pick(&[3, 3, 4]);
            edit(&mut client, &mut document, kind, 2..=last, deployment).await;
            documents.push(document);
            continue;
        }
        let kind = *client.random.pick(&TYPES);
        let mut document = Document::new(deployment.key(format_args!("text:{}", client.unique())), kind);
        // A key with one request waits for a partition, so that both sides know its value.
        let count = *client.random.pick(&[1, 1, 2, 2, 3, 4]);
        if edit(&mut client, &mut document, kind, 1..=count, deployment).await && count == 1 {
            shelved.push((document, kind));
        } else {
            documents.push(document);
        }
    }
    documents.extend(shelved.into_iter().map(|(document, _)| document));
    verify(&mut client, &documents).await;
}

/// A node that has no link at present.
pub(super) fn isolated_node(client: &Client, deployment: Deployment) -> Option<usize> {
    (0..deployment.nodes)
        .find(|node| client.timeline().isolation(*node, client.now(), client.now()).is_some())
}

/// Sends the requests with these numbers. Returns whether all were acknowledged.
async fn edit(
    client: &mut Client,
    document: &mut Document,
    kind: Type,
    numbers: impl Iterator<Item = u8>,
    deployment: Deployment,
) -> bool {
    let home = client.random.chance(1, 2).then(|| client.random.index(deployment.nodes));
    let has_session = client.random.chance(1, 5);
    // A strong write would hide how the weak writes of the two sides merge.
    let is_weak_only = isolated_node(client, deployment).is_some() && client.random.chance(1, 2);
    for (sent, number) in numbers.enumerate() {
        if client.random.chance(1, 6) {
            client.continues().await;
        }
        let action = if is_weak_only && sent == 1 && client.random.chance(1, 3) {
            Action::Expire(number)
        } else {
            draw_action(kind, number, &mut client.random)
        };
        let level = match action {
            Action::Read(_) => Level::Linearizable,
            _ if is_weak_only => *client.random.pick(&[Level::Causal, Level::Eventual]),
            _ => client.level(),
        };
        let node = home.unwrap_or_else(|| client.random.index(deployment.nodes));
        let node = match isolated_node(client, deployment) {
            Some(isolated) if level.is_weak() && client.random.chance(if sent == 0 { 2 } else { 1 }, 3) => {
                isolated
            }
            Some(isolated) if !level.is_weak() && node == isolated && client.random.chance(7, 8) => {
                (node + 1) % deployment.nodes
            }
            _ => node,
        };
        client.move_to(node, has_session && sent > 0).await;
        let command = document.command(&action);
        let other = deployment.key(format_args!("index:{}", client.random.below(64)));
        let script =
            |keys: &[&str]| command.commands()[0].iter().cloned().fold(Call::script(SCRIPT, keys), Call::arg);
        let call = match client.random.below(10) {
            0 => Call::transaction([command]),
            _ if level.is_weak() => command,
            1 => script(&[document.key()]),
            2 => script(&[document.key(), &other]),
            5 if client.random.chance(1, 3) => script(&[]),
            3 | 4 => Call::transaction([command, Call::new(format!("SET {other} 1"))]),
            _ => command,
        };
        if document.send(client, action, call.at(level)).await.is_none() {
            return false;
        }
    }
    true
}

/// Draws a key's request with this number, from 1. No two have the same value or expiry.
fn draw_action(kind: Type, number: u8, random: &mut Random) -> Action {
    let name = random.below(2) as u8;
    let value = 10 * i64::from(number);
    match (random.below(if number == 1 { 5 } else { 12 }), kind) {
        (0, Type::String) => Action::Increment,
        (1..=4, Type::String) => Action::Set(value, random.chance(1, 2).then_some(number)),
        (0..=4, Type::Hash | Type::SortedSet) => Action::Assign(name, value),
        (0..=4, Type::Set) => Action::Add(name),
        (0..=7, Type::List) => Action::Push(value),
        (5..=7, Type::String) => Action::Renew(number),
        (5..=7, Type::Hash) => Action::Unassign(name),
        (5..=7, _) => Action::Remove(name),
        (8, _) => Action::Delete,
        (9, _) => Action::Expire(number),
        (10, _) => Action::ExpireIfPermanent(number),
        _ => Action::Read(Elements::new()),
    }
}
