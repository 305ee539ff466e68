//! The commands of a transaction that run after its commit: changes of users and of cluster-wide
//! settings, which are in another Raft log, and changes of the node, which cannot be undone.
//! `rollback` handles changes of the connection.
//!
//! EXEC stays at the head of its connection meanwhile. The requests that it makes have no replies
//! of their own; their results become elements of its reply.

use super::{cluster_settings, cluster_wide};
use crate::access::audit::Audited;
use crate::calls::InnerCalls;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::pipeline::ReplyTransform;
use crate::connection::replies::error_reply;
use crate::connection::{Awaited, Connection, ParsedCommand, ReplyMode};
use crate::limits::MAX_NODE_REPLY_BYTES;
use crate::node_wide::needs::Need;
use crate::security::users::log::Context;
use crate::{RespFrontend, Sibling, row_number};
use bytes::Bytes;
use node::Core;
use proto::commands::{AclCommand, ConnectionCommand, Family, Row, ServerCommand};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::time::Now;
use std::collections::VecDeque;

/// A command, and its position in the reply of EXEC.
pub(crate) type DeferredCommand = (usize, &'static Row, Vec<Bytes>);

/// An EXEC whose reply waits for deferred commands.
#[derive(Debug)]
pub(crate) struct DeferredExec {
    pub(super) meta: CommandMeta,
    pub(super) commands: VecDeque<DeferredCommand>,
    /// If SCRIPT FLUSH is queued: the scripts that run after it, which stay cached.
    pub(super) scripts_after_flush: Option<Vec<Bytes>>,
    /// Builds the reply from that of the core.
    pub(super) transform: ReplyTransform,
    pub(super) level_chosen: bool,
    pub(super) reply: Reply,
    /// Confirmations of subscriptions that follow the reply.
    pub(super) confirmations: Vec<Reply>,
    pub(super) calls: InnerCalls,
}

/// Why a transaction may not commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Risk {
    /// It needs no shard.
    None,
    /// A shard may be unavailable or full.
    Failure,
    /// A watched key may have changed too.
    Conflict,
}

/// Whether a queued command of the frontend runs after the commit. Once one does, later commands
/// that could observe it do too.
pub(super) fn is_deferred(row: &Row, argv: &[Bytes], risk: Risk, follows_deferred: bool) -> bool {
    match row.family {
        Family::Acl(AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply) => true,
        Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => true,
        Family::Acl(_) | Family::Server(_) if follows_deferred => true,
        // A subscription that begins first misses no message after the transaction's reads. But
        // undoing an UNSUBSCRIBE loses messages, and conflicts are routine.
        Family::Subscription(_) => risk == Risk::Conflict || follows_deferred,
        _ => (risk != Risk::None || follows_deferred) && changes_the_node(row, argv),
    }
}

fn changes_the_node(row: &Row, argv: &[Bytes]) -> bool {
    use ConnectionCommand::{ClientKill, ClientPause, ClientUnblock, ClientUnpause};
    use ServerCommand::{ConfigResetStat, ConfigSet, LatencyReset, SlowlogReset};
    match row.family {
        Family::Server(ConfigSet | ConfigResetStat | LatencyReset | SlowlogReset)
        | Family::Connection(ClientKill | ClientPause | ClientUnblock | ClientUnpause) => true,
        Family::Acl(AclCommand::Block | AclCommand::Unblock) => true,
        Family::Acl(AclCommand::Log) => argv[2..].iter().any(|word| word.eq_ignore_ascii_case(b"reset")),
        _ => false,
    }
}

impl DeferredExec {
    /// Whether anything remains to be done after the commit.
    pub(super) fn has_work(&self) -> bool {
        !self.commands.is_empty() || self.scripts_after_flush.is_some()
    }

    fn has_committed(&self) -> bool {
        matches!(self.reply, Reply::Array(_))
    }

    /// Takes the outcome of the command at this position, or of the transaction itself.
    pub(crate) fn record(&mut self, position: Option<usize>, outcome: &Outcome) {
        let reply = match outcome {
            Outcome::Done { reply, .. } => reply.clone(),
            Outcome::Failed(failure) => error_reply(failure, self.level_chosen),
        };
        match position {
            Some(at) => self.set(at, reply),
            None => {
                self.reply = std::mem::take(&mut self.transform).apply(reply);
                if !self.has_committed() {
                    self.confirmations.clear();
                }
            }
        }
    }

    fn set(&mut self, position: usize, reply: Reply) {
        if let Reply::Array(replies) = &mut self.reply {
            replies[position] = reply;
        }
    }

    /// The next command, if the transaction has committed.
    fn next_command(&mut self) -> Option<DeferredCommand> {
        self.commands.pop_front().filter(|_| self.has_committed())
    }
}

impl Connection {
    /// Puts an EXEC back, so that it continues before any other command.
    pub(super) fn defer(&mut self, exec: Box<DeferredExec>) {
        self.put_back(ParsedCommand {
            argv: vec!["EXEC".into()],
            bytes: 0,
            arrived: exec.meta.arrived,
            progress: None,
        });
        self.session_mut().transaction.deferred = Some(exec);
    }
}

impl RespFrontend {
    /// Runs deferred commands until one must wait for other nodes, or sends the reply of EXEC.
    pub(crate) fn continue_exec(
        &mut self,
        connection: &mut Connection,
        mut exec: Box<DeferredExec>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) {
        if others.is_empty() && !self.layout.is_alone() {
            connection.defer(exec);
            return self.park_client(connection, Need::AllWorkers);
        }
        if let Some(sources) = exec.scripts_after_flush.take().filter(|_| exec.has_committed()) {
            self.forget_scripts_everywhere(core, now);
            for source in sources {
                self.cache_everywhere(&source, core, now);
            }
        }
        while let Some((at, row, argv)) = exec.next_command() {
            let audited = Audited::of(connection, row, &argv).filter(|_| self.shared.security.audit.is_on());
            let dispatch = self.run_deferred(connection, &mut exec, (row, &argv), core, others, now);
            audited.into_iter().for_each(|audited| self.audit_dispatched(connection, audited, &dispatch));
            if let Some(request) = connection.awaited_request() {
                connection.await_reply(request, Awaited::Exec(Some(at)));
                exec.calls.queued.get_mut(at).into_iter().for_each(|line| line.is_counted = true);
                return connection.defer(exec);
            }
            exec.set(at, connection.reply_in_exec(dispatch));
        }
        if connection.session().replies == ReplyMode::SkipNext && exec.meta.is_silent {
            connection.session_mut().replies = ReplyMode::On;
        }
        let DeferredExec { meta, reply, confirmations, calls, .. } = *exec;
        self.record_inner(connection, calls, &reply);
        let reply = if reply.weight_bytes() > MAX_NODE_REPLY_BYTES {
            Reply::too_large(MAX_NODE_REPLY_BYTES)
        } else {
            reply
        };
        connection
            .reply_all((!meta.is_silent).then_some(reply).into_iter().chain(confirmations).collect(), now);
    }

    fn run_deferred(
        &mut self,
        connection: &mut Connection,
        exec: &mut DeferredExec,
        (row, argv): (&'static Row, &[Bytes]),
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        // The user's permissions may have changed since the commit.
        if let Err(denied) =
            self.check(connection, (row, argv, connection.session().database), Context::Transaction, now)
        {
            return Dispatch::Reply(denied);
        }
        let meta = CommandMeta { row: row_number(row), bytes: 0, is_silent: true, ..exec.meta };
        match row.family {
            Family::Acl(command @ (AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply)) => {
                self.change_users(connection, command, argv, meta, core, now)
            }
            Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => {
                self.set_cluster_settings(connection, argv, meta, core, now)
            }
            _ if cluster_wide::is_cluster_wide(connection.peer().port, row) => {
                self.run_everywhere(connection, argv, meta, core, others, now)
            }
            _ => self.run_queued(connection, (row, argv), &mut exec.confirmations, core, others, now),
        }
    }
}
