//! Writes parts of keys to the cluster in parallel.
//!
//! All parts of a key go through one lane, in order. A lane is a thread with a short queue. When
//! the lanes are full, the reader blocks.
//!
//! A string in one part is one write. One in ranges is emptied, a collection is deleted, and both
//! are then filled, so other clients briefly see it missing or incomplete. Its expiry is set after
//! each part, so it still expires if the import is interrupted. Small commands, such as stream
//! entries, are batched in a script, because a script can carry a request ID and is then applied
//! once.

use super::commands::{self, Step};
use super::item::Subject;
use super::report::Report;
use crate::limits::MAX_IMPORT_WAITING_BYTES;
use crate::parts::{Content, Part, is_large};
use console::connect::parse_status;
use console::terminal::exit::{Exit, Failure};
use proto::limits::{MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use proto::versions::Versions;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Answer, Bytes, Error, ErrorKind};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// Parts that are written at once.
const LANES: u64 = 32;
/// Parts that wait in one lane.
const QUEUE: usize = 64;
/// The maximum bytes and arguments of a batch. The latter keeps each command within the limit of
/// Lua's `unpack`; a larger command is sent alone.
const BATCH_BYTES: usize = 1024 * 1024;
const BATCH_WORDS: usize = 7_000;
/// Runs the commands in `ARGV`. Each is preceded by the number of its words.
const BATCH: &str = "local at, count = 1, #ARGV
while at <= count do
  local last = at + ARGV[at]
  redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end";

/// The lanes.
pub(super) struct Writers {
    lanes: Vec<SyncSender<Part>>,
    threads: Vec<JoinHandle<Report>>,
    shared: Arc<Shared>,
}

struct Shared {
    client: Client,
    keeps_existing: bool,
    waiting: Mutex<Waiting>,
    fewer: Condvar,
}

#[derive(Default)]
struct Waiting {
    bytes: usize,
    /// Why nothing more is written.
    end: Option<Failure>,
    has_ended: bool,
}

impl Shared {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the cluster has the protocol for large values by now. If its status is unavailable,
    /// the write will tell.
    fn stores_large_values(&self) -> bool {
        let status = self.client.execute(&["QUARTET", "STATUS"]).ok().and_then(|it| parse_status(&it).ok());
        status.is_none_or(|status| status.protocol >= Versions::LARGE_VALUES)
    }
}

impl Writers {
    pub(super) fn start(client: &Client, keeps_existing: bool) -> Writers {
        let shared = Arc::new(Shared {
            client: client.clone(),
            keeps_existing,
            waiting: Mutex::default(),
            fewer: Condvar::new(),
        });
        let start = |_| {
            let (lane, parts) = sync_channel(QUEUE);
            let lane_of = Lane { shared: shared.clone(), report: Report::default(), skipped_key: None };
            (lane, std::thread::spawn(move || lane_of.run(&parts)))
        };
        let (lanes, threads) = (0..LANES).map(start).unzip();
        Writers { lanes, threads, shared }
    }

    /// Queues a part, and blocks while too much data is in flight. An error aborts the import: an
    /// earlier part could not be written, and later ones would fail too.
    pub(super) fn write(&self, part: Part) -> Result<(), Failure> {
        let bytes = weight_bytes(&part);
        let mut waiting = self.shared.waiting();
        while !waiting.has_ended && waiting.bytes > 0 && waiting.bytes + bytes > MAX_IMPORT_WAITING_BYTES {
            waiting = self.shared.fewer.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
        if waiting.has_ended {
            return Err(ended(&mut waiting));
        }
        waiting.bytes += bytes;
        drop(waiting);
        let mut hasher = DefaultHasher::new();
        part.key.hash(&mut hasher);
        let lane = usize::try_from(hasher.finish() % LANES).expect("a small number");
        self.lanes[lane].send(part).expect("a lane ends after its sender");
        Ok(())
    }

    /// Waits until everything is written.
    pub(super) fn end(self) -> (Report, Result<(), Failure>) {
        drop(self.lanes);
        let mut report = Report::default();
        for thread in self.threads {
            report.join(thread.join().expect("a lane panicked"));
        }
        let mut waiting = self.shared.waiting();
        let end = if waiting.has_ended { Err(ended(&mut waiting)) } else { Ok(()) };
        drop(waiting);
        (report, end)
    }
}

/// Returns the error that aborted the import. Only the first caller gets its message.
fn ended(waiting: &mut Waiting) -> Failure {
    waiting.end.take().unwrap_or(Failure { exit: Exit::Unreachable, message: None })
}

fn weight_bytes(part: &Part) -> usize {
    part.key.len() + part.content.weight_bytes()
}

struct Lane {
    shared: Arc<Shared>,
    report: Report,
    /// The key whose remaining parts are skipped.
    skipped_key: Option<Bytes>,
}

/// The outcome of writing a part.
enum Written {
    Whole,
    /// The key exists and was kept.
    Kept,
}

impl Lane {
    fn run(mut self, parts: &Receiver<Part>) -> Report {
        for part in parts {
            let bytes = weight_bytes(&part);
            if !self.shared.waiting().has_ended {
                self.take(part);
            }
            self.shared.waiting().bytes -= bytes;
            self.shared.fewer.notify_all();
        }
        self.report
    }

    fn take(&mut self, part: Part) {
        if part.number > 1 && self.skipped_key.as_ref() == Some(&part.key) {
            return;
        }
        let key = part.key.clone();
        let is_first = part.number == 1;
        let subject = Subject { line: part.line, database: part.database, key: &key };
        self.skipped_key = None;
        match self.write(part, subject) {
            Ok(Written::Whole) => self.report.imported += u64::from(is_first),
            Ok(Written::Kept) => {
                self.report.kept += 1;
                self.skipped_key = Some(key);
            }
            Err(error) if is_fatal(&error) => {
                let mut failure = Failure::from(error);
                let next = match self.shared.keeps_existing {
                    false => "run the same import again, which rewrites every key",
                    true => "a collection may be incomplete, so import again without --keep-existing",
                };
                failure.message =
                    failure.message.map(|why| format!("{why}; keys already written remain; {next}"));
                let mut waiting = self.shared.waiting();
                if !std::mem::replace(&mut waiting.has_ended, true) {
                    waiting.end = Some(failure);
                }
            }
            Err(error) => {
                self.report.add(subject.issue(error.kind.into(), &error.message));
                self.skipped_key = Some(key);
            }
        }
    }

    fn write(&mut self, part: Part, subject: Subject<'_>) -> Result<Written, Error> {
        let Part { database, key, number, expires_at_ms, mut content, .. } = part;
        if key.len() > MAX_KEY_BYTES {
            let why = format!("the key has {} bytes (the limit is {MAX_KEY_BYTES})", key.len());
            return Err(Error::new(ErrorKind::Refused, why));
        }
        // Groups are the first part of a stream, so an existing key is still intact.
        if commands::has_long_name(&content) {
            let why = format!("the name of a group or consumer is longer than {MAX_KEY_BYTES} bytes");
            return Err(Error::new(ErrorKind::Refused, why));
        }
        if content.has_large_value() && !self.shared.stores_large_values() {
            let limit = format!(
                "longer than {MAX_VALUE_BYTES} bytes, the limit until the cluster's upgrade is complete; finish it, and import again"
            );
            let Content::Hash(pairs) = &mut content else {
                return Err(Error::new(ErrorKind::Refused, format!("the value is {limit}")));
            };
            let skipped = pairs.extract_if(.., |(_, value)| is_large(value)).count();
            self.report.add(
                subject.issue(Exit::Rejected, &format!("skipped {skipped} fields with a value {limit}")),
            );
        }
        let database = u8::try_from(database).expect("`Databases` has chosen the target");
        let expiry = expires_at_ms.map(|at| Bytes::from(at.to_string()));
        let target = Target { client: self.shared.client.in_database(database), key, expiry };
        if let Content::String(value) = content {
            return target.set(value, self.shared.keeps_existing);
        }
        if number == 1 && !target.prepare(self.shared.keeps_existing)? {
            return Ok(Written::Kept);
        }
        let kind = content.kind();
        let (steps, too_long) = commands::of(&target.key, content, number == 1);
        if too_long > 0 {
            self.report.add(subject.too_long(kind, too_long));
        }
        let mut rest = &steps[..];
        while !rest.is_empty() {
            let (batch, after) = rest.split_at(batch_len(rest));
            target.run(batch)?;
            rest = after;
        }
        Ok(Written::Whole)
    }
}

/// How many of these steps make the next batch: at least one.
fn batch_len(steps: &[Step]) -> usize {
    let mut bytes = 0;
    let mut words = 0;
    let fits = |step: &&Step| {
        bytes += step.iter().flatten().map(Bytes::len).sum::<usize>();
        words += step.iter().map(Vec::len).sum::<usize>();
        bytes <= BATCH_BYTES && words <= BATCH_WORDS
    };
    steps.iter().take_while(fits).count().max(1)
}

/// The key that a part is written to.
struct Target {
    client: Client,
    key: Bytes,
    expiry: Option<Bytes>,
}

impl Target {
    fn set(&self, value: Bytes, keeps_existing: bool) -> Result<Written, Error> {
        if value.len() > MAX_LARGE_VALUE_BYTES {
            let why = format!("the value has {} bytes (the limit is {MAX_LARGE_VALUE_BYTES})", value.len());
            return Err(Error::new(ErrorKind::Refused, why));
        }
        let mut words = vec![word("SET"), self.key.clone(), value];
        words.extend(self.expiry.iter().flat_map(|at| [word("PXAT"), at.clone()]));
        words.extend(keeps_existing.then(|| word("NX")));
        let was_written = self.send(words)?.took_effect()?;
        Ok(if was_written { Written::Whole } else { Written::Kept })
    }

    /// Deletes the key before the first part of a collection. Returns `false` if it must be kept.
    fn prepare(&self, keeps_existing: bool) -> Result<bool, Error> {
        if keeps_existing {
            let is_there = Command::new(vec![word("EXISTS"), self.key.clone()], 1, Access::Read)?;
            return Ok(!self.client.perform(is_there)?.truth()?);
        }
        self.send(vec![word("DEL"), self.key.clone()]).map(|_| true)
    }

    /// Runs a batch, and sets the expiry.
    fn run(&self, batch: &[Step]) -> Result<(), Error> {
        let words = match batch {
            [step] if step.len() == 1 => step[0].clone(),
            _ => {
                let mut words = vec![word("EVAL"), word(BATCH), word("1"), self.key.clone()];
                for command in batch.iter().flatten() {
                    words.push(Bytes::from(command.len().to_string()));
                    words.extend(command.iter().cloned());
                }
                words
            }
        };
        match (self.send(words), &self.expiry) {
            // The node has a small `script-budget`. Nothing was applied.
            (Err(error), _) if batch.len() > 1 && error.message.starts_with("ERR script exceeded") => {
                batch.chunks(batch.len().div_ceil(2)).try_for_each(|half| self.run(half))
            }
            (Ok(_), Some(at)) => self.send(vec![word("PEXPIREAT"), self.key.clone(), at.clone()]).map(drop),
            (result, _) => result.map(drop),
        }
    }

    fn send(&self, words: Vec<Bytes>) -> Result<Answer, Error> {
        let key_at = match &words[0][..] {
            b"EVAL" => 3,
            b"XGROUP" => 2,
            _ => 1,
        };
        self.client.perform(Command::new(words, key_at, Access::Numbered)?)
    }
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// Whether the next keys would fail as well.
pub(super) fn is_fatal(error: &Error) -> bool {
    match error.kind {
        ErrorKind::Invalid => false,
        ErrorKind::Refused => ["OOM", "DISKFULL"].iter().any(|word| error.message.starts_with(word)),
        _ => true,
    }
}
