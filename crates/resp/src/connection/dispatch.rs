//! The input and result types of command handlers, and errors that several share.

use super::pipeline::ReplyTransform;
use proto::commands::Row;
use proto::request::command::Command;
use proto::time::Mono;
use proto::values::reply::Reply;

/// Metadata of the command being executed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandMeta {
    /// Its row in the command table.
    pub row: usize,
    /// Its length on the wire.
    pub bytes: usize,
    /// When its last byte arrived.
    pub arrived: Mono,
    /// Whether its reply is suppressed (CLIENT REPLY).
    pub is_silent: bool,
}

/// What the frontend sends after it has dispatched a command.
#[derive(Debug)]
pub(crate) enum Dispatch {
    /// Sends this reply.
    Reply(Reply),
    /// Sends this reply even if replies were suppressed.
    ForcedReply(Reply),
    /// Sends nothing now. The reply, if any, comes through the pipeline or was already written.
    NoReply,
    /// Sends this reply, then closes the connection.
    ReplyAndClose(Reply),
}

/// The error for a command that `execution` routes to another handler. Only a routing bug causes
/// it.
pub(crate) fn misrouted(row: &Row) -> Reply {
    Reply::error(format!("ERR internal error: '{}' reached the wrong handler", row.name))
}

/// The core command that a frontend command was translated to, or its error.
pub(crate) type Planned = Result<(Command, ReplyTransform), Reply>;
