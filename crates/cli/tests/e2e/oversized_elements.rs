//! Opens a data directory and a backup that release c26d711 wrote and could not read.
//!
//! Both are of one node with four shards, and never change. Scripts stored the values of `LONG`,
//! and 20 small keys are spread over the shards. The field `after` was written after the last
//! snapshot. Another snapshot has the reply to an idempotent write, an error of more than 64 KiB.

use crate::support::harness::{QUARTET, expect_exit, restore, run};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use quartet_client::Reply;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Reads, each with the repeated byte and the length of its reply.
const LONG: [(&str, u8, usize); 3] = [
    ("HGET doc log", b'x', 10_000_000),
    ("LINDEX {doc}list 1", b'l', 17 << 20),
    ("GET {b}string", b's', 9 << 20),
];

fn unpack(cluster: &ManualCluster, name: &str) -> PathBuf {
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/oversized-{name}-c26d711.tar.gz"));
    expect_exit(&run(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(cluster.dir.path()), b""), 0);
    cluster.dir.path().join(name)
}

fn start(cluster: &ManualCluster, node: u16) -> Process {
    let process = cluster.spawn(node, &[]);
    cluster
        .until(node, "readiness", |status| status["ready"] == true && status["protocol"].as_u64() > Some(14));
    process
}

fn open_directory(name: &str) -> (ManualCluster, Process) {
    let cluster = ManualCluster::new();
    std::fs::rename(unpack(&cluster, name), cluster.data(0)).expect("it can be moved");
    let node = start(&cluster, 0);
    (cluster, node)
}

fn assert_whole(socket: &mut Socket) {
    for (line, byte, len) in LONG {
        assert!(socket.call(line) == Reply::bulk(vec![byte; len]), "{line}");
    }
    for key in 0..20 {
        assert_eq!(socket.call(&format!("GET key:{key}")), Reply::bulk(key.to_string()));
    }
    assert_eq!(socket.call("HGET doc after"), Reply::bulk("snapshot"));
    assert_eq!(socket.call("LINDEX {doc}list 2"), Reply::bulk("last"));
    assert_eq!(socket.call("XLEN {c}stream"), Reply::Int(1));
}

fn assert_restores(backup: &Path) {
    let cluster = ManualCluster::new();
    expect_exit(&restore(backup, &cluster.data(0)), 0);
    let _node = start(&cluster, 0);
    assert_whole(&mut Socket::at_level(&cluster.address(0, 0), "linearizable"));
}

/// `doc` and `a` are in different shards.
fn rename_across_shards(socket: &mut Socket) {
    socket.ok("RENAME doc a");
    assert_eq!(socket.call("EXISTS doc"), Reply::Int(0));
    assert!(socket.call("HGET a log") == Reply::bulk(vec![b'x'; LONG[0].2]));
}

#[test]
#[ignore = "ci: starts processes"]
fn the_directory_opens_whole_and_its_oversized_element_moves_across_shards_but_cannot_enter_a_list() {
    let (cluster, _node) = open_directory("node");
    let mut socket = Socket::at_level(&cluster.address(0, 0), "linearizable");
    assert_whole(&mut socket);
    let append =
        r#"EVAL "return redis.call('RPUSH', KEYS[1], redis.call('HGET', 'doc', 'log'))" 1 {doc}list"#;
    assert!(socket.error(append).contains("value is longer than 8 MiB"));
    rename_across_shards(&mut socket);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_backup_restores_whole() {
    assert_restores(&unpack(&ManualCluster::new(), "backup"));
}

#[test]
#[ignore = "soak: moves hundreds of megabytes"]
fn oversized_elements_reach_a_rebuilt_replica_other_shards_and_a_new_backup() {
    let (cluster, first) = open_directory("node");
    let second = cluster.join(1, 0);
    let third = cluster.join(2, 0);
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    drop(third);
    expect_exit(&run(Command::new(QUARTET).arg("rebuild").arg(cluster.data(2)), b""), 0);
    let _third = start(&cluster, 2);
    let mut socket = Socket::at_level(&cluster.address(2, 0), "linearizable");
    std::assert_matches!(socket.call("DUMP doc"), Reply::Bulk(payload) if payload.len() > LONG[0].2);
    rename_across_shards(&mut socket);
    assert_eq!(socket.call("COPY a doc"), Reply::Int(1));
    assert_eq!(socket.call("MOVE a 1"), Reply::Int(1));
    let backups = cluster.data(9);
    expect_exit(&cluster.quartet(0, &["backup", backups.to_str().expect("UTF-8"), "--deadline", "60s"]), 0);

    let mut socket = Socket::at_level(&cluster.address(2, 0), "eventual");
    until("the rebuilt replica has the copy", || socket.call("EXISTS doc") == Reply::Int(1));
    drop((first, second));
    assert_whole(&mut socket);
    assert_restores(&backups);
}

/// That release acknowledged two weak writes. The first was an idempotent transaction with such an
/// error among its replies, so neither was resolved, and the node did not start again.
#[test]
#[ignore = "ci: starts processes"]
fn a_journal_with_an_oversized_reply_opens_and_its_writes_are_resolved() {
    let (cluster, _node) = open_directory("journal");
    let mut socket = Socket::at_level(&cluster.address(0, 0), "linearizable");
    until("the writes are resolved", || socket.call("GET later") == Reply::bulk("1"));
    assert_eq!(socket.call("GET k"), Reply::bulk("1"));
}
