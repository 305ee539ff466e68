//! Deterministic tests of the frontend with a real core. Transports are in memory, and time passes
//! only when a test says so. They use only the public interface.

#[path = "../../../node/tests/cluster/mod.rs"]
mod cluster;
mod connections;
mod exchanges;
mod statistics;

use crate::lock::{Mutex, locked};
use crate::security::Security;
use crate::{FirstWorker, Host, NodeSetup, Peer, Port, Readiness, RespFrontend, Transport};
use node::core::Core;
use node::io::{Input, Output};
use node::planted::Planted;
use proto::ids::ConnectionId;
use proto::time::{Mono, Now};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(super) fn peer(port: Port) -> Peer {
    Peer::new(([127, 0, 0, 1], 1).into(), port)
}

/// A host with nothing but a virtual clock.
#[derive(Debug)]
struct Clock(Mutex<Now>);

impl Clock {
    fn now(&self) -> Now {
        *locked(&self.0)
    }
}

impl Host for Clock {
    fn mono(&self) -> Mono {
        self.now().mono
    }

    fn wall_us(&self) -> u64 {
        self.now().wall_ms * 1_000
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.iter_mut().zip(self.mono().0.to_le_bytes()).for_each(|(byte, time)| *byte = time);
    }

    fn sleep(&self, span: Duration) {
        let mut now = locked(&self.0);
        *now = Now { mono: now.mono + span, wall_ms: now.wall_ms + span.as_millis() as u64 };
    }
}

#[derive(Debug, Default)]
struct Wire {
    sent: VecDeque<u8>,
    received: Vec<u8>,
    is_half_closed: bool,
    /// The error of the node's writes.
    write_error: Option<io::ErrorKind>,
    has_output_ended: bool,
}

/// Both ends of a connection.
#[derive(Clone, Debug)]
struct Client {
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
        match wire.write_error {
            Some(kind) => Err(kind.into()),
            None => wire.received.write_vectored(slices),
        }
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

/// A cluster of one node with four shards.
struct Node {
    frontend: RespFrontend,
    core: Core,
    disk: cluster::MemoryDisk,
    first: FirstWorker,
    security: Arc<Security>,
    clock: Arc<Clock>,
}

impl Node {
    fn start() -> Node {
        Node::with_bug(Planted::Nothing)
    }

    fn with_bug(planted: Planted) -> Node {
        let mut cluster = cluster::Cluster::with_bug(1, 4, planted).upgraded();
        cluster.pass(200);
        cluster.until("no disk job is in flight", |cluster| cluster.inputs.is_empty());
        let (mut core, now) = (cluster.cores[0].take().unwrap(), cluster.now);
        let clock = Arc::new(Clock(Mutex::new(now)));
        let setup = NodeSetup::new(clock.clone(), ([127, 0, 0, 1], 6379).into());
        let (security, frontend) = (setup.security.clone(), setup.start([&mut core], now.mono).remove(0));
        let first = FirstWorker::new(&frontend, now.mono);
        first.await_users(&core, now.mono);
        Node { frontend, core, disk: cluster.data_dirs[0].clone(), first, security, clock }
    }

    fn connect(&mut self) -> Client {
        let client = Client { id: ConnectionId(0), wire: Arc::default() };
        let id = self.frontend.connect(peer(Port::default()), Box::new(client.clone()), self.clock.mono());
        Client { id, ..client }
    }

    /// Changes a client's end, and reports that as the operating system would.
    fn signal(&mut self, client: &Client, change: impl FnOnce(&mut Wire)) {
        let mut wire = locked(&client.wire);
        change(&mut wire);
        let (is_hung_up, is_read_closed) = (wire.is_half_closed, wire.is_half_closed);
        self.frontend
            .ready(client.id, Readiness { is_readable: true, is_writable: true, is_hung_up, is_read_closed });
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

    /// Runs the driver's loop once for each millisecond.
    fn pass(&mut self, ms: u64) {
        let Node { frontend, core, disk, first, clock, .. } = self;
        let mut scratch = [0; 4_096];
        for _ in 0..ms {
            clock.sleep(Duration::from_millis(1));
            let now = clock.now();
            frontend.begin_turn(core, now);
            first.follow_users(core);
            frontend.turn(core, now, &mut scratch);
            core.step(now, Input::Tick);
            loop {
                for output in frontend.flush_core(core, now) {
                    if let Some(Output::Disk(job)) = frontend.deliver(output, core, now.mono, || now) {
                        let result = storage::disk::run(disk, &job.ops);
                        core.step(now, Input::DiskDone { job: job.id, result });
                    }
                }
                if !frontend.finish_delivery(core, || now) {
                    break;
                }
            }
            frontend.flush(core, now);
        }
    }

    /// Asserts that no client holds any memory.
    #[track_caller]
    fn assert_nothing_is_held(&self) {
        assert_eq!(self.frontend.held_bytes(), 0);
    }
}

#[test]
fn the_same_inputs_give_the_same_replies_in_any_node_of_a_process() {
    let run = || {
        let mut node = Node::start();
        let (monitor, client) = (node.connect(), node.connect());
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
