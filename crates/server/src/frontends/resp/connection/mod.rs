//! One client connection: its socket, buffers and session. `RespFrontend` owns the connections.
//!
//! * This file: reads, parses and writes, and tracks the connection's memory use.
//! * `dispatch`: the types that command handlers take and return.
//! * `pipeline`: commands in flight. `replies`: converts their outcomes to replies.
//! * `reply_buffer`: encoded replies. `broadcast`: encoded messages that clients share. `corking`:
//!   batches the writes of pipelined replies.
//! * `buffers`: node-wide accounts of request and reply bytes.
//! * `blocked`: disconnects during a blocking command.
//! * `listing`: its line in CLIENT LIST.
//! * `rejected`: the effect of a rejected command on those pipelined after it.

pub(super) mod blocked;
pub(super) mod broadcast;
pub(super) mod buffers;
pub(super) mod corking;
pub(super) mod dispatch;
mod listing;
pub(super) mod pipeline;
pub(super) mod rejected;
pub(super) mod replies;
pub(super) mod reply_buffer;

use super::admission::listeners::Port;
use super::admission::negotiation::NewClient;
use super::commands::scripts::ScriptCache;
use super::commands::transactions::Transaction;
use super::failover::Usage;
use crate::security::tls::ClientCertificate;
use crate::security::users::Account;
use bytes::{Bytes, BytesMut};
use mio::net::TcpStream;
use pipeline::Pipeline;
use proto::commands::Meta;
use proto::commands::consistency::Consistency;
use proto::database::Database;
use proto::ids::{ConnectionId, RequestId};
use proto::limits::{MAX_CONNECTION_REQUEST_BYTES, MAX_CONNECTION_UNREAD_BYTES};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::resp::{ProtocolError, RequestDecoder, Version};
use proto::subscribers::Subscription;
use proto::time::Mono;
use rejected::{Rejections, Setting};
use replies::ReplyShape;
use reply_buffer::ReplyBuffer;
use std::collections::{BTreeSet, VecDeque};
use std::io::{ErrorKind, Read};
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tls::Socket;

/// Bytes that any connection may buffer, even when the node's budget is exhausted.
pub(crate) const SMALL_BYTES: usize = 64 * 1024;
/// Bytes read from one connection before the others have their turn.
pub(crate) const READ_PER_TURN_BYTES: usize = 256 * 1024;

/// Bytes received within this interval share one arrival time.
const SAME_ARRIVAL: Duration = Duration::from_millis(5);

/// The mode set by CLIENT REPLY.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    /// Reply to every command.
    #[default]
    On,
    /// Reply to no command.
    Off,
    /// Skip the reply to the next command.
    SkipNext,
}

/// A client's settings, from its own commands or from its port.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// The protocol version.
    pub version: Version,
    /// Its user; `None` until it has logged in, if it must.
    pub account: Option<Arc<Account>>,
    /// CLIENT NO-TOUCH.
    pub is_no_touch: bool,
    /// CLIENT SETNAME.
    pub name: Bytes,
    /// CLIENT SETINFO LIB-NAME.
    pub library: Bytes,
    /// CLIENT SETINFO LIB-VER.
    pub library_version: Bytes,
    /// CLIENT REPLY.
    pub replies: ReplyMode,
    /// CONSISTENCY, or the settings of its port.
    pub consistency: Consistency,
    /// Rejected commands that still affect later ones.
    pub rejections: Rejections,
    /// SELECT.
    pub database: Database,
    /// MULTI and WATCH.
    pub transaction: Transaction,
    /// Pub/Sub subscriptions.
    pub subscriptions: BTreeSet<Subscription>,
    /// MONITOR.
    pub is_monitor: bool,
}

/// The kind of request whose reply the connection's next command waits for.
#[derive(Debug)]
pub(crate) enum Awaited {
    /// SESSION RESUME, which determines whether later commands may run in that session.
    Session {
        /// Whether the client receives the reply.
        sends_reply: bool,
    },
    /// WATCH, which returns the versions that EXEC compares.
    Versions {
        /// The keys, as they are stored.
        keys: Vec<Bytes>,
    },
    /// A blocking command.
    Element,
    /// A pop or stream read over several slots that never blocks.
    Attempt,
    /// A change of users.
    UserChange,
    /// A transaction that changes its connection or has deferred commands, or the deferred command
    /// at this position.
    Exec(Option<usize>),
    /// The read of the script for the next command, an EVALSHA.
    Script {
        /// Its SHA-1.
        name: Bytes,
    },
    /// The read of the function for the next command, an FCALL.
    Function {
        /// Whether it looks only for this spelling of the name.
        is_exact: bool,
    },
    /// The read of the stored scripts' names for the next command, a SCRIPT FLUSH inside MULTI.
    ScriptNames,
}

/// Why a connection ended.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// Both sides are closed, or the frontend stopped waiting for the client to close its side.
    Closed,
}

/// A command that was parsed but has not started.
#[derive(Debug)]
pub(crate) struct ParsedCommand {
    /// Its arguments.
    pub argv: Vec<Bytes>,
    /// Its length on the wire.
    pub bytes: usize,
    /// When its last byte arrived.
    pub arrived: Mono,
}

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub id: ConnectionId,
    pub socket: Socket<TcpStream>,
    pub remote: SocketAddr,
    pub session: Session,
    pub certificate: ClientCertificate,
    /// The generation of the users that `session.account` is from.
    pub users_generation: u64,
    /// When the login at the head of its input began to wait for its turn.
    pub login_since: Option<Mono>,
    /// The arguments of its blocking command, to check it again when users change.
    pub blocking_command: Option<Vec<Bytes>>,
    /// The error with which that command ends, because it is no longer allowed.
    pub denial: Option<Reply>,
    /// The port that the client connected to.
    pub port: Port,
    /// How it has used the data. RESET keeps this.
    pub usage: Usage,
    /// Set by RESET. The next command starts a new session in the core, after all earlier commands
    /// have completed.
    pub wants_new_session: bool,
    /// A request whose reply the next command waits for.
    pub awaited: Option<(RequestId, Awaited)>,
    /// The stored script or function that the next command calls, or the error that it is missing.
    pub stored_script: Option<Result<Bytes, Reply>>,
    /// The error for the next command, which was rejected before it could start.
    pub rejection: Option<Reply>,
    pub decoder: RequestDecoder,
    pub input: BytesMut,
    /// Total bytes that the decoder has consumed. A parsed command that has not started ends at
    /// this offset.
    pub taken: u64,
    pub pipeline: Pipeline,
    pub out: ReplyBuffer,
    /// The socket may have bytes.
    pub is_readable: bool,
    /// Reading must continue until the socket is empty: either the client has closed its side and
    /// the EOF is still unread, or urgent data cuts reads short.
    pub is_hung_up: bool,
    /// The operating system has reported the end of the client's stream. Commands before it may
    /// still be unread.
    pub is_read_closed: bool,
    /// More input is pipelined behind the blocking command than the node buffers.
    pub has_overflowed: bool,
    /// The client has closed its sending side. Commands that it sent earlier may not have started
    /// yet.
    pub has_ended: bool,
    /// The client can receive no more replies. Its commands still run, up to the first that would
    /// block.
    pub is_gone: bool,
    /// Nothing more is read. The connection closes when all replies are written.
    pub is_closing: bool,
    /// When the last reply was written and our side was shut down. Further input is discarded.
    pub lingering_since: Option<Mono>,
    /// The next command, if it was parsed but has not started.
    pub head: Option<ParsedCommand>,
    /// When the bytes of the input arrived: pairs of a number of bytes and a time.
    arrivals: VecDeque<(usize, Mono)>,
    /// `head` waits for the other workers or the end of a pause, or is a delayed login.
    pub is_parked: bool,
    /// It is queued for a turn.
    pub is_queued: bool,
    /// It is in the admission queue.
    pub awaits_admission: bool,
    /// It is in the list of connections to flush.
    pub is_dirty: bool,
    /// Until when its replies may be held for later ones.
    pub corked_until: Option<Mono>,
    /// The input holds no complete command.
    pub is_starved: bool,
    /// Bytes of the incomplete command, which the decoder holds.
    pub partial_bytes: usize,
    /// When the first bytes of that command were decoded.
    pub partial_since: Mono,
    /// Its share of the frontend's accounts: request bytes, reply bytes, commands in flight.
    pub accounted: (usize, usize, usize),
    /// When one of its own limits last delayed its next command: the pipeline window, unread
    /// replies, or a RESET.
    stalled_at: Mono,
    is_stalled: bool,
    /// When one of its commands was last served from the state.
    pub served: Mono,
    /// The frontend stops reading from it at this many unread reply bytes.
    pub unread_allowance: usize,
    pub opened: Mono,
    pub last_command: Mono,
    /// When it last sent bytes.
    pub last_read: Mono,
    pub last_row: usize,
    /// When it last accepted reply bytes, or had none pending.
    pub last_written: Mono,
    /// The sweeps since then that found replies pending. Unlike the clock, this does not count the
    /// time for which the node was frozen or had nothing to send.
    pub unread_sweeps: u32,
}

impl Connection {
    /// A connection that has sent nothing yet.
    pub(crate) fn new(id: ConnectionId, client: NewClient, now: Mono) -> Connection {
        let NewClient { socket, remote, port, certificate, .. } = client;
        Connection {
            id,
            socket,
            remote,
            certificate,
            users_generation: 0,
            login_since: None,
            blocking_command: None,
            denial: None,
            session: Session { consistency: port.consistency, ..Session::default() },
            port,
            usage: Usage::default(),
            wants_new_session: false,
            awaited: None,
            stored_script: None,
            rejection: None,
            decoder: RequestDecoder::default(),
            input: BytesMut::new(),
            taken: 0,
            pipeline: Pipeline::default(),
            out: ReplyBuffer::default(),
            is_readable: true,
            is_hung_up: false,
            is_read_closed: false,
            has_overflowed: false,
            has_ended: false,
            is_gone: false,
            is_closing: false,
            lingering_since: None,
            head: None,
            arrivals: VecDeque::new(),
            is_parked: false,
            is_queued: false,
            awaits_admission: false,
            is_dirty: false,
            corked_until: None,
            is_starved: true,
            partial_bytes: 0,
            partial_since: now,
            accounted: (0, 0, 0),
            stalled_at: now,
            is_stalled: false,
            served: now,
            unread_allowance: MAX_CONNECTION_UNREAD_BYTES,
            opened: now,
            last_command: now,
            last_read: now,
            last_row: 0,
            last_written: now,
            unread_sweeps: 0,
        }
    }

    /// Request bytes that it holds: unparsed, partly parsed, queued and in flight.
    pub(crate) fn request_bytes(&self) -> usize {
        let head = self.head.as_ref().map_or(0, |head| head.bytes);
        let queued = self.session.transaction.bytes();
        head + queued + self.input.len() + self.partial_bytes + self.pipeline.request_bytes
    }

    /// Reply bytes that it holds.
    pub(crate) fn reply_bytes(&self) -> usize {
        self.out.len_bytes() + self.pipeline.held_reply_bytes
    }

    /// The same without messages that it shares with other connections.
    pub(crate) fn own_reply_bytes(&self) -> usize {
        self.out.own_bytes() + self.pipeline.held_reply_bytes
    }

    /// Whether the next command may be parsed.
    pub(crate) fn may_parse(&self) -> bool {
        !self.is_closing
            && (!self.wants_new_session || self.pipeline.is_empty())
            && self.awaited.is_none()
            && !self.is_parked
            && self.pipeline.request_bytes < MAX_CONNECTION_REQUEST_BYTES
            && self.out.len_bytes() < self.unread_allowance
            && self.pipeline.has_room()
    }

    /// Whether the socket may be read. Buffered input must be parsed first, unless a command is
    /// blocked (`blocked`).
    pub(crate) fn may_read(&self) -> bool {
        self.is_readable
            && !self.has_ended
            && (self.may_parse() || self.is_blocked() && !self.has_overflowed && !self.is_closing)
    }

    /// Whether the client keeps sending while at its limit of unread replies. Unless it reads some,
    /// both sides are deadlocked.
    pub(crate) fn is_stuck(&self) -> bool {
        !self.has_ended
            && self.out.len_bytes() >= self.unread_allowance
            && (self.is_readable || self.has_unstarted())
    }

    /// Parses the next command unless one is already parsed. Returns false if more input is needed.
    pub(crate) fn parse(&mut self, now: Mono) -> Result<bool, ProtocolError> {
        if self.head.is_some() {
            return Ok(true);
        }
        if self.input.is_empty() {
            self.is_starved = true;
            return Ok(false);
        }
        let before = self.input.len();
        let decoded = self.decoder.decode(&mut self.input);
        if self.partial_bytes == 0 {
            self.partial_since = now;
        }
        let used = before - self.input.len();
        self.taken += used as u64;
        self.is_starved |= self.input.is_empty();
        // An oversized command is discarded, not buffered.
        self.partial_bytes = if self.decoder.is_discarding() { 0 } else { self.partial_bytes + used };
        let arrived = self.arrival_of(used, now);
        match decoded {
            Ok(Some(argv)) => {
                let bytes = std::mem::take(&mut self.partial_bytes);
                self.head = Some(ParsedCommand { argv, bytes, arrived });
                Ok(true)
            }
            Ok(None) => {
                self.is_starved = true;
                if self.input.is_empty() && self.input.capacity() > 0 {
                    self.input = BytesMut::new(); // an idle connection holds no buffer
                    self.arrivals = VecDeque::new();
                }
                Ok(false)
            }
            Err(error) => {
                self.partial_bytes = 0;
                Err(error)
            }
        }
    }

    /// Consumes `used` bytes of `arrivals`, and returns when the last of them arrived.
    fn arrival_of(&mut self, mut used: usize, now: Mono) -> Mono {
        let mut arrived = now;
        while used > 0
            && let Some((bytes, then)) = self.arrivals.front_mut()
        {
            arrived = *then;
            let taken = used.min(*bytes);
            (used, *bytes) = (used - taken, *bytes - taken);
            if *bytes == 0 {
                self.arrivals.pop_front();
            }
        }
        arrived
    }

    /// Whether the input holds a command, or part of one, that has not started.
    pub(crate) fn has_unstarted(&self) -> bool {
        self.head.is_some() || !self.input.is_empty() && !self.is_starved
    }

    /// Whether no command waits or is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        !self.has_unstarted() && self.pipeline.is_empty()
    }

    /// Updates the time at which one of its own limits last delayed it.
    pub(crate) fn update_stalled(&mut self, now: Mono) {
        if self.is_stalled {
            self.stalled_at = now;
        }
        self.is_stalled = !self.may_parse();
    }

    /// How long a command has waited without progress on its connection. Excludes the time up to
    /// the last delay by its own limits, and up to the last earlier command that was served.
    pub(crate) fn waited(&self, arrived: Mono, now: Mono) -> Duration {
        now - arrived.max(self.stalled_at).max(self.served)
    }

    /// Whether a buffered command could start now.
    pub(crate) fn has_commands(&self) -> bool {
        self.has_unstarted() && self.may_parse()
    }

    /// Reads once and returns the number of bytes. 0 with `is_readable` still set means EOF.
    pub(crate) fn read(&mut self, scratch: &mut [u8], now: Mono) -> usize {
        loop {
            match self.socket.read(scratch) {
                Ok(0) => return 0,
                Ok(n) => {
                    self.last_read = now;
                    self.is_starved = false;
                    self.input.extend_from_slice(&scratch[..n]);
                    let is_blocked = self.is_blocked(); // waiting time does not count while blocked
                    match self
                        .arrivals
                        .back_mut()
                        .filter(|(_, then)| is_blocked || now - *then < SAME_ARRIVAL)
                    {
                        Some((bytes, _)) => *bytes += n,
                        None => self.arrivals.push_back((n, now)),
                    }
                    // A short read has emptied the socket: later bytes are a new event.
                    self.is_readable =
                        n == scratch.len() || self.is_hung_up || self.socket.has_buffered_input();
                    return n;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.is_readable = false;
                    return 0;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => {
                    // A reset or timeout is reported after all bytes that the client sent, so it
                    // counts as EOF.
                    self.is_gone = true;
                    return 0;
                }
            }
        }
    }

    /// Shuts down our side after the last reply, and returns whether the client has yet to close
    /// its side. Closing a socket with unread or incoming data would make TCP discard replies that
    /// the client has not read.
    pub(crate) fn begin_linger(&mut self, now: Mono) -> bool {
        if self.has_ended || self.is_gone {
            self.socket.send_close_notify();
            return false;
        }
        if self.lingering_since.is_none() {
            self.socket.send_close_notify();
            let _ = self.socket.tcp().shutdown(Shutdown::Write); // fails only if the client is gone, and then reading shows it
            self.lingering_since = Some(now);
            self.is_readable = true;
            (self.input, self.head, self.partial_bytes) = (BytesMut::new(), None, 0);
            self.decoder = RequestDecoder::default();
        }
        true
    }

    /// Discards input after the shutdown, up to the connection's share of the turn.
    pub(crate) fn discard_input(&mut self, scratch: &mut [u8]) -> Result<(), ConnectionEnd> {
        let mut read = 0;
        while self.is_readable && read < READ_PER_TURN_BYTES {
            match self.socket.read(scratch) {
                Ok(0) => return Err(ConnectionEnd::Closed),
                Ok(n) => read += n,
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_readable = false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => return Err(ConnectionEnd::Closed),
            }
        }
        Ok(())
    }

    /// Total bytes received from the client, including those still in the socket.
    pub(crate) fn received(&mut self) -> u64 {
        let in_kernel = rustix::io::ioctl_fionread(self.socket.tcp()).unwrap_or(0);
        let unread = self.socket.unread_bytes(in_kernel as usize);
        self.is_readable |= self.socket.has_buffered_input();
        self.taken + (self.input.len() + unread) as u64
    }

    /// Handles an outcome that the next command may be waiting for. Returns the outcome for the
    /// client.
    pub(crate) fn arrived(
        &mut self,
        request: RequestId,
        outcome: Outcome,
        scripts: &mut ScriptCache,
    ) -> Outcome {
        let Some((_, awaited)) = self.awaited.take_if(|(awaited, _)| *awaited == request) else {
            return outcome;
        };
        match awaited {
            Awaited::Session { sends_reply } => {
                let is_given = matches!(&outcome, Outcome::Done { reply, .. } if !reply.is_error());
                self.session.rejections.setting(Setting::Session, !is_given, sends_reply);
            }
            Awaited::Attempt | Awaited::UserChange => {}
            Awaited::Exec(at) => {
                self.session.transaction.deferred.iter_mut().for_each(|exec| exec.record(at, &outcome))
            }
            Awaited::Element => return self.unblocked(request, outcome),
            Awaited::Function { is_exact } => self.found_function(&outcome, is_exact),
            Awaited::ScriptNames => self.found_stored(
                &outcome,
                "ERR cannot list the stored scripts; send SCRIPT FLUSH outside MULTI",
            ),
            Awaited::Versions { keys } => return self.session.transaction.watch(keys, outcome),
            Awaited::Script { name } => self.found_script(name, &outcome, scripts),
        }
        outcome
    }

    /// The number of this connection in a trace.
    pub(crate) fn trace_number(&self) -> u64 {
        self.id.0 >> super::INDEX_BITS
    }

    /// How long no byte went in either direction, while nothing was in flight.
    pub(crate) fn idle_for(&self, now: Mono) -> Duration {
        if self.is_idle() { now - self.last_read.max(self.last_written) } else { Duration::ZERO }
    }

    /// Appends a reply that the frontend produced, after the replies still pending.
    pub(crate) fn reply(&mut self, reply: Reply, version: Version, now: Mono) {
        if self.pipeline.is_empty() {
            self.out.push(&reply, version);
        } else {
            self.pipeline.push_reply(reply, version, now);
        }
    }

    /// Writes as much as the socket accepts and returns the byte count. Drops the replies if the
    /// client is gone.
    pub(crate) fn write(&mut self, now: Mono) -> usize {
        let written = if self.is_gone { Ok(0) } else { self.out.write_to(&mut self.socket) };
        if written.is_err() {
            (self.is_gone, self.is_readable) = (true, true); // the socket may still have commands
        }
        if self.is_gone {
            self.out = ReplyBuffer::default();
        }
        let n = written.unwrap_or(0);
        if n > 0 || self.out.is_empty() {
            (self.last_written, self.unread_sweeps) = (now, 0);
        }
        n
    }

    /// Whether all replies are written and nothing more will be read.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_closing && self.pipeline.is_empty() && self.out.is_empty()
    }

    /// The reply format of a data command.
    pub(crate) fn shape(meta: Meta, level_chosen: bool) -> ReplyShape {
        ReplyShape { meta, level_chosen }
    }

    /// The node's end of the socket.
    pub(crate) fn local_address(&self) -> String {
        self.socket.tcp().local_addr().map_or_else(|_| String::new(), |address| address.to_string())
    }
}
