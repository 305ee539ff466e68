//! The `sequential` checker. All committed writes and all sequential reads in the cluster must have
//! one legal total order that is consistent with every session. This module checks that timestamp
//! order is such an order.
//!
//! No search is needed, because the replies give the order. A write is ordered at its `version`,
//! its commit timestamp. A sequential read is ordered at its `as_of`, after all writes up to that
//! time. The checks are:
//!
//! 1. A reply's version is not newer than its `as_of`.
//! 2. The order is consistent with each session's program order, strictly if the later operation is
//!    a write.
//! 3. Each read shows the newest write of its key up to its timestamp, and the result of a write
//!    (CAS, INCR) is correct at its position (`timeline`).
//! 4. No value is read before its write began.
//!
//! Sorting is the only step that is not linear.
//!
//! *Equal timestamps.* Versions are unique only within a shard. At one timestamp all writes precede
//! all reads. The writes are in line order and the reads in reply order. This is legal:
//! * Two writes with one timestamp are on different shards, and so on different keys. No read is
//!   between them, and a session's own writes have increasing timestamps, so no client can observe
//!   their order.
//! * Reads change nothing. Their order only has to be consistent with each session, and reply order
//!   is.
//!
//! *Special cases.* An unknown write takes effect at most once, after its session's earlier
//! operations, and nothing has to follow it. A tentative write is ordered where it committed,
//! regardless of session order. Linearizable reads and linearizable writes whose condition failed
//! are excluded: they follow real time, which need not match timestamp order across shards. A
//! sequential write whose condition failed counts as a read.
//!
//! The version of an absent key is that of its slot's newest deletion. The history has no slots, so
//! the only check is that this version is not older than the key's own.
//!
//! Not here: the session's own tentative writes, which a sequential read must also show (`causal`).

use std::collections::BTreeMap;

use crate::committed::{CommitState, Fates, Lines};
use crate::history::{HistoryError, Record, Status};
use crate::level::Level;
use crate::program_order::{Step, newest_before};
use crate::register::{Action, Operation, number};
use crate::search::SearchLimits;
use crate::timeline::{Position, Timeline};
use crate::verdict::{Class, LevelReport, Rule, Violation};

/// Whether a history has operations for this checker.
pub(crate) fn applies_to(lines: Lines<'_>) -> bool {
    lines
        .records
        .iter()
        .any(|(_, record)| record.valid_level() == Level::Sequential && record.status != Status::Fail)
}

/// An operation with its place in the total order, and its record.
struct Placed<'a> {
    record: &'a Record,
    operation: Operation,
    place: Position,
}

/// Checks valid records.
///
/// # Errors
/// A sequential read lacks `as_of` or `version`, or an acknowledged strong write its `version`.
pub(crate) fn check(lines: Lines<'_>, limits: SearchLimits) -> Result<LevelReport, HistoryError> {
    let fates = Fates::new(lines);
    let mut report = LevelReport::new(Level::Sequential);
    let mut placed: Vec<Option<Placed<'_>>> = Vec::with_capacity(lines.records.len());
    for (line, record) in lines.records {
        placed.push(place(*line, record, &fates)?);
    }

    let steps: Vec<Step<'_>> = lines
        .records
        .iter()
        .zip(&placed)
        .map(|((_, record), placed)| Step {
            // An eventual operation uses no session, so it imports no token either.
            session: if record.valid_level() == Level::Eventual { None } else { record.session.as_deref() },
            joins: &record.joins,
            invoke_ns: record.invoke_ns,
            return_ns: if record.status == Status::Ok { record.return_ns } else { None },
            time: placed.as_ref().filter(|placed| is_bound(placed)).and_then(|placed| time_of(placed.place)),
        })
        .collect();
    for (at, bound) in newest_before(&steps).into_iter().enumerate() {
        let (Some((time, before)), Some(now)) = (bound, &mut placed[at]) else { continue };
        if let Position::OpenBehind(_) = now.place {
            if is_bound(now) {
                now.place = Position::OpenBehind(time);
            }
            continue;
        }
        let (Some(own), true) = (time_of(now.place), is_bound(now)) else { continue };
        let writes = now.operation.action.writes();
        if own < time || (writes && own == time) {
            let now = &placed[at];
            let before = &placed[before];
            report
                .violations
                .extend(now.as_ref().zip(before.as_ref()).map(|(now, before)| out_of_order(now, before)));
        }
    }
    for placed in placed.iter().flatten() {
        if let Position::TrueFor { version, as_of } = placed.place
            && version > as_of
        {
            report.violations.push(Violation {
                rule: Rule::Certificate,
                explanation: format!(
                    "line {} shows version {version} as of {as_of}, which is before that version was written",
                    placed.operation.line
                ),
                operations: vec![placed.operation.clone()],
            });
        }
    }
    describe(&placed, &mut report);
    if report.violations.is_empty() {
        check_keys(placed.into_iter().flatten(), limits, &mut report);
    }
    Ok(report.finished())
}

/// The operation with its place, or `None` if it has none in this order.
fn place<'a>(line: usize, record: &'a Record, fates: &Fates<'_>) -> Result<Option<Placed<'a>>, HistoryError> {
    if record.status == Status::Fail {
        return Ok(None);
    }
    let level = record.valid_level();
    let place = if record.may_write() {
        match fates.commit_state(line, record)? {
            CommitState::Committed(version) => Position::Committed(version),
            CommitState::Open => Position::OpenBehind(0),
            CommitState::Nothing => return Ok(None),
        }
    } else if level == Level::Sequential && record.status == Status::Ok {
        let missing = |field: &str| HistoryError {
            line,
            message: format!(
                "an ok sequential `{}` that wrote nothing needs `{field}`; copy it from the reply's certificate",
                record.op.as_str()
            ),
        };
        Position::TrueFor {
            version: record.version.ok_or_else(|| missing("version"))?,
            as_of: record.as_of.ok_or_else(|| missing("as_of"))?,
        }
    } else {
        return Ok(None);
    };
    let operation = match (level.is_weak(), place) {
        (false, _) => Operation::from_record(line, record),
        (true, Position::Committed(version)) => Operation::tentative(line, record, Some(version)),
        (true, _) => Operation::tentative(line, record, None),
    };
    Ok(operation.map(|operation| Placed { record, operation, place }))
}

/// Whether session order constrains the operation. True for strong writes and sequential reads.
fn is_bound(placed: &Placed<'_>) -> bool {
    !placed.record.valid_level().is_weak()
}

/// The timestamp of a position, if it has one.
fn time_of(place: Position) -> Option<u64> {
    match place {
        Position::Committed(time) | Position::Shows(time) | Position::TrueFor { as_of: time, .. } => {
            Some(time)
        }
        Position::OpenBehind(_) => None,
    }
}

fn out_of_order(now: &Placed<'_>, before: &Placed<'_>) -> Violation {
    let stands = |placed: &Placed<'_>| match placed.place {
        Position::TrueFor { as_of, .. } => format!("reads as of {as_of}"),
        _ => format!("wrote version {}", time_of(placed.place).unwrap_or_default()),
    };
    let session = now.record.session.as_deref().unwrap_or_default();
    let mut operations = vec![before.operation.clone(), now.operation.clone()];
    operations.sort_by_key(|operation| operation.line);
    Violation {
        rule: Rule::SessionOrder,
        explanation: format!(
            "session {session}: line {} {} after line {} {}, so the total order contradicts the session order",
            now.operation.line,
            stands(now),
            before.operation.line,
            stands(before),
        ),
        operations,
    }
}

/// Describes what was checked, in a sentence.
fn describe(placed: &[Option<Placed<'_>>], report: &mut LevelReport) {
    let mut sessions = std::collections::BTreeSet::new();
    let mut writes = 0;
    let mut open = 0;
    let mut reads = 0;
    let mut free = 0;
    for placed in placed.iter().flatten() {
        match placed.place {
            Position::Committed(_) => writes += 1,
            Position::OpenBehind(_) => open += 1,
            Position::Shows(_) | Position::TrueFor { .. } => reads += 1,
        }
        match &placed.record.session {
            Some(session) => drop(sessions.insert(session)),
            None if is_bound(placed) => free += 1,
            None => {}
        }
    }
    report.operations = writes + open + reads;
    report.summary = format!(
        "{writes} committed writes, {open} that may have taken effect, and {reads} sequential reads in one total order, by timestamp \
         and by search; {} sessions",
        sessions.len()
    );
    if free > 0 {
        report.notes.push(format!("{free} of them have no session, so their program order was not checked"));
    }
    if reads == 0 {
        report.notes.push("no sequential read completed, so only the order of writes was checked".to_owned());
    }
}

fn check_keys<'a>(placed: impl Iterator<Item = Placed<'a>>, limits: SearchLimits, report: &mut LevelReport) {
    let mut keys: BTreeMap<&str, Vec<(Operation, Position)>> = BTreeMap::new();
    for placed in placed {
        keys.entry(&placed.record.key).or_default().push((placed.operation, placed.place));
    }
    let timeline = Timeline::new(keys.values().flatten().map(|(_, place)| *place));
    for (name, key) in keys {
        if let Some(violation) = seen_before_begun(&key) {
            report.violations.push(violation);
            continue;
        }
        let result = timeline.check(&key, limits);
        report.add(name, result.class, result.violation, result.undecided);
    }
}

/// Finds a reply that shows a version whose write was sent only later.
pub(crate) fn seen_before_begun(key: &[(Operation, Position)]) -> Option<Violation> {
    let mut writers: BTreeMap<u64, &Operation> = BTreeMap::new();
    for (operation, place) in key {
        if let Position::Committed(version) = place {
            writers.insert(*version, operation);
        }
    }
    let open: Vec<&Operation> = key
        .iter()
        .filter(|(_, place)| matches!(place, Position::OpenBehind(_)))
        .map(|(operation, _)| operation)
        .collect();
    key.iter().find_map(|(reader, place)| {
        let (Position::TrueFor { version, .. } | Position::Shows(version)) = place else { return None };
        // The reply about an absent key may have the version of another key's deletion.
        if matches!(reader.action, Action::Get { seen: None } | Action::Del { .. }) {
            return None;
        }
        let writer = match writers.get(version) {
            Some(writer) => writer,
            // Only an unknown write can have made this version: the first of those that could.
            None => open
                .iter()
                .filter(|writer| can_leave(writer, reader))
                .min_by_key(|writer| writer.invoke_ns)?,
        };
        let mut operations = vec![(*reader).clone(), (*writer).clone()];
        operations.sort_by_key(|operation| operation.line);
        (reader.end_ns() < writer.invoke_ns).then(|| Violation {
            rule: Rule::SeenBeforeBegun,
            explanation: format!(
                "line {} shows the write of line {} before that write began",
                reader.line, writer.line
            ),
            operations,
        })
    })
}

/// Whether a write can produce the value that a get returned.
fn can_leave(writer: &Operation, reader: &Operation) -> bool {
    let Action::Get { seen: Some(seen) } = &reader.action else { return false };
    match &writer.action {
        Action::Set { value } | Action::Cas { value, .. } => value == seen,
        Action::Incr { .. } => number(&Some(seen.clone())).is_some(),
        Action::Append { suffix, .. } => seen.ends_with(&**suffix),
        Action::Get { .. } | Action::Del { .. } | Action::Erase => false,
    }
}

impl LevelReport {
    /// Adds the verdict about one key.
    pub(crate) fn add(
        &mut self,
        key: &str,
        class: Class,
        violation: Option<Violation>,
        undecided: Option<String>,
    ) {
        self.class = self.class.max(class);
        if let Some(mut violation) = violation {
            violation.explanation = format!("key {key:?}: {}", violation.explanation);
            self.violations.push(violation);
        }
        if let Some(reason) = undecided {
            self.notes.push(format!("not checked: key {key:?} ({reason})"));
        }
    }
}
