//! Damaged snapshots and a lost WAL segment, with real processes. The cluster repairs what it can,
//! and the advice for the rest works.

use crate::rebuild::refuses_to_start;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::socket::until;
use quartet_client::Reply;
use std::path::PathBuf;
use std::process::{Command, Output};

/// A key of each shard.
const KEYS: [&str; 3] = ["b", "c", "a"];
const NODES: [u64; 3] = [1, 2, 3];

/// The files of a node whose names start like this, without the temporary ones.
fn files(cluster: &TestCluster, id: u64, prefix: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(&cluster.node(id).data).expect("a directory").flatten();
    let is_wanted = |name: &str| name.starts_with(prefix) && !name.ends_with(".tmp");
    let wanted = entries.filter(|entry| is_wanted(&entry.file_name().to_string_lossy()));
    let mut files: Vec<PathBuf> = wanted.map(|entry| entry.path()).collect();
    files.sort();
    files
}

/// A killed cluster with two workers on each node. Each counter is 1 in a snapshot, and 2 in the
/// WAL.
fn with_snapshots(nodes: usize) -> TestCluster {
    let flags = ["--shards", "3", "--cores", "2"];
    let mut cluster = TestCluster::with_flags(nodes, &flags);
    let client = cluster.client();
    let ids = cluster.ids();
    let filler = "x".repeat(750_000);
    assert_increments(&cluster, [1; 3]);
    for (shard, key) in KEYS.into_iter().enumerate() {
        for _ in 0..2 {
            assert_eq!(client.execute(&["SET", &format!("{{{key}}}filler"), &filler]), Ok(Reply::OK));
        }
        let replica = |id: u64| cluster.view(id).ok()?.shards[shard].local.clone();
        until("every node has a snapshot", || {
            ids.iter().all(|id| replica(*id).is_some_and(|it| it.snapshot > 0))
        });
    }
    assert_increments(&cluster, [2; 3]);
    expect_exit(&cluster.quartet(&["wait", "--settled"]), 0);
    cluster.kill_all(&ids);
    cluster
}

#[track_caller]
fn assert_increments(cluster: &TestCluster, expected: [i64; 3]) {
    let client = cluster.client();
    assert_eq!(KEYS.map(|key| client.execute(&["INCR", key])), expected.map(|it| Ok(Reply::Int(it))));
}

fn flip(cluster: &TestCluster, id: u64, shard: u64) {
    for file in files(cluster, id, &format!("snapshot-{}-", shard + 1)) {
        let mut bytes = std::fs::read(&file).expect("it is readable");
        bytes[100] ^= 1;
        std::fs::write(file, bytes).expect("it is writable");
    }
}

fn start(cluster: &mut TestCluster, ids: &[u64]) {
    for id in ids {
        cluster.restart(*id).expect("the process starts");
    }
}

fn rebuild(cluster: &TestCluster, id: u64) -> Output {
    run(Command::new(QUARTET).arg("rebuild").arg(&cluster.node(id).data), b"")
}

/// Follows the advice of `doctor` until all nodes vote again. Returns the plan of `recover`.
fn recover(cluster: &mut TestCluster) -> String {
    until("all nodes respond", || NODES.iter().all(|id| cluster.view(*id).is_ok()));
    until("doctor advises a recovery", || stdout(&cluster.quartet(&["doctor"])).contains("what survives"));
    let plan = cluster.quartet(&["recover"]);
    expect_exit(&plan, 3);
    expect_exit(&cluster.quartet(&["recover", "--force"]), 0);
    until("every shard has three voters", || {
        cluster
            .view(1)
            .is_ok_and(|view| view.shards.iter().all(|it| it.replicas.len() == 3 && it.learners.is_empty()))
    });
    cluster.wait_for_service();
    stdout(&plan)
}

#[test]
#[ignore = "ci: starts processes"]
fn a_damaged_snapshot_on_each_node_heals_without_an_operator() {
    let mut cluster = with_snapshots(3);
    for id in NODES {
        flip(&cluster, id, id - 1);
    }
    start(&mut cluster, &NODES);
    cluster.wait_for_service();
    assert_increments(&cluster, [3; 3]);
    for id in NODES {
        assert!(!files(&cluster, id, &format!("damaged-snapshot-{id}-")).is_empty());
        let log = std::fs::read_to_string(&cluster.node(id).log).expect("a log");
        assert!(log.contains(&format!("the snapshot is damaged: snapshot-{id}-")));
    }
}

#[test]
#[ignore = "soak: slow"]
fn shards_without_an_intact_majority_are_recovered_while_all_nodes_run() {
    let mut cluster = with_snapshots(3);
    for (id, shard) in [(1, 0), (2, 0), (1, 1), (2, 1), (3, 1)] {
        flip(&cluster, id, shard);
    }
    start(&mut cluster, &NODES);
    let plan = recover(&mut cluster);
    assert!(plan.contains("node 3 has the longest log of shard 0:"), "{plan}");
    assert!(plan.contains("no replica of shard 1 survives") && !plan.contains("lost: node"), "{plan}");
    assert_increments(&cluster, [3, 1, 3]);
    assert!(NODES.iter().all(|id| !files(&cluster, *id, "damaged-snapshot-2-").is_empty()));
    cluster.kill_all(&NODES);
    start(&mut cluster, &NODES);
    cluster.wait_for_service();
    assert_increments(&cluster, [4, 2, 4]);
}

#[test]
#[ignore = "soak: slow"]
fn a_cluster_is_recovered_after_two_of_three_nodes_were_emptied() {
    let mut cluster = with_snapshots(3);
    expect_exit(&rebuild(&cluster, 1), 0);
    expect_exit(&rebuild(&cluster, 2), 0);
    start(&mut cluster, &NODES);
    let plan = recover(&mut cluster);
    assert!(plan.contains("the metadata group continues from node 3"), "{plan}");
    assert_increments(&cluster, [3; 3]);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_single_node_keeps_its_files_until_the_damaged_one_is_put_back() {
    let mut cluster = with_snapshots(1);
    let refuses = |cluster: &mut TestCluster, defect: &str| {
        let before = files(cluster, 1, "");
        let error = refuses_to_start(cluster, 1);
        assert!(
            error.contains(defect) && error.contains("quartet restore") && !error.contains("rebuild"),
            "{error}"
        );
        let rejected = rebuild(cluster, 1);
        expect_exit(&rejected, 2);
        assert!(stderr(&rejected).contains("no other node replicates"), "{}", stderr(&rejected));
        assert_eq!(files(cluster, 1, ""), before);
    };
    let newest = files(&cluster, 1, "log-0-0").pop().expect("a segment");
    let copy = cluster.dir.path().join("copy");
    std::fs::rename(&newest, &copy).expect("moved");
    refuses(&mut cluster, "the segment is missing");
    std::fs::write(&newest, b"").expect("written");
    refuses(&mut cluster, "the segment has no valid header");
    std::fs::rename(&copy, &newest).expect("moved");
    flip(&cluster, 1, 0);
    refuses(&mut cluster, "the snapshot is damaged");
    flip(&cluster, 1, 0);
    start(&mut cluster, &[1]);
    cluster.wait_for_service();
    assert_increments(&cluster, [3; 3]);
}
