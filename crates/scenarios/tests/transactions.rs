//! Single-shard transactions, watched keys and scripts in a small cluster.

use crate::cluster::lines::{lua, words};
use crate::cluster::{Cluster, text};
use bytes::Bytes;
use proto::commands::{parse, parse_in};
use proto::hlc::Timestamp;
use proto::limits::{DEFAULT_SCRIPT_BUDGET, MAX_SCRIPT_EFFECT_BYTES, MIN_SCRIPT_BUDGET};
use proto::log::entry::ClientRequestId;
use proto::ops::Watch;
use proto::request::command::{Command, Request};
use proto::request::outcome::Outcome;
use proto::request::script::Script;
use proto::values::database::Database;
use proto::values::reply::Reply;

fn started(nodes: u16, shards: u32) -> Cluster {
    let mut cluster = Cluster::new(nodes, shards);
    cluster.ready();
    cluster
}

fn outcome(cluster: &mut Cluster, at: usize, command: Command) -> Outcome {
    let request = cluster.send_request(at, Request::new(command));
    cluster.outcome_of(at, request, "a command")
}

pub(crate) fn reply(outcome: Outcome) -> Reply {
    match outcome {
        Outcome::Done { reply, .. } => reply,
        Outcome::Failed(failure) => panic!("{failure:?}"),
    }
}

pub(crate) fn watch(cluster: &mut Cluster, at: usize, keys: &str) -> Vec<Watch> {
    let keys = words(keys);
    let Reply::Array(seen) = reply(outcome(cluster, at, Command::Watch { keys: keys.clone() })) else {
        panic!("an array")
    };
    let one = |(key, seen): (Bytes, Reply)| {
        let Reply::Array(pair) = seen else { panic!("a pair") };
        let time = |reply: &Reply| match reply {
            Reply::Int(time) => Some(Timestamp(*time as u64)),
            _ => None,
        };
        Watch { key, version: time(&pair[0]), as_of: time(&pair[1]).expect("a time") }
    };
    keys.into_iter().zip(seen).map(one).collect()
}

pub(crate) fn exec(cluster: &mut Cluster, at: usize, watches: Vec<Watch>, lines: &[&str]) -> Outcome {
    let commands = lines.iter().map(|line| parse(&words(line)).expect(line)).collect();
    outcome(cluster, at, Command::Transaction { watches, commands })
}

fn eval(source: &str, database: Database) -> Command {
    parse_in(database, &["EVAL".into(), lua(source), "0".into()]).expect("a script")
}

#[test]
fn a_transaction_returns_all_replies_and_continues_after_an_error() {
    let mut cluster = started(3, 4);
    let lines = ["SET {a}s v", "INCR {a}s", "INCR {a}n", "MGET {a}s {a}n", "EXISTS {a}n {a}x"];
    let Reply::Array(replies) = reply(exec(&mut cluster, 1, vec![], &lines)) else { panic!("an array") };
    std::assert_matches!(&replies[1], Reply::Error(text) if text.starts_with("ERR value is not an integer"));
    assert_eq!(replies[2..], [Reply::Int(1), Reply::Array(vec![text("v"), text("1")]), Reply::Int(1)]);
    assert_eq!(cluster.call(0, "GET {a}n"), text("1"));
}

#[test]
fn a_changed_watched_key_aborts_the_transaction() {
    let mut cluster = started(3, 4);
    cluster.call(0, "SET {a}k 1");
    for (before, is_done) in [
        ("GET {a}k", true),
        ("SET {a}other 1", true),
        ("SET {a}k 1", false),
        ("EXPIRE {a}k 1000", false),
        ("DEL {a}k", false),
        ("SET {a}absent 1", false),
    ] {
        cluster.call(0, "SET {a}k 1");
        cluster.call(0, "DEL {a}absent");
        let watches = watch(&mut cluster, 2, "{a}k {a}absent");
        cluster.call(1, before);
        let reply = reply(exec(&mut cluster, 2, watches, &["INCR {a}count"]));
        assert_eq!(reply != Reply::NilArray, is_done, "{before}: {reply:?}");
    }
    let watches = watch(&mut cluster, 2, "{a}absent");
    cluster.call(1, "SET {a}absent 1");
    cluster.call(1, "DEL {a}absent");
    assert_eq!(reply(exec(&mut cluster, 2, watches, &["INCR {a}count"])), Reply::NilArray, "it was there");
    assert_eq!(cluster.call(0, "GET {a}count"), text("2"));
}

#[test]
fn a_watch_of_an_absent_key_survives_a_flush_that_its_shard_has_yet_to_apply() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    for key in ["a", "b", "c", "d"] {
        let watches = watch(&mut cluster, 2, key);
        cluster.call(1, &format!("SET {{{key}}}other 1"));
        assert_eq!(cluster.call(1, "FLUSHALL"), Reply::OK);
        let done = reply(exec(&mut cluster, 2, watches, &[&format!("INCR {key}")]));
        assert_eq!(done, Reply::Array(vec![Reply::Int(1)]), "{key}");
    }
}

#[test]
fn a_watch_of_an_absent_key_fails_only_if_that_key_has_existed() {
    let mut cluster = started(3, 4);
    for (between, is_done) in [
        ("", true),
        ("FLUSHALL", true),
        ("DEL {a}absent", true),
        ("SET {a}absent 1, DEL {a}absent, DEL {a}absent", false),
        ("SET {a}absent 1, DEL {a}absent", false),
        ("SET {a}absent 1 PX 500", false),
        ("SET@causal {a}absent 1, DEL@causal {a}absent", false),
        ("SET {a}absent 1, FLUSHALL", false),
        ("SET {a}absent 1, DEL {a}absent, FLUSHALL", false),
    ] {
        let watches = watch(&mut cluster, 2, "{a}absent");
        let others = ["SET {a}other 1", "DEL {a}other"];
        // The pauses let the gc floor drop every history.
        for lines in [between.split(", ").filter(|line| !line.is_empty()).collect(), others.to_vec()] {
            for line in lines.into_iter().chain(others) {
                assert!(!cluster.call(1, line).is_error(), "{line}");
            }
            cluster.pass(1_000);
        }
        let later = watch(&mut cluster, 0, "{a}absent");
        let untracked = vec![Watch { key: "{a}untracked".into(), ..watches[0].clone() }];
        let control = reply(exec(&mut cluster, 2, untracked, &["INCR {a}count"]));
        assert_eq!(control, Reply::NilArray, "the gc floor has passed the watch");
        let first = reply(exec(&mut cluster, 2, watches, &["INCR {a}count"]));
        assert_eq!(first != Reply::NilArray, is_done, "{between}: {first:?}");
        for line in others {
            cluster.call(1, line);
        }
        cluster.pass(1_000);
        assert_ne!(reply(exec(&mut cluster, 0, later, &["INCR {a}count"])), Reply::NilArray, "{between}");
    }
}

#[test]
fn scripts_lose_no_update_and_write_all_or_nothing() {
    let mut cluster = started(3, 2);
    let main = Database::MAIN;
    let increment = "GET {a}n;SET {a}n ?;GET {a}n";
    cluster.call(0, "SET {a}n 0");
    let sent: Vec<(usize, u64)> = (0..60)
        .map(|number| {
            let at = number % 3;
            if number % 7 == 0 {
                return (at, cluster.send(at, "INCR {a}n"));
            }
            let body = Request::new(Command::Script(match eval(increment, main) {
                Command::Script(script) => Box::new(Script { keys: words("{a}n"), ..*script }),
                _ => panic!("a script"),
            }));
            (at, cluster.send_request(at, body))
        })
        .collect();
    let mut answers: Vec<i64> = sent
        .into_iter()
        .map(|(at, request)| match reply(cluster.outcome_of(at, request, "an increment")) {
            Reply::Bulk(bytes) => std::str::from_utf8(&bytes).expect("text").parse().expect("a number"),
            Reply::Int(number) => number,
            other => panic!("{other:?}"),
        })
        .collect();
    answers.sort_unstable();
    assert_eq!(answers, (1..=60).collect::<Vec<i64>>());

    let one = Database::selected(1).expect("there is one");
    cluster.script_budget.set(MIN_SCRIPT_BUDGET);
    let broken = reply(outcome(&mut cluster, 0, eval("SET a 1;SET b 1;while true do end", one)));
    std::assert_matches!(&broken, Reply::Error(text) if text.contains("exceeded its budget"), "{broken:?}");
    cluster.script_budget.set(DEFAULT_SCRIPT_BUDGET);
    let megabytes = MAX_SCRIPT_EFFECT_BYTES >> 20;
    let much = format!("for _ = 0, {megabytes} do redis.pcall('SET', 'much', string.rep('x', 2^20)) end");
    let Reply::Error(error) = reply(outcome(&mut cluster, 0, eval(&format!("SET b 1;{much};SET c 1"), one)))
    else {
        panic!("it wrote more than a script may")
    };
    assert!(error.contains("writes at most"), "{error}");
    let both = outcome(&mut cluster, 1, eval("SET a 1;DBSIZE", one));
    assert_eq!(reply(both), Reply::Int(1), "nothing of the broken one took effect");
    assert_eq!(cluster.call(0, "EXISTS a"), Reply::Int(0), "another database");
}

#[test]
fn a_script_sees_what_the_entries_before_it_will_do_and_no_more() {
    let mut cluster = started(3, 1);
    let numbered = |number| Request {
        client: Some(ClientRequestId::new("till", number)),
        ..Request::new(parse(&words("INCR n")).expect("a command"))
    };
    let first = cluster.send_request(0, numbered(1));
    assert_eq!(reply(cluster.outcome_of(0, first, "the first")), Reply::Int(1));
    // The repeat adds nothing, though it is in one batch with the scripts around it.
    let count = || Request::new(eval("GET n;SET n ?;GET n", Database::MAIN));
    let sent = [count(), numbered(1), count(), numbered(2), count()]
        .map(|request| cluster.send_request(0, request))
        .map(|request| reply(cluster.outcome_of(0, request, "one of a batch")));
    assert_eq!(sent, [text("2"), Reply::Int(1), text("3"), Reply::Int(4), text("5")]);
    assert_eq!(cluster.call(1, "GET n"), text("5"));

    cluster.call(0, "SET short 1 PX 40");
    cluster.pass(60);
    assert_eq!(reply(outcome(&mut cluster, 0, eval("EXISTS short", Database::MAIN))), Reply::Int(0));
}

#[test]
fn a_script_whose_leader_dies_takes_effect_once() {
    let mut cluster = started(3, 1);
    cluster.call(0, "SET n 0");
    for round in 0..6 {
        let view = cluster.cores.iter().flatten().next().map(|core| core.status(cluster.now));
        let leader = view.and_then(|status| status.shards[0].leader).expect("a leader") as usize - 1;
        let at = (leader + 1) % 3;
        let request = cluster.send_request(at, Request::new(eval("GET n;SET n ?;GET n", Database::MAIN)));
        cluster.pass(round);
        cluster.kill(leader);
        let expected = text(&(round + 1).to_string());
        assert_eq!(reply(cluster.outcome_of(at, request, "a script")), expected, "round {round}");
        cluster.start(leader);
        cluster.ready();
    }
    assert_eq!(cluster.call(0, "GET n"), text("6"));
}

#[test]
fn databases_have_keys_of_their_own() {
    let mut cluster = started(3, 8);
    let one = Database::selected(1).expect("1");
    let two = Database::selected(2).expect("2");
    let call = |cluster: &mut Cluster, database, line: &str| {
        reply(outcome(cluster, 1, parse_in(database, &words(line)).expect(line)))
    };
    for (database, value) in [(Database::MAIN, "zero"), (one, "one"), (two, "two")] {
        assert_eq!(
            call(&mut cluster, database, &format!("MSET k {value} l {value} list:{value} x")),
            Reply::OK
        );
    }
    assert_eq!(call(&mut cluster, one, "GET k"), text("one"));
    assert_eq!(call(&mut cluster, two, "DBSIZE"), Reply::Int(3));
    assert_eq!(call(&mut cluster, one, "KEYS li*"), Reply::Array(vec![text("list:one")]));
    assert_eq!(call(&mut cluster, two, "FLUSHDB"), Reply::OK);
    assert_eq!(call(&mut cluster, two, "RANDOMKEY"), Reply::Nil);
    assert_eq!(call(&mut cluster, one, "DBSIZE"), Reply::Int(3));
    assert_eq!(call(&mut cluster, Database::MAIN, "FLUSHDB"), Reply::OK);
    assert_eq!(call(&mut cluster, Database::MAIN, "DBSIZE"), Reply::Int(0));
    assert_eq!(call(&mut cluster, one, "RPUSH q a"), Reply::Int(1));
    let popped = Reply::Array(vec![text("q"), Reply::Array(vec![text("a")])]);
    assert_eq!(call(&mut cluster, one, "LMPOP 1 q LEFT"), popped);
    assert_eq!(
        call(&mut cluster, one, "SCAN 0 COUNT 100 MATCH k"),
        Reply::Array(vec![text("0"), Reply::Array(vec![text("k")])])
    );
    assert_eq!(call(&mut cluster, one, "FLUSHALL"), Reply::OK);
    assert_eq!(call(&mut cluster, one, "DBSIZE"), Reply::Int(0));
}
