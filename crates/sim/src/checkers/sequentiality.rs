//! Checks that all committed writes and sequential reads have one total order that is consistent
//! with every session.
//!
//! Keys used by multi-key commands are excluded: a reply has one certificate, and the check needs
//! one per key. A legal history remains legal without them.

use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use checker::{Class, History, Level, Record, SearchLimits, Status, check_history};

/// The search limits. They are low, because the search is only a cross-check and runs often.
const LIMITS: SearchLimits = SearchLimits { operations: 200, steps: 20_000, cache_bytes: 4 << 20 };

/// The part of a history whose replies have a certificate for each key.
pub(super) fn without_several(history: &History) -> History {
    let is_single = |(_, record): &&(usize, Record)| !record.key.starts_with("several-");
    History {
        records: history.records.iter().filter(is_single).cloned().collect(),
        fates: history.fates.clone(),
    }
}

/// Returns how many sequential reads were checked, in a history [`without_several`].
pub(super) fn check(checked: &History) -> Result<u64, Failure> {
    let is_read = |record: &Record| {
        record.level.as_deref() == Some(Level::Sequential.as_str())
            && record.status == Status::Ok
            && !record.may_write()
    };
    let reads = checked.records.iter().filter(|(_, record)| is_read(record)).count();
    if reads == 0 {
        return Ok(0);
    }
    let report = check_history(checked, Level::Sequential, LIMITS)
        .map_err(|error| Failure::crash(format!("cannot check the history: {error}")))?;
    Excuse::UndecidedHistory.applies(report.class() == Class::Undecided);
    match report.class() {
        Class::Legal | Class::Undecided => Ok(reads as u64),
        Class::Violation | Class::CheckersDisagree => {
            Err(Failure::safety("the whole cluster has one sequential order", report.to_string()))
        }
    }
}
