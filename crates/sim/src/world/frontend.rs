//! The real Redis frontend of one simulated worker, and the node's ends of its connections.
//!
//! A connection has unlimited buffers, so a write never blocks. Not here: the order of a turn
//! (`cores`), and the clients' ends (`clients::sockets`).

use crate::clients::Position;
use crate::clients::sockets::SocketId;
use bytes::{Buf, BytesMut};
use node::Core;
use proto::ids::{ConnectionId, RequestId};
use proto::request::outcome::{Achieved, Outcome};
use proto::request::script_calls::ScriptCalls;
use proto::time::{Mono, Now};
use resp::{Peer, Port, Readiness, RespFrontend, Transport};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use worker::io::Output;

/// The most that one read returns.
const READ_BYTES: usize = 16 * 1024;

type Outcomes = Vec<(Position, (Outcome, Achieved))>;

/// Bytes on their way to a client.
#[derive(Debug)]
pub(crate) struct Written {
    pub socket: SocketId,
    pub bytes: BytesMut,
    /// The outcomes that the core has produced for this connection since the last write.
    pub outcomes: Outcomes,
    /// Whether the connection ends after them.
    pub is_last: bool,
}

impl Written {
    pub(crate) fn end_of(socket: SocketId) -> Written {
        Written { socket, bytes: BytesMut::new(), outcomes: Vec::new(), is_last: true }
    }
}

#[derive(Debug, Default)]
struct Stream {
    /// `None` until the frontend has accepted it.
    connection: Option<ConnectionId>,
    unread: BytesMut,
    is_hung_up: bool,
    outcomes: Outcomes,
}

/// What the operating system keeps for the connections of one worker.
#[derive(Debug, Default)]
struct Kernel {
    streams: BTreeMap<SocketId, Stream>,
    sockets: BTreeMap<ConnectionId, SocketId>,
    written: Vec<Written>,
}

impl Kernel {
    fn stream(&mut self, socket: SocketId) -> &mut Stream {
        self.streams.get_mut(&socket).expect("a stream lives as long as its transport")
    }
}

/// A world has one thread, but the frontend's traits require locks.
pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[derive(Debug)]
struct SimTransport {
    socket: SocketId,
    kernel: Arc<Mutex<Kernel>>,
}

impl io::Read for SimTransport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut kernel = locked(&self.kernel);
        let stream = kernel.stream(self.socket);
        if stream.unread.is_empty() && !stream.is_hung_up {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let len = buffer.len().min(stream.unread.len());
        stream.unread.copy_to_slice(&mut buffer[..len]);
        Ok(len)
    }
}

impl io::Write for SimTransport {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[io::IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        let mut kernel = locked(&self.kernel);
        let mut bytes = BytesMut::new();
        for slice in slices {
            bytes.extend_from_slice(slice);
        }
        let len = bytes.len();
        let outcomes = std::mem::take(&mut kernel.stream(self.socket).outcomes);
        kernel.written.push(Written { socket: self.socket, bytes, outcomes, is_last: false });
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Transport for SimTransport {
    fn has_buffered_input(&mut self) -> bool {
        false
    }

    fn unread_bytes(&mut self) -> usize {
        locked(&self.kernel).stream(self.socket).unread.len()
    }

    fn end_output(&mut self) {
        locked(&self.kernel).written.push(Written::end_of(self.socket));
    }

    fn is_plaintext(&self) -> bool {
        true
    }
}

impl Drop for SimTransport {
    fn drop(&mut self) {
        self.end_output();
        let mut kernel = locked(&self.kernel);
        if let Some(Stream { connection: Some(connection), .. }) = kernel.streams.remove(&self.socket) {
            kernel.sockets.remove(&connection);
        }
    }
}

/// The frontend of one worker.
pub(crate) struct Frontend {
    pub(crate) resp: RespFrontend,
    kernel: Arc<Mutex<Kernel>>,
    /// The connections that wait to be accepted.
    backlog: Vec<(SocketId, Port)>,
    scratch: Vec<u8>,
}

impl Frontend {
    pub(super) fn new(resp: RespFrontend) -> Frontend {
        Frontend { resp, kernel: Arc::default(), backlog: Vec::new(), scratch: vec![0; READ_BYTES] }
    }

    /// Adds a connection to the backlog.
    pub(super) fn open(&mut self, socket: SocketId, port: Port) {
        locked(&self.kernel).streams.insert(socket, Stream::default());
        self.backlog.push((socket, port));
    }

    /// Accepts the connections of the backlog. Returns whether there were any.
    pub(super) fn accept(&mut self, now: Mono) -> bool {
        let backlog = std::mem::take(&mut self.backlog);
        for &(socket, port) in &backlog {
            let peer = Peer::new(([127, 0, 0, 1], socket.0 as u16).into(), port);
            let connection =
                self.resp.connect(peer, Box::new(SimTransport { socket, kernel: self.kernel.clone() }), now);
            locked(&self.kernel).stream(socket).connection = Some(connection);
            locked(&self.kernel).sockets.insert(connection, socket);
            self.receive(socket, Some(BytesMut::new()));
        }
        !backlog.is_empty()
    }

    pub(super) fn has(&self, socket: SocketId) -> bool {
        locked(&self.kernel).streams.contains_key(&socket)
    }

    /// Takes a client's bytes, or the end of them.
    pub(super) fn receive(&mut self, socket: SocketId, bytes: Option<BytesMut>) {
        let mut kernel = locked(&self.kernel);
        let stream = kernel.stream(socket);
        stream.is_hung_up |= bytes.is_none();
        stream.unread.unsplit(bytes.unwrap_or_default());
        if let Stream { connection: Some(connection), is_hung_up, .. } = *stream {
            self.resp.ready(
                connection,
                Readiness { is_readable: true, is_writable: true, is_hung_up, is_read_closed: is_hung_up },
            );
        }
    }

    /// Reads commands, and passes them to the core.
    pub(super) fn read_clients(&mut self, core: &mut Core, now: Now) {
        self.resp.turn(core, now, &mut self.scratch);
    }

    /// Serves the bursts of reads, and flushes the core.
    pub(super) fn flush_core(&mut self, core: &mut Core, now: Now) -> Vec<Output> {
        let outputs = self.resp.flush_core(core, now);
        for read in &core.take_reads_in_bursts() {
            self.copy_outcome(read, Position::before);
        }
        outputs
    }

    /// Handles an output of the core, or returns it if it is for the driver.
    pub(super) fn deliver(&mut self, output: Output, core: &mut Core, now: Now) -> Option<Output> {
        self.copy_outcome(&output, Position::of);
        self.resp.deliver(output, core, now.mono, || now)
    }

    /// Sends the outcome of a request along with its connection's next bytes.
    fn copy_outcome(&self, output: &Output, position: fn(RequestId) -> Position) {
        if let Output::Answer { connection, request, outcome, achieved } = output {
            let mut kernel = locked(&self.kernel);
            if let Some(&socket) = kernel.sockets.get(connection) {
                let mut outcome = outcome.clone();
                if let Outcome::Done { reply, .. } = &mut outcome {
                    ScriptCalls::detach(reply);
                }
                kernel.stream(socket).outcomes.push((position(*request), (outcome, achieved.clone())));
            }
        }
    }

    pub(super) fn has_written(&self) -> bool {
        !locked(&self.kernel).written.is_empty()
    }

    pub(super) fn take_written(&mut self) -> Vec<Written> {
        std::mem::take(&mut locked(&self.kernel).written)
    }
}
