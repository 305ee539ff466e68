//! Fault injection with `quartet fault` on real processes, as a user sees it.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::ports::Ports;
use crate::support::process::{self, Process};
use crate::support::socket::{Socket, until};
use crate::support::web::{get, request, status_at};
use crate::support::workload::Load;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// This many operations show that the load runs.
const PROGRESS_OPS: u64 = 200;

/// Runs `quartet fault …` at one node.
fn fault(cluster: &TestCluster, at: u64, words: &[&str]) -> Output {
    let mut command = Command::new(QUARTET);
    command.args(["fault", "--at", &cluster.node(at).resp]).args(words);
    run(command.env_remove("QUARTET_REQUIREPASS"), b"")
}

/// Sends one command to one node, and to no other.
fn run_at(cluster: &TestCluster, at: u64, words: &[&str]) -> Reply {
    cluster.socket(at).call_words(words)
}

#[track_caller]
fn expect_error(reply: &Reply, words: &[&str]) {
    let Reply::Error(text) = reply else { panic!("no error but {reply:?}") };
    assert!(words.iter().any(|word| text.starts_with(word)), "{text}");
}

/// Waits until one node receives from another on a direct link, or no longer does. Relayed frames
/// do not count.
fn wait_for_link(cluster: &mut TestCluster, node: u64, other: u64, wanted: bool) {
    cluster.wait_for_view(node, |view| {
        let own = view.nodes.iter().find(|seen| seen.id == node).expect("it is a member");
        let is_heard = own.hears.iter().any(|(heard, _)| *heard == other);
        (is_heard != wanted).then(|| format!("node {node} hears {:?}", own.hears))
    });
}

#[test]
#[ignore = "ci: starts processes"]
fn an_isolated_leader_serves_no_stale_read_while_the_majority_continues() {
    let mut cluster = TestCluster::start(3);
    let leader = cluster.leader_of("k");
    let one = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    assert_eq!(run_at(&cluster, leader, &["SET", "k", "old"]), Reply::OK);
    let isolated = leader.to_string();
    expect_exit(&fault(&cluster, one, &["isolate", &isolated]), 0);

    // The partition is in effect when the command returns: no further write succeeds. That outlasts
    // the lease which the other nodes' readiness checks may have left.
    let write = ["WITH", "{k}x", "linearizable", "DEADLINE", "500", "DO", "SET", "{k}x", "1"];
    expect_error(&run_at(&cluster, leader, &write), &["UNKNOWN", "NOQUORUM"]);
    let read = ["WITH", "k", "linearizable", "DEADLINE", "500", "DO", "GET", "k"];
    expect_error(&run_at(&cluster, leader, &read), &["NOQUORUM"]);
    // The others elect a leader and keep serving.
    until("the majority accepts writes", || run_at(&cluster, one, &["SET", "k", "new"]) == Reply::OK);
    assert_eq!(run_at(&cluster, other, &["GET", "k"]), Reply::bulk("new"));
    for _ in 0..3 {
        expect_error(&run_at(&cluster, leader, &read), &["NOQUORUM"]);
    }
    expect_error(&run_at(&cluster, leader, &["GET", "k"]), &["CLUSTERDOWN"]);
    expect_error(&run_at(&cluster, leader, &["SET", "k", "lost"]), &["CLUSTERDOWN", "UNKNOWN"]);
    assert_eq!(run_at(&cluster, one, &["GET", "k"]), Reply::bulk("new"));

    // Every node shows the cut. The core learns of it when the links have timed out.
    for node in 1..=3 {
        let cuts = cluster.view(node).expect("a status").faults.cuts;
        assert_eq!(cuts.len(), 4, "node {node}: {cuts:?}");
    }
    let text = stdout(&run(Command::new(QUARTET).args(["status", "--at", &cluster.node(one).resp]), b""));
    assert!(text.contains("faults ") && text.contains(" cut"), "{text}");
    wait_for_link(&mut cluster, leader, one, false);
    wait_for_link(&mut cluster, other, leader, false);

    // The isolated node can heal the cut itself.
    let output = fault(&cluster, leader, &["heal"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "faults   none\n");
    cluster.wait_for_service();
    wait_for_link(&mut cluster, leader, one, true);
    let end = Instant::now() + TIMEOUT;
    loop {
        let reply = run_at(&cluster, leader, &["GET", "k"]);
        if reply == Reply::bulk("new") {
            break;
        }
        expect_error(&reply, &["CLUSTERDOWN"]);
        assert!(Instant::now() < end, "the healed node does not serve");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn partial_partitions_under_load_stay_linearizable() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "partial");
    load.wait_for_ops(PROGRESS_OPS);
    for (words, (deaf, lost)) in [(["cut", "1", "2"], (2, 1)), (["oneway", "2", "3"], (3, 2))] {
        expect_exit(&fault(&cluster, 3, &words), 0);
        // The partition lasts long enough for elections. `broken_links` shows that all nodes keep
        // serving meanwhile.
        wait_for_link(&mut cluster, deaf, lost, false);
        std::thread::sleep(Duration::from_secs(2));
        expect_exit(&fault(&cluster, 2, &["heal", words[1], words[2]]), 0);
        assert_eq!(stdout(&fault(&cluster, 1, &[])).lines().next(), Some("faults   none"));
        wait_for_link(&mut cluster, deaf, lost, true);
        cluster.wait_for_service();
        load.wait_for_ops(PROGRESS_OPS);
    }
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_paused_node_does_not_respond_and_resumes_by_itself() {
    let mut cluster = TestCluster::start(3);
    let mut waiting = TcpStream::connect(&cluster.node(2).http).expect("it listens");
    let begun = Instant::now();
    expect_exit(&fault(&cluster, 1, &["pause", "2", "--for", "6s"]), 0);
    // The pause begins after the reply.
    while Connection::open(&cluster.node(2).resp, None, Duration::from_millis(500)).is_ok() {
        assert!(begun.elapsed() < TIMEOUT, "the node keeps responding");
    }
    waiting.write_all(b"GET /healthz HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").expect("written");
    waiting.set_read_timeout(Some(Duration::from_millis(500))).expect("a timeout");
    let silence = waiting.read(&mut [0; 1]).expect_err("no answer");
    std::assert_matches!(silence.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut, "{silence}");
    // The paused node cannot process `heal`, so the command reports an unknown outcome.
    let output = fault(&cluster, 3, &["heal"]);
    if begun.elapsed() < Duration::from_secs(6) {
        expect_exit(&output, 4);
        assert!(stderr(&output).contains("node 2 did not reply"), "{}", stderr(&output));
    }
    waiting.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut answer = String::new();
    waiting.read_to_string(&mut answer).expect("it goes on");
    assert!(answer.starts_with("HTTP/1.1 200 ") && begun.elapsed() >= Duration::from_secs(5), "{answer}");
    cluster.wait_for_service();
    expect_exit(&fault(&cluster, 2, &["heal"]), 0);

    // A node that is asked to pause itself replies first. A stop ends the pause.
    expect_exit(&fault(&cluster, 2, &["pause", "2", "--for", "60s"]), 0);
    let begun = Instant::now();
    cluster.stop(2).expect("it stops");
    assert!(begun.elapsed() < Duration::from_secs(50));
    // The command does not wait for a node that is down, and such a node cannot be paused.
    expect_exit(&fault(&cluster, 1, &["cut", "1", "2"]), 0);
    expect_exit(&fault(&cluster, 1, &["pause", "2"]), 2);
    // If neither end of a link is running, the command fails and no node records the fault.
    cluster.kill(3);
    for words in [&["cut", "2", "3"][..], &["isolate", "3"], &["delay", "10", "2", "3"]] {
        let output = fault(&cluster, 1, words);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(" are down"), "{}", stderr(&output));
    }
    let faults = cluster.view(1).expect("a status").faults;
    assert_eq!((faults.cuts.len(), faults.delays.len()), (2, 0), "only those between nodes 1 and 2");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_cut_survives_the_restart_of_one_end_and_is_listed_over_http() {
    let mut cluster = TestCluster::start(3);
    let at = |cluster: &TestCluster, node| cluster.node(node).http.clone();
    let post = |at: &str, body: &str| request(at, "POST", "/admin/faults", &[], body.as_bytes());
    let made = post(&at(&cluster, 3), r#"{"fault":"cut","nodes":[1,2]}"#);
    assert_eq!(made.status, 200, "{}", made.text());
    assert_eq!(made.json()["cuts"].as_array().map(Vec::len), Some(2), "{}", made.text());
    cluster.kill(2);
    cluster.restart(2).expect("it starts");
    wait_for_link(&mut cluster, 2, 3, true);
    // The restarted node has no record of the cut, and is cut off all the same, in both directions.
    assert!(cluster.view(2).expect("a status").faults.cuts.is_empty());
    let listed = get(&at(&cluster, 2), "/admin/faults").json();
    assert_eq!(listed["cuts"].as_array().map(Vec::len), Some(2), "{listed}");
    assert_eq!(listed["nodes"][1]["cuts"].as_array().map(Vec::len), Some(0), "{listed}");
    wait_for_link(&mut cluster, 2, 1, false);
    wait_for_link(&mut cluster, 1, 2, false);
    let healed = request(&at(&cluster, 2), "DELETE", "/admin/faults", &[], br#"{"nodes":[2,1]}"#);
    assert_eq!(healed.status, 200, "{}", healed.text());
    wait_for_link(&mut cluster, 2, 1, true);
    wait_for_link(&mut cluster, 1, 2, true);

    for (body, code) in [
        (r#"{"fault":"cut","nodes":[1,9]}"#, "bad_fault"),
        (r#"{"fault":"cut","nodes":[1,1]}"#, "bad_fault"),
        (r#"{"fault":"sever","nodes":[1,2]}"#, "bad_fault"),
        (r#"{"fault":"pause","nodes":[1],"for":"2h"}"#, "bad_fault"),
        (r#"{"fault":"cut","nodes":"1,2"}"#, "bad_body"),
        ("", "bad_body"),
    ] {
        let rejected = post(&at(&cluster, 1), body);
        assert_eq!((rejected.status, &rejected.json()["code"]), (400, &code.into()), "{body}");
        assert_eq!(rejected.header("content-type"), Some("application/problem+json"));
    }
    let rejected = request(&at(&cluster, 1), "DELETE", "/admin/faults?nodes=1,2", &[], b"");
    assert_eq!(rejected.json()["code"], "unknown_parameter");
    for everything in ["", "null", "{}"] {
        assert_eq!(
            request(&at(&cluster, 1), "DELETE", "/admin/faults", &[], everything.as_bytes()).status,
            200
        );
    }

    // The command line rejects the same faults, and none of them has an effect.
    for words in [
        &["cut", "1"][..],
        &["cut", "1", "9"],
        &["oneway", "3", "3"],
        &["isolate"],
        &["heal", "1"],
        &["list", "1"],
        &["sever", "1", "2"],
    ] {
        let output = fault(&cluster, 1, words);
        expect_exit(&output, 2);
        assert!(!stderr(&output).is_empty(), "{words:?}");
    }
    let json: serde_json::Value =
        serde_json::from_slice(&fault(&cluster, 1, &["--json"]).stdout).expect("JSON");
    assert_eq!(json["cuts"].as_array().map(Vec::len), Some(0), "{json}");
}

/// A key whose leader is another node.
fn led_elsewhere(cluster: &TestCluster, node: u64) -> String {
    let keys = (0..200).map(|n| format!("far{n}"));
    let mut far = keys.filter(|key| cluster.leader_of(key) != node);
    far.next().expect("leaders are spread")
}

/// The shortest time that one of a few such commands takes, one after the other on one connection.
fn quickest(cluster: &TestCluster, at: u64, words: &[&str]) -> Duration {
    let mut socket = cluster.socket(at);
    let times = (0..20).map(|_| {
        let begun = Instant::now();
        assert_eq!(socket.call_words(words), Reply::OK);
        begun.elapsed()
    });
    times.min().expect("there are some")
}

#[test]
#[ignore = "ci: starts processes"]
fn linearizable_reads_succeed_over_links_with_high_latency() {
    let cluster = TestCluster::start(3);
    let client = cluster.client_with(TIMEOUT);
    client.set("far", "v", &quartet_client::SetOptions::new()).expect("a write");
    expect_exit(&fault(&cluster, 1, &["delay", "100"]), 0);
    assert_eq!(client.get("far").expect("a read").as_deref(), Some(&b"v"[..]));
}

#[test]
#[ignore = "ci: starts processes"]
fn slow_links_delay_strong_writes_but_not_tentative_ones() {
    let mut cluster = TestCluster::start(3);
    // Otherwise a planned transfer could make node 1 the key's leader.
    cluster.leads_evenly();
    let key = led_elsewhere(&cluster, 1);
    let strong = ["SET", &key, "v"];
    let weak = ["SET@eventual", &key, "v"];
    expect_exit(&fault(&cluster, 2, &["delay", "30"]), 0);
    // Four hops: to the leader, to a majority, back, and to the client's node. A tentative write
    // needs none.
    let slow = quickest(&cluster, 1, &strong);
    assert!(slow >= Duration::from_millis(4 * 30), "{slow:?}");
    let tentative = quickest(&cluster, 1, &weak);
    assert!(tentative < slow / 2, "{tentative:?} is not far below {slow:?}");
    for node in 1..=3 {
        let delays = cluster.view(node).expect("a status").faults.delays;
        assert_eq!(delays.iter().map(|delay| delay.ms).collect::<Vec<_>>(), [30; 3], "node {node}");
    }
    let text = stdout(&run(Command::new(QUARTET).args(["status", "--at", &cluster.node(3).resp]), b""));
    assert!(text.contains("faults   1–2 30 ms, 1–3 30 ms, 2–3 30 ms"), "{text}");

    // A new delay for one link replaces the old one. To heal one link leaves the others slow.
    let output = fault(&cluster, 1, &["delay", "7", "3", "2"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "faults   1–2 30 ms, 1–3 30 ms, 2–3 7 ms\n");
    expect_exit(&fault(&cluster, 1, &["heal", "1", "2"]), 0);
    let listed = get(&cluster.node(2).http, "/admin/faults").json();
    let expected = serde_json::json!([{"nodes": [1, 3], "ms": 30}, {"nodes": [2, 3], "ms": 7}]);
    assert_eq!(listed["delays"], expected, "{listed}");
    let output = fault(&cluster, 3, &["heal"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "faults   none\n");
    let whole = quickest(&cluster, 1, &strong);
    assert!(whole < slow / 2, "{whole:?} is not far below {slow:?}");

    let post = |body: &str| request(&cluster.node(1).http, "POST", "/admin/faults", &[], body.as_bytes());
    for words in [
        &["delay"][..],
        &["delay", "0"],
        &["delay", "1001"],
        &["delay", "fast"],
        &["delay", "10", "1"],
        &["delay", "10", "1", "9"],
        &["delay", "10", "--for", "5s"],
    ] {
        let output = fault(&cluster, 1, words);
        expect_exit(&output, 2);
        assert!(!stderr(&output).is_empty(), "{words:?}");
    }
    for body in [
        r#"{"fault":"delay"}"#,
        r#"{"fault":"delay","ms":0}"#,
        r#"{"fault":"delay","ms":10,"nodes":[1]}"#,
        r#"{"fault":"cut","ms":10,"nodes":[1,2]}"#,
    ] {
        let rejected = post(body);
        assert_eq!((rejected.status, &rejected.json()["code"]), (400, &"bad_fault".into()), "{body}");
    }
    assert!(cluster.view(2).expect("a status").faults.delays.is_empty());
    let made = post(r#"{"fault":"delay","ms":10,"nodes":[1,3]}"#);
    assert_eq!(made.json()["delays"], serde_json::json!([{"nodes": [1, 3], "ms": 10}]), "{}", made.text());
}

#[test]
#[ignore = "ci: starts processes"]
fn faults_require_the_flag_and_the_password() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let resp = format!("127.0.0.1:{}", ports.base);
    let http = format!("127.0.0.1:{}", ports.base + 100);
    let start = |flags: &[&str]| {
        let mut command = process::start(&dir.path().join("data"), ports.base, flags);
        let log = std::fs::File::create(dir.path().join("log")).expect("a log");
        let node = Process::spawn(command.env("QUARTET_REQUIREPASS", "sesame").stderr(log));
        until("it serves", || status_at(&http, "/readyz") == Some(200));
        node
    };
    let ask = |password: &str, words: &[&str]| {
        let mut command = Command::new(QUARTET);
        command
            .args(["fault", "--at", &resp])
            .args(words)
            .env("QUARTET_REQUIREPASS", password)
            .stdin(Stdio::null());
        run(&mut command, b"")
    };
    let log = || std::fs::read_to_string(dir.path().join("log")).expect("a log");
    let basic = [("Authorization", "Basic ZGVmYXVsdDpzZXNhbWU=")];

    let node = start(&[]);
    for words in [&["list"][..], &["pause", "1"], &["heal"]] {
        let output = ask("sesame", words);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains("--allow-faults"), "{}", stderr(&output));
    }
    let rejected = request(&http, "GET", "/admin/faults", &basic, b"");
    assert_eq!((rejected.status, &rejected.json()["code"]), (403, &"faults_not_allowed".into()));
    let mut client = Socket::log_in(&resp, "default", "sesame");
    for line in ["DEBUG RELOAD", "DEBUG SLEEP 0"] {
        assert!(client.error(line).contains("--allow-faults"), "{line}");
    }
    assert!(!log().contains("--allow-faults"), "{}", log());
    drop(node);

    let _node = start(&["--allow-faults"]);
    assert!(log().contains("WARN") && log().contains("--allow-faults"), "{}", log());
    expect_exit(&ask("", &["list"]), 2);
    expect_exit(&ask("wrong", &["list"]), 2);
    assert_eq!(get(&http, "/admin/faults").status, 401);
    expect_exit(&ask("sesame", &["list"]), 0);
    assert_eq!(request(&http, "GET", "/admin/faults", &basic, b"").status, 200);
    assert!(Socket::connect(&resp).error("DEBUG RELOAD").starts_with("NOAUTH"));
    let mut client = Socket::log_in(&resp, "default", "sesame");
    for line in ["SET k v", "DEBUG RELOAD", "DEBUG SLEEP 0.001"] {
        client.ok(line);
    }
    assert_eq!(client.call("GET k"), Reply::bulk("v"));
    for line in ["RELOAD NOSAVE", "SLEEP", "SLEEP -1", "SLEEP nan", "SLEEP 11", "OBJECT k"] {
        assert!(client.error(&format!("DEBUG {line}")).starts_with("ERR "), "{line}");
    }
    let output = ask("sesame", &["isolate", "1"]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("one node"), "{}", stderr(&output));
}
