//! Restores to a time: from a base and the entries after it, and from the directories of stopped
//! nodes.

use crate::cluster::lines::transaction;
use crate::cluster::{Cluster, MemoryDisk};
use bytes::Bytes;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use instruments::Planted;
use metadata::bootstrap::StoredBootstrap;
use node::Core;
use node::restore::empty_shard;
use node::salvage::{Findings, Salvage, StoppedNode};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, Incarnation, NodeId, ShardId};
use proto::ops::{Read, StringRead};
use proto::status::archive::{ArchiveLease, ArchiveOrder, LogPosition};
use proto::values::reply::Reply;
use seeded::Random;
use shard::StateMachine;
use shard::replay::Replay;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use storage::identity::{self, Identity};
use worker::io::Input;

const SHARDS: u32 = 4;
/// Each is in another shard.
const KEYS: [&str; 4] = ["a", "b", "c", "e"];
const ADD: [&str; 4] = ["INCR a", "INCR b", "INCR c", "INCR e"];

fn to_all(cluster: &mut Cluster, input: impl Fn() -> Input) {
    for node in 0..cluster.cores.len() {
        cluster.inputs.push_back((node, input()));
    }
}

fn first(cluster: &Cluster) -> &Core {
    cluster.cores[0].as_ref().expect("the node is running")
}

fn kept(core: &Core, shard: ShardId, at: Timestamp) -> Option<&CapturedState> {
    if let PointInTimeSnapshot::Kept(kept) = core.point_in_time_of(shard, at)? { Some(kept) } else { None }
}

/// Transactions across shards, values that move in chunks, random pops, expiries and weak writes.
fn work(cluster: &mut Cluster, random: &mut Random, requests: usize) {
    let lines = [
        "SADD {a}s 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30",
        "SUNIONSTORE {b}s {a}s {c}s",
        "COPY {a}s {c}s REPLACE",
        "SPOP {a}s",
        "SET {b}t v PX 20",
        "INCR@eventual {c}n",
    ];
    for _ in 0..requests {
        let node = random.index(3);
        let client = ConnectionId(1 + random.index(9) as u64);
        match lines.get(random.index(9)) {
            Some(line) => cluster.send(node, line),
            None => cluster.send_by(node, client, transaction(vec![], &ADD)),
        };
        cluster.pass(random.index(4) as u64);
    }
}

/// Whether a base and its entries lead to the backup of a later time, in every shard.
fn replay_equals_backup(seed: u64, planted: Planted) -> bool {
    let cluster = Cluster::with_bug(3, SHARDS, planted).configured(|config| config.value_chunk_bytes = 32);
    let mut cluster = cluster.upgraded();
    let random = &mut Random::new(seed);
    let lease = ArchiveLease { archiver: 1, ..ArchiveLease::default() };
    to_all(&mut cluster, || Input::Archive(Box::new(ArchiveOrder::KeepEntries(lease.clone()))));
    work(&mut cluster, random, 20);
    let name = Timestamp(1);
    to_all(&mut cluster, || Input::Archive(Box::new(ArchiveOrder::KeepBase(name))));
    work(&mut cluster, random, 10);
    if seed.is_multiple_of(3) {
        cluster.kill(1);
        cluster.start(1);
        cluster.ready();
    }
    let at = first(&cluster).next_point_in_time(Duration::from_millis(10 + seed % 20));
    to_all(&mut cluster, || Input::KeepPointInTime { at });
    work(&mut cluster, random, 30);
    cluster.until("the backup is kept", |it| {
        (0..SHARDS).all(|shard| kept(first(it), ShardId(shard), at).is_some())
    });
    cluster.pass(100);

    first(&cluster).metadata().map.shards.iter().all(|place| {
        // The base and the entries come from different replicas.
        let base = kept(cluster.cores[2].as_ref().unwrap(), place.shard, name).expect("the base is kept");
        let mut machine = empty_shard(place).with_planted(planted);
        assert!(machine.restore(base.content.slots.iter().cloned().collect(), &base.content.tables));
        let after = LogPosition { index: base.point.index, last: machine.last() };
        let page = first(&cluster).shard_log(place.shard, Some(after), usize::MAX).and_then(|log| log.page);
        let mut replay = Replay::new(machine, at).expect("the base is earlier");
        for data in &page.expect("it has the entries").entries {
            replay.apply(data, &mut drop).unwrap();
        }
        assert!(replay.is_complete());
        replay.finish().freeze().digest() == kept(first(&cluster), place.shard, at).unwrap().digest()
    })
}

#[test]
fn a_base_and_its_entries_equal_the_backup_of_a_time() {
    for seed in 0..30 {
        assert!(replay_equals_backup(seed, Planted::Nothing), "seed {seed}");
    }
}

#[test]
fn a_base_needs_its_staged_values_and_a_waiting_sub_batch_its_outcome() {
    for planted in [Planted::BaseWithoutStaged, Planted::ReplayDropsPart] {
        let is_equal = |seed| catch_unwind(|| replay_equals_backup(seed, planted)).unwrap_or(false);
        assert!(!(0..200).all(is_equal), "{planted:?}");
    }
}

/// What the directories of these nodes have: the findings, and the value of each key.
fn salvaged(cluster: &Cluster, nodes: &[usize], planted: Planted) -> (Findings, [i64; 4]) {
    let with_identity = |at: &usize| {
        let mut disk = cluster.data_dirs[*at].clone();
        let set = cluster.set.clone();
        let node = NodeId(*at as u64 + 1);
        let incarnation = Incarnation(cluster.starts[*at]);
        let bootstrap_record = StoredBootstrap { set, bootstrapped: true }.encode();
        let identity =
            Identity { cluster: cluster.set.cluster, node, incarnation, cores: 1, bootstrap_record };
        identity::store(&mut disk, &identity).unwrap();
        disk
    };
    let mut disks: Vec<MemoryDisk> = nodes.iter().map(with_identity).collect();
    let stopped = disks.iter_mut().map(|disk| StoppedNode::open(disk, 1_024).unwrap()).collect();
    let mut salvage = Salvage::inspect(stopped, None, planted, &mut drop).unwrap();
    let machines: Vec<StateMachine> =
        (0..SHARDS).map(|shard| salvage.state_of(ShardId(shard)).unwrap()).collect();
    let value = |key: &'static str| {
        let shard = machines[cluster.group_of(key).shard().unwrap().0 as usize].as_shard().unwrap();
        match shard::query::read(shard.state(), 0, &Read::String(StringRead::Get { key: Bytes::from(key) }))
            .reply
        {
            Reply::Bulk(digits) => std::str::from_utf8(&digits).unwrap().parse().unwrap(),
            _ => 0,
        }
    };
    (salvage.findings().clone(), KEYS.map(value))
}

#[test]
fn stopped_nodes_have_every_acknowledged_transaction_and_no_half_of_one() {
    let mut cluster = Cluster::new(5, SHARDS).upgraded();
    let mut acknowledged = 0;
    for round in 0..10 {
        let request = cluster.send_request(round % 5, transaction(vec![], &ADD));
        // The power fails after each step.
        while !cluster.answers.contains_key(&(round % 5, request)) {
            cluster.round();
            let (findings, values) = salvaged(&cluster, &[0, 1, 2, 3, 4], Planted::Nothing);
            assert!(
                values.iter().all(|value| *value == values[0]) && values[0] >= acknowledged,
                "{values:?} {findings:?}"
            );
        }
        acknowledged += 1;
        let (findings, values) = salvaged(&cluster, &[0, 1, 2, 3, 4], Planted::Nothing);
        assert_eq!((values, findings.is_complete()), ([acknowledged; 4], true));
    }
    let (findings, _) = salvaged(&cluster, &[0], Planted::Nothing);
    assert!(!findings.missing_shards.is_empty() && findings.certain_until.is_some(), "{findings:?}");
}

#[test]
fn an_entry_that_panics_names_a_restore_of_everything_before_it() {
    let mut cluster = Cluster::with_bug(3, SHARDS, Planted::EntryPanics).upgraded();
    for _ in 0..5 {
        let request = cluster.send_request(0, transaction(vec![], &ADD));
        cluster.reply_to(0, request);
    }
    cluster.call(0, "INCR b");
    cluster.send(0, "INCR@eventual b");
    let cause = catch_unwind(AssertUnwindSafe(|| cluster.pass(2_000))).expect_err("the entry panics");
    let message = cause.downcast_ref::<String>().expect("it has a text");
    assert!(
        message.contains("a planted bug") && message.contains("`quartet restore OLD_DATA_DIR"),
        "{message}"
    );

    let (findings, values) = salvaged(&cluster, &[0, 1, 2], Planted::EntryPanics);
    assert_eq!(values, [5, 6, 5, 5]);
    assert!(
        findings.bad_entry.is_some_and(|(_, bad)| bad.has_panicked) && !findings.is_complete(),
        "{findings:?}"
    );
}
