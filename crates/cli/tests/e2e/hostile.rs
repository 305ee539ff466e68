//! Bad input at every port. No node crashes or holds memory without bound, and other clients are
//! served.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use proto::ids::NodeId;
use proto::peer::frame::Frame;
use proto::peer::versions::Versions;
use quartet_client::SetOptions;
use resp::limits::MAX_REPLY_BYTES;
use seeded::Random;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

const MIB: u64 = 1024 * 1024;

fn noise(random: &mut Random, n: usize) -> Vec<u8> {
    (0..n).map(|_| random.bits() as u8).collect()
}

/// A good message with a few wrong bytes.
fn mutated(random: &mut Random, seed: &[u8]) -> Vec<u8> {
    let mut bytes = seed.to_vec();
    for _ in 0..=random.index(4) {
        let at = random.index(bytes.len());
        match random.index(5) {
            0 => bytes[at] = random.bits() as u8,
            1 => bytes.truncate(at + 1),
            2 => bytes.insert(at, random.bits() as u8),
            3 => bytes[at] ^= 1 << random.index(8),
            _ => {
                let piece = bytes[at..].to_vec();
                bytes.extend(piece);
            }
        }
    }
    bytes
}

const RESP: [&[u8]; 6] = [
    b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n",
    b"SET k v\r\nGET k\r\n",
    b"*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n*1\r\n$4\r\nPING\r\n",
    b"*9\r\n$4\r\nWITH\r\n$1\r\nk\r\n$12\r\nlinearizable\r\n$2\r\nID\r\n$3\r\na:1\r\n$4\r\nMETA\r\n$2\r\nDO\r\n$3\r\nGET\r\n$1\r\nk\r\n",
    b"*4\r\n$4\r\nSCAN\r\n$1\r\n0\r\n$5\r\nMATCH\r\n$3\r\n*?[\r\n",
    b"*2\r\n$7\r\nCLUSTER\r\n$5\r\nSLOTS\r\n*1000000000\r\n$-1\r\n",
];
const HTTP: [&[u8]; 4] = [
    b"GET /kvs/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
    b"PUT /kvs/k?ttl=1s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\nIf-Match: \"7\"\r\n\r\nabc",
    b"PUT /kvs/%00%ff HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
    b"GET /admin/status HTTP/1.1\r\nHost: localhost\r\nDeadline: 99999999999999999999\r\nAuthorization: Basic !!!\r\n\r\n",
];

/// The bytes of a loopback peer without a cluster: the two messages of a handshake, then an empty
/// frame.
fn peer_messages() -> Vec<u8> {
    // A nonce, the purpose "bootstrap", and no cluster, node, incarnation, target node or secret.
    let hello = [&[7; 32][..], &[1, 0, 0, 0, 0, 0]].concat();
    // No proof, no rejection.
    let verdict = [0, 0];
    let mut bytes = Vec::new();
    for (kind, payload) in [(1, &hello[..]), (2, &verdict[..])] {
        bytes.extend(b"QTH1");
        bytes.extend([Versions::OURS.newest, kind]);
        bytes.extend((payload.len() as u16).to_le_bytes());
        bytes.extend(payload);
    }
    let source = NodeId(2);
    let destination = NodeId(1);
    let frame = Frame {
        version: Versions::FIRST,
        source,
        destination,
        cores: Default::default(),
        hops_left: 1,
        first_sent_ms: 1,
        messages: Vec::new(),
    };
    bytes.extend(frame.encode());
    bytes
}

/// Sends bytes, closes its own direction, and reads for a moment.
fn throw(at: &str, bytes: &[u8]) {
    let Ok(mut stream) = TcpStream::connect(at) else { panic!("{at} does not answer") };
    stream.set_read_timeout(Some(Duration::from_millis(2))).expect("a timeout");
    stream.set_write_timeout(Some(Duration::from_millis(500))).expect("a timeout");
    // The node may close the connection at any time.
    let _hung_up = stream.write_all(bytes).and_then(|()| stream.shutdown(Shutdown::Write));
    let _nothing = stream.read(&mut [0; 4096]);
}

#[test]
#[ignore = "ci: starts processes"]
fn ten_thousand_bad_strings_at_three_ports_crash_nothing() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    client.set("good", "kept", &SetOptions::new()).expect("a write");
    let node = cluster.node(1).clone();
    let mut random = Random::new(7);
    let peer = peer_messages();
    for round in 0..10_000 {
        let (at, seeds): (&str, &[&[u8]]) = match round % 3 {
            0 => (&node.resp, &RESP),
            1 => (&node.http, &HTTP),
            _ => (&node.peer, &[&peer]),
        };
        let bytes = match random.index(4) {
            0 => {
                let length = 1 + random.index(400);
                noise(&mut random, length)
            }
            _ => {
                let seed = seeds[random.index(seeds.len())];
                mutated(&mut random, seed)
            }
        };
        throw(at, &bytes);
        if round % 1000 == 0 {
            assert!(cluster.exits().is_empty(), "a node died in round {round}");
        }
    }
    assert!(cluster.exits().is_empty(), "a node died");
    cluster.wait_for_service();
    assert_eq!(client.get("good").expect("a read").as_deref(), Some(&b"kept"[..]));
    let limit = 400 * MIB;
    assert!(cluster.resident_bytes(1) < limit, "node 1 has {} bytes", cluster.resident_bytes(1));
    // The connections of the flood are gone. Each node still returns a status.
    for id in cluster.ids() {
        cluster.view(id).expect("a status");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn announced_bytes_are_not_reserved_and_unread_replies_are_bounded() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let value = vec![b'x'; 256 * 1024];
    client.set("big", &value, &SetOptions::new()).expect("a write");
    let at = cluster.node(1).resp.clone();
    let before = cluster.resident_bytes(1);

    let announcing: Vec<TcpStream> = (0..50)
        .map(|_| {
            let mut stream = TcpStream::connect(&at).expect("a connection");
            let _refused = stream.write_all(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870912\r\nsome of it");
            stream
        })
        .collect();
    let pipelining: Vec<TcpStream> = (0..50)
        .map(|_| {
            let mut stream = TcpStream::connect(&at).expect("a connection");
            stream.set_nonblocking(true).expect("a socket");
            let request = b"*2\r\n$3\r\nGET\r\n$3\r\nbig\r\n".repeat(200);
            for _ in 0..20 {
                // The socket is meant to become full.
                let _full = stream.write(&request);
            }
            stream
        })
        .collect();

    // All the while the node serves a client that behaves.
    let end = Instant::now() + Duration::from_secs(5);
    let mut served = 0;
    let mut most = 0;
    while Instant::now() < end || served < 50 {
        assert!(Instant::now() < end + TIMEOUT, "only {served} operations were served");
        let key = format!("ok:{served}");
        client.set(&key, "v", &SetOptions::new()).expect("a write");
        assert_eq!(client.get(&key).expect("a read").as_deref(), Some(&b"v"[..]));
        served += 1;
        most = most.max(cluster.resident_bytes(1));
    }
    let grown = most.saturating_sub(before);
    // The limit for buffered replies, and half as much for frames in flight and memory that the
    // allocator retains. The clients requested 200 times the limit; the rest waits in the sockets.
    // Replies from a shard that node 1 leads share one value and use almost no memory.
    assert!(grown < MAX_REPLY_BYTES as u64 * 3 / 2, "node 1 grew by {} MiB", grown / MIB);
    assert!(cluster.exits().is_empty(), "a node died");
    drop((announcing, pipelining));
    cluster.wait_for_service();
}
