//! Large values, scaled down: uploads ahead of their writes, and replies that are fetched in
//! chunks.

use crate::cluster::lines::transaction;
use crate::cluster::{Cluster, text};
use proto::error::ErrorKind;
use proto::ids::ConnectionId;
use proto::log_entry::EntryAction;
use proto::outcome::Outcome;
use proto::peer::{Message, ParcelStep};
use proto::reply::Reply;
use proto::upload::Chunking;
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
    ];
    let replies = |cluster: &mut Cluster, at: usize| {
        lines.map(|line| {
            let line = line.replace(" X", &format!(" {}", value('x', 30)));
            let line = line.replace(" Y", &format!(" {}", value('y', 17)));
            let Some(steps) = line.strip_prefix("MULTI ") else { return cluster.call(at, &line) };
            let request =
                cluster.send_request(at, transaction(Vec::new(), &steps.split("; ").collect::<Vec<_>>()));
            cluster.reply_to(at, request)
        })
    };
    let expected = replies(&mut Cluster::new(1, 4).upgraded(), 0);
    for at in 0..5 {
        let cluster = &mut chunked(Cluster::new(5, 4));
        cluster.lost = Some(Box::new(|message| {
            let bytes = postcard::to_stdvec(message).unwrap().len();
            // A vote has the replies of its shard, and an append has many entries.
            assert!(
                bytes < 1_500 || matches!(message, Message::Consensus { .. } | Message::Batch { .. }),
                "{message:?}"
            );
            false
        }));
        assert_eq!(replies(cluster, at), expected);
        cluster.pass(100);
        assert_eq!(["a", "b", "c", "e", "h"].map(|key| uploaded(cluster, key)), [0; 5]);
    }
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
    for keys in [["a", "{a}other"], ["a", "b"]] {
        let cluster = &mut chunked(Cluster::new(5, 2));
        cluster.pass(10_000);
        let at = (0..5)
            .find(|at| keys.iter().chain(&["a", "b"]).all(|key| leader_of(cluster, key) != *at))
            .unwrap();
        cluster.lost = Some(Box::new(|message| {
            matches!(message, Message::ForwardWrite { forward, .. }
                if matches!(forward.action, EntryAction::Atomic(_) | EntryAction::Sequence { .. }))
        }));
        let lines = [format!("SET {} {}", keys[0], value('x', 5)), format!("SET {} small", keys[1])];
        let mut request = transaction(Vec::new(), &[&lines[0], &lines[1]]);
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
fn a_large_value_needs_a_strong_level_and_the_newest_protocol() {
    let large = "x".repeat(proto::limits::MAX_VALUE_BYTES + 1);
    let earlier = &mut Cluster::new(3, 1).speaking(15).upgraded();
    assert_eq!(earlier.fails(0, &format!("SET k {large}")), ErrorKind::Retry);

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
