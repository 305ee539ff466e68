//! Nodes with several workers: clients see one server, and the data directory does not depend on
//! the number of workers.
//!
//! A node assigns clients round-robin, so consecutive connections go to different workers. All
//! other tests also run with several workers if `QUARTET_CORES` is set, as in the soak.

use crate::support::harness::{TestCluster, expect_exit, run, stderr};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::mixed::Mixed;
use crate::support::process::start;
use crate::support::socket::{Socket, until};
use crate::support::web::request;

/// One node with a client on each of its three workers.
fn three_workers(flags: &[&str]) -> (TestCluster, [Socket; 3]) {
    let cluster = TestCluster::with_flags(1, &[&["--cores", "3"], flags].concat()).upgraded();
    let mut clients = [(); 3].map(|()| Socket::connect(&cluster.node(1).resp));
    let mut cores =
        clients.each_mut().map(|client| (client.text("CLIENT ID").parse::<u64>().expect("an id") >> 14) % 3);
    cores.sort_unstable();
    assert_eq!(cores, [0, 1, 2]);
    (cluster, clients)
}

#[test]
#[ignore = "ci: starts processes"]
fn an_acknowledged_acl_change_is_in_force_on_all_workers() {
    let (_cluster, mut clients) = three_workers(&[]);
    for _ in 0..200 {
        clients.rotate_left(1);
        let [admin, user, _] = &mut clients;
        assert_eq!(admin.text("ACL SETUSER default -echo"), "OK");
        assert!(user.text("ECHO denied").starts_with("NOPERM"));
        assert_eq!([admin.text("ACL SETUSER default +@all"), user.text("ECHO allowed")], ["OK", "allowed"]);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn node_wide_commands_cover_all_workers() {
    let (cluster, mut clients) = three_workers(&[]);
    for round in 1..=3 {
        clients.rotate_left(1);
        let [one, two, three] = &mut clients;
        assert_eq!(one.text("CONFIG RESETSTAT"), "OK");
        for key in 0..100 {
            assert_eq!(two.text(&format!("INCR k{key}")), round.to_string());
        }
        let info = three.text("INFO");
        for line in ["quartet_cores:3\r", "db0:keys=100,", "answers_linearizable:100\r"] {
            assert!(info.contains(line), "{line} is not in {info}");
        }
        assert!(one.text("QUARTET WHERE k7").contains("\"present\":true"));

        assert_eq!([one.text("CONFIG SET slowlog-log-slower-than 0"), two.text("ECHO slow")], ["OK", "slow"]);
        assert!(three.text("SLOWLOG GET 1").contains("ECHO slow"));
        assert_eq!(one.text("CONFIG SET slowlog-log-slower-than -1"), "OK");

        let by_name = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0";
        assert_eq!(
            [one.text("EVAL \"return 1\" 0"), two.text(by_name), three.text("SCRIPT FLUSH")],
            ["1", "1", "OK"]
        );
        assert!(two.text(by_name).starts_with("NOSCRIPT"));

        let id = two.text("CLIENT ID");
        two.send("BLPOP nothing 0");
        until("the client is blocked", || one.info("blocked_clients") == 1);
        assert_eq!([one.text("MULTI"), one.text("CLIENT LIST")], ["OK", "QUEUED"]);
        assert!(one.text("EXEC").contains(&format!("id={id} ")));
        assert_eq!([one.text(&format!("CLIENT UNBLOCK {id}")), two.next_text()], ["1", "nil"]);
    }
    let metrics = request(&cluster.node(1).http, "GET", "/metrics", &[], b"").text();
    assert!(metrics.contains("command=\"incr\",outcome=\"ok\"} 300\n"), "{metrics}");
    let [one, two, three] = &mut clients;
    assert_eq!(
        [one.text("CLIENT KILL TYPE normal"), two.next_text(), three.next_text()],
        ["2", "closed", "closed"]
    );
}

#[test]
#[ignore = "ci: starts processes"]
fn monitoring_pauses_no_worker_and_sees_every_earlier_command() {
    let (cluster, mut clients) = three_workers(&[]);
    let get = |path: &str| request(&cluster.node(1).http, "GET", path, &[], b"");
    let pauses = || {
        get("/metrics").text().lines().find(|it| it.starts_with("quartet_worker_pauses")).map(str::to_owned)
    };
    let before = pauses();
    for count in 1..=60 {
        let client = &mut clients[count % 3];
        assert_eq!(client.text(&format!("SET k{count} v")), "OK");
        let info = client.text("INFO keyspace commandstats");
        assert!(
            info.contains(&format!("keys={count},")) && info.contains(&format!("set:calls={count},")),
            "{info}"
        );
    }
    let routine = "CLUSTER INFO,CLUSTER SLOTS,CLIENT LIST,CLIENT TRACKING on,CONFIG GET *,SLOWLOG GET,LASTSAVE,\
        LATENCY LATEST,LATENCY HISTOGRAM,MEMORY STATS,MODULE LIST,SENTINEL MASTERS,QUARTET STATUS,QUARTET PLAN,\
        QUARTET SETTINGS,QUARTET DOCTOR,QUARTET REPLICA k1,QUARTET RELAY 1 QUARTET ACTIVITY";
    for client in &mut clients {
        for line in routine.split(',') {
            assert!(!client.text(line).starts_with("ERR"), "{line}");
        }
    }
    for page in ["status", "members", "nodes", "activity", "slowlog", "doctor", "replicas/a", "replicas/b"] {
        assert_eq!(get(&format!("/admin/{page}")).status, 200, "{page}");
    }
    assert_eq!((get("/readyz").status, &pauses()), (200, &before));
    assert_eq!(clients[0].text("CLIENT KILL TYPE pubsub"), "0");
    assert_ne!(pauses(), before);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_reply_is_sent_although_the_next_pipelined_command_blocks() {
    let (_cluster, clients) = three_workers(&[]);
    for mut client in clients {
        assert_eq!(client.text("SET k v\r\nBLPOP nothing 0"), "OK");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn messages_reach_the_clients_of_other_workers() {
    let (_cluster, mut clients) = three_workers(&[]);
    for _ in 0..3 {
        clients.rotate_left(1);
        let [listener, reader, writer] = &mut clients;
        let id = listener.text("CLIENT ID");
        for _ in 0..50 {
            assert_eq!(
                [listener.text("SUBSCRIBE news"), writer.text("PUBLISH news a")],
                ["subscribe news 1", "1"]
            );
            assert_eq!(listener.next_text(), "message news a");
            assert_eq!(
                [listener.text("UNSUBSCRIBE"), writer.text("PUBLISH news b")],
                ["unsubscribe news 0", "0"]
            );
        }
        listener.text("SUBSCRIBE __redis__:invalidate");
        assert_eq!(reader.text(&format!("CLIENT TRACKING ON REDIRECT {id}")), "OK");
        for key in 0..20 {
            reader.text(&format!("GET k{key}"));
            writer.text(&format!("INCR k{key}"));
            assert_eq!(listener.next_text(), format!("message __redis__:invalidate k{key}"));
        }
        assert_eq!(
            [reader.text("RESET"), listener.text("RESET"), listener.text("MONITOR")],
            ["RESET", "RESET", "OK"]
        );
        writer.text("ECHO seen");
        assert!((0..2).any(|_| listener.next_text().ends_with("\"ECHO\" \"seen\"")));
        assert_eq!(listener.text("RESET"), "RESET");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_pipeline_keeps_its_order_on_shards_of_other_workers() {
    let (_cluster, [mut client, ..]) = three_workers(&[]);
    for key in 0..30 {
        // The first read of a shard finds no lease, so the other worker sends it back.
        client.send(&format!("GET k{key}\r\nGET@eventual k{key}\r\nINCR k{key}\r\nGET k{key}"));
        assert_eq!([(); 4].map(|()| client.next_text()), ["nil", "nil", "1", "1"]);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_cross_shard_script_uses_a_large_value_of_other_workers() {
    let (_cluster, mut clients) = three_workers(&[]);
    let elements = 4 * proto::limits::VALUE_CHUNK_BYTES / 1_000_000 + 1;
    for _ in 0..elements {
        clients[0].text("EVAL \"return redis.call('rpush', KEYS[1], string.rep('v', 1000000))\" 1 queue");
    }
    let push =
        "EVAL \"redis.call('incr', KEYS[2]) return redis.call('rpush', KEYS[1], 'job')\" 2 queue count";
    for client in &mut clients {
        client.send(push);
    }
    let mut lengths = clients.each_mut().map(Socket::next_text);
    lengths.sort_by_key(|length| length.parse::<usize>().ok());
    assert_eq!(lengths, [1, 2, 3].map(|more| (elements + more).to_string()));
}

#[test]
#[ignore = "ci: starts processes"]
fn the_workers_share_the_memory_limit() {
    let (_cluster, [mut client, ..]) = three_workers(&["--memory-limit", "1m"]);
    let mut is_taken =
        |key: &usize| !client.text(&format!("SET k{key} {}", "v".repeat(10_000))).starts_with("OOM");
    let taken = (0..400).filter(&mut is_taken).count();
    assert!((90..=112).contains(&taken), "{taken} values of 10 kB");
    assert_eq!([client.text("FLUSHALL"), client.text("SET again 1")], ["OK", "OK"]);
}

#[test]
#[ignore = "ci: starts processes"]
fn killed_nodes_restart_with_other_numbers_of_workers() {
    let grown = ManualCluster::new();
    let peers = [0, 1, 2].map(|node| grown.address(node, 200)).join(",");
    let spawn = |node, cores| {
        Some(grown.spawn(node, &["--join", &peers, "--bootstrap-expect", "3", "--cores", cores]))
    };
    let mut nodes = [spawn(0, "1"), spawn(1, "2"), spawn(2, "3")];
    grown.until(0, "a cluster", |status| has_voters(status, 3));
    let load = Mixed::start(&[0, 1, 2].map(|node| grown.address(node, 0)), None);
    for (node, cores) in [(0, "31"), (2, "1"), (0, "8"), (1, "3"), (0, "2")] {
        load.wait_for_ops(300);
        nodes[usize::from(node)] = None;
        nodes[usize::from(node)] = spawn(node, cores);
        grown.until(node, "its return", |status| {
            has_voters(status, 3) && status["cores"].as_u64() == cores.parse().ok()
        });
    }
    load.wait_for_ops(300);
    // All nodes restart, so no peer can replace data that a restart loses.
    drop(nodes);
    let _nodes = [spawn(0, "3"), spawn(1, "2"), spawn(2, "4")];
    grown.until(0, "the return of all", |status| has_voters(status, 3) && status["ready"] == true);
    load.wait_for_ops(300);
    load.finish_and_check();

    let rejected = run(&mut start(&grown.data(3), 1, &["--cores", "0"]), b"");
    expect_exit(&rejected, 2);
    assert!(stderr(&rejected).contains("--cores 0: must be between 1 and 32"), "{}", stderr(&rejected));
}

#[test]
#[ignore = "ci: starts processes"]
fn no_message_follows_the_confirmation_of_an_unsubscribe() {
    let (_cluster, mut clients) = three_workers(&[]);
    let kinds = [("", "PUBLISH"), ("p", "PUBLISH"), ("s", "SPUBLISH")];
    for (kind, publish) in kinds.into_iter().flat_map(|kind| [kind; 150]) {
        clients.rotate_left(1);
        let [publisher, subscriber, _] = &mut clients;
        assert_eq!(subscriber.text(&format!("{kind}subscribe news")), format!("{kind}subscribe news 1"));
        publisher.send(&format!("{publish} news hello"));
        let mut reply = subscriber.text(&format!("{kind}unsubscribe news"));
        if reply.ends_with("hello") {
            reply = subscriber.next_text();
        }
        assert_eq!(reply, format!("{kind}unsubscribe news 0"));
        publisher.next_text();
        assert_eq!(subscriber.text("PING"), "PONG");
    }
}
