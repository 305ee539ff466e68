//! Reads keys of a running cluster, each as of one moment, with only the commands of `@read`.
//!
//! `DESCRIBE` returns a short string with its expiry. Any other value is read between two
//! `DESCRIBE`s, and counts only if both show the same version. There are two ways to read it:
//!
//! * `DUMP`, in one pipeline with both `DESCRIBE`s. A shard runs a connection's commands in order,
//!   and so quickly after each other that even a busy key is soon read unchanged.
//! * In parts, which wait in a temporary file. This has no limit on the size, and does not delay
//!   other clients, so a large key is tried this way first.

use super::output::Output;
use crate::import::collector::KeyInfo;
use crate::import::item::ImportItem;
use crate::import::rdb;
use crate::limits::{MAX_EXPORT_DUMPS, MAX_EXPORT_PAGE_BYTES, MAX_EXPORT_PAGE_KEYS, MAX_EXPORT_PASSES};
use crate::parts::pages::{Pages, expiries};
use crate::parts::{Content, Kind, Part, ReadError, field, groups, quoted};
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::values::database::Database;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Answer, Bytes, Error, ErrorKind, Reply};
use std::io::{Seek, Write};
use tempfile::SpooledTempFile;

/// The result of reading a key.
pub(super) enum Reading {
    /// It was deleted after the scan.
    Absent,
    Parts(Vec<Part>),
    /// Its lines.
    Lines(SpooledTempFile),
    /// It changed during the read.
    Unstable,
}

/// Receives each key with its reading.
type Add<'a> = dyn FnMut(&Bytes, Reading) -> Result<(), Failure> + 'a;

/// The reply to `DESCRIBE` for a key that exists.
#[derive(PartialEq)]
struct Summary {
    kind: Kind,
    version: u64,
    expires_at_ms: Option<u64>,
    short_string: Option<Bytes>,
}

/// Reads the keys of one database.
pub(super) struct Reader<'a> {
    client: &'a Client,
    database: u64,
}

impl<'a> Reader<'a> {
    /// The client must have selected the database.
    pub(super) fn new(client: &'a Client, database: Database) -> Reader<'a> {
        Reader { client, database: database.number().into() }
    }

    pub(super) fn read(&self, keys: &[Bytes], add: &mut Add<'_>) -> Result<(), Failure> {
        keys.chunks(MAX_EXPORT_PAGE_KEYS).try_for_each(|keys| self.read_page(keys, add))
    }

    fn read_page(&self, keys: &[Bytes], add: &mut Add<'_>) -> Result<(), Failure> {
        let summaries = self.client.read_page(keys.iter().map(describe).collect::<Result<_, _>>()?)?;
        let mut others = Vec::new();
        let mut size_queries = Vec::new();
        for (key, answer) in keys.iter().zip(summaries) {
            let Some(found) = summary(key, answer)? else { continue };
            if let Some(value) = found.short_string {
                add(
                    key,
                    Reading::Parts(vec![self.part(key, found.expires_at_ms, 1, Content::String(value))]),
                )?;
                continue;
            }
            others.push(key);
            // The zeros of a string use no memory.
            size_queries.push(if found.kind == Kind::String {
                Command::new(vec!["STRLEN".into(), key.clone()], 1, Access::Read)?
            } else {
                Command::new(vec!["MEMORY".into(), "USAGE".into(), key.clone()], 2, Access::Read)?
            });
        }

        let mut small = Vec::new();
        let mut small_bytes = 0;
        for (key, size) in others.into_iter().zip(self.client.read_page(size_queries)?) {
            let bytes = size.and_then(Answer::integer).map_or(u64::MAX, i64::unsigned_abs);
            if bytes > MAX_EXPORT_PAGE_BYTES {
                add(key, self.read_alone(key)?)?;
                continue;
            }
            if small_bytes + bytes > MAX_EXPORT_PAGE_BYTES {
                self.read_together(&std::mem::take(&mut small), add)?;
                small_bytes = 0;
            }
            small.push(key);
            small_bytes += bytes;
        }
        self.read_together(&small, add)
    }

    fn read_together(&self, keys: &[&Bytes], add: &mut Add<'_>) -> Result<(), Failure> {
        for (key, dumped) in keys.iter().zip(self.dump(keys)?) {
            match dumped {
                None | Some(Reading::Unstable) => add(key, self.read_alone(key)?)?,
                Some(reading) => add(key, reading)?,
            }
        }
        Ok(())
    }

    fn read_alone(&self, key: &Bytes) -> Result<Reading, Failure> {
        for _ in 0..MAX_EXPORT_PASSES {
            match self.read_in_parts(key)? {
                Reading::Unstable => {}
                reading => return Ok(reading),
            }
            for _ in 0..MAX_EXPORT_DUMPS {
                match self.dump(&[key])?.pop().flatten() {
                    None => break,
                    Some(Reading::Unstable) => {}
                    Some(reading) => return Ok(reading),
                }
            }
        }
        Ok(Reading::Unstable)
    }

    /// The reading of each key; `None` if `DUMP` cannot provide all of its value.
    fn dump(&self, keys: &[&Bytes]) -> Result<Vec<Option<Reading>>, Failure> {
        let mut commands = Vec::new();
        for key in keys {
            let dump = Command::without_key(vec!["DUMP".into(), Bytes::clone(key)], Access::Read)?;
            commands.extend([describe(key)?, dump, describe(key)?]);
        }
        let mut answers = self.client.read_page(commands)?.into_iter();
        let mut next = || answers.next().expect("one result for each command");
        let mut readings = Vec::new();
        for key in keys {
            let before = summary(key, next())?;
            let payload = next().and_then(Answer::value);
            let after = summary(key, next())?;
            readings.push(match (before, payload) {
                (None, _) | (_, Ok(None)) => Some(Reading::Absent),
                (_, Err(_)) => None,
                (before, _) if before != after => Some(Reading::Unstable),
                (Some(found), Ok(Some(payload))) => self.decode(key, found.expires_at_ms, &payload),
            });
        }
        Ok(readings)
    }

    fn decode(&self, key: &Bytes, expires_at_ms: Option<u64>, payload: &[u8]) -> Option<Reading> {
        let mut parts = Vec::new();
        let mut is_whole = true;
        let owner = KeyInfo { database: self.database, key: key.clone(), expires_at_ms };
        let decoded = rdb::read_payload(payload, owner, &mut |found| {
            match found {
                ImportItem::Part(part) => parts.push(part),
                ImportItem::Library(_) | ImportItem::Issue(_) => is_whole = false,
            }
            Ok(())
        });
        (decoded.is_ok() && is_whole).then_some(Reading::Parts(parts))
    }

    fn read_in_parts(&self, key: &Bytes) -> Result<Reading, Failure> {
        let Some(before) = summary(key, self.client.perform(describe(key)?))? else {
            return Ok(Reading::Absent);
        };
        let temporary = |error| Failure::temporary_file(&error);
        let mut file = SpooledTempFile::new(MAX_EXPORT_PAGE_BYTES as usize);
        let mut to_file = |lines: &[u8]| file.write_all(lines).map_err(temporary);
        let rejection = match self.write_parts(key, &before, &mut Output::new(&mut to_file)) {
            Ok(()) => None,
            Err(ReadError::Rejected(why)) => Some(why),
            Err(ReadError::Failed(failure)) => return Err(failure),
        };
        if summary(key, self.client.perform(describe(key)?))? != Some(before) {
            return Ok(Reading::Unstable);
        }
        if let Some(why) = rejection {
            return Err(Failure::bad_input(format!("cannot export {}: {why}", quoted(key))));
        }
        file.rewind().map_err(temporary)?;
        Ok(Reading::Lines(file))
    }

    fn write_parts(&self, key: &Bytes, found: &Summary, output: &mut Output<'_>) -> Result<(), ReadError> {
        let mut number = 0;
        let mut add = |content| {
            number += 1;
            output.add_part(self.part(key, found.expires_at_ms, number, content))
        };
        let mut send = |request| self.send(request).map(|answer| answer.reply);
        let mut pages = Pages::of(key.clone(), found.kind);
        while let Some(request) = pages.request() {
            let answer = self.send(request)?;
            if answer.achieved.is_some_and(|achieved| achieved.version.0 > found.version) {
                return Err(ReadError::Rejected("it has changed".to_owned()));
            }
            let Some(content) = pages.process_reply(answer.reply).map_err(ReadError::Rejected)? else {
                continue;
            };
            let expiries = expiries(key, &content, send)?;
            [content].into_iter().chain(expiries).try_for_each(&mut add)?;
        }
        if found.kind == Kind::Stream {
            groups::read(key, &mut send)?.contents.into_iter().try_for_each(add)?;
        }
        output.end_key()?;
        Ok(output.flush()?)
    }

    /// The error of the command itself is returned as its reply.
    fn send(&self, words: Vec<Bytes>) -> Result<Answer, Failure> {
        match self.client.perform(Command::from_words(words)?) {
            Err(error) if matches!(error.kind, ErrorKind::Refused | ErrorKind::Invalid) => {
                Ok(Answer { reply: Reply::Error(error.message), achieved: None })
            }
            answer => Ok(answer?),
        }
    }

    fn part(&self, key: &Bytes, expires_at_ms: Option<u64>, number: u64, content: Content) -> Part {
        Part { database: self.database, key: key.clone(), number, expires_at_ms, content, line: None }
    }
}

fn describe(key: &Bytes) -> Result<Command, Error> {
    Command::new(vec!["DESCRIBE".into(), key.clone()], 1, Access::Read)
}

/// `None` if the key is absent.
fn summary(key: &Bytes, answer: Result<Answer, Error>) -> Result<Option<Summary>, Failure> {
    let parse = |fields: &Reply| {
        let kind = Kind::named(std::str::from_utf8(&field(fields, "type")?).ok()?)?;
        Some(Summary {
            kind,
            version: parse_u64(&field(fields, "version")?)?,
            expires_at_ms: field(fields, "expires_at_ms").and_then(|at| parse_u64(&at)),
            // A short document has this field too.
            short_string: if kind == Kind::String { field(fields, "value") } else { None },
        })
    };
    let found = match answer?.reply {
        Reply::Array(items) if items == [Reply::Nil] => return Ok(None),
        Reply::Array(items) => items.first().and_then(parse),
        _ => None,
    };
    let unexpected = || format!("cannot export {}: unexpected reply to DESCRIBE", quoted(key));
    found.map(Some).ok_or_else(|| Failure::bad_input(unexpected()))
}
