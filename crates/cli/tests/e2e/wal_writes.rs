//! A real process makes each batch of its WAL durable, without blocking its event loop.

use crate::chaos::slow_syncs;
use crate::support::disks::LoopDisk;
use crate::support::harness::TestCluster;
use crate::support::socket::until;
use crate::support::web::metric;
use cli::dev::Host;

#[test]
#[ignore = "ci: starts processes"]
fn a_node_fsyncs_each_batch_where_seccomp_refuses_durable_writes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let counted = dir.path().join("syncs");
    let launcher = vec![
        "env".into(),
        format!("LD_PRELOAD={}", slow_syncs(dir.path()).display()).into(),
        format!("SLOW_SYNC_COUNT={}", counted.display()).into(),
    ];
    let host = Host { address: "127.0.0.1".to_owned(), launcher };
    let cluster = TestCluster::start_with(1, |plan| plan.hosts = vec![host]);
    let syncs = || std::fs::metadata(&counted).expect("the start has fsyncs").len();
    let before = syncs();
    let mut socket = cluster.socket(1);
    for value in 0..50 {
        socket.ok(&format!("SET key {value}"));
    }
    assert!(syncs() >= before + 50);
}

#[test]
#[ignore = "soak: needs root and xfs_io"]
fn a_frozen_file_system_does_not_block_the_event_loop() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let disk = LoopDisk::make(dir.path());
    // The node's log file stays outside, because writing a log line would block too.
    let data = dir.path().join("cluster");
    std::fs::create_dir(&data).expect("a directory");
    std::os::unix::fs::symlink(&disk.mount, data.join("node-1")).expect("a link");
    let cluster = TestCluster::start_with(1, |plan| plan.data = data);
    let mut writer = cluster.socket(1);
    writer.ok("SET key 1");
    let frozen = disk.freeze();
    writer.send("SET key 2");
    until("the disk is stalled", || {
        metric(&cluster.node(1).http, "quartet_disk_state{state=\"stalled\"}") == 1.0
    });
    assert_eq!(cluster.socket(1).text("PING"), "PONG");
    drop(frozen);
    until("the write is applied", || cluster.socket(1).text("GET key") == "2");
}
