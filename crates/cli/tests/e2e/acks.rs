//! Replication acknowledgements: `WAIT` on a connection and `--acks` on the command line. The
//! reported replicas have the write, also during a partition.

use crate::support::TIMEOUT;
use crate::support::harness::{TestCluster, expect_exit, stderr, stdout};
use crate::support::socket::Socket;
use crate::support::split::{heal, isolate};
use quartet_client::Reply;
use serde_json::Value;
use std::time::{Duration, Instant};

/// A timeout of `WAIT` that outlasts the test's own, so that only acknowledgements end the wait.
const NEVER_MS: u64 = 10 * TIMEOUT.as_millis() as u64;

/// The reply to `WAIT`, and how long it took.
fn wait(socket: &mut Socket, nodes: u64, ms: u64) -> (i64, Duration) {
    let begin = Instant::now();
    match socket.call(&format!("WAIT {nodes} {ms}")) {
        Reply::Int(number) => (number, begin.elapsed()),
        other => panic!("{other:?}"),
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn wait_returns_how_many_other_nodes_have_the_connections_writes() {
    let mut cluster = TestCluster::start(3);
    for node in 1..=3 {
        let mut redis = cluster.socket(node);
        for key in 0..20 {
            assert_eq!(redis.call(&format!("SET strong:{node}:{key} v")), Reply::OK);
            assert_eq!(wait(&mut redis, 2, NEVER_MS).0, 2);
            assert_eq!(redis.call(&format!("INCR@causal weak:{node}:{key}")), Reply::Int(1));
            assert_eq!(wait(&mut redis, 2, NEVER_MS).0, 2);
        }
        assert_eq!(wait(&mut redis, 1, 0).0, 1, "a majority is certain");
        assert!(matches!(redis.call("WAIT 1 -5"), Reply::Error(text) if text == "ERR timeout is negative"));
        assert!(
            matches!(redis.call("WAIT one 5"), Reply::Error(text) if text.starts_with("ERR value is not"))
        );
    }
    let mut before = cluster.socket(1);
    assert_eq!(before.call("SET before v"), Reply::OK);
    isolate(&mut cluster, 3);
    let mut lone = cluster.socket(3);
    for line in ["INCR@causal alone", "INCR@eventual alone"] {
        std::assert_matches!(lone.call(line), Reply::Int(_));
        let (nodes, took) = wait(&mut lone, 1, 500);
        assert!(nodes == 0 && took >= Duration::from_millis(500), "{nodes} after {took:?}");
    }
    // On the majority's side two of three nodes have the write. The third is cut off and does not
    // count.
    let mut redis = cluster.socket(1);
    for line in ["WITH here linearizable DEADLINE 30000 DO SET here v", "INCR@causal here:n"] {
        assert!(!matches!(redis.call(line), Reply::Error(_)));
        assert_eq!(wait(&mut redis, 1, NEVER_MS).0, 1);
        let (nodes, took) = wait(&mut redis, 2, 500);
        assert!(nodes == 1 && took >= Duration::from_millis(500), "{nodes} after {took:?}");
    }
    heal(&mut cluster);
    for redis in [&mut lone, &mut redis, &mut before] {
        assert_eq!(wait(redis, 2, NEVER_MS).0, 2);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn wait_on_a_cluster_of_one_finds_no_other_node() {
    let cluster = TestCluster::start(1);
    let mut redis = cluster.socket(1);
    assert_eq!(redis.call("SET k v"), Reply::OK);
    assert_eq!(wait(&mut redis, 0, 1_000).0, 0);
    let (nodes, took) = wait(&mut redis, 1, 300);
    assert!(nodes == 0 && took >= Duration::from_millis(300), "{nodes} after {took:?}");
}

#[test]
#[ignore = "ci: starts processes"]
fn the_command_line_takes_acks() {
    let mut cluster = TestCluster::start(3);
    for round in 0..5 {
        let key = format!("k{round}");
        let weak = ["--consistency", "causal", "--acks", "3"];
        expect_exit(&cluster.quartet(&[&["put", &key, "v"], &weak[..]].concat()), 0);
        assert_eq!(stdout(&cluster.quartet(&[&["append", &key, "w"], &weak[..]].concat())), "2\n");
        expect_exit(&cluster.quartet(&[&["del", &key], &weak[..]].concat()), 0);
        assert_eq!(stdout(&cluster.quartet(&[&["incr", &key], &weak[..]].concat())), "1\n");
    }
    let output = cluster.quartet(&["put", "k", "v", "--consistency", "eventual", "--acks", "4"]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("replica count (3)"), "{}", stderr(&output));
    for bad in ["0", "8", "many"] {
        let output = cluster.quartet(&["put", "k", "v", "--consistency", "causal", "--acks", bad]);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains("--acks"), "{}", stderr(&output));
    }
    expect_exit(&cluster.quartet(&["get", "k"]), 1);

    // During a partition, only one side can reach two replicas.
    isolate(&mut cluster, 3);
    let sent = ["run", "--json", "--pin", "--deadline", "3000", "--each", "3, 1, side ::: v"];
    let results = |output: &std::process::Output| -> Vec<(u64, bool)> {
        let lines: Vec<Value> =
            stdout(output).lines().map(|line| serde_json::from_str(line).expect("an object")).collect();
        let mut results: Vec<_> =
            lines.iter().filter_map(|line| Some((line["node"].as_u64()?, line["ok"].as_bool()?))).collect();
        results.sort_unstable();
        results
    };
    let output = cluster.quartet(&sent);
    assert_eq!(results(&output), [(1, true), (2, true), (3, true)], "{}", stdout(&output));
    let output = cluster.quartet(&[&sent[..], &["--acks", "2"]].concat());
    expect_exit(&output, 4);
    assert_eq!(results(&output), [(1, true), (2, true), (3, false)], "{}", stdout(&output));
}
