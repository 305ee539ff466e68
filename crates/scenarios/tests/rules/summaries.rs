//! A summary changes no outcome of a write that has no rival, and hides no loss.

use super::offline::{AWAY, HOME, LIMIT_BYTES, cut_off, heal, pipeline};
use crate::busy::lose_appends_to;
use crate::cluster::Cluster;
use proto::peer::Message;
use proto::peer::versions::Versions;
use proto::request::conflict_record::Loss;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::ShardMachine;

const LEGACY: u8 = Versions::EXACT_REPLIES - 1;

fn speaking(protocol: u8, limit_bytes: Option<u64>) -> Cluster {
    Cluster::with_memory(3, 1, limit_bytes).speaking(protocol).upgraded()
}

fn shard(cluster: &Cluster) -> &ShardMachine {
    let core = cluster.cores[HOME].as_ref().expect("the node is running");
    core.shard_machine(cluster.group_of("k")).expect("it has all shards")
}

/// Runs commands that are separated by `; `, on the key with this number.
fn run(cluster: &mut Cluster, at: usize, lines: &str, number: usize) -> Reply {
    let mut reply = Reply::Nil;
    for line in lines.split("; ").filter(|line| !line.is_empty()) {
        reply = cluster.call(at, &line.replace(" K", &format!(" {{k}}{number}")));
        assert!(!reply.is_error(), "{line}: {reply:?}");
    }
    reply
}

/// Lets unrelated keys of the same slot expire, which compacts all earlier histories.
fn expire_many(cluster: &mut Cluster, keys: u32) {
    let written = shard(cluster).last();
    for first in (0..keys).step_by(100) {
        let lines = (first..first + 100).map(|key| format!("SET {{k}}job:{key} 1 PX 10"));
        assert!(pipeline(cluster, HOME, lines).iter().all(|it| matches!(it, Outcome::Done { .. })));
        cluster.pass(100);
    }
    assert!(shard(cluster).arbitration().compacted() > written);
}

/// Strong writes, the weak writes after them, and a read that returns 1 if those took effect.
type Case = [&'static str; 3];

/// The cases that do not end well. The `strong` node runs their strong writes: the one that is cut
/// off just before that, and any other afterwards.
fn failures(cluster: &mut Cluster, before: &str, cases: &[Case], strong: usize) -> Vec<Case> {
    for number in 0..cases.len() {
        run(cluster, HOME, before, number);
    }
    if strong == AWAY {
        cluster.pass(1_200);
        // No further promise of the node arrives, so it cannot pass its writes.
        cluster.lost =
            Some(Box::new(|it| matches!(it, Message::GcFloorPromise { origin, .. } if origin.node.0 == 3)));
    } else {
        cut_off(cluster);
    }
    for (number, case) in cases.iter().enumerate() {
        run(cluster, strong, case[0], number);
    }
    cluster.pass(50);
    cluster.part(&[AWAY]);
    cluster.lost = None;
    cluster.pass(1_500);
    for (number, case) in cases.iter().enumerate() {
        run(cluster, AWAY, case[1], number);
    }
    cluster.pass(1_200);
    expire_many(cluster, 2_200);
    heal(cluster);
    let mut failed = cases.to_vec();
    let mut numbers = 0..;
    failed.retain(|case| run(cluster, HOME, case[2], numbers.next().unwrap()) != Reply::Int(1));
    failed
}

#[test]
fn a_weak_write_follows_the_compacted_writes_of_its_own_node() {
    let cases = [
        ["HSET K user ann; HDEL K other", "DEL@causal K", "SETNX K 1"],
        ["HSET K user ann; HDEL K other", "EXPIRE@causal K 3600", "PERSIST K"],
        ["HSET K user ann; HDEL K other", "HSET@causal K user b", "HSTRLEN K user"],
        ["SADD K x y; SADD K x", "SREM@eventual K x", "SCARD K"],
        ["SET K old; DEL K", "SET@eventual K 1", "EXISTS K"],
        ["DEL K", "HSET@eventual K user b", "HLEN K"],
        ["SET K old PX 2500", "SET@eventual K 1", "EXISTS K"],
        ["HSET K old 1; PEXPIRE K 2500", "EXPIRE@eventual K 3600", "HLEN K"],
    ];
    let cluster = &mut speaking(Versions::EXACT_REPLIES, Some(LIMIT_BYTES));
    assert_eq!(failures(cluster, "", &cases, AWAY), [[""; 3]; 0]);
    assert!(shard(cluster).filters().undated() > Default::default(), "the filters were never full");
    assert!(cluster.conflicts.is_empty(), "{:?}", cluster.conflicts);
    assert_eq!(failures(&mut speaking(LEGACY, Some(LIMIT_BYTES)), "", &cases, AWAY), cases);
}

#[test]
fn a_compacted_write_is_a_rival_only_for_its_own_parts() {
    let cases = [
        ["HSET K tea 1", "EXPIRE@eventual K 3600", "PERSIST K"],
        ["HSET K tea 1", "DEL@eventual K", "HLEN K"],
        ["EXPIRE K 3600", "DEL@eventual K", "SETNX K 1"],
        ["HSET@eventual K old older", "HSET@eventual K old 2", "HSTRLEN K old"],
    ];
    let before = "HSET K old 1";
    let cluster = &mut speaking(Versions::EXACT_REPLIES, Some(LIMIT_BYTES));
    assert_eq!(failures(cluster, before, &cases, HOME), [[""; 3]; 0]);
    assert_eq!(failures(&mut speaking(LEGACY, Some(LIMIT_BYTES)), before, &cases, HOME), cases);
}

#[test]
fn a_write_inherits_no_expiry_from_a_value_whose_deletion_it_follows() {
    for (protocol, has_expiry) in [(Versions::EXACT_REPLIES, 0), (LEGACY, 1)] {
        let cluster = &mut speaking(protocol, Some(LIMIT_BYTES));
        run(cluster, HOME, "HSET K old 1; EXPIRE K 3600", 0);
        cluster.pass(1_200);
        lose_appends_to(cluster, AWAY);
        run(cluster, AWAY, "DEL K", 0);
        cluster.part(&[AWAY]);
        cluster.lost = None;
        cluster.pass(1_500);
        run(cluster, AWAY, "HINCRBY@eventual K new 1", 0);
        expire_many(cluster, 200);
        heal(cluster);
        assert_eq!(run(cluster, HOME, "HLEN K", 0), Reply::Int(1));
        assert_eq!(run(cluster, HOME, "PERSIST K", 0), Reply::Int(has_expiry));
    }
}

/// For each record of an expired value that has `tea`, whether a write had renewed it.
fn records_of_tea(cluster: &Cluster) -> Vec<bool> {
    let mut records = Vec::new();
    for (_, record) in cluster.conflicts.iter().filter(|(node, _)| *node == HOME) {
        if let Loss::ExpiredValue { item, was_renewed } = &record.loss
            && String::from_utf8_lossy(item).contains("tea")
        {
            records.push(*was_renewed);
        }
    }
    records
}

/// The majority adds to a cart, which then expires there.
fn let_cart_expire(cluster: &mut Cluster, at_away: &str, at_home: &str) {
    run(cluster, HOME, "HSET K apples 1; PEXPIRE K 3500", 0);
    cut_off(cluster);
    run(cluster, AWAY, at_away, 0);
    run(cluster, HOME, at_home, 0);
    cluster.pass(1_500);
    assert_eq!(run(cluster, HOME, "EXISTS K", 0), Reply::Int(0));
}

const RENEWAL: &str = "HSET@eventual K pears 1; EXPIRE@eventual K 3600";

#[test]
fn a_renewed_cart_has_the_other_sides_field_or_a_record_however_its_node_catches_up() {
    for (addition, needs_snapshot, protocol, fields, records) in [
        ("HSET K tea 1", true, Versions::EXACT_REPLIES, 1, vec![true]),
        ("HSET K tea 1", false, Versions::EXACT_REPLIES, 1, vec![true]),
        ("HSET@eventual K tea 1", true, Versions::EXACT_REPLIES, 2, vec![true]),
        ("HSET@eventual K tea 1", false, Versions::EXACT_REPLIES, 3, vec![]),
        ("HSET K tea 1", true, LEGACY, 1, vec![]),
    ] {
        let cluster = &mut speaking(protocol, None);
        let_cart_expire(cluster, RENEWAL, addition);
        for _ in 0..if needs_snapshot { 200 } else { 0 } {
            cluster.call(HOME, &format!("SET filler {}", "x".repeat(100_000)));
            cluster.pass(10);
        }
        heal(cluster);
        let found = (run(cluster, HOME, "HLEN K", 0), records_of_tea(cluster));
        assert_eq!(found, (Reply::Int(fields), records), "{addition}, snapshot: {needs_snapshot}");
        cluster.until("all is released", |it| shard(it).origin_filter_bytes() == 0);
    }
}

#[test]
fn an_expired_value_is_not_recorded_if_it_was_deleted_or_not_renewed() {
    for (at_away, afterwards) in [("HSET@eventual K pears 1", ""), (RENEWAL, "DEL K")] {
        let cluster = &mut speaking(Versions::EXACT_REPLIES, None);
        let_cart_expire(cluster, at_away, "HSET K tea 1");
        run(cluster, HOME, afterwards, 0);
        heal(cluster);
        cluster.until("all is released", |it| shard(it).origin_filter_bytes() == 0);
        assert_eq!(records_of_tea(cluster), [false; 0], "{at_away}");
    }
}

#[test]
fn an_expired_value_that_the_shard_cannot_hold_is_recorded_at_once() {
    let cluster = &mut speaking(Versions::EXACT_REPLIES, Some(LIMIT_BYTES));
    let_cart_expire(cluster, RENEWAL, &format!("HSET K tea {}", "x".repeat(LIMIT_BYTES as usize / 8)));
    assert_eq!(records_of_tea(cluster), [false]);
}
