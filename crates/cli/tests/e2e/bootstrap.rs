//! `quartet start` without `dev`: bootstrap, restarts, signals and startup errors.

use crate::chaos::slow_syncs;
use crate::support::TIMEOUT;
use crate::support::harness::{TestCluster, expect_exit, run, stderr};
use crate::support::manual::ManualCluster;
use crate::support::ports::Ports;
use crate::support::process::{Process, client, start};
use crate::support::socket::{Socket, until};
use crate::support::web::get;
use cli::dev::Plan;
use quartet_client::blocking::{Client, Connection};
use quartet_client::{Options, SetOptions};
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[test]
#[ignore = "ci: starts processes"]
fn three_nodes_bootstrap_from_one_address_and_restart_without_it() {
    let cluster = ManualCluster::new();
    let bootstrap = ["--join", &cluster.address(0, 200), "--bootstrap-expect", "3", "--shards", "4"];
    let nodes = [0, 1, 2].map(|node| cluster.spawn(node, &bootstrap));
    let client = |node| cluster.client(node..=node).with_deadline(TIMEOUT);
    client(0).set("k", "v", &SetOptions::new()).expect("a write");
    drop(nodes);

    let _nodes = [0, 1, 2].map(|node| cluster.spawn(node, &[]));
    for node in 0..3 {
        assert_eq!(client(node).get("k").expect("a read").as_deref(), Some(&b"v"[..]));
    }
    cluster.until(0, "four shards", |status| status["shards"].as_array().map(Vec::len) == Some(4));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_new_cluster_serves_every_command_from_its_first_reply_although_an_initial_member_died() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let join = format!("127.0.0.1:{}", ports.base + 200);
    let bootstrap = ["--join", &join, "--bootstrap-expect", "3", "--shards", "4"];
    let data = |index: u16| dir.path().join(index.to_string());
    let spawn = |index| Process::spawn(&mut start(&data(index), ports.base + index, &bootstrap));
    let mut nodes: Vec<Process> = (0..3).map(spawn).collect();
    let end = Instant::now() + TIMEOUT;
    while !(0..3).all(|index| data(index).join("identity").exists()) {
        assert!(Instant::now() < end, "bootstrap has not completed");
        std::thread::sleep(Duration::from_millis(1));
    }
    drop(nodes.pop());

    let mut socket = Socket::resp3(&format!("127.0.0.1:{}", ports.base));
    let lines = "CONSISTENCY linearizable DEADLINE 20000;XADD s * f v;MULTI;INCR a;INCR b;EXEC;EVAL return(1) 0;\
        BLPOP q 0.01;PUBLISH c m;HSETEX h FIELDS 1 f v;SELECT 1;ACL SETUSER ann on";
    for line in lines.split(';') {
        let reply = socket.call(line);
        assert!(!reply.is_error(), "{line}: {reply:?}");
    }
    // The version of the dead node is known from bootstrap.
    let quartet_client::Reply::Bulk(status) = socket.call("QUARTET STATUS") else {
        panic!("the status is text")
    };
    let status: serde_json::Value = serde_json::from_slice(&status).expect("the status is JSON");
    assert_eq!(status["protocol"], proto::peer::versions::Versions::OURS.newest);
}

#[test]
#[ignore = "ci: starts processes"]
fn two_of_three_initial_members_do_not_bootstrap() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let join = format!("127.0.0.1:{},127.0.0.1:{}", ports.base + 200, ports.base + 201);
    let bootstrap = ["--join", &join, "--bootstrap-expect", "3"];
    let _nodes: Vec<Process> = (0..2)
        .map(|index| {
            let mut command = start(&dir.path().join(index.to_string()), ports.base + index, &bootstrap);
            Process::spawn(&mut command)
        })
        .collect();
    let options = Options { deadline: Duration::from_secs(3), ..Options::default() };
    let client = Client::new(&[format!("127.0.0.1:{}", ports.base)], options).expect("a client");
    client.set("k", "v", &SetOptions::new()).expect_err("there is no cluster yet");
    // A client that sends before it reads gets the reason too, and no broken connection.
    let mut early = TcpStream::connect(("127.0.0.1", ports.base)).expect("it listens");
    early.write_all(&b"PING\r\n".repeat(10_000)).expect("sent");
    let mut answer = String::new();
    early.read_to_string(&mut answer).expect("a clean end");
    assert!(answer.starts_with("-LOADING ") && answer.ends_with("\r\n"), "{answer}");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_used_port_a_locked_data_dir_and_bad_options_fail_with_an_error() {
    let cluster = TestCluster::start(1);
    let free = Ports::take();
    let node = cluster.node(1);
    let rejected = |command: &mut Command| {
        let output = run(command, b"");
        expect_exit(&output, 2);
        stderr(&output)
    };
    let port: u16 = node.resp.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("a port");
    let elsewhere = cluster.dir.path().join("elsewhere");
    assert!(rejected(&mut start(&elsewhere, port, &[])).contains(&port.to_string()), "the port is named");
    assert!(
        rejected(&mut start(&node.data, free.base, &[])).contains("another node is using"),
        "the directory is in use"
    );
    let damaged = cluster.dir.path().join("file");
    std::fs::write(&damaged, "not a directory").expect("a file");
    assert!(rejected(&mut start(&damaged, free.base, &[])).contains("--data"));
    assert!(rejected(&mut start(&elsewhere, free.base, &["--advertise", "0.0.0.0"])).contains("--advertise"));
    assert!(rejected(&mut start(&elsewhere, free.base, &["--advertise", "h:1"])).contains("without a port"));
}

/// A closing terminal sends SIGHUP, and log rotation tools send the others. The log may have lost
/// its reader.
#[test]
#[ignore = "ci: starts processes"]
fn a_node_survives_ignored_signals_and_a_closed_log_pipe() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let data = dir.path().join("data");
    let mut command = start(&data, ports.base, &[]);
    let mut node = Process::spawn(command.stderr(Stdio::piped()));
    let client = client(ports.base);
    client.set("k", "v", &SetOptions::new()).expect("a write");
    node.signal(Signal::HUP);
    let mut log = node.log();
    assert!(log.any(|line| line.contains("ignoring SIGHUP")));
    drop(log);
    for signal in [Signal::USR1, Signal::USR2, Signal::HUP] {
        node.signal(signal);
        client.incr("n", 1).expect("it serves");
    }
    node.signal(Signal::TERM);
    assert_eq!(node.exit_code(), Some(0));
}

#[test]
#[ignore = "ci: starts processes"]
fn signals_stop_a_node_whose_disk_hangs_without_losing_acknowledged_writes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let library = slow_syncs(dir.path());
    let ports = Ports::take();
    let data = dir.path().join("data");
    let hangs = dir.path().join("hangs");
    let spawn = || {
        let mut command = start(&data, ports.base, &[]);
        command.env("LD_PRELOAD", &library).env("SLOW_SYNC_WHILE", &hangs).stderr(Stdio::piped());
        Process::spawn(&mut command)
    };
    let mut node = spawn();
    let client = client(ports.base);
    client.set("kept", "v", &SetOptions::new()).expect("a write");
    // The first writes to a file take a different path to the disk than later ones.
    for _ in 0..200 {
        client.set("other", "v", &SetOptions::new()).expect("a write");
    }
    std::fs::write(&hangs, "").expect("a file");
    let mut stream = TcpStream::connect(("127.0.0.1", ports.base)).expect("it listens");
    stream.write_all(b"SET unanswered v\r\n").expect("it reads");
    // The node has read that write once it replies to another client.
    let at = format!("127.0.0.1:{}", ports.base);
    let ping = Connection::open(&at, None, TIMEOUT).and_then(|mut other| other.call(&[b"PING"], TIMEOUT));
    ping.expect("a reply");

    let mut log = node.log();
    node.signal(Signal::TERM);
    assert!(log.any(|line| line.contains("waiting for the disk to finish writing the log")));
    node.signal(Signal::TERM);
    assert!(log.any(|line| line.contains("stopping immediately: the disk has not finished writing the log")));
    assert_eq!(node.exit_code(), Some(0));
    let answer = BufReader::new(stream).lines().next().and_then(Result::ok);
    assert_ne!(answer.as_deref(), Some("+OK"), "it is not durable");

    // A node that hangs during startup exits at the first signal. It serves HTTP as soon as it
    // handles signals.
    let mut node = spawn();
    let http = format!("127.0.0.1:{}", ports.base + 100);
    until("it listens", || TcpStream::connect(&http).is_ok());
    assert_eq!(get(&http, "/healthz").status, 200);
    node.signal(Signal::TERM);
    assert_eq!(node.exit_code(), Some(0));

    std::fs::remove_file(&hangs).expect("the disk goes on");
    let _node = spawn();
    assert_eq!(client.get("kept").expect("a read").as_deref(), Some(&b"v"[..]));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_stale_clone_of_a_data_dir_is_rejected() {
    let mut cluster = TestCluster::start(3);
    cluster.stop(3).expect("it stops");
    let node = cluster.node(3).clone();
    let copy = cluster.dir.path().join("copy");
    let copied = Command::new("cp").arg("-r").arg(&node.data).arg(&copy).status().expect("cp runs");
    assert!(copied.success());
    for _ in 0..2 {
        cluster.restart(3).expect("it starts");
        cluster.wait_for_service();
        cluster.stop(3).expect("it stops");
    }
    let port: u16 = node.resp.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("a port");
    let output = run(start(&copy, port, &[]).stderr(Stdio::piped()), b"");
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("old copy"), "{}", stderr(&output));
    // The cluster still accepts the current data directory.
    cluster.restart(3).expect("it starts");
    cluster.wait_for_service();
}

#[test]
#[ignore = "ci: starts processes"]
fn nodes_that_share_a_secret_form_a_cluster_and_one_without_it_is_not_let_in() {
    let secret =
        |plan: &mut Plan| plan.environment.push(("QUARTET_CLUSTER_SECRET".to_owned(), "hush".to_owned()));
    let mut cluster = TestCluster::start_with(3, secret);
    cluster.client().set("k", "v", &SetOptions::new()).expect("a write");
    cluster.stop(3).expect("it stops");
    let node = cluster.node(3).clone();
    let port: u16 = node.resp.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("a port");
    until("node 1 notices the stop", || {
        cluster.view(1).is_ok_and(|view| view.nodes.iter().any(|node| node.id == 3 && node.state != "up"))
    });
    let _stranger = Process::spawn(start(&node.data, port, &[]).env("QUARTET_CLUSTER_SECRET", "wrong"));
    // The node's connections are not accepted, so the others still see node 3 as down.
    let end = Instant::now() + Duration::from_secs(3);
    while Instant::now() < end {
        let view = cluster.view(1).expect("a status");
        let third = view.nodes.iter().find(|node| node.id == 3).expect("a member");
        assert_ne!(third.state, "up");
        std::thread::sleep(Duration::from_millis(100));
    }
}
