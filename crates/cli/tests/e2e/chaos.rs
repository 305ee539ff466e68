//! Real faults on real processes, two at a time, under a load at all four levels. The history must
//! pass every checker.
//!
//! Each test verifies that its fault is active: a link does not connect, a process does not
//! respond, a clock shows another time. It also shows that operations succeed before and after the
//! fault, and during it where a majority is connected.
//!
//! The hosts are network namespaces, which need root and `ip`.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run};
use crate::support::hosts::Hosts;
use crate::support::mixed::Mixed;
use crate::support::web::get;
use checker::Record;
use cli::dev::Host;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use std::io::Read;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// This many operations show that the load runs.
pub(crate) const PROGRESS_OPS: u64 = 200;

/// Starts the load at all nodes.
pub(crate) fn start(cluster: &TestCluster) -> Mixed {
    Mixed::start(&cluster.addresses(), cluster.plan().password.as_deref())
}

/// A cluster whose nodes have hosts of their own. Beyond loopback both secrets are required.
pub(crate) fn on_hosts(hosts: &Hosts) -> TestCluster {
    TestCluster::start_with(hosts.plan().len(), |plan| {
        plan.hosts = hosts.plan();
        plan.environment.push(("QUARTET_CLUSTER_SECRET".to_owned(), "hurt together".to_owned()));
        plan.environment.push(("QUARTET_REQUIREPASS".to_owned(), "hurt".to_owned()));
        plan.password = Some("hurt".to_owned());
    })
}

/// Whether a node replies to a ping in time.
pub(crate) fn responds(cluster: &TestCluster, id: u64) -> bool {
    let limit = Duration::from_millis(300);
    let address = &cluster.node(id).resp;
    Connection::open(address, cluster.plan().password.as_deref(), limit)
        .and_then(|mut connection| connection.call(&[b"PING"], limit))
        .is_ok()
}

#[test]
#[ignore = "soak: needs root and ip"]
fn a_link_is_cut_while_a_node_is_killed_and_both_recover() {
    let hosts = Hosts::make(5);
    let mut cluster = on_hosts(&hosts);
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    for (victim, cut) in [(1, (2, 3)), (4, (5, 1)), (2, (3, 4))] {
        hosts.cut(cut.0, cut.1);
        cluster.kill(victim);
        assert!(!hosts.reaches(cut.0, &cluster.node(cut.1).resp), "the link is cut");
        assert!(!responds(&cluster, victim), "the node is gone");
        load.wait_for_ops(PROGRESS_OPS);
        cluster.restart(victim).expect("it starts");
        load.wait_for_ops(PROGRESS_OPS);
        hosts.heal();
        cluster.wait_for_service();
        load.wait_for_ops(PROGRESS_OPS);
    }
    load.finish_and_check();
}

#[test]
#[ignore = "soak: needs root and ip"]
fn the_history_of_partitions_with_stable_reads_passes_the_check_command() {
    for nodes in [3, 5] {
        let hosts = Hosts::make(nodes);
        let mut cluster = on_hosts(&hosts);
        let mut settings = Command::new(QUARTET);
        settings.args(["settings", "--stable-reads", "on", "--at", &cluster.node(1).resp]);
        expect_exit(&run(settings.env("QUARTET_REQUIREPASS", "hurt"), b""), 0);
        let load = start(&cluster);
        let mut partitions = Vec::new();
        for lone in 1..=3 {
            load.wait_for_ops(4 * PROGRESS_OPS);
            for other in cluster.ids().into_iter().filter(|id| *id != lone) {
                hosts.cut(lone, other);
            }
            let began_ns = load.started.elapsed().as_nanos() as u64;
            load.wait_for_ops(8 * PROGRESS_OPS);
            partitions.push((lone.to_string(), began_ns..load.started.elapsed().as_nanos() as u64));
            hosts.heal();
            cluster.wait_for_service();
        }
        let records = load.finish_and_check();
        let is_from_isolated_node = |record: &&Record| {
            let is_there = |node| record.node.as_ref() == Some(node);
            partitions.iter().any(|(node, times)| is_there(node) && times.contains(&record.invoke_ns))
        };
        let mut isolated = records.iter().filter(is_from_isolated_node);
        // One of five nodes lacks shards, so it may serve none of these requests.
        assert!(nodes > 3 || isolated.any(|record| record.level.as_deref() == Some("causal")));
        let lines: String = records.iter().map(|record| record.to_line() + "\n").collect();
        expect_exit(&run(Command::new(QUARTET).args(["check", "-"]), lines.as_bytes()), 0);
    }
}

#[test]
#[ignore = "soak: needs root and ip"]
fn a_node_is_paused_while_another_is_isolated_in_one_direction() {
    let hosts = Hosts::make(5);
    let mut cluster = on_hosts(&hosts);
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    for (paused, mute) in [(1, 2), (3, 4)] {
        for other in (1..=5).filter(|other| *other != mute) {
            hosts.cut_one_way(mute, other);
        }
        cluster.pause(paused);
        assert!(!responds(&cluster, paused), "it is paused");
        assert!(!hosts.reaches(mute, &cluster.node(paused % 5 + 2).resp), "nothing that it sends arrives");
        load.wait_for_ops(PROGRESS_OPS);
        std::thread::sleep(Duration::from_secs(2)); // longer than any election, so the paused node's leases are old
        cluster.resume(paused);
        hosts.heal();
        cluster.wait_for_service();
        load.wait_for_ops(PROGRESS_OPS);
    }
    load.finish_and_check();
}

#[test]
#[ignore = "soak: needs root and ip"]
fn peer_connections_are_reset_each_second_while_a_node_restarts_gracefully() {
    let hosts = Hosts::make(3);
    let mut cluster = on_hosts(&hosts);
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    let mut resets = 0;
    for round in 0..6 {
        resets += (1..=3).map(|host| hosts.reset_connections(host)).sum::<usize>();
        if round == 2 {
            cluster.stop(2).expect("it stops");
            cluster.restart(2).expect("it starts");
        }
        load.wait_for_ops(50);
        std::thread::sleep(Duration::from_secs(1));
    }
    assert!(resets > 0, "this test needs a kernel on which `ss -K` resets connections");
    cluster.wait_for_service();
    load.wait_for_ops(PROGRESS_OPS);
    load.finish_and_check();
}

#[test]
#[ignore = "soak: needs root and ip"]
fn all_nodes_reconnect_soon_after_a_partition_of_a_minute() {
    let hosts = Hosts::make(3);
    let mut cluster = on_hosts(&hosts);
    let password = cluster.plan().password.clone();
    let load = Mixed::start_with(&cluster.addresses(), password.as_deref(), Duration::from_millis(150));
    load.wait_for_ops(PROGRESS_OPS);
    hosts.cut(1, 2);
    hosts.cut(1, 3);
    assert!(!hosts.reaches(2, &cluster.node(1).resp), "it is cut off");
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(60) {
        load.wait_for_ops(10);
        std::thread::sleep(Duration::from_millis(500));
    }
    hosts.heal();
    // TCP alone would be silent for another minute.
    let healed = Instant::now();
    cluster.wait_for_service();
    cluster
        .wait_until(TIMEOUT, |cluster| {
            let view = cluster.view(1).ok()?;
            let silent = view.nodes.iter().find(|node| node.state != "up");
            silent.map(|node| format!("node 1 sees node {} as {}", node.id, node.state))
        })
        .expect("all nodes are reachable");
    assert!(healed.elapsed() < Duration::from_secs(30), "only after {:?}", healed.elapsed());
    load.wait_for_ops(PROGRESS_OPS);
    load.finish_and_check();
}

/// The library that gives programs another time, where Debian installs it.
fn libfaketime() -> Option<PathBuf> {
    let dirs = std::fs::read_dir("/usr/lib").ok()?;
    dirs.flatten().map(|dir| dir.path().join("faketime/libfaketime.so.1")).find(|path| path.exists())
}

/// Sets the wall clock of one node to this many seconds from the true time.
fn set_clock(file: &Path, seconds: i64) {
    let fresh = file.with_extension("new");
    std::fs::write(&fresh, format!("{seconds:+}s\n")).expect("a writable directory");
    std::fs::rename(fresh, file).expect("a writable directory");
}

#[test]
#[ignore = "soak: needs libfaketime"]
fn wall_clocks_jump_back_and_forth_while_a_node_is_killed() {
    let library = libfaketime().expect("this test needs the Debian package libfaketime");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let clock = |id: u64| dir.path().join(format!("clock-{id}"));
    for id in 1..=3 {
        set_clock(&clock(id), 0);
    }
    let host = |id: u64| Host {
        address: "127.0.0.1".to_owned(),
        launcher: vec![
            "env".into(),
            format!("LD_PRELOAD={}", library.display()).into(),
            format!("FAKETIME_TIMESTAMP_FILE={}", clock(id).display()).into(),
            "FAKETIME_NO_CACHE=1".into(),
            // Rust programs hang without this, because the monotonic clock must stay true.
            "DONT_FAKE_MONOTONIC=1".into(),
        ],
    };
    let mut cluster = TestCluster::start_with(3, |plan| plan.hosts = (1..=3).map(host).collect());
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    let send_commands = |cluster: &TestCluster, id: u64, command: &str| {
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        Connection::open(&cluster.node(id).resp, None, TIMEOUT)
            .and_then(|mut connection| connection.call(&words, TIMEOUT))
            .expect("a reply")
    };
    for key in 0..64 {
        assert!(!send_commands(&cluster, 1, &format!("SET session{key} here EX 1800")).is_error());
    }
    for (id, seconds, victim) in [(1, -40, 2), (2, 7_200, 3), (3, -2, 1)] {
        set_clock(&clock(id), seconds);
        let shown = wall_clock_of(&cluster, id);
        let truth =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970").as_secs();
        let off = shown as i64 - truth as i64;
        assert!((off - seconds).abs() <= 2, "node {id}'s clock is off by {off} s and not {seconds}");
        cluster.kill(victim);
        cluster.restart(victim).expect("it starts");
        // The node whose clock is hours ahead stamps no log entry with that time, so session keys
        // survive and locks expire on time.
        send_commands(&cluster, id, "SET lock me PX 300");
        let alive = (0..64)
            .filter(|key| send_commands(&cluster, id, &format!("EXISTS session{key}")) == Reply::Int(1));
        assert_eq!(alive.count(), 64, "while node {id}'s clock is off by {seconds} s");
        std::thread::sleep(Duration::from_millis(400));
        assert_eq!(send_commands(&cluster, victim, "EXISTS lock"), Reply::Int(0));
        set_clock(&clock(id), 0);
        cluster.wait_for_service();
        load.wait_for_ops(PROGRESS_OPS);
    }
    load.finish_and_check();
}

/// The wall clock of a node, in seconds since 1970, from the `Date` header of an HTTP response.
fn wall_clock_of(cluster: &TestCluster, id: u64) -> u64 {
    let answer = get(&cluster.node(id).http, "/healthz");
    let date = answer.header("date").expect("a Date header");
    let seconds = Command::new("date").args(["-u", "+%s", "-d", date]).output().expect("date runs");
    String::from_utf8_lossy(&seconds.stdout).trim().parse().expect("seconds")
}

/// Builds a preload library that makes each fsync of a process slow, or hang.
pub(crate) fn slow_syncs(dir: &Path) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/slow_sync.c");
    let library = dir.join("slow_sync.so");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-o"])
        .args([&library, &source])
        .arg("-ldl")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    assert!(built.is_ok_and(|status| status.success()), "this test needs a C compiler (cc)");
    library
}

#[test]
#[ignore = "soak: slow"]
fn one_disk_is_slow_while_half_open_connections_pile_up_at_another_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let library = slow_syncs(dir.path());
    let counted = dir.path().join("slowed");
    let host = |id: u64| Host {
        address: "127.0.0.1".to_owned(),
        launcher: match id {
            2 => vec![
                "env".into(),
                format!("LD_PRELOAD={}", library.display()).into(),
                "SLOW_SYNC_MS=150".into(),
                format!("SLOW_SYNC_COUNT={}", counted.display()).into(),
            ],
            _ => vec!["env".into()],
        },
    };
    let mut cluster = TestCluster::start_with(3, |plan| plan.hosts = (1..=3).map(host).collect());
    let load = start(&cluster);
    load.wait_for_ops(PROGRESS_OPS);
    // Clients that connect and send nothing, or half of a command.
    let half_open: Vec<TcpStream> = (0..300)
        .map(|n| {
            let mut stream = TcpStream::connect(&cluster.node(3).resp).expect("it accepts");
            if n % 2 == 0 {
                std::io::Write::write_all(&mut stream, b"*3\r\n$3\r\nSET\r\n$1").expect("it reads");
            }
            stream
        })
        .collect();
    load.wait_for_ops(2 * PROGRESS_OPS);
    cluster.kill(1);
    cluster.restart(1).expect("it starts");
    load.wait_for_ops(PROGRESS_OPS);
    drop(half_open);
    cluster.wait_for_service();
    let mut slowed = String::new();
    std::fs::File::open(&counted).and_then(|mut file| file.read_to_string(&mut slowed)).expect("it counted");
    assert!(slowed.len() > 5, "too few fsyncs were slowed: {}", slowed.len());
    load.wait_for_ops(PROGRESS_OPS);
    load.finish_and_check();
}
