//! Ends blocking commands whose client has disconnected, so that no element goes to a dead client.
//!
//! A close, a reset and a half-close all count as a disconnect, as in Redis. The command still gets
//! its first attempt, but it does not wait. If it finds nothing, it gets no reply, and the commands
//! pipelined behind it are discarded.
//!
//! TCP delivers the end of a stream only after all data before it. So the node keeps reading from a
//! blocked client. If that input exceeds its limit, the command ends with an error.

use super::{Awaited, Connection, SMALL_BYTES};
use crate::frontends::resp::RespFrontend;
use bytes::BytesMut;
use node::core::Core;
use node::io::Input;
use proto::error::{ErrorKind, Failure};
use proto::ids::RequestId;
use proto::limits::{MAX_CONNECTION_REQUEST_BYTES, MAX_NODE_REQUEST_BYTES};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::time::Now;

const TOO_MUCH_INPUT: &str = "UNBLOCKED too much input is pipelined behind this blocking command; nothing was consumed; read its reply before sending more";

impl Connection {
    /// Whether a blocking pop or stream read is in flight.
    pub(crate) fn is_blocked(&self) -> bool {
        matches!(self.awaited, Some((_, Awaited::Element)))
    }

    /// Whether the client will send nothing more.
    pub(crate) fn is_disconnected(&self) -> bool {
        self.is_read_closed || self.has_ended || self.is_gone
    }

    /// Handles the outcome of the blocking command. Returns the outcome for the client.
    pub(crate) fn unblocked(&mut self, request: RequestId, mut outcome: Outcome) -> Outcome {
        let has_overflowed = std::mem::take(&mut self.has_overflowed);
        self.blocking_command = None;
        if let (Outcome::Done { reply: reply @ (Reply::Nil | Reply::NilArray), .. }, Some(denial)) =
            (&mut outcome, self.denial.take())
        {
            *reply = denial;
        }
        match &mut outcome {
            Outcome::Done { reply: Reply::Nil | Reply::NilArray, .. }
            | Outcome::Failed(Failure { kind: ErrorKind::Unknown, .. })
                if self.is_disconnected() =>
            {
                self.pipeline.silence(request);
                (self.input, self.is_closing) = (BytesMut::new(), true);
            }
            Outcome::Done { reply: reply @ (Reply::Nil | Reply::NilArray), .. } if has_overflowed => {
                *reply = Reply::error(TOO_MUCH_INPUT);
            }
            _ => {}
        }
        outcome
    }
}

impl RespFrontend {
    /// Whether the node can buffer no more input behind this connection's blocking command.
    pub(crate) fn is_input_full(&self, connection: &Connection) -> bool {
        let bytes = connection.input.len();
        bytes >= MAX_CONNECTION_REQUEST_BYTES
            || bytes > SMALL_BYTES && self.shared.buffers.requests.bytes() > MAX_NODE_REQUEST_BYTES
    }

    /// Notifies the core if this connection's commands in flight must stop blocking.
    pub(crate) fn stop_waits(connection: &Connection, core: &mut Core, now: Now) {
        if (connection.is_disconnected() || connection.has_overflowed) && connection.pipeline.in_flight > 0 {
            core.step(now, Input::StopWaiting { connection: connection.id });
        }
    }
}
