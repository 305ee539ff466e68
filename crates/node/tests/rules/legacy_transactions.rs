//! The rules of cross-shard transactions without a sequencer, which a cluster uses during an
//! upgrade.
//!
//! The client is at the leader of `c`. So `b` prepares, `a` decides, and every step is a message
//! that can be lost.

use super::{
    A, B, CLIENT, after, each_leads_its_shard, group, in_the_end, is_news, only_without, send_losing,
};
use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use node::planted::Planted;
use proto::command::Request;
use proto::commands::parse;
use proto::error::ErrorKind;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation};
use proto::log_entry::{ChannelPosition, EntryAction, LogEntry};
use proto::ops::{Transaction, Watch};
use proto::outcome::Outcome;
use proto::peer::Message;
use proto::reply::Reply;
use proto::two_phase::{Commit, Prepare, TransactionId};
use proto::versions::Versions;
use std::cell::Cell;
use std::rc::Rc;

const BOTH: [&str; 2] = ["INCR b", "INCR a"];

#[track_caller]
fn story(bug: Planted, ends_well: impl Fn(&mut Cluster) -> bool) {
    only_without(bug, |planted| ends_well(&mut each_leads_its_shard(planted, Versions::BATCHES - 1)));
}

fn is_step(message: &Message) -> bool {
    matches!(message, Message::TwoPhase { .. })
}

fn is_commit(message: &Message) -> bool {
    matches!(message, Message::ForwardWrite { forward, .. } if matches!(forward.action, EntryAction::Commit(_)))
}

fn is_whole(cluster: &mut Cluster) -> bool {
    in_the_end(cluster, "GET a") == cluster.call(A, "GET b")
}

fn if_b_is_absent(line: &str) -> Request {
    transaction(vec![Watch { key: "b".into(), version: None, as_of: Timestamp::ZERO }], &[line])
}

#[test]
fn nothing_is_committed_unless_all_have_prepared() {
    story(Planted::CommittedWithoutAll, |cluster| {
        cluster.call(A, "SET b 1");
        cluster.send_request(CLIENT, if_b_is_absent("INCR a"));
        in_the_end(cluster, "GET a") == Reply::Nil
    });
}

#[test]
fn a_commit_is_rejected_after_a_participant_received_an_abort() {
    story(Planted::AbortNotLogged, |cluster| {
        send_losing(cluster, transaction(vec![], &BOTH), is_commit, 500);
        is_whole(cluster)
    });
}

#[test]
fn a_commit_is_remembered_until_all_have_it() {
    story(Planted::ForgottenEarly, |cluster| {
        send_losing(cluster, transaction(vec![], &BOTH), is_step, 500);
        is_whole(cluster)
    });
}

#[test]
fn a_commit_without_a_reply_is_unknown() {
    story(Planted::UnknownReportedAsAbort, |cluster| {
        let has_left = Rc::new(Cell::new(false));
        let seen = has_left.clone();
        cluster.tampers = Some(Box::new(move |_, message| seen.set(seen.get() || is_commit(message))));
        let request = cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.until("the commit leaves", |_| has_left.get());
        cluster.cut = Some(CLIENT);
        assert_eq!(in_the_end(cluster, "GET b"), text("1"));
        matches!(cluster.outcome_of(CLIENT, request, "EXEC"), Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown)
    });
}

#[test]
fn a_commit_is_later_than_every_prepared_part() {
    story(Planted::TimestampOfFirstPart, |cluster| {
        cluster.ahead_ms[B] = 200;
        send_losing(
            cluster,
            transaction(vec![], &BOTH),
            |message| is_step(message) || is_news(message, B, A),
            30,
        );
        cluster.call(B, "GET a") == cluster.call(B, "GET@sequential b")
    });
}

#[test]
fn no_part_is_earlier_than_its_commit() {
    story(Planted::TimestampPerShard, |cluster| {
        cluster.ahead_ms[A] = 200;
        send_losing(cluster, transaction(vec![], &BOTH), |message| is_news(message, A, B), 30);
        let [commit, part] = ["GET a", "GET b"].map(|line| match cluster.outcome(A, line) {
            Outcome::Done { certificate, .. } => certificate.version,
            Outcome::Failed(failure) => panic!("{failure:?}"),
        });
        commit <= part
    });
}

#[test]
fn writes_wait_for_the_outcome_of_a_prepared_part() {
    for write in ["APPEND b later", "APPEND@eventual b later"] {
        story(Planted::WriteThroughLock, |cluster| {
            send_losing(cluster, transaction(vec![], &BOTH), is_step, 30);
            assert_eq!(cluster.call(A, "GET a"), text("1"));
            cluster.call(A, write);
            in_the_end(cluster, "GET b") == text("1later")
        });
    }
}

#[test]
fn linearizable_reads_wait_for_it_too() {
    for bug in [Planted::PreparedKeyRead, Planted::OldPartLocksNothing] {
        story(bug, |cluster| {
            send_losing(cluster, transaction(vec![], &BOTH), is_step, 30);
            cluster.call(A, "GET a") == cluster.call(B, "GET b")
        });
    }
}

#[test]
fn transactions_that_have_held_each_others_shards_do_not_do_so_again() {
    let mut cluster = each_leads_its_shard(Planted::Nothing, Versions::BATCHES - 1);
    let body = transaction(vec![], &["INCR b", "INCR c", "INCR a"]);
    for within_ms in [250, 80, 80] {
        let sent = [B, CLIENT].map(|at| (at, cluster.send_request(at, body.clone())));
        cluster.pass(within_ms);
        assert!(sent.iter().all(|request| cluster.answers.contains_key(request)), "within {within_ms} ms");
    }
    assert_eq!(cluster.call(A, "GET b"), Reply::bulk("6"));
}

#[test]
fn a_key_that_is_only_watched_stays_as_it_is_until_the_commit() {
    story(Planted::WatchedNotLocked, |cluster| {
        send_losing(cluster, if_b_is_absent("INCR a"), is_commit, 30);
        cluster.call(A, "SET b 1");
        cluster.call(A, "GET a") == in_the_end(cluster, "GET a")
    });
}

#[test]
fn a_pipeline_does_not_overtake_its_transaction() {
    story(Planted::PipelineOvertakes, |cluster| {
        cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.call(CLIENT, "INCR a") == Reply::Int(2)
    });
}

#[test]
fn a_counter_that_expires_between_the_phases_does_not_stay_for_ever() {
    story(Planted::LockedKeyExpires, |cluster| {
        cluster.call(A, "SET b 5 PX 200");
        send_losing(cluster, Request::new(script("a b", "INCR b;INCR a")), is_step, 250);
        in_the_end(cluster, "MGET a b") == Reply::Array(vec![text("1"), Reply::Nil])
    });
}

#[test]
fn a_value_derived_by_a_script_waits_for_the_dependencies_of_its_source() {
    story(Planted::DotsStayInTheirShard, |cluster| {
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::Consensus { group: id, .. } if *id == group(A)),
        ));
        cluster.call(B, "SET@causal a cause");
        cluster.call(B, "SET@causal b 1");
        cluster.pass(50);
        cluster.send_request(CLIENT, Request::new(script("b c", "GET b;SET c ?")));
        cluster.pass(200);
        let early = cluster.call(A, "GET c");
        cluster.lost = None;
        (early, in_the_end(cluster, "GET c")) == (Reply::Nil, text("2"))
    });
}

#[test]
fn the_shards_validate_the_read_set_of_a_script() {
    story(Planted::WatchCheckedByCoordinator, |cluster| {
        let body = Request::new(script("a b", "GET a;SET a ?;INCR b"));
        (0..3).for_each(|at| _ = cluster.send_request(at, body.clone()));
        is_whole(cluster)
    });
}

#[test]
fn a_script_does_not_answer_from_a_replica_that_is_behind() {
    story(Planted::ReadSetNotValidated, |cluster| {
        cluster.lost = Some(Box::new(|message| is_news(message, B, CLIENT)));
        cluster.call(A, "SET b new");
        let request = cluster.send_request(CLIENT, Request::new(script("a b", "GET a;GET b")));
        cluster.reply_to(CLIENT, request) == text("new")
    });
}

// The other rules are those of one state machine.

fn id() -> TransactionId {
    TransactionId { latest: Timestamp(100), ..TransactionId::default() }
}

fn part() -> Transaction {
    let steps = parse(&words("INCR a")).expect("it has the expected type").into_step().into_iter().collect();
    Transaction { steps, ..Transaction::default() }
}

fn entry(at: u64, action: EntryAction) -> LogEntry {
    let position = ChannelPosition {
        coordinator: CoordinatorId(1),
        incarnation: Incarnation(1),
        number: 1,
        previous: 0,
        acknowledged: 0,
    };
    LogEntry::Write { proposed: Timestamp(at), position, client: None, action }
}

fn prepared() -> LogEntry {
    entry(10, EntryAction::Prepare(Box::new(Prepare { id: id(), transaction: part() })))
}

fn decided(committed: Option<Timestamp>) -> LogEntry {
    LogEntry::Decided { proposed: Timestamp(30), id: id(), committed }
}

#[test]
fn a_commit_is_too_late_once_its_abort_record_is_dropped() {
    let commit =
        EntryAction::Commit(Box::new(Commit { id: id(), participants: Vec::new(), transaction: part() }));
    let entries = [decided(None), entry(200, commit)];
    only_without(Planted::PreparesTooLate, |planted| after(planted, &entries).freeze().keys() == 0);
}

#[test]
fn a_snapshot_has_the_prepared_part() {
    let entries = [prepared(), decided(Some(Timestamp(15)))];
    only_without(Planted::LocksNotInSnapshot, |planted| after(planted, &entries).freeze().keys() == 1);
}

/// A leader may change meanwhile, and its own entries move the time on.
#[test]
fn until_its_outcome_a_prepared_part_holds_the_safe_time_back() {
    let entries = [prepared(), LogEntry::Empty { proposed: Timestamp(20) }, decided(Some(Timestamp(15)))];
    only_without(Planted::SafeTimeShowsHalf, |planted| {
        [1, 2, 3].map(|count| after(planted, &entries[..count]).safe_time().0) == [9, 9, 30]
    });
}
