//! Edge cases of the Redis protocol: rejected commands in a pipeline, clients that disconnect
//! early, and more clients than the connection limit.
//!
//! One node serves all of these tests, with a low limit of file descriptors.

use crate::support::harness::TestCluster;
use crate::support::socket::{connect_tcp, until};
use crate::support::web;
use cli::dev::Host;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};

/// The node's limit of file descriptors, so low that clients alone could use them up.
const DESCRIPTORS: usize = 300;
/// The number of clients that come at once.
const CROWD: usize = 2 * DESCRIPTORS;

/// One connection, read by lines.
struct Client(BufReader<TcpStream>);

impl Client {
    fn new(cluster: &TestCluster) -> Client {
        let stream = connect_tcp(&cluster.node(1).resp);
        Client(BufReader::new(stream))
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("sent");
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a reply");
        line.trim_end().to_owned()
    }

    /// Pipelines these commands, and returns this many lines of the replies.
    fn send_commands(&mut self, commands: &str, lines: usize) -> Vec<String> {
        self.send((commands.replace('\n', "\r\n") + "\r\n").as_bytes());
        (0..lines).map(|_| self.line()).collect()
    }

    /// Everything received until the node closes its side.
    fn rest(mut self) -> String {
        let mut rest = Vec::new();
        self.0.read_to_end(&mut rest).expect("a clean end");
        String::from_utf8_lossy(&rest).into_owned()
    }
}

#[track_caller]
fn assert_prefixes(answers: &[String], beginnings: &[&str]) {
    assert_eq!(answers.len(), beginnings.len());
    let fit = answers.iter().zip(beginnings).all(|(answer, beginning)| answer.starts_with(beginning));
    assert!(fit, "{answers:?} are not {beginnings:?}");
}

#[test]
#[ignore = "ci: starts processes"]
fn misbehaving_clients_do_not_affect_others() {
    let limit = format!("ulimit -n {DESCRIPTORS}; exec \"$0\" \"$@\"");
    let launcher = ["sh", "-c", &limit].map(Into::into).to_vec();
    let mut cluster = TestCluster::start_with(1, |plan| {
        plan.hosts = vec![Host { address: "127.0.0.1".to_owned(), launcher }];
    });
    commands_after_a_rejected_one_are_rejected(&cluster);
    http_requests_are_not_executed(&cluster);
    commands_sent_before_a_disconnect_are_executed(&cluster);
    oversized_and_malformed_input_gets_an_error(&cluster);
    if cfg!(target_os = "linux") {
        idle_clients_are_probed(&cluster);
    }
    idle_clients_time_out(&cluster);
    excess_clients_get_an_error_and_the_node_survives(&mut cluster);
}

fn commands_after_a_rejected_one_are_rejected(cluster: &TestCluster) {
    let mut client = Client::new(cluster);
    let answers = client.send_commands("MULTI\nSET m 1\nNONSENSE\nEXEC\nEXISTS m", 5);
    assert_prefixes(&answers, &["+OK", "+QUEUED", "-ERR unknown command", "-EXECABORT", ":0"]);
    let answers = client.send_commands("SELECT 16\nSET s 1\nPING\nSELECT 0\nEXISTS s", 5);
    assert_prefixes(&answers, &["-ERR DB index", "-ERR nothing was applied", "+PONG", "+OK", ":0"]);
    let answers = client.send_commands("SELECT 16\nMULTI\nRESET\nSET r 1", 4);
    assert_prefixes(&answers, &["-ERR DB index", "+OK", "+RESET", "+OK"]);
    let answers =
        client.send_commands("CONSISTENCY strong\nSET c 1\nPING\nCONSISTENCY sequential\nEXISTS c", 5);
    assert_prefixes(&answers, &["-LEVEL unknown", "-ERR nothing was applied", "+PONG", "+OK", ":0"]);
    let commands = "SESSION RESUME nonsense\nSET c 1\nSESSION TOKEN\nPING\nRESET\nEXISTS c";
    let nothing = "-ERR nothing was applied";
    assert_prefixes(
        &client.send_commands(commands, 6),
        &["-ERR ", nothing, nothing, "+PONG", "+RESET", ":0"],
    );
    // An interactive client reads the error before its next command, and keeps its previous
    // settings.
    for rejected in ["CONSISTENCY strong", "SESSION RESUME nonsense", "SESSION RESUME"] {
        for _ in 0..20 {
            assert_prefixes(&client.send_commands(rejected, 1), &["-"]);
            assert_prefixes(&client.send_commands("SET c 1", 1), &["+OK"]);
        }
    }
    let answers =
        client.send_commands("CLIENT REPLY SKIP\nCLIENT REPLY ON\nCLIENT REPLY SKIP\nGET r\nPING", 2);
    assert_prefixes(&answers, &["+OK", "+PONG"]);
}

fn http_requests_are_not_executed(cluster: &TestCluster) {
    for head in ["POST / HTTP/1.1\nContent-Type: text/plain\n", "PUT / HTTP/1.1\nhost: 127.0.0.1"] {
        let mut client = Client::new(cluster);
        client.send_commands(&format!("{head}\n\nSET from-a-page 1\nSET from-a-page 2"), 0);
        let answers = client.rest();
        assert!(!answers.contains("OK"), "{answers}");
    }
    assert_prefixes(&Client::new(cluster).send_commands("EXISTS from-a-page", 1), &[":0"]);
}

fn commands_sent_before_a_disconnect_are_executed(cluster: &TestCluster) {
    const SENT: usize = 100;
    let mut here = Client::new(cluster);
    // One client closes both sides without reading, one closes its own direction, and one sends
    // `QUIT`.
    for (name, end) in [("gone", ""), ("half", ""), ("quit", "QUIT\n")] {
        let mut client = Client::new(cluster);
        let commands: String = (0..SENT).map(|n| format!("SADD {name} {n}\n")).collect();
        client.send_commands(&(commands + end), 0);
        if name == "half" {
            client.0.get_mut().shutdown(Shutdown::Write).expect("half a socket");
            assert_eq!(client.rest().lines().filter(|line| *line == ":1").count(), SENT);
        } else {
            drop(client);
        }
        until(name, || here.send_commands(&format!("SCARD {name}"), 1) == [format!(":{SENT}")]);
    }
}

fn oversized_and_malformed_input_gets_an_error(cluster: &TestCluster) {
    let mut client = Client::new(cluster);
    let value = vec![b'x'; 9 << 20];
    client.send(format!("*3\r\n$4\r\nSADD\r\n$4\r\nlong\r\n${}\r\n", value.len()).as_bytes());
    client.send(&value);
    assert_prefixes(&client.send_commands("\nEXISTS long", 2), &["-ERR value is longer than 8 MiB", ":0"]);
    // Malformed input closes the connection, but only after the client has read the error.
    client.send(b"*1\r\n:5\r\n");
    client.send(&value);
    assert_prefixes(&[client.rest()], &["-ERR Protocol error: expected '$'"]);
}

/// Only Linux shows the timers of sockets.
fn idle_clients_are_probed(cluster: &TestCluster) {
    let mut client = Client::new(cluster);
    assert_prefixes(&client.send_commands("PING", 1), &["+PONG"]);
    let port =
        |address: std::io::Result<std::net::SocketAddr>| format!(":{:04X}", address.expect("one").port());
    let own = port(client.0.get_ref().local_addr());
    let theirs = port(client.0.get_ref().peer_addr());
    // Until the reply is acknowledged, the table shows the retransmission timer instead.
    until("a keep-alive timer runs", || {
        let table = std::fs::read_to_string("/proc/net/tcp").expect("Linux shows it");
        let socket = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()).find(|fields| {
            fields[1].ends_with(&theirs) && fields[2].ends_with(&own) // from the node's side
        });
        socket.expect("the node's socket")[5].starts_with("02:")
    });
}

fn idle_clients_time_out(cluster: &TestCluster) {
    let mut idle = Client::new(cluster);
    assert_prefixes(
        &idle.send_commands("CONFIG SET timeout soon\nCONFIG SET timeout 1", 2),
        &["-ERR CONFIG SET failed", "+OK"],
    );
    assert_eq!(idle.rest(), "", "closed when it had been silent for a second");
    assert_prefixes(&Client::new(cluster).send_commands("CONFIG SET timeout 0", 1), &["+OK"]);
}

fn excess_clients_get_an_error_and_the_node_survives(cluster: &mut TestCluster) {
    let mut first = Client::new(cluster);
    assert_prefixes(&first.send_commands("PING", 1), &["+PONG"]);
    let crowd: Vec<Client> = (0..CROWD).map(|_| Client::new(cluster)).collect();
    let mut served = 0;
    let mut rejected = 0;
    for client in &crowd {
        let mut stream = client.0.get_ref();
        // The node may have closed a rejected connection already.
        let _closed = stream.write_all(b"PING\r\n");
        let mut answer = [0; 64];
        match stream.read(&mut answer) {
            Ok(n) if answer[..n].starts_with(b"+PONG") => served += 1,
            Ok(n) if answer[..n].starts_with(b"-ERR max number of clients reached") => rejected += 1,
            other => panic!("neither a reply nor an error: {other:?}"),
        }
    }
    assert!(served > 50 && rejected > DESCRIPTORS, "{served} served, {rejected} refused");
    // Meanwhile the node creates new WAL segments and serves health checks.
    let value = vec![b'x'; 1 << 20];
    for n in 0..20 {
        first.send(format!("*3\r\n$3\r\nSET\r\n$1\r\nv\r\n${}\r\n", value.len()).as_bytes());
        first.send(&value);
        first.send(b"\r\n");
        assert_prefixes(&[first.line()], &["+OK"]);
        if n % 10 == 0 {
            assert_eq!(web::get(&cluster.node(1).http, "/healthz").status, 200);
        }
    }
    assert!(cluster.exits().is_empty(), "the node lives");
    drop(crowd);
    until("there is room again", || Client::new(cluster).send_commands("PING", 1) == ["+PONG"]);
}
