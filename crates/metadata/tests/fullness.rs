//! Balancing of shards and nodes that differ in size.

use crate::planner::{cluster, loads, settle, sized, upgraded, votes};
use metadata::moves::{Situation, plan};
use metadata::state::MetadataState;
use proto::ids::{NodeId, ShardId};
use std::collections::BTreeSet;

const MIB: u64 = 1 << 20;
/// The shards of databases 1 to 3, with 42 MiB each.
const DATABASES: [(u32, u64); 3] = [(2, 42), (4, 42), (7, 42)];

/// The nodes have these limits, and all but the `large` shards the `usual` size, in MiB.
fn reports(state: &MetadataState, limits: &[Option<u64>], usual: u64, large: &[(u32, u64)]) -> Situation {
    let nodes: Vec<_> = (1..).zip(limits).map(|(node, mib)| (node, mib.map(|it| it * MIB), None)).collect();
    let mut situation = sized(state, usual * MIB, &nodes);
    let large = large.iter().map(|(shard, mib)| (ShardId(*shard).group(), mib * MIB));
    situation.capacities.shard_bytes.extend(large);
    situation
}

/// Settles the cluster, and returns the MiB on each node.
fn settled_mib(state: &mut MetadataState, situation: &Situation) -> Vec<u64> {
    settle(state, situation);
    let shards = || votes(state).into_iter().zip(situation.capacities.shard_bytes.values());
    let on = |node| shards().filter(|(nodes, _)| nodes.contains(node)).map(|(_, bytes)| bytes / MIB).sum();
    state.members.keys().map(on).collect()
}

#[test]
fn new_nodes_take_the_large_shards_of_full_ones() {
    let mut state = upgraded(cluster(3, 3, 32));
    let situation = reports(&state, &[Some(128); 6], 0, &DATABASES);
    let mut held = settled_mib(&mut state, &situation);
    held.sort_unstable();
    assert_eq!(held, [42, 42, 42, 84, 84, 84]);
}

#[test]
fn small_shards_leave_the_nodes_of_a_large_one_which_stays() {
    for limit in [Some(4_096), None] {
        let mut state = upgraded(cluster(6, 0, 32));
        let situation = reports(&state, &[limit; 6], 32, &[(2, 2_048)]);
        let large = votes(&state)[2].clone();
        settle(&mut state, &situation);
        assert_eq!(votes(&state)[2], large);
        assert!(large.iter().all(|node| loads(&state)[node] == 1), "{:?}", loads(&state));
    }
}

#[test]
fn a_node_gets_data_in_proportion_to_its_limit() {
    let mut state = upgraded(cluster(5, 0, 32));
    let situation = reports(&state, &[32, 256, 256, 256, 256].map(Some), 6, &[]);
    assert_eq!(settled_mib(&mut state, &situation)[0], 18);
}

#[test]
fn a_large_shard_moves_to_larger_nodes() {
    let mut state = upgraded(cluster(3, 3, 32));
    let situation = reports(&state, &[64, 64, 64, 100, 100, 100].map(Some), 0, &[(2, 64)]);
    assert_eq!(settled_mib(&mut state, &situation), [0, 0, 0, 64, 64, 64]);
}

#[test]
fn little_data_is_balanced_by_count() {
    for limit in [Some(4_096), None] {
        let mut state = upgraded(cluster(3, 1, 32));
        let situation = reports(&state, &[limit; 4], 0, &[(2, 10)]);
        assert_eq!(settle(&mut state, &situation), 24);
        assert!(loads(&state).values().all(|count| *count == 24));
    }
}

#[test]
fn a_planner_that_lacks_a_report_undoes_nothing() {
    let mut state = upgraded(cluster(6, 0, 32));
    let situation = reports(&state, &[32, 256, 256, 256, 256, 256].map(Some), 2, &[(2, 100)]);
    settle(&mut state, &situation);
    let mut no_size = situation.clone();
    let mut no_limit = situation;
    no_size.capacities.shard_bytes.remove(&ShardId(2).group());
    no_limit.capacities.nodes.remove(&NodeId(1));
    assert_eq!([plan(&state, &no_size), plan(&state, &no_limit)], [[], []]);
}

#[test]
fn the_shards_of_a_grown_cluster_occupy_most_workers() {
    for initial in [1, 3] {
        let mut state = upgraded(cluster(initial, 12 - initial, 32));
        settle(&mut state, &Situation::default());
        for node in state.members.keys() {
            let shards = (0..).zip(votes(&state)).filter(|(_, nodes)| nodes.contains(node));
            let workers: BTreeSet<u32> = shards.map(|(shard, _)| shard * 7 / 32).collect();
            assert!(workers.len() >= 5, "node {node} uses only {workers:?}");
        }
    }
}
