//! Levels and sessions through every frontend. Each way to choose a level works, a token carries a
//! session to any node and frontend, and the reply shows when a guarantee cannot be met.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::socket::{Socket, eventually, until};
use crate::support::web::{Response, get, request};
use crate::support::{TIMEOUT, process};
use quartet_client::blocking::{Client, Connection};
use quartet_client::{ErrorKind, Level, Options, Reply, Session, SetOptions};
use std::process::Command;
use std::time::{Duration, Instant};

/// Reads with `WITH … META DO GET`. Returns the value and its metadata, or the error.
fn read_with(
    socket: &mut Socket,
    key: &str,
    ladder: &str,
    options: &str,
) -> Result<(Option<String>, Meta), String> {
    let line = format!("WITH {key} {ladder} {options} META DO GET {key}").replace("  ", " ");
    let reply = match socket.call(&line) {
        Reply::Error(text) => return Err(text.to_string()),
        reply => reply,
    };
    let Reply::Array(pair) = reply else { panic!("no pair: {reply:?}") };
    let Ok([value, Reply::Map(meta)]) = <[Reply; 2]>::try_from(pair) else { panic!("no map") };
    let value = match value {
        Reply::Bulk(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        _ => None,
    };
    Ok((value, Meta(meta)))
}

/// The number of replies that the node has served to Redis clients at this level.
fn replies_at(socket: &mut Socket, level: Level) -> u64 {
    socket.info(&format!("answers_{}", level.name()))
}

#[derive(Debug)]
struct Meta(Vec<(Reply, Reply)>);

impl Meta {
    fn text(&self, name: &'static str) -> String {
        match self.0.iter().find(|(known, _)| *known == Reply::bulk(name)) {
            Some((_, Reply::Bulk(bytes))) => String::from_utf8_lossy(bytes).into_owned(),
            other => panic!("{name}: {other:?}"),
        }
    }
}

fn code(response: &Response) -> String {
    response.json()["code"].as_str().expect("a code").to_owned()
}

fn changed(token: &str) -> String {
    // The last character of a token has padding bits. All bits of the one before it belong to the
    // MAC.
    let (kept, last) = token.split_at(token.len() - 1);
    let (start, letter) = kept.split_at(kept.len() - 1);
    let other = if letter == "A" { "B" } else { "A" };
    format!("{start}{other}{last}")
}

#[test]
#[ignore = "ci: starts processes"]
fn a_session_token_works_across_protocols_and_nodes() {
    let cluster = TestCluster::start(3);
    let mut one = Socket::resp3(&cluster.node(1).resp);
    let mut three = Socket::resp3(&cluster.node(3).resp);
    for round in 0..40 {
        let key = format!("handed:{round}");
        let other = format!("handed:back:{round}");
        assert_eq!(one.text(&format!("SET {key} v{round}")), "OK");
        let token = one.text("SESSION TOKEN");

        // Another node continues the session over HTTP: it reads the value, and writes another.
        let headers = [("Consistency", "sequential"), ("Session", &*token)];
        let read = request(&cluster.node(2).http, "GET", &format!("/kvs/{key}"), &headers, b"");
        assert_eq!((read.status, read.text()), (200, format!("v{round}")));
        assert_eq!(read.header("consistency"), Some("sequential"));
        assert_eq!(read.header("state"), Some("committed"));
        assert!(read.header("age-max").is_some_and(|age| age.ends_with("ms")), "{:?}", read.headers);
        let token = read.header("session").expect("a token").to_owned();
        let headers = [("Session", &*token)];
        let wrote = request(&cluster.node(2).http, "PUT", &format!("/kvs/{other}"), &headers, b"back");
        assert_eq!(wrote.status, 201, "{}", wrote.text());
        let token = wrote.header("session").expect("a token").to_owned();

        // The third node continues it over the Redis protocol.
        assert_eq!(three.text(&format!("SESSION RESUME {token}")), "OK");
        assert_eq!(three.text(&format!("GET@sequential {key}")), format!("v{round}"));
        assert_eq!(three.text(&format!("GET@sequential {other}")), "back");
        let (value, meta) =
            read_with(&mut one, &other, "sequential", &format!("AFTER {token}")).expect("a reply");
        assert_eq!((value.as_deref(), &*meta.text("level")), (Some("back"), "sequential"));
        assert_eq!(meta.text("state"), "committed");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_forged_or_foreign_token_is_rejected_and_nothing_is_applied() {
    let cluster = TestCluster::start(1);
    let foreign = TestCluster::start(1);
    let resp = &*cluster.node(1).resp;
    let http = &*cluster.node(1).http;
    let mut redis = Socket::resp3(resp);
    redis.text("SET mine v");
    let own = redis.text("SESSION TOKEN");
    let foreign_token = Socket::resp3(&foreign.node(1).resp).text("SESSION TOKEN");
    for (bad, why) in [(&*changed(&own), "has an invalid signature"), (&*foreign_token, "of another cluster")]
    {
        let rejected = redis.text(&format!("SESSION RESUME {bad}"));
        assert!(rejected.starts_with("ERR ") && rejected.contains(why), "{rejected}");
        assert_eq!(redis.text("SESSION TOKEN"), own, "the session is what it was");
        let rejected = redis.text(&format!("WITH k linearizable AFTER {bad} DO SET k v"));
        assert!(rejected.starts_with("ERR ") && rejected.contains(why), "{rejected}");
        for method in ["PUT", "GET", "DELETE"] {
            let rejected = request(http, method, "/kvs/k", &[("Session", bad)], b"v");
            assert_eq!((rejected.status, &*code(&rejected)), (400, "bad_session"), "{}", rejected.text());
        }
        assert_eq!(code(&get(http, &format!("/kvs/k?session={bad}"))), "bad_session");
        let output = cluster.quartet(&["put", "k", "v", "--session", bad]);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(why), "{}", stderr(&output));
        assert_eq!(get(http, "/kvs/k").status, 404, "nothing was applied");
    }
    assert!(redis.text("SESSION RESUME hello").starts_with("ERR "));
    assert_eq!(code(&get(http, "/kvs/k?session=hello")), "bad_session");
}

#[test]
fn every_way_to_choose_a_level_works() {
    let cluster = TestCluster::start_with(1, |plan| {
        let port = plan.port + 8;
        plan.flags.extend(["--level-port".into(), format!("sequential={port}").into()]);
    });
    let node = cluster.node(1);
    let mut redis = Socket::resp3(&node.resp);
    redis.text("SET k v");
    let mut watch = Socket::resp3(&node.resp);
    let mut more = |what: &mut dyn FnMut()| {
        let before = replies_at(&mut watch, Level::Sequential);
        what();
        replies_at(&mut watch, Level::Sequential) - before
    };
    assert_eq!(more(&mut || drop(redis.text("GET k"))), 0);
    assert_eq!(more(&mut || drop(redis.text("GET@sequential k"))), 1);
    assert_eq!(more(&mut || drop(redis.text("WITH k sequential DO GET k"))), 1);
    assert_eq!(more(&mut || drop(redis.text("WITH k sequential DO SET k v"))), 1);

    // A level for the connection, until `RESET`. A command's own level takes precedence.
    assert_eq!(redis.text("CONSISTENCY"), "linearizable");
    assert_eq!(redis.text("CONSISTENCY sequential MAXSTALE 9000 DEADLINE 3000"), "OK");
    assert_eq!(redis.text("CONSISTENCY"), "sequential MAXSTALE 9000 DEADLINE 3000");
    assert_eq!(more(&mut || drop(redis.text("GET k"))), 1);
    assert_eq!(more(&mut || drop(redis.text("GET@linearizable k"))), 0);
    assert!(redis.text("CONSISTENCY sequential MAXSTALE soon").starts_with("ERR "));
    assert_eq!(redis.text("CONSISTENCY"), "sequential MAXSTALE 9000 DEADLINE 3000", "it is as it was");
    assert_eq!(redis.text("RESET"), "RESET");
    assert_eq!(redis.text("CONSISTENCY"), "linearizable");
    assert_eq!(more(&mut || drop(redis.text("GET k"))), 0);

    // A level for a port.
    let (host, port) = node.resp.rsplit_once(':').expect("an address");
    let mut port = Socket::resp3(&format!("{host}:{}", port.parse::<u16>().expect("a port") + 8));
    assert_eq!(port.text("CONSISTENCY"), "sequential");
    assert_eq!(more(&mut || drop(port.text("GET k"))), 1);
    assert_eq!(port.text("CONSISTENCY linearizable"), "OK");
    assert_eq!(more(&mut || drop(port.text("GET k"))), 0);
    port.text("RESET");
    assert_eq!(port.text("CONSISTENCY"), "sequential", "RESET restores the port's level");

    // Over HTTP, in the header, in the query, or the same in both. Different values are an error.
    let met = |headers: &[(&str, &str)], path: &str| {
        request(&node.http, "GET", path, headers, b"").header("consistency").map(str::to_owned)
    };
    let sequential = Some("sequential".to_owned());
    assert_eq!(met(&[], "/kvs/k").as_deref(), Some("linearizable"));
    assert_eq!(met(&[("Consistency", "sequential")], "/kvs/k"), sequential);
    assert_eq!(met(&[], "/kvs/k?consistency=sequential&max_staleness=9s"), sequential);
    assert_eq!(met(&[("Consistency", "sequential")], "/kvs/k?consistency=sequential"), sequential);
    assert_eq!(
        met(&[("Max-Staleness", "9s"), ("Deadline", "9s")], "/kvs/none?consistency=sequential"),
        sequential
    );
    let both =
        request(&node.http, "GET", "/kvs/k?consistency=linearizable", &[("Consistency", "sequential")], b"");
    assert_eq!((both.status, &*code(&both)), (400, "contradiction"));
    let metrics = get(&node.http, "/metrics").text();
    assert!(metrics.contains("quartet_answers_total{front=\"http\",level=\"sequential\"} 4"), "{metrics}");

    // On the command line.
    let output =
        cluster.quartet(&["get", "k", "--consistency", "sequential", "--max-staleness", "9s", "--meta"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "v");
    let meta: serde_json::Value = serde_json::from_str(&stderr(&output)).expect("a line of JSON");
    assert_eq!(
        (&meta["level"], &meta["node"], &meta["state"]),
        (&"sequential".into(), &1.into(), &"committed".into())
    );
    assert_eq!(more(&mut || drop(cluster.quartet(&["incr", "n", "--consistency", "sequential"]))), 1);

    // From Rust.
    let client = cluster.client();
    assert_eq!(more(&mut || drop(client.at(Level::Sequential).get("k"))), 1);
    assert_eq!(more(&mut || drop(client.ask(&["GET@sequential", "k"]))), 1);

    // Each level has a count of its own.
    for level in Level::ALL {
        let before = replies_at(&mut watch, level);
        assert_eq!(redis.text(&format!("GET@{} k", level.name())), "v");
        assert_eq!(replies_at(&mut watch, level) - before, 1, "{}", level.name());
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_shard_that_was_never_written_is_not_as_old_as_the_epoch() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::resp3(&cluster.node(1).resp);
    let mut age = |key: &str, level| {
        let (value, Meta(meta)) = read_with(&mut redis, key, level, "").expect("a reply");
        assert_eq!(value, None);
        meta.into_iter().find(|(name, _)| *name == Reply::bulk("age_ms")).expect("an age").1
    };
    for key in (0..20).map(|n| format!("never:{n}")) {
        assert_eq!(age(&key, "linearizable"), Reply::Int(0), "the leader has proven it");
        for level in ["sequential", "causal", "eventual"] {
            let age = age(&key, level);
            let is_young = matches!(age, Reply::Int(ms) if ms < 86_400_000);
            assert!(is_young || age == Reply::Nil, "{key} at {level}: {age:?}");
        }
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn unknown_and_unsupported_levels_are_errors() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::resp3(&cluster.node(1).resp);
    let http = &*cluster.node(1).http;
    for level in ["strong", "weak", "quorum"] {
        let why = "unknown consistency level";
        for line in
            [format!("SET@{level} k v"), format!("WITH k {level} DO SET k v"), format!("CONSISTENCY {level}")]
        {
            let rejected = redis.text(&line);
            assert!(rejected.starts_with("LEVEL ") && rejected.contains(why), "{line}: {rejected}");
        }
        let rejected = request(http, "PUT", "/kvs/k", &[("Consistency", level)], b"v");
        assert_eq!((rejected.status, &*code(&rejected)), (400, "level"), "{}", rejected.text());
        assert_eq!(request(http, "PUT", &format!("/kvs/k?consistency={level}"), &[], b"v").status, 400);
        expect_exit(&cluster.quartet(&["put", "k", "v", "--consistency", level]), 2);
    }
    assert_eq!(get(http, "/kvs/k").status, 404, "nothing was applied");
    for line in ["SET@causal k v NX", "WITH k eventual DO SET k v GET", "FLUSHALL@causal", "KEYS@causal *"] {
        let rejected = redis.text(line);
        assert!(rejected.starts_with("LEVEL this command does not support level"), "{line}: {rejected}");
    }
    let conditional = [("Consistency", "causal"), ("If-None-Match", "*")];
    let rejected = request(http, "PUT", "/kvs/k", &conditional, b"v");
    assert_eq!((rejected.status, &*code(&rejected)), (400, "level"), "{}", rejected.text());
    assert_eq!(get(http, "/kvs/k").status, 404, "nothing was applied");
    let dir = tempfile::tempdir().expect("a directory");
    let start = |option: &str| {
        let data = dir.path().to_str().expect("text");
        run(Command::new(QUARTET).args(["start", "--data", data, "--level-port", option]), b"")
    };
    let output = start("strong=7011");
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("unknown consistency level"), "{}", stderr(&output));
    let taken = cluster.node(1).resp.rsplit_once(':').expect("a port").1;
    let base = taken.parse::<u16>().expect("a number");
    let flags = ["--level-port", &format!("sequential={taken}")];
    let output = run(&mut process::start(dir.path(), base + 7, &flags), b"");
    expect_exit(&output, 2);
    assert!(
        stderr(&output).contains("in use") && stderr(&output).contains("--level-port"),
        "{}",
        stderr(&output)
    );
}

#[test]
#[ignore = "ci: starts processes"]
fn reset_starts_a_new_session_after_earlier_commands_complete() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::resp3(&cluster.node(1).resp);
    let fresh = redis.text("SESSION TOKEN");
    redis.text("SET k v");
    let used = redis.text("SESSION TOKEN");
    assert_ne!(used, fresh);
    redis.text("RESET");
    assert_eq!(redis.text("SESSION TOKEN"), fresh);
    // All commands are pipelined. Those after `RESET` wait for those before it, and none is lost.
    let mut stream = std::net::TcpStream::connect(&cluster.node(1).resp).expect("connected");
    let lines = "SET k 1\r\nINCR k\r\nCONSISTENCY sequential\r\nRESET\r\nSESSION TOKEN\r\nCONSISTENCY\r\nINCR k\r\nQUIT\r\n";
    std::io::Write::write_all(&mut stream, lines.as_bytes()).expect("written");
    let mut received = String::new();
    std::io::Read::read_to_string(&mut stream, &mut received).expect("read");
    assert_eq!(
        received,
        format!(
            "+OK\r\n:2\r\n+OK\r\n+RESET\r\n${}\r\n{fresh}\r\n$12\r\nlinearizable\r\n:3\r\n+OK\r\n",
            fresh.len()
        )
    );
}

#[test]
#[ignore = "ci: starts processes"]
fn a_ladder_falls_back_on_an_isolated_node_and_reports_the_level() {
    const LADDER: &str = "linearizable;200ms,sequential";
    let cluster = TestCluster::start(3);
    let mut redis = Socket::resp3(&cluster.node(1).resp);
    // An isolated node would read from its cut, which may not have the key yet.
    expect_exit(&cluster.quartet(&["settings", "--stable-reads", "off"]), 0);
    until("stable reads are off", || redis.text("INFO quartet").contains("stable_reads:off"));
    redis.text("SET k v");
    let (_, meta) =
        read_with(&mut redis, "k", "linearizable;30s,sequential", "DEADLINE 60000").expect("a reply");
    assert_eq!(meta.text("level"), "linearizable", "as long as all is well");
    // The value has reached this node.
    assert_eq!(redis.text("GET@sequential k"), "v");
    cluster.pause(2);
    cluster.pause(3);
    // The leader may still have a lease from before the pause.
    let end = Instant::now() + TIMEOUT;
    loop {
        let (value, meta) =
            read_with(&mut Socket::resp3(&cluster.node(1).resp), "k", LADDER, "").expect("a reply");
        assert_eq!(value.as_deref(), Some("v"));
        if meta.text("level") == "sequential" {
            break;
        }
        assert!(Instant::now() < end, "a minority keeps answering linearizably");
    }
    let http = &cluster.node(1).http;
    let read = request(http, "GET", "/kvs/k", &[("Consistency", LADDER)], b"");
    assert_eq!(
        (read.status, read.text(), read.header("consistency")),
        (200, "v".to_owned(), Some("sequential"))
    );
    let absent = request(http, "GET", "/kvs/absent", &[("Consistency", LADDER)], b"");
    assert_eq!((absent.status, absent.header("consistency")), (404, Some("sequential")));
    let at = cluster.node(1).resp.clone();
    let output =
        run(Command::new(QUARTET).args(["get", "k", "--at", &at, "--consistency", LADDER, "--meta"]), b"");
    expect_exit(&output, 0);
    assert!(stderr(&output).contains("\"level\":\"sequential\""), "{}", stderr(&output));

    // For a request with a level, a lost quorum is `NOQUORUM`. A write never steps down.
    let rejected = read_with(&mut redis, "k", "linearizable", "DEADLINE 300").expect_err("no majority");
    assert!(rejected.starts_with("NOQUORUM "), "{rejected}");
    redis.text("CONSISTENCY linearizable DEADLINE 300");
    assert!(redis.text("GET k").starts_with("NOQUORUM "));
    let wrote = redis.text(&format!("WITH k {LADDER} DEADLINE 500 DO SET k w"));
    assert!(wrote.starts_with("NOQUORUM ") || wrote.starts_with("UNKNOWN "), "{wrote}");
    cluster.resume(2);
    cluster.resume(3);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_session_ahead_of_the_only_replica_gets_behind_at_its_deadline() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    client.set("k", "old", &SetOptions::new()).expect("written");
    let mut one = Socket::resp3(&cluster.node(1).resp);
    let seen = client.session().token().expect("it has written");
    assert_eq!(
        read_with(&mut one, "k", "sequential", &format!("AFTER {seen}")).expect("a reply").0.as_deref(),
        Some("old")
    );

    // Node 1 is down while the others accept a write. Then it runs alone.
    cluster.kill(1);
    client.set("k", "new", &SetOptions::new()).expect("two of three go on");
    let token = client.session().token().expect("it has written");
    cluster.kill_all(&[2, 3]);
    cluster.restart(1).expect("it starts");
    let resp = cluster.node(1).resp.clone();
    let http = cluster.node(1).http.clone();
    eventually(|| Connection::open(&resp, None, Duration::from_secs(1)));
    let mut one = eventually(|| {
        let mut socket = Socket::resp3(&resp);
        read_with(&mut socket, "k", "sequential", "DEADLINE 300").map(|_| socket)
    });

    let begin = Instant::now();
    let behind = read_with(&mut one, "k", "sequential", &format!("AFTER {token} DEADLINE 600"))
        .expect_err("it is older");
    assert!(behind.starts_with("BEHIND "), "{behind}");
    assert!(begin.elapsed() >= Duration::from_millis(590), "it waited until its deadline");
    let stale =
        read_with(&mut one, "k", "sequential", "MAXSTALE 100 DEADLINE 300").expect_err("its age is unknown");
    assert!(stale.starts_with("BEHIND "), "{stale}");
    assert_eq!(one.text(&format!("SESSION RESUME {token}")), "OK");
    one.text("CONSISTENCY sequential DEADLINE 300");
    assert!(one.text("GET k").starts_with("BEHIND "));
    // A new session depends on nothing. After a kill the replica may have to learn again which
    // entries are committed. So the session may see even less than before, and never more.
    one.text("RESET");
    let seen = one.call("GET@sequential k");
    assert!(seen == Reply::Nil || seen == Reply::bulk("old"), "{seen:?}");

    let headers = [("Consistency", "sequential"), ("Session", &*token), ("Deadline", "300ms")];
    let behind = request(&http, "GET", "/kvs/k", &headers, b"");
    assert_eq!((behind.status, &*code(&behind)), (503, "behind"));
    assert!(behind.header("retry-after").is_some());
    let output = run(
        Command::new(QUARTET).args([
            "get",
            "k",
            "--at",
            &resp,
            "--consistency",
            "sequential",
            "--session",
            &token,
            "--deadline",
            "900",
        ]),
        b"",
    );
    expect_exit(&output, 5);
    assert!(stderr(&output).contains("behind"), "{}", stderr(&output));
    let options = Options { deadline: Duration::from_millis(900), ..Options::default() };
    let alone = Client::new(&[&resp], options).expect("a client").at(Level::Sequential);
    let session: Session = token.parse().expect("a token");
    assert_eq!(alone.in_session(&session).get("k").expect_err("behind").kind, ErrorKind::Behind);
    let fresh = alone.with_deadline(TIMEOUT).in_session(&Session::new()).get("k").expect("a reply");
    assert_ne!(fresh.as_deref(), Some(&b"new"[..]));

    // The same session's read succeeds as soon as the others are back.
    cluster.restart(2).expect("it starts");
    cluster.restart(3).expect("it starts");
    let patient = alone.with_deadline(TIMEOUT).in_session(&session);
    assert_eq!(patient.get("k").expect("a reply").as_deref(), Some(&b"new"[..]));
}

#[test]
#[ignore = "ci: starts processes"]
fn our_own_client_reads_its_own_writes_at_whatever_node() {
    let cluster = TestCluster::start(3);
    let client = cluster.client();
    let anywhere = client.at(Level::Sequential);
    let mut served_by = std::collections::BTreeSet::new();
    for round in 0..60 {
        client.set("own", round.to_string(), &SetOptions::new()).expect("written");
        let answer = anywhere.ask(&["GET", "own"]).expect("read");
        let achieved = answer.achieved.clone().expect("a key");
        assert_eq!(achieved.level, Level::Sequential);
        served_by.insert(achieved.served_by.0);
        assert_eq!(answer.value().expect("a value").as_deref(), Some(round.to_string().as_bytes()));
    }
    assert_eq!(served_by.len(), 3, "reads are spread over all replicas");
    let fresh = anywhere.max_staleness(Duration::from_secs(20)).ask(&["GET", "own"]).expect("read");
    assert!(fresh.achieved.expect("a key").age <= Duration::from_secs(20));
}
