//! Kills and pauses under load. No acknowledged write is lost, and the recorded history is
//! linearizable.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run};
use crate::support::workload::Load;
use std::process::Command;

/// This many operations show that the load runs.
const PROGRESS_OPS: u64 = 300;

#[test]
fn one_node_killed_under_load_loses_nothing_and_catches_up() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "one");
    load.wait_for_ops(PROGRESS_OPS);
    let victim = cluster.main_leader(1);
    cluster.kill(victim);
    load.wait_for_ops(PROGRESS_OPS);
    cluster.restart(victim).expect("it starts");
    cluster.wait_for_service();
    load.wait_for_ops(PROGRESS_OPS);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
    // The node has caught up, and leads its share again.
    cluster
        .wait_until(TIMEOUT, |cluster| {
            let view = cluster.view(victim).ok()?;
            let behind =
                view.shards.iter().find(|shard| shard.local.as_ref().is_none_or(|local| local.lag > 0))?;
            Some(format!("shard {} of node {victim} lags", behind.shard))
        })
        .expect("it catches up");
    cluster.leads_evenly();
}

#[test]
fn all_nodes_killed_at_once_lose_nothing() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "all");
    load.wait_for_ops(PROGRESS_OPS);
    cluster.kill_all(&[1, 2, 3]);
    for id in 1..=3 {
        cluster.restart(id).expect("it starts");
    }
    cluster.wait_for_service();
    load.wait_for_ops(PROGRESS_OPS);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
    // `quartet check` passes the recorded file too.
    let path = cluster.dir.path().join("history.jsonl");
    std::fs::write(&path, history.lines()).expect("a file");
    expect_exit(&run(Command::new(QUARTET).arg("check").arg(&path), b""), 0);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_leader_paused_for_three_election_timeouts_serves_no_stale_read() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "pause");
    for _ in 0..3 {
        load.wait_for_ops(PROGRESS_OPS);
        let leader = cluster.main_leader(1);
        let other = leader % 3 + 1;
        cluster.pause(leader);
        // The others lead all shards of the paused node. At least three election timeouts have
        // passed there.
        cluster
            .until(other, "new leaders", |view| view.shards.iter().all(|shard| shard.leader != Some(leader)));
        load.wait_for_ops(PROGRESS_OPS);
        cluster.resume(leader);
        cluster.wait_for_service();
    }
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}
