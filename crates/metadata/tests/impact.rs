//! The predicted impact of operator commands: which are rejected, and which only warn.

use crate::planner::{cluster, in_zones, settle, silent, sized, upgraded};
use metadata::moves::impact::{Impact, assess};
use metadata::moves::{Situation, obstacles};
use metadata::settings;
use metadata::state::{Change, ChangeOutcome};
use proto::ids::{GroupId, NodeId};

fn drain(node: u64) -> Change {
    Change::Drain { node: NodeId(node), drains: true }
}

fn remove(node: u64, force: bool) -> Change {
    Change::Remove { node: NodeId(node), force }
}

#[track_caller]
fn assert_warns(impact: &Impact, text: &str) {
    assert!(impact.danger.is_none() && impact.warnings.iter().any(|line| line.contains(text)), "{impact:?}");
}

#[track_caller]
fn assert_rejected(impact: &Impact, text: &str) {
    assert!(impact.danger.as_ref().is_some_and(|danger| danger.contains(text)), "{impact:?}");
}

#[test]
fn a_command_that_keeps_fault_tolerance_has_no_warnings() {
    let mut state = upgraded(cluster(3, 2, 8));
    settle(&mut state, &silent(&[]));
    assert_eq!(assess(&state, &silent(&[]), &drain(5)), Impact::default());
    assert_eq!(assess(&state, &silent(&[5]), &remove(5, true)), Impact::default());
}

#[test]
fn a_command_that_reduces_fault_tolerance_warns() {
    let mut state = upgraded(cluster(3, 0, 8));
    assert_warns(&assess(&state, &silent(&[]), &drain(3)), "fall from 3 to 2");
    assert_warns(&assess(&state, &silent(&[3]), &remove(3, true)), "fall from 3 to 2");
    assert_warns(&assess(&state, &silent(&[]), &remove(3, true)), "seems to be running");
    let replicas = |count| settings::change(settings::REPLICAS, count).expect("a valid count");
    assert_warns(&assess(&state, &silent(&[]), &replicas("1")), "loses data");
    assert_warns(&assess(&state, &silent(&[]), &replicas("5")), "has 5 nodes");

    assert_eq!(state.apply(&drain(3)), ChangeOutcome::Applied);
    assert_eq!(assess(&state, &silent(&[]), &drain(3)), Impact::default(), "a repetition");
    settle(&mut state, &silent(&[]));
    assert!(obstacles(&state, &silent(&[]))[0].contains("drain of node 3"));
    assert_warns(&assess(&state, &silent(&[]), &drain(2)), "fall from 2 to 1");

    // Only one shard has grown back.
    state.apply(&Change::Drain { node: NodeId(3), drains: false });
    let grown = cluster(3, 0, 8).membership.groups[&GroupId(1)].clone();
    state.membership.groups.insert(GroupId(1), grown);
    assert_warns(&assess(&state, &silent(&[]), &drain(3)), "fall from 3 to 2");
}

#[test]
fn draining_the_last_node_of_a_zone_warns() {
    let mut state = in_zones(upgraded(cluster(3, 1, 8)), "abca");
    settle(&mut state, &silent(&[]));
    assert_warns(&assess(&state, &silent(&[]), &drain(3)), "every zone");
    assert_eq!(assess(&state, &silent(&[]), &drain(4)), Impact::default());
}

#[test]
fn a_command_that_loses_a_quorum_or_data_is_rejected() {
    let state = upgraded(cluster(3, 0, 8));
    assert_rejected(&assess(&state, &silent(&[3]), &drain(2)), "no quorum");
    assert_rejected(&assess(&state, &silent(&[3]), &remove(2, true)), "no quorum");
    let with_spare = upgraded(cluster(3, 1, 8));
    assert_rejected(&assess(&with_spare, &silent(&[4]), &drain(2)), "no reply from node 4");
    assert_rejected(&assess(&with_spare, &silent(&[4]), &remove(4, false)), "may hold");

    let mut after_one = state;
    after_one.apply(&remove(2, true));
    assert_rejected(&assess(&after_one, &silent(&[]), &remove(3, true)), "no quorum");
}

/// `quartet recover` removes lost nodes while some shards have no quorum.
#[test]
fn a_silent_node_can_always_be_removed_by_force() {
    let state = upgraded(cluster(5, 0, 8));
    assert_warns(&assess(&state, &silent(&[1, 2]), &remove(1, true)), "quartet recover");
}

#[test]
fn a_drain_is_rejected_if_the_data_does_not_fit() {
    let mut state = upgraded(cluster(4, 0, 8));
    let limited = |limit| sized(&state, 100, &[1, 2, 3, 4].map(|node| (node, Some(limit), None)));
    let tight: Situation = limited(750);
    let roomy: Situation = limited(850);
    assert_eq!(assess(&state, &roomy, &drain(4)), Impact::default());
    assert_rejected(&assess(&state, &tight, &drain(4)), "no room");
    let full_disk = sized(&state, 100, &[(1, None, Some(150)), (2, None, None), (3, None, None)]);
    assert_rejected(&assess(&state, &full_disk, &drain(4)), "no room");
    let mut heavy = sized(&state, 100, &[(1, None, Some(1_000)), (2, None, None), (3, None, None)]);
    assert_eq!(assess(&state, &heavy, &drain(4)), Impact::default());
    heavy.capacities.shard_weights = heavy.capacities.shard_bytes.keys().map(|id| (*id, 700)).collect();
    assert_rejected(&assess(&state, &heavy, &drain(4)), "no room");

    // If it is forced, the replicas that do not fit stay.
    state.apply(&drain(4));
    settle(&mut state, &tight);
    assert!(state.membership.has_replicas(NodeId(4)));
    assert!(obstacles(&state, &tight)[0].contains("No node has room"));
}
