//! One client connection, as a state machine. It has no socket and reads no clock: `RespFrontend`
//! lends it a `transport` and passes the time.
//!
//! * This file: decides whether a command may start, and tracks the connection's memory use.
//! * `stream`: the states of its two sides. `waiting`: what its next command waits for. `blocked`:
//!   the end of a blocking command. `timeouts`: idle and slow clients.
//! * `input`: commands that have not started. `session`: the settings that they run with.
//! * `dispatch`: the types that command handlers take and return.
//! * `pipeline`: commands in flight. `replies`: converts their outcomes to replies.
//! * `reply_buffer`: encoded replies. `broadcast`: encoded messages that clients share. `corking`:
//!   batches the writes of pipelined replies.
//! * `listing`: its line in CLIENT LIST. `exchanging`: how one for an HTTP request differs.
//! * `rejected`: the effect of a rejected command on those pipelined after it.
//! * `table`: all connections of a worker.

pub(super) mod blocked;
pub(super) mod broadcast;
pub(super) mod corking;
pub(super) mod dispatch;
mod exchanging;
mod input;
mod listing;
pub(super) mod pipeline;
pub(super) mod rejected;
pub(super) mod replies;
pub(super) mod reply_buffer;
mod session;
mod stream;
pub(super) mod subscriptions;
pub(super) mod table;
pub(super) mod timeouts;
pub(super) mod transport;
mod waiting;

pub(crate) use input::{ParsedCommand, Progress};
pub(crate) use session::{ReplyMode, Session};
pub(crate) use waiting::Awaited;

use crate::admission::port::Port;
use crate::budgets::ReplyBudget;
use crate::exchange::Exchange;
use crate::failover::Usage;
use crate::limits::{MAX_CONNECTION_REQUEST_BYTES, MAX_EXCHANGE_REPLY_BYTES, MIN_EXCHANGE_REPLY_BYTES};
use crate::security::ClientCertificate;
use crate::state::command_stats::ErrorCounts;
use bytes::Bytes;
use core::net::SocketAddr;
use dispatch::CommandMeta;
use input::InputBuffer;
use instruments::Planted;
use pipeline::{Pending, Pipeline, Popped};
use proto::ids::{ConnectionId, RequestId};
use proto::request::command::Request;
use proto::request::outcome::{Achieved, Outcome};
use proto::resp::{ProtocolError, Version};
use proto::time::Mono;
use proto::values::reply::Reply;
use reply_buffer::ReplyBuffer;
use std::time::Duration;
use stream::{ClientSide, Inflow, Phase};
use waiting::Wait;

/// Bytes read from one connection before the others have their turn.
pub(crate) const READ_PER_TURN_BYTES: usize = 256 * 1024;

/// Why a connection ended.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// Both sides are closed, or the frontend stopped waiting for the client to close its side.
    Closed,
}

/// Who has connected, and where.
#[derive(Debug)]
pub struct Peer {
    /// Its `CLIENT ID`; 0 until it is admitted, and for an exchange.
    pub(crate) id: u64,
    /// The client's end.
    pub remote: SocketAddr,
    /// The node's end.
    pub local: Option<SocketAddr>,
    /// The kind of port.
    pub port: Port,
    /// The client's certificate.
    pub certificate: ClientCertificate,
}

impl Peer {
    /// A client without a certificate.
    pub fn new(remote: SocketAddr, port: Port) -> Peer {
        Peer { id: 0, remote, local: None, port, certificate: ClientCertificate::default() }
    }
}

/// A queue of the frontend. A connection is in each at most once.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Queue {
    /// Either queue for a turn.
    Turn = 1,
    Admission = 2,
    /// The connections with replies to write.
    Flush = 4,
    /// Those whose next command begins a burst.
    Burst = 8,
}

/// What a connection adds to the frontend's accounts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionLoad {
    pub request_bytes: usize,
    /// Without large values, and the messages that it shares with other connections.
    pub reply_bytes: usize,
    pub in_flight: usize,
    pub in_wave: usize,
}

/// Whether one of a connection's own limits delayed its next command at the end of its last turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    Free,
    Stalled,
}

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    id: ConnectionId,
    peer: Peer,
    phase: Phase,
    client: ClientSide,
    inflow: Inflow,
    wait: Wait,
    pace: Pace,
    session: Session,
    /// How it has used the data. RESET keeps this.
    usage: Usage,
    exchange: Option<Box<Exchange>>,
    input: InputBuffer,
    pipeline: Pipeline,
    out: ReplyBuffer,
    /// The bits of the queues that it is in.
    queues: u8,
    accounted: ConnectionLoad,
    /// No command starts at this many unread reply bytes.
    unread_allowance: usize,
    /// Until when its replies may be held for later ones.
    corked_until: Option<Mono>,
    opened: Mono,
    /// When it was last stalled, or one of its commands was served from the state.
    progressed: Mono,
    last_command: Mono,
    last_row: usize,
    /// When it last sent bytes.
    last_read: Mono,
    /// When it last accepted reply bytes, or had none pending.
    last_written: Mono,
    /// The sweeps since then that found replies pending. Unlike the clock, this does not count the
    /// time for which the node was frozen or had nothing to send.
    unread_sweeps: u32,
}

impl Connection {
    /// A connection that has sent nothing yet.
    pub(crate) fn new(id: ConnectionId, peer: Peer, budget: ReplyBudget, now: Mono) -> Connection {
        Connection {
            id,
            session: Session { consistency: peer.port.consistency, ..Session::default() },
            peer,
            phase: Phase::Open,
            client: ClientSide::Connected,
            inflow: Inflow::Pending,
            wait: Wait::Nothing,
            pace: Pace::Free,
            usage: Usage::default(),
            exchange: None,
            input: InputBuffer::default(),
            pipeline: Pipeline::new(budget),
            out: ReplyBuffer::default(),
            queues: 0,
            accounted: ConnectionLoad::default(),
            unread_allowance: usize::MAX,
            corked_until: None,
            opened: now,
            progressed: now,
            last_command: now,
            last_row: 0,
            last_read: now,
            last_written: now,
            unread_sweeps: 0,
        }
    }

    pub(crate) fn id(&self) -> ConnectionId {
        self.id
    }

    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(crate) fn opened(&self) -> Mono {
        self.opened
    }

    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    pub(crate) fn session_mut(&mut self) -> &mut Session {
        &mut self.session
    }

    pub(crate) fn usage(&self) -> Usage {
        self.usage
    }

    pub(crate) fn usage_mut(&mut self) -> &mut Usage {
        &mut self.usage
    }

    pub(crate) fn pipeline(&self) -> &Pipeline {
        &self.pipeline
    }

    pub(crate) fn pipeline_mut(&mut self) -> &mut Pipeline {
        &mut self.pipeline
    }

    /// Records that it is in a queue. Returns whether the caller must add it there.
    #[must_use]
    pub(crate) fn enter(&mut self, queue: Queue) -> bool {
        let is_new = !self.is_in(queue);
        self.queues |= queue as u8;
        is_new
    }

    pub(crate) fn leave(&mut self, queue: Queue) {
        self.queues &= !(queue as u8);
    }

    pub(crate) fn is_in(&self, queue: Queue) -> bool {
        self.queues & queue as u8 != 0
    }

    /// Request bytes that it holds: unparsed, partly parsed, queued and in flight.
    pub(crate) fn request_bytes(&self) -> usize {
        let queued = self.session.transaction.bytes();
        self.input.ahead_bytes() + self.input.partial_bytes() + queued + self.pipeline.request_bytes
    }

    /// Those that were read ahead.
    pub(crate) fn ahead_bytes(&self) -> usize {
        self.input.ahead_bytes()
    }

    /// Reply bytes that it holds.
    pub(crate) fn reply_bytes(&self) -> usize {
        self.out.len_bytes() + self.pipeline.held_reply_bytes
    }

    /// The part of them that is not in large values.
    pub(crate) fn ordinary_reply_bytes(&self) -> usize {
        self.reply_bytes() - self.out.large_bytes() - self.pipeline.held_large_bytes()
    }

    /// How many bytes the argument that is arriving still lacks.
    pub(crate) fn missing_bytes(&self) -> usize {
        self.input.missing_bytes()
    }

    /// Whether nothing happens on it until its client sends or reads more.
    pub(crate) fn awaits_client(&self) -> bool {
        let is_unread = self.out.len_bytes() >= self.unread_allowance;
        self.is_blocked() || is_unread || self.is_idle() && !self.is_readable()
    }

    /// All bytes that were read from it.
    pub(crate) fn input_bytes(&self) -> u64 {
        self.input.taken() + self.input.unparsed_bytes() as u64
    }

    /// Its load at the last `recount`.
    pub(crate) fn accounted(&self) -> ConnectionLoad {
        self.accounted
    }

    /// Returns its load now and at the last call.
    pub(crate) fn recount(&mut self) -> (ConnectionLoad, ConnectionLoad) {
        let load = ConnectionLoad {
            request_bytes: self.request_bytes(),
            reply_bytes: self.out.own_bytes() + self.pipeline.held_reply_bytes
                - self.pipeline.held_large_bytes(),
            in_flight: self.pipeline.in_flight,
            in_wave: self.pipeline.in_wave(),
        };
        (load, std::mem::replace(&mut self.accounted, load))
    }

    /// Ends its turn. From now on it may leave this many reply bytes unread.
    pub(crate) fn end_turn(&mut self, unread_allowance: usize, now: Mono) {
        self.unread_allowance = if self.is_exchange() {
            unread_allowance.clamp(MIN_EXCHANGE_REPLY_BYTES, MAX_EXCHANGE_REPLY_BYTES)
        } else {
            unread_allowance
        };
        if self.pace == Pace::Stalled {
            self.progressed = now;
        }
        self.pace = if self.may_parse() { Pace::Free } else { Pace::Stalled };
    }

    /// Whether the next command may be parsed.
    pub(crate) fn may_parse(&self) -> bool {
        let is_due = match self.wait {
            Wait::Nothing => true,
            Wait::NewSession => self.pipeline.is_empty(),
            Wait::Reply(..) | Wait::Parked | Wait::File => false,
        };
        is_due
            && self.phase == Phase::Open
            && self.pipeline.request_bytes < MAX_CONNECTION_REQUEST_BYTES
            && self.out.len_bytes() < self.unread_allowance
            && self.pipeline.has_room()
    }

    /// Whether the transport may be read. Buffered input must be parsed first, unless a command is
    /// blocked (`blocked`).
    pub(crate) fn may_read(&self) -> bool {
        self.is_readable() && (self.may_parse() || self.reads_while_blocked())
    }

    /// Parses the next command unless one is already parsed. Returns false if more input is needed.
    pub(crate) fn parse(&mut self, now: Mono) -> Result<bool, ProtocolError> {
        self.input.parse(now)
    }

    /// The next command, if it is parsed.
    pub(crate) fn head(&self) -> Option<&ParsedCommand> {
        self.input.head.as_ref()
    }

    /// The input behind that command.
    #[inline]
    pub(crate) fn unparsed(&self) -> &[u8] {
        self.input.unparsed()
    }

    pub(crate) fn take_head(&mut self) -> Option<ParsedCommand> {
        self.input.head.take()
    }

    /// Drops the arguments of a command that has ended. The next one may get their list.
    #[inline]
    pub(crate) fn drop_arguments(&mut self, argv: Vec<Bytes>) {
        self.input.reuse(argv);
    }

    /// Replies to malformed or oversized input.
    pub(crate) fn reject_input(&mut self, error: &ProtocolError, planted: Planted, now: Mono) {
        let is_broken = matches!(error, ProtocolError::Broken(_));
        let sends_reply = is_broken || self.session.replies == ReplyMode::On;
        if is_broken {
            self.close();
        } else if self.session.replies == ReplyMode::SkipNext {
            self.session.replies = ReplyMode::On;
        }
        if planted.is(Planted::OversizedCommandSkipped) && sends_reply {
            return self.reply(error.reply(), now);
        }
        self.reject(error.reply(), sends_reply, now);
    }

    /// Ends a command that was neither submitted nor queued. If a transaction is open, EXEC must
    /// not apply the other commands without this one.
    pub(crate) fn reject(&mut self, error: Reply, sends_reply: bool, now: Mono) {
        self.session.transaction.abort();
        if sends_reply {
            self.reply(error, now);
        }
    }

    /// Limits the size of commands according to whether it has a user.
    pub(crate) fn follow_login(&mut self) {
        self.input.set_logged_in(self.session.account.is_some());
    }

    /// Records the start of the command with this row.
    #[inline]
    pub(crate) fn note_command(&mut self, row: usize, now: Mono) {
        self.last_row = row;
        self.last_command = now;
    }

    /// Records the start of a command that may rely on an earlier one. Returns its error if that
    /// was rejected.
    pub(crate) fn begin_command(&mut self, row: usize, now: Mono) -> Option<Reply> {
        self.note_command(row, now);
        self.session.rejections.command(&proto::commands::table()[row], self.input.taken())
    }

    /// Gives a client's request the connection's defaults.
    #[inline]
    pub(crate) fn fill(&mut self, request: &mut Request, now: Mono) {
        self.usage.record(request, now);
        self.session.consistency.fill(request);
        request.command.reply_in(self.session.version);
        if let Some(exchange) = &mut self.exchange {
            exchange.fill(request);
        }
    }

    /// Whether the input may hold a command that has not started.
    pub(crate) fn has_unstarted(&self) -> bool {
        self.input.has_unstarted()
    }

    /// Whether no command waits or is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        !self.has_unstarted() && self.pipeline.is_empty()
    }

    /// How long a command has waited without progress on its connection. The upload of a large
    /// value counts as progress, because the core ends it when it stalls.
    pub(crate) fn waited(&self, arrived: Mono, now: Mono) -> Duration {
        match now - arrived.max(self.progressed) {
            waited if waited.is_zero() || self.pipeline.first_if_large().is_none() => waited,
            _ => Duration::ZERO,
        }
    }

    /// Whether a buffered command could start now.
    pub(crate) fn has_commands(&self) -> bool {
        self.has_unstarted() && self.may_parse()
    }

    /// The number of this connection in a trace.
    pub(crate) fn trace_number(&self) -> u64 {
        self.id.0 >> super::INDEX_BITS
    }

    /// Reserves the position of a reply that the frontend will have later.
    pub(crate) fn reserve_reply(&mut self, meta: CommandMeta) -> RequestId {
        let mut pending =
            Pending::new(self.session.version, Default::default(), meta.row, meta.bytes, meta.arrived);
        pending.is_silent = meta.is_silent;
        self.pipeline.push(pending)
    }

    /// Stores an outcome.
    #[inline]
    pub(crate) fn complete(&mut self, request: RequestId, outcome: Outcome, achieved: Achieved, now: Mono) {
        if matches!(outcome, Outcome::Done { .. }) {
            self.progressed = now;
        }
        if self.exchange.as_mut().is_some_and(|exchange| !exchange.observe(request, &outcome, &achieved)) {
            self.discard_commands();
        }
        self.pipeline.complete(request, outcome, achieved, now);
    }

    /// Moves the next reply to the output, if it is ready.
    #[inline]
    pub(crate) fn buffer_reply(&mut self) -> Option<Popped> {
        self.pipeline.pop(&mut self.out)
    }

    /// Appends a reply that the frontend produced, after the replies still pending.
    pub(crate) fn reply(&mut self, reply: Reply, now: Mono) {
        if self.pipeline.is_empty() {
            self.out.push(&reply, self.session.version);
        } else {
            self.pipeline.push_reply(reply, self.session.version, now);
        }
    }

    /// Appends the reply to a read in a burst, which arrived at this time, after the replies still
    /// pending. Returns the length of the reply.
    #[inline]
    pub(crate) fn reply_in_burst(
        &mut self,
        reply: Reply,
        is_encoded: bool,
        arrived: Mono,
        now: Mono,
    ) -> usize {
        self.progressed = now;
        self.pipeline.push_finished(reply, is_encoded, self.session.version, arrived, &mut self.out)
    }

    /// Appends a message that other connections may get too, after the replies still pending.
    pub(crate) fn deliver(
        &mut self,
        message: &Reply,
        shared: Option<&mut broadcast::Broadcast<'_>>,
        now: Mono,
    ) {
        if let Some(shared) = shared
            && self.pipeline.is_empty()
        {
            self.out.push_shared(shared.encoded(self.session.version));
        } else {
            self.reply(message.clone(), now);
        }
    }

    /// Appends a message before the replies still pending.
    pub(crate) fn deliver_now(&mut self, message: &Reply, version: Version) {
        self.out.push(message, version);
    }

    /// Whether bytes wait to be written.
    pub(crate) fn has_output(&self) -> bool {
        !self.out.is_empty()
    }

    /// Moves the counts of its error replies to `all`, and returns their sum.
    pub(crate) fn report_errors(&mut self, all: &mut ErrorCounts) -> u64 {
        if self.out.errors.is_empty() { 0 } else { all.collect(&mut self.out.errors) }
    }
}
