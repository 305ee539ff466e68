//! Hints: eventual writes at a node that has no replica of the key's shard and can reach none. The
//! tests cover which writes such a node accepts or rejects, and their outcome.
//!
//! They run five cores in one thread, with three replicas of each shard. The simulator
//! (`crates/sim`) adds random faults.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use node::Core;
use proto::ids::NodeId;
use proto::peer::Message;
use proto::peer::frame::Frame;
use proto::request::conflict_record::Loss;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::request::outcome::State;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use worker::io::Input;

/// Enough rounds until every tentative write is resolved and every node has the watermarks.
const SETTLING_ROUNDS: usize = 1_500;
/// The node that holds the hints, the last of five.
const CUSTODIAN: usize = 4;

fn rounds(cluster: &mut Cluster, count: usize) {
    for _ in 0..count {
        cluster.round();
    }
}

fn link(cluster: &mut Cluster, is_up: bool) {
    for other in 0..CUSTODIAN {
        for (at, node) in [(other, NodeId(CUSTODIAN as u64 + 1)), (CUSTODIAN, NodeId(other as u64 + 1))] {
            let input = if is_up { Input::LinkUp { node } } else { Input::LinkDown { node } };
            cluster.inputs.push_back((at, input));
        }
    }
}

fn cut_off(cluster: &mut Cluster) {
    cluster.cut = Some(CUSTODIAN);
    link(cluster, false);
    rounds(cluster, 300);
}

fn heal(cluster: &mut Cluster) {
    cluster.cut = None;
    link(cluster, true);
    rounds(cluster, SETTLING_ROUNDS);
    settled(cluster);
}

fn settled(cluster: &Cluster) {
    let held: usize = cluster.cores.iter().flatten().map(Core::held_operations).sum();
    assert_eq!(held, 0, "all writes are resolved");
}

/// Five nodes of which the last is cut off, and whose links are reported as down.
fn split() -> Cluster {
    let mut cluster = Cluster::new(5, 8);
    cluster.ready();
    cut_off(&mut cluster);
    cluster
}

/// The first key of this name whose shard the custodian replicates (`is_here`), or does not.
fn key(cluster: &Cluster, name: &str, is_here: bool) -> String {
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    let replicates = |key: &String| {
        let group = routing.shard_of(slot_of(key.as_bytes())).group();
        routing.replicas(group).contains(&NodeId(CUSTODIAN as u64 + 1))
    };
    (0..1_000)
        .map(|number| format!("{name}{number}"))
        .find(|key| replicates(key) == is_here)
        .expect("one of many")
}

fn elsewhere(cluster: &Cluster, name: &str) -> String {
    key(cluster, name, false)
}

fn hints(cluster: &Cluster) -> usize {
    cluster.cores[CUSTODIAN].as_ref().expect("the node is running").held_hints()
}

/// Sends a write to the custodian, and checks that it became a hint.
#[track_caller]
fn hint(cluster: &mut Cluster, line: &str) -> Reply {
    let reply = cluster.call(CUSTODIAN, line);
    let dot = cluster.achieved.dot.expect("it has a dot");
    assert!(dot.origin.is_hints(), "{line}: {dot}");
    assert_eq!(cluster.achieved.state, State::Tentative);
    reply
}

#[track_caller]
fn all_read(cluster: &mut Cluster, key: &str, expected: &Reply) {
    for at in 0..5 {
        assert_eq!(&cluster.call(at, &format!("GET@eventual {key}")), expected, "node {}", at + 1);
        assert_eq!(&cluster.call(at, &format!("GET {key}")), expected, "node {}", at + 1);
    }
}

fn conflicts(cluster: &mut Cluster, key: &str) -> String {
    format!("{:?}", cluster.call(0, &format!("CONFLICTS {key}")))
}

#[test]
fn a_node_that_reaches_no_replica_stores_hints_that_resolve_after_healing() {
    let mut cluster = split();
    let name = elsewhere(&cluster, "k");
    let count = elsewhere(&cluster, "n");
    let set = elsewhere(&cluster, "s");
    assert_eq!(hint(&mut cluster, &format!("SET@eventual {name} v")), Reply::OK);
    assert_eq!(hint(&mut cluster, &format!("INCR@eventual {count}")), Reply::Int(1));
    assert_eq!(hint(&mut cluster, &format!("INCRBY@eventual {count} 4")), Reply::Int(5), "of what it holds");
    assert_eq!(hint(&mut cluster, &format!("SADD@eventual {set} a b")), Reply::Int(2));
    assert_eq!(hints(&cluster), 4);
    assert_eq!(cluster.call(0, &format!("INCRBY {count} 10")), Reply::Int(10), "the other nodes continue");
    heal(&mut cluster);
    all_read(&mut cluster, &name, &text("v"));
    all_read(&mut cluster, &count, &text("15"));
    assert_eq!(cluster.call(1, &format!("SCARD {set}")), Reply::Int(2));
    assert_eq!(conflicts(&mut cluster, &name), format!("{:?}", Reply::Array(Vec::new())));
}

#[test]
fn a_hint_survives_the_crash_of_its_custodian_and_its_number_is_not_used_again() {
    let mut cluster = split();
    let count = elsewhere(&cluster, "n");
    for number in 1..=5 {
        assert_eq!(hint(&mut cluster, &format!("INCR@eventual {count}")), Reply::Int(number));
    }
    for _ in 0..2 {
        cluster.kill(CUSTODIAN);
        rounds(&mut cluster, 50);
        cluster.start(CUSTODIAN);
        cut_off(&mut cluster);
        assert_eq!(hints(&cluster), 5);
    }
    heal(&mut cluster);
    all_read(&mut cluster, &count, &text("5"));
    // All hints are resolved and gone. A new one must not look like one of them.
    cluster.kill(CUSTODIAN);
    rounds(&mut cluster, 50);
    cluster.start(CUSTODIAN);
    cut_off(&mut cluster);
    assert_eq!(hints(&cluster), 0);
    hint(&mut cluster, &format!("INCR@eventual {count}"));
    assert_eq!(cluster.achieved.dot.expect("seen").number, 6);
    heal(&mut cluster);
    all_read(&mut cluster, &count, &text("6"));
}

#[test]
fn a_hint_that_is_resent_counts_once() {
    let mut cluster = split();
    let count = elsewhere(&cluster, "n");
    for _ in 0..3 {
        hint(&mut cluster, &format!("INCR@eventual {count}"));
    }
    cluster.cut = None;
    link(&mut cluster, true);
    // A copy of each message with hints also goes to every node, now and later. No response arrives
    // for a while.
    let mut copies: Vec<Bytes> = Vec::new();
    for round in 0..1_600 {
        cluster.round();
        let frames = std::mem::take(&mut cluster.inputs);
        for (at, input) in frames {
            if let Input::Frame { bytes, .. } = &input {
                let messages = Frame::decode(bytes).expect("a node encoded it").messages;
                let is = |what: fn(&Message) -> bool| messages.iter().any(what);
                if is(|message| matches!(message, Message::HintsTaken { .. })) && round < 1_400 {
                    continue;
                }
                if is(|message| matches!(message, Message::HandOffHints { .. })) {
                    copies.push(bytes.clone());
                }
            }
            cluster.inputs.push_back((at, input));
        }
        if round % 50 == 0 {
            for copy in &copies {
                let to = Frame::decode(copy).expect("seen above").destination.0 as usize - 1;
                let from = NodeId(CUSTODIAN as u64 + 1);
                cluster.inputs.push_back((to, Input::Frame { from, bytes: copy.clone() }));
            }
        }
    }
    assert!(copies.len() > 2, "{} copies", copies.len());
    rounds(&mut cluster, SETTLING_ROUNDS);
    settled(&cluster);
    all_read(&mut cluster, &count, &text("3"));
}

#[test]
fn a_hint_reaches_the_leader_through_another_replica() {
    let mut cluster = split();
    let name = elsewhere(&cluster, "k");
    hint(&mut cluster, &format!("SET@eventual {name} v"));
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    let group = routing.shard_of(slot_of(name.as_bytes())).group();
    let (_, leader) = routing.group_leader(group).expect("it has one");
    let follower = *routing.replicas(group).iter().find(|node| **node != leader).expect("one of three");
    cluster.cut = None;
    // The custodian has a single link, to a follower.
    cluster.inputs.push_back((CUSTODIAN, Input::LinkUp { node: follower }));
    cluster.inputs.push_back((follower.0 as usize - 1, Input::LinkUp { node: NodeId(CUSTODIAN as u64 + 1) }));
    rounds(&mut cluster, SETTLING_ROUNDS);
    settled(&cluster);
    assert_eq!(cluster.call(0, &format!("GET {name}")), text("v"));
}

#[test]
fn a_hint_loses_to_a_strong_write_and_appears_in_the_conflict_log() {
    let mut cluster = split();
    let name = elsewhere(&cluster, "lock");
    assert_eq!(cluster.call(0, &format!("SET {name} theirs")), Reply::OK);
    assert_eq!(hint(&mut cluster, &format!("SET@eventual {name} mine")), Reply::OK);
    heal(&mut cluster);
    all_read(&mut cluster, &name, &text("theirs"));
    let told = conflicts(&mut cluster, &name);
    assert!(told.contains("a strong write at") && told.contains("n5.hints.1:1"), "{told}");
}

#[test]
fn a_cart_that_hints_have_renewed_is_recorded_if_it_has_expired_meanwhile() {
    let mut cluster = Cluster::new(5, 8).upgraded();
    let carts = ["changed", "unchanged", "only-renewed", "abandoned"].map(|name| elsewhere(&cluster, name));
    for cart in &carts {
        cluster.call(0, &format!("HSET {cart} apples 1"));
        cluster.call(0, &format!("PEXPIRE {cart} 8000"));
    }
    cluster.pass(2_500);
    cut_off(&mut cluster);
    for cart in &carts[..2] {
        hint(&mut cluster, &format!("HSET@eventual {cart} pears 1"));
    }
    for cart in &carts[..3] {
        hint(&mut cluster, &format!("EXPIRE@eventual {cart} 3600"));
    }
    assert_eq!(cluster.call(0, &format!("HSET {} tea 1", carts[0])), Reply::Int(1));
    assert_eq!(cluster.call(0, &format!("HLEN {}", carts[0])), Reply::Int(2));
    cluster.pass(8_000);
    heal(&mut cluster);
    let recorded = |cart: &String| {
        let mut records = cluster.conflicts.iter().filter(|(_, record)| record.key == cart.as_bytes());
        let item = records.find_map(|(_, record)| match &record.loss {
            Loss::ExpiredValue { item, was_renewed: true } => Some(String::from_utf8_lossy(item)),
            _ => None,
        });
        ["apples", "tea"].map(|field| item.as_ref().is_some_and(|item| item.contains(field)))
    };
    assert_eq!(carts.each_ref().map(recorded), [[true, true], [true, false], [true, false], [false, false]]);
}

#[test]
fn a_hint_does_not_bring_a_deleted_key_back() {
    let mut cluster = Cluster::new(5, 8);
    cluster.ready();
    let strong = elsewhere(&cluster, "strong");
    let weak = elsewhere(&cluster, "weak");
    for (name, level) in [(&strong, "linearizable"), (&weak, "causal")] {
        assert_eq!(cluster.call(0, &format!("SET@{level} {name} v")), Reply::OK);
        rounds(&mut cluster, SETTLING_ROUNDS);
    }
    cut_off(&mut cluster);
    hint(&mut cluster, &format!("SET@eventual {strong} back"));
    hint(&mut cluster, &format!("SET@eventual {weak} back"));
    assert_eq!(cluster.call(0, &format!("DEL {strong}")), Reply::Int(1));
    assert_eq!(cluster.call(0, &format!("DEL@causal {weak}")), Reply::Int(1));
    // The custodian's promise keeps the tombstones.
    rounds(&mut cluster, 2 * SETTLING_ROUNDS);
    heal(&mut cluster);
    for (name, rival) in [(&strong, "a strong write at"), (&weak, "the newer operation")] {
        all_read(&mut cluster, name, &Reply::Nil);
        let told = conflicts(&mut cluster, name);
        assert!(told.contains(rival), "{told}");
    }
}

#[test]
fn only_eventual_writes_with_acks_1_become_hints() {
    let mut cluster = split();
    let name = elsewhere(&cluster, "k");
    assert_eq!(cluster.fails(CUSTODIAN, &format!("SET@causal {name} v")), ErrorKind::NoQuorum);
    let two = format!("WITH {name} eventual ACKS 2 DEADLINE 500 DO SET {name} v");
    assert_eq!(cluster.fails(CUSTODIAN, &two), ErrorKind::NoQuorum);
    assert_eq!(cluster.fails(CUSTODIAN, &format!("GET@eventual {name}")), ErrorKind::Behind);
    assert_eq!(cluster.fails(CUSTODIAN, &format!("SET@eventual {name} v NX")), ErrorKind::Level);
    assert_eq!(hints(&cluster), 0);
    // The custodian's own replica accepts writes for its shard.
    let own = key(&cluster, "k", true);
    assert_eq!(cluster.call(CUSTODIAN, &format!("SET@eventual {own} v")), Reply::OK);
    assert!(!cluster.achieved.dot.expect("it has a dot").origin.is_hints());
    // A hint is the end of a ladder.
    hint(&mut cluster, &format!("WITH {name} linearizable;50ms,causal;50ms,eventual DO SET {name} v"));
    heal(&mut cluster);
    all_read(&mut cluster, &name, &text("v"));
    all_read(&mut cluster, &own, &text("v"));
}

#[test]
fn links_that_come_back_at_once_leave_the_write_to_a_replica() {
    let mut cluster = Cluster::new(5, 8);
    cluster.ready();
    let name = elsewhere(&cluster, "k");
    link(&mut cluster, false);
    let request = cluster.send(CUSTODIAN, &format!("SET@eventual {name} v"));
    rounds(&mut cluster, 100);
    assert!(!cluster.answers.contains_key(&(CUSTODIAN, request)), "it waits for its links");
    link(&mut cluster, true);
    cluster.until("it is taken", |cluster| cluster.answers.contains_key(&(CUSTODIAN, request)));
    assert!(!cluster.achieved.dot.expect("it has a dot").origin.is_hints());
}

#[test]
fn a_write_that_a_replica_may_have_accepted_does_not_become_a_hint() {
    let mut cluster = Cluster::new(5, 8);
    cluster.ready();
    let count = elsewhere(&cluster, "n");
    // Messages are lost, and no node notices before it sends one.
    cluster.cut = Some(CUSTODIAN);
    let request = cluster.send(CUSTODIAN, &format!("INCR@eventual {count}"));
    rounds(&mut cluster, 20);
    link(&mut cluster, false);
    cluster.until("it is answered", |cluster| cluster.answers.contains_key(&(CUSTODIAN, request)));
    let outcome = cluster.answers.remove(&(CUSTODIAN, request)).expect("checked above");
    std::assert_matches!(outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown);
    assert_eq!(hints(&cluster), 0);
}

#[test]
fn hints_count_toward_the_memory_limit() {
    let mut cluster = Cluster::with_memory(5, 8, Some(1_000_000));
    cluster.ready();
    cut_off(&mut cluster);
    let name = elsewhere(&cluster, "k");
    let line = format!("SET@eventual {name} {}", "v".repeat(100_000));
    let outcomes: Vec<_> = (0..11).map(|_| cluster.outcome(CUSTODIAN, &line)).collect();
    let Some(Outcome::Failed(refused)) = outcomes.last() else { panic!("no hint is rejected") };
    assert_eq!((refused.kind, hints(&cluster)), (ErrorKind::OutOfMemory, 10));
    heal(&mut cluster);
    assert_eq!(
        cluster.call(CUSTODIAN, &format!("DEL@eventual {name}")),
        Reply::Int(1),
        "there is room again"
    );
}
