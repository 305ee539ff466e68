//! Strings that edits have grown beyond the size of a command.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stdout};
use crate::support::manual::ManualCluster;
use crate::support::socket::Socket;
use quartet_client::Reply;
use std::process::Command;

const LAST_BIT: u32 = u32::MAX;

/// `dense` has many records in a snapshot, and is sent between shards in several chunks.
fn check(socket: &mut Socket) {
    for (line, expected) in [
        ("STRLEN moved", 1 << 29),
        ("BITCOUNT moved", 3),
        ("BITPOS moved 1 1000", i64::from(LAST_BIT) - 2),
        ("STRLEN both", 1 << 29),
        ("BITCOUNT both", 8 * 3_000_000 + 3 - 1),
    ] {
        assert_eq!(socket.call(line), Reply::Int(expected), "{line}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_bitmap_of_512_mib_passes_through_shards_exports_and_backups() {
    let cluster = TestCluster::start_with(3, |plan| plan.has_optional_ports = true).upgraded();
    let mut socket = Socket::connect(cluster.node(1).standalone.as_deref().expect("the port is free"));
    assert_eq!(socket.call(&format!("SETBIT bits {LAST_BIT} 1")), Reply::Int(0));
    assert_eq!(socket.call(&format!("SETBIT@causal bits {} 1", LAST_BIT - 2)), Reply::Int(0));
    assert_eq!(socket.call(r#"EVAL "return redis.call('SETBIT', KEYS[1], 9, 1)" 1 bits"#), Reply::Int(0));
    assert!(socket.info("used_memory_dataset") < 1 << 20, "zeros take memory");
    for (line, limit) in
        [("GET bits", "67108864"), ("GETDEL bits", "67108864"), ("DUMP bits", "the limit of DUMP")]
    {
        let error = socket.error(line);
        assert!(error.contains(limit), "{line}: {error}");
    }
    assert!(socket.error("MGET a bits b").contains("67108864"));
    assert!(socket.error("APPEND bits x").contains("exceeds maximum allowed size"));
    for line in
        ["BITOP NOT other bits", r#"EVAL "return redis.call('BITOP', 'NOT', KEYS[1], KEYS[1])" 1 bits"#]
    {
        assert!(socket.error(line).contains("134217728"), "{line}");
    }
    for node in 1..=3 {
        let peak_bytes = Socket::connect(&cluster.node(node).resp).info("used_memory_rss_peak");
        assert!(peak_bytes < 1 << 29, "node {node} has built a rejected value");
    }
    socket.call("SETBIT empty 23999999 0");
    socket.call("BITOP NOT dense empty");
    socket.call("SETBIT dense 0 1");
    socket.ok("RENAME bits moved");
    socket.call("BITOP OR both moved dense");
    check(&mut socket);

    let exported = cluster.quartet(&["export"]);
    expect_exit(&exported, 0);
    assert!(exported.stdout.len() < 30 << 20, "the export has {} bytes", exported.stdout.len());
    socket.ok("FLUSHALL");
    expect_exit(&cluster.quartet_with_input(&["import"], &exported.stdout), 0);
    check(&mut socket);

    let restored = ManualCluster::new();
    let made = cluster.quartet(&["backup", restored.data(9).to_str().expect("a UTF-8 path")]);
    expect_exit(&made, 0);
    let mut restore = Command::new(QUARTET);
    expect_exit(
        &run(restore.args(["restore", stdout(&made).trim_end(), "--data"]).arg(restored.data(0)), b""),
        0,
    );
    let _node = restored.spawn(0, &[]);
    restored.until(0, "readiness", |status| status["ready"] == true);
    check(&mut Socket::connect(&restored.address(0, 0)));
}
