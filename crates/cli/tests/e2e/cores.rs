//! Nodes with several workers: clients see one server, and the data directory does not depend on
//! the number of workers.
//!
//! A node assigns clients round-robin, so consecutive connections go to different workers. All
//! other tests also run with several workers if `QUARTET_CORES` is set, as in the soak.

use crate::support::PATIENCE;
use crate::support::grown::{Grown, votes};
use crate::support::harness::{TestCluster, expect_exit, run, stderr};
use crate::support::mixed::Mixed;
use crate::support::single::start;
use crate::support::web::request;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// A client that shows each reply as its words.
struct Plain(BufReader<TcpStream>);

impl Plain {
    fn open(address: &str) -> Plain {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        Plain(BufReader::new(stream))
    }

    fn send(&mut self, line: &str) {
        self.0.get_mut().write_all(format!("{line}\r\n").as_bytes()).expect("it reads");
    }

    fn reply(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a reply");
        let Some((kind, rest)) = line.trim_end().split_at_checked(1) else { return "closed".to_owned() };
        match (kind, rest.parse::<usize>()) {
            ("*", Ok(count)) => (0..count).map(|_| self.reply()).collect::<Vec<_>>().join(" "),
            ("$", Ok(bytes)) => {
                let mut text = vec![0; bytes + 2];
                self.0.read_exact(&mut text).expect("a reply");
                String::from_utf8_lossy(&text[..bytes]).into_owned()
            }
            _ => rest.to_owned(),
        }
    }

    fn ask(&mut self, line: &str) -> String {
        self.send(line);
        self.reply()
    }

    #[track_caller]
    fn comes_to(&mut self, line: &str, part: &str) {
        let end = Instant::now() + PATIENCE;
        while !self.ask(line).contains(part) {
            assert!(Instant::now() < end, "{line} does not show {part}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// One node with a client on each of its three workers.
fn three_cores(flags: &[&str]) -> (TestCluster, [Plain; 3]) {
    let cluster = TestCluster::start_with(1, |plan| {
        plan.flags.extend(["--cores", "3"].iter().chain(flags).map(Into::into))
    });
    let address = &cluster.node(1).resp;
    Plain::open(address)
        .comes_to("QUARTET STATUS", &format!("\"protocol\":{}", proto::versions::Versions::OURS.newest));
    let mut clients = [(); 3].map(|()| Plain::open(address));
    let mut cores =
        clients.each_mut().map(|client| (client.ask("CLIENT ID").parse::<u64>().expect("an id") >> 14) % 3);
    cores.sort_unstable();
    assert_eq!(cores, [0, 1, 2]);
    (cluster, clients)
}

#[test]
#[ignore = "ci: starts processes"]
fn commands_about_the_node_are_about_all_its_cores() {
    let (cluster, mut clients) = three_cores(&[]);
    for round in 1..=3 {
        clients.rotate_left(1);
        let [one, two, three] = &mut clients;
        assert_eq!(one.ask("CONFIG RESETSTAT"), "OK");
        (0..100).for_each(|key| assert_eq!(two.ask(&format!("INCR k{key}")), round.to_string()));
        let info = three.ask("INFO");
        for line in ["quartet_cores:3\r", "db0:keys=100,", "answers_linearizable:100\r"] {
            assert!(info.contains(line), "{line} is not in {info}");
        }
        assert!(one.ask("QUARTET WHERE k7").contains("\"present\":true"));

        assert_eq!([one.ask("CONFIG SET slowlog-log-slower-than 0"), two.ask("ECHO slow")], ["OK", "slow"]);
        assert!(three.ask("SLOWLOG GET 1").contains("ECHO slow"));
        assert_eq!(one.ask("CONFIG SET slowlog-log-slower-than -1"), "OK");

        let by_name = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0";
        assert_eq!(
            [one.ask("EVAL \"return 1\" 0"), two.ask(by_name), three.ask("SCRIPT FLUSH")],
            ["1", "1", "OK"]
        );
        assert!(two.ask(by_name).starts_with("NOSCRIPT"));

        let id = two.ask("CLIENT ID");
        two.send("BLPOP nothing 0");
        one.comes_to("INFO clients", "blocked_clients:1");
        assert_eq!([one.ask("MULTI"), one.ask("CLIENT LIST")], ["OK", "QUEUED"]);
        assert!(one.ask("EXEC").contains(&format!("id={id} ")));
        assert_eq!([one.ask(&format!("CLIENT UNBLOCK {id}")), two.reply()], ["1", "-1"]);
    }
    let metrics = request(&cluster.node(1).http, "GET", "/metrics", &[], b"").text();
    assert!(metrics.contains("command=\"incr\",outcome=\"ok\"} 300\n"), "{metrics}");
    let [one, two, three] = &mut clients;
    assert_eq!([one.ask("CLIENT KILL TYPE normal"), two.reply(), three.reply()], ["2", "closed", "closed"]);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_reply_leaves_although_the_command_that_came_with_it_waits_for_ever() {
    let (_cluster, clients) = three_cores(&[]);
    for mut client in clients {
        assert_eq!(client.ask("SET k v\r\nBLPOP nothing 0"), "OK");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn messages_reach_the_clients_of_other_cores() {
    let (_cluster, mut clients) = three_cores(&[]);
    for _ in 0..3 {
        clients.rotate_left(1);
        let [listener, reader, writer] = &mut clients;
        let id = listener.ask("CLIENT ID");
        for _ in 0..50 {
            assert_eq!(
                [listener.ask("SUBSCRIBE news"), writer.ask("PUBLISH news a")],
                ["subscribe news 1", "1"]
            );
            assert_eq!(listener.reply(), "message news a");
            assert_eq!(
                [listener.ask("UNSUBSCRIBE"), writer.ask("PUBLISH news b")],
                ["unsubscribe news 0", "0"]
            );
        }
        listener.ask("SUBSCRIBE __redis__:invalidate");
        assert_eq!(reader.ask(&format!("CLIENT TRACKING ON REDIRECT {id}")), "OK");
        for key in 0..20 {
            reader.ask(&format!("GET k{key}"));
            writer.ask(&format!("INCR k{key}"));
            assert_eq!(listener.reply(), format!("message __redis__:invalidate k{key}"));
        }
        assert_eq!(
            [reader.ask("RESET"), listener.ask("RESET"), listener.ask("MONITOR")],
            ["RESET", "RESET", "OK"]
        );
        writer.ask("ECHO seen");
        assert!((0..2).any(|_| listener.reply().ends_with("\"ECHO\" \"seen\"")));
        assert_eq!(listener.ask("RESET"), "RESET");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_pipeline_keeps_its_order_at_shards_of_other_cores() {
    let (_cluster, [mut client, ..]) = three_cores(&[]);
    for key in 0..30 {
        // The first read of a shard finds no lease, so the other worker sends it back.
        client.send(&format!("GET k{key}\r\nGET@eventual k{key}\r\nINCR k{key}\r\nGET k{key}"));
        assert_eq!([(); 4].map(|()| client.reply()), ["-1", "-1", "1", "1"]);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_script_over_several_shards_does_not_copy_the_values_of_other_cores() {
    let (_cluster, mut clients) = three_cores(&[]);
    let elements = proto::limits::MAX_COPIED_BYTES / 1_000_000 + 1;
    for _ in 0..elements {
        clients[0].ask("EVAL \"return redis.call('rpush', KEYS[1], string.rep('v', 1000000))\" 1 queue");
    }
    let push =
        "EVAL \"redis.call('incr', KEYS[2]) return redis.call('rpush', KEYS[1], 'job')\" 2 queue count";
    clients.iter_mut().for_each(|client| client.send(push));
    let mut lengths = clients.each_mut().map(Plain::reply);
    lengths.sort_by_key(|length| length.parse::<usize>().ok());
    assert_eq!(lengths, [1, 2, 3].map(|more| (elements + more).to_string()));
}

#[test]
#[ignore = "ci: starts processes"]
fn the_cores_share_the_memory_limit() {
    let (_cluster, [mut client, ..]) = three_cores(&["--memory-limit", "1m"]);
    let mut is_taken =
        |key: &usize| !client.ask(&format!("SET k{key} {}", "v".repeat(10_000))).starts_with("OOM");
    let taken = (0..400).filter(&mut is_taken).count();
    assert!((90..=112).contains(&taken), "{taken} values of 10 kB");
    assert_eq!([client.ask("FLUSHALL"), client.ask("SET again 1")], ["OK", "OK"]);
}

#[test]
#[ignore = "ci: starts processes"]
fn nodes_come_back_from_kills_with_other_numbers_of_cores() {
    let grown = Grown::new();
    let peers = [0, 1, 2].map(|node| grown.address(node, 200)).join(",");
    let spawn = |node, cores| {
        Some(grown.spawn(node, &["--join", &peers, "--bootstrap-expect", "3", "--cores", cores]))
    };
    let mut nodes = [spawn(0, "1"), spawn(1, "2"), spawn(2, "3")];
    grown.until(0, "a cluster", |status| votes(status, 3));
    let load = Mixed::start(&[0, 1, 2].map(|node| grown.address(node, 0)), None);
    for (node, cores) in [(0, "8"), (2, "1"), (1, "3"), (0, "2")] {
        load.goes_on(300);
        nodes[usize::from(node)] = None;
        nodes[usize::from(node)] = spawn(node, cores);
        grown.until(node, "its return", |status| {
            votes(status, 3) && status["cores"].as_u64() == cores.parse().ok()
        });
    }
    load.goes_on(300);
    // All nodes restart, so no peer can replace data that a restart loses.
    drop(nodes);
    let _nodes = [spawn(0, "3"), spawn(1, "2"), spawn(2, "4")];
    grown.until(0, "the return of all", |status| votes(status, 3) && status["ready"] == true);
    load.goes_on(300);
    load.finish_and_judge();

    let refused = run(&mut start(&grown.data(3), 1, &["--cores", "0"]), b"");
    expect_exit(&refused, 2);
    assert!(stderr(&refused).contains("--cores 0: choose 1 to 32"), "{}", stderr(&refused));
}
