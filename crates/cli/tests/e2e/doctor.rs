//! The health checks on a real cluster. The unit tests of `server::doctor` cover every kind; this
//! shows that nodes report what the checks read, and that all three interfaces agree.

use crate::support::harness::{expect_exit, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::socket::{Socket, until};
use crate::support::web::request;
use quartet_client::Reply;
use serde_json::Value;

fn kinds(report: &Value) -> Vec<&str> {
    let findings = report["findings"].as_array().into_iter().flatten();
    findings.filter_map(|finding| finding["kind"].as_str()).collect()
}

#[test]
#[ignore = "ci: starts processes"]
fn the_command_the_route_and_the_metric_report_real_faults() {
    let cluster = ManualCluster::new();
    let join = cluster.address(0, 200);
    let http = cluster.address(0, 100);
    let password = cluster.dir.path().join("password");
    std::fs::write(&password, "sesame").expect("a file");
    let password = password.to_str().expect("text");
    let _first = cluster.spawn(0, &["--shards", "2", "--zone", "a", "--memory-limit", "1m"]);
    let second = cluster.spawn(1, &["--join", &join, "--zone", "a"]);
    let third = cluster.spawn(2, &["--join", &join, "--zone", "b", "--requirepass-file", password]);
    cluster.until(0, "three voters", |status| has_voters(status, 3));

    let expected = ["password_missing", "shard_zone_risk", "metadata_zone_risk"];
    until("the route reports them", || {
        kinds(&request(&http, "GET", "/admin/doctor", &[], b"").json()) == expected
    });
    until("the command reports them", || {
        let output = cluster.quartet(0, &["doctor", "--json", "--deadline", "60s"]);
        expect_exit(&output, 3);
        kinds(&serde_json::from_slice(&output.stdout).expect("JSON")) == expected
    });
    let mut anonymous = Socket::connect(&cluster.address(2, 0));
    for command in ["QUARTET DOCTOR", "QUARTET RELAY 1 QUARTET STATUS"] {
        assert_eq!(anonymous.call(command), Reply::error("NOAUTH Authentication required."));
    }

    let doctor = || stdout(&cluster.quartet(0, &["doctor"]));
    let metrics = || request(&http, "GET", "/metrics", &[], b"").text();
    assert!(metrics().contains("quartet_finding{kind=\"memory_full\"} 0"), "{}", metrics());
    let client = cluster.client(0..1);
    let mut key = 0;
    until("the memory of node 1 is full", || {
        key += 1;
        let _maybe_oom = client.set(format!("k{key}"), vec![7; 32 * 1024], &Default::default());
        metrics().contains("quartet_finding{kind=\"memory_full\"} 1")
    });
    until("doctor names it", || doctor().contains("critical: node 1 uses 1."));

    drop((second, third));
    until("doctor names the lost quorums", || {
        let text = doctor();
        ["[shard_quorum_lost]", "[metadata_quorum_lost]", "[node_down]"]
            .iter()
            .all(|kind| text.contains(kind))
    });
}
