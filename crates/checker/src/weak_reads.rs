//! Checks the values returned by reads at weak levels, regardless of session.
//!
//! A committed reply must show the value of its version in the order of the key's committed writes
//! (`timeline`), and that write must have begun.
//!
//! If a tentative reply shows an assignment (`source`), then:
//! * the assignment had begun;
//! * the reply lists its dot, unless a replica had applied it by then;
//! * the replying replica had not yet applied the entry that resolved it (`as_of`);
//! * it is not hidden by a strong write that it had not seen, because the overlay follows the same
//!   rules as the log.
//!
//! A node may learn that a write is resolved before its own replica applies it. It then shows the
//! write as tentative without listing its dot. Only a fate records that time, so without a fate the
//! dot is not required.
//!
//! Not here: what a reply should have shown (`causal`), and sums of tentative effects.

use std::collections::BTreeMap;

use crate::committed::{CommitState, Fates, Lines};
use crate::fate::Dot;
use crate::history::{Commitment, HistoryError, OpName, Record, Status};
use crate::level::Level;
use crate::register::Operation;
use crate::search::SearchLimits;
use crate::sequential::seen_before_begun;
use crate::source::{Source, Sources};
use crate::timeline::{Position, Timeline};
use crate::verdict::{Class, LevelReport, Rule, Violation};

/// Checks the replies of one weak level.
///
/// # Errors
/// A committed reply lacks its `version`, or an acknowledged strong write does.
pub(crate) fn check(
    lines: Lines<'_>,
    level: Level,
    limits: SearchLimits,
    report: &mut LevelReport,
) -> Result<(), HistoryError> {
    committed(lines, level, limits, report)?;
    tentative(lines, level, report);
    Ok(())
}

/// Whether the record is a reply of this level that shows committed state only.
fn is_committed_read(record: &Record, level: Level) -> bool {
    record.status == Status::Ok
        && record.op == OpName::Get
        && record.valid_level() == level
        && record.state != Some(Commitment::Tentative)
}

fn committed(
    lines: Lines<'_>,
    level: Level,
    limits: SearchLimits,
    report: &mut LevelReport,
) -> Result<(), HistoryError> {
    let fates = Fates::new(lines);
    let mut keys: BTreeMap<&str, Vec<(Operation, Position)>> = BTreeMap::new();
    for (line, record) in lines.records.iter().filter(|(_, record)| is_committed_read(record, level)) {
        let version = record.version.ok_or_else(|| HistoryError {
            line: *line,
            message:
                "a committed read needs `version`; copy it from the reply's certificate or set `state` to tentative"
                    .into(),
        })?;
        let operation = Operation::from_record(*line, record);
        keys.entry(&record.key)
            .or_default()
            .extend(operation.map(|operation| (operation, Position::Shows(version))));
    }
    for (line, record) in
        lines.records.iter().filter(|(_, record)| record.may_write() && record.status != Status::Fail)
    {
        let Some(key) = keys.get_mut(&*record.key) else { continue };
        let (place, version) = match fates.commit_state(*line, record)? {
            CommitState::Committed(version) => (Position::Committed(version), Some(version)),
            CommitState::Open => (Position::OpenBehind(0), None),
            CommitState::Nothing => continue,
        };
        let operation = if record.valid_level().is_weak() {
            Operation::tentative(*line, record, version)
        } else {
            Operation::from_record(*line, record)
        };
        key.extend(operation.map(|operation| (operation, place)));
    }
    let timeline = Timeline::new(keys.values().flatten().map(|(_, place)| *place));
    for (name, key) in keys {
        if let Some(violation) = seen_before_begun(&key) {
            report.add(name, Class::Violation, Some(violation), None);
            continue;
        }
        let result = timeline.check(&key, limits);
        report.add(name, result.class, result.violation, result.undecided);
    }
    Ok(())
}

fn tentative(lines: Lines<'_>, level: Level, report: &mut LevelReport) {
    let fates = Fates::new(lines);
    let sources = Sources::new(lines);
    let mut writers: BTreeMap<&Dot, &(usize, Record)> = BTreeMap::new();
    let mut strong: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for write in
        lines.records.iter().filter(|(_, record)| record.may_write() && record.status != Status::Fail)
    {
        if !write.1.valid_level().is_weak() {
            strong.entry(&write.1.key).or_default().extend(write.1.version);
        } else if let Some(dot) = write.1.dots.first() {
            writers.entry(dot).or_insert(write);
        }
    }
    let replies = lines.records.iter().filter(|(_, record)| {
        record.status == Status::Ok
            && record.op == OpName::Get
            && record.valid_level() == level
            && record.state == Some(Commitment::Tentative)
    });
    for reply in replies {
        let source = sources.of(&reply.1, &fates);
        let shown = match source {
            Source::Write(place) => Some(&lines.records[place]),
            Source::NoWrite | Source::Ambiguous => None,
        };
        let named = reply.1.dots.iter().filter_map(|dot| writers.get(dot).copied());
        let too_new = named.chain(shown).find(|(_, write)| reply.1.return_ns < Some(write.invoke_ns));
        let newer = |seen: u64, as_of: u64| {
            let versions = strong.get(&*reply.1.key).into_iter().flatten();
            versions.copied().find(|version| seen < *version && *version <= as_of)
        };
        let found = match (too_new, source, shown) {
            (Some(write), ..) => Some((
                Rule::SeenBeforeBegun,
                format!("line {} depends on the write of line {} before that write began", reply.0, write.0),
                Some(write),
            )),
            (None, Source::NoWrite, _) => Some((
                Rule::Legality,
                format!(
                    "line {} shows a tentative value that no tentative write of its key produced",
                    reply.0
                ),
                None,
            )),
            (None, _, Some(write)) => wrongly_shown(reply.0, &reply.1, write.0, &write.1, &fates, newer)
                .map(|(rule, explanation)| (rule, explanation, Some(write))),
            (None, _, None) => None,
        };
        if let Some((rule, explanation, writer)) = found {
            let lines = writer.into_iter().chain([reply]);
            let mut operations: Vec<Operation> =
                lines.filter_map(|(line, record)| Operation::from_record(*line, record)).collect();
            operations.sort_by_key(|operation| operation.line);
            report.violations.push(Violation { rule, explanation, operations });
        }
    }
}

/// The mistake in a reply that shows this assignment, if there is one. `newer` finds a strong write
/// above the first time and not above the second.
fn wrongly_shown(
    line: usize,
    reply: &Record,
    written_at: usize,
    write: &Record,
    fates: &Fates<'_>,
    newer: impl Fn(u64, u64) -> Option<u64>,
) -> Option<(Rule, String)> {
    let dot = write.dots.first()?;
    let fate = fates.of(dot);
    let is_named = reply.dots.iter().any(|named| named.origin == dot.origin && named.number >= dot.number);
    let is_known = fate.and_then(|fate| fate.known_ns).is_some_and(|ns| reply.return_ns >= Some(ns));
    if let (Some(fate), Some(as_of)) = (fate, reply.as_of)
        && let Some(at) = fate.decided_version.filter(|at| *at <= as_of)
    {
        let text = format!(
            "line {line} shows {dot} as tentative at a replica that had applied its log up to {as_of}, which includes entry {at}, where the write was {}",
            fate.ending.as_str()
        );
        return Some((Rule::ResolvedShownAsTentative, text));
    }
    if fate.is_some() && !is_named && !is_known {
        let text =
            format!("line {line} shows the write of line {written_at} but does not list its dot {dot}");
        return Some((Rule::Legality, text));
    }
    // A write can follow more than its reply shows, so only a fate proves what it had not seen.
    let fate = fate?;
    let prompt_seen = if reply.as_of < fate.prompt_until { fate.prompt_seen } else { None };
    let seen = fate.seen.or(write.as_of).max(prompt_seen)?;
    let newer = newer(seen, reply.as_of?)?;
    let text = format!(
        "line {line} shows {dot} at a replica that had applied the strong write of version {newer}, which {dot} had not seen (it had seen up to {seen})"
    );
    Some((Rule::StrongWins, text))
}
