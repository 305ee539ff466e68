//! Ends blocking commands whose client has disconnected, so that no element goes to a dead client.
//!
//! A close, a reset and a half-close all count as a disconnect, as in Redis. The command still gets
//! its first attempt, but it does not wait. If it finds nothing, it gets no reply, and the commands
//! pipelined behind it are discarded.
//!
//! TCP delivers the end of a stream only after all data before it. So the node keeps reading from a
//! blocked client. If that input exceeds its limit, the command ends with an error.

use super::waiting::Wait;
use super::{Awaited, Connection};
use crate::limits::{MAX_CONNECTION_REQUEST_BYTES, MIN_BLOCKED_INPUT_BYTES};
use bytes::Bytes;
use proto::ids::RequestId;
use proto::limits::MAX_SMALL_BYTES;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

const TOO_MUCH_INPUT: &str = "UNBLOCKED too much input is pipelined behind this blocking command; nothing was consumed; read its reply before sending more";

/// A blocking command in flight.
#[derive(Debug, Default)]
pub(crate) struct Blocked {
    /// Its arguments, to check it again when users change.
    command: Vec<Bytes>,
    interruption: Option<Interruption>,
}

/// Why it must end, unless it has already found something.
#[derive(Debug)]
enum Interruption {
    /// It is no longer allowed, and gets this error.
    Denied(Reply),
    /// More input is pipelined behind it than the node buffers.
    Overflow,
}

impl Connection {
    fn blocked(&self) -> Option<&Blocked> {
        if let Wait::Reply(_, Awaited::Element(blocked)) = &self.wait { Some(blocked) } else { None }
    }

    fn blocked_mut(&mut self) -> Option<&mut Blocked> {
        if let Wait::Reply(_, Awaited::Element(blocked)) = &mut self.wait { Some(blocked) } else { None }
    }

    /// Whether a blocking pop or stream read is in flight.
    pub(crate) fn is_blocked(&self) -> bool {
        self.blocked().is_some()
    }

    /// The request bytes that it may hold without a reservation.
    #[inline]
    pub(crate) fn unreserved_bytes(&self) -> usize {
        if self.is_blocked() { MAX_SMALL_BYTES + MIN_BLOCKED_INPUT_BYTES } else { MAX_SMALL_BYTES }
    }

    /// Its arguments.
    pub(crate) fn blocking_command(&self) -> Option<&[Bytes]> {
        self.blocked().map(|blocked| &blocked.command[..]).filter(|words| !words.is_empty())
    }

    /// Keeps the arguments of the command just submitted for the statistics, or, if it blocks, for
    /// a later check of its permissions.
    #[inline]
    pub(crate) fn keep_submitted(&mut self, words: Vec<Bytes>) {
        match self.blocked_mut() {
            Some(blocked) => blocked.command = words,
            None => self.pipeline.keep_arguments(words),
        }
    }

    pub(super) fn reads_while_blocked(&self) -> bool {
        !self.is_closing() && self.blocked().is_some_and(|blocked| blocked.interruption.is_none())
    }

    /// Makes the blocking command end with this error.
    pub(crate) fn deny_blocked(&mut self, error: Reply) {
        if let Some(blocked) = self.blocked_mut() {
            blocked.interruption = Some(Interruption::Denied(error));
        }
    }

    /// Interrupts the blocking command if no more input can be buffered behind it, and returns
    /// whether it has. `is_full`: the node's request budget is exhausted.
    pub(crate) fn overflows(&mut self, is_full: bool) -> bool {
        let bytes = self.input.unparsed_bytes();
        let overflows = bytes >= MAX_CONNECTION_REQUEST_BYTES || bytes > MIN_BLOCKED_INPUT_BYTES && is_full;
        if overflows && let Some(blocked) = self.blocked_mut() {
            blocked.interruption.get_or_insert(Interruption::Overflow);
        }
        overflows
    }

    /// Whether it has commands in flight that must not block.
    pub(crate) fn must_stop_waiting(&self) -> bool {
        let has_overflowed =
            matches!(self.blocked(), Some(Blocked { interruption: Some(Interruption::Overflow), .. }));
        (self.is_disconnected() || has_overflowed) && self.pipeline.in_flight > 0
    }

    /// Handles the outcome of the blocking command. Returns the outcome for the client.
    pub(super) fn unblocked(
        &mut self,
        request: RequestId,
        blocked: Blocked,
        mut outcome: Outcome,
    ) -> Outcome {
        let nothing = match &mut outcome {
            Outcome::Done { reply: reply @ (Reply::Nil | Reply::NilArray), .. } => Some(reply),
            Outcome::Failed(Failure { kind: ErrorKind::Unknown, .. }) => None,
            _ => return outcome,
        };
        match (nothing, blocked.interruption) {
            (Some(reply), Some(Interruption::Denied(error))) => *reply = error,
            _ if self.is_disconnected() => {
                self.pipeline.silence(request);
                self.discard_commands();
            }
            (Some(reply), Some(Interruption::Overflow)) => *reply = Reply::error(TOO_MUCH_INPUT),
            _ => {}
        }
        outcome
    }
}
