//! Links between nodes: encryption with a cluster secret, rotation of the secret, and a private CA.

use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::until;
use crate::support::web;
use crate::support::workload::Load;
use crate::tls::certs;
use quartet_client::SetOptions;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// Forwards connections to `target`, and records their bytes. Returns its own address.
fn recording_proxy(target: String, recorded: &Arc<Mutex<Vec<u8>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let recorded = recorded.clone();
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&target) else { continue };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let mut from = from.try_clone().expect("a socket");
                let mut to = to.try_clone().expect("a socket");
                let recorded = recorded.clone();
                let mut piece = [0; 16 * 1024];
                std::thread::spawn(move || {
                    while let Ok(count @ 1..) = from.read(&mut piece) {
                        recorded.lock().expect("no panic").extend_from_slice(&piece[..count]);
                        let _closed = to.write_all(&piece[..count]);
                    }
                    let _closed = to.shutdown(Shutdown::Both);
                });
            }
        }
    });
    address
}

/// The path of a file with this text.
fn file(cluster: &ManualCluster, text: &str) -> String {
    let path = cluster.dir.path().join(format!("{text}.txt"));
    std::fs::write(&path, text).expect("a file");
    path.to_str().expect("UTF-8").to_owned()
}

fn hears_all(status: &Value) -> bool {
    let nodes = status["nodes"].as_array().expect("nodes");
    let hears_two =
        |node: &Value| node["state"] == "up" && node["hears"].as_array().is_some_and(|all| all.len() == 2);
    status["ready"] == true && has_voters(status, 3) && nodes.iter().all(hears_two)
}

fn spawn(cluster: &ManualCluster, node: u16, more: &[&str]) -> Process {
    let peers = [0, 1, 2].map(|node| cluster.address(node, 200)).join(",");
    cluster.spawn(node, &[&["--join", &peers, "--bootstrap-expect", "3", "--shards", "4"], more].concat())
}

#[test]
#[ignore = "ci: starts processes"]
fn a_value_is_readable_on_the_links_only_without_a_secret() {
    const VALUE: &str = "a value that must stay private";
    for has_secret in [false, true] {
        let cluster = ManualCluster::new();
        let recorded = Arc::default();
        let secret = ["--cluster-secret-file", &file(&cluster, "secret")];
        let proxies = [0, 1].map(|node| recording_proxy(cluster.address(node, 200), &recorded));
        let _nodes = [0, 1].map(|node| {
            let flags = [
                "--join",
                &proxies.join(","),
                "--bootstrap-expect",
                "2",
                "--shards",
                "1",
                "--advertise-peer",
                &proxies[usize::from(node)],
            ];
            cluster.spawn(node, &[&flags[..], if has_secret { &secret } else { &[] }].concat())
        });
        cluster.client(0..2).set("k", VALUE.repeat(1_000), &SetOptions::new()).expect("both nodes store it");
        let recorded = recorded.lock().expect("no panic");
        assert!(recorded.len() > VALUE.len() * 1_000, "the links do not use the proxies");
        assert_eq!(recorded.windows(VALUE.len()).any(|bytes| bytes == VALUE.as_bytes()), !has_secret);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_secret_is_rotated_and_a_ca_introduced_under_load() {
    let cluster = ManualCluster::new();
    let old = file(&cluster, "old");
    let new = file(&cluster, "new");
    let [own, other] = ["own", "other"].map(|name| {
        let dir = cluster.dir.path().join(name);
        certs(&dir, &["--host", "127.0.0.1"]);
        ["node.crt", "node.key", "ca.crt"].map(|name| dir.join(name).to_str().expect("UTF-8").to_owned())
    });
    let mut nodes = [0, 1, 2].map(|node| Some(spawn(&cluster, node, &["--cluster-secret-file", &old])));
    cluster.until(0, "service", hears_all);
    let client = cluster.client(0..3);
    let load = Load::start(&client, "rotation");
    let with_new = ["--cluster-secret-file", &new, "--peer-cert", &own[0], "--peer-key", &own[1]];
    for step in [["--old-cluster-secret-file", &old], ["--peer-ca", &own[2]]] {
        for node in 0..3 {
            nodes[usize::from(node)] = None;
            nodes[usize::from(node)] = Some(spawn(&cluster, node, &[&with_new[..], &step].concat()));
            cluster.until(node, "links to both other nodes", hears_all);
            load.wait_for_ops(50);
        }
    }
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);

    let member = cluster.address(0, 200);
    for (flags, why) in [
        (&["--cluster-secret-file", &old, "--peer-cert", &own[0], "--peer-key", &own[1]][..], "secret"),
        (&["--cluster-secret-file", &new], "--peer-ca"),
        (&["--cluster-secret-file", &new, "--peer-cert", &other[0], "--peer-key", &other[1]], "--peer-ca"),
    ] {
        let log = cluster.dir.path().join("outsider.log");
        let mut command = cluster.command(3, &[&["--join", &member], flags].concat());
        let _outsider = Process::spawn(command.stderr(std::fs::File::create(&log).expect("a file")));
        until("it is rejected", || std::fs::read_to_string(&log).is_ok_and(|text| text.contains(why)));
    }
    cluster.until(0, "only the three members", hears_all);
}

#[test]
#[ignore = "soak: waits 20 s for leaders"]
fn a_node_with_a_wrong_secret_is_not_ready_but_one_without_peers_is() {
    let cluster = ManualCluster::new();
    let right = file(&cluster, "right");
    let wrong = file(&cluster, "wrong");
    let mut nodes = [0, 1, 2].map(|node| Some(spawn(&cluster, node, &["--cluster-secret-file", &right])));
    for node in 0..3 {
        cluster.until(node, "service", hears_all);
    }
    nodes[2] = None;
    nodes[2] = Some(spawn(&cluster, 2, &["--cluster-secret-file", &wrong]));
    cluster.until(2, "a wait for leaders", |status| status["catching_up"] != 0);
    cluster.until(2, "the end of that wait", |status| status["catching_up"] == 0);
    let readiness = || web::get(&cluster.address(2, 100), "/readyz?scope=node").status;
    assert_eq!(readiness(), 503);
    nodes[0] = None;
    nodes[1] = None;
    until("it is ready", || readiness() == 200);
    drop(nodes);
}
