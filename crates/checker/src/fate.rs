//! `fate` lines: the outcomes of tentative writes, recorded from the log instead of from a client.
//!
//! A write at a weak level is acknowledged before the log resolves it, so its client cannot see
//! whether it took effect, or at which version. The recorder reads that from the log or the
//! conflict log, and adds one line per observation. Two equal lines for one write are normal; two
//! that differ are a violation. A line identifies its write by its *dot*: the origin and a sequence
//! number.
//!
//! Invariants: a `decided` fate has a version. Writing and parsing a fate is lossless.
//!
//! Not here: the consequences of a fate (`committed`, `tentative`).

use proto::values::printable::escape;
use std::fmt;

use serde_json::{Map, Value};

use crate::fields::{Fields, pairs_to_json};

/// Identifies a tentative write by its origin and sequence number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dot {
    /// The origin (node, core and incarnation) as the recorder spells it.
    pub origin: String,
    /// The write's sequence number. In a reply it also covers the origin's earlier writes.
    pub number: u64,
}

impl From<(String, u64)> for Dot {
    fn from(pair: (String, u64)) -> Dot {
        let (origin, number) = pair;
        Dot { origin, number }
    }
}

impl From<Dot> for (String, u64) {
    fn from(dot: Dot) -> (String, u64) {
        (dot.origin, dot.number)
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, {})", escape(&self.origin), self.number)
    }
}

/// How a tentative write ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// The log committed it, at its `decided_version`.
    Committed,
    /// The log superseded it, so it was never applied.
    Superseded,
    /// Every disk that held it is gone.
    Lost,
}

impl Ending {
    const ALL: [Ending; 3] = [Ending::Committed, Ending::Superseded, Ending::Lost];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Ending::Committed => "decided",
            Ending::Superseded => "superseded",
            Ending::Lost => "lost",
        }
    }
}

/// One observation of the outcome of a tentative write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fate {
    /// The write.
    pub dot: Dot,
    /// How it ended.
    pub ending: Ending,
    /// The timestamp of its log entry.
    pub decided_version: Option<u64>,
    /// If it was superseded, the version of the write that won. `None` for another reason (the gc
    /// floor, a closed origin).
    pub by: Option<u64>,
    /// The write follows all commits of its shard up to this one. `None`: the `as_of` of the reply
    /// counts.
    pub seen: Option<u64>,
    /// What `seen` would have been if the log had resolved the write before `prompt_until`.
    pub prompt_seen: Option<u64>,
    /// A reply with an earlier `as_of` may show the write over the commits up to `prompt_seen`.
    pub prompt_until: Option<u64>,
    /// The write's own time, or that of a newer write whose retry it follows. Of tentative
    /// assignments the newest by this time wins.
    pub time: Option<u64>,
    /// When the first replica had applied it, in ns of the history's clock. From then on a reply
    /// that shows the write may leave its dot out. `None`: no reply may.
    pub known_ns: Option<u64>,
    /// The replica that reported it.
    pub node: Option<String>,
}

impl Fate {
    /// A fate without the optional fields.
    pub fn new(dot: Dot, ending: Ending, decided_version: Option<u64>) -> Fate {
        Fate {
            dot,
            ending,
            decided_version,
            by: None,
            seen: None,
            prompt_seen: None,
            prompt_until: None,
            time: None,
            known_ns: None,
            node: None,
        }
    }

    pub(crate) fn from_fields(fields: Map<String, Value>) -> Result<Fate, String> {
        let mut fields = Fields(fields);
        let ending = fields.one_of("fate", &Ending::ALL, Ending::as_str)?;
        let mut dots = fields.pairs("dots")?;
        let (Some(dot), true) = (dots.pop(), dots.is_empty()) else {
            return Err(
                "a fate needs `dots` with exactly one dot that identifies the write, such as [[\"n1\",7]]"
                    .into(),
            );
        };
        let fate = Fate {
            dot: dot.into(),
            ending,
            decided_version: fields.unsigned("decided_version")?,
            by: fields.unsigned("by")?,
            seen: fields.unsigned("seen")?,
            prompt_seen: fields.unsigned("prompt_seen")?,
            prompt_until: fields.unsigned("prompt_until")?,
            time: fields.unsigned("time")?,
            known_ns: fields.unsigned("known")?,
            node: fields.name("node")?,
        };
        fields.own()?;
        fate.validate()?;
        Ok(fate)
    }

    /// Checks that the fate has the fields that its ending requires.
    ///
    /// # Errors
    /// A required field is missing.
    pub fn validate(&self) -> Result<(), String> {
        if self.ending == Ending::Committed && self.decided_version.is_none() {
            return Err("fate `decided` needs `decided_version`, the timestamp of its log entry".into());
        }
        Ok(())
    }

    /// The fate as one line of a history file, without the line's end.
    pub fn to_line(&self) -> String {
        let mut fields = Map::new();
        fields.insert("fate".to_owned(), Value::from(self.ending.as_str()));
        fields.insert("dots".to_owned(), pairs_to_json([self.dot.clone().into()]));
        let numbers = [
            ("decided_version", self.decided_version),
            ("by", self.by),
            ("seen", self.seen),
            ("prompt_seen", self.prompt_seen),
            ("prompt_until", self.prompt_until),
            ("time", self.time),
            ("known", self.known_ns),
        ];
        for (name, number) in numbers {
            if let Some(number) = number {
                fields.insert(name.to_owned(), Value::from(number));
            }
        }
        if let Some(node) = &self.node {
            fields.insert("node".to_owned(), Value::from(node.as_str()));
        }
        Value::Object(fields).to_string()
    }
}

#[cfg(test)]
mod tests {
    use crate::history::parse_history;

    #[test]
    fn a_fate_round_trips() {
        for line in [
            r#"{"fate":"decided","dots":[["n1.0.2",7]],"decided_version":90,"seen":40,"time":50,"known":70,"node":"n3"}"#,
            r#"{"fate":"superseded","dots":[["n1.0.2",8]],"decided_version":91,"by":77,"prompt_seen":80,"prompt_until":85}"#,
            r#"{"fate":"lost","dots":[[4,8]]}"#,
        ] {
            let history = parse_history(line).unwrap();
            let [(1, fate)] = &history.fates[..] else { panic!("{history:?}") };
            assert_eq!(parse_history(&fate.to_line()).unwrap(), history);
        }
    }
}
