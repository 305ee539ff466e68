//! SLOWLOG and QUARTET WAITS: the recent slow requests of this node's clients.
//!
//! SLOWLOG has the commands whose *execution* was slow, at whichever node. The wait log has those
//! that were slow because they *waited*. The two are separate, so that the many victims of a slow
//! command cannot displace it.
//!
//! Blocking commands and those that may have `secrets`, such as CONFIG SET, are omitted. Commands
//! that the frontend handles itself, except DEBUG, count as taking no time, so they are logged only
//! with `slowlog-log-slower-than 0`.

use super::peaks::{Peak, Peaks};
use super::settings::Settings;
use crate::connection::Connection;
use crate::limits::MAX_SLOW_COMMANDS;
use crate::lock::{Mutex, locked};
use crate::security::secrets::first_secret;
use bytes::Bytes;
use core::net::SocketAddr;
use proto::commands::Row;
use proto::commands::number::parse_i64;
use proto::request::timing::WaitCause;
use proto::status::WorstDelays;
use proto::values::reply::Reply;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// An entry is truncated at these limits, as in Redis.
const MAX_ARGUMENTS: usize = 32;
const MAX_ARGUMENT_BYTES: usize = 128;
const DEFAULT_GET_COUNT: i64 = 10;
/// Far more than the execution of a small read takes.
const BRIEF: Duration = Duration::from_millis(1);

/// A command, as the logs show it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedCommand<'a> {
    pub row: &'static Row,
    pub words: &'a [Bytes],
    pub remote: SocketAddr,
    /// The name of its connection.
    pub name: &'a Bytes,
}

impl<'a> LoggedCommand<'a> {
    #[inline]
    pub(crate) fn of(connection: &'a Connection, row: &'static Row, words: &'a [Bytes]) -> LoggedCommand<'a> {
        LoggedCommand { row, words, remote: connection.peer().remote, name: &connection.session().name }
    }
}

/// How a command has spent its time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spent {
    pub execution: Duration,
    pub waited: Duration,
    pub cause: WaitCause,
}

impl Spent {
    /// Divides the time from a command's arrival to its completion.
    #[inline]
    pub(crate) fn of(total: Duration, execution: Duration, cause: WaitCause) -> Spent {
        Spent { execution, waited: total.saturating_sub(execution), cause }
    }
}

/// Both logs.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlowLog {
    /// `None` disables them.
    slower_than: Option<Duration>,
    max_len: usize,
    /// Shared with the clones of other workers.
    executions: Arc<Mutex<Entries>>,
    waits: Arc<Mutex<Entries>>,
}

/// One log, newest first.
#[derive(Debug, Default)]
struct Entries {
    next_id: i64,
    commands: VecDeque<SlowCommand>,
    peaks: Peaks,
}

/// Under overload every command waits, so logging one must neither allocate nor format.
#[derive(Clone, Debug)]
struct SlowCommand {
    number: i64,
    at_s: u64,
    took: Duration,
    words: TruncatedArguments,
    remote: SocketAddr,
    name: Bytes,
    /// Only in the wait log.
    cause: Option<WaitCause>,
}

impl SlowCommand {
    fn shown(&self) -> Reply {
        let fields = [
            Reply::Int(self.number),
            Reply::Int(self.at_s as i64),
            Reply::Int(self.took.as_micros() as i64),
            Reply::Array(self.words.shown()),
            Reply::bulk(self.remote.to_string()),
            Reply::Bulk(self.name.clone()),
        ];
        Reply::Array(fields.into_iter().chain(self.cause.map(|cause| Reply::bulk(cause.name()))).collect())
    }
}

impl Entries {
    fn add(&mut self, command: LoggedCommand<'_>, peak: Peak, max_len: usize) {
        let oldest = if self.commands.len() >= max_len { self.commands.pop_back() } else { None };
        self.commands.push_front(SlowCommand {
            number: self.next_id,
            at_s: peak.at_s,
            took: peak.took,
            words: oldest.map(|oldest| oldest.words).unwrap_or_default().refilled(command.words),
            remote: command.remote,
            name: command.name.clone(),
            cause: peak.cause,
        });
        self.commands.truncate(max_len);
        self.next_id += 1;
        self.peaks.add(peak);
    }

    fn newest(&self, count: Option<&Bytes>) -> Reply {
        let count = match count.map(|count| parse_i64(count)) {
            None => DEFAULT_GET_COUNT,
            Some(Some(-1)) => i64::MAX,
            Some(Some(count @ 0..)) => count,
            Some(_) => return Reply::error("ERR count should be greater than or equal to -1"),
        };
        let newest = self.commands.iter().take(usize::try_from(count).unwrap_or(usize::MAX));
        Reply::Array(newest.map(SlowCommand::shown).collect())
    }
}

impl SlowLog {
    /// Empty logs.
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
        for log in [&self.executions, &self.waits] {
            locked(log).commands.truncate(self.max_len);
        }
    }

    /// Whether every command is logged.
    pub(crate) fn keeps_all(&self) -> bool {
        self.slower_than == Some(Duration::ZERO)
    }

    /// Whether a command that has waited this long is logged only if its execution stalls.
    #[inline]
    pub(crate) fn ignores_brief_command(&self, waited: Duration) -> bool {
        self.slower_than.is_none_or(|least| waited + BRIEF <= least)
    }

    /// Records a completed command.
    #[inline]
    pub(crate) fn record(&self, command: LoggedCommand<'_>, spent: Spent, wall_ms: u64) {
        if let Some(least) = self.slower_than.filter(|least| spent.execution.max(spent.waited) >= *least) {
            self.record_slow(command, spent, least, wall_ms / 1_000);
        }
    }

    fn record_slow(&self, command: LoggedCommand<'_>, spent: Spent, least: Duration, at_s: u64) {
        if command.words.is_empty() || first_secret(command.row, command.words).is_some() {
            return;
        }
        let peak = |took: Duration, cause: Option<WaitCause>| Peak { at_s, took, row: command.row, cause };
        if spent.execution >= least {
            locked(&self.executions).add(command, peak(spent.execution, None), self.max_len);
        }
        if spent.waited >= least && spent.waited > spent.execution {
            locked(&self.waits).add(command, peak(spent.waited, Some(spent.cause)), self.max_len);
        }
    }

    /// SLOWLOG LEN.
    pub(crate) fn len(&self) -> Reply {
        Reply::Int(locked(&self.executions).commands.len() as i64)
    }

    /// SLOWLOG RESET, which clears both logs.
    pub(crate) fn reset(&self) -> Reply {
        for log in [&self.executions, &self.waits] {
            let log = &mut *locked(log);
            *log = Entries { next_id: log.next_id, ..Entries::default() };
        }
        Reply::OK
    }

    /// SLOWLOG GET [count]
    pub(crate) fn get(&self, count: Option<&Bytes>) -> Reply {
        locked(&self.executions).newest(count)
    }

    /// QUARTET WAITS [count]
    pub(crate) fn waits(&self, count: Option<&Bytes>) -> Reply {
        locked(&self.waits).newest(count)
    }

    /// The worst recent entries of both logs, for the status.
    pub(crate) fn worst(&self, wall_ms: u64) -> WorstDelays {
        let highest = |log: &Mutex<Entries>| locked(log).peaks.highest(wall_ms / 1_000);
        WorstDelays { slowest_command: highest(&self.executions), longest_wait: highest(&self.waits) }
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
        let mut shown = Vec::new();
        let mut text = self.text.iter().copied();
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
