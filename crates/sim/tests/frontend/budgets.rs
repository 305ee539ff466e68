//! The budgets for requests and replies of one node, which has the smallest ones.

use super::*;
use resp::limits::{MIN_REPLY_BUDGET_BYTES, MIN_REQUEST_BUDGET_BYTES};

const MIB: usize = 1024 * 1024;
/// A short large value.
const LARGE: usize = 9 * MIB;

fn small_node() -> Node {
    small_cluster(1)
}

fn small_cluster(nodes: usize) -> Node {
    let limit = |config: &mut worker::config::Config| config.memory_limit_bytes = Some(512 * MIB as u64);
    let mut node = Node(World::scripted(Params::scripted(nodes, 4), limit));
    node.0.start_cluster().unwrap();
    node.pass(if nodes == 1 { 200 } else { 5_000 });
    node
}

/// Sends the first `sent_bytes` of a SET with a value of this length.
fn begin_set(node: &mut Node, client: &Client, bytes: usize, sent_bytes: usize) {
    let header = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${bytes}\r\n");
    node.signal(client, |wire| wire.sent.extend(header.as_bytes()));
    send_more(node, client, sent_bytes);
}

fn send_more(node: &mut Node, client: &Client, bytes: usize) {
    node.signal(client, |wire| wire.sent.extend(&vec![b'x'; bytes]));
}

fn set(node: &mut Node, client: &Client, bytes: usize) {
    begin_set(node, client, bytes, bytes);
    node.send(client, "");
}

/// Clients whose unfinished commands have all of the budget, and its overdraft.
fn fill_budget(node: &mut Node) -> Vec<Client> {
    let holders: Vec<_> = (0..=MIN_REQUEST_BUDGET_BYTES / MIB).map(|_| node.connect()).collect();
    for holder in &holders {
        begin_set(node, holder, MIB - 100, MIB / 2);
    }
    node.pass(100);
    holders
}

fn stalled_reader(node: &mut Node, commands: &str) -> Client {
    let client = node.connect();
    node.signal(&client, |wire| wire.write_room = Some(0));
    node.send(&client, commands);
    client
}

/// Lets a stalled reader read, and returns all that it gets.
fn resume(node: &mut Node, reader: &Client) -> Vec<u8> {
    node.signal(reader, |wire| wire.write_room = None);
    node.pass(500);
    std::mem::take(&mut locked(&reader.wire).received)
}

#[test]
fn slow_uploads_delay_only_each_other() {
    let mut node = small_node();
    let slow = [(); 4].map(|()| node.connect());
    for client in &slow {
        begin_set(&mut node, client, 24 * MIB, 0);
    }
    let fast = node.connect();
    for second in 0..24 {
        for client in &slow {
            send_more(&mut node, client, MIB);
        }
        if second % 8 == 3 {
            set(&mut node, &fast, 10 * MIB);
        }
        node.pass(1_000);
        assert_eq!(fast.replies(), if second % 8 == 3 { "+OK" } else { "" });
    }
    for client in &slow {
        node.send(client, "");
    }
    node.pass(5_000);
    assert_eq!(slow.each_ref().map(Client::replies), ["+OK"; 4]);
    node.assert_nothing_is_held();
}

#[test]
fn a_stalled_upload_gets_an_error_only_when_another_request_waits() {
    let mut node = small_node();
    let holders = fill_budget(&mut node);
    let [waiter, small] = [(); 2].map(|()| node.connect());
    node.pass(20_000);
    assert!(holders.iter().all(|holder| holder.replies().is_empty()));
    set(&mut node, &waiter, MIB / 2);
    node.send(&waiter, "STRLEN k");
    assert_eq!([node.call(&small, "INCR n"), waiter.replies()], [":1", ""]);
    node.pass(2_000);
    assert_eq!(waiter.replies(), format!("+OK :{}", MIB / 2));
    assert!(holders.iter().any(|holder| holder.replies().starts_with("-TRYAGAIN this command arrived")));
}

#[test]
fn a_short_write_does_not_wait_behind_huge_ones_that_stall_before_their_end() {
    let mut node = small_node();
    for _ in 0..12 {
        let huge = node.connect();
        begin_set(&mut node, &huge, 20 * MIB, 20 * MIB - 100);
    }
    node.pass(300);
    let short = node.connect();
    set(&mut node, &short, 3 * MIB);
    node.pass(300);
    assert_eq!(short.replies(), "+OK");
}

#[test]
fn an_evicted_transaction_applies_nothing() {
    let mut node = small_node();
    let [slow, fast] = [(); 2].map(|()| node.connect());
    node.send(&slow, "MULTI; INCR n");
    begin_set(&mut node, &slow, 60 * MIB, 40 * MIB);
    node.pass(3_000);
    set(&mut node, &fast, 40 * MIB);
    node.pass(5_000);
    send_more(&mut node, &slow, 20 * MIB);
    node.send(&slow, "; EXEC");
    assert_eq!(node.call(&fast, "EXISTS n"), "+OK :0");
    assert!(slow.replies().starts_with("+OK +QUEUED -TRYAGAIN"));
}

#[test]
fn an_announced_length_takes_no_memory() {
    let mut node = small_node();
    for _ in 0..100 {
        let announcing = node.connect();
        begin_set(&mut node, &announcing, LARGE, 100);
    }
    node.pass(100);
    assert!(node.0.with_frontend(0, |frontend, _, _| frontend.held_bytes()) < MIB);
}

#[test]
fn a_pipeline_reads_two_large_values_and_writes_one_before_its_client_reads() {
    let mut node = small_node();
    let writer = node.connect();
    set(&mut node, &writer, 40 * MIB);
    node.pass(3_000);
    let client = stalled_reader(&mut node, "GET k; GET k");
    set(&mut node, &client, 20 * MIB);
    node.pass(15_000);
    assert_eq!(node.call(&writer, "STRLEN k"), format!("+OK :{}", 20 * MIB));
    let received = resume(&mut node, &client);
    assert!(received.len() > 80 * MIB && received.ends_with(b"x\r\n+OK\r\n"));
}

#[test]
fn readers_of_one_value_share_it_whatever_its_size() {
    for bytes in [MIB, LARGE] {
        let mut node = small_node();
        let writer = node.connect();
        set(&mut node, &writer, bytes);
        node.pass(3_000);
        let commands =
            ["GET k; PING", "MGET k; PING"].into_iter().cycle().take(3 * MIN_REPLY_BUDGET_BYTES / bytes);
        let readers: Vec<_> = commands.map(|commands| stalled_reader(&mut node, commands)).collect();
        node.pass(8_000);
        assert!(node.0.with_frontend(0, |frontend, _, _| frontend.held_bytes()) < bytes + MIB);
        assert!(!readers.iter().any(Client::is_dropped));
        assert!(resume(&mut node, &readers[readers.len() - 1]).ends_with(b"x\r\n+PONG\r\n"));
    }
}

#[test]
fn a_read_waits_for_room_until_its_own_deadline_or_the_eviction_of_a_stalled_reader() {
    let mut node = small_node();
    let client = node.connect();
    let readers = fill_replies(&mut node);
    node.pass(20_000);
    assert!(!readers.iter().any(Client::is_dropped), "no request has waited");
    assert_eq!(node.call(&client, "GETRANGE k 0 2"), "$3 xxx");
    assert!(
        node.call(&client, "WITH k linearizable DEADLINE 20 DO GET k")
            .starts_with("-TRYAGAIN the memory for replies")
    );
    assert!(
        node.call(&client, "WITH k linearizable DEADLINE 80 DO GETDEL k")
            .starts_with("-TRYAGAIN the memory for replies")
    );
    node.send(&client, "GETDEL k; EXISTS k");
    node.pass(2_500);
    assert!(client.replies().ends_with("xxx :0"));
    assert!(readers.iter().any(Client::is_dropped) && !readers.iter().all(Client::is_dropped));
}

#[test]
fn a_slow_pipeline_is_held_back_and_leaves_room_for_others() {
    let mut node = small_node();
    let client = node.connect();
    set(&mut node, &client, MIB);
    node.pass(500);
    let commands: Vec<_> = (0..300).map(|number| format!("GETRANGE k {number} -1")).collect();
    let slow = stalled_reader(&mut node, &commands.join("; "));
    for _ in 0..15 {
        node.signal(&slow, |wire| wire.write_room = Some(MIB));
        node.pass(900);
        assert!(node.call(&client, "GET k").len() > MIB);
        assert!(
            node.0.with_frontend(0, |frontend, _, _| frontend.held_bytes()) < MIN_REPLY_BUDGET_BYTES * 2 / 3
        );
    }
    assert!(resume(&mut node, &slow).len() > 299 * MIB);
}

/// Stalled readers that hold the whole budget for replies. `k` has a large value.
fn fill_replies(node: &mut Node) -> Vec<Client> {
    let writer = node.connect();
    set(node, &writer, LARGE);
    node.pass(3_000);
    let readers = (0..=MIN_REPLY_BUDGET_BYTES / LARGE)
        .map(|number| stalled_reader(node, &format!("GETRANGE k {number} -1")))
        .collect();
    node.pass(3_000);
    readers
}

#[test]
fn a_read_of_several_shards_and_a_pipeline_of_weak_writes_wait_for_room() {
    const BYTES: usize = 40_000;
    // The node leads the shards of the first two keys, and not those of the others.
    for commands in ["MGET a b", "MGET c d", "GETEX@eventual a PERSIST; GETEX@eventual a PERSIST"] {
        let mut node = small_cluster(3);
        let client = node.connect();
        let value = "v".repeat(BYTES);
        for key in ["a", "b", "c", "d"] {
            assert_eq!(node.call(&client, &format!("SET {key} {value}")), "+OK");
        }
        let _readers = fill_replies(&mut node);
        // The commands arrive well before the next sweep, which evicts a reader.
        node.pass(300);
        // Leaders serve bundles under their leases, which an earlier read renews.
        assert_eq!(node.call(&client, "EXISTS a b c d"), ":4");
        assert_eq!(node.call(&client, commands).len(), 0, "{commands}");
        node.pass(4_000);
        assert_eq!(client.replies().matches(&value).count(), 2, "{commands}");
    }
}

#[test]
fn a_blocking_command_ends_when_the_input_behind_it_is_evicted() {
    let mut node = small_node();
    let [blocked, waiter] = [(); 2].map(|()| node.connect());
    node.send(&blocked, "BLPOP queue 0");
    set(&mut node, &blocked, 4 * MIB);
    node.pass(100);
    let _holders = fill_budget(&mut node);
    node.pass(3_000);
    set(&mut node, &waiter, MIB / 2);
    node.pass(8_000);
    let replies = blocked.replies();
    assert!(replies.starts_with("-UNBLOCKED") && replies.ends_with("+OK"), "{replies}");
}
