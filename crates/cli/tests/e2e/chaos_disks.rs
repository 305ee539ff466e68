//! Like `chaos`, with disk and client faults: power failure, a full disk, floods, and clients that
//! do not read, each combined with another fault.

use crate::chaos::{PROGRESS_OPS, on_hosts, responds, start};
use crate::support::disks::{LoopDisk, SmallDisk};
use crate::support::harness::TestCluster;
use crate::support::hosts::Hosts;
use crate::support::socket::{connect_tcp, until};
use quartet_client::SetOptions;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

#[test]
#[ignore = "soak: needs root and xfs_io"]
fn all_nodes_lose_power_while_one_is_paused() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let power = LoopDisk::make(dir.path());
    let data = power.mount.join("cluster");
    let mut cluster = TestCluster::start_with(3, |plan| plan.data = data);
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    for still in [2, 3] {
        cluster.pause(still);
        assert!(!responds(&cluster, still), "it is paused");
        load.wait_for_ops(PROGRESS_OPS);
        power.cut();
        cluster.kill_all(&[1, 2, 3]);
        assert!((1..=3).all(|id| !responds(&cluster, id)), "all are gone");
        assert!(power.off() && power.on(), "the file system comes back");
        for id in 1..=3 {
            cluster.restart(id).expect("it starts");
        }
        cluster.wait_for_service();
        load.wait_for_ops(PROGRESS_OPS);
    }
    load.finish_and_check();
    cluster.stop_all().expect("they stop");
    drop(cluster);
}

/// The state of a node's disk in its status.
fn disk_of(cluster: &TestCluster, id: u64) -> String {
    cluster.view(id).expect("a status").disk
}

fn disk_is(cluster: &TestCluster, id: u64, wanted: &str) {
    until(&format!("node {id}'s disk is {wanted}"), || disk_of(cluster, id) == wanted);
}

#[test]
#[ignore = "soak: needs root"]
fn one_disk_is_full_while_clients_do_not_read_and_another_node_is_killed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("cluster");
    let disk = SmallDisk::make(data.join("node-2"), 512);
    let mut cluster = TestCluster::start_with(3, |plan| plan.data = data);
    cluster.client().set("big", vec![b'x'; 1 << 20], &SetOptions::new()).expect("a write");
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    let ballast = disk.0.join("ballast");
    // The reserve is a quarter of this volume.
    let filled = Command::new("fallocate").args(["-l", "400m"]).arg(&ballast).status();
    assert!(filled.is_ok_and(|status| status.success()), "the ballast is there");
    disk_is(&cluster, 2, "low");
    let before = cluster.resident_bytes(3);
    // They ask for 100 MiB and do not read a byte of it.
    let takes_nothing: Vec<TcpStream> = (0..20)
        .map(|_| {
            let mut stream = connect_tcp(&cluster.node(3).resp);
            let get = b"WITH big linearizable DEADLINE 60000 DO GET big\r\n";
            stream.write_all(&get.repeat(5)).expect("it reads");
            stream
        })
        .collect();
    load.wait_for_ops(2 * PROGRESS_OPS);
    let grown = cluster.resident_bytes(3).saturating_sub(before) >> 20;
    assert!(grown < 200, "node 3 grew by {grown} MiB for readers that take nothing");
    cluster.kill(1);
    assert!(!responds(&cluster, 1), "the node is gone");
    cluster.restart(1).expect("it starts");
    load.wait_for_ops(PROGRESS_OPS);
    assert_eq!(disk_of(&cluster, 2), "low", "all the while");
    // Now they read, and each reply is complete.
    let whole = [&b"$1048576\r\n"[..], &vec![b'x'; 1 << 20], b"\r\n"].concat();
    for mut stream in takes_nothing {
        let mut answers = vec![0; 5 * whole.len()];
        stream.read_exact(&mut answers).expect("five answers");
        assert!(
            answers.chunks(whole.len()).all(|answer| answer == whole),
            "an error, or an incomplete reply"
        );
    }
    std::fs::remove_file(&ballast).expect("space returns");
    disk_is(&cluster, 2, "ok");
    cluster.wait_for_service();
    load.wait_for_ops(PROGRESS_OPS);
    load.finish_and_check();
    assert!(cluster.exits().is_empty(), "no node has exited");
    drop(cluster);
    drop(disk);
}

/// The maximum number of commands in flight on one connection.
const MAX_IN_FLIGHT: u64 = 10_000;

/// Clients that send far more commands than a node can run, and read the replies as they arrive.
struct Flood {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<u64>>,
}

impl Flood {
    fn start(address: &str, password: &str, connections: u64) -> Flood {
        let stop = Arc::<AtomicBool>::default();
        let flood = |connection: u64| {
            let stop = stop.clone();
            let address = address.to_owned();
            let password = password.to_owned();
            std::thread::spawn(move || {
                let mut stream = TcpStream::connect(address).expect("a connection");
                let mut reader = stream.try_clone().expect("a socket");
                let seen = Arc::<AtomicU64>::default();
                let told = seen.clone();
                let answers = std::thread::spawn(move || {
                    let mut chunk = vec![0; 64 * 1024];
                    while let Ok(count @ 1..) = reader.read(&mut chunk) {
                        let text = String::from_utf8_lossy(&chunk[..count]);
                        told.fetch_add(text.matches('\n').count() as u64, Ordering::Relaxed);
                    }
                });
                write!(stream, "AUTH {password}\r\nCONSISTENCY linearizable DEADLINE 200\r\n").expect("sent");
                let mut asked = 0u64;
                let mut most_ahead = 0;
                while !stop.load(Ordering::Relaxed) {
                    let batch: String =
                        (0..100).map(|n| format!("SET flood:{connection}:{n} v\r\n")).collect();
                    stream.write_all(batch.as_bytes()).expect("sent");
                    asked += 100;
                    most_ahead = most_ahead.max(asked.saturating_sub(seen.load(Ordering::Relaxed)));
                    while asked > seen.load(Ordering::Relaxed) + MAX_IN_FLIGHT {
                        std::thread::sleep(Duration::from_millis(1));
                    }
                }
                stream.shutdown(std::net::Shutdown::Write).expect("it says no more");
                answers.join().expect("a reader panicked");
                assert_eq!(seen.load(Ordering::Relaxed), asked + 2, "each command has one answer");
                most_ahead
            })
        };
        let threads = (0..connections).map(flood).collect();
        Flood { stop, threads }
    }

    /// Stops the flood. Returns the sum of each connection's peak number of commands in flight.
    fn stop(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.into_iter().map(|thread| thread.join().expect("a flooder panicked")).sum()
    }
}

#[test]
#[ignore = "soak: needs root and ip"]
fn one_node_is_flooded_while_a_link_is_cut_and_another_node_is_killed() {
    let hosts = Hosts::make(5);
    let mut cluster = on_hosts(&hosts);
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    let flood = Flood::start(&cluster.node(1).resp, "hurt", 24);
    load.wait_for_ops(PROGRESS_OPS);
    hosts.cut(2, 3);
    assert!(!hosts.reaches(2, &cluster.node(3).resp), "the link is cut");
    load.wait_for_ops(PROGRESS_OPS);
    cluster.kill(4);
    assert!(!responds(&cluster, 4), "the node is gone");
    load.wait_for_ops(PROGRESS_OPS);
    cluster.restart(4).expect("it starts");
    hosts.heal();
    let ahead = flood.stop();
    assert!(ahead >= 24 * 1_000, "clients were only {ahead} commands ahead: that was no flood");
    cluster.wait_for_service();
    load.wait_for_ops(PROGRESS_OPS);
    load.finish_and_check();
}
