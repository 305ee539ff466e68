//! Ends the waits of a client that has disconnected, while its other requests run to completion.
//!
//! Blocking commands and `WAIT` behave as if their timeout had expired. Those that have not begun
//! still get their first attempt.

use crate::coordinator::Coordinator;
use proto::command::{Command, Request};
use proto::ids::ConnectionId;
use proto::time::Mono;

/// Makes a request that has not begun return at once where it would wait.
pub(crate) fn clear_timeout(body: &mut Request) {
    match &mut body.command {
        Command::Blocking(blocking) => blocking.timeout_ms = Some(0),
        Command::Wait { timeout_ms, .. } => *timeout_ms = 0,
        _ => {}
    }
}

impl Coordinator {
    /// See `Input::StopWaiting`.
    pub(crate) fn stop_waiting(&mut self, id: ConnectionId, now: Mono) {
        self.expire_blocked(id, now);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.waiting.iter_mut().for_each(|waiting| clear_timeout(&mut waiting.body));
        if let Some(wait) = connection.wait {
            self.expire_wait(wait);
        }
    }
}
