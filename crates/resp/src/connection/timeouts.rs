//! Decides when a connection is closed for being idle or slow.

use super::stream::{Inflow, Phase};
use super::{Connection, SMALL_BYTES};
use crate::limits::{MAX_CROWDED_UNREAD_MS, MAX_UNREAD_MS};
use proto::time::Mono;
use std::time::Duration;

/// How often the frontend calls [`Connection::sweep`].
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a client may take to close its side after its last reply.
pub const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
/// While the node's request budget is exhausted, a connection is closed if a large command stays
/// incomplete for this long.
const PARTIAL_COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// A client that reads no reply bytes for this long is closed.
const UNREAD_TIMEOUT: Duration = Duration::from_millis(MAX_UNREAD_MS);
/// A client with large values in its replies is closed if it reads no reply bytes for this long,
/// while the node has many such values.
const CROWDED_TIMEOUT: Duration = Duration::from_millis(MAX_CROWDED_UNREAD_MS);
/// A client that keeps sending while it is at its limit of unread replies is closed if it reads no
/// reply bytes for this long.
const STUCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a connection must end at once.
#[derive(Debug)]
pub(crate) enum Timeout {
    /// The client has not closed its side.
    Linger,
    /// It holds memory. This is the reason for the log.
    Slow(String),
}

/// Which memory of the node is scarce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pressure {
    /// The request budget is exhausted, and applies to this connection.
    pub on_requests: bool,
    /// The large values in replies are crowded.
    pub on_large_replies: bool,
}

impl Connection {
    /// Checks the timeouts. One that is idle for `idle_timeout`, unless that is zero, begins to
    /// close.
    pub(crate) fn sweep(&mut self, idle_timeout: Duration, pressure: Pressure, now: Mono) -> Option<Timeout> {
        if let Phase::Lingering(since) = self.phase {
            return (now - since >= LINGER_TIMEOUT).then_some(Timeout::Linger);
        }
        if !idle_timeout.is_zero()
            && self.is_idle()
            && !(self.arriving_value().is_some() && self.is_readable())
            && now - self.last_read.max(self.last_written) >= idle_timeout
        {
            self.close();
        }
        self.unread_sweeps += u32::from(!self.out.is_empty() && !self.is_exchange());
        let unread_for = SWEEP_INTERVAL * self.unread_sweeps;
        let (partial_bytes, since) = self.input.partial();
        let is_large = partial_bytes + self.input.unparsed_bytes() > SMALL_BYTES && !self.is_exchange();
        // Replies can also wait behind a command that never ends.
        let is_unread =
            unread_for >= CROWDED_TIMEOUT || now - self.last_written.max(self.last_command) >= UNREAD_TIMEOUT;
        Some(Timeout::Slow(if pressure.on_requests && is_large && now - since >= PARTIAL_COMMAND_TIMEOUT {
            "it sent a large command too slowly while the node's request buffers were full".to_owned()
        } else if pressure.on_large_replies && is_unread && self.large_reply_bytes() > 0 {
            "it does not read a large value, and the node's reply buffers are full".to_owned()
        } else if unread_for >= UNREAD_TIMEOUT {
            "it does not read its replies".to_owned()
        } else if self.is_stuck() && unread_for >= STUCK_TIMEOUT {
            format!("it keeps sending without reading replies ({} bytes unread)", self.out.len_bytes())
        } else {
            return None;
        }))
    }

    /// Whether the client keeps sending while at its limit of unread replies. Unless it reads some,
    /// both sides are deadlocked.
    fn is_stuck(&self) -> bool {
        self.inflow != Inflow::Ended
            && self.out.len_bytes() >= self.unread_allowance
            && (self.is_readable() || self.has_unstarted())
    }
}
