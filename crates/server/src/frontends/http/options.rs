//! Request options from headers and query parameters: level, session, staleness, deadline,
//! idempotency key, preconditions and time to live.
//!
//! An option can be sent as a header or as a query parameter (for curl). Different values in both
//! are an error. So is an unknown parameter, because ignoring an option would change the meaning of
//! a request.

use super::preconditions::Preconditions;
use super::problem::Problem;
use super::{listing, query};
use axum::http::{HeaderMap, Uri};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use proto::commands::consistency::acks;
use proto::commands::parse_request_id;
use proto::limits::{MAX_CLIENT_NAME_BYTES, MAX_DEADLINE_MS, MAX_REPLICAS};
use proto::log::entry::ClientRequestId;
use proto::ops::SetExpiry;
use proto::request::command::{Command, InSession, Request};
use proto::request::level::Ladder;
use proto::values::span::DurationFormat;
use std::borrow::Cow;
use std::time::Duration;

/// The longest time to live: a thousand years, in milliseconds.
const MAX_TTL_MS: u64 = 1000 * 366 * 24 * 3600 * 1000;

/// Options of one request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Options {
    /// From If-Match and If-None-Match.
    pub preconditions: Preconditions,
    /// From `ttl`.
    pub expiry: SetExpiry,
    /// From Consistency; `None` if the request chose no level.
    pub ladder: Option<Ladder>,
    /// From Session; the core reads its token.
    pub session: InSession,
    /// From Max-Staleness.
    pub max_staleness_ms: Option<u64>,
    /// From Deadline.
    pub deadline_ms: Option<u64>,
    /// From Acks.
    pub acks: Option<u8>,
    /// From Idempotency-Key.
    pub client: Option<ClientRequestId>,
}

/// The query parameter for the key, if the path has none.
pub(super) const KEY_IN_QUERY: &str = "key";

/// Whether the path ends where the key would begin.
fn names_key_in_query(uri: &Uri) -> bool {
    matches!(uri.path(), "/kvs/" | "/conflicts/")
}

const OPTION_NAMES: [(&str, &str); 9] = [
    ("consistency", "consistency"),
    ("session", "session"),
    ("max-staleness", "max_staleness"),
    ("deadline", "deadline"),
    ("acks", "acks"),
    ("idempotency-key", "idempotency_key"),
    ("if-match", "if_match"),
    ("if-none-match", "if_none_match"),
    ("ttl", "ttl"),
];

impl Options {
    /// From a request's headers and query.
    pub(super) fn read(headers: &HeaderMap, uri: &Uri) -> Result<Options, Problem> {
        let mut given: [Option<String>; OPTION_NAMES.len()] = Default::default();
        for (place, (header, _)) in given.iter_mut().zip(OPTION_NAMES) {
            if header == "ttl" {
                continue; // only a query parameter
            }
            let values: Vec<_> = headers.get_all(header).iter().collect();
            if !values.is_empty() {
                let texts = values.iter().map(|value| match value.to_str() {
                    Ok(text) => Ok(Cow::Borrowed(text)),
                    // An entity tag may have any bytes. Ours have digits.
                    Err(_) if header.starts_with("if-") => Ok(String::from_utf8_lossy(value.as_bytes())),
                    Err(_) => Err(Problem::bad_request(
                        "bad_header",
                        format!("the {header} header must be printable ASCII"),
                    )),
                });
                *place = Some(texts.collect::<Result<Vec<_>, _>>()?.join(", ").trim().to_owned());
            }
        }
        let mut seen_in_query = [false; OPTION_NAMES.len()];
        for pair in uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if name == KEY_IN_QUERY && names_key_in_query(uri) {
                continue; // `kvs` reads it
            }
            if listing::PARAMETERS.contains(&name) && listing::has_prefix(uri) {
                continue;
            }
            let Some(at) = OPTION_NAMES.iter().position(|(_, parameter)| *parameter == name) else {
                return Err(query::unknown(name));
            };
            // Forms and most libraries encode a space as `+`. An idempotency key may contain a
            // literal `+`, so it is left unchanged.
            let value = if name == "idempotency_key" { value.to_owned() } else { value.replace('+', " ") };
            let value = percent_decode_str(&value)
                .decode_utf8()
                .map_err(|_| Problem::bad_request("bad_parameter", format!("{name} is not valid UTF-8")))?;
            let value = value.trim().to_owned();
            if std::mem::replace(&mut seen_in_query[at], true)
                || given[at].as_ref().is_some_and(|given| *given != value)
            {
                return Err(Problem::bad_request(
                    "contradiction",
                    format!("{name} is repeated in the query or differs from its header; specify it once"),
                ));
            }
            given[at] = Some(value);
        }
        let [consistency, session, max_staleness, deadline, acks, number, if_match, if_none_match, ttl] =
            given;
        let waiting = |what, text: Option<String>| {
            text.map(|text| span(what, &text, None, MAX_DEADLINE_MS)).transpose()
        };
        Ok(Options {
            ladder: consistency.map(|text| ladder(&text)).transpose()?,
            session: session.map_or(InSession::Connection, |token| InSession::Token(Bytes::from(token))),
            max_staleness_ms: waiting("Max-Staleness", max_staleness)?,
            deadline_ms: waiting("Deadline", deadline)?,
            acks: acks.map(|text| nodes(&text)).transpose()?,
            client: number.map(idempotency_key).transpose()?,
            preconditions: Preconditions::read(if_match.as_deref(), if_none_match.as_deref())?,
            expiry: match ttl {
                None => SetExpiry::Never,
                Some(ttl) => SetExpiry::AfterMs(span("ttl", &ttl, Some(1000), MAX_TTL_MS)?),
            },
        })
    }

    /// Builds the request for a command. `node_default` is the ladder for requests that choose no
    /// level.
    pub(super) fn request(&self, command: Command, node_default: Ladder) -> Request {
        // Steps that the command does not support are skipped. If none is left, a client that chose
        // no level gets the default ladder instead of an error.
        let has_a_step = node_default.steps().iter().any(|step| command.has(step.level));
        Request {
            command,
            ladder: self.ladder.unwrap_or(if has_a_step { node_default } else { Ladder::default() }),
            max_staleness_ms: self.max_staleness_ms,
            session: self.session.clone(),
            wants_token: true,
            ignores_version: false,
            touches: true,
            lists_reads: false,
            lists_calls: None,
            shards: None,
            deadline_ms: self.deadline_ms,
            level_chosen: self.ladder.is_some(),
            acks: self.acks,
            client: self.client.clone(),
            is_ordered_by_slot: false,
        }
    }

    /// Rejects options that apply only to writes.
    pub(super) fn for_read(&self) -> Result<(), Problem> {
        self.without_expiry()?;
        match self.client {
            None => Ok(()),
            Some(_) => Err(Problem::bad_request(
                "unknown_parameter",
                "Idempotency-Key applies only to PUT and DELETE",
            )),
        }
    }

    /// Rejects options that apply only to `/kvs`.
    pub(super) fn for_commands(&self) -> Result<(), Problem> {
        if self.preconditions != Preconditions::read(None, None)? {
            return Err(Problem::bad_request(
                "unknown_parameter",
                "If-Match and If-None-Match apply only to /kvs",
            ));
        }
        self.without_expiry()
    }

    /// Rejects options that apply only to PUT.
    pub(super) fn without_expiry(&self) -> Result<(), Problem> {
        match self.expiry {
            SetExpiry::Never => Ok(()),
            _ => Err(Problem::bad_request("unknown_parameter", "ttl applies only to PUT")),
        }
    }
}

fn ladder(text: &str) -> Result<Ladder, Problem> {
    Ladder::parse(text.as_bytes()).map_err(|bad| Problem::bad_request("level", bad.0))
}

fn nodes(text: &str) -> Result<u8, Problem> {
    acks(text.as_bytes()).map_err(|_| {
        Problem::bad_request(
            "bad_acks",
            format!("invalid Acks: use the number of nodes that must store a tentative write before the response, from 1 to {MAX_REPLICAS}"),
        )
    })
}

/// Parses `client:number` or a quoted string. A string identifies a single write, and is treated as
/// request 1 of a client with that name.
fn idempotency_key(text: String) -> Result<ClientRequestId, Problem> {
    let text = Bytes::from(text);
    if is_quoted(&text) && text.len() <= MAX_CLIENT_NAME_BYTES {
        return Ok(ClientRequestId::new(text, 1));
    }
    parse_request_id(&text).map_err(|_| {
        Problem::bad_request(
            "bad_idempotency_key",
            format!(
                "invalid Idempotency-Key: use a unique quoted string of at most {} characters, such as \"8e03978e-40d5-43e8\", or client:number, with a client name of at most {MAX_CLIENT_NAME_BYTES} bytes and numbers that increase from 1",
                MAX_CLIENT_NAME_BYTES - 2
            ),
        )
    })
}

/// Whether it is a structured field string (RFC 9651): printable ASCII in quotes, with quotes and
/// backslashes escaped by a backslash.
fn is_quoted(text: &[u8]) -> bool {
    let Some(mut rest) = text.strip_prefix(b"\"").and_then(|text| text.strip_suffix(b"\"")) else {
        return false;
    };
    while let Some((first, behind)) = rest.split_first() {
        rest = match (first, behind) {
            (b'\\', [b'"' | b'\\', behind @ ..]) => behind,
            (b' '..=b'~', _) if !matches!(first, b'"' | b'\\') => behind,
            _ => return false,
        };
    }
    true
}

/// Parses a duration such as `500ms`, `10s`, `5m` or `2h` to milliseconds. `bare_ms`, if given, is
/// the unit of a bare number.
fn span(what: &str, text: &str, bare_ms: Option<u64>, longest_ms: u64) -> Result<u64, Problem> {
    let spans = DurationFormat { bare_ms, units: &["ms", "s", "m", "h"], blanks: false, max_ms: longest_ms };
    spans.read(text).ok_or_else(|| {
        let longest = Duration::from_millis(longest_ms).as_secs();
        Problem::bad_request(
            "bad_span",
            format!(
                "invalid {what}: use a duration such as 500ms or 10s, greater than 0 and at most {longest}s"
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;
    use proto::hlc::Timestamp;
    use proto::ops::{Condition, KeyWrite, Write};

    fn read(headers: &[(&'static str, &'static str)], uri: &'static str) -> Result<Options, &'static str> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_static(value));
        }
        Options::read(&map, &Uri::from_static(uri)).map_err(|problem| problem.code)
    }

    #[test]
    fn conditions_come_from_headers_or_query_but_not_both_ways() {
        let of = |headers: &[_], uri| read(headers, uri).map(|options| options.preconditions.for_put());
        let any = |versions: &[u64]| Condition::AnyVersion(versions.iter().map(|v| Timestamp(*v)).collect());
        assert_eq!(of(&[], "/kvs/k"), Ok(Condition::Always));
        assert_eq!(of(&[("if-match", "*")], "/kvs/k"), Ok(Condition::Present));
        assert_eq!(of(&[("if-match", "\"7\""), ("if-match", "\"8\"")], "/k"), Ok(any(&[7, 8])));
        assert_eq!(of(&[], "/k?if_match=7"), Ok(any(&[7])));
        assert_eq!(of(&[("if-none-match", "*")], "/k"), Ok(Condition::Absent));
        assert_eq!(of(&[("if-match", "\"7\"")], "/k?if_match=8"), Err("contradiction"));
        let mut strange = HeaderMap::new();
        strange.insert("if-match", HeaderValue::from_bytes(b"\"\xFF\"").expect("a value"));
        let read = Options::read(&strange, &Uri::from_static("/k")).expect("a tag like any other");
        assert_eq!(read.preconditions.for_put(), any(&[]));
    }

    #[test]
    fn weak_levels_and_acks_are_read() {
        let parsed = read(&[("consistency", "linearizable;50ms, causal")], "/k?acks=2").expect("good");
        let request = parsed.request(Command::DbSize, Ladder::default());
        assert_eq!(
            (request.ladder.to_string().as_str(), request.acks),
            ("linearizable;50ms, causal", Some(2))
        );
        for bad in ["0", "8", "two"] {
            assert_eq!(read(&[("acks", bad)], "/k"), Err("bad_acks"), "{bad}");
        }
    }

    #[test]
    fn durations_have_units_and_bounds() {
        assert_eq!(read(&[], "/k?ttl=10").map(|o| o.expiry), Ok(SetExpiry::AfterMs(10_000)));
        assert_eq!(read(&[], "/k?ttl=500ms").map(|o| o.expiry), Ok(SetExpiry::AfterMs(500)));
        assert_eq!(read(&[("deadline", "200ms")], "/k").map(|o| o.deadline_ms), Ok(Some(200)));
        assert_eq!(read(&[("deadline", "200ms")], "/k?deadline=200ms").map(|o| o.deadline_ms), Ok(Some(200)));
        assert_eq!(read(&[("deadline", "200ms")], "/k?deadline=1s"), Err("contradiction"));
        for bad in [
            "/k?ttl=0",
            "/k?ttl=-1",
            "/k?ttl=x",
            "/k?ttl=99999999999999999999",
            "/k?deadline=5",
            "/k?deadline=2h",
        ] {
            assert_eq!(read(&[], bad), Err("bad_span"), "{bad}");
        }
    }

    #[test]
    fn nothing_is_silently_ignored() {
        assert_eq!(read(&[], "/k?tll=10"), Err("unknown_parameter"));
        assert_eq!(read(&[("consistency", "causal, linearizable")], "/k"), Err("level"));
        assert_eq!(read(&[("consistency", "strong")], "/k"), Err("level"));
        assert_eq!(read(&[("idempotency-key", "a")], "/k"), Err("bad_idempotency_key"));
    }

    #[test]
    fn headers_and_query_parameters_are_equivalent() {
        let of = |options: Options| options.request(Command::DbSize, Ladder::default());
        let given = of(read(&[("consistency", "linearizable;50ms, sequential"), ("session", "abc")], "/k")
            .expect("good"));
        let parsed =
            of(read(&[], "/k?consistency=linearizable;50ms,%20sequential&session=abc").expect("good"));
        assert_eq!(given, parsed);
        // As forms and most libraries write it.
        let plus = read(&[], "/k?consistency=linearizable%3B50ms%2C+sequential&session=abc").expect("good");
        assert_eq!(given, of(plus));
        assert_eq!(given.ladder.to_string(), "linearizable;50ms, sequential");
        assert_eq!(given.session, InSession::Token("abc".into()));
        assert!(given.level_chosen && given.wants_token);
        assert!(!of(read(&[], "/k").expect("good")).level_chosen);
        let stale = |headers: &[_], uri| read(headers, uri).map(|options| options.max_staleness_ms);
        assert_eq!(stale(&[("max-staleness", "2s")], "/k"), Ok(Some(2_000)));
        assert_eq!(stale(&[("max-staleness", "2s")], "/k?max_staleness=500ms"), Err("contradiction"));
        assert_eq!(stale(&[], "/k?max_staleness=0ms"), Err("bad_span"));
        let number =
            read(&[], "/k?idempotency_key=me:7").map(|options| options.client.map(|client| client.number));
        assert_eq!(number, Ok(Some(7)));
        assert!(read(&[("idempotency-key", "me:7")], "/k").expect("good").for_read().is_err());
    }

    #[test]
    fn a_quoted_idempotency_key_identifies_one_write() {
        let of = |text: &'static str| {
            read(&[("idempotency-key", text)], "/k").map(|options| options.client.expect("it was given"))
        };
        let uuid = "\"8e03978e-40d5-43e8-bc93-6894a57f9324\"";
        assert_eq!(of(uuid), Ok(ClientRequestId::new(uuid, 1)));
        assert_eq!(of("\"a:7\"").map(|number| number.number), Ok(1));
        assert_eq!(of("a+b:7"), Ok(ClientRequestId::new("a+b", 7)));
        assert!(of(r#""\"\\""#).is_ok());
        let long: &'static str = format!("\"{}\"", "x".repeat(MAX_CLIENT_NAME_BYTES - 1)).leak();
        for bad in
            ["8e03978e-40d5-43e8-bc93-6894a57f9324", "\"a", "\"a\"b\"", r#""\a""#, r#""\""#, "\"", long]
        {
            assert_eq!(of(bad), Err("bad_idempotency_key"), "{bad}");
        }
    }

    #[test]
    fn a_node_may_have_a_ladder_for_requests_that_name_no_level() {
        let node_default = Ladder::parse(b"causal, eventual").expect("a ladder");
        let key = Bytes::from("k");
        let delete = |condition| Command::Write {
            slot: proto::values::slots::slot_of(&key),
            write: Write::Key(KeyWrite::Delete { key: key.clone(), condition }),
        };
        let parsed = |options: Options, condition| options.request(delete(condition), node_default).ladder;
        let plain = || read(&[], "/k").expect("good");
        assert_eq!(parsed(plain(), Condition::Always), node_default);
        // A write with a condition has no level below sequential.
        assert_eq!(parsed(plain(), Condition::Absent), Ladder::default());
        let chosen = read(&[("consistency", "eventual")], "/k").expect("good");
        assert_eq!(parsed(chosen, Condition::Absent).to_string(), "eventual");
    }
}
