//! Nodes with data that start, crash and restart in any order, over links that fail.

use super::world::{World, at, bootstrap_node};
use crate::address::Address;
use crate::bootstrap::*;
use proto::ids::{ClusterId, NodeId};
use proto::time::Mono;
use seeded::Random;

fn address(node: usize) -> Address {
    at(1 + node as u16)
}

fn restored_set(me: &Address) -> BootstrapSet {
    let cluster = ClusterId([me.port as u8; 16]);
    let members = vec![bootstrap_node(u128::from(me.port), me)];
    BootstrapSet { cluster, token_key: [0; 32], members, replicas: 3, shards: 8, pattern: Pattern::Ring }
}

fn check(me: &Address, join: &[Address], had_conflict: bool) -> JoinCheck {
    let set = restored_set(me);
    JoinCheck::restored(set.members[0].clone(), set, join, Some(3), had_conflict)
}

fn millis(ms: u64) -> Mono {
    Mono(ms * 1_000_000)
}

#[derive(Default)]
struct Restored {
    check: Option<JoinCheck>,
    serves: bool,
    had_conflict: bool,
}

#[test]
fn at_most_one_of_three_restored_nodes_serves() {
    let join: Vec<Address> = (0..3).map(address).collect();
    let mut served = 0;
    let mut conflicts = 0;
    for seed in 0..500 {
        let mut random = Random::new(seed);
        let mut nodes: [Restored; 3] = Default::default();
        for step in 0..200 {
            let me = random.below(3) as usize;
            let listens = nodes.each_ref().map(|node| node.serves || node.check.is_some());
            let node = &mut nodes[me];
            let Some(running) = &mut node.check else {
                if !node.serves {
                    node.check = Some(check(&address(me), &join, node.had_conflict));
                }
                continue;
            };
            let probe = |to: &Address| match random.below(4) {
                0 => Probe::Pending,
                1 => Probe::Unreachable,
                _ if !listens[usize::from(to.port) - 1] => Probe::Closed,
                _ => Probe::Member { cluster: ClusterId([to.port as u8; 16]), node: NodeId(1) },
            };
            match running.step(millis(100 * step), None, probe).pop() {
                Some(JoinCheckOutput::Passed) => {
                    node.check = None;
                    node.serves = true;
                }
                Some(JoinCheckOutput::Conflict(_)) => {
                    node.check = None;
                    node.had_conflict = true;
                }
                _ if random.percent(10) => node.check = None,
                _ => {}
            }
        }
        let serving = nodes.iter().filter(|node| node.serves).count();
        assert!(serving <= 1, "seed {seed}: {serving} clusters");
        served += serving;
        conflicts += nodes.iter().filter(|node| node.had_conflict).count();
    }
    assert!(served > 20 && conflicts > 20, "{served} served, {conflicts} conflicts");
}

#[test]
fn a_closed_port_is_not_enough_after_a_conflict_or_with_a_partial_list() {
    let all: Vec<Address> = (0..3).map(address).collect();
    let result = |join: &[Address], had_conflict, probe| {
        check(&address(0), join, had_conflict).step(millis(1), None, |_| probe).pop()
    };
    assert_eq!(result(&all, false, Probe::Closed), Some(JoinCheckOutput::Passed));
    assert_eq!(result(&all, true, Probe::Itself), Some(JoinCheckOutput::Passed));
    assert_eq!(result(&all, false, Probe::Pending), None);
    for waiting in [
        result(&all, true, Probe::Closed),
        result(&all[..2], false, Probe::Closed),
        result(&all, false, Probe::Unreachable),
    ] {
        assert!(
            matches!(&waiting, Some(JoinCheckOutput::Waiting(why)) if why.contains("10.0.0.1:2")),
            "{waiting:?}"
        );
    }
}

#[test]
fn empty_nodes_stop_bootstrapping_before_the_restored_node_serves() {
    for seed in 0..50 {
        let mut world = World::new(seed, 3, 3);
        let join: Vec<Address> = world.nodes.iter().map(|node| node.address.clone()).collect();
        let mut check = check(&join[0], &join, false);
        world.joins = vec![join.clone(); 3];
        world.bootstrapped.push(restored_set(&join[0]));
        for at in 1..3 {
            world.start(at);
        }
        let mut outputs = Vec::new();
        while outputs.last() != Some(&JoinCheckOutput::Passed) {
            assert!(world.now_ms < 60_000, "seed {seed}");
            let now = millis(world.now_ms);
            outputs = check.step(now, None, |_| Probe::Empty);
            for (.., bytes) in world.wire.iter().filter(|(_, _, to, _)| *to == join[0]) {
                outputs
                    .extend(check.step(now, BootstrapMessage::decode(bytes).ok().as_ref(), |_| Probe::Empty));
            }
            for output in &outputs {
                if let JoinCheckOutput::Send { to, message } = output
                    && !world.random.percent(30)
                {
                    world.wire.push((world.now_ms, 0, to.clone(), message.encode().to_vec()));
                }
            }
            world.tick();
        }
        assert!(world.nodes[1..].iter().all(|node| node.joining.is_some()), "seed {seed}");
    }
}

#[test]
fn a_node_that_was_started_alone_serves_only_beside_empty_nodes_or_its_own_members() {
    let all: Vec<Address> = (0..3).map(address).collect();
    let set = restored_set(&all[0]);
    let result = |second: Probe, third: Probe| {
        let mut check = JoinCheck::started_alone(set.members[0].clone(), set.clone(), &all, Some(3));
        let probe = |to: &Address| if *to == all[1] { second } else { third };
        check.step(millis(0), None, probe);
        check.step(millis(2_000), None, probe).pop()
    };
    let foreign = Probe::Member { cluster: ClusterId([9; 16]), node: NodeId(2) };
    let copy = Probe::Member { cluster: set.cluster, node: NodeId(1) };
    let newcomer = Probe::Member { cluster: set.cluster, node: NodeId(2) };
    assert_eq!(result(Probe::Empty, Probe::Empty), Some(JoinCheckOutput::Passed));
    assert_eq!(result(Probe::Closed, newcomer), Some(JoinCheckOutput::Passed));
    assert_eq!(result(Probe::Empty, Probe::Closed), None);
    assert_eq!(result(Probe::Empty, Probe::Unreachable), None);
    std::assert_matches!(result(Probe::Itself, Probe::Itself), Some(JoinCheckOutput::Conflict(_)));
    for other in [foreign, copy] {
        std::assert_matches!(result(Probe::Empty, other), Some(JoinCheckOutput::Conflict(_)));
    }
}
