//! Clients on other machines, while a user needs no password.

use super::{Client, Node};
use resp::{Mode, Peer, Port};

fn connect_from(node: &mut Node, address: &str, mode: Mode) -> Client {
    node.connect_as(Peer::new(address.parse().unwrap(), Port { mode, ..Port::default() }))
}

#[track_caller]
fn assert_denied(node: &mut Node, client: &Client, command: &str) {
    let reply = node.call(client, command);
    assert!(reply.starts_with("-DENIED ") && reply.contains("--allow-open"), "{command}: {reply}");
}

#[test]
fn an_open_node_serves_only_loopback_on_every_port() {
    let mut node = Node::start();
    for mode in [Mode::Cluster, Mode::Standalone(7379), Mode::Sentinel(26379)] {
        for address in ["127.0.0.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            let local = connect_from(&mut node, address, mode);
            assert_eq!(node.call(&local, "PING"), "+PONG", "{address}");
        }
        for address in ["192.0.2.1:1", "[2001:db8::1]:1", "[::ffff:192.0.2.1]:1"] {
            let remote = connect_from(&mut node, address, mode);
            for command in ["PING", "HELLO 3", "AUTH default any", "HELLO 3 AUTH default any"] {
                assert_denied(&mut node, &remote, command);
            }
            if !matches!(mode, Mode::Sentinel(_)) {
                assert_eq!(node.call(&remote, "RESET"), "+RESET");
            }
            assert_denied(&mut node, &remote, "SENTINEL MASTERS");
        }
    }
}

#[test]
fn a_node_that_becomes_open_keeps_only_the_logins_with_a_password() {
    let mut node = Node::start();
    let local = node.connect();
    for rules in ["default >root", "ann on >sesame ~* +@all", "guest on nopass ~* +@all"] {
        assert_eq!(node.call(&local, &format!("ACL SETUSER {rules}")), "+OK");
    }
    let [waiting, operator, ann] = [(); 3].map(|()| connect_from(&mut node, "192.0.2.1:1", Mode::Cluster));
    assert!(node.call(&waiting, "GET k").starts_with("-NOAUTH"));
    assert_denied(&mut node, &waiting, "AUTH guest any");
    assert_eq!(node.call(&operator, "AUTH root; ACL SETUSER default nopass"), "+OK +OK");

    assert_denied(&mut node, &waiting, "FLUSHALL");
    assert_eq!(node.call(&ann, "AUTH ann sesame; SET k v"), "+OK +OK");
    assert_eq!(node.call(&operator, "GET k; RESET"), "$1 v +RESET");
    assert_denied(&mut node, &operator, "GET k");
    assert_eq!(node.call(&local, "AUTH guest any"), "+OK");
}
