//! The consistency options of a request or a connection: `<ladder> [MAXSTALE ms] [DEADLINE ms]
//! [ACKS n]`, and the level suffix of a command name (`GET@sequential`). Also the rows of
//! CONSISTENCY and SESSION.
//!
//! A request's own options (its suffix or `WITH`) take precedence over those of its connection
//! (`CONSISTENCY`), and those over the defaults of the port. An unknown level is an error.

use super::arguments::{is, syntax};
use super::number::parse_u64;
use super::{ConnectionCommand, Family, Row};
use crate::limits::{MAX_DEADLINE_MS, MAX_REPLICAS};
use crate::request::command::{Command, Request};
use crate::request::level::{Ladder, Level};
use crate::values::reply::Reply;
use crate::values::span::DurationFormat;
use bytes::Bytes;

pub(super) const ROWS: &[Row] = &[
    Row::new(
        "consistency",
        -1,
        &["noscript", "loading", "stale", "fast"],
        Family::Connection(ConnectionCommand::Consistency),
    )
    .docs("quartet", "quartet", "Gets or sets this connection's default consistency level.")
    .syntax("[ladder] [MAXSTALE milliseconds] [DEADLINE milliseconds] [ACKS nodes]")
    .acl(&["@connection"]),
    Row::new("session", -2, &[], Family::Connection(ConnectionCommand::Help)).docs(
        "quartet",
        "quartet",
        "Exports and resumes sessions.",
    ),
    Row::new("session|help", 2, &["loading", "stale"], Family::Connection(ConnectionCommand::Help))
        .docs("quartet", "quartet", "Lists the subcommands.")
        .acl(&["@connection"]),
    Row::new("session|resume", 3, &["fast"], Family::Data(session_resume))
        .docs("quartet", "quartet", "Merges a session token into this connection's session.")
        .syntax("token")
        .acl(&["@connection"]),
    Row::new("session|token", 2, &["fast"], Family::Data(session_token))
        .docs("quartet", "quartet", "Returns this connection's session token.")
        .acl(&["@connection"]),
];

/// Options for requests that do not set them themselves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Consistency {
    /// The levels to try. `None` means that none were chosen.
    pub ladder: Option<Ladder>,
    /// The maximum age of the state that serves a read, in milliseconds.
    pub max_staleness_ms: Option<u64>,
    /// How long a request may take, in milliseconds.
    pub deadline_ms: Option<u64>,
    /// The number of nodes on which a tentative write must be durable before the reply.
    pub acks: Option<u8>,
}

impl Consistency {
    /// Parses the arguments of `CONSISTENCY`. A ladder can span several arguments, because
    /// whitespace in it is ignored.
    pub fn parse(arguments: &[Bytes]) -> Result<Consistency, Reply> {
        let options = |word: &Bytes| ["MAXSTALE", "DEADLINE", "ACKS"].iter().any(|option| is(word, option));
        let ladder_words = arguments.iter().position(options).unwrap_or(arguments.len());
        let text = arguments[..ladder_words].join(&b' ');
        let mut consistency = Consistency { ladder: Some(ladder(&text)?), ..Consistency::default() };
        let mut at = ladder_words;
        while at < arguments.len() {
            at += consistency.option(&arguments[at..])?.ok_or_else(syntax)?;
        }
        Ok(consistency)
    }

    /// Parses the next option, if there is one, and returns how many arguments it consumed.
    pub(super) fn option(&mut self, arguments: &[Bytes]) -> Result<Option<usize>, Reply> {
        let value = || arguments.get(1).ok_or_else(syntax);
        if is(&arguments[0], "MAXSTALE") {
            self.max_staleness_ms = Some(span("MAXSTALE", value()?)?);
        } else if is(&arguments[0], "DEADLINE") {
            self.deadline_ms = Some(span("DEADLINE", value()?)?);
        } else if is(&arguments[0], "ACKS") {
            self.acks = Some(acks(value()?)?);
        } else {
            return Ok(None);
        }
        Ok(Some(2))
    }

    /// The first level of a command with this name, which may have a suffix.
    pub fn level_of(&self, name: &[u8]) -> Level {
        match split(name) {
            (_, Some(suffix)) => Ladder::parse(suffix).unwrap_or_default().strongest(),
            (_, None) => self.ladder.as_ref().map_or_else(Level::default, Ladder::strongest),
        }
    }

    /// Fills in the options that a request does not set itself.
    pub fn fill(&self, request: &mut Request) {
        if let Some(ladder) = self.ladder
            && !request.level_chosen
        {
            request.ladder = ladder;
            request.level_chosen = true;
        }
        request.max_staleness_ms = request.max_staleness_ms.or(self.max_staleness_ms);
        request.deadline_ms = request.deadline_ms.or(self.deadline_ms);
        request.acks = request.acks.or(self.acks);
    }
}

impl std::fmt::Display for Consistency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.ladder.unwrap_or_default().fmt(f)?;
        if let Some(ms) = self.max_staleness_ms {
            write!(f, " MAXSTALE {ms}")?;
        }
        if let Some(ms) = self.deadline_ms {
            write!(f, " DEADLINE {ms}")?;
        }
        if let Some(acks) = self.acks {
            write!(f, " ACKS {acks}")?;
        }
        Ok(())
    }
}

/// Parses a ladder, or returns the error reply.
pub fn ladder(text: &[u8]) -> Result<Ladder, Reply> {
    Ladder::parse(text).map_err(|bad| Reply::error(format!("LEVEL {}", bad.0)))
}

/// Splits a command name from its level suffix: `GET@sequential` is GET at `sequential`. The caller
/// parses the level.
pub(super) fn split(name: &[u8]) -> (&[u8], Option<&[u8]>) {
    match name.iter().position(|&byte| byte == b'@') {
        Some(at) => (&name[..at], Some(&name[at + 1..])),
        None => (name, None),
    }
}

/// Applies the level suffix of a command name, if there is one, to the request.
pub(super) fn suffix(name: &[u8], request: &mut Request) -> Result<(), Reply> {
    if let (_, Some(level)) = split(name) {
        request.ladder = ladder(level)?;
        request.level_chosen = true;
    }
    Ok(())
}

/// Parses the value of `ACKS`: from 1 to the maximum number of replicas.
pub fn acks(argument: &[u8]) -> Result<u8, Reply> {
    parse_u64(argument)
        .and_then(|acks| u8::try_from(acks).ok())
        .filter(|acks| (1..=MAX_REPLICAS).contains(&usize::from(*acks)))
        .ok_or_else(|| Reply::error(format!("ERR ACKS must be a number of nodes from 1 to {MAX_REPLICAS}")))
}

fn span(option: &str, argument: &[u8]) -> Result<u64, Reply> {
    let milliseconds =
        DurationFormat { bare_ms: Some(1), units: &[], blanks: false, max_ms: MAX_DEADLINE_MS };
    match milliseconds.read(argument) {
        // The Redis protocol does not allow leading zeros.
        Some(span_ms) if !argument.starts_with(b"0") => Ok(span_ms),
        _ => Err(Reply::error(format!("ERR {option} must be from 1 to {MAX_DEADLINE_MS} milliseconds"))),
    }
}

/// `SESSION TOKEN`
fn session_token(_: &Row, _: &[Bytes]) -> Result<Command, Reply> {
    Ok(Command::SessionToken)
}

/// `SESSION RESUME token`
fn session_resume(_: &Row, argv: &[Bytes]) -> Result<Command, Reply> {
    Ok(Command::SessionResume { token: argv[2].clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::level::Level;

    fn parse(line: &str) -> Result<Consistency, String> {
        let words: Vec<Bytes> = line.split_whitespace().map(|word| Bytes::from(word.to_owned())).collect();
        Consistency::parse(&words).map_err(|reply| match reply {
            Reply::Error(text) => text.to_string(),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn options_round_trip_through_display() {
        let set = parse("linearizable;50ms, causal MAXSTALE 5 acks 2 deadline 100").unwrap();
        assert_eq!(set.to_string(), "linearizable;50ms, causal MAXSTALE 5 DEADLINE 100 ACKS 2");
        assert_eq!(parse(&set.to_string()).unwrap(), set);
        assert_eq!(Consistency::default().to_string(), "linearizable");
    }

    #[test]
    fn invalid_options_are_rejected() {
        assert!(parse("sequential MAXSTALE").unwrap_err().starts_with("ERR syntax"));
        assert!(parse("sequential MAXSTALE 0").unwrap_err().starts_with("ERR MAXSTALE must be"));
        assert!(parse("sequential MAXSTALE 5ms").unwrap_err().starts_with("ERR MAXSTALE must be"));
        assert!(parse("sequential DEADLINE 05").unwrap_err().starts_with("ERR DEADLINE must be"));
        for acks in ["0", "8", "256", "-1", "all"] {
            assert!(parse(&format!("causal ACKS {acks}")).unwrap_err().starts_with("ERR ACKS must be"));
        }
        assert!(parse("MAXSTALE 5").unwrap_err().starts_with("LEVEL unknown"));
        assert!(parse("sequential DEADLINE 5 nonsense 7").unwrap_err().starts_with("ERR syntax"));
    }

    #[test]
    fn request_options_override_connection_options() {
        let set = parse("sequential MAXSTALE 5 DEADLINE 7").unwrap();
        let mut own = Request { level_chosen: true, deadline_ms: Some(1), ..Request::new(Command::DbSize) };
        set.fill(&mut own);
        assert_eq!((own.ladder.strongest(), own.deadline_ms), (Level::Linearizable, Some(1)));
        assert_eq!(own.max_staleness_ms, Some(5));
        let mut plain = Request::new(Command::DbSize);
        set.fill(&mut plain);
        assert_eq!((plain.ladder.strongest(), plain.level_chosen), (Level::Sequential, true));
    }
}
