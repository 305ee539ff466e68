//! Blocking commands end with their client's connection, and consume nothing afterwards.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, until};
use proto::values::reply::Reply;
use resp::limits::MAX_CONNECTION_REQUEST_BYTES;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// How a client ends its connection.
#[derive(Clone, Copy, Debug)]
enum Ending {
    Close,
    Reset,
    HalfClose,
}

impl Ending {
    fn apply(self, mut client: Socket) {
        match self {
            Ending::Close => {}
            Ending::Reset => {
                socket2::SockRef::from(&client.stream).set_linger(Some(Duration::ZERO)).expect("a socket");
            }
            Ending::HalfClose => {
                client.stream.shutdown(Shutdown::Write).expect("a socket");
                assert_eq!(client.try_reply(), None, "the node closes without a reply, as Redis does");
            }
        }
    }
}

/// A blocking command, the write that would serve it, and the command that must then find the
/// element.
const CASES: [(&str, &str, &str); 10] = [
    ("BLPOP jobs 0", "RPUSH jobs job", "LPOP jobs"),
    ("BRPOP other jobs 0", "RPUSH jobs job", "LPOP jobs"),
    ("BLMPOP 0 2 other jobs LEFT", "RPUSH jobs job", "LPOP jobs"),
    ("BLMOVE jobs taken LEFT LEFT 0", "RPUSH jobs job", "LPOP jobs"),
    ("BRPOPLPUSH jobs taken 0", "RPUSH jobs job", "LPOP jobs"),
    ("BZPOPMIN ranked 0", "ZADD ranked 1 job", "ZPOPMIN ranked"),
    ("BZPOPMAX ranked 0", "ZADD ranked 1 job", "ZPOPMIN ranked"),
    ("BZMPOP 0 1 ranked MIN", "ZADD ranked 1 job", "ZPOPMIN ranked"),
    ("XREAD BLOCK 0 STREAMS events $", "XADD events * a job", "XREADGROUP GROUP g live STREAMS events >"),
    (
        "XREADGROUP GROUP g dead BLOCK 0 STREAMS events >",
        "XADD events * a job",
        "XREADGROUP GROUP g live STREAMS events >",
    ),
];

fn connect(cluster: &TestCluster, node: u64, database: u8) -> Socket {
    let mut client = Socket::connect(&cluster.node(node).resp);
    client.send(&format!("SELECT {database}\nCONSISTENCY linearizable DEADLINE 60000"));
    assert!(!client.reply().is_error() && !client.reply().is_error());
    client
}

fn is_only_client(observer: &mut Socket) -> bool {
    observer.info("blocked_clients") == 0 && observer.info("connected_clients") == 1
}

#[test]
fn a_disconnected_client_takes_no_element_and_runs_nothing_that_it_pipelined() {
    let cluster = TestCluster::start(3);
    for database in [0, 1] {
        for (node, ending) in (1..).zip([Ending::Close, Ending::Reset, Ending::HalfClose]) {
            let mut producer = connect(&cluster, node, database);
            producer.call("XGROUP CREATE events g $ MKSTREAM");
            for (blocking, push, take) in CASES {
                for pipelined in ["", "\nSET after 1\nBLPOP jobs 0"] {
                    let mut worker = connect(&cluster, node, database);
                    worker.send(&format!("{blocking}{pipelined}"));
                    until("the worker blocks", || producer.info("blocked_clients") == 1);
                    ending.apply(worker);
                    until("the node drops the worker", || is_only_client(&mut producer));
                    assert!(!producer.call(push).is_error());
                    let taken = format!("{:?}", producer.call(take));
                    assert!(taken.contains("job"), "{blocking}, {ending:?}, database {database}: {taken}");
                    assert_eq!(producer.call("EXISTS after taken"), Reply::Int(0));
                }
            }
        }
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_disconnect_is_noticed_wherever_it_falls_in_a_pipeline() {
    let cluster = TestCluster::start(1);
    let mut observer = connect(&cluster, 1, 0);

    // Commands that need not wait still run and reply, up to the first one that would block.
    observer.call("RPUSH ready first");
    let mut client = connect(&cluster, 1, 0);
    client.send("SET before 1\nBLPOP empty ready 0\nRESET\nBLPOP jobs 0\nSET after 1");
    client.stream.shutdown(Shutdown::Write).expect("a socket");
    let replies: Vec<Reply> = std::iter::from_fn(|| client.try_reply()).collect();
    assert_eq!(replies.len(), 3, "{replies:?}");
    assert_eq!(replies[1], Reply::Array(vec![Reply::bulk("ready"), Reply::bulk("first")]));
    assert_eq!(observer.call("EXISTS before after"), Reply::Int(1));

    // A pop over several slots that finds nothing has not blocked.
    let mut client = connect(&cluster, 1, 0);
    client.send("LMPOP 2 empty jobs LEFT\nPING");
    client.stream.shutdown(Shutdown::Write).expect("a socket");
    assert_eq!(std::iter::from_fn(|| client.try_reply()).count(), 2);

    // The end of the stream is behind more data than the socket buffers hold.
    let mut client = connect(&cluster, 1, 0);
    client.send("BLPOP jobs 0");
    for _ in 0..3 {
        client.send_words(&[b"SET".as_slice(), b"after", &vec![b'x'; 7 << 20]]);
    }
    drop(client);
    until("the node drops the client", || is_only_client(&mut observer));
    assert_eq!(observer.call("EXISTS after"), Reply::Int(0));

    // WAIT blocks too: a single node never has five replicas.
    let mut client = connect(&cluster, 1, 0);
    client.send("SET written 1\nWAIT 5 0\nWAIT 5 0");
    assert!(!client.reply().is_error());
    drop(client);
    until("the node drops the client", || is_only_client(&mut observer));

    // Beyond the input limit the node could not see a disconnect, so the wait ends with an error.
    let mut client = connect(&cluster, 1, 0);
    client.send("BLPOP jobs 0");
    let writes = MAX_CONNECTION_REQUEST_BYTES / (1 << 20) + 2;
    for _ in 0..writes {
        client.send_words(&[b"SET".as_slice(), b"large", &vec![b'x'; 1 << 20]]);
    }
    std::assert_matches!(client.reply(), Reply::Error(text) if text.starts_with("UNBLOCKED too much"));
    assert!((0..writes).all(|_| !client.reply().is_error()));

    assert_eq!(observer.call("RPUSH jobs job"), Reply::Int(1));
    assert_eq!(observer.call("LPOP jobs"), Reply::bulk("job"));
}

#[test]
#[ignore = "soak: slow"]
fn a_long_freeze_of_the_node_does_not_count_as_unread_replies() {
    let cluster = TestCluster::start(1);
    let mut clients: Vec<Socket> = (0..20).map(|_| connect(&cluster, 1, 0)).collect();
    // A busy node handles input before it checks its timeouts.
    let mut busy = TcpStream::connect(&cluster.node(1).resp).expect("a connection");
    std::thread::spawn(move || {
        let commands = "PING\n".repeat(3_000);
        let mut replies = vec![0; 1 << 20];
        while busy.write_all(commands.as_bytes()).is_ok() && busy.read(&mut replies).is_ok() {}
    });
    std::thread::sleep(Duration::from_millis(300));
    cluster.pause(1);
    for client in &mut clients {
        client.send("MULTI\nSET a 1\nSET b 1\nEXEC\nPING");
    }
    std::thread::sleep(Duration::from_secs(125));
    cluster.resume(1);
    for client in &mut clients {
        assert!((0..5).all(|_| client.try_reply().is_some()), "the node has closed the connection");
    }
}
