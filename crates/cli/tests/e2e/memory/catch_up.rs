//! A full cache of one shard that needs a snapshot stays within the memory that it is given.

use crate::support::harness::TestCluster;
use quartet_client::Reply;

const MIB: u64 = 1024 * 1024;
const LIMIT_MIB: u64 = 400;
const VALUE_BYTES: usize = 20_000;

/// Writes new keys, more than fit.
fn fill(cluster: &TestCluster, prefix: &str) {
    let mut socket = cluster.socket(1);
    let value = "v".repeat(VALUE_BYTES);
    for pipeline in 0..LIMIT_MIB * MIB * 11 / 10 / VALUE_BYTES as u64 / 50 {
        for key in 0..50 {
            socket.send(&format!("SET {prefix}:{pipeline}:{key} {value}"));
        }
        for _ in 0..50 {
            assert_eq!(socket.reply(), Reply::OK);
        }
    }
}

#[test]
#[ignore = "soak: writes 900 MB to three nodes"]
fn a_full_cache_catches_up_without_a_second_copy() {
    let limit = format!("{LIMIT_MIB}mb");
    let flags = ["--shards", "1", "--memory-limit", &limit];
    let mut cluster = TestCluster::with_flags(3, &flags);
    cluster.socket(1).ok("CONFIG SET maxmemory-policy allkeys-lru");
    fill(&cluster, "old");
    let returning = if cluster.leader_of("key") == 3 { 2 } else { 3 };
    cluster.kill(returning);
    fill(&cluster, "new");
    cluster.restart(returning).expect("it starts");
    cluster.until(returning, "it has caught up", |status| status.ready && status.catching_up == 0);
    assert!(cluster.socket(returning).info("used_memory") > LIMIT_MIB * MIB * 8 / 10);
    let peak_mib = cluster.peak_resident_bytes(returning) / MIB;
    assert!(peak_mib < LIMIT_MIB * 5 / 4 + 128, "the peak was {peak_mib} MiB");
}
