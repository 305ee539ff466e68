//! WAIT and ACKS: the number of nodes that hold a write. Every returned count is guaranteed, even
//! with partitions and lost messages.

use crate::cluster::Cluster;
use proto::ids::{ConnectionId, NodeId};
use proto::peer::Message;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::time::Duration;
use worker::io::Input;

fn ready(nodes: u16, shards: u32) -> Cluster {
    let mut cluster = Cluster::new(nodes, shards);
    cluster.ready();
    cluster
}

fn rounds(cluster: &mut Cluster, count: usize) {
    for _ in 0..count {
        cluster.round();
    }
}

/// Three nodes of which the last is cut off, for long enough that the others have their own
/// leaders.
fn split() -> Cluster {
    let mut cluster = ready(3, 4);
    cluster.cut = Some(2);
    rounds(&mut cluster, 3_000);
    cluster
}

/// The reply to a command, and the time that it took.
fn timed(cluster: &mut Cluster, at: usize, line: &str) -> (i64, Duration) {
    let begin = cluster.now.mono;
    match cluster.call(at, line) {
        Reply::Int(number) => (number, cluster.now.mono - begin),
        other => panic!("{line}: {other:?}"),
    }
}

const SOON: Duration = Duration::from_millis(60);

#[test]
fn a_committed_write_counts_one_replica_immediately_and_both_once_they_confirm() {
    let mut cluster = ready(3, 4);
    for round in 0..20 {
        let at = round % 3;
        assert_eq!(cluster.call(at, &format!("SET key{round} v")), Reply::OK);
        assert_eq!(timed(&mut cluster, at, "WAIT 1 1000"), (1, Duration::from_millis(1)));
        let (nodes, took) = timed(&mut cluster, at, "WAIT 2 1000");
        assert!(nodes == 2 && took < SOON, "{nodes} after {took:?}");
    }
    assert_eq!(timed(&mut cluster, 0, "WAIT -1 0").0, 1, "what is certain without asking");
}

#[test]
fn a_cluster_of_one_has_no_other_node() {
    let mut cluster = ready(1, 4);
    assert_eq!(cluster.call(0, "SET k v"), Reply::OK);
    assert_eq!(timed(&mut cluster, 0, "WAIT 0 1000"), (0, Duration::from_millis(1)));
    let (nodes, took) = timed(&mut cluster, 0, "WAIT 1 300");
    assert!(nodes == 0 && took >= Duration::from_millis(300), "{nodes} after {took:?}");
}

#[test]
fn a_tentative_write_is_counted_wherever_it_is_held() {
    let mut cluster = ready(3, 4);
    for round in 0..20 {
        let at = round % 3;
        for level in ["causal", "eventual"] {
            std::assert_matches!(cluster.call(at, &format!("INCR@{level} {level}{round}")), Reply::Int(_));
            let (nodes, took) = timed(&mut cluster, at, "WAIT 2 1000");
            assert!(nodes == 2 && took < SOON, "{level}: {nodes} after {took:?}");
        }
    }
}

#[test]
fn a_coordinator_without_a_replica_counts_the_replicas() {
    let mut cluster = ready(5, 6);
    for round in 0..30 {
        let at = round % 5;
        assert_eq!(cluster.call(at, &format!("INCR@causal n{round}")), Reply::Int(1));
        assert_eq!(cluster.call(at, &format!("SET s{round} v")), Reply::OK);
        let (nodes, took) = timed(&mut cluster, at, "WAIT 2 1000");
        assert!(nodes == 2 && took < SOON, "{nodes} after {took:?}");
    }
}

#[test]
fn a_partitioned_node_counts_no_replicas() {
    let mut cluster = split();
    for line in ["INCR@causal n", "INCR@eventual n"] {
        std::assert_matches!(cluster.call(2, line), Reply::Int(_));
        let (nodes, took) = timed(&mut cluster, 2, "WAIT 2 500");
        assert!(nodes == 0 && took >= Duration::from_millis(500), "{nodes} after {took:?}");
    }
    // The other side has two of the three nodes.
    for line in ["SET k v", "INCR@causal n"] {
        cluster.call(0, line);
        assert_eq!(timed(&mut cluster, 0, "WAIT 1 1000").0, 1);
        let (nodes, took) = timed(&mut cluster, 0, "WAIT 2 500");
        assert!(nodes == 1 && took >= Duration::from_millis(500), "{nodes} after {took:?}");
    }
}

#[test]
fn a_wait_ends_when_the_partition_heals() {
    let mut cluster = split();
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(1));
    let cut_off = cluster.send(2, "WAIT 2 0");
    let majority = cluster.send(0, "WAIT 2 0");
    let other = cluster.send(2, "INCR@eventual m");
    rounds(&mut cluster, 5_000);
    assert!(cluster.answers.remove(&(2, other)).is_some(), "nothing waits behind it");
    assert!(!cluster.answers.contains_key(&(2, cut_off)));
    // Nothing was written there, so a majority is all that can be asked for.
    assert!(!cluster.answers.contains_key(&(0, majority)));
    cluster.cut = None;
    let told = |cluster: &Cluster| cluster.answers.contains_key(&(2, cut_off));
    cluster.until("the others hold it", told);
    let Some(Outcome::Done { reply, .. }) = cluster.answers.remove(&(2, cut_off)) else { panic!("refused") };
    assert_eq!(reply, Reply::Int(2));
}

#[test]
fn a_wait_sees_what_is_pipelined_before_it() {
    let mut cluster = ready(3, 4);
    let writes: Vec<u64> = (0..20).map(|key| cluster.send(1, &format!("INCR@causal key{key}"))).collect();
    let strong = cluster.send(1, "SET strong v");
    let first = cluster.send(1, "WAIT 2 1000");
    let second = cluster.send(1, "WAIT 2 1000");
    cluster.until("the first WAIT", |cluster| cluster.answers.contains_key(&(1, first)));
    assert!(writes.iter().chain([&strong]).all(|write| cluster.answers.contains_key(&(1, *write))));
    cluster.until("the second WAIT", |cluster| cluster.answers.contains_key(&(1, second)));
    for wait in [first, second] {
        let Some(Outcome::Done { reply, .. }) = cluster.answers.remove(&(1, wait)) else { panic!("refused") };
        assert_eq!(reply, Reply::Int(2));
    }
}

#[test]
fn a_resumed_session_counts_no_replicas_until_it_is_resolved() {
    let mut cluster = split();
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(1));
    let token = cluster.token(2);
    assert_eq!(cluster.call(0, &format!("SESSION RESUME {token}")), Reply::OK);
    assert_eq!(timed(&mut cluster, 0, "WAIT 1 300").0, 0);
    cluster.cut = None;
    assert_eq!(timed(&mut cluster, 0, "WAIT 1 9000").0, 1);
}

/// A node that has no replica of a shard, and reaches none, holds writes for it as hints. They
/// count where they have been resolved.
#[test]
fn a_hint_is_on_no_other_node_before_it_is_resolved() {
    const CUSTODIAN: usize = 4;
    let mut cluster = ready(5, 6);
    let link = |cluster: &mut Cluster, is_up: bool| {
        for other in 0..CUSTODIAN {
            for (at, node) in [(other, NodeId(CUSTODIAN as u64 + 1)), (CUSTODIAN, NodeId(other as u64 + 1))] {
                let input = if is_up { Input::LinkUp { node } } else { Input::LinkDown { node } };
                cluster.inputs.push_back((at, input));
            }
        }
    };
    cluster.cut = Some(CUSTODIAN);
    link(&mut cluster, false);
    rounds(&mut cluster, 300);
    let mut hints = 0;
    for key in 0..20 {
        assert_eq!(cluster.call(CUSTODIAN, &format!("INCR@eventual n{key}")), Reply::Int(1));
        hints += usize::from(cluster.achieved.dot.is_some_and(|dot| dot.origin.is_hints()));
    }
    assert!((1..20).contains(&hints), "{hints} of 20 are hints");
    assert_eq!(timed(&mut cluster, CUSTODIAN, "WAIT 1 300").0, 0);
    // The replicas can be asked again, and have no hint yet.
    cluster.lost = Some(Box::new(|message| matches!(message, Message::HandOffHints { .. })));
    cluster.cut = None;
    link(&mut cluster, true);
    rounds(&mut cluster, 1_000);
    assert_eq!(timed(&mut cluster, CUSTODIAN, "WAIT 1 300").0, 0);
    cluster.lost = None;
    assert_eq!(timed(&mut cluster, CUSTODIAN, "WAIT 2 9000").0, 2);
}

#[test]
fn a_connection_that_closes_waits_no_more() {
    let mut cluster = split();
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(1));
    let wait = cluster.send(2, "WAIT 2 300");
    rounds(&mut cluster, 5);
    cluster.inputs.push_back((2, Input::ConnectionClosed { connection: ConnectionId(1) }));
    rounds(&mut cluster, 1_000);
    assert!(!cluster.answers.contains_key(&(2, wait)));
    assert_eq!(
        timed(&mut cluster, 2, "WAIT 1 300").0,
        1,
        "it is a new connection, which has written nothing"
    );
}

#[test]
fn acks_beyond_a_quorum_succeed_despite_lost_messages() {
    let mut cluster = ready(3, 4);
    // Every acknowledgement is lost until the write is resolved and no node holds it any more.
    let request = cluster.send(0, "WITH k causal ACKS 3 DEADLINE 9000 DO SET k v");
    cluster.lost = Some(Box::new(|message| matches!(message, Message::TentativeStored { .. })));
    rounds(&mut cluster, 1_000);
    let held: usize = cluster.cores.iter().flatten().map(node::Core::held_operations).sum();
    assert_eq!((held, cluster.answers.contains_key(&(0, request))), (0, false));
    cluster.lost = None;
    cluster.until("it is acknowledged", |cluster| cluster.answers.contains_key(&(0, request)));
    std::assert_matches!(cluster.answers.remove(&(0, request)), Some(Outcome::Done { .. }));

    // Half of the messages about tentative writes are lost.
    let mut random = seeded::Random::new(1);
    cluster.lost = Some(Box::new(move |message| {
        let is_of_a_write =
            matches!(message, Message::TentativeStored { .. } | Message::ReplicateTentative { .. });
        is_of_a_write && random.one_in(2)
    }));
    for round in 0..200 {
        let line = format!("WITH key{round} causal ACKS 3 DEADLINE 5000 DO INCR key{round}");
        assert_eq!(cluster.call(round % 3, &line), Reply::Int(1), "{round}");
    }
}

#[test]
fn a_partitioned_replica_does_not_count_for_acks() {
    let mut cluster = split();
    let request = cluster.send(0, "WITH k causal ACKS 3 DEADLINE 2000 DO SET k v");
    cluster.until("its deadline", |cluster| cluster.answers.contains_key(&(0, request)));
    std::assert_matches!(cluster.answers.remove(&(0, request)), Some(Outcome::Failed(_)));
    for at in 0..2 {
        cluster.inputs.push_back((at, Input::LinkDown { node: NodeId(3) }));
    }
    assert_eq!(cluster.call(0, "WITH k causal ACKS 2 DEADLINE 2000 DO SET k w"), Reply::OK);
}
