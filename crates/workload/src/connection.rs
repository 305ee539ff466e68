//! A non-blocking connection to one address, with its unsent bytes, its incomplete input and its
//! requests in flight.
//!
//! mio reports readiness on edges, so both directions go on until the socket has no more. Not here:
//! the next request, and what to do when the connection breaks.

use crate::session::{Outcome, Session};
use mio::net::TcpStream;
use mio::{Interest, Poll, Token};
use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Room for one read. A read that does not fill it has emptied the socket, so there is no second
/// one.
const READ_BYTES: usize = 16 * 1024;

/// A request in flight.
struct Flight {
    id: u64,
    /// The caller's name for it.
    tag: u64,
    since: Instant,
}

/// A request that was answered.
pub struct Landed {
    /// The caller's name for it.
    pub tag: u64,
    /// From the request to the answer.
    pub took: Duration,
    /// The answer.
    pub outcome: Outcome,
}

/// One connection.
pub struct Connection {
    stream: TcpStream,
    session: Session,
    output: Vec<u8>,
    sent: usize,
    /// It keeps its length: to clear the room for each read would empty the processor's cache.
    input: Vec<u8>,
    /// So many bytes of `input` have come and are not used yet.
    received: usize,
    flights: VecDeque<Flight>,
}

impl Connection {
    /// Begins to connect. The caller may make requests at once; they are sent when the connection
    /// stands.
    ///
    /// # Errors
    /// The socket could not be made or registered.
    pub fn open(
        poll: &Poll,
        token: Token,
        address: SocketAddr,
        session: Session,
    ) -> std::io::Result<Connection> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        poll.registry().register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        let mut output = Vec::new();
        session.greet(&mut output);
        Ok(Connection {
            stream,
            session,
            output,
            sent: 0,
            input: Vec::new(),
            received: 0,
            flights: VecDeque::new(),
        })
    }

    /// The number of requests in flight.
    pub fn in_flight(&self) -> usize {
        self.flights.len()
    }

    /// The bytes of requests that the socket has not taken yet.
    pub fn unsent_bytes(&self) -> usize {
        self.output.len() - self.sent
    }

    /// The time at which the oldest request in flight was made.
    pub fn waits_since(&self) -> Option<Instant> {
        self.flights.iter().map(|flight| flight.since).min()
    }

    /// Asks to write a key.
    pub fn set(&mut self, key: &[u8], value: &[u8], tag: u64) {
        let id = self.session.set(key, value, &mut self.output);
        self.flights.push_back(Flight { id, tag, since: Instant::now() });
    }

    /// Asks for a key's value.
    pub fn get(&mut self, key: &[u8], tag: u64) {
        let id = self.session.get(key, &mut self.output);
        self.flights.push_back(Flight { id, tag, since: Instant::now() });
    }

    /// Asks for the values of the keys with these numbers.
    pub fn scan(&mut self, numbers: std::ops::Range<u64>, tag: u64) {
        let id = self.session.scan(numbers, &mut self.output);
        self.flights.push_back(Flight { id, tag, since: Instant::now() });
    }

    /// Asks to put a member into a set, or to remove it.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], is_in: bool) {
        let id = self.session.toggle(set, member, is_in, &mut self.output);
        self.flights.push_back(Flight { id, tag: 0, since: Instant::now() });
    }

    /// Sends as much as the socket takes.
    ///
    /// # Errors
    /// The connection broke, or was never made.
    pub fn flush(&mut self) -> Result<(), String> {
        while self.sent < self.output.len() {
            match self.stream.write(&self.output[self.sent..]) {
                Ok(0) => return Err("closed".to_owned()),
                Ok(count) => self.sent += count,
                // The connection does not stand yet. The edge for it is still to come.
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => {
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        self.output.clear();
        self.sent = 0;
        Ok(())
    }

    /// Appends the requests that were answered to `landed`.
    ///
    /// # Errors
    /// The connection broke, or the input is not of the protocol. `landed` has the earlier answers
    /// all the same.
    pub fn receive(&mut self, landed: &mut Vec<Landed>) -> Result<(), String> {
        let mut answers = Vec::new();
        loop {
            let room = self.received..self.received + READ_BYTES;
            self.input.resize(self.input.len().max(room.end), 0);
            let read = self.stream.read(&mut self.input[room]);
            self.received += *read.as_ref().unwrap_or(&0);
            let emptied = match read {
                Ok(0) => return Err("closed by the server".to_owned()),
                Ok(count) => count < READ_BYTES,
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => {
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.to_string()),
            };
            let used = self.session.read(&self.input[..self.received], &mut self.output, &mut answers);
            let now = Instant::now();
            for (id, outcome) in answers.drain(..) {
                let index = self
                    .flights
                    .iter()
                    .position(|flight| flight.id == id)
                    .ok_or("an answer to a request that is not on its way")?;
                let flight = self.flights.remove(index).expect("just found");
                landed.push(Landed { tag: flight.tag, took: now - flight.since, outcome });
            }
            let used = used?;
            if used > 0 {
                self.input.copy_within(used..self.received, 0);
                self.received -= used;
            }
            if emptied {
                return Ok(());
            }
        }
    }
}
