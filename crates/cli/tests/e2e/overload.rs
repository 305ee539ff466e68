//! An overloaded node rejects some requests with an error, applies none of those, and keeps serving
//! light clients. The overload benchmark measures the latencies.

use crate::support::frontends::{at, frontends};
use crate::support::harness::TestCluster;
use crate::support::split::{heal, isolate};
use quartet_client::SetOptions;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const CUT_OFF: u64 = 3;
const CONNECTIONS: usize = 40;
const COMMANDS: usize = 300;

fn key(connection: usize, command: usize) -> String {
    format!("flood:{connection}:{command}")
}

#[test]
#[ignore = "ci: starts processes"]
fn shed_commands_get_an_error_and_are_not_applied() {
    let mut cluster = TestCluster::start(3);
    cluster.wait_for_service();
    let address = cluster.node(CUT_OFF).resp.clone();
    let mut flood = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut stream = TcpStream::connect(&address).expect("a connection");
        // Replies widen the connection's window. After that only admission control limits it.
        // Naming a level keeps it open in the partition, even if this node is Sentinel's master.
        stream.write_all("GET@linearizable none\r\n".repeat(COMMANDS).as_bytes()).expect("sent");
        let mut answers = BufReader::new(stream.try_clone().expect("a socket")).lines();
        assert!((0..COMMANDS).all(|_| answers.next().expect("a reply").expect("a line") == "$-1"));
        flood.push(stream);
    }
    isolate(&mut cluster, CUT_OFF);
    // Far more commands than may be in flight, on a node that cannot commit anything now.
    for (connection, stream) in flood.iter_mut().enumerate() {
        let commands: String = (0..COMMANDS).map(|n| format!("SET {} v\r\n", key(connection, n))).collect();
        stream.write_all(commands.as_bytes()).expect("sent");
    }
    let [redis, http] = frontends(&cluster, CUT_OFF);
    for n in 0..50 {
        let key = format!("small:{n}");
        let value = n.to_string();
        redis.set(&key, &value, at("eventual")).expect("a weak write beside the flood");
        let told = http.get(&key, at("eventual")).expect("a weak read beside the flood");
        assert_eq!(told.value, Some(value));
    }
    let mut rejected = Vec::new();
    for (connection, stream) in flood.into_iter().enumerate() {
        let mut answers = BufReader::new(stream).lines();
        for command in 0..COMMANDS {
            let answer = answers.next().expect("an answer to each").expect("a line");
            if answer.starts_with("-TRYAGAIN overloaded: ") {
                rejected.push(key(connection, command));
            } else {
                // The node had started this command, and returns the usual errors.
                assert!(answer.starts_with("-CLUSTERDOWN ") || answer.starts_with("-UNKNOWN "), "{answer}");
            }
        }
    }
    let all = CONNECTIONS * COMMANDS;
    assert!(rejected.len() > all / 2, "only {} of {all} were refused", rejected.len());
    heal(&mut cluster);
    let client = cluster.client();
    for key in rejected.iter().step_by(10) {
        assert_eq!(client.get(key).expect("a read"), None, "{key} was refused");
    }
    client.set("after", "v", &SetOptions::new()).expect("a write");
}

#[test]
#[ignore = "ci: starts processes"]
fn commands_delayed_by_their_own_client_are_not_shed() {
    let cluster = TestCluster::start(3);
    let client = cluster.client();
    client.set("long", vec![b'x'; 1 << 20], &SetOptions::new()).expect("a write");
    // The client requests more than its buffer holds, and waits longer before it reads than a
    // command may be queued.
    let mut stream = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    stream.write_all("GET long\r\n".repeat(30).as_bytes()).expect("sent");
    // One slow command fills the window of this connection for longer than that.
    let mut slow = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    let commands = "WAIT 7 2500\r\n".to_owned() + &"GET none\r\n".repeat(30);
    slow.write_all(commands.as_bytes()).expect("sent");
    std::thread::sleep(Duration::from_secs(2));
    let mut lines = BufReader::new(stream).lines();
    for n in 0..30 {
        let head = lines.next();
        let value = lines.next();
        assert_eq!(head.expect("a reply").expect("a line"), "$1048576", "answer {n}");
        assert_eq!(value.expect("a value").expect("a line").len(), 1 << 20);
    }
    let mut lines = BufReader::new(slow).lines();
    assert!(lines.next().expect("a reply").expect("a line").starts_with(':'));
    for n in 0..30 {
        assert_eq!(lines.next().expect("a reply").expect("a line"), "$-1", "answer {n}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn all_commands_pipelined_before_a_half_close_get_replies() {
    let cluster = TestCluster::start(3);
    let mut stream = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    // With the default deadline, a stall of one second sheds the queued commands.
    stream.write_all(b"CONSISTENCY linearizable DEADLINE 60000\r\n").expect("sent");
    stream.read_exact(&mut [0; b"+OK\r\n".len()]).expect("a reply");
    let commands: String = (0..2_000).map(|n| format!("INCR counter\r\nECHO {n}\r\n")).collect();
    stream.write_all(commands.as_bytes()).expect("sent");
    stream.shutdown(std::net::Shutdown::Write).expect("a half-close");
    let lines: Vec<String> = BufReader::new(stream).lines().map(|line| line.expect("a line")).collect();
    assert_eq!(lines.len(), 2_000 * 3);
    for (n, answers) in lines.chunks(3).enumerate() {
        assert_eq!(answers[0], format!(":{}", n + 1));
        assert_eq!(answers[2], n.to_string());
    }
}

#[test]
#[ignore = "soak: slow"]
fn a_pipeline_survives_a_majority_paused_for_more_than_half_of_its_deadline() {
    const SETS: usize = 10_000;
    let mut cluster = TestCluster::start(3);
    cluster.wait_for_service();
    let mut stream = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    let mut answers = BufReader::new(stream.try_clone().expect("a socket")).lines();
    let mut answer = || answers.next().expect("a reply").expect("a line");
    // Replies widen the connection's window. After that only admission control limits it.
    let warm = "CONSISTENCY linearizable DEADLINE 40000\r\n".to_owned() + &"GET none\r\n".repeat(COMMANDS);
    stream.write_all(warm.as_bytes()).expect("sent");
    assert_eq!(answer(), "+OK");
    assert!((0..COMMANDS).all(|_| answer() == "$-1"));
    for id in 2..=3 {
        cluster.pause(id);
    }
    // The node reads all commands at once, and can start only the first few.
    let commands: String = (0..SETS).map(|n| format!("SET k{n} v\r\n")).collect();
    stream.write_all(commands.as_bytes()).expect("sent");
    // The length of the fault: just over half of the deadline.
    std::thread::sleep(Duration::from_secs(21));
    for id in 2..=3 {
        cluster.resume(id);
    }
    for n in 0..SETS {
        assert_eq!(answer(), "+OK", "command {n}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_client_that_reads_late_is_served_and_one_that_never_reads_is_closed() {
    const ECHOES: usize = 2_500;
    let cluster = TestCluster::start(1);
    let text = "x".repeat(10_000);
    let question = format!("*2\r\n$4\r\nECHO\r\n$10000\r\n{text}\r\n");
    let answer = format!("$10000\r\n{text}\r\n");
    let mut stream = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    stream.write_all(question.repeat(ECHOES).as_bytes()).expect("all is taken");
    let mut answers = vec![0; answer.len() * ECHOES];
    stream.read_exact(&mut answers).expect("all is answered");
    assert!(answers == answer.repeat(ECHOES).as_bytes());
    let mut mute = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    let more = question.repeat(1_000);
    let ended = (0..30).find_map(|_| mute.write_all(more.as_bytes()).err()).expect("it is not read for ever");
    std::assert_matches!(ended.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe, "{ended}");
}
