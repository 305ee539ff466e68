//! A node that runs a slow command keeps its leaderships, and a script does not follow a failover
//! that it may have caused. All times are virtual.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use crate::rules::{only_without, reply_of};
use instruments::Planted;
use proto::ids::{CoreId, GroupId, NodeId, Term};
use proto::limits::MAX_BUSY_MS;
use proto::log::entry::EntryAction;
use proto::peer::{ConsensusKind, Message};
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::level::Ladder;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use worker::io::{Busy, Input};

fn settled(nodes: u16, shards: u32) -> Cluster {
    settled_with(nodes, shards, Planted::Nothing)
}

fn settled_with(nodes: u16, shards: u32, planted: Planted) -> Cluster {
    let mut cluster = Cluster::with_bug(nodes, shards, planted).upgraded();
    cluster.pass(5_000);
    cluster
}

fn terms(cluster: &Cluster) -> BTreeMap<GroupId, Term> {
    let views = cluster.cores.iter().flatten().flat_map(|core| core.views());
    views.filter(|(_, view, _)| view.leads).map(|(group, view, _)| (group, view.term)).collect()
}

/// The leader of the first shard.
fn leader(cluster: &Cluster) -> usize {
    let leads = |at: &usize| {
        let views = cluster.cores[*at].iter().flat_map(|core| core.views());
        views.into_iter().any(|(group, view, _)| group != GroupId::METADATA && view.leads)
    };
    (0..cluster.cores.len()).find(leads).expect("a leader")
}

/// Stalls these nodes for `ms` and queues their inputs. The watchdog reports them for the first
/// `reported_ms`.
fn stall(cluster: &mut Cluster, nodes: &[usize], ms: u64, reported_ms: u64) {
    let cores: Vec<_> = nodes.iter().map(|at| cluster.cores[*at].take()).collect();
    let mut waiting: Vec<_> = nodes.iter().map(|at| (*at, Input::Busy(Busy::Core(CoreId::FIRST)))).collect();
    for passed in 1..=ms {
        if passed % 40 == 0 && passed <= reported_ms {
            for (busy, peer) in
                nodes.iter().flat_map(|busy| (0..cluster.cores.len()).map(move |peer| (*busy, peer)))
            {
                let notice = Input::Busy(Busy::Peer(NodeId(busy as u64 + 1)));
                cluster.inputs.extend((peer != busy).then_some((peer, notice)));
            }
        }
        let (held, others) = cluster.inputs.drain(..).partition::<Vec<_>, _>(|(to, _)| nodes.contains(to));
        waiting.extend(held);
        cluster.inputs.extend(others);
        cluster.round();
    }
    for (at, core) in nodes.iter().zip(cores) {
        cluster.cores[*at] = core;
    }
    for input in waiting.into_iter().rev() {
        cluster.inputs.push_front(input);
    }
}

fn with_deadline(cluster: &mut Cluster, at: usize, deadline_ms: u64) -> u64 {
    let request = Request { deadline_ms: Some(deadline_ms), ..Request::new(script("k", "INCR k")) };
    cluster.send_request(at, request)
}

#[test]
fn busy_nodes_cause_no_election_and_no_wrong_verdict_on_clocks() {
    for busy in [&[0][..], &[1, 2], &[0, 1, 2]] {
        let mut cluster = settled(3, 6);
        let before = terms(&cluster);
        for _ in 0..8 {
            cluster.send(busy[0], "INCR k");
            cluster.pass(3);
            stall(&mut cluster, busy, 2_500, 2_500);
        }
        cluster.pass(5_000);
        assert_eq!(terms(&cluster), before, "{busy:?}");
        assert!(cluster.clock_events.is_empty(), "{:?}", cluster.clock_events);
        assert_eq!(cluster.call(0, "GET k"), text("8"));
    }
}

#[test]
fn a_pipeline_of_slow_writes_does_not_time_out_while_its_replies_keep_arriving() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    cluster.is_measured = true;
    cluster.call(0, &format!("RPUSH list{}", " x".repeat(50_000)));
    cluster.hanging = Some(0);
    // Each counts as over a second of work, so it is applied in a flush of its own.
    let requests = [(); 6].map(|()| {
        cluster.round();
        cluster.send_request(0, transaction(Vec::new(), &["COPY list copy REPLACE"; 210]))
    });
    cluster.round();
    cluster.resume_disk();
    for request in requests {
        cluster.until("the next reply", |cluster| cluster.answers.contains_key(&(0, request)));
        std::assert_matches!(cluster.reply_to(0, request), Reply::Array(_));
        assert!(!cluster.answers.contains_key(&(0, request + 1)), "the replies arrive one by one");
        stall(&mut cluster, &[0], MAX_BUSY_MS / 3, MAX_BUSY_MS);
    }
}

#[test]
fn the_shards_of_a_node_fail_over_as_soon_as_its_reports_end() {
    let mut cluster = settled(3, 1);
    let old = leader(&cluster);
    let before = terms(&cluster);
    stall(&mut cluster, &[old], 2_700, 2_000);
    cluster.cores[old] = None;
    assert_ne!(leader(&cluster), old);
    assert_eq!(terms(&cluster).len(), before.len());
}

/// The followers run a slow write after the leader. One that is told to take over at that moment
/// would campaign seconds later, with an outdated log.
#[test]
fn a_leader_does_not_hand_over_before_its_followers_could_report_a_slow_write() {
    let mut cluster = settled(3, 1);
    let preferred = leader(&cluster);
    cluster.kill(preferred);
    cluster.pass(2_000);
    let deputy = leader(&cluster);
    cluster.start(preferred);
    cluster.pass(300);
    stall(&mut cluster, &[deputy], 7_000, 7_000);
    cluster.pass(100);
    assert_eq!(leader(&cluster), deputy);
    cluster.pass(1_000);
    assert_eq!(leader(&cluster), preferred);
}

#[test]
fn a_busy_node_does_not_hold_up_the_election_of_a_group_that_it_has_left() {
    let mut cluster = settled(3, 1);
    let old = leader(&cluster);
    // Its announcements name no group, and its heartbeats are lost, as after it has stepped down.
    cluster.tampers = Some(Box::new(|_, message| {
        if let Message::Announce(announce) = message {
            announce.leads.clear();
        }
    }));
    cluster.pass(200);
    stall(&mut cluster, &[old], 1_000, 1_000);
    cluster.cores[old] = None;
    assert_ne!(leader(&cluster), old);
}

#[test]
fn requests_wait_for_a_busy_leader_unless_they_have_a_deadline_and_are_sent_once() {
    let mut cluster = settled(3, 1);
    let busy = leader(&cluster);
    let forwards = Rc::new(Cell::new(0));
    let other = (busy + 1) % 3;
    let counted = forwards.clone();
    cluster.lost = Some(Box::new(move |message| {
        let is_request = matches!(message, Message::ForwardRead { .. } | Message::ForwardWrite { .. });
        counted.set(counted.get() + usize::from(is_request));
        false
    }));
    let write = cluster.send(other, "SET a 1");
    let read = cluster.send(other, "GET a");
    let behind = cluster.send(other, "GET@sequential a");
    stall(&mut cluster, &[busy], 6_000, 6_000);
    assert_eq!(forwards.get(), 2);
    assert_eq!(cluster.reply_to(other, write), Reply::OK);
    assert_eq!([cluster.reply_to(other, read), cluster.reply_to(other, behind)], [text("1"), text("1")]);

    let hurried = with_deadline(&mut cluster, other, 500);
    stall(&mut cluster, &[busy], 600, 600);
    std::assert_matches!(cluster.answers.get(&(other, hurried)), Some(Outcome::Failed(_)));
}

#[track_caller]
fn assert_withdrawn(cluster: &mut Cluster, at: usize, request: u64) {
    let Outcome::Failed(failure) = cluster.outcome_of(at, request, "a script") else {
        panic!("it ran again")
    };
    assert_eq!(failure.kind, ErrorKind::Unknown);
    assert!(failure.message.contains("not sent to the new leader"), "{failure:?}");
    assert_eq!(cluster.call(at, "INCR k"), Reply::Int(1), "the write channel continues without the script");
}

#[test]
fn a_script_follows_a_killed_leader_but_not_a_stuck_one() {
    let mut cluster = settled(3, 1);
    let old = leader(&cluster);
    let other = (old + 1) % 3;
    let request = with_deadline(&mut cluster, other, 60_000);
    stall(&mut cluster, &[old], 1_000, 1_000);
    cluster.kill(old);
    assert_eq!(cluster.reply_to(other, request), Reply::Int(1));

    let mut cluster = settled(3, 1);
    let request = with_deadline(&mut cluster, other, 60_000);
    stall(&mut cluster, &[old], MAX_BUSY_MS + 1_000, MAX_BUSY_MS);
    cluster.cores[old] = None;
    assert_withdrawn(&mut cluster, other, request);
}

#[test]
fn a_leader_that_has_run_two_slow_commands_is_not_taken_for_a_stuck_one() {
    let mut cluster = settled(3, 1);
    let old = leader(&cluster);
    let other = (old + 1) % 3;
    cluster.lost = Some(Box::new(|message| matches!(message, Message::ForwardWrite { .. })));
    let request = with_deadline(&mut cluster, other, 60_000);
    for _ in 0..2 {
        cluster.pass(2_000);
        stall(&mut cluster, &[old], 7_000, 7_000);
    }
    cluster.kill(old);
    cluster.lost = None;
    assert_eq!(cluster.reply_to(other, request), Reply::Int(1));
}

#[test]
fn a_script_that_has_seen_two_leaders_die_is_not_sent_to_a_third() {
    let mut cluster = settled(5, 1);
    let has_replica = |at: &usize| {
        cluster.cores[*at].iter().flat_map(|core| core.views()).any(|(group, ..)| group != GroupId::METADATA)
    };
    let client = (0..5).find(|at| !has_replica(at)).expect("three of five nodes have a replica");
    let reached = Rc::new(Cell::new(None));
    let seen = reached.clone();
    cluster.tampers = Some(Box::new(move |to, message| {
        if matches!(message, Message::ForwardWrite { forward, .. } if matches!(forward.action, EntryAction::Run(_)))
        {
            seen.set(Some(to));
        }
    }));
    let request = with_deadline(&mut cluster, client, 60_000);
    // Every leader that gets the script crashes, and is started again.
    let mut crashed = std::collections::BTreeSet::new();
    for _ in 0..10_000 {
        cluster.round();
        if let Some(node) = reached.take() {
            crashed.insert(node);
            cluster.inputs.retain(|(to, _)| *to != node);
            cluster.kill(node);
            cluster.pass(20);
            cluster.start(node);
        }
    }
    assert_eq!(crashed.len(), 2);
    assert_withdrawn(&mut cluster, client, request);
}

pub(crate) fn lose_appends_to(cluster: &mut Cluster, follower: usize) {
    cluster.lost = Some(Box::new(move |message| {
        matches!(message, Message::Consensus { to, message, .. }
            if to.node() == NodeId(follower as u64 + 1) && message.kind == ConsensusKind::Append)
    }));
}

/// Also returns a follower whose session is ahead of its replica of the key `a`, and stays so while
/// messages are lost.
fn with_lagging_follower(planted: Planted) -> (Cluster, usize) {
    let mut cluster = settled_with(3, 1, planted);
    let follower = (leader(&cluster) + 1) % 3;
    lose_appends_to(&mut cluster, follower);
    assert_eq!(cluster.call(follower, "SET a 1"), Reply::OK);
    (cluster, follower)
}

#[test]
fn causal_requests_wait_for_a_replica_that_a_busy_node_delays() {
    for is_own_node_busy in [false, true] {
        for (line, reply) in [("GET@causal a", text("1")), ("INCR@causal a", Reply::Int(2))] {
            let (mut cluster, at) = with_lagging_follower(Planted::Nothing);
            let busy = if is_own_node_busy { at } else { leader(&cluster) };
            let request = cluster.send(at, line);
            cluster.pass(10);
            stall(&mut cluster, &[busy], 6_000, 6_000);
            cluster.lost = None;
            assert_eq!(cluster.reply_to(at, request), reply);
        }
    }
}

#[test]
fn pipelined_causal_writes_wait_for_a_replica_that_a_busy_node_delays() {
    for is_own_node_busy in [false, true] {
        only_without(Planted::ReplicaKeepsDeadline, |planted| {
            let (mut cluster, at) = with_lagging_follower(planted);
            let busy = if is_own_node_busy { at } else { leader(&cluster) };
            let requests = ["x", "y", "z"].map(|value| cluster.send(at, &format!("SET@causal a {value}")));
            cluster.pass(10);
            stall(&mut cluster, &[busy], 6_000, 6_000);
            cluster.lost = None;
            requests.map(|request| reply_of(&mut cluster, at, request)) == [Reply::OK; 3].map(Some)
                && cluster.call(at, "GET a") == text("z")
        });
    }
}

/// Sends a causal write and then this request to a follower whose leader is busy.
fn outcome_after_a_causal_write(
    line: &str,
    deadline_ms: Option<u64>,
    busy_ms: u64,
    planted: Planted,
) -> Outcome {
    let mut cluster = settled_with(3, 1, planted);
    let busy = leader(&cluster);
    let at = (busy + 1) % 3;
    cluster.send(at, "RPUSH@causal a x");
    let body = proto::commands::parse_request(&words(line)).unwrap().request;
    let request = cluster.send_request(at, Request { deadline_ms, ..body });
    stall(&mut cluster, &[busy], busy_ms, busy_ms);
    cluster.outcome_of(at, request, line)
}

#[test]
fn a_strong_write_waits_for_a_causal_write_that_a_busy_leader_must_resolve() {
    let succeeds = |line, planted| {
        matches!(outcome_after_a_causal_write(line, None, 4_000, planted), Outcome::Done { .. })
    };
    only_without(Planted::WaitingStepNotExtended, |planted| succeeds("LPOP a", planted));
    assert!(succeeds("BLPOP a 0", Planted::Nothing));
    for line in ["LPOP a", "BLPOP a 0"] {
        for (deadline_ms, busy_ms) in [(Some(2_000), 4_000), (None, MAX_BUSY_MS + 4_000)] {
            let outcome = outcome_after_a_causal_write(line, deadline_ms, busy_ms, Planted::Nothing);
            let has_no_quorum = matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::NoQuorum);
            assert!(has_no_quorum, "{line}, {busy_ms} ms: {outcome:?}");
        }
    }
}

#[test]
fn a_causal_write_that_outlasts_its_extension_is_known_to_have_no_effect() {
    for busy_ms in [0, 40, 80, 120, 200, 280, 1_000, MAX_BUSY_MS + 4_000] {
        let (mut cluster, at) = with_lagging_follower(Planted::Nothing);
        let busy = leader(&cluster);
        let request = cluster.send(at, "INCR@causal a");
        stall(&mut cluster, &[busy], busy_ms, busy_ms);
        let outcome = cluster.outcome_of(at, request, "INCR");
        assert!(
            matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::Behind),
            "{busy_ms}: {outcome:?}"
        );
        cluster.lost = None;
        cluster.pass(1_000);
        assert_eq!(cluster.call(at, "GET a"), text("1"));
    }
}

#[test]
fn a_replica_does_not_wait_for_a_busy_node_beyond_an_explicit_deadline() {
    let (mut cluster, at) = with_lagging_follower(Planted::Nothing);
    let body = proto::commands::parse_request(&words("INCR@causal a")).unwrap().request;
    let request = cluster.send_request(at, Request { deadline_ms: Some(2_000), ..body });
    let busy = leader(&cluster);
    stall(&mut cluster, &[busy], 3_000, 3_000);
    cluster.lost = None;
    let outcome = cluster.outcome_of(at, request, "INCR");
    std::assert_matches!(&outcome, Outcome::Failed(it) if it.kind == ErrorKind::Behind, "{outcome:?}");
    cluster.pass(1_000);
    assert_eq!(cluster.call(at, "GET a"), text("1"));
}

#[test]
fn an_extension_does_not_reorder_causal_writes() {
    for gap_ms in [0, 1_000, 1_960, 1_990, 2_500] {
        let (mut cluster, at) = with_lagging_follower(Planted::Nothing);
        let busy = leader(&cluster);
        let first = cluster.send(at, "SET@causal a first");
        stall(&mut cluster, &[busy], gap_ms, gap_ms);
        let second = cluster.send(at, "SET@causal a second");
        stall(&mut cluster, &[busy], 3_000, 3_000);
        cluster.lost = None;
        assert_eq!(cluster.reply_to(at, first), Reply::OK, "{gap_ms} ms");
        assert_eq!(cluster.reply_to(at, second), Reply::OK, "{gap_ms} ms");
        assert_eq!(cluster.call(at, "GET a"), text("second"), "{gap_ms} ms");
    }
}

#[test]
fn an_extension_does_not_revive_a_write_that_its_successor_has_passed() {
    let mut passed = 0;
    // The replica catches up at about the first write's deadline.
    for delay_ms in (0..60).step_by(6) {
        let (mut cluster, at) = with_lagging_follower(Planted::Nothing);
        cluster.pass(delay_ms);
        let first = cluster.send(at, "SET@causal a first");
        cluster.pass(1_930 - delay_ms);
        let second = cluster.send(at, "SET@causal a second");
        cluster.lost = None;
        cluster.until("a write is acknowledged", |it| {
            [first, second]
                .iter()
                .any(|request| matches!(it.answers.get(&(at, *request)), Some(Outcome::Done { .. })))
        });
        passed += usize::from(!cluster.answers.contains_key(&(at, first)));
        cluster.inputs.push_back((at, Input::Busy(Busy::Sequencer)));
        cluster.send(at, "SET@causal other 1");
        assert_eq!(cluster.call(at, "GET a"), text("second"), "{delay_ms} ms");
    }
    assert!(passed > 0, "no write was passed while it was still queued");
}

#[test]
fn a_write_whose_step_has_ended_at_a_busy_replica_steps_down() {
    let at = 3;
    let ladder = Ladder::parse(b"causal;300ms, eventual").unwrap();
    for (replica, busy_ms) in (0..3).flat_map(|replica| [1_000, 1_010].map(|ms| (replica, ms))) {
        let mut cluster = settled(4, 1);
        lose_appends_to(&mut cluster, replica);
        assert_eq!(cluster.call(at, "SET a 1"), Reply::OK);
        let write = proto::commands::parse_request(&words("SET a 2")).unwrap().request;
        let request = cluster.send_request(at, Request { ladder, ..write });
        cluster.pass(10);
        stall(&mut cluster, &[replica], busy_ms, busy_ms);
        cluster.pass(200);
        std::assert_matches!(cluster.answers.get(&(at, request)), Some(Outcome::Done { .. }), "{replica}");
    }
}
