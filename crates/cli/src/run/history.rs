//! `--record FILE`: writes the clients' operations as a history for `quartet check`
//! (`docs/reference/history-format.md`).
//!
//! A history assumes that all keys start absent. So it first records the existing values of the
//! run's keys, as sets by a client that precedes all others.
//!
//! Times are nanoseconds since the Unix epoch. The wall clock gives the start of the run, and the
//! monotonic clock the time since then. The outcomes of tentative writes are not recorded; only the
//! nodes' logs have them.

use super::line::{Action, Line, Request};
use super::record::{Outcome, Record, SentRequest};
use super::script::Script;
use checker::{Commitment, Dot, OpName, Record as Seen, Status};
use console::connect::reply::text_of;
use console::terminal::exit::Failure;
use quartet_client::blocking::PinnedSession;
use quartet_client::{Achieved, ErrorKind, Level, State};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// A history that is being written.
pub(super) struct History {
    path: PathBuf,
    file: BufWriter<File>,
    /// The wall clock at the beginning of the run.
    begun_ns: u64,
    /// The number of unknown outcomes of each client. After each one, the client continues under a
    /// new name.
    unknown: BTreeMap<String, u32>,
}

impl History {
    /// Begins a history with the values that the scripts' keys hold now. Also returns the beginning
    /// of the run.
    pub(super) fn begin(
        path: &Path,
        scripts: &[Script],
        mut session: PinnedSession,
    ) -> Result<(History, Instant), Failure> {
        let file = File::create(path).map_err(|error| cannot_write(path, &error))?;
        let started = Instant::now();
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let begun_ns = u64::try_from(since_1970.as_nanos()).unwrap_or_default();
        let file = BufWriter::new(file);
        let mut history = History { path: path.to_owned(), file, begun_ns, unknown: BTreeMap::new() };
        let requests = scripts.iter().flat_map(|script| &script.lines).filter_map(|(_, line)| match line {
            Ok(Line::Request(request)) => Some(&*request.key),
            _ => None,
        });
        for key in requests.collect::<BTreeSet<&str>>() {
            let sent = started.elapsed();
            let read = match session.read(Level::Linearizable, &[b"GET", key.as_bytes()]) {
                Ok(read) => read,
                // The key holds no string, and the run's requests will get the same error.
                Err(error) if error.kind == ErrorKind::Refused => continue,
                Err(error) => return Err(error.into()),
            };
            if let Some(value) = text_of(&read.reply) {
                let mut seen = Seen::invoked("before the run", OpName::Set, key, history.at(sent));
                seen.value = Some(value);
                seen.status = Status::Ok;
                seen.return_ns = Some(history.at(started.elapsed()));
                seen.version = Some(read.achieved.version.0);
                history.write(&seen)?;
            }
        }
        Ok((history, started))
    }

    /// Adds a request and its outcome.
    pub(super) fn add(&mut self, record: &Record) -> Result<(), Failure> {
        let Some(SentRequest { request, sent, took, .. }) = &record.sent_request else { return Ok(()) };
        let lives = self.unknown.entry(record.name.clone()).or_default();
        let client =
            if *lives == 0 { record.name.clone() } else { format!("{}, life {}", record.name, *lives + 1) };
        let seen = seen(client, request, &record.end);
        *lives += u32::from(seen.status == Status::Unknown);
        let invoke = self.at(*sent);
        let end = self.at(*sent + *took);
        let return_ns = (seen.status != Status::Unknown).then_some(end);
        self.write(&Seen { invoke_ns: invoke, return_ns, ..seen })
    }

    /// Flushes the remaining lines.
    pub(super) fn end(mut self) -> Result<(), Failure> {
        self.file.flush().map_err(|error| cannot_write(&self.path, &error))
    }

    fn at(&self, since_begun: Duration) -> u64 {
        self.begun_ns + u64::try_from(since_begun.as_nanos()).unwrap_or_default()
    }

    fn write(&mut self, seen: &Seen) -> Result<(), Failure> {
        writeln!(self.file, "{}", seen.to_line()).map_err(|error| cannot_write(&self.path, &error))
    }
}

fn cannot_write(path: &Path, error: &std::io::Error) -> Failure {
    Failure::bad_input(format!("cannot write history file {}: {error}", path.display()))
}

/// The line of a request, without its times.
fn seen(client: String, request: &Request, end: &Outcome) -> Seen {
    let op = match request.action {
        Action::Set(_) => OpName::Set,
        Action::Get => OpName::Get,
        Action::Delete => OpName::Del,
    };
    let mut seen = Seen::invoked(client.clone(), op, &*request.key, 0);
    seen.value = request.value().map(str::to_owned);
    seen.level = Some(request.level.name().to_owned());
    // An eventual operation is in no session.
    seen.session = (request.level > Level::Eventual).then_some(client);
    match end {
        // Each node that received the write may have accepted it as a separate operation. Only one
        // of them takes effect, and it need not be the acknowledged one.
        Outcome::Replied { was_resent: true, .. } if op != OpName::Get && request.level.is_weak() => {}
        Outcome::Replied { value, existed, achieved, dots, .. } => {
            seen.status = Status::Ok;
            if op == OpName::Get {
                seen.value.clone_from(value);
            }
            seen.swapped = *existed;
            fill_in(&mut seen, achieved, dots, op);
        }
        Outcome::Failed { kind: ErrorKind::Unknown, .. } => {}
        Outcome::Failed { .. } | Outcome::Malformed(_) => seen.status = Status::Fail,
    }
    seen
}

fn fill_in(seen: &mut Seen, achieved: &Achieved, dots: &[String], op: OpName) {
    seen.version = Some(achieved.version.0);
    seen.as_of = Some(achieved.as_of.0);
    seen.node = Some(achieved.served_by.to_string());
    seen.state = Some(match achieved.state {
        State::Committed => Commitment::Committed,
        State::Tentative => Commitment::Tentative,
    });
    let shown = if op == OpName::Get && achieved.level.is_weak() { dots } else { &[] };
    seen.dots = achieved.dot.iter().chain(shown).filter_map(|dot| dot_of(dot)).collect();
}

/// Reads `n2.0.1:5`.
fn dot_of(text: &str) -> Option<Dot> {
    let (origin, number) = text.rsplit_once(':')?;
    Some(Dot { origin: origin.to_owned(), number: number.parse().ok()? })
}
