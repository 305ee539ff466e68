//! A node's own log determines which replicas it has, regardless of the bootstrap set. A replica's
//! number distinguishes it from the node's earlier replicas.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use node::StartError;
use proto::ids::{GroupId, Incarnation, NodeId, ReplicaId, ReplicaNumber};
use proto::ops::{Read, StringRead};
use proto::peer::Message;
use proto::values::reply::Reply;
use storage::disk::Disk;
use storage::log::{Log, LogOwner, Record, Recovered};

const SHARD: GroupId = GroupId(1);
const THIRD: NodeId = NodeId(3);

fn replica(number: u64, node: NodeId) -> ReplicaId {
    ReplicaId::of(ReplicaNumber(number), node)
}

/// The log of the third node, which does not run.
fn third_log(cluster: &mut Cluster) -> (Log, Recovered) {
    assert!(cluster.cores[2].is_none());
    let cluster_id = cluster.set.cluster;
    let incarnation = Incarnation(cluster.starts[2]);
    let owner = LogOwner { cluster: cluster_id, node: THIRD, incarnation, core: 0 };
    Log::open(&mut cluster.data_dirs[2], &owner).expect("a log that a node has left")
}

/// Writes records into the log of the third node.
fn write(cluster: &mut Cluster, log: &mut Log, records: Vec<Record>) {
    for record in records {
        log.push(record);
    }
    let (batch, ops) = log.seal().expect("records");
    storage::disk::run(&mut cluster.data_dirs[2], &ops).expect("in-memory operations cannot fail");
    log.completed(batch);
}

fn third_has(cluster: &Cluster) -> Vec<GroupId> {
    cluster.cores[2].as_ref().expect("the node is running").views().map(|(group, _, _)| group).collect()
}

fn held_by_third(cluster: &Cluster) -> Option<Reply> {
    let read = Read::String(StringRead::Get { key: Bytes::from_static(b"key") });
    cluster.cores[2].as_ref().expect("the node is running").look(&read)
}

#[test]
fn the_data_dir_of_an_earlier_version_opens_and_gets_replica_records() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    assert_eq!(cluster.call(2, "INCR@causal n"), Reply::Int(1));
    cluster.pass(200);
    cluster.kill(2);
    let (_, recovered) = third_log(&mut cluster);
    // The same log without the records about replicas.
    let dir = &mut cluster.data_dirs[2];
    for file in dir.list().expect("files").iter().filter(|file| file.starts_with("log-")) {
        dir.remove(file).expect("a file");
    }
    let (mut log, _) = third_log(&mut cluster);
    let mut records = Vec::new();
    for (group, found) in recovered.groups {
        let mark = |(index, term)| Record::SnapshotMark { group, index, term, reset: true };
        records.extend(found.mark.map(mark));
        records.extend(found.hard_state.map(|state| Record::HardState { group, state }));
        let entries = Some(found.entries).filter(|entries| !entries.is_empty());
        records.extend(entries.map(|entries| Record::Entries { group, entries }));
    }
    write(&mut cluster, &mut log, records);

    cluster.start(2);
    assert_eq!(third_has(&cluster), [GroupId::METADATA, SHARD]);
    cluster.ready();
    cluster.until("it has the state again", |cluster| held_by_third(cluster) == Some(text("value")));
    cluster.kill(2);
    let (_, recovered) = third_log(&mut cluster);
    for group in [GroupId::METADATA, SHARD] {
        assert_eq!(recovered.groups[&group].replica, Some(replica(0, THIRD)));
    }
}

#[test]
fn a_removed_replica_does_not_return_although_the_bootstrap_set_names_it() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    cluster.kill(2);
    let (mut log, _) = third_log(&mut cluster);
    write(&mut cluster, &mut log, vec![Record::ReplicaRemoved { group: SHARD, replica: replica(0, THIRD) }]);
    for _ in 0..2 {
        cluster.start(2);
        assert_eq!(third_has(&cluster), [GroupId::METADATA]);
        cluster.ready();
        assert_eq!(cluster.call(2, "GET key"), text("value"), "another replica answers");
        assert_eq!(third_has(&cluster), [GroupId::METADATA]);
        cluster.kill(2);
    }
}

/// With a planted bug, stale cluster metadata names a removed replica. The log rejects it.
#[test]
#[should_panic(expected = "cannot create replica 3 after")]
fn a_replica_recreated_from_stale_metadata_is_caught() {
    let mut cluster = Cluster::with_bug(3, 1, instruments::Planted::LateCopyMakesReplica);
    cluster.ready();
    cluster.kill(2);
    let (mut log, _) = third_log(&mut cluster);
    write(&mut cluster, &mut log, vec![Record::ReplicaRemoved { group: SHARD, replica: replica(0, THIRD) }]);
    cluster.start(2);
    cluster.pass(3_000);
}

#[test]
fn a_later_replica_without_a_state_does_not_start_from_the_bootstrap_state() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    cluster.kill(2);
    let (mut log, _) = third_log(&mut cluster);
    let gone = Record::ReplicaRemoved { group: SHARD, replica: replica(0, THIRD) };
    let born = Record::ReplicaCreated { group: SHARD, replica: replica(1, THIRD) };
    write(&mut cluster, &mut log, vec![gone, born]);
    let started = cluster.begin(2);
    assert!(matches!(started, Err(StartError::Inconsistent(_))), "it would vote without a memory");
}

#[test]
fn a_message_for_an_earlier_replica_is_ignored_by_the_current_one() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    cluster.until("the first leads", |cluster| {
        let first = cluster.cores[0].as_ref().expect("the node is running");
        first.views().any(|(group, view, _)| group == SHARD && view.leads)
    });
    cluster.tampers = Some(Box::new(|to, message| {
        if let Message::Consensus { group: SHARD, to: replica, .. } = message
            && to == 2
        {
            *replica = ReplicaId::of(ReplicaNumber(1), replica.node());
        }
    }));
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    cluster.pass(300);
    assert_eq!(held_by_third(&cluster), Some(Reply::Nil));
    cluster.tampers = None;
    cluster.until("it has caught up", |cluster| held_by_third(cluster) == Some(text("value")));
}
