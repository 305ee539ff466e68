//! In random clusters, planning ends and does not oscillate.
//!
//! A seed draws zones, regions, limits and sizes. Moves finish in any order, and every report of a
//! size has an error. In a cache, the sizes also follow the placement: shards grow until one of
//! their nodes evicts.

use crate::planner::{bootstrap_node, cluster, loads, settle, upgraded};
use metadata::capacity::{Capacities, Capacity};
use metadata::moves::{Situation, plan};
use metadata::state::{Change, ChangeOutcome, MetadataState};
use proto::ids::{GroupId, LogIndex, NodeId};
use seeded::Random;
use std::collections::{BTreeMap, BTreeSet};

const GIB: u64 = 1 << 30;
/// A cluster has settled after this many rounds without a move.
const QUIET_ROUNDS: usize = 40;

struct World {
    random: Random,
    state: MetadataState,
    limits: BTreeMap<NodeId, u64>,
    sizes: BTreeMap<GroupId, u64>,
    /// In a cache, the bytes that each shard gains in a round.
    growth: Option<BTreeMap<GroupId, u64>>,
}

impl World {
    fn draw(seed: u64) -> World {
        let mut random = Random::new(seed);
        let shards = [2, 8, 16, 32][random.below(4) as usize];
        let mut state = upgraded(cluster(3 + random.below(4) as u16, random.below(6) as u16, shards));
        let zones = random.below(5);
        let regions = random.below(6);
        let is_cache = random.below(3) == 0;
        let kind_of_limits = random.below(if is_cache { 2 } else { 4 });
        let mut limits = BTreeMap::new();
        for node in (1..=state.members.len() as u64).map(NodeId) {
            if zones > 1 {
                state.apply(&Change::Zone { node, zone: format!("z{}", random.below(zones)) });
            }
            if regions > 3 {
                state.apply(&Change::Region { node, region: format!("r{}", random.below(regions - 2)) });
            }
            let unequal = GIB + random.below(7 * GIB);
            let kinds = [Some(4 * GIB), Some(unequal), (random.below(2) == 0).then_some(unequal), None];
            limits.extend(kinds[kind_of_limits as usize].map(|limit| (node, limit)));
        }
        let usual = ((4 * GIB) >> random.below(6)) / u64::from(shards);
        let skew = random.below(3);
        let mut size = || match skew {
            1 if random.below(8) == 0 => random.below(3 * GIB),
            2 => random.below(2 * usual),
            _ => usual,
        };
        let sizes: BTreeMap<_, _> = state.map.shards.iter().map(|it| (it.shard.group(), size())).collect();
        let total = sizes.values().sum::<u64>();
        let rate = 64 << random.below(4);
        let growth = sizes.iter().map(|(group, bytes)| (*group, (bytes << 20) / total * rate));
        World { growth: is_cache.then(|| growth.collect()), random, state, limits, sizes }
    }

    fn shards_on(&self, node: NodeId) -> impl Iterator<Item = GroupId> {
        let shards = self.state.map.shards.iter();
        shards.filter(move |it| it.replicas.contains(&node)).map(|it| it.shard.group())
    }

    fn bytes_on(&self, node: NodeId) -> u64 {
        self.shards_on(node).map(|group| self.sizes[&group]).sum()
    }

    /// Each shard of a cache grows, and shrinks by what the fullest of its nodes has to evict.
    fn write_and_evict(&mut self) {
        let Some(growth) = &self.growth else { return };
        for (group, bytes) in &mut self.sizes {
            *bytes += growth[group];
        }
        let kept = |(node, limit): (&NodeId, &u64)| (*node, limit * 9_500 / self.bytes_on(*node).max(1));
        let kept: BTreeMap<NodeId, u64> = self.limits.iter().map(kept).collect();
        for (shard, bytes) in self.state.map.shards.iter().zip(self.sizes.values_mut()) {
            *bytes = *bytes * shard.replicas.iter().map(|node| kept[node]).fold(10_000, u64::min) / 10_000;
        }
    }

    /// The reports, in which sizes are wrong by up to 3%.
    fn situation(&mut self) -> Situation {
        let capacity = |node: &NodeId| {
            let limit = self.limits.get(node).copied();
            let cache_limit_bytes = if self.growth.is_some() { limit } else { None };
            let memory_limit_bytes =
                limit.filter(|it| self.growth.is_none() || self.bytes_on(*node) < it / 10 * 9);
            (*node, Capacity { memory_limit_bytes, cache_limit_bytes, ..Capacity::default() })
        };
        let nodes = self.state.members.keys().map(capacity).collect();
        let noisy =
            |(group, bytes): (&GroupId, &u64)| (*group, bytes * (970 + self.random.below(61)) / 1_000);
        let shard_bytes = self.sizes.iter().map(noisy).collect();
        let capacities = Capacities { nodes, shard_bytes, needs_reports: true, ..Capacities::default() };
        Situation { capacities, ..Situation::default() }
    }

    /// Finishes some of the moves. Returns whether any was in progress.
    fn advance_moves(&mut self) -> bool {
        let groups = self.state.membership.groups.iter();
        let moves: Vec<_> =
            groups.filter_map(|(group, it)| Some((*group, it.at, it.next.clone()?))).collect();
        for (group, at, replicas) in moves.iter().cloned() {
            if self.random.below(2) == 0 {
                self.state.apply(&Change::Configured { group, at: LogIndex(at.0 + 1), replicas });
            }
        }
        !moves.is_empty()
    }

    /// The nodes that each group will have after its move.
    fn destination(&self) -> Vec<BTreeSet<(NodeId, bool)>> {
        let sets = self.state.membership.groups.values().map(|it| it.next.as_ref().unwrap_or(&it.now));
        sets.map(|set| set.iter().map(|it| (it.node(), set.voters.contains(&it))).collect()).collect()
    }

    fn converge(&mut self) -> Result<(), String> {
        let mut visited = BTreeSet::from([self.destination()]);
        let mut moves = Vec::new();
        let mut quiet = 0;
        while quiet < QUIET_ROUNDS {
            self.write_and_evict();
            let situation = self.situation();
            for planned in plan(&self.state, &situation) {
                assert_eq!(self.state.apply(&planned.change), ChangeOutcome::Applied, "{}", planned.why);
                moves.push(planned.why);
                if !visited.insert(self.destination()) {
                    return Err(format!("a placement recurs: {:#?}", moves.rchunks(8).next()));
                }
            }
            if moves.len() > 2 * 3 * self.state.membership.groups.len() {
                return Err(format!("more than two moves for each replica: {:#?}", moves.rchunks(8).next()));
            }
            quiet = if self.advance_moves() { 0 } else { quiet + 1 };
        }
        Ok(())
    }
}

fn check(seeds: std::ops::Range<u64>) {
    let failure = |seed| World::draw(seed).converge().err().map(|why| format!("seed {seed}: {why}"));
    let failures: Vec<String> = seeds.filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn planning_ends_and_does_not_oscillate() {
    check(0..100);
}

#[test]
#[ignore = "soak: slow"]
fn planning_ends_and_does_not_oscillate_in_many_clusters() {
    check(100..5_000);
}

#[test]
fn a_cache_that_refills_at_once_is_balanced_by_count() {
    // With one replica, no other node's eviction keeps a node from filling up.
    let mut state = upgraded(cluster(3, 0, 96));
    state.map.replication_factor = 1;
    settle(&mut state, &Situation::default());
    for node in 4..=6 {
        state.apply(&Change::Admit { newcomer: bootstrap_node(node) });
    }
    let limits = state.members.keys().map(|node| (*node, GIB)).collect();
    let sizes: BTreeMap<_, _> = state.map.shards.iter().map(|it| (it.shard.group(), GIB)).collect();
    let mut world = World { random: Random::new(1), state, limits, growth: Some(sizes.clone()), sizes };
    assert_eq!(world.converge(), Ok(()));
    assert_eq!(loads(&world.state).into_values().collect::<Vec<_>>(), [16; 6]);
}
