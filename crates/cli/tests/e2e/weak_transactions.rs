//! Transactions on one key at `causal` and `eventual`, through every way to choose a level, and the
//! replies to weak commands that log nothing.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, until};
use crate::support::split::{heal, isolate};
use quartet_client::{ErrorKind, Level, Reply};

const HIT: [&str; 2] = ["INCR hits", "EXPIREAT hits 4102444800 NX"];

fn ints<const N: usize>(numbers: [i64; N]) -> Reply {
    Reply::Array(numbers.map(Reply::Int).into())
}

fn multi(socket: &mut Socket, commands: &[&str]) -> Reply {
    socket.ok("MULTI");
    for line in commands {
        assert!(!socket.call(line).is_error(), "{line}");
    }
    socket.call("EXEC")
}

#[track_caller]
fn assert_error(reply: Reply, code: &str, why: &str) {
    assert!(
        matches!(&reply, Reply::Error(text) if text.starts_with(code) && text.contains(why)),
        "{reply:?}"
    );
}

/// The `state` of a reply with metadata, and whether it has a `dot`. The connection uses RESP2.
fn state_of(reply: Reply) -> (Reply, bool) {
    let Reply::Array(pair) = reply else { panic!("no pair: {reply:?}") };
    let Reply::Array(meta) = &pair[1] else { panic!("no metadata: {pair:?}") };
    let field = |name| &meta.chunks(2).find(|pair| pair[0] == Reply::bulk(name)).expect(name)[1];
    (field("state").clone(), *field("dot") != Reply::Nil)
}

#[test]
#[ignore = "ci: starts processes"]
fn an_isolated_node_accepts_transactions_on_one_key() {
    let mut cluster = TestCluster::start(3);
    let lone = cluster.node(3).resp.clone();
    let other = cluster.node(1).resp.clone();
    Socket::connect(&lone).ok("SET@eventual listed 1");
    isolate(&mut cluster, 3);
    for database in [0, 1] {
        let connect = |address: &str| {
            let mut socket = Socket::connect(address);
            socket.ok(&format!("SELECT {database}"));
            socket
        };
        for (ladder, hits) in ["causal", "eventual", "linearizable;10ms,eventual"].into_iter().zip(1..) {
            let mut socket = connect(&lone);
            socket.call(&format!("HELLO {}", 2 + database));
            socket.ok(&format!("CONSISTENCY {ladder} DEADLINE 60000"));
            assert_eq!(multi(&mut socket, &HIT), ints([hits, i64::from(hits == 1)]), "{ladder}");
            let read = multi(&mut socket, &["EXISTS hits", "EXPIRETIME hits"]);
            assert_eq!(read, ints([1, 4_102_444_800]), "{ladder}");
        }
        let retried = format!("WITH hits eventual ID me:{} DO MULTI 2 INCR hits 2 STRLEN hits", database + 1);
        let mut socket = connect(&lone);
        assert_eq!([socket.call(&retried), socket.call(&retried)], [ints([4, 1]), ints([4, 1])]);
        assert_eq!(connect(&other).call(&retried), ints([1, 1]));
    }

    let mut socket = Socket::connect(&lone);
    for level in ["causal", "eventual"] {
        let mut state =
            |command: &str| state_of(socket.call(&format!("WITH {level} {level} META DO {command}")));
        let committed = Reply::bulk("committed");
        let tentative = Reply::bulk("tentative");
        assert_eq!(state(&format!("GETEX {level}")), (committed, false));
        // The key may be on its way to this replica, so the log evaluates these two.
        assert_eq!(state(&format!("GETEX {level} EX 1000")), (tentative.clone(), true));
        assert_eq!(state(&format!("EXPIRE {level} 1000 NX")), (tentative.clone(), true));
        assert_eq!(state(&format!("SET {level} text EX 1000")), (tentative.clone(), true));
        // The log also evaluates a condition that is not met here.
        assert_eq!(state(&format!("EXPIRE {level} 5 NX")), (tentative.clone(), true));
        for unlogged in [format!("INCR {level}"), format!("MULTI 2 GET {level}")] {
            assert_eq!(state(&unlogged), (tentative.clone(), false), "{unlogged}");
        }
    }
    assert_eq!(socket.call("WAIT 1 1"), Reply::Int(0), "the earlier writes are only on this node");

    heal(&mut cluster);
    assert_eq!(socket.call("WAIT 2 0"), Reply::Int(2));
    until("all writes are resolved", || {
        let Reply::Bulk(status) = socket.call("QUARTET STATUS") else { panic!("the status is text") };
        serde_json::from_slice::<serde_json::Value>(&status).expect("it is JSON")["undecided"] == 0
    });
    let mut socket = Socket::connect(&other);
    for database in [0, 1] {
        socket.ok(&format!("SELECT {database}"));
        assert_eq!(multi(&mut socket, &["INCR hits", "EXPIRETIME hits"]), ints([5, 4_102_444_800]));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_weak_transaction_is_rejected_with_the_reason_unless_it_has_one_key() {
    let cluster = TestCluster::start_with(1, |plan| {
        plan.flags.extend(["--level-port".into(), format!("causal={}", plan.port + 8).into()]);
    });
    let (host, port) = cluster.node(1).resp.rsplit_once(':').expect("an address");
    let mut socket = Socket::connect(&format!("{host}:{}", port.parse::<u16>().expect("a port") + 8));
    assert_error(multi(&mut socket, &["INCR {hits}1", "INCR hits"]), "LEVEL", "same single key");
    assert_error(multi(&mut socket, &["INCR hits", "GETDEL hits"]), "LEVEL", "needs a strong level");
    socket.ok("WATCH hits");
    assert_error(multi(&mut socket, &HIT), "LEVEL", "WATCH");
    for (commands, code, why) in [
        ("2 INCR hits 2 INCR other", "LEVEL", "same single key"),
        ("2 INCR hits 3 INCR", "ERR", "number of words"),
        ("2 INCR hits 3 EXPIRE hits soon", "ERR", "not an integer"),
        ("2 INCR hits 1 FLUSHALL", "ERR", "'flushall'"),
        ("2 INCR hits 2 SELECT 1", "ERR", "'select'"),
        ("2 INCR hits 4 EVAL x 1 hits", "ERR", "'eval'"),
        ("2 INCR@eventual hits", "ERR", "level suffix"),
        ("2 INCR other", "ERR", "key after WITH"),
    ] {
        assert_error(socket.call(&format!("WITH hits causal DO MULTI {commands}")), code, why);
    }
    assert_eq!(multi(&mut socket, &HIT), ints([1, 1]), "nothing was applied before");

    let strong = "WITH hits linearizable ID me:1 DO MULTI 2 INCR hits 2 INCR {hits}1";
    assert_eq!([socket.call(strong), socket.call(strong)], [ints([2, 1]), ints([2, 1])]);

    let client = cluster.client();
    let two_keys: &[&[&str]] = &[&["INCR", "a"], &["INCR", "b"]];
    let causal = client.at(Level::Causal);
    assert_eq!(causal.transaction(&[&["INCR", "a"], &["EXPIRE", "a", "1000", "NX"]]), Ok(ints([1, 1])));
    assert_eq!(causal.transaction(two_keys).map_err(|error| error.kind), Err(ErrorKind::Invalid));
    assert_eq!(client.transaction(two_keys), Ok(ints([2, 1])));
}
