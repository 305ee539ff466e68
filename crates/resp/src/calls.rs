//! Records completed commands in the statistics, the slow log and `MONITOR`.
//!
//! Direct, queued and scripted commands all end in `CommandStats::count` and `monitor::line`, as
//! they all begin with `Rights::check`. Queued and scripted ones are recorded with the reply that
//! contains them, so a transaction that does not commit leaves no trace of them.

use super::commands::monitor::{self, Origin};
use super::commands::transactions::QueuedLine;
use super::connection::Connection;
use super::connection::pipeline::{Answered, Popped};
use super::{RespFrontend, row_number};
use bytes::Bytes;
use observe::metrics::OutcomeClass;
use proto::commands::{Family, inner_command, lookup, resolve, table};
use proto::error::ErrorKind;
use proto::reply::Reply;
use proto::script_calls::{Ending, ScriptCalls};
use proto::time::Now;
use std::time::Duration;

/// The commands within a transaction or a script.
#[derive(Debug, Default)]
pub(crate) struct InnerCalls {
    pub queued: Vec<QueuedLine>,
    /// The encoded `ScriptCalls`.
    pub scripted: Option<Bytes>,
    /// The `MONITOR` lines of the connection that must follow theirs.
    pub later_lines: Vec<String>,
}

impl RespFrontend {
    /// Moves the next reply into the connection's buffer. Returns false if it is not ready.
    pub(super) fn buffer_reply(&mut self, connection: &mut Connection, now: Now) -> bool {
        match connection.buffer_reply() {
            Some(Popped::Answered(answered)) => self.record(connection, answered, now),
            Some(Popped::Local) => {}
            None => return false,
        }
        true
    }

    fn record(&mut self, connection: &mut Connection, answered: Answered, now: Now) {
        let Answered { row, ref words, started, begun, class, level, failure, .. } = answered;
        let is_wrapper = matches!(table()[row].family, Family::Wrapper);
        let inner = is_wrapper.then(|| resolve(inner_command(words)?).ok()).flatten();
        let (counted, took) = (inner.map_or(row, row_number), now.mono - started);
        // The arguments of blocking commands are not kept, and their wait does not count.
        let busy = if words.is_empty() { Duration::ZERO } else { answered.completed - begun };
        let ending = match (class, failure) {
            (OutcomeClass::Ok, _) => Ending::Succeeded,
            (_, Some((_, ErrorKind::OutOfMemory))) => Ending::Rejected,
            _ => Ending::Failed,
        };
        // These are the node's own reads of stored scripts.
        if !matches!(table()[row].name, "function" | "script") {
            self.shared.command_stats.count_timed(counted, ending, busy);
        }
        self.shared.slow_log.record(connection, &table()[row], words, busy, now.wall_ms);
        self.shared.latency.record(busy, now.wall_ms);
        self.shared.hot_keys.record(&answered, busy, now.mono);
        let tally = self.tally_of(connection);
        tally.count(table()[counted].name, class, took);
        failure.into_iter().for_each(|(level, kind)| tally.failed(level, kind));
        if let Some(level) = level {
            if !words.is_empty() {
                tally.served(level, took);
            }
            if is_wrapper || table()[row].takes_level() {
                tally.answered(level);
                self.shared.counts.answers_by_level[level as usize] += 1;
            }
            // Excludes queueing time, which reflects the offered load and not the command's cost.
            self.admission.record(row, level, answered.served_by, now.mono - begun);
        }
        if let Some((calls, reply)) = answered.inner {
            self.record_inner(connection, *calls, &reply);
        }
    }

    /// Records the commands within the one that has this reply.
    pub(super) fn record_inner(&mut self, connection: &Connection, calls: InnerCalls, reply: &Reply) {
        let report = calls.scripted.as_deref().and_then(ScriptCalls::decode).unwrap_or_default();
        let (is_monitored, stats) = (self.is_monitored(), &mut self.shared.command_stats);
        for (name, ending, times) in &report.counts {
            lookup(name.as_bytes()).into_iter().for_each(|row| stats.count(row_number(row), *ending, *times));
        }
        for (code, times) in &report.errors {
            stats.errors.count(code, *times);
            self.shared.counts.error_replies += times;
        }
        let (mut listed, mut scripts, lines) = (report.listed.iter().peekable(), 0, &mut self.monitor_lines);
        let host = &*self.shared.host;
        let replies = if let Reply::Array(replies) = reply { &replies[..] } else { &[] };
        for (queued, reply) in calls.queued.iter().filter_map(|it| Some((it, replies.get(it.position)?))) {
            if !queued.is_counted {
                stats.count(row_number(queued.row), Ending::of(reply), 1);
            }
            if let Reply::Error(text) = reply {
                stats.errors.count(text, 1);
                self.shared.counts.error_replies += 1;
            }
            if is_monitored {
                lines.extend(monitor::client_line(
                    host,
                    connection,
                    (queued.row, &queued.argv, queued.database),
                ));
                scripts += u32::from(queued.is_script);
                while let Some(call) = listed.next_if(|call| call.script < scripts) {
                    lines.push(monitor::line(host, Origin::Script, call.database, &call.words));
                }
            }
        }
        lines.extend(listed.map(|call| monitor::line(host, Origin::Script, call.database, &call.words)));
        if report.unlisted > 0 {
            let note = format!("... ({} more commands)", report.unlisted);
            lines.push(monitor::line(host, Origin::Script, connection.session().database, [note]));
        }
        lines.extend(calls.later_lines);
    }
}
