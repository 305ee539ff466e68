//! SLOWLOG: recent slow commands of this node's clients.
//!
//! A command's time runs from its admission to its completion. It includes replication and fsync,
//! but not the wait behind other commands. Blocking commands, CONFIG SET and commands that can
//! contain a password are omitted. Commands that the frontend handles itself, except DEBUG, count
//! as taking no time, so they are logged only with `slowlog-log-slower-than 0`.

use super::settings::Settings;
use crate::connection::Connection;
use crate::limits::MAX_SLOW_COMMANDS;
use crate::lock::{Mutex, locked};
use bytes::Bytes;
use core::net::SocketAddr;
use proto::commands::number::parse_i64;
use proto::commands::{AclCommand, Family, Row, ServerCommand};
use proto::reply::Reply;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The same truncation limits as in Redis.
const MAX_ARGUMENTS: usize = 32;
const MAX_ARGUMENT_BYTES: usize = 128;
const DEFAULT_GET_COUNT: i64 = 10;

/// The slow commands, newest first, as SLOWLOG GET shows them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlowLog {
    /// `None` disables the log.
    slower_than: Option<Duration>,
    max_len: usize,
    /// Shared with the clones of other workers.
    entries: Arc<Mutex<Entries>>,
}

#[derive(Debug, Default)]
struct Entries {
    next_id: i64,
    commands: VecDeque<SlowCommand>,
}

/// Under overload every command is slow, so logging one must neither allocate nor format.
#[derive(Clone, Debug)]
struct SlowCommand {
    number: i64,
    at_s: i64,
    took: Duration,
    words: TruncatedArguments,
    remote: SocketAddr,
    name: Bytes,
}

impl SlowCommand {
    fn shown(&self) -> Reply {
        Reply::Array(vec![
            Reply::Int(self.number),
            Reply::Int(self.at_s),
            Reply::Int(self.took.as_micros() as i64),
            Reply::Array(self.words.shown()),
            Reply::bulk(self.remote.to_string()),
            Reply::Bulk(self.name.clone()),
        ])
    }
}

impl SlowLog {
    /// An empty log.
    pub(crate) fn new(settings: &Settings) -> SlowLog {
        let mut log = SlowLog::default();
        log.follow(settings);
        log
    }

    /// Applies `slowlog-log-slower-than` and `slowlog-max-len`.
    pub(crate) fn follow(&mut self, settings: &Settings) {
        self.slower_than =
            settings.number("slowlog-log-slower-than").try_into().map(Duration::from_micros).ok();
        let max_len = usize::try_from(settings.number("slowlog-max-len")).unwrap_or(usize::MAX);
        self.max_len = max_len.min(MAX_SLOW_COMMANDS);
        locked(&self.entries).commands.truncate(self.max_len);
    }

    /// Whether every command is logged.
    pub(crate) fn keeps_all(&self) -> bool {
        self.slower_than == Some(Duration::ZERO)
    }

    /// Records a completed command.
    pub(crate) fn record(
        &mut self,
        connection: &Connection,
        row: &Row,
        words: &[Bytes],
        took: Duration,
        wall_ms: u64,
    ) {
        if self.slower_than.is_none_or(|least| took < least) || words.is_empty() {
            return;
        }
        let may_be_secret = matches!(
            row.family,
            Family::Server(ServerCommand::ConfigSet)
                | Family::Acl(AclCommand::SetUser | AclCommand::DryRun | AclCommand::Apply)
        );
        if may_be_secret || row.flags.contains(&"no_auth") {
            return;
        }
        let Entries { next_id, commands } = &mut *locked(&self.entries);
        let oldest = if commands.len() >= self.max_len { commands.pop_back() } else { None };
        commands.push_front(SlowCommand {
            number: *next_id,
            at_s: (wall_ms / 1_000) as i64,
            took,
            words: oldest.map(|oldest| oldest.words).unwrap_or_default().refilled(words),
            remote: connection.peer().remote,
            name: connection.session().name.clone(),
        });
        commands.truncate(self.max_len);
        *next_id += 1;
    }

    /// SLOWLOG LEN.
    pub(crate) fn len(&self) -> Reply {
        Reply::Int(locked(&self.entries).commands.len() as i64)
    }

    /// SLOWLOG RESET.
    pub(crate) fn reset(&self) -> Reply {
        locked(&self.entries).commands.clear();
        Reply::OK
    }

    /// SLOWLOG GET [count]
    pub(crate) fn get(&self, count: Option<&Bytes>) -> Reply {
        let count = match count.map(|count| parse_i64(count)) {
            None => DEFAULT_GET_COUNT,
            Some(Some(-1)) => i64::MAX,
            Some(Some(count @ 0..)) => count,
            Some(_) => return Reply::error("ERR count should be greater than or equal to -1"),
        };
        Reply::Array(
            locked(&self.entries)
                .commands
                .iter()
                .take(usize::try_from(count).unwrap_or(usize::MAX))
                .map(SlowCommand::shown)
                .collect(),
        )
    }
}

/// The truncated arguments of a command. They are copied, because a slice would keep the whole read
/// buffer in memory.
#[derive(Clone, Debug, Default)]
struct TruncatedArguments {
    text: Vec<u8>,
    /// The original length of each argument.
    lengths: Vec<usize>,
    omitted: usize,
}

impl TruncatedArguments {
    fn refilled(mut self, words: &[Bytes]) -> TruncatedArguments {
        let whole = if words.len() > MAX_ARGUMENTS { MAX_ARGUMENTS - 1 } else { words.len() };
        self.text.clear();
        self.lengths.clear();
        for word in &words[..whole] {
            self.text.extend_from_slice(&word[..word.len().min(MAX_ARGUMENT_BYTES)]);
            self.lengths.push(word.len());
        }
        TruncatedArguments { omitted: words.len() - whole, ..self }
    }

    fn shown(&self) -> Vec<Reply> {
        let (mut shown, mut text) = (Vec::new(), self.text.iter().copied());
        for &length in &self.lengths {
            let mut word: Vec<u8> = text.by_ref().take(length.min(MAX_ARGUMENT_BYTES)).collect();
            if length > MAX_ARGUMENT_BYTES {
                word.extend(format!("... ({} more bytes)", length - MAX_ARGUMENT_BYTES).bytes());
            }
            shown.push(Reply::Bulk(word.into()));
        }
        if self.omitted > 0 {
            shown.push(Reply::bulk(format!("... ({} more arguments)", self.omitted)));
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(words: &[Bytes]) -> Vec<Reply> {
        TruncatedArguments::default().refilled(&[Bytes::from("of an older command")]).refilled(words).shown()
    }

    #[test]
    fn long_commands_are_truncated() {
        let words = |count: usize| vec![Bytes::from_static(b"w"); count];
        assert_eq!(shown(&words(32)).len(), 32);
        assert_eq!(shown(&words(33)).len(), 32);
        assert_eq!(shown(&words(33))[31], Reply::bulk("... (2 more arguments)"));
        let long = Bytes::from(vec![b'x'; 130]);
        assert_eq!(shown(&[long])[0], Reply::bulk(format!("{}... (2 more bytes)", "x".repeat(128))));
    }
}
