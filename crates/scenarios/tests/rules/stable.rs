//! One story for each rule of stable reads.
//!
//! In most, one node stops receiving the shard of `b` while it still receives that of `a`. So its
//! cut stands still, and its newest `a` is ahead of the cut.

use super::{A, B, each_leads_its_shard, group, is_outcome, only_without, reply_of};
use crate::cluster::lines::words;
use crate::cluster::{Cluster, text};
use instruments::Planted;
use metadata::state::Change;
use node::Core;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::level::{Ladder, Level};
use proto::request::outcome::{Certificate, Outcome, State};
use proto::values::reply::Reply;
use std::panic::{AssertUnwindSafe, catch_unwind};
use worker::io::Input;
use worker::levels::{RestartCause, StableStatus};

/// The node that is cut off.
const AWAY: usize = 1;

/// A connection to a node.
#[derive(Clone, Copy)]
struct Client(usize, ConnectionId);

impl Client {
    fn new(cluster: &mut Cluster, node: usize) -> Client {
        cluster.next_request += 1;
        Client(node, ConnectionId(1_000 + cluster.next_request))
    }

    fn send(self, cluster: &mut Cluster, line: &str, ladder: Option<&str>) -> u64 {
        let request = proto::commands::parse_request(&words(line)).expect(line).request;
        let ladder = ladder.map_or(request.ladder, |it| Ladder::parse(it.as_bytes()).expect("a ladder"));
        cluster.send_by(self.0, self.1, Request { ladder, ..request })
    }

    /// The reply, unless the request fails.
    fn ask(self, cluster: &mut Cluster, line: &str) -> Option<Reply> {
        let request = self.send(cluster, line, None);
        reply_of(cluster, self.0, request)
    }

    fn certified(self, cluster: &mut Cluster, line: &str) -> (Reply, Certificate) {
        let request = self.send(cluster, line, None);
        match cluster.outcome_of(self.0, request, line) {
            Outcome::Done { reply, certificate } => (reply, certificate),
            other => panic!("{line}: {other:?}"),
        }
    }

    /// Whether these causal reads return these strings. An empty one stands for an absent key.
    fn reads(self, cluster: &mut Cluster, expected: &[(&str, &str)]) -> bool {
        expected.iter().all(|(key, value)| {
            let value = if value.is_empty() { Reply::Nil } else { text(value) };
            self.ask(cluster, &format!("GET@causal {key}")) == Some(value)
        })
    }

    /// A connection to another node that continues this session.
    fn moved_to(self, cluster: &mut Cluster, node: usize) -> Client {
        let Some(Reply::Bulk(token)) = self.ask(cluster, "SESSION TOKEN") else { panic!("a token is text") };
        let client = Client::new(cluster, node);
        client
            .ask(cluster, &format!("SESSION RESUME {}", String::from_utf8_lossy(&token)))
            .expect("it is valid");
        client
    }
}

fn away(cluster: &Cluster) -> &Core {
    cluster.cores[AWAY].as_ref().expect("it runs")
}

fn await_status(cluster: &mut Cluster, status: StableStatus) {
    cluster.until(status.name(), |it| {
        it.cores.iter().flatten().all(|core| core.stable_reads().status == status)
    });
}

fn set_mode(cluster: &mut Cluster, mode: &str, status: StableStatus) {
    let change = metadata::settings::change("stable-reads", mode).expect("the mode is valid");
    cluster.inputs.push_back((A, Input::Change { change }));
    await_status(cluster, status);
}

/// A cluster with stable reads on, in which `a` and `b` are 1.
fn settled(planted: Planted) -> Cluster {
    let mut cluster = each_leads_its_shard(planted);
    cluster.call(A, "SET a 1");
    cluster.call(A, "SET b 1");
    set_mode(&mut cluster, "on", StableStatus::On);
    cluster.pass(600);
    cluster
}

/// A broken invariant also ends a story badly.
#[track_caller]
fn story(bug: Planted, ends_well: impl Fn(&mut Cluster) -> bool) {
    only_without(bug, |planted| {
        let mut cluster = settled(planted);
        catch_unwind(AssertUnwindSafe(|| ends_well(&mut cluster))).unwrap_or(false)
    });
}

/// Whether a message brings a node the entries of this leader's shard.
fn brings(message: &Message, shard_of: usize, node: usize) -> bool {
    match message {
        Message::Consensus { group: id, to, .. } => *id == group(shard_of) && to.node().0 == node as u64 + 1,
        _ => false,
    }
}

fn is_watermark(message: &Message) -> bool {
    matches!(message, Message::Watermark { .. } | Message::PendingWatermark(_) | Message::Announce(_))
}

fn stop_b(cluster: &mut Cluster) {
    cluster.lost = Some(Box::new(|message| brings(message, B, AWAY)));
}

/// Applies a write at another node, and waits until it has spread.
fn write_elsewhere(cluster: &mut Cluster, line: &str) {
    cluster.call(A, line);
    cluster.pass(30);
}

fn cut_off(cluster: &mut Cluster) {
    cluster.part(&[AWAY]);
    cluster.lost = None;
    cluster.pass(400);
}

fn heal(cluster: &mut Cluster) {
    cluster.part(&[]);
    cluster.until("all writes are resolved", |it| {
        it.cores.iter().flatten().all(|core| core.held_operations() == 0)
    });
}

fn restart(cluster: &mut Cluster) {
    cluster.kill(AWAY);
    cluster.start(AWAY);
    cluster.part(&[AWAY]);
}

fn new_session_reads(cluster: &mut Cluster, expected: &[(&str, &str)]) -> bool {
    Client::new(cluster, AWAY).reads(cluster, expected)
}

#[test]
fn a_session_can_use_all_shards_although_they_stopped_at_different_times() {
    let reads_both = |is_on: bool| {
        let cluster = &mut settled(Planted::Nothing);
        if !is_on {
            set_mode(cluster, "off", StableStatus::Disabled);
        }
        stop_b(cluster);
        write_elsewhere(cluster, "SET a 2");
        cut_off(cluster);
        let client = Client::new(cluster, AWAY);
        [client.ask(cluster, "GET@causal a"), client.ask(cluster, "INCR@causal b")]
    };
    assert_eq!(reads_both(true), [Some(text("1")), Some(Reply::Int(2))]);
    assert_eq!(reads_both(false), [Some(text("2")), None]);
}

#[test]
fn every_kind_of_change_is_hidden_by_the_cut() {
    let cluster = &mut settled(Planted::Nothing);
    for line in
        ["HSET {a}hash f 1 g 2", "HPEXPIRE {a}hash 900 FIELDS 1 g", "SET {a}short 1 PX 900", "SET {a}gone 1"]
    {
        cluster.call(A, line);
    }
    cluster.pass(500);
    stop_b(cluster);
    for line in ["DEL {a}gone", "SET {a}new 1", "RENAME a {a}moved", "HSET {a}hash f 3"] {
        cluster.call(A, line);
    }
    cluster.pass(500);
    write_elsewhere(cluster, "SET {a}later 1");
    cut_off(cluster);
    let client = Client::new(cluster, AWAY);
    assert!(client.reads(cluster, &[("{a}gone", "1"), ("{a}new", ""), ("a", "1"), ("{a}moved", "")]));
    let mut ask = |line| client.ask(cluster, line).expect(line);
    assert_eq!(
        [ask("EXISTS@causal {a}short"), ask("HLEN@causal {a}hash")],
        [0, 1].map(Reply::Int),
        "by the clock"
    );
    assert_eq!(ask("HGET@causal {a}hash f"), text("1"));
    for line in ["EXISTS@sequential {a}short", "HLEN@sequential {a}hash", "DBSIZE@sequential"] {
        assert_eq!(client.ask(cluster, line), None, "{line}: the cut is before an expiry that has passed");
    }
    assert!(client.reads(cluster, &[("b", "1")]));
}

#[test]
fn a_sequential_count_is_that_of_the_cut() {
    let cluster = &mut settled(Planted::Nothing);
    cluster.call(A, "SET {a}gone 1");
    cluster.pass(500);
    stop_b(cluster);
    cluster.call(A, "MSET {a}new 1 {a}newer 1");
    write_elsewhere(cluster, "DEL {a}gone");
    cut_off(cluster);
    let client = Client::new(cluster, AWAY);
    assert!(client.reads(cluster, &[("{a}gone", "1")]));
    assert_eq!(client.ask(cluster, "DBSIZE@sequential"), Some(Reply::Int(3)));
}

#[test]
fn a_resolved_dot_stays_a_dot_until_the_cut_has_passed_it() {
    story(Planted::FoldAheadOfCut, |cluster| {
        stop_b(cluster);
        let client = Client::new(cluster, AWAY);
        client.ask(cluster, "INCR@causal a");
        cluster.pass(50);
        cut_off(cluster);
        client.reads(cluster, &[("a", "2"), ("b", "1")])
    });
}

/// The linearizable step replaces the session's dot by a time that is ahead of the cut.
#[test]
fn a_sequential_read_follows_one_that_has_stepped_down() {
    let cluster = &mut settled(Planted::Nothing);
    let is_lost =
        |message: &Message| brings(message, B, AWAY) || matches!(message, Message::ForwardRead { .. });
    cluster.lost = Some(Box::new(is_lost));
    let client = Client::new(cluster, AWAY);
    client.ask(cluster, "INCR@causal a");
    cluster.pass(50);
    let places = ["linearizable;30ms,sequential", "sequential"].map(|ladder| {
        let request = client.send(cluster, "GET {a}other", Some(ladder));
        match cluster.outcome_of(AWAY, request, ladder) {
            Outcome::Done { certificate, .. } => certificate.as_of,
            failed => panic!("{failed:?}"),
        }
    });
    assert!(places.is_sorted(), "{places:?}");
}

#[test]
fn own_writes_stay_visible_on_the_earlier_state_after_they_are_resolved() {
    story(Planted::ResolvedWritesOmitted, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "INCRBY a 100");
        let client = Client::new(cluster, AWAY);
        for number in 1..=20 {
            client.ask(cluster, &format!("WITH a causal ID till:{number} DO INCR a"));
            cluster.part(if number < 12 { &[] } else { &[AWAY] });
        }
        cut_off(cluster);
        let is_visible = client.reads(cluster, &[("a", "21"), ("b", "1")]);
        heal(cluster);
        is_visible && cluster.call(A, "GET a") == text("121")
    });
}

#[test]
fn a_write_of_a_session_ahead_of_the_cut_is_hidden() {
    story(Planted::LaterWriteShown, |cluster| {
        stop_b(cluster);
        let ahead = Client::new(cluster, AWAY);
        ahead.ask(cluster, "SET a 2");
        ahead.ask(cluster, "SET@causal {a}sign 2");
        cut_off(cluster);
        ahead.reads(cluster, &[("{a}sign", "2"), ("a", "2")])
            && new_session_reads(cluster, &[("{a}sign", ""), ("a", "1"), ("b", "1")])
    });
}

#[test]
fn a_write_is_hidden_while_another_shard_lacks_an_earlier_one_of_its_origin() {
    story(Planted::UnstableWriteShown, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "GET b");
        let writer = Client::new(cluster, B);
        cluster.lost = Some(Box::new(|message| {
            brings(message, B, AWAY)
                || matches!(message, Message::ReplicateTentative { group: id, .. } if *id == group(B))
        }));
        writer.ask(cluster, "SET@causal b 2");
        writer.ask(cluster, "SET@causal a 2");
        cluster.pass(30);
        cut_off(cluster);
        new_session_reads(cluster, &[("a", "1"), ("b", "1")])
    });
}

#[test]
fn the_cut_stays_before_a_write_whose_dots_are_not_stable() {
    story(Planted::CutPassesDots, |cluster| {
        cluster.lost = Some(Box::new(is_watermark));
        Client::new(cluster, A).ask(cluster, "SET@causal a 2");
        cluster.pass(400);
        cut_off(cluster);
        new_session_reads(cluster, &[("a", "1"), ("b", "1")])
    });
}

#[test]
fn a_session_from_another_node_sees_its_writes_beyond_the_cut() {
    story(Planted::SessionDotsHidden, |cluster| {
        cluster.part(&[B]);
        cluster.lost =
            Some(Box::new(|message| is_watermark(message) || matches!(message, Message::Consensus { .. })));
        let writer = Client::new(cluster, A);
        writer.ask(cluster, "INCR@causal a");
        let moved = writer.moved_to(cluster, AWAY);
        cluster.pass(10);
        cut_off(cluster);
        moved.reads(cluster, &[("a", "2")])
    });
}

#[test]
fn a_later_deletion_in_the_same_slot_does_not_put_a_session_ahead() {
    let cluster = &mut settled(Planted::Nothing);
    let version_of_absent_key = |cluster: &mut Cluster| {
        let request = Client::new(cluster, AWAY).send(cluster, "GET@causal {a}absent", None);
        let Outcome::Done { certificate, .. } = cluster.outcome_of(AWAY, request, "a reply") else {
            panic!()
        };
        certificate.version
    };
    cluster.call(A, "SET {a}first 1 PX 1");
    cluster.pass(5);
    cluster.call(A, "GET {a}first");
    cluster.pass(400);
    let before = version_of_absent_key(cluster);
    stop_b(cluster);
    write_elsewhere(cluster, "DEL a");
    cut_off(cluster);
    assert!(new_session_reads(cluster, &[("{a}absent", ""), ("b", "1")]));
    assert!(before.0 > 0 && version_of_absent_key(cluster) == before);
}

#[test]
fn a_write_follows_what_the_cut_hid_but_has_not_seen_it() {
    story(Planted::SeenAheadOfCut, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "SET {a}other strong");
        write_elsewhere(cluster, "PEXPIRE a 3000");
        cut_off(cluster);
        let client = Client::new(cluster, AWAY);
        client.ask(cluster, "SET@causal {a}other weak");
        client.ask(cluster, "INCR@causal a");
        let is_visible = client.reads(cluster, &[("{a}other", "weak"), ("a", "2"), ("b", "1")]);
        cluster.pass(3_000);
        heal(cluster);
        is_visible
            && cluster.call(A, "GET {a}other") == text("weak")
            && cluster.call(A, "GET a") == Reply::Nil
    });
}

#[test]
fn an_origin_promises_no_more_than_its_cut() {
    story(Planted::PromiseAheadOfCut, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "DEL a");
        cluster.pass(400);
        cut_off(cluster);
        new_session_reads(cluster, &[("a", "1"), ("b", "1")])
    });
}

#[test]
fn a_reader_keeps_the_dot_of_a_write_that_was_resolved_after_the_cut() {
    let cluster = &mut settled(Planted::Nothing);
    stop_b(cluster);
    Client::new(cluster, AWAY).ask(cluster, "INCR@causal a");
    cluster.pass(400);
    let reader = Client::new(cluster, AWAY);
    assert!(reader.reads(cluster, &[("a", "2")]));
    // It then depends on the write, which a sequential read at the cut cannot show.
    cut_off(cluster);
    assert_eq!(reader.ask(cluster, "GET@sequential a"), None);
}

#[test]
fn a_key_keeps_a_dependency_that_was_resolved_after_the_cut() {
    story(Planted::WatermarkAboveFloor, |cluster| {
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::ReplicateTentative { group: id, .. } | Message::ProposeTentative { group: id, .. } if *id == group(B)),
        ));
        let writer = Client::new(cluster, A);
        writer.ask(cluster, "INCR@causal b");
        writer.ask(cluster, "INCR@causal a");
        cluster.pass(300);
        stop_b(cluster);
        cluster.pass(2_500);
        let reader = Client::new(cluster, AWAY);
        let has_read = reader.reads(cluster, &[("a", "2")]);
        cut_off(cluster);
        has_read && reader.ask(cluster, "GET@sequential b").is_none()
    });
}

#[test]
fn a_restart_keeps_the_cut_and_rebuilds_the_earlier_versions() {
    story(Planted::CutNotDurable, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "SET a 2");
        cut_off(cluster);
        let client = Client::new(cluster, AWAY);
        client.ask(cluster, "INCR@causal b");
        let Some(Reply::Bulk(token)) = client.ask(cluster, "SESSION TOKEN") else { return false };
        restart(cluster);
        client.ask(cluster, &format!("SESSION RESUME {}", String::from_utf8_lossy(&token)));
        client.reads(cluster, &[("a", "1"), ("b", "2")])
    });
}

#[test]
fn a_snapshot_waits_for_the_cut() {
    story(Planted::SnapshotBeforeCut, |cluster| {
        stop_b(cluster);
        for _ in 0..4 {
            write_elsewhere(cluster, &format!("SET a {}", "x".repeat(400_000)));
        }
        cluster.pass(400);
        cut_off(cluster);
        restart(cluster);
        new_session_reads(cluster, &[("a", "1"), ("b", "1")])
    });
}

#[test]
fn a_flushed_shard_is_not_read_before_its_flush() {
    story(Planted::ReadBelowBase, |cluster| {
        stop_b(cluster);
        write_elsewhere(cluster, "FLUSHALL");
        cut_off(cluster);
        let client = Client::new(cluster, AWAY);
        client.reads(cluster, &[("a", "")]) && client.ask(cluster, "GET@causal b").is_none()
    });
}

#[test]
fn a_batch_is_visible_from_its_commit_time_on() {
    let reads_both = |cluster: &mut Cluster| {
        let writer = Client::new(cluster, AWAY);
        writer.ask(cluster, "MSET a 2 b 2");
        cluster.pass(15);
        cut_off(cluster);
        writer.reads(cluster, &[("a", "2"), ("b", "2")])
    };
    story(Planted::VersionDatedAtOutcome, reads_both);
    story(Planted::VersionNotCapped, reads_both);
}

/// Sessions join that version, and a sequential read of several shards compares it.
#[test]
fn a_key_that_a_batch_has_deleted_has_the_commit_time_as_its_version() {
    let cluster = &mut settled(Planted::Nothing);
    let client = Client::new(cluster, AWAY);
    let committed = client.certified(cluster, "DEL a b").1.as_of;
    cluster.pass(15);
    cut_off(cluster);
    for line in ["GET@causal a", "GET@causal b", "GET@sequential a", "GET@sequential b"] {
        assert_eq!(client.certified(cluster, line).1.version, committed, "{line}");
    }
    // No lock keeps a replica without the outcome from serving this key.
    assert!(client.certified(cluster, "GET@causal {a}neighbour").1.version < committed);
}

#[test]
fn a_key_that_a_batch_has_read_does_not_expire_before_its_commit() {
    let mut expired = 0;
    for (from, to, ms) in (4..16).flat_map(|ms| [("a", "b", ms), ("b", "a", ms)]) {
        let cluster = &mut settled(Planted::Nothing);
        let client = Client::new(cluster, AWAY);
        client.ask(cluster, &format!("PEXPIRE {from} {ms}"));
        let (copied, batch) = client.certified(cluster, &format!("COPY {from} {to} REPLACE"));
        cluster.pass(15);
        cut_off(cluster);
        let request = client.send(cluster, &format!("GET@sequential {from}"), None);
        // The cut may have stopped before the expiry.
        let Outcome::Done { reply: value, certificate: read } = cluster.outcome_of(AWAY, request, from)
        else {
            continue;
        };
        if (copied, value) == (Reply::Int(1), Reply::Nil) {
            assert!(read.version >= batch.as_of, "{from} after {ms} ms");
            expired += 1;
        }
    }
    assert!(expired > 0);
}

#[test]
fn the_cut_stays_before_a_lock() {
    story(Planted::CutPassesLock, |cluster| {
        cluster.lost = Some(Box::new(is_outcome));
        cluster.call(B, "MSET a 2 b 2");
        cluster.pass(250);
        cut_off(cluster);
        new_session_reads(cluster, &[("b", "1"), ("a", "1")])
    });
}

#[test]
fn a_sequential_read_does_not_show_a_key_that_only_a_lock_kept_from_expiring() {
    let is_vote = |it: &Message| matches!(it, Message::Batch { message: BatchMessage::Vote { .. }, .. });
    let cluster = &mut settled(Planted::Nothing);
    let at_ms = cluster.now.wall_ms + 150;
    for key in ["a", "{b}twin"] {
        cluster.call(A, &format!("SET {key} 1 PXAT {at_ms}"));
    }
    cluster.lost = Some(Box::new(is_vote));
    let batch = cluster.send(B, "MSET a 2 c 2");
    cluster.pass(200);
    write_elsewhere(cluster, "SET b 2");
    // The cut stops between the expiry and the batch's commit.
    stop_b(cluster);
    cluster.reply_to(B, batch);
    cluster.pass(200);
    cut_off(cluster);
    let client = Client::new(cluster, AWAY);
    assert_eq!(client.ask(cluster, "GET@sequential {b}twin"), Some(Reply::Nil));
    assert_eq!(client.ask(cluster, "MGET@sequential a {b}twin"), None);
    assert!(client.reads(cluster, &[("a", ""), ("{b}twin", "")]));
    heal(cluster);
    cluster.pass(1_500);
    assert_eq!(
        client.ask(cluster, "MGET@sequential a {b}twin"),
        Some(Reply::Array(vec![text("2"), Reply::Nil]))
    );
}

#[test]
fn a_sequential_read_waits_only_for_the_writes_of_its_keys() {
    story(Planted::SequentialSkipsWrites, |cluster| {
        cut_off(cluster);
        let client = Client::new(cluster, AWAY);
        client.ask(cluster, "INCR@causal a");
        let request = client.send(cluster, "GET a", Some("sequential,causal"));
        reply_of(cluster, AWAY, request) == Some(text("2"))
            && cluster.achieved.level == Level::Causal
            && client.ask(cluster, "GET@sequential {a}other") == Some(Reply::Nil)
    });
}

#[test]
fn a_cart_that_changed_after_the_cut_lives_as_long_as_it_is_renewed() {
    let cluster = &mut settled(Planted::Nothing);
    cluster.call(A, "HSET {a}cart old 1");
    cluster.call(A, "PEXPIRE {a}cart 1500");
    cluster.pass(400);
    stop_b(cluster);
    write_elsewhere(cluster, "HSET {a}cart hidden 1");
    cut_off(cluster);
    let client = Client::new(cluster, AWAY);
    for field in 0..12 {
        client.ask(cluster, &format!("HSET@causal {{a}}cart {field} 1"));
        client.ask(cluster, "PEXPIRE@causal {a}cart 900");
        cluster.pass(300);
        assert_eq!(client.ask(cluster, "HLEN@causal {a}cart"), Some(Reply::Int(field + 2)));
    }
    client.ask(cluster, "PEXPIRE@causal {a}cart 500");
    cluster.pass(600);
    assert_eq!(client.ask(cluster, "HLEN@causal {a}cart"), Some(Reply::Int(0)));
    assert!(client.reads(cluster, &[("b", "1")]));
}

#[test]
fn on_a_quiet_cluster_a_new_connection_sees_the_write_before_it() {
    let cluster = &mut settled(Planted::Nothing);
    for (round, level) in (2..20).zip(["linearizable", "causal", "eventual"].into_iter().cycle()) {
        let writer = Client::new(cluster, if round < 11 { AWAY } else { A });
        writer.ask(cluster, &format!("SET@{level} a {round}"));
        cluster.pass(5);
        let began_ms = cluster.now.wall_ms;
        assert!(new_session_reads(cluster, &[("a", &round.to_string())]), "{round} at {level}");
        assert!(cluster.now.wall_ms - began_ms < 50, "it has waited for the next regular cut");
        cluster.pass(20);
    }
    Client::new(cluster, AWAY).ask(cluster, "SET b strong");
    cluster.pass(5);
    Client::new(cluster, AWAY).ask(cluster, "SET@causal b weak");
    heal(cluster);
    assert_eq!(cluster.call(A, "GET b"), text("weak"));
}

#[test]
fn sequential_reads_use_the_cut_only_after_a_causal_request_or_without_a_quorum() {
    let cluster = &mut settled(Planted::Nothing);
    let causal = Client::new(cluster, AWAY);
    assert!(causal.reads(cluster, &[("b", "1")]));
    stop_b(cluster);
    write_elsewhere(cluster, "SET a 2");
    let in_new_session = |cluster: &mut Cluster| Client::new(cluster, AWAY).ask(cluster, "GET@sequential a");
    assert_eq!(
        [in_new_session(cluster), causal.ask(cluster, "GET@sequential a")],
        [Some(text("2")), Some(text("1"))]
    );
    cut_off(cluster);
    assert_eq!(in_new_session(cluster), Some(text("1")));
}

#[test]
fn requests_across_regions_do_not_wait_for_the_cut() {
    let cluster = &mut settled(Planted::Nothing);
    cluster.delay_ms = 40;
    cluster.pass(3_000);
    let client = Client::new(cluster, AWAY);
    for _ in 0..10 {
        cluster.call(A, "INCR a");
        cluster.pass(50);
        let began_ms = cluster.now.wall_ms;
        assert!(client.ask(cluster, "GET@causal a").and(client.ask(cluster, "INCR@causal a")).is_some());
        assert!(cluster.now.wall_ms - began_ms < 10);
    }
}

#[test]
fn a_session_that_no_reachable_replica_can_serve_fails_or_steps_down_at_once() {
    let cluster = &mut settled(Planted::Nothing);
    cut_off(cluster);
    let writer = Client::new(cluster, A);
    writer.ask(cluster, "SET a 2");
    let moved = writer.moved_to(cluster, AWAY);
    let began_ms = cluster.now.wall_ms;
    for line in ["GET@causal b", "GET@sequential b", "INCR@causal b", "MGET@causal a b"] {
        let request = moved.send(cluster, line, None);
        let outcome = cluster.outcome_of(AWAY, request, line);
        assert!(
            matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::Behind),
            "{line}: {outcome:?}"
        );
    }
    for (line, reply) in [("INCR b", Reply::Int(2)), ("GET b", text("2"))] {
        let request = moved.send(cluster, line, Some("causal,eventual"));
        assert_eq!(
            (reply_of(cluster, AWAY, request), cluster.achieved.level),
            (Some(reply), Level::Eventual)
        );
    }
    assert!(cluster.now.wall_ms - began_ms < 50);
}

#[test]
fn a_node_without_a_reachable_replica_fails_a_causal_request_at_once() {
    let cluster = &mut Cluster::new(5, 1).upgraded();
    let replicas = away(cluster).routing().replicas(group(0)).to_vec();
    let outsider =
        (0..5).find(|node| replicas.iter().all(|id| id.0 != *node as u64 + 1)).expect("two lack it");
    cluster.call(outsider, "GET@causal a");
    cluster.until("it notices", |it| {
        it.cores[outsider].iter().all(|core| core.stable_reads().status == StableStatus::LacksShards)
    });
    cluster.part(&[outsider]);
    cluster.pass(400);
    let began_ms = cluster.now.wall_ms;
    assert_eq!(cluster.fails(outsider, "GET@causal a"), ErrorKind::Behind);
    assert_eq!(cluster.fails(outsider, "INCR@causal a"), ErrorKind::NoQuorum);
    assert!(cluster.now.wall_ms - began_ms < 100);
}

/// Two nodes that each have one of two shards. `b` is in the first.
fn divided_site(region: &str) -> (Cluster, [usize; 2]) {
    let mut cluster = Cluster::new(4, 2).upgraded();
    cluster.inputs.push_back((0, Input::Change { change: metadata::moves::pause(true) }));
    cluster.pass(5_000);
    let routing = away(&cluster).routing();
    let site = [0, 1].map(|shard| {
        let is_free = |node: &&_| !routing.replicas(group(1 - shard)).contains(*node);
        *routing.replicas(group(shard)).iter().find(is_free).expect("the shards have different nodes")
    });
    for node in site {
        cluster
            .inputs
            .push_back((0, Input::Change { change: Change::Region { node, region: region.to_owned() } }));
    }
    cluster.call(0, "MSET a 1 b 1");
    cluster.call(0, "GET@causal a");
    cluster.pass(3_000);
    (cluster, site.map(|node| node.0 as usize - 1))
}

fn status_of(cluster: &Cluster, node: usize) -> StableStatus {
    cluster.cores[node].as_ref().expect("it runs").stable_reads().status
}

#[test]
fn the_nodes_of_a_region_share_a_cut_also_across_a_restart() {
    for (region, is_truncated) in [("shop", true), ("", false)] {
        let (mut cluster, site @ [first, second]) = divided_site(region);
        let cluster = &mut cluster;
        let is_for_second = move |it: &Message| matches!(it, Message::Consensus { to, .. } if to.node().0 == second as u64 + 1);
        cluster.lost = Some(Box::new(is_for_second));
        cluster.call(0, "SET b 2");
        cluster.pass(200);
        cluster.part(&site);
        cluster.lost = None;
        cluster.pass(5_000);
        let client = Client::new(cluster, first);
        assert_eq!(client.reads(cluster, &[("b", "1"), ("a", "1")]), is_truncated, "region {region:?}");
        if is_truncated {
            assert_eq!(client.ask(cluster, "INCR@causal a"), Some(Reply::Int(2)));
            assert_eq!(client.ask(cluster, "INCR@causal b"), Some(Reply::Int(2)));
            cluster.kill(second);
            cluster.pass(5_000);
            assert!(client.reads(cluster, &[("b", "2")]));
            cluster.start(second);
            cluster.pass(1_000);
            assert!(client.reads(cluster, &[("a", "2"), ("b", "2")]));
            assert!(Client::new(cluster, second).reads(cluster, &[("b", "2"), ("a", "2")]));
        }
    }
}

#[test]
fn a_cut_follows_a_write_of_which_the_other_leaders_have_no_replica() {
    for is_reminded in [true, false] {
        let (mut cluster, [_, second]) = divided_site("shop");
        cluster.lost = Some(Box::new(move |it| !is_reminded && matches!(it, Message::TimeWanted { .. })));
        cluster.call(second, "SET a 2");
        cluster.pass(1_000);
        let report = cluster.cores[second].as_ref().expect("it runs").stable_reads();
        assert_eq!((report.status, report.lag_ms == 0), (StableStatus::On, is_reminded));
    }
}

#[test]
fn a_cut_starts_again_only_once_when_a_region_peer_leaves() {
    let (mut cluster, site) = divided_site("shop");
    let node = (1..)
        .map(proto::ids::NodeId)
        .find(|node| !site.contains(&(node.0 as usize - 1)))
        .expect("a third node");
    for region in ["shop", "other"] {
        cluster
            .inputs
            .push_back((0, Input::Change { change: Change::Region { node, region: region.to_owned() } }));
        cluster.pass(3_000);
    }
    for _ in 0..500 {
        cluster.round();
        assert_eq!(site.map(|node| status_of(&cluster, node)), [StableStatus::On; 2]);
    }
}

#[test]
fn a_connected_region_has_no_cut_while_one_of_its_nodes_is_down() {
    let (mut cluster, [first, second]) = divided_site("shop");
    assert_eq!(status_of(&cluster, first), StableStatus::On);
    cluster.kill(second);
    cluster.call(first, "SET b 2");
    cluster.pass(4_000);
    assert_eq!(status_of(&cluster, first), StableStatus::LacksShards);
    assert_eq!(cluster.call(first, "GET@causal b"), text("2"));
    cluster.start(second);
    cluster.until("both are on", |it| {
        [first, second].iter().all(|node| status_of(it, *node) == StableStatus::On)
    });
}

#[test]
fn one_causal_request_switches_all_nodes_on_and_an_idle_cluster_writes_nothing() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    cluster.call(A, "SET a 1");
    cluster.pass(500);
    assert_eq!(away(cluster).stable_reads().status, StableStatus::Unused);
    cluster.call(A, "INCR@causal a");
    await_status(cluster, StableStatus::On);
    cluster.pass(4_000);
    let written = |cluster: &Cluster| away(cluster).status(cluster.now).log.written_bytes;
    let before = written(cluster);
    cluster.pass(6_000);
    assert_eq!((written(cluster), away(cluster).stable_reads().version_bytes), (before, 0));
}

#[test]
fn large_earlier_versions_and_a_cut_that_stands_still_restart_stable_reads_and_fail_no_request() {
    for (value_bytes, cause) in [(100_000, RestartCause::Memory), (1, RestartCause::Stall)] {
        let cluster = &mut Cluster::with_memory(3, 3, Some(8_000_000)).upgraded();
        set_mode(cluster, "on", StableStatus::On);
        let leader = away(cluster).routing().group_leader(group(B)).expect("it has one").1;
        assert_ne!(leader.0, AWAY as u64 + 1);
        stop_b(cluster);
        let client = Client::new(cluster, AWAY);
        for _ in 0..200 {
            write_elsewhere(cluster, &format!("SET a {}", "x".repeat(value_bytes)));
            assert!(client.ask(cluster, "EXISTS@causal a").is_some());
            if away(cluster).stable_reads().status != StableStatus::On {
                break;
            }
        }
        let report = away(cluster).stable_reads();
        assert_eq!((report.status, report.restart_cause), (StableStatus::Starting, Some(cause)));
        assert_eq!(report.version_bytes, 0);
        cluster.lost = None;
        cluster.pass(1_000);
        let report = away(cluster).stable_reads();
        assert_eq!((report.status, report.restart_cause, report.restarts), (StableStatus::On, None, 1));
    }
}

#[test]
fn no_run_of_short_edits_takes_the_earlier_versions_beyond_their_limit() {
    const LIMIT_BYTES: u64 = 8_000_000;
    for level in ["linearizable", "causal"] {
        let cluster = &mut Cluster::with_memory(3, 3, Some(LIMIT_BYTES)).upgraded();
        set_mode(cluster, "on", StableStatus::On);
        cluster.call(0, &format!(r#"JSON.SET a $ {{"n":0,"p":"{}"}}"#, "x".repeat(100_000)));
        cluster.pass(500);
        let requests: Vec<u64> =
            (0..100).map(|_| cluster.send(0, &format!("JSON.NUMINCRBY@{level} a $.n 1"))).collect();
        for _ in 0..200 {
            cluster.round();
            for core in cluster.cores.iter().flatten() {
                let bytes = core.stable_reads().version_bytes;
                assert!(bytes <= LIMIT_BYTES / 10, "{level}: {bytes} bytes");
            }
        }
        for request in requests {
            assert!(!cluster.reply_to(0, request).is_error());
        }
        await_status(cluster, StableStatus::On);
        assert!(away(cluster).stable_reads().restarts > 0, "{level}");
        assert_eq!(cluster.call(1, "JSON.GET a .n"), text("100"));
    }
}

#[test]
fn a_duplicate_that_was_resolved_after_the_cut_does_not_make_a_committed_value_tentative() {
    let cluster = &mut settled(Planted::Nothing);
    cluster.lost = Some(Box::new(|message| brings(message, A, AWAY) || brings(message, B, AWAY)));
    cluster.call(A, "WITH {a}other linearizable ID c:1 DO INCR {a}other");
    let client = Client::new(cluster, AWAY);
    client.ask(cluster, "WITH a causal ID c:1 DO INCR a");
    stop_b(cluster);
    cluster.pass(300);
    assert_eq!(cluster.call(A, "GET a"), text("1"));
    let reply = client.ask(cluster, "GET@causal a");
    assert_eq!(reply == Some(text("1")), cluster.achieved.state == State::Committed, "{reply:?}");
}

#[test]
fn a_cached_view_does_not_count_a_duplicate_that_the_log_has_dropped() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    cluster.call(A, "SET a 0");
    cluster.pass(100);
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::ProposeTentative { .. } | Message::ReplicateTentative { .. })
    }));
    for _ in 0..300 {
        cluster.call(AWAY, "INCR@eventual a");
    }
    assert_eq!(cluster.call(AWAY, "GET@eventual a"), text("300"));
    for line in ["WITH {a}other linearizable ID c:1 DO INCR {a}other", "WITH a eventual ID c:1 DO INCR a"] {
        Client::new(cluster, A).send(cluster, line, None);
    }
    cluster.pass(50);
    assert_eq!([cluster.call(A, "GET a"), cluster.call(A, "GET {a}other")], [text("0"), text("1")]);
    assert_eq!(cluster.call(AWAY, "GET@eventual a"), text("300"));
}

#[test]
fn a_copy_in_the_log_does_not_show_a_write_beyond_the_cut() {
    let cluster = &mut settled(Planted::Nothing);
    // The writer's first write never arrives, so its second stays beyond the cut.
    cluster.lost = Some(Box::new(|message| {
        brings(message, B, AWAY)
            || matches!(message, Message::ReplicateTentative { group: id, .. } if *id == group(B))
    }));
    let writer = Client::new(cluster, B);
    writer.ask(cluster, "SET@causal b 2");
    writer.ask(cluster, "SET@causal {a}cart hidden PX 500");
    cluster.pass(30);
    // The renewal reaches the log after the expiry, so it gets a copy of the value.
    cluster.part(&[AWAY]);
    assert_eq!(Client::new(cluster, AWAY).ask(cluster, "PEXPIRE@eventual {a}cart 9000"), Some(Reply::Int(1)));
    cluster.pass(700);
    cluster.part(&[]);
    cluster.pass(1_000);
    assert_eq!(cluster.call(A, "GET {a}cart"), text("hidden"));
    assert!(new_session_reads(cluster, &[("{a}cart", ""), ("b", "1")]));
}

#[test]
fn a_write_needs_no_copy_of_a_value_whose_creation_the_cut_hides() {
    let mut cluster = settled(Planted::Nothing);
    stop_b(&mut cluster);
    write_elsewhere(&mut cluster, "SET a 2");
    for line in ["INCRBY@causal {b}hits 10", "EXPIRE@eventual {b}hits 100", "INCR@eventual {b}hits"] {
        write_elsewhere(&mut cluster, line);
    }
    // Writes to the other shards make those dots stable.
    for line in ["SET@eventual a 3", "SET@eventual c 3"] {
        write_elsewhere(&mut cluster, line);
    }
    cluster.pass(200);
    cut_off(&mut cluster);
    assert_eq!(Client::new(&mut cluster, AWAY).ask(&mut cluster, "GET@causal {b}hits"), Some(text("1")));
}

#[test]
fn a_value_that_the_log_restored_after_the_cut_is_shown_whole() {
    let cluster = &mut settled(Planted::Nothing);
    let is_write = |message: &Message| matches!(message, Message::ReplicateTentative { .. });
    cluster.call(A, "RPUSH {a}cart old");
    cluster.call(A, "PEXPIRE {a}cart 400");
    cluster.pass(200);
    cluster.lost = Some(Box::new(is_write));
    let client = Client::new(cluster, AWAY);
    client.ask(cluster, "PEXPIRE@causal {a}cart 1500");
    client.ask(cluster, "RPUSH@causal {a}cart new");
    cluster.pass(400);
    // The leader gets these two writes after the expiry, and waits for a copy until they have
    // expired.
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Copies { .. })));
    assert_eq!(cluster.call(A, "EXISTS {a}cart"), Reply::Int(0));
    cluster.pass(700);
    // The cut stays here, where the log has no value. The leader learns late of the second renewal.
    cluster.lost = Some(Box::new(move |message| {
        brings(message, B, AWAY) || is_write(message) || matches!(message, Message::Copies { .. })
    }));
    assert_eq!(client.ask(cluster, "PEXPIRE@causal {a}cart 90000"), Some(Reply::Int(1)));
    cluster.pass(1_500);
    assert_eq!(cluster.call(A, "EXISTS {a}cart"), Reply::Int(0));
    cluster.lost = Some(Box::new(|message| brings(message, B, AWAY)));
    cluster.pass(3_000);
    let whole = Reply::Array(vec![text("old"), text("new")]);
    assert_eq!(cluster.call(A, "LRANGE {a}cart 0 -1"), whole);
    assert_eq!(client.ask(cluster, "LRANGE@causal {a}cart 0 -1"), Some(whole));
}

#[test]
fn a_value_that_the_log_restored_after_the_cut_lives_as_long_as_it_is_renewed() {
    let cluster = &mut settled(Planted::Nothing);
    cluster.call(A, "RPUSH {a}cart old");
    cluster.call(A, "PEXPIRE {a}cart 400");
    cluster.pass(200);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::ReplicateTentative { .. })));
    let client = Client::new(cluster, AWAY);
    client.ask(cluster, "PEXPIRE@causal {a}cart 3000");
    client.ask(cluster, "RPUSH@causal {a}cart new");
    cluster.pass(400);
    assert_eq!(cluster.call(A, "EXISTS {a}cart"), Reply::Int(0));
    cluster.pass(400);
    // The cut stays here, where the log has no value. The first renewal then restores it.
    stop_b(cluster);
    cluster.pass(1_000);
    assert_eq!(cluster.call(A, "RPUSH {a}cart hidden"), Reply::Int(3));
    cluster.pass(50);
    assert_eq!(client.ask(cluster, "PEXPIRE@causal {a}cart 90000"), Some(Reply::Int(1)));
    cluster.pass(2_000);
    let whole = Reply::Array(vec![text("old"), text("new")]);
    assert_eq!(client.ask(cluster, "LRANGE@causal {a}cart 0 -1"), Some(whole));
}

#[test]
fn only_a_site_without_votes_names_a_sentinel_master_while_it_is_cut_off() {
    for (voter_regions, is_named) in [("office", true), ("office,shop", false)] {
        let mut cluster = Cluster::new(3, 1).upgraded();
        let regions = (1..).map(proto::ids::NodeId).zip(["office", "office", "shop"]);
        let mut changes = vec![metadata::moves::pause(true)];
        changes.extend(regions.map(|(node, region)| Change::Region { node, region: region.to_owned() }));
        changes.extend(metadata::settings::change("voter-regions", voter_regions));
        cluster.inputs.extend(changes.into_iter().map(|change| (0, Input::Change { change })));
        cluster.pass(1_000);
        cluster.part(&[2]);
        cluster.pass(3_000);
        let shop = cluster.cores[2].as_ref().expect("it runs");
        assert_eq!(shop.sentinel_master(), is_named.then(|| shop.node()));
    }
}
