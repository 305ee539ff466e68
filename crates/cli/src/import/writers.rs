//! Writes parts of keys into the cluster, several at once.
//!
//! All parts of a key go through one lane, in their order. A lane is a thread with a short queue.
//! When the lanes have too much to do, whoever reads the parts waits.
//!
//! A string is one write. A collection is deleted and then filled, so for a moment others see it
//! absent or in part. Its expiry is set after each part, so it never outlives it, wherever an
//! import is broken off.

use super::found::Remark;
use super::report::Report;
use crate::exit::{Exit, Failure};
use crate::transfer::groups::{self, Group};
use crate::transfer::{Content, Part};
use client::blocking::Client;
use client::core::{Access, Command};
use client::{Answer, Bytes, Error, ErrorKind};
use proto::limits::{MAX_IMPORT_WAITING_BYTES, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use proto::score::Score;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// Parts that are written at once.
const LANES: u64 = 32;
/// Parts that wait in one lane.
const QUEUE: usize = 64;
/// A collection is written in commands of about so many bytes, or so many words.
const COMMAND_BYTES: usize = 1024 * 1024;
const COMMAND_WORDS: usize = 16_384;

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
            let lane_of = Lane { shared: shared.clone(), report: Report::default(), passed: None };
            (lane, std::thread::spawn(move || lane_of.run(&parts)))
        };
        let (lanes, threads) = (0..LANES).map(start).unzip();
        Writers { lanes, threads, shared }
    }

    /// Hands a part over. It waits while too much is under way. The error ends the import: a part
    /// before this one could not be written, and the next ones could not either.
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

/// The reason for the end, for the first who asks.
fn ended(waiting: &mut Waiting) -> Failure {
    waiting.end.take().unwrap_or(Failure { exit: Exit::Unreachable, sentence: None })
}

fn weight_bytes(part: &Part) -> usize {
    part.key.len() + part.content.weight_bytes()
}

struct Lane {
    shared: Arc<Shared>,
    report: Report,
    /// The key whose further parts are passed over.
    passed: Option<Bytes>,
}

/// What became of a part.
enum Written {
    Whole,
    /// The key was there and is left alone.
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
        if part.number > 1 && self.passed.as_ref() == Some(&part.key) {
            return;
        }
        let (key, line, is_first) = (part.key.clone(), part.line, part.number == 1);
        self.passed = None;
        match self.write(part) {
            Ok(Written::Whole) => self.report.taken += u64::from(is_first),
            Ok(Written::Kept) => {
                self.report.kept += 1;
                self.passed = Some(key);
            }
            Err(error) if ends_all(&error) => {
                let mut failure = Failure::from(error);
                let next = match self.shared.keeps_existing {
                    false => "make the same import again: it writes every key anew",
                    true => "a collection may be there in part, so import again without --keep-existing",
                };
                failure.sentence =
                    failure.sentence.map(|why| format!("{why}; what was written stays; {next}"));
                let mut waiting = self.shared.waiting();
                if !std::mem::replace(&mut waiting.has_ended, true) {
                    waiting.end = Some(failure);
                }
            }
            Err(error) => {
                self.report.add(Remark::of_key(error.kind.into(), line, &key, &error.message));
                self.passed = Some(key);
            }
        }
    }

    fn write(&mut self, part: Part) -> Result<Written, Error> {
        let Part { key, number, expires_at_ms, content, line } = part;
        if key.len() > MAX_KEY_BYTES {
            let why = format!("the key has {} bytes, and {MAX_KEY_BYTES} is the most", key.len());
            return Err(Error::new(ErrorKind::Refused, why));
        }
        let expiry = expires_at_ms.map(|at| Bytes::from(at.to_string()));
        let whose = Whose { key, number, expiry, line };
        match content {
            Content::String(value) => self.set(whose, value),
            Content::List(all) => self.fill(&whose, "RPUSH", all.into_iter().map(|it| (it, None))),
            Content::Set(all) => self.fill(&whose, "SADD", all.into_iter().map(|it| (it, None))),
            Content::Hash(all) => {
                self.fill(&whose, "HSET", all.into_iter().map(|(field, value)| (field, Some(value))))
            }
            Content::SortedSet(all) => {
                let scored = |(member, score): (Bytes, Score)| (Bytes::from(score.to_string()), Some(member));
                self.fill(&whose, "ZADD", all.into_iter().map(scored))
            }
            Content::Stream(entries) => self.append(&whose, entries),
            Content::Groups(groups) => self.make_groups(&whose, groups),
            Content::Expiries(fields) => self.expire_fields(&whose.key, fields),
        }
    }

    fn set(&self, whose: Whose, value: Bytes) -> Result<Written, Error> {
        if value.len() > MAX_VALUE_BYTES {
            let why = format!("the value has {} bytes, and {MAX_VALUE_BYTES} is the most", value.len());
            return Err(Error::new(ErrorKind::Refused, why));
        }
        let mut words = vec![word("SET"), whose.key, value];
        words.extend(whose.expiry.into_iter().flat_map(|at| [word("PXAT"), at]));
        words.extend(self.shared.keeps_existing.then(|| word("NX")));
        let was_written = self.send(words)?.took_effect()?;
        Ok(if was_written { Written::Whole } else { Written::Kept })
    }

    /// Before the first part of a collection: makes room for it. `false`: the key stays as it is.
    fn begin(&self, whose: &Whose) -> Result<bool, Error> {
        let key = || whose.key.clone();
        if whose.number > 1 {
            return Ok(true);
        }
        if self.shared.keeps_existing {
            let is_there = Command::new(vec![word("EXISTS"), key()], 1, Access::Read)?;
            return Ok(!self.shared.client.perform(is_there)?.truth()?);
        }
        self.send(vec![word("DEL"), key()]).map(|_| true)
    }

    /// Gives fields their expiries, with one command for those that have the same.
    fn expire_fields(&self, key: &Bytes, mut fields: Vec<(Bytes, u64)>) -> Result<Written, Error> {
        fields.sort_by_key(|(_, at_ms)| *at_ms);
        for same in fields.chunk_by(|one, next| one.1 == next.1).flat_map(|all| all.chunks(COMMAND_WORDS)) {
            let (at_ms, count) = (same[0].1.to_string(), same.len().to_string());
            let head = [word("HPEXPIREAT"), key.clone(), at_ms.into(), word("FIELDS"), count.into()];
            self.send(head.into_iter().chain(same.iter().map(|(field, _)| field.clone())).collect())?;
        }
        Ok(Written::Whole)
    }

    /// Appends entries to a stream, each with the id that it had.
    fn append(&mut self, whose: &Whose, entries: Vec<(Bytes, Vec<Bytes>)>) -> Result<Written, Error> {
        if !self.begin(whose)? {
            return Ok(Written::Kept);
        }
        for (id, pieces) in entries {
            self.send([word("XADD"), whose.key.clone(), id].into_iter().chain(pieces).collect())?;
        }
        if let Some(at) = &whose.expiry {
            self.send(vec![word("PEXPIREAT"), whose.key.clone(), at.clone()])?;
        }
        Ok(Written::Whole)
    }

    /// Makes the groups of consumers of a stream. One without entries begins with them.
    fn make_groups(&mut self, whose: &Whose, groups: Vec<Group>) -> Result<Written, Error> {
        if !self.begin(whose)? {
            return Ok(Written::Kept);
        }
        for group in groups {
            let commands = groups::commands(&whose.key, group)
                .ok_or_else(|| Error::new(ErrorKind::Refused, "a group of consumers has no such form"))?;
            for words in commands {
                let key_at = if &words[0][..] == b"XGROUP" { 2 } else { 1 };
                self.shared.client.perform(Command::new(words, key_at, Access::Numbered)?)?;
            }
        }
        if let Some(at) = &whose.expiry {
            self.send(vec![word("PEXPIREAT"), whose.key.clone(), at.clone()])?;
        }
        Ok(Written::Whole)
    }

    /// Adds elements to a collection, of one or two words each. The first part begins it anew.
    fn fill(
        &mut self,
        whose: &Whose,
        command: &'static str,
        elements: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<Written, Error> {
        let Whose { key, expiry, line, .. } = whose;
        if !self.begin(whose)? {
            return Ok(Written::Kept);
        }
        let fits = |word: &Bytes| word.len() <= MAX_VALUE_BYTES;
        let mut too_long = 0;
        let mut words = Vec::new();
        let mut bytes = 0;
        let mut elements = elements.peekable();
        while let Some((first, second)) = elements.next() {
            if fits(&first) && second.as_ref().is_none_or(fits) {
                if words.is_empty() {
                    words.extend([word(command), key.clone()]);
                }
                bytes += first.len() + second.as_ref().map_or(0, Bytes::len);
                words.push(first);
                words.extend(second);
            } else {
                too_long += 1;
            }
            let is_full = bytes >= COMMAND_BYTES || words.len() >= COMMAND_WORDS;
            if !words.is_empty() && (is_full || elements.peek().is_none()) {
                bytes = 0;
                self.send(std::mem::take(&mut words))?;
                if let Some(at) = expiry {
                    self.send(vec![word("PEXPIREAT"), key.clone(), at.clone()])?;
                }
            }
        }
        if too_long > 0 {
            self.report.add(Remark::too_long(*line, key, too_long));
        }
        Ok(Written::Whole)
    }

    fn send(&self, words: Vec<Bytes>) -> Result<Answer, Error> {
        self.shared.client.perform(Command::new(words, 1, Access::Numbered)?)
    }
}

/// The key of a part, and what holds for all of it.
struct Whose {
    key: Bytes,
    number: u64,
    expiry: Option<Bytes>,
    line: Option<u64>,
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// Whether the next keys would fail as well.
fn ends_all(error: &Error) -> bool {
    match error.kind {
        ErrorKind::Invalid => false,
        ErrorKind::Refused => ["OOM", "DISKFULL"].iter().any(|word| error.message.starts_with(word)),
        _ => true,
    }
}
