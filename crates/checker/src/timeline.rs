//! Checks one key against timestamp order by reusing the linearizability checkers.
//!
//! Legality in the cluster's total order is linearizability with a different clock:
//! * a committed write happens at the instant of its version;
//! * a read happens right after all writes up to its `as_of`;
//! * a write of unknown outcome begins right after its session's previous operation, and never
//!   ends.
//!
//! These instants all differ, so timestamp order is the only order that respects this clock. The
//! version checker and the search checker both run on the result, and handle unknown outcomes as
//! usual.
//!
//! Timestamps use all 64 bits, so the clock counts their ranks, with two ticks each: one for the
//! write and one for the reads after it.
//!
//! A read of a version that no acknowledged write created is duplicated at that version. The value
//! existed by then, so its write had begun.
//!
//! Not here: the order within sessions (`program_order`), and the order across keys, which follows
//! from the versions.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::by_both;
use crate::register::{Action, Operation};
use crate::search::SearchLimits;
use crate::verdict::{Class, Rule, Verdict, Violation, class_of_both};

/// The position of an operation in timestamp order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// A committed write at its version.
    Committed(u64),
    /// A write that may have taken effect once, after this time, or never.
    OpenBehind(u64),
    /// A reply that is valid at its version, and perhaps not later.
    Shows(u64),
    /// A reply that is valid from its version up to this time.
    TrueFor { version: u64, as_of: u64 },
}

/// The verdict of both checkers about one key.
#[derive(Clone, Debug)]
pub(crate) struct KeyVerdict {
    pub(crate) class: Class,
    pub(crate) violation: Option<Violation>,
    /// Why neither checker could decide.
    pub(crate) undecided: Option<String>,
}

/// All timestamps of a history, for their ranks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    times: Vec<u64>,
}

impl Timeline {
    pub(crate) fn new(places: impl Iterator<Item = Position>) -> Timeline {
        let mut times = BTreeSet::from([0]);
        for place in places {
            match place {
                Position::Committed(time) | Position::OpenBehind(time) | Position::Shows(time) => {
                    times.extend([time])
                }
                Position::TrueFor { version, as_of } => times.extend([version, as_of]),
            }
        }
        Timeline { times: times.into_iter().collect() }
    }

    fn write_tick(&self, time: u64) -> u64 {
        2 * self.times.partition_point(|known| *known < time) as u64
    }

    fn read_tick(&self, time: u64) -> u64 {
        self.write_tick(time) + 1
    }

    /// Checks one key that began absent.
    pub(crate) fn check(&self, key: &[(Operation, Position)], limits: SearchLimits) -> KeyVerdict {
        let made: BTreeSet<u64> = key
            .iter()
            .filter_map(|(_, place)| match place {
                Position::Committed(version) => Some(*version),
                _ => None,
            })
            .collect();
        let mut placed = Vec::with_capacity(key.len());
        for (operation, place) in key {
            let mut put = |invoke_ns, return_ns, version| {
                placed.push(Operation { invoke_ns, return_ns, version, ..operation.clone() });
            };
            match *place {
                Position::Committed(version) | Position::Shows(version) => {
                    let tick = self.write_tick(version);
                    put(tick, Some(tick), Some(version));
                }
                Position::OpenBehind(time) => put(self.read_tick(time), None, None),
                Position::TrueFor { version, as_of } => {
                    let tick = self.read_tick(as_of);
                    put(tick, Some(tick), Some(version));
                    if !made.contains(&version) {
                        let tick = self.write_tick(version);
                        put(tick, Some(tick), Some(version));
                    }
                }
            }
        }
        let (by_version, by_search) = by_both(&placed, limits);
        let violation = by_version.violation().or(by_search.violation());
        let undecided = match (&by_version, &by_search) {
            (Verdict::Undecided(one), Verdict::Undecided(other)) => Some(format!("{one}; {other}")),
            _ => None,
        };
        KeyVerdict {
            class: class_of_both(&by_version, &by_search),
            violation: violation.map(|violation| restored(violation, key)),
            undecided,
        }
    }
}

/// The violation with the operations as they were recorded.
fn restored(violation: &Violation, key: &[(Operation, Position)]) -> Violation {
    let mut shown: BTreeMap<usize, &(Operation, Position)> = BTreeMap::new();
    for operation in &violation.operations {
        let recorded = key.iter().find(|(recorded, _)| recorded.line == operation.line);
        shown.extend(recorded.map(|recorded| (operation.line, recorded)));
    }
    let mut restored = violation.clone();
    restored.operations = shown.values().map(|(operation, _)| operation.clone()).collect();
    if violation.rule == Rule::RealTime {
        restored.rule = Rule::OneOrder;
        restored.explanation = describe(&shown.into_values().collect::<Vec<_>>());
    }
    restored
}

fn describe(pair: &[&(Operation, Position)]) -> String {
    for (one, other) in [(0, 1), (1, 0)] {
        let (Some((reader, place)), Some((writer, at))) = (pair.get(one), pair.get(other)) else { continue };
        let (
            Position::TrueFor { version, as_of },
            Position::Committed(newer) | Position::TrueFor { version: newer, .. },
        ) = (*place, *at)
        else {
            continue;
        };
        if version < newer && newer <= as_of {
            let what = if matches!(writer.action, Action::Get { .. }) { "showed" } else { "wrote" };
            return format!(
                "line {} reads as of {as_of}, but shows version {version} of the key instead of version {newer}, which line {} {what}",
                reader.line, writer.line
            );
        }
    }
    for (operation, place) in pair {
        if let Position::OpenBehind(time) = place {
            return format!(
                "only line {} could explain the observed value, but it cannot be ordered at or before {time}, which its session had already reached",
                operation.line
            );
        }
    }
    let lines: Vec<String> = pair.iter().map(|(operation, _)| operation.line.to_string()).collect();
    format!("the timestamps of lines {} contradict the versions that they show", lines.join(" and "))
}
