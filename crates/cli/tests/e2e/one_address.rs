//! Administrative commands from a machine that reaches only one node, as through a port-forward.
//!
//! The other nodes advertise addresses that lead elsewhere: to a node of another cluster, which
//! must stay untouched, or to a closed port.

use crate::support::harness::{QUARTET, expect_exit, run, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use quartet_client::Reply;
use std::process::{Command, Output};

/// The node of another cluster.
const FOREIGN: u16 = 8;
/// No node has this port.
const CLOSED_PORT: u16 = 9;

/// Starts a cluster of this many nodes, one after the other, so that node `n` has the id `n + 1`.
fn start(cluster: &ManualCluster, nodes: u16) -> Vec<Process> {
    let mut all = vec![cluster.spawn(0, &["--shards", "6"])];
    for node in 1..nodes {
        let advertised = cluster.address(if node == 1 { FOREIGN } else { CLOSED_PORT }, 0);
        let join = cluster.address(0, 200);
        all.push(cluster.spawn(node, &["--join", &join, "--advertise-resp", &advertised, "--cores", "2"]));
        cluster.until(0, "the next node", |status| status["nodes"][usize::from(node)]["state"] == "up");
    }
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    until("the replicas are spread", || {
        stdout(&run_admin(cluster, &["plan"])).contains("every shard is where it should be")
    });
    until("doctor finds nothing", || run_admin(cluster, &["doctor"]).status.success());
    all
}

fn run_admin(cluster: &ManualCluster, arguments: &[&str]) -> Output {
    cluster.quartet(0, &[arguments, &["--deadline", "60s"]].concat())
}

/// The stdout of a command that must succeed.
#[track_caller]
fn run_ok(cluster: &ManualCluster, arguments: &[&str]) -> String {
    let output = run_admin(cluster, arguments);
    expect_exit(&output, 0);
    stdout(&output)
}

fn import_keys(cluster: &ManualCluster) {
    let lines: String =
        (0..60).map(|key| format!("{{\"key\":\"k{key}\",\"type\":\"string\",\"value\":\"v\"}}\n")).collect();
    let at = cluster.address(0, 0);
    let import = ["import", "-", "--at", &at, "--deadline", "60s"];
    expect_exit(&run(Command::new(QUARTET).args(import), lines.as_bytes()), 0);
}

#[test]
#[ignore = "ci: starts processes"]
fn administrative_commands_work_through_one_node() {
    let cluster = ManualCluster::new();
    let _foreign = cluster.spawn(FOREIGN, &["--shards", "1"]);
    let _nodes = start(&cluster, 4);
    cluster.until(0, "a shard without a replica on node 1", |status| {
        status["shards"].as_array().is_some_and(|shards| shards.iter().any(|shard| shard["local"].is_null()))
    });

    import_keys(&cluster);
    assert_eq!(run_ok(&cluster, &["keys"]).lines().count(), 60);
    assert_eq!(run_ok(&cluster, &["export"]).matches("\"key\"").count(), 60);
    assert_eq!(cluster.client(FOREIGN..FOREIGN + 1).execute(&["DBSIZE"]), Ok(Reply::Int(0)));
    until("wait reaches all nodes", || {
        !stderr(&run_admin(&cluster, &["wait", "--settled"])).contains("unreachable")
    });

    let backups = cluster.dir.path().join("backups");
    let backups = backups.to_str().expect("text");
    run_ok(&cluster, &["backup", backups]);
    run_ok(&cluster, &["backup", backups, "--verify"]);

    // Without --force, so that a node that stalls on a busy machine cannot be removed.
    until("recover finds nothing", || {
        stdout(&run_admin(&cluster, &["recover"])).contains("nothing to recover")
    });
    let mut socket = Socket::connect(&cluster.address(0, 0));
    for (command, error) in [
        ("QUARTET RELAY 9 QUARTET STATUS", "UNREACHABLE the cluster has no node 9"),
        ("QUARTET RELAY 2 CONFIG RESETSTAT", "ERR this command cannot be relayed"),
        ("QUARTET RELAY 127.0.0.1:1 QUARTET STATUS", "ERR invalid node ID"),
        ("QUARTET RECOVER REMOVE 1", "ERR node 1 is not lost"),
    ] {
        let reply = socket.call(command);
        std::assert_matches!(&reply, Reply::Error(text) if text.starts_with(error), "{command}: {reply:?}");
    }

    run_ok(&cluster, &["leave", "2"]);
    cluster
        .until(0, "three nodes", |status| status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3));
}

#[test]
#[ignore = "soak: starts processes, and waits for recoveries"]
fn lost_shards_are_recovered_one_by_one_through_one_node() {
    let cluster = ManualCluster::new();
    let mut nodes = start(&cluster, 5);
    import_keys(&cluster);
    until("all replicas have all keys", || {
        let output = run_admin(&cluster, &["wait", "--settled"]);
        output.status.success() && output.stderr.is_empty()
    });
    // Any two nodes may be lost, so the test takes the two that share most shards.
    let status: serde_json::Value =
        serde_json::from_str(&run_ok(&cluster, &["status", "--json"])).expect("JSON");
    let shared = |pair: &[u64; 2]| -> Vec<String> {
        let has_both = |shard: &&serde_json::Value| {
            pair.iter().all(|node| shard["replicas"].as_array().expect("replicas").contains(&(*node).into()))
        };
        status["shards"]
            .as_array()
            .expect("shards")
            .iter()
            .filter(has_both)
            .map(|s| s["shard"].to_string())
            .collect()
    };
    let pairs = (2..=5).flat_map(|a| (a + 1..=5).map(move |b| [a, b]));
    let pair = pairs.max_by_key(|pair| shared(pair).len()).expect("a pair");
    let lost = shared(&pair);
    assert!(lost.len() > 1, "six shards have more pairs than four nodes: {status}");
    for node in pair.iter().rev() {
        drop(nodes.remove(*node as usize - 1));
    }
    until("doctor names the loss", || {
        stdout(&run_admin(&cluster, &["doctor"])).contains("[shard_quorum_lost]")
    });

    let part = run_ok(&cluster, &["recover", "directory", "shard", &lost[0], "--force"]);
    assert!(part.contains(&format!("lost: node {}, node {},", pair[0], pair[1])), "{part}");
    assert!(part.contains("still without a quorum: shard") && !part.contains("all groups have"), "{part}");
    let rest = run_ok(&cluster, &["recover", "--force"]);
    assert!(rest.contains("done: ") && !rest.contains("still without"), "{rest}");
    until("doctor finds nothing", || run_admin(&cluster, &["doctor"]).status.success());
    assert_eq!(run_ok(&cluster, &["keys"]).lines().count(), 60);
}
