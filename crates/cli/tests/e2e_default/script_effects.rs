//! What a script does decides its path and its effects, and not what it declares or contains.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, until};
use proto::values::reply::Reply;

const SOMETIMES_LEAVES: &str =
    "EVAL \"if ARGV[1] == '1' then redis.call('INCR', 'b') end return redis.call('INCR', KEYS[1])\" 1 a";

fn cluster() -> TestCluster {
    TestCluster::start_with(3, |plan| {
        plan.has_optional_ports = true;
        plan.flags.extend(["--shards", "4", "--cores", "2"].map(Into::into));
    })
}

fn connect(address: &str) -> Socket {
    let mut client = Socket::connect(address);
    client.ok("CONSISTENCY linearizable DEADLINE 30000");
    client
}

fn pipeline(client: &mut Socket, lines: &[&str]) -> Vec<Reply> {
    client.send(&lines.join("\n"));
    lines.iter().map(|_| client.reply()).collect()
}

#[test]
fn a_script_that_leaves_its_shard_keeps_its_place_and_is_applied_once() {
    let cluster = cluster();
    let mut client = connect(&cluster.node(1).resp);
    let [stays, leaves] = [0, 1].map(|flag| format!("{SOMETIMES_LEAVES} {flag}"));
    assert_eq!(client.call(&stays), Reply::Int(1));
    assert_eq!(pipeline(&mut client, &[&stays, &leaves, &stays]), [2, 3, 4].map(Reply::Int));

    let mut client = connect(cluster.node(2).standalone.as_deref().expect("the port is free"));
    client.ok("SELECT 1");
    let selects = "EVAL \"local v = redis.call('GET', 'k') redis.call([[select]], 2) return redis.call('INCRBY', 'k', v)\" 0";
    assert_eq!(pipeline(&mut client, &["INCRBY k 5", selects, "INCR k"]), [5, 5, 6].map(Reply::Int));

    // The error that release e636056 uses for a script that has left its shard.
    let text = "ERR this script uses a key of another shard, and a numbered write must stay within one; nothing was applied: give the keys one {hash tag}, or use a numbered database (SELECT 1)";
    client.ok("SELECT 0");
    let imitates = "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])";
    client.send_words(&["EVAL", imitates, "1", "once", text]);
    assert_eq!(client.reply(), Reply::error(text));
    assert_eq!(client.call("INCRBY once 0"), Reply::Int(1));
}

#[test]
fn a_worker_drains_a_store_that_is_over_its_memory_limit() {
    let cluster = cluster();
    let mut client = connect(&cluster.node(1).resp);
    for key in ["{q}job", "big"] {
        client.send_words(&["SET", key, &"x".repeat(2_000_000)]);
        assert_eq!(client.reply(), Reply::OK);
    }
    assert_eq!(client.call("RPUSH {q}waiting 1 2 3"), Reply::Int(3));
    client.ok("CONFIG SET maxmemory 1mb");
    until("the store is full", || client.call("SET {q}probe 1").is_error());
    let mut eval = |source: &str| {
        client.send_words(&["EVAL", source, "1", "{q}job"]);
        client.reply()
    };
    assert!(
        matches!(eval("return redis.call('INCR', '{q}done')"), Reply::Error(text) if text.contains("OOM"))
    );
    assert_eq!(eval("#!lua flags=allow-oom\nreturn redis.call('INCR', '{q}done')"), Reply::Int(1));
    for active in ["{q}active", "active"] {
        let source = format!("return redis.call('ZADD', '{active}', 1, redis.call('LPOP', '{{q}}waiting'))");
        assert_eq!(eval(&source), Reply::Int(1), "{active}");
    }
    assert_eq!(eval("redis.call('DEL', KEYS[1]) return redis.call('INCR', '{q}done')"), Reply::Int(2));
}
