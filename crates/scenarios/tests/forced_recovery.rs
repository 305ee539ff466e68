//! Forced recovery: groups that have permanently lost their quorum continue from one node's data.

use crate::cluster::{Cluster, text};
use instruments::Planted;
use metadata::state::Change;
use node::Core;
use proto::ids::{GroupId, NodeId};
use proto::values::reply::Reply;
use worker::io::Input;

impl Cluster {
    fn core(&self, at: usize) -> &Core {
        self.cores[at].as_ref().expect("the node is running")
    }

    fn order(&mut self, at: usize, input: Input) {
        self.inputs.push_back((at, input));
    }

    /// Requests, at node `asked`, that a lost shard is recovered from `node`.
    fn recover(&mut self, asked: usize, group: GroupId, node: usize) {
        assert_eq!(self.core(asked).why_not_recover(group), None);
        let from = self.core(asked).metadata().membership.groups[&group].now.clone();
        let change = Change::Recover { group, from, node: NodeId(node as u64 + 1) };
        self.order(asked, Input::Change { change });
    }
}

#[test]
fn the_last_of_three_nodes_continues_alone_with_all_its_data() {
    continue_alone(None);
}

#[test]
fn a_forced_recovery_keeps_the_entries_that_startup_leaves_on_disk() {
    continue_alone(Some(0));
}

fn continue_alone(startup_entry_bytes: Option<usize>) {
    let mut cluster = Cluster::new(3, 4);
    cluster.startup_entry_bytes = startup_entry_bytes;
    cluster.ready();
    for key in 0..40 {
        cluster.call(key % 3, &format!("SET key{key} value{key}"));
    }
    assert!(cluster.core(0).why_not_recover(GroupId(1)).is_some_and(|why| why.contains("is not lost")));
    cluster.pass(200);
    cluster.kill(1);
    cluster.kill(2);
    cluster.until("node 1 reaches no other node", |cluster| {
        cluster.core(0).why_not_recover(GroupId(0)).is_none()
    });
    cluster.order(0, Input::RecoverMetadata { lost: vec![NodeId(2), NodeId(3)] });
    let leads =
        |cluster: &Cluster, group| cluster.core(0).views().any(|(id, view, _)| id == group && view.serves);
    cluster.until("it leads the metadata group", |cluster| leads(cluster, GroupId::METADATA));
    for group in 1..=4 {
        cluster.recover(0, GroupId(group), 0);
    }
    cluster.until("it leads all shards", |cluster| (1..=4).all(|group| leads(cluster, GroupId(group))));
    cluster.until("the others are forgotten", |cluster| cluster.core(0).metadata().members.len() == 1);
    for key in 0..40 {
        assert_eq!(cluster.call(0, &format!("GET key{key}")), text(&format!("value{key}")));
    }
    assert_eq!(cluster.call(0, "INCR@causal n"), Reply::Int(1));
    assert_eq!(cluster.call(0, "INCR n"), Reply::Int(2));
    // The recovery is durable: a restart finds the new replicas.
    cluster.kill(0);
    cluster.start(0);
    cluster.until("it leads all shards", |cluster| (1..=4).all(|group| leads(cluster, GroupId(group))));
    assert_eq!(cluster.call(0, "INCR n"), Reply::Int(3));
    assert_eq!(cluster.call(0, "GET key7"), text("value7"));
    let placements = |cluster: &Cluster| cluster.core(0).metadata().membership.groups.clone();
    cluster.until("the new replicas are on record", |cluster| {
        placements(cluster).values().all(|placement| placement.force_recovered().is_none())
    });
    // The disk of the only replica is lost. The node must not start empty.
    cluster.pass(300);
    cluster.kill(0);
    cluster.empty_data_dir(0);
    cluster.start(0);
    cluster.pass(3_000);
    assert_eq!(
        cluster.core(0).rebuilding().count(),
        5,
        "it waits for other replicas, although there are none"
    );
}

/// Another node's write channel is ahead of the shard, which has lost its last write.
#[test]
fn writes_continue_from_nodes_whose_last_write_was_lost() {
    let mut cluster = Cluster::new(5, 1);
    cluster.ready();
    let group = GroupId(1);
    let homes = cluster.core(0).metadata().metadata_replicas();
    assert_eq!(homes.len(), 5, "two lost nodes leave the metadata group its quorum");
    let of_shard: Vec<usize> = {
        let placement = &cluster.core(0).metadata().membership.groups[&group];
        placement.now.voters.iter().map(|voter| voter.node().0 as usize - 1).collect()
    };
    let writer = (0..5).find(|at| !of_shard.contains(at)).expect("five nodes, three replicas");
    assert_eq!(cluster.call(writer, "SET k before"), Reply::OK);
    cluster.pass(200);
    let left = of_shard[0];
    let lost = &of_shard[1..];
    cluster.part(&[left]);
    cluster.until("the others lead", |cluster| {
        let leader = |at: usize| cluster.core(at).views().find(|(id, ..)| *id == group);
        lost.iter().any(|at| leader(*at).is_some_and(|(_, view, _)| view.serves))
    });
    for _ in 0..3 {
        assert_eq!(cluster.call(writer, "SET k lost"), Reply::OK);
    }
    for at in lost {
        cluster.kill(*at);
    }
    cluster.part(&[]);
    cluster.until("the shard is lost", |cluster| cluster.core(writer).why_not_recover(group).is_none());
    cluster.until("the metadata group is led", |cluster| {
        cluster
            .cores
            .iter()
            .flatten()
            .any(|core| core.views().any(|(id, view, _)| id == GroupId::METADATA && view.serves))
    });
    cluster.recover(writer, group, left);
    assert_eq!(cluster.call(writer, "GET k"), text("before"));
    assert_eq!(cluster.call(writer, "SET k after"), Reply::OK);
    assert_eq!(cluster.call(writer, "GET k"), text("after"));
}

#[test]
fn a_shard_of_which_nothing_is_left_begins_empty() {
    let mut cluster = Cluster::new(5, 1);
    cluster.ready();
    let group = GroupId(1);
    assert_eq!(cluster.call(0, "SET k v"), Reply::OK);
    let placement = cluster.core(0).metadata().membership.groups[&group].clone();
    let homes: Vec<usize> = placement.now.voters.iter().map(|voter| voter.node().0 as usize - 1).collect();
    let others: Vec<usize> = (0..5).filter(|at| !homes.contains(at)).collect();
    // One of three returns for the metadata group's quorum, with an empty disk.
    for at in &homes {
        cluster.kill(*at);
    }
    cluster.empty_data_dir(homes[0]);
    cluster.until("the metadata group is lost", |cluster| {
        cluster.core(others[0]).why_not_recover(GroupId::METADATA).is_none()
    });
    let lost = homes.iter().map(|at| NodeId(*at as u64 + 1)).collect();
    cluster.order(others[0], Input::RecoverMetadata { lost });
    cluster.until("the metadata group is led", |cluster| {
        cluster.core(others[0]).views().any(|(id, view, _)| id == GroupId::METADATA && view.serves)
    });
    cluster.recover(others[0], group, others[1]);
    assert_eq!(cluster.call(others[0], "GET k"), Reply::Nil);
    assert_eq!(cluster.call(others[1], "SET k new"), Reply::OK);
    assert_eq!(cluster.call(others[0], "INCR@causal n"), Reply::Int(1));
}

/// Writes a key, loses two of three nodes, recovers the shard on the third, and reads the key. The
/// write is too small to cause a snapshot, so only the log has it.
fn read_after_forced_recovery(planted: Planted) -> Reply {
    let mut cluster = Cluster::with_bug(3, 1, planted).upgraded();
    assert_eq!(cluster.call(0, "SET k v"), Reply::OK);
    cluster.pass(200);
    cluster.kill(1);
    cluster.kill(2);
    cluster.until("the metadata group is lost", |cluster| {
        cluster.core(0).why_not_recover(GroupId::METADATA).is_none()
    });
    cluster.order(0, Input::RecoverMetadata { lost: vec![NodeId(2), NodeId(3)] });
    let leads =
        |cluster: &Cluster, group| cluster.core(0).views().any(|(id, view, _)| id == group && view.serves);
    cluster.until("node 1 leads the metadata group", |cluster| leads(cluster, GroupId::METADATA));
    cluster.recover(0, GroupId(1), 0);
    cluster.until("node 1 leads the shard", |cluster| leads(cluster, GroupId(1)));
    cluster.call(0, "GET k")
}

#[test]
fn forced_recovery_keeps_the_log_after_the_last_snapshot() {
    assert_eq!(read_after_forced_recovery(Planted::Nothing), text("v"));
}

#[test]
fn forced_recovery_that_drops_the_log_is_caught() {
    assert_eq!(read_after_forced_recovery(Planted::RecoveredWithoutLog), Reply::Nil);
}
