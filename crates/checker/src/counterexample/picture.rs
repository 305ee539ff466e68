//! The layout of a counterexample: lanes for sessions, bars for operations, and links between them.
//!
//! `text` and `svg` render the same layout. Times are relative to the first invocation, and letters
//! are assigned in invocation order. The notes are derived from the records: which reply shows
//! which write, and which operation ended before another began. The checker's explanation is the
//! first caption.
//!
//! Invariant: the operations named in the violation are always drawn, however many others are
//! omitted.

use proto::values::printable::escape;
use std::collections::BTreeMap;
use std::fmt;

use super::Counterexample;
use super::columns::Span;
use crate::committed::{CommitState, Fates, Lines};
use crate::fate::Ending;
use crate::history::{Commitment, Record, Status};
use crate::level::Level;
use crate::register::{Action, Operation};
use crate::verdict::Rule;

/// The maximum number of operations that are drawn.
const MAX_BARS: usize = 40;

/// One operation.
#[derive(Debug)]
pub(super) struct Bar {
    /// Its name in the picture.
    pub(super) letter: String,
    pub(super) lane: usize,
    /// The row within its lane. Operations that overlap have different rows.
    pub(super) row: usize,
    pub(super) from_ns: u64,
    pub(super) to_ns: Option<u64>,
    /// The operation and its reply.
    pub(super) label: String,
    /// All other facts about it.
    pub(super) detail: String,
    /// Whether the violation names it.
    pub(super) culprit: bool,
}

/// A session, or a client without one.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) name: String,
    pub(super) rows: usize,
}

/// The reason for a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The second shows what the first wrote.
    Shows,
    /// The second imported the session token of the first.
    Token,
    /// The second began after the first had ended, but is ordered before it.
    Contradicts,
}

/// A line from one bar to another.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) kind: Kind,
}

/// The whole picture.
#[derive(Debug)]
pub(super) struct Picture {
    pub(super) title: String,
    /// The violation and other remarks, printed above the picture.
    pub(super) captions: Vec<String>,
    pub(super) lanes: Vec<Lane>,
    pub(super) bars: Vec<Bar>,
    pub(super) links: Vec<Link>,
    pub(super) notes: Vec<String>,
    pub(super) start_ns: u64,
}

/// A duration, displayed with a readable unit.
pub(super) struct Time(pub(super) u64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, name) = match self.0 {
            0..1_000 => (1, "ns"),
            1_000..1_000_000 => (1_000, "µs"),
            1_000_000..1_000_000_000 => (1_000_000, "ms"),
            _ => (1_000_000_000, "s"),
        };
        let whole = self.0 / unit;
        let rest = self.0 % unit * 1_000 / unit;
        let rest = format!("{rest:03}");
        match rest.trim_end_matches('0') {
            "" => write!(f, "{whole} {name}"),
            rest => write!(f, "{whole}.{rest} {name}"),
        }
    }
}

/// Escapes control characters in a name and truncates it if it is long.
fn plain(name: &str) -> String {
    const MAX_CHARS: usize = 24;
    let shown = escape(&name.chars().take(MAX_CHARS).collect::<String>()).into_owned();
    if name.chars().nth(MAX_CHARS).is_some() { shown + "…" } else { shown }
}

fn letter(number: usize) -> String {
    let last = char::from(b'A' + (number % 26) as u8);
    match number / 26 {
        0 => last.to_string(),
        before => letter(before - 1) + &last.to_string(),
    }
}

impl Picture {
    pub(super) fn new(example: &Counterexample) -> Picture {
        let fates = Fates::new(Lines::from(&example.history));
        let blamed = |line: usize| example.violation.operations.iter().any(|named| named.line == line);
        let mut shown: Vec<&(usize, Record)> = example.history.records.iter().collect();
        shown.sort_by_key(|(line, record)| (!blamed(*line), record.invoke_ns, *line));
        let left_out = shown.len().saturating_sub(MAX_BARS);
        shown.truncate(MAX_BARS);
        shown.sort_by_key(|(line, record)| (record.invoke_ns, *line));
        let start_ns = shown.iter().map(|(_, record)| record.invoke_ns).min().unwrap_or_default();
        let one_key = shown.windows(2).all(|pair| pair[0].1.key == pair[1].1.key);

        let mut lanes: Vec<Lane> = Vec::new();
        let mut ends: Vec<Vec<Option<u64>>> = Vec::new();
        let mut bars = Vec::new();
        for (number, (line, record)) in shown.iter().enumerate() {
            let name = match &record.session {
                Some(session) => format!("session {}", plain(session)),
                None => format!("client {}", plain(&record.client)),
            };
            let lane = lanes.iter().position(|lane| lane.name == name).unwrap_or_else(|| {
                lanes.push(Lane { name, rows: 0 });
                ends.push(Vec::new());
                lanes.len() - 1
            });
            let to_ns = if record.status == Status::Unknown { None } else { record.return_ns };
            let free = |end: &Option<u64>| end.is_some_and(|end| end < record.invoke_ns);
            let row = ends[lane].iter().position(free).unwrap_or(ends[lane].len());
            if row == ends[lane].len() {
                ends[lane].push(None);
            }
            ends[lane][row] = to_ns;
            lanes[lane].rows = ends[lane].len();
            let label = label(*line, record);
            bars.push(Bar {
                letter: letter(number),
                lane,
                row,
                from_ns: record.invoke_ns,
                to_ns,
                label: if one_key { label } else { format!("{}: {label}", plain(&record.key)) },
                detail: detail(*line, record, start_ns, &fates),
                culprit: blamed(*line),
            });
        }
        let mut picture = Picture {
            title: format!(
                "{}: {} of {} operations reproduce the violation (rule: {})",
                example.level,
                example.history.records.len(),
                example.out_of,
                example.violation.rule
            ),
            captions: vec![example.violation.explanation.clone()],
            lanes,
            bars,
            links: Vec::new(),
            notes: Vec::new(),
            start_ns,
        };
        if one_key && let Some((_, record)) = shown.first() {
            picture.captions.push(format!("All operations are on key {:?}.", plain(&record.key)));
        }
        let caption = if example.complete {
            "None of these operations can be removed."
        } else {
            "Minimization reached its limit; a smaller counterexample may exist."
        };
        picture.captions.push(caption.to_owned());
        if left_out > 0 {
            picture.captions.push(format!("{left_out} more operations in the counterexample are not drawn."));
        }
        picture.relate(&shown, &fates, example);
        picture
    }

    /// The bars as `columns` needs them.
    pub(super) fn spans(&self, width: impl Fn(&Bar) -> usize) -> Vec<Span> {
        let span = |bar: &Bar| Span { from_ns: bar.from_ns, to_ns: bar.to_ns, width: width(bar) };
        self.bars.iter().map(span).collect()
    }

    fn relate(&mut self, shown: &[&(usize, Record)], fates: &Fates<'_>, example: &Counterexample) {
        let made = |index: usize| {
            let (line, record) = shown[index];
            let writes = record.may_write() && record.status != Status::Fail;
            match writes.then(|| fates.commit_state(*line, record)) {
                Some(Ok(CommitState::Committed(version))) => Some(version),
                _ => None,
            }
        };
        let mut by_version: BTreeMap<(&str, u64), usize> = BTreeMap::new();
        for (index, (_, record)) in shown.iter().enumerate() {
            by_version.extend(made(index).map(|version| ((&*record.key, version), index)));
        }
        for (index, (_, record)) in shown.iter().enumerate() {
            if record.status != Status::Ok {
                continue;
            }
            for (session, at_ns) in &record.joins {
                let given = shown.iter().enumerate().filter(|(_, (_, other))| {
                    other.session.as_ref() == Some(session)
                        && other.return_ns.is_some_and(|end_ns| end_ns <= *at_ns)
                });
                if let Some((from, _)) = given.max_by_key(|(_, (_, other))| other.return_ns) {
                    self.notes.push(format!(
                        "{} imported the token that session {} had after {}",
                        self.bars[index].letter,
                        plain(session),
                        self.bars[from].letter
                    ));
                    self.links.push(Link { from, to: index, kind: Kind::Token });
                }
            }
            if record.may_write() {
                continue;
            }
            let reader = &self.bars[index].letter;
            let named = record.dots.iter().filter_map(|dot| {
                shown.iter().position(|(_, other)| {
                    other.may_write() && other.key == record.key && other.dots.first() == Some(dot)
                })
            });
            let beneath = record.version.and_then(|version| by_version.get(&(&*record.key, version)));
            let mut shows: Vec<usize> = named.collect();
            let by_dot = shows.len();
            shows.extend(beneath);
            for (at, from) in shows.into_iter().enumerate().filter(|(_, from)| *from != index) {
                let writer = &self.bars[from].letter;
                self.notes.push(match (at < by_dot, record.version) {
                    (false, Some(version)) => {
                        format!("{reader} shows version {version}, which {writer} wrote")
                    }
                    _ => format!("{reader} has the dot of {writer}, which was still tentative"),
                });
                self.links.push(Link { from, to: index, kind: Kind::Shows });
            }
            match record.version {
                Some(0) if record.state != Some(Commitment::Tentative) => {
                    self.notes.push(format!(
                        "{reader} shows version 0, which means that the key was never written"
                    ));
                }
                Some(version) if beneath.is_none() && version > 0 => {
                    self.notes.push(format!(
                        "{reader} shows version {version}, which none of these writes created"
                    ));
                }
                _ => {}
            }
        }
        let in_time = matches!(
            example.violation.rule,
            Rule::RealTime
                | Rule::OneOrder
                | Rule::SessionOrder
                | Rule::ReadYourWrites
                | Rule::MonotonicReads
                | Rule::MonotonicWrites
                | Rule::WritesFollowReads
                | Rule::CausalOrder
        );
        for (from, one) in self.bars.iter().enumerate().filter(|(_, bar)| bar.culprit && in_time) {
            for (to, other) in self.bars.iter().enumerate().filter(|(_, bar)| bar.culprit) {
                let Some(end_ns) = one.to_ns.filter(|end_ns| *end_ns <= other.from_ns && from != to) else {
                    continue;
                };
                let versions = |index: usize| made(index).or(shown[index].1.version);
                let (Some(earlier), Some(later)) = (versions(from), versions(to)) else { continue };
                if shown[from].1.key != shown[to].1.key && example.violation.rule != Rule::SessionOrder {
                    continue;
                }
                let order = match earlier.cmp(&later) {
                    std::cmp::Ordering::Greater => {
                        format!(
                            ", but version {later} orders {} before {} (version {earlier})",
                            other.letter, one.letter
                        )
                    }
                    _ => String::new(),
                };
                self.notes.push(format!(
                    "{} ended {} before {} began{order}",
                    one.letter,
                    Time(other.from_ns - end_ns),
                    other.letter
                ));
                self.links.push(Link { from, to, kind: Kind::Contradicts });
            }
        }
    }
}

/// A short label with the operation and its result.
fn label(line: usize, record: &Record) -> String {
    let whole = Record { status: Status::Ok, ..record.clone() };
    let mut operation =
        Operation::from_record(line, if record.status == Status::Fail { &whole } else { record });
    if let Some(Action::Del { found }) = operation.as_mut().map(|operation| &mut operation.action) {
        *found |= record.valid_level().is_weak() || record.status != Status::Ok;
    }
    operation.map_or_else(|| record.op.as_str().to_owned(), |operation| operation.action.to_string())
}

/// The operation's line number and the metadata of its reply.
fn detail(line: usize, record: &Record, start_ns: u64, fates: &Fates<'_>) -> String {
    let mut words = vec![format!("line {line}"), format!("client {}", plain(&record.client))];
    let level = record.valid_level();
    if level != Level::Linearizable {
        words.push(level.to_string());
    }
    let from = Time(record.invoke_ns - start_ns);
    words.push(match (record.status, record.return_ns) {
        (Status::Unknown, _) => format!("from {from}, outcome unknown"),
        (Status::Fail, _) => format!("from {from}, failed"),
        (Status::Ok, end_ns) => {
            format!("{from} to {}", Time(end_ns.unwrap_or_default().saturating_sub(start_ns)))
        }
    });
    words.extend(record.version.map(|version| format!("version {version}")));
    words.extend(record.as_of.map(|as_of| format!("as of {as_of}")));
    words.extend(record.node.as_ref().map(|node| format!("at node {}", plain(node))));
    if record.state == Some(Commitment::Tentative) || (level.is_weak() && record.may_write()) {
        words.push("tentative".to_owned());
    }
    if !record.dots.is_empty() {
        let dots: Vec<String> = record.dots.iter().map(|dot| plain(&dot.to_string())).collect();
        words.push(format!("dots {}", dots.join(" ")));
    }
    if level.is_weak()
        && record.may_write()
        && let Some(fate) = record.dots.first().and_then(|dot| fates.of(dot))
    {
        words.push(match (fate.ending, fate.decided_version) {
            (Ending::Committed, Some(version)) => format!("later committed at version {version}"),
            (ending, _) => format!("later {}", ending.as_str()),
        });
    }
    words.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_letters_and_names_are_formatted() {
        let shown: Vec<String> =
            [0, 999, 1_000, 1_500, 2_000_010, 61_000_000_000].map(|ns| Time(ns).to_string()).into();
        assert_eq!(shown, ["0 ns", "999 ns", "1 µs", "1.5 µs", "2 ms", "61 s"]);
        assert_eq!([0, 25, 26, 27, 701, 702].map(letter), ["A", "Z", "AA", "AB", "ZZ", "AAA"]);
        assert_eq!(plain("a\nb"), "a\\nb");
    }
}
