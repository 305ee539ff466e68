//! Tests of the Redis frontend that need control over single bytes, half-closed connections or
//! failing writes. Each brings its own transports to a scripted world.

mod budgets;
mod bursts;
mod connections;
mod crowds;
mod exchanges;
mod listings;
mod open_users;
mod statistics;
mod workers;

use instruments::Planted;
use proto::ids::ConnectionId;
use resp::{Peer, Port, Readiness, Transport};
use sim::params::Params;
use sim::world::World;
use sim::world::schedule::MILLISECOND;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

fn peer(port: Port) -> Peer {
    Peer::new(([127, 0, 0, 1], 1).into(), port)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap()
}

#[derive(Debug, Default)]
struct Wire {
    sent: VecDeque<u8>,
    received: Vec<u8>,
    is_half_closed: bool,
    /// The error of the node's writes.
    write_error: Option<io::ErrorKind>,
    /// How many more bytes the node can write, if that is limited.
    write_room: Option<usize>,
    has_output_ended: bool,
}

/// Both ends of a connection.
#[derive(Clone, Debug)]
struct Client {
    node: usize,
    id: ConnectionId,
    wire: Arc<Mutex<Wire>>,
}

impl Client {
    /// The lines that it has received since the last call, separated by spaces.
    fn replies(&self) -> String {
        let bytes = std::mem::take(&mut locked(&self.wire).received);
        String::from_utf8_lossy(&bytes).lines().collect::<Vec<_>>().join(" ")
    }

    fn is_dropped(&self) -> bool {
        Arc::strong_count(&self.wire) == 1
    }
}

impl io::Read for Client {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut wire = locked(&self.wire);
        if wire.sent.is_empty() && !wire.is_half_closed {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        wire.sent.make_contiguous();
        wire.sent.read(buffer)
    }
}

impl io::Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[io::IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        let mut wire = locked(&self.wire);
        if let Some(kind) =
            wire.write_error.or((wire.write_room == Some(0)).then_some(io::ErrorKind::WouldBlock))
        {
            return Err(kind.into());
        }
        let mut written = 0;
        for slice in slices {
            let length = slice.len().min(wire.write_room.map_or(usize::MAX, |room| room - written));
            wire.received.extend_from_slice(&slice[..length]);
            written += length;
        }
        wire.write_room = wire.write_room.map(|room| room - written);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Transport for Client {
    fn has_buffered_input(&mut self) -> bool {
        false
    }

    fn unread_bytes(&mut self) -> usize {
        locked(&self.wire).sent.len()
    }

    fn end_output(&mut self) {
        locked(&self.wire).has_output_ended = true;
    }

    fn is_plaintext(&self) -> bool {
        true
    }
}

/// A cluster. `start` makes one of one node with four shards.
struct Node(World);

impl Node {
    fn start() -> Node {
        Node::with_bug(Planted::Nothing)
    }

    fn with_bug(planted: Planted) -> Node {
        let mut node = Node(World::scripted(Params::scripted(1, 4), move |config| config.planted = planted));
        node.0.start_cluster().unwrap();
        node.pass(200);
        node
    }

    fn connect(&mut self) -> Client {
        self.connect_as(peer(Port::default()))
    }

    fn connect_as(&mut self, peer: Peer) -> Client {
        self.connect_to(0, peer)
    }

    fn connect_to(&mut self, node: usize, peer: Peer) -> Client {
        let client = Client { node, id: ConnectionId(0), wire: Arc::default() };
        let transport = Box::new(client.clone());
        let id = self.0.with_frontend(node, |frontend, _, now| frontend.connect(peer, transport, now.mono));
        Client { id, ..client }
    }

    /// Changes a client's end, and reports that as the operating system would.
    fn signal(&mut self, client: &Client, change: impl FnOnce(&mut Wire)) {
        let mut wire = locked(&client.wire);
        change(&mut wire);
        let is_hung_up = wire.is_half_closed;
        let is_read_closed = wire.is_half_closed;
        let readiness = Readiness { is_readable: true, is_writable: true, is_hung_up, is_read_closed };
        self.0.with_frontend(client.node, |frontend, _, _| frontend.ready(client.id, readiness));
    }

    /// Sends commands that are separated by semicolons.
    fn send(&mut self, client: &Client, commands: &str) {
        self.signal(client, |wire| wire.sent.extend((commands.replace("; ", "\r\n") + "\r\n").bytes()));
    }

    /// Sends them, and returns the replies that do not have to wait for anything.
    fn call(&mut self, client: &Client, commands: &str) -> String {
        self.send(client, commands);
        self.pass(100);
        client.replies()
    }

    fn pass(&mut self, ms: u64) {
        self.0.run_for(ms * MILLISECOND).unwrap();
    }

    /// Asserts that no client holds any memory.
    #[track_caller]
    fn assert_nothing_is_held(&mut self) {
        assert_eq!(self.0.with_frontend(0, |frontend, _, _| frontend.held_bytes()), 0);
    }
}

#[test]
fn the_same_inputs_give_the_same_replies_in_any_node_of_a_process() {
    let run = || {
        let mut node = Node::start();
        let monitor = node.connect();
        let client = node.connect();
        node.call(&monitor, "CONFIG SET slowlog-log-slower-than 0; MONITOR");
        node.call(&client, r#"EVAL "return redis.call('set', 'k', math.random(1000000))" 1 k"#);
        let commands =
            "GET k; TIME; AUTH a b; ACL LOG; ACL GENPASS; SLOWLOG GET; CLIENT LIST; INFO all; PING";
        [node.call(&client, commands), monitor.replies()]
    };
    let first = run();
    assert!(first[0].ends_with("+PONG") && first[1].contains("lua]"), "{first:?}");
    assert_eq!(first, run());
}
