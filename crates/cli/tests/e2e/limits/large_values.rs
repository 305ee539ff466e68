//! Strings and values of fields of 64 MiB, and of one byte more, in each command and client.

use super::archive::Archive;
use super::{SHARDS, assert_survives, connect, contains, start};
use crate::support::TIMEOUT;
use crate::support::harness::{TestCluster, expect_exit, stderr};
use crate::support::socket::{Socket, first_error, until};
use crate::support::web;
use proto::limits::{MAX_LARGE_VALUE_BYTES as EDGE, MAX_VALUE_BYTES, SLOT_COUNT};
use proto::values::slots::slot_of;
use quartet_client::{Bytes, ErrorKind, Options, Reply, SetOptions, nonblocking};
use seeded::Random;
use std::sync::LazyLock;

/// The smallest large value.
pub(super) const SMALLEST: usize = MAX_VALUE_BYTES + 1;
const LEVELS: [&str; 4] = ["linearizable", "sequential", "causal", "eventual"];

/// Bytes that do not compress, and in which a misplaced chunk shows. They differ for each number.
pub(super) fn noise(number: usize, size: usize) -> Bytes {
    static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
        let mut random = Random::new(1);
        // The length of the block is prime.
        let block: Vec<u8> = (0..1_000_003).map(|_| random.below(256) as u8).collect();
        block.repeat(EDGE / block.len() + 2).into()
    });
    NOISE.slice(number..number + size)
}

/// Sends the commands between the `|`, and returns their replies. `K` is the key, `NEAR` a key of
/// its slot, `FAR` one of another shard, and `?` the value.
pub(super) fn send(socket: &mut Socket, lines: &str, key: &str, value: &[u8]) -> Reply {
    let near = format!("{{{key}}}near");
    let distance = |other: &String| slot_of(other.as_bytes()).0.abs_diff(slot_of(key.as_bytes()).0);
    let is_far = |other: &String| distance(other) > SLOT_COUNT / SHARDS as u16;
    let far = (0..).map(|number| format!("{key}-{number}")).find(is_far).expect("there are other shards");
    let word = |word| match word {
        "K" => key.as_bytes(),
        "NEAR" => near.as_bytes(),
        "FAR" => far.as_bytes(),
        "?" => value,
        other => str::as_bytes(other),
    };
    Reply::Array(
        lines
            .split('|')
            .map(|line| socket.call_words(&line.split(' ').map(word).collect::<Vec<_>>()))
            .collect(),
    )
}

#[track_caller]
pub(super) fn write(socket: &mut Socket, lines: &str, key: &str, value: &[u8]) {
    assert_eq!(first_error(&send(socket, lines, key, value)), None, "{lines}");
}

#[track_caller]
pub(super) fn assert_returns(socket: &mut Socket, lines: &str, key: &str, value: &Bytes) {
    let reply = send(socket, lines, key, value);
    assert!(contains(&reply, &Reply::Bulk(value.clone())), "{lines} of {key}: {:?}", first_error(&reply));
}

#[track_caller]
fn assert_rejects(socket: &mut Socket, lines: &str, key: &str, value: &[u8], expected: &str) {
    let error = first_error(&send(socket, lines, key, value)).expect(lines);
    assert!(error.contains(expected), "{lines}: {error}");
}

fn socket(cluster: &TestCluster, turn: usize) -> Socket {
    connect(&cluster.node(1 + turn as u64 % 3).resp, "linearizable", 0)
}

/// Each write rejects one byte too many, and stores a value that survives everything.
fn run_writes(writes: &[&str]) {
    let cluster = start(3);
    let archive = Archive::follow(&cluster);
    let key = |number| format!("key{number}");
    for (number, lines) in writes.iter().enumerate() {
        eprintln!("{lines}");
        let socket = &mut socket(&cluster, number);
        let keys = socket.call("DBSIZE");
        assert_rejects(socket, lines, &key(number), &noise(0, EDGE + 1), "value is longer than 64 MiB");
        assert_eq!(socket.call("DBSIZE"), keys, "{lines}");
        write(socket, lines, &key(number), &noise(number, EDGE));
    }
    let check = |address: &str, level: &str| {
        for (number, lines) in writes.iter().enumerate() {
            let read = if lines.contains("HSET") { "HGET K f" } else { "GET K" };
            assert_returns(&mut connect(address, level, 0), read, &key(number), &noise(number, EDGE));
        }
    };
    check(&cluster.node(2).resp, "linearizable");
    archive.assert_restores(&cluster, check);
    assert_survives(cluster, check);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn the_set_family_stores_64_mib() {
    run_writes(&["SET K ?", "SETNX K ?", "SETEX K 99999 ?", "PSETEX K 99999000 ?"]);
    run_writes(&["GETSET K ?", "APPEND K ?", "SETRANGE K 0 ?"]);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn writes_of_several_keys_store_64_mib() {
    run_writes(&["MSET K ? NEAR v", "MSET K ? FAR v", "MSETNX K ? NEAR v"]);
    run_writes(&["MSETNX K ? FAR v"]);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn hashes_and_transactions_store_64_mib() {
    run_writes(&[
        "HSET K f ?",
        "MULTI|SET K ?|INCR NEAR|EXEC",
        "MULTI|SET K ?|INCR FAR|EXEC",
        "MULTI|INCR FAR|HSET K f ?|EXEC",
    ]);
}

/// Reads a string and a field of this size in every way, through each node in turn.
fn run_reads(cluster: &TestCluster, size: usize) {
    let value = noise(0, size);
    write(&mut socket(cluster, 0), "SET K ?", "string", &value);
    write(&mut socket(cluster, 1), "HSET K f ?", "hash", &value);
    let reads = [
        ("string", "GETEX K EX 99999"),
        ("string", "MGET K NEAR"),
        ("string", "MGET FAR K"),
        ("string", "COPY K NEAR|GETDEL NEAR"),
        ("string", "COPY K FAR|GETSET FAR v"),
        ("string", "MULTI|GET K|INCR NEAR|EXEC"),
        ("hash", "MULTI|HGET K f|INCR FAR|EXEC"),
        ("hash", "HGETALL K"),
        ("hash", "HSCAN K 0"),
    ];
    for (turn, (key, lines)) in reads.into_iter().enumerate() {
        assert_returns(&mut socket(cluster, turn), lines, key, &value);
    }
    for (turn, level) in LEVELS.into_iter().enumerate() {
        let socket = &mut connect(&cluster.node(1 + turn as u64 % 3).resp, level, 0);
        until("the replicas have both keys", || socket.call("EXISTS string hash") == Reply::Int(2));
        assert_returns(socket, "GET K", "string", &value);
        assert_returns(socket, "HGET K f", "hash", &value);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_smallest_large_value_is_read_at_every_level_and_written_only_at_strong_ones() {
    let cluster = start(3);
    run_reads(&cluster, SMALLEST);
    let value = noise(1, SMALLEST);
    let socket = &mut socket(&cluster, 0);
    for lines in ["SET@causal K ?", "HSET@eventual K f ?", "CONSISTENCY causal|MULTI|SET K ?|EXEC"] {
        assert_rejects(
            socket,
            lines,
            "weak",
            &value,
            "a value of a causal or eventual write has at most 8 MiB",
        );
    }
    let client = cluster.client_with(TIMEOUT);
    let ladder = client.at("linearizable;1ms, causal".parse::<quartet_client::Ladder>().expect("a ladder"));
    let achieved = ladder.ask(&[&b"SET"[..], b"ladder", &value]).expect("it is written").achieved;
    assert_eq!(achieved.map(|achieved| achieved.level.is_weak()), Some(false));
    assert_eq!(client.exists("weak"), Ok(false));
}

#[test]
#[ignore = "soak: moves gigabytes"]
fn every_read_returns_64_mib_and_no_more() {
    let cluster = start(3);
    run_reads(&cluster, EDGE);
    let socket = &mut socket(&cluster, 0);
    write(socket, "APPEND K x", "string", b"");
    for lines in ["GET K", "GETEX K", "GETDEL K", "GETSET K v", "MGET K FAR"] {
        assert_rejects(socket, lines, "string", b"", &EDGE.to_string());
    }
    assert_rejects(socket, "DUMP K", "string", b"", "the limit of DUMP");
    assert_eq!(socket.call("STRLEN string"), Reply::Int(EDGE as i64 + 1));
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn dump_restore_and_http_carry_64_mib() {
    let cluster = start(3);
    let archive = Archive::follow(&cluster);
    let value = noise(0, EDGE);
    let http = |node, method, body: &[u8]| {
        web::request(&cluster.node(node).http, method, "/kvs/string", &[("Deadline", "50s")], body)
    };
    assert_eq!(http(1, "PUT", &noise(0, EDGE + 1)).status, 413);
    assert_eq!(http(1, "GET", b"").status, 404);
    assert!(http(1, "PUT", &value).status < 300);
    assert!(http(2, "GET", b"").body == value);
    write(&mut socket(&cluster, 0), "HSET K f ?", "hash", &value);
    for (turn, key) in ["string", "hash"].into_iter().enumerate() {
        let Reply::Bulk(payload) = socket(&cluster, turn).call(&format!("DUMP {key}")) else {
            panic!("no payload")
        };
        write(&mut socket(&cluster, turn + 1), "DEL K|RESTORE K 0 ?", key, &payload);
    }
    let check = |address: &str, level: &str| {
        assert_returns(&mut connect(address, level, 0), "GET K", "string", &value);
        assert_returns(&mut connect(address, level, 0), "HGET K f", "hash", &value);
    };
    archive.assert_restores(&cluster, check);
    assert_survives(cluster, check);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn the_rust_clients_and_the_command_line_carry_64_mib() {
    let cluster = start(3);
    let beyond = noise(0, EDGE + 1);
    let client = cluster.client_with(TIMEOUT);
    assert_eq!(client.set("k", &beyond, &SetOptions::new()).unwrap_err().kind, ErrorKind::Invalid);
    assert_eq!(client.set("k", noise(1, EDGE), &SetOptions::new()), Ok(true));
    assert!(client.get("k").unwrap() == Some(noise(1, EDGE)));

    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(async {
        let options = Options { deadline: TIMEOUT, ..Options::default() };
        let client = nonblocking::Client::connect(&cluster.addresses(), options).await.unwrap();
        assert_eq!(client.execute(&[&b"HSET"[..], b"h", b"f", &noise(2, EDGE)]).await, Ok(Reply::Int(1)));
        assert!(client.execute(&["HGET", "h", "f"]).await.unwrap() == Reply::Bulk(noise(2, EDGE)));
    });

    let put = |level, value: &[u8]| {
        cluster.quartet_with_input(&["put", "k", "-", "--deadline", "80s", "--consistency", level], value)
    };
    for (output, limit) in
        [(put("linearizable", &beyond), "64 MiB"), (put("causal", &noise(0, SMALLEST)), "8 MiB")]
    {
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(limit), "{}", stderr(&output));
    }
    expect_exit(&put("linearizable", &noise(3, EDGE)), 0);
    assert!(cluster.quartet(&["get", "k", "--deadline", "80s"]).stdout.starts_with(&noise(3, EDGE)));
    let bench = format!("bench --load get --for 10ms --keys 1 --connections 1 --value-size {EDGE}");
    expect_exit(&cluster.quartet(&bench.split(' ').collect::<Vec<_>>()), 0);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn a_transaction_of_the_rust_client_carries_64_mib() {
    let cluster = start(3);
    let client = cluster.client_with(TIMEOUT);
    for (number, other) in ["{a}near", "b"].into_iter().enumerate() {
        let value = noise(number, EDGE);
        let commands: [&[&[u8]]; 3] =
            [&[b"SET", b"a", &value], &[b"INCR", other.as_bytes()], &[b"GET", b"a"]];
        assert!(contains(&client.transaction(&commands).unwrap(), &Reply::Bulk(value.clone())), "{other}");
    }
}
