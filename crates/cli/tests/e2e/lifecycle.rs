//! One command line for a node's whole life: bootstrap, join, restore, readiness, stop and leave.

use crate::support::harness::{QUARTET, expect_exit, run, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::socket::until;
use crate::support::web::{get, status_at};
use quartet_client::Reply;
use rustix::process::Signal;
use std::fs::File;
use std::process::Command;

const CLUSTER: &str = "/readyz";
const NODE: &str = "/readyz?scope=node";

/// Starts a node with the options that all nodes share. `--join` names `first` and the two after
/// it.
fn spawn(cluster: &ManualCluster, node: u16, first: u16, more: &[&str]) -> Process {
    let join = [first, first + 1, first + 2].map(|node| cluster.address(node, 200)).join(",");
    let mut command = cluster.command(node, &["--join", &join, "--bootstrap-expect", "3", "--shards", "2"]);
    let log = File::create(cluster.data(node).with_extension("log")).expect("a log file");
    Process::spawn(command.args(more).stderr(log))
}

fn log(cluster: &ManualCluster, node: u16) -> String {
    std::fs::read_to_string(cluster.data(node).with_extension("log")).expect("a log file")
}

fn probe(cluster: &ManualCluster, node: u16, path: &str) -> Option<u16> {
    status_at(&cluster.address(node, 100), path)
}

fn until_ready(cluster: &ManualCluster, nodes: impl Iterator<Item = u16>) {
    for node in nodes {
        until("the node is ready", || probe(cluster, node, NODE) == Some(200));
    }
}

/// Increments one counter through each node. Only a single cluster counts up.
fn assert_one_cluster(cluster: &ManualCluster, nodes: impl Iterator<Item = u16>, before: i64) {
    for (node, expected) in nodes.zip(before + 1..) {
        assert_eq!(cluster.client(node..=node).execute(&["INCR", "n"]), Ok(Reply::Int(expected)));
    }
}

fn id_of(cluster: &ManualCluster, node: u16) -> String {
    let status = get(&cluster.address(node, 100), "/admin/status").json();
    status["node"].as_u64().expect("an id").to_string()
}

#[test]
#[ignore = "ci: starts processes"]
fn five_nodes_that_expect_three_form_one_cluster_and_one_leaves_it() {
    let cluster = ManualCluster::new();
    let mut nodes: Vec<Process> = (0..5).map(|node| spawn(&cluster, node, 0, &[])).collect();
    until_ready(&cluster, 0..5);
    assert_one_cluster(&cluster, 0..5, 0);

    cluster.until(0, "all nodes", |status| {
        let nodes = status["nodes"].as_array();
        nodes.is_some_and(|nodes| nodes.len() == 5 && nodes.iter().all(|node| node["state"] == "up"))
    });
    expect_exit(&cluster.quartet(0, &["leave", &id_of(&cluster, 4)]), 0);
    assert_eq!(nodes[4].exit_code(), Some(0), "{}", log(&cluster, 4));

    // The data directory remembers it, so no member needs to be running.
    drop(nodes);
    assert_eq!(spawn(&cluster, 4, 0, &[]).exit_code(), Some(2));
    assert!(log(&cluster, 4).contains("was removed from the cluster"));
    let mut waiting = spawn(&cluster, 4, 0, &["--wait-if-left"]);
    until("it listens", || probe(&cluster, 4, "/healthz") == Some(200));
    let answer = get(&cluster.address(4, 100), NODE);
    assert!(answer.status == 503 && answer.text().contains("was removed"), "{}", answer.text());
    waiting.signal(Signal::TERM);
    assert_eq!(waiting.exit_code(), Some(0));
}

#[test]
#[ignore = "soak: slow"]
fn an_initial_node_with_a_new_disk_joins_and_its_old_disk_is_rejected() {
    let cluster = ManualCluster::new();
    let mut nodes: Vec<Process> = (0..3).map(|node| spawn(&cluster, node, 0, &[])).collect();
    until_ready(&cluster, 0..3);
    assert_one_cluster(&cluster, 0..3, 0);
    nodes.pop();
    std::fs::rename(cluster.data(2), cluster.data(5)).expect("moved");
    let _replacement = spawn(&cluster, 2, 0, &[]);
    until_ready(&cluster, 2..3);
    assert_eq!(id_of(&cluster, 2), "4");
    assert_one_cluster(&cluster, 0..3, 3);
    expect_exit(&cluster.quartet(0, &["remove", "3", "--force"]), 0);
    for node in 0..3 {
        cluster.until(node, "the removal", |status| {
            status["nodes"].as_array().is_some_and(|all| all.len() == 3)
        });
    }

    // Node 3 learns of its removal only now.
    assert_eq!(spawn(&cluster, 5, 0, &[]).exit_code(), Some(2), "{}", log(&cluster, 5));
    std::fs::remove_file(cluster.data(5).join("left")).expect("the removal was recorded");
    let mut waiting = spawn(&cluster, 5, 0, &["--wait-if-left"]);
    until("it waits", || log(&cluster, 5).contains("--wait-if-left"));
    assert!(probe(&cluster, 5, NODE) == Some(503) && !waiting.has_exited());
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_restored_on_three_nodes_never_becomes_several_clusters() {
    let cluster = ManualCluster::new();
    let backups = cluster.dir.path().join("backups");
    let source = cluster.spawn(9, &["--shards", "2", "--bootstrap-expect", "1"]);
    until_ready(&cluster, 9..10);
    assert_one_cluster(&cluster, 9..10, 0);
    expect_exit(&cluster.quartet(9, &["backup", backups.to_str().expect("UTF-8")]), 0);
    drop(source);
    for node in 0..3 {
        let mut restore = Command::new(QUARTET);
        expect_exit(&run(restore.arg("restore").arg(&backups).arg("--data").arg(cluster.data(node)), b""), 0);
    }
    let mut nodes: Vec<Process> = (0..3).map(|node| spawn(&cluster, node, 0, &[])).collect();
    until("at most one is left", || {
        nodes.iter_mut().map(Process::has_exited).filter(|exited| *exited).count() >= 2
    });
    let rejected: Vec<u16> = (0..3).filter(|node| nodes[usize::from(*node)].has_exited()).collect();
    for node in &rejected {
        assert_eq!(nodes[usize::from(*node)].exit_code(), Some(2));
        assert!(log(&cluster, *node).contains("Restore on one node only"), "{}", log(&cluster, *node));
    }
    drop(nodes);

    // A rejected node does not take over while the others are down.
    let kept = rejected[0];
    let mut nodes = vec![spawn(&cluster, kept, 0, &[])];
    until("it waits", || log(&cluster, kept).contains("No reply from"));
    assert_eq!(probe(&cluster, kept, NODE), Some(503));
    for node in (0..3).filter(|node| *node != kept) {
        std::fs::remove_dir_all(cluster.data(node)).expect("removed");
        nodes.push(spawn(&cluster, node, 0, &[]));
    }
    until_ready(&cluster, 0..3);
    assert_one_cluster(&cluster, 0..3, 1);
    assert!(!log(&cluster, kept).contains("no effect"), "{}", log(&cluster, kept));
}

#[test]
#[ignore = "ci: starts processes"]
fn node_readiness_survives_a_lost_quorum_and_ends_with_the_stop_signal() {
    let cluster = ManualCluster::new();
    let mut first = spawn(&cluster, 0, 0, &["--stop-delay", "10m"]);
    until("it listens", || probe(&cluster, 0, "/healthz") == Some(200));
    assert_eq!(probe(&cluster, 0, NODE), Some(503));
    let mut others = [spawn(&cluster, 1, 0, &["--stop-delay", "50ms"]), spawn(&cluster, 2, 0, &[])];
    until_ready(&cluster, 0..3);

    first.signal(Signal::TERM);
    until("it is no longer ready", || probe(&cluster, 0, NODE) == Some(503));
    assert_eq!(probe(&cluster, 0, CLUSTER), Some(503));
    assert_one_cluster(&cluster, 0..1, 0);
    others[0].signal(Signal::TERM);
    assert_eq!(others[0].exit_code(), Some(0));
    assert!(log(&cluster, 1).contains("transferring leadership"));
    first.signal(Signal::TERM);
    assert_eq!(first.exit_code(), Some(0));

    until("the quorum is lost", || probe(&cluster, 2, CLUSTER) == Some(503));
    assert_eq!(probe(&cluster, 2, NODE), Some(200));
}

#[test]
#[ignore = "soak: slow"]
fn cloned_data_dirs_start_only_when_their_originals_are_down() {
    let cluster = ManualCluster::new();
    let start = |first: u16| -> Vec<Process> {
        (first..first + 3).map(|node| spawn(&cluster, node, first, &[])).collect()
    };
    let originals = start(0);
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    assert_one_cluster(&cluster, 0..3, 0);
    drop(originals);
    for node in 0..3 {
        let mut copy = Command::new("cp");
        expect_exit(&run(copy.arg("-r").arg(cluster.data(node)).arg(cluster.data(node + 3)), b""), 0);
    }
    let originals = start(0);
    until_ready(&cluster, 0..3);
    for (mut copy, node) in start(3).into_iter().zip(3..) {
        assert_eq!(copy.exit_code(), Some(2));
        assert!(log(&cluster, node).contains("is a copy"), "{}", log(&cluster, node));
    }
    assert_one_cluster(&cluster, 0..3, 3);

    // Without the originals, this is a cluster that has moved to new addresses.
    drop(originals);
    let _moved = start(3);
    until_ready(&cluster, 3..6);
    assert_one_cluster(&cluster, 3..6, 3);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_warns_when_it_is_reachable_without_a_password() {
    let cluster = ManualCluster::new();
    let password = cluster.dir.path().join("password");
    std::fs::write(&password, "sesame").expect("written");
    let open = ["--listen", "0.0.0.0", "--advertise", "127.0.0.1", "--allow-open"];
    let guarded = [&open[..], &["--requirepass-file", password.to_str().expect("UTF-8")]].concat();
    for (options, warns) in [(&open[..], true), (&guarded[..], false), (&[][..], false)] {
        let log_file = File::create(cluster.data(0).with_extension("log")).expect("a log file");
        let mut command = cluster.command(0, &["--shards", "2"]);
        let _node = Process::spawn(command.args(options).stderr(log_file));
        // Only then does the node know the cluster's users.
        until("it is ready", || probe(&cluster, 0, "/readyz") == Some(200));
        assert_eq!(log(&cluster, 0).contains("without a password"), warns, "{options:?}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn dev_takes_shards_and_replicas_and_rejects_other_values_later() {
    let directory = tempfile::tempdir().expect("a directory");
    let ports = Ports::take();
    let dev = |more: &[&str]| {
        run(Command::new(QUARTET).arg("dev").arg("--data").arg(directory.path()).args(more), b"")
    };
    let port = ports.base.to_string();
    let started = dev(&["--detach", "--port", &port, "--shards", "2", "--replicas", "1"]);
    let status =
        run(Command::new(QUARTET).args(["status", "--json", "--at", &format!("127.0.0.1:{port}")]), b"");
    let same = dev(&["--detach", "--shards", "2", "--replicas", "1"]);
    let other = dev(&["--detach", "--shards", "4"]);
    expect_exit(&dev(&["--stop"]), 0);
    expect_exit(&started, 0);
    let status: serde_json::Value = serde_json::from_str(&stdout(&status)).expect("JSON");
    assert!(status["shards"].as_array().is_some_and(|shards| shards.len() == 2) && has_voters(&status, 1));
    expect_exit(&same, 0);
    expect_exit(&other, 2);
    assert!(stderr(&other).contains("--shards 2"), "{}", stderr(&other));
}
