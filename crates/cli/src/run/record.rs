//! The outcome of one line, formatted as text or as a JSON object.

use super::line::Request;
use console::terminal::time;
use proto::hlc::Timestamp;
use quartet_client::{Achieved, ErrorKind, Level, State};
use serde::Serialize;
use std::time::Duration;

/// One line of one client, and its outcome.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    /// The file as it was named.
    pub(crate) client: String,
    /// The client's own name: the file's, with a number if the file was named several times.
    pub(crate) name: String,
    /// The number of the line, from 1.
    pub(crate) line: usize,
    /// The request. A malformed line has none.
    pub(crate) sent_request: Option<SentRequest>,
    pub(crate) end: Outcome,
}

/// A request that was sent.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SentRequest {
    pub(crate) id: String,
    pub(crate) request: Request,
    /// The time of sending, since the run began.
    pub(crate) sent: Duration,
    /// The time of sending by this machine's clock, since the Unix epoch.
    pub(crate) sent_at_ms: u64,
    pub(crate) took: Duration,
}

/// The outcome of a line. `node` is the last node that the client contacted, which may have
/// forwarded the request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    /// The node replied. `value` is the value that was read or set, and `None` if a get found no
    /// key. `existed` is set for a delete.
    Replied {
        node: u64,
        value: Option<String>,
        existed: Option<bool>,
        achieved: Achieved,
        dots: Vec<String>,
        was_resent: bool,
    },
    /// The request failed, with a message.
    Failed { node: u64, kind: ErrorKind, error: String },
    /// The line is invalid, and nothing was sent.
    Malformed(String),
}

/// The object of `--json`. `docs/reference/cli.md` documents its fields.
#[derive(Serialize)]
struct Object<'a> {
    client: &'a str,
    line: usize,
    id: Option<&'a str>,
    node: Option<u64>,
    level: Option<&'static str>,
    op: Option<&'static str>,
    key: Option<&'a str>,
    value: Option<&'a str>,
    ok: bool,
    error: Option<String>,
    /// Versions are strings, because many JSON parsers would lose digits.
    version: Option<String>,
    as_of: Option<String>,
    ms: Option<f64>,
    name: &'a str,
    state: Option<&'static str>,
    /// The name of a tentative write.
    dot: Option<&'a str>,
}

impl Record {
    /// The level of the request.
    pub(crate) fn level(&self) -> Option<Level> {
        self.sent_request.as_ref().map(|sent_request| sent_request.request.level)
    }

    pub(crate) fn is_ok(&self) -> bool {
        matches!(self.end, Outcome::Replied { .. })
    }

    /// The location of the line, as `name:line`.
    fn location(&self) -> String {
        format!("{}:{}", self.name, self.line)
    }

    pub(crate) fn json(&self) -> String {
        let request = self.sent_request.as_ref().map(|sent_request| &sent_request.request);
        let achieved = match &self.end {
            Outcome::Replied { achieved, .. } => Some(achieved),
            Outcome::Failed { .. } | Outcome::Malformed(_) => None,
        };
        let (node, value, error) = match &self.end {
            Outcome::Replied { node, value, .. } => (Some(*node), value.as_deref(), None),
            Outcome::Failed { node, error, .. } => {
                (Some(*node), request.and_then(Request::value), Some(error.clone()))
            }
            Outcome::Malformed(error) => (None, None, Some(format!("{}: {error}", self.location()))),
        };
        let object = Object {
            client: &self.client,
            line: self.line,
            id: self.sent_request.as_ref().map(|sent_request| &*sent_request.id),
            node,
            level: self.level().map(Level::name),
            op: request.map(Request::op),
            key: request.map(|request| &*request.key),
            value,
            ok: self.is_ok(),
            error,
            version: achieved.map(|achieved| achieved.version.to_string()),
            as_of: achieved.map(|achieved| achieved.as_of.to_string()),
            ms: self.sent_request.as_ref().map(|sent_request| ms(sent_request.took)),
            name: &self.name,
            state: achieved.map(|achieved| achieved.state.name()),
            dot: achieved.and_then(|achieved| achieved.dot.as_deref()),
        };
        serde_json::to_string(&object).expect("strings and numbers are valid JSON")
    }

    /// Location, level, request, result, write time of the value, request ID.
    pub(crate) fn result_line(&self) -> String {
        let Some(sent_request) = &self.sent_request else {
            return format!("{}  {}", self.location(), self.result());
        };
        let request = match sent_request.request.value() {
            Some(value) => format!("set {} ::: {value}", sent_request.request.key),
            None => format!("{} {}", sent_request.request.op(), sent_request.request.key),
        };
        let written = self.written().unwrap_or_else(|| "-".to_owned());
        [
            &*self.location(),
            sent_request.request.level.name(),
            &request,
            &self.result(),
            &written,
            &sent_request.id,
        ]
        .join("  ")
    }

    /// The write time of the value that was set or read, if known. The version of a tentative reply
    /// is that of the underlying committed value.
    fn written(&self) -> Option<String> {
        let (Outcome::Replied { achieved, .. }, Some(sent_request)) = (&self.end, &self.sent_request) else {
            return None;
        };
        match achieved.state {
            State::Committed if achieved.version > Timestamp::ZERO => Some(time::utc(achieved.version)),
            _ if achieved.dot.is_some() => Some(time::utc_ms(sent_request.sent_at_ms)),
            _ => None,
        }
    }

    /// Send time, request ID, location, node, request, latency.
    pub(crate) fn log_line(&self) -> Option<String> {
        let sent_request = self.sent_request.as_ref()?;
        let node = match &self.end {
            Outcome::Replied { node, .. } | Outcome::Failed { node, .. } => *node,
            Outcome::Malformed(_) => return None,
        };
        Some(format!(
            "+{:.3} ms  {}  {}  node {node}  {} {} {}  {:.3} ms  {}",
            ms(sent_request.sent),
            sent_request.id,
            self.location(),
            sent_request.request.level,
            sent_request.request.op(),
            sent_request.request.key,
            ms(sent_request.took),
            if self.is_ok() { "ok" } else { "failed" },
        ))
    }

    fn result(&self) -> String {
        let (answer, achieved) = match &self.end {
            Outcome::Replied { existed: Some(true), achieved, .. } => ("deleted".to_owned(), achieved),
            Outcome::Replied { value: Some(_), achieved, .. } if self.is_set() => ("ok".to_owned(), achieved),
            Outcome::Replied { value: Some(value), achieved, .. } => (format!("{value:?}"), achieved),
            Outcome::Replied { value: None, achieved, .. } => ("absent".to_owned(), achieved),
            Outcome::Failed { error, .. } => return format!("failed: {error}"),
            Outcome::Malformed(error) => return format!("malformed: {error}"),
        };
        match &achieved.dot {
            Some(dot) => format!("{answer}, tentative as {dot}"),
            None if achieved.state == State::Tentative => format!("{answer}, tentative"),
            None => answer,
        }
    }

    fn is_set(&self) -> bool {
        self.sent_request.as_ref().is_some_and(|sent_request| sent_request.request.value().is_some())
    }
}

/// Milliseconds, to the microsecond.
pub(crate) fn ms(span: Duration) -> f64 {
    span.as_micros() as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::line::Action;

    fn replied(action: Action, value: Option<&str>, achieved: Achieved) -> Record {
        let request = Request { level: Level::Causal, key: "k".to_owned(), action };
        let sent_request = SentRequest {
            id: "me-0:7".to_owned(),
            request,
            sent: Duration::from_micros(1_500),
            sent_at_ms: 1_795_893_918_007,
            took: Duration::from_micros(250),
        };
        let value = value.map(str::to_owned);
        let dots = Vec::new();
        let end = Outcome::Replied { node: 2, value, existed: None, achieved, dots, was_resent: false };
        Record {
            client: "a.txt".to_owned(),
            name: "a.txt#2".to_owned(),
            line: 3,
            sent_request: Some(sent_request),
            end,
        }
    }

    fn read(value: Option<&str>) -> Record {
        let version = Timestamp::from_wall_ms(1_000);
        replied(Action::Get, value, Achieved { version, as_of: Timestamp(9), ..Achieved::default() })
    }

    fn malformed() -> Record {
        Record { sent_request: None, end: Outcome::Malformed("no".to_owned()), ..read(None) }
    }

    #[test]
    fn json_has_exactly_the_documented_fields_in_order() {
        assert_eq!(
            read(Some("v")).json(),
            r#"{"client":"a.txt","line":3,"id":"me-0:7","node":2,"level":"causal","op":"get","key":"k","value":"v","ok":true,"error":null,"version":"65536000","as_of":"9","ms":0.25,"name":"a.txt#2","state":"committed","dot":null}"#
        );
        assert_eq!(
            malformed().json(),
            r#"{"client":"a.txt","line":3,"id":null,"node":null,"level":null,"op":null,"key":null,"value":null,"ok":false,"error":"a.txt#2:3: no","version":null,"as_of":null,"ms":null,"name":"a.txt#2","state":null,"dot":null}"#
        );
    }

    #[test]
    fn text_shows_client_level_request_result_time_and_id() {
        assert_eq!(
            read(Some("v")).result_line(),
            "a.txt#2:3  causal  get k  \"v\"  1970-01-01 00:00:01.000 UTC  me-0:7"
        );
        assert!(read(None).result_line().contains("  absent  "));
        assert_eq!(
            read(None).log_line().unwrap(),
            "+1.500 ms  me-0:7  a.txt#2:3  node 2  causal get k  0.250 ms  ok"
        );
        assert_eq!((&*malformed().result_line(), malformed().log_line()), ("a.txt#2:3  malformed: no", None));
    }

    #[test]
    fn a_tentative_write_shows_its_dot_and_send_time() {
        let achieved = Achieved {
            version: Timestamp::from_wall_ms(1_000),
            state: State::Tentative,
            dot: Some("n2.0.1:5".to_owned()),
            ..Achieved::default()
        };
        assert_eq!(
            replied(Action::Set("v".to_owned()), Some("v"), achieved.clone()).result_line(),
            "a.txt#2:3  causal  set k ::: v  ok, tentative as n2.0.1:5  2026-11-28 19:25:18.007 UTC  me-0:7"
        );
        let read = replied(Action::Get, Some("v"), Achieved { dot: None, ..achieved });
        assert!(read.result_line().ends_with("  \"v\", tentative  -  me-0:7"), "{}", read.result_line());
    }
}
