//! CLIENT PAUSE and CLIENT UNPAUSE, for the Redis connections of one node.
//!
//! A paused command stays at the head of its connection, so the pause does not count against its
//! deadline. Commands that have already started complete. Every worker has a copy of the pause.

use crate::connection::Connection;
use crate::limits::MAX_CLIENT_PAUSE_MS;
use bytes::Bytes;
use proto::commands::number::parse_i64;
use proto::commands::{Family, Row, inner_command, resolve};
use proto::time::Mono;
use proto::values::reply::Reply;
use std::time::Duration;

/// The pause of a node's clients. The default has ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pause {
    until: Mono,
    includes_reads: bool,
}

/// The error for a CLIENT PAUSE that is too long.
pub(crate) fn exceeded_limit(argv: &[Bytes]) -> Option<Reply> {
    let ms = u64::try_from(parse_i64(&argv[2])?).ok()?;
    (ms > MAX_CLIENT_PAUSE_MS)
        .then(|| Reply::Abort(format!("ERR timeout is longer than {MAX_CLIENT_PAUSE_MS} ms")))
}

impl Pause {
    /// Whether it has not ended yet.
    #[inline]
    pub(crate) fn is_active(self, now: Mono) -> bool {
        now < self.until
    }

    /// CLIENT PAUSE. It never shortens or weakens an active pause.
    pub(crate) fn extend(&mut self, argv: &[Bytes], now: Mono) -> Reply {
        let includes_reads = match &argv[3..] {
            [] => true,
            [mode] if mode.eq_ignore_ascii_case(b"all") => true,
            [mode] if mode.eq_ignore_ascii_case(b"write") => false,
            _ => return Reply::error("ERR CLIENT PAUSE mode must be WRITE or ALL"),
        };
        let ms = match parse_i64(&argv[2]).map(u64::try_from) {
            None => return Reply::error("ERR timeout is not an integer or out of range"),
            Some(Err(_)) => return Reply::error("ERR timeout is negative"),
            Some(Ok(_)) if let Some(error) = exceeded_limit(argv) => return error,
            Some(Ok(ms)) => ms,
        };
        self.includes_reads = includes_reads || self.includes_reads && self.is_active(now);
        self.until = self.until.max(now + Duration::from_millis(ms));
        Reply::OK
    }

    /// How many of these connections have a command that waits for its end.
    pub(crate) fn count<'a>(self, connections: impl Iterator<Item = &'a Connection>, now: Mono) -> usize {
        let is_delayed = |connection: &&Connection| {
            connection.head().is_some_and(|head| {
                resolve(&head.argv).is_ok_and(|row| self.delays(connection, row, &head.argv))
            })
        };
        if self.is_active(now) { connections.filter(is_delayed).count() } else { 0 }
    }

    /// Whether an active pause delays this command. Operators can still log in and end the pause.
    pub(crate) fn delays(self, connection: &Connection, row: &Row, argv: &[Bytes]) -> bool {
        let is_exempt = connection.session().account.is_none()
            || row.flags.contains(&"no_auth")
            || row.name == "client|unpause"
            || matches!(row.container(), Some("quartet" | "sentinel"));
        let writes = || match row.family {
            Family::Wrapper if let Some(words) = super::with_multi::queued_words(argv) => {
                let commands = super::with_multi::split(words).unwrap_or_default();
                commands.into_iter().any(|command| resolve(command).is_ok_and(may_write))
            }
            Family::Wrapper => inner_command(argv).is_some_and(|inner| resolve(inner).is_ok_and(may_write)),
            _ if row.name == "exec" => {
                connection.session().transaction.lines().iter().any(|line| may_write(line.row))
            }
            _ => may_write(row),
        };
        !is_exempt && (self.includes_reads || writes())
    }
}

fn may_write(row: &Row) -> bool {
    row.is_write() || matches!(row.name, "eval" | "evalsha" | "fcall" | "publish" | "spublish")
}
