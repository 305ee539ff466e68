//! Commands that keep a worker thread busy for longer than an election timeout.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, until};
use crate::support::web;
use datatypes::limits::MAX_COMBINED_ELEMENTS;
use proto::limits::MAX_SCRIPT_BUDGET;
use proto::values::reply::Reply;
use resp::limits::MAX_REPLY_BYTES;
use std::time::{Duration, Instant};

/// The term of every shard, as node 1 has it.
fn terms(cluster: &TestCluster) -> Vec<u64> {
    let view = cluster.view(1).expect("a status");
    view.shards.iter().map(|shard| shard.local.as_ref().expect("a replica").term).collect()
}

/// The terms once no leadership is due to move.
fn settled_terms(cluster: &mut TestCluster) -> Vec<u64> {
    cluster.leads_evenly();
    // Busy notices protect only the leaderships that a node has announced, which it does every
    // 100 ms. No status shows that.
    std::thread::sleep(Duration::from_millis(500));
    terms(cluster)
}

/// Fills a list until sorting it takes longer than any election timeout here. Returns its length.
fn fill_until_slow(client: &mut Socket) -> u64 {
    const BATCH: u64 = 25_000;
    assert!(!client.call("CONSISTENCY linearizable DEADLINE 60000").is_error());
    let mut length = 0;
    loop {
        let wanted = (2 * length).clamp(BATCH, MAX_COMBINED_ELEMENTS as u64);
        while length < wanted {
            let element = |n: u64| format!("{:064x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            let elements = (length..length + BATCH).map(element);
            let words: Vec<String> =
                ["RPUSH", "{a}list"].map(String::from).into_iter().chain(elements).collect();
            client.send_words(&words);
            length += BATCH;
            assert_eq!(client.reply(), Reply::Int(length as i64));
        }
        let begun = Instant::now();
        assert!(!client.call("SORT_RO {a}list ALPHA LIMIT 0 1").is_error());
        if begun.elapsed() > Duration::from_millis(700) || length == MAX_COMBINED_ELEMENTS as u64 {
            client.call("RESET");
            return length;
        }
    }
}

fn a_slow_sort_causes_no_election(cores: &str) {
    let mut cluster = TestCluster::with_flags(3, &["--cores", cores]);
    let mut clients: Vec<Socket> = (1..=3).map(|node| Socket::connect(&cluster.node(node).resp)).collect();
    let length = Reply::Int(fill_until_slow(&mut clients[0]) as i64);
    let before = settled_terms(&mut cluster);
    // A read keeps the leader busy, and a write every replica.
    for client in &mut clients {
        let first = client.call("SORT_RO {a}list ALPHA LIMIT 0 1");
        assert_eq!(first, Reply::Array(vec![Reply::bulk("0".repeat(64))]));
    }
    assert_eq!(clients[1].call("SORT {a}list ALPHA STORE {a}sorted"), length);
    for client in &mut clients {
        until("the replica has applied the write", || client.call("LLEN@eventual {a}sorted") == length);
        assert_eq!(client.call("SET written 1"), Reply::OK);
    }
    assert_eq!(terms(&cluster), before);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_slow_command_causes_no_election_with_one_worker() {
    a_slow_sort_causes_no_election("1");
}

#[test]
#[ignore = "soak: keeps two CPUs busy"]
fn a_slow_command_causes_no_election_with_several_workers() {
    a_slow_sort_causes_no_election("3");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_large_message_reaches_many_subscribers_within_the_reply_limit() {
    const SUBSCRIBERS: usize = 200;
    let cluster = TestCluster::start(1);
    let subscribe = |_| {
        let mut subscriber = Socket::connect(&cluster.node(1).resp);
        assert!(!subscriber.call("SUBSCRIBE news").is_error());
        subscriber
    };
    let subscribers: Vec<Socket> = (0..SUBSCRIBERS).map(subscribe).collect();
    let mut publisher = Socket::connect(&cluster.node(1).resp);
    let message = vec![b'x'; 6 << 20];
    assert!(SUBSCRIBERS * message.len() > 4 * MAX_REPLY_BYTES);
    publisher.send_words(&[b"PUBLISH".as_slice(), b"news", &message]);
    assert_eq!(publisher.reply(), Reply::Int(SUBSCRIBERS as i64));
    let expected = Reply::Array(vec![Reply::bulk("message"), Reply::bulk("news"), Reply::bulk(message)]);
    for mut subscriber in subscribers {
        assert!(subscriber.reply() == expected);
    }
    #[cfg(target_os = "linux")]
    assert!(cluster.peak_resident_bytes(1) < MAX_REPLY_BYTES as u64);
}

const ENDLESS: &str = "xpcall(function() while true do end end, function() while true do end end)";

#[test]
#[ignore = "ci: starts processes"]
fn an_endless_script_returns_the_error_of_its_budget_and_causes_no_election() {
    let mut cluster = TestCluster::start(3);
    let mut clients: Vec<Socket> = (1..=2).map(|node| Socket::connect(&cluster.node(node).resp)).collect();
    let before = settled_terms(&mut cluster);
    // The second script waits at the leader behind the first, beyond the default deadline.
    for client in &mut clients {
        client.send_words(&["EVAL", ENDLESS, "1", "k"]);
    }
    for client in &mut clients {
        let reply = client.reply();
        std::assert_matches!(&reply, Reply::Error(text) if text.contains("exceeded its budget"), "{reply:?}");
    }
    assert_eq!(terms(&cluster), before);
}

#[test]
#[ignore = "soak: slow"]
fn a_stuck_worker_fails_the_health_check_and_its_script_stops_no_other_node() {
    let flags = ["--shards", "1", "--script-budget", &MAX_SCRIPT_BUDGET.to_string()].map(Into::into);
    let cluster = TestCluster::start_with(3, |plan| plan.flags.extend(flags));
    let follower = cluster.main_leader(1) % 3 + 1;
    let mut client = Socket::connect(&cluster.node(follower).resp);
    assert!(!client.call("CONSISTENCY linearizable DEADLINE 80000").is_error());
    client.send_words(&["EVAL", ENDLESS, "1", "k"]);
    let reply = client.reply();
    assert!(matches!(&reply, Reply::Error(text) if text.contains("not sent to the new leader")), "{reply:?}");
    assert_eq!(client.call("INCR k"), Reply::Int(1));
    let mut statuses = [1, 2, 3].map(|node| web::get(&cluster.node(node).http, "/healthz").status);
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 503]);
}
