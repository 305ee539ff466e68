//! Specific scenarios with several nodes, and the messages that the operator sees.

use super::world::World;
use crate::address::Address;
use crate::bootstrap::*;
use crate::state::MetadataState;
use proto::ids::NodeId;

#[test]
#[ignore = "ci: slow"]
fn without_faults_bootstrap_completes_within_three_seconds() {
    for count in 1..=9 {
        for seed in 0..20 {
            let mut world = World::new(seed, count, count);
            world.start_all();
            world.run(30);
            assert!(world.nodes.iter().all(|node| node.bootstrapped.is_some()), "{count} nodes, seed {seed}");
        }
    }
}

#[test]
fn a_node_alone_is_a_cluster_of_one_at_once() {
    let mut world = World::new(1, 1, 1);
    world.joins[0].clear();
    world.start(0);
    world.run(10);
    let set = world.nodes[0].bootstrapped.clone().unwrap();
    assert_eq!(set.node_id_of(world.nodes[0].id), Some(NodeId(1)));
    assert_eq!(MetadataState::genesis(&set).members.len(), 1);
}

#[test]
#[ignore = "ci: slow"]
fn no_data_directory_is_to_be_emptied_if_the_first_to_confirm_dies() {
    for seed in 0..20 {
        let mut world = World::new(seed, 5, 5);
        world.start_all();
        while world.confirmations.is_empty() {
            world.tick();
        }
        world.crash(0);
        for _ in 0..60 {
            world.tick();
            let advice = world.nodes.iter().find(|node| node.waiting.contains("empty the data"));
            assert_eq!(advice.map(|node| &node.waiting), None, "seed {seed}");
        }
        world.start(0);
        world.run(60);
        assert!(world.nodes.iter().all(|node| node.bootstrapped.is_some()), "seed {seed}");
    }
}

#[test]
fn a_dead_initial_member_blocks_bootstrap_and_is_logged() {
    let mut world = World::new(3, 3, 3);
    world.start(0);
    world.start(1);
    world.run(40);
    assert!(world.bootstrapped.is_empty());
    for at in [0, 1] {
        let waiting = &world.nodes[at].waiting;
        assert!(waiting.contains("3 nodes"), "{waiting}");
    }
    // The third node starts, all agree, and it dies before it can confirm.
    world.start(2);
    while world.confirmations.is_empty() {
        world.tick();
        world.nodes[2].storing = None;
    }
    world.crash(2);
    world.run(60);
    assert!(world.bootstrapped.is_empty());
    let dead = world.nodes[2].address.to_string();
    assert!(world.nodes[..2].iter().all(|node| node.waiting.contains(&format!("No reply from {dead}"))));
    world.start(2);
    world.run(20);
    assert!(world.nodes.iter().all(|node| node.bootstrapped.is_some()));
}

#[test]
fn a_member_that_missed_the_end_of_bootstrap_completes_after_a_restart() {
    let mut world = World::new(5, 3, 3);
    world.start_all();
    // Node 0 confirms, and receives nothing more.
    while world.nodes[0].stored.is_none() {
        world.tick();
    }
    world.cut.extend([(1, 0), (2, 0)]);
    world.run(30);
    assert!(
        world.nodes[0].bootstrapped.is_none()
            && world.nodes[1].bootstrapped.is_some()
            && world.nodes[2].bootstrapped.is_some()
    );
    world.crash(0);
    world.crash(1);
    world.cut.clear();
    world.run(100);
    world.start(0);
    world.run(10);
    assert_eq!(world.nodes[0].bootstrapped, world.nodes[2].bootstrapped);
    // A node that completed bootstrap reports that at its next start, even if no peer is up.
    world.crash(0);
    world.crash(2);
    world.start(0);
    world.run(2);
    assert!(world.nodes[0].bootstrapped.is_some());
}

#[test]
fn a_new_node_and_a_node_that_lost_its_disk_join_an_existing_cluster() {
    let mut world = World::new(7, 4, 3);
    world.joins = vec![world.nodes.iter().map(|node| node.address.clone()).collect(); 4];
    for at in 0..3 {
        world.start(at);
    }
    world.run(30);
    let key = world.bootstrapped[0].token_key;
    world.start(3);
    world.run(10);
    assert_eq!(world.nodes[3].joined.as_ref(), world.bootstrapped.first());
    // A member that joined later also replies. It is the only one running.
    for at in 0..3 {
        world.crash(at);
    }
    world.wipe(1);
    world.start(1);
    while world.nodes[1].joining.is_none() {
        let is_key_leaked =
            world.wire.iter().any(|(.., bytes)| bytes.windows(32).any(|window| window == key));
        assert!(!is_key_leaked, "the cluster's key was sent to a non-member");
        assert!(world.now_ms < 60_000, "{}", world.nodes[1].waiting);
        world.tick();
    }
    world.run(10);
    assert_eq!(world.nodes[1].joined.as_ref(), world.bootstrapped.first());
}

#[test]
fn two_additional_nodes_and_a_new_disk_wait_for_the_initial_nodes() {
    let mut world = World::new(7, 5, 3);
    world.joins = vec![world.nodes[..3].iter().map(|node| node.address.clone()).collect(); 5];
    for at in 2..5 {
        world.start(at);
    }
    world.run(60);
    assert!(world.confirmations.is_empty());
    assert!(world.nodes[4].waiting.contains("may already have a cluster"), "{}", world.nodes[4].waiting);
}

#[test]
fn a_node_that_is_listed_under_another_name_does_not_wait_for_every_address() {
    let mut world = World::new(7, 3, 3);
    world.names_of_first = vec![Address::new("first", 1)];
    world.joins = vec![vec![world.nodes[0].address.clone()]; 3];
    world.joins[0] =
        vec![Address::new("first", 1), world.nodes[1].address.clone(), Address::new("future", 1)];
    world.start_all();
    world.run(30);
    assert_eq!(world.bootstrapped.len(), 1, "{}", world.nodes[0].waiting);
}

#[test]
fn emptying_is_not_advised_while_an_unreachable_member_may_be_serving() {
    let mut world = World::new(21, 5, 5);
    world.joins = vec![world.nodes.iter().map(|node| node.address.clone()).collect(); 5];
    world.start_all();
    while world.nodes[0].stored.is_none() {
        world.tick();
    }
    // Node 0 receives nothing more, and the others complete bootstrap. Then one of them loses its
    // disk and is the only one that reaches node 0.
    world.cut.extend((1..5).map(|other| (other, 0)));
    world.run(30);
    assert!(world.nodes[0].bootstrapped.is_none() && world.nodes[1].bootstrapped.is_some());
    world.cut.clear();
    for other in 1..5 {
        world.crash(other);
    }
    world.wire.clear();
    world.wipe(4);
    world.start(4);
    world.run(40);
    let lost = world.nodes[4].address.to_string();
    let said = &world.nodes[0].waiting;
    assert!(
        said.contains(&format!("{lost} is running on a different data directory"))
            && said.contains("they may have completed bootstrap"),
        "{said}"
    );
    assert!(!said.contains("empty"), "{said}");
    assert!(!world.nodes[4].waiting.contains("empty"), "{}", world.nodes[4].waiting);
    world.start(1);
    world.run(20);
    assert!(world.nodes[0].bootstrapped.is_some());
}

#[test]
fn mismatched_options_are_logged_with_both_values() {
    for (options, words) in [
        (
            BootstrapOptions { expect: 5, join: Vec::new(), replicas: 3, shards: 8, restore: None },
            "--bootstrap-expect 5, this node with 3",
        ),
        (
            BootstrapOptions { expect: 3, join: Vec::new(), replicas: 5, shards: 8, restore: None },
            "--replicas 5, this node with 3",
        ),
        (
            BootstrapOptions { expect: 3, join: Vec::new(), replicas: 3, shards: 9, restore: None },
            "--shards 9, this node with 8",
        ),
    ] {
        let mut world = World::new(9, 3, 3);
        world.start(0);
        world.start(1);
        let join = world.joins[2].clone();
        world.start_with(2, BootstrapOptions { join, ..options });
        world.run(30);
        assert!(world.bootstrapped.is_empty());
        assert!(world.nodes[0].waiting.contains(words), "{}", world.nodes[0].waiting);
    }
}

#[test]
fn a_cloned_data_dir_is_rejected() {
    for seed in 0..50 {
        let mut world = World::new(seed, 3, 3);
        world.nodes[2].id = world.nodes[1].id;
        world.start_all();
        world.run(40);
        assert!(world.bootstrapped.is_empty());
        let mut failures = world.nodes.iter().filter_map(|node| node.failure.as_ref()).peekable();
        assert!(failures.peek().is_some(), "seed {seed}");
        assert!(failures.all(|why| why.contains("copy of this data directory")));
    }
}

#[test]
fn aliases_of_a_node_are_recognized() {
    let mut world = World::new(11, 3, 3);
    let names: Vec<Address> =
        ["alpha", "localhost", "0-first", "z"].iter().map(|name| Address::new(*name, 1)).collect();
    world.names_of_first.clone_from(&names);
    let others: Vec<Address> = world.nodes[1..].iter().map(|node| node.address.clone()).collect();
    world.joins = vec![names.iter().cloned().chain(others).collect(); 3];
    world.start_all();
    world.run(30);
    assert!(world.nodes.iter().all(|node| node.bootstrapped.is_some()), "{}", world.nodes[1].waiting);
}

#[test]
fn an_address_conflict_is_logged() {
    let mut world = World::new(13, 2, 2);
    world.joins = vec![vec![world.nodes[1].address.clone()], vec![world.nodes[0].address.clone()]];
    world.start(0);
    world.tick();
    let mut rival =
        world.wire.iter().map(|(.., bytes)| BootstrapMessage::decode(bytes).unwrap()).next().unwrap();
    rival.sender.id ^= 1;
    for _ in 0..20 {
        world.step(0, Input::Message(rival.clone()));
        world.tick();
    }
    assert!(world.nodes[0].waiting.contains("a unique address"), "{}", world.nodes[0].waiting);
}

#[test]
fn version_2_is_used_only_if_two_shards_can_have_disjoint_nodes() {
    for (nodes, version, protocol) in [(6, 2, 15), (5, 1, 6)] {
        let mut world = World::new(1, nodes, nodes);
        world.start_all();
        for _ in 0..30 {
            world.tick();
            assert!(world.wire.iter().all(|(.., bytes)| bytes[4] <= version));
        }
        for node in &world.nodes {
            assert_eq!(node.stored.as_ref().unwrap().encode()[0], version);
            assert_eq!(MetadataState::genesis(node.bootstrapped.as_ref().unwrap()).protocol(), protocol);
        }
    }
}
