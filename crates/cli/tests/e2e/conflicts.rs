//! The conflict log. A partition causes a real conflict, and the Redis protocol, HTTP and the
//! command line all report it identically. The conflict files keep it whole.

use crate::support::TIMEOUT;
use crate::support::harness::{TestCluster, expect_exit, stderr, stdout};
use crate::support::socket::{Socket, eventually, until};
use crate::support::split::{heal, isolate};
use crate::support::web::{Response, basic, get, metric, request};
use proto::request::superseded::Superseded;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use serde_json::Value;
use std::time::Duration;

/// Writes over HTTP. Returns the write's dot if it is tentative.
fn put(cluster: &TestCluster, node: u64, path: &str, level: &str, value: &str) -> Option<String> {
    let headers = [("Consistency", level), ("Deadline", "30s")];
    let put = request(&cluster.node(node).http, "PUT", path, &headers, value.as_bytes());
    assert!(put.status == 200 || put.status == 201, "{}", put.text());
    put.header("dot").map(str::to_owned)
}

/// Waits until a node returns a key as committed.
fn wait_until_committed(cluster: &TestCluster, node: u64, path: &str) {
    let read = || request(&cluster.node(node).http, "GET", path, &[("Consistency", "eventual")], b"");
    until(&format!("{path} is resolved"), || read().header("state") == Some("committed"));
}

/// Waits until node 1 has a conflict of this key.
fn conflicts_of(cluster: &TestCluster, path: &str) -> Response {
    eventually(|| {
        let conflicts_of = get(&cluster.node(1).http, path);
        assert_eq!(conflicts_of.status, 200, "{}", conflicts_of.text());
        let has_some = conflicts_of.json()["conflicts"].as_array().is_some_and(|all| !all.is_empty());
        has_some.then_some(conflicts_of).ok_or(format!("no conflict is reported for {path}"))
    })
}

fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("no timestamp: {value}"))
}

#[test]
#[ignore = "ci: starts processes"]
fn every_interface_reports_the_same_conflicts_after_a_partition() {
    let mut cluster = TestCluster::start(3);
    isolate(&mut cluster, 3);
    // The key contains a slash, followed by the name of the route.
    let lost = put(&cluster, 3, "/kvs/lock/conflicts", "causal", "mine").expect("tentative");
    let version =
        request(&cluster.node(1).http, "PUT", "/kvs/lock/conflicts", &[("Deadline", "30s")], b"theirs");
    let version = version.header("etag").expect("a version").trim_matches('"').to_owned();
    let older = put(&cluster, 3, "/kvs/color", "causal", "red").expect("tentative");
    // Of two writes in the same millisecond, that of the node with the greater id counts as newer.
    std::thread::sleep(Duration::from_millis(5));
    let newer = put(&cluster, 1, "/kvs/color", "causal", "blue").expect("tentative");
    // An older write loses only to one that was resolved before it.
    wait_until_committed(&cluster, 1, "/kvs/color");
    for path in ["/conflicts/lock/conflicts", "/conflicts/color"] {
        let none = request(&cluster.node(3).http, "GET", path, &[("Consistency", "eventual")], b"");
        assert_eq!((none.status, &none.json()["conflicts"]), (200, &Value::Array(Vec::new())));
    }
    heal(&mut cluster);

    let response = conflicts_of(&cluster, "/conflicts/lock/conflicts");
    assert_eq!(response.header("content-type"), Some("application/json"));
    assert_eq!(response.header("consistency"), Some("linearizable"));
    assert_eq!((response.header("state"), response.header("etag")), (Some("committed"), None));
    assert!(response.header("session").is_some() && response.header("served-by").is_some());
    let document = response.json();
    assert_eq!(document["key"], "lock/conflicts");
    let conflict = &document["conflicts"][0];
    assert_eq!(
        (&conflict["write"], &conflict["operation"]),
        (&"SET \"mine\"".into(), &lost.into()),
        "{conflict}"
    );
    let by = &conflict["superseded_by"];
    assert_eq!(
        (&by["what"], &by["operation"], &by["at"]),
        (&"strong write".into(), &Value::Null, &version.into())
    );
    let taken = number(&conflict["taken"]);
    let decided = number(&conflict["decided"]);
    assert!(taken < decided && number(&by["at"]) < decided, "{conflict}");
    assert_eq!(conflict["taken_ms"], taken >> 16);
    assert_eq!(conflict["decided_ms"], decided >> 16);

    let by = &conflicts_of(&cluster, "/conflicts/color").json()["conflicts"][0];
    assert_eq!((&by["write"], &by["operation"]), (&"SET \"red\"".into(), &older.into()), "{by}");
    let by = &by["superseded_by"];
    assert_eq!((&by["what"], &by["operation"]), (&"newer write".into(), &newer.into()));

    // The Redis protocol and the command line return the same, at every level once it is there.
    let mut redis = Connection::open(&cluster.node(2).resp, None, TIMEOUT).expect("a reply");
    let reply = redis.call(&[b"CONFLICTS", b"lock/conflicts"], TIMEOUT).expect("a reply");
    let all = Superseded::read(&reply).unwrap_or_else(|| panic!("{reply:?}"));
    assert_eq!(serde_json::to_value(&all).expect("JSON"), document["conflicts"]);
    let output = cluster.quartet(&["conflicts", "--json", "lock/conflicts"]);
    expect_exit(&output, 0);
    assert_eq!(serde_json::from_str::<Value>(&stdout(&output)).expect("one object"), document);
    let output = cluster.quartet(&["conflicts", "lock/conflicts", "--consistency", "sequential", "--meta"]);
    expect_exit(&output, 0);
    let text = stdout(&output);
    assert!(
        text.starts_with("SET \"mine\"\n") && text.contains("by a concurrent strong write at 20"),
        "{text}"
    );
    assert!(stderr(&output).contains("\"level\":\"sequential\""), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn conflicts_are_read_at_the_requested_level_and_session() {
    let cluster = TestCluster::start(3);
    let at = &*cluster.node(2).http;
    let wrote = request(at, "PUT", "/kvs/k", &[], b"v");
    let token = wrote.header("session").expect("a token").to_owned();
    for level in ["linearizable", "sequential", "causal", "eventual"] {
        let headers = [("Consistency", level), ("Session", &*token)];
        let read = request(at, "GET", "/conflicts/k", &headers, b"");
        assert_eq!((read.status, read.header("consistency")), (200, Some(level)), "{}", read.text());
        assert_eq!(read.json(), serde_json::json!({ "key": "k", "conflicts": [] }));
    }
    let code = |path: &str| get(at, path).json()["code"].as_str().map(str::to_owned);
    assert_eq!(code("/conflicts/k?session=hello").as_deref(), Some("bad_session"));
    assert_eq!(code("/conflicts/k?consistency=strong").as_deref(), Some("level"));
    assert_eq!(code("/conflicts/k?ttl=5").as_deref(), Some("unknown_parameter"));
    assert_eq!(code("/conflicts/").as_deref(), Some("no_key"));
    assert_eq!(get(at, "/kvs/k/conflicts").status, 404, "that is a key");

    let output = cluster.quartet(&["conflicts", "k"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "");
    assert!(stderr(&output).contains("no superseded writes are recorded for \"k\""), "{}", stderr(&output));
    expect_exit(&cluster.quartet(&["conflicts", "k", "--consistency", "strong"]), 2);
    let output = cluster.quartet(&["conflicts"]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("--all [KEY]"), "{}", stderr(&output));
    let mut redis = Connection::open(&cluster.node(1).resp, None, TIMEOUT).expect("a reply");
    let reply = redis.call(&[b"CONFLICTS@causal", b"k"], TIMEOUT).expect("a reply");
    assert_eq!(reply, Reply::Array(Vec::new()));
}

#[test]
#[ignore = "ci: starts processes"]
fn whole_records_outlive_the_log_and_a_crash_and_are_listed_once() {
    let mut cluster = TestCluster::start(3);
    isolate(&mut cluster, 3);
    let mut lone = Socket::connect(&cluster.node(3).resp);
    let mut majority = Socket::connect(&cluster.node(1).resp);
    let long = "v".repeat(1_000);
    lone.ok(&format!(r#"SET@causal "{{t}} \xff" "\x00{long}""#));
    majority.ok(r#"SET "{t} \xff" theirs"#);
    for socket in [&mut lone, &mut majority] {
        socket.ok("SELECT 3");
    }
    assert_eq!(
        [lone.call("HSET@causal cart f mine"), majority.call("HSET cart f theirs")],
        [Reply::Int(1), Reply::Int(1)]
    );
    until("the writes count as memory", || lone.info("unresolved_bytes") > 1_000);
    heal(&mut cluster);
    for node in 1..=3 {
        let mut socket = Socket::connect(&cluster.node(node).resp);
        until("the node has both records", || socket.info("conflict_records_written_lost") == 2);
    }

    // After these snapshots, no replay produces the first record again.
    let located: Value =
        serde_json::from_str(&stdout(&cluster.quartet(&["where", "--json", "t"]))).expect("JSON");
    let shard = located["shard"].as_u64().expect("a shard") as usize;
    let replica =
        |node: u64| cluster.view(node).expect("a status").shards.remove(shard).local.expect("a replica");
    let resolved = replica(1).applied;
    majority.ok("SELECT 0");
    until("every node has a newer snapshot", || {
        majority.send_words(&["SET", "t", &"x".repeat(200_000)]);
        assert_eq!(majority.reply(), Reply::OK);
        (1..=3).all(|node| replica(node).snapshot >= resolved)
    });
    cluster.kill_all(&[1, 2, 3]);
    for node in 1..=3 {
        cluster.restart(node).expect("it starts");
    }
    cluster.wait_for_service();

    let listed = |cluster: &TestCluster, more: &[&str], code: i32| {
        let output = cluster.quartet(&[&["conflicts", "--all"], more].concat());
        expect_exit(&output, code);
        (stdout(&output), stderr(&output))
    };
    let (text, _) = listed(&cluster, &["--skip-routine"], 0);
    let mut commands: Vec<&str> = text.lines().filter(|line| !line.starts_with(' ')).collect();
    commands.sort_unstable();
    assert_eq!(commands, ["HSET cart f mine", &format!(r#"SET "{{t}} \xff" "\x00{long}""#)], "{text}");
    assert!(
        text.contains("mine\n  database    3\n") && text.contains("by a concurrent strong write"),
        "{text}"
    );
    let (json, _) = listed(&cluster, &["cart", "--db", "3", "--json"], 0);
    let record: Value = serde_json::from_str(&json).expect("one object");
    assert_eq!(
        (&record["superseded_by"]["what"], &record["commands"][0][3]["text"]),
        (&"strong write".into(), &"mine".into())
    );
    assert_eq!(listed(&cluster, &["cart", "--db", "0"], 0).0, "");
    let http = cluster.node(1).http.clone();
    assert!(
        metric(&http, "quartet_conflict_records_written_total{kind=\"lost\"}") < 1.0,
        "the replay added records"
    );

    Socket::connect(&cluster.node(1).resp).ok("ACL SETUSER ann on >secret ~cart +conflicts +quartet|status");
    let page =
        request(&http, "GET", "/admin/conflicts", &[("Authorization", &basic("ann:secret"))], b"").json();
    assert_eq!((&page["records"], &page["hidden"]), (&Value::Array(vec![record]), &1.into()));

    cluster.kill(2);
    let (partial, errors) = listed(&cluster, &["--skip-routine"], 5);
    assert!(partial == text && errors.contains("cannot read all records of node 2"), "{errors}");
}
