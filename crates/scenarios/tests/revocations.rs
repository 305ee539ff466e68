//! A change of users that reaches a node late.

use crate::cluster::{Cluster, text};
use metadata::state::Change;
use metadata::users::{Rules, UserChange};
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::peer::Message;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

/// It leads neither the metadata group nor the only shard.
const LATE: usize = 2;

fn revision_at(cluster: &Cluster, at: usize) -> u64 {
    cluster.cores[at].as_ref().expect("it runs").metadata().users.revision
}

/// Sets or deletes a user, and waits until the first node has the change.
fn change_user(cluster: &mut Cluster, name: &str, rule: Option<&str>) {
    let revision = revision_at(cluster, 0);
    let users = [(name.to_owned(), rule.map(|rule| Rules(vec![rule.to_owned()])))].into();
    let change = Change::Users(UserChange { revision, id: revision, users });
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.until("the change", |cluster| revision_at(cluster, 0) > revision);
}

fn with_user() -> Cluster {
    let mut cluster = Cluster::new(3, 1).upgraded();
    change_user(&mut cluster, "ann", Some("on"));
    cluster.pass(500);
    cluster
}

/// Sends writes that are in flight, on the short path and queued behind a read.
fn send_writes(cluster: &mut Cluster) -> Vec<u64> {
    let lines = [
        (1, "SET a 1"),
        (2, "MSET b 1 c 1"),
        (3, "GET d"),
        (3, "SET d 1"),
        (4, "EVAL redis.call('set','e',1) 0"),
    ];
    let mut writes = Vec::new();
    for (connection, line) in lines {
        let words: Vec<_> = line.split(' ').map(bytes::Bytes::from).collect();
        let body = proto::commands::parse_request(&words).expect("a data command").request;
        let request = cluster.send_by(LATE, ConnectionId(connection), body);
        writes.extend((!line.starts_with("GET")).then_some(request));
    }
    writes
}

fn are_done(cluster: &mut Cluster, writes: Vec<u64>) -> Vec<bool> {
    let is_done = |write| matches!(cluster.outcome_of(LATE, write, "a write"), Outcome::Done { .. });
    writes.into_iter().map(is_done).collect()
}

/// Loses what would bring the metadata to any node.
fn hold_back_metadata(cluster: &mut Cluster) {
    let is_metadata = |message: &Message| {
        matches!(message, Message::Consensus { group: GroupId::METADATA, .. } | Message::MetadataCopy { .. })
    };
    cluster.lost = Some(Box::new(is_metadata));
}

#[test]
fn a_node_that_has_missed_a_revocation_commits_none_of_its_pending_writes() {
    // The leader hears of the writes before the node has the change, or after it.
    for delay_ms in [0, 200] {
        let mut cluster = with_user();
        cluster.cut = Some(LATE);
        cluster.pass(1_500);
        change_user(&mut cluster, "ann", None);
        let outdated =
            |cluster: &Cluster| cluster.cores[0].as_ref().unwrap().status(cluster.now).outdated_users_on;
        assert_eq!(outdated(&cluster), [LATE as u64 + 1]);
        let writes = send_writes(&mut cluster);
        cluster.pass(10);
        hold_back_metadata(&mut cluster);
        cluster.cut = None;
        cluster.pass(delay_ms);
        assert!(revision_at(&cluster, LATE) < revision_at(&cluster, 0));
        cluster.lost = None;

        assert_eq!(are_done(&mut cluster, writes), [false; 4], "{delay_ms}");
        assert_eq!(cluster.call(LATE, "SET later 1"), Reply::OK);
        assert_eq!(cluster.call(0, "EXISTS a b c d e later"), Reply::Int(1));
        assert_eq!(outdated(&cluster), []);
    }
}

#[test]
fn a_new_user_fails_no_write_of_a_node_that_was_cut_off() {
    let mut cluster = with_user();
    cluster.cut = Some(LATE);
    cluster.pass(1_500);
    change_user(&mut cluster, "bob", Some("on"));
    let writes = send_writes(&mut cluster);
    cluster.cut = None;
    assert_eq!(are_done(&mut cluster, writes), [true; 4]);
}

#[test]
fn a_revocation_fails_no_write_of_a_connected_node() {
    let mut cluster = with_user();
    cluster.delay_ms = 150;
    cluster.pass(3_000);
    change_user(&mut cluster, "ann", None);
    assert!(revision_at(&cluster, LATE) < revision_at(&cluster, 0));
    let writes = send_writes(&mut cluster);
    assert_eq!(are_done(&mut cluster, writes), [true; 4]);
    assert_eq!(cluster.call(0, "GET d"), text("1"));
}

#[test]
fn a_connected_node_does_not_wait_for_a_revocation() {
    let mut cluster = with_user();
    // Only the first two nodes get the change.
    cluster.cut = Some(LATE);
    change_user(&mut cluster, "ann", None);
    cluster.cut = None;
    hold_back_metadata(&mut cluster);
    assert_eq!(cluster.call(LATE, "SET k 1"), Reply::OK);
    assert!(revision_at(&cluster, LATE) < revision_at(&cluster, 0));
}

#[test]
fn a_node_that_has_missed_a_revocation_changes_no_members() {
    let mut cluster = with_user();
    cluster.cut = Some(LATE);
    cluster.pass(1_500);
    change_user(&mut cluster, "ann", None);
    hold_back_metadata(&mut cluster);
    cluster.cut = None;
    let zones_after_change = |cluster: &mut Cluster| {
        let change = Change::Zone { node: NodeId(1), zone: "east".to_owned() };
        cluster.inputs.push_back((LATE, Input::Change { change }));
        cluster.pass(10);
        cluster.lost = None;
        cluster.pass(3_000);
        cluster.cores[0].as_ref().unwrap().metadata().membership.zones.len()
    };
    assert_eq!(zones_after_change(&mut cluster), 0);
    assert_eq!(zones_after_change(&mut cluster), 1);
}

#[test]
fn a_pop_that_blocked_before_a_missed_revocation_takes_nothing() {
    let mut cluster = with_user();
    let pop = cluster.send(LATE, "BLPOP jobs 3");
    cluster.pass(100);
    cluster.cut = Some(LATE);
    cluster.pass(1_500);
    change_user(&mut cluster, "ann", None);
    assert_eq!(cluster.call(0, "RPUSH jobs secret"), Reply::Int(1));
    hold_back_metadata(&mut cluster);
    cluster.cut = None;
    cluster.pass(200);
    assert_eq!(cluster.call(0, "LLEN jobs"), Reply::Int(1));
    // The frontend does this before the flush that follows the change.
    cluster.inputs.push_back((LATE, Input::StopWaiting { connection: ConnectionId(1) }));
    cluster.lost = None;
    let outcome = cluster.outcome_of(LATE, pop, "the pop");
    assert!(!matches!(outcome, Outcome::Done { reply: Reply::Array(_), .. }), "{outcome:?}");
    assert_eq!(cluster.call(0, "LLEN jobs"), Reply::Int(1));
}

#[test]
fn a_node_is_held_back_however_soon_after_the_revocation_it_returns() {
    // The leader may have had no tick since the node fell silent.
    for phase_ms in [0, 13, 29, 47] {
        let mut cluster = with_user();
        cluster.pass(phase_ms);
        cluster.cut = Some(LATE);
        change_user(&mut cluster, "ann", None);
        let is_silent = |cluster: &Cluster| {
            !cluster.cores[0].as_ref().unwrap().status(cluster.now).outdated_users_on.is_empty()
        };
        cluster.until("the node is silent", is_silent);
        hold_back_metadata(&mut cluster);
        cluster.cut = None;
        let writes = send_writes(&mut cluster);
        cluster.pass(200);
        cluster.lost = None;
        assert_eq!(are_done(&mut cluster, writes), [false; 4], "{phase_ms}");
    }
}
