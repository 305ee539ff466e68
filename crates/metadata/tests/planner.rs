//! Runs replica plans to completion. Checks the resulting placement, and compares the number of
//! replicas created with the optimum.

use metadata::address::Address;
use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
use metadata::capacity::{Capacities, Capacity};
use metadata::limits::MAX_MOVES;
use metadata::moves::{Situation, plan};
use metadata::placement::PlannedReplica;
use metadata::routing::Routing;
use metadata::settings;
use metadata::state::{Change, ChangeOutcome, MetadataState, PROTOCOL_SETTING};
use proto::ids::{ClusterId, GroupId, LogIndex, NodeId};
use proto::peer::versions::Versions;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn bootstrap_node(number: u16) -> BootstrapNode {
    let at = |port| Address::new("127.0.0.1", port);
    BootstrapNode {
        id: u128::from(number),
        peer: at(number),
        resp: at(number + 1_000),
        http: at(number + 2_000),
    }
}

/// A cluster with the given numbers of initial and joined members.
pub(crate) fn cluster(initial_members: u16, newcomers: u16, shards: u32) -> MetadataState {
    let set = BootstrapSet {
        cluster: ClusterId([1; 16]),
        token_key: [2; 32],
        members: (1..=initial_members).map(bootstrap_node).collect(),
        replicas: 3,
        shards,
        pattern: Pattern::Ring,
    };
    let mut state = MetadataState::genesis(&set);
    for newcomer in initial_members + 1..=initial_members + newcomers {
        let change = Change::Admit { newcomer: bootstrap_node(newcomer) };
        assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    }
    state
}

/// Applies the plan until it is empty. Returns the number of shard replicas created.
pub(crate) fn settle(state: &mut MetadataState, situation: &Situation) -> usize {
    let mut filled = 0;
    for _ in 0..10_000 {
        let planned = plan(state, situation);
        if planned.is_empty() {
            return filled;
        }
        for planned in planned {
            assert!(planned.why.ends_with('.') && planned.why.len() > 20, "{}", planned.why);
            assert_eq!(state.apply(&planned.change), ChangeOutcome::Applied, "{}", planned.why);
            if let Change::Move { group, voters, learners, .. } = planned.change {
                if group != GroupId::METADATA {
                    let is_new = |planned: &&PlannedReplica| matches!(planned, PlannedReplica::New(_));
                    filled += voters.iter().chain(&learners).filter(is_new).count();
                }
                let placement = state.membership.groups[&group].clone();
                let at = LogIndex(placement.at.0 + 1);
                let replicas = placement.next.expect("a move is pending");
                assert_eq!(state.apply(&Change::Configured { group, at, replicas }), ChangeOutcome::Applied);
            }
        }
    }
    panic!("the plan does not terminate");
}

/// The voters of each shard.
pub(crate) fn votes(state: &MetadataState) -> Vec<BTreeSet<NodeId>> {
    let shards = state.membership.groups.iter().filter(|(group, _)| group.shard().is_some());
    shards.map(|(_, placement)| placement.now.voters.iter().map(|replica| replica.node()).collect()).collect()
}

pub(crate) fn loads(state: &MetadataState) -> BTreeMap<NodeId, usize> {
    let mut loads: BTreeMap<NodeId, usize> = state.members.keys().map(|node| (*node, 0)).collect();
    for node in votes(state).iter().flatten() {
        *loads.get_mut(node).expect("a member") += 1;
    }
    loads
}

/// The fewest new replicas needed to reach a placement in which loads differ by at most one. It
/// tries all placements.
fn fewest(before: &[BTreeSet<NodeId>], nodes: u16, replica_count: usize) -> usize {
    fn search(
        before: &[BTreeSet<NodeId>],
        choices: &[BTreeSet<NodeId>],
        loads: &mut BTreeMap<NodeId, usize>,
        filled: usize,
        best: &mut usize,
    ) {
        if filled >= *best {
            return;
        }
        let Some((shard, rest)) = before.split_first() else {
            let most = loads.values().max();
            let least = loads.values().min();
            if most.expect("nodes") - least.expect("nodes") <= 1 {
                *best = filled;
            }
            return;
        };
        for choice in choices {
            for node in choice {
                *loads.entry(*node).or_default() += 1;
            }
            search(rest, choices, loads, filled + choice.difference(shard).count(), best);
            for node in choice {
                *loads.entry(*node).or_default() -= 1;
            }
        }
    }
    let all: Vec<NodeId> = (1..=u64::from(nodes)).map(NodeId).collect();
    let subsets = (0u32..1 << nodes).filter(|subset| subset.count_ones() as usize == replica_count);
    let choices: Vec<BTreeSet<NodeId>> = subsets
        .map(|subset| {
            all.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1).map(|(_, node)| *node).collect()
        })
        .collect();
    let mut loads = all.iter().map(|node| (*node, 0)).collect();
    let mut best = usize::MAX;
    search(before, &choices, &mut loads, 0, &mut best);
    best
}

#[test]
fn growth_ends_evenly_and_fills_no_more_replicas_than_the_best_placement_needs() {
    for initial_members in 1..=5 {
        for newcomers in 0..=5 - initial_members {
            for shards in 1..=4 {
                let mut state = cluster(initial_members, newcomers, shards);
                let before = votes(&state);
                let nodes = initial_members + newcomers;
                let replica_count = if nodes >= 3 { 3 } else { 1 };
                if nodes == 2 {
                    continue; // one voter and one learner
                }
                let filled = settle(&mut state, &Situation::default());
                assert!(
                    votes(&state).iter().all(|votes| votes.len() == replica_count),
                    "{:?}",
                    votes(&state)
                );
                let loads = loads(&state);
                let most = loads.values().max();
                let least = loads.values().min();
                let what = format!("{initial_members} and {newcomers} nodes, {shards} shards: {loads:?}");
                assert!(most.expect("nodes") - least.expect("nodes") <= 1, "{what}");
                assert_eq!(filled, fewest(&before, nodes, replica_count), "{what}");
            }
        }
    }
}

#[test]
fn two_nodes_get_one_voter_and_one_learner() {
    let mut state = cluster(1, 1, 4);
    settle(&mut state, &Situation::default());
    for placement in state.membership.groups.values() {
        assert_eq!((placement.now.voters.len(), placement.now.learners.len()), (1, 1));
    }
}

#[test]
fn a_lost_node_is_replaced_a_silent_one_gets_nothing_and_a_drained_one_keeps_nothing() {
    let mut state = cluster(4, 1, 8);
    let all = |nodes: &[u64]| nodes.iter().copied().map(NodeId).collect::<BTreeSet<NodeId>>();
    let silent = Situation { silent: all(&[5]), ..Situation::default() };
    assert_eq!(settle(&mut state, &silent), 0);
    let lost = Situation { silent: all(&[2]), lost: all(&[2]), ..Situation::default() };
    settle(&mut state, &lost);
    assert!(votes(&state).iter().all(|votes| votes.len() == 3 && !votes.contains(&NodeId(2))));
    assert_eq!(state.apply(&Change::Drain { node: NodeId(1), drains: true }), ChangeOutcome::Applied);
    settle(&mut state, &Situation::default());
    assert!(votes(&state).iter().all(|votes| votes.len() == 3 && !votes.contains(&NodeId(1))));
    assert!(!state.membership.has_replicas(NodeId(1)), "the metadata replica moves too");
    assert_eq!(state.apply(&Change::Remove { node: NodeId(1), force: false }), ChangeOutcome::Applied);
    assert!(!state.members.contains_key(&NodeId(1)) && state.is_former(NodeId(1)));
}

/// A third node is lost while a shard's replica moves between two live nodes.
#[test]
fn a_move_that_a_lost_node_holds_up_gives_way_to_the_repair() {
    for is_removed in [false, true] {
        let mut state = cluster(3, 2, 1);
        let group = GroupId(1);
        let from = state.membership.groups[&group].now.clone();
        let [kept, lost, leaving] = from.voters[..] else { panic!("three replicas") };
        let voters =
            vec![PlannedReplica::Kept(kept), PlannedReplica::Kept(lost), PlannedReplica::New(NodeId(4))];
        let change = Change::Move { group, from, voters, learners: Vec::new() };
        assert_eq!(state.apply(&change), ChangeOutcome::Applied);
        let silent = BTreeSet::from([lost.node()]);
        let mut situation = Situation { silent: silent.clone(), ..Situation::default() };
        let is_cancel =
            |planned: &metadata::moves::Planned| matches!(planned.change, Change::CancelMove { .. });
        assert!(!plan(&state, &situation).iter().any(is_cancel), "it may come back");
        if is_removed {
            assert_eq!(
                state.apply(&Change::Remove { node: lost.node(), force: true }),
                ChangeOutcome::Applied
            );
        } else {
            situation.lost = silent;
        }
        settle(&mut state, &situation);
        let votes = votes(&state);
        assert!(votes[0].len() == 3 && !votes[0].contains(&lost.node()), "{votes:?}, {leaving:?}");
    }
}

/// Upgrades a cluster to the newest protocol version.
pub(crate) fn upgraded(mut state: MetadataState) -> MetadataState {
    for version in Versions::FIRST + 1..=Versions::OURS.newest {
        let name = PROTOCOL_SETTING.to_owned();
        let value = version.to_string();
        assert_eq!(state.apply(&Change::Setting { name, value }), ChangeOutcome::Applied);
    }
    state
}

/// A move is cancelled after the shard's leader has started it, and the target node is removed.
#[test]
fn a_replica_that_came_to_a_node_that_has_left_is_replaced() {
    let mut state = upgraded(cluster(3, 2, 1));
    let group = GroupId(1);
    let node = NodeId(5);
    let from = state.membership.groups[&group].now.clone();
    let voters = vec![
        PlannedReplica::Kept(from.voters[0]),
        PlannedReplica::Kept(from.voters[1]),
        PlannedReplica::New(node),
    ];
    let change = Change::Move { group, from, voters, learners: Vec::new() };
    assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    let next = state.membership.groups[&group].next.clone().expect("a move is pending");
    let replicas = next.clone();
    assert_eq!(state.apply(&Change::CancelMove { group, next }), ChangeOutcome::Applied);
    assert_eq!(state.apply(&Change::Remove { node, force: false }), ChangeOutcome::Applied);
    assert!(!state.members.contains_key(&node));
    let reported = Change::Configured { group, at: LogIndex(9), replicas };
    assert_eq!(state.apply(&reported), ChangeOutcome::Applied);
    assert_eq!(MetadataState::decode(&state.encode()).expect("the state is valid"), state);
    assert!(Routing::new(&state).cluster_slots().iter().all(|range| range.leader.node != node));
    settle(&mut state, &Situation::default());
    assert!(votes(&state).iter().all(|votes| votes.len() == 3 && !votes.contains(&node)));
}

#[test]
fn a_removed_node_is_forgotten_when_its_last_move_is_cancelled() {
    let mut state = upgraded(cluster(3, 1, 1));
    let group = GroupId(1);
    let node = NodeId(4);
    let from = state.membership.groups[&group].now.clone();
    let kept = from.voters[1..].iter().map(|voter| PlannedReplica::Kept(*voter));
    let voters = kept.chain([PlannedReplica::New(node)]).collect();
    let change = Change::Move { group, from, voters, learners: Vec::new() };
    assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    assert_eq!(state.apply(&Change::Remove { node, force: true }), ChangeOutcome::Applied);
    assert!(state.members.contains_key(&node));
    settle(&mut state, &Situation::default());
    assert!(!state.members.contains_key(&node), "{:?}", state.membership);
}

#[test]
fn replicas_are_spread_over_zones_where_possible() {
    let mut state = cluster(1, 5, 6);
    for (node, zone) in [(1, "a"), (2, "a"), (3, "a"), (4, "a"), (5, "b"), (6, "c")] {
        let change = Change::Zone { node: NodeId(node), zone: zone.into() };
        assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    }
    settle(&mut state, &Situation::default());
    let zone = |node: &NodeId| state.membership.zones[node].clone();
    for votes in votes(&state) {
        let zones: BTreeSet<String> = votes.iter().map(zone).collect();
        assert_eq!(zones.len(), 3, "{votes:?}");
    }
}

#[test]
fn a_paused_plan_is_empty() {
    let mut state = cluster(1, 2, 4);
    state.apply(&metadata::moves::pause(true));
    assert_eq!(plan(&state, &Situation::default()), []);
    state.apply(&metadata::moves::pause(false));
    assert!(!plan(&state, &Situation::default()).is_empty());
}

#[test]
fn a_metadata_voter_can_be_drained_without_a_replacement() {
    let mut state = cluster(1, 5, 4);
    settle(&mut state, &Situation::default());
    assert_eq!(state.membership.groups[&GroupId::METADATA].now.voters.len(), 5);
    let drained = state.membership.groups[&GroupId::METADATA].now.voters[0].node();
    state.apply(&Change::Drain { node: drained, drains: true });
    let silent = state.members.keys().copied().find(|node| !state.membership.has_replicas(*node));
    let silent: BTreeSet<NodeId> = silent.into_iter().chain([NodeId(6)]).take(1).collect();
    settle(&mut state, &Situation { lost: silent.clone(), silent, ..Situation::default() });
    assert!(!state.membership.has_replicas(drained));
    assert_eq!(state.membership.groups[&GroupId::METADATA].now.voters.len(), 3);
}

pub(crate) fn silent(nodes: &[u64]) -> Situation {
    Situation { silent: nodes.iter().copied().map(NodeId).collect(), ..Situation::default() }
}

/// Puts the nodes into zones, one letter for each.
pub(crate) fn in_zones(mut state: MetadataState, zones: &str) -> MetadataState {
    for (zone, node) in zones.chars().zip(1..) {
        state.apply(&Change::Zone { node: NodeId(node), zone: zone.into() });
    }
    state
}

/// All shards have this size, and these nodes have reported a memory limit and spare disk space.
pub(crate) fn sized(
    state: &MetadataState,
    bytes: u64,
    nodes: &[(u64, Option<u64>, Option<u64>)],
) -> Situation {
    let capacity = |&(node, memory_limit_bytes, spare_disk_bytes)| {
        (NodeId(node), Capacity { memory_limit_bytes, spare_disk_bytes, ..Capacity::default() })
    };
    let capacities = Capacities {
        nodes: nodes.iter().map(capacity).collect(),
        shard_bytes: state.map.shards.iter().map(|shard| (shard.shard.group(), bytes)).collect(),
        needs_reports: true,
        ..Capacities::default()
    };
    Situation { capacities, ..Situation::default() }
}

#[test]
fn a_node_at_a_silent_members_address_gets_exactly_its_replicas() {
    let mut state = upgraded(cluster(5, 0, 10));
    let before = votes(&state);
    state.apply(&Change::Admit { newcomer: BootstrapNode { id: 77, ..bootstrap_node(2) } });
    assert_eq!(plan(&state, &silent(&[])), [], "the old node has only just stopped");
    settle(&mut state, &silent(&[2]));
    let renamed = |node: &NodeId| if node.0 == 2 { NodeId(6) } else { *node };
    let expected: Vec<BTreeSet<NodeId>> =
        before.iter().map(|votes| votes.iter().map(renamed).collect()).collect();
    assert_eq!(votes(&state), expected);
    assert!(state.is_replaced(NodeId(2)) && state.active_members() == 5);

    // The volume was only unmounted, and the old node returns.
    settle(&mut state, &silent(&[6]));
    assert_eq!(votes(&state), before);
    assert!(state.is_replaced(NodeId(6)) && state.active_members() == 5);
}

#[test]
fn a_member_that_restarts_at_a_silent_members_address_does_not_replace_it() {
    let mut state = upgraded(cluster(3, 0, 4));
    let mut member = state.members[&NodeId(3)].clone();
    member.peer = state.members[&NodeId(2)].peer.clone();
    member.incarnation.0 += 1;
    assert_eq!(state.apply(&Change::MemberStarted { member }), ChangeOutcome::Applied);
    assert_eq!(plan(&state, &silent(&[2])), []);
}

#[test]
fn moves_that_wait_for_a_silent_node_do_not_block_others() {
    let mut state = upgraded(cluster(3, 1, 16));
    let begun = plan(&state, &silent(&[]));
    assert_eq!(begun.len(), MAX_MOVES);
    for planned in &begun {
        assert_eq!(state.apply(&planned.change), ChangeOutcome::Applied);
    }
    assert_eq!(plan(&state, &silent(&[])), [], "no more moves at once");
    state.apply(&settings::change(settings::REPLICAS, "1").expect("a valid count"));
    assert_eq!(plan(&state, &silent(&[4])).len(), MAX_MOVES);
}

#[test]
fn a_silent_learner_is_replaced_when_the_group_can_grow_without_it() {
    let mut state = upgraded(cluster(1, 1, 8));
    settle(&mut state, &silent(&[]));
    state.apply(&Change::Admit { newcomer: bootstrap_node(3) });
    assert_eq!(plan(&state, &silent(&[2])), [], "a third voter is missing");
    state.apply(&Change::Admit { newcomer: bootstrap_node(4) });
    settle(&mut state, &silent(&[2]));
    assert!(votes(&state).iter().all(|votes| *votes == [1, 3, 4].map(NodeId).into()));
}

#[test]
fn every_group_survives_the_loss_of_a_zone_wherever_there_are_three_zones() {
    for layout in 0..3_usize.pow(6) {
        let zones: String = (0..6).map(|at| ['a', 'b', 'c'][layout / 3_usize.pow(at) % 3]).collect();
        if !"abc".chars().all(|zone| zones.contains(zone)) {
            continue;
        }
        let mut state = in_zones(upgraded(cluster(3, 3, 2)), &zones);
        settle(&mut state, &silent(&[]));
        for (group, placement) in &state.membership.groups {
            let voters = &placement.now.voters;
            for zone in ["a", "b", "c"] {
                let inside = voters.iter().filter(|voter| state.membership.zones[&voter.node()] == zone);
                assert!(2 * inside.count() < voters.len(), "{zones}: group {group} has {voters:?}");
            }
        }
    }
}

#[test]
fn the_nodes_of_each_zone_get_even_shares() {
    let mut state = upgraded(cluster(3, 0, 32));
    for node in 4..=6 {
        state.apply(&Change::Admit { newcomer: bootstrap_node(node) });
        state = in_zones(state, "abcaac");
        settle(&mut state, &silent(&[]));
    }
    let mut loads: Vec<usize> = loads(&state).into_values().collect();
    loads.sort_unstable();
    assert_eq!(loads, [10, 11, 11, 16, 16, 32]);
}

#[test]
fn a_new_node_gets_what_fits_and_nothing_before_it_has_reported() {
    let share = |limits: &[(u64, Option<u64>, Option<u64>)]| {
        let mut state = upgraded(cluster(3, 1, 32));
        let old = [1, 2, 3].map(|node| (node, None, None));
        let situation = sized(&state, 100, &[&old, limits].concat());
        settle(&mut state, &situation);
        loads(&state)[&NodeId(4)]
    };
    assert_eq!(share(&[(4, None, None)]), 24);
    assert_eq!(share(&[]), 0);
    assert_eq!(share(&[(4, Some(1_000), None)]), 6, "it stays less full than the others");
    assert_eq!(share(&[(4, None, Some(0))]), 0);
    assert_eq!(share(&[1, 2, 3, 4].map(|node| (node, Some(3_100), None))), 24, "it relieves full nodes");
}

#[test]
fn three_voters_shrink_to_two_and_grow_again() {
    let mut state = upgraded(cluster(3, 0, 4));
    state.apply(&Change::Drain { node: NodeId(3), drains: true });
    settle(&mut state, &silent(&[]));
    assert!(state.membership.groups.values().all(|placement| placement.now.voters.len() == 2));
    state.apply(&Change::Drain { node: NodeId(3), drains: false });
    settle(&mut state, &silent(&[]));
    assert!(votes(&state).iter().all(|votes| votes.len() == 3));
}

#[test]
fn every_number_of_replicas_can_be_reached_from_every_other() {
    let mut state = upgraded(cluster(3, 4, 7));
    for count in (1..=7).flat_map(|from| (1..=7).flat_map(move |to| [from, to])) {
        state.apply(&settings::change(settings::REPLICAS, &count.to_string()).expect("a valid count"));
        settle(&mut state, &silent(&[]));
        assert!(votes(&state).iter().all(|votes| votes.len() == count), "{count}: {:?}", votes(&state));
        assert_eq!(MetadataState::decode(&state.encode()).as_ref(), Ok(&state));
    }
}
