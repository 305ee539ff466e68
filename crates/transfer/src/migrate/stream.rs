//! Parses what a server sends after `PSYNC`: one line, perhaps an RDB file, and then commands.
//!
//! Invariant: memory is used only for bytes that have arrived, and for at most one command,
//! without the values that no node accepts.

use super::source::is_temporary;
use super::{rejected, unreachable};
use crate::import::item::Sink;
use crate::import::rdb;
use crate::limits::MAX_MIGRATION_HELD_BYTES;
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::limits::{MAX_ARGUMENT_BYTES, MAX_INLINE_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES};
use quartet_client::Bytes;
use std::io::{self, BufRead, Read};

/// The reply to `PSYNC`.
#[derive(Debug, PartialEq)]
pub(super) enum Start {
    /// An RDB file with the data as of this offset follows.
    Copy { replid: String, offset: u64 },
    /// The commands after the requested offset follow, perhaps under a new replication ID.
    Continue { replid: Option<String> },
}

#[derive(Debug, PartialEq)]
pub(super) struct Command {
    /// Never empty.
    pub(super) words: Vec<Bytes>,
    /// The positions of the words that are too long for a node. They are left empty.
    pub(super) omitted: Vec<usize>,
    /// Its length in the stream.
    pub(super) bytes: u64,
}

fn malformed(expected: &str) -> Failure {
    Failure::bad_input(format!("the source's replication stream is malformed: expected {expected}"))
}

fn lost(error: impl ToString) -> Failure {
    unreachable(error.to_string())
}

/// Reads the next line that is not empty, and counts its bytes. Empty lines keep a link alive.
fn line<'a>(from: &mut impl BufRead, buffer: &'a mut Vec<u8>, bytes: &mut u64) -> Result<&'a [u8], Failure> {
    loop {
        buffer.clear();
        *bytes += from.take(MAX_INLINE_BYTES as u64).read_until(b'\n', buffer).map_err(lost)? as u64;
        if buffer != b"\n" {
            let failure = || {
                if buffer.is_empty() {
                    lost("it closed the connection")
                } else {
                    malformed("the end of a line")
                }
            };
            return buffer.strip_suffix(b"\r\n").ok_or_else(failure);
        }
    }
}

fn expect(from: &mut impl BufRead, bytes: &[u8], what: &str) -> Result<(), Failure> {
    bytes.iter().try_for_each(|expected| {
        let mut found = [0];
        from.read_exact(&mut found).map_err(lost)?;
        if found == [*expected] { Ok(()) } else { Err(malformed(what)) }
    })
}

pub(super) fn start(from: &mut impl BufRead) -> Result<Start, Failure> {
    let reply = String::from_utf8_lossy(line(from, &mut Vec::new(), &mut 0)?).into_owned();
    match (&reply.split(' ').collect::<Vec<_>>()[..], reply.strip_prefix('-')) {
        (["+FULLRESYNC", replid, offset], _) if let Ok(offset @ 0..) = offset.parse::<i64>() => {
            Ok(Start::Copy { replid: (*replid).to_owned(), offset: offset.unsigned_abs() })
        }
        (["+CONTINUE", replid @ ..], _) => {
            Ok(Start::Continue { replid: replid.first().map(|id| (*id).to_owned()) })
        }
        (_, Some(error)) if is_temporary(error) => Err(lost(error)),
        (_, Some(error)) => Err(rejected(format!(
            "the source rejected PSYNC: {error}; its user needs +psync +replconf, and a renamed command needs --psync-command; `quartet migrate abort` ends the migration"
        ))),
        _ if reply.starts_with('$') => Err(rejected(
            "the source sends its data without an offset, as Redis does after rename-command; enable PSYNC under its own name, or run `quartet migrate abort`",
        )),
        _ => Err(malformed("a reply to PSYNC")),
    }
}

/// Reads the RDB file, which has either a length or a mark at both ends. Returns the database of
/// the commands that follow: a replica passes its primary's stream on without a new `SELECT`.
pub(super) fn snapshot(from: &mut impl BufRead, sink: &mut Sink<'_>) -> Result<u64, Failure> {
    let head = line(from, &mut Vec::new(), &mut 0)?.to_vec();
    let summary = if let Some(mark) = head.strip_prefix(b"$EOF:") {
        let summary = rdb::read(&mut *from, None, sink)?;
        expect(from, mark, "the mark after the RDB file")?;
        summary
    } else {
        let length = head.strip_prefix(b"$").and_then(parse_u64).ok_or_else(|| malformed("an RDB file"))?;
        let summary = rdb::read(from.take(length), None, sink)?;
        if summary.bytes != length {
            return Err(malformed("a longer RDB file"));
        }
        summary
    };
    Ok(summary.stream_database.unwrap_or(0))
}

pub(super) fn command(from: &mut impl BufRead) -> Result<Command, Failure> {
    let mut command = Command { words: Vec::new(), omitted: Vec::new(), bytes: 0 };
    let mut buffer = Vec::new();
    let mut held_bytes = 0;
    let count = line(from, &mut buffer, &mut command.bytes)?.strip_prefix(b"*").and_then(parse_u64);
    for _ in 0..count.unwrap_or(0) {
        let length = line(from, &mut buffer, &mut command.bytes)?.strip_prefix(b"$").and_then(parse_u64);
        let length = length.ok_or_else(|| malformed("an argument"))?;
        let mut word = Vec::new();
        let room_bytes =
            (MAX_LARGE_COMMAND_BYTES as u64).saturating_sub(held_bytes).min(MAX_LARGE_VALUE_BYTES as u64);
        if length > room_bytes.max(MAX_ARGUMENT_BYTES as u64) {
            io::copy(&mut from.take(length), &mut io::sink()).map_err(lost)?;
            command.omitted.push(command.words.len());
        } else {
            word.reserve(length.min(1024) as usize);
            held_bytes += from.take(length).read_to_end(&mut word).map_err(lost)? as u64;
        }
        command.words.push(word.into());
        held_bytes += size_of::<Bytes>() as u64;
        if held_bytes > MAX_MIGRATION_HELD_BYTES {
            return Err(too_large("a command"));
        }
        expect(from, b"\r\n", "the end of an argument")?;
        command.bytes += length + 2;
    }
    if command.words.is_empty() { Err(malformed("a command")) } else { Ok(command) }
}

fn too_large(what: &str) -> Failure {
    rejected(format!(
        "the source has sent {what} of more than {MAX_MIGRATION_HELD_BYTES} bytes; run `quartet migrate follow --copy-again`"
    ))
}

/// One element of a reply in RESP2.
pub(super) enum Scalar {
    Bulk(Bytes),
    /// An integer that is not negative.
    Number(u64),
    Error(String),
    /// Anything else, such as nil or the beginning of an array.
    Other,
}

/// Reads one element of a reply. Unlike a client's decoder, it takes strings up to `max_bytes`.
pub(super) fn scalar(from: &mut impl BufRead, max_bytes: u64) -> Result<Scalar, Failure> {
    Ok(match line(from, &mut Vec::new(), &mut 0)? {
        [b'$', length @ ..] if let Some(length) = parse_u64(length) => {
            if length > max_bytes {
                return Err(too_large("values"));
            }
            let mut content = Vec::new();
            from.take(length).read_to_end(&mut content).map_err(lost)?;
            expect(from, b"\r\n", "the end of a value")?;
            Scalar::Bulk(content.into())
        }
        [b':', number @ ..] if let Some(number) = parse_u64(number) => Scalar::Number(number),
        [b'-', text @ ..] => Scalar::Error(String::from_utf8_lossy(text).into_owned()),
        _ => Scalar::Other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parts::words;

    #[test]
    fn both_framings_end_exactly_before_the_first_command_and_name_its_database() {
        let file = b"REDIS0009\xfa\x0erepl-stream-db\xc0\x03\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0";
        for (head, end) in [("$41\r\n", ""), ("$EOF:mark\r\n", "mark")] {
            let all = [
                b"\n+FULLRESYNC id 7\r\n\n\n",
                head.as_bytes(),
                file,
                end.as_bytes(),
                b"*1\r\n$4\r\nPING\r\n",
            ]
            .concat();
            let from = &mut &all[..];
            let mut items = Vec::new();
            assert_eq!(start(from).unwrap(), Start::Copy { replid: "id".into(), offset: 7 });
            let sink = &mut |item| {
                items.push(item);
                Ok(())
            };
            assert_eq!(snapshot(from, sink).unwrap(), 3);
            assert_eq!((items.len(), command(from).unwrap().bytes), (1, 14));
        }
    }

    #[test]
    fn an_oversized_command_keeps_its_key_and_its_length() {
        let value = "x".repeat(MAX_LARGE_VALUE_BYTES + 1);
        let all = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
        let expected =
            Command { words: words(&[b"SET", b"k", b""]), omitted: vec![2], bytes: all.len() as u64 };
        assert_eq!(command(&mut all.as_bytes()).unwrap(), expected);
        for bad in ["*0\r\n", "PING\r\n", "*1\r\n$18446744073709551615\r\nx", "*1\r\n$1\r\nxy\r\n", "*9\r\n"]
        {
            assert!(command(&mut bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
