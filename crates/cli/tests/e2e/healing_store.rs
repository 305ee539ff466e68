//! A store whose nodes discover each other and replace a failed coordinator, with a trace of each
//! step (`docs/guide/examples/healing-store.md`).

use crate::support::harness::{QUARTET, expect_exit, run, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

/// The client's requests during the failover.
const SCRIPT: &str = "\
linearizable, set, color ::: red
sleep 500ms
linearizable, get, color
linearizable, delete, color
sleep 500ms
linearizable, get, color
linearizable, set, color ::: blue
";

#[test]
#[ignore = "ci: starts processes"]
fn a_failed_coordinator_is_replaced_and_the_trace_shows_it() {
    let cluster = ManualCluster::new();
    let mut nodes = vec![Some(cluster.spawn(0, &["--shards", "4"]))];
    for node in 1..4 {
        nodes.push(Some(cluster.join(node, node - 1)));
    }
    cluster.until(0, "four nodes", |status| {
        has_voters(status, 3) && status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 4)
    });
    for node in 0..4 {
        cluster.until(node, "four nodes that are up", |status| {
            (0..4).all(|other| status["nodes"][other]["state"] == "up")
        });
    }
    let status = cluster.quartet(0, &["status", "--json"]);
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).expect("JSON");
    let coordinator = status["directory"]["leader"].as_u64().expect("a metadata leader") as u16 - 1;
    let asked = (coordinator + 1) % 4;
    let script = cluster.dir.path().join("script.txt");
    std::fs::write(&script, SCRIPT).expect("a file");
    let mut trace = Command::new(QUARTET)
        .args(["trace", "--for", "15s", "--at", &cluster.address(asked, 0)])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command starts");
    let mut first_line = String::new();
    BufReader::new(trace.stderr.as_mut().expect("it is piped")).read_line(&mut first_line).expect("text");
    assert!(first_line.contains("tracing 4 nodes"), "{first_line}");
    let mut doomed = crate::support::socket::Socket::connect(&cluster.address(coordinator, 0));
    doomed.call("GET last-words");
    let mut fetches = || {
        doomed
            .text("INFO commandstats")
            .split("cmdstat_quartet|trace:calls=")
            .nth(1)
            .and_then(|rest| rest.split(',').next()?.parse::<u64>().ok())
    };
    let before = fetches().expect("the trace has begun");
    crate::support::socket::until("a later fetch is complete", || fetches() > Some(before + 1));
    nodes[usize::from(coordinator)] = None;
    let addresses: Vec<String> = (0..4).map(|node| cluster.address(node, 0)).collect();
    let done = run(Command::new(QUARTET).arg("run").arg(&script).args(["--at", &addresses.join(",")]), b"");
    let trace = trace.wait_with_output().expect("the command ends");
    expect_exit(&done, 0);
    expect_exit(&trace, 0);
    let log = stdout(&trace);
    let gone = format!("node {} is unreachable", coordinator + 1);
    for step in [
        "request-vote",
        "became leader of the metadata group in term",
        "append",
        "sends: SET color",
        "sends: GET last-words",
        gone.as_str(),
    ] {
        assert!(
            log.contains(step),
            "the trace shows no {step:?}:\n{}",
            log.lines().take(60).collect::<Vec<_>>().join("\n")
        );
    }
    // The dead node is removed, and its replicas are rebuilt on the others.
    expect_exit(&cluster.quartet(asked, &["remove", &(coordinator + 1).to_string(), "--force"]), 0);
    cluster.until(asked, "three whole nodes", |status| {
        has_voters(status, 3) && status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3)
    });
    assert_eq!(stdout(&cluster.quartet(asked, &["get", "color"])).trim_end(), "blue");
}
