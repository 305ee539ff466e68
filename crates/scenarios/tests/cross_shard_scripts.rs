//! Scripts whose keys are in several shards, declared or not.

use crate::cluster::lines::{script, transaction};
use crate::cluster::{Cluster, text};
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::ops::Watch;
use proto::request::command::{Command, Request};
use proto::values::reply::Reply;

fn eval(cluster: &mut Cluster, at: usize, keys: &str, source: &str) -> Reply {
    let request = cluster.send_request(at, Request::new(script(keys, source)));
    cluster.reply_to(at, request)
}

fn all(elements: &[&str]) -> Reply {
    Reply::Array(elements.iter().copied().map(text).collect())
}

/// Of five nodes none has all shards.
#[test]
fn a_script_uses_keys_of_any_shard_whether_it_declares_them_or_not() {
    for (nodes, keys) in [(3, "a b c d"), (3, "a"), (5, "a b c d"), (5, "a")] {
        let mut cluster = Cluster::new(nodes, 16).upgraded();
        for at in 0..usize::from(nodes) {
            cluster.call(0, "FLUSHALL");
            cluster.call(1, "RPUSH b 1 2 3 4");
            cluster.call(2, "SET k2 41");
            let source = "INCR a;GET k?;SET c ?;RPOPLPUSH b d;RPOPLPUSH b b;LMPOP 2 none b RIGHT;RENAME c e;MSET f 1 g 2;DEL g k2;MGET a e";
            assert_eq!(eval(&mut cluster, at, keys, source), all(&["1", "42"]));
            assert_eq!(cluster.call(0, "MGET a e f"), all(&["1", "42", "1"]));
            assert_eq!(cluster.call(0, "EXISTS c g k2"), Reply::Int(0));
            assert_eq!(cluster.call(0, "LRANGE b 0 -1"), all(&["3", "1"]));
            assert_eq!(cluster.call(0, "LRANGE d 0 -1"), all(&["4"]));
        }
    }
}

#[test]
fn many_clients_at_all_nodes_lose_no_update() {
    let mut cluster = Cluster::new(5, 4).upgraded();
    let body = Request::new(script("a b", "GET a;SET a ?;GET b;SET b ?;INCR c"));
    let sent: Vec<_> =
        (0..30).map(|id| (id % 5, cluster.send_by(id % 5, ConnectionId(id as u64), body.clone()))).collect();
    for (at, request) in sent {
        cluster.reply_to(at, request);
    }
    assert_eq!(cluster.call(0, "MGET a b c"), all(&["30"; 3]));
}

#[test]
fn a_script_that_exceeds_a_limit_writes_nothing_and_does_not_affect_its_batch() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.script_budget.set(proto::limits::MIN_SCRIPT_BUDGET);
    let sources = ["INCR a;INCR b", "SET a 9;SET b 9;while true do end", "INCR b;INCR a"];
    let sent = [0, 1, 2]
        .map(|id| cluster.send_by(1, ConnectionId(id as u64), Request::new(script("a b", sources[id]))));
    let replies = sent.map(|request| cluster.reply_to(1, request));
    let [Reply::Int(1), Reply::Error(error), Reply::Int(2)] = &replies else { panic!("{replies:?}") };
    assert!(error.contains("exceeded its budget"), "{error}");
    assert_eq!(cluster.call(0, "MGET a b"), all(&["2", "2"]));
}

#[test]
fn the_shards_remove_the_members_that_a_script_has_popped() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.call(0, "SADD a 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16");
    for _ in 0..8 {
        let Reply::Bulk(member) = eval(&mut cluster, 1, "a b", "INCR b;SPOP a") else { panic!("a member") };
        assert_eq!(cluster.call(2, &format!("SISMEMBER a {}", member.escape_ascii())), Reply::Int(0));
    }
    assert_eq!(cluster.call(2, "SCARD a"), Reply::Int(8));
}

#[test]
fn the_shards_apply_a_scripts_writes_at_the_scripts_time() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.delay_ms = 10;
    assert_eq!(eval(&mut cluster, 1, "a c", "SET a 5 PX 1;SET c 1 PX 9000;INCR a"), Reply::Int(6));
    assert_eq!(cluster.call(2, "PTTL a"), Reply::Int(-2));
    let told = eval(&mut cluster, 1, "a c", "SET a 1 PX 9000;PEXPIRETIME a");
    assert_eq!(cluster.call(2, "PEXPIRETIME a"), told);
}

#[test]
fn a_script_can_list_count_and_flush_all_keys() {
    for nodes in [3, 5] {
        let mut cluster = Cluster::new(nodes, 16).upgraded();
        let pairs: Vec<String> = (0..300).map(|key| format!("k{key} {key}")).collect();
        cluster.call(0, &format!("MSET {}", pairs.join(" ")));
        let other = cluster.send_by(2, ConnectionId(7), transaction(vec![], &["INCR k1", "INCR k2"]));
        assert_eq!(eval(&mut cluster, 1, "a", "DEL k7;SET a 1;DBSIZE;SET b ?;GET b"), text("301"));
        cluster.reply_to(2, other);
        assert_eq!(eval(&mut cluster, 1, "a", "KEYS k299"), all(&["k299"]));
        let scan = eval(&mut cluster, 1, "a", "SCAN 0 MATCH k298 COUNT 1000");
        assert_eq!(scan, Reply::Array(vec![text("0"), all(&["k298"])]));
        assert_eq!(eval(&mut cluster, 1, "a", "SET c 1;FLUSHDB;SET d 1;RANDOMKEY"), text("d"));
        assert_eq!(cluster.call(0, "KEYS *"), all(&["d"]));
    }
}

#[test]
fn a_script_can_list_count_and_flush_other_databases() {
    for nodes in [3, 5] {
        let mut cluster = Cluster::new(nodes, 16).upgraded();
        for database in 1..16 {
            let mut run =
                |source: &str| eval(&mut cluster, 1, "a", &source.replace('#', &database.to_string()));
            run("SET kept 1;SELECT #;MSET x 1 y 2 z 3");
            assert_eq!(run("SET a 1;SELECT #;DEL x;DBSIZE"), Reply::Int(2));
            assert_eq!(run("SELECT #;FLUSHDB;EXISTS y;SELECT 0;MOVE a #;SELECT #;KEYS *"), all(&["a"]));
            assert_eq!(run("SELECT #;EXISTS a x y z"), Reply::Int(1));
            assert_eq!(run("KEYS *"), all(&["kept"]));
        }
        assert_eq!(eval(&mut cluster, 1, "a", "SELECT 1;KEYS *"), all(&["a"]));
    }
}

/// Each key's name follows from the value of the one before, so a run reveals only one missing key.
#[test]
fn a_script_can_follow_a_chain_through_thousands_of_keys() {
    let mut cluster = Cluster::new(5, 16).upgraded();
    let pairs: Vec<String> = (1..=5_000).map(|key| format!("k{key} {key}")).collect();
    cluster.call(0, &format!("MSET {}", pairs.join(" ")));
    let source = format!("{};SET a ?;GET a", vec!["GET k?"; 5_000].join(";"));
    assert_eq!(eval(&mut cluster, 1, "a b", &source), text("5001"));
}

#[test]
fn sort_looks_keys_up_in_any_shard() {
    for nodes in [3, 5] {
        let mut cluster = Cluster::new(nodes, 16).upgraded();
        cluster.call(0, "RPUSH ids 1 2 3");
        cluster.call(0, "MSET age:1 30 age:2 10 age:3 20");
        for id in 1..=3 {
            cluster.call(0, &format!("HSET user:{id} name n{id}"));
        }
        assert_eq!(cluster.call(1, "SORT ids BY age:*"), all(&["2", "3", "1"]));
        assert_eq!(
            eval(&mut cluster, 1, "ids", "SET age:1 5;SORT ids BY age:* GET user:*->name"),
            all(&["n1", "n2", "n3"])
        );
        assert_eq!(cluster.call(1, "SORT ids BY age:* DESC GET age:* STORE sorted"), Reply::Int(3));
        assert_eq!(cluster.call(2, "LRANGE sorted 0 -1"), all(&["20", "10", "5"]));
    }
}

#[test]
fn a_script_that_leaves_its_shard_is_never_overtaken_by_its_pipeline() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    // The key `{1}` is in the shard of `d`, and `{2}` is not.
    let source = "GET d;SET {?} script;SET {d}last script";
    assert_eq!(eval(&mut cluster, 0, "d", source), Reply::OK);
    cluster.call(0, "SET d 1");
    // The first time, the script is expected to stay in its shard.
    for _ in 0..2 {
        let request = cluster.send_request(0, Request::new(script("d", "GET d")));
        let pipelined = cluster.send_request(0, Request::new(script("d", source)));
        cluster.call(0, "SET {d}last later");
        cluster.reply_to(0, request);
        // A status that has passed between nodes has another variant.
        assert_eq!(cluster.reply_to(0, pipelined), Reply::Status("OK".into()));
        assert_eq!(cluster.call(1, "DEL {2}"), Reply::Int(1));
        assert_eq!(cluster.call(1, "GET {d}last"), text("later"));
    }
}

#[test]
fn a_transaction_may_have_such_scripts_and_commands_and_watch_keys() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let watch = Watch { key: "d".into(), version: None, as_of: Timestamp::ZERO };
    let mut body = transaction(vec![watch], &["SET a 1", "RENAME a b"]);
    let Command::Transaction { commands, .. } = &mut body.command else { panic!("it has the expected type") };
    commands.push(script("c", "GET b;INCRBY c ?"));
    for expected in [Reply::Array(vec![Reply::OK, Reply::OK, Reply::Int(2)]), Reply::NilArray] {
        let request = cluster.send_request(0, body.clone());
        assert_eq!(cluster.reply_to(0, request), expected);
        cluster.call(1, "SET d changed");
    }
    assert_eq!(cluster.call(2, "MGET b c"), all(&["1", "2"]));
}
