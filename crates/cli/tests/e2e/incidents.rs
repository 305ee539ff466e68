//! Incidents as an operator meets them. The product's own output must name the cause.

use crate::support::harness::{QUARTET, TestCluster, run, stderr, stdout};
use crate::support::socket::{eventually, until};
use crate::support::split::{heal, isolate};
use std::process::Command;

fn wait_for_log(cluster: &TestCluster, node: u64, text: &str) {
    let log = || std::fs::read_to_string(&cluster.node(node).log).expect("a log");
    until(&format!("node {node} logs: {text}"), || log().contains(text));
}

#[test]
#[ignore = "ci: starts processes"]
fn doctor_leads_to_a_write_that_was_lost_in_a_partition() {
    let mut cluster = TestCluster::with_flags(5, &["--shards", "4", "--replicas", "5"]).upgraded();
    assert!(!stdout(&cluster.quartet(&["doctor"])).contains("writes_lost"));
    isolate(&mut cluster, 5);
    cluster.socket(5).ok("SET@eventual price 5");
    let mut majority = cluster.socket(1);
    until("the majority writes", || majority.text("SET price 7") == "OK");
    heal(&mut cluster);

    let report = eventually(|| {
        let doctor = cluster.quartet(&["doctor"]);
        let report = stdout(&doctor);
        if doctor.status.success() && report.contains("writes_lost") { Ok(report) } else { Err(report) }
    });
    assert!(report.contains("at least 1 acknowledged causal or eventual write was lost"), "{report}");
    // The advice must also work in a container without a writable temporary directory.
    let advice = report.split('`').find_map(|part| part.strip_prefix("quartet conflicts")).expect("advice");
    let mut conflicts = Command::new(QUARTET);
    conflicts.arg("conflicts").args(advice.split_whitespace()).args(["--at", &cluster.node(1).resp]);
    let listed = run(conflicts.env("TMPDIR", "/no/such/directory"), b"");
    assert!(listed.status.success(), "{}", stderr(&listed));
    assert!(stdout(&listed).starts_with("SET price 5\n"), "{}", stdout(&listed));

    cluster.kill_all(&[1, 2, 3, 4, 5]);
    (1..=5).for_each(|node| cluster.restart(node).expect("it starts"));
    until("the note is back", || stdout(&cluster.quartet(&["doctor"])).contains("at least 1 acknowledged"));
}

#[test]
#[ignore = "ci: starts processes"]
fn the_log_names_flushes_and_changes_of_settings() {
    let cluster = TestCluster::with_flags(3, &["--shards", "2"]).upgraded();
    let mut client = cluster.socket(2);
    client.ok("FLUSHALL");
    wait_for_log(&cluster, 2, "(user `default`) has sent FLUSHALL");
    ["SELECT 3", "FLUSHDB", "SELECT 4", "MULTI"].into_iter().for_each(|line| client.ok(line));
    for line in ["FLUSHDB", "FLUSHALL bogus", "EXEC", "FLUSHALL@eventual"] {
        client.call(line);
    }
    client.call_words(&["EVAL", "return redis.call('flushdb')", "0"]);
    for text in ["FLUSHDB for database 3", "FLUSHDB for database 4", "a script that called FLUSHDB"] {
        wait_for_log(&cluster, 2, text);
    }

    client.ok("CONFIG SET maxmemory-policy allkeys-lru slowlog-max-len 5");
    wait_for_log(&cluster, 2, "CONFIG SET has set `slowlog-max-len` to `5` on this node");
    wait_for_log(&cluster, 2, "(user `default`) has sent CONFIG SET for maxmemory-policy");
    let log = std::fs::read_to_string(&cluster.node(2).log).expect("a log");
    assert_eq!(log.matches("FLUSHALL").count(), 1, "a rejected command is logged: {log}");
    for node in 1..=3 {
        wait_for_log(&cluster, node, "`maxmemory-policy` has changed from its default to `allkeys-lru`");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn an_export_without_a_temporary_directory_names_the_variable() {
    let mut export = Command::new(QUARTET);
    let cluster = TestCluster::with_flags(1, &["--shards", "1"]);
    export.args(["export", "--rdb", "--at", &cluster.node(1).resp]).env("TMPDIR", "/no/such/directory");
    let error = stderr(&run(&mut export, b""));
    assert!(error.contains("/no/such/directory") && error.contains("set TMPDIR"), "{error}");
}
