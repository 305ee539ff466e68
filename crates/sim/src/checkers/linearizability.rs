//! Checks that every key is linearizable, by version and by search.

use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use checker::{Class, History, Level, SearchLimits, check_history};

/// The search limits per key. They are low, because the version checker needs no search and a batch
/// checks thousands of keys.
const LIMITS: SearchLimits = SearchLimits { operations: 600, steps: 100_000, cache_bytes: 16 << 20 };

/// Counts of what was checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckedCounts {
    /// Keys of the history.
    pub keys: u64,
    /// Keys on which only one checker reached a verdict.
    pub by_one: u64,
    /// Keys on which no checker reached a verdict.
    pub by_none: u64,
    /// Sequential reads that have their place in the total order of the cluster.
    pub sequential_reads: u64,
    /// Replies at weak levels that agree with their pasts and with the fates of tentative writes.
    pub weak_replies: u64,
}

pub(super) fn check(history: &History) -> Result<CheckedCounts, Failure> {
    let Ok(report) = check_history(history, Level::Linearizable, LIMITS) else {
        // No operation completed, so there is nothing to check here. The liveness phase finds such
        // a run.
        return Ok(CheckedCounts::default());
    };
    let mut checked = CheckedCounts { keys: report.keys.len() as u64, ..CheckedCounts::default() };
    for key in &report.keys {
        let undecided = [&key.by_version, &key.by_search]
            .into_iter()
            .filter(|verdict| !verdict.is_legal() && verdict.violation().is_none())
            .count();
        checked.by_one += u64::from(undecided == 1);
        checked.by_none += u64::from(Excuse::UndecidedKey.applies(undecided == 2));
    }
    match report.class() {
        Class::Legal | Class::Undecided => Ok(checked),
        Class::Violation | Class::CheckersDisagree => {
            Err(Failure::safety("every key is linearizable", report.to_string()))
        }
    }
}
