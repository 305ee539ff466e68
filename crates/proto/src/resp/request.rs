//! Decodes a client's bytes into the arguments of one command.
//!
//! The decoder is incremental: it never rescans decoded bytes, so a fragmented argument costs no
//! more than a whole one. It checks lengths when they are announced, and reserves nothing for them.
//!
//! The arguments of a multibulk command are slices of the read buffer, so all of it stays in memory
//! until the last of them is dropped. Error texts match Redis's exactly, because its clients and
//! tests depend on them.
//!
//! A protocol violation closes the connection. A command that is only too long is read to its end,
//! discarded and rejected, and decoding continues with the next command.

use super::look_ahead::{argument, number};
use crate::commands::long_arguments::{check_arguments, check_length};
use crate::commands::number::parse_i64;
use crate::limits::{MAX_ARGUMENT_BYTES, MAX_ARGUMENTS, MAX_DISCARDED_COMMAND_BYTES, MAX_INLINE_BYTES};
use crate::values::reply::Reply;
use bytes::{Buf, Bytes, BytesMut};
use std::fmt;

/// Why a request is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProtocolError {
    /// The client gets this error, and then the connection is closed, because the next command
    /// cannot be located.
    Broken(String),
    /// The client gets this error and can continue. The command exceeded a limit and was discarded.
    TooLong(String),
}

impl ProtocolError {
    /// The error reply for the client.
    pub fn reply(&self) -> Reply {
        Reply::error(format!("ERR {self}"))
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProtocolError::Broken(text) => write!(f, "Protocol error: {text}"),
            ProtocolError::TooLong(text) => write!(f, "{text}; the command was not executed"),
        }
    }
}

impl std::error::Error for ProtocolError {}

fn reject<T>(text: impl Into<String>) -> Result<T, ProtocolError> {
    Err(ProtocolError::Broken(text.into()))
}

/// The fewest bytes that an argument takes: `$0\r\n\r\n`.
const SHORTEST_ARGUMENT_BYTES: usize = 6;

/// The most arguments of a short command. Each has fewer than 10,000 bytes.
const SHORT_ARGUMENTS: usize = 6;

/// Arguments that an unauthenticated client may send in one command.
const UNAUTHENTICATED_ARGUMENTS: usize = 10;
/// Bytes of one argument of an unauthenticated client.
const UNAUTHENTICATED_ARGUMENT_BYTES: usize = 16 * 1024;

/// Takes commands from one connection's bytes as they arrive.
#[derive(Debug, Default)]
pub struct RequestDecoder {
    /// The arguments of this command that have arrived.
    arguments: Vec<Bytes>,
    /// How many of its arguments have not arrived; 0 between commands.
    missing: usize,
    /// The length of the current argument, or its remaining length if it is being discarded.
    bulk_bytes: Option<usize>,
    /// Announced bytes of the command that is arriving.
    total_bytes: usize,
    /// Bytes at the front of the buffer that hold no line end.
    scanned: usize,
    /// Why the current command will be rejected. The rest of it is discarded.
    too_long: Option<String>,
    /// The client has not authenticated yet, so tighter limits apply.
    unauthenticated: bool,
}

impl RequestDecoder {
    /// A decoder with limits that only allow authentication, until
    /// [`RequestDecoder::authenticated`] is called.
    pub fn unauthenticated() -> RequestDecoder {
        RequestDecoder { unauthenticated: true, ..RequestDecoder::default() }
    }

    /// Lifts the limits for unauthenticated clients.
    pub fn authenticated(&mut self) {
        self.unauthenticated = false;
    }

    /// Whether the decoder is discarding the current command.
    pub fn is_discarding(&self) -> bool {
        self.too_long.is_some()
    }

    /// The announced length of the argument that is arriving, unless it is discarded.
    pub fn awaited_bytes(&self) -> Option<usize> {
        if self.is_discarding() { None } else { self.bulk_bytes }
    }

    /// The next whole command, never empty. `None` means that more bytes are needed.
    #[inline]
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        let is_between_commands = self.missing == 0 && self.scanned == 0;
        if is_between_commands && self.take_short_command(buffer).is_some() {
            return Ok(Some(std::mem::take(&mut self.arguments)));
        }
        self.decode_in_steps(buffer)
    }

    /// Keeps the list of a short command's arguments, so that the next one need not allocate it.
    #[inline]
    pub fn reuse(&mut self, mut arguments: Vec<Bytes>) {
        if self.missing == 0 && arguments.capacity() <= SHORT_ARGUMENTS {
            arguments.clear();
            self.arguments = arguments;
        }
    }

    /// Takes the arguments of a command that is complete, well-formed and too short for any limit.
    #[inline]
    fn take_short_command(&mut self, buffer: &mut BytesMut) -> Option<()> {
        let (count, mut rest) = number(b'*', buffer)?;
        let mut ranges = [const { 0..0 }; SHORT_ARGUMENTS];
        let ranges = ranges.get_mut(..count)?;
        for range in ranges.iter_mut() {
            let (found, after) = argument(rest)?;
            let end = buffer.len() - after.len() - 2;
            *range = end - found.len()..end;
            rest = after;
        }
        let (last, others) = ranges.split_last()?;
        let mut command = buffer.split_to(last.end + 2).freeze();
        self.arguments.reserve_exact(count);
        self.arguments.extend(others.iter().map(|range| command.slice(range.clone())));
        command.truncate(last.end);
        command.advance(last.start);
        self.arguments.push(command);
        Some(())
    }

    fn decode_in_steps(&mut self, buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        loop {
            if self.missing == 0 {
                match buffer.first() {
                    None => return Ok(None),
                    Some(b'*') => {
                        if !self.count(buffer)? {
                            return Ok(None);
                        }
                    }
                    Some(_) => match self.inline(buffer)? {
                        None => return Ok(None),
                        Some(arguments) if arguments.is_empty() => {}
                        Some(arguments) => return Ok(Some(arguments)),
                    },
                }
                continue;
            }
            if !self.argument(buffer)? {
                return Ok(None);
            }
            if self.missing == 0 {
                if std::mem::take(&mut self.total_bytes) > MAX_ARGUMENT_BYTES
                    && let Err(limit) = check_arguments(&self.arguments)
                {
                    self.start_discarding(limit.to_string());
                }
                return match self.too_long.take() {
                    Some(why) => Err(ProtocolError::TooLong(why)),
                    None => Ok(Some(std::mem::take(&mut self.arguments))),
                };
            }
        }
    }

    /// Starts discarding a command that exceeds a limit.
    fn start_discarding(&mut self, why: String) {
        if self.too_long.is_none() {
            self.too_long = Some(why);
            self.arguments = Vec::new();
        }
    }

    /// Reads `*3\r\n`; true once it is there. A count of zero or less is an empty command, which is
    /// skipped, as in Redis.
    fn count(&mut self, buffer: &mut BytesMut) -> Result<bool, ProtocolError> {
        let Some(line) = self.line(buffer, "too big mbulk count string")? else { return Ok(false) };
        let count = parse_i64(&buffer[1..line]);
        buffer.advance(line + 2);
        let most = MAX_DISCARDED_COMMAND_BYTES / SHORTEST_ARGUMENT_BYTES;
        let Some(count) = count.filter(|&count| count <= most as i64) else {
            return reject("invalid multibulk length");
        };
        let count = usize::try_from(count).unwrap_or(0);
        if self.unauthenticated && count > UNAUTHENTICATED_ARGUMENTS {
            return reject("unauthenticated multibulk length");
        }
        self.missing = count;
        self.arguments = Vec::with_capacity(count.min(64));
        if count > MAX_ARGUMENTS {
            self.start_discarding(format!(
                "command has more than {MAX_ARGUMENTS} arguments: split it into several commands"
            ));
        }
        Ok(true)
    }

    /// Reads one argument, its length first; true once all of it is there.
    fn argument(&mut self, buffer: &mut BytesMut) -> Result<bool, ProtocolError> {
        let length = match self.bulk_bytes {
            Some(length) => length,
            None => {
                let Some(line) = self.line(buffer, "too big bulk count string")? else { return Ok(false) };
                if buffer[0] != b'$' {
                    return reject(format!("expected '$', got '{}'", printable(buffer[0])));
                }
                let length = parse_i64(&buffer[1..line]).and_then(|length| usize::try_from(length).ok());
                buffer.advance(line + 2);
                let Some(length) = length.filter(|&length| length <= MAX_DISCARDED_COMMAND_BYTES) else {
                    return reject("invalid bulk length");
                };
                if self.unauthenticated && length > UNAUTHENTICATED_ARGUMENT_BYTES {
                    return reject("unauthenticated bulk length");
                }
                self.total_bytes += length;
                if self.total_bytes > MAX_DISCARDED_COMMAND_BYTES {
                    return reject("command too long");
                }
                let name = self.arguments.first().map_or(&[][..], |name| name);
                if let Err(limit) = check_length(name, length, self.total_bytes) {
                    self.start_discarding(limit.to_string());
                }
                self.bulk_bytes = Some(length);
                length
            }
        };
        if self.too_long.is_some() {
            return Ok(self.discard(length, buffer));
        }
        if buffer.len() < length + 2 {
            return Ok(false);
        }
        self.arguments.push(buffer.split_to(length).freeze());
        buffer.advance(2); // the line end; Redis does not check it either
        self.bulk_bytes = None;
        self.missing -= 1;
        Ok(true)
    }

    /// Discards the received bytes of an argument with `missing` bytes left, and its line end.
    /// Returns true once all of it is gone.
    fn discard(&mut self, missing: usize, buffer: &mut BytesMut) -> bool {
        // The line end is consumed with the last byte, so `missing` never includes part of it.
        if buffer.len() >= missing + 2 {
            buffer.advance(missing + 2);
            self.bulk_bytes = None;
            self.missing -= 1;
            return true;
        }
        let gone = missing.min(buffer.len());
        buffer.advance(gone);
        self.bulk_bytes = Some(missing - gone);
        false
    }

    /// Where the first line's `\r` is, once its `\n` has arrived too.
    fn line(&mut self, buffer: &BytesMut, too_long: &str) -> Result<Option<usize>, ProtocolError> {
        match buffer[self.scanned..].iter().position(|&byte| byte == b'\r') {
            Some(at) if self.scanned + at + 1 < buffer.len() => {
                Ok(Some(std::mem::take(&mut self.scanned) + at))
            }
            Some(at) => {
                self.scanned += at;
                Ok(None)
            }
            None if buffer.len() > MAX_INLINE_BYTES => reject(too_long),
            None => {
                self.scanned = buffer.len();
                Ok(None)
            }
        }
    }

    /// Reads an inline command: words, quotes and escapes on one line.
    fn inline(&mut self, buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        let Some(end) = buffer[self.scanned..].iter().position(|&byte| byte == b'\n') else {
            self.scanned = buffer.len();
            return if buffer.len() > MAX_INLINE_BYTES { reject("too big inline request") } else { Ok(None) };
        };
        let end = std::mem::take(&mut self.scanned) + end;
        if end > MAX_INLINE_BYTES {
            return reject("too big inline request");
        }
        let line = buffer.split_to(end + 1);
        let line = line[..end].strip_suffix(b"\r").unwrap_or(&line[..end]);
        match split_words(line) {
            Some(words) => Ok(Some(words)),
            None => reject("unbalanced quotes in request"),
        }
    }
}

fn printable(byte: u8) -> char {
    if byte.is_ascii_graphic() || byte == b' ' { char::from(byte) } else { '?' }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c)
}

/// Splits a line into words by Redis's rules. Double quotes may hold `\n \r \t \b \a \xHH`, and `\`
/// before any other character. In single quotes only `\'` is special. After a closing quote there
/// must be a space or the end. `None` if the quotes do not match.
fn split_words(line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    let mut at = 0;
    loop {
        while line.get(at).copied().is_some_and(is_space) {
            at += 1;
        }
        if at == line.len() {
            return Some(words);
        }
        let mut word = Vec::new();
        loop {
            match line.get(at) {
                None => break,
                Some(&byte) if is_space(byte) => break,
                Some(&quote @ (b'"' | b'\'')) => {
                    at = quoted(line, at + 1, quote, &mut word)?;
                    if line.get(at).is_some_and(|&byte| !is_space(byte)) {
                        return None;
                    }
                    break;
                }
                Some(&byte) => {
                    word.push(byte);
                    at += 1;
                }
            }
        }
        words.push(Bytes::from(word));
    }
}

/// Reads a quoted part from `at`, and returns where the text continues after the closing quote.
fn quoted(line: &[u8], mut at: usize, quote: u8, word: &mut Vec<u8>) -> Option<usize> {
    let hex =
        |at: usize| line.get(at).and_then(|&byte| char::from(byte).to_digit(16)).map(|digit| digit as u8);
    loop {
        match *line.get(at)? {
            byte if byte == quote => return Some(at + 1),
            b'\\' if quote == b'"' => {
                let escaped = *line.get(at + 1)?;
                if let (b'x', Some(high), Some(low)) = (escaped, hex(at + 2), hex(at + 3)) {
                    word.push(high << 4 | low);
                    at += 4;
                    continue;
                }
                word.push(match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 0x08,
                    b'a' => 0x07,
                    other => other,
                });
                at += 2;
            }
            b'\\' if line.get(at + 1) == Some(&b'\'') => {
                word.push(b'\'');
                at += 2;
            }
            byte => {
                word.push(byte);
                at += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(bytes: &[u8]) -> Result<Vec<Vec<Bytes>>, ProtocolError> {
        let mut decoder = RequestDecoder::default();
        let mut buffer = BytesMut::from(bytes);
        let mut commands = Vec::new();
        while let Some(command) = decoder.decode(&mut buffer)? {
            commands.push(command);
        }
        Ok(commands)
    }

    fn error_of(bytes: &[u8]) -> String {
        all(bytes).expect_err("the request is invalid").to_string()
    }

    fn words(words: &[&str]) -> Vec<Bytes> {
        words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    #[test]
    fn commands_follow_each_other_in_both_forms() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n\r\n*-10\r\n*0\r\nPING\r\n  set  k 'a b'\n*1\r\n$0\r\n\r\n*1\r\n$4\r\nPI";
        let expected = [&["GET", "k"][..], &["PING"], &["set", "k", "a b"], &[""]];
        assert_eq!(all(bytes), Ok(expected.map(words).to_vec()));
    }

    #[test]
    fn bytes_that_arrive_one_by_one_make_the_same_commands() {
        let bytes = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\na\r\nbc\r\nping \"a b\"\r\n";
        let mut decoder = RequestDecoder::default();
        let mut buffer = BytesMut::new();
        let mut commands = Vec::new();
        for byte in bytes {
            buffer.extend_from_slice(&[*byte]);
            commands.extend(decoder.decode(&mut buffer).expect("the bytes are good"));
        }
        assert_eq!(commands, [words(&["SET", "k", "a\r\nbc"]), words(&["ping", "a b"])]);
    }

    #[test]
    fn protocol_errors_match_redis() {
        assert_eq!(error_of(b"*3000000000\r\n"), "Protocol error: invalid multibulk length");
        assert_eq!(error_of(b"*x\r\n"), "Protocol error: invalid multibulk length");
        assert_eq!(
            error_of(b"*3\r\n$3\r\nSET\r\n$1\r\nx\r\nfooz\r\n"),
            "Protocol error: expected '$', got 'f'"
        );
        for length in ["-10", "2000000000", "blabla", "", "+1", "01"] {
            assert_eq!(
                error_of(format!("*1\r\n${length}\r\n").as_bytes()),
                "Protocol error: invalid bulk length"
            );
        }
        assert_eq!(
            error_of(b"set \"\"\"test-key\"\"\" v\r\n"),
            "Protocol error: unbalanced quotes in request"
        );
        assert_eq!(error_of(b"get 'k\r\n"), "Protocol error: unbalanced quotes in request");
        let long = vec![b'A'; MAX_INLINE_BYTES + 1];
        assert_eq!(error_of(&long), "Protocol error: too big inline request");
        assert_eq!(
            error_of(&[b"*\0".as_slice(), &long].concat()),
            "Protocol error: too big mbulk count string"
        );
        assert_eq!(
            error_of(&[b"*1\r\n".as_slice(), &long].concat()),
            "Protocol error: too big bulk count string"
        );
    }

    /// Sends a command and then a PING, in pieces, and returns why the command was rejected. The
    /// decoder must not retain any of it.
    fn error_of_oversized(pieces: impl Iterator<Item = Vec<u8>>) -> String {
        let mut decoder = RequestDecoder::default();
        let mut buffer = BytesMut::new();
        let mut error = None;
        for piece in pieces.chain([b"PING\r\n".to_vec()]) {
            buffer.extend_from_slice(&piece);
            loop {
                match decoder.decode(&mut buffer) {
                    Ok(None) => break,
                    Ok(Some(command)) => {
                        assert_eq!(command, words(&["PING"]));
                        return error.expect("PING comes last");
                    }
                    Err(ProtocolError::TooLong(why)) => error = Some(why),
                    Err(broken) => panic!("{broken}"),
                }
            }
            if decoder.is_discarding() {
                assert!(
                    buffer.len() < 100 && decoder.arguments.capacity() == 0,
                    "discarded bytes are retained"
                );
            }
        }
        panic!("the next command was not decoded")
    }

    #[test]
    fn an_oversized_command_is_discarded_and_the_next_one_is_decoded() {
        let megabyte = || vec![b'x'; 1_000_000];
        for (name, megabytes, limit) in [("SADD", 9, 8), ("SET", 68, 64)] {
            let head = format!("*3\r\n${}\r\n{name}\r\n$1\r\nk\r\n${megabytes}000000\r\n", name.len());
            let pieces = [head.into_bytes()].into_iter().chain((0..megabytes).map(|_| megabyte()));
            let why = error_of_oversized(pieces.chain([b"\r\n".to_vec()]));
            assert!(why.starts_with(&format!("value is longer than {limit} MiB: ")), "{why}");
        }

        let argument = [b"$1000000\r\n", &megabyte()[..], b"\r\n"].concat();
        let why =
            error_of_oversized([b"*40\r\n".to_vec()].into_iter().chain((0..40).map(|_| argument.clone())));
        assert!(why.starts_with("command is longer than 32 MiB: "), "{why}");

        let numbers = b"$1\r\n7\r\n".repeat(100_000);
        let why = error_of_oversized(
            [b"*1200000\r\n".to_vec()].into_iter().chain((0..12).map(|_| numbers.clone())),
        );
        assert!(why.starts_with("command has more than 1048576 arguments: "), "{why}");
    }

    #[test]
    fn a_discarded_command_can_be_fragmented_but_must_be_well_formed() {
        let long = [b"*2\r\n$8388609\r\n", &vec![b'x'; 8_388_609][..], b"\r\n$3\r\nabc\r\n"].concat();
        for cut in [long.len() - 12, long.len() - 11, long.len() - 10, long.len() - 5, long.len() - 1] {
            error_of_oversized([long[..cut].to_vec(), long[cut..].to_vec()].into_iter());
        }
        let broken = [&long[..long.len() - 9], b"abc\r\n"].concat();
        assert_eq!(error_of(&broken), "Protocol error: expected '$', got 'a'");
        let much = format!("*9\r\n${MAX_DISCARDED_COMMAND_BYTES}\r\n");
        let mut decoder = RequestDecoder::default();
        assert_eq!(decoder.decode(&mut BytesMut::from(much.as_bytes())), Ok(None));
        assert_eq!(
            error_of(format!("*9\r\n${}\r\n", MAX_DISCARDED_COMMAND_BYTES + 1).as_bytes()),
            "Protocol error: invalid bulk length"
        );
    }

    #[test]
    fn an_announced_length_reserves_nothing() {
        let mut decoder = RequestDecoder::default();
        let mut buffer = BytesMut::from(format!("*1000000\r\n${MAX_ARGUMENT_BYTES}\r\nabc").as_bytes());
        assert_eq!(decoder.decode(&mut buffer), Ok(None));
        assert!(buffer.capacity() < 4096 && decoder.arguments.capacity() <= 64);
    }

    #[test]
    fn unauthenticated_clients_have_tighter_limits() {
        let mut decoder = RequestDecoder::unauthenticated();
        let error = decoder.decode(&mut BytesMut::from(&b"*11\r\n"[..])).expect_err("too many");
        assert_eq!(error.to_string(), "Protocol error: unauthenticated multibulk length");
        let mut decoder = RequestDecoder::unauthenticated();
        let error = decoder.decode(&mut BytesMut::from(&b"*2\r\n$16385\r\n"[..])).expect_err("too long");
        assert_eq!(error.to_string(), "Protocol error: unauthenticated bulk length");
        let mut decoder = RequestDecoder::unauthenticated();
        decoder.authenticated();
        assert_eq!(decoder.decode(&mut BytesMut::from(&b"*11\r\n"[..])), Ok(None));
    }

    #[test]
    fn quotes_and_escapes_are_those_of_redis() {
        let line = br#"a "b\x41\n\"c" 'd\'e\n' "" x"y" "\xZZ""#;
        let words = split_words(line).expect("balanced");
        let expected: [&[u8]; 6] = [b"a", b"bA\n\"c", b"d'e\\n", b"", b"xy", b"xZZ"];
        assert_eq!(words, expected);
    }
}
