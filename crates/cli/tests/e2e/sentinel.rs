//! Every node answers as a Redis Sentinel. `tests/clients` has the failover of real clients.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, eventually, until};
use crate::support::split;
use proto::values::reply::Reply;

fn start() -> TestCluster {
    TestCluster::start_with(3, |plan| {
        plan.has_optional_ports = true;
        plan.flags.extend(["--shards", "2", "--sentinel-name", "jobs,cache"].map(Into::into));
    })
}

fn standalone(cluster: &TestCluster, id: u64) -> &str {
    cluster.node(id).standalone.as_deref().expect("the port is free")
}

/// The node whose standalone port this sentinel names.
fn master(cluster: &TestCluster, sentinel: u64) -> Option<u64> {
    let reply = Socket::connect(&cluster.node(sentinel).resp).call("SENTINEL GET-MASTER-ADDR-BY-NAME jobs");
    let address = |id: &u64| {
        Reply::Array(standalone(cluster, *id).split(':').map(|part| Reply::bulk(part.to_owned())).collect())
    };
    cluster.ids().into_iter().find(|id| address(id) == reply)
}

fn agreed_master(cluster: &TestCluster) -> u64 {
    let is_agreed = |found: &u64| [2, 3].iter().all(|id| master(cluster, *id) == Some(*found));
    eventually(|| master(cluster, 1).filter(is_agreed).ok_or("the nodes do not name one master"))
}

/// Waits until the subscriber is told to leave this node.
fn expect_switch(subscriber: &mut Socket, from: &str) {
    let wanted = format!("jobs {} ", from.replace(':', " "));
    while !format!("{:?}", subscriber.reply()).contains(&wanted) {}
}

#[test]
#[ignore = "ci: starts processes"]
fn the_nodes_agree_on_a_master_and_announce_its_successor() {
    let mut cluster = start();
    let first = agreed_master(&cluster);
    let other = first % 3 + 1;
    let [mut sentinel, mut subscriber] = [(); 2].map(|()| Socket::connect(standalone(&cluster, other)));
    let mut text = |line: &str| format!("{:?}", sentinel.call(line));
    assert!(
        ["jobs", "cache", "num-other-sentinels"].iter().all(|part| text("SENTINEL MASTERS").contains(part))
    );
    assert_eq!(text("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"), "NilArray");
    assert!(text("SENTINEL MASTER mymaster").contains("No such master"));
    assert_eq!(text("SENTINEL SENTINELS jobs").matches("\"sentinel\"").count(), 2);
    assert_eq!(text("SENTINEL REPLICAS jobs").matches("\"slave\"").count(), 2);
    subscriber.call("SUBSCRIBE +switch-master");

    cluster.kill(first);
    expect_switch(&mut subscriber, standalone(&cluster, first));
    until("a live node is named", || master(&cluster, other).is_some_and(|second| second != first));
    until("the dead node is marked", || text("SENTINEL REPLICAS jobs").contains("slave,s_down"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_master_that_is_cut_off_sends_its_clients_away() {
    let mut cluster = start();
    let first = agreed_master(&cluster);
    let mut subscriber = Socket::connect(standalone(&cluster, first));
    subscriber.call("SUBSCRIBE +switch-master");
    split::isolate(&mut cluster, first);
    expect_switch(&mut subscriber, standalone(&cluster, first));
    until("it names no master", || master(&cluster, first).is_none());
    let mut sentinel = Socket::connect(standalone(&cluster, first));
    assert!(format!("{:?}", sentinel.call("SENTINEL MASTERS")).contains("master,s_down,o_down"));
    assert!(sentinel.error("SENTINEL CKQUORUM jobs").starts_with("NOQUORUM"));
    split::heal(&mut cluster);
    agreed_master(&cluster);
}

/// Connects, and sends these commands.
fn client(address: &str, lines: &[&str]) -> Socket {
    let mut socket = Socket::connect(address);
    for line in lines {
        assert!(!socket.call(line).is_error(), "{line}");
    }
    socket
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_without_the_majority_closes_only_plain_connections() {
    let mut cluster = start();
    let first = agreed_master(&cluster);
    let address = standalone(&cluster, first).to_owned();
    let other = first % 3 + 1;
    let mut plain =
        [&["PING"][..], &["SET k v"], &["SUBSCRIBE news"], &["GET k"]].map(|it| client(&address, it));
    plain[3].send("BLPOP jobs 0");
    let named = [&["GET@linearizable k"][..], &["CONSISTENCY causal", "RESET"], &["SESSION TOKEN"]];
    let mut kept: Vec<Socket> = named.iter().map(|lines| client(&address, lines)).collect();
    kept.push(client(&cluster.node(first).resp, &["GET k"]));
    kept.push(client(standalone(&cluster, other), &["GET k"]));
    split::isolate(&mut cluster, first);
    assert_eq!(plain.each_mut().map(Socket::try_reply), [None, None, None, None]);
    kept.push(client(&address, &["PING", "SELECT 0", "GET@eventual k"]));
    let mut late = client(&address, &["SUBSCRIBE news"]);
    assert_eq!(late.try_reply(), None, "a new connection that stays plain is closed too");
    for socket in &mut kept {
        assert_eq!(socket.call("ECHO open"), Reply::bulk("open"));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn without_a_standalone_port_the_master_closes_those_of_its_main_port() {
    let mut cluster = TestCluster::start_with(3, |plan| {
        plan.has_optional_ports = false;
        plan.flags.extend(["--shards", "2", "--cores", "2"].map(Into::into));
    });
    let reply = Socket::connect(&cluster.node(1).resp).call("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
    let is_named =
        |id: &u64| format!("{reply:?}").contains(cluster.node(*id).resp.rsplit(':').next().unwrap());
    let first = cluster.ids().into_iter().find(is_named).expect("a master");
    let of_each_worker = [(); 2].map(|()| client(&cluster.node(first).resp, &["SET k v"]));
    split::isolate(&mut cluster, first);
    assert_eq!(of_each_worker.map(|mut plain| plain.try_reply()), [None, None]);
}
