//! Request IDs of writes whose keys are in several slots. The home shard has `b`, and `a` and `c`
//! are in one other shard each.

use super::{A, B, CLIENT, after, with_one_leader_each};
use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::commands::parse;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, NodeId};
use proto::log::batch::{BatchCommit, BatchId, SubBatch};
use proto::log::entry::{ChannelPosition, ClientRequestId, LogEntry};
use proto::peer::sequencer::HOME;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::error::ErrorKind;
use proto::request::outcome::{Certificate, Outcome};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;

fn starting_cluster() -> Cluster {
    Cluster::new(3, 3).configured(|config| {
        config.initial_versions = (1..=3).map(|id| (NodeId(id), Versions::OURS.newest)).collect();
    })
}

fn new_cluster() -> Cluster {
    with_one_leader_each(starting_cluster().upgraded())
}

fn send(cluster: &mut Cluster, at: usize, number: u64, command: &Command) -> u64 {
    let client = Some(ClientRequestId::new("web", number));
    cluster.send_request(at, Request { client, ..Request::new(command.clone()) })
}

/// Sends attempts to all nodes at once, and then one more. Returns their common reply.
fn reply_to_all_attempts(cluster: &mut Cluster, number: u64, command: &Command) -> Reply {
    let sent = [A, B, CLIENT].map(|at| (at, send(cluster, at, number, command)));
    let replies = sent.map(|(at, request)| cluster.reply_to(at, request));
    let last = send(cluster, CLIENT, number, command);
    let reply = cluster.reply_to(CLIENT, last);
    assert!(replies.iter().all(|other| *other == reply), "{replies:?} and {reply:?}");
    reply
}

fn command(line: &str) -> Command {
    parse(&words(line)).expect("it is valid")
}

/// Another key in the shard of `a`, with another slot.
fn beside_a(cluster: &Cluster) -> String {
    let routing = cluster.cores[CLIENT].as_ref().expect("the node is running").routing();
    let shard_of = |key: &str| routing.shard_of(slot_of(key.as_bytes()));
    (0..).map(|number| format!("k{number}")).find(|key| shard_of(key) == shard_of("a")).expect("there is one")
}

#[test]
fn a_write_across_shards_is_applied_once() {
    let mut cluster = new_cluster();
    let both = transaction(Vec::new(), &["INCR a", "INCR c"]).command;
    assert_eq!(reply_to_all_attempts(&mut cluster, 1, &both), Reply::Array(vec![Reply::Int(1); 2]));
    assert_eq!(reply_to_all_attempts(&mut cluster, 2, &script("a c", "INCR a;INCR c")), Reply::Int(2));
    assert_eq!(reply_to_all_attempts(&mut cluster, 3, &command("RENAME a b")), Reply::OK);
    assert_eq!(reply_to_all_attempts(&mut cluster, 4, &command("DEL a b c")), Reply::Int(2));
    assert_eq!(reply_to_all_attempts(&mut cluster, 5, &command("MSET a 7 c 7")), Reply::OK);
    cluster.call(CLIENT, "SET a 8");
    assert_eq!(reply_to_all_attempts(&mut cluster, 5, &command("MSET a 7 c 7")), Reply::OK);
    assert_eq!(cluster.call(CLIENT, "MGET a c"), Reply::Array(vec![text("8"), text("7")]));
}

#[test]
fn a_retry_gets_its_reply_from_the_next_sequencer() {
    let mut cluster = new_cluster();
    let both = script("a c", "INCR a;INCR c");
    assert_eq!(reply_to_all_attempts(&mut cluster, 1, &both), Reply::Int(1));
    cluster.kill(B);
    let retry = send(&mut cluster, CLIENT, 1, &both);
    assert_eq!(cluster.reply_to(CLIENT, retry), Reply::Int(1));
}

#[test]
fn a_script_without_keys_takes_its_id_to_the_sequencer() {
    let mut cluster = new_cluster();
    assert_eq!(reply_to_all_attempts(&mut cluster, 1, &script("b c", "INCR b")), Reply::Int(1));
    let Command::Script(mut keyless) = script("b", "INCR b;INCR a") else { panic!("it is a script") };
    keyless.keys.clear();
    assert_eq!(reply_to_all_attempts(&mut cluster, 2, &Command::Script(keyless)), Reply::Int(1));
    assert_eq!(cluster.call(CLIENT, "GET b"), text("2"));
}

#[test]
fn only_a_new_cluster_chooses_the_table_by_slots() {
    for (mut cluster, is_new) in [(new_cluster(), true), (Cluster::new(3, 3).upgraded(), false)] {
        let other = beside_a(&cluster);
        // The first write shows in which table the second finds its ID.
        assert_eq!(reply_to_all_attempts(&mut cluster, 1, &command("INCRBY b 5")), Reply::Int(5));
        let two_slots = command(&format!("DEL a {other}"));
        assert_eq!(
            reply_to_all_attempts(&mut cluster, 1, &two_slots),
            Reply::Int(if is_new { 5 } else { 0 })
        );
        let undeclared = script("a", &format!("INCR {other}"));
        assert_eq!(reply_to_all_attempts(&mut cluster, 2, &undeclared).is_error(), is_new);
    }
}

#[test]
fn a_write_from_before_the_first_protocol_version_uses_the_table_of_its_retry() {
    for is_across_shards in [false, true] {
        let mut cluster = starting_cluster();
        let other = if is_across_shards { "c".to_owned() } else { beside_a(&cluster) };
        let both = transaction(Vec::new(), &["INCR a", &format!("INCR {other}")]).command;
        let first = send(&mut cluster, CLIENT, 1, &both);
        assert_eq!(cluster.reply_to(CLIENT, first), Reply::Array(vec![Reply::Int(1); 2]));
        assert_eq!(reply_to_all_attempts(&mut cluster, 1, &both), Reply::Array(vec![Reply::Int(1); 2]));
    }
}

#[test]
fn a_weak_write_or_an_unfinished_upgrade_keeps_an_id_within_one_shard() {
    let mut cluster = new_cluster();
    assert_eq!(
        cluster.fails(CLIENT, "WITH a linearizable,causal ID web:1 DO MSET a 1 c 1"),
        ErrorKind::Invalid
    );
    let mut cluster = Cluster::new(3, 3).speaking(Versions::OURS.oldest).upgraded();
    assert_eq!(cluster.fails(CLIENT, "WITH a linearizable ID web:1 DO MSET a 1 c 1"), ErrorKind::Invalid);
}

#[test]
fn a_commit_with_a_used_id_aborts_its_batch() {
    let batch = |number: u64, request_id: u64| {
        let time = Timestamp(100 * number);
        let id = BatchId { time, node: NodeId(1) };
        let steps = command(&format!("SET k{number} v")).into_step().into_iter().collect();
        let sub_batch = Box::new(SubBatch { id, attempt: 1, time, steps, ..SubBatch::default() });
        let position = ChannelPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number,
            previous: number - 1,
            acknowledged: 0,
        };
        let commit = BatchCommit {
            id,
            participants: vec![HOME],
            outcomes: vec![(
                position,
                Outcome::Done { reply: Reply::OK, certificate: Certificate::default() },
            )],
            request_ids: vec![(0, ClientRequestId::new("web", request_id))],
            ..BatchCommit::default()
        };
        [LogEntry::BatchPrepare { proposed: time, sub_batch }, LogEntry::of_commit(time, Box::new(commit))]
    };
    for (second_id, keys) in [(1, 1), (2, 2)] {
        let machine = after(Planted::Nothing, &[batch(1, 1), batch(2, second_id)].concat());
        assert_eq!(machine.freeze().keys(), keys);
        assert!(machine.as_shard().expect("a shard").batches().prepared().is_none());
    }
}
