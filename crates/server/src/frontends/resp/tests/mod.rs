//! Deterministic tests of the frontend with a real core. Transports are in memory, and time passes
//! only when a test says so.

#[path = "../../../../../node/tests/cluster/mod.rs"]
mod cluster;
mod connections;
mod exchanges;
mod statistics;

use super::connection::Peer;
use super::*;
use crate::config::Config;
use crate::security::{Security, locked};
use node::io::Output;
use observe::metrics::Metrics;
use std::sync::Mutex;

pub(super) fn peer(port: Port) -> Peer {
    Peer { id: 0, remote: ([127, 0, 0, 1], 1).into(), local: None, port, certificate: Default::default() }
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
    index: usize,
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
    poll: mio::Poll,
    now: Now,
}

impl Node {
    fn start() -> Node {
        let mut cluster = cluster::Cluster::new(1, 4).upgraded();
        cluster.pass(200);
        cluster.until("no disk job is in flight", |cluster| cluster.inputs.is_empty());
        let (mut core, now) = (cluster.cores[0].take().unwrap(), cluster.now);
        let (config, metrics) = (Config::new("unused".into()), Arc::new(Metrics::new()));
        let settings = Settings::new(config.listen.clone(), config.resp_port, false, 100);
        core.run_scripts_with(Box::new(scripts::LuaScripts::new(settings.script_budget().clone())));
        let security = Security::start(&config, false, &metrics).unwrap();
        security.load_users(&core.metadata().users);
        let shared = Shared::new(Common {
            security,
            rdb_jobs: crate::backup::rdb_jobs::RdbJobs::new(
                config.data.clone(),
                Box::new(|_, _| None),
                metrics.clone(),
            ),
            sentinel: Arc::new(Sentinel::new(&config)),
            metrics,
            slow_log: SlowLog::new(&settings),
            settings,
            buffers: Buffers::default(),
            max_clients: 100,
            started: now.mono,
            run_id: String::new(),
            listening: ([127, 0, 0, 1], config.resp_port).into(),
        });
        let poll = mio::Poll::new().unwrap();
        let frontend =
            RespFrontend::new(Default::default(), 0, poll.registry(), &core, Arc::default(), shared).unwrap();
        Node { frontend, core, disk: cluster.data_dirs[0].clone(), poll, now }
    }

    fn connect(&mut self) -> Client {
        let (index, frontend) = (self.frontend.free_index(), &mut self.frontend);
        let client = Client { index, wire: Arc::default() };
        frontend.open.fetch_add(1, Ordering::Relaxed);
        frontend.accepted_count += 1;
        let transport = Box::new(client.clone());
        frontend.open_connection(
            (index, frontend.accepted_count),
            peer(Port::default()),
            transport,
            None,
            self.now.mono,
        );
        client
    }

    /// Changes a client's end, and reports that as the operating system would.
    fn signal(&mut self, client: &Client, change: impl FnOnce(&mut Wire)) {
        let mut wire = locked(&client.wire);
        change(&mut wire);
        let (is_hung_up, is_read_closed) = (wire.is_half_closed, wire.is_half_closed);
        self.frontend.ready(
            client.index,
            Readiness { is_readable: true, is_writable: true, is_hung_up, is_read_closed },
        );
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
        let Node { frontend, core, disk, poll, now } = self;
        let mut scratch = [0; 4_096];
        for _ in 0..ms {
            *now = Now { mono: now.mono + Duration::from_millis(1), wall_ms: now.wall_ms + 1 };
            let now = *now;
            frontend.take_core_inputs().into_iter().for_each(|input| core.step(now, input));
            frontend.turn(poll.registry(), core, now, &mut scratch);
            core.step(now, Input::Tick);
            for output in core.flush(now) {
                match output {
                    Output::Answer { connection, request, outcome, achieved } => {
                        frontend.complete(connection, request, outcome, achieved, now.mono);
                    }
                    Output::Disk(job) => {
                        core.step(
                            now,
                            Input::DiskDone { job: job.id, result: storage::disk::run(disk, &job.ops) },
                        );
                    }
                    Output::MembersChanged => {
                        frontend.shared.security.follow_users(&core.metadata().users, false)
                    }
                    _ => {}
                }
            }
            frontend.flush(core, now);
        }
    }

    /// Asserts that no client holds any memory.
    #[track_caller]
    fn assert_nothing_is_held(&self) {
        let Buffers { requests, replies } = &self.frontend.shared.buffers;
        assert_eq!((requests.bytes(), replies.bytes()), (0, 0));
    }
}
