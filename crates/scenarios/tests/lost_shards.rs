//! Shards without a quorum fail only the requests that need them.

use crate::cluster::Cluster;
use crate::cluster::lines::{transaction, words};
use proto::commands::parse;
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::peer::sequencer::HOME;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;

/// Five nodes, of which two were killed three seconds ago. Also returns a running node, and one key
/// of each healthy shard and of each lost one.
fn without_two_nodes(keeps_home: bool) -> (Cluster, usize, Vec<String>, Vec<String>) {
    let mut cluster = Cluster::new(5, 16).upgraded();
    let routing = cluster.cores[0].as_ref().expect("it runs").routing().clone();
    let is_home = |node: &NodeId| routing.replicas(HOME).contains(node);
    let killed: Vec<NodeId> =
        (1..=5).map(NodeId).filter(|node| is_home(node) != keeps_home).take(2).collect();
    for node in &killed {
        cluster.kill(node.0 as usize - 1);
    }
    cluster.pass(3_000);
    let key_in = |group: GroupId| {
        (0..).map(|number| format!("k{number}")).find(|key| cluster.group_of(key) == group).expect("a key")
    };
    let is_lost = |group: &GroupId| killed.iter().all(|node| routing.replicas(*group).contains(node));
    let (lost, healthy): (Vec<_>, Vec<_>) = (1..=16).map(GroupId).partition(is_lost);
    let keys = |groups: Vec<GroupId>| groups.into_iter().map(key_in).collect();
    let healthy = keys(healthy);
    let lost = keys(lost);
    let at = cluster.cores.iter().position(Option::is_some).expect("three nodes run");
    (cluster, at, healthy, lost)
}

fn request(line: &str) -> Request {
    Request::new(parse(&words(line)).expect(line))
}

#[test]
fn transactions_on_lost_shards_delay_no_bystander() {
    let (mut cluster, at, healthy, lost) = without_two_nodes(true);
    assert!(lost.len() > 2);
    let [a, b, hot, ..] = &healthy[1..] else { panic!("too few healthy shards") };
    let mut doomed = Vec::new();
    for (key, connection) in lost.iter().zip(10..) {
        let body = transaction(vec![], &[&format!("INCR {key}"), &format!("INCR {hot}")]);
        doomed.push(cluster.send_by(at, ConnectionId(connection), body));
        for line in [format!("MSET {a} 1 {b} 1"), format!("INCR {hot}"), format!("SET {{{hot}}}cold 1")] {
            let sent = cluster.send_request(at, request(&line));
            cluster.pass(50);
            std::assert_matches!(cluster.answers.remove(&(at, sent)), Some(Outcome::Done { .. }), "{line}");
        }
    }
    for request in doomed {
        let outcome = cluster.outcome_of(at, request, "a transaction");
        std::assert_matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::NoQuorum, "{outcome:?}");
    }
}

#[test]
fn an_ordered_pipeline_does_not_need_the_home_shard() {
    let (mut cluster, at, healthy, _) = without_two_nodes(false);
    let set = |key: &String| request(&format!("SET {key} 1"));
    let sent: Vec<u64> = healthy.iter().take(8).map(|key| cluster.send_request(at, set(key))).collect();
    assert_eq!(sent.len(), 8);
    for request in sent {
        cluster.reply_to(at, request);
    }
}

#[test]
fn a_pipeline_loses_only_its_requests_for_lost_shards_and_waits_for_them_once() {
    for (keeps_home, command) in [(true, "INCR"), (false, "INCR"), (true, "GET")] {
        let (mut cluster, at, healthy, lost) = without_two_nodes(keeps_home);
        let keys =
            lost.iter().cycle().zip(healthy.iter().cycle()).flat_map(|(lost, healthy)| [lost, healthy]);
        let sent: Vec<u64> =
            keys.take(40).map(|key| cluster.send_request(at, request(&format!("{command} {key}")))).collect();
        cluster.pass(7_000);
        for (nth, request) in sent.into_iter().enumerate() {
            let outcome = cluster.answers.get(&(at, request));
            let has_succeeded = outcome.map(|it| matches!(it, Outcome::Done { .. }));
            assert_eq!(has_succeeded, Some(nth % 2 == 1), "{keeps_home} {command} {nth}: {outcome:?}");
        }
    }
}

#[test]
fn a_cross_shard_request_loses_no_time_behind_one_for_a_lost_shard() {
    let (mut cluster, at, healthy, lost) = without_two_nodes(true);
    let lines = [format!("SET {} 1", lost[0]), format!("MSET {} 1 {} 1", healthy[1], healthy[2])];
    let [_, second] = lines.map(|line| cluster.send_request(at, request(&line)));
    std::assert_matches!(cluster.outcome_of(at, second, "MSET"), Outcome::Done { .. });
}
