//! `quartet bench` measures a cluster, and says what it did.

use crate::support::harness::{TestCluster, expect_exit, stderr, stdout};
use serde_json::Value;

#[test]
#[ignore = "ci: starts processes"]
fn a_cluster_is_measured_and_every_answer_is_counted() {
    let mut cluster = TestCluster::start(3);
    let small = ["--keys", "300", "--connections", "6"];
    let bench_for = |span: &str, more: &[&str]| {
        cluster.quartet(&[&["bench", "--for", span][..], &small[..], more].concat())
    };
    let bench = |more: &[&str]| bench_for("400ms", more);
    // A run that must count some replies has to outlast a stall.
    let counted = |more: &[&str]| bench_for("2s", more);
    let page = cluster.dir.path().join("page.html");
    let output = counted(&["--load", "f", "--json", "--html", page.to_str().expect("a path in letters")]);
    expect_exit(&output, 0);
    let told: Value = serde_json::from_str(&stdout(&output)).expect("one line of JSON");
    let count = |kind: &str| told["latencies"][kind]["count"].as_u64().expect("a count");
    assert!(count("reads") > 0 && count("writes") > 0, "{told}");
    assert_eq!(count("reads") + count("writes"), count("all"));
    assert_eq!((told["errors"].as_u64(), told["absent"].as_u64()), (Some(0), Some(0)), "{told}");
    let page = std::fs::read_to_string(page).expect("a page");
    assert!(page.contains("</svg>") && page.contains("f on quartet at linearizable"));

    let output = bench(&["--load", "put", "--rate", "200", "--consistency", "causal"]);
    expect_exit(&output, 0);
    assert!(
        stdout(&output).contains("put on quartet at causal: 6 connections, 200 a second"),
        "{}",
        stdout(&output)
    );
    assert_eq!(cluster.client().execute(&["DBSIZE"]), Ok(client::Reply::Int(300)));

    expect_exit(&bench(&["--load", "get", "--no-fill", "--follow-slots"]), 0);
    expect_exit(&bench(&["--load", "a", "--follow-slots"]), 2);

    let output = counted(&["--load", "e", "--wait", "1", "--json"]);
    expect_exit(&output, 0);
    let told: Value = serde_json::from_str(&stdout(&output)).expect("one line of JSON");
    assert!(told["latencies"]["reads"]["count"].as_u64() > Some(0) && told["absent"] == 0, "{told}");

    let gone = cluster.node(3).resp.clone();
    cluster.kill(3);
    let output = cluster.quartet(&["bench", "--store", "redis", "--at", &gone, "--for", "1s"]);
    expect_exit(&output, 5);
    assert!(stderr(&output).contains(&gone), "{}", stderr(&output));
}
