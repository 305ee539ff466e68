//! Rolling upgrades. The next version is simulated: nodes announce it, but it adds nothing.

use crate::cluster::{Cluster, text};
use metadata::placement::PlannedReplica;
use metadata::state::{Change, MetadataState};
use node::core::Core;
use node::io::Input;
use proto::ids::{GroupId, NodeId};
use proto::reply::Reply;
use proto::versions::Versions;

const NEXT: u8 = Versions::OURS.newest + 1;

fn protocols(cluster: &Cluster) -> Vec<u8> {
    cluster.cores.iter().flatten().map(|core: &Core| core.metadata().protocol()).collect()
}

#[test]
fn a_cluster_upgrades_when_every_node_supports_the_version_and_never_downgrades() {
    let mut cluster = Cluster::new(3, 2);
    cluster.ready();
    let newest = [Versions::OURS.newest; 3];
    cluster.until("all use the newest version", |cluster| protocols(cluster) == newest);
    for at in 0..3 {
        assert_eq!(protocols(&cluster), newest, "before node {} is upgraded", at + 1);
        cluster.kill(at);
        cluster.speaks[at] = NEXT;
        cluster.start(at);
        assert_eq!(cluster.call((at + 1) % 3, "SET k v"), Reply::OK, "the other nodes continue");
        cluster.ready();
        if at < 2 {
            cluster.pass(2_000);
        }
    }
    cluster.until("all use the new version", |cluster| protocols(cluster) == [NEXT; 3]);
    cluster.pass(300);
    cluster.kill(1);
    cluster.speaks[1] = Versions::OURS.newest;
    let error = cluster.begin(1).map(|_| ()).expect_err("an earlier version may not understand the log");
    assert!(error.to_string().contains("start a newer version"), "{error}");
    assert!(!error.to_string().contains("rebuild"), "a rebuild would delete valid data: {error}");
    assert_eq!(cluster.call(0, "GET k"), text("v"));
}

fn metadata(cluster: &Cluster) -> &MetadataState {
    cluster.cores[0].as_ref().expect("the node is running").metadata()
}

/// Restarts the running nodes together, with a build whose newest protocol version is `version`.
fn restart_with(cluster: &mut Cluster, version: u8) {
    let running: Vec<usize> = (0..cluster.cores.len()).filter(|at| cluster.cores[*at].is_some()).collect();
    running.iter().for_each(|at| cluster.kill(*at));
    cluster.inputs.clear();
    cluster.speaks.fill(version);
    running.iter().for_each(|at| cluster.start(*at));
    cluster.ready();
}

/// Before `Versions::COMPLETED`, a removed node stays a member if a move to it is abandoned. It is
/// gone, so it never reports which versions it speaks.
#[test]
fn a_replaced_node_of_the_old_version_does_not_block_an_upgrade() {
    // The metadata group has seven replicas and the shard three, so the eighth node has none.
    let mut cluster = Cluster::new(8, 1);
    cluster.ready();
    cluster.until("all use our version", |cluster| protocols(cluster) == [Versions::OURS.newest; 8]);
    for at in 0..7 {
        cluster.kill(at);
        cluster.speaks[at] = NEXT;
        cluster.start(at);
        cluster.ready();
    }
    cluster.kill(7);
    let members = &metadata(&cluster).members;
    let mut member = members[&NodeId(8)].clone();
    member.peer = members[&NodeId(7)].peer.clone();
    member.incarnation.0 += 1;
    cluster.inputs.push_back((0, Input::Change { change: Change::MemberStarted { member } }));
    cluster.until("the others use the next version", |cluster| protocols(cluster) == [NEXT; 7]);
}

#[test]
fn a_removed_node_that_is_still_a_member_does_not_block_an_upgrade() {
    let old = Versions::COMPLETED - 1;
    // The metadata group has seven replicas and the shard three, so the eighth node has none.
    let (mut cluster, node, group) = (Cluster::new(8, 1), NodeId(8), GroupId(1));
    restart_with(&mut cluster, old);
    cluster.until("all use the old version", |cluster| protocols(cluster) == [old; 8]);
    cluster.kill(7);
    let from = metadata(&cluster).membership.groups[&group].now.clone();
    let voters = vec![
        PlannedReplica::Kept(from.voters[0]),
        PlannedReplica::Kept(from.voters[1]),
        PlannedReplica::New(node),
    ];
    let changes =
        [Change::Move { group, from, voters, learners: Vec::new() }, Change::Remove { node, force: true }];
    cluster.inputs.extend(changes.map(|change| (0, Input::Change { change })));
    cluster.until("the node is removed and the move is abandoned", |cluster| {
        let membership = &metadata(cluster).membership;
        membership.removed.contains(&node) && !membership.has_replicas(node)
    });

    assert!(metadata(&cluster).members.contains_key(&node), "the old version keeps the member");
    restart_with(&mut cluster, Versions::OURS.newest);
    cluster.until("all use the newest version", |cluster| protocols(cluster) == [Versions::OURS.newest; 7]);
    assert!(!metadata(&cluster).members.contains_key(&node), "the upgrade drops the member");
}
