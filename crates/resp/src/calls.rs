//! Records the commands within transactions and scripts in the statistics and in `MONITOR`.
//!
//! Direct, queued and scripted commands all end in `CommandStats::count` and `monitor::line`, as
//! they all begin with `Rights::check`. Queued and scripted ones are recorded with the reply that
//! contains them, so a transaction that does not commit leaves no trace of them.

use crate::commands::change_log;
use crate::commands::monitor::{self, Monitors, Origin};
use crate::commands::transactions::QueuedLine;
use crate::connection::Connection;
use crate::state::statistics::Statistics;
use crate::{Host, row_number};
use bytes::Bytes;
use proto::commands::lookup;
use proto::request::script_calls::{Ending, ScriptCalls};
use proto::values::reply::Reply;

/// The commands within a transaction or a script.
#[derive(Debug, Default)]
pub(crate) struct InnerCalls {
    pub queued: Vec<QueuedLine>,
    /// The encoded `ScriptCalls`.
    pub scripted: Option<Bytes>,
    /// The `MONITOR` lines of the connection that must follow theirs.
    pub later_lines: Vec<String>,
}

impl InnerCalls {
    /// Records them, given the reply of the command that contains them.
    pub(crate) fn record(
        self,
        connection: &Connection,
        reply: &Reply,
        host: &dyn Host,
        statistics: &mut Statistics,
        monitors: &mut Monitors,
    ) {
        let report = self.scripted.as_deref().and_then(ScriptCalls::decode).unwrap_or_default();
        let is_monitored = monitors.is_active();
        for (name, ending, times) in &report.counts {
            let Some(row) = lookup(name.as_bytes()) else { continue };
            statistics.count_calls(row_number(row), *ending, *times);
            if *ending == Ending::Succeeded {
                change_log::flush(connection, row, None);
            }
        }
        for (code, times) in &report.errors {
            statistics.count_error(code, *times);
        }
        let mut listed = report.listed.iter().peekable();
        let mut scripts = 0;
        let mut lines = Vec::new();
        let replies = if let Reply::Array(replies) = reply { &replies[..] } else { &[] };
        for (queued, reply) in self.queued.iter().filter_map(|it| Some((it, replies.get(it.position)?))) {
            if !queued.is_counted {
                statistics.count_calls(row_number(queued.row), Ending::of(reply), 1);
                if !reply.is_error() {
                    change_log::flush(connection, queued.row, Some(queued.database));
                }
            }
            if let Reply::Error(text) = reply {
                statistics.count_error(text, 1);
            }
            if is_monitored {
                lines.extend(monitor::client_line(
                    host,
                    connection,
                    queued.row,
                    &queued.argv,
                    queued.database,
                ));
                scripts += u32::from(queued.is_script);
                while let Some(call) = listed.next_if(|call| call.script < scripts) {
                    lines.extend(monitor::script_line(host, call));
                }
            }
        }
        lines.extend(listed.filter_map(|call| monitor::script_line(host, call)));
        if report.unlisted > 0 {
            let note = format!("... ({} more commands)", report.unlisted);
            lines.push(monitor::line(host, Origin::Script, connection.session().database, [note]));
        }
        lines.extend(self.later_lines);
        monitors.show_inner(lines);
    }
}
