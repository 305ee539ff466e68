//! Expiry of hash fields in a small cluster.

use crate::cluster::{Cluster, text};
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::values::reply::Reply;

fn numbers(numbers: &[i64]) -> Reply {
    Reply::Array(numbers.iter().copied().map(Reply::Int).collect())
}

#[test]
fn a_field_expires_on_time_and_the_last_one_deletes_its_hash() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.call(0, "HSET a set 1 added 1 kept 1 late 1");
    assert_eq!(cluster.call(0, "HPEXPIRE a 500 FIELDS 4 set added kept none"), numbers(&[1, 1, 1, -2]));
    assert_eq!(cluster.call(0, "HEXPIRE a 9 NX FIELDS 2 added late"), numbers(&[0, 1]));
    cluster.call(0, "HSET a set 2");
    cluster.call(0, "HINCRBY a added 1");
    assert_eq!(cluster.call(0, "HPERSIST a FIELDS 2 kept set"), numbers(&[1, -1]));
    cluster.call(0, "RENAME a b");
    assert_eq!(cluster.call(1, "HTTL b FIELDS 4 set added kept late"), numbers(&[-1, 1, -1, 9]));
    let Reply::Array(at) = cluster.call(1, "HPEXPIRETIME b FIELDS 1 added") else { panic!("an array") };
    cluster.until("its time", |cluster| at == [Reply::Int(cluster.now.wall_ms as i64)]);
    assert_eq!(cluster.call(2, "HLEN b"), Reply::Int(3));
    assert_eq!(cluster.call(2, "HEXPIRE b 0 FIELDS 2 set kept"), numbers(&[2, 2]));
    // A replica that is rebuilt from a snapshot keeps the expiry.
    cluster.kill(2);
    cluster.empty_data_dir(2);
    cluster.start(2);
    cluster.ready();
    let has_it = |cluster: &Cluster| {
        cluster.cores[2].iter().any(|core| core.locate_key(b"b").local.is_some_and(|local| local.present))
    };
    cluster.until("it is filled", has_it);
    cluster.until("it expires without being read", |cluster| !has_it(cluster));
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(0));
}

/// Sets this many fields of a hash, with an expiry at this time.
fn set_expiring(cluster: &mut Cluster, key: &str, count: usize, at_ms: u64) {
    let fields: Vec<String> = (0..count).map(|number| format!("{number} 5")).collect();
    let line = format!("HSETEX {key} PXAT {at_ms} FIELDS {count} {}", fields.join(" "));
    assert_eq!(cluster.call(0, &line), Reply::Int(1));
}

/// A cluster just after an expiry. The hash `big` has so many due fields that their removal takes
/// many entries, and those of the other hashes wait behind them.
fn with_backlog() -> Cluster {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let at_ms = cluster.now.wall_ms + 500;
    cluster.call(0, "HSET big kept 1");
    set_expiring(&mut cluster, "big", 32 * MAX_FIELDS_EXPIRED_AT_ONCE, at_ms);
    cluster.call(0, "HSET mixed kept 1");
    for key in ["mixed", "whole", "wrong"] {
        set_expiring(&mut cluster, key, 4, at_ms);
    }
    cluster.until("the expiry", |cluster| cluster.now.wall_ms >= at_ms);
    cluster
}

#[test]
fn fields_that_wait_for_their_removal_are_not_read() {
    let mut cluster = with_backlog();
    let kept = Reply::Array(vec![text("kept")]);
    for (line, expected) in [
        ("HLEN big", Reply::Int(1)),
        ("HLEN@eventual big", Reply::Int(1)),
        ("DBSIZE", Reply::Int(2)),
        ("KEYS w*", Reply::Array(Vec::new())),
        ("EXISTS whole", Reply::Int(0)),
        ("HGET@sequential mixed 1", Reply::Nil),
        ("HRANDFIELD mixed 9", kept.clone()),
        ("HSCAN mixed 0 NOVALUES", Reply::Array(vec![text("0"), kept.clone()])),
        ("HTTL mixed FIELDS 1 2", numbers(&[-2])),
        ("HKEYS mixed", kept),
    ] {
        assert_eq!(cluster.call(0, line), expected, "{line}");
    }
    let stored = cluster.call(0, "MEMORY USAGE mixed");
    cluster.pass(1_000);
    assert_ne!(
        cluster.call(0, "MEMORY USAGE mixed"),
        stored,
        "the fields were removed before they were read"
    );
}

#[test]
fn writes_treat_fields_that_wait_for_their_removal_as_gone() {
    let mut cluster = with_backlog();
    for (line, expected) in [
        ("HINCRBY mixed 3 1", Reply::Int(1)),
        ("HPERSIST big FIELDS 1 9999", numbers(&[-2])),
        ("INCR wrong", Reply::Int(1)),
        ("HSET whole 3 new", Reply::Int(1)),
        ("HDEL big kept 9998", Reply::Int(1)),
        ("EXISTS big", Reply::Int(0)),
    ] {
        assert_eq!(cluster.call(0, line), expected, "{line}");
    }
    cluster.pass(1_000);
    let replies = ["HLEN mixed", "HLEN whole", "DBSIZE"].map(|line| cluster.call(1, line));
    assert_eq!(replies, [2, 1, 3].map(Reply::Int));
}

#[test]
fn no_tentative_write_loses_to_the_expiry_of_a_field() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.call(0, "HSET h brief 1 other old");
    cluster.call(0, "HPEXPIRE h 300 FIELDS 1 brief");
    cluster.pass(100);
    cluster.part(&[2]);
    cluster.call(2, "HSET@eventual h other new");
    cluster.pass(1_500);
    cluster.part(&[]);
    cluster.pass(2_000);
    assert_eq!(cluster.call(0, "HGETALL h"), Reply::Map(vec![(text("other"), text("new"))]));
}
