//! A connection that this node opens to a peer and reopens when it breaks. This node's frames are
//! sent on it.
//!
//! States: waiting for the next attempt, resolving, connecting, handshaking, up. Each step has a
//! timeout. Failed attempts back off up to one second, with jitter, unless another member connects.
//! While the link is up, the peer sends a heartbeat byte every 500 ms. After three seconds without
//! one this node reconnects, because TCP stays silent for a long time after a partition has healed.

use super::accepted::{HANDSHAKE_TIMEOUT, SILENCE_TIMEOUT};
use super::busy::BUSY;
use super::delay_queue::DelayQueue;
use super::handshake::{HandshakeError, Hello, Rejection};
use super::opening::{Opening, tls_error};
use bytes::{Bytes, BytesMut};
use metadata::Address;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use proto::limits::MAX_LINK_QUEUE_BYTES;
use proto::time::Mono;
use resp::support::WriteQueue;
use std::io::{self, ErrorKind, Read};
use std::net::SocketAddr;
use std::time::Duration;
use tls::Socket;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_BACKOFF: Duration = Duration::from_millis(25);
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// After this many failed attempts, a link is down for long enough to have a noticeable backoff.
const OUTAGE_FAILURES: u32 = 4;
/// An attempt that has no reply after this time was probably lost in an outage.
const LIKELY_CONNECT_TIME: Duration = Duration::from_millis(300);
/// Longer than an attempt, so that another link that flaps cannot interrupt all of them.
const EARLY_RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// One connection to one address.
#[derive(Debug)]
pub(super) struct Dialled {
    pub address: Address,
    pub state: State,
    pub is_readable: bool,
    pub queue: WriteQueue,
    /// An injected fault cuts the link (`faults`): frames are dropped, and heartbeats are ignored.
    pub is_cut: bool,
    /// The injected delay of each frame, if any.
    pub delay: Option<Duration>,
    /// The frames that are held back now.
    pub held: DelayQueue,
    /// Bytes received after the handshake on a connection for fault requests. Other connections
    /// only receive heartbeats.
    pub answers: BytesMut,
    /// Whether this is a connection for fault requests.
    pub is_for_faults: bool,
    /// A busy notice was read and is not reported yet.
    pub has_busy_notice: bool,
    /// Whether the last byte from the other side was a busy notice.
    is_peer_busy: bool,
    candidates: Vec<SocketAddr>,
    failures: u32,
    /// When the backoff may next be skipped.
    next_early_retry: Mono,
    /// How many of the latest attempts found the port closed.
    refused_attempts: usize,
    last_error: String,
}

/// The state of the connection.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // there are a few dozen links
pub(super) enum State {
    /// The next attempt begins at this time.
    Waiting { until: Mono },
    /// The resolver looks up the name.
    Resolving { until: Mono },
    /// The operating system connects.
    Connecting { stream: TcpStream, until: Mono },
    /// Hellos and verdicts.
    Handshaking { stream: Socket<TcpStream>, opening: Opening, buffer: BytesMut, until: Mono },
    /// Frames flow.
    Up { stream: Socket<TcpStream>, last_received: Mono },
}

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing to report.
    Nothing,
    /// The link is up.
    Up(Hello),
}

impl Dialled {
    pub(super) fn new(address: Address, now: Mono) -> Dialled {
        Dialled {
            address,
            state: State::Waiting { until: now },
            is_readable: false,
            queue: WriteQueue::default(),
            is_cut: false,
            delay: None,
            held: DelayQueue::default(),
            answers: BytesMut::new(),
            is_for_faults: false,
            has_busy_notice: false,
            is_peer_busy: false,
            candidates: Vec::new(),
            failures: 0,
            next_early_retry: now,
            refused_attempts: 0,
            last_error: String::new(),
        }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, State::Up { .. })
    }

    /// Whether every IP address of the host has been tried without success.
    pub(super) fn has_failed(&self) -> bool {
        self.failures as usize >= self.candidates.len().max(1)
    }

    /// Whether the port is closed at every IP address of the host.
    pub(super) fn is_refused(&self) -> bool {
        self.refused_attempts >= self.candidates.len().max(1)
    }

    /// Records whether a failed attempt found the port closed.
    pub(super) fn count_refused(&mut self, is_refused: bool) {
        self.refused_attempts = if is_refused { self.refused_attempts.saturating_add(1) } else { 0 };
    }

    /// When it needs its next turn, even if no event comes.
    pub(super) fn deadline(&self) -> Mono {
        match &self.state {
            State::Waiting { until }
            | State::Resolving { until }
            | State::Connecting { until, .. }
            | State::Handshaking { until, .. } => *until,
            State::Up { last_received, .. } => *last_received + SILENCE_TIMEOUT,
        }
    }

    /// Whether the time has come to begin an attempt.
    pub(super) fn is_due(&self, now: Mono) -> bool {
        matches!(self.state, State::Waiting { until } if now >= until)
    }

    /// Whether a connection attempt is due or in progress.
    pub(super) fn is_attempting(&self, now: Mono) -> bool {
        match self.state {
            State::Waiting { until } => now >= until,
            State::Resolving { .. } | State::Connecting { .. } | State::Handshaking { .. } => true,
            State::Up { .. } => false,
        }
    }

    /// Skips the backoff after an outage, because the network may have healed.
    pub(super) fn retry_now(&mut self, now: Mono) {
        let is_idle = match self.state {
            State::Waiting { .. } => true,
            State::Connecting { until, .. } => {
                !self.is_readable && now + CONNECT_TIMEOUT > until + LIKELY_CONNECT_TIME
            }
            State::Resolving { .. } | State::Handshaking { .. } | State::Up { .. } => false,
        };
        if is_idle && self.failures >= OUTAGE_FAILURES && now >= self.next_early_retry {
            self.next_early_retry = now + EARLY_RETRY_INTERVAL;
            self.state = State::Waiting { until: now };
        }
    }

    /// Waits for the resolver.
    pub(super) fn resolving(&mut self, now: Mono) {
        self.state = State::Resolving { until: now + RESOLVE_TIMEOUT };
    }

    /// Connects to one of these addresses, rotating through them on failures.
    pub(super) fn connect(
        &mut self,
        found: Vec<SocketAddr>,
        registry: &Registry,
        token: Token,
        now: Mono,
    ) -> Result<(), LinkError> {
        self.candidates = found;
        let Some(&target) = self.candidates.get(self.failures as usize % self.candidates.len().max(1)) else {
            return Err(LinkError::Broken(format!("cannot resolve host name {}", self.address.host)));
        };
        let begun = (|| -> io::Result<TcpStream> {
            let mut stream = TcpStream::connect(target)?;
            registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
            Ok(stream)
        })();
        let stream = begun.map_err(|error| LinkError::connecting(&error))?;
        self.state = State::Connecting { stream, until: now + CONNECT_TIMEOUT };
        Ok(())
    }

    /// The socket became writable for the first time, or broke. `begin` makes this side's
    /// handshake.
    pub(super) fn connected(
        &mut self,
        now: Mono,
        begin: impl FnOnce(bool) -> Opening,
    ) -> Result<(), LinkError> {
        let State::Connecting { stream, .. } = &self.state else { return Ok(()) };
        if let Ok(Some(error)) | Err(error) = stream.take_error() {
            return Err(LinkError::connecting(&error));
        }
        let remote = match stream.peer_addr() {
            Ok(remote) => remote,
            Err(error) if error.kind() == ErrorKind::NotConnected => return Ok(()),
            Err(error) => return Err(LinkError::connecting(&error)),
        };
        super::tune(stream);
        let mut opening = begin(super::is_loopback(&remote));
        let until = now + HANDSHAKE_TIMEOUT;
        let waiting = State::Waiting { until: now };
        let State::Connecting { stream, .. } = std::mem::replace(&mut self.state, waiting) else {
            unreachable!()
        };
        let mut stream = Socket::plain(stream);
        opening.send(&mut stream);
        self.state = State::Handshaking { stream, opening, buffer: BytesMut::new(), until };
        self.is_readable = true;
        Ok(())
    }

    /// Reads the bytes that are there.
    pub(super) fn read(
        &mut self,
        now: Mono,
        scratch: &mut [u8],
        wanted: impl Fn(&Hello) -> Option<Rejection>,
    ) -> Result<Step, LinkError> {
        let mut joined = None;
        while self.is_readable {
            let (State::Handshaking { stream, .. } | State::Up { stream, .. }) = &mut self.state else {
                break;
            };
            let n = match stream.read(scratch) {
                Ok(0) => return Err(LinkError::Broken("the peer closed the connection".into())),
                Ok(n) => n,
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    return Err(match tls_error(&error) {
                        Some(why) if !self.is_up() => LinkError::Handshake(why),
                        _ => LinkError::Broken(error.to_string()),
                    });
                }
            };
            self.is_readable = n > 0;
            match &mut self.state {
                State::Up { .. } if self.is_cut || n == 0 => {}
                State::Up { last_received, .. } if self.is_for_faults => {
                    *last_received = now;
                    self.answers.extend_from_slice(&scratch[..n]);
                }
                // Other connections carry only heartbeats and busy notices in this direction.
                State::Up { last_received, stream } => {
                    *last_received = now;
                    self.has_busy_notice |= scratch[..n].contains(&BUSY);
                    let is_busy = scratch[n - 1] == BUSY;
                    if std::mem::replace(&mut self.is_peer_busy, is_busy) != is_busy {
                        super::limit_unacknowledged_time(stream.tcp(), !is_busy);
                    }
                }
                State::Handshaking { opening, buffer, stream, .. } => {
                    buffer.extend_from_slice(&scratch[..n]);
                    joined =
                        opening.advance(stream, buffer, &wanted, |_| false).map_err(LinkError::Handshake)?;
                }
                _ => {}
            }
            if joined.is_some() && matches!(self.state, State::Handshaking { .. }) {
                let waiting = State::Waiting { until: now };
                if let State::Handshaking { stream, .. } = std::mem::replace(&mut self.state, waiting) {
                    self.state = State::Up { stream, last_received: now };
                }
                self.failures = 0;
                self.last_error.clear();
            }
        }
        Ok(joined.map_or(Step::Nothing, Step::Up))
    }

    /// Queues a chunk if the link is up and has room; otherwise drops it.
    pub(super) fn send(&mut self, chunk: Bytes) {
        if self.has_room(&chunk) {
            self.queue.push(chunk);
        }
    }

    /// Like `send`, for a frame: a slow link holds it back first.
    pub(super) fn send_frame(&mut self, frame: Bytes, now: Mono) {
        match self.delay {
            // Frames that were held when the delay ended go first.
            None if self.held.is_empty() => self.send(frame),
            delay if self.has_room(&frame) => self.held.push(frame, now, delay.unwrap_or_default()),
            _ => {}
        }
    }

    /// Bytes that wait for the socket.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.queue.len_bytes() + self.held.len_bytes()
    }

    fn has_room(&self, chunk: &Bytes) -> bool {
        let waiting_bytes = self.waiting_bytes();
        self.is_up() && (waiting_bytes == 0 || waiting_bytes + chunk.len() <= MAX_LINK_QUEUE_BYTES)
    }

    /// Sets the delay of new frames. `None` also releases all held frames.
    pub(super) fn set_delay(&mut self, delay: Option<Duration>) {
        self.delay = delay;
        if delay.is_none() {
            self.held.release();
        }
    }

    /// Writes the queue, and held frames whose delay is over; returns the bytes written.
    pub(super) fn write(&mut self, now: Mono) -> io::Result<usize> {
        while let Some(frame) = self.held.pop(now) {
            self.queue.push(frame);
        }
        match &mut self.state {
            State::Up { stream, .. } => self.queue.write_to(stream),
            _ => Ok(0),
        }
    }

    /// Ends this attempt. Returns the reason if it differs from the last one. `jitter` is between 0
    /// and 1.
    pub(super) fn fail(&mut self, now: Mono, why: String, jitter: f64) -> Option<String> {
        let backoff = (FIRST_BACKOFF * 2u32.saturating_pow(self.failures.min(10))).min(MAX_BACKOFF);
        self.failures = self.failures.saturating_add(1);
        self.state = State::Waiting { until: now + backoff.mul_f64(0.5 + 0.5 * jitter) };
        self.queue.clear();
        self.held.clear();
        self.answers.clear();
        self.is_readable = false;
        self.is_peer_busy = false;
        if self.last_error == why {
            return None;
        }
        self.last_error.clone_from(&why);
        Some(why)
    }
}

/// Why an attempt ended.
#[derive(Debug)]
pub(super) enum LinkError {
    /// The connection ended.
    Broken(String),
    /// Nothing listens at the address.
    ConnectionRefused(String),
    /// The handshake failed.
    Handshake(HandshakeError),
}

impl LinkError {
    fn connecting(error: &io::Error) -> LinkError {
        match error.kind() {
            ErrorKind::ConnectionRefused => LinkError::ConnectionRefused(error.to_string()),
            _ => LinkError::Broken(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_backoff_is_skipped_and_not_twice_in_a_row() {
        let now = Mono(0);
        let mut link = Dialled::new(Address::new("127.0.0.1", 7201), now);
        for failures in 1..=OUTAGE_FAILURES + 1 {
            link.fail(now, "no reply".to_owned(), 0.0);
            assert!(!link.is_due(now));
            link.retry_now(now);
            assert_eq!(link.is_due(now), failures == OUTAGE_FAILURES);
        }
    }
}
