//! Invalidation for client-side caching: a node receives the changed keys of its own shards and of
//! all others.

use crate::cluster::Cluster;
use bytes::Bytes;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use worker::io::Input;

/// Five nodes with 16 shards. The first node has replicas of some.
fn cluster_of_five() -> Cluster {
    let mut cluster = Cluster::new(5, 16);
    cluster.ready();
    cluster.pass(2_000);
    cluster.inputs.push_back((0, Input::FollowChanges { is_on: true }));
    cluster.pass(500);
    cluster
}

/// A key of which the first node has a replica, or has none.
fn key(cluster: &Cluster, is_here: bool) -> String {
    let core = cluster.cores[0].as_ref().expect("the node is running");
    let is_meant = |key: &String| {
        let group = core.routing().shard_of(slot_of(key.as_bytes())).group();
        core.views().any(|(id, _, _)| id == group) == is_here
    };
    (0..100).map(|number| format!("key{number}")).find(is_meant).expect("such a key")
}

/// The keys reported to the first node since the last call; `*` means that any key may have
/// changed.
fn told(cluster: &mut Cluster) -> Vec<String> {
    let text = |key: Option<Bytes>| {
        key.map_or_else(|| "*".to_owned(), |key| String::from_utf8(key.to_vec()).expect("text"))
    };
    std::mem::take(&mut cluster.changed).into_iter().map(|(_, change)| text(change.key)).collect()
}

#[test]
fn changes_are_reported_for_local_and_remote_shards() {
    let mut cluster = cluster_of_five();
    told(&mut cluster);
    for is_here in [true, false] {
        let key = key(&cluster, is_here);
        assert_eq!(cluster.call(3, &format!("SET {key} value")), Reply::OK);
        cluster.pass(500);
        assert_eq!(told(&mut cluster), std::slice::from_ref(&key), "{is_here}");
        assert_eq!(cluster.call(3, &format!("SET@causal {key} later")), Reply::OK);
        cluster.pass(500);
        assert_eq!(told(&mut cluster), [key], "once the log has resolved it");
    }
    assert_eq!(cluster.call(3, "FLUSHALL"), Reply::OK);
    cluster.pass(500);
    let told = told(&mut cluster);
    assert!(told.len() >= 16 && told.iter().all(|key| key == "*"), "{told:?}");
}

#[test]
fn a_write_names_its_commits_and_the_node_fetches_their_changes_on_demand() {
    let mut cluster = cluster_of_five().upgraded();
    let keys = [key(&cluster, true), key(&cluster, false)];
    for _ in 0..5 {
        cluster.pass(30);
        told(&mut cluster);
        assert_eq!(cluster.call(0, &format!("MSET {} 1 {} 2", keys[0], keys[1])), Reply::OK);
        let commits = cluster.achieved.commits.clone();
        let answered_ms = cluster.now.wall_ms;
        assert_eq!(commits.len(), 2);
        for (group, up_to) in commits.iter().copied() {
            cluster.inputs.push_back((0, Input::AwaitChanges { group, up_to }));
        }
        cluster.until("the changes are known", |cluster| {
            let core = cluster.cores[0].as_ref().expect("the node is running");
            commits.iter().all(|(group, at)| core.knows_changes(*group, *at))
        });
        let told = told(&mut cluster);
        assert!(keys.iter().all(|key| told.contains(key)), "{told:?}");
        assert!(cluster.now.wall_ms - answered_ms < 40, "it has waited for the regular poll");
    }
}

#[test]
fn a_failover_hides_no_change() {
    let mut cluster = cluster_of_five();
    let keys = [key(&cluster, true), key(&cluster, false)];
    for victim in 1..5 {
        cluster.kill(victim);
        cluster.pass(2_000);
        told(&mut cluster);
        for key in &keys {
            assert_eq!(cluster.call(0, &format!("SET {key} {victim}")), Reply::OK);
        }
        cluster.pass(500);
        let told = told(&mut cluster);
        assert!(told.iter().any(|told| told == "*") || keys.iter().all(|key| told.contains(key)), "{told:?}");
        cluster.start(victim);
        cluster.pass(2_000);
    }
}

#[test]
fn expiry_is_reported_without_any_write() {
    let mut cluster = cluster_of_five();
    for is_here in [true, false] {
        let key = key(&cluster, is_here);
        assert_eq!(cluster.call(3, &format!("SET {key} value PX 700")), Reply::OK);
        cluster.pass(500);
        told(&mut cluster);
        cluster.pass(1_000);
        assert_eq!(told(&mut cluster), [key], "{is_here}");
    }
}

#[test]
fn after_a_partition_changes_are_reported_or_everything_is_invalidated() {
    let mut cluster = cluster_of_five();
    let here = key(&cluster, true);
    let there = key(&cluster, false);
    told(&mut cluster);
    cluster.part(&[0]);
    assert_eq!(cluster.call(3, &format!("SET {here} value")), Reply::OK);
    assert_eq!(cluster.call(3, &format!("SET {there} value")), Reply::OK);
    // Longer than changes are retained for a node that does not poll.
    cluster.pass(7_000);
    assert_eq!(told(&mut cluster), Vec::<String>::new());
    cluster.part(&[]);
    cluster.pass(3_000);
    let told = told(&mut cluster);
    assert!(told.contains(&here) && told.contains(&"*".to_owned()), "{told:?}");
}
