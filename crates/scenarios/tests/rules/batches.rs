//! The rules of the sequencer, which runs at the leader of `b`.

use super::{
    A, B, CLIENT, after, each_leads_its_shard, group, in_the_end, is_news, is_outcome, only_without,
    reply_of, send_losing, story,
};
use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::commands::parse;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, NodeId};
use proto::log::batch::{BatchCommit, BatchId, SubBatch};
use proto::log::entry::LogEntry;
use proto::ops::Watch;
use proto::peer::Message;
use proto::peer::eviction::Victims;
use proto::peer::quota::Quota;
use proto::peer::sequencer::{BatchMessage, HOME};
use proto::request::command::Request;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::watch::Scope;

pub(super) const BOTH: [&str; 2] = ["INCR c", "INCR a"];

fn ones() -> Option<Reply> {
    Some(Reply::Array(vec![Reply::Int(1); 2]))
}

fn eval(cluster: &mut Cluster, keys: &str, source: &str) -> Option<Reply> {
    let request = cluster.send_request(CLIENT, Request::new(script(keys, source)));
    reply_of(cluster, CLIENT, request)
}

pub(super) fn is_read_of_a(message: &Message) -> bool {
    match message {
        Message::ForwardRead { group: to, .. } => *to == group(A),
        Message::ReadBundle(bundle) => bundle.legs.iter().any(|leg| leg.group == group(A)),
        _ => false,
    }
}

/// Makes the reply to a read show a version that is newer than all before it.
pub(super) fn shows_newer_version(message: &mut Message, newest: &mut Timestamp) {
    let mut after = |as_of: Timestamp| {
        *newest = as_of.max(*newest).next();
        *newest
    };
    match message {
        Message::ReadReply { outcome: Outcome::Done { certificate, .. }, seen, .. } => {
            *seen = after(certificate.as_of)
        }
        Message::BundleReply(reply) => {
            for leg in &mut reply.legs {
                leg.seen = after(leg.as_of);
            }
        }
        _ => {}
    }
}

fn attempt_of(message: &Message) -> Option<u32> {
    let Message::Batch { message, .. } = message else { return None };
    message.sub_batch().map(|sub_batch| sub_batch.attempt)
}

#[test]
fn a_lost_reply_is_repeated_from_the_dedup_table() {
    story(Planted::AnswersNotKept, |cluster| {
        let is_reply = |message: &Message| matches!(message, Message::SequencerReplies { .. });
        let request = send_losing(cluster, transaction(vec![], &BOTH), is_reply, 100);
        reply_of(cluster, CLIENT, request) == ones() && in_the_end(cluster, "GET a") == text("1")
    });
}

#[test]
fn nothing_is_committed_if_one_shard_rejects_its_sub_batch() {
    only_without(Planted::CommittedWithoutAll, |planted| {
        let mut cluster = Cluster::with(3, 3, Some(100_000), planted).upgraded();
        cluster.call(CLIENT, "SET c 1");
        let too_large = format!("SET a {}", "x".repeat(200_000));
        cluster.send_request(CLIENT, transaction(vec![], &["DEL c", &too_large]));
        in_the_end(&mut cluster, "MGET a c") == Reply::Array(vec![Reply::Nil, text("1")])
    });
}

#[test]
fn a_shard_that_misses_the_outcome_learns_it_from_the_home_shard() {
    story(Planted::ForgottenEarly, |cluster| {
        send_losing(cluster, transaction(vec![], &["INCR b", "INCR a"]), is_outcome, 50);
        in_the_end(cluster, "MGET a b") == Reply::Array(vec![text("1"); 2])
    });
}

#[test]
fn a_deposed_sequencer_does_not_abort_a_batch_whose_commit_it_has_proposed() {
    story(Planted::AbortsAfterProposing, |cluster| {
        let is_for_sequencer =
            |message: &Message| matches!(message, Message::Consensus { .. }) && is_news(message, B, B);
        let request = send_losing(cluster, transaction(vec![], &BOTH), is_for_sequencer, 1_500);
        reply_of(cluster, CLIENT, request) == ones() && in_the_end(cluster, "GET a") == text("1")
    });
}

#[test]
fn a_script_does_not_answer_from_a_replica_that_is_behind() {
    story(Planted::StaleCopyCounts, |cluster| {
        cluster.lost = Some(Box::new(|message| is_news(message, A, B)));
        cluster.call(A, "SET a new");
        eval(cluster, "a c", "GET c;GET a") == Some(text("new"))
    });
}

#[test]
fn only_the_vote_for_the_newest_sub_batch_counts() {
    story(Planted::OldVoteCounts, |cluster| {
        let lost = |message: &Message| is_news(message, A, B) || attempt_of(message) == Some(2);
        cluster.lost = Some(Box::new(lost));
        cluster.call(A, "SET a 5");
        send_losing(cluster, Request::new(script("a c", "GET a;SET a ?")), lost, 150);
        in_the_end(cluster, "GET a") == text("6")
    });
}

#[test]
fn a_script_that_runs_again_with_the_same_writes_needs_no_second_sub_batch() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.lost = Some(Box::new(|message| is_news(message, A, B) || attempt_of(message) == Some(2)));
    cluster.call(A, "SET a 5");
    assert_eq!(eval(&mut cluster, "a c", "INCR c;INCR a"), Some(Reply::Int(6)));
}

#[test]
fn a_script_does_not_use_a_copy_that_a_command_has_overwritten() {
    story(Planted::OverwrittenCopyKept, |cluster| {
        cluster.lost = Some(Box::new(|message| is_news(message, A, B)));
        cluster.send_by(CLIENT, ConnectionId(2), Request::new(script("a c", "INCR a")));
        let request = cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.reply_to(CLIENT, request);
        eval(cluster, "a c", "GET a") == Some(text("2"))
    });
}

#[test]
fn a_watch_sees_the_earlier_requests_of_its_batch() {
    story(Planted::WatchMissesItsBatch, |cluster| {
        let watch = Watch { key: "c".into(), version: None, as_of: Timestamp::ZERO };
        for id in 1..=2 {
            cluster.send_by(CLIENT, ConnectionId(id), transaction(vec![watch.clone()], &BOTH));
        }
        in_the_end(cluster, "GET a") == text("1")
    });
}

#[test]
fn a_write_that_changes_nothing_breaks_no_watch() {
    for is_script in [false, true] {
        let mut cluster = each_leads_its_shard(Planted::Nothing);
        let Outcome::Done { certificate, .. } = cluster.outcome(A, "SET c 1") else { panic!("no reply") };
        let watch = Watch { key: "c".into(), version: Some(certificate.version), as_of: certificate.as_of };
        let watching = transaction(vec![watch], &["INCR a"]);
        // A batch runs its scripts first.
        let bodies = if is_script {
            [watching, Request::new(script("b c", "SETNX c 2"))]
        } else {
            [transaction(vec![], &["SETNX c 2", "GET b"]), watching]
        };
        for (id, body) in (1..).zip(bodies) {
            cluster.send_by(CLIENT, ConnectionId(id), body);
        }
        assert_eq!(in_the_end(&mut cluster, "GET a"), text("1"));
    }
}

#[test]
fn a_watch_that_the_last_batch_has_broken_locks_no_key() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let watch = Watch { key: "a".into(), version: None, as_of: Timestamp::ZERO };
    cluster.lost = Some(Box::new(|message| is_news(message, A, B)));
    let request = cluster.send_request(CLIENT, transaction(vec![watch.clone()], &BOTH));
    assert_eq!(reply_of(&mut cluster, CLIENT, request), ones());
    cluster.lost = Some(Box::new(|message| is_news(message, A, B) || attempt_of(message).is_some()));
    let request = cluster.send_request(CLIENT, transaction(vec![watch], &BOTH));
    assert_eq!(reply_of(&mut cluster, CLIENT, request), Some(Reply::NilArray));
}

#[test]
fn all_shards_count_expiries_from_one_time() {
    story(Planted::TimePerShard, |cluster| {
        let is_sub_batch_of_a =
            |message: &Message| matches!(message, Message::Batch { group: to, .. } if *to == group(A));
        send_losing(
            cluster,
            transaction(vec![], &["SET c 1 PX 9000", "SET a 1 PX 9000"]),
            is_sub_batch_of_a,
            20,
        );
        let expiry = in_the_end(cluster, "PEXPIRETIME c");
        expiry != Reply::Int(-2) && expiry == cluster.call(A, "PEXPIRETIME a")
    });
}

#[test]
fn a_counter_that_expires_under_its_lock_does_not_stay_for_ever() {
    for body in [Request::new(script("a c", "INCR a;INCR c")), transaction(vec![], &BOTH)] {
        story(Planted::LockedKeyExpires, |cluster| {
            cluster.call(A, "SET a 5 PX 200");
            send_losing(cluster, body.clone(), is_outcome, 250);
            in_the_end(cluster, "MGET c a") == Reply::Array(vec![text("1"), Reply::Nil])
        });
    }
}

#[test]
fn a_commit_is_later_than_every_sub_batch() {
    story(Planted::TimestampOfFirstPart, |cluster| {
        cluster.ahead_ms[A] = 200;
        let lost = |message: &Message| is_outcome(message) || is_news(message, A, B);
        send_losing(cluster, transaction(vec![], &["INCR b", "INCR a"]), lost, 30);
        cluster.call(A, "GET b") == cluster.call(A, "GET@sequential a")
    });
}

#[test]
fn every_sub_batch_is_applied_after_the_commit_time() {
    story(Planted::TimestampPerShard, |cluster| {
        cluster.ahead_ms[B] = 200;
        let request = send_losing(cluster, transaction(vec![], &BOTH), |message| is_news(message, B, A), 40);
        let outcomes = [cluster.outcome_of(CLIENT, request, "EXEC"), cluster.outcome(A, "GET a")];
        matches!(outcomes, [Outcome::Done { certificate: commit, .. }, Outcome::Done { certificate: read, .. }] if commit.as_of < read.version)
    });
}

#[test]
fn a_pipeline_does_not_overtake_its_transaction() {
    story(Planted::PipelineOvertakes, |cluster| {
        cluster.send_request(CLIENT, transaction(vec![], &BOTH));
        cluster.call(CLIENT, "INCR c") == Reply::Int(2)
    });
}

#[test]
fn a_value_derived_by_a_script_has_the_dependencies_of_its_source() {
    story(Planted::DotsStayInTheirShard, |cluster| {
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::Consensus { group: id, .. } if *id == group(A)),
        ));
        cluster.call(B, "SET@causal a cause");
        cluster.call(B, "SET@causal b 1");
        cluster.pass(50);
        assert_eq!(eval(cluster, "b c", "GET b;SET c ?"), Some(Reply::OK));
        assert_eq!(cluster.call(A, "GET c"), text("2"));
        !cluster.achieved.dots.is_empty()
    });
}

#[test]
fn a_read_of_several_shards_does_not_show_half_of_a_transaction() {
    for read in ["MGET c a", "EXISTS c a"] {
        story(Planted::MgetLooksOnce, |cluster| {
            cluster.lost = Some(Box::new(is_read_of_a));
            let request = cluster.send(B, read);
            cluster.pass(20);
            send_losing(cluster, transaction(vec![], &BOTH), is_read_of_a, 50);
            cluster.reply_to(B, request) == in_the_end(cluster, read)
        });
    }
}

#[test]
fn a_sequential_read_of_several_shards_does_not_either() {
    story(Planted::MgetLooksOnce, |cluster| {
        let is_news_of_a = |message: &Message| is_news(message, A, B);
        send_losing(cluster, transaction(vec![], &BOTH), is_news_of_a, 100);
        cluster.call(B, "MGET@sequential c a") == Reply::Array(vec![text("1"); 2])
    });
}

#[test]
fn keys_that_expire_together_are_read_together_although_one_clock_is_ahead() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let request = cluster.send_request(B, transaction(vec![], &["SET a 1 PX 500", "SET c 1 PX 500"]));
    cluster.reply_to(B, request);
    cluster.pass(200);
    cluster.lost = Some(Box::new(|message| is_news(message, A, CLIENT)));
    cluster.ahead_ms[A] = 400;
    assert_eq!(cluster.call(B, "GET a"), Reply::Nil);
    assert_eq!(cluster.call(B, "MGET a c"), Reply::Array(vec![Reply::Nil; 2]));
}

#[test]
fn a_read_waits_if_its_key_expires_before_a_time_that_the_leader_cannot_accept() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    let request = cluster.send_request(B, transaction(vec![], &["SET a 1 PX 500", "SET c 1 PX 500"]));
    cluster.reply_to(B, request);
    cluster.pass(200);
    cluster.lost = Some(Box::new(|message| is_news(message, A, CLIENT)));
    cluster.ahead_ms[A] = 400;
    cluster.ahead_ms[CLIENT] = -400;
    assert_eq!(cluster.call(B, "GET a"), Reply::Nil);
    assert_eq!(cluster.call(B, "MGET a c"), Reply::Array(vec![Reply::Nil; 2]));
}

#[test]
fn a_vote_from_the_future_does_not_move_the_time_of_other_shards() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.call(B, "SET b 1 PX 60000");
    cluster.tampers = Some(Box::new(|_, message| {
        if let Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } = message {
            vote.as_of = Timestamp::from_wall_ms(vote.as_of.wall_ms() + 75_000);
        }
    }));
    let request = cluster.send_request(CLIENT, transaction(vec![], &["INCR a", "INCR c"]));
    assert_eq!(reply_of(&mut cluster, CLIENT, request), None);
    cluster.tampers = None;
    assert_eq!(in_the_end(&mut cluster, "MGET a b"), Reply::Array(vec![Reply::Nil, text("1")]));
}

#[test]
fn a_read_that_the_sequencer_rejects_is_sent_again() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    // Every reply shows a new version, so the read goes to the sequencer. The first vote is too far
    // ahead.
    let mut seen = Timestamp::ZERO;
    let mut votes = 0;
    cluster.tampers = Some(Box::new(move |_, message| match message {
        Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => {
            votes += 1;
            vote.as_of = Timestamp::from_wall_ms(vote.as_of.wall_ms() + if votes == 1 { 75_000 } else { 0 });
        }
        other => shows_newer_version(other, &mut seen),
    }));
    let request = cluster.send(CLIENT, "MGET a b");
    assert_eq!(reply_of(&mut cluster, CLIENT, request), Some(Reply::Array(vec![Reply::Nil; 2])));
}

#[test]
fn a_time_to_live_is_not_counted_from_before_it_was_set() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.lost = Some(Box::new(|message| attempt_of(message).is_some()));
    let request = cluster.send_request(CLIENT, transaction(vec![], &["GET c", "PTTL a"]));
    cluster.pass(30);
    cluster.call(A, "SET a 1 PX 9000");
    cluster.lost = None;
    let Some(Reply::Array(replies)) = reply_of(&mut cluster, CLIENT, request) else { panic!("no reply") };
    std::assert_matches!(replies[1], Reply::Int(8_000..=9_000), "{replies:?}");
}

// The other rules are those of one state machine.

const ID: BatchId = BatchId { time: Timestamp(5), node: NodeId(1) };

fn prepared(at: u64) -> LogEntry {
    let steps = parse(&words("INCR a")).expect("a command").into_step().into_iter().collect();
    let sub_batch = SubBatch { id: ID, attempt: 1, time: Timestamp(5), steps, ..SubBatch::default() };
    LogEntry::BatchPrepare { proposed: Timestamp(at), sub_batch: Box::new(sub_batch) }
}

fn outcome(at: u64, committed: Option<Timestamp>) -> LogEntry {
    LogEntry::BatchOutcome { is_awaited: true, proposed: Timestamp(at), id: ID, committed }
}

fn commit(at: u64) -> LogEntry {
    let commit = BatchCommit { id: ID, participants: vec![HOME], ..BatchCommit::default() };
    LogEntry::BatchCommit { proposed: Timestamp(at), commit: Box::new(commit) }
}

#[test]
fn an_abort_behind_the_commit_does_not_drop_the_home_shards_sub_batch() {
    let entries = [prepared(10), commit(20), outcome(30, None)];
    only_without(Planted::HomePartAfterCommit, |planted| after(planted, &entries).freeze().keys() == 1);
}

#[test]
fn eviction_spares_a_key_that_is_locked_or_has_another_version() {
    let written = [prepared(10), commit(20)];
    let version = after(Planted::Nothing, &written).as_shard().expect("a shard").state().version_of(b"a");
    let evict = |version| LogEntry::Evict {
        proposed: Timestamp(40),
        victims: Victims { keys: vec![("a".into(), version)], max_history_bytes: None },
    };
    let id = BatchId { time: Timestamp(25), ..ID };
    let sub_batch =
        SubBatch { id, attempt: 1, time: id.time, reads: vec!["a".into()], ..SubBatch::default() };
    let lock = LogEntry::BatchPrepare { proposed: Timestamp(30), sub_batch: Box::new(sub_batch) };
    let keys_after = |more: &[LogEntry]| after(Planted::Nothing, &[&written, more].concat()).freeze().keys();
    assert_eq!(keys_after(&[evict(version)]), 0);
    assert_eq!(keys_after(&[evict(Timestamp(version.0 - 1))]), 1);
    assert_eq!(keys_after(&[lock, evict(version)]), 1);
}

#[test]
fn a_sub_batch_records_its_write_of_a_key_whose_version_is_the_time_of_the_batch() {
    let record = LogEntry::RecordChanges {
        proposed: Timestamp(1),
        scope: Some(Scope::Key("a".into())),
        max_bytes: 9_000,
    };
    let bytes_at = |time| {
        let id = BatchId { time: Timestamp(25), ..ID };
        let steps = parse(&words("SET a 1")).expect("it is valid").into_step().into_iter().collect();
        let sub_batch = Box::new(SubBatch { id, attempt: 1, time, steps, ..SubBatch::default() });
        let proposed = Timestamp(30);
        let committed = Some(Timestamp(30));
        let again = [
            LogEntry::BatchPrepare { proposed, sub_batch },
            LogEntry::BatchOutcome { is_awaited: true, proposed, id, committed },
        ];
        after(Planted::Nothing, &[&[record.clone(), prepared(10), commit(20)][..], &again].concat()).bytes()
    };
    assert_eq!(bytes_at(Timestamp(20)), bytes_at(Timestamp(25)));
}

#[test]
fn from_protocol_17_the_changes_of_one_time_are_ordered_by_slot() {
    let keys_in = |version| {
        let proposed = Timestamp(1);
        let scope = Some(Scope::Prefix("".into()));
        let steps = ["SET a 1", "SET b 1", "SET c 1", "DEL b"]
            .map(|line| parse(&words(line)).expect("it is valid").into_step().expect("it is a step"));
        let sub_batch =
            SubBatch { id: ID, attempt: 1, time: ID.time, steps: steps.into(), ..SubBatch::default() };
        let entries = [
            LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 20), seed: 1 },
            LogEntry::Rules { proposed, version },
            LogEntry::RecordChanges { proposed, scope, max_bytes: 9_000 },
            LogEntry::BatchPrepare { proposed: Timestamp(10), sub_batch: Box::new(sub_batch) },
            commit(20),
        ];
        let machine = after(Planted::Nothing, &entries);
        let changes = machine.change_history().expect("it records").after(Timestamp::ZERO);
        changes.map(|change| format!("{} {}", change.event, change.key.escape_ascii())).collect::<Vec<_>>()
    };
    assert_eq!(keys_in(16), ["set a", "set b", "set c", "del b"]);
    assert_eq!(keys_in(17), ["set b", "del b", "set c", "set a"]);
}

#[test]
fn an_abort_before_the_commit_prevents_it() {
    let machine = after(Planted::Nothing, &[prepared(10), outcome(20, None), commit(30)]);
    let status = machine.as_shard().expect("a shard").batches().status(ID, HOME);
    assert_eq!((machine.freeze().keys(), status), (0, shard::BatchStatus::Aborted));
}

#[test]
fn a_delayed_sub_batch_of_a_finished_batch_is_not_stored_again() {
    let entries = [prepared(10), outcome(30, Some(Timestamp(15))), prepared(40)];
    only_without(Planted::PreparesTooLate, |planted| after(planted, &entries).safe_time() == Timestamp(40));
}

#[test]
fn a_snapshot_has_the_sub_batch_and_the_items_that_expired_under_its_lock() {
    let ms = |ms| Timestamp::from_wall_ms(ms).0;
    let sub_batch = |id, time, line| {
        let steps = parse(&words(line)).expect(line).into_step().into_iter().collect();
        let sub_batch = SubBatch { id, attempt: 1, time: Timestamp(time), steps, ..SubBatch::default() };
        LogEntry::BatchPrepare { proposed: Timestamp(time), sub_batch: Box::new(sub_batch) }
    };
    let first = BatchId::default();
    let first = BatchId { node: NodeId(1), ..first };
    let entries = [
        sub_batch(first, ms(10), "SET a 1 PX 50"),
        LogEntry::BatchOutcome {
            is_awaited: true,
            proposed: Timestamp(ms(12)),
            id: first,
            committed: Some(Timestamp(ms(11))),
        },
        sub_batch(ID, ms(20), "PERSIST a"),
        LogEntry::Empty { proposed: Timestamp(ms(100)) },
        outcome(ms(110), Some(Timestamp(ms(21)))),
    ];
    only_without(Planted::LocksNotInSnapshot, |planted| after(planted, &entries).freeze().keys() == 1);
}

/// A leader may change meanwhile, and other keys are written.
#[test]
fn until_its_outcome_a_sub_batch_holds_the_safe_time_of_its_keys_back() {
    let entries =
        [prepared(10), LogEntry::Empty { proposed: Timestamp(20) }, outcome(30, Some(Timestamp(15)))];
    only_without(Planted::SafeTimeShowsHalf, |planted| {
        let safe_times = |count: usize| {
            ["GET a", "GET b"].map(|line| {
                let Some(proto::ops::Step::Read(read)) = parse(&words(line)).expect(line).into_step() else {
                    panic!("{line} reads")
                };
                after(planted, &entries[..count]).as_shard().expect("a shard").safe_time_for_read(&read).0
            })
        };
        [1, 2, 3].map(safe_times) == [[9, 10], [9, 20], [30, 30]]
    });
}
