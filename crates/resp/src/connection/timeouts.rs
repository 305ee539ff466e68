//! Decides when a connection is closed for being idle or slow.

use super::stream::{Inflow, Phase};
use super::{Connection, Queue};
use crate::budgets::Eviction;
use crate::limits::MAX_UNREAD_MS;
use proto::limits::{MAX_SMALL_BYTES, MAX_SMALL_REPLY_BYTES};
use proto::time::Mono;
use proto::values::reply::Reply;
use std::time::Duration;

/// How often the frontend calls [`Connection::sweep`].
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a client may take to close its side after its last reply.
pub const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
/// A client that reads no reply bytes for this long is closed.
const UNREAD_TIMEOUT: Duration = Duration::from_millis(MAX_UNREAD_MS);
/// A client that keeps sending while it is at its limit of unread replies is closed if it reads no
/// reply bytes for this long.
const STUCK_TIMEOUT: Duration = Duration::from_secs(10);
/// A client that reads at full speed pauses for less than this.
const READ_PAUSE: Duration = Duration::from_millis(100);

const EVICTED: &str = "TRYAGAIN this command arrived too slowly while other clients waited for memory; nothing of it was applied: retry on a new connection";

/// Why a connection must end at once.
#[derive(Debug)]
pub(crate) enum Timeout {
    /// The client has not closed its side.
    Linger,
    /// It holds memory. This is the reason for the log.
    Slow(String),
}

impl Connection {
    /// Checks the timeouts. One that is idle for `idle_timeout`, unless that is zero, begins to
    /// close.
    pub(crate) fn sweep(&mut self, idle_timeout: Duration, eviction: Eviction, now: Mono) -> Option<Timeout> {
        if let Phase::Lingering(since) = self.phase {
            return (now - since >= LINGER_TIMEOUT).then_some(Timeout::Linger);
        }
        if !idle_timeout.is_zero()
            && self.is_idle()
            && !(self.is_readable() && self.request_bytes() >= MAX_SMALL_BYTES)
            && now - self.last_read.max(self.last_written) >= idle_timeout
        {
            self.close();
        }
        self.unread_sweeps += u32::from(!self.out.is_empty() && !self.is_exchange());
        let unread_for = SWEEP_INTERVAL * self.unread_sweeps;
        let is_slow = self.out.sweep().is_some_and(|bytes| eviction.applies(bytes, self.unread_sweeps));
        // A connection that waits for a flush has just been reported as writable.
        Some(Timeout::Slow(if is_slow && self.has_backlog() && !self.is_in(Queue::Flush) {
            "it reads its replies too slowly, and other clients wait for memory".to_owned()
        } else if unread_for >= UNREAD_TIMEOUT {
            "it does not read its replies".to_owned()
        } else if self.is_stuck() && unread_for >= STUCK_TIMEOUT {
            format!("it keeps sending without reading replies ({} bytes unread)", self.out.len_bytes())
        } else {
            return None;
        }))
    }

    /// Whether large replies wait for its client to read them.
    pub(crate) fn has_backlog(&self) -> bool {
        self.out.len_bytes() >= MAX_SMALL_REPLY_BYTES && !self.is_exchange()
    }

    /// Whether it has a backlog, and has not taken any of it for a moment.
    pub(crate) fn has_stopped_reading(&self, now: Mono) -> bool {
        self.has_backlog() && !self.is_in(Queue::Flush) && now - self.last_written >= READ_PAUSE
    }

    /// Gives up the input that holds its memory, unless that is already on its way. Returns whether
    /// it has. A blocking command ends, so that the rest runs. Otherwise it drops the commands that
    /// have not started, and closes with an error.
    pub(crate) fn evict_input(&mut self, now: Mono) -> bool {
        if self.is_blocked() {
            return self.overflows(true);
        }
        if !self.awaits_client() || self.session.transaction.deferred.is_some() {
            return false;
        }
        let why = "it sends too slowly, and other clients wait for memory";
        tracing::warn!("closed the connection of client {}: {why}", self.label());
        self.discard_commands();
        self.session.transaction = Default::default();
        self.reply(Reply::error(EVICTED), now);
        true
    }

    /// Whether the client keeps sending while at its limit of unread replies. Unless it reads some,
    /// both sides are deadlocked.
    fn is_stuck(&self) -> bool {
        self.inflow != Inflow::Ended
            && self.out.len_bytes() >= self.unread_allowance
            && (self.is_readable() || self.has_unstarted())
    }
}
