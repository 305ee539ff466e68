//! The metrics and the INFO sections follow what happens in a cluster.

use crate::support::harness::{TestCluster, expect_exit};
use crate::support::socket::{Socket, until};
use crate::support::{split, web};
use proto::values::reply::Reply;

#[test]
#[ignore = "ci: starts processes"]
fn metrics_show_a_partition_and_its_end() {
    let mut cluster = TestCluster::with_flags(3, &["--shards", "2"]);
    let https = [1, 2, 3].map(|id| cluster.node(id).http.clone());
    let metric = |node: usize, name: &str| web::metric(&https[node - 1], &format!("quartet_{name}"));
    let sum = |name: &str| (1..=3).map(|node| metric(node, name)).sum::<f64>();
    let failures = "request_failures_total{level=\"linearizable\",error=\"noquorum\"}";
    assert_eq!(
        [metric(3, failures), metric(3, "last_backup_timestamp_seconds"), metric(3, "shards")],
        [0.0, 0.0, 2.0]
    );
    assert!(
        ["open_files", "resident_memory_bytes", "start_time_seconds"]
            .iter()
            .all(|name| metric(1, name) > 0.0)
    );
    expect_exit(&cluster.quartet(&["backup", cluster.dir.path().join("backups").to_str().unwrap()]), 0);
    assert!(metric(3, "last_backup_timestamp_seconds") >= metric(3, "start_time_seconds"));

    split::isolate(&mut cluster, 3);
    let mut lone = Socket::connect(&cluster.node(3).resp);
    assert!(lone.error("WITH k linearizable DEADLINE 100 DO GET k").starts_with("NOQUORUM"));
    lone.ok("WITH k linearizable;50ms,eventual DO SET k minority");
    cluster.client().execute(&["SET", "k", "majority"]).expect("the majority writes");
    for name in [
        failures,
        "ladder_step_downs_total",
        "level_duration_seconds_count{level=\"eventual\"}",
        "requests_total{front=\"resp\",command=\"set\",outcome=\"ok\"}",
    ] {
        assert!(metric(3, name) >= 1.0, "{name}");
    }
    until("the partition shows", || {
        [metric(3, "ready"), metric(3, "shards_without_leader"), metric(1, "shards_under_replicated")]
            == [0.0, 2.0, 2.0]
            && metric(3, "oldest_unresolved_write_seconds") >= 1.0
    });
    split::heal(&mut cluster);
    until("the cluster has recovered", || {
        [
            "ready",
            "leaderships",
            "keys",
            "superseded_writes_total",
            "shards_under_replicated",
            "oldest_unresolved_write_seconds",
        ]
        .map(sum)
            == [3.0, 2.0, 1.0, 1.0, 0.0, 0.0]
    });
}

#[test]
#[ignore = "ci: starts processes"]
fn metrics_count_the_steps_of_writes_at_all_workers() {
    const WRITES: u32 = 200;
    let cluster =
        TestCluster::start_with(3, |plan| plan.environment.push(("QUARTET_CORES".into(), "2".into())));
    let sum = |name: &str| -> f64 {
        (1..=3).map(|id| web::metric(&cluster.node(id).http, &format!("quartet_{name}"))).sum()
    };
    // Each write is alone, so it shares none of these steps with another.
    let least_per_write = [
        ("forwarded_writes_total", 1),
        ("applied_entries", 1),
        ("peer_frames_received_total", 2),
        ("group_pumps_total", 3),
        ("worker_turns_total", 3),
        ("log_sync_duration_seconds_count", 2),
    ];
    let before = least_per_write.map(|(name, _)| sum(name));
    let mut client = Socket::connect(&cluster.node(1).resp);
    for key in 0..WRITES {
        client.ok(&format!("SET key:{key} v"));
    }
    for ((name, least), before) in least_per_write.into_iter().zip(before) {
        let counted = sum(name) - before;
        assert!(counted >= f64::from(least * WRITES), "{name} grew by {counted}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn info_counts_the_commands_and_errors_of_all_workers() {
    let cluster =
        TestCluster::start_with(1, |plan| plan.environment.push(("QUARTET_CORES".into(), "3".into())));
    let mut clients = [(); 3].map(|()| Socket::connect(&cluster.node(1).resp));
    clients[0].ok("CONFIG RESETSTAT");
    for client in &mut clients {
        client.ok("SET k v");
        client.call("WITH k eventual DO GET k");
        client.error("LPUSH k v");
        client.call("PING");
    }
    let mut text = |line: &str| format!("{:?}", clients[1].call(line));
    let all = text("INFO ALL");
    for part in [
        "cmdstat_set:calls=3,",
        "cmdstat_get:calls=3,",
        "cmdstat_ping:calls=3,",
        "rejected_calls=0,failed_calls=3",
        "errorstat_WRONGTYPE:count=3",
        "latency_percentiles_usec_set:p50=",
    ] {
        assert!(all.contains(part), "{part} in {all}");
    }
    assert!(text("INFO").contains("errorstat_") && !text("INFO").contains("cmdstat_"));
    assert!(text("LATENCY HISTOGRAM set").contains("Bulk(b\"calls\"), Int(3)"));
    clients[2].ok("CONFIG RESETSTAT");
    for line in ["SET", "MULTI", "SET k v", "EXEC"] {
        clients[0].call(line);
    }
    let counted = format!("{:?}", clients[0].call("INFO COMMANDSTATS"));
    assert!(counted.contains("set:calls=1,usec=0,usec_per_call=0.00,rejected_calls=1"), "{counted}");
    assert_eq!(clients[0].call("LATENCY HISTOGRAM set"), Reply::Array(Vec::new()));
}
