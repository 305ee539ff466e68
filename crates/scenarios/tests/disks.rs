//! How a node handles full and hung disks. The simulator (`crates/sim`) adds random faults.

use crate::cluster::{Cluster, text};
use proto::ids::{GroupId, ShardId};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

const MIB: u64 = 1 << 20;

fn free(cluster: &mut Cluster, at: usize, bytes: u64) {
    cluster.inputs.push_back((at, Input::DiskSpace { free_bytes: bytes }));
    for _ in 0..60 {
        cluster.round();
    }
}

fn leads(cluster: &Cluster, at: usize) -> usize {
    let core = cluster.cores[at].as_ref().expect("the node is running");
    core.views().filter(|(group, view, _)| *group != GroupId::METADATA && view.leads).count()
}

#[test]
fn a_full_disk_rejects_only_growth_until_there_is_space() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    free(&mut cluster, 0, 200 * MIB);
    assert_eq!(cluster.fails(0, "SET key other"), ErrorKind::DiskFull);
    assert_eq!(cluster.fails(0, "WITH key causal DO SET key other"), ErrorKind::DiskFull);
    assert_eq!(cluster.call(0, "GET key"), text("value"));
    assert_eq!(cluster.call(0, "DEL key"), Reply::Int(1));
    assert_eq!(cluster.cores[0].as_ref().expect("the node is running").status(cluster.now).disk, "low");
    free(&mut cluster, 0, 300 * MIB);
    assert_eq!(cluster.fails(0, "SET key other"), ErrorKind::DiskFull, "a little more is not enough");
    free(&mut cluster, 0, 400 * MIB);
    assert_eq!(cluster.call(0, "SET key other"), Reply::OK);
}

fn written(cluster: &Cluster) -> u64 {
    cluster.cores[0].as_ref().expect("the node is running").status(cluster.now).log.written_bytes
}

fn disk(cluster: &Cluster) -> String {
    cluster.cores[0].as_ref().expect("the node is running").status(cluster.now).disk
}

/// Writes until a write is rejected, because half of the log's segment is used and the next one
/// cannot be created.
fn fill(cluster: &mut Cluster) {
    let value = "x".repeat(100_000);
    let mut written = 0;
    while let Outcome::Done { .. } = cluster.outcome(0, &format!("SET filler{written} {value}")) {
        written += 1;
        assert!(written < 40, "no write is rejected");
    }
    assert!(written > 15, "half a segment was there");
    cluster.until("the disk counts as full", |cluster| disk(cluster) == "out");
}

#[test]
fn without_room_for_another_segment_writes_stop_and_reads_continue() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    free(&mut cluster, 0, 0);
    assert_eq!(cluster.fails(0, "SET key other"), ErrorKind::DiskFull);
    assert_eq!(cluster.call(0, "DEL nothing"), Reply::Int(0), "this segment has room for deletions");
    free(&mut cluster, 0, 400 * MIB);
    cluster.data_dirs[0].1 = Some(0);
    fill(&mut cluster);
    free(&mut cluster, 0, 0);
    let before = written(&cluster);
    assert_eq!(cluster.fails(0, "DEL key"), ErrorKind::DiskFull);
    assert_eq!(cluster.call(0, "GET key"), text("value"));
    assert_eq!((written(&cluster), disk(&cluster).as_str()), (before, "out"));
    cluster.data_dirs[0].1 = None;
    free(&mut cluster, 0, 400 * MIB);
    cluster.until("there is space", |cluster| disk(cluster) == "ok");
    assert_eq!(cluster.call(0, "SET key other"), Reply::OK);
}

/// With a quota or `ulimit -f`, the file system reports free space but file creation still fails.
#[test]
fn a_hidden_file_size_limit_rejects_growth_and_is_retried_with_backoff() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    free(&mut cluster, 0, 400 * MIB);
    cluster.data_dirs[0].1 = Some(6 * MIB);
    fill(&mut cluster);
    assert_eq!(cluster.fails(0, "SET key value"), ErrorKind::DiskFull);
    let before = written(&cluster);
    for _ in 0..100 {
        free(&mut cluster, 0, 400 * MIB);
    }
    let tries = (written(&cluster) - before) / (8 * MIB);
    assert!((1..=3).contains(&tries), "{tries} tries in six seconds, after 1, 2 and 4");
    cluster.data_dirs[0].1 = None;
    cluster.until("the next try finds room", |cluster| disk(cluster) == "ok");
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
}

#[test]
fn a_node_with_a_full_disk_gives_leadership_away_and_does_not_stop_the_others() {
    let mut cluster = Cluster::new(3, 6);
    cluster.ready();
    cluster.until("leaders are spread", |cluster| leads(cluster, 1) == 2);
    free(&mut cluster, 1, 0);
    cluster.until("it leads nothing", |cluster| leads(cluster, 1) == 0);
    for key in 0..20 {
        assert_eq!(cluster.call(1, &format!("SET key{key} value")), Reply::OK);
    }
    free(&mut cluster, 1, 400 * MIB);
    cluster.until("it has caught up", |cluster| {
        let applied = |at: usize| {
            let core = cluster.cores[at].as_ref().expect("the node is running");
            core.views().map(|(group, _, applied)| (group, applied)).collect::<Vec<_>>()
        };
        applied(0) == applied(1)
    });
    cluster.until("leaders are spread again", |cluster| leads(cluster, 1) == 2);
}

#[test]
fn a_node_whose_disk_hangs_gives_leadership_away_without_it() {
    let mut cluster = Cluster::new(3, 6);
    cluster.ready();
    cluster.until("leaders are spread", |cluster| leads(cluster, 2) == 2);
    cluster.hanging = Some(2);
    // A disk job is in flight.
    let shard =
        cluster.cores[2].as_ref().expect("the node is running").views().find(|(_, view, _)| view.leads);
    assert!(shard.is_some_and(|(group, ..)| group.shard() >= Some(ShardId(0))));
    for key in 0..20 {
        cluster.send(0, &format!("SET key{key} value"));
    }
    cluster.until("it leads nothing", |cluster| leads(cluster, 2) == 0);
    for key in 0..20 {
        assert_eq!(cluster.call(0, &format!("SET key{key} other")), Reply::OK);
    }
    cluster.resume_disk();
    cluster.until("leaders are spread again", |cluster| leads(cluster, 2) == 2);
}

#[test]
fn nodes_that_restart_without_space_elect_a_leader_and_serve_reads() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    for data_dir in &mut cluster.data_dirs {
        data_dir.1 = Some(0);
    }
    fill(&mut cluster);
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.inputs.clear();
    for at in 0..3 {
        cluster.start(at);
        cluster.inputs.push_back((at, Input::DiskSpace { free_bytes: 0 }));
    }
    cluster.ready();
    assert_eq!(disk(&cluster), "out");
    assert_eq!(cluster.call(0, "GET key"), text("value"));
}

#[test]
fn a_node_without_room_for_a_vote_serves_eventual_reads_until_there_is_space() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key value"), Reply::OK);
    cluster.pass(300);
    cluster.data_dirs[0].1 = Some(0);
    assert_eq!(cluster.call(0, &format!("SET filler {}", "x".repeat(4_050_000))), Reply::OK);
    // Each election takes some of the rest of the segment.
    let is_used_up = (0..40).any(|_| {
        cluster.kill(0);
        cluster.inputs.clear();
        cluster.start(0);
        free(&mut cluster, 0, 0);
        cluster.pass(1_000);
        written(&cluster) == 0
    });
    assert!(is_used_up);
    assert_eq!(cluster.call(0, "GET@eventual key"), text("value"));
    cluster.data_dirs[0].1 = None;
    free(&mut cluster, 0, 400 * MIB);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET key other"), Reply::OK);
}
