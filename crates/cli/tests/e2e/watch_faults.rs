//! Watchers at different nodes, while transactions and causal writes continue through a crash, a
//! partition, a join, a removal and a restart of all nodes.

use crate::support::harness::{expect_exit, stdout};
use crate::support::lines::Running;
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::until;
use quartet_client::blocking::Client;
use quartet_client::{Session, SetOptions};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Writes until it has the only reference to `rounds`. Failed writes do not matter.
fn write(client: &Client, rounds: &Arc<AtomicU64>) {
    for number in (0..).take_while(|_| Arc::strong_count(rounds) > 1) {
        // A session would wait for its causal writes at a failed node.
        let client = client.in_session(&Session::new()).with_deadline(Duration::from_secs(2));
        let value = format!("{number}");
        let key = format!("w/{}", number % 23);
        let pair = client.execute(&["MSET", "w/{a}", &value, "w/{b}", &value]);
        let other = client.execute(&[if number % 5 == 0 { "DEL" } else { "INCR@causal" }, &key]);
        rounds.fetch_add(u64::from(pair.is_ok() && other.is_ok()), Ordering::Relaxed);
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Reads a watch up to the last key. Returns its copy, and its changes since it was in sync.
fn follow(watch: &Running) -> (BTreeMap<String, Value>, Vec<Value>) {
    let mut copy = BTreeMap::new();
    let mut changes = Vec::new();
    while !copy.contains_key("w/last") {
        let event = watch.json();
        assert_ne!(event["event"], "reset");
        let Some(key) = event["key"].as_str() else { continue };
        match event.get("value") {
            Some(value) => copy.insert(key.to_owned(), value.clone()),
            None => copy.remove(key),
        };
        if let Some((_, number)) = event["id"].as_str().and_then(|id| id.split_once('-')) {
            if number.parse::<u64>().is_ok_and(|number| number as u32 == u32::MAX) {
                assert_eq!(copy.get("w/{a}"), copy.get("w/{b}"), "a transaction is cut at {event}");
            }
            changes.push(event);
        }
    }
    (copy, changes)
}

#[test]
#[ignore = "soak: a cluster under faults"]
fn all_watchers_get_the_same_changes_through_faults_and_membership_changes() {
    let cluster = ManualCluster::new();
    let first = cluster.address(0, 200);
    let start = |node: u16| {
        let own = if node == 0 { ["--shards", "8"] } else { ["--join", first.as_str()] };
        cluster.spawn(node, &[&own[..], &["--allow-faults", "--cores", "2"]].concat())
    };
    let join = |node: u16| {
        let process = start(node);
        cluster.until(0, "the new node", |status| status["nodes"][usize::from(node)]["state"] == "up");
        (node, process)
    };
    let mut nodes: BTreeMap<u16, Process> = (0..3).map(join).collect();
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    let watch =
        |node| Running::start(&cluster.address(node, 0), &["watch", "w/", "--initial", "--deadline", "30s"]);
    let early: Vec<Running> = (0..3).map(watch).collect();
    for watch in &early {
        assert_eq!([watch.json(), watch.json()][1]["event"], "synced");
    }

    let client = cluster.client(0..4);
    let rounds = Arc::new(AtomicU64::new(0));
    let writing = client.clone();
    let counted = rounds.clone();
    let writer = std::thread::spawn(move || write(&writing, &counted));
    let progress = || {
        let before = rounds.load(Ordering::Relaxed);
        until("writes continue", || rounds.load(Ordering::Relaxed) >= before + 40);
    };
    let command = |arguments: &[&str]| expect_exit(&cluster.quartet(0, arguments), 0);
    for node in 0..3 {
        nodes.remove(&node);
        progress();
        nodes.insert(node, start(node));
        cluster.until(node, "the restart", |status| has_voters(status, 3));
    }
    let late = watch(1);
    for node in ["1", "2", "3"] {
        command(&["fault", "isolate", node]);
        progress();
        command(&["fault", "heal"]);
    }
    nodes.extend([join(3)]);
    progress();
    command(&["leave", "2"]);
    progress();
    nodes.clear();
    nodes.extend([0, 2, 3].map(|node| (node, start(node))));
    progress();
    drop(rounds);
    writer.join().expect("the writer ends");
    command(&["wait", "--settled"]);
    client.set("w/last", "", &SetOptions::new()).expect("the write succeeds");

    let lines = stdout(&cluster.quartet(0, &["export"]));
    let lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let exported: BTreeMap<_, _> =
        lines.filter_map(|line| Some((line["key"].as_str()?.to_owned(), line["value"].clone()))).collect();
    let (copies, changes): (Vec<_>, Vec<_>) = early.iter().chain([&late]).map(follow).unzip();
    for copy in &copies {
        assert_eq!(*copy, exported);
    }
    assert!(changes[0] == changes[1] && changes[0] == changes[2] && changes[0].ends_with(&changes[3]));
    let ids: BTreeSet<_> = changes[0].iter().map(|change| change["id"].as_str()).collect();
    assert!(ids.len() == changes[0].len() && changes[3].len() > 100);
}
