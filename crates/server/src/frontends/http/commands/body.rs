//! Parses and checks the commands in a request body, before any of them runs.
//!
//! Clients merge unrelated calls into one pipeline, so an invalid argument there fails only its own
//! command. Any other error fails the whole request.

use super::Shape;
use crate::frontends::http::problem::Problem;
use axum::http::StatusCode;
use base64::Engine;
use bytes::{Bytes, BytesMut};
use proto::commands::long_arguments::{TooLong, check_arguments, check_length, long_bytes};
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand, StoredCall, parse_in, resolve};
use proto::limits::{MAX_COMMAND_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_TRANSACTION_COMMANDS};
use proto::resp::{Version, encode};
use proto::values::database::Database;
use proto::values::reply::Reply;
use serde::Deserialize;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// What an argument counts beyond its length, as in a transaction.
const ARGUMENT_BYTES: usize = 32;

/// The commands of one request. None is empty.
#[derive(Debug, Default)]
pub(super) struct Commands {
    /// Each command, or the error that it gets instead.
    lines: Vec<Result<Vec<Bytes>, String>>,
    bytes: usize,
    /// The part of those bytes that is in large values.
    large_bytes: usize,
}

pub(super) fn too_large(what: &str, limit: usize, unit: &str) -> Problem {
    let why = format!("{what} can have at most {limit} {unit}; nothing was run");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", why)
}

/// The limit for an argument of this length, if it exceeds it. `argv` has the arguments before it.
fn exceeded_limit(argv: &[Bytes], bytes: usize) -> Option<usize> {
    check_length(argv.first().map_or(&[], |name| name), bytes, bytes).err().map(limit_of)
}

fn limit_of(error: TooLong) -> usize {
    let (TooLong::Value(bytes) | TooLong::Payload(bytes) | TooLong::Command(bytes)) = error;
    bytes
}

fn malformed(why: impl std::fmt::Display) -> Problem {
    Problem::bad_request("bad_body", format!("{why}; nothing was run"))
}

impl Commands {
    pub(super) fn parse(body: &Bytes, shape: Shape) -> Result<Commands, Problem> {
        let text = std::str::from_utf8(body).map_err(|_| malformed("the body is not UTF-8"))?;
        let text = text.trim_start_matches('\u{feff}');
        let mut commands = Commands::default();
        match shape {
            Shape::Single => commands.add(text, body, shape)?,
            _ => for_each(text, r#"an array of commands, such as [["GET","key"]]"#, |line| {
                commands.add(line, body, shape)
            })?,
        }
        if commands.lines.is_empty() { Err(malformed("the body has no command")) } else { Ok(commands) }
    }

    fn add(&mut self, line: &str, body: &Bytes, shape: Shape) -> Result<(), Problem> {
        let mut argv = Vec::new();
        let mut error = None;
        let number = self.lines.len() + 1;
        if number > MAX_TRANSACTION_COMMANDS {
            return Err(too_large("a request", MAX_TRANSACTION_COMMANDS, "commands"));
        }
        for_each(line, r#"a command as an array, such as ["GET","key"]"#, |value| {
            let word =
                argument(value, body).map(|word| exceeded_limit(&argv, word.len()).map_or(Ok(word), Err));
            let word = match (word, shape, argv.len() + 1) {
                (Ok(Ok(word)), ..) => word,
                (word, Shape::Pipeline, at) => {
                    let why = word.map_or_else(str::to_owned, |long| {
                        format!("is longer than {} bytes", long.err().unwrap_or_default())
                    });
                    error.get_or_insert_with(|| {
                        format!("ERR element {at} of this command {why}; it was not run")
                    });
                    Bytes::new()
                }
                (Ok(Err(limit)), ..) => return Err(too_large("an argument", limit, "bytes")),
                (Err(why), _, at) => {
                    return Err(malformed(format_args!("element {at} of command {number} {why}")));
                }
            };
            self.bytes += word.len() + ARGUMENT_BYTES;
            self.large_bytes += long_bytes(std::slice::from_ref(&word));
            if self.bytes > MAX_LARGE_COMMAND_BYTES {
                return Err(too_large("a request", MAX_LARGE_COMMAND_BYTES, "bytes with its large values"));
            }
            if self.bytes - self.large_bytes > MAX_COMMAND_BYTES {
                return Err(too_large("a request", MAX_COMMAND_BYTES, "bytes, with 32 for each argument"));
            }
            argv.push(word);
            Ok(())
        })?;
        if argv.is_empty() {
            return Err(malformed(format_args!("command {number} is empty")));
        }
        if let Err(limit) = check_arguments(&argv)
            && error.is_none()
        {
            if shape != Shape::Pipeline {
                return Err(too_large("an argument", limit_of(limit), "bytes"));
            }
            error = Some(format!("ERR {limit}; it was not run"));
        }
        // EXEC ends a transaction even with a wrong number of arguments.
        if let Some(row) =
            resolve(&argv).or_else(|_| resolve(&argv[..1])).ok().filter(|row| needs_connection(row))
        {
            let name = row.name.replace('|', " ").to_ascii_uppercase();
            let why =
                format!("ERR {name} is not available over HTTP, because it {}; nothing was run", advice(row));
            return Err(Problem::bad_request("needs_connection", why));
        }
        self.lines.push(error.map_or(Ok(argv), Err));
        Ok(())
    }

    /// For each command, its error if it is not to be run.
    pub(super) fn errors(&self) -> impl ExactSizeIterator<Item = Option<&str>> {
        self.lines.iter().map(|line| line.as_ref().err().map(String::as_str))
    }

    /// For each command, whether it may change data. In a transaction, whether any command may.
    pub(super) fn writes(&self, shape: Shape) -> Vec<bool> {
        let may_write = |line: &Result<Vec<Bytes>, String>| {
            let row = line.as_ref().ok().and_then(|argv| resolve(argv).ok());
            row.is_some_and(|row| {
                !row.flags.contains(&"readonly") && !matches!(row.family, Family::Connection(_))
            })
        };
        let mut writes: Vec<bool> = self.lines.iter().map(may_write).collect();
        if shape == Shape::Transaction && writes.contains(&true) {
            writes.fill(true);
        }
        writes
    }

    /// The commands that have no error.
    pub(super) fn valid(&self) -> impl Iterator<Item = &[Bytes]> {
        self.lines.iter().flatten().map(Vec::as_slice)
    }

    /// Whether they become one request that `WITH … ID` would accept.
    pub(super) fn take_request_id(&self, shape: Shape, database: Database) -> bool {
        shape != Shape::Pipeline
            && self.valid().all(|argv| match (shape, resolve(argv)) {
                // It fails without effect.
                (_, Err(_)) => true,
                (Shape::Single, Ok(row)) if !matches!(row.family, Family::Data(_)) => {
                    row.calls_stored_script() && StoredCall::of(row, argv).is_some()
                }
                (Shape::Single, Ok(_)) => {
                    parse_in(database, argv).ok().is_none_or(|command| command.takes_request_id())
                }
                (_, Ok(row)) => {
                    !row.key_positions(argv).is_empty()
                        && parse_in(database, argv).is_ok_and(|command| command.into_step().is_some())
                }
            })
    }

    /// The bytes that a Redis client would send.
    pub(super) fn encode(&self, shape: Shape) -> BytesMut {
        let mut out = BytesMut::with_capacity(self.bytes);
        let (first, last) = if shape == Shape::Transaction { ("MULTI\r\n", "EXEC\r\n") } else { ("", "") };
        out.extend_from_slice(first.as_bytes());
        for argv in self.valid() {
            encode(&Reply::Array(argv.iter().cloned().map(Reply::Bulk).collect()), Version::Resp2, &mut out);
        }
        out.extend_from_slice(last.as_bytes());
        out
    }
}

/// The bytes of a JSON value within `body`. A number keeps its text, so that it is not rounded.
fn argument(value: &str, body: &Bytes) -> Result<Bytes, &'static str> {
    match value.as_bytes() {
        [b'"', text @ .., b'"'] if !text.contains(&b'\\') => Ok(body.slice_ref(text)),
        [b'"', ..] => {
            serde_json::from_str::<String>(value).map(Bytes::from).map_err(|_| "has an unpaired surrogate")
        }
        [b'[', ..] => Err(
            "is an array, but must be a string, a number or a boolean; send several commands to /redis/pipeline",
        ),
        [b'{', ..] => binary_argument(value),
        [b'n', ..] => Err("must be a string, a number or a boolean"),
        text => Ok(body.slice_ref(text)),
    }
}

/// The bytes of `{"base64":"…"}`, the form of an argument that is not UTF-8.
fn binary_argument(object: &str) -> Result<Bytes, &'static str> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Binary<'a> {
        #[serde(borrow)]
        base64: Cow<'a, str>,
    }

    let Binary { base64 } = serde_json::from_str(object)
        .map_err(|_| r#"must be a string, a number or a boolean, or {"base64":"…"} for other bytes"#)?;
    let bytes = base64::engine::general_purpose::STANDARD.decode(&*base64);
    bytes.map(Bytes::from).map_err(|_| "is not valid base64 with padding")
}

fn needs_connection(row: &Row) -> bool {
    use ConnectionCommand::{
        ClientKill, ClientList, ClientPause, ClientUnblock, ClientUnpause, Echo, Help, Ping,
    };
    match row.family {
        Family::Connection(
            ClientKill | ClientList | ClientPause | ClientUnblock | ClientUnpause | Echo | Help | Ping,
        ) => false,
        Family::Connection(_) | Family::Transaction(_) | Family::Subscription(_) | Family::Wrapper => true,
        Family::Server(command) => matches!(
            command,
            ServerCommand::Monitor
                | ServerCommand::QuartetMigration
                | ServerCommand::ReplConf
                | ServerCommand::Sync
        ),
        _ => matches!(row.name, "watch" | "session|resume"),
    }
}

fn advice(row: &Row) -> &'static str {
    match row.name {
        "auth" | "hello" => "changes a connection: use the Authorization header",
        "select" => "changes a connection: use /redis/db/N",
        "multi" | "exec" | "discard" => "changes a connection: use /redis/multi-exec",
        "consistency" | "session|resume" | "with" => {
            "is replaced by the headers Consistency, Session and Idempotency-Key"
        }
        _ => "needs a connection: use the Redis port",
    }
}

/// Visits the text of each element of a JSON array, without collecting them.
fn for_each<'a>(
    array: &'a str,
    expected: &'static str,
    visit: impl FnMut(&'a str) -> Result<(), Problem>,
) -> Result<(), Problem> {
    struct Elements<'p, F>(&'static str, F, &'p mut Option<Problem>);

    impl<'de, F: FnMut(&'de str) -> Result<(), Problem>> Visitor<'de> for Elements<'_, F> {
        type Value = ();

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }

        fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<(), A::Error> {
            while let Some(element) = elements.next_element::<&RawValue>()? {
                if let Err(problem) = self.1(element.get()) {
                    *self.2 = Some(problem);
                    return Err(A::Error::custom("an element is invalid"));
                }
            }
            Ok(())
        }
    }

    // The parser's own message would quote a string of any length.
    if !array.trim_start().starts_with('[') {
        return Err(malformed(format_args!("expected {expected}")));
    }
    let mut parser = serde_json::Deserializer::from_str(array);
    let mut problem = None;
    let parsed = parser.deserialize_seq(Elements(expected, visit, &mut problem)).and_then(|()| parser.end());
    parsed.map_err(|error| problem.unwrap_or_else(|| malformed(format_args!("invalid JSON: {error}"))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::limits::MAX_ARGUMENT_BYTES;

    fn parse(body: &str, shape: Shape) -> Result<Commands, Problem> {
        Commands::parse(&body.to_owned().into(), shape)
    }

    #[test]
    fn numbers_and_booleans_keep_their_text() {
        let commands = parse(r#" ["RPUSH", "", 9007199254740993, 1.50, true, "\u00e9\n"] "#, Shape::Single);
        assert_eq!(
            commands.unwrap().lines.remove(0).unwrap(),
            ["RPUSH", "", "9007199254740993", "1.50", "true", "é\n"]
        );
    }

    #[test]
    fn an_argument_in_base64_can_have_any_bytes() {
        let commands = parse(r#"["SET",{"base64":"/wA="},{"base64":""}]"#, Shape::Single).unwrap();
        assert_eq!(commands.valid().next().unwrap(), [&b"SET"[..], b"\xff\0", b""]);
    }

    #[test]
    fn an_invalid_argument_in_a_pipeline_fails_only_its_command() {
        let long = "x".repeat(MAX_ARGUMENT_BYTES + 1);
        let body =
            format!(r#"[["GET",null],["GET","a"],["GET","\ud800"],["SADD","b","{long}"],["GET","c"]]"#);
        let commands = parse(&body, Shape::Pipeline).unwrap();
        assert_eq!(
            commands.errors().map(|error| error.is_some()).collect::<Vec<_>>(),
            [true, false, true, true, false]
        );
        assert_eq!(
            commands.encode(Shape::Pipeline),
            "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*2\r\n$3\r\nGET\r\n$1\r\nc\r\n"
        );
        assert!(parse(r#"[["MULTI",null],["INCR","a"]]"#, Shape::Pipeline).is_err(), "INCR would run alone");
    }

    #[test]
    fn only_a_stored_string_or_value_of_a_field_may_be_large() {
        let long = "x".repeat(MAX_ARGUMENT_BYTES + 1);
        let status = |body: String| parse(&body, Shape::Single).err().map(|problem| problem.status);
        assert_eq!(status(format!(r#"["HSET","k","f","{long}"]"#)), None);
        assert_eq!(
            status(format!(r#"["SET","k","v","IFEQ","{long}"]"#)),
            Some(StatusCode::PAYLOAD_TOO_LARGE)
        );
    }

    #[test]
    fn an_error_names_its_cause() {
        let many = format!("[{}[1]]", "[1],".repeat(MAX_TRANSACTION_COMMANDS));
        let long = format!(r#"[["{}"]]"#, "x".repeat(MAX_ARGUMENT_BYTES + 1));
        for (body, cause) in [
            ("", "expected an array of commands"),
            ("[]", "no command"),
            (r#"["GET","k"]"#, "a command as an array"),
            (r#"[["PING"],[]]"#, "command 2 is empty"),
            (r#"[["GET",null]]"#, "element 2 of command 1"),
            (r#"[["GET","\ud800"]]"#, "surrogate"),
            (r#"[["GET",{"base64":"/w"}]]"#, "not valid base64"),
            (r#"[["GET",{"base64":"/w==","text":"k"}]]"#, "for other bytes"),
            (r#"[["PING"]] x"#, "trailing characters"),
            (r#"[["PING"],["GET""#, "EOF"),
            (r#"[["select",1]]"#, "/redis/db/N"),
            (r#"[["EXEC","now"]]"#, "/redis/multi-exec"),
            (&many, "65536 commands"),
            (&long, "an argument can have at most"),
        ] {
            let detail = parse(body, Shape::Transaction).unwrap_err().detail;
            assert!(detail.contains(cause), "{detail}");
        }
    }
}
