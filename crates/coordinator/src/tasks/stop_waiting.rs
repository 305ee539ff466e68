//! Ends the waits of a client that has disconnected, while its other requests run to completion.
//!
//! Blocking commands and `WAIT` behave as if their timeout had expired. A blocking command still
//! gets its first attempt, but must not take an element that was pushed after the disconnect:
//!
//! * An attempt that begins later first reads the versions of its keys, and leaves newer ones
//!   alone.
//! * An attempt that is in flight is not sent to another leader.

use crate::Coordinator;
use crate::connections::Connection;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::ops::{Step, Write};
use proto::request::command::{Command, Request};
use proto::values::reply::Reply;

/// Clears the timeout of a queued request so that it does not block. Returns whether it is a
/// blocking command that would have blocked.
pub(super) fn clear_timeout(body: &mut Request) -> bool {
    match &mut body.command {
        Command::Blocking(blocking) => blocking.timeout_ms.replace(0) != Some(0),
        Command::Changes(watch) => {
            watch.timeout_ms = Some(0);
            false
        }
        Command::Wait { timeout_ms, .. } => {
            *timeout_ms = 0;
            false
        }
        _ => false,
    }
}

/// A client's pipelined writes usually get their timestamps within this time after its disconnect.
const OWN_WRITES_MS: u64 = 20;

/// Whether an operation can only consume what its keys held at `stopped`, or what the client itself
/// has pushed. `versions` is the reply of `Command::Watch` for these keys, and `session` the time
/// of the client's last write.
pub(super) fn predates(step: &Step, versions: &[Reply], stopped: Timestamp, session: Timestamp) -> bool {
    let limit = stopped.max(session.min(Timestamp::from_wall_ms(stopped.wall_ms() + OWN_WRITES_MS)));
    let is_old = |version: Timestamp| version <= limit || version == session;
    let version = |found: &Reply| match found {
        Reply::Array(pair) if let Some(Reply::Int(version)) = pair.first() => {
            Some(Timestamp(*version as u64))
        }
        _ => None,
    };
    let newest = versions.iter().filter_map(version).max();
    match step {
        // A missing stream is an error, which the client gets.
        Step::Write(Write::Stream(_)) => newest.is_none_or(is_old),
        Step::Write(_) => newest.is_some_and(is_old),
        Step::Read(_) | Step::Publish(_) | Step::RequestId(_) => true,
    }
}

impl Coordinator {
    /// See `Input::StopWaiting`.
    pub fn stop_waiting(&mut self, id: ConnectionId) {
        // The end of this millisecond: the order of events within it is unknown.
        let stopped = Timestamp(Timestamp::from_wall_ms(self.wall_ms + 1).0 - 1);
        let connection = self.connections.entry(id).or_default();
        let mut has_unstarted = false;
        for queued in &connection.queue {
            has_unstarted |= self.requests.get_mut(*queued).is_some_and(|it| clear_timeout(&mut it.body));
        }
        if has_unstarted {
            connection.stopped = Some(stopped);
        }
        let Connection { blocked_by, wait, .. } = **connection;
        if let Some(id) = blocked_by {
            self.unblock_watch(id, Reply::NilArray);
            self.stop_blocking(id, stopped);
        }
        if let Some(id) = wait {
            if let Some(record) = self.requests.get_mut(id) {
                record.schedule.expire(self.clock);
            }
            self.count_replicas(id);
        }
    }
}
