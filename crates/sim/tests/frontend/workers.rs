//! Statistics of a node with two workers. The second has the shard of `b`.

use super::*;
use proto::values::reply::Reply;

fn two_workers() -> Node {
    let mut node = Node(World::scripted(Params { max_cores: 2, ..Params::scripted(1, 2) }, |_| {}));
    node.0.start_cluster().unwrap();
    node.pass(200);
    node
}

#[test]
fn a_slow_worker_is_represented_by_its_periodic_figures() {
    let mut node = two_workers();
    let slow = node.connect();
    let client = node.connect();
    node.call(&client, "SET b 1");
    node.pass(1_100);
    node.call(&slow, "SET slow:3s:{b} 1");
    node.call(&client, "SET a 1");
    assert!(node.call(&client, "INFO keyspace").contains("db0:keys=2,"));
    assert!(node.call(&client, "MULTI; INFO keyspace; EXEC").contains("db0:keys=2,"));
    assert_eq!([node.call(&client, "CLIENT LIST"), slow.replies()], ["", ""]);
    node.pass(3_000);
    assert_eq!(client.replies().matches(" addr=").count(), 2);
    assert!(node.call(&client, "INFO keyspace").contains("db0:keys=3,"));
}

#[test]
fn statistics_include_the_earlier_commands_of_a_pipeline_and_of_a_transaction() {
    let mut node = two_workers();
    let client = node.connect();
    for (commands, expected) in [
        ("INFO; PING; INFO commandstats", "cmdstat_ping:calls=1,"),
        ("MULTI; CLIENT TRACKING on; INFO clients; EXEC", "tracking_clients:1 "),
        ("MULTI; CONFIG RESETSTAT; INFO stats; EXEC", "total_commands_processed:0 "),
        ("MULTI; INFO clients; EXEC", "connected_clients:1 "),
        ("INFO clients", "connected_clients:1 "),
        ("QUARTET WHERE b; SET b 1", r#""present":false"#),
        ("MULTI; QUARTET WHERE b; EXEC", r#""present":true"#),
    ] {
        let replies = node.call(&client, commands);
        assert!(replies.contains(expected), "{commands}: {replies}");
    }
}

#[test]
fn relayed_commands_that_wait_for_a_slow_worker_are_limited() {
    let mut node = two_workers();
    let slow = node.connect();
    node.call(&slow, "SET slow:1s:{b} 1");
    let argv = ["QUARTET", "WHERE", "b"].map(bytes::Bytes::from);
    let rejected = node.0.with_frontend(0, |frontend, core, now| {
        for number in 0..=resp::limits::MAX_ADMIN_MESSAGES as u64 {
            let from = resp::Relayer::Admin(core.node(), number);
            let row = proto::commands::resolve(&argv).unwrap();
            frontend.begin_relayed(from, row, &argv, core, now);
        }
        frontend.outbox().relayed_replies()
    });
    std::assert_matches!(&rejected[..], [(_, Reply::Error(text))] if text.starts_with("TRYAGAIN"));
}
