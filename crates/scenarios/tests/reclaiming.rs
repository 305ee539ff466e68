//! An idle node frees the disk space of deleted values.

use crate::cluster::{Cluster, text};
use proto::values::reply::Reply;
use storage::disk::Disk;

const MIB: u64 = 1 << 20;
/// Longer than the interval of the check, and the time to write the snapshots.
const IDLE_MS: u64 = 32_000;

/// The names and total size of the only node's files with this prefix.
fn files(cluster: &mut Cluster, prefix: &str) -> (Vec<String>, u64) {
    let disk = &mut cluster.data_dirs[0];
    let mut names = disk.list().expect("in-memory operations cannot fail");
    names.retain(|name| name.starts_with(prefix));
    let bytes =
        names.iter().filter_map(|name| disk.len_bytes(name).expect("in-memory operations cannot fail")).sum();
    (names, bytes)
}

fn filled(mib: u64) -> Cluster {
    let mut cluster = Cluster::new(1, 2);
    cluster.ready();
    fill(&mut cluster, mib);
    cluster
}

fn fill(cluster: &mut Cluster, mib: u64) {
    let value = "x".repeat(MIB as usize);
    for key in 0..mib {
        assert_eq!(cluster.call(0, &format!("SET k{key} {value}")), Reply::OK);
    }
    cluster.pass(5_000);
}

#[test]
fn snapshots_of_deleted_values_are_replaced_once_also_after_a_restart() {
    for restarts in [false, true] {
        let mut cluster = filled(12);
        // A snapshot is due once the log is larger than the data.
        fill(&mut cluster, 12);
        assert!(files(&mut cluster, "snapshot-").1 > 4 * MIB);
        assert_eq!(cluster.call(0, "FLUSHALL"), Reply::OK);
        if restarts {
            cluster.kill(0);
            cluster.start(0);
            cluster.ready();
        }
        cluster.pass(IDLE_MS);
        let replaced = files(&mut cluster, "snapshot-");
        assert!(replaced.1 < MIB, "{replaced:?}");
        assert_eq!(cluster.call(0, "SET k0 new"), Reply::OK);
        cluster.pass(IDLE_MS);
        assert_eq!(files(&mut cluster, "snapshot-"), replaced, "nothing has shrunk since");
        cluster.kill(0);
        cluster.start(0);
        cluster.ready();
        assert_eq!((cluster.call(0, "GET k0"), cluster.call(0, "GET k1")), (text("new"), Reply::Nil));
    }
}

#[test]
fn the_log_returns_to_its_limit_after_everything_is_deleted() {
    let mut cluster = filled(200);
    assert!(files(&mut cluster, "log-").1 > 128 * MIB);
    assert_eq!(cluster.call(0, "FLUSHALL"), Reply::OK);
    cluster.pass(2 * IDLE_MS);
    let log = files(&mut cluster, "log-");
    assert!(log.1 <= 128 * MIB, "{log:?}");
}

#[test]
fn a_hot_key_does_not_rewrite_the_other_slots_and_survives_a_restart() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    fill(&mut cluster, 6);
    let rewrite = |cluster: &mut Cluster| {
        for _ in 0..8 {
            fill(cluster, 1);
        }
        files(cluster, "snapshot-1-")
    };
    let first = rewrite(&mut cluster).0;
    let (second, bytes) = rewrite(&mut cluster);
    assert!(second.len() == 2 && second != first && bytes < 8 * MIB, "{first:?}, {second:?}, {bytes}");
    assert!(first.iter().any(|base| second.contains(base)));
    cluster.kill(0);
    cluster.start(0);
    cluster.ready();
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(6));
    let merged = rewrite(&mut cluster).0;
    assert!(!merged.iter().any(|file| second.contains(file)), "{merged:?}");
}
