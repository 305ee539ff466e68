//! The sequencer under contention, overload, limits and the loss of shards, and the order of
//! pipelines.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use proto::commands::parse_request;
use proto::ids::{ConnectionId, GroupId, ShardId};
use proto::peer::Message;
use proto::peer::sequencer::HOME;
use proto::request::command::{Command, Request};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use worker::limits::MAX_BATCH_REQUESTS;

fn request(line: &str) -> Request {
    parse_request(&words(line)).expect(line).request
}

fn number(reply: &Reply) -> i64 {
    match reply {
        Reply::Bulk(text) => std::str::from_utf8(text).expect("digits").parse().expect("a number"),
        Reply::Int(number) => *number,
        _ => 0,
    }
}

/// Drops the Raft messages of a shard, so that it has no quorum.
fn lose_quorum(cluster: &mut Cluster, lost: GroupId) {
    cluster.lost =
        Some(Box::new(move |message| matches!(message, Message::Consensus { group, .. } if *group == lost)));
}

/// Counts the sub-batches that are sent to other nodes.
fn count_sub_batches(cluster: &mut Cluster) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let counted = count.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let is_sub_batch = matches!(message, Message::Batch { message, .. } if message.sub_batch().is_some());
        counted.set(counted.get() + usize::from(is_sub_batch));
    }));
    count
}

#[test]
fn a_script_in_one_shard_joins_the_batches_only_while_they_use_its_key() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let key = ["a", "b", "c", "d"].into_iter().find(|key| cluster.group_of(key) != HOME).unwrap();
    let is_batched = |cluster: &mut Cluster, keys: &str| {
        let sequenced = Rc::new(Cell::new(false));
        let seen = sequenced.clone();
        cluster.tampers = Some(Box::new(move |_, message| {
            seen.set(seen.get() || matches!(message, Message::SequencerReplies { .. }));
        }));
        // At least two of the nodes are not the sequencer's.
        for at in 0..3 {
            let sent = cluster.send_request(at, Request::new(script(keys, "TIME")));
            assert!(!cluster.reply_to(at, sent).is_error());
        }
        sequenced.get()
    };
    assert!(!is_batched(&mut cluster, key));
    assert!(is_batched(&mut cluster, "a b c d") && is_batched(&mut cluster, "a b c d"));
    assert!(is_batched(&mut cluster, key));
    assert!(!is_batched(&mut cluster, "other"));

    lose_quorum(&mut cluster, HOME);
    cluster.pass(200);
    for at in 0..3 {
        cluster.send_by(at, ConnectionId(99), Request::new(script("a b c d", "TIME")));
    }
    assert!(!is_batched(&mut cluster, key));
}

#[test]
fn hundreds_of_clients_on_the_same_keys_share_batches_and_get_no_error() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.delay_ms = 10;
    let sub_batches = count_sub_batches(&mut cluster);
    let bodies = [
        transaction(vec![], &["INCR a", "INCR b", "INCR c"]),
        Request::new(script("a b", "GET a;SET a ?;INCR b;GET c;SET c ?")),
    ];
    let send = |id: usize| (id % 3, cluster.send_by(id % 3, ConnectionId(id as u64), bodies[id % 2].clone()));
    for (at, request) in (0..600).map(send).collect::<Vec<_>>() {
        cluster.reply_to(at, request);
    }
    assert_eq!(cluster.call(0, "MGET a b c"), Reply::Array(vec![text("600"); 3]));
    assert!(sub_batches.get() < 30, "{} sub-batches", sub_batches.get());
}

#[test]
fn overload_is_reported_as_such_and_applies_nothing() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.delay_ms = 5;
    let body = Request { deadline_ms: Some(200), ..transaction(vec![], &["INCR a", "INCR b"]) };
    let count = 10 * MAX_BATCH_REQUESTS;
    let sent: Vec<u64> =
        (0..count).map(|id| cluster.send_by(1, ConnectionId(id as u64), body.clone())).collect();
    let mut done = 0;
    for request in sent {
        match cluster.outcome_of(1, request, "EXEC") {
            Outcome::Done { .. } => done += 1,
            Outcome::Failed(failure) => {
                assert!(
                    failure.kind == ErrorKind::Retry && failure.message.starts_with("overloaded"),
                    "{failure:?}"
                );
            }
        }
    }
    assert!((1..count as i64).contains(&done), "{done}");
    assert_eq!(number(&cluster.call(0, "GET a")), done);
}

#[test]
fn a_shard_without_quorum_fails_only_the_requests_that_need_it() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let lost = cluster.group_of("a");
    assert_ne!(lost, ShardId(0).group());
    lose_quorum(&mut cluster, lost);
    let needs_it = [transaction(vec![], &["INCR a", "INCR c"]), Request::new(script("b c", "INCR c;INCR a"))];
    let failing = [0, 1].map(|id| cluster.send_by(1, ConnectionId(id as u64), needs_it[id].clone()));
    let plain = cluster.send_by(1, ConnectionId(5), request("INCR c"));
    let other = cluster.send_by(1, ConnectionId(6), transaction(vec![], &["INCR b", "INCR d"]));
    assert_eq!(cluster.reply_to(1, other), Reply::Array(vec![Reply::Int(1); 2]));
    assert_eq!(cluster.reply_to(1, plain), Reply::Int(1));
    for request in failing {
        let outcome = cluster.outcome_of(1, request, "a request for the lost shard");
        assert!(
            matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::NoQuorum),
            "{outcome:?}"
        );
    }
    let waiting = cluster.send_request(2, Request { deadline_ms: Some(10_000), ..needs_it[0].clone() });
    cluster.pass(1_000);
    cluster.lost = None;
    assert_eq!(cluster.reply_to(2, waiting), Reply::Array(vec![Reply::Int(1), Reply::Int(2)]));
}

#[test]
fn a_write_of_several_shards_steps_down_when_the_sequencer_cannot_execute_it() {
    for key in ["a", "b"] {
        let mut cluster = Cluster::new(3, 4).upgraded();
        let lost = cluster.group_of(key);
        lose_quorum(&mut cluster, lost);
        cluster.pass(1_000);
        let ladder =
            proto::request::level::Ladder::parse(b"linearizable;1500ms, eventual").expect("a ladder");
        let body = Request { ladder, deadline_ms: Some(5_000), ..request("MSET a 1 b 2 c 3") };
        let sent = cluster.send_request(1, body);
        let outcome = cluster.outcome_of(1, sent, "MSET");
        cluster.lost = None;
        cluster.pass(3_000);
        // A write that a node may have received keeps its step, and its outcome is then unknown.
        if key == "a" || !matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown) {
            std::assert_matches!(outcome, Outcome::Done { reply: Reply::OK, .. }, "{key}: {outcome:?}");
            assert_eq!(cluster.call(0, "MGET a b c"), Reply::Array(["1", "2", "3"].map(text).to_vec()));
        }
    }
}

#[test]
fn at_the_memory_limit_only_requests_that_grow_the_data_fail_and_wholly() {
    let mut cluster = Cluster::with_memory(3, 4, Some(100_000)).upgraded();
    for line in ["MSET c 1 d 1", "RPUSH {c}list 1", "SADD {c}set 1"] {
        cluster.call(0, line);
    }
    let value = "x".repeat(2_000);
    let mut keys = 0..;
    while matches!(
        cluster.outcome(0, &format!("SET k{} {value}", keys.next().expect("endless"))),
        Outcome::Done { .. }
    ) {}
    cluster.pass(200);
    let bodies = [
        transaction(vec![], &["DEL c", &format!("SET a {value}")]),
        Request::new(script("a c", &format!("SET a {value};DEL c"))),
        transaction(vec![], &["GET c", "DEL d"]),
    ];
    let sent = [0, 1, 2].map(|id| cluster.send_by(1, ConnectionId(id as u64), bodies[id].clone()));
    assert_eq!(cluster.reply_to(1, sent[2]), Reply::Array(vec![text("1"), Reply::Int(1)]));
    for request in &sent[..2] {
        let outcome = cluster.outcome_of(1, *request, "a growing write");
        assert!(
            matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::OutOfMemory),
            "{outcome:?}"
        );
    }
    assert_eq!(cluster.call(2, "MGET a c d"), Reply::Array(vec![Reply::Nil, text("1"), Reply::Nil]));
    // Commands that only move data are allowed, as they are within one shard.
    assert_eq!(cluster.call(2, "RENAME c a"), Reply::OK);
    assert_eq!(cluster.call(2, "LMOVE {c}list {a}list LEFT LEFT"), text("1"));
    assert_eq!(cluster.call(2, "SMOVE {c}set {a}set 1"), Reply::Int(1));
    std::assert_matches!(cluster.outcome(2, "COPY a c"), Outcome::Failed(_));
    // A script whose first write cannot grow the data may add a little, so a worker can drain a
    // queue.
    let mut after_pop = |write: &str| {
        let request =
            cluster.send_request(1, Request::new(script("a c", &format!("LPOP {{a}}list;{write}"))));
        matches!(cluster.outcome_of(1, request, "the script"), Outcome::Done { .. })
    };
    assert!(!after_pop(&format!("SET c {}", "x".repeat(70_000))));
    assert!(after_pop(&format!("SET c {value}")));
}

/// The keys expire at each possible moment of the batch in turn.
#[test]
fn keys_that_expire_together_are_seen_together() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.delay_ms = 3;
    let mut kept = Vec::new();
    for ms in 0..40 {
        let at_ms = cluster.now.wall_ms + 120 + ms;
        for key in ["a", "b", "c", "d"] {
            cluster.send(0, &format!("SET {key} 1 PXAT {at_ms}"));
            // An entry in the key's shard removes it as soon as it is due.
            cluster.send_by(0, ConnectionId(9), request(&format!("SET {{{key}}}other 1")));
        }
        cluster.pass(125);
        let sent = cluster
            .send_request(1, transaction(vec![], &["PERSIST a", "PERSIST b", "PERSIST c", "PERSIST d"]));
        for _ in 0..40 {
            cluster.send_by(2, ConnectionId(9), request("INCR {a}other"));
            cluster.pass(1);
        }
        let Reply::Array(replies) = cluster.reply_to(1, sent) else { panic!("an array") };
        assert!(replies.iter().all(|reply| *reply == replies[0]), "{ms}: {replies:?}");
        assert_eq!(cluster.call(0, "EXISTS a b c d"), Reply::Int(4 * number(&replies[0])), "{ms}");
        kept.push(number(&replies[0]));
    }
    assert!(kept.contains(&0) && kept.contains(&1), "{kept:?}");
}

#[test]
fn mset_and_del_are_atomic_for_readers_even_if_the_keys_never_rest() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.delay_ms = 2;
    let mut reads = Vec::new();
    for round in 0..200_u64 {
        let write = if round % 7 == 0 {
            "DEL a b c d".to_owned()
        } else {
            format!("MSET a {round} b {round} c {round} d {round}")
        };
        cluster.send(0, &write);
        if round % 10 == 0 {
            for (id, level) in (2..).zip(["linearizable", "sequential"]) {
                reads.push(cluster.send_by(1, ConnectionId(id), request(&format!("MGET@{level} a b c d"))));
            }
        }
        cluster.pass(3);
    }
    for read in reads {
        let Reply::Array(values) = cluster.reply_to(1, read) else { panic!("an array") };
        assert!(values.iter().all(|value| *value == values[0]), "{values:?}");
    }
}

/// Sends a pipeline while the shard of `slow` commits nothing. Returns which of the keys exist at
/// that time, after checking that all writes succeed in the end.
fn visible_early(lines: &[&str], is_ordered_by_slot: bool, slow: &str, keys: &[&str]) -> Vec<i64> {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let lost = cluster.group_of(slow);
    lose_quorum(&mut cluster, lost);
    let sent: Vec<u64> = lines
        .iter()
        .map(|line| cluster.send_request(1, Request { is_ordered_by_slot, ..request(line) }))
        .collect();
    cluster.pass(100);
    let visible =
        keys.iter().map(|key| number(&cluster.call(2, &format!("EXISTS@eventual {key}")))).collect();
    cluster.lost = None;
    for request in sent {
        assert!(!cluster.reply_to(1, request).is_error());
    }
    visible
}

#[test]
fn a_connection_that_is_ordered_by_slot_does_not_wait_for_other_shards() {
    assert_eq!(visible_early(&["SET a 1", "SET d 1", "RPUSH c 1"], true, "a", &["d", "c"]), [1, 1]);
}

#[test]
fn ordered_writes_never_overtake_and_a_long_pipeline_takes_few_rounds() {
    assert_eq!(visible_early(&["SET a 1", "SET c 1"], false, "a", &["c"]), [0]);
    assert_eq!(
        visible_early(&["SET d 1", "SET a 1", "SET b 1", "SET c 1"], false, "a", &["d", "b", "c"]),
        [1, 0, 0]
    );
    let mut cluster = Cluster::new(3, 16).upgraded();
    let lines = (0..500).flat_map(|key| [format!("INCR k{}", key % 50), format!("GET k{}", key % 50)]);
    let sent: Vec<u64> = lines.map(|line| cluster.send_request(1, request(&line))).collect();
    cluster.pass(100);
    for (index, request) in (0..).zip(sent) {
        let Some(Outcome::Done { reply, .. }) = cluster.answers.get(&(1, request)) else {
            panic!("{index} is late")
        };
        assert_eq!(number(reply), index / 100 + 1, "{index}");
    }
}

#[test]
fn pipelined_scripts_and_transactions_keep_their_order() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let kinds = [
        Request::new(script("a b", "INCR b;INCR a")),
        transaction(vec![], &["INCR a", "INCR b"]),
        request("INCR a"),
    ];
    let sent: Vec<u64> =
        [0, 0, 1, 1, 0, 2, 0, 1, 2, 2, 0].map(|kind| cluster.send_request(1, kinds[kind].clone())).to_vec();
    for (expected, request) in (1..).zip(sent) {
        let reply = cluster.reply_to(1, request);
        let first = if let Reply::Array(replies) = &reply { &replies[0] } else { &reply };
        assert_eq!(number(first), expected);
    }
}

#[test]
fn eventual_writes_after_an_acknowledged_batch_survive_and_keep_their_order() {
    let mut cluster = Cluster::new(1, 4).upgraded();
    assert_eq!(cluster.call(0, "MSET a 1 c 1"), Reply::OK);
    let sent = ["SET@eventual a 2", "APPEND@eventual a 3"].map(|line| cluster.send(0, line));
    for request in sent {
        cluster.reply_to(0, request);
    }
    cluster.pass(200);
    assert_eq!(cluster.call(0, "GET a"), text("23"));
}

#[test]
fn a_watch_that_is_pipelined_behind_a_batch_gets_the_final_version() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let watch = || Request::new(Command::Watch { keys: words("a") });
    let version = |cluster: &mut Cluster, request| match cluster.reply_to(0, request) {
        Reply::Array(ref keys) if let Reply::Array(pair) = &keys[0] => pair[0].clone(),
        other => panic!("{other:?}"),
    };
    cluster.send(0, "MSET a 1 c 1");
    let pipelined = cluster.send_request(0, watch());
    let first = version(&mut cluster, pipelined);
    let later = cluster.send_request(0, watch());
    assert_eq!(version(&mut cluster, later), first);
}

#[test]
fn a_reply_that_no_frame_can_carry_discards_only_its_own_transaction() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.call(0, "SET a <8000001B>");
    let huge = format!("MGET{}", " a".repeat(1_000));
    let sent: Vec<u64> = (0..8)
        .map(|client| {
            let first = if client == 5 { &huge } else { "EXISTS a" };
            cluster.send_by(1, ConnectionId(client + 1), transaction(vec![], &[first, "INCR c"]))
        })
        .collect();
    for (client, request) in sent.into_iter().enumerate() {
        let reply = cluster.reply_to(1, request);
        if client == 5 {
            assert!(reply.is_error(), "{reply:?}");
        } else {
            std::assert_matches!(&reply, Reply::Array(replies) if replies[0] == Reply::Int(1), "{reply:?}");
        }
    }
    assert_eq!(cluster.call(2, "GET c"), text("7"));
}

#[test]
fn each_count_of_the_keys_in_a_transaction_sees_the_writes_before_it() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.call(0, "MSET a 1 b 1 old 1");
    let lines = [
        "SET c 1", "DBSIZE", "DEL a", "DBSIZE", "SET d 1", "FLUSHALL", "SET b 2", "DBSIZE", "SET a 2",
        "DBSIZE",
    ];
    let request = cluster.send_request(0, transaction(vec![], &lines));
    let Reply::Array(replies) = cluster.reply_to(0, request) else { panic!("EXEC runs") };
    assert_eq!([1, 3, 7, 9].map(|at| number(&replies[at])), [4, 3, 1, 2]);
}
