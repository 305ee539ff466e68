//! One story for each rule of weak writes in a partition that outlasts expiries and quotas.

use super::only_without;
use crate::busy::lose_appends_to;
use crate::cluster::lines::{transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::ids::{ConnectionId, GroupId};
use proto::peer::Message;
use proto::request::command::Request;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::request::error::ErrorKind;
use proto::request::level::{Ladder, Level};
use proto::request::outcome::Outcome;
use proto::request::session::token_without_stranded_writes;
use proto::request::superseded::Superseded;
use proto::values::reply::Reply;
use proto::wire::SharedOperation;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use weak::limits::MAX_SPARE_COPY_BYTES;

/// A node of the majority, and the node that is cut off.
pub(super) const HOME: usize = 0;
pub(super) const AWAY: usize = 2;
/// It leaves room for about 50 histories, and for 500 unresolved writes.
pub(super) const LIMIT_BYTES: u64 = 600_000;

/// A broken invariant also ends a story badly.
#[track_caller]
fn story(bug: Planted, ends_well: impl Fn(&mut Cluster) -> bool) {
    only_without(bug, |planted| {
        let mut cluster = Cluster::with(3, 1, Some(LIMIT_BYTES), planted).upgraded();
        catch_unwind(AssertUnwindSafe(|| ends_well(&mut cluster))).unwrap_or(false)
    });
}

/// Cuts a node off once it has seen and promised everything.
pub(super) fn cut_off(cluster: &mut Cluster) {
    cluster.pass(1_200);
    cluster.part(&[AWAY]);
    cluster.pass(1_500);
}

pub(super) fn heal(cluster: &mut Cluster) {
    cluster.part(&[]);
    cluster.until("all writes are resolved", |it| {
        it.cores.iter().flatten().all(|core| core.held_operations() == 0)
    });
}

/// Sends these lines in pipelines, and returns their outcomes.
pub(super) fn pipeline(
    cluster: &mut Cluster,
    at: usize,
    lines: impl Iterator<Item = String>,
) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for lines in lines.collect::<Vec<_>>().chunks(100) {
        let sent: Vec<u64> = lines.iter().map(|line| cluster.send(at, line)).collect();
        outcomes.extend(sent.into_iter().map(|request| cluster.outcome_of(at, request, "a reply")));
    }
    outcomes
}

/// Deletes far more keys than the quota has histories for. Returns whether no request failed.
pub(super) fn delete_many(cluster: &mut Cluster) -> bool {
    let lines = (0..2_000).flat_map(|key| [format!("SET job:{key} 1"), format!("DEL job:{key}")]);
    pipeline(cluster, HOME, lines).iter().all(|outcome| matches!(outcome, Outcome::Done { .. }))
}

pub(super) fn weak_transaction(cluster: &mut Cluster, at: usize, lines: &[&str]) -> Reply {
    let mut request = transaction(Vec::new(), lines);
    request.ladder = Level::Eventual.into();
    let request = cluster.send_request(at, request);
    cluster.reply_to(at, request)
}

fn conflicts(cluster: &mut Cluster, key: &str) -> Vec<String> {
    let all = Superseded::read(&cluster.call(HOME, &format!("CONFLICTS {key}"))).expect("conflicts");
    all.iter().map(|lost| format!("{}: {}", lost.write, lost.by.word())).collect()
}

/// Commits a cart, and renews it at the node that is cut off until long after its committed expiry.
fn renew_cart_offline(cluster: &mut Cluster) {
    cluster.call(HOME, "HSET cart old 1");
    cluster.call(HOME, "PEXPIRE cart 3500");
    cut_off(cluster);
    for field in 0..5 {
        cluster.call(AWAY, &format!("HSET@eventual cart {field} 1"));
        cluster.call(AWAY, "PEXPIRE@eventual cart 900");
        cluster.pass(400);
    }
    cluster.call(AWAY, "PEXPIRE@eventual cart 60000");
    assert_eq!(
        (cluster.call(AWAY, "HLEN@eventual cart"), cluster.call(HOME, "HLEN cart")),
        (Reply::Int(6), Reply::Int(0))
    );
}

#[test]
fn keys_expire_on_a_node_that_is_cut_off() {
    story(Planted::WeakReadBySafeTime, |cluster| {
        cluster.call(HOME, "SET hits 7 PX 3000");
        cut_off(cluster);
        cluster.pass(500);
        let reads = ["GET@eventual hits", "GET@causal hits"].map(|line| cluster.call(AWAY, line));
        reads == [Reply::Nil, Reply::Nil] && cluster.call(AWAY, "INCR@causal hits") == Reply::Int(1)
    });
}

#[test]
fn a_renewal_extends_the_writes_before_it() {
    story(Planted::LifetimeNotMoved, |cluster| {
        renew_cart_offline(cluster);
        cluster.call(HOME, "HSET@eventual cart new 1");
        heal(cluster);
        cluster.call(HOME, "HLEN cart") == Reply::Int(6)
            && cluster.call(HOME, "HEXISTS cart old") == Reply::Int(0)
    });
}

#[test]
fn hits_of_a_closed_window_do_not_count_in_a_later_one() {
    story(Planted::ClosedWindowCounts, |cluster| {
        cut_off(cluster);
        for _ in 0..3 {
            weak_transaction(cluster, AWAY, &["INCR hits", "PEXPIRE hits 300 NX"]);
        }
        cluster.pass(400);
        weak_transaction(cluster, HOME, &["INCR hits", "PEXPIRE hits 60000 NX"]);
        heal(cluster);
        cluster.call(HOME, "GET hits") == text("1") && conflicts(cluster, "hits").is_empty()
    });
}

#[test]
fn a_renewed_value_returns_although_the_log_has_expired_it() {
    for restarts in [false, true] {
        story(Planted::CopyNotRestored, |cluster| {
            renew_cart_offline(cluster);
            if restarts {
                cluster.kill(AWAY);
                cluster.start(AWAY);
                cluster.part(&[AWAY]);
                cluster.pass(100);
            }
            heal(cluster);
            cluster.call(HOME, "HLEN cart") == Reply::Int(6)
                && matches!(cluster.call(HOME, "TTL cart"), Reply::Int(40..=60))
        });
    }
}

#[test]
fn a_renewed_value_returns_although_another_node_has_tried_to_renew_it_after_its_expiry() {
    let lengths = ["PEXPIRE cart 30000", "EXPIRE cart 30 NX", "PERSIST cart"].map(|renewal| {
        let cluster = &mut Cluster::new(3, 1).upgraded();
        renew_cart_offline(cluster);
        // The node hears from the others before its own writes arrive.
        cluster.lost = Some(Box::new(|message| {
            tentative_writes(message).iter().any(|write| write.dot.origin.node.0 == 3)
        }));
        cluster.part(&[]);
        cluster.pass(1_500);
        weak_transaction(cluster, HOME, &[renewal, "HLEN cart"]);
        cluster.pass(300);
        cluster.lost = None;
        heal(cluster);
        cluster.call(HOME, "HLEN cart")
    });
    assert_eq!(lengths, [6; 3].map(Reply::Int));
}

#[test]
fn a_value_that_a_late_expiry_removes_is_recorded_if_another_node_has_renewed_it() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let renewer = 1;
    cluster.call(HOME, "HSET cart old 1");
    cluster.call(HOME, "EXPIRE cart 600");
    cut_off(cluster);
    cluster.call(AWAY, "PEXPIRE@eventual cart 100");
    cluster.kill(AWAY);
    cluster.part(&[renewer]);
    cluster.pass(200);
    cluster.call(renewer, "EXPIRE@eventual cart 900");
    cluster.start(AWAY);
    cluster.part(&[renewer]);
    cluster
        .until("the expiry is applied", |it| it.cores[AWAY].iter().all(|core| core.held_operations() == 0));
    assert_eq!(cluster.call(HOME, "EXISTS cart"), Reply::Int(0));
    heal(cluster);
    let is_lost = |record: &ConflictRecord| matches!(record.loss, Loss::NotRestored(_));
    assert!(cluster.conflicts.iter().any(|(at, record)| *at == renewer && is_lost(record)));
}

#[test]
fn a_copy_has_what_the_other_side_did_to_the_value_before_it_expired() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "HSET cart apples 1 pears 1");
    cluster.call(HOME, "PEXPIRE cart 3500");
    cut_off(cluster);
    cluster.call(AWAY, "EXPIRE@eventual cart 60");
    cluster.call(HOME, "HDEL@eventual cart apples");
    cluster.call(HOME, "HSET@eventual cart plums 1");
    cluster.pass(1_500);
    assert_eq!(cluster.call(HOME, "EXISTS cart"), Reply::Int(0));
    // The leader gets the node's writes before the node gets the log.
    return_without_log(cluster, |_| true);
    cluster.lost = None;
    heal(cluster);
    assert_eq!(
        cluster.call(HOME, "HMGET cart apples pears plums"),
        Reply::Array(vec![Reply::Nil, text("1"), text("1")])
    );
}

#[test]
fn retries_and_the_expiry_of_a_single_writer_are_not_recorded_as_losses() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "SET hits 1");
    cut_off(cluster);
    cluster.call(AWAY, "INCR@eventual hits");
    cluster.call(AWAY, "PEXPIRE@eventual hits 100");
    for node in [AWAY, HOME] {
        pipeline(
            cluster,
            node,
            (1..=200).map(|id| format!("WITH sales eventual ID till:{id} DO INCR sales")),
        );
    }
    cluster.pass(200);
    heal(cluster);
    assert_eq!(cluster.call(HOME, "MGET hits sales"), Reply::Array(vec![Reply::Nil, text("200")]));
    let losses: Vec<_> = cluster.conflicts.iter().filter(|(_, record)| !record.loss.is_routine()).collect();
    assert!(losses.is_empty(), "{} losses, such as {:?}", losses.len(), losses[0]);
}

#[test]
fn a_renewed_value_is_recorded_if_another_took_its_place_before_the_renewal_ended() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "HSET cart old 1");
    cluster.call(HOME, "PEXPIRE cart 3000");
    cut_off(cluster);
    cluster.call(AWAY, "PEXPIRE@eventual cart 1500");
    cluster.pass(800);
    weak_transaction(cluster, HOME, &["HSET cart new 1", "EXPIRE cart 60"]);
    cluster.pass(1_500);
    heal(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(1));
    assert!(cluster.conflicts.iter().any(|(_, record)| matches!(record.loss, Loss::NotRestored(_))));
}

#[test]
fn no_value_returns_over_a_strong_removal_of_the_expired_key() {
    for removal in ["DEL cart", "GETDEL cart", "PEXPIRE cart -1", "FLUSHDB"] {
        story(Planted::CopyOverStrongWrite, |cluster| {
            cluster.call(HOME, "SADD cart old");
            cluster.call(HOME, "PEXPIRE cart 3000");
            cut_off(cluster);
            cluster.call(AWAY, "SADD@eventual cart new");
            cluster.call(AWAY, "PEXPIRE@eventual cart 60000");
            cluster.pass(500);
            cluster.call(HOME, removal);
            heal(cluster);
            cluster.call(HOME, "SISMEMBER cart old") == Reply::Int(0)
        });
    }
}

#[test]
fn a_new_expiry_supersedes_no_field() {
    story(Planted::ExpirySupersedesFields, |cluster| {
        cluster.call(HOME, "HSET cart old 1");
        cut_off(cluster);
        cluster.call(AWAY, "HSET@eventual cart new 1");
        cluster.call(HOME, "EXPIRE@eventual cart 60");
        heal(cluster);
        cluster.call(HOME, "HLEN cart") == Reply::Int(2)
    });
}

#[test]
fn a_write_that_missed_the_expiry_creates_no_permanent_key() {
    for is_compacted in [false, true] {
        story(Planted::MissedExpiryIgnored, |cluster| {
            cluster.call(HOME, "INCR hits");
            cut_off(cluster);
            cluster.call(AWAY, "INCR@eventual hits");
            cluster.call(HOME, "PEXPIRE hits 100");
            cluster.pass(200);
            assert!(!is_compacted || delete_many(cluster));
            heal(cluster);
            cluster.call(HOME, "GET hits") == Reply::Nil && conflicts(cluster, "hits") == ["INCRBY 1: expiry"]
        });
    }
}

#[test]
fn deletions_stay_within_the_budget_while_a_node_is_down() {
    story(Planted::QuotaNotEnforced, |cluster| {
        cluster.kill(AWAY);
        cluster.part(&[AWAY]);
        cluster.pass(1_500);
        let used = |cluster: &Cluster| cluster.cores[HOME].as_ref().expect("it runs").allocated_bytes();
        let was_bounded = delete_many(cluster) && used(cluster) <= LIMIT_BYTES / 8;
        cluster.start(AWAY);
        cluster.part(&[]);
        cluster.until("the filters are dropped", |cluster| used(cluster) == 0);
        was_bounded
    });
}

#[test]
fn after_compaction_only_the_keys_that_others_wrote_are_superseded() {
    story(Planted::FilterNotRead, |cluster| {
        cut_off(cluster);
        pipeline(cluster, AWAY, (0..200).map(|key| format!("SET@eventual own:{key} 1")));
        cluster.call(HOME, "DEL own:7");
        assert!(delete_many(cluster));
        heal(cluster);
        cluster.call(HOME, "DBSIZE") == Reply::Int(199) && conflicts(cluster, "own:7") == ["SET \"1\": floor"]
    });
}

#[test]
fn a_late_attempt_is_not_applied_after_its_id_has_left_the_window() {
    story(Planted::IdForgotten, |cluster| {
        let with_id = |level, number, key| format!("WITH {key} {level} ID c:{number} DO INCR {key}");
        cut_off(cluster);
        cluster.call(AWAY, &with_id("eventual", 1, "retried"));
        cluster.call(AWAY, &with_id("eventual", 2, "late"));
        cluster.call(HOME, &with_id("eventual", 1, "retried"));
        pipeline(cluster, HOME, (3..2_100).map(|number| with_id("linearizable", number, "other")));
        heal(cluster);
        [cluster.call(HOME, "GET retried"), cluster.call(HOME, "GET late")] == [text("1"), text("1")]
    });
}

#[test]
fn unresolved_writes_count_toward_the_memory_limit() {
    story(Planted::HeldWritesNotCounted, |cluster| {
        cut_off(cluster);
        cluster.call(AWAY, "INCR@eventual sales");
        cluster.pass(1_100);
        let outcomes = pipeline(cluster, AWAY, (0..1_000).map(|_| "INCR@eventual sales".to_owned()));
        let is_full =
            |outcome: &&Outcome| matches!(outcome, Outcome::Failed(it) if it.kind == ErrorKind::OutOfMemory);
        let accepted = 1_001 - outcomes.iter().filter(is_full).count();
        heal(cluster);
        (400..800).contains(&accepted) && cluster.call(HOME, "GET sales") == text(&accepted.to_string())
    });
}

#[test]
fn a_transaction_is_superseded_whole_if_it_would_be_torn() {
    story(Planted::TransactionInParts, |cluster| {
        cluster.call(HOME, "HSET cart book 1");
        cut_off(cluster);
        let replies =
            weak_transaction(cluster, AWAY, &["HINCRBY cart total 5", "HSET cart book 2", "HLEN cart"]);
        assert_eq!(replies, Reply::Array([5, 0, 2].map(Reply::Int).to_vec()));
        weak_transaction(cluster, AWAY, &["HINCRBY cart visits 1", "EXPIRE cart 60"]);
        cluster.call(HOME, "HSET cart book 3 total 100");
        heal(cluster);
        cluster.call(HOME, "HMGET cart book total visits")
            == Reply::Array(vec![text("3"), text("100"), text("1")])
            && matches!(cluster.call(HOME, "TTL cart"), Reply::Int(1..=60))
    });
}

#[test]
fn scores_bits_and_caps_of_two_sides_merge() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "ZADD board 1 low 2 spared");
    cut_off(cluster);
    for (at, score, bit) in [(AWAY, 9, 1), (HOME, 5, 2)] {
        cluster.call(at, &format!("ZADD@causal board GT {score} best"));
        cluster.call(at, &format!("SETBIT@causal days {bit} 1"));
        cluster.call(at, &format!("PFADD@causal visitors {bit}"));
        cluster.call(at, &format!("LPUSH@causal feed {bit} {score}"));
        cluster.call(at, "LTRIM@causal feed 0 2");
    }
    cluster.call(HOME, "ZADD@causal board 0 unseen");
    assert_eq!(cluster.call(AWAY, "ZREMRANGEBYSCORE@causal board -inf 1"), Reply::Int(1));
    heal(cluster);
    let lines = ["ZCARD board", "BITCOUNT days", "PFCOUNT visitors", "LLEN feed", "ZCOUNT board 9 9"];
    assert_eq!(lines.map(|line| cluster.call(HOME, line)), [3, 2, 2, 3, 1].map(Reply::Int));
}

#[test]
fn a_key_with_very_many_unresolved_writes_stays_correct_while_both_sides_write() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let increments = |count| (0..count).map(|_| "INCR@eventual sales".to_owned());
    cut_off(cluster);
    let last = pipeline(cluster, AWAY, increments(5_000)).pop();
    std::assert_matches!(last, Some(Outcome::Done { reply: Reply::Int(5_000), .. }), "{last:?}");
    pipeline(cluster, HOME, increments(300));
    cluster.part(&[]);
    let mut shown = 5_000;
    for written in 1..=100 {
        cluster.call(HOME, "INCR sales");
        let Reply::Int(now) = cluster.call(AWAY, "INCR@eventual sales") else { panic!("a number") };
        assert!(shown < now && now <= 5_300 + 2 * written, "{now} follows {shown}");
        shown = now;
    }
    heal(cluster);
    assert_eq!(cluster.call(AWAY, "GET sales"), text("5500"));
}

#[test]
fn a_healthy_cluster_sends_no_copy_and_keeps_no_permanent_rate_limit() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let requests = Rc::new(Cell::new(0));
    let counted = requests.clone();
    cluster.lost = Some(Box::new(move |message| {
        counted.set(counted.get() + u32::from(matches!(message, Message::CopiesWanted { .. })));
        false
    }));
    cluster.call(HOME, "SET session v EX 60");
    for at in [0, 1, 2, 0, 1, 2] {
        cluster.pass(300);
        assert_eq!(cluster.call(at, "GETEX@causal session EX 60"), text("v"));
        assert_eq!(cluster.call(at, "INCR@causal hits"), Reply::Int(1));
        cluster.call(at, "PEXPIRE@causal hits 200");
    }
    cluster.pass(300);
    assert_eq!((cluster.call(HOME, "EXISTS hits"), requests.get()), (Reply::Int(0), 0));
}

/// Renews a cart offline. Its node dies when it has sent the writes, before it is asked for a copy.
fn die_while_returning(cluster: &mut Cluster) {
    renew_cart_offline(cluster);
    die_when_asked_for_a_copy(cluster);
}

fn die_when_asked_for_a_copy(cluster: &mut Cluster) {
    let asked = Rc::new(Cell::new(false));
    let is_asked = asked.clone();
    cluster.lost = Some(Box::new(move |message| {
        is_asked.set(is_asked.get() || matches!(message, Message::CopiesWanted { .. }));
        matches!(message, Message::CopiesWanted { .. })
    }));
    cluster.part(&[]);
    cluster.until("the leader asks for a copy", |_| asked.get());
    cluster.kill(AWAY);
    cluster.part(&[AWAY]);
    cluster.until("all writes are resolved", |it| {
        it.cores.iter().flatten().all(|core| core.held_operations() == 0)
    });
}

#[test]
fn a_small_renewed_value_survives_if_its_origin_dies_while_it_returns() {
    only_without(Planted::NoSpareCopy, |planted| {
        let cluster = &mut Cluster::with_bug(3, 1, planted).upgraded();
        die_while_returning(cluster);
        cluster.call(HOME, "HLEN cart") == Reply::Int(6)
    });
}

#[test]
fn an_origin_sends_a_spare_copy_even_if_its_replica_lacks_the_expiry() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "HSET cart old 1");
    cluster.pass(1_200);
    // The log resolves the first expiry, but the origin does not hear of that.
    lose_appends_to(cluster, AWAY);
    cluster.call(AWAY, "PEXPIRE@eventual cart 900");
    cluster.pass(5);
    cluster.part(&[AWAY]);
    cluster.lost = None;
    cluster.call(AWAY, "PEXPIRE@eventual cart 60000");
    cluster.pass(2_500);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(0));
    die_when_asked_for_a_copy(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(1));
}

#[test]
fn the_limit_of_a_spare_copy_does_not_count_its_key_and_header() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, &format!("HSET cart 0 {}", "v".repeat(MAX_SPARE_COPY_BYTES - 10)));
    die_while_returning(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(6));
}

#[test]
fn a_large_renewed_value_is_recorded_if_its_origin_dies_while_it_returns() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, &format!("HSET cart 0 {}", "v".repeat(MAX_SPARE_COPY_BYTES + 1_000)));
    die_while_returning(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(5));
    cluster.start(AWAY);
    heal(cluster);
    assert!(cluster.conflicts.iter().any(|(_, record)| matches!(record.loss, Loss::NotRestored(_))));
}

#[test]
fn whatever_has_no_effect_is_recorded() {
    story(Planted::LossNotRecorded, |cluster| {
        renew_cart_offline(cluster);
        weak_transaction(cluster, AWAY, &["INCR hits", "PEXPIRE hits 10 NX"]);
        cluster.pass(100);
        weak_transaction(cluster, HOME, &["INCR hits", "PEXPIRE hits 60000 NX"]);
        cluster.call(HOME, "SET cart closed");
        heal(cluster);
        let count = |node, is_kind: fn(&Loss) -> bool| {
            cluster.conflicts.iter().filter(|(at, record)| *at == node && is_kind(&record.loss)).count()
        };
        let of = |node| {
            let superseded = count(node, |loss| matches!(loss, Loss::Superseded(..)));
            (
                superseded,
                count(node, Loss::is_routine),
                count(node, |loss| matches!(loss, Loss::NotRestored(_))),
            )
        };
        [of(HOME), of(AWAY)] == [(11, 7, 0), (11, 7, 1)]
    });
}

#[test]
fn after_compaction_the_fields_and_scores_of_two_origins_still_merge() {
    let cluster = &mut Cluster::with_memory(3, 1, Some(LIMIT_BYTES)).upgraded();
    cut_off(cluster);
    for (at, score) in [(AWAY, 9), (HOME, 5)] {
        pipeline(cluster, at, (0..100).map(|field| format!("HSET@eventual cart {at}:{field} 1")));
        cluster.call(at, &format!("HSET@eventual cart both {at}"));
        cluster.call(at, &format!("ZADD@eventual board GT {score} best"));
    }
    assert!(delete_many(cluster));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart"), Reply::Int(201));
    assert_eq!(conflicts(cluster, "cart"), [r#"HSET "both" "2": floor"#]);
    assert_eq!(cluster.call(HOME, "ZCOUNT board 9 9"), Reply::Int(1));
}

#[test]
fn a_bit_counts_toward_the_memory_limit_with_its_chunk_and_not_with_its_offset() {
    let cluster = &mut Cluster::with_memory(3, 1, Some(LIMIT_BYTES)).upgraded();
    cut_off(cluster);
    let outcomes =
        pipeline(cluster, AWAY, (0..600).map(|key| format!("SETBIT@eventual days:{key} 1200000 1")));
    let done = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Done { .. })).count() as u64;
    assert!((100..LIMIT_BYTES / 1_024).contains(&done) && done < 600, "{done} were done");
}

#[test]
fn a_retry_of_getex_gets_the_value() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "SET session v");
    for at in [HOME, AWAY] {
        assert_eq!(cluster.call(at, "WITH session eventual ID c:1 DO GETEX session EX 60"), text("v"));
        cluster.pass(100);
    }
}

#[test]
fn superseded_writes_before_those_that_need_a_copy_cause_no_repeated_proposals() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let each = |line: &'static str| (0..100).map(move |key| line.replace('#', &key.to_string()));
    pipeline(cluster, HOME, each("HSET cart:# old 1").chain(each("EXPIRE cart:# 600")));
    cut_off(cluster);
    pipeline(cluster, AWAY, each("HSET@eventual cart:# lost 1"));
    pipeline(cluster, HOME, each("DEL@eventual cart:#"));
    pipeline(cluster, AWAY, each("HSET@eventual cart:# new 1"));
    let entries = Rc::new(Cell::new(0));
    let sum = |message: &Message| match message {
        Message::Consensus { message, .. } => message.entries.iter().map(|entry| entry.data.len()).sum(),
        _ => 0,
    };
    let counted = entries.clone();
    cluster.lost = Some(Box::new(move |message| {
        counted.set(counted.get() + sum(message));
        false
    }));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "HLEN cart:99"), Reply::Int(1));
    assert!(entries.get() < 300_000, "the log has sent {} bytes", entries.get());
}

#[test]
fn a_ladder_sees_the_writes_that_stepped_down_on_another_connection() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let request = |line: &str| proto::commands::parse_request(&words(line)).expect("a data command").request;
    let call = |cluster: &mut Cluster, connection, line: &str| {
        let ladder = Ladder::parse(b"linearizable;300ms,eventual").expect("the ladder is valid");
        let id = cluster.send_by(AWAY, ConnectionId(connection), Request { ladder, ..request(line) });
        cluster.reply_to(AWAY, id)
    };
    cut_off(cluster);
    assert_eq!(call(cluster, 101, "SET session v"), Reply::OK);
    // The quorum is back, but the write has not reached it.
    cluster.lost = Some(Box::new(|message| matches!(message, Message::ReplicateTentative { .. })));
    cluster.part(&[]);
    cluster.pass(2_000);
    let plain = cluster.send_by(AWAY, ConnectionId(102), request("GET session"));
    cluster.until("the reply", |cluster| cluster.answers.contains_key(&(AWAY, plain)));
    let outcome = &cluster.answers[&(AWAY, plain)];
    assert!(matches!(outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Retry), "{outcome:?}");
    assert_eq!(call(cluster, 103, "GET session"), text("v"));
    cluster.lost = None;
    heal(cluster);
    cluster.call(HOME, "SET session later");
    assert_eq!(call(cluster, 104, "GET session"), text("later"));
}

/// Reconnects the node, but loses these messages of the log to it.
fn return_without_log(cluster: &mut Cluster, is_lost: impl Fn(GroupId) -> bool + 'static) {
    cluster.lost = Some(Box::new(
        move |message| matches!(message, Message::Consensus { group, to, .. } if to.node().0 == 3 && is_lost(*group)),
    ));
    cluster.part(&[]);
    cluster.pass(1_500);
}

#[test]
fn an_eventual_backlog_delays_no_strong_write_while_its_origin_catches_up() {
    let cluster = &mut Cluster::with(3, 1, Some(LIMIT_BYTES), Planted::Nothing).upgraded();
    cut_off(cluster);
    pipeline(cluster, AWAY, (0..200).map(|key| format!("SET@eventual {{shop}}:{key} 1")));
    return_without_log(cluster, |_| true);
    assert_eq!(cluster.call(HOME, "GET {shop}:0"), text("1"));
    assert_eq!([(); 2].map(|()| cluster.call(HOME, "INCR {shop}:orders")), [1, 2].map(Reply::Int));
}

#[test]
fn a_returning_node_accepts_weak_writes_although_the_data_of_others_has_filled_it() {
    let cluster = &mut Cluster::with(3, 2, Some(LIMIT_BYTES), Planted::Nothing).upgraded();
    cut_off(cluster);
    pipeline(cluster, AWAY, (0..400).map(|_| "INCR@eventual {a}".to_owned()));
    pipeline(cluster, HOME, (0..40).map(|key| format!("SET {{b}}:{key} {}", "v".repeat(10_000))));
    let late = cluster.group_of("a");
    assert_ne!(late, cluster.group_of("b"));
    return_without_log(cluster, move |group| group == late);
    assert_eq!(cluster.call(AWAY, "STRLEN@eventual {b}:39"), Reply::Int(10_000));
    assert_eq!(cluster.call(AWAY, "SET@eventual {a}:new 1"), Reply::OK);
    let outcomes = pipeline(cluster, AWAY, (0..400).map(|_| "INCR@eventual {a}".to_owned()));
    std::assert_matches!(outcomes.last(), Some(Outcome::Failed(it)) if it.kind == ErrorKind::OutOfMemory);
}

fn tentative_writes(message: &Message) -> &[SharedOperation] {
    match message {
        Message::ReplicateTentative { operations, .. } | Message::ProposeTentative { operations, .. } => {
            operations
        }
        _ => &[],
    }
}

/// Whether a message carries a tentative write with at least this number.
pub(super) fn has_write_from(message: &Message, number: u64) -> bool {
    tentative_writes(message).iter().any(|operation| operation.dot.number >= number)
}

pub(super) fn lose_from(cluster: &mut Cluster, number: u64) {
    cluster.lost = Some(Box::new(move |message| has_write_from(message, number)));
}

#[test]
fn a_copy_omits_a_write_that_the_value_has_from_another_attempt() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "SET hits 0 PX 3500");
    cut_off(cluster);
    for node in [AWAY, HOME] {
        cluster.call(node, "WITH hits eventual ID till:1 DO INCR hits");
    }
    cluster.call(AWAY, "EXPIRE@eventual hits 60");
    cluster.pass(1_500);
    heal(cluster);
    assert_eq!(cluster.call(HOME, "GET hits"), text("1"));
}

#[test]
fn a_copy_omits_a_duplicate_whose_verdict_only_a_snapshot_has() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.pass(1_200);
    cluster.call(HOME, "SET hits 0 PX 3500");
    cluster.pass(30);
    lose_from(cluster, 1);
    cluster.call(AWAY, "WITH hits eventual ID till:1 DO INCR hits");
    cluster.call(HOME, "WITH hits linearizable ID till:1 DO INCR hits");
    cluster.pass(30);
    // The majority resolves the duplicate, and compacts its log.
    let is_for_origin = |it: &Message| matches!(it, Message::Consensus { to, .. } if to.node().0 == 3);
    cluster.lost = Some(Box::new(move |it| has_write_from(it, 2) || is_for_origin(it)));
    cluster.pass(2_000);
    cluster.call(AWAY, "EXPIRE@eventual hits 600");
    cluster.part(&[AWAY]);
    for _ in 0..60 {
        cluster.call(HOME, &format!("SET filler {}", "x".repeat(400_000)));
        cluster.pass(200);
    }
    cluster.part(&[]);
    lose_from(cluster, 2);
    cluster.until("the origin has the snapshot", |it| {
        it.cores[AWAY].as_ref().is_some_and(|it| it.held_operations() == 1)
    });
    cluster.lost = None;
    heal(cluster);
    assert_eq!(cluster.call(HOME, "GET hits"), text("1"));
}

#[test]
fn a_session_with_a_stranded_write_is_offered_a_token_without_it() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cut_off(cluster);
    cluster.call(AWAY, "INCR@causal stranded");
    let token = cluster.token(AWAY);
    let mut offer = |at, command: &str| {
        let level = if command == "GET k" { "causal" } else { "linearizable" };
        match cluster.outcome(at, &format!("WITH k {level} AFTER {token} DO {command}")) {
            Outcome::Failed(failure) => token_without_stranded_writes(&failure.message).map(str::to_owned),
            done @ Outcome::Done { .. } => panic!("{done:?}"),
        }
    };
    assert_eq!(offer(AWAY, "SET k 1"), None, "the minority side would fail it anyway");
    let offers = ["SET k 1", "GET k", "BLPOP k 0"].map(|command| offer(HOME, command).expect(command));
    for offered in offers {
        assert_eq!(cluster.call(HOME, &format!("WITH k linearizable AFTER {offered} DO SET k 1")), Reply::OK);
    }
}

/// Removes all but an origin's first write from a message.
pub(super) fn pass_first_write(_to: usize, message: &mut Message) {
    if let Message::ReplicateTentative { operations, .. } | Message::ProposeTentative { operations, .. } =
        message
    {
        operations.retain(|operation| operation.dot.number == 1);
    }
}

/// How many of the values that were recorded instead of restored contain this text.
pub(super) fn records_with(cluster: &Cluster, text: &str) -> usize {
    let has_text =
        |loss: &Loss| matches!(loss, Loss::NotRestored(item) if String::from_utf8_lossy(item).contains(text));
    cluster.conflicts.iter().filter(|(_, record)| has_text(&record.loss)).count()
}

#[test]
fn a_recorded_value_has_the_writes_that_are_still_unresolved() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    cluster.call(HOME, "SET cart tea PX 3500");
    cut_off(cluster);
    cluster.call(AWAY, "EXPIRE@eventual cart 60");
    cluster.call(AWAY, "APPEND@eventual cart ,milk");
    cluster.pass(2_000);
    cluster.call(HOME, "SET cart coffee");
    cluster.tampers = Some(Box::new(pass_first_write));
    cluster.part(&[]);
    cluster.until("the value is recorded", |it| records_with(it, "tea") == 1);
    assert_eq!(records_with(cluster, "tea,milk"), 1);
}
