//! The `causal` checker: no reply shows an effect without its dependencies, and each session sees
//! what it has written and read.
//!
//! The checker computes the causal past (`past`) of each operation above eventual: the earlier
//! replies in its session, the writes that those replies showed, imported session tokens, and,
//! transitively, their pasts. A key's versions order its committed writes, whatever their level, so
//! two comparisons are enough:
//!
//! * A read shows the newest write of its key in its past, or a write that won over it.
//! * A write commits after the writes of its key that are in its past.
//!
//! Read your writes, monotonic reads, monotonic writes, writes follow reads, and causal order
//! between sessions all follow from these two. They differ only in which earlier operation is
//! reported.
//!
//! *Tentative writes.* A tentative write must be visible only if it eventually committed. One that
//! was superseded, or lost with every disk, is exempt. So is a reply that shows a write that was
//! later superseded, because a register may flip before it converges.
//!
//! * A reply with a tentative assignment (`source`) covers a write in its past if that write is in
//!   the committed state beneath (`version`), is the assignment itself, or commits before it.
//! * A reply with tentative effects lists them by their dots, each of which covers a prefix. It may
//!   omit one that a replica had applied by the time of the reply (`known` in the fate).
//! * For a key with both tentative assignments and effects, only committed writes are checked.
//!
//! *What a reply adds to the past.* It adds the past of the write whose version it shows. If that
//! write depends on the previous state (CAS, INCR, APPEND), the past of that state is added too, as
//! are the pasts of the tentative writes shown. A write without a record adds nothing, so the
//! checker never requires what it cannot prove.
//!
//! A strong deletion that found nothing also counts as a blind write: a later reply that finds the
//! key absent depends on it, and no longer on the previous deletion. It creates no version, so it
//! adds nothing, and later states depend on nothing before it.
//!
//! *Eventual operations* use no session. They are not checked here, and add requirements only
//! through a reply that shows them.
//!
//! *Values.* A committed reply at this level must show the value of its version (`timeline`), and a
//! tentative assignment the value of its write.
//!
//! Not here: whether tentative writes are resolved once (`tentative`), and the sum of tentative
//! effects.

use std::collections::{BTreeMap, BTreeSet};

use crate::committed::{CommitState, Fates, Lines};
use crate::fate::{Dot, Ending};
use crate::history::{Commitment, HistoryError, OpName, Record, Status};
use crate::level::Level;
use crate::past::{Awaited, Past, Requirement, Sessions, join};
use crate::program_order::{Moment, moments};
use crate::register::Operation;
use crate::search::SearchLimits;
use crate::source::{Source, Sources};
use crate::verdict::{LevelReport, Rule, Violation};
use crate::weak_reads;

/// Whether a history has operations for this checker.
pub(crate) fn applies_to(lines: Lines<'_>) -> bool {
    lines.records.iter().any(|(_, record)| {
        let level = record.valid_level();
        record.status != Status::Fail
            && (level == Level::Causal || (level == Level::Sequential && record.session.is_some()))
    })
}

/// Checks valid records.
///
/// # Errors
/// A reply of this level lacks its `version`.
pub(crate) fn check(lines: Lines<'_>, limits: SearchLimits) -> Result<LevelReport, HistoryError> {
    let mut checker = Checker::new(lines)?;
    let spans = lines.records.iter().map(|(_, record)| {
        let return_ns = if record.status == Status::Ok { record.return_ns } else { None };
        (record.invoke_ns, return_ns)
    });
    for (now_ns, what, index) in moments(spans) {
        let (_, record) = &lines.records[index];
        if record.status == Status::Fail || record.valid_level() == Level::Eventual {
            continue;
        }
        if what == Moment::Sent {
            let past = record.session.as_deref().map(|session| checker.sessions.sent(session, &record.joins));
            checker.pasts[index] = past;
        } else {
            checker.completed(index, now_ns)?;
        }
    }
    let mut report = checker.report;
    report.operations = checker.checked;
    let sessions = checker.sessions.len();
    report.summary = format!(
        "{} replies and committed writes in {sessions} sessions against their causal pasts, by version and dot; {} replies by value",
        checker.checked, checker.values
    );
    if checker.without_session > 0 {
        report.notes.push(format!(
            "{} of them have no session and therefore no causal past",
            checker.without_session
        ));
    }
    if checker.without_fate > 0 {
        report.notes.push(format!(
            "{} tentative writes have no fate, so reads were not required to show them",
            checker.without_fate
        ));
    }
    weak_reads::check(lines, Level::Causal, limits, &mut report)?;
    Ok(report.finished())
}

struct Checker<'a> {
    lines: Lines<'a>,
    fates: Fates<'a>,
    sources: Sources<'a>,
    sessions: Sessions<'a>,
    /// The past of each operation when it was sent. `None` before that, and without a session.
    pasts: Vec<Option<Past>>,
    /// By dot, the index of its write.
    writers: BTreeMap<&'a Dot, usize>,
    /// By key and version, the index of the committed write.
    versions: BTreeMap<&'a str, BTreeMap<u64, usize>>,
    /// By key, the strong deletions that found nothing, sorted by the version that they reported.
    /// Each entry has that version and the latest timestamp at which it or an earlier entry may be
    /// ordered.
    wiped: BTreeMap<&'a str, Vec<(u64, u64)>>,
    /// By key and version, the causal past of the state after that write. Filled on demand.
    states: BTreeMap<(&'a str, u64), Past>,
    /// Keys with tentative effects.
    effects: BTreeSet<&'a str>,
    /// Keys with tentative assignments and tentative effects.
    mixed: BTreeSet<&'a str>,
    report: LevelReport,
    checked: usize,
    values: usize,
    without_session: usize,
    without_fate: usize,
}

/// A reply about a key.
struct Reply<'a> {
    /// The version of the committed value, or of the one beneath a tentative one.
    version: u64,
    /// The dots of the tentative writes that the reply shows, and of those that it depends on.
    dots: &'a [Dot],
    /// Whether it shows a tentative write.
    tentative: bool,
    /// Whether that is an assignment, which hides the value beneath.
    assignment: bool,
    /// The index of that assignment, if it is known.
    source: Option<usize>,
}

fn is_effect(record: &Record) -> bool {
    matches!(record.op, OpName::Incr | OpName::Append)
}

impl<'a> Checker<'a> {
    fn new(lines: Lines<'a>) -> Result<Checker<'a>, HistoryError> {
        let fates = Fates::new(lines);
        let mut checker = Checker {
            lines,
            sources: Sources::new(lines),
            sessions: Sessions::default(),
            pasts: vec![None; lines.records.len()],
            writers: BTreeMap::new(),
            versions: BTreeMap::new(),
            wiped: BTreeMap::new(),
            states: BTreeMap::new(),
            effects: BTreeSet::new(),
            mixed: BTreeSet::new(),
            report: LevelReport::new(Level::Causal),
            checked: 0,
            values: 0,
            without_session: 0,
            without_fate: 0,
            fates,
        };
        let mut assigned = BTreeSet::new();
        let mut effects = BTreeSet::new();
        for (index, (line, record)) in lines.records.iter().enumerate() {
            if record.status == Status::Fail {
                continue;
            }
            if !record.may_write() {
                if let (OpName::Del, Some(found)) = (record.op, record.version) {
                    let at = record.as_of.map_or(found, |as_of| as_of.max(found));
                    checker.wiped.entry(&record.key).or_default().push((found, at));
                }
                continue;
            }
            let weak = record.valid_level().is_weak();
            if weak {
                checker.writers.extend(record.dots.first().map(|dot| (dot, index)));
                if is_effect(record) {
                    effects.insert(&*record.key)
                } else {
                    assigned.insert(&*record.key)
                };
            }
            match checker.fates.commit_state(*line, record)? {
                CommitState::Committed(version) => {
                    checker.versions.entry(&record.key).or_default().entry(version).or_insert(index);
                }
                CommitState::Open if weak && record.status == Status::Ok => checker.without_fate += 1,
                CommitState::Open | CommitState::Nothing => {}
            }
        }
        for wiped in checker.wiped.values_mut() {
            wiped.sort_unstable();
            let mut last = 0;
            for (_, at) in wiped {
                last = last.max(*at);
                *at = last;
            }
        }
        checker.mixed = assigned.intersection(&effects).copied().collect();
        checker.effects = effects;
        Ok(checker)
    }

    fn record(&self, index: usize) -> &'a Record {
        &self.lines.records[index].1
    }

    /// The reply of an operation about its key. `None` for a blind write.
    fn reply(&self, index: usize) -> Result<Option<Reply<'a>>, HistoryError> {
        let (line, record) = &self.lines.records[index];
        let reads = !record.may_write();
        let tentative = record.state == Some(Commitment::Tentative);
        let Some(version) = record.version else {
            if !reads {
                return Ok(None);
            }
            let message = "a read needs `version` to be checked against its session; for a tentative value, use the committed version beneath it".into();
            return Err(HistoryError { line: *line, message });
        };
        let tentative = reads && tentative;
        let dots = if tentative { &record.dots[..] } else { &[] };
        let assignment = tentative && !self.effects.contains(&*record.key);
        let source = match assignment.then(|| self.sources.of(record, &self.fates)) {
            Some(Source::Write(index)) => Some(index),
            Some(Source::NoWrite | Source::Ambiguous) | None => None,
        };
        Ok(Some(Reply { version, dots, tentative, assignment, source }))
    }

    fn completed(&mut self, index: usize, now_ns: u64) -> Result<(), HistoryError> {
        let record = self.record(index);
        let weak = record.valid_level().is_weak();
        let reply = self.reply(index)?;
        let Some(session) = record.session.as_deref() else {
            self.checked += 1;
            self.without_session += 1;
            return Ok(());
        };
        let mut past = self.pasts[index].clone().unwrap_or_default();
        let requirement = self.sessions.requirement(&past, &record.key);
        let mut own = Requirement::default();
        let commit_state = if record.may_write() {
            Some(self.fates.commit_state(self.lines.records[index].0, record)?)
        } else {
            None
        };
        match (commit_state, &reply) {
            (None, Some(reply)) => {
                self.checked += 1;
                self.values += 1;
                self.check_read(index, &requirement, reply);
                self.join_shown(index, &mut past, reply, &mut own);
            }
            (None, None) => {}
            (Some(CommitState::Committed(version)), reply) => {
                self.checked += 1;
                self.check_write(index, &requirement, version);
                if weak && let Some(dot) = record.dots.first() {
                    let known_ns = self.fates.of(dot).and_then(|fate| fate.known_ns);
                    let awaited = Awaited { number: dot.number, version, by: index, known_ns };
                    own.tentative.insert(&dot.origin, awaited);
                } else {
                    own.committed = Some((version, index));
                }
                let replies = matches!(record.op, OpName::Cas | OpName::Incr | OpName::Append);
                if replies && let Some(reply) = reply.as_ref() {
                    // The reply to a strong write shows the resulting state. The reply to a
                    // tentative write shows the state beneath it.
                    self.join_shown(index, &mut past, reply, &mut own);
                }
            }
            (Some(CommitState::Nothing), _) => self.check_superseded(index, &requirement),
            (Some(CommitState::Open), _) => {}
        }
        self.sessions.completed(session, now_ns, &record.key, &past, own);
        Ok(())
    }

    /// Checks that the reply shows every write that its past requires.
    fn check_read(&mut self, index: usize, requirement: &Requirement<'a>, reply: &Reply<'a>) {
        if let Some((version, by)) = requirement.committed
            && version > reply.version
        {
            return self.misses(index, by, version, reply.version);
        }
        if self.mixed.contains(&*self.record(index).key) {
            return;
        }
        let now_ns = self.record(index).return_ns;
        for (origin, awaited) in &requirement.tentative {
            if awaited.version > reply.version && !self.is_shown(reply, origin, awaited, now_ns) {
                return self.misses(index, awaited.by, awaited.version, reply.version);
            }
        }
    }

    /// Whether a reply shows a tentative write that is not beneath, or an assignment that beats it.
    fn is_shown(&self, reply: &Reply<'a>, origin: &str, awaited: &Awaited, now_ns: Option<u64>) -> bool {
        let beats = |dot: &Dot| match self.fates.of(dot) {
            Some(fate) if fate.ending == Ending::Committed => fate.decided_version >= Some(awaited.version),
            // The assignment was later superseded, or has no fate: the register flipped before it
            // converged.
            _ => true,
        };
        if let Some(source) = reply.source {
            return self.record(source).dots.first().is_some_and(beats);
        }
        // If a replica had applied the write by then, the reply may leave its dot out.
        let is_left_out = awaited.known_ns.is_some_and(|known_ns| now_ns >= Some(known_ns));
        let is_named = reply.dots.iter().any(|dot| dot.origin == origin && dot.number >= awaited.number);
        is_named || (reply.tentative && is_left_out) || (reply.assignment && reply.dots.iter().any(beats))
    }

    /// Checks that the write commits after every write that its past requires.
    fn check_write(&mut self, index: usize, requirement: &Requirement<'a>, version: u64) {
        let Some((newest, by)) = requirement.newest() else { return };
        // The version that a strong write's own reply showed is that of the write itself.
        if newest < version || by == index {
            return;
        }
        let rule = self.rule(index, by, [Rule::MonotonicWrites, Rule::WritesFollowReads]);
        let explanation = format!(
            "line {} committed at version {version} of key {:?}, but version {newest} was in its causal past through line {}",
            self.line(index),
            self.record(index).key,
            self.line(by)
        );
        self.report_violation(rule, explanation, [by, index]);
    }

    /// Checks that the write did not lose to a strong one in its past.
    fn check_superseded(&mut self, index: usize, requirement: &Requirement<'a>) {
        let record = self.record(index);
        let fate = record.dots.first().and_then(|dot| self.fates.of(dot));
        let Some(winner) = fate.and_then(|fate| fate.by) else { return };
        let writer = self.versions.get(&*record.key).and_then(|versions| versions.get(&winner)).copied();
        let strong = writer.is_some_and(|writer| !self.record(writer).valid_level().is_weak());
        let Some((newest, by)) = requirement.committed.filter(|(newest, _)| strong && winner <= *newest)
        else {
            return;
        };
        let explanation = format!(
            "line {} was superseded by version {winner} of key {:?}, although its session had seen version {newest} in line {}",
            self.line(index),
            record.key,
            self.line(by)
        );
        self.report_violation(Rule::LosesToUnseen, explanation, [by, index]);
    }

    /// Adds the writes that a reply shows to a past, and to the requirement of the operation on its
    /// key.
    fn join_shown(&mut self, index: usize, past: &mut Past, reply: &Reply<'a>, own: &mut Requirement<'a>) {
        let key = &*self.record(index).key;
        own.committed = own.committed.max(Some((reply.version, index)));
        if !reply.assignment {
            let state = self.past_of_state(key, reply.version);
            join(past, &state);
        }
        let shown = reply.source.and_then(|source| self.record(source).dots.first());
        // The listed dots are an upper bound: after compaction, they include those of other keys in
        // the slot. A known assignment has the exact causes in its own past.
        for dot in shown.map_or(reply.dots, std::slice::from_ref) {
            let Some(&writer) = self.writers.get(dot) else { continue };
            if let Some(shown) = &self.pasts[writer] {
                join(past, shown);
            }
            let fate = self.fates.of(dot).filter(|fate| fate.ending == Ending::Committed);
            if let Some((version, known_ns)) =
                fate.and_then(|fate| Some((fate.decided_version?, fate.known_ns)))
                && self.record(writer).key == *key
            {
                let awaited = Awaited { number: dot.number, version, by: index, known_ns };
                own.await_also(&dot.origin, awaited);
            }
        }
    }

    /// The past of a key's state at a version.
    fn past_of_state(&mut self, key: &'a str, version: u64) -> Past {
        let Some(versions) = self.versions.get(key) else { return Past::default() };
        if !versions.contains_key(&version) {
            return Past::default();
        }
        // Walks back to a blind write, a deletion that found nothing, or a cached state, and then
        // replays forward.
        let mut chain = Vec::new();
        let mut past = Past::default();
        let mut above = None;
        for (&version, &writer) in versions.range(..=version).rev() {
            if above.is_some_and(|above| self.is_wiped_between(key, version, above)) {
                break;
            }
            above = Some(version);
            if let Some(known) = self.states.get(&(key, version)) {
                past = known.clone();
                break;
            }
            chain.push((version, writer));
            if matches!(self.record(writer).op, OpName::Set | OpName::Del) {
                break;
            }
        }
        let mut complete = true;
        for (version, writer) in chain.into_iter().rev() {
            let record = self.record(writer);
            let begun = record.valid_level() == Level::Eventual
                || record.session.is_none()
                || self.pasts[writer].is_some();
            if matches!(record.op, OpName::Set | OpName::Del) {
                past = Past::default();
                complete = true;
            }
            if let Some(own) = &self.pasts[writer] {
                join(&mut past, own);
            }
            complete &= begun;
            if complete {
                self.states.insert((key, version), past.clone());
            }
        }
        past
    }

    /// Whether a strong deletion that found nothing is, or may be, ordered between these two
    /// versions of a key.
    fn is_wiped_between(&self, key: &str, below: u64, above: u64) -> bool {
        let Some(wiped) = self.wiped.get(key) else { return false };
        let last = wiped.partition_point(|(found, _)| *found < above).checked_sub(1);
        last.is_some_and(|last| below <= wiped[last].1)
    }

    fn line(&self, index: usize) -> usize {
        self.lines.records[index].0
    }

    /// Selects the violated rule from the earlier operation: the session's own write, its own read,
    /// or an operation of another session.
    fn rule(&self, index: usize, by: usize, [own_write, own_read]: [Rule; 2]) -> Rule {
        let now = self.record(index);
        let before = self.record(by);
        if now.session != before.session {
            Rule::CausalOrder
        } else if before.may_write() {
            own_write
        } else {
            own_read
        }
    }

    fn misses(&mut self, index: usize, by: usize, version: u64, shown: u64) {
        let rule = self.rule(index, by, [Rule::ReadYourWrites, Rule::MonotonicReads]);
        let explanation = format!(
            "line {} shows key {:?} at version {shown} instead of version {version}, which was in its causal past through line {}",
            self.line(index),
            self.record(index).key,
            self.line(by)
        );
        self.report_violation(rule, explanation, [by, index]);
    }

    fn report_violation(&mut self, rule: Rule, explanation: String, indexes: [usize; 2]) {
        let mut operations: Vec<Operation> = indexes
            .iter()
            .filter_map(|index| {
                let (line, record) = &self.lines.records[*index];
                Operation::from_record(*line, record)
            })
            .collect();
        operations.sort_by_key(|operation| operation.line);
        self.report.violations.push(Violation { rule, explanation, operations });
    }
}
