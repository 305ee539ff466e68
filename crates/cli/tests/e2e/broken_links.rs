//! Broken links between running nodes. A connected majority keeps serving the clients of all nodes,
//! because nodes relay frames around the broken links.
//!
//! Some tests cut links inside the processes (`quartet fault cut`), which needs no privileges. The
//! last gives each node a host whose network drops packets silently. All show only that writes
//! continue while links are cut, and that the history is linearizable.
//! `crates/sim/tests/partitions.rs` and the partition benchmark measure how long writes pause.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use crate::support::hosts::Hosts;
use crate::support::split::fault;
use crate::support::workload::Load;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use std::time::{Duration, Instant};

type Kept = fn(u64, u64) -> bool;

/// The pairs of five nodes that keep their link. Node 1 has no special part, because leaders are
/// spread.
const SHAPES: [(&str, Kept); 4] = [
    ("all through a hub (quorum loss)", |a, b| a == 2 || b == 2),
    ("a chain", |a, b| b - a == 1),
    ("a ring", |a, b| b - a == 1 || b - a == 4),
    ("two halves and a bridge", |a, b| a == 3 || b == 3 || (a < 3) == (b < 3)),
];

/// Waits until each node accepts writes to several keys in different shards.
fn all_nodes_write(cluster: &TestCluster, ids: &[u64], round: &str) {
    for &id in ids {
        let end = Instant::now() + TIMEOUT;
        let address = &cluster.node(id).resp;
        let mut connection = Connection::open(address, cluster.plan().password.as_deref(), TIMEOUT)
            .expect("clients reach every node");
        // This keeps the connection open without a majority, even at Sentinel's master.
        connection.call(&[b"QUARTET", b"STATUS"], TIMEOUT).expect("a reply");
        for key in 0..12 {
            let key = format!("links:{key}");
            let value = format!("{round} of {id}");
            let write = [b"SET", key.as_bytes(), value.as_bytes()];
            loop {
                let answer = connection.call(&write, TIMEOUT);
                if answer == Ok(Reply::OK) {
                    break;
                }
                assert!(Instant::now() < end, "node {id} takes no write of {key} ({round}): {answer:?}");
                std::thread::sleep(Duration::from_millis(20));
            }
        }
    }
}

/// Waits until a node does, or no longer does, relay its frames for `to` through a third node.
fn relays(cluster: &mut TestCluster, from: u64, to: u64, wanted: bool) {
    cluster.wait_for_view(from, |view| {
        let seen = view.nodes.iter().find(|seen| seen.id == to).expect("they are members");
        (seen.via.is_some() != wanted || seen.state != "up")
            .then(|| format!("node {from} sees node {to} as {} via {:?}", seen.state, seen.via))
    });
}

#[test]
#[ignore = "ci: starts processes"]
fn frames_are_relayed_around_a_cut_link_until_it_heals() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "relayed");
    load.wait_for_ops(200);
    fault(&cluster, 2, &["cut", "1", "3"]);
    relays(&mut cluster, 1, 3, true);
    relays(&mut cluster, 3, 1, true);
    all_nodes_write(&cluster, &[1, 2, 3], "cut");
    load.wait_for_ops(300);
    let text = String::from_utf8(cluster.quartet(&["status"]).stdout).expect("text");
    assert!(text.contains("via node 2"), "status names the way:\\n{text}");
    fault(&cluster, 2, &["heal"]);
    relays(&mut cluster, 1, 3, false);
    relays(&mut cluster, 3, 1, false);
    load.wait_for_ops(200);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}

#[test]
#[ignore = "ci: starts processes"]
fn five_nodes_serve_all_clients_in_every_connected_topology() {
    let mut cluster = TestCluster::start(5);
    let client = cluster.client();
    let load = Load::start(&client, "shapes");
    load.wait_for_ops(200);
    for (name, kept) in SHAPES {
        for a in 1..=5 {
            for b in a + 1..=5 {
                if !kept(a, b) {
                    fault(&cluster, 2, &["cut", &a.to_string(), &b.to_string()]);
                }
            }
        }
        all_nodes_write(&cluster, &[1, 2, 3, 4, 5], name);
        load.wait_for_ops(200);
        fault(&cluster, 2, &["heal"]);
        cluster.wait_for_service();
    }
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}

#[test]
#[ignore = "soak: needs root and ip"]
fn hosts_keep_serving_with_silent_and_one_way_link_failures() {
    let hosts = Hosts::make(5);
    let mut cluster = TestCluster::start_with(5, |plan| {
        plan.hosts = hosts.plan();
        // Beyond loopback both secrets are required.
        let secret = "links that are cut";
        let password = "links";
        plan.environment.push(("QUARTET_CLUSTER_SECRET".to_owned(), secret.to_owned()));
        plan.environment.push(("QUARTET_REQUIREPASS".to_owned(), password.to_owned()));
        plan.password = Some(password.to_owned());
    });
    let client = cluster.client();
    let load = Load::start(&client, "hosts");
    load.wait_for_ops(200);
    for (name, kept) in SHAPES {
        hosts.keep_only(kept);
        let cut = (1..=5).flat_map(|a| (a + 1..=5).map(move |b| (a, b))).find(|(a, b)| !kept(*a, *b));
        let (a, b) = cut.expect("each shape cuts something");
        assert!(!hosts.reaches(a, &cluster.node(b).resp), "{name}: the link is cut");
        all_nodes_write(&cluster, &[1, 2, 3, 4, 5], name);
        load.wait_for_ops(200);
        hosts.heal();
        assert!(hosts.reaches(a, &cluster.node(b).resp), "{name}: the link is restored");
        cluster.wait_for_service();
    }
    hosts.cut_one_way(1, 2);
    all_nodes_write(&cluster, &[1, 2, 3, 4, 5], "one way");
    load.wait_for_ops(200);
    hosts.heal();
    // A constrained election: node 1 is cut off from all others, which reach each other only
    // through node 2.
    hosts.keep_only(|a, b| a != 1 && (a == 2 || b == 2));
    all_nodes_write(&cluster, &[2, 3, 4, 5], "constrained");
    load.wait_for_ops(200);
    hosts.heal();
    cluster.wait_for_service();
    all_nodes_write(&cluster, &[1, 2, 3, 4, 5], "healed");
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
    cluster.stop_all().expect("they stop");
}
