//! Commands that cannot start yet: after failed logins, during `CLIENT PAUSE`, until replicas have
//! caught up, or until the driver has borrowed all workers. Such a command stays at the head of its
//! connection, which runs no other.

use super::lagging::LaggingBursts;
use crate::access::login::credentials;
use crate::connection::table::Timers;
use crate::connection::{Connection, ParsedCommand, Progress};
use crate::node_wide::Parked;
use crate::security::Security;
use proto::ids::ConnectionId;
use proto::time::{Mono, Now};
use std::fmt::Debug;

/// The parked commands of one worker.
#[derive(Debug, Default)]
pub(crate) struct Parking {
    logins: Timers,
    paused: Vec<ConnectionId>,
    for_all_workers: Vec<Parked>,
    pub lagging: LaggingBursts,
}

impl Parking {
    /// Puts AUTH or HELLO back if its login must wait. Otherwise returns it.
    pub(crate) fn delay_login(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        security: &Security,
        now: Now,
    ) -> Option<ParsedCommand> {
        let since =
            if let Some(Progress::Delayed(since)) = head.progress.as_deref() { *since } else { now.mono };
        let delay = credentials(&head.argv).map(|(user, password)| {
            security.login_delay(user, password, connection.peer().remote, now.mono - since)
        });
        // A client that has disconnected gets its error at once, and frees its connection.
        let Some(delay) = delay.filter(|delay| !delay.is_zero() && !connection.is_disconnected()) else {
            return Some(head);
        };
        connection.put_back(ParsedCommand { progress: Some(Box::new(Progress::Delayed(since))), ..head });
        connection.park();
        self.logins.set(connection.id(), now.mono + delay);
        None
    }

    /// A connection whose login may be tried again.
    #[inline]
    pub(crate) fn pop_login(&mut self, now: Mono) -> Option<ConnectionId> {
        self.logins.pop_due(now)
    }

    /// Puts a command back until the pause ends. Drops it if its client has disconnected.
    pub(crate) fn pause(&mut self, connection: &mut Connection, head: ParsedCommand) {
        if connection.is_disconnected() {
            connection.close();
        } else {
            connection.put_back(head);
            connection.park();
            self.paused.push(connection.id());
        }
    }

    pub(crate) fn has_paused(&self) -> bool {
        !self.paused.is_empty()
    }

    pub(crate) fn take_paused(&mut self) -> Vec<ConnectionId> {
        std::mem::take(&mut self.paused)
    }

    pub(crate) fn await_all_workers(&mut self, parked: Parked) {
        self.for_all_workers.push(parked);
    }

    pub(crate) fn needs_all_workers(&self) -> bool {
        !self.for_all_workers.is_empty()
    }

    pub(crate) fn take_for_all_workers(&mut self) -> Vec<Parked> {
        std::mem::take(&mut self.for_all_workers)
    }
}
