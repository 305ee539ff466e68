//! A client that sets many keys to values of one size, and only counts the outcomes. Stories and
//! the traffic checker use it. Its writes are in no history.

use bytes::Bytes;
use node::io::Input;
use proto::command::Request;
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, RequestId};
use proto::level::Level;
use proto::outcome::Outcome;
use proto::reply::Reply;

/// The connections of these clients have numbers from here on, above those of all others.
const FIRST_CONNECTION: u64 = 1 << 56;

/// What a client writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bulk {
    /// The number of writes. Each has its own key.
    pub(crate) writes: u64,
    pub(crate) value_bytes: usize,
    pub(crate) level: Level,
    /// The most writes in flight.
    pub(crate) window: u64,
    pub(crate) deadline_ms: u64,
}

/// One such client.
#[derive(Debug)]
pub(crate) struct BulkWriter {
    bulk: Bulk,
    number: u64,
    value: Bytes,
    sent: u64,
    acknowledged: u64,
    failures: Vec<ErrorKind>,
}

impl BulkWriter {
    /// A client whose connection and keys differ from those of clients with other numbers.
    pub(crate) fn new(number: u64, bulk: Bulk) -> BulkWriter {
        let value = Bytes::from(vec![b'x'; bulk.value_bytes]);
        BulkWriter { bulk, number, value, sent: 0, acknowledged: 0, failures: Vec::new() }
    }

    pub(crate) fn connection(&self) -> ConnectionId {
        ConnectionId(FIRST_CONNECTION + self.number)
    }

    /// The next request, if one is left and the window has room.
    pub(crate) fn next_request(&mut self) -> Option<Input> {
        if self.sent == self.bulk.writes || self.in_flight() == self.bulk.window {
            return None;
        }
        self.sent += 1;
        let name = Bytes::from(format!("SET@{}", self.bulk.level.name()));
        let key = Bytes::from(format!("bulk-{}-{}", self.number, self.sent));
        let parsed = proto::commands::parse_request(&[name, key, self.value.clone()]).expect("a valid SET");
        let body = Request { deadline_ms: Some(self.bulk.deadline_ms), ..parsed.request };
        Some(Input::Request { connection: self.connection(), request: RequestId(self.sent), body })
    }

    /// Counts a reply if it is for this client. Returns whether it was.
    pub(crate) fn receives(&mut self, connection: ConnectionId, outcome: &Outcome) -> bool {
        if connection != self.connection() {
            return false;
        }
        match outcome {
            Outcome::Done { reply: Reply::Error(_), .. } => self.failures.push(ErrorKind::Invalid),
            Outcome::Done { .. } => self.acknowledged += 1,
            Outcome::Failed(failure) => self.failures.push(failure.kind),
        }
        true
    }

    /// Sends nothing more.
    pub(crate) fn stop(&mut self) {
        self.bulk.writes = self.sent;
    }

    /// Stops, and counts the writes in flight as failed.
    pub(crate) fn disconnect(&mut self) {
        self.stop();
        self.failures.extend(vec![ErrorKind::Closed; self.in_flight() as usize]);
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
