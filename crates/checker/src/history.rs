//! The record of one operation, and its line in a history file.
//!
//! `docs/reference/history-format.md` documents the format with examples. Only this module and
//! `fate` read and write it. Fields that begin with `x-` are preserved; any other unknown field is
//! an error.
//!
//! Invariants: a parsed record has every field that its operation and status require
//! (`Record::validate`), so checkers never see an incomplete record. Writing and parsing a record
//! is lossless.
//!
//! Not here: the meaning of operations (`register`), and reading files.

use proto::values::printable::escape;
use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Map, Value};

use crate::fate::{Dot, Fate};
use crate::fields::{Fields, pairs_to_json};
use crate::level::Level;

/// The operation that a client asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OpName {
    /// Read the value; `value` is the reply.
    Get,
    /// Write `value`, whatever the key holds.
    Set,
    /// Delete the key; `swapped` is whether it was there.
    Del,
    /// Write `value` if the key holds `expect` (null: if it is absent); `swapped` is whether it
    /// did.
    Cas,
    /// Add the integer `value`; `result` is the new number.
    Incr,
    /// Append `value`; `result` is the new length in bytes.
    Append,
}

impl OpName {
    const ALL: [OpName; 6] =
        [OpName::Get, OpName::Set, OpName::Del, OpName::Cas, OpName::Incr, OpName::Append];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            OpName::Get => "get",
            OpName::Set => "set",
            OpName::Del => "del",
            OpName::Cas => "cas",
            OpName::Incr => "incr",
            OpName::Append => "append",
        }
    }
}

/// How an operation ended for its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// The client received a reply. A CAS whose comparison failed is `ok` with `swapped` false,
    /// because that reply is an observation of the key.
    Ok,
    /// It certainly has no effect, at any time.
    Fail,
    /// There was no reply. It may have taken effect once, at any time after it was sent, or never.
    Unknown,
}

impl Status {
    const ALL: [Status; 3] = [Status::Ok, Status::Fail, Status::Unknown];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Status::Ok => "ok",
            Status::Fail => "fail",
            Status::Unknown => "unknown",
        }
    }
}

/// Whether a reply shows committed state only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Commitment {
    /// The reply shows committed state only.
    Committed,
    /// The reply is for a tentative write, or shows one.
    Tentative,
}

impl Commitment {
    const ALL: [Commitment; 2] = [Commitment::Committed, Commitment::Tentative];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Commitment::Committed => "committed",
            Commitment::Tentative => "tentative",
        }
    }
}

/// One operation of one client. All times are nanoseconds of one clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The client. After an operation ends as `unknown`, the client continues under a new name.
    pub client: String,
    /// The operation.
    pub op: OpName,
    /// The key.
    pub key: String,
    /// The value, as [`OpName`] has it. `None`: null, which is absent.
    pub value: Option<String>,
    /// For a CAS, the expected value. `None`: the key had to be absent.
    pub expect: Option<String>,
    /// For a CAS or a deletion, whether it changed the key.
    pub swapped: Option<bool>,
    /// For an incr, the new number; for an append, the new length in bytes. `None` if the client
    /// did not receive or record it.
    pub result: Option<i64>,
    /// When the client sent it.
    pub invoke_ns: u64,
    /// When the client had the reply. `None` if the outcome is unknown.
    pub return_ns: Option<u64>,
    /// How it ended.
    pub status: Status,
    /// The commit timestamp of the value that was written or seen. An absent key has that of its
    /// slot's newest deletion, or 0.
    pub version: Option<u64>,
    /// The timestamp at which the reply is valid. For a sequential read, its position in the total
    /// order; for a sequential write whose condition failed, the commit timestamp. At weak levels,
    /// the timestamp of the last entry that the replica had applied. Not checked at `linearizable`.
    pub as_of: Option<u64>,
    /// The consistency level that was met, or the weakest that was asked for. `None`:
    /// `linearizable`.
    pub level: Option<String>,
    /// The session whose program order the operation belongs to. `None`: it has no order.
    pub session: Option<String>,
    /// Session tokens imported before this operation. Each covers all replies that the other
    /// session had received by that time (ns).
    pub joins: Vec<(String, u64)>,
    /// Whether the reply shows committed state only. `None`: it does, except for a write at a weak
    /// level.
    pub state: Option<Commitment>,
    /// For a tentative write, its own dot. For a tentative read, the dots returned with it.
    pub dots: Vec<Dot>,
    /// The node that served the request.
    pub node: Option<String>,
    /// Whether it was sent after the last write, once the network had healed and the cluster was
    /// quiescent.
    pub settled: bool,
    /// The recorder's own fields, unchanged. Their names begin with `x-`.
    pub extra: BTreeMap<String, Value>,
}

/// Why a history is invalid, with the line to correct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryError {
    /// The line number in the file, from 1. 0 if the mistake is not in one line.
    pub line: usize,
    /// The error and how to fix it.
    pub message: String,
}

impl fmt::Display for HistoryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(&escape(&self.message)),
            line => write!(f, "line {line}: {}", escape(&self.message)),
        }
    }
}

impl std::error::Error for HistoryError {}

/// The operations of clients and the fates of their tentative writes. Each has its line number, or
/// its place in the list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// One record for each operation.
    pub records: Vec<(usize, Record)>,
    /// The fates of tentative writes. If there is one, every tentative write must have one.
    pub fates: Vec<(usize, Fate)>,
}

/// Parses a history with one JSON object per line. Empty lines are skipped.
///
/// # Errors
/// The first line that is neither a record nor a fate.
pub fn parse_history(text: &str) -> Result<History, HistoryError> {
    let mut history = History::default();
    for (index, line) in text.lines().enumerate() {
        if line.trim().is_empty() {
            continue;
        }
        let at_line = |message| HistoryError { line: index + 1, message };
        let fields = object(line).map_err(at_line)?;
        if fields.contains_key("fate") {
            history.fates.push((index + 1, Fate::from_fields(fields).map_err(at_line)?));
        } else {
            history.records.push((index + 1, Record::from_fields(fields).map_err(at_line)?));
        }
    }
    Ok(history)
}

fn object(line: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(line).map_err(|error| {
        format!(
            "not a JSON object ({error}); expected one object per line, see docs/reference/history-format.md"
        )
    })
}

impl Record {
    /// The record of an operation that was sent and has no reply yet. Its outcome is unknown until
    /// the caller sets it.
    pub fn invoked(client: impl Into<String>, op: OpName, key: impl Into<String>, invoke_ns: u64) -> Record {
        Record {
            client: client.into(),
            op,
            key: key.into(),
            value: None,
            expect: None,
            swapped: None,
            result: None,
            invoke_ns,
            return_ns: None,
            status: Status::Unknown,
            version: None,
            as_of: None,
            level: None,
            session: None,
            joins: Vec::new(),
            state: None,
            dots: Vec::new(),
            node: None,
            settled: false,
            extra: BTreeMap::new(),
        }
    }

    /// Parses one line.
    ///
    /// # Errors
    /// A field is missing or invalid.
    pub fn from_line(line: &str) -> Result<Record, String> {
        Record::from_fields(object(line)?)
    }

    fn from_fields(fields: Map<String, Value>) -> Result<Record, String> {
        let mut fields = Fields(fields);
        let op = fields.one_of("op", &OpName::ALL, OpName::as_str)?;
        let record = Record {
            client: fields.name("client")?.ok_or(
                "field `client` is missing; expected a string or a number that identifies the client",
            )?,
            op,
            key: fields.text("key")?.ok_or("field `key` is missing; expected a string")?,
            value: fields.text("value")?,
            expect: fields.text("expect")?,
            swapped: fields.flag("swapped")?,
            result: fields.signed("result")?,
            invoke_ns: fields
                .unsigned("invoke")?
                .ok_or("field `invoke` is missing; expected the invocation time in ns")?,
            return_ns: fields.unsigned("return")?,
            status: fields.one_of("status", &Status::ALL, Status::as_str)?,
            version: fields.unsigned("version")?,
            as_of: fields.unsigned("as_of")?,
            level: fields.text("level")?,
            session: fields.name("session")?,
            joins: fields.pairs("joins")?,
            state: fields.optional_of("state", &Commitment::ALL, Commitment::as_str)?,
            dots: fields.pairs("dots")?.into_iter().map(Dot::from).collect(),
            node: fields.name("node")?,
            settled: fields.flag("settled")?.unwrap_or(false),
            extra: fields.own()?,
        };
        record.validate()?;
        Ok(record)
    }

    /// Checks that the record has the fields that its operation and status require.
    ///
    /// # Errors
    /// A required field is missing or invalid.
    pub fn validate(&self) -> Result<(), String> {
        let name = self.op.as_str();
        if matches!(self.op, OpName::Set | OpName::Cas | OpName::Append) && self.value.is_none() {
            return Err(format!("`{name}` needs `value`, the string that it writes"));
        }
        if self.op == OpName::Incr && self.delta().is_none() {
            return Err("`incr` needs `value`, the integer that it adds, as a string such as \"1\"".into());
        }
        if let Some(end) = self.return_ns
            && end < self.invoke_ns
        {
            return Err(format!(
                "`return` ({end}) is before `invoke` ({}); both must be in ns on the same clock",
                self.invoke_ns
            ));
        }
        let level = self.level()?;
        if let Some((session, at_ns)) = self.joins.iter().find(|(_, at_ns)| *at_ns > self.invoke_ns) {
            return Err(format!(
                "`joins` imports the token of session {session} at {at_ns}, which is after `invoke` ({})",
                self.invoke_ns
            ));
        }
        if !self.joins.is_empty() && self.session.is_none() {
            return Err("`joins` needs `session`, the session that imported the token".into());
        }
        if self.status != Status::Ok {
            return Ok(());
        }
        if level.is_weak() && self.op == OpName::Cas {
            return Err(format!(
                "`cas` cannot be ok at level {level}: conditional writes are rejected below sequential; set `status` to fail or correct `level`"
            ));
        }
        if !level.is_weak() && self.state == Some(Commitment::Tentative) {
            return Err(format!(
                "`state` cannot be tentative at level {level}, which returns only committed state; correct `state` or `level`"
            ));
        }
        if level.is_weak() && self.op != OpName::Get && self.dots.len() > 1 {
            return Err("a tentative write cannot have several dots; list only its own in `dots`".into());
        }
        if self.return_ns.is_none() {
            return Err(
                "status is ok but `return` is missing; add the time of the reply or set `status` to unknown"
                    .into(),
            );
        }
        if matches!(self.op, OpName::Cas | OpName::Del) && self.swapped.is_none() {
            return Err(format!(
                "an ok `{name}` needs `swapped`: true if it changed the key, false if it found nothing to change"
            ));
        }
        Ok(())
    }

    /// The level of the operation.
    ///
    /// # Errors
    /// There is no such level.
    pub fn level(&self) -> Result<Level, String> {
        self.level.as_deref().map_or(Ok(Level::Linearizable), str::parse)
    }

    /// The level of a record that is valid.
    pub(crate) fn valid_level(&self) -> Level {
        self.level().unwrap_or_default()
    }

    /// Whether the operation may have changed the key. False if its reply shows that it did not.
    pub fn may_write(&self) -> bool {
        match self.op {
            OpName::Get => false,
            OpName::Set | OpName::Incr | OpName::Append => true,
            OpName::Del | OpName::Cas => {
                self.status != Status::Ok || self.swapped == Some(true) || self.valid_level().is_weak()
            }
        }
    }

    /// The number that an incr adds. `None` for another operation, or if `value` is no integer.
    pub(crate) fn delta(&self) -> Option<i64> {
        if self.op != OpName::Incr {
            return None;
        }
        self.value.as_ref()?.parse().ok()
    }

    /// The record as one line of a history file, without the line's end.
    pub fn to_line(&self) -> String {
        let mut fields = Map::new();
        let mut put = |name: &str, value: Value| fields.insert(name.to_owned(), value);
        put("client", Value::from(self.client.as_str()));
        put("op", Value::from(self.op.as_str()));
        put("key", Value::from(self.key.as_str()));
        put("value", Value::from(self.value.clone()));
        if self.op == OpName::Cas || self.expect.is_some() {
            put("expect", Value::from(self.expect.clone()));
        }
        if let Some(swapped) = self.swapped {
            put("swapped", Value::from(swapped));
        }
        if let Some(result) = self.result {
            put("result", Value::from(result));
        }
        put("invoke", Value::from(self.invoke_ns));
        put("return", Value::from(self.return_ns));
        put("status", Value::from(self.status.as_str()));
        if let Some(version) = self.version {
            put("version", Value::from(version));
        }
        if let Some(as_of) = self.as_of {
            put("as_of", Value::from(as_of));
        }
        if let Some(level) = &self.level {
            put("level", Value::from(level.as_str()));
        }
        if let Some(session) = &self.session {
            put("session", Value::from(session.as_str()));
        }
        if !self.joins.is_empty() {
            put("joins", pairs_to_json(self.joins.iter().cloned()));
        }
        if let Some(state) = self.state {
            put("state", Value::from(state.as_str()));
        }
        if !self.dots.is_empty() {
            put("dots", pairs_to_json(self.dots.iter().cloned().map(<(String, u64)>::from)));
        }
        if let Some(node) = &self.node {
            put("node", Value::from(node.as_str()));
        }
        if self.settled {
            put("settled", Value::from(true));
        }
        for (name, value) in &self.extra {
            put(name, value.clone());
        }
        Value::Object(fields).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_round_trips() {
        for line in [
            r#"{"client":"a","op":"get","key":"k","value":null,"invoke":1,"return":2,"status":"ok","version":0}"#,
            r#"{"client":7,"op":"cas","key":"k","value":"n","expect":null,"swapped":false,"invoke":1,"return":2,"status":"ok","version":18446744073709551615,"as_of":9,"level":"linearizable"}"#,
            r#"{"client":"a","op":"incr","key":"k","value":"-1","result":4,"invoke":1,"return":2,"status":"ok","version":3,"session":"tok","dots":[["1",2]],"level":"causal","state":"tentative","node":"n2","joins":[["s",1]],"settled":true,"x-why":{"a":1}}"#,
            r#"{"client":"a","op":"set","key":"k","value":"é\n","invoke":1,"status":"unknown"}"#,
            // Found by a fuzz target: a field that has no meaning for its operation is kept, too.
            r#"{"client":"a","op":"get","key":"k","expect":"v","invoke":1,"status":"unknown"}"#,
        ] {
            let record = Record::from_line(line).unwrap();
            assert_eq!(Record::from_line(&record.to_line()), Ok(record));
        }
    }

    #[test]
    fn an_unknown_field_is_an_error_unless_it_has_the_custom_prefix() {
        let line =
            r#"{"client":"a","op":"get","key":"k","invoke":1,"return":2,"status":"ok","x-front":"redis"}"#;
        let record = Record::from_line(line).unwrap();
        assert_eq!(record.extra.keys().collect::<Vec<_>>(), ["x-front"]);
        assert!(record.to_line().contains(r#""x-front":"redis""#));
        let error = Record::from_line(&line.replace("x-front", "sesion")).unwrap_err();
        assert!(error.contains("unknown field `sesion`"), "{error}");
    }

    #[test]
    fn an_error_gives_the_line_and_the_fix() {
        let good = r#"{"client":"a","op":"get","key":"k","invoke":1,"return":2,"status":"ok"}"#;
        let cases = [
            ("nonsense", "expected one object per line"),
            (
                r#"{"client":"a","op":"put","key":"k","invoke":1,"status":"ok"}"#,
                "expected one of get, set, del, cas",
            ),
            (
                r#"{"client":"a","op":"set","key":"k","value":5,"invoke":1,"status":"ok"}"#,
                "expected a quoted string",
            ),
            (r#"{"client":"a","op":"set","key":"k","invoke":1,"return":2,"status":"ok"}"#, "needs `value`"),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"return":2,"status":"ok"}"#,
                "is before `invoke`",
            ),
            (r#"{"client":"a","op":"get","key":"k","invoke":3,"status":"ok"}"#, "`return` is missing"),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":-3,"return":1,"status":"ok"}"#,
                "from 0 to 2^64-1",
            ),
            (r#"{"client":"a","op":"del","key":"k","invoke":3,"return":4,"status":"ok"}"#, "needs `swapped`"),
            (
                r#"{"client":"a","op":"incr","key":"k","value":"x","invoke":3,"status":"unknown"}"#,
                "the integer",
            ),
            (r#"{"op":"get","key":"k","invoke":3,"return":4,"status":"ok"}"#, "`client` is missing"),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"status":"fail","level":"strong"}"#,
                "unknown level",
            ),
            (
                r#"{"client":"a","op":"cas","key":"k","value":"1","invoke":3,"return":4,"status":"ok","swapped":true,"level":"causal"}"#,
                "rejected below sequential",
            ),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"return":4,"status":"ok","state":"tentative"}"#,
                "returns only committed state",
            ),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"return":4,"status":"ok","dots":["n1",2]}"#,
                "pairs of a name and an integer",
            ),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"return":4,"status":"ok","session":1,"joins":[["s",9]]}"#,
                "which is after `invoke`",
            ),
            (
                r#"{"client":"a","op":"get","key":"k","invoke":3,"return":4,"status":"ok","joins":[["s",1]]}"#,
                "`joins` needs `session`",
            ),
            (r#"{"fate":"gone","dots":[["n1",2]]}"#, "expected one of decided, superseded, lost"),
            (r#"{"fate":"decided","dots":[["n1",2]]}"#, "needs `decided_version`"),
            (r#"{"fate":"lost"}"#, "needs `dots`"),
            (r#"{"fate":"lost","dots":[["n1",2]],"op":"set"}"#, "unknown field `op`"),
        ];
        for (bad, remedy) in cases {
            let error = parse_history(&format!("{good}\n\n{bad}\n")).unwrap_err();
            assert_eq!(error.line, 3, "{bad}");
            assert!(error.to_string().contains(remedy), "{error}");
        }
    }
}
