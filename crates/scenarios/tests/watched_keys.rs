//! Which writes abort a transaction that watches their key.

use crate::cluster::Cluster;
use crate::keyspace_notifications::{heard, subscribed};
use crate::transactions::{exec, reply, watch};
use proto::values::reply::Reply;

const GROUP: &str = "XADD k 1 f v; XGROUP CREATE k g 0";
const DELIVERY: &str = "XREADGROUP GROUP g c STREAMS k >";
/// Keys in all shards.
const EVERYWHERE: &str = "MSET a 1 b 1 c 1 d 1";

/// A cluster whose shards have their quotas.
fn settled() -> Cluster {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.pass(3_000);
    cluster
}

/// Runs commands that are separated by `;`. Those joined by `&` form a transaction.
fn run(cluster: &mut Cluster, lines: &str) {
    for line in lines.split(';').map(str::trim).filter(|line| !line.is_empty()) {
        let replies = match line.split(" & ").collect::<Vec<_>>()[..] {
            ["pause"] => {
                cluster.pass(1_000);
                continue;
            }
            [line] => vec![cluster.call(1, line)],
            ref lines => match reply(exec(cluster, 1, Vec::new(), lines)) {
                Reply::Array(replies) => replies,
                other => panic!("{line}: {other:?}"),
            },
        };
        assert!(!replies.iter().any(Reply::is_error), "{line}: {replies:?}");
    }
}

/// Whether `between` aborts a transaction that watches `k`, and the events of `k`. Transactions in
/// one shard and in several must agree.
fn outcome(cluster: &mut Cluster, setup: &str, between: &str) -> (&'static str, String) {
    run(cluster, &format!("FLUSHALL; {setup}"));
    heard(cluster);
    let watches = watch(cluster, 2, "k");
    run(cluster, between);
    let events = heard(cluster);
    let events: Vec<&str> = events.iter().filter_map(|line| line.strip_prefix("__keyspace@0__:k ")).collect();
    let [local, across] = ["INCR {k}n", EVERYWHERE]
        .map(|line| reply(exec(cluster, 2, watches.clone(), &[line])) == Reply::NilArray);
    assert_eq!(local, across, "{setup} | {between}");
    (if local { "aborts" } else { "commits" }, events.join(" "))
}

#[test]
fn a_write_aborts_a_transaction_and_emits_events_as_in_redis() {
    let mut cluster = subscribed(settled(), "KAn");
    let rows = include_str!("fixtures/changes-in-redis.txt").lines().filter(|row| !row.starts_with('#'));
    for row in rows {
        let has_other_key = row.split([' ', ';']).any(|word| word == "o");
        for other in if has_other_key { &["{k}o", "a", "b"][..] } else { &["o"] } {
            let row = row.replace(" o ", &format!(" {other} "));
            let [setup, command, result, events] = row.split('|').map(str::trim).collect::<Vec<_>>()[..]
            else {
                panic!("{row}")
            };
            let (found, found_events) = outcome(&mut cluster, setup, command);
            assert_eq!(found, result, "{row}");
            assert!(events == "*" || events == found_events, "{row}: {found_events}");
        }
    }
}

#[test]
fn a_write_that_watch_ignores_hides_no_other() {
    let mut cluster = settled();
    for (setup, between, expected) in [
        ("", "DEL k; SREM k a; pause; DEL k", "commits"),
        ("", "DEL@causal k; SREM@causal k a; pause", "commits"),
        ("SET k v; DEL k", "DEL k", "commits"),
        ("", "SET k v; DEL k; DEL k; SREM k a", "aborts"),
        ("", "SET k v; DEL k; pause; DEL k", "aborts"),
        ("", "SET k v; FLUSHALL; DEL k", "aborts"),
        ("", "DEL k; SADD k a; PEXPIRE k 10; pause; DEL k", "aborts"),
        ("", "DEL@causal k; SADD@causal k a; SREM@causal k a; DEL@causal k; pause", "aborts"),
        ("", "SREM k a & SADD k a & SREM k a & SREM k a", "aborts"),
        (GROUP, &format!("{DELIVERY}; XACK k g 1; XSETID k 9"), "commits"),
        (&format!("{GROUP}; {DELIVERY}"), "XACK k g 1", "commits"),
        (GROUP, &format!("{DELIVERY} & {EVERYWHERE}"), "commits"),
        (GROUP, &format!("XADD k 2 f v; {DELIVERY}"), "aborts"),
        (GROUP, &format!("{DELIVERY} & XADD k 2 f v"), "aborts"),
        (GROUP, &format!("{DELIVERY} & EXPIRE k 100"), "aborts"),
        (GROUP, &format!("XADD k 2 f v & {DELIVERY} & {EVERYWHERE}"), "aborts"),
        (GROUP, &format!("{DELIVERY}; RENAME k a; RENAME a k; XACK k g 1"), "aborts"),
    ] {
        assert_eq!(outcome(&mut cluster, setup, between).0, expected, "{setup} | {between}");
    }
}
