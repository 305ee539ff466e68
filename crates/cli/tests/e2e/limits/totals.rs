//! Arguments within the limits can add up to a long reply, log entry or line of an export.

use super::cases::words;
use super::content::Content;
use super::ways::import;
use super::{assert_survives, connect, start};
use crate::support::harness::expect_exit;
use crate::support::socket::{first_error, until};
use proto::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use quartet_client::Reply;

#[test]
#[ignore = "soak: restarts and restores a cluster"]
fn an_error_that_quotes_a_long_name_is_forwarded_logged_and_stored() {
    let cluster = start(3);
    let group = "g".repeat(MAX_KEY_BYTES);
    let command = |line: &str| words(line, "stream", &group);
    let fails = |reply: Reply| {
        let error = first_error(&reply).expect("an error");
        assert!(error.starts_with("NOGROUP"), "{error}");
    };
    let idempotent = command("WITH K linearizable ID app:1 DEADLINE 80000 DO XCLAIM K ? ann 0 1-0");
    for node in 1..=3 {
        let mut socket = connect(&cluster.node(node).resp, "linearizable", 0);
        fails(socket.call_words(&idempotent));
        // The replies of scripts and of cross-shard transactions are in log entries.
        for other in [r#"EVAL "return redis.call('INCR', KEYS[1])" 1 {stream}count"#, "MSET a 1 b 1 c 1"] {
            socket.ok("MULTI");
            socket.call(other);
            socket.call_words(&command("XCLAIM K ? ann 0 1-0"));
            fails(socket.call("EXEC"));
        }
        // So are those of weak transactions with a request ID.
        let weak = format!("WITH K causal ID weak:{node} DEADLINE 80000 DO MULTI 3 XPENDING K ? 2 INCR K");
        let key = format!("weak:{node}");
        fails(socket.call_words(&words(&weak, &key, &group)));
        until("the weak write is resolved", || socket.call(&format!("GET {key}")) == Reply::bulk("1"));
    }
    assert_survives(cluster, |address, level| {
        let mut socket = connect(address, level, 0);
        fails(socket.call_words(&idempotent));
        let values = ["3", "1", "1"].map(Reply::bulk);
        assert_eq!(socket.call("MGET {stream}count c weak:3"), Reply::Array(values.to_vec()));
    });
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn a_compressed_payload_never_becomes_an_entry_that_exceeds_a_frame() {
    let cluster = start(3);
    let mut socket = connect(&cluster.node(1).resp, "linearizable", 0);
    let list = Content::List(vec!["x".repeat(MAX_VALUE_BYTES); 17]).payload(false);
    let error = first_error(&socket.call_words(&[&b"RESTORE"[..], b"list", b"0", &list, b"REPLACE"]))
        .expect("an error");
    assert!(error.contains("too large for RESTORE"), "{error}");
    // A debug build unpacks so slowly that the node can lose its leaderships meanwhile.
    until("the key is known to be absent", || socket.call("EXISTS list") == Reply::Int(0));

    // Each entry is a record of its own, and the records would be twice as large with the key.
    let key = "k".repeat(MAX_KEY_BYTES);
    let stream =
        Content::Stream { values: vec![key.clone(); 1_030], group: "g".into(), consumer: "c".into() };
    let reply = socket.call_words(&[&b"RESTORE"[..], key.as_bytes(), b"0", &stream.payload(false)]);
    assert_eq!(reply, Reply::OK);
    assert_eq!(socket.call_words(&["XLEN", &key]), Reply::Int(1_030));
}

#[test]
#[ignore = "soak: writes a line of 144 MiB"]
fn an_export_whose_escapes_multiply_its_size_is_imported() {
    let cluster = start(1);
    let zeros = "\0".repeat(MAX_VALUE_BYTES);
    let mut socket = connect(&cluster.node(1).resp, "linearizable", 0);
    assert_eq!(socket.call_words(&words("RPUSH K ? ? ?", "list", &zeros)), Reply::Int(3));
    let exported = cluster.quartet(&["export", "--deadline", "5m"]);
    expect_exit(&exported, 0);
    socket.ok("FLUSHALL");
    assert_eq!(import(&cluster, &exported.stdout), Ok(()));
    assert!(socket.call("LRANGE list 0 -1") == Reply::Array(vec![Reply::bulk(zeros); 3]));
}
