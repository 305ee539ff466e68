//! The search checker: searches for any legal order of one key's operations.
//!
//! It shares only the register specification with the version checker, which computes what must
//! have happened between two versions. The search places one operation at a time and backtracks. It
//! treats the version as part of the key's state, which each reply must match, so the two checkers
//! must agree exactly.
//!
//! Replies without a version are checked by value only; `check_values` ignores all versions. Tests
//! compare the results with the crate `todc-utils`.
//!
//! *Unknown outcomes*: the search tries both "took effect once, at any time" and "never".
//!
//! *Limits*: the search is exponential in the worst case, with many concurrent writes and no
//! versions. Beyond `SearchLimits` the verdict is *undecided*, never *legal*.
//!
//! Modules: `walk` is the search, `state` a key with its version, `guesses` the operations of
//! unknown outcome, and `order` the linked lists.
//!
//! The search only finds that no order exists, not which operations are at fault. The reported part
//! is found by checking ever shorter histories.

mod guesses;
mod order;
mod state;
mod walk;

use crate::register::Operation;
use crate::verdict::{Rule, Verdict, Violation};
use walk::Budget;

/// The limits of one search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchLimits {
    /// The maximum number of operations of one key.
    pub operations: usize,
    /// The maximum number of steps.
    pub steps: u64,
    /// The maximum memory for states that the search has already tried, in bytes (roughly).
    pub cache_bytes: u64,
}

impl Default for SearchLimits {
    fn default() -> SearchLimits {
        SearchLimits { operations: 1_000_000, steps: 1_000_000, cache_bytes: 128 << 20 }
    }
}

/// Checks the operations of one key that began absent.
pub fn check(operations: &[Operation], limits: SearchLimits) -> Verdict {
    match exists_legal_order(operations, limits) {
        Ok(true) => Verdict::Legal,
        Ok(false) => Verdict::Violation(Box::new(slice(operations, limits))),
        Err(reason) => Verdict::Undecided(reason),
    }
}

/// Checks values only, ignoring versions. The order that it finds need not be the version order
/// that the store guarantees.
pub fn check_values(operations: &[Operation], limits: SearchLimits) -> Verdict {
    check(&without_versions(operations), limits)
}

/// The operations without the versions of their replies.
pub(crate) fn without_versions(operations: &[Operation]) -> Vec<Operation> {
    operations.iter().map(|op| Operation { version: None, ..op.clone() }).collect()
}

/// Like [`check`], for a caller that already has an explanation. A violation lists no operations.
pub(crate) fn check_without_explanation(operations: &[Operation], limits: SearchLimits) -> Verdict {
    match exists_legal_order(operations, limits) {
        Ok(true) => Verdict::Legal,
        Ok(false) => Verdict::Violation(Box::new(Violation {
            rule: Rule::NoLegalOrder,
            explanation: "no order explains all replies".to_owned(),
            operations: Vec::new(),
        })),
        Err(reason) => Verdict::Undecided(reason),
    }
}

fn exists_legal_order(operations: &[Operation], limits: SearchLimits) -> Result<bool, String> {
    if operations.len() > limits.operations {
        return Err(format!(
            "too large to search: {} operations of one key, limit {}",
            operations.len(),
            limits.operations
        ));
    }
    let mut budget = Budget { steps: limits.steps, bytes: limits.cache_bytes };
    walk::exists_legal_order(operations, &mut budget).ok_or_else(|| {
        format!(
            "too large to search: {} operations, {} steps were not enough",
            operations.len(),
            limits.steps
        )
    })
}

/// The history up to and including the reply at `last_end_ns`. An operation that had not completed
/// by then has an unknown outcome.
fn beginning(operations: &[Operation], last_end_ns: u64) -> Vec<Operation> {
    let begun = operations.iter().filter(|op| op.invoke_ns <= last_end_ns).cloned();
    let cut = begun.map(|mut op| {
        op.return_ns = op.return_ns.filter(|end_ns| *end_ns <= last_end_ns);
        op
    });
    cut.filter(|op| !op.is_unknown() || op.action.writes()).collect()
}

/// A small part of a history without a legal order. The part has none either.
fn slice(operations: &[Operation], limits: SearchLimits) -> Violation {
    /// Operations are left out one by one, which is quadratic.
    const MAX_THINNED: usize = 60;
    const MAX_SHOWN: usize = 12;
    let illegal = |part: &[Operation]| exists_legal_order(part, limits) == Ok(false);

    let mut ends: Vec<u64> = operations.iter().filter_map(|op| op.return_ns).collect();
    ends.sort_unstable();
    // Finds the shortest prefix without a legal order. Any longer prefix has none either.
    let shortest = ends.partition_point(|end_ns| !illegal(&beginning(operations, *end_ns)));
    let mut part = ends.get(shortest).map_or(operations.to_vec(), |end_ns| beginning(operations, *end_ns));
    if part.len() <= MAX_THINNED {
        let mut place = 0;
        while place < part.len() {
            let mut thinner = part.clone();
            let left_out = thinner.remove(place);
            // Leaving out a write could invent a violation. So only operations that change nothing
            // are left out.
            if !left_out.action.writes() && illegal(&thinner) { part = thinner } else { place += 1 }
        }
    }
    let size = part.len();
    part.sort_by_key(|op| (op.end_ns(), op.line));
    let completed = part.iter().filter(|op| !op.is_unknown()).count();
    part.drain(..completed.saturating_sub(MAX_SHOWN));
    part.truncate(MAX_SHOWN);
    part.sort_by_key(|op| op.line);
    Violation {
        rule: Rule::NoLegalOrder,
        explanation: format!(
            "no order of {size} operations on this key explains all their replies; the last ones to complete are listed"
        ),
        operations: part,
    }
}
