//! A node keeps its resident memory near the size of its data. `benches/compare limit` measures it.

mod catch_up;
mod default_limit;
mod resident;

use crate::support::harness::{QUARTET, TestCluster, expect_exit, stdout};
use crate::support::socket::{Socket, until};
use crate::support::web::metric;
use quartet_client::Reply;
use std::process::{Command, Stdio};

const KEYS: usize = 1_200;

fn value(number: usize) -> String {
    format!("{number:04}").repeat(15_000)
}

fn allows_huge_pages(pid: u64) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the node runs");
    status.contains("THP_enabled:\t1")
}

/// A node with 72 MB of values.
fn filled() -> (TestCluster, Socket) {
    let cluster = TestCluster::start(1);
    let mut socket = Socket::connect(&cluster.node(1).resp);
    for number in 0..KEYS {
        socket.ok(&format!("SET key:{number} {}", value(number)));
    }
    (cluster, socket)
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_at_its_limit_serves_a_backup_from_files_and_compacts_after_deletions() {
    let (cluster, mut socket) = filled();
    socket.ok("CONFIG SET maxmemory 1mb");
    let Reply::Int(at) = socket.call("QUARTET BACKUP KEEP") else { panic!("a time") };
    let pid = socket.info("process_id");
    until("a large store has huge pages", || allows_huge_pages(pid));
    let files = || {
        let open = std::fs::read_dir(format!("/proc/{pid}/fd")).expect("the node runs").flatten();
        let paths = open.filter_map(|entry| std::fs::read_link(entry.path()).ok());
        paths.filter(|path| path.to_string_lossy().contains("/backup-")).count()
    };
    until("the state is in files", || files() >= 2);
    socket.ok(&format!("QUARTET BACKUP END {at}"));
    until("the files are gone", || files() == 0);

    // The command compares the digest of each file with that of its state.
    let mut backup = Command::new(QUARTET);
    backup.arg("backup").arg(cluster.dir.path().join("backups")).args(["--at", &cluster.node(1).resp]);
    let made = backup.stdout(Stdio::piped()).output().expect("it runs");
    expect_exit(&made, 0);
    let verified = Command::new(QUARTET).args(["backup", stdout(&made).trim_end(), "--verify"]).output();
    expect_exit(&verified.expect("it runs"), 0);

    let passes = || metric(&cluster.node(1).http, "quartet_memory_compactions_total");
    let before = passes();
    for number in (0..KEYS).filter(|number| number % 10 > 0) {
        _ = socket.call(&format!("DEL key:{number}"));
    }
    until("a compaction", || passes() > before);
    assert_eq!(socket.call("GET key:10"), Reply::bulk(value(10)));
    assert!(!allows_huge_pages(pid), "huge pages would take the memory again");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_small_store_has_no_huge_pages() {
    let cluster = TestCluster::start(1);
    let pid = cluster.socket(1).info("process_id");
    until("huge pages are paused", || !allows_huge_pages(pid));
}
