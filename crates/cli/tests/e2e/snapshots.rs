//! Snapshots and limits with real processes. The log stays bounded. A node that was down too long
//! catches up from a snapshot, whichever node is killed meanwhile. A node at its memory limit
//! rejects only writes that add data.
//!
//! The transfer test uses 64 MiB and 200,000 overwrites, or with `QUARTET_SOAK=1` 1 GiB and ten
//! million.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, connect_tcp, shown, until};
use quartet_client::Reply;
use std::io::{Read, Write};
use std::path::Path;

const MIB: u64 = 1024 * 1024;
const VALUE_BYTES: usize = 1024;
/// Commands that are sent before their replies are read.
const PIPELINE: u64 = 256;

fn soak() -> bool {
    std::env::var_os("QUARTET_SOAK").is_some()
}

/// The value of write number `n`.
fn value(n: u64) -> Vec<u8> {
    let mut value = format!("{n:020}").into_bytes();
    value.resize(VALUE_BYTES, b'a' + (n % 26) as u8);
    value
}

/// The key of write number `n`.
fn key(n: u64, keys: u64) -> String {
    format!("key{:09}", n % keys)
}

/// Pipelines writes `from` to `to` through one node. Every reply must be OK.
fn overwrite(resp: &str, from: u64, to: u64, keys: u64) {
    let mut socket = connect_tcp(resp);
    let mut n = from;
    while n < to {
        let end = (n + PIPELINE).min(to);
        let mut commands = Vec::new();
        for write in n..end {
            let key = key(write, keys);
            let value = value(write);
            commands.extend(
                format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n", key.len(), value.len()).bytes(),
            );
            commands.extend(value);
            commands.extend(b"\r\n");
        }
        socket.write_all(&commands).expect("the node reads");
        let mut answers = vec![0; (end - n) as usize * b"+OK\r\n".len()];
        socket.read_exact(&mut answers).expect("a reply");
        assert!(
            answers.chunks(5).all(|answer| answer == b"+OK\r\n"),
            "{}",
            String::from_utf8_lossy(&answers)
        );
        n = end;
    }
}

/// The bytes of all files in a directory.
fn disk_bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).expect("a directory");
    // A file may be renamed or removed meanwhile.
    entries
        .flatten()
        .filter_map(|entry| entry.metadata().ok())
        .filter(|file| file.is_file())
        .map(|file| file.len())
        .sum()
}

/// Whether a snapshot is partly sent by this node, or partly received.
fn is_transferring(cluster: &TestCluster, id: u64, outgoing: bool) -> bool {
    let transfers = cluster.view(id).map(|view| view.transfers).unwrap_or_default();
    transfers.iter().any(|transfer| transfer.outgoing == outgoing && transfer.bytes > 0)
}

/// Waits until a node has applied all that another one has applied now.
fn catches_up(cluster: &mut TestCluster, id: u64, other: u64) {
    let goal: Vec<u64> = cluster
        .view(other)
        .expect("a status")
        .shards
        .iter()
        .map(|shard| shard.local.as_ref().map_or(0, |local| local.applied))
        .collect();
    cluster
        .wait_until(TIMEOUT * 2, |cluster| {
            let view = cluster.view(id).ok()?;
            let behind = view
                .shards
                .iter()
                .zip(&goal)
                .find(|(shard, goal)| shard.local.as_ref().is_none_or(|local| local.applied < **goal))?;
            Some(format!("shard {} of node {id} is behind", behind.0.shard))
        })
        .expect("it catches up");
}

#[test]
#[ignore = "soak: slow"]
fn a_node_past_the_logs_truncation_gets_the_state_though_receiver_and_sender_are_killed() {
    let (keys, overwrites) = if soak() { (1024 * 1024, 10_000_000) } else { (64 * 1024, 200_000) };
    let mut cluster = TestCluster::start(3);
    cluster.kill(3);
    cluster.wait_for_service();
    let resp = cluster.node(1).resp.clone();
    let data_bytes = keys * VALUE_BYTES as u64;
    let mut most_bytes = 0;
    let total = keys + overwrites;
    let step = (keys + overwrites) / 20;
    let mut n = 0;
    while n < total {
        overwrite(&resp, n, (n + step).min(total), keys);
        n = (n + step).min(total);
        most_bytes = most_bytes.max(disk_bytes(&cluster.node(1).data));
    }
    // Two generations of snapshots, the log since then, and segments that are kept ready.
    let bound = 4 * data_bytes + 384 * MIB;
    assert!(most_bytes <= bound, "{most_bytes} bytes on disk for {data_bytes} bytes of data");
    let view = cluster.view(1).expect("a status");
    let snapshots =
        view.shards.iter().filter(|shard| shard.local.as_ref().is_some_and(|local| local.snapshot > 0));
    assert!(snapshots.count() > 16, "most shards have been snapshotted");

    // The receiver is killed while it receives, and the sender while it sends. Writes continue.
    cluster.restart(3).expect("it starts");
    until("node 3 receives a snapshot", || is_transferring(&cluster, 3, false));
    cluster.kill(3);
    cluster.restart(3).expect("it starts again");
    until("node 2 sends a snapshot", || is_transferring(&cluster, 2, true));
    cluster.kill(2);
    cluster.restart(2).expect("it starts");
    cluster.wait_for_service();
    overwrite(&resp, total, total + 1_000, keys);
    catches_up(&mut cluster, 3, 1);
    catches_up(&mut cluster, 2, 1);

    // Node 3 got the right state: with only one other node, it returns the last value of every key.
    cluster.kill(2);
    cluster.wait_for_service();
    let mut socket = Socket::connect(&cluster.node(3).resp);
    for n in (total + 1_000 - keys..total + 1_000).step_by(101) {
        let key = key(n, keys);
        assert_eq!(socket.call(&format!("GET {key}")), Reply::bulk(value(n)), "{key}");
    }
    let log = std::fs::read_to_string(&cluster.node(3).log).unwrap_or_default();
    assert!(log.contains("installed a snapshot"), "node 3 caught up by snapshots");
}

#[test]
#[ignore = "ci: starts processes"]
fn the_memory_limit_rejects_only_writes_that_add_data() {
    let mut cluster = TestCluster::with_flags(3, &["--memory-limit", "8m", "--shards", "4"]);
    let mut socket = Socket::connect(&cluster.node(1).resp);
    let large = "x".repeat(64 * 1024);
    let mut replies = (0..1_000).map(|n| (n, socket.call_words(&["SET", &format!("k{n}"), &large])));
    let (stored, error) = replies.find(|(_, reply)| *reply != Reply::OK).expect("an error");
    assert!(stored > 50 && shown(&error).starts_with("OOM"), "{error:?} after {stored} values");
    // Another node may lead this key's shard, and apply the last of the values a moment later.
    until("another leader rejects writes", || socket.text("SET small x").starts_with("OOM"));
    assert_eq!(socket.call("STRLEN k0"), Reply::Int(65_536), "reads continue");
    // Leaders check their memory once a tick, so they took more than the limit. A few deletes may
    // not make enough room.
    for n in 0..40 {
        assert_eq!(socket.call(&format!("DEL k{n}")), Reply::Int(1), "deletes continue");
    }
    until("the freed memory is used", || socket.call("SET small x") == Reply::OK);
    cluster.wait_for_service();
}
