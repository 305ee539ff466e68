//! Blocking commands and Pub/Sub in a small cluster.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use proto::commands::parse_request;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::peer::blocking::WaitingStep;
use proto::peer::subscribers::Subscription;
use proto::request::command::Request;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

fn request(line: &str) -> Request {
    let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    parse_request(&argv).expect(line).request
}

/// The node to which a request was sent, and the number of that request.
type Asked = (usize, u64);

/// Sends a command on a connection of its own.
fn ask(cluster: &mut Cluster, at: usize, line: &str) -> Asked {
    let connection = ConnectionId(1_000 + cluster.next_request);
    (at, cluster.send_by(at, connection, request(line)))
}

fn answer(cluster: &mut Cluster, (at, request): Asked) -> Reply {
    match cluster.outcome_of(at, request, "a pop") {
        Outcome::Done { reply, .. } => reply,
        Outcome::Failed(failure) => panic!("{failure:?}"),
    }
}

fn element(key: &str, value: &str) -> Reply {
    Reply::Array(vec![text(key), text(value)])
}

fn leader_of(cluster: &Cluster, shard: usize) -> usize {
    let status = cluster.cores.iter().flatten().next().expect("a node runs").status(cluster.now);
    status.shards[shard].leader.expect("a leader") as usize - 1
}

#[test]
fn the_first_blocked_client_gets_the_first_element_at_any_node() {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    let mut waiting = Vec::new();
    for client in 0..6 {
        waiting.push(ask(&mut cluster, client % 3, "BLPOP q 0"));
        cluster.pass(5);
    }
    assert!(waiting.iter().all(|asked| !cluster.answers.contains_key(asked)));
    let at_once = waiting.split_off(3);
    for (asked, value) in waiting.into_iter().zip(["a", "b", "c"]) {
        cluster.call(1, &format!("RPUSH q {value}"));
        assert_eq!(answer(&mut cluster, asked), element("q", value));
    }
    cluster.call(0, "RPUSH other x");
    cluster.call(0, "RPUSH q d e f g");
    // Elements pushed together may reach clients of different nodes in any order.
    let got: Vec<Reply> = at_once.into_iter().map(|asked| answer(&mut cluster, asked)).collect();
    assert!(["d", "e", "f"].iter().all(|value| got.contains(&element("q", value))), "{got:?}");
    assert_eq!(cluster.call(0, "LRANGE q 0 -1"), Reply::Array(vec![text("g")]));
}

/// The Redis frontend holds such commands back itself, so its tests cannot show that the core does.
#[test]
fn commands_wait_behind_a_blocking_one_until_it_has_an_element_or_times_out() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let send = |cluster: &mut Cluster, line| cluster.send_by(1, ConnectionId(7), request(line));
    let [first, pipelined] = ["BLPOP q 0", "INCR n"].map(|line| send(&mut cluster, line));
    cluster.pass(300);
    assert_eq!(cluster.call(0, "GET n"), Reply::Nil);
    cluster.call(0, "RPUSH q x");
    assert_eq!([first, pipelined].map(|it| cluster.reply_to(1, it)), [element("q", "x"), Reply::Int(1)]);

    // A command that arrives later finds an empty queue, and must not take a fast path.
    for (line, reply) in [("INCR n", Reply::Int(2)), ("GET n", text("2"))] {
        let pop = send(&mut cluster, "BLPOP q 1");
        cluster.pass(300);
        let later = send(&mut cluster, line);
        cluster.pass(300);
        assert!(cluster.answers.is_empty(), "{line} has not waited");
        assert_eq!([pop, later].map(|it| cluster.reply_to(1, it)), [Reply::NilArray, reply]);
    }
}

#[test]
fn a_distant_waiter_keeps_its_place() {
    for delay_ms in [10, 40, 100] {
        let mut cluster = Cluster::new(3, 1).upgraded();
        cluster.pass(5_000);
        cluster.delay_ms = delay_ms;
        cluster.call(0, "XGROUP CREATE s g $ MKSTREAM");
        for (wait, push) in [
            ("BLPOP q 0", "RPUSH q x"),
            ("BLMOVE q to LEFT LEFT 0", "RPUSH q x"),
            ("BZPOPMIN z 0", "ZADD z 1 x"),
            ("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s * f x"),
        ] {
            let leader = leader_of(&cluster, 0);
            let waiters = [1, 0, 2, 0].map(|distance| {
                let asked = ask(&mut cluster, (leader + distance) % 3, wait);
                cluster.pass(10 * delay_ms);
                asked
            });
            for (nth, waiter) in waiters.iter().enumerate() {
                cluster.call(leader, push);
                cluster.until("a waiter is served", |cluster| !cluster.answers.is_empty());
                let served: Vec<_> = std::mem::take(&mut cluster.answers).into_keys().collect();
                assert_eq!(served, [*waiter], "{wait}, waiter {nth}, {delay_ms} ms");
            }
        }
    }
}

/// Twenty clients wait at a follower and one more at the leader. Returns how many milliseconds the
/// last one waits for an element after `fault` has hit the follower.
fn wait_behind(fault: impl FnOnce(&mut Cluster, usize)) -> u64 {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.pass(5_000);
    cluster.delay_ms = 40;
    let leader = leader_of(&cluster, 0);
    let follower = (leader + 1) % 3;
    for connection in 100..120 {
        cluster.send_by(follower, ConnectionId(connection), request("BLPOP q 0"));
    }
    cluster.pass(400);
    let last = ask(&mut cluster, leader, "BLPOP q 0");
    cluster.pass(400);
    fault(&mut cluster, follower);
    cluster.call(leader, "RPUSH q a");
    let pushed_ms = cluster.now.wall_ms;
    assert_eq!(answer(&mut cluster, last), element("q", "a"));
    cluster.now.wall_ms - pushed_ms
}

#[test]
fn waiters_that_are_gone_do_not_delay_the_next_for_long() {
    let closed = wait_behind(|cluster, at| {
        let close = |id| (at, Input::ConnectionClosed { connection: ConnectionId(id) });
        cluster.inputs.extend((100..120).map(close));
    });
    assert!(closed < 200, "closed connections: {closed} ms");
    let killed = wait_behind(Cluster::kill);
    assert!(killed < 300, "a killed node: {killed} ms");
    let restarted = wait_behind(|cluster, at| {
        cluster.kill(at);
        cluster.start(at);
        cluster.pass(2_000);
    });
    assert!(restarted < 300, "a restarted node: {restarted} ms");
    let silent = wait_behind(|cluster, at| cluster.cut = Some(at));
    assert!(silent < 1_300, "a silent node: {silent} ms");
}

#[test]
fn a_lost_wake_up_is_repeated_and_an_unresponsive_waiter_is_passed_over() {
    for (mut losses, served) in [(1, 0), (usize::MAX, 1)] {
        let mut cluster = Cluster::new(3, 1).upgraded();
        cluster.pass(5_000);
        let leader = leader_of(&cluster, 0);
        let waiters = [(leader + 1) % 3, leader].map(|at| {
            cluster.pass(20);
            ask(&mut cluster, at, "BLPOP q 0")
        });
        cluster.pass(20);
        cluster.lost = Some(Box::new(move |message| {
            let is_lost =
                losses > 0 && matches!(message, Message::Waiting { step: WaitingStep::Ready { .. }, .. });
            losses -= usize::from(is_lost);
            is_lost
        }));
        cluster.call(leader, "RPUSH q a");
        assert_eq!(answer(&mut cluster, waiters[served]), element("q", "a"));
    }
}

#[test]
fn every_command_that_adds_an_element_wakes_a_client() {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    for (wait, come, expected) in [
        ("BLPOP {q}a {q}b 0", "RPUSH {q}b 1", element("{q}b", "1")),
        ("BRPOP {q}a 0", "LMOVE {q}full {q}a LEFT LEFT", element("{q}a", "x")),
        ("BLPOP {q}a 0", "RENAME {q}full {q}a", element("{q}a", "y")),
        ("BLPOP a b c 0", "RPUSH c 5", element("c", "5")),
        (
            "BZPOPMIN {q}z 0",
            "ZADD {q}z 2 n 1 m",
            Reply::Array(vec![text("{q}z"), text("m"), Reply::Double(1.0)]),
        ),
        ("BLMOVE {q}a {q}to LEFT RIGHT 0", "RPUSH {q}a 7", text("7")),
        (
            "BLMPOP 0 1 {q}a LEFT COUNT 2",
            "RPUSH {q}a 7 8 9",
            Reply::Array(vec![text("{q}a"), Reply::Array(vec![text("7"), text("8")])]),
        ),
    ] {
        cluster.call(0, "FLUSHALL");
        cluster.call(0, "RPUSH {q}full x y");
        if come.starts_with("RENAME") {
            cluster.call(0, "LPOP {q}full");
        }
        let asked = ask(&mut cluster, 2, wait);
        cluster.pass(20);
        assert!(!cluster.answers.contains_key(&asked), "{wait} waits");
        cluster.call(1, come);
        assert_eq!(answer(&mut cluster, asked), expected, "{wait}");
    }
}

fn entries(key: &str, entries: &[(&str, &str)]) -> Reply {
    let entry =
        |(id, value): &(&str, &str)| Reply::Array(vec![text(id), Reply::Array(vec![text("f"), text(value)])]);
    Reply::ByKey(vec![(text(key), Reply::Array(entries.iter().map(entry).collect()))])
}

#[test]
fn an_entry_wakes_all_readers_of_its_stream_and_one_consumer_of_a_group() {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    cluster.call(0, "XADD s 5-0 f old");
    cluster.call(0, "XGROUP CREATE s g $");
    let readers = [0, 1, 2].map(|at| ask(&mut cluster, at, "XREAD BLOCK 0 STREAMS other s $ $"));
    let consumers = ["ann", "bob"].map(|name| {
        cluster.pass(5);
        ask(&mut cluster, 1, &format!("XREADGROUP GROUP g {name} BLOCK 0 STREAMS s >"))
    });
    cluster.pass(30);
    assert!(readers.iter().chain(&consumers).all(|asked| !cluster.answers.contains_key(asked)));
    cluster.call(2, "XADD s 6-0 f new");
    for reader in readers {
        assert_eq!(answer(&mut cluster, reader), entries("s", &[("6-0", "new")]));
    }
    assert_eq!(answer(&mut cluster, consumers[0]), entries("s", &[("6-0", "new")]));
    cluster.pass(200);
    assert!(!cluster.answers.contains_key(&consumers[1]), "the entry was given to the first one");
    cluster.call(2, "XADD s 7-0 f next");
    assert_eq!(answer(&mut cluster, consumers[1]), entries("s", &[("7-0", "next")]));
    assert_eq!(cluster.call(0, "XACK s g 6 7 8"), Reply::Int(2));

    // A client blocked on a consumer group gets an error when the group is destroyed.
    let waiting = ask(&mut cluster, 0, "XREADGROUP GROUP g ann BLOCK 0 STREAMS s >");
    cluster.pass(20);
    cluster.call(1, "XGROUP DESTROY s g");
    std::assert_matches!(answer(&mut cluster, waiting), Reply::Error(text) if text.starts_with("NOGROUP"));
    let both = ask(&mut cluster, 0, "XREAD STREAMS none s 0 6");
    assert_eq!(answer(&mut cluster, both), entries("s", &[("7-0", "next")]), "in two shards, at once");
    let none = ask(&mut cluster, 0, "XREAD BLOCK 30 STREAMS s $");
    assert_eq!(answer(&mut cluster, none), Reply::NilArray);
}

#[test]
fn a_blocked_client_is_woken_by_the_next_leader_and_no_element_is_duplicated() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    for round in 0..5 {
        let leader = leader_of(&cluster, 0);
        let one = (leader + 1) % 3;
        let other = (leader + 2) % 3;
        let waiting = [ask(&mut cluster, one, "BLPOP q 0"), ask(&mut cluster, other, "BLPOP q 0")];
        cluster.pass(10 * round);
        cluster.kill(leader);
        cluster.call(one, "RPUSH q a b c");
        let mut got = waiting.map(|asked| format!("{:?}", answer(&mut cluster, asked)));
        got.sort();
        assert_eq!(got, ["a", "b"].map(|value| format!("{:?}", element("q", value))), "round {round}");
        assert_eq!(cluster.call(other, "LPOP q"), text("c"));
        cluster.start(leader);
        cluster.ready();
    }
}

/// Clients block at the four other nodes. Then `fault` hits the leader, and its successor gets the
/// first element as soon as it is elected. Checks the order in which the clients are served, and
/// returns how many milliseconds after the election the first one was.
fn serve_after_failover(cluster: &mut Cluster, fault: impl FnOnce(&mut Cluster, usize)) -> u64 {
    let old = leader_of(cluster, 0);
    let others = [1, 2, 3, 4].map(|distance| (old + distance) % 5);
    // The nodes without a replica are the last to learn of an election, so they go first.
    let mut in_order = others;
    in_order.sort_by_key(|at| std::cmp::Reverse(*at));
    let waiters = in_order.map(|at| {
        cluster.pass(2);
        ask(cluster, at, "BLPOP q 0")
    });
    cluster.pass(20 + 8 * cluster.delay_ms);
    fault(cluster, old);
    let successor = |cluster: &Cluster| {
        others.into_iter().find(|at| {
            let status = cluster.cores[*at].as_ref().expect("the node runs").status(cluster.now);
            status.shards[0].leader.is_some_and(|leader| leader as usize == at + 1)
        })
    };
    cluster.until("an election", |cluster| successor(cluster).is_some());
    let leader = successor(cluster).expect("it was elected");
    let elected_ms = cluster.now.wall_ms;
    let served_ms = waiters.map(|waiter| {
        cluster.call(leader, "RPUSH q x");
        cluster.until("a waiter is served", |cluster| !cluster.answers.is_empty());
        let served: Vec<_> = std::mem::take(&mut cluster.answers).into_keys().collect();
        assert_eq!(served, [waiter], "of {waiters:?}, with {} ms between nodes", cluster.delay_ms);
        cluster.now.wall_ms
    });
    served_ms[0] - elected_ms
}

fn five_nodes(delay_ms: u64) -> Cluster {
    let mut cluster = Cluster::new(5, 1).upgraded();
    cluster.delay_ms = delay_ms;
    cluster.pass(1_000);
    cluster
}

#[test]
fn clients_keep_their_order_through_a_failover_and_the_lost_node_does_not_delay_them() {
    for delay_ms in [0, 10] {
        let killed = serve_after_failover(&mut five_nodes(delay_ms), Cluster::kill);
        assert!(killed < 30 + 12 * delay_ms, "a killed leader: {killed} ms");
        let silent = serve_after_failover(&mut five_nodes(delay_ms), |cluster, at| cluster.cut = Some(at));
        assert!(silent < 250 + 12 * delay_ms, "a silent leader: {silent} ms");
    }
}

#[test]
fn a_new_leader_waits_for_registrations_that_were_lost() {
    serve_after_failover(&mut five_nodes(0), |cluster, at| {
        cluster.kill(at);
        // Only the successor's own client reaches it, until it has asked the three others once.
        let mut asked = 0;
        cluster.lost = Some(Box::new(move |message| {
            let Message::Waiting { step, .. } = message else { return false };
            let is_lost = asked < 3;
            asked += usize::from(matches!(step, WaitingStep::Ready { .. }));
            is_lost
        }));
    });
}

#[test]
fn a_timeout_returns_nil_and_a_closed_connection_pops_nothing() {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    let asked = ask(&mut cluster, 0, "BLPOP q 0.05");
    assert_eq!(answer(&mut cluster, asked), Reply::NilArray);
    let asked = ask(&mut cluster, 0, "BLMOVE {q} {q}2 LEFT LEFT 0.05");
    assert_eq!(answer(&mut cluster, asked), Reply::NilArray);
    let connection = ConnectionId(7);
    cluster.send_by(0, connection, request("BLPOP q 0"));
    cluster.pass(20);
    cluster.inputs.push_back((0, Input::ConnectionClosed { connection }));
    let next = ask(&mut cluster, 1, "BLPOP q 0");
    cluster.pass(5);
    cluster.call(2, "RPUSH q a");
    assert_eq!(answer(&mut cluster, next), element("q", "a"));
}

#[test]
fn a_published_message_reaches_the_subscribers_of_all_connected_nodes() {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    for at in 0..3 {
        let connection = ConnectionId(50 + at as u64);
        let is_on = true;
        let subscription = match at {
            0 => Subscription::Pattern(Bytes::from_static(b"n*")),
            _ => Subscription::Channel(Bytes::from_static(b"news")),
        };
        cluster.inputs.push_back((at, Input::Subscribe { connection, subscription, is_on }));
    }
    assert_eq!(cluster.call(1, "PUBLISH news hello"), Reply::Int(3));
    let counts = Reply::Array(vec![text("news"), Reply::Int(2), text("none"), Reply::Int(0)]);
    assert_eq!(cluster.call(1, "PUBSUB NUMSUB news none"), counts);
    assert_eq!(cluster.call(1, "PUBSUB NUMPAT"), Reply::Int(1));
    assert_eq!(cluster.call(2, "PUBSUB CHANNELS"), Reply::Array(vec![text("news")]));
    let mut got = std::mem::take(&mut cluster.pushed);
    got.sort_by_key(|(at, ..)| *at);
    let plain = Reply::Push(vec![text("message"), text("news"), text("hello")]);
    let by_pattern = Reply::Push(vec![text("pmessage"), text("n*"), text("news"), text("hello")]);
    assert_eq!(got, [(0, 50, by_pattern), (1, 51, plain.clone()), (2, 52, plain)]);
    cluster.cut = Some(2);
    cluster.part(&[2]);
    cluster.pass(1_500);
    assert_eq!(cluster.call(0, "PUBLISH news cut"), Reply::Int(2), "a partitioned node misses the message");
}

/// Sends these commands on one connection, whose client disconnects a moment later. Returns the
/// last.
fn ask_and_disconnect(cluster: &mut Cluster, at: usize, lines: &[&str]) -> (usize, u64) {
    let connection = ConnectionId(1_000 + cluster.next_request);
    let requests: Vec<u64> =
        lines.iter().map(|line| cluster.send_by(at, connection, request(line))).collect();
    cluster.pass(1);
    cluster.inputs.push_back((at, Input::StopWaiting { connection }));
    cluster.pass(2);
    (at, *requests.last().expect("a command"))
}

#[test]
fn a_pop_that_a_failover_delays_takes_nothing_that_was_pushed_after_the_disconnect() {
    for lines in [&["BLPOP q 0"][..], &["SET acknowledged 1", "BLPOP q 0"], &["BLPOP other q 0"]] {
        for (worker, producer) in [(1, 2), (2, 1)] {
            let mut cluster = Cluster::new(3, 1).upgraded();
            let leader = leader_of(&cluster, 0);
            let worker = (leader + worker) % 3;
            let producer = (leader + producer) % 3;
            cluster.kill(leader);
            let pop = ask_and_disconnect(&mut cluster, worker, lines);
            assert_eq!(cluster.call(producer, "RPUSH q job"), Reply::Int(1));
            cluster.outcome_of(pop.0, pop.1, "the pop");
            assert_eq!(cluster.call(producer, "LLEN q"), Reply::Int(1), "{lines:?}");
        }
    }
}

#[test]
fn a_client_that_has_half_closed_still_gets_an_element_that_was_there() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    for at in 0..3 {
        cluster.call(0, "RPUSH q early");
        let pop = ask_and_disconnect(&mut cluster, at, &["SET k 1", "BLPOP other q 0"]);
        assert_eq!(answer(&mut cluster, pop), element("q", "early"));
        let pop = ask_and_disconnect(&mut cluster, at, &["SET k 1", "RPUSH q own", "BLPOP q 0"]);
        assert_eq!(answer(&mut cluster, pop), element("q", "own"));
    }
}
