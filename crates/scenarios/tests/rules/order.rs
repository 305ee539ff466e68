//! The order of a connection's requests across shards.

use super::{A, B, CLIENT, each_leads_its_shard, group, reply_of, story};
use crate::cluster::lines::words;
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::commands::parse_request;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::peer::{ConsensusKind, Message};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

fn pipeline(cluster: &mut Cluster, at: usize, lines: impl IntoIterator<Item = String>) -> Vec<u64> {
    let send = |line: String| {
        cluster.send_by(at, ConnectionId(5), parse_request(&words(&line)).expect("it is valid").request)
    };
    lines.into_iter().map(send).collect()
}

fn reply_and_version(cluster: &mut Cluster, request: u64) -> (Reply, Timestamp) {
    match cluster.outcome_of(CLIENT, request, "a reply") {
        Outcome::Done { reply, certificate } => (reply, certificate.version),
        Outcome::Failed(failure) => panic!("{failure:?}"),
    }
}

fn is_weak_write_for(leader: usize, message: &Message) -> bool {
    matches!(message, Message::ReplicateTentative { group: id, .. } | Message::ProposeTentative { group: id, .. }
        if *id == group(leader))
}

/// A client writes `a` and then `c`, but no other node gets `a`.
fn write_half_a_causal_chain(cluster: &mut Cluster) {
    cluster.lost = Some(Box::new(|message| is_weak_write_for(A, message)));
    for request in pipeline(cluster, CLIENT, ["a", "c"].map(|key| format!("SET@causal {key} 1"))) {
        assert_eq!(reply_of(cluster, CLIENT, request), Some(Reply::OK));
    }
    cluster.pass(100);
    // The time of the shard of `a` passes the version of `c`.
    assert_eq!(cluster.call(A, "SET {a}other 1"), Reply::OK);
    cluster.pass(100);
}

/// Returns whether a reader that finds that `c` is kept from missing `a`.
fn keeps_a_causal_chain(cluster: &mut Cluster) -> bool {
    write_half_a_causal_chain(cluster);
    let reads = pipeline(cluster, B, ["c", "a"].map(|key| format!("GET@causal {key}")));
    assert_eq!(reply_of(cluster, B, reads[0]), Some(text("1")));
    reply_of(cluster, B, reads[1]) != Some(Reply::Nil)
}

#[test]
fn a_pipelined_causal_write_depends_on_the_one_before_it() {
    story(Planted::NumberedDotForgotten, keeps_a_causal_chain);
}

#[test]
fn a_pipelined_causal_read_follows_the_dependencies_of_the_one_before_it() {
    story(Planted::GainedDotIgnored, keeps_a_causal_chain);
}

#[test]
fn a_causal_session_follows_the_dependencies_of_its_pipelined_strong_reads() {
    let in_a_batch = ["MSET {a}u 1 {b}u 1", "GET c", "GET a"];
    let between_writes = ["SET {c}u 1", "GET c", "SET {c}u 2"];
    for lines in [between_writes, in_a_batch] {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        let first = pipeline(&mut cluster, B, ["GET@causal b".to_owned()]);
        assert_eq!(reply_of(&mut cluster, B, first[0]), Some(Reply::Nil));
        write_half_a_causal_chain(&mut cluster);
        let sent = pipeline(&mut cluster, B, lines.map(String::from));
        assert_eq!(reply_of(&mut cluster, B, sent[1]), Some(text("1")));
        assert_eq!(reply_of(&mut cluster, B, sent[2]), None, "{lines:?}");
    }
}

#[test]
fn a_watermark_does_not_make_the_result_of_a_lagging_replica_newer() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let change = metadata::settings::change("stable-reads", "off").expect("the mode is valid");
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(500);
    let lags = |message: &Message| {
        matches!(message, Message::Consensus { group: id, to, message, .. }
            if *id == group(A) && to.node().0 == B as u64 + 1 && message.kind == ConsensusKind::Append)
    };
    cluster.lost = Some(Box::new(move |message| lags(message) || is_weak_write_for(B, message)));
    for line in ["SET@causal b slow", "SET@causal a old"] {
        assert_eq!(cluster.call(CLIENT, line), Reply::OK);
    }
    cluster.pass(50);
    // These depend on no weak write, and the watermark of those above gets a later time.
    for request in pipeline(&mut cluster, A, ["SET a new", "SET c 1"].map(String::from)) {
        assert_eq!(reply_of(&mut cluster, A, request), Some(Reply::OK));
    }
    cluster.lost = Some(Box::new(lags));
    cluster.pass(1_000);
    // The first read makes the others start together.
    let reads =
        pipeline(&mut cluster, B, ["GET {c}absent", "GET@causal c", "GET@causal a"].map(String::from));
    assert_eq!(reply_of(&mut cluster, B, reads[1]), Some(text("1")));
    assert_ne!(reply_of(&mut cluster, B, reads[2]), Some(text("old")));
}

#[test]
fn causal_writes_to_many_shards_share_their_fsync() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let sent = pipeline(&mut cluster, CLIENT, (0..60).map(|key| format!("SET@causal k{key} 1")));
    cluster.pass(8);
    for request in sent {
        std::assert_matches!(cluster.answers.get(&(CLIENT, request)), Some(Outcome::Done { .. }));
    }
}

#[test]
fn writes_with_request_ids_share_batches_and_return_their_versions_at_every_attempt() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let lines = || {
        (0..60)
            .map(|key| format!("WITH k{key} linearizable AFTER new ID web:{} META DO INCR k{key}", key + 1))
    };
    let sent = pipeline(&mut cluster, CLIENT, lines());
    cluster.pass(30);
    assert!(sent.iter().all(|request| cluster.answers.contains_key(&(CLIENT, *request))), "they take turns");
    let first: Vec<_> = sent.into_iter().map(|request| reply_and_version(&mut cluster, request)).collect();
    let again = pipeline(&mut cluster, CLIENT, lines());
    let reads = pipeline(&mut cluster, CLIENT, (0..60).map(|key| format!("GET k{key}")));
    for (first, (again, read)) in first.into_iter().zip(again.into_iter().zip(reads)) {
        assert_eq!(reply_and_version(&mut cluster, read), (text("1"), first.1));
        assert_eq!(reply_and_version(&mut cluster, again), first);
    }
}

#[test]
fn writes_that_only_ask_for_their_versions_share_batches_too() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let lines = (0..60).map(|key| format!("WITH k{key} linearizable META DO INCR k{key}"));
    let sent = pipeline(&mut cluster, CLIENT, lines);
    cluster.pass(30);
    assert!(sent.iter().all(|request| cluster.answers.contains_key(&(CLIENT, *request))), "they take turns");
    let reads = pipeline(&mut cluster, CLIENT, (0..60).map(|key| format!("GET k{key}")));
    for (write, read) in sent.into_iter().zip(reads) {
        assert_eq!(reply_and_version(&mut cluster, write).1, reply_and_version(&mut cluster, read).1);
    }
}

#[test]
fn large_replies_that_cannot_be_held_behind_a_slow_read_are_read_again() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    assert_eq!(cluster.call(CLIENT, "SET c <900000B>"), Reply::OK);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::ReadReply { .. })));
    let keys = ["a"].into_iter().chain(["c"; 12]);
    let sent = pipeline(&mut cluster, CLIENT, keys.map(|key| format!("GET {key}")));
    cluster.pass(100);
    assert!(!cluster.answers.contains_key(&(CLIENT, sent[1])), "it has passed the first read");
    cluster.lost = None;
    assert_eq!(reply_of(&mut cluster, CLIENT, sent[0]), Some(Reply::Nil));
    for request in &sent[1..] {
        std::assert_matches!(reply_of(&mut cluster, CLIENT, *request), Some(Reply::Bulk(value)) if value.len() == 900_000);
    }
}

#[test]
fn a_pipelined_retry_gets_its_reply_from_a_full_shard() {
    let mut cluster = Cluster::with_memory(3, 3, Some(2_000_000)).upgraded();
    let lines =
        || (1..=12).map(|key| format!("WITH k{key} linearizable ID web:{key} DO RPUSH k{key} <2000B>"));
    for is_full in [false, true] {
        for request in pipeline(&mut cluster, CLIENT, lines()) {
            assert_eq!(reply_of(&mut cluster, CLIENT, request), Some(Reply::Int(1)), "{is_full}");
        }
        let mut fillers = (0..).map(|key| format!("SET filler{key} <20000B>"));
        assert!(fillers.any(|line| matches!(cluster.outcome(CLIENT, &line), Outcome::Failed(_))));
    }
}

#[test]
fn reads_of_several_shards_overlap_again_after_a_repetition() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    assert_eq!(cluster.call(A, "SET a 1"), Reply::OK);
    cluster.delay_ms = 10;
    let mut read = |count| {
        let keys = ["a", "b"].into_iter().cycle().take(count);
        let sent = pipeline(&mut cluster, CLIENT, keys.map(|key| format!("GET {key}")));
        cluster.pass(150);
        sent.iter().all(|request| cluster.answers.contains_key(&(CLIENT, *request)))
    };
    assert!(read(2), "the first read is news");
    assert!(read(60));
}

#[test]
fn a_batched_write_whose_version_cannot_be_read_has_an_unknown_outcome() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::ReadReply { .. })));
    let lines = (1..=12).map(|key| format!("WITH k{key} linearizable ID web:{key} META DO INCR k{key}"));
    let mut unknown = 0;
    for request in pipeline(&mut cluster, CLIENT, lines) {
        match cluster.outcome_of(CLIENT, request, "a reply") {
            Outcome::Done { certificate, .. } => assert_ne!(certificate.version, Timestamp::ZERO),
            Outcome::Failed(failure) => {
                assert_eq!(failure.kind, ErrorKind::Unknown);
                unknown += 1;
            }
        }
    }
    assert!(unknown > 0);
}
