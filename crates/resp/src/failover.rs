//! Closes the connections of plain Redis clients at a node that has lost the majority.
//!
//! Such clients ask Sentinel for another node only when their connection closes. An error reply
//! keeps them here, or ends them. This concerns the port that Sentinel advertises: the standalone
//! port, or else the main port of a node that has been the master during the connection.
//!
//! A connection stays open if it can use the node in a partition, or knows its errors: it has a
//! weaker default level, has named a level or a session, or belongs to an operator.

use crate::connection::Connection;
use crate::connection::table::Connections;
use crate::{Mode, Sentinel};
use node::Core;
use proto::commands::{Family, Row};
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use proto::time::Mono;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// A new connection has this long to name a level.
const FIRST_REQUEST: Duration = Duration::from_millis(500);
/// A connection that was opened in the partition may be used for this long.
const FIRST_COMMANDS: Duration = Duration::from_secs(4);
/// Other sentinels may name this node for this long after it has ceased to be the master.
const STALE_MASTER: Duration = Duration::from_secs(2);

/// How a connection has used the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Usage {
    #[default]
    Unused,
    /// Like a Redis server, since this time.
    Plain(Mono),
    /// It has named a level or a ladder, or has sent a `QUARTET` command or `SESSION TOKEN`.
    Named,
    /// It has resumed a session.
    Session,
}

impl Usage {
    /// Records a request, before the connection's defaults are filled in.
    #[inline]
    pub(super) fn record(&mut self, request: &Request, now: Mono) {
        if matches!(request.command, Command::SessionResume { .. }) {
            *self = Usage::Session;
        } else if request.level_chosen || matches!(request.command, Command::SessionToken) {
            self.name();
        }
        self.begin(now);
    }

    /// Records any command. An operator's tool must get its reply from the node that it asks.
    #[inline]
    pub(super) fn record_command(&mut self, row: &Row) {
        if matches!(row.family, Family::Server(_) | Family::Acl(_)) && row.name.starts_with("quartet|") {
            self.name();
        }
    }

    /// Records that its client knows Quartet.
    pub(super) fn name(&mut self) {
        if *self != Usage::Session {
            *self = Usage::Named;
        }
    }

    #[inline]
    fn begin(&mut self, now: Mono) {
        if *self == Usage::Unused {
            *self = Usage::Plain(now);
        }
    }
}

/// What one worker knows about the node's role.
#[derive(Debug, Default)]
pub(super) struct Failover {
    next_check: Mono,
    /// When the node last was the master, if Sentinel advertises its main port.
    last_master: Option<Mono>,
    /// Since when it has lacked the majority.
    isolated_since: Option<Mono>,
}

impl Failover {
    /// Whether it is time for `check`.
    #[inline]
    pub(crate) fn is_due(&self, now: Mono) -> bool {
        now >= self.next_check
    }

    /// Takes the connections that should fail over.
    pub(crate) fn check(
        &mut self,
        connections: &mut Connections,
        sentinel: &Sentinel,
        core: &Core,
        now: Mono,
    ) -> Vec<Connection> {
        self.next_check = now + CHECK_INTERVAL;
        if sentinel.advertises_main_port() && core.sentinel_master() == Some(core.node()) {
            self.last_master = Some(now);
        }
        if !core.has_lost_majority() {
            self.isolated_since = None;
            return Vec::new();
        }
        let is_first = self.isolated_since.is_none();
        let mut closing = Vec::new();
        self.isolated_since.get_or_insert(now);
        for at in connections.indexes() {
            let Some(connection) = connections.at_mut(at) else { continue };
            if !connection.session().subscriptions.is_empty() {
                connection.usage_mut().begin(now);
            }
            if self.must_close(connection, now) {
                closing.extend(connections.take_at(at).map(|connection| *connection));
            }
        }
        if is_first && let closed @ 1.. = closing.len() {
            tracing::warn!(
                "this node has lost the majority; closed {closed} client connections so that they fail over"
            );
        }
        closing
    }

    fn must_close(&self, connection: &Connection, now: Mono) -> bool {
        let is_advertised = match connection.peer().port.mode {
            Mode::Standalone(_) => true,
            Mode::Sentinel(_) => false,
            Mode::Cluster => {
                connection.peer().port.consistency.ladder.is_none()
                    && self.last_master.is_some_and(|last| connection.opened() <= last + STALE_MASTER)
            }
        };
        let steps = connection.session().consistency.ladder.iter().flat_map(|ladder| ladder.steps());
        let is_weaker = steps.into_iter().any(|step| step.level < Level::Linearizable);
        let is_old = self.isolated_since.is_some_and(|since| connection.opened() < since);
        let is_due = match connection.usage() {
            Usage::Unused => is_old && now - connection.opened() >= FIRST_REQUEST,
            Usage::Plain(since) => is_old || now - since >= FIRST_COMMANDS,
            Usage::Named | Usage::Session => false,
        };
        is_advertised && is_due && !is_weaker && !connection.is_closing() && !follows_master(connection)
    }
}

/// Whether a connection waits for a sentinel's message that the master has changed.
fn follows_master(connection: &Connection) -> bool {
    connection.session().subscriptions.iter().any(|subscription| subscription.name() == "+switch-master")
}
