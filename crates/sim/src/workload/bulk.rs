//! A client that sets many keys to values of one size, and only counts the outcomes. Stories and
//! the traffic checker use it. Its writes are in no history.

use crate::clients::call::Call;
use crate::clients::sockets::{Owner, SocketId};
use crate::world::World;
use bytes::Bytes;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

/// What a client writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bulk {
    /// The number of writes. Each has its own key.
    pub(crate) writes: u64,
    pub(crate) value_bytes: usize,
    pub(crate) level: Level,
    /// The most writes in flight.
    pub(crate) window: u64,
    /// With `None`, the default deadline applies.
    pub(crate) deadline_ms: Option<u64>,
}

/// One such client.
#[derive(Debug)]
pub(crate) struct BulkWriter {
    bulk: Bulk,
    number: u64,
    socket: SocketId,
    value: Bytes,
    sent: u64,
    acknowledged: u64,
    failures: Vec<ErrorKind>,
}

impl BulkWriter {
    /// A client whose keys differ from those of clients with other numbers, if the node serves.
    pub(crate) fn connect(world: &mut World, node: usize, number: u64, bulk: Bulk) -> Option<BulkWriter> {
        let socket = world.connect(node, Owner::Controller)?;
        let value = vec![b'x'; bulk.value_bytes].into();
        Some(BulkWriter { bulk, number, socket, value, sent: 0, acknowledged: 0, failures: Vec::new() })
    }

    /// Sends the next write, if one is left and the window has room. Returns whether it did.
    pub(crate) fn send(&mut self, world: &mut World) -> bool {
        self.receive(world);
        if self.sent == self.bulk.writes || self.in_flight() == self.bulk.window {
            return false;
        }
        self.sent += 1;
        let mut call = Call::new(format!("SET@{} bulk-{}-{}", self.bulk.level, self.number, self.sent));
        call.consistency.deadline_ms = self.bulk.deadline_ms;
        world.send_call(self.socket, &call.arg(self.value.clone()));
        true
    }

    /// Counts the replies that have arrived. If the connection has ended, the client stops, and
    /// counts the writes in flight as failed.
    pub(crate) fn receive(&mut self, world: &mut World) {
        while let Some(response) = world.sockets.take_response(|socket| socket == self.socket) {
            match response.outcome {
                Outcome::Done { reply: Reply::Error(_), .. } => self.failures.push(ErrorKind::Invalid),
                Outcome::Done { .. } => self.acknowledged += 1,
                Outcome::Failed(failure) => self.failures.push(failure.kind),
            }
        }
        if !world.sockets.is_open(self.socket) {
            self.stop();
            self.failures.extend(vec![ErrorKind::Closed; self.in_flight() as usize]);
        }
    }

    /// Sends nothing more.
    pub(crate) fn stop(&mut self) {
        self.bulk.writes = self.sent;
    }

    /// Whether every write has been sent and has its reply.
    pub(crate) fn is_done(&self) -> bool {
        self.sent == self.bulk.writes && self.in_flight() == 0
    }

    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// The error of each write that has failed.
    pub(crate) fn failures(&self) -> &[ErrorKind] {
        &self.failures
    }

    fn in_flight(&self) -> u64 {
        self.sent - self.acknowledged - self.failures.len() as u64
    }
}
