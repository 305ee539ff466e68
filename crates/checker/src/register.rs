//! The sequential specification of one key, shared by the version checker and the search checker.
//!
//! A key is absent or holds a string. `Action::check_reply` decides whether an operation's reply is
//! possible in a state. `Action::effect` returns the effect of an operation of unknown outcome. As
//! in Redis, numbers are 64-bit and in canonical decimal form, and an absent key counts as 0 or as
//! an empty string.
//!
//! Not here: order and time (`linearizable`, `search`), and expiry. Keys in a history have no TTL.

use proto::values::printable::escape;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::history::{OpName, Record, Status};

/// The state of a key: absent, or its text.
pub type State = Option<Arc<str>>;

/// An operation with its reply. If the outcome is unknown, the replies have no meaning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Reads the key.
    Get {
        /// The reply.
        seen: State,
    },
    /// Writes, whatever the key holds.
    Set {
        /// The new text.
        value: Arc<str>,
    },
    /// Deletes the key.
    Del {
        /// The reply: whether the key was there.
        found: bool,
    },
    /// Deletes the key at a weak level. It counts as a write even if the key is absent when the log
    /// commits it.
    Erase,
    /// Writes if the key holds the expected value.
    Cas {
        /// The expected value.
        expect: State,
        /// The new text.
        value: Arc<str>,
        /// The reply: whether it wrote.
        swapped: bool,
    },
    /// Adds to the number that the key holds.
    Incr {
        /// The number to add.
        delta: i64,
        /// The reply, if the client kept it: the new number.
        result: Option<i64>,
    },
    /// Appends to the text that the key holds.
    Append {
        /// The text to append.
        suffix: Arc<str>,
        /// The reply, if the client kept it: the new length in bytes.
        result: Option<i64>,
    },
}

/// An operation that a checker has to place. It completed, or its outcome is unknown and it may
/// have changed the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The line in the file, or the place in the list, from 1.
    pub line: usize,
    /// The client.
    pub client: String,
    /// The operation and its reply.
    pub action: Action,
    /// When it was sent, in ns.
    pub invoke_ns: u64,
    /// When it completed, in ns. `None`: the outcome is unknown, so it may take effect at any later
    /// time.
    pub return_ns: Option<u64>,
    /// The version in the reply. For a tentative write, the version at which it was committed.
    pub version: Option<u64>,
    /// The `as_of` timestamp of the reply, if it had one.
    pub as_of: Option<u64>,
}

/// The state as a number for INCR. `None` if INCR would reject it.
pub(crate) fn number(state: &State) -> Option<i64> {
    let Some(text) = state else { return Some(0) };
    let number: i64 = text.parse().ok()?;
    (number.to_string() == **text).then_some(number)
}

fn length(state: &State) -> usize {
    state.as_ref().map_or(0, |text| text.len())
}

impl Action {
    /// The state that the operation leaves if it takes effect in `state`. `None` if it has no
    /// effect there.
    pub fn effect(&self, state: &State) -> Option<State> {
        match self {
            Action::Get { .. } => None,
            Action::Set { value } => Some(Some(value.clone())),
            Action::Del { .. } => state.is_some().then_some(None),
            Action::Erase => Some(None),
            Action::Cas { expect, value, .. } => (state == expect).then(|| Some(value.clone())),
            Action::Incr { delta, .. } => Some(Some(number(state)?.checked_add(*delta)?.to_string().into())),
            Action::Append { suffix, .. } => {
                Some(Some(format!("{}{suffix}", state.as_deref().unwrap_or_default()).into()))
            }
        }
    }

    /// The state after the operation if it could give its reply in `state`, else `None`.
    pub fn check_reply(&self, state: &State) -> Option<State> {
        if !self.writes() {
            let fits = match self {
                Action::Get { seen } => seen == state,
                Action::Cas { expect, .. } => expect != state,
                _ => state.is_none(),
            };
            return fits.then(|| state.clone());
        }
        let after = self.effect(state)?;
        let fits = match self {
            Action::Incr { result: Some(result), .. } => number(&after) == Some(*result),
            Action::Append { result: Some(result), .. } => usize::try_from(*result) == Ok(length(&after)),
            _ => true,
        };
        fits.then_some(after)
    }

    /// Whether a completed operation changed the key, and so gave it a new version.
    pub fn writes(&self) -> bool {
        match self {
            Action::Get { .. } | Action::Del { found: false } | Action::Cas { swapped: false, .. } => false,
            Action::Set { .. }
            | Action::Del { found: true }
            | Action::Erase
            | Action::Cas { swapped: true, .. }
            | Action::Incr { .. }
            | Action::Append { .. } => true,
        }
    }
}

impl Operation {
    /// Makes an operation of a record. `None` for a failed operation and for a read without a
    /// reply: these can neither prove nor change anything.
    pub fn from_record(line: usize, record: &Record) -> Option<Operation> {
        let unknown = record.status == Status::Unknown;
        if record.status == Status::Fail || (unknown && record.op == OpName::Get) {
            return None;
        }
        let text = |field: &Option<String>| field.as_deref().map(Arc::from);
        let value = || text(&record.value).unwrap_or_default();
        let swapped = unknown || record.swapped == Some(true);
        let action = match record.op {
            OpName::Get => Action::Get { seen: text(&record.value) },
            OpName::Set => Action::Set { value: value() },
            OpName::Del => Action::Del { found: swapped },
            OpName::Cas => Action::Cas { expect: text(&record.expect), value: value(), swapped },
            OpName::Incr => Action::Incr { delta: record.delta()?, result: record.result },
            OpName::Append => Action::Append { suffix: value(), result: record.result },
        };
        Some(Operation {
            line,
            client: record.client.clone(),
            action,
            invoke_ns: record.invoke_ns,
            return_ns: if unknown { None } else { record.return_ns },
            version: if unknown { None } else { record.version },
            as_of: if unknown { None } else { record.as_of },
        })
    }

    /// Makes an operation of a write at a weak level, for the checkers of committed state. Its
    /// reply was tentative and proves nothing there.
    ///
    /// It may be committed long after the reply: at `version`, or if that is `None`, at any version
    /// or never.
    pub(crate) fn tentative(line: usize, record: &Record, version: Option<u64>) -> Option<Operation> {
        let as_unknown = Record { status: Status::Unknown, ..record.clone() };
        let mut operation = Operation::from_record(line, &as_unknown)?;
        match &mut operation.action {
            Action::Del { .. } => operation.action = Action::Erase,
            Action::Incr { result, .. } | Action::Append { result, .. } => *result = None,
            _ => {}
        }
        operation.version = version;
        operation.return_ns = version.map(|_| u64::MAX);
        Some(operation)
    }

    /// Whether the client had no reply.
    pub fn is_unknown(&self) -> bool {
        self.return_ns.is_none()
    }

    /// When it completed, or the end of time if it never did.
    pub(crate) fn end_ns(&self) -> u64 {
        self.return_ns.unwrap_or(u64::MAX)
    }
}

/// Groups valid records by key, in the order of the list.
pub fn operations_by_key(records: &[(usize, Record)]) -> BTreeMap<String, Vec<Operation>> {
    let mut keys: BTreeMap<String, Vec<Operation>> = BTreeMap::new();
    for (line, record) in records {
        let operations = keys.entry(record.key.clone()).or_default();
        operations.extend(Operation::from_record(*line, record));
    }
    keys
}

/// Displays a value in quotes, truncated if it is long.
pub(crate) struct DisplayValue<'a>(pub(crate) &'a State);

impl fmt::Display for DisplayValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_SHOWN_CHARS: usize = 40;
        let Some(text) = self.0 else { return f.write_str("nothing") };
        match text.char_indices().nth(MAX_SHOWN_CHARS) {
            None => write!(f, "{text:?}"),
            Some((cut, _)) => write!(f, "{:?}… ({} bytes)", &text[..cut], text.len()),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |text: &Arc<str>| DisplayValue(&Some(text.clone())).to_string();
        match self {
            Action::Get { seen } => write!(f, "get = {}", DisplayValue(seen)),
            Action::Set { value } => write!(f, "set {}", shown(value)),
            Action::Del { found: true } | Action::Erase => f.write_str("del"),
            Action::Del { found: false } => f.write_str("del = not found"),
            Action::Cas { expect, value, swapped } => {
                write!(f, "cas {} to {}", DisplayValue(expect), shown(value))?;
                f.write_str(if *swapped { "" } else { " = not swapped" })
            }
            Action::Incr { delta, result } => {
                write!(f, "incr {delta}")?;
                result.map_or(Ok(()), |result| write!(f, " = {result}"))
            }
            Action::Append { suffix, result } => {
                write!(f, "append {}", shown(suffix))?;
                result.map_or(Ok(()), |result| write!(f, " = {result} bytes"))
            }
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: client {}, {}, ", self.line, escape(&self.client), self.action)?;
        match self.return_ns {
            Some(u64::MAX) => write!(f, "from {} ns, tentative", self.invoke_ns)?,
            Some(end) => write!(f, "from {} to {end} ns", self.invoke_ns)?,
            None => write!(f, "from {} ns, outcome unknown", self.invoke_ns)?,
        }
        self.version.map_or(Ok(()), |version| write!(f, ", version {version}"))?;
        self.as_of.map_or(Ok(()), |as_of| write!(f, ", as of {as_of}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(text: &str) -> State {
        Some(text.into())
    }

    #[test]
    fn an_increment_treats_an_absent_key_as_zero_and_rejects_non_numbers() {
        let incr = Action::Incr { delta: 2, result: Some(2) };
        assert_eq!(incr.check_reply(&None), Some(state("2")));
        assert_eq!(incr.check_reply(&state("0")), Some(state("2")));
        assert_eq!(incr.check_reply(&state("1")), None);
        for not_canonical in ["", "x", "01", "+1", " 1", "9223372036854775807"] {
            assert_eq!(incr.effect(&state(not_canonical)), None, "{not_canonical:?}");
        }
    }

    #[test]
    fn a_cas_is_legal_only_if_its_result_matches_the_state() {
        let cas = |swapped| Action::Cas { expect: state("a"), value: "b".into(), swapped };
        assert_eq!(cas(true).check_reply(&state("a")), Some(state("b")));
        assert_eq!(cas(true).check_reply(&state("x")), None);
        assert_eq!(cas(false).check_reply(&state("x")), Some(state("x")));
        assert_eq!(cas(false).check_reply(&None), Some(None));
        assert_eq!(cas(false).check_reply(&state("a")), None);
    }

    #[test]
    fn a_deletion_returns_whether_the_key_existed() {
        assert_eq!(Action::Del { found: true }.check_reply(&state("a")), Some(None));
        assert_eq!(Action::Del { found: true }.check_reply(&None), None);
        assert_eq!(Action::Del { found: false }.check_reply(&None), Some(None));
        assert_eq!(Action::Del { found: false }.check_reply(&state("a")), None);
    }

    #[test]
    fn an_append_returns_the_new_length_in_bytes() {
        let append = Action::Append { suffix: "é".into(), result: Some(3) };
        assert_eq!(append.check_reply(&state("a")), Some(state("aé")));
        assert_eq!(append.check_reply(&None), None);
    }
}
