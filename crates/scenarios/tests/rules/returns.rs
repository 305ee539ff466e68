//! The rules of returned requests.

use super::locks::{commit_without_outcome, request};
use super::{A, B, CLIENT, each_leads_its_shard, in_the_end, is_outcome, reply_of, story};
use crate::cluster::lines::{script, transaction};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::ids::ConnectionId;
use proto::log::entry::EntryAction;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::limits::MAX_WRITE_CHANNEL_WINDOW;

/// Appends to `a`, and needs the sequencer.
fn leaving_script() -> Request {
    Request::new(script("a", "APPEND a 1;INCR c"))
}

fn send_all<const N: usize>(cluster: &mut Cluster, requests: [Request; N]) -> [u64; N] {
    requests.map(|body| cluster.send_request(CLIENT, body))
}

fn replies<const N: usize>(cluster: &mut Cluster, requests: [u64; N]) -> [Option<Reply>; N] {
    requests.map(|request| reply_of(cluster, CLIENT, request))
}

#[test]
fn no_write_passes_a_returned_one() {
    story(Planted::SeriesStaysOpen, |cluster| {
        let sent = send_all(
            cluster,
            [leaving_script(), request("APPEND a 2"), request("GET a"), request("APPEND a 3")],
        );
        replies(cluster, sent) == [Reply::Int(1), Reply::Int(2), text("12"), Reply::Int(3)].map(Some)
    });
}

#[test]
fn nor_does_it_at_a_new_leader() {
    story(Planted::NewLeaderForgetsReturns, |cluster| {
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::ForwardWrite { forward, .. } if matches!(forward.action, EntryAction::Apply(_))),
        ));
        send_all(cluster, [leaving_script(), request("APPEND a 2")]);
        cluster.pass(30);
        cluster.kill(A);
        cluster.lost = None;
        in_the_end(cluster, "GET a") == text("12")
    });
}

#[test]
fn a_read_is_repeated_with_the_write_before_it() {
    story(Planted::ReadPassesReturnedWrite, |cluster| {
        let sent = send_all(cluster, [leaving_script(), request("GET a")]);
        replies(cluster, sent)[1] == Some(text("1"))
    });
}

#[test]
fn a_script_that_leaves_its_shard_keeps_its_place_unless_the_order_is_by_slot() {
    let by_name = || Request::new(script("a", "GET {a}name;INCR ?"));
    let run = |has_stayed: bool, is_ordered_by_slot: bool| {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        let in_shard = |is_home: bool| {
            let mut numbers = (1..).map(|number: u32| number.to_string());
            numbers.find(|key| (cluster.group_of(key) == cluster.group_of("a")) == is_home).expect("a key")
        };
        let near = in_shard(true);
        let far = in_shard(false);
        let name = |key: &str, cluster: &mut Cluster| {
            cluster.call(CLIENT, &format!("SET {{a}}name {}", key.parse::<u32>().unwrap() - 1))
        };
        if has_stayed {
            name(&near, &mut cluster);
            let sent = send_all(&mut cluster, [by_name()]);
            assert_eq!(replies(&mut cluster, sent), [Some(Reply::Int(1))]);
        }
        name(&far, &mut cluster);
        let pipeline = [by_name(), request(&format!("GET {far}"))];
        let sent = send_all(&mut cluster, pipeline.map(|body| Request { is_ordered_by_slot, ..body }));
        replies(&mut cluster, sent)
    };
    let in_order = [Some(Reply::Int(1)), Some(text("1"))];
    assert_eq!(run(false, false), in_order);
    assert_eq!(run(true, false), in_order);
    assert_eq!(run(true, true), [Some(Reply::Int(1)), Some(Reply::Nil)]);
}

#[test]
fn an_old_lock_delays_other_keys_for_a_tenth_of_a_second_at_most() {
    for blocked in
        [request("APPEND a x"), request("APPEND@eventual a x"), Request::new(script("a", "APPEND a x"))]
    {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        commit_without_outcome(&mut cluster);
        let locked = cluster.send_by(A, ConnectionId(7), blocked);
        cluster.pass(5);
        let other = cluster.send_by(B, ConnectionId(2), request("INCR {a}other"));
        cluster.pass(95);
        assert!(cluster.answers.contains_key(&(B, other)));
        cluster.pass(500);
        cluster.lost = None;
        assert!(reply_of(&mut cluster, A, locked).is_some());
        assert_eq!(in_the_end(&mut cluster, "GET a"), text("1x"));
    }
}

#[test]
fn a_write_behind_a_lock_that_stays_fails_in_time_for_the_next_one() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    commit_without_outcome(&mut cluster);
    let [locked, next] = send_all(&mut cluster, [request("INCR a"), request("INCR {a}other")]);
    let outcome = cluster.outcome_of(CLIENT, locked, "the write");
    std::assert_matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::NoQuorum, "{outcome:?}");
    assert_eq!(reply_of(&mut cluster, CLIENT, next), Some(Reply::Int(1)));
}

#[test]
fn a_write_with_a_ladder_steps_down_behind_such_a_lock_but_not_early() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    commit_without_outcome(&mut cluster);
    let write =
        cluster.send_by(CLIENT, ConnectionId(7), request("WITH a linearizable;500ms,causal DO SET a 2"));
    cluster.pass(480);
    assert!(cluster.answers.is_empty());
    cluster.pass(100);
    assert_eq!(cluster.achieved_by[&(CLIENT, write)].level, Level::Causal);
}

#[test]
fn a_returned_pop_is_repeated_unless_its_client_has_gone() {
    for has_gone in [false, true] {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        cluster.lost = Some(Box::new(is_outcome));
        let push = cluster.send_request(CLIENT, transaction(vec![], &["RPUSH a job", "SET c 1"]));
        cluster.reply_to(CLIENT, push);
        let pop = cluster.send(CLIENT, "BLPOP a 0");
        cluster.pass(200);
        if has_gone {
            cluster
                .inputs
                .push_back((CLIENT, worker::io::Input::StopWaiting { connection: ConnectionId(1) }));
        }
        cluster.lost = None;
        assert_eq!(cluster.reply_to(CLIENT, pop) == Reply::NilArray, has_gone);
        assert_eq!(in_the_end(&mut cluster, "LLEN a"), Reply::Int(has_gone.into()));
    }
}

#[test]
fn slow_batches_that_follow_each_other_leave_the_writers_a_turn() {
    writer_gets_a_turn(CLIENT, "a");
    // The writer, the leader and the sequencer are one node.
    writer_gets_a_turn(B, "b");
}

fn writer_gets_a_turn(at: usize, key: &str) {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.delay_ms = 40;
    cluster.pass(2_000);
    let votes = std::rc::Rc::new(std::cell::Cell::new(0));
    let counted = votes.clone();
    cluster.lost = Some(Box::new(move |message| {
        counted.set(
            counted.get()
                + u32::from(matches!(message, Message::Batch { message: BatchMessage::Vote { .. }, .. })),
        );
        false
    }));
    let mut write = None;
    for round in 0..2_500 {
        if round % 20 == 0 {
            cluster.send_by(
                B,
                ConnectionId(100 + round),
                transaction(vec![], &[&format!("INCR {key}"), "INCR c"]),
            );
        }
        if round == 500 {
            write = Some(cluster.send(at, &format!("INCR {key}")));
        }
        cluster.round();
    }
    assert!(votes.get() > 8, "the batches did not keep the key locked");
    assert!(reply_of(&mut cluster, at, write.expect("it was sent")).is_some());
}

#[test]
fn a_full_write_channel_delays_requests_and_fails_none() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.is_measured = true;
    let count = MAX_WRITE_CHANNEL_WINDOW as u64 + 100;
    let sent: Vec<u64> =
        (0..count).map(|at| cluster.send_by(CLIENT, ConnectionId(at % 7), request("INCR a"))).collect();
    assert!(sent.into_iter().all(|request| reply_of(&mut cluster, CLIENT, request).is_some()));
    cluster.is_measured = false;
    assert_eq!(cluster.call(CLIENT, "GET a"), text(&count.to_string()));
}
