//! A node that is removed gracefully loses no data that only it holds.

use crate::cluster::{Cluster, text};
use instruments::Planted;
use metadata::state::{Change, ChangeOutcome};
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use std::cell::Cell;
use std::rc::Rc;
use worker::io::Input;

#[test]
fn a_drained_node_stays_a_member_until_it_has_handed_over_its_writes() {
    let mut cluster = Cluster::new(4, 1).upgraded();
    let metadata =
        |cluster: &Cluster| cluster.cores[0].as_ref().expect("the node is running").metadata().clone();
    let node = NodeId(3);
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. })
    }));
    cluster.call(2, "SET@causal key value");
    cluster.inputs.push_back((0, Input::Change { change: Change::Drain { node, drains: true } }));
    let change = Change::Remove { node, force: false };
    cluster.until("it is drained", |cluster| metadata(cluster).apply(&change) == ChangeOutcome::Applied);
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(2_000);
    assert!(metadata(&cluster).members.contains_key(&node));
    cluster.lost = None;
    cluster.until("it has left", |cluster| !metadata(cluster).members.contains_key(&node));
    cluster.kill(2);
    assert_eq!(cluster.call(0, "GET key"), text("value"));
}

/// A node takes three writes, loses its only replica, and starts again. Returns the newest number
/// that its watermarks name afterwards.
fn newest_number_without_a_replica(planted: Planted) -> u64 {
    let mut cluster = Cluster::with_bug(4, 1, planted).upgraded();
    // The journal releases nothing while it is small.
    let write = format!("SET@causal key {}", "v".repeat(500_000));
    for _ in 0..3 {
        cluster.call(2, &write);
    }
    cluster.inputs.push_back((0, Input::Change { change: Change::Drain { node: NodeId(3), drains: true } }));
    cluster.until("it has no replica", |cluster| {
        cluster.cores[2].as_ref().expect("the node is running").views().next().is_none()
    });
    cluster.pass(5_000);
    cluster.kill(2);
    let newest = Rc::new(Cell::new(0));
    let seen = Rc::clone(&newest);
    cluster.lost = Some(Box::new(move |message| {
        if let Message::Announce(announce) = message {
            announce.watermark.inspect(|watermark| seen.set(watermark.number));
        }
        false
    }));
    cluster.start(2);
    cluster.pass(1_000);
    newest.get()
}

#[test]
fn a_node_remembers_its_numbers_when_its_replicas_are_gone() {
    assert_eq!(newest_number_without_a_replica(Planted::Nothing), 3);
}

#[test]
fn a_node_that_forgets_its_numbers_with_a_replica_is_caught() {
    assert_eq!(newest_number_without_a_replica(Planted::NumbersForgotten), 0);
}

#[test]
fn the_origin_of_a_lost_data_dir_is_closed_although_its_replica_has_moved_away() {
    let mut cluster = Cluster::new(4, 1).upgraded();
    let node = NodeId(3);
    let shard = GroupId(1);
    let is_listed = |cluster: &Cluster| {
        let machine = cluster.cores[0].as_ref().and_then(|core| core.shard_machine(shard));
        machine.expect("the first node has a replica").origins().iter().any(|origin| origin.node == node)
    };
    cluster.call(2, "SET@causal key value");
    cluster.pass(500);
    cluster.kill(2);
    cluster.inputs.push_back((0, Input::Change { change: Change::Drain { node, drains: true } }));
    cluster.until("the replica has moved", |cluster| {
        cluster.cores[0].as_ref().is_some_and(|core| !core.routing().replicas(shard).contains(&node))
    });
    cluster.empty_data_dir(2);
    cluster.call(0, "DEL@causal key");
    assert!(is_listed(&cluster));
    cluster.start(2);
    cluster.until("the origin is closed", |cluster| !is_listed(cluster));
}
