//! The rules of the keys that a batch has locked at the leader of `a`.

use super::batches::BOTH;
use super::{A, B, CLIENT, group, in_the_end, is_news, is_outcome, reply_of, send_losing, story};
use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::commands::parse;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::ops::Watch;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Request;
use proto::request::returned::Series;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;

/// Writes reach the leader of `a` without a series. It cannot return them, so they stay in its
/// queue.
fn forward_without_series(cluster: &mut Cluster) {
    cluster.tampers = Some(Box::new(|at, message| {
        if let (A, Message::ForwardWrite { forward, .. }) = (at, message) {
            forward.series = Series::NONE;
        }
    }));
}

/// Commits a transaction on `a` and `c`, whose outcome is lost from now on.
pub(super) fn commit_without_outcome(cluster: &mut Cluster) {
    cluster.lost = Some(Box::new(is_outcome));
    let request = cluster.send_request(CLIENT, transaction(vec![], &BOTH));
    cluster.reply_to(CLIENT, request);
}

/// The reply to a request that is sent while the outcome is still missing.
fn before_the_outcome(cluster: &mut Cluster, at: usize, body: Request) -> Option<Reply> {
    let request = cluster.send_by(at, ConnectionId(7), body);
    cluster.pass(30);
    cluster.lost = None;
    reply_of(cluster, at, request)
}

pub(crate) fn request(line: &str) -> Request {
    proto::commands::parse_request(&words(line)).expect(line).request
}

#[test]
fn writes_of_a_locked_key_wait_for_the_outcome() {
    let writes = [
        request("APPEND a later"),
        request("APPEND@eventual a later"),
        transaction(vec![], &["APPEND a later"]),
        Request::new(script("{a}other", "APPEND a later")),
    ];
    for write in writes {
        story(Planted::WriteThroughLock, |cluster| {
            commit_without_outcome(cluster);
            before_the_outcome(cluster, A, write.clone());
            in_the_end(cluster, "GET a") == text("1later")
        });
    }
}

#[test]
fn linearizable_reads_of_it_wait_too() {
    for (read, expected) in [("GET a", text("1")), ("DBSIZE", Reply::Int(2))] {
        story(Planted::PreparedKeyRead, |cluster| {
            commit_without_outcome(cluster);
            before_the_outcome(cluster, A, request(read)) == Some(expected.clone())
        });
    }
}

#[test]
fn requests_for_other_keys_do_not_wait() {
    let mut cluster = super::each_leads_its_shard(Planted::Nothing);
    commit_without_outcome(&mut cluster);
    for (count, level) in (1..).zip(["linearizable", "sequential", "causal", "eventual"]) {
        assert_eq!(cluster.call(CLIENT, &format!("INCR@{level} {{a}}other")), Reply::Int(count));
        assert_eq!(cluster.call(CLIENT, &format!("GET@{level} {{a}}other")), text(&count.to_string()));
    }
    let request = cluster.send_request(B, Request::new(script("{a}new", "INCR {a}new")));
    assert_eq!(cluster.reply_to(B, request), Reply::Int(1));
    assert_eq!(cluster.call(A, "GET@eventual a"), Reply::Nil, "the outcome is still missing");
}

#[test]
fn a_key_that_is_only_watched_is_locked_too() {
    story(Planted::WatchedNotLocked, |cluster| {
        let watch = Watch { key: "a".into(), version: None, as_of: Timestamp::ZERO };
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::Consensus { group: id, .. } if *id == group(B)),
        ));
        cluster.send_request(CLIENT, transaction(vec![watch], &["INCR c"]));
        cluster.pass(30);
        let write = cluster.send(A, "SET a 1");
        cluster.pass(30);
        !cluster.answers.contains_key(&(A, write))
    });
}

#[test]
fn only_its_own_outcome_releases_a_lock() {
    story(Planted::AnyOutcomeUnlocks, |cluster| {
        cluster.tampers = Some(Box::new(|_, message| {
            if let Message::Batch { message: BatchMessage::Outcome { id, .. }, .. } = message {
                id.time.0 -= 1;
            }
        }));
        cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.pass(40);
        cluster.send(A, "APPEND a later");
        cluster.tampers = None;
        in_the_end(cluster, "GET a") == text("1later")
    });
}

#[test]
fn a_new_leader_takes_over_the_locks() {
    story(Planted::NewLeaderForgetsLocks, |cluster| {
        commit_without_outcome(cluster);
        cluster.kill(A);
        cluster.send(CLIENT, "APPEND a later");
        // The sequencer's own node would get the outcome without a message.
        cluster.lost = Some(Box::new(|message| {
            let is_candidacy = matches!(message, Message::Consensus { from, message, .. }
                if from.node().0 == B as u64 + 1 && message.kind == proto::peer::ConsensusKind::RequestPreVote);
            is_outcome(message) || is_candidacy
        }));
        cluster.pass(1_000);
        cluster.lost = None;
        in_the_end(cluster, "GET a") == text("1later")
    });
}

#[test]
fn a_repeated_sub_batch_passes_the_writes_that_wait_for_its_batch() {
    story(Planted::RepeatWaitsInQueue, |cluster| {
        forward_without_series(cluster);
        cluster.lost = Some(Box::new(|message| is_news(message, A, B)));
        cluster.call(A, "SET a 5");
        let request = cluster.send_request(CLIENT, Request::new(script("a c", "GET a;SET a ?")));
        cluster.pass(20);
        cluster.send(B, "INCR a");
        cluster.pass(200);
        cluster.answers.contains_key(&(CLIENT, request))
    });
}

#[test]
fn the_writes_that_wait_go_before_the_next_batch() {
    story(Planted::PrepareJumpsQueue, |cluster| {
        let outcome = Rc::new(Cell::new(None));
        let kept = outcome.clone();
        cluster.lost = Some(Box::new(move |message| {
            let is_for_a = matches!(message, Message::Batch { group: id, .. } if *id == group(A));
            is_outcome(message) && is_for_a && kept.replace(Some(message.clone())).is_none()
        }));
        let first = cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.reply_to(CLIENT, first);
        let write = cluster.send(A, "INCR a");
        cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.pass(10);
        // The outcome arrives after the next sub-batch, while the lock is still young.
        cluster.tampers = Some(Box::new(move |to, message| {
            if to == A
                && let Some(late) = outcome.take()
            {
                *message = late;
            }
        }));
        cluster.send(CLIENT, "GET {a}other");
        cluster.reply_to(A, write) == Reply::Int(2)
    });
}

#[test]
fn the_reads_that_wait_do_too() {
    story(Planted::ReadStarves, |cluster| {
        commit_without_outcome(cluster);
        let read = cluster.send(A, "GET a");
        send_losing(cluster, transaction(vec![], &BOTH), is_outcome, 30);
        cluster.reply_to(A, read) == text("1")
    });
}

#[test]
fn a_locked_key_is_not_shown_beside_a_write_that_followed_its_transaction() {
    for read in ["MGET@sequential a {a}later", "MGET@causal a {a}later"] {
        story(Planted::LaterVersionBesideLock, |cluster| {
            commit_without_outcome(cluster);
            cluster.call(CLIENT, "SET {a}later 1");
            before_the_outcome(cluster, A, request(read)) == Some(Reply::Array(vec![text("1"); 2]))
        });
    }
}

#[test]
fn a_lock_without_an_outcome_does_not_stop_other_keys_for_long() {
    story(Planted::StuckLockStopsQueue, |cluster| {
        commit_without_outcome(cluster);
        let command = parse(&words("INCR a")).expect("a command");
        let locked = cluster.send_request(A, Request { deadline_ms: Some(10_000), ..Request::new(command) });
        let other = cluster.send_by(A, ConnectionId(2), request("INCR {a}other"));
        reply_of(cluster, A, other) == Some(Reply::Int(1)) && reply_of(cluster, A, locked).is_none()
    });
}

#[test]
fn a_write_without_a_series_is_rejected_once_the_outcome_of_its_lock_is_overdue() {
    story(Planted::StuckLockStopsQueue, |cluster| {
        commit_without_outcome(cluster);
        forward_without_series(cluster);
        let locked = cluster.send_request(B, Request { deadline_ms: Some(10_000), ..request("INCR a") });
        cluster.pass(3_000);
        cluster.answers.contains_key(&(B, locked)) && reply_of(cluster, B, locked).is_none()
    });
}

#[test]
fn a_causal_assignment_of_a_locked_key_is_not_overtaken() {
    for stays_locked in [false, true] {
        let mut cluster = super::each_leads_its_shard(Planted::Nothing);
        commit_without_outcome(&mut cluster);
        let first = cluster.send(CLIENT, "MSET@causal a first {a}other first");
        let second = cluster.send(CLIENT, "SET@causal {a}other second");
        cluster.pass(if stays_locked { 500 } else { 30 });
        assert_eq!(cluster.answers.contains_key(&(CLIENT, second)), stays_locked);
        cluster.lost = None;
        assert_eq!(reply_of(&mut cluster, CLIENT, first).is_none(), stays_locked);
        assert_eq!(in_the_end(&mut cluster, "GET {a}other"), text("second"));
    }
}
