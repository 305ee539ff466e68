//! The small SETs that a coordinator sends to a shard together are one write.

use crate::cluster::lines::words;
use crate::cluster::{Cluster, text};
use coordinator::limits::{MAX_MERGED_SET_BYTES, MAX_MERGED_SETS};
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

fn follower(cluster: &Cluster) -> usize {
    let routing = cluster.cores[0].as_ref().expect("it runs").routing();
    routing.group_leader(cluster.group_of("k")).expect("a leader").1.0 as usize % 3
}

/// Sends a command on a new connection.
fn send(cluster: &mut Cluster, at: usize, line: &str, deadline_ms: u64) -> u64 {
    let body = proto::commands::parse_request(&words(line)).expect(line).request;
    let connection = ConnectionId(1_000 + cluster.next_request);
    cluster.send_by(at, connection, Request { deadline_ms: Some(deadline_ms), ..body })
}

fn version(outcome: Outcome) -> Timestamp {
    let Outcome::Done { certificate, .. } = outcome else { panic!("{outcome:?}") };
    certificate.version
}

/// How many of these concurrent commands each log entry has.
fn entry_sizes(cluster: &mut Cluster, lines: &[String]) -> Vec<usize> {
    let sent: Vec<u64> = lines.iter().map(|line| send(cluster, 0, line, 2_000)).collect();
    let versions: Vec<_> = sent.iter().map(|it| version(cluster.outcome_of(0, *it, "a write"))).collect();
    assert!(versions.is_sorted());
    versions.chunk_by(Timestamp::eq).map(<[_]>::len).collect()
}

#[test]
fn a_repeated_key_a_large_value_another_command_and_the_limit_end_a_merge() {
    let large = format!("SET d {}", "x".repeat(MAX_MERGED_SET_BYTES));
    let lines = ["SET a 1", "SET b 1", "SET a 2", "SET c 1", &large, "SET e 1", "INCR e", "SET f 1 NX"];
    let mut cluster = Cluster::new(3, 1).upgraded();
    assert_eq!(entry_sizes(&mut cluster, &lines.map(String::from)), [2, 2, 1, 1, 1, 1]);
    assert_eq!(cluster.call(1, "MGET a b c e"), Reply::Array(["2", "1", "1", "2"].map(text).into()));
    let many: Vec<String> = (0..MAX_MERGED_SETS + 2).map(|key| format!("SET {key} v")).collect();
    assert_eq!(entry_sizes(&mut cluster, &many), [MAX_MERGED_SETS, 2]);
}

#[test]
fn after_a_lost_reply_each_set_gets_its_version_and_none_is_applied_again() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let at = follower(&cluster);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::WriteReply { .. })));
    let [first, second] = ["SET a 1", "SET b 1"].map(|line| send(&mut cluster, at, line, 9_000));
    cluster.pass(50);
    cluster.lost = None;
    assert_eq!(cluster.call((at + 1) % 3, "INCR b"), Reply::Int(2));
    assert_eq!(version(cluster.outcome_of(at, first, "SET")), version(cluster.outcome(at, "GET a")));
    assert_eq!((cluster.reply_to(at, second), cluster.call(at, "GET b")), (Reply::OK, text("2")));
}

#[test]
fn a_set_that_times_out_is_left_out_of_the_resend() {
    for (deadlines, expected) in
        [([1_000, 9_000], [Reply::Nil, text("1")]), ([9_000, 1_000], [text("1"), Reply::Nil])]
    {
        let mut cluster = Cluster::new(3, 1).upgraded();
        let at = follower(&cluster);
        cluster.lost = Some(Box::new(|message| matches!(message, Message::ForwardWrite { .. })));
        let sent = [0, 1].map(|nth| send(&mut cluster, at, &format!("SET {nth} 1"), deadlines[nth]));
        cluster.pass(1_200);
        cluster.lost = None;
        for (request, value) in sent.into_iter().zip(&expected) {
            match cluster.outcome_of(at, request, "SET") {
                Outcome::Failed(failure) => {
                    assert_eq!((failure.kind, value), (ErrorKind::Unknown, &Reply::Nil))
                }
                Outcome::Done { .. } => assert_ne!(*value, Reply::Nil),
            }
        }
        assert_eq!(cluster.call(at, "MGET 0 1"), Reply::Array(expected.into()));
    }
}

#[test]
fn a_locked_key_does_not_delay_the_set_that_is_merged_with_it() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let group = cluster.group_of("{a}");
    let other = ("{c}", cluster.group_of("{c}"));
    assert_ne!(group, other.1);
    cluster.lost = Some(Box::new(
        move |message| matches!(message, Message::Consensus { group, .. } if *group == other.1),
    ));
    let transaction = send(&mut cluster, 0, &format!("MSET {{a}}locked 0 {} 0", other.0), 9_000);
    cluster.pass(20);
    let [locked, free] = ["SET {a}locked 1", "SET {a}free 1"].map(|line| send(&mut cluster, 1, line, 9_000));
    assert_eq!(cluster.reply_to(1, free), Reply::OK);
    assert!(!cluster.answers.contains_key(&(1, locked)), "the key is not locked");
    cluster.lost = None;
    assert_eq!([cluster.reply_to(0, transaction), cluster.reply_to(1, locked)], [Reply::OK, Reply::OK]);
}
