//! A simulated node with one shard, and a client that reaches it through the Redis frontend.

use crate::Argv;
use crate::arguments::{KEY, TARGET};
use crate::values::{self, Sample};
use bytes::{Buf, Bytes, BytesMut};
use datatypes::work;
use proto::commands::{Family, Row, parse};
use proto::ids::ConnectionId;
use proto::peer::sequencer::HOME;
use proto::request::command::Command;
use proto::resp::{Version, decode_reply, encode};
use proto::values::database::Database;
use proto::values::reply::Reply;
use resp::{Peer, Port, Readiness, Transport};
use sim::params::Params;
use sim::world::World;
use sim::world::schedule::MILLISECOND;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use storage::state::ShardState;

/// The last command of an exchange returns this.
const END_MARK: &str = "the-end";
/// A command without a reply after this long is blocked, or has turned replies off.
const TIMEOUT_MS: u64 = 20;
/// A new node replaces one that has logged more, because a simulated disk is small.
const MOST_LOGGED_BYTES: u64 = 64 * 1024 * 1024;

#[derive(Debug, Default)]
struct Wire {
    unread: Bytes,
    /// One piece for each write, so that no buffer has to grow.
    written: Vec<Vec<u8>>,
    is_closed: bool,
}

/// Both ends of a connection.
#[derive(Clone, Debug, Default)]
struct Socket(Arc<Mutex<Wire>>);

impl Socket {
    fn wire(&self) -> MutexGuard<'_, Wire> {
        self.0.lock().expect("there is one thread")
    }
}

impl io::Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut wire = self.wire();
        if wire.unread.is_empty() && !wire.is_closed {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let len = buffer.len().min(wire.unread.len());
        wire.unread.copy_to_slice(&mut buffer[..len]);
        Ok(len)
    }
}

impl io::Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.wire().written.push(bytes.to_vec());
        Ok(bytes.len())
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        slices.iter().filter(|slice| !slice.is_empty()).map(|slice| self.write(slice)).sum()
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Transport for Socket {
    fn has_buffered_input(&mut self) -> bool {
        !self.wire().unread.is_empty()
    }

    fn unread_bytes(&mut self) -> usize {
        self.wire().unread.len()
    }

    fn end_output(&mut self) {}

    fn is_plaintext(&self) -> bool {
        true
    }
}

/// Commands on a connection of their own.
pub(crate) struct Exchange {
    connection: ConnectionId,
    socket: Socket,
}

/// The size of the data that a case can use.
pub(crate) struct Data {
    pub(crate) bytes: u64,
    pub(crate) elements: usize,
}

pub(crate) struct Node(World);

impl Node {
    pub(crate) fn start() -> Node {
        // No case should pay for a snapshot of what the others have written.
        let params = Params { snapshot_log_bytes: u64::MAX / 4, ..Params::scripted(1, 1) };
        let mut world = World::scripted(params, |config| config.record_applied = false);
        world.start_cluster().expect("the node starts");
        world.run_for(200 * MILLISECOND).expect("the node runs");
        Node(world)
    }

    fn with_state<R>(&mut self, look: impl FnOnce(&ShardState) -> R) -> R {
        self.0
            .with_frontend(0, |_, core, _| look(core.shard_machine(HOME).expect("it has the shard").state()))
    }

    /// Gives `KEY` the value of a sample, and builds whatever an earlier case has deleted.
    pub(crate) fn install(&mut self, sample: &Sample, row: &Row) -> Data {
        let original = format!("sample:{}", sample.name);
        if self.0.with_frontend(0, |_, core, now| core.status(now).log.written_bytes) > MOST_LOGGED_BYTES {
            *self = Node::start();
        }
        if self.with_state(|state| state.get(b"m1").is_none()) {
            self.require(&values::surroundings());
        }
        if self.with_state(|state| state.get(original.as_bytes()).is_none()) {
            self.require(&sample.commands);
        }
        let copy = vec!["COPY".into(), original.into(), KEY.into(), "REPLACE".into()];
        self.require(&[vec!["DEL".into(), TARGET.into()], copy]);
        self.with_state(|state| match state.get(KEY.as_bytes()) {
            Some(item) if !row.key_usage.is_empty() || row.syntax == "key" => {
                let len = item.value.text().map_or(0, |text| text.len() as u64);
                let bytes = state.bytes_of(KEY.as_bytes()).unwrap_or(0).max(len);
                Data { bytes, elements: item.value.elements() }
            }
            _ if matches!(row.family, Family::Data(_)) => {
                Data { bytes: state.bytes(), elements: state.len() }
            }
            _ => Data { bytes: 0, elements: 0 },
        })
    }

    /// The work of these commands, as a leader estimates it for a transaction. `None` for those
    /// that no shard executes as a step.
    pub(crate) fn estimate(&mut self, commands: &[Argv]) -> Option<u64> {
        let step_of = |argv: &Argv| {
            let parsed =
                if argv[0] == "dump" { shard::dump::read(Database::MAIN, &argv[1]) } else { parse(argv) };
            match parsed.ok()? {
                Command::Blocking(blocking) => blocking.tries.first().map(|(_, step)| step.clone()),
                other => other.into_step(),
            }
        };
        // A transaction repeats one command.
        let step = step_of(&commands[commands.len() / 2]);
        let times = commands.len().saturating_sub(2).max(1) as u64;
        step.map(|step| self.with_state(|state| work::of_step(state, &step)).saturating_mul(times))
    }

    fn require(&mut self, commands: &[Argv]) {
        for some in commands.chunks(256) {
            let mut exchange = self.prepare(some);
            self.run(&mut exchange);
            let replies = self.finish(exchange);
            assert_eq!(replies.len(), some.len() + 1, "a command that builds a sample has no reply");
            assert_eq!(replies.iter().find(|reply| reply.is_error()), None);
        }
    }

    pub(crate) fn prepare(&mut self, commands: &[Argv]) -> Exchange {
        let mut request = BytesMut::new();
        for argv in commands.iter().chain([&vec!["PING".into(), END_MARK.into()]]) {
            encode(
                &Reply::Array(argv.iter().cloned().map(Reply::Bulk).collect()),
                Version::Resp2,
                &mut request,
            );
        }
        let socket = Socket::default();
        socket.wire().unread = request.freeze();
        let peer = Peer::new(([127, 0, 0, 1], 1).into(), Port::default());
        let transport = Box::new(socket.clone());
        let connection =
            self.0.with_frontend(0, |frontend, _, now| frontend.connect(peer, transport, now.mono));
        Exchange { connection, socket }
    }

    /// Lets the node read the commands, and runs it until it has replied to all.
    pub(crate) fn run(&mut self, exchange: &mut Exchange) {
        let end = format!("{END_MARK}\r\n");
        self.signal(exchange);
        for _ in 0..TIMEOUT_MS {
            self.0.run_for(MILLISECOND).expect("the node runs");
            if exchange.socket.wire().written.last().is_some_and(|last| last.ends_with(end.as_bytes())) {
                break;
            }
        }
    }

    /// Closes the connection, and returns the replies.
    pub(crate) fn finish(&mut self, exchange: Exchange) -> Vec<Reply> {
        let mut received = BytesMut::from(Bytes::from(exchange.socket.wire().written.concat()));
        exchange.socket.wire().is_closed = true;
        self.signal(&exchange);
        self.0.run_for(MILLISECOND).expect("the node runs");
        std::iter::from_fn(|| decode_reply(&mut received).ok().flatten()).collect()
    }

    fn signal(&mut self, exchange: &Exchange) {
        let is_closed = exchange.socket.wire().is_closed;
        let readiness = Readiness {
            is_readable: true,
            is_writable: true,
            is_hung_up: is_closed,
            is_read_closed: is_closed,
        };
        self.0.with_frontend(0, |frontend, _, _| frontend.ready(exchange.connection, readiness));
    }
}
