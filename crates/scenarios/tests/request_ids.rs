//! Idempotent writes: a table full of other clients' replies, and scripts that share a round.

use crate::cluster::lines::script;
use crate::cluster::{Cluster, text};
use crate::rules::only_without;
use instruments::Planted;
use node::WholeNode;
use proto::ids::ConnectionId;
use proto::log::entry::ClientRequestId;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::values::reply::Reply;

const INCREMENT: &str = "WITH n linearizable ID other:1 DO INCR n";

fn read_large(worker: usize) -> String {
    format!("WITH large linearizable ID worker-{worker}:1 DO GETEX large PERSIST")
}

/// Stores 16 MiB of replies, through the first node.
fn fill_table(cluster: &mut Cluster) {
    cluster.call(0, "SETRANGE large 1048576 x");
    for worker in 0..16 {
        std::assert_matches!(cluster.call(0, &read_large(worker)), Reply::Bulk(_));
    }
}

#[test]
fn a_full_table_drops_its_oldest_reply_and_that_id_stays_applied() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    fill_table(&mut cluster);
    assert_eq!(cluster.call(0, "WITH m eventual ID weak:1 DO INCR m"), Reply::Int(1));
    assert_eq!(cluster.call(0, INCREMENT), Reply::Int(1));
    assert_eq!(cluster.fails(0, &read_large(0)), ErrorKind::Expired);
    std::assert_matches!(cluster.call(0, &read_large(15)), Reply::Bulk(_));
    let stats = WholeNode(vec![cluster.cores[0].as_ref().expect("it runs")]);
    assert_eq!(stats.info_stats(cluster.now).dropped_replies, 1);
}

#[test]
fn fewer_shards_keep_more_replies_of_a_client_from_protocol_17_on() {
    for (shards, protocol, window) in [(32, 17, 64), (8, 17, 256), (1, 17, 2_048), (1, 16, 64)] {
        let mut cluster = Cluster::stopped(1, shards).speaking(protocol).upgraded();
        let attempt = |number| format!("WITH n linearizable ID client:{number} DO INCR n");
        let sent: Vec<u64> = (1..=window + 1).map(|number| cluster.send(0, &attempt(number))).collect();
        assert_eq!(cluster.reply_to(0, sent[window as usize]), Reply::Int(window + 1));
        cluster.kill(0);
        cluster.start(0);
        assert_eq!(cluster.call(0, &attempt(2)), Reply::Int(2), "{shards} shards");
        assert_eq!(cluster.fails(0, &attempt(1)), ErrorKind::Expired, "{shards} shards");
    }
}

#[test]
fn a_late_weak_attempt_is_not_applied_after_its_reply_was_dropped() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let attempt = "WITH n eventual ID late:1 DO INCR n";
    cluster.part(&[2]);
    assert_eq!(cluster.call(2, attempt), Reply::Int(1));
    assert_eq!(cluster.call(0, attempt), Reply::Int(1));
    cluster.call(2, "WITH marker eventual DO INCR marker");
    cluster.pass(2_000);
    fill_table(&mut cluster);
    assert_eq!(cluster.fails(0, attempt), ErrorKind::Expired);
    cluster.part(&[]);
    cluster.pass(5_000);
    assert_eq!(cluster.call(0, "GET marker"), text("1"), "the origin's later write is resolved");
    assert_eq!(cluster.call(0, "GET n"), text("1"));
}

/// Sends a script that increments a counter for each of these clients, at once, and returns the
/// replies and the time that they took.
fn run_scripts(clients: &[Option<u64>]) -> (Vec<Reply>, u64) {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.call(0, INCREMENT);
    cluster.delay_ms = 35;
    let begun_ms = cluster.now.wall_ms;
    let mut sent = Vec::new();
    for (connection, client) in (10..).zip(clients) {
        let client = client.map(|name| ClientRequestId::new(name.to_string(), 1));
        let body = Request { client, ..Request::new(script("k", "GET k;SET k ?;INCRBY k 0")) };
        sent.push(cluster.send_by(0, ConnectionId(connection), body));
    }
    let replies = sent.into_iter().map(|request| cluster.reply_to(0, request)).collect();
    (replies, cluster.now.wall_ms - begun_ms)
}

#[test]
fn scripts_with_request_ids_share_a_round() {
    let with_ids = run_scripts(&(0..48).map(Some).collect::<Vec<_>>());
    assert_eq!(with_ids.0, (1..=48).map(Reply::Int).collect::<Vec<_>>());
    assert_eq!(with_ids, run_scripts(&[None; 48]));
}

#[test]
fn a_script_does_not_see_the_writes_of_a_duplicate_before_it() {
    let (replies, _) = run_scripts(&[1, 2, 2, 3, 1, 4].map(Some));
    assert_eq!(replies, [1, 2, 2, 3, 1, 4].map(Reply::Int));
}

/// Runs eventual writes of `k` on an isolated node, which returns three seconds later. The write
/// that begins with `ID` has the same request ID each time.
fn after_offline_writes(planted: Planted, writes: &[&str]) -> Reply {
    let mut cluster = Cluster::with_bug(3, 1, planted).upgraded();
    cluster.part(&[2]);
    for write in writes {
        let (id, write) = write.strip_prefix("ID ").map_or(("", *write), |rest| ("ID retried:1 ", rest));
        assert!(!cluster.call(2, &format!("WITH k eventual {id}DO {write}")).is_error());
    }
    cluster.pass(3_000);
    cluster.part(&[]);
    cluster.pass(3_000);
    cluster.call(0, "GET k")
}

#[test]
fn a_renewal_reaches_the_first_attempt_of_a_retried_set() {
    let set = "ID SET k 16 EX 1";
    assert_eq!(after_offline_writes(Planted::Nothing, &[set, set, "INCR k", "EXPIRE k 60"]), text("17"));
    assert_eq!(after_offline_writes(Planted::Nothing, &[set, "INCR k", set, "EXPIRE k 60"]), text("17"));
}

#[test]
fn a_retried_expiry_does_not_undo_a_later_renewal() {
    let expire = "ID EXPIRE k 1";
    only_without(Planted::RetryMovesLifetime, |planted| {
        after_offline_writes(planted, &["SET k 16", expire, "EXPIRE k 60", expire]) == text("16")
    });
}
