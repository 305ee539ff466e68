//! Scripts whose keys are in several shards, declared or not.

use crate::cluster::lines::{script, transaction};
use crate::cluster::{Cluster, text};
use proto::command::{Command, Request};
use proto::error::ErrorKind;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::limits::MAX_COPIED_KEYS;
use proto::ops::Watch;
use proto::outcome::Outcome;
use proto::reply::Reply;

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
    sent.into_iter().for_each(|(at, request)| drop(cluster.reply_to(at, request)));
    assert_eq!(cluster.call(0, "MGET a b c"), all(&["30"; 3]));
}

#[test]
fn a_script_that_exceeds_a_limit_or_reads_all_keys_is_rejected_and_writes_nothing() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let many: Vec<String> = (0..MAX_COPIED_KEYS).map(|number| format!("SET k{number} v")).collect();
    for (source, why) in [
        ("SET a 1;SET b 1;forever", "too long"),
        (&format!("SET a 1;{}", many.join(";")), "at most"),
        ("KEYS *", "all shards"),
    ] {
        let reply = eval(&mut cluster, 0, "a b", source);
        assert!(matches!(&reply, Reply::Error(text) if text.contains(why)), "{reply:?}");
    }
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(0));
}

#[test]
fn a_script_that_leaves_its_shard_is_never_overtaken_by_its_pipeline() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    // The key `{1}` is in the shard of `d`, and `{2}` is not.
    let source = "GET d;SET {?} script;SET {d}last script";
    assert_eq!(eval(&mut cluster, 0, "d", source), Reply::OK);
    cluster.call(0, "SET d 1");
    for is_surprise in [true, false] {
        let request = cluster.send_request(0, Request::new(script("d", "GET d")));
        let pipelined = cluster.send_request(0, Request::new(script("d", source)));
        cluster.call(0, "SET {d}last later");
        cluster.reply_to(0, request);
        let outcome = cluster.outcome_of(0, pipelined, source);
        assert_eq!(
            matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Retry),
            is_surprise
        );
        assert_eq!(cluster.call(1, "EXISTS {2}"), Reply::Int(i64::from(!is_surprise)));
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
