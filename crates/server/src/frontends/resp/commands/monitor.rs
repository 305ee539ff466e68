//! MONITOR: streams every command that this node receives to a client, one per line.
//!
//! Admin commands and commands that can contain a password are omitted, and long ones are
//! truncated. A client that reads too slowly is disconnected, like a subscriber.

use crate::frontends::resp::connection::Connection;
use crate::frontends::resp::{RespFrontend, SiblingMessage, index_of};
use crate::os::clock;
use bytes::Bytes;
use node::core::Core;
use proto::commands::Row;
use proto::ids::ConnectionId;
use proto::reply::Reply;
use proto::time::Now;
use std::fmt::Write;

/// Limits on a line, because the worker serves no client while it formats one.
const MAX_ARGUMENTS: usize = 128;
const MAX_ARGUMENT_BYTES: usize = 1_024;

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

    /// The line for a command, if there is a MONITOR client and the command may be shown.
    pub(crate) fn monitor_line(&self, connection: &Connection, row: &Row, argv: &[Bytes]) -> Option<String> {
        let is_hidden = || ["admin", "no_auth"].iter().any(|flag| row.flags.contains(flag));
        let is_watched = !self.monitors.is_empty() || !self.monitoring_cores.is_empty();
        (is_watched && !is_hidden()).then(|| line(connection, argv))
    }

    /// Sends a line to all MONITOR clients.
    pub(crate) fn send_to_monitors(&mut self, line: String, core: &mut Core, now: Now) {
        self.outgoing
            .extend(self.monitoring_cores.iter().map(|core| (*core, SiblingMessage::Line(line.clone()))));
        self.send_to_local_monitors(line, core, now);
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

fn line(connection: &Connection, argv: &[Bytes]) -> String {
    let now_us = clock::wall_us();
    let mut line = format!(
        "{}.{:06} [{} {}]",
        now_us / 1_000_000,
        now_us % 1_000_000,
        connection.session().database.number(),
        connection.peer().remote
    );
    for word in argv.iter().take(MAX_ARGUMENTS) {
        line.push_str(" \"");
        quote(&mut line, &word[..word.len().min(MAX_ARGUMENT_BYTES)]);
        if word.len() > MAX_ARGUMENT_BYTES {
            write!(line, "... ({} more bytes)", word.len() - MAX_ARGUMENT_BYTES)
                .expect("writing to a string cannot fail");
        }
        line.push('"');
    }
    if argv.len() > MAX_ARGUMENTS {
        write!(line, " \"... ({} more arguments)\"", argv.len() - MAX_ARGUMENTS)
            .expect("writing to a string cannot fail");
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
