//! `quartet bench` and its scenarios. These tests check counts and formats, never speed.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use serde_json::Value;
use std::process::{Command, Output};

/// Runs `quartet bench` with space-separated `arguments`, followed by `extra`.
fn run_bench(at: &str, arguments: &str, extra: &[&str]) -> Output {
    let mut command = Command::new(QUARTET);
    command.arg("bench").args(arguments.split(' ')).args(extra).args(["--at", at]);
    run(command.env_remove("QUARTET_REQUIREPASS"), b"")
}

/// Like `run_bench`, but expects success and returns the JSON report.
fn bench_json(at: &str, arguments: &str, extra: &[&str]) -> Value {
    let output = run_bench(at, &format!("{arguments} --json"), extra);
    expect_exit(&output, 0);
    serde_json::from_str(&stdout(&output)).expect("one line of JSON")
}

#[test]
#[ignore = "ci: starts processes"]
fn throughput_counts_every_reply() {
    let mut cluster = TestCluster::start(3);
    let small = ["--keys", "300", "--connections", "6"];
    let bench_for = |span: &str, more: &[&str]| {
        cluster.quartet(&[&["bench", "--for", span][..], &small[..], more].concat())
    };
    let bench = |more: &[&str]| bench_for("400ms", more);
    // A run that must count some replies has to outlast a stall.
    let counted = |more: &[&str]| bench_for("2s", more);
    let page = cluster.dir.path().join("page.html");
    let output = counted(&["--load", "f", "--json", "--html", page.to_str().expect("a UTF-8 path")]);
    expect_exit(&output, 0);
    let report: Value = serde_json::from_str(&stdout(&output)).expect("one line of JSON");
    let count = |kind: &str| report["latencies"][kind]["count"].as_u64().expect("a count");
    assert!(count("reads") > 0 && count("writes") > 0, "{report}");
    assert_eq!(count("reads") + count("writes"), count("all"));
    assert_eq!((report["errors"].as_u64(), report["absent"].as_u64()), (Some(0), Some(0)), "{report}");
    let page = std::fs::read_to_string(page).expect("a page");
    assert!(page.contains("</svg>") && page.contains("f on quartet at linearizable"));

    let output = bench(&["--load", "put", "--rate", "200", "--consistency", "causal"]);
    expect_exit(&output, 0);
    assert!(
        stdout(&output).contains("put on quartet at causal: 6 connections, 200 a second"),
        "{}",
        stdout(&output)
    );
    assert_eq!(cluster.client().execute(&["DBSIZE"]), Ok(quartet_client::Reply::Int(300)));

    expect_exit(&bench(&["--load", "get", "--no-fill", "--follow-slots"]), 0);
    expect_exit(&bench(&["--load", "a", "--follow-slots"]), 2);

    let output = counted(&["--load", "e", "--wait", "1", "--json"]);
    expect_exit(&output, 0);
    let report: Value = serde_json::from_str(&stdout(&output)).expect("one line of JSON");
    assert!(report["latencies"]["reads"]["count"].as_u64() > Some(0) && report["absent"] == 0, "{report}");

    let gone = cluster.node(3).resp.clone();
    cluster.kill(3);
    let output = cluster.quartet(&["bench", "--store", "redis", "--at", &gone, "--for", "1s"]);
    expect_exit(&output, 5);
    assert!(stderr(&output).contains(&gone), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn invalid_bench_options_are_rejected_before_connecting() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = listener.local_addr().expect("a local address").to_string();
    for (arguments, expected) in [
        ("--serializable", "requires --store etcd"),
        ("--wait-aof 1", "requires --store redis"),
        ("--store etcd --load toggle", "does not support sets"),
        ("--load e --tags a", "does not support --tags"),
        ("--tags {a}", "without braces"),
        ("--load fill --rate 5", "omit --rate"),
        ("--pids 4294967295", "no process 4294967295"),
        ("failover", "--kill-pid"),
        ("failover --run true --for 1s", "must be shorter than --for"),
        ("overload --factor NaN", "from 0.1 to 100"),
        ("levels --store redis", "--store"),
    ] {
        let output = run_bench(&at, arguments, &[]);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(expected), "{arguments}: {}", stderr(&output));
    }
    let output = run_bench(&format!("redis://:sesame@{at}"), "overload --store redis", &[]);
    expect_exit(&output, 2);
    assert!(!stderr(&output).contains("sesame"), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn fill_and_toggle_write_the_expected_keys() {
    let cluster = TestCluster::start(1);
    let at = &cluster.node(1).resp;
    let pid = cluster.pid(1).expect("the node runs").to_string();
    let pids = ["--pids", pid.as_str()];
    let pids = if cfg!(target_os = "linux") { &pids[..] } else { &pids[..0] };
    let report = bench_json(at, "--load fill --keys 300 -c 2 --tags a,b", pids);
    assert_eq!(report["latencies"]["all"]["count"], 300, "{report}");
    assert_eq!(report["server_rss_mib"].as_f64() > Some(0.0), !pids.is_empty(), "{report}");
    let client = cluster.client();
    assert_eq!(client.exists("{b}key:000000000299"), Ok(true));

    // The binary is a file that already exists, so this run ends at once.
    let report = bench_json(at, "--load toggle -c 2 --warmup 0 --for 600s", &["--until", QUARTET]);
    assert!(report["errors"] == 0 && report["seconds"].as_f64() < Some(600.0), "{report}");
    assert_eq!(client.exists("key:000000000000"), Ok(false), "toggle must not write the keys");
}

#[test]
#[ignore = "soak: takes several seconds"]
fn failover_scenario_verifies_every_acknowledged_write() {
    let cluster = TestCluster::start(3);
    let at = &cluster.node(1).resp;
    let pid = cluster.pid(3).expect("the node runs").to_string();
    let arguments = "failover -c 3 --fault-after 1s --for 3s --request-timeout 2s";
    let report = bench_json(at, arguments, &["--pinned", "--run", "echo not json"]);
    assert_eq!(report["longest_gap_ms_by_address"].as_object().map(|gaps| gaps.len()), Some(3), "{report}");
    let report = bench_json(at, arguments, &["--kill-pid", &pid]);
    assert!(report["broken_connections"].as_u64() > Some(0), "{report}");
    assert!(report["acknowledged"].as_u64() > Some(0), "{report}");
    assert_eq!(report["verified"], report["acknowledged"], "{report}");
}

#[test]
#[ignore = "soak: takes several seconds"]
fn failover_scenario_reports_lost_writes_and_failed_commands() {
    let cluster = TestCluster::start(1);
    let at = &cluster.node(1).resp;
    let arguments = "failover -c 1 --fault-after 2s --for 4s --request-timeout 2s --run";
    let delete_first_key = format!("'{QUARTET}' del --at {at} key:001000000000");
    let output = run_bench(at, arguments, &[&delete_first_key]);
    expect_exit(&output, 6);
    assert!(stdout(&output).contains(" 1 lost, 0 wrong"), "{}", stdout(&output));
    expect_exit(&run_bench(at, arguments, &["false"]), 2);
}

#[test]
#[ignore = "soak: takes several seconds"]
fn levels_scenario_measures_every_case() {
    let mut cluster = TestCluster::start(3);
    cluster.leads_evenly();
    let report = bench_json(&cluster.node(1).resp, "levels --keys 50 --for 100ms", &[]);
    let cases = report["cases"].as_array().expect("a list of cases");
    assert_eq!(cases.len(), 2 * 4 * 2, "{report}");
    assert!(cases.iter().all(|case| case["latencies"]["count"].as_u64() > Some(0)), "{report}");
}

#[test]
#[ignore = "soak: takes several seconds"]
fn overload_scenario_reports_every_phase() {
    let cluster = TestCluster::start(1);
    let report = bench_json(&cluster.node(1).resp, "overload --reads --keys 100 -c 2 --for 1s", &[]);
    for rate in ["capacity_per_s", "offered_per_s"] {
        assert!(report[rate].as_f64() > Some(0.0), "{report}");
    }
    assert!(report["probe_idle"]["count"].as_u64() > Some(0), "{report}");
}
