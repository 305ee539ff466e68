//! MONITOR: streams every command that this node receives to a client, one per line.
//!
//! Admin commands and commands that can contain a password are omitted, and long ones are
//! truncated. A client that reads too slowly is disconnected, like a subscriber.

use crate::connection::Connection;
use crate::{Host, RespFrontend, SiblingMessage, index_of};
use bytes::Bytes;
use core::net::SocketAddr;
use node::Core;
use proto::commands::Row;
use proto::database::Database;
use proto::ids::{ConnectionId, RequestId};
use proto::reply::Reply;
use proto::script_calls::abridged;
use proto::time::Now;
use std::fmt::Write;

/// Where a command comes from.
pub(crate) enum Origin {
    Client(SocketAddr),
    Script,
}

impl RespFrontend {
    /// MONITOR.
    pub(crate) fn monitor(&mut self, connection: &mut Connection) -> Reply {
        connection.session_mut().is_monitor = true;
        if !self.monitors.contains(&connection.id()) {
            self.monitors.push(connection.id());
            let me = self.layout.me;
            self.send_to_siblings(|| SiblingMessage::Monitors(me, true));
        }
        Reply::OK
    }

    /// Whether the node has a MONITOR client.
    #[inline]
    pub(crate) fn is_monitored(&self) -> bool {
        !self.monitors.is_empty() || !self.monitoring_cores.is_empty()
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
        earlier.map_or(&mut self.monitor_lines, |calls| &mut calls.later_lines).push(line);
    }

    /// Sends the lines that are due to all MONITOR clients.
    pub(crate) fn send_to_monitors(&mut self, core: &mut Core, now: Now) {
        for line in std::mem::take(&mut self.monitor_lines) {
            self.outgoing
                .extend(self.monitoring_cores.iter().map(|core| (*core, SiblingMessage::Line(line.clone()))));
            self.send_to_local_monitors(line, core, now);
        }
    }

    /// The same for the clients of this worker.
    pub(crate) fn send_to_local_monitors(&mut self, line: String, core: &mut Core, now: Now) {
        let connections = &self.connections;
        // The calling connection is not in `connections` at the moment.
        let watches = |id: &&ConnectionId| {
            connections[index_of(**id)].as_ref().is_some_and(|connection| connection.session().is_monitor)
        };
        let watching: Vec<ConnectionId> = self.monitors.iter().filter(watches).copied().collect();
        self.push(&watching, &Reply::Status(line), core, now);
    }

    /// Removes clients that have disconnected or left MONITOR mode.
    pub(crate) fn forget_monitors(&mut self) {
        let connections = &self.connections;
        let (me, had_some) = (self.layout.me, !self.monitors.is_empty());
        self.monitors.retain(|id| {
            let connection = connections[index_of(*id)].as_ref();
            connection.is_some_and(|connection| connection.id() == *id && connection.session().is_monitor)
        });
        if had_some && self.monitors.is_empty() {
            self.send_to_siblings(|| SiblingMessage::Monitors(me, false));
        }
    }
}

/// The line for a client's command, if it may be shown.
pub(crate) fn client_line(
    host: &dyn Host,
    connection: &Connection,
    (row, argv, database): (&Row, &[Bytes], Database),
) -> Option<String> {
    let is_hidden = ["admin", "no_auth"].iter().any(|flag| row.flags.contains(flag));
    (!is_hidden).then(|| line(host, Origin::Client(connection.peer().remote), database, abridged(argv)))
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
