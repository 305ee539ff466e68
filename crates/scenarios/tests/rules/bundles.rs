//! The rules of MGET and EXISTS while their legs travel in bundles.

use super::batches::{BOTH, is_read_of_a, shows_newer_version};
use super::{A, B, CLIENT, each_leads_its_shard, group, is_news, is_outcome, send_losing, story};
use crate::cluster::lines::{transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use instruments::marks::{self, Mark};
use node::WholeNode;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::peer::frame::Frame;
use proto::request::command::Request;
use proto::request::outcome::{Achieved, Outcome};
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use worker::io::Input;
use worker::limits::MAX_BUNDLE_BYTES;

/// They cover all of twelve shards.
const KEYS: &str = "a b c d e f g k d0 d3 c0 b9 b8 c1 d2 d1 a";

fn parse(line: &str) -> Request {
    proto::commands::parse_request(&words(line)).expect(line).request
}

fn both(value: &str) -> Reply {
    Reply::Array(vec![text(value); 2])
}

/// How often a mark was reached since the last call.
fn count(mark: Mark) -> u64 {
    marks::take().0[mark as usize]
}

/// Gives the leaders their leases, and node `B` the times of the shards.
fn warm_up(cluster: &mut Cluster) {
    cluster.call(B, &format!("EXISTS {KEYS}"));
    marks::take();
}

fn warm_cluster() -> Cluster {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    warm_up(&mut cluster);
    cluster
}

/// Counts such messages between nodes from now on.
fn counter(cluster: &mut Cluster, is_such: fn(&Message) -> bool) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let counted = count.clone();
    cluster.tampers = Some(Box::new(move |_, it| counted.set(counted.get() + usize::from(is_such(it)))));
    count
}

fn is_single_read(message: &Message) -> bool {
    matches!(message, Message::ForwardRead { .. })
}

/// Sends a read from `B`, and holds back the frame with its leg for the shard of `a`.
fn send_delayed(cluster: &mut Cluster, line: &str) -> (u64, (usize, Input)) {
    let request = cluster.send(B, line);
    cluster.round();
    let has_read = |(_, input): &(usize, Input)| match input {
        Input::Frame { bytes, .. } => {
            Frame::decode(bytes).is_ok_and(|it| it.messages.iter().any(is_read_of_a))
        }
        _ => false,
    };
    let frame = cluster.inputs.iter().position(has_read).and_then(|at| cluster.inputs.remove(at));
    (request, frame.expect("the read is sent at once"))
}

/// Twelve shards on three nodes, with some of `KEYS`.
fn filled(mut cluster: Cluster) -> Cluster {
    for at in 0..3 {
        cluster.start(at);
    }
    let mut cluster = cluster.upgraded();
    for line in ["MSET a 1 c 3 d 4 g 7 d0 8 d3 9 c0 10", "RPUSH e x", "DEL d", "SET k 11"] {
        cluster.call(CLIENT, line);
    }
    cluster.pass(1_000);
    warm_up(&mut cluster);
    cluster
}

/// Everything that a read on a new connection yields. One that wants a token is not bundled.
fn effects(cluster: &mut Cluster, line: &str, wants_token: bool) -> (Outcome, Achieved, Reply, [u64; 2]) {
    let lookups = |it: &Cluster| WholeNode(it.workers().take(1).collect()).info_stats(it.now).lookups;
    let connection = ConnectionId(100 + cluster.next_request);
    let before = lookups(cluster);
    let request = cluster.send_by(B, connection, Request { wants_token, ..parse(line) });
    let outcome = cluster.outcome_of(B, request, line);
    let achieved = Achieved { token: None, ..cluster.achieved.clone() };
    let after = lookups(cluster);
    let token = cluster.send_by(B, connection, parse("SESSION TOKEN"));
    (outcome, achieved, cluster.reply_to(B, token), [after.hits - before.hits, after.misses - before.misses])
}

#[test]
fn each_worker_gets_one_bundle_and_the_result_is_that_of_the_general_path() {
    for workers in [1, 2] {
        let mut cluster = Cluster::stopped(3, 12);
        if workers == 2 {
            cluster.configure = |config| config.cores = 2;
        }
        let mut cluster = filled(cluster);
        for line in ["MGET", "EXISTS"].map(|name| format!("{name} {KEYS}")) {
            let sent = counter(&mut cluster, |it| is_single_read(it) || matches!(it, Message::ReadBundle(_)));
            let bundled = effects(&mut cluster, &line, false);
            assert_eq!((sent.take(), count(Mark::BundledReadCompletes)), (2 * workers, 1));
            assert_eq!(bundled, effects(&mut cluster, &line, true));
            assert!(sent.get() > 2 * workers);
        }
    }
}

#[test]
fn a_leg_without_a_lease_waits_at_its_leader_and_is_not_sent_again() {
    let mut cluster = filled(Cluster::stopped(3, 12));
    for line in ["MGET", "EXISTS"].map(|name| format!("{name} {KEYS}")) {
        cluster.pass(1_000);
        cluster.call(B, "MGET a c d0 c0");
        let resent = counter(&mut cluster, is_single_read);
        marks::take();
        let unbundled = effects(&mut cluster, &line, false);
        assert_eq!((resent.get(), count(Mark::ReadUnbundled)), (0, 1));
        assert_eq!(unbundled, effects(&mut cluster, &line, true));
    }
}

#[test]
fn a_leg_for_another_worker_is_passed_on() {
    let mut cluster = Cluster::stopped(3, 12);
    cluster.configure = |config| config.cores = 2;
    let mut cluster = filled(cluster);
    let line = format!("MGET {KEYS}");
    let expected = cluster.call(B, &line);
    // The second bundle for a node gets the legs of the first.
    let mut moved = None;
    cluster.tampers = Some(Box::new(move |to, message| match (message, &mut moved) {
        (Message::ReadBundle(bundle), moved @ None) if to == A => *moved = Some(bundle.legs.split_off(0)),
        (Message::ReadBundle(bundle), Some(legs)) if to == A => bundle.legs.append(legs),
        (message, _) => assert!(!is_single_read(message)),
    }));
    assert_eq!((cluster.call(B, &line), count(Mark::ReadUnbundled)), (expected, 1));
}

#[test]
fn a_transaction_between_two_bundles_is_seen_whole() {
    for (line, whole) in [("MGET c a", both("1")), ("EXISTS c a", Reply::Int(2))] {
        story(Planted::MgetLooksOnce, |cluster| {
            warm_up(cluster);
            let (read, frame) = send_delayed(cluster, line);
            send_losing(cluster, transaction(vec![], &BOTH), |_| false, 50);
            cluster.inputs.push_back(frame);
            let reply = cluster.reply_to(B, read);
            assert_eq!(count(Mark::BundleLegWaits), 0);
            reply == whole
        });
    }
}

#[test]
fn a_locked_key_waits_for_the_outcome_of_an_acknowledged_transaction() {
    let mut cluster = warm_cluster();
    cluster.lost = Some(Box::new(is_outcome));
    let write = cluster.send_request(CLIENT, transaction(vec![], &BOTH));
    cluster.reply_to(CLIENT, write);
    let read = cluster.send(B, "MGET c a");
    cluster.pass(20);
    cluster.lost = None;
    assert_eq!((cluster.reply_to(B, read), count(Mark::BundleLegWaits)), (both("1"), 2));
}

#[test]
fn keys_that_expire_together_are_read_together_whatever_the_clocks_show() {
    for lag_ms in [0, 400] {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        let write = cluster.send_request(B, transaction(vec![], &["SET a 1 PX 500", "SET c 1 PX 500"]));
        cluster.reply_to(B, write);
        cluster.pass(200);
        warm_up(&mut cluster);
        cluster.lost = Some(Box::new(|message| is_news(message, A, CLIENT)));
        cluster.ahead_ms[A] = 400;
        cluster.ahead_ms[CLIENT] = -lag_ms;
        assert_eq!(cluster.call(B, "GET a"), Reply::Nil);
        assert_eq!(cluster.call(B, "MGET a c"), Reply::Array(vec![Reply::Nil; 2]));
    }
}

#[test]
fn a_pipeline_keeps_its_order() {
    let mut cluster = warm_cluster();
    let (first, frame) = send_delayed(&mut cluster, "GET a");
    let second = cluster.send(B, "EXISTS a c");
    cluster.pass(10);
    cluster.call(CLIENT, "SET a 1");
    cluster.inputs.push_back(frame);
    assert_eq!([first, second].map(|read| cluster.reply_to(B, read)), [text("1"), Reply::Int(1)]);

    let (before, frame) = send_delayed(&mut cluster, "EXISTS a c");
    cluster.send(B, "DEL a");
    cluster.pass(20);
    cluster.inputs.push_back(frame);
    assert_eq!(cluster.reply_to(B, before), Reply::Int(1));

    cluster.pass(20);
    cluster.send(B, "SET c 1");
    assert_eq!(cluster.call(B, "EXISTS a c"), Reply::Int(1));
}

#[test]
fn a_read_is_not_older_than_one_before_it_that_went_to_the_sequencer() {
    let mut cluster = warm_cluster();
    let mut newest = Timestamp::ZERO;
    cluster.tampers = Some(Box::new(move |_, message| shows_newer_version(message, &mut newest)));
    let first = cluster.send(B, "EXISTS b c");
    let (second, frame) = send_delayed(&mut cluster, "EXISTS b a");
    cluster.send_by(B, ConnectionId(2), parse("SET b 1"));
    assert_eq!((cluster.reply_to(B, first), count(Mark::ReadThroughSequencer)), (Reply::Int(1), 1));
    cluster.tampers = None;
    cluster.inputs.push_back(frame);
    assert_eq!(cluster.reply_to(B, second), Reply::Int(1));
}

#[test]
fn a_read_follows_the_weak_writes_of_its_session_and_of_its_node() {
    for (connection, write) in [(1, "SET@causal a 1"), (2, "SET@eventual a 1")] {
        let mut cluster = warm_cluster();
        let write = cluster.send_by(B, ConnectionId(connection), parse(write));
        cluster.reply_to(B, write);
        assert_eq!(cluster.call(B, "EXISTS a c"), Reply::Int(1));
    }
}

#[test]
fn a_large_value_has_its_own_reply() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let large = "x".repeat(MAX_BUNDLE_BYTES + 1);
    cluster.call(A, &format!("SET a {large}"));
    warm_up(&mut cluster);
    let replies = counter(&mut cluster, |it| matches!(it, Message::ReadReply { .. }));
    assert!(cluster.call(B, "MGET c a") == Reply::Array(vec![Reply::Nil, text(&large)]));
    assert_eq!((replies.get(), count(Mark::BundleLegWaits)), (1, 0));
}

#[test]
fn no_fault_delays_a_bundled_read_longer_than_another() {
    let faults: [fn(&mut Cluster); 4] = [
        |_| {},
        |cluster| cluster.kill(A),
        |cluster| cluster.inputs.push_back((A, Input::Stop)),
        |cluster| cluster.cut = Some(B),
    ];
    for (nth, fault) in faults.into_iter().enumerate() {
        let [bundled, general] = [false, true].map(|wants_token| {
            let mut cluster = warm_cluster();
            cluster.lost = Some(Box::new(is_read_of_a));
            let read = cluster.send_request(B, Request { wants_token, ..parse("MGET a c") });
            cluster.pass(10);
            cluster.lost = None;
            fault(&mut cluster);
            (matches!(cluster.outcome_of(B, read, "a reply"), Outcome::Done { .. }), cluster.now.wall_ms)
        });
        assert_eq!(bundled, general, "fault {nth}");
    }
}

#[test]
fn an_invalid_bundle_or_reply_counts_as_lost() {
    for damage in 0..3 {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        cluster.call(B, "MSET a 1 c 1");
        warm_up(&mut cluster);
        cluster.tampers = Some(Box::new(move |_, message| match (message, damage) {
            (Message::ReadBundle(it), 0) if it.legs[0].group == group(A) => it.legs[0].keys[0] = "b".into(),
            (Message::BundleReply(it), 1) => it.values.clear(),
            (Message::BundleReply(it), 2) => it.legs[0].count = u32::MAX,
            _ => {}
        }));
        assert_eq!((cluster.call(B, "MGET a c"), count(Mark::ReadUnbundled)), (both("1"), 1));
    }
}
