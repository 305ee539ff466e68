//! A replica that needs a snapshot of most of its node's data never holds both states.

use crate::cluster::{Cluster, text};
use node::Core;
use proto::ids::{LogIndex, NodeId, ShardId};
use proto::peer::{Message, SnapshotStep};
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use storage::disk::Disk;
use storage::snapshot::Partial;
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

/// One shard on three nodes.
fn filled() -> Cluster {
    let cluster =
        Cluster::stopped(3, 1).configured(|config| config.catch_up = CatchUpBudgets::scaled(1_000, 1));
    let mut cluster = cluster.upgraded();
    for key in 0..KEYS {
        assert_eq!(cluster.call(0, &format!("SET k{key} <10000B>")), Reply::OK);
    }
    cluster.call(0, "SET version old");
    cluster.pass(600);
    cluster
}

fn overwrite(cluster: &mut Cluster, changed: usize, value_bytes: usize) {
    cluster.pass(1_500);
    for key in (0..changed).cycle().take(KEYS) {
        assert_eq!(cluster.call(0, &format!("SET k{key} <{value_bytes}B>")), Reply::OK);
    }
    cluster.call(0, "SET version new");
    cluster.pass(600);
}

/// The last node has just started, and has missed writes of `changed` keys.
fn with_missed_writes(changed: usize, value_bytes: usize) -> Cluster {
    let mut cluster = filled();
    cluster.kill(RETURNING);
    overwrite(&mut cluster, changed, value_bytes);
    cluster.start(RETURNING);
    cluster
}

/// Cuts the last node off until it needs a reload, and lets that begin.
fn reload_after_partition(cluster: &mut Cluster) {
    cluster.part(&[RETURNING]);
    overwrite(cluster, KEYS, 10_001);
    cluster.part(&[]);
    step_disk_until(cluster, is_reloading);
}

fn set_stable_reads(cluster: &mut Cluster, mode: &str) {
    let change = metadata::settings::change("stable-reads", mode).expect("the mode is valid");
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(3_000);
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

#[test]
fn a_backup_that_ends_during_a_reload_releases_its_state() {
    let mut cluster = filled();
    let at = returning(&cluster).next_point_in_time(Duration::from_millis(50));
    cluster.inputs.push_back((RETURNING, Input::KeepPointInTime { at }));
    cluster.pass(500);
    reload_after_partition(&mut cluster);
    assert!(returning(&cluster).point_in_time_in_memory().is_some(), "the driver may move it to a file");
    cluster.inputs.push_back((RETURNING, Input::ReleasePointInTime { at }));
    cluster.round();
    cluster.resume_disk();
    assert_catches_up(&mut cluster);
    assert!(returning(&cluster).point_in_time_of(ShardId(0), at).is_none());
}

#[test]
fn a_reloaded_replica_keeps_earlier_versions_only_for_stable_reads() {
    for mode in ["off", "on"] {
        let mut cluster = filled();
        set_stable_reads(&mut cluster, "on");
        reload_after_partition(&mut cluster);
        set_stable_reads(&mut cluster, mode);
        cluster.resume_disk();
        // A node keeps no cut for 15 s after its disk has hung.
        cluster.pass(18_000);
        assert_eq!(cluster.call(RETURNING, "GET@causal version"), text("new"));
        let shard = returning(&cluster).shard_machine(ShardId(0).group());
        assert_eq!(shard.expect("it is back").earlier_versions().is_some(), mode == "on");
    }
}

#[test]
fn the_partial_file_of_a_replica_that_never_came_to_exist_is_removed() {
    let mut cluster = Cluster::new(4, 1).upgraded();
    let group = ShardId(0).group();
    let spare =
        cluster.workers().position(|core| core.shard_machine(group).is_none()).expect("one has no replica");
    cluster.kill(spare);
    let ops = Partial::new(group, LogIndex(9)).next_job().expect("it has a header");
    storage::disk::run(&mut cluster.data_dirs[spare], &ops).expect("written");
    cluster.start(spare);
    cluster.pass(62_000);
    assert_eq!(cluster.data_dirs[spare].len_bytes("incoming-1.part"), Ok(None));
}
