//! Determines from levels and fates which operations affect committed state.
//!
//! * A strong write (linearizable or sequential) is committed when it is acknowledged.
//! * A tentative write is committed if its fate is `decided`, at the version in the fate. If it was
//!   superseded or lost, it never takes effect.
//! * A tentative write without a fate may take effect once, at any version, or never, so it counts
//!   as an operation of unknown outcome.
//!
//! Not here: whether the fates themselves are consistent (`tentative`).

use std::collections::{BTreeMap, BTreeSet};

use crate::fate::{Dot, Ending, Fate};
use crate::history::{History, HistoryError, Record, Status};
use crate::level::Level;
use crate::register::Operation;

/// A borrowed history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lines<'a> {
    pub(crate) records: &'a [(usize, Record)],
    pub(crate) fates: &'a [(usize, Fate)],
}

impl<'a> From<&'a History> for Lines<'a> {
    fn from(history: &'a History) -> Lines<'a> {
        Lines { records: &history.records, fates: &history.fates }
    }
}

/// The outcome of a write for committed state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitState {
    /// It was committed at this version.
    Committed(u64),
    /// It never takes effect.
    Nothing,
    /// It may take effect once, or never.
    Open,
}

/// The first fate of each tentative write.
#[derive(Debug)]
pub(crate) struct Fates<'a>(BTreeMap<&'a Dot, &'a Fate>);

impl<'a> Fates<'a> {
    pub(crate) fn new(lines: Lines<'a>) -> Fates<'a> {
        let mut first = BTreeMap::new();
        for (_, fate) in lines.fates {
            first.entry(&fate.dot).or_insert(fate);
        }
        Fates(first)
    }

    /// The first fate of this dot.
    pub(crate) fn of(&self, dot: &Dot) -> Option<&'a Fate> {
        self.0.get(dot).copied()
    }

    /// The outcome of a write that did not certainly fail.
    ///
    /// # Errors
    /// A strong write completed without its version.
    pub(crate) fn commit_state(&self, line: usize, record: &Record) -> Result<CommitState, HistoryError> {
        if record.valid_level().is_weak() {
            let fate = record.dots.first().and_then(|dot| self.of(dot));
            return Ok(match fate.map(|fate| (fate.ending, fate.decided_version)) {
                Some((Ending::Committed, Some(version))) => CommitState::Committed(version),
                Some((Ending::Superseded | Ending::Lost, _)) => CommitState::Nothing,
                Some((Ending::Committed, None)) | None => CommitState::Open,
            });
        }
        match (record.status, record.version) {
            (Status::Unknown, _) => Ok(CommitState::Open),
            (_, Some(version)) => Ok(CommitState::Committed(version)),
            (_, None) => Err(HistoryError {
                line,
                message: "an acknowledged write needs `version`, its commit timestamp, to be checked with other levels"
                    .into(),
            }),
        }
    }
}

/// The operations that must be linearizable, by key. They are the operations at that level, all
/// committed strong writes, and tentative writes as operations that may take effect at any time.
///
/// A key that has only tentative writes is left out, because nothing binds those to real time.
pub(crate) fn linearizable_operations(lines: Lines<'_>) -> BTreeMap<String, Vec<Operation>> {
    let fates = Fates::new(lines);
    let strong: BTreeSet<&str> = lines
        .records
        .iter()
        .filter(|(_, record)| match record.valid_level() {
            Level::Linearizable => true,
            Level::Sequential => record.may_write(),
            Level::Causal | Level::Eventual => false,
        })
        .map(|(_, record)| record.key.as_str())
        .collect();
    let mut keys: BTreeMap<String, Vec<Operation>> = BTreeMap::new();
    for (line, record) in lines.records.iter().filter(|(_, record)| strong.contains(record.key.as_str())) {
        let operation = match record.valid_level() {
            Level::Linearizable => Operation::from_record(*line, record),
            Level::Sequential if record.may_write() => Operation::from_record(*line, record),
            Level::Causal | Level::Eventual if record.may_write() && record.status != Status::Fail => {
                match fates.commit_state(*line, record) {
                    Ok(CommitState::Committed(version)) => Operation::tentative(*line, record, Some(version)),
                    Ok(CommitState::Open) => Operation::tentative(*line, record, None),
                    Ok(CommitState::Nothing) | Err(_) => None,
                }
            }
            _ => continue,
        };
        keys.entry(record.key.clone()).or_default().extend(operation);
    }
    keys
}
