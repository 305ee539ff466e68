//! MONITOR: streams every command that this node receives to a client, one per line.
//!
//! Admin commands and commands that may have `secrets` are omitted, and long ones are
//! truncated. A client that reads too slowly is disconnected, like a subscriber.

use crate::Host;
use crate::connection::Connection;
use crate::connection::table::Connections;
use crate::security::secrets;
use crate::siblings::{Outbox, SiblingMessage};
use bytes::Bytes;
use core::net::SocketAddr;
use proto::commands::Row;
use proto::ids::{ConnectionId, CoreId, RequestId};
use proto::request::script_calls::{ListedCall, abridged};
use proto::values::database::Database;
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use std::fmt::{Debug, Write};

/// Where a command comes from.
pub(crate) enum Origin {
    Client(SocketAddr),
    Script,
}

/// The MONITOR clients, and the lines that they have yet to get.
#[derive(Debug, Default)]
pub(crate) struct Monitors {
    /// Those of this worker.
    clients: Vec<ConnectionId>,
    /// The other workers that have some.
    workers: BTreeSet<CoreId>,
    /// They wait until the end of the command or of the flush.
    lines: Vec<String>,
}

impl Monitors {
    /// MONITOR.
    pub(crate) fn add(&mut self, connection: &mut Connection, outbox: &mut Outbox) -> Reply {
        connection.session_mut().is_monitor = true;
        if !self.clients.contains(&connection.id()) {
            self.clients.push(connection.id());
            outbox.send_to_all(|me| SiblingMessage::Monitors(me, true));
        }
        Reply::OK
    }

    /// Records whether another worker has MONITOR clients.
    pub(crate) fn set_worker(&mut self, worker: CoreId, has_some: bool) {
        if has_some {
            self.workers.insert(worker)
        } else {
            self.workers.remove(&worker)
        };
    }

    /// Whether the node has a MONITOR client.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        !self.clients.is_empty() || !self.workers.is_empty()
    }

    /// Shows the line of a command that was just dispatched as this request. It follows the lines
    /// of the commands within earlier requests, and that of EXEC follows its own too.
    pub(crate) fn show(&mut self, connection: &mut Connection, row: &Row, request: RequestId, line: String) {
        if let Some(exec) = &mut connection.session_mut().transaction.deferred {
            return exec.calls.later_lines.push(line);
        }
        // A command that was put back will be executed again.
        if connection.head().is_some() {
            return;
        }
        let before = if row.name == "exec" { connection.pipeline().next_request() } else { request };
        let earlier = connection.pipeline_mut().inner_calls_before(before);
        earlier.map_or(&mut self.lines, |calls| &mut calls.later_lines).push(line);
    }

    /// Shows the lines of the commands within a completed one.
    pub(crate) fn show_inner(&mut self, lines: Vec<String>) {
        self.lines.extend(lines);
    }

    /// Sends the lines that are due to the other workers, and returns them for this one.
    #[inline]
    pub(crate) fn take_lines(&mut self, outbox: &mut Outbox) -> Vec<String> {
        for line in &self.lines {
            for worker in &self.workers {
                outbox.send(*worker, SiblingMessage::Line(line.clone()));
            }
        }
        std::mem::take(&mut self.lines)
    }

    /// The clients of this worker that are still in MONITOR mode, except one that is taken.
    pub(crate) fn clients(&self, connections: &Connections) -> Vec<ConnectionId> {
        let watches = |id: &ConnectionId| connections.get(*id).is_some_and(|it| it.session().is_monitor);
        self.clients.iter().copied().filter(watches).collect()
    }

    /// Removes clients that have disconnected or left MONITOR mode.
    pub(crate) fn forget_departed(&mut self, connections: &Connections, outbox: &mut Outbox) {
        let had_some = !self.clients.is_empty();
        self.clients = self.clients(connections);
        if had_some && self.clients.is_empty() {
            outbox.send_to_all(|me| SiblingMessage::Monitors(me, false));
        }
    }
}

/// The line for a client's command, if it may be shown.
pub(crate) fn client_line(
    host: &dyn Host,
    connection: &Connection,
    row: &Row,
    argv: &[Bytes],
    database: Database,
) -> Option<String> {
    let is_hidden = row.flags.contains(&"admin") || secrets::first_secret(row, argv).is_some();
    (!is_hidden).then(|| line(host, Origin::Client(connection.peer().remote), database, abridged(argv)))
}

/// The line for a command that a script has called, if it may be shown.
pub(crate) fn script_line(host: &dyn Host, call: &ListedCall) -> Option<String> {
    secrets::is_public(&call.words).then(|| line(host, Origin::Script, call.database, &call.words))
}

pub(crate) fn line(
    host: &dyn Host,
    origin: Origin,
    database: Database,
    words: impl IntoIterator<Item: AsRef<[u8]>>,
) -> String {
    let origin = if let Origin::Client(address) = origin { address.to_string() } else { "lua".to_owned() };
    let now_us = host.wall_us();
    let mut line =
        format!("{}.{:06} [{} {origin}]", now_us / 1_000_000, now_us % 1_000_000, database.number());
    for word in words {
        line.push_str(" \"");
        quote(&mut line, word.as_ref());
        line.push('"');
    }
    line
}

/// Escapes bytes that are not printable ASCII, as Redis does.
fn quote(line: &mut String, word: &[u8]) {
    for byte in word {
        match byte {
            b'"' | b'\\' => line.extend(['\\', char::from(*byte)]),
            b'\n' => line.push_str("\\n"),
            b'\r' => line.push_str("\\r"),
            b'\t' => line.push_str("\\t"),
            7 => line.push_str("\\a"),
            8 => line.push_str("\\b"),
            b' '..=b'~' => line.push(char::from(*byte)),
            _ => write!(line, "\\x{byte:02x}").expect("writing to a string cannot fail"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stays_one_line_of_ascii_whatever_its_bytes_are() {
        let mut line = String::new();
        quote(&mut line, b"a \"b\"\\\r\n\t\x07\x08\x00\xff~");
        assert_eq!(line, r#"a \"b\"\\\r\n\t\a\b\x00\xff~"#);
    }
}
