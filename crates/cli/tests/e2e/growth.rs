//! A cluster grows from one node to ten and shrinks to three, under a load at all levels whose
//! history is checked. In each step one node is killed and another is isolated. Prints the table of
//! `docs/reference/benchmarks.md`.

use crate::support::harness::{expect_exit, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::mixed::Mixed;
use crate::support::web::metric;
use checker::{Record, Status};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

const SIZES: [u16; 6] = [1, 3, 5, 10, 5, 3];
const SHARDS: u64 = 32;
const DATA_MIB: u64 = 128;
const FAULTS: &str = "--allow-faults";

/// The snapshot bytes that these nodes have received since they started.
fn received(cluster: &ManualCluster, nodes: Range<u16>) -> u64 {
    let of = |node| metric(&cluster.address(node, 100), "quartet_snapshots_received_bytes_total") as u64;
    nodes.map(of).sum()
}

/// The minimum number of replica moves that balances the nodes.
fn fewest(before: u64, after: u64) -> u64 {
    before.abs_diff(after) * (3 * SHARDS / before.max(after))
}

/// Replies per second, their p99 latency, the longest gap between a client's replies, and the
/// number of failed operations.
fn client_impact(records: &[Record], span: &Range<Duration>) -> String {
    let mut took_ns = Vec::new();
    let mut last = BTreeMap::new();
    let mut gap_ns = 0;
    let mut failed = 0;
    for record in records.iter().filter(|record| span.contains(&Duration::from_nanos(record.invoke_ns))) {
        let (Some(at), Status::Ok) = (record.return_ns, &record.status) else {
            failed += 1;
            continue;
        };
        took_ns.push(at - record.invoke_ns);
        gap_ns =
            gap_ns.max(at - last.insert(record.client.split('.').next(), at).unwrap_or(record.invoke_ns));
    }
    took_ns.sort_unstable();
    let rate = took_ns.len() as f64 / (span.end - span.start).as_secs_f64();
    format!(
        "{rate:.0} | {} | {} | {failed}",
        took_ns[took_ns.len() * 99 / 100] / 1_000_000,
        gap_ns / 1_000_000
    )
}

#[test]
#[ignore = "manual: a benchmark"]
fn soak_a_cluster_grows_to_ten_nodes_and_shrinks_under_faults() {
    let cluster = ManualCluster::new();
    let quartet = |line: &str| {
        let output = cluster.quartet(0, &line.split(' ').collect::<Vec<_>>());
        expect_exit(&output, 0);
        stdout(&output).to_string()
    };
    let are_up = |count: u16| {
        cluster.until(0, "all nodes", |status| {
            status["nodes"].as_array().is_some_and(|all| {
                all.len() == usize::from(count) && all.iter().all(|node| node["state"] == "up")
            })
        })
    };
    let settles = || {
        cluster.until(0, "three replicas", |status| {
            has_voters(status, 3) && quartet("plan").contains("every shard is where it should be")
        })
    };
    let mut nodes = BTreeMap::from([(0, cluster.spawn(0, &[FAULTS]))]);
    cluster.until(0, "a cluster", |status| has_voters(status, 1));
    quartet(&format!("bench --load get --for 10ms --value-size 4096 --keys {}", DATA_MIB * 256));
    // All clients begin at the first node, and spread out when that dies.
    let addresses: Vec<String> =
        (1..10).flat_map(|node| [0, node]).map(|node| cluster.address(node, 0)).collect();
    let load = Mixed::start_with(&addresses, None, Duration::from_millis(20));
    let mut rows = Vec::new();
    for (before, after) in SIZES.into_iter().zip(SIZES.into_iter().skip(1)) {
        let begun = load.started.elapsed();
        let counted = received(&cluster, 0..before);
        // The planner moves less if it sees all joining and leaving nodes at once.
        quartet("plan --pause");
        for node in before..after {
            nodes.insert(node, cluster.spawn(node, &[FAULTS, "--join", &cluster.address(0, 200)]));
            are_up(node + 1);
        }
        for node in after..before {
            drop(quartet(&format!("drain {} --no-wait", node + 1)));
        }
        quartet("plan --resume");
        if before == 1 {
            settles(); // a single replica survives no kill
        }
        load.wait_for_ops(200);
        let of_first = received(&cluster, 0..1);
        nodes.remove(&0);
        load.wait_for_ops(400);
        nodes.insert(0, cluster.spawn(0, &[FAULTS]));
        are_up(before.max(after));
        quartet("fault isolate 2");
        load.wait_for_ops(400);
        quartet("fault heal");
        are_up(before.max(after));
        settles();
        let moved_mib = (of_first + received(&cluster, 0..before.max(after)) - counted) >> 20;
        for node in after..before {
            drop(quartet(&format!("leave {}", node + 1)));
        }
        let span = begun..load.started.elapsed();
        let at_rest: Value =
            serde_json::from_str(&quartet("bench --load put --keys 300 --no-fill --for 2s --json"))
                .expect("it is JSON");
        let fewest_mib = fewest(before.into(), after.into()) * DATA_MIB / SHARDS;
        rows.push((
            format!(
                "{before} → {after} | {} | {moved_mib} | {fewest_mib}",
                (span.end - span.start).as_secs()
            ),
            span,
            at_rest,
        ));
    }
    let records = load.finish_and_check();
    for (moves, span, at_rest) in rows {
        eprintln!("| {moves} | {} | {} |", client_impact(&records, &span), at_rest["ops_per_s"]);
    }
    eprintln!("{} operations were checked", records.len());
}
