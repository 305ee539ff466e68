//! Point-in-time snapshots of all shards, as used by backups. Some tests also run with a planted
//! bug, and must then detect it.

use crate::cluster::Cluster;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use instruments::Planted;
use node::Core;
use proto::hlc::Timestamp;
use proto::ids::{NodeId, ShardId, Slot};
use proto::log::entry::LogEntry;
use proto::log::tentative::{Dot, Operation, Origin};
use proto::ops::{StringWrite, Write};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::arbitration::Verdict;
use shard::{Applied, StateMachine};
use std::time::Duration;
use storage::state::Value;
use worker::io::Input;
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

const SHARDS: u32 = 4;

/// The state machine of a shard with the state that a node keeps.
fn machine(core: &Core, shard: u32, at: Timestamp, planted: Planted) -> (StateMachine, Timestamp, u128) {
    let place = core.metadata().map.shards[shard as usize].clone();
    let Some(PointInTimeSnapshot::Kept(kept)) = core.point_in_time_of(ShardId(shard), at) else {
        panic!("shard {shard} is not kept")
    };
    let CapturedState { at, content, .. } = &**kept;
    let count = place.last_slot.0 - place.first_slot.0 + 1;
    let mut machine = StateMachine::before_log(place.first_slot, count)
        .with_initial_members(place.replicas)
        .with_planted(planted);
    assert!(machine.restore(content.slots.iter().cloned().collect(), &content.tables));
    (machine, *at, content.digest())
}

fn number(machine: &StateMachine, key: &str) -> i64 {
    let item = machine.as_shard().and_then(|shard| shard.state().get(key.as_bytes()));
    match item.map(|item| item.value.to_value()) {
        Some(Value::String(text)) => {
            std::str::from_utf8(text.view().as_slice().unwrap()).expect("digits").parse().expect("a number")
        }
        None => 0,
        other => panic!("{key}: {other:?}"),
    }
}

fn shard_of(key: &str) -> u32 {
    u32::from(slot_of(key.as_bytes()).0) / (16_384 / SHARDS)
}

/// Why a snapshot taken during writes is not a single point in time; `None` if it is.
fn trouble(planted: Planted) -> Option<String> {
    let mut cluster = Cluster::with_bug(3, SHARDS, planted);
    cluster.ready();
    // Within the tolerated clock skew.
    cluster.ahead_ms[1] = 200;
    cluster.pass(500);
    let first = "a";
    let second = "c";
    assert_ne!(shard_of(first), shard_of(second), "they must be in different shards");
    let mut at = Timestamp::ZERO;
    for round in 0..60 {
        if round == 20 {
            at = cluster.cores[0]
                .as_ref()
                .expect("the node is running")
                .next_point_in_time(Duration::from_millis(50));
            for node in 0..3 {
                cluster.inputs.push_back((node, Input::KeepPointInTime { at }));
            }
        }
        cluster.call(round % 3, &format!("INCR {first}"));
        cluster.call((round + 1) % 3, &format!("INCR {second}"));
    }
    let is_kept = |core: &Core| {
        (0..SHARDS)
            .all(|s| matches!(core.point_in_time_of(ShardId(s), at), Some(PointInTimeSnapshot::Kept(_))))
    };
    cluster.until("all is kept", |cluster| cluster.cores.iter().flatten().all(is_kept));
    let cores: Vec<&Core> = cluster.cores.iter().flatten().collect();
    for shard in 0..SHARDS {
        let kept: Vec<_> = cores.iter().map(|core| machine(core, shard, at, planted)).collect();
        if kept.iter().any(|(_, _, digest)| *digest != kept[0].2) {
            return Some("replicas keep different states".to_owned());
        }
        if kept.iter().any(|(machine, at, _)| machine.last() > *at) {
            return Some("it has an entry that is later".to_owned());
        }
    }
    let value = |key| number(&machine(cores[0], shard_of(key), at, planted).0, key);
    let first = value(first);
    let second = value(second);
    assert!(first >= 20, "the snapshot is later than its request");
    (first != second && first != second + 1)
        .then(|| format!("{first} and {second} were never there together"))
}

/// The outcome of the first tentative write in a cluster restored from an old one, in which the
/// same origin had written more.
fn first_write_after_a_restore(planted: Planted) -> Verdict {
    let node = NodeId(1);
    let machine =
        || StateMachine::shard(Slot(0), 16_384).with_initial_members(vec![node]).with_planted(planted);
    let write = |number: u64| {
        let key = bytes::Bytes::from_static(b"k");
        let operation = Operation::new(
            Dot { origin: Origin::first_of(node), number },
            number - 1,
            Timestamp(number),
            Write::String(StringWrite::IncrBy { key, delta: 1 }),
        );
        postcard::to_vec(&LogEntry::Tentative { proposed: Timestamp(number), operation: Box::new(operation) })
            .expect("in-memory operations cannot fail")
    };
    let mut old = machine();
    let mut new = machine();
    for number in 1..=3 {
        old.apply(&write(number));
    }
    new.take_over(&old);
    match new.apply(&write(1)) {
        Applied::Tentative { verdict, .. } => verdict,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_snapshot_during_writes_is_one_point_in_time_on_all_shards_and_replicas() {
    assert_eq!(trouble(Planted::Nothing), None);
}

#[test]
fn the_writes_of_a_restored_cluster_are_not_taken_for_those_of_the_old_one() {
    assert_eq!(first_write_after_a_restore(Planted::Nothing), Verdict::Applied);
}

#[test]
fn tentative_writes_missing_from_a_snapshot_are_counted_before_and_after_resolution() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(1));
    cluster.pass(500);
    cluster.part(&[2]);
    for number in 2..=6 {
        assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(number));
    }
    let at =
        cluster.cores[2].as_ref().expect("the node is running").next_point_in_time(Duration::from_millis(50));
    for node in 0..3 {
        cluster.inputs.push_back((node, Input::KeepPointInTime { at }));
    }
    cluster.pass(200);
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(7), "this write is after the snapshot");
    let left_out = |cluster: &Cluster| {
        cluster.cores.iter().flatten().map(|core| core.writes_missing_at(ShardId(0), at)).max()
    };
    let is_kept =
        |core: &Core| matches!(core.point_in_time_of(ShardId(0), at), Some(PointInTimeSnapshot::Kept(_)));
    cluster
        .until("two keep it", |cluster| cluster.cores.iter().flatten().filter(|c| is_kept(c)).count() == 2);
    cluster.part(&[]);
    cluster.until("all keep it", |cluster| cluster.cores.iter().flatten().all(is_kept));
    assert_eq!(left_out(&cluster), Some(5));
    assert_eq!(cluster.call(0, "GET n"), crate::cluster::text("7"));
    cluster.until("all are resolved", |cluster| {
        cluster.cores.iter().flatten().all(|core| core.held_operations() == 0)
    });
    assert_eq!(left_out(&cluster), Some(5));
    assert_eq!(
        number(
            &machine(cluster.cores[0].as_ref().expect("the node is running"), 0, at, Planted::Nothing).0,
            "n"
        ),
        1
    );
}

#[test]
fn a_pending_snapshot_expires_no_key_early() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    cluster.call(0, "SET lock owner PX 400");
    let core = cluster.cores[0].as_ref().expect("the node is running");
    let at = core.next_point_in_time(Duration::from_millis(500));
    cluster.inputs.push_back((0, Input::KeepPointInTime { at }));
    cluster.pass(300);
    assert_eq!(cluster.call(0, "SET lock rival NX"), Reply::Nil);
    cluster.until("the idle shard is captured", |cluster| counter_at(cluster, at).is_some());
}

#[test]
fn an_unread_snapshot_is_released() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    let at =
        cluster.cores[0].as_ref().expect("the node is running").next_point_in_time(Duration::from_millis(50));
    cluster.inputs.push_back((0, Input::KeepPointInTime { at }));
    let has = |cluster: &Cluster| {
        cluster.cores[0].as_ref().is_some_and(|core| core.point_in_time_of(ShardId(0), at).is_some())
    };
    cluster.until("it is wanted", has);
    for _ in 0..4 {
        cluster.pass(15_100);
    }
    assert!(!has(&cluster));
}

/// Requests a point-in-time snapshot at the only node, and waits until the node has it.
fn kept_cut(cluster: &mut Cluster) -> Timestamp {
    let at =
        cluster.cores[0].as_ref().expect("the node is running").next_point_in_time(Duration::from_millis(50));
    cluster.inputs.push_back((0, Input::KeepPointInTime { at }));
    cluster.until("it is kept", |cluster| counter_at(cluster, at).is_some());
    at
}

/// The key `n` in the snapshot at this time, if the only node has it.
fn counter_at(cluster: &Cluster, at: Timestamp) -> Option<i64> {
    let core = cluster.cores[0].as_ref().expect("the node is running");
    let is_kept = matches!(core.point_in_time_of(ShardId(0), at), Some(PointInTimeSnapshot::Kept(_)));
    is_kept.then(|| number(&machine(core, 0, at, Planted::Nothing).0, "n"))
}

#[test]
fn concurrent_snapshots_are_kept_renewed_and_released_independently() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    let cuts = [(); 3].map(|()| {
        cluster.call(0, "INCR n");
        kept_cut(&mut cluster)
    });
    let counters = |cluster: &Cluster| cuts.map(|at| counter_at(cluster, at));
    assert_eq!(counters(&cluster), [Some(1), Some(2), Some(3)]);
    cluster.inputs.push_back((0, Input::ReleasePointInTime { at: cuts[1] }));
    cluster.pass(BACKUP_LEASE_MS / 2);
    assert_eq!(counters(&cluster), [Some(1), None, Some(3)]);
    cluster.inputs.push_back((0, Input::KeepPointInTime { at: cuts[0] }));
    cluster.pass(BACKUP_LEASE_MS / 2 + 100);
    assert_eq!(counters(&cluster), [Some(1), None, None]);
}

#[test]
fn the_number_of_snapshots_is_limited() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    let cuts: Vec<Timestamp> = (0..=MAX_BACKUPS).map(|_| kept_cut(&mut cluster)).collect();
    assert_eq!(counter_at(&cluster, cuts[0]), None);
    assert!(cuts[1..].iter().all(|at| counter_at(&cluster, *at).is_some()));
}

#[test]
fn every_planted_bug_of_backups_is_noticed() {
    for bug in [Planted::CaptureTooLate, Planted::CaptureByOwnClock] {
        assert!(trouble(bug).is_some(), "{bug:?}");
    }
    assert_eq!(first_write_after_a_restore(Planted::RestoredDotsStay), Verdict::Repeated);
}
