//! Idle groups send no heartbeats, and behave as if they did.

use crate::cluster::{Cluster, text};
use proto::ids::GroupId;
use proto::peer::Message;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;

const SHARDS: u32 = 6;

fn are_all_asleep(cluster: &Cluster) -> bool {
    cluster.cores.iter().flatten().all(|core| (0..=SHARDS).all(|id| core.is_asleep(GroupId(id))))
}

fn asleep() -> Cluster {
    let mut cluster = Cluster::new(3, SHARDS).upgraded();
    assert_eq!(cluster.call(0, "SET k old"), Reply::OK);
    cluster.pass(10_000);
    assert!(are_all_asleep(&cluster));
    cluster
}

/// The term and the leader of the key's shard, as a node knows them.
fn leader(cluster: &Cluster, at: usize) -> (u64, usize) {
    let routing = cluster.cores[at].as_ref().expect("it runs").routing();
    let (term, node) = routing.group_leader(cluster.group_of("k")).expect("a leader");
    (term.0, node.0 as usize - 1)
}

fn raft_messages(cluster: &mut Cluster, ms: u64) -> usize {
    let count = Rc::new(Cell::new(0));
    let counted = count.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        counted.update(|count| count + usize::from(matches!(message, Message::Consensus { .. })));
    }));
    cluster.pass(ms);
    count.get()
}

#[test]
fn sleeping_groups_send_nothing_keep_their_leaders_and_serve_at_once() {
    let mut cluster = asleep();
    let before = leader(&cluster, 0);
    assert_eq!(raft_messages(&mut cluster, 3_000), 0);
    let began = cluster.now.mono;
    assert_eq!(cluster.call(1, "GET k"), text("old"));
    assert_eq!(cluster.call(2, "SET k new"), Reply::OK);
    assert!((cluster.now.mono - began).as_millis() < 25);
    cluster.pass(5_000);
    assert!(are_all_asleep(&cluster));
    assert_eq!(leader(&cluster, 0), before);
}

#[test]
fn a_sleeping_leader_that_dies_is_replaced_after_the_usual_timeout() {
    let mut cluster = asleep();
    let (_, old) = leader(&cluster, 0);
    let began = cluster.now.mono;
    cluster.kill(old);
    cluster.until("a new leader", |cluster| leader(cluster, (old + 1) % 3).1 != old);
    let took_ms = (cluster.now.mono - began).as_millis();
    assert!((225..=375).contains(&took_ms), "{took_ms} ms");
}

#[test]
fn the_loss_of_all_offers_causes_no_election() {
    let mut cluster = asleep();
    let before = leader(&cluster, 0);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Idle { .. })));
    assert!(raft_messages(&mut cluster, 3_000) > 0);
    assert_eq!(leader(&cluster, 0), before);
}

#[test]
fn a_field_of_a_sleeping_shard_expires_on_time() {
    let mut cluster = asleep();
    cluster.call(0, "HSET h f v");
    cluster.call(0, "HPEXPIRE h 8250 FIELDS 1 f");
    cluster.pass(6_000);
    assert!(are_all_asleep(&cluster));
    cluster.pass(2_000);
    assert!(!are_all_asleep(&cluster));
    cluster.pass(300);
    assert_eq!(cluster.call(1, "EXISTS@eventual h"), Reply::Int(0));
}
