//! A node is ready once it has caught up since its start, whatever the state of other shards.

use crate::cluster::{Cluster, text};
use metadata::{settings, state::Change};
use node::Core;
use node::limits::MAX_LEADER_WAIT_MS;
use proto::ids::GroupId;
use proto::ids::{NodeId, ShardId};
use proto::peer::{ConsensusKind, Message, SnapshotStep};
use proto::values::reply::Reply;
use worker::io::Input;

const RESTARTED: usize = 2;

fn restarted(cluster: &Cluster) -> &Core {
    cluster.cores[RESTARTED].as_ref().expect("it runs")
}

fn until_caught_up(cluster: &mut Cluster) {
    cluster.until("the node has caught up", |cluster| restarted(cluster).has_caught_up());
}

/// Three nodes, of which one is down and has missed a write.
fn with_missed_write() -> Cluster {
    let mut cluster = Cluster::new(3, 2).upgraded();
    cluster.kill(RESTARTED);
    cluster.pass(1_500);
    cluster.call(0, "SET k missed");
    cluster
}

/// Loses the appends to the restarted node in the shard of this key.
fn lose_appends(cluster: &mut Cluster, key: &str) {
    let shard = ShardId(cluster.cores[0].as_ref().expect("it runs").locate_key(key.as_bytes()).shard);
    cluster.lost = Some(Box::new(move |message| {
        matches!(message, Message::Consensus { group, to, message, .. }
            if *group == shard.group()
                && to.node().0 == RESTARTED as u64 + 1
                && message.kind == ConsensusKind::Append)
    }));
}

#[test]
fn heartbeats_do_not_make_a_node_ready_however_long_it_waits() {
    let mut cluster = with_missed_write();
    lose_appends(&mut cluster, "k");
    cluster.start(RESTARTED);
    cluster.pass(MAX_LEADER_WAIT_MS + 1_000);
    let node = restarted(&cluster);
    assert!(node.status(cluster.now).shards.iter().all(|shard| shard.leader.is_some()));
    assert!(!node.has_caught_up() && !node.is_ready() && node.catching_up() > 0);
    cluster.lost = None;
    until_caught_up(&mut cluster);
    assert_eq!((restarted(&cluster).keys(), restarted(&cluster).catching_up()), (1, 0));
    assert_eq!(cluster.call(RESTARTED, "GET@eventual k"), text("missed"));
}

#[test]
fn an_emptied_node_waits_for_its_snapshots() {
    let mut cluster = with_missed_write();
    cluster.empty_data_dir(RESTARTED);
    cluster.lost = Some(Box::new(
        |message| matches!(message, Message::Snapshot { group, .. } if group.shard().is_some()),
    ));
    cluster.start(RESTARTED);
    cluster.pass(3_000);
    assert_eq!((restarted(&cluster).has_caught_up(), restarted(&cluster).catching_up()), (false, 2));
    cluster.lost = None;
    until_caught_up(&mut cluster);
    assert_eq!((restarted(&cluster).keys(), restarted(&cluster).rebuilding().count()), (1, 0));
}

fn incoming_snapshots(cluster: &Cluster) -> usize {
    restarted(cluster)
        .status(cluster.now)
        .transfers
        .iter()
        .filter(|it| it.group != GroupId::METADATA.0)
        .count()
}

/// Three nodes, of which one has just started without its data.
fn with_emptied_node(shards: u32) -> Cluster {
    let mut cluster = Cluster::new(3, shards).upgraded();
    cluster.kill(RESTARTED);
    cluster.pass(1_500);
    cluster.empty_data_dir(RESTARTED);
    cluster.start(RESTARTED);
    cluster
}

#[test]
fn small_snapshots_do_not_wait_for_each_other() {
    let mut cluster = with_emptied_node(12);
    cluster.lost = Some(Box::new(
        |message| matches!(message, Message::Snapshot { group, step: SnapshotStep::Want { .. } } if group.shard().is_some()),
    ));
    cluster.pass(3_000);
    assert_eq!(incoming_snapshots(&cluster), 12);
}

#[test]
fn a_transfer_that_only_its_receiver_has_given_up_is_repeated_before_its_timeout() {
    let mut cluster = with_emptied_node(1);
    cluster.delay_ms = 10;
    cluster.until("a snapshot is offered", |cluster| incoming_snapshots(cluster) == 1);
    for node in [NodeId(1), NodeId(2)] {
        cluster.inputs.extend([Input::LinkDown { node }, Input::LinkUp { node }].map(|it| (RESTARTED, it)));
    }
    cluster.pass(2_500);
    assert_eq!(restarted(&cluster).rebuilding().count(), 0);
}

#[test]
fn a_distant_node_catches_up_under_continuous_writes() {
    let mut cluster = with_missed_write();
    cluster.delay_ms = 100;
    cluster.start(RESTARTED);
    for written in 0.. {
        assert!(written < 2_000, "it never catches up");
        if restarted(&cluster).has_caught_up() {
            break;
        }
        cluster.send(0, &format!("SET k{written} v"));
        cluster.pass(5);
    }
    assert_eq!(cluster.call(RESTARTED, "GET@eventual k"), text("missed"));
}

#[test]
fn writes_during_a_long_catch_up_need_another_round() {
    let mut cluster = with_missed_write();
    lose_appends(&mut cluster, "k");
    cluster.start(RESTARTED);
    cluster.pass(2_000);
    assert_eq!(restarted(&cluster).catching_up(), 1);
    // The other shard has reached its first target, and now falls behind.
    lose_appends(&mut cluster, "x");
    cluster.call(0, "SET x later");
    cluster.pass(700);
    assert_eq!((restarted(&cluster).keys(), restarted(&cluster).has_caught_up()), (1, false));
    cluster.lost = None;
    until_caught_up(&mut cluster);
    assert_eq!(restarted(&cluster).keys(), 2);
}

#[test]
fn shards_without_a_quorum_delay_readiness_only_by_the_wait_for_a_leader() {
    let mut cluster = Cluster::new(5, 5).upgraded();
    for node in RESTARTED..5 {
        cluster.kill(node);
    }
    cluster.start(RESTARTED);
    cluster.pass(MAX_LEADER_WAIT_MS - 1_000);
    let status = restarted(&cluster).status(cluster.now);
    let own = |is_led| {
        status.shards.iter().filter(|shard| shard.local.is_some() && shard.leader.is_some() == is_led).count()
    };
    assert!(own(true) > 0 && own(false) > 0);
    assert_eq!((restarted(&cluster).has_caught_up(), status.catching_up), (false, own(false)));
    cluster.pass(2_000);
    assert!(restarted(&cluster).has_caught_up() && !restarted(&cluster).is_ready());
}

#[test]
fn a_voter_takes_a_causal_write_while_the_replica_of_its_region_catches_up() {
    const SHOP: usize = RESTARTED;
    let mut cluster = Cluster::new(3, 2).upgraded();
    let regions = ["office", "office", "shop"].into_iter().zip(1..);
    let regions = regions.map(|(name, node)| Change::Region { node: NodeId(node), region: name.to_owned() });
    let settings = [("replicas", "2"), ("voter-regions", "office")];
    for change in regions.chain(settings.map(|(name, value)| settings::change(name, value).expect(name))) {
        cluster.inputs.push_back((0, Input::Change { change }));
        cluster.pass(100);
    }
    let group = cluster.group_of("a");
    let shop = NodeId(SHOP as u64 + 1);
    assert_ne!(group, cluster.group_of("b"));
    cluster.until("the shop has a replica without a vote", |cluster| {
        let routing = restarted(cluster).routing();
        routing.replicas(group).contains(&shop) && !routing.voters(group).contains(&shop)
    });
    cluster.pass(3_000);
    lose_appends(&mut cluster, "a");
    cluster.call(0, "SET a 1");
    // The session is now ahead of the shop's replica of the other shard.
    cluster.call(SHOP, "SET b 1");
    assert_eq!(cluster.call(SHOP, "INCR@causal a"), Reply::Int(2));
    assert_eq!(cluster.call(SHOP, "GET@causal a"), text("2"));
}

#[test]
fn another_voter_takes_a_causal_write_while_a_voter_catches_up_after_a_partition() {
    let mut cluster = Cluster::new(3, 2).upgraded();
    cluster.pass(1_000);
    cluster.part(&[RESTARTED]);
    cluster.pass(6_000);
    cluster.call(0, "SET a 1");
    lose_appends(&mut cluster, "a");
    cluster.part(&[]);
    cluster.pass(500);
    // The session is now ahead of the node's replica of the other shard.
    cluster.call(RESTARTED, "SET b 1");
    assert_eq!(cluster.call(RESTARTED, "INCR@causal a"), Reply::Int(2));
    assert_eq!(cluster.call(RESTARTED, "GET@causal a"), text("2"));
}

#[test]
fn a_causal_write_that_depends_on_the_backlog_waits_for_its_own_replica() {
    let mut cluster = Cluster::new(3, 2).upgraded();
    cluster.pass(1_000);
    cluster.part(&[RESTARTED]);
    cluster.pass(6_000);
    cluster.call(0, "SET b 1");
    cluster.call(RESTARTED, "INCR@causal a");
    let is_backlog = |message: &Message| {
        matches!(message, Message::ReplicateTentative { operations, .. } if !operations.is_empty())
            || matches!(message, Message::ProposeTentative { .. })
    };
    lose_appends(&mut cluster, "a");
    let mut is_append = cluster.lost.take().expect("appends are lost");
    cluster.lost = Some(Box::new(move |message| is_backlog(message) || is_append(message)));
    cluster.part(&[]);
    cluster.pass(500);
    assert_eq!(cluster.call(RESTARTED, "GET b"), text("1"));
    let request = cluster.send(RESTARTED, "WITH a causal DEADLINE 5000 DO INCR a");
    cluster.pass(800);
    cluster.lost = Some(Box::new(is_backlog));
    assert_eq!(cluster.reply_to(RESTARTED, request), Reply::Int(2));
}
