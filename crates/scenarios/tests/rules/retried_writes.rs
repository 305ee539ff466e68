//! A client retries a weak write at a node that is cut off, and goes on writing there. The attempt
//! that it gave up reaches the log first. Its later writes must still come after that write.

use super::offline::{AWAY, HOME, cut_off, heal};
use crate::cluster::{Cluster, text};
use proto::peer::Message;
use proto::values::reply::Reply;

/// A write with a request ID, the writes that follow it, a read, and the reply of a single server.
type Case = (&'static str, &'static [&'static str], &'static str, Reply);

fn cases() -> Vec<Case> {
    vec![
        ("SET k a", &["SET k b", "SET k c"], "GET k", text("c")),
        ("INCR k", &["DEL k"], "EXISTS k", Reply::Int(0)),
        ("HSET k f a", &["HSET k f b", "HSET k f c"], "HGET k f", text("c")),
        ("SADD k m n", &["SREM k m"], "SISMEMBER k m", Reply::Int(0)),
        ("ZADD k 1 m 2 n", &["ZREM k m"], "ZCARD k", Reply::Int(1)),
        ("SET k a EX 500", &["SET k b EX 900", "PERSIST k"], "TTL k", Reply::Int(-1)),
        ("JSON.SET d $.m 1", &["JSON.DEL d $.m"], "JSON.OBJLEN d", Reply::Int(0)),
        ("EXPIRE d 500", &["PERSIST d"], "TTL d", Reply::Int(-1)),
        ("EXPIRE d 500", &["SET d a"], "TTL d", Reply::Int(-1)),
    ]
}

fn key_of(command: &str) -> &str {
    command.split(' ').nth(1).unwrap()
}

fn attempt(command: &str) -> String {
    format!("WITH {} causal ID client:1 DO {command}", key_of(command))
}

fn at_level(level: &str, command: &str) -> String {
    format!("WITH {} {level} DO {command}", key_of(command))
}

fn with_document() -> Cluster {
    let mut cluster = Cluster::new(3, 1).upgraded();
    assert_eq!(cluster.call(HOME, "JSON.SET d $ {}"), Reply::OK);
    cluster
}

/// Sends the retry and the writes after it, and then the delayed attempt to the majority.
fn retry_away(cluster: &mut Cluster, (write, later, ..): &Case) {
    cluster.call(AWAY, &attempt(write));
    for write in *later {
        cluster.call(AWAY, &at_level("causal", write));
    }
    cluster.pass(300);
    cluster.call(HOME, &at_level("eventual ID client:1", write));
    cluster.pass(1_500);
}

#[test]
fn a_write_after_a_retry_follows_the_attempt_that_the_log_has_applied() {
    for case @ (write, _, read, expected) in &cases() {
        let mut cluster = with_document();
        cut_off(&mut cluster);
        retry_away(&mut cluster, case);
        cluster.part(&[]);
        for _ in 0..150 {
            for level in ["causal", "eventual"] {
                assert_eq!(&cluster.call(AWAY, &at_level(level, read)), expected, "{write}, at {level}");
            }
            cluster.pass(20);
        }
        heal(&mut cluster);
        assert_eq!(&cluster.call(HOME, read), expected, "{write}");
    }
}

#[test]
fn a_removal_after_a_retry_follows_an_attempt_that_is_still_unresolved() {
    let mut cluster = with_document();
    cut_off(&mut cluster);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Consensus { .. })));
    cluster.call(HOME, &at_level("eventual ID client:1", "SADD k m n"));
    cluster.pass(10);
    cluster.call(AWAY, &attempt("SADD k m n"));
    cluster.call(AWAY, &at_level("causal", "SREM k m"));
    cluster.part(&[]);
    cluster.until("both attempts have met", |it| {
        it.cores[AWAY].as_ref().is_some_and(|core| core.held_operations() == 3)
    });
    cluster.pass(10);
    assert_eq!(cluster.call(AWAY, &at_level("eventual", "SMEMBERS k")), Reply::Set(vec![text("n")]));
}

#[test]
fn a_write_after_a_retry_still_loses_to_a_newer_write_of_another_client() {
    let mut cluster = with_document();
    cut_off(&mut cluster);
    retry_away(&mut cluster, &("SET k a", &["SET k b"], "", Reply::Nil));
    cluster.call(HOME, &at_level("eventual", "SET k newer"));
    heal(&mut cluster);
    assert_eq!(cluster.call(HOME, "GET k"), text("newer"));
}
