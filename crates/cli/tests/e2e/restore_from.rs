//! `start --restore-from`: the initial members of a new cluster each restore their own replicas.

use crate::support::harness::made;
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::{Socket, eventually};
use quartet_client::Reply;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const VALUES: usize = 1_500;
const LIMIT: &str = "12m";
const LIMIT_BYTES: u64 = 12_000_000;

/// A backup of 12 shards and 15 MB, with a user and a request ID.
fn backup(old: &ManualCluster, values: usize) -> PathBuf {
    let _node = old.spawn(1, &["--shards", "12", "--cores", "1"]);
    old.until(1, "its shards", |status| has_voters(status, 1));
    let mut client = Socket::connect(&old.address(1, 0));
    for key in 0..values {
        client.send(&format!("SET key{key} {key:x>10000}"));
    }
    for _ in 0..values {
        assert_eq!(client.reply(), Reply::OK);
    }
    client.ok("ACL SETUSER shop on >secret ~* +@all");
    client.ok("AUTH shop secret");
    assert_eq!(client.call("WITH a linearizable ID shop:1 DO DEL a key0"), Reply::Int(1));
    made(&old.quartet(1, &["backup", old.dir.path().join("backups").to_str().expect("UTF-8")]))
}

fn member(cluster: &ManualCluster, node: u16, nodes: u16, from: Option<&Path>) -> Process {
    Process::spawn(&mut command(cluster, node, nodes, from))
}

fn command(cluster: &ManualCluster, node: u16, nodes: u16, from: Option<&Path>) -> Command {
    let peers: Vec<String> = (1..=nodes).map(|node| cluster.address(node, 200)).collect();
    let mut command = cluster.command(node, &["--cores", "1", "--memory-limit", LIMIT]);
    command.args(["--bootstrap-expect", &nodes.to_string(), "--join", &peers.join(",")]);
    if let Some(from) = from {
        command.arg("--restore-from").arg(from);
    }
    command
}

fn assert_restored(cluster: &ManualCluster, node: u16, values: usize) {
    cluster.until(node, "all shards", |status| has_voters(status, 3));
    let mut client = Socket::log_in(&cluster.address(node, 0), "shop", "secret");
    eventually(|| match client.call("DBSIZE") {
        Reply::Int(keys) if keys == values as i64 - 1 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    assert_eq!(client.text("GET key7"), format!("{:x>10000}", 7));
    assert_eq!(client.call("WITH a linearizable ID shop:1 DO DEL a key0"), Reply::Int(1));
}

#[test]
#[ignore = "ci: starts processes"]
fn six_nodes_restore_more_data_than_one_can_hold() {
    let old = ManualCluster::new();
    let from = backup(&old, VALUES);
    let cluster = ManualCluster::new();
    let mut nodes: Vec<Process> = (1..=6).map(|node| member(&cluster, node, 6, from.parent())).collect();
    for node in 1..=6 {
        assert_restored(&cluster, node, VALUES);
        let mut client = Socket::connect(&cluster.address(node, 0));
        let files = std::fs::read_dir(cluster.data(node)).expect("its directory").flatten();
        let snapshots = files.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot-"));
        let bytes: u64 = snapshots.map(|file| file.metadata().map_or(0, |it| it.len())).sum();
        assert!(bytes < LIMIT_BYTES, "node {node} has restored {bytes} bytes");
        client.ok("SET key7:more v");
        assert_eq!(client.call("DEL key7:more"), Reply::Int(1));
    }

    // A restart keeps the node's data, and a node with an empty directory joins.
    drop(nodes.remove(0));
    std::fs::remove_dir_all(&from).expect("the backup exists");
    nodes.push(member(&cluster, 1, 6, Some(&from)));
    nodes.push(cluster.join(7, 2));
    assert_restored(&cluster, 1, VALUES);
    assert_restored(&cluster, 7, VALUES);
}

#[test]
#[ignore = "ci: starts processes"]
fn every_member_needs_the_whole_backup() {
    let old = ManualCluster::new();
    let from = backup(&old, 50);
    let cluster = ManualCluster::new();
    let damaged = cluster.dir.path().join("damaged");
    std::fs::create_dir(&damaged).expect("it is new");
    for file in std::fs::read_dir(&from).expect("the backup").flatten() {
        if !file.file_name().to_string_lossy().contains("snapshot-12-") {
            std::fs::copy(file.path(), damaged.join(file.file_name())).expect("it is readable");
        }
    }
    assert_eq!(std::fs::read_dir(&damaged).expect("it exists").count(), 12, "it lacks the last shard");
    let logs = |from: Option<&Path>, text: &str| {
        let mut third = Process::spawn(command(&cluster, 3, 3, from).stderr(Stdio::piped()));
        assert!(third.log().any(|line| line.contains(text)), "{text}");
        third
    };

    let _others = [1, 2].map(|node| member(&cluster, node, 3, Some(&from)));
    drop(logs(None, "do not restore the same backup"));
    assert_eq!(logs(Some(&damaged), "it is missing").exit_code(), Some(2));
    assert_eq!(logs(None, "has not finished restoring").exit_code(), Some(2));
    let _third = member(&cluster, 3, 3, Some(&from));
    assert_restored(&cluster, 3, 50);
}

#[test]
#[ignore = "ci: starts processes"]
fn an_upgraded_cluster_keeps_its_request_ids_with_another_number_of_shards() {
    let old = ManualCluster::new();
    let held = old.spawn(1, &["--shards", "4", "--hold-upgrade"]);
    old.until(1, "protocol 16", |status| status["protocol"] == 16);
    drop(held);
    let _node = old.spawn(1, &[]);
    old.until(1, "protocol 17", |status| status["protocol"] == 17 && has_voters(status, 1));
    // These pairs lie in one shard or in two, depending on the count.
    let deletion = |n: usize| format!("WITH a{n} linearizable ID shop{n}:1 DO DEL a{n} b{}", n * n);
    let mut client = Socket::connect(&old.address(1, 0));
    for n in 0..60 {
        client.ok(&format!("SET a{n} v"));
        assert_eq!(client.call(&deletion(n)), Reply::Int(1));
    }
    let from = made(&old.quartet(1, &["backup", old.dir.path().join("backups").to_str().expect("UTF-8")]));
    for shards in ["2", "8"] {
        let cluster = ManualCluster::new();
        let _node = cluster.spawn(1, &["--shards", shards, "--restore-from", from.to_str().expect("UTF-8")]);
        cluster.until(1, "its shards", |status| has_voters(status, 1));
        let mut client = Socket::connect(&cluster.address(1, 0));
        for n in 0..60 {
            assert_eq!(client.call(&deletion(n)), Reply::Int(1), "{n} with {shards} shards");
        }
    }
}
