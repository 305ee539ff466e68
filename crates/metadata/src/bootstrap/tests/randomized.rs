//! Seeded runs with lost messages, partitions, crashes and lost disks.

use super::world::World;
use seeded::Random;
use std::ops::Range;

fn random_run(seed: u64, wipes: bool, extra: usize) -> World {
    let mut random = Random::new(seed ^ 0xf0);
    let expect = 1 + random.below(6) as usize;
    let mut world = World::new(
        seed,
        expect + if extra > 0 { 1 + random.below(extra as u64) as usize } else { 0 },
        expect,
    );
    world.loss = random.below(50);
    world.duplication = random.below(30);
    world.delay_ms = 1 + random.below(1_500);
    for _ in 0..random.below(150) {
        world.inject_fault(wipes);
        world.tick();
    }
    world.heal();
    world
}

#[test]
#[ignore = "ci: slow"]
fn n_nodes_bootstrap_exactly_one_cluster_despite_loss_and_crashes() {
    crashes(0..500);
}

fn crashes(seeds: Range<u64>) {
    for seed in seeds {
        let mut world = random_run(seed, false, 0);
        world.run(80);
        assert_eq!(
            world.bootstrapped.len(),
            1,
            "seed {seed}: {:?}",
            world.nodes.iter().map(|n| &n.waiting).collect::<Vec<_>>()
        );
        for node in &world.nodes {
            assert_eq!(
                node.bootstrapped.as_ref(),
                world.bootstrapped.first(),
                "seed {seed}: {} {:?}",
                node.waiting,
                node.failure
            );
        }
    }
}

#[test]
#[ignore = "soak: slow"]
fn lost_disks_never_make_two_clusters_and_are_named() {
    lost_disks(0..500);
}

fn lost_disks(seeds: Range<u64>) {
    let mut bootstrapped = 0;
    let mut stuck = 0;
    for seed in seeds {
        let mut world = random_run(seed, true, 0);
        world.run(80);
        // A delayed message from a cluster whose disks are all lost may have made a node try to
        // join it. The operator restarts that node.
        world.restart_outsiders();
        world.run(80);
        if world.is_stuck() {
            stuck += 1;
            for node in &world.nodes {
                let said = node.failure.as_ref().unwrap_or(&node.waiting);
                assert!(
                    node.cluster().is_some()
                        || said.contains("empty")
                        || said.contains("data directory")
                        || said.contains("--join"),
                    "seed {seed}: {} is stuck and logs no instructions: {said:?}",
                    node.address
                );
            }
        } else {
            bootstrapped += 1;
            for node in &world.nodes {
                let set = node.cluster();
                assert!(
                    set.is_some() && set == world.bootstrapped.last(),
                    "seed {seed}: {} {} {:?} {:?} bootstrapped {}",
                    node.address,
                    node.waiting,
                    node.failure,
                    set,
                    world.bootstrapped.len()
                );
            }
        }
    }
    assert!(
        bootstrapped > stuck && stuck * 100 > bootstrapped,
        "too few or too many faults: {bootstrapped} bootstrapped, {stuck} stuck"
    );
}

#[test]
#[ignore = "soak: slow"]
fn with_more_nodes_than_expected_n_bootstrap_and_the_others_join() {
    more_nodes(0..500);
}

fn more_nodes(seeds: Range<u64>) {
    let mut bootstrapped = 0;
    let mut stuck = 0;
    for seed in seeds {
        let mut world = random_run(seed, false, 3);
        world.run(80);
        let inside = world.nodes.iter().filter(|node| node.bootstrapped.is_some()).count();
        if inside == 0 {
            stuck += 1;
            assert!(world.nodes.iter().all(|node| !node.waiting.is_empty()), "seed {seed}");
        } else {
            bootstrapped += 1;
            assert_eq!(inside, world.wanted.expect * world.bootstrapped.len(), "seed {seed}");
            let is_member =
                |address| world.nodes.iter().any(|it| it.address == address && it.cluster().is_some());
            let is_crowded = world.nodes.len() >= 2 * world.wanted.expect;
            for (node, join) in world.nodes.iter().zip(&world.joins).filter(|(it, _)| it.cluster().is_none())
            {
                // A node may still wait if it lists no member, or has confirmed a disjoint set.
                let may_wait = !join.iter().cloned().any(is_member) || (is_crowded && node.stored.is_some());
                assert!(may_wait && !node.waiting.is_empty(), "seed {seed}: {}", node.waiting);
            }
        }
    }
    assert!(stuck * 50 < bootstrapped, "{bootstrapped} bootstrapped, {stuck} stuck");
}

#[test]
#[ignore = "soak: slow"]
fn additional_nodes_and_new_disks_join_and_never_bootstrap_a_second_cluster() {
    one_command_line(0..300);
}

/// Every node has the same options, which name the initial nodes. After the bootstrap, more nodes
/// start, and all disks but one may be lost.
fn one_command_line(seeds: Range<u64>) {
    for seed in seeds {
        let mut random = Random::new(seed ^ 0xf1);
        let expect = 2 + random.below(4) as usize;
        let count = expect + 1 + random.below(4) as usize;
        let mut world = World::new(seed, count, expect);
        world.joins = vec![world.nodes[..expect].iter().map(|node| node.address.clone()).collect(); count];
        for at in 0..expect {
            world.start(at);
        }
        world.run(30);
        assert_eq!(world.bootstrapped.len(), 1, "seed {seed}");
        world.loss = random.below(30);
        world.delay_ms = 1 + random.below(500);
        // The node that keeps its disk may be down for the whole time.
        if random.percent(50) {
            for at in 0..expect {
                world.crash(at);
            }
            world.cut.extend((0..count).map(|other| (0, other)));
        }
        for _ in 0..random.below(150) {
            world.inject_fault(false);
            if random.percent(8) {
                let at = 1 + random.below(count as u64 - 1) as usize;
                world.wipe(at);
                world.start(at);
            }
            world.tick();
        }
        world.heal();
        world.run(30);
        assert_eq!(world.bootstrapped.len(), 1, "seed {seed}: a second cluster");
        for node in &world.nodes {
            assert_eq!(node.cluster(), world.bootstrapped.first(), "seed {seed}: {}", node.waiting);
        }
    }
}

#[test]
#[ignore = "ci: slow"]
fn five_nodes_that_start_at_once_and_expect_three_form_one_cluster() {
    for seed in 0..200 {
        let mut world = World::new(seed, 5, 3);
        if seed % 2 == 0 {
            world.joins = vec![world.nodes[..3].iter().map(|node| node.address.clone()).collect(); 5];
        }
        world.delay_ms = 1 + seed % 7 * 50;
        for at in 0..5 {
            world.start((at + seed as usize) % 5);
            let pause = world.random.below(3) as usize;
            world.run(pause);
        }
        world.run(60);
        assert_eq!(world.bootstrapped.len(), 1, "seed {seed}");
        for node in &world.nodes {
            assert_eq!(node.cluster(), world.bootstrapped.first(), "seed {seed}: {}", node.waiting);
        }
    }
}

#[test]
#[ignore = "soak: slow"]
fn twenty_thousand_more_seeds_with_crashes() {
    crashes(500..20_500);
}

#[test]
#[ignore = "soak: slow"]
fn twenty_thousand_more_seeds_with_lost_disks() {
    lost_disks(500..20_500);
}

#[test]
#[ignore = "soak: slow"]
fn twenty_thousand_more_seeds_with_more_nodes() {
    more_nodes(500..20_500);
}

#[test]
#[ignore = "soak: slow"]
fn twenty_thousand_more_seeds_with_one_command_line() {
    one_command_line(500..20_500);
}
