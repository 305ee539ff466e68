//! The placement of votes and learners in regions.

use crate::planner::{cluster, settle};
use metadata::moves::{Situation, impact, obstacles, plan};
use metadata::settings::{self, VOTER_REGIONS};
use metadata::state::{Change, ChangeOutcome, MetadataState, PROTOCOL_SETTING};
use proto::ids::{GroupId, NodeId, ReplicaId};
use std::collections::BTreeSet;

fn apply(state: &mut MetadataState, change: &Change) {
    assert_eq!(state.apply(change), ChangeOutcome::Applied, "{change:?}");
}

fn label(state: &mut MetadataState, node: u64, region: &str) {
    apply(state, &Change::Region { node: NodeId(node), region: region.to_owned() });
}

fn listing(regions: &str) -> Change {
    settings::change(VOTER_REGIONS, regions).expect(regions)
}

/// A cluster of 12 shards whose nodes are in these regions. Nodes in `joined` came later.
fn unsettled(initial: &str, joined: &str) -> MetadataState {
    let count = |regions: &str| regions.split_whitespace().count() as u16;
    let mut state = cluster(count(initial), count(joined), 12);
    apply(&mut state, &Change::Setting { name: PROTOCOL_SETTING.to_owned(), value: "14".to_owned() });
    let regions = initial.split_whitespace().chain(joined.split_whitespace());
    for (node, it) in (1..).zip(regions).filter(|(_, it)| *it != "-") {
        label(&mut state, node, it);
    }
    state
}

fn settled(initial: &str, joined: &str) -> MetadataState {
    let mut state = unsettled(initial, joined);
    settle(&mut state, &Situation::default());
    state
}

/// The regions of a group's voters, and after a `+` those of its learners.
fn layout(state: &MetadataState, group: GroupId) -> String {
    let regions = |replicas: &[ReplicaId]| {
        let mut all: Vec<&str> = replicas.iter().map(|replica| state.regions.of(replica.node())).collect();
        all.sort_unstable();
        all.iter().map(|region| if region.is_empty() { "-" } else { region }).collect::<Vec<_>>().join(" ")
    };
    let now = &state.membership.groups[&group].now;
    format!("{} + {}", regions(&now.voters), regions(&now.learners)).trim_end_matches(" + ").to_owned()
}

/// The layout that all shards have.
#[track_caller]
fn shards(state: &MetadataState) -> String {
    let groups = state.membership.groups.keys().filter(|group| group.shard().is_some());
    let mut layouts: BTreeSet<String> = groups.map(|group| layout(state, *group)).collect();
    assert_eq!(layouts.len(), 1, "{layouts:?}");
    layouts.pop_first().expect("there is one")
}

fn replicas_by_node(state: &MetadataState) -> Vec<usize> {
    let on = |node| state.map.shards.iter().filter(|shard| shard.replicas.contains(node)).count();
    state.members.keys().map(on).collect()
}

fn lost(nodes: &[u64]) -> Situation {
    let nodes: BTreeSet<NodeId> = nodes.iter().copied().map(NodeId).collect();
    Situation { silent: nodes.clone(), lost: nodes, ..Situation::default() }
}

const NINE: &str = "us us us eu eu eu ap ap ap";

#[test]
fn votes_are_spread_over_the_regions_and_evenly_within_each() {
    let state = settled(NINE, "");
    assert_eq!(shards(&state), "ap eu us");
    assert_eq!(layout(&state, GroupId::METADATA), "ap eu eu us us");
    assert_eq!(replicas_by_node(&state), [4; 9]);
    assert_eq!(layout(&settled("us us us eu ap", ""), GroupId::METADATA), "ap eu us");
    assert_eq!(shards(&settled("us us eu eu", "")), "eu us us");
}

#[test]
fn sites_that_join_get_a_learner_of_each_shard_and_no_vote() {
    let state = settled("hq hq hq", "a b c d e f f");
    assert_eq!(shards(&state), "hq hq hq + a b c d e f");
    assert_eq!(layout(&state, GroupId::METADATA), "hq hq hq");
    assert_eq!(replicas_by_node(&state), [12, 12, 12, 12, 12, 12, 12, 12, 6, 6]);
    assert_eq!(MetadataState::decode(&state.encode()).as_ref(), Ok(&state));
    assert!(state.geography().is_majority(|node| node.0 <= 2));
    assert!(!state.geography().is_majority(|node| node.0 >= 3));
    assert_eq!(shards(&settled("- - -", "a")), "- - - + a");
    assert_eq!(shards(&settled("hq", "a b")), "hq + a b");
}

#[test]
fn the_setting_turns_voters_into_learners_and_back_without_copying_them() {
    let mut state = settled(NINE, "");
    apply(&mut state, &listing("eu"));
    assert_eq!(settle(&mut state, &Situation::default()), 2 * 12);
    assert_eq!(shards(&state), "eu eu eu + ap us");
    assert_eq!(layout(&state, GroupId::METADATA), "eu eu eu");
    apply(&mut state, &listing("ap,us"));
    settle(&mut state, &Situation::default());
    assert_eq!(shards(&state), "ap ap us + eu");
    assert_eq!(state.geography().leader_regions(), ["ap", "us"]);

    let mut state = settled("us eu ap", "sa");
    apply(&mut state, &listing("sa,us,eu"));
    assert_eq!(settle(&mut state, &Situation::default()), 0);
    assert_eq!(shards(&state), "eu sa us + ap");
    apply(&mut state, &listing("auto"));
    assert_eq!(settle(&mut state, &Situation::default()), 0);
    assert_eq!(shards(&state), "ap eu us + sa");
    assert!(state.geography().leader_regions().is_empty());
}

#[test]
fn nothing_moves_while_a_cluster_adopts_regions_node_by_node() {
    let mut state = settled("- - -", "- - -");
    for (node, region) in (1..).zip(["us", "us", "eu", "eu", "ap"]) {
        label(&mut state, node, region);
        assert_eq!(plan(&state, &Situation::default()), [], "after node {node}");
    }
    label(&mut state, 6, "ap");
    settle(&mut state, &Situation::default());
    assert_eq!(shards(&state), "ap eu us");
}

#[test]
fn repair_stays_within_a_region() {
    let mut state = settled(NINE, "shop shop");
    assert_eq!(plan(&state, &lost(&[7, 8, 9, 10, 11])), []);
    settle(&mut state, &lost(&[4, 10]));
    assert_eq!(shards(&state), "ap eu us + shop");
    assert_eq!(replicas_by_node(&state), [4, 4, 4, 0, 6, 6, 4, 4, 4, 0, 12]);
}

#[test]
fn an_offline_site_delays_no_repair_and_is_no_obstacle() {
    let mut state = settled("hq hq hq hq", "a b");
    assert_eq!(obstacles(&state, &lost(&[5, 6])), [""; 0]);
    settle(&mut state, &lost(&[1, 5, 6]));
    assert_eq!(replicas_by_node(&state), [0, 12, 12, 12, 12, 12]);
}

#[test]
fn the_votes_of_a_removed_region_move_to_the_others_and_return_with_its_next_node() {
    let mut state = unsettled("us us eu ap", "ap");
    label(&mut state, 5, "shop");
    settle(&mut state, &Situation::default());
    apply(&mut state, &Change::Remove { node: NodeId(4), force: true });
    settle(&mut state, &lost(&[4]));
    assert_eq!(shards(&state), "eu us us + shop");
    label(&mut state, 5, "ap");
    settle(&mut state, &Situation::default());
    assert_eq!(shards(&state), "ap eu us");
}

#[test]
fn the_other_sites_vote_once_every_voter_region_is_removed() {
    let mut state = settled("hq hq hq", "a b c");
    apply(&mut state, &listing("hq"));
    state.recover_metadata(NodeId(4), &[1, 2, 3].map(NodeId));
    assert_eq!(state.geography().voter_regions(), ["a", "b", "c"]);
}

#[test]
fn a_vote_that_waits_for_a_silent_region_is_cancelled_with_its_setting() {
    let mut state = settled("us eu ap", "sa");
    apply(&mut state, &listing("us,eu,sa"));
    for planned in plan(&state, &Situation::default()) {
        apply(&mut state, &planned.change);
    }
    let silent = Situation { silent: [NodeId(4)].into(), ..Situation::default() };
    apply(&mut state, &listing("auto"));
    settle(&mut state, &silent);
    assert!(state.membership.groups.values().all(|placement| placement.next.is_none()));
    assert_eq!(shards(&state), "ap eu us + sa");
}

#[test]
fn a_setting_that_cannot_be_met_is_rejected_with_the_reason() {
    let state = settled("us us eu ap", "sa");
    for (regions, reason) in [
        ("us,mars", "no node is in region mars; the cluster has ap, eu, sa, us"),
        ("us", "needs 3 voters, but us can hold only 2"),
        ("us,eu,ap,sa", "4 regions cannot all vote"),
    ] {
        let why = state.check_setting(&listing(regions)).expect_err(regions);
        assert!(why.contains(reason), "{why}");
    }
    assert_eq!(state.check_setting(&listing("us, eu")), Ok(()));
    let why = settled("us us us -", "").check_setting(&listing("us")).expect_err("node 4 votes");
    assert!(why.contains("node 4 has no region"), "{why}");
    for list in ["", "us,", "us,us", "US", "3", "a b", "us,auto", &"x".repeat(64)] {
        assert!(settings::change(VOTER_REGIONS, list).is_err(), "{list}");
    }
}

#[test]
fn a_setting_that_reduces_fault_tolerance_says_so() {
    let state = settled(NINE, "");
    let warnings = |regions| impact::assess(&state, &Situation::default(), &listing(regions)).warnings;
    assert_eq!(warnings("us"), ["the cluster then no longer tolerates the failure of every region"]);
    assert_eq!(warnings("eu,us"), warnings("us"));
    assert_eq!(warnings("eu,us,ap"), [""; 0]);
}

#[test]
fn a_node_cannot_leave_a_voter_region_that_needs_it() {
    let mut state = settled("us eu ap", "us shop");
    assert_eq!(state.check_region(NodeId(3), "asia"), Ok(()));
    apply(&mut state, &listing("us,eu,ap"));
    for region in ["asia", "us", ""] {
        assert!(state.check_region(NodeId(3), region).unwrap_err().contains("`--region ap`"));
    }
    for (node, region) in [(3, "ap"), (4, "eu"), (5, "outlet")] {
        assert_eq!(state.check_region(NodeId(node), region), Ok(()));
    }
}
