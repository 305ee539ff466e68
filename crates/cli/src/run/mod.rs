//! `run FILE…`: runs files of requests at all four levels. All files run concurrently, each in its
//! own session.
//!
//! * `script` has the clients and their lines, `line` parses a line, and `spreadsheet` normalizes
//!   lines that a spreadsheet saved. `input` reads standard input line by line.
//! * `record` has the outcome of a line, `report` the statistics by level, and `history` the file
//!   for `quartet check`.
//!
//! Client *i*, from 0, starts at node *i* mod N in ID order. If that node fails a request, the
//! client moves to the next node, unless it is pinned. Each client is a thread that sends its lines
//! sequentially. Results are printed as they arrive.
//!
//! Invariant: a malformed or failed line is reported with its file and number, and the following
//! lines are still sent.

mod arguments;
mod history;
mod input;
mod line;
mod record;
mod report;
mod script;
mod spreadsheet;

pub(crate) use arguments::Run;

use crate::admin::wait;
use console::connect;
use console::connect::pinned_session;
use console::connect::reply::text_of;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use history::History;
use line::{Action, Line, Request};
use quartet_client::blocking::{PinnedAnswer, PinnedSession};
use quartet_client::{Error, Reply};
use record::{Outcome, Record, SentRequest};
use report::Report;
use script::Script;
use std::sync::mpsc::{self, SyncSender};
use std::time::{Duration, Instant, SystemTime};

/// The capacity of the result queue. Clients block when it is full.
const RESULTS: usize = 1_024;
/// How long a recorded run waits for earlier writes to reach every replica.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn run(arguments: &Run) -> Result<Exit, Failure> {
    let access = &arguments.access;
    let options = connect::options(access);
    let connector = connect::connector(access)?;
    let (places, _) = pinned_session::nodes(access)?;
    let scripts = script::read(arguments, places.len())?;
    let name = pinned_session::random_name();
    let session = |home: usize, number: usize| {
        PinnedSession::new(places.clone(), home % places.len(), format!("{name}-{number}"), options.clone())
            .with_connector(connector.clone())
    };
    let (mut history, started) = match &arguments.record {
        Some(file) => {
            // An earlier write that takes effect during the run would look like a violation.
            if wait::until_serving(&connect::addresses(access)?, &connector, SETTLE_TIMEOUT, true).is_err() {
                output::eprint(format_args!(
                    "warning: the cluster has not settled, so `quartet check` may take an earlier write for a violation"
                ));
            }
            let (history, started) = History::begin(file, &scripts, session(0, 0))?;
            (Some(history), started)
        }
        None => (None, Instant::now()),
    };
    let (sender, receiver) = mpsc::sync_channel(RESULTS);
    for (index, script) in scripts.into_iter().enumerate() {
        let session =
            session(index, index + 1).that_stays(arguments.pin).with_acks(arguments.durability.acks);
        let sender = sender.clone();
        std::thread::spawn(move || run_client(script, session, started, &sender));
    }
    drop(sender);
    let mut records: Vec<Record> = Vec::new();
    for record in receiver {
        if arguments.json {
            output::print_json(record.json())?;
        } else {
            output::print(format_args!("{}", record.result_line()))?;
        }
        if let Some(history) = &mut history {
            history.add(&record)?;
        }
        records.push(record);
    }
    if let Some(history) = history {
        history.end()?;
    }
    print_summary(&mut records, arguments.json)?;
    Ok(report::exit(&records))
}

/// Runs one client from its first line to its last.
fn run_client(mut script: Script, mut session: PinnedSession, started: Instant, sender: &SyncSender<Record>) {
    for (number, line) in script.take_lines() {
        let (sent_request, end) = match line {
            Err(why) => (None, Outcome::Malformed(why)),
            Ok(Line::Sleep(time)) => {
                std::thread::sleep(time);
                continue;
            }
            Ok(Line::Request(request)) => {
                let id = session.next_id();
                let sent = started.elapsed();
                let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                let sent_at_ms = u64::try_from(since_1970.as_millis()).unwrap_or_default();
                let replied = send(&mut session, &request);
                let took = started.elapsed() - sent;
                let end = replied.unwrap_or_else(|error| Outcome::Failed {
                    node: session.place().node,
                    kind: error.kind,
                    // Not escaped, because it may be written as JSON.
                    error: format!("{}: {}", error.kind, error.message),
                });
                (Some(SentRequest { id, request, sent, sent_at_ms, took }), end)
            }
        };
        let client = script.client.clone();
        let name = script.name.clone();
        if sender.send(Record { client, name, line: number, sent_request, end }).is_err() {
            return;
        }
    }
}

fn send(session: &mut PinnedSession, request: &Request) -> Result<Outcome, Error> {
    let key = request.key.as_bytes();
    let level = request.level;
    let PinnedAnswer { reply, achieved, dots, was_resent } = match &request.action {
        Action::Set(value) => session.write(level, &[b"SET", key, value.as_bytes()])?,
        Action::Get => session.read(level, &[b"GET", key])?,
        Action::Delete => session.write(level, &[b"DEL", key])?,
    };
    let (value, existed) = match &request.action {
        Action::Set(value) => (Some(value.clone()), None),
        Action::Get => (text_of(&reply), None),
        Action::Delete => (None, Some(reply == Reply::Int(1))),
    };
    Ok(Outcome::Replied { node: session.place().node, value, existed, achieved, dots, was_resent })
}

/// Prints the request log, in the order of sending, and the report.
fn print_summary(records: &mut [Record], json: bool) -> Result<(), Failure> {
    let report = Report::of(records);
    if json {
        return output::print_json(report.json());
    }
    records.sort_by_key(|record| record.sent_request.as_ref().map(|sent_request| sent_request.sent));
    output::print_lines(format_args!("\nrequests, in the order in which they were sent:"))?;
    for line in records.iter().filter_map(Record::log_line) {
        output::print(format_args!("{line}"))?;
    }
    output::print_lines(format_args!("\n{}", report.text().trim_end()))
}

/// Reads the lines of a file, for the fuzz targets.
pub(crate) fn read_all(bytes: &[u8]) {
    script::read_all(bytes);
}
