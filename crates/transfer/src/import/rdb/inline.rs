//! Reads a command between the keys of an RDB file.
//!
//! A primary of Valkey 9.2 that copies its data without a fork sends the concurrent writes in this
//! way, and its replica keeps the file until it saves one itself.

use bytes::Bytes;
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::limits::MAX_LARGE_COMMAND_BYTES;
use rdb::{Damaged, Input};
use std::io::BufRead;

/// The longest number with its line end.
const MAX_LINE_BYTES: usize = 22;

/// How to get a file without commands.
pub(super) const ADVICE: &str = "run BGSAVE on the server, and import the new file";

/// A command in a file.
pub(crate) struct Inline {
    /// Its offset.
    pub(crate) at: u64,
    pub(crate) database: u64,
    /// Never empty.
    pub(crate) words: Vec<Bytes>,
}

impl Inline {
    /// Reads a command in the Redis protocol, after its opcode.
    pub(super) fn read<R: BufRead>(input: &mut Input<R>, database: u64) -> Result<Inline, Failure> {
        let at = input.position();
        let mut words = Vec::new();
        let mut held_bytes: u64 = 0;
        for _ in 0..number(input, b"*")? {
            let length = number(input, b"$")?;
            held_bytes = held_bytes.saturating_add(length).saturating_add(size_of::<Bytes>() as u64);
            if held_bytes > MAX_LARGE_COMMAND_BYTES as u64 {
                return Err(Failure::bad_input(format!(
                    "the RDB file has a command of more than {MAX_LARGE_COMMAND_BYTES} bytes at byte {at}; {ADVICE}"
                )));
            }
            words.push(Bytes::from(input.bytes(length)?));
            if input.array()? != *b"\r\n" {
                return Err(malformed(input).into());
            }
        }
        if words.is_empty() { Err(malformed(input).into()) } else { Ok(Inline { at, database, words }) }
    }
}

fn malformed<R: BufRead>(input: &Input<R>) -> Damaged {
    input.damaged("a command is malformed")
}

/// Reads a line with this prefix and a number.
fn number<R: BufRead>(input: &mut Input<R>, prefix: &[u8]) -> Result<u64, Damaged> {
    let mut line = Vec::new();
    while line.len() <= MAX_LINE_BYTES && !line.ends_with(b"\n") {
        line.push(input.byte()?);
    }
    let digits = line.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(b"\r\n"));
    digits.and_then(parse_u64).ok_or_else(|| malformed(input))
}
