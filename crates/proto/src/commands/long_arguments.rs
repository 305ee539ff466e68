//! The limits on the length of a command and of its arguments.
//!
//! An argument may exceed `MAX_ARGUMENT_BYTES` only if the command stores it as a large value, or
//! if it is the payload of RESTORE. A frontend calls [`check_length`] while a command arrives, so
//! that it need not buffer what it will reject, and [`check_arguments`] once the command is whole.

use super::{Family, inner_command, parse_request, resolve};
use crate::limits::{MAX_ARGUMENT_BYTES, MAX_COMMAND_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES};
use bytes::Bytes;
use std::fmt;

/// The commands that can store a large value. `WITH` can wrap the others.
const WRITERS: [&str; 15] = [
    "append", "getset", "hmset", "hset", "hsetex", "hsetnx", "mset", "msetex", "msetnx", "psetex", "set",
    "setex", "setnx", "setrange", "with",
];

/// The limit that a command exceeds, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TooLong {
    /// That of one argument.
    Value(usize),
    /// That of the payload of RESTORE.
    Payload(usize),
    /// That of the whole command.
    Command(usize),
}

impl fmt::Display for TooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, bytes, advice) = match self {
            TooLong::Value(bytes @ MAX_ARGUMENT_BYTES) => {
                ("value", bytes, "only a string or the value of a hash field may be longer, so split it")
            }
            TooLong::Value(bytes) => ("value", bytes, "split it across several keys or fields"),
            TooLong::Payload(bytes) => (
                "value",
                bytes,
                "RESTORE does not accept a larger payload, so copy the key with `quartet import`",
            ),
            TooLong::Command(bytes) => ("command", bytes, "split it into several commands"),
        };
        write!(f, "{what} is longer than {} MiB: {advice}", bytes >> 20)
    }
}

fn is_named(name: &[u8], wanted: &str) -> bool {
    name.split(|byte| *byte == b'@').next().is_some_and(|name| name.eq_ignore_ascii_case(wanted.as_bytes()))
}

/// Checks the length of an argument of the command `name`, which has `total_bytes` with it so far.
#[inline]
pub fn check_length(name: &[u8], bytes: usize, total_bytes: usize) -> Result<(), TooLong> {
    if total_bytes <= MAX_ARGUMENT_BYTES {
        return Ok(());
    }
    let (argument, command) = match name {
        _ if is_named(name, "restore") => (MAX_LARGE_COMMAND_BYTES, MAX_LARGE_COMMAND_BYTES),
        _ if WRITERS.iter().any(|it| is_named(name, it)) => (MAX_LARGE_VALUE_BYTES, MAX_LARGE_COMMAND_BYTES),
        _ => (MAX_ARGUMENT_BYTES, MAX_COMMAND_BYTES),
    };
    match (bytes > argument, total_bytes > command) {
        (true, _) if is_named(name, "restore") => Err(TooLong::Payload(argument)),
        (true, _) => Err(TooLong::Value(argument)),
        (false, true) => Err(TooLong::Command(command)),
        (false, false) => Ok(()),
    }
}

/// Checks a whole command whose arguments have passed [`check_length`]. Returns the bytes of its
/// long arguments, which do not count toward `MAX_COMMAND_BYTES`.
pub fn check_arguments(argv: &[Bytes]) -> Result<usize, TooLong> {
    let long_bytes = long_bytes(argv);
    let allowed_bytes = match argv {
        _ if long_bytes == 0 => 0,
        [name, _, _, payload, ..] if is_named(name, "restore") => long_bytes_of(payload),
        // The frontend splits it, and checks each of its commands.
        [name, ..] if is_named(name, "with") && wraps_transaction(argv) => long_bytes,
        _ => match parse_request(argv) {
            Ok(parsed) => parsed.request.command.large_value_bytes(),
            // The parser has a better error for it.
            Err(_) if resolve(argv).ok().is_none_or(|row| matches!(row.family, Family::Data(_))) => {
                long_bytes
            }
            Err(_) => 0,
        },
    };
    if long_bytes > allowed_bytes {
        return Err(TooLong::Value(MAX_ARGUMENT_BYTES));
    }
    if argv.iter().map(Bytes::len).sum::<usize>() - long_bytes > MAX_COMMAND_BYTES {
        Err(TooLong::Command(MAX_COMMAND_BYTES))
    } else {
        Ok(long_bytes)
    }
}

fn wraps_transaction(argv: &[Bytes]) -> bool {
    inner_command(argv).and_then(<[Bytes]>::first).is_some_and(|name| name.eq_ignore_ascii_case(b"multi"))
}

/// The total length of the arguments above `MAX_ARGUMENT_BYTES`.
pub fn long_bytes(argv: &[Bytes]) -> usize {
    argv.iter().map(long_bytes_of).sum()
}

fn long_bytes_of(argument: &Bytes) -> usize {
    if argument.len() > MAX_ARGUMENT_BYTES { argument.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `8` is the longest ordinary argument, `9` a longer one, and `64` the longest value.
    fn check(line: &str) -> Result<(), TooLong> {
        let zeros = Bytes::from(vec![0; MAX_LARGE_VALUE_BYTES + 1]);
        let word = |word: &str| match word {
            "8" => zeros.slice(..MAX_ARGUMENT_BYTES),
            "9" => zeros.slice(..=MAX_ARGUMENT_BYTES),
            "64" => zeros.slice(..MAX_LARGE_VALUE_BYTES),
            "65" => zeros.clone(),
            _ => Bytes::from(word.to_owned()),
        };
        let argv: Vec<Bytes> = line.split(' ').map(word).collect();
        let mut total_bytes = 0;
        for argument in &argv {
            total_bytes += argument.len();
            check_length(&argv[0], argument.len(), total_bytes)?;
        }
        check_arguments(&argv).map(drop)
    }

    #[test]
    fn only_stored_strings_and_values_of_fields_may_be_long() {
        for line in [
            "SET k 64 EX 5",
            "set@sequential k 64",
            "SETEX k 5 64",
            "MSET a 64 b 9 c 9",
            "MSETNX a 64 b v",
            "HSET k 8 64",
            "WITH k linearizable ID c:1 DO SET k 64",
            "WITH k linearizable DO MULTI 3 SET k 64",
            "RESTORE k 0 65",
        ] {
            assert_eq!(check(line), Ok(()), "{line}");
        }
        for line in
            ["RPUSH k 9", "ECHO 9", "EVAL s 0 9", "SET k v IFEQ 9", "WITH k linearizable ID c:1 DO SADD k 9"]
        {
            assert_eq!(check(line), Err(TooLong::Value(MAX_ARGUMENT_BYTES)), "{line}");
        }
        assert_eq!(check("SET k 65"), Err(TooLong::Value(MAX_LARGE_VALUE_BYTES)));
        assert_eq!(check("MSET a 64 b 64"), Err(TooLong::Command(MAX_LARGE_COMMAND_BYTES)));
        for line in ["MSET a 8 b 8 c 8 d 8 e 9", "RPUSH k 8 8 8 8"] {
            assert_eq!(check(line), Err(TooLong::Command(MAX_COMMAND_BYTES)), "{line}");
        }
    }
}
