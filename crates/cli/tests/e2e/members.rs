//! Nodes that join, are drained and leave, while clients write.

use crate::support::harness::{TestCluster, expect_exit, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::socket::{Socket, until};
use crate::support::web::request;
use crate::support::workload::Load;
use std::net::TcpStream;
use std::time::Duration;

#[test]
#[ignore = "ci: starts processes"]
fn a_cluster_grows_from_one_node_loses_the_first_and_lets_another_leave_under_load() {
    let cluster = ManualCluster::new();
    let first = cluster.spawn(0, &["--shards", "4"]);
    let client = cluster.client(0..4);
    let load = Load::start(&client, "growth");
    load.wait_for_ops(100);

    // With two nodes only one votes, so losing the other stops nothing.
    let second = cluster.join(1, 0);
    cluster.until(0, "a follower of each shard", |status| {
        has_voters(status, 1) && status["shards"][0]["followers"].as_array().is_some_and(|all| all.len() == 1)
    });
    drop(second);
    load.wait_for_ops(100);
    let mut admin = Socket::connect(&cluster.address(0, 0));
    admin.ok("ACL SETUSER alone");
    admin.ok("CONFIG SET maxmemory-policy noeviction");
    let mut second = cluster.spawn(1, &[]);
    let _third = cluster.join(2, 0);
    cluster.until(2, "three voters", |status| has_voters(status, 3));
    load.wait_for_ops(100);
    drop(first);
    load.wait_for_ops(100);

    // The first comes back. A fourth node takes over from the second, which leaves.
    let _first = cluster.spawn(0, &[]);
    let _fourth = cluster.spawn(3, &["--join", &cluster.address(0, 200), "--zone", "elsewhere"]);
    // A node rejects `leave` until it has heard from the fourth one itself.
    for at in 0..4 {
        cluster.until(at, "the fourth node", |status| {
            let nodes = status["nodes"].as_array();
            nodes.is_some_and(|nodes| nodes.len() == 4 && nodes.iter().all(|node| node["state"] == "up"))
        });
    }
    let rejected = cluster.quartet(0, &["leave", "9"]);
    expect_exit(&rejected, 2);
    assert!(stderr(&rejected).contains("no node 9"), "{}", stderr(&rejected));
    expect_exit(&cluster.quartet(0, &["leave", "2"]), 0);
    cluster.until(3, "three nodes with three votes", |status| {
        has_voters(status, 3) && status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3)
    });
    until("the node that has left exits", || second.has_exited());
    load.wait_for_ops(100);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}

#[test]
#[ignore = "ci: starts processes"]
fn moves_can_be_paused_and_members_changed_over_http() {
    let cluster = ManualCluster::new();
    let _first = cluster.spawn(0, &["--shards", "4"]);
    cluster.until(0, "a cluster", |status| has_voters(status, 1));
    expect_exit(&cluster.quartet(0, &["plan", "--pause"]), 0);
    // Behind a gateway, clients would use another address. Here it is the same one, by host name.
    let _second = cluster.spawn(
        1,
        &[
            "--join",
            &cluster.address(0, 200),
            "--advertise-resp",
            &cluster.address(1, 0).replace("127.0.0.1", "localhost"),
        ],
    );
    cluster.until(0, "a second node", |status| status["nodes"][1]["state"] == "up");
    cluster.until(0, "its address for clients", |status| {
        status["nodes"][1]["resp"] == cluster.address(1, 0).replace("127.0.0.1", "localhost")
    });
    std::thread::sleep(Duration::from_secs(1));
    let shown = cluster.quartet(0, &["plan"]);
    assert!(stdout(&shown).contains("paused"), "{}", stdout(&shown));
    cluster.until(0, "no follower", |status| status["nodes"][1]["replicas"] == 0);
    expect_exit(&cluster.quartet(0, &["plan", "--resume"]), 0);
    cluster.until(0, "followers", |status| status["nodes"][1]["replicas"] == 5);
    let http = cluster.address(0, 100);
    let order = |body: &str| request(&http, "POST", "/admin/members", &[], body.as_bytes());
    assert_eq!(order(r#"{"node":2,"order":"drain"}"#).status, 202);
    cluster.until(0, "no follower", |status| status["nodes"][1]["replicas"] == 0);
    let rejected = order(r#"{"node":7,"order":"drain"}"#);
    assert!(rejected.status == 400 && rejected.text().contains("no node 7"), "{}", rejected.text());
    let list = request(&http, "GET", "/admin/members", &[], b"").json();
    assert!(list["nodes"][1]["leaving"] == "drains" && list["paused"] == false, "{list}");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_that_has_not_reached_a_quorum_accepts_no_change_over_http() {
    let mut cluster = TestCluster::start(3);
    cluster.kill_all(&[1, 2, 3]);
    cluster.restart(1).expect("the node starts");
    let http = cluster.node(1).http.clone();
    until("the node has opened its data", || {
        TcpStream::connect(&http).is_ok() && request(&http, "GET", "/admin/settings", &[], b"").status == 200
    });
    let post = |path, body: &str| request(&http, "POST", path, &[], body.as_bytes());
    for rejected in [
        post("/admin/members", r#"{"node":1,"order":"zone","zone":"a"}"#),
        post("/admin/settings", r#"{"replace_after_ms":600000}"#),
    ] {
        assert!(rejected.status == 503 && rejected.json()["code"] == "not_ready", "{}", rejected.text());
    }
    assert_eq!(post("/admin/settings", r#"{"replace_after_ms":600000,"dry_run":true}"#).status, 200);
    let reply = Socket::connect(&cluster.node(1).resp).call("QUARTET MEMBER ZONE 1 a");
    assert!(format!("{reply:?}").contains("knows no leader"), "{reply:?}");
}
