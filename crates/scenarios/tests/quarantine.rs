//! Replicas whose states differ although their logs agree, because memory was damaged before the
//! checksum was made. Here one node's copy of a value is changed on the way to it.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use instruments::Planted;
use node::Core;
use proto::ids::{GroupId, ShardId};
use proto::ops::{Read, StringRead};
use proto::peer::{ConsensusKind, Message};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::time::Duration;

const HONEST: &[u8] = b"honest-value";
const BROKEN: &[u8] = b"broken-value";

/// Changes the value in every entry that is sent to one of these nodes.
fn break_at(victims: &'static [usize]) -> crate::cluster::Tampers {
    Box::new(move |to, message| {
        let Message::Consensus { message, .. } = message else { return };
        if !victims.contains(&to) || message.kind != ConsensusKind::Append {
            return;
        }
        for entry in &mut message.entries {
            if let Some(at) = entry.data.windows(HONEST.len()).position(|part| part == HONEST) {
                let mut data = entry.data.to_vec();
                data[at..at + BROKEN.len()].copy_from_slice(BROKEN);
                entry.data = Bytes::from(data);
            }
        }
    })
}

/// The value that each replica holds.
fn held(cluster: &Cluster) -> Vec<Option<Reply>> {
    let read = Read::String(StringRead::Get { key: Bytes::from_static(b"key") });
    cluster.cores.iter().flatten().map(|core| core.look(&read)).collect()
}

fn digests(cluster: &Cluster) -> Vec<Option<u128>> {
    cluster.cores.iter().flatten().map(|core| core.digest(ShardId(0).group())).collect()
}

fn leader(cluster: &Cluster) -> usize {
    let leads = |core: &Core| core.views().any(|(group, view, _)| group != GroupId::METADATA && view.leads);
    cluster.cores.iter().flatten().position(leads).expect("a leader")
}

/// A cluster of three whose shard is led by the first node.
fn led_by_first() -> Cluster {
    led_by_first_with(Planted::Nothing)
}

fn led_by_first_with(planted: Planted) -> Cluster {
    let mut cluster = Cluster::with_bug(3, 1, planted);
    cluster.ready();
    cluster.until("the first leads", |cluster| leader(cluster) == 0);
    cluster
}

/// Writes a value that arrives broken at the third node. Within a few seconds its replica is
/// quarantined.
fn break_third(cluster: &mut Cluster) {
    cluster.tampers = Some(break_at(&[2]));
    assert_eq!(cluster.call(0, "SET key honest-value"), Reply::OK);
    cluster.until("it is broken at the third", |cluster| held(cluster)[2] == Some(text("broken-value")));
    cluster.tampers = None;
}

fn third_is_rebuilding(cluster: &Cluster) -> bool {
    cluster.cores[2].as_ref().is_some_and(|core| core.rebuilding().next().is_some())
}

/// Without these messages a replica that was quarantined is not rebuilt.
fn asks_for_rebuild(message: &Message) -> bool {
    matches!(message, Message::RebuildWanted { .. })
}

#[test]
fn a_replica_that_differs_from_the_majority_is_quarantined_and_rebuilt() {
    let mut cluster = led_by_first();
    break_third(&mut cluster);
    cluster.until("it is rebuilt", |cluster| {
        held(cluster).iter().all(|held| *held == Some(text("honest-value")))
    });
    cluster.until("all are equal", |cluster| {
        let digests = digests(cluster);
        digests.iter().all(|digest| digest.is_some() && *digest == digests[0])
    });
    // The replica votes and follows as before. With another node down, the two make a majority.
    cluster.ready();
    cluster.kill(1);
    assert_eq!(cluster.call(2, "SET key later"), Reply::OK);
    assert_eq!(cluster.call(0, "GET key"), text("later"));
}

#[test]
fn while_a_replica_is_rebuilt_others_serve_the_weak_requests_of_its_node_at_once() {
    let mut cluster = led_by_first();
    cluster.lost = Some(Box::new(asks_for_rebuild));
    break_third(&mut cluster);
    cluster.until("the replica is quarantined", third_is_rebuilding);
    for (line, reply) in [
        ("GET@eventual key", text("honest-value")),
        ("GET@causal key", text("honest-value")),
        ("INCR@eventual n", Reply::Int(1)),
        ("INCR@causal n", Reply::Int(2)),
    ] {
        let before = cluster.now.mono;
        assert_eq!(cluster.call(2, line), reply, "{line}");
        let took = cluster.now.mono - before;
        assert!(took < Duration::from_millis(50), "{line} took {took:?}");
    }
}

#[test]
fn a_weak_write_that_waits_at_a_replica_goes_to_another_when_that_one_is_quarantined() {
    let mut cluster = led_by_first();
    // The second node's write reaches no other replica, so what depends on it waits at the third.
    cluster.lost = Some(Box::new(|message| {
        let is_tentative =
            matches!(message, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. });
        is_tentative || asks_for_rebuild(message)
    }));
    break_third(&mut cluster);
    assert_eq!(cluster.call(1, "SET@causal other value"), Reply::OK);
    let token = cluster.token(1);
    let write = cluster.send(2, &format!("WITH n causal AFTER {token} DEADLINE 9000 DO INCR n"));
    cluster.pass(50);
    assert!(!third_is_rebuilding(&cluster), "the write was there first");
    cluster.until("the replica is quarantined", third_is_rebuilding);
    assert!(!cluster.answers.contains_key(&(2, write)), "it had to wait");
    cluster.lost = Some(Box::new(asks_for_rebuild));
    cluster.until("the write is answered", |cluster| cluster.answers.contains_key(&(2, write)));
    let outcome = &cluster.answers[&(2, write)];
    std::assert_matches!(outcome, Outcome::Done { reply: Reply::Int(1), .. }, "{outcome:?}");
}

#[test]
fn a_leader_that_differs_from_the_majority_is_rebuilt_too() {
    let mut cluster = led_by_first();
    cluster.tampers = Some(break_at(&[1, 2]));
    assert_eq!(cluster.call(0, "SET key honest-value"), Reply::OK);
    cluster.until("the others agree on it", |cluster| {
        held(cluster)[1..].iter().all(|held| *held == Some(text("broken-value")))
    });
    cluster.tampers = None;
    cluster.until("the majority has its way", |cluster| {
        held(cluster).iter().all(|held| *held == Some(text("broken-value")))
    });
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key later"), Reply::OK);
    assert_eq!(cluster.call(1, "GET key"), text("later"));
}

#[test]
fn equal_replicas_are_not_quarantined_under_load() {
    let mut cluster = led_by_first();
    for n in 0..2_500 {
        cluster.send((n % 3) as usize, &format!("SET key{} v{n}", n % 50));
        if n % 10 == 0 {
            cluster.round();
        }
    }
    cluster.until("all is applied", |cluster| cluster.answers.len() == 2_500);
    for _ in 0..5_000 {
        cluster.round();
    }
    let digests = digests(&cluster);
    assert!(digests.iter().all(|digest| digest.is_some() && *digest == digests[0]));
    let rebuilding = cluster.cores.iter().flatten().any(|core| core.rebuilding().next().is_some());
    assert!(!rebuilding);
}

/// A node accepts a write that reaches no other node, and then its replica is quarantined. A
/// session that depends on the write reads elsewhere.
fn a_reader_of_a_quarantined_origin(planted: Planted) -> Outcome {
    let mut cluster = led_by_first_with(planted);
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. })
    }));
    assert_eq!(cluster.call(2, "SET@causal other value"), Reply::OK);
    let token = cluster.token(2);
    break_third(&mut cluster);
    cluster.until("the replica is quarantined", third_is_rebuilding);
    cluster.until("it is rebuilt", |cluster| !third_is_rebuilding(cluster));
    cluster.part(&[2]);
    cluster.pass(1_500);
    cluster.outcome(1, &format!("WITH other causal AFTER {token} DEADLINE 500 DO GET other"))
}

#[test]
fn a_quarantined_replica_does_not_report_its_writes_as_resolved() {
    let outcome = a_reader_of_a_quarantined_origin(Planted::Nothing);
    std::assert_matches!(&outcome, Outcome::Failed(why) if why.kind == ErrorKind::Behind, "{outcome:?}");
}

#[test]
fn a_quarantined_replica_that_reports_its_writes_as_resolved_is_caught() {
    let outcome = a_reader_of_a_quarantined_origin(Planted::BaseIsNewest);
    std::assert_matches!(outcome, Outcome::Done { reply: Reply::Nil, .. }, "{outcome:?}");
}
