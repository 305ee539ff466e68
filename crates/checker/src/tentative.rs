//! The `eventual` checker: the outcomes of tentative writes, and convergence.
//!
//! * *Exactly once*: an acknowledged tentative write is committed or superseded once. All
//!   observations of its fate agree, and no two writes share a dot. If the history has fates, none
//!   is missing. A write that was lost with every disk is exempt.
//! * *An origin's writes enter the log in order*. On one key, and so in one shard, versions
//!   increase with sequence numbers.
//! * *Strong wins*: no tentative assignment overwrites a strong write that it had not seen, and
//!   none loses to a strong write that it had seen.
//! * *Newest wins*: among tentative assignments with no strong write between them, a later log
//!   position requires a later time. With the previous rule, this means that an assignment that
//!   loses to a deletion never undoes it, even after the shard has dropped the tombstone.
//! * *Convergence*: replies after quiescence are committed, equal, and at the newest version.
//! * Replies at this level show values that were written (`weak_reads`).
//!
//! The fate records up to which commit an assignment counts as having seen the log (`seen`). The
//! default is the `as_of` of its reply.
//!
//! Clients cannot observe fates. If a history has none, only the replies are checked, and the
//! report notes that.
//!
//! Not here: sessions (`causal`), and whether a lost write was on a surviving disk, which only the
//! simulator can check.

use std::collections::BTreeMap;

use crate::committed::{CommitState, Fates, Lines};
use crate::fate::{Dot, Ending, Fate};
use crate::history::{Commitment, HistoryError, OpName, Record, Status};
use crate::level::Level;
use crate::register::Operation;
use crate::search::SearchLimits;
use crate::verdict::{LevelReport, Rule, Violation};
use crate::weak_reads;

/// Whether a history has operations for this checker.
pub(crate) fn applies_to(lines: Lines<'_>) -> bool {
    let weak = |record: &Record| {
        record.valid_level() == Level::Eventual || (record.valid_level().is_weak() && record.may_write())
    };
    lines.records.iter().any(|(_, record)| record.status != Status::Fail && (weak(record) || record.settled))
}

/// Checks valid records and fates.
///
/// # Errors
/// An acknowledged tentative write lacks its dot, or a reply its `version`.
pub(crate) fn check(lines: Lines<'_>, limits: SearchLimits) -> Result<LevelReport, HistoryError> {
    let mut checker = Checker { lines, fates: Fates::new(lines), report: LevelReport::new(Level::Eventual) };
    let acknowledged = checker.exactly_once()?;
    let committed = checker.arbitration()?;
    let settled = checker.convergence()?;
    let eventual = |(_, record): &&(usize, Record)| {
        record.status == Status::Ok && !record.may_write() && record.valid_level() == Level::Eventual
    };
    let replies = lines.records.iter().filter(eventual).count();
    let mut report = checker.report;
    let has_fates = !lines.fates.is_empty();
    report.operations = replies + settled + if has_fates { acknowledged } else { 0 };
    report.summary = format!(
        "{acknowledged} acknowledged tentative writes, {committed} of them committed, against {} fates; {replies} eventual reads by value; {settled} reads \
         after quiescence",
        lines.fates.len()
    );
    if !has_fates && acknowledged > 0 {
        report.notes.push(
            "the history has no fates, so the outcomes of tentative writes are unknown; only reads were checked"
                .to_owned(),
        );
    }
    weak_reads::check(lines, Level::Eventual, limits, &mut report)?;
    Ok(report.finished())
}

struct Checker<'a> {
    lines: Lines<'a>,
    fates: Fates<'a>,
    report: LevelReport,
}

/// A committed write of one key.
struct Write<'a> {
    line: usize,
    record: &'a Record,
    version: u64,
    fate: Option<&'a Fate>,
}

impl Write<'_> {
    fn is_strong(&self) -> bool {
        !self.record.valid_level().is_weak()
    }

    fn assigns(&self) -> bool {
        matches!(self.record.op, OpName::Set | OpName::Del)
    }

    fn seen(&self) -> Option<u64> {
        self.fate.and_then(|fate| fate.seen).or(self.record.as_of)
    }
}

impl<'a> Checker<'a> {
    /// Checks that each acknowledged tentative write has one dot and one fate. Returns how many
    /// there are.
    fn exactly_once(&mut self) -> Result<usize, HistoryError> {
        let mut writers: BTreeMap<&Dot, usize> = BTreeMap::new();
        let mut acknowledged = 0;
        for (line, record) in self.lines.records {
            if !record.valid_level().is_weak() || !record.may_write() || record.status == Status::Fail {
                continue;
            }
            let Some(dot) = record.dots.first() else {
                if record.status == Status::Ok {
                    let message =
                        "an acknowledged tentative write needs `dots` with its own dot, such as [[\"n1\",7]]"
                            .into();
                    return Err(HistoryError { line: *line, message });
                }
                continue;
            };
            acknowledged += usize::from(record.status == Status::Ok);
            if let Some(first) = writers.insert(dot, *line) {
                let text = format!("lines {first} and {line} are two writes with the same dot, {dot}");
                self.report_violation(Rule::ExactlyOnce, text, &[first, *line]);
            }
            if record.status == Status::Ok && self.fates.of(dot).is_none() && !self.lines.fates.is_empty() {
                let text = format!(
                    "line {line} was acknowledged, but {dot} has no fate (decided, superseded or lost)"
                );
                self.report_violation(Rule::ExactlyOnce, text, &[*line]);
            }
        }
        let mut first: BTreeMap<&Dot, (usize, &Fate)> = BTreeMap::new();
        for (line, fate) in self.lines.fates {
            let (first_line, known) = *first.entry(&fate.dot).or_insert((*line, fate));
            let place =
                known.decided_version.zip(fate.decided_version).is_none_or(|(one, other)| one == other);
            if known.ending != fate.ending || !place {
                let text = format!(
                    "{} has two fates: {} in line {first_line} and {} in line {line}",
                    fate.dot,
                    describe(known),
                    describe(fate)
                );
                let writer = writers.get(&fate.dot).copied();
                self.report_violation(Rule::ExactlyOnce, text, writer.as_slice());
            }
        }
        Ok(acknowledged)
    }

    /// Checks each key's committed writes in the order of the log. Returns how many tentative ones
    /// there are.
    fn arbitration(&mut self) -> Result<usize, HistoryError> {
        let mut keys: BTreeMap<&str, Vec<Write<'a>>> = BTreeMap::new();
        for (line, record) in self.lines.records {
            if record.status == Status::Fail || !record.may_write() {
                continue;
            }
            let fate = match record.dots.first() {
                Some(dot) if record.valid_level().is_weak() => self.fates.of(dot),
                _ => None,
            };
            let version = match self.fates.commit_state(*line, record)? {
                CommitState::Committed(version) => version,
                CommitState::Nothing | CommitState::Open => continue,
            };
            keys.entry(&record.key).or_default().push(Write { line: *line, record, version, fate });
        }
        let mut tentative = 0;
        for writes in keys.values_mut() {
            writes.sort_by_key(|write| write.version);
            tentative += writes.iter().filter(|write| !write.is_strong()).count();
            self.strong_wins(writes);
            self.newest_wins(writes);
            self.in_order_of_numbers(writes);
        }
        self.losers(&keys);
        Ok(tentative)
    }

    fn strong_wins(&mut self, writes: &[Write<'_>]) {
        let mut strong: Option<&Write<'_>> = None;
        for write in writes {
            if write.is_strong() {
                strong = Some(write);
            } else if let (true, Some(strong), Some(seen)) = (write.assigns(), strong, write.seen())
                && seen < strong.version
            {
                let text = format!(
                    "line {} took effect at version {} over the strong write of line {}, version {}, which it had not seen: it had seen up to {seen}",
                    write.line, write.version, strong.line, strong.version
                );
                self.report_violation(Rule::StrongWins, text, &[strong.line, write.line]);
            }
        }
    }

    fn newest_wins(&mut self, writes: &[Write<'_>]) {
        let mut winner: Option<(&Write<'_>, u64)> = None;
        for write in writes {
            if write.is_strong() {
                winner = None;
                continue;
            }
            let Some(time) = write.fate.and_then(|fate| fate.time) else { continue };
            if !write.assigns() {
                continue;
            }
            if let Some((before, newer)) = winner
                && time < newer
                && !self.has_deletion_between(before, write)
            {
                let text = format!(
                    "line {} (time {time}) took effect at version {} over the newer line {} (time {newer}, version {})",
                    write.line, write.version, before.line, before.version
                );
                self.report_violation(Rule::NewestWins, text, &[before.line, write.line]);
            }
            winner = Some((write, time));
        }
    }

    /// Whether a strong DEL came after `first`, and `second` had seen it. One that found no key has
    /// no version of its own, so only its `as_of` gives its place in the log.
    fn has_deletion_between(&self, first: &Write<'_>, second: &Write<'_>) -> bool {
        let is_between = |at| first.version < at && at < second.version && second.seen() >= Some(at);
        self.lines.records.iter().any(|(_, it)| {
            (it.op, &it.key) == (OpName::Del, &first.record.key)
                && !it.valid_level().is_weak()
                && it.as_of.is_some_and(is_between)
        })
    }

    fn in_order_of_numbers(&mut self, writes: &[Write<'_>]) {
        let mut last: BTreeMap<&str, (&Write<'_>, u64)> = BTreeMap::new();
        for write in writes.iter().filter(|write| !write.is_strong()) {
            let Some(dot) = write.record.dots.first() else { continue };
            if let Some((before, number)) = last.insert(&dot.origin, (write, dot.number))
                && dot.number < number
            {
                let text = format!(
                    "origin {}: write {} (line {}) committed after write {number} (line {}) on the same key",
                    dot.origin, dot.number, write.line, before.line
                );
                self.report_violation(Rule::ExactlyOnce, text, &[before.line, write.line]);
            }
        }
    }

    /// Checks that each superseded write lost to an earlier log entry, by the arbitration rules.
    fn losers(&mut self, keys: &BTreeMap<&str, Vec<Write<'a>>>) {
        for (line, record) in self.lines.records {
            if !record.may_write() {
                continue;
            }
            let Some(fate) = record.dots.first().and_then(|dot| self.fates.of(dot)) else { continue };
            let (Ending::Superseded, Some(by)) = (fate.ending, fate.by) else { continue };
            if fate.decided_version.is_some_and(|at| at <= by) {
                let text = format!(
                    "line {line} was superseded by version {by}, which does not precede it in the log"
                );
                self.report_violation(Rule::LosesToUnseen, text, &[*line]);
                continue;
            }
            let winner =
                keys.get(&*record.key).and_then(|writes| writes.iter().find(|write| write.version == by));
            let Some(winner) = winner else { continue };
            // The reply does not prove what the write had not seen. So only `seen` of the fate
            // counts here.
            if let (true, Some(seen)) = (winner.is_strong(), fate.seen)
                && by <= seen
            {
                let text = format!(
                    "line {line} was superseded by the strong write of line {}, version {by}, which it had seen: it had seen up to {seen}",
                    winner.line
                );
                self.report_violation(Rule::LosesToUnseen, text, &[winner.line, *line]);
            } else if let (false, Some(seen), Some(time), Some(newer)) =
                (winner.is_strong(), fate.seen, fate.time, winner.fate.and_then(|fate| fate.time))
                // It may have lost to another strong write that it had not seen, whichever write
                // `by` names.
                && !keys[&*record.key].iter().any(|write| write.is_strong() && write.version > seen)
                && newer < time
            {
                let text = format!(
                    "line {line} (time {time}) lost to the older line {} (time {newer})",
                    winner.line
                );
                self.report_violation(Rule::NewestWins, text, &[winner.line, *line]);
            }
        }
    }

    /// Checks the replies from after quiescence. Returns how many there are.
    fn convergence(&mut self) -> Result<usize, HistoryError> {
        let mut newest: BTreeMap<&str, (u64, usize)> = BTreeMap::new();
        for (line, record) in self.lines.records {
            if record.status != Status::Fail
                && record.may_write()
                && let CommitState::Committed(version) = self.fates.commit_state(*line, record)?
            {
                let known = newest.entry(&record.key).or_insert((version, *line));
                *known = (*known).max((version, *line));
            }
        }
        let mut first: BTreeMap<&str, (usize, &Record)> = BTreeMap::new();
        let mut settled = 0;
        for (line, record) in self.lines.records {
            if !record.settled || record.op != OpName::Get || record.status != Status::Ok {
                continue;
            }
            settled += 1;
            let (first_line, known) = *first.entry(&record.key).or_insert((*line, record));
            let newest = newest.get(&*record.key).copied();
            if record.state == Some(Commitment::Tentative) {
                let text = format!("line {line} is still tentative after quiescence");
                self.report_violation(Rule::Convergence, text, &[*line]);
            } else if known.value != record.value
                // The version of an absent key is its slot's newest deletion, and the expiry of
                // another key may move that.
                || (record.value.is_some() && known.version != record.version)
            {
                let text = format!(
                    "lines {first_line} and {line} disagree on key {:?} after quiescence",
                    record.key
                );
                self.report_violation(Rule::Convergence, text, &[first_line, *line]);
            } else if let Some((version, writer)) =
                newest.filter(|(version, _)| record.version.is_some_and(|shown| shown < *version))
            {
                let text =
                    format!("line {line} does not show version {version} of line {writer} after quiescence");
                self.report_violation(Rule::Convergence, text, &[writer, *line]);
            }
        }
        Ok(settled)
    }

    fn report_violation(&mut self, rule: Rule, explanation: String, lines: &[usize]) {
        let shown = self.lines.records.iter().filter(|(line, _)| lines.contains(line));
        let mut operations: Vec<Operation> =
            shown.filter_map(|(line, record)| Operation::from_record(*line, record)).collect();
        operations.sort_by_key(|operation| operation.line);
        self.report.violations.push(Violation { rule, explanation, operations });
    }
}

fn describe(fate: &Fate) -> String {
    let at = fate.decided_version.map(|version| format!(" at {version}")).unwrap_or_default();
    format!("{}{at}", fate.ending.as_str())
}
