//! `export`: writes keys and function libraries as JSON lines that `import` reads.
//!
//! Several keys are read in parallel. A collection with several parts holds the output lock until
//! its last line is written, which keeps its lines contiguous and memory use low.
//!
//! An export is not a point-in-time snapshot: each key is read at a different time. A key's type,
//! expiry and value are consistent, though. The versions in the replies show whether the key was
//! written between the reads; if so, it is read again.

use crate::parts::pages::{Pages, expiries};
use crate::parts::{Kind, Part, ReadError, groups, libraries, line, quoted};
use console::connect;
use console::connect::access::Access;
use console::connect::scan::{each_page, for_each_key, prefix_pattern};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::{self, Progress};
use proto::database::Database;
use proto::hlc::Timestamp;
use quartet_client::blocking::Client;
use quartet_client::core::{self, Command};
use quartet_client::{Bytes, ErrorKind, Reply};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Attempts to read a key that keeps changing. The last attempt accepts any version.
const MAX_ATTEMPTS: usize = 5;
/// Output is buffered up to this size.
const WRITE_BYTES: usize = 64 * 1024;

/// Writes the keys with these prefixes, or all, from the database `only`, or all, to stdout.
pub fn run(access: &Access, prefixes: &[OsString], only: Option<u8>) -> Result<Exit, Failure> {
    let mut progress = Progress::new(true);
    let client = connect::client_for_large_values(access)?.without_touch();
    let databases: Vec<u8> = match only {
        Some(database) => vec![database],
        None => (0..).map_while(Database::selected).map(Database::number).collect(),
    };
    let prefixes: Vec<&[u8]> = prefixes.iter().map(|prefix| prefix.as_bytes()).collect();
    let is_everything = prefixes.is_empty() && only.is_none();
    let patterns: Vec<Option<Vec<u8>>> = match &prefixes[..] {
        [] => vec![None],
        _ => disjoint(prefixes).into_iter().map(|prefix| Some(prefix_pattern(prefix))).collect(),
    };
    let sources = if is_everything { library_sources(&client)? } else { Vec::new() };
    let mut out = OutputBuffer::default();
    sources.iter().for_each(|source| line::write_library(source, &mut out.0));
    let out = Mutex::new(out);
    let mut count = 0;
    let mut denied = Vec::new();
    let done = databases.into_iter().try_for_each(|database| {
        let exporter = Exporter { client: client.in_database(database), database, out: &out };
        let exported = patterns.iter().try_for_each(|pattern| {
            each_page(&exporter.client, pattern.as_deref(), |keys| {
                for existed in for_each_key(keys, |key| exporter.export(key)) {
                    count += u64::from(existed?);
                }
                progress.show(format_args!("{} exported", progress::keys(count)));
                Ok(())
            })
        });
        match exported {
            Err(failure) if only.is_none() && denies_database(&failure) => {
                denied.push(database.to_string());
                Ok(())
            }
            other => other,
        }
    });
    // Completed keys are useful even if the export failed.
    out.into_inner().unwrap_or_else(PoisonError::into_inner).flush()?;
    done?;
    if !denied.is_empty() {
        progress.eprint(format_args!("quartet: this user may not read databases {}", denied.join(", ")));
    }
    let libraries = progress::and_libraries(sources.len() as u64);
    progress.eprint(format_args!("{} exported{libraries}", progress::keys(count)));
    Ok(Exit::Done)
}

fn denies_database(failure: &Failure) -> bool {
    failure.message.as_ref().is_some_and(|text| text.contains("No permissions to access database"))
}

fn library_sources(client: &Client) -> Result<Vec<Bytes>, Failure> {
    let list = Command::without_key(crate::parts::words(libraries::LIST), core::Access::Read)?;
    libraries::sources(client.perform(list)?.reply).map_err(Failure::bad_input)
}

/// Removes prefixes that start with another prefix, so that no key is exported twice.
fn disjoint(mut prefixes: Vec<&[u8]>) -> Vec<&[u8]> {
    prefixes.sort_unstable();
    let mut disjoint: Vec<&[u8]> = Vec::new();
    for prefix in prefixes {
        // After sorting, all extensions of a prefix directly follow it.
        if !disjoint.last().is_some_and(|last| prefix.starts_with(last)) {
            disjoint.push(prefix);
        }
    }
    disjoint
}

/// Exports keys of one database.
struct Exporter<'a> {
    client: Client,
    database: u8,
    out: &'a Mutex<OutputBuffer>,
}

/// Complete lines buffered for stdout.
#[derive(Default)]
struct OutputBuffer(Vec<u8>);

impl OutputBuffer {
    fn add(&mut self, part: &Part, more: bool) -> Result<(), Failure> {
        line::write_marked(part, more, &mut self.0);
        if self.0.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Failure> {
        output::print_json_lines(&std::mem::take(&mut self.0))
    }
}

/// The lines of one key. Each part is held until it is known whether another follows. Without
/// [`KeyLines::end`], the last line written announces more, so `import` detects the truncation.
struct KeyLines<'a> {
    out: &'a Mutex<OutputBuffer>,
    locked: Option<MutexGuard<'a, OutputBuffer>>,
    pending: Option<Part>,
}

impl KeyLines<'_> {
    fn add(&mut self, part: Part) -> Result<(), Failure> {
        self.write_pending(true)?;
        self.pending = Some(part);
        Ok(())
    }

    fn end(mut self) -> Result<(), Failure> {
        self.write_pending(false)
    }

    fn write_pending(&mut self, more: bool) -> Result<(), Failure> {
        let Some(part) = self.pending.take() else { return Ok(()) };
        let lock = || self.out.lock().unwrap_or_else(PoisonError::into_inner);
        self.locked.get_or_insert_with(lock).add(&part, more)
    }
}

impl Exporter<'_> {
    /// Exports a key. Returns `false` if it was deleted after the scan.
    fn export(&self, key: &[u8]) -> Result<bool, Failure> {
        let key = Bytes::copy_from_slice(key);
        for tries_left in (0..MAX_ATTEMPTS).rev() {
            let (kind, _) = self.send(words("TYPE", &key))?;
            let (expiry, version) = self.send(words("PEXPIRETIME", &key))?;
            let kind = match &kind {
                Reply::Simple(name) => Kind::named(name),
                Reply::Status(name) => Kind::named(name),
                _ => None,
            };
            let (Some(kind), Reply::Int(expiry @ -1..)) = (kind, expiry) else { return Ok(false) };
            let expires_at_ms = u64::try_from(expiry).ok();
            let mut lines = KeyLines { out: self.out, locked: None, pending: None };
            match self.export_value(&key, kind, expires_at_ms, version, tries_left == 0, &mut lines) {
                Ok(Outcome::Complete) => return lines.end().map(|()| true),
                Ok(Outcome::Deleted) => return Ok(false),
                Ok(Outcome::Changed) => lines.end()?,
                Err(ReadError::Rejected(why)) if why.starts_with(WRONG_TYPE) => lines.end()?,
                Err(ReadError::Rejected(why)) => {
                    return Err(Failure::bad_input(format!("{}: {why}", quoted(&key))));
                }
                Err(ReadError::Failed(failure)) => return Err(failure),
            }
        }
        let why = format!("cannot export {}: its type keeps changing; run the export again", quoted(&key));
        Err(Failure::new(Exit::Rejected, why))
    }

    /// Writes the parts of a key's value, if it still has this version when the first one is read.
    fn export_value(
        &self,
        key: &Bytes,
        kind: Kind,
        expires_at_ms: Option<u64>,
        version: Timestamp,
        accepts_any_version: bool,
        lines: &mut KeyLines<'_>,
    ) -> Result<Outcome, ReadError> {
        let mut pages = Pages::of(key.clone(), kind);
        let database = u64::from(self.database);
        let mut number = 0;
        while let Some(request) = pages.request() {
            let (reply, found) = self.send(request)?;
            let has_changed = match &reply {
                Reply::Error(text) => text.starts_with(WRONG_TYPE),
                _ => number == 0 && found != version && !accepts_any_version,
            };
            if has_changed {
                // On import, the first line of the next attempt replaces the lines already written.
                return Ok(Outcome::Changed);
            }
            let Some(content) = pages.process_reply(reply).map_err(ReadError::Rejected)? else { continue };
            let expiries = expiries(key, &content, |request| self.send(request).map(|(reply, _)| reply))?;
            for content in [content].into_iter().chain(expiries) {
                number += 1;
                let part = Part { database, key: key.clone(), number, expires_at_ms, content, line: None };
                lines.add(part)?;
            }
        }
        if kind == Kind::Stream {
            let state = groups::read(key, &mut |request| self.send(request).map(|(reply, _)| reply))?;
            for content in state.contents {
                number += 1;
                let part = Part { database, key: key.clone(), number, expires_at_ms, content, line: None };
                lines.add(part)?;
            }
        }
        Ok(if number > 0 { Outcome::Complete } else { Outcome::Deleted })
    }

    /// Returns the reply and the key's version. Errors after which the key can be read another way
    /// are returned as replies.
    fn send(&self, words: Vec<Bytes>) -> Result<(Reply, Timestamp), Failure> {
        match self.client.perform(Command::from_words(words)?) {
            Ok(answer) => Ok((answer.reply, answer.achieved.map(|met| met.version).unwrap_or_default())),
            Err(error)
                if matches!(error.kind, ErrorKind::Refused | ErrorKind::Invalid)
                    && [WRONG_TYPE, TOO_LARGE, NO_KEY, NO_GROUP]
                        .iter()
                        .any(|known| error.message.starts_with(known)) =>
            {
                Ok((Reply::Error(error.message), Timestamp::default()))
            }
            Err(error) => Err(error.into()),
        }
    }
}

const WRONG_TYPE: &str = "WRONGTYPE";
/// The stream or one of its groups was deleted after the scan.
const NO_KEY: &str = "ERR no such key";
const NO_GROUP: &str = "NOGROUP";
const TOO_LARGE: &str = "ERR the answer would be larger than";

/// The outcome of reading a key.
enum Outcome {
    Complete,
    Deleted,
    /// The key was written during the read.
    Changed,
}

fn words(command: &'static str, key: &Bytes) -> Vec<Bytes> {
    vec![Bytes::from_static(command.as_bytes()), key.clone()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_prefixes_export_no_key_twice() {
        let prefixes: Vec<&[u8]> = vec![b"user:1", b"b", b"user:", b"a", b"b", b"user:1:x"];
        assert_eq!(disjoint(prefixes), [&b"a"[..], b"b", b"user:"]);
        assert_eq!(disjoint(vec![b"a", b""]), [b""]);
    }
}
