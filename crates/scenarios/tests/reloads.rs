//! A replica that needs a snapshot of most of its node's data never holds both states.

use crate::cluster::{Cluster, text};
use node::Core;
use proto::ids::{NodeId, ShardId};
use proto::peer::{Message, SnapshotStep};
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use storage::disk::Disk;
use worker::config::CatchUpBudgets;
use worker::io::Input;

const RETURNING: usize = 2;
const KEYS: usize = 60;

fn returning(cluster: &Cluster) -> &Core {
    cluster.cores[RETURNING].as_ref().expect("it runs")
}

fn is_reloading(cluster: &Cluster) -> bool {
    returning(cluster).reloads(ShardId(0).group())
}

/// One shard on three nodes. The last has just started, and has missed writes of `changed` keys.
fn with_missed_writes(changed: usize, value_bytes: usize) -> Cluster {
    let cluster =
        Cluster::stopped(3, 1).configured(|config| config.catch_up = CatchUpBudgets::scaled(1_000, 1));
    let mut cluster = cluster.upgraded();
    for key in 0..KEYS {
        assert_eq!(cluster.call(0, &format!("SET k{key} <10000B>")), Reply::OK);
    }
    cluster.call(0, "SET version old");
    cluster.pass(600);
    cluster.kill(RETURNING);
    cluster.pass(1_500);
    for key in (0..changed).cycle().take(KEYS) {
        assert_eq!(cluster.call(0, &format!("SET k{key} <{value_bytes}B>")), Reply::OK);
    }
    cluster.call(0, "SET version new");
    cluster.pass(600);
    cluster.start(RETURNING);
    cluster
}

/// Lets the returning node's disk work step by step, until `is_reached`. It then hangs.
fn step_disk_until(cluster: &mut Cluster, is_reached: impl Fn(&Cluster) -> bool) {
    for _ in 0..20_000 {
        cluster.hanging = Some(RETURNING);
        cluster.round();
        if is_reached(cluster) {
            return;
        }
        cluster.resume_disk();
    }
    panic!("the state was not reached");
}

fn assert_catches_up(cluster: &mut Cluster) {
    cluster.ready();
    assert_eq!(returning(cluster).keys(), KEYS as u64 + 1);
    cluster.part(&[RETURNING]);
    assert_eq!(cluster.call(RETURNING, "GET@eventual version"), text("new"));
}

#[test]
fn other_replicas_serve_the_clients_of_a_node_that_reloads() {
    let mut cluster = with_missed_writes(KEYS, 10_001);
    step_disk_until(&mut cluster, is_reloading);
    assert!(!returning(&cluster).is_ready());
    for level in ["eventual", "causal", "sequential", "linearizable"] {
        assert_eq!(cluster.call(RETURNING, &format!("GET@{level} version")), text("new"));
        assert_eq!(cluster.call(RETURNING, &format!("SET@{level} k0 {level}")), Reply::OK);
    }
    assert!(is_reloading(&cluster));
    cluster.resume_disk();
    assert_catches_up(&mut cluster);
}

#[test]
fn a_snapshot_that_replaces_little_is_loaded_beside_the_old_state() {
    let mut cluster = with_missed_writes(3, 10_001);
    step_disk_until(&mut cluster, |cluster| is_reloading(cluster) || returning(cluster).is_ready());
    assert!(!is_reloading(&cluster));
    assert!(returning(&cluster).snapshot_bytes_received() > 30_000);
}

#[test]
fn a_node_that_crashes_during_a_reload_starts_from_the_new_snapshot() {
    let mut cluster = with_missed_writes(KEYS, 10_001);
    step_disk_until(&mut cluster, is_reloading);
    cluster.kill(RETURNING);
    cluster.hung.clear();
    cluster.resume_disk();
    cluster.start(RETURNING);
    assert_catches_up(&mut cluster);
    assert_eq!(returning(&cluster).snapshot_bytes_received(), 0);
}

#[test]
fn a_replica_whose_snapshot_reads_back_damaged_is_rebuilt() {
    let mut cluster = with_missed_writes(KEYS, 10_001);
    step_disk_until(&mut cluster, is_reloading);
    let disk = &mut cluster.data_dirs[RETURNING];
    let mut files = disk.list().expect("listed");
    files.retain(|file| file.starts_with("snapshot-1-"));
    let newest = files.into_iter().max_by_key(|file| (file.len(), file.clone())).expect("a file");
    disk.write(&newest, 400_000, b"damage").expect("written");
    cluster.resume_disk();
    assert_catches_up(&mut cluster);
    assert!(cluster.data_dirs[RETURNING].list().expect("listed").contains(&format!("damaged-{newest}")));
}

#[test]
fn an_interrupted_transfer_fetches_only_the_rest() {
    let mut cluster = with_missed_writes(KEYS, 10_001);
    let mut pieces = 0;
    cluster.lost = Some(Box::new(move |message| {
        let is_piece = matches!(message, Message::Snapshot { step: SnapshotStep::Piece { .. }, .. });
        pieces += usize::from(is_piece);
        is_piece && pieces > KEYS / 2
    }));
    cluster.until("half has arrived", |cluster| returning(cluster).snapshot_bytes_received() > 280_000);
    cluster.pass(10);
    cluster.lost = None;
    cluster.call(0, "SET k0 changed");
    for node in [NodeId(1), NodeId(2)] {
        cluster.inputs.extend([Input::LinkDown { node }, Input::LinkUp { node }].map(|it| (RETURNING, it)));
    }
    assert_catches_up(&mut cluster);
    assert!(returning(&cluster).snapshot_bytes_received() < 650_000);
}

#[test]
fn a_leader_sends_no_faster_than_its_follower_writes() {
    let mut cluster = with_missed_writes(KEYS, 1_000_000);
    let offers = Rc::new(Cell::new(0));
    let counted = offers.clone();
    cluster.lost = Some(Box::new(move |message| {
        if let Message::Snapshot { group, step: SnapshotStep::Offer { .. } } = message {
            counted.set(counted.get() + u32::from(group.shard().is_some()));
        }
        false
    }));
    step_disk_until(&mut cluster, |cluster| returning(cluster).snapshot_bytes_received() > 0);
    cluster.pass(7_000);
    assert!((30_000_000..40_000_000).contains(&returning(&cluster).snapshot_bytes_received()));
    cluster.resume_disk();
    assert_catches_up(&mut cluster);
    assert_eq!(offers.get(), 1);
}
