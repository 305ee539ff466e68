//! Large values, scaled down: uploads ahead of their writes, and replies that are fetched in
//! chunks.

use crate::cluster::lines::{script, words};
use crate::cluster::{Cluster, text};
use proto::commands::parse;
use proto::ids::ConnectionId;
use proto::log::entry::EntryAction;
use proto::log::upload::Chunking;
use proto::peer::sequencer::{BatchMessage, HOME};
use proto::peer::{Message, ParcelStep};
use proto::request::command::{Command, Request};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::limits::UPLOAD_RETENTION_MS;
use worker::io::Input;

const CHUNK_BYTES: usize = 100;

fn chunked(cluster: Cluster) -> Cluster {
    let configure = |config: &mut worker::config::Config| {
        config.chunking = Chunking { whole_bytes: 200, chunk_bytes: CHUNK_BYTES };
    };
    cluster.configured(configure).upgraded()
}

/// A value in which every chunk differs.
fn value(name: char, chunks: usize) -> String {
    (0..chunks * CHUNK_BYTES / 10).map(|at| format!("{name}{at:09}")).collect()
}

/// The bytes of the uploads on all replicas of a key's shard.
fn uploaded(cluster: &Cluster, key: &str) -> u64 {
    let shards = cluster.cores.iter().flatten().filter_map(|core| core.shard_machine(cluster.group_of(key)));
    shards.map(|shard| shard.uploads().bytes()).sum()
}

fn leader_of(cluster: &Cluster, key: &str) -> usize {
    let core = cluster.cores.iter().flatten().next().expect("a node is running");
    core.routing().group_leader(cluster.group_of(key)).expect("it has a leader").1.0 as usize - 1
}

fn without_replica_of(cluster: &Cluster, key: &str) -> usize {
    let lacks = |core: &node::Core| core.shard_machine(cluster.group_of(key)).is_none();
    cluster.cores.iter().position(|core| core.as_ref().is_some_and(lacks)).expect("a node has no replica")
}

/// A transaction of these commands. `SCRIPT` stands for one that returns the length of `a`.
fn multi(lines: &str) -> Request {
    let command = |line| match line {
        "SCRIPT" => script("a", "STRLEN a"),
        _ => parse(&words(line)).expect(line),
    };
    Request::new(Command::Transaction {
        watches: Vec::new(),
        commands: lines.split("; ").map(command).collect(),
    })
}

#[test]
fn every_command_has_the_same_reply_in_chunks_and_no_message_has_a_whole_value() {
    let lines = [
        "SET a X EX 100",
        "SET a Y GET",
        "SETNX a X",
        "APPEND a X",
        "SETRANGE a 7 Y",
        "GET a",
        "GET@sequential a",
        "GET@causal a",
        "GET@eventual a",
        "GETEX a PERSIST",
        "MSET a X b Y c small e X",
        "MGET a b c e",
        "MSETNX {b}1 X {b}2 Y",
        "GETDEL b",
        "HSET h f X g small i Y",
        "HSETNX h j X",
        "HGETALL h",
        "HSCAN h 0",
        "HSET a f X",
        "MULTI SET {a}1 X; STRLEN {a}1; SET {a}1 Y; GET {a}1",
        "MULTI SET a Y; HSET h f Y; SET b X; STRLEN b",
        "MULTI GET a; INCR counter; HGET h f; SET b Y",
        "MGET a b {b}1 {b}2",
        "MSETNX n1 X n2 small n3 Y n4 X",
        "MSETNX n5 X n1 Y",
        "MSETEX 3 n1 Y n2 X n3 small xx EX 100",
        "MULTI RENAME n4 n6; SET n5 Y NX; HSET h f X g Y; MSET n7 X n8 Y",
        "MULTI SCRIPT; SET {a}2 X GET; SET {a}1 X GET",
        "MULTI SCRIPT; SET b X; MSETNX n9 Y n10 X",
        "MGET n1 n2 n3 n4 n5 n6 n7 n8 n9 n10 {a}1 {a}2 b",
        "HGETALL h",
    ];
    let replies = |cluster: &mut Cluster, at: usize| {
        lines.map(|line| {
            let line = line.replace(" X", &format!(" {}", value('x', 30)));
            let line = line.replace(" Y", &format!(" {}", value('y', 17)));
            let Some(steps) = line.strip_prefix("MULTI ") else { return cluster.call(at, &line) };
            let request = cluster.send_request(at, multi(steps));
            cluster.reply_to(at, request)
        })
    };
    let expected = replies(&mut Cluster::new(1, 4).upgraded(), 0);
    for at in 0..5 {
        let cluster = &mut chunked(Cluster::new(5, 4));
        cluster.lost = Some(Box::new(|message| {
            let bytes = postcard::to_vec(message).unwrap().len();
            // An append has many entries, and RENAME copies its value.
            let is_exempt = match message {
                Message::Batch { message, .. } => {
                    !matches!(message, BatchMessage::Vote { .. })
                        && message
                            .sub_batch()
                            .is_none_or(|sub_batch| sub_batch.effects.iter().any(|it| it.cause.is_some()))
                }
                other => matches!(other, Message::Consensus { .. }),
            };
            assert!(bytes < 1_500 || is_exempt, "{message:?}");
            false
        }));
        assert_eq!(replies(cluster, at), expected);
        cluster.pass(100);
        assert_eq!(["a", "b", "c", "e", "h"].map(|key| uploaded(cluster, key)), [0; 5]);
    }
}

#[test]
fn whatever_follows_a_program_sees_its_values() {
    let large = value('x', 30);
    let length = Reply::Int(large.len() as i64);
    for at in 0..5 {
        let cluster = &mut chunked(Cluster::new(5, 4));
        cluster.delay_ms = 1;
        for lines in [
            "SET a X; SCRIPT",
            "SET b 1; SET a X; SCRIPT",
            "SCRIPT; SET a X; STRLEN a",
            "SCRIPT; SET b 1; APPEND a X",
            "MSETNX a X b 1; STRLEN a",
        ] {
            cluster.call(at, "DEL a b");
            let request = cluster.send_request(at, multi(&lines.replace(" X", &format!(" {large}"))));
            let Reply::Array(replies) = cluster.reply_to(at, request) else { panic!("{lines}") };
            assert_eq!(replies.last(), Some(&length), "{lines}");
        }
        // Scripts of another node share its batch, and use the copies that it has left.
        for (lines, keys) in [("MSETNX a X b 1", "a b"), ("SCRIPT; SET a X", "a")] {
            cluster.call(at, "DEL a b");
            let write = cluster.send_request(at, multi(&lines.replace(" X", &format!(" {large}"))));
            let other = (at + 1) % 5;
            let mut seen = Vec::new();
            for _ in 0..40 {
                let reader = script(keys, "GET a;last = last and #last or -1");
                seen.push(cluster.send_request(other, Request::new(reader)));
                cluster.pass(2);
            }
            cluster.reply_to(at, write);
            let mut seen: Vec<Reply> = seen.into_iter().map(|it| cluster.reply_to(other, it)).collect();
            seen.dedup();
            assert_eq!(seen, [Reply::Int(-1), length.clone()], "{lines}");
        }
    }
}

#[test]
fn a_cross_shard_transaction_waits_for_a_vote_with_a_large_reply() {
    let large = value('x', 1_000);
    let cluster = &mut chunked(Cluster::new(3, 3));
    cluster.pass(10_000);
    let sequencer = cluster.cores[0].as_ref().unwrap().routing().group_leader(HOME).unwrap().1.0 as usize - 1;
    let key = ["a", "b", "c"].into_iter().find(|key| leader_of(cluster, key) != sequencer).unwrap();
    cluster.call(sequencer, &format!("SET {key} {large}"));
    // Each loss costs a timeout, so the vote takes longer than the deadline.
    let mut fetched_from = 0;
    cluster.lost = Some(Box::new(move |message| match message {
        Message::Parcel(_, ParcelStep::Fetch(offset)) => {
            fetched_from = *offset;
            false
        }
        Message::Parcel(_, ParcelStep::Chunk { offset, .. }) => {
            offset.wrapping_sub(fetched_from) / CHUNK_BYTES as u32 == 75
        }
        _ => false,
    }));
    let began_ms = cluster.now.wall_ms;
    let request = cluster.send_request(sequencer, multi(&format!("GET {key}; INCR {{a}}n; INCR {{b}}n")));
    assert_eq!(
        cluster.reply_to(sequencer, request),
        Reply::Array(vec![text(&large), Reply::Int(1), Reply::Int(1)])
    );
    assert!(cluster.now.wall_ms - began_ms > 2_500);
}

#[test]
fn a_write_with_a_request_id_is_applied_once_whenever_a_node_is_killed() {
    let large = value('x', 40);
    for (ms, kills_leader) in (0..24).flat_map(|ms| [(ms, false), (ms, true)]) {
        let cluster = &mut chunked(Cluster::new(3, 1));
        cluster.call(0, "SET k old");
        cluster.delay_ms = 1;
        let leader = leader_of(cluster, "k");
        let [coordinator, other] = [1, 2].map(|step| (leader + step) % 3);
        let line = format!("WITH k linearizable ID c:1 DO APPEND k {large}");
        let request = cluster.send(coordinator, &line);
        cluster.pass(ms);
        cluster.kill(if kills_leader { leader } else { coordinator });
        let length = Reply::Int(3 + large.len() as i64);
        if kills_leader {
            assert_eq!(cluster.reply_to(coordinator, request), length, "{ms} ms");
        }
        let seen = cluster.call(other, "GET k");
        assert!(seen == text("old") || seen == text(&format!("old{large}")), "{ms} ms");
        assert_eq!(cluster.call(other, &line), length, "{ms} ms");
        assert_eq!(cluster.call(other, "GET k"), text(&format!("old{large}")), "{ms} ms");
    }
}

#[test]
fn an_abandoned_write_leaves_nothing_behind() {
    for is_killed in [false, true] {
        let cluster = &mut chunked(Cluster::new(3, 1));
        cluster.delay_ms = 2;
        let coordinator = (leader_of(cluster, "k") + 1) % 3;
        let other = (coordinator + 1) % 3;
        cluster.send(coordinator, &format!("SET k {}", value('x', 500)));
        cluster.until("the upload has begun", |it| uploaded(it, "k") > 0);
        if is_killed {
            cluster.kill(coordinator);
            cluster.pass(UPLOAD_RETENTION_MS - 1_000);
            assert!(uploaded(cluster, "k") > 0);
        } else {
            cluster.inputs.push_back((coordinator, Input::ConnectionClosed { connection: ConnectionId(1) }));
        }
        cluster.pass(2_000);
        assert_eq!((uploaded(cluster, "k"), cluster.call(other, "DBSIZE")), (0, Reply::Int(0)));
    }
}

#[test]
fn only_a_default_deadline_allows_for_the_size_and_it_covers_the_rest_of_the_pipeline() {
    let large = value('x', 4_000);
    let cluster = &mut chunked(Cluster::new(5, 1));
    let at = without_replica_of(cluster, "k");
    cluster.delay_ms = 25;
    assert_eq!(
        cluster.fails(at, &format!("WITH k linearizable DEADLINE 2000 DO SET k {large}")),
        ErrorKind::NoQuorum
    );
    assert_eq!(cluster.call(at, "EXISTS k"), Reply::Int(0));
    let began_ms = cluster.now.wall_ms;
    let requests = [format!("SET k {large}"), "STRLEN k".to_owned()].map(|line| cluster.send(at, &line));
    assert_eq!(requests.map(|it| cluster.reply_to(at, it)), [Reply::OK, Reply::Int(large.len() as i64)]);
    assert!(cluster.now.wall_ms - began_ms > 2_500);

    // Each loss costs a timeout, so the reply takes longer than the deadline.
    let mut fetched_from = 0;
    cluster.delay_ms = 1;
    cluster.lost = Some(Box::new(move |message| match message {
        Message::Parcel(_, ParcelStep::Fetch(offset)) => {
            fetched_from = *offset;
            false
        }
        Message::Parcel(_, ParcelStep::Chunk { offset, .. }) => {
            offset.wrapping_sub(fetched_from) / CHUNK_BYTES as u32 == 300
        }
        _ => false,
    }));
    let began_ms = cluster.now.wall_ms;
    let requests = ["GET k", "STRLEN k"].map(|line| cluster.send(at, line));
    assert_eq!(requests.map(|it| cluster.reply_to(at, it)), [text(&large), Reply::Int(large.len() as i64)]);
    assert!(cluster.now.wall_ms - began_ms > 2_500);
}

#[test]
fn a_transaction_whose_upload_has_expired_fails_whole_and_alone() {
    let cases =
        ["SET a X; SET {a}other small", "SET a X; SET b small", "SCRIPT; SET a X", "MSETNX a X b small"];
    for lines in cases {
        let cluster = &mut chunked(Cluster::new(5, 2));
        cluster.pass(10_000);
        let at = (0..5).find(|at| ["a", "b"].iter().all(|key| leader_of(cluster, key) != *at)).unwrap();
        cluster.lost = Some(Box::new(|message| {
            matches!(message, Message::ForwardWrite { forward, .. }
                if matches!(forward.action, EntryAction::Atomic(_) | EntryAction::Run(_) | EntryAction::Sequence { .. }))
        }));
        let mut request = multi(&lines.replace(" X", &format!(" {}", value('x', 5))));
        request.deadline_ms = Some(2 * UPLOAD_RETENTION_MS);
        let request = cluster.send_request(at, request);
        cluster.pass(UPLOAD_RETENTION_MS + 1_000);
        cluster.lost = None;
        let outcome = cluster.outcome_of(at, request, "the transaction");
        assert_eq!(outcome, Outcome::Failed(shard::uploads::lost()));
        assert_eq!(cluster.call(at, "DBSIZE"), Reply::Int(0));
        assert_eq!(cluster.call(at, "MSET a 1 b 2"), Reply::OK);
    }
}

#[test]
fn an_upload_that_reaches_the_memory_limit_is_rejected_and_freed() {
    let cluster = &mut Cluster::with_memory(3, 1, Some(1 << 20)).upgraded();
    let large = "x".repeat(proto::limits::MAX_VALUE_BYTES + 1);
    assert_eq!(cluster.fails(0, &format!("SET k {large}")), ErrorKind::OutOfMemory);
    cluster.pass(200);
    assert_eq!((uploaded(cluster, "k"), cluster.call(0, "SET k small")), (0, Reply::OK));
}

#[test]
fn of_two_uploads_that_do_not_fit_together_one_is_stored() {
    const CHUNKING: Chunking = Chunking { whole_bytes: 20_000, chunk_bytes: 10_000 };
    let cluster = Cluster::with_memory(3, 1, Some(4 << 20));
    let cluster = &mut cluster.configured(|config| config.chunking = CHUNKING).upgraded();
    let large = "x".repeat(3 << 20);
    let requests = [0, 1].map(|node| (node, cluster.send(node, &format!("SET k{node} {large}"))));
    let outcomes = requests.map(|(node, request)| cluster.outcome_of(node, request, "SET"));
    let is_refused =
        |outcome: &Outcome| matches!(outcome, Outcome::Failed(it) if it.kind == ErrorKind::OutOfMemory);
    assert_eq!(outcomes.iter().filter(|outcome| is_refused(outcome)).count(), 1, "{outcomes:?}");
    assert_eq!(cluster.call(2, "DBSIZE"), Reply::Int(1));
}

#[test]
fn a_large_value_needs_a_strong_level() {
    let large = "x".repeat(proto::limits::MAX_VALUE_BYTES + 1);
    let cluster = &mut Cluster::new(3, 1).upgraded();
    for command in ["SET@eventual k", "HSET@causal k f", "MSET@eventual other v k"] {
        let Outcome::Failed(failure) = cluster.outcome(0, &format!("{command} {large}")) else {
            panic!("{command}")
        };
        assert!(
            failure.client_message().contains("causal or eventual write has at most 8 MiB"),
            "{failure:?}"
        );
    }
    cluster.part(&[0]);
    let ladder = "WITH k linearizable,eventual DO SET k";
    assert_eq!(cluster.fails(0, &format!("{ladder} {large}")), ErrorKind::NoQuorum);
    assert_eq!(cluster.call(0, &format!("{ladder} small")), Reply::OK);
}

#[test]
fn one_large_reply_earns_a_follower_a_read_lease() {
    let cluster = &mut chunked(Cluster::new(3, 1));
    let at = (leader_of(cluster, "k") + 1) % 3;
    let large = value('x', 5);
    cluster.call(at, &format!("SET k {large}"));
    cluster.pass(2_000);
    assert_eq!(cluster.call(at, "GET k"), text(&large));
    cluster.pass(300);
    cluster.lost = Some(Box::new(|message| {
        assert!(!matches!(message, Message::Parcel(_, ParcelStep::Offer(..))), "the value is fetched again");
        false
    }));
    assert_eq!(cluster.call(at, "GET k"), text(&large));
}
