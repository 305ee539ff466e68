//! A shard's list of origins, and its consequences for sessions and the gc floor.
//!
//! Some scenarios also run with a planted bug, and must then end differently.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use instruments::Planted;
use node::Core;
use proto::ids::{GroupId, NodeId};
use proto::ops::{Read, StringRead};
use proto::peer::Message;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;

const SHARD: GroupId = GroupId(1);

/// A cluster of three with this bug, whose only shard is led by the first node.
fn led_by_first(planted: Planted) -> Cluster {
    let mut cluster = Cluster::with_bug(3, 1, planted);
    cluster.ready();
    cluster.until("the first leads", |cluster| {
        core(cluster, 0).views().any(|(group, view, _)| group == SHARD && view.leads)
    });
    cluster
}

fn core(cluster: &Cluster, at: usize) -> &Core {
    cluster.cores[at].as_ref().expect("the node is running")
}

/// The third node loses its data directory and is rebuilt from the others.
fn rebuild_third(cluster: &mut Cluster) {
    cluster.kill(2);
    cluster.empty_data_dir(2);
    cluster.start(2);
    cluster.until("the third is rebuilt", |cluster| core(cluster, 2).rebuilding().next().is_none());
}

/// Messages that bring tentative writes.
fn is_tentative(message: &Message) -> bool {
    matches!(message, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. })
}

fn reply(outcome: Outcome) -> Result<Reply, ErrorKind> {
    match outcome {
        Outcome::Done { reply, .. } => Ok(reply),
        Outcome::Failed(failure) => Err(failure.kind),
    }
}

/// The first key of this kind whose shard has a replica on one of two nodes and not on the other.
fn key_at(cluster: &Cluster, kind: &str, on: u64, but: u64) -> String {
    let routing = core(cluster, 0).routing();
    let is_there = |key: &String| {
        let replicas = routing.replicas(routing.shard_of(slot_of(key.as_bytes())).group());
        replicas.contains(&NodeId(on)) && !replicas.contains(&NodeId(but))
    };
    (0..10_000).map(|number| format!("{kind}{number}")).find(is_there).expect("a shard with this placement")
}

/// Two nodes of five are cut off together. Each has replicas that the other lacks, and no shard has
/// a majority there.
#[test]
fn a_session_with_an_unresolved_write_reads_a_shard_that_its_origin_does_not_replicate() {
    let mut cluster = Cluster::new(5, 16);
    cluster.ready();
    let here = key_at(&cluster, "a", 5, 4);
    let there = key_at(&cluster, "b", 4, 5);
    assert_eq!(cluster.call(0, &format!("SET {there} old")), Reply::OK);
    cluster.pass(1_500);
    cluster.part(&[3, 4]);
    cluster.pass(1_500);
    let read = format!("GET@causal {there}");
    assert_eq!(cluster.call(4, &read), text("old"));
    assert_eq!(cluster.call(4, &format!("SET@causal {here} new")), Reply::OK);
    assert_eq!(cluster.call(4, &read), text("old"), "nothing that the session depends on is missing");
}

/// The third node gets a new data directory. The second node stores entries but receives no commit
/// index, so it does not list the new origin.
fn rebuild_third_unheard_by_second(cluster: &mut Cluster) {
    let (_, view, _) = core(cluster, 1).views().find(|(group, _, _)| *group == SHARD).expect("it is here");
    cluster.tampers = Some(Box::new(move |to, message| {
        if let Message::Consensus { group: SHARD, message, .. } = message
            && to == 1
        {
            message.commit = message.commit.min(view.committed);
        }
    }));
    rebuild_third(cluster);
}

/// A session writes at a replica with a new data directory, then reads at a replica that does not
/// list the new origin yet.
fn a_reader_before_the_listing(planted: Planted) -> Result<Reply, ErrorKind> {
    let mut cluster = led_by_first(planted);
    assert_eq!(cluster.call(0, "SET key old"), Reply::OK);
    cluster.pass(500);
    rebuild_third_unheard_by_second(&mut cluster);
    cluster.kill(0);
    cluster.part(&[2]);
    cluster.pass(500);
    assert_eq!(cluster.call(2, "SET@causal key new"), Reply::OK);
    let token = cluster.token(2);
    reply(cluster.outcome(1, &format!("WITH key causal AFTER {token} DEADLINE 500 DO GET key")))
}

#[test]
fn a_replica_that_does_not_list_an_origin_yet_is_behind() {
    assert_eq!(a_reader_before_the_listing(Planted::Nothing), Err(ErrorKind::Behind));
}

#[test]
fn wait_does_not_count_a_replica_that_does_not_list_the_origin_yet() {
    let mut cluster = led_by_first(Planted::Nothing);
    cluster.pass(500);
    rebuild_third_unheard_by_second(&mut cluster);
    cluster.lost = Some(Box::new(is_tentative));
    assert_eq!(cluster.call(2, "SET@causal key value"), Reply::OK);
    assert_eq!(cluster.call(2, "WAIT 1 500"), Reply::Int(0), "no other node has the write");
}

/// A write that only another node holds is proposed after its origin's data directory was lost, and
/// after the shard has forgotten deletions.
fn a_late_write_of_a_lost_data_dir(planted: Planted) -> Result<Reply, ErrorKind> {
    let mut cluster = led_by_first(planted);
    // The leader does not receive the write.
    cluster.tampers = Some(Box::new(|to, message| match message {
        Message::ReplicateTentative { operations, after, covered, .. } if to == 0 => {
            operations.clear();
            *after = 0;
            *covered = 0;
        }
        Message::ProposeTentative { operations, .. } if to == 0 => operations.clear(),
        _ => {}
    }));
    assert_eq!(cluster.call(2, "SET@causal key late"), Reply::OK);
    cluster.until("the second holds it", |cluster| core(cluster, 1).held_operations() == 1);
    rebuild_third(&mut cluster);
    for round in 0..10 {
        assert_eq!(cluster.call(0, &format!("SET@causal other {round}")), Reply::OK);
        assert_eq!(cluster.call(0, "DEL@causal other"), Reply::Int(1));
        cluster.pass(300);
    }
    cluster.tampers = None;
    cluster.until("it is resolved", |cluster| core(cluster, 1).held_operations() == 0);
    reply(cluster.outcome(0, "GET key"))
}

#[test]
fn the_gc_floor_stays_below_held_writes_of_a_lost_data_dir() {
    assert_eq!(a_late_write_of_a_lost_data_dir(Planted::Nothing), Ok(text("late")));
}

/// A node starts on a clone of a data directory that has since been lost. Its origin is closed.
fn a_write_on_an_old_copy(planted: Planted) -> Result<Reply, ErrorKind> {
    let mut cluster = led_by_first(planted);
    cluster.pass(500);
    cluster.kill(2);
    let copy = cluster.data_dirs[2].clone();
    cluster.start(2);
    rebuild_third(&mut cluster);
    cluster.pass(3_000);
    cluster.kill(2);
    cluster.data_dirs[2] = copy;
    // The other two elect a leader, which finds out what the copy lacks.
    cluster.kill(0);
    cluster.start(2);
    assert_eq!(cluster.call(1, "SET other value"), Reply::OK);
    let read = Read::String(StringRead::Get { key: Bytes::from_static(b"other") });
    cluster.until("it has caught up", |cluster| core(cluster, 2).look(&read) == Some(text("value")));
    assert_eq!(cluster.call(2, "SET@causal key value"), Reply::OK);
    cluster.pass(2_000);
    reply(cluster.outcome(1, "GET key"))
}

#[test]
fn a_closed_origin_accepts_no_write_that_would_vanish() {
    assert_eq!(a_write_on_an_old_copy(Planted::Nothing), Ok(text("value")));
}

/// The replicas of a lost data directory are rebuilt one by one. A write that its origin accepts in
/// one shard, before the other shard lists the origin, cannot be missing in that other shard.
#[test]
fn writes_accepted_before_a_shard_listed_their_origin_do_not_block_it() {
    let mut cluster = Cluster::new(3, 2);
    cluster.ready();
    let routing = core(&cluster, 0).routing();
    let key_of = |group: u32| {
        let is_there = |key: &String| routing.shard_of(slot_of(key.as_bytes())).group() == GroupId(group);
        (0..100).map(|number| format!("key{number}")).find(is_there).expect("a key in each shard")
    };
    let first = key_of(1);
    let second = key_of(2);
    cluster.kill(2);
    cluster.empty_data_dir(2);
    cluster.lost = Some(Box::new(|message| {
        is_tentative(message) || matches!(message, Message::RebuildWanted { group: GroupId(2), .. })
    }));
    cluster.start(2);
    cluster.until("the first shard is back", |cluster| {
        core(cluster, 2).rebuilding().eq([GroupId(2)]) && core(cluster, 2).clock_ahead_ms().is_none()
    });
    assert_eq!(cluster.call(2, &format!("SET@causal {first} value")), Reply::OK);
    let token = cluster.token(2);
    cluster.lost = Some(Box::new(is_tentative));
    cluster.until("the third is rebuilt", |cluster| core(cluster, 2).rebuilding().next().is_none());
    cluster.part(&[2]);
    cluster.pass(1_500);
    let read = format!("WITH {second} causal AFTER {token} DEADLINE 1000 DO GET {second}");
    assert_eq!(reply(cluster.outcome(1, &read)), Ok(Reply::Nil));
    let read = format!("WITH {first} causal AFTER {token} DEADLINE 1000 DO GET {first}");
    assert_eq!(reply(cluster.outcome(1, &read)), Err(ErrorKind::Behind), "it is missing in this one");
}

#[test]
fn every_planted_bug_of_the_list_is_noticed() {
    type Story = fn(Planted) -> Result<Reply, ErrorKind>;
    let stories: [(Planted, Story); 3] = [
        (Planted::ListingUnseen, a_reader_before_the_listing),
        (Planted::FloorOfReplicas, a_late_write_of_a_lost_data_dir),
        (Planted::TakesUnlisted, a_write_on_an_old_copy),
    ];
    for (bug, story) in stories {
        assert_ne!(story(bug), story(Planted::Nothing), "{bug:?}");
    }
}
