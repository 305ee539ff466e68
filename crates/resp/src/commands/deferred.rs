//! The commands of a transaction that run after its commit: changes of users and of cluster-wide
//! settings, which are in another Raft log, and changes of the node, which cannot be undone.
//! `rollback` handles changes of the connection.
//!
//! EXEC stays at the head of its connection meanwhile. The requests that it makes have no replies
//! of their own; their results become elements of its reply.

use super::cluster_settings;
use super::own_replies::OwnReplies;
use crate::calls::InnerCalls;
use crate::connection::dispatch::CommandMeta;
use crate::connection::pipeline::ReplyTransform;
use crate::connection::replies::error_reply;
use crate::connection::{Connection, ParsedCommand};
use bytes::Bytes;
use proto::commands::{AclCommand, ConnectionCommand, Family, Row, ServerCommand};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::collections::VecDeque;

/// A command, and its position in the reply of EXEC.
pub(crate) type DeferredCommand = (usize, &'static Row, Vec<Bytes>);

/// An EXEC whose reply waits for deferred commands.
#[derive(Debug)]
pub(crate) struct DeferredExec {
    pub(crate) meta: CommandMeta,
    pub(crate) commands: VecDeque<DeferredCommand>,
    /// If SCRIPT FLUSH is queued: the scripts that run after it, which stay cached.
    pub(crate) scripts_after_flush: Option<Vec<Bytes>>,
    /// Builds the reply from that of the core.
    pub(crate) transform: ReplyTransform,
    pub(crate) level_chosen: bool,
    pub(crate) reply: Reply,
    /// Confirmations of subscriptions that follow the reply.
    pub(crate) confirmations: Vec<Reply>,
    pub(crate) calls: InnerCalls,
    pub(crate) own_replies: OwnReplies,
}

/// Why a transaction may not commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Risk {
    /// It needs no shard.
    None,
    /// A shard may be unavailable or full.
    Failure,
    /// A watched key may have changed too.
    Conflict,
}

/// Whether a queued command of the frontend runs after the commit. Once one does, later commands
/// that could observe it do too.
pub(crate) fn is_deferred(row: &Row, argv: &[Bytes], risk: Risk, follows_deferred: bool) -> bool {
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

/// Whether a command has an effect that `rollback` cannot undo.
pub(crate) fn changes_the_node(row: &Row, argv: &[Bytes]) -> bool {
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
    pub(crate) fn has_work(&self) -> bool {
        !self.commands.is_empty() || self.scripts_after_flush.is_some()
    }

    pub(crate) fn has_committed(&self) -> bool {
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

    pub(crate) fn set(&mut self, position: usize, reply: Reply) {
        if let Reply::Array(replies) = &mut self.reply {
            replies[position] = reply;
        }
    }

    /// The next command, if the transaction has committed.
    pub(crate) fn next_command(&mut self) -> Option<DeferredCommand> {
        let command = self.commands.pop_front()?;
        if self.has_committed() { Some(command) } else { None }
    }
}

impl Connection {
    /// Puts an EXEC back, so that it continues before any other command.
    pub(crate) fn defer(&mut self, exec: Box<DeferredExec>) {
        self.put_back(ParsedCommand::new(vec!["EXEC".into()], 0, exec.meta.arrived));
        self.session_mut().transaction.deferred = Some(exec);
    }
}
