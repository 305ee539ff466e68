//! Reads the files of an append-only file (AOF): an optional RDB preamble, and then commands.
//!
//! `replay` applies them to an in-memory copy of the data, and only the result is imported.
//! `rewrite`, `numbers`, `streams` and `bitmaps` handle the forms that a node does not accept.
//! `manifest` lists the files of a multi-part AOF.
//!
//! As in Redis, a truncated last command or transaction is not applied. It is reported. In any file
//! but the last it is an error, because later commands would change incomplete keys.

pub(crate) mod bitmaps;
pub(super) mod manifest;
pub(crate) mod numbers;
mod replay;
mod rewrite;
pub(crate) mod streams;
#[cfg(test)]
mod tests;

pub(super) use replay::Replay;

use super::input::read_up_to;
use super::item::{ImportItem, Issue, Sink};
use super::rdb::{self, Inline, RdbFile, Stop};
use crate::parts::quoted;
use bytes::{Buf, Bytes, BytesMut};
use console::terminal::exit::Failure;
use proto::limits::MAX_INLINE_BYTES;
use proto::resp::{ProtocolError, RequestDecoder};
use replay::is;
use std::io::{BufRead, Cursor, Read};

/// The read size.
const CHUNK_BYTES: usize = 64 * 1024;

/// A command, with its offset in the file.
type Logged = (u64, Vec<Bytes>);

/// Whether these bytes begin with a command, or with the annotation of a time.
pub(super) fn is_commands(start: &[u8]) -> bool {
    matches!(start, [b'*'] | [b'*', b'0'..=b'9', ..]) || start.starts_with(b"#TS:")
}

/// Replays one file. Only issues are passed to `sink`.
pub(super) fn read(
    name: &str,
    mut from: impl BufRead,
    is_last: bool,
    replay: &mut Replay,
    sink: &mut Sink<'_>,
) -> Result<(), Failure> {
    let mut head = Vec::new();
    read_up_to(&mut from, rdb::HEAD_BYTES, &mut head)?;
    let has_preamble = rdb::is_rdb(&head);
    let mut from = Read::chain(Cursor::new(head), from);
    let end = if has_preamble { preamble(name, &mut from, replay, sink)? } else { 0 };
    let mut commands = Commands { from, buffer: BytesMut::new(), end };
    let mut database = 0;
    // Where the open transaction begins, and its commands.
    let mut transaction: Option<(u64, Vec<Logged>)> = None;
    let cut_at = loop {
        let (at, next) = commands.next()?;
        let words = match next {
            Next::Command(words) => words,
            Next::TooLong(why) => {
                let text = format!(
                    "{name}, byte {at}: a command was not applied, so its key may be out of date: {why}"
                );
                sink(ImportItem::Issue(Issue::unsupported(text)))?;
                continue;
            }
            Next::End => break transaction.map(|(at, _)| at),
            Next::CutOff => break Some(transaction.map_or(at, |(at, _)| at)),
        };
        let due = match &mut transaction {
            None if words[0].eq_ignore_ascii_case(b"multi") => {
                transaction = Some((at, Vec::new()));
                continue;
            }
            None => vec![(at, words)],
            Some((_, queued)) if !words[0].eq_ignore_ascii_case(b"exec") => {
                queued.push((at, words));
                continue;
            }
            Some(_) => transaction.take().map(|(_, queued)| queued).unwrap_or_default(),
        };
        for (at, words) in due {
            if words[0].eq_ignore_ascii_case(b"select") {
                let number = words.get(1).and_then(|number| proto::commands::number::parse_u64(number));
                database = number.ok_or_else(|| damaged(at, "SELECT has no valid database"))?;
            } else {
                run(name, Inline { at, database, words }, replay, sink)?;
            }
        }
    };
    let Some(at) = cut_at else { return Ok(()) };
    if !is_last {
        return Err(damaged(at, "the file is truncated, and is not the last one"));
    }
    sink(ImportItem::Issue(Issue::invalid(format!(
        "{name} ends inside the command or transaction at byte {at}, which was not applied"
    ))))
}

/// Replays an RDB file with the commands between its keys, and returns its length.
fn preamble(
    name: &str,
    from: impl BufRead,
    replay: &mut Replay,
    sink: &mut Sink<'_>,
) -> Result<u64, Failure> {
    let mut file = RdbFile::open(from, None, sink)?;
    loop {
        match replay.load(sink, |load| file.read(load))? {
            Stop::End(summary) => return Ok(summary.bytes),
            // Nothing is imported unless the file is complete, so its transactions are too.
            Stop::Command(Inline { words, .. }) if is(&words[0], "multi") || is(&words[0], "exec") => {}
            Stop::Command(command) => run(name, command, replay, sink)?,
        }
    }
}

/// Applies a command, or reports why it cannot be applied.
fn run(name: &str, command: Inline, replay: &mut Replay, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let Inline { at, database, words } = command;
    let words = bitmaps::plain(numbers::plain(words));
    let Err(why) = replay.run(database, &words, sink) else { return Ok(()) };
    let shown: Vec<String> = words.iter().take(2).map(|word| quoted(word)).collect();
    sink(ImportItem::Issue(Issue::unsupported(format!(
        "{name}, byte {at}: {} in database {database} was not applied, so its key may be missing or out of date ({why}); import an RDB file instead",
        shown.join(" ")
    ))))
}

fn damaged(at: u64, why: &str) -> Failure {
    Failure::bad_input(format!("the AOF is damaged at byte {at}: {why}; check it with redis-check-aof"))
}

/// The next element of a file.
enum Next {
    Command(Vec<Bytes>),
    /// A command beyond the limits was skipped.
    TooLong(String),
    End,
    /// The file ends inside a command.
    CutOff,
}

struct Commands<R> {
    from: R,
    buffer: BytesMut,
    /// The file offset of the end of the buffer.
    end: u64,
}

impl<R: Read> Commands<R> {
    /// Reads more. `false` at the end of the file.
    fn fill(&mut self) -> Result<bool, Failure> {
        let mut chunk = Vec::new();
        let count = read_up_to(&mut self.from, CHUNK_BYTES, &mut chunk)?;
        self.buffer.extend_from_slice(&chunk);
        self.end += count as u64;
        Ok(count > 0)
    }

    /// Returns the next element and its offset.
    fn next(&mut self) -> Result<(u64, Next), Failure> {
        loop {
            let at = self.end - self.buffer.len() as u64;
            let (annotation_end, at_the_end) = match self.buffer.first() {
                Some(b'*') => return Ok((at, self.command(at)?)),
                Some(b'#') => (self.buffer.iter().position(|byte| *byte == b'\n'), Next::CutOff),
                Some(_) => return Err(damaged(at, "expected a command")),
                None => (None, Next::End),
            };
            match annotation_end {
                Some(end) => self.buffer.advance(end + 1),
                None if self.buffer.len() > MAX_INLINE_BYTES => {
                    return Err(damaged(at, "an annotation is too long"));
                }
                None if self.fill()? => {}
                None => return Ok((at, at_the_end)),
            }
        }
    }

    fn command(&mut self, at: u64) -> Result<Next, Failure> {
        let mut decoder = RequestDecoder::default();
        loop {
            match decoder.decode(&mut self.buffer) {
                Ok(Some(words)) => return Ok(Next::Command(words)),
                Ok(None) if self.fill()? => {}
                Ok(None) => return Ok(Next::CutOff),
                Err(ProtocolError::TooLong(why)) => return Ok(Next::TooLong(why)),
                Err(ProtocolError::Broken(why)) => return Err(damaged(at, &why)),
            }
        }
    }
}
