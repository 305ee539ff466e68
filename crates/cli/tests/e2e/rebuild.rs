//! A damaged WAL with real processes: the node reports the position and the remedy, `quartet
//! rebuild` empties the data directory, and the replicas are rebuilt from the other nodes.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr};
use crate::support::socket::{eventually, until};
use crate::support::workload::Load;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// Flips a bit in a batch in the middle of the newest segment. Returns the segment's name.
fn flip_a_bit(data: &Path) -> String {
    let mut segments: Vec<String> = std::fs::read_dir(data)
        .expect("a directory")
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.starts_with("log-0-0"))
        .collect();
    segments.sort();
    let name = segments.pop().expect("a segment");
    let file = std::fs::OpenOptions::new().read(true).write(true).open(data.join(&name)).expect("a file");
    let bytes = std::fs::read(data.join(&name)).expect("it can be read");
    let frames: Vec<usize> =
        (4_096..bytes.len()).step_by(4_096).filter(|at| bytes[*at..].starts_with(b"QLFR")).collect();
    assert!(frames.len() > 8, "the log is long enough to be damaged in its middle");
    // This byte is in the payload and not in the header.
    let at = frames[frames.len() / 2] + 40;
    file.write_all_at(&[bytes[at] ^ 16], at as u64).expect("it can be written");
    name
}

/// The error message of a node that fails to start.
pub(crate) fn refuses_to_start(cluster: &mut TestCluster, id: u64) -> String {
    cluster.restart(id).expect("the process starts");
    let exit = eventually(|| cluster.exits().pop().ok_or("the node runs on a damaged log"));
    assert!(exit.id == id && exit.status.code() == Some(2), "{exit:?}");
    exit.last_log_line
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_with_a_corrupt_wal_reports_the_position_and_is_rebuilt() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "rebuild");
    load.wait_for_ops(300);
    cluster.kill(2);
    load.wait_for_ops(300);
    let data = cluster.node(2).data.clone();
    let segment = flip_a_bit(&data);
    let words = refuses_to_start(&mut cluster, 2);
    assert!(words.contains(&segment) && words.contains("at byte"), "{words}");
    assert!(words.contains("quartet rebuild"), "{words}");

    let done = run(Command::new(QUARTET).arg("rebuild").arg(&data), b"");
    expect_exit(&done, 0);
    assert!(stderr(&done).contains("once the node is rebuilt"), "{}", stderr(&done));
    let aside = std::fs::read_dir(&data).expect("a directory").flatten();
    let aside: Vec<_> =
        aside.filter(|entry| entry.file_name().to_string_lossy().starts_with("damaged-")).collect();
    assert!(aside.len() == 1 && aside[0].path().join(&segment).exists(), "nothing is deleted");

    cluster.restart(2).expect("it starts");
    load.wait_for_ops(300);
    cluster.wait_for_service();
    until("the node logs its rebuild", || {
        let log = std::fs::read_to_string(&cluster.node(2).log).expect("a log");
        log.contains("rebuilding:") && log.contains("rebuilt shard 0")
    });
    let rejected = run(Command::new(QUARTET).arg("rebuild").arg(&data), b"");
    expect_exit(&rejected, 2);
    assert!(stderr(&rejected).contains("another node is using"), "{}", stderr(&rejected));
    // Now the rebuilt node and one other are the majority.
    load.wait_for_ops(300);
    cluster.kill(1);
    cluster.wait_for_service();
    load.wait_for_ops(300);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
    // After the rebuild, another start is like any other.
    cluster.restart(1).expect("it starts");
    cluster.wait_for_service();
    cluster.kill(2);
    cluster.restart(2).expect("it starts");
    cluster.wait_for_service();
    history.assert_durable(&client);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_missing_wal_is_not_treated_as_a_first_start() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    client.set("k", "v", &quartet_client::SetOptions::default()).expect("written");
    cluster.kill(3);
    let data = cluster.node(3).data.clone();
    for entry in std::fs::read_dir(&data).expect("a directory").flatten() {
        if entry.file_name().to_string_lossy().starts_with("log-") {
            std::fs::remove_file(entry.path()).expect("removed");
        }
    }
    let words = refuses_to_start(&mut cluster, 3);
    assert!(words.contains("the write-ahead log is missing") && words.contains("quartet rebuild"), "{words}");
    expect_exit(&run(Command::new(QUARTET).arg("rebuild").arg(&data), b""), 0);
    cluster.restart(3).expect("it starts");
    cluster.wait_for_service();
}

#[test]
#[ignore = "ci: starts processes"]
fn a_rolled_back_data_dir_is_rebuilt_automatically() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let load = Load::start(&client, "rollback");
    load.wait_for_ops(300);
    let data = cluster.node(3).data.clone();
    let snapshot = cluster.dir.path().join("snapshot");
    let copied = Command::new("cp").arg("-r").arg(&data).arg(&snapshot).status().expect("cp runs");
    assert!(copied.success());
    load.wait_for_ops(1_000);
    cluster.kill(3);
    std::fs::remove_dir_all(&data).expect("removed");
    std::fs::rename(&snapshot, &data).expect("restored");
    cluster.restart(3).expect("it starts");
    let end = Instant::now() + TIMEOUT;
    let log = cluster.node(3).log.clone();
    while !std::fs::read_to_string(&log).expect("a log").contains("rebuilt shard 0") {
        assert!(Instant::now() < end && cluster.exits().is_empty(), "the node is not rebuilt");
        std::thread::sleep(Duration::from_millis(50));
    }
    cluster.wait_for_service();
    // The rebuilt node and one other are the majority.
    cluster.kill(1);
    cluster.wait_for_service();
    load.wait_for_ops(300);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
}
