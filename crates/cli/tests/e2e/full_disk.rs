//! A full disk with real processes. Writes that add data fail early with `DISKFULL`, reads and
//! deletes continue, and writes resume automatically when space is freed.
//!
//! The cluster is on a small file system, which the test fills. This needs root.

use crate::support::disks::{LoopDisk, SmallDisk};
use crate::support::harness::TestCluster;
use quartet_client::SetOptions;
use std::process::Command;

/// Waits for that.
fn disk_is(cluster: &TestCluster, word: &str) {
    for id in 1..=3 {
        cluster.until(id, word, |view| view.disk == word);
    }
}

#[test]
#[ignore = "soak: needs root"]
fn a_full_disk_rejects_writes_until_space_is_freed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let disk = SmallDisk::make(dir.path().join("disk"), 512);
    let data = disk.0.join("cluster");
    let mut cluster = TestCluster::start_with(3, |plan| plan.data = data);
    let client = cluster.client();
    let options = SetOptions::default();
    assert!(client.set("kept", "value", &options).expect("there is space"));
    // The test takes all but a few MiB.
    let ballast = disk.0.join("ballast");
    let filled = Command::new("fallocate").args(["-l", "440m"]).arg(&ballast).status();
    assert!(filled.is_ok_and(|filled| filled.success()), "the ballast is there");
    disk_is(&cluster, "low");
    // Deletes continue until half of the WAL segment is used and there is no room for the next.
    // Long key names get there quickly.
    let mut number = 0;
    while !(1..=3).all(|id| cluster.view(id).is_ok_and(|view| view.disk == "out")) {
        assert!(number < 5_000, "{number} deletions have not filled the log");
        for _ in 0..100 {
            number += 1;
            let name = format!("{number:060000}");
            if client.del(&name).is_err() {
                break;
            }
        }
    }
    let error = client.del("kept").expect_err("nothing can be written");
    assert!(error.to_string().contains("DISKFULL"), "{error}");
    assert_eq!(client.get("kept").expect("reads continue").expect("it is there").as_ref(), b"value");
    std::fs::File::options()
        .write(true)
        .open(&ballast)
        .and_then(|file| file.set_len(300 << 20))
        .expect("less");
    disk_is(&cluster, "low");
    let error = client.set("grows", "value", &options).expect_err("there is no space");
    assert!(error.to_string().contains("DISKFULL"), "{error}");
    let rejected = cluster.quartet(&["put", "grows", "value"]);
    assert_eq!(rejected.status.code(), Some(3), "{rejected:?}");
    assert_eq!(client.get("kept").expect("reads continue").expect("it is there").as_ref(), b"value");
    assert!(client.del("kept").expect("deletions continue"));
    std::fs::remove_file(&ballast).expect("space returns");
    disk_is(&cluster, "ok");
    assert!(client.set("grows", "value", &options).expect("there is space"));
    assert!(cluster.exits().is_empty(), "no node has exited");
    drop(cluster);
}

#[test]
#[ignore = "soak: needs root"]
fn a_volume_of_256_mib_takes_writes_of_several_times_its_size() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let disk = SmallDisk::make(dir.path().join("disk"), 256);
    let cluster = TestCluster::start_with(1, |plan| plan.data = disk.0.join("cluster"));
    let client = cluster.client();
    let value = vec![b'x'; 100_000];
    for number in 0..8_000 {
        client.set(format!("key:{}", number % 300), &value, &SetOptions::default()).expect("there is space");
    }
}

#[test]
#[ignore = "soak: needs root"]
fn nodes_start_and_serve_reads_on_a_completely_full_file_system() {
    for mkfs in ["mkfs.ext4", "mkfs.xfs"] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let disk = LoopDisk::formatted(dir.path(), mkfs);
        let mut cluster = TestCluster::start_with(3, |plan| {
            plan.data = disk.mount.join("cluster");
            plan.flags.extend(["--shards", "4"].map(Into::into));
        });
        let options = SetOptions::default();
        // The second value uses more than half of the first WAL segment.
        for (value_bytes, state) in [(10, "low"), (2_200_000, "out")] {
            let value = "x".repeat(value_bytes);
            assert!(cluster.client().set("kept", &value, &options).expect("there is space"));
            assert!(cluster.quartet(&["wait", "--settled"]).status.success());
            cluster.kill_all(&[1, 2, 3]);
            for id in 1..=3 {
                for spare in ["log-0-spare.seg", "log-0-spare.tmp"] {
                    let _absent = std::fs::remove_file(cluster.node(id).data.join(spare));
                }
            }
            let ballast = disk.fill();
            for id in 1..=3 {
                cluster.restart(id).expect("the process starts");
            }
            cluster.wait_for_service();
            disk_is(&cluster, state);
            let found = cluster.client().get("kept").expect("reads are served").expect("it is there");
            assert!(found == value.as_bytes());
            std::fs::remove_dir_all(ballast).expect("space returns");
            disk_is(&cluster, "ok");
        }
        assert!(cluster.client().set("grows", "value", &options).expect("there is space"));
    }
}
