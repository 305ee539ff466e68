//! EVALSHA and FCALL accept levels and request IDs as EVAL does, at any node.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, connect_tcp};
use quartet_client::{Level, Reply};
use std::io::{Read, Write};

const INCREMENT: &str = "return redis.call('incr', KEYS[1])";
const READ: &str = "return redis.call('strlen', KEYS[1])";
const LIBRARY: &str = "#!lua name=counters
redis.register_function('increment', function(keys) return redis.call('incr', keys[1]) end)
redis.register_function{function_name='read', flags={'no-writes'},
  callback=function(keys) return redis.call('strlen', keys[1]) end}";
const MISSING_SHA: &str = "0123456789012345678901234567890123456789";

/// Sends a line in which `CMD` is the command and `SCRIPT` its first argument.
fn run(node: &mut Socket, line: &str, command: &str, script: &str) -> Reply {
    let line = line.replace("CMD", command);
    node.call_words(
        &line.split(' ').map(|word| if word == "SCRIPT" { script } else { word }).collect::<Vec<_>>(),
    )
}

/// Stores a script that no other node has seen, and returns its SHA-1.
fn load(node: &mut Socket, source: &str, variant: &str) -> String {
    match node.call_words(&["SCRIPT", "LOAD", &format!("{source} -- {variant}")]) {
        Reply::Bulk(name) => String::from_utf8(name.to_vec()).expect("hexadecimal digits"),
        other => panic!("{other:?}"),
    }
}

/// Three nodes that accept scripts, with the library loaded.
fn cluster() -> TestCluster {
    let cluster = TestCluster::with_flags(3, &["--shards", "4"]).upgraded();
    assert_eq!(cluster.socket(1).call_words(&["FUNCTION", "LOAD", LIBRARY]), Reply::bulk("counters"));
    cluster
}

#[track_caller]
fn assert_error(reply: &Reply, start: &str) {
    std::assert_matches!(reply, Reply::Error(text) if text.starts_with(start), "{reply:?} is not {start}");
}

/// Reduces a reply with META to the result and the level, which do not change between runs.
fn comparable(reply: Reply) -> Reply {
    let Reply::Array(pair) = &reply else { return reply };
    let [result, Reply::Map(meta)] = &pair[..] else { return reply };
    let (_, level) = meta.iter().find(|(name, _)| *name == Reply::bulk("level")).expect("a level");
    Reply::Array(vec![result.clone(), level.clone()])
}

#[test]
#[ignore = "ci: starts processes"]
fn stored_scripts_return_what_eval_returns() {
    let cluster = cluster();
    let scenarios: [&[&str]; 13] = [
        &["CMD@sequential SCRIPT 1 k"],
        &["CMD@linearizable SCRIPT 1 k"],
        &["CMD@causal SCRIPT 1 k"],
        &["CMD@strong SCRIPT 1 k"],
        &["WITH k sequential DEADLINE 30000 META DO CMD SCRIPT 1 k"],
        &["WITH k eventual DO CMD SCRIPT 1 k"],
        &["WITH other sequential DO CMD SCRIPT 1 k"],
        &["WITH k sequential DO CMD@sequential SCRIPT 1 k"],
        &["WITH k sequential ID bad DO CMD SCRIPT 1 k"],
        &["CONSISTENCY causal", "CMD SCRIPT 1 k", "CMD@sequential SCRIPT 1 k"],
        &["SELECT 1", "SET k 7", "WITH k sequential DO CMD SCRIPT 1 k", "GET k"],
        &["CONSISTENCY sequential", "MULTI", "CMD SCRIPT 1 k", "CMD@sequential SCRIPT 1 k", "EXEC"],
        &["MULTI", "WITH k sequential DO CMD SCRIPT 1 k", "EXEC"],
    ];
    let mut loader = cluster.socket(1);
    for (number, lines) in scenarios.into_iter().enumerate() {
        let replies = |(command, script)| {
            let mut node = cluster.socket(2);
            assert_eq!(node.call("SET k 41"), Reply::OK);
            let mut replies: Vec<Reply> =
                lines.iter().map(|line| comparable(run(&mut node, line, command, script))).collect();
            replies.push(cluster.socket(2).call("GET k"));
            replies
        };
        let [write, read] = [INCREMENT, READ].map(|source| load(&mut loader, source, &number.to_string()));
        let eval = replies(("EVAL", INCREMENT));
        let eval_ro = replies(("EVAL_RO", READ));
        if number == 0 {
            assert_eq!([&eval[0], &eval_ro[0]], [&Reply::Int(42), &Reply::Int(2)]);
        }
        // Node 2 has to read the script in the first round, and knows it in the second.
        for _ in 0..2 {
            assert_eq!(replies(("EVALSHA", &write)), eval, "{lines:?}");
            assert_eq!(replies(("EVALSHA_RO", &read)), eval_ro, "{lines:?}");
        }
        assert_eq!(replies(("FCALL", "increment")), eval, "{lines:?}");
        assert_eq!(replies(("FCALL", "read")), eval_ro, "{lines:?}");
        assert_eq!(replies(("FCALL_RO", "read")), eval_ro, "{lines:?}");
    }

    let mut node = cluster.socket(3);
    let write = load(&mut loader, INCREMENT, "read-only");
    for line in ["CMD@sequential SCRIPT 1 k", "WITH k sequential DO CMD SCRIPT 1 k"] {
        assert_error(&run(&mut node, line, "EVALSHA", MISSING_SHA), "NOSCRIPT");
        assert_error(&run(&mut node, line, "EVALSHA", "short"), "NOSCRIPT");
        assert_error(&run(&mut node, line, "FCALL", "missing"), "ERR Function not found");
        assert_error(
            &run(&mut node, line, "FCALL_RO", "increment"),
            "ERR Can not execute a script with write",
        );
        assert_error(&run(&mut node, line, "EVALSHA_RO", &write), "ERR Write commands are not allowed");
    }
    let Reply::Array(commands) = node.call("COMMAND") else { panic!("no list of commands") };
    let is_listed = |name: String| {
        let name = Reply::bulk(name);
        commands.iter().any(|command| matches!(command, Reply::Array(fields) if fields[0] == name))
    };
    for name in ["evalsha", "evalsha_ro", "fcall", "fcall_ro"] {
        assert_eq!(Level::ALL.map(|level| is_listed(format!("{name}@{level}"))), [true, true, false, false]);
    }

    // A skipped reply stays skipped when the script has to be read first.
    let mut socket = connect_tcp(&cluster.node(3).resp);
    socket
        .write_all(b"CLIENT REPLY SKIP\r\nFCALL increment 1 skipped\r\nGET skipped\r\nQUIT\r\n")
        .expect("sent");
    let mut received = String::new();
    socket.read_to_string(&mut received).expect("the replies");
    assert_eq!(received, "$1\r\n1\r\n+OK\r\n");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_resent_call_of_a_stored_script_applies_once() {
    let cluster = cluster();
    let mut nodes = [1, 2, 3].map(|id| cluster.socket(id));
    let sha = load(&mut nodes[0], INCREMENT, "resent");
    for (command, script) in [("EVALSHA", sha.as_str()), ("FCALL", "increment")] {
        for number in 1..=2 {
            let line = format!("WITH CMD linearizable ID CMD:{number} DO CMD SCRIPT 1 CMD");
            for node in nodes.iter_mut().rev() {
                assert_eq!(run(node, &line, command, script), Reply::Int(number), "{command} {script}");
            }
        }
        assert_eq!(nodes[0].call_words(&["GET", command]), Reply::bulk("2"));
    }

    // After NOSCRIPT a client sends the source with the same ID.
    let line = "WITH k linearizable ID fallback:1 DO CMD SCRIPT 1 k";
    assert_error(&run(&mut nodes[1], line, "EVALSHA", MISSING_SHA), "NOSCRIPT");
    assert_eq!(run(&mut nodes[1], line, "EVAL", &format!("{INCREMENT} -- resent")), Reply::Int(1));
    assert_eq!(run(&mut nodes[2], line, "EVALSHA", &sha), Reply::Int(1));

    let client = cluster.client().at(Level::Sequential);
    for (words, result) in [(["EVALSHA", &sha, "1", "k"], 2), (["FCALL", "increment", "1", "k"], 3)] {
        let answer = client.ask(&words).expect("a reply");
        assert_eq!(answer.reply, Reply::Int(result));
        assert!(answer.achieved.is_some(), "the client sends it inside WITH");
    }
    // Across shards, the client falls back to a request without an ID.
    let script =
        "for _, key in ipairs{'a', 'b', 'c'} do redis.call('incr', key) end return redis.call('incr', 'd')";
    for (declared, result) in [("1", 1), ("4", 2)] {
        let answer = client.ask(&["EVAL", script, declared, "a", "b", "c", "d"]).expect("a reply");
        assert_eq!(answer.reply, Reply::Int(result));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_script_that_cannot_be_read_is_not_reported_as_missing() {
    let mut cluster = cluster();
    let sha = load(&mut cluster.socket(1), INCREMENT, "no quorum");
    let mut node = cluster.socket(3);
    // This keeps the connection open without a majority, even at Sentinel's master.
    node.call("QUARTET STATUS");
    cluster.kill(1);
    cluster.kill(2);
    let has_lease = |_: &_| {
        let reply = node.call(&format!("SCRIPT EXISTS {sha}"));
        (!reply.is_error()).then(|| "node 3 still serves reads".to_owned())
    };
    cluster.wait_until(TIMEOUT, has_lease).expect("the quorum is lost");
    for (command, script) in [("EVALSHA", sha.as_str()), ("FCALL", "increment")] {
        assert_error(
            &run(&mut node, "WITH k sequential DEADLINE 200 DO CMD SCRIPT 1 k", command, script),
            "NOQUORUM",
        );
        assert_error(&run(&mut node, "CMD SCRIPT 1 k", command, script), "CLUSTERDOWN");
        node.call("MULTI");
        assert_error(&run(&mut node, "CMD SCRIPT 1 k", command, script), "CLUSTERDOWN");
        assert_error(&node.call("EXEC"), "EXECABORT");
    }
}
