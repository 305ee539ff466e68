//! A reply tells for how long its command was executed, and what it waited for.

use super::locks::{commit_without_outcome, request};
use super::{A, B, CLIENT, with_one_leader_each};
use crate::cluster::Cluster;
use crate::cluster::lines::{script, transaction};
use proto::ids::{ConnectionId, NodeId};
use proto::peer::Message;
use proto::request::command::Request;
use proto::request::timing::{ExecutionClock, WaitCause};
use std::cell::Cell;
use worker::io::{Busy, Input};

/// Each execution takes one microsecond by this clock, so a reply counts its executions.
fn ticking_us() -> u64 {
    thread_local!(static NOW_US: Cell<u64> = const { Cell::new(0) });
    NOW_US.with(|now| now.replace(now.get() + 1))
}

fn timed() -> Cluster {
    let cluster = Cluster::new(3, 3);
    with_one_leader_each(
        cluster.configured(|it| it.execution_clock = ExecutionClock::new(ticking_us)).upgraded(),
    )
}

fn executions(cluster: &mut Cluster, body: Request) -> u32 {
    let sent = cluster.send_request(CLIENT, body);
    cluster.outcome_of(CLIENT, sent, "a reply").execution().us
}

fn cause(cluster: &mut Cluster, at: usize, sent: u64) -> WaitCause {
    cluster.outcome_of(at, sent, "a reply");
    cluster.achieved.waited_for
}

#[test]
fn every_path_reports_its_executions_to_the_node_of_the_client() {
    let mut cluster = timed();
    let cases = [
        (request("SET a 1"), 1),
        (request("GET a"), 1),
        (request("GET c"), 1),
        (request("GET@sequential a"), 1),
        (request("MGET a b c"), 3),
        (request("KEYS *"), 3),
        // The leader runs it, and then applies its writes.
        (Request::new(script("a", "INCR a")), 2),
        (transaction(vec![], &["INCR a", "INCR b", "INCR {b}2"]), 3),
        (Request::new(script("b c", "INCR b;INCR c")), 1),
        (request("SET@eventual a 5"), 1),
        (request("GET@causal a"), 1),
    ];
    for (body, expected) in cases {
        let shown = format!("{:?}", body.command);
        assert_eq!(executions(&mut cluster, body), expected, "{shown}");
    }
}

#[test]
fn a_follower_that_replies_in_place_of_its_leader_reports_its_own_execution() {
    let mut cluster = timed();
    cluster.lost = Some(Box::new(|message| matches!(message, Message::WriteReply { .. })));
    let sent = cluster.send(B, "SET a 1");
    assert_eq!(cluster.outcome_of(B, sent, "a reply").execution().us, 1);
}

#[test]
fn a_strong_request_waits_for_its_quorum_unless_a_worker_is_busy() {
    let mut cluster = timed();
    cluster.delay_ms = 20;
    for line in ["SET a 1", "GET a", "MGET a b"] {
        let sent = cluster.send(CLIENT, line);
        assert_eq!(cause(&mut cluster, CLIENT, sent), WaitCause::Quorum, "{line}");
        let sent = cluster.send(CLIENT, line);
        cluster.pass(5);
        cluster.inputs.push_back((CLIENT, Input::Busy(Busy::Peer(NodeId(A as u64 + 1)))));
        assert_eq!(cause(&mut cluster, CLIENT, sent), WaitCause::Worker, "{line}");
        cluster.pass(200);
    }
}

#[test]
fn requests_for_a_locked_key_wait_for_the_lock() {
    for line in ["GET a", "APPEND a x"] {
        let mut cluster = timed();
        commit_without_outcome(&mut cluster);
        let sent = cluster.send_by(B, ConnectionId(7), request(line));
        cluster.pass(400);
        cluster.lost = None;
        assert_eq!(cause(&mut cluster, B, sent), WaitCause::Lock, "{line}");
    }
}

#[test]
fn a_strong_write_waits_for_the_unresolved_writes_of_its_session() {
    let mut cluster = timed();
    cluster.cut = Some(CLIENT);
    cluster.call(CLIENT, "SET@causal a 1");
    let sent = cluster.send(CLIENT, "SET b 2");
    assert_eq!(cause(&mut cluster, CLIENT, sent), WaitCause::Session);
}
