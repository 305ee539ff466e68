//! The entry point: checks a history and returns a human-readable report.
//!
//! Each level that occurs in the history has its own checkers. Those for `linearizable` check each
//! key separately; the others check the whole history.
//!
//! To guard against checker bugs, two independent checkers examine each key at `linearizable`: one
//! by version and one by search. If both reach a verdict, they must agree. If only one does, its
//! verdict counts and the report notes that. A violation is checked again without versions, to
//! distinguish wrong values from wrong versions.
//!
//! Invariants: if neither checker reaches a verdict on a key, the report is *undecided*. The same
//! history always produces the same text.
//!
//! Not here: files, exit codes, and the rules of the levels.

use std::fmt;

use crate::causal;
use crate::committed::{Lines, linearizable_operations};
use crate::history::{History, HistoryError, Record, Status, parse_history};
use crate::level::{Level, Scope};
use crate::linearizable;
use crate::register::Operation;
use crate::search::{self, SearchLimits};
use crate::sequential;
use crate::tentative;
use crate::verdict::{Class, LevelReport, Verdict, Violation, class_of_both};

/// Returns the verdicts by version and by search. If the first explains a violation, the search
/// skips its own explanation.
pub(crate) fn by_both(operations: &[Operation], limits: SearchLimits) -> (Verdict, Verdict) {
    let by_version = linearizable::check(operations);
    let by_search = match by_version.violation() {
        None => search::check(operations, limits),
        Some(_) => search::check_without_explanation(operations, limits),
    };
    (by_version, by_search)
}

/// The verdicts about one key.
#[derive(Clone, Debug)]
pub struct KeyReport {
    /// The key.
    pub key: String,
    /// The number of operations checked: all except failed ones and reads without a reply.
    pub operations: usize,
    /// How many of them have an unknown outcome.
    pub unknown: usize,
    /// The verdict of the version checker.
    pub by_version: Verdict,
    /// The verdict of the search checker.
    pub by_search: Verdict,
    /// The verdict of the search checker with versions ignored. Only set for a violation.
    pub by_values: Option<Verdict>,
}

impl KeyReport {
    fn new(key: String, operations: &[Operation], limits: SearchLimits) -> KeyReport {
        /// The step limit for distinguishing wrong versions from wrong values.
        const STEPS_FOR_VALUES: u64 = 200_000;
        let (by_version, by_search) = by_both(operations, limits);
        let mut report = KeyReport {
            key,
            operations: operations.len(),
            unknown: operations.iter().filter(|op| op.is_unknown()).count(),
            by_version,
            by_search,
            by_values: None,
        };
        let versioned = operations.iter().any(|op| op.version.is_some());
        if versioned && report.violation().is_some() {
            let limits = SearchLimits { steps: limits.steps.min(STEPS_FOR_VALUES), ..limits };
            report.by_values =
                Some(search::check_without_explanation(&search::without_versions(operations), limits));
        }
        report
    }

    /// The class of both verdicts together.
    pub fn class(&self) -> Class {
        class_of_both(&self.by_version, &self.by_search)
    }

    /// The violation, from the checker that explains it best.
    pub fn violation(&self) -> Option<&Violation> {
        self.by_version.violation().or(self.by_search.violation())
    }
}

/// The verdicts on a history.
#[derive(Clone, Debug)]
pub struct Report {
    /// How many records were read.
    pub records: usize,
    /// How many completed.
    pub ok: usize,
    /// How many certainly failed.
    pub failed: usize,
    /// How many have an unknown outcome.
    pub unknown: usize,
    /// The verdicts at `linearizable`: one for each key with operations at that level or with
    /// strong writes, in the order of the names.
    pub keys: Vec<KeyReport>,
    /// The verdicts at the other levels, the strongest first.
    pub levels: Vec<LevelReport>,
}

/// Checks the text of a history file.
///
/// # Errors
/// The text is not a valid history, or has no operations at the requested levels, so a verdict
/// would prove nothing. The error gives the line and the fix.
pub fn check_file(text: &str, scope: impl Into<Scope>) -> Result<Report, HistoryError> {
    check_history(&parse_history(text)?, scope, SearchLimits::default())
}

/// Checks records without fates. Each comes with its line number, or its place in the list.
///
/// # Errors
/// As [`check_file`].
pub fn check_records(
    records: &[(usize, Record)],
    scope: impl Into<Scope>,
    limits: SearchLimits,
) -> Result<Report, HistoryError> {
    check(Lines { records, fates: &[] }, scope.into(), limits)
}

/// Checks a history.
///
/// # Errors
/// As [`check_file`].
pub fn check_history(
    history: &History,
    scope: impl Into<Scope>,
    limits: SearchLimits,
) -> Result<Report, HistoryError> {
    check(Lines::from(history), scope.into(), limits)
}

fn check(lines: Lines<'_>, scope: Scope, limits: SearchLimits) -> Result<Report, HistoryError> {
    for (line, record) in lines.records {
        record.validate().map_err(|message| HistoryError { line: *line, message })?;
    }
    for (line, fate) in lines.fates {
        fate.validate().map_err(|message| HistoryError { line: *line, message })?;
    }
    let count = |status| lines.records.iter().filter(|(_, record)| record.status == status).count();
    let mut report = Report {
        records: lines.records.len(),
        ok: count(Status::Ok),
        failed: count(Status::Fail),
        unknown: count(Status::Unknown),
        keys: Vec::new(),
        levels: Vec::new(),
    };
    if report.ok == 0 {
        let message = format!("nothing to check: none of the {} operations has status `ok`", report.records);
        return Err(HistoryError { line: 0, message });
    }
    let asked = |level| scope == Scope::Only(level);
    if scope.includes(Level::Linearizable) {
        let keys = linearizable_operations(lines);
        report.keys =
            keys.into_iter().map(|(key, operations)| KeyReport::new(key, &operations, limits)).collect();
    }
    if asked(Level::Sequential) || (scope == Scope::All && sequential::applies_to(lines)) {
        report.levels.push(sequential::check(lines, limits)?);
    }
    if asked(Level::Causal) || (scope == Scope::All && causal::applies_to(lines)) {
        report.levels.push(causal::check(lines, limits)?);
    }
    if asked(Level::Eventual) || (scope == Scope::All && tentative::applies_to(lines)) {
        report.levels.push(tentative::check(lines, limits)?);
    }
    // Tentative writes without fates cannot be checked, but the history does not count as empty.
    let is_nothing = |level: &LevelReport| {
        level.operations == 0 && (level.level != Level::Eventual || level.notes.is_empty())
    };
    if report.keys.is_empty() && report.levels.iter().all(is_nothing) {
        let message =
            "nothing to check: the history has no operations at the requested level; choose another level";
        return Err(HistoryError { line: 0, message: message.into() });
    }
    Ok(report)
}

impl Report {
    /// The worst class of any key and level. A level without a checked operation does not count,
    /// unless there is nothing else.
    pub fn class(&self) -> Class {
        let levels =
            self.levels.iter().filter(|level| level.operations > 0 || level.class != Class::Undecided);
        let levels = levels.map(|level| level.class);
        self.keys.iter().map(KeyReport::class).chain(levels).max().unwrap_or(Class::Undecided)
    }

    /// The verdict on a level other than `linearizable`, if it was checked.
    pub fn level(&self, level: Level) -> Option<&LevelReport> {
        self.levels.iter().find(|report| report.level == level)
    }

    /// The worst class of any key at `linearizable`.
    fn class_of_keys(&self) -> Class {
        self.keys.iter().map(KeyReport::class).max().unwrap_or(Class::Undecided)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} operations: {} ok, {} failed, {} unknown",
            self.records, self.ok, self.failed, self.unknown
        )?;
        if !self.keys.is_empty() {
            self.show_keys(f)?;
        }
        self.levels.iter().try_for_each(|level| write!(f, "{level}"))
    }
}

impl Report {
    /// Writes the part about `linearizable`.
    fn show_keys(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_SHOWN_KEYS: usize = 5;
        writeln!(
            f,
            "checked at linearizable: {} operations on {} keys, each by version and by search",
            self.keys.iter().map(|key| key.operations).sum::<usize>(),
            self.keys.len()
        )?;
        let by_search_alone = self.keys.iter().filter(|key| matches!(key.by_version, Verdict::Undecided(_)));
        self.list(f, by_search_alone, "not checked by version", |key| &key.by_version)?;
        let by_version_alone = self.keys.iter().filter(|key| matches!(key.by_search, Verdict::Undecided(_)));
        self.list(f, by_version_alone, "not checked by search", |key| &key.by_search)?;

        let wrong: Vec<&KeyReport> = self.keys.iter().filter(|key| key.violation().is_some()).collect();
        for key in wrong.iter().take(MAX_SHOWN_KEYS) {
            let Some(violation) = key.violation() else { continue };
            writeln!(f, "key {:?}: {violation}", key.key)?;
            if key.by_values == Some(Verdict::Legal) {
                writeln!(
                    f,
                    "  The values alone have a legal order; only the versions violate the guarantee."
                )?;
            }
            if key.class() == Class::CheckersDisagree {
                writeln!(
                    f,
                    "  The other checker found a legal order. This is a checker bug; please report this history."
                )?;
            }
        }
        if wrong.len() > MAX_SHOWN_KEYS {
            writeln!(f, "and {} more keys with violations", wrong.len() - MAX_SHOWN_KEYS)?;
        }
        writeln!(
            f,
            "{}",
            match self.class_of_keys() {
                Class::Legal => "linearizable: yes",
                Class::Violation => "linearizable: NO",
                Class::Undecided => "linearizable: UNDECIDED, some keys could not be checked",
                Class::CheckersDisagree => "linearizable: UNDECIDED, the checkers disagree",
            }
        )
    }

    /// Writes one line about the keys that a checker left undecided: the first key, and a count of
    /// the others.
    fn list<'a>(
        &self,
        f: &mut fmt::Formatter<'_>,
        mut keys: impl Iterator<Item = &'a KeyReport>,
        what: &str,
        verdict: fn(&KeyReport) -> &Verdict,
    ) -> fmt::Result {
        let Some(first) = keys.next() else { return Ok(()) };
        let Verdict::Undecided(reason) = verdict(first) else { return Ok(()) };
        let others = keys.count();
        write!(f, "{what}: key {:?} ({reason})", first.key)?;
        if others > 0 {
            write!(f, " and {others} more")?;
        }
        writeln!(f)
    }
}
