//! What becomes of the files of a snapshot that a node cannot read at startup. The stories in
//! `crates/sim/tests/stories/rebuild` cover several workers, weak writes and the metadata group.

use crate::cluster::{Cluster, text};
use node::StartError;
use proto::ids::{GroupId, NodeId};
use std::collections::BTreeSet;
use storage::disk::Disk;
use storage::snapshot::SnapshotError;

/// The files of a node whose names start like this, oldest first.
fn files(cluster: &mut Cluster, at: usize, prefix: &str) -> Vec<String> {
    let mut files = cluster.data_dirs[at].list().expect("listed");
    files.retain(|file| file.starts_with(prefix));
    files.sort_by_key(String::len);
    files
}

/// A cluster in which the shard of the key `b` has a base and a delta on every node.
fn with_deltas(nodes: u16) -> Cluster {
    let mut cluster = Cluster::new(nodes, 4).upgraded();
    cluster.call(0, "SET b kept");
    cluster.call(0, &format!("SET {{b}}large {}", "x".repeat(300_000)));
    let has_deltas = (0..40).any(|_| {
        cluster.call(0, &format!("SET n {}", "x".repeat(200_000)));
        cluster.pass(200);
        (0..nodes.into()).all(|at| files(&mut cluster, at, "snapshot-1-").len() == 2)
    });
    assert!(has_deltas);
    cluster
}

fn flip(cluster: &mut Cluster, at: usize, file: &str, offset: u64) {
    let disk = &mut cluster.data_dirs[at];
    let byte = disk.read(file, offset, 1).expect("read")[0];
    disk.write(file, offset, &[byte ^ 1]).expect("written");
}

fn restart(cluster: &mut Cluster, at: usize) {
    cluster.kill(at);
    cluster.inputs.retain(|(to, _)| *to != at);
    cluster.start(at);
}

#[test]
fn a_damaged_or_missing_base_or_delta_is_rebuilt_and_the_old_files_are_kept() {
    for position in 0..2 {
        let mut cluster = with_deltas(3);
        for (at, offset) in [None, Some(3), Some(100)].into_iter().enumerate() {
            let mut old = files(&mut cluster, at, "snapshot-1-");
            match offset {
                Some(offset) => flip(&mut cluster, at, &old[position], offset),
                None => cluster.data_dirs[at].remove(&old.remove(position)).expect("removed"),
            }
            restart(&mut cluster, at);
            assert!(cluster.cores[at].as_ref().expect("it runs").rebuilding().eq([GroupId(1)]));
            cluster.ready();
            restart(&mut cluster, at);
            assert_eq!(cluster.cores[at].as_ref().expect("it runs").rebuilding().count(), 0);
            cluster.ready();
            let kept: Vec<String> = old.iter().map(|file| format!("damaged-{file}")).collect();
            assert_eq!(files(&mut cluster, at, "damaged-"), kept);
        }
        assert_eq!(cluster.call(0, "GET b"), text("kept"));
    }
}

#[test]
fn a_crash_after_any_change_of_the_files_does_not_prevent_the_repair() {
    let mut cluster = with_deltas(3);
    let old = files(&mut cluster, 2, "snapshot-1-");
    flip(&mut cluster, 2, &old[0], 100);
    restart(&mut cluster, 2);
    // The node crashes whenever it has a new combination of kinds of files.
    let mut seen = BTreeSet::new();
    let is_repaired = (0..20_000).any(|_| {
        cluster.round();
        let kinds = files(&mut cluster, 2, "").into_iter().map(|file| file.replace(char::is_numeric, ""));
        if seen.insert(kinds.collect::<BTreeSet<String>>()) {
            restart(&mut cluster, 2);
        }
        cluster.cores[2].as_ref().expect("it runs").is_ready()
    });
    assert!(is_repaired && seen.len() >= 4, "{seen:?}");
    cluster.kill(0);
    cluster.ready();
    assert_eq!(cluster.call(2, "GET b"), text("kept"));
    let kept = files(&mut cluster, 2, "damaged-");
    assert!(old.iter().all(|file| kept.contains(&format!("damaged-{file}"))), "{kept:?}");
}

#[test]
fn without_an_intact_majority_the_files_stay_and_can_be_put_back() {
    let mut cluster = with_deltas(3);
    let old = [0, 1, 2].map(|at| files(&mut cluster, at, "snapshot-1-"));
    for (at, old) in old.iter().enumerate() {
        flip(&mut cluster, at, &old[0], 100);
        restart(&mut cluster, at);
    }
    cluster.pass(3_000);
    cluster.call(0, "SET a another-shard");
    let waiting = cluster.cores[0].as_ref().expect("it runs").rebuilding_voters(GroupId(1));
    assert_eq!(waiting, [1, 2, 3].map(NodeId));
    for at in [0, 1] {
        flip(&mut cluster, at, &old[at][0], 100);
        restart(&mut cluster, at);
    }
    cluster.ready();
    assert_eq!(cluster.call(2, "GET b"), text("kept"));
    assert!(cluster.cores.iter().flatten().all(|core| core.rebuilding_voters(GroupId(1)).is_empty()));
}

#[test]
fn the_only_replica_keeps_its_files_and_is_not_told_to_rebuild() {
    let mut cluster = with_deltas(1);
    cluster.kill(0);
    let intact = cluster.data_dirs[0].clone();
    let base = files(&mut cluster, 0, "snapshot-1-").remove(0);
    for lost in [&[&base[..]][..], &["log-"], &["log-", storage::data_dir::DATA_DIR_FILE]] {
        cluster.data_dirs[0] = intact.clone();
        for prefix in lost {
            for file in files(&mut cluster, 0, prefix) {
                cluster.data_dirs[0].remove(&file).expect("removed");
            }
        }
        let before = files(&mut cluster, 0, "");
        let error = cluster.begin(0).err().expect("it does not start").to_string();
        assert!(error.contains("quartet restore") && !error.contains("rebuild"), "{error}");
        assert_eq!(files(&mut cluster, 0, ""), before);
    }
}

#[test]
fn a_snapshot_of_a_newer_format_is_not_damage() {
    let mut cluster = with_deltas(3);
    cluster.kill(2);
    let before = files(&mut cluster, 2, "snapshot-");
    // A header of version 9, with a valid checksum.
    let header = [&b"QRTSNAPS\x09"[..], &[0; 19], &[29, 239, 194, 103]].concat();
    cluster.data_dirs[2].write(&before[0], 0, &header).expect("written");
    let error = cluster.begin(2).err().expect("it does not start");
    std::assert_matches!(error, StartError::Snapshot(SnapshotError::TooNew { version: 9, .. }), "{error}");
    assert!(!error.to_string().contains("rebuild"), "{error}");
    assert_eq!(files(&mut cluster, 2, "snapshot-"), before);
}
