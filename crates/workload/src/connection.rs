//! A non-blocking connection with its buffers and its requests in flight.
//!
//! mio is edge-triggered, so reads and writes continue until the socket would block. The caller
//! chooses the requests and handles failures.

use crate::session::{Outcome, Session};
use mio::net::TcpStream;
use mio::{Interest, Poll, Token};
use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tls::{ClientTls, Socket};

/// The size of one read. A shorter read has drained the socket, so no second read follows.
const READ_BYTES: usize = 16 * 1024;
const INTEREST: Interest = Interest::READABLE.add(Interest::WRITABLE);

/// A request in flight.
struct InFlightRequest {
    id: u64,
    /// An identifier that the caller chose.
    tag: u64,
    sent_at: Instant,
}

/// The reply to a request.
pub struct Reply {
    /// The identifier that the caller gave the request.
    pub tag: u64,
    /// The time from queuing the request to parsing the reply.
    pub latency: Duration,
    /// The result of the request.
    pub outcome: Outcome,
}

/// One connection.
pub struct Connection {
    address: SocketAddr,
    stream: Socket<TcpStream>,
    session: Session,
    output: Vec<u8>,
    sent: usize,
    /// Keeps its length, because zeroing the buffer for each read would evict the CPU cache.
    input: Vec<u8>,
    /// The number of unparsed bytes at the start of `input`.
    received: usize,
    requests: VecDeque<InFlightRequest>,
}

impl Connection {
    /// Starts connecting. Requests can be queued immediately and are sent once the connection is
    /// established. `tls` includes the `HOST:PORT` that the certificate must be valid for.
    ///
    /// # Errors
    /// The socket could not be created or registered.
    pub fn open(
        poll: &Poll,
        token: Token,
        address: SocketAddr,
        session: Session,
        tls: Option<(&ClientTls, &str)>,
    ) -> std::io::Result<Connection> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        poll.registry().register(&mut stream, token, INTEREST)?;
        let mut stream = Socket::plain(stream);
        if let Some((tls, name)) = tls {
            stream.start_tls(tls.connection(name)?, &[]);
        }
        let mut output = Vec::new();
        session.handshake(&mut output);
        Ok(Connection {
            address,
            stream,
            session,
            output,
            sent: 0,
            input: Vec::new(),
            received: 0,
            requests: VecDeque::new(),
        })
    }

    /// Whether its TLS handshake is incomplete. [`Connection::receive`] advances it.
    pub(crate) fn is_handshaking(&self) -> bool {
        self.stream.tls().is_some_and(|tls| tls.is_handshaking())
    }

    /// Makes the poll report the socket's readiness again, as for a new connection.
    pub(crate) fn rearm(&mut self, poll: &Poll, token: Token) -> Result<(), String> {
        let result = poll.registry().reregister(self.stream.tcp_mut(), token, INTEREST);
        result.map_err(|error| format!("{}: {error}", self.address))
    }

    /// The address of the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The number of requests in flight.
    pub fn in_flight(&self) -> usize {
        self.requests.len()
    }

    /// The number of queued bytes that the socket has not accepted yet.
    pub fn unsent_bytes(&self) -> usize {
        self.output.len() - self.sent
    }

    /// The time at which the oldest request in flight was queued.
    pub fn oldest_sent_at(&self) -> Option<Instant> {
        self.requests.iter().map(|request| request.sent_at).min()
    }

    /// Queues a write.
    pub fn set(&mut self, key: &[u8], value: &[u8], tag: u64) {
        let id = self.session.set(key, value, &mut self.output);
        self.requests.push_back(InFlightRequest { id, tag, sent_at: Instant::now() });
    }

    /// Queues a read.
    pub fn get(&mut self, key: &[u8], tag: u64) {
        let id = self.session.get(key, &mut self.output);
        self.requests.push_back(InFlightRequest { id, tag, sent_at: Instant::now() });
    }

    /// Queues a read of the keys with these numbers.
    pub fn scan(&mut self, numbers: std::ops::Range<u64>, tag: u64) {
        let id = self.session.scan(numbers, &mut self.output);
        self.requests.push_back(InFlightRequest { id, tag, sent_at: Instant::now() });
    }

    /// Queues `SADD` if `add` is true, or else `SREM`.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], add: bool, tag: u64) {
        let id = self.session.toggle(set, member, add, &mut self.output);
        self.requests.push_back(InFlightRequest { id, tag, sent_at: Instant::now() });
    }

    /// Sends as much as the socket accepts.
    ///
    /// # Errors
    /// The connection failed. The message includes the address.
    pub fn flush(&mut self) -> Result<(), String> {
        self.write_output().map_err(|error| format!("{}: {error}", self.address))
    }

    fn write_output(&mut self) -> Result<(), String> {
        while self.sent < self.output.len() {
            match self.stream.write(&self.output[self.sent..]) {
                Ok(0) => return Err("connection closed".to_owned()),
                Ok(count) => self.sent += count,
                // The socket is full or still connecting. An event follows when it is writable.
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => {
                    // With a pipeline of large values, the buffer may never become empty.
                    if self.sent > self.unsent_bytes() {
                        self.output.drain(..std::mem::take(&mut self.sent));
                    }
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(describe(&error)),
            }
        }
        self.output.clear();
        self.sent = 0;
        Ok(())
    }

    /// Appends the replies that have arrived to `replies`.
    ///
    /// # Errors
    /// The connection failed, or the server violated the protocol. The message includes the
    /// address. `replies` still holds the earlier replies.
    pub fn receive(&mut self, replies: &mut Vec<Reply>) -> Result<(), String> {
        self.read_input(replies).map_err(|error| format!("{}: {error}", self.address))
    }

    fn read_input(&mut self, replies: &mut Vec<Reply>) -> Result<(), String> {
        let mut parsed = Vec::new();
        loop {
            let room = self.received..self.received + READ_BYTES;
            self.input.resize(self.input.len().max(room.end), 0);
            let read = self.stream.read(&mut self.input[room]);
            self.received += *read.as_ref().unwrap_or(&0);
            let emptied = match read {
                Ok(0) => return Err("connection closed by the server".to_owned()),
                Ok(count) => count < READ_BYTES && !self.stream.has_buffered_input(),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => {
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(describe(&error)),
            };
            let used = self.session.read(&self.input[..self.received], &mut self.output, &mut parsed);
            let now = Instant::now();
            for (id, outcome) in parsed.drain(..) {
                let index = self
                    .requests
                    .iter()
                    .position(|request| request.id == id)
                    .ok_or("received a reply to an unknown request")?;
                let request = self.requests.remove(index).expect("just found");
                replies.push(Reply { tag: request.tag, latency: now - request.sent_at, outcome });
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

fn describe(error: &std::io::Error) -> String {
    tls::explain(error).unwrap_or_else(|| error.to_string())
}
