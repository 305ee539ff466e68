//! The memory for large values in requests and replies.

use super::*;
use resp::limits::{MAX_LARGE_REQUEST_BYTES, MAX_NODE_REPLY_BYTES};

const MIB: usize = 1024 * 1024;
/// A short large value.
const LARGE: usize = 9 * MIB;

/// Sends the first `sent_bytes` of a SET with a value of this length.
fn begin_set(node: &mut Node, client: &Client, bytes: usize, sent_bytes: usize) {
    let header = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${bytes}\r\n");
    node.signal(client, |wire| wire.sent.extend(header.as_bytes()));
    send_more(node, client, sent_bytes);
}

fn send_more(node: &mut Node, client: &Client, bytes: usize) {
    node.signal(client, |wire| wire.sent.extend(&vec![b'x'; bytes]));
}

fn set(node: &mut Node, client: &Client) {
    begin_set(node, client, LARGE, LARGE);
    node.send(client, "");
}

/// Two clients whose unfinished commands leave so much of the budget.
fn fill_budget(node: &mut Node, free_bytes: usize) -> [Client; 2] {
    let holders = [node.connect(), node.connect()];
    for holder in &holders {
        begin_set(node, holder, (MAX_LARGE_REQUEST_BYTES - free_bytes) / 2, MIB);
    }
    node.pass(100);
    holders
}

fn is_waiting(client: &Client) -> bool {
    !client.is_dropped() && locked(&client.wire).sent.len() > LARGE - MIB
}

#[test]
fn a_large_request_waits_for_memory_and_only_a_holder_that_stalls_is_closed() {
    let mut node = Node::start();
    let [steady, stalling] = fill_budget(&mut node, LARGE - MIB);
    let waiter = node.connect();
    let small = node.connect();
    node.call(&small, "CONFIG SET timeout 15");
    set(&mut node, &waiter);
    node.send(&waiter, "STRLEN k");
    for round in 1..=4 {
        node.pass(5_000);
        assert_eq!(node.call(&small, "INCR n"), format!(":{round}"));
        assert!(is_waiting(&waiter));
        for holder in [&steady, &stalling] {
            send_more(&mut node, holder, MIB);
        }
    }
    node.pass(6_000);
    send_more(&mut node, &steady, MIB);
    node.pass(7_000);
    assert!(stalling.is_dropped() && !steady.is_dropped());
    assert_eq!(waiter.replies(), format!("+OK :{LARGE}"));
    node.signal(&steady, |wire| wire.is_half_closed = true);
    node.pass(100);
    node.assert_nothing_is_held();
}

#[test]
fn a_transaction_keeps_its_memory_until_exec_and_a_pipeline_queues_again() {
    let mut node = Node::start();
    let _holders = fill_budget(&mut node, LARGE + MIB);
    let first = node.connect();
    let second = node.connect();
    node.send(&first, "MULTI");
    set(&mut node, &first);
    node.pass(500);
    set(&mut node, &second);
    node.send(&second, "INCR n");
    set(&mut node, &first);
    node.pass(500);
    assert_eq!(first.replies(), "+OK +QUEUED +QUEUED");
    assert!(is_waiting(&second));
    node.send(&first, "EXEC");
    set(&mut node, &first);
    node.send(&first, "INCR n");
    node.pass(5_000);
    assert_eq!([first.replies(), second.replies()], ["*2 +OK +OK +OK :2", "+OK :1"]);
}

#[test]
fn neither_an_announced_length_nor_a_value_behind_a_waiting_command_takes_memory() {
    let mut node = Node::start();
    let _holders = fill_budget(&mut node, LARGE + MIB);
    let [announcing, waiting, writer] = [(); 3].map(|()| node.connect());
    begin_set(&mut node, &announcing, LARGE, 100);
    node.send(&waiting, "SET a 1; WAIT 5 0");
    set(&mut node, &waiting);
    node.pass(500);
    set(&mut node, &writer);
    node.pass(3_000);
    assert_eq!(writer.replies(), "+OK");
}

#[test]
fn readers_of_one_value_share_it_and_only_different_unread_values_close_clients() {
    let mut node = Node::start();
    let writer = node.connect();
    set(&mut node, &writer);
    node.pass(3_000);
    let mut request = |command: &dyn Fn(usize) -> String| {
        let begin = |number| {
            let client = node.connect();
            node.signal(&client, |wire| wire.write_error = Some(io::ErrorKind::WouldBlock));
            node.send(&client, &command(number));
            client
        };
        let readers: Vec<Client> = (0..MAX_NODE_REPLY_BYTES / LARGE + 2).map(begin).collect();
        node.pass(1_000);
        assert!(!readers.iter().any(Client::is_dropped));
        node.pass(7_000);
        let dropped = readers.iter().filter(|reader| reader.is_dropped()).count();
        for reader in readers.iter().filter(|reader| !reader.is_dropped()) {
            node.signal(reader, |wire| wire.write_error = None);
            node.pass(50);
            let received = std::mem::take(&mut locked(&reader.wire).received);
            assert!(received.len() > LARGE - MIB && received.ends_with(b"x\r\n+PONG\r\n"));
        }
        node.assert_nothing_is_held();
        dropped
    };
    assert_eq!(request(&|number| ["GET k; PING", "MGET k; PING"][number % 2].to_owned()), 0);
    assert_eq!(request(&|number| format!("GETRANGE k {number} -1; PING")), 2);
}
