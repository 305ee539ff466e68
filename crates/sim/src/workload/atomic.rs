//! Wraps some linearizable commands in transactions. Some of those include or are a script, and
//! some read a key of another shard, which makes them cross-shard. The replies are unwrapped again,
//! so the checkers treat them as plain commands.
//!
//! A transaction that pushes to a list also appends to a stream, delivers the entry to a consumer,
//! and fills a queue. Some list reads become blocking pops on that queue, and some of those move
//! the element to another shard. No element may be delivered twice. `checkers::contents` checks the
//! streams.
//!
//! Not here: clients that send their own transactions (`transacting`).

use super::lua::script;
use crate::clients::call::{Argv, Call};
use crate::clients::sockets::SocketId;
use bytes::Bytes;
use proto::ids::{RequestId, Slot};
use proto::limits::SLOT_COUNT;
use proto::ops::{Condition, KeyWrite, StringWrite, Write};
use proto::request::command::Command;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::collections::{BTreeMap, BTreeSet};

/// How long a client waits at a queue, in seconds.
const BLOCK_TIMEOUT_S: &str = "0.3";

/// How a request travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestForm {
    Transaction,
    AtQueue,
}

/// The requests that are in flight in another form than their clients asked for.
#[derive(Debug, Default)]
pub(crate) struct AtomicWrapper {
    wrapped: BTreeMap<(SocketId, RequestId), RequestForm>,
    /// The strings with a cross-shard write that may still take effect, and its request. Two such
    /// writes could share a batch, and so a version, which the history checkers do not allow.
    crossing: BTreeMap<Bytes, (SocketId, RequestId)>,
    handed_out: BTreeSet<Bytes>,
    /// Whether no transaction reads a key of another shard.
    pub(crate) stays_in_shards: bool,
}

/// A command as a line, followed by what else happens if it pushes to a list.
fn lines_of(argv: &Argv) -> Vec<String> {
    let words: Vec<_> = argv.iter().map(|word| String::from_utf8_lossy(word)).collect();
    let mut lines = vec![words.join(" ")];
    if let [name, key, value] = &words[..]
        && name.ends_with("PUSH")
    {
        lines.extend([
            format!("XGROUP CREATE {{{key}}}stream group 0 MKSTREAM"),
            format!("XADD {{{key}}}stream * value {value}"),
            format!("XREADGROUP GROUP group consumer COUNT 1 STREAMS {{{key}}}stream >"),
            format!("RPUSH {{{key}}}queue {value}"),
        ]);
    }
    lines
}

/// A key of another shard than that of this slot, if there is one.
fn elsewhere(own: Slot, shards: u32, what: &str) -> Option<String> {
    let shard_of = |slot: Slot| ((u32::from(slot.0) + 1) * shards - 1) / u32::from(SLOT_COUNT);
    let mut keys = (0..64).map(|number| format!("elsewhere:{number}{what}"));
    keys.find(|key| shard_of(slot_of(key.as_bytes())) != shard_of(own))
}

/// Takes the first element of a list's queue, and perhaps moves it to another shard.
fn take_from(list: &[u8], shards: u32, moves: bool) -> Call {
    let queue = format!("{{{}}}queue", list.escape_ascii());
    Call::new(match elsewhere(slot_of(list), shards, "queue") {
        Some(to) if moves => format!("BLMOVE {queue} {to} LEFT LEFT {BLOCK_TIMEOUT_S}"),
        _ => format!("BLPOP {queue} {BLOCK_TIMEOUT_S}"),
    })
}

impl AtomicWrapper {
    /// The request as it is sent. Every attempt of an idempotent write is wrapped the same way,
    /// because any of them may receive the first one's reply.
    pub(crate) fn wrap(&mut self, connection: SocketId, request: RequestId, call: Call, shards: u32) -> Call {
        if call.weakest() != Level::Linearizable {
            return call;
        }
        let argv = &call.commands()[0];
        // Clients that change nodes often must not begin every connection with the same form.
        let number = call.id.as_ref().map_or(connection.0 + request.0, |id| id.number);
        if number % 5 > 1 {
            if argv[0] != "LRANGE" {
                return call;
            }
            self.wrapped.insert((connection, request), RequestForm::AtQueue);
            return take_from(&argv[1], shards, number.is_multiple_of(3)).with_options_of(call);
        }
        let command = call.parsed();
        let (Command::Read { slot, .. } | Command::Write { slot, .. }) = command else { return call };
        self.wrapped.insert((connection, request), RequestForm::Transaction);
        let mut lines = lines_of(argv);
        // The entry of a script has no version of what was only read.
        if number % 5 == 1 && matches!(command, Command::Write { .. }) {
            // `WITH` takes a script, but no transaction that contains one.
            if call.needs_with() {
                return script("together", 1, &lines).with_options_of(call);
            }
            lines.push("EVAL_RO return 0".to_owned());
        } else if !self.stays_in_shards
            && call.id.is_none()
            && !number.is_multiple_of(3)
            && self.may_cross(&command, (connection, request))
        {
            // Two commands in one shard would have no version.
            lines.extend(elsewhere(slot, shards, "").map(|key| format!("EXISTS {key}")));
        }
        Call::multi(&lines).with_options_of(call)
    }

    /// Whether the history can record a command without a version in its reply. If so, the command
    /// counts as sent.
    fn may_cross(&mut self, command: &Command, request: (SocketId, RequestId)) -> bool {
        let Command::Write { write, .. } = command else { return true };
        match write {
            Write::String(
                StringWrite::Set { key, condition: Condition::Always, .. }
                | StringWrite::IncrBy { key, .. }
                | StringWrite::Append { key, .. },
            ) => *self.crossing.entry(key.clone()).or_insert(request) == request,
            Write::Key(KeyWrite::Del { keys }) => keys[0].starts_with(b"collection"),
            // A failed condition has the version of an earlier write.
            Write::String(_) => false,
            _ => true,
        }
    }

    /// The reply as the plain command would have it.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(crate) fn unwrap(
        &mut self,
        connection: SocketId,
        request: RequestId,
        outcome: Outcome,
    ) -> Result<Outcome, String> {
        let way = self.wrapped.remove(&(connection, request));
        if !matches!(&outcome, Outcome::Failed(failure) if matches!(failure.kind, ErrorKind::Unknown | ErrorKind::Closed))
        {
            self.crossing.retain(|_, sent| *sent != (connection, request));
        }
        let (mut replies, certificate) = match outcome {
            Outcome::Done { reply: Reply::Array(replies), certificate } => (replies, certificate),
            Outcome::Done { reply: moved @ Reply::Bulk(_), certificate }
                if way == Some(RequestForm::AtQueue) =>
            {
                (vec![moved], certificate)
            }
            outcome => return Ok(outcome),
        };
        match way {
            Some(RequestForm::Transaction) if !replies.is_empty() => {
                Ok(Outcome::Done { reply: replies.swap_remove(0), certificate })
            }
            Some(RequestForm::AtQueue) => {
                if let Some(Reply::Bulk(element)) = replies.pop()
                    && !self.handed_out.insert(element.clone())
                {
                    return Err(format!("{} was delivered twice", element.escape_ascii()));
                }
                Ok(Outcome::Done { reply: Reply::Array(Vec::new()), certificate })
            }
            _ => Ok(Outcome::Done { reply: Reply::Array(replies), certificate }),
        }
    }
}
