//! The memory limit of a node for which none is set, and a restore that leaves keys out.
//! `tests/containers` runs the same under the limits of real control groups.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use quartet_client::Reply;
use std::process::{Command, Stdio};

const LIMIT_BYTES: u64 = 2 << 20;
const VALUE_BYTES: usize = 16_000;
/// The file that earlier releases do not write.
const DECISION_FILE: &str = "default-limit";

/// The value of `--share-memory` that makes the default limit about `LIMIT_BYTES`.
fn share() -> String {
    (server::automatic_memory_limit_bytes().expect("this system reports its memory") / LIMIT_BYTES)
        .to_string()
}

/// Writes up to `count` values. Returns how many were accepted, and the first error.
fn fill(socket: &mut Socket, prefix: &str, count: u64) -> (u64, Option<String>) {
    let value = "v".repeat(VALUE_BYTES);
    for number in 0..count {
        if let Reply::Error(text) = socket.call(&format!("SET {prefix}{number} {value}")) {
            return (number, Some(text));
        }
    }
    (count, None)
}

/// Starts a cluster of one, and waits until it serves.
fn start(cluster: &ManualCluster, node: u16, options: &[&str]) -> (Process, Socket) {
    let process = cluster.spawn(node, &[&["--shards", "2", "--share-memory", &share()], options].concat());
    cluster.until(node, "readiness", |status| status["ready"] == true);
    (process, Socket::connect(&cluster.address(node, 0)))
}

#[track_caller]
fn expect_source(socket: &mut Socket, source: &str) {
    let info = socket.text("INFO memory");
    assert!(info.lines().any(|line| line == format!("maxmemory_source:{source}")), "{info}");
}

#[test]
#[ignore = "ci: starts processes"]
fn the_default_limit_evicts_nothing_and_survives_a_restart_until_maxmemory_replaces_it() {
    let mut cluster =
        TestCluster::with_flags(3, &["--shards", "2", "--cores", "2", "--share-memory", &share()]);
    let mut socket = cluster.socket(1);
    let default_bytes = socket.info("maxmemory");
    assert!((LIMIT_BYTES..LIMIT_BYTES * 11 / 10).contains(&default_bytes), "{default_bytes}");
    socket.ok("CONFIG SET maxmemory-policy allkeys-lru");
    let (stored, error) = fill(&mut socket, "key:", 300);
    let error = error.expect("the limit is reached");
    assert!(error.starts_with("OOM ") && error.contains("the default memory limit applies"), "{error}");
    assert_eq!(socket.call("DBSIZE"), Reply::Int(stored as i64));
    let doctor = stdout(&cluster.quartet(&["doctor"]));
    assert!(doctor.contains("of its default memory limit"), "{doctor}");

    cluster.kill_all(&[1, 2, 3]);
    for id in cluster.ids() {
        cluster.restart(id).expect("it starts");
    }
    cluster.wait_for_service();
    let mut socket = cluster.socket(1);
    assert!(fill(&mut socket, "more:", 50).1.is_some(), "a full node has lost its limit");
    assert_eq!(socket.call("DEL key:0"), Reply::Int(1));

    socket.ok("CONFIG SET maxmemory 4mb");
    expect_source(&mut socket, "maxmemory");
    until("a larger maxmemory admits writes", || fill(&mut socket, "more:", 50).1.is_none());
    socket.ok("CONFIG SET maxmemory 0");
    expect_source(&mut socket, "default");
    assert!(socket.info("used_memory") > default_bytes);
    assert!(fill(&mut socket, "last:", 1).1.is_some());
    assert_eq!(cluster.ids().into_iter().map(|id| cluster.socket(id).info("evicted_keys")).sum::<u64>(), 0);
}

#[test]
#[ignore = "ci: starts processes"]
fn leaders_with_the_default_limit_evict_for_a_node_that_has_its_own() {
    let cluster = ManualCluster::new();
    let join = cluster.address(0, 200);
    let _nodes = [
        cluster.spawn(0, &["--shards", "3"]),
        cluster.join(1, 0),
        cluster.spawn(2, &["--join", &join, "--memory-limit", "2m"]),
    ];
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    let mut socket = Socket::connect(&cluster.address(0, 0));
    socket.ok("CONSISTENCY linearizable DEADLINE 60000");
    socket.ok("CONFIG SET maxmemory-policy allkeys-random");
    assert_eq!(fill(&mut socket, "key:", 300), (300, None));
    until("keys are evicted", || matches!(socket.call("DBSIZE"), Reply::Int(keys) if keys < 150));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_that_is_nearly_full_at_its_upgrade_is_exempt_until_it_starts_with_a_limit() {
    let cluster = ManualCluster::new();
    let upgrade = || std::fs::remove_file(cluster.data(0).join(DECISION_FILE)).expect("it exists");
    let source_after_restart = |options: &[&str], source: &str| {
        let (_process, mut socket) = start(&cluster, 0, options);
        expect_source(&mut socket, source);
    };
    let (process, mut socket) = start(&cluster, 0, &[]);
    assert_eq!(fill(&mut socket, "key:", 70).1, None);
    drop(process);
    upgrade();
    let (process, mut socket) = start(&cluster, 0, &[]);
    expect_source(&mut socket, "default");
    assert_eq!(fill(&mut socket, "key:", 115).1, None);
    drop(process);
    source_after_restart(&[], "default");

    upgrade();
    let (process, mut socket) = start(&cluster, 0, &[]);
    assert_eq!(fill(&mut socket, "key:", 200).1, None);
    let doctor = cluster.quartet(0, &["doctor"]);
    expect_exit(&doctor, 3);
    assert!(stdout(&doctor).contains("[memory_exempt]"), "{}", stdout(&doctor));
    socket.ok("FLUSHALL");
    drop(process);
    source_after_restart(&[], "exempt");
    source_after_restart(&["--memory-limit", "auto"], "option");
    source_after_restart(&[], "default");

    let (_process, mut socket) = start(&cluster, 0, &["--memory-limit", "0"]);
    assert_eq!((socket.info("maxmemory"), fill(&mut socket, "key:", 200).1), (0, None));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_restore_leaves_out_the_chosen_keys_and_its_node_is_never_exempt() {
    let cluster = ManualCluster::new();
    let (process, mut socket) = start(&cluster, 0, &["--memory-limit", "0"]);
    assert_eq!(fill(&mut socket, "log:", 200).1, None);
    let script = socket.text("SCRIPT LOAD return(7)");
    // The slots of `a` and `b` are 15495 and 3300.
    for line in ["SET a 1", "SET b 2", "SELECT 1", "SET log:1 3", "SET c 4", "SELECT 2", "SET d 5"] {
        socket.ok(line);
    }
    drop(process);
    let restore = |node: u16, options: &[&str]| {
        let mut command = Command::new(QUARTET);
        command.arg("restore").arg(cluster.data(0)).arg("--data").arg(cluster.data(node)).args(options);
        run(&mut command, b"")
    };
    let keys_of = |socket: &mut Socket| {
        [0, 1, 2].map(|database| {
            socket.ok(&format!("SELECT {database}"));
            socket.text("DBSIZE")
        })
    };
    expect_exit(&restore(1, &["--without-prefix", ""]), 2);

    let restored = restore(1, &["--without-prefix", "log:", "--without-db", "2"]);
    expect_exit(&restored, 0);
    assert!(stderr(&restored).contains("left out 202 keys"), "{}", stderr(&restored));
    let (_first, mut socket) = start(&cluster, 1, &[]);
    assert_eq!(keys_of(&mut socket), ["2", "1", "0"]);
    assert_eq!(socket.call(&format!("EVALSHA {script} 0")), Reply::Int(7));

    expect_exit(&restore(2, &["--slots", "3300-3300"]), 0);
    let (_second, mut socket) = start(&cluster, 2, &[]);
    assert_eq!(socket.text("GET b"), "2");
    assert_eq!(keys_of(&mut socket), ["1", "0", "0"]);

    expect_exit(&restore(3, &[]), 0);
    let (_third, mut socket) = start(&cluster, 3, &[]);
    assert!(socket.error("SET e 6").starts_with("OOM "));
    assert_eq!(keys_of(&mut socket), ["202", "2", "1"]);
}

#[test]
#[ignore = "ci: starts processes"]
fn dev_divides_the_automatic_limit_among_its_nodes() {
    let automatic_bytes = server::automatic_memory_limit_bytes().expect("this system reports its memory");
    let half = automatic_bytes / 2;
    for (options, limit_bytes) in
        [(&[][..], half), (&["--memory-limit", "auto"], half), (&["--memory-limit", "0"], 0)]
    {
        let cluster = ManualCluster::new();
        let address = cluster.address(0, 0);
        let (_, port) = address.split_once(':').expect("it has a port");
        let mut command = Command::new(QUARTET);
        command.args(["dev", "--nodes", "2", "--shards", "1", "--port", port]).args(options);
        command.arg("--data").arg(cluster.data(0)).stdout(Stdio::null()).stderr(Stdio::null());
        let _dev = Process::spawn(&mut command);
        cluster.until(0, "the limit", |status| {
            status["memory_limit_bytes"].as_u64().unwrap_or(0) == limit_bytes
        });
    }
}
