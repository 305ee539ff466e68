//! A connection that a peer opened to this node. The peer's frames arrive on it.
//!
//! Until the handshake completes, the connection is limited to three seconds and a few kilobytes.
//! Afterwards it carries frames, bootstrap messages or fault requests. This side sends a heartbeat
//! byte every 500 ms, so that the peer can detect a dead link. It closes a member's link after
//! three idle seconds, and a transient connection after fifteen.

use super::handshake::{HandshakeError, Hello, Purpose, Rejection};
use super::opening::{Opening, tls_error};
use crate::faults::{FaultMessage, FaultRequest, Faults};
use crate::security::locked;
use bytes::{Bytes, BytesMut};
use metadata::bootstrap::BootstrapMessage;
use mio::net::TcpStream;
use proto::ids::NodeId;
use proto::peer::admin::AdminMessage;
use proto::peer::frame::Frame;
use proto::time::Mono;
use std::io::{ErrorKind, Read};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tls::Socket;

/// How long a handshake may take.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// A link is considered broken after this long without a byte.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the accepting side sends a heartbeat.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// For connections with bootstrap messages or fault requests.
const TRANSIENT_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Bytes read from one link before the others have their turn.
const READ_PER_TURN_BYTES: usize = 1024 * 1024;
/// How often a frame that is still arriving is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(25);
const HEARTBEAT: &[u8] = &[0];

/// One accepted connection.
#[derive(Debug)]
pub(super) struct Accepted {
    /// The watchdog writes to it too (`busy`).
    pub stream: Arc<Mutex<Socket<TcpStream>>>,
    pub remote: SocketAddr,
    /// The peer's hello, once it is authenticated.
    pub peer: Option<Hello>,
    pub is_readable: bool,
    /// The peer has closed its side: the end is still to be read.
    pub is_hung_up: bool,
    /// When it was accepted.
    pub since: Mono,
    /// The node whose handshake an injected fault has dropped. Its bytes are discarded until the
    /// timeout closes the connection.
    pub swallowed: Option<NodeId>,
    /// When the peer last showed that it is alive.
    pub last_received: Mono,
    opening: Opening,
    buffer: BytesMut,
    last_heartbeat: Mono,
    /// When a frame was last completed, or reported as arriving.
    last_progress: Mono,
}

/// What has arrived.
#[derive(Debug)]
pub(super) enum Incoming {
    /// The handshake is done.
    Authenticated(Hello),
    /// A whole frame, not decoded.
    Frame(Bytes),
    /// More bytes of a frame that takes long to arrive.
    PartOfFrame,
    /// A bootstrap message.
    Bootstrap(Box<BootstrapMessage>),
    /// A fault request.
    Fault {
        /// The sender's number for it.
        number: u64,
        /// The request itself.
        request: FaultRequest,
    },
    /// A message of the playground.
    Playground(AdminMessage),
}

/// Why a connection is closed.
#[derive(Debug)]
pub(super) enum Closing {
    /// It ended, or broke.
    Ended(String),
    /// The handshake failed.
    Rejected(HandshakeError),
    /// The peer sent malformed data.
    Malformed(String),
}

impl Accepted {
    pub(super) fn new(stream: TcpStream, remote: SocketAddr, opening: Opening, now: Mono) -> Accepted {
        Accepted {
            stream: Arc::new(Mutex::new(Socket::plain(stream))),
            remote,
            peer: None,
            is_readable: true,
            is_hung_up: false,
            since: now,
            swallowed: None,
            opening,
            buffer: BytesMut::new(),
            last_received: now,
            last_heartbeat: now,
            last_progress: now,
        }
    }

    /// Reads the bytes that are there, up to its share of the turn, and returns how many there
    /// were. Leaves `is_readable` set if there may be more. Bytes that `is_cut` covers are dropped,
    /// and do not count as a sign of life.
    pub(super) fn read(
        &mut self,
        now: Mono,
        scratch: &mut [u8],
        faults: &mut Faults,
        is_cut: impl Fn(&Faults, &Hello) -> bool,
        wanted: impl Fn(&Hello) -> Option<Rejection>,
        mut take: impl FnMut(&mut Faults, Incoming),
    ) -> Result<usize, Closing> {
        let mut read = 0;
        while self.is_readable && read < READ_PER_TURN_BYTES {
            let result = locked(&self.stream).read(scratch);
            let n = match result {
                Ok(0) => return Err(Closing::Ended("the peer closed the connection".into())),
                Ok(n) => n,
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    return Err(match tls_error(&error) {
                        Some(why) if self.peer.is_none() => Closing::Rejected(why),
                        _ => Closing::Ended(error.to_string()),
                    });
                }
            };
            read += n;
            if self.swallowed.is_none() {
                self.buffer.extend_from_slice(&scratch[..n]);
                let is_alive = n > 0 && !self.peer.as_ref().is_some_and(|hello| is_cut(faults, hello));
                if is_alive {
                    self.last_received = now;
                }
                let unparsed = self.buffer.len();
                self.parse(faults, &is_cut, &wanted, &mut take)?;
                let has_frames = self.peer.as_ref().is_some_and(|hello| hello.purpose == Purpose::Frames);
                if self.buffer.len() < unparsed {
                    self.last_progress = now;
                } else if is_alive && has_frames && now - self.last_progress >= PROGRESS_INTERVAL {
                    self.last_progress = now;
                    take(faults, Incoming::PartOfFrame);
                }
            }
            // A short read has emptied the socket: later bytes are a new event.
            self.is_readable =
                n == scratch.len() || n > 0 && self.is_hung_up || locked(&self.stream).has_buffered_input();
        }
        Ok(read)
    }

    fn parse(
        &mut self,
        faults: &mut Faults,
        is_cut: &impl Fn(&Faults, &Hello) -> bool,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        take: &mut impl FnMut(&mut Faults, Incoming),
    ) -> Result<(), Closing> {
        let purpose = match &self.peer {
            Some(hello) => hello.purpose,
            None => {
                let is_ignored = |hello: &Hello| is_cut(faults, hello);
                let result =
                    self.opening.advance(&mut locked(&self.stream), &mut self.buffer, wanted, is_ignored);
                if let Some(hello) = self.opening.theirs().filter(|hello| is_ignored(hello)) {
                    self.swallowed = Some(hello.node);
                    self.buffer.clear();
                }
                let Some(hello) = result.map_err(Closing::Rejected)? else { return Ok(()) };
                take(faults, Incoming::Authenticated(hello.clone()));
                self.peer.insert(hello).purpose
            }
        };
        while !self.buffer.is_empty() {
            let Some(incoming) = self.next_whole(purpose).map_err(Closing::Malformed)? else { break };
            // The end of each frame is found even while the link is cut. So the frames after a
            // healing can be parsed, wherever the cut began.
            if !self.peer.as_ref().is_some_and(|hello| is_cut(faults, hello)) {
                take(faults, incoming);
            }
        }
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new(); // an idle link holds no memory
        }
        Ok(())
    }

    /// The next complete message.
    fn next_whole(&mut self, purpose: Purpose) -> Result<Option<Incoming>, String> {
        let total = match purpose {
            Purpose::Faults => {
                return match FaultMessage::take(&mut self.buffer)? {
                    Some(FaultMessage::Request { number, request }) => {
                        Ok(Some(Incoming::Fault { number, request }))
                    }
                    Some(FaultMessage::Playground(message)) => Ok(Some(Incoming::Playground(message))),
                    Some(FaultMessage::Reply { .. }) => {
                        Err("expected a fault request, got a reply".to_owned())
                    }
                    None => Ok(None),
                };
            }
            Purpose::Frames => Frame::total_bytes(&self.buffer).map_err(|why| why.to_string())?,
            Purpose::Bootstrap => {
                BootstrapMessage::total_bytes(&self.buffer).map_err(|why| why.to_string())?
            }
        };
        let Some(total) = total.filter(|total| self.buffer.len() >= *total) else { return Ok(None) };
        let whole = self.buffer.split_to(total).freeze();
        Ok(Some(match purpose {
            Purpose::Bootstrap => Incoming::Bootstrap(
                BootstrapMessage::decode(&whole).map(Box::new).map_err(|why| why.to_string())?,
            ),
            _ => Incoming::Frame(whole),
        }))
    }

    /// The peer's hello. It is authenticated only if this side's rejection came from `admission`.
    pub(super) fn claims(&self) -> Option<&Hello> {
        self.opening.theirs()
    }

    /// Writes the few bytes that this side has to send. If they do not fit into the socket's
    /// buffer, they are dropped: the other side does not read.
    pub(super) fn send_now(&mut self, bytes: &[u8]) {
        locked(&self.stream).send_or_drop(bytes);
    }

    /// Checks the time limits and sends heartbeats; an error is the reason to close the connection.
    pub(super) fn tick(&mut self, now: Mono) -> Result<(), Closing> {
        let (allowed, what) = match &self.peer {
            None => (HANDSHAKE_TIMEOUT, "the handshake timed out"),
            Some(hello) if hello.purpose != Purpose::Frames => (TRANSIENT_IDLE_TIMEOUT, "idle timeout"),
            Some(_) => (SILENCE_TIMEOUT, "heartbeat timeout"),
        };
        if now - self.last_received >= allowed {
            return Err(Closing::Ended(what.into()));
        }
        if self.peer.is_some() && now - self.last_heartbeat >= HEARTBEAT_INTERVAL {
            self.last_heartbeat = now;
            self.send_now(HEARTBEAT);
        }
        Ok(())
    }
}
