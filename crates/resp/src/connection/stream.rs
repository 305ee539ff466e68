//! The two directions of a connection: reading, writing, and how each of them ends.

use super::transport::Transport;
use super::{Connection, ConnectionEnd, READ_PER_TURN_BYTES};
use crate::Readiness;
use proto::commands::{inner_command, resolve};
use proto::time::Mono;
use std::io::ErrorKind;

/// The node's side. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Open,
    /// No more commands start. Those in flight still get their replies.
    Closing,
    /// The last reply was written at this time. Input is discarded until the client closes its
    /// side, because closing a socket with unread data makes TCP discard unread replies.
    Lingering(Mono),
}

/// What is known about the client's side. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClientSide {
    Connected,
    /// It has sent urgent data. From here on, a short read does not show that the socket is empty.
    Urgent,
    /// It will send nothing more. Earlier commands may still be unread.
    HalfClosed,
    /// It can receive no replies either. Its commands still run, up to the first that would block,
    /// except for those that only read.
    Gone,
}

/// What the next read would find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inflow {
    /// Nothing, until the next readiness event.
    Drained,
    /// Possibly bytes, or the end.
    Pending,
    /// The end has been read.
    Ended,
}

impl Connection {
    /// Records a readiness event. Returns whether it is the first sign of a disconnect.
    pub(crate) fn note_readiness(&mut self, readiness: Readiness) -> bool {
        let is_news = readiness.is_read_closed && !self.is_disconnected();
        if readiness.is_readable {
            self.expect_input();
        }
        if readiness.is_read_closed {
            self.client = self.client.max(ClientSide::HalfClosed);
        } else if readiness.is_hung_up {
            self.client = self.client.max(ClientSide::Urgent);
        }
        is_news
    }

    /// Records that the transport may have bytes.
    pub(crate) fn expect_input(&mut self) {
        if self.inflow == Inflow::Drained {
            self.inflow = Inflow::Pending;
        }
    }

    /// Whether it may have some.
    pub(crate) fn is_readable(&self) -> bool {
        self.inflow == Inflow::Pending
    }

    /// Whether the client will send nothing more.
    pub(crate) fn is_disconnected(&self) -> bool {
        self.client >= ClientSide::HalfClosed
    }

    /// Whether the next command would only produce a reply that cannot be sent.
    #[inline]
    pub(crate) fn is_head_pointless(&self) -> bool {
        self.client == ClientSide::Gone && self.head_only_reads()
    }

    /// In a transaction, even a read can abort the writes. One that blocks discards later commands,
    /// and `TOUCH` is sent for its effect on eviction.
    #[cold]
    fn head_only_reads(&self) -> bool {
        let transaction = &self.session.transaction;
        let row = self.head().and_then(|head| match head.row? {
            row if row.name == "with" => resolve(inner_command(&head.argv)?).ok(),
            row => Some(row),
        });
        !transaction.is_open()
            && transaction.deferred.is_none()
            && row.is_some_and(|row| {
                row.flags.contains(&"readonly") && !row.flags.contains(&"blocking") && row.name != "touch"
            })
    }

    /// Whether no more commands start.
    pub(crate) fn is_closing(&self) -> bool {
        self.phase != Phase::Open
    }

    /// When its last reply was written, if it only waits for the client to close.
    pub(crate) fn lingering_since(&self) -> Option<Mono> {
        if let Phase::Lingering(since) = self.phase { Some(since) } else { None }
    }

    /// Starts no more commands. The connection ends when all replies are written.
    pub(crate) fn close(&mut self) {
        if self.phase == Phase::Open {
            self.phase = Phase::Closing;
        }
    }

    /// Closes it if its last command has started.
    pub(crate) fn close_if_ended(&mut self) {
        if self.inflow == Inflow::Ended && !self.has_unstarted() {
            self.close();
        }
    }

    /// Closes it, and drops the commands that have not started.
    pub(crate) fn discard_commands(&mut self) {
        self.input = Default::default();
        self.close();
    }

    /// Reads once and returns the number of bytes.
    pub(crate) fn read(&mut self, transport: &mut dyn Transport, scratch: &mut [u8], now: Mono) -> usize {
        let count = self.read_into(transport, scratch);
        if count > 0 {
            self.last_read = now;
            // Waiting time does not count while it is blocked.
            self.input.push(&scratch[..count], !self.is_blocked(), now);
            // A short read has emptied the socket: later bytes are a new event.
            if count < scratch.len()
                && self.client == ClientSide::Connected
                && !transport.has_buffered_input()
            {
                self.inflow = Inflow::Drained;
            }
        }
        count
    }

    fn read_into(&mut self, transport: &mut dyn Transport, scratch: &mut [u8]) -> usize {
        (self.inflow, self.client) = loop {
            match transport.read(scratch) {
                Ok(0) => break (Inflow::Ended, self.client.max(ClientSide::HalfClosed)),
                Ok(count) => return count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break (Inflow::Drained, self.client),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // A reset or timeout is reported after all bytes that the client sent.
                Err(_) => break (Inflow::Ended, ClientSide::Gone),
            }
        };
        0
    }

    /// Writes as much as the transport accepts and returns the byte count. Drops the replies if the
    /// client is gone.
    pub(crate) fn write(&mut self, mut transport: &mut dyn Transport, now: Mono) -> usize {
        // Sampled before the replies are written: the client may send more as soon as it has them.
        let received = self.session.rejections.is_unsent().then(|| self.received(transport));
        let written = if self.client == ClientSide::Gone { Ok(0) } else { self.out.write_to(&mut transport) };
        if written.is_err() {
            self.client = ClientSide::Gone;
            self.expect_input(); // the socket may still have commands
        }
        if self.client == ClientSide::Gone {
            self.out = Default::default();
        }
        let count = written.unwrap_or(0);
        if count > 0 || self.out.is_empty() {
            self.last_written = now;
            self.unread_sweeps = 0;
        }
        if let Some(received) = received
            && self.pipeline.is_empty()
            && self.out.is_empty()
        {
            self.session.rejections.sent(received);
        }
        count
    }

    /// Total bytes received from the client, including those still in the transport.
    fn received(&mut self, transport: &mut dyn Transport) -> u64 {
        let unread = transport.unread_bytes();
        if transport.has_buffered_input() {
            self.expect_input();
        }
        self.input.taken() + (self.input.unparsed_bytes() + unread) as u64
    }

    /// Ends the output after the last reply. Returns whether the connection is over, because the
    /// client has closed its side too.
    #[inline]
    pub(crate) fn finish(&mut self, transport: &mut dyn Transport, now: Mono) -> bool {
        if self.phase != Phase::Closing || !self.pipeline.is_empty() || !self.out.is_empty() {
            return false;
        }
        transport.end_output();
        self.phase = Phase::Lingering(now);
        self.input = Default::default();
        self.expect_input();
        self.inflow == Inflow::Ended || self.client == ClientSide::Gone
    }

    /// Discards input while it lingers, up to the connection's share of the turn.
    pub(crate) fn discard_input(
        &mut self,
        transport: &mut dyn Transport,
        scratch: &mut [u8],
    ) -> Result<(), ConnectionEnd> {
        let mut read = 0;
        while self.is_readable() && read < READ_PER_TURN_BYTES {
            read += self.read_into(transport, scratch);
        }
        if self.inflow == Inflow::Ended { Err(ConnectionEnd::Closed) } else { Ok(()) }
    }
}
