//! Minimizes a history with delta debugging (*ddmin*): removes halves first and single operations
//! last, while the checker still finds the same violation.
//!
//! "The same" means the same rule and the same explanation, including line numbers. Accepting any
//! violation would be wrong: removing a write that was read also causes one, which proves nothing
//! about the store. The search checker has no specific explanation, so for it the same rule is
//! enough, and `support` keeps the writes.
//!
//! Most counterexamples consist of the reported operations and their dependencies, so that set is
//! tried first.
//!
//! *Limits*: the number of checks, and the total number of operations checked.

use std::collections::BTreeSet;

use super::support::Support;
use super::{Counterexample, ShrinkLimits};
use crate::check::check_history;
use crate::fate::Dot;
use crate::history::History;
use crate::level::{Level, Scope};
use crate::search::SearchLimits;
use crate::verdict::{Rule, Violation};

struct Trial<'a> {
    whole: &'a History,
    level: Level,
    violation: &'a Violation,
    search: SearchLimits,
    checks: usize,
    operations: usize,
}

/// Returns the smallest counterexample found, or `None` if the violation cannot be reproduced.
pub(super) fn shrink(
    history: &History,
    level: Level,
    violation: &Violation,
    search: SearchLimits,
    limits: ShrinkLimits,
) -> Option<Counterexample> {
    let by_search = violation.rule == Rule::NoLegalOrder;
    // If the violation was found by version, a long search only wastes time.
    let quick = SearchLimits { operations: 100, steps: 20_000, ..search };
    let mut trial = Trial {
        whole: history,
        level,
        violation,
        search: if by_search { search } else { quick },
        checks: limits.checks,
        operations: limits.operations,
    };
    let support = Support::new(history, by_search);
    let culprits: BTreeSet<usize> = violation.operations.iter().map(|operation| operation.line).collect();
    let mut kept = trial.start(&support, &culprits)?;
    let mut found = trial.reproduces(&kept);
    let mut chunk = kept.len().div_ceil(2);
    while chunk > 0 {
        let mut at = 0;
        let mut shorter = false;
        while at < kept.len() && !trial.is_spent() {
            let end = (at + chunk).min(kept.len());
            let rest = kept[..at].iter().chain(&kept[end..]).copied();
            let rest = support.closed(rest);
            if rest.len() < kept.len()
                && let Some(violation) = trial.reproduces(&rest)
            {
                kept = rest;
                found = Some(violation);
                shorter = true;
            } else {
                at = end;
            }
        }
        // Repeats with single operations until none can be removed, because one removal may enable
        // another.
        chunk = if chunk == 1 && shorter { 1 } else { chunk / 2 };
        if trial.is_spent() {
            break;
        }
    }
    let mut history = trial.part(&kept);
    trial.drop_repeated_fates(&mut history);
    Some(Counterexample {
        level,
        violation: found?,
        history,
        out_of: trial.whole.records.len(),
        complete: !trial.is_spent(),
    })
}

impl Trial<'_> {
    fn is_spent(&self) -> bool {
        self.checks == 0 || self.operations == 0
    }

    /// The first of a few likely parts, from small to large, in which the checker finds the same
    /// violation.
    fn start(&mut self, support: &Support, culprits: &BTreeSet<usize>) -> Option<Vec<usize>> {
        let records = &self.whole.records;
        let indexes = || 0..records.len();
        let blamed = |index: &usize| culprits.contains(&records[*index].0);
        let keys: BTreeSet<&str> = indexes().filter(blamed).map(|index| &*records[index].1.key).collect();
        let sessions: BTreeSet<&str> =
            indexes().filter(blamed).filter_map(|index| records[index].1.session.as_deref()).collect();
        let of_key = |index: &usize| keys.contains(&*records[*index].1.key);
        let of_session =
            |index: &usize| records[*index].1.session.as_deref().is_some_and(|name| sessions.contains(name));
        let tries = [
            support.closed(indexes().filter(blamed)),
            support.closed(indexes().filter(of_key)),
            support.closed(indexes().filter(|index| of_key(index) || of_session(index))),
            indexes().collect(),
        ];
        tries.into_iter().find(|indexes| self.reproduces(indexes).is_some())
    }

    /// The history of these places, with the fates of their writes.
    fn part(&self, indexes: &[usize]) -> History {
        let records: Vec<_> = indexes.iter().map(|index| self.whole.records[*index].clone()).collect();
        let dots: BTreeSet<&Dot> = records.iter().flat_map(|(_, record)| record.dots.first()).collect();
        let fates = self.whole.fates.iter().filter(|(_, fate)| dots.contains(&fate.dot)).cloned().collect();
        History { records, fates }
    }

    fn reproduces(&mut self, indexes: &[usize]) -> Option<Violation> {
        let part = self.part(indexes);
        self.check(&part)
    }

    fn check(&mut self, part: &History) -> Option<Violation> {
        self.checks = self.checks.saturating_sub(1);
        self.operations = self.operations.saturating_sub(part.records.len());
        let report = check_history(part, Scope::Only(self.level), self.search).ok()?;
        let of_keys = report.keys.iter().filter_map(|key| key.violation());
        let of_levels = report.levels.iter().flat_map(|level| &level.violations);
        of_keys.chain(of_levels).find(|found| self.is_same(found)).cloned()
    }

    fn is_same(&self, found: &Violation) -> bool {
        found.rule == self.violation.rule
            && (found.rule == Rule::NoLegalOrder || found.explanation == self.violation.explanation)
    }

    /// Several replicas report the same fate. One report is enough, unless the difference between
    /// them is the violation.
    fn drop_repeated_fates(&mut self, history: &mut History) {
        let mut at = history.fates.len();
        while let Some(next) = at.checked_sub(1) {
            at = next;
            let identity = |fate: &crate::fate::Fate| (fate.dot.clone(), fate.ending, fate.decided_version);
            let this = identity(&history.fates[at].1);
            let again = history.fates.iter().filter(|(_, fate)| identity(fate) == this).count() > 1;
            if again && !self.is_spent() {
                let mut shorter = history.clone();
                shorter.fates.remove(at);
                if self.check(&shorter).is_some() {
                    *history = shorter;
                }
            }
        }
    }
}
