//! The limits of scripts on a real node: a script that exceeds one returns an error, writes
//! nothing, and leaves the node serving.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use quartet_client::blocking::Client;
use quartet_client::{Options, Reply};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

/// One node with one shard and a budget that is used up long before the CPU limit.
fn node() -> (TestCluster, Client) {
    let flags = ["--script-budget", "5000000", "--shards", "1", "--cores", "1"];
    let cluster = TestCluster::with_flags(1, &flags);
    // On a busy machine a script can outlast the default attempt, and each retry runs it again.
    let options = Options { deadline: TIMEOUT, attempt: TIMEOUT / 2, ..Options::default() };
    let client = Client::connect(&cluster.addresses(), options).expect("a client");
    (cluster, client)
}

/// The reply as text, or the error.
fn send_commands(client: &Client, words: &[&str]) -> String {
    match client.execute(words) {
        Ok(Reply::Bulk(bytes)) => String::from_utf8_lossy(&bytes).into_owned(),
        Ok(reply) => format!("{reply:?}"),
        Err(error) => error.to_string(),
    }
}

fn eval(client: &Client, source: &str) -> String {
    send_commands(client, &["EVAL", source, "1", "k"])
}

#[track_caller]
fn is_stopped(client: &Client, source: &str, why: &str) {
    let error = eval(client, &format!("redis.call('SET', 'witness', 1) {source}"));
    assert!(error.contains(why) && error.contains("nothing was applied"), "{source}: {error}");
    assert_eq!(send_commands(client, &["EXISTS", "witness"]), "Int(0)", "{source}");
}

#[test]
#[ignore = "ci: starts processes"]
fn commands_are_charged_by_their_work() {
    let (_cluster, client) = node();
    let fill = "local t = {} for i = 1, 5000 do t[i] = i end
        redis.call('RPUSH', 'list', unpack(t)) redis.call('SADD', 'set', unpack(t))
        redis.call('SETRANGE', 'zeros', 1000000, 'x') redis.call('BITOP', 'NOT', 'long', 'zeros')
        redis.call('SETRANGE', 'short', 1000, 'x')
        for i = 1, 2000 do redis.call('SET', 'key' .. i, 1) redis.call('GEOADD', 'geo', i / 100, 1, i) end return 1";
    assert_eq!(eval(&client, fill), "Int(1)");
    send_commands(&client, &["CONFIG", "SET", "script-budget", "500000"]);
    let repeated = |command: &str| format!("for i = 1, 500 do redis.pcall({command}) end return 1");
    for cheap in [
        "'LLEN', 'list'",
        "'LPOS', 'list', 1",
        "'BITCOUNT', 'long', 0, 9",
        "'SINTERCARD', 2, 'set', 'none'",
        "'SETRANGE', 'long', 0, 'y'",
    ] {
        assert_eq!(eval(&client, &repeated(cheap)), "Int(1)", "{cheap}");
    }
    for costly in [
        "'LRANGE', 'list', 0, -1",
        "'SORT', 'list', 'LIMIT', 0, 1",
        "'SINTERCARD', 2, 'set', 'set'",
        "'SUNIONSTORE', 'to', 'set'",
        "'ZUNIONSTORE', 'to', 1, 'set'",
        "'BITCOUNT', 'long'",
        "'LPOS', 'list', 'none'",
        "'LREM', 'list', 0, 'none'",
        "'KEYS', 'none*'",
        "'LCS', 'short', 'short', 'LEN'",
        "'GEOSEARCH', 'geo', 'FROMLONLAT', 90, 1, 'BYRADIUS', 1, 'm'",
        "'COPY', 'long', 'to', 'REPLACE'",
        "'BITOP', 'NOT', 'to', 'long'",
    ] {
        is_stopped(&client, &repeated(costly), "500000 work units");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_effects_of_a_script_are_bounded() {
    let (_cluster, client) = node();
    is_stopped(
        &client,
        "xpcall(function() while true do end end, function() while true do end end)",
        "work units",
    );
    assert_eq!(send_commands(&client, &["CONFIG", "SET", "script-budget", "4000000000"]), "Simple(\"OK\")");
    for (source, why) in [
        ("for i = 1, 300 do redis.pcall('PUBLISH', 'c', s) end", "writes at most"),
        (
            "for i = 1, 300 do redis.pcall('SETBIT', 'z', 6.4e7, 0) redis.pcall('BITOP', 'NOT', 'k' .. i, 'z') end",
            "grows the data",
        ),
        ("for i = 1, 1000 do redis.pcall('GET', s:sub(1, 60000) .. i) end", "key names"),
        ("local t = {} for i = 1, 150 do t[i] = s end return t", "returns at most"),
        (
            "redis.call('SET', 'k', s) local t = {} for i = 1, 7000 do t[i] = 'k' end redis.pcall('MGET', unpack(t))",
            "memory",
        ),
    ] {
        is_stopped(&client, &format!("local s = string.rep('x', 1e6) {source}"), why);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_budget_is_a_setting_and_one_transaction_has_one() {
    let (cluster, client) = node();
    let most = "for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])";
    assert_eq!(eval(&client, most), "Int(1)");
    let transaction = || {
        let mut stream = TcpStream::connect(&cluster.node(1).resp).expect("it listens");
        write!(stream, "MULTI\r\nEVAL \"{most}\" 1 k\r\nEVAL \"{most}\" 1 k\r\nEXEC\r\n").expect("it reads");
        BufReader::new(stream).lines().nth(3).expect("the reply of EXEC").expect("a line")
    };
    assert!(transaction().contains("5000000 work units"));
    assert_eq!(send_commands(&client, &["GET", "k"]), "1");
    for bad in ["0", "-1", "99999999999999"] {
        assert!(
            send_commands(&client, &["CONFIG", "SET", "script-budget", bad]).contains("must be between"),
            "{bad}"
        );
    }
    assert!(send_commands(&client, &["CONFIG", "SET", "script-budget", "many"]).contains("integer"));
    assert!(send_commands(&client, &["CONFIG", "GET", "script-budget"]).contains("5000000"));
    send_commands(&client, &["CONFIG", "SET", "script-budget", "7000000"]);
    assert_eq!(transaction(), "*2");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_script_logs_one_escaped_line() {
    let (cluster, client) = node();
    eval(&client, r"redis.log(redis.LOG_WARNING, 'one\nline\27[31m', 7, string.rep('x', 1e5))");
    let log = std::fs::read_to_string(cluster.dir.path().join("cluster/node-1.log")).expect("the log");
    let line = log.lines().find(|line| line.contains("script log")).expect("it was logged");
    assert!(line.contains(r"one\nline\u{1b}[31m 7 xxx") && line.len() < 1200, "{line}");
}
