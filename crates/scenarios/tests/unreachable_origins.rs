//! Sessions that have read the last tentative writes of a node that then became unreachable.
//!
//! One scenario also runs with a planted bug, and must then end differently.

use crate::cluster::{Cluster, text};
use instruments::Planted;
use metadata::state::Change;
use node::WholeNode;
use proto::commands::parse_request;
use proto::ids::{ConnectionId, NodeId};
use proto::peer::Message;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use weak::limits::MAX_DELAYED_REPLIES;
use worker::io::Input;

/// The first key of this kind whose shard has replicas on these nodes, and none on the other.
fn key_at(cluster: &Cluster, kind: &str, on: &[u64], but: u64) -> String {
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    let is_there = |key: &String| {
        let replicas = routing.replicas(routing.shard_of(slot_of(key.as_bytes())).group());
        on.iter().all(|node| replicas.contains(&NodeId(*node))) && !replicas.contains(&NodeId(but))
    };
    (0..10_000).map(|number| format!("{kind}{number}")).find(is_there).expect("a shard with this placement")
}

fn reply(outcome: Outcome) -> Result<Reply, ErrorKind> {
    match outcome {
        Outcome::Done { reply, .. } => Ok(reply),
        Outcome::Failed(failure) => Err(failure.kind),
    }
}

/// The fifth node accepts many writes on all shards, the last one just before it dies.
fn dies_while_it_writes(cluster: &mut Cluster, last: &str) {
    for number in 0..40 {
        assert_eq!(cluster.call(4, &format!("SET@causal other{number} value")), Reply::OK);
    }
    assert_eq!(cluster.call(4, &format!("SET@causal {last} value")), Reply::OK);
    cluster.kill(4);
    cluster.pass(1_500);
}

#[test]
fn a_reader_of_a_dead_nodes_last_writes_can_write_at_strong_levels() {
    let mut cluster = Cluster::new(5, 16);
    cluster.ready();
    cluster.pass(2_000);
    let key = key_at(&cluster, "key", &[5], 1);
    dies_while_it_writes(&mut cluster, &key);
    assert_eq!(cluster.call(0, &format!("GET@causal {key}")), text("value"));
    assert_eq!(reply(cluster.outcome(0, "SET@linearizable next value")), Ok(Reply::OK));
}

#[test]
fn a_watermark_is_completed_after_an_earlier_one_that_lacked_the_same_shards() {
    let mut cluster = Cluster::new(5, 16);
    cluster.ready();
    cluster.pass(2_000);
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    let group_of = |key: &String| routing.shard_of(slot_of(key.as_bytes())).group();
    let last = key_at(&cluster, "last", &[1, 5], 2);
    let late = group_of(&last);
    let keys = (0..60).map(|number| format!("key{number}"));
    let earlier: Vec<String> = keys
        .filter(|key| group_of(key) != late && routing.replicas(group_of(key)).contains(&NodeId(5)))
        .collect();
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Consensus { .. })));
    for key in earlier.iter().chain([&last]) {
        assert_eq!(cluster.call(4, &format!("SET@causal {key} value")), Reply::OK);
    }
    cluster.kill(4);
    cluster.lost =
        Some(Box::new(move |message| matches!(message, Message::Consensus { group, .. } if *group == late)));
    cluster.pass(4_000);
    cluster.lost = None;
    cluster.pass(4_000);
    assert_eq!(cluster.call(0, &format!("GET@causal {last}")), text("value"));
    assert_eq!(reply(cluster.outcome(0, "SET@linearizable next value")), Ok(Reply::OK));
}

/// A write of the fifth node reaches no other node. The first node has no replica of its shard. A
/// reader there sees a later write of the fifth node, and then writes at a strong level.
fn after_an_unreplicated_write(planted: Planted) -> (Cluster, Result<Reply, ErrorKind>) {
    let mut cluster = Cluster::with_bug(5, 16, planted);
    cluster.ready();
    cluster.pass(2_000);
    let lost = key_at(&cluster, "lost", &[5], 1);
    let seen = key_at(&cluster, "seen", &[1, 5], 2);
    let group = {
        let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
        routing.shard_of(slot_of(lost.as_bytes())).group()
    };
    cluster.lost = Some(Box::new(move |message| {
        matches!(message,
            Message::ReplicateTentative { group: of, .. } | Message::ProposeTentative { group: of, .. } if *of == group)
    }));
    assert_eq!(cluster.call(4, &format!("SET@causal {lost} value")), Reply::OK);
    assert_eq!(cluster.call(4, &format!("SET@causal {seen} value")), Reply::OK);
    cluster.kill(4);
    cluster.pass(1_500);
    assert_eq!(cluster.call(0, &format!("GET@causal {seen}")), text("value"));
    let written = reply(cluster.outcome(0, "WITH other linearizable DEADLINE 700 DO SET other value"));
    (cluster, written)
}

#[test]
fn a_write_that_only_the_dead_node_has_counts_until_the_node_is_removed() {
    let (mut cluster, written) = after_an_unreplicated_write(Planted::Nothing);
    assert_eq!(written, Err(ErrorKind::NoQuorum));
    // The node does not return.
    let change = Change::Remove { node: NodeId(5), force: true };
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(20_000);
    assert_eq!(reply(cluster.outcome(0, "SET@linearizable other value")), Ok(Reply::OK));
}

#[test]
fn a_watermark_completed_from_local_shards_only_is_caught() {
    assert_eq!(after_an_unreplicated_write(Planted::FoldOfOwnShards).1, Ok(Reply::OK));
}

/// A cluster in which no tentative write leaves its origin, and a key that the first node lacks.
fn without_replication() -> (Cluster, String) {
    let mut cluster = Cluster::new(5, 16);
    cluster.ready();
    cluster.pass(2_000);
    cluster.lost = Some(Box::new(|message| {
        matches!(
            message,
            Message::ReplicateTentative { .. } | Message::ProposeTentative { .. } | Message::Consensus { .. }
        )
    }));
    let key = key_at(&cluster, "key", &[], 1);
    (cluster, key)
}

#[test]
fn a_session_survives_the_replica_that_dies_while_it_sends_the_sessions_write() {
    let (mut cluster, key) = without_replication();
    let line = format!("SET@causal {key} value");
    let request = cluster.send(0, &line);
    cluster.pass(20);
    let origin = cluster.cores.iter().flatten().position(|core| core.held_operations() > 0);
    cluster.kill(origin.expect("a replica has accepted the write"));
    cluster.lost = None;
    let written = reply(cluster.outcome_of(0, request, &line));
    cluster.pass(1_500);
    assert_eq!(reply(cluster.outcome(0, &format!("GET@causal {key}"))), Ok(Reply::Nil));
    assert_eq!(written, Err(ErrorKind::Unknown));
}

#[test]
fn a_forwarded_causal_write_succeeds_by_its_deadline_even_if_it_stays_unresolved() {
    let (mut cluster, key) = without_replication();
    for deadline_ms in [20, 60, 120, 2_000] {
        let line = format!("WITH {key} causal DEADLINE {deadline_ms} DO SET {key} value");
        assert_eq!(reply(cluster.outcome(0, &line)), Ok(Reply::OK), "{line}");
    }
}

#[test]
fn a_forwarded_causal_write_is_acknowledged_as_soon_as_it_is_resolved() {
    let (mut cluster, key) = without_replication();
    cluster.lost = None;
    let sent = cluster.now.wall_ms;
    assert_eq!(cluster.call(0, &format!("SET@causal {key} value")), Reply::OK);
    assert!(cluster.now.wall_ms - sent < 25, "it took {} ms", cluster.now.wall_ms - sent);
}

#[test]
fn a_reply_is_sent_at_once_when_too_many_are_delayed() {
    let (mut cluster, key) = without_replication();
    let delayed = |cluster: &Cluster| -> u64 {
        let cores = cluster.cores.iter().flatten();
        cores.map(|core| WholeNode(vec![core]).info_stats(cluster.now).delayed_replies).sum()
    };
    for client in 0..MAX_DELAYED_REPLIES as u64 {
        let words = ["SET@causal".into(), format!("{{{key}}}{client}").into(), "value".into()];
        cluster.send_by(0, ConnectionId(2 + client), parse_request(&words).expect("a command").request);
    }
    cluster.pass(10);
    assert_eq!(delayed(&cluster), MAX_DELAYED_REPLIES as u64);
    assert_eq!(cluster.call(0, &format!("SET@causal {key} value")), Reply::OK);
    assert_eq!(delayed(&cluster), MAX_DELAYED_REPLIES as u64, "the last reply has overtaken the others");
}
